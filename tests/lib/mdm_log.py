# SPDX-License-Identifier: MIT
"""Fills an MDM's log faster than the CLI can."""
import socket
import struct

from lib.crc import crc32c

BURST = 128


def varint(n: int) -> bytes:
    return bytes([n]) if n < 128 else bytes([n & 127 | 128]) + varint(n >> 7)


def field(number: int, value: int | bytes) -> bytes:
    """One protobuf field, encoded here so that the release's numbers are frozen."""
    if isinstance(value, int):
        return varint(number << 3) + varint(value)
    return varint(number << 3 | 2) + varint(len(value)) + value


def request_frame(body: bytes) -> bytes:
    return struct.pack("<4sHHII", b"ASLM", 1, 1, len(body), crc32c(body)) + body


def commit_entries(leader_port: int, domain_id: int, domain_name: str) -> None:
    """Renames a protection domain to its own name, 1,024 times."""
    hello = request_frame(field(10, field(1, 1) + field(2, 1) + field(4, b"cli")))
    rename = field(1, 1) + field(2, domain_id) + field(3, domain_name.encode())
    burst = request_frame(field(20, field(1, field(31, rename)))) * BURST
    with socket.create_connection(("127.0.0.1", leader_port), timeout=60) as s, s.makefile("rb") as replies:
        for _ in range(8):
            s.sendall(hello + burst)
            for _ in range(1 + BURST):
                replies.read(struct.unpack("<8xI4x", replies.read(16))[0])
