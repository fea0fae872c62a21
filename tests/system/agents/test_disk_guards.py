# SPDX-License-Identifier: MIT
"""What agents report of a disk counts in every action and view. The test takes the agents' part in the protocol."""
import os
from collections.abc import Iterator
from typing import Any

import pytest

from lib.access import Shell
from lib.agents import StandIn
from lib.cluster import DevCluster
from lib.env import BIN
from lib.gateway import Api, metric
from lib.machines import THREE_SERVERS, new_disk, wait_known
from lib.native_api import Native
from lib.sealing import MakeCluster
from lib.terminal import answer
from lib.wait import wait_until

Site = tuple[DevCluster, list[StandIn]]


@pytest.fixture(name="site")
def three_servers(make_cluster: MakeCluster) -> Iterator[Site]:
    c = make_cluster("--secure", *THREE_SERVERS, "--gateway")
    agents = [StandIn(c, f"host{number}", print) for number in (1, 2)]
    wait_until("the agents", 20, lambda: all(row["state"] == "connected"
                                             for row in c.ashlar("server", "agents")["agents"]))
    yield c, agents
    for agent in agents:
        agent.stop.set()


def reasons(c: DevCluster) -> dict[str, str]:
    status = c.status()
    return {detail["code"]: text for detail, text in zip(status["reason_details"], status["reasons"])}


def disks(c: DevCluster) -> dict[str, Any]:
    return {f"{row['server']}:{row['name']}": row for row in c.ashlar("disk", "list")["disks"]}


def change_leader(c: DevCluster) -> None:
    other, = {"mdm1", "mdm2"} - {c.leader()}
    api = Native(c)
    api.post(f"/mdms/{api.named('/mdms', other)['id']}/actions/transfer-leadership")
    wait_until("the new leader", 20, lambda: c.leader() == other)


def test_no_route_formats_an_excluded_disk(site: Site) -> None:
    c, (agent, _) = site
    shell, path = Shell(c), new_disk(c, "guest.img")
    with open(path, "r+b") as file:
        file.write(b"a database without a signature")
    os.symlink(path, alias := f"{path}.alias")
    agent.inventory["disks"] = [{"name": "sdb", "serial": "GUEST", "path": path, "aliases": [alias],
                                 "reason": "not-blank", "detail": "has unrecognized data at byte 0"}]
    c.ashlar("disk", "exclude", "host1:sdb")
    assert disks(c)["host1:sdb"]["use"] == "has unrecognized data at byte 0; excluded"
    before, add = os.stat(path).st_mtime_ns, ("device", "add", "--sds", "sds1", "--path", path)
    for command in (add, (*add[:-1], alias, "--force"), ("device", "replace", "sds1-d1", "--path", path, "--force"),
                    ("cache", "add", "--sds", "sds1", "--path", path, "--mode", "read", "--force"),
                    ("disk", "wipe", "GUEST", "--yes")):
        shell(*command, fails="run `ashlar disk include host1:sdb`")
    api = Native(c)
    assert "is excluded" in api.raw("POST", f"/disks/{api.all('/disks')[0]['id']}/actions/wipe", json={}).text
    change_leader(c)
    shell(*add, "--force", fails="excluded")

    c.ashlar("disk", "include", "host1:sdb")
    assert "was not changed" in answer([f"{BIN}/ashlar", *add], c.env, "n")
    assert os.stat(path).st_mtime_ns == before
    script = c.run(*add)
    assert script.returncode == 0 and "has unrecognized data at byte 0, and will be overwritten" in script.stderr
    assert len(c.messages("DISK_OVERWRITE")) == 1
    shell("disk", "wipe", "GUEST", "--yes", fails='holds device "sds1-d2"')


@pytest.mark.ci
def test_a_failing_disk_stops_planned_work(site: Site) -> None:
    c, (agent, _) = site
    c.volume("v", "8MiB")
    wait_known(c)
    disk = {"name": "sda", "serial": "A", "path": c.ashlar("device", "show", "sds1-d1")["path"],
            "smart": {"health": 2, "detail": "reliability is degraded"}}
    agent.inventory["disks"] = [disk]
    assert disks(c)["host1:sda"]["health_warning"] == "failing"
    wait_until("the record", 20, lambda: c.ashlar("device", "show", "sds1-d1")["disk_warning"] == "failing")
    assert "ashlar device replace sds1-d1" in reasons(c)["DISK_FAILING"]
    wait_until("the gauge", 20, lambda: metric(Api(c), "device_disk_failing", device="sds1-d1", sds="sds1") == 1)

    del disk["smart"]
    change_leader(c)
    assert disks(c)["host1:sda"]["health"] == "unknown" and "DISK_FAILING" in reasons(c)
    for command in (("server", "can-stop", "host2"), ("server", "restart", "host2", "--dry-run"),
                    ("sds", "enter-maintenance", "sds2"), ("device", "remove", "sds2-d1", "--force")):
        Shell(c)(*command, fails='first replace device "sds1-d1"')
    c.ashlar("server", "can-stop", "host1")
    assert len(c.messages("DISK_DETERIORATED")) == 1
    c.ashlar("disk", "exclude", "A")
    wait_until("the warning to end", 20, lambda: "DISK_FAILING" not in reasons(c))
    c.ashlar("server", "can-stop", "host2")


@pytest.mark.ci
def test_guests_and_warnings_about_servers(site: Site) -> None:
    c, agents = site
    os.makedirs(f"{c.dir}/dev/disk")
    for number, agent in enumerate(agents, 1):
        agent.inventory = {"version": f"0.6.0-{number}", "state_bytes": 1 << 34, "state_free_bytes": 1 << 20, "disks": [
            {"name": "sdb", "serial": "drive-scsi1", "transport": "virtio",
             "path": new_disk(c, f"dev/disk/by-id/{number}")},
            {"name": "sdc", "serial": f"C{number}",
             "smart": {"health": 1, "sectors_known": True, "reallocated_sectors": 9000, "pending_sectors": 1500}}]}
    assert disks(c)["host1:sdc"]["use"] == "has 9000 reallocated and 1500 pending sectors"
    assert {"DISK_BAD_SECTORS", "RELEASES_MIXED", "SERVER_SPACE_LOW"} <= set(reasons(c))
    Shell(c)("device", "add", "--all", "--yes", fails="--without-serial")
    c.ashlar("disk", "exclude", "host2:sdb")
    agents[1].inventory["disks"][0]["name"] = "sdd"
    added = c.ashlar("device", "add", "--all", "--yes", "--without-serial")["disks"]
    assert [(row["server"], row["name"]) for row in added] == [("host1", "sdb")]

    other = {"ssd": "hdd", "hdd": "ssd"}[c.ashlar("device", "show", "sds1-d1")["detected_media"]]
    agents[0].inventory["disks"] = [{"name": "sde", "serial": "E", "rotational": other == "hdd"}]
    Shell(c)("device", "add", "--all", "--yes", fails=f"--media {other}")

    wait_known(c)
    c.control("kill", "host3")
    wait_until("one alert", 30, lambda: ["Server host3 is down"] == [
        alert["title"] for alert in c.status()["alerts"] if alert["severity"] != "warning"])
