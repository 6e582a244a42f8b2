# Recording rules that give Meerkat's metrics the names of MongooseIM 6.8, for its dashboards and alerts.
#
# Some count slightly different things. Sessions are open client streams, and logins are those by password.
# The archive's counters include rooms. Registrations and removals are those by clients. Available nodes are
# those that Prometheus reaches. Only the series with label_replace have the label host_type.
groups:
  - name: mongooseim
    rules:
      - record: mod_roster_get_count
        expr: label_replace(meerkat_roster_gets_total, "host_type", "$1", "type", "(.*)")
      - record: mod_roster_set_count
        expr: label_replace(meerkat_roster_sets_total, "host_type", "$1", "type", "(.*)")
      - record: mod_roster_push_count
        expr: label_replace(meerkat_roster_pushes_total, "host_type", "$1", "type", "(.*)")
      - record: mod_mam_pm_archive_message_count
        expr: label_replace(meerkat_mam_stored_total, "host_type", "$1", "type", "(.*)")
      - record: mod_mam_pm_lookup_count
        expr: label_replace(meerkat_mam_queries_total, "host_type", "$1", "type", "(.*)")
      - record: mod_muc_rooms_online
        expr: label_replace(meerkat_muc_rooms, "host_type", "$1", "type", "(.*)")
      - record: mod_ping_response_timeout_count
        expr: label_replace(meerkat_ping_timeouts_total, "host_type", "$1", "type", "(.*)")
      - record: mod_privacy_set_count
        expr: label_replace(meerkat_blocking_changes_total, "host_type", "$1", "type", "(.*)")
      - record: mod_event_pusher_http_sent_count
        expr: label_replace(meerkat_events_told_total, "host_type", "$1", "type", "(.*)")
      - record: mod_event_pusher_http_sent_failure_count
        expr: label_replace(meerkat_events_failed_total, "host_type", "$1", "type", "(.*)")
      - record: auth_register_user_count
        expr: label_replace(meerkat_register_registered_total, "host_type", "$1", "type", "(.*)")
      - record: auth_unregister_user_count
        expr: label_replace(meerkat_register_removed_total, "host_type", "$1", "type", "(.*)")
      - record: sm_session_logins
        expr: label_replace(meerkat_scram_logins_total + meerkat_plain_logins_total,
          "host_type", "$1", "type", "(.*)")
      - record: sm_session_count
        expr: meerkat_streams_open
      - record: sm_node_sessions_count
        expr: meerkat_streams_open
      - record: sm_total_sessions_count
        expr: sum without (instance) (meerkat_streams_open)
      - record: c2s_auth_failed_count
        expr: meerkat_auth_failures_total
      - record: xmpp_element_in_stanza_count
        expr: sum without (kind) (meerkat_stanzas_received_total)
        labels: { connection_type: c2s }
      - record: xmpp_element_in_message_count
        expr: sum without (kind) (meerkat_stanzas_received_total{kind="message"})
        labels: { connection_type: c2s }
      - record: xmpp_element_in_presence_count
        expr: sum without (kind) (meerkat_stanzas_received_total{kind="presence"})
        labels: { connection_type: c2s }
      - record: xmpp_element_in_iq_count
        expr: sum without (kind) (meerkat_stanzas_received_total{kind="iq"})
        labels: { connection_type: c2s }
      - record: xmpp_element_out_stanza_count
        expr: sum without (kind) (meerkat_stanzas_sent_total)
        labels: { connection_type: c2s }
      - record: xmpp_element_out_message_count
        expr: sum without (kind) (meerkat_stanzas_sent_total{kind="message"})
        labels: { connection_type: c2s }
      - record: xmpp_element_out_presence_count
        expr: sum without (kind) (meerkat_stanzas_sent_total{kind="presence"})
        labels: { connection_type: c2s }
      - record: xmpp_element_out_iq_count
        expr: sum without (kind) (meerkat_stanzas_sent_total{kind="iq"})
        labels: { connection_type: c2s }
      - record: system_memory_total
        expr: process_resident_memory_bytes and on (job, instance) meerkat_build_info
      - record: system_up_time_seconds
        expr: (time() - process_start_time_seconds) and on (job, instance) meerkat_build_info
      - record: tls_cert_remaining_days_count
        expr: floor((meerkat_certificate_expiry_timestamp_seconds - time()) / 86400)
      - record: cets_info_available_nodes
        expr: count without (instance) (meerkat_streams_open)
