# SPDX-License-Identifier: MIT
"""Several addresses per SDS: online changes, failover between networks and MTU mismatches, under verified load."""
import itertools
import pathlib
import socket

import pytest

from lib.cluster import DevCluster
from lib.links import enable_jumbo_frames, ip
from lib.load import Load
from lib.ports import listens
from lib.wait import goes_on, wait_until

SMALL = ("--device-size", "1GiB", "--pgs", "64")
SUBNET = {1: "198.18.", 2: "198.19."}
serial = itertools.count(1)


def paths(cluster, *filters):
    return cluster.ashlar("path", "list", *filters)["paths"]


def blamed(cluster, code):
    return {r["object"] for r in cluster.status()["reason_details"] if r["code"] == code}


def last_event(cluster):
    return cluster.ashlar("event", "list")["events"][-1]["seq"]


def assert_no_replica_lost(cluster, since):
    events = cluster.ashlar("event", "list", "--after", str(since))["events"]
    assert not [e for e in events if e["code"] in ("SDS_DOWN", "COPIES_DROPPED")]
    assert cluster.status()["degraded_pgs"] == 0


def wait_spread(cluster):
    """Every path is up, and the client and each SDS send data over both networks."""
    def spread():
        rows = paths(cluster)
        used = {(p["from"], p["address"][:7]) for p in rows if p["active"] and p["sent_bytes"] > 65536}
        return all(p["state"] == "up" for p in rows) and used == set(
            itertools.product(("sdc1", "sds1", "sds2", "sds3"), SUBNET.values()))
    wait_until("load on both networks", 30, spread)
    wait_until("the MDMs to use both networks", 30, lambda: not blamed(cluster, "MDM_PATH_DOWN"))


@pytest.fixture(scope="module", name="redundant")
def fixture_redundant(tmp_path_factory):
    directory = tmp_path_factory.mktemp("multipath") / "cluster"
    cluster = DevCluster(directory, "--netns", "--networks", "2", "--sds", "3", *SMALL)
    cluster.volume("v", "64MiB")
    yield cluster
    cluster.down()


@pytest.mark.parametrize("who, network", [
    ("all", 1),
    pytest.param("all", 2, marks=pytest.mark.full),
    pytest.param("sds1", 1, marks=pytest.mark.full),
    pytest.param("sds1", 2, marks=pytest.mark.full),
])
def test_network_cut_degrades_nothing(redundant, who, network, record_property):
    expected = {f"sds:{name}" for name in ("sds1", "sds2", "sds3") if who in ("all", name)}
    since = last_event(redundant)
    load = Load(redundant, "v", next(serial))
    try:
        wait_spread(redundant)
        redundant.control("cut", "--network", str(network), who)
        try:
            redundant.ashlar("protection-domain", "create", "--name", f"committed{next(serial)}")
            goes_on(load.proc, 2.5)  # longer than the heartbeat and replication timeouts
            load.progress("I/O on the other network")
            wait_until("status to name the lost links", 20, lambda: blamed(redundant, "PATH_DOWN") == expected)
            assert_no_replica_lost(redundant, since)
        finally:
            redundant.control("restore", "--network", str(network), who)
        wait_spread(redundant)
        record_property("stall", (f"network-{network}-cut-{who}", load.end()["max_ms"]))
    finally:
        load.kill()
    assert_no_replica_lost(redundant, since)
    log = pathlib.Path(redundant.data()["nodes"]["sds2"]["log"]).read_text()
    assert any("event=path_down" in line and SUBNET[network] in line and "fallback=tcp" in line
               for line in log.splitlines())


@pytest.mark.parametrize("servers, depth", [
    (3, 32),
    pytest.param(3, 1, marks=pytest.mark.full),
    pytest.param(2, 32, marks=pytest.mark.full),
])
def test_mtu_mismatch_on_only_network(make_cluster, servers, depth, record_property):
    cluster = make_cluster("--netns", "--mdm", "1", "--sds", str(servers), *SMALL)
    port = enable_jumbo_frames(cluster, 1)
    # PGs are placed on the first devices that open, and a mismatch shows only on a path that carries data.
    wait_until("every SDS to lead PGs", 60,
               lambda: all(d["primaries"] for d in cluster.ashlar("device", "list")["devices"]))
    cluster.wait_balanced()
    cluster.volume("v", "64MiB")
    load = Load(cluster, "v", 1, bs="8k", qd=str(depth))
    ip("link", "set", port, "mtu", "1500")
    wait_until("status to name sds1", 20, lambda: blamed(cluster, "PATH_MTU_MISMATCH") == {"sds:sds1"})
    load.progress("I/O to resume")
    load.progress("I/O to continue")
    record_property("stall", (f"mtu-{servers}-sds-qd{depth}", load.end()["max_ms"]))
    ip("link", "set", port, "mtu", "9000")
    cluster.wait_in_sync()
    wait_until("the warning to clear", 20, lambda: not blamed(cluster, "PATH_MTU_MISMATCH"))


