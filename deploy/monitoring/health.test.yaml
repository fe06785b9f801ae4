# The alerts for stalls, links, disks and the quality of checks, with the conventions of
# alerts.test.yaml.
rule_files: [alerts.yaml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - {series: 'writ_stalled{job="writ-bad",instance="a",part="disk"}', values: 1x9}
      - {series: 'writ_stalled{job="writ-bad",instance="a",part="task"}', values: 0x9}
      - {series: 'writ_stalled{job="writ-good",instance="a",part="disk"}', values: 1 0x8}
    alert_rule_test:
      - {alertname: WritStalled, eval_time: 0m}
      - alertname: WritStalled
        eval_time: 1m
        exp_alerts:
          - exp_labels: {severity: critical, job: writ-bad, instance: a, part: disk}
            exp_annotations:
              summary: The node's disk makes no progress.
              runbook: deploy/monitoring/runbook.md#writstalled

  - interval: 1m
    input_series:
      - {series: 'writ_draining{job="writ-bad",instance="a"}', values: 1x40}
      - {series: 'writ_draining{job="writ-good",instance="a"}', values: 1x20 0x20}
    alert_rule_test:
      - {alertname: WritNodeDrained, eval_time: 29m}
      - alertname: WritNodeDrained
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, job: writ-bad, instance: a}
            exp_annotations:
              summary: The node has been out of rotation for 30 minutes.
              runbook: deploy/monitoring/runbook.md#writnodedrained

  - interval: 1m
    input_series:
      - {series: 'writ_replication_connected{job="writ-bad",instance="a",peer="2"}', values: 0x9}
      - {series: 'writ_replication_connected{job="writ-bad",instance="b",peer="2"}', values: 1x9}
      # A member that no node reaches raises WritPeerSilent.
      - {series: 'writ_replication_connected{job="writ-good",instance="a",peer="2"}', values: 0x9}
      - {series: 'writ_replication_connected{job="writ-good",instance="b",peer="2"}', values: 0x9}
    alert_rule_test:
      - {alertname: WritLinkDown, eval_time: 1m}
      - alertname: WritLinkDown
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: warning, job: writ-bad, instance: a, peer: "2"}
            exp_annotations:
              summary: The node lacks a direct link to a member that others reach.
              runbook: deploy/monitoring/runbook.md#writlinkdown

  - interval: 1m
    input_series:
      - {series: 'writ_other_clusters{job="writ-bad",instance="a"}', values: 1x9}
      - {series: 'writ_other_clusters{job="writ-bad",instance="b"}', values: 0x9}
      - {series: 'writ_other_clusters{job="writ-good",instance="a"}', values: 0x9}
    alert_rule_test:
      - {alertname: WritOtherCluster, eval_time: 0m}
      - alertname: WritOtherCluster
        eval_time: 1m
        exp_alerts:
          - exp_labels: {severity: critical, job: writ-bad}
            exp_annotations:
              summary: Another cluster uses this cluster's archive or seeds.
              runbook: deploy/monitoring/runbook.md#writothercluster

  - interval: 1m
    input_series:
      - {series: 'writ_disk_free_bytes{job="writ-bad",instance="a",disk="data"}', values: 14e9x40}
      - {series: 'writ_disk_total_bytes{job="writ-bad",instance="a",disk="data"}', values: 100e9x40}
      - {series: 'writ_disk_free_bytes{job="writ-good",instance="a",disk="data"}', values: 16e9x40}
      - {series: 'writ_disk_total_bytes{job="writ-good",instance="a",disk="data"}', values: 100e9x40}
      # A node that is starting has not measured its disks.
      - {series: 'writ_disk_free_bytes{job="writ-good",instance="b",disk="data"}', values: 0x40}
      - {series: 'writ_disk_total_bytes{job="writ-good",instance="b",disk="data"}', values: 0x40}
    alert_rule_test:
      - {alertname: WritDiskFilling, eval_time: 29m}
      - alertname: WritDiskFilling
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, job: writ-bad, instance: a, disk: data}
            exp_annotations:
              summary: The node's data disk is over 85% full, or will be full within a day.
              runbook: deploy/monitoring/runbook.md#writdiskfilling

  - interval: 1m
    input_series:
      - {series: 'writ_disk_free_bytes{job="writ-bad",instance="a",disk="data"}', values: 39e9-1e8x40}
      - {series: 'writ_disk_total_bytes{job="writ-bad",instance="a",disk="data"}', values: 100e9x40}
      - {series: 'writ_disk_free_bytes{job="writ-good",instance="a",disk="data"}', values: 39e9-1e6x40}
      - {series: 'writ_disk_total_bytes{job="writ-good",instance="a",disk="data"}', values: 100e9x40}
    alert_rule_test:
      - {alertname: WritDiskFilling, eval_time: 30m}
      - alertname: WritDiskFilling
        eval_time: 31m
        exp_alerts:
          - exp_labels: {severity: warning, job: writ-bad, instance: a, disk: data}
            exp_annotations:
              summary: The node's data disk is over 85% full, or will be full within a day.
              runbook: deploy/monitoring/runbook.md#writdiskfilling

  - interval: 1m
    input_series:
      - {series: 'writ_disk_free_bytes{job="writ-bad",instance="a",disk="data"}', values: 2e9x9}
      - {series: 'writ_disk_total_bytes{job="writ-bad",instance="a",disk="data"}', values: 100e9x9}
      - {series: 'writ_disk_free_bytes{job="writ-good",instance="a",disk="data"}', values: 4e9x9}
      - {series: 'writ_disk_total_bytes{job="writ-good",instance="a",disk="data"}', values: 100e9x9}
      - {series: 'writ_disk_free_bytes{job="writ-good",instance="b",disk="data"}', values: 0x9}
      - {series: 'writ_disk_total_bytes{job="writ-good",instance="b",disk="data"}', values: 0x9}
    alert_rule_test:
      - {alertname: WritDiskAlmostFull, eval_time: 0m}
      - alertname: WritDiskAlmostFull
        eval_time: 1m
        exp_alerts:
          - exp_labels: {severity: critical, job: writ-bad, instance: a, disk: data}
            exp_annotations:
              summary: The node's data disk has under 3% or 256 MiB free.
              runbook: deploy/monitoring/runbook.md#writdiskalmostfull

  - interval: 1m
    input_series:
      - {series: 'writ_disk_free_bytes{job="writ-bad",instance="a",disk="data"}', values: 2e8x9}
      - {series: 'writ_disk_total_bytes{job="writ-bad",instance="a",disk="data"}', values: 1e9x9}
      - {series: 'writ_disk_free_bytes{job="writ-good",instance="a",disk="data"}', values: 3e8x9}
      - {series: 'writ_disk_total_bytes{job="writ-good",instance="a",disk="data"}', values: 1e9x9}
    alert_rule_test:
      - {alertname: WritDiskAlmostFull, eval_time: 0m}
      - alertname: WritDiskAlmostFull
        eval_time: 1m
        exp_alerts:
          - exp_labels: {severity: critical, job: writ-bad, instance: a, disk: data}
            exp_annotations:
              summary: The node's data disk has under 3% or 256 MiB free.
              runbook: deploy/monitoring/runbook.md#writdiskalmostfull

  - interval: 1m
    input_series:
      - {series: 'writ_archive_lag_seconds{job="writ-bad",instance="a"}', values: 0+60x30}
      - {series: 'writ_archive_last_success_timestamp_seconds{job="writ-bad",instance="a"}', values: 1x30}
      - {series: 'writ_backup_last_success_timestamp_seconds{job="writ-bad",instance="a"}', values: 1x30}
      - {series: 'writ_writers_heard{job="writ-bad",instance="a"}', values: 3x30}
      - {series: 'writ_archive_lag_seconds{job="writ-bad",instance="b"}', values: 0+60x30}
      - {series: 'writ_archive_last_success_timestamp_seconds{job="writ-bad",instance="b"}', values: 0x30}
      - {series: 'writ_backup_last_success_timestamp_seconds{job="writ-bad",instance="b"}', values: 0x30}
      - {series: 'writ_writers_heard{job="writ-bad",instance="b"}', values: 3x30}
      # A writer without an archive, and a replica that takes scheduled backups.
      - {series: 'writ_archive_lag_seconds{job="writ-bad",instance="c"}', values: 0x30}
      - {series: 'writ_archive_last_success_timestamp_seconds{job="writ-bad",instance="c"}', values: 0x30}
      - {series: 'writ_backup_last_success_timestamp_seconds{job="writ-bad",instance="c"}', values: 0x30}
      - {series: 'writ_writers_heard{job="writ-bad",instance="c"}', values: 3x30}
      - {series: 'writ_archive_lag_seconds{job="writ-bad",instance="d"}', values: 0x30}
      - {series: 'writ_archive_last_success_timestamp_seconds{job="writ-bad",instance="d"}', values: 0x30}
      - {series: 'writ_backup_last_success_timestamp_seconds{job="writ-bad",instance="d"}', values: 1x30}
      - {series: 'writ_writers_heard{job="writ-bad",instance="d"}', values: 0x30}
      - {series: 'writ_archive_lag_seconds{job="writ-good",instance="a"}', values: 0+60x30}
      - {series: 'writ_archive_last_success_timestamp_seconds{job="writ-good",instance="a"}', values: 1x30}
      - {series: 'writ_backup_last_success_timestamp_seconds{job="writ-good",instance="a"}', values: 1x30}
      - {series: 'writ_writers_heard{job="writ-good",instance="a"}', values: 3x30}
      # A writer that has had nothing to upload since its restart.
      - {series: 'writ_archive_lag_seconds{job="writ-good",instance="b"}', values: 0x30}
      - {series: 'writ_archive_last_success_timestamp_seconds{job="writ-good",instance="b"}', values: 0x30}
      - {series: 'writ_backup_last_success_timestamp_seconds{job="writ-good",instance="b"}', values: 1x30}
      - {series: 'writ_writers_heard{job="writ-good",instance="b"}', values: 3x30}
    alert_rule_test:
      - {alertname: WritArchiveDown, eval_time: 6m}
      - alertname: WritArchiveDown
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: critical, job: writ-bad}
            exp_annotations:
              summary: No writer can archive, so the loss of the disks would lose recent writes.
              runbook: deploy/monitoring/runbook.md#writarchivedown

  - interval: 1m
    input_series:
      - {series: 'writ_request_duration_seconds_bucket{job="writ-bad",instance="a",op="Check",le="0.1"}', values: 0+980x30}
      - {series: 'writ_request_duration_seconds_bucket{job="writ-bad",instance="a",op="Check",le="0.5"}', values: 0+1000x30}
      - {series: 'writ_request_duration_seconds_bucket{job="writ-bad",instance="a",op="Check",le="+Inf"}', values: 0+1000x30}
      - {series: 'writ_request_duration_seconds_bucket{job="writ-good",instance="a",op="Check",le="0.1"}', values: 0+995x30}
      - {series: 'writ_request_duration_seconds_bucket{job="writ-good",instance="a",op="Check",le="0.5"}', values: 0+1000x30}
      - {series: 'writ_request_duration_seconds_bucket{job="writ-good",instance="a",op="Check",le="+Inf"}', values: 0+1000x30}
      - {series: 'writ_request_duration_seconds_bucket{job="writ-good",instance="a",op="Wait",le="0.1"}', values: 0+0x30}
      - {series: 'writ_request_duration_seconds_bucket{job="writ-good",instance="a",op="Wait",le="0.5"}', values: 0+1000x30}
      - {series: 'writ_request_duration_seconds_bucket{job="writ-good",instance="a",op="Wait",le="+Inf"}', values: 0+1000x30}
    alert_rule_test:
      - {alertname: WritChecksSlow, eval_time: 10m}
      - alertname: WritChecksSlow
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, job: writ-bad, instance: a}
            exp_annotations:
              summary: Over 1% of single checks on the node take more than 100 ms.
              runbook: deploy/monitoring/runbook.md#writchecksslow

  - interval: 1m
    input_series:
      - {series: 'writ_requests_total{job="writ-bad",instance="a",op="Check",code="ok"}', values: 0+1000x120}
      - {series: 'writ_requests_total{job="writ-bad",instance="a",op="Check",code="unavailable"}', values: 0x60 100+100x59}
      # Neither an outage that has ended nor the callers' own errors count.
      - {series: 'writ_requests_total{job="writ-good",instance="a",op="Check",code="ok"}', values: 0+1000x120}
      - {series: 'writ_requests_total{job="writ-good",instance="a",op="Check",code="unavailable"}', values: 0+500x30 15000x89}
      - {series: 'writ_requests_total{job="writ-good",instance="a",op="Check",code="unauthenticated"}', values: 0+500x120}
    alert_rule_test:
      - {alertname: WritChecksFailing, eval_time: 68m}
      - alertname: WritChecksFailing
        eval_time: 69m
        exp_alerts:
          - exp_labels: {severity: critical, job: writ-bad}
            exp_annotations:
              summary: Failed checks have used 2% of the monthly error budget in an hour.
              runbook: deploy/monitoring/runbook.md#writchecksfailing

  - interval: 1m
    input_series:
      - {series: 'writ_requests_total{job="writ-bad",instance="a",op="Check",code="ok"}', values: 0+1000x30}
      - {series: 'writ_requests_total{job="writ-bad",instance="a",op="Check",code="ServiceUnavailable"}', values: 0+4x30}
      - {series: 'writ_requests_total{job="writ-good",instance="a",op="Check",code="ok"}', values: 0+1000x30}
      - {series: 'writ_requests_total{job="writ-good",instance="a",op="Check",code="ServiceUnavailable"}', values: 0+2x30}
    alert_rule_test:
      - {alertname: WritCheckBudgetLow, eval_time: 15m}
      - alertname: WritCheckBudgetLow
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, job: writ-bad}
            exp_annotations:
              summary: Failed checks have used 10% of the monthly error budget in a day.
              runbook: deploy/monitoring/runbook.md#writcheckbudgetlow
