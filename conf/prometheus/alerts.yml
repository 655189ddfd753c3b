# Alert rules for Prometheus. Each cluster is one job, whose name begins with "quoin".
# Severity critical: clients are affected now. Severity warning: act soon.

groups:
  - name: quoin-cluster
    rules:
      - alert: QuoinClusterDown
        expr: max by (job) (up{job=~"quoin.*"}) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No node of {{ $labels.job }} can be scraped."
          description: >
            Start the nodes. If they run, check /ready, http-port and the login of Prometheus.

      - alert: QuoinNodeDown
        expr: up{job=~"quoin.*"} == 0 and on (job) up == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot be scraped."
          description: Start the node. If its disk is lost, replace it (recovery.md).

      - alert: QuoinMajorityLost
        expr: max by (job) (quoin_has_majority) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "No scraped node of {{ $labels.job }} has contact to a majority."
          description: Start the missing nodes or repair the network. Otherwise see recovery.md.

      - alert: QuoinNodeCutOff
        expr: quoin_has_majority == 0 and on (job) quoin_has_majority == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has no contact to the majority."
          description: Repair its network. Its clients can use the other nodes.

      - alert: QuoinShardWithoutLeader
        expr: >
          count by (job) (max by (job, shard) (quoin_shard_leader) == 0)
          and on (job) quoin_has_majority == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "Shards of {{ $labels.job }} without a leader: {{ $value }}."
          description: Run quoin-admin status, and read the logs of the nodes.

      - alert: QuoinWritesStalled
        expr: count by (job) (quoin_shard_writes_info{writes="stalled"})
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "Writes to {{ $labels.job }} make no progress."
          description: The error of a write names the cause, such as stalled disks (failures.md).

      - alert: QuoinFrequentElections
        expr: >
          max by (job) (sum by (job, shard) (increase(quoin_shard_elections_won_total[15m]))) > 10
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The leaders of {{ $labels.job }} change often."
          description: Look for an overloaded disk, processor or network.

      - alert: QuoinLinkDown
        expr: quoin_link_linked < 4
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} lacks connections to node {{ $labels.node }}."
          description: INFO raft shows the last error of the link.

  - name: quoin-replication
    rules:
      # A follower receives no entries during a snapshot. QuoinFollowerBehind reports long ones.
      - alert: QuoinFollowerStuck
        expr: >
          count by (job, node) (
            quoin_follower_lag > 0 and changes(quoin_follower_match[1m]) == 0
            unless ignoring (state) quoin_follower_state_info{state="snapshot"})
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.node }} of {{ $labels.job }} stores no new log entries."
          description: Check its disk and its network. The cluster tolerates one failure less.

      - alert: QuoinFollowerBehind
        expr: max by (job, node) (quoin_follower_behind_seconds) > 60
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.node }} of {{ $labels.job }} does not catch up."
          description: Its disk or its network is too slow for the writes or for a snapshot.

      # The priority is 0 only after REPLICAOF.
      - alert: QuoinImportLinkDown
        expr: >
          count by (job) (quoin_slave_priority == 0)
          unless on (job) quoin_master_link_status_info{master_link_status="up"}
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} does not follow the master of REPLICAOF."
          description: INFO replication shows the state of the link (migration.md).

  - name: quoin-node
    rules:
      - alert: QuoinDiskFull
        expr: quoin_writes_refused == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} is full."
          description: Free space or enlarge the disk. The node then recovers by itself.

      - alert: QuoinDiskLow
        expr: quoin_disk_free_bytes - quoin_disk_reserve_bytes < 0.1 * (quoin_disk_size_bytes > 0)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} can use less than a tenth of its disk for new data."
          description: Free space or enlarge the disk.

      - alert: QuoinNodeSick
        expr: quoin_sick_info{sick!~"none|disk-reserve|disk-full"}
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is sick: {{ $labels.sick }}."
          description: The log of the node has the cause (failures.md).

      - alert: QuoinStorageErrors
        expr: >
          increase(quoin_flush_errors_total[10m]) + increase(quoin_store_read_errors_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has failed to read or write LevelDB."
          description: The log of the node has the error. Check the disk (durability.md).

      - alert: QuoinSlowSyncs
        expr: histogram_quantile(0.9, rate(quoin_wal_sync_duration_seconds_bucket[5m])) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A tenth of the syncs of {{ $labels.instance }} take more than 250 ms."
          description: The disk is overloaded or failing.

      - alert: QuoinDataNearLimit
        expr: >
          quoin_data_size_bytes > 0.9 * (quoin_maxdata_bytes > 0)
          and on (job, instance) quoin_maxmemory_policy_info{maxmemory_policy="noeviction"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The data of {{ $labels.instance }} exceed 90 % of maxdata."
          description: Raise maxdata or delete keys, before writes are refused (memory.md).

      - alert: QuoinClientsNearLimit
        expr: quoin_connected_clients > 0.9 * quoin_maxclients
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The clients of {{ $labels.instance }} exceed 90 % of maxclients."
          description: Raise maxclients, or find leaked connections with CLIENT LIST.

  - name: quoin-queues
    rules:
      # Only the leader reports the queues. This also fires for a dead letter that nobody examines.
      - alert: QuoinQueueStuck
        expr: max by (job, queue) (quoin_queue_oldest_age_seconds) > 3600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A message has been in the queue {{ $labels.queue }} for more than an hour."
          description: Check the consumers, and look at the message on the web page (sqs.md).

  - name: quoin-backups
    rules:
      - alert: QuoinSaveFailed
        expr: quoin_rdb_last_bgsave_status_info{rdb_last_bgsave_status="err"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has failed to write its RDB file."
          description: The log of the node has the error (saving.md).

      - alert: QuoinArchiveFailing
        expr: quoin_archive_state_info{archive_state="failing"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot write its archive."
          description: Backups and the change stream lose old changes. Check the disk (changes.md).

  # The findings of OBSERVE HEALTH (observe.md), except for those with a rule of their own above.
  - name: quoin-findings
    rules:
      - alert: QuoinCriticalFinding
        expr: >
          max by (job, code) (quoin_finding_severity{
            code!~"no-majority|no-leader|writes-stalled|disk-full"}) == 2
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} has the problem {{ $labels.code }}."
          description: quoin-admin status names the node and the remedy.

      - alert: QuoinFinding
        expr: >
          max by (job, code) (quoin_finding_severity{
            code!~"disk-full|node-down|node-sick|save-failed|archive-failing"}) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} has the problem {{ $labels.code }}."
          description: quoin-admin status names the node and the remedy.

      - alert: QuoinNote
        expr: max by (job, code) (quoin_finding_severity) == 0
        for: 1d
        labels: {severity: info}
        annotations:
          summary: "{{ $labels.job }} runs with the risk {{ $labels.code }}."
          description: quoin-admin status explains it. Silence this alert if you have chosen it.
