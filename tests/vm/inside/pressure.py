# SPDX-License-Identifier: MIT
"""In a guest with little memory, and disks /dev/vda and /dev/vdb: servers and client on one host. What the kernel writes to
have memory again goes through processes that need memory, too."""
import os
import random
import re
import subprocess
import sys
import time
import unittest

sys.dont_write_bytecode = True

import client  # noqa: E402
from client import run  # noqa: E402

MIB = 1 << 20
TIMES = float(os.environ.get("ASHLAR_VM_DIRTY", "0.5"))  # as much as the guest has memory; less than half is free
TREE = os.environ.get("ASHLAR_VM_TREE")  # a tar file
READ_EVERY = 8  # an emulated guest has other things to do than to compare all of it
COUNTERS = ("reads", "writes", "retries", "reconnects", "outstanding")


def setting(name, value):
    with open(f"/proc/sys/vm/{name}", "w", encoding="ascii") as f:
        f.write(str(value))


def meminfo(*names):
    """In MiB."""
    with open("/proc/meminfo", encoding="ascii") as f:
        found = dict(re.findall(r"(\w+): +(\d+) kB", f.read()))
    return sum(int(found[name]) for name in names) >> 10


def daemons():
    """Names and numbers of the processes that I/O depends on."""
    lines = subprocess.run(["ps", "-wweo", "pid,comm,args"], capture_output=True, text=True, check=True).stdout.splitlines()
    return {comm + pid: int(pid) for pid, comm, *args in map(str.split, lines[1:])
            if comm.startswith("ashlar-") and not any(arg.startswith("--report-exit") for arg in args)}


def read_from_disk(pids):
    """How often each process in the way of I/O waited for a page of its own to be read."""
    faults = {}
    for name, pid in pids.items():
        if "mdm" in name:
            continue
        with open(f"/proc/{pid}/stat", encoding="ascii") as f:
            faults[name] = int(f.read().rsplit(")", 1)[1].split()[9])
    return faults


class Pressure(client.Case):
    cluster_options = ("--mdm", "1", "--sds", "2")

    @classmethod
    def setUpClass(cls):
        for sds, disk in (("sds1", "/dev/vda"), ("sds2", "/dev/vdb")):
            os.makedirs(f"/tmp/dc/{sds}")
            os.symlink(disk, f"/tmp/dc/{sds}/dev1.img")
            os.symlink(f"{client.OUT}/{sds}.log", f"/tmp/dc/{sds}/log")
        super().setUpClass()
        # The kernel begins to write late, and slows nobody down before nearly all memory is dirty.
        setting("dirty_ratio", 95)
        setting("dirty_background_ratio", 90)

    def mount_new(self, name, mib):
        client.create(name, f"{mib}MiB")
        dev = client.attach(name)
        os.makedirs("/mnt/v", exist_ok=True)
        run("mkfs.ext4", "-q", dev)
        run("mount", dev, "/mnt/v")
        return dev

    def test_1_daemons_keep_their_memory(self):
        found = daemons()
        self.assertEqual(len(found), 4, found)
        for name, pid in found.items():
            with open(f"/proc/{pid}/status", encoding="ascii") as f:
                locked = int(re.search(r"VmLck:\s+(\d+)", f.read()).group(1))
            with open(f"/proc/{pid}/oom_score_adj", encoding="ascii") as f:
                score = int(f.read())
            self.assertGreater(locked, 4096, name)
            self.assertLessEqual(score, -900, name)
            for thread in os.listdir(f"/proc/{pid}/task"):
                with open(f"/proc/{pid}/task/{thread}/stat", encoding="ascii") as f:
                    flags = int(f.read().rsplit(")", 1)[1].split()[6])
                self.assertTrue(flags & 0x80000, f"{name}: thread {thread} may wait for I/O")  # PF_MEMALLOC_NOIO

    def test_2_more_dirty_data_than_there_is_room(self):
        size = int(TIMES * meminfo("MemTotal"))
        pattern = random.Random(1).randbytes(MIB)
        dev = self.mount_new("v", size + size // 8 + 64)
        before, faults = daemons(), read_from_disk(daemons())

        def block(number):
            """1 MiB that is nowhere else in the file."""
            return pattern[number:] + pattern[:number]
        begun, most, least = time.monotonic(), 0, meminfo("MemFree")
        with open("/mnt/v/file", "wb", buffering=0) as f:
            for i in range(size):
                self.assertEqual(f.write(block(i)), MIB)
                if i % 16 == 0:
                    client.note(f"MiB={i}", *(f"{n}={client.number(dev, n)}" for n in COUNTERS))
                    most, least = max(most, meminfo("Dirty", "Writeback")), min(least, meminfo("MemFree"))
            written = time.monotonic()
            os.fsync(f.fileno())
        synced = time.monotonic()
        run("umount", "/mnt/v", timeout=600)
        run("mount", "-o", "ro", dev, "/mnt/v")
        with open("/mnt/v/file", "rb", buffering=0) as f:
            for i in range(0, size, READ_EVERY):
                self.assertEqual(os.pread(f.fileno(), MIB, i * MIB), block(i), f"MiB {i}")
        run("umount", "/mnt/v")
        print(f"\n{size} MiB in a guest of {meminfo('MemTotal')}: written in {written - begun:.0f} s, on disk {synced - written:.0f} s "
              f"later, an eighth read in {time.monotonic() - synced:.0f} s; at most {most} MiB dirty, at least {least} free;",
              *(f"{n}={client.number(dev, n)}" for n in COUNTERS), flush=True)
        self.assertEqual(daemons(), before)
        self.assertEqual(read_from_disk(before), faults)
        client.detach("v")

    @unittest.skipUnless(TREE, "no tree was given")
    def test_3_a_large_tree(self):
        dev = self.mount_new("tree", 3 * os.path.getsize(TREE) // 2 // MIB + 64)
        begun = time.monotonic()
        run("tar", "-C", "/mnt/v", "-xf", TREE, timeout=7200)
        run("umount", "/mnt/v", timeout=3600)
        run("mount", "-o", "ro", dev, "/mnt/v")
        copied = time.monotonic()
        self.assertEqual(run("tar", "-C", "/mnt/v", "--compare", "-f", TREE, timeout=7200), "")
        print(f"\n{os.path.getsize(TREE) // MIB} MiB of files copied in {copied - begun:.0f} s, compared in "
              f"{time.monotonic() - copied:.0f} s", flush=True)
        run("umount", "/mnt/v")
        run("e2fsck", "-f", "-n", dev, timeout=3600)
        client.detach("tree")


if __name__ == "__main__":
    client.main()
