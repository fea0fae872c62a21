# SPDX-License-Identifier: MIT
"""Staging, publishing and expanding volumes on a node."""
import contextlib
import dataclasses
import logging
import os
from collections.abc import Callable, Iterator, Mapping, Sequence

from ashlar_csi_proto import csi_pb2 as pb

from .. import metrics, mkfs
from ..attachment import Attachment
from ..capability import DEFAULT_FILE_SYSTEM, MIB, Capability
from ..errors import Code, Failure, require
from ..locks import Locks
from ..names import Handle, NodeId, topology_key
from ..server import Deadline
from . import filesystem, mounts
from .device import ARRIVAL_SECONDS, Device, Transport, opened
from .records import Record, Records
from .trim import Trimmer

log = logging.getLogger(__name__)


def locate(transports: Mapping[str, Transport], volume: Handle, path: str) -> tuple[Transport, Device, mounts.Mount]:
    """Of a volume that is staged or published at the path."""
    mount = mounts.at(mounts.canonical(path)) if path.startswith("/") else None
    for transport in transports.values():
        if mount and (device := transport.find(volume)) and mounts.device_at(mount) == device.number:
            return transport, device, mount
    raise Failure(Code.NOT_FOUND, f"the volume {volume} is not mounted at {path}")


def staged_device(transports: Mapping[str, Transport], volume: Handle) -> tuple[Transport, Device]:
    for transport in transports.values():
        if device := transport.find(volume):
            return transport, device
    raise Failure(Code.NOT_FOUND, f"the volume {volume} has no device on this node")


def protect_readers(device: Device, record: Record, target: str) -> None:
    """A read-only mount of a device node does not prevent writes, so the device is read-only while no pod may write.

    The kubelet keeps all targets of a block volume in one directory, where they are found if the record was lost.
    """
    modes = [record.targets.get(mount.path, mount.read_only) for mount in mounts.table()
             if (mount.path in record.targets or os.path.dirname(mount.path) == os.path.dirname(target))
             and mounts.device_at(mount) == device.number]
    device.protect(bool(modes) and all(modes))


