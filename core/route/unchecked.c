/*
 * route/unchecked.c - applies the sender's rules to a message that is retried from the quarantine
 */
#include "route/unchecked.h"

#include "route/retractions.h"
#include "route/route.h"
#include "route/stage.h"
#include "base/ban.h"

#define ATTRIBUTE "meerkat-unchecked"

/* NULL if the message can't be read again. */
static struct mk_stanza *copy_with(const struct mk_stanza *s, const char *mark)
{
	struct mk_stanza *copy;

	if (mk_stanza_from_elem(mk_stanza_elem(s), &copy) < 0)
		return NULL;
	mk_elem_set(mk_stanza_root(copy), ATTRIBUTE, mark);
	mk_stanza_set_uid(copy, mk_stanza_uid(s));
	copy->stage = MK_STAGE_ROUTED;
	copy->flags |= MK_STANZA_REPLAYED;
	mk_stanza_seal(copy);
	return copy;
}

void mk_unchecked_mark(struct mk_stanza **s)
{
	struct mk_stanza *old = *s;

	if (old->from == NULL || mk_domain_of(old->from) == NULL)
		return;
	*s = copy_with(old, "true");
	mk_stanza_unref(&old);
}

bool mk_is_unchecked(const struct mk_stanza *s)
{
	return s->kind == MK_MESSAGE && s->from != NULL && s->to != NULL &&
		mk_stage_of(s) == MK_STAGE_ROUTED && mk_elem_attr(mk_stanza_elem(s), ATTRIBUTE) != NULL;
}

/* The parcel holds the marked message, and so its journal record, until the checked one has its own. */
static void checked(struct mk_event *e, enum mk_verdict v)
{
	struct mk_parcel *p = e->arg;
	struct mk_stanza *s = e->ev.stanza;

	mk_stanza_seal(s);
	if (v == MK_NEXT) {
		mk_stanza_keep(s);
		if (s->type != MK_TYPE_GROUPCHAT && mk_may_be_retraction(s))
			mk_retraction_seen(p->to, s);
		mk_route_replayed(s, e->ev.to);
	} else if (v == MK_FAIL) {
		mk_bounce_event(e, e->ev.to);
	}
	if (v == MK_FAIL || v == MK_DROP)
		mk_log(NULL, MK_NOTICE, "the sender's rules refuse a message from the quarantine",
			"from=%s to=%s", mk_jid_full(e->ev.from), mk_jid_full(e->ev.to));
	mk_stanza_unref(&s);
	mk_parcel_free(p);
}

void mk_unchecked_send(struct mk_parcel *p, const struct mk_domain *d)
{
	struct mk_stanza *s = copy_with(p->stanza, NULL);
	struct mk_event ev;

	if (s == NULL) {
		mk_route_refuse(p);
		return;
	}
	struct mk_entity *e = mk_entity_get(p->to);

	mk_entity_keep(e);
	mk_event_init(&ev, MK_HOOK_stanza_in, checked, p);
	ev.ev = (struct mk_ev_stanza){ .stanza = s,
		.entity = e,
		.from = p->stanza->from,
		.to = p->stanza->to,
		.match = s->match };
	mk_event_run(&ev, mk_dispatch(d->type));
	mk_entity_unkeep(e);
}
