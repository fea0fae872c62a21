# SPDX-License-Identifier: MIT
"""What ashlar-helper's wipe erases of other systems."""
import ctypes
import os
import signal
import socket
import subprocess
from typing import Any

import pytest

from lib.helper import Sandbox
from lib.inventory import IMAGES

MIB, GIB = 1 << 20, 1 << 30


def request(box: Sandbox, name: str) -> bytes:
    """Names the disk by its tag, as ash_disk_tag() computes it."""
    xxh3 = ctypes.CDLL("libxxhash.so.0").XXH3_64bits
    xxh3.argtypes, xxh3.restype = (ctypes.c_char_p, ctypes.c_size_t), ctypes.c_uint64
    disk = box.disks()[name]
    tag = disk.size
    for part in (disk.path.encode(), disk.serial.encode(), disk.device_uuid, disk.cache_uuid):
        tag = (tag * 1000003 + (xxh3(part, len(part)) if part else 0)) % (1 << 64)
    return f"wipe {tag}\n".encode()


def wipe(box: Sandbox, name: str) -> Any:
    return box.ask(request(box, name))


def test_labels_at_the_ends_of_the_disk_and_its_partitions(box: Sandbox) -> None:
    image = box.inventory.add("sda", "A", size=GIB + 512)
    box.run(f"sgdisk -n 1:100M:+200M {IMAGES}/sda")
    # ZFS has two labels of 256 KiB at each end.
    places = [start + label for start in (100 * MIB, 300 * MIB - MIB // 2, GIB - MIB // 2) for label in (0, MIB // 4)]
    with image.open("r+b") as file:
        for at in places:
            os.pwrite(file.fileno(), b"label", at)
        assert not wipe(box, "sda").code
        assert [at for at in places if any(os.pread(file.fileno(), 5, at))] == []
    assert not box.run(f"wipefs {IMAGES}/sda") and not box.disks()["sda"].reason


def test_copies_of_a_bluestore_label(box: Sandbox) -> None:
    """On the whole disk, and in a logical volume that starts at 1 MiB."""
    places = [start + gib * GIB for start in (0, MIB) for gib in (0, 1, 10)]
    with box.inventory.add("sda", "A", size=11 * GIB).open("r+b") as file:
        for at in places:
            os.pwrite(file.fileno(), b"bluestore block device\n", at)
        assert not wipe(box, "sda").code
        assert [at for at in places if any(os.pread(file.fileno(), 23, at))] == []


@pytest.mark.ci
@pytest.mark.parametrize("fill", ["mke2fs -qF", "sgdisk -n 1:100M:+200M"])
def test_an_interrupted_wipe_frees_nothing_and_can_be_repeated(box: Sandbox, fill: str) -> None:
    box.inventory.add("sda", "A")
    for call, count in (("pwrite64", 1), ("pwrite64", 2), ("pwrite64", 40), ("fsync", 1)):
        box.run(f"{fill} {IMAGES}/sda")
        ours, theirs = socket.socketpair()
        with ours, theirs:
            ours.sendall(request(box, "sda"))
            killed = subprocess.run([*box.enter, "strace", "-o", "/dev/null", "-e",
                                     f"inject={call}:signal=KILL:when={count}", "/usr/libexec/ashlar/ashlar-helper"],
                                    stdin=theirs, timeout=120, check=False)
        assert killed.returncode == -signal.SIGKILL and box.disks()["sda"].reason
        assert not wipe(box, "sda").code
        assert not box.run(f"wipefs {IMAGES}/sda") and not box.disks()["sda"].reason
