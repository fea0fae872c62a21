# SPDX-License-Identifier: MIT
"""Three SDSs on modelled hard disks, and a volume that saturates them."""
import contextlib
import copy
import pathlib
import re
import signal
import time
from collections.abc import Iterator

from lib.cluster import DevCluster
from lib.devcluster import Cluster
from lib.hard_disk import MIB, HardDisk
from lib.load import Load
from lib.wait import goes_on, wait_until

DEPTH, DELAY_MS = 512, 8
# The whole queue can gather at one disk. 15% of its time may go to a merge and half of the rest to replica writes,
# and a write after a snapshot is allowed four requests. A longer wait means that others have overtaken it.
LONGEST_WAIT_MS = round(DEPTH * DELAY_MS / 0.85 * 2 * 4)
HARM = ("COPIES_DROPPED", "DEVICE_SICK", "DEVICE_FAILED", "SIDELINE_BEGUN", "SDS_DOWN")


class Disks(list[HardDisk]):
    """For a dev cluster that is yet to start in `directory`. They begin without a delay, so that the setup is quick."""

    def __init__(self, stack: contextlib.ExitStack, directory: pathlib.Path, mib: int = 512,
                 media: str = "hdd") -> None:
        super().__init__(HardDisk(stack, directory / f"sds{n}" / "dev1.img", mib * MIB, media) for n in (1, 2, 3))

    def set_delay(self, ms: int) -> None:
        for disk in self:
            disk.set(ms)


@contextlib.contextmanager
def hard_disk_cluster(directory: pathlib.Path, *options: object, mib: int = 512,
                      media: str = "hdd") -> Iterator[tuple[DevCluster, Disks]]:
    with contextlib.ExitStack() as stack:
        disks = Disks(stack, directory / "cluster", mib, media)
        c = DevCluster(directory / "cluster", "--mdm", 1, "--sds", 3, "--pgs", 32, "--reactors", 1, *options)
        stack.callback(c.down)
        stack.callback(disks.set_delay, 0)
        wait_until("three disks", 10, lambda: [device["media"] for device in devices(c)] == [media] * 3)
        yield c, disks


def devices(c: Cluster) -> list[dict]:
    return c.ashlar("device", "list")["devices"]


def fill(c: Cluster, volume: str) -> None:
    c.ashlar("--volume", volume, "--fill", "--runtime", 1, program="ashlar-load", timeout=300)


def harm(c: Cluster) -> list[str]:
    """Everything that the cluster has taken for a fault."""
    events = c.ashlar("event", "list", "--limit", 1000)["events"]
    return ([f"{event['code']}: {event['message']}" for event in events if event["code"] in HARM]
            + [f"{device['name']} has {device['errors']} errors" for device in devices(c) if device["errors"]])


class Greedy(Load):
    """Verified random 4 KiB I/O on a new volume, with flushes. `client` is the directory of its ashlar-load."""

    def __init__(self, c: DevCluster, disks: Disks, client: object = None) -> None:
        self.admin, self.disks, self.snapshots, self.log = c, disks, 0, ""
        c.volume("greedy", "64MiB")
        fill(c, "greedy")
        disks.set_delay(DELAY_MS)
        host = copy.copy(c)
        host.bin = str(client or c.bin)
        super().__init__(host, "greedy", 1, qd=str(DEPTH), rwmix="20")

    def stays_harmless(self, seconds: float) -> None:
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            goes_on(self.proc, 1)
            status = self.admin.status()
            assert status["degraded_pgs"] == status["failed_pgs"] == 0, harm(self.admin)
        assert not harm(self.admin), harm(self.admin)

    def snapshot(self) -> str:
        self.snapshots += 1
        name = f"snapshot{self.snapshots}"
        self.admin.ashlar("snapshot", "create", name, "--volume", self.volume)
        self.progress("I/O after the snapshot")
        return name

    def flush(self) -> None:
        """Another volume's flushes complete. end() checks this one's."""
        self.admin.volume("flushing", "4MiB")
        report = self.admin.ashlar("--volume", "flushing", "--rw", "randwrite", "--qd", 2, "--flush-every", 1,
                                   "--runtime", 1, program="ashlar-load")
        assert report["flush"]["ops"] and report["write"]["ops"]

    def hand_over(self, sds: str) -> None:
        """Leaves the SDS in maintenance."""
        self.admin.ashlar("sds", "enter-maintenance", sds, "--wait", "--timeout", 120, timeout=140)
        self.progress("I/O after the handovers")

    def stop(self, number: int = signal.SIGTERM) -> tuple[str, str]:
        """ashlar-load allows its queue 5 s to drain, and the read-back is long, so the disks become fast."""
        self.proc.send_signal(number)
        self.disks.set_delay(0)
        out, self.log = self.proc.communicate(timeout=300)
        print(out, self.log)
        return out, self.log

    def has_reconnected(self) -> bool:
        """After end()."""
        return bool(re.search(r"[1-9]\d* reconnects", self.log))


def check_saturation_is_harmless(load: Greedy, rounds: int, seconds: float) -> None:
    """Each round takes a snapshot, and deletes the previous one, so that a merge competes too."""
    c, previous = load.admin, None
    for _ in range(rounds):
        load.stays_harmless(seconds)
        if previous:
            c.ashlar("snapshot", "delete", previous, "--purge")
        previous = load.snapshot()
    load.flush()
    load.stays_harmless(1)
    load.hand_over("sds1")
    report = load.end(LONGEST_WAIT_MS)
    assert report["flush"]["ops"]
    assert not load.has_reconnected(), load.log
    c.roll_call()
    assert not harm(c), harm(c)
