# SPDX-License-Identifier: MIT
"""volume deduplicate, and --like."""
import signal

import nbd
import pytest

from lib.deduplication import (BLOCK, altered, assert_exports, deduplicate, deduplicating, ended, held_after,
                               held_before, load)
from lib.images import SMALL, leftovers, piped, qemu_img
from lib.manual import page_blocks, shell
from lib.migration import add_pool
from lib.replication import damage, write
from lib.rot import rot
from lib.sealing import noise
from lib.snapshots import MIB, attached, connect, delete_everything, refused
from lib.wait import wait_until

BASE = noise(8)
PAGE = "daily-work/deduplication.md"
LIKE = ("v", "--like", "base")


def pair(c):
    return load(c, {"base": BASE, "v": altered(BASE, 2)})


def identity(c):
    shown = c.ashlar("volume", "show", "v")
    return [shown[key] for key in ("id", "labels", "serial", "seal", "type", "pool", "flags", "parent")]


def own_bytes(c, name, base="base"):
    return sum(r["bytes"] for r in c.ashlar("snapshot", "diff", name, "--from", base)["ranges"] if r["type"] == "data")


def test_a_copy_keeps_its_contents_and_identity(c):
    data = bytes(MIB + BLOCK) + BASE[MIB + BLOCK:5 * MIB] + b"x" * BLOCK + bytes(4 * MIB - 2 * BLOCK) + b"y" * BLOCK
    load(c, {"base": BASE, "v": data})
    c.ashlar("volume", "label", "v", "--set", "owner=web")
    c.ashlar("volume", "set-serial", "v", "disk7")
    before = identity(c)
    assert deduplicate(c, "--pool", "pool1") == {"base": "base", "v": "deduplicated"}
    assert own_bytes(c, "v") == 2 * BLOCK and c.messages("VOLUME_DEDUPLICATED")
    c.ashlar("volume", "delete", "base", "--mode", "whole-vtree")
    assert_exports(c, {"v": data})
    assert identity(c) == before and leftovers(c) == ["v"]


@pytest.mark.ci
def test_discovery_finds_two_families(c, tmp_path):
    """They have a quarter in common. Sparse chunks would shrink in a clone, but share nothing."""
    other = BASE[:2 * MIB] + noise(6, 2)
    volumes = load(c, {"vm1": altered(BASE, 5, 1), "db1": altered(other, 5, 2), "template": BASE, "db": other,
                       "vm2": altered(BASE, 5, 3), "db2": altered(other, 5, 4), "unrelated": noise(8, 3),
                       "distant": altered(BASE, 40), "sparse": b"s".ljust(MIB, b"\0") * 8})
    bases = dict.fromkeys(volumes) | {"vm1": "template", "vm2": "template", "db1": "db", "db2": "db"}
    assert deduplicate(c, "--pool", "pool1", "--dry-run", field="base") == bases
    assert len({v["vtree"] for v in c.ashlar("volume", "list")["volumes"]}) == len(volumes)
    assert "--max-group" in deduplicate(c, "vm1", "vm2", "--like", "template", "--max-group", 2, "--dry-run",
                                        field="note")["vm2"]
    shell(c, tmp_path, *page_blocks(PAGE, "Existing volumes"))
    assert {own_bytes(c, name, base) for name, base in bases.items() if base} == {102 * BLOCK}
    assert_exports(c, volumes)


@pytest.mark.ci
def test_imports_and_copies_like_a_base(c, tmp_path):
    data = bytes(MIB) + altered(BASE[MIB:7 * MIB], 2) + bytes(MIB)
    load(c, {"template": BASE, "vm1": data})
    (tmp_path / "disk").write_bytes(data)
    qemu_img("convert", "-O", "qcow2", tmp_path / "disk", tmp_path / "vm3.qcow2")
    assert c.run("snapshot", "export", "vm1", "--output", tmp_path / "full.stream").returncode == 0
    shell(c, tmp_path, *page_blocks(PAGE, "Imports and copies"))
    load(c, {"vm1": data}, "--replace", "--like", "template")
    copies = dict.fromkeys(("vm1", "vm3", "vm4", "vm5"), data)
    assert {own_bytes(c, name, "template") for name in copies} == {30 * BLOCK}
    assert b"larger" in piped(c, b"x", "volume", "import", "v", "-", "--size", 1, "--like", "template").stderr
    assert_exports(c, copies | {"template": BASE})
    for name, mode in (("template", "including-descendants"), ("vm5", "whole-vtree")):
        c.ashlar("volume", "delete", name, "--mode", mode)
    assert sorted(leftovers(c)) == ["vm1", "vm3", "vm4"]


