# Prometheus alert rules. docs/operations/monitoring.md describes how to respond to each alert.
groups:
  - name: dqlited
    rules:
      # The targets that have been identified as dqlited. A target stays in this set as long as
      # Prometheus scrapes it, however long it is down.
      - record: instance:dqlited:seen
        expr: >-
          group by (job, instance) (up)
          and on (job, instance) (last_over_time(dqlited_build_info[1h]) or last_over_time(instance:dqlited:seen[1d]))

      - alert: DqlitedNoLeader
        expr: >-
          max by (job) (dqlited_raft_is_leader) == 0
          or min by (job) (dqlited_condition{name="no_leader"}) == 1
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: Cluster {{ $labels.job }} has no leader
          description: The cluster cannot serve writes or linearizable reads. Run `dqlited status` on each server to find out why.

      - alert: DqlitedDown
        expr: up == 0 and on (job, instance) instance:dqlited:seen
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Server {{ $labels.instance }} is unreachable
          description: Prometheus cannot scrape the server. Check its log, and restart it if it has stopped.

      - alert: DqlitedNotReady
        expr: dqlited_ready == 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: Server {{ $labels.instance }} is not ready
          description: The server has no leader or is falling behind. Run `dqlited health` on it to see which check fails.

      - alert: DqlitedNoFailureTolerated
        expr: >-
          dqlited_raft_tolerated_failures == 0
          and on (job, instance) dqlited_raft_members{role="voter"} > 2
          or on (job) max by (job) (dqlited_condition{name="no_spare_voter"}) == 1
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: Cluster {{ $labels.job }} will lose its quorum if another voter fails
          description: The cluster has only just enough healthy voters. Run `dqlited cluster list` to see whether any are down or not replicating.

      - alert: DqlitedMemberBehind
        expr: dqlited_raft_member_lag_entries{role!="spare"} > 10000
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Server {{ $labels.address }} is {{ $value | humanize }} entries behind the leader
          description: A lagging server does not contribute to commits. Check its disk and its network connection.

      - alert: DqlitedDiskFull
        expr: max without (name) (dqlited_condition{name="disk_full"}) == 1
        labels:
          severity: critical
        annotations:
          summary: The disk on {{ $labels.instance }} is full
          description: The server cannot store writes. Free up space or enlarge the disk.

      - alert: DqlitedDiskNearlyFull
        expr: dqlited_condition{name="disk_nearly_full"} == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The disk on {{ $labels.instance }} is nearly full
          description: Free up space or enlarge the disk before writes start to fail.

      - alert: DqlitedDiskFillsUp
        expr: >-
          predict_linear(dqlited_disk_free_bytes[6h], 24 * 3600) < 0
          and dqlited_disk_free_bytes < 20e9
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: The disk on {{ $labels.instance }} will be full within a day
          description: At the current rate, the projected free space in 24 hours is {{ $value | humanize1024 }}B. Free up space or enlarge the disk.

      - alert: DqlitedAwaitingAdmission
        expr: dqlited_condition{name="awaiting_admission"} == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The server on {{ $labels.instance }} has lost data and does not vote yet
          description: Keep the other voters running until it has caught up.

      - alert: DqlitedDiskDamage
        expr: max without (name) (dqlited_condition{name="disk_damaged"} == 1) or increase(dqlited_disk_damage_total[1d]) > 0
        labels:
          severity: warning
        annotations:
          summary: The disk on {{ $labels.instance }} has corrupt data
          description: The server repairs the damage automatically, but corruption often precedes a disk failure. Replace the disk.

      - alert: DqlitedArchiveLags
        expr: max by (job) (dqlited_condition{name="archive_lagging"}) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The backup archive of cluster {{ $labels.job }} is lagging
          description: Recent writes have not been backed up. Run `dqlited status` to see which server is writing the archive and why it is behind.

      - alert: DqlitedArchiveFailing
        expr: dqlited_condition{name="archive_failing"} == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Server {{ $labels.instance }} cannot use the backup archive
          description: Recent writes may not have been backed up. Run `dqlited status` to see the error.

      - alert: DqlitedArchiveDamaged
        expr: max by (job) (dqlited_condition{name="archive_damaged"}) == 1
        labels:
          severity: warning
        annotations:
          summary: The backup archive of cluster {{ $labels.job }} is damaged
          description: Run `dqlited status` to see the cause and the next step.

      - alert: DqlitedArchiveVanished
        expr: max by (job) (dqlited_condition{name="archive_vanished"}) == 1
        labels:
          severity: warning
        annotations:
          summary: The backup archive of cluster {{ $labels.job }} has vanished
          description: Run `dqlited status` to see the cause and the next step.

      - alert: DqlitedArchivePredecessor
        expr: max by (job) (dqlited_condition{name="archive_predecessor"}) == 1
        labels:
          severity: warning
        annotations:
          summary: The backup archive of cluster {{ $labels.job }} lies next to that of an earlier cluster
          description: Run `dqlited status` to see the cause and the next step.

      - alert: DqlitedArchiveDiffers
        expr: max by (job) (dqlited_condition{name="archive_differs"}) == 1
        labels:
          severity: warning
        annotations:
          summary: The backup archive of cluster {{ $labels.job }} differs between its members
          description: Run `dqlited status` to see the cause and the next step.

      - alert: DqlitedArchiveUnencrypted
        expr: max by (job) (dqlited_condition{name="archive_unencrypted"}) == 1
        labels:
          severity: warning
        annotations:
          summary: The backup archive of cluster {{ $labels.job }} holds unencrypted objects
          description: Run `dqlited status` to see the cause and the next step.

      - alert: DqlitedArchivePlaintext
        expr: max by (job) (dqlited_condition{name="archive_plaintext"}) == 1
        labels:
          severity: warning
        annotations:
          summary: Cluster {{ $labels.job }} is writing its backup archive without encryption
          description: Run `dqlited status` to see the cause and the next step.

      - alert: DqlitedArchiveKeyMissing
        expr: max by (job) (dqlited_condition{name="archive_key_missing"}) == 1
        labels:
          severity: warning
        annotations:
          summary: A key file of cluster {{ $labels.job }} does not open its backup archive
          description: Run `dqlited status` to see the cause and the next step.

      - alert: DqlitedArchiveKeysDiffer
        expr: max by (job) (dqlited_condition{name="archive_keys_differ"}) == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: The members of cluster {{ $labels.job }} have different backup keys
          description: Run `dqlited status` to see the cause and the next step.

      - alert: DqlitedCertificateExpiring
        expr: dqlited_condition{name="certificate_expiring"} == 1
        labels:
          severity: warning
        annotations:
          summary: A certificate on {{ $labels.instance }} expires soon
          description: Run `dqlited status` to see which certificate is expiring, and renew it with `dqlited cert renew`.

      - alert: DqlitedCertificateExpired
        expr: dqlited_condition{name="certificate_expired"} == 1
        labels:
          severity: critical
        annotations:
          summary: A certificate on {{ $labels.instance }} has expired
          description: Clients and other servers reject the certificate. Renew it with `dqlited cert renew`.

      - alert: DqlitedCaExpiring
        expr: dqlited_condition{name="ca_expiring"} == 1
        labels:
          severity: warning
        annotations:
          summary: The CA certificate on {{ $labels.instance }} expires soon
          description: Replace the CA with `dqlited cert rotate`.

      - alert: DqlitedCaExpired
        expr: dqlited_condition{name="ca_expired"} == 1
        labels:
          severity: critical
        annotations:
          summary: The CA certificate on {{ $labels.instance }} has expired
          description: New TLS connections are failing. Replace the CA with `dqlited cert rotate`.

      - alert: DqlitedClusterSplit
        expr: max by (job) (dqlited_condition{name="cluster_split"}) == 1
        labels:
          severity: critical
        annotations:
          summary: A member of {{ $labels.job }} belongs to a different cluster
          description: Clients may write to both clusters. This happens when old servers return after `dqlited recover`, or when standalone servers are given the same --cluster. Run `dqlited status` on the servers for instructions.

      - alert: DqlitedDataLost
        expr: dqlited_condition{name="data_lost"} == 1
        labels:
          severity: critical
        annotations:
          summary: Server {{ $labels.instance }} has lost acknowledged data
          description: Run `dqlited status` on this server to see what is missing. Restore it from a backup, or accept the loss.

      - alert: DqlitedDataSetAside
        expr: dqlited_condition{name="data_set_aside"} == 1
        labels:
          severity: critical
        annotations:
          summary: Server {{ $labels.instance }} has set data aside
          description: These files may hold the only copy of some acknowledged writes. Run `dqlited status` on this server to see how to extract the data.

      - alert: DqlitedSettingsDiffer
        expr: max by (job) (dqlited_condition{name="settings_differ"}) == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: The servers in cluster {{ $labels.job }} have different settings
          description: The cluster may behave differently after a failover. Run `dqlited status` to see which settings differ.

      - alert: DqlitedSlowDisk
        expr: >-
          histogram_quantile(0.99, sum by (job, instance, le)
          (rate(dqlited_log_append_duration_seconds_bucket[5m]))) > 0.25
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The p99 disk write latency on {{ $labels.instance }} is {{ $value | humanizeDuration }}
          description: Every write waits until a majority of the voters have flushed it to disk. Check whether another program is using this disk.

      - alert: DqlitedLeaderChanges
        expr: increase(dqlited_raft_leader_changes_total[15m]) > 3
        labels:
          severity: warning
        annotations:
          summary: Cluster {{ $labels.job }} has frequent leader changes
          description: Writes stall during each leader change. The usual cause is a network that is slower than --network-latency assumes.

      - alert: DqlitedSlowWrites
        expr: >-
          histogram_quantile(0.99, sum by (job, instance, le)
          (rate(dqlited_request_duration_seconds_bucket{kind="write"}[5m]))) > 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The p99 write latency on {{ $labels.instance }} is {{ $value | humanizeDuration }}
          description: Check dqlited_request_phase_seconds_total to see whether writes are waiting for the write lock or for replication.

      - alert: DqlitedBusy
        expr: rate(dqlited_event_loop_busy_seconds_total[5m]) > 0.9
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The main thread of {{ $labels.instance }} is saturated
          description: Requests are queuing for the main thread. Run `dqlited top` to see what clients are running.

      - alert: DqlitedConnectionsExhausted
        expr: dqlited_condition{name="connections_exhausted"} == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: The server {{ $labels.instance }} refuses new clients
          description: It has reached --max-connections or its limit on open files. Run `dqlited status` to see which.

      - alert: DqlitedMemoryExhausted
        expr: dqlited_condition{name="memory_exhausted"} == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: The server {{ $labels.instance }} is close to its memory limit
          description: It delays or rejects SQL requests. Reduce the load, or restart it with a higher --memory-limit.
