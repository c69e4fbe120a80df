# Three nodes. Clients connect to kvstore:6379, or to kvstore:6380 to see a single Redis.
# Create the password and the secret first:
#
#   kubectl create secret generic kvstore --from-literal=password=PASSWORD \
#     --from-literal=secret="$(head -c 32 /dev/urandom | base64)"
#
# make manifests generates this file from deploy/helm.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: kvstore
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: kvstore}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: kvstore
data:
  kvstore.toml: |
    [admin]
    listen = "0.0.0.0:9121"

    [cluster]
    gossip = "0.0.0.0:7946"
    join = ["kvstore-0.kvstore-nodes:7946","kvstore-1.kvstore-nodes:7946","kvstore-2.kvstore-nodes:7946"]
    name = "kvstore"
    remove_after = "5m"
    rpc = "0.0.0.0:7947"

    [log]
    format = "json"

    [server]
    drain_timeout = "100s"
    listen = "0.0.0.0:6379"
    listen_single = "0.0.0.0:6380"
    stop_delay = "10s"

    [storage]
    dir = "/data"
---
apiVersion: v1
kind: Service
metadata:
  name: kvstore
spec:
  selector: {app: kvstore}
  ports:
    - {name: redis, port: 6379}
    - {name: redis-single, port: 6380}
---
apiVersion: v1
kind: Service
metadata:
  name: kvstore-nodes
spec:
  clusterIP: None
  # No pod is ready before it has found the others by these names.
  publishNotReadyAddresses: true
  selector: {app: kvstore}
  ports:
    - {name: admin, port: 9121}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: kvstore
  annotations:
    checksum/pods: 123b48148853c40906ed7c7ac047358d46b343ec7f8b99c84bd751395b8422e8
spec:
  replicas: 3
  serviceName: kvstore-nodes
  # The first pod is not ready before the others run.
  podManagementPolicy: Parallel
  # In an upgrade, a pod gets the writes that it missed before the next one stops.
  minReadySeconds: 30
  selector:
    matchLabels: {app: kvstore}
  template:
    metadata:
      labels: {app: kvstore}
    spec:
      terminationGracePeriodSeconds: 86520 # more than server.stop_wait, server.stop_delay and server.drain_timeout
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: kvstore}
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
      containers:
        - name: kvstore
          image: kvstore:0.11.0
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: config, mountPath: /etc/kvstore}
            - {name: data, mountPath: /data}
          env:
            - name: KVSTORE_CLUSTER_ANNOUNCE_RPC
              valueFrom:
                fieldRef: {fieldPath: "status.podIP"}
            # A pod that is to stop serves the other nodes until they have a quorum without it.
            - name: KVSTORE_SERVER_STOP_WAIT
              value: 86400s
            - name: KVSTORE_SERVER_REQUIREPASS
              valueFrom:
                secretKeyRef: {name: kvstore, key: password}
            - name: KVSTORE_CLUSTER_SECRET
              valueFrom:
                secretKeyRef: {name: kvstore, key: secret}
          ports:
            - {name: redis, containerPort: 6379}
            - {name: redis-single, containerPort: 6380}
            - {name: gossip, containerPort: 7946}
            - {name: gossip-udp, containerPort: 7946, protocol: UDP}
            - {name: rpc, containerPort: 7947}
            - {name: admin, containerPort: 9121}
          startupProbe:
            httpGet: {path: /healthz, port: 9121}
            periodSeconds: 2
            failureThreshold: 300
            terminationGracePeriodSeconds: 120
          livenessProbe:
            httpGet: {path: /healthz, port: 9121}
            timeoutSeconds: 5
            failureThreshold: 6
            terminationGracePeriodSeconds: 120
          readinessProbe:
            httpGet: {path: /readyz, port: 9121}
            periodSeconds: 2
            timeoutSeconds: 2
          # server.memory_budget follows the limit.
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 500m
              memory: 1Gi
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