def test_control_traffic_passes_an_mtu_mismatch(make_cluster):
    """The Raft entry of a failover, and the maps, are larger than the switch ports' MTU."""
    cluster = make_cluster("--netns", "--mdm", "3", "--sds", "2", "--device-size", "1GiB", "--pgs", "1024")
    prefix = enable_jumbo_frames(cluster, 1).removesuffix("sds1")
    cluster.control("kill", "mdm")
    for name, node in cluster.data()["nodes"].items():
        if node["kind"] == "mdm":
            ip("link", "set", prefix + name, "mtu", "1500")
    cluster.control("start", "mdm")
    cluster.wait_in_sync()
    cluster.volume("v", "64MiB")
    load = Load(cluster, "v", 1, bs="8k")
    cluster.control("kill", "sds1")
    load.progress("I/O after the failover")
    load.progress("I/O to continue")
    load.end()


@pytest.mark.full
def test_mtu_mismatch_on_one_of_two_networks(make_cluster, record_property):
    cluster = make_cluster("--netns", "--networks", "2", "--mdm", "1", "--sds", "3", *SMALL)
    port = enable_jumbo_frames(cluster, 2)
    cluster.volume("v", "64MiB")
    load = Load(cluster, "v", 1, bs="8k")
    wait_spread(cluster)
    since = last_event(cluster)
    ip("link", "set", port, "mtu", "1500")
    wait_until("status to name sds1", 20, lambda: blamed(cluster, "PATH_MTU_MISMATCH") == {"sds:sds1"})
    load.progress("I/O on the other network")
    record_property("stall", ("mtu-one-of-two", load.end()["max_ms"]))
    assert_no_replica_lost(cluster, since)


@pytest.mark.full
def test_client_relays_around_mtu_mismatch(make_cluster, record_property):
    """Only large packets from the client to sds1 are lost."""
    cluster = make_cluster("--netns", "--mdm", "1", "--sds", "3", *SMALL)
    data = cluster.data()
    client = data["nodes"]["sds1"]["ip"].rsplit(".", 1)[0] + ".1"
    nft = ("netns", "exec", f"ash{data['base_port']}-sds1", "nft")
    cluster.volume("v", "64MiB")
    since = last_event(cluster)
    load = Load(cluster, "v", 1, bs="8k")
    ip(*nft, "add table ip mtu; add chain ip mtu in { type filter hook input priority 0; }; "
       f"add rule ip mtu in ip saddr {client} meta length > 1000 drop")
    wait_until("status to name the client", 20, lambda: blamed(cluster, "PATH_MTU_MISMATCH") == {"sdc:sdc1"})
    goes_on(load.proc, 4)
    load.progress("relayed I/O")
    ip(*nft, "delete table ip mtu")
    wait_until("the direct path", 20, lambda: all(p["active"] for p in paths(cluster, "--sdc", "sdc1")))
    record_property("stall", ("mtu-client-relay", load.end()["max_ms"]))
    assert_no_replica_lost(cluster, since)


def test_addresses_change_online(make_cluster):
    cluster = make_cluster("--mdm", "1", "--sds", "2", *SMALL)
    port = cluster.data()["nodes"]["sds1"]["port"]

    def change(verb, address, *options, refused=None):
        p = cluster.run("sds-address", verb, "--sds", "sds1", "--address", address, *options)
        assert (p.returncode != 0 and refused in p.stderr) if refused else p.returncode == 0, p.stderr

    def wait_routes(client, peer):
        expected = {("sdc1", f"{client}:{port}", True), ("sds2", f"{peer}:{port}", True)}
        wait_until(f"the paths {expected}", 20, lambda: expected == {
            (p["from"], p["address"], p["active"]) for p in paths(cluster) if p["to"] == "sds1"})
        load.progress("I/O on the new paths")

    cluster.volume("v", "64MiB")
    since = last_event(cluster)
    load = Load(cluster, "v", 1)
    with socket.create_server(("127.0.0.2", port)):
        change("add", "127.0.0.2", "--role", "sdc")
        wait_until("the busy port to be reported", 20, lambda: blamed(cluster, "SDS_NOT_LISTENING") == {"sds:sds1"})
        change("set", "127.0.0.1", "--role", "sds", refused="no listening address for SDCs")
    wait_until("the listener", 20, lambda: all(
        "tcp" in a["transports"] for a in cluster.ashlar("sds-address", "list", "--sds", "sds1")["addresses"]))
    change("set", "127.0.0.1", "--role", "sds")
    wait_routes(client="127.0.0.2", peer="127.0.0.1")

    change("add", "127.0.0.2", refused="already belongs")
    change("add", f"127.0.0.1:{port + 1}", refused='SDS "sds2"')
    change("add", "0.0.0.0", refused="not a unicast address")
    change("add", "127.0.0.3:0", refused="expected IP[:PORT]")
    change("remove", "127.0.0.1", refused="primary address")
    change("remove", "127.0.0.2", refused="no listening address for SDCs")
    change("remove", "127.0.0.3", refused="has no address")
    assert 'no SDS "other"' in cluster.run("path", "list", "--sds", "other").stderr

    change("set", "127.0.0.1", "--role", "both")
    change("remove", "127.0.0.2")
    wait_routes(client="127.0.0.1", peer="127.0.0.1")
    wait_until("the listener to close", 20, lambda: not listens(port, "127.0.0.2"))
    load.end()
    assert_no_replica_lost(cluster, since)

    for host in range(2, 9):
        change("add", f"127.0.0.{host}")
    change("add", "127.0.0.9", refused="maximum of 8")
