# SPDX-License-Identifier: MIT
"""The Proxmox VE plugin against real clusters, without the kernel client. tests/vm/test_proxmox.py has devices."""
import json
import os
import pathlib
import re
import subprocess
import uuid

import pytest

from lib.env import ROOT
from lib.replication import SMALL, pair, sync, write
from lib.snapshots import MIB, connect, contents, wait_space
from lib.wait import wait_until


class Refused(Exception):
    pass


class Node:
    """A Proxmox VE node that is the SDC sdc1 of `cluster`, with one storage."""

    def __init__(self, cluster, namespace):
        self.cluster, self.guests, self.bin = cluster, {}, cluster.bin
        self.config = f"ashlar: ashlar\n\tashlar-pool pool1\n\tashlar-namespace {namespace}\n"

    def __call__(self, function, *args):
        request = {"function": function, "args": args, "config": self.config, "env": {"PVE_TEST_NODE": "sdc1"},
                   "cluster": {"guests": self.guests, "quorate": 1}, "device_wait_s": 0}
        folders = ("deploy/proxmox", "tests/proxmox/cluster", "tests/proxmox/storage")
        done = subprocess.run(["perl", "-T", *(f"-I{ROOT}/{each}" for each in folders), f"{ROOT}/tests/proxmox/driver"],
                              input=json.dumps(request),
                              env=self.cluster.env | {"PATH": f"{self.bin}:/usr/bin"},
                              text=True, stdout=subprocess.PIPE, timeout=120, check=True)
        reply = json.loads(done.stdout)
        if "error" in reply:
            raise Refused(reply["error"])
        return reply["result"]

    def refusal(self, *call):
        with pytest.raises(Refused) as caught:
            self(*call)
        return str(caught.value)

    def alloc(self, vmid, size_mib=1):
        self.guests[vmid] = {"node": "sdc1"}
        return self("vdisk_alloc", "ashlar", vmid, "raw", None, size_mib * 1024)

    def listed(self):
        return [image["volid"] for image in self("vdisk_list", "ashlar")["ashlar"]]

    def follow(self, advice, containing=""):
        commands = [each for each in re.findall(r"`ashlar ([^`]+)`", advice) if containing in each]
        assert commands, advice
        for command in commands:
            self.cluster.ashlar(*command.split())


def names(cluster, namespace):
    return sorted(cluster.ashlar("volume", "list", "--names", "--label", f"pve/namespace={namespace}")["volumes"])


def add_sdc(cluster, name):
    cluster.ashlar("sdc", "add", name, "--guid", uuid.uuid4())


def test_an_undeleted_disk_does_not_replace_the_next_guests(cluster):
    cluster.ashlar("pool", "set", "pool1", "--undelete-retention", "7d")
    node = Node(cluster, "reuse")
    node("vdisk_free", node.alloc(100, 8))
    disk = node.alloc(100, 16)
    cluster.ashlar("volume", "undelete", "reuse.vm-100-disk-0", "--name", "recovered")
    for call in (("activate_volumes", [disk]), ("volume_size_info", disk), ("volume_snapshot", disk, "s"),
                 ("volume_resize", disk, 32 * MIB, 0), ("vdisk_create_base", disk), ("vdisk_free", disk)):
        advice = node.refusal(*call)
        assert "'recovered' and 'reuse.vm-100-disk-0'" in advice
    assert node.listed() == [disk] and names(cluster, "reuse") == ["recovered", "reuse.vm-100-disk-0"]
    node.follow(advice, "recovered")
    assert node("volume_size_info", disk) == 16 * MIB
    node("vdisk_free", disk)
    assert names(cluster, "reuse") == ["recovered"]


