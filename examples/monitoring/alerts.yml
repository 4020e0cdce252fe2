# Alerts for a skep cluster. tests/nodes/monitoring/test_monitoring.py causes the fault of each.
#
# Figures of the whole cluster come from the leader. Their rules drop `instance`, so that an alert keeps its labels
# after an election.
groups:
  - name: skep
    rules:
      - alert: SkepNoLeader
        expr: skep_raft_has_leader == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} knows no leader. Bring back a majority of the managers."

      - alert: SkepManagerUnreachable
        expr: max without (instance) (skep_manager_reachable) == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The leader can't reach the manager {{ $labels.node }}."

      - alert: SkepNodeDown
        expr: max without (instance) (skep_node_down) == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} is down. If it is gone for good, use `skep node rm`."

      - alert: SkepScrapeFails
        expr: up{job="skep"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} gives no metrics. Does skepd run, and is its metrics port open?"

      - alert: SkepServiceBelowCount
        expr: max without (instance) (skep_service_tasks_desired - skep_service_tasks_running) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.service }} lacks {{ $value }} of its tasks. `skep service ps` says why."

      - alert: SkepTasksKeepFailing
        expr: max without (instance) (changes(skep_service_last_failure_timestamp_seconds[15m])) >= 3
        labels: {severity: warning}
        annotations:
          summary: "Tasks of {{ $labels.service }} fail again and again. See `skep service logs`."

      - alert: SkepJobFailed
        expr: max without (instance) (skep_job_failed) == 1
        labels: {severity: warning}
        annotations:
          summary: "The last run of {{ $labels.service }} failed. See `skep service logs`."

      - alert: SkepUpdatePaused
        expr: max without (instance) (skep_service_update{state=~"paused|rollback_paused"})
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The update of {{ $labels.service }} is paused. Correct it, or roll it back."

      - alert: SkepOutOfMemory
        expr: time() - skep_containers_last_oom_timestamp_seconds < 900
        labels: {severity: warning}
        annotations:
          summary: "{{ or $labels.service `A container` }} ran out of memory on {{ $labels.instance }}."

      - alert: SkepDriverDown
        expr: skep_driver_up == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The driver {{ $labels.driver }} on {{ $labels.instance }} isn't ready. `skep plugin ls` there says why."

      - alert: SkepDiskNearlyFull
        expr: skep_disk_used_bytes / (skep_disk_used_bytes + skep_disk_free_bytes) > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.disk }} disk of {{ $labels.instance }} is {{ $value | humanizePercentage }} full."

      - alert: SkepNetworkDrift
        expr: skep_network_drift > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} can't repair its networks. See `skep net check`."

      - alert: SkepEventLoopStalled
        expr: increase(skep_event_loop_lag_seconds_count[5m])
          - ignoring (le) increase(skep_event_loop_lag_seconds_bucket{le="0.5"}[5m]) > 0.5
        labels: {severity: warning}
        annotations:
          summary: "skepd on {{ $labels.instance }} stood still for over half a second. Is the machine overloaded?"

      - alert: SkepCertificateExpiring
        expr: skep_certificate_expiry_timestamp_seconds - time()
          < (skep_certificate_expiry_timestamp_seconds - skep_certificate_start_timestamp_seconds) / 10
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} hasn't renewed its certificate. Does it reach a manager?"

      - alert: SkepBackupMissing
        expr: max(skep_backup_failed + skep_backup_overdue) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The last backup has failed, or the next is overdue. `skep status` says why."

      - alert: SkepStandbyMissing
        expr: max by (replica) (skep_standby_problem) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The standby copy of {{ $labels.replica }} is late, missing or needed. `skep standby ls` says which."

      - alert: SkepDataNotBackedUp
        expr: max(skep_backup_uncovered_volumes) > 0
        for: 60m
        labels: {severity: warning}
        annotations:
          summary: "No backup covers {{ $value }} of the volumes. `skep backup volumes` lists them."

      - alert: SkepHttpsProblem
        expr: max by (name) (skep_https_problem) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The site {{ $labels.name }} has a problem with its certificate or the proxy. `skep https ls` says why."
