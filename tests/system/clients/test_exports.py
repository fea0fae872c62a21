# SPDX-License-Identifier: MIT
"""Volumes that go away under who uses them: that is noticed, and they come back where that is right. And limits."""
import contextlib
import json
import os
import signal
import subprocess
import time

import nbd
import pytest

from lib.cluster import DevCluster
from lib.env import BIN
from lib.nbd_server import Server
from lib.wait import wait_until

MIB = 1 << 20


@pytest.fixture(scope="module")
def small(tmp_path_factory):
    """1 MDM, 2 SDSs."""
    c = DevCluster(tmp_path_factory.mktemp("exports") / "cluster", "--mdm", "1", "--sds", "2", "--device-size", "512MiB",
                   "--pgs", "64")
    yield c
    c.down()


def must_fail(operation):
    with pytest.raises(nbd.Error):
        operation()


def test_an_unmapped_volume_is_served_again_once_it_is_mapped_again(small):
    for v in ("u1", "u2"):
        small.volume(v, "16MiB")
    server = Server(small, "unmap", ["u1", "u2"])
    h, other = server.connect("u1"), server.connect("u2")
    h.pwrite(b"A" * 4096, 0)
    other.pwrite(b"B" * 4096, 0)
    assert "event=resized" not in server.log()
    small.ashlar("volume", "unmap", "--volume", "u1", "--sdc", "sdc1")
    server.wait_log("event=export_lost volume=u1")
    must_fail(lambda: h.pwrite(b"C" * 4096, 0))
    assert "is not mapped to this client" in server.refused("u1")
    assert other.pread(4096, 0) == b"B" * 4096  # what is not concerned goes on
    small.ashlar("volume", "map", "--volume", "u1", "--sdc", "sdc1")
    server.wait_log("event=export_back volume=u1")
    # Nothing goes on behind the back of a client that may have cached something.
    must_fail(lambda: h.pread(4096, 0))
    again = server.connect("u1")
    assert again.pread(4096, 0) == b"A" * 4096
    again.pwrite(b"D" * 4096, 4096)
    small.ashlar("volume", "resize", "--volume", "u1", "--size", "32MiB")
    server.wait_log("event=resized volume=u1 bytes=33554432")
    assert server.connect("u1").get_size() == 32 * MIB
    assert server.log().count("event=export_lost") == 1
    assert server.end() == 0


def test_clients_are_listed_with_where_they_come_from(small):
    def sdc1():
        return next(s for s in small.ashlar("sdc", "list")["sdcs"] if s["name"] == "sdc1")
    small.volume("c1", "16MiB")
    wait_until("earlier clients to be gone", 30, lambda: sdc1()["connected_from"] == [])
    server = Server(small, "from", ["c1"])
    assert [a.rsplit(":", 1)[0] for a in sdc1()["connected_from"]] == ["127.0.0.1"]
    assert sdc1()["connected_from"][0] in small.run("sdc", "list").stdout
    assert server.end() == 0
    wait_until("the client to be gone", 30, lambda: sdc1()["connected_from"] == [])


def test_a_volume_that_was_taken_is_not_taken_back(small):
    for v in ("t1", "t2"):
        small.volume(v, "16MiB")
    first = Server(small, "first", ["t1", "t2"])
    h = first.connect("t1")
    h.pwrite(b"A" * 4096, 0)
    second = Server(small, "second", ["t1"])
    first.wait_log("has taken volume 't1'")
    assert "is not mapped" not in first.log()
    must_fail(lambda: h.pwrite(b"B" * 4096, 0))
    assert "has taken volume" in first.refused("t1")
    assert first.refused("t2") == ""
    third = Server(small, "third", ["t2"])
    assert first.proc.wait(60) == 5, first.log()  # nothing is left to it
    assert not os.path.exists(first.socket)
    assert second.connect("t1").pread(4096, 0) == b"A" * 4096
    assert "export_lost" not in second.log() + third.log()
    assert (second.end(), third.end()) == (0, 0)


