# SPDX-License-Identifier: MIT
"""Situations in which a backup could seem better or worse than it is."""
import json
import os
import subprocess

import pytest

from lib.backups import (SMALL, TEMPLATE, add_policy, add_target, allow, back_up, restored, secrets_file, shell,
                         wait_warning, warnings)
from lib.env import RESTIC_DIR
from lib.replication import BLOCK, write
from lib.saturation import LONGEST_WAIT_MS, Greedy, hard_disk_cluster, harm
from lib.snapshots import MIB, contents, refused
from lib.wait import wait_until

pytestmark = pytest.mark.full
needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="mounts need root")

# Runs the real restic, but holds an image back after its first byte, until the file "go" exists.
SLOW_READER = """#!/bin/bash
PATH=/usr/bin:/bin
set -o pipefail
[[ $* = *dump*.qcow2 ]] || exec {restic} "$@"
{restic} "$@" | {{ head -c1; echo >>{home}/reads; until [ -e {home}/go ]; do sleep 0.1; done; cat; }}
"""


def prepare(c, size=MIB):
    repository = add_target(c)
    c.ashlar("volume", "create", "v", "--size", size)
    write(c, "v", (0, data := os.urandom(size)))
    add_policy(c, "v")
    return repository, data


def garble(path):
    path.unlink()
    path.write_bytes((TEMPLATE / "config").read_bytes())


def follow_advice(c):
    c.ashlar(*wait_warning(c, "VOLUME_NOT_BACKED_UP").split("`")[1].split()[1:])
    wait_until("the warning to end", 30, lambda: not warnings(c))


def test_a_volume_that_takes_over_a_name_or_is_undeleted_is_reported(make_cluster):
    c = make_cluster(*SMALL)
    _, data = prepare(c)
    c.ashlar("pool", "set", "pool1", "--undelete-retention", "1h")
    back_up(c)
    for old, rounds in (("first", 0), ("second", 1)):
        c.ashlar("backup", "restore", "v", "--as", "new")
        c.ashlar("volume", "rename", "v", old)
        c.ashlar("volume", "rename", "new", "v")
        for _ in range(rounds):
            back_up(c)
        follow_advice(c)
        assert restored(c, "v", "--backup", back_up(c)) == data and not warnings(c)
    c.ashlar("volume", "delete", "first")
    c.ashlar("volume", "undelete", "first")
    c.ashlar("volume", "rename", "first", "back")
    follow_advice(c)
    assert restored(c, "back", "--backup", back_up(c)) == data


@pytest.mark.parametrize("damage, has_base", [(garble, True), (garble, False), (os.unlink, True)])
def test_a_backup_after_damage_to_the_index_restores(make_cluster, damage, has_base):
    c = make_cluster(*SMALL)
    repository, data = prepare(c)
    old = back_up(c)
    for target in () if has_base else ("none", "t"):
        c.ashlar("snapshot-policy", "set", "p", "--backup-to", target)
    for index in list(repository.glob("index/*")):
        damage(index)
    write(c, "v", (0, os.urandom(BLOCK)))
    assert restored(c, "v", "--backup", back_up(c)) == contents(c, "v")
    assert restored(c, "v", "--backup", old) == data and not warnings(c)


def test_an_older_backup_is_not_taken_for_the_newest(make_cluster):
    c = make_cluster(*SMALL)
    repository, first = prepare(c)
    old = back_up(c)
    write(c, "v", (0, second := os.urandom(MIB)))
    manifest, = json.loads(shell(secrets_file(c), "restic snapshots --no-lock --json --path /$1.json", back_up(c)))
    garble(repository / "snapshots" / manifest["id"])
    assert "--backup" in refused(c, "backup", "restore", "v", "--replace") and contents(c, "v") == second
    assert restored(c, "v", "--backup", old) == first


def test_a_restore_outlasts_a_pruning(make_cluster, tmp_path):
    c = make_cluster(*SMALL)
    prepare(c, 64 * MIB)
    old = back_up(c)
    write(c, "v", *((at * MIB, os.urandom(BLOCK)) for at in range(0, 64, 5)))  # leaves each pack partly used
    back_up(c, "--full")
    (tmp_path / "restic").write_text(SLOW_READER.format(home=tmp_path, restic=f"{RESTIC_DIR}/restic"))
    (tmp_path / "restic").chmod(0o755)
    with subprocess.Popen([f"{c.bin}/ashlar", "backup", "restore", "v", "--as", "r"],
                          env=c.env | {"PATH": str(tmp_path)}) as restore:
        try:
            wait_until("the restore to read", 60, (tmp_path / "reads").exists)
            c.ashlar("backup", "delete", old)
            wait_until("the pruning", 60, lambda: c.ashlar("backup-target", "show", "t")["pruned"])
        finally:
            (tmp_path / "go").touch()
    assert restore.returncode == 0 and contents(c, "r") == contents(c, "v")


@needs_root
def test_a_repository_in_the_units_private_tmp_is_refused(make_cluster, tmp_path):
    c = make_cluster(*SMALL)
    private, mount = tmp_path / "systemd-private-0-ashlar-sdr.service-0/tmp", tmp_path / "tmp"
    private.mkdir(parents=True)
    mount.mkdir()
    subprocess.run(["mount", "--bind", private, mount], check=True)
    try:
        allow(c, mount / "backups")
        assert "systemd" in refused(c, "backup-target", "create", "t", "--repository", mount / "backups")
        allow(c, f"{mount}2")
        c.ashlar("backup-target", "create", "t", "--repository", f"{mount}2")
    finally:
        subprocess.run(["umount", "-l", mount], check=True)


@needs_root
def test_saturated_disks(tmp_path):
    with hard_disk_cluster(tmp_path, "--sdr", 1) as (c, disks):
        _, data = prepare(c, 4 * MIB)
        load = Greedy(c, disks)
        try:
            back_up(c)
            write(c, "v", (0, block := os.urandom(BLOCK)))
            back_up(c)
            assert restored(c, "v") == block + data[BLOCK:]
        finally:
            load.end(LONGEST_WAIT_MS)
        assert not harm(c) and not warnings(c)
