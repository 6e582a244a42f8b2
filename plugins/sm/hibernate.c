/*
 * sm/hibernate.c - see hibernate.h
 */
#include "hibernate.h"

#include <meerkat/cluster.h>
#include <meerkat/delivery.h>
#include <meerkat/refusal.h>
#include <meerkat/svc/sm.h>

#include "spool.h"

#define HOUR_MS (INT64_C(3600) * 1000)

struct hibernation {
	struct spool spool;
	uint32_t acked;                /* of the queue, when hibernation began  */
	bool is_incomplete;            /* the spool reached a limit and is gone */
};

static void set_hibernating(struct sm *sm, struct mk_session *s, bool is_on)
{
	sm->flags = (uint8_t)(is_on ? sm->flags | HIBERNATING : sm->flags & ~HIBERNATING);
	mk_session_set_dormant(s, is_on);
	mk_metric_add(sm->inst, HIBERNATING_NOW, is_on ? 1 : -1);
}

void hibernate_offline_done(struct mk_inst *, struct mk_entity *e)
{
	for (struct mk_session *s = mk_entity_sessions(e); s != NULL; s = mk_session_next(s))
		mk_session_unpin_record(s);
}

/* ---- writing the spool ------------------------------------------------------------------------ */

struct deletion { struct spool spool; struct mk_jid *account; };

static void delete_work(struct mk_inst *, struct mk_store *st, void *data)
{
	const struct deletion *d = data;

	spool_delete(st, &d->spool, d->account);
}

static void delete_done(struct mk_inst *, void *data)
{
	struct deletion *d = data;

	mk_jid_unref(&d->account);
	mk_free(d);
}

static void delete_spool(struct sm *sm, const struct mk_session *s)
{
	struct hibernation *h = sm->hibernation;
	struct deletion *d;

	if (h->spool.rows == 0)
		return;
	d = mk_alloc(sizeof *d);
	*d = (struct deletion){ h->spool, mk_jid_ref(mk_session_jid(s)) };
	h->spool = (struct spool){ 0 };
	mk_job(sm->inst, delete_work, delete_done, d);
}

/* The server's own requests, such as roster pushes, can wait. Other senders need an answer now. */
static bool is_foreign_request(const struct mk_session *s, const struct mk_stanza *stanza)
{
	const struct mk_jid *from = mk_stanza_from(stanza);
	enum mk_stanza_type type = mk_stanza_type(stanza);

	return (type == MK_TYPE_GET || type == MK_TYPE_SET) && from != NULL &&
	       !(mk_jid_is_bare(from) && mk_jid_bare_eq(from, mk_session_jid(s)));
}

/* XEP-0334 4.2 forbids storing it. A room would take an error as a reason to remove its occupant. */
static void refuse_unstorable(const struct mk_session *s, const struct sm_out *o)
{
	const struct mk_elem *e = mk_stanza_elem(o->stanza);

	if (mk_stanza_type(o->stanza) == MK_TYPE_CHAT && mk_elem_child(e, "body", NULL) != NULL &&
	    mk_elem_child(e, "x", "http://jabber.org/protocol/muc#user") == NULL &&
	    (!mk_jid_is_bare(o->to) || sm_is_alone(s)))
		mk_send_error(o->stanza, o->to, MK_ERR_SERVICE_UNAVAILABLE, NULL);
}

static void spool_one(struct sm *sm, const struct mk_session *s, const struct sm_out *o, uint32_t position)
{
	const struct sm_conf *c = mk_inst_conf(sm->inst);
	struct hibernation *h = sm->hibernation;
	struct mk_arena *a;
	struct mk_str text;

	if (is_foreign_request(s, o->stanza)) {
		mk_send_error(o->stanza, o->to, MK_ERR_SERVICE_UNAVAILABLE, NULL);
		return;
	}
	if (mk_stanza_kind(o->stanza) == MK_MESSAGE &&
	    mk_elem_child(mk_stanza_elem(o->stanza), "no-store", "urn:xmpp:hints") != NULL) {
		refuse_unstorable(s, o);
		return;
	}
	if (h->is_incomplete)
		return;
	a = mk_arena_new();
	text = mk_elem_write(a, sm_late_copy(a, o));
	if (h->spool.rows < c->max_spooled && h->spool.bytes + text.n <= (size_t)c->max_spooled_bytes) {
		spool_append(sm->inst, &h->spool, mk_session_jid(s), text, position,
			sm_may_come_again(o->stanza) ? mk_stanza_uid(o->stanza) : 0);
	} else {
		h->is_incomplete = true;
		delete_spool(sm, s);
		mk_metric_add(sm->inst, SPOOL_OVERFLOWN, 1);
		mk_log(sm->inst, MK_INFO,
			"too many stanzas wait for a hibernating session; its client has to log in anew",
			"user=%s", mk_jid_full(mk_session_jid(s)));
	}
	mk_arena_free(&a);
}

