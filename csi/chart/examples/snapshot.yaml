# SPDX-License-Identifier: MIT
# A snapshot of the claim in pod.yaml, and a larger claim that is restored from it.
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshotClass
metadata:
  name: ashlar
driver: csi.ashlar.storage
deletionPolicy: Delete
---
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshot
metadata:
  name: data-1
spec:
  volumeSnapshotClassName: ashlar
  source: {persistentVolumeClaimName: data}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: restored
spec:
  storageClassName: ashlar
  dataSource: {apiGroup: snapshot.storage.k8s.io, kind: VolumeSnapshot, name: data-1}
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: 4Gi}
