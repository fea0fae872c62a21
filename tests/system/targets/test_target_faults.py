# SPDX-License-Identifier: MIT
"""Both protocols in an unhealthy secure cluster. Each test ends with its volumes intact and still reserved."""
import contextlib
import os

import pytest

from lib import iscsi, nvme_tcp as nvme
from lib.clock import YEAR, restart_with_clock
from lib.cluster import DevCluster
from lib.wait import poll, wait_until

pytestmark = [pytest.mark.full, pytest.mark.skipif(os.geteuid() != 0, reason="network namespaces need root")]

MIB = 1 << 20
NODES = ("sdt1", "sdt2")
NO_SPACE = (7, 0x2707)  # DATA PROTECT, SPACE ALLOCATION FAILED WRITE PROTECT


class Published:
    """A volume that the first of two hosts has reserved."""
    protocol = hosts = None

    def __init__(self, cluster, name=None):
        self.cluster, self.name, self.data = cluster, name or self.protocol, None
        cluster.ashlar("volume", "create", self.name, "--size", "1GiB")
        self.pub = cluster.ashlar("target", "publish", self.name, "--protocol", self.protocol, "--insecure",
                                  *(word for host in self.hosts for word in ("--initiator", host)))

    def wait_served(self, node):
        wait_until(f"{node} to serve {self.name}", 30, lambda: {"owner": node, "state": "served"}.items()
                   <= self.cluster.ashlar("target", "show", self.name).items())
        self.pub = self.cluster.ashlar("target", "show", self.name)

    def check(self):
        with self.connect(0) as holder, self.connect(1) as other:
            assert self.data in (None, self.read(holder))
            self.data = os.urandom(512)
            assert self.write(holder, 0, self.data) == "done" and self.write(other, 0, bytes(512)) == "conflict"
            assert self.read(other) == self.data


