# SPDX-License-Identifier: MIT
apiVersion: v2
name: ashlar-csi
description: Persistent volumes on Ashlar block storage
version: 0.7.0
appVersion: 0.7.0
# Older kubelets send an authority header that the driver's gRPC library rejects.
kubeVersion: ">=1.26.0-0"
