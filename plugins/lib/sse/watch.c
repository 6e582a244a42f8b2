/*
 * sse/watch.c - which nodes have a stream of an account
 *
 * Every node keeps that list, because any of them becomes the account's home when a client logs in there. An
 * entry lasts LEASE_MS; streams renew it.
 */
#include "sse.h"

#include <meerkat/array.h>
#include <meerkat/workaround.h>
#include <meerkat/map.h>
#include <meerkat/svc/rooms.h>
#include <pthread.h>
#include <stdatomic.h>

#define LEASE_MS (3 * SSE_BEAT_MS)

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

struct watch { struct mk_map_node by_account; struct mk_list by_age; struct mk_jid *jid; int node;
	mk_usec until; };

static bool is_of(const struct mk_map_node *n, const void *account, size_t)
{
	return mk_jid_bare_eq(MK_CONTAINER(n, struct watch, by_account)->jid, account);
}

static struct mk_map watches;
static struct mk_list leases = { &leases, &leases };   /* the first to end comes first */
static _Atomic bool has_watches;

/* The first watch of an account, or the next one behind w. Under the lock. */
static struct watch *watch_next(const struct mk_jid *account, const struct watch *w)
{
	struct mk_map_node *n = w == NULL ? mk_map_find(&watches, mk_jid_hash(account), account, 0)
		: mk_map_find_next(&watches, &w->by_account, account, 0);

	return n != NULL ? MK_CONTAINER(n, struct watch, by_account) : NULL;
}

static void expire(mk_usec now)
{
	MK_LIST_EACH(n, &leases) {
		struct watch *w = MK_CONTAINER(n, struct watch, by_age);

		if (w->until >= now)
			return;
		mk_map_remove(&watches, &w->by_account);
		mk_list_remove(n);
		mk_jid_unref(&w->jid);
		mk_free(w);
	}
	mk_map_fini(&watches);
	mk_map_init(&watches, is_of);
	atomic_store(&has_watches, false);
}

/*
 * What this node still writes, another one does not see. So it hears of it when that is done; id: of what
 * the archive has to have, or 0 for all so far.
 */
struct settling {
	struct mk_jid *me;
	int64_t id;
	struct mk_str notice;          /* owned; for the nodes                  */
	int *node;
	uint32_t n;
	struct mk_cluster_question *question;  /* or NULL                       */
};

static void settle(struct mk_inst *, struct mk_store *st, void *data)
{
	const struct settling *x = data;
	struct mk_inst *giver;
	const struct mk_archive_svc *svc = sse_archive(x->me, &giver);
	struct mk_archive_entry e;

	/* It waits for what was appended. */
	if (svc != NULL)
		svc->get(giver, st, x->me, x->id, &e);
}

static void tell(struct mk_inst *i, const struct mk_jid *me, int node, struct mk_str notice)
{
	/* A cluster message would wait behind the account's queued stanzas. By then a stream may have read
	 * so far ahead that it no longer remembers the id, and would send the event again. */
	if (node == MK_CLUSTER_HERE) {
		sse_notify(i, me, notice);
		return;
	}
	mk_cluster_tell(i, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg), .version = 1,
		.name = "news", .node = node, .about = me, .bytes = notice });
}

static void settled(struct mk_inst *i, void *data)
{
	struct settling *x = data;

	while (x->n > 0)
		tell(i, x->me, x->node[--x->n], x->notice);
	if (x->question != NULL)
		mk_cluster_answer(&x->question, 0, MK_STR_NONE);
	mk_jid_unref(&x->me);
	mk_free((char *)(uintptr_t)x->notice.p);
	mk_free(x->node);
	mk_free(x);
}

static void on_watch(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	struct watch *w;
	struct settling *x;

	pthread_mutex_lock(&lock);
	expire(mk_now_usec());
	w = watch_next(m->about, NULL);
	while (w != NULL && w->node != m->node)
		w = watch_next(m->about, w);
	if (w == NULL) {
		w = mk_alloc(sizeof *w);
		*w = (struct watch){ .jid = mk_jid_to_bare(m->about), .node = m->node };
		mk_map_insert(&watches, &w->by_account, mk_jid_hash(w->jid));
		atomic_store(&has_watches, true);
	}
	w->until = mk_now_usec() + LEASE_MS * INT64_C(1000);
	mk_list_remove(&w->by_age);
	mk_list_push(&leases, &w->by_age);
	pthread_mutex_unlock(&lock);
	/* Only the home is asked for an answer. */
	if (m->node == MK_CLUSTER_HERE || q == NULL) {
		if (q != NULL)
			mk_cluster_answer(&q, 0, MK_STR_NONE);
		return;
	}
	x = mk_alloc(sizeof *x);
	*x = (struct settling){ .me = mk_jid_ref(m->about), .question = q };
	mk_job(i, settle, settled, x);
}

/* Archives keep the messages of rooms only on request. MongooseIM's streams have all messages. */
static bool needs_text(const struct mk_ev_stanza *ev)
{
	struct mk_inst *giver;

	return mk_stanza_type(ev->stanza) == MK_TYPE_GROUPCHAT ||
		mk_domain_workaround(ev->to, &wa_all_messages) || sse_archive(ev->to, &giver) == NULL;
}

/* The id of what came; and, if the account's archive may lack it, its text. */
static struct mk_str notice_of(const struct mk_ev_stanza *ev)
{
	struct mk_arena *a = mk_turn_arena();
	int64_t id = mk_stanza_uid(ev->stanza);
	struct mk_str text = MK_STR_NONE;
	struct mk_elem *m;
	char *b;

	/* One stanza may go to many recipients, with the address of the first. */
	if (needs_text(ev) && mk_elem_read(a, mk_stanza_write(a, ev->stanza), &m) == 0) {
		mk_elem_set(m, "to", mk_jid_full(ev->to));
		text = mk_elem_write(a, m);
	}
	b = mk_arena_alloc(a, sizeof id + text.n);
	memcpy(b, &id, sizeof id);
	if (text.n != 0)
		memcpy(b + sizeof id, text.p, text.n);
	return (struct mk_str){ b, sizeof id + text.n };
}

static void on_accepted(struct mk_inst *i, const struct mk_ev_stanza *ev)
{
	struct mk_str notice;
	struct settling x = { .id = 0 }, *later;

	if (!atomic_load_explicit(&has_watches, memory_order_relaxed) ||
	    mk_room_notice_of(ev) != MK_ROOM_NOTICE_NONE)
		return;
	pthread_mutex_lock(&lock);
	expire(mk_now_usec());
	for (struct watch *w = NULL; (w = watch_next(ev->to, w)) != NULL;) {
		MK_PUSH(x.node, x.n) = w->node;
		if (x.me == NULL)
			x.me = mk_jid_ref(w->jid);
	}
	pthread_mutex_unlock(&lock);
	if (x.n == 0)
		return;
	notice = notice_of(ev);
	x.id = mk_stanza_uid(ev->stanza);
	for (uint32_t k = x.n; k > 0; k--)
		if (x.node[k - 1] == MK_CLUSTER_HERE) {
			tell(i, x.me, x.node[k - 1], notice);
			x.node[k - 1] = x.node[--x.n];
		}
	if (x.n != 0) {
		later = mk_alloc(sizeof *later);
		*later = x;
		later->notice = (struct mk_str){ memcpy(mk_alloc(notice.n), notice.p, notice.n), notice.n };
		mk_job(i, settle, settled, later);
	} else {
		mk_jid_unref(&x.me);
		mk_free(x.node);
	}
}

int watch_start(struct mk_inst *i)
{
	int r = mk_cluster_handle(i, "watch", 1, on_watch);

	return r < 0 ? r : mk_on_message_accepted(i, MK_PRIO_COPY + 10, on_accepted);
}

void watch_stop(void) { expire(INT64_MAX); }
