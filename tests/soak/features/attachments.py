# SPDX-License-Identifier: MIT
"""Moves mappings, changes their mode under an open client, and labels volumes."""
import contextlib
import uuid

from disk import writable_disks
from engine import action


@contextlib.contextmanager
def second_sdc(soak):
    name = soak.model.new_name("host")
    soak.ashlar("sdc", "add", name, "--guid", uuid.uuid4())
    yield name
    soak.ashlar("sdc", "remove", name)


@action(when=writable_disks)
def move_mapping_and_back(soak):
    disk = soak.rng.choice(writable_disks(soak))
    name = disk.volume.name
    disk.disconnect(kill=soak.rng.random() < 0.5)
    with second_sdc(soak) as other:
        soak.ashlar("mapping", "move", name, "--from", "sdc1", "--to", other)
        soak.ashlar("mapping", "move", name, "--from", other, "--to", "sdc1")
    disk.connect()
    disk.verify()


@action(when=writable_disks)
def share_and_unshare(soak):
    disk = soak.rng.choice(writable_disks(soak))
    name = disk.volume.name
    with second_sdc(soak) as other:
        soak.ashlar("volume", "map", name, other, "--shared")
        disk.submit_random()
        soak.ashlar("volume", "unmap", name, other)
        soak.ashlar("mapping", "set", name, "sdc1", "--exclusive")
    disk.drain()
    disk.flush()
    disk.verify()


@action(when=writable_disks)
def read_only_for_a_while(soak):
    disk = soak.rng.choice(writable_disks(soak))
    soak.ashlar("mapping", "set", disk.volume.name, "sdc1", "--read-only", "on")
    disk.verify()
    disk.disconnect()
    soak.ashlar("mapping", "set", disk.volume.name, "sdc1", "--read-only", "off")
    disk.connect()
    disk.submit_random()
    disk.drain()
    disk.verify()


@action(when=lambda soak: soak.model.volumes)
def label(soak):
    name, value = soak.rng.choice(soak.model.volumes).name, str(soak.steps)
    soak.ashlar("volume", "label", name, "--set", f"step={value}")
    labels = soak.query("volume", "show", name)["labels"]
    labels = {key: text for key, text in labels.items() if not key.startswith("csi/")}  # the CSI driver's
    soak.expect(labels == {"step": value}, "state", f"labels of {name}: {labels}")
