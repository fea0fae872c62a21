# SPDX-License-Identifier: MIT
"""Protection domains, fault sets, SDSs, devices and their pools' work through the native API."""
from unittest.mock import ANY

import pytest

from lib.cluster import DevCluster
from lib.load import Load
from lib.native_api import Native, problem
from lib.native_storage import MIB, TINY, disk, path_of, succeeds, wait_until_is
from lib.ports import free_ports
from lib.wait import wait_until


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    made = DevCluster(tmp_path_factory.mktemp("api") / "cluster", *TINY, "--sds", "3", "--gateway", "--secure")
    made.volume("v", "8MiB")
    yield made
    made.down()


@pytest.fixture(scope="module")
def api(cluster):
    return Native(cluster)


def test_protection_domains(api):
    first, = api.all("/protection-domains")
    assert (first["sds_count"], first["pool_count"]) == (3, 1)
    assert problem(api.delete, f"/protection-domains/{first['id']}") == ("in_use", None)
    assert problem(api.post, "/protection-domains", name=first["name"]) == ("already_exists", "name")
    path = f"/protection-domains/{api.post('/protection-domains', name='hall')['id']}"
    assert api.patch(path, name="hall-b") == api.get(path) == api.named("/protection-domains", "hall-b")
    api.delete(path)
    assert api.all("/protection-domains") == [first]


def test_an_sds_in_a_fault_set(api):
    domain = api.named("/protection-domains", "pd1")["id"]
    rack = api.post("/fault-sets", name="new", protection_domain_id=domain, site="east")
    rack_path = f"/fault-sets/{rack['id']}"
    assert api.patch(rack_path, name="newer", site=None) == rack | {"name": "newer", "site": None, "etag": ANY}
    for address in "localhost", "127.0.0.1:0", "127.0.0.1:70000":
        refusal = problem(api.post, "/sdss", name="s", protection_domain_id=domain, address=address)
        assert refusal == ("invalid", "address")
    first, second = free_ports(2)
    sds = api.post("/sdss", name="s", protection_domain_id=domain, address=f"127.0.0.1:{first}")
    path = f"/sdss/{sds['id']}"
    assert (sds["state"], sds["uuid"], sds["fault_set_id"]) == ("never-seen", None, None)
    assert api.patch(path, name="t", fault_set_id=rack["id"]) == sds | {
        "name": "t", "fault_set_id": rack["id"], "etag": ANY}
    assert api.get(rack_path)["sds_ids"] == [sds["id"]]
    assert problem(api.delete, rack_path) == ("in_use", None)
    api.post(f"{path}/actions/reinstall", address=f"127.0.0.1:{second}")
    assert (api.get(path)["address"], api.get(path)["reinstalling"]) == (f"127.0.0.1:{second}", True)
    succeeds(api, api.post(f"{rack_path}/actions/clear"))
    assert problem(api.get, path) == ("not_found", None)
    api.delete(rack_path)
    assert not api.all("/fault-sets", name="newer")


def test_objects_agree_with_the_cli(cluster, api):
    for noun, key, path in ("sds", "sds", "/sdss"), ("device", "devices", "/devices"):
        for shown, item in zip(cluster.ashlar(noun, "list")[key], api.all(path), strict=True):
            assert (item["name"], item["state"], item["uuid"]) == (shown["name"], shown["state"], shown["uuid"])
    assert len(api.all("/devices", state="up", sds_id=api.named("/sdss", "sds2")["id"])) == 1


def test_addresses_paths_and_network_tests(api):
    one, two = (api.named("/sdss", name) for name in ("sds1", "sds2"))
    primary, = api.all("/sds-addresses", sds_id=two["id"])
    assert (primary["address"], primary["primary"]) == (two["address"], True)
    assert problem(api.delete, f"/sds-addresses/{primary['id']}") == ("wrong_state", None)
    extra = api.post("/sds-addresses", sds_id=two["id"], address="127.0.0.2", role="sdc")
    path = f"/sds-addresses/{extra['id']}"
    assert (extra["address"], extra["primary"]) == (two["address"].replace("127.0.0.1", "127.0.0.2"), False)
    assert api.patch(path, role="sds")["role"] == "sds"
    wait_until("the listener", 30, lambda: "tcp" in api.get(path)["transports"])
    test = f"/sdss/{one['id']}/actions/test-network"
    paths = api.post(test, to_sds_id=two["id"], transport="tcp", duration_ms=10)["paths"]
    assert [(p["address"], p["error"]) for p in paths] == [(two["address"], None), (extra["address"], None)]
    assert problem(api.post, test, to_sds_id=one["id"]) == ("invalid", "to_sds_id")
    api.delete(path)
    assert api.all("/sds-addresses", sds_id=two["id"]) == [primary]
    found, = wait_until("a path", 30, lambda: api.all(
        "/paths", from_id=one["id"], to_sds_id=two["id"], address=two["address"], transport="tcp"))
    assert api.get(f"/paths/{found['id']}")["from_kind"] == "sds"


def test_io_rates_and_scrub(cluster, api):
    def busy():
        rates = api.get("/system/io-rates", limit=1)
        return rates["system"]["iops"] and rates["volumes"] and rates["devices"] and rates
    load = Load(cluster, "v", 1)
    try:
        rates = wait_until("I/O", 60, busy, pause=0.3)
        load.end()
    finally:
        load.kill()
    assert (rates["volumes"][0]["name"], len(rates["devices"])) == ("v", 1)
    pool = api.named("/pools", "pool1")["id"]
    succeeds(api, api.post(f"/pools/{pool}/actions/scrub"))
    scrub = api.get(f"/scrubs/{pool}")
    assert scrub["rounds"] and (scrub["state"], scrub["different_blocks"], scrub["lost_blocks"]) == ("scheduled", 0, 0)
    assert [item["pool_id"] for item in api.all("/scrubs")] == [pool]
    shown = cluster.ashlar("scrub", "show", "pool1")
    assert (shown["state"], shown["lost_blocks"]) == ("scheduled", 0) and shown["rounds"] >= scrub["rounds"]


