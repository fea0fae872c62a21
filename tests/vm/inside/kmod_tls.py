# SPDX-License-Identifier: MIT
"""In the guest: the kernel client's encryption. Arguments: the module, test classes."""
import concurrent.futures
import contextlib
import json
import mmap
import os
import pathlib
import signal
import socket
import struct
import subprocess
import unittest
from collections.abc import Iterator

import client
import kmod_rdma_lib as rdma
import kmod_tls_lib as tls
import softroce
from client import wait_until
from kmod_rdma import Stripes
from kmod_rdma_lib import MIB
from lib import wait
from lib.load import Threads

PATTERN = b"volume data that must stay secret"
SPOTS, SPOT_BYTES = 8, 32768  # one in each of so many chunks, to reach every SDS
NO_AGENT = "encryption needs a running ashlar-sdc"


class Capture:
    """The packets of one interface, which the socket's buffer holds until they are read."""
    SO_RCVBUFFORCE, SOL_PACKET, PACKET_STATISTICS, ETH_P_ALL = 33, 263, 6, 3

    def __init__(self, netdev: str) -> None:
        self.sock = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
        self.sock.setsockopt(socket.SOL_SOCKET, self.SO_RCVBUFFORCE, 64 * MIB)
        self.sock.bind((netdev, self.ETH_P_ALL))

    def protocols_with_pattern(self) -> set[int]:
        """Ends the capture. Return: IP protocol numbers."""
        with self.sock:
            seen, dropped = struct.unpack("II", self.sock.getsockopt(self.SOL_PACKET, self.PACKET_STATISTICS, 8))
            packets = [self.sock.recv(1 << 17) for _ in range(seen - dropped)]
        assert not dropped and sum(map(len, packets)) > SPOTS * SPOT_BYTES, "the capture missed the I/O"
        return {packet[9] for packet in packets if PATTERN in packet}


