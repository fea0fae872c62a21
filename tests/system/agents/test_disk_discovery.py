# SPDX-License-Identifier: MIT
"""Why disks are not free, by the real ashlar-helper on files, loop devices and a made-up sysfs."""
import json
import os
import pathlib
import re
import shutil
import struct
import subprocess
import uuid
from collections.abc import Callable
from typing import Any

import pytest

from lib.helper import Sandbox
from lib.inventory import IMAGES, PATH, SIZE, nvme_health

PCI = "pci0000:00/0000:00:01.0"
SCSI = "target3:0:0/3:0:0:0"


def reasons(box: Sandbox) -> dict[str, str]:
    return {name: disk.reason for name, disk in box.disks().items()}


def poke(image: pathlib.Path, offset: int, data: bytes = b"\1") -> None:
    with image.open("r+b") as file:
        file.seek(offset)
        file.write(data)


def test_a_blank_disk_is_free_under_its_stable_name(box: Sandbox) -> None:
    box.inventory.add("sda", "S1", queue__rotational=1)
    (box.inventory.tree / "dev/disk/by-id/0-wwn").symlink_to("../../sda")
    poke(box.inventory.add("sdb", "S2"), 0, b"\xff" * (1 << 20))
    disks = box.disks()
    disk = disks["sda"]
    assert (disk.reason, disk.serial, disk.model, disk.size, disk.rotational, disk.transport) == \
        ("", "S1", "Test disk", SIZE, True, "sata")
    assert disk.path == f"{PATH}/dev/disk/by-id/test-sda_S1" and not disks["sdb"].reason


def test_only_local_transports_are_free(box: Sandbox) -> None:
    buses = {"sda": (f"{PCI}/usb1/1-1/host3/{SCSI}", "usb"), "sdb": (f"platform/host3/session1/{SCSI}", "iscsi"),
             "sdc": (f"{PCI}/host3/rport-3:0-0/{SCSI}", "fc"), "sdd": (f"{PCI}/host7/{SCSI}", "ib_srp"),
             "loop0": ("virtual", "loop"), "ashlar0": ("virtual", "ashlar"), "nbd0": ("virtual", "nbd"),
             "mmcblk0": (f"{PCI}/mmc_host/mmc0", "mmcblk")}
    local = {"sde": (f"{PCI}/host3/port-3:0/end_device-3:0/{SCSI}", "sas"), "sdf": (f"{PCI}/host3/{SCSI}", "scsi"),
             "vda": (f"{PCI}/virtio2", "virtio")}
    for name, (bus, _) in (buses | local).items():
        box.inventory.add(name, name.upper(), bus)
    box.inventory.write("sys/class/scsi_host/host7/proc_name", "ib_srp")
    box.inventory.add("nvme0n1", "N0", f"{PCI}/nvme/nvme0", device__transport="pcie")
    box.inventory.add("nvme1n1", "N1", "virtual/nvme-subsystem/nvme-subsys1", device__nvme1__transport="pcie")
    box.inventory.add("nvme2n1", "N2", "virtual/nvme-subsystem/nvme-subsys2", device__nvme2__transport="tcp")
    for name in ("dm-0", "md0", "sr0", "zram0"):
        box.inventory.add(name, name, "virtual")
    box.inventory.add("nvme1c1n1", "N1", f"{PCI}/nvme/nvme1", hidden=1)
    assert {name: (disk.transport, disk.reason) for name, disk in box.disks().items()} == {
        **{name: (transport, "transport") for name, (_, transport) in buses.items()},
        **{name: (transport, "") for name, (_, transport) in local.items()},
        "nvme0n1": ("nvme", ""), "nvme1n1": ("nvme", ""), "nvme2n1": ("nvme-tcp", "transport")}


