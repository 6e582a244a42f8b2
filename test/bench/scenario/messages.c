/*
 * scenario/messages.c - sends messages to partners and rooms, and handles those that arrive
 *
 * Chat states are XEP-0085, receipts XEP-0184, markers XEP-0333. Receipts and markers are in the ledger like
 * other messages; chat states are not, since a server may drop them.
 */
#include "run.h"

#include <inttypes.h>

#define RECEIPTS_NS "urn:xmpp:receipts"
#define MARKERS_NS "urn:xmpp:chat-markers:0"
#define STORE_HINT "<store xmlns='urn:xmpp:hints'/>"

/* ---- sending ---- */

/* Random, so that compression gains no more than with real messages: Base64, or lower-case words. */
static void write_payload(struct user *u, const struct step *s)
{
	const char *alphabet = s->is_encrypted
		? "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/"
		: "           eeeeeeettttaaaaooooiiiinnnnssshhhrrrddllcumwfgypbvkjx";
	struct buf *text = &u->run->text;
	uint64_t bits = 0;

	buf_reserve(text, text->len + s->bytes);
	for (uint32_t i = 0; i < s->bytes; i++, bits >>= 6) {
		if (i % 10 == 0)
			bits = run_random(u->run);
		text->data[text->len++] = alphabet[bits & 63];
	}
}

static uint32_t send_message(struct task *t, const char *to)
{
	struct user *u = t->user;
	const struct step *s = task_step(t);
	const char *type = s->kind == STEP_CHAT ? "chat" : "groupchat";
	char id[MESSAGE_ID_LEN + 1];
	uint32_t entry = ledger_add(u, t->due, s->kind != STEP_CHAT, id);

	if (s->has_chat_state && u->state == USER_ONLINE) {
		stanza_printf(u, "<message type='%s' to='%s' id='%016" PRIx64 "'><composing xmlns='http://"
		              "jabber.org/protocol/chatstates'/><no-store xmlns='urn:xmpp:hints'/></message>",
		              type, to, run_random(u->run));
		outbox_send(u);
	}
	stanza_printf(u, "<message type='%s' to='%s' id='%s'><body>", type, to, id);
	if (s->is_encrypted)
		stanza_printf(u, "Your client needs OMEMO.</body>"
		              "<encrypted xmlns='eu.siacs.conversations.axolotl'><payload>");
	write_payload(u, s);
	stanza_printf(u, "%s%s%s</message>",
	              s->is_encrypted ? "</payload></encrypted>" STORE_HINT : "</body>",
	              s->wants_receipt ? "<request xmlns='" RECEIPTS_NS "'/>" : "",
	              s->wants_marker ? "<markable xmlns='" MARKERS_NS "'/>" : "");
	outbox_send_message(u, entry);
	metric_count(u, METRIC_MESSAGES, 1);
	return entry;
}

/* While the server reads nothing, messages are left out, so that our own queue stays bounded. */
static bool is_congested(struct user *u)
{
	metric_count(u, METRIC_NOT_SENT, u->conn->out.len > 0);
	return u->conn->out.len > 0;
}

/* One of the members that follow the user in its circle; NULL if none is there. */
static struct user *choose_partner(struct user *u, const struct step *s)
{
	const struct circle *c = u->circle;
	uint32_t n = s->partners < c->size ? s->partners : c->size - 1;
	uint32_t first = n ? (uint32_t)(run_random(u->run) % n) : 0;

	for (uint32_t i = 0; i < n; i++) {
		struct user *partner = &c->members[(user_member(u) + 1 + (first + i) % n) % c->size];

		if (partner->is_available || s->to == TO_ANYONE)
			return partner;
	}
	return NULL;
}

enum step_result step_chat(struct task *t)
{
	struct user *partner = choose_partner(t->user, task_step(t));
	char to[ADDRESS_MAX];

