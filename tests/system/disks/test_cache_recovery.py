# SPDX-License-Identifier: MIT
"""Cache SSDs and disks that are renamed, moved, deleted, damaged or lost. Each test follows the cluster's advice."""
import concurrent.futures
import os
import pathlib
import re
import shlex
import shutil
import time

import nbd
import pytest

from lib.disk_image import DiskImage
from lib.gateway import Api, metric
from lib.load import Load
from lib.rot import places, rot
from lib.snapshots import MIB, contents, refused
from lib.topology import log
from lib.wait import wait_until

pytestmark = pytest.mark.ci
SMALL = ("--device-size", "256MiB", "--pgs", "32")
BACKUP_LABEL = MIB // 2
FIRST_TABLE = MIB + 4096


def ssd(c, name, size=64 * MIB):
    path = os.path.join(c.dir, name)
    with open(path, "wb") as f:
        f.truncate(size)
    return path


def add_cache(c, path, *devices, sds="sds1", mode="write-back"):
    named = [word for device in devices for word in ("--device", device)]
    return c.ashlar("cache", "add", "--sds", sds, "--path", path, "--mode", mode, *named)["id"]


def caches(c):
    return {row["id"]: row for row in c.ashlar("cache", "list")["caches"]}


def device(c, name):
    return c.ashlar("device", "show", name)


def wait_state(c, state, *names):
    wait_until(f"{names} to be {state}", 60, lambda: all(device(c, name)["state"] == state for name in names))


def reasons(c, code):
    return [r["message"] for r in c.status()["reason_details"] if r["code"] == code]


def only_reason(c, code, containing=""):
    found = wait_until(code, 30, lambda: [text for text in reasons(c, code) if containing in text])
    assert len(found) == 1, found
    return found[0]


def events(c, code):
    return [e["message"] for e in c.ashlar("event", "list", "--limit", "1000")["events"] if e["code"] == code]


def advice(text, containing):
    """The arguments of the quoted command that contains this text."""
    return shlex.split(next(command for command in re.findall(r"`ashlar (.*?)`", text) if containing in command))


def kill(c, sds):
    c.control("kill", sds)
    c.wait_down(sds)


def swap(a, b):
    os.rename(a, a + ".swap")
    os.rename(b, a)
    os.rename(a + ".swap", b)


def loaded(c, cache_id, **how):
    """Verified I/O, which has left dirty data in the cache."""
    c.volume("v", "32MiB")
    load = Load(c, "v", 1, **how)
    wait_until("dirty data", 30, lambda: caches(c)[cache_id]["dirty_bytes"])
    return load


def two_caches(make_cluster, *options):
    c = make_cluster(*SMALL, "--sds", "2", "--devices", "2", *options)
    a, b = ssd(c, "A"), ssd(c, "B")
    return c, a, b, add_cache(c, a, "sds1-d1"), add_cache(c, b, "sds1-d2")


def test_ssds_that_swap_names_are_listed_and_removed_where_they_are(make_cluster):
    c, a, b, first, second = two_caches(make_cluster, "--secure")
    load = loaded(c, first)
    kill(c, "sds1")
    swap(a, b)
    c.control("kill", c.leader())
    c.control("start", "sds1")
    wait_state(c, "up", "sds1-d1", "sds1-d2")

    assert c.ashlar("cache", "remove", "--sds", "sds1", "--path", a, "--wait")["id"] == second
    assert {key: row["path"] for key, row in caches(c).items()} == {first: b}
    assert len(events(c, "CACHE_MOVED")) == 2
    os.truncate(a, 0)
    kill(c, "sds1")
    c.control("start", "sds1")
    wait_state(c, "up", "sds1-d1", "sds1-d2")
    add_cache(c, ssd(c, "A"), "sds1-d2")
    c.wait_in_sync()
    load.end()


