# SPDX-License-Identifier: MIT
"""A transfer's temporary objects, signals, MDM failovers and lost blocks."""
import contextlib
import mmap
import pathlib
import re
import signal
import subprocess

import pytest

from lib.cluster import DevCluster
from lib.snapshots import MIB, assert_contents, attached, delete_everything, refused, wait_merged, wait_space
from lib.wait import wait_until

SMALL = ("--sds", "2", "--pgs", "16", "--device-size", "256MiB")
DATA = b"a" * 4 * MIB


@pytest.fixture(scope="module")
def small(tmp_path_factory):
    cluster = DevCluster(tmp_path_factory.mktemp("transfers") / "c", "--mdm", "1", *SMALL)
    yield cluster
    cluster.down()


def add_volume(c):
    c.ashlar("volume", "create", "v", "--size", "4MiB")
    with attached(c, "v") as disk:
        disk.pwrite(DATA, 0)
    return c


@pytest.fixture
def c(small):
    yield add_volume(small)
    delete_everything(small)


def transfers(c):
    return c.ashlar("snapshot", "transfers")["transfers"]


def export(c, *args):
    return subprocess.check_output(["ashlar", "snapshot", "export", *args], env=c.env, timeout=120)


@contextlib.contextmanager
def stalled(c, *args, feed=b""):
    """A transfer whose pipe has stopped."""
    with subprocess.Popen(["ashlar", "snapshot", *args], env=c.env, bufsize=0, stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE, stderr=subprocess.PIPE) as running:
        try:
            if feed:
                running.stdin.write(feed)
            else:
                assert running.stdout.read(8) == b"ASHSNAP1"
            yield running
        finally:
            running.kill()


def visible(c):
    """What the user sees of the cluster, apart from the space in use."""
    status = c.status()
    return ([c.run(noun, "list", "--names").stdout for noun in ("volume", "snapshot", "sdc")],
            c.ashlar("mapping", "list"), status["reasons"], c.ashlar("pool", "show", "pool1")["provisioned_bytes"],
            c.ashlar("event", "list"))


@pytest.mark.parametrize("verb", ["export", "import"])
def test_stalled_transfer_is_invisible_and_ends_on_one_signal(c, verb):
    stream = export(c, "v")
    before = visible(c)
    with stalled(c, "export", "v") if verb == "export" else stalled(c, "import", "r", feed=stream[:3 * MIB]) as running:
        assert [transfer["name"].split("-")[0] for transfer in transfers(c)] == [verb]
        assert visible(c) == before
        running.terminate()
        assert running.wait(60) == 1
        assert b"interrupted" in running.stderr.read()
    assert transfers(c) == [] and visible(c) == before
    wait_space(c, "pool", "pool1", used=4)


def test_source_stays_the_users_during_an_export(c, tmp_path):
    c.ashlar("snapshot", "create", "s", "--volume", "v")
    with stalled(c, "export", "s") as running:
        with attached(c, "s") as disk:
            disk.pwrite(b"b" * MIB, 3 * MIB)
        c.ashlar("volume", "delete", "v", "--mode", "whole-vtree")
        (tmp_path / "stream").write_bytes(b"ASHSNAP1" + running.stdout.readall())
        assert running.wait(60) == 0
    c.ashlar("snapshot", "import", "v", "--input", str(tmp_path / "stream"))
    assert_contents(c, {"s": DATA})


def test_an_increment_is_not_applied_to_a_clone_that_has_taken_the_name(c):
    c.ashlar("snapshot", "create", "s1", "--volume", "v")
    with attached(c, "v") as disk:
        disk.pwrite(b"b" * MIB, 0)
    c.ashlar("snapshot", "create", "s2", "--volume", "v")
    subprocess.run(["ashlar", "snapshot", "import", "r", "--name", "r1"], env=c.env, input=export(c, "s1"), check=True,
                   timeout=120)
    c.ashlar("volume", "clone", "r1", "clone")
    increment = export(c, "s2", "--from", "s1")
    with stalled(c, "import", "r", "--name", "r2", "--force", feed=increment[:-8]) as running:
        wait_until("the import", 30, lambda: transfers(c))
        c.ashlar("volume", "rename", "r", "r-old")
        c.ashlar("volume", "rename", "clone", "r")
        assert b"another volume was named" in running.communicate(increment[-8:], 60)[1]
    assert_contents(c, {"r": DATA, "r-old": DATA})


