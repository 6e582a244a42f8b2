/*
 * admin/grants.c - administrators of the server who are in storage instead of the configuration
 *
 * Rights are checked without storage, so each node has all rows in memory. A grant moves and
 * ends with its account. It counts only in the account's home region, which guards the account's password.
 */
#include "grants.h"

#include <meerkat/account.h>
#include <meerkat/cache.h>
#include <meerkat/carry.h>
#include <meerkat/export.h>
#include <meerkat/maker.h>
#include <meerkat/person.h>
#include <meerkat/removal.h>
#include <meerkat/rights.h>
#include <meerkat/svc/invites.h>
#include <meerkat/table_home.h>
#include <pthread.h>

#include "../lib/command-results/command_results.h"

enum { C_DOMAIN, C_NAME, C_ACCOUNT, C_SINCE };
static const struct mk_column columns[] = {
	[C_DOMAIN] = { "domain", MK_TEXT, MK_COL_PARTITION },
	[C_NAME] = { "name", MK_TEXT, MK_COL_SORT },
	[C_ACCOUNT] = { "account", MK_TEXT, MK_COL_INDEX },
	[C_SINCE] = { "since", MK_INT, 0 },                    /* mk_uid                */
	{ 0 }
};
const struct mk_table admin_grant_table = { .size = sizeof admin_grant_table, .version = 1,
	.name = "admin_grant", .columns = columns, .flags = MK_TABLE_SECRET, .user = "account",
	.needs = MK_NEEDS(0),
	.traits = MK_HOME_ACCOUNT | MK_TRAIT_SURVIVES_ERASE | MK_TRAIT_EXPORTED,
	.addresses = MK_ADDRESSES({ "name account", MK_ADDRESS_HOME, NULL }) };

struct grant { struct grant *next; struct mk_jid *account; int64_t since; };

static pthread_rwlock_t lock = PTHREAD_RWLOCK_INITIALIZER;
static struct grant *grants;
static struct mk_table_cache *cache;

/* A reference to an account with a grant that the change is about, or NULL. */
static struct mk_jid *find_affected(const struct mk_rights_change *c)
{
	struct mk_jid *found = NULL;

	pthread_rwlock_rdlock(&lock);
	for (const struct grant *g = grants; g != NULL && found == NULL; g = g->next)
		if (mk_rights_affects(c, g->account))
			found = mk_jid_ref(g->account);
	pthread_rwlock_unlock(&lock);
	return found;
}

static bool is_listed(const struct mk_jid *account)
{
	bool is = false;

	pthread_rwlock_rdlock(&lock);
	for (const struct grant *g = grants; g != NULL && !is; g = g->next)
		is = mk_jid_bare_eq(g->account, account);
	pthread_rwlock_unlock(&lock);
	return is;
}

bool admin_is_granted(const struct mk_jid *account)
{
	return is_listed(account) && mk_region_of(account) == 0;
}

/* ---- reading --------------------------------------------------------------------------------- */

static void list_free(struct grant **list)
{
	while (*list != NULL) {
		struct grant *g = *list;

		*list = g->next;
		mk_jid_unref(&g->account);
		mk_free(g);
	}
}

static int add_row(void *arg, struct mk_store *st, const struct mk_row *row)
{
	struct grant **list = arg, *g = mk_alloc(sizeof *g);
	int removed = 1;

	g->since = row->v[C_SINCE].as.i;
	/* The account may have been removed while this plugin was off. */
	if (mk_jid_parse(mk_value_str(&row->v[C_ACCOUNT]), &g->account) == 0)
		removed = mk_account_removed_since(st, g->account, g->since);
	if (removed != 0) {
		list_free(&g);
		return removed < 0 ? removed : 0;
	}
	g->next = *list;
	*list = g;
	return 0;
}

static int store_granted(struct mk_store *st, const struct grant *list)
{
	struct mk_administrator *all;
	size_t n = 0;

	for (const struct grant *g = list; g != NULL; g = g->next)
		n++;
	all = mk_arena_alloc(mk_store_arena(st), (n + 1) * sizeof *all);
	n = 0;
	for (const struct grant *g = list; g != NULL; g = g->next)
		all[n++] = (struct mk_administrator){ g->account, MK_RIGHTS_SERVER };
	return mk_administrators_store(st, NULL, all, n);
}

/* There are few grants, so it reads all of them. */
static int load(struct mk_inst *, struct mk_store *st, const char *)
{
	struct grant *stored = NULL, *old;

	if (mk_removal_each_row(st, &admin_grant_table, add_row, &stored) < 0) {
		list_free(&stored);
		return -MK_EAGAIN;
	}
	pthread_rwlock_wrlock(&lock);
	old = grants;
	grants = stored;
	pthread_rwlock_unlock(&lock);
	int r = store_granted(st, stored);
	/* Open streams and tokens can see only now that the grant has ended. */
	for (const struct grant *g = old; g != NULL; g = g->next)
		if (!is_listed(g->account))
			mk_rights_changed(g->account, MK_CHANGE_OTHER);
	list_free(&old);
	return r;
}

/* ---- changing -------------------------------------------------------------------------------- */

