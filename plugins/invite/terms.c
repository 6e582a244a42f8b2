/*
 * invite/terms.c - invitations that give more than an account: a group, administrator rights, a new password
 *
 * Such an invitation has INVITE_TERMS and a row here, without which it is void. One with INVITE_PRIVILEGED
 * is valid only while its maker could still make it. All of this runs in jobs.
 */
#include <meerkat/password.h>
#include <meerkat/removal.h>
#include <meerkat/svc/groups.h>
#include <meerkat/svc/invites.h>

#include "invite.h"

enum { C_DOMAIN, C_TOKEN, C_MAKER, C_GROUP, C_RIGHTS, C_MADE };
static const struct mk_column columns[] = {
	[C_DOMAIN] = { "domain", MK_TEXT, MK_COL_PARTITION },
	[C_TOKEN] = { "token", MK_TEXT, MK_COL_SORT },
	[C_MAKER] = { "maker", MK_TEXT, MK_COL_INDEX },
	[C_GROUP] = { "group_name", MK_TEXT, 0 },
	[C_RIGHTS] = { "rights", MK_INT, 0 },
	[C_MADE] = { "made", MK_INT, 0 },
	{ 0 }
};
const struct mk_table terms_table = { .size = sizeof terms_table, .version = 1, .name = "invite_terms",
	.columns = columns, .flags = MK_TABLE_SECRET, .user = "maker", .needs = MK_NEEDS(0),
	.addresses = MK_ADDRESSES({ "token group_name", MK_ADDRESS_NONE, NULL }) };

static const char *text_of(struct mk_store *st, const struct mk_value *v)
{
	return v->as.b.n != 0 ? mk_arena_strndup(mk_store_arena(st), v->as.b.p, v->as.b.n) : "";
}

int terms_write(struct mk_store *st, const struct invite *v, const struct terms *t)
{
	const struct mk_value row[] = { mk_text(v->domain), mk_textz(v->token), mk_textz(t->maker),
		mk_textz(t->group), mk_int(t->rights), mk_int(mk_uid()) };

	return mk_put(st, &terms_table, row, MK_ANY) == MK_STORE_OK ? 0 : -MK_EAGAIN;
}

int terms_read(struct mk_store *st, const struct invite *v, struct terms *out)
{
	const struct mk_value key[] = { mk_text(v->domain), mk_textz(v->token) };
	enum mk_store_status s;
	struct mk_row row;

	*out = (struct terms){ .maker = "", .group = "" };
	if (!(v->flags & INVITE_TERMS))
		return 0;
	s = mk_get(st, &terms_table, key, &row);
	if (s != MK_STORE_OK)
		return s == MK_STORE_NOTFOUND ? -MK_ENOENT : -MK_EAGAIN;
	*out = (struct terms){ text_of(st, &row.v[C_MAKER]), text_of(st, &row.v[C_GROUP]),
		(enum mk_rights)row.v[C_RIGHTS].as.i, row.v[C_MADE].as.i };
	return 0;
}

/* ---- whether they still hold ----------------------------------------------------------------- */

/* The plugin may have been off during a removal, and a directory removes accounts without notice. */
static int check_account(struct mk_store *st, const struct mk_jid *account, int64_t since)
{
	enum mk_auth_answer exists = mk_account_exists(st, account);
	int removed = mk_account_removed_since(st, account, since);

	if (exists == MK_AUTH_LATER || removed < 0)
		return -MK_EAGAIN;
	return exists != MK_AUTH_UNKNOWN && removed == 0 && mk_account_is_active(account) ? 0 : -MK_ENOENT;
}

struct token_search { struct mk_store *st; struct mk_str domain; const char *name; int result; };

static bool ask_for_token(struct mk_inst *giver, const void *fns, void *arg)
{
	const struct mk_bearer_svc *bearer = fns;
	struct token_search *x = arg;
	enum mk_auth_answer answer = MK_AUTH_UNKNOWN;

	if (bearer->size > offsetof(struct mk_bearer_svc, check_name) && bearer->check_name != NULL)
		answer = bearer->check_name(giver, x->st, x->domain, x->name);
	x->result = answer == MK_AUTH_YES ? 0 : answer == MK_AUTH_LATER ? -MK_EAGAIN : -MK_ENOENT;
	return answer == MK_AUTH_UNKNOWN;
}

int terms_check_token(struct mk_store *st, struct mk_str domain, const char *name)
{
	struct token_search x = { st, domain, name, -MK_ENOENT };

	mk_service_each(NULL, MK_STR_NONE, "bearer", 1, ask_for_token, &x);
	return x.result;
}

static int check_maker(struct mk_store *st, const struct invite *v, const struct terms *t)
{
	struct mk_jid *maker = NULL;
	int r = 0;

	if (v->flags & INVITE_BY_TOKEN)
		return terms_check_token(st, v->domain, t->maker);
	if (mk_jid_parsez(t->maker, &maker) == 0 && mk_jid_local(maker).n != 0) {
		bool needs_server = t->rights == MK_RIGHTS_SERVER ||
			!mk_str_eq(mk_jid_domain(maker), v->domain);

		if (mk_account_rights(maker) < (needs_server ? MK_RIGHTS_SERVER : MK_RIGHTS_DOMAIN))
			r = -MK_ENOENT;
		else if (mk_region_of(maker) == 0)
			r = check_account(st, maker, t->made);
	}
	mk_jid_unref(&maker);
	return r;
}

