{{- $name := .Release.Name }}
{{- if not (regexMatch "^[a-z][-a-z0-9]{0,44}$" $name) }}
  {{- fail "the name of the release must begin with a letter, and have at most 45 letters, digits and dashes" }}
{{- end }}
{{- if eq (int .Values.replicas) 2 }}
  {{- fail "replicas must be 1, or at least 3: two nodes have no majority without each other" }}
{{- end }}
{{- $rack := .Values.placement.rack }}
{{- if dig "node" "rack" "" .Values.config }}
  {{- $rack = "none" }}
{{- else if eq $rack "auto" }}
  {{- $rack = semverCompare ">=1.35-0" .Capabilities.KubeVersion.Version | ternary "zone" "machine" }}
{{- end -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
data:
  kvstore.toml: |
    {{- include "kvstore.toml" . | trim | nindent 4 }}
  {{- if include "kvstore.alone" . }}
  {{ $name }}-0.toml: |
    {{- include "kvstore.toml" . | trim | nindent 4 }}
  {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
spec:
  selector: {app: {{ $name }}}
  ports:
    - {name: redis, port: 6379}
    - {name: redis-single, port: 6380}
    {{- if .Values.backup.schedule }}
    - {name: admin, port: 9121}
    {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-nodes
  {{- if .Values.metrics.serviceMonitor }}
  labels: {app: {{ $name }}}
  {{- end }}
spec:
  clusterIP: None
  # No pod is ready before it has found the others by these names.
  publishNotReadyAddresses: true
  selector: {app: {{ $name }}}
  ports:
    - {name: admin, port: 9121}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: {{ $name }}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
spec:
  {{- if .Values.restore.word }}
  replicas: 0
  {{- else if not .Values.autoscaler.enabled }}
  replicas: {{ .Values.replicas }}
  {{- end }}
  serviceName: {{ $name }}-nodes
  # The first pod is not ready before the others run.
  podManagementPolicy: Parallel
  # In an upgrade, a pod gets the writes that it missed before the next one stops.
  minReadySeconds: 30
  selector:
    matchLabels: {app: {{ $name }}}
  template:
    metadata:
      labels: {app: {{ $name }}}
      {{- $annotations := deepCopy .Values.podAnnotations }}
      {{- if .Values.restartOnChange }}
        {{- $_ := set $annotations "checksum/config" (include "kvstore.toml" . | sha256sum) }}
      {{- end }}
      {{- with $annotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }} # more than server.stop_delay and server.drain_timeout
      {{- include "kvstore.placement" (list .Values.placement $name) | trim | nindent 6 }}
      {{- include "kvstore.pod" . | nindent 6 }}
        {{- with .Values.tls.secret }}
        - name: tls
          secret: {secretName: {{ . }}}
        {{- end }}
      containers:
        - name: kvstore
          {{- include "kvstore.container" . | nindent 10 }}
            - {name: data, mountPath: /data}
            {{- if .Values.tls.secret }}
            - {name: tls, mountPath: /tls}
            {{- end }}
          env:
            {{- if or .Values.tls.secret (include "kvstore.alone" .) }}
            {{- include "kvstore.field" (list "POD" "metadata.name") | nindent 12 }}
            {{- end }}
            {{- if include "kvstore.alone" . }}
            # A pod of kubectl scale finds no such file. It would otherwise create a second cluster.
            - name: KVSTORE_CONFIG
              value: /etc/kvstore/$(POD).toml
            {{- end }}
            {{- if .Values.tls.secret }}
            # A certificate has the name of the pod, and not its address.
            - name: KVSTORE_CLUSTER_ANNOUNCE_RPC
              value: $(POD).{{ $name }}-nodes.{{ .Release.Namespace }}.svc
            {{- include "kvstore.field" (list "KVSTORE_CLUSTER_ANNOUNCE_GOSSIP" "status.podIP") | nindent 12 }}
            {{- else }}
            {{- include "kvstore.field" (list "KVSTORE_CLUSTER_ANNOUNCE_RPC" "status.podIP") | nindent 12 }}
            {{- end }}
            {{- if eq $rack "zone" }}
            {{- include "kvstore.field" (list "ZONE" "metadata.labels['topology.kubernetes.io/zone']") | nindent 12 }}
            - name: KVSTORE_NODE_RACK
              value: zone-$(ZONE) # valid without the label too
            {{- else if eq $rack "machine" }}
            {{- include "kvstore.field" (list "KVSTORE_NODE_RACK" "spec.nodeName") | nindent 12 }}
            {{- end }}
            {{- include "kvstore.secret" (list . "KVSTORE_SERVER_REQUIREPASS" "password") | nindent 12 }}
            {{- include "kvstore.secret" (list . "KVSTORE_CLUSTER_SECRET" "secret") | nindent 12 }}
            {{- with .Values.env }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: redis, containerPort: 6379}
            - {name: redis-single, containerPort: 6380}
            - {name: gossip, containerPort: 7946}
            - {name: gossip-udp, containerPort: 7946, protocol: UDP}
            - {name: rpc, containerPort: 7947}
            - {name: admin, containerPort: 9121}
          startupProbe:
            httpGet: {path: /healthz, port: 9121}
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: {path: /healthz, port: 9121}
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: 9121}
            periodSeconds: 2
            timeoutSeconds: 2
          # server.memory_budget follows the limit.
          resources: {{- toYaml .Values.resources | nindent 12 }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        {{- include "kvstore.claim" . | nindent 8 }}
