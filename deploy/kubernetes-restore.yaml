# Restores the volume of the pod kvstore-0 from an archive on its standard input, while that pod is
# stopped. docs/start/installing.md has the commands, which replace kvstore-0 and WORD.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-kvstore-0
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: 10Gi}
---
apiVersion: v1
kind: Pod
metadata:
  name: restore-kvstore-0
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext:
    runAsNonRoot: true
    fsGroup: 65532
    fsGroupChangePolicy: OnRootMismatch
    seccompProfile: {type: RuntimeDefault}
  containers:
    - name: restore
      image: kvstore:0.4.0
      command: [kvstore, restore, "-", --node.name=kvstore-0, --all=WORD]
      stdin: true
      stdinOnce: true
      resources:
        limits: {memory: 256Mi}
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: {drop: [ALL]}
      volumeMounts:
        - {name: config, mountPath: /etc/kvstore}
        - {name: data, mountPath: /data}
  volumes:
    - name: config
      configMap: {name: kvstore}
    - name: data
      persistentVolumeClaim: {claimName: data-kvstore-0}
