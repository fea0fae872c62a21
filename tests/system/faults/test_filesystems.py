# SPDX-License-Identifier: MIT
"""File systems on volumes while servers die one after the other: no file is lost or changed, and they are whole afterwards."""
import contextlib
import hashlib
import os
import random
import shutil
import subprocess
import threading

import pytest

from lib.wait import wait_until

KINDS = {"ext4": ("128MiB", ["mkfs.ext4", "-q"], ["e2fsck", "-f", "-n"]),
         "xfs": ("320MiB", ["mkfs.xfs", "-q"], ["xfs_repair", "-n"])}  # less is no XFS


def run(*argv, timeout=120):
    p = subprocess.run(argv, capture_output=True, text=True, timeout=timeout, check=False)
    assert p.returncode == 0, f"{' '.join(argv)}: {p.stdout}{p.stderr}"
    return p.stdout.strip()


class Mounted:
    """A volume with a file system, mounted: a loop device over a file of nbdfuse."""

    def __init__(self, cluster, kind, directory):
        size, self.mkfs, self.fsck = KINDS[kind]
        cluster.volume(kind, size)
        self.file, self.top, self.device = str(directory / f"{kind}.volume"), str(directory / kind), "none"
        open(self.file, "ab").close()  # what it is mounted on
        os.mkdir(self.top)
        self.fuse = subprocess.Popen(["nbdfuse", self.file, cluster.nbd(kind).uri])

    def begin(self):
        wait_until(f"{self.file} to be there", 20, lambda: os.path.ismount(self.file) or self.fuse.poll() is not None)
        self.device = run("losetup", "--find", "--show", "--direct-io=on", self.file)
        run(*self.mkfs, self.device)
        self.mount()

    def mount(self):
        run("mount", self.device, self.top)

    def unmount(self):
        run("umount", self.top)

    def is_released(self):
        """A mount namespace that another test has created keeps a copy of the mount while it exists."""
        try:
            os.close(os.open(self.device, os.O_RDONLY | os.O_EXCL))
        except OSError:
            return False
        return True

    def check(self):
        wait_until(f"{self.device} to be released", 120, self.is_released)
        run("blockdev", "--flushbufs", self.device)  # file systems write past the device's page cache
        run(*self.fsck, self.device)

    def end(self):
        """Also when I/O hangs: it fails once nbdfuse is gone."""
        self.fuse.terminate()
        with contextlib.suppress(subprocess.TimeoutExpired):
            self.fuse.wait(10)
        self.fuse.kill()
        for argv in (["umount", "-l", self.top], ["losetup", "-d", self.device], ["umount", "-l", self.file]):
            subprocess.run(argv, capture_output=True, timeout=60, check=False)


class Tree(threading.Thread):
    """Makes, changes, renames and deletes files, and knows what should be there."""

    def __init__(self, top, seed):
        super().__init__()
        self.top, self.rng, self.files, self.steps = top, random.Random(seed), {}, 0
        self.over, self.error = threading.Event(), None

    def run(self):
        try:
            while not self.over.is_set():
                self.step()
                self.steps += 1
        except OSError as e:
            self.error = e

    def step(self):
        name = f"{self.rng.randrange(8)}/{self.rng.randrange(40)}"
        path = os.path.join(self.top, name)
        what = self.rng.randrange(10)
        if name not in self.files or what < 5:
            os.makedirs(os.path.dirname(path), exist_ok=True)
            data = self.rng.randbytes(self.rng.choice((0, 100, 5000, 70_000, 300_000)))
            with open(path, "wb") as f:
                f.write(data)
                if what % 2:
                    f.flush()
                    os.fsync(f.fileno())
            self.files[name] = hashlib.sha256(data).digest()
        elif what < 8:
            other = f"{self.rng.randrange(8)}/r{self.rng.randrange(40)}"
            os.makedirs(os.path.dirname(os.path.join(self.top, other)), exist_ok=True)
            os.rename(path, os.path.join(self.top, other))
            self.files[other] = self.files.pop(name)
        else:
            os.unlink(path)
            del self.files[name]

    def goes_on(self, what):
        begun = self.steps
        wait_until(f"{self.top} to go on {what}", 60, lambda: self.error or self.steps > begun + 20)
        assert not self.error, f"{self.top} {what}: {self.error}"

    def end(self):
        self.over.set()
        self.join(120)
        assert not self.is_alive() and not self.error, self.error

    def is_there(self):
        found = {}
        for at, _, names in os.walk(self.top):
            for n in names:
                with open(os.path.join(at, n), "rb") as f:
                    found[os.path.relpath(os.path.join(at, n), self.top)] = hashlib.sha256(f.read()).digest()
        assert found == self.files


def test_file_systems_while_servers_die(cluster, tmp_path):
    if os.geteuid() != 0 or not os.path.exists("/dev/fuse") or not shutil.which("nbdfuse"):
        pytest.skip("a volume can be mounted by root only, with /dev/fuse and nbdfuse")
    disks, trees = [], []
    try:
        for seed, kind in enumerate(KINDS):
            disks.append(Mounted(cluster, kind, tmp_path))
            disks[-1].begin()
            trees.append(Tree(disks[-1].top, seed))
            trees[-1].start()
        for sds in (n for n, v in cluster.data()["nodes"].items() if v["kind"] == "sds"):
            cluster.control("kill", sds)
            wait_until(f"the loss of {sds} to be noticed", 30, lambda: cluster.status()["degraded_pgs"] > 0)
            for t in trees:
                t.goes_on(f"without {sds}")
            cluster.control("start", sds)
            cluster.wait_in_sync()
        for disk, tree in zip(disks, trees):
            tree.end()
            disk.unmount()
            disk.check()
            disk.mount()
            tree.is_there()
            disk.unmount()
    finally:
        for t in trees:
            t.over.set()
        for d in disks:
            d.end()
