# SPDX-License-Identifier: MIT
"""Kubernetes' objects in memory, for stepping through node failover. tests/kubernetes has the real API server."""
import copy
import itertools
from collections.abc import Callable
from typing import Any

from lib.csi.driver import load

Object = dict[str, Any]
DRIVER = "csi.ashlar.storage"
NODES, ATTACHMENTS = "/api/v1/nodes", "/apis/storage.k8s.io/v1/volumeattachments"
VOLUMES, PODS = "/api/v1/persistentvolumes", "/api/v1/namespaces/default/pods"


class ApiServer:
    """Has the methods of the driver's client. `before(method, path)` runs before each request, and may raise."""

    def __init__(self, *nodes: str) -> None:
        self.objects: dict[str, Object] = {}
        self.before: Callable[[str, str], object] = lambda method, path: None
        self._uids = itertools.count()
        for name in nodes:
            self.add(NODES, name, status={"volumesInUse": ["kubernetes.io/csi/other^1"]})["metadata"]["labels"] = {
                f"{DRIVER}/kernel": "true"}
            self.set_ready("True", name)

    def add(self, collection: str, name: str, **fields: object) -> Object:
        metadata = {"name": name, "namespace": "default", "uid": str(next(self._uids)), "resourceVersion": "1"}
        self.objects[f"{collection}/{name}"] = {"metadata": metadata, **fields}
        return self.objects[f"{collection}/{name}"]

    def set_ready(self, status: str, *nodes: str) -> None:
        for name in nodes:
            self.objects[f"{NODES}/{name}"]["status"]["conditions"] = [{"type": "Ready", "status": status}]

    def add_attachment(self, claim: str, handle: str, node_id: str) -> None:
        node = node_id.partition("/")[0]
        self.add(VOLUMES, claim, spec={"csi": {"volumeHandle": handle},
                                       "claimRef": {"namespace": "default", "name": claim}})
        item = self.add(ATTACHMENTS, claim, spec={"attacher": DRIVER, "nodeName": node,
                                                  "source": {"persistentVolumeName": claim}})
        item["metadata"]["annotations"] = {"csi.alpha.kubernetes.io/node-id": node_id}
        self.objects[f"{NODES}/{node}"]["status"]["volumesInUse"].append(f"kubernetes.io/csi/{DRIVER}^{handle}")

    def add_pod(self, name: str, node: str, *volumes: str | Object, owner: str = "StatefulSet") -> None:
        sources = [{"persistentVolumeClaim": {"claimName": each}} if isinstance(each, str) else each
                   for each in volumes]
        pod = self.add(PODS, name, spec={"nodeName": node, "volumes": [{"name": "v", **each} for each in sources]})
        pod["metadata"]["ownerReferences"] = [{"kind": owner, "controller": True}] if owner else []

    def names(self, collection: str) -> list[str]:
        return sorted(item["metadata"]["name"] for path, item in self.objects.items() if path.startswith(collection))

    def request(self, method: str, path: str, body: Object | None = None) -> Object | None:
        self.before(method, path)
        if (item := self.objects.get(path.removesuffix("/status"))) is None or body is None:
            return copy.deepcopy(item)
        expected = body.get("preconditions") or body["metadata"]
        if any(expected.get(name, item["metadata"][name]) != item["metadata"][name]
               for name in ("uid", "resourceVersion")):
            errors = load("ashlar_csi.errors")
            raise errors.Failure(errors.Code.UNAVAILABLE, "conflict")
        if method == "DELETE" and item["metadata"].get("finalizers"):
            item["metadata"]["deletionTimestamp"] = "2000-01-01T00:00:00Z"
        elif method == "DELETE":
            del self.objects[path]
        else:
            for part, values in body.items():
                item[part] = item.get(part, {}) | values
        return copy.deepcopy(item)

    def list(self, path: str, **selectors: str) -> list[Object]:
        self.before("GET", path)
        items = [copy.deepcopy(self.objects[key]) for key in list(self.objects)
                 if key.startswith(PODS if path == "/api/v1/pods" else path)]
        if label := selectors.get("labelSelector"):
            return [item for item in items if label in item["metadata"].get("labels", {})]
        node = selectors.get("fieldSelector", "").removeprefix("spec.nodeName=")
        return [item for item in items if not node or item["spec"]["nodeName"] == node]
