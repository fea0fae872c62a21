# SPDX-License-Identifier: MIT
"""The automatic reactor count takes no port that is blocked, busy or another SDS's."""
import os
import socket
import subprocess

import pytest

from lib.load import Load
from lib.reactors import auto_options, needs_two_cpus, owners, restart_with
from lib.wait import wait_until

SHAPE = ("--mdm", "1", "--sds", "2", "--devices", "2", "--pgs", "32", "--device-size", "256MiB")
pytestmark = needs_two_cpus


def restart(c, name):
    return restart_with(c.dir, name, auto_options(), c.wait_in_sync)


def alerts(c):
    return {r["code"] for r in c.status()["reason_details"]}


def paths_are_up(c):
    states = {p["state"] for p in c.ashlar("path", "list")["paths"] if p["from"] == "sds2"}
    return states == {"up"} and not alerts(c) & {"PATH_DOWN", "SDS_PARTITIONED"}


def test_ports_of_others_are_left_alone(make_cluster):
    c = make_cluster(*SHAPE)
    assert 'reactors=1 limited_by="the port of another SDS' in restart(c, "sds1")
    with socket.create_server(("127.0.0.1", c.data()["nodes"]["sds2"]["port"] + 1)):
        assert 'event=reactors_unused unused=1 why="cannot listen' in restart(c, "sds2")
    assert owners(restart(c, "sds2")) == [0, 1]


@pytest.mark.skipif(os.geteuid() != 0, reason="creates network namespaces")
def test_devices_stay_on_the_first_port_behind_a_firewall(make_cluster):
    c = make_cluster(*SHAPE, "--netns", "--networks", "2")
    c.ashlar("pool", "set-rebuild-policy", "--pool", "pool1", "--policy", "unlimited")
    c.volume("v", "16MiB")
    load = Load(c, "v", 1)
    nft = ["ip", "netns", "exec", f"ash{c.data()['base_port']}-sds1", "nft"]
    port = c.data()["nodes"]["sds1"]["port"] + 1
    subprocess.run([*nft, "add table inet wall; add chain inet wall in { type filter hook input priority 0; }; "
                          f"add rule inet wall in tcp dport {port} drop"], check=True)
    log = restart(c, "sds1")
    assert owners(log) == [0, 0] and "check the firewall" in log
    load.progress("I/O with a blocked port")
    assert c.status()["degraded_pgs"] == 0
    wait_until("the unused port to raise no alert", 15, lambda: paths_are_up(c))

    # An explicit count is obeyed, but does not prove that the port is open.
    restart_with(c.dir, "sds1", ["--reactors", "2"],
                 lambda: wait_until("the blocked port to show", 30, lambda: "SDS_PARTITIONED" in alerts(c)))
    assert owners(restart(c, "sds1")) == [0, 0]
    wait_until("the alerts to clear", 15, lambda: paths_are_up(c))

    subprocess.run([*nft, "delete table inet wall"], check=True)
    assert owners(restart(c, "sds1")) == [0, 1]
    load.progress("I/O with two reactors")
    load.end()
