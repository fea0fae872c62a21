# SPDX-License-Identifier: MIT
"""The system, its clock, its events and its MDMs through the native API."""
import time

import pytest

from lib.cluster import DevCluster
from lib.mdms import Mdm
from lib.native_api import Native, Problem, problem
from lib.native_storage import TINY, path_of, succeeds, wait_until_is
from lib.wait import wait_until


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    made = DevCluster(tmp_path_factory.mktemp("api") / "cluster", *TINY, "--sds", "2", "--gateway")
    yield made
    made.down()


@pytest.fixture(scope="module")
def api(cluster):
    return Native(cluster)


def test_the_system(cluster, api):
    system = api.patch("/system", name="prod", alert_high_percent=70, rdma_traffic_class=106)
    shown = cluster.ashlar("system", "show")
    assert (system["rdma_traffic_class"], shown["rdma_traffic_class"], shown["tcp_dscp"]) == (106, 106, 0)
    assert problem(api.patch, "/system", tcp_dscp=64)[1] == "tcp_dscp"
    assert [system[name] for name in ("name", "uuid", "features")] == ["prod", shown["uuid"], shown["features"]]
    assert (system["alert_high_percent"], system["alert_critical_percent"], system["sds_count"]) == (70, 90, 2)
    assert api.named("/pools", "pool1")["alert_high_percent"] == 70
    assert problem(api.patch, "/system", alert_critical_percent=60) == ("invalid", "alert_critical_percent")
    assert api.get("/system")["id"] == system["id"]


def test_an_upgrade(api):
    plan = api.get("/system/upgrade-plan")
    assert (plan["ready"], plan["pending"], plan["features"]) == (True, [], api.get("/system")["features"])
    assert [part["state"] for part in plan["components"] if part["type"] == "SDS"] == ["current"] * 2
    assert api.post("/system/actions/upgrade", force=True)["added"] == []


def test_the_clock(api):
    clock = api.get("/clock")
    assert not clock["skewed"] and clock["leader_unix_ms"] == pytest.approx(time.time() * 1000, abs=60_000)
    assert problem(api.post, "/clock/actions/accept") == ("invalid", "caller_unix_ms")
    api.post("/clock/actions/accept", caller_unix_ms=int(time.time() * 1000))
    api.post("/clock/actions/accept", force=True)


def test_a_shutdown_and_its_events(cluster, api):
    last = api.get("/events/latest", limit=1)["items"][0]
    started = api.post("/system/actions/shutdown")
    operation, = api.all("/operations", kind="shutdown")
    assert (operation["id"], operation["state"]) == (started["operation_id"], "running")
    assert 500 < api.get("/system")["shutdown_left_seconds"] <= 600
    api.post("/system/actions/cancel-shutdown")
    assert api.wait(started)["state"] == "failed"
    started = api.post("/system/actions/shutdown", window_seconds=300)
    cluster.control("stop", "sds1", "sds2")
    cluster.control("start", "sds1", "sds2")
    succeeds(api, started)

    begun = api.all("/events", after=last["id"], code="SHUTDOWN_STARTED", limit=1)
    assert len(begun) == 2 and api.get(f"/events/{begun[0]['id']}") == begun[0]
    latest = api.get("/events/latest", since_unix_ms=begun[0]["unix_ms"], min_severity="warning",
                     object=begun[0]["object"])
    assert [e for e in latest["items"] if e["code"] in ("SHUTDOWN_STARTED", "SHUTDOWN_ENDED")] == begun[::-1]


@pytest.mark.ci
def test_mdm_membership(cluster, api, tmp_path):
    def new(name, tie_breaker=False):
        mdm = Mdm(tmp_path, name, tie_breaker)
        mdm.start()
        cluster.servers.append(mdm)
        return {"name": name, "client_address": mdm.address, "raft_address": f"127.0.0.1:{mdm.raft_port}"}

    def roles():
        return {mdm["name"]: mdm["role"] for mdm in api.all("/mdms")}

    def leads(path):
        try:
            return api.get(path)["state"] == "leader"
        except Problem as error:
            assert error.code == "unavailable"
            return False

    first = path_of(api, "/mdms", "mdm1")
    first_raft = api.get(first)["raft_address"]
    added = api.post("/mdms", **new("m2"))
    succeeds(api, added)
    second = f"/mdms/{added['id']}"
    change = {"add": [new("t1", True) | {"role": "tie-breaker"}]}
    assert problem(api.post, "/mdms/actions/switch", size=5, **change) == ("invalid", "size")
    for field, wrong in (("name", "t3"), ("role", "manager"), ("raft_address", first_raft)):
        assert problem(api.post, "/mdms", **change["add"][0] | {field: wrong})[1] == field
    assert api.post("/mdms/actions/switch", size=3, dry_run=True, **change) == {} and len(roles()) == 2
    succeeds(api, api.post("/mdms/actions/switch", size=3, **change))
    succeeds(api, api.post(f"{path_of(api, '/mdms', 't1')}/actions/replace", **new("t2", True)))
    assert roles() == {"mdm1": "manager", "m2": "manager", "t2": "tie-breaker"}
    assert api.wait(added)["detail"] == "another command changed the members"

    renamed = api.patch(second, name="m3", site="west")
    assert (renamed["name"], renamed["site"], renamed["note"]) == ("m3", "west", "update the MDM's --name too")
    api.post(f"{first}/actions/add-address", client_address="127.0.0.2")
    assert len(api.get(first)["extra_raft_addresses"]) == 1
    api.post(f"{first}/actions/remove-address", client_address="127.0.0.2")
    assert not api.get(first)["extra_client_addresses"]

    api.post(f"{second}/actions/transfer-leadership")
    wait_until("m3 to lead", 30, lambda: leads(second))
    wait_until_is(api, first, state="follower")
    api.post("/mdms/actions/transfer-leadership")
    wait_until("mdm1 to lead", 30, lambda: leads(first))
    wait_until("every MDM", 30, lambda: len(api.all("/mdms", reachable=True)) == 3)
    succeeds(api, api.delete(path_of(api, "/mdms", "t2")))
    succeeds(api, api.post("/mdms/actions/switch", remove_ids=[added["id"]]))
    assert roles() == {"mdm1": "manager"}
