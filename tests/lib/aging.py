# SPDX-License-Identifier: MIT
"""A cloud whose day takes seconds, and the sizes of all that it keeps."""
import collections
import contextlib
import itertools
import os
import pathlib
import random
import shutil
import struct
import tempfile
import time
from collections.abc import Iterator, Sequence
from typing import Any
from unittest import mock

import nbd

from lib import backups
from lib.access import Connection, enrol, messages, request
from lib.cluster import DevCluster
from lib.gateway import Api
from lib.heap import counting_environment, heap_of
from lib.wait import poll, wait_until

BLOCK, MIB = 4096, 1 << 20
# The example of docs/installing/sizing.md at 1/8192: seven daily snapshots that are 2% apart, a pool that is 71% full,
# and on each server 7 TiB of replicas for 8 GiB of --seal-memory.
DATA_MIB, SNAPSHOTS, CHANGE, SEAL_MEMORY = 896, 7, 0.02, "1MiB"
DEVICE_BYTES, SMALL_DEVICE_BYTES = 1650 * MIB, 256 * MIB
READ_MIB, DATABASE_MIB = 128, 8
ARCHIVE_MIB, SEAL_AFTER_S = 8, 40  # longer than two days, which is the uptime of its servers
WEEK, BACKUPS = 4, 3  # a week has four days, and ends with a full backup and a new disk
DAILY_DELETIONS = 64
FULL_HISTORY = 5120  # so many volumes fill the MDM's windows of events, audit records and removals
BATCH = 32
SLOW_DAY_PARTS, SLOW_DAY_S = 16, 8


def table_lengths(message: Any, prefix: str = "") -> collections.Counter[str]:
    """Of every repeated field at any depth."""
    lengths: collections.Counter[str] = collections.Counter()
    for field, value in message.ListFields():
        repeated = field.label == field.LABEL_REPEATED
        if repeated:
            lengths[prefix + field.name] += len(value)
        if field.message_type and field.name not in ("audit", "events", "removed"):  # many, and flat
            for item in value if repeated else [value]:
                lengths.update(table_lengths(item, f"{prefix}{field.name}."))
    return lengths


def files_in(directory: pathlib.Path) -> list[pathlib.Path]:
    return [path for path in directory.rglob("*") if path.is_file()]


def lay_disks_in_memory(stack: contextlib.ExitStack, cluster: pathlib.Path, *servers: str) -> None:
    """Deleting them would take minutes on a file system that discards. Before Linux 6.6, tmpfs has no direct I/O."""
    memory = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="ashlar-aging-", dir="/dev/shm")))
    with contextlib.suppress(OSError):
        os.close(os.open(memory / "probe", os.O_CREAT | os.O_RDWR | os.O_DIRECT))
        for server in servers if shutil.disk_usage(memory).free > 2 * len(servers) * DEVICE_BYTES else ():
            (cluster / server).mkdir(parents=True)
            (cluster / server / "dev1.img").symlink_to(memory / server)


