# SPDX-License-Identifier: MIT
"""What must not move a volume or close its sessions, and which moves may begin."""
import contextlib
import os
import pathlib
import struct
import threading
from collections.abc import Callable
from unittest import mock

import pytest

from lib import iscsi, nvme_tcp as nvme
from lib.cluster import DevCluster
from lib.env import compile_shim, preload
from lib.wait import poll, wait_until

pytestmark = pytest.mark.full

A, B = "iqn.2026-01.com.example:a", "iqn.2026-01.com.example:b"
NQN = "nqn.2026-01.com.example:a"
SECRET = "host-secret-0123"
TIB = 1 << 40
SLOW_LOG = """
#include <sys/syscall.h>
#include <unistd.h>
ssize_t write(int fd, const void *data, size_t bytes)
{
    if (fd == STDERR_FILENO)
        usleep(100000);
    return syscall(SYS_write, fd, data, bytes);
}
"""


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


def test_another_pools_outage_blocks_no_move_or_takeover(start, tmp_path):
    cluster = start("--sds", "5", "--replicas", "3", "--device-size", "256MiB")
    cluster.ashlar("pool", "create", "scratch", "--pg-count", "16")
    for sds in ("sds1", "sds2"):
        (tmp_path / sds).touch()
        os.truncate(tmp_path / sds, 256 << 20)
        cluster.ashlar("device", "add", "--sds", sds, "--pool", "scratch", "--path", tmp_path / sds)
    cluster.wait_in_sync()
    gold, blocked, data = publish(cluster, "gold"), publish(cluster, "blocked", pool="scratch"), os.urandom(512)
    assert iscsi.connect(A, gold).write(0, data) == iscsi.GOOD
    cluster.control("kill", "sds1", "sds2")
    cluster.wait_down("sds1")
    cluster.wait_down("sds2")

    refused = cluster.run("target", "move", "blocked", other_node(blocked))
    assert refused.returncode and 'pool "scratch" has unavailable PGs' in refused.stderr
    shown = cluster.ashlar("target", "show", "blocked")
    assert (shown["owner"], shown["state"]) == (blocked["owner"], "blocked")
    cluster.ashlar("target", "move", "gold", other_node(gold))
    wait_served(cluster, "gold", other_node(gold))
    cluster.control("kill", other_node(gold))
    wait_served(cluster, "gold", gold["owner"])
    assert iscsi.connect(A, gold).read(0) == data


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


def test_a_volume_follows_an_authenticated_host_that_never_reaches_its_owner(start):
    def logged_in():
        with contextlib.suppress(iscsi.Disconnected):
            return iscsi.Session(A, pub["portals"][1], pub["target"], chap=(A, SECRET))
        return None
    cluster = start("--sds", "2")
    pub = publish_with_chap(cluster, "v")
    assert wait_until("a login", 60, logged_in, pause=1).write(0, bytes(512)) == iscsi.GOOD
    wait_served(cluster, "v", other_node(pub))


def test_without_a_quorum_sessions_stay_and_a_restarted_node_turns_logins_away(start):
    cluster = start("--sds", "2")
    pub = publish(cluster, "v")
    session = iscsi.connect(A, pub)
    assert session.write(0, bytes(512)) == iscsi.GOOD
    cluster.control("kill", "mdm1")
    cluster.control("pause", "sds1", "sds2")
    resuming = threading.Timer(4.5, cluster.control, ("resume", "sds1", "sds2"))
    resuming.start()
    try:
        assert session.read(0) == bytes(512)
    finally:
        resuming.join()

    cluster.control("kill", pub["owner"])
    cluster.control("start", pub["owner"])

    def turned_away():
        with pytest.raises(iscsi.Disconnected):
            iscsi.Session(A, pub["portals"][0], pub["target"])
        return "has not admitted this node" in pathlib.Path(cluster.dir, pub["owner"], "log").read_text("utf-8")
    wait_until("a refusal", 10, turned_away)
    cluster.control("start", "mdm1")
    assert iscsi.connect(A, pub).read(0) == bytes(512)


def test_a_node_that_is_slow_to_open_and_release_volumes_stays_up(start: Callable[..., DevCluster],
                                                                  tmp_path: pathlib.Path) -> None:
    """Each volume logs two lines when it opens and three when it is released, which takes 6 and 10 s in all."""
    cluster = start("--secure")
    cluster.control("stop", "sdt2")
    cluster.ashlar("host-group", "create", "g", "--protocol", "nvme-tcp")
    for number in range(32):
        publish(cluster, f"v{number}", "--host-group", "g")
    with mock.patch.dict(os.environ, LD_PRELOAD=preload(compile_shim(tmp_path, SLOW_LOG))):
        cluster.control("start", "sdt2")
    wait_until("sdt2 to be up", 30, lambda: all(
        node["state"] == "up" for node in cluster.ashlar("target", "list-nodes")["nodes"]))
    failures = cluster.run("event", "list").stdout.count("TARGET_NODE_DOWN")
    log = pathlib.Path(cluster.data()["nodes"]["sdt2"]["log"])
    for node, event in (("sdt2", "sdt_serving"), ("sdt1", "sdt_released")):
        cluster.run("host-group", "move", "g", node)
        wait_until(event, 30, lambda event=event: log.read_text().count(event) >= 32 or
                   cluster.run("event", "list").stdout.count("TARGET_NODE_DOWN") > failures, pause=0.5)
        assert cluster.run("event", "list").stdout.count("TARGET_NODE_DOWN") == failures
        wait_served(cluster, "v31", node)
