{{- if .Values.restore.word }}
{{- $from := .Values.restore.from | default .Values.backup.repository | required "restore.word needs restore.from or backup.repository" }}
{{- $app := print .Release.Name "-restore" }}
{{- range until (int .Values.replicas) }}
{{- $pod := printf "%s-%d" $.Release.Name . }}
{{- /* The checkpoint of a flush is on a volume that exists. */}}
{{- if not (hasPrefix "/data/" $from) }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-{{ $pod }}
  labels: {app: {{ $.Release.Name }}} # as the StatefulSet gives it
  annotations: {helm.sh/resource-policy: keep}
spec:
  {{- include "kvstore.claim" $ | nindent 2 }}
{{- end }}
---
apiVersion: v1
kind: Pod
metadata:
  name: restore-{{ $pod }}
  labels: {{ include "kvstore.labels" (list $ $app) }}
spec:
  restartPolicy: Never
  # A volume can be bound to the machine or the zone of its first pod.
  {{- include "kvstore.placement" (list $.Values.placement $app) | trim | nindent 2 }}
  {{- include "kvstore.pod" $ | nindent 2 }}
    - name: data
      persistentVolumeClaim: {claimName: data-{{ $pod }}}
  containers:
    - name: restore
      args:
        - restore
        - {{ quote $from }}
        - --node.name={{ $pod }}
        - {{ print "--all=" $.Values.restore.word | quote }}
        {{- if not (include "kvstore.isBefore050" $) }}
        - --statefulset={{ $.Release.Name }}
        {{- end }}
        {{- with $.Values.restore.backup }}
        - --backup={{ int . }}
        {{- end }}
        {{- with $.Values.restore.before }}
        - {{ print "--before=" . | quote }}
        {{- end }}
      {{- if eq $from "-" }}
      stdin: true
      stdinOnce: true
      {{- end }}
      {{- include "kvstore.container" $ | nindent 6 }}
        - {name: data, mountPath: /data}
      {{- with $.Values.env }}
      env: {{ toJson . }}
      {{- end }}
      resources:
        limits: {memory: 256Mi}
{{- end }}
{{- end }}
