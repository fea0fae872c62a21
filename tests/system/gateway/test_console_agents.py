# SPDX-License-Identifier: MIT
"""The console in Chromium: agents and their disks. The test takes the agents' part in the protocol."""
import pathlib

import pytest

from lib.access import SECURE, Connection
from lib.agents import CLAIM, Server
from lib.browser import Page, chromium
from lib.gateway import Api
from lib.sealing import MakeCluster
from lib.wait import wait_until

pytestmark = pytest.mark.full
VIEWS = ((390, "dark"), (1280, "light"))


def test_servers_are_accepted_and_a_disk_is_added(make_cluster: MakeCluster, tmp_path: pathlib.Path) -> None:
    c = make_cluster(*SECURE, "--mdm", "1", "--gateway")
    old, new = Server(c, "old", adopted=True), Server(c, "new")
    Server(c, "stranger")
    assert not Connection(c, f"{c.dir}/sds1/state/credentials").call(agent={"op": CLAIM, "key": old.key}).error.code
    disk = tmp_path / "disk"
    with disk.open("wb") as file:
        file.truncate(1 << 30)

    with chromium() as driver:
        page = Page(driver)
        page.sign_in(Api(c))
        page.go("Servers")
        assert page.secret("Add servers", uses_left="2")
        page.press("Accept: new")
        assert page.find("//dialog//textarea").get_attribute("value") == new.fingerprint
        problems = page.inspect("agents-accept", VIEWS)
        page.fill(fault_set_id="None")
        page.confirm()
        page.do("Accept: old")
        page.do("Forget: stranger")
        problems += page.inspect("agents", VIEWS)
        assert {row["name"]: (row["roles"], row["mdm_eligible"]) for row in c.ashlar("server", "agents")["agents"]
                if row["state"] != "pending"} == {"old": (["sds"], False), "new": (["sds"], True)}
        assert [token["uses_left"] for token in c.ashlar("token", "list")["tokens"] if token["kind"] == "server"] == [2]

        old.report({"name": "sda", "serial": "A", "size": 1 << 30, "reason": "mounted", "detail": "mounted on /"},
                   {"name": "sdb", "serial": "B", "size": 1 << 30, "path": str(disk),
                    "smart": {"health": 1, "wear_known": True, "wear_pct": 7}})
        page.go("Devices")
        page.shows("Mounted on /")
        assert not page.all("//button[@aria-label='Add: sda of old']")
        problems += page.inspect("disks", VIEWS)
        page.do("Exclude: sdb of old")
        page.do("Include: sdb of old")
        page.do("Add: sdb of old")
        wait_until("the device", 20,
                   lambda: [row for row in c.ashlar("device", "list")["devices"] if row["path"] == str(disk)])
        assert problems == []
        assert [entry for entry in driver.get_log("browser") if entry["source"] in ("javascript", "security")] == []
