{{- $name := .Release.Name }}
{{- if not (regexMatch "^[a-z][-a-z0-9]{0,44}$" $name) }}
  {{- fail "the name of the release must begin with a letter, and have at most 45 letters, digits and dashes" }}
{{- end }}
{{- if eq (int .Values.replicas) 2 }}
  {{- fail "replicas must be 1, or at least 3: two nodes have no majority without each other" }}
{{- end }}
{{- if hasKey (default dict .Values.podLabels) "app" }}
  {{- fail "podLabels must not have app, by which the chart selects its pods" }}
{{- end }}
{{- include "kvstore.checkChange" . -}}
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
  annotations:
    checksum/pods: {{ include "kvstore.node" . | sha256sum }}
spec:
  {{- with include "kvstore.replicas" . }}
  replicas: {{ . }}
  {{- end }}
  serviceName: {{ $name }}-nodes
  # The first pod is not ready before the others run.
  podManagementPolicy: Parallel
  # In an upgrade, a pod gets the writes that it missed before the next one stops.
  minReadySeconds: 30
  selector:
    matchLabels: {app: {{ $name }}}
  template:
    {{- include "kvstore.node" . | trim | nindent 4 }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        {{- include "kvstore.claim" . | nindent 8 }}
