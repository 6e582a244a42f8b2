/*
 * last/logins.c - meerkatctl last logins: `last login` for a page of accounts, in one pass over the sessions
 */
#include "last.h"

#include <meerkat/batched.h>
#include <meerkat/rights.h>

#include "../lib/command-results/command_results.h"

#define USERS_MAX 100

struct logins {
	struct mk_inst *inst;
	struct mk_cmd *cmd;
	struct mk_store *st;
	struct mk_jid *user[USERS_MAX];
	int64_t since_ms[USERS_MAX];   /* of the newest session; 0 without one  */
	unsigned n;
};

static int parse_names(struct mk_cmd *c, struct logins *l)
{
	struct mk_str domain = mk_jid_domain(mk_cmd_arg_jid(c, "domain"));

	for (const char *p = mk_cmd_arg(c, "names"); *(p += strspn(p, " \n")) != '\0'; l->n++) {
		struct mk_str name = { p, strcspn(p, " \n") };

		if (l->n == USERS_MAX)
			return mk_cmd_fail(c, -MK_ELIMIT, "give at most %d names", USERS_MAX);
		if (mk_jid_make(name, domain, MK_STR_NONE, &l->user[l->n]) < 0)
			return mk_cmd_fail(c, -MK_EJID, "'%.*s' is not a user name", (int)name.n, name.p);
		p += name.n;
	}
	return 0;
}

static void note_session(struct mk_inst *, struct mk_session *s, void *data)
{
	struct logins *l = data;

	for (unsigned k = 0; k < l->n; k++)
		if (mk_jid_bare_eq(mk_session_jid(s), l->user[k]) && mk_session_since_ms(s) > l->since_ms[k])
			l->since_ms[k] = mk_session_since_ms(s);
}

static int add_row(void *logins, uint32_t k)
{
	const struct logins *l = logins;
	const struct mk_jid *user = l->user[k];
	const int64_t since_ms = l->since_ms[k];
	struct mk_cmd *c = l->cmd;
	int64_t time_ms = since_ms;
	struct mk_str status;

	if (mk_account_outranks(user, mk_cmd_asked_by(c)))
		return 0;
	const int r = since_ms != 0 ? 0 : gone_get(l->inst, l->st, user, &time_ms, &status);

	if (r < 0 && r != -MK_ENOENT)
		return cmd_no_storage(c);
	mk_cmd_row(c);
	mk_cmd_str(c, "user", mk_jid_full(user));
	cmd_time_if(c, "time", r == 0, time_ms);
	mk_cmd_bool(c, "online", since_ms != 0);
	return 0;
}

static int run(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	struct logins l = { .inst = i, .cmd = c, .st = st };
	int r = parse_names(c, &l);

	if (r == 0) {
		mk_sessions_visit(i, note_session, &l, NULL);
		r = mk_each_batched(st, (const struct mk_jid *const *)l.user, l.n, add_row, &l);
	}
	for (unsigned k = 0; k < l.n; k++)
		mk_jid_unref(&l.user[k]);
	return r;
}

static const struct mk_arg args[] = { { "domain", MK_ARG_DOMAIN, false, "a domain" },
	{ "names", MK_ARG_WORDS, false, "up to 100 user names, without the domain" }, { 0 } };
const struct mk_command last_logins_command = { .size = sizeof last_logins_command, .name = "last logins",
	.doc = "Like `last login`, for several users. Each node answers for its own sessions. Accounts with "
		"more rights than the caller are left out.",
	.args = args, .run = run, .place = MK_CMD_ALL, .who = MK_CMD_FOR_DOMAIN,
	.rest = "GET /domains/{domain}/last/logins", .result = "[user, time, online:bool]" };
