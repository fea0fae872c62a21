# SPDX-License-Identifier: MIT
"""Faults of a secure dev cluster's MDMs."""
import json
import pathlib
import shutil

from lib.clock import DAY, restart_with_clock
from lib.cluster import DevCluster
from lib.wait import wait_until


def elect_a_leader_with_a_wrong_clock(c: DevCluster) -> None:
    leader = c.leader()
    restart_with_clock(c, *({"mdm1", "mdm2"} - {leader}), offset_s=DAY)
    c.control("kill", leader)
    wait_until("another leader", 20, lambda: c.leader() not in (None, leader))
    c.control("start", leader)


def restore_the_mdm(c: DevCluster, backup: pathlib.Path) -> None:
    state = pathlib.Path(c.dir, "mdm1", "state")
    c.control("kill", "mdm")
    shutil.rmtree(state)
    state.mkdir()
    assert c.run("--state-dir", state, "--import-backup", backup, program="ashlar-mdm").returncode == 0
    c.control("start", "mdm1")
    c.env["ASHLAR_CREDENTIALS"] = str(state / "credentials")
    restore = ("mdm", "restore", "--address", "{ip}:{port}".format(**c.data()["nodes"]["mdm1"]))
    wait_until("the plan", 40, lambda: json.loads(c.run(*restore, "--json").stdout or "{}").get("blockers") == [])
    c.ashlar(*restore, "--apply")
    wait_until("a leader", 20, c.leader)
