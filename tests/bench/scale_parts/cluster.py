# SPDX-License-Identifier: MIT
"""A dev cluster that is measured: loads on it, and what its processes take."""
import json
import os
import subprocess
import time

from compare_parts.place import Refused, run
from lib import devcluster

TICKS = os.sysconf("SC_CLK_TCK")
PORT = 25600
SPIN_US = "50"


def cpu_seconds(pid):
    """Of all its threads, those that have ended too."""
    with open(f"/proc/{pid}/stat", encoding="utf-8") as f:
        fields = f.read().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / TICKS


def thread_usage(pid):
    """Thread -> (nanoseconds on a processor, times it went to sleep). Finer than clock ticks: an idle process takes few."""
    found = {}
    for thread in os.listdir(f"/proc/{pid}/task"):
        try:
            with open(f"/proc/{pid}/task/{thread}/schedstat", encoding="ascii") as f:
                spent = int(f.read().split()[0])
            with open(f"/proc/{pid}/task/{thread}/status", encoding="utf-8") as f:
                slept = next(int(line.split()[1]) for line in f if line.startswith("voluntary_ctxt_switches"))
        except (FileNotFoundError, ProcessLookupError):
            continue  # it has just ended
        found[thread] = (spent, slept)
    return found


def resident_bytes(pid):
    with open(f"/proc/{pid}/status", encoding="utf-8") as f:
        return next(int(line.split()[1]) * 1024 for line in f if line.startswith("VmRSS"))


class Cluster(devcluster.Cluster):
    """With `with`: it is taken down at the end. @disks: paths for the servers' devices; else files of @device."""

    def __init__(self, place, args, sds, *, mdm=1, devices=1, device="1GiB", pgs=1024, disks=()):
        super().__init__(place.path("ashlar"), args.bin)
        for i, disk in enumerate(disks):
            os.makedirs(os.path.join(self.dir, f"sds{i + 1}"))
            os.symlink(disk, os.path.join(self.dir, f"sds{i + 1}", "dev1.img"))
        try:
            self.up("--mdm", mdm, "--sds", sds, "--devices", devices, "--device-size", device, "--pgs", pgs, "--base-port", PORT)
        except AssertionError as e:
            raise Refused(str(e)) from e

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.down()

    def servers(self):
        return {name: pid for name, pid in self.pids().items() if name.startswith("sds")}

    def fill(self, mib):
        """The one that is under load, written in full: what is there has to be read."""
        self.volume("load", f"{mib}MiB")
        self.load("write", "1MiB", 8, 1, "--fill")

    def more_volumes(self, first, end):
        """Small ones, mapped to the same client."""
        run(f"{self.bin}/ashlar-many-volumes", "pool1", "sdc1", str(first), str(end), "64", env=self.env, seconds=300)

    def load(self, kind, block, depth, seconds, *more):
        """How many I/Os, IOPS, MB/s, and the processor seconds of the client and all servers."""
        argv = [f"{self.bin}/ashlar-load", "--volume", "load", "--rw", kind, "--bs", block, "--qd", str(depth), "--runtime", str(seconds),
                "--spin", SPIN_US, "--json", *more]
        before = sum(map(cpu_seconds, self.pids().values())), os.times()
        try:
            p = subprocess.run(argv, env=self.env, capture_output=True, text=True, timeout=120 + seconds, check=False)
        except FileNotFoundError as e:
            raise Refused(f"{argv[0]} is not built; build with: cmake --build build") from e
        except subprocess.TimeoutExpired as e:
            raise Refused(f"a load ({kind}, {block}) did not end") from e
        if p.returncode or (seconds and not json.loads(p.stdout)["ops"]):
            raise Refused(f"a load ({kind}, {block}) failed: {p.stderr.strip()[-600:]}")
        after = sum(map(cpu_seconds, self.pids().values())), os.times()
        found = json.loads(p.stdout)
        client = sum(getattr(after[1], key) - getattr(before[1], key) for key in ("children_user", "children_system"))
        return {"ops": found["ops"], "iops": found["iops"], "mb_per_s": found["iops"] * found["bs"] / 1e6,
                "cpu_s": after[0] - before[0] + client}

    def resident(self):
        return {name: resident_bytes(pid) for name, pid in self.pids().items()}

    def usage(self, seconds):
        """Share of one processor in percent, and wake-ups a second, of each daemon, while nothing is asked of it."""
        before, begin = {name: thread_usage(pid) for name, pid in self.pids().items()}, time.monotonic()
        time.sleep(seconds)
        after, spent = {name: thread_usage(pid) for name, pid in self.pids().items()}, time.monotonic() - begin
        found = {}
        for name, threads in after.items():
            grown = [[end - start for end, start in zip(use, before[name].get(thread, (0, 0)))] for thread, use in threads.items()]
            found[name] = {"cpu_percent": sum(g[0] for g in grown) / spent / 1e7, "wakeups_per_s": sum(g[1] for g in grown) / spent}
        return found
