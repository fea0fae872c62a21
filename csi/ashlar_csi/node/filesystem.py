# SPDX-License-Identifier: MIT
"""Recognizing, creating, mounting and growing file systems."""
import contextlib
import errno
import mmap
import os
from collections.abc import Iterator, Sequence

from .. import mkfs
from ..capability import FILE_SYSTEM_MIN_BYTES, MIB
from ..errors import Code, Failure
from ..server import CALL_SECONDS_MAX, Deadline
from . import tools
from .device import Device
from .mounts import NETWORK_FLAG

# A clone has the UUID of its source.
MOUNT_FLAGS = {"ext4": "errors=remount-ro", "xfs": "nouuid"}
BLKID_FOUND_NOTHING = 2
FSCK_CORRECTED = (0, 1, 2, 3)
EXT4_BACKUP_OFFSET = 128 * MIB
DISCARD_BYTES_MAX = 256 << 30
SCAN_BYTES = 8 * MIB


@contextlib.contextmanager
def exclusive(device: Device) -> Iterator[int]:
    try:
        fd = os.open(device.path, os.O_RDONLY | os.O_DIRECT | os.O_EXCL)
    except OSError as error:
        why = "is mounted elsewhere, or mkfs still runs on it" if error.errno == errno.EBUSY else error.strerror
        raise Failure(Code.UNAVAILABLE, f"cannot open the volume's device {device.path}: {why}") from error
    try:
        yield fd
    finally:
        os.close(fd)


def is_zero(device: Device, fd: int, buffer: mmap.mmap, offset: int) -> bool:
    """As much as the buffer holds, or the rest of the device."""
    length = min(len(buffer), device.size_bytes - offset)
    try:
        if os.preadv(fd, [buffer], offset) < length:
            raise OSError(errno.EIO, "short read")
    except OSError as error:
        raise Failure(Code.UNAVAILABLE, f"cannot read the volume's device {device.path}: {error.strerror}; "
                      "it was not formatted") from error
    return buffer[:length] == bytes(length)


def reads_as_empty(device: Device) -> bool:
    """Reads the first and the last MiB, and those with the first backup superblock of ext4 and of XFS.

    blkid cannot prove a volume empty: it is also silent when reads fail.
    """
    last = device.size_bytes - MIB
    with exclusive(device) as fd, mmap.mmap(-1, MIB) as buffer:
        return all(is_zero(device, fd, buffer, offset) for offset in
                   sorted({0, last, min(EXT4_BACKUP_OFFSET, last), device.size_bytes // 4 // MIB * MIB}))


def scan(device: Device, offset: int, deadline: Deadline) -> tuple[int, bool]:
    """Reads on from the offset while there is time. Returns how far the zeros reach, and whether data follows."""
    with exclusive(device) as fd, mmap.mmap(-1, SCAN_BYTES) as buffer:
        for _ in deadline.polls(CALL_SECONDS_MAX, 0):
            if offset >= device.size_bytes:
                break
            if not is_zero(device, fd, buffer, offset):
                return offset, True
            offset = min(offset + SCAN_BYTES, device.size_bytes)
    return offset, False


def recognize(device: Device, wanted: str) -> str:
    """The file system of a volume that is not empty."""
    output = tools.run("blkid", "--probe", "--output", "export", device.path, accept=(0, BLKID_FOUND_NOTHING))
    tags = {name: value for name, _, value in (line.partition("=") for line in output.splitlines())}
    found = tags.get("TYPE", "")
    if found in mkfs.COMMANDS and wanted in ("", found):
        return found
    contents = found or ("a partition table" if "PTTYPE" in tags else "data without a recognizable file system")
    raise Failure(Code.FAILED_PRECONDITION, f"the volume holds {contents}, not {wanted or 'ext4 or xfs'}, and is "
                  "never formatted; use the matching fstype or volumeMode: Block, repair it, or delete the claim")


def check_size(device: Device, fs_type: str) -> None:
    if device.size_bytes < FILE_SYSTEM_MIN_BYTES[fs_type]:
        raise Failure(Code.FAILED_PRECONDITION,
                      f"{fs_type} needs a volume of {FILE_SYSTEM_MIN_BYTES[fs_type] // MIB} MiB; expand the claim")


def create(device: Device, fs_type: str, options: Sequence[str]) -> None:
    try:
        tools.run(*mkfs.COMMANDS[fs_type](options), device.path)
    except Failure as failure:
        # A later attachment may format the volume only if it is empty again.
        if device.size_bytes <= DISCARD_BYTES_MAX:
            with contextlib.suppress(Failure), exclusive(device):
                tools.run("blkdiscard", "--force", device.path)
        if "No space left" in str(failure):
            raise Failure(Code.RESOURCE_EXHAUSTED, f"the volume's pool is full: {failure}") from failure
        raise


def mount(device: Device, path: str, fs_type: str, flags: Sequence[str], read_only: bool) -> None:
    if fs_type == "ext4" and not read_only:
        tools.run("e2fsck", "-p", device.path, accept=FSCK_CORRECTED)
    options = [MOUNT_FLAGS[fs_type], NETWORK_FLAG, *flags, *(["ro"] if read_only else [])]
    os.makedirs(path, 0o750, exist_ok=True)
    try:
        tools.run("mount", "-t", fs_type, "-o", ",".join(options), device.path, path)
    except Failure as failure:
        if not device.is_read_only():
            raise
        raise Failure(Code.FAILED_PRECONDITION, "if the file system was not unmounted cleanly, its journal must first "
                      "be replayed, by the first reader of a clone or by a read-write mount; "
                      f"{failure}") from failure


def grow(device: Device, path: str, fs_type: str) -> None:
    """Online, which is safe against a crash. Does nothing if the file system fills its device."""
    tools.run(*(("resize2fs", device.path) if fs_type == "ext4" else ("xfs_growfs", "-d", path)))
