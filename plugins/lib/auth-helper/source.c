/*
 * auth-helper/source.c - a credential source backed by password helpers
 */
#include "source.h"

enum { M_QUESTIONS, M_FAILURES, M_LOGINS, M_REFUSED };
static const struct mk_metric
	questions = { sizeof(struct mk_metric), MK_COUNTER, "questions_total", "Questions that were asked." },
	failures = { sizeof(struct mk_metric), MK_COUNTER, "failures_total", "Questions without an answer." },
	logins = { sizeof(struct mk_metric), MK_COUNTER, "logins_total", "Passwords that were right." },
	refused = { sizeof(struct mk_metric), MK_COUNTER, "refused_total",
		"Passwords that were wrong, or whose user does not exist." };
const struct mk_metric *const auth_helper_metrics[] = { [M_QUESTIONS] = &questions, [M_FAILURES] = &failures,
	[M_LOGINS] = &logins, [M_REFUSED] = &refused, NULL };

void auth_helper_stop(struct mk_inst *i)
{
	struct pool *p = mk_inst_data(i);

	pool_free(&p);
}

int auth_helper_start(struct mk_inst *i, const struct mk_source *s)
{
	int r;

	mk_inst_set_data(i, pool_new(i));
	r = mk_source_add(i, s);
	if (r < 0)
		auth_helper_stop(i);
	return r;
}

int auth_helper_ask(struct mk_inst *i, struct mk_store *st, const struct pool_conf *c, const char *what,
	const struct mk_jid *user, struct mk_str password)
{
	int r = pool_ask(mk_inst_data(i), c, mk_store_arena(st), what, user, password);

	mk_metric_add(i, M_QUESTIONS, 1);
	if (r < 0)
		mk_metric_add(i, M_FAILURES, 1);
	return r;
}

enum mk_auth_answer auth_helper_exists(struct mk_inst *i, struct mk_store *st, const struct pool_conf *c,
	const struct mk_jid *user)
{
	int r = auth_helper_ask(i, st, c, "isuser", user, MK_STR_NONE);

	return r < 0 ? MK_AUTH_LATER : r > 0 ? MK_AUTH_YES : MK_AUTH_UNKNOWN;
}

enum mk_auth_answer auth_helper_plain(struct mk_inst *i, struct mk_store *st, const struct pool_conf *c,
	const struct mk_jid *user, struct mk_str password, struct mk_str other, int64_t remember)
{
	int r = auth_helper_ask(i, st, c, "auth", user, password);

	if (r == 0 && other.n != 0 && !mk_str_eq(password, other))
		r = auth_helper_ask(i, st, c, "auth", user, other);
	if (r < 0)
		return MK_AUTH_LATER;
	mk_metric_add(i, r > 0 ? M_LOGINS : M_REFUSED, 1);
	if (r > 0) {
		mk_account_remember(remember);
		return MK_AUTH_YES;
	}
	enum mk_auth_answer a = auth_helper_exists(i, st, c, user);
	return a == MK_AUTH_YES ? MK_AUTH_NO : a;
}

bool auth_helper_has_scram(struct mk_inst *, enum mk_hash) { return false; }

void auth_helper_health(struct mk_inst *i, struct mk_check *check, struct mk_store *st, struct pool_conf c)
{
	struct mk_arena *a = mk_store_arena(st);
	/* A program's arguments may hold a secret. */
	const char *place = c.socket != NULL ? c.socket
		: mk_arena_strndup(a, c.program, strcspn(c.program, " \t"));
	bool answers;

	c.timeout = mk_check_timeout_ms(check);
	answers = auth_helper_exists(i, st, &c, mk_check_user(check)) != MK_AUTH_LATER;
	mk_check_service(check, place, c.socket != NULL ? "socket" : "program, protocol",
		"its users can't log in", answers ? NULL : pool_last_fault(mk_inst_data(i), a));
}
