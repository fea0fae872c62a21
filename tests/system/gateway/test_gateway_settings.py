# SPDX-License-Identifier: MIT
"""What configuration tools need in order to converge: settings read back, and setting them again succeeds."""
import subprocess
import uuid

import pytest

from lib.cluster import DevCluster
from lib.gateway import SMALL, Api, refusal
from lib.nbd_server import Server
from lib.wait import wait_until

GIB_IN_KIB = 1 << 20
PARTS = ("capacityInUse", "unusedCapacity", "unreachableUnusedCapacity", "spareCapacity")
STATES = ("protected", "degradedHealthy", "degradedFailed", "inMaintenance", "failed")
# Type, action, its body, and the fields that must read back.
SETTINGS = [
    ("System", "setMdmPerformanceParameters", {"perfProfile": "Compact"}, None),
    ("System", "setRestrictedSdcMode", {"restrictedSdcMode": "Guid"}, None),
    ("ProtectionDomain", "disableSdsRfcache", {}, {"rfcacheEnabled": False}),
    ("ProtectionDomain", "setRfcacheParameters", {"pageSizeKb": "16", "rfcacheOperationMode": "read"},
     {"rfcachePageSizeKb": 16, "rfcacheOpertionalMode": "Read"}),
    ("ProtectionDomain", "setSdsNetworkLimits", {"overallLimitInKbps": "0"},
     {"overallIoNetworkThrottlingInKbps": None}),
    ("StoragePool", "setMediaType", {"mediaType": "Transitional"}, None),
    ("StoragePool", "setChecksumEnabled", {"checksumEnabled": False}, None),
    ("StoragePool", "setZeroPaddingPolicy", {"zeroPadEnabled": "FALSE"}, {"zeroPaddingEnabled": False}),
    ("StoragePool", "setZeroPaddingPolicy", {"zeroPadEnabled": "TRUE"}, {"zeroPaddingEnabled": True}),
    ("StoragePool", "setRmcacheWriteHandlingMode", {"rmcacheWriteHandlingMode": "Cached"}, None),
    ("StoragePool", "setRmcacheWriteHandlingMode", {"rmcacheWriteHandlingMode": "Passthrough"}, None),
    ("StoragePool", "setUseRmcache", {"useRmcache": True}, None),
    ("StoragePool", "enablePersistentChecksum", {"validateOnRead": False, "builderLimitInKb": 1024},
     {"persistentChecksumValidateOnRead": False, "persistentChecksumBuilderLimitKb": 1024}),
    ("StoragePool", "disableFragmentation", {}, {"fragmentationEnabled": False}),
    ("StoragePool", "setCapacityAlertThresholds", {"capacityAlertHighThresholdPercent": "68"},
     {"capacityAlertHighThreshold": 68, "capacityAlertCriticalThreshold": 90}),
    ("StoragePool", "setRebuildIoPriorityPolicy",
     {"policy": "limitNumOfConcurrentIos", "bwLimitPerDeviceInKbps": 20480},
     {"rebuildIoPriorityPolicy": "limitNumOfConcurrentIos", "rebuildIoPriorityBwLimitPerDeviceInKbps": 20480}),
    ("StoragePool", "setVTreeMigrationIoPriorityPolicy", {"policy": "favorAppIos", "bwLimitPerDeviceInKbps": 1030},
     {"vtreeMigrationIoPriorityPolicy": "favorAppIos", "vtreeMigrationIoPriorityBwLimitPerDeviceInKbps": 1030}),
    ("StoragePool", "disableBackgroundDeviceScanner", {}, {"backgroundScannerMode": "Disabled", "scrubPaused": True}),
    ("StoragePool", "enableBackgroundDeviceScanner", {"scannerMode": "DeviceOnly", "bandwidthLimitKBps": 1024},
     {"backgroundScannerMode": "DeviceOnly", "backgroundScannerBWLimitKBps": 1024, "scrubPaused": False}),
    ("StoragePool", "setStoragePoolName", {"name": "pool1"}, None),
    ("Sds", "setDrlMode", {"drlMode": "Volatile"}, None),
    ("Sds", "setSdsPerformanceParameters", {"perfProfile": "Compact"}, None),
    ("Sds", "setSdsRmcacheSize", {"rmcacheSizeInMB": "128"}, {"rmcacheSizeInKb": 131072}),
    ("Sds", "setSdsRmcacheEnabled", {"rmcacheEnabled": True}, None),
    ("Sds", "setSdsRmcacheEnabled", {"rmcacheEnabled": False}, None),
    ("Sds", "setSdsIpRole", {"sdsIpToSet": "127.0.0.1", "newRole": "all"}, {}),
    ("Device", "setMediaType", {"mediaType": "SSD"}, None),
    ("Device", "setExternalAccelerationType", {"externalAccelerationType": "Read"}, None),
    ("Sdc", "setSdcPerformanceParameters", {"perfProfile": "HighPerformance"}, None),
    ("Sdc", "setSdcPerformanceParameters", {"perfProfile": "Compact"}, None),
    ("Volume", "setVolumeUseRmcache", {"useRmcache": True}, None),
    ("Volume", "setVolumeUseRmcache", {"useRmcache": False}, None),
    ("Volume", "setVolumeAccessModeLimit", {"accessModeLimit": "ReadWrite"}, None),
    ("Volume", "setSnapshotSecurity", {"retentionPeriodInMin": 0}, {"secureSnapshotExpTime": 0}),
    ("Volume", "setVolumeSize", {"sizeInGB": 8}, {"sizeInKb": 8 * GIB_IN_KIB}),
]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    made = DevCluster(tmp_path_factory.mktemp("settings") / "cluster", *SMALL, "--gateway")
    yield made
    made.down()


