# SPDX-License-Identifier: MIT
"""Time windows for scrubbing and sealing."""
import datetime
import shutil
import zoneinfo

import pytest

from lib import sealing
from lib.access import Shell
from lib.clock import restart_with_clock
from lib.cluster import DevCluster
from lib.gateway import Api, metric
from lib.native_api import Native, problem
from lib.sealing import MakeCluster
from lib.wait import wait_until

CODE = ("--compression", "zstd", "--seal-after", "1s")


def window(first_hour: float, last_hour: float, zone: str = "UTC") -> str:
    """Relative to now."""
    now = datetime.datetime.now(zoneinfo.ZoneInfo(zone))
    return "-".join(f"{now + datetime.timedelta(hours=hours):%H:%M}" for hours in (first_hour, last_hour))


def codes(c: DevCluster) -> set[str]:
    return {reason["code"] for reason in c.status()["reason_details"]}


def rounds(c: DevCluster) -> int:
    return int(c.ashlar("scrub", "show", "pool1")["rounds"])


def test_work_waits_for_its_window(make_cluster: MakeCluster) -> None:
    c = sealing.start(make_cluster, "--gateway", code=CODE, sds=2, replicas=2)
    api = Native(c)
    pool = f"/pools/{api.named('/pools', 'pool1')['id']}"
    Shell(c)("pool", "set", "pool1", "--seal-window", "nights", fails="is not a time window")
    assert problem(api.patch, pool, window_zone="Mars/Olympus") == ("invalid", "window_zone")
    tokyo = window(-1, 1, "Asia/Tokyo")
    api.patch(pool, scrub_window=tokyo, seal_window=tokyo, scrub_interval_seconds=1)
    sealing.create(c, "cold", sealing.mixed(4))
    c.roll_call()
    before = rounds(c)
    sealing.sealed(c, "ordered", sealing.mixed(2))
    shown = sealing.wait_shown(c, "the backlog", lambda s: s["due_chunks"] == 4)
    assert (shown["sealed_chunks"], shown["seal_window_open"], shown["scrub_window_open"]) == (2, False, False)
    wait_until("the gauge", 20, lambda: metric(Api(c), "pool_window_open", work="seal") == 0)
    assert rounds(c) == before
    c.ashlar("scrub", "start", "pool1")
    wait_until("the ordered pass", 30, lambda: rounds(c) > before)

    c.ashlar("pool", "set", "pool1", "--window-zone", "Asia/Tokyo")
    sealing.wait_shown(c, "the seals", lambda s: s["sealed_chunks"] == 6)
    wait_until("a scheduled pass", 30, lambda: rounds(c) > before + 1)
    c.ashlar("pool", "set", "pool1", "--scrub-window", "sun 02:00-02:01")
    assert "SCRUB_WINDOW_SHORT" in codes(c)
    c.ashlar("pool", "set", "pool1", "--scrub-window", "none")
    assert "SCRUB_WINDOW_SHORT" not in codes(c) and sealing.shown(c)["scrub_window_open"]


@pytest.mark.full
def test_windows_follow_cluster_time(make_cluster: MakeCluster) -> None:
    """Nothing can be sealed while one of two SDSs is down, so the first window is too short."""
    c = sealing.start(make_cluster, code=(*CODE, "--seal-window", window(2, 4)), sds=2, replicas=2)
    clock = restart_with_clock(c, "mdm1")
    sealing.create(c, "cold", sealing.mixed(4))

    def step(hours: int, is_open: bool) -> None:
        clock.set(hours * 3600)
        wait_until("the skew", 30, lambda: "CLOCK_SKEW" in codes(c))
        assert sealing.shown(c)["seal_window_open"] != is_open
        c.ashlar("clock", "accept", "--force")
        wait_until("the window", 20, lambda: sealing.shown(c)["seal_window_open"] == is_open)

    with sealing.without(c, "sds2"):
        sealing.wait_shown(c, "the backlog", lambda s: s["due_chunks"] == 4)
        step(3, True)
        step(5, False)
        assert "SEAL_WINDOW_SHORT" in codes(c)
    step(27, True)
    sealing.wait_shown(c, "the seals", lambda s: s["sealed_chunks"] == 4)
    wait_until("the warning to end", 20, lambda: "SEAL_WINDOW_SHORT" not in codes(c))


@pytest.mark.full
def test_pressure_and_repairs_ignore_the_window(make_cluster: MakeCluster) -> None:
    c = sealing.start(make_cluster, "--device-size", "256MiB", code=(*CODE, "--seal-window", window(6, 7)), sds=3,
                      replicas=2)
    sealing.create(c, "more-than-fits", b"x" * (400 << 20))
    assert sealing.wait_shown(c, "seals", lambda s: s["sealed_chunks"])["seal_window_open"] is False
    c.ashlar("volume", "delete", "more-than-fits")
    sealing.sealed(c, "kept", sealing.mixed(8))
    c.ashlar("pool", "set", "pool1", "--rebuild-grace", 1)
    c.control("kill", "sds3")
    c.wait_down("sds3")
    c.ashlar("sds", "remove", "sds3", "--force", "--wait", "--timeout", 60, timeout=80)
    assert sealing.wait_protected(c)["sealed_chunks"] == 8


@pytest.mark.full
def test_windows_outlast_an_mdm_restore(make_cluster: MakeCluster) -> None:
    closed = window(6, 7)
    c = sealing.start(make_cluster, code=(*CODE, "--seal-window", closed), sds=2, replicas=2)
    sealing.create(c, "cold", sealing.mixed(4))
    mdm, backup = c.data()["nodes"]["mdm1"], f"{c.dir}/backup"
    c.ashlar("mdm", "backup", backup)
    c.control("stop", "mdm1")
    shutil.rmtree(state := f"{mdm['dir']}/state")
    assert c.run("--state-dir", state, "--import-backup", backup, program="ashlar-mdm").returncode == 0
    c.control("start", "mdm1")
    restore = ("mdm", "restore", "--address", f"{mdm['ip']}:{mdm['port']}", "--apply")
    wait_until("the restore", 30, lambda: c.run(*restore).returncode == 0)
    shown = sealing.wait_shown(c, "the backlog", lambda s: s["due_chunks"] == 4)
    assert (shown["seal_window"], shown["sealed_chunks"]) == (closed, 0)
    c.ashlar("pool", "set", "pool1", "--seal-window", "none")
    sealing.wait_shown(c, "the seals", lambda s: s["sealed_chunks"] == 4)
