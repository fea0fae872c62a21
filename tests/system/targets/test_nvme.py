# SPDX-License-Identifier: MIT
"""NVMe/TCP from a test initiator, against a secure cluster with three target nodes."""
import concurrent.futures
import contextlib
import itertools
import os
import pathlib
import struct
import threading
import uuid

import pytest

from lib import nvme_tcp as nvme
from lib.cluster import DevCluster
from lib.env import LONG
from lib.wait import wait_until

MIB = 1 << 20
A, B, C = (f"nqn.2026-01.com.example:{name}" for name in "abc")
TAKEOVERS = int(os.environ.get("ASHLAR_TAKEOVERS", "50" if LONG else "10"))
NUMBERS = itertools.count()


@pytest.fixture(scope="module", name="cluster")
def fixture_cluster(tmp_path_factory):
    cluster = DevCluster(tmp_path_factory.mktemp("nvme") / "cluster", "--secure", "--targets", "3", "--pgs", "32")
    yield cluster
    cluster.down()


class Subsystem:
    def __init__(self, cluster, *options):
        self.cluster, self.name = cluster, f"v{next(NUMBERS)}"
        cluster.ashlar("volume", "create", self.name, "--size", "16MiB")
        self.publish("--initiator", A, "--initiator", B, "--insecure", *options)
        self.owner()

    def publish(self, *options):
        self.cluster.ashlar("target", "publish", self.name, "--protocol", "nvme-tcp", *options)

    def show(self):
        return self.cluster.ashlar("target", "show", self.name)

    def owner(self, other_than=None):
        def serving():
            state = self.show()
            return state["state"] == "served" and state["owner"] != other_than and state["owner"]
        return wait_until(f"{self.name} to be served", 30, serving)

    def urls(self):
        """The owner's comes first."""
        return self.show()["urls"]

    def host(self, name, **how):
        return nvme.Multipath(self.urls(), name, **how)

    def take_over(self, fault="kill"):
        old = self.owner()
        self.cluster.control(fault, old)
        self.owner(other_than=old)
        self.cluster.control("resume" if fault == "pause" else "start", old)


@pytest.fixture(name="subsystem")
def fixture_subsystem(cluster):
    subsystem = Subsystem(cluster)
    yield subsystem
    cluster.ashlar("target", "unpublish", subsystem.name)


@contextlib.contextmanager
def fails_with(status):
    with pytest.raises(nvme.Failed) as failure:
        yield
    assert failure.value.status == status


def test_data_commands(subsystem):
    url, data = subsystem.urls()[0], os.urandom(MIB)
    for digests, alignment, flow_control in ((0, 0, True), (1, 31, False), (2, 2, True), (3, 0, False)):
        with nvme.Controller(url, A, digests=digests, alignment=alignment, flow_control=flow_control) as path:
            path.write(512, data)
            path.write(1024, b"x" * 512)
            path.write_zeroes(4096, 512, deallocate=digests % 2)
            path.deallocate((8192, 1024), (MIB - 512, 512))
            expected = bytearray(bytes(512) + data)[:MIB]
            expected[1024:1536], expected[4096:4608] = b"x" * 512, bytes(512)
            expected[8192:9216], expected[-512:] = bytes(1024), bytes(512)
            assert path.read(0, MIB) == expected

    with nvme.Controller(url, A, digests=3) as path:
        for offset in (16 * MIB, 512 << 55):
            with fails_with(nvme.OUT_OF_RANGE):
                path.read(offset, 512)
        with fails_with(nvme.INVALID_FIELD):
            path.read(0, 2 * MIB)
        command, pdu = path.io.capsule(nvme.WRITE, nvme.blocks(0, 512), b"y" * 512, nsid=1)
        path.io.socket.sendall(pdu[:-5] + b"z" + pdu[-4:])
        assert path.io.status(command) == nvme.TRANSIENT_TRANSPORT_ERROR

        assert path.compare_and_write(0, bytes(512), b"1" * 512)
        assert not path.compare_and_write(0, bytes(512), b"2" * 512)
        with fails_with(nvme.ATOMIC_UNIT_EXCEEDED):
            path.compare_and_write(0, bytes(1024), bytes(1024))
        assert path.read(0, 512) == b"1" * 512

        path.deallocate((0, 16 * MIB))
        assert subsystem.cluster.allocated(subsystem.name) == 0


