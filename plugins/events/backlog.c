/*
 * events/backlog.c - what is remembered about the events that one system has declined
 */
#include "backlog.h"

#include <stdio.h>

#include "round.h"

/* Each turn reads past the postponed events, so they are few. */
#define POSTPONED_MAX   1000
#define POSTPONED_BYTES (8 << 20)

void backlogs_init(struct backlogs *all)
{
	pthread_mutex_init(&all->lock, NULL);
}

void backlogs_fini(struct backlogs *all)
{
	for (struct backlog *b; (b = all->first) != NULL; ) {
		all->first = b->next;
		MK_MAP_EACH(n, &b->postponed)
			mk_free(MK_CONTAINER(n, struct postponed, item.node));
		mk_map_fini(&b->postponed);
		rounds_drop_all(&b->domains);
		mk_free(b->probe.domain);
		mk_free(b->sweep.at.domain);
		mk_free(b->plugin);
		mk_free(b->fault);
		mk_free(b->table);
		mk_free(b);
	}
	pthread_mutex_destroy(&all->lock);
}

struct backlog *backlog_of(struct backlogs *all, const char *table)
{
	pthread_mutex_lock(&all->lock);
	struct backlog *b = all->first;

	while (b != NULL && strcmp(b->table, table) != 0)
		b = b->next;
	if (b == NULL) {
		b = mk_alloc(sizeof *b);
		b->table = mk_strdup(table);
		b->next = all->first;
		all->first = b;
	}
	pthread_mutex_unlock(&all->lock);
	return b;
}

struct postponed *postponed_find(const struct backlog *b, const char *id)
{
	return MK_MAP_GET(&b->postponed, mk_strz(id), struct postponed, item);
}

void postponed_remove(struct backlog *b, struct postponed *p)
{
	b->postponed_bytes -= p->bytes;
	mk_map_remove(&b->postponed, &p->item.node);
	mk_free(p);
}

struct purge { struct backlog *backlog; int64_t oldest_id; };

/* Entries stay behind if their rows were erased with an account, or told by another node. */
static bool purge_one(struct mk_map_node *n, void *arg)
{
	const struct purge *x = arg;
	struct postponed *p = MK_CONTAINER(n, struct postponed, item.node);

	if (p->uid < x->oldest_id)
		postponed_remove(x->backlog, p);
	return true;
}

bool postponed_is_full(const struct backlog *b)
{
	return b->postponed.count >= POSTPONED_MAX || b->postponed_bytes >= POSTPONED_BYTES;
}

struct postponed *postponed_add(struct backlog *b, const char *id, int64_t uid, size_t bytes,
	int64_t oldest_id)
{
	if (postponed_is_full(b))
		mk_map_each(&b->postponed, purge_one, &(struct purge){ b, oldest_id });
	if (postponed_is_full(b))
		return NULL;
	struct postponed *p = mk_alloc(sizeof *p);

	snprintf(p->id, sizeof p->id, "%s", id);
	p->uid = uid;
	p->bytes = bytes;
	b->postponed_bytes += bytes;
	mk_map_add(&b->postponed, &p->item, mk_strz(p->id));
	return p;
}
