# SPDX-License-Identifier: MIT
"""`ashlar vhost` behind QEMU's own vhost-user-blk device, without a guest."""
import shutil
import struct

import pytest

from lib import qemu, vhost
from lib.wait import wait_until

MIB = 1 << 20
pytestmark = pytest.mark.skipif(not shutil.which("qemu-system-x86_64"), reason="run: deploy/packages/install vm")


def page(number):
    return bytes([number + 1]) * vhost.PAGE


def test_restart_and_resize(cluster, tmp_path):
    cluster.ashlar("volume", "create", "restart", "--pool", "pool1", "--size", "16MiB")
    cluster.ashlar("volume", "map", "restart", "sdc1", "--iops-limit", "10")
    server = vhost.Server(cluster, "restart", ["restart"])
    machine = qemu.Machine(cluster, tmp_path / "vm", server.socket("restart"))
    assert machine.size() == 16 * MIB
    writes = [machine.submit(vhost.WRITE, i * MIB // 8, page(i), queue=i % 2) for i in range(100)]
    for queue in range(2):
        machine.check(machine.submit(vhost.GET_ID, length=20, queue=queue))
    server.kill()
    cluster.ashlar("mapping", "set", "restart", "sdc1", "--iops-limit", "0")
    cluster.ashlar("volume", "resize", "restart", "--size", "24MiB")
    server.start()
    for write in writes:
        machine.check(write)
    reads = [machine.submit(vhost.READ, i * MIB // 8, length=vhost.PAGE) for i in range(100)]
    assert [machine.check(read) for read in reads] == [page(i) for i in range(100)]
    assert "event=vhost_replay" in server.log()

    wait_until("the growth during the outage", 30, lambda: machine.size() == 24 * MIB)
    machine.io("inb", machine.ISR)
    cluster.ashlar("volume", "resize", "restart", "--size", "32MiB")
    wait_until("the configuration interrupt", 30, lambda: machine.io("inb", machine.ISR) & 2)
    assert machine.size() == 32 * MIB
    machine.write(31 * MIB, page(7))
    machine.qemu.end()


def migrate_with_reads_in_flight(cluster, tmp_path, name, logging):
    """A rate limit holds reads back until QEMU has copied all memory and stops the rings."""
    def edit(request, payload):
        if request == vhost.GET_VRING_BASE:
            cluster.ashlar("mapping", "set", name, "sdc1", "--iops-limit", "0")
        if request == vhost.SET_FEATURES and not logging:
            return struct.pack("<Q", struct.unpack("<Q", payload)[0] & ~vhost.F_LOG_ALL)
        return payload

    cluster.volume(name, "16MiB")
    sdc = vhost.add_host(cluster, name)
    cluster.ashlar("volume", "map", name, name, "--shared")
    target = vhost.Server(cluster, name, [name], sdc=sdc)
    writer = vhost.Client(target.socket(name))
    writer.write(0, b"".join(map(page, range(200))))
    writer.close()
    cluster.ashlar("mapping", "set", name, "sdc1", "--iops-limit", "10")
    source = vhost.Server(cluster, f"{name}-source", [name])
    tap = qemu.Tap(tmp_path / "tap", source.socket(name), edit)
    machine = qemu.Machine(cluster, tmp_path / "source", tap.path)
    reads = [machine.submit(vhost.READ, i * vhost.PAGE, length=vhost.PAGE, queue=i % 2) for i in range(200)]
    machine.migrate(tmp_path / "target", target.socket(name))
    return machine, reads


def stale_pages(machine, reads):
    return sum(machine.ram[at:at + size] != page(i) for i, read in enumerate(reads) for at, size, _ in read.buffers)


def test_migration_carries_reads_in_flight(cluster, tmp_path):
    machine, reads = migrate_with_reads_in_flight(cluster, tmp_path, "logged", logging=True)
    assert stale_pages(machine, reads) == 0
    assert machine.reap() == 0 and [machine.wait(read)[0] for read in reads] == [vhost.OK] * len(reads)
    machine.write(0, page(9), queue=1)
    assert machine.read(0, 2 * vhost.PAGE) == page(9) + page(1)
    machine.qemu.end()


def test_migration_without_a_source_server(cluster, tmp_path):
    cluster.volume("orphan", "16MiB")
    sdc = vhost.add_host(cluster, "orphan")
    cluster.ashlar("volume", "map", "orphan", "orphan", "--shared")
    cluster.ashlar("mapping", "set", "orphan", "sdc1", "--iops-limit", "10")
    target = vhost.Server(cluster, "orphan", ["orphan"], sdc=sdc)
    source = vhost.Server(cluster, "orphan-source", ["orphan"])
    machine = qemu.Machine(cluster, tmp_path / "source", source.socket("orphan"))
    writes = [machine.submit(vhost.WRITE, i * vhost.PAGE, page(i)) for i in range(100)]
    machine.serial()  # overtakes them
    source.kill()
    machine.migrate(tmp_path / "target", target.socket("orphan"))
    assert [machine.wait(write)[0] for write in writes] == [vhost.OK] * len(writes)
    assert machine.read(0, 100 * vhost.PAGE) == b"".join(map(page, range(100)))
    machine.qemu.end()


def test_the_migration_test_fails_without_dirty_logging(cluster, tmp_path):
    machine, reads = migrate_with_reads_in_flight(cluster, tmp_path, "unlogged", logging=False)
    print(f"{stale_pages(machine, reads)} of {len(reads)} pages are stale")
    assert stale_pages(machine, reads) > 0
    machine.qemu.end()
