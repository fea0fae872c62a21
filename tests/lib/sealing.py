# SPDX-License-Identifier: MIT
"""Data, waits and damage for the tests of sealed chunks."""
import contextlib
import os
import random
from collections.abc import Callable, Iterator
from typing import Any

from lib.cluster import DevCluster
from lib.migration import add_pool
from lib.rot import places, rot
from lib.snapshots import MIB, attached, connect
from lib.wait import wait_until

BLOCK = 4096
RAW_FRAME = 16 * BLOCK + 512  # with its header and padding
CODE = ("--erasure-code", "4+2", "--compression", "zstd")
OFF = ("--erasure-code", "off", "--compression", "off", "--force")
AT_RISK = ("degraded_chunks", "unavailable_chunks", "misplaced_chunks", "unseal_chunks")
PARTS = ("data_bytes", "snapshot_bytes", "sealable_bytes", "dead_shard_bytes")

Json = dict[str, Any]
MakeCluster = Callable[..., DevCluster]


def noise(mib: int, seed: int = 1) -> bytes:
    rng = random.Random(seed)
    return b"".join(rng.randbytes(MIB) for _ in range(mib))


def mixed(mib: int, seed: int = 1) -> bytes:
    """Runs of 16 KiB are incompressible, half zeros or one repeated word."""
    rng = random.Random(seed)
    return b"".join(rng.choice((rng.randbytes(16384), rng.randbytes(8192) + bytes(8192), rng.randbytes(8) * 2048))
                    for _ in range(mib * 64))


