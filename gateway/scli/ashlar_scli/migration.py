# SPDX-License-Identifier: MIT
"""Verbs for the migration of a VTree to another pool."""
from .client import Client, Object
from .command import DOMAIN, VOLUME, Command, verb

TREE = VOLUME + "vtree_id= "
CONVERSIONS = {"no_conversion": "NoConversion", "thin_to_thick": "ThinToThick", "thick_to_thin": "ThickToThin"}


def vtree_id(c: Command) -> str:
    by_id = c.one_of("volume_name", "volume_id", "vtree_id") == "vtree_id"
    return c["vtree_id"].removeprefix("0x") if by_id else str(c.find("Volume")["vtreeId"])


@verb(TREE + DOMAIN + "storage_pool_name= storage_pool_id= volume_type_conversion= allow_during_rebuild")
def migrate_vtree(c: Command) -> None:
    tree = c.api.get("VTree", vtree_id(c))
    domain = c.api.get("StoragePool", tree["storagePoolId"])["protectionDomainId"]
    conversion = c.choice("volume_type_conversion", CONVERSIONS) if "volume_type_conversion" in c else None
    c.api.act("VTree", tree["id"], "migrateVTree", destSPId=c.find("StoragePool", domain)["id"],
              volTypeConversion=conversion)
    print("Successfully started the VTree migration")


def register_steering(action: str, done: str) -> None:
    @verb(TREE, f"{action}_vtree_migration")
    def steer(c: Command) -> None:
        c.api.act("VTree", c.api.get("VTree", vtree_id(c))["id"], f"{action}VTreeMigration")
        print(f"Successfully {done} the VTree migration")


register_steering("pause", "paused")
register_steering("resume", "resumed")
register_steering("rollback", "started rolling back")


def print_migration(api: Client, tree: Object) -> None:
    info = tree["vtreeMigrationInfo"]
    pools = {pool["id"]: pool["name"] for pool in api.all("StoragePool")}
    print(f"VTree ID: {tree['id']} Name: {tree['name']} Storage Pool: {pools.get(tree['storagePoolId'])} "
          f"Migration status: {info['migrationStatus']}")
    if info["destinationStoragePoolId"]:
        print(f"    Destination Storage Pool: {pools.get(info['destinationStoragePoolId'])} "
              f"Progress: {info.get('percentComplete', 0)}%")
    if "waitingFor" in info:
        print(f"    Waiting: {info['waitingFor']}")


@verb(TREE)
def query_vtree_migration(c: Command) -> None:
    print_migration(c.api, c.api.get("VTree", vtree_id(c)))


@verb()
def query_all_vtree_migrations(c: Command) -> None:
    moving = [tree for tree in c.api.all("VTree") if tree["vtreeMigrationInfo"]["destinationStoragePoolId"]]
    print(f"Query returned {len(moving)} VTree migrations")
    for tree in moving:
        print_migration(c.api, tree)
