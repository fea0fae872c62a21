# SPDX-License-Identifier: MIT
"""Snapshots, consistency groups, clones and reverts."""
import re

import disk
from engine import Refused, action, check
from features.volumes import delete_volumes, purge_volume
from model import MAX_RETAINED

POOL_FULL = {"full": r"is over \d+ % full"}


def take(soak, volumes, read_only):
    name = soak.model.new_name("s")
    soak.ashlar("snapshot", "create", name, *(word for v in volumes for word in ("--volume", v.name)),
                *(["--read-only"] if read_only else []), refusals=POOL_FULL)
    taken = [v.derive(f"{v.name}-{name}" if len(volumes) > 1 else name, "snapshot", read_only) for v in volumes]
    soak.model.volumes += taken
    return taken


@action(5, when=lambda soak: soak.model.volumes and soak.model.has_room())
def create(soak):
    take(soak, [soak.rng.choice(soak.model.volumes)], soak.rng.random() < 0.5)


def group_candidates(soak):
    """Members pass their names on, which must not grow beyond the limit."""
    return [v for v in soak.model.volumes if "-" not in v.name]


@action(when=lambda soak: len(group_candidates(soak)) >= 2 and soak.model.has_room(2))
def create_group(soak):
    take(soak, soak.rng.sample(group_candidates(soak), 2), read_only=False)


@action(2, when=lambda soak: disk.writable_disks(soak) and soak.model.has_room())
def create_during_writes(soak):
    """The snapshot may have any part of the changes in flight, and must never change afterwards."""
    source = soak.rng.choice(disk.writable_disks(soak))
    source.submit_random()
    later = source.with_pending()
    try:
        snapshot, = take(soak, [source.volume], read_only=True)
    except Refused:
        source.drain()
        raise
    source.drain()
    disk.verify(soak, snapshot, alternative=later)


@action(2, when=lambda soak: soak.model.volumes and soak.model.has_room())
def clone(soak):
    source, name = soak.rng.choice(soak.model.volumes), soak.model.new_name("clone")
    soak.ashlar("volume", "clone", source.name, name, refusals=POOL_FULL)
    soak.model.volumes.append(source.derive(name, "clone"))


def replace_contents(soak, volume, data, *args, refusals, imported=None, transfer=False):
    """Runs a command that reverts the volume. If it waits for a dead SDS to confirm an unmap, follows its advice.

    An import names its new snapshot as `imported`. A `transfer` need not retain contents that a snapshot has.
    """
    former = volume.derive(f"{volume.name}-before-revert", "snapshot")
    for namesake in [v for v in soak.model.retained if v.name == former.name]:
        purge_volume(soak, namesake)

    def is_retained():
        return former.name in [v["name"] for v in soak.query("volume", "list-deleted")["deleted_volumes"]]

    def took_effect():
        return soak.attempt("volume", "show", imported).returncode == 0 if imported else is_retained()
    try:
        soak.ashlar(*args, refusals=refusals | {"sds": "have not confirmed the unmap"}, took_effect=took_effect)
    except Refused as refusal:
        if not (advice := re.search(r"`ashlar (volume unmap [^`]*)`", str(refusal))):
            raise
        soak.ashlar(*advice[1].split())
        soak.ashlar(*args, refusals=refusals, took_effect=took_effect)
    volume.replace_contents(data)
    if (imported or transfer) and not is_retained():
        soak.expect(any(v is not volume and v.data.rstrip(b"\0") == former.data.rstrip(b"\0")  # either may have grown
                        for v in soak.model.select(vtree=volume.vtree, kind="snapshot")),
                    "data", f"the import lost the contents of {volume.name}")
        return
    soak.model.retained.append(former)
    if len(soak.model.retained) > MAX_RETAINED:
        purge_volume(soak, soak.model.retained[0])


def reverts(soak):
    return [(target, source) for target in soak.model.select(mapped=False, read_only=False) if len(target.name) < 18
            for source in soak.model.select(vtree=target.vtree) if source is not target]


@action(3, when=reverts)
def revert(soak):
    target, source = soak.rng.choice(reverts(soak))
    replace_contents(soak, target, source.data, "snapshot", "revert", source.name, "--volume", target.name, "--force",
                     refusals=POOL_FULL)
    disk.verify(soak, target)


def unmapped_vtrees(soak):
    return [v for v in soak.model.volumes if not soak.model.select(vtree=v.vtree, mapped=True)]


@action(0.5, when=unmapped_vtrees)
def delete_vtree(soak):
    volume = soak.rng.choice(unmapped_vtrees(soak))
    members = soak.model.select(vtree=volume.vtree)
    delete_volumes(soak, members, "volume", "delete", volume.name, "--mode", "whole-vtree")


@action(0.5, when=lambda soak: soak.model.select(read_only=True, mapped=False))
def map_read_only_for_writing(soak):
    volume = soak.rng.choice(soak.model.select(read_only=True, mapped=False))
    soak.must_refuse("read-only", "volume", "map", volume.name, "sdc1")


@check
def merges_finish(soak):
    soak.wait_equal("merges", lambda: soak.query("snapshot", "merges")["merges"], [], "hang")
