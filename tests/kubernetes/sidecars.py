# SPDX-License-Identifier: MIT
"""Stands in for the provisioner, the attacher and the resizer. Argument: the controller's socket.

It uses the credentials in KUBECONFIG, and knows neither snapshots nor leader election.
"""
import contextlib
import json
import os
import pathlib
import sys
import time
import types

import requests

from lib.csi.driver import Client, Refused, capability

DRIVER = "csi.ashlar.storage"
KINDS = {"PersistentVolumeClaim": "/api/v1/persistentvolumeclaims", "PersistentVolume": "/api/v1/persistentvolumes",
         "VolumeAttachment": "/apis/storage.k8s.io/v1/volumeattachments",
         "StorageClass": "/apis/storage.k8s.io/v1/storageclasses", "CSINode": "/apis/storage.k8s.io/v1/csinodes"}
CONFIG = json.loads(pathlib.Path(os.environ["KUBECONFIG"]).read_text())
SERVER = CONFIG["clusters"][0]["cluster"]
session = requests.Session()
session.headers["Authorization"] = f"Bearer {CONFIG['users'][0]['user']['token']}"
csi = Client(f"unix:{sys.argv[1]}")


def send(method, kind, tail="", body=None, namespace=None):
    path = KINDS[kind] if not namespace else KINDS[kind].replace("/v1/", f"/v1/namespaces/{namespace}/")
    media = "application/merge-patch+json" if method == "PATCH" else "application/json"
    response = session.request(method, f"{SERVER['server']}{path}{tail}", json=body, timeout=60,
                               headers={"Content-Type": media}, verify=SERVER["certificate-authority"])
    if not response.ok:
        print(response.text, flush=True)
    response.raise_for_status()
    return response.json()


def patch(item, change, subresource=""):
    send("PATCH", item["kind"], f"/{item['metadata']['name']}{subresource}", change, item["metadata"].get("namespace"))


def bytes_of(quantity):
    return int(quantity[:-2]) << {"Mi": 20, "Gi": 30}[quantity[-2:]]


def provision(claim, objects):
    spec, storage_class = claim["spec"], objects.StorageClass[claim["spec"]["storageClassName"]]
    name, parameters = f"pvc-{claim['metadata']['uid']}", storage_class.get("parameters", {})
    if name in objects.PersistentVolume or (storage_class["volumeBindingMode"] != "Immediate" and
                                            "selected-node" not in str(claim["metadata"].get("annotations"))):
        return
    fields, fs_type = {}, parameters.get("csi.storage.k8s.io/fstype", "")
    if "dataSource" in spec:
        source_claim = objects.PersistentVolumeClaim[spec["dataSource"]["name"]]
        source = objects.PersistentVolume[source_claim["spec"]["volumeName"]]
        fields["volume_content_source"] = {"volume": {"volume_id": source["spec"]["csi"]["volumeHandle"]}}
    fields["capacity_range"] = {"required_bytes": bytes_of(spec["resources"]["requests"]["storage"])}
    volume = csi.CreateVolume(name=name, parameters=parameters, volume_capabilities=[capability(fs_type)],
                              **fields).volume
    send("POST", "PersistentVolume", body={
        "apiVersion": "v1", "kind": "PersistentVolume",
        "metadata": {"name": name, "annotations": {"pv.kubernetes.io/provisioned-by": DRIVER}},
        "spec": {"capacity": {"storage": f"{volume.capacity_bytes >> 20}Mi"}, "accessModes": spec["accessModes"],
                 "claimRef": {field: claim["metadata"][field] for field in ("name", "namespace", "uid")},
                 "storageClassName": spec["storageClassName"], "persistentVolumeReclaimPolicy": "Delete",
                 "csi": {"driver": DRIVER, "volumeHandle": volume.volume_id, "fsType": fs_type,
                         "volumeAttributes": dict(volume.volume_context)}}})


def follow_claim(claim, objects):
    if claim["status"]["phase"] == "Pending":
        provision(claim, objects)
    elif claim["status"]["phase"] == "Bound":
        volume = objects.PersistentVolume[claim["spec"]["volumeName"]]
        wanted = claim["spec"]["resources"]["requests"]["storage"]
        if bytes_of(wanted) > bytes_of(volume["spec"]["capacity"]["storage"]):
            csi.ControllerExpandVolume(volume_id=volume["spec"]["csi"]["volumeHandle"],
                                       capacity_range={"required_bytes": bytes_of(wanted)})
            patch(claim, {"status": {"allocatedResources": {"storage": wanted},
                                     "allocatedResourceStatuses": {"storage": "NodeResizePending"}}},
                  "/status")
            patch(volume, {"spec": {"capacity": {"storage": wanted}}})


def follow_attachment(attachment, objects):
    source = objects.PersistentVolume[attachment["spec"]["source"]["persistentVolumeName"]]["spec"]["csi"]
    fields = {"volume_id": source["volumeHandle"],
              "node_id": objects.CSINode[attachment["spec"]["nodeName"]]["spec"]["drivers"][0]["nodeID"]}
    if "deletionTimestamp" in attachment["metadata"]:
        csi.ControllerUnpublishVolume(**fields)
        patch(attachment, {"metadata": {"finalizers": None}})
    elif not attachment["status"]["attached"]:
        patch(attachment, {"metadata": {"finalizers": [f"{DRIVER}/attacher"]}})
        context = csi.ControllerPublishVolume(**fields, volume_capability=capability(source.get("fsType", "")))
        patch(attachment, {"status": {"attached": True, "attachmentMetadata": dict(context.publish_context)}},
              "/status")


def follow_volume(volume, objects):
    name = volume["metadata"]["name"]
    policy = volume["spec"]["persistentVolumeReclaimPolicy"]
    if volume["status"]["phase"] == "Released" and policy == "Delete" and name not in str(objects.VolumeAttachment):
        csi.DeleteVolume(volume_id=volume["spec"]["csi"]["volumeHandle"])
        send("DELETE", "PersistentVolume", f"/{name}")


def main():
    followers = {"PersistentVolumeClaim": follow_claim, "VolumeAttachment": follow_attachment,
                 "PersistentVolume": follow_volume}
    while True:
        objects = {kind: {item["metadata"]["name"]: item | {"kind": kind} for item in send("GET", kind)["items"]}
                   for kind in KINDS}
        for kind, follow in followers.items():
            for item in objects[kind].values():
                with contextlib.suppress(Refused, KeyError, requests.HTTPError):  # the next round retries
                    follow(item, types.SimpleNamespace(**objects))
        time.sleep(0.5)


main()
