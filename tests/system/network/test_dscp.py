# SPDX-License-Identifier: MIT
"""The cluster's traffic classes, on a host without an adapter. tests/vm/test_traffic_class.py captures RoCE."""
import re
import socket
import subprocess

import pytest

from lib.cluster import DevCluster
from lib.env import BIN
from lib.wait import wait_until

SMALL = "--sds", "2", "--pgs", "32", "--device-size", "256MiB", "--targets", "1"


def wait_for_dscp(cluster: DevCluster, dscp: int, **others: int) -> None:
    """On every TCP connection of every daemon, as the kernel reports it."""
    pids = cluster.pids() | others

    def marked() -> bool:
        sockets = subprocess.run(["ss", "-HOntp", "--tos", "state", "established"], capture_output=True, text=True,
                                 check=True).stdout
        found = {name: {int(tos, 16) >> 2 for tos in re.findall(rf"pid={pid},.*\btos:(\w+)", sockets)}
                 for name, pid in pids.items()}
        print(found)
        return all(values == {dscp} for values in found.values())
    wait_until(f"DSCP {dscp} on all connections", 60, marked)


def connect_to_portal(cluster: DevCluster) -> socket.socket:
    return socket.create_connection(("127.0.0.1", cluster.data()["nodes"]["sdt1"]["nvme_port"]), 60)


def test_open_connections_and_host_commands_follow_the_setting(make_cluster, monkeypatch):
    monkeypatch.setenv("ASHLAR_LOCAL_SOCKET", "off")
    cluster = make_cluster(*SMALL, "--nvme-rdma", "192.0.2.1")
    cluster.ashlar("volume", "create", "v1", "--size", "8MiB")
    cluster.ashlar("target", "publish", "v1", "--protocol", "nvme-tcp", "--initiator", "nqn.2026-01.com.example:a")

    def printed() -> dict[str, str]:
        return dict(re.findall(r"nvme connect -t (\w+) .*-tmo=5 ?(.*)", cluster.run("target", "show", "v1").stdout))

    with connect_to_portal(cluster):
        cluster.ashlar("system", "set-network", "--rdma-traffic-class", 106, "--tcp-dscp", 18)
        wait_for_dscp(cluster, 18)
    wait_until("both classes", 60, lambda: printed() == {"tcp": "--tos=72", "rdma": "--tos=106"})
    assert "class is now 106, and the TCP DSCP 18" in str(cluster.ashlar("event", "list"))

    for options in (), ("--tcp-dscp", 64), ("--rdma-traffic-class", 256):
        assert cluster.run("system", "set-network", *options).returncode == 2
    cluster.ashlar("system", "set-network", "--tcp-dscp", 0)
    wait_for_dscp(cluster, 0)
    wait_until("only the RoCE class", 60, lambda: printed() == {"tcp": "", "rdma": "--tos=106"})


@pytest.mark.full
def test_a_secure_cluster_keeps_it_through_restarts(make_cluster, monkeypatch):
    monkeypatch.setenv("ASHLAR_LOCAL_SOCKET", "off")
    cluster = make_cluster(*SMALL, "--secure", "--reactors", "2", "--devices", "2")
    cluster.volume("v1", "8MiB")
    client = cluster.nbd("v1").proc.pid
    cluster.control("kill", "sds2")
    cluster.ashlar("system", "set-network", "--tcp-dscp", 46)
    cluster.control("start", "sds2")
    wait_for_dscp(cluster, 46, client=client)
    for name in wait_until("a leader", 60, cluster.leader), "sdt1":
        cluster.control("kill", name)
        cluster.control("start", name)
    cluster.wait_in_sync()
    with connect_to_portal(cluster):
        wait_for_dscp(cluster, 46, client=client)


@pytest.mark.parametrize("size", ["much", "63MiB"])
def test_an_sds_refuses_a_bad_rdma_memory(tmp_path, size):
    done = subprocess.run([f"{BIN}/ashlar-sds", "--state-dir", tmp_path, "--rdma-memory", size], capture_output=True,
                          text=True, timeout=60, check=False)
    assert done.returncode == 2 and "at least 64MiB" in done.stderr
