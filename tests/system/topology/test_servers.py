# SPDX-License-Identifier: MIT
"""Servers, holds and the operations of the MDM, on real daemons. tests/unit/mdm has the leader change at each step."""
import json
import os
import re
import shlex
import shutil
import subprocess
from collections.abc import Callable

import pytest

from lib.access import audit, new_session
from lib.clock import DAY, restart_with_clock
from lib.cluster import DevCluster
from lib.gateway import Api
from lib.load import Load
from lib.machines import THREE_SERVERS, new_disk, operation, servers, start_like, wait_known, wait_state
from lib.native_api import Native, problem
from lib.snapshots import refused
from lib.wait import wait_until

Make = Callable[..., DevCluster]


def follow_advice(cluster: DevCluster, message: str) -> None:
    command = re.findall(r"run `ashlar ([^`]+)`", message)[-1]
    cluster.ashlar(*shlex.split(command))


def reasons(cluster: DevCluster) -> dict[str, str]:
    status = cluster.status()
    return {detail["code"]: text for detail, text in zip(status["reason_details"], status["reasons"])}


def kill_leader(cluster: DevCluster) -> None:
    leader = wait_until("a leader", 20, cluster.leader)
    cluster.control("kill", leader)
    cluster.control("start", leader)


@pytest.mark.ci
def test_servers_and_holds(make_cluster: Make) -> None:
    c = make_cluster(*THREE_SERVERS, "--gateway", "--targets", "2")
    api = Native(c)
    c.volume("v", "8MiB")
    c.ashlar("volume", "create", "lun", "--size", "8MiB")
    c.ashlar("target", "publish", "lun", "--protocol", "iscsi", "--initiator", "iqn.2026-01.org.example:host")
    wait_known(c)
    release = c.ashlar("version")["version"]
    assert {name: (each["state"], each["sds"], each["mdm"], each["others"], each["releases"])
            for name, each in servers(c).items()} == {
        "host1": ("up", ["sds1"], ["mdm1"], ["sdt1", "gateway"], [release]),
        "host2": ("up", ["sds2"], ["mdm2"], ["sdt2"], [release]),
        "host3": ("up", ["sds3"], ["tb1"], [], [release])}
    assert "tb1" in c.run("server", "show", "host3").stdout

    c.ashlar("server", "can-stop", "host2", "--hold", "30m", "--reason", "new kernel")
    kill_leader(c)
    assert "is held" in refused(c, "sds", "enter-maintenance", "sds3")
    assert "is held" in refused(c, "drill", "run", "sds", "sds3", "--builtin", "--detach")
    host1 = api.named("/servers", "host1")["id"]
    assert "is held" in api.get(f"/servers/{host1}/can-stop")["reason"]
    assert problem(api.post, f"/servers/{host1}/actions/hold", seconds=60)[0] == "in_use"
    assert api.named("/servers", "host2")["hold_reason"] == "new kernel"
    wait_until("the gauge", 20, lambda: 'ashlar_server_held{server="host2"} 1' in Api(c).raw("GET", "/metrics").text)
    follow_advice(c, refused(c, "server", "can-stop", "host3"))
    assert api.get(f"/servers/{host1}/can-stop")["can_stop"]

    c.control("kill", "sdt2")
    assert "no other target node" in refused(c, "server", "can-stop", "host1")
    c.control("start", "sdt2")
    c.control("kill", "tb1")
    assert '"tb1" is unreachable' in refused(c, "server", "can-stop", "host2")
    assert servers(c)["host3"]["state"] == "degraded"
    c.ashlar("server", "can-stop", "host3")


