# SPDX-License-Identifier: MIT
"""In the guest: what a device promises beside reading and writing: flush and FUA, discard, zeroes, its size, read-only
mappings, limits, and memory that changes while it is sent."""
import ctypes
import fcntl
import mmap
import os
import random
import struct
import sys
import threading
import unittest

sys.dont_write_bytecode = True

import client  # noqa: E402
import limits  # noqa: E402
from client import refuses, run, wait_until  # noqa: E402

BLKDISCARD, BLKZEROOUT, BLKROSET, BLKROGET = 0x1277, 0x127F, 0x125D, 0x125E
KEEP_SIZE, PUNCH_HOLE, ZERO_RANGE = 1, 2, 16
MIB = 1 << 20
libc = ctypes.CDLL(None, use_errno=True)


def fallocate(fd, mode, offset, length):
    if libc.fallocate(fd, mode | KEEP_SIZE, ctypes.c_long(offset), ctypes.c_long(length)):
        raise OSError(ctypes.get_errno(), "fallocate")


class Direct:
    """A device opened with O_DIRECT, and memory that it can be read into."""

    def __init__(self, path, flags=os.O_RDWR):
        self.fd = os.open(path, flags | os.O_DIRECT)
        self.size = os.lseek(self.fd, 0, os.SEEK_END)

    def read(self, offset, length):
        buf = mmap.mmap(-1, length)
        at = 0
        while at < length:
            at += os.preadv(self.fd, [memoryview(buf)[at:]], offset + at)
        return bytes(buf)

    def write(self, offset, data):
        buf = mmap.mmap(-1, len(data))
        buf[:] = data
        at = 0
        while at < len(data):
            at += os.pwritev(self.fd, [memoryview(buf)[at:]], offset + at)

    def zero(self, cmd, offset, length):
        fcntl.ioctl(self.fd, cmd, struct.pack("QQ", offset, length))

    def __enter__(self):
        return self

    def __exit__(self, *_):
        os.close(self.fd)


def allocated(volume):
    return client.ashlar_json("volume", "show", "--volume", volume)["allocated_bytes"]


