/*
 * quarantine/poison.c - keeps handlers away from messages that have crashed a node
 */
#include "quarantine/poison.h"

#include <meerkat/cache.h>
#include <meerkat/retention.h>
#include <meerkat/table_home.h>

#include <endian.h>
#include <pthread.h>
#include <stdio.h>

#include "base/cluster_ops.h"
#include "session/delivered.h"
#include "session/event.h"
#include "quarantine/quarantine.h"
#include "store/store.h"
#include "base/ban.h"

#define POISON_MAX 256
#define KEEP_MS (7 * INT64_C(86400000))
#define CACHE "poison"

enum { SCOPE, MESSAGE, CRASHED, PLUGIN };
static const struct mk_column columns[] = {
	[SCOPE] = { "scope", MK_TEXT, MK_COL_PARTITION },      /* always "*" */
	[MESSAGE] = { "fingerprint", MK_INT, MK_COL_SORT },
	[CRASHED] = { "crashed", MK_INT, 0 },                  /* ms since 1970 */
	[PLUGIN] = { "plugin", MK_TEXT, 0 },
	{ NULL, 0, 0 }
};
const struct mk_table mk_poison_table = { .size = sizeof mk_poison_table, .version = 1,
	.name = "quarantine_crash", .columns = columns, .needs = MK_NEEDS(0), .traits = MK_HOME_REGION,
	.addresses = MK_ADDRESSES({ "plugin", MK_ADDRESS_NONE, NULL }) };

static struct poison {
	uint64_t message;
	int64_t time_ms;
	char plugin[MK_CRASH_PLUGIN];
	bool is_stored;
} known[POISON_MAX];
static unsigned known_n;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

/* ---- the list; under the lock -------------------------------------------------------------- */

static struct poison *find(uint64_t message)
{
	for (struct poison *p = known; p < known + known_n; p++)
		if (p->message == message)
			return p;
	return NULL;
}

/* A full list forgets its oldest entry. */
static struct poison *insert(uint64_t message, int64_t time_ms, struct mk_str plugin)
{
	struct poison *p = find(message);

	if (p == NULL && known_n < POISON_MAX)
		p = &known[known_n++];
	if (p == NULL) {
		p = known;
		for (unsigned k = 1; k < known_n; k++)
			p = known[k].time_ms < p->time_ms ? &known[k] : p;
	}
	*p = (struct poison){ .message = message, .time_ms = time_ms };
	snprintf(p->plugin, sizeof p->plugin, "%.*s", (int)plugin.n, plugin.p);
	return p;
}

static enum mk_verdict gate(struct mk_event *e);

static void unlock_changed(void)
{
	atomic_store(&mk_event_gate, known_n != 0 ? gate : NULL);
	pthread_mutex_unlock(&lock);
}

/* ---- messages ------------------------------------------------------------------------------ */

static enum mk_verdict gate(struct mk_event *e)
{
	struct mk_stanza *s = e->ev.stanza;
	const uint64_t message = mk_message_fingerprint(s);
	struct poison found = { 0 };
	const struct poison *p;

	pthread_mutex_lock(&lock);
	if ((p = find(message)) != NULL)
		found = *p;
	pthread_mutex_unlock(&lock);
	if (found.message == 0 || mk_retention_ms() - found.time_ms > KEEP_MS)
		return MK_NEXT;
	/* Nothing is acknowledged yet, so the sender can be told instead. A retry goes back. */
	if (e->hook == MK_HOOK_stanza_in && !mk_ev_is_replay(&e->ev)) {
		mk_log(NULL, MK_WARN, "a message that has crashed the server is refused",
			"plugin=%s from=%s to=%s", found.plugin, mk_jid_full(e->ev.from),
			mk_jid_full(e->ev.to));
		return mk_ev_refuse(&e->ev, MK_ERR_NOT_ACCEPTABLE, "The server can't process this message.");
	}
	if (e->hook != MK_HOOK_message_accepted)
		mk_quarantine_add_poison(s, e->ev.to, e->hook, found.plugin);
	if (e->hook == MK_HOOK_stanza_out)
		mk_delivered_undo(e->ev.session, s);
	/* MK_DROP would mark its journal record as finished before the quarantine has it. */
	return MK_DONE;
}

/* ---- the table ----------------------------------------------------------------------------- */

static bool copy_unstored(struct poison *out)
{
	bool is_found = false;

	pthread_mutex_lock(&lock);
	for (unsigned k = 0; k < known_n && !is_found; k++) {
		*out = known[k];
		is_found = !out->is_stored;
	}
	pthread_mutex_unlock(&lock);
	return is_found;
}