def test_export_of_a_volume_pipes_into_its_own_cluster(c):
    subprocess.run("ashlar snapshot export v | ashlar snapshot import r", shell=True, env=c.env, check=True,
                   timeout=120)
    (name,) = c.ashlar("snapshot", "list", "--names")["snapshots"]
    assert re.fullmatch(r"v-\d{8}-\d{6}-\d+", name)
    assert_contents(c, {name: DATA})


def test_increment_restores_at_the_overprovisioning_limit(c, tmp_path):
    c.ashlar("volume", "resize", "v", "--size", "96MiB")
    for name in ("s1", "s2"):
        c.ashlar("snapshot", "create", name, "--volume", "v")
    (tmp_path / "full").write_bytes(export(c, "s1"))
    (tmp_path / "increment").write_bytes(export(c, "s2", "--from", "s1"))
    c.ashlar("pool", "set", "pool1", "--overprovision", "1")
    c.ashlar("snapshot", "import", "r", "--input", str(tmp_path / "full"), "--name", "r1")
    c.ashlar("snapshot", "import", "r", "--input", str(tmp_path / "increment"), "--name", "r2")
    assert "provision" in refused(c, "snapshot", "import", "q", "--input", str(tmp_path / "full"), "--name", "q1")
    c.ashlar("pool", "set", "pool1", "--overprovision", "5")


@pytest.mark.full
def test_killed_transfers_leave_nothing_but_a_running_one_stays(c):
    stream = export(c, "v")
    with stalled(c, "export", "v") as running:
        (survivor,) = transfers(c)
        before = visible(c)
        with stalled(c, "export", "v"), stalled(c, "import", "r", feed=stream[:3 * MIB]):
            assert len(transfers(c)) == 3
        wait_until("the leases to expire", 60, lambda: transfers(c) == [survivor])
        assert visible(c) == before
        assert len(running.stdout.readall()) == len(stream) - 8 and running.wait(60) == 0
    wait_merged(c)
    wait_space(c, "pool", "pool1", used=4)


@pytest.mark.full
def test_signal_ends_a_transfer_that_waits_for_unavailable_data(make_cluster):
    c = make_cluster("--mdm", "1", *SMALL)
    stream = export(add_volume(c), "v")
    with stalled(c, "import", "r", feed=stream[:MIB]) as running:
        c.control("kill", "sds")
        running.stdin.write(stream[MIB:])
        running.stdin.close()
        running.send_signal(signal.SIGINT)
        assert running.wait(60) == 1
    assert transfers(c) == []


@pytest.mark.full
@pytest.mark.parametrize("options", [(), ("--secure",)], ids=["open", "secure"])
def test_transfers_continue_across_mdm_failovers(make_cluster, options):
    c = add_volume(make_cluster(*SMALL, *options))
    for number, delay in enumerate((0.02, 0.05, 0.1, 0.15, 0.25)):
        leader = wait_until("a leader", 30, c.leader)
        with subprocess.Popen(["ashlar", "volume", "copy", "v", f"copy{number}"], env=c.env,
                              stderr=subprocess.PIPE) as running:
            with contextlib.suppress(subprocess.TimeoutExpired):
                running.wait(delay)
            c.control("kill", leader)
            assert running.wait(120) == 0, running.stderr.read()
        c.control("start", leader)
        wait_until("all MDMs", 60, lambda: c.status()["health"] == "ok")
        assert_contents(c, {f"copy{number}": DATA})
    assert transfers(c) == [] and c.ashlar("snapshot", "list")["snapshots"] == []


def lose_blocks(c, offset, count=1):
    """Corrupts every replica of these blocks of volume v."""
    marked = b"the block to lose".ljust(4096, b".")
    with attached(c, "v") as disk:
        disk.pwrite(marked * count, offset)
    c.control("stop", "sds")
    for device in c.ashlar("device", "list")["devices"]:
        with pathlib.Path(device["path"]).open("r+b") as file, mmap.mmap(file.fileno(), 0) as image:
            at = -1
            while (at := image.find(marked, at + 1)) >= 0:
                image[at + 100] ^= 1
    c.control("start", "sds")
    c.wait_in_sync()