def test_an_undeleted_snapshot_does_not_replace_its_successor(cluster):
    cluster.ashlar("pool", "set", "pool1", "--undelete-retention", "7d")
    node = Node(cluster, "snap")
    disk = node.alloc(100)
    node("volume_snapshot", disk, "daily")
    node("volume_snapshot_delete", disk, "daily")
    write(cluster, "snap.vm-100-disk-0", (0, b"n" * MIB))
    node("volume_snapshot", disk, "daily")
    cluster.ashlar("volume", "undelete", "snap.vm-100-disk-0.daily", "--name", "yesterday")
    for function in ("volume_rollback_is_possible", "volume_snapshot_rollback", "volume_snapshot_delete"):
        advice = node.refusal(function, disk, "daily")
        assert "'yesterday' and 'snap.vm-100-disk-0.daily'" in advice
    node.follow(advice, "yesterday")
    node("volume_snapshot_rollback", disk, "daily")
    assert contents(cluster, "snap.vm-100-disk-0") == b"n" * MIB


def test_a_volume_that_takes_a_disks_name_during_an_operation_is_left_alone(cluster, tmp_path):
    node = Node(cluster, "race")
    disk = node.alloc(100)
    cluster.ashlar("volume", "create", "bystander", "--size", "1MiB")
    wrapper = tmp_path / "ashlar"
    wrapper.write_text(f"""#!/bin/sh
        PATH={cluster.bin}
        [ "$2" = delete ] && ashlar volume rename race.vm-100-disk-0 moved >&2 &&
            ashlar volume rename bystander race.vm-100-disk-0 >&2
        exec ashlar "$@"
        """)
    wrapper.chmod(0o755)
    node.bin = tmp_path
    assert 'is named "moved"' in node.refusal("vdisk_free", disk)
    node.bin = cluster.bin
    node("vdisk_free", disk)
    assert names(cluster, "race") == [] and cluster.ashlar("volume", "show", "race.vm-100-disk-0")


def test_clones_and_copies_do_not_take_a_disks_labels(cluster):
    node = Node(cluster, "copies")
    node.alloc(100)
    cluster.ashlar("volume", "clone", "copies.vm-100-disk-0", "clone")
    cluster.ashlar("volume", "copy", "copies.vm-100-disk-0", "copy", "--pool", "pool1")
    cluster.ashlar("snapshot", "create", "snapshot", "--volume", "copies.vm-100-disk-0")
    assert names(cluster, "copies") == ["copies.vm-100-disk-0"]


def test_disks_and_clones_get_the_class_of_the_storage(cluster):
    cluster.ashlar("class", "create", "standard", "--iops-limit", "500")
    node = Node(cluster, "classy")
    template = node("vdisk_create_base", node.alloc(100))
    node.config += "\tashlar-class standard\n"
    node.alloc(101)
    node("vdisk_clone", template, 101)
    assert cluster.ashlar("volume", "list", "--names", "--class", "standard")["volumes"] == [
        "classy.vm-101-disk-0", "classy.vm-101-disk-1"]


def test_pvesm_add_with_the_manuals_options(cluster):
    page = pathlib.Path(ROOT, "docs/attaching/proxmox.md").read_text()
    section = re.search(r"^ashlar: ashlar\n(.*?)```", page, re.M | re.S)[1]
    added = Node(cluster, "add")("add_storage", "ashlar", *section.split())
    assert added["scfg"]["shared"] == 1
    assert not added["error"] if os.path.isdir("/sys/module/ashlar_sdc") else "not loaded" in added["error"]


def test_the_disk_of_a_vanished_guest_can_be_freed(cluster):
    node = Node(cluster, "vanished")
    disk = node.alloc(100)
    add_sdc(cluster, "elsewhere")
    cluster.ashlar("volume", "map", "vanished.vm-100-disk-0", "elsewhere")
    node.guests[100]["node"] = "elsewhere"
    assert "unmap" not in node.refusal("vdisk_free", disk)
    node.guests.clear()
    node.follow(node.refusal("vdisk_free", disk))
    node("vdisk_free", disk)
    assert names(cluster, "vanished") == []


def test_a_secure_snapshot_stops_a_free_before_it_deletes_anything(cluster):
    node = Node(cluster, "secure")
    disk = node.alloc(100)
    for name in ("first", "second"):
        node("volume_snapshot", disk, name)
    cluster.ashlar("snapshot", "set", "secure.vm-100-disk-0.second", "--secure-for", "1h")
    assert "is secure" in node.refusal("vdisk_free", disk)
    assert len(names(cluster, "secure")) == 3