def test_every_node_presents_the_same_subsystem_to_named_hosts_only(subsystem):
    urls = subsystem.urls()
    with contextlib.ExitStack() as stack:
        paths = [stack.enter_context(nvme.Controller(url, A)) for url in urls]
        assert [path.optimized() for path in paths] == [True, False, False]
        assert len({path.id for path in paths}) == 3
        assert len({path.identify(1)[:64] for path in paths}) == 1
        assert {path.identify(0, 1)[104:120] for path in paths} == {uuid.UUID(subsystem.show()["uuid"]).bytes}
        with fails_with(nvme.INACCESSIBLE):
            paths[1].read(0, 512)
        assert sorted(nvme.discover(urls[1], A)) == sorted(urls) and not nvme.discover(urls[1], C)
        for url in (urls[0], urls[0] + "x"):
            with fails_with(nvme.INVALID_HOST):
                nvme.Controller(url, C)

        subsystem.cluster.ashlar("volume", "resize", subsystem.name, "--size", "32MiB")
        wait_until("the new size on every path", 10, lambda: {path.size() for path in paths} == {32 * MIB})
        paths[0].write(32 * MIB - 512, bytes(512))

        subsystem.cluster.ashlar("target", "unpublish", subsystem.name, "--initiator", A)
        for path in paths:
            with pytest.raises(ConnectionError):
                path.io.step()


def test_malformed_pdu_closes_only_its_connection(subsystem):
    with nvme.Controller(subsystem.urls()[0], A) as bystander:
        for damage in (0, 2, 7, 20):
            with nvme.Controller(subsystem.urls()[0], B, digests=3) as path:
                pdu = bytearray(path.io.capsule(nvme.READ, length=512, nsid=1)[1])
                pdu[damage] ^= 0x40
                path.io.socket.sendall(pdu)
                with pytest.raises(ConnectionError, match="fatal transport error"):
                    path.io.step()
        assert bystander.read(0, 512) == bytes(512)


def test_authentication(subsystem, tmp_path):
    secret, target_secret = nvme.new_secret(0), nvme.new_secret(3)
    (tmp_path / "host").write_bytes(f"\ufeff{secret}\r\n".encode())
    (tmp_path / "target").write_text(target_secret)
    subsystem.publish("--initiator", C, "--secret-file", tmp_path / "host", "--target-secret-file", tmp_path / "target")
    url = subsystem.urls()[0]
    wait_until("the node to learn of the host", 10, lambda: nvme.discover(url, C))
    for hash_id, group in ((1, 0), (2, 1), (3, 2), (1, 5)):
        with nvme.Controller(url, C, (secret, target_secret if group != 1 else None, hash_id, group)) as path:
            path.io.authenticate(nvme.parse_url(url)[1], C, secret)
            assert path.read(0, 512) == bytes(512)

            # Knowing the controller's ID does not admit another queue.
            with contextlib.closing(nvme.Queue(nvme.parse_url(url)[0])) as queue:
                assert queue.connect(nvme.parse_url(url)[1], C, 2, path.id)[1]
                with fails_with(nvme.AUTHENTICATION_REQUIRED):
                    queue.execute(nvme.READ, length=512, nsid=1)
    with fails_with(nvme.AUTHENTICATION_REQUIRED):
        nvme.Controller(url, C)
    for secrets in ((nvme.new_secret(),), (target_secret,), (secret, secret)):
        with pytest.raises(nvme.AuthenticationFailed):
            nvme.Controller(url, C, secrets)
    logs = "".join(path.read_text() for path in pathlib.Path(subsystem.cluster.dir).glob("*/log"))
    assert "sdt_login_refused" in logs and secret[10:30] not in logs and target_secret[10:30] not in logs


