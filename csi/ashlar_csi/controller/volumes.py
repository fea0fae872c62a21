# SPDX-License-Identifier: MIT
"""Creating, cloning, growing, limiting and deleting volumes."""
import contextlib
from collections.abc import Mapping
from typing import Any

import ashlar_api
from ashlar_api import models
from ashlar_csi_proto import csi_pb2 as pb

from .. import mkfs
from ..capability import MIB, Capability
from ..errors import Code, Failure, invalid, require
from ..names import Handle, topology_key
from ..server import Deadline
from . import capacity, labels, parameters
from .attachments import apply_limits, remove_stray_initiators
from .cluster import Cluster, ForeignHandle, Session
from .parameters import Settings

DEFAULT_BYTES = 1 << 30
MAX_BYTES = 1 << 50


def size_for(wanted: pb.CapacityRange, least_bytes: int, default_bytes: int = 0) -> int:
    """The smallest possible size in the range. Sizes are whole MiB."""
    if wanted.required_bytes < 0 or wanted.limit_bytes < 0:
        raise invalid("the capacity range is negative")
    limit: int = min(wanted.limit_bytes or MAX_BYTES, MAX_BYTES)
    required: int = wanted.required_bytes or min(default_bytes, limit // MIB * MIB)
    size = -(-max(required, least_bytes) // MIB) * MIB
    if size > limit:
        raise Failure(Code.OUT_OF_RANGE, f"the volume would have {size} bytes, but the limit is {limit}; sizes are "
                      f"whole MiB, and this volume needs at least {least_bytes // MIB} MiB")
    return size


def describe(handle: Handle, volume: models.Volume) -> pb.Volume:
    settings = Settings.of(volume)
    return pb.Volume(volume_id=str(handle), capacity_bytes=volume["size_bytes"],
                     volume_context=settings.parameters(),
                     accessible_topology=[pb.Topology(segments={topology_key(settings.transport): "true"})])


def check_topology(requirement: pb.TopologyRequirement, transport: str) -> None:
    key = topology_key(transport)
    if requirement.requisite and not any(each.segments.get(key) == "true" for each in requirement.requisite):
        raise Failure(Code.RESOURCE_EXHAUSTED, f"the selected node does not offer the transport {transport}: it lacks "
                      f"the label {key}; the log of its ashlar-csi pod has the reason")


def source_of(request: pb.CreateVolumeRequest) -> Handle | None:
    if not request.HasField("volume_content_source"):
        return None
    text = request.volume_content_source.snapshot.snapshot_id or request.volume_content_source.volume.volume_id
    require(source_id=text)
    return Handle.parse(text)


def class_attribute(session: Session, wanted: Mapping[str, str]) -> dict[str, Any]:
    """Empty unless the parameters name a service class, so that the pool's or the source's applies."""
    if "class" not in wanted:
        return {}
    ids = {each["name"]: each["id"] for each in session.api.list_classes(timeout=session.left())}
    if wanted["class"] not in ids:
        raise invalid(f"the service class {wanted['class']!r} does not exist; the classes are: "
                      f"{', '.join(sorted(ids)) or 'none'}")
    return {"class_id": ids[wanted["class"]]}


def create_empty(session: Session, request: pb.CreateVolumeRequest, size: int,
                 marks: Mapping[str, str]) -> models.Volume:
    pool = session.pool(request.parameters)
    capacity.check_not_full(session, pool)
    capacity.check_growth(session, pool["id"], size, Code.RESOURCE_EXHAUSTED)
    return session.change(session.api.create_volume, name=f"csi-{marks[labels.ID]}", pool_id=pool["id"],
                          size_bytes=size, thick=parameters.flag(request.parameters, "thick"),
                          labels={**marks, labels.FRESH: session.system, labels.UNFINISHED: "true"},
                          **class_attribute(session, {**request.parameters, **request.mutable_parameters}))


def check_clone_pool(session: Session, wanted: Mapping[str, str], source: models.Volume) -> None:
    """A clone stays in the pool of its source, which may have been migrated out of the pool that its class names."""
    pools = session.domain_pools(wanted)
    own = next((pool for pool in pools if pool["id"] == source["pool_id"]), None)
    if not own:
        raise invalid("a clone stays in the pool of its source, which is not in the StorageClass's protectionDomain")
    if not own["require_encryption"] and wanted.get("pool") != own["name"] and any(
            pool["require_encryption"] for pool in pools if pool["name"] == wanted.get("pool")):
        raise invalid(f"a clone stays in the pool of its source, {own['name']!r}, which unlike the StorageClass's pool "
                      "does not require encryption; use a StorageClass of that pool")


def create_clone(session: Session, request: pb.CreateVolumeRequest, handle: Handle, least_bytes: int,
                 marks: Mapping[str, str]) -> models.Volume:
    source = session.get(handle, snapshot=request.volume_content_source.HasField("snapshot"))
    check_clone_pool(session, request.parameters, source)
    capacity.check_not_full(session, session.api.get_pool(source["pool_id"], timeout=session.left()))
    size = size_for(request.capacity_range, max(source["size_bytes"], least_bytes))
    return session.change(session.api.clone_volume, source["id"], name=f"csi-{marks[labels.ID]}",
                          labels={**marks, labels.SIZE: str(size), labels.UNFINISHED: "true"},
                          **class_attribute(session, {**request.parameters, **request.mutable_parameters}))


def finish_clone(session: Session, volume: models.Volume) -> models.Volume:
    """Deletes a clone that does not fit and was never handed out. Kubernetes does not delete it after a refusal."""
    size = int(volume["labels"].get(labels.SIZE, 0))
    if not size or volume["modified"] or labels.ORIGIN in volume["labels"]:
        return volume
    try:
        capacity.check_clone(session, volume, size)
        if volume["size_bytes"] < size:
            return session.change(session.api.update_volume, volume["id"], size_bytes=size)
    except (Failure, ashlar_api.InsufficientCapacityError, ashlar_api.QuotaExceededError) as error:
        if not isinstance(error, Failure) or error.code == Code.RESOURCE_EXHAUSTED:
            session.change(session.api.delete_volume, volume["id"], purge=True)
        raise
    return volume


def check_same_pool(session: Session, request: pb.CreateVolumeRequest, volume: models.Volume) -> None:
    wanted = request.parameters
    if not any(pool["id"] == volume["pool_id"] and (labels.SOURCE in volume["labels"]
                                                    or wanted.get("pool", pool["name"]) == pool["name"])
               for pool in session.domain_pools(wanted)):
        raise Failure(Code.ALREADY_EXISTS, f"the volume {request.name} exists in another pool")


def check_same(request: pb.CreateVolumeRequest, volume: models.Volume, least_bytes: int,
               marks: Mapping[str, str]) -> None:
    wanted = request.capacity_range
    if not max(wanted.required_bytes, least_bytes) <= volume["size_bytes"] <= (wanted.limit_bytes or MAX_BYTES):
        raise Failure(Code.ALREADY_EXISTS, f"the volume {request.name} exists with {volume['size_bytes']} bytes")
    if (any(volume["labels"].get(name) != marks.get(name) for name in (labels.SETTINGS, labels.SOURCE))
            or labels.SOURCE not in marks and volume["thick"] != parameters.flag(request.parameters, "thick")):
        raise Failure(Code.ALREADY_EXISTS, f"the volume {request.name} exists with other parameters or another source")


def delete(session: Session, handle: Handle, volume: models.Volume) -> None:
    if other := session.other_cluster(volume):
        raise Failure(Code.FAILED_PRECONDITION, f"the volume {volume['name']} was last used by the Kubernetes cluster "
                      f"{other}; delete it there, or set the PersistentVolume's reclaim policy to Retain")
    remove_stray_initiators(session, volume)
    if handle.system != session.system:
        session.note_deletion(handle, volume)
    with contextlib.suppress(ashlar_api.NotFoundError):
        session.change(session.api.delete_volume, volume["id"], purge=labels.purges(volume))


class Volumes:
    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster

    def _labels_for(self, request: pb.CreateVolumeRequest, source: Handle | None) -> dict[str, str]:
        parameters.check_names(request.parameters, parameters.STORAGE_CLASS, "StorageClass")
        parameters.check_names(request.mutable_parameters, parameters.MUTABLE, "VolumeAttributesClass")
        parameters.flag(request.parameters, "thick")
        mkfs.parse(request.parameters)
        settings = Settings.parse(request.parameters)
        limits = parameters.parse_limits({**request.parameters, **request.mutable_parameters}, settings.transport)
        check_topology(request.accessibility_requirements, settings.transport)
        marks = {labels.CLUSTER: self._cluster.name, labels.ID: self._cluster.request_id("volume", request.name),
                 labels.SETTINGS: labels.pack(settings.parameters()), labels.LIMITS: labels.pack(limits),
                 labels.SOURCE: str(source or ""), **labels.owner(request.parameters, "pvc")}
        return {name: value for name, value in marks.items() if value}

    def CreateVolume(self, request: pb.CreateVolumeRequest, deadline: Deadline) -> pb.CreateVolumeResponse:
        require(name=request.name, volume_capabilities=request.volume_capabilities)
        least_bytes = max(Capability.parse(each).min_bytes for each in request.volume_capabilities)
        source = source_of(request)
        marks = self._labels_for(request, source)
        with self._cluster.session(deadline, marks[labels.ID]) as session:
            volume = next(session.labelled(labels.ID, marks[labels.ID]), None)
            if volume:
                check_same_pool(session, request, volume)
            elif source:
                volume = create_clone(session, request, source, least_bytes, marks)
            else:
                size = size_for(request.capacity_range, least_bytes, DEFAULT_BYTES)
                volume = create_empty(session, request, size, marks)
            volume = finish_clone(session, volume)
            check_same(request, volume, least_bytes, marks)
            session.set_labels(volume, {**session.origin_label(volume), labels.UNFINISHED: None})
            result = describe(session.first_handle(volume), volume)
        if options := request.parameters.get(mkfs.PARAMETER):
            result.volume_context[mkfs.PARAMETER] = options
        if source:
            result.content_source.CopyFrom(request.volume_content_source)
        return pb.CreateVolumeResponse(volume=result)

    def DeleteVolume(self, request: pb.VolumeRequest, deadline: Deadline) -> pb.Empty:
        require(volume_id=request.volume_id)
        if handle := Handle.match(request.volume_id):
            with self._cluster.session(deadline, handle.key) as session:
                try:
                    if volume := session.find(handle):
                        delete(session, handle, volume)
                except ForeignHandle:
                    if not session.was_deleted(handle):
                        raise
        return pb.Empty()

    def ControllerExpandVolume(self, request: pb.ControllerExpandVolumeRequest,
                               deadline: Deadline) -> pb.ControllerExpandVolumeResponse:
        wanted = request.capacity_range
        require(volume_id=request.volume_id, capacity_range=wanted.required_bytes or wanted.limit_bytes)
        handle = Handle.parse(request.volume_id)
        with self._cluster.session(deadline, handle.key, no_room=Code.OUT_OF_RANGE) as session:
            volume = session.get(handle)
            size = size_for(wanted, volume["size_bytes"])
            if size > volume["size_bytes"]:
                capacity.check_growth(session, volume["pool_id"], size - volume["size_bytes"], Code.OUT_OF_RANGE)
                session.change(session.api.update_volume, volume["id"], size_bytes=size)
        # Also for raw block, so that the claim reports the new size only once the node's device has it.
        return pb.ControllerExpandVolumeResponse(capacity_bytes=size, node_expansion_required=True)

    def ControllerModifyVolume(self, request: pb.ControllerModifyVolumeRequest, deadline: Deadline) -> pb.Empty:
        require(volume_id=request.volume_id, mutable_parameters=request.mutable_parameters)
        handle = Handle.parse(request.volume_id)
        with self._cluster.session(deadline, handle.key) as session:
            volume = session.get(handle)
            parameters.check_names(request.mutable_parameters, parameters.MUTABLE, "VolumeAttributesClass")
            limits = parameters.parse_limits(request.mutable_parameters, Settings.of(volume).transport)
            if chosen := class_attribute(session, request.mutable_parameters):
                session.change(session.api.update_volume, volume["id"], **chosen)
            stored = labels.unpack(volume["labels"].get(labels.LIMITS, ""))
            session.set_labels(volume, {labels.LIMITS: labels.pack({**stored, **limits}) or None})
            for mapping in session.mappings(volume):
                apply_limits(session, volume, mapping)
        return pb.Empty()
