# SPDX-License-Identifier: MIT
"""Two paired dev clusters, the link between them, and a workload whose every consistent state can be recognized."""
import collections
import contextlib
import copy
import json
import pathlib
import select
import shutil
import socket
import struct
import subprocess
import threading
import time

from lib.ports import free_ports
from lib.rot import places
from lib.snapshots import MIB, attached
from lib.wait import wait_until

SMALL = ("--mdm", "1", "--sds", "3", "--pgs", "64")
BLOCK = 4096


class Link:
    """Relays TCP connections to one daemon. Can delay, limit, damage and drop them; counts the bytes each way."""

    def __init__(self, port, delay_s=0.0, bytes_per_s=0):
        self.port, self.delay_s, self.bytes_per_s = port, delay_s, bytes_per_s
        self.bytes, self.is_cut, self.damage_at, self.busy_until = 0, False, None, 0.0
        self.sockets, self.bytes_back = set(), 0
        self.listener = socket.create_server(("127.0.0.1", free_ports(1)[0]))
        self.address = f"127.0.0.1:{self.listener.getsockname()[1]}"
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                near, far = self.listener.accept()[0], socket.socket()
                if self.is_cut or far.connect_ex(("127.0.0.1", self.port)):
                    near.close()
                    far.close()
                    continue
                self.sockets |= {near, far}
                for source, sink in ((near, far), (far, near)):
                    sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                    threading.Thread(target=self.relay, args=(source, sink, source is near), daemon=True).start()

    def admit(self, data):
        """Returns when the data arrives, and as what."""
        self.bytes += len(data)
        if self.damage_at and self.bytes >= self.damage_at and len(data) > BLOCK:
            self.damage_at, data = None, data[:-100] + bytes([data[-100] ^ 1]) + data[-99:]
        seconds = len(data) / self.bytes_per_s if self.bytes_per_s else 0
        self.busy_until = max(self.busy_until, time.monotonic()) + seconds
        return self.busy_until + self.delay_s, data

    def relay(self, source, sink, inbound):
        queue = collections.deque()
        with contextlib.suppress(OSError, ValueError):
            while True:
                wait = max(0.0, queue[0][0] - time.monotonic()) if queue else 1
                has_room = not queue or (queue[-1][1] and len(queue) < 32)
                if select.select([source] if has_room else [], [], [], wait)[0]:
                    data = source.recv(1 << 16)
                    self.bytes_back += 0 if inbound else len(data)
                    queue.append(self.admit(data) if inbound else (time.monotonic() + self.delay_s, data))
                while queue and queue[0][0] <= time.monotonic():
                    if not (data := queue.popleft()[1]):
                        raise ConnectionResetError
                    sink.sendall(data)
        for end in (source, sink):
            self.sockets.discard(end)
            with contextlib.suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)

    def cut(self):
        self.is_cut = True
        for end in list(self.sockets):
            with contextlib.suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)

    def restore(self):
        self.is_cut = False


def pair(main, dr, name="dr", own_name="main"):
    token = dr.ashlar("peer", "token", "--name", own_name)["token"]
    subprocess.run([f"{main.bin}/ashlar", "peer", "add", name], input=token, env=main.env, text=True,
                   timeout=60, check=True)
    wait_connected(dr)
    return token


def wait_connected(c):
    wait_until("the peer to be connected", 20,
               lambda: c.ashlar("peer", "list")["peers"][0]["state"] == "connected", 0.1)


def route(c, name, peer, **how):
    """Makes @c reach the daemons of its peer @name through new links, and returns those."""
    links = [Link(node["port"], **how) for node in peer.data()["nodes"].values() if node["kind"] == "sdr"]
    c.ashlar("peer", "set", name, *[word for link in links for word in ("--address", link.address)])
    wait_until("the links to be used", 20, lambda: any(link.bytes for link in links))
    wait_connected(c)
    return links


def group(c, name="g"):
    return c.ashlar("replication", "show", name)


def wait_group(c, name="g", seconds=30, **fields):
    """Text matches in part."""
    last = {}

    def reached():
        last.update(next((g for g in c.ashlar("replication", "list")["replication_groups"] if g["name"] == name), {}))
        return last and all(v in (last[k] or "") if isinstance(v, str) else last[k] == v for k, v in fields.items())
    try:
        wait_until(f"group {name} to have {fields}", seconds, reached, 0.1, longest=2 * seconds)
    except AssertionError as error:
        raise AssertionError(f"{error}; it is {last}") from error
    return last


