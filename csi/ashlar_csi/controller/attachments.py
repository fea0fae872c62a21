# SPDX-License-Identifier: MIT
"""Granting nodes access to volumes, and fencing them.

A mapping or an initiator grants access. A label per node records whose it is.
"""
import contextlib
import dataclasses
import logging
import re
import secrets
from collections.abc import Callable, Iterable, Sequence
from typing import Any

import ashlar_api
from ashlar_api import models
from ashlar_csi_proto import csi_pb2 as pb

from .. import metrics
from ..attachment import Attachment, nvme_keys
from ..capability import Capability
from ..errors import Code, Failure, require
from ..names import KERNEL, UUID, Handle, NodeId, host_nqn, parse_host_nqn
from ..server import Deadline
from . import labels
from .cluster import Cluster, Session
from .labels import Holder
from .parameters import Settings, mapping_limits

FENCE_WAIT_SECONDS = 2.0

log = logging.getLogger(__name__)


def initiators_of(target: models.Target | None) -> list[str]:
    return [initiator["name"] for initiator in target["initiators"]] if target else []


def with_access(session: Session, volume: models.Volume, sdc_ids: Sequence[str],
                initiators: Sequence[str]) -> list[Holder]:
    return [holder for holder in labels.holders(volume)
            if holder.grant in sdc_ids or host_nqn(session.handle(volume), holder.node, holder.grant) in initiators]


def apply_limits(session: Session, volume: models.Volume, mapping: models.Mapping) -> None:
    changed: dict[str, Any] = {name: value for name, value in mapping_limits(volume).items()
                               if mapping.get(name) != value}
    if changed:
        session.change(session.api.update_mapping, mapping["id"], **changed)


def find_sdc(session: Session, node: NodeId) -> models.Sdc | None:
    if re.fullmatch(UUID, node.sdc):
        return next(session.api.list_sdcs(guid=node.sdc, timeout=session.left()), None)
    return next(session.api.list_sdcs(name=node.sdc, timeout=session.left()), None) if node.sdc else None


def names_sdc(node: NodeId, sdc: models.Sdc) -> bool:
    return node.sdc in (sdc["guid"], sdc["name"])


def is_fresh(session: Session, volume: models.Volume) -> bool:
    """Release 0.4.0 wrote "true", and replicated it to volumes that have data."""
    return volume["labels"].get(labels.FRESH) in (session.system, "true") and not volume["replication_role"]


def remove_initiators(session: Session, volume: models.Volume, names: Sequence[str]) -> None:
    """The cluster replies once the owner has closed their connections or is fenced."""
    if names:
        with contextlib.suppress(ashlar_api.NotFoundError):
            session.change(session.api.remove_target_initiators, volume["id"], initiators=names)


def strays(session: Session, volume: models.Volume, initiators: Sequence[str]) -> list[str]:
    """An MDM restore brings back the initiators of its backup, whereas labels are current."""
    recorded = {host_nqn(session.handle(volume), holder.node, holder.grant) for holder in labels.holders(volume)}
    return [name for name in initiators if parse_host_nqn(name) and name not in recorded]


def remove_stray_initiators(session: Session, volume: models.Volume) -> None:
    """Reads the labels after the initiators, so that an attachment by another replica never looks stray."""
    if strays(session, volume, initiators := initiators_of(session.target(volume))):
        remove_initiators(session, volume, strays(session, session.get(session.handle(volume)), initiators))


def unmap(session: Session, mapping: models.Mapping) -> None:
    """Does not wait for an SDS that is down: it learns of the fence before it serves any later mapping."""
    with contextlib.suppress(ashlar_api.NotFoundError):
        outcome = session.change(session.api.delete_mapping, mapping["id"])
        try:
            session.api.wait(outcome, timeout=min(FENCE_WAIT_SECONDS, session.left()))
        except (ashlar_api.OperationTimeoutError, ashlar_api.UnreachableError) as error:
            # The unmap is committed, even if no poll of its fence was answered in time.
            why = error.operation["detail"] if isinstance(error, ashlar_api.OperationTimeoutError) else str(error)
            metrics.add("unconfirmed_fences_total")
            log.warning("event=fence_unconfirmed volume=%s why=%r", mapping["volume_id"], why)


