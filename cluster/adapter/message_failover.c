/*
 * adapter/message_failover.c - replays the journal of a lost node from its replicas (message_replicas.c)
 *
 * The backup node does what the lost node's next start would do: it routes each message again, with the same
 * id, oldest first. When that node returns, it leaves them out of its own replay (replayed.c).
 */
#include "cluster/adapter/replicas.h"

#include <endian.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

#include <meerkat/server.h>

#include "base/log.h"
#include "base/metric.h"
#include "cluster/adapter/spool.h"
#include "cluster/wire/field.h"
#include "route/route.h"
#include "session/delivered.h"
#include "store/journal.h"
#include "store/journal_marks.h"
#include "base/ban.h"

#define PER_TURN 100                   /* messages routed in one loop iteration */
#define JUST_NOW_USEC 2000000
/* In a stage byte: its other bits are added to the stage, whatever follows. */
#define REMOVAL 0x80u

static struct mk_replica_set *set;

/* ---- the format ------------------------------------------------------------------------ */

struct decoded { uint64_t key; int64_t uid, time_ms; struct mk_str xml; uint8_t stage; };

static uint64_t address_hash(const struct mk_jid *j)
{
	return j != NULL ? mk_node_hash(mk_strz(mk_jid_full(j))) : 0;
}

/* A room sends one uid to all its members, so the addresses count, too. */
uint64_t mk_message_key(const struct mk_stanza *s)
{
	return (uint64_t)mk_stanza_uid(s) + address_hash(s->from) + 2 * address_hash(s->to);
}

void mk_message_replica_encode(struct mk_buf *b, const struct mk_stanza *s)
{
	size_t at;

	mk_field_add_u64(b, mk_message_key(s));
	mk_field_add_u64(b, (uint64_t)mk_stanza_uid(s));
	mk_field_add_int(b, (uint64_t)s->time_ms);
	at = b->n;
	mk_field_add_u64(b, 0);
	mk_stanza_render_alone(b, s, NULL);
	memcpy(b->p + at, &(uint64_t){ htole64(b->n - at - 8) }, 8);
}

static bool decode(struct mk_str bytes, struct decoded *out)
{
	const uint8_t known = MK_STAGE_FINISHED | MK_STAGE_RECIPIENT_ONLY | MK_STAGE_RECEIVED;
	struct mk_fields f;
	uint8_t removal = 0;

	if (bytes.n == 0)
		return false;
	f = mk_fields_of(bytes);
	*out = (struct decoded){ .key = mk_field_u64(&f) };
	out->uid = (int64_t)mk_field_u64(&f);
	out->time_ms = (int64_t)mk_field_int(&f, INT64_MAX);
	out->xml = mk_field_bytes(&f, mk_field_u64(&f));
	if (f.is_bad || out->xml.n == 0)
		return false;
	for (; f.p < f.end; f.p++) {
		if (*f.p & REMOVAL)
			removal |= *f.p & known;
		else
			out->stage = *f.p & known;
	}
	out->stage |= removal;
	if ((out->stage & MK_STAGE_FINISHED) != MK_STAGE_ACCEPTED)
		out->stage &= (uint8_t)~MK_STAGE_RECEIVED;
	return true;
}

/* ---- removed accounts -------------------------------------------------------------------- */

struct removed { const struct mk_jid *user; int64_t until_ms; };

static bool has_address(const struct mk_elem *e, const char *attribute, const struct mk_jid *user)
{
	const char *text = mk_elem_attr(e, attribute);
	struct mk_jid *j = NULL;
	bool is_same = text != NULL && mk_jid_parsez(text, &j) == 0 && mk_jid_bare_eq(j, user);

	mk_jid_unref(&j);
	return is_same;
}

/* Runs in a job, which has no stream parser. */
static void mark_replica(void *removed, const struct mk_jid *, struct mk_buf *bytes)
{
	const struct removed *r = removed;
	struct mk_str bare = mk_jid_bare(r->user);
	uint8_t mark = REMOVAL;
	struct decoded d;
	struct mk_stanza *s;
	struct mk_elem *root;

	/* A bare address has no character that XML escapes, so most replicas need no parsing. */
	if (!decode((struct mk_str){ bytes->p, bytes->n }, &d) || d.time_ms > r->until_ms ||
	    memmem(d.xml.p, d.xml.n, bare.p, bare.n) == NULL)
		return;
	s = mk_stanza_alloc();
	if (mk_elem_read(s->arena, d.xml, &root) == 0) {
		if (has_address(root, "from", r->user))
			mark |= MK_STAGE_RECIPIENT_ONLY;
		if (has_address(root, "to", r->user))
			mark |= MK_STAGE_FINISHED;
	}
	mk_stanza_unref(&s);
	if (mark != REMOVAL)
		mk_buf_add(bytes, &mark, 1);
}

