/*
 * chat/refusals.c - notes in the sender's archive that the recipient's side has refused a message
 *
 * The sender's copy is archived before that, and mam keeps no errors. So the message would pass for sent, and
 * a repeat with its id would be dropped. The error waits until it is noted, because a repeat may follow it.
 */
#include "chat.h"

#include <meerkat/svc/archive.h>

struct refused {
	struct mk_jid *user;
	bool is_archived; /* the message is, and no refusal of it yet */
};

static void find_message(struct mk_inst *i, struct mk_ev_stanza *ev, struct mk_store *st, void *refused)
{
	struct refused *r = refused;
	const struct history_query h = {
		.user = r->user,
		.with = ev->from,
		.limit = 1,
		.depth = REPEAT_DEPTH,
		.own = mk_stanza_id(ev->stanza),
	};
	struct mk_json *answer = history_search(i, st, &h);
	const char *kind = text_at(first_row(answer), "kind");

	r->is_archived = kind != NULL && !mk_streq(kind, "failed");
	if (mk_streq(text_at(answer, "code"), "try-again"))
		mk_log(i, MK_WARN, "storage does not answer, so a refused message is not marked as failed",
			"user=%s", mk_jid_full(r->user));
	mk_json_free(&answer);
}

/* An error may quote the message, which a deletion would miss. So only its condition is kept. */
static bool append_error(struct mk_inst *archive, const void *fns, void *event)
{
	const struct mk_ev_stanza *ev = event;
	const struct mk_elem *error = mk_elem_child(mk_stanza_elem(ev->stanza), "error", NULL);
	struct mk_elem *message = mk_elem_new(mk_turn_arena(), "message", "jabber:client");
	struct mk_elem *copy = mk_elem_add(message, "error", NULL);
	struct mk_jid *user = mk_jid_to_bare(ev->to);
	const struct mk_archive_entry entry = { sizeof entry, mk_stanza_uid(ev->stanza),
		mk_jid_bare(ev->from), message };

	mk_elem_set(message, "type", "error");
	mk_elem_set(message, "id", mk_stanza_id(ev->stanza));
	mk_elem_set(message, "from", mk_jid_full(ev->from));
	mk_elem_set(message, "to", mk_jid_full(user));
	mk_elem_set(copy, "type", mk_streq(mk_elem_attr(error, "type"), "wait") ? "wait" : "cancel");
	mk_elem_add(copy, condition_name(error), "urn:ietf:params:xml:ns:xmpp-stanzas");
	((const struct mk_archive_svc *)fns)->append(archive, NULL, user, &entry);
	mk_jid_unref(&user);
	return false;
}

static enum mk_verdict note(struct mk_inst *i, struct mk_ev_stanza *ev, void *refused)
{
	struct refused *r = refused;

	if (r->is_archived)
		mk_service_each(i, mk_jid_domain(r->user), "archive", 1, append_error, ev);
	repeats_refuse(repeats_of(i), repeats_key(r->user, ev->from, mk_stanza_id(ev->stanza)));
	mk_jid_unref(&r->user);
	mk_free(r);
	return MK_NEXT;
}

/* Servers refuse from the bare address. A recipient's app can't, so it can't disown what it has got. */
enum mk_verdict note_refusal(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	if (mk_elem_child(mk_stanza_elem(ev->stanza), "error", NULL) == NULL || mk_jid_local(ev->to).n == 0 ||
		chat_type_of(i, ev->from) != CHAT_DIRECT)
		return MK_NEXT;
	struct refused *r = mk_alloc(sizeof *r);

	r->user = mk_jid_to_bare(ev->to);
	return mk_ev_job_then(ev, find_message, note, r);
}