def test_what_sysfs_rules_out(box: Sandbox) -> None:
    cases: dict[str, tuple[str, dict[str, Any]]] = {
        "sda": ("removable", {"removable": 1, "bus": "pci0000:00/host4/target4:0:0/4:0:0:0"}),
        "bay": ("", {"removable": 1}), "sdb": ("read-only", {"ro": 1}),
        "sdc": ("zoned", {"queue__zoned": "host-managed"}), "sdd": ("too-small", {"size": 255 << 20}),
        "sde": ("partitions", {"sde1__partition": 1}), "sdf": ("held", {"holders__md0__size": 1}),
        "sdg": ("luks", {"sdg1__partition": 1, "sdg1__holders__dm0__dm__uuid": "CRYPT-LUKS2-1"}),
        "sdh": ("lvm", {"holders__dm1__dm__uuid": "LVM-1", "holders__dm1__dm__name": "vg-lv"})}
    for name, (_, attributes) in cases.items():
        box.inventory.add(name, name.upper(), **attributes)
    for name, serial in (("sdi", ""), ("sdj", "TWIN"), ("sdk", "TWIN"), ("sdl", "L"), ("sdm", "M"), ("sdn", "N")):
        box.inventory.add(name, serial)
    (box.inventory.tree / "dev/disk/by-id/test-sdl_L").unlink()
    (box.inventory.tree / "dev/sdm").unlink()
    box.inventory.write("sys/block/loop9/loop/backing_file", f"{IMAGES}/sdn")
    assert reasons(box) == {name: reason for name, (reason, _) in cases.items()} | {
        "sdi": "no-serial", "sdj": "duplicate-serial", "sdk": "duplicate-serial", "sdl": "no-stable-name",
        "sdm": "unreadable", "sdn": "held"}


def test_disks_that_share_a_serial_number_are_told_apart_by_wwid(box: Sandbox) -> None:
    def add(name: str, serial: str, wwid: str, link: bool = True) -> None:
        box.inventory.add(name, serial, device__wwid=wwid and f"naa.{wwid}")
        if link and wwid:
            (box.inventory.tree / f"dev/disk/by-id/wwn-0x{wwid}").symlink_to(f"../../{name}")

    add("sda", "RAID", "61")
    add("sdb", "RAID", "62")
    add("sdc", "RAID", "63", link=False)
    add("sdd", "RAID", "64")
    add("sde", "RAID", "64", link=False)
    add("sdf", "PATHS", "65")
    add("sdg", "PATHS", "65", link=False)
    for name, wwid in (("sdh", "66"), ("sdi", "67"), ("sdj", "")):
        add(name, "VAGUE", wwid)
    add("sdk", "ALONE", "68")
    disks = box.disks()
    assert {name: disk.reason for name, disk in disks.items() if disk.reason != "duplicate-serial"} == \
        {"sda": "", "sdb": "", "sdc": "no-stable-name", "sdk": ""}
    assert disks["sda"].serial != disks["sdb"].serial and re.fullmatch("RAID~[0-9a-f]{8}", disks["sda"].serial)
    assert disks["sda"].path.endswith("/wwn-0x61") and disks["sdk"].serial == "ALONE"


def test_contents_are_recognized_and_left_alone(box: Sandbox) -> None:
    tools = {"sda": ("signature", "mke2fs -q -t ext4"), "sdb": ("signature", "mkswap -q"),
             "sdc": ("partitions", "sgdisk --clear"),
             "sdd": ("luks", "echo x | cryptsetup luksFormat -q --type luks1 --pbkdf-force-iterations 1000")}
    for name, (_, tool) in tools.items():
        box.inventory.add(name, name.upper())
        box.run(f"{tool} {IMAGES}/{name}")
    sample = SIZE // 65 * 30 // 65536 * 65536
    places = {"sde": 0, "sdf": (4 << 20) - 1, "sdg": SIZE - (4 << 20), "sdh": SIZE - 1, "sdi": sample + 65535}
    for name, offset in places.items():
        poke(box.inventory.add(name, name.upper()), offset)
    before = box.run(f"stat -c '%n %y %z' {IMAGES}/*")
    disks = box.disks()
    assert {name: disk.reason for name, disk in disks.items()} == \
        {name: reason for name, (reason, _) in tools.items()} | dict.fromkeys(places, "not-blank")
    assert disks["sda"].detail == "holds ext4" and disks["sdi"].detail.endswith(f"byte {sample + 61440}")
    assert box.run(f"stat -c '%n %y %z' {IMAGES}/*") == before


