# SPDX-License-Identifier: MIT
"""Freed extents reach the disks as discards."""
import os

from lib.wait import wait_until

MIB = 1 << 20


def allocated_mib(path):
    return os.stat(path).st_blocks * 512 // MIB


def test_freed_space_is_returned(make_cluster, loop, tmp_path):
    sparse, backing, preallocated = (tmp_path / name for name in ("sparse", "backing", "preallocated"))
    for number, path in enumerate((sparse, backing, preallocated), 1):
        with open(path, "wb") as f:
            f.truncate(256 * MIB)
        directory = tmp_path / "cluster0" / f"sds{number}"
        directory.mkdir(parents=True)
        (directory / "dev1.img").symlink_to(loop(path) if path == backing else path)
    cluster = make_cluster("--mdm", "1", "--sds", "3", "--pgs", "64", "--device-size", "256MiB")
    cluster.control("stop", "sds3")
    with open(preallocated, "r+b") as f:
        os.posix_fallocate(f.fileno(), 0, 256 * MIB)
    cluster.control("start", "sds3")
    cluster.wait_in_sync()
    cluster.wait_balanced()
    log = str(tmp_path / "acks")
    for name, size, options in (("gone", "96MiB", ()), ("kept", "8MiB", ("--ack-log", log))):
        cluster.volume(name, size)
        load = cluster.run("--volume", name, "--fill", "--rw", "write", "--bs", "64k", "--qd", "8", "--runtime", "1",
                           *options, program="ashlar-load")
        assert load.returncode == 0, load.stderr
    assert min(allocated_mib(sparse), allocated_mib(backing)) > 32

    cluster.ashlar("volume", "unmap", "--volume", "gone", "--sdc", "sdc1")
    cluster.ashlar("volume", "delete", "--volume", "gone")
    wait_until("the discards", 180, lambda: max(allocated_mib(sparse), allocated_mib(backing)) < 20)
    assert allocated_mib(preallocated) >= 256
    check = cluster.run("--volume", "kept", "--check", log, program="ashlar-load")
    assert check.returncode == 0, check.stderr
