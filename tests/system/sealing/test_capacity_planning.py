# SPDX-License-Identifier: MIT
"""The parts of a pool's used space, estimates, and compression levels, against what the devices then hold."""
import random
from collections.abc import Callable

import pytest

from lib import sealing
from lib.cluster import DevCluster
from lib.migration import add_pool
from lib.sealing import (BLOCK, PARTS, Json, MakeCluster, create, mixed, noise, raw_bytes, seal, shown, start, text,
                         write)
from lib.snapshots import MIB, attached, contents, refused, wait_merged
from lib.wait import wait_until

PAIRS = {"sds": 3, "replicas": 2, "code": ()}
WIDE = ("--erasure-code", "4+2", "--compression", "zstd")


def wait_parts(c: DevCluster, test: Callable[[list[float]], object], pool: str = "pool1") -> list[float]:
    """The parts in MiB. Whenever they are known, they must add up."""
    last: list[float] = []

    def reached() -> bool:
        now = shown(c, pool)
        if now["data_bytes"] is None:
            return False
        assert sum(now[part] for part in PARTS) == now["used_bytes"], now
        last[:] = [now[part] / MIB for part in PARTS]
        return bool(test(last))
    try:
        wait_until("the parts of the used space", 30, reached, pause=0.1)
    except AssertionError as error:
        raise AssertionError(f"{error}; they are {last}") from None
    return last


def near(*mib: float, within: float = 0.1) -> Callable[[list[float]], bool]:
    return lambda parts: parts[:len(mib)] == pytest.approx(mib, abs=within)


def estimate(c: DevCluster, *settings: object) -> Json:
    return c.ashlar("pool", "estimate", "pool1", *settings)


