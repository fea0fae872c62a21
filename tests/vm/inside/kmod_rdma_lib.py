# SPDX-License-Identifier: MIT
"""In the guest: the kernel client's RDMA module, its counters, and verified workloads for it."""
import collections
import os
import pathlib

import client

PARAMETERS = pathlib.Path("/sys/module/ashlar_rdma/parameters")
CONTROL = pathlib.Path("/sys/class/misc/ashlar-ctl")
CHECKERS = {"ext4": ("e2fsck", "-f", "-n"), "xfs": ("xfs_repair", "-n")}
MIB = 1 << 20

Path = collections.namedtuple("Path", "sds queue address transport state active sent received")


def load_transport(*parameters):
    client.run("insmod", os.path.join(os.path.dirname(client.MODULE), "ashlar_rdma.ko"), *parameters)


def unload_transport():
    client.run("rmmod", "ashlar_rdma")


def counter(name):
    return int((PARAMETERS / name).read_text())


def transferred(transport):
    """Bytes that the module has sent and received over 'rdma' or 'tcp'."""
    return int((CONTROL / f"{transport}_bytes").read_text())


def paths():
    return [Path(*line.split()) for line in (CONTROL / "paths").read_text().splitlines() if line[0] != "#"]


def active_paths():
    return [path for path in paths() if path.active == "1"]


def tcp_connections_to_servers():
    """Counts from the kernel's socket table, so it includes replication and does not rely on Ashlar."""
    established, sds_ports = "01", range(7072, 7080)
    rows = [line.split() for table in pathlib.Path("/proc/net").glob("tcp*") for line in table.read_text().splitlines()]
    return sum(row[3] == established and int(row[2].split(":")[1], 16) in sds_ports for row in rows)


def wait_healthy():
    client.wait_until("the cluster to be healthy", 60, lambda: client.ashlar_json("status")["health"] == "ok")


def fio_verify(target):
    """Writes and verifies 8 MiB with sizes on both sides of the copy threshold, the chunk size and the page size."""
    jobs = (("--bsrange=512-20k", "--io_size=1M"), ("--bsrange=4k-256k", "--io_size=4M", "--iomem_align=512"),
            ("--bs=4M", "--iodepth=2"), ("--bs=1M", "--size=2M", "--iodepth=2", "--iomem_align=512"))
    client.run("fio", f"--filename={target}", "--rw=randwrite", "--size=8M", "--ioengine=libaio", "--iodepth=48",
               "--direct=1", "--verify=crc32c", "--verify_fatal=1", "--aux-path=/tmp", "--stonewall", "--randrepeat=0",
               *(word for i, job in enumerate(jobs) for word in (f"--name=job{i}", *job)))


class FileSystem:
    """A mounted file system that remembers what its files should contain."""

    def __init__(self, dev, kind):
        self.dev, self.kind, self.top = dev, kind, pathlib.Path("/mnt", kind)
        self.files = {}
        self.top.mkdir(exist_ok=True)
        client.run(f"mkfs.{kind}", "-q", dev)
        client.run("mount", dev, str(self.top))

    def write_files(self):
        for size in (1, 4097, 70000, MIB + 1):
            path = self.top / f"file{len(self.files)}"
            self.files[path] = os.urandom(size)
            with open(path, "wb", buffering=0) as f:
                f.write(self.files[path])
                os.fsync(f.fileno())

    def verify_and_unmount(self):
        client.run("umount", self.dev)
        client.run(*CHECKERS[self.kind], self.dev)
        client.run("mount", "-o", "ro", self.dev, str(self.top))
        for path, data in self.files.items():
            assert path.read_bytes() == data, f"{path} differs from what was written"
        client.run("umount", self.dev)
