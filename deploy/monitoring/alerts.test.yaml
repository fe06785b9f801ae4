# Run with `promtool test rules`. Each alert must fire on time for the job writ-bad, and must not
# fire for the job writ-good. Samples are one minute apart.
rule_files: [alerts.yaml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - {series: 'up{job="writ-bad"}', values: 1x9 stale}
      - {series: 'up{job="other"}', values: 1x40}
    alert_rule_test:
      - {alertname: WritNoNodes, eval_time: 14m}
      - alertname: WritNoNodes
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: Prometheus has no Writ targets.
              runbook: deploy/monitoring/runbook.md#writnonodes

  - interval: 1m
    input_series:
      - {series: 'up{job="writ-bad",instance="a"}', values: 0x40}
      - {series: 'up{job="writ-good",instance="a"}', values: 1x40}
    alert_rule_test:
      - {alertname: WritNodeDown, eval_time: 1m}
      - alertname: WritNodeDown
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: warning, job: writ-bad, instance: a}
            exp_annotations:
              summary: Prometheus cannot scrape the node.
              runbook: deploy/monitoring/runbook.md#writnodedown

  - interval: 1m
    input_series:
      - {series: 'writ_raft_leader{job="writ-bad",instance="a"}', values: 0x40}
      - {series: 'writ_raft_leader{job="writ-good",instance="a"}', values: 2x40}
      - {series: 'writ_raft_leader{job="writ-good",instance="b"}', values: 0x40}
    alert_rule_test:
      - {alertname: WritNoLeader, eval_time: 0m}
      - alertname: WritNoLeader
        eval_time: 1m
        exp_alerts:
          - exp_labels: {severity: critical, job: writ-bad}
            exp_annotations:
              summary: No node knows a Raft leader.
              runbook: deploy/monitoring/runbook.md#writnoleader

  - interval: 1m
    input_series:
      - {series: 'writ_raft_stalled{job="writ-bad",instance="a"}', values: 1x40}
      - {series: 'writ_raft_stalled{job="writ-good",instance="a"}', values: 0x40}
    alert_rule_test:
      - {alertname: WritRaftStalled, eval_time: 1m}
      - alertname: WritRaftStalled
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: critical, job: writ-bad, instance: a}
            exp_annotations:
              summary: Raft makes no progress on the node.
              runbook: deploy/monitoring/runbook.md#writraftstalled

  - interval: 1m
    input_series:
      - {series: 'writ_raft_term{job="writ-bad",instance="a"}', values: 1+1x40}
      - {series: 'writ_raft_term{job="writ-good",instance="a"}', values: 1 2 3 4x37}
    alert_rule_test:
      - {alertname: WritFrequentElections, eval_time: 10m}
      - alertname: WritFrequentElections
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, job: writ-bad}
            exp_annotations:
              summary: The Raft term keeps changing.
              runbook: deploy/monitoring/runbook.md#writfrequentelections

  - interval: 1m
    input_series:
      - {series: 'writ_replication_silence_seconds{job="writ-bad",instance="a",peer="2"}', values: 61+60x40}
      - {series: 'writ_replication_silence_seconds{job="writ-good",instance="a",peer="2"}', values: 1x40}
    alert_rule_test:
      - {alertname: WritPeerSilent, eval_time: 1m}
      - alertname: WritPeerSilent
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: warning, job: writ-bad, peer: "2"}
            exp_annotations:
              summary: A node has no news from this member.
              runbook: deploy/monitoring/runbook.md#writpeersilent

  - interval: 1m
    input_series:
      - {series: 'writ_staleness_seconds{job="writ-bad",instance="a"}', values: 61+60x40}
      - {series: 'writ_staleness_seconds{job="writ-good",instance="a"}', values: 1x40}
      # A writer is down.
      - {series: 'up{job="writ-bad",instance="b"}', values: 0x40}
    alert_rule_test:
      - {alertname: WritStaleChecks, eval_time: 4m}
      - alertname: WritStaleChecks
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: critical, job: writ-bad, instance: a}
            exp_annotations:
              summary: Checks on the node may miss revocations.
              runbook: deploy/monitoring/runbook.md#writstalechecks

  - interval: 1m
    input_series:
      - {series: 'writ_staleness_seconds{job="writ-bad",instance="a"}', values: 0x8 15 75}
      - {series: 'up{job="writ-bad",instance="b"}', values: 1x10}
      # A writer's pod is gone.
      - {series: 'writ_staleness_seconds{job="writ-good",instance="a"}', values: 0x8 15 75}
      - {series: 'up{job="writ-good",instance="b"}', values: 1x8 stale}
      # A node catches up after its start, and refuses checks.
      - {series: 'writ_staleness_seconds{job="writ-new",instance="a"}', values: _x9 3600 3600}
      - {series: 'writ_stale{job="writ-new",instance="a"}', values: _x9 1 1}
    alert_rule_test:
      - {alertname: WritStaleChecks, eval_time: 9m}
      - alertname: WritStaleChecks
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: critical, job: writ-bad, instance: a}
            exp_annotations:
              summary: Checks on the node may miss revocations.
              runbook: deploy/monitoring/runbook.md#writstalechecks

  - interval: 1m
    input_series:
      - {series: 'writ_replication_lag{job="writ-bad",instance="a",peer="2"}', values: 10001x40}
      - {series: 'writ_replication_lag{job="writ-good",instance="a",peer="2"}', values: 50000x5 0x34}
    alert_rule_test:
      - {alertname: WritReplicationLag, eval_time: 9m}
      - alertname: WritReplicationLag
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, job: writ-bad, peer: "2"}
            exp_annotations:
              summary: The member is over 10,000 transactions behind.
              runbook: deploy/monitoring/runbook.md#writreplicationlag

  - interval: 1m
    input_series:
      - {series: 'writ_transactions_unstable{job="writ-bad",instance="a"}', values: 100001x40}
      - {series: 'writ_transactions_unstable{job="writ-good",instance="a"}', values: 500x40}
    alert_rule_test:
      - {alertname: WritUnstableBacklog, eval_time: 14m}
      - alertname: WritUnstableBacklog
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, job: writ-bad}
            exp_annotations:
              summary: Memory grows because writes do not become stable.
              runbook: deploy/monitoring/runbook.md#writunstablebacklog

  - interval: 1m
    input_series:
      - {series: 'writ_replication_diverged{job="writ-bad",instance="a",peer="2"}', values: 1x40}
      - {series: 'writ_replication_diverged{job="writ-good",instance="a",peer="2"}', values: 0x40}
    alert_rule_test:
      - {alertname: WritDiverged, eval_time: 0m}
      - alertname: WritDiverged
        eval_time: 1m
        exp_alerts:
          - exp_labels: {severity: critical, job: writ-bad, peer: "2"}
            exp_annotations:
              summary: Nodes with the same transactions have different states.
              runbook: deploy/monitoring/runbook.md#writdiverged

  - interval: 1m
    input_series:
      - {series: 'writ_state_mending{job="writ-bad",instance="a"}', values: 1x40}
      - {series: 'writ_state_mending{job="writ-good",instance="a"}', values: 1x3 0x36}
    alert_rule_test:
      - {alertname: WritRepairStuck, eval_time: 9m}
      - alertname: WritRepairStuck
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, job: writ-bad, instance: a}
            exp_annotations:
              summary: The node has not finished repairing its state.
              runbook: deploy/monitoring/runbook.md#writrepairstuck

  - interval: 1m
    input_series:
      - {series: 'writ_alarms_total{job="writ-bad",instance="a"}', values: 0x4 1x35}
      - {series: 'writ_alarms_total{job="writ-good",instance="a"}', values: 3x40}
    alert_rule_test:
      - {alertname: WritAlarm, eval_time: 4m}
      - alertname: WritAlarm
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: critical, job: writ-bad, instance: a}
            exp_annotations:
              summary: The node found divergence or rejected a transaction.
              runbook: deploy/monitoring/runbook.md#writalarm

  - interval: 1m
    input_series:
      - {series: 'writ_scim_revocations_refused_total{job="writ-bad",instance="a"}', values: 0x4 1x35}
      - {series: 'writ_scim_revocations_refused_total{job="writ-good",instance="a"}', values: 3x40}
    alert_rule_test:
      - {alertname: WritRevocationRefused, eval_time: 4m}
      - alertname: WritRevocationRefused
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: critical, job: writ-bad, instance: a}
            exp_annotations:
              summary: A directory could not deactivate a user or remove a member.
              runbook: deploy/monitoring/runbook.md#writrevocationrefused

  - interval: 1m
    input_series:
      - {series: 'writ_conflicts_withholding{job="writ-bad",instance="a"}', values: 220x10}
      - {series: 'writ_conflicts_withholding{job="writ-good",instance="a"}', values: 0x10}
    alert_rule_test:
      - {alertname: WritAccessWithheld, eval_time: 1m}
      - alertname: WritAccessWithheld
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: warning, job: writ-bad}
            exp_annotations:
              summary: Open conflicts withhold access.
              runbook: deploy/monitoring/runbook.md#writaccesswithheld

  - interval: 1m
    input_series:
      - {series: 'writ_conflicts_open{job="writ-bad",instance="a",kind="name"}', values: 1x40}
      - {series: 'writ_conflicts_open{job="writ-good",instance="a",kind="name"}', values: 0x40}
    alert_rule_test:
      - {alertname: WritConflictsOpen, eval_time: 29m}
      - alertname: WritConflictsOpen
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, job: writ-bad}
            exp_annotations:
              summary: Conflicts wait for a resolution.
              runbook: deploy/monitoring/runbook.md#writconflictsopen

  - interval: 1m
    input_series:
      - {series: 'writ_requests_total{job="writ-bad",instance="a",code="ServiceUnavailable"}', values: 0+10x40}
      - {series: 'writ_requests_total{job="writ-good",instance="a",code="ServiceUnavailable"}', values: 0+1x40}
      - {series: 'writ_requests_total{job="writ-bad",instance="a",code="AccessDenied"}', values: 0+90x40}
      - {series: 'writ_requests_total{job="writ-good",instance="a",code="AccessDenied"}', values: 0+99x40}
    alert_rule_test:
      - {alertname: WritServerErrors, eval_time: 5m}
      - alertname: WritServerErrors
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: critical, job: writ-bad, instance: a}
            exp_annotations:
              summary: Over 5% of requests fail with a server error.
              runbook: deploy/monitoring/runbook.md#writservererrors

  - interval: 1m
    input_series:
      - {series: 'writ_commit_seconds_bucket{job="writ-bad",instance="a",le="0.1"}', values: 0+90x40}
      - {series: 'writ_commit_seconds_bucket{job="writ-good",instance="a",le="0.1"}', values: 0+100x40}
      - {series: 'writ_commit_seconds_bucket{job="writ-bad",instance="a",le="1.0"}', values: 0+100x40}
      - {series: 'writ_commit_seconds_bucket{job="writ-good",instance="a",le="1.0"}', values: 0+100x40}
      - {series: 'writ_commit_seconds_bucket{job="writ-bad",instance="a",le="+Inf"}', values: 0+100x40}
      - {series: 'writ_commit_seconds_bucket{job="writ-good",instance="a",le="+Inf"}', values: 0+100x40}
    alert_rule_test:
      - {alertname: WritSlowDisk, eval_time: 10m}
      - alertname: WritSlowDisk
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, job: writ-bad, instance: a}
            exp_annotations:
              summary: The p99 commit time is over 250 ms.
              runbook: deploy/monitoring/runbook.md#writslowdisk

  - interval: 1m
    input_series:
      - {series: 'writ_disk_waiting_bytes{job="writ-bad",instance="a"}', values: 5000000x40}
      - {series: 'writ_disk_waiting_bytes{job="writ-good",instance="a"}', values: 1000x40}
    alert_rule_test:
      - {alertname: WritDiskBacklog, eval_time: 0m}
      - alertname: WritDiskBacklog
        eval_time: 1m
        exp_alerts:
          - exp_labels: {severity: warning, job: writ-bad, instance: a}
            exp_annotations:
              summary: The disk cannot keep up with writes.
              runbook: deploy/monitoring/runbook.md#writdiskbacklog

  - interval: 1m
    input_series:
      - {series: 'writ_snapshots_damaged_total{job="writ-bad",instance="a"}', values: 0x4 1x35}
      - {series: 'writ_snapshots_damaged_total{job="writ-good",instance="a"}', values: 3x40}
    alert_rule_test:
      - {alertname: WritSnapshotDamaged, eval_time: 4m}
      - alertname: WritSnapshotDamaged
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: warning, job: writ-bad, instance: a}
            exp_annotations:
              summary: A snapshot failed verification.
              runbook: deploy/monitoring/runbook.md#writsnapshotdamaged

  - interval: 1m
    input_series:
      - {series: 'writ_audit_failing{job="writ-bad",instance="a"}', values: 1x40}
      - {series: 'writ_audit_failing{job="writ-good",instance="a"}', values: 0x40}
    alert_rule_test:
      - {alertname: WritAuditFailing, eval_time: 0m}
      - alertname: WritAuditFailing
        eval_time: 1m
        exp_alerts:
          - exp_labels: {severity: critical, job: writ-bad, instance: a}
            exp_annotations:
              summary: The node cannot write audit records and refuses calls.
              runbook: deploy/monitoring/runbook.md#writauditfailing

  - interval: 1m
    input_series:
      - {series: 'writ_audit_delivery_lost_files_total{job="writ-bad",instance="a"}', values: 0x4 1x35}
      - {series: 'writ_audit_delivery_lost_files_total{job="writ-good",instance="a"}', values: 0x40}
    alert_rule_test:
      - {alertname: WritAuditFilesLost, eval_time: 4m}
      - alertname: WritAuditFilesLost
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: critical, job: writ-bad, instance: a}
            exp_annotations:
              summary: The node deleted audit files before their delivery.
              runbook: deploy/monitoring/runbook.md#writauditfileslost

  - interval: 1m
    input_series:
      - {series: 'writ_audit_delivery_oldest_timestamp_seconds{job="writ-bad",instance="a"}', values: 60x40}
      - {series: 'writ_audit_delivery_oldest_timestamp_seconds{job="writ-good",instance="a"}', values: 0x40}
    alert_rule_test:
      - {alertname: WritAuditDeliveryStalled, eval_time: 15m}
      - alertname: WritAuditDeliveryStalled
        eval_time: 22m
        exp_alerts:
          - exp_labels: {severity: warning, job: writ-bad, instance: a}
            exp_annotations:
              summary: An audit file has waited over 15 minutes for delivery.
              runbook: deploy/monitoring/runbook.md#writauditdeliverystalled

  - interval: 1m
    input_series:
      - {series: 'writ_audit_left_out_total{job="writ-bad",instance="a"}', values: 0+100x40}
      - {series: 'writ_audit_left_out_total{job="writ-good",instance="a"}', values: 0x4 1x35}
    alert_rule_test:
      - {alertname: WritUnauthenticatedFlood, eval_time: 10m}
      - alertname: WritUnauthenticatedFlood
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, job: writ-bad, instance: a}
            exp_annotations:
              summary: Unauthenticated calls exceed the audit rate limit.
              runbook: deploy/monitoring/runbook.md#writunauthenticatedflood

  - interval: 1m
    input_series:
      - {series: 'writ_http_connections{job="writ-bad",instance="a",listener="aws"}', values: 3300x40}
      - {series: 'writ_http_connections{job="writ-good",instance="a",listener="aws"}', values: 3200x40}
    alert_rule_test:
      - {alertname: WritConnectionsHigh, eval_time: 4m}
      - alertname: WritConnectionsHigh
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: warning, job: writ-bad, instance: a, listener: aws}
            exp_annotations:
              summary: A listener is near its limit of 4,096 connections.
              runbook: deploy/monitoring/runbook.md#writconnectionshigh

  - interval: 1m
    input_series:
      - {series: 'writ_certificate_expiry_timestamp_seconds{job="writ-bad",instance="a"}', values: 2400x40}
      - {series: 'writ_certificate_lifetime_seconds{job="writ-bad",instance="a"}', values: 2400x40}
      - {series: 'writ_certificate_expiry_timestamp_seconds{job="writ-good",instance="a"}', values: 2400+60x40}
      - {series: 'writ_certificate_lifetime_seconds{job="writ-good",instance="a"}', values: 2400x40}
    alert_rule_test:
      - {alertname: WritCertificateExpiring, eval_time: 35m}
      - alertname: WritCertificateExpiring
        eval_time: 36m
        exp_alerts:
          - exp_labels: {severity: warning, job: writ-bad, instance: a}
            exp_annotations:
              summary: A node has not renewed its certificate.
              runbook: deploy/monitoring/runbook.md#writcertificateexpiring

  - interval: 1m
    input_series:
      - {series: 'writ_kek_missing{job="writ-bad",instance="a"}', values: 1x70}
      - {series: 'writ_kek_missing{job="writ-good",instance="a"}', values: 0x70}
    alert_rule_test:
      - {alertname: WritKekMissing, eval_time: 0m}
      - alertname: WritKekMissing
        eval_time: 1m
        exp_alerts:
          - exp_labels: {severity: critical, job: writ-bad, instance: a}
            exp_annotations:
              summary: The writer would not find its key-encryption key after a restart.
              runbook: deploy/monitoring/runbook.md#writkekmissing

  - interval: 1m
    input_series:
      - {series: 'writ_clock_timestamp_seconds{job="writ-bad",instance="a"}', values: 1200+60x40}
      - {series: 'writ_clock_timestamp_seconds{job="writ-good",instance="a"}', values: 2+60x40}
      - {series: 'writ_clock_timestamp_seconds{job="writ-good",instance="starting"}', values: 0x40}
    alert_rule_test:
      - {alertname: WritClockOff, eval_time: 1m}
      - alertname: WritClockOff
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: critical, job: writ-bad, instance: a}
            exp_annotations:
              summary: The node's clock is over 30 seconds from Prometheus's.
              runbook: deploy/monitoring/runbook.md#writclockoff

  - interval: 1m
    input_series:
      - {series: 'writ_removed_replicas_unconfirmed{job="writ-bad",instance="a"}', values: 1x70}
      - {series: 'writ_removed_replicas_unconfirmed{job="writ-good",instance="a"}', values: 0x70}
    alert_rule_test:
      - {alertname: WritRemovedReplicaMayServe, eval_time: 4m}
      - alertname: WritRemovedReplicaMayServe
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: critical, job: writ-bad}
            exp_annotations:
              summary: A removed replica may still allow revoked access.
              runbook: deploy/monitoring/runbook.md#writremovedreplicamayserve

  - interval: 1m
    input_series:
      - {series: 'writ_writers_heard{job="writ-bad",instance="a"}', values: 1x40}
      - {series: 'writ_writers_heard{job="writ-bad",instance="b"}', values: 1x40}
      - {series: 'writ_writers_heard{job="writ-good",instance="a"}', values: 2x40}
      - {series: 'writ_writers_heard{job="writ-good",instance="b"}', values: 2x40}
      - {series: 'writ_writers_heard{job="writ-good",instance="replica"}', values: 0x40}
    alert_rule_test:
      - {alertname: WritWriterIslands, eval_time: 1m}
      - alertname: WritWriterIslands
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: critical, job: writ-bad}
            exp_annotations:
              summary: Running writers do not exchange writes.
              runbook: deploy/monitoring/runbook.md#writwriterislands

  - interval: 1m
    input_series:
      - {series: 'writ_transactions_only_at_replicas{job="writ-bad",instance="a"}', values: 2x40}
      - {series: 'writ_writers_heard{job="writ-bad",instance="a"}', values: 2x40}
      - {series: 'writ_transactions_only_at_replicas{job="writ-bad",instance="replica"}', values: 0x40}
      - {series: 'writ_writers_heard{job="writ-bad",instance="replica"}', values: 0x40}
      - {series: 'writ_transactions_only_at_replicas{job="writ-good",instance="a"}', values: 2x40}
      - {series: 'writ_writers_heard{job="writ-good",instance="a"}', values: 1x40}
      - {series: 'writ_transactions_only_at_replicas{job="writ-good",instance="b"}', values: 0x40}
      - {series: 'writ_writers_heard{job="writ-good",instance="b"}', values: 2x40}
    alert_rule_test:
      - {alertname: WritWritesOnlyAtReplicas, eval_time: 1m}
      - alertname: WritWritesOnlyAtReplicas
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: critical, job: writ-bad}
            exp_annotations:
              summary: A replica has writes of a silent writer that no other writer has.
              runbook: deploy/monitoring/runbook.md#writwritesonlyatreplicas

  - interval: 1m
    input_series:
      - {series: 'writ_compliance_failing{job="writ-bad",instance="a"}', values: 1x70}
      - {series: 'writ_compliance_failing{job="writ-good",instance="a"}', values: 0x70}
    alert_rule_test:
      - {alertname: WritCompliancePresetFailing, eval_time: 29m}
      - alertname: WritCompliancePresetFailing
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, job: writ-bad}
            exp_annotations:
              summary: The scheduled compliance preset fails.
              runbook: deploy/monitoring/runbook.md#writcompliancepresetfailing

  - interval: 1m
    input_series:
      - {series: 'writ_config_reload_failing{job="writ",instance="a"}', values: 1x10}
      - {series: 'writ_config_reload_failing{job="writ",instance="b"}', values: 0x10}
    alert_rule_test:
      - {alertname: WritConfigReloadFailing, eval_time: 4m}
      - alertname: WritConfigReloadFailing
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: warning, job: writ, instance: a}
            exp_annotations:
              summary: A node cannot use its configuration file.
              runbook: deploy/monitoring/runbook.md#writconfigreloadfailing

  - interval: 1m
    input_series:
      - {series: 'writ_stale{job="writ-bad",instance="a"}', values: 1x9}
      - {series: 'writ_stale{job="writ-good",instance="a"}', values: 1 0x8}
    alert_rule_test:
      - {alertname: WritChecksRefused, eval_time: 0m}
      - alertname: WritChecksRefused
        eval_time: 1m
        exp_alerts:
          - exp_labels: {severity: critical, job: writ-bad, instance: a}
            exp_annotations:
              summary: The node refuses checks.
              runbook: deploy/monitoring/runbook.md#writchecksrefused

  - interval: 1m
    input_series:
      - {series: 'writ_serving_last_state{job="writ-bad",instance="a"}', values: 1x9}
      - {series: 'writ_serving_last_state{job="writ-good",instance="a"}', values: 1 0x8}
    alert_rule_test:
      - {alertname: WritServingLastState, eval_time: 0m}
      - alertname: WritServingLastState
        eval_time: 1m
        exp_alerts:
          - exp_labels: {severity: warning, job: writ-bad, instance: a}
            exp_annotations:
              summary: A static replica answers from its last state, and may miss revocations.
              runbook: deploy/monitoring/runbook.md#writservinglaststate

  - interval: 1m
    input_series:
      - {series: 'writ_emergency_remaining_seconds{job="writ-bad",instance="a"}', values: 0 120 60 0}
      - {series: 'writ_emergency_remaining_seconds{job="writ-good",instance="a"}', values: 0x3}
    alert_rule_test:
      - {alertname: WritEmergencyServing, eval_time: 0m}
      - alertname: WritEmergencyServing
        eval_time: 1m
        exp_alerts:
          - exp_labels: {severity: critical, job: writ-bad, instance: a}
            exp_annotations:
              summary: An operator has voided the revocation deadline on the node.
              runbook: deploy/monitoring/runbook.md#writemergencyserving
      - {alertname: WritEmergencyServing, eval_time: 3m}

  - interval: 1m
    input_series:
      - {series: 'writ_removed_writers_unconfirmed{job="writ-bad",instance="a"}', values: 1x9}
      - {series: 'writ_removed_writers_unconfirmed{job="writ-bad",instance="b"}', values: 0x9}
      - {series: 'writ_removed_writers_unconfirmed{job="writ-good",instance="a"}', values: 1x3 0x5}
    alert_rule_test:
      - {alertname: WritRemovedWriterMayServe, eval_time: 4m}
      - alertname: WritRemovedWriterMayServe
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: critical, job: writ-bad}
            exp_annotations:
              summary: A removed writer may still allow revoked access.
              runbook: deploy/monitoring/runbook.md#writremovedwritermayserve
