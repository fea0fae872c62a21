# SPDX-License-Identifier: MIT
"""Snapshots and group snapshots."""
import contextlib
from collections.abc import Iterator, Mapping, Sequence

import ashlar_api
from ashlar_api import models
from ashlar_csi_proto import csi_pb2 as pb

from ..errors import Code, Failure, invalid, require
from ..names import TOKEN_CHARS, Handle, digest
from ..server import Deadline
from . import labels, parameters
from .cluster import Cluster, Session
from .inventory import check_paging, page_of


def group_handle(session: Session, member: models.Volume) -> Handle:
    return Handle(session.system, member["consistency_group_id"] or "",
                  member["labels"].get(labels.GROUP, "")[:TOKEN_CHARS])


def source_of(session: Session, snapshot: models.Volume) -> str:
    """A snapshot that was taken outside Kubernetes has no label, and loses its parent when that is deleted.

    CSI requires a source even then. The ID of the vtree is stable, and names no volume.
    """
    source = snapshot["parent_id"] or snapshot["vtree_id"]
    return str(snapshot["labels"].get(labels.SOURCE) or Handle(session.system, source))


def describe(session: Session, snapshot: models.Volume) -> pb.Snapshot:
    """Without group_snapshot_id, which would tell the snapshotter never to delete a member by itself."""
    return pb.Snapshot(snapshot_id=str(session.handle(snapshot)), source_volume_id=source_of(session, snapshot),
                       size_bytes=snapshot["size_bytes"], ready_to_use=True,
                       creation_time=pb.Timestamp(seconds=snapshot["created_unix_s"]))


def describe_group(session: Session, members: Sequence[models.Volume]) -> pb.GroupSnapshotResponse:
    snapshots = [describe(session, member) for member in members]
    return pb.GroupSnapshotResponse(group_snapshot=pb.GroupSnapshot(
        group_snapshot_id=str(group_handle(session, members[0])), snapshots=snapshots, ready_to_use=True,
        creation_time=snapshots[0].creation_time))


def members_of(session: Session, handle: Handle, expected: Sequence[str]) -> list[models.Volume]:
    """Members may have been deleted singly, but the request must name all that remain."""
    session.check_owner(handle)
    members = [member for member in session.api.list_volumes(consistency_group_id=handle.id, timeout=session.left())
               if member["type"] == "snapshot" and handle.token in ("", group_handle(session, member).token)]
    named = {each.id for each in map(Handle.match, expected) if each}
    if expected and (others := [member["name"] for member in members if member["id"] not in named]):
        raise invalid(f"the group snapshot also has the members {', '.join(others)}")
    return members


def class_labels(given: Mapping[str, str], kind: str) -> dict[str, str]:
    """A deletion has no parameters, so the snapshot keeps them."""
    parameters.check_names(given, parameters.SNAPSHOT_CLASS, f"{kind}Class")
    purge = {labels.SETTINGS: labels.pack({"purge": "true"})} if parameters.flag(given, "purge") else {}
    return purge | labels.owner(given, kind.lower())


