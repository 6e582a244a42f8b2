/*
 * ctl/commands/session.c - who is online
 */
#include "ctl/commands/commands.h"

#include <stdio.h>

#include "account/account.h"
#include "base/cluster_ops.h"
#include "domain/domain.h"
#include "loop/worker.h"
#include "plugin/workaround.h"
#include "session/credential.h"
#include "session/walk.h"
#include "stream/stream.h"
#include "base/ban.h"

enum { REASON_MAX = 1024 };

struct session_list {
	struct mk_cmd *c;
	const struct mk_jid *domain, *jid;
	int64_t limit, n;              /* limit 0: all, unsorted                */
	const char *condition, *why;   /* kick                                  */
	bool details, counts_accounts;
	int64_t active_s, idle_s;      /* 0: any                                */
};

#define ACTIVITY_ARGS \
	{ "active", MK_ARG_INT, true, "only those that have sent something within so many seconds" }, \
	{ "idle", MK_ARG_INT, true, "only those that have not, or have no connection" }

static int read_activity(struct mk_cmd *c, struct session_list *l)
{
	if (mk_cmd_arg_int(c, "active", 1) < 1 || mk_cmd_arg_int(c, "idle", 1) < 1)
		return mk_cmd_fail(c, -MK_EINVAL, "'active' and 'idle' are at least 1 second");
	l->active_s = mk_cmd_arg_int(c, "active", 0);
	l->idle_s = mk_cmd_arg_int(c, "idle", 0);
	return 0;
}

static bool is_idle(const struct mk_session *s, int64_t seconds)
{
	return s->stream == NULL || (mk_self->now - s->stream->last_in) / 1000000 >= seconds;
}

static bool wanted(const struct session_list *l, const struct mk_session *s)
{
	if ((l->active_s != 0 && is_idle(s, l->active_s)) || (l->idle_s != 0 && !is_idle(s, l->idle_s)))
		return false;
	if (l->domain != NULL && !mk_str_eq(mk_jid_domain(s->jid), mk_jid_domain(l->domain)))
		return false;
	return l->jid == NULL || (mk_jid_is_bare(l->jid) ? mk_jid_bare_eq(s->jid, l->jid)
	                                                  : mk_jid_eq(s->jid, l->jid));
}

/* Visits a slice of this worker's sessions, or only those of the account that l names. */
static void visit(struct session_list *l, uint32_t *cursor, bool (*fn)(struct mk_session *s, void *arg))
{
	struct mk_entity *e;

	if (l->jid == NULL)
		mk_sessions_slice(cursor, fn, l);
	else if ((e = mk_entity_find(l->jid)) != NULL)
		mk_entity_each_session(e, fn, l);
}

void mk_cmd_credential(struct mk_cmd *c, int64_t id)
{
	char text[24];

	if (!mk_credential_is_listed(id))
		return;
	snprintf(text, sizeof text, "%lld", (long long)id);
	mk_cmd_str(c, "credential", text);
}

static bool list_one(struct mk_session *s, void *arg)
{
	struct session_list *l = arg;
	char t[32], tls[128] = "";

	if (!wanted(l, s))
		return true;
	if (l->limit == 0)
		mk_cmd_row(l->c);
	else if (!mk_cmd_row_sorted(l->c, mk_jid_full(s->jid), (uint32_t)l->limit))
		return true;
	mk_time_format(t, s->since_ms);
	mk_cmd_str(l->c, "jid", mk_jid_full(s->jid));
	mk_cmd_str(l->c, "since", t);
	mk_cmd_bool(l->c, "available", mk_session_is_available(s));
	mk_cmd_int(l->c, "priority", s->priority);
	mk_cmd_str(l->c, "address", s->stream != NULL ? mk_stream_remote(s->stream) : "");
	mk_cmd_bool(l->c, "connected", s->stream != NULL);
	mk_cmd_bool(l->c, "encrypted", s->stream != NULL && mk_stream_is_encrypted(s->stream));
	mk_cmd_int(l->c, "port", s->stream != NULL ? mk_stream_remote_port(s->stream) : 0);
	if (l->details) {
		if (s->stream != NULL && s->stream->conn->tls != NULL)
			mk_tls_describe(s->stream->conn->tls, tls, sizeof tls);
		mk_cmd_str(l->c, "tls", tls);
		mk_cmd_int(l->c, "idle_s", s->stream != NULL
			? (mk_now_usec() - s->stream->last_in) / 1000000 : 0);
		mk_cmd_bool(l->c, "acknowledgements", s->flags & MK_SES_ACKS);
		mk_cmd_int(l->c, "worker", mk_self->index);
		mk_cmd_credential(l->c, mk_session_credential(s));
	}
	l->n++;
	return true;
}

