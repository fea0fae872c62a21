# SPDX-License-Identifier: MIT
"""What identifies a disk is damaged: its labels, or the SDS's list of paths."""
import hashlib
import os
import pathlib
import random
import re
import shlex
import signal
import struct
import subprocess
from collections.abc import Callable

import nbd
import pytest

from lib.cluster import DevCluster
from lib.crc import crc32c
from lib.disk_image import BLOCK, CHECKSUM_OFFSET, GEOMETRY_OFFSET, MIB, DiskImage, Image, SsdImage
from lib.labels import LABEL_OFFSETS, SEQUENCE_OFFSET, sequence_number
from lib.snapshots import attached, connect, contents, refused
from lib.wait import wait_until

pytestmark = pytest.mark.ci
MakeCluster = Callable[..., DevCluster]
DATA = random.Random(1).randbytes(8 * MIB)
NEWER = DATA[::-1]
LAYOUT = (GEOMETRY_OFFSET, 56)
BINDING_OFFSET = 352
UUIDS_AND_NONCE = slice(24, 72)


def start(make_cluster: MakeCluster, *options: object) -> DevCluster:
    """The grace period is an hour, so only a rebuild that starts at once ends in time."""
    c = make_cluster("--mdm", 1, "--device-size", "256MiB", "--pgs", 16, *options)
    c.drop_device_patterns()
    c.ashlar("pool", "set", "pool1", "--rebuild-grace", 3600)
    c.ashlar("volume", "create", "v", "--pool", "pool1", "--size", len(DATA))
    write(c, DATA)
    return c


def write(c: DevCluster, data: bytes) -> None:
    with attached(c, "v") as volume:
        volume.pwrite(data, 0)
        volume.flush()


def stop(c: DevCluster, *servers: str) -> None:
    for sds in servers:
        c.control("stop", sds)
        c.wait_down(sds)


def states(c: DevCluster) -> dict[str, str]:
    return {device["name"]: device["state"] for device in c.ashlar("device", "list")["devices"]}


def wait_all_up(c: DevCluster) -> None:
    wait_until("every device to be up", 30, lambda: set(states(c).values()) == {"up"}, pause=0.2)


def test_the_map_replaces_a_damaged_list_of_paths(make_cluster: MakeCluster) -> None:
    c = start(make_cluster, "--sds", 2, "--devices", 2, "--reactors", 2)
    stop(c, "sds2", "sds1")
    paths = pathlib.Path(c.dir, "sds1", "state", "devices")
    listed = set(paths.read_text().split())
    paths.write_bytes(bytes(paths.stat().st_size))
    c.control("start", "sds1", "sds2")
    wait_all_up(c)
    assert contents(c, "v") == DATA
    wait_until("the paths to be listed again", 10, lambda: listed <= set(paths.read_text().split()))


def disk_of(c: DevCluster, number: int = 1) -> Image:
    return Image(pathlib.Path(c.dir, "sds1", f"dev{number}.img"))


def log_of(c: DevCluster) -> str:
    return pathlib.Path(c.dir, "sds1", "log").read_text(encoding="utf-8")


def digest(disk: Image) -> bytes:
    """Of the metadata and the first extents."""
    return hashlib.sha256(disk.read(0, 24 * MIB)).digest()


def failure(c: DevCluster) -> str:
    return " ".join(reason["message"] for reason in c.status()["reason_details"] if reason["code"] == "DEVICE_FAILED")


def advised(c: DevCluster, start_of_command: str) -> list[str]:
    found = wait_until(f"the advice to run {start_of_command}", 30,
                       lambda: re.search(f"`({start_of_command}.*?)`", failure(c)), pause=0.2)
    return shlex.split(found[1])


def records(c: DevCluster) -> list[pathlib.Path]:
    return list(pathlib.Path(c.dir, "sds1", "state").glob("disk-" + "?" * 36))


