/*
 * admin/password.c - a password for administering a domain over HTTP without an account
 *
 * Logs in as admin@DOMAIN, as with MongooseIM. An account of that name has nothing to do with it.
 * Only derived keys are stored, as for accounts. In jobs.
 */
#include "admin.h"

#include <meerkat/account.h>
#include <meerkat/maker.h>
#include <meerkat/rights.h>
#include <meerkat/svc/portable.h>
#include <meerkat/table_home.h>

#include "../lib/command-results/command_results.h"

#define NAME "admin"

static const struct mk_column columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "keys", MK_BLOB, 0 },        /* mk_scram_keys_make                    */
	{ 0 }
};
static const struct mk_table table = { .size = sizeof table, .version = 1, .name = "admin_password",
	.columns = columns, .flags = MK_TABLE_SECRET,
	.needs = MK_NEEDS(0), .traits = MK_HOME_REGION,
	.addresses = MK_ADDRESSES({ "keys", MK_ADDRESS_NONE, NULL }) };
const struct mk_table *const admin_tables[] = { &table, &admin_setter_table, &admin_code_table,
	&admin_grant_table, NULL };

static bool fits(struct mk_store *st, struct mk_str keys, struct mk_str password)
{
	struct mk_scram_keys has, given;
	struct mk_str prepared;
	bool is;

	/* MongooseIM's keys are of SHA-512. */
	const enum mk_hash hash = mk_scram_keys_find(keys, MK_SHA256, &has) == 1 ? MK_SHA256 : MK_SHA512;

	if (mk_scram_keys_find(keys, hash, &has) != 1 ||
	    mk_saslprep(mk_store_arena(st), password, &prepared) < 0)
		return false;
	mk_scram_derive(hash, prepared, has.salt, has.salt_n, has.iterations, &given);
	is = mk_equal_ct(has.stored_key, given.stored_key, mk_hash_len(hash));
	explicit_bzero(&given, sizeof given);
	return is;
}

enum mk_auth_answer admin_password(struct mk_inst *, struct mk_store *st, const struct mk_jid *name,
	struct mk_str password)
{
	const struct mk_value key[] = { mk_text(mk_jid_domain(name)) };
	struct mk_row row;
	enum mk_store_status s;

	if (!mk_str_eqz(mk_jid_local(name), NAME))
		return MK_AUTH_UNKNOWN;
	s = mk_get(st, &table, key, &row);
	return s == MK_STORE_NOTFOUND ? MK_AUTH_UNKNOWN : s != MK_STORE_OK ? MK_AUTH_LATER
		: fits(st, mk_value_str(&row.v[1]), password) ? admin_setter_check(st, name) : MK_AUTH_NO;
}

/* The password goes first: without the row of its setter it would be valid for ever. */
int admin_password_remove(struct mk_store *st, const struct mk_jid *domain)
{
	const struct mk_value key[] = { mk_text(mk_jid_domain(domain)) };
	enum mk_store_status s = mk_delete(st, &table, key);

	if (s > MK_STORE_NOTFOUND || mk_rights_revoke(st, domain, MK_CHANGE_CREDENTIALS) < 0 ||
	    mk_maker_end(st, domain) < 0 || admin_setter_put(st, domain, NULL) < 0)
		return -MK_EAGAIN;
	return s == MK_STORE_NOTFOUND ? -MK_ENOENT : 0;
}

/* Only an import writes the row without changing the domain's record, which so tells whose password it is. */
static int import(struct mk_inst *, struct mk_store *st, const struct mk_jid *domain,
	const struct mk_elem *e, struct mk_portable *p)
{
	const struct mk_str text = mk_elem_text(e);
	uint8_t *keys = mk_arena_alloc(mk_store_arena(st), text.n + 3);
	const int n = text.n != 0 ? mk_base64_decode(keys, text.p, text.n) : 0;
	struct mk_account_record record = { .size = sizeof record };
	struct mk_scram_keys own;
	struct mk_row old;

	if (n < 0 || mk_jid_local(domain).n != 0)
		return -MK_EINVAL;
	const struct mk_value row[] = { mk_text(mk_jid_domain(domain)), mk_blob(keys, (size_t)n) };
	const enum mk_store_status s = mk_get(st, &table, row, &old);
	const struct mk_str here = s == MK_STORE_OK ? mk_value_str(&old.v[1]) : MK_STR("");

	if (s > MK_STORE_NOTFOUND || mk_account_record(st, domain, &record) < 0)
		return -MK_EAGAIN;
	if (mk_str_eq(here, mk_value_str(&row[1])))
		return 0;
	/* A password that was set here before there were records has keys of SHA-256. */
	if (record.password > record.lifetime ||
	    (here.n != 0 && mk_scram_keys_find(here, MK_SHA256, &own) == 1)) {
		if (n != 0)
			mk_portable_left(p, 1, "they were changed here");
		return 0;
	}
	mk_portable_took(p, 1);
	if (mk_portable_is_trial(p))
		return 0;
	if ((n != 0 ? mk_put(st, &table, row, MK_ANY) : mk_delete(st, &table, row)) > MK_STORE_NOTFOUND)
		return -MK_EAGAIN;
	if (here.n != 0)
		mk_rights_changed(domain, MK_CHANGE_CREDENTIALS);
	return 0;
}

