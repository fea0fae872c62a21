# SPDX-License-Identifier: MIT
"""In the guest: volumes of a cluster are block devices that keep what is written."""
import hashlib
import os
import subprocess
import sys

sys.dont_write_bytecode = True

import client  # noqa: E402
from client import run  # noqa: E402


MIB = 1 << 20


def digest(path):
    h = hashlib.sha256()
    with open(path, "rb") as f:
        while data := f.read(1 << 20):
            h.update(data)
    return h.hexdigest()


def make_files(top, seed):
    """A small tree with files of many sizes, some of them sparse."""
    for i, size in enumerate((0, 1, 511, 512, 4095, 4097, 65536, 1 << 20, (1 << 20) + 1, 3 << 20)):
        os.makedirs(f"{top}/{i % 3}", exist_ok=True)
        with open(f"{top}/{i % 3}/{i}", "wb") as f:
            f.write(hashlib.shake_128(seed + bytes([i])).digest(size))
    with open(f"{top}/hole", "wb") as f:
        f.truncate(30 << 20)
        f.seek(17 << 20)
        f.write(b"something")


class Data(client.Case):
    def copy_and_compare(self, dev, check):
        """A tree is on the device's file system after that was mounted anew, and the file system is whole."""
        tree = "/tmp/tree"
        make_files(tree, b"tree")
        os.makedirs("/mnt/a", exist_ok=True)
        run("mount", dev, "/mnt/a")
        run("cp", "-a", tree, "/mnt/a/copy")
        run("umount", "/mnt/a")
        with open("/proc/sys/vm/drop_caches", "w", encoding="ascii") as f:
            f.write("3")
        run(*check, dev)
        run("mount", "-o", "ro", dev, "/mnt/a")
        run("diff", "-r", "--no-dereference", tree, "/mnt/a/copy")
        run("umount", "/mnt/a")

    def test_1_a_filesystem(self):
        client.create("fs", "64MiB")
        dev = client.attach("fs")
        run("mkfs.ext4", "-q", dev)
        self.copy_and_compare(dev, ("e2fsck", "-f", "-n"))

    def test_2_it_is_there_under_another_device_and_agent(self):
        dev = client.device_of("fs")
        before = digest(dev)
        client.detach("fs")
        type(self).agent.end()
        client.unload_module()
        client.load_module()
        type(self).agent = client.Agent()
        dev = client.attach("fs")
        self.assertEqual(digest(dev), before)
        client.detach("fs")

    def test_3_random_writes_verified(self):
        client.create("rnd", "64MiB")
        dev = client.attach("rnd")
        run("fio", "--name=v", f"--filename={dev}", "--rw=randrw", "--bsrange=512-1M", "--blockalign=512",
            "--ioengine=libaio", "--iodepth=16", "--direct=1", "--verify=crc32c", "--verify_fatal=1",
            "--verify_backlog=64", "--size=64M", "--io_size=48M", "--randseed=7", "--aux-path=/tmp",
            "--allow_file_create=0")
        client.detach("rnd")

    def test_3_writes_discards_and_zeroes_side_by_side(self):
        """They overlap in space and time, with flushes, FUA and reads between them, and are held against a model. QEMU's
        server passes each on to the device as it is."""
        client.create("mixed", "32MiB")
        dev = client.attach("mixed")
        server = subprocess.Popen(["qemu-nbd", "--format=raw", "--cache=none", "--aio=native", "--discard=unmap", "--shared=2",
                                   "--persistent", "--socket=/tmp/mixed", dev])
        try:
            client.wait_until("the server", 60, lambda: os.path.exists("/tmp/mixed"))
            print(run(f"{client.BIN}/ashlar-nbd-check", "--uri", "nbd+unix:///?socket=/tmp/mixed", "--size", "32MiB",
                      "--seconds", "300" if client.LONG else "5", timeout=1500), flush=True)
        finally:
            server.terminate()
            server.wait(60)
        self.assertGreater(client.number(dev, "discards"), 0)
        client.detach("mixed")

    def test_4_xfs(self):
        client.create("xfs", "320MiB")  # less is no XFS
        dev = client.attach("xfs")
        run("mkfs.xfs", "-q", dev)
        self.copy_and_compare(dev, ("xfs_repair", "-n"))
        client.detach("xfs")

    def test_5_an_image_keeps_its_holes(self):
        """qemu-img writes it over old data; what the image has nothing in takes no space afterwards."""
        client.create("image", "32MiB")
        dev = client.attach("image")
        run("dd", "if=/dev/urandom", f"of={dev}", "bs=1M", "count=32", "oflag=direct")
        data = ((0, 3 * MIB + 4096), (10 * MIB + 65536, 6 * MIB), (31 * MIB, MIB))
        with open("/tmp/image", "wb") as f:
            f.truncate(32 * MIB)
            for at, length in data:
                f.seek(at)
                f.write(os.urandom(length))
        run("qemu-img", "convert", "-n", "-t", "none", "-f", "raw", "-O", "raw", "/tmp/image", dev)
        self.assertEqual(digest(dev), digest("/tmp/image"))
        chunks = sum((at + length + MIB - 1) // MIB - at // MIB for at, length in data)
        client.wait_until("the holes to be free", 300, lambda: client.ashlar_json(
            "volume", "show", "--volume", "image")["allocated_bytes"] == chunks * MIB)
        client.detach("image")


if __name__ == "__main__":
    client.main()
