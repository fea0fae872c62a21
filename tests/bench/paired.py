# SPDX-License-Identifier: MIT
"""Alternates a load between two volumes or dev clusters, and prints medians of the paired ratios."""
import argparse
import contextlib
import pathlib
import statistics
import tempfile

from lib.devcluster import Cluster
from lib.env import BIN


def reactor_threads(pid):
    """Helper threads come and go, and inherit the name of their reactor."""
    first = {}
    for task in pathlib.Path(f"/proc/{pid}/task").iterdir():
        with contextlib.suppress(OSError):
            first.setdefault((task / "comm").read_text(), task)
    return [task for name, task in first.items() if name.startswith(("ashlar-sds", "reactor-"))]


class Side(Cluster):
    def __init__(self, stack, args, binaries, port, *shape):
        directory = stack.enter_context(tempfile.TemporaryDirectory(dir=args.dir, prefix="ashlar-bench-"))
        super().__init__(directory, pathlib.Path(binaries).resolve())
        self.args = args
        self.up("--mdm", 1, "--pgs", 128, "--base-port", port, *shape)
        stack.callback(self.down)
        self.reactors = [task for name, pid in self.pids().items() if name.startswith("sds")
                         for task in reactor_threads(pid)]

    def add_volume(self, name):
        self.volume(name, f"{self.args.mib}MiB")
        self.load(name, "--fill")

    def reactor_cpu_ns(self):
        return [int((task / "schedstat").read_text().split()[0]) for task in self.reactors]

    def load(self, volume, *options):
        """Returns IOPS, and microseconds of the SDSs' reactor threads per I/O."""
        before = sum(self.reactor_cpu_ns())
        report = self.ashlar("--volume", volume, "--runtime", self.args.seconds, *options, program="ashlar-load",
                             timeout=None)
        return report["iops"], (sum(self.reactor_cpu_ns()) - before) / 1000 / report["ops"]


def compare(title, sides, rounds, rw, size, depth):
    seen = ([], [])
    for turn in range(rounds):
        for side in (0, 1) if turn % 2 else (1, 0):
            cluster, volume = sides[side]
            seen[side].append(cluster.load(volume, "--rw", rw, "--bs", size, "--qd", depth))
    parts = []
    for column, unit in enumerate(("IOPS", "us SDS CPU per I/O")):
        ours, reference = ([row[column] for row in side] for side in seen)
        low, median, high = statistics.quantiles([a / b for a, b in zip(ours, reference)], method="inclusive")
        parts.append(f"{statistics.median(ours):.1f} / {statistics.median(reference):.1f} {unit}, "
                     f"ratio {median:.2f} ({low:.2f}-{high:.2f})")
    print(f"{title}, {rw} {size} QD {depth}: " + "; ".join(parts), flush=True)


def make_parser(description, mib):
    parser = argparse.ArgumentParser(description=description)
    parser.add_argument("--bin", default=BIN)
    parser.add_argument("--mib", type=int, default=mib, help="volume size")
    parser.add_argument("--rounds", type=int, default=9, choices=range(2, 1000), metavar="N")
    parser.add_argument("--seconds", type=int, default=1, help="per side and round")
    parser.add_argument("--dir", default="/dev/shm")
    parser.add_argument("--base-port", type=int, default=24000)
    return parser
