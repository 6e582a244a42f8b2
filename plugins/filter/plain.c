/*
 * filter/plain.c - see plain.h. No state
 */
#include "plain.h"

#include <meerkat/chat.h>
#include <meerkat/content.h>
#include <meerkat/region.h>
#include <meerkat/svc/rooms.h>
#include <meerkat/svc/roster.h>

#include "../lib/json-members/json_members.h"

bool plain_has_content(const struct mk_elem *message)
{
	return mk_message_contains(message, MK_CONTENT_FILE | MK_CONTENT_ENCRYPTED) ||
		mk_elem_child(message, "payload", MK_NS_JSON_PAYLOAD) != NULL ||
		mk_elem_child(message, "reactions", MK_NS_REACTIONS) != NULL;
}

/* ---- contact or member ------------------------------------------------------------------------- */

struct lookup {
	struct mk_store *st;
	struct mk_jid *from, *to; /* bare */
	struct relation *out;
};

static enum fact fact_of(int result)
{
	return result > 0 ? FACT_YES : result == 0 || result == -MK_ENOENT ? FACT_NO : FACT_UNKNOWN;
}

/* Only a subscription that the recipient has approved counts: anybody can put her into his own roster. */
static bool find_contact(struct mk_inst *roster, const void *fns, void *lookup)
{
	const struct mk_roster_svc *svc = fns;
	struct lookup *l = lookup;
	struct mk_roster_item item;
	const bool is_local = mk_domain_type(l->from) != NULL;
	const int r = svc->get(roster, l->st, is_local ? l->from : l->to, is_local ? l->to : l->from, &item);

	l->out->is_contact = fact_of(
		r < 0 ? r : (int)item.flags & (is_local ? MK_ROSTER_TO : MK_ROSTER_FROM));
	return false;
}

static bool find_member(struct mk_inst *rooms, const void *fns, void *lookup)
{
	const struct mk_room_readers_svc *svc = fns;
	struct lookup *l = lookup;
	bool hides;

	if (!mk_claim_is_of(rooms, l->to))
		return true;
	l->out->is_member = fact_of(svc->may_read(rooms, l->st, l->to, l->from, &hides));
	return false;
}

void plain_find_relation(struct mk_inst *i, struct mk_ev_stanza *ev, struct mk_store *st, void *relation)
{
	struct lookup l = { st, mk_jid_to_bare(ev->from), mk_jid_to_bare(ev->to), relation };
	const struct mk_jid *local = mk_domain_type(l.from) != NULL ? l.from : l.to;

	/* Only in MUC Light are the readers of a room its members. */
	if (mk_claim_writes_to_accounts(l.to) && !mk_region_is_remote(l.to))
		mk_service_each(i, mk_claim_domain(l.to), "room-readers", 1, find_member, &l);
	else if (mk_stanza_type(ev->stanza) != MK_TYPE_GROUPCHAT && mk_domain_type(local) != NULL &&
		!mk_region_is_remote(local))
		mk_service_each(i, mk_jid_domain(local), "roster", 1, find_contact, &l);
	mk_jid_unref(&l.from);
	mk_jid_unref(&l.to);
}

/* ---- question and answer ----------------------------------------------------------------------- */

static void put_fact(struct mk_json *o, const char *key, enum fact f)
{
	mk_json_put(o, key, f == FACT_UNKNOWN ? mk_json_new_null() : mk_json_new_bool(f == FACT_YES));
}

struct mk_str plain_question(struct mk_arena *a, const struct mk_elem *message, int64_t uid,
	const struct mk_jid *from, const struct mk_jid *to, const struct relation *r)
{
	struct mk_json *o = mk_json_object(), *form = mk_chat_json(message, mk_jid_bare(from), uid);

	json_put_text(o, "sender", mk_jid_full(from));
	json_put_text(o, "recipient", mk_jid_full(to));
	put_fact(o, "contact", r != NULL ? r->is_contact : FACT_UNKNOWN);
	put_fact(o, "member", r != NULL ? r->is_member : FACT_UNKNOWN);
	mk_json_put(o, "data", form != NULL ? form : mk_json_new_null());
	/* The sender chooses which parts of the body the form leaves out, and older apps show those. */
	json_put_str(o, "body", mk_elem_child_text(message, "body", NULL));
	json_put_str(o, "stanza", mk_elem_write(a, message));
	return json_finish(a, &o);
}

int plain_decision(struct mk_arena *a, struct mk_str answer, const char **text_out)
{
	struct mk_json *o = NULL;

	if (mk_json_read(answer, NULL, &o) < 0)
		return -1;
	const char *action = json_text_at(o, "action");
	const char *text = json_optional_at(o, "text");
	const bool replaces = mk_streq(action, "replace") && text != NULL;
	const int may = replaces || mk_streq(action, "allow") ? 1 : mk_streq(action, "block") ? 0 : -1;

	if (replaces)
		*text_out = mk_arena_strdup(a, text);
	mk_json_free(&o);
	return may;
}

/* The text in any language or markup, and whatever points into it. */
static bool is_of_text(const struct mk_elem *child, void *)
{
	return mk_elem_is(child, "body", NULL) ||
		mk_elem_is(child, "html", "http://jabber.org/protocol/xhtml-im") ||
		mk_elem_is(child, "markup", "urn:xmpp:markup:0") ||
		mk_elem_is(child, "fallback", MK_NS_FALLBACK) ||
		(mk_elem_is(child, "reference", "urn:xmpp:reference:0") &&
			mk_elem_attr(child, "begin") != NULL);
}

void plain_replace_text(struct mk_ev_stanza *ev, const char *text)
{
	mk_ev_strip_if(ev, is_of_text, NULL);
	if (*text != '\0')
		mk_elem_text_add(mk_ev_add(ev, "body", NULL), mk_strz(text));
}
