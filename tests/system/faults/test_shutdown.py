# SPDX-License-Identifier: MIT
"""Stopping and starting the whole cluster."""
import json
import pathlib
import re
import shlex
import time

import pytest

from lib.load import Load
from lib.site import MIB, Site
from lib.wait import goes_on, wait_until

SDSS = ("sds1", "sds2", "sds3")


def reasons(c, code):
    return [r for r in c.status()["reason_details"] if r["code"] == code]


def stop_one_by_one(c, names=SDSS):
    """Each has been silent for long enough to be failed before the next one stops."""
    for name in names:
        c.control("stop", name)
        wait_until(f"status to name {name}", 20, lambda name=name: any(
            f'"{name}"' in r["message"] for r in reasons(c, "SDS_STOPPED")))


def wait_served(c):
    def served():
        status = json.loads(c.run("status", "--json", "--timeout", "3").stdout or "{}")
        return status.get("pgs") and status["health"] != "failed" and not any(
            r["code"] in ("SDS_UNRESPONSIVE", "MDM_NO_LEADER") for r in status["reason_details"])
    wait_until("every PG to be served", 10, served)


@pytest.mark.parametrize("absent", ["sds3", pytest.param("sds1", marks=pytest.mark.full),
                                    pytest.param("sds2", marks=pytest.mark.full)])
def test_any_two_servers_restart_the_pool(make_cluster, record_property, absent):
    """A client writes throughout, sds1 has a write-back cache, and the leader changes."""
    c = make_cluster("--sds", "3", "--replicas", "3", "--pgs", "32", "--device-size", "512MiB", "--secure")
    ssd = pathlib.Path(c.dir, "ssd")
    with ssd.open("wb") as f:
        f.truncate(96 * MIB)
    c.ashlar("device", "set", "sds1-d1", "--media", "hdd")
    c.ashlar("cache", "add", "--sds", "sds1", "--path", ssd, "--mode", "write-back")
    c.volume("v", "32MiB")
    c.ashlar("wait", "healthy")
    load = Load(c, "v", 1, qd="4")
    c.ashlar("system", "shutdown")
    assert reasons(c, "SHUTDOWN_PENDING")
    assert "shutdown.begin" in c.run("audit", "list").stdout
    stop_one_by_one(c, ["sds1"])
    goes_on(load.proc, 2)  # the primaries report the writes that time out
    c.ashlar("mdm", "transfer", "--to", "mdm2" if c.leader() == "mdm1" else "mdm1")
    stop_one_by_one(c, ["sds2", "sds3"])
    assert c.status()["degraded_pgs"] == 0
    c.control("stop", "mdm")

    c.control("start", "mdm", *(name for name in SDSS if name != absent))
    began = time.monotonic()
    wait_served(c)
    record_property("stall", ("start of two SDSs", 1000 * (time.monotonic() - began)))
    assert not reasons(c, "SHUTDOWN_PENDING")
    load.progress("writes without the third server")
    load.end(hang_ms=120_000)


@pytest.mark.ci
def test_a_shutdown_warns_of_replicas_that_are_not_in_sync(make_cluster):
    c = make_cluster("--mdm", "1", "--sds", "3", "--pgs", "16", "--device-size", "256MiB")
    c.volume("v", "8MiB")
    c.wait_in_sync()
    assert c.run("system", "shutdown").stderr == ""
    c.ashlar("system", "shutdown", "--cancel")
    c.ashlar("sds", "enter-maintenance", "sds1", "--wait")
    assert "--cancel`, end the maintenance, and run `ashlar wait healthy`" in c.run("system", "shutdown").stderr
    c.ashlar("system", "shutdown", "--cancel")
    c.ashlar("sds", "exit-maintenance", "sds1", "--wait")
    c.wait_in_sync()
    c.control("kill", "sds1")
    c.wait_down("sds1")
    done = c.run("system", "shutdown")
    assert done.returncode == 0 and "without all replicas in sync" in done.stderr


