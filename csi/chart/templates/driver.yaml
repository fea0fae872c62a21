# SPDX-License-Identifier: MIT
apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata:
  name: csi.ashlar.storage
spec:
  attachRequired: true
  fsGroupPolicy: File
  storageCapacity: {{ .Values.storageCapacity }}
  volumeLifecycleModes: [Persistent]
{{- range .Values.storageClasses }}
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: {{ required "each of storageClasses needs a name" .name | quote }}
  {{- $default := dict "storageclass.kubernetes.io/is-default-class" (.default | default false) }}
  {{- range $field, $map := dict "annotations" (mergeOverwrite $default (.annotations | default dict)) "labels" .labels }}
  {{- with $map }}
  {{ $field }}:
    {{- include "ashlar.strings" . | indent 4 }}
  {{- end }}
  {{- end }}
provisioner: csi.ashlar.storage
allowVolumeExpansion: {{ ne (toString .allowVolumeExpansion) "false" }}
reclaimPolicy: {{ .reclaimPolicy | default "Delete" }}
volumeBindingMode: {{ include "ashlar.bindingMode" . }}
{{- with .mountOptions }}
mountOptions: {{ toJson . }}
{{- end }}
{{- with .allowedTopologies }}
allowedTopologies: {{ toJson . }}
{{- end }}
parameters:
  {{- include "ashlar.strings" .parameters | indent 2 }}
{{- end }}
