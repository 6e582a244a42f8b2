/*
 * sm/retract.c - a resumed session is not sent the content of messages that were retracted meanwhile
 *
 * Their retractions are behind them in the same queue, so no lookup is needed.
 */
#include <meerkat/compact.h>
#include <meerkat/delivery.h>
#include <meerkat/tombstone.h>

#include "sm.h"

#define NS_CARBONS "urn:xmpp:carbons:2"
#define WORK_MAX   100000              /* comparisons in one resumption, which delay the worker */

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