@pytest.mark.ci
def test_writes_until_the_unmap_arrive(c):
    data = pair(c)["v"]
    c.ashlar("volume", "map", "v", "sdc1")
    assert "--wait-for-unmap" in refused(c, "volume", "deduplicate", *LIKE)
    with deduplicating(c, "ready", *LIKE, "--wait-for-unmap") as running:
        write(c, "base", (0, b"b" * 3 * MIB))
        server = c.nbd("v")
        disk = connect(server.uri)
        disk.pwrite(b"w" * BLOCK, 0)
        disk.trim(MIB, BLOCK)
        disk.shutdown()
        server.stop()
        c.ashlar("volume", "unmap", "v", "sdc1")
        assert ended(running)[0] == 0
    assert_exports(c, {"v": b"w" * BLOCK + bytes(MIB) + data[MIB + BLOCK:]})


@pytest.mark.ci
@pytest.mark.parametrize("stays_mapped", [False, True])
def test_a_write_just_before_the_replacement_is_kept(c, stays_mapped):
    data = pair(c)["v"]
    with held_before(c, "verifying", "v", "base") as (_, finish):
        with attached(c, "v") as disk:
            disk.pwrite(b"w" * BLOCK, 0)
            outcome = stays_mapped and finish()
        code, errors = outcome or finish()
    assert code == 1 and ("is mapped" if stays_mapped else "may have been written") in errors
    assert deduplicate(c, *LIKE)["v"] == "deduplicated"
    assert_exports(c, {"v": b"w" * BLOCK + data[BLOCK:]})


@pytest.mark.full
def test_refusals_and_their_advice(make_cluster):
    c = make_cluster("--mdm", "1", *SMALL)
    volumes = pair(c)
    add_pool(c, "--pgs", "16")
    c.ashlar("volume", "copy", "v", "far", "--pool", "pool2")
    c.ashlar("volume", "create", "thick", "--size", len(BASE), "--thick", "--pool", "pool1")
    c.ashlar("snapshot", "create", "s", "--volume", "v")
    for args, text in (("", "either"), ("v", "second volume"), ("v missing", "not found"), ("v --like thick", "thick"),
                       ("thick --like base", "is thick"), ("far --like base", "another pool"),
                       ("s --like base", "is a snapshot"), ("v --like base", "--keep-snapshots"),
                       ("v --like base@9999", "9999")):
        assert text in refused(c, "volume", "deduplicate", *args.split())
    assert "no possible base" in deduplicate(c, "base", "far", field="note")["far"]
    assert "in its vtree" in refused(c, "volume", "copy", "far", "v", "--replace", "--like", "base")
    assert "hold the space" in deduplicate(c, *LIKE, "--keep-snapshots", field="note")["v"]
    assert deduplicate(c, *LIKE)["v"] == "skipped"
    c.ashlar("volume", "copy", "s", "v", "--replace", "--like", "base")
    assert_exports(c, volumes | {"s": volumes["v"]})

    lost = noise(1, 9)[:BLOCK]
    load(c, {"rotten": lost + BASE[BLOCK:]}, "--pool", "pool1")
    damage(c, rot, lost)
    c.ashlar("volume", "copy", "rotten", "rest", "--skip-unreadable")
    assert '"rotten": reading' in refused(c, "volume", "deduplicate", "rotten", "rest", "--like", "base")
    assert own_bytes(c, "rest") == 0 and c.ashlar("volume", "show", "rest")["flags"] == ["incomplete"]
    assert "another base" in refused(c, "volume", "copy", "v", "w", "--like", "rotten")

    load(c, {"vm6": BASE, "template": BASE}, "--pool", "pool1")
    c.ashlar("volume", "map", "vm6", "sdc1")
    command = page_blocks(PAGE, "Volumes in use")[0].split()[3:]
    with deduplicating(c, "ready", *command) as running:
        running.send_signal(signal.SIGINT)
        assert "interrupted" in ended(running)[1]
    with deduplicating(c, "ready", *command) as running:
        c.ashlar("volume", "resize", "vm6", "--size", "9MiB")
        c.ashlar("volume", "unmap", "vm6", "sdc1")
        assert "start again" in ended(running)[1]
    c.ashlar("pool", "set", "pool1", "--undelete-retention", "1d")
    assert "retention" in deduplicate(c, *command, field="note")["vm6"]
    c.ashlar("volume", "purge", "vm6-before-revert")
    assert_exports(c, {"vm6": BASE + bytes(MIB)})
    c.ashlar("volume", "migrate", "v", "--pool", "pool2", "--wait", timeout=180)
    assert_exports(c, volumes)
    delete_everything(c)


