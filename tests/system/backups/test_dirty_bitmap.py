# SPDX-License-Identifier: MIT
"""`ashlar nbd --changed-since`."""
import json
import subprocess

import nbd

from lib.nbd_server import Server
from lib.replication import BLOCK, write
from lib.snapshots import MIB, refused
from lib.wait import wait_until

CONTEXT = "qemu:dirty-bitmap:s1"


def test_writes_discards_reverts_and_growth_are_dirty(make_cluster, tmp_path):
    c = make_cluster("--mdm", "1", "--sds", "2", "--pgs", "16")
    c.ashlar("volume", "create", "v", "--size", 100 * MIB)
    write(c, "v", (0, b"a" * 3 * MIB))
    c.ashlar("snapshot", "create", "s0", "--volume", "v")
    write(c, "v", (90 * MIB, b"r" * BLOCK))
    c.ashlar("snapshot", "create", "s1", "--volume", "v")
    c.ashlar("snapshot", "revert", "s0", "--volume", "v", "--force")
    c.ashlar("volume", "resize", "v", "--size", 101 * MIB)
    write(c, "v", (BLOCK + 512, b"b" * 512), (MIB, MIB))
    c.ashlar("snapshot", "create", "s2", "--volume", "v")
    for name in ("v", "s1", "s2"):
        c.ashlar("volume", "map", name, "sdc1", "--read-only")
    for name, base, why in (("v", "s1", "never mapped writable"), ("s2", "s2", "another"), ("s2", "s0", "not mapped")):
        assert why in refused(c, "nbd", name, "--changed-since", base, "--socket", tmp_path / "no")
    uri = "nbd+unix:///?socket=" + Server(c, "dirty", ["s2"], "--changed-since", "s1").socket

    def info(*options):
        return json.loads(subprocess.check_output(["nbdinfo", "--json", *options, uri], timeout=60))

    def dirty():
        return [(each["offset"], each["length"]) for each in info(f"--map={CONTEXT}") if each["type"]]

    assert [each["contexts"] for each in info("--list", "--no-content")["exports"]] == [["base:allocation", CONTEXT]]
    assert dirty() == [(BLOCK, BLOCK), (MIB, MIB), (90 * MIB, BLOCK), (100 * MIB, MIB)]
    disk, both = nbd.NBD(), {}
    disk.add_meta_context(CONTEXT)
    disk.add_meta_context("base:allocation")
    disk.connect_uri(uri)
    disk.block_status(2 * MIB, MIB, lambda context, _, extents, error: both.update({context: extents}))
    assert both == {"base:allocation": [MIB, 3, MIB, 0], CONTEXT: [MIB, 1, MIB, 0]}
    c.ashlar("snapshot", "delete", "s1", "--force")
    wait_until("everything to be dirty", 20, lambda: dirty() == [(0, 101 * MIB)])
