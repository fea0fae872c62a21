# SPDX-License-Identifier: MIT
# Volumes over NVMe/TCP, with authentication. The chart lets the attacher read only the Secret ashlar-nvme.
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: ashlar-nvme
provisioner: csi.ashlar.storage
allowVolumeExpansion: true
volumeBindingMode: WaitForFirstConsumer
parameters:
  transport: nvme-tcp
  csi.storage.k8s.io/fstype: ext4
  csi.storage.k8s.io/controller-publish-secret-name: ashlar-nvme
  csi.storage.k8s.io/controller-publish-secret-namespace: ashlar
  csi.storage.k8s.io/node-stage-secret-name: ashlar-nvme
  csi.storage.k8s.io/node-stage-secret-namespace: ashlar
  csi.storage.k8s.io/node-publish-secret-name: ashlar-nvme
  csi.storage.k8s.io/node-publish-secret-namespace: ashlar
