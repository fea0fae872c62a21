# SPDX-License-Identifier: MIT
"""Situations in which other image converters and deduplicators have gone wrong."""
import lzma
import os
import re
import subprocess

import pytest

from lib.deduplication import BLOCK, altered, assert_exports, deduplicate, held_before, load
from lib.images import leftovers, piped, qemu_img
from lib.replication import write
from lib.sealing import noise
from lib.snapshots import MIB, attached, refused

BASE = noise(4)
FOLLOW = "--follow-files"


def qemu_io(image, *commands):
    subprocess.run(["qemu-io", *(f"-c{command}" for command in commands), image], check=True, timeout=60)


def chain(directory, driver, *options):
    """Returns a parent that holds BASE, and its empty child."""
    parent, child = directory / f"parent.{driver}", directory / f"child.{driver}"
    (directory / "disk").write_bytes(BASE)
    qemu_img("convert", "-f", "raw", "-O", driver, directory / "disk", parent)
    qemu_img("create", "-f", driver, *options, "-b", parent.name, "-F", driver, child)
    return parent, child


def edit_descriptor(image, pattern, text):
    contents = image.read_bytes()
    old = re.search(b"# Disk DescriptorFile[^\0]*\0{0,200}", contents)[0]
    new, count = re.subn(pattern, text, old.rstrip(b"\0"))
    assert count == 1
    image.write_bytes(contents.replace(old, new.ljust(len(old), b"\0")))


@pytest.mark.parametrize("subformat", ["monolithicSparse", "twoGbMaxExtentSparse"])
@pytest.mark.ci
def test_a_vmdk_snapshot_that_does_not_name_its_parent_is_refused(c, tmp_path, subformat):
    _, child = chain(tmp_path, "vmdk", "-o", f"subformat={subformat}")
    edit_descriptor(child, b"parentFileNameHint.*", b"")
    assert "differencing" in refused(c, "volume", "import", "v", child, FOLLOW)
    edit_descriptor(child, b"parentCID=.*", b"parentCID=ffffffff")
    edit_descriptor(child, b"#DDB", b'ddb.uuid.parent="00000000-0000-0000-0000-00000000000a"')  # VirtualBox's link
    assert "differencing" in refused(c, "volume", "import", "v", child, FOLLOW)
    edit_descriptor(child, b'0a"', b'00"')
    c.ashlar("volume", "import", "v", child, FOLLOW)


@pytest.mark.full
def test_a_vdi_snapshot_is_refused(c, tmp_path):
    qemu_img("create", "-f", "vdi", tmp_path / "a.vdi", "1M")
    with open(tmp_path / "a.vdi", "r+b") as image:
        image.seek(0x1a8)  # the parent's UUID
        image.write(b"p" * 16)
    assert "UUID" in refused(c, "volume", "import", "v", tmp_path / "a.vdi")


@pytest.mark.ci
def test_a_vmdk_snapshot_whose_parent_has_changed_is_refused(c, tmp_path):
    parent, child = chain(tmp_path, "vmdk")
    qemu_io(parent, "write 0 4k")
    assert "has changed" in refused(c, "volume", "import", "v", child, FOLLOW)
    qemu_img("create", "-f", "vmdk", parent, "4M")
    assert "has changed" in refused(c, "volume", "import", "v", child, FOLLOW)


@pytest.mark.full
def test_an_image_that_is_its_own_backing_file_is_refused(c, tmp_path):
    parent, child = chain(tmp_path, "qcow2")
    child.rename(parent)
    assert "loop" in refused(c, "volume", "import", "v", parent, FOLLOW)


@pytest.mark.parametrize("driver, option", [("qcow2", "extended_l2=on"), ("vmdk", "zeroed_grain=on")])
@pytest.mark.ci
def test_zeros_in_an_overlay_hide_the_parent_and_the_base(c, tmp_path, driver, option):
    _, child = chain(tmp_path, driver, "-o", option)
    qemu_io(child, "write -z 2k 2M")
    load(c, {"base": BASE})
    c.ashlar("volume", "import", "v", child, FOLLOW, "--like", "base")
    c.ashlar("volume", "delete", "base")
    assert_exports(c, {"v": BASE[:2048] + bytes(2 * MIB) + BASE[2 * MIB + 2048:]})


@pytest.mark.ci
def test_a_data_file_is_not_taken_from_another_guests_directory(c, tmp_path, monkeypatch):
    for guest in "ab":
        (tmp_path / guest).mkdir()
        monkeypatch.chdir(tmp_path / guest)
        qemu_img("create", "-f", "qcow2", "-o", "data_file=data", "disk.qcow2", "1M")
        qemu_io("disk.qcow2", f"write -P {ord(guest)} 0 1M")
    assert "directory" in refused(c, "volume", "import", "v", "../a/disk.qcow2", FOLLOW)
    c.ashlar("volume", "import", "v", "../b/disk.qcow2", FOLLOW)
    assert_exports(c, {"v": b"b" * MIB})