def sync(c, name="g", seconds=100):
    c.ashlar("replication", "sync", name, "--wait", "--timeout", seconds, timeout=seconds + 20)


def verify(c, name="g", seconds=100):
    """Returns the result, whatever it is."""
    done = c.run("replication", "verify", name, "--wait", "--timeout", seconds, timeout=seconds + 20)
    result = group(c, name)["verified"]
    assert result, done.stderr
    assert (done.returncode != 0) == bool(result["differing_bytes"] or result["unreadable_bytes"]), done.stderr
    return result


def damage(c, how, *blocks):
    """Applies lib.rot's @how to every replica of the blocks, which must have unique contents."""
    paths = [device["path"] for device in c.ashlar("device", "list")["devices"]]
    for block in blocks:
        found = {path: places(path, block) for path in paths}
        assert sum(map(len, found.values())) >= 2, found
        for path, offsets in found.items():
            how(path, offsets)


def wait_copied(c, name="g", seconds=120):
    return wait_until(f"the initial copy of group {name}", seconds, lambda: group(c, name)["point"], 0.1, longest=600)


def active_daemon(c):
    return next((d["name"] for d in c.ashlar("replication", "daemons")["daemons"] if d["state"] == "active"), None)


def write(c, volume, *pieces):
    """Each piece is (offset, data); a number of bytes instead of data discards."""
    with attached(c, volume) as disk:
        for offset, data in pieces:
            if isinstance(data, int):
                disk.trim(data, offset)
                continue
            for at in range(0, len(data), MIB):
                disk.pwrite(data[at:at + MIB], offset + at)
        disk.flush()


def restore(c, backup, secure=False):
    """Loses the MDM, and returns the plan of its restore."""
    state = pathlib.Path(c.dir, "mdm1", "state")
    command = ("mdm", "restore", "--address", "{ip}:{port}".format(**c.data()["nodes"]["mdm1"]))
    c.control("kill", "mdm1")
    shutil.rmtree(state)
    state.mkdir()
    assert c.run("--state-dir", state, "--import-backup", backup, program="ashlar-mdm").returncode == 0
    c.control("start", "mdm1")
    root = copy.copy(c)
    if secure:
        root.env = c.env | {"ASHLAR_CREDENTIALS": str(state / "credentials")}
    wait_until("the plan", 40, lambda: json.loads(root.run(*command, "--json").stdout or "{}").get("blockers") == [])
    plan = root.ashlar(*command, "--apply")
    wait_until("a leader", 20, c.leader)
    return plan


def reasons(c):
    return {detail["code"] for detail in c.status()["reason_details"]}


def events(c):
    return [event["code"] for event in c.ashlar("event", "list", "--limit", "1000")["events"]]


def peak_memory_mib(c):
    def of(pid):
        with open(f"/proc/{pid}/status", encoding="ascii") as status:
            return next(int(line.split()[1]) for line in status if line.startswith("VmHWM")) / 1024
    return max(of(pid) for name, pid in c.pids().items() if name.startswith("sdr"))


class Chain:
    """Write number n goes to volume n % volumes, and begins once write n - 1 is acknowledged."""

    SLOTS = 1021  # per volume; a prime, so that the stride visits all

    def __init__(self, volumes):
        self.volumes = volumes

    def place(self, n):
        return n % self.volumes, (n // self.volumes * 389) % self.SLOTS * BLOCK

    @staticmethod
    def block(n):
        return struct.pack("<Q", n) * (BLOCK // 8)

    def prefix(self, images):
        """Returns n if the images are exactly the result of writes 1 to n, and fails otherwise."""
        last = max(struct.unpack_from("<Q", image, slot * BLOCK)[0] for image in images for slot in range(self.SLOTS))
        expected = [bytearray(len(image)) for image in images]
        for n in range(max(1, last - self.volumes * self.SLOTS), last + 1):
            volume, offset = self.place(n)
            expected[volume][offset:offset + BLOCK] = self.block(n)
        wrong = [i for i, image in enumerate(images) if image != expected[i]]
        assert not wrong, f"volumes {wrong} are not the result of writes 1 to {last}"
        return last
