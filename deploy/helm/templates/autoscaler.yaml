{{- if and .Values.autoscaler.enabled (not .Values.restore.word) -}}
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: {{ .Release.Name }}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: StatefulSet, name: {{ .Release.Name }}}
  minReplicas: 3 # the number of replicas of a key
  maxReplicas: {{ .Values.autoscaler.maxReplicas }}
  metrics:
    - type: Resource
      resource:
        name: cpu
        target: {type: Utilization, averageUtilization: 70}
  behavior:
    # Moving data takes processor time too, which must not start the next pod.
    scaleUp:
      stabilizationWindowSeconds: 300
    # One pod at a time leaves every key its quorum. The period must cover cluster.remove_after
    # and the time in which the others copy one node's data.
    scaleDown:
      stabilizationWindowSeconds: 900
      policies:
        - {type: Pods, value: 1, periodSeconds: 1800}
{{- end }}