def test_a_removal_that_waited_for_its_sds_says_that_names_changed(make_cluster):
    c, a, b, first, second = two_caches(make_cluster, "--mdm", "1")
    kill(c, "sds1")
    swap(a, b)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        removal = pool.submit(c.run, "cache", "remove", "--sds", "sds1", "--path", a, "--wait", "--timeout", "60")
        wait_until("the removal to begin", 20, lambda: caches(c)[first]["state"] == "removing")
        c.control("start", "sds1")
    assert f'cache {b} of SDS "sds1" removed' in removal.result().stdout
    assert f"{a} is now another one that is in use" in removal.result().stdout
    assert {key: row["path"] for key, row in caches(c).items()} == {second: a}


def test_a_path_of_two_caches_is_refused(make_cluster):
    """A dies, and B gets its name at the next boot."""
    c, a, b, first, second = two_caches(make_cluster, "--mdm", "1")
    kill(c, "sds1")
    os.rename(b, a)
    c.control("start", "sds1")
    failure = only_reason(c, "CACHE_FAILED")
    assert f"which is now cache {second}" in only_reason(c, "DISK_PATH_REUSED")
    for command in ("remove",), ("remove", "--lost"), ("set", "--mode", "read"):
        assert f"cache {first} and cache {second}" in refused(c, "cache", *command, "--sds", "sds1", "--path", a)
    assert "has not lost" in refused(c, "cache", "remove", "--sds", "sds1", "--id", str(second), "--lost")
    assert "no cache with ID" in refused(c, "cache", "remove", "--sds", "sds2", "--id", str(second))

    c.ashlar(*advice(failure, "--lost"))
    assert {key: row["state"] for key, row in caches(c).items()} == {second: "active"}
    assert not reasons(c, "DISK_PATH_REUSED")


def test_disks_and_an_ssd_that_exchange_names(make_cluster):
    c = make_cluster(*SMALL, "--mdm", "1", "--sds", "2", "--devices", "2")
    path, one, two = ssd(c, "ssd"), device(c, "sds1-d1")["path"], device(c, "sds1-d2")["path"]
    cache = add_cache(c, path, "sds1-d1", "sds1-d2")
    load = loaded(c, cache)
    kill(c, "sds1")
    swap(one, two)
    swap(path, one)
    c.control("start", "sds1")
    wait_state(c, "up", "sds1-d1", "sds1-d2")
    wait_until("the SSD's path", 20, lambda: caches(c)[cache]["path"] == one)
    assert (device(c, "sds1-d1")["path"], device(c, "sds1-d2")["path"]) == (two, path)
    c.ashlar("cache", "remove", "--sds", "sds1", "--path", one, "--wait")
    c.wait_in_sync()

    kill(c, "sds1")
    os.rename(path, two)  # sds1-d1 dies, and sds1-d2 gets its name
    c.control("start", "sds1")
    assert re.match(f'device "sds1-d1".* {two}, which is now device "sds1-d2"', only_reason(c, "DISK_PATH_REUSED"))
    assert 'device "sds1-d2"' in refused(c, "device", "add", "--sds", "sds1", "--path", two)
    load.end()


def test_a_renamed_ssd_is_found_by_the_advice_and_never_guessed_among_copies(make_cluster):
    c, a, b, first, second = two_caches(make_cluster, "--mdm", "1")
    c.ashlar("cache", "remove", "--sds", "sds1", "--id", str(second), "--wait")
    load = loaded(c, first)
    kill(c, "sds1")
    moved = os.path.join(c.dir, "C")
    os.rename(a, moved)
    c.control("start", "sds1")
    command = advice(only_reason(c, "CACHE_FAILED"), "--new-path")
    c.ashlar(*command[:-1], moved)
    wait_state(c, "up", "sds1-d1")
    wait_until("the alert to end", 20, lambda: not reasons(c, "CACHE_FAILED"))

    kill(c, "sds1")
    shutil.copy(moved, a)
    os.rename(moved, b)
    c.control("start", "sds1")
    failure = only_reason(c, "CACHE_FAILED")
    assert f"both {a} and {b}" in failure
    c.ashlar(*advice(failure, "--new-path")[:-1], b)
    wait_state(c, "up", "sds1-d1")
    c.wait_in_sync()
    load.end()


