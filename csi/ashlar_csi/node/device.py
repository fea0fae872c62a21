# SPDX-License-Identifier: MIT
"""Block devices, and the interface of the transports that provide them."""
from __future__ import annotations

import contextlib
import dataclasses
import fcntl
import mmap
import os
import pathlib
import struct
from collections.abc import Iterator, Mapping
from typing import Protocol

from ..attachment import Attachment
from ..errors import Code, Failure
from ..names import Handle
from ..server import Deadline

SECTOR_BYTES = 512
ARRIVAL_SECONDS = 30.0
BLKROSET, BLKROGET = 0x125d, 0x125e


def attribute(path: pathlib.Path) -> str:
    """Empty if the object has disappeared."""
    try:
        return path.read_text().strip()
    except OSError:
        return ""


@dataclasses.dataclass(frozen=True)
class Device:
    path: str
    number: int
    size_bytes: int
    problem: str  # why I/O fails or waits, if it does

    @staticmethod
    def of(root: pathlib.Path, name: str, problem: str) -> Device | None:
        """None until both sysfs and the device node are there."""
        sysfs, path = root / "sys/block" / name, root / "dev" / name
        try:
            number, sectors = path.stat().st_rdev, int(attribute(sysfs / "size"))
        except (OSError, ValueError):
            return None
        complete = sectors and attribute(sysfs / "dev") == f"{os.major(number)}:{os.minor(number)}"
        return Device(str(path), number, sectors * SECTOR_BYTES, problem) if complete else None

    def is_read_only(self) -> bool:
        with open(self.path, "rb", buffering=0) as file:
            return any(fcntl.ioctl(file, BLKROGET, bytes(4)))

    def protect(self, read_only: bool) -> None:
        """Makes this host refuse writes. The device of a read-only grant refuses them either way."""
        if self.is_read_only() != read_only:
            with open(self.path, "rb", buffering=0) as file:
                fcntl.ioctl(file, BLKROSET, struct.pack("i", read_only))

    def check_granted(self) -> None:
        """The device of a fenced attachment looks healthy until the agent learns of the fence, but its reads fail.

        One good read suffices, so that a volume with damaged blocks can still be used.
        """
        with (open(os.open(self.path, os.O_RDONLY | os.O_DIRECT), "rb", buffering=0) as file,
              mmap.mmap(-1, mmap.PAGESIZE) as buffer):
            for offset in (0, self.size_bytes // 2, self.size_bytes - len(buffer)):
                with contextlib.suppress(OSError):
                    os.preadv(file.fileno(), [buffer], offset)
                    return
        raise Failure(Code.UNAVAILABLE, f"cannot read the volume's device {self.path}; it may be left from an earlier "
                      "attachment")

    def flush(self) -> None:
        with open(self.path, "rb", buffering=0) as file:
            os.fsync(file.fileno())


class Transport(Protocol):
    def find(self, volume: Handle) -> Device | None:
        """The volume's device, working or not. Does no I/O."""

    def is_stale(self, volume: Handle, attachment: Attachment) -> bool:
        """Whether the host has remains of an earlier attachment."""

    def connect(self, volume: Handle, attachment: Attachment, secrets: Mapping[str, str], deadline: Deadline) -> None:
        """Makes the device appear, if that needs any action."""

    def disconnect(self, volume: Handle) -> None:
        """Fails the I/O that still waits."""

    def absence(self) -> str:
        """What to check if no device appears."""


@contextlib.contextmanager
def opened(transport: Transport, volume: Handle, deadline: Deadline) -> Iterator[Device]:
    """Waits for a working device and keeps it open, so that its name cannot pass to another volume."""
    device = None
    for _ in deadline.polls(ARRIVAL_SECONDS):
        device = transport.find(volume)
        if not device or device.problem:
            continue
        try:
            fd = os.open(device.path, os.O_RDONLY)
        except OSError as error:
            device = dataclasses.replace(device, problem=f"cannot be opened: {error.strerror}")
            continue
        try:
            if transport.find(volume) == device and os.fstat(fd).st_rdev == device.number:
                yield device
                return
        finally:
            os.close(fd)
    raise Failure(Code.UNAVAILABLE, f"the volume's device {device.path} {device.problem or 'keeps changing'}" if device
                  else f"the volume's device has not appeared; {transport.absence()}")
