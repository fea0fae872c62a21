# SPDX-License-Identifier: MIT
"""The parts of tests/bench/scale about unwritten space: resyncs that copy nothing, and discards that free nothing."""
import argparse
from typing import Any

from compare_parts.place import Place, say, wait_for
from compare_parts.report import number
from lib import listings
from lib.library_io import run_ios

from .cluster import Cluster
from .objects import cpu_ms

BLOCK, GIB, TIB = 4096, 1 << 30, 1 << 40
FAR = 10 * TIB
SNAPSHOTS_PER_VOLUME = 20
DISCARDS = 200  # per open, so that its cost does not count


def thin_cluster(place: Place, args: argparse.Namespace) -> Cluster:
    return Cluster(place, args, 2, device="16GiB", pgs=256)


def add_thin_volume(cluster: Cluster) -> None:
    cluster.ashlar("pool", "set", "pool1", "--overprovision", "1000")
    cluster.volume("thin", FAR + GIB)
    run_ios(cluster, "thin", ("write", 0, BLOCK, 1))


def resync_ms(cluster: Cluster, rounds: int) -> float:
    """The CPU time of the SDS that stays while the other returns: the least of the rounds."""
    survivor, costs = cluster.pids()["sds1"], []
    for _ in range(rounds):
        cluster.control("kill", "sds2")
        wait_for("the failover", 60, lambda: cluster.ashlar("sds", "show", "sds2")["state"] == "down")
        before = cpu_ms(survivor)
        cluster.control("start", "sds2")
        cluster.ashlar("wait", "healthy", "--timeout", "600", timeout=660)
        costs.append(cpu_ms(survivor) - before)
    return min(costs)


def resyncs(place: Place, args: argparse.Namespace) -> dict[str, Any]:
    volumes = 10 if args.quick else 500
    with thin_cluster(place, args) as c:
        add_thin_volume(c)
        listings.add_volumes(c, 0, volumes)
        near = resync_ms(c, args.rounds)
        run_ios(c, "thin", ("write", FAR, BLOCK, 1))
        far = resync_ms(c, args.rounds)
        for i in range(SNAPSHOTS_PER_VOLUME):
            listings.add_snapshots(c, 0, volumes, f"s{i}")
        return {"near_ms": near, "far_ms": far, "snapshots": volumes * SNAPSHOTS_PER_VOLUME,
                "snapshots_ms": resync_ms(c, args.rounds)}


def report_resyncs(part: dict[str, Any]) -> list[str]:
    near, far, many = part["near_ms"], part["far_ms"], part["snapshots_ms"]
    return ["An empty resync: CPU time of the SDS that stayed", f"  with a block at the start: {number(near)} ms",
            f"  and one at 10 TiB: {number(far)} ms, x{number(far / near)} (target: at most 2)",
            f"  and {part['snapshots']} snapshots: {number(many)} ms, x{number(many / far)} (target: at most 2)"]


def discard_ms(cluster: Cluster, size: int) -> float:
    """The CPU time of the client and the SDSs together."""
    servers = cluster.servers().values()
    before = sum(map(cpu_ms, servers))
    client = sum(run_ios(cluster, "thin", *[("discard", GIB, size)] * DISCARDS))
    return (client + sum(map(cpu_ms, servers)) - before) / DISCARDS


def discards(place: Place, args: argparse.Namespace) -> dict[str, Any]:
    with thin_cluster(place, args) as c:
        add_thin_volume(c)
        small, large = (min(discard_ms(c, size) for _ in range(args.rounds)) for size in (10 * GIB, FAR))
    say(f"a discard of 10 TiB takes {large:.2f} ms of CPU")
    return {"small_ms": small, "large_ms": large}


def report_discards(part: dict[str, Any]) -> list[str]:
    small, large = part["small_ms"], part["large_ms"]
    return ["Discarding unwritten space through libashlar: CPU time of the client and the SDSs",
            f"  10 GiB: {number(small)} ms; 10 TiB: {number(large)} ms, x{number(large / small)} (target: at most 10)"]
