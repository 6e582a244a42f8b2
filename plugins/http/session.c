/*
 * http/session.c - login sessions, so that a web page need not store a password
 *
 * "Authorization: Session base64(NAME:SECRET)" works like Basic, with the secret in the place of the
 * password. So who.c still checks rights, suspension and an account's second factor for each request.
 * Storage has only an HMAC whose key is the secret. Everything here runs in jobs.
 */
#include "http.h"

#include <meerkat/account.h>
#include <meerkat/export.h>
#include <meerkat/move.h>
#include <meerkat/cursor.h>
#include <meerkat/person.h>
#include <meerkat/retention.h>
#include <meerkat/rights.h>
#include <meerkat/table_home.h>

#include "../lib/text/text.h"

#define LIFETIME_MS  INT64_C(43200000) /* 12 hours, like the grant for a second factor */
#define SESSIONS_MAX 50                /* of one user; then the oldest ends     */
#define SECRET_BYTES 32
#define SECRET_TEXT  (8 * SECRET_BYTES / 5 + 2)
#define EXPIRE_MS    (60 * 60 * 1000)
#define MAC_BYTES    32
#define RECENT_MS    INT64_C(300000)
/* The secrets of session_open_for begin with their kind, which the HMAC covers. */
#define LIMITED "limited."
#define FULL    "full."
#define FULL_WITH_CODE FULL "code."    /* the account had a second factor       */

/* A domain's own password has the user "". A listener's administrator has the domain "", too. */
enum { C_DOMAIN, C_ID, C_USER, C_RIGHTS, C_EXPIRES, C_GENERATION, COLUMNS };
static const struct mk_column columns[] = {
	[C_DOMAIN] = { "domain", MK_TEXT, MK_COL_PARTITION },
	[C_ID] = { "id", MK_TEXT, MK_COL_SORT },
	[C_USER] = { "user", MK_TEXT, MK_COL_INDEX },
	[C_RIGHTS] = { "rights", MK_INT, 0 },          /* enum mk_rights, at the login */
	[C_EXPIRES] = { "expires", MK_INT, 0 },        /* ms since 1970         */
	[C_GENERATION] = { "generation", MK_INT, MK_COL_NULL },        /* since version 2       */
	{ 0 }
};
static const struct mk_table table = { .size = sizeof table, .version = 2, .name = "http_session",
	.columns = columns, .flags = MK_TABLE_SECRET, .user = "user", .needs = MK_NEEDS(0),
	.traits = MK_HOME_ACCOUNT | MK_TRAIT_EXPORTED | MK_SECRET_COLUMN(C_ID),
	.addresses = MK_ADDRESSES({ "user", MK_ADDRESS_HOME, NULL }, { "id", MK_ADDRESS_NONE, NULL }) };
const struct mk_table *const http_tables[] = { &table, &http_limited_table, NULL };

bool http_session_is_limited(struct mk_str secret) { return str_begins(secret, LIMITED); }

struct mk_value http_session_id(struct mk_arena *a, const char *name, const char *admin,
	struct mk_str secret)
{
	const char *text = mk_arena_printf(a, "%s:%s", name, admin);
	char *id = mk_arena_alloc(a, (size_t)2 * MAC_BYTES);
	uint8_t mac[64];

	mk_hmac(MK_SHA256, secret.p, secret.n, text, strlen(text), mac);
	mk_base64_encode(id, mac, MAC_BYTES);
	return mk_textz(id);
}

/* The id covers a listener's admin_password and admin_code, so that the session ends when they change. */
static struct mk_value id_of(const struct mk_http_req *r, struct mk_str secret)
{
	return http_session_id(r->arena, r->name, r->admin_digest != NULL ? r->admin_digest : "", secret);
}

static struct mk_value domain_of(const struct mk_http_req *r)
{
	const struct mk_jid *j = r->account != NULL ? r->account : r->asker.domain;

	return mk_text(j != NULL ? mk_jid_domain(j) : MK_STR_NONE);
}

