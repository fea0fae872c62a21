# SPDX-License-Identifier: MIT
"""The upgrade from 0.4.0 does not adopt the damage that this release cannot detect."""
import pathlib
import struct

import nbd
import pytest
from mixed import NEW, wait_until

from lib.disk_image import BLOCK, ENTRY_BYTES, MARK_TABLE, MIB, STUB, USED, DiskImage
from lib.sealing import noise

pytestmark = pytest.mark.full

CHUNKS = 16
DIRTY = 2
STUB_FLAGS_OFFSET = 59
TAGGED = 1


def image(c, sds):
    return DiskImage(pathlib.Path(c.dev.dir, sds, "dev1.img"))


def block_of(chunk):
    return bytes([chunk + 1]) * BLOCK


def settled_table(disk, former):
    """The first table block, once a checkpoint has written it without dirty flags."""
    wait_until("a checkpoint", 90, lambda: disk.read(disk.table_offset) != former and not disk.entries(DIRTY)
               and len(disk.entries(USED)) == CHUNKS, pause=0.5)
    return disk.read(disk.table_offset)


@pytest.mark.parametrize("journal", ["kept", "overwritten"])
def test_a_lost_table_write_is_not_adopted(cluster_of, journal):
    c = cluster_of("0.4.0")
    c.up(mdms=1, sdss=2)
    c.ashlar("pool", "set", "pool1", "--rebuild-grace", 3600)
    c.volume("v")
    disk = image(c, "sds1")
    with c.opened("v") as volume:
        for chunk in range(CHUNKS):
            volume.pwrite(block_of(chunk), chunk * MIB + BLOCK)
            volume.zero(BLOCK, chunk * MIB, flags=nbd.CMD_FLAG_NO_HOLE)
        volume.flush()
        older = settled_table(disk, None)
        for chunk in range(CHUNKS):
            volume.pwrite(block_of(chunk), chunk * MIB)
        volume.flush()
        settled_table(disk, older)

    c.restart("mdm1", NEW)
    c.control("stop", "sds1")
    disk.write(disk.table_offset, older)
    if journal == "kept":
        c.launch("sds1", NEW)
        wait_until("the refusal", 30, lambda: "metadata" in c.attempt("status", build=NEW).stdout)
    else:
        overwrite_old_journal(disk)
        c.start("sds1", NEW)
        c.control("kill", "sds2")
    with c.opened("v", NEW) as volume:
        assert all(volume.pread(BLOCK, chunk * MIB) == block_of(chunk) for chunk in range(CHUNKS))


def stub_flags(c, sds):
    disk = image(c, sds)
    return {disk.read(entry.block + entry.number * ENTRY_BYTES % BLOCK + STUB_FLAGS_OFFSET, 1)[0]
            for entry in disk.entries(STUB, MARK_TABLE)}


def overwrite_old_journal(disk):
    """As a lap of the journal would, this removes the audit's evidence."""
    blocks = disk.journal()
    tail = struct.unpack_from("<Q", disk.read(blocks[max(blocks)]), 32)[0]
    for sequence in (each for each in blocks if each < tail):
        disk.write(blocks[sequence], bytes(BLOCK))


def test_a_zeroed_stub_block_survives_an_upgrade_of_the_stopped_cluster(cluster_of):
    c = cluster_of("0.4.0")
    c.up(mdms=1, sdss=3)
    c.ashlar("pool", "set", "pool1", "--erasure-code", "2+1", "--rebuild-grace", 3600)
    c.volume("v")
    data, names = noise(CHUNKS), ("mdm1", "sds1", "sds2", "sds3")
    with c.opened("v") as volume:
        volume.pwrite(data, 0)
    c.ashlar("volume", "seal", "v", "--wait")
    for name in names:  # without the MDM, every replica stays a witness
        c.control("stop", name)
    disk = image(c, "sds1")
    disk.write(disk.entries(STUB, MARK_TABLE)[-1].block, bytes(BLOCK))
    overwrite_old_journal(disk)

    for name in names:
        c.launch(name, NEW)
    c.ashlar("wait", "healthy", "--timeout", 60, build=NEW)
    assert "event=stub_restored" in pathlib.Path(c.dev.dir, "sds1", "log").read_text()
    c.control("kill", "sds2")
    with c.opened("v", NEW) as volume:
        assert volume.pread(len(data), 0) == data


def test_sealed_data_gains_tagged_checksums(cluster_of):
    c = cluster_of("0.4.0")
    c.up(mdms=1, sdss=3)
    c.ashlar("pool", "set", "pool1", "--erasure-code", "2+1", "--rebuild-grace", 3600)
    c.volume("v")
    data, sdss = noise(CHUNKS), ("sds1", "sds2", "sds3")
    with c.opened("v") as volume:
        volume.pwrite(data, 0)
    c.ashlar("volume", "seal", "v", "--wait")
    for name in ("mdm1", *sdss):
        c.restart(name, NEW)
    assert all(stub_flags(c, sds) == {0} for sds in sdss)

    c.upgrade()
    wait_until("the reseals", 120, lambda: all(stub_flags(c, sds) == {TAGGED} for sds in sdss), pause=0.5)
    c.control("kill", "sds1")
    with c.opened("v", NEW) as volume:
        assert volume.pread(len(data), 0) == data
