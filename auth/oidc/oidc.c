/*
 * oidc - single sign-on for the web pages, as a relying party of OpenID Connect
 *
 * This file has the settings and the plugin's life. All jobs run on threads of its own.
 */
#include "oidc.h"

#include <meerkat/restored.h>
#include <meerkat/start.h>

#define THREADS 6
#define KEYS_MS (60 * MINUTE_MS)

#define REQUIRED(name, type, doc)                                                                           \
	MK_CONF_FIELD(struct conf, name, const char *, type, MK_CONF_RELOAD | MK_CONF_REQUIRED, NULL, NULL, \
		doc)

static const struct mk_conf_item items[] = {
	REQUIRED(issuer, MK_CONF_STRING, "The provider's URL, without /.well-known/openid-configuration."),
	REQUIRED(client_id, MK_CONF_STRING, "The name under which Meerkat is registered at the provider."),
	REQUIRED(client_secret, MK_CONF_SECRET, "The secret of that registration."),
	MK_CONF_STR(struct conf, redirect_url, "https://@HOST@" CALLBACK_PATH,
		"Where the provider sends the browser after a login. It has the name and port of the web "
		"pages. @HOST@ stands for the domain."),
	MK_CONF_STR(struct conf, label, NULL,
		"The provider's name on the button. Not set: the host in issuer."),
	MK_CONF_STR(struct conf, scope, AUTO,
		"Scopes to ask for, with spaces between them. Without offline_access, most providers can't "
		"be asked whether somebody has left. auto: openid, and those of profile, email and "
		"offline_access that the provider lists."),
	MK_CONF_STR(struct conf, username_key, NULL,
		"The claim that has the user's name or address. It counts only at her first login. "
		"auto: preferred_username, or a verified email if the provider lists only that. Not set: "
		"the same, but a preferred_username that it sends always counts."),
	MK_CONF_LST(struct conf, domains, NULL, MK_SYNTAX_DOMAIN,
		"Further domains of your company that may follow the @ in that claim."),
	MK_CONF_E(struct conf, google_workspace, AUTO, "auto|yes|no",
		"Requires the claim hd, with the chat domain or one of domains, and does without auth_time. "
		"Administrators then need a second factor. auto: yes if the provider is Google."),
	MK_CONF_B(struct conf, parallel_tokens, "yes",
		"At this provider, a login leaves earlier refresh tokens valid. So if one is refused just "
		"then, even without a cause, the person's older logins end."),
	MK_CONF_MS(struct conf, token_lifetime, "90d", "1h..3650d",
		"Time after a login at which the provider may end its refresh token. A refusal at that time "
		"counts as a lapse."),
	MK_CONF_LST(struct conf, groups, NULL, NULL,
		"Only members of one of these groups have access. Not set: everybody."),
	MK_CONF_STR(struct conf, groups_key, "groups", "The claim that lists a person's groups or roles."),
	MK_CONF_B(struct conf, link_existing, "no",
		"Gives a person at her first login the existing account of the same name, unless it is an "
		"administrator's. Safe only if people can't choose their names at the provider."),
	MK_CONF_MS(struct conf, login_lifetime, "30d", "1h..3650d",
		"If the provider gives no lasting refresh token, a person has to log in on the web this "
		"often, or her account is suspended until she does."),
	MK_CONF_FIELD(struct conf, ca_file, const char *, MK_CONF_FILE, MK_CONF_RELOAD, NULL, NULL,
		"File of CA certificates that may sign the provider's certificate. Not set: those of the "
		"system."),
	MK_CONF_MS(struct conf, timeout, "10s", "100ms..60s",
		"Time limit for an answer of the provider during a login."),
	{ 0 },
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct conf, items);

static const char *redirect_fault(const char *setting)
{
	struct mk_arena *a = mk_arena_new();
	const char *url = mk_url_for_domain(a, setting, MK_STR("localhost"));
	const char *why = url_fault(url, NULL);

	if (why == NULL && !mk_streq(strpbrk(url + strlen("https://"), "/?#"), CALLBACK_PATH))
		why = "must have the path " CALLBACK_PATH;
	mk_arena_free(&a);
	return why;
}

static const char *empty_fault(const char *text)
{
	return text == NULL || *text == '\0' ? "must not be empty" : NULL;
}

