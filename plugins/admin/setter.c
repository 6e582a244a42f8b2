/*
 * admin/setter.c - the account that has set the password of a domain
 *
 * Its owner knows the password, so the password is valid only while the account administers the domain. The
 * table has one partition, so that one query finds an account's passwords in all domains. A password from the
 * control socket or from the administrator of a listener has no row. All of it runs in jobs.
 */
#include "admin.h"

#include <meerkat/account.h>
#include <meerkat/cursor.h>
#include <meerkat/maker.h>
#include <meerkat/table_home.h>

enum { SCOPE, DOMAIN, SETTER, GENERATION, COLUMNS };
static const struct mk_column columns[] = {
	[SCOPE] = { "scope", MK_TEXT, MK_COL_PARTITION },      /* always "*"            */
	[DOMAIN] = { "password_domain", MK_TEXT, MK_COL_SORT },
	[SETTER] = { "setter", MK_TEXT, MK_COL_INDEX },        /* a bare JID            */
	[GENERATION] = { "generation", MK_INT, MK_COL_NULL },  /* of the setter; since version 2 */
	{ 0 }
};
const struct mk_table admin_setter_table = { .size = sizeof admin_setter_table, .version = 2,
	.name = "admin_password_setter", .columns = columns, .flags = MK_TABLE_SECRET,
	.needs = MK_NEEDS(0), .traits = MK_HOME_REGION,
	.addresses = MK_ADDRESSES(
		{ "setter", MK_ADDRESS_ERASED, NULL },
		{ "password_domain", MK_ADDRESS_NONE, NULL }) };

int admin_setter_put(struct mk_store *st, const struct mk_jid *domain, const struct mk_jid *account)
{
	struct mk_value row[COLUMNS] = { mk_textz("*"), mk_text(mk_jid_domain(domain)) };
	struct mk_account_record record = { .size = sizeof record };

	if (account == NULL)
		return mk_store_failure(mk_delete(st, &admin_setter_table, row));
	if (mk_account_record(st, account, &record) < 0)
		return -MK_EAGAIN;
	row[GENERATION] = mk_int(record.generation);
	row[SETTER] = mk_text(mk_jid_bare(account));
	return mk_store_failure(mk_put(st, &admin_setter_table, row, MK_ANY));
}

/* If the setter was removed or reset while this plugin was off, the password and what rests on it end now.
 * The caller may have read those before, so it gets -MK_EAGAIN. */
static int check_generation(struct mk_store *st, const struct mk_jid *domain, const struct mk_jid *setter,
	const struct mk_value *generation)
{
	struct mk_account_record record = { .size = sizeof record };

	if (mk_account_record(st, setter, &record) < 0)
		return -MK_EAGAIN;
	/* A row of version 1 does not tell its age, and is taken to be from this lifetime of the name. */
	if ((generation->type == MK_INT ? generation->as.i : record.lifetime) >= record.reset)
		return 0;
	struct mk_jid *bare = mk_jid_to_domain(domain);

	admin_password_remove(st, bare);
	mk_jid_unref(&bare);
	return -MK_EAGAIN;
}

int admin_setter_get(struct mk_inst *, struct mk_store *st, const struct mk_jid *domain,
	struct mk_jid **account_out)
{
	const struct mk_value key[] = { mk_textz("*"), mk_text(mk_jid_domain(domain)) };
	struct mk_row row;
	enum mk_store_status s = mk_get(st, &admin_setter_table, key, &row);

	if (s != MK_STORE_OK)
		return mk_store_failure(s);
	if (mk_jid_parse(mk_value_str(&row.v[SETTER]), account_out) < 0)
		return -MK_EAGAIN;
	if (check_generation(st, domain, *account_out, &row.v[GENERATION]) == 0)
		return 0;
	mk_jid_unref(account_out);
	return -MK_EAGAIN;
}

enum mk_auth_answer admin_setter_check(struct mk_store *st, const struct mk_jid *name)
{
	const struct mk_str domain = mk_jid_domain(name);
	/* The login is valid if a grant that it made now would be. */
	const struct mk_maker login = { .name = mk_arena_strndup(mk_store_arena(st), domain.p, domain.n),
		.generation = INT64_MAX };
	int r = mk_maker_check(st, &login, &(struct mk_maker_needs){ domain, MK_RIGHTS_DOMAIN, false });

	return r == 0 ? MK_AUTH_YES : r == -MK_EAGAIN ? MK_AUTH_LATER : MK_AUTH_NO;
}

/* Removes the passwords that an account has set. A user's own change of password leaves them, so that an
 * operator does not lock out all tenants by it. */
int admin_setter_revoke(struct mk_inst *i, struct mk_store *st, const struct mk_rights_change *c)
{
	const struct mk_value scope = mk_textz("*");
	struct mk_value equals[COLUMNS] = { [SETTER] = mk_text(mk_jid_bare(c->who)) };
	struct mk_cursor set = { .table = &admin_setter_table, .partition = &scope, .equals = equals,
		.must_finish = true };

	if (mk_jid_local(c->who).n == 0 || (c->reason != MK_CHANGE_REMOVED && c->reason != MK_CHANGE_RESET))
		return 0;
	MK_EACH_ROW(row, st, &set) {
		struct mk_jid *domain = NULL;

		if (mk_jid_parse(mk_value_str(&row->v[DOMAIN]), &domain) < 0)
			return -MK_EIO;
		int r = admin_password_remove(st, domain);

		if (r == 0)
			mk_log(i, MK_NOTICE, "a domain's password ends with the account that set it",
				"domain=%s user=%s", mk_jid_full(domain), mk_jid_full(c->who));
		mk_jid_unref(&domain);
		if (r != 0 && r != -MK_ENOENT)
			return r;
	}
	return mk_store_code(set.status);
}
