# SPDX-License-Identifier: MIT
"""An SDS dies while there is no MDM to fail it. Requests that wait for it must not block the other PGs."""
import signal

import nbd
import pytest

from lib.load import Load
from lib.wait import goes_on, poll, wait_until

MIB, BLOCK, CHUNKS = 1 << 20, 4096, 64


class Probe:
    """Reads every chunk once, each over an NBD connection of its own."""

    def __init__(self, server):
        self.handles, self.done = [nbd.NBD() for _ in range(CHUNKS)], set()
        for handle in self.handles:
            handle.connect_uri(server.uri)

    def start(self):
        for chunk, handle in enumerate(self.handles):
            handle.aio_pread(nbd.Buffer(BLOCK), chunk * MIB,
                             lambda error, chunk=chunk: (error.value or self.done.add(chunk), 1)[1])

    def completed(self):
        for handle in self.handles:
            if handle.aio_in_flight():
                handle.poll(0)
        return self.done


@pytest.mark.full
def test_busy_clients_leave_the_other_pgs_readable(make_cluster):
    c = make_cluster("--mdm", "1", "--sds", "3", "--pgs", "64", "--device-size", "1GiB", "--reactors", "1")
    c.volume("v", f"{CHUNKS}MiB")
    server = c.nbd("v")
    before, after = Probe(server), Probe(server)
    loads = []
    for i in range(20):
        c.volume(f"busy{i}", "32MiB")
        loads.append(Load(c, f"busy{i}", i, bs="64k", qd="128"))
        loads[-1].proc.send_signal(signal.SIGSTOP)
    c.control("kill", "mdm", "sds3")
    goes_on(server.proc, 1)  # until the leases of sds3 have expired
    before.start()
    poll(1, lambda: len(before.completed()) == CHUNKS)
    assert 0 < len(before.done) < CHUNKS

    for load in loads:
        load.proc.send_signal(signal.SIGCONT)
    goes_on(server.proc, 5)
    after.start()
    wait_until(f"the same {len(before.done)} chunks to be read", 4, lambda: after.completed() >= before.done)

    c.control("start", "mdm")
    wait_until("all reads", 20, lambda: len(after.completed()) == CHUNKS)
    for load in loads:
        load.end(hang_ms=600_000)
