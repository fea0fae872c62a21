# SPDX-License-Identifier: MIT
"""A slow disk in a pool of three servers with three replicas, where it cannot be evicted."""
import errno
import json
import pathlib
from collections.abc import Callable

import nbd
import pytest

from lib.cluster import DevCluster
from lib.drills import QUICK
from lib.gateway import Api, metric
from lib.load import Load, Program
from lib.mdm_faults import elect_a_leader_with_a_wrong_clock, restore_the_mdm
from lib.native_api import Native
from lib.rot import places, rot
from lib.sideline import advice, sidelined
from lib.snapshots import MIB, attached, refused
from lib.wait import wait_until

PGS = 16
SHAPE = ("--sds", "3", "--replicas", "3", "--pgs", str(PGS), "--device-size", "256MiB")
MakeCluster = Callable[..., DevCluster]


def pool(c: DevCluster) -> dict:
    return c.ashlar("pool", "show", "pool1")


def wait_sidelined(c: DevCluster) -> None:
    """The other two servers have every PG in sync, and the slow disk has none."""
    def is_settled() -> bool:
        done = c.run("device", "list", "--json")
        copies = [device["copies"] for device in json.loads(done.stdout)["devices"]] if not done.returncode else []
        return copies == [0, PGS, PGS] and pool(c).items() >= {"sidelined_pgs": PGS, "building_pgs": 0}.items()
    wait_until("the replicas of the slow disk to be dropped", 40, is_settled)


def check_reports(c: DevCluster) -> None:
    api, native = Api(c), Native(c)
    assert c.status()["health"] == "degraded"
    device, = sidelined(c)
    assert device.items() >= {"name": "sds1-d1", "state": "up", "sideline_cause": "device"}.items()
    assert [e["object"] for e in c.ashlar("event", "list", "--code", "SIDELINE_BEGUN")["events"]] == ["device:sds1-d1"]
    wait_until("the metric", 20, lambda: metric(api, "pool_sidelined_pgs", pool="pool1") == PGS)
    assert [metric(api, "device_sidelined", sds=name) for name in ("sds1", "sds2")] == [1, 0]
    shown = native.named("/devices", "sds1-d1")
    assert shown["sideline"] == "active" and shown["sideline_times"] >= 10 and shown["sideline_trial_unix_s"]
    wait_until("the alert", 20, lambda: "Device sds1-d1 is sidelined as slow" in str(native.all("/alerts")))
    assert "is sidelined" in refused(c, "drill", "run", "sds", "sds2", *QUICK, "--detach")


def lose_a_second_server(c: DevCluster) -> None:
    c.control("kill", "sds2")
    c.wait_down("sds2")
    c.ashlar("security", "rotate", "--no-wait")
    wait_until("the sidelined replicas to return", 60, lambda: not pool(c)["last_replica_pgs"])
    c.control("start", "sds2")


def crash_all_servers(c: DevCluster) -> None:
    c.control("kill", "sds", "mdm")
    c.control("start", "sds", "mdm")
    wait_until("a leader", 30, c.leader)


def fill_the_pool_and_rot(c: DevCluster) -> None:
    block = b"written while sidelined; 32 byte" * 128
    c.ashlar("volume", "create", "fill", "--size", "1GiB")
    with attached(c, "fill") as disk:
        disk.pwrite(block, 0, nbd.CMD_FLAG_FUA)
        with pytest.raises(nbd.Error) as failure:
            for at in range(MIB, disk.get_size(), MIB):
                disk.pwrite(b"x" * 4096, at)
        assert failure.value.errnum == errno.ENOSPC
        path = c.ashlar("device", "show", "sds2-d1")["path"]
        assert (found := places(path, block))
        rot(path, found)
        assert disk.pread(4096, 0) == block