@pytest.fixture
def api(cluster):
    return Api(cluster)


def assert_capacities_add_up(api):
    for kind in ("System", "ProtectionDomain", "StoragePool", "FaultSet", "Sds", "Device"):
        for item in api.all(kind):
            stats = api.statistics(kind, item["id"])
            assert sum(stats[f"{part}InKb"] for part in PARTS) == stats["maxCapacityInKb"], (kind, stats)
            if "protectedCapacityInKb" in stats:
                assert sum(stats[f"{state}CapacityInKb"] for state in STATES) == stats["capacityInUseInKb"]


def test_capacities_add_up_and_include_thick_volumes(api):
    pool = api.id_of("StoragePool", "pool1")
    empty = wait_until("the usage", 20, lambda: (s := api.statistics("StoragePool", pool))["unusedCapacityInKb"] and s)
    assert empty["unusedCapacityInKb"] + empty["spareCapacityInKb"] == empty["maxCapacityInKb"]
    volume = api.volume("thick", volumeType="ThickProvisioned", volumeSizeInKb=16 * GIB_IN_KIB)
    stats = wait_until("the volume", 20, lambda: (s := api.statistics("StoragePool", pool))["capacityInUseInKb"] and s)
    for key in ("capacityInUseInKb", "protectedCapacityInKb", "thickCapacityInUseInKb"):
        assert stats[key] == 32 * GIB_IN_KIB
    assert stats["spareCapacityInKb"] == empty["spareCapacityInKb"]
    assert_capacities_add_up(api)
    api.act("Volume", volume, "removeVolume")


def test_settings_read_back_and_can_be_repeated(api):
    api.volume("settings")
    for kind, action, body, fields in SETTINGS:
        ident = api.all(kind)[0]["id"]
        for _ in range(2):
            api.act(kind, ident, action, **body)
            assert api.show(kind, ident).items() >= (body if fields is None else fields).items(), action
    system, = api.all("System")
    assert system["restrictedSdcModeEnabled"] and system["mdmCluster"]["perfProfile"] == "Compact"
    assert refusal(api.system, "setRestrictedSdcMode", restrictedSdcMode="None") == (500, 288)
    assert refusal(api.system, "setCapacityAlertThresholds", capacityAlertHighThresholdPercent=95) == (500, 195)
    assert refusal(api.act, "Sdc", api.id_of("Sdc", "sdc1"), "setSdcPerformanceParameters", perfProfile="x")[0] == 400


def test_parameters_of_new_objects_read_back(api):
    domain = api.id_of("ProtectionDomain", "pd1")
    wanted = {"mediaType": "SSD", "checksumEnabled": False, "zeroPaddingEnabled": False, "useRmcache": True,
              "rmcacheWriteHandlingMode": "Cached", "compressionMethod": "None", "sparePercentage": 34}
    pool = api.create("StoragePool", protectionDomainId=domain, pgCount=16, **{k: str(v) for k, v in wanted.items()})
    assert api.show("StoragePool", pool).items() >= wanted.items()
    api.act("StoragePool", pool, "removeStoragePool")
    sds = api.create("Sds", protectionDomainId=domain, sdsIpList=[{"ip": "127.0.0.9"}], drlMode="Volatile")
    assert api.show("Sds", sds)["drlMode"] == "Volatile"
    api.act("Sds", sds, "removeSds")
    assert api.show("Volume", api.volume("cached", useRmcache="TRUE"))["useRmcache"] is True


