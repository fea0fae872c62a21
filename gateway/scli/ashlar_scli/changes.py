# SPDX-License-Identifier: MIT
"""Verbs that change the cluster. Clients match the success lines."""
from .client import Failure
from .command import DEVICE, DOMAIN, FAULT_SET, POOL, PREFIXES, SDC, SDS, VOLUME, Command, verb
from .settings import media_type

ROLES = {"all": "all", "sdc_only": "sdcOnly", "sds_only": "sdsOnly"}
ACCESS_MODES = {"read_write": "ReadWrite", "read_only": "ReadOnly", "no_access": "NoAccess"}
POLICIES = {"no_limit": "unlimited", "limit_concurrent_io": "limitNumOfConcurrentIos",
            "favor_application_io": "favorAppIos", "dynamic_bandwidth_throttling": "dynamicBwThrottling",
            "latency_target": "latencyTarget", "share": "share"}
POLICY_SETTINGS = {"concurrent_io_limit": "numOfConcurrentIosPerDevice", "bandwidth_limit": "bwLimitPerDeviceInKbps",
                   "application_iops_threshold": "appIopsPerDeviceThreshold", "quiet_period": "quietPeriodInMsec",
                   "application_bandwidth_threshold": "appBwPerDeviceThresholdInKbps",
                   "max_p99_usec": "maxP99InUsec", "min_bandwidth": "minBwPerDeviceInKbps",
                   "share_percent": "sharePercent"}


def register_object(kind: str, noun: str, options: str, name_key: str) -> None:
    @verb(options + "new_name=", f"rename_{PREFIXES[kind]}")
    def rename(c: Command) -> None:
        c.act(kind, f"set{kind}Name", **{name_key: c["new_name"]})
        print(f"Successfully renamed {noun} to {c['new_name']}")

    @verb(options + ("remove_mode=" if kind == "Volume" else ""),
          "remove_sds_device" if kind == "Device" else f"remove_{PREFIXES[kind]}")
    def remove(c: Command) -> None:
        target = c.find(kind)
        if kind == "Volume":
            c.confirm(f"Removing volume {target['name']} ({c.get('remove_mode') or 'ONLY_ME'}) erases data.")
        c.api.act(kind, target["id"], f"remove{kind}", removeMode=c.get("remove_mode"))
        print(f"Successfully {'started removing' if kind in ('Sds', 'Device') else 'removed'} {noun} ID {target['id']}")


def register_policy(kind: str) -> None:
    @verb(POOL + " ".join(f"{option}=" for option in ["policy", *POLICY_SETTINGS]), f"set_{kind}_policy")
    def set_policy(c: Command) -> None:
        settings = {key: c.number(option) for option, key in POLICY_SETTINGS.items() if option in c}
        c.act("StoragePool", f"set{kind.title()}IoPriorityPolicy", policy=c.choice("policy", POLICIES), **settings)
        print(f"Successfully set the {kind} policy")


def register_maintenance(name: str, action: str, protected: bool = False) -> None:
    @verb(SDS + FAULT_SET, name)
    def maintain(c: Command) -> None:
        c.act("Sds" if c.names("Sds") else "FaultSet", action, protected=protected)
        print("Successfully requested the maintenance mode change; --query_sds shows its state")


register_object("ProtectionDomain", "protection domain", DOMAIN, "name")
register_object("FaultSet", "fault set", FAULT_SET, "newName")
register_object("StoragePool", "storage pool", POOL, "name")
register_object("Sds", "SDS", SDS, "name")
register_object("Device", "device", DEVICE, "newName")
register_object("Sdc", "SDC", SDC, "sdcName")
register_object("Volume", "volume", VOLUME, "newName")
register_policy("rebuild")
register_policy("rebalance")
register_maintenance("enter_maintenance_mode", "enterMaintenanceMode")
register_maintenance("enter_protected_maintenance_mode", "enterMaintenanceMode", protected=True)
register_maintenance("exit_maintenance_mode", "exitMaintenanceMode")


