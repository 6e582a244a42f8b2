/*
 * conf/core.c - what the core's sections may hold: types, defaults, ranges, words
 *
 * Data only. An item without LIVE needs a restart to change. The defaults are
 * safe on the open internet; a deployment that needs more says so.
 */
#include "conf/core.h"

#include "base/ban.h"

#define LIVE    MK_CONF_RELOAD
#define RESTART 0
#define NODE    MK_CONF_PER_NODE       /* in the sections that nodes compare */

#define AT(S, field, ctype)                                                          \
	((uint32_t)(offsetof(S, field) + sizeof(char[__builtin_types_compatible_p(        \
	 __typeof__(((S *)0)->field), ctype) ? 1 : -1]) - 1))
#define BOOL(S, key, field, fl, dflt, doc) \
	{ key, MK_CONF_BOOL, fl, AT(S, field, bool), dflt, NULL, doc, NULL }
#define INT(S, key, field, fl, dflt, range, doc) \
	{ key, MK_CONF_INT, fl, AT(S, field, int64_t), dflt, range, doc, NULL }
#define TIME(S, key, field, fl, dflt, range, doc) \
	{ key, MK_CONF_DURATION, fl, AT(S, field, int64_t), dflt, range, doc, NULL }
#define SIZE(S, key, field, fl, dflt, range, doc) \
	{ key, MK_CONF_SIZE, fl, AT(S, field, int64_t), dflt, range, doc, NULL }
#define WORD(S, key, field, fl, dflt, words, doc) \
	{ key, MK_CONF_ENUM, fl, AT(S, field, int), dflt, words, doc, NULL }
#define LIST(S, key, field, fl, dflt, words, doc) \
	{ key, MK_CONF_LIST, fl, AT(S, field, struct mk_conf_list), dflt, words, doc, NULL }
#define TEXT(S, kind, key, field, fl, dflt, range, doc) \
	{ key, kind, fl, AT(S, field, const char *), dflt, range, doc, NULL }
#define SCHEMA(name, S, items) \
	const struct mk_conf_schema name = { sizeof(struct mk_conf_schema), \
		sizeof(struct mk_conf_item), sizeof(S), items }

typedef struct mk_config C;

static const struct mk_conf_item server_items[] = {
	TEXT(C, MK_CONF_FILE, "data_dir", data_dir, RESTART, "/var/lib/meerkat", NULL,
		"Folder for the database and the journal."),
	TEXT(C, MK_CONF_FILE, "run_dir", run_dir, RESTART, "/run/meerkat", NULL,
		"Folder for the control socket."),
	TEXT(C, MK_CONF_FILE, "control_socket", control_socket, RESTART, NULL, NULL,
		"Control socket of meerkatctl. Not set: meerkat.sock in run_dir."),
	LIST(C, "plugin_dirs", plugin_dirs, LIVE, MK_PLUGIN_DIR, NULL,
		"Folders from which plugins are loaded."),
	INT(C, "workers", workers, RESTART, "0", "0..256",
		"Threads that own connections. 0: one per processor, within the CPU affinity and quota."),
	INT(C, "jobs", jobs, RESTART, "0", "0..256",
		"Threads of each storage backend that does not set `threads`. 0: as many as there are "
		"workers, but from 4 to 32."),
	BOOL(C, "io_uring", io_uring, RESTART, "yes",
		"Workers write to many sockets by one system call, where the system allows io_uring."),
	INT(C, "node_id", node_id, RESTART, "0", "0..1023",
		"Number that each message id contains. In a cluster, storage gives each node its own."),
	TIME(C, "watchdog", watchdog_ms, LIVE, "100ms", "0|10ms..10m",
		"The log reports a worker that hangs for longer than this. 0: never."),
	INT(C, "measure", measure, LIVE, "0", "0..1000000",
		"One of so many calls of plugins' handlers is measured, for the metric "
		"meerkat_handler_seconds. 0: none."),
	TIME(C, "shutdown", shutdown_ms, LIVE, "10s", "0..10m",
		"Time that an orderly stop may wait for clients and other servers."),
	{ 0 }
};
SCHEMA(mk_server_schema, C, server_items);

