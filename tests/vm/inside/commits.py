# SPDX-License-Identifier: MIT
"""In the guest: the flush requests and device flushes of a commit, on three SDSs with six write-back disks."""
import os
import pathlib
import shutil
import statistics
import sys
import uuid

sys.dont_write_bytecode = True

import client  # noqa: E402
from client import ashlar, run, wait_until  # noqa: E402
from semantics import MIB, Direct  # noqa: E402

BLOCK = 4096
CHUNKS = 24
STAT_FLUSHES = 15


def new_disk(sds, number):
    """Returns its file of statistics."""
    os.makedirs(f"/tmp/dc/sds{sds}", exist_ok=True)
    run("truncate", "-s", "256M", f"/tmp/disk{sds}{number}")
    disk = run("losetup", "--find", "--show", f"/tmp/disk{sds}{number}").strip()
    os.symlink(disk, f"/tmp/dc/sds{sds}/dev{number}.img")
    return pathlib.Path("/sys/block", os.path.basename(disk), "stat")


class Commits(client.Case):
    cluster_options = ("--mdm", "1", "--sds", "3", "--devices", "2", "--device-size", "256MiB")

    @classmethod
    def setUpClass(cls):
        run("modprobe", "loop")
        shutil.rmtree("/tmp/dc", ignore_errors=True)
        cls.stats = [new_disk(sds, number) for sds in (1, 2, 3) for number in (1, 2)]
        super().setUpClass()

    def attach(self, name):
        client.create(name, f"{CHUNKS}MiB")
        dev = client.attach(name)
        self.addCleanup(client.detach, name)
        return dev, self.enterContext(Direct(dev))

    def device_flushes(self):
        return sum(int(stat.read_text(encoding="ascii").split()[STAT_FLUSHES]) for stat in self.stats)

    def commit(self, dev, disk, writes=2):
        """Returns the flush requests to SDSs, and the device flushes."""
        for block in range(writes):
            disk.write(block * BLOCK, bytes(BLOCK))
        requests, flushes = client.number(dev, "flush_requests"), self.device_flushes()
        os.fsync(disk.fd)
        return client.number(dev, "flush_requests") - requests, self.device_flushes() - flushes

    def test_a_commit_reaches_only_its_own_primary_and_disks(self):
        database, (_, busy) = self.attach("database"), self.attach("busy")

        def beside_busy():
            counts = []
            for _ in range(15):
                for chunk in range(CHUNKS):
                    busy.write(chunk * MIB, b"b" * BLOCK)
                counts.append(self.commit(*database))
            print("requests and device flushes per commit:", counts, flush=True)
            # The first flush is full, and the kernel also counts label writes that fall into a commit.
            return tuple(statistics.median(column) for column in zip(*counts))

        self.assertEqual(beside_busy(), (1, 2))
        self.assertEqual([self.commit(*database, writes=1)[0] for _ in range(4)], [1, 1, 0, 0])

        ashlar("sdc", "add", "other", "--guid", str(uuid.uuid4()))
        ashlar("volume", "map", "database", "other", "--shared")
        wait_until("flushes of all PGs", 60, lambda: self.commit(*database)[0] == 3)
        self.assertEqual(beside_busy(), (3, 2))

        # The agent reports an exclusive mapping again only if it has confirmed the sharing.
        ashlar("volume", "unmap", "database", "other")
        ashlar("mapping", "set", "database", "sdc1", "--exclusive")
        wait_until("flushes of the written PG", 60, lambda: self.commit(*database)[0] == 1)


if __name__ == "__main__":
    client.main()
