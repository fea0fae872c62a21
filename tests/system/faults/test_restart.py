# SPDX-License-Identifier: MIT
"""Servers are lost soon after a restart of the whole cluster, before the replicas have been compared."""
import nbd
import pytest

from lib.site import MIB, PIECE, Site
from lib.wait import wait_until


def pool(s):
    return s.ashlar("pool", "show", "pool1")


def make_site(make_cluster, replicas, chunks, *options):
    """The policy holds back the comparison of every third replica for minutes."""
    s = Site(make_cluster, "--replicas", str(replicas), "--device-size", "8GiB", *options)
    s.ashlar("pool", "set-rebuild-policy", "pool1", "--policy", "favor-app", "--bandwidth", "128KiB/s")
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
    return wait_until("every replica to count", 60, lambda: (
        not (p := pool(s))["failed_pgs"] and p["comparing_pgs"] == p["degraded_pgs"] and p))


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
        comparing = wait_protected(s)["comparing_pgs"]
        s.control("kill", *lost)
    print("PGs still being compared:", comparing)
    assert replicas == 2 or comparing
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
