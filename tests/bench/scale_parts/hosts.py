# SPDX-License-Identifier: MIT
"""The part of tests/bench/scale that creates volumes while more and more hosts are registered."""
import argparse
import statistics
import time
from typing import Any

from compare_parts.place import Place, Refused, say
from compare_parts.report import number
from lib.access import Connection

from .acceptance import add_host, host_sessions
from .cluster import Cluster
from .objects import cpu_ms

CREATIONS = 31
PAUSE_SECONDS = 0.01


class OneMdm(Cluster):
    def leader(self) -> str:
        return "mdm1"


def creation_ms(cluster: Cluster, mdm: Connection, name: str) -> float:
    """Without the CLI, whose queries would cost more than the command. The pause lets the MDM push its maps."""
    pid = cluster.pids()["mdm1"]
    before = cpu_ms(pid)
    reply = mdm.call(admin={"pool": "pool1", "command": {"volume_add": {"name": name, "size": 1 << 20, "thin": True}}})
    if reply.error.code:
        raise Refused(reply.error.message)
    time.sleep(PAUSE_SECONDS)
    mdm.call(ping={})
    return cpu_ms(pid) - before


def hosts(place: Place, args: argparse.Namespace) -> dict[str, Any]:
    volumes, counts, rows = 100 if args.quick else 10000, (3, 30 if args.quick else 300), []
    with OneMdm(place, args, 2, device="4GiB", pgs=256) as c:
        c.more_volumes(0, volumes)
        for i in range(counts[-1]):
            add_host(c, i)
        mdm = Connection(c, None)
        for count in counts:
            with host_sessions(c, 0, count):
                costs = [creation_ms(c, mdm, f"new{count}-{i}") for i in range(CREATIONS)]
            rows.append({"hosts": count, "mdm_ms": statistics.median(costs)})
            say(f"{count} hosts: {rows[-1]['mdm_ms']:.2f} ms on the MDM")
        mdm.socket.close()
    return {"volumes": volumes, "rows": rows, "ratio": rows[1]["mdm_ms"] / rows[0]["mdm_ms"]}


def report_hosts(part: dict[str, Any]) -> list[str]:
    lines = [f"Creating a volume beside {part['volumes']} mapped ones: CPU time", f"  {'hosts':>8}{'MDM ms':>10}"]
    lines += [f"  {row['hosts']:>8}{number(row['mdm_ms']):>10}" for row in part["rows"]]
    return lines + [f"  MDM: x{number(part['ratio'])} (target: at most 2)"]
