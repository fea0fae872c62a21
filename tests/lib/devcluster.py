# SPDX-License-Identifier: MIT
"""Runs deploy/devcluster. The clusters of the system tests, benchmarks, guests and upgrade tests build on this."""
import json
import os
import re
import subprocess

from lib.env import BIN, DEVCLUSTER


class Cluster:
    """`script` is the devcluster command; `seconds` limits each of its runs."""

    def __init__(self, directory, binaries=BIN, script=(DEVCLUSTER,), seconds=240):
        self.dir, self.bin, self.script, self.seconds = str(directory), str(binaries), script, seconds
        self.env = dict(os.environ)
        self.daemon_env = {}  # added to the environment of the script

    def up(self, *options):
        """Afterwards `env` selects the cluster. The small disks of tests get little spare."""
        self.control("up", "--bin", self.bin, "--spare", "10%", *options)
        self.exports = dict(re.findall(r"^export (ASHLAR_\w+)=(.*)", self.control("env"), re.M))
        self.env.update(self.exports, PATH=f"{self.bin}:{os.environ['PATH']}")

    def control(self, verb, *args):
        argv = list(map(str, (*self.script, verb, "--dir", self.dir, *args)))
        p = subprocess.run(argv, capture_output=True, text=True, timeout=self.seconds, env=os.environ | self.daemon_env)
        assert p.returncode == 0, f"{' '.join(argv)}: {p.stderr}"
        return p.stdout

    def run(self, *args, timeout=60, program="ashlar"):
        return subprocess.run([f"{self.bin}/{program}", *map(str, args)], env=self.env, capture_output=True, text=True,
                              timeout=timeout)

    def ashlar(self, *args, **how):
        """Returns the JSON of a command that must succeed."""
        p = self.run(*args, "--json", **how)
        assert p.returncode == 0, f"ashlar {' '.join(map(str, args))}: {p.stderr}{p.stdout}"
        return json.loads(p.stdout) if p.stdout.strip() else {}

    def status(self):
        return self.ashlar("status")

    def volume(self, name, size, *options):
        self.ashlar("volume", "create", "--pool", "pool1", "--name", name, "--size", size, *options)
        self.ashlar("volume", "map", "--volume", name, "--sdc", "sdc1")

    def data(self):
        with open(os.path.join(self.dir, "cluster.json"), encoding="utf-8") as f:
            return json.load(f)

    def pids(self):
        return {name: node["pid"] for name, node in self.data()["nodes"].items()}

    def down(self):
        self.control("down")
