# SPDX-License-Identifier: MIT
"""Restarts a target node with an RDMA portal, and later without it. The fault is named "rdma".

No adapter has the address, so the portal stays down through the other faults. tests/vm does I/O through RDMA portals.
"""
import json
import pathlib
from typing import Any

from engine import Soak, action
from features import targets
from lib import nvme_tcp as nvme

ADDRESS = "192.0.2.1"


def portals(soak: Soak, name: str) -> Any:
    return next(node["nvme_rdma_portals"] for node in soak.query("target", "list-nodes")["nodes"]
                if node["name"] == name)


def restart(soak: Soak, name: str, with_portal: bool) -> None:
    soak.cluster.control("stop", name)
    plan = soak.cluster.data()
    node = plan["nodes"][name]
    if with_portal:
        node["rdma_ip"] = ADDRESS
    else:
        del node["rdma_ip"]
    pathlib.Path(soak.cluster.dir, "cluster.json").write_text(json.dumps(plan), "utf-8")
    soak.start(name)
    soak.wait_equal(f"the RDMA portals of {name}", lambda: portals(soak, name),
                    [f"{ADDRESS}:{node['nvme_port']}"] if with_portal else [], "state")
    soak.wait("every target node to be up", lambda: targets.all_up(soak))


@action(0.7, when=lambda soak: not {"sdt", "rdma"} & soak.faults.keys(), fault=True)
def add_portal(soak: Soak) -> None:
    name = soak.rng.choice(soak.daemons("sdt"))

    def end() -> None:
        soak.end("sdt")
        restart(soak, name, with_portal=False)
        soak.wait("the warning to end", lambda: not soak.reasons("TARGET_RDMA_PORTAL_DOWN"), "state")
    restart(soak, name, with_portal=True)
    soak.begin("rdma", end, reported=("TARGET_RDMA_PORTAL_DOWN", "TARGET_NODE_DOWN"))
    if targets.running(soak):
        offered = nvme.discover(targets.show(soak)["urls"][0], targets.HOSTS[0])
        soak.expect(ADDRESS not in str(offered), "state", f"discovery offers a portal that is down: {offered}")
        soak.state[targets.NAME].verify()
