# SPDX-License-Identifier: MIT
"""Query verbs. Monitoring and configuration tools parse their layout."""
from __future__ import annotations

from . import local
from .client import Client, Object
from .command import DOMAIN, FAULT_SET, POOL, SDC, SDS, VOLUME, Command, verb

UNITS = ("Bytes", "KB", "MB", "GB", "TB", "PB")
ROLES = {"all": "All (SDS and SDC)", "sdsOnly": "SDS Only", "sdcOnly": "SDC Only", "none": "None"}
CAPACITIES = {
    "total": "maxCapacity", "unused": "unusedCapacity", "snapshots": "snapshotCapacity", "in-use": "capacityInUse",
    "thin": "thinCapacityInUse", "protected": "protectedCapacity", "failed": "failedCapacity",
    "degraded-failed": "degradedFailedCapacity", "degraded-healthy": "degradedHealthyCapacity",
    "unreachable-unused": "unreachableUnusedCapacity", "rebalance": "rebalanceCapacity",
    "fwd-rebuild": "fwdRebuildCapacity", "total moving": "movingCapacity", "spare": "spareCapacity",
    "in-maintenance": "inMaintenanceCapacity",
}
TRAFFIC = {"Primary": "primary", "Forward-rebuild": "fwdRebuild", "Rebalance": "rebalance"}


