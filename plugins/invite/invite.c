/*
 * invite - invitations to an account or to a user's contacts (XEP-0401, XEP-0379, XEP-0445)
 *
 * The plugin keeps the tokens. register makes the accounts, and asks this one by svc:invites/1.
 */
#include <meerkat/probe.h>
#include <meerkat/svc/invites.h>
#include <meerkat/url.h>

#include "invite.h"
#include "receipt.h"

static const struct mk_conf_item items[] = {
	MK_CONF_B(struct invites_conf, accounts, "no",
		"Lets people whom a user has invited make an account, too."),
	MK_CONF_LST(struct invites_conf, operators, NULL, MK_SYNTAX_ADDRESS,
		"Addresses of users who may invite people to an account with a name of their choice."),
	MK_CONF_MS(struct invites_conf, keep, "7d", "1s..3650d", "How long an invitation is valid."),
	MK_CONF_MS(struct invites_conf, keep_reset, "1d", "1s..30d",
		"How long a password reset link is valid."),
	MK_CONF_I(struct invites_conf, per_user, "10", "0..10000",
		"Largest number of open invitations of a user."),
	MK_CONF_STR(struct invites_conf, page, NULL,
		"Where the web page of an invitation is, without its token: https://@HOST@/invite/"),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct invites_conf, items);

enum { ACCOUNTS };
static const struct mk_metric m_accounts = { sizeof m_accounts, MK_COUNTER, "accounts_total",
	"Accounts that were made with an invitation." };
static const struct mk_metric *const metrics[] = { &m_accounts, NULL };
static const struct mk_table *const tables[] = { &invite_table, &terms_table, &receipt_table, NULL };

/* ---- for who makes accounts -------------------------------------------------------------------- */

static int check_token(struct mk_inst *i, struct mk_store *st, struct mk_str domain, const char *token)
{
	struct invite v;
	int r = invite_find(i, st, domain, token, &v);

	return r < 0 ? r : v.flags & INVITE_SETS_PASSWORD ? 0 : -MK_ENOENT;
}

static int locate(struct mk_inst *i, struct mk_store *st, struct mk_str domain, const char *token)
{
	struct invite v;
	int region = invite_find_elsewhere(i, st, domain, token, &v);

	return region < 0 || (v.flags & INVITE_SETS_PASSWORD) ? region : -MK_ENOENT;
}

static int take(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, const char *token)
{
	struct invite v;
	int r = invite_keeps(st, user, token);

	if (r != 0)
		return r < 0 ? r : -MK_EEXIST;
	if (token == NULL)
		return 0;
	r = invite_read(st, mk_jid_domain(user), token, &v);
	/* It still counts if it has expired since the client has shown it. */
	if (r == 0)
		r = invite_check(i, st, &v);
	if (r == 0 && !(v.flags & INVITE_ACCOUNT))
		return -MK_EPERM;
	if (r == 0 && v.username[0] != '\0' && !mk_str_eqz(mk_jid_local(user), v.username))
		return -MK_EPERM;
	if (r == 0)
		r = invite_use(st, mk_jid_domain(user), token, -1);
	return r == -MK_ENOENT ? -MK_EPERM : r;
}

static void taken(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, const char *token,
	bool is_made)
{
	struct mk_str domain = mk_jid_domain(user);
	struct mk_jid *inviter = NULL;
	struct invite v;
	int r;

	if (!is_made) {
		invite_use(st, domain, token, 1);
		return;
	}
	mk_metric_add(i, ACCOUNTS, 1);
	r = invite_read(st, domain, token, &v);
	if (r < 0 && r != -MK_ENOENT)
		mk_log(i, MK_ERROR, "an invited account may lack its contact or rights; use 'roster add' or "
			"'admin grant'", "user=%s reason=%s", mk_jid_full(user), mk_strerror(-r));
	/* Another guest may have made the last use meanwhile. The terms stay longer. */
	if (r < 0) {
		v = (struct invite){ .domain = domain, .token = token, .flags = INVITE_TERMS };
		terms_apply(i, st, &v, user);
		return;
	}
	if ((v.flags & INVITE_CONTACT) && mk_jid_parsez(v.inviter, &inviter) == 0)
		contacts_make(i, st, inviter, user);
	mk_jid_unref(&inviter);
	terms_apply(i, st, &v, user);
	if (v.uses == 0)
		invite_delete(st, domain, token);
}

