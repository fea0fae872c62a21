# SPDX-License-Identifier: MIT
"""Daemons that end and begin: again and again, in any order, in the middle of starting, very many clients at once."""
import random
import subprocess

import nbd
import pytest

from lib.env import BIN, LONG
from lib.wait import goes_on, wait_until

MIB = 1 << 20


def load(c, volume, acks):
    """Goes on until it is told to end."""
    return subprocess.Popen([f"{BIN}/ashlar-load", "--volume", volume, "--rw", "randwrite", "--bs", "16k", "--qd", "8",
                             "--runtime", "3600", "--verify", "--ack-log", acks],
                            env=c.env, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)


def test_a_removed_server_is_added_again(make_cluster):
    """Its daemon runs all the time, and its disk is on the list before it has heard that it belongs to the system again.
    To its peers it is another server from then on, which leads groups with them."""
    c = make_cluster("--device-size", "512MiB", "--pgs", "64", "--mdm", "1", "--sds", "3")
    server = next(s for s in c.ashlar("sds", "list")["sds"] if s["name"] == "sds1")
    disk = next(d for d in c.ashlar("device", "list")["devices"] if d["sds"] == "sds1")
    log = c.data()["nodes"]["sds1"]["log"]
    c.volume("v", "64MiB")
    writes = ["--volume", "v", "--rw", "write", "--bs", "1m", "--fill", "--runtime", "1"]
    assert c.run(*writes, program="ashlar-load").returncode == 0
    c.ashlar("sds", "remove", "--sds", "sds1", "--force")
    wait_until("the server to let go of its disk", 30, lambda: "event=device_closing" in open(log, encoding="utf-8").read())
    c.ashlar("sds", "add", "--name", "sds1", "--protection-domain", "pd1", "--fault-set", "fs1", "--address", server["address"])
    c.ashlar("device", "add", "--sds", "sds1", "--pool", "pool1", "--path", disk["path"])
    assert {d["state"] for d in c.ashlar("device", "list")["devices"]} == {"up"}
    wait_until("it to lead groups", 30, lambda: [d for d in c.ashlar("device", "list")["devices"] if d["sds"] == "sds1"][0]["primaries"] > 0)
    c.wait_balanced()
    dropped = [e["code"] for e in c.ashlar("event", "list")["events"]].count("COPIES_DROPPED")
    assert c.run(*writes, program="ashlar-load").returncode == 0
    assert [e["code"] for e in c.ashlar("event", "list")["events"]].count("COPIES_DROPPED") == dropped
    c.wait_in_sync()


@pytest.mark.long
def test_a_server_killed_while_it_starts(make_cluster, tmp_path):
    """One server is killed again and again within two seconds after its start, under writes. It always starts, the
    writes never fail, and in the end everything is in sync and every acknowledged write is there."""
    c = make_cluster("--device-size", "1GiB", "--pgs", "128", "--mdm", "1", "--sds", "3")
    c.volume("v", "64MiB")
    acks, dice = str(tmp_path / "acks"), random.Random(7)
    writes = load(c, "v", acks)
    c.control("kill", "sds2")
    for _ in range(400 if LONG else 12):
        c.control("start", "sds2")
        goes_on(writes, dice.uniform(0, 2))
        c.control("kill", "sds2")
    c.control("start", "sds2")
    writes.terminate()
    out, _ = writes.communicate(timeout=180)
    assert writes.returncode == 0, out
    c.wait_in_sync()
    p = c.run("--volume", "v", "--check", acks, program="ashlar-load", timeout=300)
    assert p.returncode == 0, p.stdout + p.stderr


@pytest.mark.long
def test_all_stopped_and_started_in_any_order(make_cluster):
    """A planned stop of everything, and a start in another order: all copies come back each time, and nothing is copied."""
    c = make_cluster("--device-size", "512MiB", "--pgs", "64", "--sds", "3")
    c.volume("v", "16MiB")
    server = c.nbd("v")
    h = nbd.NBD()
    h.connect_uri(server.uri)
    h.pwrite(b"kept" * (4 * MIB), 0)
    h.flush()
    h.shutdown()
    server.stop()
    names, dice = list(c.data()["nodes"]), random.Random(3)
    for _ in range(200 if LONG else 5):
        dice.shuffle(names)
        for name in names:
            c.control("stop", name)
        dice.shuffle(names)
        for name in names:
            c.control("start", name)
        c.wait_in_sync(60)
        assert not [d for d in c.ashlar("device", "list")["devices"] if d["resync_sent_bytes"]]
    server = c.nbd("v")
    h = nbd.NBD()
    h.connect_uri(server.uri)
    assert h.pread(16 * MIB, 0) == b"kept" * (4 * MIB)
    h.shutdown()
    server.stop()


class ManyVolumes:
    """Clients with a few dozen volumes each."""

    def __init__(self, c, names, each):
        self.c, self.parts = c, [names[i:i + each] for i in range(0, len(names), each)]
        self.procs = []

    def path(self, part):
        return f"{self.c.logs}/{self.parts[part][0]}.sock"

    def start(self):
        for i, names in enumerate(self.parts):
            argv = [f"{BIN}/ashlar", "nbd", "--socket", self.path(i)]
            for name in names:
                argv += ["--volume", name]
            with open(f"{self.c.logs}/many.log", "ab") as log:
                self.procs.append(subprocess.Popen(argv, env=self.c.env, stdout=log, stderr=log))

    def all_served(self):
        for proc in self.procs:
            assert proc.poll() is None, f"ashlar nbd ended with {proc.returncode}; see {self.c.logs}/many.log"
        return all(self.exports(i) == len(names) for i, names in enumerate(self.parts))

    def exports(self, part):
        h, found = nbd.NBD(), []
        h.set_opt_mode(True)
        try:
            h.connect_unix(self.path(part))
            h.opt_list(lambda name, _: found.append(name) or 0)
            h.opt_abort()
        except nbd.Error:
            return 0
        return len(found)

    def write_and_read(self, part, name):
        data, h = name.encode().ljust(512), nbd.NBD()
        h.connect_uri(f"nbd+unix:///{name}?socket={self.path(part)}")
        h.pwrite(data, 0)
        assert h.pread(512, 0) == data
        h.shutdown()

    def kill(self):
        for proc in self.procs:
            proc.kill()
        for proc in self.procs:
            proc.wait(60)
        self.procs = []


@pytest.mark.long
def test_very_many_volumes_come_back_together(make_cluster):
    """All MDMs and clients with hundreds of volumes end at once. A minute after their start every volume is served."""
    c = make_cluster("--device-size", "512MiB", "--pgs", "64", "--sds", "2")
    names = [f"v{i}" for i in range(500 if LONG else 150)]
    for name in names:
        c.volume(name, "1MiB")
    clients = ManyVolumes(c, names, 50)
    try:
        clients.start()
        wait_until("all exports", 60, clients.all_served)
        c.control("kill", "mdm")
        clients.kill()
        clients.start()
        c.control("start", "mdm")
        wait_until("all exports again", 60, clients.all_served)
        for part, some in enumerate(clients.parts):
            clients.write_and_read(part, some[-1])
    finally:
        clients.kill()
