/*
 * node/commands.c - meerkatctl cluster ...
 */
#include <meerkat/server.h>
#include <meerkat/svc/node-data.h>
#include "account/account.h"
#include "cluster/admin/admin.h"
#include "cluster/node/certificates.h"
#include "cluster/node/data.h"
#include "cluster/node/exchange.h"
#include "cluster/node/inner.h"
#include "cluster/node/heartbeat.h"
#include "cluster/node/id.h"
#include "cluster/node/lease_row.h"
#include "cluster/node/token.h"
#include "cluster/settings/settings.h"
#include "ctl/commands/commands.h"
#include "loop/pause.h"
#include "loop/waiting.h"
#include "route/nodes.h"
#include "backup/paths.h"
#include "store/replicated.h"
#include "base/ban.h"

#define PORT 5290
#define ORDER_MINUTES 5                /* for which a takeover waits for storage */

static int not_a_node(struct mk_cmd *c)
{
	return mk_cmd_fail(c, -MK_ENOENT, "this server is no node of a cluster: its settings have no "
		"section 'cluster'");
}

static bool is_starting_node(void)
{
	return mk_server_is_starting() && mk_server->config()->cluster.name != NULL;
}

/* The other nodes are unknown until storage is open. */
static int show_starting_node(struct mk_cmd *c, struct mk_store *st)
{
	const char *why = mk_server_wait_reason(mk_store_arena(st));

	if (why != NULL)
		mk_cmd_text(c, "not ready: %s\n", why);
	mk_cmd_row(c);
	mk_cmd_str(c, "node", mk_server->config()->cluster.name);
	mk_cmd_str(c, "address", mk_server->config()->cluster.address);
	mk_cmd_str(c, "state", "here");
	mk_cmd_int(c, "for_s", (mk_now_usec() - mk_server->started()) / 1000000);
	mk_cmd_bool(c, "in_step", false);
	return 0;
}

static int take_over_later(struct mk_cmd *c)
{
	mk_node_order_takeover(mk_now_usec() + ORDER_MINUTES * INT64_C(60000000));
	mk_cmd_text(c, "this node needs its database first; if it gets it within %d minutes, it takes over "
		"from the members that it can't reach then\n", ORDER_MINUTES);
	return 0;
}

static const char *state_of(const struct mk_node_seen *n)
{
	static const char *const words[] = { [MK_MEMBER_ALIVE] = "alive",
		[MK_MEMBER_SUSPECT] = "silent", [MK_MEMBER_UNREACHABLE] = "unreachable",
		[MK_MEMBER_DEAD] = "dead", [MK_MEMBER_LEFT] = "left" };

	return n->is_here ? "here" : n->is_joining ? "joining" : words[n->state];
}

static void describe_database(struct mk_cmd *c)
{
	struct mk_diag d = { 0 };

	mk_replicated_describe(&d);
	mk_cmd_text(c, "%s", mk_buf_z(&d.text));
	mk_diag_fini(&d);
}

COMMAND(cluster_status, "cluster status", "GET /cluster",
	"Shows the nodes of the cluster as this one sees them.", NULL,
	.result = "[node, address, state, for_s:int, in_step:bool]")
{
	struct mk_node_view v = { 0 };
	struct mk_buf differ = { 0 };

	UNUSED;
	if (mk_node_look(&v) < 0)
		return is_starting_node() ? show_starting_node(c, st) : not_a_node(c);
	if (mk_server_is_paused())
		mk_buf_printf(&differ, "not ready: %s%s%s\n", MK_PAUSED,
			v.unreachable[0] != '\0' ? "; it can't reach " : "", v.unreachable);
	else if (mk_logins_are_refused())
		mk_buf_printf(&differ, "not ready: %s\n", MK_LOGINS_REFUSED);
	mk_admin_plugins_diff(&differ);
	mk_settings_describe(&differ);
	mk_cmd_text(c, "%s", mk_buf_z(&differ));
	mk_buf_free(&differ);
	for (size_t k = 0; k < v.n; k++) {
		const struct mk_node_seen *n = &v.node[k];

		mk_cmd_row(c);
		mk_cmd_str(c, "node", n->name);
		mk_cmd_str(c, "address", n->address);
		mk_cmd_str(c, "state", state_of(n));
		mk_cmd_int(c, "for_s", n->is_here ? (mk_now_usec() - mk_server->started()) / 1000000 :
			(mk_now_usec() - n->since) / 1000000);
		mk_cmd_bool(c, "in_step", n->is_complete);
	}
	if (v.trouble[0] != '\0')
		mk_cmd_text(c, "%s\n", v.trouble);
	describe_database(c);
	mk_free(v.node);
	return 0;
}

