# SPDX-License-Identifier: MIT
{{- $kubelet := clean .Values.node.kubeletDir }}
{{- $plugin := printf "%s/plugins/csi.ashlar.storage" $kubelet }}
{{- $readOnly := dict }}
{{- if has "kernel" .Values.node.transports }}
{{- $_ := set $readOnly "agent-state" "/var/lib/ashlar/agent" }}
{{- end }}
{{- /* Mounting /etc/default would create it, which fails where /etc is read-only. Only 0.4.0's image needs that. */}}
{{- $etc := has "kernel" .Values.node.transports }}
{{- /* `helm upgrade --reuse-values` keeps that image under any name, and adds no values. */}}
{{- if and $etc (or (regexMatch ":v?0\\.4\\.0([^0-9.]|$)" .Values.image) (not (hasKey .Values "failover"))) }}
{{- $etc = false }}
{{- $_ := set $readOnly "agent-settings" "/etc/default" }}
{{- end }}
{{- $trim := dig "trimIntervalSeconds" 86400 .Values.node }}
{{- $trim = ternary (int64 $trim) $trim (kindIs "float64" $trim) | toString }}
{{- if not (regexMatch "^[0-9]{1,9}$" $trim) }}
{{- fail "node.trimIntervalSeconds must be a number of seconds" }}
{{- end }}
{{- if has "nvme-tcp" .Values.node.transports }}
{{- $_ := set $readOnly "modules" "/lib/modules" }}
{{- end }}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: ashlar-csi-node
  namespace: {{ .Release.Namespace }}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: ashlar-csi, app.kubernetes.io/component: node}
  template:
    metadata:
      labels: {app.kubernetes.io/name: ashlar-csi, app.kubernetes.io/component: node}
    spec:
      serviceAccountName: ashlar-csi-node
      automountServiceAccountToken: false
      priorityClassName: system-node-critical
      # NVMe connections must outlive the pod's network namespace.
      hostNetwork: true
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      nodeSelector: {{ toJson .Values.node.nodeSelector }}
      tolerations: {{ toJson .Values.node.tolerations }}
      containers:
        - name: driver
          image: {{ include "ashlar.image" . }}
          args:
            - node
            - --socket={{ $plugin }}/csi.sock
            - --listen=$(POD_IP):{{ .Values.node.port }}
            - --node-name=$(NODE_NAME)
            - --state-dir={{ $plugin }}/state
            - --registration-dir={{ $kubelet }}/plugins_registry
            - --transports={{ join "," .Values.node.transports }}
            - --max-volumes={{ int .Values.node.maxVolumes }}
            {{- if ne $trim "86400" }}
            - --trim-interval={{ $trim }}
            {{- end }}
            {{- if $etc }}
            - --host-etc=/host/etc
            {{- end }}
          env:
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            - {name: NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
          {{- if $etc }}
          # The default path would leave a file in the node's /dev.
          terminationMessagePath: /termination-log
          {{- end }}
          securityContext:
            privileged: true
          volumeMounts:
            - {name: kubelet, mountPath: {{ quote $kubelet }}, mountPropagation: Bidirectional}
            - {name: dev, mountPath: /dev}
            - {name: sys, mountPath: /sys}
            # The node's systemd learns here which mounts need the network.
            - {name: mount-options, mountPath: /run/mount}
            {{- if $etc }}
            - {name: etc, mountPath: /host/etc, readOnly: true}
            {{- end }}
            {{- range $name, $path := $readOnly }}
            - {name: {{ $name }}, mountPath: {{ $path }}, readOnly: true}
            {{- end }}
          {{- include "ashlar.probe" .Values.node | nindent 10 }}
      volumes:
        - {name: kubelet, hostPath: {path: {{ quote $kubelet }}, type: Directory}}
        - {name: dev, hostPath: {path: /dev, type: Directory}}
        - {name: sys, hostPath: {path: /sys, type: Directory}}
        - {name: mount-options, hostPath: {path: /run/mount, type: DirectoryOrCreate}}
        {{- if $etc }}
        - {name: etc, hostPath: {path: /etc, type: Directory}}
        {{- end }}
        {{- range $name, $path := $readOnly }}
        - {name: {{ $name }}, hostPath: {path: {{ $path }}, type: DirectoryOrCreate}}
        {{- end }}
