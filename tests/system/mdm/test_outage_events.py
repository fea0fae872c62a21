# SPDX-License-Identifier: MIT
"""The worst failures raise events, once each, and a failed disk says what happened."""
import os
import socket

import pytest

from lib.wait import wait_until

CODES = {"MDM_DOWN", "MDM_UP", "MDM_LEADER_CHANGED", "MDM_QUORUM_LOST", "MDM_QUORUM_RESTORED", "DATA_UNAVAILABLE",
         "DATA_AVAILABLE"}


class Events:
    def __init__(self, cluster):
        self.cluster = cluster
        self.after = cluster.ashlar("event", "list")["events"][-1]["seq"]

    def new(self):
        return self.cluster.ashlar("event", "list", "--after", str(self.after))["events"]

    def expect(self, *wanted):
        """Waits for these "CODE object" events. Each comes once."""
        def arrived():
            events = self.new()
            seen = [f"{e['code']} {e['object']}" for e in events if e["code"] in CODES]
            return set(wanted) <= set(seen) and (events, seen)
        events, seen = wait_until(f"the events {wanted}", 30, arrived)
        assert [seen.count(event) for event in wanted] == [1] * len(wanted), seen
        self.after = events[-1]["seq"]
        return seen


def test_the_loss_of_the_leader_and_of_data(make_cluster):
    c = make_cluster("--sds", "2", "--pgs", "16")
    c.volume("v", "64MiB")
    events, old = Events(c), c.leader()
    new = "mdm2" if old == "mdm1" else "mdm1"
    c.control("kill", "sds1", "sds2")
    events.expect("DATA_UNAVAILABLE pool:pool1")
    assert "16 PGs" in c.ashlar("event", "list", "--severity", "critical")["events"][-1]["message"]
    c.control("kill", old)
    seen = events.expect(f"MDM_LEADER_CHANGED mdm:{new}", f"MDM_DOWN mdm:{old}")
    assert "DATA_UNAVAILABLE pool:pool1" not in seen
    c.control("start", old, "sds1", "sds2")
    events.expect(f"MDM_UP mdm:{old}", "DATA_AVAILABLE pool:pool1")


@pytest.mark.full
@pytest.mark.parametrize("survivor", ["mdm2", "tb1"])
def test_a_lost_quorum_reaches_syslog_and_the_history(make_cluster, survivor):
    c = make_cluster("--sds", "2", "--pgs", "16")
    system = "system:" + c.ashlar("system", "show")["name"]
    with socket.socket(type=socket.SOCK_DGRAM) as syslog:
        syslog.bind(("127.0.0.1", 0))
        syslog.settimeout(60)
        c.ashlar("syslog", "add", f"127.0.0.1:{syslog.getsockname()[1]}", "--protocol", "udp")
        events = Events(c)
        assert not c.ashlar("event", "list", "--code", "MDM_QUORUM_LOST")["events"]
        wait_until("every MDM to know the syslog server", 10,
                   lambda: len({m["applied"] for m in c.ashlar("mdm", "list")["mdms"]}) == 1)
        victims = {"mdm1", "mdm2", "tb1"} - {survivor}
        c.control("kill", *victims)
        while b"MDM_QUORUM_LOST" not in (record := syslog.recv(4096)):
            pass
        assert f'object="mdm:{survivor}"'.encode() in record
    c.control("start", "mdm1")
    events.expect(f"MDM_QUORUM_LOST {system}", f"MDM_QUORUM_RESTORED {system}",
                  f"MDM_DOWN mdm:{(victims - {'mdm1'}).pop()}")


@pytest.mark.full
def test_a_transfer_and_a_restart_are_no_loss_of_quorum(make_cluster):
    c = make_cluster("--sds", "2", "--pgs", "16")
    events, old = Events(c), c.leader()
    new = "mdm2" if old == "mdm1" else "mdm1"
    c.ashlar("mdm", "transfer", "--to", new)
    seen = events.expect(f"MDM_LEADER_CHANGED mdm:{new}")
    c.control("stop", old)
    c.control("start", old)
    c.ashlar("wait", "healthy")
    c.ashlar("mdm", "transfer", "--to", old)
    seen += events.expect(f"MDM_LEADER_CHANGED mdm:{old}")
    assert not [event for event in seen if "QUORUM" in event]


def test_a_failed_disk_shows_cause_and_time(make_cluster):
    c = make_cluster("--mdm", "1", "--sds", "2", "--pgs", "16")
    before = c.ashlar("device", "show", "sds1-d1")
    assert (before["failure"], before["failed_at"]) == (None, None)
    os.truncate(before["path"], 1 << 20)
    wait_until("the failure", 30, lambda: c.ashlar("device", "list", "--state", "failed")["devices"])
    event = c.ashlar("event", "list", "--code", "device_failed", "--object", "device:sds1-d1")["events"][0]
    after = c.ashlar("device", "show", "sds1-d1")
    assert event["message"].endswith(": " + after["failure"]) and after["failed_at"] == event["time"]
    assert after["failure"] in c.run("device", "show", "sds1-d1").stdout