	if (!partner)
		return STEP_SKIPPED;
	if (!is_congested(t->user))
		ledger_expect(send_message(t, user_address(partner, to)), partner);
	return STEP_DONE;
}

enum step_result step_room_message(struct task *t)
{
	struct user *u = t->user;
	const struct circle *c = u->circle;
	bool is_muc = task_step(t)->kind == STEP_MUC_MESSAGE;
	uint32_t room = (uint32_t)run_random(u->run) % (is_muc ? c->group->muc_rooms : c->group->light_rooms);
	char to[ADDRESS_MAX];
	uint32_t entry;

	if (is_muc && !u->is_in_rooms)
		return STEP_SKIPPED;
	if (is_congested(u))
		return STEP_DONE;
	entry = send_message(t, room_address(u, is_muc ? OF_MUC_ROOMS : OF_LIGHT_ROOMS, room, to));
	for (struct user *member = c->members; member < c->members + c->size; member++) {
		if (is_muc ? member->is_in_rooms : member->is_available)
			ledger_expect(entry, member);
	}
	return STEP_DONE;
}

/* ---- receiving ---- */

static void reply(struct user *u, struct user *sender, struct span message, const char *element)
{
	char id[MESSAGE_ID_LEN + 1];
	uint32_t entry = ledger_add(u, user_now(u), false, id);
	struct span from = xml_attribute(message, "from"), about = xml_attribute(message, "id");

	stanza_printf(u, "<message type='chat' to=\"%.*s\" id='%s'><%s id='%.*s'/>" STORE_HINT "</message>",
	              SPAN(from), id, element, SPAN(about));
	outbox_send_message(u, entry);
	if (sender->is_available)
		ledger_expect(entry, sender);
}

static void delivered(struct user *u, struct span message, uint32_t entry, enum arrival how)
{
	struct user *sender = ledger_sender(u->run, entry);

	if (!ledger_received(u, entry, how) || !xml_equals(xml_attribute(message, "type"), "chat"))
		return;
	if (xml_find(message, "request").data)
		reply(u, sender, message, "received xmlns='" RECEIPTS_NS "'");
	if (xml_find(message, "markable").data)
		reply(u, sender, message, "displayed xmlns='" MARKERS_NS "'");
}

static void archive_result(struct user *u, struct span result)
{
	struct span message = xml_find(result, "message");
	uint32_t entry = ledger_find(u, xml_attribute(message, "id"));

	metric_count(u, METRIC_ARCHIVE_RESULTS, 1);
	/* A user who is online must get its messages live; an archive step must not hide their loss. */
	if (entry != NO_ENTRY && u->state == USER_STARTING)
		delivered(u, message, entry, ARRIVED_FROM_ARCHIVE);
}

static void bounced(struct user *u, struct span message, uint32_t entry)
{
	struct span error = xml_find(message, "error");

	bench_error(u->run->bench, BENCH_E_MESSAGE, u->conn, error.data ? error.data : "", error.len);
	if (entry != NO_ENTRY && ledger_sender(u->run, entry) == u)
		ledger_refused(u->run, entry);
	else
		metric_count(u, METRIC_STANZA_ERRORS, 1);
}

void message_received(struct user *u, struct span message)
{
	uint32_t entry = ledger_find(u, xml_attribute(message, "id"));
	struct span result = xml_find(message, "result"), ns = xml_attribute(result, "xmlns");

	if (xml_equals(xml_attribute(message, "type"), "error"))
		bounced(u, message, entry);
	else if (xml_equals(ns, MAM_NS))
		archive_result(u, result);
	else if (xml_equals(ns, INBOX_NS))
		metric_count(u, METRIC_INBOX_RESULTS, 1);
	else if (entry != NO_ENTRY)
		delivered(u, message, entry, ARRIVED_LIVE);
	else if (xml_find(message, "event").data)
		metric_count(u, METRIC_PEP_EVENTS, 1);
}
