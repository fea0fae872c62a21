# SPDX-License-Identifier: MIT
"""The host's kernel client. Its agent creates and removes the devices."""
import pathlib
import re
from collections.abc import Mapping

from ..attachment import Attachment
from ..names import UUID, Handle
from ..server import Deadline
from .device import Device, attribute

DEAD = "has failed, because the node was fenced; it returns once no process has it open"


def find_sdc(root: pathlib.Path, etc: pathlib.Path) -> str:
    """The GUID or name under which the agent runs, from the sources that it uses, in its order."""
    text = attribute(etc / "default/ashlar-sdc")
    settings = {name: value.strip("\"' \t") for name, value in re.findall(r"^\s*(\w+)=(.*)", text, re.M)}
    flags = dict(re.findall(r"--(guid|sdc-name)[= ]+(\S+)", settings.get("ASHLAR_SDC_FLAGS", "")))
    sdc = (flags.get("guid") or flags.get("sdc-name") or settings.get("ASHLAR_SDC_GUID")
           or settings.get("ASHLAR_SDC_NAME") or attribute(root / "var/lib/ashlar/agent/guid"))
    return str(sdc.lower() if re.fullmatch(UUID, sdc.lower()) else sdc)


class Kernel:
    def __init__(self, root: pathlib.Path) -> None:
        self._root = root

    def find(self, volume: Handle) -> Device | None:
        for disk in (self._root / "sys/block").glob("ashlar*"):
            if attribute(disk / "ashlar/volume") == volume.id and attribute(disk / "ashlar/system") == volume.system:
                return Device.of(self._root, disk.name, "" if attribute(disk / "ashlar/state") == "up" else DEAD)
        return None

    def is_stale(self, volume: Handle, attachment: Attachment) -> bool:
        device = self.find(volume)
        return bool(device and device.problem)

    def connect(self, volume: Handle, attachment: Attachment, secrets: Mapping[str, str], deadline: Deadline) -> None:
        """The agent creates the device when it learns of the mapping."""

    def disconnect(self, volume: Handle) -> None:
        """The agent removes the device when the mapping ends."""

    def absence(self) -> str:
        return "check that the service ashlar-sdc runs on this node and reaches the MDMs"
