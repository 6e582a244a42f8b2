/*
 * store/postponed.c - sets aside the appended rows of unavailable partitions (postponed.h)
 *
 * The answer about a partition holds until all postponed rows are examined again. So a new row can't
 * overtake those that have waited for its partition.
 */
#include "store/postponed.h"

#include <meerkat/array.h>

#include "base/log.h"
#include "base/ban.h"

#define RETRY_USEC (2 * INT64_C(1000000))
#define PROBES_MAX 1000                /* in one call of the backend            */
#define RETURN_MAX 10000               /* rows that go back into one batch      */

struct partition { struct mk_map_item item; uint64_t hash; bool is_unavailable; unsigned rows; };

/* The partitions that lack postponed rows, of all backends. */
static struct {
	pthread_mutex_t lock;
	struct mk_map map;
	_Atomic bool has_any;
} incomplete = { .lock = PTHREAD_MUTEX_INITIALIZER };

struct probes {
	struct mk_store *st;
	struct mk_store_backend *backend;
	const struct mk_table **related;       /* with covers_owners            */
	unsigned related_n;
	bool has_failed;
	uint32_t n;
	struct mk_partition_probe v[PROBES_MAX];
	struct partition *of[PROBES_MAX];
};

void mk_backend_probe_partitions(const void *conf, mk_partition_probe_fn *fn)
{
	for (unsigned k = 0; k < mk_store_backend_count(); k++)
		if (mk_store_backend_at(k)->conf == conf)
			mk_store_backend_at(k)->probe = fn;
}

static uint64_t hash_of(const struct mk_table_info *i, const struct mk_value *key)
{
	uint64_t hash = mk_hash_str(mk_strz(i->table->name));

	for (uint32_t k = 0; k < i->parts; k++)
		hash = mk_fnv64_step(hash,
			key[k].type == MK_INT ? (uint64_t)key[k].as.i : mk_hash_str(mk_value_str(&key[k])));
	return hash;
}

static struct partition *find(const struct mk_map *m, uint64_t hash)
{
	const struct mk_str key = { (const char *)&hash, sizeof hash };

	return MK_MAP_GET(m, key, struct partition, item);
}

static void insert(struct mk_map *m, struct partition *x, uint64_t hash)
{
	*x = (struct partition){ .hash = hash };
	mk_map_add(m, &x->item, (struct mk_str){ (const char *)&x->hash, sizeof hash });
}

/* ---- what readers see ---------------------------------------------------------------------- */

static void count_row(const struct mk_append_row *row, bool is_added)
{
	uint64_t hash = hash_of(mk_table_find(row->table), row->v);

	pthread_mutex_lock(&incomplete.lock);
	struct partition *x = find(&incomplete.map, hash);
	if (x == NULL)
		insert(&incomplete.map, x = mk_alloc(sizeof *x), hash);
	if (is_added) {
		x->rows++;
	} else if (--x->rows == 0) {
		mk_map_remove(&incomplete.map, &x->item.node);
		mk_free(x);
	}
	incomplete.has_any = incomplete.map.count != 0;
	pthread_mutex_unlock(&incomplete.lock);
}

void mk_postponed_release(const struct mk_append_batch *rows)
{
	for (unsigned k = 0; k < rows->n && incomplete.has_any; k++)
		if (rows->rows[k]->was_postponed)
			count_row(rows->rows[k], false);
}

bool mk_postponed_affects(const struct mk_table_info *i, const struct mk_value *const *keys, uint32_t n)
{
	bool is_found = false;

	if (!incomplete.has_any)
		return false;
	pthread_mutex_lock(&incomplete.lock);
	for (uint32_t k = 0; k < n && !is_found; k++)
		is_found = find(&incomplete.map, hash_of(i, keys[k])) != NULL;
	pthread_mutex_unlock(&incomplete.lock);
	return is_found;
}

/* ---- asking the backend -------------------------------------------------------------------- */

static void send_probes(struct probes *q)
{
	if (q->n != 0 && !q->has_failed) {
		mk_usec began;
		struct mk_backend_conn *c = mk_store_enter(q->st, q->backend, &began);

		q->has_failed = c == NULL || mk_store_leave(q->st, q->backend, MK_OP_GET, began,
			q->backend->probe(c, q->v, q->n)) != MK_STORE_OK;
	}
	for (uint32_t k = 0; k < q->n; k++)
		q->of[k]->is_unavailable = q->v[k].is_unavailable;
	q->n = 0;
}

/* A partition that is new gets a probe in q. */
static struct partition *partition_of(struct mk_postponed *p, struct probes *q, const struct mk_table *t,
	const struct mk_value *key)
{
	const struct mk_table_info *i = mk_table_find(t);
	uint64_t hash = hash_of(i, key);
	struct partition *x = find(&p->partitions, hash);

	if (x != NULL)
		return x;
	if (p->arena == NULL)
		p->arena = mk_arena_new();
	x = q->of[q->n] = mk_arena_alloc(p->arena, sizeof *x);
	insert(&p->partitions, x, hash);
	q->v[q->n++] = (struct mk_partition_probe){ t, mk_values_copy(p->arena, key, i->keys), false };
	if (q->n == PROBES_MAX)
		send_probes(q);
	return x;
}

