# SPDX-License-Identifier: MIT
"""Snapshots of data that 0.1.0 wrote, used through that release's clients."""
import nbd
import pytest
from mixed import NEW, wait_until


def open_with_old_client(c, name):
    path = c.dir / f"{name}.sock"
    c.spawn(name, c.old / "ashlar", "nbd", "--volume", name, "--socket", path, "--state-dir", c.dir)
    wait_until("the NBD server", 30, path.exists)
    disk = nbd.NBD()
    disk.connect_uri(f"nbd+unix:///{name}?socket={path}")
    return disk


@pytest.mark.full
def test_released_clients_use_snapshots(cluster):
    c = cluster
    c.up(mdms=1, sdss=3)
    c.volume("v")
    volume = open_with_old_client(c, "v")
    volume.pwrite(b"a" * 8192, 0)
    for name in c.nodes:
        c.restart(name, NEW)
    assert "ashlar system upgrade" in c.attempt("snapshot", "create", "s", "--volume", "v", build=NEW).stderr
    wait_until("the upgrade", 30, lambda: c.attempt("system", "upgrade", build=NEW).returncode == 0)
    c.ashlar("snapshot", "create", "s", "--volume", "v", build=NEW)
    c.ashlar("volume", "clone", "s", "clone", build=NEW)
    c.ashlar("volume", "map", "--volume", "s", "--sdc", "sdc1", "--read-only")
    c.ashlar("volume", "map", "--volume", "clone", "--sdc", "sdc1")
    clone = open_with_old_client(c, "clone")
    volume.pwrite(b"v" * 512, 0)
    clone.pwrite(b"c" * 4096, 4096)
    assert open_with_old_client(c, "s").pread(8192, 0) == b"a" * 8192
    assert volume.pread(8192, 0) == b"v" * 512 + b"a" * 7680
    for name in ("v", "s"):
        c.ashlar("volume", "delete", "--volume", name, "--force")
    wait_until("the merge", 60, lambda: not c.ashlar("snapshot", "merges", build=NEW)["merges"])
    assert clone.pread(8192, 0) == b"a" * 4096 + b"c" * 4096
