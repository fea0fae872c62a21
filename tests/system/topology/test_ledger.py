# SPDX-License-Identifier: MIT
"""The capacity ledger where features meet: lost servers, layout changes, migrations and sites on well-filled pools."""
import errno
import re

import nbd
import pytest

from lib.gateway import Api, metric
from lib.migration import add_pool, migrations, start_and_pause, start_partly
from lib.replication import events, pair, reasons, wait_group, write
from lib.snapshots import MIB, assert_contents, attached, refused
from lib.wait import wait_until

pytestmark = pytest.mark.ci

SMALL = ("--mdm", "1", "--device-size", "256MiB")


def pool(c, name="pool1"):
    return c.ashlar("pool", "show", name)


def reason(c, code):
    return wait_until(code, 60, lambda: next(
        (r["message"] for r in c.status()["reason_details"] if r["code"] == code), None))


def assert_metric(c, field, least, name="pool1"):
    api = Api(c)
    wait_until(f"pool_{field}", 20,
               lambda: least <= (metric(api, f"pool_{field}", pool=name) or 0) == pool(c, name)[field])


def allocate(c, volume, chunks):
    """Writes a block to each chunk, and returns how many were not refused."""
    written = 0
    with attached(c, volume) as disk:
        for chunk in chunks:
            try:
                disk.pwrite(b"a" * 4096, chunk * MIB)
                written += 1
            except nbd.Error as error:
                assert error.errnum == errno.ENOSPC
    return written


def fill_to(c, percent):
    """Creates thin volume `filler`, writes so much of the usable capacity, and returns the number of chunks."""
    chunks = pool(c)["usable_bytes"] * percent // 100 // MIB
    c.ashlar("volume", "create", "filler", "--size", "1GiB", "--pool", "pool1")
    assert allocate(c, "filler", range(chunks)) == chunks
    assert c.allocated("filler") == chunks * MIB
    return chunks


def lose(c, sds):
    c.ashlar("pool", "set", "pool1", "--rebuild-grace", "1")
    c.control("kill", sds)
    c.wait_down(sds)


def wait_rebuilt(c):
    wait_until("the rebuild", 40, lambda: not pool(c)["degraded_pgs"] and "POOL_SPARE_SPENT" in events(c))


