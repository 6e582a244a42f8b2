/*
 * scenario/presence.c - presence with capabilities (XEP-0115), and joining and leaving rooms (XEP-0045)
 */
#include "run.h"

#include <gnutls/crypto.h>
#include <stdio.h>
#include <string.h>

#define CLIENT_NAME "meerkat-bench"
#define DISCO_INFO_NS "http://jabber.org/protocol/disco#info"

/* Sorted, as the hash needs them. Those with +notify are for groups with `pep`. */
static const char *const features[] = {
	DEVICES_NODE "+notify",
	"http://jabber.org/protocol/caps",
	DISCO_INFO_NS,
	"http://jabber.org/protocol/muc",
	AVATAR_NODE "+notify",
	"urn:xmpp:receipts",
	NULL,
};

static bool has_feature(const struct user *u, const char *feature)
{
	return u->circle->group->has_pep || !strchr(feature, '+');
}

static void write_caps(struct user *u)
{
	static char hashes[2][32];
	char *hash = hashes[u->circle->group->has_pep], text[512] = "client/phone//" CLIENT_NAME "<";
	uint8_t digest[20];

	if (!hash[0]) {
		for (const char *const *f = features; *f; f++) {
			if (has_feature(u, *f))
				snprintf(text + strlen(text), sizeof(text) - strlen(text), "%s<", *f);
		}
		gnutls_hash_fast(GNUTLS_DIG_SHA1, text, strlen(text), digest);
		base64_encode(digest, sizeof(digest), hash, sizeof(hashes[0]));
	}
	stanza_printf(u, "<c xmlns='http://jabber.org/protocol/caps' hash='sha-1' "
	              "node='https://bench.example' ver='%s'/>", hash);
}

void presence_write_features(struct user *u, struct span query)
{
	struct span node = xml_attribute(query, "node");

	stanza_printf(u, "<query xmlns='" DISCO_INFO_NS "'");
	if (node.data)
		stanza_printf(u, " node=\"%.*s\"", SPAN(node));
	stanza_printf(u, "><identity category='client' type='phone' name='" CLIENT_NAME "'/>");
	for (const char *const *f = features; *f; f++) {
		if (has_feature(u, *f))
			stanza_printf(u, "<feature var='%s'/>", *f);
	}
	stanza_printf(u, "</query>");
}

/* ---- presence ---- */

enum step_result step_presence(struct task *t)
{
	struct user *u = t->user;

	stanza_printf(u, "<presence>");
	/* A server need not pass on a presence that changes nothing. */
	if (u->has_sent_presence)
		stanza_printf(u, "<status>Status %u</status>", (unsigned int)run_random(u->run));
	write_caps(u);
	stanza_printf(u, "</presence>");
	outbox_send(u);
	u->has_sent_presence = true;
	return STEP_WAITS;
}

enum step_result step_restore_presence(struct task *t)
{
	return t->user->is_available && !t->user->has_sent_presence ? step_presence(t) : STEP_DONE;
}

/* The server sends a presence back to its sender (RFC 6121 4.2.2). */
enum step_result own_presence_seen(struct task *t, struct span presence)
{
	if (!xml_equals(xml_attribute(presence, "from"), t->user->conn->jid) ||
	    xml_attribute(presence, "type").data)
		return STEP_WAITS;
	t->user->is_available = true;
	return STEP_DONE;
}

/* ---- rooms ---- */

static void begin_room_presence(struct user *u, uint32_t room)
{
	char address[ADDRESS_MAX];

	stanza_printf(u, "<presence to='%s/member%u'", room_address(u, OF_MUC_ROOMS, room, address),
	              user_member(u) + 1);
}

void presence_join(struct user *u, uint32_t room)
{
	begin_room_presence(u, room);
	stanza_printf(u, "><x xmlns='http://jabber.org/protocol/muc'><history maxstanzas='0'/></x>");
	write_caps(u);
	stanza_printf(u, "</presence>");
	outbox_send(u);
}

enum step_result step_join(struct task *t)
{
	for (uint32_t room = 0; room < t->user->circle->group->muc_rooms; room++)
		presence_join(t->user, room);
	return STEP_WAITS;
}

enum step_result step_restore_rooms(struct task *t)
{
	return t->user->is_in_rooms && !t->user->has_joined ? step_join(t) : STEP_DONE;
}

/* Waits for the messages that are under way to and from the user, or they would count as lost. */
enum step_result step_leave(struct task *t)
{
	struct user *u = t->user;

	u->is_in_rooms = false;
	if ((u->awaited || u->queued_messages) && user_now(u) < t->due + u->run->plan.drain)
		return STEP_POLLS;
	if (!u->has_joined)
		return STEP_SKIPPED;
	u->has_joined = false;
	for (uint32_t room = 0; room < u->circle->group->muc_rooms; room++) {
		begin_room_presence(u, room);
		stanza_printf(u, " type='unavailable'/>");
		outbox_send(u);
	}
	return STEP_WAITS;
}

static bool has_status(struct span presence, const char *code)
{
	for (struct span s = xml_find(presence, "status"); s.data; s = xml_find(s, "status")) {
		if (xml_equals(xml_attribute(s, "code"), code))
			return true;
	}
	return false;
}

/* Status 110 marks the user's own presence, with which a room confirms a join or a leave. */
enum step_result room_presence_seen(struct task *t, struct span presence)
{
	struct user *u = t->user;
	struct span type = xml_attribute(presence, "type");
	bool leaves = task_step(t)->kind == STEP_LEAVE;

	if (xml_equals(type, "error") && xml_contains(xml_attribute(presence, "from"), "/member"))
		return task_fail(t, "", xml_find(presence, "error"));
	if (xml_equals(type, "unavailable") != leaves || !has_status(presence, "110") ||
	    ++t->count < u->circle->group->muc_rooms)
		return STEP_WAITS;
	u->is_in_rooms = u->has_joined = !leaves;
	return STEP_DONE;
}

void presence_received(struct user *u, struct span presence)
{
	struct span type = xml_attribute(presence, "type");

	metric_count(u, METRIC_PRESENCES, 1);
	if (xml_equals(type, "error"))
		metric_count(u, METRIC_STANZA_ERRORS, 1);
	if (u->has_joined && xml_equals(type, "unavailable") && has_status(presence, "110")) {
		metric_count(u, METRIC_ROOM_REMOVALS, 1);
		user_rejoin(u);
	}
	tasks_presence(u, presence);
}