class Semantics(limits.Limits, client.Case):
    def test_it_says_what_it_is(self):
        client.create("id", "64MiB")
        dev = client.attach("id")
        queue = f"/sys/block/{dev[5:]}/queue"

        def of(name):
            with open(f"{queue}/{name}", encoding="ascii") as f:
                return f.read().strip()
        self.assertEqual([of(n) for n in ("logical_block_size", "physical_block_size", "minimum_io_size",
                                          "optimal_io_size", "discard_granularity", "write_cache", "fua", "rotational",
                                          "stable_writes")],
                         ["512", "4096", "4096", str(MIB), str(MIB), "write back", "1", "0", "1"])
        self.assertEqual([of("discard_max_bytes"), of("write_zeroes_max_bytes")], [str(1024 * MIB)] * 2)
        shown = client.ashlar_json("volume", "show", "--volume", "id")
        self.assertEqual(client.attr(dev, "volume"), str(int(shown["id"])))
        self.assertEqual((client.attr(dev, "state"), client.attr(dev, "name")), ("up", "id"))
        client.ashlar("volume", "rename", "--volume", "id", "--name", "other")
        wait_until("its new name", 30, lambda: client.attr(dev, "name") == "other")
        self.assertIn(" other ", run(f"{client.BIN}/ashlar-sdc", "list"))
        client.detach("other")

    def test_discards_and_zeroes_at_any_place(self):
        rng = random.Random(3)
        client.create("zero", "16MiB")
        with Direct(client.attach("zero")) as d:
            model = bytearray(rng.randbytes(d.size))
            d.write(0, model)
            for _ in range(60):
                offset = 512 * rng.randrange(d.size // 512)
                length = 512 * rng.choice((1, rng.randrange(1, 17), rng.randrange(1, 8193)))
                length = min(length, d.size - offset)
                how = rng.randrange(5)
                if how == 0:
                    d.zero(BLKDISCARD, offset, length)
                elif how == 1:
                    d.zero(BLKZEROOUT, offset, length)
                elif how in (2, 3):
                    fallocate(d.fd, PUNCH_HOLE if how == 2 else ZERO_RANGE, offset, length)
                data = rng.randbytes(length) if how == 4 else bytes(length)
                if how == 4:
                    d.write(offset, data)
                model[offset:offset + length] = data
                lo = max(0, offset - 8192)
                hi = min(d.size, offset + length + 8192)
                self.assertEqual(d.read(lo, hi - lo), model[lo:hi], f"kind {how}, {offset}+{length}")
            self.assertEqual(d.read(0, d.size), model)
        client.detach("zero")

    def test_what_frees_space_and_what_does_not(self):
        client.create("thin", "16MiB")
        with Direct(client.attach("thin")) as d:
            d.write(0, random.Random(4).randbytes(d.size))
            wait_until("all of it allocated", 300, lambda: allocated("thin") >= d.size)
            d.zero(BLKZEROOUT, 0, d.size)  # asks to keep it
            fallocate(d.fd, ZERO_RANGE, 0, d.size)
            self.assertEqual(d.read(0, d.size), bytes(d.size))
            fallocate(d.fd, PUNCH_HOLE, 0, 4 * MIB)
            wait_until("a quarter freed, no more", 300, lambda: allocated("thin") == 12 * MIB)
            d.zero(BLKDISCARD, 512, d.size - 1024)
            self.assertEqual(d.read(0, d.size), bytes(d.size))
            d.zero(BLKDISCARD, 0, d.size)
            wait_until("nothing allocated", 300, lambda: allocated("thin") == 0)
        client.detach("thin")

    def test_flush_reaches_the_servers_and_fua_is_passed_on(self):
        client.create("flush", "16MiB")
        dev = client.attach("flush")
        with Direct(dev) as d:
            flushes, fua = client.number(dev, "flushes"), client.number(dev, "fua_writes")
            d.write(0, bytes(4096))
            self.assertEqual((client.number(dev, "flushes"), client.number(dev, "fua_writes")), (flushes, fua))
            os.fsync(d.fd)
            self.assertEqual(client.number(dev, "flushes"), flushes + 1)
            with Direct(dev, os.O_RDWR | os.O_DSYNC) as s:
                s.write(0, bytes(4096))
            self.assertEqual(client.number(dev, "fua_writes"), fua + 1)
            d.write(0, bytes(4096))
            d.write(0, bytes(4096))  # of two writes, one has no FUA
            self.cluster.control("pause", "sds")
            waits = threading.Thread(target=os.fsync, args=(d.fd,))
            waits.start()
            wait_until("a flush to be under way", 30, lambda: client.number(dev, "outstanding") == 1)
            self.cluster.control("resume", "sds")
            waits.join(300)
            self.assertFalse(waits.is_alive())
        client.detach("flush")

    @unittest.skipIf(os.cpu_count() == 1, "on one processor nobody writes while the kernel sends")
    def test_memory_that_changes_while_it_is_sent(self):
        client.create("shaky", "16MiB")
        dev = client.attach("shaky")
        buf = mmap.mmap(-1, MIB)
        stop = threading.Event()

        def scribble():
            rng = random.Random(5)
            while not stop.is_set():
                at = 64 * rng.randrange(MIB // 64)
                buf[at:at + 64] = rng.randbytes(64)
        with Direct(dev) as d:
            d.write(0, bytes(MIB))
            scribbler = threading.Thread(target=scribble)
            scribbler.start()
            try:
                # After one mismatch, all reads use private memory.
                for what, io, times in (("writes", os.pwritev, 9), ("reads", os.preadv, 1)):
                    goal = client.number(dev, "page_mismatches") + times
                    wait_until(f"spoilt {what}", 90, lambda io=io, goal=goal: io(d.fd, [buf], 0) == MIB
                               and client.number(dev, "page_mismatches") >= goal)
                self.assertEqual(client.number(dev, "checksum_errors"), 0)
            finally:
                stop.set()
                scribbler.join()
            self.assertEqual(d.read(0, MIB), d.read(0, MIB))
        client.detach("shaky")

    def test_resize_while_mounted(self):
        client.create("grow", "32MiB")
        dev = client.attach("grow")
        os.makedirs("/mnt/g", exist_ok=True)
        run("mkfs.ext4", "-q", dev)
        run("mount", dev, "/mnt/g")
        with open("/mnt/g/file", "wb") as f:
            f.write(b"x" * MIB)
        before = os.statvfs("/mnt/g").f_blocks
        refuses(f"{client.BIN}/ashlar", "volume", "resize", "--volume", "grow", "--size", "16MiB")
        client.ashlar("volume", "resize", "--volume", "grow", "--size", "96MiB")
        wait_until("the new size", 30, lambda: run("blockdev", "--getsize64", dev).strip() == str(96 * MIB))
        run("resize2fs", dev)
        self.assertGreater(os.statvfs("/mnt/g").f_blocks, 2 * before)
        with open("/mnt/g/more", "wb") as f:
            f.write(b"y" * (40 * MIB))
        run("umount", "/mnt/g")
        run("e2fsck", "-f", "-n", dev)
        client.detach("grow")

    def test_read_only_mapping(self):
        client.create("ro", "16MiB")
        with Direct(client.attach("ro")) as d:
            d.write(MIB, b"kept" * 1024)
        client.detach("ro")
        dev = client.attach("ro", "--read-only")
        with self.assertRaises(OSError) as e:
            os.open(dev, os.O_RDWR)
        self.assertEqual(e.exception.errno, 30)  # EROFS
        with Direct(dev, os.O_RDONLY) as d:
            self.assertEqual(d.read(MIB, 4096), b"kept" * 1024)
            fcntl.ioctl(d.fd, BLKROSET, struct.pack("i", 0))  # has no effect: the mapping decides
            with self.assertRaises(OSError):
                os.open(dev, os.O_RDWR)
        client.detach("ro")

    def test_setro_fails_writes_but_not_opens(self):
        client.create("setro", "16MiB")
        dev = client.attach("setro")
        run("blockdev", "--setro", dev)
        with Direct(dev) as d:
            self.assertRaises(PermissionError, d.write, 0, b"x" * 4096)
            self.assertEqual(d.read(0, 4096), bytes(4096))
            run("blockdev", "--setrw", dev)
            d.write(0, b"x" * 4096)
            self.assertEqual(d.read(0, 4096), b"x" * 4096)
        client.detach("setro")


if __name__ == "__main__":
    client.main()
