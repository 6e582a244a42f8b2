/*
 * adapter/standby.c - sessions that can be resumed, on a second node
 *
 * When such a session changes, its account is packed and sent to its heir: the node that would be its home
 * next (heir.c). What is written to the client waits until the heir has answered. So the heir has a copy that
 * knows all that the client has seen, or has none: an account that can't be packed now takes its copy back.
 *
 * One copy of an account is under way at a time. The next one has all that changed meanwhile.
 */
#include "cluster/adapter/adapter.h"

#include <meerkat/backoff.h>
#include <stdlib.h>

#include "cluster/wire/field.h"
#include "route/route.h"
#include "session/pack.h"
#include "stream/stream.h"
#include "base/ban.h"

#define COPY_MAX   (1u << 20)          /* bytes; a larger account has no copy   */
#define BYTES_A_MS 10000               /* of copies of one account              */
#define AGAIN_MIN  10                  /* ms until the next attempt, twice as long each time */
#define AGAIN_MAX  1000
#define ASK_MS     5000
/* The node that sent a message may not have heard yet that it has arrived. It would send it again. */
#define LATELY     (2000 * INT64_C(1000))
#define LATELY_MAX 1024

struct taken { uint64_t key; mk_usec at; };
struct came { struct mk_list node; struct mk_stanza *stanza; struct mk_jid *to; };

/* An account with such sessions. */
struct standby {
	struct mk_map_node node;
	struct mk_jid *who;
	struct mk_task task;
	struct mk_wtimer timer;
	int heir;                      /* who may have a copy; < 0: nobody      */
	bool is_asked;                 /* an answer has to come                 */
	bool has_changed;              /* since the last copy was made          */
	bool is_pausing;               /* the timer runs, and changes wait for it */
	bool is_behind;                /* the last copy is not all              */
	uint32_t bytes, again_ms;      /* of the last copy; the last pause after a failure */
	struct mk_buf lately;          /* of struct taken, oldest first         */
	/* If it is inherited: */
	struct mk_buf had;             /* sorted keys of messages that it had on the lost node */
	struct mk_list came;           /* for sessions that are not resumed yet */
};
static _Thread_local struct { struct mk_map all; bool is_over; } here;

static bool is_of(const struct mk_map_node *n, const void *who, size_t size)
{
	(void)size;
	return mk_jid_bare_eq(MK_CONTAINER(n, struct standby, node)->who, who);
}

static struct standby *find(const struct mk_jid *who)
{
	struct mk_map_node *n;

	if (here.all.eq == NULL)
		mk_map_init(&here.all, is_of);
	n = mk_map_find(&here.all, who->bare_hash >> 8, who, 0);
	return n != NULL ? MK_CONTAINER(n, struct standby, node) : NULL;
}

static void copy(struct mk_task *t);

static struct standby *standby_of(const struct mk_jid *who)
{
	struct standby *b = find(who);

	if (b != NULL)
		return b;
	b = mk_alloc(sizeof *b);
	b->who = mk_jid_to_bare(who);
	b->task.run = copy;
	b->heir = MK_NODE_NONE;
	mk_list_init(&b->came);
	mk_map_insert(&here.all, &b->node, who->bare_hash >> 8);
	return b;
}

static void came_free(struct came *c)
{
	mk_list_remove(&c->node);
	mk_stanza_unref(&c->stanza);
	mk_jid_unref(&c->to);
	mk_free(c);
}

static void standby_free(struct standby *b)
{
	mk_map_remove(&here.all, &b->node);
	mk_list_remove(&b->task.node);
	mk_wtimer_stop(&b->timer);
	MK_LIST_EACH(n, &b->came)
		came_free(MK_CONTAINER(n, struct came, node));
	mk_buf_free(&b->lately);
	mk_buf_free(&b->had);
	mk_jid_unref(&b->who);
	mk_free(b);
}

/* ---- making copies ----------------------------------------------------------------- */

static void copy_soon(struct standby *b)
{
	b->has_changed = true;
	if (!b->is_asked && !b->is_pausing)
		mk_worker_at_turn_end(&b->task);
}

static void pause_is_over(struct mk_wtimer *t)
{
	struct standby *b = MK_CONTAINER(t, struct standby, timer);

	b->is_pausing = false;
	if (b->has_changed || b->is_behind)
		copy_soon(b);
}

/* False: none of its sessions can be resumed any more. */
static bool each_stream(const struct standby *b, void (*fn)(struct mk_stream *st))
{
	struct mk_entity *e = mk_entity_find(b->who);
	bool has_any = false;

	if (e == NULL)
		return false;
	mk_entity_keep(e);
	for (struct mk_session *s = e->sessions, *next; s != NULL; s = next) {
		next = s->next;
		has_any |= (s->flags & MK_SES_COPIED) != 0;
		if (s->stream != NULL)
			fn(s->stream);
	}
	mk_entity_unkeep(e);
	return has_any;
}

