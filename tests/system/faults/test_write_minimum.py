# SPDX-License-Identifier: MIT
"""A pool whose writes need two current replicas."""
import pathlib
import re
import shlex

import nbd
import pytest

from lib.alert_rules import firing_among
from lib.browser import Page, chromium
from lib.clock import DAY, restart_with_clock
from lib.gateway import Api
from lib.load import Load
from lib.mdm_faults import restore_the_mdm
from lib.native_api import Native
from lib.replication import SMALL, group, pair, sync, verify, wait_group, write
from lib.site import MIB, PIECE, Site
from lib.wait import wait_until

pytestmark = pytest.mark.ci


def pool(s, name="pool1"):
    return s.ashlar("pool", "show", name)


def make_site(make_cluster, *options, **sizes):
    s = Site(make_cluster, "--replicas", "3", *options, **sizes)
    s.ashlar("pool", "set", "pool1", "--min-write-replicas", "2")
    return s


def start_write(s, disk, chunk):
    s.contents["v"][chunk] = data = s.random.randbytes(PIECE)
    return disk.aio_pwrite(nbd.Buffer.from_bytearray(bytearray(data)), chunk * MIB)


def expect_waiting(disk):
    """For longer than an SDS parks a write."""
    count = disk.aio_in_flight()
    while disk.poll(1500):
        assert disk.aio_in_flight() == count


def finish(disk, writes):
    def done():
        while disk.aio_in_flight() and disk.poll(100):
            pass
        return not disk.aio_in_flight()
    wait_until("the writes", 60, done)
    assert all(map(disk.aio_command_completed, writes))


def follow_advice(s, text):
    s.ashlar(*shlex.split(re.search(r"`ashlar\s(pool\sset\s[^`]*)`", text)[1]))


def test_only_writes_wait_until_the_override(make_cluster):
    s = make_site(make_cluster)
    before = list(s.contents["v"])
    s.stop("sds2", "sds3")
    with s.opened("v") as disk:
        writes = [start_write(s, disk, chunk) for chunk in range(48)]
        wait_until("the event", 20, lambda: disk.poll(100) >= 0 and s.c.messages("WRITES_BLOCKED"))
        assert [disk.pread(PIECE, chunk * MIB) for chunk in range(48, 64)] == before[48:]
        disk.flush()
        s.ashlar("snapshot", "create", "meanwhile", "--volume", "v")
        assert not any(map(disk.aio_command_completed, writes))

        status = s.c.status()
        assert status["health"] == "failed"
        assert (pool(s)["write_blocked_pgs"], pool(s)["failed_pgs"], pool(s)["state"]) == (32, 0, "blocked")
        reason, = (each for each in status["reasons"] if "wait for a second current replica" in each)
        shown = s.c.run("status").stdout
        assert "--min-write-replicas 1" in shown and "volume list --state blocked" in shown
        assert s.ashlar("volume", "show", "v")["state"] == "blocked"
        follow_advice(s, reason)
        finish(disk, writes)
    wait_until("the event", 20, lambda: s.c.messages("WRITES_RESUMED"))
    assert len(s.c.messages("POOL_WRITE_MINIMUM_SET")) == 2
    s.refused("would stop writes to 32 PGs", "pool", "set", "pool1", "--min-write-replicas", "2")
    s.verify()
    s.ashlar("volume", "map", "meanwhile", "sdc1", "--read-only")
    s.contents["meanwhile"] = before
    s.verify()


def test_the_first_server_after_a_crash_may_be_lost(make_cluster):
    s = make_site(make_cluster)
    s.control("kill", "all")
    s.control("start", "mdm", "sds1")
    wait_until("the activation", 30, lambda: pool(s)["write_blocked_pgs"] == 32)
    s.verify()
    with s.opened("v") as disk:
        writes = [start_write(s, disk, chunk) for chunk in range(64)]
        s.control("start", "sds2")
        finish(disk, writes)
        disk.flush()
    s.control("kill", "sds1")
    s.control("start", "sds3")
    s.verify()


def test_writes_wait_through_a_leader_change(make_cluster):
    s = make_site(make_cluster, mdms=3)
    s.stop("sds3")
    s.write()
    s.stop("sds2")
    with s.opened("v") as disk:
        writes = [start_write(s, disk, chunk) for chunk in range(64)]
        wait_until("the event", 20, lambda: disk.poll(100) >= 0 and s.c.messages("WRITES_BLOCKED"))
        s.control("kill", s.c.leader())
        assert pool(s)["write_blocked_pgs"] == 32
        expect_waiting(disk)
        s.control("start", "sds3")
        finish(disk, writes)
    wait_until("the event", 20, lambda: s.c.messages("WRITES_RESUMED"))
    assert len(s.c.messages("WRITES_BLOCKED")) == 1
    s.stop("sds1")
    s.verify()


