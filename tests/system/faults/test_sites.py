# SPDX-License-Identifier: MIT
"""Stretched pools under verified load: losing a site, or the link between the sites."""
import contextlib
import os
import shutil

import pytest

from lib.env import LONG
from lib.load import Load
from lib.wait import goes_on, wait_until
from lib.wan import Wan

pytestmark = pytest.mark.full
needs_namespaces = pytest.mark.skipif(
    os.geteuid() != 0 or not shutil.which("nft") or not os.path.exists("/dev/net/tun"),
    reason="sites in network namespaces need root, nftables and TAP devices")


def pool(c):
    return c.ashlar("pool", "show", "pool1")


def per_site(c, key):
    nodes, counts = c.data()["nodes"], {"east": 0, "west": 0}
    for d in c.ashlar("device", "list")["devices"]:
        counts[nodes[d["sds"]]["site"]] += d[key] or 0
    return counts


def refusal(c, *args):
    p = c.run(*args)
    assert p.returncode == 1, p.stdout + p.stderr
    return p.stderr


@pytest.fixture(name="metro")
def fixture_metro(make_cluster):
    c = make_cluster("--netns", "--sites", "--replicas", "3", "--pgs", "64")
    c.volume("v", "16MiB")
    if c.leader() != "mdm1":
        c.ashlar("mdm", "transfer", "--to", "mdm1")
    wan = Wan(c, delay_ms=5)
    yield c, wan
    wan.close()


@needs_namespaces
@pytest.mark.parametrize("lost", ("east", "west", "link"))
def test_one_side_continues(metro, record_property, lost):
    """The MDM leader starts at east. The client is at the third location."""
    c, wan = metro
    load = Load(c, "v", 1, qd="8")
    goes_on(load.proc, 2)
    assert pool(c)["degraded_pgs"] == 0
    if lost == "link":
        wan.cut("east", "west")
    else:
        wan.cut(lost)
    goes_on(load.proc, 5)
    load.progress("writes at the surviving site")
    held = wait_until("one site to hold all in-sync replicas", 20,
                      lambda: (n := per_site(c, "copies")) and 0 in n.values() and n)
    assert lost == "link" or held[lost] == 0, held
    assert pool(c)["failed_pgs"] == 0
    record_property("stall", (f"loss of {lost}", load.end()["max_ms"]))

    load = Load(c, "v", 2, qd="8")
    wan.mend()
    c.ashlar("wait", "healthy", "--timeout", "180", timeout=200)
    load.end()
    assert min(per_site(c, "copies").values()) >= 64


@needs_namespaces
def test_a_leader_that_hears_both_sites_picks_one(make_cluster):
    """Half of the SDSs hold nothing of the pool, and so notice no split."""
    c = make_cluster("--netns", "--sites", "--sds", "8", "--fault-sets", "4", "--pgs", "64", "--device-size", "512MiB")
    for number in (5, 6, 7, 8):
        c.ashlar("device", "remove", f"sds{number}-d1")
    c.ashlar("wait", "rebalanced")
    c.volume("v", "16MiB")
    if c.leader() != "mdm1":
        c.ashlar("mdm", "transfer", "--to", "mdm1")
    with contextlib.closing(Wan(c, delay_ms=1, north=["mdm1"])) as wan:
        load = Load(c, "v", 5, qd="4")
        goes_on(load.proc, 3)
        wan.cut("east", "west")
        wait_until("one site to serve every PG", 20, lambda: sorted(per_site(c, "primaries").values()) == [0, 64])
        load.progress("writes at that site")
        load.end()