@pytest.mark.full
def test_a_full_pool(make_cluster):
    c = make_cluster("--mdm", "1", "--devices", "1", *SMALL)
    volumes = pair(c) | load(c, {"small": noise(1, 5)})
    c.ashlar("volume", "create", "filler", "--size", "1GiB")
    with attached(c, "filler") as disk, pytest.raises(nbd.Error, match="No space"):
        for offset in range(0, 1024 * MIB, MIB):
            disk.pwrite(b"f" * BLOCK, offset)
    assert "pool is full" in refused(c, "volume", "deduplicate", *LIKE)
    assert_exports(c, volumes)

    write(c, "filler", (0, 10 * MIB))
    wait_until("room", 30, lambda: c.ashlar("pool", "show", "pool1")["state"] != "full")
    assert "90 % full" in refused(c, "snapshot", "create", "s", "--volume", "filler")
    write(c, "small")
    volumes |= load(c, {"small": noise(1, 6)}, "--replace")
    assert deduplicate(c, *LIKE)["v"] == "deduplicated"
    assert_exports(c, volumes)
    c.ashlar("volume", "map", "small", "sdc1")
    assert "90 % full" in refused(c, "volume", "copy", "small", "copy")
    delete_everything(c)


@pytest.mark.full
def test_a_policy_expires_and_releases_the_snapshots_that_stay_behind(c):
    def snapshots():
        return set(leftovers(c)) - {"base", "v"}
    pair(c)
    c.ashlar("snapshot-policy", "create", "p", "--every", "1s", "--keep", 5)
    c.ashlar("snapshot-policy", "add-volume", "p", "v")
    locked, expiring, *_ = wait_until("two snapshots", 30, lambda: len(names := snapshots()) > 1 and names)
    c.ashlar("snapshot", "set", locked, "--locked", "on")
    assert deduplicate(c, *LIKE, "--keep-snapshots")["v"] == "deduplicated"
    wait_until("the expiry", 60, lambda: expiring not in snapshots())
    c.ashlar("snapshot-policy", "remove-volume", "p", "v")
    c.ashlar("snapshot-policy", "delete", "p")
    c.ashlar("snapshot", "delete", locked)


@pytest.mark.ci
def test_a_member_does_not_take_the_snapshots_of_another_for_its_own(c, tmp_path):
    volumes = pair(c)
    deduplicate(c, *LIKE)
    for name, volume in (("monday", "base"), ("tuesday", "base"), ("own", "v")):
        c.ashlar("snapshot", "create", name, "--volume", volume)
    assert c.run("snapshot", "export", "tuesday", "--from", "monday", "--output", tmp_path / "delta").returncode == 0
    assert "wrong base" in refused(c, "snapshot", "import", "v", "--input", tmp_path / "delta", "--name", "new")
    assert "--replace" in refused(c, "snapshot", "revert", "monday", "--volume", "v")
    assert_exports(c, volumes)
    c.ashlar("volume", "copy", "monday", "v", "--replace")
    assert_exports(c, {"v": BASE})
    c.ashlar("snapshot", "revert", "own", "--volume", "v")
    assert_exports(c, volumes)


