# SPDX-License-Identifier: MIT
"""A private network for a pytest worker, so that its ports, addresses and filters affect no other worker."""
import contextlib
import ctypes
import os
import subprocess
from collections.abc import Iterator

CLONE_NEWNS, CLONE_NEWNET = 0x20000, 0x40000000
# sysfs shows the interfaces of the namespace that mounted it. Named namespaces take their names from ports.
SETUP = """
mount --make-rslave /
mkdir -p /run/netns
mount -t sysfs sysfs /run/netns
mount --bind /run/netns/class/net /sys/class/net
mount --bind /run/netns/devices/virtual/net /sys/devices/virtual/net
umount /run/netns
mount -t tmpfs -o mode=755 tmpfs /run/netns
ip link set lo up
"""
libc = ctypes.CDLL(None, use_errno=True)
host: int | None = None  # the original network namespace, once this process has left it


def call(function: str, *arguments: int) -> None:
    if getattr(libc, function)(*arguments):
        raise OSError(ctypes.get_errno(), f"{function}: {os.strerror(ctypes.get_errno())}")


def current() -> int:
    return os.open("/proc/thread-self/ns/net", os.O_RDONLY)


def is_possible() -> bool:
    """A container may refuse any of the steps, so a child process tries them."""
    try:
        return not subprocess.run(["unshare", "--net", "--mount", "sh", "-ec", SETUP], capture_output=True).returncode
    except FileNotFoundError:
        return False


def isolate() -> None:
    """Affects this thread, and the threads and processes that it starts afterwards."""
    global host
    host = current()
    call("unshare", CLONE_NEWNS | CLONE_NEWNET)
    subprocess.run(["sh", "-ec", SETUP], check=True)


@contextlib.contextmanager
def host_network() -> Iterator[None]:
    """For commands that install packages."""
    if host is None:
        yield
        return
    private = current()
    call("setns", host, CLONE_NEWNET)
    try:
        yield
    finally:
        call("setns", private, CLONE_NEWNET)
        os.close(private)


@contextlib.contextmanager
def loopback_only() -> Iterator[bool]:
    """A new network for the processes started within. Yields False, and changes nothing, if that is not permitted."""
    with contextlib.ExitStack() as stack:
        former = current()
        stack.callback(os.close, former)
        if permitted := not libc.unshare(CLONE_NEWNET):
            stack.callback(call, "setns", former, CLONE_NEWNET)
            subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
        yield permitted
