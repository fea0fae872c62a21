# SPDX-License-Identifier: MIT
"""A modelled hard disk in memory, which serves one request at a time with a fixed delay. Needs root.

It is a loop device over a FUSE file that a process serves. Unlike nbdkit's delay filter, it can change its speed
while in use, and withhold a single request.
"""
import contextlib
import ctypes
import errno
import os
import pathlib
import select
import struct
import subprocess
import sys
import time

MIB = 1 << 20
# From linux/fuse.h, protocol 7.31.
GETATTR, OPEN, READ, WRITE, RELEASE, FSYNC, FLUSH, INIT = 3, 14, 15, 16, 18, 20, 25, 26
UNANSWERED = (2, 36, 42)  # FORGET, INTERRUPT, BATCH_FORGET
ASYNC_READ, BIG_WRITES, ASYNC_DIO, MAX_PAGES = 1, 1 << 5, 1 << 15, 1 << 22
REQUEST, REPLY, TRANSFER = struct.Struct("=4xIQ24x"), struct.Struct("=IiQ"), struct.Struct("=8xQI20x")
QUEUE_DEPTH = 1024
LIBC = ctypes.CDLL(None, use_errno=True)


class HardDisk:
    """`path` becomes a link to the device. Flushes wait for their turn, but take no time."""

    def __init__(self, stack: contextlib.ExitStack, path: pathlib.Path, size: int, media: str = "hdd") -> None:
        mount = path.with_suffix(".fuse")
        mount.parent.mkdir(parents=True, exist_ok=True)
        mount.touch()
        with open("/dev/fuse", "r+b", buffering=0) as fuse:
            options = f"fd={fuse.fileno()},rootmode=100000,user_id=0,group_id=0"
            if LIBC.mount(b"hard-disk", bytes(mount), b"fuse", ctypes.c_ulong(0), options.encode()):
                raise OSError(ctypes.get_errno(), f"cannot mount {mount}")
            # In a session of its own, like the daemons, it gets its share of a busy CPU.
            self.server = stack.enter_context(subprocess.Popen(
                [sys.executable, "-IS", __file__, str(fuse.fileno()), str(size)], pass_fds=[fuse.fileno()],
                stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, start_new_session=True))
        try:
            loop = subprocess.check_output(["losetup", "--find", "--show", "--direct-io=on", mount], text=True).strip()
        finally:
            subprocess.run(["umount", "--lazy", mount], check=True)
        stack.callback(subprocess.run, ["losetup", "--detach", loop], check=True)
        rotational = "1" if media == "hdd" else "0"
        for name, value in ("rotational", rotational), ("nomerges", "2"):  # the delay ignores a request's size
            setting = pathlib.Path("/sys/block", os.path.basename(loop), "queue", name)
            stack.callback(setting.write_text, setting.read_text())
            setting.write_text(value)
        path.symlink_to(loop)
        stack.callback(path.unlink, missing_ok=True)

    def set(self, delay_ms: int, withhold: int = 0) -> int:
        """The next `withhold` reads and writes complete only at the next call, which returns their number."""
        print(delay_ms, withhold, file=self.server.stdin, flush=True)
        return int(self.server.stdout.readline())

    def hang(self) -> None:
        self.set(0, withhold=QUEUE_DEPTH)


class Server:
    def __init__(self, fuse: int, size: int) -> None:
        self.fuse, self.size, self.delay_ms, self.to_withhold = fuse, size, 0, 0
        self.withheld: list[bytes] = []
        self.free_at = 0.0  # late wake-ups must not add up while requests are queued
        self.data = os.memfd_create("disk")
        os.ftruncate(self.data, size)

    def serve(self) -> None:
        """Ends with its standard input, or when the loop device has let go of the file."""
        buffer = memoryview(bytearray(2 * MIB))
        try:
            while True:
                if sys.stdin not in self.readable():
                    self.receive(bytes(buffer[:os.readv(self.fuse, [buffer])]))
                elif line := sys.stdin.readline():
                    self.configure(*map(int, line.split()))
                else:
                    return
        except OSError as error:
            if error.errno not in (errno.ENODEV, errno.ECONNABORTED, errno.ENOENT):
                raise

    def readable(self) -> list[object]:
        ready: list[object] = select.select([sys.stdin, self.fuse], [], [], 0)[0]
        if not ready:
            ready = select.select([sys.stdin, self.fuse], [], [])[0]
            self.free_at = time.monotonic()
        return ready

    def configure(self, delay_ms: int, withhold: int) -> None:
        self.delay_ms, self.to_withhold, self.free_at = delay_ms, withhold, time.monotonic()
        print(len(self.withheld), flush=True)
        while self.withheld:
            self.answer(self.withheld.pop(0))

    def receive(self, request: bytes) -> None:
        opcode, _ = REQUEST.unpack_from(request)
        if opcode in (READ, WRITE):
            if len(self.withheld) < self.to_withhold:
                self.withheld.append(request)
                return
            if self.delay_ms:
                self.free_at += self.delay_ms / 1000
                time.sleep(max(0.0, self.free_at - time.monotonic()))
        if opcode not in UNANSWERED:
            self.answer(request)

    def answer(self, request: bytes) -> None:
        opcode, unique = REQUEST.unpack_from(request)
        result = self.execute(opcode, memoryview(request)[REQUEST.size:])
        status, body = (-errno.ENOSYS, b"") if result is None else (0, result)
        os.writev(self.fuse, [REPLY.pack(REPLY.size + len(body), status, unique), body])

    def execute(self, opcode: int, body: memoryview) -> bytes | None:
        """Without STATFS the loop device offers no discards, so the SDS believes that it rotates."""
        if opcode in (READ, WRITE):
            offset, length = TRANSFER.unpack_from(body)
            if opcode == READ:
                return os.pread(self.data, length, offset)
            return struct.pack("=I4x", os.pwrite(self.data, body[TRANSFER.size:], offset))
        if opcode == INIT:
            return struct.pack("=II4xIHHI4xH34x", 7, 31, ASYNC_READ | BIG_WRITES | ASYNC_DIO | MAX_PAGES,
                               QUEUE_DEPTH, QUEUE_DEPTH, MIB, MIB // 4096)
        if opcode == GETATTR:
            valid_s, inode, mode, links = 86400, 1, 0o100600, 1
            return struct.pack("=Q8xQQ44xII20x", valid_s, inode, self.size, mode, links)
        return {OPEN: bytes(16), RELEASE: b"", FSYNC: b"", FLUSH: b""}.get(opcode)


if __name__ == "__main__":
    Server(*map(int, sys.argv[1:])).serve()
