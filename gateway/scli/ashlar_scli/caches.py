# SPDX-License-Identifier: MIT
"""Verbs for the RAM cache (rmcache) and the flash cache (rfcache)."""
from .client import Refusal
from .command import POOL, SDS, VOLUME, Command, verb
from .settings import APPLIED


def register_sds_switches(state: str) -> None:
    @verb(SDS, f"{state}_sds_rmcache")
    def rmcache(c: Command) -> None:
        c.act("Sds", "setSdsRmcacheEnabled", rmcacheEnabled=state == "enable")
        print(APPLIED)

    @verb(SDS, f"{state}_sds_rfcache")
    def rfcache(c: Command) -> None:
        c.act("Sds", f"{state}Rfcache")
        print(APPLIED)


register_sds_switches("enable")
register_sds_switches("disable")


@verb(SDS + "rmcache_size_mb=")
def set_sds_rmcache_size(c: Command) -> None:
    c.act("Sds", "setSdsRmcacheSize", rmcacheSizeInMB=c.number("rmcache_size_mb"))
    print(APPLIED)


@verb(POOL + "rmcache_write_handling_mode=")
def set_rmcache_write_handling_mode(c: Command) -> None:
    mode = c.choice("rmcache_write_handling_mode", {"cached": "Cached", "passthrough": "Passthrough"})
    c.act("StoragePool", "setRmcacheWriteHandlingMode", rmcacheWriteHandlingMode=mode)
    print(APPLIED)


@verb(VOLUME + "use_rmcache dont_use_rmcache")
def set_volume_rmcache_usage(c: Command) -> None:
    c.act("Volume", "setVolumeUseRmcache", useRmcache=c.one_of("use_rmcache", "dont_use_rmcache") == "use_rmcache")
    print(APPLIED)


@verb(POOL + "use_rfcache dont_use_rfcache")
def set_rfcache_usage(c: Command) -> None:
    enable = c.one_of("use_rfcache", "dont_use_rfcache") == "use_rfcache"
    c.act("StoragePool", "enableRfcache" if enable else "disableRfcache")
    print(APPLIED)


@verb(SDS + "rfcache_device_path= force_device_takeover")
def add_sds_rfcache_device(c: Command) -> None:
    ident = c.api.create("RfcacheDevice", sdsId=c.id("Sds"), deviceCurrentPathname=c["rfcache_device_path"],
                         forceDeviceTakeover="force_device_takeover" in c)
    print(f"Successfully added RFcache device {c['rfcache_device_path']} to SDS. New device ID: {ident}")


@verb(SDS + "rfcache_device_path=")
def remove_sds_rfcache_device(c: Command) -> None:
    found = c.api.all("RfcacheDevice", sdsId=c.id("Sds"), deviceCurrentPathName=c["rfcache_device_path"])
    if not found:
        raise Refusal("Could not find the RFcache device")
    c.api.act("RfcacheDevice", found[0]["id"], "removeRfcacheDevice")
    print(f"Successfully removed RFcache device ID {found[0]['id']}")
