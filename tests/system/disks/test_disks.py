# SPDX-License-Identifier: MIT
"""Disks that come back as something else than they were."""
import concurrent.futures
import os
import struct
import subprocess

import nbd

from lib.wait import wait_until

MIB = 1 << 20
TIB = 1 << 40


def connect(server):
    h = nbd.NBD()
    h.connect_uri(server.uri)
    return h


def restart(c, name):
    c.control("stop", name)
    c.control("start", name)
    c.wait_in_sync()


def copy(source, target):
    subprocess.run(["cp", "--sparse=always", source, target], check=True)


def test_a_disk_from_the_past_is_never_taken_for_the_present(make_cluster):
    """An image of a disk, as a backup or a snapshot of its host brings it back, lacks what was acknowledged since.
    It is refused however often it is tried, and its label does not get any newer by the tries."""
    c = make_cluster("--mdm", "1", "--sds", "2", "--device-size", "1GiB", "--pgs", "64")
    disk, past, log = (os.path.join(c.dir, "sds2", name) for name in ("dev1.img", "past", "log"))
    c.volume("v", "16MiB")
    server = c.nbd("v")
    h = connect(server)
    h.pwrite(b"old " * (4 * MIB), 0)
    h.flush()
    restart(c, "sds2")  # both copies are compared: nothing marks the chunks any more
    c.control("stop", "sds2")
    copy(disk, past)
    c.control("start", "sds2")
    c.wait_in_sync()
    h.pwrite(b"new " * (4 * MIB), 0)
    h.flush()
    restart(c, "sds2")
    c.control("stop", "sds2")
    def refused():
        with open(log, encoding="utf-8") as f:
            return sum("event=disk_ignored" in line and "rolled back" in line for line in f)

    def taken():
        return any(d["state"] == "up" for d in c.ashlar("device", "list")["devices"] if d["sds"] == "sds2")
    wait_until("the disk to be missed", 30, lambda: not taken())
    os.rename(disk, disk + ".away")  # no pattern finds it by that name
    os.rename(past, disk)
    c.control("start", "sds2")
    wait_until("the old disk to be refused again and again", 60, lambda: refused() >= 3 or taken())
    assert not taken()
    os.rename(disk + ".away", disk)
    c.wait_in_sync()
    c.control("kill", "sds1")
    assert h.pread(16 * MIB, 0) == b"new " * (4 * MIB)
    h.shutdown()
    server.stop()


def overwrite(path, bytes_):
    with open(path, "r+b") as f:
        f.write(bytes(bytes_))