int admin_password_start(struct mk_inst *i)
{
	static const struct mk_portable_takes takes[] = { { "password", MK_NS_PORTABLE_DOMAIN, 0 }, { 0 } };
	static const struct mk_portable_svc part = { .size = sizeof part, .what = "passwords of domains",
		.takes = takes, .read = import, .remove = import,
		.why_not_compared = "each import compares them itself" };

	return mk_service_offer(i, "portable", 1, &part);
}

/* ---- commands --------------------------------------------------------------------------------- */

/*
 * Writes the row and its setter, in such an order that a failure leaves no password without its setter. If
 * admin@DOMAIN changes its own password, the setter stays. Then ends the streams that were opened with the
 * old password, and the tokens that were made with it.
 */
static int store(struct mk_cmd *c, struct mk_store *st, const struct mk_jid *domain,
	const struct mk_value *row)
{
	struct mk_jid *login = mk_cmd_login(c);
	bool is_done = (login == NULL || mk_jid_local(login).n == 0 ||
		admin_setter_put(st, domain, login) == 0) &&
		mk_put(st, &table, row, MK_ANY) == MK_STORE_OK &&
		mk_rights_revoke(st, domain, MK_CHANGE_CREDENTIALS) == 0 &&
		(login != NULL || admin_setter_put(st, domain, NULL) == 0);

	mk_jid_unref(&login);
	return is_done ? 0 : cmd_no_storage(c);
}

static int run_set(struct mk_inst *, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *domain = mk_cmd_arg_jid(c, "domain");
	uint8_t keys[MK_SCRAM_KEYS_MAX];
	struct mk_value row[2] = { mk_text(mk_jid_domain(domain)) };
	struct mk_str prepared;
	int r;

	if (mk_domain_type(domain) == NULL)
		return mk_cmd_fail(c, -MK_ENOENT, "this server does not serve %s", mk_jid_full(domain));
	if (mk_saslprep(mk_store_arena(st), mk_strz(mk_cmd_arg(c, "password")), &prepared) < 0 ||
	    prepared.n == 0)
		return mk_cmd_fail(c, -MK_EINVAL, "the password is empty, too long, or has characters that "
			"no password may have");
	row[1] = mk_blob(keys, mk_scram_keys_make(1u << MK_SHA256, MK_SCRAM_ITERATIONS, prepared, keys));
	r = store(c, st, domain, row);
	explicit_bzero(keys, sizeof keys);
	return r;
}

static int run_remove(struct mk_inst *, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *domain = mk_cmd_arg_jid(c, "domain");
	int r = admin_password_remove(st, domain);

	if (r == -MK_ENOENT)
		return mk_cmd_fail(c, -MK_ENOENT, "%s has no such password", mk_jid_full(domain));
	return r < 0 ? cmd_no_storage(c) : 0;
}

#define DOMAIN { "domain", MK_ARG_DOMAIN, false, "the domain" }
static const struct mk_arg set_args[] = { DOMAIN, { "password", MK_ARG_SECRET, false, "the password" },
	{ 0 } };
static const struct mk_arg remove_args[] = { DOMAIN, { 0 } };
/* Not for tokens, whose holder could create access that outlasts the token. */
static const struct mk_command command_set = { .size = sizeof command_set, .name = "admin password",
	.rest = "PUT /domains/{domain}/admin-password", .who = MK_CMD_FOR_DOMAIN | MK_CMD_NO_TOKEN,
	.doc = "Sets the password with which admin@DOMAIN administers the domain over HTTP. That needs no "
		"account.",
	.args = set_args, .run = run_set };
static const struct mk_command command_remove = { .size = sizeof command_remove,
	.name = "admin password-remove", .rest = "DELETE /domains/{domain}/admin-password",
	.doc = "Removes the password of admin@DOMAIN.", .args = remove_args, .run = run_remove };
const struct mk_command *const admin_commands[] = { &command_set, &command_remove, &admin_command_code,
	&admin_command_code_prepare, &admin_command_code_status, &admin_command_code_remove,
	&admin_command_configured,
	&admin_command_grant, &admin_command_revoke, &admin_command_grants, NULL };
