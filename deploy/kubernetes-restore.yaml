# Restores the volume of the pod kvstore-0 from an archive on its standard input, while that pod is
# stopped. docs/start/kubernetes.md has the commands, which replace kvstore-0 and WORD.
#
# make manifests generates this file from deploy/helm.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-kvstore-0
  labels: {app: kvstore} # as the StatefulSet gives it
  annotations: {helm.sh/resource-policy: keep}
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: 10Gi}
---
apiVersion: v1
kind: Pod
metadata:
  name: restore-kvstore-0
  labels: {app: kvstore-restore}
spec:
  restartPolicy: Never
  # A volume can be bound to the machine or the zone of its first pod.
  topologySpreadConstraints:
    - topologyKey: kubernetes.io/hostname
      maxSkew: 1
      whenUnsatisfiable: ScheduleAnyway
      labelSelector:
        matchLabels: {app: kvstore-restore}
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext:
    runAsNonRoot: true
    fsGroup: 65532
    fsGroupChangePolicy: OnRootMismatch
    seccompProfile: {type: RuntimeDefault}
  volumes:
    - name: config
      configMap: {name: kvstore}
    - name: data
      persistentVolumeClaim: {claimName: data-kvstore-0}
  containers:
    - name: restore
      args:
        - restore
        - "-"
        - --node.name=kvstore-0
        - "--all=WORD"
        - --statefulset=kvstore
      stdin: true
      stdinOnce: true
      image: kvstore:0.11.0
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: {drop: [ALL]}
      volumeMounts:
        - {name: config, mountPath: /etc/kvstore}
        - {name: data, mountPath: /data}
      resources:
        limits: {memory: 256Mi}
