# Prometheus alerting rules for the metrics of watch.sh, cluster acme. List this file under rule_files.
# Missing data raises an alert too, so silence means that the checks ran and passed.
groups:
  - name: plan-acme
    rules:
      - alert: ControlPlaneNotWatched
        expr: >-
          time() - plan_watch_timestamp_seconds{cluster="acme"} > 300
          or absent(plan_watch_timestamp_seconds{cluster="acme",host="host-1"})
          or absent(plan_watch_timestamp_seconds{cluster="acme",host="host-2"})
          or absent(plan_watch_timestamp_seconds{cluster="acme",host="host-3"})
        for: 5m
        labels: { severity: warning }
        annotations: { summary: '{{ $labels.host }} is down, or watch.sh is not running there' }
      - alert: ControlPlaneUnclear
        expr: plan_watch_success{cluster="acme"} != 1
        for: 5m
        labels: { severity: warning }
        annotations: { summary: 'A check on {{ $labels.host }} was inconclusive. Run watch.sh there to see which' }
      - alert: ControlPlaneHasNoLeader
        expr: plan_etcd_has_leader{cluster="acme"} != 1 or absent(plan_etcd_has_leader{cluster="acme"})
        for: 1m
        labels: { severity: critical }
        annotations: { summary: 'etcd has no leader, or no host can confirm one. Run triage.sh on every server' }
      - alert: ControlPlaneQuorumThin
        expr: plan_etcd_losses_tolerated{cluster="acme"} < 1
        for: 10m
        labels: { severity: warning }
        annotations: { summary: 'One more failure would lose quorum. Start the servers that are down' }
      - alert: ControlPlaneVotersChanged
        expr: plan_etcd_voters{cluster="acme"} != 3
        for: 1h
        labels: { severity: warning }
        annotations: { summary: 'etcd has {{ $value }} voting members instead of 3. Rejoin missing servers, or compile a new bundle' }
      - alert: ControlPlaneSnapshotMissing
        expr: >-
          plan_watch_timestamp_seconds{cluster="acme"}
          unless on (cluster, host) time() - plan_snapshot_timestamp_seconds < 48 * 3600
        for: 5m
        labels: { severity: warning }
        annotations: { summary: '{{ $labels.host }} has no backup from the last 48 hours' }
      - alert: ControlPlaneRehearsalMissing
        expr: >-
          plan_watch_timestamp_seconds{cluster="acme"}
          unless on (cluster, host) (time() - plan_rehearsal_timestamp_seconds < 14 * 86400 and plan_rehearsal_success == 1)
        for: 5m
        labels: { severity: warning }
        annotations: { summary: '{{ $labels.host }} has had no successful rehearsal in 14 days' }
      - alert: ControlPlaneCertificateEnds
        expr: plan_certificate_expiry_timestamp_seconds{cluster="acme"} - time() < 30 * 86400
        for: 5m
        labels: { severity: warning }
        annotations: { summary: 'An etcd certificate on {{ $labels.host }} expires in {{ $value | humanizeDuration }}' }
      - alert: ControlPlaneCertificateEnds
        expr: plan_certificate_expiry_timestamp_seconds{cluster="acme"} - time() < 7 * 86400
        for: 5m
        labels: { severity: critical }
        annotations: { summary: 'An etcd certificate on {{ $labels.host }} expires in {{ $value | humanizeDuration }}' }
      - alert: ControlPlaneEtcdAlarm
        expr: plan_etcd_alarm_active{cluster="acme"} == 1
        for: 1m
        labels: { severity: critical }
        annotations: { summary: 'etcd has raised an alarm and rejects writes. Run watch.sh on {{ $labels.host }} to see which' }
      - alert: ControlPlaneEtcdNearQuota
        expr: plan_etcd_database_bytes{cluster="acme"} / plan_etcd_quota_bytes >= 0.8
        for: 5m
        labels: { severity: warning }
        annotations: { summary: 'etcd on {{ $labels.host }} uses {{ $value | humanizePercentage }} of its quota. Compact and defragment it' }
      - alert: ControlPlaneUnknownMembers
        expr: plan_etcd_unknown_members{cluster="acme"} > 0
        for: 10m
        labels: { severity: warning }
        annotations: { summary: 'etcd has members that the bundle on {{ $labels.host }} does not know. Update the inventory and recompile' }
      - alert: ControlPlaneBackupIncomplete
        expr: plan_backup_complete{cluster="acme"} == 0
        for: 5m
        labels: { severity: warning }
        annotations: { summary: 'The last backup on {{ $labels.host }} is incomplete. See plan-recovery/log' }
      - alert: ControlPlaneOffHostCopyMissing
        expr: >-
          plan_watch_timestamp_seconds{cluster="acme"}
          unless on (cluster, host) time() - plan_off_host_copy_timestamp_seconds < 48 * 3600
        for: 5m
        labels: { severity: warning }
        annotations: { summary: 'No backup has been copied off {{ $labels.host }} in 48 hours' }
      - alert: ControlPlaneRecoveryUnfinished
        expr: plan_recovery_unfinished{cluster="acme"} == 1
        for: 1h
        labels: { severity: warning }
        annotations: { summary: 'A recovery is unfinished on {{ $labels.host }}. Unless it is running, run recover.sh there' }
      - alert: ControlPlanePromotionHeld
        expr: plan_promotion_holds{cluster="acme"} > 0
        for: 5m
        labels: { severity: critical }
        annotations: { summary: 'A recovery keeps {{ $value }} database nodes read-only. Run recover.sh on {{ $labels.host }}' }
      - alert: ControlPlaneNodeClosed
        expr: plan_closed_nodes{cluster="acme"} > 0
        for: 5m
        labels: { severity: warning }
        annotations: { summary: '{{ $value }} new database nodes are closed to clients. Unless it is running, run recover.sh on {{ $labels.host }}' }
      - alert: ControlPlaneDatabaseHasOneCopy
        expr: >-
          plan_database_losses_to_last_copy{cluster="acme"} <= 1
          and on (cluster, host, database) plan_database_off_host_repository == 0
        for: 5m
        labels: { severity: warning }
        annotations: { summary: 'Losing one host loses database {{ $labels.database }} for good. Add an instance or an off-host repository' }
      - alert: ControlPlaneDatabaseCannotBeRebuilt
        expr: plan_database_rebuild_obstacles{cluster="acme"} > 0
        for: 5m
        labels: { severity: warning }
        annotations: { summary: 'A lost node of database {{ $labels.database }} could not be rebuilt. The rehearsal on {{ $labels.host }} says why' }
      - alert: ControlPlaneDatabaseHasNoRepository
        expr: plan_database_off_host_repository{cluster="acme"} == 0
        for: 5m
        labels: { severity: info }
        annotations: { summary: 'Database {{ $labels.database }} has no repository off its hosts, so losing them all loses it for good' }
      - alert: ControlPlaneDatabaseBackupMissing
        expr: >-
          plan_database_off_host_repository{cluster="acme"} == 1
          unless on (cluster, host, database) plan_database_backup_age_seconds <= 8 * 86400
        for: 5m
        labels: { severity: warning }
        annotations: { summary: 'The last rehearsal found no backup of database {{ $labels.database }} from the 8 days before it' }
      - alert: ControlPlaneOneHostStopsWrites
        expr: >-
          plan_database_losses_to_read_only{cluster="acme"} <= 1
          or plan_losses_to_lose_quorum{cluster="acme"} <= 1
        for: 5m
        labels: { severity: info }
        annotations: { summary: 'Losing one host makes {{ $labels.database }}{{ $labels.quorum }} read-only. The rehearsal says which' }
      - alert: ControlPlaneStackFileStale
        expr: plan_stack_stale_nodes{cluster="acme"} > 0
        for: 5m
        labels: { severity: warning }
        annotations: { summary: 'The stack file on {{ $labels.host }} pins nodes that no longer exist. Deploying it can lose quorum' }