@pytest.mark.full
def test_a_dead_server_is_replaced_in_a_secure_cluster(make_cluster: Make) -> None:
    """It ran the gateway, a target node and the only other manager. A CA rotation is waiting for them."""
    c = make_cluster(*THREE_SERVERS, "--secure", "--gateway", "--targets", "2")
    c.volume("v", "16MiB")
    load = Load(c, "v", 1, qd="2")
    wait_known(c)
    wait_until("the gateway", 20, lambda: "gateway" in servers(c)["host1"]["others"])
    backend, monitor = new_session(c, "bob", "BackendConfig"), new_session(c, "mo", "Monitor")
    monitor("server", "can-stop", "host1")
    monitor("server", "can-stop", "host1", "--hold", "1m", fails="permission denied")
    c.control("kill", "host1")
    wait_until("a leader", 20, c.leader)
    assert "has not renewed" in c.run("security", "rotate", "--timeout", "3").stderr
    wait_until("the rotation to wait", 20, lambda: "CA_ROTATION_PENDING" in reasons(c))
    start_like(c, "host1", "host4")
    assert (servers(c)["host1"]["state"], servers(c)["host4"]["state"]) == ("down", "new")

    replace = ("server", "replace", "host1", "--with", "host4")
    assert "--new-disk sds1-d1=PATH" in refused(c, *replace)
    replace += ("--new-disk", f"sds1-d1={c.dir}/sds-host4/new.img")
    backend(*replace, fails="permission denied")
    wait_until("the new MDM", 20, lambda: not c.run(*replace, "--dry-run").returncode)
    assert "No such file" in refused(c, *replace, "--wait")
    backend("operation", "cancel", 1, fails="permission denied")
    new_disk(c, "sds-host4/new.img")
    follow_advice(c, reasons(c)["OPERATION_PAUSED"])
    assert {step["state"] for step in wait_state(c, 1, "succeeded")["steps"]} == {"done"}

    wait_until("the rotation to end", 60, lambda: "CA_ROTATION_PENDING" not in reasons(c))
    c.ashlar("wait", "healthy", "--timeout", "50")
    wait_known(c)
    assert {name: (each["sds"], each["mdm"]) for name, each in servers(c).items()} == {
        "host2": (["sds2"], ["mdm2"]), "host3": (["sds3"], ["tb1"]), "host4": (["sds-host4"], ["mdm-host4"])}
    assert c.ashlar("sds", "show", "sds-host4")["fault_set"] == "fs1"
    assert {each["name"] for each in c.ashlar("security", "status")["credentials"]
            if each["state"] == "revoked"} == {"mdm1", "sds1", "sdt1", "gateway"}
    assert audit(c, action="operation.replace_server") and audit(c, actor="mdm:operation-1", action="mdm_set")
    load.end()


@pytest.mark.full
def test_a_running_server_that_leads_is_replaced_through_the_api(make_cluster: Make) -> None:
    c = make_cluster(*THREE_SERVERS, "--gateway")
    api = Native(c)
    c.volume("v", "32MiB")
    load = Load(c, "v", 1, qd="2")
    wait_known(c)
    c.ashlar("mdm", "transfer", "--to", "mdm2")
    start_like(c, "host2", "host4")
    old = api.named("/servers", "host2")["id"]
    disk = {"device_id": api.named("/devices", "sds2-d1")["id"], "path": new_disk(c, "sds-host4/new.img")}
    body = {"new_server_id": wait_until("host4", 20, lambda: api.all("/servers", name="host4"))[0]["id"],
            "new_disks": [disk]}
    planned = api.post(f"/servers/{old}/actions/plan-replacement", **body)["steps"]
    started = api.post(f"/servers/{old}/actions/replace", **body)
    assert [step["description"] for step in started["steps"]] == planned
    wait_state(c, 1, "succeeded")
    api.wait(started)
    assert [mdm["name"] for mdm in c.ashlar("mdm", "list")["mdms"]] == ["mdm1", "tb1", "mdm-host4"]
    c.ashlar("wait", "healthy", "--timeout", "50")
    load.end()


@pytest.mark.full
def test_the_disks_of_a_dead_server_move_with_their_last_replicas(make_cluster: Make) -> None:
    c = make_cluster(*THREE_SERVERS)
    c.volume("v", "32MiB")
    Load(c, "v", 1).end()
    wait_known(c)
    c.control("kill", "sds2")
    c.wait_down("sds2")
    c.control("kill", "host3")
    c.wait_down("sds3")
    c.control("start", "sds2")
    start_like(c, "host3", "host4")
    replace = ("server", "replace", "host3", "--with", "host4")
    assert "--moved-disk sds3-d1" in refused(c, *replace, "--new-disk", f"sds3-d1={new_disk(c, 'new.img')}")
    os.rename(f"{c.dir}/sds3/dev1.img", moved := f"{c.dir}/sds-host4/dev1.img")
    c.ashlar(*replace, "--moved-disk", f"sds3-d1={moved}", "--wait", "--timeout", "55")
    c.ashlar("wait", "healthy", "--timeout", "50")
    Load(c, "v", 2).end()