/* The only table is the directory (directory/README.md). */
#define ENTRY_BYTES 20

COMMAND(cluster_tables, "cluster tables", "GET /cluster/tables",
	"Shows what nodes keep in memory of each other, and which of them have all of it, as this one "
	"sees it.", NULL, .result = "[table, entries:int, bytes:int, nodes]")
{
	struct mk_node_view v = { 0 };
	struct mk_buf nodes = { 0 };

	UNUSED;
	if (mk_node_look(&v) < 0)
		return not_a_node(c);
	for (size_t k = 0; k < v.n; k++)
		if (v.node[k].is_here || (v.node[k].is_complete && v.node[k].state == MK_MEMBER_ALIVE))
			mk_buf_printf(&nodes, "%s%s", nodes.n != 0 ? "," : "", v.node[k].name);
	mk_cmd_row(c);
	mk_cmd_str(c, "table", "sessions");
	mk_cmd_int(c, "entries", (int64_t)v.sessions);
	mk_cmd_int(c, "bytes", (int64_t)v.sessions * ENTRY_BYTES);
	mk_cmd_str(c, "nodes", mk_buf_z(&nodes));
	mk_buf_free(&nodes);
	mk_free(v.node);
	return 0;
}

/* Adds a port where there is none, and brackets to an IPv6 address. False if it is not an address. */
static bool complete_address(struct mk_buf *out, const char *address)
{
	const char *colon = strrchr(address, ':');
	int64_t port = PORT;

	if (colon != NULL && colon != strchr(address, ':') && address[0] != '[')
		mk_buf_printf(out, "[%s]:%d", address, PORT);
	else if (colon == NULL || address[strlen(address) - 1] == ']')
		mk_buf_printf(out, "%s:%d", address, PORT);
	else if (mk_parse_int(mk_strz(colon + 1), 1, 65535, &port) == 0 && colon != address)
		mk_buf_addz(out, address);
	return out->n > 0 && out->n <= MK_NODE_ADDRESS_MAX && *address != '\0' &&
		strpbrk(address, "/\"\\ \t\n") == NULL;
}

static const struct mk_arg args_ca[] = {
	{ "node", MK_ARG_TEXT, false, "the new node's name: letters, digits, '.', '_', '-'" },
	{ "address", MK_ARG_TEXT, false, "HOST or HOST:PORT, where the other nodes reach it (port 5290)" },
	{ "replace", MK_ARG_FLAG, true, "create a new CA and secret; all nodes then need new tokens" },
	{ 0 }
};
COMMAND_FOR(MK_CMD_NO_TOKEN, MK_CMD_HERE, cluster_ca, "cluster ca", "POST /cluster/ca",
	"Prints the token with which a new node joins. The first call makes the "
	"cluster's CA. Anyone who has a token can become a node.", args_ca, NULL)
{
	const char *name = mk_cmd_arg(c, "node"), *address = mk_cmd_arg(c, "address");
	struct mk_buf at = { 0 }, token = { 0 };
	struct mk_diag d = { 0 };
	int r;

	UNUSED;
	if (!mk_node_name_is_valid(mk_strz(name)))
		return mk_cmd_fail(c, -MK_EINVAL, "a node's name has letters, digits, '.', '_' and '-', "
			"at most %d", MK_NODE_NAME_MAX);
	if (!complete_address(&at, address))
		r = mk_cmd_fail(c, -MK_EINVAL, "that is no address: %s", address);
	else if ((r = mk_join_token_issue(mk_server->config(), st, &(struct mk_join_request){ name,
	                                  mk_buf_z(&at), mk_cmd_flag(c, "replace") }, &token, &d)) < 0)
		mk_cmd_fail(c, r, "%s", mk_diag_text(&d));
	else
		mk_cmd_text(c, "%s\n", mk_buf_z(&token));
	mk_node_wipe(&token);
	mk_buf_free(&at);
	mk_diag_fini(&d);
	return r;
}

static void show_config_path(struct mk_cmd *c)
{
	char *path = mk_path_absolute(mk_server->config()->path);

	mk_cmd_str(c, "config", path);
	mk_free(path);
}

