# SPDX-License-Identifier: MIT
"""Reinstalling, moving, growing and renaming keep the data."""
import os
import subprocess

import pytest

from lib.load import Load
from lib.site import MIB, Site
from lib.wait import wait_until

MODES = [pytest.param((), id="open"), pytest.param(("--secure",), id="secure", marks=pytest.mark.full)]


@pytest.mark.parametrize("mode", MODES)
def test_reinstalled_server_and_moved_disk_bring_back_the_only_replicas(make_cluster, tmp_path, mode):
    s = Site(make_cluster, *mode)
    s.refused("is up", "sds", "reinstall", "sds1")
    s.refused("is open on", "device", "move", "sds1-d1", "--sds", "sds3")
    s.stop("sds2")
    s.write()
    s.stop("sds1")
    assert s.c.status()["failed_pgs"]
    moved = str(s.disk("sds1").rename(tmp_path / "disk"))  # not matched by --devices
    s.refused("absolute", "device", "move", "sds1-d1", "--sds", "sds3", "--path", "disk")
    s.ashlar("device", "move", "sds1-d1", "--sds", "sds3", "--path", moved)
    assert s.wait_up("sds1-d1")["sds"] == "sds3"
    s.verify()

    s.wipe("sds3")
    s.c.wait_down("sds3")
    if s.secure:
        s.ashlar("security", "revoke", "--kind", "sds", "--name", "sds3", "--no-wait")
    s.give_token("sds", "sds3")
    s.control("start", "sds3")
    s.wait_log("sds3", "ashlar sds reinstall sds3")
    status = s.c.run("status").stdout
    assert "run `ashlar sds reinstall sds3`" in status and "reinstall sds2" not in status
    s.refused("sds reinstall sds3", "sds", "add", "sds3", "--address", s.address("sds3"))
    s.refused("belongs to", "sds", "reinstall", "sds3", "--address", s.address("sds2"))
    s.ashlar("sds", "reinstall", "sds3")
    s.wait_up("sds1-d1")
    s.verify()
    assert moved in (s.state("sds3") / "devices").read_text()
    s.control("start", "sds2")
    s.verify_without("sds3")


@pytest.mark.full
def test_reinstall_at_a_new_address_shuts_the_old_identity_out(make_cluster, tmp_path):
    s = Site(make_cluster)
    s.stop("sds1")
    old = s.state("sds1").rename(tmp_path / "old")
    s.set_ip("sds1", "127.0.0.9")
    s.ashlar("sds", "reinstall", "sds1", "--address", s.address("sds1"))
    s.control("start", "sds1")
    s.verify_without("sds2")
    s.wipe("sds1")
    old.rename(s.state("sds1"))
    s.control("start", "sds1")
    s.wait_log("sds1", "but another UUID")


@pytest.mark.full
def test_only_current_disk_may_move_to_the_last_server(make_cluster):
    s = Site(make_cluster, sdss=2)
    s.stop("sds2")
    s.refused("one fault unit", "device", "move", "sds2-d1", "--sds", "sds1")
    s.write()
    s.stop("sds1")
    s.control("start", "sds2")
    s.ashlar("device", "move", "sds1-d1", "--sds", "sds2")
    s.verify()


def test_grown_disks_keep_their_data_and_take_more(make_cluster):
    s = Site(make_cluster, sdss=2)
    s.refused("in use", "--grow", s.disk("sds1"), program="ashlar-sds")
    s.refused("label", "--grow", s.dir / "cluster.json", program="ashlar-sds")
    s.stop("sds1", "sds2")
    for disk in map(s.disk, ("sds1", "sds2")):
        with subprocess.Popen(["flock", disk, "-c", "echo; sleep 0.3"], stdout=subprocess.PIPE) as last_io:
            last_io.stdout.readline()  # as the I/O of a killed SDS holds the lock
            assert "already fills" in s.succeeds("ashlar-sds", "--grow", disk)
        os.truncate(disk, 513 * MIB)
        s.refused("at least 522 MiB", "--grow", disk, program="ashlar-sds")
        with open(disk, "ab") as f:
            f.write(b"\xa5" * 9 * MIB)
        s.succeeds("ashlar-sds", "--grow", disk)
        os.truncate(disk, 1024 * MIB)
        s.succeeds("ashlar-sds", "--grow", disk)
    s.control("start", "sds")
    s.c.wait_in_sync()
    s.create("more", 600)  # also over the metadata of the first growth
    s.control("kill", "sds")
    s.refused("not closed cleanly", "--grow", s.disk("sds1"), program="ashlar-sds")
    s.control("start", "sds")
    s.verify()


