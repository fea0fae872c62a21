# SPDX-License-Identifier: MIT
"""`ashlar vhost` as a child process, a virtio-blk driver, and a minimal vhost-user hypervisor."""
import collections
import mmap
import os
import pathlib
import select
import shutil
import socket
import struct
import subprocess
import uuid

from lib.wait import wait_until

PAGE = 4096
READ, WRITE, FLUSH, GET_ID, DISCARD, WRITE_ZEROES = 0, 1, 4, 8, 11, 13
OK, IOERR, UNSUPP = 0, 1, 2
NEXT, WRITABLE, INDIRECT = 1, 2, 4
F_RO, F_FLUSH, F_MQ, F_LOG_ALL, F_INDIRECT, F_PROTOCOL, F_VERSION_1 = (1 << bit for bit in (5, 9, 12, 26, 28, 30, 32))
GET_FEATURES, SET_FEATURES, SET_MEM_TABLE, SET_VRING_NUM, SET_VRING_ADDR, SET_VRING_BASE = 1, 2, 5, 8, 9, 10
GET_VRING_BASE, SET_VRING_KICK, SET_VRING_CALL, GET_PROTOCOL_FEATURES, SET_PROTOCOL_FEATURES = 11, 12, 13, 15, 16
SET_VRING_ENABLE, GET_CONFIG, GET_INFLIGHT_FD, SET_INFLIGHT_FD, ADD_MEM_REG, REM_MEM_REG = 18, 24, 31, 32, 37, 38
SET_CONFIG, F_ANY_LAYOUT, F_EVENT_IDX, NO_FD = 25, 1 << 27, 1 << 29, 1 << 8
RING = 128


def add_host(cluster, name):
    """Registers an SDC for Server(cluster, name, ..., sdc=...), with a join token if the cluster is secure."""
    guid = str(uuid.uuid4())
    cluster.ashlar("sdc", "add", name, "--guid", guid)
    if cluster.ashlar("security", "status")["mode"] != "open":
        token = pathlib.Path(cluster.logs, name, "join-token")
        shutil.rmtree(token.parent, ignore_errors=True)
        token.parent.mkdir()
        token.touch(mode=0o600)
        token.write_text(cluster.ashlar("token", "create", "--kind", "sdc", "--name", name)["token"])
    return {"ASHLAR_SDC_NAME": name, "ASHLAR_SDC_GUID": guid, "ASHLAR_CREDENTIALS": ""}


class Server:
    """Serves each volume on its own socket. `sdc` comes from add_host(); by default it is the cluster's own client.

    `sockets` names them, in place of the volumes.
    """

    def __init__(self, cluster, name, volumes, *options, sdc=None, sockets=()):
        self.dir = os.path.join(cluster.logs, name)
        os.makedirs(self.dir, exist_ok=True)
        self.path = os.path.join(cluster.logs, f"{name}.log")
        where = [f"--socket={self.socket(each)}" for each in sockets] or ["--socket-dir", self.dir]
        self.argv = [f"{cluster.bin}/ashlar", "vhost", *volumes, *where, "--state-dir", self.dir, *options]
        self.env = cluster.env | (sdc or {})
        self.proc = None
        cluster.servers.append(self)
        self.start()

    def start(self):
        with open(self.path, "ab") as log:
            before = log.tell()
            self.proc = subprocess.Popen(self.argv, env=self.env, stdout=log, stderr=log)

        def ready():
            assert self.proc.poll() is None, self.log()
            return "event=vhost_ready" in self.log()[before:]
        wait_until("ashlar vhost", 30, ready)

    def socket(self, volume):
        return os.path.join(self.dir, f"{volume}.sock")

    def log(self):
        with open(self.path, encoding="latin-1") as f:
            return f.read()

    def wait_log(self, text, count=1):
        wait_until(f"{count} times {text!r} in {self.path}", 30, lambda: self.log().count(text) >= count)

    def kill(self):
        self.proc.kill()
        self.proc.wait(60)

    def end(self):
        self.proc.terminate()
        return self.proc.wait(60)


Request = collections.namedtuple("Request", "queue head status buffers")