def test_block_devices_in_use(box: Sandbox, loop: Callable[..., str], tmp_path: pathlib.Path) -> None:
    nodes = {}
    for name in ("sda", "sdb", "sdc", "sdd", "sde"):
        (tmp_path / name).touch()
        os.truncate(tmp_path / name, SIZE)
        nodes[name] = loop(tmp_path / name)
        number = os.stat(nodes[name]).st_rdev
        box.inventory.add(name, name.upper(), dev=f"{os.major(number)}:{os.minor(number)}")
        box.run(f"mknod /dev/{name} b {os.major(number)} {os.minor(number)}; ln -sf /dev/{name} {PATH}/dev/{name}")
    box.run("mke2fs -q -t ext4 /dev/sda; mount /dev/sda /mnt; pvcreate -qq --devices /dev/sdb --config "
            "'devices { sysfs_scan=0 obtain_device_list_from_udev=0 }' /dev/sdb")
    # The claim comes from outside the sandbox, so that the helper sees no descriptor, as with a user in the kernel.
    claim = os.open(nodes["sdd"], os.O_RDONLY | os.O_EXCL)
    try:
        with subprocess.Popen([*box.enter, "sh", "-c", "exec 3</dev/sdc; echo; read line"], stdin=subprocess.PIPE,
                              stdout=subprocess.PIPE) as reader:
            assert reader.stdout and reader.stdout.readline()
            disks = box.disks()
    finally:
        os.close(claim)
        box.run("umount /mnt")
    assert {name: disk.reason for name, disk in disks.items()} == \
        {"sda": "mounted", "sdb": "lvm", "sdc": "open", "sdd": "held", "sde": ""}
    assert disks["sda"].detail == "mounted at /mnt" and disks["sdc"].detail.startswith("open in sh (process ")
    assert reasons(box) == {"sda": "signature", "sdb": "lvm", "sdc": "", "sdd": "", "sde": ""}


def test_ashlar_labels(box: Sandbox, make_cluster: Callable[..., Any]) -> None:
    cluster = make_cluster("--mdm", "1", "--sds", "2", "--pgs", "16")
    device = cluster.ashlar("device", "list")["devices"][0]
    with open(device["path"], "rb") as file:
        labels = file.read(2 << 20)
    poke(box.inventory.add("sda", "A"), 0, labels)
    poke(box.inventory.add("sdb", "B"), 1 << 20, labels[1 << 20:])
    poke(box.inventory.add("sdc", "C"), 0, labels[:100])
    disks = box.disks()
    assert [disk.reason for disk in disks.values()] == ["ashlar"] * 3
    assert disks["sda"].device_uuid == disks["sdb"].device_uuid == uuid.UUID(device["uuid"]).bytes
    assert disks["sdc"].detail == "has a damaged Ashlar label" and not disks["sdc"].device_uuid


def ata(passed: bool, *rows: tuple[str, int, str], **more: object) -> dict[str, Any]:
    ids = {"Reallocated_Sector_Ct": 5, "Power_On_Hours": 9, "Wear_Leveling_Count": 177, "SSD_Life_Left": 231,
           "Media_Wearout_Indicator": 233}
    table = [{"id": ids[name], "name": name, "value": value, "when_failed": failed} for name, value, failed in rows]
    return {"smart_status": {"passed": passed}, "ata_smart_attributes": {"table": table}, **more}


