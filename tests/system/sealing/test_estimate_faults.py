# SPDX-License-Identifier: MIT
"""Estimates on a secure cluster: through the API, by role, and while servers fail."""
import json
import subprocess
import threading
from collections.abc import Iterator
from typing import Any

import pytest

from lib import python_client, sealing
from lib.access import new_session
from lib.cluster import DevCluster
from lib.gateway import Api, metric
from lib.native_api import Native, problem
from lib.snapshots import MIB, attached
from lib.wait import wait_until

pytestmark = pytest.mark.full

SETTINGS = ("--erasure-code", "2+1", "--compression", "zstd")


@pytest.fixture(name="c", scope="module")
def fixture_cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[DevCluster]:
    c = DevCluster(tmp_path_factory.mktemp("estimates") / "cluster", "--mdm", 3, "--sds", 4, "--pgs", 32,
                   "--device-size", "256MiB", "--secure", "--gateway")
    try:
        c.ashlar("pool", "set", "pool1", "--rebuild-grace", 3600)
        sealing.create(c, "v", sealing.mixed(8) * 6)
        yield c
    finally:
        c.down()


@pytest.fixture(name="expected", scope="module")
def fixture_expected(c: DevCluster) -> int:
    """The sample includes every chunk, so it is exact."""
    said = c.ashlar("pool", "estimate", "pool1", *SETTINGS)
    assert (said["sampled_chunks"], said["margin_bytes"], said["written_bytes"]) == (48, 0, 48 * MIB)
    return int(said["predicted_bytes"])


@pytest.fixture(name="paced")
def fixture_paced(c: DevCluster) -> Iterator[None]:
    """An application keeps the devices busy, so that each may sample three chunks per second."""
    def keep_reading(disk: Any) -> None:
        while not stop.wait(0.1):
            for chunk in range(32):
                disk.pread(4096, chunk * MIB)
    stop = threading.Event()
    c.ashlar("pool", "set-rebalance-policy", "pool1", "--policy", "favor-app", "--bandwidth", "3MiB")
    with attached(c, "v") as disk:
        reader = threading.Thread(target=keep_reading, args=(disk,))
        reader.start()
        yield
        stop.set()
        reader.join()


def begin(c: DevCluster, *more: str) -> "subprocess.Popen[str]":
    """The pace makes it last at least four seconds."""
    running = subprocess.Popen([f"{c.bin}/ashlar", "pool", "estimate", "pool1", *SETTINGS, *more, "--json"],
                               env=c.env, stdout=subprocess.PIPE, text=True)
    with pytest.raises(subprocess.TimeoutExpired):
        running.wait(1.5)
    return running


def result_of(running: "subprocess.Popen[str]") -> dict[str, Any]:
    output = running.communicate(timeout=90)[0]
    assert running.returncode == 0, output
    return dict(json.loads(output))


def test_the_api_and_the_metrics(c: DevCluster, expected: int) -> None:
    api = Native(c)
    pool = api.named("/pools", "pool1")
    path = f"/pools/{pool['id']}/actions/estimate"
    assert problem(api.post, path, erasure_code="4+") == ("invalid", "erasure_code")
    assert problem(api.post, path, compression_level=10) == ("invalid", "compression_level")
    assert api.post(path, erasure_code=None)["predicted_bytes"] == 2 * 48 * MIB
    with python_client.load().Client(c.env["ASHLAR_GATEWAY"], user=c.env["ASHLAR_GATEWAY_USER"],
                                     password=c.env["ASHLAR_GATEWAY_PASSWORD"]) as client:
        said = {"done": False, "estimate": 0}
        while not said["done"]:
            said = client.estimate_pool(pool["id"], erasure_code="2+1", compression="zstd", estimate=said["estimate"])
        assert said["predicted_bytes"] == expected
        assert [client.get_pool(pool["id"])[part] for part in sealing.PARTS] == [48 * MIB, 0, 0, 0]
    wait_until("the metric", 10, lambda: metric(Api(c), "pool_used_part_bytes", part="data") == 48 * MIB)


def test_it_needs_the_right_to_configure_pools_but_none_to_read_data(c: DevCluster, expected: int) -> None:
    new_session(c, "watcher", "Monitor")("pool", "estimate", "pool1", *SETTINGS, fails="has role Monitor")
    said = new_session(c, "operator", "BackendConfig")("pool", "estimate", "pool1", *SETTINGS, "--json")
    assert json.loads(said)["predicted_bytes"] == expected


@pytest.mark.usefixtures("paced")
def test_a_new_leader_starts_again(c: DevCluster, expected: int) -> None:
    leader = c.leader()
    running = begin(c)
    c.control("kill", leader)
    assert running.poll() is None
    assert result_of(running)["predicted_bytes"] == expected
    c.control("start", leader)


@pytest.mark.usefixtures("paced")
def test_the_new_primaries_count_for_an_sds_that_fails(c: DevCluster, expected: int) -> None:
    running = begin(c)
    with sealing.without(c, "sds2"):
        said = result_of(running)
        assert (said["predicted_bytes"], said["covered_percent"]) == (expected, 100)


@pytest.mark.usefixtures("paced")
def test_an_interrupted_estimate_does_not_block_the_next(c: DevCluster, expected: int) -> None:
    running = begin(c, "--compression-level", "9")
    running.kill()
    running.communicate()
    assert c.ashlar("pool", "estimate", "pool1", *SETTINGS)["predicted_bytes"] == expected
    expired = c.run("pool", "estimate", "pool1", *SETTINGS, "--timeout", 2)
    assert expired.returncode == 3 and "not done within the --timeout" in expired.stderr, expired
