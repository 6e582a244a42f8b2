/*
 * account/suspend.c - accounts that may not log in for now
 *
 * They are in memory, all of them, so that a login asks no storage. A command sends the
 * row itself to the other nodes, so that it also binds those whose storage is unavailable.
 * The credentials are not touched: the account's source may be
 * a directory that we can't write to.
 */
#include "account/inner.h"

#include <meerkat/status.h>

#include "account/person.h"
#include "account/record.h"
#include "account/rights.h"
#include "base/cluster_ops.h"
#include "cache/cache.h"
#include "jid/jid.h"
#include "store/reserve.h"
#include "base/ban.h"

static const struct mk_column columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "user", MK_TEXT, MK_COL_PARTITION },
	{ "since", MK_INT, 0 },                /* wall time, ms                 */
	{ "reason", MK_TEXT, MK_COL_NULL },
	{ NULL, 0, 0 }
};
const struct mk_table mk_suspended_table = { .size = sizeof mk_suspended_table, .version = 1,
	.name = "account_suspended", .columns = columns, .flags = MK_TABLE_OWNED,
	.needs = MK_NEEDS(0), .traits = MK_TRAIT_SURVIVES_ERASE,
	.addresses = MK_ADDRESSES({ "reason", MK_ADDRESS_NONE, NULL }) };

enum { DOMAIN, USER, SINCE, REASON };

static struct mk_table_cache *all;
static const char why_ended[] = "this account is suspended";

static void end_sessions(const char *account)
{
	struct mk_jid *user = NULL;

	if (mk_jid_parsez(account, &user) == 0)
		mk_account_end_here(&user, 1, "policy-violation", why_ended, NULL);
	mk_jid_unref(&user);
}

int mk_suspended_load(struct mk_store *st)
{
	static const struct mk_table *const tables[] = { &mk_suspended_table, NULL };
	static const struct mk_table_cache_spec spec = { .size = sizeof spec, .name = "suspended",
		.tables = tables, .key_columns = 2, .added = end_sessions };

	return mk_table_cache_load(&spec, &all, st);
}

int mk_suspended_reload(struct mk_store *st, const struct mk_jid *user)
{
	return mk_table_cache_refresh(all, st, mk_jid_bare(user)) < 0 ? -MK_EAGAIN : 0;
}

void mk_suspended_add(const struct mk_jid *user, int64_t since_ms, struct mk_str reason)
{
	mk_table_cache_put(all, mk_jid_bare(user), (struct mk_value[]){ mk_text(mk_jid_domain(user)),
		mk_text(mk_jid_local(user)), mk_int(since_ms), mk_text(reason) });
}

void mk_suspended_forget(const struct mk_jid *user) { mk_table_cache_put(all, mk_jid_bare(user), NULL); }

static void note_found(void *is_found, const struct mk_value *)
{
	*(bool *)is_found = true;
}

bool mk_account_is_suspended(const struct mk_jid *user)
{
	bool is_found = false;

	mk_table_cache_get(all, (struct mk_str){ user->text, user->bare_n }, note_found, &is_found);
	return is_found;
}

static const char *reason_of(const struct mk_value *row)
{
	return mk_value_str(&row[REASON]).n != 0 ? row[REASON].as.b.p : NULL;
}

static void copy_reason(void *out, const struct mk_value *row)
{
	*(char **)out = reason_of(row) != NULL ? mk_strdup(reason_of(row)) : NULL;
}

char *mk_suspended_reason(const struct mk_jid *user)
{
	char *z = NULL;

	mk_table_cache_get(all, mk_jid_bare(user), copy_reason, &z);
	return z;
}

struct each {
	void (*fn)(void *arg, const struct mk_jid *user, int64_t since_ms, const char *reason);
	void *arg;
};
static void each_one(void *arg, const struct mk_value *row)
{
	const struct each *e = arg;
	struct mk_jid *user = NULL;

	if (mk_jid_make(mk_value_str(&row[USER]), mk_value_str(&row[DOMAIN]), MK_STR_NONE, &user) == 0)
		e->fn(e->arg, user, row[SINCE].as.i, reason_of(row));
	mk_jid_unref(&user);
}
void mk_suspended_each(void (*fn)(void *arg, const struct mk_jid *user, int64_t since_ms,
	const char *reason), void *arg)
{
	mk_table_cache_get(all, MK_STR_NONE, each_one, &(struct each){ fn, arg });
}

void mk_suspended_end(const struct mk_jid *user)
{
	mk_suspended_forget(user);
	if (mk_cluster != NULL)
		mk_cluster->broadcast_account(&(struct mk_account_change){ .kind = MK_ACCOUNT_RESUMED,
			.user = user });
}

int mk_suspended_put(struct mk_store *st, const struct mk_jid *user, const char *reason)
{
	struct mk_str why = reason != NULL ? mk_strz(reason) : MK_STR_NONE;
	int64_t now = mk_wall_ms();
	struct mk_value row[] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)),
		mk_int(now), why.n != 0 ? mk_text(why) : mk_absent() };
	enum mk_store_status s;
	int noted;

	mk_cache_bypass(st, true);
	s = mk_put(st, &mk_suspended_table, row, MK_ANY);
	mk_cache_bypass(st, false);
	if (s != MK_STORE_OK)
		return mk_store_code(s);
	/* Block new logins first, then end the open sessions. */
	mk_suspended_add(user, now, why);
	if (mk_cluster != NULL)
		mk_cluster->broadcast_account(&(struct mk_account_change){ .kind = MK_ACCOUNT_SUSPENDED,
			.user = user, .text = reason, .since_ms = now });
	noted = mk_ended_note(st, user, "policy-violation", why_ended);
	mk_account_end_all(user, "policy-violation", why_ended, NULL);
	if (mk_record_change(st, user, MK_RECORD_SUSPENDED) < 0)
		noted = -MK_EAGAIN;
	mk_rights_changed(user, MK_CHANGE_SUSPENDED);
	mk_log(NULL, MK_NOTICE, "account suspended", "user=%s", mk_jid_full(user));
	return noted;
}

int mk_account_suspend(struct mk_store *st, const struct mk_jid *user, const char *reason)
{
	const enum mk_auth_answer a = mk_account_exists(st, user);

	/* Her directory may have deleted her, or be unavailable. */
	if (a != MK_AUTH_YES && a != MK_AUTH_NO && !mk_person_is_recorded(st, user))
		return a == MK_AUTH_UNKNOWN ? -MK_ENOENT : -MK_EAGAIN;
	mk_reserve_begin();
	int r = mk_suspended_put(st, user, reason);
	mk_reserve_end();
	return r;
}

int mk_account_resume(struct mk_store *st, const struct mk_jid *user)
{
	struct mk_value key[] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)) };
	enum mk_store_status s;

	if (!mk_account_is_suspended(user))
		return -MK_ENOENT;
	mk_cache_bypass(st, true);
	s = mk_delete(st, &mk_suspended_table, key);
	mk_cache_bypass(st, false);
	if (s != MK_STORE_OK && s != MK_STORE_NOTFOUND)
		return mk_store_code(s);
	mk_suspended_end(user);
	mk_rights_changed(user, MK_CHANGE_OTHER);
	mk_log(NULL, MK_NOTICE, "account resumed", "user=%s", mk_jid_full(user));
	return 0;
}
