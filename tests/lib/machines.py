# SPDX-License-Identifier: MIT
"""Dev clusters whose daemons are spread over servers, and new servers for them."""
import json
import pathlib
import uuid
from typing import Any

from lib.cluster import DevCluster
from lib.wait import wait_until

DISK_BYTES = 256 << 20
# host1, host2 and host3, each with an SDS and an MDM. The third MDM is a tie-breaker.
THREE_SERVERS = ("--servers", "--sds", "3", "--pgs", "16", "--device-size", "256MiB")
NEW_ADDRESS = "127.0.0.2"


def servers(cluster: DevCluster) -> dict[str, Any]:
    return {server["name"]: server for server in cluster.ashlar("server", "list")["servers"]}


def wait_known(cluster: DevCluster) -> None:
    """The leader asks the other MDMs for their machines in the background."""
    wait_until("the MDMs' reports", 20, lambda: not any(each["by_address"] for each in servers(cluster).values()))


def new_disk(cluster: DevCluster, name: str, size: int = DISK_BYTES) -> str:
    path = pathlib.Path(cluster.dir, name)
    path.parent.mkdir(exist_ok=True)
    with path.open("wb") as file:
        file.truncate(size)
    return str(path)


def give_token(cluster: DevCluster, kind: str, name: str) -> None:
    token = pathlib.Path(cluster.dir, name, "state", "join-token")
    token.touch(mode=0o600)
    created = cluster.ashlar("token", "create", "--kind", "sdc" if kind == "sdt" else kind, "--name", name)
    token.write_text(created["token"])


def start_like(cluster: DevCluster, old: str, new: str, kinds: tuple[str, ...] = ("sds", "mdm")) -> None:
    """Starts the server `new`, with those daemons of `old` on the same ports of another address."""
    plan = cluster.data()
    for node in [node for node in plan["nodes"].values() if node["machine"] == old and node["kind"] in kinds]:
        name = f"{node['kind']}-{new}"
        home = pathlib.Path(cluster.dir, name)
        (home / "state").mkdir(parents=True)
        plan["nodes"][name] = {key: value for key, value in node.items() if key != "reporter"} | {
            "machine": new, "ip": NEW_ADDRESS, "dir": str(home), "log": f"{home}/log", "pid": 0}
        if node["kind"] == "sdt":
            plan["nodes"][name]["guid"] = str(uuid.uuid4())
        if plan["secure"]:
            give_token(cluster, node["kind"], name)
    pathlib.Path(cluster.dir, "cluster.json").write_text(json.dumps(plan))
    cluster.control("start", new)
    wait_until(f"{new} to connect", 20, lambda: new in servers(cluster))
    cluster.env["ASHLAR_MDM"] = ",".join(f"{node['ip']}:{node['port']}" for node in plan["nodes"].values()
                                         if node["kind"] == "mdm")


def operation(cluster: DevCluster, number: int) -> dict[str, Any]:
    return cluster.ashlar("operation", "show", number)


def wait_state(cluster: DevCluster, number: int, state: str) -> dict[str, Any]:
    wait_until(f"operation {number} to stop running", 60, lambda: operation(cluster, number)["state"] != "running")
    shown = operation(cluster, number)
    assert shown["state"] == state, shown
    return shown
