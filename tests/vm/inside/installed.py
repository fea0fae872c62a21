# SPDX-License-Identifier: MIT
"""In the guest, with the module that DKMS made of an installation, and its udev rules: names that stay, partitions, and
what lsblk shows. Arguments: the module, the folder of the rules."""
import os
import subprocess
import sys
import unittest

sys.dont_write_bytecode = True

import ctl  # noqa: E402
from lib.wait import wait_in_guest as wait_until  # noqa: E402
from server import CHUNK, Server  # noqa: E402

MODULE, RULES = sys.argv.pop(1), sys.argv.pop(1)
SYSTEM = bytes(range(16))
LINK = "/dev/disk/by-id/ashlar-vol-00010203-0405-0607-0809-0a0b0c0d0e0f-41"


def run(*argv, text=None):
    p = subprocess.run(argv, capture_output=True, text=True, timeout=120, check=False, input=text)
    assert p.returncode == 0, f"{argv}: {p.stdout}{p.stderr}"
    return p.stdout


def leads_to(link):
    return os.path.realpath(link) if os.path.exists(link) else None


class Installed(unittest.TestCase):
    def setUp(self):
        os.makedirs("/run/udev/rules.d", exist_ok=True)
        run("cp", f"{RULES}/60-ashlar.rules", "/run/udev/rules.d")
        run("/lib/systemd/systemd-udevd", "--daemon")
        run("modprobe", "libcrc32c")
        run("insmod", MODULE)
        self.ctl = open(ctl.CTL, "r+b", buffering=0)
        ctl.known(self.ctl)
        self.server = Server(SYSTEM, 9, 32 * CHUNK)

    def map(self, flags=2):
        address, keep = ctl.array(ctl.ROW_F, *((5, 9, 0, pg, 1, ctl.IP, self.server.port, 0, 0) for pg in range(8)))
        ctl.tell(self.ctl, ctl.ROWS, ctl.ROWS_F, 5, address, 8, 0)
        ctl.commit(self.ctl, 5)
        self.assertIsNotNone(keep)
        ctl.fcntl.ioctl(self.ctl, ctl.MAP, bytearray(ctl.volume(id_=41, size=32 * CHUNK, flags=flags, name=b"v1")))

    def test_names_and_partitions(self):
        run("modprobe", "rdma_cm")
        run("insmod", MODULE.replace("ashlar_sdc.ko", "ashlar_rdma.ko"))
        run("rmmod", "ashlar_rdma")
        self.map()
        wait_until("its name", 120, lambda: leads_to(LINK) == "/dev/ashlar0")
        self.assertEqual(run("lsblk", "-dno", "MODEL,SERIAL", "/dev/ashlar0").split(),
                         ["Ashlar_volume", "41"])
        run("sfdisk", "-q", "/dev/ashlar0", text="label: gpt\nsize=8MiB\nsize=16MiB, name=second\n")
        wait_until("its partitions", 120, lambda: leads_to(f"{LINK}-part2") == "/dev/ashlar0p2")
        wait_until("its label", 120, lambda: leads_to("/dev/disk/by-partlabel/second") == "/dev/ashlar0p2")
        run("mkfs.ext4", "-q", "-L", "label", "-U", "12345678-1234-1234-1234-123456789abc", "/dev/ashlar0p2")
        for name in "by-label/label", "by-uuid/12345678-1234-1234-1234-123456789abc":  # udev makes one after the other
            wait_until(name, 120, lambda name=name: leads_to(f"/dev/disk/{name}") == "/dev/ashlar0p2")
        run("udevadm", "settle")
        ctl.tell(self.ctl, ctl.UNMAP, ctl.UNMAP_F, 41, 0, 0)
        wait_until("its names to go", 120, lambda: not os.path.lexists(LINK) and not os.path.lexists(f"{LINK}-part2"))
        self.map()  # the partitions are found again
        wait_until("its partitions", 120, lambda: leads_to(f"{LINK}-part1") == "/dev/ashlar0p1")
        run("udevadm", "settle")
        self.ctl.close()
        run("rmmod", "ashlar_sdc")


if __name__ == "__main__":
    unittest.main(verbosity=2)
