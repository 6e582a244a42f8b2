/*
 * http/limited.c - the limited sessions that the web chat and the account page share
 *
 * They have a table of their own, so a node of an older version can't take one for a full session. Storage
 * has only an HMAC of the secret. Everything here runs in jobs.
 */
#include "http.h"

#include <meerkat/account.h>
#include <meerkat/command.h>
#include <meerkat/credential.h>
#include <meerkat/cursor.h>
#include <meerkat/export.h>
#include <meerkat/retention.h>

#include "../lib/command-results/command_results.h"

#define LIFETIME_MS (30 * INT64_C(86400000))
#define SESSIONS_MAX 20 /* of one account; then the oldest ends */
#define AGENT_BYTES 200
#define PAD_BYTES 64

enum { C_DOMAIN, C_USER, C_ID, C_EXPIRES, C_GENERATION, C_CREDENTIAL, C_KEYS, C_PASSWORD, C_AGENT, COLUMNS };
static const struct mk_column columns[] = { [C_DOMAIN] = { "domain", MK_TEXT, MK_COL_PARTITION },
	[C_USER] = { "user", MK_TEXT, MK_COL_PARTITION },
	[C_ID] = { "id", MK_TEXT, MK_COL_SORT },
	[C_EXPIRES] = { "expires", MK_INT, 0 }, /* ms since 1970 */
	[C_GENERATION] = { "generation", MK_INT, 0 },
	[C_CREDENTIAL] = { "credential", MK_INT, 0 },
	/* The password for XMPP, once the chat has asked for one. */
	[C_KEYS] = { "scram_keys", MK_BLOB, MK_COL_NULL },
	[C_PASSWORD] = { "sealed", MK_BLOB, MK_COL_NULL },
	[C_AGENT] = { "agent", MK_TEXT, MK_COL_NULL },
	{ 0 } };
const struct mk_table http_limited_table = { .size = sizeof http_limited_table,
	.version = 1,
	.name = "http_session_limited",
	.columns = columns,
	.flags = MK_TABLE_OWNED | MK_TABLE_SECRET,
	.needs = MK_NEEDS(MK_NEED_HOME_CONDITIONS),
	.traits = MK_TRAIT_EXPORTED | MK_SECRET_COLUMN(C_ID) | MK_SECRET_COLUMN(C_KEYS) |
		MK_SECRET_COLUMN(C_PASSWORD),
	.addresses = MK_ADDRESSES({ "id scram_keys sealed agent", MK_ADDRESS_NONE, NULL }) };
static const struct mk_table *const table = &http_limited_table;

#define OWNER(account) mk_text(mk_jid_domain(account)), mk_text(mk_jid_local(account))

static enum mk_store_status get(struct mk_store *st, const struct mk_jid *account, struct mk_str secret,
	struct mk_row *out)
{
	const struct mk_value key[] = { OWNER(account), http_session_id(mk_store_arena(st), "", "", secret) };

	return mk_get(st, table, key, out);
}

static int get_all(struct mk_store *st, const struct mk_jid *account, struct mk_rows *out)
{
	const struct mk_value owner[] = { OWNER(account) };
	const struct mk_range range = { .size = sizeof range, .limit = 4 * SESSIONS_MAX };

	*out = (struct mk_rows){ 0 };
	return mk_query(st, table, owner, &range, out) <= MK_STORE_NOTFOUND ? 0 : -MK_EAGAIN;
}

static bool is_valid(const struct mk_value *row, const struct mk_account_record *record)
{
	return row[C_EXPIRES].as.i > mk_wall_ms() && row[C_GENERATION].as.i >= record->credentials &&
		row[C_GENERATION].as.i >= record->suspension;
}

static int end(struct mk_store *st, const struct mk_value *row)
{
	struct mk_jid *account = NULL;

	if (mk_delete(st, table, row) > MK_STORE_NOTFOUND)
		return -MK_EAGAIN;
	/* Grants that this fails to delete are refused all the same. */
	if (mk_jid_make(mk_value_str(&row[C_USER]), mk_value_str(&row[C_DOMAIN]), MK_STR_NONE, &account) == 0)
		mk_credential_end(st, account, row[C_CREDENTIAL].as.i);
	mk_jid_unref(&account);
	return 0;
}

/* Parallel logins can exceed the limit, so more than one session may have to end. */
static int make_room(struct mk_store *st, const struct mk_jid *account)
{
	struct mk_rows rows;
	int r = get_all(st, account, &rows);

	for (uint32_t k = 0; k < rows.n && r == 0; k++) {
		const int64_t expires = rows.row[k].v[C_EXPIRES].as.i;
		uint32_t newer = 0;

		for (uint32_t m = 0; m < rows.n; m++)
			newer += rows.row[m].v[C_EXPIRES].as.i + (m > k) > expires;
		if (newer >= SESSIONS_MAX - 1)
			r = end(st, rows.row[k].v);
	}
	return r;
}

/* The printable beginning of a User-Agent, by which a user tells her browsers apart. */
static struct mk_value agent_value(const char *agent)
{
	size_t n = 0;