@pytest.mark.full
def test_disks_move_with_their_ssd_out_of_a_dead_server(make_cluster):
    c = make_cluster(*SMALL, "--mdm", "1", "--sds", "4", "--devices", "2", "--secure")
    path, names = ssd(c, "ssd"), ("sds3-d1", "sds3-d2")
    load = loaded(c, add_cache(c, path, *names, sds="sds3"))
    kill(c, "sds2")
    load.progress("writes that only sds3 has")
    kill(c, "sds3")
    assert c.status()["failed_pgs"]
    disks = {name: os.path.join(c.dir, f"carried-{name}") for name in names}
    for name, new in disks.items():
        os.rename(device(c, name)["path"], new)
    os.rename(path, path := path + ".carried")

    move = ("device", "move", names[0], "--sds", "sds4", "--path", disks[names[0]])
    assert "`--cache-path PATH`" in refused(c, *move)
    for wrong, why in ("relative", "absolute"), (disks[names[0]], "both"), (device(c, "sds4-d1")["path"], "already"):
        assert why in refused(c, *move, "--cache-path", wrong)
    c.ashlar(*move, "--cache-path", path)
    wait_state(c, "up", names[0])
    # The other share still has the dirty data of the second disk.
    assert "0 of 2 shares free" in refused(c, "cache", "set", "--sds", "sds4", "--path", path, "--attach", "sds4-d1")
    c.ashlar("device", "move", names[1], "--sds", "sds4", "--path", disks[names[1]], "--cache-path", path)
    wait_until("all PGs to be available", 60, lambda: not c.status()["failed_pgs"])
    load.progress("I/O on the moved disks")
    assert [(row["sds"], row["path"], row["mode"], row["devices"]) for row in caches(c).values()] == [
        ("sds4", path, "write-back", list(names))]

    kill(c, "sds4")
    c.control("start", "sds4")
    wait_state(c, "up", *names)
    c.ashlar("cache", "remove", "--sds", "sds4", "--path", path, "--wait")
    load.end(hang_ms=120_000)


def assert_only_the_ssd_is_blamed(c, path, *names):
    failure = only_reason(c, "CACHE_FAILED", ", ".join(f'"{name}"' for name in names) + " offline")
    assert failure.startswith(f"write-back cache {path} ")
    assert not [r for r in c.status()["reason_details"] if r["code"].startswith("DEVICE_")]
    assert len(events(c, "CACHE_FAILED")) == 1
    assert ["no fault of its disk" in text for text in events(c, "DEVICE_FAILED")] == [True] * len(names)
    return failure


def breakable_cache(make_cluster):
    """sds1-d1 is behind an SSD, and both can be broken."""
    c = make_cluster(*SMALL, "--mdm", "1", "--sds", "2", "--devices", "2", "--breakable", "sds1")
    path = device(c, "sds1-d2")["path"]
    c.ashlar("device", "remove", "sds1-d2", "--wait")
    cache = wait_until("the disk to be closed", 20, lambda: c.run(
        "cache", "add", "--sds", "sds1", "--path", path, "--mode", "write-back", "--device", "sds1-d1",
        "--force").returncode == 0 and min(caches(c)))
    return c, path, cache


@pytest.mark.full
def test_a_hanging_ssd_is_blamed_and_a_hanging_disk_is_not_excused(make_cluster):
    c, path, cache = breakable_cache(make_cluster)
    load = loaded(c, cache)
    c.control("disk", "stick", path)
    try:
        assert "does not answer" in assert_only_the_ssd_is_blamed(c, path, "sds1-d1")
        assert caches(c)[cache]["state"] == "failed"
    finally:
        c.control("disk", "well", path)
    wait_until("the cache to return", 90, lambda: caches(c)[cache]["state"] == "active")
    c.wait_in_sync()
    assert device(c, "sds1-d1")["errors"] == 0

    c.control("disk", "stick", device(c, "sds1-d1")["path"])
    try:
        wait_state(c, "failed", "sds1-d1")
        assert "disk I/O timed out" in only_reason(c, "DEVICE_FAILED") and not reasons(c, "CACHE_FAILED")
    finally:
        c.control("disk", "well", "sds1")
    load.end()