void hibernate_spool(struct sm *sm, struct mk_session *s, struct mk_stanza *stanza, const struct mk_jid *to)
{
	spool_one(sm, s, &(struct sm_out){ .stanza = stanza, .to = (struct mk_jid *)to }, 0);
}

bool hibernate_is_incomplete(const struct sm *sm)
{
	return (sm->flags & HIBERNATING) && sm->hibernation->is_incomplete;
}

/* ---- beginning and end --------------------------------------------------------------------------- */

/* How long the session may hibernate; 0 or less: not at all. A client's 'max' counts from the loss of its
 * connection. */
static int64_t duration_ms(const struct sm *sm)
{
	const struct sm_conf *c = mk_inst_conf(sm->inst);
	int64_t asked = sm->max_ms - c->resume_timeout;

	return sm->max_ms != 0 && asked < c->hibernate_timeout ? asked : c->hibernate_timeout;
}

static void begin(struct sm *sm, struct mk_session *s)
{
	uint32_t sent = sm->out.sent, position = 0;
	struct hibernation *h;
	struct sm_out o;

	if (sm->hibernation == NULL)
		sm->hibernation = mk_alloc(sizeof *sm->hibernation);
	h = sm->hibernation;
	*h = (struct hibernation){ .spool.id = mk_uid(), .acked = sm->out.acked };
	spool_set_key(&h->spool, sm->id);
	sm->flags &= (uint8_t)~DOOMED;
	set_hibernating(sm, s, true);
	sm_give_back(sm, s, false);
	while (sm_queue_pop(&sm->out, &o)) {
		sm_record(s, o.stanza, 0);     /* it was just given back, and may be routed here */
		spool_one(sm, s, &o, ++position);
		sm_out_free(&o);
	}
	sm->out.acked = sm->out.sent = sm->out.total = sent;
	mk_timer_stop(&sm->grace);
	sm_expire_after(sm, s, duration_ms(sm));
	mk_log(sm->inst, MK_INFO, "session hibernates until its client is woken", "user=%s",
		mk_jid_full(mk_session_jid(s)));
}

/* Asks the plugins that wake clients about one session. The account is held meanwhile. */
struct query {
	struct mk_session *session;    /* ref                                   */
	struct mk_entity *entity;      /* held during the job                   */
	struct mk_jid *client;         /* ref                                   */
	struct mk_store *store;
	bool is_review;                /* it hibernates already                 */
	int answer;                    /* as of can_wake                        */
};

static bool query_one(struct mk_inst *giver, const void *fns, void *arg)
{
	const struct mk_sm_wake_svc *svc = fns;
	struct query *q = arg;
	int r = svc->can_wake(giver, q->store, q->client);

	if (r != 0)
		q->answer = r;
	return r != 1;
}

static void query_work(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct query *q = data;

	q->store = st;
	q->answer = 0;
	mk_service_each(i, mk_jid_domain(q->client), MK_SM_WAKE, 1, query_one, q);
}

static void decide(struct sm *sm, struct mk_session *s, const struct query *q)
{
	const struct sm_conf *c = mk_inst_conf(sm->inst);

	if (q->is_review) {
		if (q->answer == 0 && (sm->flags & HIBERNATING))
			sm_expire(sm->inst, s);
		return;
	}
	if (!(sm->flags & DECIDING))           /* its client is back                */
		return;
	sm->flags &= (uint8_t)~DECIDING;
	if (q->answer == 1)
		begin(sm, s);
	else if (sm->flags & DOOMED)
		sm_end_full(sm->inst, s);
	else if (q->answer == 0)
		sm_expire(sm->inst, s);
	else                                   /* storage is unavailable: ask again */
		sm_expire_after(sm, s, c->resume_timeout);
}

static void query_free(void *data)
{
	struct query *q = data;

	mk_session_unref(&q->session);
	mk_jid_unref(&q->client);
	mk_free(q);
}

