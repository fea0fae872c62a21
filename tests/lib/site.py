# SPDX-License-Identifier: MIT
"""A dev cluster whose volumes have known contents, and the steps that operating procedures share."""
import contextlib
import json
import pathlib
import random
import shutil

import nbd

from lib.wait import wait_until

MIB = 1 << 20
PIECE = 8192


class Site:
    def __init__(self, make_cluster, *options, mdms=1, sdss=3):
        self.c = make_cluster("--mdm", str(mdms), "--sds", str(sdss), "--device-size", "512MiB", "--pgs", "32",
                              *options)
        self.ashlar, self.control = self.c.ashlar, self.c.control
        self.dir = pathlib.Path(self.c.dir)
        self.secure = "--secure" in options
        if self.secure:
            self.act_as("mdm1")
        self.contents = {}  # by volume: the start of each chunk
        self.random = random.Random(1)
        self.create("v")

    @contextlib.contextmanager
    def opened(self, volume):
        server, handle = self.c.nbd(volume), nbd.NBD()
        handle.connect_uri(server.uri)
        yield handle
        handle.shutdown()
        server.stop()

    def create(self, volume, chunks=64):
        self.c.volume(volume, f"{chunks}MiB")
        self.contents[volume] = [bytes(PIECE)] * chunks
        self.write(volume)

    def write(self, volume="v", step=1):
        with self.opened(volume) as handle:
            for chunk in range(0, len(self.contents[volume]), step):
                self.contents[volume][chunk] = self.random.randbytes(PIECE)
                handle.pwrite(self.contents[volume][chunk], chunk * MIB)
            handle.flush()

    def verify(self):
        for volume, pieces in self.contents.items():
            with self.opened(volume) as handle:
                wrong = [chunk for chunk, piece in enumerate(pieces)
                         if handle.pread(2 * PIECE, chunk * MIB) != piece + bytes(PIECE)]
            assert not wrong, volume

    def verify_without(self, *servers):
        self.c.wait_in_sync()
        self.stop(*servers)
        self.verify()

    def stop(self, *servers):
        self.control("stop", *servers)
        for sds in servers:
            self.c.wait_down(sds)

    def refused(self, text, *args, program="ashlar"):
        p = self.c.run(*args, program=program)
        assert p.returncode in (1, 2) and text in p.stdout + p.stderr, p

    def succeeds(self, program, *args):
        p = self.c.run(*args, program=program)
        assert p.returncode == 0, p
        return p.stdout

    def node(self, name):
        return self.c.data()["nodes"][name]

    def state(self, name):
        return self.dir / name / "state"

    def disk(self, sds):
        return self.dir / sds / "dev1.img"

    def address(self, name):
        return "{ip}:{port}".format(**self.node(name))

    def member(self, name):
        return "{0}={ip}:{port}/{ip}:{raft_port}".format(name, **self.node(name))

    def set_ip(self, name, ip):
        data = self.c.data()
        data["nodes"][name]["ip"] = ip
        (self.dir / "cluster.json").write_text(json.dumps(data))

    def wipe(self, *names):
        self.control("kill", "--host", *names)  # an exit reporter would create files during the removal
        for name in names:
            shutil.rmtree(self.state(name))
            self.state(name).mkdir()

    def act_as(self, node):
        """As root on that node's host."""
        self.c.env["ASHLAR_CREDENTIALS"] = str(self.state(node) / "credentials") if self.secure else "none"

    def wait_rotated(self):
        """Forced, because devcluster's own script credentials are offline."""
        if self.secure:
            self.ashlar("security", "rotate", "--force")
            wait_until("the rotation", 30, lambda: not json.loads(
                self.c.run("security", "status", "--json").stdout).get("pending", True))

    def give_token(self, kind, name):
        if self.secure:
            token = self.succeeds("ashlar", "token", "create", "--kind", kind, "--name", name)
            (self.state(name) / "join-token").touch(0o600)
            (self.state(name) / "join-token").write_text(token)

    def wait_log(self, name, text):
        log = pathlib.Path(self.node(name)["log"])
        wait_until(f"{text!r} in the log of {name}", 20, lambda: text in log.read_text())

    def wait_up(self, device):
        return wait_until(f"{device} to be up", 20,
                          lambda: (shown := self.ashlar("device", "show", device))["state"] == "up" and shown)