def test_a_hanging_ssd_with_the_last_replicas_is_named_and_awaited(make_cluster):
    c, path, cache = breakable_cache(make_cluster)
    load = loaded(c, cache)
    kill(c, "sds2")
    load.progress("I/O on one replica")
    c.control("disk", "stick", path)
    try:
        assert f"cache {path} " in only_reason(c, "CACHE_FAILED", "does not answer")
        assert caches(c)[cache]["error"] == "it does not answer"
    finally:
        c.control("disk", "well", path)
    wait_until("the alert to end", 20, lambda: not reasons(c, "CACHE_FAILED"))
    assert device(c, "sds1-d1")["errors"] == 0
    load.end()


@pytest.mark.full
def test_a_pause_does_not_use_up_the_wait_for_a_late_ssd(make_cluster):
    c = make_cluster(*SMALL, "--mdm", "1", "--sds", "2")
    path = ssd(c, "A")
    load = loaded(c, add_cache(c, path, "sds1-d1"))
    kill(c, "sds1")
    os.rename(path, f"{c.logs}/away")
    c.control("start", "sds1")
    time.sleep(2)  # of the 10 s for which the SDS waits
    c.control("pause", "sds1")
    time.sleep(12)
    c.control("resume", "sds1")
    time.sleep(1)
    os.rename(f"{c.logs}/away", path)
    wait_state(c, "up", "sds1-d1")
    assert "write-back cache is unusable" not in log(c, "sds1")
    load.end()


def test_a_dead_ssd_is_one_alert_whose_steps_restore_the_disks(make_cluster):
    """Without the SSD, the disks get other names. The pool has no third server to rebuild on."""
    c = make_cluster(*SMALL, "--mdm", "1", "--sds", "2", "--devices", "2")
    path, names = ssd(c, "the ssd"), ("sds1-d1", "sds1-d2")
    one, two = (device(c, name)["path"] for name in names)
    load = loaded(c, add_cache(c, path, *names))
    kill(c, "sds1")
    os.rename(one, path)
    os.rename(two, one)
    c.control("start", "sds1")
    failure = assert_only_the_ssd_is_blamed(c, path, *names)
    assert [device(c, name)["path"] for name in names] == [path, one]

    p = c.run(*advice(failure, "--lost"))
    assert p.returncode == 0, p.stderr
    for command in re.findall(r"^  ashlar (.*)", p.stdout, re.M):
        c.ashlar(*shlex.split(command))
    wait_state(c, "up", *names)
    assert not caches(c)
    c.ashlar("wait", "healthy", "--timeout", "60")
    load.end()


def test_an_ssd_with_the_only_current_replicas_is_not_given_up(make_cluster):
    c = make_cluster(*SMALL, "--mdm", "1", "--sds", "2")
    path = ssd(c, "ssd")
    cache = add_cache(c, path, "sds1-d1")
    load = loaded(c, cache, fua=True)  # when the last replica's device fails, a flush reports unflushed writes as lost
    kill(c, "sds2")
    load.progress("writes that only sds1 has")
    kill(c, "sds1")
    os.rename(path, path + ".away")
    c.control("start", "sds1")
    failure = only_reason(c, "CACHE_FAILED")
    assert "keep it" in failure and "--lost" not in failure
    assert "only current replica" in refused(c, "cache", "remove", "--sds", "sds1", "--id", str(cache), "--lost")
    c.ashlar(*advice(failure, "--new-path")[:-1], path + ".away")
    load.progress("I/O with the SSD")
    load.end(hang_ms=120_000)


