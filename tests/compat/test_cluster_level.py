# SPDX-License-Identifier: MIT
"""The cluster level rises only when every MDM supports it, and no restore or recovery lowers it."""
import pathlib
import shutil

import pytest
from mixed import NEW, run, wait_until

from lib.sealing import mixed

pytestmark = pytest.mark.full


def gate(c):
    system = c.ashlar("system", "show", build=NEW)
    return system["level"], system["features"], system["created_features"]


def blockers(c, build):
    components = c.ashlar("system", "upgrade", "--dry-run", build=build)["components"]
    return [(each["name"], each["state"]) for each in components if each["blocks_upgrade"]]


def test_old_mdms_hold_the_level_back_and_cannot_return(cluster_of):
    c = cluster_of("0.5.0")
    c.up(mdms=3, sdss=2)
    before = gate(c)
    for name in c.nodes:
        if name != "mdm1":
            c.restart(name, NEW)
    c.make_leader("mdm1")
    assert c.ashlar("system", "upgrade", build=NEW)["added"] == []
    c.make_leader("mdm2")
    for build in (c.old, NEW):
        wait_until("mdm1 to be the only blocker", 30, lambda build=build: blockers(c, build) == [("mdm1", "outdated")])
        assert "mdm1" in c.attempt("system", "upgrade", "--force", build=build).stderr
    assert gate(c) == before and before[0] == 0

    c.restart("mdm1", NEW)
    wait_until("the old CLI's upgrade", 30, lambda: c.attempt("system", "upgrade").returncode == 0)
    after = gate(c)
    assert "imports" in after[1] and c.ashlar("system", "upgrade", "--dry-run", build=NEW)["pending"] == []

    c.control("kill", "mdm1")
    shutil.rmtree(pathlib.Path(c.nodes["mdm1"]["dir"], "state"))
    c.launch("mdm1", c.old)
    c.wait_listening("mdm1")
    member = "mdm1=127.0.0.1:{port}/127.0.0.1:{raft_port}".format(**c.nodes["mdm1"])
    assert "lacks cluster-level, imports" in c.attempt("mdm", "replace", "mdm1", "--with", member, build=NEW).stderr

    c.control("kill", "mdm")
    c.launch("mdm2", NEW)
    recover = ("mdm", "recover", "--address", f"127.0.0.1:{c.nodes['mdm2']['port']}")
    wait_until("the recovery", 60, lambda: c.attempt(*recover, build=NEW).returncode == 0)
    assert gate(c) == after


def test_a_backup_from_before_the_upgrade_keeps_the_level(cluster_of):
    c, data = cluster_of("0.5.0"), mixed(2)
    c.up(mdms=1, sdss=2)
    c.volume("v")
    c.ashlar("mdm", "backup", c.dir / "backup")
    for name in c.nodes:
        c.restart(name, NEW)
    c.upgrade()
    upgraded = gate(c)
    with c.opened("v", NEW) as disk:
        disk.pwrite(data, 0)
    c.control("stop", "all")

    state = pathlib.Path(c.nodes["mdm1"]["dir"], "state")
    shutil.rmtree(state)
    run(NEW / "ashlar-mdm", "--state-dir", state, "--import-backup", c.dir / "backup")
    for name in c.nodes:
        c.launch(name, NEW)
    restore = ("mdm", "restore", "--address", f"127.0.0.1:{c.nodes['mdm1']['port']}", "--apply")
    wait_until("the restore", 30, lambda: c.attempt(*restore, build=NEW).returncode == 0)
    wait_until("a leader", 30, lambda: c.attempt("volume", "list", build=NEW).returncode == 0)
    assert gate(c) == upgraded and upgraded[0] > 0
    with c.opened("v", c.old) as disk:
        assert disk.pread(len(data), 0) == data