@pytest.mark.parametrize("removed", [False, True])
def test_a_spare_that_a_rebuild_has_used_is_not_reserved_again(make_cluster, removed):
    c = make_cluster(*SMALL, "--sds", "3", "--pgs", "64", "--spare", "34", "--gateway")
    usable = pool(c)["usable_bytes"]
    chunks = fill_to(c, 90)
    lose(c, "sds3")
    wait_rebuilt(c)
    if removed:
        c.ashlar("sds", "remove", "sds3", "--force")
        assert "choose less spare" in refused(c, "pool", "set", "pool1", "--spare", "34%")
    assert ("removed devices" if removed else "out of service") in reason(c, "POOL_SPARE_SPENT")
    more = range(chunks, usable * 97 // 100 // MIB)
    assert allocate(c, "filler", more) == len(more)
    assert pool(c)["usable_bytes"] == usable and pool(c)["spare_spent_bytes"] > 200 * MIB
    assert_metric(c, "spare_spent_bytes", 200 * MIB)
    assert "POOL_FULL" not in reasons(c)

    if removed:
        advice = re.search("`ashlar (pool set .*)`", reason(c, "POOL_SPARE_SPENT"))[1].split()
        c.ashlar("volume", "delete", "filler", "--purge")
        wait_until("the space to be free", 30, lambda: pool(c)["used_bytes"] == 0)
        c.ashlar(*advice)
    else:
        c.control("start", "sds3")
    wait_until("the spare to be back", 60, lambda: "POOL_SPARE_SPENT" not in reasons(c))


@pytest.mark.full
def test_a_disk_that_is_replaced_before_its_removal_leaves_the_capacity_as_it_was(make_cluster, tmp_path):
    c = make_cluster(*SMALL, "--sds", "4", "--pgs", "64", "--spare", "26")
    before = pool(c)
    fill_to(c, 90)
    lose(c, "sds4")
    wait_rebuilt(c)
    with open(tmp_path / "new.disk", "wb") as disk:
        disk.truncate(256 * MIB)
    c.ashlar("device", "add", "--sds", "sds3", "--pool", "pool1", "--path", disk.name)
    c.ashlar("sds", "remove", "sds4", "--force")
    assert (pool(c)["usable_bytes"], pool(c)["spare_spent_bytes"]) == (before["usable_bytes"], 0)


@pytest.mark.full
def test_leftovers_that_a_returned_server_must_keep_are_not_used_space(make_cluster) -> None:
    c = make_cluster(*SMALL, "--sds", "4", "--pgs", "128", "--spare", "25")
    chunks = fill_to(c, 80)
    lose(c, "sds1")
    wait_rebuilt(c)
    c.ashlar("sds", "enter-maintenance", "sds2")
    c.control("stop", "sds2")
    c.wait_down("sds2")
    c.control("start", "sds1")
    wait_until("sds1 to report its leftovers", 30, lambda: any(
        d["name"] == "sds1-d1" and d["state"] == "up" and d["used_bytes"]
        for d in c.ashlar("device", "list")["devices"]))
    wait_until("the usage to be that of the data", 30, lambda: pool(c)["used_bytes"] < (chunks + 16) * MIB)
    assert allocate(c, "filler", range(chunks, chunks + 16)) == 16


def test_an_automatic_spare_follows_the_servers(make_cluster) -> None:
    def wait_spare(percent: int) -> None:
        wait_until(f"a spare of {percent}%", 30, lambda: pool(c)["spare_percent"] == percent)

    c = make_cluster(*SMALL, "--sds", "4", "--pgs", "64", "--spare", "auto")
    wait_spare(25)
    fill_to(c, 10)
    c.ashlar("sds", "remove", "sds4", "--wait")
    wait_spare(34)
    assert "POOL_SPARE_LOW" not in reasons(c) and "POOL_SPARE_ADJUSTED" in events(c)
    c.ashlar("pool", "set", "pool1", "--spare", "20%")
    assert not pool(c)["auto_spare"]
    c.ashlar("pool", "set", "pool1", "--spare", "auto")
    wait_spare(34)


def test_a_rebuild_leaves_a_thick_volume_its_space(make_cluster):
    c = make_cluster(*SMALL, "--sds", "3", "--pgs", "64", "--spare", "10", "--gateway")
    chunks = pool(c)["free_bytes"] // MIB
    c.ashlar("volume", "create", "thick", "--size", chunks * MIB, "--thick")
    assert allocate(c, "thick", range(chunks // 2)) == chunks // 2
    assert c.allocated("thick") == chunks // 2 * MIB
    assert_metric(c, "reserved_thick_bytes", chunks // 2 * MIB)
    lose(c, "sds3")
    assert "thick volumes have reserved" in reason(c, "REBUILD_BLOCKED")
    assert allocate(c, "thick", range(chunks)) == chunks


def test_the_spare_advised_for_a_stretched_pool_suffices(make_cluster):
    c = make_cluster("--device-size", "256MiB", "--sds", "4", "--sites", "--spare", "10", "--pgs", "64")
    advice = re.search("`ashlar (pool set .*)`", reason(c, "POOL_SPARE_LOW"))[1]
    assert "--spare 50%" in advice
    c.ashlar(*advice.split())
    assert "POOL_SPARE_LOW" not in reasons(c)
    fill_to(c, 95)
    lose(c, "sds2")
    wait_rebuilt(c)
    wait_until("every device to report room", 20, lambda: "POOL_FULL" not in reasons(c))


def test_a_site_keeps_its_last_disk(make_cluster):
    c = make_cluster("--device-size", "256MiB", "--sds", "4", "--sites", "--pgs", "16")
    c.ashlar("volume", "create", "v", "--size", "8MiB")
    nodes = c.data()["nodes"]
    west, east = ([n for n in nodes if n.startswith("sds") and nodes[n]["site"] == site] for site in ("west", "east"))
    c.control("kill", *west)
    for sds in west:
        c.wait_down(sds)
    c.ashlar("device", "move", f"{west[0]}-d1", "--sds", east[0], "--path", f"{c.dir}/first")
    move = ("device", "move", f"{west[1]}-d1", "--sds", east[1], "--path", f"{c.dir}/second")
    assert 'no device at site "west"' in refused(c, *move)
    c.ashlar("pool", "set", "pool1", "--sites", "none")
    c.ashlar(*move)


def test_a_rebuild_that_lacks_a_third_fault_unit_advises_two_replicas(make_cluster):
    c = make_cluster(*SMALL, "--sds", "3", "--replicas", "3", "--pgs", "16")
    c.ashlar("volume", "create", "v", "--size", "8MiB")
    lose(c, "sds3")
    assert "`ashlar pool set --replicas 2`" in reason(c, "REBUILD_BLOCKED")
    c.ashlar("pool", "set", "pool1", "--replicas", "2")
    wait_until("the PGs to be protected", 30, lambda: not pool(c)["degraded_pgs"])


def test_thin_writes_leave_room_for_a_third_replica(make_cluster):
    c = make_cluster(*SMALL, "--sds", "4", "--pgs", "64")
    c.ashlar("volume", "create", "v", "--size", "1GiB")
    write(c, "v", (0, b"v" * (160 * MIB)))
    assert c.allocated("v") == 160 * MIB
    c.ashlar("pool", "set-rebalance-policy", "pool1", "--policy", "unlimited")
    with c.turnstile("rebalance") as turnstile:
        c.ashlar("pool", "set", "pool1", "--replicas", "3")
        turnstile.admit(16)
        free = pool(c)["usable_bytes"] // MIB - 160
        assert free * 0.7 < allocate(c, "v", range(160, 500)) < free * 1.1
    wait_until("the third replicas", 90, lambda: not pool(c)["pending_pgs"])
    assert pool(c)["used_bytes"] < pool(c)["usable_bytes"] * 1.03


def test_a_thick_migration_can_be_cancelled_after_its_source_was_filled(make_cluster):
    c = make_cluster(*SMALL, "--sds", "3", "--spare", "10", "--pgs", "64")
    data = b"v" * (160 * MIB)
    c.ashlar("volume", "create", "v", "--size", len(data), "--thick")
    write(c, "v", (0, data))
    assert c.allocated("v") == len(data)
    add_pool(c, "--pgs", "32", device_mib=256)
    start_and_pause(c, "v", "pool2", 50)
    c.ashlar("volume", "create", "filler", "--size", "1GiB", "--pool", "pool1")
    assert allocate(c, "filler", range(400)) < (pool(c)["usable_bytes"] - len(data)) // MIB * 1.1
    c.ashlar("volume", "migrate", "v", "--cancel", "--wait", "--timeout", "90", timeout=110)
    assert_contents(c, {"v": data})


@pytest.mark.parametrize("ending", ["space is freed", "withdrawn"])
def test_a_migration_frees_its_source_and_its_cancellation_waits_for_space(make_cluster, ending):
    c = make_cluster(*SMALL, "--sds", "3", "--pgs", "64", "--spare", "34", "--gateway")
    data = b"v" * (120 * MIB)
    c.ashlar("volume", "create", "v", "--size", len(data))
    write(c, "v", (0, data))
    c.ashlar("volume", "create", "filler", "--size", "1GiB")
    assert allocate(c, "filler", range(200)) < 200
    add_pool(c, "--pgs", "64", device_mib=256)
    with start_partly(c, "v", "pool2", 50) as turnstile:
        # A paused migration does not drop the source's replicas of what has arrived.
        turnstile.admit_until("half of the data to leave the source", lambda: pool(c)["free_bytes"] > 45 * MIB, 8)
        c.ashlar("volume", "migrate", "v", "--pause")
    assert_metric(c, "reserved_migration_bytes", MIB, "pool2")
    c.roll_call()
    assert pool(c)["free_bytes"] > 45 * MIB
    assert allocate(c, "filler", range(200, 220)) == 20
    assert c.allocated("filler") > 125 * MIB

    result = c.run("volume", "migrate", "v", "--cancel")
    assert not result.returncode and "the cancellation lacks" in result.stdout + result.stderr
    c.control("kill", "mdm1")
    c.control("start", "mdm1")
    wait_until("the shortfall", 30, lambda: "the cancellation lacks" in reason(c, "MIGRATION_WAITING"))
    assert allocate(c, "filler", range(220, 224)) == 4
    if ending == "withdrawn":
        c.ashlar(*re.search("withdraw it with `ashlar (.*)`", migrations(c)[0]["waiting"])[1].split())
    else:
        c.ashlar("volume", "delete", "filler", "--purge")
    wait_until("the migration to end", 90, lambda: not migrations(c))
    assert c.ashlar("volume", "show", "v")["pool"] == ("pool2" if ending == "withdrawn" else "pool1")
    assert_contents(c, {"v": data})


@pytest.mark.full
def test_a_migrating_thin_volume_stops_growing_once_its_target_is_full(make_cluster):
    def is_warned():
        return any('"pool2": volume "v" needs space here' in r["message"] for r in c.status()["reason_details"])

    c = make_cluster(*SMALL, "--sds", "3", "--spare", "10", "--pgs", "16")
    c.ashlar("volume", "create", "v", "--size", "1GiB")
    write(c, "v", (0, b"v" * (64 * MIB)))
    assert c.allocated("v") == 64 * MIB
    add_pool(c, "--pgs", "16", "--spare", "34%", device_mib=256)
    c.roll_call()
    assert (pool(c, "pool2")["free_bytes"] or 0) > 220 * MIB
    c.ashlar("volume", "create", "thick", "--size", "128MiB", "--thick", "--pool", "pool2")
    room = pool(c, "pool2")["free_bytes"] // MIB - 64
    start_and_pause(c, "v", "pool2", 5)
    assert allocate(c, "v", range(64, 64 + room)) > room // 3
    wait_until("the warning", 20, is_warned)
    chunks = iter(range(64 + room, 1024))
    wait_until("a refusal", 20, lambda: not allocate(c, "v", [next(chunks)]), pause=0.5)
    assert allocate(c, "v", range(64)) == 64
    c.ashlar("volume", "migrate", "v", "--resume", "--wait", "--timeout", "90", timeout=110)
    assert not is_warned()
    assert allocate(c, "thick", range(128)) == 128


@pytest.mark.full
def test_a_stalled_cancellation_advises_to_go_on(make_cluster):
    c = make_cluster(*SMALL, "--sds", "3", "--spare", "10", "--pgs", "64")
    data = b"v" * (144 * MIB)
    c.ashlar("volume", "create", "v", "--size", len(data))
    write(c, "v", (0, data))
    assert c.allocated("v") == len(data)
    fill_to(c, 42)
    add_pool(c, "--pgs", "64", device_mib=256)
    start_and_pause(c, "v", "pool2", 50)
    c.ashlar("device", "remove", "sds3-d1", "--force")  # the source can no longer hold both volumes
    wait_until("the rebuild", 60, lambda: not c.status()["degraded_pgs"])
    c.ashlar("volume", "migrate", "v", "--cancel")
    advice = wait_until("the advice", 90, lambda: re.search(
        'lacks .* "pool1": .* withdraw it with `ashlar (.*)`', migrations(c)[0]["waiting"] or ""))[1]
    assert advice in reason(c, "MIGRATION_WAITING")
    c.ashlar(*advice.split(), "--wait", "--timeout", "90", timeout=110)
    assert c.ashlar("volume", "show", "v")["pool"] == "pool2"
    assert_contents(c, {"v": data})


def test_a_paused_migration_of_a_deleted_volume_is_reported(make_cluster):
    c = make_cluster(*SMALL, "--sds", "3", "--pgs", "16")
    c.ashlar("pool", "set", "pool1", "--undelete-retention", "1d")
    c.ashlar("volume", "create", "v", "--size", "64MiB")
    write(c, "v", (0, b"v" * (64 * MIB)))
    add_pool(c, "--pgs", "16", device_mib=256)
    start_and_pause(c, "v", "pool2", 5)
    c.ashlar("volume", "delete", "v")
    assert 'deleted volume "v" is paused' in reason(c, "MIGRATION_WAITING")
    assert "is paused" in c.run("wait", "rebalanced", "--timeout", "1").stderr
    advice = re.search("`ashlar (volume undelete v)`", refused(c, "volume", "migrate", "v", "--cancel"))[1]
    c.ashlar(*advice.split())
    c.ashlar("volume", "migrate", "v", "--cancel", "--wait", "--timeout", "60", timeout=80)


def test_a_replication_target_stops_at_95_percent(make_cluster):
    main = make_cluster("--mdm", "1", "--sds", "3", "--pgs", "64", "--sdr", "1")
    dr = make_cluster(*SMALL, "--sds", "3", "--pgs", "64", "--sdr", "1")
    pair(main, dr)
    fill_to(dr, 85)
    main.ashlar("volume", "create", "a", "--size", "64MiB")
    write(main, "a", (0, b"a" * (64 * MIB)))
    main.ashlar("replication", "create", "g", "--peer", "dr", "--volume", "a", "--rpo", "1h")
    wait_group(main, error="pool is full")
    dr.roll_call()
    assert pool(dr)["used_bytes"] > pool(dr)["usable_bytes"] * 0.9
    assert pool(dr)["used_bytes"] < pool(dr)["usable_bytes"] * 0.965


def test_a_migration_waits_for_a_dead_source_only_for_the_source_s_grace_period(make_cluster):
    c = make_cluster(*SMALL, "--sds", "4", "--pgs", "16")
    c.ashlar("volume", "create", "v", "--size", "16MiB")
    write(c, "v", (0, b"v" * (16 * MIB)))
    add_pool(c, "--pgs", "16", device_mib=256)
    c.ashlar("device", "remove", "sds4-d2", "--wait")
    c.ashlar("pool", "set", "pool2", "--rebuild-grace", "600")
    c.ashlar("pool", "set", "pool1", "--rebuild-grace", "600")
    c.control("kill", "sds4")
    c.wait_down("sds4")
    c.ashlar("volume", "migrate", "v", "--pool", "pool2")
    assert 'SDS "sds4" is down' in reason(c, "MIGRATION_WAITING")
    c.ashlar("pool", "set", "pool1", "--rebuild-grace", "1")
    wait_until("the migration", 60, lambda: c.ashlar("volume", "show", "v")["pool"] == "pool2")


def test_the_free_space_of_a_pool_that_runs_on_its_spare_can_be_reserved(make_cluster):
    c = make_cluster(*SMALL, "--sds", "4", "--pgs", "64", "--spare", "25")
    c.ashlar("volume", "create", "a", "--size", "288MiB", "--thick")
    lose(c, "sds4")
    wait_rebuilt(c)
    c.ashlar("sds", "remove", "sds4")
    c.ashlar("volume", "resize", "a", "--size", "304MiB")
    c.ashlar("volume", "create", "b", "--size", "16MiB", "--thick")
    assert "do not fit" in refused(c, "volume", "create", "c", "--size", "48MiB", "--thick")
    c.ashlar("volume", "create", "thin", "--size", "3GiB")  # within ten times the usable capacity
    assert allocate(c, "a", range(304)) == 304 and allocate(c, "b", range(16)) == 16


def test_two_replicas_can_be_chosen_after_the_spare_was_used(make_cluster):
    c = make_cluster(*SMALL, "--sds", "4", "--replicas", "3", "--pgs", "64", "--spare", "25")
    c.ashlar("volume", "create", "v", "--size", "208MiB", "--thick")
    lose(c, "sds4")
    wait_rebuilt(c)
    c.ashlar("sds", "remove", "sds4")
    lose(c, "sds3")
    c.ashlar("sds", "remove", "sds3", "--force")
    assert "`ashlar pool set --replicas 2`" in reason(c, "REBUILD_BLOCKED")
    c.ashlar("pool", "set", "pool1", "--replicas", "2")
    assert allocate(c, "v", range(208)) == 208


def test_status_says_where_a_device_would_add_capacity(make_cluster, tmp_path):
    def add_device(sds):
        with open(tmp_path / sds, "wb") as f:
            f.truncate(256 * MIB)
        c.ashlar("device", "add", "--sds", sds, "--pool", "pool1", "--path", tmp_path / sds)

    c = make_cluster(*SMALL, "--sds", "2", "--pgs", "64")
    c.ashlar("volume", "create", "v", "--size", "184MiB", "--thick")
    usable = pool(c)["usable_bytes"]
    assert "smaller fault units" not in reason(c, "POOL_HIGH")
    add_device("sds1")
    wait_until("the advice", 20, lambda: "smaller fault units" in reason(c, "POOL_HIGH"))
    assert pool(c)["usable_bytes"] == usable
    add_device("sds2")
    wait_until("the pool to grow", 20, lambda: "POOL_HIGH" not in reasons(c))


def test_a_thick_volume_keeps_what_it_discards(make_cluster):
    c = make_cluster(*SMALL, "--sds", "3", "--pgs", "64")
    c.ashlar("volume", "create", "thick", "--size", "160MiB", "--thick")
    assert allocate(c, "thick", range(160)) == 160
    chunks = fill_to(c, 45)
    with attached(c, "thick") as disk:
        for _ in range(3):
            disk.trim(160 * MIB, 0)
            assert allocate(c, "filler", range(chunks, chunks + 160)) < 40
            for chunk in range(160):
                disk.pwrite(b"t" * 4096, chunk * MIB)


@pytest.mark.full
def test_thin_writes_continue_while_a_nearly_full_pool_rebuilds(make_cluster):
    """The usage would exceed the capacity if the replicas being built counted twice."""
    c = make_cluster(*SMALL, "--sds", "3", "--pgs", "16", "--spare", "34")
    filled = pool(c)["usable_bytes"] // MIB * 89 // 100
    c.ashlar("volume", "create", "v", "--size", "1GiB")
    c.ashlar("volume", "create", "old", "--size", "512MiB")
    write(c, "old", (0, b"a" * (filled * MIB)))
    c.ashlar("pool", "set", "pool1", "--rebuild-grace", "1")
    with attached(c, "v") as disk, c.turnstile("rebuild") as turnstile:
        c.control("kill", "sds3")
        degraded = wait_until("degraded PGs", 20, lambda: c.status()["degraded_pgs"])

        def pgs_left():
            assert pool(c)["free_bytes"] > 0
            return c.status()["degraded_pgs"]
        for chunk in range(8):
            turnstile.admit_until("the rebuild to advance",
                                  lambda eighths=8 - chunk: pgs_left() * 8 < degraded * eighths, 32)
            disk.pwrite(b"b" * 4096, chunk * MIB)


def resync_partly(c, turnstile):
    degraded = pool(c)["degraded_pgs"]
    c.control("start", "sds2")
    turnstile.admit_until("a part of the resync", lambda: pool(c)["degraded_pgs"] < degraded * 3 // 4, 16)
    assert pool(c)["degraded_pgs"] > degraded // 4


def test_a_resync_does_not_charge_a_thick_volume_twice(make_cluster):
    c = make_cluster(*SMALL, "--sds", "2", "--pgs", "64")
    c.ashlar("pool", "set", "pool1", "--rebuild-grace", "600")
    c.ashlar("volume", "create", "t", "--size", "176MiB", "--thick")
    c.ashlar("volume", "create", "v", "--size", "1GiB")
    free = pool(c)["free_bytes"]
    c.control("kill", "sds2")
    c.wait_down("sds2")
    write(c, "t", (0, b"t" * (176 * MIB)))
    with c.turnstile("rebuild") as turnstile:
        resync_partly(c, turnstile)
        assert abs(pool(c)["free_bytes"] - free) <= 2 * MIB
        assert c.ashlar("volume", "show", "t")["allocated_bytes"] >= 174 * MIB
        write(c, "v", (0, b"v" * (8 * MIB)))


def test_a_resync_does_not_make_the_pool_seem_emptier(make_cluster):
    c = make_cluster(*SMALL, "--sds", "3", "--pgs", "64", "--spare", "34")
    c.ashlar("pool", "set", "pool1", "--rebuild-grace", "600")
    c.ashlar("volume", "create", "v", "--size", "1GiB")
    allocate(c, "v", [0])
    c.control("kill", "sds2")
    c.wait_down("sds2")
    usable = pool(c)["usable_bytes"] // MIB
    filled = usable * 80 // 100
    write(c, "v", (0, b"v" * (filled * MIB)))
    with c.turnstile("rebuild") as turnstile:
        resync_partly(c, turnstile)
        assert pool(c)["used_bytes"] > filled * MIB * 9 // 10
        assert "do not fit" in refused(c, "volume", "create", "t", "--size", (usable - filled + 16) * MIB, "--thick")


def test_the_used_space_is_constant_through_failures_and_moves(make_cluster):
    def watch(what, has_ended):
        def sample():
            assert pool(c)["used_bytes"] == used
            return has_ended()
        wait_until(what, 60, sample)

    c = make_cluster(*SMALL, "--sds", "4", "--pgs", "32", "--spare", "25")
    used = fill_to(c, 70) * MIB
    lose(c, "sds4")
    watch("the rebuild", lambda: not pool(c)["degraded_pgs"] and "POOL_SPARE_SPENT" in events(c))
    c.control("start", "sds4")
    watch("the return", lambda: "POOL_SPARE_SPENT" not in reasons(c))
    watch("the rebalance", lambda: c.ashlar("device", "show", "sds4-d1")["copies"]
          and not c.ashlar("rebuild", "list")["work"])
    c.ashlar("pool", "set", "pool1", "--pgs", "128")
    watch("the split", lambda: pool(c)["pgs"] == 128 and not pool(c)["pending_pgs"])
    c.control("pause", "sds1")
    watch("the hang to be noticed", lambda: "POOL_SPARE_SPENT" in reasons(c))
    watch("the second rebuild", lambda: not pool(c)["degraded_pgs"])
    c.control("resume", "sds1")
    watch("the second return", lambda: "POOL_SPARE_SPENT" not in reasons(c))


def test_a_pool_that_lacks_a_fault_unit_has_a_capacity_and_alerts(make_cluster):
    c = make_cluster(*SMALL, "--sds", "3", "--replicas", "3", "--pgs", "64", "--spare", "34")
    usable = pool(c)["usable_bytes"]
    chunks = fill_to(c, 50)
    lose(c, "sds3")
    c.ashlar("device", "remove", "sds3-d1", "--force")
    assert abs(pool(c)["usable_bytes"] - usable) < MIB
    assert abs(chunks + allocate(c, "filler", range(chunks, 256)) - usable // MIB) <= 1
    wait_until("an alert", 20, lambda: "POOL_NEAR_FULL" in reasons(c) and "POOL_CRITICAL" in events(c))
