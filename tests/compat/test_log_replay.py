# SPDX-License-Identifier: MIT
"""This build applies the Raft log of 0.6.0 to the same state, byte for byte."""
import pathlib

from mixed import NEW, wait_until

from lib.disk_image import BLOCK, DiskImage
from lib.sealing import noise


def state_of(c, mdm):
    path = c.dir / f"{mdm}.backup"
    path.unlink(missing_ok=True)
    done = c.attempt("mdm", "backup", "--address", f"127.0.0.1:{c.nodes[mdm]['port']}", path, build=NEW)
    return path.read_bytes() if done.returncode == 0 else None


def await_failure(c, sds, phrase):
    wait_until(f'"{phrase}"', 60, lambda: any(device["sds"] == sds and phrase in (device["failure"] or "")
                                              for device in c.ashlar("device", "list")["devices"]))


def test_failures_that_0_6_0_states_in_words(cluster_of):
    c = cluster_of("0.6.0")
    c.up(mdms=3, sdss=4)
    c.volume("v")
    ssd = c.dir / "ssd.img"
    with open(ssd, "wb") as file:
        file.truncate(256 << 20)
    c.ashlar("cache", "add", "--sds", "sds2", "--path", ssd, "--mode", "write-back", "--device", next(
        device["name"] for device in c.ashlar("device", "list")["devices"] if device["sds"] == "sds2"))
    with c.opened("v") as volume:
        volume.pwrite(noise(4), 0)
        c.ashlar("snapshot", "create", "--volume", "v", "--name", "s")
        volume.pwrite(noise(1, seed=2), 0)
        volume.flush()
    c.ashlar("snapshot", "delete", "s")

    c.control("kill", "sds1")
    disk = DiskImage(pathlib.Path(c.dev.dir, "sds1", "dev1.img"))
    disk.write(disk.table_offset, noise(1)[:4 * BLOCK])
    c.launch("sds1", c.old)
    await_failure(c, "sds1", "its metadata is damaged")
    c.control("kill", "sds2")
    with open(ssd, "r+b") as file:
        file.write(bytes(1 << 20))
    c.launch("sds2", c.old)
    await_failure(c, "sds2", "its write-back cache is unusable")
    c.ashlar("system", "shutdown")
    c.control("kill", "sds3")
    c.launch("sds3", c.old)
    wait_until("the end of the shutdown", 60, lambda: "SHUTDOWN_ENDED" in c.attempt("event", "list").stdout)

    leader = c.leader()
    follower = next(name for name in c.mdms() if name != leader)
    assert c.snapshot_index(follower) < 10, "the log must be replayed from its start"
    c.restart(follower, NEW)
    wait_until("equal states", 60, lambda: (state := state_of(c, follower)) and state == state_of(c, leader))
    assert c.leader() == leader
