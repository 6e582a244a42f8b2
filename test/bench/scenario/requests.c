/*
 * scenario/requests.c - steps that are <iq/> requests, and the answers to the server's requests
 */
#include "run.h"

#include <inttypes.h>

#define RSM_NS "http://jabber.org/protocol/rsm"
/* Catching up begins this long before the gap, in case the server's clock is behind ours. */
#define CLOCK_MARGIN_S 10

enum step_result request_answered(struct task *t, struct span iq)
{
	if (xml_equals(xml_attribute(iq, "type"), "result"))
		return STEP_DONE;
	return task_fail(t, "", xml_find(iq, "error"));
}

enum step_result step_simple_request(struct task *t)
{
	static const char *const payloads[STEP_KINDS] = {
		[STEP_ROSTER] = "<query xmlns='jabber:iq:roster'/>",
		[STEP_BLOCKLIST] = "<blocklist xmlns='urn:xmpp:blocking'/>",
		[STEP_CARBONS] = "<enable xmlns='urn:xmpp:carbons:2'/>",
		[STEP_PING] = "<ping xmlns='urn:xmpp:ping'/>",
	};
	enum step_kind kind = task_step(t)->kind;

	request_begin(t, kind == STEP_CARBONS ? "set" : "get",
	              kind == STEP_PING ? t->user->circle->domain : NULL);
	stanza_printf(t->user, "%s", payloads[kind]);
	return request_send(t);
}

/* The metadata of an avatar (XEP-0084), or a list of OMEMO devices. */
enum step_result step_publish(struct task *t)
{
	struct user *u = t->user;
	bool is_avatar = task_step(t)->node == NODE_AVATAR;
	uint64_t random = run_random(u->run);

	if (u->run->state == RUN_SETUP && !u->circle->group->has_pep)
		return STEP_DONE;
	request_begin(t, "set", NULL);
	stanza_printf(u, "<pubsub xmlns='http://jabber.org/protocol/pubsub'><publish node='%s'>"
	              "<item id='current'>", is_avatar ? AVATAR_NODE : DEVICES_NODE);
	if (is_avatar)
		stanza_printf(u, "<metadata xmlns='" AVATAR_NODE "'><info type='image/jpeg' bytes='8192' "
		              "id='%016" PRIx64 "%016" PRIx64 "%08x'/></metadata>", random, scramble(random),
		              u->index);
	else
		stanza_printf(u, "<list xmlns='eu.siacs.conversations.axolotl'><device id='%u'/></list>",
		              (unsigned int)(random % INT32_MAX) + 1);
	stanza_printf(u, "</item></publish></pubsub>");
	return request_send(t);
}

enum step_result step_inbox(struct task *t)
{
	request_begin(t, "set", NULL);
	stanza_printf(t->user, "<inbox xmlns='" INBOX_NS "'><set xmlns='" RSM_NS "'><max>%u</max></set>"
	              "</inbox>", task_step(t)->page);
	return request_send(t);
}

/* ---- archives (XEP-0313): task.room counts the archives, task.count the pages ---- */

static void write_gap_filter(struct user *u)
{
	time_t start = time(NULL) - (time_t)((user_now(u) - u->gap_start) / NS_PER_S) - CLOCK_MARGIN_S;
	char stamp[32];
	struct tm tm;

	strftime(stamp, sizeof(stamp), "%Y-%m-%dT%H:%M:%SZ", gmtime_r(&start, &tm));
	stanza_printf(u, "<x xmlns='jabber:x:data' type='submit'><field var='FORM_TYPE' type='hidden'><value>"
	              MAM_NS "</value></field><field var='start'><value>%s</value></field></x>", stamp);
}

/* cursor is the id at which the page before ended. */
static enum step_result request_page(struct task *t, struct span cursor)
{
	struct user *u = t->user;
	const struct step *s = task_step(t);
	char room[ADDRESS_MAX];

	request_begin(t, "set", s->of == OF_ACCOUNT ? NULL : room_address(u, s->of, t->room, room));
	stanza_printf(u, "<query xmlns='" MAM_NS "'>");
	if (s->kind == STEP_CATCH_UP)
		write_gap_filter(u);
	stanza_printf(u, "<set xmlns='" RSM_NS "'><max>%u</max>", s->page);
	if (s->from == FROM_NEWEST)
		stanza_printf(u, "<before>%.*s</before>", SPAN(cursor));
	else if (cursor.data)
		stanza_printf(u, "<after>%.*s</after>", SPAN(cursor));
	stanza_printf(u, "</set></query>");
	return request_send(t);
}

enum step_result step_archive(struct task *t)
{
	const struct group *g = t->user->circle->group;
	int of = task_step(t)->of;

	t->count = 0;
	if (t->room == (of == OF_ACCOUNT ? 1 : of == OF_MUC_ROOMS ? g->muc_rooms : g->light_rooms))
		return STEP_DONE;
	return request_page(t, (struct span){ 0 });
}

enum step_result step_catch_up(struct task *t)
{
	const struct user *u = t->user;

	if (!u->gap_start || !u->circle->group->catches_up ||
	    (task_step(t)->of == OF_MUC_ROOMS && !u->is_in_rooms))
		return STEP_DONE;
	return step_archive(t);
}

enum step_result archive_answered(struct task *t, struct span iq)
{
	const struct step *s = task_step(t);
	struct span fin = xml_find(iq, "fin"), complete = xml_attribute(fin, "complete");
	struct span cursor = xml_text(xml_find(fin, s->from == FROM_NEWEST ? "first" : "last"));
	bool has_more = cursor.len && !xml_equals(complete, "true") && !xml_equals(complete, "1");

	if (request_answered(t, iq) == STEP_FAILED)
		return STEP_FAILED;
	if (++t->count != s->pages && has_more)
		return request_page(t, cursor);
	t->room++;
	return step_archive(t);
}

/* ---- requests to the user ---- */

static void answer(struct user *u, struct span iq)
{
	struct span query = xml_find(iq, "query"), ns = xml_attribute(query, "xmlns");
	struct span id = xml_attribute(iq, "id"), from = xml_attribute(iq, "from");
	bool is_disco = xml_equals(ns, "http://jabber.org/protocol/disco#info");
	bool is_known = is_disco || xml_equals(ns, "jabber:iq:roster");

	/* The values are still escaped for the quotes that the server has used. */
	stanza_printf(u, "<iq type='%s' id=%.*s", is_known ? "result" : "error",
	              (int)id.len + 2, id.data - 1);
	if (from.data)
		stanza_printf(u, " to=%.*s", (int)from.len + 2, from.data - 1);
	stanza_printf(u, ">");
	if (is_disco)
		presence_write_features(u, query);
	if (!is_known)
		stanza_printf(u, "<error type='cancel'><service-unavailable "
		              "xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error>");
	stanza_printf(u, "</iq>");
	outbox_send(u);
}

void iq_received(struct user *u, struct span iq)
{
	struct span type = xml_attribute(iq, "type");

	if (xml_equals(type, "result") || xml_equals(type, "error"))
		tasks_answer(u, iq);
	else if (xml_attribute(iq, "id").data && !xml_contains(iq, "urn:xmpp:ping"))
		answer(u, iq);          /* negotiate.c answers pings */
}
