# SPDX-License-Identifier: MIT
"""The console in Chromium: agents and their disks. The test takes the agents' part in the protocol."""
import pathlib
import uuid

import pytest

from lib.access import SECURE, Connection
from lib.agents import CLAIM, Server, StandIn
from lib.browser import ENTER, Page, chromium
from lib.client_agents import Client
from lib.gateway import Api
from lib.machines import THREE_SERVERS, new_disk, wait_known
from lib.native_api import Native
from lib.sealing import MakeCluster
from lib.snapshots import attached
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


def test_each_server_is_shown_once_with_its_failing_disk(make_cluster: MakeCluster) -> None:
    c = make_cluster("--secure", *THREE_SERVERS, "--gateway")
    volume = c.ashlar("volume", "create", "v", "--size", "8MiB")["id"]
    wait_known(c)
    agents = [StandIn(c, f"host{number}", print) for number in (1, 2, 3)]
    for agent, device in zip(agents, c.ashlar("device", "list")["devices"]):
        disks = [{"reason": "ashlar", "device_uuid": uuid.UUID(device["uuid"]).bytes}, {},
                 {"reason": "not-blank", "detail": "has unrecognized data at byte 0"}]
        agent.inventory = {"version": "0.6.0-1", "cpus": 32, "memory_bytes": 1 << 37, "state_bytes": 1 << 36,
                           "state_free_bytes": 1 << 35, "disks": [
                               {"name": f"sd{letter}", "serial": f"S5GX{agent.name}{letter}".upper(), "size": 1 << 28,
                                "path": new_disk(c, agent.name + letter), "smart": {"health": 1}, **disk}
                               for letter, disk in zip("abc", disks)]}
    c.ashlar("disk", "list")
    places = (("Servers",), ("Servers", "host1"), ("Topology",), ("Devices",), ("Devices", "sds1-d1"), ("Dashboard",))
    with chromium() as driver:
        page, api, problems = Page(driver), Native(c), []
        page.sign_in(Api(c))
        for state in ("healthy", "failing"):
            for place in places:
                page.go(*place)
                if state == "failing":
                    page.wait("the mark", lambda: "failing" in page.text().lower(), 20)
                    page.find("//main//button[starts-with(., 'Replace')][contains(@class, 'primary')]")
                problems += page.inspect("-".join((state, *place)).lower(), VIEWS)
            agents[0].inventory["disks"][0]["smart"] = {"health": 2, "detail": "reliability is degraded"}
            c.ashlar("disk", "list")

        page.go("Servers")
        assert len(page.all("//main//a[.='host1']")) == 1
        agents[0].locate = lambda path: b"sdc" if path.endswith("/link") else b""
        for name in ("host1c", "link"):
            page.press("Replace: sds1-d1")
            page.fill(disk="Another", path=f"{c.dir}/{name}" + ENTER)
            page.shows("has unrecognized data at byte 0. To format it anyway")
            page.cancel()
        page.go("Servers", "host1")
        page.do("Wipe: sdc of host1", confirmation="sdc")
        wait_until("the event", 10, lambda: c.messages("DISK_WIPE"))
        page.go("Pools", "pool1")
        page.do("Windows", scrub_window="sat-sun", window_zone="Europe/Berlin")
        page.shows("sat-sun (")
        problems += page.inspect("windows", VIEWS)

        with attached(c, "v") as disk:
            def recorded() -> bool:
                disk.pwrite(bytes(4096), 0)
                items = api.get("/system/history", volume_id=volume)["items"]
                return sum(bool(item["write_bytes_per_s"]) for item in items) > 1
            wait_until("the volume's history", 30, recorded, pause=0.1)
        page.go("Volumes", "v")
        page.shows("Recent I/O")
        problems += page.inspect("volume-io", VIEWS)
        c.control("kill", "host3")
        page.go("Dashboard")
        page.shows("Server host3 is down", 30)
        assert problems + page.inspect("dead-server", VIEWS) == []
    for agent in agents:
        agent.stop.set()


def test_a_host_joins_and_a_volume_shows_how_to_attach_it(make_cluster: MakeCluster) -> None:
    c = make_cluster(*SECURE, "--mdm", "1", "--gateway")
    Client(c, "hv1", role="HOST_EXPORTS").report(version="0.10.0-1", module={"loaded": "0.9.0"})
    reply = Connection(c, c.env["ASHLAR_CREDENTIALS"]).call(query={"what": "system"})
    system = uuid.UUID(bytes=reply.query.map.system.uuid)
    volume = c.ashlar("volume", "create", "guest", "--size", "64MiB")["id"]
    with chromium() as driver:
        page = Page(driver)
        page.sign_in(Api(c))
        page.go("Clients")
        assert page.secret("Join hosts").startswith("ashlar1.client.")
        page.shows("0.9.0; reboot to update")
        page.do("Enable role: hv1")
        problems = page.inspect("joined-hosts", VIEWS)
        page.go("Volumes", "guest")
        page.shows("systemctl enable --now ashlar-vhost@guest")
        problems += page.inspect("attaching", VIEWS)
        c.ashlar("volume", "map", "guest", "hv1")
        wait_until("the exports to be left out", 30, lambda: not page.all("//code[contains(., 'ashlar-vhost@')]"))
        page.shows(f"/dev/disk/by-id/ashlar-vol-{system}-{volume}")
        assert problems == []


@pytest.mark.full
def test_the_traffic_classes_are_set_and_cleared(make_cluster: MakeCluster) -> None:
    c = make_cluster(*SECURE, "--mdm", "1", "--gateway")
    with chromium() as driver:
        page = Page(driver)
        page.sign_in(Api(c))
        page.go("Servers")
        for dscp in 18, 0:
            page.do("Traffic classes", rdma_traffic_class="106", tcp_dscp=str(dscp))
            shown = c.ashlar("system", "show")
            assert (shown["rdma_traffic_class"], shown["tcp_dscp"]) == (106, dscp)
