/*
 * sse/watch.c - who wants to hear of an account: at its home, which may be another node
 *
 * It knows so for LEASE_MS; streams renew that.
 */
#include "sse.h"

#include <meerkat/svc/rooms.h>
#include <pthread.h>
#include <stdatomic.h>

#define LEASE_MS (3 * SSE_BEAT_MS)
#define PLACES   4096
#define NODES    8                     /* that hear of one account              */
#define NS_AFFILIATIONS "urn:xmpp:muclight:0#affiliations"

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

struct watch { struct watch *next; struct mk_jid *jid; int node; mk_usec until; };
static struct watch *watches[PLACES];
static _Atomic uint32_t watches_n;

static struct watch **watch_place(const struct mk_jid *j) { return &watches[mk_jid_hash(j) % PLACES]; }

static void watch_free(struct watch **at)
{
	struct watch *w = *at;

	*at = w->next;
	mk_jid_unref(&w->jid);
	mk_free(w);
	atomic_fetch_sub(&watches_n, 1);
}

/*
 * What this node still writes, another one does not see. So it hears of it when that is done; id: of what
 * the archive has to have, or 0 for all so far.
 */
struct settling {
	struct mk_jid *me;
	int64_t id;
	int node[NODES];
	uint32_t n;
	struct mk_cluster_question *question;  /* or NULL                       */
};

static void settle(struct mk_inst *i, struct mk_store *st, void *data)
{
	const struct settling *x = data;
	struct mk_inst *giver;
	const struct mk_archive_svc *svc = sse_archive(i, x->me, &giver);
	struct mk_archive_entry e;

	/* It waits for what was appended. */
	if (svc != NULL)
		svc->get(giver, st, x->me, x->id, &e);
}

static void tell(struct mk_inst *i, const struct mk_jid *me, int node, struct mk_str notice)
{
	mk_cluster_tell(i, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg), .version = 1,
		.name = "news", .node = node, .about = me, .bytes = notice });
}

static void settled(struct mk_inst *i, void *data)
{
	struct settling *x = data;

	while (x->n > 0)
		tell(i, x->me, x->node[--x->n], (struct mk_str){ (const char *)&x->id, sizeof x->id });
	if (x->question != NULL)
		mk_cluster_answer(&x->question, 0, MK_STR_NONE);
	mk_jid_unref(&x->me);
	mk_free(x);
}

static void on_watch(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *e,
	struct mk_cluster_question *q)
{
	struct watch **at = watch_place(m->about), *w;
	struct settling *x;

	(void)e;
	pthread_mutex_lock(&lock);
	while (*at != NULL && ((*at)->node != m->node || !mk_jid_eq((*at)->jid, m->about)))
		if ((*at)->until < mk_now_usec())
			watch_free(at);
		else
			at = &(*at)->next;
	if (*at == NULL) {
		w = mk_alloc(sizeof *w);
		*w = (struct watch){ .jid = mk_jid_to_bare(m->about), .node = m->node };
		*at = w;
		atomic_fetch_add(&watches_n, 1);
	}
	(*at)->until = mk_now_usec() + LEASE_MS * INT64_C(1000);
	pthread_mutex_unlock(&lock);
	if (m->node == MK_CLUSTER_HERE) {
		if (q != NULL)
			mk_cluster_answer(&q, 0, MK_STR_NONE);
		return;
	}
	x = mk_alloc(sizeof *x);
	*x = (struct settling){ .me = mk_jid_ref(m->about), .question = q };
	mk_job(i, settle, settled, x);
}

/* The id of what came; and, if the account's archive does not keep it, what it says: who comes to a room,
 * and who goes. */
static struct mk_str notice_of(const struct mk_stanza *s)
{
	struct mk_arena *a = mk_turn_arena();
	const struct mk_elem *x = mk_elem_child(mk_stanza_elem(s), "x", NS_AFFILIATIONS);
	int64_t id = mk_stanza_uid(s);
	struct mk_str text = x != NULL ? mk_stanza_write(a, s) : MK_STR_NONE;
	char *b = mk_arena_alloc(a, sizeof id + text.n);

	memcpy(b, &id, sizeof id);
	if (text.n != 0)
		memcpy(b + sizeof id, text.p, text.n);
	return (struct mk_str){ b, sizeof id + text.n };
}

static void on_accepted(struct mk_inst *i, const struct mk_ev_stanza *ev)
{
	struct mk_str notice;
	struct settling x = { .id = 0 }, *later;

	if (atomic_load_explicit(&watches_n, memory_order_relaxed) == 0 ||
	    mk_room_notice_of(ev) != MK_ROOM_NOTICE_NONE)
		return;
	pthread_mutex_lock(&lock);
	for (struct watch **at = watch_place(ev->to); *at != NULL; ) {
		if ((*at)->until < mk_now_usec()) {
			watch_free(at);
			continue;
		}
		if (mk_jid_bare_eq((*at)->jid, ev->to) && x.n < NODES) {
			x.node[x.n++] = (*at)->node;
			if (x.me == NULL)
				x.me = mk_jid_ref((*at)->jid);
		}
		at = &(*at)->next;
	}
	pthread_mutex_unlock(&lock);
	if (x.n == 0)
		return;
	notice = notice_of(ev->stanza);
	x.id = mk_stanza_uid(ev->stanza);
	for (uint32_t k = x.n; k > 0; k--)
		if (x.node[k - 1] == MK_CLUSTER_HERE || notice.n > sizeof x.id) {
			tell(i, x.me, x.node[k - 1], notice);
			x.node[k - 1] = x.node[--x.n];
		}
	if (x.n != 0) {
		later = mk_alloc(sizeof *later);
		*later = x;
		mk_job(i, settle, settled, later);
	} else {
		mk_jid_unref(&x.me);
	}
}

int watch_start(struct mk_inst *i)
{
	int r = mk_cluster_handle(i, "watch", 1, on_watch);

	return r < 0 ? r : mk_on_message_accepted(i, MK_PRIO_COPY + 10, on_accepted);
}

void watch_stop(void)
{
	for (size_t k = 0; k < PLACES; k++)
		while (watches[k] != NULL)
			watch_free(&watches[k]);
}
