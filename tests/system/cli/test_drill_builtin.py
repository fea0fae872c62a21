# SPDX-License-Identifier: MIT
"""Drills that the MDM runs, as the CLI, the status and the metrics show them."""
import datetime
import json
import signal
import subprocess
from collections.abc import Callable, Iterator

import pytest

from lib.access import SECURE, audit, new_session
from lib.cluster import DevCluster
from lib.drills import QUICK, reach, verdict
from lib.env import BIN
from lib.gateway import Api, metric
from lib.load import Load
from lib.wait import wait_until


@pytest.fixture(scope="module", name="c")
def fixture_racks(tmp_path_factory: pytest.TempPathFactory) -> Iterator[DevCluster]:
    c = DevCluster(tmp_path_factory.mktemp("builtin") / "cluster", "--sds", "6", "--fault-sets", "3", "--device-size",
                   "512MiB", "--pgs", "64", "--gateway")
    c.volume("app", "32MiB")
    yield c
    c.down()


def attend(c: DevCluster, *options: str) -> "subprocess.Popen[str]":
    argv = [f"{BIN}/ashlar", "drill", "run", "fault-set", "fs2", *QUICK, "--outage", "1h", "--json", *options]
    cli = subprocess.Popen(argv, env=c.env, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
    wait_until("the drill to start", 60, lambda: "drill" in c.status() or cli.poll() is not None)
    assert cli.poll() is None, cli.communicate()
    reach(c, "degraded")
    return cli


@pytest.mark.ci
def test_a_drill_is_announced_and_can_be_aborted(c: DevCluster) -> None:
    number = c.ashlar("drill", "run", "fault-set", "fs1", *QUICK, "--outage", "1h", "--detach")["id"]
    wait_until("the fault set to be named", 60, lambda: "FAULT_SET_DOWN" in str(c.status()), pause=0.1)
    status = c.status()
    assert status["reason_details"][0]["code"] == "DRILL_RUNNING"
    assert status["drill"]["started_by"] in status["reasons"][0]
    alert = status["alerts"][0]
    assert (alert["title"], alert["drill_id"]) == (f"Drill {number}: fault set fs1 is down", number)
    assert "part of drill" in c.run("sds", "remove", "sds1", "--force").stderr
    assert "another drill is running" in c.run("drill", "run", "sds", "sds2", "--builtin", "--dry-run").stderr
    api = Api(c)
    wait_until("the metric", 30, lambda: metric(api, "drill_info", kind="fault-set", target="fs1") == number, pause=0.2)
    c.ashlar("drill", "abort", "--reason", "enough")
    drill = verdict(c)
    assert drill["state"] == "aborted" and drill["abort_reason"].endswith(": enough")
    assert c.ashlar("fault-set", "show", "fs1")["last_drill"]["verdict"] == "aborted"
    events = {e["code"]: e["message"] for e in c.ashlar("event", "list")["events"]}
    assert events["SDS_DOWN"].endswith(f"(drill {number})") and "DRILL_ABORTED" in events
    assert c.status()["health"] == "ok"


@pytest.mark.full
def test_the_report_has_the_applications_and_survives_the_leader(c: DevCluster) -> None:
    c.ashlar("pool", "set", "pool1", "--rebuild-grace", "2")
    load = Load(c, "app", 1, qd="4")
    said = c.ashlar("drill", "run", "fault-set", "fs3", *QUICK, "--size", "32MiB", "--queue-depth", "2", timeout=240)
    seen = load.end()
    c.ashlar("pool", "set", "pool1", "--rebuild-grace", "60")
    assert said["verdict"] == "PASSED" and said["marks"]["two_copies_again"] and said["read_back_bytes"] == 32 << 20
    c.ashlar("mdm", "transfer")
    drill = c.ashlar("drill", "show", str(said["drill"]["id"]))
    assert drill == said["drill"] and drill["load"]["ios"] == said["ios"]
    phases = {p["phase"]: p for p in drill["phases"]}
    assert all(phases[p][who]["iops"] for p in ("baseline", "recovered") for who in ("applications", "load"))
    volume, = drill["volumes"]
    assert volume["name"] == "app" and not volume["estimated"]
    assert seen["max_ms"] / 2 < volume["stall_ms"] <= seen["max_ms"] + 1, "the application's own view"
    assert drill["rebuild_seconds"] and drill["rebuild_bytes"] and drill["prediction"]["rebuild_bytes"]
    assert "WORST-HIT VOLUME" in c.run("drill", "show").stdout and "fs3" in c.run("drill", "history").stdout


@pytest.mark.full
@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGKILL])
def test_the_end_of_the_cli_leaves_nothing_behind(c: DevCluster, number: int) -> None:
    cli = attend(c, "--size", "16MiB", "--queue-depth", "1")
    cli.send_signal(number)
    out, _ = cli.communicate(timeout=120)
    assert number == signal.SIGKILL or json.loads(out)["verdict"] == "INTERRUPTED"
    assert verdict(c)["state"] == "aborted" and c.status()["health"] == "ok"
    wait_until("the volume to be removed", 60, lambda: not c.ashlar("snapshot", "transfers")["transfers"], pause=0.2)


