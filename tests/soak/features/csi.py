# SPDX-License-Identifier: MIT
"""The CSI controller takes the model's volumes through a claim's life. Other features use and delete them too."""
import time
import types

import disk
from engine import Refused, Violation, action, setup
from features.volumes import inventory, purge_volume
from lib.csi import driver
from model import MAX_MIB, MIB, Volume

WRITER = "soak/sdc1"  # a node whose kernel client is the SDC of the model's disks
SAMPLE_S = 2  # for which the gateway may still report a pool as full after that fault has ended
NO_ROOM = {"snapshot": "FAILED_PRECONDITION"}


@setup
def start_controller(soak):
    """Before any backup, so that its key survives every restore."""
    csi = driver.Controller(soak.cluster)
    soak.model.private.add("csi-node")
    soak.state["csi"] = types.SimpleNamespace(controller=csi, node=csi.add_node("csi-node"),
                                              system=csi.api.get_system()["uuid"])


def call(soak, method, *args, **fields):
    """Repeats the call while an MDM fault leaves its outcome open."""
    def attempt():
        stale = time.monotonic() < sample_expiry
        try:
            return [getattr(soak.state["csi"].controller, method)(*args, **fields)]
        except driver.Refused as error:
            if error.code == NO_ROOM.get(method, "RESOURCE_EXHAUSTED") and "full" in soak.faults:
                raise Refused(error.message) from None
            if error.code in driver.RETRIED and "mdm" in soak.faults:
                return None
            if "' is full" in error.message and stale:
                return None
            raise Violation("refusal", f"{method}: {error}") from None
    soak.log(f"  CSI {method}")
    sample_expiry = time.monotonic() + SAMPLE_S
    return soak.wait(method, attempt)[0]


def imported(soak, volume):
    number = soak.query("volume", "show", volume.name)["id"]
    return types.SimpleNamespace(volume_id=f"{soak.state['csi'].system}/{number}", volume_context={})


def adopt(soak, handle, name):
    """Gives the driver's new volume or snapshot the model's name."""
    number = handle.split("/")[1]
    created, = (v["name"] for v in soak.query("volume", "list")["volumes"] if str(v["id"]) == number)
    soak.ashlar("volume", "rename", created, name)
    return name


def provision(soak, size, source=None):
    """Returns the name that the volume has afterwards."""
    name = soak.model.new_name("claim")
    where = {} if source else {"pool": "pool1"}  # a clone stays in the pool of its source
    first, second = (call(soak, "create", size, name=name, source=source, **where) for _ in range(2))
    soak.expect(first == second, "state", f"a repeat of CreateVolume returned {second} instead of {first}")
    return adopt(soak, first.volume_id, name)


def claims(soak, **fields):
    return [volume for volume in soak.model.select(**fields) if volume.kind != "snapshot"]


@action(0.4, when=lambda soak: soak.model.has_room() and len(soak.model.select(kind="volume")) < 5)
def create(soak):
    soak.model.volumes.append(Volume(provision(soak, 2 * MIB), bytes(2 * MIB)))


def copy(soak, source, handle):
    """Into a larger claim."""
    size = min(len(source.data) + MIB, max(len(source.data), MAX_MIB * MIB))
    volume = source.derive(provision(soak, size, handle), "clone")
    volume.data = volume.data.ljust(size, b"\0")
    soak.model.volumes.append(volume)
    disk.verify(soak, volume)


@action(0.4, when=lambda soak: claims(soak) and soak.model.has_room())
def clone(soak):
    source = soak.rng.choice(claims(soak))
    copy(soak, source, imported(soak, source))


@action(0.4, when=lambda soak: claims(soak) and soak.model.has_room())
def snapshot(soak):
    source, name = soak.rng.choice(claims(soak)), soak.model.new_name("backup")
    first, second = (call(soak, "snapshot", imported(soak, source), name) for _ in range(2))
    soak.expect(first == second, "state", f"a repeat of CreateSnapshot returned {second} instead of {first}")
    soak.model.volumes.append(source.derive(adopt(soak, first.snapshot_id, name), "snapshot", read_only=True))


@action(0.4, when=lambda soak: soak.model.select(kind="snapshot") and soak.model.has_room())
def restore(soak):
    source = soak.rng.choice(soak.model.select(kind="snapshot"))
    copy(soak, source, types.SimpleNamespace(snapshot_id=imported(soak, source).volume_id))


def growable(soak):
    return [volume for volume in claims(soak, mapped=False) if len(volume.data) < MAX_MIB * MIB]


@action(0.4, when=growable)
def expand(soak):
    volume = soak.rng.choice(growable(soak))
    size = call(soak, "expand", imported(soak, volume), len(volume.data) + 1).capacity_bytes
    volume.data += bytes(MIB)
    soak.expect(size == len(volume.data), "state", f"{volume.name} was expanded to {size} bytes")
    disk.verify(soak, volume)


class AttachedDisk(disk.Disk):
    """The driver maps and unmaps it."""

    def __init__(self, soak, volume):
        self.soak, self.volume, self.read_only, self.pending = soak, volume, False, []
        self.claim = imported(soak, volume)
        call(soak, "attach", self.claim, WRITER)
        self.connect()

    def detach(self):
        self.disconnect()
        call(self.soak, "detach", self.claim, WRITER)


@action(0.4, when=lambda soak: claims(soak, mapped=False) and "sds" not in soak.faults)
def attach_and_write(soak):
    """Not with an SDS down, like attach_and_fence."""
    volume = soak.rng.choice(claims(soak, mapped=False))
    attached = AttachedDisk(soak, volume)
    attached.submit_random()
    attached.drain()
    attached.flush()
    attached.detach()
    disk.verify(soak, volume)


@action(0.4, when=lambda soak: soak.model.select(mapped=False) and not soak.model.has_room(7))
def delete(soak):
    """The inventory shows that the pool retains this volume, and that no other is missing."""
    volume = soak.rng.choice(soak.model.select(mapped=False))
    handle = imported(soak, volume)
    for _ in range(2):
        if volume.kind == "snapshot":
            call(soak, "DeleteSnapshot", snapshot_id=handle.volume_id)
        else:
            call(soak, "delete", handle)
    soak.model.volumes.remove(volume)
    soak.model.retained.append(volume)
    inventory(soak)
    purge_volume(soak, volume)


@action(0.4, when=lambda soak: claims(soak, mapped=False) and "sds" not in soak.faults)
def attach_and_fence(soak):
    """Not with an SDS down: the unconfirmed fence would hold up other features' reverts."""
    volume, node = imported(soak, soak.rng.choice(claims(soak, mapped=False))), soak.state["csi"].node
    for method, nodes in (("attach", [node.id]), ("detach", [])):
        call(soak, method, volume, node.id)
        soak.expect(call(soak, "nodes_of", volume) == nodes, "state", f"the nodes after {method}")
