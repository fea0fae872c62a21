# SPDX-License-Identifier: MIT
"""Servers are lost soon after a restart of the whole cluster, before the replicas have been compared."""
import nbd
import pytest

from lib.clock import DAY, FakeClock
from lib.replication import restore
from lib.site import MIB, PIECE, Site
from lib.snapshots import wait_merged


def pool(s):
    return s.ashlar("pool", "show", "pool1")


def make_site(make_cluster, replicas, chunks, *options):
    """The comparison of replicas waits at the turnstile `comparison`."""
    s = Site(make_cluster, "--replicas", str(replicas), "--device-size", "8GiB", *options)
    s.comparison = s.c.turnstile("rebuild")
    s.create("dirty", chunks)
    return s


def take_down(s, how):
    if how == "crash":
        s.control("kill", "all")
    else:
        s.ashlar("system", "shutdown")
        s.control("stop", "sds")
        s.control("stop", "mdm")


def verify_without(s, *servers):
    for name in servers:
        s.c.wait_down(name)
    assert pool(s)["failed_pgs"] == 0
    s.verify()
    s.write()
    s.verify()


def wait_protected(s):
    """A late replica catches up in the first steps of its comparison."""
    return s.comparison.admit_until("every replica to count", lambda: (
        not (p := pool(s))["failed_pgs"] and p["comparing_pgs"] == p["degraded_pgs"] and p), 4)


@pytest.mark.parametrize("how, replicas, chunks", [
    ("crash", 3, 256),
    pytest.param("shutdown", 3, 256, marks=pytest.mark.ci),
    *(pytest.param(how, replicas, 4096, marks=pytest.mark.full)
      for how in ("crash", "shutdown") for replicas in (2, 3))])
def test_one_returned_replica_has_every_write(make_cluster, how, replicas, chunks):
    s = make_site(make_cluster, replicas, chunks, "--pgs", str(chunks // 32 if chunks > 256 else 32))
    lost = ("sds1", "sds2")[:replicas - 1]
    with s.opened("dirty") as disk:
        take_down(s, how)
        writes = []
        for chunk in range(0, chunks, chunks // 128):
            s.contents["dirty"][chunk] = data = s.random.randbytes(PIECE)
            writes.append(disk.aio_pwrite(nbd.Buffer.from_bytearray(bytearray(data)), chunk * MIB))
        s.control("start", "all")
        while disk.aio_in_flight():
            disk.poll(-1)
        assert all(map(disk.aio_command_completed, writes))
        disk.flush()
        assert wait_protected(s)["comparing_pgs"]
        s.control("kill", *lost)
    verify_without(s, *lost)


@pytest.mark.ci
def test_a_late_replica_counts_before_its_comparison(make_cluster):
    s = make_site(make_cluster, 3, 512, "--secure")
    take_down(s, "crash")
    s.control("start", "mdm", "sds1", "sds2")
    s.write("dirty", step=63)
    s.control("start", "sds3")
    assert wait_protected(s)["comparing_pgs"]
    assert "being compared after a restart" in " ".join(s.c.status()["reasons"])
    s.control("kill", "sds1", "sds2")
    verify_without(s, "sds1", "sds2")


@pytest.mark.full
def test_a_second_outage_and_a_lost_mdm_cost_no_protection(make_cluster):
    s = make_site(make_cluster, 3, 512, "--mdm", "3", "--devices", "2", "--reactors", "2")
    for step in (7, 11):
        take_down(s, "crash")
        s.control("start", "all")
        s.write("dirty", step=step)
        assert wait_protected(s)["comparing_pgs"]
    s.control("kill", "mdm1", "sds1")
    s.write("dirty", step=13)
    s.c.wait_down("sds1")
    assert s.ashlar("rebuild", "what-if", "--sds", "sds2")["unavailable_pgs"] == 0
    s.control("kill", "sds2")
    verify_without(s, "sds1", "sds2")


@pytest.mark.full
def test_a_late_replica_gets_clones_and_range_discards(make_cluster):
    s = make_site(make_cluster, 3, 512)
    s.ashlar("snapshot", "create", "old", "--volume", "dirty")
    s.write("dirty", step=3)
    s.ashlar("snapshot", "delete", "old")
    wait_merged(s.c)
    s.ashlar("snapshot", "create", "newer", "--volume", "dirty")
    s.write("dirty", step=255)
    take_down(s, "crash")
    s.control("start", "mdm", "sds1", "sds2")
    s.ashlar("snapshot", "delete", "newer")
    s.write("dirty", step=63)
    s.ashlar("volume", "clone", "dirty", "clone")
    s.ashlar("volume", "map", "--volume", "clone", "--sdc", "sdc1")
    s.contents["clone"] = list(s.contents["dirty"])
    s.write("clone", step=61)
    with s.opened("v") as disk:
        disk.trim(64 * MIB, 0)
        disk.flush()
    s.contents["v"] = [bytes(PIECE)] * 64
    s.control("start", "sds3")
    assert wait_protected(s)["comparing_pgs"]
    s.control("kill", "sds1", "sds2")
    verify_without(s, "sds1", "sds2")


@pytest.mark.full
def test_a_pending_rotation_and_a_wrong_clock(make_cluster, tmp_path):
    s = make_site(make_cluster, 3, 512, "--secure")
    s.ashlar("security", "rotate", "--no-wait")  # it waits for devcluster's offline credentials
    take_down(s, "crash")
    s.control("start", "mdm", "sds1", "sds2")
    s.write("dirty", step=63)
    with FakeClock(tmp_path / "clock", 3 * DAY).active():
        s.control("start", "sds3")
    assert wait_protected(s)["comparing_pgs"]
    assert s.ashlar("security", "status")["pending"]
    s.control("kill", "sds1", "sds2")
    verify_without(s, "sds1", "sds2")


@pytest.mark.full
def test_a_restored_mdm_does_not_promote_a_replica_dropped_since(make_cluster, tmp_path):
    s = make_site(make_cluster, 3, 512, "--secure")
    take_down(s, "crash")
    s.control("start", "all")
    s.write("dirty", step=63)
    assert wait_protected(s)["comparing_pgs"]
    s.ashlar("mdm", "backup", str(tmp_path / "backup"))
    s.control("kill", "sds3")
    s.write("dirty", step=5)
    s.control("kill", "mdm")
    s.control("start", "sds3")
    restore(s.c, tmp_path / "backup", secure=True)
    s.verify()
    s.comparison.open()
    s.verify_without("sds1", "sds2")


@pytest.mark.full
def test_a_full_pool(make_cluster):
    s = make_site(make_cluster, 3, 64, "--secure", "--device-size", "512MiB")
    s.c.volume("filler", "1GiB")
    with s.opened("filler") as disk, pytest.raises(nbd.Error, match="ENOSPC"):
        for chunk in range(1024):
            disk.pwrite(b"f" * PIECE, chunk * MIB)
    take_down(s, "crash")
    s.control("start", "all")
    s.write("dirty", step=3)
    assert wait_protected(s)["comparing_pgs"]
    s.control("kill", "sds1", "sds2")
    verify_without(s, "sds1", "sds2")