@pytest.mark.full
def test_undelete_does_not_choose_between_the_snapshots_of_two_members(make_cluster):
    c = make_cluster("--mdm", "1", *SMALL)
    volumes = pair(c)
    deduplicate(c, *LIKE)
    c.ashlar("pool", "set", "pool1", "--undelete-retention", "1d")
    for name in volumes:
        c.ashlar("snapshot", "create", "s", "--volume", name)
        c.ashlar("snapshot", "delete", "s")
    assert "--id" in refused(c, "volume", "undelete", "s")


@pytest.mark.ci
def test_a_member_can_be_replaced_like_another_base(c):
    volumes = pair(c) | load(c, {"next": noise(8, 2)})
    deduplicate(c, *LIKE)
    volumes |= load(c, {"v": altered(volumes["next"], 2)}, "--replace", "--like", "next")
    assert own_bytes(c, "v", "next") == 40 * BLOCK
    assert_exports(c, volumes)


@pytest.mark.ci
def test_a_snapshot_of_a_thick_volume_is_no_base(c):
    """Its vtree stores whole chunks, so scattered differences would save nothing."""
    load(c, {"v": altered(BASE, 2)})
    c.ashlar("volume", "create", "thick", "--size", len(BASE), "--thick")
    load(c, {"thick": BASE}, "--replace")
    c.ashlar("snapshot", "create", "base", "--volume", "thick")
    assert "thick" in refused(c, "volume", "deduplicate", *LIKE, "--dry-run")
    c.ashlar("volume", "delete", "thick")
    assert "thick" in refused(c, "volume", "deduplicate", *LIKE)
    assert "thick" in refused(c, "volume", "copy", "v", "w", "--like", "base")
    c.ashlar("volume", "copy", "base", "thin")
    assert deduplicate(c, "v", "--like", "thin")["v"] == "deduplicated"


@pytest.mark.full
def test_a_group_leaves_room_for_the_snapshots_of_its_policies(c):
    names = list(load(c, {f"vm{i}": BASE[:MIB] for i in range(21)}))
    c.ashlar("snapshot-policy", "create", "long", "--every", "1d", "--keep", 200)
    c.ashlar("snapshot-policy", "set", "long", "--paused", "on")
    for name in names:
        c.ashlar("snapshot-policy", "add-volume", "long", name)
    notes = deduplicate(c, *names, "--dry-run", field="note")
    assert [name for name in names if notes[name]] == ["vm20"] and "snapshots" in notes["vm20"]


@pytest.mark.ci
def test_copies_without_their_template_store_only_their_own_changes(c):
    volumes = load(c, {f"vm{i}": BASE[:i * BLOCK * 30] + noise(1, 10 + i)[:BLOCK * 30] + BASE[(i + 1) * BLOCK * 30:MIB]
                       + bytes(i * MIB) for i in range(4)})
    assert deduplicate(c, *volumes, field="base") == dict.fromkeys(volumes, "vm0") | {"vm0": None}
    assert own_bytes(c, "vm3", "vm2") == 60 * BLOCK and sorted(leftovers(c)) == list(volumes)
    c.ashlar("volume", "delete", "vm0")
    del volumes["vm0"]
    assert_exports(c, volumes)


@pytest.mark.full
def test_a_group_continues_without_a_voter(c):
    volumes = load(c, {f"vm{i}": altered(BASE[:MIB], 5, i) + bytes(i * MIB) for i in range(3)})
    with held_after(c, [(name, "sampling") for name in volumes], *volumes) as (_, finish):
        c.ashlar("volume", "delete", "vm2")
        code, errors = finish()
    assert code == 1 and all(text in errors for text in ("common blocks", '"vm1": deduplicated', '"vm2": was deleted'))
    del volumes["vm2"]
    assert_exports(c, volumes)
    delete_everything(c)