/* The heir has what was packed, or no copy that it could use. */
static void go_on(struct standby *b)
{
	uint32_t pause_ms = b->bytes / BYTES_A_MS;

	if (!each_stream(b, mk_stream_let_out) && b->heir < 0) {
		standby_free(b);
		return;
	}
	b->again_ms = b->is_behind ? (uint32_t)mk_backoff_next(AGAIN_MIN, AGAIN_MAX, b->again_ms) : 0;
	b->is_pausing = pause_ms != 0;
	if (b->is_pausing || b->is_behind)
		mk_wtimer_start(&b->timer, b->is_pausing ? pause_ms : b->again_ms, pause_is_over);
	if (b->has_changed)
		copy_soon(b);
}

static void answered(struct mk_inst *i, const struct mk_cluster_reply *r, size_t n, void *standby)
{
	struct standby *b = standby;

	(void)i, (void)n;
	b->is_asked = false;
	if (here.is_over) {
		mk_adapter_standby_end();
		return;
	}
	b->is_behind |= r->err == -MK_ETIMEOUT || r->err == -MK_ECLOSED || r->err == -MK_ELIMIT;
	go_on(b);
}

static uint64_t key_of(const struct mk_session *s, int64_t uid)
{
	return mk_node_hash(mk_jid_resource(s->jid)) * UINT64_C(0x9e3779b97f4a7c15) + (uint64_t)uid;
}

/* Forgets the older ones. */
static void add_lately(struct standby *b, struct mk_buf *to)
{
	const struct taken *v = (const void *)b->lately.p;
	size_t n = b->lately.n / sizeof *v, first = n > LATELY_MAX ? n - LATELY_MAX : 0;
	struct mk_buf rest = { 0 };

	while (first < n && mk_self->now - v[first].at > LATELY)
		first++;
	mk_field_add_int(to, n - first);
	for (size_t k = first; k < n; k++)
		mk_field_add_u64(to, v[k].key);
	if (first == 0)
		return;
	if (first < n)
		mk_buf_add(&rest, v + first, (n - first) * sizeof *v);
	mk_buf_free(&b->lately);
	b->lately = rest;
}

/* Adds nothing if there is no copy to be made. */
static void add_account(struct standby *b, struct mk_buf *to)
{
	const struct mk_entity *e = mk_entity_find(b->who);
	struct mk_pack *p = mk_pack_new(false);
	struct mk_buf keys = { 0 };
	int r = e != NULL ? mk_entity_copy(e, p, &b->is_behind) : -MK_ENOENT;

	add_lately(b, &keys);
	if (r == 0 && p->n <= COPY_MAX) {
		mk_buf_add(to, keys.p, keys.n);
		mk_field_add_str(to, (struct mk_str){ p->p, p->n });
	}
	b->bytes = p->n < COPY_MAX ? (uint32_t)p->n : COPY_MAX;
	b->is_behind |= r == -MK_EAGAIN;
	mk_buf_free(&keys);
	mk_pack_free(&p);
}

static void copy(struct mk_task *t)
{
	struct standby *b = MK_CONTAINER(t, struct standby, task);
	int heir = mk_node_successor_of(b->who), was = b->heir;
	struct mk_buf account = { 0 };

	mk_wtimer_stop(&b->timer);
	b->has_changed = b->is_behind = false;
	b->bytes = 0;
	each_stream(b, mk_stream_mark);
	if (heir >= 0)
		add_account(b, &account);
	else
		mk_buf_free(&b->lately);
	b->heir = account.n != 0 ? heir : MK_NODE_NONE;
	if (was >= 0 && b->heir >= 0 && was != b->heir)
		mk_adapter_tell_heir(was, b->who, MK_STR_NONE, 0, NULL, NULL);
	b->is_asked = was >= 0 || b->heir >= 0;
	if (b->is_asked)
		mk_adapter_tell_heir(b->heir >= 0 ? b->heir : was, b->who,
			(struct mk_str){ account.p, account.n }, ASK_MS, answered, b);
	else
		go_on(b);
	mk_buf_free(&account);
}

/* ---- what the core tells ----------------------------------------------------------- */

void mk_adapter_session_changed(struct mk_session *s)
{
	struct standby *b;

	if (here.is_over)
		return;
	b = standby_of(s->jid);
	copy_soon(b);
	if (!(s->flags & MK_SES_UNCLAIMED) || (s->stream == NULL && !(s->flags & MK_SES_CLOSING)))
		return;
	s->flags &= (uint16_t)~MK_SES_UNCLAIMED;
	MK_LIST_EACH(n, &b->came)
		if (mk_jid_eq(MK_CONTAINER(n, struct came, node)->to, s->jid))
			came_free(MK_CONTAINER(n, struct came, node));
}