def test_an_accepted_loss_keeps_every_acknowledged_write(make_cluster):
    """The last replica is lost after it has served alone."""
    s = make_site(make_cluster)
    s.stop("sds3")
    s.write()
    s.stop("sds2")
    s.stop("sds1")
    s.control("start", "sds2")
    s.wait_up("sds2-d1")
    s.ashlar("volume", "unmap", "v", "sdc1", "--force")
    s.ashlar("device", "remove", "sds1-d1", "--accept-data-loss")
    s.ashlar("volume", "map", "v", "sdc1")
    wait_until("the activation", 30, lambda: pool(s)["write_blocked_pgs"] == 32)
    s.verify()
    with s.opened("v") as disk:
        writes = [start_write(s, disk, chunk) for chunk in range(64)]
        expect_waiting(disk)
        s.control("start", "sds3")
        finish(disk, writes)
    s.verify()


def test_a_failure_during_maintenance(make_cluster):
    s = make_site(make_cluster)
    s.ashlar("sds", "enter-maintenance", "sds1")
    s.stop("sds2")
    assert pool(s)["write_blocked_pgs"] == 32
    with s.opened("v") as disk:
        writes = [start_write(s, disk, chunk) for chunk in range(64)]
        expect_waiting(disk)
        s.ashlar("sds", "exit-maintenance", "sds1")
        finish(disk, writes)
    s.verify()


def test_the_rebuild_ignores_grace_period_and_policy(make_cluster):
    s = make_site(make_cluster, sdss=4)
    s.c.volume("large", "256MiB")  # the policy would take over eight minutes for it
    with s.opened("large") as disk:
        for chunk in range(256):
            disk.pwrite(b"x" * MIB, chunk * MIB)
    s.ashlar("pool", "set", "pool1", "--rebuild-grace", "3600")
    s.ashlar("pool", "set-rebuild-policy", "pool1", "--policy", "dynamic", "--bandwidth", "128KiB", "--quiet-ms",
             "3600000")
    s.verify()
    s.stop("sds3", "sds4")
    with s.opened("v") as disk:
        finish(disk, [start_write(s, disk, chunk) for chunk in range(64)])
    s.verify()


