# SPDX-License-Identifier: MIT
"""Every command of the CLI has operations in the native API, or a reason to have none."""
import json
import re
import subprocess

from lib.env import BIN

# The usual verbs, as the verbs of operations, and the nouns that differ in the API.
VERBS = {"create": "create", "add": "create", "show": "get", "set": "update", "rename": "update", "delete": "delete",
         "remove": "delete", "set-site": "update"}
NOUNS = {"snapshot": "volume", "replication": "replication-group", "token": "join-token", "syslog": "syslog-server",
         "audit": "audit-record"}
OTHERS = {
    "get_status": ["status"], "io_rates_system": ["top"], "work_system": ["rebuild list"],
    "wait_system": ["wait healthy", "wait rebalanced"], "test_network_sds": ["network test"],
    "update_volume": ["volume resize", "volume set-serial", "volume label"], "snapshot_volume": ["snapshot create"],
    "create_mapping": ["volume map"], "delete_mapping": ["volume unmap"], "move_mappings": ["mapping move"],
    "list_operations": ["volume list-migrations", "snapshot merges"], "list_transfers": ["snapshot transfers"],
    "list_deleted_volumes": ["volume list-deleted"], "undelete_deleted_volume": ["volume undelete"],
    "delete_deleted_volume": ["volume purge"],
    "create_target": ["target publish"], "delete_target": ["target unpublish"],
    "create_target_node": ["target add-node"], "delete_target_node": ["target remove-node"],
    "list_target_nodes": ["target list-nodes"], "drain_target_node": ["target drain-node"],
    "resume_target_node": ["target resume-node"],
    "update_pool": ["pool set-rebuild-policy", "pool set-rebalance-policy", "scrub set", "scrub pause", "scrub resume"],
    "scrub_pool": ["scrub start"], "update_sds": ["sds set-fault-set"],
    "create_device delete_device": ["device replace"],
    "switch_mdms": ["mdm switch"], "transfer_leadership_mdm": ["mdm transfer"], "create_token_peers": ["peer token"],
    "add_volumes_replication_group": ["replication add-volume"],
    "remove_volumes_replication_group": ["replication remove-volume"],
    "list_replication_daemons": ["replication daemons"],
    "login_session": ["login"], "logout_session": ["logout"], "get_session": ["whoami"],
    "change_password_session": ["user passwd"], "get_security": ["security status"],
    "revoke_credential": ["security revoke"],
}
WITHOUT = {
    "moves data through its host": ["nbd", "vhost", "bench", "volume copy", "snapshot diff", "snapshot export",
                                    "snapshot import"],
    "reads or writes its host's files": ["support-bundle", "security enable", "security join", "security issue",
                                         "token install", "mdm backup", "version"],
    "runs commands and models on its host": ["drill list", "drill run", "drill tune", "simulate"],
    "is for a cluster that is not running": ["system create", "mdm recover", "mdm restore"],
}


def output(program, *args):
    return subprocess.run([f"{BIN}/{program}", *args], capture_output=True, text=True, check=True).stdout


def operations_of(command):
    for names, commands in OTHERS.items():
        if command in commands:
            return names.split()
    noun, _, verb = command.partition(" ")
    noun = NOUNS.get(noun, noun)
    if verb == "list":
        noun = re.sub("(?<=ss)$", "e", re.sub("(?<=c)y$", "ie", noun)) + "s"
    return [f"{VERBS.get(verb, verb)}_{noun}".replace("-", "_")]


def test_the_api_covers_the_cli():
    paths = json.loads(output("ashlar-gateway", "--openapi"))["paths"]
    known = {operation["operationId"] for path in paths.values() for operation in path.values()}
    commands = set(re.findall(r"^  ([a-z][a-z-]*(?: [a-z][a-z-]*)?)  +[A-Z]", output("ashlar", "help", "--all"), re.M))
    excused = {command for each in WITHOUT.values() for command in each}
    assert excused | {command for each in OTHERS.values() for command in each} <= commands
    assert [command for command in sorted(commands - excused) if not known.issuperset(operations_of(command))] == []