int terms_check(struct mk_store *st, const struct invite *v)
{
	struct mk_jid *user = NULL;
	struct terms t;
	int r = terms_read(st, v, &t);

	if (r == 0)
		r = check_maker(st, v, &t);
	if (r < 0 || !(v->flags & INVITE_RESET))
		return r;
	if (mk_jid_make(mk_strz(v->username), v->domain, MK_STR_NONE, &user) < 0)
		return -MK_ENOENT;
	r = mk_account_rights(user) > t.rights ? -MK_ENOENT : check_account(st, user, t.made);
	mk_jid_unref(&user);
	return r;
}

/* ---- using them ------------------------------------------------------------------------------ */

static int join_group(struct mk_inst *i, struct mk_store *st, const struct invite *v,
	const struct mk_jid *user)
{
	struct mk_inst *giver;
	const struct mk_groups_svc *groups = mk_service_get(i, "groups", 1, &giver);
	struct terms t;
	int r = terms_read(st, v, &t);

	if (r < 0 || t.group[0] == '\0')
		return r == -MK_ENOENT ? 0 : r;
	/* A later group of the same name is not the one that the invitation was for. */
	if (groups == NULL || groups->created(giver, v->domain, t.group) > t.made)
		return -MK_ENOENT;
	return groups->add(giver, st, t.group, user);
}

void terms_apply(struct mk_inst *i, struct mk_store *st, const struct invite *v, const struct mk_jid *user)
{
	struct mk_inst *giver;
	const struct mk_admin_grants_svc *admin = mk_service_get(i, "admin-grants", 1, &giver);
	int r = join_group(i, st, v, user);

	if (r < 0)
		mk_log(i, MK_WARN, "an invited account could not be added to its group; use 'group add'",
			"user=%s reason=%s", mk_jid_full(user), mk_strerror(-r));
	if ((v->flags & INVITE_ADMIN) && (admin == NULL || admin->grant(giver, st, user) < 0))
		mk_log(i, MK_ERROR, "an invited administrator did not get the rights; use 'admin grant'",
			"user=%s", mk_jid_full(user));
}

int terms_reset_password(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const char *token, struct mk_str password)
{
	struct invite v;
	int r = invite_read(st, mk_jid_domain(user), token, &v);

	(void)i;
	if (r == 0 && !(v.flags & INVITE_RESET))
		return 0;
	if (r == 0)
		r = invite_is_valid(&v) && mk_str_eqz(mk_jid_local(user), v.username) ? terms_check(st, &v)
			: -MK_EPERM;
	if (r == 0)
		r = invite_use(st, v.domain, token, -1);
	if (r < 0)
		return r == -MK_ENOENT ? -MK_EPERM : r;
	/* If the password is stored, on_revoke deletes the link. */
	r = mk_account_reset_password(st, user, password);
	if (r < 0)
		invite_use(st, v.domain, token, 1);
	return r < 0 ? r : 1;
}

/* ---- ending them ----------------------------------------------------------------------------- */

static int delete_if_made_by(void *arg, struct mk_store *st, const struct mk_row *row)
{
	const struct mk_str *maker = arg;
	int r = 0;

	if (mk_str_eq(mk_value_str(&row->v[C_MAKER]), *maker))
		r = invite_delete(st, mk_value_str(&row->v[C_DOMAIN]), text_of(st, &row->v[C_TOKEN]));
	return r == -MK_ENOENT ? 0 : r;
}

static int on_revoke(struct mk_inst *i, struct mk_store *st, const struct mk_rights_change *c)
{
	struct mk_str who = mk_jid_bare(c->who);
	bool is_account = mk_jid_local(c->who).n != 0;
	int r = 0;

	if (is_account && mk_streq(mk_domain_type(c->who), mk_inst_type(i)))
		r = invite_delete_resets(st, c->who);
	/* Somebody who had stolen an administrator's password may have made links. */
	if (r == 0 && (!is_account || mk_account_rights(c->who) != MK_RIGHTS_NONE))
		r = mk_removal_each_row(st, &terms_table, delete_if_made_by, &who);
	return r;
}

/* With --keep-logins, on_revoke is not called. */
static void on_password(struct mk_inst *i, const struct mk_ev_account *ev, struct mk_store *st)
{
	if (invite_delete_resets(st, ev->jid) < 0)
		mk_log(i, MK_ERROR, "a reset link could not be ended after a change of the password: "
			"use meerkatctl invite revoke-resets", "user=%s", mk_jid_full(ev->jid));
}

static int delete_if_orphan(void *arg, struct mk_store *st, const struct mk_row *row)
{
	struct mk_row invitation;

	(void)arg;
	if (mk_get(st, &invite_table, row->v, &invitation) == MK_STORE_NOTFOUND)
		mk_delete(st, &terms_table, row->v);
	return 0;
}

void terms_expire(struct mk_store *st) { mk_removal_each_row(st, &terms_table, delete_if_orphan, NULL); }

int terms_start(struct mk_inst *i)
{
	static const struct mk_rights_watcher watcher = { sizeof watcher, NULL, on_revoke };
	int r = mk_on_password_changed_stored(i, MK_PRIO_ROUTE, on_password);

	return r < 0 ? r : mk_rights_watch(i, &watcher);
}