/* The keys of all such tables are domain, owner and id. */
static bool has_messages(const struct mk_table_info *i)
{
	return (i->table->flags & MK_TABLE_OWNED) && (i->table->flags & MK_TABLE_TIME) && i->keys == 3;
}

static void add_related(void *arg, const struct mk_table_info *i)
{
	struct probes *q = arg;

	if (i->backend != q->backend || !has_messages(i))
		return;
	MK_PUSH(q->related, q->related_n) = i->table;
}

static bool is_unavailable(struct mk_postponed *p, struct probes *q, const struct mk_table_info *i,
	const struct mk_value *key)
{
	for (unsigned k = 0; k < q->related_n && has_messages(i); k++)
		if (partition_of(p, q, q->related[k], key)->is_unavailable)
			return true;
	return partition_of(p, q, i->table, key)->is_unavailable;
}

/* The result holds only if q gets no probe by this call. */
static bool must_wait(struct mk_postponed *p, struct probes *q, const struct mk_append_row *row)
{
	const struct mk_table_link *link = mk_table_link(row->table);
	const struct mk_table_info *i = mk_table_find(row->table);
	struct mk_value key[MK_COLUMNS_MAX];

	/* The values of a late row may be unusable; the writer skips it then. */
	if (!mk_values_ok(row->table, row->v, 0, i->keys))
		return false;
	return is_unavailable(p, q, i, row->v) ||
		(link != NULL && link->key(row->v, key) && is_unavailable(p, q, i, key));
}

static void forget_answers(struct mk_postponed *p)
{
	mk_map_fini(&p->partitions);
	if (p->arena != NULL)
		mk_arena_free(&p->arena);
}

/* ---- moving the rows ----------------------------------------------------------------------- */

static void take_back(struct mk_postponed *p, struct probes *q, struct mk_append_batch *out)
{
	unsigned kept = 0;

	for (unsigned k = 0; k < p->rows.n; k++) {
		struct mk_append_row *row = p->rows.rows[k];

		if (out->n == RETURN_MAX) {
			partition_of(p, q, row->table, row->v)->is_unavailable = true;
			p->due = 0;
		}
		if (must_wait(p, q, row)) {
			p->rows.rows[kept++] = row;
		} else {
			p->bytes -= row->bytes;
			mk_append_batch_add(out, row);
		}
	}
	p->rows.n = kept;
}

static void postpone(struct mk_postponed *p, struct mk_append_row *row)
{
	if (!row->was_postponed)
		count_row(row, true);
	row->was_postponed = row->is_overdue = true;
	p->bytes += row->bytes;
	mk_append_batch_add(&p->rows, row);
}

unsigned mk_postponed_exchange(struct mk_postponed *p, struct mk_store *st, struct mk_store_backend *b,
	struct mk_append_batch *batch)
{
	bool is_due = mk_now_usec() >= p->due, had_rows = p->rows.n != 0;
	struct probes *q = mk_alloc(sizeof *q);
	struct mk_append_batch next = { 0 };

	q->st = st;
	q->backend = b;
	if (p->covers_owners)
		mk_tables_each(add_related, q);
	if (is_due)
		forget_answers(p);
	for (unsigned k = 0; is_due && k < p->rows.n; k++)
		must_wait(p, q, p->rows.rows[k]);
	for (unsigned k = 0; k < batch->n; k++)
		must_wait(p, q, batch->rows[k]);
	send_probes(q);
	if (is_due)
		p->due = mk_now_usec() + RETRY_USEC;
	/* In a whole outage all rows stay where they are. */
	if (is_due && !q->has_failed)
		take_back(p, q, &next);
	unsigned returned = next.n;
	for (unsigned k = 0; k < batch->n; k++)
		if (!q->has_failed && must_wait(p, q, batch->rows[k]))
			postpone(p, batch->rows[k]);
		else
			mk_append_batch_add(&next, batch->rows[k]);
	mk_free(batch->rows);
	*batch = next;
	if (!had_rows && p->rows.n != 0)
		mk_log(b->inst, MK_ERROR, "a part of a storage backend is unavailable; its rows wait, and "
			"others are written", "backend=%s table=%s", b->name, p->rows.rows[0]->table->name);
	else if (had_rows && p->rows.n == 0)
		mk_log(b->inst, MK_NOTICE, "the missing part of a storage backend is back", "backend=%s",
			b->name);
	if (p->rows.n == 0)
		mk_postponed_fini(p);
	mk_free(q->related);
	mk_free(q);
	return returned;
}

void mk_postponed_fini(struct mk_postponed *p)
{
	forget_answers(p);
	mk_free(p->rows.rows);
	*p = (struct mk_postponed){ 0 };
}