void mk_message_failover_forget_account(const struct mk_jid *user, int64_t until_ms)
{
	mk_replicas_each(set, MK_NODE_NONE, mark_replica, &(struct removed){ user, until_ms });
}

/* ---- a node is lost ---------------------------------------------------------------------- */

struct taken { struct decoded d; char xml[]; };
static struct mk_buf taken_from[MK_NODES_MAX]; /* by all workers so far         */
static _Atomic uint64_t lost_process[MK_NODES_MAX];
static _Atomic mk_usec replayed_at[MK_NODES_MAX];      /* 0: not since its last loss */
static _Atomic bool was_up[MK_NODES_MAX];      /* during this process           */
static _Atomic unsigned routing;               /* replays                       */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

/* False: the replica is malformed. */
static bool add_taken(struct mk_buf *list, struct mk_str replica)
{
	struct decoded d;
	struct taken *t;

	if (!decode(replica, &d))
		return false;
	t = mk_alloc(sizeof *t + d.xml.n);
	memcpy(t->xml, d.xml.p, d.xml.n);
	t->d = d;
	t->d.xml.p = t->xml;
	mk_buf_add(list, &t, sizeof(struct taken *));
	return true;
}

static void take_over(struct mk_inst *, const struct mk_replica_item *item)
{
	bool is_valid;

	pthread_mutex_lock(&lock);
	is_valid = add_taken(&taken_from[item->node], item->bytes);
	pthread_mutex_unlock(&lock);
	if (!is_valid)
		mk_node_report_malformed(item->node);
}

void mk_message_failover_each(int peer,
	void (*fn)(void *arg, const struct mk_jid *about, struct mk_buf *bytes), void *arg)
{
	mk_replicas_each(set, peer, fn, arg);
}

struct replay {
	struct mk_msg msg;
	struct mk_task durable;
	struct mk_adapter_later later;
	struct mk_buf taken, keys;     /* keys: of those that the journal here has */
	size_t at;
	int64_t position;              /* of the last record                    */
	bool has_unjournaled, is_durable;
	int peer;                      /* MK_NODE_NONE: they are from the spool */
	char node[MK_CLUSTER_NAME];
	uint64_t process;
	void (*done)(void *arg, bool is_journaled);
	void *arg;
};

static void replay_one(struct replay *r, const struct decoded *d)
{
	struct mk_stanza *s = mk_adapter_stanza(d->xml, 0);
	int64_t position;

	if (s == NULL) {
		mk_log(NULL, MK_ERROR, "a replicated message can't be parsed, and is not replayed",
			"uid=%lld", (long long)d->uid);
		return;
	}
	s->flags |= MK_STANZA_REPLAYED;
	s->uid = d->uid;
	s->time_ms = d->time_ms;
	s->stage = d->stage;
	mk_stanza_seal(s);
	position = mk_journal_write(s);
	if (position > 0) {
		r->position = position;
		mk_field_add_u64(&r->keys, d->key);
	}
	r->has_unjournaled |= position < 0;
	mk_recover(s);
	mk_stanza_unref(&s);
}

static void replay_free(struct mk_adapter_later *l)
{
	struct replay *r = MK_CONTAINER(l, struct replay, later);

	mk_list_remove(&l->node);
	mk_journal_unwait(&r->durable);
	r->done(r->arg, r->is_durable && !r->has_unjournaled);
	mk_buf_free(&r->taken);
	mk_buf_free(&r->keys);
	mk_free(r);
}

/* Until now, the lost node's journal was the only durable copy. */
static void on_durable(struct mk_task *t)
{
	struct replay *r = MK_CONTAINER(t, struct replay, durable);

	r->is_durable = true;
	if (r->process != 0 && r->keys.n != 0)
		mk_replayed_add(r->node, r->process, (struct mk_str){ r->keys.p, r->keys.n });
	replay_free(&r->later);
}

