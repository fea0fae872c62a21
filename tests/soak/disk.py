# SPDX-License-Identifier: MIT
"""A model volume, mapped and open through `ashlar nbd`. Every read is compared with the model."""
import contextlib
import errno
import time

import nbd

from engine import Violation
from model import MIB

SECTOR = 512


class Disk:
    def __init__(self, soak, volume, read_only=False):
        self.soak, self.volume, self.read_only = soak, volume, read_only or volume.read_only
        self.pending = []  # changes in flight: cookie, offset, new data
        soak.ashlar("volume", "map", volume.name, "sdc1", *(["--read-only"] if self.read_only else []))
        volume.disk = self
        self.connect()

    def connect(self):
        self.server = self.soak.cluster.nbd(self.volume.name)
        self.handle = nbd.NBD()
        self.handle.aio_connect_uri(self.server.uri)
        self.poll("the open", lambda: not self.handle.aio_is_connecting())
        size = self.handle.get_size()
        self.soak.expect(size == len(self.volume.data), "data", f"{self.volume.name} has {size} bytes")

    def disconnect(self, kill=False):
        self.handle = None  # closes the connection
        if kill:
            self.server.proc.kill()
        else:
            self.server.proc.terminate()
        self.soak.wait("the NBD server to exit", lambda: self.server.proc.poll() is not None)
        self.soak.expect(kill or self.server.proc.returncode == 0, "crash", f"see {self.server.log.name}")
        self.server.log.close()
        self.soak.cluster.servers.remove(self.server)

    def detach(self):
        self.disconnect()
        self.soak.ashlar("volume", "unmap", self.volume.name, "sdc1")
        self.volume.disk = None

    def poll(self, what, done):
        end = time.monotonic() + self.soak.hang_s
        try:
            while not done():
                self.soak.expect(time.monotonic() < end, "hang", f"{what} of {self.volume.name}")
                self.handle.poll(1000)
        except nbd.Error as error:
            if error.errnum == errno.ENOSPC:
                raise
            raise Violation("refusal", f"{what} of {self.volume.name}: {error}; see {self.server.log.name}") from None

    def complete(self, what, cookie):
        self.poll(what, lambda: self.handle.aio_command_completed(cookie))

    def read(self, offset, length):
        buffer = nbd.Buffer(length)
        self.complete("a read", self.handle.aio_pread(buffer, offset))
        return bytes(buffer.to_bytearray())

    def verify(self, offset=0, length=None, alternative=None):
        """Each sector must match the model, or the volume image `alternative`. The model adopts what was read."""
        model = self.volume.data
        end = len(model) if length is None else offset + length
        found = b"".join(self.read(at, min(4 * MIB, end - at)) for at in range(offset, end, 4 * MIB))
        if found == model[offset:end]:
            return
        for at in range(offset, end, SECTOR):
            sector = found[at - offset:at - offset + SECTOR]
            if sector not in (model[at:at + SECTOR], (alternative or model)[at:at + SECTOR]):
                raise Violation("data", f"{self.volume.name} at {at}: read {sector[:48]}, expected {model[at:at + 48]}")
        self.volume.data = model[:offset] + found + model[end:]

    def submit(self, kind, offset, length):
        """Starts a write, fua, zero or trim. Changes in flight must not overlap."""
        self.soak.log(f"  {kind} {self.volume.name} {offset}+{length}")
        if kind in ("write", "fua"):
            data = b"".join(f"{self.volume.name} step {self.soak.steps} at {at};".encode().ljust(SECTOR, b"#")
                            for at in range(offset, offset + length, SECTOR))
            cookie = self.handle.aio_pwrite(data, offset, flags=nbd.CMD_FLAG_FUA if kind == "fua" else 0)
        else:
            data = bytes(length)
            cookie = (self.handle.aio_zero if kind == "zero" else self.handle.aio_trim)(length, offset)
        self.pending.append((cookie, offset, data))

    def submit_random(self):
        rng, size = self.soak.rng, len(self.volume.data)
        for _ in range(rng.randint(1, 6)):
            unit = rng.choice((SECTOR, 4096, 4096, MIB))
            length = min(size, unit * rng.choice((1, 2) if unit == MIB else (1, 3, 16, 300)))
            offset = rng.randrange(0, size - length + 1, unit)
            if not any(at < offset + length and offset < at + len(data) for _, at, data in self.pending):
                self.submit(rng.choice(("write", "write", "write", "fua", "zero", "trim")), offset, length)

    def with_pending(self):
        """The volume's contents once every change in flight has completed."""
        image = bytearray(self.volume.data)
        for _, offset, data in self.pending:
            image[offset:offset + len(data)] = data
        return bytes(image)

    def drain(self):
        """Waits for the changes in flight. Returns False if a full pool refused one."""
        refused = []
        for change in self.pending:
            cookie, offset, data = change
            try:
                self.complete("a write", cookie)
                self.volume.data = self.volume.data[:offset] + data + self.volume.data[offset + len(data):]
            except nbd.Error:
                self.soak.expect("full" in self.soak.faults, "refusal", f"ENOSPC on {self.volume.name} at {offset}")
                refused.append(change)
        self.pending = refused
        if refused:
            self.soak.log(f"  ENOSPC at {[offset for _, offset, _ in refused]}")
            self.resolve()
        return not refused

    def resolve(self):
        """A change that failed, or whose client died, may have taken effect in any of its sectors."""
        alternative, self.pending = self.with_pending(), []
        self.verify(alternative=alternative)

    def flush(self):
        self.complete("a flush", self.handle.aio_flush())


@contextlib.contextmanager
def opened(soak, volume):
    """The volume's open Disk, or a temporary read-only one."""
    if volume.disk:
        yield volume.disk
    else:
        yield Disk(soak, volume, read_only=True)
        volume.disk.detach()


def verify(soak, volume, alternative=None):
    with opened(soak, volume) as disk:
        disk.verify(alternative=alternative)


def writable_disks(soak):
    return [v.disk for v in soak.model.select(mapped=True) if not v.disk.read_only]
