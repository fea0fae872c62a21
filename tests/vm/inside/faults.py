# SPDX-License-Identifier: MIT
"""In the guest: servers, MDMs and agents die under load; devices come, go, and are held on to."""
import errno
import os
import signal
import subprocess
import sys
import threading

sys.dont_write_bytecode = True

import client  # noqa: E402
from client import run, refuses, wait_until  # noqa: E402
from lib.load import Program  # noqa: E402

ROUNDS = 200 if client.LONG else 20


class DeviceLoad(Program):
    """Verified random reads and writes on a device, until it is told to end."""

    def __init__(self, dev):
        self.dev = dev
        super().__init__([f"{client.BIN}/ashlar-load", "--file", dev, "--rw", "randrw", "--bs", "8k", "--qd", "8",
                          "--size", "16M", "--fill", "--verify", "--runtime", "600"], stderr=subprocess.STDOUT)
        self.goes_on("the load to begin", 8)

    def goes_on(self, what, count=24):
        """Reads and writes end that had not begun."""
        base = {n: client.number(self.dev, n) for n in ("reads", "writes")}
        self.wait(what, 120, lambda: all(client.number(self.dev, n) >= b + count for n, b in base.items()))

    def end(self):
        """Return: what it printed; all that it read was right."""
        out = self.stop(signal.SIGINT)[0]
        assert self.proc.returncode == 0, out
        return out


def leader():
    return next(m["name"] for m in client.ashlar_json("mdm", "list")["mdms"] if m["state"] == "leader")


def unused():
    """Has everybody let go of the module? A program's io_uring does so a little after the program has ended."""
    with open("/sys/module/ashlar_sdc/refcnt", encoding="ascii") as f:
        return f.read().strip() == "0"


def healthy():
    return client.ashlar_json("status")["health"] == "ok"


