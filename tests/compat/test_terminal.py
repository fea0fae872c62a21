# SPDX-License-Identifier: MIT
"""A released script meets no new question, also on a terminal and in a pool that keeps deleted volumes."""
from mixed import NEW

from lib.terminal import run_on_terminal

SCRIPT = """volume create a --size 1MiB
    volume create b --size 1MiB
    snapshot create s --volume a
    volume clone s c
    volume map a sdc1
    volume unmap a sdc1
    snapshot revert s --volume a
    snapshot revert c --volume a
    mdm backup {directory}/state
    mdm backup {directory}/state
    snapshot-policy create p --every 1h --keep 2
    snapshot-policy add-volume p b
    snapshot-policy remove-volume p b --delete-snapshots
    snapshot-policy delete p
    volume delete b
    snapshot delete s --mode whole-vtree
    pool create other
    pool delete other
    sdc add gone --guid 6f1c2a3e-0000-4000-8000-000000000001
    sdc remove gone
    volume list --names"""


def run_script(c, build):
    """Returns what it prints, except for the backups, whose sizes differ."""
    printed = []
    for line in SCRIPT.format(directory=c.dir).splitlines():
        done = run_on_terminal([str(build / "ashlar"), *line.split()], c.env, 120)
        assert done.returncode == 0 and "[y/N]" not in done.stderr, done
        printed += [] if "backup" in line else [done.stdout]
    return printed


def test_a_script_of_the_last_release_runs_as_before(cluster_of):
    c = cluster_of("0.6.0")
    c.up(mdms=1, sdss=2)
    expected = run_script(c, c.old)
    assert run_script(c, NEW) == expected
    setting = ("pool", "set", "pool1", "--undelete-purgeable", "on")
    assert "ashlar system upgrade" in c.attempt(*setting, build=NEW).stderr
    for name in sorted(c.nodes):
        c.restart(name, NEW)
    c.upgrade()
    assert c.ashlar("pool", "show", "pool1")["undelete_retention_seconds"] == 0
    c.ashlar(*setting, build=NEW)
    assert run_script(c, NEW) == expected
    assert run_script(c, c.old) == expected


def test_former_data_is_found_before_the_upgrade(cluster_of):
    c = cluster_of("0.6.0")
    c.up(mdms=1, sdss=2)
    for line in ("pool set pool1 --undelete-retention 1d", "volume create a --size 1MiB", "volume create b --size 1MiB",
                 "snapshot create s --volume a", "volume map a sdc1", "volume unmap a sdc1"):
        c.ashlar(*line.split())
    for line in "snapshot revert s --volume a", "volume copy a b --replace":
        notes = c.attempt(*line.split(), build=NEW).stderr
        newest = max(int(each["id"]) for each in c.ashlar("volume", "list-deleted")["deleted_volumes"])
        assert f"to get it as a snapshot, run `ashlar volume undelete --id {newest}`" in notes
