# SPDX-License-Identifier: MIT
"""Transfers at each step of an upgrade from 0.5.0, and that release's clients after a replacement."""
import pytest
from mixed import NEW

from lib.images import sparse_disk


@pytest.mark.full
def test_transfers_through_an_upgrade(cluster_of, tmp_path):
    c = cluster_of("0.5.0")
    c.up(mdms=1, sdss=2)
    image = tmp_path / "disk.incomplete"
    data = sparse_disk(image)
    replace = ("volume", "import", "v", image, "--replace", "--skip-unreadable")
    c.volume("v")
    c.ashlar("snapshot", "create", "s", "--volume", "v")
    with c.opened("v") as disk:
        disk.pwrite(b"o" * len(data), 0)
    c.ashlar("volume", "unmap", "v", "sdc1")
    for stream, source, build in (("full", ["s"], c.old), ("next", ["v", "--from", "s"], NEW)):
        assert c.attempt("snapshot", "export", *source, "--output", tmp_path / stream, build=build).returncode == 0
    c.ashlar("snapshot", "delete", "s")

    for name, next_mdm in (("a", NEW), ("b", c.old), ("c", NEW)):  # the old MDM replays the new one's log
        assert c.ashlar("volume", "import", name, image, build=NEW)["incomplete"]
        assert c.ashlar("volume", "show", name, build=NEW)["flags"] == []
        c.ashlar("volume", "accept", name, build=NEW)
        for stream in ("full", "next"):
            c.ashlar("snapshot", "import", f"{name}2", tmp_path / stream, "--name", name + stream, build=NEW)
        c.ashlar("snapshot", "restore", f"{name}3", tmp_path / "full", tmp_path / "next", build=NEW)
        for gated in ("backup list", "backup-target create t --repository /none",
                      "snapshot-policy create p --every 1h --keep 1 --backup-keep 2"):
            assert c.attempt(*gated.split(), build=NEW).returncode == 1
        for gated in (replace, ("volume", "deduplicate", "v", name), ("volume", "copy", "v", "w", "--like", name)):
            assert "system upgrade" in c.attempt(*gated, build=NEW).stderr
        c.restart("mdm1", next_mdm)
    for name in ("sds1", "sds2"):
        c.restart(name, NEW)
    c.upgrade()

    c.ashlar(*replace, build=NEW)
    assert c.ashlar("volume", "deduplicate", "a", "--like", "b", build=NEW)["saving_bytes"]
    c.compact_log()
    c.restart("mdm1", NEW)
    assert c.ashlar("volume", "show", "v", build=NEW)["flags"] == ["incomplete"]
    for name, contents in (("v", data), ("a", data), ("b2", b"o" * len(data)), ("a3", b"o" * len(data))):
        c.ashlar("volume", "map", name, "sdc1")
        with c.opened(name) as disk:
            assert disk.pread(len(data), 0) == contents


@pytest.mark.full
def test_contents_that_only_a_clone_shares_are_retained_after_the_upgrade(cluster_of, tmp_path):
    c = cluster_of("0.5.0")
    c.up(mdms=1, sdss=2)
    c.ashlar("pool", "set", "pool1", "--undelete-retention", "1d")
    c.volume("v")
    c.ashlar("snapshot", "create", "s", "--volume", "v")
    c.ashlar("volume", "unmap", "v", "sdc1")
    for stream, source in (("full", ["s"]), ("next", ["v", "--from", "s"])):
        assert c.attempt("snapshot", "export", *source, "--output", tmp_path / stream).returncode == 0

    def import_over_shared_contents(name, *share):
        c.ashlar("snapshot", "import", name, "--input", tmp_path / "full", "--name", f"{name}-full")
        c.ashlar("volume", "map", name, "sdc1")
        with c.opened(name) as disk:
            disk.pwrite(b"o" * 4096, 0)
        c.ashlar("volume", "unmap", name, "sdc1")
        c.ashlar(*share)
        c.ashlar("snapshot", "import", name, "--input", tmp_path / "next", "--name", f"{name}-next", "--force")

    def retained():
        return [each["name"] for each in c.ashlar("volume", "list-deleted")["deleted_volumes"]]

    import_over_shared_contents("old", "volume", "clone", "old", "old-clone")
    assert retained() == []
    for name in c.nodes:
        c.restart(name, NEW)
    import_over_shared_contents("mixed", "volume", "clone", "mixed", "mixed-clone")
    assert retained() == []  # a 0.5.0 member would apply the same entry

    c.upgrade()
    import_over_shared_contents("kept", "snapshot", "create", "kept-snapshot", "--volume", "kept")
    import_over_shared_contents("new", "volume", "clone", "new", "new-clone")
    assert retained() == ["new-before-revert"]
    c.restart("mdm1", NEW)  # it replays each entry under the rule of its time
    assert retained() == ["new-before-revert"]
    c.ashlar("volume", "undelete", "new-before-revert")
    c.ashlar("volume", "map", "new-before-revert", "sdc1")
    with c.opened("new-before-revert") as disk:
        assert disk.pread(4096, 0) == b"o" * 4096
