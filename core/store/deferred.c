/*
 * store/deferred.c - see deferred.h
 *
 * A partition is identified by a hash alone. Two with the same hash are written together, which does no
 * harm. Tables count by name, because a new version of a plugin brings a new declaration.
 */
#include "store/deferred.h"

#include <meerkat/map.h>
#include <stdlib.h>

#include "xml/pin.h"
#include "base/ban.h"

#define TABLES_MAX 16                  /* rows of further tables are not deferred */
/* So many rows fill pages by themselves. More would only make one transaction long. */
#define PARTITION_ROWS 256

struct partition {
	/* under the lock */
	struct mk_map_node by_hash;
	struct mk_list wanted;         /* linked while a reader waits and it is not taken */
	uint64_t serial;               /* a later one with the same hash has another */
	bool is_taken;
	/* of the thread that writes */
	uint32_t columns;              /* of its key                            */
	uint32_t n;                    /* of rows                               */
	struct mk_list node;           /* in waiting, swept or taken            */
	struct mk_list rows;           /* oldest first; empty once it is taken  */
};

struct mk_deferred {
	/* Names, in the memory of their plugins. They are only added. */
	_Atomic(const char *) tables[TABLES_MAX];
	pthread_mutex_t lock;
	struct mk_map partitions;
	struct mk_list wanted;
	uint64_t serial;
	/* of the thread that writes */
	struct mk_list waiting, swept, taken;
};

static bool always_equal(const struct mk_map_node *, const void *, size_t)
{
	return true;
}

struct mk_deferred *mk_deferred_new(void)
{
	struct mk_deferred *d = mk_alloc(sizeof *d);

	pthread_mutex_init(&d->lock, NULL);
	mk_map_init(&d->partitions, always_equal);
	mk_list_init(&d->wanted);
	mk_list_init(&d->waiting);
	mk_list_init(&d->swept);
	mk_list_init(&d->taken);
	return d;
}

void mk_deferred_free(struct mk_deferred **d)
{
	if (*d == NULL)
		return;
	mk_map_fini(&(*d)->partitions);
	pthread_mutex_destroy(&(*d)->lock);
	mk_free(*d);
	*d = NULL;
}

/* ---- finding partitions ---------------------------------------------------------------------- */

/* The index of t's name, or of the first free entry, or TABLES_MAX. */
static unsigned table_index(const struct mk_deferred *d, const struct mk_table *t)
{
	const char *name;
	unsigned k = 0;

	while (k < TABLES_MAX && (name = d->tables[k]) != NULL && name != t->name &&
	       strcmp(name, t->name) != 0)
		k++;
	return k;
}

bool mk_deferred_has_table(const struct mk_deferred *d, const struct mk_table *t)
{
	unsigned k = table_index(d, t);
	const char *name = k < TABLES_MAX ? d->tables[k] : NULL;

	/* Another table may have taken the free entry meanwhile. */
	return name != NULL && (name == t->name || strcmp(name, t->name) == 0);
}

static uint64_t partition_hash(unsigned table, const struct mk_value *key, uint32_t columns)
{
	uint64_t h = mk_fnv64_step(MK_FNV64_INIT, table);

	for (uint32_t k = 0; k < columns; k++)
		h = mk_fnv64_step(h, key[k].type == MK_INT ? mk_hash_bytes(&key[k].as.i, sizeof key[k].as.i)
			: mk_hash_str(mk_value_str(&key[k])));
	return h;
}

/* Under the lock. */
static struct partition *find(const struct mk_deferred *d, uint64_t hash)
{
	struct mk_map_node *n = d->partitions.count != 0 ? mk_map_find(&d->partitions, hash, NULL, 0) : NULL;

	return n != NULL ? MK_CONTAINER(n, struct partition, by_hash) : NULL;
}

/* ---- adding and taking rows, under the lock -------------------------------------------------- */

static struct partition *partition_new(struct mk_deferred *d, uint64_t hash, uint32_t columns)
{
	struct partition *p = mk_alloc(sizeof *p);

	p->serial = ++d->serial;
	p->columns = columns;
	mk_list_init(&p->rows);
	mk_list_push(&d->waiting, &p->node);
	mk_map_insert(&d->partitions, &p->by_hash, hash);
	return p;
}

/* Returns the number of rows. */
static unsigned take(struct mk_deferred *d, struct partition *p, struct mk_append_batch *batch)
{
	unsigned before = batch->n;
	struct mk_list *node;

	while ((node = mk_list_pop(&p->rows)) != NULL)
		mk_append_batch_add(batch, MK_CONTAINER(node, struct mk_append_row, node));
	if (mk_list_linked(&p->wanted))
		mk_list_remove(&p->wanted);
	mk_list_remove(&p->node);
	mk_list_push(&d->taken, &p->node);
	p->is_taken = true;
	return batch->n - before;
}

/* False: the row has to go into the batch. */
static bool defer(struct mk_deferred *d, struct mk_append_row *row, struct mk_append_batch *batch)
{
	unsigned table = table_index(d, row->table);
	bool may_wait = row->replay != MK_REPLAY_NONE;

	if (table == TABLES_MAX || (!may_wait && (d->tables[table] == NULL || d->partitions.count == 0)))
		return false;
	if (d->tables[table] == NULL)
		d->tables[table] = row->table->name;

	uint32_t columns = mk_table_find(row->table)->parts;
	uint64_t hash = partition_hash(table, row->v, columns);
	struct partition *p = find(d, hash);

	if (p != NULL && p->n >= PARTITION_ROWS)
		may_wait = false;
	if (p != NULL && !p->is_taken && !may_wait)
		take(d, p, batch);
	if (!may_wait || (p != NULL && p->is_taken))
		return false;
	if (p == NULL)
		p = partition_new(d, hash, columns);
	mk_list_push(&p->rows, &row->node);
	p->n++;
	return true;
}

