/*
 * account/maker.c - checks the maker of a grant (meerkat/maker.h)
 *
 * An account is checked in its home region. A token may be of any region, so the others are asked if this one
 * does not know it. Questions and answers are JSON. Runs in jobs.
 */
#include "account/maker.h"

#include <meerkat/person.h>
#include <meerkat/region.h>
#include <meerkat/rights.h>

#include "account/record.h"
#include "domain/carrier.h"
#include "plugin/inst.h"
#include "base/ban.h"

#define ANY_GENERATION INT64_MAX

struct check {
	struct mk_store *st;
	struct mk_maker maker;
	struct mk_maker_needs needs;
	int64_t generation;            /* the maker's current one, once it is known */
};

/* ---- accounts, and the logins of domains ----------------------------------------------------- */

static int check_record(struct check *x, const struct mk_jid *who)
{
	struct mk_account_record record = { .size = sizeof record };
	const int64_t made = x->maker.generation;

	if (mk_account_record(x->st, who, &record) < 0)
		return -MK_EAGAIN;
	x->generation = record.generation;
	if (made < (x->needs.rights != MK_RIGHTS_NONE ? record.demotion : record.lifetime) ||
	    (x->needs.same_password && made < record.credentials))
		return -MK_ENOENT;
	return mk_account_is_active(who) ? 0 : -MK_EPERM;
}

static enum mk_rights rights_needed(const struct check *x, const struct mk_jid *who)
{
	return x->needs.rights == MK_RIGHTS_DOMAIN && !mk_str_eq(mk_jid_domain(who), x->needs.domain)
		? MK_RIGHTS_SERVER : (enum mk_rights)x->needs.rights;
}

static int check_account(struct check *x, const struct mk_jid *account)
{
	const enum mk_rights needed = rights_needed(x, account);
	enum mk_auth_answer exists;
	const bool is_present = mk_person_check(x->st, account);
	int r = check_record(x, account);

	if (r < 0 || !is_present)
		return r < 0 ? r : -MK_EPERM;
	if (mk_account_rights(account) < needed)
		return mk_account_rank(account) < needed ? -MK_EPERM : -MK_EAGAIN;
	/* A directory removes accounts without telling the server. */
	exists = mk_account_exists(x->st, account);
	return exists == MK_AUTH_LATER ? -MK_EAGAIN : exists == MK_AUTH_UNKNOWN ? -MK_EPERM : 0;
}

struct setter_search { struct mk_store *st; const struct mk_jid *domain; struct mk_jid *account; int err; };

static bool ask_for_setter(struct mk_inst *giver, const void *fns, void *arg)
{
	const struct mk_administrators_svc *svc = fns;
	struct setter_search *s = arg;

	if (svc->password_setter == NULL) {
		s->err = 0;
	} else if (mk_inst_enter(giver)) {
		s->err = svc->password_setter(giver, s->st, s->domain, &s->account);
		mk_inst_leave(giver);
	} else {
		s->err = -MK_EAGAIN;
	}
	return s->err == 0 && s->account == NULL;
}

/* A domain's login depends on the account that has set its password. */
static int check_domain_login(struct check *x, const struct mk_jid *domain)
{
	struct setter_search s = { x->st, domain, NULL, -MK_EAGAIN };
	struct check setter = { .st = x->st, .maker.generation = ANY_GENERATION, .needs = x->needs };
	int r = check_record(x, domain);

	if (r < 0)
		return r;
	mk_service_each(NULL, mk_jid_domain(domain), "administrators", 1, ask_for_setter, &s);
	r = rights_needed(x, domain) == MK_RIGHTS_SERVER ? -MK_EPERM : s.err;
	if (r == 0 && s.account != NULL)
		r = check_account(&setter, s.account);
	mk_jid_unref(&s.account);
	return r;
}

/* ---- tokens ---------------------------------------------------------------------------------- */

struct token_search { const struct check *check; int result; };

static bool ask_for_token(struct mk_inst *giver, const void *fns, void *arg)
{
	const struct mk_bearer_svc *svc = fns;
	struct token_search *s = arg;
	const struct check *x = s->check;
	enum mk_auth_answer answer = MK_AUTH_LATER;

	if (svc->check_name == NULL) {
		if (x->maker.generation == ANY_GENERATION)
			s->result = -MK_EVERSION;
		return true;
	}
	if (mk_inst_enter(giver)) {
		answer = svc->check_name(giver, x->st, x->needs.domain, x->maker.name);
		mk_inst_leave(giver);
	}
	if (answer != MK_AUTH_UNKNOWN)
		s->result = answer == MK_AUTH_YES ? 0 : answer == MK_AUTH_NO ? -MK_EPERM : -MK_EAGAIN;
	else if (s->result != -MK_EVERSION)
		s->result = -MK_ENOENT;
	return answer == MK_AUTH_UNKNOWN;
}

