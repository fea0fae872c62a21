# SPDX-License-Identifier: MIT
# Snapshots of all claims with the label app=database, at one instant. Needs the chart's groupSnapshots.
apiVersion: groupsnapshot.storage.k8s.io/v1
kind: VolumeGroupSnapshotClass
metadata:
  name: ashlar
driver: csi.ashlar.storage
deletionPolicy: Delete
---
apiVersion: groupsnapshot.storage.k8s.io/v1
kind: VolumeGroupSnapshot
metadata:
  name: database-1
spec:
  volumeGroupSnapshotClassName: ashlar
  source:
    selector:
      matchLabels: {app: database}
