# SPDX-License-Identifier: MIT
"""Purgeable volumes count as free space, and give way before a write or a command would fail."""
import errno
import subprocess

import nbd
import pytest

from lib.gateway import Api, metric
from lib.migration import add_pool, migrations, start_partly
from lib.native_api import Native
from lib.snapshots import MIB, attached, refused, wait_space
from lib.tenants import run_lines
from lib.wait import wait_until

pytestmark = pytest.mark.ci

SMALL = ("--sds", "3", "--pgs", "32", "--device-size", "256MiB")


@pytest.fixture(name="c")
def fixture_c(make_cluster, request):
    made = make_cluster(*SMALL, *getattr(request, "param", ("--mdm", "1")))
    made.ashlar("pool", "set", "pool1", "--undelete-purgeable", "on")
    return made


def pool(c):
    return c.fresh("pool", "show", "pool1")


def share(c, percent):
    """In MiB."""
    return pool(c)["usable_bytes"] * percent // 100 // MIB


def deleted(c):
    return [each["name"] for each in c.ashlar("volume", "list-deleted")["deleted_volumes"]]


def write_chunks(disk, count, byte=b"a", length=4096):
    """Returns how many were not refused. They are written at once, faster than the SDSs report."""
    block, written = nbd.Buffer.from_bytearray(bytearray(byte * length)), 0
    for cookie in [disk.aio_pwrite(block, chunk * MIB) for chunk in range(count)]:
        try:
            while not disk.aio_command_completed(cookie):
                assert disk.poll(60000), "a write hangs"
            written += 1
        except nbd.Error as error:
            assert error.errnum == errno.ENOSPC
    return written


def fill(c, name, mib, *options):
    c.ashlar("volume", "create", name, "--size", f"{mib}MiB", *options)
    with attached(c, name) as disk:
        return write_chunks(disk, mib)


