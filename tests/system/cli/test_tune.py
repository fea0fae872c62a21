# SPDX-License-Identifier: MIT
"""`ashlar drill tune` and `ashlar simulate --live` against real daemons. No assertion depends on timing."""
import json
import signal
import subprocess
import xml.etree.ElementTree as xml

import pytest

from lib import sealing
from lib.env import BIN
from lib.wait import wait_until

TUNE = ("drill", "tune", "--size", "32MiB", "--before", "1", "--queue-depth", "1", "--max-stall", "60", "--json")
PARITY = ("--erasure-code", "2+1")


@pytest.fixture
def small(make_cluster):
    cluster = make_cluster("--mdm", "1", "--sds", "4", "--fault-sets", "3", "--device-size", "512MiB", "--pgs", "32")
    cluster.ashlar("pool", "set", "pool1", "--rebuild-grace", "77")
    cluster.ashlar("pool", "set-rebuild-policy", "pool1", "--policy", "dynamic", "--app-iops", "7", "--quiet-ms", "0")
    return cluster


def settings(cluster):
    pool = cluster.ashlar("pool", "show", "pool1")
    return {key: value for key, value in pool.items() if key.startswith(("rebuild", "rebalance"))}


def in_service(cluster):
    return all(s["state"] == "up" and s["maintenance"] == "none" for s in cluster.ashlar("sds", "list")["sds"])


@pytest.mark.parametrize("work", ["rebuild", pytest.param("rebalance", marks=pytest.mark.full)])
def test_recommends_the_fastest_policy(small, tmp_path, work):
    before, report, apply = settings(small), tmp_path / "report", work == "rebuild"
    p = small.run(*TUNE, "--max-p99", "10s", "--compare", "favor-app,bandwidth=4MiB", "--compare", "latency-target",
                  "--report", str(report), "--apply" if apply else "--rebalance", timeout=600)
    assert p.returncode == 0, p.stdout + p.stderr
    result = json.loads(p.stdout)
    assert result["complete"] and result["work"] == work and len(result["trials"]) == 2
    assert xml.parse(report / "tune.svg").getroot().tag.endswith("svg")
    assert not small.ashlar("volume", "list")["volumes"] and result["applied"] == apply
    wait_until("all SDSs in service", 60, lambda: in_service(small))
    best = min((t for t in result["trials"] if t["verdict"] != "too short"), key=lambda t: t["copy"]["seconds"])
    assert best["verdict"] == "best"
    if not apply:
        assert settings(small) == before
        small.ashlar(*result["command"].split()[1:])
    after = settings(small)
    assert after[work]["policy"] == best["policy"].split(",")[0]
    assert after | {work: before[work]} == before


@pytest.mark.full
def test_applies_nothing_without_a_winner(small, tmp_path):
    before = settings(small)
    p = small.run(*TUNE, "--max-p99", "10us", "--compare", "unlimited", "--apply", "--report", tmp_path, timeout=600)
    assert p.returncode == 1 and "no policy was applied" in p.stderr, p.stderr
    assert not json.loads(p.stdout)["applied"] and settings(small) == before


@pytest.mark.full
@pytest.mark.parametrize("options", [[], ["--rebalance"]], ids=["rebuild", "rebalance"])
@pytest.mark.parametrize("how", [signal.SIGINT, signal.SIGKILL], ids=["int", "kill"])
def test_an_interrupted_run_restores_everything(small, tmp_path, how, options):
    before = settings(small)
    with subprocess.Popen([f"{BIN}/ashlar", *TUNE, "--max-p99", "10", "--compare", "favor-app,bandwidth=128KiB",
                           "--apply", *options], env=small.env, cwd=tmp_path) as p:
        try:
            wait_until("the trial", 120, lambda: not in_service(small))
            assert settings(small) != before
            p.send_signal(how)
            assert p.wait(300) != 0
        finally:
            p.kill()
    wait_until("the original state", 120, lambda: settings(small) == before and in_service(small))


def test_simulate_reads_the_cluster(small):
    small.ashlar("pool", "set-rebuild-policy", "pool1", "--policy", "latency-target", "--max-p99", "2.5")
    small.ashlar("wait", "healthy")
    said = small.ashlar("simulate", "--live", "--data", "100MiB", "--event", "lose-fault-set")
    inputs, (result,) = said["inputs"], said["results"]
    assert [inputs[key] for key in ("pgs", "fault_sets", "grace_seconds", "data_bytes")] == [32, 3, 77, 100 << 20]
    assert [(group["sds"], group["devices"]) for group in inputs["servers"]] == [(4, 1)]
    assert result["policy"] == "latency-target,max-p99=2500us,min-bandwidth=1MiB,concurrent=8"
    assert result["complete"] and "2 devices" in result["event"] and result["bottleneck"]
    assert small.run("simulate", "--live", "--pool", "other").returncode == 1


@pytest.mark.parametrize("sds, code, reason", [(2, (), "too few fault units"), (3, PARITY, "with fewer data shards")])
def test_a_refusal_says_why_nothing_would_be_rebuilt(make_cluster, tmp_path, sds, code, reason):
    cluster = sealing.start(make_cluster, sds=sds, replicas=2, code=code)
    cluster.volume("v", "1MiB")
    p = cluster.run(*TUNE, "--builtin", "--max-p99", "10ms", "--report", tmp_path)
    assert p.returncode == 1 and reason in p.stderr, p.stderr
