# SPDX-License-Identifier: MIT
"""Replicas that have returned from a total outage under 0.6.0, and are not compared yet, count after the upgrade."""
import random

from mixed import NEW, wait_until

MIB, CHUNKS, PIECE = 1 << 20, 256, 4096


def test_a_returned_replica_is_promoted(cluster_of):
    """The MDM is upgraded while the comparison lasts. Then only sds3 is left, which has run 0.6.0 all along."""
    c, rng, contents = cluster_of("0.6.0"), random.Random(1), {}
    c.up(mdms=1, sdss=3, options=("--replicas", 3))
    # Once a device has had application I/O, this delays the comparison of third replicas for minutes.
    c.ashlar("pool", "set-rebuild-policy", "pool1", "--policy", "dynamic", "--bandwidth", "128KiB/s",
             "--quiet-ms", 3600_000)
    c.dev.volume("v", CHUNKS * MIB)
    disk = c.connect("v")

    def write(step):
        for chunk in range(0, CHUNKS, step):
            contents[chunk] = rng.randbytes(PIECE)
            disk.pwrite(contents[chunk], chunk * MIB)
        disk.flush()

    def verify():
        assert [chunk for chunk, data in contents.items() if disk.pread(PIECE, chunk * MIB) != data] == []

    def comparing():
        pool = c.ashlar("pool", "show", "pool1")
        return not pool["failed_pgs"] and pool["comparing_pgs"] == pool["degraded_pgs"] and pool["comparing_pgs"]
    write(1)
    c.control("kill", "all")
    c.control("start", "mdm", "sds1", "sds2")
    write(3)
    c.control("start", "sds3")
    wait_until("the returned replicas", 60, comparing)

    c.control("stop", "mdm1")
    c.launch("mdm1", NEW)
    write(5)
    assert comparing()
    c.control("kill", "sds1", "sds2")
    verify()
    write(7)

    c.ashlar("pool", "set-rebuild-policy", "pool1", "--policy", "unlimited")
    c.launch("sds1", NEW)
    c.start("sds2", NEW)
    c.restart("sds3", NEW)
    c.upgrade()
    c.control("kill", "sds2", "sds3")
    verify()