def test_deleted_files_are_reported_in_time_to_drain_them(make_cluster):
    c = make_cluster(*SMALL, "--mdm", "1", "--sds", "2", "--devices", "2")
    path = ssd(c, "ssd")
    load = loaded(c, add_cache(c, path, "sds1-d1", "sds1-d2"))
    for file, code in (path, "CACHE_FILE_DELETED"), (device(c, "sds1-d2")["path"], "DEVICE_FILE_DELETED"):
        os.unlink(file)
        warning = only_reason(c, code, file)
        c.ashlar(*advice(warning, "remove"))
        wait_until(f"{code} to end", 60, lambda code=code: not reasons(c, code))
        assert events(c, code) == [warning]
    kill(c, "sds1")
    c.control("start", "sds1")
    c.ashlar("wait", "healthy", "--timeout", "60")
    load.end()


def block_at(path, offset):
    with open(path, "rb") as f:
        return os.pread(f.fileno(), 4096, offset)


def overwrite(path, offset, data):
    with open(path, "r+b") as f:
        os.pwrite(f.fileno(), data, offset)


def write_and_flush(c, volume, data):
    server, h = c.nbd(volume), nbd.NBD()
    h.connect_uri(server.uri)
    h.pwrite(data, 0)
    h.flush()
    h.shutdown()
    server.stop()


SWAP_FIELDS = bytes(1024) + (1).to_bytes(4, "little") + (1000).to_bytes(4, "little")
SWAP_HEADER = SWAP_FIELDS.ljust(4086, b"\0") + b"SWAPSPACE2"


def test_a_damaged_ssd_label_is_repaired_from_its_backup(make_cluster):
    c = make_cluster(*SMALL, "--mdm", "1", "--sds", "2", "--devices", "2")
    path, names = ssd(c, "ssd"), ("sds1-d1", "sds1-d2")
    load = loaded(c, add_cache(c, path, *names))
    label = block_at(path, 0)
    # First an SSD of an earlier release, which has no backup.
    for offset, damage in (BACKUP_LABEL, bytes(4096)), (16, b"damaged"):
        kill(c, "sds1")
        overwrite(path, offset, damage)
        c.control("start", "sds1")
        wait_state(c, "up", *names)
        assert block_at(path, 0) == block_at(path, BACKUP_LABEL) == label
    c.wait_in_sync()

    for wiped in 4096, MIB, FIRST_TABLE:  # perhaps for another use, so it takes a consent
        kill(c, "sds1")
        overwrite(path, 0, bytes(wiped))
        logged = len(log(c, "sds1"))
        c.control("start", "sds1")
        # The SSD holds journal blocks of both disks, and must not be taken for one that has lost its labels.
        wait_until("the verdict", 60, lambda: f"event=disk_may_be_cache path={path}" in log(c, "sds1")[logged:])
        command = advice(only_reason(c, "CACHE_FAILED", 'is damaged and takes device "sds1-d1"'), "--abandon")
        assert block_at(path, 0) == bytes(4096)
        c.ashlar(*command)
        wait_state(c, "up", *names)
        assert block_at(path, 0) == label
        c.wait_in_sync()

    kill(c, "sds1")
    overwrite(path, 0, SWAP_HEADER)
    c.control("start", "sds1")
    only_reason(c, "CACHE_FAILED", "does not have this cache's label")
    assert block_at(path, 0) == SWAP_HEADER
    load.end()