def test_a_volume_whose_io_timed_out_is_opened_anew(small):
    small.volume("s1", "16MiB")
    server = Server(small, "timeout", ["s1"], "--io-timeout", "5000")
    h = server.connect("s1")
    h.pwrite(b"A" * 4096, 0)
    small.control("kill", "sds")
    must_fail(lambda: h.pwrite(b"B" * 4096, 4096))
    server.wait_log("event=export_lost volume=s1")
    small.control("start", "sds")
    small.wait_in_sync()
    wait_until("the export to be served again", 60, lambda: server.refused("s1") == "")
    assert server.connect("s1").pread(4096, 0) == b"A" * 4096
    assert server.end() == 0


def test_a_client_that_stops_reading_stops_nobody(small):
    """It has asked for much, and takes nothing of it. The answers keep buffers of the data servers; others find enough of them."""
    small.volume("greedy", "64MiB")
    small.volume("modest", "32MiB")
    greedy, modest = Server(small, "greedy", ["greedy"]), Server(small, "modest", ["modest"])
    h = modest.connect("modest")
    filling = greedy.connect("greedy")
    for at in range(0, 64 * MIB, 8 * MIB):
        filling.pwrite(b"g" * 8 * MIB, at)
    for at in range(0, 32 * MIB, 8 * MIB):
        h.pwrite(b"m" * 8 * MIB, at)
    readers = [greedy.connect("greedy") for _ in range(4)]
    for moment in range(8):  # it is not known when the most answers are under way
        for r in readers:
            r.aio_pread(nbd.Buffer(32 * MIB), 32 * MIB * (moment % 2))
        end = time.monotonic() + 0.005 * (moment + 1)
        while time.monotonic() < end:
            for r in readers:
                r.poll(0)
        greedy.proc.send_signal(signal.SIGSTOP)
        try:
            begun = time.monotonic()
            for at in range(0, 8 * MIB, MIB):
                assert h.pread(MIB, at) == b"m" * MIB
            assert time.monotonic() - begun < 10, "reads waited for a client that takes no answers"
        finally:
            greedy.proc.send_signal(signal.SIGCONT)
    for r in readers:
        while r.aio_in_flight():
            r.poll(1000)
    assert greedy.end() == 0
    assert modest.end() == 0


def sockets_of(proc):
    links = set()
    for fd in os.listdir(f"/proc/{proc.pid}/fd"):
        with contextlib.suppress(FileNotFoundError):
            links.add(os.readlink(f"/proc/{proc.pid}/fd/{fd}"))
    return {link for link in links if link.startswith("socket:")}


