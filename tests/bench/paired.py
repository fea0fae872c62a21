# SPDX-License-Identifier: MIT
"""Alternates a load between two volumes or dev clusters, and prints medians of the paired ratios."""
import argparse
import contextlib
import json
import os
import pathlib
import statistics
import subprocess
import tempfile

ROOT = pathlib.Path(__file__).resolve().parents[2]


def reactor_threads(pid):
    """Helper threads come and go, and inherit the name of their reactor."""
    first = {}
    for task in pathlib.Path(f"/proc/{pid}/task").iterdir():
        with contextlib.suppress(OSError):
            first.setdefault((task / "comm").read_text(), task)
    return [task for name, task in first.items() if name.startswith(("ashlar-sds", "reactor-"))]


class Cluster:
    def __init__(self, stack, args, binaries, port, *shape):
        self.bin, self.args, self.env = pathlib.Path(binaries).resolve(), args, dict(os.environ)
        self.dir = stack.enter_context(tempfile.TemporaryDirectory(dir=args.dir, prefix="ashlar-bench-"))
        self.devcluster("up", "--bin", self.bin, "--mdm", 1, "--pgs", 128, "--spare", "10%",
                        "--base-port", port, *shape)
        stack.callback(self.devcluster, "down")
        exports = (line.removeprefix("export ").split("=", 1) for line in self.devcluster("env").splitlines())
        self.env.update((key, value) for key, value in exports if key != "PATH")
        rows = map(str.split, self.devcluster("ps").splitlines())
        pids = [row[3] for row in rows if row[1:2] == ["sds"]]
        self.reactors = [task for pid in pids for task in reactor_threads(pid)]

    def run(self, *argv):
        done = subprocess.run(list(map(str, argv)), capture_output=True, text=True, env=self.env)
        if done.returncode:
            raise SystemExit(f"{argv[0]}: {done.stderr}")
        return done.stdout

    def devcluster(self, verb, *args):
        return self.run(ROOT / "deploy/devcluster", verb, "--dir", self.dir, *args)

    def add_volume(self, name):
        self.run(self.bin / "ashlar", "volume", "create", "--pool", "pool1", "--name", name,
                 "--size", f"{self.args.mib}MiB")
        self.run(self.bin / "ashlar", "volume", "map", "--volume", name, "--sdc", "sdc1")
        self.load(name, "--fill")

    def reactor_cpu_ns(self):
        return [int((task / "schedstat").read_text().split()[0]) for task in self.reactors]

    def load(self, volume, *options):
        """Returns IOPS, and microseconds of the SDSs' reactor threads per I/O."""
        before = sum(self.reactor_cpu_ns())
        report = json.loads(self.run(self.bin / "ashlar-load", "--volume", volume, "--runtime", self.args.seconds,
                                     "--json", *options))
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
    parser.add_argument("--bin", default=os.environ.get("ASHLAR_BIN", ROOT / "build/bin"))
    parser.add_argument("--mib", type=int, default=mib, help="volume size")
    parser.add_argument("--rounds", type=int, default=9, choices=range(2, 1000), metavar="N")
    parser.add_argument("--seconds", type=int, default=1, help="per side and round")
    parser.add_argument("--dir", default="/dev/shm")
    parser.add_argument("--base-port", type=int, default=24000)
    return parser
