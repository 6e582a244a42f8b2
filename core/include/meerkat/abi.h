/*
 * meerkat/abi.h - the version of the boundary, and its change log
 *
 * Rules of the boundary, so that an old plugin runs on a newer core:
 *  1. Handles (mk_module, mk_inst, mk_session, ...) are opaque.
 *  2. A struct the CORE allocates only grows at its end.
 *  3. A struct the PLUGIN allocates starts with .size = sizeof it.
 *  4. A published number (hook id, verdict, status) is never reused.
 *  5. A changed meaning gets a new name; the old one stays for one major.
 * No libxml2, GnuTLS, libevent or database type appears in these headers.
 *
 * Change log
 *  1.0  first published interface.
 *  1.1  claim.h: service domains and entities without an account; MK_IQ_SERVICE,
 *       MK_IQ_ROOM; MK_SLOT_KEEPS. svc/archive.h: archives of others than accounts.
 *  1.1  meerkat/transport.h, mk_plugin.transport; meerkat/server.h;
 *       mk_service_each.
 *  1.1  hook stanza_recovered; mk_get_many, mk_backend.get_many; mk_append_mark,
 *       mk_append_wait; mk_table.link, mk_table.user, MK_COL_FILTER; mk_uid_wall_ms,
 *       mk_uid_at.
 *       mk_ev_job_then, mk_iq_job_then: done may ask for another job.
 *       What an inline handler sends after mk_iq_result follows the answer.
 *  1.1  mk_backend.db_open may answer -MK_EAGAIN.
 *  1.1  mk_count_rows, mk_backend.count: mk_range.limit ends the counting.
 *  1.1  MK_TABLE_TIME, mk_expire, mk_backend.expire.
 *  1.1  mk_source.threads; MK_AUTH_ELSEWHERE; mk_scram_hashes, mk_scram_keys_make,
 *       mk_scram_keys_find.
 *       mk_ev_strip_if; MK_IQ_SECRET.
 *  1.1  mk_sasl_claim.
 *  1.1  mk_inline_job; handlers for each session of Bind 2 (mk_inline_handle).
 *  1.1  svc/sm.h: how many stanzas a client should be given now.
 *  1.1  mk_link_guess_wait, mk_link_guessed_wrong.
 *  1.1  svc/adhoc.h: commands for users (XEP-0050); mk_iq_error_with.
 *       mk_elem_set_str, mk_elem_set_int.
 *  1.2  mk_uid_time, mk_uid_since, mk_uid_seen.
 *  1.3  form.h: data forms, pages of lists (XEP-0059), delay stamps.
 *  1.4  mk_stanza_is_renamed.
 *  1.5  mk_claim.needs_load, load, loaded, entity; mk_claim_entity, mk_iq_entity.
 *  1.6  mk_account_suspend, mk_account_resume, mk_account_is_suspended.
 *  1.7  mk_job_threads; mk_claim_open, mk_claim_close; mk_ev_refuse; plugin.h includes auth.h.
 *  1.8  mk_source.plain_typed; mk_account_plain takes a password as it was typed.
 *       mk_ca_bundle.
 *  1.9  mk_ev_keep.
 *  1.10  mk_origin_eq.
 *  1.11 json.h; mk_command_run, mk_cmd_arg_account, mk_command.values. svc/http.h: bodies in
 *       pieces (struct mk_http_stream); mk_link_ops.drained. Services with a name: mk_claim.name,
 *       mk_claim_is_of, MK_IQ_SERVICES, MK_DISCO_SERVICE, MK_ADHOC_SERVICE.
 *       mk_metrics_write_plain, metrics named _seconds; svc/archive.h: waiting_count,
 *       waiting_drop.
 *  1.12 mk_backend.snapshot_begin, snapshot_end; MK_ARG_FILE, MK_ARG_FILE_NEW, mk_cmd_file.
 *  1.13 transport.h: links that connect to other servers, TLS on links. xmlstream.h: XML
 *       streams with other servers and components.
 *  1.14 mk_stream_is_from, mk_conf_is_network.
 *  1.15 svc/offline.h; mk_archive_svc.wait_all.
 *  1.16 transport.h: streams that no connection carries (mk_stream_apart, mk_stream_messages);
 *       mk_link_authenticated. mk_worker_here, mk_worker_ask.
 *  1.17 mk_claim_open takes the address of a user, and MK_CLAIM_ELSEWHERE.
 *  1.18 mk_elem_attr_ns.
 *  1.19 mk_backend.tables.
 *  1.20 mk_http_route.lost.
 *  1.21 mk_ev_add_id, mk_stanza_id_add.
 *  1.22 mk_http_path_ok.
 *  1.23 svc/names.h.
 *  1.24 mk_wait_begin, mk_wait_end; mk_domain_ascii.
 *  1.25 MK_CAP_SHARED.
 *  1.26 MK_CONF_MAP: settings with entries that the operator names.
 *       transport.h: certificates of both sides (mk_link_proves, mk_transport.asks_certificate,
 *       mk_link_tls_conf.judges_later, mk_link_to.own). xmlstream.h: has_dialback, drained.
 *       mk_send_error; mk_claim_is_here.
 *  1.27 mk_stanza_write.
 *  1.28 cluster.h: the nodes of the cluster, and what a plugin tells itself on another one.
 *  1.29 For acknowledgements between servers: mk_kept_then; mk_link_sent, mk_link_taken;
 *       mk_xmlstream_finish, mk_xmlstream_ops.ending.
 *  1.30 mk_iq_divert; mk_claim_open takes "LABEL.@HOST@", mk_claim.host_type; mk_sessions_visit.
 *       svc/presence.h, svc/disco.h; svc/roster.h: struct mk_roster_watch_svc.
 *  1.31 pack.h: slots that go to another process (mk_slot.name, version, pack, unpack); mk_timer_left.
 *  1.32 mk_cluster_is_open; mk_command.place.
 *  1.33 mk_stream_links.
 *  1.34 mk_iq_job also after the handler has returned.
 *  1.35 mk_send_once.
 *  1.36 mk_elem_add_copy.
 *  1.37 svc/caps.h, svc/pubsub.h, svc/private.h, svc/vcard.h; mk_presence_svc.tell.
 *  1.38 svc/blocking.h; mk_presence_svc.leave.
 *  1.39 MK_M_SKIPS, mk_entity_skip, mk_entity_heed, mk_entity_is_skipped; mk_jid_hash;
 *       mk_expire_older.
 *  1.40 mk_command_run_for, mk_command.who; svc/adhoc.h: ask, told; mk_xmlstream_go_home; svc/posh.h.
 *  1.41 mk_server_key; mk_session_send_to; svc/csi.h; mk_sm_svc.unacked.
 *  1.42 mk_mech.binding, MK_MECH_INLINE; mk_sasl_request, mk_sasl_answer;
 *       MK_INLINE_MECHANISMS, MK_INLINE_SILENT, mk_stream_authenticate; hook password_changed.
 *       mk_source.add_keys, mk_scram_finish, mk_scram_keys_add.
 *  1.43 mk_append_late; svc/inbox.h, svc/rooms.h.
 *  1.44 mk_claim.writes_to_accounts, mk_claim_writes_to_accounts. svc/archive.h: append_sent,
 *       append_again. svc/roster.h: struct mk_roster_more_svc. mk_stream_remote_port.
 *  1.45 svc/invites.h; mk_stream_note, mk_stream_noted.
 *  1.46 MK_CLOSE_MOVED.
 *  1.47 rate.h.
 *  1.48 svc/files.h. mk_command.rest, MK_ARG_ANYBODY, MK_CMD_FOR_ACCOUNT and others; mk_command_ask.
 *       svc/http.h: callers who log in (MK_HTTP_TOKEN, MK_HTTP_ACCOUNT, asker), MK_HTTP_PROBLEMS.
 *  1.49 auth.h: mk_source.password_max, flags, token, certificate; mk_account_remember,
 *       mk_account_token, mk_account_certificate; MK_MECH_CERTIFICATE, mk_sasl_certificate;
 *       mk_sasl_note; mk_mech.end.
 *       send.h; svc/rooms.h: is_there; mk_archive_svc.range; svc/portable.h; struct mk_scram_long;
 *       mk_source.keys, mk_source.add_accounts.
 *  1.50 svc/roster.h: mk_roster_more_svc.contacts, mk_roster_svc.renew.
 *       svc/rooms.h: struct mk_room_guard_svc.
 *       svc/portable.h: rooms.
 *       svc/http.h: MK_HTTP_GUESTS, param, mk_http_route.refused; mk_cmd_told.is_missing.
 *       transport.h: servers with several addresses: mk_link_to.more, mk_link_reached.
 *       mk_percent_encode, mk_base64_decode_lines.
 *  1.51 step.h; svc/events.h.
 *       MK_CLUSTER_MISSED: limits for what waits for another node.
 *       send.h: mk_send_as_client for a client that is connected; mk_send_and_wait.
 *       mk_sessions_visit in jobs. svc/logins.h: mk_administrators_svc.password.
 *       mk_account_list, mk_account_count. MK_ARG_PRIVATE.
 *       svc/rooms.h: struct mk_room_readers_svc.
 *  1.52 MK_CLUSTER_MISSED: limits for what waits for a home, too. mk_iq_ask: an upgrade ends questions.
 *  1.52 svc/logins.h: mk_administrators_svc.code. svc/events.h: "unacknowledged".
 *  1.53 mk_cluster_was_at.
 *  1.54 mk_timer_start_exact.
 *  1.55 mk_session_may_resume.
 *  1.56 hook session_leaving.
 *  1.57 mk_link_will_judge, mk_link_go, mk_xmlstream_imply_headers; mk_http.next_on.
 *  1.58 mk_stream_location.
 *  1.59 mk_stream_links for streams that are apart; inline handlers of account_removed.
 *  1.60 New headers, which plugin.h does not include: async.h, backoff.h, cache.h, delivery.h, hash.h,
 *       list.h, map.h, quota.h, removal.h, sid.h, upgrade.h, url.h, svc/http-client.h.
 *       Hooks message_accepted, stanza_service, s2s_in, s2s_out, account_created, login_failed,
 *       room_entered, room_left; mk_raise_*, mk_send_incoming, mk_ev_is_replay, mk_stanza_derive.
 *       MK_SLOT_REBUILT; pack and unpack of a worker's slot. mk_table.addresses.
 *       mk_blocking_svc.knows, mk_inbox_svc.is_muted, struct mk_room_notices_svc.
 *       For all plugins: rows found by mk_table.user are erased in every domain, and guards in
 *       stanza_deliver do not judge a replayed message again that they have accepted.
 *  1.61 New headers, which plugin.h does not include: backlog.h, backup.h, drain.h, error.h, reserve.h,
 *       rights.h. mk_send_checked. Paged and spooled lists (mk_cmd_more, _spool_*, mk_command_ask_within).
 *       Dormant sessions (delivery.h, svc/sm.h); mk_blocking_check; mk_server_is_serving; mk_json_share.
 *       Reverse proxies (mk_transport.proxies, mk_link_set_remote). Additions marked "1.61" in svc/.
 *       XML streams: skipped elements, and an upgrade that keeps them open (mk_xmlstream_pack).
 *       For all plugins: mk_ev_deliver leaves a message untaken if the session's backlog is full,
 *       mk_session_unsent counts the backlog, and HTTP routes also match with a trailing slash.
 *  1.62 New headers, which plugin.h does not include: append.h, reads.h, reconcile.h, replica.h.
 *       MK_CACHE_AT_HOME; mk_rate_new_shared; mk_logins_are_refused; mk_backend.read_many.
 *       Forwarding of HTTP requests to another node, and other additions: see "1.62" in svc/.
 *       Connections of an MK_CAP_SHARED backend built for 1.62 may change threads between calls.
 *  1.63 New headers, which plugin.h does not include: compact.h, fair.h. mk_session_has_unread_input.
 *       Deferred rows (mk_append_deferred, mk_ev_is_journaled, mk_ev_replays_rows_only).
 *  1.64 Backends that promise less than a SQL database: mk_table.needs, group, feature and duplicates;
 *       mk_write_each, mk_scan_partition; MK_CAP_EXPLICIT and the other additions marked "1.64" in
 *       backend.h and append.h. Tables and backends that do not use them are treated as before.
 *       For all plugins: mk_batch with a single deletion of a missing row returns OK, as documented.
 *       New headers: carry.h, domains.h, gauge.h, move.h, pool.h, region.h, relay.h, replicated.h,
 *       start.h, words.h, svc/push.h.
 *       fair.h: mk_feature_threads, mk_job_count_file, mk_job_threads_if_apart.
 *       reconcile.h: MK_RECONCILE_REGION*, mk_reconcile_raise, mk_reconcile_worker_stop.
 *       removal.h: MK_REMOVAL_END, MK_REMOVAL_MISSED; mk_removal_each_row, _finish, _is_unfinished,
 *       _missed and _repeat. server.h: mk_server_secret, mk_server_adopt_secret, mk_server_count_accounts.
 *       transport.h: links with a CA and certificates of the plugin's own (mk_certificate_issue,
 *       mk_link_peer_name); mk_link_ops.secured, mk_link_set_limits, mk_transport_is_listening.
 *       svc/blocking.h: check_many. svc/http.h: MK_HTTP_AT_HOME, MK_HTTP_USERS_AT_HOME.
 *       svc/http-client.h: groups of requests. svc/invites.h: locate.
 *  1.65 New headers: compatibility.h, running.h, svc/amp.h.
 *       mk_command.result; mk_asker_has_command; mk_domains_each; mk_send_as_account and _checked;
 *       mk_session_other_recipient, mk_session_send_held.
 *       svc/archive.h: find, MK_ARCHIVE_MONGOOSEIM_FEATURES. svc/http.h: MK_HTTP_ANY_HOST, MK_HTTP_YIELDS.
 *       svc/portable.h: services; compare, remove, write_room; mk_portable_differs, _is_compared, _is_sync.
 *  1.66 New headers: certificates.h, check.h, login.h, password.h, probe.h, svc/groups.h,
 *       svc/registration.h, svc/self-service.h.
 *       mk_plugin.checks; mk_alloc_sparse; mk_domain_services_each; mk_iq_error_with_payload;
 *       mk_removal_track, mk_removal_mark_tracked; mk_url_for_domain; mk_portable_displaced.
 *       transport.h: mk_transport.upgrade_losses, mk_transport_port, listeners without TLS by default.
 *       svc/archive.h: prefs, load_prefs. svc/http-client.h: MK_HTTP_CLIENT_NO_REUSE.
 *       svc/http.h: MK_HTTP_SESSIONS, session_open, session_close, form, mk_http_route.matches.
 *       svc/invites.h: reset, struct mk_admin_grants_svc. svc/logins.h: check_name.
 *       svc/rooms.h: struct mk_room_posts_svc, struct mk_room_data_svc. svc/roster.h: covers, and shared
 *       contacts that users can rename. svc/vcard.h: struct mk_vcard_view_svc.
 *  1.67 New header: export.h.
 *       mk_ev_is_from_command; mk_link_listener_has_tls; mk_wall_usec; is_subdomain in xmlstream.h.
 *       certificates.h: mk_stream_copy_certificate, mk_stream_ignore_certificate,
 *       mk_origin_may_use_certificate. svc/files.h: url, put_url. svc/inbox.h: latest.
 *       svc/http.h: MK_HTTP_CATCH_ALL, MK_HTTP_CATEGORIES, allows. svc/pubsub.h: old_node_type.
 *       svc/push.h: notifications of push nodes, and forms as data. svc/sm.h: is_detached.
 *  1.68 mk_table.traits; account.h, audit.h, full.h, maker.h, tombstone.h. Timers and IQ requests stay
 *       valid while their plugin stops. Other headers that plugin.h does not include mark their additions
 *       with "1.68".
 *       bounce.h, buf.h, document.h, import.h, lease.h, workaround.h, svc/probe.h. mk_plugin.workarounds.
 *       mk_arena_wipe; mk_elem_each_attr, _remove_if, _render; mk_entity_is_held; mk_store_job_end;
 *       mk_service_each_stored; mk_cmd_goes_on, _progress, _warn, _none, _read_text.
 *       The compiler warns of the mk_on_* functions that are always refused.
 *  1.69 cursor.h. Other headers mark their additions with "1.69".
 *  1.70 activity.h, copies.h, retention.h. Other headers mark their additions with "1.70".
 *  1.71 MK_CONF_DELETES, MK_CONF_PER_NODE. Other headers mark their additions with "1.71".
 *  1.72 app_command.h, chat.h, restored.h, update.h, svc/login-tokens.h, svc/node-data.h, svc/send-guard.h.
 *       Other headers mark their additions with "1.72".
 *  1.73 admission.h, connection.h, connection_limit.h, first_domain.h, svc/http-url.h; additions to
 *       other headers.
 */
#ifndef MK_ABI_H
#define MK_ABI_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define MK_ABI_MAJOR     1u    /* changes when an old plugin can't run    */
#define MK_ABI_MINOR     73u   /* grows with every addition               */
#ifndef MK_ABI_TARGET          /* oldest core minor the author needs      */
#define MK_ABI_TARGET MK_ABI_MINOR
#endif
#define MK_PLUGIN_MAGIC  0x4d4b5031u                          /* "MKP1"   */

/* What a binary was built for; printed when a plugin is refused. */
#if defined(__LP64__)
#define MK_ABI_MODEL "lp64"
#else
#define MK_ABI_MODEL "ilp32"
#endif
#if __BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__
#define MK_ABI_ORDER "le"
#else
#define MK_ABI_ORDER "be"
#endif
#define MK_ABI_BUILD MK_ABI_MODEL " " MK_ABI_ORDER " time64"

#define MK_API __attribute__((visibility("default")))

#ifdef __cplusplus
#define MK_BEGIN_DECLS extern "C" {
#define MK_END_DECLS }
#else
#define MK_BEGIN_DECLS
#define MK_END_DECLS
#endif

#endif
