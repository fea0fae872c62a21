# SPDX-License-Identifier: MIT
"""The console in Chromium: agents and their disks. The test takes the agents' part in the protocol."""
import pathlib
import uuid
from collections.abc import Iterator

import pytest

from lib.access import SECURE, Connection
from lib.agents import CLAIM, Server, StandIn
from lib.browser import ENTER, Page, chromium
from lib.client_agents import Client
from lib.cluster import DevCluster
from lib.gateway import Api
from lib.machines import THREE_SERVERS, new_disk, wait_known, wait_state
from lib.native_api import Native
from lib.replication import write
from lib.sealing import MakeCluster, noise, seal, unpace
from lib.snapshots import attached, contents
from lib.wait import wait_until

pytestmark = pytest.mark.full
VIEWS = ((390, "dark"), (1280, "light"))
PLACES = (("Servers",), ("Servers", "host1"), ("Topology",), ("Devices",), ("Devices", "sds1-d1"), ("Dashboard",))
FAILING = {"health": 2, "detail": "reliability is degraded"}
Site = tuple[DevCluster, list[StandIn]]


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


@pytest.fixture(name="site")
def fixture_site(make_cluster: MakeCluster) -> Iterator[Site]:
    """Each server has a device, a free disk and one with foreign data."""
    c = make_cluster("--secure", *THREE_SERVERS, "--gateway")
    c.ashlar("volume", "create", "v", "--size", "8MiB")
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
    yield c, agents
    for agent in agents:
        agent.stop.set()


def test_each_server_is_shown_once_with_its_failing_disk(site: Site) -> None:
    c, agents = site
    volume = c.ashlar("volume", "show", "v")["id"]
    with chromium() as driver:
        page, api, problems = Page(driver), Native(c), []
        page.sign_in(Api(c))
        for state in ("healthy", "failing"):
            for place in PLACES:
                page.go(*place)
                if state == "failing":
                    page.wait("the mark", lambda: "failing" in page.text().lower(), 20)
                    replace = "//main//button[starts-with(., 'Replace')][contains(@class, 'primary')]"
                    page.find(replace)
                    assert len(page.all(replace)) == 1
                problems += page.inspect("-".join((state, *place)).lower(), VIEWS)
            agents[0].inventory["disks"][0]["smart"] = FAILING
            c.ashlar("disk", "list")

        for place in (("Devices",), ("Servers", "host1")):
            page.go(*place)
            page.shows("S5GXHOST1B")
            assert page.text().count("S5GXHOST1A") == 1
            page.find("//tr[td='sds1-d1'][contains(., 'S5GXHOST1A')]")
        page.go("Devices", "sds1-d1")
        page.find("//*[@aria-label='Disk sda of host1']//button[.='Exclude']")

        page.go("Servers")
        assert len(page.all("//main//a[.='host1']")) == 1
        agents[0].locate = lambda path: b"sdc" if path.endswith("/link") else b""
        for name in ("host1c", "link"):
            page.press("Replace device: sds1-d1")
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
    assert problems == []


def test_a_failing_disk_leads_the_alerts_and_nothing_is_up_without_a_quorum(site: Site) -> None:
    c, agents = site
    c.ashlar("pool", "set", "pool1", "--rebuild-grace", "1h")
    c.ashlar("protection-domain", "create", "pd2")
    c.ashlar("pool", "create", "idle", "--protection-domain", "pd2")
    agents[0].inventory["disks"][0]["smart"] = FAILING
    c.ashlar("disk", "list")

    def risks() -> dict[str, str]:
        return {alert["key"]: alert["risk"] for alert in c.status()["alerts"]}

    def inspect_places(state: str) -> list[str]:
        found = []
        for place in PLACES:
            page.go(*place)
            page.lacks("Loading…")
            found += page.inspect("-".join((state, *place)).lower(), VIEWS)
            assert state != "no-quorum" or not page.all("//main//*[contains(@class, 'badge good')]"), place
        return found
    with chromium() as driver:
        page = Page(driver)
        page.sign_in(Api(c))
        page.shows("A disk predicts its failure", 20)
        assert risks()["DISK_FAILING"] == "latent"
        page.press("Acknowledge", scope="//div[@class='item'][contains(., 'predicts its failure')]")
        page.confirm()
        page.shows("Acknowledged by")

        agents[2].stop.set()
        c.control("kill", "host3")
        page.shows("Server host3 is down", 30)
        page.shows("Data is at risk", 30)
        page.shows("Do not pull the disk")
        first, second = (each.text for each in page.all("//*[@aria-label='Alerts']/div/div/h3")[:2])
        assert "PGs have no other current replica" in first and "Server host3 is down" in second
        assert "A pool is not ready" not in page.text()
        assert risks()["DISK_FAILING"] == "last-replica" and c.status()["health"] == "degraded"
        problems = inspect_places("dead-server")

        c.control("kill", "host2")
        page.shows("No MDM quorum", 30)
        page.go("Servers")
        page.find("//tr[td='host2']/td[@data-label='State']/span[.='MDM down']")
        page.find("//tr[td='host1']/td[@data-label='State']/span[.='Was up']")
        assert problems + inspect_places("no-quorum") == []


