# SPDX-License-Identifier: MIT
"""In the guest: the kernel client reads at its site, and no read is stale.

Arguments: the module; for the class Mixed, ASHLAR_OLD names a directory with an earlier release's module and agent."""
import mmap
import os
import random
import signal
import subprocess
import sys
import uuid
from collections.abc import Callable

import nbd

sys.dont_write_bytecode = True

import client  # noqa: E402
from client import ashlar, ashlar_json, wait_until  # noqa: E402
from lib.load import Threads  # noqa: E402
from lib.ports import listens_at  # noqa: E402
from lib.register import BLOCK, Handle, Register  # noqa: E402

CHUNKS = 16


class Direct:
    def __init__(self, dev: str) -> None:
        self.fd, self.block = os.open(dev, os.O_RDWR | os.O_DIRECT), mmap.mmap(-1, BLOCK)

    def pwrite(self, data: bytes, offset: int) -> None:
        self.block[:] = data
        assert os.pwritev(self.fd, [self.block], offset) == BLOCK

    def pread(self, count: int, offset: int) -> bytes:
        assert os.preadv(self.fd, [self.block], offset) == count
        return self.block[:]

    def shutdown(self) -> None:
        os.close(self.fd)


class History(Threads):
    """One thread for each share of writes in @mixes."""

    def __init__(self, connect: Callable[[], Handle], registers: list[Register], mixes: tuple[float, ...]) -> None:
        self.connect, self.registers, self.operations = connect, registers, 0
        super().__init__(mixes)

    def work(self, writes: float) -> None:
        handle = self.connect()
        while not self.stop.wait(0.005):  # leaves the emulated CPUs to the daemons' heartbeats
            register = random.choice(self.registers)
            (register.write if random.random() < writes else register.read)(handle)
            self.operations += 1
        handle.shutdown()

    def progress(self) -> None:
        goal = self.operations + 200
        wait_until("more I/O", 120, lambda: self.check() or self.operations >= goal)


class TwoSites(client.Case):
    """The client is at the site of sds2, which is the primary of half of the PGs."""
    cluster_options = ("--mdm", "1", "--sds", "2", "--fault-sets", "2", "--pgs", "16", "--device-size", "256MiB")

    def setUp(self) -> None:
        for sds, site in (("sds1", "east"), ("sds2", "west")):
            ashlar("fault-set", "set-site", self.cluster.data()["nodes"][sds]["fault_set"], "--site", site)
        ashlar("sdc", "set-site", "sdc1", "--site", "west")
        ashlar("pool", "set", "pool1", "--read-from", "nearest", "--slow-times", "0")
        client.create("v", f"{CHUNKS}MiB")
        self.dev = client.attach("v")
        self.registers = [Register(chunk << 20) for chunk in range(CHUNKS)]
        self.start_history()

    def start_history(self) -> None:
        self.history = History(lambda: Direct(self.dev), self.registers, (0, 0, 0.3))
        self.addCleanup(self.history.stop.set)

    def secondary_reads(self) -> int:
        """During the next 200 operations."""
        before = client.number(self.dev, "secondary_reads")
        self.history.progress()
        return client.number(self.dev, "secondary_reads") - before

    def wait_for_secondaries(self, what: str) -> None:
        wait_until(f"reads at secondaries {what}", 120, lambda: self.secondary_reads() >= 20)

    def wait_for_primaries(self, what: str) -> None:
        wait_until(f"reads at primaries only {what}", 120, lambda: not self.secondary_reads())


class Nearest(TwoSites):
    def share_with_a_writer(self) -> None:
        guid, path = str(uuid.uuid4()), "/tmp/other.sock"
        ashlar("sdc", "add", "other", "--guid", guid)
        ashlar("volume", "map", "v", "other", "--shared")
        with subprocess.Popen([f"{client.BIN}/ashlar", "nbd", "--volume", "v", "--socket", path],
                              env=dict(os.environ, ASHLAR_SDC_GUID=guid, ASHLAR_SDC_NAME="other")) as server:
            def connect() -> nbd.NBD:
                handle = nbd.NBD()
                handle.connect_uri(f"nbd+unix:///v?socket={path}")
                return handle
            try:
                wait_until("the NBD socket", 60, lambda: listens_at(path))
                other = History(connect, self.registers, (0.5, 1))
                self.addCleanup(other.stop.set)
                other.progress()
                self.wait_for_primaries("while the volume is shared")
                other.finish()
            finally:
                server.terminate()
        ashlar("volume", "unmap", "v", "other")
        ashlar("mapping", "set", "v", "sdc1", "--exclusive")

    def test_reads_follow_mappings_failures_and_splits(self) -> None:
        self.wait_for_secondaries("at first")
        wait_until("status to show local reads", 120, lambda: self.history.check() or (
            (reads := ashlar_json("status")["reads"])["site_percent"] >= 75 and reads["secondary_percent"]))
        self.share_with_a_writer()
        self.wait_for_secondaries("after sharing")

        self.cluster.send_signal("sds2", signal.SIGSTOP)
        self.wait_for_primaries("while the local SDS is stopped")
        self.cluster.send_signal("sds2", signal.SIGCONT)
        self.wait_for_secondaries("after its return")

        ashlar("pool", "set", "pool1", "--pgs", "32")
        wait_until("the split", 120, lambda: ashlar_json("pool", "show", "pool1")["pgs"] == 32)
        self.wait_for_secondaries("after the split")
        ashlar("pool", "set", "pool1", "--read-from", "primary")
        self.wait_for_primaries("with the setting")
        self.history.finish()


class Mixed(TwoSites):
    def test_an_earlier_agent_or_module_reads_from_primaries(self) -> None:
        old = os.environ["ASHLAR_OLD"]
        self.wait_for_secondaries("at first")
        self.agent.end()
        self.wait_for_secondaries("without an agent")
        with subprocess.Popen([f"{old}/ashlar-sdc"]) as agent:
            try:
                self.wait_for_primaries("with the earlier agent")
            finally:
                agent.terminate()
        type(self).agent = client.Agent()
        self.wait_for_secondaries("with this agent again")
        self.history.finish()

        self.agent.end()
        client.unload_module()
        client.run("insmod", f"{old}/ashlar_sdc.ko")
        type(self).agent = client.Agent()
        self.dev = wait_until("the device", 60, lambda: client.device_of("v"))
        self.start_history()
        self.history.progress()
        self.history.finish()
        with open(os.path.join(client.OUT, "agent.log"), encoding="utf-8") as f:
            log = f.read()
        self.assertEqual(log.count("the loaded module reads only from primaries"), 1)
        self.assertNotIn("module_refused", log)


if __name__ == "__main__":
    client.main()
