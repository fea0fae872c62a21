# SPDX-License-Identifier: MIT
"""The MDM cluster. Ashlar has no standby MDMs, so a new member is given by name and address."""
from .client import Failure, Refusal
from .command import Command, verb
from .queries import mdm_members

KEYS = ("name", "ip", "id")
ROLES = {"slave_mdm": "Manager", "tb": "TieBreaker"}
MODES = {"1_node": "OneNode", "3_node": "ThreeNodes", "5_node": "FiveNodes"}
MEMBERS = "new_mdm_port= new_mdm_management_port= allow_leave_failed " + "".join(
    f"add_{role}_name= add_{role}_ip= remove_{role}_name= remove_{role}_ip= remove_{role}_id= " for role in ROLES)


def values(c: Command, option: str) -> list[str]:
    return c[option].split(",") if option in c else []


def member_id(c: Command, wanted: str) -> str:
    found = [m for m in mdm_members(c.api.system()["mdmCluster"])
             if wanted in (m["name"], m["id"], f"0x{m['id']}", *m["ips"])]
    if len(found) != 1:
        raise Refusal(f"{wanted} matches {len(found)} MDMs")
    return str(found[0]["id"])


def named_member(c: Command, prefix: str) -> str:
    return member_id(c, c[c.one_of(*(f"{prefix}_{key}" for key in KEYS))])


@verb("new_master_mdm_name= new_master_mdm_ip= new_master_mdm_id=")
def switch_mdm_ownership(c: Command) -> None:
    c.api.system_action("changeMdmOwnership", id=named_member(c, "new_master_mdm"))
    print("Successfully switched MDM ownership")


@verb("target_mdm_name= target_mdm_ip= target_mdm_id= new_name=")
def rename_mdm(c: Command) -> None:
    c.api.system_action("renameMdm", id=named_member(c, "target_mdm"), newName=c["new_name"])
    print(f"Successfully renamed MDM to {c['new_name']}")


def switch(c: Command, mode: str) -> None:
    added, removed = [], {}
    for prefix, role in ROLES.items():
        names, ips = values(c, f"add_{prefix}_name"), values(c, f"add_{prefix}_ip")
        if len(names) != len(ips):
            raise Failure(f"Ashlar has no standby MDMs; give both --add_{prefix}_name and --add_{prefix}_ip")
        added += [{"name": name, "ip": ip, "role": role, "port": c.get("new_mdm_port"),
                   "managementPort": c.get("new_mdm_management_port")} for name, ip in zip(names, ips)]
        removed[prefix] = [member_id(c, wanted) for key in KEYS for wanted in values(c, f"remove_{prefix}_{key}")]
    c.api.system_action("switchClusterMode", mode=mode, addMdms=added, removeSlaveMdmIdList=removed["slave_mdm"],
                        removeTBIdList=removed["tb"])


@verb(MEMBERS + "cluster_mode=")
def switch_cluster_mode(c: Command) -> None:
    switch(c, c.choice("cluster_mode", MODES))
    print("Successfully switched the cluster mode.")


@verb(MEMBERS)
def replace_cluster_mdm(c: Command) -> None:
    switch(c, c.api.system()["mdmCluster"]["clusterMode"])
    print("Successfully replaced the cluster MDM")
