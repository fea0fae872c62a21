# SPDX-License-Identifier: MIT
"""The playbook's tasks apply `ashlar_encryption` and `ashlar_floating_portals` to a running cluster."""
import contextlib
import os
import pathlib
from collections.abc import Iterator
from typing import Any

import pytest
from test_ansible import example, plan

from lib.devcluster import Cluster
from lib.playbook import changes, play
from lib.ports import claim_base

pytestmark = pytest.mark.full


@contextlib.contextmanager
def running(directory: pathlib.Path, *options: str) -> Iterator[Cluster]:
    cluster = Cluster(directory / "cluster")
    ports, base = claim_base()
    with ports:
        cluster.up("--base-port", base, "--mdm", 1, "--sds", 2, "--pgs", 16, "--device-size", "256MiB", "--secure",
                   *options)
        try:
            yield cluster
        finally:
            cluster.down()


@pytest.fixture(name="cluster")
def fixture_cluster(tmp_path: pathlib.Path) -> Iterator[Cluster]:
    with running(tmp_path) as cluster:
        yield cluster


def test_the_policy_is_applied_once(cluster: Cluster, tmp_path: pathlib.Path) -> None:
    def apply(setting: Any) -> str:
        inventory = example()
        inventory["vars"]["ashlar_encryption"] = setting
        return play(cluster, tmp_path, "encryption.yml", plan=plan(inventory))

    def settings() -> list[Any]:
        found = cluster.ashlar("security", "status")["encryption"]
        return [found[key] for key in ("policy", "trust_rdma", "exceptions")]

    cluster.ashlar("volume", "create", "v", "--size", "1MiB")
    cluster.ashlar("volume", "map", "v", "sdc1")
    refused = apply("required")
    assert "failed=1" in refused and "would cut off" in refused and settings() == ["off", False, []]
    wanted = {"policy": "required", "trust_rdma": True, "exceptions": ["sdc1"]}
    assert [changes(apply(each)) for each in (wanted, wanted, "required")] == [1, 0, 0]
    assert settings() == list(wanted.values())
    assert changes(apply({"policy": False, "exceptions": []})) == 1  # how YAML reads `off`
    assert settings() == ["off", True, []]


def test_traffic_classes_are_set_once(cluster: Cluster, tmp_path: pathlib.Path) -> None:
    def apply(**settings: int) -> tuple[int, ...]:
        inventory = example()
        inventory["vars"].update(settings)
        changed = changes(play(cluster, tmp_path, "traffic_classes.yml", plan=plan(inventory)))
        shown = cluster.ashlar("system", "show")
        return changed, shown["rdma_traffic_class"], shown["tcp_dscp"]

    assert apply(ashlar_rdma_traffic_class=106, ashlar_tcp_dscp=18) == (1, 106, 18)
    assert apply(ashlar_tcp_dscp=18) == apply() == (0, 106, 18)
    assert apply(ashlar_tcp_dscp=0) == (1, 106, 0)


@pytest.mark.skipif(os.geteuid() != 0, reason="network namespaces need root")
def test_floating_portals_are_added_once(tmp_path: pathlib.Path) -> None:
    with running(tmp_path, "--netns", "--targets", "1") as cluster:
        address = cluster.data()["nodes"]["sdt1"]["ip"].rpartition(".")[0] + ".200"

        def apply(**ports: int) -> str:
            inventory = example()
            inventory["children"]["ashlar_targets"]["hosts"] = {"host1": None}
            inventory["vars"]["ashlar_floating_portals"] = {address: ports}
            return play(cluster, tmp_path, "floating_portals.yml", plan=plan(inventory))

        assert [changes(apply(nvme_tls_port=4421)) for _ in range(2)] == [1, 0]
        portal, = cluster.ashlar("target", "list-portals")["portals"]
        assert (portal["address"], portal["nvme_tls_port"], portal["state"]) == (address, 4421, "up")
        assert "has iscsi_port 3260, but the inventory says 3261" in apply(iscsi_port=3261)


def test_pool_options_that_yaml_reads_as_booleans(cluster: Cluster, tmp_path: pathlib.Path) -> None:
    tasks = tmp_path / "objects.yml"
    tasks.write_text("- ashlar_objects: {objects: '{{ pools }}', aliases: {}}")
    for name, value in (("off", False), ("on", True)):
        inventory = example()
        inventory["vars"].update(ashlar_pools={name: {"pg_count": 16, "ram_cache": value, "zero_padding": value,
                                                      "require_encryption": False}},
                                 ashlar_devices={name: ["/dev/sdb"]})
        pools = [each for each in plan(inventory)["objects"] if each["noun"] == "pool"]
        assert [changes(play(cluster, tmp_path, str(tasks), pools=pools)) for _ in range(2)] == [1, 0]
        assert cluster.ashlar("pool", "show", name)["ram_cache"] is value