@verb("new_name=")
def rename_system(c: Command) -> None:
    c.api.act("System", c.api.system()["id"], "setSystemName", newName=c["new_name"])
    print(f"Successfully renamed system to {c['new_name']}")


@verb("protection_domain_name=")
def add_protection_domain(c: Command) -> None:
    name = c["protection_domain_name"]
    print(f"Successfully created protection domain {name}. Object ID {c.api.create('ProtectionDomain', name=name)}")


@verb(DOMAIN + "fault_set_name=")
def add_fault_set(c: Command) -> None:
    ident = c.api.create("FaultSet", name=c["fault_set_name"], protectionDomainId=c.id("ProtectionDomain"))
    print(f"Successfully created fault set {c['fault_set_name']}. Object ID {ident}")


@verb(DOMAIN + "storage_pool_name= media_type=")
def add_storage_pool(c: Command) -> None:
    ident = c.api.create("StoragePool", name=c["storage_pool_name"], protectionDomainId=c.id("ProtectionDomain"),
                         mediaType=media_type(c), backgroundScannerMode="Disabled")
    print(f"Successfully created a storage pool {c['storage_pool_name']}. Object ID {ident}")


@verb(POOL + "spare_percentage=")
def modify_spare_policy(c: Command) -> None:
    c.act("StoragePool", "setSparePercentage", sparePercentage=c["spare_percentage"].removesuffix("%"))
    print("Successfully modified the spare policy")


def add_device(c: Command, sds: str, pool: str, path: str) -> None:
    ident = c.api.create("Device", sdsId=sds, storagePoolId=pool, deviceCurrentPathname=path,
                         mediaType=media_type(c), name=c.get("device_name"),
                         forceDeviceTakeover="force_device_takeover" in c)
    print(f"Successfully added device {path} to SDS. New device ID: {ident}")


@verb(POOL + "fault_set_name= fault_set_id= sds_name= sds_ip= sds_ip_role= sds_port= device_path= "
      "media_type= force_device_takeover")
def add_sds(c: Command) -> None:
    ips = c["sds_ip"].split(",")
    roles = c["sds_ip_role"].split(",") if "sds_ip_role" in c else ["all"] * len(ips)
    if len(roles) != len(ips) or not set(roles) <= set(ROLES):
        raise Failure(f"--sds_ip_role needs one of {', '.join(ROLES)} for each address")
    pool = c.id("StoragePool") if "device_path" in c else ""
    sds = c.api.create("Sds", name=c.get("sds_name"), protectionDomainId=c.id("ProtectionDomain"),
                       faultSetId=c.id("FaultSet") if c.names("FaultSet") else None, sdsPort=c.get("sds_port"),
                       sdsIpList=[{"ip": ip, "role": ROLES[role]} for ip, role in zip(ips, roles)])
    print(f"Successfully created SDS {c.api.get('Sds', sds)['name']}. Object ID {sds}")
    for path in c["device_path"].split(",") if pool else []:
        add_device(c, sds, pool, path)


@verb(SDS + POOL + "device_path= device_name= media_type= force_device_takeover")
def add_sds_device(c: Command) -> None:
    sds = c.find("Sds")
    add_device(c, sds["id"], c.find("StoragePool", sds["protectionDomainId"])["id"], c["device_path"])


@verb(SDS)
def abort_remove_sds(c: Command) -> None:
    c.act("Sds", "abortRemoveSds")
    print("Successfully aborted the SDS removal")


@verb(SDS + "new_sds_ip= sds_ip_role=")
def add_sds_ip(c: Command) -> None:
    c.act("Sds", "addSdsIp", ip=c["new_sds_ip"], role=c.choice("sds_ip_role", ROLES) if "sds_ip_role" in c else None)
    print("Successfully added the IP address")


@verb(SDS + "sds_ip_to_remove=")
def remove_sds_ip(c: Command) -> None:
    c.act("Sds", "removeSdsIp", ip=c["sds_ip_to_remove"])
    print("Successfully removed the IP address")


