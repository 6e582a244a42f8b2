/*
 * table/activity.c - see activity.h
 *
 * There is no timer: each use of a shard removes a few of its expired entries.
 */
#include "cluster/table/activity.h"

#include "cluster/table/shard.h"
#include "base/ban.h"

#define EXPIRE_AT_ONCE 4               /* more than a call can add, but too few to delay it */

struct entry {
	struct mk_map_node node;
	struct mk_list by_use;
	mk_usec used, last;
};
static struct shard {
	struct mk_shard table;
	struct mk_list by_use;         /* oldest first */
} shards[MK_SHARDS] = { [0 ... MK_SHARDS - 1] = { .table = MK_SHARD_INIT } };

static void expire(struct shard *s, mk_usec now)
{
	for (int k = 0; k < EXPIRE_AT_ONCE && !mk_list_empty(&s->by_use); k++) {
		struct entry *e = MK_CONTAINER(mk_list_first(&s->by_use), struct entry, by_use);

		if (now - e->used <= MK_ACTIVITY_USEC)
			return;
		mk_list_pop(&s->by_use);
		mk_shard_remove(&s->table, &e->node);
		mk_free(e);
	}
}

enum action { READ, WATCH, RECORD, RECORD_IF_WATCHED };

static mk_usec use(uint64_t account, enum action action)
{
	struct shard *s = &shards[mk_shard_index(account)];
	const bool creates = action == WATCH || action == RECORD;
	struct mk_map_node *n;
	struct entry *e;
	mk_usec now, last;

	if (!creates && atomic_load(&s->table.count) == 0)
		return 0;
	pthread_mutex_lock(&s->table.lock);
	now = mk_now_usec();
	if (s->by_use.next == NULL)
		mk_list_init(&s->by_use);
	expire(s, now);
	n = mk_shard_find(&s->table, account);
	e = n != NULL ? MK_CONTAINER(n, struct entry, node) : NULL;
	if (creates) {
		if (e == NULL) {
			e = mk_alloc(sizeof *e);
			mk_shard_insert(&s->table, &e->node, account);
		}
		e->used = now;
		mk_list_remove(&e->by_use);
		mk_list_push(&s->by_use, &e->by_use);
	}
	/* Stanzas for an open account don't extend the watch, or a busy account would be watched for ever. */
	if (e != NULL && (action == RECORD || action == RECORD_IF_WATCHED))
		e->last = now;
	last = e != NULL && now - e->last <= MK_ACTIVITY_USEC ? e->last : 0;
	pthread_mutex_unlock(&s->table.lock);
	return last;
}

void mk_activity_record(uint64_t account, bool is_open)
{
	use(account, is_open ? RECORD_IF_WATCHED : RECORD);
}

mk_usec mk_activity_watch(uint64_t account) { return use(account, WATCH); }

mk_usec mk_activity_last(uint64_t account) { return use(account, READ); }

size_t mk_activity_count(void)
{
	size_t n = 0;

	for (int k = 0; k < MK_SHARDS; k++)
		n += atomic_load(&shards[k].table.count);
	return n;
}
