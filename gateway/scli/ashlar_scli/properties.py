# SPDX-License-Identifier: MIT
"""--query_properties: the REST fields and statistics, under scli's names."""
import re
from typing import Any

from .client import Client, Failure, Object, Refusal
from .command import Command, verb
from .queries import bwc, mdm_members, size

KINDS = {"SYSTEM": "System", "MDM": "Mdm", "PROTECTION_DOMAIN": "ProtectionDomain", "FAULT_SET": "FaultSet",
         "STORAGE_POOL": "StoragePool", "SDS": "Sds", "DEVICE": "Device", "SDC": "Sdc", "VOLUME": "Volume",
         "RFCACHE_DEVICE": "RfcacheDevice"}
# Every other name is the REST name in upper snake case.
NAMES = {
    "capacityAlertHighThresholdPercent": "CAPACITY_ALERT_HIGH_THRESHOLD",
    "capacityAlertCriticalThresholdPercent": "CAPACITY_ALERT_CRITICAL_THRESHOLD",
    "capacityAvailableForVolumeAllocationInKb": "AVAILABLE_FOR_THICK_ALLOCATION_IN_KB",
    "backgroundScannerMode": "DI_SCANNER_MODE", "backgroundScannerBWLimitKBps": "DI_SCANNER_BANDWIDTH_LIMIT",
    "protectionDomainState": "STATE", "sdsState": "STATE", "deviceState": "STATE", "errorState": "ERR_STATE",
    "sparePercentage": "SPARE_PERCENT", "managementIPs": "MGMT_IPS", "ipList": "IPS", "deviceIds": "DEVICE_ID_LIST",
    "rmcacheSizeInKb": "RMCACHE_SIZE", "maintenanceState": "MAINTENANCE_MODE_STATE", "sdcIp": "IP", "sdcGuid": "GUID",
    "deviceOriginalPathName": "ORIGINAL_PATH", "sdcApproved": "APPROVED", "sizeInKb": "SIZE", "volumeType": "TYPE",
    "mappedSdcIds": "MAPPED_SDC_ID_LIST",
}
ENUM_PREFIXES = {"protectionDomainState": "PROTECTION_DOMAIN_", "sdsState": "REMOVE_STATE_", "deviceState": "DEVICE_",
                 "mdmConnectionState": "MDM_", "role": "MDM_ROLE_", "status": "MDM_STATUS_", "membershipState": "",
                 "maintenanceState": "", "volumeType": "", "backgroundScannerMode": "", "errorState": ""}
NESTED = ("links", "mdmCluster", "mappedSdcInfo")


def upper_snake(name: str) -> str:
    return re.sub(r"(?<=[a-z])(?=[A-Z])", "_", name).upper()


def text(key: str, value: Any) -> str:
    if value is None:
        return "0" * 16 if key.endswith("Id") else "N/A"
    if key in ENUM_PREFIXES:
        return "NO_ERROR" if value == "None" else ENUM_PREFIXES[key] + upper_snake(value)
    if isinstance(value, bool):
        return "Yes" if value else "No"
    if isinstance(value, list):
        return ",".join(entry["ip"] if key == "ipList" else entry for entry in value) or "None"
    if key.endswith("Latency"):
        return f"{value['totalWeightInKb'] // (value['numOccured'] or 1)} us"
    if key.endswith("Bwc"):
        return bwc(value)
    if key.endswith("InKb"):
        return size(value)
    return f"{value}%" if "Percent" in key else str(value)


def translate(fields: Object) -> dict[str, str]:
    return {NAMES.get(key) or upper_snake(key): text(key, value) for key, value in fields.items() if key not in NESTED}


def objects(api: Client, kind: str) -> list[Object]:
    if kind == "Mdm":
        cluster = api.system()["mdmCluster"]
        return [member | {"clusterPort": member["port"], "isMaster": member is cluster.get("master"),
                          "isStandby": False} for member in mdm_members(cluster)]
    return api.all(kind)


def block(c: Command, kind: str, item: Object, names: list[str]) -> str:
    values = translate(item)
    if kind != "Mdm" and not (names and set(names) <= set(values)):
        values |= translate(c.api.statistics(kind, item["id"])) | values
    if unknown := [name for name in names if name not in values]:
        raise Failure(f"Unknown property {unknown[0]}; --preset ALL lists them")
    return f"{c['object_type']} {item['id']}:\n" + "".join(f"\t{name:50} {values[name]}\n" for name in names or values)


@verb("object_type= all_objects object_id= properties= preset=")
def query_properties(c: Command) -> None:
    kind = c.choice("object_type", KINDS)
    listed = c["properties"] if c.one_of("properties", "preset") == "properties" else c.choice("preset", {"ALL": ""})
    found = {item["id"]: item for item in objects(c.api, kind)}
    if "object_id" not in c and kind != "System":
        c.one_of("all_objects", "object_id")
    ids = [ident.removeprefix("0x") for ident in c["object_id"].split(",")] if "object_id" in c else list(found)
    if not set(ids) <= set(found):
        raise Refusal("Not found")
    names = [name for name in listed.split(",") if name]
    print("\n".join(block(c, kind, found[ident], names) for ident in ids) or "No objects returned")
