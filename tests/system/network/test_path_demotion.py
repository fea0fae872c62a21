# SPDX-License-Identifier: MIT
"""Slow, lossy and busy links in one of two networks, under verified load on a secure cluster."""
import contextlib
import os
import pathlib
import secrets
import shutil
import subprocess
import time
from collections.abc import Callable
from typing import Any

import pytest

from lib import links
from lib.cluster import DevCluster
from lib.gateway import Api, metric, second_gateway
from lib.load import Load
from lib.native_api import Native
from lib.wait import wait_until

pytestmark = pytest.mark.skipif(
    os.geteuid() != 0 or not shutil.which("nft") or not os.path.exists("/dev/net/tun"),
    reason="needs root, nftables and TAP devices")

SUBNET = {1: "198.18.", 2: "198.19."}
SATURATING: dict[str, Any] = {"shares_link": True, "bs": "64k", "qd": "32", "rwmix": "50"}
Row = dict[str, Any]


class Rig:
    """Two SDSs and a client. The link under test is that of sds1 which carries the client's data."""

    def __init__(self, make_cluster: Callable[..., DevCluster], encrypted: bool = False, iops: int = 0,
                 shares_link: bool = False, **load: str) -> None:
        self.c = make_cluster("--netns", "--networks", "2", "--secure", "--mdm", "1", "--sds", "2",
                              "--device-size", "1GiB", "--pgs", "32")
        self.c.wait_balanced()
        if encrypted:
            self.c.ashlar("security", "encrypt", "required")
        self.c.volume("v", "64MiB")
        if iops:
            self.c.ashlar("mapping", "set", "--volume", "v", "--sdc", "sdc1", "--iops-limit", iops)
        self.start_load(load)
        # Each client process picks its link at random. If replication has the other, both are equally busy.
        while shares_link and self.active("sdc1", "sds1") != self.active("sds1", "sds2"):
            self.load.end()
            wait_until("the client's paths to go", 30, lambda: not self.active("sdc1", "sds1"))
            self.start_load(load)
        self.network = self.active("sdc1", "sds1")
        self.since = self.c.ashlar("event", "list")["events"][-1]["seq"]

    def start_load(self, options: dict[str, str]) -> None:
        self.load = Load(self.c, "v", 1, **options)
        self.wait("all paths to be measured", lambda: len(self.rows()) == 8 and all(
            p["state"] == "up" and p["rtt_us"] for p in self.rows())
            and self.active("sdc1", "sds1") and self.active("sds1", "sds2"))

    def wait(self, what: str, reached: Callable[[], Any]) -> None:
        wait_until(what, 90, lambda: self.load.check() or reached(), 0.5)

    def rows(self) -> list[Row]:
        return list(self.c.ashlar("path", "list")["paths"])

    def path(self, source: str, to: str, network: int) -> Row:
        return next(p for p in self.rows()
                    if (p["from"], p["to"]) == (source, to) and p["address"].startswith(SUBNET[network]))

    def active(self, source: str, to: str) -> int:
        return next((n for p in self.rows() for n, subnet in SUBNET.items()
                     if (p["from"], p["to"]) == (source, to) and p["active"] and p["address"].startswith(subnet)), 0)

    def senders(self, network: int) -> list[tuple[str, str]]:
        return [pair for pair in (("sdc1", "sds1"), ("sds1", "sds2"), ("sds2", "sds1"))
                if self.active(*pair) == network]

    def events(self) -> list[tuple[str, str]]:
        return [(e["code"], e["object"]) for e in self.c.ashlar("event", "list", "--after", self.since)["events"]]

    def warned(self) -> set[str]:
        return {r["object"] for r in self.c.status()["reason_details"] if r["code"] == "PATH_DEMOTED"}

    def demote(self, network: int, reason: str) -> None:
        """The printed times include the age of the reports."""
        began, pairs = time.monotonic(), self.senders(network)
        self.wait("the traffic to move", lambda: not self.senders(network))
        moved_s = time.monotonic() - began
        self.wait("the demotions", lambda: all(
            (p["state"], p["reason"], p["active"]) == ("demoted", reason, False)
            for p in (self.path(*pair, network) for pair in pairs)))
        print(f"{reason}: moved after {moved_s:.1f} s, demoted after {time.monotonic() - began:.1f} s: {pairs}")

    def finish(self) -> None:
        self.load.progress("I/O to go on")
        print(f"longest I/O: {self.load.end()['max_ms']:.0f} ms")
        assert not [e for e in self.events() if e[0] in ("SDS_DOWN", "COPIES_DROPPED")]


class Gateway:
    """What the metrics and the native API say. A cluster in namespaces has no gateway of its own."""

    def __init__(self, rig: Rig) -> None:
        login = ("watcher", secrets.token_hex(8))
        subprocess.run([f"{rig.c.bin}/ashlar", "user", "create", login[0], "--role", "Monitor"], input=login[1],
                       text=True, env=rig.c.env, check=True, timeout=60)
        _, url = second_gateway(rig.c)
        self.rig, self.api, self.native = rig, Api(rig.c, url, login), Native(rig.c, url, login)

    def wait_metrics(self, demoted: int) -> None:
        self.rig.wait("the metrics", lambda: metric(self.api, "sds_paths_demoted", sds="sds1") == demoted)
        assert (metric(self.api, "system_health_reasons", code="PATH_DEMOTED") or 0) == demoted
        assert metric(self.api, "sds_paths_demoted", sds="sds2") == 0
        assert metric(self.api, "sdc_paths_demoted", sdc="sdc1") == 0

    def check_demoted(self, reason: str) -> None:
        self.wait_metrics(1)
        paths = self.native.all("/paths", from_id=self.native.named("/sdcs", "sdc1")["id"],
                                to_sds_id=self.native.named("/sdss", "sds1")["id"])
        good, bad = sorted(paths, key=lambda path: path["address"].startswith(SUBNET[self.rig.network]))
        assert (good["state"], good["reason"], good["active"]) == ("up", None, True)
        assert (bad["state"], bad["reason"], bad["active"]) == ("demoted", reason, False)
        assert good["rtt_us"] > 0 and bad["rtt_us"] > 0
        measure = "loss_permille" if reason == "packet loss" else "rtt_us"
        assert bad[measure] > good[measure]


