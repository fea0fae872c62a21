# SPDX-License-Identifier: MIT
# Required: the image of the release, in your registry, such as registry.example.com/ashlar-csi:0.7.0.
image: ""
imagePullSecrets: []

# Required: the URLs of the Ashlar gateways.
gateways: []
# A Secret in this namespace with api-key (or user and password), and ca.crt unless a public CA signed the gateways.
credentialsSecret: ashlar
# Required: a name that no other Kubernetes cluster on this Ashlar cluster has. Do not change it later.
clusterName: ""
# For classes that name neither a pool nor a protection domain. Empty means the oldest pool.
defaultPool: ""

failover:
  # Fence the volumes of a dead node, and then delete its pods. This lets the controller delete any pod.
  enabled: false
  # For this long, the node must have been unreachable for Kubernetes and without I/O. At least 10.
  afterSeconds: 30

# The snapshot CRDs and the snapshot controller must be installed.
snapshots: true
# Needs the group snapshot CRDs too.
groupSnapshots: false
# Publishes CSIStorageCapacity objects. A claim with wrong parameters or on a full pool then fails in the scheduler,
# which does not show the driver's message.
storageCapacity: false

controller:
  replicas: 2
  port: 9811
  nodeSelector: {}
  tolerations: []
  resources:
    requests: {cpu: 20m, memory: 100Mi}

node:
  # A node offers those of these that it supports. Without `kernel`, the pods do not mount the agent's directories.
  transports: [kernel, nvme-tcp]
  kubeletDir: /var/lib/kubelet
  # On the host's network.
  port: 9810
  # 0 means no limit.
  maxVolumes: 0
  # Time between the trims of each mounted file system. 0 turns trimming off.
  trimIntervalSeconds: 86400
  nodeSelector:
    kubernetes.io/os: linux
  tolerations:
    - operator: Exists
  resources:
    requests: {cpu: 10m, memory: 64Mi}

sidecars:
  provisioner: registry.k8s.io/sig-storage/csi-provisioner:v6.3.0
  attacher: registry.k8s.io/sig-storage/csi-attacher:v4.12.0
  resizer: registry.k8s.io/sig-storage/csi-resizer:v2.2.1
  snapshotter: registry.k8s.io/sig-storage/csi-snapshotter:v8.6.0
  resources:
    requests: {cpu: 10m, memory: 40Mi}

# The parameters are described in docs/attaching/kubernetes.md.
# A class also takes annotations, labels, allowVolumeExpansion,
# allowedTopologies, mountOptions and volumeBindingMode.
storageClasses:
  - name: ashlar
    default: false
    reclaimPolicy: Delete
    parameters:
      csi.storage.k8s.io/fstype: ext4
