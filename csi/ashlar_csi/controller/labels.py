# SPDX-License-Identifier: MIT
"""The driver's labels on volumes and snapshots. They are its only persistent state.

Replication copies all but CLUSTER, FRESH, ATTACHED_AS and the holders; common/map/local_labels.h has that list.
"""
from __future__ import annotations

import dataclasses
from collections.abc import Mapping

from ashlar_api import models

from ..names import NodeId

CLUSTER = "csi/cluster"  # the Kubernetes cluster that created or last attached it, and whose nodes are the holders
ID = "csi/id"  # digest of the request's name; handles repeat its start
GROUP = "csi/group"  # the same for a group snapshot
OWNER = "csi/owner"  # NAMESPACE/NAME of the claim or snapshot, for administrators
SETTINGS = "csi/settings"
LIMITS = "csi/limits"
SOURCE = "csi/source"  # a handle; unlike parent_id, it survives the source's deletion
SIZE = "csi/size"  # to which a clone must grow before it is handed out; kept until its first attachment
UNFINISHED = "csi/unfinished"  # a volume until it gets ORIGIN, which the finished ones of release 0.4.0 lack too
ORIGIN = "csi/origin"  # SYSTEM-UUID/ID of the volume that was handed out, by which its replicated copies are found
ATTACHED_AS = "csi/attached-as"  # the PersistentVolume's handle, if CreateVolume would spell it differently
ABSENT = "csi/absent"  # never set, so that removing it changes nothing
FRESH = "csi/fresh"  # the system in which it was blank when its present attachment began, or when it was created
NODE_PREFIX = "csi/node."
COUNT_MAX = 16
NODES_MAX = 8
VALUE_CHARS_MAX = 255


def pack(values: Mapping[str, object]) -> str:
    return ",".join(f"{name}={value}" for name, value in sorted(values.items()))


def unpack(text: str) -> dict[str, str]:
    return {name: value for name, _, value in (item.partition("=") for item in text.split(",") if item)}


def purges(volume: models.Volume) -> bool:
    """Whether its class exempts it from the pool's undelete retention."""
    return unpack(volume["labels"].get(SETTINGS, "")).get("purge") == "true"


def owner(parameters: Mapping[str, str], kind: str) -> dict[str, str]:
    """From the metadata that the sidecars add to the parameters."""
    parts = [parameters.get(f"csi.storage.k8s.io/{kind}/{field}", "") for field in ("namespace", "name")]
    return {OWNER: "/".join(parts)[:VALUE_CHARS_MAX]} if all(parts) else {}


@dataclasses.dataclass(frozen=True)
class Holder:
    """A node's attachment. It is recorded before access is granted, and removed after access has ended."""

    node: NodeId
    grant: str  # the SDC's ID, or the nonce of the host NQN
    shared: bool
    replays: bool

    @property
    def label(self) -> str:
        return NODE_PREFIX + self.node.key

    def __str__(self) -> str:
        return f"{self.node} {self.grant} {'shared' if self.shared else 'exclusive'}" + " replays" * self.replays


def holders(volume: models.Volume) -> list[Holder]:
    values = (value.split(" ") for name, value in volume["labels"].items() if name.startswith(NODE_PREFIX))
    return [Holder(NodeId.parse(words[0]), words[1], words[2] == "shared", "replays" in words[3:])
            for words in values if len(words) >= 3]
