{{/* SPDX-License-Identifier: MIT */}}
{{- define "ashlar.image" -}}
{{ required "set image to the driver's image in your registry; csi/make-image builds it" .Values.image | quote }}
{{- end }}

{{- define "ashlar.confined" -}}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{- define "ashlar.probe" -}}
ports:
  - {name: metrics, containerPort: {{ .port }}}
livenessProbe:
  httpGet: {path: /healthz, port: metrics}
  periodSeconds: 20
  timeoutSeconds: 10
  failureThreshold: 5
resources: {{ toJson .resources }}
{{- end }}