@pytest.mark.full
def test_the_default_deadline_follows_the_prediction(c: DevCluster) -> None:
    def deadline(*options: str) -> int:
        c.ashlar("drill", "run", "fault-set", "fs1", "--builtin", "--before", "1h", "--detach", *options)
        c.ashlar("drill", "abort")
        return int(verdict(c)["deadline_seconds"])

    c.wait_balanced()
    load = Load(c, "app", 1, qd="2")
    c.ashlar("pool", "set-rebuild-policy", "pool1", "--policy", "favor-app", "--bandwidth", "128KiB")
    wait_until("a prediction under load", 30, lambda: deadline("--patience", "10") > 60 + 20, pause=0.5)
    assert (deadline(), deadline("--patience", "10", "--deadline", "70")) == (60 + 900, 70)
    c.ashlar("pool", "set-rebuild-policy", "pool1", "--policy", "limit-concurrent")
    load.end()


@pytest.mark.ci
def test_wait_healthy_waits_for_a_drill_that_is_about_to_strike(c: DevCluster) -> None:
    c.ashlar("wait", "healthy", timeout=120)
    number = c.ashlar("drill", "run", "fault-set", "fs1", "--builtin", "--before", "1h", "--detach")["id"]
    with subprocess.Popen([f"{BIN}/ashlar", "wait", "healthy", "--timeout", "180"], env=c.env, stderr=subprocess.PIPE,
                          text=True) as cli:
        waited = any(f"drill {number} is running" in line for line in cli.stderr or ()) and cli.poll() is None
        c.ashlar("drill", "abort")
        assert waited and cli.wait() == 0 and c.ashlar("drill", "show")["state"] == "aborted"


def test_bad_options(c: DevCluster) -> None:
    for line, text in (("run sds sds1 --detach", "needs --builtin"), ("run mdm --builtin", "needs the kind"),
                       ("run sds sds1 --builtin --force", "--force cannot"), ("show 999", "no drill 999"),
                       ("run sds sds1 --builtin --no-load --outage 9 --deadline 5", "does not fit"),
                       ("run sds sds1 --builtin --size 1TiB", "would fill storage pool"),
                       ("run sds nobody --builtin --detach", 'no SDS "nobody"'), ("abort", "no drill is running"),
                       ("schedule s --at 02:00", "needs a weekday"), ("schedule s", "needs a weekday"),
                       ("schedule s --at sun,02:00", "--accept-no-redundancy"), ("unschedule s", "no drill schedule")):
        p = c.run("drill", *line.split())
        assert p.returncode and text in p.stderr, (line, p.stderr)


def test_a_schedule_keeps_what_is_not_given(c: DevCluster) -> None:
    c.ashlar("drill", "schedule", "monthly", "--at", "sun 02:00", "--week", "2", "--accept-no-redundancy")
    schedule, = c.ashlar("drill", "schedules")["schedules"]
    when = datetime.datetime.fromisoformat(schedule["next"].removesuffix("Z"))
    assert (when.isoweekday(), when.hour, (when.day - 1) // 7, schedule["next_fault_set"]) == (7, 2, 1, "fs1")
    c.ashlar("drill", "schedule", "monthly", "--paused", "--window", "1h")
    changed = {"paused": True, "window_seconds": 3600, "next": None}
    assert c.ashlar("drill", "schedules")["schedules"] == [schedule | changed]
    c.ashlar("drill", "unschedule", "monthly")
    assert c.ashlar("drill", "schedules")["schedules"] == []


@pytest.mark.full
def test_a_built_in_fault_needs_its_own_right(make_cluster: Callable[..., DevCluster]) -> None:
    c = make_cluster(*SECURE, "--mdm", "1", "--sds", "3", "--device-size", "512MiB", "--pgs", "64")
    c.volume("app", "16MiB")
    operator, admin = new_session(c, "olga", "Configure"), new_session(c, "ada", "Administrator")
    line = ("drill", "run", "sds", "sds1", *QUICK, "--outage", "1h", "--detach")
    operator(*line, fails="log in with one of: Administrator, SuperUser")
    assert "no redundancy" in operator(*line, "--dry-run")
    load = Load(c, "app", 1, qd="2")
    admin(*line)
    reach(c, "degraded")
    operator("drill", "abort")
    drill = verdict(c)
    load.end()
    assert (drill["started_by"], drill["abort_reason"]) == ("user:ada", "requested by user:olga")
    assert not drill["volumes"][0]["estimated"] and audit(c, actor="user:ada", action="drill.start")
