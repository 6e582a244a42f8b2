# promtool test rules meerkat.test.yml

rule_files: [ meerkat.rules.yml ]
evaluation_interval: 1m

tests:
  - interval: 1m
    name: a server that is well
    input_series:
      - { series: 'up{job="meerkat", instance="a"}', values: '1x60' }
      - { series: 'meerkat_build_info{instance="a", version="1"}', values: '1x60' }
      - { series: 'process_start_time_seconds{instance="a"}', values: '100x60' }
      - { series: 'process_open_fds{instance="a"}', values: '100x60' }
      - { series: 'process_max_fds{instance="a"}', values: '1000x60' }
      - { series: 'meerkat_storage_breaker_open{instance="a", backend="sqlite"}', values: '0x60' }
      - { series: 'meerkat_storage_append_bytes{instance="a"}', values: '1000x60' }
      - { series: 'meerkat_storage_append_lag_seconds{instance="a", backend="sqlite"}', values: '0x49 9 0x10' }
      - { series: 'meerkat_journal_errors_total{instance="a"}', values: '0x60' }
      - { series: 'meerkat_log_lost_lines_total{instance="a"}', values: '0x60' }
      - { series: 'meerkat_region_link_up{instance="a", region="us"}', values: '1x49 0 1x10' }
      - { series: 'meerkat_certificate_expiry_timestamp_seconds{instance="a", domain="x"}', values: '9999999x60' }
      - { series: 'meerkat_login_failures_total{instance="a", reason="wrong password"}', values: '0+60x60' }
      - { series: 'meerkat_app_push_sent_total{instance="a", type="people"}', values: '0+100x60' }
      - { series: 'meerkat_app_push_failed_total{instance="a", type="people"}', values: '0+1x60' }
      - { series: 'meerkat_app_push_sent_total{instance="a", type="quiet"}', values: '0+1x60' }
      - { series: 'meerkat_app_push_failed_total{instance="a", type="quiet"}', values: '0x37 1x22' }
      - { series: 'meerkat_turn_seconds_bucket{instance="a", le="0.001"}', values: '0+100x60' }
      - { series: 'meerkat_turn_seconds_bucket{instance="a", le="+Inf"}', values: '0+100x60' }
      - { series: 'meerkat_check_findings{instance="a", status="error"}', values: '0x45 1x4 0x10' }
      - { series: 'meerkat_cluster_setting_differs{instance="a", setting="s", nodes="n"}', values: '_x35 1x20' }
      - { series: 'meerkat_waiting{instance="a", reason="drained"}', values: '1x60' }
      - { series: 'meerkat_waiting{instance="a", reason="lease"}', values: '0x48 1 0x10' }
    alert_rule_test:
      - { eval_time: 50m, alertname: MeerkatWaits }
      - { eval_time: 50m, alertname: MeerkatSettingDiffers }
      - { eval_time: 50m, alertname: MeerkatCheckFails }
      - { eval_time: 50m, alertname: MeerkatDown }
      - { eval_time: 50m, alertname: MeerkatRestarts }
      - { eval_time: 50m, alertname: MeerkatStorageAway }
      - { eval_time: 50m, alertname: MeerkatWritesWait }
      - { eval_time: 50m, alertname: MeerkatStorageLags }
      - { eval_time: 50m, alertname: MeerkatJournalFails }
      - { eval_time: 50m, alertname: MeerkatCertificateExpires }
      - { eval_time: 50m, alertname: MeerkatFilesRunOut }
      - { eval_time: 50m, alertname: MeerkatPushFails }
      - { eval_time: 50m, alertname: MeerkatTurnsSlow }
      - { eval_time: 50m, alertname: MeerkatLoginsFail }
      - { eval_time: 50m, alertname: MeerkatLogLost }
      - { eval_time: 50m, alertname: MeerkatRegionAway }

  - interval: 1m
    name: one that is not
    input_series:
      - { series: 'up{job="meerkat", instance="a"}', values: '1x40 0x20' }
      - { series: 'meerkat_build_info{instance="a", version="1"}', values: '1x60' }
      - { series: 'process_start_time_seconds{instance="a"}', values: '100x20 200x10 300x10 400x20' }
      - { series: 'process_open_fds{instance="a"}', values: '900x60' }
      - { series: 'process_max_fds{instance="a"}', values: '1000x60' }
      - { series: 'meerkat_storage_breaker_open{instance="a", backend="pgsql"}', values: '0x40 1x20' }
      - { series: 'meerkat_storage_append_bytes{instance="a"}', values: '134217728x60' }
      - { series: 'meerkat_storage_append_lag_seconds{instance="a", backend="mysql"}', values: '0x40 9x20' }
      - { series: 'meerkat_deletion_due_timestamp_seconds{instance="a", subject="x"}', values: '604800x60' }
      - { series: 'meerkat_storage_used_bytes{instance="a", backend="dqlite"}', values: '81x60' }
      - { series: 'meerkat_storage_limit_bytes{instance="a", backend="dqlite"}', values: '100x60' }
      - { series: 'meerkat_journal_errors_total{instance="a"}', values: '0x45 1x15' }
      - { series: 'meerkat_region_link_up{instance="a", region="us"}', values: '1x45 0x15' }
      - { series: 'meerkat_cluster_setting_differs{instance="a", setting="s", nodes="n"}', values: '1x60' }
      - { series: 'meerkat_cluster_setting_differs{instance="b", setting="s", nodes="n"}', values: '1x60' }
      - { series: 'meerkat_region_link_up{instance="a", region="asia"}', values: '1x60' }
      - { series: 'meerkat_region_lag_seconds{instance="a", region="asia"}', values: '0x40 90x20' }
      - { series: 'meerkat_certificate_expiry_timestamp_seconds{instance="a", domain="x"}', values: '2400x60' }
      - { series: 'meerkat_acme_domains{instance="a", state="overdue"}', values: '1x60' }
      - { series: 'meerkat_acme_domains{instance="a", state="valid"}', values: '9x60' }
      - { series: 'meerkat_login_failures_total{instance="a", reason="wrong password"}', values: '0+600x60' }
      - { series: 'meerkat_handler_seconds_bucket{instance="a", plugin="mam", hook="stanza_in", le="0.5"}', values: '0x60' }
      - { series: 'meerkat_handler_seconds_bucket{instance="a", plugin="mam", hook="stanza_in", le="1"}', values: '0+9x60' }
      - { series: 'meerkat_handler_seconds_bucket{instance="a", plugin="mam", hook="stanza_in", le="+Inf"}', values: '0+9x60' }
      - { series: 'meerkat_app_push_sent_total{instance="a", type="people"}', values: '0x60' }
      - { series: 'meerkat_app_push_failed_total{instance="a", type="people"}', values: '0+7x60' }
      - { series: 'meerkat_job_wait_seconds_bucket{instance="a", pool="sqlite", le="2"}', values: '0x60' }
      - { series: 'meerkat_job_wait_seconds_bucket{instance="a", pool="sqlite", le="4"}', values: '0+9x60' }
      - { series: 'meerkat_job_wait_seconds_bucket{instance="a", pool="sqlite", le="+Inf"}', values: '0+9x60' }
      - { series: 'meerkat_check_findings{instance="a", status="error"}', values: '1x60' }
      - { series: 'meerkat_check_findings{instance="a", status="warning"}', values: '2x60' }
      - { series: 'meerkat_waiting{instance="a", reason="lease"}', values: '0x48 1 1 0x10' }
      - { series: 'meerkat_waiting{instance="a", reason="storage"}', values: '0x50 1x10' }
      - { series: 'meerkat_journal_stalled_seconds{instance="a"}', values: '0x50 60+60x10' }
    alert_rule_test:
      - eval_time: 50m
        alertname: MeerkatDown
        exp_alerts:
          - exp_labels: { severity: critical, job: meerkat, instance: a }
            exp_annotations:
              summary: "a does not answer."
              description: "On that machine, `systemctl status meerkat` and `journalctl -u meerkat` tell why."
      - eval_time: 39m
        alertname: MeerkatCertificateExpires
        exp_alerts:
          - exp_labels: { severity: warning, instance: a, domain: x }
            exp_annotations:
              summary: "The certificate of x expires in 1m 0s."
              description: "After a renewal, `meerkatctl certificate reload` makes the server use the new one."
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 52m
        exp_samples:
          - { labels: '{alertname="MeerkatDown"}', value: 1 }
          - { labels: '{alertname="MeerkatWaits"}', value: 1 }
          - { labels: '{alertname="MeerkatJournalStalls"}', value: 1 }
          - { labels: '{alertname="MeerkatRestarts"}', value: 1 }
          - { labels: '{alertname="MeerkatCheckFails"}', value: 1 }
          - { labels: '{alertname="MeerkatCheckWarns"}', value: 1 }
          - { labels: '{alertname="MeerkatSettingDiffers"}', value: 1 }
          - { labels: '{alertname="MeerkatStorageAway"}', value: 1 }
          - { labels: '{alertname="MeerkatStorageNearlyFull"}', value: 1 }
          - { labels: '{alertname="MeerkatDeletionPending"}', value: 1 }
          - { labels: '{alertname="MeerkatWritesWait"}', value: 1 }
          - { labels: '{alertname="MeerkatStorageLags"}', value: 1 }
          - { labels: '{alertname="MeerkatJournalFails"}', value: 1 }
          - { labels: '{alertname="MeerkatCertificateExpires"}', value: 1 }
          - { labels: '{alertname="MeerkatCertificateExpired"}', value: 1 }
          - { labels: '{alertname="MeerkatAcmeFails"}', value: 1 }
          - { labels: '{alertname="MeerkatFilesRunOut"}', value: 1 }
          - { labels: '{alertname="MeerkatJobsWait"}', value: 1 }
          - { labels: '{alertname="MeerkatHandlerSlow"}', value: 1 }
          - { labels: '{alertname="MeerkatLoginsFail"}', value: 1 }
          - { labels: '{alertname="MeerkatPushFails"}', value: 1 }
          - { labels: '{alertname="MeerkatRegionAway"}', value: 1 }
          - { labels: '{alertname="MeerkatRegionLags"}', value: 1 }
