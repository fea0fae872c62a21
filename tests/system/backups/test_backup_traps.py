# SPDX-License-Identifier: MIT
"""Situations in which a backup could seem better or worse than it is."""
import contextlib
import json
import os
import subprocess

import pytest

from lib.backups import (PASSWORD, SMALL, TEMPLATE, add_policy, add_target, allow, back_up, listed, restored,
                         secrets_file, shell, wait_listed, wait_no_warnings, wait_pruned, wait_warning)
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
    wait_no_warnings(c)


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
        assert restored(c, "v", "--backup", back_up(c)) == data
        wait_no_warnings(c)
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
    assert restored(c, "v", "--backup", old) == data
    wait_no_warnings(c)


def test_an_older_backup_is_not_taken_for_the_newest(make_cluster):
    c = make_cluster(*SMALL)
    repository, first = prepare(c)
    old = back_up(c)
    write(c, "v", (0, second := os.urandom(MIB)))
    manifest, = json.loads(shell(secrets_file(c), "restic snapshots --no-lock --json --path /$1.json", back_up(c)))
    garble(repository / "snapshots" / manifest["id"])
    assert "--backup" in refused(c, "backup", "restore", "v", "--replace") and contents(c, "v") == second
    assert restored(c, "v", "--backup", old) == first


@contextlib.contextmanager
def paused_reader(c, home, *args):
    """Runs `ashlar backup`, which stays in its first image until the block ends. Then it has `said`."""
    home.mkdir()
    (home / "restic").write_text(SLOW_READER.format(home=home, restic=f"{RESTIC_DIR}/restic"))
    (home / "restic").chmod(0o755)
    with subprocess.Popen([f"{c.bin}/ashlar", "backup", *args], stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          text=True, env=c.env | {"PATH": str(home), "RESTIC_PASSWORD": PASSWORD}) as reader:
        try:
            wait_until("the command to read", 60, (home / "reads").exists)
            yield reader
        finally:
            (home / "go").touch()
            reader.said = reader.communicate(timeout=300)[0]


def test_readers_without_a_hold_take_no_pruning_for_damage(make_cluster, tmp_path):
    c = make_cluster(*SMALL)
    repository, _ = prepare(c, 64 * MIB)
    old = back_up(c)
    write(c, "v", *((at * MIB, os.urandom(BLOCK)) for at in range(0, 64, 5)))  # leaves each pack partly used
    back_up(c, "--full")
    (tmp_path / "alias").symlink_to(repository)
    source = ("--repository", tmp_path / "alias")  # no target has this location, as on another cluster
    with (paused_reader(c, tmp_path / "1", "restore", "v", "--as", "r", *source) as restore,
          paused_reader(c, tmp_path / "2", "restore", "v", "--as", "o", "--backup", old, *source) as late,
          paused_reader(c, tmp_path / "3", "verify", *source) as verify):
        c.ashlar("backup", "delete", old)
        wait_pruned(c)
    assert restore.returncode == 0 and contents(c, "r") == contents(c, "v")
    assert late.returncode and "deleted during the restore" in late.said
    assert verify.returncode == 0 and "1 backup verified" in verify.said


def test_a_backup_is_held_until_its_restore_ends(make_cluster, tmp_path):
    c = make_cluster(*SMALL, "--mdm", "3", "--secure")
    repository, data = prepare(c)
    c.ashlar("snapshot-policy", "set", "p", "--backup-keep", 1)
    back_up(c)
    held = back_up(c)  # an increment, so the restore opens another file after its pause
    with paused_reader(c, tmp_path / "1", "restore", "v", "--as", "r") as restore:
        leader = c.leader()
        c.control("kill", leader)
        wait_until("a successor", 30, lambda: c.leader() not in (leader, None))
        write(c, "v", (0, os.urandom(MIB)))
        back_up(c, "--full")
        wait_listed(c, [held, last := back_up(c)])
        assert "being restored" in refused(c, "backup", "delete", held)
        c.ashlar("backup", "delete", last)
        back_up(c)
        assert not c.ashlar("backup-target", "show", "t")["pruned"]
    assert restore.returncode == 0 and contents(c, "r") == data
    wait_pruned(c)
    wait_listed(c, [last := back_up(c)])

    with paused_reader(c, tmp_path / "2", "restore", "v", "--as", "k", "--repository", repository) as restore:
        assert "being restored" in refused(c, "backup", "delete", last)
        restore.kill()
    wait_until("the lease to end", 120, lambda: c.run("backup", "delete", last).returncode == 0, pause=1)
    assert not listed(c)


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
        assert not harm(c)
        wait_no_warnings(c)
