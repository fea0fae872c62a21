# SPDX-License-Identifier: MIT
"""Discards and write-zeroes of terabytes, which would not end in time with a request per chunk."""
import pytest

from lib.cluster import DevCluster
from lib.library_io import run_ios
from lib.nbd_server import Server
from lib.snapshots import wait_space

BLOCK, MIB, GIB, TIB = 4096, 1 << 20, 1 << 30, 1 << 40
SIZE = 100 * TIB
INSIDE = (2 * BLOCK, 5 * MIB, GIB + BLOCK, 3 * TIB, SIZE - 3 * BLOCK)
OUTSIDE = (0, SIZE - BLOCK)


@pytest.fixture(scope="module")
def thin(tmp_path_factory):
    c = DevCluster(tmp_path_factory.mktemp("ranges") / "cluster", "--mdm", "1", "--sds", "3",
                   "--device-size", "512GiB", "--pgs", "64")
    c.ashlar("pool", "set", "pool1", "--overprovision", "1000")
    yield c
    c.down()


def write(cluster, name, offsets, value):
    run_ios(cluster, name, *(("write", offset, BLOCK, value) for offset in offsets))


def read(cluster, name, offsets):
    return run_ios(cluster, name, *(("read", offset, BLOCK) for offset in offsets))


@pytest.mark.parametrize("verb", ["discard", pytest.param("zero", marks=pytest.mark.full)])
def test_a_range_hides_the_parent_and_reaches_every_replica(thin, verb):
    thin.volume(verb, SIZE)
    write(thin, verb, INSIDE[::2] + OUTSIDE, 1)
    thin.ashlar("snapshot", "create", f"{verb}-old", "--volume", verb)
    thin.ashlar("volume", "map", f"{verb}-old", "sdc1", "--read-only")
    write(thin, verb, INSIDE[1::2], 2)
    thin.control("kill", "sds1")
    run_ios(thin, verb, (verb, BLOCK, SIZE - 2 * BLOCK))
    thin.control("start", "sds1")
    thin.ashlar("wait", "healthy")
    thin.control("kill", "sds2")
    assert read(thin, verb, INSIDE + OUTSIDE) == [[0]] * len(INSIDE) + [[1]] * len(OUTSIDE)
    assert read(thin, f"{verb}-old", INSIDE) == [[1], [0], [1], [0], [1]]
    thin.control("start", "sds2")
    thin.ashlar("wait", "healthy")


def test_a_trim_over_nbd_frees_the_space(thin):
    thin.volume("trimmed", "4GiB")
    server = Server(thin, "trim", ["trimmed"])
    h = server.connect("trimmed")
    for offset in (0, GIB, 3 * GIB):
        h.pwrite(b"A" * BLOCK, offset)
    wait_space(thin, "volume", "trimmed", exclusive=3)
    h.trim(2 * GIB, 0)
    assert [h.pread(BLOCK, offset)[:1] for offset in (0, GIB, 3 * GIB)] == [b"\0", b"\0", b"A"]
    wait_space(thin, "volume", "trimmed", exclusive=1)
    assert server.end() == 0
