# SPDX-License-Identifier: MIT
"""A device that was away frees what was deleted meanwhile, and nothing else."""
import pathlib

import pytest

from lib.access import Connection
from lib.site import Site
from lib.wait import wait_until


def used(s):
    return {device["name"]: device["used_bytes"] for device in s.c.fresh("device", "list")["devices"]}


def snapshot(s, name, volume):
    s.ashlar("snapshot", "create", name, "--volume", volume)
    s.ashlar("volume", "map", name, "sdc1", "--read-only")
    s.contents[name] = list(s.contents[volume])
    s.write(volume, step=3)


def purge(s, *volumes):
    for volume in volumes:
        s.ashlar("volume", "delete", volume, "--force", "--purge")
        del s.contents[volume]


def lose_sds3(s):
    s.ashlar("pool", "set", "pool1", "--rebuild-grace", "1")
    s.c.wait_in_sync()
    s.stop("sds3")
    s.c.wait_in_sync()


def wait_excused(s, *devices):
    """A device that returns before the leader has excused it obeys the tombstones, and does not sweep."""
    mdm = Connection(s.c, None)
    with mdm.socket, mdm.reader:
        wait_until(f"{' and '.join(devices)} to be excused", 30, lambda: set(devices) <= {
            device.name for device in mdm.call(query={"what": "map"}).query.map.devices if device.sweep_below})


def import_backup(s, path):
    s.wipe("mdm1")
    s.succeeds("ashlar-mdm", "--state-dir", s.state("mdm1"), "--import-backup", path)
    s.control("start", "mdm1")


def restore(s, *options):
    command = ("mdm", "restore", "--address", s.address("mdm1"), "--apply", *options)
    wait_until("the restore", 40, lambda: not s.c.run(*command).returncode)
    wait_until("a leader", 20, s.c.leader)


def lose_maps(s):
    s.control("kill", "all")
    for sds in "sds1", "sds2", "sds3":
        (s.state(sds) / "map").unlink()


@pytest.mark.full
def test_the_sweep_outlasts_a_restore_from_before_the_absence(make_cluster):
    s = Site(make_cluster, "--reactors", "2", "--devices", "2")
    s.ashlar("mdm", "backup", str(s.dir / "backup"))
    snapshot(s, "kept", "v")
    s.create("doomed")
    snapshot(s, "doomed-too", "doomed")
    lose_sds3(s)
    purge(s, "doomed-too", "doomed")
    wait_excused(s, "sds3-d1", "sds3-d2")
    s.create("late")
    import_backup(s, s.dir / "backup")
    restore(s, "--lost-sds", "sds3")
    s.create("later")
    s.control("start", "sds3")
    log = pathlib.Path(s.node("sds3")["log"])
    wait_until("both sweeps", 30, lambda: log.read_text().count("event=device_swept") >= 2)
    s.c.wait_balanced()
    s.verify_without("sds1")
    s.control("start", "sds1")
    purge(s, *list(s.contents))
    wait_until("all space to return", 30, lambda: not any(used(s).values()))


@pytest.mark.full
def test_a_volume_that_a_restore_gave_up_cannot_return_and_is_swept(make_cluster):
    s = Site(make_cluster)
    s.ashlar("mdm", "backup", str(s.dir / "older"))
    s.create("lost")
    s.ashlar("mdm", "backup", str(s.dir / "newer"))
    del s.contents["lost"]
    lose_maps(s)
    import_backup(s, s.dir / "older")
    s.control("start", "sds")
    restore(s, "--accept-data-loss")
    s.verify()
    logs = [pathlib.Path(s.node(sds)["log"]) for sds in ("sds1", "sds2", "sds3")]
    wait_until("the sweeps", 30, lambda: all("event=device_swept" in log.read_text() for log in logs))
    s.verify()
    purge(s, "v")
    wait_until("all space to return", 30, lambda: not any(used(s).values()))

    lose_maps(s)
    import_backup(s, s.dir / "newer")
    s.control("start", "sds")
    s.refused("knows of a later recovery", "mdm", "restore", "--address", s.address("mdm1"), "--apply",
              "--accept-data-loss")


@pytest.mark.full
def test_a_restore_that_accepts_a_loss_sweeps_even_if_no_label_shows_one(make_cluster):
    """The labels follow the map only after a second, so they may not know of the last volume."""
    s = Site(make_cluster)
    s.ashlar("mdm", "backup", str(s.dir / "backup"))
    lose_maps(s)
    import_backup(s, s.dir / "backup")
    s.control("start", "sds")
    restore(s, "--accept-data-loss")
    logs = [pathlib.Path(s.node(sds)["log"]) for sds in ("sds1", "sds2", "sds3")]
    wait_until("the sweeps", 30, lambda: all("event=device_swept" in log.read_text() for log in logs))
    s.verify()
