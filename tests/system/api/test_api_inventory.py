# SPDX-License-Identifier: MIT
"""What the native API has for user interfaces: the inventory, history, typed values and session cookies."""
import itertools
import json
from typing import Any, Callable

import pytest
import requests

from lib import listings
from lib.cluster import DevCluster
from lib.gateway import SMALL, Api, add_pool
from lib.native_api import PREFIX, Native, problem
from lib.wait import wait_until

pytestmark = pytest.mark.ci
Maker = Callable[..., DevCluster]
CSRF = {"X-Ashlar-Request": "1"}
LONG_LISTS = ("volumes", "deleted_volumes", "mappings")


class Browser:
    """Has only a cookie."""

    def __init__(self, cluster: DevCluster) -> None:
        self.api, self.env = Native(cluster), cluster.env

    def send(self, method: str, path: str, headers: dict[str, str] = CSRF, **body: Any) -> requests.Response:
        response: requests.Response = self.api.session.request(method, self.api.url + PREFIX + path, headers=headers,
                                                               json=body or None, timeout=60)
        self.api.check(method, path, response)
        return response

    def log_in(self, headers: dict[str, str] = CSRF) -> requests.Response:
        return self.send("POST", "/session/actions/login", headers, name=self.env["ASHLAR_GATEWAY_USER"],
                         password=self.env["ASHLAR_GATEWAY_PASSWORD"], cookie=True)

    def inventory(self) -> Any:
        return self.send("GET", "/system/inventory").json()


def check_changes(cluster: DevCluster, api: Native) -> None:
    """The volumes are db, which is mapped, and log."""
    def settled() -> Any:
        cursor = api.get("/system/inventory")["cursor"]
        return api.get("/system/inventory", changes_after=cursor)["volumes"] == [] and cursor

    def changes(*command: str) -> Any:
        cursor = wait_until("a settled map", 30, settled)
        cluster.ashlar(*command)
        return api.get("/system/inventory", changes_after=cursor)

    db, log = (volume["id"] for volume in api.all("/volumes"))
    mapping, = api.all("/mappings")
    found = changes("volume", "resize", "db", "--size", "64MiB")
    assert [each["id"] for each in found["volumes"] + found["mappings"]] == [db, mapping["id"]]
    assert found["unchanged_ids"] == [log]
    # Without retention, the SDSs confirm the deletion in later map versions, which can invalidate the cursor.
    cluster.ashlar("pool", "set", "pool1", "--undelete-retention", "1d")
    found = changes("volume", "delete", "log")
    assert found["volumes"] + found["mappings"] == [] and found["unchanged_ids"] == [db, mapping["id"]]
    for found in (changes("pool", "set", "pool1", "--slow-times", "4"),
                  api.get("/system/inventory", changes_after=found["cursor"] + "0")):
        assert found["unchanged_ids"] is None and len(found["volumes"]) == len(found["mappings"]) == 1


def test_the_compact_inventory_omits_only_repetitions(make_cluster: Maker) -> None:
    cluster = make_cluster(*SMALL, "--mdm", "1", "--gateway")
    cluster.ashlar("pool", "set", "pool1", "--overprovision", "1000")
    listings.add_volumes(cluster, 0, 20)
    cluster.ashlar("volume", "label", "many3", "--set", "team=db")
    for i in range(4):
        listings.add_snapshots(cluster, 0, 20, f"s{i}")
    api = Native(cluster)

    def agree() -> Any:
        whole = api.get("/system/inventory")
        compact = api.session.get(f"{api.url}{PREFIX}/system/inventory?compact=true", timeout=60,
                                  headers={"Authorization": f"Bearer {api.token}"}).json()
        filled = {name: list(itertools.accumulate(compact[name], lambda a, b: a | b)) for name in LONG_LISTS}
        return all(filled[name] == whole[name] for name in LONG_LISTS) and (whole["volumes"], compact["volumes"])
    whole, compact = wait_until("equal inventories", 30, agree)
    assert len(whole) == 100 and len(json.dumps(compact)) * 5 < len(json.dumps(whole))


