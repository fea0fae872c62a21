# SPDX-License-Identifier: MIT
"""What the controller tells a node about an attachment, and the NVMe keys that both derive."""
from __future__ import annotations

import base64
import dataclasses
import hmac
import re
import struct
import zlib
from collections.abc import Mapping

from .errors import invalid
from .names import KERNEL, NVME_TCP, parse_host_nqn

SECRET_KEY = "nvme-key"
SECRET_CHARS_MIN = 32


@dataclasses.dataclass(frozen=True)
class Attachment:
    """Travels as the publish context, which is not secret."""

    transport: str
    id: str  # the mapping's ID, or the host NQN; every attachment has a new one
    read_only: bool
    has_data: bool  # the volume is not known to be empty, so only reading all of it can allow formatting
    subsystem: str = ""
    portals: tuple[str, ...] = ()
    authenticated: bool = False
    replays: bool = False  # this reader may write to the device, to replay the file system's journal
    volume: str = ""  # the handle in the serving cluster, if the volume is a replicated copy

    def context(self) -> dict[str, str]:
        flags = {"readOnly": self.read_only, "hasData": self.has_data, "authenticated": self.authenticated,
                 "replays": self.replays}
        texts = {"transport": self.transport, "attachment": self.id, "subsystem": self.subsystem,
                 "portals": ",".join(self.portals), "volume": self.volume}
        return {name: text for name, text in texts.items() if text} | {name: "true" for name in flags if flags[name]}

    @staticmethod
    def parse(context: Mapping[str, str]) -> Attachment:
        def flag(name: str) -> bool:
            return context.get(name) == "true"

        result = Attachment(context.get("transport", ""), context.get("attachment", ""), flag("readOnly"),
                            flag("hasData"), context.get("subsystem", ""),
                            tuple(filter(None, context.get("portals", "").split(","))), flag("authenticated"),
                            flag("replays"), context.get("volume", ""))
        if result.transport == KERNEL and result.id:
            return result
        if (result.transport == NVME_TCP and parse_host_nqn(result.id) and re.fullmatch(r"[\w.:-]+", result.subsystem)
                and all(re.fullmatch(r"[\w.:%\[\]-]+:\d+", portal) for portal in result.portals)):
            return result
        raise invalid("the publish context is not from this driver's controller; the CSIDriver object must have "
                      "attachRequired: true")


def nvme_keys(secrets: Mapping[str, str], host_nqn: str, operation: str) -> tuple[str, str]:
    """The DH-HMAC-CHAP keys of the host and of the target."""
    master = secrets.get(SECRET_KEY, "").strip()
    if len(master) < SECRET_CHARS_MIN:
        raise invalid(f"NVMe authentication needs a Secret whose {SECRET_KEY!r} has at least {SECRET_CHARS_MIN} "
                      f"characters, named by the StorageClass parameter csi.storage.k8s.io/{operation}-secret-name; "
                      "for hosts that cannot authenticate, use a class with insecure: \"true\"")

    def derive(role: str) -> str:
        key = hmac.digest(master.encode(), f"{role}\0{host_nqn}".encode(), "sha256")
        return f"DHHC-1:00:{base64.b64encode(key + struct.pack('<I', zlib.crc32(key))).decode()}:"

    return derive("host"), derive("target")
