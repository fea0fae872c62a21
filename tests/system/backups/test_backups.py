# SPDX-License-Identifier: MIT
"""Backups to a directory: what is stored, what is kept, and what a restore returns."""
import base64
import json
import os
import random
import re
import shutil
import subprocess
import threading

import pytest

from lib.backups import (PASSWORD, SMALL, add_policy, add_target, back_up, listed, recipe, restore_without_ashlar,
                         restored, secrets_file, shell, wait_listed, wait_no_warnings, wait_warning)
from lib.replication import BLOCK, Chain, write
from lib.snapshots import MIB, assert_contents, attached, contents, refused
from lib.wait import wait_until


def start(make_cluster, data, *options, size=None, keep=100):
    c = make_cluster(*SMALL, *options)
    c.repository = add_target(c)
    c.ashlar("volume", "create", "v", "--size", size or len(data))
    write(c, "v", (0, data))
    add_policy(c, "v", keep=keep)
    return c


def test_an_increment_restores_with_and_without_ashlar(make_cluster, tmp_path):
    first = os.urandom(4 * MIB)
    c = start(make_cluster, first)
    old = back_up(c)
    c.ashlar("volume", "resize", "v", "--size", 7 * MIB)
    write(c, "v", (512, b"s" * 512), (MIB - BLOCK, MIB + 2 * BLOCK), (3 * MIB, bytes(BLOCK)), (6 * MIB, b"g" * BLOCK))
    new, second = back_up(c), contents(c, "v")
    rows = listed(c)
    assert [(row["backup"], row["kind"]) for row in rows] == [(old, "full"), (new, "increment")]
    assert c.ashlar("volume", "show", "v")["last_backup"] == new
    assert restored(c, "v") == second and restored(c, "v", "--backup", old) == first
    assert restore_without_ashlar(secrets_file(c), rows[1], tmp_path / "plain").read_bytes() == second
    wait_no_warnings(c)


