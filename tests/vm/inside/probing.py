# SPDX-License-Identifier: MIT
"""In the guest: the host activates a volume's LVM, RAID, partitions and labels only if the mapping allows it."""
import glob
import os

from client import TOP, Case, ashlar, attach, create, detach, main, run, wait_until

LABEL = "/dev/disk/by-label/data"
LVM = "--config=devices/obtain_device_list_from_udev=0 backup/backup=0 backup/archive=0"


def holders(dev):
    return os.listdir(f"/sys/block/{os.path.basename(dev)}/holders")


class Probing(Case):
    @classmethod
    def setUpClass(cls):
        os.makedirs("/run/udev/rules.d", exist_ok=True)
        os.makedirs("/run/lock", exist_ok=True)
        run("cp", f"{TOP}/deploy/udev/60-ashlar.rules", "/run/udev/rules.d")
        run("modprobe", "-a", "dm_mod", "raid1", "loop")
        run("/lib/systemd/systemd-udevd", "--daemon")
        super().setUpClass()

    def prepared(self, name, script):
        """A volume that a guest has initialized, newly mapped with default settings."""
        create(name, "32MiB")
        run("sh", "-ec", script, "sh", attach(name))
        return self.remap(name)

    def remap(self, name, *options):
        run("udevadm", "settle")
        detach(name)
        dev = attach(name, *options)
        wait_until("udev", 30, lambda: dev in map(os.path.realpath, glob.glob("/dev/disk/by-id/ashlar-*")))
        run("udevadm", "settle")
        return dev

    def test_lvm(self):
        dev = self.prepared("lvm", f"vgcreate '{LVM}' guest $1; lvcreate '{LVM}' -an -Zn -L 8M -n root guest")
        self.assertEqual(holders(dev), [])
        dev = self.remap("lvm", "--probe", "on")
        wait_until("the volume group", 30, lambda: holders(dev))
        run("dmsetup", "remove", "--retry", "guest-root")

    def test_raid(self):
        dev = self.prepared("raid", "mdadm -C /dev/md0 -R -l 1 -n 2 $1 missing; udevadm settle; mdadm -S /dev/md0")
        self.assertEqual(holders(dev), [])
        dev = self.remap("raid", "--probe", "on")
        run("mdadm", "-S", "/dev/" + wait_until("the array", 30, lambda: holders(dev))[0])
        detach("raid")

    def test_partitions_appear_when_probing_is_switched_on(self):
        dev = self.prepared("parts", "echo size=8MiB | sfdisk -q --no-reread --no-tell-kernel $1")
        self.assertFalse(os.path.exists(dev + "p1"))
        ashlar("mapping", "set", "parts", "sdc1", "--probe", "on")
        wait_until("the partition", 30, lambda: os.path.exists(dev + "p1"))

    def test_a_local_disk_keeps_its_label(self):
        self.prepared("label", "mkfs.ext4 -q -L data $1")
        self.assertFalse(os.path.lexists(LABEL))
        run("mkfs.ext4", "-q", "-L", "data", "/tmp/local", "8M")
        local = run("losetup", "--find", "--show", "/tmp/local").strip()
        wait_until("the local disk's link", 30, lambda: os.path.realpath(LABEL) == local)
        dev = self.remap("label", "--probe", "on")
        self.assertIn("ID_FS_LABEL=data", run("udevadm", "info", dev))
        self.assertEqual(os.path.realpath(LABEL), local)


if __name__ == "__main__":
    main()
