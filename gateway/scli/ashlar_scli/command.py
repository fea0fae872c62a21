# SPDX-License-Identifier: MIT
"""The verb registry, and a parsed command with the objects that it names."""
from __future__ import annotations

import dataclasses
import sys
from typing import Callable

from .client import Client, Failure, Object, Refusal

PREFIXES = {"ProtectionDomain": "protection_domain", "FaultSet": "fault_set", "StoragePool": "storage_pool",
            "Sds": "sds", "Sdc": "sdc", "Volume": "volume", "Device": "device", "SnapshotPolicy": "snapshot_policy",
            "PeerMdm": "peer_system", "ReplicationConsistencyGroup": "replication_consistency_group",
            "ReplicationPair": "replication_pair"}

# Option lists; a trailing = marks an option that takes a value.
DOMAIN = "protection_domain_name= protection_domain_id= "
FAULT_SET = DOMAIN + "fault_set_name= fault_set_id= "
POOL = DOMAIN + "storage_pool_name= storage_pool_id= "
SDS = "sds_name= sds_id= sds_ip= "
SDC = "sdc_name= sdc_id= sdc_ip= sdc_guid= "
DEVICE = SDS + "device_name= device_id= device_path= "
VOLUME = "volume_name= volume_id= "


@dataclasses.dataclass
class Command:
    api: Client
    options: dict[str, str]

    def __getitem__(self, name: str) -> str:
        if name not in self.options:
            raise Failure(f"Missing option --{name}")
        return self.options[name]

    def __contains__(self, name: str) -> bool:
        return name in self.options

    def get(self, name: str) -> str | None:
        return self.options.get(name)

    def number(self, name: str) -> int:
        if not self[name].isdecimal() or len(self[name]) > 18:
            raise Failure(f"--{name} needs a whole number")
        return int(self[name])

    def choice(self, name: str, values: dict[str, str]) -> str:
        if self[name] not in values:
            raise Failure(f"--{name} must be one of {', '.join(values)}")
        return values[self[name]]

    def one_of(self, *names: str) -> str:
        given = [name for name in names if name in self]
        if len(given) != 1:
            raise Failure("Give exactly one of " + ", ".join(f"--{name}" for name in names))
        return given[0]

    def confirm(self, question: str) -> None:
        if "i_am_sure" in self:
            return
        print(f"{question} Press 'y' and then Enter to confirm: ", end="", flush=True)
        if sys.stdin.readline().strip().lower() != "y":
            raise Failure("Not confirmed; use --i_am_sure in scripts")

    def names(self, kind: str) -> bool:
        return any(f"{PREFIXES[kind]}_{key}" in self for key in ("name", "id", "ip", "guid"))

    def matches(self, kind: str, key: str, value: str, domain: str | None) -> list[Object]:
        if key == "id":
            return [self.api.get(kind, value.removeprefix("0x"))]
        if key == "guid":
            return self.api.all(kind, sdcGuid=value.upper())
        if key == "path":
            return self.api.all(kind, sdsId=self.id("Sds"), deviceCurrentPathName=value)
        if (kind, key) == ("Sds", "ip"):
            return [sds for sds in self.api.all(kind) if any(entry["ip"] == value for entry in sds["ipList"])]
        if kind in ("StoragePool", "FaultSet") and self.names("ProtectionDomain"):
            domain = self.id("ProtectionDomain")
        body = {key: value, "protectionDomainName": domain and self.api.get("ProtectionDomain", domain)["name"]}
        return [self.api.get(kind, self.api.call(f"/api/types/{kind}/instances/action/queryIdByKey", body))]

    def find(self, kind: str, domain: str | None = None) -> Object:
        extra = {"Sds": ["ip"], "Sdc": ["ip", "guid"], "Device": ["path"]}.get(kind, [])
        option = self.one_of(*(f"{PREFIXES[kind]}_{key}" for key in ["name", "id", *extra]))
        found = self.matches(kind, option.rpartition("_")[2], self[option], domain)
        if len(found) != 1:
            which = ", ".join(f"{each['name']} (ID {each['id']})" for each in found)
            raise Refusal(f"--{option} {self[option]} matches {len(found)} objects" + (which and f": {which}"))
        return found[0]

    def id(self, kind: str) -> str:
        return str(self.find(kind)["id"])

    def act(self, kind: str, action: str, **body: object) -> None:
        self.api.act(kind, self.id(kind), action, **body)


Handler = Callable[[Command], None]
VERBS: dict[str, tuple[Handler, list[str]]] = {}


def verb(options: str = "", name: str = "") -> Callable[[Handler], Handler]:
    def register(handler: Handler) -> Handler:
        VERBS[name or handler.__name__] = (handler, options.split())
        return handler
    return register