def text(mib: int, seed: int = 1) -> bytes:
    """Words with Zipf's frequencies, on which higher compression levels gain."""
    rng = random.Random(seed)
    words = [bytes(rng.choices(b"etaoinshrdlucmfw", k=rng.randint(2, 10))) for _ in range(3000)]
    return b" ".join(rng.choices(words, [1 / n for n in range(1, 3001)], k=mib * MIB // 5))[:mib * MIB]


def unpace(c: DevCluster, pool: str = "pool1") -> None:
    for work in ("rebuild", "rebalance"):
        c.ashlar("pool", f"set-{work}-policy", pool, "--policy", "unlimited")


def start(make_cluster: MakeCluster, *shape: object, code: tuple[str, ...] = CODE, sds: int = 7,
          replicas: int = 3) -> DevCluster:
    """A cluster whose pool seals on request, and repairs only after an hour."""
    c = make_cluster("--mdm", 1, "--sds", sds, "--replicas", replicas, "--pgs", 32, "--device-size", "512MiB", *shape)
    unpace(c)
    c.ashlar("pool", "set", "pool1", "--rebuild-grace", 3600, *code)
    return c


def write(c: DevCluster, name: str, data: bytes, offset: int = 0) -> None:
    with attached(c, name) as disk:
        for at in range(0, len(data), MIB):
            disk.pwrite(data[at:at + MIB], offset + at)
        disk.flush()


def create(c: DevCluster, name: str, data: bytes, pool: str = "pool1") -> bytes:
    c.ashlar("volume", "create", name, "--size", len(data), "--pool", pool)
    write(c, name, data)
    return data


def shown(c: DevCluster, name: str = "pool1", noun: str = "pool") -> Json:
    return c.ashlar(noun, "show", name)


def wait_shown(c: DevCluster, what: str, test: Callable[[Json], object], name: str = "pool1", noun: str = "pool",
               seconds: int = 30) -> Json:
    last: Json = {}

    def reached() -> bool:
        last.clear()
        last.update(shown(c, name, noun))
        return bool(last["sealed_chunks"] is not None and test(last))
    try:
        wait_until(what, seconds, reached, pause=0.1, longest=5 * seconds)
    except AssertionError as error:
        raise AssertionError(f"{error}; {noun} {name} shows {last}") from None
    return last


def seal(c: DevCluster, name: str, seconds: int = 120) -> Json:
    """Afterwards the volume must have no mirrored data."""
    c.ashlar("volume", "seal", name, "--wait", "--timeout", seconds, timeout=seconds + 20)
    return wait_shown(c, f"{name} to be sealed", lambda s: s["sealed_bytes"] and not s["hot_bytes"], name, "volume")


def sealed(c: DevCluster, name: str, data: bytes) -> bytes:
    create(c, name, data)
    assert seal(c, name)["sealed_bytes"] == len(data)
    return data


def wait_protected(c: DevCluster, pool: str = "pool1") -> Json:
    c.wait_in_sync()
    c.ashlar("wait", "rebalanced", "--timeout", 120, timeout=140)
    return wait_shown(c, "full protection", lambda s: not any(s[key] for key in AT_RISK), pool, seconds=60)


def wait_unsealed(c: DevCluster, pool: str = "pool1") -> None:
    wait_until("the last chunk to be unsealed", 60, lambda: shown(c, pool)["sealing"] == "off", pause=0.1)


def raw_bytes(c: DevCluster, pool: str = "pool1") -> int:
    """Extents in use on the devices."""
    return sum(device["used_bytes"] or 0 for device in c.ashlar("device", "list", "--pool", pool)["devices"])


def wait_raw(c: DevCluster, most: float, pool: str = "pool1", seconds: int = 30) -> None:
    try:
        wait_until(f"{pool} to use at most {most / MIB:.0f} MiB", seconds, lambda: raw_bytes(c, pool) <= most,
                   pause=0.1)
    except AssertionError as error:
        raise AssertionError(f"{error}; it uses {raw_bytes(c, pool) / MIB:.0f} MiB") from None


@contextlib.contextmanager
def without(c: DevCluster, *names: str, in_sync: bool = True) -> Iterator[None]:
    """Kills the SDSs, and restarts them afterwards."""
    c.control("kill", *names)
    for name in names:
        c.wait_down(name)
    yield
    c.control("start", *names)
    wait_until("the SDSs to return", 30, lambda: all(d["state"] == "up" for d in c.ashlar("device", "list")["devices"]))
    if in_sync:
        c.wait_in_sync()


@contextlib.contextmanager
def reader(c: DevCluster, name: str, unmap: bool = False) -> Iterator[Callable[[], bytes]]:
    """Yields a function that reads the whole volume. An unmap would wait for every SDS."""
    c.ashlar("volume", "map", name, "sdc1", "--read-only")
    server = c.nbd(name)
    disk = connect(server.uri)
    yield lambda: b"".join(disk.pread(MIB, at) for at in range(0, disk.get_size(), MIB))
    disk.shutdown()
    server.stop()
    if unmap:
        c.ashlar("volume", "unmap", name, "sdc1")


def disks(c: DevCluster) -> list[str]:
    return [os.fspath(device["path"]) for device in c.ashlar("device", "list")["devices"]]


def sample_of_shard(c: DevCluster, chunk: bytes, position: int, data_shards: int) -> tuple[bytes, dict[str, list[int]]]:
    """A block from the middle of the shard, and its offsets by disk. All positions get the same stripe."""
    shard_blocks = -(-16 * RAW_FRAME // (data_shards * BLOCK))
    frame, inside = divmod((position * shard_blocks + shard_blocks // 2 + 2) * BLOCK, RAW_FRAME)
    at = frame * 16 * BLOCK + inside
    found = {path: places(path, chunk[at:at + 64]) for path in disks(c)}
    assert any(found.values())
    return chunk[at:at + BLOCK], found


def corrupt_shard(c: DevCluster, chunk: bytes, position: int, data_shards: int = 4) -> None:
    """The chunk must be incompressible and unique. Its freed extents are hit too."""
    for path, offsets in sample_of_shard(c, chunk, position, data_shards)[1].items():
        rot(path, offsets)


def restore_shard(c: DevCluster, chunk: bytes, position: int, data_shards: int = 4) -> None:
    """Undoes corrupt_shard(), like a read error that passes."""
    block, found = sample_of_shard(c, chunk, position, data_shards)
    for path, offsets in found.items():
        with open(path, "r+b") as disk:
            for at in offsets:
                os.pwrite(disk.fileno(), block, at)
            os.fsync(disk.fileno())


def scrub(c: DevCluster, pool: str = "pool1") -> None:
    def rounds() -> int | None:
        return next(row["rounds"] for row in c.ashlar("scrub", "list")["pools"] if row["name"] == pool)
    before = wait_until("the scrub's counters", 20, lambda: [n] if (n := rounds()) is not None else None)[0]
    c.ashlar("scrub", "set", "--pool", pool, "--bandwidth", "1GiB")
    c.ashlar("scrub", "start", "--pool", pool)
    wait_until("the scrub", 60, lambda: (rounds() or 0) > before, pause=0.1)


def reasons(c: DevCluster) -> set[str]:
    return {detail["code"] for detail in c.status()["reason_details"]}


def add_cold_pool(c: DevCluster) -> list[str]:
    """Gives pool1 a 4+2 code in pool2. Returns the paths of that pool's disks."""
    add_pool(c, "--pgs", "16")
    unpace(c, "pool2")
    c.ashlar("pool", "set", "pool1", "--cold-pool", "pool2", *CODE)
    return [device["path"] for device in c.ashlar("device", "list", "--pool", "pool2")["devices"]]
