/*
 * blocking/owners.c - which accounts may have lists, without asking storage
 *
 * One bit for each hash of an account, shared by all threads. A bit is set by a scan of the table after
 * the start, and whenever lists are read or changed. No bit is cleared, so false positives occur.
 *
 * In a cluster, a change is told at once only to the account's home and default owner. The other nodes get
 * the changed accounts in batches, and use their bits only while storage is unavailable.
 */
#include <pthread.h>
#include <stdatomic.h>

#include <meerkat/buf.h>
#include <meerkat/cache.h>
#include <meerkat/cluster.h>
#include <meerkat/cursor.h>
#include <meerkat/hash.h>
#include <meerkat/reconcile.h>

#include "blocking.h"

#define BITS (1u << 22)
#define OWNERS      "owners"           /* message: bare addresses, a line each  */
#define BATCH_MS    60000              /* how long a batch collects changes     */
#define LOOK_MS     10000
#define BATCH_BYTES (1u << 20)         /* a batch of this size is sent early    */

static _Atomic uint64_t bits[BITS / 64];
static _Atomic bool was_scanned;       /* until then, any account may have lists */

static uint64_t bit_of(struct mk_str domain, struct mk_str user)
{
	return (mk_hash_str(domain) * 31 + mk_hash_str(user)) % BITS;
}

static void set(uint64_t bit) { atomic_fetch_or(&bits[bit / 64], UINT64_C(1) << bit % 64); }

void owners_add(const struct mk_jid *account)
{
	set(bit_of(mk_jid_domain(account), mk_jid_local(account)));
}

bool owners_may_have(const struct mk_jid *account)
{
	uint64_t bit = bit_of(mk_jid_domain(account), mk_jid_local(account));

	return !was_scanned || (atomic_load(&bits[bit / 64]) >> bit % 64 & 1) != 0;
}

/* ---- the scan ------------------------------------------------------------------------------ */

/* It names no table: memory.c hears of writes, without a message to every node. */
static struct mk_table_cache *cache;

static int scan(struct mk_inst *i, struct mk_store *st, const char *)
{
	struct mk_cursor rows = { .table = &blocking_table };

	MK_EACH_ROW(row, st, &rows)
		set(bit_of(mk_value_str(&row->v[0]), mk_value_str(&row->v[1])));
	if (rows.status == MK_STORE_OK) {
		was_scanned = true;
		mk_log(i, MK_DEBUG, "accounts with lists are known", NULL);
	}
	return mk_store_code(rows.status);
}

void owners_rescan(void) { mk_table_cache_refresh(cache, NULL, MK_STR_NONE); }

/* A node hears of every change at once only as the default owner: for accounts that are open nowhere. */
bool owners_exclude(const struct mk_jid *account)
{
	struct mk_jid *bare;
	bool is_default_owner;

	if (mk_table_cache_get(cache, MK_STR_NONE, NULL, NULL) < 0 || owners_may_have(account))
		return false;
	if (!mk_reconcile_is_active())
		return true;
	bare = mk_jid_to_bare(account);
	is_default_owner = mk_cluster_home(bare) == MK_CLUSTER_HERE && !mk_cluster_is_open(bare);
	mk_jid_unref(&bare);
	return is_default_owner;
}

/* ---- other nodes --------------------------------------------------------------------------- */

struct owners { pthread_mutex_t lock; struct mk_buf batch; mk_usec batch_due; };

static void send_if_due(struct mk_inst *i, struct mk_store *)
{
	struct owners *o = mk_inst_data(i);

	pthread_mutex_lock(&o->lock);
	if (o->batch.n >= BATCH_BYTES || (o->batch.n != 0 && mk_now_usec() >= o->batch_due)) {
		mk_cluster_tell(i, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg),
			.version = 1, .name = OWNERS, .node = MK_CLUSTER_ALL,
			.bytes = { o->batch.p, o->batch.n } });
		o->batch.n = 0;
	}
	pthread_mutex_unlock(&o->lock);
}

void owners_announce(struct mk_inst *i, const struct mk_jid *account)
{
	struct owners *o = mk_inst_data(i);
	struct mk_str bare = mk_jid_bare(account);

	if (!mk_reconcile_is_active())
		return;
	pthread_mutex_lock(&o->lock);
	if (o->batch.n == 0)
		o->batch_due = mk_now_usec() + BATCH_MS * INT64_C(1000);
	mk_buf_add(&o->batch, bare.p, bare.n);
	mk_buf_addc(&o->batch, '\n');
	pthread_mutex_unlock(&o->lock);
	send_if_due(i, NULL);
}

static void on_batch(struct mk_inst *, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	const char *line = m->bytes.p, *end = line + m->bytes.n, *next;

	for (; line < end && (next = memchr(line, '\n', (size_t)(end - line))) != NULL; line = next + 1) {
		struct mk_jid *account = NULL;

		if (mk_jid_parse((struct mk_str){ line, (size_t)(next - line) }, &account) == 0)
			owners_add(account);
		mk_jid_unref(&account);
	}
	if (q != NULL)
		mk_cluster_answer(&q, 0, MK_STR_NONE);
}

/* This node may be the default owner of other accounts now, and a lost node may not have sent its batch. */
static void on_node(struct mk_inst *, enum mk_cluster_event what, int)
{
	if (what == MK_CLUSTER_MOVED && mk_worker_here() == 0)
		owners_rescan();
}

int owners_start(struct mk_inst *i)
{
	static const struct mk_table_cache_spec spec = { .size = sizeof spec, .flags = MK_TABLE_CACHE_LAZY,
		.name = OWNERS, .load = scan };
	struct owners *o = mk_alloc(sizeof *o);
	int r = mk_table_cache_add(i, &spec, &cache);

	pthread_mutex_init(&o->lock, NULL);
	mk_inst_set_data(i, o);
	owners_rescan();
	if (r < 0 || !mk_reconcile_is_active())
		return r;
	r = mk_cluster_handle(i, OWNERS, 1, on_batch);
	if (r >= 0)
		r = mk_cluster_watch(i, on_node);
	return r < 0 ? r : mk_every(i, LOOK_MS, send_if_due);
}

void owners_stop(struct mk_inst *i)
{
	struct owners *o = mk_inst_data(i);

	pthread_mutex_destroy(&o->lock);
	mk_buf_free(&o->batch);
	mk_free(o);
}
