# Three nodes on one host, at the ports 7001 to 7003. At 7101 to 7103 they appear as a single Redis with any profile.
# docs/start/installing.md has the commands.
name: kvstore

x-node: &node
  image: kvstore:0.11.0
  pull_policy: never
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  mem_limit: 1g # server.memory_budget follows it
  stop_grace_period: 15s # more than server.drain_timeout
  environment:
    KVSTORE_SERVER_REQUIREPASS: ${KVSTORE_PASSWORD:?choose a password for clients}
    KVSTORE_CLUSTER_SECRET: ${KVSTORE_SECRET:?create one with head -c 32 /dev/urandom | base64}
    KVSTORE_SERVER_LISTEN_SINGLE: 0.0.0.0:6380
    KVSTORE_SERVER_SCOPE: ${KVSTORE_SCOPE:-} # empty leaves it to the profile; node keeps CLIENT and CONFIG SET to one node
    KVSTORE_CLUSTER_PROFILE: ${KVSTORE_PROFILE:-} # empty means that of the cluster, and redis for a new one
    KVSTORE_REPLICATION_MODE: ${KVSTORE_MODE:-} # empty leaves it to the profile
    KVSTORE_CLUSTER_JOIN: n1:7946,n2:7946,n3:7946

# The host name is the name of the node.
services:
  n1:
    <<: *node
    hostname: n1
    ports: ["127.0.0.1:7001:6379", "127.0.0.1:7101:6380", "127.0.0.1:9121:9121"]
    volumes: ["n1:/data"]
  n2:
    <<: *node
    hostname: n2
    ports: ["127.0.0.1:7002:6379", "127.0.0.1:7102:6380"]
    volumes: ["n2:/data"]
  n3:
    <<: *node
    hostname: n3
    ports: ["127.0.0.1:7003:6379", "127.0.0.1:7103:6380"]
    volumes: ["n3:/data"]

volumes:
  n1:
  n2:
  n3:
