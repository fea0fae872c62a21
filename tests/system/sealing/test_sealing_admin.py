# SPDX-License-Identifier: MIT
"""What an operator sees of sealing: settings, refusals, health, the native API, metrics and drills."""
import pathlib
import re

import pytest

from lib import python_client, sealing
from lib.alert_rules import firing_among
from lib.cluster import DevCluster
from lib.gateway import Api, metric
from lib.migration import add_pool
from lib.native_api import Native, problem
from lib.sealing import MakeCluster
from lib.snapshots import MIB
from lib.wait import wait_until

CODE = ("--erasure-code", "2+1", "--compression", "zstd")


def refusal(c: DevCluster, *words: str) -> str:
    result = c.run(*words)
    assert result.returncode == 1, result.stdout + result.stderr
    return str(result.stderr)


def firing(directory: pathlib.Path, api: Api, *alerts: str) -> None:
    """These sealing alerts fire, and no others, if the present metrics stay the same for ten minutes."""
    lines = [line for line in api.raw("GET", "/metrics").text.splitlines()
             if re.match("ashlar_(pool_(sealed|pending)_chunks|sds_maintenance|system_health_reasons){", line)]
    firing_among(directory, "AshlarSeal", lines, *alerts)


def test_settings_and_their_refusals(make_cluster: MakeCluster) -> None:
    c = make_cluster("--mdm", 1, "--sds", 4, "--replicas", 3, "--pgs", 16, "--device-size", "256MiB")
    c.ashlar("volume", "create", "thin", "--size", "4MiB")
    c.ashlar("volume", "create", "thick", "--size", "4MiB", "--thick")
    assert (sealing.shown(c)["sealing"], sealing.shown(c)["seal_after_seconds"]) == ("off", 86400)
    for options, size, automatic, text in ((("--overprovision", "9"), 8 << 30, True, "auto"),
                                           (("--seal-memory", "8GiB"), 8 << 30, False, "8 GiB"),
                                           (("--seal-memory", "3GiB"), 3 << 30, False, "3 GiB"),
                                           (("--seal-memory", "auto"), 8 << 30, True, "auto"),
                                           (("--auto-seal-memory", "off"), 8 << 30, False, "8 GiB"),
                                           (("--auto-seal-memory", "on"), 8 << 30, True, "auto")):
        c.ashlar("pool", "set", "pool1", *options)
        shown = sealing.shown(c)
        assert (shown["seal_memory_bytes"], shown["auto_seal_memory"]) == (size, automatic)
        lines = [line.split() for line in c.run("pool", "show", "pool1").stdout.splitlines() if "memory" in line]
        assert lines == [f"memory per SDS {text}".split()]
    assert "sealing" not in c.status()
    assert "does not seal" in refusal(c, "volume", "seal", "thin")
    for options, message in ((("--erasure-code", "raid6"), "not a supported erasure code"),
                             (("--erasure-code", "4+2"), 'needs devices on 6 servers, and "pool1" has them on 4'),
                             (("--erasure-code", "3+1"), "would only survive one server or fault set"),
                             (("--shards-per-fault-set", "2"), "need an erasure code"),
                             (("--cold-pool", "pool1"), "must be another pool"),
                             (("--cold-pool", "nowhere"), "nowhere")):
        assert message in refusal(c, "pool", "set", "pool1", *options)

    said = c.run("pool", "set", "pool1", "--erasure-code", "2+2", "--seal-after", "1h").stdout
    assert "survives the loss of two servers or fault sets, but it needs another server" in said
    assert "needs three replicas" in refusal(c, "pool", "set", "pool1", "--replicas", "2")
    assert "could not place its shards" in refusal(c, "sds", "remove", "sds4")
    assert "it is thick" in refusal(c, "volume", "seal", "thick")
    c.ashlar("volume", "set", "thin", "--seal", "off")
    assert "--seal on" in refusal(c, "volume", "seal", "thin")
    assert [sealing.shown(c, name, "volume")["sealing"] for name in ("thin", "thick")] == ["off", "thick"]

    add_pool(c, "--pgs", "16", device_mib=256)
    c.ashlar("pool", "set", "pool1", "--cold-pool", "pool2", "--erasure-code", "3+1", "--force")
    shown = sealing.shown(c)
    assert [shown[key] for key in ("sealing", "erasure_code", "cold_pool", "seal_after_seconds", "survives")] == [
        "on", "3+1", "pool2", 3600, "one server or fault set"]
    assert 'is the cold pool of "pool1"' in refusal(c, "pool", "delete", "pool2")
    c.ashlar("pool", "set", "pool1", "--cold-pool", "none", "--erasure-code", "off")
    sealing.wait_unsealed(c)


