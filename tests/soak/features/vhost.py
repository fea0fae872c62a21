# SPDX-License-Identifier: MIT
"""A guest on `ashlar vhost`. Its writes stay in flight between actions, so that every fault meets some."""
import pathlib
import time

from engine import action, check, cleanup
from lib import vhost
from model import MIB

NAME, OTHER_HOST = "guest", "hypervisor2"


class Guest:
    """The volume is allocated first, so that a full pool delays none of its writes."""

    def __init__(self, soak):
        self.soak, self.host, self.writes = soak, "sdc1", []
        self.data = bytearray(b"new." * (2 * MIB))
        soak.model.private.add(NAME)
        soak.ashlar("volume", "create", NAME, "--size", len(self.data))
        soak.ashlar("volume", "map", NAME, self.host, "--iops-limit", "100")
        self.server = vhost.Server(soak.cluster, self.host, [NAME])
        self.client = vhost.Client(self.server.socket(NAME), queues=2)
        self.finish(self.client.submit(vhost.WRITE, 0, bytes(self.data)))
        self.serial = self.client.serial()

    def end_server(self, server):
        self.soak.expect(server.end() == 0, "crash", f"see {server.path}")
        self.soak.cluster.servers.remove(server)

    def finish(self, request):
        end = time.monotonic() + self.soak.hang_s
        while not self.client.done(request):
            self.soak.expect(time.monotonic() < end, "hang", f"a request of the guest; see {self.server.path}")
            self.client.wait_interrupt(1)
        status, data = self.client.wait(request)
        self.soak.expect(status == vhost.OK, "refusal", f"a request of the guest failed; see {self.server.path}")
        return data

    def drain(self):
        while self.writes:
            self.finish(self.writes.pop())

    def write_some(self):
        """Overlapping writes share a queue, so the last one must win, also after a replay."""
        self.drain()
        rng, half = self.soak.rng, len(self.data) // 2
        for index in range(24):
            queue, length = index % 2, rng.choice((512, 4096, 65536, 384 << 10))
            offset = queue * half + rng.randrange(0, half - length + 1, 512)
            data = f"step {self.soak.steps} write {index};".encode().ljust(32, b"#") * (length // 32)
            self.data[offset:offset + length] = data
            segment = rng.choice((None, 4096))
            self.writes.append(self.client.submit(vhost.WRITE, offset, data, queue=queue, segment=segment))

    def verify(self):
        self.drain()
        self.finish(self.client.submit(vhost.FLUSH))
        found = self.finish(self.client.submit(vhost.READ, 0, length=len(self.data)))
        for at in range(0, len(self.data), 512):
            self.soak.expect(found[at:at + 512] == self.data[at:at + 512], "data",
                             f"{NAME} at {at}: read {found[at:at + 32]}, expected {bytes(self.data[at:at + 32])}")


def remove_host(soak, host):
    """The second host exists only while it runs the guest: a CA rotation would wait for an idle one."""
    if host == OTHER_HOST:
        soak.ashlar("sdc", "remove", host)
        soak.model.private.remove(host)


def running(soak):
    return NAME in soak.state


@action(10, when=lambda soak: not running(soak) and not soak.faults)
def start(soak):
    soak.state[NAME] = Guest(soak)


@action(4, when=running)
def write(soak):
    soak.state[NAME].verify()
    soak.state[NAME].write_some()


@action(1, when=running, fault=True)
def restart_server(soak):
    guest = soak.state[NAME]
    guest.write_some()
    time.sleep(soak.rng.uniform(0, 0.05))
    soak.rng.choice((guest.server.kill, guest.server.end))()
    guest.server.start()
    guest.client.connect()


@action(1, when=running)
def migrate(soak):
    guest = soak.state[NAME]
    old_host, old_server = guest.host, guest.server
    guest.host, sdc = "sdc1", None
    if old_host == "sdc1":
        soak.model.private.add(OTHER_HOST)
        guest.host, sdc = OTHER_HOST, vhost.add_host(soak.cluster, OTHER_HOST)
    soak.ashlar("volume", "map", NAME, guest.host, "--shared", "--iops-limit", "100")
    guest.server = vhost.Server(soak.cluster, guest.host, [NAME], sdc=sdc)
    guest.write_some()
    guest.client.migrate(guest.server.socket(NAME))
    guest.end_server(old_server)
    stored = soak.ashlar("volume", "show", NAME)["serial"]
    soak.expect(stored == guest.serial, "data", f"the serial number {guest.serial} has become {stored}")
    soak.ashlar("volume", "unmap", NAME, old_host)
    soak.ashlar("mapping", "set", NAME, guest.host, "--exclusive")
    remove_host(soak, old_host)


@check
def verify(soak):
    if running(soak):
        soak.state[NAME].verify()


@cleanup
def delete(soak):
    if guest := soak.state.pop(NAME, None):
        guest.client.close()
        guest.end_server(guest.server)
        soak.ashlar("volume", "delete", NAME, "--force", "--purge")
        soak.model.private.remove(NAME)
        remove_host(soak, guest.host)
        for binding in pathlib.Path(soak.cluster.logs).glob(f"*/{NAME}.sock.volume"):  # the next volume is another
            binding.unlink()
