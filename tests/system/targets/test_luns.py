# SPDX-License-Identifier: MIT
"""What hosts see of a host group: its LUNs and namespaces, while they change and while nodes and pools fail."""
import contextlib
import json
import os
import pathlib
import subprocess
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest

from lib import iscsi, nvme_tcp as nvme
from lib.cluster import DevCluster
from lib.counter import Counter
from lib.wait import wait_until

HOSTS = {"iscsi": ("iqn.2026-01.com.example:a", "iqn.2026-01.com.example:b"),
         "nvme-tcp": ("nqn.2026-01.com.example:a", "nqn.2026-01.com.example:b")}
A, B = HOSTS["iscsi"]
NQN = HOSTS["nvme-tcp"][0]
NO_LUN, OFFLINE = (5, 0x2500), (2, 0x0412)
INVALID_NAMESPACE, NOT_READY = 0x0b, 0x82
TAKEOVERS = int(os.environ.get("ASHLAR_TEST_TAKEOVERS", "50" if os.environ.get("ASHLAR_TEST_LONG") else "5"))


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[DevCluster]:
    made = DevCluster(tmp_path_factory.mktemp("luns") / "cluster", "--targets", "2", "--secure", "--pgs", "32")
    yield made
    made.down()


class Group:
    """Its volumes are named after it and their numbers."""

    def __init__(self, cluster: DevCluster, name: str, protocol: str = "iscsi", hosts: int = 2) -> None:
        self.cluster, self.name, self.volumes = cluster, name, []
        cluster.ashlar("host-group", "create", name, "--protocol", protocol)
        for host in HOSTS[protocol][:hosts]:
            cluster.ashlar("host-group", "add-host", name, "--initiator", host, "--insecure")

    def add(self, number: int, *options: str, suffix: str = "", pool: str = "pool1") -> str:
        volume = f"{self.name}{number}{suffix}"
        self.cluster.ashlar("volume", "create", volume, "--size", "8MiB", "--pool", pool)
        self.cluster.ashlar("target", "publish", volume, "--host-group", self.name, "--lun", str(number), *options)
        self.volumes.append(volume)
        return volume

    def remove(self, volume: str) -> None:
        self.cluster.ashlar("target", "unpublish", volume)
        self.volumes.remove(volume)

    def target(self) -> dict[str, Any]:
        return self.cluster.ashlar("target", "show", self.volumes[0])

    def owner(self, other_than: str | None = None) -> str:
        def served() -> str | None:
            states = {(shown["state"], shown["owner"]) for shown in self.cluster.ashlar("target", "list")["targets"]
                      if shown["volume"] in self.volumes}
            state, owner = states.pop()
            return owner if not states and state == "served" and owner != other_than else None
        return wait_until(f"{self.name} to be served", 60, served)

    def fail_over(self, fault: str = "kill") -> None:
        owner = self.owner()
        self.cluster.control(fault, owner)
        self.owner(other_than=owner)
        self.cluster.control("resume" if fault == "pause" else "start", owner)
        wait_until("all target nodes", 60, lambda: all(
            node["state"] == "up" for node in self.cluster.ashlar("target", "list-nodes")["nodes"]))

    def session(self, host: str = A) -> contextlib.closing[iscsi.Session]:
        return contextlib.closing(iscsi.connect(host, self.target()))

    def controller(self) -> nvme.Controller:
        return nvme.Controller(self.target()["urls"][0], NQN)


def sector(text: str) -> bytes:
    return text.encode().ljust(512, b"\0")


def failure(operation: Callable[[], object]) -> int:
    try:
        operation()
    except nvme.Failed as error:
        return error.status
    return 0


