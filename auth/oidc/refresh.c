/*
 * oidc/refresh.c - the round that asks the provider about each person who is due
 *
 * Some providers renew a token without a look at its user, so a request for her information follows.
 */
#include "oidc.h"

#include <meerkat/async.h>
#include <meerkat/cursor.h>
#include <meerkat/move.h>

#include "../../plugins/lib/json-members/json_members.h"

#define FAILURES_MAX 16 /* in a row; then the round sends no more such requests */
#define LAPSES_MAX 8    /* after an outage, without any renewal; then the other tokens are not tried */
/* Generous, because the provider may have used up the token when we give up. */
#define TIMEOUT_MS MINUTE_MS

struct round {
	struct mk_inst *inst;
	struct mk_store *st;
	struct oidc *oidc;
	const struct conf *conf;
	unsigned failures, userinfo_failures, renewals, lapses;
	/* of the current page */
	const struct provider *provider;
	struct refresh *due, *renewed; /* an array; a list of those whose information is still to be asked */
	uint32_t due_count, started;
};

struct refresh {
	struct renewal renewal;
	struct refresh *next;
	enum userinfo userinfo;
};

static void report_failure(const struct round *x, const char *why)
{
	mk_metric_add(x->inst, M_FAILURES, 1);
	if (mk_breaker_may_log(x->oidc->log_limit))
		mk_log(x->inst, MK_WARN, "can't tell whether a person has left", "reason=%s", why);
}

static bool reread(const struct round *x, struct person *p)
{
	const enum mk_store_status s = person_reread(x->st, p);

	if (s > MK_STORE_CONFLICT)
		report_failure(x, NO_STORAGE.reason);
	return s == MK_STORE_OK;
}

static void change(const struct round *x, struct person *p, enum event event, const char *why)
{
	if (state_change(x->inst, x->st, p, event, why) < 0)
		report_failure(x, NO_STORAGE.reason);
}

/* A new token is stored at once, but confirms nobody until conclude() has run. */
static void store_answer(const struct round *x, struct renewal *r)
{
	renewal_note(mk_store_arena(x->st), x->conf, r, &r->person);
	change(x, &r->person, r->event != EVENT_CONFIRMED ? r->event : EVENT_NO_ANSWER, r->why);
}

/* Spares the provider a request whose answer is foreseeable. False: it has to be sent. */
static bool skip_request(const struct round *x, struct renewal *r)
{
	r->doubt = renewal_doubt(x->inst, &r->person);
	if (x->lapses >= LAPSES_MAX && x->renewals == 0 && renewal_was_prevented(r)) {
		r->event = EVENT_LAPSE;
		r->why = "the tokens have lapsed during an outage";
		store_answer(x, r);
		return true;
	}
	if (x->provider != NULL && x->failures < FAILURES_MAX && mk_now_usec() >= x->oidc->paused_until)
		return false;
	r->event = EVENT_NO_ANSWER;
	if (r->person.v[C_DOUBT].as.i == DOUBT_NONE)
		store_answer(x, r);
	return true;
}

static const struct mk_http_client_request *next_request(void *data, void **tag_out)
{
	struct round *x = data;
	struct refresh *f = x->renewed;

	if (f != NULL) {
		x->renewed = f->next;
		*tag_out = f;
		return provider_get_request(mk_store_arena(x->st), x->conf, x->provider->userinfo_url,
			json_optional_at(f->renewal.id.tokens, "access_token"));
	}
	while (x->started < x->due_count && mk_inst_deadline(x->inst) == 0) {
		f = &x->due[x->started++];
		if (skip_request(x, &f->renewal))
			continue;
		struct mk_http_client_request *q = renewal_begin(x->inst, x->st, x->conf, x->provider,
			&f->renewal);
		if (q == NULL)
			continue;
		q->timeout_ms = TIMEOUT_MS;
		*tag_out = f;
		return q;
	}
	return NULL;
}

static void on_tokens(struct round *x, struct refresh *f, const struct mk_http_client_response *res)
{
	struct renewal *r = &f->renewal;

	renewal_read(mk_store_arena(x->st), x->conf, r, res);
	mk_metric_add(x->inst, M_REFRESHES, 1);
	/* Status 400 is about one person, so it must not keep the round from the others. */
	x->failures = r->event != EVENT_NO_ANSWER || res->status == 400 ? 0 : x->failures + 1;
	x->renewals += r->event == EVENT_CONFIRMED;
	x->lapses += r->event == EVENT_LAPSE && r->cause == CAUSE_UNKNOWN &&
		r->person.state == STATE_ACTIVE && renewal_was_prevented(r);
	if (r->event == EVENT_NO_ANSWER) {
		const int64_t ms = res->status == 429 && res->retry_after_ms == 0 ? RETRY_MS
										  : res->retry_after_ms;

		if (ms > 0)
			x->oidc->paused_until = mk_now_usec() + 1000 * (ms < HOUR_MS ? ms : HOUR_MS);
		report_failure(x, r->why);
	}
	if (reread(x, &r->person))
		store_answer(x, r);
	if (r->event == EVENT_CONFIRMED && x->provider->userinfo_url != NULL &&
		x->userinfo_failures < FAILURES_MAX) {
		f->next = x->renewed;
		x->renewed = f;
	}
}

