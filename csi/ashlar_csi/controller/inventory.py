# SPDX-License-Identifier: MIT
"""The controller's calls that change nothing: capabilities, lists, health and capacity."""
import collections
import re
from collections.abc import Iterable, Sequence
from typing import TypeVar

from ashlar_api import models
from ashlar_csi_proto import csi_pb2 as pb

from ..capability import MIB, Capability
from ..errors import Code, Failure, invalid, require
from ..names import Handle, topology_key
from ..server import Deadline
from . import capacity, labels, parameters
from .attachments import initiators_of, with_access
from .cluster import PAGE_SIZE, Cluster, Session
from .volumes import MAX_BYTES, describe

ENTRIES_MAX = 4000  # callers accept responses of 4 MiB
PROBLEMS = {"blocked": "some of its data is unavailable, and I/O to that waits", "damaged": "it has lost data",
            "pool-full": "its pool is full, and writes that need space fail", "degraded": "it lacks redundancy"}

T = TypeVar("T")


def check_paging(max_entries: int, token: str) -> None:
    if max_entries < 0:
        raise invalid("max_entries is negative")
    if not re.fullmatch("([1-9][0-9]{0,18})?", token):
        raise Failure(Code.ABORTED, f"{token!r} is not a token of this list")


def page_of(found: Iterable[tuple[str, T]], max_entries: int) -> tuple[list[T], str]:
    """Takes entries with their IDs. The token is the last ID, if more follow."""
    entries: list[T] = []
    last = ""
    for volume_id, entry in found:
        if len(entries) == min(max_entries or ENTRIES_MAX, ENTRIES_MAX):
            return entries, last
        entries.append(entry)
        last = volume_id
    return entries, ""


def entry_of(session: Session, handle: Handle, volume: models.Volume, sdc_ids: Sequence[str],
             initiators: Sequence[str]) -> pb.VolumeEntry:
    """The attacher attaches a volume again if its node is missing here."""
    state = volume["state"]
    condition = pb.VolumeCondition(abnormal=state in PROBLEMS, message=f"the volume is {state}")
    if state in PROBLEMS:
        condition.message += f": {PROBLEMS[state]}; see `ashlar status`"
    holders = [] if session.other_cluster(volume) else with_access(session, volume, sdc_ids, initiators)
    nodes = [str(holder.node) for holder in holders]
    return pb.VolumeEntry(volume=describe(handle, volume),
                          status=pb.VolumeEntry.Status(published_node_ids=nodes, volume_condition=condition))


def largest_volume(session: Session, pool: models.Pool, free_bytes: int, thick: bool) -> int:
    if capacity.is_full(pool):
        return 0
    promised = 0 if thick or pool.get("is_quota") else capacity.promised_bytes(session, pool["id"])
    room = free_bytes if thick else capacity.headroom(pool) - promised
    return max(0, min(room, MAX_BYTES)) // MIB * MIB


class Inventory:
    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster

    def ControllerGetCapabilities(self, request: pb.Empty, deadline: Deadline) -> pb.ControllerGetCapabilitiesResponse:
        return pb.ControllerGetCapabilitiesResponse(capabilities=[
            pb.ControllerCapability(rpc={"type": each}) for each in pb.ControllerCapability.Type.values() if each])

    def ValidateVolumeCapabilities(self, request: pb.ValidateVolumeCapabilitiesRequest,
                                   deadline: Deadline) -> pb.ValidateVolumeCapabilitiesResponse:
        require(volume_id=request.volume_id, volume_capabilities=request.volume_capabilities)
        with self._cluster.session(deadline) as session:
            volume = session.get(Handle.parse(request.volume_id))
        try:
            for capability in request.volume_capabilities:
                if (least_bytes := Capability.parse(capability).min_bytes) > volume["size_bytes"]:
                    raise invalid(f"that file system needs a volume of {least_bytes // MIB} MiB")
        except Failure as failure:
            return pb.ValidateVolumeCapabilitiesResponse(message=str(failure))
        return pb.ValidateVolumeCapabilitiesResponse(confirmed={"volume_capabilities": request.volume_capabilities})

    def ControllerGetVolume(self, request: pb.VolumeRequest, deadline: Deadline) -> pb.VolumeEntry:
        require(volume_id=request.volume_id)
        with self._cluster.session(deadline) as session:
            volume = session.get(handle := Handle.parse(request.volume_id))
            return entry_of(session, handle, volume, [mapping["sdc_id"] for mapping in session.mappings(volume)],
                            initiators_of(session.target(volume)))

    def ListVolumes(self, request: pb.ListVolumesRequest, deadline: Deadline) -> pb.ListVolumesResponse:
        check_paging(request.max_entries, request.starting_token)
        with self._cluster.session(deadline) as session:
            sdc_ids = collections.defaultdict(list)
            for mapping in session.api.list_mappings(page_size=PAGE_SIZE, timeout=session.left()):
                sdc_ids[mapping["volume_id"]].append(mapping["sdc_id"])
            initiators = {target["volume_id"]: initiators_of(target)
                          for target in session.api.list_targets(page_size=PAGE_SIZE, timeout=session.left())}
            found = ((each["id"], entry_of(session, session.known_handle(each), each, sdc_ids[each["id"]],
                                           initiators.get(each["id"], [])))
                     for each in session.labelled(labels.CLUSTER, self._cluster.name, request.starting_token)
                     if each["type"] != "snapshot")
            entries, token = page_of(found, request.max_entries)
        return pb.ListVolumesResponse(entries=entries, next_token=token)

    def GetCapacity(self, request: pb.GetCapacityRequest, deadline: Deadline) -> pb.GetCapacityResponse:
        parameters.check_names(request.parameters, parameters.STORAGE_CLASS, "StorageClass")
        segments = request.accessible_topology.segments
        if segments and segments.get(topology_key(parameters.Settings.parse(request.parameters).transport)) != "true":
            return pb.GetCapacityResponse(maximum_volume_size=pb.Int64Value(value=0))
        with self._cluster.session(deadline) as session:
            pool = session.pool(request.parameters)
            if pool["free_bytes"] is None:
                raise Failure(Code.UNAVAILABLE, "the MDM leader does not know the pool's usage yet")
            largest = largest_volume(session, pool, pool["free_bytes"], parameters.flag(request.parameters, "thick"))
        return pb.GetCapacityResponse(available_capacity=0 if capacity.is_full(pool) else pool["free_bytes"],
                                      maximum_volume_size=pb.Int64Value(value=largest),
                                      minimum_volume_size=pb.Int64Value(value=MIB))