@pytest.mark.ci
def test_health_and_guards_follow_the_shards(make_cluster: MakeCluster) -> None:
    c = sealing.start(make_cluster, code=(*CODE, "--force"), sds=4)
    sealing.sealed(c, "v", sealing.mixed(16))
    c.ashlar("wait", "healthy", "--timeout", 60, timeout=80)
    assert 0 < c.status()["sealing"]["shard_percent"] < 150
    assert "Sealed data" in c.run("status").stdout

    with sealing.without(c, "sds1"):
        assert c.fresh("pool", "show", "pool1")["at_risk_chunks"]
        assert "SHARDS_DEGRADED" in sealing.reasons(c)
        assert c.run("wait", "healthy", "--timeout", "3").returncode == 3
        # Every PG could spare a replica, but the chunks have no shard to spare.
        assert "sealed chunks" in refusal(c, "sds", "enter-maintenance", "sds2")
        assert "sealed chunks" in refusal(c, "sds", "remove", "sds2", "--force")
        c.control("kill", "sds2")
        sealing.wait_shown(c, "unavailable chunks", lambda s: s["unavailable_chunks"])
        status = c.status()
        assert status["health"] == "failed" and "Do not remove" in status["alerts"][0]["next_step"]
        assert sealing.shown(c, "v", "volume")["state"] == "blocked"
        assert "--accept-data-loss" in refusal(c, "sds", "remove", "sds2", "--force")
        c.control("start", "sds2")
    c.ashlar("wait", "healthy", "--timeout", 60, timeout=80)

    c.ashlar("sds", "enter-maintenance", "sds2", "--wait", "--timeout", 60, timeout=80)
    assert c.fresh("pool", "show", "pool1")["degraded_chunks"]
    assert c.status()["health"] == "ok"
    c.ashlar("sds", "exit-maintenance", "sds2", "--wait", "--timeout", 60, timeout=80)
    assert sealing.shown(c)["degraded_chunks"] == 0


@pytest.mark.ci
def test_the_native_api_metrics_and_alert_rules(make_cluster: MakeCluster, tmp_path: pathlib.Path) -> None:
    c = sealing.start(make_cluster, "--gateway", code=(), sds=3, replicas=2)
    native, api = Native(c), Api(c)
    sealing.create(c, "v", sealing.noise(8))
    pool = f"/pools/{native.named('/pools', 'pool1')['id']}"
    volume = f"/volumes/{native.named('/volumes', 'v')['id']}"
    assert problem(native.patch, pool, erasure_code="4+3") == ("invalid", "erasure_code")
    assert native.wait(native.patch(pool, erasure_code="2+1", compression="zstd"))["state"] == "succeeded"
    assert native.wait(native.post(f"{volume}/actions/seal"))["state"] == "succeeded"
    assert native.get(volume, fresh=True)["sealed_bytes"] == 8 * MIB
    assert 150 <= native.get(pool)["shard_percent"] <= 160
    wait_until("every replica to report its freed extents", 20,
               lambda: native.get(volume)["allocated_bytes"] == 8 * MIB)
    assert metric(api, "volume_sealed_bytes", volume="v") == 8 * MIB
    assert hasattr(python_client.load().Client, "seal_volume")
    firing(tmp_path, api)

    with sealing.without(c, "sds1"):
        wait_until("chunks at risk", 30, lambda: metric(api, "pool_sealed_chunks", state="at_risk") == 8)
        firing(tmp_path, api, "AshlarSealedDataDegraded")
    assert native.patch(volume, seal=False)["seal"] is False
    assert native.wait(native.patch(pool, erasure_code=None, compression="off"))["state"] == "succeeded"
    assert native.get(pool)["sealed_bytes"] == 0


@pytest.mark.ci
def test_a_drill_ends_when_the_shards_are_repaired(make_cluster: MakeCluster) -> None:
    c = sealing.start(make_cluster, code=CODE, sds=4, replicas=2)
    sealing.sealed(c, "v", sealing.mixed(16))
    c.ashlar("pool", "set", "pool1", "--rebuild-grace", 1)
    c.ashlar("wait", "rebalanced", "--timeout", 60, timeout=80)
    estimate, = c.ashlar("simulate", "--live")["results"]
    assert estimate["lost_shard_bytes"] > 0 and estimate["shards_rebuilt_seconds"] > 0
    report = c.ashlar("drill", "run", "sds", "--name", "sds1", "--size", "16MiB", "--before", 1, "--max-stall", 60,
                      timeout=240)
    assert report["verdict"] == "PASSED"
    assert "SHARDS_DEGRADED" in [event["code"] for event in report["events"]]
    assert sealing.shown(c)["degraded_chunks"] == 0
