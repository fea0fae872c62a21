# SPDX-License-Identifier: MIT
"""Copy offload and thin-provisioning thresholds."""
import contextlib
import json
import os
import pathlib
import random
import struct
import subprocess
import zlib
from collections.abc import Iterator
from typing import Any

import pytest

from lib import iscsi, nvme_tcp as nvme, offload
from lib.cluster import DevCluster
from lib.gateway import Api
from lib.offload import designator, extended_copy, nvme_copy
from lib.wait import wait_until

MIB = 1 << 20
HOST, OTHER = "iqn.2026-01.com.example:host", "iqn.2026-01.com.example:other"
NQNS = "nqn.2026-01.com.example:host", "nqn.2026-01.com.example:other"
SOFT_THRESHOLD, WRITE_PROTECTED, NO_SPACE = (6, 0x3807), (7, 0x2700), (7, 0x2707)
EXCLUSIVE_ACCESS = 3


@pytest.fixture(name="cluster", scope="module")
def fixture_cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[DevCluster]:
    made = DevCluster(tmp_path_factory.mktemp("offload") / "cluster", "--targets", "2", "--secure", "--gateway",
                      "--mdm", "1", "--pgs", "32", "--device-size", "256MiB")
    yield made
    made.down()


def publish(cluster: DevCluster, name: str, *options: Any, node: str = "sdt1", size: str = "16MiB") -> Any:
    """Publishes a new volume by itself, to both hosts unless the options say otherwise."""
    if size:
        cluster.ashlar("volume", "create", name, "--size", size)
    cluster.ashlar("target", "publish", name, "--protocol", "iscsi",
                   *(options or ("--initiator", HOST, "--initiator", OTHER, "--insecure")))
    cluster.ashlar("target", "move", name, node)
    return cluster.ashlar("target", "show", name)


def log_in(pub: Any, host: str = HOST, **secrets: Any) -> contextlib.closing:
    return contextlib.closing(iscsi.connect(host, pub, **secrets))


def make_group(cluster: DevCluster, name: str, protocol: str, hosts: tuple[str, ...]) -> Any:
    """It has two volumes."""
    cluster.ashlar("host-group", "create", name, "--protocol", protocol)
    cluster.ashlar("host-group", "add-host", name, "--insecure", *(f"--initiator={host}" for host in hosts))
    for volume in (f"{name}-a", f"{name}-b"):
        cluster.ashlar("volume", "create", volume, "--size", "16MiB")
        pub = cluster.ashlar("target", "publish", volume, "--host-group", name)
    return pub


def metric(cluster: DevCluster, name: str) -> int:
    lines = Api(cluster).raw("GET", "/metrics").text.splitlines()
    return sum(int(line.split()[-1]) for line in lines if line.startswith(f"ashlar_target_{name}"))


def qemu_img(*args: str) -> None:
    done = subprocess.run(["qemu-img", *args], check=False, capture_output=True, text=True, timeout=120)
    assert done.returncode == 0, done.stdout + done.stderr


def image(pub: Any) -> str:
    return "json:" + json.dumps({"driver": "raw", "file": {
        "driver": "iscsi", "transport": "tcp", "portal": pub["portals"][0], "target": pub["target"],
        "lun": pub["lun"], "initiator-name": HOST}})


