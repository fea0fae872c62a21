# SPDX-License-Identifier: MIT
"""A minimum reaches SDSs with two reactors through each front end, on a clone that gets its class while in use."""
import time
from collections.abc import Callable, Iterator

import nbd
import pytest

from lib import iscsi, nbd_server, nvme_tcp, vhost
from lib.cluster import DevCluster
from lib.tenants import run_lines
from lib.wait import wait_until

pytestmark = pytest.mark.full
BLOCK = 4096
HOST = {"iscsi": "iqn.2026-01.org.example:host", "nvme-tcp": "nqn.2026-01.org.example:host"}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[DevCluster]:
    c = DevCluster(tmp_path_factory.mktemp("classes") / "cluster", "--mdm", "1", "--sds", "2", "--pgs", "16",
                   "--targets", "1", "--reactors", "2")
    c.volume("base", "8MiB")
    nbd_server.Server(c, "base", ["base"]).connect("base").pwrite(b"\1" * BLOCK, 0)
    run_lines(c, "class create gold --min-iops 100\npool set pool1 --guarantee-iops 500")
    yield c
    c.down()


def attach(c: DevCluster, name: str) -> Callable[[], bytes]:
    """Returns a function that reads the first block. A volume has the name of its front end."""
    if name in HOST:
        c.ashlar("target", "publish", name, "--protocol", name, "--initiator", HOST[name], "--insecure")
        wait_until(f"{name} to be served", 30, lambda: c.ashlar("target", "show", name)["state"] == "served")
    else:
        c.ashlar("volume", "map", name, "sdc1")
    if name == "nbd":
        handle = nbd_server.Server(c, name, [name]).connect(name)
        return lambda: handle.pread(BLOCK, 0)
    if name == "iscsi":
        session = iscsi.connect(HOST[name], c.ashlar("target", "show", name))
        return lambda: session.read(0, BLOCK // 512)
    if name == "vhost":
        disk = vhost.Client(vhost.Server(c, name, [name]).socket(name))
    else:
        disk = nvme_tcp.Multipath(c.ashlar("target", "show", name)["urls"], HOST[name])
    return lambda: disk.read(0, BLOCK)


@pytest.mark.parametrize("name", ["nbd", "vhost", *HOST])
def test_requests_get_priority(cluster: DevCluster, name: str) -> None:
    def priority() -> list[bool]:
        assert all(read() == b"\1" * BLOCK for _ in range(10))
        return [row["guaranteed_iops"] > 0 for row in cluster.ashlar("top")["volumes"] if row["name"] == name]

    cluster.ashlar("volume", "clone", "base", name)
    read = attach(cluster, name)
    wait_until("reads without priority", 30, lambda: priority() == [False])
    run_lines(cluster, f"volume set {name} --class gold\nsnapshot create --volume {name} --name {name}-snap")
    wait_until("reads with priority", 30, lambda: priority() == [True])


def test_a_stall_is_reported(cluster: DevCluster) -> None:
    run_lines(cluster, """class create low --min-iops 10
        volume create stalled --size 1MiB --class low
        volume map stalled sdc1""")
    disk = nbd_server.Server(cluster, "stalled", ["stalled"]).connect("stalled")
    for _ in range(200):  # worth 20 s of the minimum
        disk.pread(BLOCK, 0)
    with cluster.frozen():
        disk.aio_pread(nbd.Buffer(BLOCK), 0)
        time.sleep(7)  # the length of the stall
    wait_until("the warning", 60, lambda: disk.pread(BLOCK, 0)
               and cluster.ashlar("volume", "show", "stalled")["guarantee"] == "missed")
