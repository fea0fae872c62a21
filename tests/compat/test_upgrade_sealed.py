# SPDX-License-Identifier: MIT
"""Data that 0.4.0 has sealed stays whole through a rolling upgrade, and each release reads the other's shards."""
import pathlib
from collections.abc import Callable

import nbd
import pytest
from mixed import NEW, MixedCluster, wait_until

from lib.sealing import AT_RISK, MIB, mixed

SIZE = 16 * MIB


class Sealed:
    """A volume that the release's client keeps open, and a snapshot of its first contents."""

    def __init__(self, c: MixedCluster) -> None:
        self.c, self.data, self.turn = c, bytearray(mixed(16)), 0
        c.ashlar("pool", "set", "pool1", "--erasure-code", "2+1", "--compression", "zstd", "--rebuild-grace", 3600)
        c.volume("v")
        self.disk: nbd.NBD = c.connect("v")
        self.disk.pwrite(bytes(self.data), 0)
        self.seal(c.old)
        c.ashlar("snapshot", "create", "first", "--volume", "v")
        c.ashlar("volume", "map", "first", "sdc1", "--read-only")
        self.first = bytes(self.data)

    def seal(self, build: pathlib.Path) -> None:
        self.c.ashlar("volume", "seal", "v", "--wait", build=build)
        wait_until("the volume to be sealed", 60, lambda: (
            shown := self.c.ashlar("volume", "show", "v", build=build))["sealed_bytes"] and not shown["hot_bytes"])

    def change(self) -> None:
        """Overwrites a part of one chunk and the whole next one."""
        self.turn += 1
        at, data = 2 * self.turn * MIB - 5120, mixed(2, seed=10 + self.turn)[:MIB + 5120]
        self.data[at:at + len(data)] = data
        self.disk.pwrite(data, at)
        self.disk.flush()

    def check(self) -> None:
        assert self.disk.pread(SIZE, 0) == self.data

    def wait_protected(self) -> None:
        wait_until("every shard", 60, lambda: all(self.c.ashlar("pool", "show", "pool1")[key] == 0 for key in AT_RISK))

    def check_without(self, name: str, returns_as: pathlib.Path) -> None:
        """Each chunk has a shard on every server, so the reads need the parity of the others."""
        self.wait_protected()
        self.c.control("kill", name)
        self.check()
        self.c.start(name, returns_as)


def test_rolling_upgrade_with_sealed_data(cluster_of: Callable[[str], MixedCluster]) -> None:
    c = cluster_of("0.4.0")
    c.up(mdms=1, sdss=3)
    volume = Sealed(c)
    volume.change()  # the disks also have mirrored data over sealed chunks

    volume.check_without("sds1", returns_as=NEW)
    volume.seal(NEW)  # primaries and holders of both releases
    volume.change()
    volume.check_without("sds2", returns_as=NEW)
    c.restart("mdm1", NEW)
    volume.seal(c.old)
    volume.check_without("sds1", returns_as=c.old)  # until `system upgrade`, the release opens the new daemon's disk
    volume.change()
    volume.check_without("sds3", returns_as=NEW)
    c.restart("sds1", NEW)

    c.upgrade()
    volume.seal(NEW)
    volume.check_without("sds2", returns_as=NEW)
    with c.opened("first", NEW) as snapshot:
        assert snapshot.pread(SIZE, 0) == volume.first
    volume.wait_protected()
    assert not any(device["checksum_errors"] for device in c.ashlar("device", "list", build=NEW)["devices"])


def test_sparse_extents_shrink_after_the_upgrade(cluster_of: Callable[[str], MixedCluster]) -> None:
    c = cluster_of("0.4.0")
    c.up(mdms=1, sdss=3)
    volume = Sealed(c)

    def scatter(block: int) -> None:
        for at in range(block * 4096, SIZE, MIB):
            volume.data[at:at + 4096] = data = mixed(1, seed=at)[:4096]
            volume.disk.pwrite(data, at)
        volume.disk.flush()

    def small_chunks() -> int:
        return sum(device["small_overlays"] or 0 for device in c.ashlar("device", "list", build=NEW)["devices"])
    scatter(7)
    for name in c.nodes:
        c.restart(name, NEW)
    scatter(9)
    assert small_chunks() == 0
    c.upgrade()
    wait_until("the extents to shrink", 90, lambda: small_chunks() == 2 * SIZE // MIB)
    scatter(11)
    volume.check_without("sds2", returns_as=NEW)
    with c.opened("first", NEW) as snapshot:
        assert snapshot.pread(SIZE, 0) == volume.first


def test_the_disks_of_a_crashed_cluster_open_whole(cluster_of: Callable[[str], MixedCluster]) -> None:
    c = cluster_of("0.4.0")
    c.up(mdms=1, sdss=3)
    volume = Sealed(c)
    volume.change()
    c.control("kill", *c.nodes)
    for name in c.nodes:
        c.launch(name, NEW)
    volume.check()
    c.wait_in_sync()
    volume.wait_protected()
    c.upgrade()
    c.ashlar("pool", "set", "pool1", "--erasure-code", "off", "--compression", "off", "--force")
    wait_until("the last chunk to be unsealed", 60, lambda: c.ashlar("pool", "show", "pool1")["sealing"] == "off")
    volume.check()
    with c.opened("first") as snapshot:
        assert snapshot.pread(SIZE, 0) == volume.first


@pytest.mark.full
def test_no_disk_is_refused_after_a_downgrade(cluster_of: Callable[[str], MixedCluster]) -> None:
    """The release neither maintains nor removes the digests, checksums and bounds that the new daemons write."""
    c = cluster_of("0.4.0")
    c.up(mdms=1, sdss=3)
    volume = Sealed(c)
    servers = ("sds1", "sds2", "sds3")
    for build, verb in ((NEW, "kill"), (c.old, "kill"), (NEW, "kill"), (c.old, "stop"), (NEW, "stop")):
        volume.change()
        c.control(verb, *servers)
        for name in servers:
            c.launch(name, build)
        volume.check()
        c.wait_in_sync()
        wait_until("every disk to be open", 30, lambda: all(
            device["state"] == "up" for device in c.ashlar("device", "list")["devices"]))
