# SPDX-License-Identifier: MIT
# Makes KubeVirt's CDI create disks of the class `ashlar` that can migrate live. Apply it after installing CDI.
apiVersion: cdi.kubevirt.io/v1beta1
kind: StorageProfile
metadata:
  name: ashlar
spec:
  cloneStrategy: snapshot
  dataImportCronSourceFormat: snapshot
  claimPropertySets:
    - {accessModes: [ReadWriteMany], volumeMode: Block}
    - {accessModes: [ReadWriteOnce], volumeMode: Block}
    - {accessModes: [ReadWriteOnce], volumeMode: Filesystem}
