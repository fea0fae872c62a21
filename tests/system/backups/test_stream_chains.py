# SPDX-License-Identifier: MIT
"""`snapshot verify` and `snapshot restore`."""
import os

from lib.replication import BLOCK, write
from lib.snapshots import MIB, contents, refused


def test_a_chain_is_verified_and_restored_in_one_step(make_cluster, tmp_path):
    c = make_cluster("--mdm", "1", "--sds", "2", "--pgs", "16")
    c.ashlar("volume", "create", "v", "--size", 2 * MIB)
    files = [tmp_path / f"s{night}" for night in range(4)]
    for night, path in enumerate(files):
        c.ashlar("volume", "resize", "v", "--size", (3 + night) * MIB)
        write(c, "v", (night * MIB // 2, os.urandom(2 * MIB)), (night * BLOCK, BLOCK))
        c.ashlar("snapshot", "create", path.name, "--volume", "v")
        base = ("--from", f"s{night - 1}") if night else ()
        assert c.run("snapshot", "export", path.name, path, *base).returncode == 0
    assert c.ashlar("snapshot", "verify", *reversed(files))["snapshot"] == "s3"
    assert 'since "s1"' in refused(c, "snapshot", "verify", files[0], *files[2:])
    assert "does not continue" in refused(c, "snapshot", "verify", *files, files[1])

    assert c.ashlar("snapshot", "restore", "r", *files[:3], "--name", "r2")["data_bytes"] == 3 * MIB - 3 * BLOCK
    assert c.ashlar("snapshot", "list", "r", "--names")["snapshots"] == ["r2"]
    c.ashlar("snapshot", "import", "r", files[3], "--name", "r3")
    assert contents(c, "r") == contents(c, "v")
    c.ashlar("snapshot", "restore", "r", *files[:2], "--replace")

    damaged = bytearray(files[0].read_bytes())
    damaged[3 * MIB // 2] ^= 1
    files[0].write_bytes(damaged)
    assert f"{files[0]}: " in refused(c, "snapshot", "verify", *files)
    assert f"{files[0]}: " in refused(c, "snapshot", "restore", "r", *files, "--replace")
    assert contents(c, "r") == contents(c, "s1") + bytes(2 * MIB)
