/*
 * session/delivered.c - see delivered.h and meerkat/delivery.h
 *
 * A record is an array that is sorted by uid. Uids grow with time, so nearly every message is appended.
 */
#include "session/delivered.h"

#include <meerkat/delivery.h>

#include "loop/worker.h"
#include "store/store.h"
#include "xml/pack.h"
#include "base/ban.h"

#define FIRST_SIZE   4
#define REPLICA_MAX  1024              /* entries in a replica, which is sent at each change */
#define PINNED       UINT32_MAX

/* The forms in which a message can come. They are packed. */
enum {
	ONCE = 1,                      /* it was routed by mk_send_once         */
	STORABLE = 2,                  /* the session answers for it until its client has it */
	COPY = 4,                      /* a carbon copy, or anything else that is not storable */
	FORMS = 7,
};

struct entry {
	int64_t uid;
	uint32_t until;                /* in seconds of the worker's clock, or PINNED */
	uint8_t given;                 /* forms                                 */
	uint8_t queued;                /* those of them that no longer wait in a job or a backlog */
};
struct record {
	struct mk_map_node node;
	struct mk_wtimer timer;
	struct mk_jid *address;        /* ref                                   */
	struct entry *v;
	uint32_t n, size;
};

static _Thread_local struct mk_map records;

static uint32_t now_s(void) { return (uint32_t)(mk_self->now / 1000000); }
static uint8_t form_of(const struct mk_stanza *s) { return s->flags & MK_STANZA_STORABLE ? STORABLE : COPY; }

/* ---- expiry -------------------------------------------------------------------------- */

static _Atomic uint32_t node_lost_s;

void mk_delivered_node_lost(void) { node_lost_s = (uint32_t)(mk_now_usec() / 1000000); }

mk_usec mk_delivered_node_lost_at(void) { return node_lost_s * INT64_C(1000000); }

/* Until when the entry stays, given the faults that are known now. */
static uint32_t expiry_of(struct entry *e, uint32_t now)
{
	uint32_t lost = node_lost_s, outage;

	if (lost != 0 && e->until >= lost && e->until - lost <= 2 * MK_DELIVERED_SHORT_S)
		e->until = lost + MK_DELIVERED_LONG_S;
	if (e->until >= now || now - e->until > MK_DELIVERED_OUTAGE_S)
		return e->until;
	outage = (uint32_t)(mk_stores_outage_at() / 1000000);
	return outage != 0 ? outage + MK_DELIVERED_SHORT_S : e->until;
}

/* ---- records ------------------------------------------------------------------------- */

/* The lowest bits have chosen the worker. */
static uint64_t hash_of(const struct mk_jid *address) { return address->bare_hash >> 8; }

static struct record *record_find(const struct mk_jid *address)
{
	for (struct mk_map_node *n = mk_map_first(&records, hash_of(address)); n != NULL; n = n->next) {
		struct record *r = MK_CONTAINER(n, struct record, node);

		if (r->address == address || (n->hash == hash_of(address) && mk_jid_eq(r->address, address)))
			return r;
	}
	return NULL;
}

static void record_free(struct record *r)
{
	mk_map_remove(&records, &r->node);
	mk_wtimer_stop(&r->timer);
	mk_jid_unref(&r->address);
	mk_free(r->v);
	mk_free(r);
}

/* Removes what has expired or is too much, and leaves room for as many entries as stay. Returns the latest
 * expiry of those that are not pinned, or 0. */
static uint32_t prune(struct record *r)
{
	uint32_t now = now_s(), n = 0, latest = 0;

	for (uint32_t k = r->n > MK_DELIVERED_KEPT ? r->n - MK_DELIVERED_KEPT : 0; k < r->n; k++) {
		uint32_t until = expiry_of(&r->v[k], now);

		if (until < now)
			continue;
		if (until > latest && until != PINNED)
			latest = until;
		r->v[n++] = r->v[k];
	}
	r->n = n;
	r->size = n < FIRST_SIZE ? FIRST_SIZE : 2 * n;
	r->v = mk_realloc(r->v, r->size * sizeof *r->v);
	return latest;
}

