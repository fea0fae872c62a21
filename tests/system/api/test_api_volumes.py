# SPDX-License-Identifier: MIT
"""Pools and volumes through the native API, and the conventions that all its resources share."""
import concurrent.futures
import threading

import pytest

from lib.cluster import DevCluster
from lib.gateway import SMALL, Api, add_pool
from lib.native_api import PREFIX, Native, problem

MIB = 1 << 20


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    made = DevCluster(tmp_path_factory.mktemp("api") / "cluster", *SMALL, "--gateway", "--secure")
    yield made
    made.down()


@pytest.fixture(scope="module")
def api(cluster):
    return Native(cluster)


@pytest.fixture(scope="module")
def pool(api):
    return api.named("/pools", "pool1")


def create(api, pool, name, **more):
    return api.post("/volumes", name=name, pool_id=pool["id"], size_bytes=8 * MIB, **more)


def settings_of(api: Native, kind: str) -> list[str]:
    properties = api.document["components"]["schemas"][f"{kind}UpdateRequest"]["properties"]
    return [name for name in properties if name != "force"]  # a consent, not a setting


def test_a_pool_gets_the_defaults_of_the_document(api, pool):
    made = api.post("/pools", name="defaults", protection_domain_id=pool["protection_domain_id"])
    properties = api.document["components"]["schemas"]["Pool"]["properties"]
    defaults = {name: schema["x-default"] for name, schema in properties.items() if "x-default" in schema}
    assert len(defaults) > 15 and {name: made[name] for name in defaults} == defaults
    api.delete(f"/pools/{made['id']}")
    assert problem(api.get, f"/pools/{made['id']}") == ("not_found", None)


def test_a_patch_changes_only_what_it_names(cluster, api, pool):
    made = api.post("/pools", name="patched", protection_domain_id=pool["protection_domain_id"], pgs=16,
                    spare_percent=0, ram_cache=False)
    assert (made["pgs"], made["spare_percent"], made["ram_cache"]) == (16, 0, False)
    path = f"/pools/{made['id']}"
    settings = settings_of(api, "Pool")
    for change in ({"slow_times": 5}, {"max_errors_per_hour": 0}, {"spare_percent": 20, "auto_pgs": False},
                   {"spare_percent": 0, "undelete_retention_seconds": 60}, {"undelete_retention_seconds": 0},
                   {"media": "hdd", "ram_cache": True}, {"media": "auto"},
                   {"name": "renamed", "scrub_paused": True, "scrub_bandwidth_bytes": 2 * MIB},
                   {"scrub_paused": False, "alert_high_percent": 70}):
        before, after = api.get(path), api.patch(path, **change)
        assert {name: after[name] for name in settings} == {name: before[name] for name in settings} | change
    rebuild = api.patch(path, rebuild={"policy": "dynamic", "app_iops": 50})["rebuild"]
    assert {name: value for name, value in rebuild.items() if value} == {
        "policy": "dynamic", "concurrent": 1, "bandwidth_bytes": 10 * MIB, "app_iops": 50, "quiet_ms": 10000}
    shown = cluster.ashlar("pool", "show", "renamed")
    assert (shown["id"], shown["budget"]["slow_times"], shown["rebuild"]["app_iops"]) == (int(made["id"]), 5, 50)
    api.post(f"{path}/actions/scrub")


def test_a_percentage_ends_an_automatic_spare(api, pool) -> None:
    path = f"/pools/{pool['id']}"
    before = api.get(path)
    shown = api.patch(path, auto_spare=True)
    assert shown["auto_spare"] and not before["auto_spare"] and shown["etag"] != before["etag"]
    shown = api.patch(path, spare_percent=before["spare_percent"])
    assert (shown["auto_spare"], shown["spare_percent"]) == (False, before["spare_percent"])