def end_sharing(session: Session, mappings: Sequence[models.Mapping]) -> None:
    """Flushes of an exclusive mapping are faster. A refusal must not hold up the detachment."""
    if len(mappings) == 1 and mappings[0]["shared"]:
        try:
            session.change(session.api.update_mapping, mappings[0]["id"], shared=False)
        except ashlar_api.ApiError as error:
            log.warning("event=still_shared volume=%s why=%r", mappings[0]["volume_id"], error.detail)


@dataclasses.dataclass
class Publication:
    """One ControllerPublishVolume call."""

    session: Session
    handle: Handle
    volume: models.Volume
    settings: Settings
    node: NodeId
    block: bool
    shared: bool
    read_only: bool
    recoverable: bool  # a read-only file system that was copied, perhaps while it was mounted

    def refusal(self, text: str, code: Code = Code.FAILED_PRECONDITION) -> Failure:
        return Failure(code, f"the volume {self.volume['name']} {text}")

    def check_cluster(self, active: Sequence[Holder]) -> None:
        if active and (other := self.session.other_cluster(self.volume)):
            raise self.refusal(f"is attached to the node {active[0].node.name} of the Kubernetes cluster {other}; stop "
                               "its pod there. If that cluster is gone, end its access with `ashlar volume unmap` or "
                               "`ashlar target unpublish`")

    def replays(self, active: Sequence[Holder]) -> bool:
        """The first reader replays the journal. Until it has, the others cannot mount the file system."""
        own = [holder.replays for holder in active if holder.node.key == self.node.key]
        return self.recoverable and (any(own) or not active)

    def admit(self, active: Sequence[Holder], strangers: Iterable[str]) -> None:
        """Never takes the volume from anyone. Only a detachment does."""
        if names := ", ".join(strangers):
            raise self.refusal(f"is in use by {names}, which this driver did not attach; if that host has stopped "
                               "using it, end its access with `ashlar volume unmap` or `ashlar target unpublish`")
        others = [holder for holder in active if holder.node.key != self.node.key]
        names = ", ".join(holder.node.name for holder in others)
        if others and not (self.shared and all(holder.shared for holder in others)):
            raise self.refusal(f"is attached to the node {names}; if that node is dead, give it the taint "
                               "node.kubernetes.io/out-of-service")
        if len(others) >= self.settings.max_nodes:
            raise self.refusal(f"is attached to {names}, and its StorageClass's maxNodes is {self.settings.max_nodes}",
                               Code.RESOURCE_EXHAUSTED)

    def check_mode(self, read_only: bool, wanted: bool, own: bool) -> None:
        if read_only != wanted:
            raise self.refusal(f"is already attached {'read-only' if read_only else 'read-write'}",
                               Code.ALREADY_EXISTS if own else Code.FAILED_PRECONDITION)

    def starts_empty(self, holder: Holder, active: Sequence[Holder]) -> bool:
        """Whether the volume was certain to be empty when this attachment began. Usage figures lag, and prove nothing.

        The grant ends `blank`, so a repeated call goes by the label. So does every call to a gateway of release 0.4.0.
        """
        if self.block or any(old != holder for old in active):
            return False
        if "blank" in self.volume and not active:
            return bool(self.volume["blank"])
        return is_fresh(self.session, self.volume) and all(old == holder for old in labels.holders(self.volume))

    def record(self, grant: str, active: Sequence[Holder]) -> None:
        """Also drops the labels of nodes whose access has ended otherwise."""
        holder = Holder(self.node, grant, self.shared, self.replays(active))
        values: dict[str, str | None] = {old.label: None for old in labels.holders(self.volume) if old not in active}
        values |= {holder.label: str(holder), labels.SETTINGS: labels.pack(self.settings.parameters()),
                   labels.CLUSTER: self.session.cluster_name}
        values[labels.FRESH] = values[labels.ATTACHED_AS] = None
        optional = self.session.origin_label(self.volume)
        if self.handle != self.session.first_handle(self.volume):
            optional[labels.ATTACHED_AS] = str(self.handle)
        if self.starts_empty(holder, active):
            optional[labels.FRESH] = self.session.system
        for name, value in optional.items():  # an administrator's labels must not prevent the attachment
            if sum(values.get(key, "") is not None for key in {*self.volume["labels"], *values}) < labels.COUNT_MAX:
                values[name] = value
        self.session.set_labels(self.volume, values)

    def attachment(self, grant_id: str, active: Sequence[Holder]) -> Attachment:
        self.session.set_labels(self.volume, {labels.SIZE: None})  # the cluster counts the clone now, if it can grow
        local = self.session.handle(self.volume)
        empty = labels.FRESH in self.volume["labels"] and not self.volume["allocated_bytes"]
        return Attachment(self.settings.transport, grant_id, self.read_only, has_data=not empty,
                          replays=self.replays(active), volume="" if local.key == self.handle.key else str(local))

    def sdc(self) -> models.Sdc:
        if sdc := find_sdc(self.session, self.node):
            return sdc
        if not self.node.sdc:
            raise Failure(Code.NOT_FOUND, f"the node {self.node.name} has no kernel client; set up ashlar-sdc on it "
                          "and restart its ashlar-csi pod")
        raise Failure(Code.NOT_FOUND, f"the kernel client {self.node.sdc} of the node {self.node.name} is not "
                      "registered; add it with `ashlar sdc add`")

    def map(self) -> Attachment:
        session, sdc = self.session, self.sdc()
        mappings = {mapping["sdc_id"]: mapping for mapping in session.mappings(self.volume)}
        active = with_access(session, self.volume, list(mappings), [])
        self.check_cluster(active)
        for holder in active:
            if holder.grant == sdc["id"] and holder.node.key != self.node.key:
                raise self.refusal(f"is attached to the node {holder.node.name}, which has the same kernel client, "
                                   f"{sdc['name']}; give each host its own GUID")
            if holder.grant != sdc["id"] and holder.node.key == self.node.key:
                raise self.refusal("is attached to this node's former kernel client; delete the pod to detach it")
        strangers = set(mappings) - {sdc["id"], *(holder.grant for holder in active)}
        self.admit(active, (f"the SDC {session.api.get_sdc(each, timeout=session.left())['name']}"
                            for each in sorted(strangers)))
        read_only = self.read_only and not self.replays(active)
        if mapping := mappings.get(sdc["id"]):
            self.check_mode(mapping["read_only"], read_only, own=True)
        self.record(sdc["id"], active)
        if not mapping:
            limits: dict[str, Any] = mapping_limits(self.volume)
            mapping = session.change(session.api.create_mapping, volume_id=self.volume["id"], sdc_id=sdc["id"],
                                     read_only=read_only, shared=bool(mappings), probe=False, **limits)
        # The resizer may be using another replica of the controller.
        apply_limits(session, session.get(session.handle(self.volume)), mapping)
        return self.attachment(mapping["id"], active)

    def publish(self, request: pb.ControllerPublishVolumeRequest) -> Attachment:
        session = self.session
        # A recorded nonce belongs to an attachment that has not ended, so its host can resume after an MDM restore.
        holders = [] if session.other_cluster(self.volume) else labels.holders(self.volume)
        nonce = next((holder.grant for holder in holders
                      if holder.node.key == self.node.key and not holder.grant.isdigit()), f"n{secrets.token_hex(8)}")
        nqn = host_nqn(session.handle(self.volume), self.node, nonce)
        initiator: models.CreateTargetInitiatorsItem = {"name": nqn}
        if not self.settings.insecure:
            initiator["secret"], initiator["target_secret"] = nvme_keys(request.secrets, nqn, "controller-publish")
        remove_stray_initiators(session, self.volume)
        target = session.target(self.volume)
        names = initiators_of(target)
        if not target and (mappings := session.mappings(self.volume)):
            sdc = session.api.get_sdc(mappings[0]["sdc_id"], timeout=session.left())
            raise self.refusal(f"is mapped to the SDC {sdc['name']}, and cannot use both transports at once")
        active = with_access(session, self.volume, [], names)
        self.check_cluster(active)
        self.admit(active, (f"the initiator {name}" for name in names if not parse_host_nqn(name)))
        read_only = self.read_only and not self.recoverable  # a target has one mode for all its initiators
        if target:
            self.check_mode(target["read_only"], read_only, own=nqn in names)
        if not next(session.api.list_target_nodes(timeout=session.left()), None):
            raise self.refusal("needs a target node; add one with `ashlar target add-node`")
        self.record(nonce, active)
        if not target or nqn not in names:
            target = session.change(session.api.create_target, volume_id=self.volume["id"], protocol="nvme-tcp",
                                    initiators=[initiator], read_only=read_only, insecure=self.settings.insecure)
            if set(initiators_of(target)) - {nqn, *names}:  # unlike a mapping, an initiator cannot be exclusive
                remove_initiators(session, self.volume, [nqn])
                raise self.refusal("was attached elsewhere at the same time", Code.ABORTED)
        if not target["portals"]:
            raise self.refusal("has no NVMe/TCP portal; start a target node with --nvme-tcp", Code.UNAVAILABLE)
        return dataclasses.replace(self.attachment(nqn, active), subsystem=target["target_name"],
                                   portals=tuple(sorted(target["portals"])), authenticated=not self.settings.insecure)


