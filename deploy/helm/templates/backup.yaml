{{- if and .Values.backup.schedule (not .Values.restore.word) -}}
{{- $repository := required "backup.schedule needs backup.repository" .Values.backup.repository -}}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ .Release.Name }}-backup
spec:
  schedule: {{ quote .Values.backup.schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      template:
        metadata:
          labels: {{ include "kvstore.labels" (list . (print .Release.Name "-backup")) }}
        spec:
          restartPolicy: Never
          {{- include "kvstore.pod" . | nindent 10 }}
            {{- with .Values.tls.secret }}
            # The job needs the certificate to recognise the nodes, and not its key.
            - name: tls
              secret: {secretName: {{ . }}, items: [{key: tls.crt, path: tls.crt}]}
            {{- end }}
          # Old backups are deleted only after a good new one.
          initContainers:
            - name: backup
              args: [backup, --cluster, {{ quote $repository }}, "--admin.listen={{ .Release.Name }}:9121"]
              {{- include "kvstore.container" . | nindent 14 }}
                {{- if .Values.tls.secret }}
                - {name: tls, mountPath: /tls}
                {{- end }}
              env:
                {{- with .Values.backup.user }}
                - {name: KVSTORE_USER, value: {{ quote . }}}
                - name: KVSTORE_PASSWORD
                  valueFrom:
                    secretKeyRef: {name: {{ required "backup.user needs backup.secret, a secret with the key password" $.Values.backup.secret }}, key: password}
                {{- else }}
                {{- include "kvstore.secret" (list . "KVSTORE_PASSWORD" "password") | nindent 16 }}
                {{- end }}
                {{- with .Values.env }}
                {{- toYaml . | nindent 16 }}
                {{- end }}
              resources:
                limits: {memory: 256Mi}
          containers:
            - name: prune
              args: [backup, prune, {{ quote $repository }}, "--keep={{ .Values.backup.keep }}"]
              {{- include "kvstore.container" . | nindent 14 }}
              env: {{ toJson .Values.env }}
              resources:
                limits: {memory: 256Mi}
{{- end }}