static const struct mk_conf_item log_items[] = {
	WORD(C, "level", log.level, LIVE, "info", "error|warn|notice|info|debug",
		"Lowest level of the lines that are written."),
	WORD(C, "format", log.format, LIVE, "logfmt", "logfmt|json",
		"Format of the lines."),
	TEXT(C, MK_CONF_FILE, "file", log.file, LIVE, NULL, NULL,
		"File to write to. Not set: standard error, which systemd keeps in its journal."),
	{ 0 }
};
SCHEMA(mk_log_schema, C, log_items);

static const struct mk_conf_item tls_items[] = {
	TEXT(C, MK_CONF_STRING, "priorities", tls_priorities, LIVE, NULL, NULL,
		"GnuTLS priority string. Not set: TLS 1.2 and 1.3 with forward secrecy and AEAD, as far as "
		"the system's policy allows them."),
	BOOL(C, "tickets", tls_tickets, LIVE, "yes",
		"Session tickets let clients resume TLS without a full handshake."),
	BOOL(C, "early_data", tls_early_data, LIVE, "no",
		"Clients that resume TLS 1.3 with a ticket may send 8 KB with their first message (0-RTT), "
		"such as a FAST login. It is processed after the handshake, so a replay has no effect. It "
		"lacks forward secrecy. It needs a c2s listener, and a key share for the server's first "
		"group, usually X25519."),
	BOOL(C, "compact", tls_compact, LIVE | NODE, "yes",
		"After a handshake with TLS 1.3, keep only its keys: 0.3 KB instead of 10 KB for each "
		"connection. Holds for new connections."),
	{ 0 }
};
SCHEMA(mk_tls_schema, C, tls_items);

