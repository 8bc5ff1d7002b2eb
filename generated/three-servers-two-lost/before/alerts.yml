# Prometheus alerting rules for the metrics of watch.sh, cluster acme. List this file under rule_files.
# Missing data raises an alert too, so if no alert fires, the checks have run and passed.
# Each runbook_url is a path within the bundle. To link to your own web server, see manual/monitoring.html#links-to-recipes.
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
        annotations:
          summary: '{{ $labels.host }} is down, or watch.sh is not running there'
          runbook_url: manual/monitoring.html#missing-metrics
      - alert: ControlPlaneUnclear
        expr: plan_watch_success{cluster="acme"} != 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'A check on {{ $labels.host }} was inconclusive. Run watch.sh there to see which'
          runbook_url: manual/monitoring.html#inconclusive-checks
      - alert: ControlPlaneHasNoLeader
        expr: plan_etcd_has_leader{cluster="acme"} != 1 or absent(plan_etcd_has_leader{cluster="acme"})
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'etcd has no leader, or no host can confirm one. Run triage.sh on every server'
          runbook_url: manual/incident.html
      # Counts the different clusters in which a server has a leader. The metrics of a watch.sh that has stopped are
      # ignored after 3 minutes. That is shorter than "for", so old metrics cannot fire the alert, and neither can a
      # change of the membership that the servers report a minute apart.
      - alert: ControlPlaneSplitBrain
        expr: >-
          count by (cluster) (count by (cluster, etcd_cluster_id, voters) (
          plan_etcd_cluster_info{cluster="acme"}
          and on (cluster, host) time() - plan_watch_timestamp_seconds < 180)) > 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: 'Split brain: the servers run {{ $value }} etcd clusters, each with a leader. plan_etcd_cluster_info shows which server is in which'
          runbook_url: manual/partition.html#split-brain
      - alert: ControlPlaneQuorumThin
        expr: plan_etcd_losses_tolerated{cluster="acme"} < 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'One more failure would lose quorum. Start the servers that are down'
          runbook_url: manual/one-server-down.html
      - alert: ControlPlaneVotersChanged
        expr: plan_etcd_voters{cluster="acme"} != 3
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: 'etcd has {{ $value }} voting members instead of 3. Rejoin missing servers, or compile a new bundle'
          runbook_url: manual/maintenance.html#changing-a-cluster
      - alert: ControlPlaneSnapshotMissing
        expr: >-
          plan_watch_timestamp_seconds{cluster="acme"}
          unless on (cluster, host) time() - plan_snapshot_timestamp_seconds < 48 * 3600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.host }} has no backup from the last 48 hours'
          runbook_url: manual/backups.html#when-a-backup-fails
      - alert: ControlPlaneRehearsalMissing
        expr: >-
          plan_watch_timestamp_seconds{cluster="acme"}
          unless on (cluster, host) (time() - plan_rehearsal_timestamp_seconds < 14 * 86400 and plan_rehearsal_success == 1)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.host }} has had no successful rehearsal in 14 days'
          runbook_url: manual/backups.html#rehearsal
      - alert: ControlPlaneCertificateEnds
        expr: plan_certificate_expiry_timestamp_seconds{cluster="acme"} - time() < 30 * 86400
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'An etcd certificate on {{ $labels.host }} expires in {{ $value | humanizeDuration }}'
          runbook_url: manual/maintenance.html#certificates-that-expire
      - alert: ControlPlaneCertificateEnds
        expr: plan_certificate_expiry_timestamp_seconds{cluster="acme"} - time() < 7 * 86400
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: 'An etcd certificate on {{ $labels.host }} expires in {{ $value | humanizeDuration }}'
          runbook_url: manual/maintenance.html#certificates-that-expire
      - alert: ControlPlaneEtcdAlarm
        expr: plan_etcd_alarm_active{cluster="acme"} == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'etcd has raised an alarm and rejects writes. Run watch.sh on {{ $labels.host }} to see which'
          runbook_url: manual/monitoring.html#etcd-alarms-and-quota
      - alert: ControlPlaneEtcdNearQuota
        expr: plan_etcd_database_bytes{cluster="acme"} / plan_etcd_quota_bytes >= 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'etcd on {{ $labels.host }} uses {{ $value | humanizePercentage }} of its quota. Defragment it'
          runbook_url: manual/monitoring.html#etcd-alarms-and-quota
      - alert: ControlPlaneUnknownMembers
        expr: plan_etcd_unknown_members{cluster="acme"} > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'etcd has members that the bundle on {{ $labels.host }} does not know. Update the inventory and recompile'
          runbook_url: manual/maintenance.html#changing-a-cluster
      # The watch.sh of an earlier release exports no digest, so its timestamp stands in, and counts as one more bundle.
      # The hour leaves time to install a new bundle on one server after another.
      - alert: ControlPlaneBundlesDiffer
        expr: >-
          count by (cluster) (count by (cluster, digest) (
          plan_bundle_info{cluster="acme"}
          or on (cluster, host) plan_watch_timestamp_seconds{cluster="acme"})) > 1
          or count by (cluster) (plan_bundle_info{cluster="acme",digest="unknown"})
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: 'The servers do not all run the same bundle, or one cannot tell which it runs. plan_bundle_info shows their digests'
          runbook_url: manual/monitoring.html#bundles-that-differ
      - alert: ControlPlaneBackupIncomplete
        expr: plan_backup_complete{cluster="acme"} == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The last backup on {{ $labels.host }} is incomplete. See plan-recovery/log'
          runbook_url: manual/backups.html#when-a-backup-fails
      - alert: ControlPlaneOffHostCopyMissing
        expr: >-
          plan_watch_timestamp_seconds{cluster="acme"}
          unless on (cluster, host) time() - plan_off_host_copy_timestamp_seconds < 48 * 3600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'No backup has been copied off {{ $labels.host }} in 48 hours'
          runbook_url: manual/backups.html#off-host-copies
      - alert: ControlPlaneRecoveryUnfinished
        expr: plan_recovery_unfinished{cluster="acme"} == 1
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: 'A recovery is unfinished on {{ $labels.host }}. Unless it is running, run recover.sh there'
          runbook_url: manual/incident.html
      - alert: ControlPlanePromotionHeld
        expr: plan_promotion_holds{cluster="acme"} > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: 'A recovery keeps {{ $value }} database nodes read-only. Run recover.sh on {{ $labels.host }}'
          runbook_url: manual/no-primary.html
      - alert: ControlPlaneNodeClosed
        expr: plan_closed_nodes{cluster="acme"} > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} new database nodes are closed to clients. Unless it is running, run recover.sh on {{ $labels.host }}'
          runbook_url: manual/replacing-hosts.html#closed-nodes
      - alert: ControlPlaneDatabaseHasOneCopy
        expr: >-
          plan_database_losses_to_last_copy{cluster="acme"} <= 1
          and on (cluster, host, database) plan_database_off_host_repository == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'Losing one host loses database {{ $labels.database }} for good. Add an instance or an off-host repository'
          runbook_url: manual/backups.html#what-would-we-lose
      - alert: ControlPlaneDatabaseCannotBeRebuilt
        expr: plan_database_rebuild_obstacles{cluster="acme"} > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'A lost node of database {{ $labels.database }} could not be rebuilt. The rehearsal on {{ $labels.host }} says why'
          runbook_url: manual/backups.html#could-a-node-be-rebuilt
      - alert: ControlPlaneDatabaseHasNoRepository
        expr: plan_database_off_host_repository{cluster="acme"} == 0
        for: 5m
        labels: { severity: info }
        annotations:
          summary: 'Database {{ $labels.database }} has no repository off its hosts, so losing them all loses it for good'
          runbook_url: manual/backups.html#what-would-we-lose
      - alert: ControlPlaneDatabaseBackupMissing
        expr: >-
          plan_database_off_host_repository{cluster="acme"} == 1
          unless on (cluster, host, database) plan_database_backup_age_seconds <= 8 * 86400
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The last rehearsal found no backup of database {{ $labels.database }} from the 8 days before it'
          runbook_url: manual/backups.html#what-would-we-lose
      - alert: ControlPlaneOneHostStopsWrites
        expr: >-
          plan_database_losses_to_read_only{cluster="acme"} <= 1
          or plan_losses_to_lose_quorum{cluster="acme"} <= 1
        for: 5m
        labels: { severity: info }
        annotations:
          summary: 'Losing one host makes {{ $labels.database }}{{ $labels.quorum }} read-only. The rehearsal says which'
          runbook_url: manual/backups.html#what-would-we-lose
      - alert: ControlPlaneStackFileStale
        expr: plan_stack_stale_nodes{cluster="acme"} > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The stack file on {{ $labels.host }} pins services to Swarm nodes that no longer exist. Deploying it can lose quorum'
          runbook_url: manual/afterwards.html
