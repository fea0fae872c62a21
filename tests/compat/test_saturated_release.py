# SPDX-License-Identifier: MIT
"""A volume at QD 512 on three hard disks, with a client or an SDS of 0.5.0, which has no device queue."""
import json
import pathlib

import pytest
from mixed import NEW, TOP, run

from lib.cluster import DevCluster
from lib.saturation import LONGEST_WAIT_MS, Greedy, check_saturation_is_harmless, devices, hard_disk_cluster
from lib.wait import wait_until

pytestmark = pytest.mark.full
UPGRADED = ("sds1", "sds3")  # the site east


@pytest.fixture
def old() -> pathlib.Path:
    return pathlib.Path(run(TOP / "tests/compat/build-release", "0.5.0", timeout=1800).strip(), "build", "bin")


def test_a_released_client_is_only_slowed_down(old: pathlib.Path, tmp_path: pathlib.Path) -> None:
    with hard_disk_cluster(tmp_path, "--secure") as (c, disks):
        check_saturation_is_harmless(Greedy(c, disks, client=old), rounds=2, seconds=20)


def upgrade_two_sdss(c: DevCluster) -> None:
    pathlib.Path(c.dir, "cluster.json").write_text(json.dumps(c.data() | {"bin": str(NEW)}))
    for name in UPGRADED:
        c.control("stop", name)
        c.wait_down(name)
        c.control("start", name)
        c.ashlar("wait", "rebalanced", "--timeout", 120, timeout=140)


def test_snapshots_and_flushes_in_mid_upgrade(old: pathlib.Path, tmp_path: pathlib.Path) -> None:
    """The SDS of 0.5.0 still takes waiting for a fault, so PGs may degrade."""
    with hard_disk_cluster(tmp_path, "--secure", "--bin", old) as (c, disks):
        upgrade_two_sdss(c)
        load = Greedy(c, disks)
        for _ in range(3):
            load.snapshot()
        load.flush()
        assert load.end(LONGEST_WAIT_MS)["flush"]["ops"]
        assert not any(device["errors"] for device in devices(c) if device["sds"] in UPGRADED)


def test_handovers_in_mid_upgrade(old: pathlib.Path, tmp_path: pathlib.Path) -> None:
    """The SDS of 0.5.0 begins without primaries. With them it degrades PGs, and handovers wait for the rebuild."""
    def drained() -> int:
        """A failover moves primaries too, but does not drain them."""
        return sum(pathlib.Path(c.dir, name, "log").read_text().count("in-flight I/O has drained") for name in UPGRADED)

    with hard_disk_cluster(tmp_path, "--secure", "--bin", old, "--mdm", 3, "--sites", "--replicas", 3) as (c, disks):
        c.ashlar("pool", "set", "pool1", "--preferred-site", "east")
        upgrade_two_sdss(c)
        load = Greedy(c, disks)
        load.snapshot()
        before = drained()
        c.ashlar("pool", "set", "pool1", "--preferred-site", "west")
        wait_until("a handover", 40, lambda: drained() > before)
        wait_until("all possible handovers", 40,
                   lambda: not any(work["primaries_left"] for work in c.ashlar("rebuild", "list")["work"]))
        load.progress("I/O after the handovers")
        load.end(LONGEST_WAIT_MS)
