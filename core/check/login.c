/*
 * check/login.c - whether the settings let users and administrators log in
 */
#include "check/checks.h"

#include "account/credential.h"
#include "check/settings.h"
#include "plugin/dispatch.h"
#include "base/ban.h"

/* ---- mechanisms and sources -------------------------------------------------------------- */

static bool has_keys(const struct mk_dispatch *d, enum mk_hash hash)
{
	for (uint32_t k = 0; k < d->source_count; k++)
		if (d->sources[k].s->has_scram != NULL &&
		    d->sources[k].s->has_scram(d->sources[k].inst, hash))
			return true;
	return (MK_CREDENTIAL_HASHES >> hash & 1) && mk_credentials_offer_scram(d);
}

/* A proxy may do the TLS of an HTTP listener. */
static bool may_send_passwords(const struct mk_config *config)
{
	bool has_c2s = false;

	for (size_t k = 0; k < config->listener_count; k++) {
		const struct mk_config_listener *l = &config->listeners[k];

		if (!mk_streq(l->kind, "c2s") && !l->xmpp)
			continue;
		if (l->tls != MK_TLS_NONE || l->plain_without_tls)
			return true;
		has_c2s = true;
	}
	return !has_c2s;
}

static bool is_usable(const struct mk_check *c, const struct mk_dispatch *d, const struct mk_mech *m)
{
	if ((m->flags & (MK_MECH_PLAINTEXT | MK_MECH_BINDING)) && !may_send_passwords(c->config))
		return false;
	return !(m->flags & MK_MECH_INLINE) &&
		(!(m->flags & MK_MECH_SCRAM) || has_keys(d, (enum mk_hash)m->hash));
}

static const char *add_name(struct mk_check *c, const char *list, const char *name)
{
	return list == NULL ? name : mk_arena_printf(c->arena, "%s, %s", list, name);
}

static bool has_mechanism(const struct mk_dispatch *d, const char *name)
{
	for (uint32_t k = 0; k < d->mech_count; k++)
		if (mk_streq(d->mechs[k].m->name, name))
			return true;
	return false;
}

static const char *mechanism_advice(struct mk_check *c, const struct mk_dispatch *d, const char *type)
{
	const char *possible = NULL;

	for (uint32_t k = 0; k < d->inst_count; k++)
		MK_LIST_EACH(x, &d->insts[k]->mechs) {
			const struct mk_mech *m = MK_CONTAINER(x, struct mk_reg_mech, node)->mech;

			if (is_usable(c, d, m) && !(m->flags & MK_MECH_ANONYMOUS))
				possible = add_name(c, possible, m->name);
		}
	if (possible != NULL)
		return mk_arena_printf(c->arena, "remove host_types.%s.mechanisms, or choose from %s", type,
			possible);
	if (d->source_count == 0)
		return mk_arena_printf(c->arena, "set host_types.%s.auth, usually to [ internal ]", type);
	return "turn on TLS for the listener of kind c2s, which PLAIN needs";
}

static void check_mechanisms(struct mk_check *c, const struct mk_config_type *t, const struct mk_dispatch *d)
{
	const char *usable = NULL, *unknown = NULL, *advice = mechanism_advice(c, d, t->name);

	for (uint32_t k = 0; k < d->mech_count; k++)
		if (is_usable(c, d, d->mechs[k].m))
			usable = add_name(c, usable, d->mechs[k].m->name);
	for (uint32_t k = 0; k < t->mechanisms.n; k++)
		if (!has_mechanism(d, t->mechanisms.v[k]))
			unknown = add_name(c, unknown, t->mechanisms.v[k]);
	mk_check_cause(c, "stopped", t->name);
	if (unknown != NULL)
		mk_check_report(c, usable != NULL ? MK_CHECK_WARNING : MK_CHECK_ERROR, "login", t->name,
			advice, "no enabled plugin has the mechanism %s%s", unknown,
			usable != NULL ? "" : ", so nobody can log in");
	else if (usable == NULL)
		mk_check_report(c, MK_CHECK_ERROR, "login", t->name, advice,
			"no allowed mechanism works with the sources in 'auth', so nobody can log in");
	else
		mk_check_report(c, MK_CHECK_OK, "login", t->name, NULL, "offers %s", usable);
}

static bool offers_scram(const struct mk_check *c, const struct mk_dispatch *d)
{
	for (uint32_t k = 0; k < d->mech_count; k++)
		if ((d->mechs[k].m->flags & MK_MECH_SCRAM) && is_usable(c, d, d->mechs[k].m))
			return true;
	return false;
}

