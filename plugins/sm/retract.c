/*
 * sm/retract.c - a resumed session is not sent the content of messages that were retracted or purged
 *
 * Their retractions are behind them in the same queue, so only purges need a lookup.
 */
#include <meerkat/claim.h>
#include <meerkat/compact.h>
#include <meerkat/cursor.h>
#include <meerkat/delivery.h>
#include <meerkat/svc/archive.h>
#include <meerkat/tombstone.h>

#include "../lib/first-giver/first_giver.h"
#include "sm.h"
#include "spool.h"

#define NS_CARBONS "urn:xmpp:carbons:2"
#define WORK_MAX   100000              /* comparisons in one resumption, which delay the worker */
#define STEP       100                 /* messages in one lookup                */

/* The message within a carbon copy, or e itself. */
static struct mk_elem *unwrap(struct mk_elem *e, const struct sm_out *o)
{
	const struct mk_jid *from = mk_stanza_from(o->stanza);
	bool is_own = from != NULL && mk_jid_bare_eq(from, o->to);
	struct mk_elem *inner = is_own ? mk_elem_child(e, NULL, NS_CARBONS) : NULL;

	if (inner != NULL && (inner = mk_elem_child(inner, "forwarded", NULL)) != NULL)
		inner = mk_elem_child(inner, "message", NULL);
	return inner != NULL ? inner : e;
}

static bool may_have_retraction(const struct sm_queue *q)
{
	for (uint32_t n = q->sent + 1; n != q->total + 1; n++) {
		const struct mk_stanza *s = sm_queue_at(q, n)->stanza;

		if (mk_stanza_kind(s) == MK_MESSAGE &&
		    (mk_stanza_child(s, "retract", "urn:xmpp:message-retract:1") != NULL ||
		     mk_stanza_child(s, "apply-to", "urn:xmpp:fasten:0") != NULL ||
		     mk_stanza_child(s, NULL, NS_CARBONS) != NULL))
			return true;
	}
	return false;
}

static void strip(struct mk_arena *a, struct sm_out *o, const struct mk_retraction *r)
{
	struct mk_elem *e = sm_late_copy(a, o);
	struct mk_stanza *s;

	mk_retraction_strip(unwrap(e, o), mk_elem_attr(r->message, "id"), r->uid);
	if (mk_stanza_from_elem(e, &s) < 0)
		return;
	mk_stanza_set_uid(s, mk_stanza_uid(o->stanza));
	mk_stanza_set_stored(s, true);
	sm_out_set_compact(o, s);
	mk_stanza_unref(&s);
}

void sm_apply_retractions(struct sm *sm, const struct mk_session *s)
{
	const struct sm_queue *q = &sm->out;
	uint32_t n = q->total - q->sent, work = 0;
	struct mk_retractable *v;
	struct mk_arena *a;

	if (!may_have_retraction(q))
		return;
	a = mk_arena_new();
	v = mk_arena_alloc(a, n * sizeof *v);
	for (uint32_t k = 0; k < n && work < WORK_MAX; k++) {
		const struct sm_out *o = sm_queue_at(q, q->sent + 1 + k);

		if (mk_stanza_kind(o->stanza) != MK_MESSAGE || mk_stanza_type(o->stanza) == MK_TYPE_ERROR)
			continue;
		const struct mk_retraction r = { .owner = mk_session_jid(s), .uid = mk_stanza_uid(o->stanza),
			.message = unwrap(mk_stanza_copy_elem(a, o->stanza), o) };
		if (mk_retraction_target(r.message, NULL) == NULL) {
			v[k] = (struct mk_retractable){ .message = r.message, .uid = r.uid };
		} else if (mk_retraction_is_enabled(&r)) {
			work += k;
			mk_retraction_select(&r, v, k);
			for (uint32_t x = 0; x < k; x++)
				if (v[x].is_retracted)
					strip(a, sm_queue_at(q, q->sent + 1 + x), &r);
		}
	}
	mk_arena_free(&a);
}

/* ---- purges ---------------------------------------------------------------------------------- */

/* Where a room of this server has archived s. The caller releases the owner, which may be NULL. */
static struct mk_archive_place place_of(const struct mk_stanza *s)
{
	const struct mk_jid *from = s != NULL ? mk_stanza_from(s) : NULL;
	int64_t id;

	if (from == NULL || mk_stanza_type(s) != MK_TYPE_GROUPCHAT || mk_claim_domain(from).n == 0)
		return (struct mk_archive_place){ 0 };
	for (const struct mk_elem *c = mk_elem_first(mk_stanza_elem(s)); c != NULL; c = mk_elem_next(c))
		if (mk_elem_is(c, "stanza-id", "urn:xmpp:sid:0") &&
			mk_str_eq(mk_strz(mk_elem_attr(c, "by")), mk_jid_bare(from)) &&
			mk_parse_int(mk_strz(mk_elem_attr(c, "id")), 1, INT64_MAX, &id) == 0)
			return (struct mk_archive_place){ .owner = mk_jid_to_bare(from), .id = id };
	return (struct mk_archive_place){ 0 };
}

