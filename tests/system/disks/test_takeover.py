# SPDX-License-Identifier: MIT
"""Repair and discovery tools find no former file system on a disk that Ashlar has formatted."""
import os
import struct
import subprocess

import pytest

from lib.cluster import DevCluster

# name: (command that creates it on $1, command that succeeds if it finds a remnant)
EXT4 = "e2fsck -n $1 | grep 'Pass 1' || dumpe2fs -h -o superblock=98304 -o blocksize=4096 $1 | grep 0xEF53"
XFS = "xfs_repair -n -f $1 2>&1 | grep -E 'found candidate|Phase 2'"
FORMER = {
    "ext4": ("mkfs.ext4 -q -b 4096 $1", EXT4),
    "ext4-groups": ("mkfs.ext4 -q -b 4096 -g 8000 $1",
                    "dumpe2fs -h -o superblock=72000 -o blocksize=4096 $1 | grep 0xEF53"),
    "xfs": ("mkfs.xfs -q $1", XFS),
    "btrfs": ("mkfs.btrfs -q $1", "btrfs inspect-internal dump-super -s 1 $1 | grep '_BHRfS_M'"),
    "gpt": ("sgdisk -n 1:100M:+300M $1", "sgdisk -p $1 2>&1 | grep -E ' 8300 |valid backup'"),
    "partition": ("sgdisk -n 1:100M:+300M $1 && mkfs.ext4 -qF -b 4096 -E offset=104857600 $1 300M",
                  "blkid -p -O 100M $1 || "
                  "dumpe2fs -h -o superblock=32768 -o blocksize=4096 $1?offset=104857600 | grep 0xEF53"),
}
# What the operator did before adding the disk.
PREPARED = {"force": "true", "wipefs": "wipefs -a $1", "dd": "dd if=/dev/zero of=$1 bs=1M count=4 conv=notrunc"}
CASES = [(name, "force") for name in FORMER] + [
    ("ext4-groups", "wipefs"), ("xfs", "wipefs"), ("ext4", "dd"), ("xfs", "dd"), ("btrfs", "dd"), ("gpt", "dd")]


@pytest.fixture(scope="module")
def small(tmp_path_factory):
    cluster = DevCluster(tmp_path_factory.mktemp("takeover") / "cluster", "--mdm", "1", "--sds", "2", "--pgs", "64")
    yield cluster
    cluster.down()


def succeeds(script, disk):
    env = dict(os.environ, PATH=os.environ["PATH"] + ":/usr/sbin:/sbin")
    return subprocess.run(["sh", "-c", script, "sh", disk], env=env, timeout=120, check=False).returncode == 0


def add(cluster, disk, *options):
    return cluster.run("device", "add", "--sds", "sds1", "--pool", "pool1", "--path", str(disk), *options)


@pytest.mark.parametrize("former,prepared", CASES)
def test_no_former_file_system_is_found(small, tmp_path, former, prepared):
    disk = tmp_path / f"{former}-{prepared}"
    create, find = FORMER[former]
    assert succeeds(f"truncate -s 512M $1 && {create} && {PREPARED[prepared]}", disk)
    assert succeeds(find, disk)
    added = add(small, disk, *(["--force"] if prepared == "force" else []))
    assert added.returncode == 0, added.stderr
    assert not succeeds(find, disk)
    assert not succeeds("wipefs $1 | grep .", disk)


def test_a_superblock_with_a_bad_checksum_needs_force(small, tmp_path):
    disk = tmp_path / "damaged"
    disk.write_bytes(bytes(512) + struct.pack("<8sQII8s", b"LABELONE", 1, 0xbad, 32, b"LVM2 001"))
    os.truncate(disk, 512 << 20)
    assert "LVM2_member" in add(small, disk).stderr
    assert add(small, disk, "--force").returncode == 0
    assert not succeeds("wipefs $1 | grep .", disk)


def test_a_refused_disk_is_not_modified(small, tmp_path):
    disk = tmp_path / "refused"
    assert succeeds("mkfs.ext4 -q $1 300M && cp $1 $1.before", disk)
    assert "--force" in add(small, disk).stderr
    assert succeeds("cmp $1 $1.before", disk)
