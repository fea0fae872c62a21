# SPDX-License-Identifier: MIT
"""Overwrites that open zones of the activity log on a hard disk (docs/internals/formats.md)."""
import os
import pathlib
from collections.abc import Iterable

import nbd

from lib.disk_image import BLOCK, MIB, DiskImage

CHUNKS = 120
WRITTEN, UNTOUCHED = range(0, CHUNKS, 2), range(1, CHUNKS, 2)


def image(directory: str, sds: str) -> DiskImage:
    return DiskImage(pathlib.Path(directory, sds, "dev1.img"))


class Blocks:
    """The expected first block of each chunk of a volume."""

    def __init__(self) -> None:
        self.expected: dict[int, bytes] = {}

    def write(self, disk: nbd.NBD, chunks: Iterable[int]) -> None:
        """In one burst, so that the load is high enough on any machine. It ends with a flush."""
        cookies = []
        for chunk in chunks:
            self.expected[chunk] = os.urandom(BLOCK)
            cookies.append(disk.aio_pwrite(nbd.Buffer.from_bytearray(bytearray(self.expected[chunk])), chunk * MIB))
        for cookie in cookies:
            while not disk.aio_command_completed(cookie):
                disk.poll(-1)
        disk.flush()

    def overwrite(self, disk: nbd.NBD) -> None:
        """The first burst opens the zones. For up to 0.75 s, nothing else covers the second."""
        self.write(disk, WRITTEN[::2])
        self.write(disk, WRITTEN[1::2])

    def wrong(self, disk: nbd.NBD) -> list[int]:
        return [chunk for chunk, data in self.expected.items() if disk.pread(BLOCK, chunk * MIB) != data]
