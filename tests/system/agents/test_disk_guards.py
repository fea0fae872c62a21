# SPDX-License-Identifier: MIT
"""What agents report of a disk counts in every action and view. The test takes the agents' part in the protocol."""
import os
import pathlib
import shutil
import uuid
from collections.abc import Iterator
from typing import Any

import nbd
import pytest

from lib.access import Connection, Shell
from lib.agents import WIPE, Server, StandIn
from lib.clock import DAY, restart_with_clock
from lib.cluster import DevCluster
from lib.env import BIN
from lib.gateway import Api, Scli, metric
from lib.helper import Sandbox
from lib.inventory import PATH, SATA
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
    sds = int(api.named("/sdss", "sds1")["id"], 16)
    move, root = {"cache_set": {"sds": sds, "new_path": path}}, Connection(c, f"{c.dir}/mdm1/state/credentials")
    assert "is excluded" in root.call(admin={"command": move}).error.message
    assert "is excluded" in root.call(admin={"command": {"sds_fault_set": {"sds": sds}}}, parts=move).error.message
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
def test_exclusions_guard_a_forgotten_server(site: Site) -> None:
    c, (agent, other) = site
    shell, path = Shell(c), new_disk(c, "guest.img")
    inventory = agent.inventory = {"disks": [{"name": "sdb", "serial": "GUEST", "path": path}]}
    c.ashlar("disk", "exclude", "host1:sdb")
    agent.close()
    other.close()
    change_leader(c)
    before, add = os.stat(path).st_mtime_ns, ("device", "add", "--sds", "sds1")
    for command in (add, ("device", "replace", "sds1-d1"), ("cache", "add", "--sds", "sds1", "--mode", "read")):
        shell(*command, "--path", path, "--force", fails="run `ashlar disk include 'GUEST'`")
    for sds in ("sds2", "sds3"):  # forgotten without exclusions, and never with an agent
        c.ashlar("device", "add", "--sds", sds, "--path", new_disk(c, f"{sds}.img"))

    agent = StandIn(c, "host1", print)
    agent.inventory = inventory
    shell(*add, "--path", path, fails="is excluded")
    c.ashlar(*add, "--path", new_disk(c, "spare.img"))
    agent.close()
    shell(*add, "--path", path, fails="may be an excluded disk")
    assert os.stat(path).st_mtime_ns == before
    shell("disk", "include", "UNKNOWN", fails="is not excluded")
    c.ashlar("disk", "include", "GUEST")
    c.ashlar(*add, "--path", path)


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
def test_a_device_has_the_health_of_one_disk(site: Site) -> None:
    """All have one serial number. Each new disk is a better match, and is listed last."""
    c, (agent, _) = site
    device = c.ashlar("device", "show", "sds1-d1")
    label, path = {"device_uuid": uuid.UUID(device["uuid"]).bytes}, {"path": device["path"]}
    agent.inventory["disks"] = []
    for name, match, warning, smart in (("sda", path, "worn", {"wear_pct": 95}),
                                        ("sdb", label, "failing", {"health": 2}),
                                        ("sdc", label | path, "bad-sectors", {"pending_sectors": 1})):
        agent.inventory["disks"].append({"name": name, "serial": "BAY", "smart": {"health": 1, **smart}, **match})
        c.ashlar("disk", "list")
        wait_until(warning, 20,
                   lambda warning=warning: c.ashlar("device", "show", "sds1-d1")["disk_warning"] == warning)
        assert [text.split()[1] for text in c.status()["reasons"] if "device replace sds1-d1" in text] == [name]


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
    Server(c, "sds3")  # an agent names its SDS after its server
    status = c.run("status").stdout
    assert "run `ashlar server accept sds3 --reinstalled`" in status and "lost for good" not in status


class Helped(StandIn):
    """Passes its orders to the real ashlar-helper."""

    def __init__(self, c: DevCluster, name: str, box: Sandbox) -> None:
        self.box, self.refusals = box, list[str]()
        super().__init__(c, name, print)
        self.locate = lambda path: box.ask(f"locate {path.encode().hex()}\n".encode()).data if path else b""

    def obey(self, order: Any) -> None:
        if order.verb == WIPE:
            self.refusals.append(self.box.ask(f"wipe {order.disk_tag}\n".encode()).message)
        self.inventory = {"disks": list(self.box.disks().values())}


