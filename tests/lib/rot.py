# SPDX-License-Identifier: MIT
"""Silent corruption of the files that stand in for disks and SSDs."""
import os
from collections.abc import Iterable

MIB = 1 << 20
CRC32C_POLYNOMIAL = 0x105EC76F1
# The polynomial in the top bits of 33 words. It has an even number of terms, so it also keeps the sum of the words.
FORGERY = b"".join(bytes((0, 0, 0, (CRC32C_POLYNOMIAL >> bit & 1) << 7)) for bit in range(33))


def places(path: str, pattern: bytes) -> list[int]:
    """Offsets of the pattern in the file."""
    found = []
    with open(path, "rb") as f:
        for at in range(0, os.fstat(f.fileno()).st_size, MIB):
            block = f.read(MIB)
            i = block.find(pattern)
            while i >= 0:
                found.append(at + i)
                i = block.find(pattern, i + 1)
    return found


def rot(path: str, offsets: Iterable[int]) -> None:
    """Changes three bytes in the block at each offset."""
    with open(path, "r+b") as f:
        for at in offsets:
            f.seek(at + 1000)
            f.write(b"rot")
        f.flush()
        os.fsync(f.fileno())


def forge(path: str, offsets: Iterable[int]) -> None:
    """XORs FORGERY into the block at each offset, so that it keeps its checksum."""
    with open(path, "r+b") as f:
        for at in offsets:
            old = os.pread(f.fileno(), len(FORGERY), at + 1000)
            os.pwrite(f.fileno(), bytes(a ^ b for a, b in zip(old, FORGERY)), at + 1000)
        os.fsync(f.fileno())