@pytest.mark.full
def test_a_sideline_outlasts_other_faults(make_cluster: MakeCluster, tmp_path: pathlib.Path) -> None:
    """The disk is repaired as soon as it is sidelined, so that resyncs are quick. Its trial is an hour away."""
    c = make_cluster(*SHAPE, "--secure", "--gateway", "--breakable", "sds1")
    c.ashlar("pool", "set", "pool1", "--sideline-retry", "1h")
    c.volume("v", "32MiB")
    c.ashlar("mapping", "set", "--volume", "v", "--sdc", "sdc1", "--iops-limit", "400")
    load = Load(c, "v", 1)
    c.control("disk", "slow", "sds1")
    wait_sidelined(c)
    c.control("disk", "well", "sds1")
    check_reports(c)
    for fault in lose_a_second_server, elect_a_leader_with_a_wrong_clock, crash_all_servers:
        fault(c)
        wait_sidelined(c)
        load.progress(f"I/O after {fault.__name__}")
    load.end()
    wait_until("the rotation to end", 60, lambda: not c.ashlar("security", "status")["pending"])
    c.ashlar("mdm", "backup", tmp_path / "backup")
    restore_the_mdm(c, tmp_path / "backup")
    wait_sidelined(c)
    fill_the_pool_and_rot(c)
    c.ashlar(*advice(c.status()))
    c.wait_in_sync()
    assert not sidelined(c)


@pytest.mark.long_only
def test_the_advice_for_a_slow_cache_ssd_ends_the_sideline(make_cluster: MakeCluster) -> None:
    """Each server's second disk becomes the read cache of its first."""
    c = make_cluster(*SHAPE, "--mdm", "1", "--devices", "2", "--breakable", "all")
    ssds = {sds: c.ashlar("device", "show", f"{sds}-d2")["path"] for sds in ("sds1", "sds2", "sds3")}
    for sds, path in ssds.items():
        c.ashlar("device", "remove", f"{sds}-d2", "--wait")
        add = ("cache", "add", "--sds", sds, "--path", path, "--mode", "read", "--device", f"{sds}-d1", "--force")
        wait_until("the disk to be closed", 20, lambda args=add: not c.run(*args).returncode)
    c.volume("v", "32MiB")
    filled = c.run("--volume", "v", "--fill", "--rw", "randread", "--runtime", "5", program="ashlar-load")
    assert filled.returncode == 0, filled.stderr
    reader = Program([f"{c.bin}/ashlar-load", "--volume", "v", "--rw", "randread", "--qd", "16", "--runtime", "600"],
                     env=c.env)
    c.servers.append(reader)
    c.control("disk", "slow", ssds["sds1"])
    device, = wait_until("the sideline", 60, lambda: sidelined(c))
    assert device.items() >= {"name": "sds1-d1", "sideline_cause": "cache"}.items()
    command = advice(c.status())
    assert command[:2] == ["cache", "remove"]
    c.ashlar(*command)
    wait_until("the sideline to end", 20, lambda: not sidelined(c))
    c.wait_in_sync()
    assert "times slower" not in str(c.status()["reasons"])
    reader.stop()


def test_sidelining_is_a_pool_setting(cluster: DevCluster) -> None:
    c = cluster
    assert pool(c).items() >= {"sideline": "replicas", "sideline_retry_seconds": 60, "sidelined_pgs": 0}.items()
    c.ashlar("pool", "set", "pool1", "--sideline", "off", "--sideline-retry", "5m")
    assert pool(c).items() >= {"sideline": "off", "sideline_retry_seconds": 300}.items()
    c.ashlar("pool", "set", "pool1", "--sideline", "replicas")
    assert pool(c).items() >= {"sideline": "replicas", "sideline_retry_seconds": 300}.items()
    assert "replicas" in refused(c, "pool", "set", "pool1", "--sideline", "always")
    assert "5 to 3600 s" in refused(c, "pool", "set", "pool1", "--sideline-retry", "2h")
    assert "not evicted or sidelined" in refused(c, "device", "readmit", "sds1-d1")