@dataclasses.dataclass
class Staging:
    """Brings a volume on this node to the state that its current attachment calls for."""

    volume: Handle
    attachment: Attachment
    capability: Capability
    path: str
    secrets: Mapping[str, str]
    mkfs_options: Sequence[str]
    transport: Transport
    records: Records

    def __post_init__(self) -> None:
        self.record = self.records.load(self.volume)
        self.read_only = self.attachment.read_only or self.capability.mounts_read_only

    def save(self) -> None:
        self.records.save(self.volume, self.record)

    def is_stale(self) -> bool:
        device, mount = self.transport.find(self.volume), mounts.at(self.path)
        if mount and not (device and device.number == mount.number):
            if not self.record.attachment:
                raise Failure(Code.ALREADY_EXISTS, f"another file system is mounted at {self.path}")
            return True
        return (self.record.attachment not in ("", self.attachment.id)
                or self.transport.is_stale(self.volume, self.attachment))

    def is_complete(self) -> bool:
        present = self.transport.find(self.volume) and (self.capability.block or mounts.at(self.path))
        return bool(present) and not self.is_stale()

    def remove_remains(self) -> None:
        """The earlier attachment is fenced, so what its mounts still cache fails to be written."""
        log.warning("event=stale_attachment volume=%s attachment=%r", self.volume, self.record.attachment)
        metrics.add("stale_attachments_total")
        device = self.transport.find(self.volume)
        self.transport.disconnect(self.volume)
        for mount in reversed(mounts.table()):
            if mount.path in (self.path, *self.record.targets) or device and mount.number == device.number:
                mounts.unmount(mount.path)
        self.record.targets.clear()

    def run(self, deadline: Deadline) -> None:
        if self.is_stale():
            self.remove_remains()
        if self.record.attachment != self.attachment.id:
            self.record = Record(self.attachment.id, self.read_only)
        if self.capability.block or mounts.at(self.path):
            self.record.note_use()
        self.record.staging = self.path
        self.save()
        self.transport.connect(self.volume, self.attachment, self.secrets, deadline)
        with opened(self.transport, self.volume, deadline) as device:
            if self.capability.block:
                device.check_granted()
            else:
                self.mount(device, deadline)

    def published_at(self) -> list[str]:
        return [path for path in self.record.targets if mounts.at(path)]

    def has_failed(self) -> bool:
        mount = mounts.at(self.path)
        return bool(mount and mounts.has_failed(mount))

    def mount(self, device: Device, deadline: Deadline) -> None:
        if not self.published_at() and self.has_failed():
            log.warning("event=mounting_again volume=%s device=%s", self.volume, device.path)
            mounts.unmount(self.path)
        if mount := mounts.at(self.path):
            fs_type = mount.fs_type
            if self.capability.fs_type not in ("", fs_type) or self.record.read_only != self.read_only:
                raise Failure(Code.ALREADY_EXISTS, f"the volume is staged at {self.path} as {fs_type}, "
                              f"{'read-only' if self.record.read_only else 'read-write'}")
        else:
            device.protect(self.attachment.read_only and not self.attachment.replays)
            fs_type = self.prepare(device, deadline)
            self.record.read_only = self.read_only
            self.record.note_use()
            self.save()
            filesystem.mount(device, self.path, fs_type, self.capability.mount_flags, self.read_only)
        if not self.read_only:  # a clone can be larger than its source
            self.grow(device, fs_type)

    def grow(self, device: Device, fs_type: str) -> None:
        """A failure must not keep the pod from its data. The volume's condition reports it."""
        self.record.not_grown = ""
        try:
            filesystem.grow(device, self.path, fs_type)
        except Failure as failure:
            if self.has_failed():
                raise
            log.warning("event=not_grown volume=%s why=%r", self.volume, str(failure))
            self.record.not_grown = str(failure)
        self.save()

    def has_only_zeros(self, device: Device, deadline: Deadline) -> bool:
        """Reads the whole volume, in as many calls as that takes."""
        self.record.zero_bytes, found = filesystem.scan(device, self.record.zero_bytes, deadline)
        self.save()
        if not found and self.record.zero_bytes < device.size_bytes:
            raise Failure(Code.UNAVAILABLE, "the volume has no file system, but may have been written before; it is "
                          f"formatted once all of it has read as zeros: {self.record.zero_bytes // MIB} of "
                          f"{device.size_bytes // MIB} MiB so far. A new claim needs no such check")
        return not found

    def prepare(self, device: Device, deadline: Deadline) -> str:
        """Returns the volume's file system, after creating it if the volume is proven empty."""
        empty = filesystem.reads_as_empty(device)
        if empty and self.attachment.has_data and not self.record.formatting:
            empty = self.has_only_zeros(device, deadline)
        if not empty and not self.record.formatting:
            return filesystem.recognize(device, self.capability.fs_type)
        if self.read_only:
            raise Failure(Code.FAILED_PRECONDITION, "the volume is empty, and cannot be formatted read-only")
        fs_type = self.capability.fs_type or DEFAULT_FILE_SYSTEM
        filesystem.check_size(device, fs_type)
        self.record.formatting = True
        self.save()
        log.info("event=formatting volume=%s device=%s type=%s", self.volume, device.path, fs_type)
        filesystem.create(device, fs_type, self.mkfs_options)
        metrics.add("formats_total")
        return fs_type

    def publish(self, target: str, read_only: bool, deadline: Deadline) -> None:
        others = [path for path in self.published_at() if path != target]
        if others and self.capability.single_pod:
            raise Failure(Code.FAILED_PRECONDITION, f"the volume is ReadWriteOncePod, and in use at {others[0]}")
        with opened(self.transport, self.volume, deadline) as device:
            mount = mounts.at(target)
            if mount and (mounts.device_at(mount) != device.number
                          or self.record.targets.get(target, mount.read_only) != read_only):
                raise Failure(Code.ALREADY_EXISTS, f"{target} has another volume, or this one in another mode")
            if not mount and self.capability.block:
                device.check_granted()
            elif not mount and self.has_failed():  # the kubelet does not stage again if a pod replaces another
                if others:
                    raise Failure(Code.FAILED_PRECONDITION, "the volume's file system has failed; it is checked and "
                                  f"mounted again once the pod at {others[0]} has stopped")
                self.mount(device, deadline)
            self.record.targets[target] = read_only
            self.record.note_use()
            self.save()
            if not mount:
                mounts.bind(device.path if self.capability.block else self.path, target, self.capability.block)
            if read_only:
                mounts.make_read_only(target)
            if self.capability.block:
                protect_readers(device, self.record, target)


