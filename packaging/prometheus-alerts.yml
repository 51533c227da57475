# Prometheus alert rules. docs/monitoring.md describes how to respond to each alert.
# Some rules also read an older metric, to support servers before 0.3.0, which lack
# dqlited_condition.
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
          summary: The cluster {{ $labels.job }} has no leader
          description: Neither reads nor writes are answered. `dqlited status` on each server says why there is no leader.

      - alert: DqlitedDown
        expr: up == 0 and on (job, instance) instance:dqlited:seen
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: The server {{ $labels.instance }} does not answer
          description: Look at its log, and start it again.

      - alert: DqlitedNotReady
        expr: dqlited_ready == 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: The server {{ $labels.instance }} is not ready
          description: It knows no leader, or it does not keep up. `dqlited health` on this server names the reason.

      - alert: DqlitedNoFailureTolerated
        expr: >-
          dqlited_raft_tolerated_failures == 0
          and on (job, instance) dqlited_raft_members{role="voter"} > 2
          or on (job) max by (job) (dqlited_condition{name="no_spare_voter"}) == 1
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: The next failure stops the cluster {{ $labels.job }}
          description: Too many voters are gone or do not follow. `dqlited cluster list` shows which.

      - alert: DqlitedMemberBehind
        expr: dqlited_raft_member_lag_entries{role!="spare"} > 10000
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The server {{ $labels.address }} is {{ $value | humanize }} entries behind its leader
          description: It does not help to commit writes. Check its disk and its network.

      - alert: DqlitedDiskFull
        expr: dqlited_disk_full == 1 or max without (name) (dqlited_condition{name="disk_full"}) == 1
        labels:
          severity: critical
        annotations:
          summary: The disk of {{ $labels.instance }} is full
          description: The server takes no writes until there is space.

      - alert: DqlitedDiskNearlyFull
        expr: dqlited_condition{name="disk_nearly_full"} == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The disk of {{ $labels.instance }} is nearly full
          description: Free space, or enlarge the disk, before writes fail.

      - alert: DqlitedDiskFillsUp
        expr: >-
          predict_linear(dqlited_disk_free_bytes[6h], 24 * 3600) < 0
          and dqlited_disk_free_bytes < 20e9
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: The disk of {{ $labels.instance }} will be full within a day
          description: '{{ $value | humanize1024 }}B are left in a day if it goes on like this.'

      - alert: DqlitedDiskDamage
        expr: max without (name) (dqlited_condition{name="disk_damaged"} == 1) or increase(dqlited_disk_damage_total[1d]) > 0
        labels:
          severity: warning
        annotations:
          summary: The disk of {{ $labels.instance }} has damaged files
          description: The server repairs them while it runs. But such a disk often fails soon, so replace it.

      - alert: DqlitedArchiveLags
        expr: max by (job) (dqlited_archive_lags or dqlited_condition{name="archive_lagging"}) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The archive of the cluster {{ $labels.job }} lags behind
          description: The newest writes are not in it. `dqlited status` says which server writes it, and why it cannot.

      - alert: DqlitedArchiveFailing
        expr: dqlited_condition{name="archive_failing"} == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The server {{ $labels.instance }} cannot use the archive
          description: The newest writes may not be backed up. `dqlited status` names the error.

      - alert: DqlitedCertificateExpiring
        expr: dqlited_condition{name="certificate_expiring"} == 1
        labels:
          severity: warning
        annotations:
          summary: A certificate of {{ $labels.instance }} expires soon
          description: Renew it with `dqlited cert renew`. `dqlited status` says which one it is.

      - alert: DqlitedCertificateExpired
        expr: dqlited_condition{name="certificate_expired"} == 1
        labels:
          severity: critical
        annotations:
          summary: A certificate of {{ $labels.instance }} has expired
          description: Clients and servers refuse it. Renew it with `dqlited cert renew`.

      - alert: DqlitedCaExpiring
        expr: dqlited_condition{name="ca_expiring"} == 1
        labels:
          severity: warning
        annotations:
          summary: The CA of {{ $labels.instance }} expires soon
          description: Replace it with `dqlited cert rotate`.

      - alert: DqlitedCaExpired
        expr: dqlited_condition{name="ca_expired"} == 1
        labels:
          severity: critical
        annotations:
          summary: The CA of {{ $labels.instance }} has expired
          description: Clients and servers refuse each other. Replace it with `dqlited cert rotate`.

      - alert: DqlitedClusterSplit
        expr: max by (job) (dqlited_condition{name="cluster_split"}) == 1
        labels:
          severity: critical
        annotations:
          summary: A member of {{ $labels.job }} belongs to a different cluster
          description: Clients may write to both clusters. This happens when old servers return after `dqlited recover`. `dqlited status` on them says what to do.

      - alert: DqlitedDataSetAside
        expr: dqlited_condition{name="data_set_aside"} == 1
        labels:
          severity: critical
        annotations:
          summary: The server {{ $labels.instance }} has set data aside
          description: It may be the only copy of acknowledged writes. `dqlited status` on this server says how to read it.

      - alert: DqlitedSettingsDiffer
        expr: max by (job) (dqlited_condition{name="settings_differ"}) == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: The servers of the cluster {{ $labels.job }} have different settings
          description: The cluster behaves differently after a failover. `dqlited status` names the settings.

      - alert: DqlitedSlowDisk
        expr: >-
          histogram_quantile(0.99, sum by (job, instance, le)
          (rate(dqlited_log_append_duration_seconds_bucket[5m]))) > 0.25
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Writes to the disk of {{ $labels.instance }} take {{ $value | humanizeDuration }}
          description: Each write of a client waits for the disks of a majority. Look for other programs that use this disk.

      - alert: DqlitedLeaderChanges
        expr: increase(dqlited_raft_leader_changes_total[15m]) > 3
        labels:
          severity: warning
        annotations:
          summary: The cluster {{ $labels.job }} often changes its leader
          description: Writes wait during each change. The usual reasons are a slow network, and a --network-latency that is too small for it.

      - alert: DqlitedSlowWrites
        expr: >-
          histogram_quantile(0.99, sum by (job, instance, le)
          (rate(dqlited_request_duration_seconds_bucket{kind="write"}[5m]))) > 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: One of a hundred writes on {{ $labels.instance }} takes {{ $value | humanizeDuration }}
          description: dqlited_request_phase_seconds_total tells whether they wait for the write lock or for other servers.

      - alert: DqlitedBusy
        expr: rate(dqlited_event_loop_busy_seconds_total[5m]) > 0.9
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The main thread of {{ $labels.instance }} has no time left
          description: Requests wait for it. `dqlited top` shows what the clients do.

      - alert: DqlitedMemoryExhausted
        expr: dqlited_condition{name="memory_exhausted"} == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: The server {{ $labels.instance }} is close to its memory limit
          description: It delays or rejects SQL requests. Reduce the load, or restart it with a higher --memory-limit.
