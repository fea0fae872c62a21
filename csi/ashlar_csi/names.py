# SPDX-License-Identifier: MIT
"""The identifiers that Kubernetes stores. Their formats must stay readable in every later release."""
from __future__ import annotations

import dataclasses
import hashlib
import re

from .errors import Code, Failure

DRIVER = "csi.ashlar.storage"
KERNEL, NVME_TCP = TRANSPORTS = ("kernel", "nvme-tcp")
UUID = "[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}"
HOST_NQN_PREFIX = "nqn.2026-01.storage.ashlar:csi:"
TOKEN_CHARS = 8
NODE_NAME_MAX = 128


def digest(*parts: str, chars: int = 32) -> str:
    return hashlib.sha256("\0".join(parts).encode()).hexdigest()[:chars]


def topology_key(transport: str) -> str:
    return f"{DRIVER}/{transport}"


@dataclasses.dataclass(frozen=True)
class Handle:
    """SYSTEM-UUID/ID/TOKEN, of a volume, a snapshot or a group snapshot.

    The token repeats the start of a label of the object. If a cluster that lost state gives the ID to another object,
    the handle does not match that. Handles of imported objects have no token.
    """

    system: str
    id: str
    token: str = ""

    def __str__(self) -> str:
        return "/".join(filter(None, (self.system, self.id, self.token)))

    @property
    def key(self) -> str:
        """Names the object in locks, file names and host NQNs."""
        return digest(self.system, self.id, chars=16)

    @staticmethod
    def match(text: str) -> Handle | None:
        match = re.fullmatch(f"({UUID})/([1-9][0-9]{{0,19}})(?:/([0-9a-f]{{{TOKEN_CHARS}}}))?", text)
        return Handle(match[1], match[2], match[3] or "") if match else None

    @staticmethod
    def parse(text: str) -> Handle:
        if handle := Handle.match(text):
            return handle
        raise Failure(Code.NOT_FOUND, f"{text!r} is not an Ashlar handle; the format is SYSTEM-UUID/ID")


@dataclasses.dataclass(frozen=True)
class NodeId:
    """NAME, or NAME/SDC on a host with the kernel client. SDC is that client's GUID or name."""

    name: str
    sdc: str = ""

    def __str__(self) -> str:
        return f"{self.name}/{self.sdc}" if self.sdc else self.name

    @property
    def key(self) -> str:
        """Stays the same if the host gains or changes its kernel client."""
        return digest(self.name, chars=16)

    @staticmethod
    def of(name: str, sdc: str) -> NodeId:
        if len(name) > NODE_NAME_MAX:
            name = f"{name[:NODE_NAME_MAX - 17]}-{digest(name, chars=16)}"
        return NodeId(name, sdc)

    @staticmethod
    def parse(text: str) -> NodeId:
        match = re.fullmatch(rf"([\w.-]{{1,{NODE_NAME_MAX}}})(?:/([\w.-]{{1,63}}))?", text, re.ASCII)
        if not match:
            raise Failure(Code.NOT_FOUND, f"{text!r} is not the ID of a node of this driver")
        return NodeId(match[1], match[2] or "")


def host_nqn(volume: Handle, node: NodeId, nonce: str) -> str:
    """Each attachment has its own, so that a controller of a fenced attachment can never connect again."""
    return f"{HOST_NQN_PREFIX}{volume.key}:{node.key}:{nonce}"


def parse_host_nqn(nqn: str) -> tuple[str, str] | None:
    """The keys of the volume and the node, or None if the driver did not make this NQN."""
    match = re.fullmatch(re.escape(HOST_NQN_PREFIX) + r"(\w{16}):(\w{16}):\w+", nqn)
    return (match[1], match[2]) if match else None
