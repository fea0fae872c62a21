# SPDX-License-Identifier: MIT
"""A Kubernetes node on this machine: a mount namespace with the node plugin and the kernel client's stand-in."""
import os
import pathlib
import subprocess
import tempfile

import pytest

from lib.csi.driver import Plugin, scratch, tree, volume_id

NEEDS_ROOT = pytest.mark.skipif(os.geteuid() != 0 or not os.path.exists("/dev/fuse"),
                                reason="mounting needs root, FUSE and loop devices")
# The namespace must not keep the mounts of concurrent tests busy. It lasts until its standard input ends.
HOLD = """findmnt -rno TARGET | grep "^$1/" | sort -r | xargs -rn1 umount --lazy --no-canonicalize
mount --bind "$2" "$2" && mount --make-shared "$2" && echo ready && exec cat"""


class Host:
    def __init__(self, controller, name, *options):
        self.cluster, self.name, self.root = controller.cluster, name, scratch()
        self.kubelet, self.client = self.root / "kubelet", controller.add_node(name)
        for directory in ("kubelet/plugins_registry", "kubelet/plugins/csi", "sys/block", "dev", "etc/default"):
            (self.root / directory).mkdir(parents=True)
        (self.root / "etc/default/ashlar-sdc").write_text(f"#ASHLAR_SDC_NAME=x\nASHLAR_SDC_GUID={self.client.guid}\n")
        self.holder = subprocess.Popen(["unshare", "--mount", "sh", "-c", HOLD, "sh", tempfile.gettempdir(),
                                        self.kubelet], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        assert self.holder.stdout.readline() == b"ready\n"
        self.enter = ["nsenter", "--target", str(self.holder.pid), "--mount"]
        env = self.cluster.env | {"PYTHONPATH": str(tree()),
                                  "API_KEY": (controller.credentials / "api-key").read_text()}
        with open(f"{self.cluster.logs}/agent-{name}.log", "ab") as log:
            self.agent = subprocess.Popen(
                [*self.enter, "/usr/bin/python3", pathlib.Path(__file__).with_name("agent.py"), self.root,
                 self.client.sdc_id, self.client.guid], stdin=subprocess.PIPE, stdout=log, stderr=log, env=env)
        self.plugin = Plugin(self.cluster, name, self.kubelet / "plugins/csi/csi.sock",
                             ["node", "--node-name", name, "--host-root", self.root, "--transports", "kernel",
                              "--state-dir", self.root / "state", *options], self.enter)
        self.id = self.plugin.NodeGetInfo().node_id

    def path(self, path):
        """How this process reaches a path of the node."""
        return pathlib.Path(f"/proc/{self.holder.pid}/root{path}")

    def run(self, *argv, check=True):
        done = subprocess.run([*self.enter, *map(str, argv)], capture_output=True, text=True, timeout=600)
        assert done.returncode == 0 or not check, done.stdout + done.stderr
        return done

    def mounts(self):
        table = pathlib.Path(f"/proc/{self.holder.pid}/mountinfo").read_text()
        return [line for line in table.splitlines() if f" {self.kubelet}/" in line]

    def device(self, volume):
        return self.root / f"dev/ashlar{volume_id(volume)}"

    def client_pid(self, volume):
        """The process that sends the volume's I/O to the SDSs."""
        return int((self.root / f"ashlar{volume_id(volume)}.pid").read_text())

    def close(self):
        """The agent ends first: unmounting must not wait for a FUSE server in the same process."""
        for process in (self.agent, self.holder):
            process.stdin.close()
            process.wait(120)
        self.holder.stdout.close()
        self.plugin.kill()


def write(path, data, offset=0):
    """Durably."""
    fd = os.open(path, os.O_WRONLY | os.O_CREAT, 0o600)
    try:
        assert os.pwrite(fd, data, offset) == len(data)
        os.fsync(fd)
    finally:
        os.close(fd)


def read(path, length, offset=0):
    """From the device, not from the page cache."""
    with open(path, "rb", buffering=0) as file:
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        return os.pread(file.fileno(), length, offset)
