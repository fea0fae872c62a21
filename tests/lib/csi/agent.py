# SPDX-License-Identifier: MIT
"""Stands in for the kernel client where no module can be loaded. Arguments: the host's root and the SDC's ID and GUID.

Each mapping becomes a loop device over FUSE over `ashlar nbd`, with the kernel client's entries in ROOT/sys and
ROOT/dev. So data and fencing are real. While ROOT/late exists no device appears, and while ROOT/unreadable exists
reads fail. While ROOT/deaf exists the agent misses every change. The process ends with its standard input.
"""
import contextlib
import ctypes
import errno
import os
import pathlib
import select
import shutil
import stat
import struct
import subprocess
import sys
import threading
import time

import ashlar_api
import nbd

GETATTR, OPEN, READ, WRITE, RELEASE, FSYNC, FLUSH, INIT, INTERRUPT, FALLOCATE = 3, 14, 15, 16, 18, 20, 25, 26, 36, 43
STATFS, FORGET = 17, 2
MIB = 1 << 20
ROOT, SDC_ID, GUID = pathlib.Path(sys.argv[1]), *sys.argv[2:]


class Disk:
    def __init__(self, api, system, mapping):
        volume = api.get_volume(mapping["volume_id"])
        self.mapping, self.name, self.dead = mapping, f"ashlar{mapping['volume_id']}", False
        self.file, self.sysfs = ROOT / f"{self.name}.img", ROOT / "sys/block" / self.name
        self.socket, self.volume = ROOT / f"{self.name}.sock", volume["name"]
        self.server = subprocess.Popen(["ashlar", "nbd", self.volume, "--socket", self.socket, "--guid", GUID,
                                        "--state-dir", ROOT, *["--read-only"] * mapping["read_only"]])
        (ROOT / f"{self.name}.pid").write_text(str(self.server.pid))
        self.connect()
        try:
            api.get_mapping(mapping["id"])  # if it has ended, the server may have opened the volume under the next one
        except ashlar_api.AshlarError:
            self.server.kill()
            self.server.wait()
            raise
        self.file.touch()
        self.fuse = os.open("/dev/fuse", os.O_RDWR)
        options = f"fd={self.fuse},rootmode=100000,user_id=0,group_id=0".encode()
        assert ctypes.CDLL(None).mount(b"ashlar", bytes(self.file), b"fuse", 0, options) == 0
        threading.Thread(target=self.serve, daemon=True).start()
        self.file.stat()
        self.loop = pathlib.Path(subprocess.check_output(
            ["losetup", "--find", "--show", *["--read-only"] * mapping["read_only"], self.file], text=True).strip())
        (ROOT / "dev" / self.name).symlink_to(self.loop)
        (self.sysfs / "ashlar").mkdir(parents=True)
        for name in ("dev", "size", "loop"):
            (self.sysfs / name).symlink_to(f"/sys/block/{self.loop.name}/{name}")
        for name, value in (("state", "up"), ("system", system), ("volume", volume["id"])):
            (self.sysfs / "ashlar" / name).write_text(f"{value}\n")

    def connect(self):
        while True:
            if self.server.poll() is not None:
                raise ConnectionError("ashlar nbd has ended")
            with contextlib.suppress(nbd.Error):
                handle = nbd.NBD()
                handle.connect_uri(f"nbd+unix:///{self.volume}?socket={self.socket}")
                self.nbd, self.size = handle, handle.get_size()
                return
            time.sleep(0.02)

    def answer(self, opcode, body):
        if opcode == INIT:
            return struct.pack("<4I2HI40x", 7, 31, 0, 1 << 5, 0, 0, MIB)
        if opcode == GETATTR:
            return struct.pack("<16x2Q44x2I20x", 1, self.size, stat.S_IFREG | 0o600, 1)
        if opcode == OPEN:
            return struct.pack("<QI4x", 0, 1)  # without a page cache
        if opcode == STATFS:
            return struct.pack("<40x3I28x", 4096, 255, 4096)
        if opcode == READ:
            offset, length = struct.unpack_from("<8xQI", body)
            if (ROOT / "unreadable").exists():
                raise OSError(errno.EIO, "unreadable")
            return self.nbd.pread(length, offset)
        if opcode == WRITE:
            self.nbd.pwrite(body[40:], struct.unpack_from("<8xQ", body)[0])
            return struct.pack("<I4x", len(body) - 40)
        if opcode == FALLOCATE:
            offset, length = struct.unpack_from("<8x2Q", body)
            for at in range(offset, offset + length, 32 * MIB):
                self.nbd.zero(min(32 * MIB, offset + length - at), at)
        elif opcode == FSYNC:
            if not self.mapping["read_only"]:
                self.nbd.flush()
        elif opcode not in (FLUSH, RELEASE):
            raise OSError(errno.ENOSYS, "not needed")
        return b""

    def serve(self):
        with contextlib.suppress(OSError), open(self.fuse, "r+b", buffering=0) as fuse:
            while request := fuse.read(2 * MIB):
                opcode, unique = struct.unpack_from("<4xIQ", request)
                error, reply = 0, b""
                try:
                    reply = self.answer(opcode, request[40:])
                except nbd.Error as failure:
                    error = errno.ENOSPC if failure.errnum == errno.ENOSPC else errno.EIO
                except OSError as failure:
                    error = failure.errno
                if opcode not in (INTERRUPT, FORGET):
                    fuse.write(struct.pack("<IiQ", 16 + len(reply), -error, unique) + reply)

    def resize(self):
        self.connect()
        self.file.stat()
        subprocess.run(["losetup", "--set-capacity", self.loop], check=True)

    def fail(self):
        """The loop device goes away after its last close, as the kernel client's does."""
        if not self.dead:
            self.dead = True
            (self.sysfs / "ashlar/state").write_text("dead\n")
            subprocess.run(["losetup", "--detach", self.loop], check=True)

    def remove_if_closed(self):
        with contextlib.suppress(OSError):
            if (self.sysfs / "loop/backing_file").read_text().strip() == str(self.file):
                return False
        shutil.rmtree(self.sysfs)
        (ROOT / "dev" / self.name).unlink()
        subprocess.run(["umount", "--lazy", "--no-canonicalize", self.file], check=True)
        self.server.kill()
        self.server.wait()
        return True


def follow(api, system, disks):
    mappings = {mapping["volume_id"]: mapping for mapping in api.list_mappings(sdc_id=SDC_ID)}
    if (ROOT / "deaf").exists():
        return
    for volume_id, disk in list(disks.items()):
        if disk.dead or mappings.get(volume_id, {}).get("id") != disk.mapping["id"]:
            disk.fail()
            if disk.remove_if_closed():
                del disks[volume_id]
        elif api.get_volume(volume_id)["size_bytes"] > disk.size:
            disk.resize()
    for volume_id in mappings.keys() - disks.keys():
        if not (ROOT / "late").exists():
            disks[volume_id] = Disk(api, system, mappings[volume_id])


def main():
    api = ashlar_api.Client(os.environ["ASHLAR_GATEWAY"], ca_file=os.environ.get("ASHLAR_GATEWAY_CA"),
                            api_key=os.environ["API_KEY"], timeout=5)
    system, disks = api.get_system(timeout=120)["uuid"], {}
    try:
        while not select.select([sys.stdin], [], [], 0.1)[0]:
            with contextlib.suppress(ashlar_api.AshlarError, ConnectionError):
                follow(api, system, disks)
    finally:
        for disk in disks.values():
            disk.server.kill()
        for disk in disks.values():
            disk.fail()


if __name__ == "__main__":
    main()
