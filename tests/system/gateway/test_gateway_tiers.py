# SPDX-License-Identifier: MIT
"""Media types and caches through the ScaleIO API and scli."""
import pytest

from lib.cluster import DevCluster
from lib.gateway import SMALL, Api, Scli

POOL = "--protection_domain_name pd1 --storage_pool_name pool1"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    made = DevCluster(tmp_path_factory.mktemp("tiers") / "cluster", *SMALL, "--gateway")
    yield made
    made.down()


@pytest.fixture
def api(cluster):
    return Api(cluster)


@pytest.fixture
def scli(cluster, tmp_path):
    return Scli(cluster, tmp_path)


def test_media_types(api, scli):
    pool, device = api.id_of("StoragePool", "pool1"), api.all("Device")[0]["id"]

    def types():
        return api.show("StoragePool", pool)["mediaType"], sorted(d["mediaType"] for d in api.all("Device"))
    scli(f"--modify_storage_pool_media_type {POOL} --media_type HDD")
    assert types() == ("HDD", ["HDD"] * 3)
    api.act("Device", device, "setMediaType", mediaType="SSD")
    assert types() == ("HDD", ["HDD", "HDD", "SSD"])
    api.act("StoragePool", pool, "setMediaType", mediaType="Transitional")
    assert api.show("StoragePool", pool)["mediaType"] == "Transitional"
    api.act("StoragePool", pool, "setMediaType", mediaType="HDD", overrideDeviceConfiguration=True)
    assert types() == ("HDD", ["HDD"] * 3)


def test_ram_cache(api, scli):
    sds = api.id_of("Sds", "sds1")
    shown = "--query_properties --object_type SDS --object_id " + sds + " --properties RMCACHE_ENABLED,RMCACHE_SIZE"
    scli("--set_sds_rmcache_size --sds_name sds1 --rmcache_size_mb 32")
    scli(shown, r"No\s+RMCACHE_SIZE +32.0 MB")
    scli("--enable_sds_rmcache --sds_name sds1")
    scli(shown + ",DEVICE_ID_LIST", r"Yes\s+RMCACHE_SIZE +32.0 MB")
    scli("--set_sds_rmcache_size --sds_name sds1 --rmcache_size_mb 1", "16 MiB", 7)
    scli(f"--set_rmcache_usage {POOL} --dont_use_rmcache")
    scli("--disable_sds_rmcache --sds_name sds1")
    scli(shown, r"No\s+RMCACHE_SIZE +32.0 MB")