static void check_source_has_keys(struct mk_check *c, const struct mk_config_type *t,
	const struct mk_dispatch *d, uint32_t index)
{
	const bool has_devices = mk_credentials_are_for_apps(d);
	const char *advice = has_devices ? NULL : "enable the plugin device-passwords";

	if (!mk_source_needs_plain(d, index) || (has_devices && offers_scram(c, d)))
		return;
	if (!has_mechanism(d, "PLAIN") && !offers_scram(c, d))
		return;                /* no password works: see check_mechanisms */
	if (has_devices || (t->mechanisms.n != 0 && !offers_scram(c, d)))
		advice = add_name(c, advice, mk_arena_printf(c->arena, "remove host_types.%s.mechanisms",
			t->name));
	mk_check_report(c, MK_CHECK_WARNING, "login", d->sources[index].s->name, advice,
		"its users can log in only with PLAIN, which has no channel binding; the apps Conversations "
		"and Monal refuse that by default");
}

/* A plugin with mechanisms of its own is of use without its source. */
static void check_source_is_used(struct mk_check *c, const struct mk_dispatch *d, const struct mk_inst *i)
{
	if (mk_list_empty(&i->sources) || !mk_list_empty(&i->mechs) || i->type == mk_global_type)
		return;
	for (uint32_t k = 0; k < d->source_count; k++)
		if (d->sources[k].inst == i)
			return;
	mk_check_report(c, MK_CHECK_WARNING, "login", mk_inst_plugin(i),
		mk_arena_printf(c->arena, "add it to host_types.%s.auth", mk_inst_type(i)),
		"is enabled, but not named in 'auth', so its users can't log in");
}

void mk_check_login_settings(struct mk_check *c, const struct mk_config_type *settings)
{
	const struct mk_dispatch *d = mk_dispatch(mk_host_type_get(settings->name));

	check_mechanisms(c, settings, d);
	for (uint32_t k = 0; k < d->source_count; k++)
		check_source_has_keys(c, settings, d, k);
	for (uint32_t k = 0; k < d->inst_count; k++)
		check_source_is_used(c, d, d->insts[k]);
}

/* ---- administrators ---------------------------------------------------------------------- */

/* A source that finds nobody would be the cause. */
static bool lacks_account(struct mk_check *c, const struct mk_jid *user, struct mk_store *st)
{
	const struct mk_domain *domain = mk_domain_of(user);
	const struct mk_dispatch *d = domain != NULL ? mk_dispatch(domain->type) : NULL;
	enum mk_auth_answer answer;

	if (d == NULL)
		return false;
	for (uint32_t k = 0; k < d->source_count; k++)
		mk_check_cause(c, "plugin", mk_inst_plugin(d->sources[k].inst));
	answer = mk_account_exists(st, user);
	return answer == MK_AUTH_UNKNOWN || answer == MK_AUTH_NO;
}

static void check_administrator(struct mk_check *c, const char *key, const struct mk_jid *user,
	struct mk_store *st)
{
	const char *setting = mk_arena_printf(c->arena, "%s.%s", mk_inst_plugin(c->inst), key);
	const char *name = mk_jid_full(user);
	struct mk_str domain = mk_jid_domain(user);
	/* Users of other servers may administer rooms and PubSub nodes. */
	bool is_astray = mk_domain_find_any(domain.p, domain.n) == NULL && !mk_claim_is_here(user) &&
		(!mk_streq(key, "admins") || (c->may_probe && c->prober->lacks_server(c->run, domain)));

	mk_check_cause(c, "account", name);
	if (is_astray)
		mk_check_report(c, MK_CHECK_WARNING, "admin", name, mk_arena_printf(c->arena,
			"correct it in %s; 'meerkatctl domain list' shows the domains", setting),
			"can't log in, because %.*s is not a domain of this server", (int)domain.n, domain.p);
	else if (mk_account_is_suspended(user))
		mk_check_report(c, MK_CHECK_WARNING, "admin", name,
			mk_arena_printf(c->arena, "resume the account, or remove it from %s", setting),
			"is an administrator, but is suspended");
	else if (c->may_probe && lacks_account(c, user, st))
		mk_check_report(c, MK_CHECK_WARNING, "admin", name, mk_arena_printf(c->arena,
			"use its invitation or run 'meerkatctl account register %s', or correct %s", name,
			setting), "is an administrator, but has no account");
	c->next_causes = NULL;
}

void mk_check_administrators(struct mk_check *c, struct mk_store *st)
{
	static const char *const keys[] = { "administrators", "domain_administrators", "admins" };

	for (size_t k = 0; k < sizeof keys / sizeof keys[0]; k++) {
		const struct mk_conf_list *l = mk_settings_get(mk_settings_of(c->inst), keys[k],
			MK_CONF_LIST);

		for (uint32_t n = 0; l != NULL && n < l->n && !mk_check_is_over(c); n++) {
			struct mk_jid *user = NULL;

			if (mk_jid_parsez(l->v[n], &user) == 0 && mk_jid_local(user).n != 0)
				check_administrator(c, keys[k], user, st);
			mk_jid_unref(&user);
		}
	}
}