class Node:
    def __init__(self, node_id: NodeId, max_volumes: int, transports: Mapping[str, Transport], records: Records,
                 locks: Locks, trimmer: Trimmer) -> None:
        self._id, self._max_volumes, self._trimmer = node_id, max_volumes, trimmer
        self._transports, self._records, self._locks = transports, records, locks

    def NodeGetCapabilities(self, request: pb.Empty, deadline: Deadline) -> pb.NodeGetCapabilitiesResponse:
        return pb.NodeGetCapabilitiesResponse(capabilities=[
            pb.NodeCapability(rpc={"type": each}) for each in pb.NodeCapability.Type.values() if each])

    def NodeGetInfo(self, request: pb.Empty, deadline: Deadline) -> pb.NodeGetInfoResponse:
        topology = pb.Topology(segments={topology_key(name): "true" for name in self._transports})
        return pb.NodeGetInfoResponse(node_id=str(self._id), max_volumes_per_node=self._max_volumes,
                                      accessible_topology=topology)

    @contextlib.contextmanager
    def _staging(self, capability: Capability,
                 request: pb.NodeStageVolumeRequest | pb.NodePublishVolumeRequest) -> Iterator[Staging]:
        """Holds the volume's lock."""
        handle, path = Handle.parse(request.volume_id), mounts.canonical(request.staging_target_path)
        attachment = Attachment.parse(request.publish_context)
        if attachment.transport not in self._transports:
            raise Failure(Code.FAILED_PRECONDITION, f"this node does not offer the transport {attachment.transport}; "
                          "the log of its ashlar-csi pod has the reason")
        volume = Handle.parse(attachment.volume) if attachment.volume else handle
        with self._locks.hold(volume.key):
            if (former := self._records.resolve(handle)).key != volume.key:
                self._forget(former)
                self._records.redirect(handle, volume)
            yield Staging(volume, attachment, capability, path, request.secrets, mkfs.parse(request.volume_context),
                          self._transports[attachment.transport], self._records)

    def _forget(self, former: Handle) -> None:
        """The PersistentVolume now stands for a copy in another Ashlar cluster. Its pods must not use both."""
        with self._locks.hold(former.key):
            record = self._records.load(former)
            if path := next((mount.path for mount in mounts.table()
                             if mount.path in (record.staging, *record.targets)), None):
                raise Failure(Code.FAILED_PRECONDITION, f"the volume's copy {former} is still mounted at {path}; stop "
                              "all its pods on this node first")
            for transport in self._transports.values():
                transport.disconnect(former)
            self._records.remove(former)

    def _if_working(self, volume: Handle, action: Callable[[Device], None]) -> None:
        """A device that is gone or fails must not keep a pod from stopping."""
        for transport in self._transports.values():
            with contextlib.suppress(Failure), opened(transport, volume, Deadline(0)) as device:
                try:
                    action(device)
                except OSError as error:
                    log.warning("event=device_failed volume=%s device=%s why=%r", volume, device.path, str(error))

    def NodeStageVolume(self, request: pb.NodeStageVolumeRequest, deadline: Deadline) -> pb.Empty:
        require(volume_id=request.volume_id, staging_target_path=request.staging_target_path)
        capability = Capability.parse(request.volume_capability)
        with self._staging(capability, request) as staging:
            staging.run(deadline)
        return pb.Empty()

    def NodeUnstageVolume(self, request: pb.NodeUnstageVolumeRequest, deadline: Deadline) -> pb.Empty:
        require(volume_id=request.volume_id, staging_target_path=request.staging_target_path)
        handle, path = Handle.parse(request.volume_id), mounts.canonical(request.staging_target_path)
        volume = self._records.resolve(handle)
        with self._locks.hold(volume.key), self._trimmer.suspended(volume.key):
            numbers = {device.number for each in self._transports.values() if (device := each.find(volume))}
            targets = self._records.load(volume).targets
            for mount in mounts.table():
                if mount.path in targets:
                    raise Failure(Code.FAILED_PRECONDITION, f"the volume is still published at {mount.path}")
            mounts.unmount(path)
            for mount in mounts.table():
                if mount.number in numbers:  # detaching would lose what that mount has cached
                    raise Failure(Code.FAILED_PRECONDITION, f"the volume is still mounted at {mount.path}")
            self._if_working(volume, Device.flush)  # the page cache of a raw device that something else keeps open
            for transport in self._transports.values():
                transport.disconnect(volume)
            self._records.remove(volume)
            self._records.redirect(handle, handle)
        return pb.Empty()

    def NodePublishVolume(self, request: pb.NodePublishVolumeRequest, deadline: Deadline) -> pb.Empty:
        require(volume_id=request.volume_id, target_path=request.target_path)
        capability = Capability.parse(request.volume_capability)
        if not request.staging_target_path:
            raise Failure(Code.FAILED_PRECONDITION, "the request has no staging_target_path; stage the volume first")
        with self._staging(capability, request) as staging:
            if not staging.is_complete():
                if not staging.record.attachment:
                    raise Failure(Code.FAILED_PRECONDITION, f"the volume is not staged at {staging.path}")
                staging.run(deadline)  # a kubelet that missed the detachment does not stage again
            staging.publish(mounts.canonical(request.target_path), request.readonly or staging.read_only, deadline)
        return pb.Empty()

    def NodeUnpublishVolume(self, request: pb.NodeUnpublishVolumeRequest, deadline: Deadline) -> pb.Empty:
        require(volume_id=request.volume_id, target_path=request.target_path)
        volume, target = self._records.resolve(Handle.parse(request.volume_id)), mounts.canonical(request.target_path)
        with self._locks.hold(volume.key):
            mount = mounts.at(target)
            mounts.remove_target(target)
            record = self._records.load(volume)
            if record.targets.pop(target, None) is not None:
                self._records.save(volume, record)
            if mount and mount.fs_type not in mkfs.COMMANDS:
                self._if_working(volume, lambda device: protect_readers(device, record, target))
        return pb.Empty()

    def NodeExpandVolume(self, request: pb.NodeExpandVolumeRequest, deadline: Deadline) -> pb.NodeExpandVolumeResponse:
        require(volume_id=request.volume_id, volume_path=request.volume_path)
        volume = self._records.resolve(Handle.parse(request.volume_id))
        with self._locks.hold(volume.key):
            # Not by its path: a raw device has no staging mount, and the kubelet may name a pod that has left.
            transport, device = staged_device(self._transports, volume)
            for _ in deadline.polls(ARRIVAL_SECONDS):
                device = transport.find(volume) or device
                if device.size_bytes >= request.capacity_range.required_bytes:
                    break
            else:
                raise Failure(Code.UNAVAILABLE, f"the volume's device {device.path} still has {device.size_bytes} "
                              f"bytes; {transport.absence()}")
            if mounted := [each for each in mounts.table() if each.number == device.number]:
                writable = [each for each in mounted if not each.read_only]
                if not writable:
                    raise Failure(Code.FAILED_PRECONDITION, "a file system that is mounted read-only cannot grow")
                filesystem.grow(device, writable[0].path, writable[0].fs_type)
                if (record := self._records.load(volume)).not_grown:
                    self._records.save(volume, dataclasses.replace(record, not_grown=""))
        return pb.NodeExpandVolumeResponse(capacity_bytes=device.size_bytes)
