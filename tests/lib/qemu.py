# SPDX-License-Identifier: MIT
"""QEMU with vhost-user-blk disks: its monitor, live migration, and a driver that needs no guest."""
import contextlib
import json
import mmap
import select
import socket
import struct
import subprocess
import threading

from lib import vhost
from lib.wait import wait_until

# With TCG, QEMU 7.2 loses guest stores in a live migration if the RAM size is a multiple of 256 KiB.
MIGRATABLE_RAM_KIB = 256 * 1024 + 8


def connect(path):
    def attempt():
        with socket.socket(socket.AF_UNIX) as s:
            s.settimeout(180)
            return None if s.connect_ex(str(path)) else s.makefile("rw")
    return wait_until(f"QEMU's socket {path}", 30, attempt)


class Qemu:
    """Disk N is in PCI slot 4 + N. The process ends with the cluster."""

    def __init__(self, cluster, directory, sockets, *options, kib=16 * 1024, queues=2, incoming=False):
        self.dir = directory
        directory.mkdir()
        self.migration = f"unix:{directory}/migration"
        argv = ["qemu-system-x86_64", "-accel", "tcg,thread=single", "-nodefaults", "-display", "none", "-m", f"{kib}k",
                "-object", f"memory-backend-file,id=ram,size={kib}k,mem-path={directory}/ram,share=on",
                "-machine", "pc,memory-backend=ram", "-qmp", f"unix:{directory}/qmp,server=on,wait=off", *options]
        for i, path in enumerate(sockets):
            argv += ["-chardev", f"socket,id=disk{i},path={path},reconnect=1",
                     "-device", f"vhost-user-blk-pci,chardev=disk{i},addr={4 + i},num-queues={queues}"]
        if incoming:
            argv += ["-incoming", self.migration]
        with open(directory / "log", "wb") as log:
            self.proc = subprocess.Popen(argv, stdout=log, stderr=log)
        cluster.servers.append(self)
        self.monitor = connect(directory / "qmp")
        self.monitor.readline()
        self.qmp("qmp_capabilities")

    def qmp(self, command, **arguments):
        arguments = {key.replace("_", "-"): value for key, value in arguments.items()}
        print(json.dumps({"execute": command, "arguments": arguments}), file=self.monitor, flush=True)
        while "event" in (reply := json.loads(self.monitor.readline())):
            pass
        assert "return" in reply, reply
        return reply["return"]

    def migrate(self, target, **parameters):
        def finished():
            status = self.qmp("query-migrate").get("status")
            assert status != "failed", (self.dir / "log").read_text()
            return status == "completed"
        self.qmp("migrate-set-parameters", **parameters)
        self.qmp("migrate", uri=target.migration)
        wait_until("the migration", 180, finished)
        wait_until("the target to run", 60, lambda: target.qmp("query-status")["running"])

    def end(self):
        self.proc.terminate()
        self.proc.wait(60)
        (self.dir / "ram").unlink()


class Machine(vhost.Driver):
    """QEMU whose firmware only halts. The test drives the disk's legacy registers through the qtest protocol."""
    BAR = 0xc000
    FEATURES, RING_PAGE, SELECT, NOTIFY = BAR + 4, BAR + 8, BAR + 14, BAR + 16
    STATUS, ISR, CAPACITY = BAR + 18, BAR + 19, BAR + 20

    def __init__(self, cluster, directory, path):
        self.cluster = cluster
        self.launch(directory, path)
        super().__init__(self.ram, 2)
        for register, value in ((0x10, self.BAR), (0x04, 0x5)):  # I/O space and bus mastering
            self.io("outl", 0xcf8, 0x80000000 | 4 << 11 | register)
            self.io("outl", 0xcfc, value)
        self.io("outb", self.STATUS, 3)
        self.io("outl", self.FEATURES, vhost.F_FLUSH | vhost.F_MQ | vhost.F_INDIRECT)
        for queue in range(self.queues):
            self.io("outw", self.SELECT, queue)
            self.io("outl", self.RING_PAGE, self.ring(queue)[0] // vhost.PAGE)
        self.io("outb", self.STATUS, 7)

    def launch(self, directory, path, incoming=False):
        firmware = directory.parent / "halt.bin"
        firmware.write_bytes(b"\xf4" * 65536)
        self.qemu = Qemu(self.cluster, directory, [path], "-bios", firmware, "-qtest-log", "/dev/null",
                         "-qtest", f"unix:{directory}/qtest,server=on,wait=off", incoming=incoming)
        self.qtest = connect(directory / "qtest")
        with open(directory / "ram", "r+b") as file:
            self.ram = mmap.mmap(file.fileno(), 0)

    def io(self, *words):
        print(*words, file=self.qtest, flush=True)
        reply = self.qtest.readline().split()
        assert reply[0] == "OK", reply
        return int(reply[1], 0) if reply[1:] else None

    def kick(self, queue):
        self.io("outw", self.NOTIFY, queue)

    def size(self):
        return 512 * self.io("inl", self.CAPACITY)

    def migrate(self, directory, path):
        """QEMU does not track this process's stores to `ram`, so make none meanwhile."""
        source = self.qemu
        self.launch(directory, path, incoming=True)
        source.migrate(self.qemu, downtime_limit=1)
        source.end()


class Tap:
    """Relays one vhost-user connection. `edit(request, payload)` returns the payload to pass to the server."""

    def __init__(self, path, server_path, edit):
        self.path, self.edit = path, edit
        self.listener = socket.create_server(str(path), family=socket.AF_UNIX)
        self.server = socket.socket(socket.AF_UNIX)
        self.server.connect(server_path)
        threading.Thread(target=self.relay, daemon=True).start()

    def relay(self):
        with self.listener, self.server, self.listener.accept()[0] as client, contextlib.suppress(ConnectionError):
            while True:
                source = select.select([client, self.server], [], [])[0][0]
                header, fds, _, _ = socket.recv_fds(source, 12, 8)
                if not header:
                    return
                request, _, size = struct.unpack("<III", header)
                payload = source.recv(size, socket.MSG_WAITALL) if size else b""
                if source is client:
                    payload = self.edit(request, payload)
                socket.send_fds(self.server if source is client else client, [header + payload], fds)
                for fd in fds:
                    socket.close(fd)