/* meerkatctl writes the file, unless it gets --print (core/ctl/client/join.c). */
static const struct mk_arg args_join[] = {
	{ "token", MK_ARG_SECRET, false, "what 'cluster ca' printed on another node" },
	{ "print", MK_ARG_FLAG, true, "only print the settings, instead of writing conf.d/cluster.yml" },
	{ "dry-run", MK_ARG_FLAG, true, "only check the token and the storage" }, { 0 }
};
COMMAND_FOR(MK_CMD_NO_TOKEN, MK_CMD_HERE, cluster_join, "cluster join", "POST /cluster/join",
	"Checks the storage, and takes a certificate, a secret and settings from a token. "
	"The server is a node from its next start on.", args_join, NULL, .result = "config")
{
	bool is_dry_run = mk_cmd_flag(c, "dry-run");
	struct mk_buf settings = { 0 };
	struct mk_diag d = { 0 };
	int r = mk_join_token_use(mk_server->config(), st, mk_strz(mk_cmd_arg(c, "token")), is_dry_run,
		&settings, &d);

	UNUSED;
	if (r < 0)
		mk_cmd_fail(c, r, "%s", mk_diag_text(&d));
	else
		mk_cmd_text(c, "%s", mk_buf_z(&settings));
	if (r == 0 && is_dry_run)
		show_config_path(c);
	mk_buf_free(&settings);
	mk_diag_fini(&d);
	return r;
}

static void erase_certificates(void *)
{
	mk_certificates_erase();
}

static void name_received_certificates(void *out) { mk_certificates_name_received(out); }

static void leave_others(struct mk_cmd *c, const char *data_dir)
{
	mk_node_remove_file(data_dir, MK_NODE_SECRET);
	/* Never the only copy. */
	if (mk_exchange_peer_has_ca_key())
		mk_node_remove_file(data_dir, MK_NODE_CA_KEY);
	mk_server->call(erase_certificates, NULL);
	mk_cmd_text(c, "Before you remove another node, wait until 'meerkatctl check' counts no uploaded "
		"file with one copy.\n");
}

static void leave_as_last(struct mk_cmd *c, const char *data_dir)
{
	struct mk_buf received = { 0 };

	mk_cmd_text(c, "No other node is up, so the shared keys stay in %s/cluster.\n", data_dir);
	mk_server->call(name_received_certificates, &received);
	if (received.n != 0)
		mk_cmd_text(c, "These certificates came from other nodes. For a single server, put each file "
			"in the place of its domain's certificate and key:\n%s", mk_buf_z(&received));
	mk_buf_free(&received);
}

/* node NULL: this one. */
static int remove_from_database(struct mk_cmd *c, const char *node)
{
	struct mk_diag d = { 0 };
	int r = mk_replicated_remove(node, &d);

	if (r < 0)
		mk_cmd_fail(c, r, "%s", mk_diag_text(&d));
	mk_diag_fini(&d);
	return r;
}

/* The last node goes on as a single server, with all its data. A member that has failed may come back. */
static bool is_last(const struct mk_node_view *v, struct mk_store *st)
{
	bool have_all_left = true;

	for (size_t k = 0; k < v->n; k++)
		have_all_left &= v->node[k].is_here || v->node[k].state == MK_MEMBER_LEFT;
	return !v->has_live_peer && (have_all_left || mk_cluster_count_members(st) == 1);
}

static const struct mk_arg args_leave[] = {
	{ "force", MK_ARG_FLAG, true, "also if only this node has some uploaded files" }, { 0 }
};
COMMAND(cluster_leave, "cluster leave", "POST /cluster/leave",
	"Tells the other nodes that this one leaves, and stops the server. "
	"Its keys for the cluster are deleted: to come back it needs a new token.", args_leave)
{
	const char *data_dir = mk_server->config()->data_dir;
	struct mk_node_view v = { 0 };
	int r;

	UNUSED;
	if (mk_node_look(&v) < 0)
		return not_a_node(c);
	const bool takes_data_away = !is_last(&v, st) && mk_node_data_warn(c, st);

	mk_free(v.node);
	if (takes_data_away && !mk_cmd_flag(c, "force")) {
		r = mk_cmd_fail(c, -MK_ECONFLICT, "%s. The node stays; with --force it leaves anyway",
			mk_buf_z(&c->warning));
		mk_buf_clear(&c->warning);
		return r;
	}
	if ((r = remove_from_database(c, NULL)) < 0)
		return r;
	mk_node_remove_file(data_dir, MK_NODE_OWN);
	mk_node_remove_file(data_dir, MK_NODE_STATE);
	if (v.has_live_peer)
		leave_others(c, data_dir);
	else
		leave_as_last(c, data_dir);
	mk_server->quit();
	mk_cmd_text(c, "stopping; remove the section 'cluster' from the settings before the next start\n");
	return 0;
}

