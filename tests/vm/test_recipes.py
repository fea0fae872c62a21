# SPDX-License-Identifier: MIT
"""The manual's pages on dm-vdo, NFS and booting from iSCSI, as written."""
import contextlib
import hashlib
import os
import random
import re
import shutil
import subprocess
import uuid

import pytest

from lib.cluster import DevCluster
from lib.env import ROOT
from lib.manual import page_blocks, shell
from lib.qemu import Qemu
from lib.vm import console, guest, kmod
from lib.vm.initiator import Initiator, debian13_kernel
from lib.vm.rootfs import tree
from lib.wait import wait_in_guest

pytestmark = [pytest.mark.full, pytest.mark.skipif(os.geteuid() != 0, reason="network namespaces need root")]

IPXE = "/usr/lib/ipxe/ipxe.lkrn"
DEVICE = "DEVICE=$(ls /dev/disk/by-id/ashlar-vol-*)\n"


@pytest.fixture(name="start")
def fixture_start(tmp_path):
    assert os.path.exists(IPXE) and shutil.which("vdoformat"), "run: deploy/packages/install recipes"
    with contextlib.ExitStack() as stack:
        def start(*options):
            c = DevCluster(tmp_path / "c", "--netns", "--mdm", "1", "--sds", "2", "--pgs", "16", *options)
            stack.callback(c.down)
            for number in (1, 2):
                c.ashlar("sdc", "add", f"host{number}", "--guid", uuid.UUID(int=number))
            return c
        yield start


@contextlib.contextmanager
def client_host(c, directory, number):
    """A guest with the kernel client. Leaving the block cuts its power."""
    module = kmod.module(debian13_kernel())
    rules = f"{ROOT}/deploy/udev/60-ashlar.rules"
    with Initiator(directory / f"host{number}", c, debian13_kernel(), number).booted() as vm:
        vm.sh(f"""hostname host{number}; cp {rules} /etc/udev/rules.d; udevadm control --reload
            modprobe -a crc32c_generic ext4 $(modinfo -F depends {module} | tr , ' '); insmod {module}
            ASHLAR_MDM={c.env["ASHLAR_MDM"]} ASHLAR_SDC_GUID={uuid.UUID(int=number)} \\
                {c.bin}/ashlar-sdc >/tmp/vm/agent.log 2>&1 &""")
        yield vm


def wait_for(vm, condition):
    vm.sh(f"until {condition}; do sleep 1; done")


def test_vdo_stores_shuffled_copies_once_and_survives_a_crash(start, tmp_path):
    c = start("--devices", "1", "--device-size", "12GiB")
    create, setup, statistics = page_blocks("attaching/vdo.md", "Setup")
    shell(c, tmp_path, create)
    rng, digests = random.Random(1), []
    blocks = [rng.randbytes(4096) for _ in range(4096)]
    with client_host(c, tmp_path, 1) as vm:
        def data_blocks():
            return int(re.search(r"data blocks used *: (\d+)", vm.sh(statistics))[1])
        for copy in range(4):
            rng.shuffle(blocks)
            (tmp_path / "host1" / f"copy{copy}").write_bytes(b"".join(blocks))
            digests.append(hashlib.md5(b"".join(blocks)).hexdigest())
        wait_for(vm, DEVICE.strip())
        vm.sh(DEVICE + setup)
        wait_for(vm, "dmsetup status archive-pool-vpool | grep 'online online'")
        before = data_blocks()
        vm.sh("for copy in /tmp/vm/copy?; do cp $copy /srv; sync -f /srv; done")
        copies = (data_blocks() - before) / len(blocks)
        print(f"four shuffled copies take the data blocks of {copies:.3f}")
        assert 1 <= copies <= 1.1
        vm.sh("dd if=/dev/urandom of=/srv/unflushed bs=64k oflag=direct &")
        wait_for(vm, "test -s /srv/unflushed")
    c.ashlar("mapping", "move", "archive", "--from", "host1", "--to", "host2")
    with client_host(c, tmp_path, 2) as vm:
        wait_for(vm, DEVICE.strip())
        vm.sh(*page_blocks("attaching/vdo.md", "After a crash"))
        assert vm.sh("touch /srv/writable; md5sum /srv/copy?").split()[::2] == digests


WRITER = """(exec 3>/mnt/log; flock 3; n=0
    until [ -e /run/stop ]; do
        n=$((n + 1)); echo $n | dd conv=fsync status=none >&3; echo $n >>/run/acked; sleep 0.3
    done
    touch /run/stopped) >/tmp/vm/writer.log 2>&1 &"""


