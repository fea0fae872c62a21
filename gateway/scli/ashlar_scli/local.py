# SPDX-License-Identifier: MIT
"""The MDM cluster as the `ashlar` command sees it, with this host's own credentials."""
from __future__ import annotations

import json
import os
import shutil
import socket
import subprocess
import sys

from .client import Failure, Object

MODES = {"manager": "Manager", "tie-breaker": "TieBreaker"}


def ashlar(*words: str) -> Object | None:
    """None if the command is missing, or this user has no credentials."""
    program = shutil.which("ashlar", path=os.path.dirname(sys.argv[0])) or shutil.which("ashlar")
    if not program:
        return None
    done = subprocess.run([program, *words, "--json", "--timeout", "10"], stdin=subprocess.DEVNULL,
                          capture_output=True, check=False)
    return None if done.returncode else dict(json.loads(done.stdout))


def ip_of(address: str) -> str:
    return address.rpartition(":")[0].strip("[]")


def is_own(ip: str) -> bool:
    try:
        family, kind, _, _, address = socket.getaddrinfo(ip, 9, type=socket.SOCK_DGRAM)[0]
        with socket.socket(family, kind) as probe:
            probe.bind((address[0], 0))
    except OSError:
        return False
    return True


def member(mdm: Object) -> Object:
    return {"id": f"{mdm['id']:016x}", "name": mdm["name"], "role": MODES[mdm["role"]],
            "ips": [ip_of(mdm["raft_address"])], "managementIPs": [ip_of(mdm["client_address"])],
            "port": mdm["raft_address"].rpartition(":")[2], "versionInfo": "R3_6.0.0",
            "status": "Normal" if mdm["reachable"] else "Disconnected"}


def cluster(wanted_ips: list[str]) -> Object | None:
    """In the form of the REST API. As in ScaleIO only the leader's host answers, which is how Puppet finds it."""
    listing = ashlar("mdm", "list")
    system = listing and ashlar("system", "show")
    if not listing or not system:
        return None
    leader = next((member(mdm) for mdm in listing["mdms"] if mdm["state"] == "leader"), None)
    others = [member(mdm) for mdm in listing["mdms"] if mdm["state"] != "leader"]
    if not leader:
        return None
    if wanted_ips and not any(ip in m["ips"] + m["managementIPs"] for m in [leader, *others] for ip in wanted_ips):
        return None
    if not wanted_ips and not is_own(leader["managementIPs"][0]):
        raise Failure(f"Failed to connect to the MDM: the leader is {leader['name']}; log in, or ask on its host")
    good = [m for m in [leader, *others] if m["status"] == "Normal"]
    return {"name": system["name"], "master": leader, "goodNodesNum": len(good),
            "goodReplicasNum": sum(m["role"] == "Manager" for m in good),
            "clusterState": "ClusteredNormal" if len(good) > len(others) else "ClusteredDegraded",
            "slaves": [m for m in others if m["role"] == "Manager"],
            "tieBreakers": [m for m in others if m["role"] != "Manager"]}
