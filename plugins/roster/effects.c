/*
 * roster/effects.c - what follows when a contact is gained, changed or lost
 *
 * Every change ends in roster_effects, whether a stanza, a gateway, an invitation, a group, an import or a
 * command has made it. At the user's home.
 */
#include "roster.h"

#include <meerkat/svc/blocking.h>
#include <meerkat/svc/presence.h>
#include <meerkat/svc/roster-gained.h>

#include "../lib/sessions/sessions.h"

static bool is_hidden_from(struct mk_inst *i, const struct mk_session *s, const struct mk_jid *contact)
{
	struct mk_inst *bi;
	const struct mk_blocking_svc *blocking = mk_service_get(i, "blocking", 1, &bi);

	return blocking != NULL &&
		!blocking->allows(bi, mk_session_entity(s), s, contact, MK_BLOCKING_PRESENCE_OUT);
}

static void show(struct mk_inst *i, const struct mk_session *s, const struct mk_jid *contact)
{
	struct mk_inst *pi;
	const struct mk_presence_svc *presence = mk_service_get(i, "presence", 1, &pi);
	struct mk_stanza *st = presence != NULL ? presence->last(pi, s) : NULL;

	if (st != NULL)
		mk_send_to(st, contact);
	mk_stanza_unref(&st);
}

void roster_send_presence(struct mk_inst *i, const struct mk_entity *e, const struct mk_jid *contact,
	bool may_see)
{
	bool has_hidden = false;

	for (struct mk_session *s = mk_entity_sessions(e); s != NULL; s = mk_session_next(s)) {
		if (!session_is_online(s))
			continue;
		if (is_hidden_from(i, s, contact))
			has_hidden = true;
		else if (may_see)
			show(i, s, contact);
		else
			presence_send(mk_session_jid(s), "unavailable", contact);
	}
	/* The contact may have seen a session before a rule hid it, but must not learn of later ones. */
	if (has_hidden && !may_see)
		presence_send(mk_entity_jid(e), "unavailable", contact);
}

static void probe(const struct mk_entity *e, const struct mk_jid *contact)
{
	for (struct mk_session *s = mk_entity_sessions(e); s != NULL; s = mk_session_next(s))
		if (session_is_online(s))
			presence_send(mk_session_jid(s), "probe", contact);
}

static bool tell_gained(struct mk_inst *watcher, const void *fns, void *change)
{
	const struct mk_roster_change *c = change;

	((const struct mk_roster_gained_svc *)fns)->gained(watcher, c->user, c->contact);
	return true;
}

void roster_effects(struct mk_inst *i, const struct mk_entity *e, struct mk_roster_change *c)
{
	if (c->is_push)
		roster_tell(i, e, c);
	if (e == NULL)
		return;
	/* RFC 6121 3.1.5, 3.2.1, 3.3.3 */
	if (((c->flags ^ c->old_flags) & MK_ROSTER_FROM) && !c->defers_presence)
		roster_send_presence(i, e, c->contact, c->flags & MK_ROSTER_FROM);
	if (c->flags & ~c->old_flags & MK_ROSTER_TO) {
		if (c->needs_probe)
			probe(e, c->contact);
		mk_service_each(i, mk_jid_domain(c->user), "roster-gained", 1, tell_gained, c);
	}
}
