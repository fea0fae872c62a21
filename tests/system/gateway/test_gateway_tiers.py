# SPDX-License-Identifier: MIT
"""Media types, caches and migration through the ScaleIO API and scli, checked with the `ashlar` command."""
import pathlib

import pytest

from lib.cluster import DevCluster
from lib.gateway import SMALL, Api, Scli, add_pool, qemu_io, refusal
from lib.wait import wait_until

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

    def wait_for_size(kib):
        wait_until("the SDS", 30, lambda: api.statistics("Sds", sds)["rmcacheSizeInKb"] == pytest.approx(kib, rel=0.1))
    scli("--set_sds_rmcache_size --sds_name sds1 --rmcache_size_mb 32")
    scli(shown, r"No\s+RMCACHE_SIZE +32.0 MB")
    scli("--enable_sds_rmcache --sds_name sds1")
    scli(shown + ",DEVICE_ID_LIST", r"Yes\s+RMCACHE_SIZE +32.0 MB")
    wait_for_size(32 << 10)
    scli("--set_sds_rmcache_size --sds_name sds1 --rmcache_size_mb 1", "16 MiB", 7)
    scli(f"--set_rmcache_usage {POOL} --dont_use_rmcache")
    wait_for_size(0)
    scli("--disable_sds_rmcache --sds_name sds1")
    scli(shown, r"No\s+RMCACHE_SIZE +32.0 MB")


@pytest.mark.full
def test_flash_cache(cluster, api, scli):
    pool, sds = api.id_of("StoragePool", "pool1"), api.id_of("Sds", "sds2")
    path = pathlib.Path(cluster.logs, "flash.img")
    with path.open("wb") as file:
        file.truncate(1 << 30)

    def wait_for_users(count):
        wait_until("the cache", 30, lambda: [(len(cache["cachedDeviceIds"]), cache["deviceState"], cache["errorState"])
                                             for cache in api.all("RfcacheDevice")] == [(count, "Normal", "None")])
        assert api.show("Sds", sds)["rfcacheEnabled"] == bool(count)
    api.act("StoragePool", pool, "enableRfcache")
    scli(f"--add_sds_rfcache_device --sds_name sds2 --rfcache_device_path {path}")
    wait_for_users(1)
    scli("--query_properties --object_type RFCACHE_DEVICE --all_objects --properties ORIGINAL_PATH,SDS_ID",
         rf"{path}\s+SDS_ID +{sds}")
    assert [cache["mode"] for cache in cluster.ashlar("cache", "list")["caches"] if cache["path"]] == ["read"]
    scli("--disable_sds_rfcache --sds_name sds2")
    wait_for_users(0)
    scli("--enable_sds_rfcache --sds_name sds2")
    wait_for_users(1)
    for action in ("disableRfcache", "enableRfcache") * 5:  # no pause in which the SDS could release its share
        api.act("Sds", sds, action)
    wait_for_users(1)
    scli(f"--remove_sds_rfcache_device --sds_name sds2 --rfcache_device_path {path}")
    assert api.all("RfcacheDevice") == []


@pytest.mark.full
def test_migration(cluster, api, scli):
    source, target = api.id_of("StoragePool", "pool1"), add_pool(cluster, api, "pool2")
    volume = api.volume("moving")
    tree = api.show("Volume", volume)["vtreeId"]

    def state():
        return api.show("VTree", tree)["vtreeMigrationInfo"]

    def wait_in(pool):
        wait_until("the migration", 90, lambda: state()["migrationStatus"] == "NotInMigration")
        assert {v["storagePoolId"] for v in api.get(f"/api/instances/VTree::{tree}/relationships/Volume")} == {pool}
        assert len(api.all("StoragePool")) == 2
    qemu_io(cluster, api, volume, "write -P 5 0 16M")
    api.system("snapshotVolumes", snapshotDefs=[{"volumeId": volume}])
    assert refusal(api.act, "Volume", volume, "migrateVTree", destSPId=source) == (500, 718)
    assert refusal(api.act, "Volume", volume, "migrateVTree", destSPId=target,
                   volTypeConversion="ThinToThick") == (500, 288)
    for pool in (source, target):
        api.act("StoragePool", pool, "setRebalanceIoPriorityPolicy", policy="favorAppIos", bwLimitPerDeviceInKbps=1024)
    api.act("Volume", volume, "migrateVTree", destSPId=target)
    api.act("VTree", tree, "pauseVTreeMigration")
    assert state().items() >= {"migrationStatus": "Paused", "destinationStoragePoolId": target}.items()
    assert api.statistics("StoragePool", source)["migratingVtreeIds"] == [tree]
    scli("--query_all_vtree_migrations", r"Migration status: Paused\s+Destination Storage Pool: pool2")
    scli("--rollback_vtree_migration --volume_name moving")
    for pool in (source, target):
        api.act("StoragePool", pool, "setRebalanceIoPriorityPolicy", policy="unlimited")
    wait_in(source)
    scli("--migrate_vtree --volume_name moving --storage_pool_name pool2")
    wait_in(target)
    qemu_io(cluster, api, volume, "read -P 5 0 16M")