def size(kib: int | None) -> str:
    if kib is None:
        return "N/A"
    if not kib:
        return "0 Bytes"
    value = kib << 10
    unit = min((value.bit_length() - 1) // 10, len(UNITS) - 1)
    return f"{value / 1024 ** unit:.1f} {UNITS[unit]} ({value >> 10 * (unit - 1)} {UNITS[unit - 1]})"


def bwc(counter: Object) -> str:
    seconds = counter["numSeconds"]
    return f"{counter['numOccured'] // seconds} IOPS {size(counter['totalWeightInKb'] // seconds)} per-second"


def mdm_members(cluster: Object) -> list[Object]:
    return [*([cluster["master"]] if "master" in cluster else []), *cluster["slaves"], *cluster["tieBreakers"]]


def print_mdm(member: Object, leader: bool) -> None:
    address = f"Port: {member['port']}"
    if member["role"] == "Manager":
        address = f"Management IPs: {', '.join(member['managementIPs'])}, {address}, Virtual IP interfaces: N/A"
    status = "" if leader else f"Status: {member['status']}, "
    print(f"    Name: {member['name']}, ID: 0x{member['id']}\n        IPs: {', '.join(member['ips'])}, {address}")
    print(f"        {status}Version: {member['versionInfo'][1:].replace('_', '.')}")


def print_cluster(cluster: Object) -> None:
    nodes = len(mdm_members(cluster))
    print(f"Cluster:\n    Name: {cluster['name']}, Mode: {nodes}_node, "
          f"State: {cluster['clusterState'].removeprefix('Clustered')}, Active: {cluster['goodNodesNum']}/{nodes}, "
          f"Replicas: {cluster['goodReplicasNum']}/{nodes - len(cluster['tieBreakers'])}\n    Virtual IPs: N/A")
    if "master" in cluster:
        print("Master MDM:")
        print_mdm(cluster["master"], leader=True)
    for title, key in (("Slave MDMs:", "slaves"), ("Tie-Breakers:", "tieBreakers")):
        if cluster[key]:
            print(title)
        for member in cluster[key]:
            print_mdm(member, leader=False)


@verb()
def query_cluster(c: Command) -> None:
    print_cluster(c.api.system()["mdmCluster"])


def query_cluster_without_login(c: Command) -> bool:
    cluster = None if c.api.has_session() else local.cluster(c["mdm_ip"].split(",") if "mdm_ip" in c else [])
    if cluster:
        print_cluster(cluster)
    return bool(cluster)


def enabled(flag: bool) -> str:
    return "enabled" if flag else "disabled"


def print_sdc(api: Client, sdc: Object) -> None:
    stats = api.statistics("Sdc", sdc["id"])
    print(f"SDC ID: {sdc['id']} Name: {sdc['name']} IP: {sdc['sdcIp']} State: {sdc['mdmConnectionState']} "
          f"GUID: {sdc['sdcGuid']} OS Type: LINUX Approved: {'yes' if sdc['sdcApproved'] else 'no'}")
    print(f"    Read bandwidth:  {bwc(stats['userDataReadBwc'])}")
    print(f"    Write bandwidth:  {bwc(stats['userDataWriteBwc'])}")


@verb(SDC)
def query_sdc(c: Command) -> None:
    print_sdc(c.api, c.find("Sdc"))


@verb()
def query_all_sdc(c: Command) -> None:
    print(f"MDM restricted SDC mode: {enabled(c.api.system()['restrictedSdcModeEnabled']).title()}")
    print(f"Query all SDC returned {len(c.api.all('Sdc'))} SDC nodes.")
    for sdc in c.api.all("Sdc"):
        print_sdc(c.api, sdc)


def print_servers(servers: list[Object]) -> None:
    for sds in servers:
        print(f"SDS ID: {sds['id']} Name: {sds['name']} State: {sds['mdmConnectionState']}, {sds['membershipState']} "
              f"IP: {','.join(entry['ip'] for entry in sds['ipList'])} Port: {sds['port']}")


@verb()
def query_all_sds(c: Command) -> None:
    print(f"Query-all-SDS returned {len(c.api.all('Sds'))} SDS nodes.")
    for domain in c.api.all("ProtectionDomain"):
        print(f"\nProtection Domain {domain['id']} Name: {domain['name']}")
        print_servers(c.api.all("Sds", protectionDomainId=domain["id"]))


@verb(FAULT_SET)
def query_fault_set(c: Command) -> None:
    fault_set = c.find("FaultSet")
    print(f"Fault Set ID: {fault_set['id']} Name: {fault_set['name']}")
    print_servers(c.api.all("Sds", faultSetId=fault_set["id"]))


@verb(SDS + "all_devices")
def query_sds_device_info(c: Command) -> None:
    for number, device in enumerate(c.api.all("Device", sdsId=c.id("Sds")), 1):
        pool, = c.api.all("StoragePool", id=device["storagePoolId"])
        state = device["deviceState"] if device["errorState"] == "None" else "Error"
        print(f" {number}: Name: {device['name']}  Path: {device['deviceCurrentPathName']}  "
              f"Original-path: {device['deviceOriginalPathName']}  ID: {device['id']}")
        print(f"    Storage Pool: {pool['name']}, Capacity: {device['maxCapacityInKb'] >> 20} GB, State: {state}")


@verb(SDS)
def query_sds(c: Command) -> None:
    sds = c.find("Sds")
    print(f"SDS {sds['id']} Name: {sds['name']}\nIP information:")
    for number, entry in enumerate(sds["ipList"], 1):
        print(f" {number}: {entry['ip']}     Role: {ROLES[entry['role']]}")
    print(f"Port: {sds['port']}\nDevice information:")
    query_sds_device_info(c)
    print(f"Membership-state: {sds['membershipState']}; Connection-state: {sds['mdmConnectionState']}; "
          f"SDS-state: {sds['sdsState']}\nMaintenance-state: {sds['maintenanceState']}")


def volume_line(volume: Object) -> str:
    mapped = f"Mapped to {len(volume['mappedSdcInfo'])} SDC" if volume["mappedSdcInfo"] else "Unmapped"
    return (f" Volume ID: {volume['id']} Name: {volume['name']} Size: {size(volume['sizeInKb'])} {mapped} "
            f"{volume['volumeType'].replace('Provisioned', '-provisioned')}")


@verb()
def query_all_volumes(c: Command) -> None:
    print(f"Query-all-volumes returned {len(c.api.all('Volume'))} volumes")
    for domain in c.api.all("ProtectionDomain"):
        print(f"Protection Domain {domain['id']} Name: {domain['name']}")
        for pool in c.api.all("StoragePool", protectionDomainId=domain["id"]):
            print(f"Storage Pool {pool['id']} Name: {pool['name']}")
            print("\n".join(map(volume_line, c.api.all("Volume", storagePoolId=pool["id"]))) or " <No volumes defined>")


@verb(VOLUME)
def query_volume(c: Command) -> None:
    volume = c.find("Volume")
    print(f">> Volume ID: {volume['id']} Name: {volume['name']}\n   Size: {size(volume['sizeInKb'])}")
    if volume["ancestorVolumeId"]:
        print(f"   Snapshot of Volume ID {volume['ancestorVolumeId']}")
    if volume["consistencyGroupId"]:
        print(f"   Consistency group ID: {volume['consistencyGroupId']}")
    print("   Mapped SDCs:" if volume["mappedSdcInfo"] else "   Volume is unmapped")
    for mapping in volume["mappedSdcInfo"] or []:
        print(f"      SDC ID: {mapping['sdcId']} IP: {mapping['sdcIp']} Name: {mapping['sdcName']}")


def allocation(stats: Object) -> str:
    return (f"{stats['numOfVolumes']} volumes and {size(stats['capacityAvailableForVolumeAllocationInKb'])} "
            "available for volume allocation")


def print_pool(api: Client, pool: Object) -> None:
    print(f"Storage Pool {pool['name']} (Id: {pool['id']}) has {allocation(api.statistics('StoragePool', pool['id']))}")
    print(f"\tZero padding is {enabled(pool['zeroPaddingEnabled'])}\n\tMedia type: {pool['mediaType']}")
    print(f"\tScrub is {'paused' if pool['scrubPaused'] else 'running'}")
    print(f"\tSpare policy: {pool['sparePercentage']}% out of total")
    print(f"\tRebuild policy: {pool['rebuildIoPriorityPolicy']}")
    print(f"\tRebalance policy: {pool['rebalanceIoPriorityPolicy']}")
    for work in ("rebuild", "rebalance"):
        if percent := pool.get(f"{work}IoPrioritySharePercent"):
            print(f"\t{work.title()} share: {percent}% of disk time")


def print_domain(api: Client, domain: Object) -> None:
    stats = api.statistics("ProtectionDomain", domain["id"])
    print(f"Protection Domain {domain['name']} (Id: {domain['id']}) has {stats['numOfStoragePools']} storage pools, "
          f"{stats['numOfFaultSets']} Fault Sets, {stats['numOfSds']} SDS nodes, {allocation(stats)}")
    for pool in api.all("StoragePool", protectionDomainId=domain["id"]):
        print_pool(api, pool)


def print_summary(stats: Object) -> None:
    for label, key in CAPACITIES.items():
        print(f"\t{size(stats[key + 'InKb'])} {label} capacity")
    for label, key in TRAFFIC.items():
        print(f"\t{label + '-reads':24} {bwc(stats[key + 'ReadBwc'])}")
        print(f"\t{label + '-writes':24} {bwc(stats[key + 'WriteBwc'])}")
    print(f"Volumes summary:\n\t{stats['numOfThickBaseVolumes']} thick-provisioned volumes\n"
          f"\t{stats['numOfThinBaseVolumes']} thin-provisioned volumes\n\t{stats['numOfSnapshots']} snapshots")


@verb(POOL)
def query_storage_pool(c: Command) -> None:
    pool = c.find("StoragePool")
    print_pool(c.api, pool)
    print_summary(c.api.statistics("StoragePool", pool["id"]))


@verb(DOMAIN)
def query_protection_domain(c: Command) -> None:
    print_domain(c.api, c.find("ProtectionDomain"))


@verb()
def query_all(c: Command) -> None:
    system, domains = c.api.system(), c.api.all("ProtectionDomain")
    print(f"System Info:\n\tProduct:  {system['systemVersionName']}\n\tID:      {system['id']}\n")
    print(f"License info:\n\tInstallation ID: {system['installId']}\n")
    print(f"System settings:\n\tMDM restricted SDC mode: {enabled(system['restrictedSdcModeEnabled'])}")
    print(f"\tSDS connection authentication: {enabled(system['mdmSecurityPolicy'] == 'Authentication').title()}\n")
    print(f"Query all returned {len(domains)} Protection Domain{'' if len(domains) == 1 else 's'}:")
    for domain in domains:
        print_domain(c.api, domain)
    print("\nSDS Summary:")
    print_summary(c.api.statistics("System", system["id"]))


@verb()
def query_license(c: Command) -> None:
    system = c.api.system()
    print(f"Installation ID: {system['installId']}\nMaximum capacity: {system['maxCapacityInGb']}\n"
          f"Usage time left: {system['capacityTimeLeftInDays']}")


@verb(DOMAIN)
def query_all_device_latency_meters(c: Command) -> None:
    """Means over the last second. An SDS's row shows its slowest device."""
    keys = ["avgReadLatencyInMicrosec", "avgWriteLatencyInMicrosec"]
    servers = c.api.all("Sds", protectionDomainId=c.id("ProtectionDomain"))
    devices = c.api.all("Device")
    stats = c.api.call("/api/types/Device/instances/action/querySelectedStatistics",
                       {"ids": [device["id"] for device in devices], "properties": keys})
    print("Device latencies in microseconds (0: idle)")
    for sds in servers:
        rows = [(device, [int(stats[device["id"]][key]) for key in keys]) for device in devices
                if device["sdsId"] == sds["id"]]
        if rows:
            slowest, means = max(rows, key=lambda row: max(row[1]))
            print(f" SDS: {sds['name']} Slowest: {slowest['deviceCurrentPathName']} Latency: {max(means)}")
        for device, (read, write) in rows:
            print(f"  Device: {device['name']} Path: {device['deviceCurrentPathName']} Read: {read} Write: {write}")