@pytest.mark.full
def test_a_device_replacement_outlives_its_command_and_its_leader(make_cluster: Make) -> None:
    c = make_cluster(*THREE_SERVERS)
    c.volume("v", "16MiB")
    c.ashlar("device", "rename", "sds1-d1", "bay7")
    c.control("kill", "sds1")
    c.wait_down("sds1")
    replace = ("device", "replace", "bay7", "--path", new_disk(c, "sds1/new.img"))
    late = c.run(*replace, "--timeout", "2")
    assert late.returncode == 3 and 'SDS "sds1" is down' in late.stderr
    follow_advice(c, refused(c, *replace))
    assert len(c.ashlar("device", "list")["devices"]) == 3

    with subprocess.Popen([f"{c.bin}/ashlar", *replace], env=c.env) as interrupted:
        wait_until("the operation", 20, lambda: len(c.ashlar("operation", "list")["operations"]) == 2)
        interrupted.kill()
    c.ashlar("operation", "pause", 2)
    kill_leader(c)
    c.control("start", "sds1")
    assert operation(c, 2)["state"] == "paused"
    c.ashlar("operation", "resume", 2, "--wait", "--timeout", "55")
    assert c.ashlar("device", "show", "bay7")["path"] == replace[-1]
    assert "drain the old device" in c.run("operation", "show", 2).stdout


@pytest.mark.full
def test_the_leader_is_killed_at_each_step_of_a_server_replacement(make_cluster: Make) -> None:
    c = make_cluster("--servers", "--mdm", "5", "--sds", "3", "--pgs", "16", "--device-size", "256MiB")
    c.volume("v", "32MiB")
    load = Load(c, "v", 1, qd="2")
    wait_known(c)
    c.control("kill", "host3")
    start_like(c, "host3", "host6")
    disk = new_disk(c, "sds-host6/new.img")
    c.ashlar("server", "replace", "host3", "--with", "host6", "--new-disk", f"sds3-d1={disk}")
    killed_at = -1
    while (shown := operation(c, 1))["state"] == "running":
        if shown["steps_done"] > killed_at:
            killed_at = shown["steps_done"]
            kill_leader(c)
    assert shown["state"] == "succeeded", shown
    c.ashlar("wait", "healthy", "--timeout", "50")
    assert len(c.ashlar("device", "list")["devices"]) == 3
    load.end()


@pytest.mark.full
def test_a_disk_of_a_full_pool_is_replaced_under_a_wrong_clock(make_cluster: Make) -> None:
    c = make_cluster(*THREE_SERVERS, "--mdm", "1")
    free = c.ashlar("pool", "show", "pool1")["free_bytes"]
    c.ashlar("volume", "create", "thick", "--size", free >> 20 << 20, "--thick")
    clock = restart_with_clock(c, "mdm1")
    c.ashlar("server", "can-stop", "host3", "--hold", "10m")
    clock.set(DAY)
    wait_until("the skew", 20, lambda: "CLOCK_SKEW" in reasons(c))
    c.ashlar("device", "replace", "sds2-d1", "--path", new_disk(c, "sds2/new.img"), "--wait", "--timeout", "55")
    assert 400 < servers(c)["host3"]["hold_seconds_left"] <= 600
    follow_advice(c, reasons(c)["SERVER_HELD"])
    assert not servers(c)["host3"]["held"]


@pytest.mark.full
def test_a_restore_cancels_operations(make_cluster: Make) -> None:
    c = make_cluster(*THREE_SERVERS, "--mdm", "1")
    c.volume("v", "16MiB")
    c.control("kill", "sds1")
    c.wait_down("sds1")
    replace = ("device", "replace", "sds1-d1", "--path", new_disk(c, "sds1/new.img"))
    assert c.run(*replace, "--timeout", "2").returncode == 3
    c.ashlar("mdm", "backup", backup := f"{c.dir}/mdm.backup")
    c.ashlar("operation", "cancel", 1)
    c.control("start", "sds1")
    c.wait_in_sync()

    c.control("kill", "mdm1")
    shutil.rmtree(state := f"{c.dir}/mdm1/state")
    os.mkdir(state)
    assert c.run("--state-dir", state, "--import-backup", backup, program="ashlar-mdm").returncode == 0
    c.control("start", "mdm1")
    restore = ("mdm", "restore", "--address", c.env["ASHLAR_MDM"])
    wait_until("the plan", 40, lambda: json.loads(c.run(*restore, "--json").stdout or "{}").get("blockers") == [])
    c.ashlar(*restore, "--apply")
    wait_until("a leader", 20, c.leader)
    assert "restored" in wait_state(c, 1, "cancelled")["reason"]
    c.wait_in_sync()
    c.ashlar(*replace, "--wait", "--timeout", "55")
    assert len(c.ashlar("device", "list")["devices"]) == 3
