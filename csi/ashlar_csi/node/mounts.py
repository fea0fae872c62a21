# SPDX-License-Identifier: MIT
"""The mount table. Looking up a mount never touches its file system, which may hang."""
import contextlib
import dataclasses
import errno
import os
import re

from ..errors import invalid
from . import tools

# The node's systemd then unmounts before it stops the network. It reads the flag from /run/mount/utab.
NETWORK_FLAG = "_netdev"


@dataclasses.dataclass(frozen=True)
class Mount:
    path: str
    number: int  # of the file system's device
    fs_type: str
    read_only: bool
    stopped: bool  # the file system itself takes no writes


def canonical(path: str) -> str:
    """As the mount table spells it."""
    if not os.path.isabs(path) or "\0" in path:
        raise invalid(f"{path!r} is not an absolute path")
    directory, name = os.path.split(os.path.normpath(path))
    return os.path.join(os.path.realpath(directory), name)


def table() -> list[Mount]:
    result = []
    with open("/proc/self/mountinfo", errors="surrogateescape") as file:
        for line in file:
            fields = line.rstrip("\n").split(" ")
            major, minor = fields[2].split(":")
            path = re.sub(r"\\([0-7]{3})", lambda match: chr(int(match[1], 8)), fields[4])
            stopped = {"ro", "emergency_ro", "shutdown"} & set(fields[-1].split(","))
            result.append(Mount(path, os.makedev(int(major), int(minor)), fields[-3], "ro" in fields[5].split(","),
                                bool(stopped)))
    return result


def at(path: str) -> Mount | None:
    return next((mount for mount in reversed(table()) if mount.path == path), None)


def device_at(mount: Mount) -> int:
    """The device behind a mounted file system, or behind a device node that is bound to a file."""
    return mount.number if mount.fs_type in ("ext4", "xfs") else os.stat(mount.path).st_rdev


def check_running(path: str) -> None:
    """Fails on a file system that has shut down. statvfs() does not, nor does stat() on ext4."""
    try:
        os.getxattr(path, "user.ashlar")
    except OSError as error:
        if error.errno == errno.EIO:
            raise


def has_failed(mount: Mount) -> bool:
    try:
        check_running(mount.path)
    except OSError:
        return True
    return mount.stopped and not mount.read_only


def unmount(path: str) -> None:
    """Never lazily: the volume must not be detached while its file system is still writing."""
    while at(path):
        tools.run("umount", "--no-canonicalize", path)


def bind(source: str, target: str, block: bool) -> None:
    if block:
        os.close(os.open(target, os.O_CREAT | os.O_RDONLY, 0o600))
    else:
        with contextlib.suppress(FileExistsError):
            os.mkdir(target, 0o750)
    tools.run("mount", "--bind", "-o", NETWORK_FLAG, source, target)


def make_read_only(target: str) -> None:
    tools.run("mount", "-o", f"remount,bind,ro,{NETWORK_FLAG}", target)


def remove_target(path: str) -> None:
    """Deletes no data: a directory must be empty."""
    unmount(path)
    with contextlib.suppress(FileNotFoundError):
        if os.path.isdir(path):
            os.rmdir(path)
        else:
            os.unlink(path)