static enum mk_auth_answer has_second_factor(struct mk_inst *i, struct mk_store *st,
	const struct mk_jid *account)
{
	struct http_who w = { .arena = mk_store_arena(st), .account = account };

	if (http_check_code(i, &w, st) == MK_AUTH_LATER)
		return MK_AUTH_LATER;
	return w.lacks_code ? MK_AUTH_YES : MK_AUTH_NO;
}

/* ---- opening and closing ------------------------------------------------------------------- */

/* Deletes the expired sessions of the user of `row`, and his oldest one if he has too many. */
static bool make_room(struct mk_store *st, const struct mk_value *row)
{
	const struct mk_value equals[COLUMNS] = { [C_USER] = row[C_USER] }, *oldest = NULL;
	const struct mk_range range = { .size = sizeof range, .equals = equals, .limit = 2 * SESSIONS_MAX };
	struct mk_rows rows = { 0 };
	uint32_t valid = 0;

	if (mk_query(st, &table, row, &range, &rows) > MK_STORE_NOTFOUND)
		return false;
	for (uint32_t k = 0; k < rows.n; k++) {
		const struct mk_value *v = rows.row[k].v;

		if (v[C_EXPIRES].as.i <= mk_retention_ms()) {
			mk_delete(st, &table, v);      /* or else at the next login     */
			continue;
		}
		valid++;
		if (oldest == NULL || v[C_EXPIRES].as.i < oldest[C_EXPIRES].as.i)
			oldest = v;
	}
	return valid < SESSIONS_MAX || mk_delete(st, &table, oldest) <= MK_STORE_NOTFOUND;
}

int http_session_open(struct mk_http_req *r, struct mk_store *st, const char **secret_out)
{
	char *secret = mk_arena_alloc(r->arena, SECRET_TEXT);
	const struct mk_jid *owner = r->account != NULL ? r->account : r->asker.domain;
	struct mk_account_record record = { .size = sizeof record };

	if (!r->is_known || r->is_bearer || r->is_login_token || r->is_session ||
	    (r->route->flags & MK_HTTP_AS_USER))
		return -MK_EPERM;
	/* Only the account's own region learns of a new password. */
	if (r->region != 0 || (owner != NULL && mk_account_record(st, owner, &record) < 0))
		return -MK_EAGAIN;
	mk_token(secret, SECRET_TEXT, SECRET_BYTES);
	const struct mk_value row[COLUMNS] = { domain_of(r), id_of(r, mk_strz(secret)),
		mk_text(r->account != NULL ? mk_jid_bare(r->account) : MK_STR_NONE),
		mk_int(r->account != NULL ? mk_account_rights(r->account) : MK_RIGHTS_NONE),
		mk_int(mk_wall_ms() + LIFETIME_MS), mk_int(record.generation) };
	if (!make_room(st, row) || mk_put(st, &table, row, MK_ANY) != MK_STORE_OK)
		return -MK_EAGAIN;
	/* The password may have changed since it was checked, and on_revoke may have missed the row. */
	if (r->account != NULL && mk_account_plain(st, r->account, r->secret) != MK_AUTH_YES) {
		mk_delete(st, &table, row);
		return -MK_EAGAIN;
	}
	*secret_out = secret;
	return 0;
}

/* Whether r has a password of the account that was replaced after it had been checked. */
static bool has_outdated_password(const struct mk_http_req *r, struct mk_store *st,
	const struct mk_jid *account, const struct mk_account_record *record)
{
	return r->account != NULL && !r->is_session && !r->is_bearer && mk_jid_eq(r->account, account) &&
		record->credentials >= mk_uid_since(mk_wall_ms() - RECENT_MS) &&
		mk_account_plain(st, account, r->secret) != MK_AUTH_YES;
}

static int open_full(struct mk_store *st, const struct mk_jid *account, struct mk_str secret,
	int64_t generation)
{
	const struct mk_value row[COLUMNS] = { mk_text(mk_jid_domain(account)),
		http_session_id(mk_store_arena(st), mk_jid_full(account), "", secret),
		mk_text(mk_jid_bare(account)), mk_int(mk_account_rights(account)),
		mk_int(mk_wall_ms() + LIFETIME_MS), mk_int(generation) };

	return make_room(st, row) && mk_put(st, &table, row, MK_ANY) == MK_STORE_OK ? 0 : -MK_EAGAIN;
}