static void on_expiry(struct mk_wtimer *t)
{
	struct record *r = MK_CONTAINER(t, struct record, timer);
	uint32_t latest = prune(r);

	if (r->n == 0)
		record_free(r);
	else if (latest != 0)
		mk_wtimer_start(t, (latest - now_s() + 1) * INT64_C(1000), on_expiry);
}

static void expire_later(struct record *r)
{
	if (!mk_wtimer_is_running(&r->timer))
		mk_wtimer_start(&r->timer, (MK_DELIVERED_SHORT_S + 1) * INT64_C(1000), on_expiry);
}

/* The index of the first entry whose uid is not less. */
static uint32_t position(const struct record *r, int64_t uid)
{
	uint32_t low = 0, high = r->n;

	if (high == 0 || r->v[high - 1].uid < uid)
		return high;
	if (r->v[high - 1].uid == uid)
		return high - 1;
	while (low < high) {
		uint32_t middle = (low + high) / 2;

		if (r->v[middle].uid < uid)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

static struct entry *entry_find(const struct mk_session *s, const struct mk_stanza *st)
{
	struct record *r = record_find(s->jid);
	int64_t uid = r != NULL ? mk_stanza_uid(st) : 0;
	uint32_t k = r != NULL ? position(r, uid) : 0;

	return r != NULL && k < r->n && r->v[k].uid == uid ? &r->v[k] : NULL;
}

/* Makes the entry if it is missing, and keeps it at least until then. */
static struct entry *entry_get(const struct mk_jid *address, int64_t uid, uint32_t until)
{
	struct record *r = record_find(address);
	uint32_t k;

	if (r == NULL) {
		r = mk_alloc(sizeof *r);
		r->address = mk_jid_ref(address);
		mk_map_insert(&records, &r->node, hash_of(address));
	}
	if (r->n == r->size)
		prune(r);
	expire_later(r);
	k = position(r, uid);
	if (k == r->n || r->v[k].uid != uid) {
		if (k != r->n)
			memmove(r->v + k + 1, r->v + k, (r->n - k) * sizeof *r->v);
		r->v[k] = (struct entry){ .uid = uid };
		r->n++;
	}
	if (r->v[k].until < until)
		r->v[k].until = until;
	return &r->v[k];
}

/* ---- deliveries ---------------------------------------------------------------------- */

bool mk_delivered_once(const struct mk_jid *to, const struct mk_stanza *st)
{
	struct entry *e = entry_get(to, mk_stanza_uid(st), now_s() + MK_DELIVERED_SHORT_S);
	bool is_repeat = e->given & ONCE;

	e->given |= ONCE;
	return is_repeat;
}

bool mk_delivered_has(const struct mk_session *s, const struct mk_stanza *st, bool is_again)
{
	const struct entry *e;

	/* Rooms and PubSub repeat other messages on purpose, as history or as the last item. */
	if (!is_again && !(st->flags & (MK_STANZA_STORABLE | MK_STANZA_REPLAYED)))
		return false;
	e = entry_find(s, st);
	if (e == NULL || !(e->given & (STORABLE | COPY)))
		return false;
	if (e->given & STORABLE || form_of(st) == COPY || s->flags & MK_SES_DORMANT)
		return true;
	/* Nobody answers for a copy that the client may still miss, so the message must go on: see
	 * mk_session_has_copy. */
	return !(s->flags & (MK_SES_ACKS | MK_SES_BACKLOG));
}

void mk_delivered_add(const struct mk_session *s, const struct mk_stanza *st, bool is_again)
{
	bool is_storable = st->flags & MK_STANZA_STORABLE;
	bool is_long = is_again || (is_storable && s->entity->sessions_n > 1);
	uint32_t seconds = is_long ? MK_DELIVERED_LONG_S : MK_DELIVERED_SHORT_S;

	/* On a single server, only another session or offline storage can bring a message again. A failover
	 * also replays journaled ones that are not storable, such as a room's from another region. */
	if (is_long || (mk_cluster != NULL && (is_storable || mk_stanza_is_kept(st))) ||
	    s->flags & MK_SES_COPIED)
		entry_get(s->jid, mk_stanza_uid(st), now_s() + seconds)->given |= form_of(st);
}

void mk_delivered_queued(const struct mk_session *s, const struct mk_stanza *st)
{
	struct entry *e = entry_find(s, st);

	if (e != NULL)
		e->queued |= e->given & (ONCE | form_of(st));
}

void mk_delivered_undo(const struct mk_session *s, const struct mk_stanza *st)
{
	struct entry *e = entry_find(s, st);

	if (e != NULL)
		e->given &= (uint8_t)~form_of(st);
}

void mk_delivered_end(const struct mk_session *s)
{
	struct record *r = record_find(s->jid);

	if (r != NULL)
		record_free(r);
}

/* ---- for the plugin that keeps unacknowledged stanzas ----------------------------------- */

bool mk_session_has_copy(const struct mk_session *s, const struct mk_stanza *message)
{
	const struct entry *e = message->flags & MK_STANZA_STORABLE ? entry_find(s, message) : NULL;

	return e != NULL && e->given & COPY;
}

void mk_session_record(struct mk_session *s, int64_t uid, uint32_t flags)
{
	struct entry *e = entry_get(s->jid, uid, flags & MK_RECORD_PINNED ? PINNED
		: now_s() + MK_DELIVERED_LONG_S);
	uint8_t form = flags & MK_RECORD_COPY ? COPY : STORABLE;

	e->given |= form;
	e->queued |= form;
}

void mk_session_unpin_record(struct mk_session *s)
{
	struct record *r = record_find(s->jid);

	if (r == NULL)
		return;
	for (uint32_t k = 0; k < r->n; k++)
		if (r->v[k].until == PINNED)
			r->v[k].until = now_s() + MK_DELIVERED_LONG_S;
	expire_later(r);
}

/* ---- to another process ---------------------------------------------------------------- */

/* A replica lacks the backlog, and what waits for a job. So it must not filter the replay of those. */
bool mk_delivered_pack(const struct mk_session *s, struct mk_pack *p)
{
	const struct record *r = record_find(s->jid);
	uint32_t n = r != NULL ? r->n : 0, now = now_s();
	int64_t last = 0;

	for (uint32_t k = p->is_copy && n > REPLICA_MAX ? n - REPLICA_MAX : 0; k < n; k++) {
		struct entry *e = &r->v[k];
		uint32_t until = expiry_of(e, now);
		uint8_t given = p->is_copy ? e->queued : e->given;

		if (given == 0 || until < now || e->uid <= 0)
			continue;
		mk_pack_int(p, e->uid - last);
		mk_pack_int(p, until == PINNED ? -1 : (int64_t)until - now);
		mk_pack_int(p, given | e->queued << 3);
		last = e->uid;
	}
	mk_pack_int(p, 0);
	return last != 0;
}

void mk_delivered_unpack(const struct mk_session *s, struct mk_unpack *u)
{
	int64_t uid = 0, step;

	while ((step = mk_unpack_int(u, 0, INT64_MAX - uid)) != 0 && mk_unpack_ok(u)) {
		int64_t left = mk_unpack_int(u, -1, INT32_MAX), forms = mk_unpack_int(u, 0, INT64_MAX);
		struct entry *e;

		uid += step;
		e = entry_get(s->jid, uid, left < 0 ? PINNED : now_s() + (uint32_t)left);
		e->given |= forms & FORMS;
		e->queued |= forms >> 3 & FORMS;
	}
}

static bool end_record(struct mk_map_node *n, void *)
{
	record_free(MK_CONTAINER(n, struct record, node));
	return true;
}

void mk_delivered_worker_fini(void)
{
	mk_map_each(&records, end_record, NULL);
	mk_map_fini(&records);
}
