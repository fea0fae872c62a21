{{/* SPDX-License-Identifier: MIT */}}
{{- define "ashlar.image" -}}
{{ required "set image to the driver's image in your registry; deploy/make-release builds it" .Values.image | quote }}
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

{{/* `helm upgrade --reuse-values` passes the values of the installed chart, which lack the newer keys. */}}
{{- define "ashlar.failover" -}}
{{ if (.Values.failover | default dict).enabled }}true{{ end }}
{{- end }}

{{/* Takes a class. The field is immutable, and release 0.4.0 ignored it, so an existing class keeps its mode. */}}
{{- define "ashlar.bindingMode" -}}
{{- $existing := lookup "storage.k8s.io/v1" "StorageClass" "" .name }}
{{- $existing.volumeBindingMode | default .volumeBindingMode | default "WaitForFirstConsumer" }}
{{- end }}

{{/* Takes a prefix, a map and its known keys. */}}
{{- define "ashlar.unknown" -}}
{{- range $key, $_ := index . 1 }}
{{- if not (has $key (splitList " " (index $ 2))) }}
WARNING: the value {{ index $ 0 }}{{ $key }} is unknown, and has no effect.
{{- end }}
{{- end }}
{{- end }}

{{- define "ashlar.strings" -}}
{{- range $name, $value := . }}
{{ quote $name }}: {{ ternary (int64 $value) $value (kindIs "float64" $value) | quote }}
{{- end }}
{{- end }}
