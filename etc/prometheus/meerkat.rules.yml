# Alerts for Prometheus. Name this file under rule_files in prometheus.yml. Each alert says what to do first.
#
# MeerkatDown needs "meerkat" in the name of the job that reads the server's metrics. MeerkatHandlerSlow needs
# the setting server.measure.

groups:
  - name: meerkat
    rules:
      - alert: MeerkatDown
        expr: up{job=~".*meerkat.*"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} does not answer."
          description: "On that machine, `systemctl status meerkat` and `journalctl -u meerkat` tell why."

      # Without the reason, which changes while a node restarts to rejoin. A drain is the operator's own doing.
      - alert: MeerkatWaits
        expr: max by (instance) (max_over_time(meerkat_waiting{reason!="drained"}[1m])) == 1
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} runs, but takes no clients."
          description: "`meerkatctl check` tells what it waits for, and what to do."

      - alert: MeerkatRestarts
        expr: changes(process_start_time_seconds[1h]) > 2 and on (instance) meerkat_build_info
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has started {{ $value }} times in an hour."
          description: "The last lines before each start in `journalctl -u meerkat` tell why it ended."

      - alert: MeerkatCheckFails
        expr: meerkat_check_findings{status="error"} > 0
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: "Health checks of {{ $labels.instance }} report errors: {{ $value }}."
          description: "`meerkatctl check` tells what to do about each."

      - alert: MeerkatCheckWarns
        expr: meerkat_check_findings{status="warning"} > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "Health checks of {{ $labels.instance }} report warnings: {{ $value }}."
          description: "`meerkatctl check` tells what to do about each."

      # It waits, because nodes differ during each rollout.
      - alert: MeerkatSettingDiffers
        expr: max without (instance) (meerkat_cluster_setting_differs) == 1
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.setting }} differs: {{ $labels.nodes }}."
          description: "Make it the same on all nodes, and reload them. If it is intended, add it to `cluster.may_differ`."

      - alert: MeerkatStorageAway
        expr: max by (instance, backend) (meerkat_storage_breaker_open) == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} does not reach its database ({{ $labels.backend }})."
          description: "What was acknowledged is safe in the journal. `meerkatctl storage status` tells more."

      - alert: MeerkatStorageNearlyFull
        expr: meerkat_storage_used_bytes > 0.8 * (meerkat_storage_limit_bytes > 0)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The database {{ $labels.backend }} of {{ $labels.instance }} is at over 80 % of its size limit."
          description: "At the limit, messages wait. Raise it, shorten `retention` and run `meerkatctl retention apply`, or move the archive to another backend."

      - alert: MeerkatDeletionPending
        expr: meerkat_deletion_due_timestamp_seconds
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.subject }}: data will be deleted from {{ $value | humanizeTimestamp }} on."
          description: "`meerkatctl retention pending` says what. Correct the settings, or run `meerkatctl retention apply`."

      - alert: MeerkatWritesWait
        expr: sum by (instance) (meerkat_storage_append_bytes) > 64 * 1024 * 1024
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanize1024 }}B wait on {{ $labels.instance }} to be written to the database."
          description: "The database is slower than people write. Clients are held back when too much waits."

      - alert: MeerkatStorageLags
        expr: >
          max by (instance, backend) (meerkat_storage_append_lag_seconds) >= 5
          unless on (instance, backend) meerkat_storage_breaker_open == 1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "Messages wait {{ $value | humanizeDuration }} on {{ $labels.instance }} to be written to {{ $labels.backend }}."
          description: "Storage limits this server, and archive queries wait as long. `meerkatctl check` says what to change."

      - alert: MeerkatJournalFails
        expr: increase(meerkat_journal_errors_total[10m]) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} can't write its journal, or has found damage in it."
          description: "Look at the disk of the data folder: is it full, does the kernel report errors?"

      - alert: MeerkatJournalStalls
        expr: meerkat_journal_stalled_seconds > 30
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} can't sync its journal, so it can't acknowledge messages."
          description: "Repair the disk of the data folder. `dmesg` may have its errors."

      # The counter can be above 0 from the start, which increase() would not see.
      - alert: MeerkatDatabaseDamaged
        expr: meerkat_sqlite_damage_total > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has found damage in its SQLite database."
          description: "The log tells what is damaged, and docs/trouble/durability.md what to do."

      - alert: MeerkatCertificateExpires
        expr: meerkat_certificate_expiry_timestamp_seconds - time() < 7 * 86400
        labels: { severity: warning }
        annotations:
          summary: "The certificate of {{ $labels.domain }} expires in {{ $value | humanizeDuration }}."
          description: "After a renewal, `meerkatctl certificate reload` makes the server use the new one."

      - alert: MeerkatCertificateExpired
        expr: meerkat_certificate_expiry_timestamp_seconds - time() < 0
        labels: { severity: critical }
        annotations:
          summary: "The certificate of {{ $labels.domain }} has expired."
          description: "Clients refuse to connect. Renew it, then `meerkatctl certificate reload`."

      - alert: MeerkatAcmeFails
        expr: meerkat_acme_domains{state=~"failed|overdue"} > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "ACME certificates in the state {{ $labels.state }}: {{ $value }}."
          description: "`meerkatctl acme status` names the domains and the reasons."

      - alert: MeerkatFilesRunOut
        expr: process_open_fds / process_max_fds > 0.8 and on (instance) meerkat_build_info
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanizePercentage }} of the open files that it may have."
          description: "`meerkatctl descriptors` shows who has them. Raise LimitNOFILE in the systemd unit."

      - alert: MeerkatTurnsSlow
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(meerkat_turn_seconds_bucket[5m]))) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Clients of {{ $labels.instance }} wait for {{ $value | humanizeDuration }} and longer."
          description: "`meerkatctl top` shows who keeps the server busy."

      - alert: MeerkatJobsWait
        expr: >
          histogram_quantile(0.99, sum by (instance, pool, le) (rate(meerkat_job_wait_seconds_bucket[5m]))) > 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Jobs of {{ $labels.pool }} wait for {{ $value | humanizeDuration }} on {{ $labels.instance }}."
          description: "The database or service behind it is slow, or has too few threads."

      - alert: MeerkatHandlerSlow
        expr: >
          histogram_quantile(0.99, sum by (instance, plugin, hook, le)
          (rate(meerkat_handler_seconds_bucket[5m]))) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The plugin {{ $labels.plugin }} takes long on {{ $labels.instance }} ({{ $labels.hook }})."
          description: "One of a hundred calls takes {{ $value | humanizeDuration }} and longer."

      - alert: MeerkatLoginsFail
        expr: sum by (instance, reason) (rate(meerkat_login_failures_total[5m])) > 5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanize }} logins fail each second on {{ $labels.instance }}: {{ $labels.reason }}."
          description: "Somebody may be guessing passwords. The log has the addresses."

      - alert: MeerkatRegionAway
        expr: meerkat_region_link_up == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} can't reach the region {{ $labels.region }}."
          description: "Messages for it wait, and requests fail. `meerkatctl region status` tells why."

      - alert: MeerkatRegionLags
        expr: meerkat_region_lag_seconds > 60 and meerkat_region_link_up == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Stanzas for the region {{ $labels.region }} wait on {{ $labels.instance }}, although the link is up."
          description: "The oldest has waited {{ $value | humanizeDuration }}. Look at that region's storage and load."

      - alert: MeerkatLogLost
        expr: increase(meerkat_log_lost_lines_total[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} can't write its log."
          description: "Look at the disk, and at who reads standard error."

      # It waits for longer than the range, or a single failure would be enough on a quiet server.
      - alert: MeerkatPushFails
        expr: >
          sum by (instance, type) (rate(meerkat_app_push_failed_total[15m]))
          > 0.05 * sum by (instance, type) (rate(meerkat_app_push_sent_total[15m]))
        for: 20m
        labels: { severity: warning }
        annotations:
          summary: "Push notifications of {{ $labels.instance }} do not reach Apple, Google or MongoosePush."
          description: "The log has the reason, such as a revoked key. `meerkatctl push test USER` tries again."