def test_health_and_wear(box: Sandbox) -> None:
    standby = "Device is in STANDBY mode, exit(2)"
    cases: list[tuple[dict[str, Any], tuple[int, int | None, str]]] = [
        (nvme_health(wear=0), (1, 0, "")), (nvme_health(wear=104, warning=4), (2, 104, "reliability is degraded")),
        (ata(True, ("Power_On_Hours", 50, ""), ("Wear_Leveling_Count", 93, "")), (1, 7, "")),
        (ata(True, ("Media_Wearout_Indicator", 200, "")), (1, None, "")),
        (ata(False, ("Reallocated_Sector_Ct", 3, "now"), ("SSD_Life_Left", 1, ""), rotation_rate=7200),
         (2, None, "Reallocated_Sector_Ct")),
        ({"smart_status": {"passed": True}, "scsi_percentage_used_endurance_indicator": 12}, (1, 12, "")),
        (ata(True, ("SSD_Life_Left", 50, ""), ata_device_statistics={"pages": [{"number": 7, "table": [
            {"offset": 8, "name": "Percentage Used Endurance Indicator", "value": 2}]}]}), (1, 2, "")),
        ({"smartctl": {"messages": [{"string": "DELL or MegaRaid controller, please try adding '-d megaraid,N'"}]}},
         (0, None, "a RAID controller hides its disks; see `smartctl --scan-open`")),
        ({"smartctl": {"messages": [{"string": standby}]}}, (0, None, standby)),
        ({"smart_status": {"passed": "yes"}, "endurance_used": {"current_percent": -1}},
         (0, None, "the disk reports no health"))]
    for number, (output, _) in enumerate(cases):
        box.inventory.add(f"sd{number}", str(number))
        box.inventory.set_health(f"sd{number}", output)
    disks = list(box.disks("health").values())
    assert [(d.smart.health, d.smart.wear_pct if d.smart.wear_known else None, d.smart.detail) for d in disks] == \
        [expected for _, expected in cases]
    assert (disks[0].smart.temperature_c, disks[0].smart.power_on_hours) == (41, 1234)
    assert all(disk.reason for disk in disks), "a disk that was not read must not be free"


def smartctl_output(model: str, *attributes: tuple[int, int, int], raw: int = 0) -> dict[str, Any]:
    """The real smartctl's view of an ATA SSD with these (ID, value, threshold), from a transcript of commands."""
    def command(name: str, sector: bytes = b"", status: int = 0) -> str:
        head = f"REPORT-IOCTL: Device=/dev/sda Command={name}"
        text = f"{head}\n{head} returned {status:d}\n"
        if sector:
            sector = sector.ljust(511, b"\0")
            sector += bytes([-sum(sector) % 256])
            rows = "".join(f"{at:03}-{at + 15:03}: {sector[at:at + 16].hex(' ')}\n" for at in range(0, 512, 16))
            text += f"\n===== [{name}] DATA START (BASE-16) =====\n{rows}===== [{name}] DATA END (512 Bytes) =====\n"
        return text

    words = [0] * 256
    words[27:47] = struct.unpack(">20H", model.ljust(40).encode())
    words[82:88], words[217] = (1, 0x4000, 0x4000, 1, 0, 0x4000), 1  # SMART is enabled; it does not rotate
    values = b"".join(struct.pack("<BHBBQ", number, 0x33, value, value, raw)[:12] for number, value, _ in attributes)
    limits = b"".join(struct.pack("<BB10x", number, limit) for number, _, limit in attributes)
    transcript = (command("IDENTIFY DEVICE", struct.pack("<256H", *words)[:511])
                  + command("SMART READ ATTRIBUTE VALUES", b"\1\0" + values)
                  + command("SMART READ ATTRIBUTE THRESHOLDS", b"\1\0" + limits)
                  + command("SMART STATUS CHECK", status=any(value <= limit != 0 for _, value, limit in attributes)))
    return dict(json.loads(subprocess.run(["smartctl", "--json", "--info", "--health", "--attributes", "-"], text=True,
                                          input=transcript, stdout=subprocess.PIPE, check=False).stdout))


@pytest.mark.skipif(not shutil.which("smartctl"), reason="it needs smartmontools")
def test_wear_in_the_output_of_smartctl(box: Sandbox) -> None:
    """Its drive database names the attributes, and so decides which one is the wear."""
    cases = [(smartctl_output("Samsung SSD 860 EVO 1TB", (5, 100, 10), (177, 7, 0)), (1, 93, "")),
             (smartctl_output("INTEL SSDSC2KB960G8", (233, 88, 0)), (1, 12, "")),
             (smartctl_output("WDC WDS100T2B0A-00SM50", (230, 2, 0)), (1, 0, "")),  # it counts up
             (smartctl_output("TS256GSSD370S", (169, 0, 0), (177, 100, 0)), (1, 100, "")),
             (smartctl_output("SH9MST6D16GJSI01", (202, 90, 0), (231, 40, 0)), (1, 60, "")),  # the worse one counts
             (smartctl_output("An unknown SSD", (177, 2, 0), (233, 2, 0)), (1, 0, "")),
             (smartctl_output("CT1000MX500SSD1", (202, 1, 1)), (2, 99, "Percent_Lifetime_Remain"))]
    for number, (output, _) in enumerate(cases):
        box.inventory.add(f"sd{number}", str(number))
        box.inventory.set_health(f"sd{number}", output)
    assert [(d.smart.health, d.smart.wear_pct, d.smart.detail) for d in box.disks("health").values()] == \
        [expected for _, expected in cases], cases