def scatter(c: DevCluster, name: str, chunks: int, writes: int, seed: int = 1, size: int = BLOCK) -> None:
    rng = random.Random(seed)
    with attached(c, name) as disk:
        for place in rng.sample(range(chunks * MIB // size), writes):
            disk.pwrite(rng.randbytes(size // 2) + bytes(size // 2), place * size)
        disk.flush()


@pytest.mark.full
def test_snapshot_space_is_what_deleting_them_frees(make_cluster: MakeCluster) -> None:
    c = start(make_cluster, **PAIRS)
    c.ashlar("volume", "create", "v", "--size", 32 * MIB)
    write(c, "v", noise(16))
    wait_parts(c, near(16, 0, 0, 0))
    c.ashlar("snapshot", "create", "s1", "--volume", "v")
    write(c, "v", noise(4), 16 * MIB)  # new data costs the snapshot nothing
    wait_parts(c, near(20, 0, 0, 0))
    write(c, "v", noise(6))
    c.ashlar("snapshot", "create", "s2", "--volume", "v")
    write(c, "v", noise(2))
    wait_parts(c, near(20, 8, 0, 0))

    c.ashlar("volume", "clone", "s1", "clone")  # it needs the six chunks of s1, until it overwrites one
    wait_parts(c, near(26, 2, 0, 0))
    write(c, "clone", noise(1))
    wait_parts(c, near(26, 3, 0, 0))
    with sealing.without(c, "sds1"):
        wait_parts(c, near(26, 3, 0, 0, within=1.5))  # the total is scaled from the other devices
    for name in ("s1", "s2"):
        c.ashlar("volume", "delete", name, "--purge")
    wait_merged(c)
    wait_parts(c, near(26, 0, 0, 0))


def test_sealing_reclaims_what_the_pool_shows(make_cluster: MakeCluster) -> None:
    c = start(make_cluster, **PAIRS)
    create(c, "v", noise(32))
    create(c, "hot", noise(4))
    c.ashlar("volume", "set", "hot", "--seal", "off")
    c.ashlar("pool", "set", "pool1", "--erasure-code", "2+1")
    coded = 3 * 129 * BLOCK / MIB / 2  # of a chunk, per replica
    wait_parts(c, near(4 + 32 * coded, 0, 32 * (1 - coded), 0))
    seal(c, "v")
    wait_parts(c, near(4 + 32 * coded, 0, 0))

    c.ashlar("snapshot", "create", "s", "--volume", "v")
    write(c, "v", noise(8, 2))
    wait_parts(c, near(4 + 32 * coded, 8 * coded, 8 * (1 - coded)))
    wait_until("both replicas to be reported", 20, lambda: raw_bytes(c) == 2 * shown(c)["used_bytes"])


@pytest.mark.full
def test_shards_that_a_stale_replica_keeps_are_dead(make_cluster: MakeCluster) -> None:
    c = start(make_cluster, sds=4, replicas=2, code=("--erasure-code", "2+1"))
    sealing.sealed(c, "v", noise(64))
    data = wait_parts(c, lambda parts: not parts[2] and parts[3] < 3)[0]
    with sealing.without(c, "sds1"):
        write(c, "v", noise(64, 2))
        c.ashlar("volume", "seal", "v", "--wait", "--timeout", 60)
        wait_parts(c, lambda parts: parts[3] > 10 and parts[0] == pytest.approx(data, rel=0.15))
    wait_parts(c, lambda parts: parts[0] == pytest.approx(data, abs=0.1) and parts[3] < 6)


@pytest.mark.full
def test_a_cold_pool_counts_its_shards(make_cluster: MakeCluster) -> None:
    c = start(make_cluster, code=())
    create(c, "v", noise(32))
    sealing.add_cold_pool(c)
    wait_parts(c, near(0, 0, 32, 0))
    assert "pool2" in estimate(c)["notes"][0]
    seal(c, "v")
    c.ashlar("snapshot", "create", "s", "--volume", "v")
    write(c, "v", noise(8, 2))
    coded = 6 * 65 * BLOCK / MIB / shown(c, "pool2")["replicas"]
    wait_parts(c, near(0, 0, 8, 0))
    wait_parts(c, near(24 * coded, 8 * coded, 0), "pool2")


@pytest.mark.full
def test_the_parts_follow_discards_reverts_and_deletions(make_cluster: MakeCluster) -> None:
    c = start(make_cluster, "--devices", 2, "--reactors", 2, **PAIRS)
    create(c, "v", noise(16))
    for name in ("s1", "s2"):  # neither would free anything alone
        c.ashlar("snapshot", "create", name, "--volume", "v")
    with attached(c, "v") as disk:
        disk.trim(6 * MIB, 0)
        disk.pwrite(noise(2), 8 * MIB)
    wait_parts(c, near(10, 8))
    assert estimate(c, "--compression", "zstd")["written_bytes"] == 18 * MIB
    c.ashlar("snapshot", "create", "s3", "--volume", "v")
    c.ashlar("snapshot", "revert", "s1", "--volume", "v")
    wait_parts(c, near(16, 2))

    c.ashlar("volume", "create", "thick", "--size", 8 * MIB, "--thick")
    write(c, "thick", noise(4))
    c.ashlar("snapshot", "create", "t", "--volume", "thick")
    write(c, "thick", noise(1))
    wait_parts(c, near(20, 3))

    c.ashlar("pool", "set", "pool1", "--undelete-retention", "1d")
    create(c, "gone", noise(5))
    c.ashlar("volume", "delete", "gone")
    wait_parts(c, near(20, 8))
    now = estimate(c)
    assert now["predicted_bytes"] == now["current_bytes"] == raw_bytes(c)

    c.ashlar("pool", "set", "pool1", "--replicas", 3, "--pgs", 64)
    wait_until("the new layout", 60, lambda: shown(c)["pgs"] == 64 and raw_bytes(c) == 3 * 28 * MIB)
    wait_parts(c, near(20, 8))


@pytest.mark.full
def test_scattered_writes_count_by_their_blocks(make_cluster: MakeCluster) -> None:
    """Each device has a partly filled shared extent, which counts as data."""
    c = start(make_cluster, **PAIRS)
    create(c, "v", noise(16) * 4)
    c.ashlar("snapshot", "create", "s", "--volume", "v")
    scatter(c, "v", 64, 512)
    wait_parts(c, lambda parts: parts[1] == 2 and 64 <= parts[0] <= 65.5)
    devices = c.ashlar("device", "list")["devices"]
    assert sum(d["used_cells"] for d in devices) == 2 * 512
    assert all(256 * d["shared_extents"] >= d["used_cells"] >= d["small_overlays"] > 0 for d in devices)

    c.ashlar("pool", "set", "pool1", "--erasure-code", "2+1")
    seal(c, "v")
    coded = 3 * 129 * BLOCK / MIB / 2
    wait_parts(c, lambda parts: parts[1:3] == pytest.approx([2 * coded, 0], abs=0.1))
    off = estimate(c, "--erasure-code", "off")["predicted_bytes"]
    c.ashlar("pool", "set", "pool1", *sealing.OFF)
    sealing.wait_unsealed(c)
    sealing.wait_raw(c, 1.1 * off)
    assert raw_bytes(c) >= 0.9 * off


@pytest.mark.full
def test_the_parts_move_with_a_migration(make_cluster: MakeCluster) -> None:
    c = start(make_cluster, **PAIRS)
    add_pool(c, "--pgs", "16")
    create(c, "v", noise(16))
    c.ashlar("snapshot", "create", "s", "--volume", "v")
    write(c, "v", noise(4))
    wait_parts(c, near(16, 4))
    c.ashlar("volume", "migrate", "v", "--pool", "pool2", "--wait")
    wait_parts(c, near(16, 4), "pool2")
    wait_parts(c, near(0, 0))
    assert estimate(c, "--compression", "zstd")["written_bytes"] == 0


@pytest.mark.full
def test_data_that_does_not_compress_is_not_promised(make_cluster: MakeCluster) -> None:
    c = start(make_cluster, sds=3, replicas=2, code=("--compression", "zstd"))
    create(c, "v", bytes(8 * MIB) + noise(8))
    predicted = estimate(c)
    assert predicted["mirrored_bytes"] == 2 * 8 * MIB
    c.ashlar("volume", "seal", "v", "--wait")
    wait_parts(c, lambda parts: 8 < parts[0] < 8.2 and parts[2] == 0)
    again = estimate(c)  # sealed data is still measured against what was written
    assert (again["written_bytes"], again["predicted_bytes"]) == (16 * MIB, predicted["predicted_bytes"])
    assert again["current_bytes"] == again["predicted_bytes"]


def assert_predicts(c: DevCluster, *settings: object) -> Json:
    """Applies the settings, seals all that can be, and compares with the devices."""
    before, code = raw_bytes(c), shown(c)["erasure_code"]
    predicted = estimate(c, *settings)
    assert predicted["current_bytes"] == pytest.approx(before, rel=0.1)
    assert shown(c)["erasure_code"] == code and raw_bytes(c) == before
    c.ashlar("pool", "set", "pool1", *settings, "--seal-after", "1s", "--force")
    sealing.wait_protected(c)

    def settled(s: Json) -> bool:
        """After a recode, the compactor leaves holes of two extents per device, or a twelfth of the shards."""
        return bool(s["sealed_chunks"] and not s["due_chunks"] and s["data_bytes"] and s["sealable_bytes"] < MIB and
                    3 * s["dead_shard_bytes"] < (max(2 * 7 * MIB, s["shard_bytes"] / 12) if code else 7 * MIB))
    sealing.wait_shown(c, "all to be sealed", settled)
    actual = raw_bytes(c)
    print(f"{settings}: predicted {predicted['predicted_bytes'] / MIB:.1f} ± {predicted['margin_bytes'] / MIB:.1f} MiB "
          f"from {predicted['sampled_chunks']} of {predicted['chunks']} chunks, actual {actual / MIB:.1f} MiB")
    assert predicted["predicted_bytes"] == pytest.approx(actual, rel=0.1)
    return predicted


def fill_compressible(c: DevCluster) -> None:
    create(c, "v", text(16) * 24)


def fill_incompressible(c: DevCluster) -> None:
    create(c, "v", noise(16) * 20)


def fill_mixed(c: DevCluster) -> None:
    """A sample from the start of each volume would be far off."""
    create(c, "v", bytes(96 * MIB) + text(16) * 6 + noise(16) * 6)
    create(c, "w", text(16) * 6 + mixed(16) * 6)


def fill_sparse(c: DevCluster) -> None:
    c.ashlar("volume", "create", "v", "--size", 320 * MIB)
    scatter(c, "v", 320, 2400, size=12 * BLOCK)


def fill_family(c: DevCluster) -> None:
    create(c, "v", mixed(16) * 8)
    for day in range(2):
        c.ashlar("snapshot", "create", f"s{day}", "--volume", "v")
        scatter(c, "v", 128, 600, day)
        write(c, "v", text(16), day * 16 * MIB)
    c.ashlar("volume", "clone", "s0", "clone")
    write(c, "clone", noise(32))
    c.ashlar("volume", "create", "thick", "--size", 32 * MIB, "--thick")
    write(c, "thick", text(16))
    create(c, "hot", text(16))
    c.ashlar("volume", "set", "hot", "--seal", "off")


@pytest.mark.full
@pytest.mark.parametrize("fill", [fill_compressible, fill_incompressible, fill_mixed, fill_sparse, fill_family])
def test_an_estimate_is_within_a_tenth(make_cluster: MakeCluster, fill: Callable[[DevCluster], None]) -> None:
    c = start(make_cluster, code=())
    fill(c)
    c.roll_call()
    assert raw_bytes(c) >= estimate(c)["current_bytes"]
    predicted = assert_predicts(c, *WIDE)
    assert predicted["exempt_bytes"] == (3 * 32 * MIB if fill is fill_family else 0)
    if fill is fill_mixed:  # from shards, and back to mirrors
        assert_predicts(c, "--erasure-code", "2+2", "--compression", "zstd", "--compression-level", 9)
        assert estimate(c, *sealing.OFF[:4])["predicted_bytes"] == 3 * 480 * MIB


def test_levels_are_predicted_and_apply_to_new_seals(make_cluster: MakeCluster) -> None:
    c = start(make_cluster, sds=3, replicas=2, code=("--erasure-code", "2+1", "--compression", "zstd"))
    assert estimate(c)["predicted_bytes"] == 0
    data = create(c, "low", text(4))
    low, high = (estimate(c, "--compression-level", level)["predicted_bytes"] for level in (1, 9))
    assert high < low
    assert seal(c, "low")["shard_bytes"] == low

    c.ashlar("pool", "set", "pool1", "--compression-level", 9)
    assert shown(c)["compression_level"] == 9
    assert any("shards at level 9" in event["message"] for event in c.ashlar("event", "list")["events"])
    create(c, "high", data)
    assert estimate(c)["predicted_bytes"] == low + high
    assert seal(c, "high")["shard_bytes"] == high
    assert shown(c, "low", "volume")["shard_bytes"] == low
    assert contents(c, "high") == data

    wide = estimate(c, "--erasure-code", "4+2")
    assert "three replicas" in wide["notes"][0] and "cannot hold" in wide["notes"][1]
    assert "times the data" in c.run("pool", "estimate", "pool1").stdout
    assert "not a supported erasure code" in refused(c, "pool", "estimate", "pool1", "--erasure-code", "4+3")
    assert "nope" in refused(c, "pool", "estimate", "nope")
    for verb in ("set", "estimate"):
        for level in (0, 10):
            assert "--compression-level" in refused(c, "pool", verb, "pool1", "--compression-level", level)
    c.ashlar("pool", "create", "pool2", "--compression-level", 5, "--pgs", 16)
    assert (shown(c, "pool2")["compression_level"], shown(c, "pool2")["sealing"]) == (5, "off")
    assert c.ashlar("pool", "estimate", "pool2", "--compression", "zstd")["predicted_bytes"] == 0
