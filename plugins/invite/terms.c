/*
 * invite/terms.c - an invitation's maker, and what it gives besides an account: a group, rights, a password
 *
 * An invitation with any of these has INVITE_TERMS and a row here, without which it is void. All of this runs
 * in jobs.
 */
#include <meerkat/export.h>
#include <meerkat/password.h>
#include <meerkat/removal.h>
#include <meerkat/svc/groups.h>
#include <meerkat/svc/invites.h>
#include <meerkat/table_home.h>

#include "../lib/text/text.h"
#include "invite.h"

enum { C_DOMAIN, C_TOKEN, C_MAKER, C_GROUP, C_RIGHTS, C_MADE, C_GENERATION };
static const struct mk_column columns[] = {
	[C_DOMAIN] = { "domain", MK_TEXT, MK_COL_PARTITION },
	[C_TOKEN] = { "token", MK_TEXT, MK_COL_SORT },
	[C_MAKER] = { "maker", MK_TEXT, MK_COL_INDEX },
	[C_GROUP] = { "group_name", MK_TEXT, 0 },
	[C_RIGHTS] = { "rights", MK_INT, 0 },
	[C_MADE] = { "made", MK_INT, 0 },
	[C_GENERATION] = { "generation", MK_INT, MK_COL_NULL },        /* of the maker; since version 2 */
	{ 0 }
};
const struct mk_table terms_table = { .size = sizeof terms_table, .version = 2, .name = "invite_terms",
	.columns = columns, .flags = MK_TABLE_SECRET, .user = "maker", .needs = MK_NEEDS(0),
	.traits = MK_HOME_REGION | MK_TRAIT_SURVIVES_ERASE | MK_TRAIT_EXPORTED | MK_SECRET_COLUMN(C_TOKEN),
	.addresses = MK_ADDRESSES({ "token group_name", MK_ADDRESS_NONE, NULL }) };

int terms_write(struct mk_store *st, const struct invite *v, const struct terms *t)
{
	const struct mk_value row[] = { mk_text(v->domain), mk_textz(v->token), mk_textz(t->maker.name),
		mk_textz(t->group), mk_int(t->rights), mk_int(mk_uid()), mk_int(t->maker.generation) };

	return mk_put(st, &terms_table, row, MK_ANY) == MK_STORE_OK ? 0 : -MK_EAGAIN;
}

int terms_read(struct mk_store *st, const struct invite *v, struct terms *out)
{
	const struct mk_value key[] = { mk_text(v->domain), mk_textz(v->token) };
	enum mk_store_status s;
	struct mk_row row;

	*out = (struct terms){ .maker.name = "", .group = "" };
	if (!(v->flags & INVITE_TERMS))
		return 0;
	s = mk_get(st, &terms_table, key, &row);
	if (s != MK_STORE_OK)
		return s == MK_STORE_NOTFOUND ? -MK_ENOENT : -MK_EAGAIN;
	out->group = column_text(st, &row.v[C_GROUP]);
	out->rights = (enum mk_rights)row.v[C_RIGHTS].as.i;
	out->made = row.v[C_MADE].as.i;
	out->maker.name = column_text(st, &row.v[C_MAKER]);
	out->maker.generation = row.v[C_GENERATION].type == MK_INT ? row.v[C_GENERATION].as.i : out->made;
	out->maker.is_token = (v->flags & INVITE_BY_TOKEN) != 0;
	return 0;
}

/* ---- using them ------------------------------------------------------------------------------ */

bool terms_have_group(struct mk_inst *i, const struct invite *v, const struct terms *t)
{
	struct mk_inst *giver;
	const struct mk_groups_svc *groups = mk_service_get(i, "groups", 1, &giver);
	const int64_t created = groups != NULL ? groups->created(giver, v->domain, t->group) : 0;

	return created != 0 && created <= t->made;
}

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

	if (r == 0 && !(v.flags & INVITE_RESET))
		return 0;
	if (r == 0)
		r = invite_is_open(&v) && mk_str_eqz(mk_jid_local(user), v.username) ? invite_check(i, st, &v)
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

static int delete_if_ended(void *arg, struct mk_store *st, const struct mk_row *row)
{
	const struct mk_str *maker = arg;
	struct invite v;
	int r;

	if (!mk_str_eq(mk_value_str(&row->v[C_MAKER]), *maker))
		return 0;
	r = invite_read(st, mk_value_str(&row->v[C_DOMAIN]), column_text(st, &row->v[C_TOKEN]), &v);
	if (r == 0 && invite_check_people(st, &v) == -MK_ENOENT)
		r = invite_delete(st, v.domain, v.token);
	return r == -MK_ENOENT ? 0 : r;
}

static int on_revoke(struct mk_inst *i, struct mk_store *st, const struct mk_rights_change *c)
{
	struct mk_str who = mk_jid_bare(c->who);
	bool is_account = mk_jid_local(c->who).n != 0;
	int r = 0;

	if (is_account && mk_streq(mk_domain_type(c->who), mk_inst_type(i)))
		r = invite_delete_resets(st, c->who);
	if (r == 0 && (!is_account || mk_account_rank(c->who) != MK_RIGHTS_NONE))
		r = mk_removal_each_row(st, &terms_table, delete_if_ended, &who);
	return r;
}

/* With --keep-logins, on_revoke is not called. */
static void on_password(struct mk_inst *i, const struct mk_ev_account *ev, struct mk_store *st)
{
	if (invite_delete_resets(st, ev->jid) < 0)
		mk_log(i, MK_ERROR, "a reset link could not be ended after a change of the password: "
			"use meerkatctl invite revoke-resets", "user=%s", mk_jid_full(ev->jid));
}

static int delete_if_orphan(void *, struct mk_store *st, const struct mk_row *row)
{
	struct mk_row invitation;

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