@pytest.mark.ci
def test_other_names_of_a_disk(make_cluster: MakeCluster, box: Sandbox) -> None:
    """The block devices exist only as nodes in the helper's sandbox, and are never opened."""
    box.inventory.add("sda", "A", dev="240:9")
    box.inventory.add("sdb", "B", dev="240:0", sdb1__dev="240:1", sdb1__partition=1)
    box.run(f"""cd {PATH}/sys; mkdir -p dev/block; cd dev/block; ln -s ../../devices/{SATA}/block/sdb/sdb1 240:1
        for n in 2 3 4 5; do mkdir -p 240:$n/slaves 240:$n/loop; echo 240:$n >240:$n/dev; done
        ln -s {PATH}/sys/block/sda ../../240:1 240:2/slaves; ln -s ../../240:2 240:3/slaves
        ln -s ../../240:3 240:4/slaves; echo /run/test-lv >240:5/loop/backing_file
        n=1; for name in partition array luks lv loop; do mknod /run/test-$name b 240 $n; n=$((n + 1)); done""")
    twin = box.inventory.add("sdc", "TWO-PATHS")
    box.inventory.add("sdd", "TWO-PATHS", holders__md0__size=1)
    nameless = box.inventory.add("xvdb", "")
    box.run(f"rm {PATH}/dev/disk/by-path/*")
    for image in (twin, nameless):
        with image.open("r+b") as file:
            file.write(b"data")
    c = make_cluster("--secure", "--servers", "--mdm", "1", "--sds", "2", "--pgs", "16", "--gateway")
    agent = Helped(c, "host1", box)
    box.run(f"ln -s {PATH}/dev/sdc /run/link")
    for path, name in (("/run/link", "sdc"), ("/run/test-partition", "sdb"), ("/run/nothing", "")):
        assert Native(c).post("/disks/actions/locate", server="host1", path=path)["name"] == name
    c.ashlar("disk", "wipe", "host1:sdc", "host1:xvdb", "--yes")
    for image in (twin, nameless):
        with image.open("rb") as file:
            assert file.read(4) == b"data"
    assert "same serial number as sdd" in agent.refusals[0] and "nor a stable name" in agent.refusals[1]
    c.ashlar("disk", "exclude", "B")
    for name in ("partition", "array", "luks", "lv", "loop"):
        Shell(c)("device", "add", "--sds", "sds1", "--path", f"/run/test-{name}", "--force",
                 fails="run `ashlar disk include host1:sdb`")
    agent.stop.set()


@pytest.mark.ci
def test_every_api_warns_of_overwritten_data(site: Site, tmp_path: pathlib.Path) -> None:
    c, (agent, _) = site
    paths = [new_disk(c, name) for name in "abcd"]
    agent.inventory["disks"] = [{"name": f"sd{path[-1]}", "serial": path[-1], "path": path, "reason": "not-blank",
                                 "detail": "has unrecognized data at byte 0"} for path in paths]
    api, warning = Native(c), "has unrecognized data at byte 0, which is overwritten"
    sds, pool = api.named("/sdss", "sds1")["id"], api.named("/pools", "pool1")["id"]
    assert warning in api.post("/devices", sds_id=sds, pool_id=pool, path=paths[0])["note"]
    c.ashlar("device", "set", "sds1-d1", "--media", "hdd")
    assert warning in api.post("/caches", sds_id=sds, path=paths[1], mode="read")["note"]
    scli = Scli(c, tmp_path)
    add = "--add_sds_device --sds_name sds1 --storage_pool_name pool1 --device_path"
    scli(f"{add} {paths[2]}", warning)
    c.ashlar("disk", "exclude", "host1:sdd")
    scli(f"{add} {paths[3]} --force_device_takeover", "is excluded", 7)


