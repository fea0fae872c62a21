# SPDX-License-Identifier: MIT
"""Snapshots, consistency groups and snapshot policies."""
from __future__ import annotations

from .client import Failure, Object
from .command import VOLUME, Command, verb
from .queries import volume_line

POLICY = "snapshot_policy_name= snapshot_policy_id= "
SOURCE = "source_volume_name= source_volume_id= "
SCHEDULE = "snapshot_creation_cadence= number_of_snapshots_per_retention_level= "


def volumes(c: Command, prefix: str) -> list[Object]:
    option = c.one_of(f"{prefix}_name", f"{prefix}_id")
    return [c.matches("Volume", option.rpartition("_")[2], value, None)[0] for value in c[option].split(",")]


def volume(c: Command, prefix: str) -> Object:
    found = volumes(c, prefix)
    if len(found) != 1:
        raise Failure(f"--{prefix}_name and --{prefix}_id take one volume")
    return found[0]


@verb(VOLUME + "snapshot_name= read_only")
def snapshot_volume(c: Command) -> None:
    sources = [source["id"] for source in volumes(c, "volume")]
    names = c["snapshot_name"].split(",") if "snapshot_name" in c else [""] * len(sources)
    if len(names) != len(sources):
        raise Failure("--snapshot_name needs one name for each volume")
    result = c.api.system_action(
        "snapshotVolumes", accessModeLimit="ReadOnly" if "read_only" in c else None,
        snapshotDefs=[{"volumeId": source, "snapshotName": name} for source, name in zip(sources, names)])
    print(f"Snapshots on {len(sources)} volumes created successfully." if len(sources) > 1
          else "Snapshot created successfully")
    print(f"Consistency group ID: {result['snapshotGroupId']}")
    for source, ident in zip(sources, result["volumeIdList"]):
        print(f"   Source volume with ID {source} => {ident} {c.api.get('Volume', ident)['name']}")


@verb("consistency_group_id=")
def remove_consistency_group_snapshots(c: Command) -> None:
    group = c["consistency_group_id"].removeprefix("0x")
    c.confirm(f"Removing consistency group {group} erases all its snapshots.")
    count = c.api.system_action("removeConsistencyGroupSnapshots", snapGroupId=group)["numberOfVolumes"]
    print(f"Consistency Group {group} removed successfully.\n{count} snapshots were removed")


@verb("source_vol_name= source_vol_id= destination_vol_name= destination_vol_id=")
def overwrite_volume_content(c: Command) -> None:
    source, target = volume(c, "source_vol"), volume(c, "destination_vol")
    c.confirm(f"The data of volume {target['name']} will be replaced by that of {source['name']}.")
    c.api.act("Volume", target["id"], "overwriteVolumeContent", srcVolumeId=source["id"])
    print("Successfully overwrote the volume content")


def print_tree(members: list[Object], parent: str | None, depth: int) -> None:
    for member in members:
        if member["ancestorVolumeId"] == parent:
            print(f"{'  ' * depth}>>{volume_line(member)}")
            print_tree(members, member["id"], depth + 1)


@verb(VOLUME + "vtree_id=")
def query_volume_tree(c: Command) -> None:
    by_id = c.one_of("volume_name", "volume_id", "vtree_id") == "vtree_id"
    vtree = c.api.get("VTree", c["vtree_id"].removeprefix("0x"))["id"] if by_id else c.find("Volume")["vtreeId"]
    members = c.api.call(f"/api/instances/VTree::{vtree}/relationships/Volume")
    print(f"VTree ID {vtree} has {len(members)} volumes")
    print_tree(members, None, 0)


def schedule(c: Command) -> Object:
    return {"autoSnapshotCreationCadenceInMin": c.number("snapshot_creation_cadence"),
            "numOfRetainedSnapshotsPerLevel": c["number_of_snapshots_per_retention_level"].split(",")}


@verb(SCHEDULE + "snapshot_policy_name= paused read_only secure_snapshots")
def add_snapshot_policy(c: Command) -> None:
    ident = c.api.create("SnapshotPolicy", name=c.get("snapshot_policy_name"), paused="paused" in c,
                         snapshotAccessMode="ReadOnly" if "read_only" in c else None,
                         secureSnapshots="secure_snapshots" in c, **schedule(c))
    print(f"Successfully created snapshot policy. Object ID {ident}")


@verb(POLICY + SCHEDULE)
def modify_snapshot_policy(c: Command) -> None:
    c.act("SnapshotPolicy", "modifySnapshotPolicy", **schedule(c))
    print("Successfully modified the snapshot policy")


def register_policy_action(name: str, options: str = "") -> None:
    @verb(POLICY + options, f"{name}_snapshot_policy")
    def act(c: Command) -> None:
        c.act("SnapshotPolicy", f"{name}SnapshotPolicy", newName=c["new_name"] if options else None)
        print(f"Successfully {name}d the snapshot policy")


register_policy_action("rename", "new_name=")
register_policy_action("pause")
register_policy_action("resume")
register_policy_action("remove")


@verb(POLICY + SOURCE)
def add_source_volume_to_snapshot_policy(c: Command) -> None:
    c.act("SnapshotPolicy", "addSourceVolumeToSnapshotPolicy", sourceVolumeId=volume(c, "source_volume")["id"])
    print("Successfully added the volume to the snapshot policy")


@verb(POLICY + SOURCE + "remove_auto_snapshots detach_auto_snapshots")
def remove_source_volume_from_snapshot_policy(c: Command) -> None:
    remove = c.one_of("remove_auto_snapshots", "detach_auto_snapshots") == "remove_auto_snapshots"
    if remove:
        c.confirm("The snapshots that the policy took of this volume will be erased.")
    c.act("SnapshotPolicy", "removeSourceVolumeFromSnapshotPolicy", sourceVolumeId=volume(c, "source_volume")["id"],
          autoSnapshotRemovalAction="Remove" if remove else "Detach")
    print("Successfully removed the volume from the snapshot policy")


@verb()
def query_all_snapshot_policies(c: Command) -> None:
    print(f"Query-all-snapshot-policies returned {len(c.api.all('SnapshotPolicy'))} policies")
    for policy in c.api.all("SnapshotPolicy"):
        print(f"Snapshot Policy ID: {policy['id']} Name: {policy['name']} State: {policy['snapshotPolicyState']} "
              f"Cadence: {policy['autoSnapshotCreationCadenceInMin']} min "
              f"Retention: {','.join(map(str, policy['numOfRetainedSnapshotsPerLevel']))} "
              f"Source volumes: {policy['numOfSourceVolumes']} Snapshots: {policy['numOfAutoSnapshots']}")