def transfer(dev: str, write: bool, data: bytes = PATTERN, size: int = SPOT_BYTES) -> None:
    """Writes repetitions of `data` at each spot, or checks that they are there."""
    expected, buffer = (data * (size // len(data) + 1))[:size], mmap.mmap(-1, size)
    with open(os.open(dev, os.O_RDWR | os.O_DIRECT), "r+b", buffering=0) as f:
        for spot in range(SPOTS):
            buffer[:] = expected if write else bytes(size)
            assert (os.pwritev if write else os.preadv)(f.fileno(), [buffer], (24 + spot) * MIB) == size
            assert buffer[:] == expected


def kernel_log(text: str) -> int:
    return client.run("dmesg").count(text)


def kernel_says(event: str) -> bool:
    """Has it logged the event, and named the agent as the cause?"""
    return any(f"event={event}" in line and NO_AGENT in line for line in client.run("dmesg").splitlines())


def agent_is_missed() -> bool:
    status = subprocess.run([f"{client.BIN}/ashlar", "status", "--json"], capture_output=True, text=True, check=False)
    return any(reason["code"] == "SDC_AGENT_MISSING" for reason in json.loads(status.stdout)["reason_details"])


class Case(unittest.TestCase):
    """The client's connections leave through `near`, and the SDSs listen on another port."""

    @classmethod
    def setUpClass(cls) -> None:
        cls.near, cls.far = softroce.Network(1).ports
        cls.cluster = client.Cluster("--secure", "--mdm", "1", "--sds", "2", "--device-size", "512MiB",
                                     "--address", cls.far.address)
        tls.install_token()
        client.load_module()
        cls.agent = tls.start_agent()
        client.create("v", "32MiB")
        cls.dev = client.attach("v")

    @classmethod
    def tearDownClass(cls) -> None:
        subprocess.run(f"tail -n 1000 /tmp/dc/*/log >{client.OUT}/cluster.log 2>&1", shell=True, check=False)
        cls.agent.proc.kill()
        cls.agent.proc.wait(120)
        client.run(f"{client.BIN}/ashlar-sdc", "unmap", cls.dev, "--force")
        if os.path.exists("/sys/module/ashlar_rdma"):
            rdma.unload_transport()
        client.unload_module()
        cls.cluster.down()

    def restart_agent(self) -> None:
        type(self).agent = tls.start_agent()

    def wait_for(self, transport: str) -> None:
        wait_until(f"all connections to use {transport}", 60,
                   lambda: transfer(self.dev, True) or tls.transports_in_use() == {transport})

    def require(self) -> None:
        tls.encrypt("required")
        self.wait_for("tcp+tls")

    def exposed(self, write: bool) -> set[int]:
        """The protocols that carry the pattern in the clear. Writes also show the SDSs' replication."""
        capture = Capture(self.near.netdev)
        transfer(self.dev, write)
        return capture.protocols_with_pattern()

    def assert_exposed(self, protocol: int) -> None:
        self.assertIn(protocol, self.exposed(True))
        self.assertEqual(self.exposed(False), {protocol})

    @contextlib.contextmanager
    def load(self) -> Iterator[Stripes]:
        client.run("blkdiscard", "-f", self.dev)
        load = Stripes(self.dev, MIB)
        try:
            load.progresses("at first")
            yield load
        finally:
            load.finish()
        self.assertEqual(client.number(self.dev, "checksum_errors"), 0)

    @contextlib.contextmanager
    def rekeying(self, mib: int, parameter: pathlib.Path = tls.REKEY_MIB) -> Iterator[None]:
        default = parameter.read_text()
        parameter.write_text(str(mib))
        yield
        parameter.write_text(default)


class Policy(Case):
    def test_1_captures(self) -> None:
        self.wait_for("tcp")
        self.assert_exposed(socket.IPPROTO_TCP)
        rdma.load_transport()
        self.wait_for("rdma")
        self.assert_exposed(socket.IPPROTO_UDP)

        self.require()
        self.assertEqual(self.exposed(True) | self.exposed(False), set())
        self.assertTrue(kernel_log("event=rdma_not_used"))
        expected = {("tcp", True, ""), ("rdma", None, "the kernel client cannot encrypt RDMA")}
        wait_until("the MDM to list the paths", 60, lambda: expected == {
            (path["transport"], path["encrypted"], path["reason"]) for path in tls.reported_paths()})

        tls.encrypt("required", "--trust-rdma", "on")
        self.wait_for("rdma")
        self.assert_exposed(socket.IPPROTO_UDP)
        rdma.unload_transport()
        self.wait_for("tcp+tls")
        self.assertNotIn(socket.IPPROTO_TCP, self.exposed(True))  # the SDSs still use the trusted fabric
        self.assertEqual(self.exposed(False), set())
        tls.encrypt("off", "--trust-rdma", "off")

    def test_2_changes_under_load(self) -> None:
        with self.load() as load:
            for policy, transport in (("required", "tcp+tls"), ("off", "tcp")):
                tls.encrypt(policy)
                self.wait_for(transport)
                load.progresses(f"with the policy {policy}")

    def test_3_rekeying(self) -> None:
        self.require()
        with self.load() as load, self.rekeying(1):
            before = tls.counter("tls_renewals")
            wait_until("ten renewals", 60, lambda: load.check() or tls.counter("tls_renewals") >= before + 10)
            load.progresses("after the renewals")
        for write in (True, False):  # each direction counts by itself
            with self.rekeying(2):
                before = tls.counter("tls_renewals")
                for _ in range(2):
                    transfer(self.dev, write, size=MIB)
                self.assertGreaterEqual(tls.counter("tls_renewals"), before + 3)


class Scribbler(Threads):
    def __init__(self, buffer: mmap.mmap) -> None:
        self.buffer = buffer
        super().__init__([0])

    def work(self, _: int) -> None:
        with open("/dev/zero", "rb", buffering=0) as zero, open("/dev/urandom", "rb", buffering=0) as random:
            while not self.stop.is_set():
                zero.readinto(self.buffer)
                random.readinto(self.buffer)


class Faults(Case):
    @classmethod
    def setUpClass(cls) -> None:
        super().setUpClass()
        tls.encrypt("required")

    def setUp(self) -> None:
        self.wait_for("tcp+tls")
        self.pool = self.enterContext(concurrent.futures.ThreadPoolExecutor(1))

    def test_1_damaged_records(self) -> None:
        """Inverts a byte of each 4 KiB read reply: in the record's data, then in its version."""
        netdev = self.far.netdev
        for offset in (300, 53):
            handshakes, logged = tls.counter("tls_handshakes"), kernel_log("damaged TLS record")
            softroce.batch("tc", f"qdisc add dev {netdev} clsact",
                           f"filter add dev {netdev} egress protocol ip u32 match ip protocol 6 0xff "
                           f"match u16 0x1000 0xff00 at 2 action pedit munge offset {offset} u8 invert")
            reads = self.pool.submit(transfer, self.dev, False, size=4096)
            try:
                wait_until("a reconnect", 60, lambda n=handshakes, lines=logged: tls.counter("tls_handshakes") > n and
                           kernel_log("damaged TLS record") > lines)
                self.assertFalse(reads.done())
            finally:
                softroce.batch("tc", f"qdisc del dev {netdev} clsact")
            reads.result(300)
        self.assertEqual(client.number(self.dev, "checksum_errors"), 0)

    def test_2_changing_pages(self) -> None:
        buffer = mmap.mmap(-1, MIB)
        scribbler = Scribbler(buffer)
        with open(os.open(self.dev, os.O_RDWR | os.O_DIRECT), "r+b", buffering=0) as f:
            try:
                wait_until("pages to change in flight", 60, lambda: os.pwritev(f.fileno(), [buffer], 0) and
                           client.number(self.dev, "page_mismatches") >= 5)
            finally:
                scribbler.finish()
        self.assertEqual(client.ashlar_json("security", "status")["encryption"]["damaged_records"], 0)

    def test_3_slab_pages(self) -> None:
        """XFS does I/O from kmalloc() memory."""
        client.create("xfs", "320MiB")
        fs = rdma.FileSystem(client.attach("xfs"), "xfs")
        fs.write_files()
        fs.verify_and_unmount()
        client.detach("xfs")

    def stall(self) -> concurrent.futures.Future:
        """Wears out the connections' keys until I/O waits, and the kernel says why."""
        client.run("dmesg", "--clear")
        with self.rekeying(1, tls.KEY_LIMIT_MIB):
            writes = self.pool.submit(transfer, self.dev, True, b"late", MIB)
            wait.wait_until("the kernel to say why I/O waits", 60, lambda: kernel_says("io_waits"), pause=1)
        wait.wait_until("the paths to show it", 60, lambda: NO_AGENT in tls.local_paths(), pause=1)
        self.assertTrue(kernel_says("connection_waits"))
        self.assertFalse(writes.done())
        self.assertFalse(tls.transports_in_use() - {"tcp+tls"})
        return writes

    def outlive_renewal(self) -> None:
        """The connections keep serving while no agent can shake hands for their successors."""
        client.run("dmesg", "--clear")
        reconnects = client.number(self.dev, "reconnects")
        with self.rekeying(1):
            transfer(self.dev, True, b"worn", MIB)
            wait.wait_until("the reason why the renewal waits", 60, lambda: kernel_says("renewal_waits"), pause=1)
            transfer(self.dev, False, b"worn", MIB // 4)
        self.assertEqual(client.number(self.dev, "reconnects"), reconnects)

    def test_4_frozen_agent(self) -> None:
        self.agent.proc.send_signal(signal.SIGSTOP)
        try:
            self.outlive_renewal()
            wait.wait_until("status to name the agent", 60, agent_is_missed, pause=1)
            writes = self.stall()
            self.assertTrue(agent_is_missed())
        finally:
            self.agent.proc.send_signal(signal.SIGCONT)
        writes.result(300)
        transfer(self.dev, False, b"late", MIB)
        events = client.ashlar_json("event", "list", "--limit", "1000")["events"]
        self.assertIn(("SDC_AGENT_MISSING", "sdc:sdc1"), [(event["code"], event["object"]) for event in events])
        wait.wait_until("the warning to end", 60, lambda: not agent_is_missed(), pause=1)

    def test_5_new_agent_without_mdm(self) -> None:
        rdma.wait_healthy()
        self.agent.end()
        try:
            self.outlive_renewal()
            writes = self.stall()
            wait.wait_until("status to name the agent", 60, agent_is_missed, pause=1)
            self.cluster.control("kill", "mdm")
        finally:
            self.restart_agent()
        writes.result(300)
        transfer(self.dev, False, b"late", MIB)


class WithoutKtls(Case):
    BLACKLIST = pathlib.Path("/run/modprobe.d/tls.conf")

    @classmethod
    def setUpClass(cls) -> None:
        cls.BLACKLIST.parent.mkdir()
        cls.BLACKLIST.write_text("blacklist tls\n")
        super().setUpClass()

    def test_it_says_why_and_recovers(self) -> None:
        tls.encrypt("preferred")
        wait_until("the agent to warn", 30, lambda: "the kernel lacks TLS support" in tls.agent_log())
        self.wait_for("tcp")
        self.assertIn("sdc1", client.refuses(f"{client.BIN}/ashlar", "security", "encrypt", "required"))
        tls.encrypt("required", "--except", "sdc1")
        self.wait_for("tcp")

        tls.encrypt("required", "--remove-exception", "sdc1", "--force")
        wait_until("the connections to close", 30, lambda: not tls.transports_in_use())
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            reads = pool.submit(transfer, self.dev, False)
            try:
                wait_until("the paths to show why I/O waits", 60, lambda: any(
                    path["reason"] == "the kernel lacks TLS support" for path in tls.reported_paths()))
                self.assertFalse(reads.done())
            finally:
                self.BLACKLIST.unlink()
                self.agent.end()
                self.restart_agent()
            reads.result(300)
        self.assertEqual(tls.transports_in_use(), {"tcp+tls"})


if __name__ == "__main__":
    client.main()