static const struct mk_conf_item limits_items[] = {
	SIZE(C, "preauth_stanza", limits.preauth_stanza_bytes, LIVE, "8KB", "1KB..1MB",
		"Largest element before authentication."),
	INT(C, "preauth_elements", limits.preauth_elements, LIVE, "32", "4..10000",
		"Elements inside an element before authentication."),
	INT(C, "preauth_depth", limits.preauth_depth, LIVE, "8", "2..256",
		"Depth of an element before authentication."),
	INT(C, "preauth_attributes", limits.preauth_attrs, LIVE, "16", "4..256",
		"Attributes of an element before authentication."),
	SIZE(C, "stanza", limits.stanza_bytes, LIVE, "256KB", "1KB..16MB",
		"Largest stanza, also before authentication. RFC 6120 13.12 demands at least 10000 bytes."),
	INT(C, "elements", limits.elements, LIVE, "4096", "8..1000000",
		"Elements in a stanza."),
	INT(C, "depth", limits.depth, LIVE, "64", "4..256",
		"Depth of a stanza."),
	INT(C, "attributes", limits.attrs, LIVE, "64", "4..1024",
		"Attributes of an element."),
	TIME(C, "auth_timeout", limits.auth_timeout_ms, LIVE, "30s", "100ms..1h",
		"Time within which a new connection must log in and bind a resource."),
	INT(C, "auth_attempts", limits.auth_attempts, LIVE, "5", "1..100",
		"Failed authentications of a connection before it is closed."),
	INT(C, "preauth_per_address", limits.preauth_per_address, LIVE, "64", "0..1000000",
		"Unauthenticated connections from one IP address (IPv6: from one /64). 0: no "
		"limit."),
	INT(C, "preauth_total", limits.preauth_total, LIVE | NODE, "0", "0..10000000",
		"Unauthenticated connections in all. 0: a fifth of the open files that the "
		"process may have, and at most 8 for each MB of limits.memory. "
		"Half as many more may wait, unread, while the server is busy."),
	INT(C, "connections_per_address", limits.connections_per_address, LIVE, "0",
		"0..10000000", "Connections from one IP address. 0: no limit."),
	INT(C, "accepts_per_second", limits.accepts_per_second, LIVE, "0", "0..1000000",
		"New connections from one IP address per second. 0: no limit."),
	INT(C, "handshakes", limits.handshakes, LIVE | NODE, "10000", "1..10000000",
		"TLS handshakes at the same time (20 KB each). At listeners other than c2s, "
		"as many more wait for their turn. "
		"Beyond that, the client that has been silent for longest is disconnected."),
	SIZE(C, "output", limits.out_bytes, LIVE, "1MB", "4KB..1GB",
		"Output buffer of one connection. Stanzas for a client go to its backlog while a quarter "
		"of this is in use. Other connections are closed if it overflows."),
	SIZE(C, "backlog", limits.backlog_bytes, LIVE, "32MB", "1MB..1GB",
		"Memory of stanzas from others that wait for one slow client. Beyond it, messages go to "
		"offline storage, requests get an error, and other stanzas are dropped."),
	SIZE(C, "backlog_total", limits.backlog_total_bytes, LIVE | NODE, "512MB", "1MB..",
		"Memory of all that waits for slow clients on this node: backlogs, unacknowledged stanzas "
		"and unread answers. While it is used up, each of them may have 1MB. At most an eighth of "
		"limits.memory applies."),
	SIZE(C, "memory", limits.memory_bytes, LIVE | NODE, "0", "0|8MB..",
		"Memory of this node. Near it, caches shrink, long queues go to storage, and logins slow "
		"down. 0: the limit of the cgroup, or nine tenths of the machine's memory."),
	TIME(C, "write_timeout", limits.write_timeout_ms, LIVE, "30s", "100ms..1h",
		"A client is disconnected if it reads nothing for this long while output waits for it."),
	TIME(C, "keepalive", limits.keepalive_ms, LIVE, "0", "0|1s..1d",
		"The server sends white space to a client this often, for proxies that cut quiet "
		"connections. 0: never. TCP keepalive is always on."),
	TIME(C, "idle_timeout", limits.idle_timeout_ms, LIVE, "0", "0|1s..7d",
		"A client that has sent nothing for this long is disconnected. 0: never."),
	SIZE(C, "turn_bytes", limits.turn_bytes, LIVE | NODE, "64KB", "1KB..64KB",
		"Bytes that are read from a connection before others have their turn."),
	INT(C, "turn_stanzas", limits.turn_stanzas, LIVE | NODE, "100", "1..10000",
		"Stanzas of a connection that are handled before others have their turn; "
		"fewer if they take long."),
	INT(C, "account_share", limits.account_share, LIVE | NODE, "20", "0..100",
		"Per cent of one core that an account may use while others wait; writes to disk count, too. "
		"Beyond it, the server reads its input more slowly. 0: no limit."),
	INT(C, "stanza_rate", limits.stanza_rate, LIVE, "0", "0..1000000",
		"Stanzas per second of a session. 0: no limit."),
	INT(C, "stanza_burst", limits.stanza_burst, LIVE, "0", "0..10000000",
		"Stanzas that may exceed the rate at once. 0: those of one second."),
	SIZE(C, "byte_rate", limits.byte_rate, LIVE, "0", "0|256..2GB",
		"Bytes per second of a connection. 0: no limit."),
	SIZE(C, "byte_burst", limits.byte_burst, LIVE, "0", "0..2GB",
		"Bytes that may exceed the rate at once. 0: those of one second."),
	INT(C, "peer_stanza_rate", limits.peer_stanza_rate, LIVE, "0", "0..1000000",
		"Stanzas per second that another server or a component may send by one stream. 0: no limit."),
	INT(C, "peer_stanza_burst", limits.peer_stanza_burst, LIVE, "0", "0..10000000",
		"Stanzas that may exceed that rate at once. 0: those of one second."),
	INT(C, "password_hashes", limits.hash_rate, LIVE | NODE, "200", "1..1000000",
		"Passwords that this node hashes per second."),
	INT(C, "wrong_passwords", limits.wrong_passwords, LIVE, "20", "1..1000000",
		"Wrong administrator passwords by HTTP from one IP address (IPv6: from one /64) "
		"per minute, at all nodes of a cluster together. With more, it has to wait."),
	{ 0 }
};
SCHEMA(mk_limits_schema, C, limits_items);