def test_a_size_ends_the_automatic_sealing_memory(api, pool) -> None:
    size, auto, gib = "seal_memory_bytes", "auto_seal_memory", 1 << 30
    made = api.post("/pools", name="sealing-memory", protection_domain_id=pool["protection_domain_id"], pgs=16)
    assert (made[size], made[auto]) == (8 * gib, True)
    for body, expected in (({"seal_after_seconds": 60}, (8 * gib, True)),
                           ({size: 8 * gib, auto: True}, (8 * gib, True)),
                           ({size: 8 * gib}, (8 * gib, False)),
                           ({size: 3 * gib, auto: False}, (3 * gib, False)),
                           ({auto: False}, (3 * gib, False)),
                           ({auto: True, "scrub_paused": True}, (8 * gib, True)),
                           ({auto: False}, (8 * gib, False))):
        shown = api.patch(f"/pools/{made['id']}", **body)
        assert (shown[size], shown[auto]) == expected, body
    api.delete(f"/pools/{made['id']}")


def test_simultaneous_patches_of_the_error_budget_both_apply(cluster, api, pool):
    made = api.post("/pools", name="raced", protection_domain_id=pool["protection_domain_id"], pgs=16)
    path, other = f"/pools/{made['id']}", Native(cluster)
    with concurrent.futures.ThreadPoolExecutor() as threads:
        for value in range(20, 50):
            first = threads.submit(other.patch, path, slow_times=value)
            api.patch(path, max_errors_per_hour=value)
            first.result()
            assert api.get(path).items() >= {"slow_times": value, "max_errors_per_hour": value}.items()


@pytest.mark.parametrize("change, field", [
    ({"spare_percent": 91}, "spare_percent"), ({"spare_percent": -1}, "spare_percent"),
    ({"spare_percent": "10"}, "spare_percent"), ({"spare_percent": None}, "spare_percent"), ({"pgs": 100}, "pgs"),
    ({"colour": 1}, "colour"), ({"raw_bytes": 1}, "raw_bytes"), ({"sites": ["a", "b c"]}, "sites[1]"),
    ({"rebuild": {}}, "rebuild.policy"), ({"rebuild": {"policy": "unlimited", "quiet_ms": 1}}, "rebuild.quiet_ms"),
    ({"rebuild": {"policy": "latency-target"}}, "rebuild.max_p99_us"), ({"slow_times": 1}, "slow_times"),
], ids=str)
def test_bad_input_names_the_field(api, pool, change, field):
    assert problem(api.patch, f"/pools/{pool['id']}", **change) == ("invalid", field)


def test_errors_outside_the_tables_are_problems_too(cluster, api, pool):
    assert problem(api.get, "/nothing") == problem(api.get, "/pools/x") == ("not_found", None)
    assert problem(api.call, "PUT", "/pools") == ("method_not_allowed", None)
    assert problem(api.call, "POST", "/pools", data="{") == ("invalid", None)
    assert problem(api.call, "POST", "/pools", data=" " * 300_000) == ("too_large", None)
    assert problem(api.get, "/pools", limit=1001) == ("invalid", "limit")
    assert problem(api.get, "/pools?name=a&name=b") == ("invalid", "name")
    assert problem(Native(cluster, token="wrong").get, "/pools") == ("unauthenticated", None)
    assert problem(create, api, {"id": "999999"}, "nowhere") == ("not_found", "pool_id")
    assert problem(api.delete, f"/pools/{pool['id']}") == ("in_use", None)


def test_the_life_of_a_volume(api, pool):
    volume = create(api, pool, "life", labels={"a": "1", "b": "2"})
    path = f"/volumes/{volume['id']}"
    assert (volume["thick"], volume["type"]) == (False, "volume")
    assert problem(create, api, pool, "life") == ("already_exists", "name")
    volume = api.patch(path, size_bytes=16 * MIB, labels={"a": None, "c": "3"}, serial="s1")
    assert (volume["size_bytes"], volume["labels"], volume["serial"]) == (16 * MIB, {"b": "2", "c": "3"}, "s1")
    assert problem(api.patch, path, size_bytes=MIB) == ("invalid", "size_bytes")
    snapshot = api.post(f"{path}/actions/snapshot", name="life-1", read_only=True)
    clone = api.post(f"/volumes/{snapshot['id']}/actions/clone", name="life-2")
    assert (snapshot["read_only"], snapshot["parent_id"], clone["type"]) == (True, volume["id"], "clone")
    api.post(f"{path}/actions/revert", source_id=snapshot["id"])
    group = api.post("/volumes/actions/snapshot", members=[{"volume_id": volume["id"]}, {"volume_id": clone["id"]}])
    members = api.all("/volumes", consistency_group_id=group["consistency_group_id"])
    assert [member["id"] for member in members] == group["volume_ids"]
    api.post("/volumes/actions/delete-group", consistency_group_id=group["consistency_group_id"])
    assert len(api.all("/volumes", vtree_id=volume["vtree_id"])) == 3
    api.delete(path, mode="whole-vtree")
    assert not api.all("/volumes", vtree_id=volume["vtree_id"])


