# Cases for deploy/alerts.yml, which `make test-alerts` gives to promtool. Each alert fires in one of them.
rule_files: [../../../deploy/alerts.yml]
tests:
  - name: a healthy cluster
    interval: 1m
    input_series:
      - {series: 'up{job="kvstore", instance="n1"}', values: 1+0x20}
      - {series: 'kvstore_ready{job="kvstore", instance="n1"}', values: 1+0x20}
      - {series: 'kvstore_nodes{job="kvstore", instance="n1", state="alive"}', values: 3+0x20}
      - {series: 'kvstore_nodes{job="kvstore", instance="n1", state="dead"}', values: 0+0x20}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 20m, exp_samples: []}

  - name: one node is down, and then all are
    interval: 1m
    input_series:
      - {series: 'up{job="kvstore", instance="n1"}', values: 1+0x9 0+0x10}
      - {series: 'up{job="kvstore", instance="n2"}', values: 1+0x1 0+0x18}
    promql_expr_test:
      - expr: &firing count by (alertname, job, severity) (ALERTS{alertstate="firing"})
        eval_time: 9m
        exp_samples:
          - {labels: '{alertname="KvstoreNodeSilent", job="kvstore", severity="warning"}', value: 1}
      - expr: *firing
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="KvstoreNodeSilent", job="kvstore", severity="warning"}', value: 2}
          - {labels: '{alertname="KvstoreAllDown", job="kvstore", severity="critical"}', value: 1}

  - name: the targets of one cluster vanish, and those of another stay
    interval: 1m
    input_series:
      - {series: 'up{job="kvstore-a", instance="n1"}', values: 1+0x4 stale}
      - {series: 'up{job="kvstore-b", instance="n1"}', values: 1+0x20}
    promql_expr_test:
      - expr: *firing
        eval_time: 7m
        exp_samples:
          - {labels: '{alertname="KvstoreAllDown", job="kvstore-a", severity="critical"}', value: 1}

  - name: Prometheus has never seen a node
    interval: 1m
    input_series:
      - {series: 'up{job="other", instance="n1"}', values: 1+0x5}
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="KvstoreAllDown", severity="critical"}', value: 1}

  - name: a node loses the two others, is short of memory, and has a full cache
    interval: 1m
    input_series:
      - {series: 'up{job="kvstore", instance="n1"}', values: 1+0x20}
      - {series: 'kvstore_nodes{job="kvstore", instance="n1", state="alive"}', values: 1+0x20}
      - {series: 'kvstore_nodes{job="kvstore", instance="n1", state="dead"}', values: 2+0x20}
      - {series: 'kvstore_voters{job="kvstore", instance="n1", state="alive"}', values: 1+0x20}
      - {series: 'kvstore_voters{job="kvstore", instance="n1", state="dead"}', values: 2+0x20}
      - {series: 'kvstore_memory_short{job="kvstore", instance="n1"}', values: 1+0x20}
      - {series: 'kvstore_cache_overflowing{job="kvstore", instance="n1"}', values: 1+0x20}
      - {series: 'kvstore_cache_full{job="kvstore", instance="n1"}', values: 1+0x20}
    promql_expr_test:
      - expr: *firing
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="KvstoreMajorityLost", job="kvstore", severity="critical"}', value: 1}
          - {labels: '{alertname="KvstoreNodeDead", job="kvstore", severity="warning"}', value: 1}
          - {labels: '{alertname="KvstoreMemoryShort", job="kvstore", severity="warning"}', value: 1}
          - {labels: '{alertname="KvstoreCacheBacklog", job="kvstore", severity="warning"}', value: 1}
          - {labels: '{alertname="KvstoreCacheFull", job="kvstore", severity="critical"}', value: 1}

  - name: of three nodes, one has an old backup, one has none, and one has no limit
    interval: 1m
    input_series:
      - {series: 'up{job="kvstore", instance="n1"}', values: 1+0x20}
      - {series: 'kvstore_ready{job="kvstore", instance="n1"}', values: 1+0x20}
      - {series: 'kvstore_nodes{job="kvstore", instance="n1", state="alive"}', values: 3+0x20}
      - {series: 'kvstore_backup_last_success_seconds{job="kvstore", instance="n1"}', values: 60+0x20}
      - {series: 'kvstore_backup_last_success_seconds{job="kvstore", instance="n2"}', values: 0+0x20}
      - {series: 'kvstore_backup_last_success_seconds{job="kvstore", instance="n3"}', values: 60+0x20}
      - {series: 'kvstore_backup_max_age_seconds{job="kvstore", instance="n1"}', values: 600+0x20}
      - {series: 'kvstore_backup_max_age_seconds{job="kvstore", instance="n2"}', values: 600+0x20}
      - {series: 'kvstore_backup_max_age_seconds{job="kvstore", instance="n3"}', values: 0+0x20}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 10m, exp_samples: []}
      - expr: *firing
        eval_time: 12m
        exp_samples:
          - {labels: '{alertname="KvstoreBackupOld", job="kvstore", severity="warning"}', value: 1}

  - name: the schedule of one node has never succeeded, and the other has no schedule
    interval: 1m
    input_series:
      - {series: 'up{job="kvstore", instance="n1"}', values: 1+0x20}
      - {series: 'kvstore_ready{job="kvstore", instance="n1"}', values: 1+0x20}
      - {series: 'kvstore_nodes{job="kvstore", instance="n1", state="alive"}', values: 3+0x20}
      - {series: 'kvstore_backup_awaited_seconds{job="kvstore", instance="n1"}', values: 0+60x20}
      - {series: 'kvstore_backup_awaited_seconds{job="kvstore", instance="n2"}', values: 0+0x20}
      - {series: 'kvstore_backup_last_success_seconds{job="kvstore", instance="n1"}', values: 0+0x20}
      - {series: 'kvstore_backup_max_age_seconds{job="kvstore", instance="n1"}', values: 600+0x20}
      - {series: 'kvstore_backup_max_age_seconds{job="kvstore", instance="n2"}', values: 600+0x20}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 10m, exp_samples: []}
      - expr: *firing
        eval_time: 12m
        exp_samples:
          - {labels: '{alertname="KvstoreBackupOld", job="kvstore", severity="warning"}', value: 1}

  - name: one certificate is not renewed in time, and one port has none
    interval: 1m
    input_series:
      - {series: 'up{job="kvstore", instance="n1"}', values: 1+0x20}
      - {series: 'kvstore_ready{job="kvstore", instance="n1"}', values: 1+0x20}
      - {series: 'kvstore_nodes{job="kvstore", instance="n1", state="alive"}', values: 3+0x20}
      - {series: 'kvstore_tls_expiry_seconds{job="kvstore", instance="n1", section="server"}', values: 900+0x20}
      - {series: 'kvstore_tls_renewal_due_seconds{job="kvstore", instance="n1", section="server"}', values: 660+0x20}
      - {series: 'kvstore_tls_expiry_seconds{job="kvstore", instance="n1", section="admin"}', values: 0+0x20}
      - {series: 'kvstore_tls_renewal_due_seconds{job="kvstore", instance="n1", section="admin"}', values: 0+0x20}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 10m, exp_samples: []}
      - expr: *firing
        eval_time: 18m
        exp_samples:
          - {labels: '{alertname="KvstoreCertificateExpires", job="kvstore", severity="warning"}', value: 1}

  - name: one data centre falls behind
    interval: 1m
    input_series:
      - {series: 'up{job="kvstore", instance="n1"}', values: 1+0x20}
      - {series: 'kvstore_datacenter_lag_seconds{job="kvstore", instance="n1", datacenter="east"}', values: 0.4+0x20}
      - {series: 'kvstore_datacenter_lag_seconds{job="kvstore", instance="n1", datacenter="west"}', values: 0+60x20}
    promql_expr_test:
      - expr: count by (alertname, datacenter) (ALERTS{alertstate="firing"})
        eval_time: 9m
        exp_samples:
          - {labels: '{alertname="KvstoreDatacenterBehind", datacenter="west"}', value: 1}

  - name: two nodes find a third one ill
    interval: 1m
    input_series:
      - {series: 'up{job="kvstore", instance="n1"}', values: 1+0x20}
      - {series: 'kvstore_node_ill{job="kvstore", instance="n1", node="n3", cause="link"}', values: 1+0x20}
      - {series: 'kvstore_node_ill{job="kvstore", instance="n2", node="n3", cause="link"}', values: 1+0x20}
    promql_expr_test:
      - expr: count by (alertname, node, cause) (ALERTS{alertstate="firing"})
        eval_time: 9m
        exp_samples:
          - {labels: '{alertname="KvstoreNodeIll", node="n3", cause="link"}', value: 1}

  - name: a node is being filled, another cluster has one that waits to stop, and a third has a crowded rack
    interval: 1m
    input_series:
      - {series: 'up{job="kvstore-a", instance="n1"}', values: 1+0x20}
      - {series: 'kvstore_partitions_lacking{job="kvstore-a", instance="n1"}', values: 256-1x20}
      - {series: 'kvstore_stop_waiting{job="kvstore-a", instance="n1"}', values: 0+0x20}
      - {series: 'kvstore_partitions_lacking{job="kvstore-b", instance="n1"}', values: 0+0x20}
      - {series: 'kvstore_stop_waiting{job="kvstore-b", instance="n1"}', values: 1+0x20}
      - {series: 'kvstore_partitions_underreplicated{job="kvstore-c", instance="n1"}', values: 1+0x20}
      - {series: 'kvstore_crowded_partitions{job="kvstore-c", instance="n1"}', values: 64+0x20}
    promql_expr_test:
      - expr: *firing
        eval_time: 16m
        exp_samples:
          - {labels: '{alertname="KvstoreNoSpareNode", job="kvstore-a", severity="warning"}', value: 1}
          - {labels: '{alertname="KvstoreNoSpareNode", job="kvstore-b", severity="warning"}', value: 1}
          - {labels: '{alertname="KvstoreFewReplicas", job="kvstore-c", severity="warning"}', value: 1}
          - {labels: '{alertname="KvstoreRackHoldsQuorum", job="kvstore-c", severity="warning"}', value: 1}

  - name: a background job keeps failing
    interval: 1m
    input_series:
      - {series: 'up{job="kvstore", instance="n1"}', values: 1+0x20}
      - {series: 'kvstore_jobs_failing{job="kvstore", instance="n1"}', values: 1+0x20}
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="KvstoreJobFailing", job="kvstore", severity="warning"}', value: 1}

  - name: one of two nodes is not ready, has a wrong clock, and fails requests
    interval: 1m
    input_series:
      - {series: 'up{job="kvstore", instance="n1"}', values: 1+0x30}
      - {series: 'kvstore_ready{job="kvstore", instance="n1"}', values: 0+0x30}
      - {series: 'kvstore_ready{job="kvstore", instance="n2"}', values: 1+0x30}
      - {series: 'kvstore_clocks_ahead_total{job="kvstore", instance="n1"}', values: 0+60x30}
      - {series: 'kvstore_clocks_ahead_total{job="kvstore", instance="n2"}', values: 7+0x30}
      - {series: 'kvstore_requests_noquorum_total{job="kvstore", instance="n1"}', values: 0+60x30}
      - {series: 'kvstore_requests_noquorum_total{job="kvstore", instance="n2"}', values: 7+0x30}
      - {series: 'kvstore_requests_timeout_total{job="kvstore", instance="n1"}', values: 0+60x30}
      - {series: 'kvstore_requests_timeout_total{job="kvstore", instance="n2"}', values: 7+0x30}
      - {series: 'kvstore_connections_rejected_total{job="kvstore", instance="n1"}', values: 0+60x30}
      - {series: 'kvstore_connections_rejected_total{job="kvstore", instance="n2"}', values: 7+0x30}
      - {series: 'kvstore_requests_overloaded_total{job="kvstore", instance="n1"}', values: 0+60x30}
      - {series: 'kvstore_requests_overloaded_total{job="kvstore", instance="n2"}', values: 7+0x30}
    promql_expr_test:
      - expr: *firing
        eval_time: 25m
        exp_samples:
          - {labels: '{alertname="KvstoreNotReady", job="kvstore", severity="critical"}', value: 1}
          - {labels: '{alertname="KvstoreClockWrong", job="kvstore", severity="critical"}', value: 1}
          - {labels: '{alertname="KvstoreNoQuorum", job="kvstore", severity="critical"}', value: 1}
          - {labels: '{alertname="KvstoreTimeouts", job="kvstore", severity="warning"}', value: 1}
          - {labels: '{alertname="KvstoreMaxClients", job="kvstore", severity="critical"}', value: 1}
          - {labels: '{alertname="KvstoreOverloaded", job="kvstore", severity="warning"}', value: 1}

  - name: one of two nodes has a full, slow and damaged disk, and lacks processor time
    interval: 1m
    input_series:
      - {series: 'up{job="kvstore", instance="n1"}', values: 1+0x30}
      - {series: 'kvstore_disk_free_bytes{job="kvstore", instance="n1"}', values: 10+0x30}
      - {series: 'kvstore_disk_free_bytes{job="kvstore", instance="n2"}', values: 900+0x30}
      - {series: 'kvstore_disk_stored_bytes{job="kvstore", instance="n1"}', values: 100+0x30}
      - {series: 'kvstore_disk_stored_bytes{job="kvstore", instance="n2"}', values: 100+0x30}
      - {series: 'kvstore_disk_slow{job="kvstore", instance="n1"}', values: 1+0x30}
      - {series: 'kvstore_disk_slow{job="kvstore", instance="n2"}', values: 0+0x30}
      - {series: 'kvstore_strained{job="kvstore", instance="n1"}', values: 1+0x30}
      - {series: 'kvstore_strained{job="kvstore", instance="n2"}', values: 0+0x30}
      - {series: 'kvstore_storage_damage_found_total{job="kvstore", instance="n1"}', values: 0+0x9 1+0x20}
      - {series: 'kvstore_storage_damage_found_total{job="kvstore", instance="n2"}', values: 0+0x30}
    promql_expr_test:
      - expr: *firing
        eval_time: 25m
        exp_samples:
          - {labels: '{alertname="KvstoreDiskLow", job="kvstore", severity="warning"}', value: 1}
          - {labels: '{alertname="KvstoreDiskSlow", job="kvstore", severity="warning"}', value: 1}
          - {labels: '{alertname="KvstoreStrained", job="kvstore", severity="warning"}', value: 1}
          - {labels: '{alertname="KvstoreDamage", job="kvstore", severity="warning"}', value: 1}

  - name: two nodes disagree about a third one, whose hints pile up and whose removal is overdue
    interval: 1m
    input_series:
      - {series: 'up{job="kvstore", instance="n1"}', values: 1+0x30}
      - {series: 'kvstore_nodes{job="kvstore", instance="n1", state="alive"}', values: 2+0x30}
      - {series: 'kvstore_nodes{job="kvstore", instance="n2", state="alive"}', values: 3+0x30}
      - {series: 'kvstore_nodes{job="kvstore", instance="n1", state="suspect"}', values: 1+0x30}
      - {series: 'kvstore_nodes{job="kvstore", instance="n2", state="suspect"}', values: 0+0x30}
      - {series: 'kvstore_removal_overdue_nodes{job="kvstore", instance="n1"}', values: 1+0x30}
      - {series: 'kvstore_removal_overdue_nodes{job="kvstore", instance="n2"}', values: 0+0x30}
      - {series: 'kvstore_hints{job="kvstore", instance="n1", node="n3"}', values: 0+60x30}
      - {series: 'kvstore_hints{job="kvstore", instance="n2", node="n3"}', values: 0+0x30}
      - {series: 'kvstore_hints_dropped_total{job="kvstore", instance="n1", node="n3"}', values: 0+60x30}
      - {series: 'kvstore_hints_dropped_total{job="kvstore", instance="n2", node="n3"}', values: 7+0x30}
    promql_expr_test:
      - expr: *firing
        eval_time: 25m
        exp_samples:
          - {labels: '{alertname="KvstoreLinkCut", job="kvstore", severity="warning"}', value: 1}
          - {labels: '{alertname="KvstoreNodeSuspect", job="kvstore", severity="warning"}', value: 1}
          - {labels: '{alertname="KvstoreNotRemoved", job="kvstore", severity="warning"}', value: 1}
          - {labels: '{alertname="KvstoreHintsWaiting", job="kvstore", severity="info"}', value: 1}
          - {labels: '{alertname="KvstoreHintsDropped", job="kvstore", severity="warning"}', value: 1}

  - name: two nodes have different modes and settings, and one has few partitions, waiting clients and spread scripts
    interval: 1m
    input_series:
      - {series: 'up{job="kvstore", instance="n1"}', values: 1+0x30}
      - {series: 'kvstore_mode{job="kvstore", instance="n1", mode="strict"}', values: 1+0x30}
      - {series: 'kvstore_mode{job="kvstore", instance="n2", mode="sloppy"}', values: 1+0x30}
      - {series: 'kvstore_shared_setting{job="kvstore", instance="n1", name="cache.policy", value="noeviction"}', values: 1+0x30}
      - {series: 'kvstore_shared_setting{job="kvstore", instance="n2", name="cache.policy", value="allkeys-lru"}', values: 1+0x30}
      - {series: 'kvstore_few_partitions{job="kvstore", instance="n1"}', values: 1+0x30}
      - {series: 'kvstore_few_partitions{job="kvstore", instance="n2"}', values: 0+0x30}
      - {series: 'kvstore_client_wait_seconds_total{job="kvstore", instance="n1", for="admission"}', values: 0+60x30}
      - {series: 'kvstore_client_wait_seconds_total{job="kvstore", instance="n2", for="admission"}', values: 0+6x30}
      - {series: 'kvstore_spread_scripts_total{job="kvstore", instance="n1"}', values: 0+1200x30}
      - {series: 'kvstore_spread_scripts_total{job="kvstore", instance="n2"}', values: 0+1200x30}
      - {series: 'kvstore_transactions_total{job="kvstore", instance="n1"}', values: 0+1500x30}
      - {series: 'kvstore_transactions_total{job="kvstore", instance="n2"}', values: 0+9000x30}
    promql_expr_test:
      - expr: *firing
        eval_time: 25m
        exp_samples:
          - {labels: '{alertname="KvstoreModesDiffer", job="kvstore", severity="warning"}', value: 1}
          - {labels: '{alertname="KvstoreSettingsDiffer", job="kvstore", severity="warning"}', value: 1}
          - {labels: '{alertname="KvstoreFewPartitions", job="kvstore", severity="warning"}', value: 1}
          - {labels: '{alertname="KvstoreClientsWait", job="kvstore", severity="info"}', value: 1}
          - {labels: '{alertname="KvstoreScriptsWait", job="kvstore", severity="info"}', value: 1}

  - name: the keys of one node outgrow its memory
    interval: 1m
    input_series:
      - {series: 'up{job="kvstore", instance="n1"}', values: 1+0x70}
      - {series: 'kvstore_storage_levels_over_memory{job="kvstore", instance="n1"}', values: 1.2+0x70}
      - {series: 'kvstore_storage_levels_over_memory{job="kvstore", instance="n2"}', values: 0.9+0x70}
    promql_expr_test:
      - {expr: *firing, eval_time: 55m, exp_samples: []}
      - expr: *firing
        eval_time: 65m
        exp_samples:
          - {labels: '{alertname="KvstoreKeysOutgrowMemory", job="kvstore", severity="warning"}', value: 1}

  - name: all nodes restart, and later one stalls again and again
    interval: 1m
    input_series:
      - {series: 'up{job="kvstore", instance="n1"}', values: 1+0x70}
      - {series: 'kvstore_ring_partitions{job="kvstore", instance="n1"}', values: 8+0x70}
      - {series: 'kvstore_elections_total{job="kvstore", instance="n1"}', values: 0+4x6 24+0x33 24+3x30}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: []}
      - expr: *firing
        eval_time: 70m
        exp_samples:
          - {labels: '{alertname="KvstoreManyElections", job="kvstore", severity="warning"}', value: 1}
