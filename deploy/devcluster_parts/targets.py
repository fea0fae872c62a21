# SPDX-License-Identifier: MIT
"""The optional target nodes of a dev cluster, which serve iSCSI and NVMe/TCP."""
import os
import pathlib
import uuid
from collections.abc import Callable
from typing import Any, Optional

from . import netns
from .state import Cluster

KIND = "sdt"
MOST = 8
TLS_OFFSET = 30
ISCSI_OFFSET = 60
NVME_OFFSET = 70


def ports(base: int, count: int) -> list[int]:
    return [base + offset + i for offset in (TLS_OFFSET, ISCSI_OFFSET, NVME_OFFSET) for i in range(count)]


def names(cluster: Cluster) -> list[str]:
    return [name for name, node in cluster.nodes.items() if node["kind"] == KIND]


def add(cluster: Cluster, count: int, address_of: Callable[[str], str], tls: bool = False,
        rdma_ip: Optional[str] = None) -> None:
    """Adds the nodes to the plan, without starting them."""
    base = cluster.data["base_port"]
    for i in range(count):
        name = f"{KIND}{i + 1}"
        directory = os.path.join(cluster.dir, name)
        cluster.nodes[name] = {"kind": KIND, "ip": address_of(name), "port": base + ISCSI_OFFSET + i,
                               "nvme_port": base + NVME_OFFSET + i, "guid": str(uuid.uuid4()), "pid": 0,
                               "dir": directory, "log": f"{directory}/log"}
        if tls:
            cluster.nodes[name]["tls_port"] = base + TLS_OFFSET + i
        if rdma_ip:
            cluster.nodes[name]["rdma_ip"] = rdma_ip


def command(cluster: Cluster, name: str) -> list[str]:
    node = cluster.node(name)
    state = pathlib.Path(node["dir"], "state")
    state.mkdir(parents=True, exist_ok=True)
    (state / "guid").write_text(node["guid"] + "\n")
    argv = [f"{cluster.data['bin']}/ashlar-sdt", "--state-dir", str(state), "--mdm", cluster.mdm_list()]
    for ip in netns.node_addresses(cluster, name):
        argv += ["--iscsi", f"{ip}:{node['port']}", "--nvme-tcp", f"{ip}:{node['nvme_port']}"]
        if "tls_port" in node:
            argv += ["--nvme-tls", f"{ip}:{node['tls_port']}"]
    if "rdma_ip" in node:
        argv += ["--nvme-rdma", f"{node['rdma_ip']}:{node['nvme_port']}"]
    return argv


def register(cluster: Cluster, ashlar: Callable[..., Any]) -> None:
    for name in names(cluster):
        ashlar(cluster, "sdc", "add", "--name", name, "--guid", cluster.node(name)["guid"])
        ashlar(cluster, "target", "add-node", name)


def all_up(cluster: Cluster, ashlar: Callable[..., Any]) -> bool:
    return all(node["state"] == "up" for node in ashlar(cluster, "target", "list-nodes")["nodes"])