@pytest.mark.ci
def test_no_wipe_right_after_the_sds_died(site: Site) -> None:
    c, (agent, _) = site
    agent.inventory["disks"] = [{"name": "vdb", "path": f"{c.dir}/dev/disk/by-path/slot", "reason": "partitions"}]
    c.ashlar("disk", "list")
    change_leader(c)
    c.ashlar("disk", "wipe", "host1:vdb", "--yes")
    c.control("kill", "sds1")
    Shell(c)("disk", "wipe", "host1:vdb", "--yes", fails='may hold device "sds1-d1"')


@pytest.mark.full
def test_no_wipe_of_a_device_that_the_backup_lacks(make_cluster: MakeCluster) -> None:
    c = make_cluster("--secure", "--servers", "--mdm", "1", "--sds", "2", "--pgs", "16")
    agent, mdm = StandIn(c, "host2", print), c.data()["nodes"]["mdm1"]
    c.ashlar("mdm", "backup", backup := f"{c.dir}/backup")
    c.ashlar("device", "add", "--sds", "sds2", "--path", new_disk(c, "late"))
    agent.inventory["disks"] = [{"name": "sdb", "serial": "LATE", "reason": "ashlar",
                                 "device_uuid": uuid.UUID(c.ashlar("device", "show", "sds2-d2")["uuid"]).bytes}]
    c.control("stop", "mdm1")
    shutil.rmtree(state := f"{mdm['dir']}/state")
    assert c.run("--state-dir", state, "--import-backup", backup, program="ashlar-mdm").returncode == 0
    c.control("start", "mdm1")
    assert c.run("disk", "wipe", "LATE", "--yes", "--timeout", "3").returncode
    restore = ("mdm", "restore", "--address", f"{mdm['ip']}:{mdm['port']}", "--apply")
    wait_until("the restore", 30, lambda: c.run(*restore).returncode == 0)
    wait_until("the agent", 30, lambda: disks(c))
    Shell(c)("disk", "wipe", "LATE", "--yes", fails='holds device "sds2-d2"')
    agent.stop.set()


@pytest.mark.full
def test_guards_with_a_full_pool_a_wrong_clock_and_a_pending_rotation(make_cluster: MakeCluster) -> None:
    c = make_cluster("--secure", "--servers", "--mdm", "1", "--sds", "2", "--pgs", "16", "--device-size", "256MiB")
    agent, spare = StandIn(c, "host1", print), new_disk(c, "spare")
    used = {"name": "sda", "serial": "A", "path": c.ashlar("device", "show", "sds1-d1")["path"]}
    agent.inventory["disks"] = [used, {"name": "sdb", "serial": "B", "path": spare, "reason": "partitions"}]
    c.volume("v", "1GiB")
    disk = nbd.NBD()
    disk.connect_uri(c.nbd("v").uri)
    with pytest.raises(nbd.Error, match="ENOSPC"):
        for chunk in range(1024):
            disk.pwrite(b"f" * 4096, chunk << 20)
    c.ashlar("security", "rotate", "--no-wait")  # it waits for the agent
    restart_with_clock(c, "mdm1", offset_s=3 * DAY)
    wait_until("the agent", 30, lambda: disks(c))

    Shell(c)("disk", "wipe", "A", "--yes", fails='holds device "sds1-d1"')
    c.ashlar("disk", "exclude", "B")
    Shell(c)("device", "add", "--sds", "sds1", "--path", spare, "--force", fails="is excluded")
    c.ashlar("disk", "include", "B")
    c.ashlar("disk", "wipe", "B", "--yes")
    used["smart"] = {"health": 2, "detail": "reliability is degraded"}
    wait_until("the warning", 20, lambda: disks(c) and "DISK_FAILING" in reasons(c))
    c.ashlar("device", "replace", "sds1-d1", "--path", spare)
    wait_until("the replacement", 60, lambda: all(
        device["path"] != used["path"] for device in c.ashlar("device", "list")["devices"]))
    assert disk.pread(4096, 0) == b"f" * 4096 and c.ashlar("security", "status")["pending"]
    agent.stop.set()
