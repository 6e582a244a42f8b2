/*
 * adapter/copies.c - messages that wait here for their recipients, on a second node
 *
 * What the journal keeps for a recipient is of no use while this node is away. So another node, the partner,
 * has a copy until nobody here needs it any more. If this node is lost, the partner does with them what
 * a replay of the journal would do. Then it tells the next process of this node, which leaves them
 * out of its own replay.
 *
 * A copy has a key: what a room sends to each of its members has one uid, so the addresses count, too.
 * Copies and their ends may come over the links of different workers, so an end can be first.
 */
#include "cluster/adapter/adapter.h"

#include <endian.h>
#include <pthread.h>
#include <stdlib.h>

#include "base/map.h"
#include "base/metric.h"
#include "cluster/channel/channel.h"
#include "cluster/wire/field.h"
#include "loop/worker.h"
#include "route/route.h"
#include "store/journal.h"
#include "base/ban.h"

#define LAST_WORDS 200                 /* ms in which a lost node may still be heard */
#define AT_ONCE 100                    /* routed in a turn                      */
#define ENDS_MAX 65536u                /* without their copies                  */
#define KEYS_SINCE 2                   /* the minor version                     */
#define TOLD_MAX 8192u                 /* keys in a frame                       */

/* ---- this node's ------------------------------------------------------------------ */

static _Atomic int partner = MK_NODE_NONE;
static _Atomic uint64_t life;          /* of its copies: grows with each new partner */
static bool is_on;                     /* the setting cluster.copies            */
static _Thread_local struct { struct mk_buf text, ends; struct mk_task tell; } here;

static uint64_t address_hash(const struct mk_jid *j)
{
	return j != NULL ? mk_node_hash(mk_strz(mk_jid_full(j))) : 0;
}

/* The same in the next process of this node. Never 0, and no uid. */
static uint64_t key_of(const struct mk_stanza *s)
{
	return ((uint64_t)mk_stanza_uid(s) + address_hash(s->from) + 2 * address_hash(s->to)) |
	       UINT64_C(1) << 63;
}

void mk_adapter_replicate_message(struct mk_stanza *s)
{
	int to = atomic_load_explicit(&partner, memory_order_relaxed);
	uint64_t none = 0, key;
	bool has_keys;

	if (!is_on)
		return;
	while (s != NULL && s->journal == NULL)
		s = s->original;
	if (to < 0 || mk_self == NULL || s == NULL || s->match != MK_M_MESSAGE || mk_channel_is_full(to) ||
	    atomic_load(&s->copy_key) != 0)
		return;
	has_keys = mk_node_knows(to, KEYS_SINCE);
	key = has_keys ? key_of(s) : (uint64_t)mk_stanza_uid(s);
	if (!atomic_compare_exchange_strong(&s->copy_key, &none, key))
		return;
	mk_buf_clear(&here.text);
	mk_field_add_u64(&here.text, atomic_load(&life));
	if (has_keys)
		mk_field_add_u64(&here.text, key);
	mk_field_add_u64(&here.text, (uint64_t)mk_stanza_uid(s));
	mk_field_add_u64(&here.text, (uint64_t)s->time_ms);
	mk_stanza_render_alone(&here.text, s, NULL);
	mk_channel_send(to, has_keys ? MK_FRAME_COPY : MK_FRAME_COPY_BY_UID,
		(struct mk_str){ here.text.p, here.text.n }, NULL, false);
}

static void tell_ends(struct mk_task *t)
{
	int to = atomic_load(&partner);

	(void)t;
	if (to >= 0 && here.ends.n > 0)
		mk_channel_send(to, MK_FRAME_COPY_ENDS,
			(struct mk_str){ here.ends.p, here.ends.n }, NULL, false);
	mk_buf_clear(&here.ends);
}

static void note_end(uint64_t key)
{
	if (here.ends.n == 0)
		mk_field_add_u64(&here.ends, atomic_load(&life));
	mk_field_add_u64(&here.ends, key);
	here.tell.run = tell_ends;
	mk_worker_at_turn_end(&here.tell);
}

struct end { struct mk_msg msg; uint64_t key; };

static void end_of_job(struct mk_msg *m)
{
	struct end *e = MK_CONTAINER(m, struct end, msg);

	note_end(e->key);
	mk_free(e);
}

/* Nobody needs it any more. Any thread. */
void mk_adapter_message_retired(const struct mk_stanza_record *r)
{
	struct end *e;

	/* What this node leaves behind as it stops is the partner's. */
	if (MK_UNLIKELY(r->copy_key != 0) && !mk_journal_is_frozen()) {
		if (mk_self != NULL) {
			note_end(r->copy_key);
		} else {
			e = mk_alloc(sizeof *e);
			*e = (struct end){ { NULL, end_of_job }, r->copy_key };
			mk_worker_post(mk_worker(0), &e->msg);
		}
	}
}