/* The purge of an author leaves empty entries. A missing one proves nothing: the room may be destroyed. */
static void drop_emptied(struct mk_store *st, const struct mk_jid *client, struct spool_entry *v, uint32_t n)
{
	struct mk_inst *mam;
	const struct mk_archive_svc *archive = service_at(mk_jid_domain(client), "archive", &mam);
	struct mk_archive_place places[STEP];
	struct mk_archive_entry found[STEP] = { 0 };
	bool has_any = false;

	if (archive == NULL || archive->get_many == NULL)
		return;
	MK_SCRATCH(st);
	for (uint32_t k = 0; k < n; k++) {
		places[k] = place_of(v[k].stanza);
		has_any |= places[k].owner != NULL;
	}
	if (has_any)
		archive->get_many(mam, st, places, n, found);
	for (uint32_t k = 0; k < n; k++) {
		if (found[k].id != 0 && found[k].message == NULL)
			mk_stanza_unref(&v[k].stanza);
		mk_jid_unref(&(struct mk_jid *){ (struct mk_jid *)places[k].owner });
	}
}

int sm_drop_purged(struct mk_store *st, const struct mk_jid *client, struct spool_entry *v, uint32_t n)
{
	struct mk_stanza **kept = mk_arena_alloc(mk_store_arena(st), n * sizeof *kept);
	uint32_t count = 0;

	for (uint32_t k = 0; k < n; k++)
		if (v[k].uid != 0)
			kept[count++] = mk_stanza_ref(v[k].stanza);
	const int r = count != 0 ? mk_tombstones_apply(st, client, kept, count) : 0;

	for (struct spool_entry *e = v; e < v + n; e++) {
		if (e->uid == 0)
			continue;
		if (*kept == NULL)
			mk_stanza_unref(&e->stanza);
		mk_stanza_unref(kept++);
	}
	for (uint32_t k = 0; r == 0 && k < n; k += STEP)
		drop_emptied(st, client, v + k, n - k < STEP ? n - k : STEP);
	return r < 0 ? -MK_EIO : 0;
}

struct lookup {
	struct mk_session *session; /* ref */
	struct mk_entity *entity;   /* held, so that the queue keeps its order */
	struct mk_jid *client;      /* ref */
	uint32_t n;
	struct spool_entry entries[]; /* a position is a number in the queue */
};

/* If storage fails, the client gets all messages. */
static void look_up(struct mk_inst *, struct mk_store *st, void *data)
{
	struct lookup *l = data;

	sm_drop_purged(st, l->client, l->entries, l->n);
}

/* It keeps its number, which a replica of the session has too. */
static void make_empty(struct sm_out *o)
{
	struct mk_stanza *s =
		mk_stanza_new(MK_MESSAGE, mk_stanza_type(o->stanza) == MK_TYPE_GROUPCHAT ? "groupchat" : NULL,
			mk_stanza_from(o->stanza), o->to);

	sm_out_set_compact(o, s);
	mk_stanza_unref(&s);
}

static void looked_up(struct mk_inst *, void *data)
{
	struct lookup *l = data;
	struct sm *sm = mk_session_is_open(l->session) ? sm_of(l->session) : NULL;

	for (struct spool_entry *e = l->entries; e < l->entries + l->n; e++) {
		if (sm != NULL && e->stanza == NULL && sm_after(e->position, sm->out.sent) &&
			!sm_after(e->position, sm->out.total))
			make_empty(sm_queue_at(&sm->out, e->position));
		mk_stanza_unref(&e->stanza);
	}
	if (sm != NULL) {
		sm->flags &= (uint8_t)~LOADING;
		sm_send_queue(sm, l->session);
	}
	mk_session_unref(&l->session);
	mk_jid_unref(&l->client);
	mk_entity_release(l->entity);
	mk_free(l);
}

void sm_apply_purges(struct sm *sm, struct mk_session *s)
{
	struct lookup *l = NULL;

	for (uint32_t n = sm->out.sent + 1; !(sm->flags & LOADING) && n != sm->out.total + 1; n++) {
		struct mk_stanza *stanza = sm_queue_at(&sm->out, n)->stanza;

		if (mk_stanza_kind(stanza) != MK_MESSAGE ||
			!mk_tombstones_may_cover(mk_session_jid(s), stanza))
			continue;
		if (l == NULL)
			l = mk_alloc(sizeof *l + sm_queue_n(&sm->out) * sizeof l->entries[0]);
		l->entries[l->n++] = (struct spool_entry){ .stanza = mk_stanza_ref(stanza),
			.position = n,
			.uid = sm_may_come_again(stanza) ? mk_stanza_uid(stanza) : 0 };
	}
	if (l == NULL)
		return;
	l->session = mk_session_ref(s);
	l->entity = mk_session_entity(s);
	l->client = mk_jid_ref(mk_session_jid(s));
	sm->flags |= LOADING;
	mk_entity_hold(l->entity);
	mk_job(sm->inst, look_up, looked_up, l);
}