static void list_worker(struct mk_worker *, void *arg)
{
	visit(arg, mk_call_cursor(), list_one);
}

static bool kick_one(struct mk_session *s, void *arg)
{
	struct session_list *l = arg;

	if (wanted(l, s)) {
		l->n++;
		mk_session_end(s, l->condition, l->why);
	}
	return true;
}
static void kick_worker(struct mk_worker *, void *arg)
{
	visit(arg, mk_call_cursor(), kick_one);
}
int64_t mk_kick(struct mk_cmd *c, struct mk_store *st, const struct mk_jid *jid, const char *why)
{
	struct session_list l = { .jid = jid, .why = why,
		.condition = mk_domain_workaround_at(jid, MK_WA_KICK_CONFLICT) ? "conflict"
			: "policy-violation" };

	if (mk_ended_note(st, jid, l.condition, why) < 0)
		mk_buf_addz(&c->warning, "storage does not answer: nodes that can't be reached now will not "
			"hear of this");
	if (mk_cluster != NULL && mk_jid_local(jid).n != 0)
		mk_ended_announce(jid);
	mk_workers_call(kick_worker, &l);
	return l.n;
}

static void add_open(struct mk_worker *w, void *arg)
{
	struct mk_open *o = arg;
	o->sessions += mk_sessions_count(w);
	o->preauth += mk_streams_preauth();
}
struct mk_open mk_count_open(void)
{
	struct mk_open o = { 0, 0 };

	mk_workers_call(add_open, &o);
	return o;
}

static const struct mk_arg args_session_list[] = {
	{ "domain", MK_ARG_DOMAIN, true, "only those of this domain" },
	{ "user", MK_ARG_JID, true, "only those of this user" },
	{ "limit", MK_ARG_INT, true, "the largest number of lines (1000)" },
	{ "after", MK_ARG_TEXT, true, "begin after this full JID" }, ACTIVITY_ARGS, { 0 }
};
static void look_list(struct mk_cmd *c, uint32_t *cursor)
{
	struct session_list l = { .c = c, .domain = mk_cmd_arg_jid(c, "domain"),
		.jid = mk_cmd_arg_jid(c, "user"), .limit = mk_cmd_limit(c) };

	if (l.domain != NULL && mk_domain_find_any(mk_jid_full(l.domain),
	    strlen(mk_jid_full(l.domain))) == NULL)
		mk_cmd_no_domain(c, l.domain);
	else if (l.limit > 0 && read_activity(c, &l) == 0)
		visit(&l, cursor, list_one);
	if (c->err != 0)
		*cursor = 0;
}

static void look_worker(struct mk_worker *, void *arg)
{
	struct mk_cmd *c = arg;

	if (c->err == 0)
		look_list(c, mk_call_cursor());
}

DOMAIN_COMMAND(MK_CMD_ALL, session_list, "session list", "GET /sessions",
	"Lists the open sessions, sorted by address.", args_session_list,
	.result = "[jid, since, available:bool, priority:int, address, connected:bool, encrypted:bool, "
		"port:int]")
{
	UNUSED;
	mk_workers_call(look_worker, c);
	return c->err;
}
const struct mk_look mk_looks[] = { { &command_session_list, look_list }, { NULL, NULL } };

static bool is_first_wanted(struct session_list *l, struct mk_session *s)
{
	struct mk_session *first = mk_entity_sessions(mk_session_entity(s));

	while (first != NULL && !wanted(l, first))
		first = mk_session_next(first);
	return first == s;
}

static bool count_one(struct mk_session *s, void *arg)
{
	struct session_list *l = arg;

	l->n += l->counts_accounts ? is_first_wanted(l, s) : wanted(l, s);
	return true;
}
static void count_worker(struct mk_worker *, void *arg)
{
	visit(arg, mk_call_cursor(), count_one);
}

