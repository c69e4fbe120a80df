{{- $name := .Release.Name }}
{{- if .Values.metrics.serviceMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  labels: {{ toJson .Values.metrics.labels }}
spec:
  selector:
    matchLabels: {app: {{ $name }}}
  endpoints:
    - port: admin
      {{- with .Values.tls.secret }}
      scheme: https
      tlsConfig:
        ca: {secret: {name: {{ . }}, key: ca.crt}}
        serverName: {{ $name }}-0.{{ $name }}-nodes.{{ $.Release.Namespace }}.svc
      {{- end }}
      relabelings:
        # The alerts need a job for each cluster, with "kvstore" in its name.
        - {targetLabel: job, replacement: kvstore/{{ .Release.Namespace }}/{{ $name }}}
        - {targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
{{- if .Values.metrics.alerts }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels: {{ toJson .Values.metrics.labels }}
spec:
  {{- .Files.Get "files/alerts.yml" | nindent 2 }}
{{- end }}
{{- if .Values.metrics.dashboard }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-dashboard
  labels: {grafana_dashboard: "1"}
data:
  kvstore.json: |
    {{- .Files.Get "files/grafana.json" | nindent 4 }}
{{- end }}
