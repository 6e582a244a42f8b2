/*
 * adapter/message_failover.c - replays the journal of a lost node from its replicas (message_replicas.c)
 *
 * The backup node does what the lost node's next start would do: it routes each message again, with the same
 * id, oldest first. When that node returns, it is told which messages to leave out of its own replay.
 */
#include "cluster/adapter/replicas.h"

#include <endian.h>
#include <pthread.h>
#include <stdlib.h>

#include "base/log.h"
#include "base/metric.h"
#include "cluster/wire/field.h"
#include "route/route.h"
#include "store/journal.h"
#include "base/ban.h"

#define PER_TURN 100                   /* messages routed in one loop iteration */
#define KEYS_PER_NOTICE 8192u
#define REPLAYED "journal-replayed"    /* the name of the notice; its bytes are keys */
/* A node replays its journal at its start. Later notices are for a node that was only unreachable. */
#define NOTICES_USEC (60 * INT64_C(1000000))
/* In a stage byte: its other bits are added to the stage, whatever follows. */
#define REMOVAL 0x80u

static struct mk_replica_set *set;

/* ---- the format ------------------------------------------------------------------------ */

struct decoded { uint64_t key; int64_t uid, time_ms; struct mk_str xml; uint8_t stage; };

static uint64_t address_hash(const struct mk_jid *j)
{
	return j != NULL ? mk_node_hash(mk_strz(mk_jid_full(j))) : 0;
}

/* The same in every process. A room sends one uid to all its members, so the addresses count, too. */
static uint64_t key_of(const struct mk_stanza *s)
{
	return (uint64_t)mk_stanza_uid(s) + address_hash(s->from) + 2 * address_hash(s->to);
}

void mk_message_replica_encode(struct mk_buf *b, const struct mk_stanza *s)
{
	size_t at;

	mk_field_add_u64(b, key_of(s));
	mk_field_add_u64(b, (uint64_t)mk_stanza_uid(s));
	mk_field_add_int(b, (uint64_t)s->time_ms);
	at = b->n;
	mk_field_add_u64(b, 0);
	mk_stanza_render_alone(b, s, NULL);
	memcpy(b->p + at, &(uint64_t){ htole64(b->n - at - 8) }, 8);
}

static bool decode(struct mk_str bytes, struct decoded *out)
{
	const uint8_t known = MK_STAGE_FINISHED | MK_STAGE_RECIPIENT_ONLY;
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
static void mark_replica(void *removed, const struct mk_jid *about, struct mk_buf *bytes)
{
	const struct removed *r = removed;
	struct mk_str bare = mk_jid_bare(r->user);
	uint8_t mark = REMOVAL;
	struct decoded d;
	struct mk_stanza *s;
	struct mk_elem *root;

	(void)about;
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
/* For each peer: what the workers have taken over so far, and the keys that it has not been told yet. */
static struct { struct mk_buf taken, replayed; } of_peer[MK_NODES_MAX];
static _Atomic bool is_replayed[MK_NODES_MAX];
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

static struct mk_buf take_buffer(struct mk_buf *shared)
{
	struct mk_buf b;

	pthread_mutex_lock(&lock);
	b = *shared;
	*shared = (struct mk_buf){ 0 };
	pthread_mutex_unlock(&lock);
	return b;
}

static void take_over(struct mk_inst *i, const struct mk_replica_item *item)
{
	struct decoded d;
	struct taken *t;

	(void)i;
	if (!decode(item->bytes, &d)) {
		mk_node_report_malformed(item->node);
		return;
	}
	t = mk_alloc(sizeof *t + d.xml.n);
	memcpy(t->xml, d.xml.p, d.xml.n);
	t->d = d;
	t->d.xml.p = t->xml;
	pthread_mutex_lock(&lock);
	mk_buf_add(&of_peer[item->node].taken, &t, sizeof(struct taken *));
	mk_field_add_u64(&of_peer[item->node].replayed, d.key);
	pthread_mutex_unlock(&lock);
}

static void replay_one(const struct decoded *d)
{
	struct mk_stanza *s = mk_adapter_stanza(d->xml, 0);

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
	mk_journal_write(s);
	mk_recover(s);
	mk_stanza_unref(&s);
}

struct replay { struct mk_msg msg; struct mk_buf taken; size_t at; int peer; };

static void replay_some(struct mk_msg *m)
{
	struct replay *r = MK_CONTAINER(m, struct replay, msg);
	struct taken **v = (void *)r->taken.p;
	size_t n = r->taken.n / sizeof(struct taken *);

	for (int k = 0; k < PER_TURN && r->at < n; k++, r->at++) {
		replay_one(&v[r->at]->d);
		mk_free(v[r->at]);
	}
	if (r->at < n) {
		mk_worker_post(mk_self, m);
		return;
	}
	atomic_store(&is_replayed[r->peer], !mk_adapter_is_up(r->peer));
	mk_buf_free(&r->taken);
	mk_free(r);
}

static int by_uid(const void *a, const void *b)
{
	int64_t x = (*(struct taken *const *)a)->d.uid, y = (*(struct taken *const *)b)->d.uid;

	return (x > y) - (x < y);
}

bool mk_message_failover_is_done(int peer) { return atomic_load(&is_replayed[peer]); }

static void report_replayed(int peer)
{
	const size_t most = KEYS_PER_NOTICE * sizeof(uint64_t);
	struct mk_buf keys = take_buffer(&of_peer[peer].replayed);

	for (size_t at = 0; at < keys.n; at += most)
		mk_cluster_tell(NULL, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg),
			.version = 1, .name = REPLAYED, .node = peer,
			.bytes = { keys.p + at, keys.n - at < most ? keys.n - at : most } });
	mk_buf_free(&keys);
}