def wait_recorded(c: DevCluster) -> None:
    """The SDS saves the label of each open in the background."""
    wait_until("the record", 10, lambda: any(record.read_bytes()[UUIDS_AND_NONCE] == disk_of(c).read(0)[UUIDS_AND_NONCE]
                                             for record in records(c)))


def forget_records(c: DevCluster) -> None:
    for record in records(c):
        record.unlink()


def grow(c: DevCluster, disk: Image, size: int) -> subprocess.CompletedProcess[str]:
    os.truncate(disk.path, size)
    return c.run("--grow", disk.path, program="ashlar-sds")


# ---------------------------------------------------------------- labels of two devices

def restart_often(c: DevCluster) -> None:
    for _ in range(3):
        stop(c, "sds1")
        c.control("start", "sds1")
        wait_all_up(c)


def assert_opens_with_its_data(c: DevCluster) -> None:
    """sds1 was the last to stop."""
    c.control("start", "sds1")
    wait_until("its devices to be up", 30,
               lambda: all(state == "up" for name, state in states(c).items() if name.startswith("sds1")), pause=0.2)
    assert contents(c, "v") == DATA
    assert "event=foreign_label_overruled" in log_of(c) and "event=device_refused" not in log_of(c)


@pytest.mark.parametrize("offset", LABEL_OFFSETS)
def test_the_label_of_a_sibling_is_overruled(make_cluster: MakeCluster, offset: int) -> None:
    c = start(make_cluster, "--sds", 2, "--devices", 2)
    stop(c, "sds2", "sds1")
    victim, sibling = sorted((disk_of(c, 1), disk_of(c, 2)), key=lambda disk: sequence_number(disk.path))
    own = victim.read(0)
    victim.write(offset, sibling.read(offset))
    before = digest(victim)
    assert "a label is damaged" in grow(c, victim, 300 * MIB).stderr
    assert digest(victim) == before
    assert_opens_with_its_data(c)
    assert [victim.read(at)[24:56] for at in LABEL_OFFSETS] == [own[24:56]] * 2  # the two UUIDs


def numbered_above(label: bytes, sequence: int) -> bytes:
    """How often an SDS rewrites a label depends on timing."""
    changed = bytearray(label)
    own = struct.unpack_from("<Q", label, SEQUENCE_OFFSET)[0]
    struct.pack_into("<Q", changed, SEQUENCE_OFFSET, max(own, sequence + 1))
    struct.pack_into("<I", changed, CHECKSUM_OFFSET, 0)
    struct.pack_into("<I", changed, CHECKSUM_OFFSET, crc32c(changed))
    return bytes(changed)


def test_the_label_of_a_former_format_is_overruled(make_cluster: MakeCluster) -> None:
    c = start(make_cluster, "--sds", 3)
    disk = disk_of(c)
    restart_often(c)
    c.ashlar("device", "remove", "sds1-d1", "--wait", "--timeout", 60, timeout=80)
    former = disk.read(MIB)
    c.ashlar("device", "add", "--sds", "sds1", "--path", disk.path, "--name", "sds1-d1")
    wait_all_up(c)
    c.wait_balanced()
    stop(c, "sds1")
    disk.write(MIB, numbered_above(former, sequence_number(disk.path)))
    before = digest(disk)
    assert "is another device of this system" in refused(c, "device", "add", "--sds", "sds2", "--path", disk.path)
    assert digest(disk) == before
    assert_opens_with_its_data(c)


# ---------------------------------------------------------------- labels that are lost or masked

def discard(disk: Image) -> None:
    disk.write(0, bytes(2 * MIB))


def discard_journal(disk: Image) -> None:
    layout = DiskImage(disk.path)
    disk.write(0, bytes(layout.journal_offset + layout.journal_blocks * BLOCK))


def erase(disk: Image) -> None:
    disk.write(0, bytes(32 * MIB))


def corrupt(disk: Image) -> None:
    for at in LABEL_OFFSETS:
        disk.write(at + 100, b"garbage")


