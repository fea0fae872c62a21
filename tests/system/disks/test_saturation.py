# SPDX-License-Identifier: MIT
"""A volume at QD 512 on three hard disks of a secure cluster. The load is no fault, and hides none."""
import concurrent.futures
import contextlib
import pathlib
from collections.abc import Callable, Iterator

import pytest

from lib.cluster import DevCluster
from lib.links import narrow
from lib.mdm_faults import elect_a_leader_with_a_wrong_clock, restore_the_mdm
from lib.saturation import (DELAY_MS, LONGEST_WAIT_MS, Greedy, check_saturation_is_harmless, devices, fill,
                            hard_disk_cluster, harm)
from lib.sideline import sidelined
from lib.wait import goes_on, wait_until

Saturate = Callable[..., Greedy]


@pytest.fixture
def saturate(tmp_path: pathlib.Path) -> Iterator[Saturate]:
    with contextlib.ExitStack() as stack:
        yield lambda *options, **how: Greedy(*stack.enter_context(
            hard_disk_cluster(tmp_path, "--secure", *options, **how)))


def check_survivors(load: Greedy) -> None:
    """I/O continues without the disk of sds1, and nothing is held against the other two."""
    c = load.admin
    wait_until("the replicas of sds1 to be dropped", 20, lambda: c.status()["degraded_pgs"])
    for _ in range(10):  # more than a queue's worth
        load.progress("I/O on the other disks")
        assert not c.status()["failed_pgs"]
    assert all("sds1" in each for each in harm(c)), harm(c)


@pytest.mark.parametrize("rounds, seconds", [pytest.param(1, 4, marks=pytest.mark.ci, id="brief"),
                                             pytest.param(5, 60, marks=pytest.mark.full, id="five_minutes")])
def test_a_deep_queue_is_no_fault(saturate: Saturate, rounds: int, seconds: int) -> None:
    check_saturation_is_harmless(saturate(), rounds, seconds)


@pytest.mark.full
def test_saturation_with_an_sds_killed_and_a_rotation_pending(saturate: Saturate) -> None:
    load = saturate()
    c = load.admin
    load.stays_harmless(5)
    c.control("kill", "sds1")
    c.ashlar("security", "rotate", "--no-wait")
    check_survivors(load)
    assert c.ashlar("security", "status")["pending"]
    c.control("start", "sds1")
    c.wait_in_sync()
    wait_until("the rotation to end", 60, lambda: not c.ashlar("security", "status")["pending"])
    load.end()
    assert load.has_reconnected()
    assert not any(device["errors"] for device in devices(c))


@pytest.mark.full
def test_saturation_hides_no_hung_disk(saturate: Saturate) -> None:
    load = saturate()
    load.stays_harmless(5)
    load.disks[0].hang()
    check_survivors(load)
    wait_until("the device to fail", 30, lambda: devices(load.admin)[0]["state"] == "failed")
    load.end()


@pytest.mark.full
def test_saturation_hides_no_lost_request(saturate: Saturate) -> None:
    load = saturate()
    load.stays_harmless(5)
    load.disks[0].set(DELAY_MS, withhold=1)
    check_survivors(load)
    wait_until("the device to fail", 30, lambda: devices(load.admin)[0]["state"] == "failed")
    assert load.disks[0].set(DELAY_MS) == 1
    load.end()


@pytest.mark.full
def test_a_slow_disk_is_sidelined_and_a_busy_one_is_not(saturate: Saturate) -> None:
    """At first the pool's whole queue gathers at one disk, which is only a little slower than the others."""
    load = saturate("--replicas", 3)
    load.disks.set_delay(DELAY_MS // 2)
    load.disks[0].set(DELAY_MS * 5 // 8)
    load.stays_harmless(30)
    # In one step, the requests in flight would outlast the I/O deadline, and the disk could count as hung instead.
    for times in (1, 2, 4, 8):
        load.disks[0].set(times * DELAY_MS)
        goes_on(load.proc, 2)
    found = wait_until("the sideline", 20, lambda: sidelined(load.admin))
    assert [device["name"] for device in found] == ["sds1-d1"]
    check_survivors(load)
    load.end()


@pytest.mark.full
def test_saturation_with_a_new_leader_a_wrong_clock_and_a_restore(saturate: Saturate, tmp_path: pathlib.Path) -> None:
    load = saturate("--mdm", 3)
    c = load.admin
    elect_a_leader_with_a_wrong_clock(c)
    load.snapshot()
    load.stays_harmless(10)
    c.ashlar("mdm", "backup", tmp_path / "backup")
    restore_the_mdm(c, tmp_path / "backup")
    c.wait_in_sync()
    load.snapshot()
    load.stays_harmless(10)
    load.end(LONGEST_WAIT_MS)


@pytest.mark.full
def test_saturation_of_a_full_pool(saturate: Saturate) -> None:
    """The greedy volume is allocated, so only the other one is refused."""
    load = saturate(mib=256)
    c = load.admin
    c.volume("filler", "1GiB")
    done = c.run("--volume", "filler", "--rw", "randwrite", "--qd", 64, "--runtime", 200, program="ashlar-load",
                 timeout=300)
    assert "No space left" in done.stderr, done.stderr
    load.stays_harmless(10)
    load.end()
    assert not load.has_reconnected(), load.log


@pytest.mark.full
@pytest.mark.parametrize("cut", [False, True], ids=["steady", "link_cut"])
def test_a_saturated_network_is_no_fault(tmp_path: pathlib.Path, cut: bool) -> None:
    """Each SDS has several seconds' worth of replica writes and read replies to send."""
    with contextlib.ExitStack() as stack:
        c = DevCluster(tmp_path / "cluster", "--mdm", 1, "--sds", 3, "--pgs", 32, "--netns", "--networks", 2)
        stack.callback(c.down)
        c.volume("greedy", "256MiB")
        fill(c, "greedy")
        for n in (1, 2, 3):
            stack.enter_context(narrow(c, f"sds{n}", "30mbit"))
        load = stack.enter_context(concurrent.futures.ThreadPoolExecutor()).submit(
            c.ashlar, "--volume", "greedy", "--rw", "randrw", "--bs", "1MiB", "--qd", 96, "--runtime", 20,
            program="ashlar-load", timeout=180)
        if cut:
            assert concurrent.futures.wait([load], timeout=8).not_done
            c.control("cut", "sds2", "--network", 2)
        load.result()
        assert not harm(c)
        assert not c.status()["degraded_pgs"]