def check_demotion(rig: Rig, fault: contextlib.AbstractContextManager[None], reason: str) -> Row:
    gateway = Gateway(rig)
    with fault:
        rig.demote(rig.network, reason)
        row = rig.path("sdc1", "sds1", rig.network)
        assert rig.warned() == {"sds:sds1"}
        assert not [p for p in rig.rows() if p["state"] == "demoted" and not (
            p["address"].startswith(SUBNET[rig.network]) and "sds1" in (p["from"], p["to"]))]
        rig.wait("the event", lambda: ("PATH_DEMOTED", "sds:sds1") in rig.events())
        gateway.check_demoted(reason)
    rig.wait("the traffic to return", lambda: rig.active("sdc1", "sds1") == rig.network and not rig.warned())
    rig.wait("the second event", lambda: ("PATH_RESTORED", "sds:sds1") in rig.events())
    gateway.wait_metrics(0)
    rig.finish()
    return row


@pytest.mark.full
def test_traffic_leaves_a_lossy_link_and_returns(make_cluster: Any) -> None:
    rig = Rig(make_cluster, encrypted=True)
    assert rig.path("sdc1", "sds1", rig.network)["encrypted"]
    row = check_demotion(rig, links.lossy(rig.c, "sds1", 2, rig.network), "packet loss")
    assert row["loss_permille"] > 0


@pytest.mark.long_only
@pytest.mark.parametrize("load", ["light", "saturating"])
def test_traffic_leaves_a_lossy_link_under_any_load(make_cluster: Any, load: str) -> None:
    rig = Rig(make_cluster, iops=20, qd="1") if load == "light" else Rig(make_cluster, **SATURATING)
    with links.narrow(rig.c, "sds1", "100mbit"):
        if load == "saturating":
            rig.wait("a busy path", lambda: rig.path("sdc1", "sds1", rig.network)["reason"] == "busy")
        rig.wait("the client's connection", lambda: rig.active("sdc1", "sds1"))
        network = rig.active("sdc1", "sds1")
        with links.lossy(rig.c, "sds1", 2, network):
            rig.demote(network, "packet loss")
    rig.finish()


@pytest.mark.long_only
def test_traffic_leaves_a_slow_link_and_returns(make_cluster: Any) -> None:
    rig = Rig(make_cluster)
    row = check_demotion(rig, links.delayed(rig.c, "sds1", 5, rig.network), "slow")
    assert row["rtt_us"] >= 10_000


@pytest.mark.long_only
def test_lost_replies_demote_and_the_last_path_is_used(make_cluster: Any) -> None:
    """Nothing that sds1 sends is lost."""
    rig = Rig(make_cluster)
    rig.wait("replication", lambda: rig.active("sds1", "sds2"))
    network = rig.active("sds1", "sds2")
    with links.lossy(rig.c, "sds1", 2, network):
        rig.demote(network, "packet loss")
        assert "event=path_demoted" in pathlib.Path(rig.c.data()["nodes"]["sds1"]["log"]).read_text()
        rig.c.control("cut", "--network", str(3 - network), "sds1")
        rig.wait("the lossy link to serve", lambda: rig.active("sds1", "sds2") == network and not rig.warned())
        rig.load.progress("I/O on the lossy link")
        rig.c.control("restore", "--network", str(3 - network), "sds1")
        rig.wait("the demotion to resume", lambda: rig.path("sds1", "sds2", network)["state"] == "demoted")
    rig.load.end()


@pytest.mark.long_only
def test_two_lossy_links_demote_neither(make_cluster: Any) -> None:
    rig = Rig(make_cluster)
    seen = set()

    def measured_often() -> bool:
        assert not [p for p in rig.rows() if p["state"] == "demoted"]
        seen.add(tuple(rig.path("sdc1", "sds1", network)["loss_permille"] for network in SUBNET))
        return sum(all(pair) for pair in seen) >= 5

    with links.lossy(rig.c, "sds1", 2, 1, 2):
        rig.wait("five loss tests of both paths", measured_often)
    assert "PATH_DEMOTED" not in dict(rig.events())
    rig.load.end()


@pytest.mark.full
def test_a_saturated_link_is_only_busy(make_cluster: Any) -> None:
    """The client's reads and the replication of its writes share a link, so each also meets the other's queue."""
    rig = Rig(make_cluster, **SATURATING)

    def found_busy() -> bool:
        assert not [p for p in rig.rows() if p["state"] == "demoted"]
        return bool(rig.path("sdc1", "sds1", rig.network)["reason"] == "busy")

    with links.narrow(rig.c, "sds1", "100mbit"):
        rig.wait("the path to be found busy", found_busy)
        assert not rig.warned()
    assert "PATH_DEMOTED" not in dict(rig.events())
    rig.finish()
