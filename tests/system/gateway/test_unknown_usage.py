# SPDX-License-Identifier: MIT
"""Usage that the gateway does not know is null, never zero."""
import pytest

from lib import sealing
from lib.gateway import Api
from lib.native_api import Native
from lib.ports import free_ports
from lib.sealing import MakeCluster
from lib.wait import wait_until

MIB = 1 << 20


@pytest.mark.ci
def test_usage_before_the_first_sample_and_the_first_report(make_cluster: MakeCluster) -> None:
    def figures() -> list[int | None]:
        volume = next(each for each in api.get("/ashlar/volumes") if each["name"] == "v")
        return [volume["allocated"], native.named("/volumes", "v")["allocated_bytes"],
                api.statistics("VTree", vtree)["netUserDataCapacityInKb"],
                api.statistics("StoragePool", pool)["netUserDataCapacityInKb"]]
    cluster = make_cluster("--mdm", "1", "--sds", "3", "--pgs", "32", "--gateway")
    api, native = Api(cluster), Native(cluster)
    sealing.create(cluster, "v", sealing.noise(2))
    pool, vtree = api.id_of("StoragePool", "pool1"), api.show("Volume", api.id_of("Volume", "v"))["vtreeId"]
    wait_until("the usage", 20, lambda: figures() == [2 * MIB, 2 * MIB, 2048, 2048])

    clone = native.post(f"/volumes/{native.named('/volumes', 'v')['id']}/actions/clone", name="clone")
    assert native.get(f"/volumes/{clone['id']}")["allocated_bytes"] in (None, 2 * MIB)
    assert {each["allocated"] for each in api.get("/ashlar/volumes")} <= {None, 2 * MIB}
    assert api.statistics("VTree", api.show("Volume", api.volume("new"))["vtreeId"])["netUserDataCapacityInKb"] == 0

    cluster.control("kill", "sds1", "sds2", "sds3", "mdm1")
    cluster.control("start", "mdm1")
    for name in "sds1", "sds2", "sds3":
        cluster.wait_down(name)
    assert cluster.status()["capacity"]["used"] is None and cluster.allocated("v") is None
    cluster.ashlar("sds", "add", "spare", "--address", f"127.0.0.1:{free_ports(1)[0]}")
    cluster.ashlar("sds", "remove", "spare", "--wait", "--timeout", 50)  # not for reports that may never come
    wait_until("the new leader", 30,
               lambda: (reply := api.raw("GET", "/ashlar/overview")).ok and reply.json()["capacity"] is None)
    assert figures() == [None] * 4 and native.named("/pools", "pool1")["full"] is None
    assert {(each["used"], each["recentErrors"]) for each in api.get("/ashlar/overview")["devices"]} == {(None, None)}
    cluster.control("start", "sds1", "sds2", "sds3")
    wait_until("the reports", 30, lambda: figures() == [2 * MIB, 2 * MIB, 2048, 2048])