def partition(disk: Image) -> None:
    entry = struct.pack("<B3sB3sII", 0, b"", 0x83, b"", 2048, 40960)
    disk.write(0, (bytes(446) + entry + bytes(48) + b"\x55\xaa").ljust(BLOCK, b"\0"))


@pytest.mark.parametrize(("damage", "reason"), [(discard, "both labels"), (corrupt, "both labels"),
                                                (partition, "a partition table of type dos")])
def test_the_reason_is_shown_and_the_rebuild_starts(make_cluster: MakeCluster, damage: Callable[[Image], None],
                                                    reason: str) -> None:
    c = start(make_cluster, "--sds", 3, "--devices", 2, "--reactors", 2)
    stop(c, "sds1")
    disks = [disk_of(c, 1), disk_of(c, 2)]  # one for each reactor
    for disk in disks:
        damage(disk)
    before = list(map(digest, disks))
    c.control("start", "sds1")
    wait_until("both reasons", 30, lambda: failure(c).count(reason) == 2, pause=0.2)
    c.wait_in_sync(30)
    assert "--force" not in failure(c) + log_of(c)
    refusal = refused(c, "device", "add", "--sds", "sds2", "--path", disks[0].path)
    assert ("follow its advice" if damage is partition else "is another device of this system") in refusal
    assert list(map(digest, disks)) == before
    assert contents(c, "v") == DATA
    if damage is not partition:
        assert "remove the device and add it again" in failure(c)
        c.ashlar("device", "remove", "sds1-d1", "--wait", "--timeout", 60, timeout=80)
        c.ashlar("device", "add", "--sds", "sds1", "--path", disks[0].path, *["--force"] * (damage is corrupt))


@pytest.mark.parametrize(("damage", "reason"), [(discard_journal, "both labels"), (erase, "was erased")])
def test_a_disk_without_its_journal_fails_at_once_after_a_power_cut(
        make_cluster: MakeCluster, damage: Callable[[Image], None], reason: str) -> None:
    c = start(make_cluster, "--sds", 3)
    stop(c, "sds1")  # writes the extent table
    c.control("start", "sds1")
    wait_all_up(c)
    c.wait_in_sync()
    wait_recorded(c)
    c.control("kill", "--host", "all")
    for sds in "sds1", "sds2", "sds3":
        DiskImage(pathlib.Path(c.dir, sds, "dev1.img")).count_cache_loss()
    damage(disk_of(c))
    c.control("start", "all")
    wait_until("the reason", 30, lambda: reason in failure(c), pause=0.2)
    c.wait_in_sync(30)
    assert contents(c, "v") == DATA
    c.ashlar("device", "remove", "sds1-d1", "--wait", "--timeout", 60, timeout=80)
    c.ashlar("device", "add", "--sds", "sds1", "--path", disk_of(c).path)


def test_an_erased_block_device_is_identified(make_cluster: MakeCluster, loop: Callable[..., str],
                                              tmp_path: pathlib.Path) -> None:
    c = make_cluster("--mdm", 1, "--sds", 2, "--device-size", "256MiB", "--pgs", 16)
    backing = tmp_path / "backing"
    backing.touch()
    os.truncate(backing, 256 * MIB)
    path = loop(backing)
    c.ashlar("device", "add", "--sds", "sds1", "--path", path)
    wait_until("the records", 10, lambda: len(records(c)) == 2)
    stop(c, "sds1")
    subprocess.run(["/sbin/blkdiscard", "--zeroout", path], check=True, capture_output=True)
    c.control("start", "sds1")
    wait_until("the reason", 30, lambda: f"{path} was erased" in failure(c), pause=0.2)


