# Grows the cluster of kubernetes.yaml under load, and shrinks it again. A new pod joins by itself.
# A pod that was stopped is removed after cluster.remove_after.
#
# Each kubectl apply of kubernetes.yaml sets "replicas" back to 3. To avoid that, delete the line
# there and run: kubectl apply set-last-applied -f kubernetes.yaml
#
# make manifests generates this file from deploy/helm.
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: kvstore
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: StatefulSet, name: kvstore}
  minReplicas: 3 # the number of replicas of a key
  maxReplicas: 5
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