static int check_token(const struct check *x)
{
	struct token_search s = { x, -MK_EAGAIN };

	mk_service_each(NULL, MK_STR_NONE, "bearer", 1, ask_for_token, &s);
	return s.result;
}

/* ---- other regions --------------------------------------------------------------------------- */

static int ask_region(struct check *x, unsigned region)
{
	struct mk_json *o = mk_json_object();
	struct mk_str answer;
	int r;

	mk_json_put(o, "maker", mk_json_new_text(mk_strz(x->maker.name)));
	mk_json_put(o, "generation", mk_json_new_int(x->maker.generation));
	mk_json_put(o, "is_token", mk_json_new_bool(x->maker.is_token));
	mk_json_put(o, "rights", mk_json_new_int(x->needs.rights));
	mk_json_put(o, "same_password", mk_json_new_bool(x->needs.same_password));
	r = mk_region_query(NULL, x->st, region, x->needs.domain.n != 0 ? x->needs.domain : MK_STR(""),
		mk_json_write(mk_store_arena(x->st), o), &answer);
	mk_json_free(&o);
	if (r < 0 || mk_json_read(answer, NULL, &o) < 0)
		return -MK_EAGAIN;
	x->generation = mk_json_int(mk_json_get(o, "generation"), 0);
	r = (int)mk_json_int(mk_json_get(o, "result"), -MK_EAGAIN);
	mk_json_free(&o);
	return r;
}

/* regions: a bit for each one that may be asked. */
static int check_token_in(struct check *x, uint64_t regions)
{
	int r = check_token(x);

	for (unsigned region = 1; region <= MK_REGION_MAX && r != 0 && r != -MK_EPERM; region++) {
		int theirs = regions >> region & 1 ? ask_region(x, region) : -MK_ENOENT;

		if (theirs == 0 || theirs == -MK_EPERM || theirs == -MK_EAGAIN || r == -MK_ENOENT)
			r = theirs;
	}
	return r;
}

static int check_in(struct check *x, uint64_t regions)
{
	struct mk_jid *who = NULL;
	int r;

	if (x->maker.is_token)
		return check_token_in(x, regions);
	if (mk_jid_parsez(x->maker.name, &who) < 0)
		return -MK_ENOENT;
	if (mk_jid_local(who).n == 0)
		r = check_domain_login(x, who);
	else if (!mk_region_is_remote(who))
		r = check_account(x, who);
	else
		r = regions != 0 ? ask_region(x, mk_region_of(who)) : -MK_EAGAIN;
	mk_jid_unref(&who);
	return r;
}

int mk_maker_answer(struct mk_store *st, struct mk_str domain, struct mk_str question,
	struct mk_str *answer_out)
{
	struct check x = { .st = st, .needs.domain = domain };
	struct mk_json *q = NULL, *answer;

	if (mk_json_read(question, NULL, &q) < 0 || mk_json_get(q, "maker") == NULL) {
		mk_json_free(&q);
		return -MK_EVERSION;
	}
	x.maker.name = mk_json_text(mk_json_get(q, "maker"), "");
	x.maker.generation = mk_json_int(mk_json_get(q, "generation"), 0);
	x.maker.is_token = mk_json_bool(mk_json_get(q, "is_token"), false);
	x.needs.rights = (uint32_t)mk_json_int(mk_json_get(q, "rights"), MK_RIGHTS_SERVER);
	x.needs.same_password = mk_json_bool(mk_json_get(q, "same_password"), true);
	answer = mk_json_object();
	mk_json_put(answer, "result", mk_json_new_int(check_in(&x, 0)));
	mk_json_put(answer, "generation", mk_json_new_int(x.generation));
	*answer_out = mk_json_write(mk_store_arena(st), answer);
	mk_json_free(&answer);
	mk_json_free(&q);
	return 0;
}

/* ---- the interface --------------------------------------------------------------------------- */

int mk_maker_find(struct mk_store *st, struct mk_maker *m, const struct mk_maker_needs *needs)
{
	struct check x = { st, { m->name, ANY_GENERATION, m->is_token }, *needs, 0 };
	int r = check_in(&x, mk_region_others());

	m->generation = x.generation;
	return r;
}

int mk_maker_check(struct mk_store *st, const struct mk_maker *m, const struct mk_maker_needs *needs)
{
	struct check x = { st, *m, *needs, 0 };

	return m->name[0] != '\0' ? check_in(&x, mk_region_others()) : 0;
}

int mk_maker_end(struct mk_store *st, const struct mk_jid *who)
{
	int r = mk_record_change(st, who, MK_RECORD_DEMOTED);

	mk_rights_changed(who, MK_CHANGE_OTHER);
	return r;
}
