# SPDX-License-Identifier: MIT
"""How RDMA portals are configured and reported, on a host without an adapter. tests/vm does I/O through them."""
import pathlib
import subprocess
from collections.abc import Iterator

import pytest

from lib.cluster import DevCluster
from lib.env import BIN
from lib.gateway import SMALL, second_gateway
from lib.native_api import Native
from lib.wait import wait_until

ADDRESS = "192.0.2.1"  # no interface has it, so the portal stays down
A, B = (f"nqn.2026-01.com.example:{name}" for name in "ab")


@pytest.fixture(name="cluster")
def fixture_cluster(tmp_path: pathlib.Path) -> Iterator[DevCluster]:
    cluster = DevCluster(tmp_path / "cluster", *SMALL, "--secure", "--targets", "1", "--nvme-tls",
                         "--nvme-rdma", ADDRESS)
    yield cluster
    cluster.down()


def test_a_portal_without_an_adapter_is_reported_and_never_offered_for_tls(cluster: DevCluster) -> None:
    portals = [f"{ADDRESS}:{cluster.data()['nodes']['sdt1']['nvme_port']}"]
    node = cluster.ashlar("target", "list-nodes")["nodes"][0]
    assert node["nvme_rdma_portals"] == node["down_portals"] == portals
    wait_until("the alert", 10, lambda: "An RDMA portal is down" in cluster.run("status").stdout)
    assert "TARGET_RDMA_PORTAL_DOWN" in [reason["code"] for reason in cluster.status()["reason_details"]]
    assert "no RDMA adapter has this address" in cluster.run("event", "list").stdout

    cluster.ashlar("volume", "create", "v1", "--size", "8MiB")
    publish = ["target", "publish", "v1", "--protocol", "nvme-tcp", "--initiator"]
    assert cluster.ashlar(*publish, A, "--generate-tls-key")["rdma_portals"] == []
    assert "rdma -a" not in cluster.run("target", "show", "v1").stdout
    token = cluster.ashlar("api-key", "create", "tests", "--role", "SuperUser")["key"]
    api = Native(cluster, second_gateway(cluster)[1], ("", ""), token)
    assert wait_until("the API to list it", 10, lambda: api.all("/targets"))[0]["rdma_portals"] == []

    assert f"nvme connect -t rdma -a {ADDRESS}" in cluster.run(*publish, B, "--insecure").stdout
    wait_until("the API to offer RDMA", 10, lambda: api.all("/targets")[0]["rdma_portals"] == portals)
    node = api.all("/target-nodes")[0]
    assert node["nvme_rdma_portals"] == node["down_portals"] == portals
    wait_until("the metric", 10, lambda: 'ashlar_target_rdma_pinned_bytes{node="sdt1",protocol="nvme-tcp"} 0\n' in
               api.session.get(f"{api.url}/metrics", headers={"Authorization": f"Bearer {token}"}, timeout=60).text)


@pytest.mark.parametrize("options, words", [
    *((["--nvme-rdma", text], "address of an RDMA adapter") for text in ("127.0.0.1", "0.0.0.0", f"[::]={ADDRESS}")),
    (["--nvme-rdma", "[fe80::1]"], "not link-local"),
    (["--nvme-rdma", ADDRESS, "--nvme-rdma", f"{ADDRESS}:4420"], "given twice"),
    (["--nvme-rdma", ADDRESS, "--rdma-host-memory", "1MiB"], "at least 4MiB"),
    (["--nvme-rdma", ADDRESS, "--rdma-memory", "much"], "expected a size")])
def test_bad_options_are_refused(tmp_path: pathlib.Path, options: list[str], words: str) -> None:
    done = subprocess.run([f"{BIN}/ashlar-sdt", "--mdm", "127.0.0.1:1", "--state-dir", str(tmp_path), *options],
                          capture_output=True, text=True, timeout=30, check=False)
    assert done.returncode == 2 and words in done.stderr, done.stderr
