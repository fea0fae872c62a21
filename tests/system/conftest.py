# SPDX-License-Identifier: MIT
"""Fixtures: a dev cluster of real daemons, NBD servers, and bounded waits."""
import json
import os
import signal
import socket
import statistics
import subprocess
import time

import pytest

from lib.cluster import wait_until
from lib.ports import claim_base

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
BIN = os.environ.get("ASHLAR_BIN", os.path.join(ROOT, "build", "bin"))
DEVCLUSTER = os.path.join(ROOT, "deploy", "devcluster")
# The full lengths that the documents quote; the default is what a test command can afford.
LONG = os.environ.get("ASHLAR_TEST_LONG") == "1"
# Longest I/O of each fault that was survived, in ms: kind -> list. Printed when all tests have ended.
stalls = {}


def mark_full(items):
    with open(os.path.join(ROOT, "tests", "system", "full.list"), encoding="utf-8") as f:
        prefixes = tuple(line.strip() for line in f if line.strip() and not line.startswith("#"))
    for item in items:
        if f"{item.path.name}::{item.name}".startswith(prefixes):
            item.add_marker(pytest.mark.full)


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items):
    """For several processes side by side (run-tests): tests that share a cluster stay together, all others go to whoever is
    free. What takes longest begins first, ahead of all the one group that takes minutes."""
    def shares(item):
        defs = item._fixtureinfo.name2fixturedefs.values()  # pylint: disable=protected-access
        return any(d[-1].scope == "module" for d in defs)
    mark_full(items)
    for item in filter(shares, items):
        item.add_marker(pytest.mark.xdist_group(item.module.__name__))
    items.sort(key=lambda item: (item.module.__name__ != "test_faults", not shares(item),
                                 not {"make_cluster", "rack"} & set(item.fixturenames)))


def pytest_runtest_logreport(report):
    """Here and not where it was measured: that may have been another process."""
    for kind, ms in (v for k, v in report.user_properties if k == "stall" and report.when == "call"):
        stalls.setdefault(kind, []).append(ms)


def pytest_terminal_summary(terminalreporter):
    if stalls:
        terminalreporter.write_line(f"\n{'longest I/O during':22} {'median ms':>9} {'worst ms':>9} {'of':>4}")
    for kind, ms in stalls.items():
        terminalreporter.write_line(f"{kind:22} {statistics.median(ms):9.0f} {max(ms):9.0f} {len(ms):4}")


class Nbd:
    """One `ashlar nbd` in the foreground of a process of its own."""

    def __init__(self, cluster, volume, socket_path, log):
        self.volume, self.socket = volume, socket_path
        self.log = open(log, "ab")
        self.proc = subprocess.Popen([f"{BIN}/ashlar", "nbd", "--volume", volume, "--socket", socket_path,
                                      "--state-dir", cluster.logs],
                                     env=cluster.env, stdout=self.log, stderr=self.log)
        wait_until(f"the NBD socket of {volume}", 30, self.ready)

    def ready(self):
        assert self.proc.poll() is None, f"ashlar nbd ended with {self.proc.returncode}; log: {self.log.name}"
        with socket.socket(socket.AF_UNIX) as s:
            return s.connect_ex(self.socket) == 0

    @property
    def uri(self):
        return f"nbd+unix:///{self.volume}?socket={self.socket}"

    def stop(self):
        if self.proc.poll() is None:
            self.proc.send_signal(signal.SIGTERM)
        assert self.proc.wait(60) == 0
        self.log.close()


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
        p = subprocess.run([DEVCLUSTER, verb, "--dir", self.dir, *args], capture_output=True, text=True, timeout=timeout)
        assert p.returncode == 0, f"devcluster {verb} {' '.join(args)}: {p.stderr}"
        return p.stdout

    def run(self, *args, timeout=60, program="ashlar"):
        return subprocess.run([f"{BIN}/{program}", *args], env=self.env, capture_output=True, text=True, timeout=timeout)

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
        pytest.fail(f"volume {name} is not listed")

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


@pytest.fixture
def make_cluster(tmp_path):
    """Function that starts dev clusters; they end with the test."""
    made = []

    def make(*options):
        cluster = DevCluster(tmp_path / f"cluster{len(made)}", *options)
        made.append(cluster)
        return cluster
    yield make
    for cluster in made:
        cluster.down()


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    """One healthy cluster shared by the tests of a file: 2 MDM + TB, 4 SDS in 4 fault sets."""
    c = DevCluster(tmp_path_factory.mktemp("shared") / "cluster", "--device-size", "16GiB")  # sparse files
    yield c
    c.down()


@pytest.fixture(name="loop")
def fixture_loop():
    """Block devices over files, with options of losetup."""
    made = []

    def make(path, *options):
        p = subprocess.run(["losetup", "--find", "--show", *options, str(path)], capture_output=True, text=True, timeout=60)
        if p.returncode:
            pytest.skip(f"no loop devices here: {p.stderr}")
        made.append(p.stdout.strip())
        return made[-1]
    yield make
    for name in made:
        subprocess.run(["losetup", "--detach", name], check=True, timeout=60)