@pytest.mark.parametrize("offset", [0, MIB], ids=["label", "share_header"])
def test_a_block_of_a_former_cache_does_not_close_the_last_replica_for_good(make_cluster, offset):
    c = make_cluster(*SMALL, "--mdm", "1", "--sds", "2")
    path, data = ssd(c, "ssd"), os.urandom(2 * MIB)
    former = add_cache(c, path, "sds1-d1")
    c.ashlar("cache", "remove", "--sds", "sds1", "--id", str(former), "--wait")
    older = block_at(path, offset)
    add_cache(c, path, "sds1-d1")
    c.volume("v", "8MiB")
    kill(c, "sds2")
    write_and_flush(c, "v", data)
    c.control("stop", "sds1")
    assert block_at(path, offset) != older
    overwrite(path, offset, older)
    c.control("start", "sds1")

    command = advice(only_reason(c, "CACHE_FAILED", "is damaged"), "--accept-data-loss")
    assert block_at(path, offset) == older
    c.ashlar("volume", "unmap", "v", "sdc1", "--force")
    c.ashlar(*command, "--wait", "--timeout", "60")
    c.control("start", "sds2")
    c.wait_in_sync()
    assert contents(c, "v")[:len(data)] == data


def test_a_damaged_table_is_abandoned_without_loss_while_another_replica_is_current(make_cluster):
    c = make_cluster(*SMALL, "--sds", "2", "--secure")
    path = ssd(c, "ssd")
    cache = add_cache(c, path, "sds1-d1")
    load = loaded(c, cache)
    named = ("cache", "set", "--sds", "sds1", "--id", str(cache))
    assert "nothing to abandon" in refused(c, *named, "--abandon", "sds1-d1")
    assert "does not use" in refused(c, *named, "--abandon", "sds2-d1")
    assert "needs --abandon" in refused(c, *named, "--accept-data-loss")
    for _ in range(2):  # the consent is for one opening
        kill(c, "sds1")
        overwrite(path, FIRST_TABLE, b"damaged!" * 512)
        c.control("start", "sds1")
        command = advice(only_reason(c, "CACHE_FAILED", "is damaged"), "--abandon")
        assert "--accept-data-loss" not in command
        c.ashlar(*command, "--wait", "--timeout", "60")
        assert caches(c)[cache]["state"] == "active"
        c.wait_in_sync()
    assert len(events(c, "CACHE_ABANDONED")) == 2 and not events(c, "DATA_GIVEN_UP")
    kill(c, "sds2")
    load.progress("I/O on the salvaged device alone")
    load.end()


@pytest.mark.full
def test_an_ssd_with_journal_blocks_is_not_taken_for_the_disk(make_cluster):
    c = make_cluster(*SMALL, "--sds", "2")
    path = ssd(c, "ssd")
    load = loaded(c, add_cache(c, path, "sds1-d1"))
    disk = DiskImage(pathlib.Path(c.ashlar("device", "show", "sds1-d1")["path"]))
    kill(c, "sds1")
    overwrite(path, FIRST_TABLE, b"damaged!" * 512)
    for at in disk.journal().values():
        overwrite(path, at, disk.read(at))
    c.control("start", "sds1")
    command = advice(only_reason(c, "CACHE_FAILED", "is damaged"), "--abandon")
    c.ashlar(*command, "--wait", "--timeout", "60")
    assert "both labels" not in log(c, "sds1")
    load.end()


def wipe_label_and_keep_journal(ssd_path, disk_path):
    disk = DiskImage(pathlib.Path(disk_path))
    newest = list(disk.journal().values())[-1]
    overwrite(ssd_path, 0, bytes(4096))
    overwrite(ssd_path, newest, disk.read(newest))


@pytest.mark.full
def test_a_wiped_ssd_that_was_removed_by_force_is_not_taken_for_the_disk(make_cluster):
    c = make_cluster(*SMALL, "--mdm", "1", "--sds", "2")
    path = ssd(c, "ssd")
    cache = add_cache(c, path, "sds1-d1")
    load = loaded(c, cache)
    kill(c, "sds1")
    wipe_label_and_keep_journal(path, device(c, "sds1-d1")["path"])
    c.control("start", "sds1")
    only_reason(c, "CACHE_FAILED", "is damaged")
    c.ashlar("cache", "remove", "--sds", "sds1", "--id", cache, "--force")
    wait_until("the removal", 60, lambda: "no known path has its SSD" in log(c, "sds1"))
    logged = len(log(c, "sds1"))
    wait_until("the verdict", 60, lambda: f"event=disk_may_be_cache path={path}" in log(c, "sds1")[logged:])
    assert "both labels" not in log(c, "sds1")

    only_reason(c, "DEVICE_FAILED", "remove the device and add its disk again")
    status, disk_path = c.run("status").stdout, device(c, "sds1-d1")["path"]
    assert "Next step: Give the device its former cache SSD" in status and "Replace the failed" not in status
    c.ashlar("device", "remove", "sds1-d1", "--wait")
    c.ashlar("device", "add", "--sds", "sds1", "--path", disk_path)
    c.wait_in_sync()
    load.end()


