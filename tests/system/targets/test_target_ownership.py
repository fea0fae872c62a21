# SPDX-License-Identifier: MIT
"""What must not move a volume or close its sessions, and which moves may begin."""
import pathlib
import struct
import threading

import pytest

from lib import iscsi, nvme_tcp as nvme
from lib.cluster import DevCluster
from lib.wait import poll, wait_until

pytestmark = pytest.mark.full

A, B = "iqn.2026-01.com.example:a", "iqn.2026-01.com.example:b"
NQN = "nqn.2026-01.com.example:a"
SECRET = "host-secret-0123"
TIB = 1 << 40


@pytest.fixture(name="start")
def fixture_start(tmp_path, request):
    def start(*options):
        cluster = DevCluster(tmp_path / "cluster", "--targets", "2", "--mdm", "1", "--pgs", "32", *options)
        request.addfinalizer(cluster.down)
        return cluster
    return start


def publish(cluster, name, *options, pool="pool1", size="8MiB"):
    cluster.ashlar("volume", "create", name, "--size", size, "--pool", pool)
    return cluster.ashlar("target", "publish", name, *(options or ("--protocol", "iscsi", "--initiator", A)))


def publish_with_chap(cluster, name):
    path = pathlib.Path(cluster.dir, "secret")
    path.write_text(SECRET, encoding="ascii")
    return publish(cluster, name, "--protocol", "iscsi", "--initiator", A, "--initiator", B, "--secret-file", path)


def wait_served(cluster, name, node):
    wait_until(f"{node} to serve {name}", 30,
               lambda: {"owner": node, "state": "served"}.items() <= cluster.ashlar("target", "show", name).items())


def other_node(pub):
    return "sdt2" if pub["owner"] == "sdt1" else "sdt1"


def accusations(cluster):
    return [line for line in cluster.run("event", "list").stdout.splitlines()
            if "TARGET_TAKEOVER" in line or "TARGET_NODE_CUT_OFF" in line]


def test_a_long_deallocation_is_no_stall(start):
    cluster = start("--sds", "3", "--device-size", "8GiB")
    cluster.ashlar("pool", "set", "pool1", "--overprovision", "1000")
    pub = publish(cluster, "big", "--protocol", "nvme-tcp", "--initiator", NQN, size="4TiB")
    with nvme.Controller(pub["urls"][0], NQN, timeout=300) as path:
        assert struct.unpack_from("<BIQ", path.identify(6), 3) == (255, 1 << 20, 1 << 20)
        path.write(TIB, b"x" * 512)
        path.deallocate((512, 2 * TIB - 512))
        assert path.read(TIB, 512) == bytes(512)
    assert not accusations(cluster)


def test_logins_without_the_secret_fence_nobody(start):
    def knock():
        for pub in (idle, unused):
            with pytest.raises(iscsi.Disconnected):
                iscsi.Session(B, pub["portals"][1], pub["target"], chap=(B, "a-wrong-secret"))
        return accusations(cluster)
    cluster = start("--sds", "2")
    idle, unused = publish_with_chap(cluster, "idle"), publish_with_chap(cluster, "unused")
    session = iscsi.connect(A, idle, chap=(A, SECRET))
    assert session.command(bytes([0x16, 0, 0, 0, 0, 0])) == iscsi.GOOD  # RESERVE(6)
    assert not poll(22, knock, pause=2)
    assert session.write(0, bytes(512)) == iscsi.GOOD


def test_an_idle_session_that_answers_pings_keeps_its_owner(start):
    cluster = start("--sds", "2")
    pub = publish(cluster, "v", "--protocol", "iscsi", "--initiator", A, "--initiator", B)
    session, stop = iscsi.connect(A, pub), threading.Event()
    answering = threading.Thread(target=session.idle, args=(stop,))
    answering.start()
    try:
        assert not poll(8, lambda: accusations(cluster), pause=1)
        with pytest.raises(iscsi.Disconnected):  # B does not follow the redirection
            iscsi.Session(B, pub["portals"][1], pub["target"])
        assert not poll(9, lambda: accusations(cluster), pause=1)
    finally:
        stop.set()
        answering.join()
    assert session.write(0, bytes(512)) == iscsi.GOOD
