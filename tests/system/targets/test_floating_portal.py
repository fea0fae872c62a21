# SPDX-License-Identifier: MIT
"""Floating portals, and hosts that cannot reach an owner. The addresses exist only in the nodes' network namespaces.

Run pytest with -s to see the stalls.
"""
import contextlib
import json
import os
import pathlib
import re
import subprocess
import time
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from lib import iscsi, nvme_tcp as nvme
from lib.cluster import DevCluster
from lib.gateway import second_gateway
from lib.native_api import Native
from lib.nvme_tls import Psk
from lib.servers import sh
from lib.wait import poll, wait_until

pytestmark = [pytest.mark.full, pytest.mark.skipif(os.geteuid() != 0, reason="network namespaces need root")]

IQN, NQN = "iqn.2026-01.com.example:host", "nqn.2026-01.com.example:host"
NODES = ("sdt1", "sdt2")


class Site:
    """A cluster with a published volume, and a host in a namespace of its own."""

    def __init__(self, cluster: DevCluster, stack: contextlib.ExitStack) -> None:
        self.cluster, self.stack, self.base = cluster, stack, cluster.data()["base_port"]
        self.subnet = cluster.data()["nodes"]["sdt1"]["ip"].rpartition(".")[0]
        self.address, self.host, port = f"{self.subnet}.200", self.namespace("host"), f"a{self.base % 10000}host"
        sh("ip", "netns", "add", self.host)
        stack.callback(sh, "ip", "netns", "del", self.host)
        sh("ip", "link", "add", port, "type", "veth", "peer", "name", "eth0", "netns", self.host)
        stack.callback(sh, "ip", "link", "del", port)
        sh("ip", "link", "set", port, "master", f"ashbr{self.base}", "up")
        self.ip("host", "address", "add", f"{self.subnet}.240/24", "dev", "eth0")
        self.ip("host", "link", "set", "eth0", "up")
        cluster.ashlar("volume", "create", "v", "--size", "16MiB")
        self.target = cluster.ashlar("target", "publish", "v", "--protocol", "iscsi", "--initiator", IQN,
                                     "--insecure")["target"]

    def namespace(self, name: str) -> str:
        return f"ash{self.base}-{name}"

    def inside(self, name: str) -> list[str]:
        return ["nsenter", f"--net=/run/netns/{self.namespace(name)}"]

    def ip(self, name: str, *words: str) -> str:
        return subprocess.check_output(["ip", "-n", self.namespace(name), *words], text=True)

    def configured(self) -> list[str]:
        return [node for node in NODES if f" {self.address}/" in self.ip(node, "address")]

    def portal(self) -> Any:
        return self.cluster.ashlar("target", "list-portals")["portals"][0]

    def settle(self, holder: str | None = None) -> str:
        """Waits until one node has the address and the other stands by. Returns the first."""
        def settled() -> str | None:
            row = self.portal()
            ready = row["state"] == "up" and row["standby"] and self.configured() == [holder or row["holder"]]
            return row["holder"] if ready else None
        return str(wait_until("a holder and a standby", 30, settled, pause=0.1))

    def reasons(self) -> dict[str, str]:
        status = self.cluster.status()
        return {detail["code"]: text for detail, text in zip(status["reason_details"], status["reasons"])}

    def discover(self) -> list[str]:
        portal = f"[{self.address}]" if ":" in self.address else self.address
        done = subprocess.run([*self.inside("host"), "timeout", "3", "iscsi-ls", "-i", IQN, f"iscsi://{portal}"],
                              capture_output=True, text=True, check=False)
        return re.findall(r"Portal:(\S+),", done.stdout)


class Qemu:
    """qemu-io, which knows only the floating portal."""

    def __init__(self, site: Site) -> None:
        options = {"driver": "raw", "file": {"driver": "iscsi", "transport": "tcp", "portal": site.address,
                                             "target": site.target, "lun": 0, "initiator-name": IQN}}
        argv = [*site.inside("host"), "timeout", "600", "qemu-io", f"json:{json.dumps(options)}"]
        self.process = subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                        text=True)
        site.stack.callback(self.process.communicate)
        site.stack.callback(self.process.terminate)
        self.writes = 0
        self.work()

    def run(self, command: str) -> None:
        assert self.process.stdin and self.process.stdout
        print(command, file=self.process.stdin, flush=True)
        while "ops/sec" not in (line := self.process.stdout.readline()):
            assert line and not re.search("(write|read|verification) failed", line), line

    def work(self) -> float:
        """Writes a block and checks all earlier ones. Returns the seconds that the write took."""
        began = time.monotonic()
        self.writes += 1
        self.run(f"write -P {self.writes} {self.writes}M 4k")
        stall = time.monotonic() - began
        for number in range(1, self.writes + 1):
            self.run(f"read -P {number} {number}M 4k")
        return stall