def filled(c, volume, size):
    """The volume, full of a pattern; the function says whether it still reads so."""
    c.volume(volume, f"{size // MIB}MiB")
    server = c.nbd(volume)
    h = connect(server)
    h.pwrite(b"here" * (size // 4), 0)
    h.flush()
    return server, h, lambda: h.pread(size, 0) == b"here" * (size // 4)


def use_otherwise(c, use, word):
    """While its server is stopped. The disk is not taken back."""
    disk, log = os.path.join(c.dir, "sds2", "dev1.img"), os.path.join(c.dir, "sds2", "log")
    c.control("stop", "sds2")
    use(disk)
    c.control("start", "sds2")

    def told():
        with open(log, encoding="utf-8") as f:
            return any("event=disk_not_opened" in line and word in line for line in f)
    wait_until("the disk to be refused", 30, told)
    with open(disk, "rb") as f:
        return f.read(4096)


def test_a_disk_that_was_put_to_another_use(make_cluster):
    """Only the first label is gone by that, and what is on the disk now stays."""
    c = make_cluster("--mdm", "1", "--sds", "2", "--device-size", "512MiB", "--pgs", "64")
    start = use_otherwise(c, lambda disk: subprocess.run(["/sbin/mkswap", disk], check=True, capture_output=True, timeout=60), "swap")
    assert start[4086:] == b"SWAPSPACE2"


def test_a_disk_that_was_partitioned(make_cluster):
    """That leaves most of the first label alone, and the second one until something is written there."""
    c = make_cluster("--mdm", "1", "--sds", "2", "--device-size", "512MiB", "--pgs", "64")
    table = struct.pack("<B3sB3sII", 0, b"", 0x83, b"", 2048, 1 << 19) + bytes(48) + b"\x55\xaa"

    def partition(disk):
        with open(disk, "r+b") as f:
            f.seek(446)
            f.write(table)
    assert use_otherwise(c, partition, "partition table")[446:512] == table


def test_a_label_whose_first_copy_is_gone(make_cluster):
    """The start of the disk is overwritten, first by a block, then up to the second copy of the label: the disk is found
    by that copy. With both copies gone the disk is not taken for an empty one: it is refused, and its data is
    made anew elsewhere or waits for the operator."""
    c = make_cluster("--mdm", "1", "--sds", "2", "--device-size", "512MiB", "--pgs", "64")
    server, h, intact = filled(c, "v", 8 * MIB)
    disk, log = os.path.join(c.dir, "sds2", "dev1.img"), os.path.join(c.dir, "sds2", "log")
    for damage in (4096, MIB):
        c.control("stop", "sds2")
        overwrite(disk, damage)
        c.control("start", "sds2")
        c.wait_in_sync()
        assert intact()
    c.control("stop", "sds2")
    overwrite(disk, MIB + 4096)
    c.control("start", "sds2")

    def told():
        with open(log, encoding="utf-8") as f:
            return any("dev1.img" in line and "label" in line for line in f)
    wait_until("the disk without a label to be named", 30, told)
    wait_until("the disk to be missed", 30, lambda: c.status()["degraded_pgs"] > 0)
    assert intact()
    h.shutdown()
    server.stop()


def test_disks_that_swap_their_names(make_cluster):
    """After a restart each disk has the name of another, as it happens with letters of the kernel. They are known by
    what is on them."""
    c = make_cluster("--mdm", "1", "--sds", "2", "--devices", "3", "--device-size", "512MiB", "--pgs", "64")
    server, h, intact = filled(c, "v", 32 * MIB)
    for name in ("sds1", "sds2"):
        c.control("stop", name)
        one, two, three = (os.path.join(c.dir, name, f"dev{i}.img") for i in (1, 2, 3))
        os.rename(one, one + ".held")
        os.rename(two, one)
        os.rename(three, two)
        os.rename(one + ".held", three)
        c.control("start", name)
        c.wait_in_sync()
        assert intact()
    h.shutdown()
    server.stop()


def test_a_disk_that_was_added_and_was_away(make_cluster, tmp_path):
    """No pattern of the server names it, only the order to add it did. It fails, and comes back by itself all the same."""
    c = make_cluster("--mdm", "1", "--sds", "2", "--device-size", "512MiB", "--pgs", "64")
    disk = tmp_path / "more"

    def state():
        return next(d["state"] for d in c.ashlar("device", "list")["devices"] if d["path"] == str(disk))
    with open(disk, "wb") as f:
        f.truncate(512 * MIB)
    c.ashlar("device", "add", "--sds", "sds2", "--pool", "pool1", "--path", str(disk))
    wait_until("the disk to be taken", 30, lambda: state() == "up")
    os.truncate(disk, 508 * MIB)
    wait_until("the disk to be missed", 30, lambda: state() == "failed")
    os.truncate(disk, 512 * MIB)
    wait_until("the disk to be back", 60, lambda: state() == "up")
    c.wait_in_sync()


def test_one_disk_under_two_names(make_cluster, loop, tmp_path):
    """Two paths lead to one disk, and both are added at a time. One of the orders is refused."""
    disk = tmp_path / "disk"
    with open(disk, "wb") as f:
        f.truncate(TIB)
    names = [loop(disk), loop(disk)]
    c = make_cluster("--mdm", "1", "--sds", "2", "--device-size", "512MiB", "--pgs", "64")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        said = list(pool.map(lambda name: c.run("device", "add", "--sds", "sds2", "--pool", "pool1", "--path", name), names))
    assert sorted(p.returncode for p in said) == [0, 1], said
    with open(os.path.join(c.dir, "sds2", "log"), encoding="utf-8") as f:
        assert sum("event=device_open path=/dev/loop" in line for line in f) == 1


def test_more_than_two_tebibytes(make_cluster):
    """Offsets beyond 32 bits of sectors and of MiB: a sparse disk of 3 TiB, a volume of 2.5 TiB, writes at both ends and
    around 2 TiB; a server dies and comes back, everything is compared."""
    c = make_cluster("--mdm", "1", "--sds", "2", "--device-size", "3TiB", "--pgs", "64")
    size = 5 * TIB // 2
    c.volume("big", f"{size // MIB}MiB")
    server = c.nbd("big")
    h = connect(server)
    places = [0, TIB, 2 * TIB - 4096, 2 * TIB, 2 * TIB + MIB, size - 8192]
    for i, at in enumerate(places):
        h.pwrite(bytes([i + 1]) * 8192, at)
    h.flush()
    c.control("kill", "sds2")
    wait_until("the loss to be noticed", 30, lambda: c.status()["degraded_pgs"] > 0)
    h.pwrite(b"\x77" * 8192, 2 * TIB + MIB)
    c.control("start", "sds2")
    c.wait_in_sync()
    c.control("kill", "sds1")
    want = {at: bytes([i + 1]) * 8192 for i, at in enumerate(places)}
    want[2 * TIB - 4096] = b"\x03" * 4096 + b"\x04" * 4096
    want[2 * TIB + MIB] = b"\x77" * 8192
    for at, data in want.items():
        assert h.pread(8192, at) == data, hex(at)
    assert h.pread(MIB, TIB + MIB) == bytes(MIB)
    h.shutdown()
    server.stop()