/* The next one by name, so that each node has another partner. */
static void choose(int peer, void *arg)
{
	char own[MK_NODE_NAME_MAX + 1], name[MK_NODE_NAME_MAX + 1], best[MK_NODE_NAME_MAX + 1] = "";
	int *found = arg;

	mk_node_name(MK_NODE_HERE, own);
	mk_node_name(peer, name);
	if (*found >= 0)
		mk_node_name(*found, best);
	if (*found < 0 || (strcmp(name, own) > 0) > (strcmp(best, own) > 0) ||
	    ((strcmp(name, own) > 0) == (strcmp(best, own) > 0) && strcmp(name, best) < 0))
		*found = peer;
}

static void choose_partner(void)
{
	int found = MK_NODE_NONE;

	mk_adapter_each(choose, &found);
	atomic_store(&life, mk_node_next_serial());
	atomic_store(&partner, found);
}

/* ---- other nodes' ------------------------------------------------------------------ */

struct copied {
	struct mk_map_node node;
	uint64_t key;
	int64_t uid, time_ms;
	int32_t open;                  /* copies less ends; never 0. A node may hold a message twice */
	uint8_t stage;                 /* enum mk_stage; set when an account is removed */
	size_t n;                      /* 0: only ends have come                */
	char xml[];
};
static struct shelf {
	pthread_mutex_t lock;
	uint64_t life;
	uint32_t ends;
	struct mk_map by_key;
	struct mk_buf handed_on;       /* keys, for the next process of that node */
} shelves[MK_NODES_MAX];

static bool key_eq(const struct mk_map_node *n, const void *key, size_t key_n)
{
	return memcmp(&MK_CONTAINER(n, struct copied, node)->key, key, key_n) == 0;
}

static uint64_t hash_of(uint64_t key) { return key * UINT64_C(0x9e3779b97f4a7c15) >> 20; }

static void count(int change)
{
	mk_metric_bump(mk_metric_id("meerkat_cluster_copies", "Messages that wait on other nodes, and have a "
		"copy here.", MK_GAUGE, NULL), change);
}

static void forget(struct shelf *s, struct copied *c)
{
	mk_map_remove(&s->by_key, &c->node);
	if (c->n != 0)
		count(-1);
	else
		s->ends--;
	mk_free(c);
}

static bool free_one(struct mk_map_node *n, void *shelf)
{
	forget(shelf, MK_CONTAINER(n, struct copied, node));
	return true;
}

/* Locked. False: it belongs to copies that are forgotten. */
static bool is_of_this_life(struct shelf *s, uint64_t of)
{
	if (of > s->life) {
		mk_map_each(&s->by_key, free_one, s);
		s->life = of;
	}
	return of == s->life;
}

/* One copy more with this key, or one end. False: the shelf has neither. */
static bool note(struct shelf *s, uint64_t key, int change)
{
	struct mk_map_node *n = mk_map_find(&s->by_key, hash_of(key), &key, sizeof key);
	struct copied *c;

	if (n == NULL)
		return false;
	c = MK_CONTAINER(n, struct copied, node);
	c->open += change;
	if (c->open == 0)
		forget(s, c);
	return true;
}

/* Without xml it is an end. */
static struct copied *add(struct shelf *s, uint64_t key, struct mk_str xml)
{
	struct copied *c = mk_alloc(sizeof *c + xml.n);

	c->key = key;
	c->open = xml.n != 0 ? 1 : -1;
	c->n = xml.n;
	mk_map_insert(&s->by_key, &c->node, hash_of(key));
	if (xml.n == 0) {
		s->ends++;
		return c;
	}
	memcpy(c->xml, xml.p, xml.n);
	count(1);
	return c;
}

static bool on_copy(struct shelf *s, const struct mk_frame *f)
{
	struct mk_fields b = mk_fields_of(f->body);
	uint64_t of = mk_field_u64(&b), key = mk_field_u64(&b);
	uint64_t uid = f->type == MK_FRAME_COPY ? mk_field_u64(&b) : key, time_ms = mk_field_u64(&b);
	struct mk_str xml = mk_field_bytes(&b, (size_t)(b.end - b.p));
	struct copied *c;

	if (xml.n == 0)
		return false;
	if (is_of_this_life(s, of) && !note(s, key, 1)) {
		c = add(s, key, xml);
		c->uid = (int64_t)uid;
		c->time_ms = (int64_t)time_ms;
	}
	return true;
}