class Driver:
    """The guest's side of split rings, in `self.ram`. Subclasses provide kick(queue)."""
    RINGS_AT, HEAP_AT = 1 << 20, 2 << 20

    def __init__(self, ram, queues):
        self.ram, self.queues = ram, queues
        self.clear()

    def clear(self):
        self.ram[self.RINGS_AT:self.HEAP_AT] = bytes(self.HEAP_AT - self.RINGS_AT)
        self.heap = self.HEAP_AT
        self.avail, self.seen = [0] * self.queues, [0] * self.queues
        self.free = [list(range(RING)) for _ in range(self.queues)]
        self.flying, self.results = {}, {}

    def ring(self, queue):
        """Addresses of the descriptors and the available and used rings, in the legacy layout."""
        base = self.RINGS_AT + queue * 2 * PAGE
        return base, base + 16 * RING, base + PAGE

    def allocate(self, data):
        """Fresh pages that hold `data`. The heap wraps around, so old requests must be finished by then."""
        size = -(-len(data) // PAGE) * PAGE
        at = self.heap if self.heap + size <= len(self.ram) else self.HEAP_AT
        self.heap = at + size
        self.ram[at:at + len(data)] = data
        return at

    def descriptor(self, queue, index, address, length, flags, following=0):
        struct.pack_into("<QIHH", self.ram, self.ring(queue)[0] + 16 * index, address, length, flags, following)

    def offer(self, queue, head):
        avail = self.ring(queue)[1]
        struct.pack_into("<H", self.ram, avail + 4 + 2 * (self.avail[queue] % RING), head)
        self.avail[queue] = (self.avail[queue] + 1) & 0xffff
        with memoryview(self.ram) as view:
            view.cast("H")[avail // 2 + 1] = self.avail[queue]  # one store
        self.kick(queue)

    def submit(self, kind, offset=0, data=b"", length=0, queue=0, segment=None):
        """Sends `data` and offers room for `length` bytes, in separate buffers of `segment` bytes."""
        def buffers(content, flags):
            step = segment or max(len(content), 1)
            pieces = [content[at:at + step] for at in range(0, len(content), step)]
            return [(self.allocate(piece), len(piece), flags) for piece in pieces[::-1]][::-1]  # never adjacent
        header = self.allocate(struct.pack("<IIQ", kind, 0, offset // 512) + b"\xff")
        room = buffers(b"\xee" * length, WRITABLE)
        chain = [(header, 16, 0), *buffers(data, 0), *room, (header + 16, 1, WRITABLE)]
        table = b"".join(struct.pack("<QIHH", at, size, flags | (NEXT if i + 1 < len(chain) else 0), i + 1)
                         for i, (at, size, flags) in enumerate(chain))
        head = self.free[queue].pop()
        self.descriptor(queue, head, self.allocate(table), len(table), INDIRECT)
        request = self.flying[queue, head] = Request(queue, head, header + 16, tuple(room))
        self.offer(queue, head)
        return request

    def submit_range(self, kind, offset, length, flags=0):
        return self.submit(kind, data=struct.pack("<QII", offset // 512, length // 512, flags))

    def reap(self):
        """Fails on a completion of something that is not in flight. Returns the number still in flight."""
        for queue in range(self.queues):
            used = self.ring(queue)[2]
            while self.seen[queue] != struct.unpack_from("<H", self.ram, used + 2)[0]:
                head, = struct.unpack_from("<I", self.ram, used + 4 + 8 * (self.seen[queue] % RING))
                self.seen[queue] = (self.seen[queue] + 1) & 0xffff
                request = self.flying.pop((queue, head))
                self.free[queue].append(head)
                data = b"".join(self.ram[at:at + size] for at, size, _ in request.buffers)
                self.results[request] = self.ram[request.status], data
        return len(self.flying)

    def done(self, request):
        self.reap()
        return request in self.results

    def wait(self, request):
        """Returns (status, data)."""
        wait_until(f"the completion of {request[:2]}", 30, lambda: self.done(request))
        return self.results.pop(request)

    def check(self, request):
        status, data = self.wait(request)
        assert status == OK
        return data

    def read(self, offset, length, **how):
        return self.check(self.submit(READ, offset, length=length, **how))

    def write(self, offset, data, **how):
        self.check(self.submit(WRITE, offset, data, **how))

    def serial(self):
        return self.check(self.submit(GET_ID, length=20)).rstrip(b"\0").decode()

    def used_flags(self, queue=0):
        return struct.unpack_from("<H", self.ram, self.ring(queue)[2])[0]


class Client(Driver):
    """A hypervisor and its guest in one. The hypervisor's addresses equal the guest's."""

    def __init__(self, path, queues=1, ram_bytes=64 << 20, features=F_VERSION_1 | F_INDIRECT | F_FLUSH):
        self.path, self.features = path, features | F_PROTOCOL
        self.ram_fd = os.memfd_create("guest")
        os.ftruncate(self.ram_fd, ram_bytes)
        super().__init__(mmap.mmap(self.ram_fd, ram_bytes), queues)
        self.kicks, self.calls = ([os.eventfd(0, os.EFD_NONBLOCK) for _ in range(queues)] for _ in range(2))
        self.socket = self.journal = None
        self.connect()

    def message(self, request, payload=b"", fds=()):
        """Returns the reply's payload and descriptors."""
        socket.send_fds(self.socket, [struct.pack("<III", request, 1 | 8, len(payload)) + payload], fds)
        reply, fds, _, _ = socket.recv_fds(self.socket, 4096, 1)
        if not reply:
            raise ConnectionResetError(f"the server hung up after request {request}")
        assert struct.unpack_from("<III", reply) == (request, 1 | 4, len(reply) - 12)
        return reply[12:], fds

    def connect(self):
        """Also after a restart of the server, which then replays the requests in flight."""
        if self.socket:
            self.socket.close()
        self.socket = socket.socket(socket.AF_UNIX)
        self.socket.settimeout(180)
        self.socket.connect(self.path)
        self.offered, = struct.unpack("<Q", self.message(GET_FEATURES)[0])
        self.message(SET_PROTOCOL_FEATURES, self.message(GET_PROTOCOL_FEATURES)[0])
        self.start()

    def region(self):
        return struct.pack("<5Q", 0, 0, len(self.ram), 0, 0)

    def start(self):
        self.message(SET_FEATURES, struct.pack("<Q", self.features))
        self.journal = self.journal or self.message(GET_INFLIGHT_FD, struct.pack("<QQHH4x", 0, 0, self.queues, RING))
        self.message(SET_INFLIGHT_FD, *self.journal)
        self.message(SET_MEM_TABLE, struct.pack("<II", 1, 0) + self.region()[8:], [self.ram_fd])
        for queue in range(self.queues):
            desc, avail, used = self.ring(queue)
            self.message(SET_VRING_NUM, struct.pack("<II", queue, RING))
            self.message(SET_VRING_BASE, struct.pack("<IH2x", queue, *struct.unpack_from("<H", self.ram, used + 2)))
            self.message(SET_VRING_ADDR, struct.pack("<II4Q", queue, 0, desc, used, avail, 0))
            self.message(SET_VRING_KICK, struct.pack("<Q", queue), [self.kicks[queue]])
            self.message(SET_VRING_CALL, struct.pack("<Q", queue), [self.calls[queue]])
            self.message(SET_VRING_ENABLE, struct.pack("<II", queue, 1))

    def stop(self):
        """Returns each queue's next available index."""
        return [struct.unpack("<II", self.message(GET_VRING_BASE, struct.pack("<II", queue, 0))[0])[1]
                for queue in range(self.queues)]

    def reset(self):
        """As when the guest reboots."""
        self.stop()
        self.drop_journal()
        self.clear()
        self.start()

    def migrate(self, path):
        """The memory is shared, so nothing needs copying."""
        self.stop()
        self.drop_journal()
        self.path = path
        self.connect()

    def drop_journal(self):
        os.close(self.journal[1][0])
        self.journal = None

    def size(self):
        return 512 * struct.unpack_from("<Q", self.message(GET_CONFIG, struct.pack("<III8x", 0, 8, 0))[0], 12)[0]

    def kick(self, queue):
        os.eventfd_write(self.kicks[queue], 1)

    def wait_interrupt(self, seconds):
        ready = select.select(self.calls, [], [], seconds)[0]
        for fd in ready:
            os.eventfd_read(fd)
        return bool(ready)

    def wait(self, request):
        """Sleeps until an interrupt, as a guest does, so a missing one fails the test."""
        if self.features & F_EVENT_IDX:  # this driver keeps no event index
            return super().wait(request)
        while not self.done(request):
            assert self.wait_interrupt(60), f"no interrupt for {request[:2]}"
        return self.results.pop(request)

    def close(self):
        self.socket.close()
        self.ram.close()
        for fd in (self.ram_fd, *self.kicks, *self.calls, *self.journal[1]):
            os.close(fd)