@pytest.mark.ci
def test_the_check_before_a_rollback_knows_that_an_sds_is_down(make_cluster):
    cluster = make_cluster(*SMALL)
    node, volume = Node(cluster, "prod"), "prod.vm-100-disk-0"
    disk = node.alloc(100)
    node("volume_snapshot", disk, "s")
    write(cluster, volume, (0, b"n" * MIB))
    cluster.ashlar("volume", "map", volume, "sdc1")
    server = cluster.nbd(volume)
    connect(server.uri).shutdown()
    server.stop()
    node("volume_rollback_is_possible", disk, "s")
    cluster.control("kill", "sds1")
    cluster.wait_down("sds1")
    node("volume_rollback_is_possible", disk, "s")
    cluster.control("kill", "sds2")
    cluster.wait_down("sds2")
    assert "confirm the unmap" in node.refusal("volume_rollback_is_possible", disk, "s")
    node.refusal("volume_snapshot_rollback", disk, "s")
    node.follow(node.refusal("volume_rollback_is_possible", disk, "s"))
    node("volume_rollback_is_possible", disk, "s")
    cluster.control("start", "sds2")
    node("volume_snapshot_rollback", disk, "s")
    assert contents(cluster, volume) == bytes(MIB)


@pytest.mark.ci
def test_a_replicated_disk(make_cluster):
    main, dr = (make_cluster(*SMALL, "--sdr", "1") for _ in range(2))
    pair(main, dr)
    source, target, volume = Node(main, "prod"), Node(dr, "prod"), "prod.vm-100-disk-0"
    disk = source.alloc(100)
    source("volume_snapshot", disk, "s")
    write(main, volume, (0, b"r" * MIB))
    main.ashlar("replication", "create", "g", "--peer", "dr", "--volume", volume, "--rpo", "1h")
    sync(main)
    wait_until("the disk at the target", 30, lambda: target.listed() == [disk])
    assert "replication remove-volume" in source.refusal("vdisk_free", disk)
    assert "is a target" in target.refusal("vdisk_free", disk)
    assert "promoted" in target.refusal("activate_volumes", [disk])
    assert names(main, "prod") == [volume, f"{volume}.s"]

    dr.ashlar("replication", "test", "g")
    dr.ashlar("volume", "label", f"{volume}-test", "--set", "pve/namespace=prod", "--set", "pve/volume=vm-900-disk-0")
    assert target.listed() == [disk, "ashlar:vm-900-disk-0"]
    dr.ashlar("replication", "test", "g", "--end")

    main.ashlar("replication", "failover", "g")
    assert "is a target" in source.refusal("volume_rollback_is_possible", disk, "s")
    assert "no device" in target.refusal("activate_volumes", [disk])  # the step after the mapping
    assert [(m["sdc"], m["read_only"]) for m in dr.ashlar("mapping", "list", "--volume", volume)["mappings"]] == [
        ("sdc1", False)]
    target("deactivate_volumes", [disk])
    assert contents(dr, volume) == b"r" * MIB
    target("volume_snapshot_delete", disk, "s")  # the guest's configuration lists it
    target.follow(target.refusal("vdisk_free", disk))
    target("vdisk_free", disk)
    assert target.listed() == []


@pytest.mark.ci
def test_freed_disks_and_snapshots_make_room_for_the_next(make_cluster):
    c = make_cluster("--mdm", "1", "--sds", "2", "--pgs", "16", "--device-size", "256MiB")
    c.ashlar("pool", "set", "pool1", "--undelete-purgeable", "on")
    node, mib = Node(c, "refill"), c.ashlar("pool", "show", "pool1")["usable_bytes"] * 8 // 10 // MIB
    for _ in range(3):
        disk = node.alloc(100, mib)
        write(c, "refill.vm-100-disk-0", *((chunk * MIB, b"x" * 4096) for chunk in range(mib)))
        node("volume_snapshot", disk, "s")
        node("vdisk_free", disk)
        assert node.listed() == [] and c.ashlar("volume", "list-deleted")["deleted_volumes"]
        wait_space(c, "pool", "pool1", used=0)
