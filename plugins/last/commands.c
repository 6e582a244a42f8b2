/*
 * last/commands.c - meerkatctl last ...
 */
#include "last.h"

#include <meerkat/activity.h>
#include <meerkat/cluster.h>
#include <meerkat/account.h>
#include <meerkat/copies.h>
#include <meerkat/cursor.h>
#include <meerkat/retention.h>
#include <meerkat/rights.h>
#include <poll.h>
#include <stdlib.h>

#include "../lib/command-results/command_results.h"

#define DAY_MS INT64_C(86400000)
#define OTHER_NODES_MS 2000            /* until they have stored a use          */
#define NEVER  INT64_MIN               /* as a time: nothing is recorded        */

static void show(struct mk_cmd *c, struct mk_arena *a, struct mk_str user, int64_t time_ms,
	struct mk_str status)
{
	char stamp[32];

	if (time_ms != NEVER)
		mk_time_format(stamp, time_ms);
	mk_cmd_str(c, "user", mk_arena_strndup(a, user.p, user.n));
	mk_cmd_str(c, "time", time_ms != NEVER ? stamp : NULL);
	mk_cmd_str(c, "status", mk_arena_strndup(a, status.n != 0 ? status.p : "", status.n));
}

static int run_get(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *user = mk_cmd_arg_account(c, "user", st);
	struct mk_str status;
	int64_t time_ms;
	int r;

	if (user == NULL)
		return -MK_EINVAL;
	r = gone_get(i, st, user, &time_ms, &status);
	if (r == -MK_ENOENT)
		return mk_cmd_fail(c, r, "%s has never gone offline", mk_jid_full(user));
	if (r < 0)
		return cmd_no_storage(c);
	show(c, mk_store_arena(st), mk_jid_bare(user), time_ms, status);
	return 0;
}

struct login { const struct mk_jid *user; int64_t time_ms; };

static void note_login(struct mk_inst *, struct mk_session *s, void *data)
{
	struct login *l = data;

	if (mk_jid_bare_eq(mk_session_jid(s), l->user) && mk_session_since_ms(s) > l->time_ms)
		l->time_ms = mk_session_since_ms(s);
}

static int run_login(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	struct login l = { mk_cmd_arg_account(c, "user", st), 0 };
	char stamp[32] = "never";
	struct mk_str status;
	bool is_online;
	int r;

	if (l.user == NULL)
		return -MK_EINVAL;
	mk_sessions_visit(i, note_login, &l, NULL);
	is_online = l.time_ms != 0;
	r = is_online ? 0 : gone_get(i, st, l.user, &l.time_ms, &status);
	if (r < 0 && r != -MK_ENOENT)
		return cmd_no_storage(c);
	if (r == 0)
		mk_time_format(stamp, l.time_ms);
	mk_cmd_str(c, "user", mk_jid_full(l.user));
	mk_cmd_str(c, "time", stamp);
	mk_cmd_bool(c, "online", is_online);
	return 0;
}

static int run_set(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *user = mk_cmd_arg_account(c, "user", st);
	int64_t time_ms;

	if (user == NULL)
		return -MK_EINVAL;
	if (mk_time_parse(mk_strz(mk_cmd_arg(c, "time")), &time_ms) < 0)
		return mk_cmd_fail(c, -MK_EINVAL, "a time is written like 2026-11-24T09:15:00Z");
	return gone_set(i, st, user, time_ms, mk_strz(mk_cmd_arg(c, "status"))) < 0 ? cmd_no_storage(c) : 0;
}

/* Calls fn for each user of a domain who logged out before `when`, or since then. Returns their number. */
static int64_t each(struct mk_store *st, const char *domain, int64_t when, bool is_before,
	void (*fn)(void *arg, struct mk_arena *a, const struct mk_value *v), void *arg)
{
	const struct mk_value partition[] = { mk_textz(domain) };
	struct mk_cursor c = { .table = &last_table, .partition = partition };
	int64_t n = 0;

	MK_EACH_ROW(row, st, &c) {
		if ((row->v[C_TIME].as.i < when) != is_before)
			continue;
		n++;
		if (fn != NULL)
			fn(arg, mk_store_arena(st), row->v);
	}
	return c.status == MK_STORE_OK ? n : -1;
}

/* So many days ago, or the time that is given instead. */
static int when_arg(struct mk_cmd *c, int64_t *out)
{
	const char *time = mk_cmd_arg(c, "time");
	int64_t days = mk_cmd_arg_int(c, "days", -1);

	if ((time == NULL) == (days < 0) || (time != NULL && mk_time_parse(mk_strz(time), out) < 0))
		return mk_cmd_fail(c, -MK_EINVAL,
			"name a number of days, or a time like 2026-11-24T09:15:00Z");
	if (time == NULL)
		*out = mk_wall_ms() - days * DAY_MS;
	return 0;
}