def test_the_life_of_a_device(cluster, api):
    where = {"sds_id": api.named("/sdss", "sds1")["id"], "pool_id": api.named("/pools", "pool1")["id"]}
    for _ in range(2):
        assert "No such file" in api.why_not_added("/devices", name="bay2", path=f"{cluster.dir}/missing", **where)
        assert not api.all("/devices", name="bay2")
        wait_until_is(api, "/status", health="ok")
    device = api.post("/devices", path=disk(cluster, "more", 256 * MIB), media="hdd", **where)
    path = f"/devices/{device['id']}"
    succeeds(api, device)
    device = api.patch(path, name="bay2", media="ssd")
    assert (device["name"], device["state"], device["effective_media"]) == ("bay2", "up", "ssd")
    assert problem(api.post, f"{path}/actions/move", sds_id=where["sds_id"]) == ("in_use", None)
    for action in "readmit", "accept-rollback":
        assert problem(api.post, f"{path}/actions/{action}") == ("wrong_state", None)
    succeeds(api, api.delete(path))
    assert problem(api.get, path) == ("not_found", None)


@pytest.mark.ci
@pytest.mark.parametrize("collection", ["/sdss", "/fault-sets"])
def test_maintenance(api, collection):
    succeeds(api, api.get("/system/wait", until="healthy"))
    sds = api.named("/sdss", "sds1")
    path = f"{collection}/{sds['id' if collection == '/sdss' else 'fault_set_id']}"
    mode = {"mode": "protected"} if collection == "/sdss" else {}
    entry = api.post(f"{path}/actions/enter-maintenance", **mode)
    succeeds(api, entry)
    assert api.named("/sdss", "sds1")["maintenance"] == mode.get("mode", "instant")
    assert api.named("/devices", "sds1-d1")["primaries"] == 0
    succeeds(api, api.post(f"{path}/actions/exit-maintenance"))
    assert api.named("/sdss", "sds1")["maintenance"] == "none"
    assert api.wait(entry)["state"] == "failed"


@pytest.mark.ci
def test_a_new_layout_is_an_operation(api):
    path = path_of(api, "/pools", "pool1")
    assert "operation_id" not in api.patch(path, slow_times=20)
    succeeds(api, api.patch(path, replicas=3, pgs=32))
    assert (api.get(path)["pgs"], api.get(path)["pending_pgs"]) == (32, 0)
    assert [device["pgs"] for device in api.all("/devices")] == [32] * 3
    succeeds(api, api.patch(path, replicas=2))
    succeeds(api, api.get("/system/wait", until="rebalanced"))
    assert sum(device["pgs"] for device in api.all("/devices")) == 64
    assert not api.get("/system/work")["items"]


@pytest.mark.ci
def test_removals_and_a_rebuild(make_cluster):
    """While two SDSs are down, their PGs are unavailable and no removal can complete."""
    c = make_cluster(*TINY, "--sds", "4", "--gateway")
    c.volume("v", "8MiB")
    api = Native(c)
    sds, pool = api.named("/sdss", "sds4"), api.named("/pools", "pool1")
    succeeds(api, api.get("/system/wait", until="healthy"))
    c.control("kill", "sds4", "sds3")
    healthy = api.get("/system/wait", until="healthy")
    wait_until("the failures", 30, lambda: len(api.all("/sdss", state="down")) == 2)
    rebuild, = wait_until("the rebuild", 30, lambda: api.all("/operations", kind="rebuild"))
    assert (rebuild["state"], rebuild["subject_id"], rebuild["unit"]) == ("running", pool["id"], "PGs")
    assert "rebuild" in [work["kind"] for work in api.get("/system/work")["items"]]
    assert api.get(f"/operations/{healthy['operation_id']}")["state"] == "running"

    device, rack = path_of(api, "/devices", "sds4-d1"), f"/fault-sets/{sds['fault_set_id']}"
    for begin, cancel in ((lambda: api.delete(device), f"{device}/actions/cancel-removal"),
                          (lambda: api.delete(f"/sdss/{sds['id']}"), f"/sdss/{sds['id']}/actions/cancel-removal"),
                          (lambda: api.post(f"{rack}/actions/clear"), f"{rack}/actions/cancel-clear")):
        started = begin()
        assert api.get(f"/operations/{started['operation_id']}")["state"] == "running"
        assert len([op for op in api.all("/operations") if op["kind"].endswith("-removal")]) == 1
        api.post(cancel)
        assert "was cancelled" in api.wait(started)["detail"]

    c.control("start", "sds3", "sds4")
    succeeds(api, healthy)
    succeeds(api, {"operation_id": rebuild["id"]})
    succeeds(api, api.delete(f"/sdss/{sds['id']}"))
    assert [item["name"] for item in api.all("/sdss")] == ["sds1", "sds2", "sds3"]
    succeeds(api, {"operation_id": f"rebalance.{pool['id']}.0"})

    c.control("kill", "sds3")
    device = path_of(api, "/devices", "sds3-d1")
    wait_until_is(api, device, state="down")
    target = api.named("/sdss", "sds2")["id"]
    api.post(f"{device}/actions/move", sds_id=target, path=api.get(device)["path"])
    wait_until_is(api, device, state="up", sds_id=target)
    succeeds(api, api.delete(path_of(api, "/sdss", "sds3"), force=True))