@needs_namespaces
@pytest.mark.long
def test_the_preferred_site_survives_every_link_cut(make_cluster):
    c = make_cluster("--netns", "--sites", "--pgs", "32", "--device-size", "512MiB")
    c.volume("v", "16MiB")
    if c.leader() != "mdm1":
        c.ashlar("mdm", "transfer", "--to", "mdm1")
    c.ashlar("pool", "set", "pool1", "--preferred-site", "west")
    with contextlib.closing(Wan(c, delay_ms=1)) as wan:
        load = Load(c, "v", 6, qd="2")
        for _ in range(10 if LONG else 3):
            wait_until("the leader to be at west", 35, lambda: c.leader() == "mdm2", pause=0.5)
            wan.cut("east", "west")
            wait_until("every PG to lose a replica", 20, lambda: pool(c)["degraded_pgs"] == 32)
            c.roll_call()
            held = wait_until("one site to hold all in-sync replicas", 20,
                              lambda: (n := per_site(c, "copies")) and 0 in n.values() and n)
            assert held == {"east": 0, "west": 32}
            load.progress("writes at west")
            wan.mend()
            c.ashlar("wait", "healthy", "--timeout", "120", timeout=140)
        load.end()


def test_a_stale_site_never_serves(make_cluster):
    c = make_cluster("--sites", "--replicas", "3", "--pgs", "32")
    c.volume("v", "16MiB")
    load = Load(c, "v", 3, qd="4")
    c.control("kill", "sds2", "sds4")
    c.wait_down("sds2")
    load.progress("writes that only east has")
    c.control("kill", "sds1", "sds3")
    c.control("start", "west")
    wait_until("every PG to be unavailable", 20, lambda: pool(c)["failed_pgs"] == 32)
    goes_on(load.proc, 6)  # longer than the MDM waits before it activates a PG
    assert pool(c)["failed_pgs"] == 32
    c.control("start", "east")
    c.ashlar("wait", "healthy", "--timeout", "120", timeout=140)
    load.end()


def test_a_pool_is_stretched_online_and_drilled(make_cluster):
    c = make_cluster("--pgs", "64")
    c.volume("v", "32MiB")
    c.ashlar("pool", "set-rebalance-policy", "pool1", "--policy", "unlimited")
    load = Load(c, "v", 4, qd="4")
    stretch = ("pool", "set", "pool1", "--replicas", "3", "--sites", "east,west", "--preferred-site", "west")
    assert "fault-set set-site fs1" in refusal(c, *stretch)
    for name in ("fs1", "fs2", "fs3", "fs4"):
        c.ashlar("fault-set", "set-site", name, "--site", "east")
    assert 'no device at site "west"' in refusal(c, *stretch)
    for name in ("fs3", "fs4"):
        c.ashlar("fault-set", "set-site", name, "--site", "west")
    assert "mdm set-site mdm1" in refusal(c, *stretch)
    for name, site in (("mdm1", "east"), ("mdm2", "west"), ("tb1", "east")):
        c.ashlar("mdm", "set-site", name, "--site", site)
    assert "tie-breaker at a third location" in refusal(c, *stretch)
    c.ashlar("mdm", "set-site", "tb1", "--site", "north")
    assert "two replicas cannot span 3 sites" in refusal(c, "pool", "set", "pool1", "--sites", "east,west,north")
    c.ashlar(*stretch)
    assert "warning: " in c.run("mdm", "set-site", "tb1", "--site", "east").stderr
    assert not c.run("mdm", "set-site", "tb1", "--site", "north").stderr
    assert 'must stay at site "east"' in refusal(c, "fault-set", "set-site", "fs1", "--site", "west")
    c.ashlar("wait", "rebalanced", "--timeout", "180", timeout=200)
    load.end()
    devices = {d["sds"]: d for d in c.ashlar("device", "list")["devices"]}
    assert [devices[f"sds{i}"]["copies"] for i in (1, 2, 3, 4)] == [48] * 4
    assert devices["sds3"]["primaries"] + devices["sds4"]["primaries"] == 64

    report = c.ashlar("drill", "run", "site", "west", "--size", "16MiB", "--before", "1", "--outage", "5",
                      "--max-stall", "30", timeout=300)
    assert report["verdict"] == "PASSED" and set(report["hit"]) == {"sds3", "sds4", "mdm2"}, report