def add_disk_without_identity(c: DevCluster, loop: Callable[..., str], backing: pathlib.Path) -> Image:
    """A loop device whose file is deleted has none. The path is a link, so that another disk can take it."""
    path = backing.with_name("disk")
    path.symlink_to(loop_without_identity(loop, backing))
    c.ashlar("device", "add", "--sds", "sds1", "--path", path, "--name", "anonymous")
    c.wait_balanced()
    stop(c, "sds1")  # writes the extent table
    c.control("start", "sds1")
    wait_all_up(c)
    c.wait_in_sync()
    disk = Image(path)
    wait_until("the record", 10, lambda: any(record.read_bytes()[UUIDS_AND_NONCE] == disk.read(0)[UUIDS_AND_NONCE] and
                                             record.stat().st_size == BLOCK for record in records(c)))
    return disk


def loop_without_identity(loop: Callable[..., str], backing: pathlib.Path) -> str:
    backing.touch()
    os.truncate(backing, 256 * MIB)
    device = loop(backing)
    backing.unlink()
    return device


@pytest.mark.parametrize(("damage", "reason"), [(discard_journal, "both labels"), (erase, "has no label and no data")])
def test_a_disk_without_a_serial_number_fails_at_once(make_cluster: MakeCluster, loop: Callable[..., str],
                                                      tmp_path: pathlib.Path, damage: Callable[[Image], None],
                                                      reason: str) -> None:
    c = start(make_cluster, "--sds", 2)
    disk = add_disk_without_identity(c, loop, tmp_path / "backing")
    c.control("kill", "sds1")  # leaves the extent table as it was at the open
    c.wait_down("sds1")
    damage(disk)
    os.sync()
    before = digest(disk)
    c.control("start", "sds1")
    wait_until("the reason", 30, lambda: reason in failure(c), pause=0.2)
    c.wait_in_sync(30)
    assert digest(disk) == before
    assert contents(c, "v") == DATA


def test_a_late_disk_without_a_serial_number_returns_after_it_was_failed(
        make_cluster: MakeCluster, loop: Callable[..., str], tmp_path: pathlib.Path) -> None:
    c = start(make_cluster, "--sds", 2)
    path = add_disk_without_identity(c, loop, tmp_path / "backing").path
    stop(c, "sds2")
    write(c, NEWER)
    stop(c, "sds1")
    away = path.rename(path.with_name("away"))
    path.symlink_to(loop_without_identity(loop, tmp_path / "blank"))
    c.control("start", "sds1", "sds2")
    wait_until("the reason", 30, lambda: "If the device's disk exists, attach it" in failure(c), pause=0.2)
    refused(c, "device", "accept-rollback", "anonymous", "--accept-data-loss")
    away.rename(path)
    wait_all_up(c)
    assert contents(c, "v") == NEWER


def test_a_blank_disk_under_the_old_name_does_not_fail_a_late_one(make_cluster: MakeCluster) -> None:
    """The sibling's failure shows that the SDS has judged its disks."""
    c = start(make_cluster, "--sds", 2, "--devices", 2)
    wait_until("the records", 10, lambda: len(records(c)) == 2)
    disk = disk_of(c)
    stop(c, "sds1")
    away = disk.path.rename(disk.path.with_name("away"))
    disk.path.touch()
    os.truncate(disk.path, 256 * MIB)
    erase(disk_of(c, 2))
    c.control("start", "sds1")
    wait_until("the sibling to fail", 30, lambda: states(c)["sds1-d2"] == "failed", pause=0.2)
    away.rename(disk.path)
    wait_until("the late disk", 30, lambda: states(c)["sds1-d1"] == "up", pause=0.2)
    assert log_of(c).count("event=device_refused") == 1


@pytest.mark.parametrize("recorded", [True, False])
def test_a_masked_disk_is_recognized_under_another_name(make_cluster: MakeCluster, recorded: bool) -> None:
    """With its record, even if it has lost both labels and only a wildcard of --devices finds it."""
    c = make_cluster("--mdm", 1, "--sds", 2, "--device-size", "256MiB", "--pgs", 16)
    wait_recorded(c)
    stop(c, "sds1")
    disk = Image(disk_of(c).path.rename(disk_of(c, 7).path))
    if recorded:
        discard(disk)
    else:
        forget_records(c)
        with pathlib.Path(c.dir, "sds1", "state", "devices").open("a", encoding="utf-8") as paths:
            print(disk.path, file=paths)
    partition(disk)
    c.control("start", "sds1")
    assert advised(c, "wipefs")[-1] == str(disk.path)


