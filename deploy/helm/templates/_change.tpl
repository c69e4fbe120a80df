{{/* The StatefulSet as it is now, in JSON. It is {} before the first install, and for helm template. */}}
{{- define "kvstore.live" -}}
{{- lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name | toJson -}}
{{- end }}

{{/*
The field replicas of the StatefulSet, or nothing. With the autoscaler it keeps its present value: an upgrade that
dropped the field would set it to 1.
*/}}
{{- define "kvstore.replicas" -}}
{{- $live := include "kvstore.live" . | fromJson -}}
{{- if .Values.restore.word -}}
  0
{{- else if not .Values.autoscaler.enabled -}}
  {{ int .Values.replicas }}
{{- else if or $live .Release.IsUpgrade -}}
  {{ dig "spec" "replicas" 0 $live | default .Values.replicas | max 3 }}
{{- end -}}
{{- end }}

{{/* This fails if the values would stop more than one running pod at a time. */}}
{{- define "kvstore.checkChange" -}}
{{- $name := .Release.Name -}}
{{- $live := include "kvstore.live" . | fromJson -}}
{{- $now := dig "spec" "replicas" 0 $live | int -}}
{{- $stopAll := printf "stop the nodes first, with kubectl --namespace %s delete statefulset/%s --cascade=foreground" .Release.Namespace $name -}}
{{- if and .Values.restore.word (gt $now 0) -}}
  {{- fail (print "restore.word would stop all pods at once: " $stopAll) -}}
{{- end -}}

{{- $hasTLS := false -}}
{{- range dig "spec" "template" "spec" "containers" list $live -}}
  {{- range .volumeMounts -}}
    {{- $hasTLS = or $hasTLS (eq (print .name .mountPath) "tls/tls") -}}
  {{- end -}}
{{- end -}}
{{- if and (gt $now 1) (ne $hasTLS (not (empty .Values.tls.secret))) -}}
  {{- fail (print "nodes with and without tls.secret cannot connect, so they cannot change one by one: " $stopAll) -}}
{{- end -}}

{{- $value := ternary "autoscaler.maxReplicas" "replicas" (not (empty .Values.autoscaler.enabled)) -}}
{{- $next := ternary .Values.autoscaler.maxReplicas .Values.replicas (ne $value "replicas") | int -}}
{{- $stopping := 0 -}}
{{- range untilStep $next $now 1 -}}
  {{- $pod := lookup "v1" "Pod" $.Release.Namespace (print $name "-" .) -}}
  {{- /* A pod that has found no machine is no node. */ -}}
  {{- if or (not $pod) $pod.spec.nodeName -}}
    {{- $stopping = add1 $stopping -}}
  {{- end -}}
{{- end -}}
{{- if gt $stopping 1 -}}
  {{- fail (printf "%s=%d would stop %d of %d pods at once: lower it by one at a time, beginning with %d" $value $next $stopping $now (sub $now 1)) -}}
{{- end -}}
{{- if and $stopping (ne (dig "metadata" "annotations" "checksum/pods" "" $live) (include "kvstore.node" . | sha256sum)) -}}
  {{- fail (printf "%s=%d would stop one pod while the other changes restart another: upgrade with %s=%d first" $value $next $value $now) -}}
{{- end -}}
{{- end }}
