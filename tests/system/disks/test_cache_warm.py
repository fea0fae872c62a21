# SPDX-License-Identifier: MIT
"""SSD caches across restarts of their SDS."""
import itertools
import json
import os
import pathlib
import shutil
import subprocess
from collections.abc import Callable

import nbd
import pytest

from lib.cluster import DevCluster
from lib.wait import wait_until

MIB, BLOCK = 1 << 20, 4096
OFFSETS = range(0, 16 * MIB, 16 * BLOCK)
MakeCluster = Callable[..., DevCluster]


class Cached:
    """Two servers with one cached disk each, and the volume v."""

    def __init__(self, make_cluster: MakeCluster, mode: str, ssd_mib: int = 32, volume_mib: int = 16) -> None:
        self.c = c = make_cluster("--mdm", "1", "--sds", "2", "--device-size", f"{240 + 2 * volume_mib}MiB",
                                  "--pgs", "16")
        c.ashlar("pool", "set", "pool1", "--media", "hdd")
        c.volume("v", volume_mib * MIB)
        self.ssd = {sds: pathlib.Path(c.dir, f"{sds}.ssd") for sds in ("sds1", "sds2")}
        for sds, path in self.ssd.items():
            path.touch()
            os.truncate(path, ssd_mib * MIB)
            c.ashlar("cache", "add", "--sds", sds, "--path", path, "--mode", mode)
        wait_until("the caches", 20, lambda: all(self.row(sds)["state"] == "active" for sds in self.ssd))

    def row(self, sds: str) -> dict:
        return next(row for row in self.c.ashlar("cache", "list")["caches"] if row["sds"] == sds)

    def connect(self) -> None:
        self.disk = nbd.NBD()
        self.disk.connect_uri(self.c.nbd("v").uri)

    def write(self, word: bytes) -> None:
        self.data = word.ljust(32, b".") * 128
        for at in OFFSETS:
            self.disk.pwrite(self.data, at)
        self.disk.flush()

    def read(self) -> None:
        assert all(self.disk.pread(BLOCK, at) == self.data for at in OFFSETS)

    def heat(self) -> None:
        """Until sds1 has a third of the blocks as clean lines. It only reads those of its primaries."""
        def clean_bytes() -> int:
            self.read()
            row = self.row("sds1")
            return (row["used_bytes"] or 0) - (row["dirty_bytes"] or 0)
        wait_until("clean lines", 30, lambda: clean_bytes() > len(OFFSETS) * BLOCK // 3)

    def start(self, sds: str = "sds1") -> str:
        """Returns the log line that says what became of the clean lines."""
        log = pathlib.Path(self.c.data()["nodes"][sds]["log"])
        size = log.stat().st_size
        self.c.control("start", sds)
        line = wait_until("the cache to start", 30, lambda: next(
            (line for line in log.read_bytes()[size:].decode().splitlines()
             if any(f"event=cache_{event}" in line for event in ("warm", "cold", "failed"))), None))
        self.c.wait_in_sync()
        return line

    def stop(self, how: str = "stop", sds: str = "sds1") -> None:
        self.c.control(how, sds)
        self.c.wait_down(sds)

    def verify_alone(self) -> None:
        """Without the other replica, which would repair a stale line."""
        self.stop(sds="sds2")
        self.read()
        self.start("sds2")
        assert not self.c.ashlar("device", "show", "sds1-d1")["checksum_errors"]


@pytest.mark.parametrize("mode", [pytest.param("write-back", marks=pytest.mark.ci),
                                  pytest.param("read", marks=pytest.mark.full)])
def test_clean_lines_survive_a_restart_but_no_crash(make_cluster: MakeCluster, mode: str) -> None:
    s = Cached(make_cluster, mode)
    s.connect()
    s.write(b"first")
    s.heat()
    s.stop()
    assert "event=cache_warm" in s.start()
    s.c.roll_call()
    assert (s.row("sds1")["kept_bytes"] or 0) > len(OFFSETS) * BLOCK // 3
    assert s.row("sds1")["dropped_bytes"] == 0
    s.stop()
    s.write(b"second")  # the resync must replace kept lines
    assert "event=cache_warm" in s.start()
    s.verify_alone()
    s.stop("kill")
    assert "no clean stop" in s.start()
    s.read()


@pytest.mark.full
def test_a_disk_that_has_changed_without_its_cache_starts_cold(make_cluster: MakeCluster) -> None:
    s = Cached(make_cluster, "read")
    ssd, aside = s.ssd["sds1"], s.ssd["sds1"].with_name("aside")
    s.connect()
    s.write(b"first")
    s.heat()
    s.stop()
    ssd.rename(aside)
    assert "event=cache_failed" in s.start()
    s.write(b"without the SSD")
    s.stop()
    aside.rename(ssd)
    assert "the disk was used" in s.start()
    s.c.roll_call()
    assert s.row("sds1")["dropped_bytes"]
    s.verify_alone()

    s.heat()
    s.stop()
    shutil.copy(ssd, aside)
    assert "event=cache_warm" in s.start()
    s.write(b"after the image")
    s.stop()
    shutil.copy(aside, ssd)
    assert "the disk was used" in s.start()
    s.verify_alone()

    s.heat()
    s.stop()
    disk = os.path.join(s.c.dir, "sds1", "dev1.img")
    os.truncate(disk, 512 * MIB)
    assert s.c.run("--grow", disk, program="ashlar-sds").returncode == 0
    assert "grown" in s.start()
    s.verify_alone()


@pytest.mark.long_only
@pytest.mark.parametrize("mode", ["read", "write-back"])
def test_the_hit_rate_returns_at_once(make_cluster: MakeCluster, mode: str) -> None:
    """The load is limited to what two hard disks deliver, so a cold cache would stay cold for the whole minute."""
    s = Cached(make_cluster, mode, ssd_mib=512, volume_mib=256)
    c, seeds = s.c, itertools.count(10)

    def load(*options: object) -> None:
        argv = [f"{c.bin}/ashlar-load", "--volume", "v", "--qd", "8", "--verify", "--json", *map(str, options)]
        assert json.loads(subprocess.run(argv, env=c.env, check=True, capture_output=True).stdout)["iops"]

    def counters() -> list[int]:
        return [sum(s.row(sds)[name] for sds in s.ssd) for name in ("read_hits", "read_misses")]

    def hit_rate(seconds: int, seed: int, since: list[int]) -> float:
        load("--rw", "randrw", "--rwmix", 90, "--runtime", seconds, "--seed", seed)
        hits, misses = (new - old for new, old in zip(counters(), since))
        return hits / (hits + misses)

    load("--fill", "--rw", "randread", "--runtime", 1)
    for sds, other in (("sds1", "sds2"), ("sds2", "sds1")):  # a restart moves primaries, so each must read everything
        s.stop(sds=sds)
        wait_until(f"the cache of {other} to fill", 120, lambda name=other: load(
            "--rw", "randread", "--bs", "64k", "--runtime", 2, "--seed", next(seeds))
            or s.row(name)["used_bytes"] > 250 * MIB)
        s.start(sds)
    c.ashlar("mapping", "set", "v", "sdc1", "--iops-limit", 300)
    before = hit_rate(10, 2, counters())
    for sds in s.ssd:
        s.stop(sds=sds)
        s.start(sds)
    after = hit_rate(60, 3, [0, 0])
    print(f"\n{mode}: hit rate {before:.3f} before and {after:.3f} after a rolling restart")
    assert before > 0.8 and after >= 0.9 * before
