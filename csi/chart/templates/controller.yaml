# SPDX-License-Identifier: MIT
{{- if not .Values.gateways }}
{{- fail "set gateways to the URLs of the Ashlar gateways" }}
{{- end }}
{{- if and .Values.groupSnapshots (not .Values.snapshots) }}
{{- fail "groupSnapshots needs snapshots" }}
{{- end }}
{{- $provisioner := list "--extra-create-metadata" "--strict-topology" "--immediate-topology=false" "--worker-threads=16" }}
{{- $provisioner = concat $provisioner (list "--kube-api-qps=50" "--kube-api-burst=100") }}
{{- if .Values.storageCapacity }}
{{- $provisioner = concat $provisioner (list "--enable-capacity" "--capacity-ownerref-level=2") }}
{{- end }}
{{- $sidecars := dict "provisioner" $provisioner "attacher" (list "--retry-interval-max=30s") }}
{{- $_ := set $sidecars "resizer" (list "--handle-volume-inuse-error=false") }}
{{- if .Values.snapshots }}
{{- $gate := printf "--feature-gates=CSIVolumeGroupSnapshot=%t" .Values.groupSnapshots }}
{{- $_ := set $sidecars "snapshotter" (list "--extra-create-metadata" $gate) }}
{{- end }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: ashlar-csi-controller
  namespace: {{ .Release.Namespace }}
spec:
  replicas: {{ .Values.controller.replicas }}
  selector:
    matchLabels: {app.kubernetes.io/name: ashlar-csi, app.kubernetes.io/component: controller}
  template:
    metadata:
      labels: {app.kubernetes.io/name: ashlar-csi, app.kubernetes.io/component: controller}
    spec:
      serviceAccountName: ashlar-csi-controller
      priorityClassName: system-cluster-critical
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      nodeSelector: {{ toJson .Values.controller.nodeSelector }}
      tolerations: {{ toJson .Values.controller.tolerations }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app.kubernetes.io/name: ashlar-csi, app.kubernetes.io/component: controller}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: driver
          image: {{ include "ashlar.image" . }}
          args:
            - controller
            - --socket=/csi/csi.sock
            - --listen=$(POD_IP):{{ .Values.controller.port }}
            - --gateways={{ join "," .Values.gateways }}
            - --credentials=/credentials
            - --cluster-name={{ required "set clusterName to a unique name for this Kubernetes cluster" .Values.clusterName }}
            {{- with .Values.defaultPool }}
            - {{ printf "--default-pool=%v" . | quote }}
            {{- end }}
            {{- if include "ashlar.failover" . }}
            {{- $seconds := int (dig "afterSeconds" 30 .Values.failover) }}
            {{- if lt $seconds 10 }}
            {{- fail "failover.afterSeconds must be a number of seconds, at least 10" }}
            {{- end }}
            - --failover-after={{ $seconds }}
            {{- end }}
          env:
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
          volumeMounts:
            - {name: socket, mountPath: /csi}
            - {name: credentials, mountPath: /credentials, readOnly: true}
          {{- include "ashlar.probe" .Values.controller | nindent 10 }}
          {{- include "ashlar.confined" . | nindent 10 }}
        {{- range $name, $args := $sidecars }}
        - name: {{ $name }}
          image: {{ get $.Values.sidecars $name | quote }}
          args:
            - --csi-address=/csi/csi.sock
            - --timeout=60s
            - --leader-election
            - --leader-election-namespace={{ $.Release.Namespace }}
            {{- toYaml $args | nindent 12 }}
          env:
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
          volumeMounts:
            - {name: socket, mountPath: /csi}
          resources: {{ toJson $.Values.sidecars.resources }}
          {{- include "ashlar.confined" . | nindent 10 }}
        {{- end }}
      volumes:
        - {name: socket, emptyDir: {}}
        - {name: credentials, secret: {secretName: {{ quote .Values.credentialsSecret }}}}
