# SPDX-License-Identifier: MIT
"""Argument parsing: one verb per call, anywhere among the options."""
from __future__ import annotations

import contextlib
import sys

# Importing these registers their verbs.
from . import caches, changes, mdms, migration, properties, queries, replication, snapshots, users  # noqa: F401
from .client import Client, Failure, Refusal
from .command import VERBS, Command, verb
from .output import Escaping, escape

COMMON = "i_am_sure approve_certificate mdm_ip= mdm_port=".split()
PASSWORD_OPTIONS = ("--password", "--old_password", "--new_password")
UNSUPPORTED = {name: advice for names, advice in {
    "create_mdm_cluster": "use `ashlar system create`",
    "add_standby_mdm remove_standby_mdm": "there are no standby MDMs; use --switch_cluster_mode",
    "modify_management_ip": "use `ashlar mdm add-address` or --replace_cluster_mdm",
    "add_replication_peer_system": "clusters pair with a token; see `ashlar peer add --help`",
    "set_license": "no license key is needed",
}.items() for name in names.split()}


@verb()
def version(_: Command) -> None:
    print("Ashlar scli, compatible with EMC ScaleIO Version: R3_6.0.0")


def is_next_option(option: str, word: str, known: list[str]) -> bool:
    """A password may begin with two dashes, unless it is one of the verb's options."""
    name = word.removeprefix("--").partition("=")[0]
    return word.startswith("--") and (f"--{option}" not in PASSWORD_OPTIONS or name in known or f"{name}=" in known)


def parse(argv: list[str], name: str) -> dict[str, str]:
    known = [name, *VERBS[name][1], *COMMON]
    options: dict[str, str] = {}
    words = iter(argv)
    for word in words:
        option, equals, value = word.removeprefix("--").partition("=")
        if not word.startswith("--") or option in options:
            raise Failure(f"Unexpected argument {word}")
        if f"{option}=" in known:
            value = value if equals else next(words, "")
            if not value or (not equals and is_next_option(option, value, known)):
                raise Failure(f"--{option} needs a value")
        elif equals or option not in known:
            raise Failure(f"Unknown option {word}; see scli --help --{name}")
        options[option] = value
    return options


def check_target(c: Command) -> None:
    """The gateway selects the cluster, so a script that means another one must not act on this one."""
    cluster = c.api.system()["mdmCluster"]
    own = {ip for member in queries.mdm_members(cluster) for ip in member["ips"] + member["managementIPs"]}
    if own.isdisjoint(c["mdm_ip"].split(",")):
        raise Failure(f"Failed to connect to MDM {c['mdm_ip']}: {c.api.url} serves another cluster")


def print_help(name: str | None) -> None:
    print(f"Usage: scli --{name or 'VERB'} [OPTIONS]\nConnects to the gateway at $ASHLAR_GATEWAY.\n")
    for entry in VERBS[name][1] + COMMON if name else sorted(VERBS):
        print(f"  --{entry.replace('=', ' VALUE')}")


def run(argv: list[str]) -> None:
    words = [word[2:] for before, word in zip(["", *argv], argv)
             if word.startswith("--") and before not in PASSWORD_OPTIONS]
    name = next((word for word in words if word in VERBS or word in UNSUPPORTED), None)
    if name and name in UNSUPPORTED:
        raise Refusal(f"Ashlar's scli does not support --{name}: {UNSUPPORTED[name]}")
    if "help" in words:
        print_help(name)
        return
    if not name:
        raise Failure("No known verb given; see scli --help")
    command = Command(Client(), parse(argv, name))
    if name == "query_cluster" and queries.query_cluster_without_login(command):
        return
    if "mdm_ip" in command and name not in ("login", "logout", "set_password", "version"):
        check_target(command)
    VERBS[name][0](command)


def main(argv: list[str]) -> int:
    try:
        with contextlib.redirect_stdout(Escaping()):
            run(argv)
    except (Failure, OSError, EOFError) as error:
        print(f"Error: {escape(str(error)) or 'no input'}", file=sys.stderr)
        return error.exit_code if isinstance(error, Failure) else 1
    return 0
