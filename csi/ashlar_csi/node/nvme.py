# SPDX-License-Identifier: MIT
"""The kernel's NVMe/TCP initiator. The kernel keeps the connections, so they outlive the driver."""
from __future__ import annotations

import contextlib
import dataclasses
import logging
import os
import pathlib
import re
import subprocess
import uuid
from collections.abc import Mapping

from ..attachment import Attachment, nvme_keys
from ..errors import Code, Failure
from ..names import Handle, parse_host_nqn
from ..server import Deadline
from . import portal
from .device import Device, attribute

# I/O waits through an outage of any length, and a failed owner is noticed soon.
OPTIONS = "transport=tcp,ctrl_loss_tmo=-1,keep_alive_tmo=5,reconnect_delay=1"
KEY_NAMES = ("dhchap_secret", "dhchap_ctrl_secret")
CONNECT_SECONDS = 15.0
# A kernel does not tell whether it can authenticate.
AUTHENTICATION_ADVICE = ("; if this node's kernel lacks NVMe authentication, as Debian 12's does, use a StorageClass "
                         "with insecure: \"true\"")

log = logging.getLogger(__name__)


@dataclasses.dataclass(frozen=True)
class Controller:
    sysfs: pathlib.Path
    host: str
    volume_key: str
    subsystem: str
    address: portal.Address

    @property
    def live(self) -> bool:
        return attribute(self.sysfs / "state") == "live"

    def keys(self) -> list[str]:
        return [key for name in KEY_NAMES if (key := attribute(self.sysfs / name)).startswith("DHHC")]

    def delete(self) -> None:
        with contextlib.suppress(FileNotFoundError):
            fd = os.open(self.sysfs / "delete_controller", os.O_WRONLY)
            try:
                os.write(fd, b"1")
            finally:
                os.close(fd)


class Nvme:
    def __init__(self, root: pathlib.Path) -> None:
        self._root, self._fabrics = root, root / "dev/nvme-fabrics"

    def prepare(self) -> str:
        """Loads the module. Returns why the transport cannot be used, if it cannot."""
        module = self._root / "sys/module/nvme_tcp"
        if not module.exists():
            with contextlib.suppress(OSError):
                subprocess.run(["modprobe", "-q", "-d", self._root, "nvme_tcp"], check=False)
        if not module.exists() or not self._fabrics.exists():
            return "the kernel module nvme_tcp cannot be loaded"
        if attribute(self._root / "sys/module/nvme_core/parameters/multipath") != "Y":
            return "native NVMe multipath is off; boot with nvme_core.multipath=Y"
        return ""

    def controllers(self, volume_key: str = "") -> list[Controller]:
        """Only those that the driver has created."""
        result = []
        for sysfs in (self._root / "sys/class/nvme").glob("nvme*"):
            host = attribute(sysfs / "hostnqn")
            keys = parse_host_nqn(host)
            if keys and volume_key in ("", keys[0]):
                if match := re.search(r"\btraddr=([^,]+),trsvcid=(\d+)", attribute(sysfs / "address")):
                    result.append(Controller(sysfs, host, keys[0], attribute(sysfs / "subsysnqn"),
                                             (match[1], int(match[2]))))
        return result

    def find(self, volume: Handle) -> Device | None:
        controllers = self.controllers(volume.key)
        states = {attribute(path) for each in controllers if each.live for path in each.sysfs.glob("nvme*/ana_state")}
        problem = "" if "optimized" in states else "has no path to a target node that serves it, so I/O waits"
        for subsystem in (self._root / "sys/class/nvme-subsystem").glob("*"):
            if controllers and attribute(subsystem / "subsysnqn") == controllers[0].subsystem:
                for namespace in subsystem.glob("nvme*n*"):
                    return Device.of(self._root, namespace.name, problem)
        return None

    def is_stale(self, volume: Handle, attachment: Attachment) -> bool:
        return any(controller.host != attachment.id for controller in self.controllers(volume.key))

    def add_controller(self, address: portal.Address, subsystem: str, host: str, keys: list[str]) -> None:
        # The kernel would wait minutes for a dead portal, and hold up every other connection meanwhile.
        portal.check_reachable(address)
        words = [OPTIONS, f"traddr={address[0]}", f"trsvcid={address[1]}", f"nqn={subsystem}", f"hostnqn={host}",
                 f"hostid={uuid.UUID(bytes=portal.host_id(host))}", *map("=".join, zip(KEY_NAMES, keys))]
        with self._fabrics.open("r+b", buffering=0) as file:
            file.write(",".join(words).encode())

    def connect(self, volume: Handle, attachment: Attachment, secrets: Mapping[str, str], deadline: Deadline) -> None:
        """One portal suffices. The path keeper adds those that are down now."""
        keys = list(nvme_keys(secrets, attachment.id, "node-stage")) if attachment.authenticated else []
        errors = {}
        for _ in deadline.polls(CONNECT_SECONDS, pause_seconds=1):
            connected = {controller.address for controller in self.controllers(volume.key)}
            for text in attachment.portals:
                if (address := portal.parse(text)) not in connected:
                    try:
                        self.add_controller(address, attachment.subsystem, attachment.id, keys)
                    except OSError as error:
                        errors[text] = f"{text}: {error.strerror or error}"
            if self.controllers(volume.key):
                if errors:
                    log.warning("event=portals_failed volume=%s why=%r", volume, "; ".join(errors.values()))
                return
        raise Failure(Code.UNAVAILABLE, f"no NVMe/TCP portal accepted the connection ({'; '.join(errors.values())}); "
                      "`ashlar target show` has the last refused login" + (AUTHENTICATION_ADVICE if keys else ""))

    def disconnect(self, volume: Handle) -> None:
        for controller in self.controllers(volume.key):
            controller.delete()

    def absence(self) -> str:
        return "check with `ashlar target list` that a target node serves it, and that this node reaches its portal"