def detach(session: Session, volume: models.Volume, node: NodeId | None,
           confirm: Callable[[], None] = lambda: None) -> None:
    """None stands for every node of this Kubernetes cluster.

    `confirm` may raise. Only grants that existed before it returned are ended.
    """
    def leaves(node_key: str) -> bool:
        return not session.other_cluster(volume) and (not node or node_key == node.key)

    leaving = [holder for holder in labels.holders(volume) if leaves(holder.node.key)]
    sdc_ids = {holder.grant for holder in leaving}
    mappings, initiators = session.mappings(volume), initiators_of(session.target(volume))
    # Also if the label is lost. A label that came from another Ashlar cluster can have the same SDC ID.
    if mappings and node and (sdc := find_sdc(session, node)) and not any(
            holder.grant == sdc["id"] and names_sdc(holder.node, sdc) for holder in labels.holders(volume)):
        sdc_ids.add(sdc["id"])
    confirm()
    for mapping in mappings:
        if mapping["sdc_id"] in sdc_ids:
            unmap(session, mapping)
    remove_initiators(session, volume, [name for name in initiators
                                        if (keys := parse_host_nqn(name)) and leaves(keys[1])])
    if leaving:
        session.set_labels(volume, dict.fromkeys([labels.FRESH, *(holder.label for holder in leaving)]))
    end_sharing(session, [mapping for mapping in mappings if mapping["sdc_id"] not in sdc_ids])


