# For `promtool test rules`. Each test has series that must cause an alert, and similar ones that
# must not. It compares all alerts that fire after 30 minutes.
rule_files: [../../../conf/prometheus/alerts.yml]
evaluation_interval: 5m
tests:
  - name: nodes that are down
    interval: 30s
    input_series:
      - {series: 'up{job="quoin", instance="a"}', values: 0+0x60}
      - {series: 'up{job="quoin", instance="b"}', values: 1+0x60}
      - {series: 'up{job="quoin2", instance="c"}', values: 0+0x60}
      - {series: 'up{job="other", instance="d"}', values: 0+0x60}
    promql_expr_test:
      - expr: count by (alertname, job, instance, node) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="QuoinNodeDown", job="quoin", instance="a"}', value: 1}
          - {labels: '{alertname="QuoinClusterDown", job="quoin2"}', value: 1}

  - name: a node or a cluster without a majority
    interval: 30s
    input_series:
      - {series: 'quoin_has_majority{job="quoin", instance="a"}', values: 0+0x60}
      - {series: 'quoin_has_majority{job="quoin", instance="b"}', values: 1+0x60}
      - {series: 'quoin_has_majority{job="quoin2", instance="c"}', values: 0+0x60}
      - {series: 'quoin_shard_leader{job="quoin", instance="a", shard="0"}', values: 0+0x60}
      - {series: 'quoin_shard_leader{job="quoin", instance="b", shard="0"}', values: 2+0x60}
      - {series: 'quoin_shard_leader{job="quoin2", instance="c", shard="0"}', values: 0+0x60}
    promql_expr_test:
      - expr: count by (alertname, job, instance, node) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="QuoinNodeCutOff", job="quoin", instance="a"}', value: 1}
          - {labels: '{alertname="QuoinMajorityLost", job="quoin2"}', value: 1}

  - name: shards that do not work
    interval: 30s
    input_series:
      - {series: 'quoin_has_majority{job="quoin", instance="a"}', values: 1+0x60}
      - {series: 'quoin_shard_leader{job="quoin", instance="a", shard="0"}', values: 0+0x60}
      - series: 'quoin_shard_writes_info{job="quoin", instance="a", writes="stalled"}'
        values: 1+0x60
      - {series: 'quoin_shard_writes_info{job="quoin2", instance="c", writes="ok"}', values: 1+0x60}
    promql_expr_test:
      - expr: count by (alertname, job, instance, node) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="QuoinShardWithoutLeader", job="quoin"}', value: 1}
          - {labels: '{alertname="QuoinWritesStalled", job="quoin"}', value: 1}

  - name: elections and links
    interval: 30s
    input_series:
      - series: 'quoin_shard_elections_won_total{job="quoin", instance="a", shard="0"}'
        values: 0+1x60
      - series: 'quoin_shard_elections_won_total{job="quoin2", instance="c"}'
        values: 0+0x50 5+0x9
      - {series: 'quoin_link_linked{job="quoin", instance="a", node="2"}', values: 3+0x60}
      - {series: 'quoin_link_linked{job="quoin", instance="a", node="3"}', values: 4+0x60}
    promql_expr_test:
      - expr: count by (alertname, job, instance, node) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="QuoinFrequentElections", job="quoin"}', value: 1}
          - {labels: '{alertname="QuoinLinkDown", job="quoin", instance="a", node="2"}', value: 1}

  - name: followers that are stuck, busy, idle, or receive a long snapshot
    interval: 30s
    input_series:
      - {series: 'quoin_follower_lag{job="quoin", instance="a", node="2"}', values: 9+0x60}
      - {series: 'quoin_follower_match{job="quoin", instance="a", node="2"}', values: 5+0x60}
      - {series: 'quoin_follower_lag{job="quoin", instance="a", node="3"}', values: 9+0x60}
      - {series: 'quoin_follower_match{job="quoin", instance="a", node="3"}', values: 0+1x60}
      - series: 'quoin_follower_behind_seconds{job="quoin", instance="a", node="3"}'
        values: 1+0x60
      - {series: 'quoin_follower_lag{job="quoin", instance="a", node="4"}', values: 0+0x60}
      - {series: 'quoin_follower_match{job="quoin", instance="a", node="4"}', values: 5+0x60}
      - {series: 'quoin_follower_lag{job="quoin", instance="a", node="5"}', values: 9+0x60}
      - {series: 'quoin_follower_match{job="quoin", instance="a", node="5"}', values: 0+0x60}
      - series: 'quoin_follower_state_info{job="quoin", instance="a", node="5", state="snapshot"}'
        values: 1+0x60
      - series: 'quoin_follower_behind_seconds{job="quoin", instance="a", node="5"}'
        values: 0+30x60
    promql_expr_test:
      - expr: count by (alertname, job, instance, node) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="QuoinFollowerStuck", job="quoin", node="2"}', value: 1}
          - {labels: '{alertname="QuoinFollowerBehind", job="quoin", node="5"}', value: 1}

  - name: imports
    interval: 30s
    input_series:
      - {series: 'quoin_slave_priority{job="quoin", instance="a"}', values: 0+0x60}
      - series: 'quoin_master_link_status_info{job="quoin", instance="a", master_link_status="down"}'
        values: 1+0x60
      - {series: 'quoin_slave_priority{job="quoin2", instance="c"}', values: 0+0x60}
      - series: 'quoin_master_link_status_info{job="quoin2", instance="c", master_link_status="up"}'
        values: 1+0x60
      - {series: 'quoin_slave_priority{job="quoin3", instance="d"}', values: 100+0x60}
    promql_expr_test:
      - expr: count by (alertname, job, instance, node) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="QuoinImportLinkDown", job="quoin"}', value: 1}

  - name: disk space
    interval: 30s
    input_series:
      - {series: 'quoin_writes_refused{job="quoin", instance="a"}', values: 1+0x60}
      - {series: 'quoin_writes_refused{job="quoin", instance="b"}', values: 0+0x60}
      - {series: 'quoin_sick_info{job="quoin", instance="a", sick="disk-full"}', values: 1+0x60}
      - {series: 'quoin_disk_free_bytes{job="quoin", instance="b"}', values: 14+0x60}
      - {series: 'quoin_disk_reserve_bytes{job="quoin", instance="b"}', values: 5+0x60}
      - {series: 'quoin_disk_size_bytes{job="quoin", instance="b"}', values: 100+0x60}
      - {series: 'quoin_disk_free_bytes{job="quoin", instance="c"}', values: 16+0x60}
      - {series: 'quoin_disk_reserve_bytes{job="quoin", instance="c"}', values: 5+0x60}
      - {series: 'quoin_disk_size_bytes{job="quoin", instance="c"}', values: 100+0x60}
      - {series: 'quoin_disk_free_bytes{job="quoin", instance="d"}', values: 0+0x60}
      - {series: 'quoin_disk_reserve_bytes{job="quoin", instance="d"}', values: 5+0x60}
      - {series: 'quoin_disk_size_bytes{job="quoin", instance="d"}', values: 0+0x60}
    promql_expr_test:
      - expr: count by (alertname, job, instance, node) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="QuoinDiskFull", job="quoin", instance="a"}', value: 1}
          - {labels: '{alertname="QuoinDiskLow", job="quoin", instance="b"}', value: 1}

  - name: failing disks
    interval: 30s
    input_series:
      - {series: 'quoin_sick_info{job="quoin", instance="a", sick="disk-stalled"}', values: 1+0x60}
      - {series: 'quoin_sick_info{job="quoin", instance="b", sick="none"}', values: 1+0x60}
      - {series: 'quoin_flush_errors_total{job="quoin", instance="a"}', values: 0+0x55 1+0x4}
      - {series: 'quoin_store_read_errors_total{job="quoin", instance="a"}', values: 0+0x60}
      - {series: 'quoin_flush_errors_total{job="quoin", instance="b"}', values: 7+0x60}
      - {series: 'quoin_store_read_errors_total{job="quoin", instance="b"}', values: 7+0x60}
      - series: 'quoin_wal_sync_duration_seconds_bucket{job="quoin", instance="a", le="0.1"}'
        values: 0+80x60
      - series: 'quoin_wal_sync_duration_seconds_bucket{job="quoin", instance="a", le="1"}'
        values: 0+100x60
      - series: 'quoin_wal_sync_duration_seconds_bucket{job="quoin", instance="a", le="+Inf"}'
        values: 0+100x60
      - series: 'quoin_wal_sync_duration_seconds_bucket{job="quoin", instance="b", le="0.1"}'
        values: 0+95x60
      - series: 'quoin_wal_sync_duration_seconds_bucket{job="quoin", instance="b", le="1"}'
        values: 0+100x60
      - series: 'quoin_wal_sync_duration_seconds_bucket{job="quoin", instance="b", le="+Inf"}'
        values: 0+100x60
    promql_expr_test:
      - expr: count by (alertname, job, instance, node) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="QuoinNodeSick", job="quoin", instance="a"}', value: 1}
          - {labels: '{alertname="QuoinStorageErrors", job="quoin", instance="a"}', value: 1}
          - {labels: '{alertname="QuoinSlowSyncs", job="quoin", instance="a"}', value: 1}

  - name: limits, of which a cache may reach maxdata
    interval: 30s
    input_series:
      - {series: 'quoin_data_size_bytes{job="quoin", instance="a"}', values: 95+0x60}
      - {series: 'quoin_maxdata_bytes{job="quoin", instance="a"}', values: 100+0x60}
      - series: 'quoin_maxmemory_policy_info{job="quoin", instance="a", maxmemory_policy="noeviction"}'
        values: 1+0x60
      - {series: 'quoin_data_size_bytes{job="quoin", instance="b"}', values: 95+0x60}
      - {series: 'quoin_maxdata_bytes{job="quoin", instance="b"}', values: 0+0x60}
      - series: 'quoin_maxmemory_policy_info{job="quoin", instance="b", maxmemory_policy="noeviction"}'
        values: 1+0x60
      - {series: 'quoin_data_size_bytes{job="quoin", instance="c"}', values: 95+0x60}
      - {series: 'quoin_maxdata_bytes{job="quoin", instance="c"}', values: 100+0x60}
      - series: 'quoin_maxmemory_policy_info{job="quoin", instance="c", maxmemory_policy="allkeys-lru"}'
        values: 1+0x60
      - {series: 'quoin_connected_clients{job="quoin", instance="a"}', values: 95+0x60}
      - {series: 'quoin_maxclients{job="quoin", instance="a"}', values: 100+0x60}
      - {series: 'quoin_connected_clients{job="quoin", instance="b"}', values: 85+0x60}
      - {series: 'quoin_maxclients{job="quoin", instance="b"}', values: 100+0x60}
    promql_expr_test:
      - expr: count by (alertname, job, instance, node) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="QuoinDataNearLimit", job="quoin", instance="a"}', value: 1}
          - {labels: '{alertname="QuoinClientsNearLimit", job="quoin", instance="a"}', value: 1}

  - name: a queue with an old message, and one that is consumed
    interval: 30s
    input_series:
      - {series: 'quoin_queue_oldest_age_seconds{job="quoin", instance="a", queue="old"}', values: 3000+30x60}
      - {series: 'quoin_queue_oldest_age_seconds{job="quoin", instance="a", queue="new"}', values: 3000+0x60}
    promql_expr_test:
      - expr: count by (alertname, job, queue) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="QuoinQueueStuck", job="quoin", queue="old"}', value: 1}

  - name: saves and the archive
    interval: 30s
    input_series:
      - series: 'quoin_rdb_last_bgsave_status_info{job="quoin", instance="a", rdb_last_bgsave_status="err"}'
        values: 1+0x60
      - series: 'quoin_rdb_last_bgsave_status_info{job="quoin", instance="b", rdb_last_bgsave_status="ok"}'
        values: 1+0x60
      - series: 'quoin_archive_state_info{job="quoin", instance="a", archive_state="failing"}'
        values: 1+0x60
      - series: 'quoin_archive_state_info{job="quoin", instance="b", archive_state="off"}'
        values: 1+0x60
    promql_expr_test:
      - expr: count by (alertname, job, instance, node) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="QuoinSaveFailed", job="quoin", instance="a"}', value: 1}
          - {labels: '{alertname="QuoinArchiveFailing", job="quoin", instance="a"}', value: 1}

  - name: findings of each severity, and one with a rule of its own
    interval: 5m
    input_series:
      - {series: 'quoin_finding_severity{job="quoin", code="loading"}', values: 2+0x330}
      - {series: 'quoin_finding_severity{job="quoin", code="backup-overdue"}', values: 1+0x330}
      - {series: 'quoin_finding_severity{job="quoin", code="node-sick"}', values: 1+0x330}
      - {series: 'quoin_finding_severity{job="quoin", code="few-voters"}', values: 0+0x330}
    promql_expr_test:
      - expr: count by (alertname, code) (ALERTS{alertstate="firing"})
        eval_time: 25h
        exp_samples:
          - {labels: '{alertname="QuoinCriticalFinding", code="loading"}', value: 1}
          - {labels: '{alertname="QuoinFinding", code="backup-overdue"}', value: 1}
          - {labels: '{alertname="QuoinNote", code="few-voters"}', value: 1}
