/*
 * blocking/memory.c - lists in storage, and in memory at the account's home
 *
 * An account has one row, and none without lists. It is read when the first stanza comes from or
 * for the account. Then a slot of the open entity has what was found, or, if there are no lists,
 * the core skips the account (mk_entity_skip). An offline account's lists stay in the worker's
 * cache for a minute. A write to the row makes the home node forget it. Stale lists stay readable
 * until the new ones are loaded.
 */
#include <meerkat/cache.h>
#include <meerkat/reconcile.h>
#include <meerkat/status.h>
#include <meerkat/svc/roster.h>

#include "blocking.h"

#define CACHE   "lists"

static const struct mk_column columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "user", MK_TEXT, MK_COL_PARTITION },
	{ "lists", MK_TEXT, 0 },       /* document.h                            */
	{ 0 }
};
const struct mk_table blocking_table = { .size = sizeof blocking_table, .version = 1,
	.name = "privacy_lists", .columns = columns, .flags = MK_TABLE_OWNED,
	.needs = MK_NEEDS(MK_NEED_HOME_CONDITIONS), .feature = "privacy",
	.addresses = MK_ADDRESSES({ "lists", MK_ADDRESS_KEPT, "another user's rules that deny" }) };

/* ---- in storage --------------------------------------------------------------------------- */

enum mk_store_status document_read(struct mk_store *st, const struct mk_jid *account,
	struct mk_elem **out, uint64_t *version_out)
{
	struct mk_value key[] = { mk_text(mk_jid_domain(account)), mk_text(mk_jid_local(account)) };
	struct mk_row row;
	enum mk_store_status s = mk_get(st, &blocking_table, key, &row);

	if (s == MK_STORE_OK) {
		*version_out = row.version;
		return mk_elem_read(mk_store_arena(st), mk_value_str(&row.v[2]), out) < 0
			? MK_STORE_INVALID : MK_STORE_OK;
	}
	if (s == MK_STORE_NOTFOUND) {
		*version_out = MK_NEW;
		*out = document_new(mk_store_arena(st));
		return MK_STORE_OK;
	}
	return s;
}

enum mk_store_status document_write(struct mk_store *st, const struct mk_jid *account,
	struct mk_str text, uint64_t version)
{
	struct mk_value row[] = { mk_text(mk_jid_domain(account)), mk_text(mk_jid_local(account)),
		mk_text(text) };
	enum mk_store_status s;

	if (text.n != 0)
		return mk_put(st, &blocking_table, row, version);
	s = version != MK_NEW ? mk_delete(st, &blocking_table, row) : MK_STORE_OK;
	return s == MK_STORE_NOTFOUND ? MK_STORE_OK : s;
}

static void add_contact(const struct mk_roster_item *item, void *arg)
{
	lists_add_contact(arg, item->contact, item->flags, item->groups, item->groups_n);
}

int lists_read_contacts(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account,
	struct lists *l)
{
	struct mk_inst *ri;
	const struct mk_roster_svc *r = mk_service_get(i, "roster", 1, &ri);
	int err;

	if (!lists_need_contacts(l) || r == NULL)
		return 0;
	err = r->items(ri, st, account, MK_ROSTER_LISTED, add_contact, l);
	lists_sort_contacts(l);
	return err < 0 ? err : 0;
}

int lists_make(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account,
	const struct mk_elem *d, struct lists **out)
{
	struct lists *l = lists_new(d, NULL);
	int err = lists_read_contacts(i, st, account, l);

	if (err < 0)
		lists_free(&l);
	else
		*out = l;
	return err;
}

int lists_read(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account,
	struct lists **out)
{
	struct mk_elem *d;
	uint64_t version;
	enum mk_store_status s = document_read(st, account, &d, &version);

	mk_metric_add(i, LOADS, 1);
	if (s != MK_STORE_OK)
		return mk_store_code(s);
	return lists_make(i, st, account, d, out);
}

/* ---- in memory ---------------------------------------------------------------------------- */

struct known {
	struct lists *lists;
	bool is_current;
	bool had_none;                 /* there were no lists when a change failed */
};
static uint32_t entity_slot;

static void known_fini(void *data) { lists_free(&((struct known *)data)->lists); }

static void cached_free(void *lists) { lists_free(&(struct lists *){ lists }); }

int memory_load(struct mk_module *m)
{
	/* Another process reads them anew. */
	static const struct mk_slot of_entity = { .size = sizeof of_entity, .fini = known_fini,
		.scope = MK_SLOT_ENTITY | MK_SLOT_REBUILT, .bytes = sizeof(struct known) };

	return mk_slot_register(m, &of_entity, &entity_slot);
}

bool memory_find(const struct mk_inst *i, const struct mk_entity *e, const struct mk_jid *account,
	const struct lists **out)
{
	const struct known *k = e != NULL ? mk_entity_slot_peek(e, entity_slot) : NULL;
	void *cached;

	if (e != NULL && mk_entity_is_skipped(i, e)) {
		*out = NULL;
		return true;
	}
	if (k == NULL && (e == NULL || mk_entity_sessions(e) == NULL) &&
	    mk_cache_get(i, CACHE, mk_jid_bare(account), &cached)) {
		*out = cached;
		return true;
	}
	if (k == NULL || !k->is_current)
		return false;
	*out = k->lists;
	return true;
}

