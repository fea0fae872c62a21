# SPDX-License-Identifier: MIT
"""Offline comparison of the replicas on a dev cluster's devices."""
import subprocess

from lib.env import BIN

DATA = "1"  # state of a block, as ashlar-store-dump prints it


def compare_copies(c, tmp_path, without=None):
    """Every block has two equal replicas in different fault sets. Restarts all SDSs.

    `without` names a fault set that is down and whose devices are ignored.
    """
    c.wait_in_sync()
    c.wait_balanced()
    graces = {pool["name"]: pool["rebuild_grace_seconds"] for pool in c.ashlar("pool", "list")["pools"]}
    for pool in graces:  # the SDSs stop one by one, and a rebuild meanwhile would add replicas
        c.ashlar("pool", "set", pool, "--rebuild-grace", "3600")
    c.control("stop", "sds")
    blocks, holders = {}, {}
    for name, node in c.data()["nodes"].items():
        for path in node.get("devices", []) if node.get("fault_set") != without else []:
            copy = str(tmp_path / "copy")
            subprocess.run(["cp", "--sparse=always", path, copy], check=True, timeout=120)
            p = subprocess.run([f"{BIN}/ashlar-store-dump", copy], capture_output=True, text=True, timeout=300)
            assert p.returncode == 0, f"{name}: {p.stderr}"
            for line in p.stdout.splitlines():
                vnode, chunk, block, state, digest = line.split()
                holders.setdefault((vnode, chunk), set()).add(node["fault_set"])
                if state == DATA:  # the other states read as zeros
                    blocks.setdefault((vnode, chunk, block), []).append(digest)
    assert holders and blocks
    alone = [k for k, sets in holders.items() if len(sets) != 2]
    assert not alone, f"chunks that are not in two fault sets: {alone[:5]}"
    differ = [k for k, digests in blocks.items() if len(digests) != 2 or digests[0] != digests[1]]
    assert not differ, f"{len(differ)} blocks differ between the copies: {differ[:5]}"
    c.control("start", "sds")
    c.wait_in_sync()
    for pool, seconds in graces.items():
        c.ashlar("pool", "set", pool, "--rebuild-grace", str(seconds))