def lost_warnings(c):
    return [reason["message"] for reason in c.status()["reason_details"] if reason["code"] == "BLOCKS_LOST"]


def overwrite_lost_blocks(c, offset, count=1):
    with attached(c, "v") as disk:
        disk.pwrite(b"b" * 4096 * count, offset)
    wait_until("the warning to end", 30, lambda: not lost_warnings(c))


@pytest.mark.full
@pytest.mark.parametrize("finder", ["scrub", "read"])
def test_lost_block_is_located_and_can_be_skipped(make_cluster, finder):
    c = add_volume(make_cluster("--mdm", "1", *SMALL))
    offset = 2 * MIB + 8192
    lose_blocks(c, offset)
    if finder == "scrub":
        c.ashlar("scrub", "start", "--pool", "pool1")
    else:
        refused(c, "volume", "copy", "v", "twin")
    assert re.match(f'volume "v" .* offset {offset};', wait_until("the warning", 60, lambda: lost_warnings(c))[0])
    assert c.status()["health"] == "degraded"
    c.ashlar("wait", "healthy", "--timeout", "60")
    wait_until("the event", 60, lambda: f'offset {offset} of volume "v"' in c.run("event", "list").stdout)
    assert f"offset {offset};" in refused(c, "volume", "copy", "v", "twin")
    done = c.run("volume", "copy", "v", "twin", "--skip-unreadable")
    assert done.returncode == 0 and f"4096 bytes at offset {offset} " in done.stderr
    assert_contents(c, {"twin": DATA[:offset] + bytes(4096) + DATA[offset + 4096:]})
    wait_merged(c)
    overwrite_lost_blocks(c, offset)


@pytest.mark.full
@pytest.mark.parametrize("change", ["restart", "new_disks"])
def test_lost_blocks_stay_reported(make_cluster, tmp_path, change):
    c = add_volume(make_cluster("--secure", "--devices", "1", *SMALL))
    c.ashlar("scrub", "pause", "--pool", "pool1")  # it would find them again
    lose_blocks(c, MIB, 9)
    refused(c, "volume", "copy", "v", "twin")
    wait_until("the warning", 60, lambda: lost_warnings(c))
    wait_merged(c)
    if change == "restart":
        c.control("stop", "sds")
        c.control("start", "sds")
    else:
        for device in c.ashlar("device", "list")["devices"]:
            with (tmp_path / f"{device['name']}.img").open("wb") as image:
                image.truncate(256 * MIB)
            c.ashlar("device", "add", "--sds", device["sds"], "--pool", "pool1", "--path", image.name)
            assert c.run("device", "remove", device["name"], "--wait").returncode == 0
    c.wait_in_sync()
    c.control("kill", c.leader())  # its successor has no earlier reports
    warning, = wait_until("the warning to return", 30, lambda: lost_warnings(c))
    assert f"offset {MIB};" in warning
    overwrite_lost_blocks(c, MIB, 8)  # all that a device remembers
    c.ashlar(*re.search("`ashlar (scrub .*?)`", warning)[1].split())
    last = MIB + 8 * 4096
    assert f"offset {last};" in wait_until("the scrub to find the last one", 60, lambda: lost_warnings(c))[0]
    overwrite_lost_blocks(c, last)


def test_an_increment_retains_only_contents_that_no_snapshot_has(c):
    def import_next(base, name, *options):
        with attached(c, "v") as disk:
            disk.pwrite(name.encode() * 2048, 0)
        c.ashlar("snapshot", "create", name, "--volume", "v", "--read-only")
        subprocess.run(["ashlar", "snapshot", "import", "r", "--name", f"r-{name}", *options], env=c.env, check=True,
                       input=export(c, name, *(["--from", base] if base else [])), timeout=120)
        return [v["name"] for v in c.ashlar("volume", "list-deleted")["deleted_volumes"]]
    c.ashlar("pool", "set", "pool1", "--undelete-retention", "7d")
    try:
        assert import_next(None, "s0") == import_next("s0", "s1") == []
        with attached(c, "r") as disk:
            disk.pwrite(b"b" * 4096, 0)
        assert import_next("s1", "s2", "--force") == ["r-before-revert"]
        c.ashlar("volume", "purge", "r-before-revert")
    finally:
        c.ashlar("pool", "set", "pool1", "--undelete-retention", "0")