def test_filters_and_pages(api, pool):
    ids = [create(api, pool, f"page{i}", labels={"page": str(i % 2)}, thick=i == 4)["id"] for i in range(5)]
    first = api.get("/volumes", labels="page", limit=2)
    assert ([item["id"] for item in first["items"]], first["next"]) == (ids[:2], ids[1])
    api.delete(f"/volumes/{ids[1]}")
    assert [item["id"] for item in api.all("/volumes", labels="page", limit=1, after=first["next"])] == ids[2:]
    assert [item["name"] for item in api.all("/volumes", labels="page=0", thick=False)] == ["page0", "page2"]
    assert api.get("/volumes", labels="page", limit=4)["next"] is None
    api.patch(f"/volumes/{ids[3]}", labels={"list": "a,b"})
    for labels in "list,page=1", ["page=1", "list=a,b"], "list=a,b":
        assert [item["id"] for item in api.all("/volumes", labels=labels)] == ids[3:4]
    assert not api.all("/volumes", labels="list,page=0") and not api.all("/volumes", labels=["list", "page=0"])


def test_a_patch_may_repeat_what_an_object_shows(api, pool):
    volume = create(api, pool, "repeated")
    snapshot = api.post(f"/volumes/{volume['id']}/actions/snapshot")
    for kind, shown in (("Pool", pool), ("Volume", volume), ("Volume", snapshot), ("Mdm", api.all("/mdms")[0])):
        names = settings_of(api, kind)
        settings = {name: shown[name] for name in names}
        patched = api.patch(f"/{kind.lower()}s/{shown['id']}", **settings)
        assert {name: patched[name] for name in names} == settings
    path = f"/volumes/{volume['id']}"
    api.patch(path, serial="kept")
    assert problem(api.patch, path, serial=None) == ("invalid", "serial")
    assert problem(api.patch, path, locked=True) == ("invalid", "locked")


@pytest.fixture(scope="module")
def target(cluster):
    return str(int(add_pool(cluster, Api(cluster), "target"), 16))


def test_a_migration_is_an_operation(api, pool, target):
    path = f"/volumes/{create(api, pool, 'moving')['id']}"
    started = api.post(f"{path}/actions/migrate", pool_id=target)
    operation = api.wait(started)
    assert (operation["state"], operation["percent"], api.get(path)["pool_id"]) == ("succeeded", 100, target)
    assert not api.all("/operations", kind="migration")
    api.delete(path)
    assert api.wait(started)["detail"] == "the volume was deleted"


def test_a_migration_succeeds_while_other_requests_refresh_the_status(cluster, api, pool, target):
    path, over = f"/volumes/{create(api, pool, 'restless')['id']}", threading.Event()

    def read(reader):
        while not over.is_set():  # without the check of the schema, which would be too slow to race
            assert reader.session.get(f"{api.url}{PREFIX}/system", auth=("", api.token), timeout=60).ok

    with concurrent.futures.ThreadPoolExecutor(3) as threads:
        readers = [threads.submit(read, Native(cluster, token=api.token)) for _ in range(3)]
        try:
            for goal in (target, pool["id"]) * 4:
                operation = api.wait(api.post(f"{path}/actions/migrate", pool_id=goal))
                assert (operation["state"], api.get(path)["pool_id"]) == ("succeeded", goal)
        finally:
            over.set()
    for reader in readers:
        reader.result()
