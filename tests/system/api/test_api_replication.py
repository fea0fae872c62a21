# SPDX-License-Identifier: MIT
"""Two clusters are paired, replicate and change roles through the native API."""
import os

import pytest

from lib.native_api import Native, problem
from lib.replication import BLOCK, SMALL, damage, write
from lib.rot import forge
from lib.snapshots import MIB, assert_contents
from lib.wait import wait_until

pytestmark = pytest.mark.ci


class Site(Native):
    def __init__(self, cluster):
        super().__init__(cluster)
        self.cluster = cluster

    def volume(self, name):
        return self.post("/volumes", name=name, pool_id=self.named("/pools", "pool1")["id"], size_bytes=4 * MIB)["id"]

    def group(self, **fields):
        return wait_until(f"the group to have {fields}", 30, lambda: next(
            (g for g in self.all("/replication-groups") if g.items() >= fields.items()), None), 0.1)

    def path(self):
        return f"/replication-groups/{self.group()['id']}"

    def act(self, action, **body):
        return self.post(f"{self.path()}/actions/{action}", **body)

    def complete(self, outcome):
        operation = self.wait(outcome)
        assert (operation["state"], operation["percent"]) == ("succeeded", 100), operation

    def operation(self, outcome):
        return self.get(f"/operations/{outcome['operation_id']}")


def pair(main, dr):
    """Returns main's peer."""
    for site in (main, dr):
        daemon, = wait_until("the daemon", 20, lambda site=site: site.all("/replication-daemons", state="active"))
        assert site.get(f"/replication-daemons/{daemon['id']}") == daemon
    assert problem(main.post, "/peers", name="dr", token="nonsense") == ("invalid", "token")
    peer = main.post("/peers", name="dr", token=dr.post("/peers/actions/create-token", name="main")["token"])
    main.complete(peer)
    wait_until("both links", 20, lambda: all(site.all("/peers", state="connected") for site in (main, dr)))
    path = f"/peers/{peer['id']}"
    assert "token" not in peer and main.get(path)["pools"] == ["pool1"]
    for change in ({"remote_control": True, "bandwidth_limit_bytes_per_s": 1 << 30}, {"addresses": peer["addresses"]},
                   {"name": "paris"}, {"bandwidth_limit_bytes_per_s": None, "remote_control": False}):
        assert main.patch(path, **change).items() >= change.items()
    main.patch(path, addresses=[])
    assert problem(main.patch, path, addresses=["a b"]) == ("invalid", "addresses")
    return peer


def check_settings(main, dr):
    for change in ({"rpo_seconds": 7200, "keep": 3}, {"verify_interval_seconds": None},
                   {"verify_interval_seconds": 86400}):
        assert main.patch(main.path(), **change).items() >= change.items()
        dr.group(**change)
    assert problem(main.patch, main.path(), rpo_seconds=1) == ("invalid", "rpo_seconds")
    assert problem(main.patch, main.path(), peer_pool_name=None) == ("invalid", "peer_pool_name")
    assert problem(main.patch, main.path(), keep=2, peer_pool_name="absent") == ("not_found", "peer_pool_name")
    assert problem(dr.patch, dr.path(), rpo_seconds=60)[0] == "wrong_state"


def check_slow_work(main, peer):
    main.patch(f"/peers/{peer['id']}", bandwidth_limit_bytes_per_s=64 << 10)
    full = main.act("sync", full=True)
    wait_until("progress", 30, lambda: main.operation(full)["total"], 0.1)
    wait_until("the merges of earlier points to end", 10,
               lambda: [each["id"] for each in main.all("/operations")] == [full["operation_id"]])
    verification, failover = main.act("verify"), main.act("failover")
    assert main.operation(failover)["state"] == "running"
    main.act("cancel-failover")
    main.act("cancel-verify")
    assert {main.operation(each)["state"] for each in (verification, failover)} == {"failed"}
    main.act("pause")
    assert main.operation(full)["state"] == "paused"
    main.act("resume")
    main.complete(main.act("cancel-full-copy"))
    assert "withdrawn" in main.wait(full)["detail"]
    main.patch(f"/peers/{peer['id']}", bandwidth_limit_bytes_per_s=None)


def test_the_life_of_a_group(make_cluster):
    main, dr = (Site(make_cluster(*SMALL, "--sdr", "1", "--device-size", "256MiB", "--gateway", "--secure"))
                for _ in range(2))
    peer, db, log, data = pair(main, dr), main.volume("db"), main.volume("log"), os.urandom(4 * MIB)
    write(main.cluster, "db", (0, data))
    new = {"name": "erp", "peer_id": peer["id"], "rpo_seconds": 3600, "members": [{"volume_id": db}]}
    assert problem(main.post, "/replication-groups", **new | {"peer_id": db}) == ("not_found", "peer_id")
    group = main.post("/replication-groups", **new)
    assert (group["role"], group["keep"], group["verify_interval_seconds"]) == ("source", 1, 30 * 86400)
    main.complete(group)
    assert dr.get(dr.path())["shared_id"] == group["shared_id"]
    assert problem(main.delete, f"/peers/{peer['id']}")[0] == "in_use"
    check_settings(main, dr)

    main.act("add-volumes", members=[{"volume_id": log, "peer_volume_name": "log-copy"}])
    main.complete(main.act("sync"))
    assert [m["peer_volume_name"] for m in main.group()["members"]] == ["db", "log-copy"]
    assert [m["peer_volume_name"] for m in dr.group()["members"]] == ["db", "log"]
    main.act("remove-volumes", members=[{"volume_id": log}])
    main.complete(main.act("sync"))
    check_slow_work(main, peer)

    damage(dr.cluster, forge, data[BLOCK:2 * BLOCK])
    assert "differs at the peer in 4 KiB" in main.wait(main.act("verify"))["detail"]
    assert main.group(damage=None)["verified"]["differences"] == [
        {"volume_id": db, "offset_bytes": BLOCK, "size_bytes": BLOCK}]
    main.complete(main.act("verify"))
    points = dr.get(f"{dr.path()}/recovery-points")["items"]
    assert [point["condition"] for point in points][-2:] == ["differs", "ok"]
    clone, = dr.act("test", point=points[-1]["number"], suffix="drill")["volume_ids"]
    assert dr.named("/volumes", "db-drill")["parent_id"] == points[-1]["snapshots"][0]["snapshot_id"]
    assert dr.group()["test_volume_ids"] == [clone]
    dr.act("end-test")

    main.complete(main.act("failover"))
    dr.group(role="source", state="replicating")
    assert_contents(dr.cluster, {"db": data})
    assert problem(main.act, "promote")[0] == "wrong_state"
    main.act("promote", force=True)
    dr.group(state="conflict")
    dr.complete(dr.act("failback", force=True))
    assert len(dr.group(role="target")["diverged_snapshot_ids"]) == 1

    kept = dr.get(f"{dr.path()}/recovery-points")["items"][-1]["snapshots"][0]["snapshot_id"]
    dr.delete(dr.path(), keep_points=True)
    main.delete(main.path())
    assert dr.get(f"/volumes/{kept}") and main.operation(group)["state"] == "failed"
    main.delete(f"/peers/{peer['id']}")
    assert {operation["operationId"] for path, item in main.document["paths"].items()
            if path.split("/")[3].startswith(("peers", "replication"))
            for method, operation in item.items() if method != "parameters"} <= main.called | dr.called
