# SPDX-License-Identifier: MIT
"""Exit reports: an SDS whose process has exited is failed at once, and no other SDS is."""
import os
import pathlib
import shutil
import uuid

import pytest

from lib.access import SECURE, Connection
from lib.env import preload
from lib.load import Load
from lib.wait import wait_until


def down_events(c):
    return [e["message"] for e in c.ashlar("event", "list")["events"] if e["code"] == "SDS_DOWN"]


def states(c):
    return {s["name"]: s["state"] for s in c.ashlar("sds", "list")["sds"]}


def report(c, name, run_dir=None):
    home = c.data()["nodes"][name]["dir"]
    return c.run("--report-exit", "--state-dir", f"{home}/state", "--run-dir", run_dir or f"{home}/run",
                 program="ashlar-sds")


def test_only_a_process_that_has_exited_is_reported(make_cluster, tmp_path):
    c = make_cluster(*SECURE, "--mdm", "1", "--sds", "3", "--pgs", "32")
    c.volume("v", "16MiB")
    load = Load(c, "v", 1, qd="4")
    first = shutil.copytree(pathlib.Path(c.data()["nodes"]["sds1"]["dir"], "run"), tmp_path / "run")
    p = report(c, "sds1")
    assert p.returncode == 1 and "is still running" in p.stderr, p

    earlier = len(down_events(c)) if "libasan" in preload() else 0  # there, opening a device can delay heartbeats
    c.control("kill", "sds1")
    c.wait_down("sds1")
    assert down_events(c)[earlier:] == ['SDS "sds1" was declared failed: its process exited']
    load.progress("writes after the failover")
    c.control("start", "sds1")
    c.wait_in_sync()
    p = report(c, "sds1", first)
    assert p.returncode == 1 and "is in use by process" in p.stderr, p

    c.control("pause", "sds2")
    assert "is still running" in report(c, "sds2").stderr
    c.wait_down("sds2")
    assert "no heartbeat" in down_events(c)[-1]
    c.control("resume", "sds2")
    load.end()
    assert "nothing to report" in report(c, "sds3", tmp_path).stdout


@pytest.mark.full
def test_a_report_needs_the_credentials_and_the_session_of_its_sds(make_cluster):
    c = make_cluster(*SECURE, "--mdm", "1", "--sds", "3", "--pgs", "32")
    homes = {name: pathlib.Path(node["dir"]) for name, node in c.data()["nodes"].items()}
    node = uuid.UUID((homes["sds1"] / "state/uuid").read_text().strip()).bytes
    session = uuid.UUID((homes["sds1"] / "run/ashlar-sds.process").read_text().split()[0]).bytes

    def send(sender, named):
        own = uuid.UUID((homes[sender] / "state/uuid").read_text().strip()).bytes
        mdm = Connection(c, f"{homes[sender]}/state/credentials", role="sds", uuid=own)
        return mdm.call(sds_exit={"uuid": node, "session": named}).error.message

    assert "belong to another node" in send("sds2", session)
    assert not send("sds1", os.urandom(16))
    c.control("kill", "sds3")  # its failure would carry along a report that was accepted
    c.wait_down("sds3")
    assert states(c) == {"sds1": "up", "sds2": "up", "sds3": "down"}


@pytest.mark.full
@pytest.mark.parametrize("second", ("reported", "silent"))
def test_sdss_that_die_together_fail_together(make_cluster, second):
    """Otherwise the second would become the only current replica, and the first could not serve alone."""
    c = make_cluster("--mdm", "1", "--sds", "2", "--pgs", "32")
    c.volume("v", "16MiB")
    c.control("pause", "sds2")
    c.control("kill", "sds1")
    c.control("kill", "sds2", *(["--host"] if second == "silent" else []))
    c.wait_down("sds2")
    c.control("start", "sds1")
    wait_until("sds1 to serve alone", 30, lambda: states(c)["sds1"] == "up" and c.status()["failed_pgs"] == 0)
