# docs/start/kubernetes.md describes the chart.

# 1, or at least 3. The autoscaler replaces it.
replicas: 3
autoscaler:
  enabled: false
  maxReplicas: 5

# Empty means kvstore with the version of the chart.
image: ""
imagePullSecrets: []

# The name of a secret with the keys "password" and "secret". It is required.
existingSecret: ""

tls:
  # The name of a secret with tls.crt, tls.key and ca.crt. It turns on TLS for clients, between nodes and at the admin port.
  secret: ""

# The sections of kvstore.toml. The templates add the addresses, the directory and the files of TLS.
# They give a new release cluster.profile "redis" and server.scope "cluster". An upgrade keeps what the release has.
# The other profiles are "redis-cluster" and "dynamo". An empty text leaves either setting to the cluster.
config:
  server:
    drain_timeout: 100s
    # The service sends connections to a stopping pod for a few more seconds.
    stop_delay: 10s
  cluster:
    # Lets the StatefulSet shrink again, but never below three nodes.
    remove_after: 5m
  replication:
    # It matters only to the profile dynamo, which always takes writes with "sloppy".
    mode: strict
  log:
    format: json
# If it is true, a change of config restarts the pods.
restartOnChange: true
# server.stop_wait: how long a pod that is to stop may wait until the others have a quorum without it. It covers
# rollouts, scaling and kubectl delete, which the disruption budget does not. A shorter grace period, as in the
# shutdown of a machine, ends it early.
stopWaitSeconds: 86400
# The time that it has afterwards: more than server.stop_delay and server.drain_timeout together.
terminationGracePeriodSeconds: 120

# server.memory_budget follows the limit.
resources:
  requests: {cpu: 500m, memory: 1Gi}
  limits: {memory: 1Gi}
persistence:
  size: 10Gi
  storageClass: ""

# With preferred, a pod also starts where the rule cannot be met.
placement:
  # One pod on each machine: required or preferred.
  machines: required
  # Even numbers of pods in the zones: required, preferred or ignored.
  zones: required
  # The source of node.rack: zone, machine or none. auto is zone from Kubernetes 1.35 on, and machine before.
  # Earlier versions do not tell a pod its zone. With more than three pods, one zone can then hold a majority of
  # a key's replicas.
  rack: auto

podAnnotations: {}
# These apply to the pods of nodes, backups and restores.
podLabels: {}
priorityClassName: ""
nodeSelector: {}
tolerations: []
serviceAccountName: ""
env: []
envFrom: []
volumes: []
volumeMounts: []

# Objects for the Prometheus Operator, and for the sidecar of Grafana.
metrics:
  serviceMonitor: false
  # A PrometheusRule, and a ConfigMap for the sidecar. They cover all releases, so turn them on in one.
  alerts: false
  dashboard: false
  # Labels by which Prometheus selects the first two.
  labels: {}

backup:
  # As in a CronJob, such as "0 3 * * *". Empty schedules no backups.
  schedule: ""
  # s3://BUCKET/PREFIX, or the path of a shared volume.
  repository: ""
  keep: 14d
  # The user as whom the job logs in, and the name of a secret with its "password". Empty means the default user.
  user: ""
  secret: ""

restore:
  # A word fills a volume for each of the replicas, while the nodes are stopped. Choose a new one for each restore.
  word: ""
  # A repository, a checkpoint /data/flushed-TIME, or "-" for an archive on standard input. Empty means backup.repository.
  # A backup of a single node with another name becomes the first pod.
  from: ""
  # A time such as 2030-01-31T14:03:00Z. Empty means the newest backup.
  before: ""
  # The sequence of a backup, as kvstore backup list prints it. 0 leaves the choice to the other values.
  backup: 0
