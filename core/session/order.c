/*
 * session/order.c - see order.h
 *
 * An envelope follows each result through the queues, which are FIFO. It carries the output that was sent
 * after this result and before the next one.
 */
#include "session/order.h"

#include "session/parcel.h"
#include "base/ban.h"

enum { BUCKETS = 64 };

struct result {
	struct mk_list node;           /* in its bucket, oldest first           */
	struct mk_session *session;    /* ref                                   */
	struct mk_list deferred;
};
struct deferred { struct mk_list node; struct mk_stanza *stanza; };

static _Thread_local struct mk_list buckets[BUCKETS];

static struct mk_list *bucket_of(const struct mk_session *s)
{
	/* The low bits of the hash have chosen the worker. */
	struct mk_list *bucket = &buckets[(s->jid->bare_hash >> 16) % BUCKETS];

	if (bucket->next == NULL)
		mk_list_init(bucket);
	return bucket;
}

static void send_deferred(struct result *r, bool has_moved)
{
	struct mk_list *n;

	while ((n = mk_list_pop(&r->deferred)) != NULL) {
		struct deferred *d = MK_CONTAINER(n, struct deferred, node);

		if (has_moved)
			mk_send_to(d->stanza, r->session->jid);
		else if (mk_session_is_open(r->session))
			mk_session_deliver(r->session, d->stanza, NULL);
		mk_stanza_unref(&d->stanza);
		mk_free(d);
	}
}

static void end(struct mk_parcel *p, bool has_moved)
{
	struct result *r = p->data;

	send_deferred(r, has_moved);
	mk_list_remove(&r->node);
	mk_session_unref(&r->session);
	mk_free(r);
	mk_parcel_free(p);
}

static void arrive(struct mk_parcel *p, struct mk_entity *)
{
	end(p, false);
}

/* The session has moved to another node, and the result was sent after it. */
static bool follow(struct mk_parcel *p)
{
	end(p, true);
	return true;
}

void mk_order_result_routed(struct mk_session *s)
{
	static const struct mk_parcel_kind kind = { .run = arrive, .follow = follow };
	struct mk_parcel *p = mk_parcel_new(&kind);
	struct result *r = mk_alloc(sizeof *r);

	r->session = mk_session_ref(s);
	mk_list_init(&r->deferred);
	mk_list_push(bucket_of(s), &r->node);
	p->to = mk_jid_ref(s->jid);
	p->dest.worker = mk_self;
	p->data = r;
	mk_parcel_send(p);
}

bool mk_order_defers(struct mk_session *s, struct mk_stanza *st)
{
	const struct mk_list *bucket = bucket_of(s);

	for (struct mk_list *n = bucket->prev; n != bucket; n = n->prev) {
		struct result *r = MK_CONTAINER(n, struct result, node);
		struct deferred *d;

		if (r->session != s)
			continue;
		d = mk_alloc(sizeof *d);
		mk_stanza_seal(st);
		d->stanza = mk_stanza_ref(st);
		mk_list_push(&r->deferred, &d->node);
		return true;
	}
	return false;
}

void mk_order_flush(struct mk_session *s)
{
	const struct mk_list *bucket = bucket_of(s);

	for (struct mk_list *n = bucket->next; n != bucket; n = n->next) {
		struct result *r = MK_CONTAINER(n, struct result, node);

		if (r->session == s)
			send_deferred(r, false);
	}
}
