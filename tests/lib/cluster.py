# SPDX-License-Identifier: MIT
"""A cluster of real daemons on loopback, run by deploy/devcluster."""
import json
import os
import subprocess

from lib.env import BIN, DEVCLUSTER
from lib.nbd_server import Nbd
from lib.ports import claim_base
from lib.wait import goes_on, wait_until  # noqa: F401


class DevCluster:
    bin = BIN

    def __init__(self, directory, *options):
        self.dir = str(directory)
        self.logs = os.path.join(self.dir, "..", "logs")
        os.makedirs(self.logs, exist_ok=True)
        self.servers = []  # whoever has a @proc that is to end with the cluster
        self.ports, base = claim_base()
        # The small disks of tests are for data.
        self.control("up", "--bin", BIN, "--base-port", str(base), "--spare", "10%", *options)
        out = self.control("env")
        self.env = dict(os.environ)
        for line in out.splitlines():
            key, value = line.removeprefix("export ").split("=", 1)
            self.env[key] = value if key != "PATH" else f"{BIN}:{os.environ['PATH']}"

    def control(self, verb, *args, timeout=240):
        p = subprocess.run([DEVCLUSTER, verb, "--dir", self.dir, *args], capture_output=True, text=True,
                           timeout=timeout)
        assert p.returncode == 0, f"devcluster {verb} {' '.join(args)}: {p.stderr}"
        return p.stdout

    def run(self, *args, timeout=60, program="ashlar"):
        return subprocess.run([f"{BIN}/{program}", *args], env=self.env, capture_output=True, text=True,
                              timeout=timeout)

    def ashlar(self, *args, timeout=60):
        p = self.run(*args, "--json", timeout=timeout)
        assert p.returncode == 0, f"ashlar {' '.join(args)}: {p.stderr}{p.stdout}"
        return json.loads(p.stdout) if p.stdout.strip() else {}

    def status(self):
        return self.ashlar("status")

    def leader(self):
        """Name of the leading MDM; None while there is none."""
        p = self.run("mdm", "list", "--json", "--timeout", "3")
        lead = [m["name"] for m in json.loads(p.stdout)["mdms"] if m["state"] == "leader"] if p.returncode == 0 else []
        return lead[0] if lead else None

    def volume(self, name, size, *options):
        self.ashlar("volume", "create", "--pool", "pool1", "--name", name, "--size", size, *options)
        self.ashlar("volume", "map", "--volume", name, "--sdc", "sdc1")

    def allocated(self, name):
        for v in self.ashlar("volume", "list")["volumes"]:
            if v["name"] == name:
                return v["allocated_bytes"]
        raise AssertionError(f"volume {name} is not listed")

    def nbd(self, volume):
        s = Nbd(self, volume, os.path.join(self.logs, f"{volume}.sock"), os.path.join(self.logs, f"nbd-{volume}.log"))
        self.servers.append(s)
        return s

    def data(self):
        with open(os.path.join(self.dir, "cluster.json"), encoding="utf-8") as f:
            return json.load(f)

    def wait_down(self, name):
        """A server that is dead is known to be. That groups have one copy may be over before anybody looks."""
        wait_until(f"the loss of {name} to be noticed", 20, lambda: any(
            s["name"] == name and s["state"] == "down" for s in self.ashlar("sds", "list")["sds"]))

    def wait_in_sync(self, seconds=120):
        def healthy():
            s = self.status()
            return s["degraded_pgs"] == 0 and s["failed_pgs"] == 0 and s["pgs"] > 0
        wait_until("every PG to be in sync", seconds, healthy)

    def wait_balanced(self, seconds=120):
        """Nothing is being made anew or moved, nor was a moment ago."""
        calm = []

        def looked():
            calm.append(not self.ashlar("rebuild", "list")["work"])
            return len(calm) > 5 and all(calm[-5:])
        wait_until("every copy to be where it belongs", seconds, looked)

    def down(self):
        for s in self.servers:
            if s.proc.poll() is None:
                s.proc.kill()
                s.proc.wait(10)
        self.control("down", "--keep")
        self.ports.close()
