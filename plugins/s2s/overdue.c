/*
 * s2s/overdue.c - keeps changes of state that have bounced, until their server is reachable again
 *
 * A person repeats a message that bounces. Nobody repeats a logout, a removal from a room, or a new list of
 * OMEMO devices, so the other side would go on with the old state. Only the latest stanza of a kind is kept.
 */
#include "remote.h"

#define NS_EVENT "http://jabber.org/protocol/pubsub#event"
#define NS_MUC_USER "http://jabber.org/protocol/muc#user"

enum { DOMAIN_STANZAS = 1000, WORKER_BYTES = 16 << 20, KEEP_S = 24 * 3600, LOG_EVERY_S = 3600 };

/* ---- what is kept -------------------------------------------------------------------- */

static bool is_about_other_occupant(const struct mk_stanza *s)
{
	const struct mk_elem *x = mk_elem_child(mk_stanza_elem(s), "x", NS_MUC_USER);

	for (const struct mk_elem *e = x != NULL ? mk_elem_first(x) : NULL; e != NULL; e = mk_elem_next(e))
		if (mk_streq(mk_elem_attr(e, "code"), "110"))
			return false;
	return x != NULL;
}

static const char *event_topic(const struct mk_stanza *s)
{
	const struct mk_elem *event = mk_elem_child(mk_stanza_elem(s), "event", NS_EVENT);
	const struct mk_elem *change = event != NULL ? mk_elem_first(event) : NULL;
	const struct mk_elem *item = change != NULL ? mk_elem_first(change) : NULL;
	const char *node = change != NULL ? mk_elem_attr(change, "node") : NULL;
	const char *id = item != NULL ? mk_elem_attr(item, "id") : NULL;

	return node != NULL ? mk_arena_printf(mk_turn_arena(), "%s\n%s", node, id != NULL ? id : "") : NULL;
}

/* Between two addresses, a stanza replaces an earlier one with the same topic. NULL: it is not kept. */
static const char *topic_of(const struct waiting *w)
{
	const struct mk_stanza *s = w->stanza;
	enum mk_stanza_type type = mk_stanza_type(s);

	if (type == MK_TYPE_HEADLINE && !mk_stanza_storable(s))
		return event_topic(s);
	if (mk_stanza_kind(s) != MK_PRESENCE || type == MK_TYPE_ERROR || is_about_other_occupant(s))
		return NULL;
	/* A client that was refused must not enter a room later. */
	if (type == MK_TYPE_NONE)
		return mk_jid_is_bare(w->to) ? "presence" : NULL;
	return type == MK_TYPE_UNAVAILABLE ? "presence" : mk_elem_attr(mk_stanza_elem(s), "type");
}

static bool is_same(const struct waiting *a, const struct waiting *b)
{
	return mk_jid_eq(a->to, b->to) && mk_jid_eq(mk_stanza_from(a->stanza), mk_stanza_from(b->stanza)) &&
	       strcmp(a->topic, b->topic) == 0;
}

static bool may_keep(const struct remote *r, struct waiting *w)
{
	const char *topic;

	/* Old rosters name many domains that are gone for good. */
	if (r->entity == NULL || r->all->is_ending || !record_was_reached(r->record))
		return false;
	/* One that was written again, and has failed again, may be what breaks the stream. */
	if (w->topic != NULL)
		return w->size == 0 && mk_now_usec() - w->bounced_at < KEEP_S * INT64_C(1000000);
	topic = topic_of(w);
	if (topic == NULL)
		return false;
	w->topic = mk_strdup(topic);
	w->bounced_at = mk_now_usec();
	w->size = 0;
	return true;
}

/* ---- the list ------------------------------------------------------------------------ */

static struct waiting *take(struct remote *r, struct waiting **at)
{
	struct waiting *w = *at;

	*at = w->next;
	w->next = NULL;
	r->overdue_n--;
	r->all->overdue_bytes -= mk_stanza_bytes(w->stanza);
	return w;
}

static void drop_oldest(struct remote *r)
{
	waiting_free(take(r, &r->overdue));
	if (mk_now_usec() < r->overdue_quiet_until)
		return;
	r->overdue_quiet_until = mk_now_usec() + LOG_EVERY_S * INT64_C(1000000);
	mk_log(r->inst, MK_NOTICE, "too many changes of state wait for another server, so the oldest are "
		"dropped", "domain=%s", mk_jid_full(r->jid));
}

void overdue_add(struct remote *r, struct waiting *w)
{
	struct waiting **at = &r->overdue;

	if (!may_keep(r, w)) {
		waiting_free(w);
		return;
	}
	/* Stanzas in flight may bounce later than newer ones in the queue. */
	while (*at != NULL && (*at)->order <= w->order) {
		if (is_same(*at, w))
			waiting_free(take(r, at));
		else
			at = &(*at)->next;
	}
	w->next = *at;
	*at = w;
	r->overdue_n++;
	r->all->overdue_bytes += mk_stanza_bytes(w->stanza);
	while (r->overdue != NULL && (r->overdue_n > DOMAIN_STANZAS || r->all->overdue_bytes > WORKER_BYTES))
		drop_oldest(r);
}

struct waiting *overdue_take(struct remote *r, const struct mk_jid *from)
{
	struct waiting **at = &r->overdue, *first = NULL, **end = &first;

	while (*at != NULL) {
		if (!mk_str_eq(mk_jid_domain(mk_stanza_from((*at)->stanza)), mk_jid_domain(from))) {
			at = &(*at)->next;
		} else if (!mk_claim_is_here(from) || !may_talk(r->inst, from, mk_jid_domain(r->jid))) {
			waiting_free(take(r, at));
		} else {
			*end = take(r, at);
			end = &(*end)->next;
		}
	}
	return first;
}

void overdue_clear(struct remote *r)
{
	while (r->overdue != NULL)
		waiting_free(take(r, &r->overdue));
}