@verb(SDS + "sds_ip_to_modify= new_sds_ip_role=")
def modify_sds_ip_role(c: Command) -> None:
    c.act("Sds", "setSdsIpRole", sdsIpToSet=c["sds_ip_to_modify"], newRole=c.choice("new_sds_ip_role", ROLES))
    print("Successfully modified the IP role")


@verb("sdc_guid= sdc_name= sdc_ip=")
def add_sdc(c: Command) -> None:
    address = c.get("sdc_ip") if "sdc_guid" in c else c["sdc_ip"]
    ident = c.api.system_action("approveSdc", sdcGuid=c.get("sdc_guid"), name=c.get("sdc_name"), sdcIp=address,
                                byAddress=True)["id"]
    print(f"Successfully added SDC. Object ID {ident}")


def rounded_size(c: Command) -> int:
    size = -(-c.number("size_gb") // 8) * 8
    if size != c.number("size_gb"):
        print(f"Rounding up volume size to {size} GB")
    return size


@verb(POOL + "size_gb= volume_name= thin_provisioned thick_provisioned use_rmcache dont_use_rmcache")
def add_volume(c: Command) -> None:
    thin = "thin_provisioned" in c and c.one_of("thin_provisioned", "thick_provisioned")
    size = rounded_size(c)
    ident = c.api.create("Volume", storagePoolId=c.id("StoragePool"), volumeSizeInGb=size, name=c.get("volume_name"),
                         volumeType="ThinProvisioned" if thin else "ThickProvisioned", useRmcache="use_rmcache" in c)
    print(f"Successfully created volume of size {size} GB. Object ID {ident}")


@verb(VOLUME + "size_gb=")
def modify_volume_capacity(c: Command) -> None:
    size = rounded_size(c)
    c.act("Volume", "setVolumeSize", sizeInGB=size)
    print(f"Successfully modified volume size to {size} GB")


@verb(VOLUME + SDC + "allow_multi_map access_mode=")
def map_volume_to_sdc(c: Command) -> None:
    volume, sdc = c.id("Volume"), c.id("Sdc")
    c.api.act("Volume", volume, "addMappedSdc", sdcId=sdc, allowMultipleMappings="allow_multi_map" in c,
              accessMode=c.choice("access_mode", ACCESS_MODES) if "access_mode" in c else None)
    print(f"Successfully mapped volume with ID {volume} to SDC with ID {sdc}.")


@verb(VOLUME + SDC + "access_mode=")
def set_volume_mapping_access_mode(c: Command) -> None:
    c.act("Volume", "setVolumeMappingAccessMode", sdcId=c.id("Sdc"), accessMode=c.choice("access_mode", ACCESS_MODES))
    print("Successfully set the access mode")


@verb(VOLUME + SDC + "all_sdc")
def unmap_volume_from_sdc(c: Command) -> None:
    everywhere = c.one_of("all_sdc", "sdc_name", "sdc_id", "sdc_ip", "sdc_guid") == "all_sdc"
    volume, sdc = c.id("Volume"), None if everywhere else c.id("Sdc")
    c.confirm("Unmapping makes the volume inaccessible to the SDC.")
    c.api.act("Volume", volume, "removeMappedSdc", sdcId=sdc, allSdcs=everywhere)
    print(f"Successfully un-mapped volume with ID {volume} from {f'SDC with ID {sdc}' if sdc else 'all SDC nodes'}.")


@verb(VOLUME + SDC + "limit_iops= limit_bandwidth_in_mbps=")
def set_volume_sdc_limits(c: Command) -> None:
    kib = c.number("limit_bandwidth_in_mbps") * 1024 if "limit_bandwidth_in_mbps" in c else None
    c.act("Volume", "setMappedSdcLimits", sdcId=c.id("Sdc"), iopsLimit=c.get("limit_iops"), bandwidthLimitInKbps=kib)
    print("Successfully set the limits")