static void query_apply(struct mk_inst *, struct mk_entity *, const struct mk_jid *, void *data)
{
	const struct query *q = data;
	struct sm *sm = mk_session_is_open(q->session) ? sm_of(q->session) : NULL;

	if (sm != NULL)
		decide(sm, q->session, q);
	query_free(data);
}

/* Stanzas that waited for the job enter the queue first, or they would overtake what it gives back. */
static void query_done(struct mk_inst *i, void *data)
{
	struct query *q = data;
	struct mk_entity *e = q->entity;

	mk_entity_post(i, mk_entity_jid(e), query_apply, q, query_free);
	mk_entity_release(e);
}

static void query(struct mk_inst *i, struct mk_session *s, bool is_review)
{
	struct query *q = mk_alloc(sizeof *q);

	*q = (struct query){ .session = mk_session_ref(s), .entity = mk_session_entity(s),
		.client = mk_jid_ref(mk_session_jid(s)), .is_review = is_review, .answer = -MK_EAGAIN };
	mk_entity_hold(q->entity);
	mk_job(i, query_work, query_done, q);
}

bool hibernate_try(struct sm *sm, struct mk_session *s)
{
	struct mk_inst *giver;

	if (sm->flags & DECIDING)
		return true;
	if ((sm->flags & (RESUMABLE | DETACHED | HIBERNATING | LOADING)) != (RESUMABLE | DETACHED) ||
	    duration_ms(sm) <= 0 || mk_service_get(sm->inst, MK_SM_WAKE, 1, &giver) == NULL ||
	    mk_service_get(sm->inst, "offline", 1, &giver) == NULL)
		return false;
	sm->flags |= DECIDING;
	query(sm->inst, s, false);
	return true;
}

void hibernate_review(struct mk_inst *i, struct mk_entity *e)
{
	for (struct mk_session *s = mk_entity_sessions(e); s != NULL; s = mk_session_next(s))
		if (mk_session_is_open(s) && mk_session_is_dormant(s))
			query(i, s, true);
}

void hibernate_close(struct sm *sm, const struct mk_session *s)
{
	if (sm->flags & HIBERNATING)
		delete_spool(sm, s);
}

void hibernate_free(struct sm *sm)
{
	if (sm->hibernation == NULL)
		return;
	if (sm->flags & HIBERNATING)
		mk_metric_add(sm->inst, HIBERNATING_NOW, -1);
	mk_free(sm->hibernation);
	sm->hibernation = NULL;
}

/* ---- resumption ------------------------------------------------------------------------------------ */

struct load {
	struct mk_session *session;    /* ref                                   */
	struct mk_entity *entity;      /* held                                  */
	struct mk_jid *client;         /* ref                                   */
	struct spool spool;
	uint32_t handled;              /* the client has these first positions  */
	int error;
	struct spool_entry entries[];
};

static void load_work(struct mk_inst *, struct mk_store *st, void *data)
{
	struct load *l = data;

	l->error = spool_read(st, &l->spool, l->client, l->entries);
	if (l->error == 0)
		l->error = sm_drop_purged(st, l->client, l->entries, l->spool.rows);
	if (l->error != -MK_EIO)
		spool_delete(st, &l->spool, l->client);
}

/* Appends what the client lacks to q. Offline storage has some of that, too, and delivers them next. */
static void load_entries(struct sm_queue *q, const struct load *l)
{
	for (uint32_t k = 0; k < l->spool.rows; k++) {
		const struct spool_entry *e = &l->entries[k];

		if (e->stanza == NULL)
			continue;
		if (e->uid != 0)
			sm_record(l->session, e->stanza, MK_RECORD_PINNED);
		if (e->position != 0 && e->position <= l->handled)
			continue;
		mk_stanza_keep(e->stanza);
		sm_queue_push(q, e->stanza, mk_stanza_to(e->stanza), NULL);
	}
}

/* The spool goes before what was queued during the job. None of that has been sent. */
static void load_queue(struct sm *sm, const struct load *l)
{
	struct sm_queue later = sm->out;
	struct sm_out o;

	sm->out = (struct sm_queue){ .acked = later.acked, .sent = later.acked, .total = later.acked,
		.is_round = later.is_round };
	load_entries(&sm->out, l);
	while (sm_queue_pop(&later, &o)) {
		sm_queue_push(&sm->out, o.stanza, o.to, o.other);
		sm_out_free(&o);
	}
}

