# SPDX-License-Identifier: MIT
"""Replicates a volume to a second cluster while other faults strike the first, and ends with a failover and back.

The session counts as the fault "replication", because its snapshots would keep a checkpoint from settling.
"""
import atexit
import subprocess
import types

import disk
from engine import action
from lib.cluster import DevCluster
from lib.replication import SMALL, write
from lib.snapshots import contents
from model import MIB, Volume

GROUP = "soak"
PORT_OFFSET = 51


class Session:
    def __init__(self, soak):
        self.soak, self.volume = soak, Volume(soak.model.new_name("replicated"), bytes(4 * MIB))
        self.state_dir = soak.dir / self.volume.name / "sdr"
        self.state_dir.mkdir(parents=True)
        token = self.state_dir / "join-token"
        token.touch(mode=0o600)
        token.write_text(soak.ashlar("token", "create", "--kind", "sdr", "--name", self.volume.name)["token"])
        self.daemon = None
        self.start_daemon()
        self.remote = DevCluster(soak.dir / self.volume.name / "remote", *SMALL, "--sdr", "1")
        atexit.register(self.remote.down)  # after a failed run

    def start_daemon(self):
        cluster = self.soak.cluster
        with open(self.state_dir.with_name("sdr.log"), "ab") as log:
            self.daemon = types.SimpleNamespace(proc=subprocess.Popen(  # pylint: disable=consider-using-with
                [f"{cluster.bin}/ashlar-sdr", "--name", self.volume.name, "--state-dir", self.state_dir, "--listen",
                 f"127.0.0.1:{cluster.data()['base_port'] + PORT_OFFSET}"], env=cluster.env, stderr=log))
        cluster.servers.append(self.daemon)

    def kill_daemon(self):
        self.soak.expect(self.daemon.proc.poll() is None, "crash", f"ashlar-sdr exited; see {self.state_dir.parent}")
        self.daemon.proc.kill()
        self.daemon.proc.wait()
        self.soak.cluster.servers.remove(self.daemon)

    def group(self):
        return self.soak.query("replication", "show", GROUP)

    def compare(self):
        self.soak.expect(contents(self.remote, self.volume.name) == self.volume.data, "data",
                         f"the replica of {self.volume.name} differs")

    def fail_over_and_back(self):
        self.volume.disk.detach()
        self.soak.ashlar("replication", "failover", GROUP)
        self.compare()
        block = self.soak.rng.randbytes(4096)
        write(self.remote, self.volume.name, (0, block))
        self.remote.ashlar("replication", "failover", GROUP, timeout=self.soak.hang_s)
        self.volume.data = block + self.volume.data[len(block):]
        disk.verify(self.soak, self.volume)

    def end(self):
        soak = self.soak
        soak.end("full", "mdm", "sds")
        self.fail_over_and_back()
        soak.ashlar("replication", "delete", GROUP)
        soak.ashlar("volume", "delete", self.volume.name, "--purge")
        self.kill_daemon()
        soak.ashlar("peer", "remove", "dr")
        soak.ashlar("security", "revoke", "--kind", "sdr", "--name", self.volume.name)
        atexit.unregister(self.remote.down)
        self.remote.down()


def is_running(soak):
    return "replication" in soak.faults


@action(0.3, when=lambda soak: not soak.faults, fault=True)
def start(soak):
    session = soak.state["replication"] = Session(soak)
    soak.model.private |= {"replicated*", "_sdr-*", "_replication-*"}
    soak.wait("an active daemon", lambda: soak.query("replication", "daemons")["daemons"])
    soak.ashlar("peer", "add", "dr", stdin=session.remote.ashlar("peer", "token")["token"])
    soak.ashlar("volume", "create", session.volume.name, "--pool", "pool1", "--size", len(session.volume.data))
    soak.ashlar("replication", "create", GROUP, "--peer", "dr", "--volume", session.volume.name, "--rpo", "4s")
    disk.Disk(soak, session.volume)
    soak.begin("replication", session.end, steps=(30, 80))


@action(8, when=is_running)
def change(soak):
    replicated = soak.state["replication"].volume.disk
    replicated.submit_random()
    replicated.drain()


@action(3, when=lambda soak: is_running(soak) and "full" not in soak.faults)
def compare(soak):
    session = soak.state["replication"]
    point = soak.ashlar("replication", "sync", GROUP)["id"]
    soak.wait("a recovery point", lambda: (session.group()["point"] or 0) >= point)
    session.compare()


@action(1, when=lambda soak: is_running(soak) and "full" not in soak.faults)
def relabel(soak):
    session = soak.state["replication"]
    name, value = session.volume.name, str(soak.rng.randrange(1 << 32))
    soak.ashlar("volume", "label", name, "--set", f"soak={value}")
    soak.wait("the label at the target", lambda: any(
        v["name"] == name for v in session.remote.ashlar("volume", "list", "--label", f"soak={value}")["volumes"]))


@action(0.5, when=is_running, fault=True)
def discard_points(soak):
    soak.ashlar("replication", "pause", GROUP, "--discard")
    soak.ashlar("replication", "resume", GROUP)


@action(1, when=is_running, fault=True)
def restart_daemon(soak):
    soak.state["replication"].kill_daemon()
    soak.state["replication"].start_daemon()