def test_a_disk_with_last_replicas_is_replaced_as_its_alert_advises(site: Site) -> None:
    c, agents = site
    c.ashlar("pool", "set", "pool1", "--rebuild-grace", "1h")
    write(c, "v", (0, b"data" * (2 << 20)))
    agents[0].inventory["disks"][0]["smart"] = FAILING
    c.ashlar("disk", "list")
    agents[2].stop.set()
    c.control("kill", "host3")
    with chromium() as driver:
        page = Page(driver)
        page.sign_in(Api(c))
        page.shows("Data is at risk", 30)
        page.shows("replace the device with a disk in another slot")
        page.go("Dashboard", "Replace sds1-d1")
        page.fill(disk="Another", path=f"{c.dir}/host1b" + ENTER)
        page.wait("the outcome", lambda: not page.all("//dialog//form"), 60)
    wait_until("the rescue", 60, lambda: "no other current replica" not in str(c.status()["alerts"]))
    assert c.status()["degraded_pgs"], "the other PGs wait for the grace period"
    c.ashlar("pool", "set", "pool1", "--rebuild-grace", "1s")
    wait_state(c, 1, "succeeded")
    assert contents(c, "v") == b"data" * (2 << 20)


def test_a_failing_disk_with_needed_shards_leads_the_alerts(site: Site) -> None:
    """With three replicas, no PG depends on the disk."""
    c, agents = site
    c.ashlar("pool", "set", "pool1", "--replicas", "3", "--rebuild-grace", "1h")
    unpace(c)
    c.wait_in_sync()
    c.ashlar("pool", "set", "pool1", "--erasure-code", "2+1", "--force")
    write(c, "v", (0, noise(8)))
    seal(c, "v")
    agents[0].inventory["disks"][0]["smart"] = FAILING
    c.ashlar("disk", "list")
    with chromium() as driver:
        page = Page(driver)
        page.sign_in(Api(c))
        page.shows("A disk predicts its failure", 20)
        assert "Data is at risk" not in page.text()
        agents[2].stop.set()
        c.control("kill", "host3")
        page.shows("Data is at risk", 30)
        page.shows("up to 8 sealed chunks cannot spare the shards there", 30)
        assert "sealed chunks" in page.find("//*[@aria-label='Alerts']/div/div/h3").text
        assert {alert["key"]: alert["risk"] for alert in c.status()["alerts"]}["DISK_FAILING"] == "last-replica"
        assert page.inspect("needed-shards", VIEWS) == []


def test_free_disks_are_added_together(site: Site) -> None:
    c, _ = site
    with chromium() as driver:
        page = Page(driver)
        page.sign_in(Api(c))
        page.go("Devices")
        page.select("the disks on this page", "sdb of host3")
        page.shows("2 selected")
        page.press("Add selected")
        page.shows("For each of them: Formats the disk.")
        assert page.inspect("add-selected", VIEWS) == []
        page.confirm()
    wanted = {f"{c.dir}/host1b", f"{c.dir}/host2b"}
    wait_until("the devices", 20, lambda: wanted <= {row["path"] for row in c.ashlar("device", "list")["devices"]})
    assert len(c.ashlar("device", "list")["devices"]) == 5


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
