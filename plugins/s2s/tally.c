/*
 * s2s/tally.c - how many stanzas came by the streams of other servers (XEP-0198)
 *
 * A count outlives its stream for a while, so that the other server can resume it on any worker.
 * One lock protects all counts; it is taken when a stream starts or stops counting.
 *
 * At an upgrade, each worker hands over the counts of its streams. The other server may never read our last
 * acknowledgement, for example because it is upgraded at the same time. It then learns the count by resuming.
 */
#include "s2s.h"

#include <pthread.h>
#include <search.h>

struct tally {
	struct kept kept;              /* unused: the stream has ended          */
	char id[TALLY_ID_SIZE];
	struct mk_jid *from;           /* who opened the stream                 */
	char stream[STREAM_ID_SIZE];
	unsigned worker;
	const uint32_t *counts;        /* the stream's counter; NULL after its end */
	uint32_t handled;              /* then                                  */
};

uint32_t tallies_slot;

static void tally_free(void *data)
{
	struct tally *t = data;

	mk_jid_unref(&t->from);
	mk_free(t);
}

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct shelf tallies = { .max = 10000, .seconds = RESUME_S, .free = tally_free };

static void carry(struct tally *t, const char *stream, const uint32_t *counts)
{
	memcpy(t->stream, stream, strlen(stream) + 1);
	t->counts = counts;
	t->worker = mk_worker_here();
	(void)mk_worker_slot(tallies_slot);    /* only a slot in use is packed */
}

struct tally *tally_new(const struct mk_jid *from, const char *stream, const uint32_t *counts)
{
	struct tally *t = mk_alloc(sizeof *t);

	mk_token(t->id, sizeof t->id, 20);
	t->from = mk_jid_ref(from);
	carry(t, stream, counts);
	pthread_mutex_lock(&lock);
	t->kept.name = t->id;
	shelf_add(&tallies, &t->kept);
	pthread_mutex_unlock(&lock);
	return t;
}

void tally_restore(const char *id, const struct mk_jid *from, uint32_t handled)
{
	struct tally *t;

	pthread_mutex_lock(&lock);
	if (shelf_find(&tallies, id) != NULL) {
		pthread_mutex_unlock(&lock);
		return;
	}
	t = mk_alloc(sizeof *t);
	memcpy(t->id, id, strnlen(id, sizeof t->id - 1));
	t->from = mk_jid_ref(from);
	carry(t, "", NULL);
	t->handled = handled;
	t->kept.name = t->id;
	shelf_add(&tallies, &t->kept);
	shelf_leave(&tallies, &t->kept);
	pthread_mutex_unlock(&lock);
}

static void pack_if_here(const void *node, VISIT which, void *p)
{
	const struct tally *t = *(struct tally *const *)node;

	if ((which != postorder && which != leaf) || t->worker != mk_worker_here())
		return;
	mk_pack_int(p, true);
	mk_pack_jid(p, t->from);
	mk_pack_str(p, mk_strz(t->id));
	mk_pack_int(p, t->counts != NULL ? *t->counts : t->handled);
}

int tallies_pack(struct mk_inst *, const struct mk_entity *, const struct mk_session *, const void *,
	struct mk_pack *p)
{
	pthread_mutex_lock(&lock);
	twalk_r(tallies.tree, pack_if_here, p);
	pthread_mutex_unlock(&lock);
	mk_pack_int(p, false);         /* no more follow                        */
	return 0;
}

void tally_unpack(const struct mk_jid *from, struct mk_unpack *u)
{
	struct mk_str id = mk_unpack_str(u);
	uint32_t handled = (uint32_t)mk_unpack_int(u, 0, UINT32_MAX);
	char *name;

	if (from == NULL || id.p == NULL || id.n == 0) {
		mk_unpack_fail(u);
		return;
	}
	name = mk_strndup(id.p, id.n);
	tally_restore(name, from, handled);
	mk_free(name);
}

int tallies_unpack(struct mk_inst *, struct mk_entity *, struct mk_session *, void *,
	struct mk_unpack *u, uint32_t)
{
	while (mk_unpack_int(u, 0, 1) != 0 && mk_unpack_ok(u)) {
		struct mk_jid *from = mk_unpack_jid(u);

		tally_unpack(from, u);
		mk_jid_unref(&from);
	}
	return mk_unpack_ok(u) ? 0 : -MK_EINVAL;
}

const char *tally_id(const struct tally *t) { return t->id; }

void tally_end(struct tally **tp, uint32_t handled)
{
	struct tally *t = *tp;

	*tp = NULL;
	pthread_mutex_lock(&lock);
	t->handled = handled;
	t->counts = NULL;
	shelf_leave(&tallies, &t->kept);
	pthread_mutex_unlock(&lock);
}

bool tally_count(const char *id, uint32_t *handled)
{
	const struct tally *t;

	pthread_mutex_lock(&lock);
	t = (const struct tally *)shelf_find(&tallies, id);
	if (t != NULL)
		*handled = t->counts != NULL ? *t->counts : t->handled;
	pthread_mutex_unlock(&lock);
	return t != NULL;
}

bool tally_find(const char *id, struct mk_jid **from, char stream[STREAM_ID_SIZE], unsigned *worker)
{
	const struct tally *t;

	pthread_mutex_lock(&lock);
	t = (const struct tally *)shelf_find(&tallies, id);
	if (t != NULL) {
		*from = mk_jid_ref(t->from);
		*worker = t->worker;
		memcpy(stream, t->stream, STREAM_ID_SIZE);
	}
	pthread_mutex_unlock(&lock);
	return t != NULL;
}

struct tally *tally_resume(const char *id, const char *stream, uint32_t *handled)
{
	struct tally *t;

	pthread_mutex_lock(&lock);
	t = (struct tally *)shelf_find(&tallies, id);
	if (t != NULL && t->counts != NULL)
		t = NULL;              /* somebody else was faster              */
	if (t != NULL) {
		shelf_take(&tallies, &t->kept);
		*handled = t->handled;
		carry(t, stream, handled);
	}
	pthread_mutex_unlock(&lock);
	return t;
}

void tallies_free(void)
{
	pthread_mutex_lock(&lock);
	shelf_clear(&tallies);
	pthread_mutex_unlock(&lock);
}
