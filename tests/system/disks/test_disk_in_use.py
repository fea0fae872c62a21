# SPDX-License-Identifier: MIT
"""Adding a disk: one that is in use needs --force, and a refusal writes nothing."""
import fcntl
import os
import pathlib
import socket
import struct
import subprocess
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest

from lib.cluster import DevCluster
from lib.disk_image import BLOCK, MIB, Image
from lib.snapshots import refused
from lib.wait import wait_until

pytestmark = [pytest.mark.ci, pytest.mark.xdist_group("disk-in-use")]
Loop = Callable[..., str]


@pytest.fixture(scope="module", name="c")
def fixture_cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[DevCluster]:
    cluster = DevCluster(tmp_path_factory.mktemp("in-use") / "cluster", "--mdm", "1", "--sds", "2", "--pgs", "16")
    yield cluster
    cluster.down()


def make_disk(path: pathlib.Path, mib: int = 256) -> Image:
    path.touch()
    os.truncate(path, mib * MIB)
    disk = Image(path)
    disk.write(BLOCK, b"precious")
    return disk


def add(path: object, sds: str = "sds1") -> tuple[object, ...]:
    return "device", "add", "--sds", sds, "--path", path


@pytest.mark.parametrize("kind", ["file", "block"])
def test_an_open_disk_needs_force(c: DevCluster, tmp_path: pathlib.Path, loop: Loop, kind: str) -> None:
    disk = make_disk(tmp_path / kind)
    path = loop(disk.path) if kind == "block" else disk.path
    with open(path, "rb"):
        refusal = refused(c, *add(path), "--name", kind)
        assert f"process {os.getpid()} " in refusal and "--force" in refusal
        assert disk.read(BLOCK, 8) == b"precious"
        c.ashlar(*add(path), "--force")


def test_a_holder_without_a_descriptor_is_found(c: DevCluster, tmp_path: pathlib.Path, loop: Loop) -> None:
    """/proc does not show it, as with a process of another user."""
    disk = make_disk(tmp_path / "backing")
    loop(disk.path)
    assert "has it open" in refused(c, *add(disk.path))


def test_a_record_lock_is_found(c: DevCluster, tmp_path: pathlib.Path, loop: Loop) -> None:
    """The descriptor is in flight on a socket, so /proc does not show it."""
    path = loop(make_disk(tmp_path / "locked").path)
    sender, receiver = socket.socketpair()
    with sender, receiver:
        with open(path, "rb") as file:
            fcntl.fcntl(file, fcntl.F_OFD_SETLK, struct.pack("hhqqi4x", fcntl.F_RDLCK, os.SEEK_SET, 100, 1, 0))
            socket.send_fds(sender, [b"x"], [file.fileno()])
        assert "has it open" in refused(c, *add(path))


def test_an_open_ssd_needs_force(c: DevCluster, tmp_path: pathlib.Path) -> None:
    disk = make_disk(tmp_path / "ssd", 64)
    with open(disk.path, "rb"):
        assert "has it open" in refused(c, "cache", "add", "--sds", "sds2", "--path", disk.path, "--mode", "read",
                                        "--device", "sds2-d1")
    assert disk.read(BLOCK, 8) == b"precious"


def test_force_spares_a_disk_that_is_in_use_by_another_path(c: DevCluster, tmp_path: pathlib.Path, loop: Loop) -> None:
    """O_EXCL is the claim that a mount makes. The neighbour has the same identity, as in some enclosures."""
    disk = make_disk(tmp_path / "two-paths", 512)
    disk.write(256 * MIB + BLOCK, b"another")
    first, second, neighbour = (loop(disk.path, "--sizelimit=256MiB", f"--offset={mib}MiB") for mib in (0, 0, 256))
    with open(os.open(first, os.O_RDONLY | os.O_EXCL), "rb"):
        for command in (add(second), ("cache", "add", "--sds", "sds2", "--path", second, "--mode", "read",
                                      "--device", "sds2-d1")):
            assert f"in use as {first} " in refused(c, *command, "--force")
        c.ashlar(*add(neighbour), "--force")
    assert disk.read(BLOCK, 8) == b"precious"
    c.ashlar(*add(second), "--force")


def is_locked(path: pathlib.Path) -> bool:
    return f":{path.stat().st_ino} " in pathlib.Path("/proc/locks").read_text(encoding="ascii")


def test_a_short_probe_causes_no_refusal(c: DevCluster, tmp_path: pathlib.Path) -> None:
    disk = make_disk(tmp_path / "probed")
    with ThreadPoolExecutor() as pool, open(disk.path, "rb") as probe:
        added = pool.submit(c.ashlar, *add(disk.path))
        wait_until("the SDS to examine it", 10, lambda: is_locked(disk.path), pause=0.01)
        probe.close()
        added.result()


def test_a_forced_add_that_is_refused_wipes_nothing(c: DevCluster, tmp_path: pathlib.Path) -> None:
    small = make_disk(tmp_path / "small", 64)
    masked = make_disk(tmp_path / "masked")
    masked.write(MIB, Image(pathlib.Path(c.dir, "sds1", "dev1.img")).read(MIB))
    for disk, reason in (small, "smaller than 256 MiB"), (masked, "is another device of this system"):
        subprocess.run(["/sbin/mkswap", disk.path], check=True, capture_output=True)
        before = disk.read(0, 4 * MIB)
        assert reason in refused(c, *add(disk.path, "sds2"), "--force")
        assert disk.read(0, 4 * MIB) == before
