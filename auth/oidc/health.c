/*
 * oidc/health.c - what `meerkatctl check` says about the provider, and about what its logins have lacked
 */
#include "oidc.h"

#include <meerkat/check.h>
#include <meerkat/connection.h>
#include <meerkat/cursor.h>
#include <meerkat/probe.h>

#define OVERDUE_MS (2 * HOUR_MS)

static void requirements(struct mk_requirements *r, const void *)
{
	mk_require_route(r, "oidc", "nobody can log in through the provider");
}

static void check_provider(struct mk_inst *i, struct mk_check *c, struct mk_store *st)
{
	struct conf conf = *(const struct conf *)mk_inst_conf(i);
	bool is_google = false;

	conf.timeout = mk_check_timeout_ms(c);
	mk_check_service(c, conf.issuer, "issuer, client_id, client_secret, redirect_url, ca_file",
		"nobody can log in through the provider, and leavers keep their access",
		provider_try(i, mk_store_arena(st), &conf, mk_jid_domain(mk_check_user(c)), &is_google));
	if (is_google && conf.google_workspace == WORKSPACE_NO)
		mk_check_report(c, MK_CHECK_WARNING, "oidc", "google_workspace",
			"remove that setting",
			"Google does not ask for the password again, so nobody can add a device");
}

void health_note_login(struct mk_inst *i, const char *reason)
{
	struct oidc *o = mk_inst_data(i);

	pthread_mutex_lock(&o->lock);
	mk_free(o->last_refusal);
	o->last_refusal = reason != NULL ? mk_strdup(reason) : NULL;
	pthread_mutex_unlock(&o->lock);
}

struct counts {
	unsigned in_state[STATES], refused;
	unsigned overdue, without_token, without_userinfo, without_auth_time; /* of the active */
};

static void count_person(struct counts *n, const struct person *p, bool has_token)
{
	const int64_t facts = p->v[C_FACTS].as.i;

	n->in_state[p->state]++;
	n->refused += p->state == STATE_REVOKED && has_token && p->v[C_REFUSALS].as.i != 0;
	if (p->state != STATE_ACTIVE)
		return;
	n->without_token += !has_token;
	n->overdue += has_token && mk_wall_ms() - p->v[C_CONFIRMED].as.i > OVERDUE_MS;
	n->without_userinfo += has_token && facts != 0 && !(facts & FACT_USERINFO);
	n->without_auth_time += (facts & FACT_NO_AUTH_TIME) != 0;
}

static void report_counts(const struct conf *conf, struct mk_check *c, const char *domain,
	const struct counts *n)
{
	const unsigned active = n->in_state[STATE_ACTIVE];
	const bool wants_token = mk_streq(conf->scope, AUTO) || strstr(conf->scope, "offline_access") != NULL;

	if (n->refused > 2 && n->refused > (active + n->refused) / 5)
		mk_check_report(c, MK_CHECK_WARNING, "oidc", domain,
			"unless they have left, repair the provider or let them log in on the web again; "
			"the log has its answers",
			"the provider refuses the tokens of %u of %u people, so they are suspended",
			n->refused, active + n->refused);
	if (n->without_token != 0)
		mk_check_report(c, wants_token ? MK_CHECK_WARNING : MK_CHECK_OK, "oidc", domain,
			"allow offline_access at the provider, and let them log in on the web again",
			"people without a refresh token, who keep their access for login_lifetime "
			"(%lld hours) if they leave: %u",
			(long long)(conf->login_lifetime / HOUR_MS), n->without_token);
	if (n->without_userinfo != 0)
		mk_check_report(c, MK_CHECK_WARNING, "oidc", domain,
			"allow the scope profile at the provider, and unsigned answers of userinfo",
			"people whose user information the provider has not sent, and who keep their access "
			"after they leave unless it refuses their tokens: %u",
			n->without_userinfo);
	if (n->without_auth_time != 0)
		mk_check_report(c, MK_CHECK_WARNING, "oidc", domain,
			"let the provider put the claim auth_time into ID tokens, and repeat the trial login",
			"the provider has not sent the time of a login, which people need to add a device "
			"or open the console");
	if (n->in_state[STATE_LAPSED] != 0)
		mk_check_report(c, MK_CHECK_OK, "oidc", domain, NULL,
			"people whose token has lapsed, and who have up to 24 hours to log in again: %u",
			n->in_state[STATE_LAPSED]);
	if (n->overdue != 0) {
		mk_check_cause(c, "plugin", "oidc");
		mk_check_report(c, MK_CHECK_WARNING, "oidc", domain, "the log has the provider's answers",
			"people whom the provider has not confirmed for two hours: %u", n->overdue);
	} else if (active != 0 && n->without_token + n->without_userinfo == 0) {
		mk_check_report(c, MK_CHECK_OK, "oidc", domain, NULL,
			"the provider has sent refresh tokens, so it is asked about leavers every hour");
	}
}

static void check_people(struct mk_inst *i, struct mk_check *c, const struct mk_jid *domain,
	struct mk_store *st)
{
	const struct conf *conf = mk_inst_conf(i);
	const struct mk_value partition = mk_text(mk_jid_domain(domain));
	struct mk_cursor all = { .table = &people,
		.partition = &partition,
		.until = mk_now_usec() + MK_SEARCH_USEC };
	struct oidc *o = mk_inst_data(i);
	struct counts n = { 0 };

	MK_EACH_ROW(row, st, &all) {
		const struct person p = person_of(row);

		count_person(&n, &p, person_token(mk_store_arena(st), conf, p.v) != NULL);
	}
	report_counts(conf, c, mk_jid_full(domain), &n);
	/* Once somebody has got in, refusals are ordinary. */
	pthread_mutex_lock(&o->lock);
	if (o->last_refusal != NULL && n.in_state[STATE_ACTIVE] == 0)
		mk_check_report(c, MK_CHECK_WARNING, "oidc", mk_jid_full(domain),
			"correct that, and repeat the trial login", "the last login was refused: %s",
			o->last_refusal);
	pthread_mutex_unlock(&o->lock);
}

static void domain_health(struct mk_inst *i, struct mk_check *c, const struct mk_jid *domain,
	struct mk_store *st)
{
	const struct conf *conf = mk_inst_conf(i);
	const char *url = mk_url_for_domain(mk_check_arena(c), conf->redirect_url, mk_jid_domain(domain));

	mk_check_report(c, MK_CHECK_OK, "oidc", mk_jid_full(domain), NULL,
		"the redirect URL to register at the provider is %s", url);
	if (mk_check_may_probe(c))
		mk_probe_route(c, "oidc", login_finish_url(mk_check_arena(c), conf, domain),
			"oidc.redirect_url", MK_CHECK_ERROR);
	check_people(i, c, domain, st);
}

static void connections(struct mk_connections *all, const void *conf)
{
	mk_connections_add_url(all, "issuer", ((const struct conf *)conf)->issuer);
}

const struct mk_checks oidc_checks = { .size = sizeof oidc_checks,
	.requirements = requirements,
	.services = check_provider,
	.domain_health = domain_health,
	.connections = connections };
