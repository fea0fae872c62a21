# SPDX-License-Identifier: MIT
"""Verbs for peer systems, replication consistency groups and their pairs."""
from .client import Client, Object
from .command import DOMAIN, Command, verb

KIND = "ReplicationConsistencyGroup"
NOUN = "replication_consistency_group"
GROUP = f"{NOUN}_name= {NOUN}_id= "
PEER = "peer_system_name= peer_system_id= "
PAIR = "replication_pair_name= replication_pair_id= "
SOURCE = "source_volume_name= source_volume_id= "
DESTINATION = "destination_volume_name= destination_volume_id= "
# Verb: the action's prefix, and the question for one that can lose writes.
ORDERS = {
    f"resume_{NOUN}": ("resume", ""),
    f"freeze_apply_{NOUN}": ("freezeApply", ""),
    f"unfreeze_apply_{NOUN}": ("unfreezeApply", ""),
    f"terminate_{NOUN}": ("terminate", ""),
    f"activate_{NOUN}": ("activate", ""),
    f"sync_now_{NOUN}": ("syncNow", ""),
    f"remove_{NOUN}": ("remove", "Removing the group ends the replication of its volumes."),
    f"reverse_{NOUN}": ("reverse", "The new source's volumes replace those of the old one."),
    f"restore_{NOUN}": ("restore", "The old source's volumes replace those of the new one."),
    "execute_switchover": ("switchover", ""),
    "execute_failover": ("failover", "A failover on the target loses the writes since the last recovery point."),
    "execute_test_failover": ("testFailover", ""),
    "abort_test_failover": ("testFailoverStop", ""),
}
PAUSE_MODES = {"stop_data_transfer": "StopDataTransfer", "only_track_changes": "OnlyTrackChanges"}


def register_order(name: str, prefix: str, question: str) -> None:
    @verb(GROUP, name)
    def order(c: Command) -> None:
        group = c.id(KIND)
        if question:
            c.confirm(question)
        c.api.act(KIND, group, prefix + KIND)
        print("Successfully executed the command")


for order_name, (action_prefix, warning) in ORDERS.items():
    register_order(order_name, action_prefix, warning)


@verb(GROUP + "pause_mode=", f"pause_{NOUN}")
def pause_group(c: Command) -> None:
    c.act(KIND, f"pause{KIND}", pauseMode=c.choice("pause_mode", PAUSE_MODES) if "pause_mode" in c else None)
    print("Successfully paused the Replication Consistency Group")


@verb(f"{NOUN}_name= rpo= destination_system_id= destination_storage_pool_name= remote_protection_domain_id= "
      + DOMAIN + PEER, f"add_{NOUN}")
def add_group(c: Command) -> None:
    ident = c.api.create(KIND, name=c.get(f"{NOUN}_name"), rpoInSeconds=c.number("rpo"),
                         peerMdmId=None if "destination_system_id" in c else c.id("PeerMdm"),
                         destinationSystemId=c.get("destination_system_id"),
                         protectionDomainId=c.id("ProtectionDomain") if c.names("ProtectionDomain") else None,
                         remoteProtectionDomainId=c.get("remote_protection_domain_id"),
                         destinationStoragePoolName=c.get("destination_storage_pool_name"))
    print(f"Successfully created the Replication Consistency Group. Object ID {ident}")


@verb(GROUP + "new_name=", f"rename_{NOUN}")
def rename_group(c: Command) -> None:
    c.act(KIND, f"rename{KIND}", newName=c["new_name"])
    print(f"Successfully renamed the Replication Consistency Group to {c['new_name']}")


@verb(GROUP + "rpo=", f"modify_{NOUN}_rpo")
def modify_rpo(c: Command) -> None:
    c.act(KIND, f"Modify{KIND}Rpo", rpoInSeconds=c.number("rpo"))
    print("Successfully modified the RPO")


@verb(GROUP + SOURCE + DESTINATION + "replication_pair_name= copy_type=")
def add_replication_pair(c: Command) -> None:
    option = c.one_of("source_volume_name", "source_volume_id")
    source = c.matches("Volume", option.rpartition("_")[2], c[option], None)[0]["id"]
    copy_type = c.choice("copy_type", {"online_copy": "OnlineCopy"}) if "copy_type" in c else None
    ident = c.api.create("ReplicationPair", replicationConsistencyGroupId=c.id(KIND), sourceVolumeId=source,
                         destinationVolumeName=c.get("destination_volume_name"),
                         destinationVolumeId=c.get("destination_volume_id"),
                         name=c.get("replication_pair_name"), copyType=copy_type)
    print(f"Successfully created the Replication Pair. Object ID {ident}")


@verb(PAIR)
def remove_replication_pair(c: Command) -> None:
    pair = c.id("ReplicationPair")
    c.confirm("Removing the pair ends the replication of its volume.")
    c.api.act("ReplicationPair", pair, "removeReplicationPair")
    print("Successfully removed the Replication Pair")


def print_pair(pair: Object) -> None:
    print(f"    Replication Pair ID: {pair['id']} Name: {pair['name']} Local volume ID: {pair['localVolumeId']} "
          f"Remote volume ID: {pair['remoteVolumeId'] or 'N/A'} Initial copy: {pair['initialCopyState']}")


def print_group(api: Client, group: Object) -> None:
    lag_s = api.statistics(KIND, group["id"])["lagPersistentInMillis"] // 1000
    print(f"Replication Consistency Group ID: {group['id']} Name: {group['name']} "
          f"Direction: {group['replicationDirection']} State: {group['ashlarState']} "
          f"RPO: {group['rpoInSeconds']} seconds Lag: {lag_s} seconds")
    if group["errorMessage"]:
        print(f"    Error: {group['errorMessage']}")
    for pair in api.all("ReplicationPair", replicationConsistencyGroupId=group["id"]):
        print_pair(pair)


@verb(GROUP, f"query_{NOUN}")
def query_group(c: Command) -> None:
    print_group(c.api, c.find(KIND))


@verb(name=f"query_all_{NOUN}s")
def query_all_groups(c: Command) -> None:
    print(f"Query returned {len(c.api.all(KIND))} Replication Consistency Groups")
    for group in c.api.all(KIND):
        print_group(c.api, group)


@verb()
def query_all_replication_pairs(c: Command) -> None:
    print(f"Query returned {len(c.api.all('ReplicationPair'))} Replication Pairs")
    for pair in c.api.all("ReplicationPair"):
        print_pair(pair)


@verb()
def query_replication_peer_system(c: Command) -> None:
    print(f"Query returned {len(c.api.all('PeerMdm'))} peer systems")
    for peer in c.api.all("PeerMdm"):
        print(f"Peer System ID: {peer['id']} Name: {peer['name']} System ID: {peer['peerSystemId']} State: "
              f"{peer['membershipState']} IP: {','.join(entry['ip'] for entry in peer['ipList'])} Port: {peer['port']}")


@verb(PEER)
def remove_replication_peer_system(c: Command) -> None:
    c.act("PeerMdm", "removePeerMdm")
    print("Successfully removed the peer system")