static void on_response(void *data, void *tag, const struct mk_http_client_response *res)
{
	struct round *x = data;
	struct refresh *f = tag;

	if (f->renewal.id.tokens == NULL) {
		on_tokens(x, f, res);
		return;
	}
	f->userinfo = identity_take_userinfo(mk_store_arena(x->st), x->conf, &f->renewal.id, res);
	x->userinfo_failures = f->userinfo == USERINFO_FAILED ? x->userinfo_failures + 1 : 0;
	if (f->userinfo == USERINFO_NAMED)
		x->oidc->has_seen_userinfo = true;
}

/* Only a name that was there can be lost. Version 0.2.0 kept no facts, so there her colleagues' count. */
static bool expects_userinfo(const struct round *x, const struct person *p)
{
	const int64_t facts = p->v[C_FACTS].as.i;

	return x->provider->userinfo_url != NULL &&
		(facts != 0 ? (facts & FACT_USERINFO) != 0 : x->oidc->has_seen_userinfo);
}

static enum event event_of_renewal(const struct round *x, struct refresh *f)
{
	struct mk_arena *a = mk_store_arena(x->st);
	struct renewal *r = &f->renewal;
	const bool is_missed = f->userinfo != USERINFO_NAMED && expects_userinfo(x, &r->person);

	if (is_missed && f->userinfo == USERINFO_DENIED) {
		r->why = "the userinfo endpoint no longer names her";
		return EVENT_REFUSAL;
	}
	struct refusal no = x->conf->groups.n != 0 ? identity_verify(x->inst, a, &r->id, NULL) : ACCEPTED;
	if (no.code == NULL)
		no = identity_check_groups(x->inst, a, &r->id);
	if (no.code == NULL && is_missed)
		no = UNAVAILABLE("the userinfo endpoint fails");
	r->why = no.code != NULL ? no.reason : "the provider confirms her";
	if (no.code == NULL)
		return EVENT_CONFIRMED;
	return mk_streq(no.code, NOT_A_MEMBER) ? EVENT_NO_GROUP : EVENT_NO_ANSWER;
}

/* The token stays in use whatever follows, so that access returns together with her entry or her group. */
static void conclude(const struct round *x, struct refresh *f)
{
	struct person *p = &f->renewal.person;
	const enum event event = event_of_renewal(x, f);
	const int64_t facts = p->v[C_FACTS].as.i | (f->userinfo == USERINFO_NAMED ? FACT_USERINFO : 0);

	if (event == EVENT_NO_ANSWER)
		report_failure(x, f->renewal.why);
	if ((state_after(p->state, event) == p->state && facts == p->v[C_FACTS].as.i) || !reread(x, p))
		return;
	p->v[C_FACTS] = mk_int(facts);
	change(x, p, event, f->renewal.why);
}

static bool is_due(const struct person *p)
{
	const int64_t left_ms = p->v[C_DUE].as.i - mk_wall_ms();

	/* A time that is further away comes from a wrong clock. */
	return left_ms <= 0 || left_ms > (p->state == STATE_REVOKED ? DELAY_MAX_MS : REFRESH_MS) + ROUND_MS;
}

static bool is_ours(const struct round *x, const struct person *p)
{
	struct mk_jid *user = person_account(p->v);
	const bool is = user != NULL && mk_streq(mk_domain_type(user), mk_inst_type(x->inst)) &&
		!mk_account_is_moving(user);

	mk_jid_unref(&user);
	return is;
}

static void visit(struct round *x, const struct mk_row *row)
{
	struct mk_arena *a = mk_store_arena(x->st);
	struct person p = person_of(row);

	if ((!is_due(&p) && p.state != STATE_LAPSED) || !is_ours(x, &p))
		return;
	const char *token = person_token(a, x->conf, p.v);
	if (state_time_is_up(x->conf, &p, token != NULL))
		change(x, &p, EVENT_TIME_IS_UP, "she has not logged in again in time");
	else if (token != NULL && is_due(&p) && p.v[C_DOUBT].as.i != DOUBT_USELESS)
		x->due[x->due_count++].renewal = (struct renewal){ .person = p,
			.token = token,
			.id.subject = mk_str_copy(a, mk_value_str(&p.v[C_SUBJECT])).p };
}

static void refresh_page(struct round *x, const struct mk_rows *page)
{
	const struct mk_http_client_batch batch = { sizeof batch, next_request, on_response, x };

	x->due = mk_arena_alloc(mk_store_arena(x->st), page->n * sizeof *x->due);
	x->due_count = x->started = 0;
	for (uint32_t k = 0; k < page->n; k++)
		visit(x, &page->row[k]);
	if (x->due_count == 0)
		return;
	x->provider = provider_get(x->inst, mk_store_arena(x->st));
	mk_http_client_call_many(x->inst, &batch);
	for (uint32_t k = 0; k < x->started; k++) {
		if (x->due[k].renewal.id.tokens != NULL)
			conclude(x, &x->due[k]);
		identity_fini(&x->due[k].renewal.id);
	}
}

void refresh_round(struct mk_inst *i, struct mk_store *st)
{
	struct round x = { .inst = i, .st = st, .oidc = mk_inst_data(i) };
	struct mk_cursor all = { .table = &people };

	MK_EACH_PAGE(page, st, &all) {
		/* After a reload, the cache may hold the endpoints of another issuer. */
		x.conf = mk_inst_conf(i);
		refresh_page(&x, page);
		if (mk_inst_deadline(i) != 0)
			break;
	}
	if (all.status != MK_STORE_OK && mk_inst_deadline(i) == 0)
		report_failure(&x, NO_STORAGE.reason);
}
