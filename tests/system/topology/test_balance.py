# SPDX-License-Identifier: MIT
"""Servers come to others that are in use, and go, under load: a new one gets its share of the data and no more than that moves;
one that is removed is emptied before it goes."""
import subprocess

from lib.env import BIN
from lib.load import Load
from lib.replicas import compare_copies
from lib.wait import wait_until

MIB = 1 << 20


def used(cluster):
    """Bytes held, by server."""
    sums = {}
    for d in cluster.ashlar("device", "list")["devices"]:
        sums[d["sds"]] = sums.get(d["sds"], 0) + (d["used_bytes"] or 0)
    return sums


def test_a_new_server_gets_its_share(make_cluster, tmp_path):
    c = make_cluster("--sds", "5", "--device-size", "1GiB", "--pgs", "128")
    device = next(d for d in c.ashlar("device", "list")["devices"] if d["sds"] == "sds5")
    c.ashlar("device", "remove", "--device", device["name"])  # no data yet: the pool begins with four servers
    c.ashlar("pool", "set-rebalance-policy", "--pool", "pool1", "--policy", "unlimited")
    c.volume("grow", "256MiB")
    subprocess.run([f"{BIN}/ashlar-load", "--volume", "grow", "--rw", "write", "--bs", "1m", "--fill", "--runtime", "1"],
                   env=c.env, check=True, capture_output=True, timeout=120)
    c.roll_call()
    assert sum(used(c).values()) == 512 * MIB
    load = Load(c, "grow", 1, bs="16k", qd="4")
    turnstile = c.turnstile("rebalance")
    c.ashlar("device", "add", "--sds", "sds5", "--pool", "pool1", "--path", device["path"], "--force")
    work = wait_until("the work to be listed", 20, lambda: c.ashlar("rebuild", "list")["work"])[0]
    assert (work["pool"], work["kind"]) == ("pool1", "rebalance")
    assert 50 <= work["groups_left"] + work["groups_done"] <= 52  # a fifth of 256 copies, and no other
    turnstile.open()
    c.wait_balanced(120)
    wait_until("the end of the rebalance", 60, lambda: c.messages("REBALANCED"))
    load.end()
    shares = wait_until("what has moved to be freed", 60, lambda: sum(used(c).values()) == 512 * MIB and used(c))
    for sds, held in shares.items():
        assert 60 * MIB <= held <= 150 * MIB, f"{sds} holds {held} bytes of {shares}"
    for d in c.ashlar("device", "list")["devices"]:  # 256 copies and 128 primaries on five devices
        assert d["copies"] in (51, 52) and d["primaries"] in (25, 26), d
    codes = [e["code"] for e in c.ashlar("event", "list")["events"]]
    assert codes.count("REBALANCE_BEGUN") == codes.count("REBALANCED") == 1
    assert "COPIES_DROPPED" not in codes
    compare_copies(c, tmp_path)


def test_a_server_is_emptied_before_it_goes(make_cluster, tmp_path):
    c = make_cluster("--sds", "4", "--device-size", "1GiB", "--pgs", "64")
    c.ashlar("pool", "set-rebalance-policy", "--pool", "pool1", "--policy", "unlimited")
    c.volume("shrink", "128MiB")
    subprocess.run([f"{BIN}/ashlar-load", "--volume", "shrink", "--rw", "write", "--bs", "1m", "--fill", "--runtime", "1"],
                   env=c.env, check=True, capture_output=True, timeout=120)
    load = Load(c, "shrink", 1, bs="16k", qd="4")

    def going():
        return [w for w in c.ashlar("rebuild", "list")["work"] if w["kind"] == "removal"]

    assert "draining its replicas first" in c.ashlar("sds", "remove", "--sds", "sds2")["note"]
    assert all(work["object"] == "sds:sds2" for work in going())
    wait_until("the server to be gone", 120, lambda: "sds2" not in [s["name"] for s in c.ashlar("sds", "list")["sds"]])
    assert not going()
    c.wait_balanced()
    load.end()
    assert not c.messages("COPIES_DROPPED")
    # Down to two fault sets; a third removal would leave one.
    c.ashlar("sds", "remove", "--sds", "sds3")
    wait_until("the next to be gone", 120, lambda: len(c.ashlar("sds", "list")["sds"]) == 2)
    p = c.run("sds", "remove", "--sds", "sds4")
    assert p.returncode == 1 and "1 fault unit" in p.stderr, p.stderr
    c.wait_in_sync()


def test_maintenance(make_cluster, tmp_path):
    """A server is away under load: no alarm, no copy made anew, no long wait, and only changes are copied afterwards."""
    c = make_cluster("--sds", "4", "--device-size", "1GiB", "--pgs", "64")
    c.ashlar("pool", "set", "--pool", "pool1", "--rebuild-grace", "1")
    c.volume("upkeep", "128MiB")
    subprocess.run([f"{BIN}/ashlar-load", "--volume", "upkeep", "--rw", "write", "--bs", "1m", "--fill", "--runtime", "1"],
                   env=c.env, check=True, capture_output=True, timeout=120)
    load = Load(c, "upkeep", 1, bs="16k", qd="4")
    for number, options in enumerate(((), ("--protected",))):
        c.ashlar("sds", "enter-maintenance", "--sds", "sds1", *options)
        wait_until("it to be ready", 60, lambda: not [w for w in c.ashlar("rebuild", "list")["work"] if w["kind"] == "maintenance"])
        assert c.run("sds", "enter-maintenance", "--sds", "sds2").returncode == 1
        c.control("stop", "sds1")
        wait_until("it to be down", 30, lambda: c.ashlar("sds", "list")["sds"][0]["state"] == "down")
        s = c.status()
        assert s["health"] == "ok" and s["degraded_pgs"] == 0, s
        c.control("start", "sds1")
        wait_until("its device to open", 30, lambda: c.ashlar("device", "show", "sds1-d1")["state"] == "up")
        c.ashlar("sds", "exit-maintenance", "--sds", "sds1")
        wait_until("all to be as before", 120, lambda: c.ashlar("sds", "list")["sds"][0]["maintenance"] == "none")
        codes = [e["code"] for e in c.ashlar("event", "list")["events"]]
        assert "COPIES_REPLACED" not in codes and codes.count("MAINTENANCE_OVER") == number + 1
    load.end()
    wait_until("extra copies to be freed", 60, lambda: sum(used(c).values()) == 256 * MIB)
    compare_copies(c, tmp_path)