def test_an_nfs_share_moves_and_its_old_server_is_fenced(start, tmp_path):
    c = start()
    (create, mkfs), (serve, mount), (move, withdraw) = (
        page_blocks("attaching/nfs.md", section) for section in ("Setup", "Serving", "Takeover"))
    shell(c, tmp_path, create)
    with client_host(c, tmp_path, 1) as old, client_host(c, tmp_path, 2) as new, \
            Initiator(tmp_path / "client", c, debian13_kernel()).booted() as client:
        def writes_continue():
            count = int(client.sh("touch /run/acked; wc -l </run/acked"))
            wait_for(client, f"grep -x {count + 3} /run/acked")
        subnet = client.address.rpartition(".")[0]
        settings = f"ADDRESS={subnet}.240 INTERFACE=eth1 CLIENTS={subnet}.0/24\n"
        for server in (old, new):
            server.sh("mkdir /var/lib/nfs; touch /var/lib/nfs/etab")  # a guest's /var/lib is empty
        wait_for(old, DEVICE.strip())
        old.sh(settings + DEVICE + mkfs + serve)
        client.sh(settings + mount + WRITER)
        writes_continue()

        subprocess.run(["ip", "link", "set", old.tap, "nomaster"], check=True)
        old.sh("(dd if=/dev/zero of=/srv/files/log bs=4k count=1 oflag=direct conv=notrunc,fsync && r=0 || r=$?\n"
               "echo $r >/run/late) &")
        shell(c, tmp_path, move)
        wait_for(new, DEVICE.strip())
        new.sh(settings + DEVICE + serve)
        writes_continue()
        assert re.search("type: (lock|deleg, access: r?w)", new.sh("cat /proc/fs/nfsd/clients/*/states"))

        old.sh(settings + withdraw)
        subprocess.run(["ip", "link", "set", old.tap, "master", old.bridge], check=True)
        wait_for(old, "test -s /run/late")
        assert old.sh("cat /run/late") == "1\n"
        writes_continue()
        client.sh("touch /run/stop")
        wait_for(client, "test -e /run/stopped")
        assert new.sh("dd if=/srv/files/log iflag=direct bs=1M status=none") == client.sh("cat /run/acked")


ROOT_INIT = """#!/bin/busybox sh
/bin/busybox --install -s /bin
set -e
mkdir -p /etc/iscsi /run/lock
echo root:x:0:0::/:/bin/sh >/etc/passwd
echo InitiatorName=iqn.2004-10.com.example:host1 >/etc/iscsi/initiatorname.iscsi
touch /etc/iscsi/iscsid.conf
iscsid
{tuning}
while sleep 1; do
    head -c 65536 /dev/urandom >/run/data
    dd if=/run/data of=/data bs=64k conv=fsync status=none
    dd if=/data bs=64k iflag=direct status=none | cmp - /run/data
    echo verified
done
"""


def make_boot_disk(directory, settings, command_line, tuning):
    """The host's initramfs has open-iscsi. A second archive adds the file that update-initramfs would."""
    kernel = guest.default_kernel()
    root = tree(directory / "root", ROOT_INIT.format(tuning=tuning), "busybox", "iscsid")
    (directory / "etc").mkdir()
    (directory / "etc" / "iscsi.initramfs").write_text(settings)
    (directory / "syslinux.cfg").write_text(
        "DEFAULT linux initrd=initrd.img,more.img root=LABEL=root rw init=/init console=ttyS0 no_timer_check "
        f"mitigations=off panic=-1 {command_line}")
    subprocess.run(["sh", "-ec", f"""
        find etc | cpio --quiet -o -H newc >more.img
        mkfs.fat -h 2048 -C fat 130048
        mcopy -i fat /boot/vmlinuz-{kernel} ::linux
        mcopy -i fat /boot/initrd.img-{kernel} ::initrd.img
        mcopy -i fat more.img syslinux.cfg ::
        syslinux --install fat
        cp /usr/lib/syslinux/mbr/mbr.bin boot1.raw
        dd if=fat of=boot1.raw bs=1M seek=1 conv=sparse
        truncate -s 192M boot1.raw
        printf '1M,127M,e,*\n128M,,L\n' | sfdisk -q boot1.raw
        mkdir -p {root}/run
        mkfs.ext4 -q -F -L root -E offset={128 << 20} -d {root} boot1.raw 64M"""], cwd=directory, check=True)


def test_a_host_boots_from_iscsi_and_outlives_the_owner(start, tmp_path):
    c = start("--secure", "--targets", "2")
    port, subnet = c.data()["base_port"], c.data()["nodes"]["mdm1"]["ip"].rpartition(".")[0]
    values = {"10.0.1.50": f"{subnet}.240", "10.0.1.250": f"{subnet}.250", "CHAP_SECRET": "secret-of-host1"}

    def block(section, language="sh"):
        text, = page_blocks("attaching/iscsi-boot.md", section, language)
        return re.sub("|".join(values), lambda match: values[match[0]], text)

    def served():
        target = c.ashlar("target", "show", "boot1")
        return target["state"] == "served" and target

    def passes():
        text = (tmp_path / "console").read_text(errors="replace")
        assert vm.proc.poll() is None and not console.findings(text), text[-3000:]
        return text.count("\nverified")
    (tmp_path / "host1.secret").write_text(values["CHAP_SECRET"])
    shell(c, tmp_path, block("The volume"))
    values["TARGET_IQN"] = wait_in_guest("the target", 20, served)["urls"][0].split("/")[3]
    make_boot_disk(tmp_path, block("Linux", "ini"), block("Linux", "text"), block("Linux"))
    shell(c, tmp_path, block("Installing the image"))
    owner = wait_in_guest("the target", 20, served)["owner"]
    (tmp_path / "script").write_text(block("iPXE", "ipxe"))
    vm = Qemu(c, tmp_path / "q", [], "-S", "-no-reboot", "-kernel", IPXE, "-initrd", tmp_path / "script",
              "-machine", "graphics=off", "-serial", f"file:{tmp_path}/console", "-device", "virtio-rng-pci",
              "-netdev", f"tap,id=n,ifname=ashvm{port},script=no,downscript=no",
              "-device", "virtio-net-pci,netdev=n,romfile=", kib=768 << 10)
    subprocess.run(["ip", "link", "set", f"ashvm{port}", "master", f"ashbr{port}", "up"], check=True)
    vm.qmp("cont")
    wait_in_guest("writes to the root file system", 120, lambda: passes() >= 5)
    c.control("kill", owner)
    before = passes()
    wait_in_guest("writes through the other node", 60, lambda: passes() >= before + 3)
    vm.end()