@pytest.fixture(name="make_site")
def fixture_make_site(tmp_path: pathlib.Path) -> Iterator[Callable[..., Site]]:
    with contextlib.ExitStack() as stack:
        def make(*options: str) -> Site:
            cluster = DevCluster(tmp_path / "cluster", "--secure", "--netns", "--targets", "2", "--pgs", "32", *options)
            stack.callback(cluster.down)
            return Site(cluster, stack)
        yield make


def survive(site: Site, fault: tuple[str, ...], end: tuple[str, ...], owner_fails: bool = True) -> None:
    """The holder fails."""
    holder = site.settle()
    other = NODES[1 - NODES.index(holder)]
    site.cluster.ashlar("target", "move", "v", holder if owner_fails else other)
    qemu = Qemu(site)
    site.cluster.control(*fault, holder)
    print(f"{' '.join(fault)}, owner {'too' if owner_fails else 'unaffected'}: stall {qemu.work():.1f} s", flush=True)
    wait_until("only the other node to have the address", 20, lambda: site.configured() == [other] or fault[0] == "cut")
    assert wait_until("discovery", 20, site.discover) == [f"{site.address}:3260"]
    site.cluster.control(*end, holder)
    site.settle(other)
    qemu.work()
    qemu.process.terminate()


def test_qemu_continues_when_the_holder_is_killed_or_cut_off(make_site: Callable[..., Site]) -> None:
    site = make_site("--mdm", "1")
    site.cluster.ashlar("target", "add-portal", site.address)
    assert site.cluster.ashlar("target", "show", "v")["urls"][0] == f"iscsi://{site.address}:3260/{site.target}/0"
    survive(site, ("kill",), ("start",))
    survive(site, ("cut", "--network", "1"), ("restore", "--network", "1"))
    survive(site, ("stop",), ("start",))
    assert site.cluster.run("event", "list").stdout.count("TARGET_PORTAL_TAKEOVER") == 2


@pytest.mark.long_only
def test_other_faults_of_the_holder(make_site: Callable[..., Site]) -> None:
    site = make_site("--mdm", "1")
    site.cluster.ashlar("target", "add-portal", site.address)
    survive(site, ("pause",), ("resume",))
    survive(site, ("isolate",), ("rejoin",))
    survive(site, ("isolate", "--only-from", "mdm"), ("rejoin",))
    survive(site, ("kill",), ("start",), owner_fails=False)
    survive(site, ("cut", "--network", "1"), ("restore", "--network", "1"), owner_fails=False)


@pytest.mark.long_only
def test_faults_of_an_owner_that_is_not_the_holder(make_site: Callable[..., Site]) -> None:
    site = make_site("--mdm", "1")
    site.cluster.ashlar("target", "add-portal", site.address)
    for fault, end in ((("kill",), ("start",)), (("cut", "--network", "1"), ("restore", "--network", "1"))):
        owner = NODES[1 - NODES.index(site.settle())]
        site.cluster.ashlar("target", "move", "v", owner)
        qemu = Qemu(site)
        site.cluster.control(*fault, owner)
        print(f"{' '.join(fault)}, holder unaffected: stall {qemu.work():.1f} s", flush=True)
        qemu.process.terminate()
        site.cluster.control(*end, owner)


