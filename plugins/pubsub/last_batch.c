/*
 * pubsub/last_batch.c - see last_batch.h
 *
 * A client that comes online asks about all its contacts at once. The first account is read at once. Those
 * that it asks about meanwhile share a job, which starts when it is full or the one before has ended. So no
 * client waits for the reads of another.
 */
#include "last_batch.h"

#include <pthread.h>

#include <meerkat/async.h>
#include <meerkat/map.h>

struct member {
	struct last_read *read;
	last_batch_fn *done;
	uint64_t client;
	struct mk_async *wait;
	bool is_read;
};

struct batch {
	struct series *leads; /* whose next batch waits for this one, or NULL */
	bool is_read;
	uint32_t n;
	struct member *members[LAST_READS_MAX];
};

/* The batches of one client. It exists while one of them runs. */
struct series {
	struct mk_map_item item;
	struct key {
		const struct mk_inst *inst;
		uint64_t client;
	} key;
	struct batch *next; /* has not started; or NULL */
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct mk_map all_series;

static void batch_work(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct batch *b = data;
	struct last_read *reads[LAST_READS_MAX];

	for (uint32_t k = 0; k < b->n; k++)
		reads[k] = b->members[k]->read;
	b->is_read = last_read_all(i, st, reads, b->n);
}

/* Returns the batch that leads s from now on. NULL: there is none, and s is freed. */
static struct batch *take_next(struct series *s)
{
	pthread_mutex_lock(&lock);
	struct batch *b = s->next;

	s->next = NULL;
	if (b != NULL) {
		b->leads = s;
	} else {
		mk_map_remove(&all_series, &s->item.node);
		mk_free(s);
	}
	if (all_series.count == 0)
		mk_map_fini(&all_series);
	pthread_mutex_unlock(&lock);
	return b;
}

static void batch_done(struct mk_inst *i, void *data)
{
	struct batch *b = data, *next = b->leads != NULL ? take_next(b->leads) : NULL;

	if (next != NULL)
		mk_job(i, batch_work, batch_done, next);
	for (uint32_t k = 0; k < b->n; k++) {
		struct mk_async *wait = b->members[k]->wait;

		/* The member's worker may free it as soon as its wait ends. */
		b->members[k]->is_read = b->is_read;
		mk_async_end(&wait);
	}
	mk_free(b);
}

/* Under the lock. Returns a batch that is to start now, or NULL. */
static struct batch *add_member(const struct mk_inst *i, struct member *m)
{
	const struct key key = { i, m->client };
	struct series *s = MK_MAP_GET(&all_series, ((struct mk_str){ (const char *)&key, sizeof key }),
		struct series, item);
	struct batch *b = s != NULL && s->next != NULL ? s->next : mk_alloc(sizeof *b);

	b->members[b->n++] = m;
	if (s == NULL) {
		b->leads = s = mk_alloc(sizeof *s);
		s->key = key;
		mk_map_add(&all_series, &s->item, (struct mk_str){ (const char *)&s->key, sizeof s->key });
		return b;
	}
	s->next = b->n < LAST_READS_MAX ? b : NULL;
	return s->next == NULL ? b : NULL;
}

static void join(struct mk_inst *i, struct mk_async *wait, void *data)
{
	struct member *m = data;

	m->wait = wait;
	pthread_mutex_lock(&lock);
	struct batch *ready = add_member(i, m);

	pthread_mutex_unlock(&lock);
	if (ready != NULL)
		mk_job(i, batch_work, batch_done, ready);
}

static void member_done(struct mk_inst *i, void *data)
{
	const struct member m = *(struct member *)data;

	mk_free(data);
	m.done(i, m.read, m.is_read);
}

void last_batch_read(struct mk_inst *i, struct last_read *r, const struct mk_jid *client, last_batch_fn *done)
{
	struct member *m = mk_alloc(sizeof *m);

	*m = (struct member){ .read = r, .done = done, .client = mk_jid_hash(client) };
	mk_async(i, join, member_done, m);
}