static const char *domains_fault(const struct mk_conf_list *domains)
{
	for (uint32_t k = 0; k < domains->n; k++) {
		struct mk_jid *j = NULL;

		if (strpbrk(domains->v[k], "@/*") != NULL || mk_jid_parsez(domains->v[k], &j) < 0)
			return "expected domains, such as example.org";
		mk_jid_unref(&j);
	}
	return NULL;
}

static int check(const struct mk_conf_view *v, struct mk_diag *d)
{
	const struct conf *c = mk_conf_view_values(v);
	const char *const faults[][2] = {
		{ "issuer", url_fault(c->issuer, c->issuer) },
		{ "client_id", empty_fault(c->client_id) },
		{ "client_secret", empty_fault(c->client_secret) },
		{ "redirect_url", redirect_fault(c->redirect_url != NULL ? c->redirect_url : "") },
		{ "scope",
			c->scope != NULL && (mk_streq(c->scope, AUTO) || strstr(c->scope, "openid") != NULL)
				? NULL
				: "must include openid" },
		{ "domains", domains_fault(&c->domains) },
		{ "username_key", c->username_key != NULL ? empty_fault(c->username_key) : NULL },
		{ "groups_key", empty_fault(c->groups_key) },
	};
	int r = 0;

	for (size_t k = 0; k < sizeof faults / sizeof *faults; k++) {
		if (faults[k][1] != NULL) {
			mk_conf_refuse(v, d, faults[k][0], "%s", faults[k][1]);
			r = -MK_EINVAL;
		}
	}
	return r;
}

/* ---- life ---- */

/* So that a key which the provider has withdrawn stops counting. */
static void read_keys(struct mk_inst *i, struct mk_store *st)
{
	const struct oidc *o = mk_inst_data(i);
	struct keys *k = key_cache_get(o->keys, mk_store_arena(st), true, NULL);

	keys_unref(&k);
}

static void stop(struct mk_inst *i)
{
	struct oidc *o = mk_inst_data(i);

	key_cache_free(&o->keys);
	mk_breaker_free(&o->log_limit);
	pthread_mutex_destroy(&o->lock);
	mk_free(o->last_refusal);
	mk_free(o);
}

/* Without an answer, any row may be from a backup. */
static int read_restore_time(struct mk_inst *, struct mk_store *st, void *data)
{
	struct oidc *o = data;
	const int64_t ms = mk_store_restored_ms(st);

	o->restored_ms = ms >= 0 ? ms : o->started_ms;
	return 0;
}

static int start(struct mk_inst *i)
{
	struct oidc *o = mk_alloc(sizeof *o);
	int r = mk_job_threads(i, THREADS);

	o->keys = key_cache_new(i, provider_read);
	o->log_limit = mk_breaker_new(1000, 10000);
	o->started_ms = mk_wall_ms();
	pthread_mutex_init(&o->lock, NULL);
	mk_inst_set_data(i, o);
	if (r == 0)
		r = mk_start_job(i, read_restore_time, o);
	if (r == 0)
		r = people_start(i);
	if (r == 0)
		r = login_start(i);
	if (r == 0)
		r = mk_every(i, KEYS_MS, read_keys);
	if (r == 0)
		r = mk_cluster_every(i, ROUND_MS, refresh_round);
	if (r < 0)
		stop(i);
	return r;
}

static int reload(struct mk_inst *i, const void *, struct mk_diag *)
{
	const struct oidc *o = mk_inst_data(i);

	key_cache_clear(o->keys);
	return 0;
}

#define COUNTER(name, doc) (&(const struct mk_metric){ sizeof(struct mk_metric), MK_COUNTER, name, doc })
static const struct mk_metric *const metrics[] = {
	[M_LOGINS] = COUNTER("logins_total", "Logins through the provider."),
	[M_REFUSED] = COUNTER("refused_total", "Such logins that were refused."),
	[M_REFRESHES] = COUNTER("refreshes_total",
		"Times that the provider was asked whether a person has left."),
	[M_FAILURES] = COUNTER("failures_total", "Failures to learn that, or to read the provider's keys."),
	NULL,
};
static const struct mk_table *const tables[] = { &people, NULL };
static const char *const needs[] = { "http", MK_HTTP_CLIENT, "?svc:vcard/1", NULL };

MK_PLUGIN(oidc, "oidc", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0", .license = "BSD-2-Clause",
	.summary = "Single sign-on for the web pages (OpenID Connect)", .needs = needs, .conf = &schema,
	.tables = tables, .metrics = metrics, .commands = oidc_commands, .check = check, .start = start,
	.reload = reload, .stop = stop, .checks = &oidc_checks)