class Faults(client.Case):
    cluster_options = ("--mdm", "3", "--sds", "3", "--device-size", "512MiB")

    def test_1_fail_over_under_load(self):
        client.create("load", "64MiB")
        load = DeviceLoad(client.attach("load"))
        self.cluster.control("kill", "sds1")
        load.goes_on("I/O to go on without an SDS")
        self.cluster.control("start", "sds1")
        load.goes_on("I/O to go on with it again")
        wait_until("both copies in sync", 120, healthy)
        mdm = leader()
        self.cluster.control("kill", mdm)
        load.goes_on(f"I/O to go on without {mdm}")
        self.cluster.control("start", mdm)
        type(self).agent.end(signal.SIGKILL)
        load.goes_on("I/O to go on without an agent")
        self.cluster.control("kill", "sds3")
        self.cluster.control("start", "sds3")  # it tells the module itself that others lead
        load.goes_on("I/O to go on with other primaries")
        epoch = client.number(load.dev, "epoch")
        type(self).agent = client.Agent()
        client.create("next", "16MiB")
        client.attach("next")  # it has looked after the other one by then
        load.goes_on("I/O to go on under another agent")
        self.assertEqual(client.number(load.dev, "epoch"), epoch)
        load.end()
        client.detach("load")
        client.detach("next")

    def test_2_come_and_go(self):
        client.create("blink", "16MiB")
        for _ in range(ROUNDS):
            dev = client.attach("blink")
            with open(dev, "r+b", buffering=0) as f:
                f.write(bytes(4096))
            client.detach("blink")

    def test_3_unload_under_load(self):
        client.create("unload", "64MiB")
        load = DeviceLoad(client.attach("unload"))
        self.assertIn("in use", refuses("rmmod", "ashlar_sdc"))
        type(self).agent.end()
        self.assertIn("in use", refuses("rmmod", "ashlar_sdc"))  # it is the device that is
        load.goes_on("I/O to go on")
        load.end()
        wait_until("nobody to have it open", 60, unused)
        client.unload_module()  # it goes with the module
        self.assertIsNone(client.device_of("unload"))
        client.load_module()
        type(self).agent = client.Agent()
        wait_until("the device to be back", 60, lambda: client.device_of("unload"))
        client.detach("unload")

    def test_4_unmapped_by_hand(self):
        client.create("held", "32MiB")
        dev = client.attach("held")
        os.makedirs("/mnt/h", exist_ok=True)
        run("mkfs.ext4", "-q", dev)
        run("mount", dev, "/mnt/h")
        tool = f"{client.BIN}/ashlar-sdc"
        self.assertIn("it is open", refuses(tool, "unmap", dev))
        with open("/mnt/h/file", "wb") as f:  # it is as good as before
            f.write(b"z" * 100000)
            os.fsync(f.fileno())
        self.assertIn("another ashlar-sdc runs", refuses(tool))
        self.assertRegex(run(tool, "list"), rf"{dev} +held +32 +rw +up +1 ")
        run(tool, "unmap", dev, "--force")
        self.assertIsNone(client.device_of("held"))
        with self.assertRaises(OSError):
            with open("/mnt/h/file2", "wb") as f:
                f.write(b"z" * 100000)
                os.fsync(f.fileno())
        run("umount", "/mnt/h")
        self.assertIn("not an Ashlar device", refuses(tool, "unmap", dev))
        client.ashlar("volume", "unmap", "--volume", "held", "--sdc", "sdc1")
        dev = client.attach("held")
        run("mount", dev, "/mnt/h")
        self.assertEqual(os.path.getsize("/mnt/h/file"), 100000)
        run("umount", "/mnt/h")
        client.detach("held")

    def test_5_unmapped_at_the_mdm_while_open(self):
        client.create("gone", "16MiB")
        dev = client.attach("gone")
        refuses(f"{client.BIN}/ashlar", "volume", "delete", "--volume", "gone")
        with open(dev, "r+b", buffering=0) as f:
            f.write(bytes(4096))
            client.ashlar("volume", "unmap", "--volume", "gone", "--sdc", "sdc1")
            wait_until("the device to be dead", 60, lambda: client.attr(dev, "state") == "dead")
            with self.assertRaises(OSError):
                f.write(bytes(4096))
                os.fsync(f.fileno())
            client.ashlar("volume", "delete", "--volume", "gone")
        wait_until("the device to go", 60, lambda: client.device_of("gone") is None)

    def test_6_out_of_reach(self):
        for name in ("lost", "idle"):
            client.create(name, "16MiB")
        client.attach("idle")
        dev = client.attach("lost")
        # Opened while all is well: the first open reads the partition table, and that would be what waits.
        fd = os.open(dev, os.O_RDWR | os.O_SYNC)
        self.cluster.control("pause", "sds")
        failed = []

        def write():
            try:
                os.write(fd, bytes(4096))
            except OSError as e:
                failed.append(e.errno)
            os.close(fd)
        waits = threading.Thread(target=write)
        waits.start()
        wait_until("a write to wait", 60, lambda: client.number(dev, "outstanding") > 0)
        self.assertIn("it is open", refuses(f"{client.BIN}/ashlar-sdc", "unmap", dev))
        run(f"{client.BIN}/ashlar-sdc", "unmap", dev, "--force")
        waits.join(300)
        self.assertEqual(failed, [errno.EIO])
        type(self).agent.end()
        wait_until("nobody to have it open", 60, unused)
        client.unload_module()  # with a device that nobody uses
        self.assertIsNone(client.device_of("idle"))
        client.load_module()
        self.cluster.control("resume", "sds")
        wait_until("the cluster to be well", 120, healthy)
        type(self).agent = client.Agent()
        for name in ("lost", "idle"):
            wait_until(f"the device of {name} to be back", 60, lambda name=name: client.device_of(name))
            client.detach(name)

    def outdated(self, name, others, then=lambda: None):
        """Others have the volume while no agent runs. What waits in its device since must not come on top of what they wrote.
        Return: how the volume begins afterwards."""
        client.create(name, "16MiB")
        dev = client.attach(name)
        fd = os.open(dev, os.O_RDWR | os.O_SYNC)
        type(self).agent.end()
        others()
        failed = []

        def write():
            try:
                os.write(fd, b"old" + bytes(4093))
            except OSError as e:
                failed.append(e.errno)
            os.close(fd)

        def lives():
            try:
                new = client.device_of(name)
                return new if new and client.attr(new, "state") == "up" else None
            except OSError:
                return None  # the old one, which goes just now
        waits = threading.Thread(target=write)
        waits.start()
        wait_until("a write to be refused", 60, lambda: client.number(dev, "retries") > 0)
        then()
        type(self).agent = client.Agent()
        waits.join(300)
        self.assertEqual(failed, [errno.EIO])
        with open(wait_until("another device", 60, lives), "rb", buffering=0) as f:
            begin = f.read(4096)
        client.detach(name)
        return begin

    def test_7_mapped_anew_while_no_agent_runs(self):
        names = ("--volume", "anew", "--sdc", "sdc1")
        begin = self.outdated("anew", lambda: client.ashlar("volume", "unmap", *names), lambda: client.ashlar("volume", "map", *names))
        self.assertEqual(begin, bytes(4096))

    def test_8_opened_by_another_process_while_no_agent_runs(self):
        begin = self.outdated("taken", lambda: run(f"{client.BIN}/ashlar-load", "--volume", "taken", "--rw", "write", "--bs", "1m",
                                                   "--fill", "--runtime", "1"))
        self.assertNotIn(begin[:3], (b"old", bytes(3)))


if __name__ == "__main__":
    client.main()