def test_preempted_host_stays_fenced_across_a_takeover(subsystem):
    with subsystem.host(A) as a, subsystem.host(B) as b:
        a.register(0xa)
        b.register(0xb)
        a.acquire(0xa, nvme.WRITE_EXCLUSIVE)
        a.write(0, b"a" * 512)
        with fails_with(nvme.CONFLICT):
            b.write(0, b"b" * 512)
        assert b.report() == (nvme.WRITE_EXCLUSIVE, {nvme.host_id(A): (0xa, True), nvme.host_id(B): (0xb, False)})
        b.preempt(0xb, 0xa, nvme.WRITE_EXCLUSIVE_REGISTRANTS)
        assert a.log(0x80, 64)[8] == 1  # registration preempted

        subsystem.take_over()
        for attempt in (lambda: a.write(0, bytes(512)), lambda: a.deallocate((0, 512)), lambda: a.write_zeroes(0, 512),
                        lambda: a.compare_and_write(0, b"a" * 512, bytes(512)), lambda: a.preempt(0xa, 0xb, 1)):
            with fails_with(nvme.CONFLICT):
                attempt()
        assert a.read(0, 512) == b"a" * 512
        assert a.report() == (nvme.WRITE_EXCLUSIVE_REGISTRANTS, {nvme.host_id(B): (0xb, True)})
        b.reservation(nvme.RELEASE, 1, 0xb)
        a.write(0, bytes(512))


@pytest.mark.full
def test_read_only_publication(cluster):
    subsystem = Subsystem(cluster, "--read-only")
    with subsystem.host(A) as a:
        assert a.identify(0, 1)[99] == 1
        for attempt in (lambda: a.write(0, bytes(512)), lambda: a.deallocate((0, 512)),
                        lambda: a.compare_and_write(0, bytes(512), bytes(512))):
            with fails_with(nvme.WRITE_PROTECTED):
                attempt()
    cluster.ashlar("target", "unpublish", subsystem.name)


@pytest.mark.full
def test_paused_owner_cannot_apply_a_stale_write(subsystem):
    old = subsystem.owner()
    with nvme.Controller(subsystem.urls()[0], A) as stale, subsystem.host(B, timeout=2) as b:
        subsystem.cluster.control("pause", old)
        command = stale.io.submit(nvme.WRITE, nvme.blocks(0, 512), b"old." * 128, nsid=1)
        b.write(0, b"new." * 128)
        subsystem.cluster.control("resume", old)
        with contextlib.suppress(ConnectionError):
            assert stale.io.status(command) == nvme.INACCESSIBLE
        assert b.read(0, 512) == b"new." * 128


def increment(host, index, stop, acknowledged):
    """The sector has the counter and each host's share of it, so that a host can tell what became of its attempts."""
    own = 0
    while not stop.is_set():
        retries, sector = host.retries, host.read(0, 512)
        total, *shares = struct.unpack_from("<3Q", sector)
        assert total == sum(shares) and shares[index] == own, f"{own} increments were acknowledged, found {shares}"
        shares[index] += 1
        if host.compare_and_write(0, sector, struct.pack("<3Q488x", total + 1, *shares)):
            own += 1
            acknowledged[index] += 1
        elif host.retries != retries:  # the first attempt may have succeeded
            found = struct.unpack_from("<3Q", host.read(0, 512))[1 + index]
            assert found in (own, own + 1)
            own = found
        stop.wait(0.002)
    return own


@pytest.mark.full
@pytest.mark.long
def test_no_increment_is_lost_across_takeovers(subsystem):
    subsystem.publish("--initiator", C, "--insecure")
    stop, acknowledged = threading.Event(), [0, 0]
    with subsystem.host(A, timeout=2) as a, subsystem.host(B, timeout=2) as b, subsystem.host(C, timeout=2) as fenced, \
            concurrent.futures.ThreadPoolExecutor() as pool:
        wait_until("the nodes to learn of the host", 10, lambda: all(nvme.discover(url, C) for url in subsystem.urls()))
        for key, host in enumerate((a, b, fenced), 1):
            host.register(key)
        fenced.acquire(3, nvme.WRITE_EXCLUSIVE)
        a.preempt(1, 3, nvme.WRITE_EXCLUSIVE_REGISTRANTS)
        workers = [pool.submit(increment, host, index, stop, acknowledged) for index, host in enumerate((a, b))]
        try:
            for number in range(TAKEOVERS):
                subsystem.take_over("pause" if number % 5 == 4 else "kill")
                before = list(acknowledged)
                wait_until("both hosts to continue", 30, lambda before=before: any(w.done() for w in workers) or all(
                    count > earlier for count, earlier in zip(acknowledged, before)))
                with fails_with(nvme.CONFLICT):
                    fenced.write(0, bytes(512))
        finally:
            stop.set()
        shares = [worker.result() for worker in workers]
        assert list(struct.unpack_from("<3Q", a.read(0, 512))) == [sum(shares), *shares]
        print(f"{sum(acknowledged)} acknowledged increments of {sum(shares)} in {TAKEOVERS} takeovers")
