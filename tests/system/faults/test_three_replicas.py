# SPDX-License-Identifier: MIT
"""Pools with three replicas under verified load: changing the count, and losing two fault sets."""
import os

import pytest

from lib.load import Load
from lib.wait import goes_on, wait_until


def pool(c):
    return c.ashlar("pool", "show", "pool1")


def wait_replicas(c, count):
    def placed():
        p, held = pool(c), sum(d["copies"] or 0 for d in c.ashlar("device", "list")["devices"] if d["state"] == "up")
        unsettled = p["degraded_pgs"] or p["failed_pgs"] or p["pending_pgs"] or p["building_pgs"]
        return held == count * p["pgs"] and not unsettled
    wait_until(f"{count} replicas of every PG", 60, placed)


def refusal(c, *args):
    p = c.run(*args)
    assert p.returncode == 1, p.stdout + p.stderr
    return p.stderr


def destroy(c, fault_set):
    c.control("kill", fault_set)
    for node in c.data()["nodes"].values():
        if node.get("fault_set") == fault_set:
            for path in node["devices"]:
                os.unlink(path)


def test_the_count_goes_up_and_down_under_load(make_cluster):
    c = make_cluster("--mdm", "1", "--sds", "4", "--pgs", "32", "--device-size", "512MiB")
    c.volume("v", "32MiB")
    c.ashlar("pool", "set-rebalance-policy", "pool1", "--policy", "unlimited")
    load = Load(c, "v", 1, qd="4")
    usable = pool(c)["usable_bytes"]

    c.ashlar("pool", "set", "pool1", "--replicas", "3")
    p = pool(c)
    assert p["replicas"] == 3 and p["degraded_pgs"] == 0, p
    assert p["usable_bytes"] == pytest.approx(usable * 2 / 3, rel=0.01)
    wait_replicas(c, 3)
    load.progress("writes to three replicas")

    c.ashlar("pool", "set", "pool1", "--replicas", "2")
    wait_replicas(c, 2)
    load.progress("writes to two replicas")
    load.end()
    assert pool(c)["usable_bytes"] == usable
    assert not c.messages("COPIES_DROPPED")


@pytest.mark.full
@pytest.mark.parametrize("apart_s", (0, 1, 5))
def test_two_fault_sets_are_destroyed(make_cluster, record_property, apart_s):
    c = make_cluster("--sds", "5", "--pgs", "128", "--replicas", "3", "--secure")
    c.ashlar("pool", "set", "pool1", "--rebuild-grace", "8")
    c.volume("v", "128MiB")
    load = Load(c, "v", 2)
    goes_on(load.proc, 2)
    if apart_s:
        destroy(c, "fs1")
        goes_on(load.proc, apart_s)
    else:
        c.control("kill", "fs1", "fs2")
        destroy(c, "fs1")
    destroy(c, "fs2")
    c.wait_down("sds1")
    c.wait_down("sds2")
    load.progress("writes after both losses")
    assert pool(c)["failed_pgs"] == 0
    wait_replicas(c, 3)
    record_property("stall", (f"two losses {apart_s} s apart", load.end()["max_ms"]))


@pytest.mark.full
def test_survivors_stay_in_sync_and_equal(make_cluster):
    c = make_cluster("--mdm", "1", "--sds", "3", "--pgs", "64", "--replicas", "3")
    c.volume("v", "64MiB")
    for name in ("sds1", "sds2", "sds3"):
        load = Load(c, "v", 3, qd="64")
        c.control("kill", name)
        load.kill()  # nobody repeats the writes that only one survivor has
        c.wait_down(name)
        p = pool(c)
        assert (p["degraded_pgs"], p["last_replica_pgs"]) == (64, 0), p
        c.control("start", name)
        wait_replicas(c, 3)
    c.ashlar("scrub", "start", "--pool", "pool1")
    wait_until("the scrub to end", 90, lambda: c.ashlar("scrub", "show", "--pool", "pool1")["state"] == "scheduled")
    assert c.ashlar("scrub", "show", "--pool", "pool1")["different_blocks"] == 0


@pytest.mark.full
def test_refusals_say_what_is_missing(make_cluster):
    c = make_cluster("--mdm", "1", "--sds", "3", "--fault-sets", "2", "--pgs", "32", "--device-size", "512MiB")
    assert "2 fault units, but three replicas need three" in refusal(c, "pool", "set", "pool1", "--replicas", "3")
    c.ashlar("fault-set", "create", "fs3")
    c.ashlar("sds", "set-fault-set", "sds3", "--fault-set", "fs3")
    c.ashlar("wait", "healthy")
    c.ashlar("volume", "create", "big", "--pool", "pool1", "--size", "560MiB", "--thick")
    assert "thick volumes hold 560" in refusal(c, "pool", "set", "pool1", "--replicas", "3")
    c.ashlar("volume", "delete", "big")
    c.volume("v", "16MiB")
    wait_until("the space to be free", 20, lambda: c.run("pool", "set", "pool1", "--replicas", "3").returncode == 0)
    wait_replicas(c, 3)
    assert "three replicas need three" in refusal(c, "sds", "remove", "sds3")
    assert "no fourth fault unit" in refusal(c, "sds", "enter-maintenance", "sds3", "--protected")


@pytest.mark.full
def test_protected_maintenance_keeps_three_replicas(make_cluster):
    c = make_cluster("--mdm", "1", "--sds", "4", "--pgs", "32", "--replicas", "3")
    c.volume("v", "32MiB")
    c.ashlar("pool", "set-rebalance-policy", "pool1", "--policy", "unlimited")
    load = Load(c, "v", 4, qd="4")
    c.ashlar("sds", "enter-maintenance", "sds1", "--protected", "--wait", timeout=180)
    assert pool(c)["one_copy_pgs"] == 0
    c.control("kill", "sds1", "sds2", "sds3")
    c.wait_down("sds2")
    load.progress("writes with one SDS left")
    c.control("start", "sds")
    c.ashlar("sds", "exit-maintenance", "sds1", "--wait", timeout=180)
    wait_replicas(c, 3)
    load.end()
