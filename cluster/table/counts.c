/*
 * table/counts.c - see counts.h
 */
#include "cluster/table/counts.h"

#include "base/assert.h"
#include "base/ban.h"

struct counter { struct mk_map_node node; uint32_t n; };

static struct counter *find(const struct mk_shard *s, uint64_t account)
{
	struct mk_map_node *n = mk_shard_find(s, account);

	return n != NULL ? MK_CONTAINER(n, struct counter, node) : NULL;
}

void mk_counts_increment(struct mk_counts *t, uint64_t account)
{
	struct mk_shard *s = &t->shard[mk_shard_index(account)];
	struct counter *c;

	pthread_mutex_lock(&s->lock);
	c = find(s, account);
	if (c == NULL) {
		c = mk_alloc(sizeof *c);
		mk_shard_insert(s, &c->node, account);
	}
	c->n++;
	pthread_mutex_unlock(&s->lock);
}

void mk_counts_decrement(struct mk_counts *t, uint64_t account)
{
	struct mk_shard *s = &t->shard[mk_shard_index(account)];
	struct counter *c;

	pthread_mutex_lock(&s->lock);
	c = find(s, account);
	mk_assert(c != NULL);
	if (--c->n == 0) {
		mk_shard_remove(s, &c->node);
		mk_free(c);
	}
	pthread_mutex_unlock(&s->lock);
}

bool mk_counts_has(struct mk_counts *t, uint64_t account)
{
	struct mk_shard *s = &t->shard[mk_shard_index(account)];
	bool has;

	if (atomic_load(&s->count) == 0)
		return false;
	pthread_mutex_lock(&s->lock);
	has = find(s, account) != NULL;
	pthread_mutex_unlock(&s->lock);
	return has;
}

struct search { bool (*fn)(uint64_t account); bool is_found; };

static bool is_not_found(struct mk_map_node *n, void *search)
{
	struct search *x = search;

	x->is_found = x->fn(n->hash);
	return !x->is_found;
}

bool mk_counts_any(struct mk_counts *t, bool (*fn)(uint64_t account))
{
	struct search x = { fn, false };

	for (struct mk_shard *s = t->shard; s < t->shard + MK_SHARDS && !x.is_found; s++) {
		pthread_mutex_lock(&s->lock);
		mk_map_each(&s->map, is_not_found, &x);
		pthread_mutex_unlock(&s->lock);
	}
	return x.is_found;
}
