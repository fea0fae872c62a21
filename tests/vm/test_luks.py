# SPDX-License-Identifier: MIT
"""Encryption at rest, over two boots of one guest."""
import mmap
import os

import pytest

from lib.vm import console, guest

pytestmark = pytest.mark.full
PATTERN = b"a secret pattern"  # as in inside/luks.py
DISK_MIB = (300, 300, 64, 1024)


class Server(guest.Guest):
    """Its disks outlive a boot."""

    def __init__(self, out, files):
        super().__init__(str(out))
        self.files = files

    def argv(self, initrd, disk_files):
        return super().argv(initrd, self.files)


@pytest.fixture
def disks(tmp_path):
    files = [tmp_path / f"disk{i}" for i in range(len(DISK_MIB))]
    for file, mib in zip(files, DISK_MIB):
        file.touch()
        os.truncate(file, mib << 20)
    yield files
    for file in files:
        file.unlink()


def boot(directory, files, test):
    (directory / test).mkdir()
    server = Server(directory / test, files)
    assert server.run(["/usr/bin/python3", os.path.join(guest.HERE, "inside", "luks.py"), test], 900) == 0
    assert not console.findings(server.console())


def test_data_is_encrypted_and_returns_after_a_reboot(tmp_path, disks):
    for test in "FirstBoot", "SecondBoot":
        boot(tmp_path, disks, test)
        for file in disks[:3]:
            with open(file, "rb") as f, mmap.mmap(f.fileno(), 0, prot=mmap.PROT_READ) as raw:
                assert raw[:4] == b"LUKS" and raw.find(PATTERN) == -1


def test_playbook_prepares_disks(tmp_path, disks):
    boot(tmp_path, disks, "Playbook")
