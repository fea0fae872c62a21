# SPDX-License-Identifier: MIT
"""Waits for the READY=1 that each daemon sends to its service manager once it serves."""
import contextlib
import os
import select
import socket
import tempfile
from collections.abc import Iterator
from typing import Any

from . import process
from .state import Refused

START_SECONDS = 120


@contextlib.contextmanager
def listener() -> Iterator[socket.socket]:
    """A socket for $NOTIFY_SOCKET. It has a short path, because an abstract address is invalid in other namespaces."""
    with tempfile.TemporaryDirectory(prefix="ashlar-", dir="/tmp") as directory:
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notify:
            notify.bind(os.path.join(directory, "notify"))
            yield notify


def wait(name: str, node: dict[str, Any], notify: socket.socket) -> bool:
    """False if the daemon has exited instead."""
    try:
        exited = process.pidfd_open(node["pid"])
    except ProcessLookupError:
        return False
    try:
        while readable := select.select([notify.fileno(), exited], [], [], START_SECONDS)[0]:
            if exited in readable:
                return False
            if b"READY=1" in notify.recv(4096).split():
                return True
    finally:
        os.close(exited)
    raise Refused(f"{name} is not ready after {START_SECONDS} s; its log ends with:\n{process.last_lines(node['log'])}")