const struct lists *memory_last(const struct mk_entity *e)
{
	const struct known *k = e != NULL ? mk_entity_slot_peek(e, entity_slot) : NULL;

	return k != NULL ? k->lists : NULL;
}

bool memory_has_last(const struct mk_entity *e)
{
	return e != NULL && mk_entity_slot_peek(e, entity_slot) != NULL;
}

void memory_change_failed(struct mk_entity *e)
{
	if (e != NULL && mk_entity_sessions(e) != NULL)
		((struct known *)mk_entity_slot(e, entity_slot))->had_none = true;
}

bool memory_had_none(const struct mk_entity *e)
{
	const struct known *k = e != NULL ? mk_entity_slot_peek(e, entity_slot) : NULL;

	return k != NULL && k->had_none;
}

const struct lists *memory_stale(const struct mk_inst *i, const struct mk_entity *e,
	const struct mk_jid *account)
{
	const struct lists *l = memory_last(e);
	void *cached;

	return l == NULL && mk_cache_get_stale(i, CACHE, mk_jid_bare(account), &cached) ? cached : l;
}

uint64_t memory_mark(const struct mk_inst *i, const struct mk_jid *account)
{
	return mk_cache_ticket(i, CACHE, mk_jid_bare(account));
}

void memory_put(struct mk_inst *i, struct mk_entity *e, const struct mk_jid *account,
	struct lists **l, uint64_t mark)
{
	const bool is_current = memory_mark(i, account) == mark;
	struct known *k;

	if (*l != NULL)
		owners_add(account);
	if (e == NULL || mk_entity_sessions(e) == NULL) {
		/* During a login, the previous home may still change the roster. */
		if (lists_need_contacts(*l) && mk_reconcile_is_active() && mk_cluster_is_open(account))
			return;
		if (mk_cache_put(i, CACHE, mk_jid_bare(account), *l, lists_bytes(*l), mark))
			*l = NULL;
		return;
	}
	mk_entity_heed(i, e);
	if (*l == NULL && is_current)
		mk_entity_skip(i, e);
	/* In a cluster, reconcile.c needs to know that there were no lists. */
	if (*l == NULL && !mk_reconcile_is_active()) {
		mk_entity_slot_clear(e, entity_slot);
		return;
	}
	k = mk_entity_slot(e, entity_slot);
	lists_free(&k->lists);
	*k = (struct known){ *l, is_current, false };
	*l = NULL;
}

static void make_stale(struct mk_inst *i, struct mk_entity *e, bool)
{
	struct known *k = mk_entity_slot_peek(e, entity_slot);

	mk_entity_heed(i, e);
	if (k != NULL)
		k->is_current = false;
}

/* On the nodes that are told: on the account's worker, or for all keys on each. */
static void forgotten(struct mk_inst *i, struct mk_str key)
{
	struct mk_jid *account = NULL;

	if (key.n == 0 && mk_worker_here() == 0)
		owners_rescan();
	if (key.n == 0 || mk_jid_parse(key, &account) < 0)
		return;
	owners_add(account);
	if (mk_cluster_home(account) == MK_CLUSTER_HERE)
		owners_announce(i, account);
	mk_jid_unref(&account);
}

/* ---- contacts that change ------------------------------------------------------------------ */

static bool wants(struct mk_inst *i, const struct mk_jid *user)
{
	const struct lists *l;

	return memory_find(i, mk_entity_find(user), user, &l) && lists_need_contacts(l);
}

/* XEP-0016 2.2, rule 9. Invalidate at once, so that the next stanza is judged by the new roster. */
static void changed(struct mk_inst *i, const struct mk_jid *user, const struct mk_elem *)
{
	mk_cache_remove(i, CACHE, mk_jid_bare(user));
	if (mk_entity_find(user) != NULL)
		make_stale(i, mk_entity_find(user), true);
}

int memory_start(struct mk_inst *i)
{
	static const struct mk_roster_watch_svc watch = { sizeof watch, wants, changed };
	static const struct mk_table *const cached[] = { &blocking_table, NULL };
	static const struct mk_cache_spec cache = { .size = sizeof cache, .name = CACHE,
		.flags = MK_CACHE_KEEP_STALE | MK_CACHE_AT_HOME | MK_CACHE_HOME_WORKER |
			MK_CACHE_DURING_LOGIN,
		.max_bytes = 8 << 20, .max_entries = 4096,
		.max_age_ms = 60 * 1000, .free = cached_free, .tables = cached, .forgotten = forgotten,
		.entity_forgotten = make_stale };
	int r = mk_cache_add(i, &cache);

	if (r >= 0)
		r = removal_start(i);
	return r < 0 ? r : mk_service_offer(i, "roster-watch", 1, &watch);
}
