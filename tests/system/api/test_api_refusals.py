# SPDX-License-Identifier: MIT
"""A request with several attributes that only the MDM can refuse: the problem names the attribute at fault."""
import socket
from collections.abc import Iterator

import pytest

from lib.cluster import DevCluster
from lib.native_api import Native, problem
from lib.native_storage import MIB, TINY, path_of

pytestmark = pytest.mark.ci


@pytest.fixture(scope="module")
def api(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Native]:
    cluster = DevCluster(tmp_path_factory.mktemp("api") / "cluster", *TINY, "--sds", "2", "--gateway")
    cluster.volume("v", "8MiB")
    yield Native(cluster)
    cluster.down()


@pytest.fixture
def nowhere() -> Iterator[str]:
    """The address of a port that is ours, and refuses connections."""
    with socket.socket() as held:
        held.bind(("127.0.0.1", 0))
        yield f"127.0.0.1:{held.getsockname()[1]}"


def test_pools(api: Native) -> None:
    pool = api.named("/pools", "pool1")
    new = {"name": "p", "protection_domain_id": pool["protection_domain_id"], "pgs": 32}
    assert problem(api.post, "/pools", **new | {"name": "pool1"}) == ("already_exists", "name")
    for sites in ["a"], ["a", "a"], ["a", "none"]:
        assert problem(api.post, "/pools", **new, sites=sites) == ("invalid", "sites")
    assert problem(api.post, "/pools", **new, sites=["a", "b"], preferred_site="c") == ("invalid", "preferred_site")
    path = f"/pools/{api.post('/pools', **new)['id']}"
    assert problem(api.patch, path, spare_percent=5, pgs=16) == ("invalid", "pgs")
    assert problem(api.patch, path, spare_percent=5, slow_times=1) == ("invalid", "slow_times")
    assert problem(api.patch, path, name="q", alert_critical_percent=2) == ("invalid", "alert_critical_percent")
    assert problem(api.patch, f"/pools/{pool['id']}", spare_percent=5, zero_padding=not pool["zero_padding"]) == (
        "wrong_state", "zero_padding")


def test_servers_and_disks(api: Native) -> None:
    sds, device = api.named("/sdss", "sds1"), api.named("/devices", "sds1-d1")
    assert problem(api.post, "/sdss", name="s", protection_domain_id=sds["protection_domain_id"],
                   address=sds["address"]) == ("already_exists", "address")
    place = {"name": "d", "sds_id": sds["id"], "pool_id": device["pool_id"]}
    assert problem(api.post, "/devices", **place, path=device["path"]) == ("already_exists", "path")
    assert problem(api.post, "/devices", **place, path="relative") == ("invalid", "path")
    cache = {"sds_id": sds["id"], "mode": "read", "path": device["path"] + ".ssd"}
    assert problem(api.post, "/caches", **cache | {"path": device["path"]}) == ("already_exists", "path")
    foreign = api.named("/devices", "sds2-d1")["id"]
    assert problem(api.post, "/caches", **cache, device_ids=[foreign]) == ("invalid", "device_ids")
    assert problem(api.patch, f"/sdss/{sds['id']}", name="sds1", ram_cache_bytes=1) == ("invalid", "ram_cache_bytes")


def test_volumes_and_hosts(api: Native) -> None:
    volume, sdc = api.named("/volumes", "v"), api.named("/sdcs", "sdc1")
    path = f"/volumes/{volume['id']}"
    assert problem(api.patch, path, name="w", size_bytes=MIB) == ("invalid", "size_bytes")
    assert problem(api.post, f"{path}/actions/snapshot", name="s", labels={"a b": "c"}) == ("invalid", "labels")
    assert problem(api.post, f"{path}/actions/migrate", pool_id=volume["pool_id"], allow_unencrypted=True) == (
        "already_exists", "pool_id")
    assert problem(api.post, "/volumes/actions/snapshot", members=[{"volume_id": volume["id"]}] * 2,
                   read_only=True) == ("invalid", "members")
    assert problem(api.post, "/sdcs", name="c", guid=sdc["guid"]) == ("already_exists", "guid")
    assert problem(api.post, "/mappings", volume_id=volume["id"], sdc_id=sdc["id"]) == ("already_exists", "sdc_id")
    policy = {"name": "p", "every_seconds": 3600, "keep": [1]}
    assert problem(api.post, "/snapshot-policies", **policy | {"keep": [200, 200]}) == ("invalid", "keep")
    assert problem(api.post, "/snapshot-policies", **policy, schedule={"at_seconds": 0, "zone": "UTC",
                                                                       "weekday": "mon"}) == ("invalid", "schedule")


@pytest.mark.parametrize("headers", [{}, {"Idempotency-Key": "a-key-for-this-request"}])
def test_an_address_at_which_no_mdm_answers(api: Native, nowhere: str, headers: dict[str, str]) -> None:
    member = {"name": "m2", "client_address": nowhere, "raft_address": nowhere}
    for path, body, field in (("/mdms", member, "client_address"), ("/mdms/actions/switch", {"add": [member]}, "add"),
                              (f"{path_of(api, '/mdms', 'mdm1')}/actions/replace", member, "client_address")):
        refusal = api.raw("POST", path, headers, json=body).json()
        assert (refusal["status"], refusal["field"]) == (400, field) and "no MDM answers at" in refusal["detail"]
