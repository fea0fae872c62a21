# SPDX-License-Identifier: MIT
"""After a crash, a damaged block is intact only in another layer."""
import os
import pathlib
import signal

import nbd
import pytest

from lib.disk_image import BLOCK, MIB, DiskImage
from lib.snapshots import connect
from lib.wait import wait_until

CHUNKS = range(0, 16 * MIB, MIB)
OLD = b"o" * BLOCK
SECTOR = b"n" * 512


def new_cells(disk):
    area = disk.read(disk.data(0), 32 * MIB)
    return [disk.data(0) + at for at in range(0, len(area), BLOCK) if area.startswith(SECTOR, at)]


@pytest.mark.ci
def test_a_lost_write_in_flight_leaves_the_snapshots_block(make_cluster):
    c = make_cluster("--mdm", 1, "--sds", 2, "--pgs", 16, "--device-size", "256MiB", "--reactors", 1)
    path = pathlib.Path(c.dir, "sds1", "dev1.img")
    c.volume("v", CHUNKS.stop)
    server = c.nbd("v")
    client = connect(server.uri)
    client.pwrite(OLD * (CHUNKS.stop // BLOCK), 0)
    c.ashlar("snapshot", "create", "--volume", "v", "--name", "s")
    for at in CHUNKS:
        client.pwrite(OLD, at + 100 * BLOCK)
    client.flush()

    pids, journal_end = c.pids(), max(DiskImage(path).journal())
    for name in ("mdm1", "sds2"):
        os.kill(pids[name], signal.SIGSTOP)
    for at in CHUNKS:
        client.aio_pwrite(nbd.Buffer.from_bytearray(bytearray(SECTOR)), at, flags=nbd.CMD_FLAG_FUA)
    # An open rolls back a damaged write that the journal has not sealed.
    wait_until("sds1 to commit the writes", 30, lambda: (
        (disk := DiskImage(path)).journal_durable > journal_end and new_cells(disk) and not disk.unlabelled_journal()))
    server.proc.kill()
    c.control("kill", "all")
    disk = DiskImage(path)
    for at in new_cells(disk):
        disk.write(at, bytes(BLOCK))

    c.control("start", "mdm", "sds1")
    wait_until("the PGs to restart from sds1", 30, lambda: (
        (status := c.status())["degraded_pgs"], status["failed_pgs"]) == (16, 0))
    c.control("start", "all")
    client = connect(c.nbd("v").uri)
    assert all(client.pread(BLOCK, at) == OLD for at in CHUNKS)
    c.ashlar("wait", "healthy", "--timeout", 60, timeout=80)
    c.control("kill", "sds1")
    assert all(client.pread(BLOCK, at) == OLD for at in CHUNKS)
