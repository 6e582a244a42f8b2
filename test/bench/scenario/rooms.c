/*
 * scenario/rooms.c - the set-up of rooms: the first member of a circle creates them, one after the other
 */
#include "run.h"

#include <stdlib.h>

#define OWNER_QUERY "<query xmlns='http://jabber.org/protocol/muc#owner'"

/* ---- XEP-0045: join, fetch the form, submit it ---- */

enum step_result step_create_muc_rooms(struct task *t)
{
	struct user *u = t->user;
	char room[ADDRESS_MAX];

	if (user_member(u) > 0 || t->room == u->circle->group->muc_rooms)
		return STEP_DONE;
	presence_join(u, t->room);
	request_begin(t, "get", room_address(u, OF_MUC_ROOMS, t->room, room));
	stanza_printf(u, OWNER_QUERY "/>");
	t->count = 0;
	return request_send(t);
}

static void write_field(struct user *u, struct span var, uint32_t value)
{
	stanza_printf(u, "<field var='%.*s'><value>%u</value></field>", SPAN(var), value);
}

/* Servers name the field for the archive differently, and some refuse fields that they do not know. */
static enum step_result submit_form(struct task *t, struct span form)
{
	struct user *u = t->user;
	char room[ADDRESS_MAX];

	request_begin(t, "set", room_address(u, OF_MUC_ROOMS, t->room, room));
	stanza_printf(u, OWNER_QUERY "><x xmlns='jabber:x:data' type='submit'><field var='FORM_TYPE'><value>"
	              "http://jabber.org/protocol/muc#roomconfig</value></field>");
	for (struct span f = xml_find(form, "field"); f.data; f = xml_find(f, "field")) {
		struct span var = xml_attribute(f, "var"), value = xml_text(xml_find(f, "value"));
		unsigned long number = value.data ? strtoul(value.data, NULL, 10) : 0;

		if (xml_equals(var, "muc#roomconfig_persistentroom") || xml_equals(var, "mam") ||
		    xml_equals(var, "muc#roomconfig_enablearchiving"))
			write_field(u, var, 1);
		else if (xml_equals(var, "muc#roomconfig_maxusers") && number && number < u->circle->size)
			write_field(u, var, u->circle->size);
	}
	stanza_printf(u, "</x></query>");
	return request_send(t);
}

enum step_result muc_room_answered(struct task *t, struct span iq)
{
	if (!xml_equals(xml_attribute(iq, "type"), "result"))
		return task_fail(t, "cannot create a room: ", xml_find(iq, "error"));
	if (t->count++ == 0)
		return submit_form(t, iq);
	t->room++;
	return step_create_muc_rooms(t);
}

/* ---- MUC Light ---- */

enum step_result step_create_light_rooms(struct task *t)
{
	struct user *u = t->user;
	char address[ADDRESS_MAX];

	if (user_member(u) > 0 || t->room == u->circle->group->light_rooms)
		return STEP_DONE;
	request_begin(t, "set", room_address(u, OF_LIGHT_ROOMS, t->room, address));
	stanza_printf(u, "<query xmlns='urn:xmpp:muclight:0#create'><occupants>");
	for (uint32_t i = 1; i < u->circle->size; i++)
		stanza_printf(u, "<user affiliation='member'>%s</user>",
		              user_address(&u->circle->members[i], address));
	stanza_printf(u, "</occupants></query>");
	return request_send(t);
}

/* A conflict means that an earlier run has created the room. */
enum step_result light_room_answered(struct task *t, struct span iq)
{
	if (!xml_equals(xml_attribute(iq, "type"), "result") && !xml_find(iq, "conflict").data)
		return task_fail(t, "cannot create a MUC Light room: ", xml_find(iq, "error"));
	t->room++;
	return step_create_light_rooms(t);
}