class Iscsi(Published):
    protocol, hosts = "iscsi", ("iqn.2026-01.com.example:a", "iqn.2026-01.com.example:b")

    def connect(self, host):
        return contextlib.closing(iscsi.connect(self.hosts[host], self.pub))

    def reserve(self, path):
        assert path.reserve_out(iscsi.REGISTER, 0, 1) == iscsi.GOOD
        assert path.reserve_out(iscsi.RESERVE, 1, kind=iscsi.WRITE_EXCLUSIVE_REGISTRANTS) == iscsi.GOOD

    def read(self, path):
        return path.read(0)

    def write(self, path, offset, data):
        status = path.write(offset // 512, data)
        return {iscsi.GOOD: "done", iscsi.CONFLICT: "conflict"}.get(status) or {NO_SPACE: "full"}[path.sense]


class Nvme(Published):
    protocol, hosts = "nvme-tcp", ("nqn.2026-01.com.example:a", "nqn.2026-01.com.example:b")

    def connect(self, host):
        return nvme.Controller(self.pub["urls"][0], self.hosts[host])

    def reserve(self, path):
        path.register(1)
        path.acquire(1, nvme.WRITE_EXCLUSIVE_REGISTRANTS)

    def read(self, path):
        return path.read(0, 512)

    def write(self, path, offset, data):
        try:
            path.write(offset, data)
        except nvme.Failed as error:
            return {nvme.CONFLICT: "conflict", nvme.CAPACITY_EXCEEDED: "full"}[error.status]
        return "done"


@pytest.fixture(name="cluster")
def fixture_cluster(tmp_path):
    cluster = DevCluster(tmp_path / "cluster", "--secure", "--netns", "--targets", "2", "--pgs", "32",
                         "--device-size", "256MiB")
    yield cluster
    cluster.down()


@pytest.fixture(name="volumes")
def fixture_volumes(cluster):
    """sdt1 owns both."""
    volumes = [Iscsi(cluster), Nvme(cluster)]
    for volume in volumes:
        cluster.ashlar("target", "move", volume.name, "sdt1")
        volume.wait_served("sdt1")
        with volume.connect(0) as path:
            volume.reserve(path)
        volume.check()
    return volumes


def check_on(node, volumes):
    for volume in volumes:
        volume.wait_served(node)
        volume.check()


def states(cluster):
    return [row["state"] for row in cluster.ashlar("target", "list-nodes")["nodes"]]


def bring_back(cluster, how, node):
    cluster.control(how, node)
    wait_until(f"{node} to be up", 30, lambda: states(cluster) == ["up", "up"])


def fail_over_and_back(cluster, volumes):
    for old, new in (NODES, NODES[::-1]):
        cluster.control("kill", old)
        check_on(new, volumes)
        bring_back(cluster, "start", old)


def test_a_write_sent_to_a_partitioned_owner_is_never_applied_later(cluster, volumes):
    with volumes[1].connect(0) as stale:
        cluster.control("isolate", "sdt1")
        command = stale.io.submit(nvme.WRITE, nvme.blocks(0, 512), b"old." * 128, nsid=1)
        check_on("sdt2", volumes)
        bring_back(cluster, "rejoin", "sdt1")
        with contextlib.suppress(ConnectionError):
            assert stale.io.status(command) == nvme.INACCESSIBLE
    cluster.control("kill", "sdt2")
    check_on("sdt1", volumes)


def test_a_node_without_sdss_gets_no_volume_until_it_reaches_them(cluster, volumes):
    cluster.ashlar("mapping", "set", "nvme-tcp", "sdt1", "--iops-limit", "5000")
    with nvme.Multipath(volumes[1].pub["urls"], Nvme.hosts[0]) as host:
        host.read(0, 512)
        cluster.control("isolate", "--only-from", "sds", "sdt1")
        host.write(0, volumes[1].data)
    check_on("sdt2", volumes)
    assert "TARGET_NODE_CUT_OFF" in [reason["code"] for reason in cluster.status()["reason_details"]]
    assert not poll(5, lambda: states(cluster) != ["no-storage", "up"])
    assert Iscsi(cluster, "new").pub["owner"] == "sdt2"

    # As the last resort it gets them, and gives them back without any host's I/O.
    cluster.control("kill", "sdt2")
    wait_until("the takeover", 10, lambda: cluster.ashlar("target", "show", "iscsi")["owner"] == "sdt1")
    cluster.control("start", "sdt2")
    check_on("sdt2", volumes)
    bring_back(cluster, "rejoin", "sdt1")
    cluster.control("kill", "sdt2")
    check_on("sdt1", volumes)


def test_volumes_follow_hosts_that_cannot_reach_the_owner(cluster, volumes):
    def redirected():
        with contextlib.suppress(iscsi.Disconnected):
            iscsi.Session(Iscsi.hosts[0], other_portal, volumes[0].pub["target"]).close()
            return False
        return True
    other_portal, urls = volumes[0].pub["portals"][1], volumes[1].pub["urls"]
    with nvme.Controller(urls[1], Nvme.hosts[0]):
        with volumes[1].connect(0):  # idle hosts that reach the owner cause no move
            assert redirected()
            volumes[0].check()
            assert not poll(9, lambda: "TARGET_TAKEOVER" in cluster.run("event", "list").stdout, pause=1)
        cluster.control("isolate", "--only-from", "clients", "sdt1")
        wait_until("a login", 30, lambda: not redirected(), pause=1)
        check_on("sdt2", volumes)
    assert states(cluster) == ["no-hosts", "up"]
    cluster.control("rejoin", "sdt1")
    assert nvme.discover(urls[0], Nvme.hosts[0])
    wait_until("the fault to end", 10, lambda: states(cluster) == ["up", "up"])


def test_withdrawn_access_ends_although_the_owner_has_no_mdm(cluster, volumes):
    volume = volumes[1]
    with volume.connect(0) as path:
        cluster.control("isolate", "--only-from", "mdm", *NODES)
        wait_until("the nodes to count as down", 10, lambda: states(cluster) == ["down", "down"])
        assert volume.write(path, 0, volume.data) == "done"
        cluster.ashlar("target", "unpublish", volume.name, "--initiator", volume.hosts[0])
        with pytest.raises((ConnectionError, nvme.Failed)):
            path.write(0, bytes(512))
    cluster.control("rejoin", *NODES)
    volume.wait_served("sdt1")
    with volume.connect(1) as path:
        assert volume.read(path) == volume.data


def test_sessions_outlast_an_sds_the_leader_and_the_quorum(cluster, volumes):
    with volumes[0].connect(0) as first, volumes[1].connect(0) as second:
        def use_sessions():
            for volume, path in zip(volumes, (first, second)):
                for chunk in range(16):
                    assert volume.write(path, chunk * MIB, volume.data) == "done"
        leader = cluster.leader()
        cluster.control("kill", "sds1", leader)
        use_sessions()
        cluster.control("start", "sds1")
        cluster.wait_in_sync()
        cluster.control("kill", last := cluster.leader())
        use_sessions()
        cluster.control("start", leader, last)
        for volume in volumes:
            volume.wait_served("sdt1")
        use_sessions()
    assert "TARGET_TAKEOVER" not in cluster.run("event", "list").stdout
    fail_over_and_back(cluster, volumes)


def test_a_full_pool_refuses_only_writes_that_need_space(cluster, volumes):
    for volume in volumes:
        with volume.connect(0) as path:
            assert {volume.write(path, chunk * MIB, b"x" * 512) for chunk in range(1, 1024)} - {"done"} == {"full"}
    fail_over_and_back(cluster, volumes)
    with volumes[1].connect(1) as path:
        path.register(2)
        assert len(path.report()[1]) == 2


@pytest.mark.parametrize("offset_s", [10 * YEAR, -10 * YEAR])
def test_target_nodes_with_a_wrong_clock(cluster, volumes, offset_s):
    clock = restart_with_clock(cluster, "sdt2", offset_s=offset_s)
    cluster.control("kill", "sdt1")
    check_on("sdt2", volumes)
    with volumes[0].connect(0) as path:
        clock.set(-offset_s)
        bring_back(cluster, "start", "sdt1")
        check_on("sdt2", volumes[1:])
        assert volumes[0].read(path) == volumes[0].data


def test_takeovers_during_and_after_a_rotation(cluster, volumes):
    def pending():
        return cluster.ashlar("security", "status")["pending"]
    cluster.control("kill", "sds1")
    cluster.ashlar("security", "rotate", "--no-wait")
    fail_over_and_back(cluster, volumes)
    assert pending()
    with volumes[1].connect(0) as path:
        cluster.control("start", "sds1")
        wait_until("the rotation to finish", 60, lambda: not pending())
        assert volumes[1].read(path) == volumes[1].data
    fail_over_and_back(cluster, volumes)