static void on_ends(struct shelf *s, struct mk_str body)
{
	struct mk_fields b = mk_fields_of(body);

	if (!is_of_this_life(s, mk_field_u64(&b)))
		return;
	for (size_t k = 1; k < body.n / 8; k++) {
		uint64_t key = mk_field_u64(&b);

		if (!note(s, key, -1) && s->ends < ENDS_MAX)
			add(s, key, MK_STR_NONE);
	}
}

struct removed { const struct mk_jid *user; int64_t until_ms; };

static bool has_address(const struct mk_elem *e, const char *attribute, const struct mk_jid *user)
{
	const char *text = mk_elem_attr(e, attribute);
	struct mk_jid *j = NULL;
	bool is_same = text != NULL && mk_jid_parsez(text, &j) == 0 && mk_jid_bare_eq(j, user);

	mk_jid_unref(&j);
	return is_same;
}

/* In a job, which has no parser for mk_adapter_stanza. */
static bool mark_copy(struct mk_map_node *n, void *arg)
{
	struct copied *c = MK_CONTAINER(n, struct copied, node);
	const struct removed *r = arg;
	struct mk_str bare = mk_jid_bare(r->user);
	struct mk_stanza *s;
	struct mk_elem *root;

	/* A bare address has no character that XML escapes, so most copies need no parsing. */
	if (c->time_ms > r->until_ms || memmem(c->xml, c->n, bare.p, bare.n) == NULL)
		return true;
	s = mk_stanza_alloc();
	if (mk_elem_read(s->arena, (struct mk_str){ c->xml, c->n }, &root) == 0) {
		if (has_address(root, "from", r->user))
			c->stage |= MK_STAGE_RECIPIENT_ONLY;
		if (has_address(root, "to", r->user))
			c->stage |= MK_STAGE_FINISHED;
	}
	mk_stanza_unref(&s);
	return true;
}

void mk_adapter_copies_forget_account(const struct mk_jid *user, int64_t until_ms)
{
	struct removed r = { user, until_ms };

	for (int k = 0; k < MK_NODES_MAX; k++) {
		pthread_mutex_lock(&shelves[k].lock);
		mk_map_each(&shelves[k].by_key, mark_copy, &r);
		pthread_mutex_unlock(&shelves[k].lock);
	}
}

/* ---- a node is lost ---------------------------------------------------------------- */

struct legacy { struct mk_msg msg; size_t n, at; struct copied **v; };

static bool note_one(struct mk_map_node *n, void *arg)
{
	struct legacy *l = arg;
	struct copied *c = MK_CONTAINER(n, struct copied, node);

	if (c->n != 0) {
		l->v[l->n++] = c;
		count(-1);
	} else {
		mk_free(c);
	}
	return true;
}

static int by_uid(const void *a, const void *b)
{
	int64_t x = (*(struct copied *const *)a)->uid, y = (*(struct copied *const *)b)->uid;

	return (x > y) - (x < y);
}

static void hand_on(const struct copied *c)
{
	struct mk_stanza *s = mk_adapter_stanza((struct mk_str){ c->xml, c->n }, 0);

	if (s == NULL)
		return;
	s->flags |= MK_STANZA_REPLAYED;
	s->uid = c->uid;
	s->time_ms = c->time_ms;
	s->stage = c->stage;
	mk_stanza_seal(s);
	mk_journal_write(s);
	mk_recover(s);
	mk_stanza_unref(&s);
}

static void hand_some_on(struct mk_msg *m)
{
	struct legacy *l = MK_CONTAINER(m, struct legacy, msg);

	for (int k = 0; k < AT_ONCE && l->at < l->n; k++, l->at++) {
		hand_on(l->v[l->at]);
		mk_free(l->v[l->at]);
	}
	if (l->at < l->n) {
		mk_worker_post(mk_self, m);
		return;
	}
	mk_free(l->v);
	mk_free(l);
}

static void inherit(int peer)
{
	struct shelf *s = &shelves[peer];
	struct legacy *l = mk_alloc(sizeof *l);

	pthread_mutex_lock(&s->lock);
	l->v = mk_alloc((s->by_key.count + 1) * sizeof(struct copied *));
	mk_map_each(&s->by_key, note_one, l);
	mk_map_fini(&s->by_key);
	mk_map_init(&s->by_key, key_eq);
	s->ends = 0;
	s->life = 0;
	qsort(l->v, l->n, sizeof *l->v, by_uid);
	for (size_t k = 0; k < l->n; k++)
		mk_field_add_u64(&s->handed_on, l->v[k]->key);
	pthread_mutex_unlock(&s->lock);
	if (l->n > 0)
		mk_log(NULL, MK_NOTICE, "messages that a lost node had not delivered are sent from here",
			"number=%zu", l->n);
	l->msg.fn = hand_some_on;
	mk_worker_post(mk_worker(0), &l->msg);
}

