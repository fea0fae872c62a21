# SPDX-License-Identifier: MIT
"""`ashlar drill` breaks real daemons, and mends them whatever happens to itself. How long anything took is not looked at."""
import json
import os
import re
import signal
import subprocess
import xml.etree.ElementTree as xml

import pytest

from lib.cluster import DevCluster
from lib.env import BIN, ROOT
from lib.wait import wait_until


@pytest.fixture(scope="module")
def three(tmp_path_factory):
    """Three servers in three fault sets: what one loses can be made anew."""
    c = DevCluster(tmp_path_factory.mktemp("drill") / "cluster", "--sds", "3", "--device-size", "512MiB", "--pgs", "64")
    yield c
    c.down()


def sds(cluster, name):
    return next(s["state"] for s in cluster.ashlar("sds", "list")["sds"] if s["name"] == name)


def nothing_left(cluster):
    return (cluster.ashlar("volume", "list", "--names")["volumes"] == [] and
            cluster.ashlar("snapshot", "transfers")["transfers"] == [] and
            cluster.ashlar("sdc", "list", "--names")["sdcs"] == ["sdc1"])


def begin(cluster, name):
    """A drill that goes on until somebody ends it, and has broken what it shall."""
    p = subprocess.Popen([f"{BIN}/ashlar", "drill", "run", "sds", "--name", name, "--size", "32MiB", "--before", "1", "--outage",
                          "3600", "--json"], env=cluster.env, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
    wait_until(f"{name} to be down", 60, lambda: sds(cluster, name) == "down" or p.poll() is not None)
    assert p.poll() is None, p.communicate()
    return p


def test_a_whole_drill(three, tmp_path):
    there = tmp_path / "report"
    p = three.run("drill", "run", "fault-set", "--name", "fs2", "--size", "64MiB", "--before", "1", "--outage", "1", "--workload",
                  "oltp", "--max-stall", "60", "--report", str(there), timeout=240)
    assert p.returncode == 0, p.stdout + p.stderr
    assert "PASSED" in p.stdout and (there / "report.txt").read_text(encoding="utf-8") in p.stdout
    said = json.loads((there / "report.json").read_text(encoding="utf-8"))
    assert said["verdict"] == "PASSED" and said["hit"] == ["sds2"] and said["ios"] > 0
    assert said["failed_ios"] == said["wrong_sectors"] == 0 and said["read_back_bytes"] == 64 << 20
    marks = said["marks"]
    assert 0 == marks["fault"] < marks["failed_over"] <= marks["in_sync"] and marks["brought_back"] < marks["in_sync"]
    assert 0 < said["one_copy_pgs"] < said["pgs"] and said["one_copy_seconds"] > 0 and said["longest_io_ms"] > 0
    phases = {phase["phase"]: phase for phase in said["phases"]}
    assert phases["baseline"]["iops"] > 0 and phases["baseline"]["p99_ms"] > 0 and "failover" in phases
    assert said["rebuild"]["policy"] == "limit-concurrent" and said["grace_seconds"] == 60
    assert "SDS_DOWN" in [e["code"] for e in said["events"]]
    assert xml.parse(there / "chart.svg").getroot().tag.endswith("svg")
    stored = three.ashlar("drill", "show", str(said["drill"]["id"]))
    assert (stored["state"], stored["builtin"], stored["load"]["ios"]) == ("passed", False, said["ios"])
    assert stored["degraded_pgs"] == said["one_copy_pgs"] and stored["volumes"] == []
    assert nothing_left(three)


def test_one_disk_of_several(make_cluster, tmp_path):
    """The others of its server stay, and those that cannot be broken are not offered."""
    c = make_cluster("--mdm", "1", "--sds", "3", "--devices", "2", "--device-size", "512MiB", "--pgs", "64", "--breakable", "sds1")
    row = next(r for r in c.ashlar("drill", "list")["drills"] if r["kind"] == "device")
    assert row["possible"] and row["names"] == ["sds1-d1", "sds1-d2"] and "device-sds" in row["note"]
    p = c.run("drill", "run", "device", "--name", "sds2-d1", "--dry-run")
    assert p.returncode == 2 and "sds2" in p.stderr
    p = c.run("drill", "run", "device", "--name", "sds1-d2", "--size", "32MiB", "--before", "1", "--outage", "1", "--max-stall", "60",
              "--json", timeout=240)
    assert p.returncode == 0, p.stdout + p.stderr
    events = json.loads(p.stdout)["events"]
    assert "device:sds1-d2" in {e["object"] for e in events}
    assert "device:sds1-d1" not in {e["object"] for e in events}, events


def test_the_commands_of_the_page(three, tmp_path):
    """Those of docs/failures/drills.md for real systems: read whole, filled in, and about units that are installed."""
    with open(os.path.join(ROOT, "docs", "failures/drills.md"), encoding="utf-8") as f:
        block = re.search(r"^```ini\n(.*?)^```", f.read(), re.M | re.S).group(1)
    conf = tmp_path / "drill.conf"
    conf.write_text(block, encoding="utf-8")
    commands = dict(line.split(" = ", 1) for line in block.splitlines() if " = " in line)
    for kind, name in (("sds", "sds2"), ("sds-stuck", "sds2"), ("mdm", three.leader())):
        p = three.run("drill", "run", kind, "--name", name, "--commands", str(conf), "--dry-run")
        assert p.returncode == 0, p.stderr
        for what in ("stop", "start"):
            command = commands.pop(f"{kind}-{what}")
            assert command.replace("{host}", "127.0.0.1") in p.stdout, p.stdout
            for unit in re.findall(r"ashlar-\w+", command):
                assert os.path.exists(f"{ROOT}/deploy/systemd/{unit}.service.in"), command
    assert not commands, commands


def test_ctrl_c_mends_what_was_broken(three):
    p = begin(three, "sds1")
    refused = three.run("drill", "run", "sds", "--name", "sds3", "--dry-run")
    assert refused.returncode == 1 and "--force" in refused.stderr
    p.send_signal(signal.SIGINT)
    out, err = p.communicate(timeout=120)
    assert p.returncode == 1 and json.loads(out)["marks"]["brought_back"], err
    wait_until("sds1 to be up", 60, lambda: sds(three, "sds1") == "up")
    three.wait_in_sync()
    assert nothing_left(three)


@pytest.mark.full
def test_an_abort_makes_the_cli_restore_the_target(three):
    p = begin(three, "sds2")
    three.ashlar("drill", "abort", "--reason", "enough")
    out, err = p.communicate(timeout=120)
    said = json.loads(out)
    assert p.returncode == 1 and said["verdict"] == "ABORTED" and said["marks"]["in_sync"], err
    assert said["drill"]["abort_reason"].endswith(": enough") and sds(three, "sds2") == "up"


def test_what_a_killed_drill_broke_is_mended(three):
    p = begin(three, "sds3")
    p.kill()
    # Not until its end: what mends has the same stderr.
    wait_until("sds3 to be up", 60, lambda: sds(three, "sds3") == "up")
    p.communicate(timeout=60)
    three.wait_in_sync()
    wait_until("the MDM to abort the drill", 60, lambda: three.ashlar("drill", "show")["state"] == "aborted")
    assert "CLI is gone" in three.ashlar("drill", "show")["abort_reason"]
    wait_until("the volume to be removed", 60, lambda: not three.ashlar("snapshot", "transfers")["transfers"], pause=0.2)
    assert nothing_left(three) and three.run("drill", "run", "sds", "--name", "sds3", "--dry-run").returncode == 0


@pytest.mark.full
@pytest.mark.parametrize("leads", [True, False], ids=["leader", "follower"])
def test_the_drill_outlasts_the_mdm_that_it_kills(three, leads):
    name = next(mdm for mdm in ("mdm1", "mdm2") if (mdm == three.leader()) == leads)
    said = three.ashlar("drill", "run", "mdm", name, "--size", "16MiB", "--before", "1", "--queue-depth", "1",
                        "--max-stall", "60", timeout=180)
    marks = said["marks"]
    assert (said["verdict"], said["drill"]["state"]) == ("PASSED", "passed") and bool(marks["failed_over"]) == leads
    assert marks["in_sync"] > marks["brought_back"] >= (marks["failed_over"] or 0) + 4.5


@pytest.mark.full
def test_a_forced_drill_runs_beside_another(make_cluster):
    c = make_cluster("--mdm", "1", "--sds", "4", "--replicas", "3", "--device-size", "512MiB", "--pgs", "32")
    first = begin(c, "sds1")
    with subprocess.Popen([f"{BIN}/ashlar", "drill", "run", "sds", "sds2", "--force", "--size", "16MiB", "--before", "1",
                           "--outage", "5", "--queue-depth", "1", "--max-stall", "60", "--json"], env=c.env,
                          stdout=subprocess.PIPE) as second:
        try:
            c.wait_down("sds2")
        finally:
            first.send_signal(signal.SIGINT)
            first.communicate(timeout=120)
        said = json.loads(second.communicate(timeout=120)[0])
    assert said["verdict"] == "PASSED" and said["drill"] is None and len(c.ashlar("drill", "history")["drills"]) == 1


def test_a_bad_start_command_stops_nothing(three, tmp_path):
    stopped = tmp_path / "stopped"
    p = three.run("drill", "run", "sds", "sds1", "--stop-command", f"touch {stopped}", "--start-command", "exit 9")
    assert p.returncode == 1 and "nothing was stopped" in p.stderr and "exit code 9" in p.stderr
    assert not stopped.exists() and nothing_left(three)


def test_commands_that_fail(three, tmp_path):
    began = tmp_path / "started"
    p = three.run("drill", "run", "sds", "--name", "sds1", "--size", "32MiB", "--before", "1", "--stop-command",
                  "echo no {name} >&2; exit 7", "--start-command", f"touch {began}", "--no-start-check", timeout=120)
    assert p.returncode == 1 and "exit code 7" in p.stdout and "FAILED" in p.stdout and "no sds1" in p.stderr
    assert os.path.exists(began), "it may have broken something nevertheless"
    p = three.run("drill", "run", "device", "--name", "sds1-d1")
    assert p.returncode == 2 and "--stop-command" in p.stderr and "--breakable" in p.stderr
    drills = three.ashlar("drill", "list")["drills"]
    notes = {r["kind"]: r["note"] for r in drills}
    assert all(r["names"] for r in drills if r["possible"]) and "no fault set has a site" in notes["site"]
    assert "devcluster up --breakable" in notes["device"] and "devcluster up --netns" in notes["network"]
    p = three.run("drill", "run", "sds", "--name", "sds1", "--report", str(began))  # which is a file
    assert p.returncode == 1 and "--report" in p.stderr and "workload started" not in p.stderr
    assert nothing_left(three)


def test_the_list_advises_drills_that_need_no_commands(three):
    env = {name: value for name, value in three.env.items() if name != "ASHLAR_DRILL_COMMANDS"}
    said = subprocess.run([f"{BIN}/ashlar", "drill", "list"], env=env, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True, check=True, timeout=60).stdout
    assert said.split()[:6] == ["KIND", "FAULT", "POSSIBLE", "BUILT-IN", "NOTE", "NAMES"]
    assert "add --builtin" in said and "with --rehearse" in said and "POSSIBLE and NOTE are about" in said
    assert not three.run("drill", "list").stderr