class Cloud:
    """pool1 has a busy volume, a database that is backed up, and short-lived volumes. The pool "cold" has an archive.

    The disk of sds3 in pool1 fails at the start, and so does sds5, if any. The archive's servers, sds3 and sds4, take
    turns to restart. sds2 restarts every other week, and sds1 never does, so its heap ages.
    """

    def __init__(self, stack: contextlib.ExitStack, directory: pathlib.Path, conditions: set[str]) -> None:
        self.dir, self.conditions, self.day = directory, conditions, 0
        self.random, self.restarts = random.Random(1), itertools.cycle(("sds3", "sds4"))
        self.snapshot_numbers = itertools.count()
        self.model = bytearray(READ_MIB * MIB)  # of the busy volume's start
        options = ["--secure", "--gateway", "https", "--mdm", "1", "--sdr", "1", "--reactors", "1", "--pgs", "64",
                   "--sds", "5" if "server" in conditions else "4", "--device-size", str(DEVICE_BYTES)]
        lay_disks_in_memory(stack, directory / "cluster", "sds1", "sds2")
        # The slow assertions scan the whole state for each command.
        environment = counting_environment(directory / "heap") | {"ASHLAR_SLOW_ASSERTS": "0"}
        with mock.patch.dict(os.environ, environment):
            self.c = DevCluster(directory / "cluster", *options, *["--recovered"] * ("recovery" in conditions))
        stack.callback(self.c.down)
        self.c.daemon_env["ASHLAR_SLOW_ASSERTS"] = "0"
        self.counted = {name: self.c.env.pop(name) for name in ("LD_PRELOAD", "ASHLAR_HEAP_DIR")}

    def set_up(self) -> None:
        c = self.c
        self.admin = Connection(c, c.env["ASHLAR_CREDENTIALS"])
        self.pool = c.ashlar("pool", "show", "pool1")["id"]
        c.ashlar("pool", "set", "pool1", "--seal-memory", SEAL_MEMORY, "--slow-times", 0)
        c.ashlar("pool", "set-rebalance-policy", "pool1", "--policy", "unlimited")
        self.create_archive()
        self.create_database()
        self.suffer_failures()
        self.create_busy_volume()
        self.churn(FULL_HISTORY)
        backups.back_up(self.c)
        self.fill("archive", b"archive " * (ARCHIVE_MIB * MIB // 8))

    def add_disk(self, sds: str, pool: str, name: str) -> None:
        self.c.ashlar("device", "add", "--sds", sds, "--pool", pool, "--path", self.new_disk(sds, name), "--name", name)

    def new_disk(self, sds: str, name: str) -> pathlib.Path:
        path = pathlib.Path(self.c.dir, sds, f"{name}.disk")
        with path.open("wb") as file:
            file.truncate(SMALL_DEVICE_BYTES)
        return path

    def attach(self, volume: str) -> tuple[Any, nbd.NBD]:
        server, disk = self.c.nbd(volume), nbd.NBD()
        disk.connect_uri(server.uri)
        return server, disk

    def fill(self, volume: str, data: bytes) -> None:
        self.c.ashlar("volume", "map", volume, "sdc1")
        server, disk = self.attach(volume)
        disk.pwrite(data, 0)
        disk.flush()
        disk.shutdown()
        server.stop()

    def create_archive(self) -> None:
        self.c.ashlar("pool", "create", "cold", "--protection-domain", "pd1", "--pg-count", 16, "--spare", "10%")
        self.c.ashlar("device", "remove", "sds4-d1", "--wait", "--timeout", 120, timeout=140)
        for sds in "sds3", "sds4":
            self.add_disk(sds, "cold", f"{sds}-cold")
        self.c.wait_in_sync()
        self.c.ashlar("pool", "set", "cold", "--compression", "zstd", "--seal-after", SEAL_AFTER_S,
                      "--auto-pgs", "off", "--slow-times", 0)
        self.c.ashlar("volume", "create", "archive", "--pool", "cold", "--size", ARCHIVE_MIB * MIB)

    def create_database(self) -> None:
        self.c.volume("database", DATABASE_MIB * MIB)
        self.database = self.attach("database")[1]
        self.database.pwrite(self.random.randbytes(DATABASE_MIB * MIB), 0)
        self.repository = backups.add_target(self.c)
        self.c.ashlar("snapshot-policy", "create", "p", "--every", "1d", "--keep", BACKUPS, "--paused",
                      "--backup-to", "t", "--backup-keep", BACKUPS)
        self.c.ashlar("snapshot-policy", "add-volume", "p", "database")

    def suffer_failures(self) -> None:
        """Every run has a failed disk to report. It stays under the condition "disk"."""
        c = self.c
        os.truncate(c.ashlar("device", "show", "sds3-d1")["path"], 0)

        def has_failed() -> bool:
            self.database.pwrite(self.random.randbytes(DATABASE_MIB * MIB), 0)
            return bool(c.ashlar("device", "show", "sds3-d1")["state"] == "failed")
        wait_until("the disk to fail", 30, has_failed, pause=0.2)
        if "server" in self.conditions:
            c.wait_in_sync()
            c.ashlar("pool", "set", "pool1", "--rebuild-grace", 1)
            c.control("kill", "sds5")
            c.wait_down("sds5")
        c.wait_in_sync()
        if "server" not in self.conditions:  # its grace period must stay over
            c.ashlar("pool", "set", "pool1", "--rebuild-grace", 600)
        if "disk" not in self.conditions:
            c.ashlar("device", "remove", "sds3-d1", "--wait", "--timeout", 120, timeout=140)

    def create_busy_volume(self) -> None:
        self.add_disk("sds1", "pool1", "small")
        self.c.wait_balanced()
        self.c.volume("busy", DATA_MIB * MIB)
        with mock.patch.dict(self.c.env, self.counted):
            self.client, self.busy = self.attach("busy")
        self.write(range(0, DATA_MIB * MIB, MIB))  # one block allocates a chunk
        for _ in range(SNAPSHOTS + 1 - WEEK):  # so that the first expires within a week
            self.use_busy_volume()

    def write(self, offsets: Sequence[int]) -> None:
        for at in range(0, len(offsets), BATCH):
            cookies = []
            for offset in offsets[at:at + BATCH]:
                data = bytearray(self.random.randbytes(8) * (BLOCK // 8))
                if offset < len(self.model):
                    self.model[offset:offset + BLOCK] = data
                cookies.append(self.busy.aio_pwrite(nbd.Buffer.from_bytearray(data), offset))
            for cookie in cookies:
                while not self.busy.aio_command_completed(cookie):
                    self.busy.poll(-1)
        self.busy.flush()

    def use_busy_volume(self, is_slow: bool = False) -> None:
        """A policy takes a snapshot on request only for a backup, which would be too slow for this volume."""
        number = next(self.snapshot_numbers)
        self.c.ashlar("snapshot", "create", f"busy{number}", "--volume", "busy", "--read-only")
        if number >= SNAPSHOTS:
            self.c.ashlar("snapshot", "delete", f"busy{number - SNAPSHOTS}")
            self.wait_merged()
        offsets = range(0, DATA_MIB * MIB, BLOCK)
        changed = self.random.sample(offsets, int(len(offsets) * CHANGE))
        parts = SLOW_DAY_PARTS if is_slow else 1
        for part in range(parts):
            self.write(changed[part::parts])
            time.sleep(SLOW_DAY_S / parts if is_slow else 0)

    def wait_merged(self) -> None:
        wait_until("the merges", 60, lambda: not self.c.ashlar("snapshot", "merges")["merges"], pause=0.5)

    def change(self, verb: str, bodies: list[dict[str, Any]]) -> Iterator[int]:
        for number, body in enumerate(bodies, 1):
            self.admin.send(request(id=number, admin={"command": {verb: body}}))
        for _ in bodies:
            reply = self.admin.receive()
            assert not reply.error.code, reply.error
            yield reply.admin.id

    def churn(self, count: int) -> None:
        for _ in range(count // BATCH):
            ids = list(self.change("volume_add", [{"name": f"brief{n}", "pool": self.pool, "size": MIB, "thin": True}
                                                  for n in range(BATCH)]))
            list(self.change("volume_delete", [{"volume": each} for each in ids]))

    def status(self) -> Any:
        return self.admin.call(query={"what": "status"}).query

    def restart_server(self, name: str) -> None:
        self.c.control("stop", name)
        self.c.control("start", name)
        wait_until("every PG to be in sync", 120, lambda: not any(
            pool.degraded_pgs or pool.failed_pgs for pool in self.status().pools), pause=0.1)

    def replace_disk(self) -> None:
        old = self.c.ashlar("device", "show", "small")["path"]
        self.c.ashlar("device", "replace", "small", "--path", self.new_disk("sds1", f"day{self.day}"), "--wait",
                      "--timeout", 120, timeout=140)
        os.unlink(old)

    def enrol_and_remove_host(self) -> None:
        name = f"host{self.day}"
        self.c.ashlar("sdc", "add", "--name", name, "--guid", f"00000000-0000-4000-8000-{self.day:012}")
        with mock.patch.dict(self.c.env) as env:
            del env["ASHLAR_SDC_GUID"], env["ASHLAR_SDC_NAME"]
            shutil.rmtree(pathlib.Path(enrol(self.c, "sdc", name)).parent)
        self.c.ashlar("sdc", "remove", name)

    def live_a_day(self, is_slow: bool = False) -> None:
        """A day's writes take about a second, and so can outrun a limit that is sampled. A slow day's cannot."""
        self.day += 1
        ends_week = self.day % WEEK == 0
        self.use_busy_volume(is_slow)
        self.c.ashlar("volume", "create", "scratch", "--pool", "pool1", "--size", 2 * MIB)
        self.fill("scratch", bytes([self.day]) * 2 * MIB)
        self.database.pwrite(self.random.randbytes(MIB // 4), self.day % DATABASE_MIB * MIB)
        backups.back_up(self.c, *["--full"] * ends_week)
        self.churn(DAILY_DELETIONS)
        self.enrol_and_remove_host()
        assert len(Api(self.c).all("Volume")) >= 3
        self.c.ashlar("volume", "delete", "scratch", "--force")
        self.restart_server(next(self.restarts))
        if self.day % (2 * WEEK) == WEEK + 1:
            self.restart_server("sds2")
        if ends_week:
            self.replace_disk()

    def sealed_mib(self) -> int:
        return int(self.c.fresh("volume", "show", "archive")["sealed_bytes"] or 0) // MIB

    def restart_until_sealed(self) -> int:
        """No server of the archive runs for --seal-after meanwhile."""
        def has_sealed() -> bool:
            self.restart_server(next(self.restarts))
            return self.sealed_mib() == ARCHIVE_MIB
        if self.sealed_mib() < ARCHIVE_MIB:
            poll(3 * SEAL_AFTER_S, has_sealed, pause=SEAL_AFTER_S / 5)
        return self.sealed_mib()

    def settle(self) -> None:
        """Ends the background work. The MDM's log is cut, since its entries are on the heap."""
        self.wait_merged()
        self.c.wait_balanced()
        self.c.ashlar("backup-target", "prune", "t", timeout=300)
        state = pathlib.Path(self.c.dir, "mdm1", "state")
        known = set(state.rglob("snapshot-*.meta"))
        for _ in range(1000):
            if set(state.rglob("snapshot-*.meta")) - known:
                return
            self.churn(BATCH)
        raise AssertionError("the MDM takes no snapshot")

    def devices(self) -> list[Any]:
        """The statistics of pool1's working devices."""
        ids = {d["id"] for d in self.c.fresh("device", "list", "--pool", "pool1")["devices"] if d["state"] == "up"}
        return [d for d in self.status().devices if d.device in ids]

    def requests_per_read(self) -> float:
        """Also verifies the data. The first pass loads the checksums."""
        for _ in range(2):
            before = sum(d.reads for d in self.devices())
            for at in range(0, len(self.model), MIB):
                assert self.busy.pread(MIB, at) == self.model[at:at + MIB], f"wrong data at {at}"
        return float(sum(d.reads for d in self.devices()) - before) / READ_MIB

    def tables(self) -> collections.Counter[str]:
        """The MDM's whole state, of which the maps are excerpts."""
        self.c.ashlar("mdm", "backup", self.dir / "backup")
        data = (self.dir / "backup").read_bytes()
        packed = data[12:12 + struct.unpack_from("<I", data, 4)[0]]
        return sum((table_lengths(messages()[kind].FromString(packed), "table ")
                    for kind in ("pb.Map", "pb.SnapshotTrailer")), collections.Counter())

    def sizes(self) -> dict[str, float]:
        self.settle()
        sizes: dict[str, float] = {"device requests per read": self.requests_per_read(),
                                   "used bytes": sum(d.used for d in self.devices()), **self.tables()}
        Api(self.c).all("Volume")
        pids = {name: self.c.pids()[name] for name in ("mdm1", "sds1", "sdr1", "gateway")}
        for name, pid in (pids | {"client": self.client.proc.pid}).items():
            sizes[f"heap of {name}"] = heap_of(self.dir / "heap", pid, 0.3).bytes
            for kind, folder in ("descriptors", "fd"), ("threads", "task"):
                sizes[f"{kind} of {name}"] = len(os.listdir(f"/proc/{pid}/{folder}"))
        # The SDS keeps a copy of this file, which grows by deltas until it is compacted.
        saved = pathlib.Path(self.c.dir, "sds1", "state", "map").read_bytes()
        first_record_bytes = 12 + int.from_bytes(saved[4:8], "little")
        sizes["slack in the saved map"] = len(saved) - 2 * first_record_bytes
        sizes["heap of sds1"] -= len(saved)
        for name in "sds1", "sds2":
            files = [path for part in ("state", "run") for path in files_in(pathlib.Path(self.c.dir, name, part))]
            sizes[f"files of {name}"] = len(files)
            sizes[f"lines in the files of {name}"] = sum(data.count(b"\n") for path in files
                                                         if (data := path.read_bytes()).isascii())
        sizes["repository files"] = len(files_in(self.repository))
        sizes["repository snapshots"] = len(files_in(self.repository / "snapshots"))
        sizes["repository bytes"] = sum(path.stat().st_size for path in files_in(self.repository))
        return sizes
