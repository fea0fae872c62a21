# SPDX-License-Identifier: MIT
"""The test inventory of ashlar-helper: a sysfs and /dev of made-up disks, in a server's root directory."""
import json
import os
import pathlib
import shutil
from typing import Any

PATH = "/etc/ashlar/test-inventory"
IMAGES = "/var/lib/disks"
SIZE = 1 << 30
SATA = "pci0000:00/0000:00:17.0/ata1/host0/target0:0:0/0:0:0:0"


def nvme_health(wear: int = 3, warning: int = 0) -> dict[str, Any]:
    """The fields that Ashlar reads from smartctl's output for an NVMe disk."""
    return {"smart_status": {"passed": not warning}, "temperature": {"current": 41}, "power_on_time": {"hours": 1234},
            "nvme_smart_health_information_log": {"critical_warning": warning, "percentage_used": wear}}


class Inventory:
    def __init__(self, root: pathlib.Path) -> None:
        self.root, self.tree = root, root / PATH[1:]
        for directory in (*(self.tree / part for part in ("sys/block", "dev/disk/by-id", "smart")), root / IMAGES[1:]):
            directory.mkdir(mode=0o755, parents=True, exist_ok=True)

    def write(self, path: str, text: object) -> None:
        (self.tree / path).parent.mkdir(parents=True, exist_ok=True)
        (self.tree / path).write_text(f"{text}\n")

    def add(self, name: str, serial: str, bus: str = SATA, size: int = SIZE, **attributes: object) -> pathlib.Path:
        """Adds a blank disk and returns its file. In the names of further sysfs attributes, "__" stands for "/"."""
        directory = f"sys/devices/{bus}/block/{name}"
        usual: dict[str, object] = {"size": size // 512, "device__serial": serial, "device__model": "Test disk"}
        for key, value in (usual | attributes).items():
            self.write(f"{directory}/{key.replace('__', '/')}", value)
        (self.tree / "sys/block" / name).symlink_to(f"../{directory.removeprefix('sys/')}")
        image = self.root / IMAGES[1:] / name
        image.touch()
        image.chmod(0o666)
        os.truncate(image, size)
        (self.tree / "dev" / name).symlink_to(f"{IMAGES}/{name}")
        link = self.tree / "dev/disk" / (f"by-id/test-{name}_{serial}" if serial else f"by-path/test-{name}_slot")
        link.parent.mkdir(exist_ok=True)
        link.symlink_to(f"../../{name}")
        return image

    def remove(self, name: str) -> None:
        shutil.rmtree(self.tree / "sys/block" / os.readlink(self.tree / "sys/block" / name))
        for path in (self.tree / "sys/block" / name, self.tree / "dev" / name, self.root / IMAGES[1:] / name,
                     *self.tree.glob(f"dev/disk/by-*/test-{name}_*")):
            path.unlink()

    def set_health(self, name: str, output: dict[str, Any]) -> None:
        self.write(f"smart/{name}.json", json.dumps(output))