@pytest.mark.skipif(not shutil.which("smartctl"), reason="it needs smartmontools")
def test_vendor_quirks_in_the_output_of_smartctl(box: Sandbox) -> None:
    # Model, attribute, normalized and raw value: wear, reallocated and pending sectors, hours.
    cases = {("KINGSTON SA400S37960G", 231, 0, 100): (None, 0, 0, 0),
             ("KINGSTON SA400S37960G", 231, 14, 86): (None, 0, 0, 0),
             ("KINGSTON SA400S37960G", 231, 86, 86): (14, 0, 0, 0),
             ("KINGSTON SV300S37A120G", 231, 95, 0): (5, 0, 0, 0),
             ("TS256GSSD370S", 169, 0, 0): (100, 0, 0, 0),
             ("TS256GSSD370S", 169, 93, 93): (7, 0, 0, 0),
             ("TS256GSSD370S", 169, 100, 4): (96, 0, 0, 0),
             ("Crucial_CT256MX100SSD1", 202, 3, 97): (97, 0, 0, 0),
             ("M4-CT256M4SSD2", 202, 78, 22): (22, 0, 0, 0),
             ("M4-CT256M4SSD2", 173, 78, 663): (22, 0, 0, 0),
             ("SSDSC2KB960G8R", 245, 8, 8): (92, 0, 0, 0),
             ("OCZ-VECTOR", 233, 9, 9): (91, 0, 0, 0),
             ("CT500MX500SSD1", 197, 100, 1): (None, 0, 0, 0),
             ("CT4000MX500SSD1", 197, 100, 1): (None, 0, 0, 0),
             ("INTEL SSDSC2KB960G8", 197, 100, 8): (None, 0, 8, 0),
             ("ST3000DM001-9YN166", 5, 94, 8256): (None, 8256, 0, 0),
             ("ST3000DM001-9YN166", 5, 100, 2000 << 32 | 3): (None, 3, 0, 0),
             ("ST3000DM001-9YN166", 9, 100, 0x7247 << 32 | 263): (None, 0, 0, 263),
             ("ST3000DM001-9YN166", 188, 100, 0x100010001): (None, 0, 0, 0)}
    for number, (model, attribute, value, raw) in enumerate(cases):
        box.inventory.add(f"sd{number}", str(number))
        box.inventory.set_health(f"sd{number}", smartctl_output(model, (attribute, value, 0), raw=raw))
    readings = [disk.smart for disk in box.disks("health").values()]
    assert {case: (s.wear_pct if s.wear_known else None, s.reallocated_sectors, s.pending_sectors, s.power_on_hours)
            for case, s in zip(cases, readings)} == cases
    assert {s.health for s in readings} == {1}


@pytest.mark.full
def test_a_disk_that_hangs_does_not_hide_the_others(box: Sandbox) -> None:
    box.inventory.add("sda", "A")
    box.inventory.add("sdb", "B")
    os.mkfifo(box.inventory.tree / "smart/sda.json")
    assert reasons(box) == {"sda": "unreadable", "sdb": ""}


@pytest.mark.parametrize("change", ["chown 65534 {}", "chmod g+w {}", "chmod o+w {}/..", "mv {0} {0}2; ln -s {0}2 {0}"])
def test_only_root_can_supply_the_test_inventory(box: Sandbox, change: str) -> None:
    box.inventory.add("sda", "A")
    box.run(change.format(PATH))
    result = box.ask(b"inspect disks\n")
    assert "that only root can write to" in result.message and not result.data
