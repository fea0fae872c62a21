# SPDX-License-Identifier: MIT
"""MDM daemons on loopback ports that nobody uses, started and ended by pid, with bounded waits."""
import json
import os
import signal
import subprocess

from lib.env import BIN
from lib.ports import free_ports, listens
from lib.wait import wait_until


class Mdm:
    def __init__(self, directory, name, tie_breaker=False):
        self.name, self.tie_breaker = name, tie_breaker
        self.state_dir = os.path.join(str(directory), name)
        self.run_dir = os.path.join(str(directory), "run")
        self.log_path = os.path.join(str(directory), name + ".log")
        self.port, self.raft_port = free_ports(2)
        self.proc = None

    @property
    def address(self):
        return f"127.0.0.1:{self.port}"

    @property
    def member(self):
        return f"{self.name}={self.address}/127.0.0.1:{self.raft_port}"

    def start(self, wait=True, prefix=()):
        argv = [f"{BIN}/ashlar-mdm", "--name", self.name, "--state-dir", self.state_dir, "--run-dir", self.run_dir,
                "--listen", self.address, "--raft", f"127.0.0.1:{self.raft_port}"]
        with open(self.log_path, "ab") as log:
            self.proc = subprocess.Popen([*prefix] + argv + (["--tie-breaker"] if self.tie_breaker else []),
                                         stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        if wait:
            wait_until(f"{self.name} to listen", 20, self.listens)

    def listens(self):
        assert self.proc.poll() is None, f"{self.name} ended with {self.proc.returncode}: {self.log()}"
        return listens(self.port)

    def log(self):
        with open(self.log_path, encoding="utf-8", errors="replace") as f:
            return f.read()[-3000:]

    def running(self):
        return self.proc is not None and self.proc.poll() is None

    def kill(self):
        if self.running():
            self.proc.kill()
        self.proc.wait(60)

    def stop(self, seconds=60):
        """Gracefully; returns the exit code."""
        if self.running():
            self.proc.send_signal(signal.SIGTERM)
        return self.proc.wait(seconds)


class MdmCluster:
    """1, 3 or 5 MDMs; of three the last is a tie-breaker."""

    def __init__(self, directory, count):
        self.mdms = [Mdm(directory, f"mdm{i + 1}", count > 1 and i >= count // 2 + 1) for i in range(count)]

    def start(self):
        for m in self.mdms:
            m.start(wait=False)
        for m in self.mdms:
            wait_until(f"{m.name} to listen", 20, m.listens)

    def create(self):
        argv = ["system", "create", "--name", "sys1"]
        for m in self.mdms:
            argv += ["--tb" if m.tie_breaker else "--mdm", m.member]
        return self.ashlar(*argv)

    def run(self, *argv, mdms=None, timeout=60):
        env = dict(os.environ, ASHLAR_MDM=mdms or ",".join(m.address for m in self.mdms))
        return subprocess.run([f"{BIN}/ashlar", *argv], env=env, capture_output=True, text=True, timeout=timeout)

    def ashlar(self, *argv, **how):
        p = self.run(*argv, "--json", **how)
        assert p.returncode == 0, f"ashlar {' '.join(argv)}: {p.returncode}: {p.stderr}"
        return json.loads(p.stdout) if p.stdout.strip() else {}

    def leader(self):
        """The MDM that leads, once one does."""
        def find():
            p = self.run("mdm", "list", "--json", "--timeout", "3")
            members = json.loads(p.stdout)["mdms"] if p.returncode == 0 else []
            lead = [m["name"] for m in members if m["state"] == "leader"]
            return next((m for m in self.mdms if lead and m.name == lead[0]), None)
        return wait_until("a leader", 20, find)

    def end(self):
        for m in self.mdms:
            if m.running():
                m.kill()


def domains(cluster):
    return [d["name"] for d in cluster.ashlar("protection-domain", "list")["protection_domains"]]


def add_objects(cluster):
    cluster.ashlar("protection-domain", "create", "--name", "pd1")
    cluster.ashlar("fault-set", "create", "--protection-domain", "pd1", "--name", "fs1")
    cluster.ashlar("sds", "add", "--name", "sds1", "--protection-domain", "pd1", "--fault-set", "fs1",
                   "--address", "127.0.0.1:7072")
    cluster.ashlar("pool", "create", "--protection-domain", "pd1", "--name", "pool1", "--pg-count", "64")
    cluster.ashlar("sdc", "add", "--name", "sdc1", "--guid", "5b0e7b3e-9f3c-4c59-9d6e-0d1f6a4b8c21")
