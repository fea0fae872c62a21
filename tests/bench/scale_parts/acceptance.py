# SPDX-License-Identifier: MIT
"""The part of tests/bench/scale that runs a snapshot policy and failovers under verified load, with many objects."""
import argparse
import contextlib
import glob
import pathlib
import resource
import subprocess
import time
from collections.abc import Iterator
from typing import Any

from compare_parts.place import Place, run, say, wait_for
from lib.load import Load

from .cluster import Cluster, resident_bytes

VOLUMES_PER_HOST = 10
MEASURED_ROUNDS = 3
TARGET_MS = 1000


class LoadedCluster(Cluster):
    """With what lib.load.Load needs."""

    def __init__(self, place: Place, args: argparse.Namespace) -> None:
        super().__init__(place, args, 4, mdm=3, device="8GiB", pgs=256)
        self.logs, self.servers = self.dir, []

    def __exit__(self, *details: object) -> None:
        for load in self.servers:
            load.kill()
        super().__exit__(*details)

    def leader(self) -> str:
        return next(mdm["name"] for mdm in self.ashlar("mdm", "list")["mdms"] if mdm["state"] == "leader")


def add_host(cluster: Cluster, number: int) -> None:
    cluster.ashlar("sdc", "add", f"host{number}", "--guid", f"a5000000-0000-0000-0000-{number:012x}")


@contextlib.contextmanager
def host_sessions(cluster: Cluster, first: int, end: int) -> Iterator[None]:
    """The hosts, which add_host() has added, are registered meanwhile."""
    def registered() -> bool:
        connected = {sdc["name"] for sdc in cluster.ashlar("sdc", "list")["sdcs"] if sdc["connected_from"]}
        return connected >= {f"host{i}" for i in range(first, end)}

    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    with subprocess.Popen([f"{cluster.bin}/ashlar-many-hosts", str(first), str(end)], env=cluster.env,
                          stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as hosts:
        try:
            wait_for("the hosts to register", 120, registered)
            yield
            wait_for("the hosts to be still registered", 120, registered)
        finally:
            hosts.kill()


def has_failed_over(cluster: LoadedCluster, victim: str) -> bool:
    """Only a leader answers these."""
    if victim.startswith("sds"):
        return bool(cluster.ashlar("sds", "show", victim)["state"] == "down")
    return not cluster.run("sds", "list").returncode and cluster.leader() != victim


def stall_ms(cluster: LoadedCluster, victim: str) -> float:
    """The longest I/O from before the kill until the daemon is back and the cluster is healthy."""
    load = Load(cluster, "load", seed=1, qd="4")
    cluster.control("kill", victim)
    wait_for("the failover", 60, lambda: has_failed_over(cluster, victim))
    load.progress("I/O after the kill")
    cluster.control("start", victim)
    cluster.ashlar("wait", "healthy", "--timeout", "600", timeout=660)
    return load.end()["max_ms"]


def stalls(cluster: LoadedCluster) -> dict[str, float]:
    return {"sds": stall_ms(cluster, "sds2"), "mdm": stall_ms(cluster, cluster.leader())}


def run_policy(cluster: LoadedCluster, every: str, rounds: int) -> None:
    """Until it has made `rounds` in all. The short interval stands for an hour."""
    cluster.ashlar("snapshot-policy", "set", "hourly", "--every", every, "--paused", "off")
    while policy(cluster)["rounds"] < rounds:
        made = policy(cluster)["rounds"]
        wait_for("the policy's next round", 120, lambda: time.sleep(1) or policy(cluster)["rounds"] > made)
    cluster.ashlar("snapshot-policy", "set", "hourly", "--paused", "on")


def policy(cluster: LoadedCluster) -> dict[str, Any]:
    return cluster.ashlar("snapshot-policy", "list")["snapshot_policies"][0]


def expired_holds(cluster: LoadedCluster) -> int:
    return sum(pathlib.Path(log).read_bytes().count(b"the write hold expired")
               for log in glob.glob(f"{cluster.dir}/**/*.log", recursive=True))


def acceptance(place: Place, args: argparse.Namespace) -> dict[str, Any]:
    """A tenth of the volumes, and the one under load, are in the policy. Its measured rounds also expire snapshots."""
    hosts, depth = (10, 3) if args.quick else (1000, 35)
    with LoadedCluster(place, args) as c:
        c.volume("load", "64MiB")
        found: dict[str, Any] = {"hosts": hosts, "empty_stall_ms": stalls(c)}
        c.ashlar("snapshot-policy", "create", "hourly", "--every", "1h", "--keep", depth, "--paused")
        c.ashlar("snapshot-policy", "add-volume", "hourly", "load")
        for i in range(hosts):
            add_host(c, i)
            first = i * VOLUMES_PER_HOST
            run(f"{c.bin}/ashlar-many-volumes", "pool1", f"host{i}", str(first), str(first + VOLUMES_PER_HOST), "16",
                env=c.env)
            c.ashlar("snapshot-policy", "add-volume", "hourly", f"many{first}")
        run_policy(c, "1s", depth)
        say(f"{hosts} hosts, {hosts * VOLUMES_PER_HOST} volumes and {policy(c)['snapshots']} snapshots")
        with host_sessions(c, 0, hosts):
            before, holds, load = policy(c), expired_holds(c), Load(c, "load", seed=2, qd="4")
            run_policy(c, "2s" if args.quick else "20s", before["rounds"] + MEASURED_ROUNDS)
            wait_for("the merges", 600, lambda: time.sleep(1) or not c.ashlar("snapshot", "merges")["merges"])
            after = policy(c)
            found |= {"policy_stall_ms": load.end()["max_ms"], "expired_holds": expired_holds(c) - holds,
                      "missed_rounds": after["failures"] - before["failures"], "snapshots": after["snapshots"],
                      "rounds": after["rounds"] - before["rounds"],
                      "mdm_rss_bytes": resident_bytes(c.pids()[c.leader()]), "stall_ms": stalls(c)}
    return found


def report_acceptance(part: dict[str, Any]) -> list[str]:
    lines = [f"Under verified load, with {part['hosts']} hosts, {part['hosts'] * VOLUMES_PER_HOST} volumes and "
             f"{part['snapshots']} snapshots; the MDM leader has {part['mdm_rss_bytes'] >> 20} MiB",
             f"  {part['rounds']} rounds of the policy: {part['expired_holds']} expired holds (target: none), "
             f"{part['missed_rounds']} missed rounds, longest I/O {part['policy_stall_ms']:.0f} ms"]
    return lines + [f"  kill of {what}: longest I/O {part['stall_ms'][key]:.0f} ms, in the empty cluster "
                    f"{part['empty_stall_ms'][key]:.0f} ms (target: at most {TARGET_MS} ms more)"
                    for key, what in (("sds", "an SDS"), ("mdm", "the MDM leader"))]