static const struct mk_arg args_session_count[] = {
	{ "domain", MK_ARG_DOMAIN, true, "only those of this domain" }, ACTIVITY_ARGS,
	{ "accounts", MK_ARG_FLAG, true, "count each account only once" }, { 0 }
};
DOMAIN_COMMAND(MK_CMD_ALL, session_count, "session count", "GET /sessions/count",
	"Counts the open sessions.", args_session_count, .result = "count:int")
{
	struct session_list l = { .domain = mk_cmd_arg_jid(c, "domain") };

	UNUSED;
	if (read_activity(c, &l) < 0)
		return c->err;
	l.counts_accounts = mk_cmd_flag(c, "accounts");
	if (l.domain != NULL || l.active_s != 0 || l.idle_s != 0 || l.counts_accounts)
		mk_workers_call(count_worker, &l);
	else
		l.n = mk_count_open().sessions;
	mk_cmd_int(c, "count", l.n);
	return 0;
}

/* Users may look at their own, and end them. */
#define USER_COMMAND(id, words, route, text, args, ...) COMMAND_FOR(MK_CMD_FOR_DOMAIN | MK_CMD_FOR_ACCOUNT, \
	MK_CMD_HOME, id, words, route, text, args, NULL, __VA_ARGS__)
static const struct mk_arg args_session[] = {
	{ "jid", MK_ARG_JID, false, "a full JID, or a bare one for all of its sessions" }, { 0 }
};
COMMAND_FOR(MK_CMD_FOR_DOMAIN | MK_CMD_FOR_ACCOUNT | MK_CMD_FOR_LIMITED, MK_CMD_HOME,
	session_info, "session info", "GET /sessions/details",
	"Shows all details of a user's sessions.",
	args_session, NULL,
	.result = "[jid, since, available:bool, priority:int, address, connected:bool, encrypted:bool, "
		"port:int, tls, idle_s:int, acknowledgements:bool, worker:int, credential]")
{
	struct session_list l = { .c = c, .jid = mk_cmd_arg_jid(c, "jid"), .details = true };

	UNUSED;
	mk_workers_call(list_worker, &l);
	return l.n != 0 ? 0 : mk_cmd_fail(c, -MK_ENOENT, "%s has no session", mk_jid_full(l.jid));
}

/* Warns of unreachable nodes, whose sessions of who end when they are back. False: there are none. */
static bool warn_of_unreachable(struct mk_cmd *c, const struct mk_jid *who)
{
	struct mk_buf names = { 0 };
	bool is_any;

	if (mk_cluster != NULL)
		mk_cluster->node_name_lost(&names);
	is_any = names.n != 0;
	if (is_any)
		mk_buf_printf(&c->warning, "%snode %s can't be reached: sessions of %s there end when it is "
			"back", c->warning.n != 0 ? "\n" : "", mk_buf_z(&names), mk_jid_full(who));
	mk_buf_free(&names);
	return is_any;
}

static const struct mk_arg args_kick[] = {
	{ "jid", MK_ARG_JID, false, "a full JID, or a bare one for all of its sessions" },
	{ "reason", MK_ARG_TEXT, true, "what the clients are told" }, { 0 }
};
USER_COMMAND(session_kick, "session kick", "DELETE /sessions",
	"Ends a session, or all sessions of a user.",
	args_kick, .result = "ended:int")
{
	const struct mk_jid *j = mk_cmd_arg_jid(c, "jid");
	const char *reason = mk_cmd_arg(c, "reason");
	int64_t n;

	UNUSED;
	if (reason != NULL && strlen(reason) > REASON_MAX)
		return mk_cmd_fail(c, -MK_ELIMIT, "a reason has %d bytes at most", REASON_MAX);
	n = mk_kick(c, st, j, reason != NULL && *reason != '\0' ? reason : "ended by an administrator");
	if (n == 0 && !warn_of_unreachable(c, j))
		return mk_cmd_fail(c, -MK_ENOENT, "%s has no session", mk_jid_full(j));
	mk_cmd_int(c, "ended", n);
	return 0;
}

const struct mk_command *const mk_commands_session[] = {
	&command_session_list, &command_session_count, &command_session_info,
	&command_session_kick, NULL
};
