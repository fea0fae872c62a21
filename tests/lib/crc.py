# SPDX-License-Identifier: MIT
"""CRC32C from ISA-L, which is fast enough for volume data in an emulated guest."""
import ctypes
import struct

_isal = ctypes.CDLL("libisal.so.2")


def crc32c(data):
    data = bytes(data)
    return ~_isal.crc32_iscsi(data, len(data), 0xffffffff) & 0xffffffff


def tagged(block: bytes) -> int:
    """The checksum that an SDS stores (docs/internals/formats.md)."""
    return crc32c(block) ^ sum(struct.unpack(f"<{len(block) // 4}I", block)) & 0xffffffff
