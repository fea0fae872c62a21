# SPDX-License-Identifier: MIT
"""Protection domains, fault sets, SDSs, devices and caches through the native API."""
import pytest

from lib.cluster import DevCluster
from lib.gateway import SMALL
from lib.native_api import Native, problem


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    made = DevCluster(tmp_path_factory.mktemp("api") / "cluster", *SMALL, "--gateway", "--secure")
    yield made
    made.down()


@pytest.fixture(scope="module")
def api(cluster):
    return Native(cluster)


def test_protection_domains(api):
    first, = api.all("/protection-domains")
    assert (first["sds_count"], first["pool_count"]) == (3, 1)
    assert problem(api.delete, f"/protection-domains/{first['id']}") == ("in_use", None)
    assert problem(api.post, "/protection-domains", name=first["name"]) == ("already_exists", "name")
    path = f"/protection-domains/{api.post('/protection-domains', name='hall')['id']}"
    assert api.patch(path, name="hall-b") == api.get(path) == api.named("/protection-domains", "hall-b")
    api.delete(path)
    assert api.all("/protection-domains") == [first]