def test_an_erased_image_does_not_fail_a_disk_that_is_away(make_cluster: MakeCluster) -> None:
    c = start(make_cluster, "--sds", 2)
    disk = disk_of(c)
    image, away = disk.path.with_name("image"), disk.path.with_name("away")
    stop(c, "sds1")
    subprocess.run(["cp", "--sparse=always", disk.path, image], check=True)
    c.control("start", "sds1")
    wait_all_up(c)
    stop(c, "sds1")
    disk.path.rename(away)
    image.rename(disk.path)
    discard(disk)
    c.control("start", "sds1")
    wait_until("the image to be examined", 30, lambda: "event=disk_of_older_open" in log_of(c))
    away.rename(disk.path)
    wait_all_up(c)
    assert "DEVICE_FAILED" not in [event["code"] for event in c.ashlar("event", "list", "--limit", 1000)["events"]]


def test_the_disk_around_a_late_partition_does_not_fail_it(make_cluster: MakeCluster) -> None:
    """A partition at 1 MiB has its first label where the whole disk would have its second."""
    c = start(make_cluster, "--sds", 2)
    disk = disk_of(c)
    whole, away = disk.path.with_name("whole"), disk.path.with_name("away")
    stop(c, "sds1")
    whole.touch()
    os.truncate(whole, 258 * MIB)
    partition(Image(whole))
    Image(whole).write(MIB, disk.read(0, 16 * MIB))
    with pathlib.Path(c.dir, "sds1", "state", "devices").open("a", encoding="utf-8") as paths:
        print(whole, file=paths)
    disk.path.rename(away)
    c.control("start", "sds1")
    wait_until("the verdict", 30, lambda: f"event=disk_may_hold_device path={whole}" in log_of(c))
    away.rename(disk.path)
    wait_all_up(c)
    assert "DEVICE_FAILED" not in [event["code"] for event in c.ashlar("event", "list", "--limit", 1000)["events"]]


@pytest.mark.parametrize("way_out", ["boots", "lost"])
def test_no_salvage_discards_a_current_replica(make_cluster: MakeCluster, way_out: str) -> None:
    c = start(make_cluster, "--sds", 3)
    stop(c, "sds2")
    write(c, NEWER)
    c.ashlar("system", "shutdown")
    c.control("stop", "sds", "mdm")
    disk = DiskImage(disk_of(c).path)
    disk.write(disk.table_offset, bytes(BLOCK))
    c.control("start", "mdm", "sds1", "sds2")
    wait_until("the advice to wait", 30, lambda: 'first bring back device "sds3-d1"' in failure(c), pause=0.2)
    assert "--accept-data-loss" not in failure(c)
    salvage = ("device", "accept-rollback", "sds1-d1", "--accept-data-loss")
    assert 'would discard the current replicas on device "sds3-d1"' in refused(c, *salvage)
    if way_out == "boots":
        c.control("start", "sds3")
    else:
        c.wait_down("sds3")
        c.ashlar(*re.findall("`ashlar (device remove .*?)`", refused(c, *salvage))[0].split())
    c.ashlar(*advised(c, "ashlar device accept-rollback sds1-d1")[1:])
    wait_until("the PGs to be served", 30, lambda: not c.status()["failed_pgs"], pause=0.2)


def leave_last_replica(c: DevCluster, how: str = "stop") -> Image:
    """Only the stopped sds1 has the newest data."""
    wait_recorded(c)
    stop(c, "sds2")
    write(c, NEWER)
    c.control(how, "sds1")
    c.wait_down("sds1")
    return disk_of(c)


