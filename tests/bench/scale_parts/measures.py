# SPDX-License-Identifier: MIT
"""The parts of tests/bench/scale. Each takes a place and the arguments, and returns what goes into the JSON."""
import os
import statistics
import time

from compare_parts.place import Refused, say, run

from . import acceptance, hosts, objects, space
from .cluster import Cluster

GROUP = "/sys/fs/cgroup/blkio"
TIB = 1 << 40
VOLUME_MIB = 256
DEPTH = 32  # of loads, for each server where there are more and more
COSTS = {"read": "randread", "write": "randwrite"}


# ---------------------------------------------------------------- servers


class Limits:
    """What disks may do for all processes that are taken in. The kernel counts reads and writes apart."""

    def __init__(self, disks, pids):
        if not os.path.exists(os.path.join(GROUP, "blkio.throttle.read_bps_device")):
            raise Refused(f"the disks are limited by the cgroup controller blkio (version 1), which is not at {GROUP}")
        self.group = os.path.join(GROUP, "ashlar-scale")
        os.makedirs(self.group, exist_ok=True)
        devices = [os.stat(disk).st_rdev for disk in disks]
        self.disks = [f"{os.major(d)}:{os.minor(d)}" for d in devices]
        for pid in pids:
            self.write("cgroup.procs", pid)

    def write(self, name, value):
        with open(os.path.join(self.group, name), "w", encoding="ascii") as f:
            f.write(str(value))

    def set(self, what, value):
        """@what: 'iops' or 'bps'; 0: none."""
        for side in ("read", "write"):
            for disk in self.disks:
                self.write(f"blkio.throttle.{side}_{what}_device", f"{disk} {value}")

    def end(self):
        """The processes must have ended."""
        os.rmdir(self.group)


DISK_IOPS, DISK_BPS = 1000, 48 << 20


def with_servers(place, args, count):
    disks = [place.disk(f"disk{count}-{i}", 1 << 30, sparse=True) for i in range(count)]
    limits, found = None, {"sds": count}
    try:
        with Cluster(place, args, count, pgs=256, disks=disks) as c:
            limits = Limits(disks, c.servers().values())
            c.fill(VOLUME_MIB)
            for what, value, block, depth in (("iops", DISK_IOPS, "4k", DEPTH), ("bps", DISK_BPS, "1MiB", 4)):
                limits.set(what, value)
                for side, kind in COSTS.items():
                    run = c.load(kind, block, depth * count, args.seconds)
                    found[f"{side}_{'iops' if what == 'iops' else 'mb_per_s'}"] = run["iops" if what == "iops" else "mb_per_s"]
                limits.set(what, 0)
    finally:
        if limits:
            limits.end()
    return found


def servers(place, args):
    """Disks that are slower than the processors: what more servers bring."""
    if os.geteuid():
        raise Refused("loop devices and their limits need root")
    rows = []
    for count in (2, 4) if args.quick else (2, 4, 8):
        rows.append(with_servers(place, args, count))
        say(f"{count} SDSs: {rows[-1]['read_iops']:.0f} reads, {rows[-1]['write_iops']:.0f} writes a second")
        place.clean()
    for row in rows:
        row["factor"] = {key: row[key] / rows[0][key] for key in rows[0] if key not in ("sds", "factor")}
    return {"disk_iops": DISK_IOPS, "disk_bytes_per_s": DISK_BPS, "rows": rows}


# ---------------------------------------------------------------- costs


def cost(cluster, args):
    """Of 4k I/Os on one volume: medians of the rounds, and how far these were apart. What the client takes to begin, and for the
    map, is not for the I/Os: a load that ends at once tells it."""
    found, start = {}, cluster.load("randread", "4k", DEPTH, 0)["cpu_s"]
    for side, kind in COSTS.items():
        runs = [cluster.load(kind, "4k", DEPTH, args.seconds) for _ in range(args.rounds)]
        costs = [max(r["cpu_s"] - start, 0.01) * 1e6 / r["ops"] for r in runs]
        found[side] = {"iops": statistics.median(r["iops"] for r in runs), "cpu_us": statistics.median(costs),
                       "spread_percent": 100 * (max(costs) - min(costs)) / statistics.median(costs)}
    return found


def told(name, value, row):
    say(f"{value} {name}: " + ", ".join(f"{row[s]['cpu_us']:.1f} us of CPU for a {s}" for s in COSTS))
    return row


def volumes(place, args):
    """One cluster that gets more and more volumes, all mapped to the client; one of them is under load."""
    rows, there = [], 1
    with Cluster(place, args, 2, device="4GiB") as c:  # volumes may be promised ten times what the pool can hold
        c.fill(VOLUME_MIB)
        for count in (1, 100) if args.quick else (1, 1000, 10000):
            before, begin = c.resident(), time.monotonic()
            if count > there:
                c.more_volumes(there, count)
            grown = {name: size - before[name] for name, size in c.resident().items()}
            made = {"added": count - there, "seconds": time.monotonic() - begin, "mdm_bytes": grown["mdm1"], "sds_bytes": grown["sds1"]}
            begin = time.monotonic()
            run(f"{c.bin}/ashlar", "volume", "list", env=c.env)
            made["list_seconds"] = time.monotonic() - begin
            there = count
            rows.append(told("volumes", count, {"value": count, "made": made, **cost(c, args)}))
    return {"rows": rows}


def groups(place, args):
    rows = []
    for count in (16, 1024) if args.quick else (16, 1024, 65536):
        with Cluster(place, args, 2, pgs=count) as c:
            c.fill(VOLUME_MIB)
            rows.append(told("placement groups", count, {"value": count, **cost(c, args)}))
    return {"rows": rows}


def devices(place, args):
    rows = []
    for size in ("1GiB", "64GiB") if args.quick else ("1GiB", "10TiB"):
        with Cluster(place, args, 2, device=size) as c:
            c.fill(VOLUME_MIB)
            rows.append(told("devices", size, {"value": size, "sds_rss_bytes": c.resident()["sds1"], **cost(c, args)}))
    return {"rows": rows}


# ---------------------------------------------------------------- memory, idleness


def memory(place, args):
    """Of a server with four sparse devices, beside one with four of the smallest: the rest is not for the devices."""
    found, size = {}, "64GiB" if args.quick else "1TiB"
    for name, device in (("small", "256MiB"), ("large", size)):
        with Cluster(place, args, 2, devices=4, device=device) as c:
            found[name] = c.resident()["sds1"]
    tib = 4 * (64 / 1024 if args.quick else 1)
    return {"device": size, "devices": 4, "rss_bytes": found["large"], "rss_small_bytes": found["small"],
            "bytes_per_tib": (found["large"] - found["small"]) / tib}


def idle(place, args):
    with Cluster(place, args, 4, mdm=3) as c:
        time.sleep(1 if args.quick else 5)  # what a start leaves to be done
        seconds = 2 if args.quick else 20
        found = c.usage(seconds)
    return {"seconds": seconds, "daemons": found, "cpu_percent": sum(d["cpu_percent"] for d in found.values())}


PARTS = {"sds": servers, "volumes": volumes, "pgs": groups, "devices": devices, "memory": memory, "idle": idle,
         "merges": objects.merges, "lists": objects.lists, "hosts": hosts.hosts, "resyncs": space.resyncs,
         "discards": space.discards, "acceptance": acceptance.acceptance}