@pytest.mark.full
def test_interrupted_growth_changes_nothing(make_cluster):
    s = Site(make_cluster, sdss=2)
    s.stop("sds2", "sds1")
    os.truncate(s.disk("sds1"), 1024 * MIB)
    p = subprocess.run(["prlimit", "--core=0", f"--fsize={1021 * MIB}", f"{s.c.bin}/ashlar-sds", "--grow",
                        s.disk("sds1")], timeout=60)
    assert p.returncode
    s.control("start", "sds1")
    s.wait_log("sds1", "ashlar-sds --grow")
    s.verify()


@pytest.mark.full
@pytest.mark.parametrize("options", [["--protected"], []])
def test_fault_set_changes_under_load(make_cluster, options):
    s = Site(make_cluster)
    s.c.volume("busy", "16MiB")
    load = Load(s.c, "busy", seed=1, qd="1")
    s.refused("--none", "sds", "set-fault-set", "sds1")
    s.ashlar("sds", "set-fault-set", "sds1", "--none")
    s.refused("enter-maintenance sds1", "sds", "set-fault-set", "sds1", "fs2")
    s.ashlar("sds", "enter-maintenance", "sds1", *options, "--wait", timeout=180)
    s.ashlar("sds", "set-fault-set", "sds1", "fs2")
    assert not options or not s.c.status()["degraded_pgs"]
    s.ashlar("sds", "exit-maintenance", "sds1", "--wait", timeout=180)
    s.refused("one fault unit", "sds", "set-fault-set", "sds3", "fs2")
    load.end()
    s.verify_without("sds1", "sds2")


@pytest.mark.parametrize("mode", MODES)
def test_every_object_can_be_renamed(make_cluster, mode):
    s = Site(make_cluster, *mode, sdss=2)
    names = {"protection-domain": "pd1", "fault-set": "fs1", "sds": "sds1", "device": "sds1-d1", "pool": "pool1",
             "sdc": "sdc1", "mdm": "mdm1", "volume": "v"}
    ids = {noun: s.ashlar(noun, "show", name)["id"] for noun, name in names.items()}
    s.refused("already exists", "sds", "rename", "sds1", "sds2")
    for noun, name in names.items():
        s.ashlar(noun, "rename", name, "new")
        s.refused("there is no", noun, "rename", name, "newer")
    s.ashlar("system", "rename", "new")
    s.contents["new"] = s.contents.pop("v")
    s.control("stop", "all")
    s.control("start", "all")
    s.wait_up("new")
    assert {noun: s.ashlar(noun, "show", "new")["id"] for noun in names} == ids
    assert s.ashlar("system", "show")["name"] == "new"
    s.verify()


@pytest.mark.parametrize("mode", MODES)
def test_mdms_move_to_new_addresses(make_cluster, mode):
    s = Site(make_cluster, *mode, mdms=3, sdss=2)
    mdms = {"mdm1": "[::1]", "mdm2": "[::1]", "tb1": "127.0.0.8"}
    s.ashlar("mdm", "add-address", "mdm2", "--address", "127.0.0.5")
    s.control("stop", "all")
    for text, members in (("no MDM", "x=127.0.0.7/127.0.0.7"), ("takes NAME=", "mdm1"),
                          ("cannot connect", "mdm1=0.0.0.0/127.0.0.7"),
                          ("cannot take", s.member("mdm2").replace("mdm2", "mdm1"))):
        s.refused(text, "--state-dir", s.state("mdm1"), "--readdress", members, program="ashlar-mdm")
    for name, ip in mdms.items():
        s.set_ip(name, ip)
    s.control("start", "mdm1")
    s.wait_log("mdm1", "--readdress")
    for name in mdms:
        s.succeeds("ashlar-mdm", "--state-dir", s.state(name), "--readdress", ",".join(map(s.member, mdms)))
    s.control("start", "all")
    s.c.env["ASHLAR_MDM"] = ",".join(map(s.address, mdms))
    wait_until("the new addresses", 30, lambda: set(map(s.address, mdms)) == {
        m["client_address"] for m in s.ashlar("mdm", "list")["mdms"] if m["reachable"]})
    s.verify()

    # A later member finds the old addresses in the log, and must lead with the new ones.
    s.wipe("mdm2")
    wait_until("a leader", 30, lambda: s.c.leader() == "mdm1")
    s.give_token("mdm", "mdm2")
    s.control("start", "mdm2")
    wait_until("the replacement", 30, lambda: not s.c.run("mdm", "replace", "mdm2", "--with", s.member("mdm2"),
                                                          "--dry-run").returncode)
    s.ashlar("mdm", "replace", "mdm2", "--with", s.member("mdm2"), "--timeout", "50")
    s.act_as("mdm2")
    s.control("kill", "mdm")
    s.control("start", "mdm2", "tb1")
    wait_until("a leader", 30, lambda: s.c.leader() == "mdm2")
    assert s.ashlar("mdm", "show", "mdm2")["extra_client_addresses"] == [f"127.0.0.5:{s.node('mdm2')['port']}"]
    s.verify()
