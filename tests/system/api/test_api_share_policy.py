# SPDX-License-Identifier: MIT
"""The share policy through the CLI and both APIs."""
from lib.gateway import SMALL, Api, refusal
from lib.native_api import Native, problem


def test_the_apis_set_it_and_report_a_released_name(make_cluster):
    cluster = make_cluster(*SMALL, "--mdm", "1", "--gateway")
    native, scaleio = Native(cluster), Api(cluster)
    cluster.ashlar("pool", "create", "gold", "--pgs", "16", "--share-policies", "on")
    path, ident = f"/pools/{native.named('/pools', 'gold')['id']}", scaleio.id_of("StoragePool", "gold")

    def percent(work):
        cli, api = cluster.ashlar("pool", "show", "gold")[work], native.get(path)[work]
        adapted = scaleio.show("StoragePool", ident)
        assert api["policy"] == adapted[f"{work}IoPriorityPolicy"] == "unlimited"
        assert api["share_percent"] == adapted.get(f"{work}IoPrioritySharePercent") == cli.get("share_percent")
        assert cli["policy"] == ("share" if api["share_percent"] else "unlimited")
        return api["share_percent"]

    for work, default in (("rebuild", 15), ("rebalance", 5)):
        action = f"set{work.title()}IoPriorityPolicy"
        assert percent(work) == default
        cluster.ashlar("pool", f"set-{work}-policy", "gold", "--policy", "share,percent=40")
        native.patch(path, **{work: native.get(path)[work]})
        scaleio.act("StoragePool", ident, action, policy="share")
        assert percent(work) == 40
        native.patch(path, **{work: {"policy": "share"}})
        assert percent(work) == default
        scaleio.act("StoragePool", ident, action, policy="share", sharePercent=20)
        assert cluster.run("pool", f"set-{work}-policy", "gold", "--policy", "share,percent=91").returncode
        refusal(scaleio.act, "StoragePool", ident, action, policy="favorAppIos", sharePercent=10)
        problem(native.patch, path, **{work: {"policy": "favor-app", "share_percent": 10}})
        assert percent(work) == 20
        scaleio.act("StoragePool", ident, action, policy="unlimited")
        assert percent(work) is None
