# SPDX-License-Identifier: MIT
"""MDMs with addresses on two networks: Raft and the sessions of SDSs, clients and the CLI survive losing either."""
import os
import pathlib
import socket

import pytest
from lib.load import Load
from lib.ports import listens
from lib.servers import sh
from lib.wait import wait_until

needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="network namespaces need root")


def test_addresses_are_checked_added_and_removed(make):
    c = make(1)
    m = c.mdms[0]
    second = f"127.0.0.2:{m.port}"
    with socket.create_server(("127.0.0.9", m.raft_port)):
        for verb, address, words in (("add", "127.0.0.1", "already has"), ("add", "0.0.0.0", "wildcard"),
                                     ("add", "1.2.3.4.5", "1.2.3.4.5"), ("add", "127.0.0.9", "cannot listen"),
                                     ("add", "127.0.0.2:99999", "99999"), ("remove", "127.0.0.1", "primary"),
                                     ("remove", "127.0.0.2", "no address")):
            p = c.run("mdm", f"{verb}-address", "--name", "mdm1", "--address", address)
            assert p.returncode != 0 and words in p.stderr, p.stderr
    for ip in ("127.0.0.2", "127.0.0.3", "127.0.0.4"):
        c.ashlar("mdm", "add-address", "--name", "mdm1", "--address", ip)
    assert "maximum" in c.run("mdm", "add-address", "--name", "mdm1", "--address", "127.0.0.5").stderr
    c.ashlar("mdm", "remove-address", "--name", "mdm1", "--address", "127.0.0.3", mdms=f"127.0.0.3:{m.port}")
    wait_until("the listeners to close", 10,
               lambda: not listens(m.port, "127.0.0.3") and not listens(m.raft_port, "127.0.0.3"))
    for cache in (None, b"1 2\n\xff\xfe x"):
        assert m.stop() == 0
        if cache:
            pathlib.Path(m.state_dir, "addresses").write_bytes(cache)
        m.start()
        wait_until("the extra Raft listener", 10, lambda: listens(m.raft_port, "127.0.0.2"))
        row = c.ashlar("mdm", "list", mdms=second)["mdms"][0]
        assert row["extra_client_addresses"] == [second, f"127.0.0.4:{m.port}"]


def two_networks(make_cluster):
    return make_cluster("--netns", "--networks", "2", "--sds", "2", "--device-size", "256MiB", "--pgs", "16")


def path_warnings(c):
    return [r for r in c.status()["reason_details"] if r["code"] == "MDM_PATH_DOWN"]


@needs_root
@pytest.mark.parametrize("where", ["all", pytest.param("leader", marks=pytest.mark.full)])
def test_either_network_can_fail(make_cluster, where):
    c = two_networks(make_cluster)
    c.volume("v", "8MiB")
    client_log = pathlib.Path(c.nbd("v").log.name)
    wait_until("the client's session", 30, lambda: "event=nbd_ready" in client_log.read_text(encoding="utf-8"))
    seen = c.ashlar("event", "list", "--limit", "1")["events"][-1]["seq"]
    hosts = "all" if where == "all" else c.leader()
    if where == "leader":  # the followers must supply the leader's second address
        c.env["ASHLAR_MDM"] = ",".join(m["client_address"] for m in c.ashlar("mdm", "list")["mdms"])
    for network in ("1", "2"):
        c.control("cut", "--network", network, hosts)
        c.ashlar("protection-domain", "create", "--name", f"cut{network}")
        wait_until("a warning about the path", 20, lambda: path_warnings(c))
        c.control("restore", "--network", network, hosts)
        wait_until("the warning to clear", 20, lambda: not path_warnings(c))
    assert [e for e in c.ashlar("event", "list", "--after", str(seen))["events"] if e["code"] == "SDS_DOWN"] == []
    assert "network path failed" in client_log.read_text(encoding="utf-8")


@needs_root
@pytest.mark.full
def test_cold_start_without_the_primary_network(make_cluster):
    c = two_networks(make_cluster)
    c.control("kill", "mdm")
    c.control("cut", "--network", "1", "mdm")
    c.control("start", "mdm")
    c.ashlar("protection-domain", "create", "--name", "after", "--timeout", "50")
    wait_until("every member to answer", 20, lambda: all(m["reachable"] for m in c.ashlar("mdm", "list")["mdms"]))
    c.wait_in_sync()


def change_address(c, name, verb, network):
    node = c.data()["nodes"][name]
    ip = node["ip"].replace("198.18.", f"198.{17 + network}.")
    sh("ip", "-n", f"ash{c.data()['base_port']}-{name}", "addr", verb, f"{ip}/24", "dev", f"eth{network - 1}")


@needs_root
@pytest.mark.full
def test_daemons_start_without_their_primary_address(make_cluster):
    def codes():
        return {r["code"] for r in c.status()["reason_details"]}
    c = two_networks(make_cluster)
    c.volume("v", "8MiB")
    load = Load(c, "v", 1, qd="4")
    c.control("stop", "sds1", "mdm2")
    for name in ("sds1", "mdm2"):
        change_address(c, name, "del", 1)
        change_address(c, name, "del", 2)
        c.control("start", name)
        log = pathlib.Path(c.data()["nodes"][name]["log"])
        wait_until("a refusal without any address", 10,
                   lambda log=log: "use an address of this host" in log.read_text(encoding="utf-8"))
        c.control("stop", name)
        change_address(c, name, "add", 2)
        c.control("start", name)
    c.ashlar("wait", "healthy", "--timeout", "50")
    wait_until("the warnings", 20, lambda: {"SDS_NOT_LISTENING", "MDM_PATH_DOWN"} <= codes())
    c.ashlar("mdm", "transfer", "--to", "mdm2")
    c.control("kill", "sds2")
    c.wait_down("sds2")
    load.progress("writes to sds1 alone")

    for name in ("sds1", "mdm2"):
        change_address(c, name, "add", 1)
    c.control("cut", "--network", "2", "all")
    load.progress("writes over the primary network")
    wait_until("the SDS to listen", 20, lambda: "SDS_NOT_LISTENING" not in codes())
    load.end()
