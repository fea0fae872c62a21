# SPDX-License-Identifier: MIT
"""A thin volume that outgrows what a drill leaves of its pool, faster than the MDM reacts."""
import concurrent.futures
import os
import subprocess

import pytest

from lib import sealing
from lib.cluster import DevCluster
from lib.drills import QUICK, reach, verdict
from lib.env import BIN, DEVCLUSTER
from lib.sealing import MIB, MakeCluster
from lib.wait import wait_until

CHUNK = sealing.noise(1)
STORED_MIB = 16


def start(make_cluster: MakeCluster, mdms: int = 1, *options: str) -> DevCluster:
    c = make_cluster("--mdm", mdms, "--sds", "3", "--device-size", "256MiB", "--pgs", "32", *options)
    sealing.unpace(c)
    c.ashlar("pool", "set", "pool1", "--rebuild-grace", "1")
    c.ashlar("volume", "create", "thin", "--size", "1GiB")
    sealing.write(c, "thin", CHUNK * STORED_MIB)
    return c


def usable_mib(c: DevCluster) -> int:
    return int(sealing.shown(c)["usable_bytes"]) // MIB


def full_reasons(c: DevCluster) -> list[str]:
    return [reason["message"] for reason in c.status()["reason_details"] if reason["code"] == "POOL_FULL"]


def outgrow(c: DevCluster, whole_mib: int) -> None:
    """Fills 85% of the whole pool, which the two SDSs that remain cannot hold."""
    reach(c, "rebuilt")
    wanted_mib = whole_mib * 85 // 100
    wait_until("the pool to shrink", 60, lambda: usable_mib(c) < wanted_mib)
    sealing.write(c, "thin", CHUNK * (wanted_mib - STORED_MIB), STORED_MIB * MIB)
    assert "nearly full" in verdict(c)["abort_reason"]


@pytest.mark.full
@pytest.mark.parametrize("target", [("sds", "sds1"), ("device", "sds1-d1")], ids=lambda target: target[0])
def test_writes_wait_for_the_target_of_a_built_in_drill(make_cluster: MakeCluster, target: tuple[str, str]) -> None:
    c = start(make_cluster)
    whole_mib = usable_mib(c)
    c.ashlar("drill", "run", *target, *QUICK, "--outage", "1h", "--detach")
    outgrow(c, whole_mib)
    with pytest.raises(Exception, match="No space left"):
        sealing.write(c, "thin", CHUNK * whole_mib, 512 * MIB)
    assert "add devices" in wait_until("the pool to be full", 30, lambda: full_reasons(c))[0]


def outgrow_with_commands(c: DevCluster, *commands: str) -> None:
    whole_mib = usable_mib(c)
    argv = [f"{BIN}/ashlar", "drill", "run", "sds", "sds1", "--before", "1", "--max-stall", "60", "--outage", "1h",
            "--size", "8MiB", *commands]
    with subprocess.Popen(argv, env=c.env, stdout=subprocess.DEVNULL) as cli:
        try:
            wait_until("the drill to start", 60, lambda: "drill" in c.status() or cli.poll() is not None)
            assert cli.poll() is None
            outgrow(c, whole_mib)
        finally:
            cli.terminate()


@pytest.mark.full
def test_writes_wait_for_the_start_command(make_cluster: MakeCluster) -> None:
    outgrow_with_commands(start(make_cluster))


@pytest.mark.full
@pytest.mark.skipif(os.geteuid() != 0, reason="creates network namespaces")
def test_writes_wait_until_the_peers_reach_the_target_again(make_cluster: MakeCluster) -> None:
    """The MDM hears the target throughout. The partition outlasts the start command, as with a slow switch."""
    c = start(make_cluster, 1, "--netns")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        writer = pool.submit(outgrow_with_commands, c, "--no-start-check", "--start-command", "true",
                             "--stop-command", f"{DEVCLUSTER} isolate --dir {c.dir} sds1 --only-from peers")
        wait_until("the drill to start", 60, lambda: "drill" in c.status() or writer.done())
        reach(c, "recovered")
        c.roll_call()
        assert c.ashlar("drill", "show")["state"] == "recovering"
        assert not writer.done(), writer.exception()
        c.control("rejoin", "sds1")
        writer.result()


@pytest.mark.full
def test_writes_wait_for_the_rebalance_across_a_leader_change(make_cluster: MakeCluster) -> None:
    c = start(make_cluster, 3)
    whole_mib = usable_mib(c)
    c.ashlar("drill", "run", "sds", "sds1", *QUICK, "--outage", "1h", "--detach")
    reach(c, "rebuilt")
    with concurrent.futures.ThreadPoolExecutor() as pool, c.turnstile("rebalance") as moves:
        writer = pool.submit(outgrow, c, whole_mib)
        verdict(c)
        moves.wait_reached()
        c.ashlar("mdm", "transfer")
        c.roll_call()
        moves.wait_reached()
        assert not writer.done(), writer.exception()
        full = wait_until("the pool to be full", 30, lambda: full_reasons(c))
        assert "writes wait for the space that a drill has taken" in full[0], full
        moves.open()
        writer.result()
