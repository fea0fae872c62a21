# SPDX-License-Identifier: MIT
"""Disk discovery with a real sysfs, udev and smartctl, on emulated NVMe, SATA, SCSI, virtio and USB disks."""
import pathlib
from typing import Any

import pytest

from lib.access import messages
from lib.env import BIN
from lib.helper import inventory_of
from lib.vm import console, guest

# Serial number: QEMU device.
DEVICES = {"nvme": "nvme", "failing": "nvme,smart_critical_warning=4", "sata": "ide-hd,bus=ahci.0",
           "scsi": "scsi-hd,bus=scsi.0", "usb": "usb-storage,bus=xhci.0",
           **dict.fromkeys(("virtio", "mounted", "luks", "lvm", "open", "data", "parted", "looped"), "virtio-blk-pci")}
SCRIPT = """
modprobe -a nvme ahci sd_mod virtio_scsi xhci_pci usb_storage loop dm_crypt ext4
/lib/systemd/systemd-udevd --daemon; udevadm trigger --action=add --subsystem-match=block
cd /dev; until ls disk/by-id/usb-* disk/by-id/ata-* disk/by-id/scsi-* >/dev/null 2>&1; do sleep 1; done; udevadm settle
disk=/dev/disk/by-id/virtio
mke2fs -q -t ext4 $disk-mounted; mount $disk-mounted /mnt
echo x | cryptsetup luksFormat -q --type luks1 --pbkdf-force-iterations 1000 $disk-luks
echo x | cryptsetup open $disk-luks secret
lvm pvcreate -q $disk-lvm
echo data | dd of=$disk-data bs=1M seek=2 conv=fsync status=none
echo , | sfdisk -q $disk-parted
losetup --find $disk-looped
sleep 1h <$disk-open &
udevadm settle
python3 -c '
import socket, subprocess, sys
ours, theirs = socket.socketpair()
ours.sendall(b"inspect disks\\n")
subprocess.Popen(sys.argv[1], stdin=theirs)
sys.stdout.buffer.write(ours.makefile("rb").read())' $0/ashlar-helper >/tmp/vm/reply
awk '{print $3, $10}' /proc/diskstats >/tmp/vm/after
kill $!
"""


class Guest(guest.Guest):
    def argv(self, initrd: str, disk_files: list[str]) -> list[str]:
        argv: list[str] = super().argv(initrd, [])
        argv += ["-device", "ahci,id=ahci", "-device", "virtio-scsi-pci,id=scsi", "-device", "qemu-xhci,id=xhci"]
        for (serial, device), file in zip(DEVICES.items(), disk_files):
            argv += ["-drive", f"file={file},if=none,id=disk-{serial},format=raw,cache=unsafe",
                     "-device", f"{device},drive=disk-{serial},serial={serial}"]
        return argv


@pytest.mark.full
def test_discovery(tmp_path: pathlib.Path) -> None:
    """The guest's clock counts instructions, because a busy host makes its disks miss the helper's deadline."""
    vm = Guest(str(tmp_path), cpus=1, disks=[512 << 20] * len(DEVICES), counted=True)
    assert vm.run(["sh", "-exc", SCRIPT, BIN], 900) == 0 and not console.findings(vm.console())
    inventory = inventory_of(messages()["pb.AgentResult"].FromString((tmp_path / "reply").read_bytes()))
    disks: dict[str, Any] = {disk.serial if disk.reason != "transport" else disk.transport: disk
                             for disk in inventory.disks}
    assert {serial: (disk.transport, disk.reason) for serial, disk in disks.items()} == {
        "nvme": ("nvme", ""), "failing": ("nvme", ""), "sata": ("sata", ""), "scsi": ("virtio", ""),
        "virtio": ("virtio", ""),
        "usb": ("usb", "transport"), "loop": ("loop", "transport"), "mounted": ("virtio", "mounted"),
        "luks": ("virtio", "luks"), "lvm": ("virtio", "lvm"), "open": ("virtio", "open"),
        "data": ("virtio", "not-blank"),
        "parted": ("virtio", "partitions"), "looped": ("virtio", "held")}
    free = [disk for disk in disks.values() if not disk.reason]
    assert all(disk.path.startswith("/dev/disk/by-id/") and disk.size == 512 << 20 for disk in free)
    written = dict(line.split() for line in (tmp_path / "after").read_text().splitlines())
    assert [written[disks[serial].name] for serial in ("nvme", "sata", "scsi", "virtio", "open")] == ["0"] * 5
    assert [disks[serial].smart.health for serial in ("nvme", "sata", "failing", "virtio")] == [1, 1, 2, 0]
    assert disks["nvme"].smart.wear_known and disks["failing"].smart.detail == "reliability is degraded"


class AnonymousGuest(guest.Guest):
    def argv(self, initrd: str, disk_files: list[str]) -> list[str]:
        return [word.split(",serial=vm")[0] for word in super().argv(initrd, disk_files)]


@pytest.mark.full
def test_disks_without_serial_numbers(tmp_path: pathlib.Path) -> None:
    vm = AnonymousGuest(str(tmp_path), cpus=1, disks=[256 << 20] * 5, counted=True)
    script = pathlib.Path(__file__).parent / "inside/anonymous_disks.py"
    assert vm.run(["python3", "-B", str(script)], 1200) == 0 and not console.findings(vm.console())