def test_load_ends_although_its_io_does_not(small):
    small.volume("l1", "64MiB")
    acks = os.path.join(small.logs, "acks")
    load = subprocess.Popen([f"{BIN}/ashlar-load", "--volume", "l1", "--rw", "randwrite", "--qd", "4", "--runtime", "1000",
                             "--ack-log", acks], env=small.env, stderr=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    wait_until("acknowledged writes", 30, lambda: os.path.exists(acks) and os.path.getsize(acks) > 4096)
    connected = sockets_of(load)
    small.control("kill", "sds")
    try:
        # Until then, unread replies may complete all of its I/O.
        wait_until("the load to lose both SDSs", 30, lambda: len(connected - sockets_of(load)) >= 2)
        load.terminate()
        out, err = load.communicate(timeout=60)
    finally:
        if load.poll() is None:
            load.kill()
        small.control("start", "sds")
    assert load.returncode == 1 and "did not end" in err, f"{load.returncode}: {out}{err}"
    small.wait_in_sync()
    # What it had been told of is there.
    p = small.run("--volume", "l1", "--check", acks, program="ashlar-load", timeout=120)
    assert p.returncode == 0, p.stdout + p.stderr


class Reads:
    """Reads of 4 KiB that are under way together."""

    def __init__(self, h, count):
        self.h, self.count, self.ended, self.failed = h, count, 0, 0
        self.buffers = [nbd.Buffer(4096) for _ in range(count)]
        for i, buf in enumerate(self.buffers):
            h.aio_pread(buf, 4096 * i, self.done)

    def done(self, error):
        self.ended += 1
        self.failed += error.value != 0
        return 1

    def all_ended(self):
        while self.ended < self.count and self.h.poll(0) > 0:
            pass
        assert not self.failed
        return self.ended == self.count


def test_limits_are_kept_changed_and_felt_by_nobody_else(small):
    small.volume("slow", "16MiB")
    small.volume("free", "16MiB")
    small.ashlar("mapping", "set", "--volume", "slow", "--sdc", "sdc1", "--iops-limit", "100")
    server = Server(small, "limits", ["slow", "free"])
    slow, free = server.connect("slow"), server.connect("free")
    begun = time.monotonic()
    reads = Reads(slow, 150)
    for i in range(100):
        free.pread(4096, i * 4096)
    wait_until("all reads to end", 30, reads.all_ended)
    # A tenth of a second's worth goes at once. Only a limit that is not kept can be faster.
    assert time.monotonic() - begun > 1.38
    # 48 s' worth waits; a flush does not, and when the limit goes nothing does.
    small.ashlar("mapping", "set", "--volume", "slow", "--sdc", "sdc1", "--iops-limit", "10")
    begun = time.monotonic()
    reads = Reads(slow, 480)
    slow.flush()
    assert not reads.all_ended()
    small.ashlar("mapping", "set", "--volume", "slow", "--sdc", "sdc1", "--iops-limit", "0")
    wait_until("all reads to end", 40, reads.all_ended)
    assert time.monotonic() - begun < 40
    # Nor does the end of the server wait for a limit.
    small.ashlar("mapping", "set", "--volume", "slow", "--sdc", "sdc1", "--iops-limit", "10")
    reads = Reads(slow, 480)
    slow.flush()  # the server has all of them
    server.proc.terminate()  # it would give up after 25 s
    wait_until("all reads to end", 40, reads.all_ended)
    assert server.proc.wait(60) == 0  # a second signal would end it at once


@pytest.mark.long_only
def test_each_of_thirty_gets_its_limit(small):
    names = [f"m{i}" for i in range(30)]
    for name in [*names, "free"]:
        small.ashlar("volume", "create", "--pool", "pool1", "--name", name, "--size", "8MiB")
        small.ashlar("volume", "map", "--volume", name, "--sdc", "sdc1")

    def load(volumes, seconds):
        """I/Os a second, by volume."""
        argv = [f"{BIN}/ashlar-load", "--rw", "randrw", "--bs", "48k", "--qd", "16", "--runtime", str(seconds), "--json"]
        procs = {v: subprocess.Popen([*argv, "--volume", v], env=small.env, stdout=subprocess.PIPE) for v in volumes}
        return {v: json.loads(p.communicate(timeout=seconds + 120)[0])["iops"] for v, p in procs.items()}
    total = sum(load(names, 10).values())
    limit = min(500, int(total / 2 / len(names)))
    print(f"\nwithout limits: {total:.0f} I/Os a second; limit of each: {limit}")
    for name in names:
        small.ashlar("mapping", "set", "--volume", name, "--sdc", "sdc1", "--iops-limit", str(limit))
    for volumes, what in ((names, "alone"), ([*names, "free"], "beside one without a limit")):
        got = load(volumes, 60)
        other = got.pop("free", 0)
        got = sorted(100 * iops / limit for iops in got.values())
        print(f"{what}: {got[0]:.1f} % to {got[-1]:.1f} % of it; the other one does {other:.0f}")
        assert 95 <= got[0] and got[-1] <= 105, got
