# SPDX-License-Identifier: MIT
"""The services of 0.3.0 continue through an upgrade: caches, three replicas, migration, targets and replication."""
import contextlib
import os
import random

import pytest
from mixed import NEW, json_paths, run, wait_until

from lib import iscsi, migration, replication
from lib.gateway import Session

MIB = 1 << 20
SIZE = 16 * MIB
HOSTS = ("iqn.2026-01.com.example:a", "iqn.2026-01.com.example:b")
LISTINGS = [("cache", "list"), ("target", "list"), ("target", "list-nodes"), ("volume", "list-migrations"),
            ("pool", "list"), ("status",)]


def write(c, name, build):
    """Changes part of a mapped volume, and returns all of it."""
    with c.opened(name, build) as disk:
        disk.pwrite(os.urandom(MIB), random.randrange(SIZE - MIB) // 512 * 512)
        disk.flush()
        return disk.pread(SIZE, 0)


def read(c, name, build):
    with c.opened(name, build) as disk:
        return disk.pread(SIZE, 0)


@contextlib.contextmanager
def throttled(c, name):
    """The policy `dynamic` limits a device only after it has seen application I/O."""
    with c.opened(name) as disk:
        disk.pread(SIZE, 0)
        with migration.reading(disk):
            yield


def wait_old_fields(c, command):
    """The new CLI prints every field of the old one. Transient entries, such as health reasons, must settle first."""
    def missing():
        before, new, after = (json_paths(c.ashlar(*command, build=build)) for build in (c.old, NEW, c.old))
        return before == after and [before - new]
    assert wait_until(f"a steady output of {command}", 30, missing) == [set()], command


def has_dirty_lines(ssd):
    """Whether the first table block of the first share lists a line (docs/internals/cache.md)."""
    with open(ssd, "rb") as f:
        f.seek(MIB + 4096)
        return any(any(f.read(512)[:504]) for _ in range(8))


class Caches:
    """A write-back cache in front of every disk of pool1, and a verified load on that pool."""

    def __init__(self, c):
        self.c = c
        self.ssds = {name: c.dir / f"{name}.ssd" for name, node in c.nodes.items() if node["kind"] == "sds"}
        c.ashlar("pool", "set", "pool1", "--media", "hdd")
        for sds, path in self.ssds.items():
            with open(path, "wb") as f:
                f.truncate(32 * MIB)
            c.ashlar("cache", "add", "--sds", sds, "--path", path, "--mode", "write-back", "--device", f"{sds}-d1")
        self.wait_active()
        c.volume("cached")
        self.client = ("--volume", "cached", "--state-dir", c.dir)

    def wait_active(self):
        wait_until("the caches", 30, lambda: {row["state"] for row in self.c.ashlar("cache", "list")["caches"]}
                   == {"active"})

    def crash_while_dirty(self):
        c = self.c
        load = c.spawn("load", c.old / "ashlar-load", *self.client, "--rw", "randwrite", "--qd", 32, "--verify",
                       "--runtime", 3600, "--ack-log", c.dir / "acks")
        wait_until("acknowledged writes", 30, lambda: (c.dir / "acks").exists()
                   and (c.dir / "acks").stat().st_size > 20_000)

        def paused_while_dirty():
            c.control("pause", "sds")
            return all(map(has_dirty_lines, self.ssds.values())) or c.control("resume", "sds")
        wait_until("dirty lines in every cache", 30, paused_while_dirty, 0.2)
        c.control("kill", "sds")
        load.kill()
        load.wait(60)
        assert all(map(has_dirty_lines, self.ssds.values()))

    def check(self):
        run(NEW / "ashlar-load", *self.client, "--check", self.c.dir / "acks", env=self.c.env)


class Reservation:
    """A published volume that the first of two hosts has reserved."""

    def __init__(self, c):
        self.c, self.data = c, bytes(512)
        c.ashlar("volume", "create", "lun", "--pool", "pool1", "--size", "16MiB")
        c.ashlar("target", "publish", "lun", "--protocol", "iscsi", "--insecure",
                 *(word for host in HOSTS for word in ("--initiator", host)))
        self.publication = c.ashlar("target", "show", "lun")
        with self.connect(0) as holder:
            assert holder.reserve_out(iscsi.REGISTER, 0, 7) == iscsi.GOOD
            assert holder.reserve_out(iscsi.RESERVE, 7, kind=iscsi.WRITE_EXCLUSIVE_REGISTRANTS) == iscsi.GOOD
            self.identity = self.identify(holder)

    def connect(self, host):
        return contextlib.closing(iscsi.connect(HOSTS[host], self.publication))

    @staticmethod
    def identify(session):
        """The serial number, the designators and the block sizes."""
        pages = [session.query(bytes([0x12, 1, page, 2, 0, 0]), 512) for page in (0x80, 0x83)]
        return pages, session.query(bytes([0x9e, 0x10, *bytes(11), 32, 0, 0]), 32)

    def check(self):
        with self.connect(0) as holder, self.connect(1) as other:
            assert (holder.read(0), holder.keys()) == (self.data, [7])
            self.data = os.urandom(512)
            assert (holder.write(0, self.data), other.write(0, bytes(512))) == (iscsi.GOOD, iscsi.CONFLICT)
            if self.c.ashlar("target", "show", "lun")["owner"] == self.publication["owner"]:  # ports differ by node
                assert self.identify(holder) == self.identity


def test_caches_migration_and_reservation(cluster_of):
    c = cluster_of("0.3.0")
    c.up(mdms=3, sdss=3, secure=True, options=("--replicas", 3, "--targets", 2))
    caches, reservation = Caches(c), Reservation(c)
    reservation.check()
    c.volume("moving")
    with c.opened("moving") as disk:
        disk.pwrite(os.urandom(SIZE), 0)
    migration.add_pool(c.dev, "--replicas", "3", "--pgs", "32")
    migration.set_pace(c.dev, "dynamic", "--quiet-ms", "60000", "--bandwidth", "1MiB")
    with throttled(c, "moving"):
        c.ashlar("volume", "migrate", "moving", "--pool", "pool2")
        wait_until("some progress", 40, lambda: migration.migrations(c.dev)[0]["percent"] > 5)
        c.ashlar("volume", "migrate", "moving", "--pause")
    expected = write(c, "moving", c.old)

    # No replica is complete without its cache. One server returns with the release, so both builds recover a table.
    caches.crash_while_dirty()
    for name, build in (("sds1", NEW), ("sds2", NEW), ("sds3", c.old)):
        c.launch(name, build)
    caches.check()
    c.ashlar("wait", "healthy")

    c.restart("mdm2", NEW)
    for leader in ("mdm2", "mdm1"):  # each release steers the migration, and the other applies its entries
        c.make_leader(leader)
        with throttled(c, "moving"):
            c.ashlar("volume", "migrate", "moving", "--resume")
            c.ashlar("volume", "migrate", "moving", "--pause")
        assert read(c, "moving", NEW) == expected
        expected = write(c, "moving", NEW)
    for name in ("sdt1", "sdt2"):
        c.restart(name, NEW)
        reservation.check()
    c.restart("sds1", c.old)  # the release opens a cache that the new build has used
    for name in ("tb1", "mdm1", "sds1", "sds3"):
        c.restart(name, NEW)
    c.upgrade()

    assert 0 < migration.migrations(c.dev)[0]["percent"] < 100
    for command in LISTINGS:
        wait_old_fields(c, command)
    migration.speed_up(c.dev)
    c.ashlar("volume", "migrate", "moving", "--resume", "--wait")
    assert c.ashlar("volume", "show", "moving")["pool"] == "pool2"
    caches.wait_active()
    c.ashlar("cache", "remove", "--sds", "sds3", "--path", caches.ssds["sds3"], "--wait")
    caches.ssds["sds3"].unlink()
    c.ashlar("wait", "healthy")
    for name in ("sds1", "sds2"):  # the drained disk alone has everything
        c.control("kill", name)
        wait_until(f"the failover from {name}", 30, lambda: c.ashlar("sds", "show", name)["state"] == "down"
                   and not c.ashlar("status")["failed_pgs"])
    caches.check()
    assert read(c, "moving", c.old) == expected
    reservation.check()


def upgrade_site(c):
    for name in c.nodes:
        c.control("stop", name)
        c.launch(name, NEW)
    c.upgrade()
    c.ashlar("wait", "healthy")


@pytest.mark.parametrize("first", ["main", pytest.param("dr", marks=pytest.mark.full)])
def test_replication_with_one_site_upgraded(cluster_of, first):
    main, dr = cluster_of("0.3.0"), cluster_of("0.3.0")
    for c in (main, dr):
        c.up(mdms=1, sdss=2, secure=True, options=("--sdr", 1))
    replication.pair(main.dev, dr.dev)
    main.volume("v")
    main.ashlar("replication", "create", "g", "--peer", "dr", "--volume", "v", "--rpo", "1h", "--keep", "9")

    def cycle(source, target):
        expected = write(source, "v", source.build["mdm1"])
        replication.sync(source.dev)
        target.ashlar("volume", "map", "v", "sdc1", "--read-only")
        assert read(target, "v", target.build["mdm1"]) == expected
        target.ashlar("volume", "unmap", "v", "sdc1")
        return expected

    def fail_over(source, target):
        source.ashlar("volume", "unmap", "v", "sdc1")
        source.ashlar("replication", "failover", "g", build=source.build["mdm1"])
        target.ashlar("volume", "map", "v", "sdc1")
        cycle(target, source)

    oldest = cycle(main, dr)
    point = replication.group(dr.dev)["points"][-1]
    upgraded, released = (main, dr) if first == "main" else (dr, main)
    upgrade_site(upgraded)
    link = replication.route(main.dev, "dr", dr.dev)[0]
    cycle(main, dr)
    assert link.bytes < 1.5 * MIB, "the release's recovery point is still a base"
    dr.ashlar("volume", "map", point["snapshots"][0], "sdc1", "--read-only")
    assert read(dr, point["snapshots"][0], NEW) == oldest
    dr.ashlar("volume", "unmap", point["snapshots"][0], "sdc1")
    for source, target in ((main, dr), (dr, main)):
        if source is upgraded:
            done = source.attempt("replication", "verify", "g", build=NEW)
            assert done.returncode and "cannot verify; update that cluster" in done.stderr, done.stderr
        fail_over(source, target)

    upgrade_site(released)
    cycle(main, dr)
    main.ashlar("replication", "verify", "g", "--wait", build=NEW)
    for c in (main, dr):
        for command in (("replication", "show", "g"), ("replication", "daemons"), ("peer", "list")):
            wait_old_fields(c, command)


def test_chart_history(cluster_of):
    c = cluster_of("0.3.0")
    c.up(mdms=1, sdss=2, options=("--gateway",))
    c.volume("v")

    def written():
        history = Session(c.dev).post("history", seconds=3600)
        points = [dict(zip(history["columns"], row)) for row in history["rows"]]
        return [point for point in points if point["writeIops"]]
    c.ashlar("mapping", "set", "--volume", "v", "--sdc", "sdc1", "--iops-limit", "50")
    load = c.spawn("load", c.old / "ashlar-load", "--volume", "v", "--state-dir", c.dir, "--rw", "randwrite",
                   "--runtime", 3600)
    before = wait_until("a complete point with writes", 60, lambda: written()[:-1], 0.5)[0]
    load.terminate()
    c.restart("gateway", NEW)
    after = written()[0]
    del before["age"]  # grows while the gateway restarts
    assert before.items() <= after.items() and after["degraded"] is None