void mk_message_failover_peer_up(int peer)
{
	atomic_store(&is_replayed[peer], false);
	report_replayed(peer);
}

static void replay(int peer)
{
	struct mk_buf taken = take_buffer(&of_peer[peer].taken);
	size_t n = taken.n / sizeof(struct taken *);
	char name[MK_CLUSTER_NAME];
	struct replay *r;

	if (n == 0) {
		atomic_store(&is_replayed[peer], !mk_adapter_is_up(peer));
		return;
	}
	mk_node_name(peer, name);
	mk_log(NULL, MK_NOTICE, "failover: replaying the journal of a lost node", "node=%s messages=%zu",
		name, n);
	qsort(taken.p, n, sizeof(struct taken *), by_uid);
	r = mk_alloc(sizeof *r);
	*r = (struct replay){ .msg.fn = replay_some, .taken = taken, .peer = peer };
	replay_some(&r->msg);
	if (mk_adapter_is_up(peer))
		report_replayed(peer);
}

/* ---- this node is back --------------------------------------------------------------------- */

/* Under the lock. */
static struct { struct mk_buf keys; bool is_sorted; mk_usec until; } notices;

static void on_notice(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *e,
	struct mk_cluster_question *q)
{
	(void)i, (void)e;
	pthread_mutex_lock(&lock);
	if (notices.until == 0)
		notices.until = mk_now_usec() + NOTICES_USEC;
	if (mk_now_usec() > notices.until)
		mk_buf_free(&notices.keys);
	else if (m->bytes.n != 0 && m->bytes.n % sizeof(uint64_t) == 0)
		mk_buf_add(&notices.keys, m->bytes.p, m->bytes.n);
	notices.is_sorted = false;
	pthread_mutex_unlock(&lock);
	if (q != NULL)
		mk_cluster_answer(&q, 0, MK_STR_NONE);
}

/* Any order will do. */
static int by_bytes(const void *a, const void *b) { return memcmp(a, b, sizeof(uint64_t)); }

bool mk_adapter_was_replayed(const struct mk_stanza *s)
{
	uint64_t key = htole64(key_of(s));
	bool is_found = false;
	size_t n;

	pthread_mutex_lock(&lock);
	n = notices.keys.n / sizeof key;
	if (n != 0 && !notices.is_sorted)
		qsort(notices.keys.p, n, sizeof key, by_bytes);
	notices.is_sorted = true;
	if (n != 0)
		is_found = bsearch(&key, notices.keys.p, n, sizeof key, by_bytes) != NULL;
	pthread_mutex_unlock(&lock);
	return is_found;
}

struct mk_replica_set *mk_message_failover_init(struct mk_replica_ops *ops)
{
	ops->take_over = take_over;
	mk_cluster_handle(NULL, REPLAYED, 1, on_notice);
	set = mk_replicas_register_core(ops, mk_metric_id("meerkat_cluster_copies",
		"Journaled messages of other nodes that have a replica here.", MK_GAUGE, NULL), replay);
	return set;
}