static int store(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account, bool is_granted)
{
	const struct mk_value row[] = { mk_text(mk_jid_domain(account)), mk_text(mk_jid_local(account)),
		mk_text(mk_jid_bare(account)), mk_int(mk_uid()) };
	enum mk_store_status s = is_granted ? mk_put(st, &admin_grant_table, row, MK_ANY)
		: mk_delete(st, &admin_grant_table, row);

	/* Memory may be behind another node, which has deleted the row. */
	if (s > MK_STORE_NOTFOUND ||
	    (s == MK_STORE_NOTFOUND && mk_table_cache_refresh(cache, st, MK_STR_NONE) < 0))
		return -MK_EAGAIN;
	if (s == MK_STORE_NOTFOUND)
		return -MK_ENOENT;
	mk_log(i, MK_NOTICE, is_granted ? "administrator rights granted" : "administrator rights revoked",
		"user=%s", mk_jid_full(account));
	return 0;
}

static int grant(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account)
{
	mk_person_follow(st, account); /* records whose name it is, also before her first login */
	return store(i, st, account, true);
}

/* Like passwords, grants are read again within cluster.max_isolation. */
static void on_changed(struct mk_inst *i, const struct mk_rights_change *c)
{
	if (c->who == NULL && mk_worker_here() == 0) {
		mk_table_cache_refresh(cache, NULL, MK_STR_NONE);
		admin_store_configured(i);
	}
}

static int on_revoke(struct mk_inst *i, struct mk_store *st, const struct mk_rights_change *c)
{
	struct mk_jid *account;
	int r = 0;

	while (c->reason == MK_CHANGE_REMOVED && r == 0 && (account = find_affected(c)) != NULL) {
		r = store(i, st, account, false);
		if (r == -MK_ENOENT && !is_listed(account))
			r = 0;
		mk_jid_unref(&account);
	}
	return r;
}

/* ---- commands -------------------------------------------------------------------------------- */

static int run_grant(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *account = mk_cmd_arg_account(c, "jid", st);

	if (account == NULL)
		return -MK_ENOENT;
	return grant(i, st, account) < 0 ? cmd_no_storage(c) : 0;
}

static int run_revoke(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *account = mk_cmd_arg_jid(c, "jid");
	int r = store(i, st, account, false);

	if (r == 0 && mk_account_rights(account) == MK_RIGHTS_NONE)
		r = mk_maker_end(st, account);
	if (r == -MK_EAGAIN)
		return cmd_storage_error(c, r);
	if (mk_account_rights(account) == MK_RIGHTS_SERVER)
		return mk_cmd_fail(c, -MK_ECONFLICT, "%s remains an administrator: remove the address from "
			"'administrators' in the configuration", mk_jid_full(account));
	return r < 0 ? mk_cmd_fail(c, r, "%s has no granted rights", mk_jid_full(account)) : 0;
}

static int run_list(struct mk_inst *, struct mk_cmd *c, struct mk_store *)
{
	pthread_rwlock_rdlock(&lock);
	for (const struct grant *g = grants; g != NULL; g = g->next) {
		mk_cmd_row(c);
		mk_cmd_str(c, "jid", mk_jid_full(g->account));
		cmd_time(c, "since", mk_uid_time(g->since));
	}
	pthread_rwlock_unlock(&lock);
	return 0;
}

static const struct mk_arg args[] = { { "jid", MK_ARG_JID, false, "the account" }, { 0 } };
const struct mk_command admin_command_grant = { .size = sizeof admin_command_grant, .name = "admin grant",
	.rest = "PUT /administrators/{jid}", .who = MK_CMD_NO_TOKEN, .place = MK_CMD_HERE, .args = args,
	.doc = "Makes an account an administrator of the whole server.", .run = run_grant };
const struct mk_command admin_command_revoke = { .size = sizeof admin_command_revoke, .name = "admin revoke",
	.rest = "DELETE /administrators/{jid}", .who = MK_CMD_NO_TOKEN, .place = MK_CMD_HERE, .args = args,
	.doc = "Takes away the rights that 'admin grant' or an invitation gave.", .run = run_revoke };
const struct mk_command admin_command_grants = { .size = sizeof admin_command_grants, .name = "admin grants",
	.rest = "GET /administrators", .place = MK_CMD_HERE, .run = run_list, .result = "[jid, since]",
	.doc = "Lists the administrators that 'admin grant' or an invitation made." };

int admin_grants_start(struct mk_inst *i)
{
	static const struct mk_table *const cached[] = { &admin_grant_table, NULL };
	/* Older nodes know it by this name, and need a key. */
	static const struct mk_table_cache_spec spec = { .size = sizeof spec, .name = "mirror",
		.tables = cached, .key_columns = 2, .load = load };
	static const struct mk_admin_grants_svc service = { sizeof service, grant };
	static const struct mk_rights_watcher watcher = { sizeof watcher, on_changed, on_revoke };
	int r = mk_service_offer(i, "admin-grants", 1, &service);

	if (r == 0)
		r = mk_rights_watch(i, &watcher);
	return r < 0 ? r : mk_table_cache_add(i, &spec, &cache);
}

void admin_grants_unload(struct mk_module *)
{
	list_free(&grants);
}
