# SPDX-License-Identifier: MIT
"""Sealed chunks behave like any others, and sealing can be changed and undone online."""
import random

import pytest

from lib import sealing
from lib.load import Load
from lib.migration import add_pool
from lib.sealing import BLOCK, MakeCluster, create, mixed, seal, sealed, shown, start, wait_shown
from lib.snapshots import MIB, assert_contents, attached, contents, delete_everything, refused, wait_merged
from lib.wait import wait_until

SMALL = {"sds": 3, "replicas": 2, "code": ("--erasure-code", "2+1", "--compression", "zstd")}


def test_a_secure_cluster_seals_and_survives_two_servers(make_cluster: MakeCluster) -> None:
    c = start(make_cluster, "--secure", sds=6)
    data = sealed(c, "v", mixed(8))
    pool = sealing.wait_protected(c)
    assert "two" in pool["survives"] and pool["sealed_chunks"] == 8
    assert 0.6 * len(data) < pool["shard_bytes"] < len(data)
    with sealing.reader(c, "v") as read:
        c.control("kill", "sds1", "sds2")
        assert read() == data
    wait_until("the warning", 20, lambda: "SHARDS_DEGRADED" in sealing.reasons(c))
    assert wait_shown(c, "chunks at risk", lambda s: s["at_risk_chunks"] == 8)["unavailable_chunks"] == 0


def test_changes_above_sealed_data_and_reversal(make_cluster: MakeCluster) -> None:
    c, rng = start(make_cluster, **SMALL), random.Random(1)
    data = bytearray(sealed(c, "v", mixed(6)))
    with attached(c, "v") as disk:
        for _ in range(3):
            for _ in range(30):
                length = rng.choice((512, 1536, BLOCK, 5 * BLOCK, 200 * 512))
                at, kind = rng.randrange(0, len(data) - length, 512), rng.choice("wwzt")
                data[at:at + length] = rng.randbytes(length) if kind == "w" else bytes(length)
                if kind == "w":
                    disk.pwrite(bytes(data[at:at + length]), at)
                else:
                    (disk.zero if kind == "z" else disk.trim)(length, at)
            assert disk.pread(len(data), 0) == data
            seal(c, "v")
            assert disk.pread(len(data), 0) == data
    c.ashlar("pool", "set", "pool1", *sealing.OFF)
    sealing.wait_unsealed(c)
    sealing.wait_raw(c, 2 * len(data))
    assert contents(c, "v") == data


@pytest.mark.ci
def test_cold_chunks_are_sealed_unless_the_volume_is_thick_or_opted_out(make_cluster: MakeCluster) -> None:
    c = start(make_cluster, sds=3, replicas=2, code=("--compression", "zstd"))
    data = {name: create(c, name, mixed(4, seed)) for seed, name in enumerate(("cold", "out"))}
    c.ashlar("volume", "create", "thick", "--size", 4 * MIB, "--thick")
    sealing.write(c, "thick", data.setdefault("thick", mixed(4, 9)))
    c.ashlar("volume", "set", "out", "--seal", "off")
    assert "thick" in refused(c, "volume", "seal", "thick")
    c.ashlar("pool", "set", "pool1", "--seal-after", "1s")
    wait_shown(c, "one volume to be sealed", lambda s: (s["sealed_chunks"], s["hot_bytes"]) == (4, 8 * MIB))
    assert shown(c, "cold", "volume")["sealed_bytes"] == 4 * MIB
    c.ashlar("volume", "set", "cold", "--seal", "off")
    wait_shown(c, "it to be unsealed", lambda s: (s["sealed_chunks"], s["hot_bytes"]) == (0, 12 * MIB))
    assert_contents(c, data)


@pytest.mark.ci
def test_snapshots_clones_and_merges(make_cluster: MakeCluster) -> None:
    c = start(make_cluster, **SMALL)
    data = {"s1": sealed(c, "v", mixed(4))}
    c.ashlar("snapshot", "create", "s1", "--volume", "v")
    c.ashlar("volume", "clone", "s1", "clone")
    with attached(c, "v") as disk:
        disk.pwrite(b"a" * 1024, 512)
        disk.trim(MIB + BLOCK, 2 * MIB)
    old = data["s1"]
    data["s2"] = old[:512] + b"a" * 1024 + old[1536:2 * MIB] + bytes(MIB + BLOCK) + old[3 * MIB + BLOCK:]
    c.ashlar("snapshot", "create", "s2", "--volume", "v")
    for name, base in (("v", "s2"), ("clone", "s1")):
        sealing.write(c, name, name[0].encode() * BLOCK, MIB)
        data[name] = data[base][:MIB] + name[0].encode() * BLOCK + data[base][MIB + BLOCK:]
        seal(c, name)
    assert_contents(c, data)
    for name in ("s2", "s1", "clone"):
        c.ashlar("volume", "delete", name, "--force", "--purge")
        del data[name]
        wait_merged(c)
        assert_contents(c, data)
    delete_everything(c)


@pytest.mark.ci
def test_the_code_changes_under_load(make_cluster: MakeCluster) -> None:
    c = start(make_cluster, code=("--erasure-code", "2+2"))
    data = sealed(c, "v", sealing.noise(16))
    c.volume("hot", "64MiB")
    load = Load(c, "hot", 1, qd="2")
    c.ashlar("pool", "set", "pool1", "--seal-after", "1s")
    for code, percent in (("4+2", 152), ("3+2", 169)):
        c.ashlar("pool", "set", "pool1", "--erasure-code", code)
        wait_shown(c, f"the code {code}", lambda s, p=percent: abs(s["shard_percent"] - p) < 5, "v", "volume")
    assert "--force" in refused(c, "pool", "set", "pool1", "--erasure-code", "4+1")
    assert "servers" in refused(c, "pool", "set", "pool1", "--erasure-code", "8+2")
    c.ashlar("pool", "set", "pool1", *sealing.OFF)
    sealing.wait_unsealed(c)
    load.end()
    assert contents(c, "v") == data


@pytest.mark.ci
def test_data_moves_to_the_cold_pool_and_returns_when_it_is_hot(make_cluster: MakeCluster) -> None:
    c = start(make_cluster, **SMALL)
    add_pool(c, "--pgs", "16")
    c.ashlar("pool", "set", "pool1", "--cold-pool", "pool2")
    data = sealed(c, "v", sealing.noise(16))
    sealing.wait_raw(c, 0)
    c.roll_call()
    assert sealing.raw_bytes(c, "pool2") >= 24 * MIB
    with attached(c, "v") as disk:
        disk.pwrite(data[:MIB], 0)
        assert c.fresh("pool", "show", "pool1")["hot_bytes"] == MIB

        def read_is_hot() -> bool:
            for _ in range(20):
                assert disk.pread(MIB, 5 * MIB) == data[5 * MIB:6 * MIB]
            return shown(c)["hot_bytes"] == 2 * MIB
        wait_until("the chunk that is read to be hot", 30, read_is_hot)
    c.ashlar("pool", "set", "pool1", "--cold-pool", "none")
    sealing.wait_raw(c, 0, "pool2")
    sealing.wait_protected(c)
    assert contents(c, "v") == data