@pytest.mark.full
def test_every_retained_backup_outlives_the_cluster(make_cluster, tmp_path):
    c = make_cluster(*SMALL, "--secure")
    names = ["latest", "x" * 58 + ".json", "../Zürich, 'a':b=$(c)"]
    repository, expected, rng = add_target(c), {}, random.Random(1)
    stored = [*names[:2], "b64." + base64.urlsafe_b64encode(names[2].encode()).decode().rstrip("=")]
    for name in stored:
        c.ashlar("volume", "create", name, "--size", 2 * MIB)
    c.ashlar("volume", "label", "latest", "--set", "app=db")
    c.ashlar("volume", "set-serial", "latest", "disk-1")
    add_policy(c, *names, keep="2,2")
    for _ in range(6):
        for name in stored:
            write(c, name, (rng.randrange(256) * BLOCK, rng.randbytes(MIB // 2)), (rng.randrange(500) * BLOCK, 8192))
        expected[back_up(c)] = {name: contents(c, name) for name in stored}
    kept = [list(expected)[number] for number in (2, 4, 5)]
    wait_listed(c, kept)
    secrets = shutil.copy(secrets_file(c), tmp_path / "kept.env")
    c.control("kill", *c.pids())
    for node in c.data()["nodes"].values():
        shutil.rmtree(node["dir"])

    new = make_cluster("--mdm", "1", "--sds", "2", "--pgs", "16")
    new.env["RESTIC_PASSWORD"] = PASSWORD
    source = ("--repository", repository)
    assert new.ashlar("backup", "verify", *source) == {"verified": 3}
    for name in names:
        rows = listed(new, name, *source)
        assert [row["backup"] for row in rows] == kept
        for row in rows:
            data = expected[row["backup"]][row["volume"]]
            assert restored(new, name, "--backup", row["backup"], *source) == data
            assert restore_without_ashlar(secrets, row, tmp_path / "plain").read_bytes() == data
    assert new.ashlar("backup", "restore", *names, *source)["backup"] == kept[-1]
    assert_contents(new, expected[kept[-1]])
    shown = new.ashlar("volume", "show", "latest")
    assert (shown["labels"], shown["serial"]) == ({"app": "db"}, "disk-1")
    note = new.run("backup", "restore", "latest", "--as", "again", *source).stderr
    ids = re.search(r"another cluster, dev, with id (\S{36}); this cluster has id (\S{36})", note)
    assert ids and ids[1] == rows[0]["system"] != ids[2], note
    oldest = listed(new, "latest", *source)[0]["time"]
    assert f'every backup of volume "latest" is newer than --at 1d: the oldest is from {oldest};' in refused(
        new, "backup", "restore", "latest", "--at", "1d", *source)
    assert "every backup is newer than" in refused(new, "backup", "restore", "--all", "--at", "1d", *source)
    assert 'no such backup has volume "typo"' in refused(new, "backup", "restore", "typo", "--at", "1d", *source)


@pytest.mark.ci
def test_only_changes_take_space(make_cluster):
    size = 64 * MIB
    c = start(make_cluster, os.urandom(size))

    def growth(*options):
        before = set(c.repository.glob("[dis]*/**/*"))  # data, index and snapshots
        back_up(c, *options)
        return sum(path.stat().st_size for path in set(c.repository.glob("[dis]*/**/*")) - before if path.is_file())

    back_up(c)
    assert growth("--full") <= 0.02 * size
    blocks = random.Random(1).sample(range(size // BLOCK), size // BLOCK // 50)
    write(c, "v", *((block * BLOCK, os.urandom(BLOCK)) for block in blocks))
    assert 1 <= growth() / (len(blocks) * BLOCK) <= 1.15
    assert [row["kind"] for row in listed(c)] == ["full", "full", "increment"]


@pytest.mark.full
def test_a_sparse_volume_of_16_tib(make_cluster, tmp_path):
    size, data = 16 << 40, os.urandom(MIB)
    c = start(make_cluster, data, "--device-size", "8TiB", "--sds", "3", size=size)
    back_up(c)
    write(c, "v", (size - BLOCK, b"e" * BLOCK), (BLOCK, 4 * BLOCK))  # parts of two clusters, and a whole one
    back_up(c)
    row = listed(c)[-1]
    c.ashlar("volume", "delete", "v", "--mode", "whole-vtree", "--purge")
    c.ashlar("backup", "restore", "v")
    with attached(c, "v") as disk:
        assert disk.pread(MIB, 0) == data[:BLOCK] + bytes(4 * BLOCK) + data[5 * BLOCK:]
        assert disk.pread(2 * BLOCK, size - 2 * BLOCK) == bytes(BLOCK) + b"e" * BLOCK
    script = recipe("Restoring without Ashlar").split("qemu-img convert")[0]  # ext4 has no file of this size
    script += f"qemu-img check $3; qemu-io -r -c 'read -P 0x65 {size - BLOCK} 4k' -c 'read -P 0 4k 16k' $3"
    shell(secrets_file(c), script, row["backup"], row["volume_id"], row["file"], cwd=tmp_path)
    assert row["kind"] == "increment"


@pytest.mark.full
def test_a_chain_of_30_increments_restores_each_block_once(make_cluster):
    c = start(make_cluster, os.urandom(16 * MIB))
    with attached(c, "v") as disk:
        for number in range(31):
            disk.pwrite(os.urandom(MIB // 4), number * MIB // 8)
            last = back_up(c)
    back_up(c)
    assert [row["kind"] for row in listed(c)] == ["full", *["increment"] * 30, "full"]
    assert c.ashlar("backup", "restore", "v", "--as", "r", "--backup", last)["volumes"][0]["data_bytes"] == 16 * MIB
    wait_until("the usage", 20, lambda: c.allocated("r") == 16 * MIB)
    assert contents(c, "r") == contents(c, "v")


@pytest.mark.full
def test_backups_continue_after_restores_renames_and_lost_bases(make_cluster):
    first = os.urandom(2 * MIB)
    c = start(make_cluster, first)
    old = back_up(c)

    def next_kind(name):
        write(c, name, (BLOCK, os.urandom(BLOCK)))
        back_up(c)
        assert restored(c, name) == contents(c, name)
        return listed(c)[-1]["kind"]

    def base():
        return max(c.ashlar("snapshot", "list")["snapshots"], key=lambda each: each["id"])["name"]

    c.ashlar("volume", "rename", "v", "w")
    assert next_kind("w") == "increment"
    c.ashlar("snapshot", "delete", base())
    assert next_kind("w") == "full"
    write(c, base(), (MIB, b"m" * BLOCK))
    assert next_kind("w") == "full"
    assert "--replace" in refused(c, "backup", "restore", "w")
    c.ashlar("backup", "restore", "v", "--backup", old, "--as", "w", "--replace")
    assert contents(c, "w") == first
    next_kind("w")

    c.ashlar("backup", "restore", "w", "--as", "new")
    c.ashlar("volume", "delete", "w")
    c.ashlar("volume", "rename", "new", "w")
    assert "another volume" in refused(c, "backup", "restore", "w", "--replace")
    c.ashlar(*wait_warning(c, "VOLUME_NOT_BACKED_UP").split("`")[1].split()[1:])
    assert next_kind("w") == "full"
    wait_no_warnings(c)


@pytest.mark.full
def test_deletion_keeps_what_others_need_and_frees_the_rest(make_cluster):
    c = start(make_cluster, os.urandom(8 * MIB), keep=2)
    full = back_up(c)
    write(c, "v", (0, b"n" * BLOCK))
    last, data = back_up(c), contents(c, "v")
    c.ashlar("backup", "delete", full)
    assert "no backup" in refused(c, "backup", "delete", full)
    c.ashlar("volume", "create", "other", "--size", MIB)
    c.ashlar("snapshot-policy", "add-volume", "p", "other")
    c.ashlar("snapshot-policy", "remove-volume", "p", "v")
    wait_listed(c, [last, *[back_up(c) for _ in range(3)][1:]])
    assert restored(c, "v") == data
    c.ashlar("backup", "delete", last)
    wait_until("the space to be freed", 30,
               lambda: int(shell(secrets_file(c), "du -sb $RESTIC_REPOSITORY || :").split()[0]) < 4 * MIB)
    assert c.ashlar("backup", "verify") == {"verified": 2}
    c.ashlar(*refused(c, "backup-target", "delete", "t").split("`")[1].split()[1:])
    c.ashlar("backup-target", "delete", "t")
    assert len(listed(c, "--repository", c.repository)) == 2


@pytest.mark.full
def test_scheduled_backups_of_a_group_are_consistent(make_cluster):
    c = start(make_cluster, b"", size=4 * MIB)
    c.ashlar("volume", "create", "w", "--size", 4 * MIB)
    c.ashlar("snapshot-policy", "add-volume", "p", "w")
    chain, stop = Chain(2), threading.Event()

    def load(*disks):
        number = 0
        while not stop.is_set():
            number += 1
            volume, offset = chain.place(number)
            disks[volume].pwrite(chain.block(number), offset)

    with attached(c, "v") as v, attached(c, "w") as w:
        writer = threading.Thread(target=load, args=(v, w))
        writer.start()
        try:
            c.ashlar("snapshot-policy", "set", "p", "--every", "1s", "--paused", "off")
            wait_until("three backups", 60, lambda: c.ashlar("backup-target", "show", "t")["backup_count"] >= 3)
        finally:
            stop.set()
            writer.join()
    c.ashlar("snapshot-policy", "set", "p", "--paused", "on")
    rows = listed(c, "v")[:3]
    ends = [chain.prefix([restored(c, name, "--backup", row["backup"]) for name in "vw"]) for row in rows]
    assert ends == sorted(set(ends)) and rows[1]["kind"] == "increment"
    assert c.ashlar("backup", "restore", "v", "--as", "r", "--at", rows[1]["time"])["backup"] == rows[1]["backup"]


@pytest.mark.full
def test_a_single_file_is_read_from_a_mounted_repository(make_cluster, tmp_path):
    (tmp_path / "tree").mkdir()
    (tmp_path / "tree/wanted").write_text("the lost file")
    subprocess.run(["mke2fs", "-qt", "ext4", "-d", tmp_path / "tree", tmp_path / "fs", "8M"], check=True)
    c = start(make_cluster, b"f" * 8 * MIB)
    back_up(c)
    write(c, "v", (0, (tmp_path / "fs").read_bytes()))
    back_up(c)
    row = listed(c)[-1]
    script = "trap 'set +e; umount -l files disk; kill $(cat qemu.pid); umount -l repository' EXIT\n"
    script += recipe("Restoring single files")
    script = f"exec 3>&1 >&2\n{script}cat files/wanted >&3"
    assert shell(secrets_file(c), script, row["file"], cwd=tmp_path) == "the lost file"
    manifest = shell(secrets_file(c), "restic dump --no-lock --path /$1.json latest /$1.json", row["backup"])
    assert len(json.loads(manifest)["volumes"][0]["files"]) == 2