@pytest.mark.long_only
def test_the_address_survives_network_managers_but_not_its_nodes(make_site: Callable[..., Site]) -> None:
    site = make_site("--mdm", "1")
    site.cluster.ashlar("target", "add-portal", site.address)
    site.ip(site.settle(), "address", "del", f"{site.address}/32", "dev", "eth0")
    holder = site.settle()
    site.ip(holder, "link", "set", "eth0", "down")
    site.ip(holder, "address", "flush", "dev", "eth0")
    wait_until("discovery", 20, site.discover)
    site.ip(holder, "address", "add", f"{site.cluster.data()['nodes'][holder]['ip']}/24", "dev", "eth0")
    site.ip(holder, "link", "set", "eth0", "up")
    site.settle(NODES[1 - NODES.index(holder)])
    site.cluster.control("kill", *NODES)
    wait_until("the address to expire", 20, lambda: not site.configured())


@pytest.mark.long_only
def test_a_portal_per_node_spares_hosts_the_timeout_for_any_owner(make_site: Callable[..., Site]) -> None:
    site = make_site("--mdm", "1")
    for address in (site.address, f"{site.subnet}.201"):
        site.cluster.ashlar("target", "add-portal", address)

    def holders() -> list[str]:
        return [row["holder"] for row in site.cluster.ashlar("target", "list-portals")["portals"]]
    first, second = holders()
    site.cluster.ashlar("target", "move", "v", second)
    qemu = Qemu(site)
    sockets = subprocess.check_output([*site.inside("host"), "ss", "-tn"], text=True)
    assert first != second and f"{site.subnet}.201:3260" in sockets
    site.cluster.control("cut", "--network", "1", second)
    print(f"owner cut off, with a portal per node: stall {qemu.work():.1f} s", flush=True)
    qemu.process.terminate()
    site.cluster.control("restore", "--network", "1", second)
    wait_until("the balance", 40, lambda: set(holders()) == set(NODES), pause=0.5)


@pytest.mark.long_only
def test_the_holder_keeps_the_address_without_an_mdm(make_site: Callable[..., Site]) -> None:
    site = make_site()
    site.cluster.ashlar("target", "add-portal", site.address)
    holder = site.settle()
    site.cluster.control("kill", leader := site.cluster.leader())
    site.settle(holder)
    site.cluster.control("kill", last := site.cluster.leader())
    assert not poll(8, lambda: site.configured() != [holder]) and site.discover()
    site.cluster.control("start", leader, last)
    site.settle(holder)
    site.cluster.ashlar("target", "drain-node", holder)
    site.settle(NODES[1 - NODES.index(holder)])
    assert "TARGET_PORTAL_TAKEOVER" not in site.cluster.run("event", "list").stdout


@pytest.mark.long_only
def test_the_address_follows_hosts_that_lose_only_the_holder(make_site: Callable[..., Site]) -> None:
    site = make_site("--mdm", "1", "--networks", "2")
    second_network = site.subnet.replace(".18.", ".19.")
    site.address = f"{second_network}.200"
    sh("ip", "link", "set", f"a{site.base % 10000}host", "master", f"ashbr{site.base}n2")
    site.ip("host", "address", "add", f"{second_network}.240/24", "dev", "eth0")
    site.cluster.ashlar("target", "add-portal", site.address)
    holder = site.settle()
    other = NODES[1 - NODES.index(holder)]
    site.cluster.control("cut", "--network", "2", holder)
    wait_until("discovery", 30, site.discover)
    site.cluster.control("restore", "--network", "2", holder)
    site.settle(other)
    site.ip(other, "link", "set", "eth1", "down")
    wait_until("the takeover", 20, lambda: site.configured() == [holder])
    wait_until("the warning", 20, lambda: "eth1 is down" in site.reasons().get("TARGET_PORTAL_NO_STANDBY", ""))