@pytest.mark.full
@pytest.mark.parametrize("devices", [1, 4])
def test_paced_rebuilds_do_not_hold_up_the_second_replica(make_cluster, devices):
    """Their sessions exceed a device's share, or take all that an SDS has."""
    s = make_site(make_cluster, "--pgs", "1024", "--devices", str(devices), "--reactors", "1",
                  "--device-size", f"{1024 // devices}MiB", sdss=7)
    s.c.volume("large", "1GiB")
    with s.opened("large") as disk:
        for chunk in range(1024):
            disk.pwrite(b"x" * (MIB // 4), chunk * MIB)
    s.ashlar("pool", "set", "pool1", "--rebuild-grace", "1")
    s.ashlar("pool", "set-rebuild-policy", "pool1", "--policy", "dynamic", "--bandwidth", "128KiB", "--concurrent",
             "128", "--quiet-ms", "3600000")
    s.verify()
    s.stop("sds7")
    wait_until("the rebuild", 30, lambda: pool(s)["building_pgs"] == pool(s)["degraded_pgs"] > 0)
    s.stop("sds6")
    wait_until("the second replicas", 60, lambda: not pool(s)["write_blocked_pgs"])
    assert pool(s)["degraded_pgs"]
    assert devices == 1 or any("writes wait for the resync" in pathlib.Path(s.node(f"sds{n}")["log"]).read_text()
                               for n in range(1, 6))
    s.write()
    s.verify()


def test_what_if_predicts_the_wait(make_cluster):
    s = make_site(make_cluster)
    question = ("rebuild", "what-if", "--sds", "sds2")
    assert s.ashlar(*question)["write_blocked_pgs"] == 0
    assert "writes wait" not in s.succeeds("ashlar", "rebuild", "what-if")
    s.stop("sds3")
    said = s.ashlar(*question)
    assert [volume["exposure"] for volume in said["volumes"]] == ["blocked"]
    assert "Writes to 32 PGs wait" in s.succeeds("ashlar", *question)
    assert "too-few-fault-units, writes wait" in s.succeeds("ashlar", "rebuild", "what-if")
    s.stop("sds2")
    assert pool(s)["write_blocked_pgs"] == said["write_blocked_pgs"] == 32


def test_planned_absences_keep_the_minimum(make_cluster):
    s = make_site(make_cluster)
    s.ashlar("sds", "enter-maintenance", "sds1")
    s.write()
    second = ("sds", "enter-maintenance", "sds2", "--force")
    for command in (second, ("device", "remove", "sds2-d1", "--force")):
        s.refused("writes to 32 PGs would stop", *command)
    follow_advice(s, s.c.run(*second).stderr)
    s.ashlar(*second)
    s.write()


def test_a_rolling_restart_blocks_no_write(make_cluster):
    s = make_site(make_cluster)
    s.c.volume("busy", "64MiB")
    load = Load(s.c, "busy", 1)
    for sds in ("sds1", "sds2", "sds3"):
        s.ashlar("sds", "enter-maintenance", sds)
        s.stop(sds)
        load.progress(f"without {sds}")
        s.control("start", sds)
        s.ashlar("sds", "exit-maintenance", sds, "--wait")
        s.c.wait_in_sync()
    load.end()
    assert not s.c.messages("WRITES_BLOCKED")


@pytest.mark.full
def test_a_replication_target_waits_and_resumes(make_cluster):
    main = make_cluster(*SMALL, "--sdr", "1")
    dr = make_site(make_cluster, "--sdr", "1")
    pair(main, dr.c)
    main.ashlar("volume", "create", "a", "--size", "8MiB")
    main.ashlar("replication", "create", "g", "--peer", "dr", "--rpo", "1h", "--volume", "a")
    sync(main)
    point = group(dr.c)["point"]
    dr.stop("sds2", "sds3")
    write(main, "a", (0, dr.random.randbytes(8 * MIB)))
    main.ashlar("replication", "sync", "g")
    wait_group(main, seconds=100, state="stalled", error="`ashlar status` on both clusters")
    assert dr.c.messages("WRITES_BLOCKED") and group(dr.c)["point"] == point
    dr.control("start", "sds2")
    sync(main)
    assert group(dr.c)["point"] != point and not verify(main)["differing_bytes"]


def start_migration(s, *target_options):
    s.ashlar("pool", "create", "pool2", "--pgs", "32", *target_options)
    for sds in ("sds1", "sds2", "sds3"):
        path = s.dir / sds / "second.img"
        with path.open("wb") as file:
            file.truncate(512 * MIB)
        s.ashlar("device", "add", "--sds", sds, "--pool", "pool2", "--path", str(path))
    s.ashlar("wait", "healthy")
    s.c.turnstile("migration")
    s.ashlar("volume", "migrate", "v", "--pool", "pool2")
    wait_until("the migration", 20, lambda: s.c.messages("MIGRATION_STARTED"))


def test_a_volume_that_migrates_to_two_sites_survives_the_loss_of_either(make_cluster):
    s = Site(make_cluster, "--replicas", "3", "--sites", mdms=3)
    s.ashlar("pool", "set", "pool1", "--sites", "none", "--min-write-replicas", "2")
    start_migration(s, "--replicas", "3", "--sites", "east,west")
    s.stop("sds1", "sds3")
    with s.opened("v") as disk:
        finish(disk, [start_write(s, disk, chunk) for chunk in range(64)])
    s.verify()


def test_a_migrating_volume_keeps_the_minimum_of_its_source(make_cluster):
    s = make_site(make_cluster)
    start_migration(s)
    s.stop("sds2", "sds3")
    assert (pool(s)["write_blocked_pgs"], pool(s, "pool2")["write_blocked_pgs"]) == (64, 0)
    with s.opened("v") as disk:
        writes = [start_write(s, disk, chunk) for chunk in range(8)]
        wait_until("the event", 20, lambda: disk.poll(100) >= 0 and s.c.messages("WRITES_BLOCKED"))
        assert not any(map(disk.aio_command_completed, writes))
        follow_advice(s, s.c.messages("WRITES_BLOCKED")[0])
        finish(disk, writes)
    s.verify()


def test_an_mdm_restore_a_rotation_and_a_wrong_clock(make_cluster, tmp_path):
    """The backup is older than the setting."""
    s = Site(make_cluster, "--replicas", "3", "--secure")
    s.ashlar("mdm", "backup", tmp_path / "state")
    s.ashlar("pool", "set", "pool1", "--min-write-replicas", "2")
    s.write()
    restore_the_mdm(s.c, tmp_path / "state")
    s.c.wait_in_sync()
    assert pool(s)["min_write_replicas"] == 2
    s.stop("sds2", "sds3")
    s.ashlar("security", "rotate", "--no-wait")
    restart_with_clock(s.c, "mdm1", offset_s=-DAY // 24)
    with s.opened("v") as disk:
        writes = [start_write(s, disk, chunk) for chunk in range(64)]
        expect_waiting(disk)
        s.control("start", "sds2")
        finish(disk, writes)
    s.verify()


def test_a_full_pool(make_cluster):
    s = make_site(make_cluster)
    s.c.volume("filler", "512MiB")
    with s.opened("filler") as disk, pytest.raises(nbd.Error, match="No space"):
        for chunk in range(512):
            disk.pwrite(b"x" * MIB, chunk * MIB)
    s.stop("sds2", "sds3")
    with s.opened("v") as disk:
        writes = [start_write(s, disk, chunk) for chunk in range(64)]
        expect_waiting(disk)
        s.control("start", "sds3")
        finish(disk, writes)
    s.verify()


def test_a_deep_queue_outlasts_the_wait(make_cluster):
    s = make_site(make_cluster)
    s.c.volume("busy", "64MiB")
    load = Load(s.c, "busy", 1, qd="128")
    load.progress("before the failures")
    s.control("kill", "--host", "sds2", "sds3")
    wait_until("the event", 20, lambda: s.c.messages("WRITES_BLOCKED"))
    s.verify()
    s.control("start", "sds2")
    load.progress("with a second replica")
    load.end(hang_ms=60_000)


@pytest.mark.full
def test_the_console(make_cluster):
    s = Site(make_cluster, "--replicas", "3", "--gateway")
    with chromium() as driver:
        page = Page(driver)

        def offers(*expected):
            page.wait(f"the choices {expected}", lambda: list(expected) == driver.execute_script(
                "return [...document.querySelectorAll('select[name=min_write_replicas] option')].map(o => o.text)"))
        page.sign_in(Api(s.c))
        page.go("Pools", "pool1", "Replicas")
        offers("1 replica", "2 replicas")
        page.fill(sites="east,west")
        offers("1 replica")
        page.fill(sites="", replicas="2")
        offers("1 replica")
        page.fill(replicas="3", min_write_replicas="2")
        page.confirm()
        s.stop("sds2", "sds3")
        page.shows("Writes wait for a second replica", 30)
        page.shows("They are blocked on 1 volume", 30)
        page.do("Replicas", min_write_replicas="1")
        page.lacks("Writes wait for a second replica", 30)
    s.write()


def test_the_api_and_the_metrics(make_cluster, tmp_path):
    s = Site(make_cluster, "--replicas", "3", "--gateway")
    api = Native(s.c)
    path = "/pools/" + api.named("/pools", "pool1")["id"]
    assert api.get(path)["min_write_replicas"] == 1
    assert api.patch(path, min_write_replicas=2)["min_write_replicas"] == 2
    s.stop("sds2", "sds3")
    wait_until("the API", 20, lambda: api.get(path)["write_blocked_pgs"] == 32)
    metrics = wait_until("the metric", 20, lambda: [
        line for line in Api(s.c).raw("GET", "/metrics").text.splitlines()
        if re.match(r"ashlar_pool_write_blocked_pgs.* 32$", line)])
    firing_among(tmp_path, "write_blocked", metrics, "AshlarWritesBlocked")
    api.patch(path, min_write_replicas=1)
    s.write()


def test_the_layout_must_suit_it(make_cluster):
    s = Site(make_cluster)
    s.refused("needs three replicas", "pool", "set", "pool1", "--min-write-replicas", "2")
    s.refused("needs three replicas", "pool", "create", "pool2", "--min-write-replicas", "2")
    s.refused("min-write-replicas", "pool", "set", "pool1", "--min-write-replicas", "3")
    assert "--min-write-replicas" not in s.succeeds("ashlar", "pool", "create", "pool2")
    follow_advice(s, s.succeeds("ashlar", "pool", "create", "pool3", "--replicas", "3"))
    follow_advice(s, s.succeeds("ashlar", "pool", "set", "pool1", "--replicas", "3"))
    assert [pool(s, name)["min_write_replicas"] for name in ("pool1", "pool2", "pool3")] == [2, 1, 2]
    s.write()
    s.refused("add --min-write-replicas 1", "pool", "set", "pool1", "--replicas", "2")
    s.ashlar("pool", "set", "pool1", "--replicas", "2", "--min-write-replicas", "1")
