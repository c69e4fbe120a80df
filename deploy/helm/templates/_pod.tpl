{{/* The fields that the pods of nodes, backups and restores share. */}}
{{- define "kvstore.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- range $field, $value := pick .Values "imagePullSecrets" "nodeSelector" "tolerations" "serviceAccountName" "priorityClassName" }}
{{- if $value }}
{{ $field }}: {{ toJson $value }}
{{- end }}
{{- end }}
volumes:
  - name: config
    configMap: {name: {{ .Release.Name }}}
  {{- with .Values.volumes }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end }}

{{/* The labels of a pod. It takes the root, and the label app. */}}
{{- define "kvstore.labels" -}}
{ {{- "app: " }}{{ last . }}
{{- range $key, $value := (first .).Values.podLabels }}, {{ quote $key }}: {{ quote $value }}{{ end -}} }
{{- end }}

{{/* This is not empty if the tag of the image names a release that lacks server.stop_wait and restore --statefulset. */}}
{{- define "kvstore.isBefore050" -}}
{{- if regexMatch `:v?0\.[0-4]\.[^/]*$` .Values.image }}yes{{ end -}}
{{- end }}

{{/* This is not empty if the tag of the image names a release that lacks server.scope. */}}
{{- define "kvstore.isBefore060" -}}
{{- if regexMatch `:v?0\.[0-5]\.[^/]*$` .Values.image }}yes{{ end -}}
{{- end }}

{{/* This is not empty if the tag of the image names a release whose admin port changes a cluster without its password. */}}
{{- define "kvstore.isBefore0100" -}}
{{- if regexMatch `:v?0\.[0-9]\.[^/]*$` .Values.image }}yes{{ end -}}
{{- end }}

{{/* The fields that all containers share. It ends with the mounts, to which the caller can add. */}}
{{- define "kvstore.container" -}}
image: {{ .Values.image | default (print "kvstore:" .Chart.Version) }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- with .Values.envFrom }}
envFrom: {{ toJson . }}
{{- end }}
volumeMounts:
  - {name: config, mountPath: /etc/kvstore}
  {{- with .Values.volumeMounts }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end }}

{{/* A variable from existingSecret. It takes the root, the variable and the key. */}}
{{- define "kvstore.secret" -}}
- name: {{ index . 1 }}
  valueFrom:
    secretKeyRef: {name: {{ required "existingSecret must name a secret with the keys password and secret" (first .).Values.existingSecret }}, key: {{ last . }}}
{{- end }}

{{/* A variable from a field of the pod. It takes the variable and the path. */}}
{{- define "kvstore.field" -}}
- name: {{ first . }}
  valueFrom:
    fieldRef: {fieldPath: {{ last . | quote }}}
{{- end }}

{{/* The rules that keep pods apart. It takes the values of placement, and the label of the pods. */}}
{{- define "kvstore.placement" -}}
{{- $app := last . -}}
{{- with first . -}}
{{- $spread := dict -}}
{{- if eq .machines "required" }}
affinity:
  podAntiAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      - topologyKey: kubernetes.io/hostname
        labelSelector:
          matchLabels: {app: {{ $app }}}
{{- else }}
  {{- $_ := set $spread "kubernetes.io/hostname" .machines }}
{{- end }}
{{- if ne .zones "ignored" }}
  {{- $_ := set $spread "topology.kubernetes.io/zone" .zones }}
{{- end }}
{{- with $spread }}
topologySpreadConstraints:
  {{- range $key, $rule := . }}
  - topologyKey: {{ $key }}
    maxSkew: 1
    whenUnsatisfiable: {{ eq $rule "required" | ternary "DoNotSchedule" "ScheduleAnyway" }}
    labelSelector:
      matchLabels: {app: {{ $app }}}
  {{- end }}
{{- end }}
{{- end }}
{{- end }}

{{- define "kvstore.claim" -}}
accessModes: [ReadWriteOnce]
{{- with .Values.persistence.storageClass }}
storageClassName: {{ . }}
{{- end }}
resources:
  requests: {storage: {{ .Values.persistence.size }}}
{{- end }}
