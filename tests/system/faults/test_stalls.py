# SPDX-License-Identifier: MIT
"""The stalls of one reader, as the CLI, the API, the status and the metrics show them."""
import contextlib
import os
import pathlib
import signal
import threading
import time

import pytest

from lib import vhost
from lib.alert_rules import firing_among
from lib.browser import Page, chromium
from lib.gateway import Api
from lib.links import dropping
from lib.native_api import Native
from lib.nbd_server import Server
from lib.wait import wait_until

MIB, CHUNKS = 1 << 20, 32
SDSS = ("sds1", "sds2", "sds3")


class Reader(threading.Thread):
    """Queue depth 1, over all SDSs."""

    def __init__(self, read):
        super().__init__(daemon=True)
        self.read, self.count, self.longest_s, self.done = read, 0, 0, threading.Event()
        self.start()
        self.goes_on()

    def run(self):
        while not self.done.wait(0.005):
            began = time.monotonic()
            self.read(self.count % CHUNKS * MIB)
            self.longest_s = max(self.longest_s, time.monotonic() - began)
            self.count += 1

    def goes_on(self):
        goal = self.count + CHUNKS
        wait_until("reads", 60, lambda: self.count > goal)

    def end(self):
        self.done.set()
        self.join(60)


def nbd_reader(c):
    handle = Server(c, "nbd", ["v"]).connect("v")
    return Reader(lambda offset: handle.pread(4096, offset))


def vhost_reader(c):
    client = vhost.Client(vhost.Server(c, "vhost", ["v"]).socket("v"))

    def read(offset):
        client.read(offset, 4096)
    return Reader(read)


def cut_from(c, *nodes):
    return dropping(f"ip saddr {{ {', '.join(c.data()['nodes'][node]['ip'] for node in nodes)} }}", 100)


@contextlib.contextmanager
def paused(pid):
    os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(pid, signal.SIGCONT)


def stalls(c, *options):
    return c.ashlar("stall", "list", *options)["stalls"]


def warnings(c):
    return [reason for reason in c.status()["reason_details"] if reason["code"] == "CLIENT_STALLED"]


def has_detour(c):
    log = "".join(path.read_text() for path in pathlib.Path(c.logs).glob("*.log"))
    return log.count("event=sds_not_reached") > log.count("event=sds_reached_again")


def suffer(c, reader, fault, during):
    """Returns the longest of the stalls that the fault has caused."""
    before, reader.longest_s = len(stalls(c)), 0
    with fault:
        during()
    reader.goes_on()

    def ended():
        new = stalls(c)[before:]
        return all(stall["state"] == "ended" for stall in new) and new
    stall = max(wait_until("the record", 60, ended), key=lambda stall: stall["waited_ms"])
    print(f"the reader waited {reader.longest_s:.3f} s, and the record has {stall['waited_ms']} ms: {stall['message']}")
    assert 500 <= stall["waited_ms"] <= reader.longest_s * 1000 + 2
    c.wait_in_sync()
    return stall


@pytest.mark.full
@pytest.mark.skipif(os.geteuid() != 0, reason="network namespaces need root")
@pytest.mark.parametrize("start", [nbd_reader, vhost_reader])
def test_network_faults(make_cluster, start):
    c = make_cluster("--netns", "--mdm", "1", "--sds", "3", "--pgs", "32", "--device-size", "512MiB")
    c.volume("v", "32MiB")
    reader = start(c)

    def until_warned():
        began = time.monotonic()
        warning, = wait_until("the warning", 60, lambda: warnings(c), pause=0.2)
        print(f"status warned after {time.monotonic() - began:.1f} s")
        assert warning["object"] == "sdc:sdc1" and "the client's network" in warning["message"]
        c.control("kill", "mdm1")
        c.control("start", "mdm1")
        wait_until("the new leader's warning", 60, lambda: "client's network" in c.run("status").stdout, pause=0.2)

    assert suffer(c, reader, cut_from(c, *SDSS), until_warned)["cause"] == "network"
    assert not warnings(c) and len(stalls(c, "--min-wait", "5s")) == 1
    # The connections were made during that fault, so their retransmission timeouts are still long.
    stall = suffer(c, reader, cut_from(c, "mdm1", *SDSS), lambda: time.sleep(3))
    assert (stall["cause"], stall["sds"]) == ("network", None)
    wait_until("direct connections", 60, lambda: not has_detour(c))  # or the next fault would delay no read
    stall = suffer(c, reader, cut_from(c, "sds2"), lambda: time.sleep(5))
    assert (stall["cause"], stall["sds"]) == ("no-answer", "sds2")
    newest = c.ashlar("stall", "list", "--limit", "1")
    assert len(newest["stalls"]) == 1 and newest["omitted"] >= 2
    assert "older stalls" in c.run("stall", "list", "--limit", "1").stdout
    assert "older stall" not in c.run("stall", "list").stdout
    reader.end()