def assert_recovered(c: DevCluster) -> None:
    wait_all_up(c)
    assert contents(c, "v") == NEWER
    c.wait_in_sync()
    stop(c, "sds2", "sds1")
    c.control("start", "sds1")
    wait_until("the disk to open again", 30, lambda: states(c)["sds1-d1"] == "up", pause=0.2)
    assert contents(c, "v") == NEWER


def accept_loss(c: DevCluster, disk: Image) -> None:
    before = digest(disk)
    c.control("start", "sds1", "sds2")
    command = advised(c, "ashlar device accept-rollback")
    assert digest(disk) == before
    c.ashlar(*command[1:])


@pytest.mark.parametrize("erased", [False, True])
def test_wipefs_recovers_a_masked_last_replica(make_cluster: MakeCluster, erased: bool) -> None:
    c = start(make_cluster, "--sds", 2)
    disk = leave_last_replica(c)
    if erased:
        discard(disk)
    partition(disk)
    c.control("start", "sds1", "sds2")
    subprocess.run(advised(c, "wipefs"), check=True, capture_output=True, env={"PATH": "/usr/sbin:/sbin"})
    if erased:
        c.ashlar(*advised(c, "ashlar device accept-rollback")[1:])
    assert_recovered(c)


@pytest.mark.parametrize(("how", "grown_to", "enlarged"), [("stop", (), False), ("kill", (), True),
                                                           ("kill", (266,), False), ("stop", (300, 2048), True)])
def test_a_last_replica_gets_new_labels(make_cluster: MakeCluster, how: str, grown_to: tuple[int, ...],
                                        enlarged: bool) -> None:
    c = start(make_cluster, "--sds", 2)
    for mib in grown_to:
        stop(c, "sds1")
        assert grow(c, disk_of(c), mib * MIB).returncode == 0
        c.control("start", "sds1")
        wait_all_up(c)
        c.wait_in_sync()
    disk = leave_last_replica(c, how)
    forget_records(c)
    layout = disk.read(*LAYOUT)
    if enlarged:
        os.truncate(disk.path, disk.path.stat().st_size + 64 * MIB)
    discard(disk)
    accept_loss(c, disk)
    assert_recovered(c)
    assert disk.read(*LAYOUT) == layout
    stop(c, "sds1")
    assert ("grown from" if enlarged else "already fills") in grow(c, disk, disk.path.stat().st_size).stdout


def test_a_growth_under_a_former_format_does_not_prevent_new_labels(make_cluster: MakeCluster) -> None:
    c = start(make_cluster, "--sds", 3)
    stop(c, "sds1")
    assert grow(c, disk_of(c), 2048 * MIB).returncode == 0
    c.control("start", "sds1")
    wait_all_up(c)
    c.ashlar("device", "remove", "sds1-d1", "--wait", "--timeout", 60, timeout=80)
    c.ashlar("device", "add", "--sds", "sds1", "--path", disk_of(c).path, "--name", "sds1-d1")
    wait_all_up(c)
    c.ashlar("sds", "remove", "sds3", "--wait", "--timeout", 60, timeout=80)
    c.wait_in_sync()
    disk = leave_last_replica(c)
    forget_records(c)
    discard(disk)
    accept_loss(c, disk)
    assert_recovered(c)


def start_grown(make_cluster: MakeCluster) -> DevCluster:
    c = start(make_cluster, "--sds", 2)
    stop(c, "sds1")
    assert grow(c, disk_of(c), 266 * MIB).returncode == 0
    c.control("start", "sds1")
    wait_all_up(c)
    c.wait_in_sync()
    return c


def chunks(c: DevCluster) -> list[bytes | None]:
    """The first block of each; None if it fails."""
    def read(volume: nbd.NBD, at: int) -> bytes | None:
        try:
            return bytes(volume.pread(BLOCK, at))
        except nbd.Error:
            return None
    with attached(c, "v") as volume:
        return [read(volume, at) for at in range(0, len(DATA), MIB)]