def test_a_copy_in_a_host_group_keeps_holes_and_obeys_reservations(cluster: DevCluster) -> None:
    pub, data = make_group(cluster, "esx", "iscsi", (HOST, OTHER)), os.urandom(MIB + 512)
    with log_in(pub) as host, log_in(pub, OTHER) as other:
        source, to = designator(host.at(0)), designator(host.at(1))
        assert host.at(0).write(5 * MIB // 512, data) == host.at(1).write(0, data) == iscsi.GOOD
        assert extended_copy(host, (source, 0, to, 0, 16 * MIB)) == iscsi.GOOD
        assert host.read(5 * MIB // 512, len(data) // 512) == data and host.read(0, 4096) == bytes(2 * MIB)
        assert [host.lba_status(chunk * MIB // 512) for chunk in range(8)] == [1, 1, 1, 1, 1, 0, 0, 1]
        assert host.query(struct.pack(">BBB7xIxx", 0x84, 0, 1, 12), 12)[4:] == struct.pack(">BHxI", 1, 1, 16 * MIB)
        assert cluster.allocated("esx-b") == cluster.allocated("esx-a") > 0
        assert extended_copy(host, (source, 0, to, 0, 512), (source, 0, to, 16 * MIB, 512)) == offload.OUT_OF_RANGE

        for lun in (0, 1):
            assert other.at(lun).reserve_out(iscsi.REGISTER, 0, 7) == iscsi.GOOD
            assert other.reserve_out(iscsi.RESERVE, 7, kind=EXCLUSIVE_ACCESS) == iscsi.GOOD
            assert extended_copy(host.at(1 - lun), (source, 5 * MIB, to, 0, MIB)) == iscsi.CONFLICT
            assert other.at(1).read(0) == bytes(512) and other.at(lun).reserve_out(iscsi.REGISTER, 7) == iscsi.GOOD

        cluster.ashlar("target", "suspend", "esx-a")
        assert extended_copy(host.at(1), (source, 5 * MIB, to, 0, MIB)) == offload.NOT_REACHABLE
        cluster.ashlar("target", "resume", "esx-a")
        assert extended_copy(host, (source, 5 * MIB, to, 0, MIB)) == iscsi.GOOD and host.read(0) == data[:512]


def test_overlapping_copies_of_sparse_data_act_like_memmove(cluster: DevCluster) -> None:
    rng, expected = random.Random(1), bytearray(4 * MIB)
    with log_in(publish(cluster, "shifted", size="4MiB")) as host:
        name = designator(host)
        for shift in (1, -1, 2049, -2047, 7):
            lba, data = rng.randrange(2048, 6000), rng.randbytes(rng.choice((1, 8, 130)) * 512)
            assert host.write(lba, data) == iscsi.GOOD
            expected[lba * 512:lba * 512 + len(data)] = data
            source, to, length = MIB, MIB + shift * 512, 2 * MIB - 512
            assert extended_copy(host, (name, source, name, to, length)) == iscsi.GOOD
            expected[to:to + length] = expected[source:source + length]
            assert zlib.crc32(host.read(0, 8192)) == zlib.crc32(expected), shift


def test_a_copy_between_targets_needs_two_logins_and_one_owner(cluster: DevCluster, tmp_path: pathlib.Path) -> None:
    (tmp_path / "secret").write_text("a-secret-of-its-own")
    pubs = [publish(cluster, "from"), publish(cluster, "to"),
            publish(cluster, "foreign", "--initiator", OTHER, "--insecure"),
            publish(cluster, "locked", "--initiator", HOST, "--secret-file", tmp_path / "secret")]
    with log_in(pubs[1]) as host, log_in(pubs[2], OTHER) as foreign, \
            log_in(pubs[3], chap=(HOST, "a-secret-of-its-own")) as locked:
        to = designator(host)
        for session in (foreign, locked):
            assert session.write(0, b"x" * 512) == iscsi.GOOD
            assert extended_copy(host, (designator(session), 0, to, 0, 512)) == offload.NOT_REACHABLE
            assert extended_copy(host, (to, 0, designator(session), 0, 512)) == offload.NOT_REACHABLE
            assert session.read(0) == b"x" * 512 and host.read(0) == bytes(512)
        with log_in(pubs[0], OTHER) as other:
            source = designator(other)
            assert other.write(0, b"y" * 512) == iscsi.GOOD
            assert extended_copy(host, (source, 0, to, 0, 512)) == offload.NOT_REACHABLE
        with log_in(pubs[0]):
            assert extended_copy(host, (source, 0, to, 0, 512)) == iscsi.GOOD and host.read(0) == b"y" * 512
        cluster.ashlar("target", "move", "from", "sdt2")
        with log_in(pubs[0]):
            assert extended_copy(host, (source, 0, to, 512, 512)) == offload.NOT_REACHABLE
    wait_until("the metric", 20, lambda: metric(cluster, "copies_declined_total") == 1, pause=0.2)


def test_qemu_offloads_the_copy_of_a_read_only_snapshot(cluster: DevCluster) -> None:
    data = os.urandom(3 * MIB)
    with log_in(publish(cluster, "golden")) as host:
        assert host.write(8, data) == iscsi.GOOD
        cluster.ashlar("snapshot", "create", "frozen", "--volume", "golden")
        assert host.write(8, bytes(512)) == iscsi.GOOD
    frozen = publish(cluster, "frozen", "--initiator", HOST, "--insecure", "--read-only", size="")
    new, copied = publish(cluster, "new"), metric(cluster, "copied_bytes_total")
    qemu_img("convert", "-n", "-C", "-W", image(frozen), image(new))
    with log_in(new) as host, log_in(frozen) as reader:
        assert host.read(8, len(data) // 512) == data
        assert extended_copy(reader, (designator(host), 0, designator(reader), 0, 512)) == WRITE_PROTECTED
        assert extended_copy(host, (designator(host), 0, designator(reader), 0, 512)) == offload.DEVICE_FAILURE
    wait_until("the metric", 20, lambda: metric(cluster, "copied_bytes_total") >= copied + len(data), pause=0.2)

    cluster.ashlar("target", "move", "golden", "sdt2")  # QEMU then copies by itself
    golden = cluster.ashlar("target", "show", "golden")
    qemu_img("convert", "-n", "-C", image(golden), image(new))
    qemu_img("compare", image(golden), image(new))


def status_of(*args: Any, **how: Any) -> int:
    with pytest.raises(nvme.Failed) as failure:
        nvme_copy(*args, **how)
    return failure.value.status


def test_nvme_copy(cluster: DevCluster) -> None:
    url, data = make_group(cluster, "linux", "nvme-tcp", NQNS)["urls"][0], os.urandom(MIB)
    with nvme.Controller(url, NQNS[0]) as host, nvme.Controller(url, NQNS[1]) as other:
        assert host.identify(1)[521] & 1
        assert struct.unpack_from("<HIB", host.identify(0, 1), 74) == (65535, 1 << 19, 127)
        host.write(0, data)
        nvme_copy(host, 4 * MIB, (4096, 512), (2 * MIB, 4096), (0, 8192))
        assert host.read(4 * MIB, 12800) == data[4096:4608] + bytes(4096) + data[:8192]
        assert status_of(host, 16 * MIB - 512, (0, 1024)) == nvme.OUT_OF_RANGE
        assert status_of(host, MIB, *[(0, 512)] * 129) == 0x183

        assert status_of(host.at(2), 0, (0, MIB), source=1) == nvme.INVALID_FIELD
        offload.enable_copies_across_namespaces(host)
        assert (status_of(host, 0, (0, MIB), source=3), status_of(host, 0, (512, MIB), source=2)) == (0x0b, 0x187)
        nvme_copy(host, 0, (0, 16 * MIB), source=1)
        assert host.read(0, MIB) == data
        assert cluster.allocated("linux-b") == cluster.allocated("linux-a") == 2 * MIB
        other.register(1)
        other.acquire(1, nvme.EXCLUSIVE_ACCESS)
        assert status_of(host, MIB, (0, MIB), source=1) == nvme.CONFLICT and host.read(MIB, 512) == bytes(512)


@pytest.mark.ci
def test_hosts_are_warned_before_the_pool_is_full(cluster: DevCluster) -> None:
    def write(session: iscsi.Session) -> Any:
        status = session.send(struct.pack(">BxQIxx", 0x8a, 0, 1), b"w" * 512)
        return session.sense if status else None

    def counts() -> tuple[int, int]:
        return struct.unpack_from(">8xI8xI", host.query(struct.pack(">BxB4xHx", 0x4d, 0x4c, 64), 64))

    pub = publish(cluster, "filling", size="1GiB")
    cluster.ashlar("volume", "create", "reserved", "--size", "8MiB", "--thick")
    with log_in(pub) as host, log_in(pub, OTHER) as other, log_in(publish(cluster, "reserved", size="")) as thick:
        assert {session.write(0, b"w" * 512) for session in (host, other, thick)} == {iscsi.GOOD}
        assert (host.vital_data(0xb2)[4], thick.vital_data(0xb2)[4]) == (11, 0)
        usable = sum(counts())
        page = host.query(struct.pack(">BBBBBx", 0x1a, 8, 0x1c, 2, 255), 255)
        assert [round(100 * left / usable) for left in struct.unpack_from(">24xI4xI", page)] == [20, 10]
        assert host.command(struct.pack(">BBxxBx", 0x15, 0x10, len(page)), bytes(4) + page[4:]) == iscsi.GOOD

        chunk = 0
        for percent in (80, 90):
            assert write(host) is None
            for chunk in range(chunk + 1, chunk + 3 + usable * percent // 100 - counts()[1]):
                assert other.write(chunk * MIB // 512, b"x" * 512) == iscsi.GOOD
            assert wait_until(f"the warning at {percent} %", 20, lambda: write(host), pause=0.1) == SOFT_THRESHOLD
            assert write(host) is None and write(thick) is None and counts()[1] * 100 >= usable * percent
        name = designator(host)
        results = {extended_copy(host, (name, 0, name, at * MIB, 512)) for at in range(chunk, chunk + usable // 2)}
        assert results == {iscsi.GOOD, NO_SPACE}
    cluster.ashlar("target", "unpublish", "filling")
    cluster.ashlar("volume", "delete", "filling", "--purge")
    wait_until("the space", 10, lambda: not {"POOL_FULL", "POOL_NEAR_FULL", "POOL_HIGH"}
               & {reason["code"] for reason in cluster.status()["reason_details"]}, pause=0.2)
