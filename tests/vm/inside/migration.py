# SPDX-License-Identifier: MIT
"""In the guest: block devices stay in use while their pool grows and their vtree migrates, and daemons are killed."""
import mmap
import os
import signal
import sys

sys.dont_write_bytecode = True

import client  # noqa: E402
from client import ashlar, ashlar_json, wait_until  # noqa: E402
from lib.load import Threads  # noqa: E402

CHUNKS = 16
BLOCK = 4096
SERVERS = ("sds1", "sds2", "sds3")


class Device:
    """Uses the first block of each chunk, filled with one byte value."""

    def __init__(self, name, *options):
        self.name, self.block = name, mmap.mmap(-1, BLOCK)
        self.fd = os.open(client.attach(name, *options), (os.O_RDONLY if options else os.O_RDWR) | os.O_DIRECT)

    def read(self):
        values = []
        for chunk in range(CHUNKS):
            os.preadv(self.fd, [self.block], chunk << 20)
            assert self.block[:] == self.block[:1] * BLOCK, f"{self.name}: chunk {chunk} is torn"
            values.append(self.block[0])
        return values

    def write(self, value, chunks):
        self.block[:] = bytes([value]) * BLOCK
        for chunk in chunks:
            os.pwritev(self.fd, [self.block], chunk << 20)
        os.fsync(self.fd)

    def detach(self):
        os.close(self.fd)
        client.detach(self.name)


class Rounds(Threads):
    def __init__(self, device):
        self.rounds = 0
        super().__init__([device])

    def work(self, device):
        while not self.stop.is_set():
            device.write(self.rounds % 256, range(CHUNKS))
            self.stop.wait(0.5)
            assert device.read() == [self.rounds % 256] * CHUNKS, f"round {self.rounds}"
            self.rounds += 1

    def progress(self, what):
        """A whole round begins and ends."""
        before = self.rounds
        wait_until(what, 120, lambda: self.check() or self.rounds > before + 1)


def migrations():
    return ashlar_json("volume", "list-migrations", "--timeout", "60")["migrations"]


def set_pace(*policy):
    for pool in ("pool1", "pool2"):
        ashlar("pool", "set-rebalance-policy", pool, "--policy", *policy, "--timeout", "60")


class Migration(client.Case):
    cluster_options = ("--sds", "3", "--pgs", "16", "--device-size", "512MiB")

    def add_pool(self):
        ashlar("pool", "create", "pool2", "--pgs", "32")
        for sds in SERVERS:
            with open(f"/tmp/{sds}.disk", "wb") as f:
                f.truncate(512 << 20)
            ashlar("device", "add", "--sds", sds, "--pool", "pool2", "--path", f"/tmp/{sds}.disk")
        ashlar("pool", "set", "pool1", "--auto-pgs", "off")

    def migrate_with_failures(self, load, source, target, victim):
        wait_until("every replica to be in sync", 120, lambda: not ashlar_json("status")["degraded_pgs"])
        leader = next(m["name"] for m in ashlar_json("mdm", "list")["mdms"] if m["state"] == "leader")
        pids = self.cluster.pids()
        set_pace("favor-app", "--bandwidth", "1MiB")
        ashlar("volume", "migrate", "v", "--pool", target)
        wait_until("the start", 60, lambda: migrations()[0]["state"] == "running")
        for name in (victim, leader):  # devcluster takes so long here that the migration would end first
            os.kill(pids[name], signal.SIGKILL)
        self.cluster.control("stop", victim, leader)
        self.assertTrue(migrations())
        load.progress("I/O while both are down")
        self.cluster.control("start", victim, leader)
        set_pace("unlimited")
        wait_until("the migration", 150, lambda: not migrations())
        self.assertEqual(ashlar_json("volume", "show", "clone")["pool"], target)
        wait_until(f"{source} to be empty", 60, lambda: ashlar_json("pool", "show", source)["used_bytes"] == 0)

    def test_a_vtree_moves_there_and_back_and_its_pool_grows(self):
        client.create("v", f"{CHUNKS}MiB")
        self.add_pool()
        volume, values, expected = Device("v"), [0] * CHUNKS, {}
        for i in range(8):
            volume.write(i + 1, (i, i + 1, 15 - i))
            values[i] = values[i + 1] = values[15 - i] = i + 1
            ashlar("snapshot", "create", f"s{i}", "--volume", "v")
            expected[Device(f"s{i}", "--read-only")] = list(values)
        expected[volume] = values
        ashlar("volume", "clone", "s3", "clone")
        clone = Device("clone")
        load = Rounds(clone)
        try:
            self.migrate_with_failures(load, "pool1", "pool2", "sds1")
            ashlar("pool", "set", "pool2", "--pgs", "64")
            wait_until("the split", 60, lambda: ashlar_json("pool", "show", "pool2")["pgs"] == 64)
            self.assertEqual({device: device.read() for device in expected}, expected)
            self.migrate_with_failures(load, "pool2", "pool1", "sds2")
            self.assertEqual({device: device.read() for device in expected}, expected)
        finally:
            load.finish()
        for device in (clone, *expected):
            device.detach()


if __name__ == "__main__":
    client.main()
