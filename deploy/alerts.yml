# Prometheus alert rules for kvstore: add this file to rule_files.
# Scrape admin.listen of all nodes, with one job for each cluster and "kvstore" in its name.
# Each summary is the title that the console and kvstore status show for the same problem.
groups:
  - name: kvstore
    rules:
      # The second part fires for a day after a job has lost its targets. The third one covers a Prometheus that has seen none.
      - alert: KvstoreAllDown
        expr: >-
          max by (job) (up{job=~".*kvstore.*"}) == 0
          or (max by (job) (max_over_time(up{job=~".*kvstore.*"}[1d])) unless max by (job) (up{job=~".*kvstore.*"}))
          or absent_over_time(up{job=~".*kvstore.*"}[1d])
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: All nodes are down
          description: "No node of the job {{ $labels.job }} answers Prometheus, or the job has no targets"
          guide: docs/failures.md#all-nodes-are-down

      - alert: KvstoreMajorityLost
        expr: sum without (state) (kvstore_voters{state="dead"}) / sum without (state) (kvstore_voters) >= 0.5
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: Half of the nodes or more are unreachable
          description: "{{ $labels.instance }} cannot reach {{ $value | humanizePercentage }} of the nodes: they are down, or the cluster is split"
          guide: docs/failures.md#too-few-replicas-answer

      - alert: KvstoreNotReady
        expr: kvstore_ready == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: A node is not ready
          description: "{{ $labels.instance }} is not ready; kvstore status has the reason"
          guide: docs/failures.md#a-node-is-not-ready

      - alert: KvstoreNoQuorum
        expr: rate(kvstore_requests_noquorum_total[2m]) > 0
        for: 3m
        labels:
          severity: critical
        annotations:
          summary: Requests find too few replicas
          description: '{{ $labels.instance }} answers {{ $value | printf "%.2f" }} requests a second with NOQUORUM'
          guide: docs/failures.md#too-few-replicas-answer

      - alert: KvstoreClockWrong
        expr: rate(kvstore_clocks_ahead_total[2m]) > 0 or max without (node, cause) (kvstore_node_ill{cause="clock"})
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: A clock is wrong
          description: "{{ $labels.instance }} rejects messages of a node whose clock differs"
          guide: docs/failures.md#a-clock-is-wrong

      - alert: KvstoreCacheFull
        expr: kvstore_cache_full == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: A cache is full
          description: "{{ $labels.instance }} is at cache.max_size, so writes that add data get OOM"
          guide: docs/failures.md#a-cache-is-full

      - alert: KvstoreMaxClients
        expr: rate(kvstore_connections_rejected_total[2m]) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: A node refuses new clients
          description: '{{ $labels.instance }} refuses {{ $value | printf "%.2f" }} connections a second at server.maxclients'
          guide: docs/failures.md#a-node-refuses-new-clients

      - alert: KvstoreNodeDead
        expr: max by (job) (kvstore_nodes{state="dead"}) > 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: A node is dead
          description: "dead nodes: {{ $value | humanize }}; kvstore status names them"
          guide: docs/failures.md#a-node-is-killed

      - alert: KvstoreNotRemoved
        expr: max by (job) (kvstore_removal_overdue_nodes) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: A dead node is not removed
          description: "cluster.remove_after has passed; the log of one node has the reason"
          guide: docs/failures.md#a-dead-node-is-not-removed

      - alert: KvstoreNoSpareNode
        expr: max by (job) (kvstore_partitions_lacking + kvstore_stop_waiting) > 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: No further node may stop
          description: "a node lacks data or votes, or waits to stop; kvstore status names it"
          guide: docs/failures.md#no-further-node-may-stop

      - alert: KvstoreFewReplicas
        expr: max by (job) (kvstore_partitions_underreplicated) > 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: Partitions lack replicas
          description: "some partitions have fewer replicas than were asked for"
          guide: docs/failures.md#partitions-lack-replicas

      - alert: KvstoreNodeIll
        expr: max by (job, node, cause) (max_over_time(kvstore_node_ill[2m])) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: A node is degraded
          description: "{{ $labels.node }} is degraded, and the cause is: {{ $labels.cause }}"
          guide: docs/failures.md#a-node-or-its-network-is-slow

      - alert: KvstoreNodeSuspect
        expr: max by (job) (avg_over_time(kvstore_nodes{state="suspect"}[5m])) > 0.25
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: A node is suspect
          description: "a node is often suspect; kvstore status names it"
          guide: docs/failures.md#a-node-hangs

      - alert: KvstoreNodeSilent
        expr: up{job=~".*kvstore.*"} == 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: A node does not answer
          description: "{{ $labels.instance }} does not report its figures"
          guide: docs/failures.md#a-node-cannot-be-reached

      - alert: KvstoreLinkCut
        expr: max by (job) (kvstore_nodes{state="alive"}) != min by (job) (kvstore_nodes{state="alive"})
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: Nodes disagree about which nodes are alive
          description: "a node is alive for only some of the others; kvstore status names them"
          guide: docs/failures.md#a-link-is-cut-one-way

      - alert: KvstoreDatacenterBehind
        expr: max by (job, datacenter) (kvstore_datacenter_lag_seconds) >= 10
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: A data centre is behind
          description: "{{ $labels.datacenter }} may lack the writes of the last {{ $value | humanizeDuration }}"
          guide: docs/failures.md#a-data-centre-is-behind

      - alert: KvstoreTimeouts
        expr: rate(kvstore_requests_timeout_total[2m]) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Requests time out
          description: '{{ $labels.instance }} answers {{ $value | printf "%.2f" }} requests a second with TIMEOUT'
          guide: docs/failures.md#a-node-or-its-network-is-slow

      - alert: KvstoreOverloaded
        expr: rate(kvstore_requests_overloaded_total[2m]) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: A node is overloaded
          description: '{{ $labels.instance }} answers {{ $value | printf "%.2f" }} requests a second with OVERLOADED'
          guide: docs/failures.md#overload

      - alert: KvstoreMemoryShort
        expr: avg_over_time(kvstore_memory_short[5m]) > 0.25
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: A node is short of memory
          description: "{{ $labels.instance }} has used up server.memory_budget, so large requests wait or fail"
          guide: docs/failures.md#the-memory-budget-is-used-up

      - alert: KvstoreKeysOutgrowMemory
        expr: kvstore_storage_levels_over_memory > 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: The keys outgrow the memory
          description: "the keys and short values of {{ $labels.instance }} take {{ $value | humanize }} times its memory"
          guide: docs/failures.md#the-keys-outgrow-the-memory

      - alert: KvstoreStrained
        expr: avg_over_time(kvstore_strained[5m]) > 0.25
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: A node lacks processor time
          description: "{{ $labels.instance }} runs late, so its requests are slow"
          guide: docs/failures.md#a-node-or-its-network-is-slow

      - alert: KvstoreDiskLow
        expr: kvstore_disk_free_bytes < kvstore_disk_stored_bytes
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: A disk is short of space
          description: "{{ $labels.instance }} has less free space than data"
          guide: docs/failures.md#a-disk-is-full

      - alert: KvstoreCacheBacklog
        expr: kvstore_cache_overflowing == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Dead data exceeds the limit of a cache
          description: "{{ $labels.instance }} cannot remove its deleted and expired keys yet, and only its disk bounds them"
          guide: docs/failures.md#dead-data-exceeds-the-limit-of-a-cache

      - alert: KvstoreDiskSlow
        expr: avg_over_time(kvstore_disk_slow[5m]) > 0.25
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: A disk is slow
          description: "{{ $labels.instance }} waits for its disk, so its requests are slow"
          guide: docs/failures.md#a-disk-is-slow

      - alert: KvstoreDamage
        expr: increase(kvstore_storage_damage_found_total[1h]) > 0 or kvstore_storage_lost_ranges > 0
        labels:
          severity: warning
        annotations:
          summary: Data is damaged
          description: "{{ $labels.instance }} found damaged files"
          guide: docs/failures.md#a-bit-flips

      - alert: KvstoreJobFailing
        expr: kvstore_jobs_failing > 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: A background job keeps failing
          description: "kvstore status names the job of {{ $labels.instance }}, and its error"
          guide: docs/failures.md#a-background-job-keeps-failing

      - alert: KvstoreHintsDropped
        expr: increase(kvstore_hints_dropped_total[10m]) > 0
        labels:
          severity: warning
        annotations:
          summary: Hints are dropped
          description: "{{ $labels.instance }} dropped hints for {{ $labels.node }}"
          guide: docs/failures.md#hints-pile-up

      # A restart of all nodes takes two or three for each partition.
      - alert: KvstoreManyElections
        expr: sum by (job) (increase(kvstore_elections_total[30m])) / max by (job) (kvstore_ring_partitions) > 6
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Leaders change often
          description: '{{ $value | printf "%.0f" }} elections for each partition in 30 minutes'
          guide: docs/failures.md#leaders-change-often

      - alert: KvstoreModesDiffer
        expr: count by (job) (count by (job, mode) (kvstore_mode)) > 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: Nodes have different modes
          description: "replication.mode differs between nodes; kvstore status names them"
          guide: docs/failures.md#nodes-have-different-modes

      - alert: KvstoreSettingsDiffer
        expr: count by (job, name) (count by (job, name, value) (kvstore_shared_setting)) > 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: Nodes have different settings
          description: "{{ $labels.name }} differs between nodes; kvstore status names them"
          guide: docs/failures.md#nodes-have-different-settings

      - alert: KvstoreFewPartitions
        expr: max by (job) (kvstore_few_partitions) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: A node has few partitions
          description: "a node has fewer than eight partition replicas; kvstore status names it"
          guide: docs/failures.md#a-node-has-few-partitions

      - alert: KvstoreRackHoldsQuorum
        expr: max by (job) (kvstore_crowded_partitions) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: One rack holds a quorum
          description: "the loss of one rack would take the quorum of {{ $value | humanize }} partitions; kvstore cluster commit spreads them"
          guide: docs/failures.md#one-rack-holds-a-quorum

      - alert: KvstoreBackupOld
        expr: (kvstore_backup_awaited_seconds or time() - (kvstore_backup_last_success_seconds > 0)) > (kvstore_backup_max_age_seconds > 0)
        labels:
          severity: warning
        annotations:
          summary: The last backup is old
          description: "{{ $labels.instance }} has had no good backup for {{ $value | humanizeDuration }}"
          guide: docs/failures.md#the-last-backup-is-old

      - alert: KvstoreCertificateExpires
        expr: (kvstore_tls_expiry_seconds - time()) and (time() > (kvstore_tls_renewal_due_seconds > 0))
        labels:
          severity: warning
        annotations:
          summary: A certificate expires
          description: "{{ $labels.section }}.tls_cert of {{ $labels.instance }} has {{ $value | humanizeDuration }} left"
          guide: docs/failures.md#a-certificate-expires

      - alert: KvstoreClientsWait
        expr: rate(kvstore_client_wait_seconds_total[5m]) > 0.5
        for: 10m
        labels:
          severity: info
        annotations:
          summary: Clients wait for their turn
          description: 'On average {{ $value | printf "%.1f" }} clients of {{ $labels.instance }} wait for {{ $labels.for }}'
          guide: docs/failures.md#overload

      - alert: KvstoreScriptsWait
        expr: rate(kvstore_spread_scripts_total[5m]) > 10 and 2 * rate(kvstore_spread_scripts_total[5m]) > rate(kvstore_transactions_total[5m])
        for: 15m
        labels:
          severity: info
        annotations:
          summary: Scripts wait for other nodes
          description: "most scripts of {{ $labels.instance }} use keys of other primaries"
          guide: docs/failures.md#scripts-wait-for-other-nodes

      - alert: KvstoreHintsWaiting
        expr: sum by (job, node) (kvstore_hints) > 0
        for: 15m
        labels:
          severity: info
        annotations:
          summary: A node has missed writes
          description: "other nodes store {{ $value | humanize }} hints for {{ $labels.node }}"
          guide: docs/failures.md#hints-pile-up