@pytest.mark.long_only
def test_ipv6_with_wildcard_portals_and_only_the_units_capabilities(make_site: Callable[..., Site]) -> None:
    site = make_site("--mdm", "1")
    site.address, commands = "fd00:5d7::200", {}
    site.ip("host", "address", "add", "fd00:5d7::240/64", "dev", "eth0", "nodad")
    for number, node in enumerate(NODES, 1):
        site.ip(node, "address", "add", f"fd00:5d7::{number}/64", "dev", "eth0", "nodad")
        argv = pathlib.Path(f"/proc/{site.cluster.data()['nodes'][node]['pid']}/cmdline").read_text("utf-8").split("\0")
        commands[node] = [*argv[:argv.index("--iscsi")], "--iscsi", f"[::]:3260=[fd00:5d7::{number}]"]
    site.cluster.control("kill", *NODES)

    def start(node: str, capabilities: str) -> subprocess.Popen[bytes]:
        process = subprocess.Popen([*site.inside(node), "setpriv", "--bounding-set", capabilities, *commands[node]])
        site.stack.callback(process.wait)
        site.stack.callback(process.kill)
        return process
    nodes = {"sdt1": start("sdt1", "-all,+net_admin,+net_raw"), "sdt2": start("sdt2", "-all")}
    wait_until("the nodes", 20, lambda: all("fd00" in str(row["iscsi_portals"]) and row["state"] == "up"
                                            for row in site.cluster.ashlar("target", "list-nodes")["nodes"]))
    wait_until("the link-local addresses", 10,
               lambda: not any(site.ip(node, "address", "show", "tentative") for node in NODES))
    site.cluster.ashlar("target", "add-portal", "FD00:5d7:0::200")
    assert "lacks CAP_NET_ADMIN" in site.reasons()["TARGET_PORTAL_NO_STANDBY"]
    assert site.discover() == [f"[{site.address}]:3260"]
    nodes["sdt2"].kill()
    start("sdt2", "-all,+net_admin,+net_raw")
    site.settle("sdt1")
    site.cluster.control("cut", "--network", "1", "sdt1")
    wait_until("discovery", 20, site.discover)
    site.cluster.control("restore", "--network", "1", "sdt1")
    site.settle("sdt2")
    assert "already uses" in site.cluster.run("target", "add-portal", "fd00:5d7::240").stderr


def test_addresses_that_cannot_float(make_site: Callable[..., Site]) -> None:
    site = make_site("--mdm", "1", "--nvme-tls")
    cluster = site.cluster
    key = cluster.ashlar("api-key", "create", "tests", "--role", "SuperUser")["key"]
    api = Native(cluster, second_gateway(cluster)[1], ("", ""), key)
    for address, why in (("10.0.0.1:3260", "numeric"), ("127.0.0.2", "loopback"), ("fe80::1", "link-local"),
                         (cluster.data()["nodes"]["sdt1"]["ip"], "belongs to target node")):
        assert why in cluster.run("target", "add-portal", address).stderr
    for address, why in (("192.0.2.1", "no portal in that network"), (f"{site.subnet}.255", "reserved"),
                         (f"{site.subnet}.240", "already uses the address")):
        done = cluster.run("target", "add-portal", address)
        assert done.returncode and why in done.stderr and why in site.reasons()["TARGET_PORTAL_DOWN"]
        assert not cluster.ashlar("target", "show", "v")["floating_portals"]
        cluster.ashlar(*re.findall("`ashlar (.*)`", done.stderr)[0].split())

    portal = api.post("/floating-portals", address=site.address, nvme_tcp_port=8009, nvme_tls_port=8010)
    assert (portal["state"], portal["iscsi_port"], portal["nodes"][0]["network"]) == ("up", 3260, f"{site.subnet}.0/24")
    assert "exists" in cluster.run("target", "add-portal", site.address).stderr
    metrics = api.session.get(f"{api.url}/metrics", headers={"Authorization": f"Bearer {key}"}, timeout=60).text
    assert f'ashlar_target_floating_portal_up{{address="{site.address}"}} 1' in metrics
    cluster.ashlar("volume", "create", "n", "--size", "8MiB")
    urls = cluster.ashlar("target", "publish", "n", "--protocol", "nvme-tcp", "--initiator", NQN, "--insecure")["urls"]
    assert set(nvme.discover(f"nvme+tcp://{site.address}:8009/", NQN)) == set(urls)
    shown = cluster.ashlar("target", "publish", "n", "--protocol", "nvme-tcp", "--initiator", NQN, "--generate-tls-key")
    found = nvme.discover(f"nvme+tcp://{site.address}:8010/", NQN, psk=Psk(shown["initiators"][0]["secret"]))
    assert found and {url.split("/")[2] for url in found} == set(shown["tls_portals"])

    site.ip("host", "address", "add", f"{site.address}/32", "dev", "eth0")

    def conflict() -> bool:
        site.ip("host", "neighbour", "flush", "dev", "eth0")
        sh(*site.inside("host"), "python3", "-Sc", "import socket; s = socket.socket(type=socket.SOCK_DGRAM);"
           f"s.bind(('{site.address}', 0)); s.sendto(b'', ('{site.subnet}.1', 9))")
        return "TARGET_PORTAL_CONFLICT" in site.reasons()
    wait_until("the conflict", 20, conflict, pause=0.5)
    api.delete(f"/floating-portals/{portal['id']}")
    wait_until("the address to go", 10, lambda: not site.configured())


def test_discovery_works_if_the_nodes_have_only_rdma_portals(make_site: Callable[..., Site]) -> None:
    """They have no adapter here, so the log is empty. tests/vm/test_nvme_rdma.py reads one with RDMA portals."""
    site = make_site("--mdm", "1")
    for node in NODES:
        data = site.cluster.data()["nodes"][node]
        argv = pathlib.Path(f"/proc/{data['pid']}/cmdline").read_text("utf-8").split("\0")
        site.cluster.control("kill", node)
        process = subprocess.Popen([*site.inside(node), *argv[:argv.index("--iscsi")], "--nvme-rdma", data["ip"]])
        site.stack.callback(process.wait)
        site.stack.callback(process.kill)
    wait_until("the nodes", 20, lambda: all(row["nvme_rdma_portals"] and row["state"] == "up"
                                            for row in site.cluster.ashlar("target", "list-nodes")["nodes"]))
    site.cluster.ashlar("target", "add-portal", site.address)
    site.settle()
    assert not nvme.discover(f"nvme+tcp://{site.address}:4420/", NQN)


def test_hosts_that_do_not_reach_a_busy_owner_are_reported(make_site: Callable[..., Site]) -> None:
    site, good = make_site("--mdm", "1"), "nqn.2026-01.com.example:good"
    cluster = site.cluster
    cluster.ashlar("target", "publish", "v", "--protocol", "iscsi", "--initiator", f"{IQN}2", "--insecure")
    cluster.ashlar("volume", "create", "n", "--size", "8MiB")
    cluster.ashlar("target", "publish", "n", "--protocol", "nvme-tcp", "--initiator", NQN, "--initiator", good,
                   "--insecure")
    for volume in ("v", "n"):
        cluster.ashlar("target", "move", volume, "sdt1")
    pub, urls = cluster.ashlar("target", "show", "v"), cluster.ashlar("target", "show", "n")["urls"]
    site.ip("host", "route", "add", "unreachable", cluster.data()["nodes"]["sdt1"]["ip"])
    inquire = [*site.inside("host"), "iscsi-inq", "-i", IQN, pub["urls"][1]]
    key = cluster.ashlar("api-key", "create", "tests", "--role", "Monitor")["key"]
    api = Native(cluster, second_gateway(cluster)[1], ("", ""), key)

    def listed() -> list[tuple[str, ...]]:
        busy.read(0)
        return sorted((host["initiator"], host["name"], host["node"], host["owner"])
                      for host in api.all("/stranded-hosts"))

    def stranded() -> list[str]:
        busy.read(0)
        return sorted(re.findall(r"host (\S+) at \S+ reaches target node \"sdt2\" but not \"sdt1\"",
                                 "\n".join(cluster.status()["reasons"])))
    with contextlib.closing(iscsi.Session(f"{IQN}2", pub["portals"][0], site.target)) as busy, \
            nvme.Controller(urls[0], good), nvme.Controller(urls[1], good), nvme.Controller(urls[1], NQN):
        with subprocess.Popen(inquire, stdout=subprocess.DEVNULL) as hanging:
            try:
                wait_until("the report", 30, lambda: stranded() == [IQN, NQN], pause=0.5)
                wait_until("the API", 10, lambda: listed() == [(IQN, "v", "sdt2", "sdt1"), (NQN, "n", "sdt2", "sdt1")])
            finally:
                hanging.kill()
        assert cluster.run("event", "list").stdout.count("TARGET_HOST_STRANDED") == 1
        site.ip("host", "route", "del", "unreachable", cluster.data()["nodes"]["sdt1"]["ip"])
        subprocess.run(inquire, capture_output=True, timeout=60, check=True)
        with nvme.Controller(urls[0], NQN):
            wait_until("the report to end", 10, lambda: not stranded(), pause=0.5)
    assert cluster.ashlar("target", "show", "v")["owner"] == "sdt1"