static void load_done(struct mk_inst *i, void *data)
{
	struct load *l = data;
	struct mk_session *s = l->session;
	struct sm *sm = mk_session_is_open(s) ? sm_of(s) : NULL;

	if (sm != NULL && l->error == 0) {
		load_queue(sm, l);
		sm->flags &= (uint8_t)~LOADING;
		sm_send_queue(sm, s);
	} else if (sm != NULL) {
		/* A client that logs in anew gets the messages from offline storage and the archives. */
		mk_log(i, MK_WARN, "the stored queue of a resumed session can't be read; the session ends",
			"user=%s reason=\"%s\"", mk_jid_full(l->client),
			l->error == -MK_ENOENT ? "rows are missing" : "storage is unavailable");
		mk_session_end(s, "reset", "the session can't be continued");
	}
	for (uint32_t k = 0; k < l->spool.rows; k++)
		mk_stanza_unref(&l->entries[k].stanza);
	mk_session_unref(&l->session);
	mk_jid_unref(&l->client);
	mk_entity_release(l->entity);
	mk_free(l);
}

void hibernate_wake(struct sm *sm, struct mk_session *s, uint32_t h)
{
	struct hibernation *hb = sm->hibernation;
	uint32_t handled = h - hb->acked <= sm->out.sent - hb->acked ? h - hb->acked : 0;
	struct load *l;

	set_hibernating(sm, s, false);
	sm->out.acked = sm->out.sent = sm->out.total = hb->acked + handled;
	if (hb->spool.rows == 0)
		return;
	l = mk_alloc(sizeof *l + hb->spool.rows * sizeof l->entries[0]);
	l->session = mk_session_ref(s);
	l->entity = mk_session_entity(s);
	l->client = mk_jid_ref(mk_session_jid(s));
	l->spool = hb->spool;
	l->handled = handled;
	l->error = -MK_EIO;
	hb->spool = (struct spool){ 0 };
	sm->flags |= LOADING;
	mk_entity_hold(l->entity);
	mk_job(sm->inst, load_work, load_done, l);
}

/* ---- to another process ------------------------------------------------------------------------------ */

void hibernate_pack(const struct sm *sm, struct mk_pack *p)
{
	const struct hibernation *h = sm->hibernation;

	mk_pack_int(p, h != NULL);
	if (h == NULL)
		return;
	mk_pack_int(p, (sm->flags & HIBERNATING) != 0);
	mk_pack_int(p, h->spool.id);
	mk_pack_int(p, h->spool.rows);
	mk_pack_int(p, (int64_t)h->spool.bytes);
	mk_pack_int(p, h->acked);
	mk_pack_int(p, h->is_incomplete);
	mk_pack_int(p, 0);             /* older versions list the uids of the last spool here */
}

void hibernate_unpack(struct sm *sm, struct mk_session *s, struct mk_unpack *u)
{
	struct hibernation *h;
	bool is_hibernating;

	if (mk_unpack_int(u, 0, 1) == 0)
		return;
	h = sm->hibernation = mk_alloc(sizeof *h);
	is_hibernating = mk_unpack_int(u, 0, 1);
	spool_set_key(&h->spool, sm->id);
	h->spool.id = mk_unpack_int(u, 0, INT64_MAX);
	h->spool.rows = (uint32_t)mk_unpack_int(u, 0, SPOOL_MAX);
	h->spool.bytes = (size_t)mk_unpack_int(u, 0, INT64_MAX);
	h->acked = (uint32_t)mk_unpack_int(u, 0, UINT32_MAX);
	h->is_incomplete = mk_unpack_int(u, 0, 1);
	for (uint32_t n = mk_unpack_count(u); n > 0; n--)
		mk_session_record(s, mk_unpack_int(u, 0, INT64_MAX), MK_RECORD_PINNED);
	if (is_hibernating && mk_unpack_ok(u))
		set_hibernating(sm, s, true);
}

/* ---- rows that no session has any more ----------------------------------------------------------------- */

/* A restart, a crash or a failure of storage leaves them behind. */
static void expire_rows(struct mk_inst *i, struct mk_store *st)
{
	const struct sm_conf *c = mk_inst_conf(i);

	mk_expire_older(i, st, &spool_table, c->hibernate_timeout + HOUR_MS);
}

int hibernate_start(struct mk_inst *i)
{
	return mk_cluster_every(i, HOUR_MS, expire_rows);
}