static void replay_some(struct mk_msg *m)
{
	struct replay *r = MK_CONTAINER(m, struct replay, msg);
	struct taken **v = (void *)r->taken.p;
	size_t n = r->taken.n / sizeof(struct taken *);

	for (int k = 0; k < PER_TURN && r->at < n; k++, r->at++) {
		/* A node that stops leaves the spool to its next start. */
		if (r->peer < 0 && mk_journal_is_frozen())
			r->has_unjournaled = true;
		else
			replay_one(r, &v[r->at]->d);
		mk_free(v[r->at]);
	}
	if (r->at < n) {
		mk_worker_post(mk_self, m);
		return;
	}
	if (r->peer >= 0)
		atomic_store(&replayed_at[r->peer], mk_now_usec());
	atomic_fetch_sub(&routing, 1);
	mk_adapter_later(&r->later, replay_free);
	if (r->position != 0)
		mk_journal_wait(r->position, &r->durable);
	else
		on_durable(&r->durable);
}

static int by_uid(const void *a, const void *b)
{
	int64_t x = (*(struct taken *const *)a)->d.uid, y = (*(struct taken *const *)b)->d.uid;

	return (x > y) - (x < y);
}

/* A peer that is up has either restarted at once, or this node has not noticed its loss yet. */
bool mk_message_failover_is_done(int peer)
{
	mk_usec at = atomic_load(&replayed_at[peer]);

	/* This node has restarted since, and replays its spool before it is ready. */
	if (at == 0 && !atomic_load(&was_up[peer]))
		return mk_server_is_ready(&(const char *){ NULL });
	return at != 0 && (!mk_adapter_is_up(peer) || mk_now_usec() - at < JUST_NOW_USEC);
}

void mk_message_failover_peer_down(int peer)
{
	mk_delivered_node_lost();
	atomic_store(&replayed_at[peer], 0);
	atomic_store(&lost_process[peer], mk_node_peer_epoch(peer));
}

void mk_message_failover_peer_up(int peer)
{
	atomic_store(&was_up[peer], true);
	mk_replayed_send(peer);
}

static void prepare(struct replay *r)
{
	size_t n = r->taken.n / sizeof(struct taken *);

	r->msg.fn = replay_some;
	r->durable.run = on_durable;
	atomic_fetch_add(&routing, 1);
	if (n != 0)
		qsort(r->taken.p, n, sizeof(struct taken *), by_uid);
	if (n != 0 && r->process != 0)
		mk_log(NULL, MK_NOTICE, "failover: replaying the journal of a lost node",
			"node=%s messages=%zu", r->node, n);
}

static void release_saved(void *replay, bool is_journaled)
{
	if (is_journaled)
		mk_saved_replicas_release(((const struct replay *)replay)->process);
}

static void replay(int peer)
{
	struct replay *r = mk_alloc(sizeof *r);

	*r = (struct replay){ .peer = peer, .process = atomic_load(&lost_process[peer]),
		.done = release_saved, .arg = r };
	mk_node_name(peer, r->node);
	pthread_mutex_lock(&lock);
	r->taken = taken_from[peer];
	taken_from[peer] = (struct mk_buf){ 0 };
	pthread_mutex_unlock(&lock);
	prepare(r);
	replay_some(&r->msg);
}

void mk_message_failover_replay(struct mk_str records, const char *node, uint64_t process,
	void (*done)(void *arg, bool is_journaled), void *arg)
{
	struct replay *r = mk_alloc(sizeof *r);

	*r = (struct replay){ .peer = MK_NODE_NONE, .process = process, .done = done, .arg = arg };
	snprintf(r->node, sizeof r->node, "%s", node);
	for (struct mk_str replica; mk_spool_next_record(&records, &replica);)
		if (!add_taken(&r->taken, replica))
			mk_log(NULL, MK_ERROR, "a saved message is malformed, and is not replayed", NULL);
	prepare(r);
	mk_worker_post(mk_worker(0), &r->msg);
}

bool mk_message_failover_is_routing(void) { return atomic_load(&routing) != 0; }

struct mk_replica_set *mk_message_failover_init(struct mk_replica_ops *ops)
{
	ops->take_over = take_over;
	mk_replayed_init();
	set = mk_replicas_register_core(ops, mk_metric_id("meerkat_cluster_copies",
		"Journaled messages of other nodes that have a replica here.", MK_GAUGE, NULL), replay);
	return set;
}
