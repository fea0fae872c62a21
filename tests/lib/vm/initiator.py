# SPDX-License-Identifier: MIT
"""A guest on the private network of a dev cluster that was started with --netns. The test runs commands in it."""
import contextlib
import json
import os
import socket
import subprocess

from . import console, guest

BOOT_S = 300


def debian13_kernel():
    """Debian 12's kernel lacks NVMe authentication."""
    try:
        guest.unpacked_kernel("trixie")
    except guest.Refused:
        subprocess.run([os.path.join(guest.TOP, "tests", "compat", "debian13"), "kernels"], check=True, timeout=3600)
    return "trixie"


class Initiator(guest.Guest):
    """It has one processor: with two, QEMU 7.2 can crash a recent kernel at boot."""

    def __init__(self, out, cluster, kernel=None, number=0):
        os.makedirs(out, exist_ok=True)
        super().__init__(str(out), kernel, memory_mib=1024, cpus=1)
        data = cluster.data()
        self.bridge, self.tap = f"ashbr{data['base_port']}", f"ashvm{data['base_port']}-{number}"
        self.address = data["nodes"]["mdm1"]["ip"].rpartition(".")[0] + f".{250 + number}"
        self.mac = f"02:00:00:80:00:{250 + number:x}"
        self.channel, self.far_end = socket.socketpair()
        self.replies = self.channel.makefile("rb")

    def argv(self, initrd, disk_files):
        return super().argv(initrd, disk_files) + [
            "-chardev", f"socket,id=shell,fd={self.far_end.fileno()}", "-serial", "chardev:shell",
            "-netdev", f"tap,id=n1,ifname={self.tap},script=no,downscript=no",
            "-device", f"virtio-net-pci,netdev=n1,romfile=,mac={self.mac}"]

    def start(self, initrd, disk_files, stdout):
        with self.far_end:
            return subprocess.Popen(self.argv(initrd, disk_files), stdin=subprocess.DEVNULL, stdout=stdout,
                                    pass_fds=[self.far_end.fileno()])

    def reply(self, seconds):
        self.channel.settimeout(seconds)
        line = self.replies.readline()
        assert line, f"the guest has ended; see {self.console_path}"
        return json.loads(line)

    def attempt(self, script, seconds=300):
        """Returns the exit status and the output of a shell script."""
        self.channel.sendall(json.dumps(script).encode() + b"\n")
        return self.reply(seconds)

    def sh(self, script, seconds=300):
        status, output = self.attempt(script, seconds)
        assert status == 0, f"guest# {script}\n{output}"
        return output

    @contextlib.contextmanager
    def booted(self):
        """/etc is writable, and udev runs. Leaving the block fails if the guest's kernel has complained."""
        with contextlib.closing(self.channel), self.replies, \
                self.running(["/usr/bin/python3", os.path.join(guest.HERE, "inside", "shell.py")]):
            self.reply(BOOT_S)
            subprocess.run(["ip", "link", "set", self.tap, "master", self.bridge, "up"], check=True)
            self.sh(f"""ip address add {self.address}/24 dev eth1; ip link set eth1 up
                modprobe overlay; mkdir /run/etc /run/etc.work
                mount -t overlay -o lowerdir=/etc,upperdir=/run/etc,workdir=/run/etc.work overlay /etc
                /lib/systemd/systemd-udevd --daemon; echo 7 >/proc/sys/kernel/printk""")
            yield self
        assert not console.findings(self.console())
