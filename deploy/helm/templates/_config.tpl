{{/* This is not empty if the release has one pod, which creates the cluster by itself. */}}
{{- define "kvstore.alone" -}}
{{- if and (eq (int .Values.replicas) 1) (not .Values.autoscaler.enabled) }}yes{{ end -}}
{{- end }}

{{/*
cluster.profile, unless config has it: redis for a new release. An upgrade keeps what the release has.
The ring of 0.9.0 has no profile, and stores redis only if all pods name it. So the chart goes on naming it, also for
helm template, which takes every release for a new one.
*/}}
{{- define "kvstore.profile" -}}
{{- $live := lookup "v1" "ConfigMap" .Release.Namespace .Release.Name | dig "data" "kvstore.toml" "" -}}
{{- $isRedis := or .Release.IsInstall (contains "\nprofile = \"redis\"" $live) -}}
{{- if and $isRedis (not (include "kvstore.isBefore050" .)) }}redis{{ end -}}
{{- end }}

{{/* server.scope by the same rule: cluster for a new release. In a cluster of 0.9.0 the default stays node. */}}
{{- define "kvstore.scope" -}}
{{- $live := lookup "v1" "ConfigMap" .Release.Namespace .Release.Name | dig "data" "kvstore.toml" "" -}}
{{- $isCluster := or .Release.IsInstall (contains "\nscope = \"cluster\"" $live) -}}
{{- if and $isCluster (not (include "kvstore.isBefore060" .)) }}cluster{{ end -}}
{{- end }}

{{/* kvstore.toml: the settings that the other templates rely on, overridden by config. */}}
{{- define "kvstore.toml" -}}
{{- $name := .Release.Name -}}
{{- $join := list -}}
{{- range until 3 -}}
  {{- $join = append $join (printf "%s-%d.%s-nodes:7946" $name . $name) -}}
{{- end -}}
{{- $server := dict "listen" "0.0.0.0:6379" "listen_single" "0.0.0.0:6380" -}}
{{- $cluster := dict "name" $name "gossip" "0.0.0.0:7946" "rpc" "0.0.0.0:7947" -}}
{{- $admin := dict "listen" "0.0.0.0:9121" -}}
{{- with include "kvstore.profile" . -}}
  {{- $_ := set $cluster "profile" . -}}
{{- end -}}
{{- with include "kvstore.scope" . -}}
  {{- $_ := set $server "scope" . -}}
{{- end -}}
{{- if not (include "kvstore.alone" .) -}}
  {{- /* Only these three pods can create the cluster. Further pods join it. */ -}}
  {{- $_ := set $cluster "join" $join -}}
{{- end -}}
{{- if .Values.tls.secret -}}
  {{- range list $server $cluster -}}
    {{- $_ := merge . (dict "tls_cert" "/tls/tls.crt" "tls_key" "/tls/tls.key" "tls_ca" "/tls/ca.crt") -}}
  {{- end -}}
  {{- /* Without admin.tls_ca, the commands of kvstore trust this certificate, whichever names it has. */ -}}
  {{- $_ := merge $admin (dict "tls_cert" "/tls/tls.crt" "tls_key" "/tls/tls.key") -}}
{{- end -}}
{{- if .Values.backup.schedule -}}
  {{- /* The job has an address of the pods. */ -}}
  {{- $_ := set $admin "allow" (list "10.0.0.0/8" "100.64.0.0/10" "172.16.0.0/12" "192.168.0.0/16" "fc00::/7") -}}
  {{- $_ := set $admin "names" (list $name) -}}
  {{- if include "kvstore.isBefore0100" . -}}
    {{- /* Such an image asks for the login only once a user exists, even one that is off. */ -}}
    {{- $_ := set $server "users" "nobody off" -}}
  {{- end -}}
{{- end -}}
{{- $own := dict "server" $server "cluster" $cluster "admin" $admin "storage" (dict "dir" "/data") -}}
{{- $all := mergeOverwrite $own (deepCopy .Values.config) -}}
{{- /* An empty value names nothing. An old image would refuse the key, and acts as dynamo and node without it. */ -}}
{{- $profile := dig "cluster" "profile" "" $all -}}
{{- if or (not $profile) (and (eq $profile "dynamo") (include "kvstore.isBefore050" .)) -}}
  {{- $_ := unset $all.cluster "profile" -}}
{{- end -}}
{{- $scope := dig "server" "scope" "" $all -}}
{{- if or (not $scope) (and (eq $scope "node") (include "kvstore.isBefore060" .)) -}}
  {{- $_ := unset $all.server "scope" -}}
{{- end -}}
{{- range $section, $settings := $all }}

[{{ $section }}]
  {{- range $key, $value := $settings }}
{{ $key }} = {{ include "kvstore.value" $value }}
  {{- end }}
{{- end }}
{{- end }}

{{/* A value in TOML. toToml would write the whole numbers of a values file as 3.0. */}}
{{- define "kvstore.value" -}}
{{- if kindIs "map" . -}}
  {{- $pairs := list -}}
  {{- range $key, $value := . -}}
    {{- $pairs = append $pairs (printf "%q = %s" $key (toRawJson $value)) -}}
  {{- end -}}
  { {{ join ", " $pairs }} }
{{- else -}}
  {{ toRawJson . }}
{{- end -}}
{{- end }}