def test_bearer_login_at_the_default_version(api):
    login = api.call("POST", "/rest/auth/login", json=dict(zip(("username", "password"), api.login)), auth=None)
    api.get("/api/types/System/instances", auth=None, headers={"Authorization": f"Bearer {login['access_token']}"})


def test_access_modes_are_enforced_and_keep_the_limits(cluster, api):
    volume, sdc = api.volume("modes"), api.id_of("Sdc", "sdc1")

    def qemu_io(*arguments):
        server = cluster.nbd("modes")
        done = subprocess.run(["qemu-io", "-f", "raw", *arguments, server.uri], capture_output=True, timeout=60)
        server.stop()
        return done.returncode == 0

    def switch(mode):
        api.act("Volume", volume, "setVolumeMappingAccessMode", sdcId=sdc, accessMode=mode)
        mapping, = api.show("Volume", volume)["mappedSdcInfo"]
        assert (mapping["accessMode"], mapping["limitIops"], mapping["limitBwInMbps"]) == (mode, 500, 8)

    api.act("Volume", volume, "addMappedSdc", sdcId=sdc, accessMode="NoAccess")
    assert refusal(api.act, "Volume", volume, "addMappedSdc", sdcId=sdc) == (500, 81)
    api.act("Volume", volume, "setMappedSdcLimits", sdcId=sdc, iopsLimit=500, bandwidthLimitInKbps=8192)
    switch("ReadWrite")
    switch("ReadWrite")
    assert qemu_io("-c", "write -P 7 0 4k")
    switch("ReadOnly")
    assert not qemu_io("-c", "write -P 8 0 4k") and qemu_io("-r", "-c", "read -P 7 0 4k")
    switch("NoAccess")
    denied = subprocess.run([f"{cluster.bin}/ashlar", "nbd", "modes", "--socket", f"{cluster.logs}/denied"],
                            env=cluster.env, capture_output=True, text=True, timeout=60)
    assert denied.returncode and "not mapped" in denied.stderr
    api.act("Volume", volume, "removeMappedSdc", allSdcs="")
    assert api.show("Volume", volume)["mappedSdcInfo"] is None
    assert refusal(api.act, "Volume", volume, "setVolumeMappingAccessMode", sdcId=sdc,
                   accessMode="ReadOnly") == (500, 84)


def test_no_access_returns_beside_another_mapping_only_if_allowed(cluster, api):
    volume, sdc = api.volume("contested"), api.id_of("Sdc", "sdc1")
    cluster.ashlar("sdc", "add", "rival", "--guid", str(uuid.uuid4()))
    api.act("Volume", volume, "addMappedSdc", sdcId=sdc)
    api.act("Volume", volume, "setVolumeMappingAccessMode", sdcId=sdc, accessMode="NoAccess")
    cluster.ashlar("volume", "map", "contested", "rival")
    assert refusal(api.act, "Volume", volume, "setVolumeMappingAccessMode", sdcId=sdc,
                   accessMode="ReadWrite") == (500, 297)
    cluster.ashlar("volume", "unmap", "contested", "rival")
    api.act("Volume", volume, "addMappedSdc", sdcId=api.id_of("Sdc", "rival"), allowMultipleMappings=True)
    for mode in ("ReadWrite", "NoAccess", "ReadWrite"):
        api.act("Volume", volume, "setVolumeMappingAccessMode", sdcId=sdc, accessMode=mode)
    api.act("Volume", volume, "removeMappedSdc", allSdcs="")
    cluster.ashlar("sdc", "remove", "rival")


def test_values_that_only_the_cli_can_set_can_be_set_again(cluster, api):
    cluster.ashlar("volume", "create", "small", "--size", "1GiB")
    cluster.ashlar("volume", "map", "small", "sdc1", "--iops-per-gib", "5")
    volume = api.id_of("Volume", "small")
    api.act("Volume", volume, "setVolumeSize", sizeInGB=1)
    api.act("Volume", volume, "setMappedSdcLimits", sdcId=api.id_of("Sdc", "sdc1"), iopsLimit=10)
    shown = api.show("Volume", volume)
    assert (shown["sizeInKb"], shown["mappedSdcInfo"][0]["limitIops"]) == (GIB_IN_KIB, 10)
    api.act("Volume", volume, "removeMappedSdc", allSdcs="")
    api.act("Volume", volume, "removeVolume")


