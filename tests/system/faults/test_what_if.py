# SPDX-License-Identifier: MIT
"""Predicted failures, and then the failures themselves. Only `tests/bench/predictions` compares times."""
import json
import pathlib
from typing import Any

import pytest

from lib import sealing
from lib.cluster import DevCluster
from lib.migration import add_pool
from lib.native_api import Native, problem
from lib.sealing import MakeCluster
from lib.wait import wait_until

SMALL = ("--mdm", 1, "--pgs", 32, "--device-size", "256MiB")
ADDRESSES = [word for host in (1, 2, 3) for word in ("--address", f"127.0.0.{host}")]
MIB = 1 << 20

Json = dict[str, Any]


def what_if(c: DevCluster, *options: object) -> Json:
    return c.ashlar("rebuild", "what-if", *options)


def warnings(c: DevCluster, code: str) -> list[str]:
    status = c.status()
    return [text for text, detail in zip(status["reasons"], status["reason_details"]) if detail["code"] == code]


def ready(api: Native, path: str, **query: object) -> Json:
    return wait_until("the prediction", 60, lambda: api.get(path, **query)["prediction"])


def store(c: DevCluster, mib: int) -> None:
    sealing.create(c, "v", bytes([1]) * (mib * MIB))
    assert c.allocated("v") == sealing.shown(c)["used_bytes"] == mib * MIB


def test_a_fault_set_fails_as_predicted(make_cluster: MakeCluster) -> None:
    c = make_cluster(*SMALL, "--sds", 4, "--fault-sets", 3, "--secure", "--gateway")
    api = Native(c)
    c.ashlar("pool", "set", "pool1", "--rebuild-grace", 3600)
    store(c, 32)
    listed = what_if(c)["scenarios"]
    assert [s["kind"] for s in listed] == ["fault-set"] * 3 + ["sds"] * 4 + ["device"] * 4
    assert {(s["outcome"], s["exposed_volumes"], s["rebuild"]["complete"]) for s in listed} == {("rebuilds", 1, True)}
    assert {s["id"] for s in api.all("/failure-scenarios")} == {s["target_id"] for s in listed}

    before = what_if(c, "--fault-set", "fs1")
    path = f"/failure-scenarios/{before['target_id']}/prediction"
    assert api.get(path)["state"] == "pending"
    assert ready(api, path)["volumes"] == before["volumes"]
    assert problem(api.get, path, policy="fast") == ("invalid", "policy")
    assert before["rebuild"]["starts_ms"] > 3600_000
    text = c.run("rebuild", "what-if", "--fault-set", "fs1").stdout
    assert "fs1 fails, the data stays available" in text and "no rehearsal; times may be off" in text
    for refused, code in ((["--site", "moon"], 1), (["--sds", "sds1", "--device", "d"], 2), (["--all-policies"], 2),
                          (["--sds", "sds1", "--network", "fast"], 2)):
        assert c.run("rebuild", "what-if", *refused).returncode == code

    c.control("kill", "sds1", "sds4")
    pool, = before["pools"]
    wait_until("the predicted damage", 20, lambda: c.status()["degraded_pgs"] == pool["degraded_pgs"])
    assert pool["degraded_bytes"] == pool["degraded_pgs"] * MIB
    path = f"/pools/{pool['pool_id']}/rebuild-prediction"
    wait_until("the running rebuild", 30, lambda: ready(api, path, all_policies="true")["kind"] is None)
    for running in (ready(api, path, all_policies="true"), c.ashlar("rebuild", "predict")):
        rebuilds = running["pools"][0]["rebuilds"]
        assert [r["current"] for r in rebuilds] == [True] + [False] * 5
        assert {r["rebuilt_bytes"] for r in rebuilds} == {pool["degraded_bytes"]}

    second = what_if(c, "--sds", "sds2")
    assert second["outcome"] == "unavailable" and second["volumes"][0]["exposure"] == "blocked"
    c.control("kill", "sds2")
    wait_until("the predicted outage", 20, lambda: c.status()["failed_pgs"] == second["unavailable_pgs"])


@pytest.mark.ci
def test_a_rehearsal_calibrates_the_prediction(make_cluster: MakeCluster) -> None:
    c = make_cluster(*SMALL, "--sds", 4, "--secure", "--gateway")
    c.ashlar("pool", "set", "pool1", "--rebuild-grace", 3600)
    c.ashlar("pool", "set-rebuild-policy", "pool1", "--policy", "favor-app,bandwidth=2MiB")
    store(c, 64)
    assert what_if(c, "--sds", "sds1")["rebuild"]["calibrated_unix_ms"] is None

    c.ashlar("drill", "run", "sds", "sds2", "--rehearse", "--before", 4, "--size", "32MiB")
    said = what_if(c, "--sds", "sds1")
    assert said["rebuild"]["calibration_drill"] == 1 and said["rebuild"]["basis"].endswith("-rebuild")
    assert ready(Native(c), f"/failure-scenarios/{said['target_id']}/prediction")["rebuild"]["calibration_drill"] == 1
    assert "Not calibrated" not in c.run("drill", "show").stdout
    assert c.ashlar("drill", "show")["uncalibrated_pools"] == []
    assert "Based on rehearsal 1 of" in c.run("rebuild", "predict").stdout
    assert what_if(c, "--sds", "sds1", "--device-iops", 200)["rebuild"]["basis"] == "given-speeds"