def test_a_session_follows_its_group_and_reaches_no_other(cluster: DevCluster) -> None:
    group, other = Group(cluster, "live", hosts=1), Group(cluster, "other")
    group.add(0)
    other.add(0)
    other.add(1)
    with pytest.raises(iscsi.Disconnected, match="not found"):
        iscsi.Session(B, group.target()["portals"][0], group.target()["target"])
    with group.session() as session, other.session() as neighbour:
        assert session.write(0, sector("live0")) == neighbour.at(1).write(0, sector("other1")) == iscsi.GOOD
        assert session.at(1).write(0, sector("x")) == iscsi.CHECK_CONDITION and session.sense == NO_LUN
        added = group.add(700)
        wait_until("the unit attention", 10, lambda: session.at(0).send(bytes(6)) == iscsi.CHECK_CONDITION)
        assert session.sense == (iscsi.UNIT_ATTENTION, 0x3f0e) and session.luns() == [0, 700]
        assert session.at(700).write(0, sector(added)) == iscsi.GOOD
        assert session.vital_data(0x80) != session.at(0).vital_data(0x80)
        group.remove(added)
        wait_until("the removal", 10, lambda: session.luns() == [0])
        assert session.at(700).write(0, sector("x")) == iscsi.CHECK_CONDITION and session.sense == NO_LUN
        assert session.at(0).read(0) == sector("live0") and neighbour.at(0).read(0) == sector("")

        cluster.ashlar("host-group", "remove-host", "live", "--initiator", A)
        with pytest.raises(iscsi.Disconnected):
            session.read(0)
        assert neighbour.at(1).read(0) == sector("other1")


def test_suspension_and_clearing_keep_the_session(cluster: DevCluster) -> None:
    group = Group(cluster, "kept")
    group.add(0)
    volume = group.add(1)
    with group.session() as session, group.session(B) as second:
        assert session.at(1).write(0, sector("first")) == iscsi.GOOD
        assert session.reserve_out(iscsi.REGISTER, 0, 0xabc) == iscsi.GOOD
        assert session.reserve_out(iscsi.RESERVE, 0xabc, kind=iscsi.WRITE_EXCLUSIVE_REGISTRANTS) == iscsi.GOOD
        cluster.ashlar("target", "suspend", volume)
        assert session.write(0, sector("x")) == iscsi.CHECK_CONDITION and session.sense == OFFLINE
        assert session.at(0).write(0, sector("x")) == iscsi.GOOD
        cluster.ashlar("target", "resume", volume)
        group.owner()
        assert session.at(1).read(0) == sector("first")
        assert second.at(1).write(0, sector("x")) == iscsi.CONFLICT

        wait_until("the registration", 10, lambda: A in cluster.run("target", "reservations", volume).stdout)
        cluster.ashlar("target", "clear-reservations", volume, "--all")
        assert second.write(0, sector("second")) == iscsi.GOOD and session.keys() == []


def test_a_controller_follows_its_group(cluster: DevCluster) -> None:
    group = Group(cluster, "spaces", "nvme-tcp")
    group.add(1)
    with group.controller() as path:
        added = group.add(1024)
        wait_until("the namespace", 10, path.at(1024).optimized)
        assert path.namespaces() == [1, 1024]
        path.write(0, sector(added))
        cluster.ashlar("target", "suspend", added)
        wait_until("the suspension", 10, lambda: failure(lambda: path.read(0, 512)) == NOT_READY)
        assert path.at(1).read(0, 512) == sector("")
        cluster.ashlar("target", "resume", added)
        group.owner()
        assert path.at(1024).read(0, 512) == sector(added)
        group.remove(added)
        wait_until("the removal", 10, lambda: path.namespaces() == [1])
        assert failure(lambda: path.read(0, 512)) == INVALID_NAMESPACE


@pytest.mark.full
def test_a_reused_lun_is_refused_until_the_host_identifies_it(cluster: DevCluster) -> None:
    group = Group(cluster, "reuse")
    group.add(0)
    old = group.add(1)
    with group.session() as session:
        assert session.at(1).write(0, sector(old)) == iscsi.GOOD
        group.remove(old)
        group.add(1, "--reuse-lun", suffix="new")
        group.owner()
        assert session.write(0, sector(old)) == iscsi.CHECK_CONDITION and session.sense == NO_LUN
        session.inquiry()
        assert session.read(0) == sector("")
    group.fail_over()
    with group.session() as informed, group.session(B) as stale:
        assert informed.at(1).write(0, sector("new")) == iscsi.GOOD
        assert stale.at(1).write(0, sector(old)) == iscsi.CHECK_CONDITION and stale.sense == NO_LUN


