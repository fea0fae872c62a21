# SPDX-License-Identifier: MIT
"""The last current copies are gone for good, and an operator lets older ones serve."""
import os

import nbd

from lib.wait import wait_until

MIB = 1 << 20
SIZE = 64 * MIB


def test_an_older_copy_serves_when_told_so(make_cluster):
    """A server was away while another one went on alone, whose disk then died. What was written meanwhile is lost, and
    nothing else: each piece is all old or all new."""
    c = make_cluster("--mdm", "1", "--sds", "3", "--device-size", "512MiB", "--pgs", "64")
    c.volume("v", f"{SIZE // MIB}MiB")

    def connect():
        server, h = c.nbd("v"), nbd.NBD()
        h.connect_uri(server.uri)
        return server, h

    def write(h, text):
        for at in range(0, SIZE, MIB):
            h.pwrite(text * (MIB // len(text)), at)
        h.flush()

    def pieces(h):
        return [bytes(h.pread(MIB, at)) for at in range(0, SIZE, MIB)]
    server, h = connect()
    write(h, b"old.")
    c.control("stop", "sds2")
    c.wait_down("sds2")
    write(h, b"new.")
    h.shutdown()
    server.stop()
    c.control("kill", "sds1")
    os.unlink(os.path.join(c.dir, "sds1", "dev1.img"))
    c.wait_down("sds1")
    c.control("start", "sds2")
    wait_until("the older copies to be there", 60, lambda: any(
        d["name"] == "sds2-d1" and d["state"] == "up" for d in c.ashlar("device", "list")["devices"]))
    assert c.status()["failed_pgs"] > 0
    give_up = ["device", "remove", "--device", "sds1-d1", "--accept-data-loss"]
    p = c.run(*give_up)
    assert p.returncode == 1 and "is mapped" in p.stderr, p
    c.ashlar("volume", "unmap", "--volume", "v", "--sdc", "sdc1")
    p = c.run("device", "remove", "--device", "sds1-d1", "--force")
    assert p.returncode == 1 and "only current replica" in p.stderr, p
    c.ashlar(*give_up)
    c.wait_in_sync()
    c.ashlar("volume", "map", "--volume", "v", "--sdc", "sdc1")
    server, h = connect()
    assert set(pieces(h)) == {b"old." * (MIB // 4), b"new." * (MIB // 4)}
    write(h, b"more")
    assert set(pieces(h)) == {b"more" * (MIB // 4)}
    h.shutdown()
    server.stop()
