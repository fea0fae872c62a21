# SPDX-License-Identifier: MIT
"""The primaries' background work where servers, space or gains are scarce."""
import os
import pathlib
import subprocess

import pytest

from lib import sealing
from lib.labels import wait_outdated
from lib.sealing import MakeCluster, create, mixed, noise, sealed, start, wait_protected, wait_shown, without
from lib.snapshots import MIB, contents
from lib.wait import wait_until

PARITY = ("--erasure-code", "2+1")


@pytest.mark.ci
def test_a_seal_that_gains_nothing_is_skipped_until_the_code_changes(make_cluster: MakeCluster) -> None:
    c = start(make_cluster, sds=3, replicas=2, code=("--compression", "zstd"))
    data = create(c, "v", noise(4) + mixed(4))
    done = c.run("volume", "seal", "v", "--wait")
    assert not done.returncode and " 0 chunks left" not in done.stderr, done.stderr
    wait_shown(c, "half to be sealed", lambda s: s["sealed_chunks"] == 4 and not s["due_chunks"])
    c.ashlar("pool", "set", "pool1", *PARITY)
    assert sealing.seal(c, "v")["sealed_chunks"] == 8
    c.ashlar("pool", "set", "pool1", "--erasure-code", "off")
    wait_shown(c, "that half to be mirrored again", lambda s: (s["sealed_chunks"], s["hot_bytes"]) == (4, 4 * MIB))
    assert contents(c, "v") == data


@pytest.mark.ci
def test_without_a_spare_server_a_repair_narrows_the_code(make_cluster: MakeCluster) -> None:
    c = start(make_cluster, sds=6)
    data = sealed(c, "v", noise(8))
    c.control("kill", "sds1")
    c.ashlar("pool", "set", "pool1", "--rebuild-grace", 1)
    wait_shown(c, "the code 3+2",
               lambda s: s["sealed_chunks"] == 8 and s["shard_percent"] > 165 and not s["degraded_chunks"])
    c.wait_in_sync()
    c.ashlar("pool", "set", "pool1", "--rebuild-grace", 3600)
    with sealing.reader(c, "v") as read:
        c.control("kill", "sds2", "sds3")
        assert read() == data
    c.control("start", "sds1", "sds2", "sds3")
    wait_shown(c, "the code 4+2", lambda s: s["shard_percent"] < 155 and not s["degraded_chunks"])


@pytest.mark.full
def test_a_pool_whose_mirrors_barely_fit_is_unsealed(make_cluster: MakeCluster) -> None:
    c = start(make_cluster, "--device-size", "256MiB", sds=3, replicas=2, code=PARITY)
    data = sealed(c, "v", noise(int(0.9 * sealing.shown(c)["usable_bytes"] / MIB)))
    c.ashlar("pool", "set", "pool1", *sealing.OFF)
    sealing.wait_unsealed(c)
    assert contents(c, "v") == data


@pytest.mark.full
def test_shards_missing_after_a_rollback_are_rebuilt(make_cluster: MakeCluster, tmp_path: pathlib.Path) -> None:
    c = start(make_cluster, "--gateway", sds=3, replicas=2, code=PARITY)
    disk, image = os.path.join(c.dir, "sds1", "dev1.img"), tmp_path / "old.img"
    subprocess.run(["cp", "--sparse=always", disk, image], check=True)
    data = sealed(c, "v", noise(64))
    wait_outdated(c, {"sds1-d1": image})
    c.control("stop", "sds1")
    c.wait_down("sds1")
    os.rename(image, disk)
    c.control("start", "sds1")
    wait_until("the refusal", 30, lambda: "DEVICE_ROLLED_BACK" in sealing.reasons(c))
    c.ashlar("device", "accept-rollback", "sds1-d1")
    c.ashlar("wait", "healthy", "--timeout", 60, timeout=80)
    with sealing.reader(c, "v") as read:
        c.control("kill", "sds2")
        assert read() == data


@pytest.mark.full
def test_servers_with_two_reactors(make_cluster: MakeCluster) -> None:
    c = start(make_cluster, "--devices", 2, "--reactors", 2, sds=4, replicas=2, code=PARITY)
    data = sealed(c, "v", mixed(32))
    c.ashlar("pool", "set", "pool1", "--rebuild-grace", 1)
    with without(c, "sds4"):
        wait_protected(c)
    c.ashlar("pool", "set", "pool1", *sealing.OFF)
    sealing.wait_unsealed(c)
    sealing.wait_raw(c, 2 * len(data))
    assert contents(c, "v") == data
