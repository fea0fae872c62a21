# SPDX-License-Identifier: MIT
"""The parts of tests/bench/scale about many volumes and snapshots: waiting merges, and lists."""
import argparse
import resource
import subprocess
import time
from typing import Any

from compare_parts.place import Place, Refused, say, wait_for
from compare_parts.report import number
from lib import listings

from .cluster import Cluster, thread_usage

SHOWS = (("volume", "show", "many0"), ("snapshot", "show", "many0-s0"), ("pool", "show", "pool1"),
         ("sds", "show", "sds1"), ("sdc", "show", "sdc1"), ("status",))


def cpu_ms(pid: int) -> float:
    return sum(spent for spent, _ in thread_usage(pid).values()) / 1e6


# ---------------------------------------------------------------- waiting merges


def all_wait(cluster: Cluster, count: int) -> bool:
    return [merge["state"] for merge in cluster.ashlar("snapshot", "merges")["merges"]] == ["waiting"] * count


def merges(place: Place, args: argparse.Namespace) -> dict[str, Any]:
    """One of three SDSs is down and not rebuilt, so the merge after each deleted snapshot waits."""
    counts, seconds, rows = (10, 100 if args.quick else 1000), 2 if args.quick else 10, []
    with Cluster(place, args, 3, device="4GiB", pgs=256 if args.quick else 4096) as c:
        c.ashlar("pool", "set", "pool1", "--rebuild-grace", "1h")
        listings.add_volumes(c, 0, counts[1])
        groups = listings.add_snapshots(c, 0, counts[0], "s0") + listings.add_snapshots(c, counts[0], counts[1], "s0")
        c.control("kill", "sds3")
        wait_for("the failover", 60, lambda: c.ashlar("sds", "show", "sds3")["state"] == "down")
        for count, group in zip(counts, groups):
            c.ashlar("snapshot", "delete", "--group", group)
            wait_for(f"{count} waiting merges", 60, lambda: all_wait(c, count))
            pids = {name: pid for name, pid in c.pids().items() if name in ("mdm1", "sds1")}
            before, begin = {name: cpu_ms(pid) for name, pid in pids.items()}, time.monotonic()
            time.sleep(seconds)
            rates = {name: (cpu_ms(pid) - before[name]) / (time.monotonic() - begin) for name, pid in pids.items()}
            rows.append({"merges": count, "mdm_ms_per_s": rates["mdm1"], "sds_ms_per_s": rates["sds1"]})
            say(f"{count} waiting merges: {rows[-1]['mdm_ms_per_s']:.1f} ms/s on the MDM")
    return {"rows": rows, "ratio": rows[1]["mdm_ms_per_s"] / rows[0]["mdm_ms_per_s"]}


def report_merges(part: dict[str, Any]) -> list[str]:
    lines = ["Waiting merges: CPU time of the idle daemons", f"  {'merges':>8}{'MDM ms/s':>10}{'SDS ms/s':>10}"]
    lines += [f"  {row['merges']:>8}{number(row['mdm_ms_per_s']):>10}{number(row['sds_ms_per_s']):>10}"
              for row in part["rows"]]
    return lines + [f"  MDM: x{number(part['ratio'])} (target: at most 2)"]


# ---------------------------------------------------------------- lists


def children_ms() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return (usage.ru_utime + usage.ru_stime) * 1000


def command_ms(cluster: Cluster, command: tuple[str, ...], rounds: int) -> float:
    """The CPU time of the CLI and the MDM together: the least of the rounds, since other work only adds to it."""
    mdm, costs = cluster.pids()["mdm1"], []
    for _ in range(rounds):
        before = children_ms() + cpu_ms(mdm)
        p = subprocess.run([f"{cluster.bin}/ashlar", *command, "--json", "--timeout", "120"], env=cluster.env,
                           text=True, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, check=False)
        costs.append(children_ms() + cpu_ms(mdm) - before)
        if p.returncode:
            raise Refused(f"ashlar {' '.join(command)}: {p.stderr.strip()}")
    return min(costs)


def lists(place: Place, args: argparse.Namespace) -> dict[str, Any]:
    """Every list and some objects, at two sizes. A tenth of the volumes has snapshots."""
    sizes, depth, there = (20, 200) if args.quick else (1000, 10000), 3 if args.quick else 35, 0
    costs: dict[str, list[float]] = {}
    with Cluster(place, args, 2, device="4GiB", pgs=256) as c:
        commands = [*(verb for verb in listings.verbs(c) if verb[1] != "show" and not c.run(*verb).returncode), *SHOWS]
        for size in sizes:
            listings.add_volumes(c, there, size)
            for i in range(depth):
                listings.add_snapshots(c, there // 10, size // 10, f"s{i}")
            there = size
            for command in commands:
                costs.setdefault(" ".join(command[:2]), []).append(command_ms(c, command, args.rounds))
            say(f"{size} volumes: `volume list` takes {costs['volume list'][-1]:.0f} ms of CPU")
    return {"objects": [size + size // 10 * depth for size in sizes], "cpu_ms": costs,
            "worst_ratio": max(large / small for small, large in costs.values())}


def report_lists(part: dict[str, Any]) -> list[str]:
    small, large = part["objects"]
    lines = ["Lists: CPU time of the CLI and the MDM in ms, by the number of volumes and snapshots",
             f"  {'':26}{small:>9}{large:>9}{'x':>7}"]
    lines += [f"  {name:26}{number(a):>9}{number(b):>9}{number(b / a):>7}"
              for name, (a, b) in part["cpu_ms"].items()]
    return lines + [f"  worst: x{number(part['worst_ratio'])} (target: at most 12)"]