@pytest.mark.full
def test_the_only_replicas_return_with_a_wiped_ssd_that_was_removed_by_force(make_cluster):
    c = make_cluster(*SMALL, "--mdm", "1", "--sds", "2", "--devices", "2")
    path, names, data = ssd(c, "ssd"), ("sds1-d1", "sds1-d2"), os.urandom(4 * MIB)
    cache = add_cache(c, path, *names)
    c.volume("v", "8MiB")
    kill(c, "sds2")
    write_and_flush(c, "v", data)
    kill(c, "sds1")
    overwrite(path, 0, bytes(4096))
    c.control("start", "sds1")
    wait_state(c, "failed", *names)
    c.ashlar("cache", "remove", "--sds", "sds1", "--id", cache, "--force")
    assert "Bring back the cache SSD of device sds1-d1" in c.run("status").stdout

    c.ashlar("volume", "unmap", "v", "sdc1", "--force")
    reason = only_reason(c, "DEVICE_FAILED", "--device sds1-d1")
    assert "keep both" in reason
    c.ashlar(*advice(reason, "cache add")[:-1], path, "--device", "sds1-d2")
    commands = [advice(only_reason(c, "CACHE_FAILED", f"--abandon {name}"), "--accept-data-loss") for name in names]
    c.ashlar(*commands[0])  # restores the label that both shares need
    wait_state(c, "up", *names)
    assert contents(c, "v")[:len(data)] == data
    c.control("start", "sds2")
    c.wait_in_sync()
    wait_until("the cache", 90, lambda: [row["state"] for row in caches(c).values()] == ["active"])


@pytest.mark.full
@pytest.mark.parametrize("name_of", ["ssd", "disk"])
def test_a_wiped_ssd_under_another_name_is_not_taken_for_the_disk(make_cluster, name_of):
    c, a, b, first, _ = two_caches(make_cluster, "--mdm", "1")
    load = loaded(c, first)
    disk_path = device(c, "sds1-d1")["path"]
    moved = b if name_of == "ssd" else disk_path
    kill(c, "sds1")
    wipe_label_and_keep_journal(a, disk_path)
    swap(a, moved)
    c.control("start", "sds1")
    wait_until("the verdict", 60, lambda: f"event=disk_may_be_cache path={moved}" in log(c, "sds1"))
    c.ashlar(*advice(only_reason(c, "CACHE_FAILED"), "--new-path")[:-1], moved)
    c.ashlar(*advice(only_reason(c, "CACHE_FAILED", "is damaged"), "--abandon"))
    wait_state(c, "up", "sds1-d1", "sds1-d2")
    c.wait_in_sync()
    assert "both labels" not in log(c, "sds1")
    load.end()


@pytest.mark.full
def test_a_wiped_ssd_with_the_name_of_the_absent_disk_is_not_taken_for_it(make_cluster):
    c = make_cluster(*SMALL, "--mdm", "1", "--sds", "2")
    path, disk_path = ssd(c, "ssd"), device(c, "sds1-d1")["path"]
    load = loaded(c, add_cache(c, path, "sds1-d1"))
    kill(c, "sds1")
    wipe_label_and_keep_journal(path, disk_path)
    swap(path, disk_path)
    os.rename(path, path + ".away")
    c.control("start", "sds1")
    verdicts = (f"event=disk_may_be_cache path={disk_path}", "both labels")
    wait_until("the verdict", 60, lambda: any(verdict in log(c, "sds1") for verdict in verdicts))
    assert "both labels" not in log(c, "sds1")
    load.end()


