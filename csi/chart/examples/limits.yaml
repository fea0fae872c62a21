# SPDX-License-Identifier: MIT
# Rate limits for the claims that have volumeAttributesClassName: bronze.
apiVersion: storage.k8s.io/v1
kind: VolumeAttributesClass
metadata:
  name: bronze
driverName: csi.ashlar.storage
parameters:
  iopsLimit: "2000"
  bandwidthLimit: 100Mi
