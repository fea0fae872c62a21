# SPDX-License-Identifier: MIT
"""ashlar-helper in a throwaway copy of this system, which has no /sys, no disks and no network."""
import os
import pathlib
import socket
import subprocess
from collections.abc import Sequence
from typing import Any

from lib.access import messages
from lib.env import BIN
from lib.inventory import Inventory

SANDBOX = """
mkdir layers && mount -t tmpfs none layers && cd layers && mkdir upper work merged
mount -t overlay none -o lowerdir=/,upperdir=upper,workdir=work merged && cd merged
for directory in dev run sys; do mount -t tmpfs -o mode=755 none $directory; done
mknod -m 666 dev/null c 1 3 && mknod -m 666 dev/random c 1 8 && mknod -m 666 dev/urandom c 1 9
mount -t proc none proc
install -D "$0" usr/libexec/ashlar/ashlar-helper
rm -rf etc/ashlar var/lib/ashlar usr/lib/ashlar
exec chroot . sh -c 'echo ready; exec cat'
"""


def ask(argv: Sequence[str], request: bytes, uid: int | None = None) -> Any:
    """Starts the helper as systemd does, and returns its pb.AgentResult. The uid is that of the sender."""
    own = os.geteuid()
    os.seteuid(own if uid is None else uid)
    try:
        ours, theirs = socket.socketpair()
    finally:
        os.seteuid(own)
    with ours, subprocess.Popen(argv, stdin=theirs) as process:
        theirs.close()
        ours.settimeout(120)
        reply = b""
        try:
            ours.sendall(request)
            ours.shutdown(socket.SHUT_WR)
        except (BrokenPipeError, ConnectionResetError):
            pass  # it has refused the request already
        try:
            while piece := ours.recv(1 << 20):
                reply += piece
        except ConnectionResetError:
            pass
    assert process.returncode == 0 and reply
    return messages()["pb.AgentResult"].FromString(reply)


def inventory_of(result: Any) -> Any:
    assert not result.code, result.message
    return messages()["pb.Inventory"].FromString(result.data)


class Sandbox:
    def __init__(self, directory: pathlib.Path) -> None:
        self.process = subprocess.Popen(
            ["unshare", "--mount", "--net", "--pid", "--kill-child", "sh", "-ec", SANDBOX, f"{BIN}/ashlar-helper"],
            cwd=directory, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        assert self.process.stdout and self.process.stdout.readline() == b"ready\n"
        children = pathlib.Path(f"/proc/{self.process.pid}/task/{self.process.pid}/children")
        pid = children.read_text(encoding="ascii").strip()
        self.root = pathlib.Path(f"/proc/{pid}/root")
        self.enter = ["nsenter", "--target", pid, "--mount", "--net", "--pid", "--root", "--wd"]
        self.inventory = Inventory(self.root)

    def run(self, script: str) -> str:
        return subprocess.check_output([*self.enter, "sh", "-ec", script], text=True, stdin=subprocess.DEVNULL,
                                       timeout=120)

    def ask(self, request: bytes, uid: int | None = None) -> Any:
        return ask([*self.enter, "/usr/libexec/ashlar/ashlar-helper"], request, uid)

    def disks(self, part: str = "disks") -> dict[str, Any]:
        return {disk.name: disk for disk in inventory_of(self.ask(f"inspect {part}\n".encode())).disks}

    def close(self) -> None:
        self.process.communicate(timeout=60)
