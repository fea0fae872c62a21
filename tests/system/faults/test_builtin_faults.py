# SPDX-License-Identifier: MIT
"""The SDS's side of a built-in fault: what it does to the target, and everything that ends it."""
import json
import os
import pathlib
import re
import signal
import subprocess
import time
from collections.abc import Callable, Iterator

import pytest

from lib.cluster import DevCluster
from lib.data_protocol import HELLO, Connection
from lib.drills import QUICK, begin, reach, verdict
from lib.env import BIN
from lib.load import Load
from lib.reactors import owners
from lib.replicas import compare_copies
from lib.wait import wait_until

SMALL = ("--device-size", "256MiB", "--pgs", "32")
MakeCluster = Callable[..., DevCluster]


@pytest.fixture(scope="module", name="shared")
def fixture_shared(tmp_path_factory: pytest.TempPathFactory) -> Iterator[DevCluster]:
    c = DevCluster(tmp_path_factory.mktemp("faults") / "cluster", "--sds", "4", *SMALL)
    c.volume("app", "16MiB")
    yield c
    c.down()


@pytest.fixture(name="c")
def fixture_healthy(shared: DevCluster) -> DevCluster:
    wait_until("a cluster that can be drilled", 60,
               lambda: not shared.run("drill", "run", "sds", "sds1", "--builtin", "--dry-run").returncode)
    return shared


def log_of(c: DevCluster, name: str) -> str:
    return pathlib.Path(c.data()["nodes"][name]["log"]).read_text(encoding="utf-8")


def fault_end(c: DevCluster, name: str) -> str:
    """Waits for the end of the last fault of that SDS, and returns the reason that it has logged."""
    def logged() -> list[str]:
        since = log_of(c, name).rpartition("event=drill_fault ")[2]
        return re.findall(r'event=drill_fault_ended .*why="(.*)"', since)
    return str(wait_until(f"the end of the fault of {name}", 30, logged)[0])


def answers(c: DevCluster, name: str, seconds: float) -> bool:
    """Whether the SDS reacts to a greeting; it refuses this one."""
    connection = Connection(c, name)
    connection.socket.settimeout(seconds)
    try:
        connection.call(HELLO, bytes(128))
    except TimeoutError:
        return False
    except ConnectionResetError:
        pass
    return True


@pytest.mark.full
@pytest.mark.parametrize("deadline, reason", [("8", "its deadline has passed"), ("1h", "no MDM leader answers")],
                         ids=["deadline", "orphan"])
def test_the_target_returns_without_the_cli_and_the_mdms(c: DevCluster, deadline: str, reason: str) -> None:
    load = Load(c, "app", 1, qd="2")
    with subprocess.Popen([f"{BIN}/ashlar", "drill", "run", "sds", "sds1", *QUICK, "--no-load", "--deadline", deadline],
                          env=c.env) as cli:
        try:
            c.wait_down("sds1")
            assert not answers(c, "sds1", 0.5)
        finally:
            cli.kill()
    c.control("kill", "mdm")
    assert fault_end(c, "sds1") == reason and answers(c, "sds1", 60)
    c.control("start", "mdm")
    wait_until("a leader", 30, c.leader)
    assert verdict(c)["state"] != "passed"
    c.wait_in_sync()
    load.end()


@pytest.mark.ci
def test_a_real_crash_ends_the_fault(c: DevCluster, record_property: Callable[[str, object], None]) -> None:
    load = Load(c, "app", 2, qd="2")
    begin(c, "sds", "sds1", "--outage", "1h")
    pid, began = c.pids()["sds2"], time.monotonic()
    os.kill(pid, signal.SIGKILL)
    assert fault_end(c, "sds1") == "the MDM has ended it"
    record_property("stall", ("a drill's abort", (time.monotonic() - began) * 1000))
    assert c.run("drill", "run", "sds", "sds1", "--builtin", "--dry-run").returncode == 1
    c.control("stop", "sds2")
    c.control("start", "sds2")
    drill = verdict(c)
    assert drill["state"] == "aborted" and drill["abort_reason"].startswith("real failure"), drill
    c.wait_in_sync()
    load.end()


@pytest.mark.full
@pytest.mark.parametrize("verb, kind, name", [("kill", "sds", "sds3"), ("stop", "device", "sds3-d1")])
def test_a_restart_ends_the_fault(c: DevCluster, verb: str, kind: str, name: str) -> None:
    load = Load(c, "app", 3, qd="2")
    begin(c, kind, name, "--outage", "1h")
    c.control(verb, "sds3")
    assert verb == "kill" or fault_end(c, "sds3") == "the SDS is stopping"
    c.control("start", "sds3")
    assert verdict(c)["state"] == "aborted"
    c.wait_in_sync()
    load.end()


@pytest.mark.full
def test_a_device_behind_a_write_back_cache_is_rebuilt_and_returns(
        make_cluster: MakeCluster, tmp_path: pathlib.Path) -> None:
    """Its SDS has two reactors, and is then silenced as a whole."""
    c = make_cluster("--secure", "--mdm", "1", "--sds", "3", "--devices", "2", "--reactors", "2", *SMALL)
    c.ashlar("pool", "set", "pool1", "--media", "hdd")
    c.volume("app", "16MiB")
    assert owners(log_of(c, "sds1")) == [0, 1]
    with open(tmp_path / "ssd", "wb") as ssd:
        ssd.truncate(128 << 20)
    c.ashlar("cache", "add", "--sds", "sds1", "--path", ssd.name, "--mode", "write-back")
    load = Load(c, "app", 4, qd="2")
    begin(c, "device", "sds1-d2")
    reach(c, "rebuild")
    assert c.ashlar("device", "show", "sds1-d1")["state"] == "up"
    drill = verdict(c)
    assert drill["state"] == "passed" and drill["rebuild_bytes"], drill
    device = c.ashlar("device", "show", "sds1-d2")
    assert device["state"] == "up" and not device["timeouts"] and not device["recent_errors"], device
    begin(c, "sds", "sds1", "--outage", "1")
    assert verdict(c)["state"] == "passed"
    load.end()
    assert c.status()["health"] == "ok"
    assert "reactor_stalled" not in log_of(c, "sds1")


@pytest.mark.full
def test_a_site_goes_silent(make_cluster: MakeCluster, tmp_path: pathlib.Path) -> None:
    c = make_cluster("--sites", *SMALL)
    c.volume("app", "16MiB")
    site = c.ashlar("fault-set", "list")["fault_sets"][0]["site"]
    load = Load(c, "app", 5, qd="2")
    begin(c, "site", site, "--outage", "3")
    load.progress("I/O without the site")
    drill = verdict(c)
    assert drill["state"] == "passed" and "SITE_DOWN" in json.dumps(c.ashlar("event", "list")), drill
    load.end()
    compare_copies(c, tmp_path)


@pytest.mark.full
def test_a_full_pool_is_not_drilled(make_cluster: MakeCluster) -> None:
    c = make_cluster("--mdm", "1", "--sds", "3", *SMALL)
    c.volume("big", "1GiB")
    assert c.run("--volume", "big", "--rw", "write", "--bs", "1m", "--runtime", "60", program="ashlar-load").returncode
    wait_until("the refusal", 30,
               lambda: "is full" in c.run("drill", "run", "sds", "sds1", "--builtin", "--dry-run").stderr)