class Snapshots:
    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster

    def _labels_for(self, request_id: str, source: Handle) -> dict[str, str]:
        return {labels.CLUSTER: self._cluster.name, labels.ID: request_id, labels.SOURCE: str(source)}

    def CreateSnapshot(self, request: pb.CreateSnapshotRequest, deadline: Deadline) -> pb.SnapshotEntry:
        require(name=request.name, source_volume_id=request.source_volume_id)
        common = class_labels(request.parameters, "VolumeSnapshot")
        request_id = self._cluster.request_id("snapshot", request.name)
        with self._cluster.session(deadline, request_id, no_room=Code.FAILED_PRECONDITION) as session:
            snapshot = next(session.labelled(labels.ID, request_id), None)
            if not snapshot:
                source = Handle.parse(request.source_volume_id)
                marks = self._labels_for(request_id, source) | common
                snapshot = session.change(session.api.snapshot_volume, session.get(source)["id"],
                                          name=f"csi-{request_id}", labels=marks, read_only=True)
            if source_of(session, snapshot) != request.source_volume_id:
                raise Failure(Code.ALREADY_EXISTS, f"the snapshot {request.name} exists, of another volume")
            return pb.SnapshotEntry(snapshot=describe(session, snapshot))

    def DeleteSnapshot(self, request: pb.DeleteSnapshotRequest, deadline: Deadline) -> pb.Empty:
        require(snapshot_id=request.snapshot_id)
        if handle := Handle.match(request.snapshot_id):
            with self._cluster.session(deadline, handle.key) as session:
                if snapshot := session.find(handle, snapshot=True):
                    with contextlib.suppress(ashlar_api.NotFoundError):
                        session.change(session.api.delete_volume, snapshot["id"], purge=labels.purges(snapshot))
        return pb.Empty()

    def _candidates(self, session: Session, request: pb.ListSnapshotsRequest) -> Iterator[models.Volume]:
        if not request.snapshot_id:
            yield from session.labelled(labels.CLUSTER, self._cluster.name, request.starting_token)
        elif (handle := Handle.match(request.snapshot_id)) and (snapshot := session.find(handle, snapshot=True)):
            yield snapshot

    def ListSnapshots(self, request: pb.ListSnapshotsRequest, deadline: Deadline) -> pb.ListSnapshotsResponse:
        check_paging(request.max_entries, request.starting_token)
        with self._cluster.session(deadline) as session:
            found = ((each["id"], pb.SnapshotEntry(snapshot=describe(session, each)))
                     for each in self._candidates(session, request)
                     if each["type"] == "snapshot" and request.source_volume_id in ("", source_of(session, each)))
            entries, token = page_of(found, request.max_entries)
        return pb.ListSnapshotsResponse(entries=entries, next_token=token)

    def GroupControllerGetCapabilities(self, request: pb.Empty,
                                       deadline: Deadline) -> pb.GroupControllerGetCapabilitiesResponse:
        return pb.GroupControllerGetCapabilitiesResponse(
            capabilities=[pb.GroupControllerCapability(rpc={"type": "CREATE_DELETE_GET_VOLUME_GROUP_SNAPSHOT"})])

    def CreateVolumeGroupSnapshot(self, request: pb.CreateVolumeGroupSnapshotRequest,
                                  deadline: Deadline) -> pb.GroupSnapshotResponse:
        require(name=request.name, source_volume_ids=request.source_volume_ids)
        group_id = self._cluster.request_id("group", request.name)
        common = {labels.GROUP: group_id} | class_labels(request.parameters, "VolumeGroupSnapshot")
        with self._cluster.session(deadline, group_id, no_room=Code.FAILED_PRECONDITION) as session:
            members = list(session.labelled(labels.GROUP, group_id))
            if not members:
                items: list[models.SnapshotVolumesMembersItem] = [
                    {"volume_id": session.get(source)["id"], "name": f"csi-{group_id}-{source.id}",
                     "labels": self._labels_for(digest(group_id, source.id), source) | common}
                    for source in map(Handle.parse, request.source_volume_ids)]
                session.change(session.api.snapshot_volumes, members=items, read_only=True)
                members = list(session.labelled(labels.GROUP, group_id))
            if sorted(source_of(session, member) for member in members) != sorted(request.source_volume_ids):
                raise Failure(Code.ALREADY_EXISTS, f"the group snapshot {request.name} exists, of other volumes")
            return describe_group(session, members)

    def GetVolumeGroupSnapshot(self, request: pb.GroupSnapshotRequest, deadline: Deadline) -> pb.GroupSnapshotResponse:
        require(group_snapshot_id=request.group_snapshot_id)
        handle = Handle.parse(request.group_snapshot_id)
        with self._cluster.session(deadline) as session:
            members = members_of(session, handle, request.snapshot_ids)
            if len(members) < max(1, len(request.snapshot_ids)):
                raise Failure(Code.NOT_FOUND, f"the group snapshot {handle} does not exist, or has lost members")
            return describe_group(session, members)

    def DeleteVolumeGroupSnapshot(self, request: pb.GroupSnapshotRequest, deadline: Deadline) -> pb.Empty:
        require(group_snapshot_id=request.group_snapshot_id)
        if handle := Handle.match(request.group_snapshot_id):
            with self._cluster.session(deadline, handle.key) as session:
                if members := members_of(session, handle, request.snapshot_ids):
                    with contextlib.suppress(ashlar_api.NotFoundError):
                        session.change(session.api.delete_consistency_group, consistency_group_id=handle.id,
                                       purge=all(map(labels.purges, members)))
        return pb.Empty()