void mk_deferred_add(struct mk_deferred *d, struct mk_append_row *const *rows, unsigned n,
	struct mk_append_batch *batch)
{
	for (unsigned k = 0; k < n; k++) {
		struct mk_append_row *row = rows[k];

		pthread_mutex_lock(&d->lock);
		bool is_deferred = defer(d, row, batch);
		pthread_mutex_unlock(&d->lock);
		row->was_deferred = is_deferred;
		if (!is_deferred)
			mk_append_batch_add(batch, row);
		else if (mk_append_pin_is_weak(row))
			mk_pin_weaken(row->pin, row->replay == MK_REPLAY_RECIPIENT);
	}
}

void mk_deferred_take_wanted(struct mk_deferred *d, struct mk_append_batch *batch)
{
	pthread_mutex_lock(&d->lock);
	while (!mk_list_empty(&d->wanted))
		take(d, MK_CONTAINER(mk_list_first(&d->wanted), struct partition, wanted), batch);
	pthread_mutex_unlock(&d->lock);
}

void mk_deferred_take_swept(struct mk_deferred *d, unsigned n, struct mk_append_batch *batch)
{
	pthread_mutex_lock(&d->lock);
	for (unsigned taken = 0; taken < n && !mk_list_empty(&d->swept);)
		taken += take(d, MK_CONTAINER(mk_list_first(&d->swept), struct partition, node), batch);
	pthread_mutex_unlock(&d->lock);
}

void mk_deferred_written(struct mk_deferred *d)
{
	struct mk_list *node;

	pthread_mutex_lock(&d->lock);
	while ((node = mk_list_pop(&d->taken)) != NULL) {
		struct partition *p = MK_CONTAINER(node, struct partition, node);

		mk_map_remove(&d->partitions, &p->by_hash);
		mk_free(p);
	}
	pthread_mutex_unlock(&d->lock);
}

/* ---- sweeps ---------------------------------------------------------------------------------- */

static int value_order(const struct mk_value *a, const struct mk_value *b)
{
	if (a->type == MK_INT)
		return (a->as.i > b->as.i) - (a->as.i < b->as.i);

	size_t a_n = a->as.b.n, b_n = b->as.b.n;
	int order = memcmp(a->as.b.p, b->as.b.p, a_n < b_n ? a_n : b_n);

	return order != 0 ? order : (a_n > b_n) - (a_n < b_n);
}

static int partition_order(const void *pa, const void *pb)
{
	const struct partition *p = *(struct partition *const *)pa, *q = *(struct partition *const *)pb;
	const struct mk_append_row *a = MK_CONTAINER(p->rows.next, struct mk_append_row, node),
		*b = MK_CONTAINER(q->rows.next, struct mk_append_row, node);
	int order = a->table == b->table ? 0 : strcmp(a->table->name, b->table->name);

	for (uint32_t k = 0; order == 0 && k < p->columns; k++)
		order = value_order(&a->v[k], &b->v[k]);
	return order;
}

/* Small partitions share pages. In this order, such a page is written by one batch of the sweep only. */
void mk_deferred_begin_sweep(struct mk_deferred *d)
{
	struct partition **sorted = mk_alloc(d->partitions.count * sizeof *sorted + 1);
	struct mk_list *node;
	size_t n = 0;

	while ((node = mk_list_pop(&d->waiting)) != NULL)
		sorted[n++] = MK_CONTAINER(node, struct partition, node);
	qsort(sorted, n, sizeof *sorted, partition_order);
	for (size_t k = 0; k < n; k++)
		mk_list_push(&d->swept, &sorted[k]->node);
	mk_free(sorted);
}

bool mk_deferred_is_sweeping(const struct mk_deferred *d) { return !mk_list_empty(&d->swept); }

bool mk_deferred_has_waiting(const struct mk_deferred *d) { return !mk_list_empty(&d->waiting); }

/* ---- readers --------------------------------------------------------------------------------- */

bool mk_deferred_want(struct mk_deferred *d, const struct mk_table_info *i, const struct mk_value *key,
	struct mk_deferred_wait *out)
{
	uint64_t hash = partition_hash(table_index(d, i->table), key, i->parts);

	pthread_mutex_lock(&d->lock);
	struct partition *p = find(d, hash);
	if (p != NULL) {
		*out = (struct mk_deferred_wait){ hash, p->serial };
		if (!p->is_taken && !mk_list_linked(&p->wanted))
			mk_list_push(&d->wanted, &p->wanted);
	}
	pthread_mutex_unlock(&d->lock);
	return p != NULL;
}

bool mk_deferred_is_written(struct mk_deferred *d, const struct mk_deferred_wait *w)
{
	pthread_mutex_lock(&d->lock);
	const struct partition *p = find(d, w->hash);
	bool is_written = p == NULL || p->serial != w->serial;
	pthread_mutex_unlock(&d->lock);
	return is_written;
}