int http_session_open_for(struct mk_http_req *r, struct mk_store *st, const struct mk_jid *account,
	bool is_limited, const char **secret_out)
{
	char *secret = mk_arena_alloc(r->arena, sizeof FULL_WITH_CODE + SECRET_TEXT);
	struct mk_account_record record = { .size = sizeof record };

	if (mk_jid_local(account).n == 0 || !mk_jid_is_bare(account) || r->is_login_token)
		return -MK_EPERM;
	if (mk_region_is_remote(account))
		return -MK_EAGAIN;
	const enum mk_auth_answer a = http_session_check_account(st, account, MK_RIGHTS_NONE);

	if (a != MK_AUTH_YES)
		return a == MK_AUTH_LATER ? -MK_EAGAIN : -MK_EPERM;
	if (mk_account_record(st, account, &record) < 0 || has_outdated_password(r, st, account, &record))
		return -MK_EAGAIN;
	const enum mk_auth_answer factor = is_limited ? MK_AUTH_NO : has_second_factor(r->giver, st, account);
	if (factor == MK_AUTH_LATER)
		return -MK_EAGAIN;
	const char *kind = is_limited ? LIMITED : factor == MK_AUTH_YES ? FULL_WITH_CODE : FULL;
	mk_token(stpcpy(secret, kind), SECRET_TEXT, SECRET_BYTES);
	const char *agent = http_functions.header(r, "User-Agent");
	if (is_limited ? http_limited_open(st, account, mk_strz(secret), record.generation, agent) < 0
		       : open_full(st, account, mk_strz(secret), record.generation) < 0)
		return -MK_EAGAIN;
	*secret_out = secret;
	return 0;
}

int http_session_close(struct mk_http_req *r, struct mk_store *st)
{
	if (!r->is_session)
		return -MK_EPERM;
	if (r->is_limited)
		return http_limited_close(st, r->account, r->secret);
	const struct mk_value key[] = { domain_of(r), id_of(r, r->secret) };
	return mk_delete(st, &table, key) <= MK_STORE_NOTFOUND ? 0 : -MK_EAGAIN;
}

/* ---- checking ------------------------------------------------------------------------------ */

/* A directory removes accounts without telling the server. */
enum mk_auth_answer http_session_check_account(struct mk_store *st, const struct mk_jid *account,
	int64_t rights)
{
	enum mk_auth_answer a = mk_person_check(st, account) && mk_account_is_active(account) &&
		mk_account_rights(account) >= rights ? mk_account_exists(st, account) : MK_AUTH_NO;

	return a == MK_AUTH_YES || a == MK_AUTH_LATER ? a : MK_AUTH_NO;
}

/* name: an account, or admin@DOMAIN. */
static enum mk_auth_answer check_generation(struct mk_store *st, const struct mk_jid *name,
	const struct mk_value *row, bool had_factor)
{
	struct mk_jid *owner = row[C_USER].as.b.n != 0 ? mk_jid_ref(name) : mk_jid_to_domain(name);
	struct mk_account_record record = { .size = sizeof record };
	const int64_t made = mk_generation_of(&row[C_GENERATION], row[C_EXPIRES].as.i - LIFETIME_MS);
	const bool had_rights = row[C_USER].as.b.n == 0 || row[C_RIGHTS].as.i != MK_RIGHTS_NONE;
	int r = mk_account_record(st, owner, &record);

	mk_jid_unref(&owner);
	if (r < 0)
		return MK_AUTH_LATER;
	if (had_factor && made < record.second_factor)
		return MK_AUTH_NO;
	return made < record.credentials || (had_rights && made < record.demotion) ? MK_AUTH_NO : MK_AUTH_YES;
}

struct setter_check { struct mk_store *st; const struct mk_jid *name; enum mk_auth_answer answer; };

