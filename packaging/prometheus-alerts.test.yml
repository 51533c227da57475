# promtool test rules packaging/prometheus-alerts.test.yml
rule_files: [prometheus-alerts.yml]
evaluation_interval: 15s
tests:
  # Server 2 is the leader. It loses one of its two followers and then dies, and no new leader is
  # elected.
  - interval: 15s
    input_series:
      - series: dqlited_raft_is_leader{job="db", instance="a"}
        values: 0x40
      - series: dqlited_raft_is_leader{job="db", instance="b"}
        values: 1x20 stale
      - series: up{job="db", instance="b"}
        values: 1x20 0x20
      - series: dqlited_build_info{job="db", instance="b"}
        values: 1x20 stale
      - series: dqlited_raft_tolerated_failures{job="db", instance="b"}
        values: 1x5 0x15 stale
      - series: dqlited_raft_members{job="db", instance="b", role="voter"}
        values: 3x20 stale
    alert_rule_test:
      - eval_time: 1m
        alertname: DqlitedNoFailureTolerated
      - eval_time: 4m
        alertname: DqlitedNoFailureTolerated
        exp_alerts:
          - exp_labels: { severity: warning, job: db, instance: b }
            exp_annotations:
              summary: Cluster db will lose its quorum if another voter fails
              description: The cluster has only just enough healthy voters. Run `dqlited cluster list` to see whether any are down or not replicating.
      - eval_time: 5m
        alertname: DqlitedNoLeader
      - eval_time: 5m
        alertname: DqlitedDown
      - eval_time: 9m
        alertname: DqlitedDown
        exp_alerts:
          - exp_labels: { severity: critical, job: db, instance: b }
            exp_annotations:
              summary: Server b is unreachable
              description: Prometheus cannot scrape the server. Check its log, and restart it if it has stopped.
      - eval_time: 10m
        alertname: DqlitedNoLeader
        exp_alerts:
          - exp_labels: { severity: critical, job: db }
            exp_annotations:
              summary: Cluster db has no leader
              description: The cluster cannot serve writes or linearizable reads. Run `dqlited status` on each server to find out why.
  # A server stays down for hours. A target that is not dqlited is also down.
  - interval: 1m
    input_series:
      - series: up{job="db", instance="a"}
        values: 1x5 0x200
      - series: dqlited_build_info{job="db", instance="a"}
        values: 1x5 stale
      - series: up{job="web", instance="w"}
        values: 0x200
    alert_rule_test:
      - eval_time: 3h
        alertname: DqlitedDown
        exp_alerts:
          - exp_labels: { severity: critical, job: db, instance: a }
            exp_annotations:
              summary: Server a is unreachable
              description: Prometheus cannot scrape the server. Check its log, and restart it if it has stopped.
  # The disk takes a second to respond.
  - interval: 1m
    input_series:
      - series: dqlited_log_append_duration_seconds_bucket{job="db", instance="a", le="0.1"}
        values: 0x30
      - series: dqlited_log_append_duration_seconds_bucket{job="db", instance="a", le="1"}
        values: 0+60x30
      - series: dqlited_log_append_duration_seconds_bucket{job="db", instance="a", le="+Inf"}
        values: 0+60x30
    alert_rule_test:
      - eval_time: 5m
        alertname: DqlitedSlowDisk
      - eval_time: 20m
        alertname: DqlitedSlowDisk
        exp_alerts:
          - exp_labels: { severity: warning, job: db, instance: a }
            exp_annotations:
              summary: The p99 disk write latency on a is 991ms
              description: Every write waits until a majority of the voters have flushed it to disk. Check whether another program is using this disk.

  # An active condition fires its alert, and one with the value 0 does not.
  - interval: 15s
    input_series:
      - series: dqlited_condition{job="db", instance="a", name="certificate_expired"}
        values: 0x4 1x10
      - series: dqlited_condition{job="db", instance="a", name="disk_full"}
        values: 0x4 1x10
    alert_rule_test:
      - eval_time: 1m
        alertname: DqlitedCertificateExpired
      - eval_time: 2m
        alertname: DqlitedCertificateExpired
        exp_alerts:
          - exp_labels: { severity: critical, job: db, instance: a, name: certificate_expired }
            exp_annotations:
              summary: A certificate on a has expired
              description: Clients and other servers reject the certificate. Renew it with `dqlited cert renew`.
      - eval_time: 2m
        alertname: DqlitedDiskFull
        exp_alerts:
          - exp_labels: { severity: critical, job: db, instance: a }
            exp_annotations:
              summary: The disk on a is full
              description: The server cannot store writes. Free up space or enlarge the disk.
