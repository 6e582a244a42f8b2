/*
 * muc-light/message.c - messages to all, whether they are online or not
 *
 * At the room's home. Each occupant gets a separate copy, as durable as a direct message: it is
 * journaled until it is delivered or stored. All of them have the same id (XEP-0359), the one in
 * the room's archive. What need not be stored is rendered once.
 */
#include "light.h"

#include <meerkat/cluster.h>
#include <meerkat/fanout.h>
#include <meerkat/sid.h>

#include "../lib/cluster-nodes/cluster_nodes.h"

void send_to_all(struct mk_inst *i, const struct mk_ev_stanza *ev, struct mk_stanza **s,
	const struct affs *l)
{
	const struct mk_jid **to = mk_arena_alloc(mk_turn_arena(), l->n * sizeof *to);

	for (uint32_t k = 0; k < l->n; k++)
		to[k] = l->v[k].jid;
	mk_metric_add(i, DELIVERIES, l->n);
	mk_send_to_members(ev, s, to, l->n);
}

/* ---- what people say ------------------------------------------------------------------- */

/* True for elements that only the room may add: its own notices, ids and stamps (S-06). */
static bool is_forged(const struct mk_jid *room, const struct mk_elem *e)
{
	const char *by = mk_elem_is(e, "stanza-id", "urn:xmpp:sid:0") ? mk_elem_attr(e, "by")
		: mk_elem_is(e, "delay", MK_NS_DELAY) ? mk_elem_attr(e, "from") : NULL;
	struct mk_jid *j = NULL;
	bool yes;

	if (strncmp(mk_elem_xmlns(e), NS_LIGHT, sizeof NS_LIGHT - 1) == 0 || mk_stanza_id_is_local(e))
		return true;
	if (mk_elem_is(e, "x", "http://jabber.org/protocol/muc#user")) /* names an author in archives */
		return true;
	if (by == NULL || mk_jid_parsez(by, &j) < 0)
		return false;
	yes = mk_str_eq(mk_jid_domain(j), mk_jid_domain(room)) ||
		(mk_jid_local(j).n == 0 && mk_domain_type(j) != NULL);
	mk_jid_unref(&j);
	return yes;
}

static enum mk_verdict say(struct mk_inst *i, struct room *r, const struct occupant *who,
	struct mk_ev_stanza *ev)
{
	const struct mk_stanza *said = ev->stanza;
	struct mk_jid *from = NULL;
	struct mk_stanza *s;
	char id[40];

	if (mk_jid_with_resource(r->jid, mk_jid_bare(who->jid), &from) < 0)
		return mk_ev_refuse(ev, MK_ERR_JID_MALFORMED, NULL);
	s = mk_stanza_new(MK_MESSAGE, "groupchat", from, r->occupants.v[0].jid);
	mk_jid_unref(&from);
	/* If this node is lost, the next home makes the same of it. A single server gives a new id, so
	 * that ids enter the room's archive in order, however long the message was under way. */
	if (is_in_cluster())
		mk_stanza_set_uid(s, mk_stanza_uid(said));
	if (mk_stanza_id(said) == NULL)
		mk_token(id, sizeof id, 16);
	mk_stanza_set_id(s, mk_stanza_id(said) != NULL ? mk_stanza_id(said) : id);
	if (mk_stanza_lang(said) != NULL)
		mk_elem_set(mk_stanza_root(s), "xml:lang", mk_stanza_lang(said));
	for (const struct mk_elem *c = mk_elem_first(mk_stanza_elem(said)); c != NULL; c = mk_elem_next(c))
		if (!is_forged(r->jid, c))
			mk_elem_add_copy(mk_stanza_root(s), c);
	mk_stanza_id_add(mk_stanza_root(s), r->jid, mk_stanza_uid(s));
	mk_metric_add(i, MESSAGES, 1);
	archive_said(i, ev, r->jid, s, who->jid);
	send_to_all(i, ev, &s, &r->occupants);
	return MK_DONE;
}

static enum mk_verdict refuse(struct mk_inst *i, struct mk_ev_stanza *ev, uint16_t error, const char *why)
{
	mk_metric_add(i, REFUSED, 1);
	return mk_ev_refuse(ev, error, why);
}

static enum mk_verdict prefs_loaded(struct mk_inst *i, struct mk_ev_stanza *ev, void *)
{
	struct room *r = room_peek(mk_entity_find(ev->to));
	const struct occupant *who = r != NULL ? affs_find(&r->occupants, ev->from) : NULL;

	if (who == NULL)
		return refuse(i, ev, MK_ERR_INTERNAL_SERVER_ERROR, "The room has changed. Please try again.");
	return say(i, r, who, ev);
}

enum mk_verdict message_handle(struct mk_inst *i, struct room *r, struct mk_ev_stanza *ev)
{
	enum mk_stanza_type type = mk_stanza_type(ev->stanza);
	const struct occupant *who = r != NULL ? affs_find(&r->occupants, ev->from) : NULL;
	enum mk_verdict v;

	if (type == MK_TYPE_ERROR)
		return MK_DONE;
	if (mk_jid_eq(ev->from, ev->to)) {
		archive_recovered(i, r, ev);
		return MK_DONE;
	}
	if (who == NULL)
		return refuse(i, ev, MK_ERR_ITEM_NOT_FOUND, NULL);
	if (!mk_jid_is_bare(ev->to))
		return refuse(i, ev, MK_ERR_BAD_REQUEST, "Write to the room's bare address");
	if (type != MK_TYPE_GROUPCHAT)
		return refuse(i, ev, MK_ERR_BAD_REQUEST, NULL);
	if (!room_may_speak(i, ev->entity, who, mk_stanza_time(ev->stanza))) {
		mk_metric_add(i, FLOODS, 1);
		return refuse(i, ev, MK_ERR_POLICY_VIOLATION,
			"You send too many messages. Please wait a moment.");
	}
	v = archive_load_prefs(i, ev, prefs_loaded);
	return v == MK_NEXT ? say(i, r, who, ev) : v;
}