@pytest.mark.parametrize("recorded", [False, True])
def test_an_unproven_layout_needs_the_record(make_cluster: MakeCluster, recorded: bool) -> None:
    c = start_grown(make_cluster)
    disk = DiskImage(leave_last_replica(c).path)
    layout = disk.read(*LAYOUT)
    disk.write(disk.checksum_offset, bytes(disk.extents * BLOCK))
    discard(disk)
    before = digest(disk)
    if not recorded:
        records(c)[0].write_bytes(records(c)[0].read_bytes()[::-1])
    accept_loss(c, disk)
    if recorded:
        wait_all_up(c)
        assert disk.read(*LAYOUT) == layout
        assert chunks(c) == [None] * 8  # no checksum confirms them
    else:
        wait_until("the refusal", 30, lambda: "do not prove its layout" in log_of(c))
        assert digest(disk) == before


@pytest.mark.parametrize("grown", [False, True])
def test_a_last_replica_is_salvaged_without_its_journal(make_cluster: MakeCluster, grown: bool) -> None:
    c = start_grown(make_cluster) if grown else start(make_cluster, "--sds", 2)
    disk = leave_last_replica(c)
    discard_journal(disk)
    accept_loss(c, disk)
    assert_recovered(c)


def test_a_salvage_from_an_outdated_table_serves_no_other_volume(make_cluster: MakeCluster) -> None:
    """The extents of v have gone to another volume, which only the lost journal says."""
    c = start(make_cluster, "--sds", 2)
    stop(c, "sds2", "sds1")
    c.control("start", "sds1")
    wait_until("the device", 30, lambda: states(c)["sds1-d1"] == "up", pause=0.2)
    wait_recorded(c)
    disk = DiskImage(disk_of(c).path)
    table = disk.read(disk.table_offset)
    with attached(c, "v") as volume:
        volume.trim(len(DATA), 0)
        volume.flush()
    c.ashlar("volume", "create", "other", "--pool", "pool1", "--size", len(NEWER))
    with attached(c, "other") as volume:
        volume.pwrite(NEWER, 0)
        volume.flush()
    c.control("kill", "sds1")
    c.wait_down("sds1")
    assert any(disk.read(disk.data(extent)) in NEWER for extent in range(8))
    disk.write(disk.table_offset, table)
    discard_journal(disk)
    accept_loss(c, disk)
    wait_all_up(c)
    for number, block in enumerate(chunks(c)):
        assert block in (None, bytes(BLOCK), DATA[number * MIB:][:BLOCK])


@pytest.mark.parametrize("table", ["erased", "foreign"])
def test_a_disk_without_its_table_is_not_salvaged(make_cluster: MakeCluster, table: str) -> None:
    c = start(make_cluster, "--sds", 2)
    disk = DiskImage(leave_last_replica(c).path)
    erase(disk)
    if table == "foreign":
        other = Image(pathlib.Path(c.dir, "sds2", "dev1.img"))
        disk.write(disk.table_offset, other.read(disk.table_offset, 16 * MIB))
    c.control("start", "sds1", "sds2")
    wait_until("the reason", 30, lambda: "cannot be salvaged" in failure(c), pause=0.2)
    refused(c, "device", "accept-rollback", "sds1-d1", "--accept-data-loss")
    wait_until("the stale replicas", 30, lambda: states(c)["sds2-d1"] == "up", pause=0.2)
    c.ashlar("device", "remove", "sds1-d1", "--accept-data-loss")
    assert contents(c, "v") == DATA