COMMAND_FOR(MK_CMD_NO_TOKEN, MK_CMD_HERE, cluster_takeover, "cluster takeover", "POST /cluster/takeover",
	"Takes over at once from all members that this node can't reach. Use it only if you know that they "
	"are off, because two nodes would otherwise serve the same users.", NULL, NULL)
{
	struct mk_buf names = { 0 };
	bool was_paused = mk_server_is_paused();
	int r = 0;

	UNUSED;
	if (mk_node_declare_off(&names) < 0)
		return is_starting_node() ? take_over_later(c) : not_a_node(c);
	if (names.n != 0) {
		mk_log(NULL, MK_NOTICE, "the operator states that nodes are off", "nodes=%s",
			mk_buf_z(&names));
		mk_cmd_text(c, "taking over from %s\n", mk_buf_z(&names));
	} else if (was_paused) {
		mk_cmd_text(c, "no member is unreachable; this node goes on when it can use the database\n");
	} else {
		r = mk_cmd_fail(c, -MK_ENOENT, "this node reaches all members");
	}
	mk_buf_free(&names);
	return r;
}

static const struct mk_arg args_forget[] = {
	{ "node", MK_ARG_TEXT, false, "the name of a node that will not come back" }, { 0 }
};
COMMAND(cluster_forget, "cluster forget", "DELETE /cluster/nodes/{node}",
	"Gives up the name of a node that is gone for good.", args_forget)
{
	const char *name = mk_cmd_arg(c, "node");
	struct mk_node_view v = { 0 };
	bool is_there = false;
	int r;

	UNUSED;
	if (mk_node_look(&v) < 0)
		return not_a_node(c);
	for (size_t k = 0; k < v.n; k++)
		is_there |= mk_streq(v.node[k].name, name) && v.node[k].state <= MK_MEMBER_SUSPECT;
	mk_free(v.node);
	if (is_there)
		return mk_cmd_fail(c, -MK_ECONFLICT, "%s is there; only a node that is gone can be forgotten",
			name);
	if ((r = remove_from_database(c, name)) < 0)
		return r;
	r = mk_node_id_forget(st, name);
	return r == 0 ? 0 : mk_cmd_fail(c, r, r == -MK_ENOENT ? "there was no node %s" :
		"storage is unavailable; %s is not forgotten", name);
}

/* A node outside the stored view would wait for its members, which can no longer use this database. If the
 * view is in another database, they may well be serving. A new database has to stay empty for a restore. */
static int forget_members(struct mk_cmd *c, struct mk_store *st)
{
	struct mk_diag d = { 0 };
	int r = mk_node_table_exists() ? mk_node_table_declare(&d) : 0;

	if (r < 0)
		mk_cmd_fail(c, r, "%s", mk_diag_text(&d));
	else if (mk_replicated_has(&mk_node_id_table) && !mk_lease_row_is_missing(st) &&
	         (mk_heartbeat_clear(st) > MK_STORE_NOTFOUND || mk_lease_row_reset(st) != MK_STORE_OK))
		r = mk_cmd_fail(c, -MK_EAGAIN, "the list of members can't be cleared; run the command again");
	mk_diag_fini(&d);
	return r;
}

/* The backend has done its part while meerkatd opened storage for this command (core/main/describe.c). */
COMMAND(cluster_recover, "cluster recover", "POST /cluster/recover",
	"On a stopped node, makes its copy of the dqlite database the only one. Use it if the majority of "
	"the nodes is lost for good.", NULL)
{
	UNUSED;
	if (!mk_server->is_description)
		return mk_cmd_fail(c, -MK_ECONFLICT, "the server is running; stop it first");
	if (mk_replicated_identity() == 0)
		return mk_cmd_fail(c, -MK_ENOENT, "this server's storage has no copy on each node, so there "
			"is nothing to recover");
	describe_database(c);
	return forget_members(c, st);
}

static const struct mk_arg args_where[] = {
	{ "jid", MK_ARG_JID, false, "an account, a room, or a remote domain" },
	{ "open", MK_ARG_FLAG, true, "fail if it is open nowhere" }, { 0 }
};
COMMAND(cluster_where, "cluster where", "GET /cluster/where",
	"Tells which node has an account, a room or a remote domain, "
	"or would open it.", args_where)
{
	const struct mk_jid *jid = mk_cmd_arg_jid(c, "jid");
	char name[MK_NODE_NAME_MAX + 1];

	UNUSED;
	if (!mk_node_is_running())
		return not_a_node(c);
	if (mk_cmd_flag(c, "open") && !mk_cluster_is_open(jid))
		return mk_cmd_fail(c, -MK_ENOENT, "%s is open nowhere", mk_jid_full(jid));
	mk_cluster_name(mk_cluster_home(jid), name);
	mk_cmd_text(c, "%s\n", name);
	return 0;
}

const struct mk_command *const mk_node_commands[] = {
	&command_cluster_status, &command_cluster_tables, &command_cluster_ca, &command_cluster_join,
	&command_cluster_leave, &command_cluster_recover, &command_cluster_takeover,
	&command_cluster_forget, &command_cluster_where, NULL
};