struct loss { struct mk_adapter_later later; struct mk_msg msg; struct mk_wtimer timer; int peer; };

static void loss_end(struct mk_adapter_later *l)
{
	struct loss *x = MK_CONTAINER(l, struct loss, later);

	mk_list_remove(&l->node);
	mk_wtimer_stop(&x->timer);
	mk_free(x);
}

static void heard_all(struct mk_wtimer *t)
{
	struct loss *x = MK_CONTAINER(t, struct loss, timer);

	inherit(x->peer);
	loss_end(&x->later);
}

static void hear_last_words(struct mk_msg *m)
{
	struct loss *x = MK_CONTAINER(m, struct loss, msg);

	mk_adapter_later(&x->later, loss_end);
	mk_wtimer_start(&x->timer, LAST_WORDS, heard_all);
}

struct return_of { struct mk_msg msg; int peer; };

static void tell_handed_on(struct mk_msg *m)
{
	struct return_of *r = MK_CONTAINER(m, struct return_of, msg);
	struct shelf *s = &shelves[r->peer];
	struct mk_buf keys;

	pthread_mutex_lock(&s->lock);
	keys = s->handed_on;
	s->handed_on = (struct mk_buf){ 0 };
	pthread_mutex_unlock(&s->lock);
	for (size_t at = 0; at < keys.n; at += TOLD_MAX * 8)
		mk_channel_send(r->peer, MK_FRAME_COPY_REPLAYED, (struct mk_str){ keys.p + at,
			keys.n - at < TOLD_MAX * 8 ? keys.n - at : TOLD_MAX * 8 }, NULL, false);
	mk_buf_free(&keys);
	mk_free(r);
}

/* ---- this node is back -------------------------------------------------------------- */

/* Before this process was there, others have handed these on. */
static struct { pthread_mutex_t lock; struct mk_buf keys; bool is_sorted; } done =
	{ .lock = PTHREAD_MUTEX_INITIALIZER };

/* Any order will do. */
static int by_bytes(const void *a, const void *b) { return memcmp(a, b, 8); }

static bool is_done(uint64_t key)
{
	key = htole64(key);
	return done.keys.n != 0 && bsearch(&key, done.keys.p, done.keys.n / 8, 8, by_bytes) != NULL;
}

bool mk_adapter_was_handed_on(const struct mk_stanza *s)
{
	bool is_found;

	pthread_mutex_lock(&done.lock);
	if (!done.is_sorted && done.keys.n != 0)
		qsort(done.keys.p, done.keys.n / 8, 8, by_bytes);
	done.is_sorted = true;
	is_found = is_done(key_of(s)) || is_done((uint64_t)mk_stanza_uid(s));
	pthread_mutex_unlock(&done.lock);
	return is_found;
}

/* ---- for the rest of the folder ------------------------------------------------------ */

bool mk_adapter_copies_heard(int peer, const struct mk_frame *f)
{
	struct shelf *s = &shelves[peer];
	bool is_copy = f->type == MK_FRAME_COPY || f->type == MK_FRAME_COPY_BY_UID, is_good = true;

	if (!is_copy && (f->body.n == 0 || f->body.n % 8 != 0))
		return false;
	if (f->type == MK_FRAME_COPY_REPLAYED) {
		pthread_mutex_lock(&done.lock);
		mk_buf_add(&done.keys, f->body.p, f->body.n);
		done.is_sorted = false;
		pthread_mutex_unlock(&done.lock);
		return true;
	}
	pthread_mutex_lock(&s->lock);
	if (is_copy)
		is_good = on_copy(s, f);
	else
		on_ends(s, f->body);
	pthread_mutex_unlock(&s->lock);
	return is_good;
}

void mk_adapter_copies_peer_is(int peer, bool up)
{
	int now = atomic_load(&partner);
	struct return_of *r;
	struct loss *x;

	if (now < 0 || (now == peer && !up))
		choose_partner();
	if (!up) {
		x = mk_alloc(sizeof *x);
		x->peer = peer;
		x->msg.fn = hear_last_words;
		mk_worker_post(mk_worker(0), &x->msg);
		return;
	}
	r = mk_alloc(sizeof *r);
	r->peer = peer;
	r->msg.fn = tell_handed_on;
	mk_worker_post(mk_worker(0), &r->msg);
}

void mk_adapter_copies_begin(void)
{
	for (int k = 0; k < MK_NODES_MAX; k++) {
		pthread_mutex_init(&shelves[k].lock, NULL);
		mk_map_init(&shelves[k].by_key, key_eq);
	}
	is_on = true;
}

void mk_adapter_copies_end(void)
{
	mk_list_remove(&here.tell.node);
	mk_buf_free(&here.text);
	mk_buf_free(&here.ends);
}
