# SPDX-License-Identifier: MIT
"""The command that a refusal or a warning recommends is run as printed, and removes the obstacle."""
import concurrent.futures
import os
import pathlib
import re
import shlex
import uuid

import pytest

from lib.access import PASSWORD, Shell
from lib.env import ROOT
from lib.snapshots import refused
from lib.wait import wait_until


def run(cluster, *lines):
    for line in lines:
        done = cluster.run(*shlex.split(line), timeout=300)
        assert done.returncode == 0, f"ashlar {line}: {done.stderr}"


def follow(cluster, message, obstacle):
    assert obstacle in message
    advice = re.findall(r"`ashlar ([^`]+)`", message)
    assert advice, message
    run(cluster, advice[0])


def overcome(cluster, line, obstacle):
    """The command is refused because of the obstacle, and succeeds after the advice."""
    follow(cluster, refused(cluster, *shlex.split(line)), obstacle)
    run(cluster, line)


def warnings(cluster, code):
    return [reason["message"] for reason in cluster.status()["reason_details"] if reason["code"] == code]


@pytest.mark.parametrize("line", [
    "volume show x", "volume delete x", "volume resize x --size 1G", "volume map x sdc1", "volume undelete x",
    "volume create x --size 8M --pool x", "volume clone x y", "snapshot create s --volume x", "snapshot delete x",
    "snapshot list x", "snapshot delete --group 99999", "snapshot-policy set x --keep 1", "snapshot-policy delete x",
    "sds enter-maintenance x", "sds remove x", "device remove x", "device readmit x", "pool set x --spare 5",
    "pool delete x", "fault-set delete x", "protection-domain delete x", "sdc remove x", "scrub start x", "mdm show x",
    "device list --pool x", "sds list --fault-set x", "user show x"])
def test_an_unknown_name_leads_to_a_list(cluster, line):
    follow(cluster, refused(cluster, *line.split()), "no")


def test_snapshots_and_policies(cluster):
    run(cluster, "volume create db --size 8M", "snapshot-policy create p --every 1s --keep 100",
        "snapshot-policy add-volume p db")
    name = wait_until("a snapshot", 10, lambda: cluster.ashlar("snapshot", "list", "db", "--names")["snapshots"])[0]
    run(cluster, f"snapshot set {name} --locked")
    overcome(cluster, f"snapshot delete {name}", "is locked")
    overcome(cluster, "snapshot-policy delete p", "still has volumes")
    run(cluster, "snapshot create safe --volume db --secure-for 1h")
    follow(cluster, refused(cluster, "snapshot", "delete", "safe"), "is secure")


def test_a_new_client_is_led_to_its_volume(cluster):
    run(cluster, "volume create vm --size 8M")
    nbd = ["nbd", "--volume", "vm", "--guid", str(uuid.uuid4()), "--socket", f"{cluster.logs}/vm.sock", "--state-dir",
           cluster.logs]
    follow(cluster, refused(cluster, *nbd), "is not known")
    follow(cluster, refused(cluster, *nbd), "is not mapped")
    sdc = cluster.ashlar("volume", "show", "vm")["mapped_to"][0]
    follow(cluster, refused(cluster, "volume", "map", "vm", sdc, "--read-only"), "already mapped")


def test_too_little_spare_in_one_of_two_pools_of_a_name(cluster):
    run(cluster, "protection-domain create pd2", "pool create pool1 --protection-domain pd2")
    try:
        follow(cluster, warnings(cluster, "POOL_SPARE_LOW")[0], "below the largest fault unit")
        assert not warnings(cluster, "POOL_SPARE_LOW")
    finally:
        run(cluster, "pool delete pool1 --protection-domain pd2", "protection-domain delete pd2")


@pytest.mark.full
def test_servers_and_disks(make_cluster, tmp_path):
    c = make_cluster("--mdm", "1", "--sds", "4", "--pgs", "32")
    c.volume("v", "8MiB")
    disk = tmp_path / "disk"
    add = f"device add --sds sds1 --path {disk}"
    with open(disk, "wb") as f:
        f.truncate(512 << 20)
    run(c, add + " --wait")
    os.truncate(disk, 1 << 20)
    wait_until("the disk to fail", 30, lambda: warnings(c, "DEVICE_FAILED"))
    os.unlink(disk)
    with open(disk, "wb") as f:
        f.truncate(512 << 20)
    follow(c, refused(c, *add.split()), "is already device")
    wait_until("the record to go", 60, lambda: len(c.ashlar("device", "list")["devices"]) == 4)
    run(c, add + " --wait", "sds enter-maintenance sds2 --wait")
    follow(c, refused(c, "sds", "enter-maintenance", "sds2"), "already in maintenance")
    run(c, "wait rebalanced")
    wait_until("the end of the maintenance", 30, lambda: not warnings(c, "SDS_MAINTENANCE"))
    overcome(c, "sds set-fault-set sds2 fs1", "in fault set")


def exits(cluster):
    return sum(event["code"] == "MAINTENANCE_ENDS" for event in cluster.ashlar("event", "list")["events"])


@pytest.mark.ci
def test_maintenance_while_another_sds_is_leaving_it(make_cluster):
    c = make_cluster("--mdm", "1", "--sds", "3", "--pgs", "16")
    run(c, "volume create db --size 8M", "sds enter-maintenance sds1 --wait")
    c.control("kill", "sds1")
    run(c, "sds exit-maintenance sds1")
    message = refused(c, "sds", "enter-maintenance", "sds2")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        waiting = pool.submit(follow, c, message, "still leaving maintenance")
        wait_until("the advice to be accepted", 30, lambda: waiting.done() or exits(c) == 2)
        c.control("start", "sds1")
        waiting.result()
    run(c, "sds enter-maintenance sds2")


@pytest.mark.full
def test_an_open_cluster_is_led_to_its_first_user(make_cluster):
    c = make_cluster("--mdm", "1", "--sds", "2", "--pgs", "16")
    c.env["ASHLAR_CREDENTIALS"] = f"{c.dir}/mdm1/state/credentials"
    message = refused(c, "user", "create", "alice", "--role", "Monitor")
    follow(c, message, "the cluster is open")
    Shell(c)("user", "create", "alice", "--role", "Monitor", stdin=PASSWORD)
    assert [c.ashlar("user", "show", "alice")] == c.ashlar("user", "list")["users"]


def test_every_guess_names_a_command(cluster):
    """The table in guess.c has them without backticks, so the check of the messages does not see them."""
    source = pathlib.Path(ROOT, "cli/core/guess.c").read_text(encoding="utf-8")
    phrases = re.findall(r'\{"([a-z]+)[a-z|]*",\s+"([a-z-]*)[a-z|-]*",\s+"([a-z -]+)"\}', source.split("relatives")[0])
    assert len(phrases) > 20
    for noun, verb, command in phrases:
        assert f"you may mean `ashlar {command}`" in cluster.run(noun, *verb.split()).stderr
        run(cluster, f"{command} --help")