	while (agent != NULL && n < AGENT_BYTES && agent[n] >= ' ' && agent[n] <= '~')
		n++;
	return n != 0 ? mk_text((struct mk_str){ agent, n }) : mk_absent();
}

int http_limited_open(struct mk_store *st, const struct mk_jid *account, struct mk_str secret,
	int64_t generation, const char *agent)
{
	const struct mk_value row[COLUMNS] = { OWNER(account),
		http_session_id(mk_store_arena(st), "", "", secret), mk_int(mk_wall_ms() + LIFETIME_MS),
		mk_int(generation), mk_int(mk_uid()), [C_AGENT] = agent_value(agent) };

	return make_room(st, account) == 0 && mk_put(st, table, row, MK_ANY) == MK_STORE_OK ? 0 : -MK_EAGAIN;
}

int http_limited_close(struct mk_store *st, const struct mk_jid *account, struct mk_str secret)
{
	struct mk_row row;
	const enum mk_store_status s = get(st, account, secret, &row);

	if (s != MK_STORE_OK)
		return s == MK_STORE_NOTFOUND ? 0 : -MK_EAGAIN;
	return end(st, row.v);
}

enum mk_auth_answer http_limited_check(struct mk_store *st, const struct mk_jid *account,
	struct mk_str secret, int64_t *id_out)
{
	struct mk_account_record record = { .size = sizeof record };
	struct mk_row row;
	const enum mk_store_status s = get(st, account, secret, &row);

	if (s != MK_STORE_OK)
		return s == MK_STORE_NOTFOUND ? MK_AUTH_NO : MK_AUTH_LATER;
	/* This comes first, because a directory's answer can change the record. */
	const enum mk_auth_answer a = http_session_check_account(st, account, MK_RIGHTS_NONE);

	if (a != MK_AUTH_YES)
		return a;
	if (mk_account_record(st, account, &record) < 0)
		return MK_AUTH_LATER;
	if (!is_valid(row.v, &record))
		return MK_AUTH_NO;
	*id_out = row.v[C_CREDENTIAL].as.i;
	return MK_AUTH_YES;
}

int http_limited_revoke(struct mk_store *st, const struct mk_jid *account)
{
	struct mk_rows rows;
	int r = get_all(st, account, &rows);

	for (uint32_t k = 0; k < rows.n && r == 0; k++)
		r = end(st, rows.row[k].v);
	return r;
}

void http_limited_expire(struct mk_store *st)
{
	struct mk_cursor all = { .table = table };

	MK_EACH_ROW(row, st, &all)
		if (row->v[C_EXPIRES].as.i <= mk_retention_ms())
			end(st, row->v);
}

/* ---- commands. They ask no credential source, so they work while a directory is down. --------- */

static const char *id_of(struct mk_store *st, const struct mk_value *row)
{
	return mk_arena_printf(mk_store_arena(st), "%lld", (long long)row[C_CREDENTIAL].as.i);
}

static int get_for_command(struct mk_cmd *c, struct mk_store *st, struct mk_rows *out)
{
	const struct mk_jid *user = mk_cmd_arg_jid(c, "user");

	if (mk_jid_local(user).n == 0 || !mk_jid_is_bare(user))
		return mk_cmd_fail(c, -MK_EINVAL, "%s is not the address of an account", mk_jid_full(user));
	return get_all(st, user, out) < 0 ? cmd_no_storage(c) : 0;
}

static int run_list(struct mk_inst *, struct mk_cmd *c, struct mk_store *st)
{
	struct mk_account_record record = { .size = sizeof record };
	struct mk_rows rows = { 0 };
	int r = get_for_command(c, st, &rows);

	if (r == 0 && mk_account_record(st, mk_cmd_arg_jid(c, "user"), &record) < 0)
		r = cmd_no_storage(c);
	for (uint32_t k = 0; r == 0 && k < rows.n; k++) {
		const struct mk_value *v = rows.row[k].v;
		const struct mk_str agent = mk_value_str(&v[C_AGENT]);

		if (!is_valid(v, &record))
			continue;
		mk_cmd_row(c);
		mk_cmd_str(c, "id", id_of(st, v));
		cmd_time(c, "created", v[C_EXPIRES].as.i - LIFETIME_MS);
		mk_cmd_str(c, "agent", agent.n != 0 ? mk_str_copy(mk_store_arena(st), agent).p : NULL);
	}
	return r;
}

static int run_revoke(struct mk_inst *, struct mk_cmd *c, struct mk_store *st)
{
	struct mk_rows rows = { 0 };
	const int r = get_for_command(c, st, &rows);

	if (r < 0)
		return r;
	for (uint32_t k = 0; k < rows.n; k++)
		if (mk_streq(id_of(st, rows.row[k].v), mk_cmd_arg(c, "id")))
			return end(st, rows.row[k].v) < 0 ? cmd_no_storage(c) : 0;
	return mk_cmd_fail(c, -MK_ENOENT, "%s has no such login", mk_cmd_arg(c, "user"));
}