def test_the_inventory_has_the_objects_of_the_collections(make_cluster: Maker) -> None:
    cluster = make_cluster(*SMALL, "--mdm", "1", "--gateway")
    cluster.volume("db", "64MiB")
    cluster.ashlar("fault-set", "create", "rack9")
    cluster.ashlar("snapshot-policy", "create", "daily", "--every", "1d", "--keep", "7")
    api = Native(cluster)
    api.post("/drill-schedules", name="weekly", weekday="sun", at_seconds=0, zone="UTC", paused=True,
             accept_no_redundancy=True)
    inventory = api.get("/system/inventory")
    assert (inventory["outage"], inventory["security_mode"]) == (None, "open")
    assert inventory["session"] == api.get("/session") and inventory["system"]["name"] == api.get("/system")["name"]
    for name in ("mdms", "protection_domains", "fault_sets", "sdss", "devices", "pools", "sdcs", "snapshot_policies",
                 "drill_schedules", "volumes", "mappings"):
        listed = api.all("/" + name.replace("_", "-"))
        assert listed and [each["etag"] for each in inventory[name]] == [each["etag"] for each in listed], name

    def unchanged() -> Any:
        again = api.get("/system/inventory", known_version=api.get("/system/inventory")["version"])
        return again["volumes"] is None and again
    short = wait_until("a settled map", 30, unchanged)
    assert [short[name] for name in LONG_LISTS] == [None] * 3 and len(short["devices"]) == 3
    cluster.ashlar("volume", "create", "log", "--size", "4MiB")
    assert [each["name"] for each in api.get("/system/inventory", known_version=short["version"])["volumes"]] == [
        "db", "log"]
    check_changes(cluster, api)

    pool = inventory["pools"][0]["id"]
    point = wait_until("a point of history", 30, lambda: [
        each for each in api.get("/system/history", pool_id=pool, seconds=60)["items"] if each["usable_bytes"]])[-1]
    assert point["usable_bytes"] == pytest.approx(api.get(f"/pools/{pool}")["usable_bytes"], rel=1e-6)
    assert (point["degraded_bytes"], point["unavailable_bytes"], point["read_mean_latency_us"]) == (0, 0, None)
    assert api.get("/system/history", seconds=86400)["step_seconds"] == 120
    assert problem(api.get, "/system/history", pool_id="999999") == ("not_found", "pool_id")

    for kind, text, value in (("size", "2TB", 2 << 40), ("latency", "2.5", 2500), ("zone", "UTC", "UTC"),
                              ("address", "127.0.0.1", "127.0.0.1:7")):
        parsed = api.get("/system/parse-value", kind=kind, text=text, port=7)
        assert {parsed["number"], parsed["text"]} == {value, None}
    assert problem(api.get, "/system/parse-value", kind="size", text="1,5") == ("invalid", "text")


def test_a_migration_is_listed_while_it_runs(make_cluster: Maker) -> None:
    cluster = make_cluster(*SMALL, "--mdm", "1", "--gateway")
    api = Native(cluster)
    source = api.named("/pools", "pool1")["id"]
    add_pool(cluster, Api(cluster), "gold")
    target = api.named("/pools", "gold")["id"]
    volume = api.post("/volumes", name="db", pool_id=source, size_bytes=64 << 20)
    cluster.control("pause", "sds1")  # so that it cannot end before it is paused
    api.post(f"/volumes/{volume['id']}/actions/migrate", pool_id=target)
    api.post(f"/volumes/{volume['id']}/actions/pause-migration")
    cluster.control("resume", "sds1")
    migration, = api.all("/migrations", vtree_id=volume["vtree_id"])
    assert (migration["source_pool_id"], migration["target_pool_id"], migration["state"]) == (source, target, "paused")
    assert api.wait(api.post(f"/volumes/{volume['id']}/actions/resume-migration"))["state"] == "succeeded"
    assert api.all("/migrations") == []


def test_a_browser_session_outlasts_the_quorum(make_cluster: Maker) -> None:
    cluster = make_cluster(*SMALL, "--gateway", "--secure")
    cluster.volume("db", "64MiB")
    browser = Browser(cluster)
    assert browser.log_in(headers={}).status_code == 403 and not browser.api.session.cookies
    login = browser.log_in()
    assert login.json()["lifetime_seconds"] == 8 * 3600
    assert {"HttpOnly", "SameSite=Strict"} <= set(login.headers["Set-Cookie"].split("; "))
    assert browser.send("GET", "/system/inventory", headers={}).status_code == 403
    assert browser.inventory()["security_mode"] == "enforced"

    cluster.control("kill", "mdm1", "mdm2")
    wait_until("the outage, and the tie-breaker's answer", 40, lambda: (outage := browser.inventory().get("outage"))
               and [mdm["state"] == "down" for mdm in outage["mdms"]] == [True, True, False])
    assert browser.send("GET", "/system/history").ok
    cluster.control("stop", "gateway")
    cluster.control("start", "gateway")
    wait_until("a restarted gateway to ask the tie-breaker", 40, lambda: browser.inventory().get("outage"))
    cookies = browser.api.session.cookies.copy()
    assert "only on this gateway" in browser.send("POST", "/session/actions/logout").json()["note"]
    assert not browser.api.session.cookies
    browser.api.session.cookies.update(cookies)
    assert browser.inventory()["code"] == "unauthenticated"
    assert browser.log_in().ok
    assert [volume["name"] for volume in browser.inventory()["volumes"]] == ["db"]

    cluster.control("start", "mdm")
    wait_until("the quorum", 40, lambda: browser.inventory().get("outage", "unknown") is None)
    assert browser.log_in().ok
    assert browser.send("POST", "/session/actions/change-password", new_password="another password",
                        old_password=cluster.env["ASHLAR_GATEWAY_PASSWORD"]).ok
    assert browser.inventory()["session"]["kind"] == "user"