static int run_count(struct mk_inst *, struct mk_cmd *c, struct mk_store *st)
{
	int64_t when, n;
	int r = when_arg(c, &when);

	if (r < 0)
		return r;
	n = each(st, mk_cmd_arg(c, "domain"), when, false, NULL, c);
	if (n < 0)
		return cmd_no_storage(c);
	mk_cmd_int(c, "users", n);
	return 0;
}

/* ---- accounts that nobody uses ---------------------------------------------------------------- */

struct old { struct old *next; struct mk_jid *user; int64_t time_ms; bool is_online; };
struct search {
	struct old *first;
	int64_t left;
	const char *domain;
	const struct mk_cmd_asker *asker;
	struct mk_inst *inst;
	struct mk_arena *arena;
	struct mk_cmd *cmd;
	struct mk_store *st;
	int64_t when, unknown;         /* unknown: accounts without a record    */
	bool removes, has_failed;
};

static int search_begin(struct search *s, struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	/* After a leap of the clock, a time that a script has computed is as wrong as ours. */
	const int64_t wall_ms = mk_wall_ms(), leap_ms = wall_ms - mk_retention_ms();
	int r;

	*s = (struct search){ .left = INT64_MAX, .domain = mk_cmd_arg(c, "domain"),
		.asker = mk_cmd_asked_by(c), .inst = i, .arena = mk_store_arena(st), .cmd = c, .st = st };
	r = when_arg(c, &s->when);
	if (r == 0 && leap_ms > 0) {
		s->when -= leap_ms;
		mk_cmd_warn(c, "the clock has leapt ahead, so ages count up to its former time");
	}
	return r;
}

static int search_end(const struct search *s, int r)
{
	if (s->unknown != 0)
		mk_cmd_warn(s->cmd, "accounts whose use is not recorded yet are left out: %lld",
			(long long)s->unknown);
	return r == 0 && s->has_failed ? cmd_no_storage(s->cmd) : r;
}

/* Whether the account's record shows that nobody has used it since s->when. A logout time from before its
 * creation was set on purpose, and so gives the account's age. */
static bool is_unused(struct search *s, const struct mk_jid *user, int64_t logout_ms)
{
	struct mk_account_activity a = { .size = sizeof a };
	int r = s->has_failed ? -MK_EAGAIN : mk_account_activity(s->st, user, &a);

	s->has_failed = r == -MK_EAGAIN;
	s->unknown += r == -MK_ENOENT;
	/* Its age counts from now. The core finds only the accounts that a source can list. */
	if (r == -MK_ENOENT && s->removes && mk_account_exists(s->st, user) == MK_AUTH_YES)
		mk_account_used(user);
	if (r < 0)
		return false;
	if (a.used_ms != 0)
		return a.used_ms + MK_ACTIVITY_LAG_MS <= s->when;
	return logout_ms != NEVER || a.created_ms < s->when || mk_cmd_flag(s->cmd, "new");
}

static void show_if_unused(void *search, struct mk_arena *a, const struct mk_value *v)
{
	struct search *s = search;
	struct mk_jid *user = NULL;

	if (mk_jid_parse(mk_value_str(&v[C_USER]), &user) == 0 && is_unused(s, user, v[C_TIME].as.i)) {
		mk_cmd_row(s->cmd);
		show(s->cmd, a, mk_jid_bare(user), v[C_TIME].as.i, mk_value_str(&v[C_STATUS]));
	}
	mk_jid_unref(&user);
}

/* As with `account unregister`, a token removes no administrator. */
static bool is_protected(const struct mk_jid *user, const struct mk_cmd_asker *asker)
{
	return mk_account_outranks(user, asker) ||
		(asker->is_token && mk_account_rank(user) != MK_RIGHTS_NONE);
}

/* Takes user. */
static void add_user(struct search *s, struct mk_jid *user, int64_t time_ms)
{
	struct old *o;

	/* A negative s->left says that there are more. */
	if (s->left < 0 || is_protected(user, s->asker) || !is_unused(s, user, time_ms) || --s->left < 0) {
		mk_jid_unref(&user);
		return;
	}
	o = mk_arena_alloc(s->arena, sizeof *o);
	*o = (struct old){ .next = s->first, .user = user, .time_ms = time_ms };
	s->first = o;
}

static void add_old(void *arg, struct mk_arena *, const struct mk_value *v)
{
	struct mk_jid *user;

	if (mk_jid_parse(mk_value_str(&v[C_USER]), &user) == 0)
		add_user(arg, user, v[C_TIME].as.i);
}

