# SPDX-License-Identifier: MIT
"""PG growth and migration while targets, replication, transfers and caches use the volume."""
import concurrent.futures
import os
import random
import subprocess

import pytest

from lib import iscsi
from lib.load import Load
from lib.migration import add_pool, grow, migrate, migrations, start_partly, wait_moved
from lib.replication import pair, sync, write
from lib.snapshots import MIB, assert_contents, contents
from lib.wait import wait_until

pytestmark = pytest.mark.full

SMALL = ("--mdm", "1", "--sds", "3", "--pgs", "16", "--device-size", "512MiB")
HOSTS = ["iqn.2026-01.test:a", "iqn.2026-01.test:b"]


def test_a_published_volume_takes_its_reservations_along(make_cluster):
    c = make_cluster(*SMALL, "--targets", "2")
    c.ashlar("volume", "create", "v", "--size", "16MiB")
    add_pool(c, "--pgs", "32")
    pub = c.ashlar("target", "publish", "v", "--protocol", "iscsi", "--initiator", HOSTS[0], "--initiator", HOSTS[1],
                   "--insecure")
    holder, data = iscsi.connect(HOSTS[0], pub), os.urandom(4 * MIB)
    assert holder.reserve_out(iscsi.REGISTER, 0, 1) == iscsi.GOOD
    assert holder.reserve_out(iscsi.RESERVE, 1, kind=iscsi.WRITE_EXCLUSIVE_REGISTRANTS) == iscsi.GOOD
    assert holder.write(0, data) == iscsi.GOOD
    migrate(c, "v", "pool2")
    assert migrations(c) == []
    wait_moved(c, "v", "pool2", "pool1")
    assert c.ashlar("pool", "show", "pool1")["provisioned_bytes"] == 0
    grow(c, "pool2", 64)
    assert holder.read(0, len(data) // 512) == data

    owner = c.ashlar("target", "show", "v")["owner"]
    c.control("kill", owner)
    wait_until("the takeover", 60, lambda: c.ashlar("target", "show", "v")["owner"] != owner)
    other = iscsi.connect(HOSTS[1], pub)
    assert other.keys() == [1] and other.write(0, bytes(512)) == iscsi.CONFLICT
    assert other.read(0, len(data) // 512) == data


def scatter(c, volume, rng):
    write(c, volume, *[(rng.randrange(32 * 256) * 4096, rng.randbytes(4096)) for _ in range(20)])


def during(change, work):
    """Repeats work() until change() has ended, and once more."""
    with concurrent.futures.ThreadPoolExecutor(1) as threads:
        changing = threads.submit(change)
        while not changing.done():
            work()
        changing.result()
    work()


def test_replication_continues_while_both_sites_migrate_and_grow(make_cluster):
    main, dr = (make_cluster(*SMALL, "--sdr", "1") for _ in range(2))
    pair(main, dr)
    rng = random.Random(1)
    main.ashlar("volume", "create", "v", "--size", "32MiB")
    write(main, "v", (0, rng.randbytes(8 * MIB)))
    main.ashlar("replication", "create", "g", "--peer", "dr", "--rpo", "1h", "--volume", "v")
    sync(main)

    def regroup():
        for c in (main, dr):
            add_pool(c, "--pgs", "32")
            c.ashlar("volume", "migrate", "v", "--pool", "pool2")
            grow(c, "pool2", 64)
        for c in (main, dr):
            wait_moved(c, "v", "pool2", "pool1")

    def cycle():
        scatter(main, "v", rng)
        sync(main)
    during(regroup, cycle)
    dr.ashlar("volume", "migrate", "v", "--pool", "pool1")
    main.ashlar("replication", "failover", "g")
    assert_contents(dr, {"v": contents(main, "v")})
    scatter(dr, "v", rng)
    sync(dr)
    wait_moved(dr, "v", "pool1", "pool2")
    assert_contents(main, {"v": contents(dr, "v")})


def test_incremental_backups_continue(make_cluster, tmp_path):
    c = make_cluster(*SMALL)
    rng, taken = random.Random(2), []
    c.ashlar("volume", "create", "v", "--size", "32MiB")
    write(c, "v", (0, rng.randbytes(8 * MIB)))
    add_pool(c, "--pgs", "32")

    def back_up():
        name, stream = f"s{len(taken)}", tmp_path / f"stream{len(taken)}"
        scatter(c, "v", rng)
        c.ashlar("snapshot", "create", name, "--volume", "v")
        for args in (("export", name, "--output", stream, *(("--from", taken[-1]) if taken else ())),
                     ("import", "restored", "--input", stream, "--name", f"r-{name}",
                      *(() if taken else ("--pool", "pool1")))):
            subprocess.run([f"{c.bin}/ashlar", "snapshot", *args], env=c.env, check=True, timeout=60)
        taken.append(name)

    def regroup():
        c.ashlar("volume", "migrate", "restored", "--pool", "pool2")
        c.ashlar("volume", "migrate", "v", "--pool", "pool2")
        grow(c, "pool1", 64)
        for volume in ("v", "restored"):
            wait_moved(c, volume, "pool2", "pool1")
    back_up()
    during(regroup, back_up)
    assert_contents(c, {"restored": contents(c, "v")})


def test_a_volume_leaves_a_write_back_cache_and_returns(make_cluster, tmp_path):
    c = make_cluster(*SMALL)
    c.volume("v", "64MiB")
    for device in c.ashlar("device", "list")["devices"]:
        c.ashlar("device", "set", device["name"], "--media", "hdd")
        with open(tmp_path / device["sds"], "wb") as f:
            f.truncate(64 * MIB)
        c.ashlar("cache", "add", "--sds", device["sds"], "--path", tmp_path / device["sds"], "--mode", "write-back")
    add_pool(c, "--pgs", "32")
    load = Load(c, "v", 5, qd="4")
    for target, source in (("pool2", "pool1"), ("pool1", "pool2")):
        with start_partly(c, "v", target):
            load.progress("I/O during the migration")
        wait_moved(c, "v", target, source)
    load.end()
