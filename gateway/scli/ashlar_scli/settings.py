# SPDX-License-Identifier: MIT
"""Verbs for the settings of the system, pools, SDSs and SDCs."""
from __future__ import annotations

from .client import Failure, Refusal
from .command import DEVICE, POOL, SDC, SDS, Command, verb

MEDIA = {"HDD": "HDD", "SSD": "SSD", "Transitional": "Transitional", "transitional": "Transitional"}
PROFILES = {"default": "Compact", "compact": "Compact", "high_performance": "HighPerformance"}
SCANNER_MODES = {"device_only": "DeviceOnly", "data_comparison": "DataComparison", "disabled": "Disabled"}
APPLIED = "Successfully applied the setting"


def media_type(c: Command) -> str | None:
    return c.choice("media_type", MEDIA) if "media_type" in c else None


def register_switch(name: str, on: str, off: str, action: str, key: str) -> None:
    @verb(f"{POOL} {on} {off}", name)
    def switch(c: Command) -> None:
        c.act("StoragePool", action, **{key: c.one_of(on, off) == on})
        print(APPLIED)


register_switch("modify_zero_padding_policy", "enable_zero_padding", "disable_zero_padding", "setZeroPaddingPolicy",
                "zeroPadEnabled")
register_switch("set_checksum_mode", "enable_checksum", "disable_checksum", "setChecksumEnabled", "checksumEnabled")
register_switch("set_rmcache_usage", "use_rmcache", "dont_use_rmcache", "setUseRmcache", "useRmcache")


@verb(POOL + "media_type= override_device_configuration")
def modify_storage_pool_media_type(c: Command) -> None:
    c.act("StoragePool", "setMediaType", mediaType=c.choice("media_type", MEDIA),
          overrideDeviceConfiguration="override_device_configuration" in c)
    print(APPLIED)


@verb(DEVICE + "media_type=")
def modify_sds_device_media_type(c: Command) -> None:
    c.act("Device", "setMediaType", mediaType=c.choice("media_type", MEDIA))
    print(APPLIED)


@verb(POOL + "scanner_mode= scanner_bandwidth_limit=")
def enable_background_device_scanner(c: Command) -> None:
    """Puppet sets the bandwidth of a disabled scanner with this verb, too."""
    mode = c.choice("scanner_mode", SCANNER_MODES)
    state = "disable" if mode == "Disabled" else "enable"
    c.act("StoragePool", f"{state}BackgroundDeviceScanner", scannerMode=mode,
          bandwidthLimitKBps=c.get("scanner_bandwidth_limit"))
    print(f"Successfully {state}d the background device scanner")


@verb(POOL)
def disable_background_device_scanner(c: Command) -> None:
    c.act("StoragePool", "disableBackgroundDeviceScanner")
    print("Successfully disabled the background device scanner")


@verb(POOL + "capacity_high_threshold= capacity_critical_threshold= all_storage_pools system_default")
def set_capacity_alerts_threshold(c: Command) -> None:
    body = {f"capacityAlert{level.title()}ThresholdPercent": c[f"capacity_{level}_threshold"].removesuffix("%")
            for level in ("high", "critical") if f"capacity_{level}_threshold" in c}
    pools = c.api.all("StoragePool") if "all_storage_pools" in c else []
    if c.names("StoragePool") or not ("all_storage_pools" in c or "system_default" in c):
        pools = [c.find("StoragePool")]
    if not body:
        raise Failure("Give --capacity_high_threshold or --capacity_critical_threshold")
    if "system_default" in c:
        c.api.system_action("setCapacityAlertThresholds", **body)
    for pool in pools:
        c.api.act("StoragePool", pool["id"], "setCapacityAlertThresholds", **body)
    print("Successfully set the capacity alert thresholds")


@verb(SDS + SDC + "all_sds all_sdc apply_to_mdm profile=")
def set_performance_parameters(c: Command) -> None:
    profile = c.choice("profile", PROFILES)
    targets = [(kind, item["id"]) for kind in ("Sds", "Sdc") if f"all_{kind.lower()}" in c for item in c.api.all(kind)]
    targets += [(kind, c.id(kind)) for kind in ("Sds", "Sdc") if c.names(kind)]
    if not targets and not any(option in c for option in ("all_sds", "all_sdc", "apply_to_mdm")):
        raise Failure("Name an SDS or SDC, or give --all_sds, --all_sdc or --apply_to_mdm")
    for kind, ident in targets:
        c.api.act(kind, ident, f"set{kind}PerformanceParameters", perfProfile=profile)
    if "apply_to_mdm" in c:
        c.api.system_action("setMdmPerformanceParameters", perfProfile=profile)
    print("Successfully set the performance parameters")


@verb(SDS + "new_sds_port=")
def modify_sds_port(c: Command) -> None:
    c.act("Sds", "setSdsPort", sdsPort=c.number("new_sds_port"))
    print(APPLIED)


@verb("restricted_sdc_mode=")
def set_restricted_sdc_mode(c: Command) -> None:
    modes = {"enabled": "Guid", "guid": "Guid", "disabled": "None", "none": "None", "approved_ip": "ApprovedIp"}
    c.api.system_action("setRestrictedSdcMode", restrictedSdcMode=c.choice("restricted_sdc_mode", modes))
    print(APPLIED)


@verb("use_authentication dont_use_authentication")
def set_component_authentication_properties(c: Command) -> None:
    wanted = c.one_of("use_authentication", "dont_use_authentication") == "use_authentication"
    if wanted != (c.api.system()["mdmSecurityPolicy"] == "Authentication"):
        raise Refusal("Ashlar's scli does not support changing this: every node needs credentials first; "
                      "see `ashlar security status`")
    print(APPLIED)
