# Prometheus alert rules. runbook.md has an entry for each alert.
# Scrape each cluster as one job, with a name that starts with "writ".
groups:
  - name: writ
    rules:
      - alert: WritNoNodes
        expr: absent(up{job=~"writ.*"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Prometheus has no Writ targets.
          runbook: deploy/monitoring/runbook.md#writnonodes

      - alert: WritNodeDown
        expr: up{job=~"writ.*"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: Prometheus cannot scrape the node.
          runbook: deploy/monitoring/runbook.md#writnodedown

      - alert: WritNoLeader
        expr: max by (job) (writ_raft_leader) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: No node knows a Raft leader.
          runbook: deploy/monitoring/runbook.md#writnoleader

      - alert: WritRaftStalled
        expr: writ_raft_stalled == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Raft makes no progress on the node.
          runbook: deploy/monitoring/runbook.md#writraftstalled

      - alert: WritFrequentElections
        expr: max by (job) (changes(writ_raft_term[15m])) > 5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The Raft term keeps changing.
          runbook: deploy/monitoring/runbook.md#writfrequentelections

      - alert: WritPeerSilent
        expr: max by (job, peer) (writ_replication_silence_seconds) > 60
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: A node has no news from this member.
          runbook: deploy/monitoring/runbook.md#writpeersilent

      - alert: WritChecksRefused
        expr: writ_stale == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The node refuses checks.
          runbook: deploy/monitoring/runbook.md#writchecksrefused

      - alert: WritServingLastState
        expr: writ_serving_last_state == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: A static replica answers from its last state, and may miss revocations.
          runbook: deploy/monitoring/runbook.md#writservinglaststate

      - alert: WritEmergencyServing
        expr: writ_emergency_remaining_seconds > 0
        labels: {severity: critical}
        annotations:
          summary: An operator has voided the revocation deadline on the node.
          runbook: deploy/monitoring/runbook.md#writemergencyserving

      - alert: WritStaleChecks
        # While a node is down or gone, the rule waits five minutes, so that a reboot pages nobody.
        expr: |
          (
            writ_staleness_seconds > 60 unless writ_stale == 1
              unless on (job) (up{job=~"writ.*"} == 0 or (up{job=~"writ.*"} offset 5m unless up{job=~"writ.*"}))
          ) or (min_over_time(writ_staleness_seconds[5m]) > 60 and writ_staleness_seconds offset 5m > 60)
        labels: {severity: critical}
        annotations:
          summary: Checks on the node may miss revocations.
          runbook: deploy/monitoring/runbook.md#writstalechecks

      - alert: WritReplicationLag
        expr: max by (job, peer) (writ_replication_lag) > 10000
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The member is over 10,000 transactions behind.
          runbook: deploy/monitoring/runbook.md#writreplicationlag

      - alert: WritUnstableBacklog
        expr: max by (job) (writ_transactions_unstable) > 100000
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Memory grows because writes do not become stable.
          runbook: deploy/monitoring/runbook.md#writunstablebacklog

      - alert: WritDiverged
        expr: max by (job, peer) (writ_replication_diverged) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Nodes with the same transactions have different states.
          runbook: deploy/monitoring/runbook.md#writdiverged

      - alert: WritRepairStuck
        expr: writ_state_mending == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The node has not finished repairing its state.
          runbook: deploy/monitoring/runbook.md#writrepairstuck

      - alert: WritAlarm
        expr: increase(writ_alarms_total[15m]) > 0
        labels: {severity: critical}
        annotations:
          summary: The node found divergence or rejected a transaction.
          runbook: deploy/monitoring/runbook.md#writalarm

      - alert: WritRevocationRefused
        expr: increase(writ_scim_revocations_refused_total[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: A directory could not deactivate a user or remove a member.
          runbook: deploy/monitoring/runbook.md#writrevocationrefused

      - alert: WritAccessWithheld
        expr: max by (job) (writ_conflicts_withholding) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: Open conflicts withhold access.
          runbook: deploy/monitoring/runbook.md#writaccesswithheld

      - alert: WritConflictsOpen
        expr: max by (job) (writ_conflicts_open) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: Conflicts wait for a resolution.
          runbook: deploy/monitoring/runbook.md#writconflictsopen

      - alert: WritServerErrors
        expr: |
          sum by (job, instance) (rate(writ_requests_total{
            code=~"ServiceFailure|ServiceUnavailable|ServiceException|InternalFailure|internal|unavailable|data_loss"
          }[5m])) / sum by (job, instance) (rate(writ_requests_total[5m])) > 0.05
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Over 5% of requests fail with a server error.
          runbook: deploy/monitoring/runbook.md#writservererrors

      - alert: WritSlowDisk
        expr: histogram_quantile(0.99, rate(writ_commit_seconds_bucket[5m])) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The p99 commit time is over 250 ms.
          runbook: deploy/monitoring/runbook.md#writslowdisk

      - alert: WritDiskBacklog
        expr: writ_disk_waiting_bytes > 4e6
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The disk cannot keep up with writes.
          runbook: deploy/monitoring/runbook.md#writdiskbacklog

      - alert: WritSnapshotDamaged
        expr: increase(writ_snapshots_damaged_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: A snapshot failed verification.
          runbook: deploy/monitoring/runbook.md#writsnapshotdamaged

      - alert: WritAuditFailing
        expr: writ_audit_failing == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The node cannot write audit records and refuses calls.
          runbook: deploy/monitoring/runbook.md#writauditfailing

      - alert: WritAuditDeliveryStalled
        expr: time() - (writ_audit_delivery_oldest_timestamp_seconds > 0) > 900
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: An audit file has waited over 15 minutes for delivery.
          runbook: deploy/monitoring/runbook.md#writauditdeliverystalled

      - alert: WritAuditFilesLost
        expr: writ_audit_delivery_lost_files_total > 0
        labels: {severity: critical}
        annotations:
          summary: The node deleted audit files before their delivery.
          runbook: deploy/monitoring/runbook.md#writauditfileslost

      - alert: WritUnauthenticatedFlood
        expr: rate(writ_audit_left_out_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Unauthenticated calls exceed the audit rate limit.
          runbook: deploy/monitoring/runbook.md#writunauthenticatedflood

      - alert: WritConnectionsHigh
        expr: writ_http_connections > 0.8 * 4096
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A listener is near its limit of 4,096 connections.
          runbook: deploy/monitoring/runbook.md#writconnectionshigh

      - alert: WritCertificateExpiring
        expr: (writ_certificate_expiry_timestamp_seconds > 0) - time() < writ_certificate_lifetime_seconds / 4
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A node has not renewed its certificate.
          runbook: deploy/monitoring/runbook.md#writcertificateexpiring

      - alert: WritBackupFailing
        expr: increase(writ_backup_failures_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: A scheduled backup failed.
          runbook: deploy/monitoring/runbook.md#writbackupfailing

      - alert: WritBackupOld
        expr: time() - max by (job) (writ_backup_last_success_timestamp_seconds > 0) > 26 * 3600
        labels: {severity: warning}
        annotations:
          summary: The newest scheduled backup is over 26 hours old.
          runbook: deploy/monitoring/runbook.md#writbackupold

      - alert: WritNoBackup
        expr: max by (job) (writ_backup_last_success_timestamp_seconds) == 0
        for: 60m
        labels: {severity: warning}
        annotations:
          summary: The cluster has no archive and no scheduled backup.
          runbook: deploy/monitoring/runbook.md#writnobackup

      - alert: WritArchiveFailing
        expr: writ_archive_lag_seconds > 60 or increase(writ_archive_failures_total[2m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A writer cannot keep its archive current.
          runbook: deploy/monitoring/runbook.md#writarchivefailing

      - alert: WritKekMissing
        expr: writ_kek_missing == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The writer would not find its key-encryption key after a restart.
          runbook: deploy/monitoring/runbook.md#writkekmissing

      - alert: WritClockOff
        expr: abs((writ_clock_timestamp_seconds > 0) - timestamp(writ_clock_timestamp_seconds)) > 30
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: The node's clock is over 30 seconds from Prometheus's.
          runbook: deploy/monitoring/runbook.md#writclockoff

      - alert: WritRemovedReplicaMayServe
        expr: max by (job) (writ_removed_replicas_unconfirmed) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: A removed replica may still allow revoked access.
          runbook: deploy/monitoring/runbook.md#writremovedreplicamayserve

      - alert: WritRemovedWriterMayServe
        expr: max by (job) (writ_removed_writers_unconfirmed) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: A removed writer may still allow revoked access.
          runbook: deploy/monitoring/runbook.md#writremovedwritermayserve

      - alert: WritWriterIslands
        expr: min by (job) (writ_writers_heard > 0) < count by (job) (writ_writers_heard > 0)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Running writers do not exchange writes.
          runbook: deploy/monitoring/runbook.md#writwriterislands

      - alert: WritWritesOnlyAtReplicas
        expr: min by (job) (writ_transactions_only_at_replicas and writ_writers_heard > 0) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: A replica has writes of a silent writer that no other writer has.
          runbook: deploy/monitoring/runbook.md#writwritesonlyatreplicas

      - alert: WritCompliancePresetFailing
        expr: max by (job) (writ_compliance_failing) == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: The scheduled compliance preset fails.
          runbook: deploy/monitoring/runbook.md#writcompliancepresetfailing

      - alert: WritConfigReloadFailing
        expr: writ_config_reload_failing == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A node cannot use its configuration file.
          runbook: deploy/monitoring/runbook.md#writconfigreloadfailing

      - alert: WritStalled
        expr: writ_stalled == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: The node's {{ $labels.part }} makes no progress.
          runbook: deploy/monitoring/runbook.md#writstalled

      - alert: WritNodeDrained
        expr: writ_draining == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: The node has been out of rotation for 30 minutes.
          runbook: deploy/monitoring/runbook.md#writnodedrained

      - alert: WritLinkDown
        expr: |
          writ_replication_connected == 0 and on (job, peer) max by (job, peer) (writ_replication_connected) == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: The node lacks a direct link to a member that others reach.
          runbook: deploy/monitoring/runbook.md#writlinkdown

      - alert: WritOtherCluster
        expr: max by (job) (writ_other_clusters) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Another cluster uses this cluster's archive or seeds.
          runbook: deploy/monitoring/runbook.md#writothercluster

      - alert: WritDiskFilling
        expr: |
          writ_disk_free_bytes / writ_disk_total_bytes < 0.15
            or (writ_disk_free_bytes / writ_disk_total_bytes < 0.4 and predict_linear(writ_disk_free_bytes[6h], 24 * 3600) < 0)
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: The node's {{ $labels.disk }} disk is over 85% full, or will be full within a day.
          runbook: deploy/monitoring/runbook.md#writdiskfilling

      - alert: WritDiskAlmostFull
        expr: |
          writ_disk_free_bytes / writ_disk_total_bytes < 0.03
            or (writ_disk_free_bytes < 256 * 2 ^ 20 and writ_disk_total_bytes > 0)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The node's {{ $labels.disk }} disk has under 3% or 256 MiB free.
          runbook: deploy/monitoring/runbook.md#writdiskalmostfull

      - alert: WritArchiveDown
        expr: |
          min by (job) (
            writ_archive_lag_seconds and writ_writers_heard > 0 and (
              writ_archive_lag_seconds > 0
                or writ_archive_last_success_timestamp_seconds > 0
                or writ_backup_last_success_timestamp_seconds > 0
            )
          ) > 60
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: No writer can archive, so the loss of the disks would lose recent writes.
          runbook: deploy/monitoring/runbook.md#writarchivedown

      - alert: WritChecksSlow
        expr: |
          histogram_quantile(0.99, sum by (job, instance, le) (rate(writ_request_duration_seconds_bucket{
            op=~"Check|Authorize|ExtAuthz|AuthZen|ForwardAuth|KubernetesReview"
          }[5m]))) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Over 1% of single checks on the node take more than 100 ms.
          runbook: deploy/monitoring/runbook.md#writchecksslow

      - alert: WritChecksFailing
        expr: |
          sum by (job) (rate(writ_requests_total{
            op=~"Check|BatchCheck|Authorize|Plan|ExtAuthz|AuthZen|ForwardAuth|KubernetesReview",
            code=~"ServiceFailure|ServiceUnavailable|InternalFailure|internal|unavailable|data_loss"
          }[1h])) / sum by (job) (rate(writ_requests_total{
            op=~"Check|BatchCheck|Authorize|Plan|ExtAuthz|AuthZen|ForwardAuth|KubernetesReview"
          }[1h])) > 14.4 * 0.001
          and
          sum by (job) (rate(writ_requests_total{
            op=~"Check|BatchCheck|Authorize|Plan|ExtAuthz|AuthZen|ForwardAuth|KubernetesReview",
            code=~"ServiceFailure|ServiceUnavailable|InternalFailure|internal|unavailable|data_loss"
          }[5m])) / sum by (job) (rate(writ_requests_total{
            op=~"Check|BatchCheck|Authorize|Plan|ExtAuthz|AuthZen|ForwardAuth|KubernetesReview"
          }[5m])) > 14.4 * 0.001
        labels: {severity: critical}
        annotations:
          summary: Failed checks have used 2% of the monthly error budget in an hour.
          runbook: deploy/monitoring/runbook.md#writchecksfailing

      - alert: WritCheckBudgetLow
        expr: |
          sum by (job) (rate(writ_requests_total{
            op=~"Check|BatchCheck|Authorize|Plan|ExtAuthz|AuthZen|ForwardAuth|KubernetesReview",
            code=~"ServiceFailure|ServiceUnavailable|InternalFailure|internal|unavailable|data_loss"
          }[1d])) / sum by (job) (rate(writ_requests_total{
            op=~"Check|BatchCheck|Authorize|Plan|ExtAuthz|AuthZen|ForwardAuth|KubernetesReview"
          }[1d])) > 3 * 0.001
          and
          sum by (job) (rate(writ_requests_total{
            op=~"Check|BatchCheck|Authorize|Plan|ExtAuthz|AuthZen|ForwardAuth|KubernetesReview",
            code=~"ServiceFailure|ServiceUnavailable|InternalFailure|internal|unavailable|data_loss"
          }[2h])) / sum by (job) (rate(writ_requests_total{
            op=~"Check|BatchCheck|Authorize|Plan|ExtAuthz|AuthZen|ForwardAuth|KubernetesReview"
          }[2h])) > 3 * 0.001
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Failed checks have used 10% of the monthly error budget in a day.
          runbook: deploy/monitoring/runbook.md#writcheckbudgetlow