#define FEATURE(id, name, doc) \
	TEXT(C, MK_CONF_STRING, name, storage_feature[MK_FEATURE_##id], RESTART, NULL, NULL, doc),
static const struct mk_conf_item storage_items[] = {
	TEXT(C, MK_CONF_STRING, "default", storage_default, RESTART, "sqlite", NULL,
		"Backend of all tables for which no other is named."),
	MK_FEATURES(FEATURE)
	INT(C, "append_queue", append_queue, RESTART | NODE, "200000", "64..10000000",
		"Rows that may wait for write-behind. With more, senders wait."),
	SIZE(C, "append_memory", append_memory, RESTART | NODE, "256MB", "1MB..",
		"Memory for these rows, up to an eighth of limits.memory. With more, senders wait."),
	TIME(C, "append_wait", append_wait_ms, RESTART | NODE, "500ms", "0..1s",
		"How long write-behind waits for more rows before it writes."),
	TIME(C, "archive_wait", archive_wait_ms, RESTART | NODE, "1m", "0..10m",
		"How long rows of archives may wait in the journal, so that SQLite writes more of them at "
		"once. Queries see them without delay. 0: no longer than other rows; that is the default "
		"if append_wait is set."),
	TIME(C, "start_wait", start_wait_ms, RESTART | NODE, "1d", "0..365d",
		"How long the start waits for a database that can't be reached yet. 0: not at "
		"all."),
	{ 0 }
};
SCHEMA(mk_storage_schema, C, storage_items);

static const struct mk_conf_item journal_items[] = {
	SIZE(C, "segment", journal_segment, RESTART, "16MB", "64KB..1GB",
		"Size of one journal file."),
	SIZE(C, "max", journal_max, RESTART, "2GB", "128KB..1TB",
		"Size of all journal files. When they are full, senders wait."),
	TIME(C, "sync", journal_sync_ms, RESTART, "2ms", "0..1s",
		"How long the journal waits for more stanzas before it syncs."),
	TIME(C, "ack_delay", journal_ack_delay_ms, RESTART, "200ms", "0..1s",
		"How long a client's acknowledgement may wait, so that more messages share a sync. "
		"While few clients send, a quarter of it applies, but it is not shortened below 50 ms. "
		"Delivery does not wait, nor does a client that sends as soon as it is acknowledged."),
	{ 0 }
};
SCHEMA(mk_journal_schema, C, journal_items);

static const struct mk_conf_item backend_items[] = {
	TEXT(struct mk_config_backend, MK_CONF_STRING, "plugin", plugin, RESTART, NULL, NULL,
		"Plugin of this backend. Not set: the plugin with the name of the entry."),
	INT(struct mk_config_backend, "threads", threads, RESTART | NODE, "0", "0..256",
		"Threads for jobs, each of which uses one connection at a time. 0: as many as there are "
		"workers, but from 4 to 32. Not set: server.jobs."),
	INT(struct mk_config_backend, "connections", connections, RESTART | NODE, "0", "0|2..1024",
		"Largest number of connections to a database server. They are opened as the load needs them. "
		"Up to half of them write messages. 0: threads + 2, or with `threads: 0` half as many again "
		"as threads; but above six, all nodes together take at most half of the database's "
		"max_connections."),
	TIME(struct mk_config_backend, "idle_timeout", idle_ms, RESTART | NODE, "4s", "10ms..365d",
		"How long a connection to a database server stays open without use. Two always stay open."),
	{ 0 }
};
SCHEMA(mk_backend_schema, struct mk_config_backend, backend_items);

static const struct mk_conf_item type_items[] = {
	LIST(struct mk_config_type, "auth", auth, LIVE, "internal", NULL,
		"Credential sources, in the order in which they are asked."),
	LIST(struct mk_config_type, "mechanisms", mechanisms, LIVE, NULL, NULL,
		"SASL mechanisms that are offered. Empty: all but ANONYMOUS."),
	WORD(struct mk_config_type, "durability", durability, LIVE, "wal", "async|wal|commit",
		"When a stanza is acknowledged: at once, when the journal has it, or when the "
		"database has it."),
	INT(struct mk_config_type, "max_resources", max_resources, LIVE, "10", "1..10000",
		"Sessions of an account at a time. One that has lost its connection makes room for a login."),
	WORD(struct mk_config_type, "resource_conflict", resource_conflict, LIVE, "replace",
		"replace|refuse|replace_oldest",
		"What happens to a second session with the same resource: it replaces the first, "
		"or is refused while the first has a connection. replace_oldest: like replace, and a login "
		"above max_resources ends the oldest session."),
	BOOL(struct mk_config_type, "legacy_session", legacy_session, LIVE, "yes",
		"Stream features include <session/>, which clients of RFC 3921 need."),
	WORD(struct mk_config_type, "invalid_from", invalid_from, LIVE, "reject", "reject|strip",
		"What happens if a client names another address than its own as `from` of a stream or a "
		"stanza: the stream ends, or the attribute is ignored."),
	WORD(struct mk_config_type, "compatibility", compatibility, LIVE, "none", "none|mongooseim",
		"With mongooseim, clients and scripts get the answers that MongooseIM gives, also where "
		"these depart from a specification."),
	LIST(struct mk_config_type, "workarounds_off", workarounds_off, LIVE, NULL, NULL,
		"Workarounds that stay off, such as scram.unknown-name. "
		"'meerkatctl workarounds' lists them."),
	{ 0 }
};
SCHEMA(mk_type_schema, struct mk_config_type, type_items);

static const struct mk_conf_item domain_items[] = {
	TEXT(struct mk_config_domain, MK_CONF_STRING, "type", type, LIVE, NULL, NULL,
		"Host type. It may be left out if there is only one."),
	TEXT(struct mk_config_domain, MK_CONF_FILE, "certificate", certificate, LIVE, NULL, NULL,
		"File or folder with the certificate and those of its issuers, in any order, and the "
		"key; a list for more than one, such as an RSA certificate beside an ECDSA one."),
	TEXT(struct mk_config_domain, MK_CONF_FILE, "key", key, LIVE, NULL, NULL,
		"Private key, if it lies neither in the certificate's file nor beside it."),
	{ 0 }
};
SCHEMA(mk_domain_schema, struct mk_config_domain, domain_items);

static const struct mk_conf_item listener_items[] = {
	TEXT(struct mk_config_listener, MK_CONF_STRING, "kind", kind, LIVE | MK_CONF_REQUIRED,
		NULL, NULL, "Who connects: c2s for XMPP clients, http for HTTP, or the name of a "
		"plugin that has its own listeners."),
	INT(struct mk_config_listener, "port", port, LIVE | MK_CONF_REQUIRED, NULL, "0..65535",
		"TCP port. 0: any that is free."),
	TEXT(struct mk_config_listener, MK_CONF_ADDR, "address", address, LIVE | NODE, "", "address",
		"Address to listen on. Empty: all, IPv4 and IPv6."),
	WORD(struct mk_config_listener, "tls", tls, LIVE, "starttls",
		"none|starttls-optional|starttls|direct",
		"starttls: clients must use STARTTLS. direct: TLS from the first byte (XEP-0368); "
		"the default of all kinds but c2s."),
	BOOL(struct mk_config_listener, "unsafe_plain_without_tls", plain_without_tls, LIVE, "no",
		"Lets clients log in without TLS, for tests or behind a proxy that does TLS."),
	BOOL(struct mk_config_listener, "proxy_protocol", proxy_protocol, LIVE | NODE, "no",
		"Connections begin with a PROXY header (version 1 or 2)."),
	LIST(struct mk_config_listener, "proxy_from", proxy_from, LIVE | NODE, "127.0.0.0/8, ::1/128", NULL,
		"Addresses of proxies whose PROXY header is believed."),
	TEXT(struct mk_config_listener, MK_CONF_REF, "shaper", shaper, LIVE, "",
		"section:shapers", "Rates for the connections of this listener, instead of those "
			"in limits."),
	INT(struct mk_config_listener, "backlog", backlog, LIVE | NODE, "4096", "1..65535",
		"Connections that may wait to be accepted."),
	BOOL(struct mk_config_listener, "client_certificates", client_certificates, LIVE, "no",
		"Ask clients for a certificate, with which they may log in (plugin certificates). Their "
		"TLS sessions are not resumed then."),
	BOOL(struct mk_config_listener, "hide_service", hide_service, LIVE, "no",
		"A connection that does not begin with a stream header is closed without a stream error. "
		"For XMPP over TCP; HTTP still answers."),
	TEXT(struct mk_config_listener, MK_CONF_FILE, "client_ca", client_ca, LIVE, NULL, "shared",
		"PEM file with authorities, and any revocation lists. Only clients with a certificate of "
		"theirs can connect; they still have to log in. Needs tls: direct, or starttls with c2s."),
	BOOL(struct mk_config_listener, "unsafe_self_signed_clients", self_signed_clients, LIVE, "no",
		"With client_ca, also accepts any self-signed certificate. Anybody can make one."),
	BOOL(struct mk_config_listener, "xmpp", xmpp, LIVE, "no",
		"The port also serves XMPP with direct TLS, to clients and servers that ask for it by ALPN "
		"(XEP-0368), and to clients that send no ALPN. For a listener of kind http on port 443."),
	{ 0 }
};
SCHEMA(mk_listener_schema, struct mk_config_listener, listener_items);

static const struct mk_conf_item shaper_items[] = {
	INT(struct mk_config_shaper, "stanza_rate", stanza_rate, LIVE, "0", "0..1000000",
		"Stanzas per second of a session. 0: no limit."),
	INT(struct mk_config_shaper, "stanza_burst", stanza_burst, LIVE, "0", "0..10000000",
		"Stanzas that may exceed the rate at once. 0: those of one second."),
	SIZE(struct mk_config_shaper, "byte_rate", byte_rate, LIVE, "0", "0|256..2GB",
		"Bytes per second of a connection. 0: no limit."),
	SIZE(struct mk_config_shaper, "byte_burst", byte_burst, LIVE, "0", "0..2GB",
		"Bytes that may exceed the rate at once. 0: those of one second."),
	INT(struct mk_config_shaper, "peer_stanza_rate", peer_stanza_rate, LIVE, "0", "0..1000000",
		"Stanzas per second that another server or a component may send by one stream. 0: no limit."),
	INT(struct mk_config_shaper, "peer_stanza_burst", peer_stanza_burst, LIVE, "0", "0..10000000",
		"Stanzas that may exceed that rate at once. 0: those of one second."),
	{ 0 }
};
SCHEMA(mk_shaper_schema, struct mk_config_shaper, shaper_items);

static const struct mk_conf_item cluster_items[] = {
	TEXT(struct mk_config_cluster, MK_CONF_STRING, "name", name, RESTART | NODE, NULL, NULL,
		"Name of this node, which its certificate holds: letters, digits, '.', '_' and '-'. "
		"Not set: the server is not a node."),
	TEXT(struct mk_config_cluster, MK_CONF_STRING, "address", address, RESTART | NODE, NULL,
		MK_SYNTAX_HOST_PORT,
		"HOST:PORT where this node listens and the others reach it. Required for a node."),
	TEXT(struct mk_config_cluster, MK_CONF_STRING, "public_address", public_address, RESTART | NODE, NULL,
		MK_SYNTAX_HOST_PORT,
		"HOST or HOST:PORT where clients reach this very node. A node that is drained sends "
		"clients there, and they prefer it when they resume a session. PORT is that for STARTTLS."),
	LIST(struct mk_config_cluster, "seeds", seeds, RESTART | NODE, NULL, MK_SYNTAX_HOST_PORT,
		"HOST:PORT of some other nodes. A host name may have the addresses of all nodes."),
	TEXT(struct mk_config_cluster, MK_CONF_FILE, "seeds_file", seeds_file, RESTART, NULL, NULL,
		"File with more of them, one a line, read at the start."),
	TEXT(struct mk_config_cluster, MK_CONF_FILE, "ca", ca, LIVE, NULL, NULL,
		"Certificate of the cluster's own CA. Not set: the one from 'meerkatctl cluster join'."),
	TEXT(struct mk_config_cluster, MK_CONF_FILE, "certificate", certificate, LIVE, NULL, NULL,
		"Certificate of this node. Not set: the one from 'meerkatctl cluster join'."),
	TEXT(struct mk_config_cluster, MK_CONF_FILE, "key", key, LIVE, NULL, NULL,
		"Private key, if it does not lie in the certificate's file."),
	TEXT(struct mk_config_cluster, MK_CONF_SECRET, "secret", secret, LIVE | NODE, NULL, NULL,
		"Secret that all nodes know, 16 characters or more. Not set: the one from "
		"'meerkatctl cluster join'."),
	TEXT(struct mk_config_cluster, MK_CONF_SECRET, "secret_before", secret_before, LIVE | NODE, NULL,
		NULL,
		"The secret before the present one. It stays good until all nodes have the new one."),
	BOOL(struct mk_config_cluster, "copies", copies, RESTART, "yes",
		"Another node has a replica of each message that waits here for its recipient or for its "
		"archive rows, and replays it if this node is lost. Otherwise it waits until this node is "
		"back, and is lost with its disk."),
	BOOL(struct mk_config_cluster, "session_copies", session_copies, RESTART, "no",
		"Another node has a copy of each session that can be resumed (XEP-0198), so its client "
		"resumes it even if this node is lost. Each stanza to such a client, and each message from "
		"it, waits for that node's answer. The same for all nodes."),
	BOOL(struct mk_config_cluster, "share_certificates", share_certificates, RESTART, "yes",
		"Exchange the domains' certificates and their keys with other nodes, and serve the one that "
		"was installed last on any of them."),
	TIME(struct mk_config_cluster, "storage_heartbeat", storage_heartbeat, RESTART, "5s", "100ms..20s",
		"How often this node notes in the database that it runs. A server that is not a node, and "
		"a restore, refuse the database until three periods have passed without a note."),
	INT(struct mk_config_cluster, "patience", patience, RESTART, "1", "1..60",
		"All times between nodes are so many times as long. 1: the others take over from a lost node "
		"within 3 seconds. More is for nodes far from each other, or on very busy machines; the same "
		"for all nodes."),
	TIME(struct mk_config_cluster, "failover_delay", failover_delay, LIVE, "0", "0..10m",
		"Leases last this much longer, so the others take over later from a node that is silent or "
		"has crashed; stanzas for it wait meanwhile. For machines that stall for seconds."),
	TIME(struct mk_config_cluster, "takeover_wait", takeover_wait, LIVE, "3m", "0|3s..24h",
		"How long nodes without a majority, and new nodes that find no member, wait before they take "
		"over. A majority that has lost both a node and the database pauses after the same time, so "
		"it should outlast a failover of the database. 0: only 'meerkatctl cluster takeover' ends "
		"the wait, and a majority always goes on. The value of the node that has last joined, "
		"upgraded or changed it holds for all."),
	TIME(struct mk_config_cluster, "max_isolation", max_isolation, LIVE, "3m", "0|2s..24h",
		"A node that loses another node may have missed new passwords, suspensions and revoked "
		"tokens, so it reads them from storage. If it can't for this long, and the lost node stays "
		"away, it refuses logins and is not ready until it has caught up. 0: it neither reads nor "
		"refuses."),
	LIST(struct mk_config_cluster, "may_differ", may_differ, LIVE, NULL, NULL,
		"Settings or sections that differ between nodes on purpose, named as 'meerkatctl cluster "
		"status' prints them. They are not reported."),
	{ 0 }
};
SCHEMA(mk_cluster_schema, struct mk_config_cluster, cluster_items);

static const struct mk_conf_item check_items[] = {
	TIME(C, "interval", check.interval_ms, LIVE, "5m", "0|100ms..1d",
		"How often the health checks that send nothing over the network run unattended. 0: no check "
		"runs unattended."),
	TIME(C, "probe_interval", check.probe_interval_ms, LIVE, "0", "0|100ms..30d",
		"How often such a run includes the others: DNS, connections, TURN, an upload, push "
		"services. 0: only 'meerkatctl check' runs those. The settings of database servers are "
		"checked in any case."),
	TIME(C, "timeout", check.timeout_ms, LIVE, "5s", "100ms..30s",
		"How long a check waits for one answer."),
	LIST(C, "addresses", check.addresses, LIVE, NULL, NULL,
		"Public IP addresses of the server, if they are those of a router, a proxy or other nodes. "
		"'meerkatctl dns records' prints them."),
	TEXT(C, MK_CONF_STRING, "resolver", check.resolver, LIVE, NULL, NULL,
		"DNS server that the checks ask: 192.0.2.1 or 192.0.2.1:53. Not set: that of the plugin "
		"names, or else the system's."),
	TEXT(C, MK_CONF_FILE, "ca_file", check.ca_file, LIVE, NULL, NULL,
		"Certificates of the authorities that your clients trust. Not set: the system's."),
	TEXT(C, MK_CONF_STRING, "time_server", check.time_server, LIVE, NULL, MK_SYNTAX_HOST_PORT,
		"NTP server with which the clock is compared: HOST or HOST:PORT. Not set: none is asked."),
	LIST(C, "expected", check.expected, LIVE | MK_CONF_HIDDEN, NULL, NULL,
		"Ignored. The backups of containers of version 0.4.0 have it."),
	SIZE(C, "free_space", check.free_space, LIVE, "1GB", "0..",
		"Less free space for data or uploads is a warning."),
	TIME(C, "backup_age", check.backup_age_ms, LIVE, "8d", "0|1m..3650d",
		"An older last backup is a warning. 0: backups are not checked."),
	{ 0 }
};
SCHEMA(mk_check_schema, C, check_items);

const struct mk_core_section mk_core_sections[] = {
	{ "server", "server", &mk_server_schema },
	{ "log", "log", &mk_log_schema },
	{ "tls", "tls", &mk_tls_schema },
	{ "limits", "limits", &mk_limits_schema },
	{ "storage", "storage", &mk_storage_schema },
	{ "storage.journal", "storage.journal", &mk_journal_schema },
	{ "storage.backends.*", "storage.backends.NAME", &mk_backend_schema },
	{ "host_types.*", "host_types.NAME", &mk_type_schema },
	{ "domains.*", "domains.NAME", &mk_domain_schema },
	{ "listeners[*]", "listeners[]", &mk_listener_schema },
	{ "shapers.*", "shapers.NAME", &mk_shaper_schema },
	{ "cluster", "cluster", &mk_cluster_schema },
	{ "check", "check", &mk_check_schema },
	{ NULL, NULL, NULL }
};