/* Adds an account of which nothing is recorded. 1: the search has enough. */
static int add_unrecorded(void *search, struct mk_store *st, const struct mk_jid *user)
{
	struct search *s = search;
	struct mk_str status;
	int64_t time_ms;
	int r = gone_get(s->inst, st, user, &time_ms, &status);

	if (r == -MK_ENOENT)
		add_user(s, mk_jid_ref(user), NEVER);
	return r < 0 && r != -MK_ENOENT ? r : s->left < 0;
}

static int by_hash(const void *a, const void *b)
{
	uint64_t x = mk_jid_hash((*(const struct old *const *)a)->user),
		y = mk_jid_hash((*(const struct old *const *)b)->user);

	return (x > y) - (x < y);
}

struct index { struct old **v; size_t n; };

/* Users who have stayed online since then are not inactive. */
static void note_online(struct mk_inst *, struct mk_session *s, void *data)
{
	const struct index *x = data;
	struct mk_jid *bare = mk_jid_to_bare(mk_session_jid(s));
	struct old wanted = { .user = bare }, *key = &wanted, **at;

	at = x->n != 0 ? bsearch(&key, x->v, x->n, sizeof *x->v, by_hash) : NULL;
	/* Others with the same hash stay, too: that harms nobody. */
	while (at != NULL && at > x->v && by_hash(at - 1, &key) == 0)
		at--;
	for (; at != NULL && at < x->v + x->n && by_hash(at, &key) == 0; at++)
		(*at)->is_online = true;
	mk_jid_unref(&bare);
}

static void find_online(struct mk_inst *i, struct mk_arena *a, const struct search *s)
{
	struct index x = { NULL, 0 };
	char node[MK_CLUSTER_NAME];

	for (const struct old *o = s->first; o != NULL; o = o->next)
		x.n++;
	x.v = mk_arena_alloc(a, (x.n + 1) * sizeof *x.v);
	x.n = 0;
	for (struct old *o = s->first; o != NULL; o = o->next)
		x.v[x.n++] = o;
	qsort(x.v, x.n, sizeof *x.v, by_hash);
	mk_sessions_visit(i, note_online, &x, NULL);
	mk_cluster_name(MK_CLUSTER_HERE, node);
	for (size_t k = 0; node[0] != '\0' && k < x.n; k++)
		x.v[k]->is_online |= mk_cluster_is_open(x.v[k]->user);
	if (node[0] != '\0' && x.n != 0 && s->removes)
		poll(NULL, 0, OTHER_NODES_MS);
}

/* A very recent logout may not be in the table yet. */
static int remove_one(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st, const struct old *o)
{
	struct mk_str status;
	int64_t time_ms = 0;
	int r = gone_get(i, st, o->user, &time_ms, &status);

	if (r == 0 && time_ms != o->time_ms)
		return 0;
	if (r == 0 || (r == -MK_ENOENT && o->time_ms == NEVER))
		r = mk_account_remove(st, o->user);
	if (r == -MK_ENOENT)
		return 0;              /* it has gone meanwhile                 */
	if (r < 0)
		return mk_cmd_fail(c, r, "%s can't be removed: %s", mk_jid_full(o->user), mk_strerror(-r));
	mk_cmd_row(c);
	show(c, mk_store_arena(st), mk_jid_bare(o->user), o->time_ms, MK_STR_NONE);
	return 0;
}

static int list_one(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st, const struct old *o)
{
	struct mk_str status = MK_STR_NONE;
	int64_t time_ms = NEVER;
	int r = o->time_ms != NEVER ? gone_get(i, st, o->user, &time_ms, &status) : 0;

	if (r < 0 && r != -MK_ENOENT)
		return cmd_no_storage(c);
	if (time_ms == o->time_ms) {
		mk_cmd_row(c);
		show(c, mk_store_arena(st), mk_jid_bare(o->user), time_ms, status);
	}
	return 0;
}

/* Lists or removes at most s.left old accounts, except those that are online. */
static int each_unused(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st, struct search s)
{
	int r = 0;

	if (each(st, s.domain, s.when, true, add_old, &s) < 0 ||
	    (mk_cmd_flag(c, "unused") && mk_account_each(st, mk_strz(s.domain), add_unrecorded, &s) < 0))
		r = cmd_no_storage(c);
	else
		find_online(i, mk_store_arena(st), &s);
	if (s.left < 0)
		mk_cmd_more(c, NULL);
	for (struct old *o = s.first; o != NULL; o = o->next) {
		MK_SCRATCH(st);

		/* Removals take a while, and its user may have come back meanwhile. */
		if (r == 0 && !o->is_online && (!s.removes || is_unused(&s, o->user, o->time_ms)))
			r = s.removes ? remove_one(i, c, st, o) : list_one(i, c, st, o);
		mk_jid_unref(&o->user);
	}
	return search_end(&s, r);
}