@pytest.mark.ci
def test_a_path_that_is_not_utf8_does_not_hide_a_truncation(c, tmp_path):
    image = tmp_path / os.fsdecode(b"b\xfcro.vmdk")
    chain(tmp_path, "vmdk")[0].rename(image)
    os.truncate(image, image.stat().st_size - 1)
    assert b"UTF-8" in piped(c, b"", "volume", "import", "v", image).stderr and leftovers(c) == []


@pytest.mark.full
def test_a_compressed_image_is_refused(c, tmp_path):
    for name in ("a.qcow2.xz", "a.qcow2", "a.img"):
        (tmp_path / name).write_bytes(lzma.compress(BASE[:BLOCK], preset=0))
        assert "decompress" in refused(c, "volume", "import", "v", tmp_path / name)


@pytest.mark.full
def test_an_export_to_a_device_or_over_old_data(c, tmp_path):
    data = load(c, {"v": bytes(MIB) + BASE[:MIB] + bytes(MIB)})["v"]
    assert "export to -" in refused(c, "volume", "export", "v", "/dev/stdout")
    (tmp_path / "old").write_bytes(BASE)
    with open(tmp_path / "old", "r+b") as old:
        subprocess.run(["ashlar", "volume", "export", "v", "-"], env=c.env, stdout=old, check=True, timeout=60)
    assert (tmp_path / "old").read_bytes() == data + BASE[3 * MIB:]


@pytest.mark.full
def test_a_grown_clone_exports_with_its_base_and_unflushed_writes(c, tmp_path):
    load(c, {"base": BASE})
    load(c, {"v": BASE}, "--like", "base")
    c.ashlar("volume", "resize", "v", "--size", "6MiB")
    with attached(c, "v") as disk:
        disk.pwrite(b"w" * 2 * BLOCK, 4 * MIB - BLOCK)
        assert c.run("volume", "export", "v", tmp_path / "v.qcow2").returncode == 0
        c.ashlar("volume", "copy", "v", "copy", "--like", "v")
    c.ashlar("volume", "import", "back", tmp_path / "v.qcow2", "--like", "copy")
    assert_exports(c, dict.fromkeys(("copy", "back"), (BASE[:-BLOCK] + b"w" * 2 * BLOCK).ljust(6 * MIB, b"\0")))


@pytest.mark.full
def test_holes_and_tails_are_deduplicated_once(c):
    volumes = load(c, {"base": BASE, "hole": BASE[:MIB] + bytes(3 * MIB), "tail": BASE + b"tail",
                       "empty": bytes(4 * MIB)})
    assert deduplicate(c, "hole", "hole", "tail", "empty", "--like", "base") == {
        "base": "base", "hole": "deduplicated", "tail": "deduplicated", "empty": "skipped"}
    assert set(deduplicate(c, "--pool", "pool1").values()) == {"skipped"}
    assert_exports(c, volumes | {"tail": BASE + b"tail".ljust(MIB, b"\0")})


@pytest.mark.full
def test_a_volume_that_shares_blocks_is_not_moved_to_a_worse_base(c):
    load(c, {"base": BASE, "worse": altered(BASE, 20)})
    load(c, {"v": BASE}, "--like", "base")
    assert deduplicate(c, "--pool", "pool1", "--like", "worse") == {"worse": "base", "base": "skipped", "v": "skipped"}


@pytest.mark.full
def test_incremental_backups_across_a_deduplication(c):
    def back_up(volume, snapshot, *options):
        c.ashlar("snapshot", "create", snapshot, "--volume", volume)
        stream = piped(c, b"", "snapshot", "export", snapshot, *options).stdout
        return piped(c, stream, "snapshot", "import", f"{volume}-backup", "--name", f"{snapshot}-backup").returncode
    volumes = load(c, {"base": BASE, "v": altered(BASE, 2)})
    assert back_up("base", "b1") == back_up("v", "v1") == 0
    assert deduplicate(c, "v", "--like", "base", "--keep-snapshots")["v"] == "deduplicated"
    write(c, "base", (0, b"w" * BLOCK))
    assert back_up("base", "b2", "--from", "b1") == 0
    assert back_up("v", "v2", "--from", "v1") != 0
    assert deduplicate(c, "base-backup", "--like", "v", "--keep-snapshots")["base-backup"] == "deduplicated"
    assert back_up("base", "b3", "--from", "b2") != 0
    assert_exports(c, {"base-backup": b"w" * BLOCK + BASE[BLOCK:], "v-backup": volumes["v"]})


@pytest.mark.parametrize("victim", ["v", "base"])
@pytest.mark.full
def test_a_name_that_is_reused_during_a_deduplication(c, victim):
    volumes = load(c, {"base": BASE, "v": altered(BASE, 2)})
    with held_before(c, "verifying", "v", "base") as (_, finish):
        c.ashlar("volume", "delete", victim)
        volumes |= load(c, {victim: noise(4, 7)})
        code, errors = finish()
    assert code == (1 if victim == "v" else 0), errors
    assert_exports(c, volumes)
    assert sorted(leftovers(c)) == ["base", "v"]