static int store_new(struct mk_store *st)
{
	struct poison copy, *p;

	while (copy_unstored(&copy)) {
		const struct mk_value row[] = { mk_textz("*"), mk_int((int64_t)copy.message),
			mk_int(copy.time_ms), mk_textz(copy.plugin) };

		if (mk_put(st, &mk_poison_table, row, MK_ANY) != MK_STORE_OK)
			return -MK_EAGAIN;
		pthread_mutex_lock(&lock);
		if ((p = find(copy.message)) != NULL)
			p->is_stored = true;
		pthread_mutex_unlock(&lock);
	}
	return 0;
}

static bool has_expired(const struct mk_row *r) { return mk_retention_ms() - r->v[CRASHED].as.i > KEEP_MS; }

static int synchronize(struct mk_inst *, struct mk_store *st, const char *)
{
	const struct mk_range all = { .size = sizeof all, .limit = 10000 };
	const struct mk_value scope = mk_textz("*");
	int stored = store_new(st);
	struct mk_rows rows;

	if (mk_query(st, &mk_poison_table, &scope, &all, &rows) != MK_STORE_OK)
		return -MK_EAGAIN;
	pthread_mutex_lock(&lock);
	for (unsigned k = known_n; k-- > 0; )
		if (known[k].is_stored)
			known[k] = known[--known_n];
	for (uint32_t k = 0; k < rows.n; k++) {
		const struct mk_value *v = rows.row[k].v;
		const uint64_t message = (uint64_t)v[MESSAGE].as.i;

		if (!has_expired(&rows.row[k]) && find(message) == NULL)
			insert(message, v[CRASHED].as.i, mk_value_str(&v[PLUGIN]))->is_stored = true;
	}
	unlock_changed();
	for (uint32_t k = 0; k < rows.n; k++)
		if (has_expired(&rows.row[k]))
			mk_delete(st, &mk_poison_table, rows.row[k].v);
	return stored;
}

static struct mk_table_cache *cache;

void mk_poison_add(uint64_t message, struct mk_str plugin)
{
	pthread_mutex_lock(&lock);
	insert(message, mk_wall_ms(), plugin);
	unlock_changed();
	mk_table_cache_refresh(cache, NULL, MK_STR_NONE);
}

static void forget(uint64_t message)
{
	struct poison *p;

	pthread_mutex_lock(&lock);
	if ((p = find(message)) != NULL)
		*p = known[--known_n];
	unlock_changed();
}

int mk_poison_remove(struct mk_store *st, uint64_t message)
{
	const struct mk_value key[] = { mk_textz("*"), mk_int((int64_t)message) };
	enum mk_store_status s = mk_delete(st, &mk_poison_table, key);
	const uint64_t bytes = htole64(message);

	if (s != MK_STORE_OK && s != MK_STORE_NOTFOUND)
		return -MK_EAGAIN;
	forget(message);
	if (mk_cluster != NULL)
		mk_cluster_forget(NULL, CACHE, (struct mk_str){ (const char *)&bytes, sizeof bytes });
	return 0;
}

/* Without a key: a node has come up, perhaps after a crash of which this one has not heard. */
static void on_invalidation(struct mk_inst *, struct mk_str key)
{
	uint64_t bytes;

	if (key.n == sizeof bytes) {
		memcpy(&bytes, key.p, sizeof bytes);
		forget(le64toh(bytes));
	}
	if (mk_self->index == 0)
		mk_table_cache_refresh(cache, NULL, MK_STR_NONE);
}

static void add_own(const struct mk_crash *c)
{
	pthread_mutex_lock(&lock);
	insert(c->message, c->time_ms, mk_strz(c->plugin));
	unlock_changed();
}

void mk_poison_start(void)
{
	static const struct mk_table *const tables[] = { &mk_poison_table, NULL };
	static const struct mk_table_cache_spec spec = { .size = sizeof spec, .flags = MK_TABLE_CACHE_LAZY,
		.name = "crashes", .tables = tables, .load = synchronize };
	struct mk_store *st = mk_store_new();

	mk_crashes_each_new(add_own);
	if (mk_table_cache_add(NULL, &spec, &cache) == 0 &&
	    mk_table_cache_refresh(cache, st, MK_STR_NONE) == 0)
		mk_crashes_saved();
	mk_store_free(&st);
	if (mk_cluster != NULL)
		mk_cluster_cache(NULL, CACHE, on_invalidation);
}