@pytest.mark.parametrize("damage", [discard, discard_journal])
def test_a_refused_add_leaves_a_last_replica_unchanged(make_cluster: MakeCluster,
                                                       damage: Callable[[Image], None]) -> None:
    c = start(make_cluster, "--sds", 2)
    disk = leave_last_replica(c)
    damage(disk)
    disk.write(8 * MIB + 1024 + 56, b"\x53\xef")  # like a backup superblock of ext4
    before = digest(disk)
    alias = disk.path.with_name("alias")
    alias.symlink_to(disk.path)
    c.control("start", "sds1", "sds2")
    advised(c, "ashlar device accept-rollback")
    for sds in "sds1", "sds2":
        reason = "is another device of this system" if damage is discard or sds == "sds1" else "extent table"
        assert reason in refused(c, "device", "add", "--sds", sds, "--path", alias)
    assert digest(disk) == before


@pytest.mark.parametrize("grown", [False, True])
def test_an_extent_table_of_an_unknown_device_needs_force(make_cluster: MakeCluster, grown: bool) -> None:
    c = start_grown(make_cluster) if grown else start(make_cluster, "--sds", 2)
    stop(c, "sds1")
    disk = disk_of(c)
    (erase if grown else discard_journal)(disk)  # a grown disk has its table at the end
    add = ("device", "add", "--sds", "sds2", "--path", disk.path)
    assert "still holds an Ashlar extent table" in refused(c, *add)
    cache = ("cache", "add", "--sds", "sds2", "--path", disk.path, "--mode", "read", "--device", "sds2-d1")
    assert "is or was an Ashlar device" in refused(c, *cache)
    c.ashlar(*add, "--force")


def kill_with_dirty_cache(c: DevCluster, ssd: SsdImage) -> None:
    """An idle cache drains within milliseconds, so the same data is written until the kill finds it dirty."""
    pid = c.pids()["sds1"]
    c.ashlar("volume", "map", "v", "sdc1")
    server = c.nbd("v")
    volume = connect(server.uri)

    def is_caught_dirty() -> bool:
        for at in range(0, len(NEWER), MIB // 8):
            volume.aio_pwrite(nbd.Buffer.from_bytearray(bytearray(NEWER[at:at + BLOCK])), at, flags=nbd.CMD_FLAG_FUA)
        while volume.aio_in_flight() > 8:
            volume.poll(-1)
        os.kill(pid, signal.SIGSTOP)
        dirty = bool(ssd.dirty())
        os.kill(pid, signal.SIGKILL if dirty else signal.SIGCONT)
        return dirty
    wait_until("dirty blocks in the cache", 10, is_caught_dirty)
    server.proc.kill()
    c.control("kill", "sds1")
    c.wait_down("sds1")
    c.ashlar("volume", "unmap", "v", "sdc1", "--force")


@pytest.mark.parametrize("way_out", ["put back", "read mode"])
def test_new_labels_keep_the_write_back_cache(make_cluster: MakeCluster, way_out: str) -> None:
    c = start(make_cluster, "--sds", 2)
    disk, ssd = disk_of(c), pathlib.Path(c.dir, "sds1", "ssd")
    ssd.touch()
    os.truncate(ssd, 20 * MIB)
    c.ashlar("cache", "add", "--sds", "sds1", "--path", ssd, "--mode", "write-back", "--device", "sds1-d1")
    wait_until("the binding", 30, lambda: any(disk.read(MIB + BINDING_OFFSET, 8)))
    binding = disk.read(BINDING_OFFSET, 8)
    stop(c, "sds2")
    write(c, NEWER)
    kill_with_dirty_cache(c, SsdImage(ssd))
    discard(disk)
    away = ssd.rename(ssd.with_name("away"))
    accept_loss(c, disk)
    wait_until("the refusal", 30, lambda: "put it back, or switch it to read mode" in log_of(c))
    if way_out == "put back":
        away.rename(ssd)
        assert_recovered(c)
        assert disk.read(BINDING_OFFSET, 8) == binding
    else:
        c.ashlar("cache", "set", "--sds", "sds1", "--path", ssd, "--mode", "read")
        wait_all_up(c)
        assert not any(disk.read(BINDING_OFFSET, 8))