@pytest.mark.ci
@pytest.mark.parametrize("how", [("--rehearse", "--size", "8MiB"), ("--builtin", "--outage", 1, "--no-load")])
def test_a_drill_tells_that_the_real_loss_would_end_the_quorum(make_cluster: MakeCluster, tmp_path: pathlib.Path,
                                                               how: tuple[object, ...]) -> None:
    c = make_cluster(*SMALL, "--sds", 3, "--spare", "34%", *ADDRESSES)
    store(c, 1)
    for name, outcome in (("fs1", "no-quorum"), ("fs2", "rebuilds")):
        c.wait_balanced()
        assert what_if(c, "--fault-set", name)["outcome"] == outcome
        done = c.run("drill", "run", "fault-set", name, *how, "--before", 1, "--max-stall", 60,
                     "--report", tmp_path / name, timeout=120)
        assert done.returncode == 0 and ": passed" in done.stdout.lower(), done
        for text in (done.stdout, (tmp_path / name / "report.txt").read_text(), c.run("drill", "show").stdout):
            assert ("would end the MDM quorum" in text) == (outcome == "no-quorum"), text
            assert ('Not calibrated    pool "pool1"' in text) == ("--rehearse" in how), "the copy is too short"
        saved = json.loads((tmp_path / name / "report.json").read_text())
        for report in (saved.get("drill", saved), c.ashlar("drill", "show")):
            assert report["real_loss_ends_quorum"] is (outcome == "no-quorum")
            assert report["uncalibrated_pools"] == (["pool1"] if "--rehearse" in how else None)


def test_status_warns_of_what_cannot_be_borne(make_cluster: MakeCluster) -> None:
    c = make_cluster(*SMALL, "--sds", 3, "--spare", 0, *ADDRESSES)
    quorum, = warnings(c, "MDM_QUORUM_AT_RISK")
    assert 'fault set "fs1" fails, it takes 1 of 1 MDMs' in quorum
    assert what_if(c, "--sds", "sds1")["outcome"] == "no-quorum"

    store(c, 32)
    assert not warnings(c, "POOL_CANNOT_REBUILD") and what_if(c, "--sds", "sds2")["spare_suffices"]
    c.ashlar("volume", "create", "thick", "--size", "240MiB", "--thick")
    assert "the others lack" in warnings(c, "POOL_CANNOT_REBUILD")[0]
    assert what_if(c, "--sds", "sds2")["outcome"] == "out-of-space"
    c.ashlar("pool", "set", "pool1", "--rebuild-grace", 600)
    c.control("kill", "sds2")
    delayed, = wait_until("the grace period", 30, lambda: warnings(c, "REBUILD_DELAYED"))
    assert "the other devices lack" in delayed
    status = c.run("status").stdout
    assert "The rebuild lacks the space to finish" in status and "rebuild starts" not in status
    c.ashlar("pool", "set", "pool1", "--rebuild-grace", 1)
    wait_until("the rebuild to be blocked", 30, lambda: warnings(c, "REBUILD_BLOCKED"))
    assert c.ashlar("rebuild", "predict")["outcome"] == "out-of-space"

    c.ashlar("volume", "delete", "thick", "--force")
    c.wait_in_sync()
    wait_until("the warning", 20, lambda: "a further fault unit" in str(warnings(c, "POOL_CANNOT_REBUILD")))


def test_shards_in_a_cold_pool(make_cluster: MakeCluster) -> None:
    c = sealing.start(make_cluster, code=("--erasure-code", "off"), sds=4, replicas=2)
    add_pool(c, "--pgs", "16")
    c.ashlar("pool", "set", "pool1", "--erasure-code", "2+1", "--cold-pool", "pool2")
    sealing.sealed(c, "v", sealing.noise(16))

    def shard_bytes() -> int:
        return sum(s["lost_shard_bytes"] for s in what_if(c, "--kind", "device")["scenarios"])
    c.roll_call()
    assert shard_bytes() >= 24 * MIB
    fullest = max(what_if(c, "--kind", "device")["scenarios"], key=lambda s: s["lost_shard_bytes"])
    said = what_if(c, "--device", fullest["name"])
    assert [(pool["name"], pool["outcome"]) for pool in said["pools"]] == [("pool2", "rebuilds")]
    assert said["rebuild"]["rebuilt_bytes"] == said["lost_shard_bytes"] and said["rebuild"]["rebuild_ms"]
    assert [(volume["name"], volume["exposure"]) for volume in said["volumes"]] == [("v", "last-replica")]