static const struct mk_arg list_args[] = {
	{ "user", MK_ARG_JID, false, "the address of an account" },
	{ 0 },
};
static const struct mk_arg revoke_args[] = {
	{ "user", MK_ARG_JID, false, "the address of an account" },
	{ "id", MK_ARG_TEXT, false, "as `http logins` shows it" },
	{ 0 },
};
static const struct mk_command list_command = {
	.size = sizeof list_command,
	.name = "http logins",
	.rest = "GET /accounts/{user}/web-logins",
	.who = MK_CMD_FOR_DOMAIN | MK_CMD_FOR_ACCOUNT | MK_CMD_FOR_LIMITED,
	.doc = "Lists the browsers that are logged in to the web chat and the account page.",
	.args = list_args,
	.run = run_list,
	.result = "[id, created, agent]",
};
static const struct mk_command revoke_command = {
	.size = sizeof revoke_command,
	.name = "http logout",
	.rest = "DELETE /accounts/{user}/web-logins/{id}",
	.who = MK_CMD_FOR_DOMAIN | MK_CMD_FOR_ACCOUNT,
	.doc = "Ends the login of a browser, with the sessions of its web chat.",
	.args = revoke_args,
	.run = run_revoke,
};
const struct mk_command *const http_limited_commands[] = { &list_command, &revoke_command, NULL };

/* ---- the password for XMPP ------------------------------------------------------------------- */

/*
 * Encrypts or decrypts the password, so that each tab of a session gets the same one, and storage alone does
 * not reveal it. The keys differ for each password, so no pad is used twice.
 */
static struct mk_str apply_pad(struct mk_store *st, struct mk_str secret, struct mk_str keys,
	struct mk_str text)
{
	uint8_t *out = mk_arena_alloc(mk_store_arena(st), PAD_BYTES + 1);
	const size_t n = text.n < PAD_BYTES ? text.n : PAD_BYTES;

	mk_hmac(MK_SHA512, secret.p, secret.n, keys.p, keys.n, out);
	for (size_t k = 0; k < n; k++)
		out[k] ^= (uint8_t)text.p[k];
	out[n] = '\0';
	return (struct mk_str){ (const char *)out, n };
}

/* The write is conditional, so it can't bring back a session that has just ended. */
static int renew_password(const struct mk_http_req *r, struct mk_store *st, const struct mk_row *old,
	const char **password_out)
{
	struct mk_value row[COLUMNS];
	struct mk_credential made;
	const char *password;
	const int err = mk_credential_make(st, r->account, &made, &password);

	if (err < 0)
		return err;
	const struct mk_str sealed = apply_pad(st, r->secret, made.keys, mk_strz(password));

	memcpy(row, old->v, sizeof row);
	row[C_KEYS] = mk_blob(made.keys.p, made.keys.n);
	row[C_PASSWORD] = mk_blob(sealed.p, sealed.n);
	if (mk_put(st, table, row, old->version) != MK_STORE_OK)
		return -MK_EAGAIN;
	*password_out = password;
	return 0;
}

int http_limited_password(struct mk_http_req *r, struct mk_store *st, bool is_renewed,
	const char **password_out)
{
	struct mk_row row;
	const enum mk_store_status s = r->is_known && r->is_limited ? get(st, r->account, r->secret, &row)
								    : MK_STORE_NOTFOUND;

	if (s != MK_STORE_OK)
		return s == MK_STORE_NOTFOUND ? -MK_EPERM : -MK_EAGAIN;
	if (is_renewed || row.v[C_KEYS].type != MK_BLOB)
		return renew_password(r, st, &row, password_out);
	const struct mk_str keys = mk_value_str(&row.v[C_KEYS]);

	*password_out = apply_pad(st, r->secret, keys, mk_value_str(&row.v[C_PASSWORD])).p;
	return 0;
}

static int list_credentials(struct mk_inst *, struct mk_store *st, const struct mk_jid *user,
	struct mk_credential **list_out)
{
	struct mk_account_record record = { .size = sizeof record };
	struct mk_rows rows;
	int n = 0;

	if (get_all(st, user, &rows) < 0 || (rows.n != 0 && mk_account_record(st, user, &record) < 0))
		return -MK_EAGAIN;
	*list_out = mk_arena_alloc(mk_store_arena(st), (rows.n + 1) * sizeof **list_out);
	for (uint32_t k = 0; k < rows.n; k++) {
		const struct mk_value *v = rows.row[k].v;

		if (v[C_KEYS].type != MK_BLOB || !is_valid(v, &record))
			continue;
		(*list_out)[n++] = (struct mk_credential){ v[C_CREDENTIAL].as.i, mk_value_str(&v[C_KEYS]) };
	}
	return n;
}

int http_limited_start(struct mk_inst *i)
{
	static const struct mk_credentials_svc svc = { .size = sizeof svc, .list = list_credentials };

	return mk_service_offer(i, MK_HTTP_CREDENTIALS, 1, &svc);
}