def test_a_full_pool_is_emptied_and_filled_again(c):
    usable = share(c, 100)
    for round_ in range(3):
        assert 0.9 * usable < sum(fill(c, f"v{round_}-{i}", usable // 3) for i in range(4)) <= usable
        assert not deleted(c)
        for i in range(4):
            c.ashlar("volume", "delete", f"v{round_}-{i}")
        wait_space(c, "pool", "pool1", used=0)
        assert deleted(c)


def test_it_gives_way_when_the_storage_below_a_primary_is_full(make_cluster, tmp_path):
    """The pool's accounts show room, and no secondary is left to report a refusal."""
    small = tmp_path / "cluster0" / "sds1"
    small.mkdir(parents=True)
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=200M", "ashlar-test", small], check=True)
    try:
        c = make_cluster("--mdm", "1", "--sds", "2", "--device-size", "1GiB", "--pgs", "16")
        for device in c.ashlar("device", "list")["devices"]:  # only data finds no room, so the device stays up
            subprocess.run(["fallocate", "--length", "64MiB", device["path"]], check=True)
        c.ashlar("pool", "set", "pool1", "--undelete-purgeable", "on")
        fill(c, "old", 8)
        c.ashlar("volume", "delete", "old")
        c.ashlar("volume", "create", "new", "--size", "256MiB")
        c.control("stop", "sds2")
        with attached(c, "new") as disk:
            assert 0 < write_chunks(disk, 256, length=MIB) < 200
        assert not deleted(c)
    finally:
        subprocess.run(["umount", "-l", small], check=True)


@pytest.mark.parametrize("c", [("--mdm", "1", "--gateway")], indirect=True)
def test_its_space_is_free_until_writes_need_it_oldest_first(c):
    part = share(c, 28)
    for name in "oldest", "middle", "newest":
        assert fill(c, name, part) == part
        c.ashlar("volume", "delete", name)
    wait_space(c, "pool", "pool1", used=0, purgeable=3 * part)
    assert pool(c)["free_bytes"] == pool(c)["usable_bytes"]
    assert not {"POOL_HIGH", "POOL_NEAR_FULL"} & {each["code"] for each in c.status()["reason_details"]}
    wait_until("the metric", 20, lambda: metric(Api(c), "pool_purgeable_bytes", pool="pool1") == 3 * part * MIB)
    assert fill(c, "next", part) == part
    assert deleted(c) == ["middle", "newest"]
    assert c.messages("VOLUME_PURGED") == ['deleted volume "oldest" was purged early: the pool is nearly full']
    assert not c.messages("POOL_FULL", "POOL_HIGH", "POOL_CRITICAL")


def test_commands_take_its_space_only_if_they_then_fit(c):
    part = share(c, 40)
    for name in "older", "newer":
        fill(c, name, part)
        c.ashlar("volume", "delete", name)
    assert fill(c, "live", share(c, 5))
    assert "do not fit" in refused(c, "volume", "create", "huge", "--size", f"{share(c, 99)}MiB", "--thick")
    assert deleted(c) == ["older", "newer"]
    assert fill(c, "thick", part, "--thick") == part
    assert deleted(c) == ["newer"]


def test_deleted_snapshots_give_way_to_overwrites(c):
    part = share(c, 30)
    fill(c, "v", part)
    with attached(c, "v") as disk:
        for generation in b"123456":
            run_lines(c, "snapshot create s --volume v\nsnapshot delete s")
            assert write_chunks(disk, part, bytes([generation]), MIB) == part
        assert {bytes(disk.pread(4096, chunk * MIB)) for chunk in range(part)} == {b"6" * 4096}
    assert 0 < len(deleted(c)) < 3


def test_a_thick_volume_is_reverted_although_its_data_cannot_be_kept(c):
    part = share(c, 60)
    run_lines(c, f"volume create v --size {part}MiB --thick\nsnapshot create empty --volume v")
    with attached(c, "v") as disk:
        assert write_chunks(disk, part) == part
    c.roll_call()
    run_lines(c, "snapshot revert empty --volume v")
    assert not deleted(c)
    with attached(c, "v") as disk:
        assert disk.pread(4096, 0) == bytes(4096) and write_chunks(disk, part) == part


def test_a_drill_is_admitted_and_its_rebuild_takes_the_space(c):
    run_lines(c, "pool set pool1 --rebuild-grace 1s")
    fill(c, "old", share(c, 85))
    drill = ("drill", "run", "sds", "sds3", "--builtin", "--size", "8MiB", "--before", "1", "--max-stall", "60")
    assert "lacks space" in refused(c, *drill, "--dry-run")
    c.ashlar("volume", "delete", "old")
    wait_space(c, "pool", "pool1", used=0)
    done = c.run(*drill, timeout=150)
    assert done.returncode == 0, done.stdout + done.stderr
    assert not deleted(c)


def test_a_cancelled_migration_takes_the_space(c):
    part = share(c, 60)
    fill(c, "v", part)
    add_pool(c, "--pgs", "32", device_mib=256)
    with start_partly(c, "v", "pool2", 50) as turnstile:
        turnstile.admit_until("data to leave the source", lambda: pool(c)["used_bytes"] < 0.6 * part * MIB, 8)
        c.ashlar("volume", "migrate", "v", "--pause")
    assert fill(c, "old", share(c, 48), "--pool", "pool1") == share(c, 48)
    c.ashlar("volume", "delete", "old")
    wait_until("the space to count as free", 30, lambda: pool(c)["purgeable_bytes"] >= share(c, 47) * MIB)
    done = c.run("volume", "migrate", "v", "--cancel")
    assert not done.returncode and "the cancellation lacks" not in done.stdout + done.stderr
    wait_until("the migration to end", 90, lambda: not migrations(c))
    assert c.ashlar("volume", "show", "v")["pool"] == "pool1" and not deleted(c)


@pytest.mark.parametrize("subject", ["devices", pytest.param("pool", marks=pytest.mark.full),
                                     pytest.param("class", marks=pytest.mark.full)])
def test_a_migration_of_deleted_data_gives_way_to_a_removal(c, subject):
    add_pool(c, "--pgs", "32", device_mib=256)
    run_lines(c, "class create gold --iops-limit 100000\npool set pool2 --default-class gold")
    fill(c, "v", share(c, 30), "--pool", "pool1")
    devices = [each["name"] for each in c.ashlar("device", "list")["devices"] if each["pool"] == "pool2"]
    with start_partly(c, "v", "pool2", 0):
        run_lines(c, "volume delete v\npool set pool2 --default-class none")
        assert "still has device" in refused(c, "pool", "delete", "pool2")
        assert deleted(c) == ["v"] and migrations(c)
        if subject == "class":
            run_lines(c, "class delete gold")
        else:
            for name in devices:
                c.ashlar("device", "remove", name, *["--force"] * (subject == "pool"))
    if subject != "class":
        wait_until("the devices to go", 60, lambda: len(c.ashlar("device", "list")["devices"]) == len(devices))
        run_lines(c, "pool delete pool2")
    assert not deleted(c) and not migrations(c)


@pytest.mark.full
@pytest.mark.parametrize("c", [("--mdm", "1", "--sds", "2")], indirect=True)
def test_a_command_outwaits_a_slow_merge(c):
    part = share(c, 37)
    fill(c, "v", part)
    run_lines(c, "snapshot create s --volume v")
    with attached(c, "v") as disk:
        assert write_chunks(disk, part, b"b", MIB) == part
    run_lines(c, "snapshot delete s\npool set pool1 --rebuild-grace 25s")
    wait_space(c, "pool", "pool1", used=part, purgeable=part)
    c.control("kill", "sds2")  # a last replica merges nothing during the grace period
    c.wait_down("sds2")
    done = c.run("volume", "create", "thick", "--size", f"{share(c, 45)}MiB", "--thick", timeout=120)
    assert done.returncode == 0 and "waiting for the space" in done.stderr, done.stderr


def test_a_promised_volume_does_not_give_way(c):
    part = share(c, 60)
    fill(c, "promised", part)
    run_lines(c, """pool set pool1 --undelete-retention 1d
        volume delete promised
        pool set pool1 --undelete-purgeable on""")
    assert fill(c, "next", part) < part
    assert deleted(c) == ["promised"]


def test_a_pool_with_only_purgeable_volumes_is_taken_apart(c):
    fill(c, "v", 4)
    c.ashlar("volume", "delete", "v")
    for device in c.ashlar("device", "list")["devices"]:
        c.ashlar("device", "remove", device["name"], "--wait", "--timeout", 60)
    run_lines(c, "pool delete pool1")
    assert not deleted(c)


@pytest.mark.parametrize("c", [("--mdm", "3")], indirect=True)
def test_it_gives_way_with_an_sds_down_and_a_new_leader(c):
    part = share(c, 70)
    fill(c, "old", part)
    run_lines(c, f"volume delete old\nvolume create new --size {part}MiB")
    c.control("kill", "sds3")
    c.wait_down("sds3")
    with attached(c, "new") as disk:
        c.control("kill", c.leader())
        assert write_chunks(disk, part) == part
    assert not deleted(c)


@pytest.mark.parametrize("c", [("--mdm", "1", "--gateway")], indirect=True)
def test_both_apis_fill_a_pool_with_thick_volumes_again_and_again(c):
    native, scaleio, size = Native(c), Api(c), share(c, 80)
    pool_id = native.named("/pools", "pool1")["id"]
    for _ in range(6):
        made = native.post("/volumes", name="v", size_bytes=size * MIB, pool_id=pool_id, thick=True)
        with attached(c, "v") as disk:
            assert write_chunks(disk, size) == size
        native.delete(f"/volumes/{made['id']}")
        made = scaleio.volume("v", volumeSizeInKb=None, exactSizeInKb=size * 1024, volumeType="ThickProvisioned")
        with attached(c, "v") as disk:
            assert write_chunks(disk, size) == size
        scaleio.act("Volume", made, "removeVolume", removeMode="ONLY_ME")
    assert deleted(c) == ["v"]
