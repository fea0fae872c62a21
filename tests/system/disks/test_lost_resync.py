# SPDX-License-Identifier: MIT
"""The cluster crashes right after a resync, and the target's disk loses the end of its journal."""
import pathlib

import pytest

from lib import sealing
from lib.disk_image import BLOCK, MIB, DiskImage
from lib.snapshots import connect
from lib.wait import wait_until

CHUNKS = 32
PGS = 16


@pytest.mark.full
def test_a_replica_that_has_just_joined_keeps_what_it_was_sent(make_cluster: sealing.MakeCluster) -> None:
    c = make_cluster("--mdm", 1, "--sds", 2, "--replicas", 2, "--pgs", PGS, "--device-size", "256MiB", "--reactors", 1)
    sealing.unpace(c)
    c.volume("v", CHUNKS * MIB)
    server = c.nbd("v")
    client = connect(server.uri)
    c.control("stop", "sds2")
    c.wait_down("sds2")
    blocks = [bytes([chunk + 1]) * BLOCK for chunk in range(CHUNKS)]
    for chunk, block in enumerate(blocks):
        client.pwrite(block, chunk * MIB)
    client.flush()
    c.control("start", "sds2")
    c.wait_in_sync()
    c.control("kill", "--host", "all")
    server.proc.kill()

    disk = DiskImage(pathlib.Path(c.dir, "sds2", "dev1.img"))
    for at in disk.unlabelled_journal():
        disk.write(at, bytes(BLOCK))
    c.control("start", "mdm", "sds2")
    wait_until("the PGs to restart from sds2", 30, lambda: (
        (status := c.status())["degraded_pgs"], status["failed_pgs"]) == (PGS, 0))
    client = connect(c.nbd("v").uri)
    assert [client.pread(BLOCK, chunk * MIB) for chunk in range(CHUNKS)] == blocks