def test_the_first_client_from_its_address_claims_an_sdc(cluster, api):
    api.system("approveSdc", sdcIp="127.0.0.7", name="elsewhere", byAddress=True)
    assert refusal(api.system, "approveSdc", sdcIp="127.0.0.7", byAddress=True) == (500, 62)
    assert refusal(api.system, "approveSdc", sdcIp="127.0.0.8") == (400, 0)
    wait_until("sdc1 to leave", 20, lambda: all(sdc["sdcIp"] != "127.0.0.1" for sdc in api.all("Sdc")))
    sdc = api.system("approveSdc", sdcIp="127.0.0.1", name="here", byAddress=True)["id"]
    api.act("Volume", api.volume("claimed"), "addMappedSdc", sdcId=sdc)
    first, second = str(uuid.uuid4()), str(uuid.uuid4())
    Server(cluster, "claimed", ["claimed"], "--guid", first).end()
    late = subprocess.run([f"{cluster.bin}/ashlar", "nbd", "claimed", "--guid", second, "--socket",
                           f"{cluster.logs}/late"], env=cluster.env, capture_output=True, text=True, timeout=60)
    assert late.returncode and "is not known" in late.stderr
    assert api.show("Sdc", sdc)["sdcGuid"] == first.upper()


@pytest.mark.full
def test_thick_reservations_raise_the_alerts(request, tmp_path):
    cluster = DevCluster(tmp_path / "cluster", *SMALL)
    request.addfinalizer(cluster.down)

    def reasons():
        return {reason["code"] for reason in cluster.status()["reason_details"]} & {"POOL_HIGH", "POOL_NEAR_FULL"}
    mib = cluster.ashlar("pool", "show", "pool1")["usable_bytes"] >> 20
    for name, percent, expected in (("a", 70, set()), ("b", 13, {"POOL_HIGH"}), ("c", 9, {"POOL_NEAR_FULL"})):
        cluster.ashlar("volume", "create", name, "--pool", "pool1", "--thick", "--size", f"{mib * percent // 100}MiB")
        wait_until("the alert", 10, lambda expected=expected: reasons() == expected)
    wait_until("the event", 30, lambda: "POOL_CRITICAL" in str(cluster.ashlar("event", "list")))


@pytest.mark.full
def test_thresholds_raise_the_alerts(cluster, api):
    pool, volume = api.id_of("StoragePool", "pool1"), api.volume("filler")
    api.act("StoragePool", pool, "setCapacityAlertThresholds", capacityAlertHighThresholdPercent=1,
            capacityAlertCriticalThresholdPercent=2)
    api.act("Volume", volume, "addMappedSdc", sdcId=api.id_of("Sdc", "sdc1"))
    server = cluster.nbd("filler")
    subprocess.run(["qemu-io", "-f", "raw", server.uri], text=True, check=True, timeout=120, stdout=subprocess.DEVNULL,
                   input="".join(f"write {mib}M 4k\n" for mib in range(1900)))
    server.stop()
    wait_until("the event", 30, lambda: "POOL_CRITICAL" in str(cluster.ashlar("event", "list")))
    assert "POOL_NEAR_FULL" in str(cluster.status())
    wait_until("the state", 10, lambda: api.show("StoragePool", pool)["capacityUsageState"] == "Critical")


@pytest.mark.full
def test_a_down_sds_after_a_leader_change(cluster, api):
    sds = api.id_of("Sds", "sds2")
    cluster.control("kill", "sds2")
    wait_until("the failure", 30, lambda: api.show("Sds", sds)["mdmConnectionState"] == "Disconnected")
    api.system("changeMdmOwnership", id=api.all("System")[0]["mdmCluster"]["slaves"][0]["id"])
    api.act("Sds", sds, "setDrlMode", drlMode="Volatile")
    wait_until("the usage", 30, lambda: api.statistics("System", api.all("System")[0]["id"])["unusedCapacityInKb"])
    assert api.statistics("Sds", sds)["unusedCapacityInKb"] == 0 and api.show("Sds", sds)["drlMode"] == "Volatile"
    assert_capacities_add_up(api)