static int run_old(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	struct search s;
	int r = search_begin(&s, i, c, st);

	if (r < 0)
		return r;
	if (mk_cmd_flag(c, "unused"))
		return each_unused(i, c, st, s);
	return search_end(&s, each(st, s.domain, s.when, true, show_if_unused, &s) < 0
		? cmd_no_storage(c) : 0);
}

static int run_remove(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	struct search s;
	int r = search_begin(&s, i, c, st);

	if (r < 0)
		return r;
	s.left = mk_cmd_arg_int(c, "limit", 1000);
	s.removes = !mk_cmd_is_dry_run(c);
	if (s.left < 1)
		return mk_cmd_fail(c, -MK_EINVAL, "the limit must be from 1 on");
	return each_unused(i, c, st, s);
}

static const struct mk_arg user[] = { { "user", MK_ARG_JID, false, "the bare JID of the account" },
	{ 0 } };
static const struct mk_arg user_time[] = { { "user", MK_ARG_JID, false, "the bare JID of the account" },
	{ "time", MK_ARG_TEXT, false, "such as 2026-11-24T09:15:00Z" },
	{ "status", MK_ARG_TEXT, true, "what the user said last" }, { 0 } };
static const struct mk_arg domain_days[] = { { "domain", MK_ARG_DOMAIN, false, "a domain" },
	{ "days", MK_ARG_INT, true, "how many days back" },
	{ "time", MK_ARG_TEXT, true, "or the time itself, such as 2026-11-24T09:15:00Z" }, { 0 } };

static const struct mk_command get = { .size = sizeof get, .name = "last get",
	.rest = "GET /accounts/{user}/last", .who = MK_CMD_FOR_DOMAIN | MK_CMD_FOR_ACCOUNT,
	.doc = "Tells when a user went offline last.", .args = user, .run = run_get,
	.result = "user, time, status" };
static const struct mk_command login = { .size = sizeof login, .name = "last login",
	.rest = "GET /accounts/{user}/last/login", .who = MK_CMD_FOR_DOMAIN | MK_CMD_FOR_ACCOUNT,
	.doc = "Tells when a user who is online has logged in. Of another user it tells when he went "
		"offline, or 'never'.", .args = user, .run = run_login, .result = "user, time, online:bool" };
static const struct mk_command set = { .size = sizeof set, .name = "last set",
	.rest = "PUT /accounts/{user}/last", .who = MK_CMD_FOR_DOMAIN | MK_CMD_FOR_ACCOUNT,
	.doc = "Notes another time, for a user who comes from another server.", .args = user_time,
	.run = run_set };
static const struct mk_command count = { .size = sizeof count, .name = "last count",
	.rest = "GET /domains/{domain}/last/count", .who = MK_CMD_FOR_DOMAIN,
	.doc = "Counts the users of a domain who went offline within so many days.", .args = domain_days,
	.run = run_count, .result = "users:int" };
#define NEW_ARG { "new", MK_ARG_FLAG, true, "with --unused: also new accounts that were never used" }
static const struct mk_arg old_args[] = { { "domain", MK_ARG_DOMAIN, false, "a domain" },
	{ "days", MK_ARG_INT, true, "how many days back" },
	{ "time", MK_ARG_TEXT, true, "or the time itself, such as 2026-11-24T09:15:00Z" },
	{ "unused", MK_ARG_FLAG, true, "also accounts without a logout time, and nobody who is online" },
	NEW_ARG, { 0 } };
static const struct mk_command old = { .size = sizeof old, .name = "last old",
	.rest = "GET /domains/{domain}/last/old", .who = MK_CMD_FOR_DOMAIN,
	.doc = "Lists the users of a domain who went offline last more than so many days ago, and have "
		"not used their accounts in any way since.",
	.args = old_args, .run = run_old, .result = "[user, time, status]" };
static const struct mk_arg remove_args[] = { { "domain", MK_ARG_DOMAIN, false, "a domain" },
	{ "days", MK_ARG_INT, true, "how many days back" },
	{ "time", MK_ARG_TEXT, true, "or the time itself, such as 2026-11-24T09:15:00Z" },
	{ "limit", MK_ARG_INT, true, "at most so many (1000)" },
	{ "unused", MK_ARG_FLAG, true, "also accounts without a logout time" }, NEW_ARG,
	{ "dry-run", MK_ARG_FLAG, true, "only list them" }, { 0 } };
static const struct mk_command remove_old = { .size = sizeof remove_old, .name = "last remove-old",
	.rest = "DELETE /domains/{domain}/last/old", .who = MK_CMD_FOR_DOMAIN,
	.doc = "Removes the accounts of users who went offline last more than so many days ago, with all "
		"their data. An account that was used in any way since then stays.",
	.args = remove_args, .run = run_remove,
	.result = "[user, time, status]" };
const struct mk_command *const last_commands[] = { &get, &login, &last_logins_command, &set, &count, &old,
	&remove_old, NULL };
