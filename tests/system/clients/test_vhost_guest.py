# SPDX-License-Identifier: MIT
"""A Linux guest boots from vhost-user volumes and verifies its I/O with fio through faults and a live migration."""
import re
import shutil
import subprocess

import pytest

from lib import qemu, vhost
from lib.vm import console, guest
from lib.vm.rootfs import tree
from lib.wait import wait_until

MIB = 1 << 20
pytestmark = [pytest.mark.full,
              pytest.mark.skipif(not shutil.which("syslinux"), reason="run: deploy/packages/install vm integration")]

INITRD = """#!/bin/busybox sh
/bin/busybox --install -s /bin
set -e
mkdir -p /dev /new
mount -t devtmpfs none /dev
for module in /*.ko; do insmod $module; done
mount -t ext4 /dev/vdb /new
mount --move /dev /new/dev
exec switch_root /new /init
"""
# Each pass of each CPU writes its own pattern, so a lost write leaves stale data that fio detects.
INIT = """#!/bin/busybox sh
/bin/busybox --install -s /bin
mount -t proc none /proc
mount -t sysfs none /sys
verify() {
    fio --name=j --filename=/dev/vdc --direct=1 --ioengine=libaio --iodepth=16 --rw=randwrite --bsrange=4k-256k \\
        --fsync=64 --verify=pattern --verify_fatal=1 --verify_state_save=0 --thread "$@" >/log.$1 2>&1 ||
        { cat /log.$1; echo FAILED; }
}
for cpu in 0 1; do
    pass=1
    while :; do
        verify --cpus_allowed=$cpu --offset=$((cpu * 64))M --size=64M --verify_pattern="\\"pass $pass\\"%o"
        echo "cpu$cpu verified"
        pass=$((pass + 1))
    done &
done
echo "serial $(cat /sys/block/vdc/serial) queues $(ls /sys/block/vdc/mq | wc -l)"
while :; do
    echo "stat $(cat /sys/block/vdc/stat) end"
    if [ ! -e /grown ] && [ $(cat /sys/block/vdc/size) -gt 262144 ]; then
        verify --offset=128M --verify_pattern=%o
        blkdiscard -o 134217728 /dev/vdc && touch /grown && sync && echo "growth verified"
    fi
    sleep 0.2
done
"""


def install(cluster, directory):
    """The firmware loads the kernel from the volume `boot`; the root file system is on `root`."""
    kernel = guest.default_kernel()
    initrd = tree(directory / "initrd", INITRD, "busybox")
    for index, path in enumerate(guest.module_files(kernel, ("virtio_pci", "virtio_blk", "crc32c_generic", "ext4"))):
        shutil.copy(path, initrd / f"{index:02}.ko")
    tree(directory / "root", INIT, "busybox", "fio")
    (directory / "syslinux.cfg").write_text(
        "DEFAULT linux initrd=initrd.img console=ttyS0 quiet no_timer_check mitigations=off panic=0\n")
    subprocess.run(["sh", "-ec", f"""
        (cd initrd; find . | cpio --quiet -o -H newc >../initrd.img)
        /sbin/mkfs.fat -C boot.raw 32768 >/dev/null
        mcopy -i boot.raw /boot/vmlinuz-{kernel} ::linux
        mcopy -i boot.raw initrd.img syslinux.cfg ::
        syslinux --install boot.raw
        /sbin/mkfs.ext4 -q -d root root.raw 160M >/dev/null"""], cwd=directory, check=True)
    for name in ("boot", "root"):
        image = directory / f"{name}.raw"
        cluster.volume(name, str(image.stat().st_size))
        server = cluster.nbd(name)
        subprocess.run(["qemu-img", "convert", "-n", "-f", "raw", "-O", "raw", image, server.uri], check=True)
        server.stop()
        image.unlink()
    shutil.rmtree(directory / "root")


class Guest(qemu.Qemu):
    def __init__(self, cluster, directory, server, **how):
        sockets = map(server.socket, ("boot", "root", "data"))
        super().__init__(cluster, directory, sockets, "-smp", "2", "-cpu", "Nehalem",
                         "-no-reboot", "-serial", f"file:{directory}/console", kib=qemu.MIGRATABLE_RAM_KIB, **how)

    def console(self):
        text = (self.dir / "console").read_text(errors="replace")
        assert self.proc.poll() is None and not console.findings(text), text[-3000:]
        assert not re.search(r"FAILED|I/O error|panic|not a head", text), text[-3000:]
        return text

    def wait_for(self, *words, more=1):
        for word, count in [(word, self.console().count(word)) for word in words]:
            wait_until(f"the guest to print {word}", 600, lambda: self.console().count(word) >= count + more)

    def wait_for_writes(self):
        def writes():
            return [int(line.split()[4]) for line in re.findall(r"stat ([\d ]+) end", self.console())] or [0]
        before = writes()[-1]
        wait_until("the guest to write", 600, lambda: writes()[-1] > before + 500)


def test_verified_io_survives(make_cluster, tmp_path):
    cluster = make_cluster("--secure", "--sds", "3", "--pgs", "64", "--device-size", "1GiB")
    install(cluster, tmp_path)
    cluster.volume("data", "128MiB")
    volumes = ["boot", "root", "data"]
    server = vhost.Server(cluster, "hv1", volumes)
    source = Guest(cluster, tmp_path / "source", server)
    source.wait_for_writes()
    assert "serial data queues 2" in source.console()

    def kill_with_requests_in_flight():
        cluster.ashlar("mapping", "set", "data", "sdc1", "--iops-limit", "10")
        source.wait_for("stat", more=3)
        server.kill()
        cluster.ashlar("mapping", "set", "data", "sdc1", "--iops-limit", "0")
        server.start()
        source.wait_for_writes()
        return "event=vhost_replay volume=data" in server.log()
    wait_until("a replay", 600, kill_with_requests_in_flight)
    for stop in (server.kill, server.end):
        stop()
        server.start()
        source.wait_for_writes()

    cluster.control("kill", "sds2")
    cluster.control("kill", cluster.leader())
    source.wait_for_writes()
    cluster.ashlar("volume", "resize", "data", "--size", "144MiB")
    wait_until("the guest to use the growth", 600, lambda: "growth verified" in source.console())

    sdc = vhost.add_host(cluster, "hv2")
    for name in volumes:
        cluster.ashlar("volume", "map", name, "hv2", "--shared")
    target = Guest(cluster, tmp_path / "target", vhost.Server(cluster, "hv2", volumes, sdc=sdc), incoming=True)
    source.migrate(target, max_bandwidth=1 << 30)
    source.console()
    source.end()
    for name in volumes:
        cluster.ashlar("volume", "unmap", name, "sdc1")
    target.wait_for("cpu0 verified", "cpu1 verified", more=2)
    target.end()
