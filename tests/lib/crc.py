# SPDX-License-Identifier: MIT
"""CRC32C from ISA-L, which is fast enough for volume data in an emulated guest."""
import ctypes

_isal = ctypes.CDLL("libisal.so.2")


def crc32c(data):
    data = bytes(data)
    return ~_isal.crc32_iscsi(data, len(data), 0xffffffff) & 0xffffffff
