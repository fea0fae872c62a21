# SPDX-License-Identifier: MIT
"""A Debian image is imported, snapshotted and cloned 100 times, and QEMU boots from two clones."""
import hashlib
import pathlib
import shutil
import subprocess

import pytest

from lib.env import ROOT
from lib.namespace import host_network
from lib.snapshots import MIB, contents, delete_everything, exported

INITRD_INIT = """#!/busybox sh
for module in /*.ko; do /busybox insmod "$module" 2>&-; done
/busybox mkdir -p /dev /root
/busybox mount -t devtmpfs dev /dev
/busybox mount -t ext4 /dev/vda /root
exec /busybox switch_root /root /boot.sh
"""
BOOT = """#!/bin/dash
. /etc/os-release
echo "$clone" >>/var/log/boots
echo "$ID booted as [$(/bin/cat /var/log/boots)]"
/bin/busybox mount -t proc proc /proc
/bin/busybox mount -o remount,ro /
/bin/busybox poweroff -f
"""


def run(*argv, **how):
    return subprocess.check_output(argv, stdin=subprocess.DEVNULL, text=True, errors="replace", timeout=600, **how)


def write_script(path, text):
    path.write_text(text)
    path.chmod(0o755)


def build_image(root, image):
    mirror = run(f"{ROOT}/deploy/packages/mirror").strip()
    with host_network():
        run("mmdebstrap", "--quiet", "--variant=extract", "--include=base-files,dash,coreutils,busybox-static",
            "bookworm", root, f"deb {mirror} bookworm main")
    write_script(root / "boot.sh", BOOT)
    run("mkfs.ext4", "-q", "-b", "4096", "-d", root, image, "96M")


def build_initrd(directory, busybox, version):
    directory.mkdir()
    shutil.copy(busybox, directory)
    write_script(directory / "init", INITRD_INIT)
    needed = run("modprobe", "-S", version, "--show-depends", "-a", "virtio_pci", "virtio_blk", "ext4").split()
    for i, module in enumerate(dict.fromkeys(word for word in needed if word.startswith("/"))):
        shutil.copy(module, directory / f"{i:02}.ko")
    run("sh", "-c", "ls | ./busybox cpio -o -H newc >../initrd.cpio", cwd=directory)
    return directory.parent / "initrd.cpio"


@pytest.mark.full
def test_hundred_clones_of_a_debian_image(make_cluster, tmp_path):
    kernel = max(pathlib.Path("/boot").glob("vmlinuz-6.1.*"), default=None)
    if not kernel or not shutil.which("qemu-system-x86_64"):
        pytest.skip("run: deploy/packages/install vm")
    image = tmp_path / "debian.img"
    build_image(tmp_path / "root", image)
    initrd = build_initrd(tmp_path / "initrd", tmp_path / "root/bin/busybox", kernel.name.removeprefix("vmlinuz-"))
    checksum = hashlib.sha256(image.read_bytes()).digest()
    c = make_cluster("--mdm", "1", "--sds", "3", "--pgs", "64")
    c.ashlar("volume", "create", "debian", "--size", "96MiB")
    with exported(c, "debian") as uri:
        run("nbdcopy", image, uri)
    c.ashlar("snapshot", "create", "golden", "--volume", "debian", "--read-only")
    for i in range(100):
        c.ashlar("volume", "clone", "golden", f"vm{i}")
    assert c.ashlar("pool", "show", "pool1")["used_bytes"] <= 96 * MIB
    for clone in ("vm0", "vm99"):
        with exported(c, clone) as uri:
            console = run("qemu-system-x86_64", "-accel", "tcg", "-m", "256", "-nographic", "-no-reboot",
                          "-nic", "none", "-kernel", kernel, "-initrd", initrd,
                          "-append", f"console=ttyS0 quiet panic=-1 no_timer_check clone={clone}",
                          "-drive", f"file={uri},format=raw,if=virtio")
        assert f"debian booted as [{clone}]" in console
        image.write_bytes(contents(c, clone))
        run("e2fsck", "-fn", image)
        assert run("debugfs", "-R", "cat /var/log/boots", image) == f"{clone}\n"
    for name in ("golden", "vm50"):
        assert hashlib.sha256(contents(c, name)).digest() == checksum
    delete_everything(c)