@pytest.mark.ci
def test_every_interface_shows_a_failover(make_cluster, tmp_path):
    c = make_cluster("--gateway", "--mdm", "1", "--sds", "3", "--pgs", "32", "--device-size", "512MiB")
    c.volume("v", "32MiB")
    c.volume("idle", "32MiB")
    reader = nbd_reader(c)
    stall = suffer(c, reader, paused(c.pids()["sds2"]), lambda: c.wait_down("sds2"))
    reader.end()
    assert (stall["volume"], stall["sdc"], stall["cause"], stall["sds"]) == ("v", "sdc1", "no-answer", "sds2")
    assert "SDS_DOWN sds2" in stall["meanwhile"]

    def same(listed, key="began_unix_ms"):
        return any(other[key] == stall[key] for other in listed)
    assert same(stalls(c, "--volume", "v", "--sdc", "sdc1", "--since", "1h", "--min-wait", "500ms"))
    assert not stalls(c, "--volume", "idle") and not stalls(c, "--min-wait", "1h")
    assert c.run("stall", "list", "--volume", "typo").returncode
    assert c.ashlar("stall", "list")["silent_clients"] == 0
    assert "stalls" not in c.run("volume", "show", "idle").stdout
    for words in (("stall", "list"), ("volume", "show", "v")):
        assert 'SDS "sds2" does not answer' in c.run(*words).stdout

    api = Native(c)
    listed = api.all("/stalls", volume_id=api.named("/volumes", "v")["id"])
    assert same(listed) and api.get(f"/stalls/{listed[0]['id']}")["volume_name"] == "v"
    assert not api.all("/stalls", volume_id=api.named("/volumes", "idle")["id"])
    metrics = Api(c).raw("GET", "/metrics").text
    count, seconds = len(stalls(c)), sum(other["duration_ms"] for other in stalls(c)) / 1000
    assert f"ashlar_system_stalls_total {count}\n" in metrics
    assert f'ashlar_sdc_stalled_seconds_total{{sdc="sdc1"}} {seconds:.6f}\n' in metrics
    assert "1 volume of 1 client" in wait_until("the event", 90, lambda: c.messages("IO_STALLED"))[0]


@pytest.mark.full
def test_the_console_shows_a_stall_that_an_outage_explains(make_cluster):
    c = make_cluster("--gateway", "--mdm", "1", "--sds", "2", "--pgs", "16", "--device-size", "512MiB")
    c.volume("v", "32MiB")
    reader = nbd_reader(c)
    c.control("kill", "sds1", "sds2")
    wait_until("the warning", 30, lambda: warnings(c), pause=0.2)
    roles = {reason["code"]: reason["role"] for reason in c.status()["alerts"][0]["reasons"]}
    assert (roles["SDS_DOWN"], roles["CLIENT_STALLED"]) == ("cause", "effect")
    with chromium() as driver:
        page = Page(driver)
        page.sign_in(Api(c))
        for title, name in ("Clients", "sdc1"), ("Volumes", "v"):
            page.go(title, name)
            page.shows("its PG is unavailable")
            page.shows("so far")
        assert page.inspect("stalls", ((390, "dark"), (1280, "light"))) == []
    c.control("start", "sds1", "sds2")
    reader.goes_on()
    reader.end()


@pytest.mark.parametrize("count, seconds, alerts", [(1, 20, ["AshlarClientStalled"]), (30, 45, [])])
def test_the_alert_ignores_a_failover_of_many_volumes(tmp_path, count, seconds, alerts):
    series = ('ashlar_sdc_stalls_total{sdc="hv1"}', 'ashlar_sdc_stalled_seconds_total{sdc="hv1"}')
    firing_among(tmp_path, "sdc_stall", [f"{series[0]} {count}", f"{series[1]} {seconds}"], *alerts,
                 before=[f"{name} 0" for name in series])
