# SPDX-License-Identifier: MIT
"""The replication daemons of a dev cluster, and the paired second cluster of --replication."""
import os
import subprocess

from . import security
from .state import Cluster, Refused

KIND = "sdr"
PORT_OFFSET = 51
DAEMONS = 2
PEER_DIR = "peer"


def add(cluster: Cluster, count: int) -> None:
    """Adds the nodes, without starting them."""
    for i in range(count):
        directory = os.path.join(cluster.dir, f"{KIND}{i + 1}")
        cluster.nodes[f"{KIND}{i + 1}"] = {"kind": KIND, "ip": cluster.node("mdm1")["ip"], "pid": 0, "dir": directory,
                                           "port": cluster.data["base_port"] + PORT_OFFSET + i,
                                           "log": f"{directory}/log"}


def command(cluster: Cluster, name: str) -> list[str]:
    node = cluster.node(name)
    return [os.path.join(cluster.data["bin"], "ashlar-sdr"), "--name", name, "--state-dir", f"{node['dir']}/state",
            "--listen", f"{node['ip']}:{node['port']}", "--mdm", cluster.mdm_list()]


def environment(cluster: Cluster) -> dict[str, str]:
    return {"ASHLAR_BACKUP_DIR": os.path.join(cluster.dir, "backup")}


def peer_of(cluster: Cluster) -> Cluster:
    return Cluster(os.path.join(cluster.dir, PEER_DIR))


def run(cluster: Cluster, *argv: str, stdin: str = "") -> str:
    env = dict(os.environ, ASHLAR_MDM=cluster.mdm_list(), **security.environment(cluster))
    done = subprocess.run([f"{cluster.data['bin']}/ashlar", *argv], env=env, input=stdin, capture_output=True,
                          text=True, timeout=60, check=False)
    if done.returncode:
        raise Refused(f"ashlar {' '.join(argv)}: {done.stderr.strip()}")
    return done.stdout


def has_active_daemon(cluster: Cluster) -> bool:
    return "active" in run(cluster, "replication", "daemons")


def pair(cluster: Cluster, peer: Cluster) -> None:
    """The second cluster is called "dr", and knows the first as "main"."""
    run(cluster, "peer", "add", "dr", stdin=run(peer, "peer", "token", "--name", "main"))
