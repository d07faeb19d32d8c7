# SPDX-License-Identifier: Apache-2.0
# Prometheus alert rules for raftd and raftfs. They expect one job per cluster, with "raftd" in its name. See doc/guide/production.md.
groups:
  - name: raftd
    rules:
      # These two cover every problem of raftctl status, including those of hosts and those that later releases add.
      - alert: RaftdCriticalProblem
        expr: max by (job, code) (raftd_problem{severity="critical"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} has the problem {{ $labels.code }}. Run raftctl status for the cause and the remedy."

      - alert: RaftdProblem
        expr: max by (job, code) (raftd_problem{severity="warning"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} has the problem {{ $labels.code }}. Run raftctl status for the cause and the remedy."

      - alert: RaftdMemberDown
        expr: up{job=~".*raftd.*"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus cannot scrape {{ $labels.instance }}. Restart the member, or replace it before another one fails."

      - alert: RaftdPeerUnreachable
        expr: etcd_network_active_peers{job=~".*raftd.*"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has no connection to member {{ $labels.Remote }}. Its log has the cause, as peer.unreachable."

      - alert: RaftdNoLeader
        expr: (etcd_server_has_leader{job=~".*raftd.*"} unless raftd_starting == 1) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no leader, so its writes fail. Check that a majority of members runs and is connected."

      - alert: RaftdSlowStart
        expr: raftd_starting > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has been starting for 10 minutes. Check its log and its disk."

      - alert: RaftdFrequentLeaderChanges
        expr: increase(etcd_server_leader_changes_seen_total{job=~".*raftd.*"}[15m]) > 5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} sees frequent elections. Check the latency of disks and network, or raise --election-timeout."

      - alert: RaftdReplicationLag
        expr: raftd_replication_lag_entries > 10000
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Member {{ $labels.To }} is {{ $value }} entries behind the leader. Check its disk and its network."

      - alert: RaftdApplyLag
        expr: etcd_server_proposals_committed_total{job=~".*raftd.*"} - etcd_server_proposals_applied_total > 1000
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has not applied {{ $value }} committed entries, so its reads are stale. Check its log and CPU."

      - alert: RaftdRequestsFailing
        expr: >-
          sum by (job, instance) (rate(grpc_server_handled_total{job=~".*raftd.*", grpc_service=~"etcdserverpb.*", grpc_type="unary",
            grpc_code=~"Unavailable|DeadlineExceeded|Internal|DataLoss"}[5m]))
          / sum by (job, instance) (rate(grpc_server_handled_total{grpc_service=~"etcdserverpb.*", grpc_type="unary"}[5m]))
          > 0.05
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests to {{ $labels.instance }} fail. Check its log."

      - alert: RaftdSlowRequests
        expr: >-
          histogram_quantile(0.99, sum by (job, instance, le)
            (rate(grpc_server_handling_seconds_bucket{job=~".*raftd.*", grpc_method=~"Range|Put|DeleteRange|Txn"}[5m])))
          > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "1% of the requests to {{ $labels.instance }} take over {{ $value | humanizeDuration }}. Check its disk, CPU and load."

      - alert: RaftdSlowDisk
        expr: histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket{job=~".*raftd.*"}[5m])) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "1% of the log syncs of {{ $labels.instance }} take over {{ $value | humanizeDuration }}. Use a faster or idle disk."

      - alert: RaftdRejectingRequests
        expr: rate(raftd_client_rejected_requests_total[5m]) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} rejects requests ({{ $labels.reason }}). The log event api.rate_limited names the client."

      - alert: RaftdConnectionsNearLimit
        expr: raftd_client_connections / raftd_client_connections_max > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses over 80% of its client connections. Find the client, or raise LimitNOFILE=."

      # History is compacted automatically before this point. Lower the threshold (256 MiB) for a disk or a quota below 2 GiB.
      - alert: RaftdLowSpace
        expr: raftd_store_available_bytes < 268435456
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} can write only {{ $value | humanize1024 }}B more. Delete keys, free space or raise the quota."

      - alert: RaftdAlarm
        expr: max by (job, server_id, alarm_type) (etcd_debugging_server_alarms{job=~".*raftd.*"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Member {{ $labels.server_id }} has the alarm {{ $labels.alarm_type }}, so writes fail. See doc/guide/backup.md."

      - alert: RaftdBackupFailing
        expr: raftd_backup_failing > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The backup of {{ $labels.instance }} has failed or is overdue. Its log has the cause, as backup.failed."

      - alert: RaftdRenewalFailing
        expr: max by (job) (raftd_certificate_renewals_failing) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} machines do not renew their certificates. raftctl status names them."

      - alert: RaftdCertificateExpiring
        expr: (raftd_certificate_expiry_timestamp_seconds - time()) / 86400 < 14
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.use }} {{ $labels.file }} of {{ $labels.instance }} expires in {{ $value | humanize }} days. Renew it."

  - name: raftfs
    rules:
      - alert: RaftfsMountStale
        expr: raftfs_staleness_seconds > 60
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.mountpoint }} on {{ $labels.instance }} may show old data. Its file .status/health has the cause."

      - alert: RaftfsOperationsFailing
        expr: rate(raftfs_operation_errors_total{errno=~"EIO|ETIMEDOUT|EHOSTUNREACH|ENOSPC"}[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Operations in {{ $labels.mountpoint }} on {{ $labels.instance }} fail with {{ $labels.errno }}. Check the mount's log."
