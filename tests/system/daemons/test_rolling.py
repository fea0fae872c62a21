# SPDX-License-Identifier: MIT
"""Every daemon is replaced or restarted, one after the other, under verified I/O: none of it fails, and nothing is wrong."""
import re
import signal
import subprocess

import nbd
import pytest

from lib.env import BIN, LONG
from lib.mdms import Mdm
from lib.wait import goes_on, wait_until

MIB = 1 << 20


class Checked:
    """ashlar-nbd-check on a volume: writes, trims, zeroes, flushes and reads against a model. It connects again when its
    server is started anew, as QEMU does, and repeats what had no answer."""

    def __init__(self, c, volume):
        self.c, self.server = c, c.nbd(volume)
        self.proc = subprocess.Popen([f"{BIN}/ashlar-nbd-check", "--uri", self.server.uri, "--seconds", "3600", "--size", "32MiB",
                                      "--qd", "8", "--reconnect"], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)

    def goes_on(self):
        assert self.proc.poll() is None, self.proc.communicate()[0]

    def grow(self):
        """By a little; the checker goes on in the part that it knows."""
        name = self.server.volume
        size = self.c.ashlar("volume", "show", "--volume", name)["size_bytes"] + MIB
        self.c.ashlar("volume", "resize", "--volume", name, "--size", str(size))
        return size

    def restart_server(self):
        self.server.stop()
        self.server = self.c.nbd(self.server.volume)

    def end(self):
        """Returns how often it had to connect again."""
        self.proc.send_signal(signal.SIGTERM)
        out = self.proc.communicate(timeout=180)[0]
        ops, errors, wrong, again = map(int, re.search(r"ops=(\d+) errors=(\d+) mismatches=(\d+) reconnects=(\d+)", out).groups())
        assert self.proc.returncode == 0 and ops > 100 and errors == wrong == 0, out
        return again


class Members:
    """The MDMs of a dev cluster that begins with one, and more that come."""

    def __init__(self, c, directory):
        self.c, self.directory, self.more = c, directory, {}

    def start(self, *names):
        for name in names:
            self.more[name] = Mdm(self.directory, name, tie_breaker=name.startswith("tb"))
            self.more[name].start()

    def switch(self, to, come=(), go=()):
        self.start(*come)
        argv = ["mdm", "switch", "--to", str(to)]
        for name in come:
            argv += ["--add-tb" if name.startswith("tb") else "--add-mdm", self.more[name].member]
        for name in go:
            argv += ["--remove", name]
        self.c.env["ASHLAR_MDM"] = self.c.ashlar(*argv, "--timeout", "60")["mdm"]

    def restart(self, name):
        assert self.more[name].stop() == 0
        self.more[name].start()
        wait_until(f"{name} to be back", 60, lambda: all(m["reachable"] for m in self.c.ashlar("mdm", "list")["mdms"]))

    def end(self):
        for m in self.more.values():
            if m.running():
                m.kill()


def restart_servers(c, load):
    for name in (n for n, v in c.data()["nodes"].items() if v["kind"] == "sds"):
        seen = c.ashlar("event", "list", "--limit", "1")["events"][-1]["seq"]
        c.control("stop", name)
        c.control("start", name)
        load.grow()
        # Its state may still be that of before: nobody may have noticed yet.
        wait_until(f"{name} to be back", 60, lambda n=name, s=seen: [
            e for e in c.ashlar("event", "list", "--after", str(s))["events"] if (e["code"], e["object"]) == ("SDS_UP", f"sds:{n}")])
        c.wait_in_sync()
        load.goes_on()


@pytest.mark.long
def test_everything_is_replaced_and_restarted(make_cluster, tmp_path):
    """From one MDM to three, five, three, and one, which is none of the first: servers and clients, which were only ever told
    of the first, find it, even when they are started anew. The volume grows again and again meanwhile."""
    c = make_cluster("--mdm", "1", "--sds", "3", "--device-size", "512MiB", "--pgs", "64")
    c.volume("v", "64MiB")
    c.ashlar("pool", "set-rebuild-policy", "--pool", "pool1", "--policy", "unlimited")
    load, mdms = Checked(c, "v"), Members(c, tmp_path)
    first, told = "mdm1", c.env["ASHLAR_MDM"]
    try:
        mdms.switch(3, come=["mdm2", "tb1"])
        mdms.switch(5, come=["mdm3", "tb2"])
        load.goes_on()
        for name in ("tb1", "tb2", "mdm2", "mdm3"):
            mdms.restart(name)
        c.ashlar("mdm", "transfer", "--to", "mdm3")
        mdms.switch(3, go=[first, "tb2"])
        mdms.switch(1, go=["mdm2", "tb1"])
        c.control("stop", first)
        for name in ("mdm2", "tb1", "tb2"):
            mdms.more[name].stop()
        load.goes_on()
        for _ in range(20 if LONG else 1):
            restart_servers(c, load)
            now, c.env["ASHLAR_MDM"] = c.env["ASHLAR_MDM"], told
            load.restart_server()
            c.env["ASHLAR_MDM"] = now
            mdms.restart("mdm3")
        assert load.end() > 0
        size = load.grow()
        load.restart_server()
        h = nbd.NBD()
        h.connect_uri(load.server.uri)
        assert h.get_size() == size and h.pread(MIB, size - MIB) == bytes(MIB)
        h.pwrite(b"here" * 1024, size - 4096)
        assert h.pread(4096, size - 4096) == b"here" * 1024
        h.shutdown()
        load.server.stop()
    finally:
        load.proc.kill()
        mdms.end()


@pytest.mark.full
def test_qemu_waits_for_its_server(make_cluster):
    c = make_cluster("--mdm", "1", "--sds", "2", "--device-size", "512MiB", "--pgs", "64")
    c.volume("v", "64MiB")
    server = c.nbd("v")
    image = f"driver=nbd,server.type=unix,server.path={server.socket},export=v,reconnect-delay=60"
    with subprocess.Popen(["qemu-img", "bench", "-w", "-t", "none", "-c", "100000", "-d", "8", "--image-opts", image],
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as qemu:
        for _ in range(3):
            goes_on(qemu, 1)
            server.stop()
            server = c.nbd("v")
        out = qemu.communicate(timeout=600)[0]
    assert qemu.returncode == 0, out
    server.stop()
