{{/* The template of the pods of the nodes. */}}
{{- define "kvstore.node" -}}
{{- $name := .Release.Name }}
{{- /* helm upgrade --reuse-values knows no new defaults. */}}
{{- $wait := dig "stopWaitSeconds" 86400 .Values.AsMap | int }}
{{- if include "kvstore.isBefore050" . }}
  {{- $wait = 0 }}
{{- end }}
{{- $scheme := empty .Values.tls.secret | ternary "" ", scheme: HTTPS" }}
{{- $grace := int .Values.terminationGracePeriodSeconds }}
{{- $rack := .Values.placement.rack }}
{{- if dig "node" "rack" "" .Values.config }}
  {{- $rack = "none" }}
{{- else if eq $rack "auto" }}
  {{- $rack = semverCompare ">=1.35-0" .Capabilities.KubeVersion.Version | ternary "zone" "machine" }}
{{- end }}
metadata:
  labels: {{ include "kvstore.labels" (list . $name) }}
  {{- $annotations := deepCopy .Values.podAnnotations }}
  {{- if .Values.restartOnChange }}
    {{- $_ := set $annotations "checksum/config" (include "kvstore.toml" . | sha256sum) }}
  {{- end }}
  {{- with $annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  terminationGracePeriodSeconds: {{ add $wait $grace }} # more than server.stop_wait, server.stop_delay and server.drain_timeout
  {{- include "kvstore.placement" (list .Values.placement $name) | trim | nindent 2 }}
  {{- include "kvstore.pod" . | nindent 2 }}
    {{- with .Values.tls.secret }}
    - name: tls
      secret: {secretName: {{ . }}}
    {{- end }}
  containers:
    - name: kvstore
      {{- include "kvstore.container" . | nindent 6 }}
        - {name: data, mountPath: /data}
        {{- if .Values.tls.secret }}
        - {name: tls, mountPath: /tls}
        {{- end }}
      env:
        {{- if or .Values.tls.secret (include "kvstore.alone" .) }}
        {{- include "kvstore.field" (list "POD" "metadata.name") | nindent 8 }}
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
        {{- include "kvstore.field" (list "KVSTORE_CLUSTER_ANNOUNCE_GOSSIP" "status.podIP") | nindent 8 }}
        {{- else }}
        {{- include "kvstore.field" (list "KVSTORE_CLUSTER_ANNOUNCE_RPC" "status.podIP") | nindent 8 }}
        {{- end }}
        {{- if eq $rack "zone" }}
        {{- include "kvstore.field" (list "ZONE" "metadata.labels['topology.kubernetes.io/zone']") | nindent 8 }}
        - name: KVSTORE_NODE_RACK
          value: zone-$(ZONE) # valid without the label too
        {{- else if eq $rack "machine" }}
        {{- include "kvstore.field" (list "KVSTORE_NODE_RACK" "spec.nodeName") | nindent 8 }}
        {{- end }}
        {{- with $wait }}
        # A pod that is to stop serves the other nodes until they have a quorum without it.
        - name: KVSTORE_SERVER_STOP_WAIT
          value: {{ . }}s
        {{- end }}
        {{- if .Values.backup.schedule }}
        # The alert then fires even if no job ever reaches a node. Release 0.4.0 ignores this variable.
        - name: KVSTORE_BACKUP_SCHEDULED
          value: "true"
        {{- end }}
        {{- include "kvstore.secret" (list . "KVSTORE_SERVER_REQUIREPASS" "password") | nindent 8 }}
        {{- include "kvstore.secret" (list . "KVSTORE_CLUSTER_SECRET" "secret") | nindent 8 }}
        {{- with .Values.env }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      ports:
        - {name: redis, containerPort: 6379}
        - {name: redis-single, containerPort: 6380}
        - {name: gossip, containerPort: 7946}
        - {name: gossip-udp, containerPort: 7946, protocol: UDP}
        - {name: rpc, containerPort: 7947}
        - {name: admin, containerPort: 9121}
      startupProbe:
        httpGet: {path: /healthz, port: 9121{{ $scheme }}}
        periodSeconds: 2
        failureThreshold: 300
        terminationGracePeriodSeconds: {{ max $grace 1 }}
      livenessProbe:
        httpGet: {path: /healthz, port: 9121{{ $scheme }}}
        timeoutSeconds: 5
        failureThreshold: 6
        terminationGracePeriodSeconds: {{ max $grace 1 }}
      readinessProbe:
        httpGet: {path: /readyz, port: 9121{{ $scheme }}}
        periodSeconds: 2
        timeoutSeconds: 2
      # server.memory_budget follows the limit.
      resources: {{- toYaml .Values.resources | nindent 8 }}
{{- end }}