enum mk_registration_result invite_submit(struct mk_inst *i, struct mk_store *st, const struct submission *s)
{
	struct mk_inst *giver;
	const struct mk_registration_svc *svc = mk_service_get(i, "registration", 1, &giver);
	int r = svc != NULL && mk_streq(mk_domain_type(s->user), mk_inst_type(i))
		? check_token(i, st, mk_jid_domain(s->user), s->token) : -MK_ENOENT;

	if (r < 0)
		return r == -MK_ENOENT ? MK_REGISTRATION_REFUSED : MK_REGISTRATION_LATER;
	return svc->submit(giver, st, s->user, mk_strz(s->password), s->token, s->address);
}

void invite_wipe(struct mk_str secret)
{
	if (secret.n != 0)
		explicit_bzero((char *)(uintptr_t)secret.p, secret.n);
}

/* ---- the plugin ----------------------------------------------------------------------------------- */

static int check(const struct mk_conf_view *v, struct mk_diag *d)
{
	const struct invites_conf *c = mk_conf_view_values(v);
	int r = 0;

	for (uint32_t k = 0; k < c->operators.n; k++) {
		struct mk_jid *j = NULL;
		if (mk_jid_parsez(c->operators.v[k], &j) < 0 || !mk_jid_is_bare(j) ||
		    mk_jid_local(j).n == 0) {
			mk_conf_refuse(v, d, "operators", "'%s' is not the address of a user",
				c->operators.v[k]);
			r = -MK_EINVAL;
		}
		mk_jid_unref(&j);
	}
	return r;
}

static int start(struct mk_inst *i)
{
	static const struct mk_invites_svc service = { sizeof service, check_token, take, taken, locate,
		terms_reset_password };
	int r = mk_service_offer(i, "invites", 1, &service);

	if (r >= 0)
		r = mk_quota_add(i, &invite_quota);
	if (r >= 0)
		r = invite_start(i);
	if (r >= 0)
		r = terms_start(i);
	if (r >= 0)
		r = contacts_start(i);
	if (r >= 0)
		r = regions_start(i);
	if (r >= 0)
		r = commands_start(i);
	if (r == 0)
		r = own_start(i);
	return r < 0 ? r : page_start(i);
}

static const char *const needs[] = { "?svc:roster/1", NULL };
static const char *const gives[] = { "svc:invites/1", NULL };

static void requirements(struct mk_requirements *r, const void *conf)
{
	const struct invites_conf *c = conf;

	if (c->accounts || c->operators.n != 0) {
		mk_require_plugin(r, "register", "no client can use an invitation to an account");
		mk_require_plugin(r, "adhoc", "users can't create invitations in their clients");
	}
	if (c->page != NULL)
		mk_require_route(r, "invite", "the links of invitations lead nowhere");
}

static void domain_health(struct mk_inst *i, struct mk_check *c, const struct mk_jid *domain,
	struct mk_store *)
{
	const struct invites_conf *conf = mk_inst_conf(i);
	struct mk_arena *a = mk_check_arena(c);

	/* A token in a query or fragment is for a page of the operator's own. */
	if (!mk_check_may_probe(c) || conf->page == NULL || *conf->page == '\0' || strpbrk(conf->page, "?#"))
		return;
	mk_probe_route(c, "invite",
		mk_arena_printf(a, "%sTOKEN", mk_url_for_domain(a, conf->page, mk_jid_domain(domain))),
		"invite.page (usually https://@HOST@/invite/)", MK_CHECK_ERROR);
}

static const struct mk_outline_item outline[] = { { "page", MK_OUTLINE_KEY, "invite" }, { 0 } };
static const struct mk_checks checks = { .size = sizeof checks, .requirements = requirements,
	.domain_health = domain_health, .outline = outline };

MK_PLUGIN(invite, "invite", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0",
	.license = "BSD-2-Clause",
	.summary = "Invites people to an account, or to a user's contacts (XEP-0401).", .needs = needs,
	.gives = gives, .conf = &schema, .tables = tables, .metrics = metrics,
	.commands = invite_commands, .check = check, .start = start, .checks = &checks)
