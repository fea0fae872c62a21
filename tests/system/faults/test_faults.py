# SPDX-License-Identifier: MIT
"""One thing after the other breaks under verified load: no I/O fails, no block is wrong, nothing acknowledged is lost, and
all is in sync again afterwards. How long the longest I/O took, by kind of fault, is printed at the end.

ASHLAR_TEST_LONG=1 takes ten turns of each kind and thirty random ones more (about 40 minutes)."""
import json
import pathlib
import random
import time

import pytest

from lib.cluster import DevCluster
from lib.env import LONG
from lib.faults import DISK_KINDS, KINDS, strike
from lib.load import Load
from lib.wait import goes_on, wait_until

TURNS = 10 if LONG else 1
RANDOM = 30 if LONG else 2


@pytest.fixture(scope="module")
def net(tmp_path_factory):
    """Six servers in three fault sets, each daemon with a network of its own."""
    c = DevCluster(tmp_path_factory.mktemp("faults") / "cluster", "--sds", "6", "--fault-sets", "3", "--netns",
                   "--device-size", "1GiB", "--pgs", "256")
    c.volume("faults", "128MiB")
    yield c
    c.down()


def suffer(cluster, kind, seed, record):
    """Who is accused again and again waits longer each time. That is counted by the leading MDM, so a new one forgives."""
    if seed:
        cluster.ashlar("mdm", "transfer")
    load = Load(cluster, "faults", seed)
    try:
        strike((KINDS | DISK_KINDS)[kind](cluster, random.Random(seed)), load)
        record("stall", (kind, load.end()["max_ms"]))
    finally:
        load.kill()


@pytest.mark.parametrize("turn", range(TURNS))
@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.long
def test_fault(net, kind, turn, record_property):
    suffer(net, kind, turn, record_property)


@pytest.mark.parametrize("turn", range(TURNS))
@pytest.mark.parametrize("kind", DISK_KINDS)
@pytest.mark.long
def test_disk_fault(make_cluster, kind, turn, record_property):
    """A cluster of its own: a disk that was failed for good comes back empty."""
    c = make_cluster("--sds", "6", "--fault-sets", "3", "--device-size", "1GiB", "--pgs", "256", "--breakable", "sds1")
    c.volume("faults", "128MiB")
    suffer(c, kind, turn, record_property)


@pytest.mark.full
def test_one_broken_link_between_idle_servers_is_named(net):
    def warnings():
        return [r["message"] for r in net.status()["reason_details"] if r["code"] == "SDS_LINK_BROKEN"]
    try:
        net.control("isolate", "sds2", "--only-from", "sds3", "--direction", "both")
        (message,) = wait_until("the warning", 30, warnings)
        assert '"sds2"' in message and '"sds3"' in message
    finally:
        net.control("rejoin", "sds2")
    wait_until("the warning to end", 30, lambda: not warnings())
    net.wait_in_sync(60)


def test_cut_off_from_its_peers_for_long(net):
    """The MDM reaches a server that the others do not: it is told apart from them, and its copies are made anew elsewhere."""
    def is_named():
        return any('"sds3" is partitioned' in r for r in net.status()["reasons"])

    def copies():
        return {d["name"]: d["copies"] for d in net.ashlar("device", "list")["devices"]}
    net.ashlar("pool", "set", "--pool", "pool1", "--rebuild-grace", "2")
    load = Load(net, "faults", 1)
    try:
        net.control("isolate", "sds3", "--only-from", "peers", "--direction", "both")
        wait_until("the server to be named", 20, is_named)
        wait_until("its copies to leave", 60, lambda: copies()["sds3-d1"] == 0)
        net.wait_in_sync(60)
        load.progress("I/O to go on")
        assert copies()["sds3-d1"] == 0 and is_named(), "it is tried again before it can be reached"
        net.control("rejoin", "sds3")
        wait_until("copies to return", 90, lambda: copies()["sds3-d1"] > 0)
        net.wait_in_sync(90)
        load.end()
    finally:
        net.control("rejoin", "sds3")
        net.ashlar("pool", "set", "--pool", "pool1", "--rebuild-grace", "60")
        load.kill()


def test_mdms_find_one_another_again(net):
    """After a failure of the network they are one cluster at once, however long it was. They only hear nothing: what the own host
    drops is not tried again with ever longer pauses, as what is lost on its way is."""
    mdms = ("mdm1", "mdm2", "tb1")

    def all_reached():
        p = net.run("mdm", "list", "--json", "--timeout", "3")
        return p.returncode == 0 and all(m["reachable"] for m in json.loads(p.stdout)["mdms"])
    load = Load(net, "faults", 1)
    try:
        cut = time.monotonic()
        net.control("isolate", *mdms, "--direction", "in")
        goes_on(load.proc, 27)
        net.control("rejoin", *mdms)
        healed = time.monotonic()
        wait_until("the MDMs to reach one another", 60, all_reached)
        # TCP alone would try again when twice the time has passed.
        assert time.monotonic() - healed < (healed - cut) / 2
        load.end()
    finally:
        net.control("rejoin", *mdms)
        load.kill()


def test_of_two_servers_the_one_stays_that_clients_reach(make_cluster, record_property):
    """They cannot say which of them is cut off. Half of the groups are led by the one that is, and I/O to them goes on."""
    c = make_cluster("--sds", "2", "--netns", "--device-size", "1GiB", "--pgs", "64")
    c.volume("faults", "128MiB")
    load = Load(c, "faults", 1)
    try:
        c.control("isolate", "sds1", "--only-from", "data")
        wait_until("the server to be named", 20, lambda: any('"sds1"' in r for r in c.status()["reasons"]))
        load.progress("I/O to go on")
        devices = {d["name"]: d for d in c.ashlar("device", "list")["devices"]}
        assert devices["sds1-d1"]["primaries"] == 0, devices
        c.control("rejoin", "sds1")
        c.wait_in_sync(90)
        record_property("stall", ("cut-from-data of two", load.end()["max_ms"]))
    finally:
        load.kill()


@pytest.mark.parametrize("seed", range(100, 100 + RANDOM))
@pytest.mark.long
def test_random_faults(net, seed, record_property):
    suffer(net, random.Random(seed).choice(list(KINDS)), seed, record_property)


@pytest.mark.full
def test_no_write_times_out_after_a_partition_has_healed(make_cluster):
    """The writes in flight at the cut are cancelled, and TCP would retransmit them only 5 s after the partition."""
    def count_accusations():
        return pathlib.Path(c.dir, "mdm1", "log").read_text(encoding="utf-8").count("event=device_accused")
    c = make_cluster("--mdm", "1", "--sds", "3", "--netns", "--device-size", "1GiB", "--pgs", "64")
    c.ashlar("pool", "set", "pool1", "--rebuild-grace", "1")
    c.volume("faults", "128MiB")
    load = Load(c, "faults", 1)
    try:
        load.progress("I/O to begin")
        c.control("isolate", "sds1", "--only-from", "peers")
        goes_on(load.proc, 7.5)
        accusations = count_accusations()
        c.control("rejoin", "sds1")
        wait_until("replicas to return", 90, lambda: all(d["copies"] for d in c.ashlar("device", "list")["devices"]))
        c.wait_balanced()
        load.end()
        assert count_accusations() == accusations > 0
    finally:
        load.kill()
