# SPDX-License-Identifier: MIT
"""Which pods and attachments of a node must fail over together, and whether they can."""
import dataclasses
from collections.abc import Iterable, Sequence

from ..names import Handle, NodeId
from .kubernetes import Object

MARK = "csi.ashlar.storage/failover"  # a label of a VolumeAttachment
NODE_ID = "csi.alpha.kubernetes.io/node-id"  # the attacher's annotation
# Kinds of volume that no other node writes to.
LOCAL_KINDS = {"configMap", "csi", "downwardAPI", "emptyDir", "hostPath", "image", "projected", "secret"}


def is_marked(attachment: Object) -> bool:
    return MARK in attachment["metadata"].get("labels", {})


def is_unfinished(attachment: Object) -> bool:
    """Deleting it is the last step of a failover."""
    return is_marked(attachment) and "deletionTimestamp" not in attachment["metadata"]


def node_of(attachment: Object) -> NodeId:
    given = attachment["metadata"].get("annotations", {}).get(NODE_ID)
    return NodeId.parse(given) if given else NodeId.of(attachment["spec"]["nodeName"], "")


@dataclasses.dataclass
class Attached:
    """A VolumeAttachment of this driver, with what its PersistentVolume says."""

    item: Object
    handle: str
    claim: tuple[str, str] | None  # namespace and name

    @property
    def name(self) -> str:
        return str(self.item["metadata"]["name"])


def claims_of(pod: Object) -> set[tuple[str, str]]:
    names = (volume["persistentVolumeClaim"]["claimName"] if "persistentVolumeClaim" in volume
             else f"{pod['metadata']['name']}-{volume['name']}" for volume in pod["spec"].get("volumes", [])
             if volume.keys() & {"persistentVolumeClaim", "ephemeral"})
    return {(pod["metadata"]["namespace"], name) for name in names}


@dataclasses.dataclass
class Workload:
    """Pods that share volumes. Fencing a volume breaks all its pods, and a pod may go only with all its volumes."""

    attachments: list[Attached]
    pods: list[Object]

    def obstacle_of(self, pod: Object) -> str:
        """Why the pod must stay, if it must."""
        metadata = pod["metadata"]
        owners = [each["kind"] for each in metadata.get("ownerReferences", []) if each.get("controller")]
        kinds = {kind for volume in pod["spec"].get("volumes", []) for kind in volume}
        if "deletionTimestamp" not in metadata and owners in ([], ["DaemonSet"], ["Node"]):
            return f"no controller would start the pod {metadata['namespace']}/{metadata['name']} on another node"
        if (kinds - LOCAL_KINDS - {"name", "persistentVolumeClaim", "ephemeral"}
                or claims_of(pod) - {each.claim for each in self.attachments}):
            return f"the pod {metadata['namespace']}/{metadata['name']} has a volume that this driver cannot fence"
        return ""

    def obstacle(self) -> str:
        malformed = (f"{each.handle!r} is not an Ashlar handle" for each in self.attachments
                     if not Handle.match(each.handle))
        return next(filter(None, [*malformed, *map(self.obstacle_of, self.pods)]), "")


def workloads_of(attachments: Sequence[Attached], pods: Iterable[Object]) -> list[Workload]:
    result = [Workload([each], []) for each in attachments]
    for pod in pods:
        claims = claims_of(pod)
        joined = [each for each in result if any(attached.claim in claims for attached in each.attachments)]
        if joined and pod.get("status", {}).get("phase") not in ("Succeeded", "Failed"):
            result = [each for each in result if not any(each is other for other in joined)]
            result.append(Workload([attached for each in joined for attached in each.attachments],
                                   [*(other for each in joined for other in each.pods), pod]))
    return result