@pytest.mark.full
def test_a_damaged_cache_that_was_removed_by_force_is_salvaged_like_a_disk(make_cluster):
    c = make_cluster(*SMALL, "--sds", "2")
    path = ssd(c, "ssd")
    cache = add_cache(c, path, "sds1-d1")
    load = loaded(c, cache)
    kill(c, "sds1")
    overwrite(path, FIRST_TABLE, b"damaged!" * 512)
    c.control("start", "sds1")
    only_reason(c, "CACHE_FAILED", "is damaged")
    c.ashlar("cache", "remove", "--sds", "sds1", "--id", cache, "--force")
    only_reason(c, "DEVICE_FAILED", "its metadata is damaged")
    c.ashlar("device", "accept-rollback", "sds1-d1")
    c.ashlar("wait", "healthy", "--timeout", 120, timeout=140)
    kill(c, "sds2")
    load.progress("I/O on the salvaged device alone")
    load.end()


def test_a_damaged_table_with_the_only_current_replicas_needs_accepted_loss(make_cluster):
    c = make_cluster(*SMALL, "--mdm", "1", "--sds", "2")
    path, data = ssd(c, "ssd"), os.urandom(4 * MIB)
    c.volume("v", "8MiB")
    kill(c, "sds2")
    write_and_flush(c, "v", data)
    c.control("stop", "sds1")  # cleanly, so that its checksums are on the disk
    c.control("start", "sds1")
    wait_state(c, "up", "sds1-d1")
    add_cache(c, path, "sds1-d1")
    kill(c, "sds1")
    os.rename(path, path + ".away")
    c.control("start", "sds1")
    only_reason(c, "CACHE_FAILED", "keep it")
    overwrite(path + ".away", FIRST_TABLE, b"damaged!" * 512)
    os.rename(path + ".away", path)

    command = advice(only_reason(c, "CACHE_FAILED", "is damaged"), "--accept-data-loss")
    assert "pass --accept-data-loss" in refused(c, *command[:-1])
    assert "unmap them" in refused(c, *command)
    c.ashlar("volume", "unmap", "v", "sdc1", "--force")
    c.ashlar(*command, "--wait", "--timeout", "60")
    assert len(events(c, "DATA_GIVEN_UP")) == 1
    c.control("start", "sds2")
    c.wait_in_sync()
    assert contents(c, "v")[:len(data)] == data


def test_a_bad_ssd_sector_costs_no_block_and_raises_a_warning(make_cluster):
    c = make_cluster(*SMALL, "--mdm", "1", "--sds", "2", "--gateway")
    path, data = ssd(c, "ssd"), b"a cached block. " * 256
    cache = add_cache(c, path, "sds1-d1", mode="read")
    c.volume("v", "8MiB")
    kill(c, "sds2")
    h = nbd.NBD()
    h.connect_uri(c.nbd("v").uri)
    h.pwrite(data, 0)
    rot(path, wait_until("the block to be cached", 20, lambda: h.pread(4096, 0) and places(path, data)))
    assert h.pread(4096, 0) == data
    warning = only_reason(c, "CACHE_ERRORS", "1 bad block;")
    assert (caches(c)[cache]["state"], caches(c)[cache]["bad_blocks"]) == ("active", 1)
    assert device(c, "sds1-d1")["errors"] == 0
    wait_until("the event", 20, lambda: events(c, "CACHE_ERRORS") == [warning])
    api = Api(c)
    wait_until("the metric", 20, lambda: metric(api, "device_cache_bad_blocks_total", device="sds1-d1") == 1)
    c.ashlar(*advice(warning, "remove"))
    assert not reasons(c, "CACHE_ERRORS")
