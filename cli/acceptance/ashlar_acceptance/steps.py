# SPDX-License-Identifier: MIT
"""Each step runs existing commands, and passes their JSON to a judge."""
from __future__ import annotations

import time

from . import host, judge
from .cluster import HANG_S, SIZES, Site
from .model import MIB, Json, Outcome, not_run, size_text

RETESTS = 5
SATURATION_S = 600
MAX_STALL_S = 60
PATIENCE_S = 1200


def hosts(site: Site) -> Outcome:
    tool = site.tool
    tool.doing("checking this host, the agents and the disks")
    checks = tool.run("host check")
    if not checks.has("checks"):
        raise checks
    return judge.hosts(site.names, checks.data["checks"], tool.rows("server agents", "agents"),
                       tool.rows("disk list", "disks", "--timeout", 120), site.first_devices, tool.get("status"))


def no_rdma() -> Outcome:
    return not_run("no SDS offers RDMA" + (", although this host has an adapter" if host.has_adapter() else ""))


def measure_pair(site: Site, transport: str, source: str, target: str) -> Json:
    reply = site.tool.run("network test", "--transport", transport, "--from", source, "--to", target)
    if not reply.has("paths"):
        raise reply
    return reply.data["paths"]


def retest(site: Site, transport: str, path: Json, reference: Json) -> None:
    """Sets `slower_than` if the path is slow in every one of several measurements. A path that fails one has failed."""
    own, other = [path["bytes_per_second"]], [reference["bytes_per_second"]]
    while len(own) <= RETESTS and judge.stays_slow(own, other):
        for subject, speeds in ((path, own), (reference, other)):
            rows = [row for row in measure_pair(site, transport, subject["from"], subject["to"])
                    if row["address"] == subject["address"]]
            if rows and rows[0]["result"] != "ok":
                subject.update(rows[0])
                return
            speeds += [row["bytes_per_second"] or 0 for row in rows] or [0]
    path["bytes_per_second"] = max(own)
    path["slower_than"] = min(other) if judge.stays_slow(own, other) else None


def network(site: Site, transport: str) -> Outcome:
    if transport == "rdma" and not site.offers_rdma:
        return no_rdma()
    places = {row["name"]: row["site"] for row in site.tool.rows("fault-set list", "fault_sets")}
    pairs = [(source, target) for source in site.sdss for target in site.sdss if source is not target]
    # An address that offers no RDMA is a network for TCP, unless its SDS has no other.
    for_rdma = {row["address"] for row in site.addresses if "rdma" in row["transports"]}
    equipped = {row["sds"] for row in site.addresses if row["address"] in for_rdma}
    paths = []
    site.tool.doing("testing each pair of SDSs in both directions")
    for source, target in pairs:
        apart = (host.ip_of(source["address"]) != host.ip_of(target["address"]),
                 places.get(source["fault_set"]) != places.get(target["fault_set"]))
        paths += [{**path, "kind": (index, *apart)}
                  for index, path in enumerate(measure_pair(site, transport, source["name"], target["name"]))
                  if transport == "tcp" or path["address"] in for_rdma or target["name"] not in equipped]
        site.tool.progress()
    for path, reference in judge.slow_suspects(paths):
        if path["result"] == reference["result"] == "ok":
            retest(site, transport, path, reference)
    return judge.network(site.names, transport, paths) if pairs else not_run("the pool has only one SDS")


def data(site: Site, transport: str) -> Outcome:
    if transport == "rdma" and not site.offers_rdma:
        return no_rdma()
    if transport == "rdma" and not host.has_adapter():
        return not_run("this host has no RDMA adapter")
    # With the transport rdma, I/O would wait for ever on a broken fabric.
    mode = "auto" if transport == "rdma" else "tcp"
    overloaded = site.overload_watch()
    runs = [site.load_size(block, depth, "--transport", mode) for block, depth in SIZES]
    return judge.data(transport, runs, overloaded())


def saturation(site: Site) -> Outcome:
    tool, seconds = site.tool, site.options.get("saturation") or (15 if site.quick else SATURATION_S)
    last = max((event["seq"] for event in tool.rows("event list", "events", "--limit", 1)), default=0)
    overloaded, seen = site.overload_watch(), {}

    def look() -> None:
        reply = tool.run("status")
        for reason in reply.data["reason_details"] if reply.has("reason_details") else ():
            seen[reason["code"], reason.get("object")] = reason

    tool.doing(f"filling {size_text(site.size)}, then {seconds} s at queue depth 256")
    run = site.load(4096, 256, seconds, site.size, "--transport", "auto", "--samples", min(max(4 * seconds, 10), 300),
                    each_second=look)
    events = tool.rows("event list", "events", "--after", last, "--limit", 10000)
    outcome = judge.saturation(site.names, run, [*seen.values(), *tool.get("status")["reason_details"], *events],
                               overloaded())
    if seconds < SATURATION_S:
        outcome.gaps.append(f"Sustained load: it lasted {seconds} s, not {SATURATION_S} s")
    return outcome


def drill(site: Site, kind: str) -> Outcome:
    tool = site.tool
    device = max(site.devices(), key=lambda row: int(row["copies"] or 0))
    fault_set = next((sds["fault_set"] for sds in site.sdss if sds["name"] == device["sds"]), None)
    kind, noun, target = ("device", "device", device["name"]) if kind == "device" else \
        ("fault-set", "fault set", fault_set) if fault_set else ("sds", "SDS", device["sds"])
    patience = 120 if site.quick else PATIENCE_S
    tool.doing("waiting for a healthy cluster")
    if tool.run("wait healthy", "--timeout", patience, limit_s=patience + HANG_S).code:
        return not_run("the cluster is not healthy, so a drill could lose data")
    overloaded = site.overload_watch()
    tool.doing(f"silencing {noun} {target} under load")
    short = ("--outage", 3, "--before", 2) if site.quick else ("--before", 15)
    reply = tool.run("drill run", kind, target, "--builtin", *site.in_pool, *short, "--patience", PATIENCE_S, "--size",
                     min(site.size // 2, 256 * MIB), "--max-stall", MAX_STALL_S, limit_s=3 * PATIENCE_S)
    if not reply.has("verdict") and not reply.hung and overloaded():
        return not_run(judge.OVERLOADED.format("the drill was refused"), detail=reply.detail())
    if not reply.has("verdict"):
        raise reply
    outcome = judge.drill(site.names, noun, target, reply.data, overloaded())
    if site.quick and kind == "device":
        outcome.gaps.append("Rebuilds: the quick drills are too short to need one")
    return outcome


def scrub(site: Site) -> Outcome:
    tool = site.tool
    if site.filled < site.size:
        tool.doing(f"filling {size_text(site.size)}")
        site.load(MIB, 8, 1, site.size)
    tool.doing("scrubbing")
    before = now = tool.get("scrub show", *site.in_pool, "--fresh", "--timeout", 120)
    tool.get("scrub start", *site.in_pool)
    done, deadline = None, time.monotonic() + HANG_S
    while time.monotonic() < deadline:
        tool.pause()
        now = tool.get("scrub show", *site.in_pool)
        if now["state"] == "scheduled" and (now["rounds"] or 0) > (before["rounds"] or 0):
            break
        if any(device["state"] == "failed" for device in site.devices()):
            break
        if now["done_bytes"] != done:
            done, deadline = now["done_bytes"], time.monotonic() + HANG_S
    devices = site.devices("--fresh", "--timeout", "120")
    after = tool.get("scrub show", *site.in_pool)
    return judge.scrub(site.names, before, after, site.first_devices, devices, site.size)
