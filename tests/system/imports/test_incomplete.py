# SPDX-License-Identifier: MIT
"""A copy that skipped a block never passes for its original."""
import os

import pytest

from lib.images import SMALL, half_imported, piped
from lib.replication import write
from lib.rot import places, rot
from lib.snapshots import MIB, assert_contents, refused
from lib.wait import wait_until

SKIP = "--skip-unreadable"
LOST = MIB + 8192


def flagged(c, *names):
    return [name for name in names if "incomplete" in c.ashlar("volume", "show", name)["flags"]]


def export(c, path, *args):
    assert c.run("snapshot", "export", *args, "--output", path).returncode == 0
    return path


@pytest.mark.ci
def test_a_skipped_block_is_reported_by_everything_that_builds_on_it(make_cluster, tmp_path):
    c = make_cluster("--mdm", "1", "--devices", "1", *SMALL)
    data = os.urandom(4 * MIB)
    lossy = data[:LOST] + bytes(4096) + data[LOST + 4096:]
    c.ashlar("volume", "create", "v", "--size", len(data))
    c.ashlar("snapshot", "create", "s0", "--volume", "v")
    write(c, "v", (0, data))
    c.ashlar("snapshot", "create", "s1", "--volume", "v")
    c.control("stop", "sds2")
    c.wait_down("sds2")
    path, = (device["path"] for device in c.ashlar("device", "list")["devices"] if device["sds"] == "sds1")
    rot(path, places(path, data[LOST:LOST + 4096]))
    assert "bring it back first" in refused(c, "snapshot", "export", "s1", "--output", tmp_path / "full")
    full = export(c, tmp_path / "full", "s1", SKIP)
    lossy_increment = export(c, tmp_path / "lossy", "s1", "--from", "s0", SKIP)
    assert c.run("volume", "export", "s1", tmp_path / "image", SKIP).returncode == 0
    assert (tmp_path / "image.incomplete").read_bytes() == lossy and not (tmp_path / "image").exists()
    assert c.ashlar("volume", "copy", "s1", "copy", SKIP)["incomplete"]
    c.control("start", "sds2")
    c.wait_in_sync()
    c.ashlar("snapshot", "create", "s2", "--volume", "v")
    increment = export(c, tmp_path / "next", "s2", "--from", "s1")

    done = c.run("snapshot", "import", "r", full, "--name", "r1")
    assert done.returncode == 0 and f"4096 bytes at offset {LOST} " in done.stderr
    assert "incomplete" in refused(c, "snapshot", "import", "r", increment, "--name", "r2")
    assert c.ashlar("snapshot", "import", "r", increment, "--name", "r2", SKIP)["incomplete"]
    c.ashlar("snapshot", "import", "q", export(c, tmp_path / "empty", "s0"), "--name", "q0")
    assert c.ashlar("snapshot", "import", "q", lossy_increment, "--name", "q1")["unreadable_bytes"] == 4096
    for source in ("r1", "r"):
        stream = piped(c, b"", "snapshot", "export", source).stdout
        assert b"incomplete" in piped(c, stream, "snapshot", "import", f"of-{source}", "--name", f"{source}-s").stderr
    assert "incomplete" in refused(c, "snapshot", "import", "of-r1", increment, "--name", "x")
    c.ashlar("volume", "clone", "r1", "clone")
    c.ashlar("volume", "copy", "copy", "copy2")
    c.ashlar("volume", "import", "image", tmp_path / "image.incomplete")
    c.ashlar("volume", "import", "image", tmp_path / "image.incomplete", "--replace", SKIP)
    derived = ["image", "r", "r1", "r2", "q", "q1", "of-r1", "of-r", "r-s", "clone", "copy", "copy2"]
    assert flagged(c, "v", "s1", "s2", "q0", *derived) == derived
    assert {message.split('"')[1] for message in c.messages("VOLUME_INCOMPLETE")} >= {"r", "q", "copy"}

    back = export(c, tmp_path / "back", "r2", "--from", "r1")
    for command in (("snapshot", "import", "v", full, "--name", "x", "--replace"), ("volume", "export", "r", "-"),
                    ("volume", "import", "v", tmp_path / "image.incomplete", "--replace"),
                    ("snapshot", "import", "v", back, "--name", "x"), ("volume", "copy", "r", "v", "--replace")):
        assert "incomplete" in refused(c, *command)
    assert_contents(c, {"v": data, "r": lossy, "q": lossy})

    c.ashlar("volume", "accept", "copy")
    assert "keeps its flag" in refused(c, "volume", "accept", "r1")
    c.ashlar("volume", "copy", "v", "r", "--replace")
    c.ashlar("snapshot", "revert", "q0", "--volume", "q", "--force")
    assert flagged(c, "copy", "r", "q", "r1") == ["r1"]


@pytest.mark.full
def test_a_data_loss_waits_for_imports_and_flags_later_exports(make_cluster):
    c = make_cluster("--mdm", "1", "--devices", "1", *SMALL)
    data, accept = b"d" * 8 * MIB, ("device", "remove", "sds1-d1", "--accept-data-loss")
    c.ashlar("volume", "create", "v", "--size", len(data))
    c.ashlar("snapshot", "create", "modified", "--volume", "v")
    with half_imported(c, "new", data) as (running, _):
        c.control("stop", "sds2")
        c.wait_down("sds2")
        write(c, "modified", (0, data))
        c.control("kill", "sds1")
        c.wait_down("sds1")
        c.control("start", "sds2")
        wait_until("the import to be the only obstacle", 30, lambda: 'to SDC "import-' in refused(c, *accept))
        running.terminate()
        assert running.wait(60) == 1
    c.ashlar(*accept)
    assert b"incomplete" in piped(c, b"", "snapshot", "export", "modified").stderr