void mk_adapter_session_queued(struct mk_session *s, struct mk_stanza *st)
{
	struct standby *b = find(s->jid);
	struct came *c;

	if (b == NULL)
		return;
	if (st->kind == MK_MESSAGE)
		mk_buf_add(&b->lately, &(struct taken){ key_of(s, mk_stanza_uid(st)), mk_self->now },
			sizeof(struct taken));
	if (!(s->flags & MK_SES_UNCLAIMED))
		return;
	c = mk_alloc(sizeof *c);
	c->stanza = mk_stanza_ref(st);
	c->to = mk_jid_ref(s->jid);
	mk_list_push(&b->came, &c->node);
}

void mk_adapter_session_holds(const struct mk_session *s, int64_t uid)
{
	const uint64_t keys[] = { key_of(s, uid), (uint64_t)uid };

	mk_buf_add(&standby_of(s->jid)->had, keys, sizeof keys);
}

/* Any order will do. */
static int by_bytes(const void *a, const void *b) { return memcmp(a, b, sizeof(uint64_t)); }

static bool has(const struct mk_buf *keys, uint64_t key)
{
	return keys->n != 0 && bsearch(&key, keys->p, keys->n / sizeof key, sizeof key, by_bytes) != NULL;
}

/* What is in the queue of one session comes again for the whole account (copies.c). */
bool mk_adapter_session_had(const struct mk_session *s, const struct mk_stanza *st)
{
	const struct standby *b = find(s->jid);

	return b != NULL && st->kind == MK_MESSAGE && (has(&b->had, key_of(s, mk_stanza_uid(st))) ||
		((st->flags & MK_STANZA_REPLAYED) && has(&b->had, (uint64_t)mk_stanza_uid(st))));
}

/* ---- for the rest of the folder ------------------------------------------------------ */

void mk_adapter_standby_open(struct mk_entity *e, struct mk_str account)
{
	struct mk_fields f = mk_fields_of(account);
	struct standby *b;
	struct mk_str packed;

	if (here.is_over || e->sessions != NULL)
		return;
	b = standby_of(e->jid);
	mk_buf_clear(&b->had);
	for (uint64_t n = mk_field_int(&f, LATELY_MAX); n > 0; n--)
		mk_buf_add(&b->had, &(uint64_t){ mk_field_u64(&f) }, sizeof(uint64_t));
	packed = mk_field_str(&f, COPY_MAX);
	if (mk_fields_end(&f) == 0)
		mk_entity_inherit(e, packed);
	if (b->had.n != 0)
		qsort(b->had.p, b->had.n / sizeof(uint64_t), sizeof(uint64_t), by_bytes);
	copy_soon(b);
	mk_entity_go_on(e);
}

void mk_adapter_standby_gives_way(struct mk_entity *e)
{
	struct standby *b = find(e->jid);

	if (b == NULL)
		return;
	MK_LIST_EACH(n, &b->came) {
		struct came *c = MK_CONTAINER(n, struct came, node);
		mk_redeliver(c->stanza, c->to);
		came_free(c);
	}
	for (struct mk_session *s = e->sessions, *next; s != NULL; s = next) {
		next = s->next;
		if (s->flags & MK_SES_UNCLAIMED)
			mk_session_close(s, MK_CLOSE_MOVED, NULL, NULL);
	}
}

struct renewal { struct mk_msg msg; int peer; };

static bool renew_one(struct mk_map_node *n, void *renewal)
{
	struct standby *b = MK_CONTAINER(n, struct standby, node);
	int heir = mk_node_successor_of(b->who);

	if (heir != b->heir || heir == ((const struct renewal *)renewal)->peer)
		copy_soon(b);
	return true;
}

static void renew_here(struct mk_msg *m)
{
	struct renewal *r = MK_CONTAINER(m, struct renewal, msg);

	if (!here.is_over)
		mk_map_each(&here.all, renew_one, r);
	mk_free(r);
}

void mk_adapter_standby_renew(int peer)
{
	for (unsigned k = 0; k < mk_worker_count; k++) {
		struct renewal *r = mk_alloc(sizeof *r);

		*r = (struct renewal){ { NULL, renew_here }, peer };
		mk_worker_post(mk_worker(k), &r->msg);
	}
}

static bool end_one(struct mk_map_node *n, void *arg)
{
	struct standby *b = MK_CONTAINER(n, struct standby, node);

	(void)arg;
	if (!b->is_asked)              /* else its answer comes in any case     */
		standby_free(b);
	return true;
}

void mk_adapter_standby_end(void)
{
	here.is_over = true;
	mk_map_each(&here.all, end_one, NULL);
	if (here.all.count == 0)
		mk_map_fini(&here.all);
}
