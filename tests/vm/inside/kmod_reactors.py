# SPDX-License-Identifier: MIT
"""In the guest: the kernel client with multi-reactor SDSs and snapshots. Arguments: the module, one test class."""
import collections
import contextlib
import json
import mmap
import os
import pathlib
import select
import signal
import struct
import subprocess
import threading
import unittest

import client
import kmod_rdma_lib as rdma
import softroce
from client import ashlar, wait_until
from kmod_rdma_lib import MIB
from lib.load import Threads

CHUNKS = 16  # one per PG, so that every primary gets I/O
SECTOR = 512
SIZES = (512, 4096, 32768)  # RDMA copies the first two and registers the last
STAMP = struct.Struct("<QQ")  # write number, offset of the sector
SERVERS = ("sds1", "sds2")


class Stream:
    """Numbered writes to one range of each chunk in turn. The number of writes determines the contents."""

    def __init__(self, dev, size, writes=0):
        self.dev, self.size, self.writes = dev, size, writes
        self.buffer = mmap.mmap(-1, size)

    @contextlib.contextmanager
    def opened(self, mode):
        fd = os.open(self.dev, mode | os.O_DIRECT)
        try:
            yield fd
        finally:
            os.close(fd)

    def offset(self, number):
        return number % CHUNKS * MIB + self.size

    def data(self, number):
        if number <= 0:
            return bytes(self.size)
        sectors = range(self.offset(number), self.offset(number) + self.size, SECTOR)
        return b"".join(STAMP.pack(number, at) * (SECTOR // STAMP.size) for at in sectors)

    def read(self, fd, number):
        self.buffer[:] = b"\xee" * self.size
        assert os.preadv(fd, [self.buffer], self.offset(number)) == self.size
        return self.buffer[:]

    def check(self, fd, number):
        found = self.read(fd, number)
        assert found == self.data(number), f"{self.dev}: expected write {number}, found {STAMP.unpack_from(found)}"

    def advance(self, count):
        """Verifies and overwrites the next ranges, then flushes."""
        with self.opened(os.O_RDWR) as fd:
            for number in range(self.writes + 1, self.writes + 1 + count):
                self.check(fd, number - CHUNKS)
                self.buffer[:] = self.data(number)
                assert os.pwritev(fd, [self.buffer], self.offset(number)) == self.size
                self.writes = number
            os.fsync(fd)

    def newest(self):
        with self.opened(os.O_RDONLY) as fd:
            return max(STAMP.unpack_from(self.read(fd, chunk))[0] for chunk in range(CHUNKS))

    def verify(self):
        with self.opened(os.O_RDONLY) as fd:
            for age in range(CHUNKS):
                self.check(fd, self.writes - age)


class Streams(Threads):
    """One thread per stream. They are throttled by default, because a busy guest with a counted clock is slow."""

    def __init__(self, dev):
        self.streams = [Stream(dev, size) for size in SIZES]
        self.unthrottled = threading.Event()
        super().__init__(self.streams)

    def work(self, stream):
        while not self.stop.is_set():
            stream.advance(5)
            self.unthrottled.wait(0.3)
        stream.verify()

    @contextlib.contextmanager
    def full_speed(self):
        self.unthrottled.set()
        self.covers_volume("at full speed")
        yield
        self.unthrottled.clear()

    def writes(self):
        self.check()
        return [stream.writes for stream in self.streams]

    def covers_volume(self, when):
        before = self.writes()
        wait_until(f"I/O {when}", 30, lambda: all(new > old + CHUNKS for new, old in zip(self.writes(), before)))
        client.note("I/O", when)


def traffic():
    """Bytes of volume data by (IP address, port, direction)."""
    total = collections.Counter()
    for path in rdma.active_paths():
        ip, port = path.address.split(":")
        total.update({(ip, int(port), "sent"): int(path.sent), (ip, int(port), "received"): int(path.received)})
    return total


def reported_paths():
    """The client's paths as the MDM lists them: (address, state)."""
    rows = map(str.split, ashlar("path", "list").splitlines())
    return sorted((row[2], row[4]) for row in rows if row[0] == "sdc1")


class Case(unittest.TestCase):
    """Two SDSs with two reactors and two devices each."""
    transport = "rdma"

    @classmethod
    def setUpClass(cls):
        cls.port = softroce.loopback()
        cls.cluster = client.Cluster("--mdm", "1", "--sds", "2", "--reactors", "2", "--devices", "2",
                                     "--pgs", str(CHUNKS), "--device-size", "512MiB",
                                     "--transport", cls.transport, "--address", cls.port.address)
        cls.nodes = json.loads(pathlib.Path(cls.cluster.dir, "cluster.json").read_text())["nodes"]
        cls.reactors = dict.fromkeys(SERVERS, 2)
        ashlar("pool", "set-rebuild-policy", "--pool", "pool1", "--policy", "unlimited")
        client.load_module()
        rdma.load_transport("copy_bytes=8192")
        cls.agent = client.Agent()

    @classmethod
    def tearDownClass(cls):
        subprocess.run(f"tail -n 1000 {cls.cluster.dir}/*/log >{client.OUT}/cluster.log; dmesg >{client.OUT}/dmesg.log",
                       shell=True, check=False)
        cls.agent.end()
        rdma.unload_transport()
        client.unload_module()

    @contextlib.contextmanager
    def load(self, name):
        rdma.wait_healthy()
        client.create(name, f"{CHUNKS}MiB")
        dev = client.attach(name)
        load = Streams(dev)
        try:
            yield load
        finally:
            load.stop.set()
        load.finish()
        self.assertGreater(client.number(dev, "flushes"), 0)
        self.assertEqual(client.number(dev, "checksum_errors"), 0)

    def wait_for_traffic(self, load, addresses=None):
        """Waits for reads and writes on exactly these addresses, by SDS, and on every reactor of those SDSs."""
        addresses = addresses or dict.fromkeys(SERVERS, [self.port.address])
        ips = {ip for group in addresses.values() for ip in group}
        flows = {(self.nodes[name]["port"] + reactor, direction)
                 for name in addresses for reactor in range(self.reactors[name]) for direction in ("sent", "received")}

        def served():
            before = traffic()
            load.covers_volume(f"with reactors {self.reactors} on {sorted(ips)}")
            used = traffic() - before
            return {key[0] for key in used} == ips and {key[1:] for key in used} == flows
        wait_until(f"traffic on {sorted(ips)} and {sorted(flows)}", 30, served)

    def check_all_reactors_serve(self, load, addresses=None):
        self.wait_for_traffic(load, addresses)
        self.assertEqual(rdma.transferred("tcp" if self.transport == "rdma" else "rdma"), 0)
        # These two cover replication as well.
        self.assertEqual(rdma.tcp_connections_to_servers() > 0, self.transport == "tcp")
        self.assertEqual(self.port.counter("sent_pkts") > 0, self.transport == "rdma")

    def restart(self, load, name, reactors):
        """Kills and restarts an SDS without devcluster, which is slow to start in a loaded guest."""
        node = self.nodes[name]
        argv = pathlib.Path(f"/proc/{node['pid']}/cmdline").read_text().split("\0")[:-1]
        argv[argv.index("--reactors") + 1] = str(reactors)
        self.reactors[name] = reactors
        with load.full_speed(), open(os.pidfd_open(node["pid"]), "rb", buffering=0) as process:
            signal.pidfd_send_signal(process.fileno(), signal.SIGKILL)
            self.assertTrue(select.select([process], [], [], 300)[0], f"{name} did not exit")
        wait_until(f"{name} to be down", 30, lambda: any(
            (sds["name"], sds["state"]) == (name, "down") for sds in client.ashlar_json("sds", "list")["sds"]))
        with open(node["log"], "ab") as log:
            node["pid"] = os.posix_spawn(argv[0], argv, os.environ,
                                         file_actions=[(os.POSIX_SPAWN_DUP2, log.fileno(), 2)])

    def snapshot(self, load, volume, name):
        """Returns the streams of a mapped snapshot. Each must be a prefix that ends while the command ran."""
        with load.full_speed():
            before = load.writes()
            ashlar("snapshot", "create", name, "--volume", volume)
            after = load.writes()
        dev = client.attach(name, "--read-only")
        load.covers_volume("after the snapshot")
        streams = [Stream(dev, size) for size in SIZES]
        for stream, first, last in zip(streams, before, after):
            stream.writes = stream.newest()
            self.assertIn(stream.writes, range(first, last + 2))  # one write may have been in flight
            stream.verify()
        return streams


class Tcp(Case):
    transport = "tcp"

    def test_1_clone_and_reactor_changes(self):
        with self.load("origin") as load:
            frozen = self.snapshot(load, "origin", "base")
            self.assertRaises(OSError, frozen[0].advance, 1)
            ashlar("volume", "clone", "base", "clone")
            dev = client.attach("clone")
            cloned = [Stream(dev, stream.size, stream.writes) for stream in frozen]
            for stream in cloned:
                stream.advance(CHUNKS // 2)
            for name, reactors in (("sds2", 1), ("sds2", 2)):
                rdma.wait_healthy()
                self.restart(load, name, reactors)
                self.check_all_reactors_serve(load)
            for stream in frozen + cloned:
                stream.verify()
            for name in ("base", "clone"):
                for stream in cloned:
                    stream.verify()
                ashlar("volume", "delete", name, "--force", "--purge")
                wait_until("the merge", 60, lambda: not client.ashlar_json("snapshot", "merges")["merges"])

    def test_3_two_addresses_and_relay(self):
        """The client gets two networks of its own, and then loses sds2 on one after the other."""
        networks = [softroce.Network(number, ports=3) for number in (1, 2)]
        both = {name: [network.ports[i].address for network in networks] for i, name in enumerate(SERVERS, 1)}
        for name in SERVERS:
            for ip in both[name]:
                ashlar("sds-address", "add", "--sds", name, "--address", ip, "--role", "sdc")
        wait_until("all addresses to listen", 30, lambda: ashlar("sds-address", "list").count(self.transport) == 6)
        for name in SERVERS:
            ashlar("sds-address", "set", "--sds", name, "--address", self.port.address, "--role", "sds")
        with self.load("paths") as load:
            self.check_all_reactors_serve(load, both)
            networks[0].ports[2].cut()
            self.check_all_reactors_serve(load, both | {"sds2": both["sds2"][1:]})
            client.run("dmesg", "--clear")
            networks[1].ports[2].cut()
            self.check_all_reactors_serve(load, {"sds1": both["sds1"]})
            self.assertIn("event=sds_not_reached", client.run("dmesg"))
            wait_until("the MDM to list each address once, with its state", 30, lambda: reported_paths() == sorted(
                (f"{ip}:{self.nodes[name]['port']}", state)
                for name, state in zip(SERVERS, ("up", "down")) for ip in both[name]))
            for network in networks:
                network.ports[2].restore()
            self.check_all_reactors_serve(load, both)


class Rdma(Tcp):
    transport = "rdma"

    def test_2_adapter_replaced(self):
        """The reactors of an SDS share one device context, which all of them must release."""
        with self.load("replug") as load:
            with load.full_speed():
                self.port.delete_device()
            self.port.add_device()
            self.check_all_reactors_serve(load)


class Mixed(Case):
    def test_rdma_then_tcp(self):
        """Covers both client transports in one boot. Replication stays on RDMA."""
        with self.load("mixed") as load:
            self.check_all_reactors_serve(load)
            frozen = self.snapshot(load, "mixed", "frozen")
            self.restart(load, "sds1", 1)
            self.check_all_reactors_serve(load)
            self.agent.end()
            type(self).agent = client.Agent("--transport", "tcp")
            wait_until("the client to use TCP", 30, lambda: {path.transport for path in rdma.active_paths()} == {"tcp"})
            self.wait_for_traffic(load)
        for stream in frozen:
            stream.verify()


if __name__ == "__main__":
    client.main()
