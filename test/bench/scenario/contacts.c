/*
 * scenario/contacts.c - the set-up of presence subscriptions between all members of a circle
 *
 * All members ask, then all approve, without having sent presence or asked for the roster. So the server
 * sends no requests, roster pushes or presence, and a subscription costs two stanzas. Then each member reads
 * its roster, and setup.c repeats the round for what is missing.
 */
#include "run.h"

enum { HAS_TO = 1, HAS_FROM = 2 };

static enum step_result send_missing(struct task *t, uint8_t direction, const char *type)
{
	struct user *u = t->user;
	char address[ADDRESS_MAX];

	if (contacts_missing(u) == 0)
		return STEP_DONE;
	for (uint32_t i = 0; i < u->circle->size; i++) {
		if (i == user_member(u) || (u->subscriptions[i] & direction))
			continue;
		stanza_printf(u, "<presence type='%s' to='%s'/>", type,
		              user_address(&u->circle->members[i], address));
		outbox_send(u);
	}
	request_begin(t, "get", NULL);
	stanza_printf(u, "<ping xmlns='urn:xmpp:ping'/>");
	return request_send(t);
}

enum step_result step_subscribe(struct task *t)
{
	return send_missing(t, HAS_TO, "subscribe");
}

enum step_result step_approve(struct task *t)
{
	return send_missing(t, HAS_FROM, "subscribed");
}

/* Any answer to the ping, an error too, shows that the server has read what came before it. */
enum step_result subscriptions_handled(struct task *, struct span)
{
	return STEP_DONE;
}

enum step_result step_read_contacts(struct task *t)
{
	struct user *u = t->user;
	bool is_empty = u->conn->has_registered;

	u->conn->has_registered = false;
	if (is_empty || contacts_missing(u) == 0)
		return STEP_DONE;
	request_begin(t, "get", NULL);
	stanza_printf(u, "<query xmlns='jabber:iq:roster'/>");
	return request_send(t);
}

/* Looks from *next on, because a roster mostly has the order in which it was filled. */
static void note_item(struct user *u, struct span item, uint32_t *next)
{
	struct span jid = xml_attribute(item, "jid"), state = xml_attribute(item, "subscription");
	char address[ADDRESS_MAX];

	for (uint32_t tried = 0; tried < u->circle->size; tried++) {
		uint32_t i = (*next)++ % u->circle->size;

		if (xml_equals(jid, user_address(&u->circle->members[i], address))) {
			u->subscriptions[i] = xml_equals(state, "both") ? HAS_TO | HAS_FROM
				: xml_equals(state, "to") ? HAS_TO : xml_equals(state, "from") ? HAS_FROM : 0;
			return;
		}
	}
}

enum step_result contacts_answered(struct task *t, struct span iq)
{
	uint32_t next = 0;

	for (struct span item = xml_find(iq, "item"); item.data; item = xml_find(item, "item"))
		note_item(t->user, item, &next);
	return request_answered(t, iq);
}

uint32_t contacts_missing(const struct user *u)
{
	uint32_t missing = 0;

	for (uint32_t i = 0; u->circle->group->has_contacts && i < u->circle->size; i++) {
		if (i != user_member(u))
			missing += !(u->subscriptions[i] & HAS_TO) + !(u->subscriptions[i] & HAS_FROM);
	}
	return missing;
}