@pytest.mark.full
def test_a_forgotten_shutdown_is_reported_and_ends(make_cluster):
    c = make_cluster("--mdm", "1", "--sds", "3", "--replicas", "3", "--pgs", "32", "--device-size", "512MiB")
    c.volume("v", "16MiB")
    load = Load(c, "v", 2, qd="4")
    c.ashlar("system", "shutdown")
    stop_one_by_one(c, ["sds1"])
    assert c.status()["health"] == "failed"
    event, = wait_until("the event", 10, lambda: c.ashlar("event", "list", "--code", "SHUTDOWN_BLOCKS_IO")["events"])
    c.ashlar(*shlex.split(re.search(r"run `ashlar (.*?)`", event["message"]).group(1)))
    load.progress("writes after the cancellation")

    c.ashlar("system", "shutdown", "--window", "4s")
    c.control("kill", "--host", "sds2")
    c.wait_down("sds2")
    load.progress("writes after the window")
    load.end()
    ended = [e["message"] for e in c.ashlar("event", "list", "--code", "SHUTDOWN_ENDED")["events"]]
    assert len(ended) == 2 and "expired" in ended[1]
    assert c.run("system", "shutdown", "--cancel", "--window", "1m").returncode == 2


@pytest.mark.full
def test_stopping_the_mdms_first_needs_no_command(make_cluster):
    s = Site(make_cluster, "--replicas", "3")
    for name in ("mdm", *SDSS):
        s.control("stop", name)
    s.control("start", "mdm", "sds1", "sds2")
    wait_served(s.c)
    s.verify()


def test_status_is_not_ok_before_the_sdss_have_reported(make_cluster):
    c = make_cluster("--mdm", "1", "--sds", "2", "--pgs", "16", "--device-size", "256MiB")
    c.volume("v", "8MiB")
    c.control("kill", "all")
    c.control("start", "mdm")
    first = wait_until("the MDM to answer", 20,
                       lambda: json.loads(c.run("status", "--json").stdout or "{}").get("health"))
    assert first != "ok"
    c.control("start", "sds")
    c.ashlar("wait", "healthy")
    assert c.status()["health"] == "ok"


def is_exposed(s):
    return "(0 with one current replica only" not in reasons(s.c, "PG_DEGRADED")[0]["message"]


def write_to_one_server(s):
    """sds1 alone returns from an outage. At the policy's rate, catching up with it takes over eight minutes."""
    s.ashlar("pool", "set-rebuild-policy", "pool1", "--policy", "dynamic", "--bandwidth", "128KiB/s",
             "--quiet-ms", "3600000")
    s.c.volume("missed", "64MiB")
    s.control("kill", "mdm")  # first, or it would drop the replicas of the SDS that dies before the others
    s.control("kill", "sds")
    s.control("start", "mdm", "sds1")
    wait_until("the PGs to restart", 30,
               lambda: (p := s.ashlar("pool", "show", "pool1"))["last_replica_pgs"] == p["pgs"])
    s.succeeds("ashlar-load", "--volume", "missed", "--rw", "write", "--bs", "1m", "--fill", "--runtime", "1")
    assert is_exposed(s)


@pytest.mark.full
def test_a_second_replica_returns_regardless_of_the_policy(make_cluster):
    """No PG may wait for the third replica of another."""
    s = Site(make_cluster, "--replicas", "3")
    s.c.volume("busy", "32MiB")
    write_to_one_server(s)
    load = Load(s.c, "busy", 3, qd="4")
    s.control("start", "sds2", "sds3")
    wait_until("a second replica of every PG", 10, lambda: not is_exposed(s))
    goes_on(load.proc, 3)
    pool = s.ashlar("pool", "show", "pool1")
    assert pool["degraded_pgs"] - pool["comparing_pgs"] > 16, "the third replica must follow the policy"
    load.end()
    s.verify()


@pytest.mark.full
def test_a_second_replica_returns_regardless_of_a_slow_third(make_cluster):
    """The slow disk returns first, and needs two minutes to catch up."""
    s = Site(make_cluster, "--replicas", "3", "--breakable", "sds2")
    write_to_one_server(s)
    s.control("disk", "slow", "sds2")
    s.control("start", "sds2")
    wait_until("the slow disk to open", 120, lambda: s.ashlar("device", "show", "sds2-d1")["state"] == "up")
    s.control("start", "sds3")
    wait_until("a second replica of every PG", 10, lambda: not is_exposed(s))
    s.control("disk", "well", "sds2")
    s.verify()
