# SPDX-License-Identifier: MIT
"""Snapshots of data that 0.1.0 wrote, used through that release's clients."""
import pytest
from mixed import NEW, wait_until


@pytest.mark.full
def test_released_clients_use_snapshots(cluster):
    c = cluster
    c.up(mdms=1, sdss=3)
    c.volume("v")
    volume = c.connect("v")
    volume.pwrite(b"a" * 8192, 0)
    for name in c.nodes:
        c.restart(name, NEW)
    assert "ashlar system upgrade" in c.attempt("snapshot", "create", "s", "--volume", "v", build=NEW).stderr
    c.upgrade()
    c.ashlar("snapshot", "create", "s", "--volume", "v", build=NEW)
    c.ashlar("volume", "clone", "s", "clone", build=NEW)
    c.ashlar("volume", "map", "--volume", "s", "--sdc", "sdc1", "--read-only")
    c.ashlar("volume", "map", "--volume", "clone", "--sdc", "sdc1")
    clone = c.connect("clone")
    volume.pwrite(b"v" * 512, 0)
    clone.pwrite(b"c" * 4096, 4096)
    assert c.connect("s").pread(8192, 0) == b"a" * 8192
    assert volume.pread(8192, 0) == b"v" * 512 + b"a" * 7680
    for name in ("v", "s"):
        c.ashlar("volume", "delete", "--volume", name, "--force")
    wait_until("the merge", 60, lambda: not c.ashlar("snapshot", "merges", build=NEW)["merges"])
    assert clone.pread(8192, 0) == b"a" * 4096 + b"c" * 4096
