# SPDX-License-Identifier: MIT
"""Snapshots and backups during an outage, a rebalance and a lack of space."""
import random

import nbd
import pytest

from lib.rot import places
from lib.snapshots import KIB, MIB, assert_contents, attached, wait_merged, wait_space
from lib.topology import log
from lib.wait import wait_until

CYCLES = [pytest.param(12, id="short"), pytest.param(300, id="300", marks=pytest.mark.full),
          pytest.param(1000, id="1000", marks=pytest.mark.long_only)]
SIZE_MIB = 8


def layers(c):
    return sum(merge["layers"] for merge in c.ashlar("snapshot", "merges")["merges"])


def back_up(c, tmp_path, name, base):
    stream = tmp_path / f"{name}.stream"
    done = c.run("snapshot", "export", name, "--output", str(stream), *(["--from", base] if base else []))
    assert done.returncode == 0, done.stderr
    return stream


def cycle(c, tmp_path, cycles, still_unhealthy):
    """Creates and deletes snapshots between verified writes, then restores a backup chain. Returns the contents."""
    rng, model, streams, versions = random.Random(cycles), bytearray(SIZE_MIB * MIB), [], {}
    with attached(c, "v") as disk:
        model[:] = disk.pread(len(model), 0)
        base = None
        for number in range(1, cycles + 1):
            length = rng.choice((512, 4 * KIB, 16 * KIB))
            at = rng.randrange(0, len(model) - length, 512)
            if number % 10:
                model[at:at + length] = rng.randbytes(length)
                disk.pwrite(model[at:at + length], at)
            else:
                at -= at % MIB
                model[at:at + MIB] = bytes(MIB)
                disk.trim(MIB, at)
            c.ashlar("snapshot", "create", f"s{number}", "--volume", "v")
            if number > 1 and f"s{number - 1}" != base:
                c.ashlar("snapshot", "delete", f"s{number - 1}")
            for chunk in (at - at % MIB, rng.randrange(SIZE_MIB) * MIB):
                assert disk.pread(MIB, chunk) == model[chunk:chunk + MIB], f"cycle {number}"
            if number % (cycles // 4) == 0:
                assert still_unhealthy() and layers(c) < 256
                streams.append(back_up(c, tmp_path, f"s{number}", base))
                versions[f"r{len(streams)}"] = bytes(model)
                if base:
                    c.ashlar("snapshot", "delete", base)
                base = f"s{number}"
    wait_until("the emptied layers to go", 60, lambda: layers(c) <= 2)
    for name, stream in zip(versions, streams):
        c.ashlar("snapshot", "import", "restored", "--input", str(stream), "--name", name)
    assert {r["object"] for r in c.status()["reason_details"] if r["code"] == "UNMAP_PENDING"} <= {"volume:v"}
    expected = {"v": model, "restored": model, **versions}
    assert_contents(c, expected)
    assert still_unhealthy()
    return expected


def prepare(c):
    """The volume has a layer with data from before the trouble."""
    c.ashlar("volume", "create", "v", "--size", f"{SIZE_MIB}MiB")
    with attached(c, "v") as disk:
        disk.pwrite(b"a" * SIZE_MIB * MIB, 0)
        c.ashlar("snapshot", "create", "before", "--volume", "v")
        disk.pwrite(b"b" * MIB, 0)


@pytest.mark.parametrize("cycles", CYCLES)
def test_snapshots_and_backups_with_a_server_down(make_cluster, tmp_path, cycles):
    c = make_cluster("--mdm", "1", "--sds", "2", "--pgs", "16", "--device-size", "1GiB")
    prepare(c)
    c.control("kill", "sds2")
    c.wait_down("sds2")
    c.ashlar("snapshot", "delete", "before")
    expected = cycle(c, tmp_path, cycles, lambda: c.status()["degraded_pgs"] == 16)

    c.control("start", "sds2")
    c.wait_in_sync()
    wait_merged(c)
    c.control("stop", "sds1")
    c.wait_down("sds1")
    assert_contents(c, expected)


@pytest.mark.full
@pytest.mark.parametrize("cycles", CYCLES)
def test_snapshots_and_backups_during_a_rebalance(make_cluster, tmp_path, cycles):
    c = make_cluster("--mdm", "1", "--sds", "3", "--pgs", "16", "--device-size", "8GiB")
    prepare(c)
    filler_mib = max(64, cycles)
    c.ashlar("volume", "create", "filler", "--size", f"{filler_mib}MiB")
    c.ashlar("pool", "set-rebalance-policy", "pool1", "--policy", "unlimited")
    turnstile = c.turnstile("rebalance")
    with attached(c, "filler") as disk:
        for chunk in range(filler_mib):
            disk.zero(MIB, chunk * MIB, nbd.CMD_FLAG_NO_HOLE)
    c.ashlar("device", "remove", "sds3-d1")

    def draining():
        turnstile.admit(2)
        return any(work["kind"] != "rebuild" for work in c.ashlar("rebuild", "list")["work"])
    wait_until("the rebalance to begin", 30, draining)
    c.ashlar("snapshot", "delete", "before")
    expected = cycle(c, tmp_path, cycles, draining)

    turnstile.open()
    wait_until("the device to be drained", 120, lambda: len(c.ashlar("device", "list")["devices"]) == 2)
    wait_merged(c)
    assert_contents(c, expected)


@pytest.mark.full
def test_stale_replica_keeps_its_data_while_layers_are_retired(make_cluster):
    c = make_cluster("--mdm", "1", "--sds", "2", "--pgs", "16", "--device-size", "256MiB")
    prepare(c)
    c.control("stop", "sds2")
    c.wait_down("sds2")
    c.ashlar("snapshot", "delete", "before")
    c.ashlar("volume", "map", "v", "sdc1")
    for _ in range(5):
        c.ashlar("snapshot", "create", "s", "--volume", "v")
        c.ashlar("snapshot", "delete", "s")
    c.ashlar("volume", "unmap", "v", "sdc1")
    wait_until("the new layers to go", 60, lambda: layers(c) == 2)
    c.control("kill", "sds1")
    c.wait_down("sds1")
    c.control("start", "sds2")
    wait_until("the stale replicas to be activated", 60,
               lambda: c.run("sds", "remove", "sds1", "--force", "--accept-data-loss").returncode == 0)
    assert_contents(c, {"v": b"b" * MIB + b"a" * (SIZE_MIB - 1) * MIB})


@pytest.mark.full
def test_discarding_under_a_snapshot_works_in_a_full_pool(make_cluster):
    c = make_cluster("--mdm", "1", "--sds", "2", "--pgs", "16", "--device-size", "256MiB")
    for name in ("v", "filler"):
        c.ashlar("volume", "create", name, "--size", "120MiB")
    with attached(c, "v") as disk, attached(c, "filler") as filler:
        for chunk in range(120):
            disk.pwrite(b"a" * MIB, chunk * MIB)
        c.ashlar("snapshot", "create", "s", "--volume", "v")
        with pytest.raises(nbd.Error, match="No space"):
            for chunk in range(120):
                filler.pwrite(b"f" * MIB, chunk * MIB)
        wait_space(c, "pool", "pool1", used=120 + chunk)
        disk.trim(120 * MIB, 0)
        with pytest.raises(nbd.Error, match="No space"):
            disk.pwrite(b"b" * 4096, 0)
        advice = wait_until("the advice", 30,
                            lambda: [r["message"] for r in c.status()["reason_details"] if r["code"] == "POOL_FULL"])
    assert "delete snapshots" in advice[0]
    c.control("kill", "sds")
    c.control("start", "sds")
    c.wait_in_sync()
    wait_space(c, "pool", "pool1", used=120 + chunk)
    assert_contents(c, {"v": bytes(120 * MIB), "s": b"a" * 120 * MIB})
    c.ashlar("snapshot", "delete", "s")
    wait_space(c, "pool", "pool1", used=chunk)


@pytest.mark.full
def test_policy_repeats_a_missed_slot(make_cluster):
    c = make_cluster("--mdm", "1", "--sds", "2", "--pgs", "16")
    c.volume("v", "1MiB")
    c.ashlar("snapshot-policy", "create", "p", "--every", "40s", "--keep", "3")
    c.control("stop", "sds")
    c.ashlar("snapshot-policy", "add-volume", "p", "v")

    def policy():
        return c.ashlar("snapshot-policy", "show", "p")
    wait_until("a slot to be missed", 60, lambda: policy()["failures"])
    c.control("start", "sds")
    wait_until("the snapshot", 60, lambda: policy()["snapshots"])
    (snapshot,) = c.ashlar("snapshot", "list")["snapshots"]
    assert snapshot["created_unix_s"] % 40 >= 8, "that was the next slot"
    assert "SNAPSHOT_POLICY_FAILING" not in [reason["code"] for reason in c.status()["reason_details"]]


@pytest.mark.parametrize("returns", (True, False))
def test_a_merge_copies_no_data_while_the_other_replica_is_in_maintenance(make_cluster, returns):
    """That replica has the data in another layer, and could not repair the copy."""
    c = make_cluster("--mdm", 1, "--sds", 2, "--pgs", 16, "--device-size", "256MiB")
    c.ashlar("pool", "set", "pool1", "--rebuild-grace", 1)  # also the pause after a failure
    prepare(c)
    spare = c.ashlar("pool", "show", "pool1")["free_bytes"]
    c.ashlar("volume", "create", "filler", "--size", (spare // (8 * MIB) - 2) * 8 * MIB, "--thick")
    disk, block = c.ashlar("device", "show", "sds1-d1")["path"], b"only in the newer layer"
    with attached(c, "v") as volume:
        volume.pwrite(block.ljust(MIB, b"b"), 0)
    c.ashlar("sds", "enter-maintenance", "sds2", "--wait")
    before = places(disk, block)
    c.ashlar("snapshot", "delete", "before", "--purge")
    wait_until("the merge to wait", 30, lambda: "event=merge_awaits_replica" in log(c, "sds1"))
    assert places(disk, block) == before and len(before) == 1
    merge, = wait_until("the reason", 30, lambda: [m for m in c.ashlar("snapshot", "merges")["merges"]
                                                   if "`ashlar sds exit-maintenance sds2`" in (m["reason"] or "")])
    assert merge["state"] == "waiting"
    if not returns:
        c.control("kill", "sds2")
    c.ashlar("sds", "exit-maintenance", "sds2")
    if not returns:
        wait_until("the space", 30, lambda: not any(m["bytes_left"] for m in c.ashlar("snapshot", "merges")["merges"]))
        c.control("start", "sds2")
    wait_merged(c)
    assert_contents(c, {"v": block.ljust(MIB, b"b") + b"a" * (SIZE_MIB - 1) * MIB})