class Attachments:
    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster

    def ControllerPublishVolume(self, request: pb.ControllerPublishVolumeRequest,
                                deadline: Deadline) -> pb.ControllerPublishVolumeResponse:
        require(volume_id=request.volume_id, node_id=request.node_id)
        capability = Capability.parse(request.volume_capability)
        handle, node = Handle.parse(request.volume_id), NodeId.parse(request.node_id)
        with self._cluster.session(deadline, handle.key) as session:
            volume = session.get(handle)
            settings = Settings.of(volume, request.volume_context)
            recoverable = (capability.read_only and not capability.block and not request.readonly
                           and labels.SOURCE in volume["labels"] and volume["replication_role"] != "target")
            publication = Publication(session, handle, volume, settings, node, capability.block, capability.multi_node,
                                      request.readonly or capability.read_only, recoverable)
            attachment = publication.map() if settings.transport == KERNEL else publication.publish(request)
        return pb.ControllerPublishVolumeResponse(publish_context=attachment.context())

    def ControllerUnpublishVolume(self, request: pb.ControllerUnpublishVolumeRequest, deadline: Deadline) -> pb.Empty:
        require(volume_id=request.volume_id)
        node = NodeId.parse(request.node_id) if request.node_id else None
        if handle := Handle.match(request.volume_id):
            with self._cluster.session(deadline, handle.key) as session:
                for volume in session.candidates(handle):
                    detach(session, volume, node)
        return pb.Empty()
