# SPDX-License-Identifier: MIT
"""Finds the structures in the file of a stopped disk or cache SSD (docs/internals/formats.md)."""
import dataclasses
import os
import pathlib
import struct

from lib.crc import crc32c
from lib.labels import LABEL_OFFSETS, SEQUENCE_OFFSET

BLOCK = 4096
MIB = 1 << 20
ENTRY_BYTES = 128
USED, MARK_TABLE, STUB, SHARD, SHARD_TABLE, SMALL, CELLS = 1, 8, 16, 32, 64, 128, 256
GEOMETRY_OFFSET = 160
CHECKSUM_OFFSET = 12
CACHE_LOSSES_OFFSET = 304
JOURNAL_DURABLE_OFFSET = 496
CHECKSUMMED_VERSION_OFFSET = 504
JOURNAL_MAGIC = b"AJB1"
JOURNAL_HEADER = struct.Struct("<32xQ32xH6x")  # the tail, and the bytes of the records
RECORD_HEADER = struct.Struct("<BBHII")  # type, flags, bytes, extent, and the length of a zone
ZONE_RECORD, RECORD_OPENS = 6, 1
SSD_HEADER = MIB
SSD_SECTOR_BYTES = 512
SSD_SECTOR_LINES = 63
SSD_TABLE_LINES = SSD_SECTOR_LINES * BLOCK // SSD_SECTOR_BYTES


@dataclasses.dataclass(frozen=True)
class Entry:
    number: int  # in its table
    block: int  # offset of its table block
    node: int
    chunk: int
    flags: int
    first_run: tuple[int, int]  # of a shard: the extent and the first block
    first_cell: tuple[int, int]  # likewise, of an entry with cells


class Image:
    def __init__(self, path: pathlib.Path) -> None:
        self.path = path

    def read(self, offset: int, length: int = BLOCK) -> bytes:
        with self.path.open("rb") as file:
            return os.pread(file.fileno(), length, offset)

    def write(self, offset: int, data: bytes) -> None:
        with self.path.open("r+b") as file:
            os.pwrite(file.fileno(), data, offset)


class DiskImage(Image):
    """Shows the tables as they are on the disk, without the journal's records."""

    def __init__(self, path: pathlib.Path) -> None:
        super().__init__(path)
        label = max(map(self.read, LABEL_OFFSETS), key=lambda each: struct.unpack_from("<Q", each, SEQUENCE_OFFSET))
        (self.extents, self.journal_offset, self.journal_blocks, self.table_offset, _, self.checksum_offset,
         self.data_offset) = struct.unpack_from("<7Q", label, GEOMETRY_OFFSET)
        self.journal_durable = struct.unpack_from("<Q", label, JOURNAL_DURABLE_OFFSET)[0]

    def data(self, extent: int, block: int = 0) -> int:
        return self.data_offset + extent * MIB + block * BLOCK

    @property
    def checksummed_version(self) -> int:
        return int.from_bytes(self.read(LABEL_OFFSETS[1] + CHECKSUMMED_VERSION_OFFSET, 8), "little")

    def count_cache_loss(self) -> None:
        """The next open reports that the disk may have lost its volatile cache, as after a reboot."""
        for at in LABEL_OFFSETS:
            label = bytearray(self.read(at))
            losses = struct.unpack_from("<Q", label, CACHE_LOSSES_OFFSET)[0]
            struct.pack_into("<Q", label, CACHE_LOSSES_OFFSET, losses + 1)
            struct.pack_into("<I", label, CHECKSUM_OFFSET, 0)
            struct.pack_into("<I", label, CHECKSUM_OFFSET, crc32c(label))
            self.write(at, bytes(label))

    def checksum_page(self, extent: int) -> int:
        return self.checksum_offset + extent * BLOCK

    def journal(self) -> dict[int, int]:
        """The offsets of the journal's blocks by sequence number, oldest first."""
        ring = self.read(self.journal_offset, self.journal_blocks * BLOCK)
        return dict(sorted((struct.unpack_from("<Q", ring, at + 8)[0], self.journal_offset + at)
                           for at in range(0, len(ring), BLOCK) if ring.startswith(JOURNAL_MAGIC, at)))

    def unlabelled_journal(self) -> list[int]:
        """The offsets of the blocks that are newer than the label, so that an open cannot miss them."""
        return [at for sequence, at in self.journal().items() if sequence > self.journal_durable]

    def zoned_extents(self) -> set[int]:
        """Those in the zones that an open would find open."""
        blocks = {sequence: self.read(at) for sequence, at in self.journal().items()}
        tail = JOURNAL_HEADER.unpack_from(blocks[max(blocks)])[0]
        zoned: set[int] = set()
        for block in (block for sequence, block in blocks.items() if sequence >= tail):
            at = JOURNAL_HEADER.size
            while at < JOURNAL_HEADER.size + JOURNAL_HEADER.unpack_from(block)[1]:
                kind, flags, length, first, count = RECORD_HEADER.unpack_from(block, at)
                if kind == ZONE_RECORD:
                    (zoned.update if flags == RECORD_OPENS else zoned.difference_update)(range(first, first + count))
                at += length
        return zoned

    def entries(self, flag: int, table: int = 0) -> list[Entry]:
        """Those with the flag, in the extent table or else in all tables of the kind MARK_TABLE or SHARD_TABLE."""
        spans = [(self.table_offset, self.extents * ENTRY_BYTES)]
        if table:
            spans = [(self.data(entry.number), MIB) for entry in self.entries(table)]
        found = []
        for offset, length in spans:
            rows = struct.iter_unpack("<QQ16xB15xI12xIH58x", self.read(offset, length))
            for number, (node, chunk, cell, flags, extent, first) in enumerate(rows):
                if flags & flag:
                    block = offset + number * ENTRY_BYTES // BLOCK * BLOCK
                    found.append(Entry(number, block, node, chunk, flags, (extent, first), (extent, cell)))
        return found


class SsdImage(Image):
    """An SSD with one share."""

    def __init__(self, path: pathlib.Path) -> None:
        super().__init__(path)
        self.lines = struct.unpack_from("<Q", self.read(SSD_HEADER), 48)[0]
        self.table_offset = SSD_HEADER + BLOCK
        self.table_bytes = -(-self.lines // SSD_TABLE_LINES) * BLOCK

    def line(self, number: int) -> int:
        return self.table_offset + self.table_bytes + number * BLOCK

    def table_block(self, line: int) -> int:
        return self.table_offset + line // SSD_TABLE_LINES * BLOCK

    def dirty(self) -> dict[int, int]:
        """For each dirty line, the offset of its block on the disk."""
        sectors = struct.iter_unpack(f"<{SSD_SECTOR_LINES}Q8x", self.read(self.table_offset, self.table_bytes))
        blocks = (block % (1 << 48) for sector in sectors for block in sector)
        return {line: block * BLOCK for line, block in enumerate(blocks) if block}
