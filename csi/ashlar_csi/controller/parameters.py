# SPDX-License-Identifier: MIT
"""The parameters of a StorageClass and a VolumeAttributesClass."""
from __future__ import annotations

import dataclasses
import difflib
import re
from collections.abc import Collection, Mapping

from ashlar_api import models

from .. import mkfs
from ..errors import invalid
from ..names import KERNEL, NVME_TCP, TRANSPORTS
from . import labels

# The mapping's attribute, and its least value. Limits are stored before any mapping exists that could refuse them.
LIMITS = {"iopsLimit": ("iops_limit", 10), "bandwidthLimit": ("bandwidth_limit_bytes", 1 << 20),
          "iopsPerGiB": ("iops_per_gib", 1), "bandwidthPerGiB": ("bandwidth_per_gib_bytes", 1 << 10)}
LIMIT_MAX = 1 << 40
MUTABLE = ("class", *LIMITS)
STORAGE_CLASS = ("pool", "protectionDomain", "thick", "transport", "insecure", "maxNodes", "purge", mkfs.PARAMETER,
                 *MUTABLE)
SNAPSHOT_CLASS = ("purge",)
UNITS = {"": 1, "k": 10**3, "M": 10**6, "G": 10**9, "Ki": 1 << 10, "Mi": 1 << 20, "Gi": 1 << 30}


def check_names(parameters: Mapping[str, str], known: Collection[str], kind: str) -> None:
    for name in sorted(parameters):
        if name not in known and not name.startswith("csi.storage.k8s.io/"):
            similar = difflib.get_close_matches(name, known, 1)
            advice = f"did you mean {similar[0]!r}?" if similar else f"it takes {', '.join(known) or 'none'}"
            raise invalid(f"the {kind} has the unknown parameter {name!r}; {advice}")


def choice(parameters: Mapping[str, str], name: str, values: Collection[str], default: str) -> str:
    value = parameters.get(name, default)
    if value not in values:
        raise invalid(f"the parameter {name} is {value!r}, but must be one of {', '.join(values)}")
    return value


def flag(parameters: Mapping[str, str], name: str) -> bool:
    return choice(parameters, name, ("true", "false"), "false") == "true"


@dataclasses.dataclass(frozen=True)
class Settings:
    """How a volume is attached and deleted."""

    transport: str
    insecure: bool
    max_nodes: int
    purge: bool

    def parameters(self) -> dict[str, str]:
        return {"transport": self.transport, "insecure": str(self.insecure).lower(), "maxNodes": str(self.max_nodes),
                **({"purge": "true"} if self.purge else {})}

    @staticmethod
    def parse(parameters: Mapping[str, str]) -> Settings:
        counts = [str(count) for count in range(1, labels.NODES_MAX + 1)]
        result = Settings(choice(parameters, "transport", TRANSPORTS, KERNEL), flag(parameters, "insecure"),
                          int(choice(parameters, "maxNodes", counts, "2")), flag(parameters, "purge"))
        if result.insecure and result.transport != NVME_TCP:
            raise invalid(f"the parameter insecure applies only to transport: {NVME_TCP}")
        return result

    @staticmethod
    def of(volume: models.Volume, context: Mapping[str, str] | None = None) -> Settings:
        """The PersistentVolume's attributes take precedence, so that an imported volume can have its own."""
        stored = labels.unpack(volume["labels"].get(labels.SETTINGS, ""))
        return Settings.parse(context if context and "transport" in context else stored | dict(context or {}))


def parse_limits(parameters: Mapping[str, str], transport: str) -> dict[str, int]:
    """Only the limits that are named. 0 is no limit."""
    result = {}
    for name, (_, least) in LIMITS.items():
        if name not in parameters:
            continue
        match = re.fullmatch(f"([0-9]{{1,20}})({'|'.join(UNITS)})", parameters[name])
        value = int(match[1]) * UNITS[match[2]] if match else -1
        if value and not least <= value <= LIMIT_MAX:
            raise invalid(f"the parameter {name} is {parameters[name]!r}, but must be 0 for no limit, or a whole "
                          f"number from {least} to {LIMIT_MAX}, optionally with k, M, G, Ki, Mi or Gi")
        if value and transport != KERNEL:
            raise invalid(f"the parameter {name} needs transport: {KERNEL}; {transport} volumes have no rate limits")
        result[name] = value
    return result


def mapping_limits(volume: models.Volume) -> dict[str, int | None]:
    """The volume's limits as attributes of a mapping. Those that Kubernetes never set are left to the administrator."""
    stored = parse_limits(labels.unpack(volume["labels"].get(labels.LIMITS, "")), KERNEL)
    return {LIMITS[name][0]: value or None for name, value in stored.items()}