@contextlib.contextmanager
def qemu(group: Group, lun: int) -> Iterator[Callable[[int], bool]]:
    """Yields a function that fills the first sector with a byte, and tells whether that succeeded."""
    def write(value: int) -> bool:
        assert process.stdin and process.stdout
        print(f"write -P {value} 0 512", file=process.stdin, flush=True)
        return "ops/sec" in next(line for line in process.stdout if "ops/sec" in line or "write failed" in line)

    target = group.target()
    options = {"driver": "raw", "file": {"driver": "iscsi", "transport": "tcp", "portal": target["portals"][0],
                                         "target": target["target"], "lun": lun, "initiator-name": A}}
    with subprocess.Popen(["timeout", "120", "qemu-io", f"json:{json.dumps(options)}"], stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
        try:
            yield write
        finally:
            process.terminate()


@pytest.mark.full
def test_a_stale_qemu_stays_refused_after_a_move(cluster: DevCluster) -> None:
    group = Group(cluster, "guests")
    group.add(0)
    old = group.add(1)
    owner = group.owner()
    with qemu(group, 1) as stale:
        assert stale(1)
        group.remove(old)
        group.add(1, "--reuse-lun", suffix="new")
        group.owner()
        with qemu(group, 1) as rightful:
            assert rightful(2) and not stale(3)
        other, = {node["name"] for node in cluster.ashlar("target", "list-nodes")["nodes"]} - {owner}
        cluster.ashlar("host-group", "move", "guests", other)
        group.owner(other_than=owner)
        assert not stale(4)
    with group.session() as session:
        session.at(1).inquiry()
        assert session.read(0) == bytes([2]) * 512


@pytest.mark.full
@pytest.mark.long
def test_no_increment_is_lost_in_takeovers(cluster: DevCluster) -> None:
    group, luns = Group(cluster, "counters"), (0, 1, 2, 300)
    for lun in luns:
        group.add(lun)
    counter = Counter(group.target(), (A, B), luns)
    with counter.counting():
        for number in range(TAKEOVERS):
            counter.wait_for_progress()
            group.fail_over("pause" if number % 5 == 4 else "kill")
        counter.wait_for_progress()
    print(f"{TAKEOVERS} takeovers: {counter.check()} increments on {len(luns)} LUNs")


@pytest.mark.full
def test_an_unavailable_pool_stops_only_its_own_volumes(tmp_path: pathlib.Path, request: pytest.FixtureRequest) -> None:
    own = DevCluster(tmp_path / "cluster", "--targets", "2", "--mdm", "1", "--pgs", "16", "--sds", "5",
                     "--replicas", "3", "--device-size", "256MiB")
    request.addfinalizer(own.down)
    own.ashlar("pool", "create", "scratch", "--pg-count", "16")
    for sds in ("sds1", "sds2"):
        (tmp_path / sds).touch()
        os.truncate(tmp_path / sds, 256 << 20)
        own.ashlar("device", "add", "--sds", sds, "--pool", "scratch", "--path", tmp_path / sds)
    own.wait_in_sync()
    disks, spaces = Group(own, "disks"), Group(own, "spaces", "nvme-tcp")
    for group in (disks, spaces):
        group.add(1)
        group.add(2, pool="scratch")
        group.owner()
    read = bytes([0x28, 0, 0, 0, 0, 0, 0, 0, 1, 0])
    with disks.session() as session, spaces.controller() as path:
        for number in (1, 2):
            assert session.at(number).write(0, sector(f"disk{number}")) == iscsi.GOOD
            path.at(number).write(0, sector(f"space{number}"))
        own.control("kill", "sds1", "sds2")
        assert session.at(2).send(read, length=512) == iscsi.BUSY
        assert failure(lambda: path.at(2).read(0, 512)) == nvme.INACCESSIBLE
        assert session.at(1).read(0) == sector("disk1") and path.at(1).read(0, 512) == sector("space1")

        own.control("pause", "mdm1")  # the node cannot tell this from its own isolation, except by the other LUN
        for _ in range(6):
            assert session.at(2).send(read, length=512) == iscsi.BUSY and session.at(1).read(0) == sector("disk1")
        own.control("resume", "mdm1")

    own.control("kill", disks.target()["owner"])
    with disks.session() as session:
        assert session.at(1).read(0) == sector("disk1") and session.at(2).send(read, length=512) == iscsi.BUSY
        own.control("start", "sds1", "sds2")
        assert session.read(0) == sector("disk2")


@pytest.mark.full
def test_writes_that_wait_for_the_minimum_stop_no_other_lun(tmp_path: pathlib.Path,
                                                            request: pytest.FixtureRequest) -> None:
    own = DevCluster(tmp_path / "cluster", "--targets", "2", "--mdm", "1", "--pgs", "16", "--replicas", "3",
                     "--device-size", "256MiB")
    request.addfinalizer(own.down)
    own.ashlar("pool", "create", "strict", "--pg-count", "16", "--replicas", "3", "--min-write-replicas", "2")
    for sds in ("sds1", "sds2", "sds3"):
        (tmp_path / sds).touch()
        os.truncate(tmp_path / sds, 256 << 20)
        own.ashlar("device", "add", "--sds", sds, "--pool", "strict", "--path", tmp_path / sds)
    own.wait_in_sync()
    disks, spaces = Group(own, "disks"), Group(own, "spaces", "nvme-tcp")
    for group in (disks, spaces):
        group.add(1)
        group.add(2, pool="strict")
    own.ashlar("volume", "create", "single", "--size", "8MiB", "--pool", "strict")
    own.ashlar("target", "publish", "single", "--protocol", "nvme-tcp", "--insecure", "--initiator", NQN)
    own.ashlar("volume", "create", "disk", "--size", "8MiB", "--pool", "strict")
    own.ashlar("target", "publish", "disk", "--protocol", "iscsi", "--insecure", "--initiator", A)

    def shown(field: str) -> dict[str, str]:
        return {target["volume"]: target[field] for target in own.ashlar("target", "list")["targets"]}
    wait_until("the targets", 60, lambda: set(shown("state").values()) == {"served"})
    before = shown("owner")
    write = bytes([0x2a, 0, 0, 0, 0, 0, 0, 0, 1, 0])
    with (disks.session() as session, spaces.controller() as path,
          nvme.Controller(own.ashlar("target", "show", "single")["urls"][0], NQN) as single,
          contextlib.closing(iscsi.connect(A, own.ashlar("target", "show", "disk"))) as disk,
          ThreadPoolExecutor() as hosts, contextlib.ExitStack() as outage):
        for number in (1, 2):
            assert session.at(number).write(0, sector("old")) == iscsi.GOOD
            path.at(number).write(0, sector("old"))
        own.control("stop", "sds2", "sds3")
        outage.callback(own.control, "start", "sds2")  # also after a failure, so that the threads end
        wait_until("the minimum", 30, lambda: own.ashlar("pool", "show", "strict")["write_blocked_pgs"] == 16)
        iscsi.library().iscsi_set_timeout(disk.context, 120)  # a session with one LUN keeps its command
        kept = [hosts.submit(single.write, 0, sector("kept")), hosts.submit(disk.write, 0, sector("kept"))]

        # The same SDS keeps serving the other namespace.
        parked = path.io.submit(nvme.WRITE, nvme.blocks(0, 512), sector("new"), nsid=2)
        wait_until("the write to be returned", 20,
                   lambda: path.at(1).read(0, 512) == sector("old") and parked in path.io.completed)
        assert path.io.status(parked) == nvme.INACCESSIBLE
        assert session.at(2).send(write, sector("new")) == iscsi.BUSY
        for _ in range(8):  # each takes a second, so the MDM has had time to blame the nodes
            assert session.at(2).send(write, sector("new")) == iscsi.BUSY
            assert session.at(1).write(0, sector("other")) == iscsi.GOOD
        assert "TARGET_NODE_CUT_OFF" not in {detail["code"] for detail in own.status()["reason_details"]}
        assert shown("state")["single"] == "blocked"
        assert shown("owner") == before and not any(each.done() for each in kept)

        outage.close()
        assert [each.result(60) for each in kept] == [None, iscsi.GOOD]
        assert single.read(0, 512) == disk.read(0) == sector("kept")
        assert session.at(2).write(0, sector("last")) == iscsi.GOOD and session.read(0) == sector("last")
        wait_until("the namespace", 20, lambda: not failure(lambda: path.at(2).write(0, sector("last"))))
        assert path.read(0, 512) == sector("last") and shown("owner") == before