/* A domain's password is valid while the account that has set it could set it again. */
static bool check_setter(struct mk_inst *giver, const void *fns, void *arg)
{
	const struct mk_administrators_svc *a = fns;
	struct setter_check *x = arg;
	struct mk_jid *setter = NULL;

	if (a->password_setter == NULL)
		return true;
	x->answer = a->password_setter(giver, x->st, x->name, &setter) < 0 ? MK_AUTH_LATER : MK_AUTH_YES;
	if (setter != NULL)
		x->answer = http_session_check_account(x->st, setter, mk_str_eq(mk_jid_domain(setter),
			mk_jid_domain(x->name)) ? MK_RIGHTS_DOMAIN : MK_RIGHTS_SERVER);
	mk_jid_unref(&setter);
	return false;
}

enum mk_auth_answer http_session_check(struct mk_inst *i, struct mk_store *st, struct mk_http_req *r,
	bool *is_domains_out)
{
	const struct mk_value key[] = { domain_of(r), id_of(r, r->secret) };
	struct setter_check x = { st, r->account, MK_AUTH_NO };
	struct mk_row row;
	enum mk_store_status s = mk_get(st, &table, key, &row);

	if (s != MK_STORE_OK)
		return s == MK_STORE_NOTFOUND ? MK_AUTH_NO : MK_AUTH_LATER;
	if (row.v[C_EXPIRES].as.i <= mk_wall_ms())
		return MK_AUTH_NO;
	if (r->account == NULL)
		return MK_AUTH_YES;
	/* Whoever has opened it may ask more of an administrator. */
	if (str_begins(r->secret, FULL) && row.v[C_RIGHTS].as.i == MK_RIGHTS_NONE &&
	    mk_account_rights(r->account) != MK_RIGHTS_NONE)
		return MK_AUTH_NO;
	/* It may have been opened only because each request needs a code. */
	const bool had_factor = str_begins(r->secret, FULL_WITH_CODE);

	if (had_factor) {
		const enum mk_auth_answer factor = has_second_factor(i, st, r->account);

		if (factor != MK_AUTH_YES)
			return factor;
	}
	r->is_recent = str_begins(r->secret, FULL) &&
		mk_wall_ms() < row.v[C_EXPIRES].as.i - LIFETIME_MS + RECENT_MS;
	/* The account comes first, because a directory's answer can change the generation. */
	const bool is_accounts = row.v[C_USER].as.b.n != 0;
	const enum mk_auth_answer of_account = is_accounts
		? http_session_check_account(st, r->account, row.v[C_RIGHTS].as.i) : MK_AUTH_YES;
	const enum mk_auth_answer is_current = check_generation(st, r->account, row.v, had_factor);

	if (is_current != MK_AUTH_YES)
		return is_current;
	if (is_accounts)
		return of_account;
	*is_domains_out = true;
	mk_service_each(i, mk_jid_domain(r->account), "administrators", 1, check_setter, &x);
	return x.answer;
}

static int on_revoke(struct mk_inst *, struct mk_store *st, const struct mk_rights_change *c)
{
	bool is_account = mk_jid_local(c->who).n != 0;
	const struct mk_value domain = mk_text(mk_jid_domain(c->who));
	const struct mk_value equals[COLUMNS] = {
		[C_USER] = mk_text(is_account ? mk_jid_bare(c->who) : MK_STR_NONE) };
	const struct mk_range range = { .size = sizeof range,
		.equals = is_account || c->reason != MK_CHANGE_REMOVED ? equals : NULL };
	uint64_t n;

	if (is_account && http_limited_revoke(st, c->who) < 0)
		return -MK_EAGAIN;
	return mk_delete_range(st, &table, &domain, &range, &n) <= MK_STORE_NOTFOUND ? 0 : -MK_EAGAIN;
}

static void expire(struct mk_inst *, struct mk_store *st)
{
	struct mk_cursor all = { .table = &table };

	MK_EACH_ROW(row, st, &all)
		if (row->v[C_EXPIRES].as.i <= mk_retention_ms())
			mk_delete(st, &table, row->v);
	http_limited_expire(st);
}

int http_session_start(struct mk_inst *i)
{
	static const struct mk_rights_watcher watcher = { sizeof watcher, NULL, on_revoke };
	static const struct mk_move_table own = { sizeof own, &table, "user", false, NULL };
	int r = mk_move_table_add(&own);

	if (r == 0)
		r = mk_cluster_every(i, EXPIRE_MS, expire);
	return r < 0 ? r : mk_rights_watch(i, &watcher);
}
