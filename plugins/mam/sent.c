/*
 * mam/sent.c - archives the messages that rooms broadcast
 *
 * Rows are written some time after they are appended. Until then the journal has each as a message
 * from the room to itself, and hands that back after a crash: to the plugin that has the room,
 * which knows whether the room still exists.
 */
#include "mam.h"

static void append(struct mk_inst *i, const struct mk_ev_stanza *ev, const struct mk_jid *owner,
	const struct mk_stanza *sent, struct mk_str with, void (*add)(void *arg, struct mk_elem *message),
	void *arg)
{
	struct mk_archive_entry entry = { .size = sizeof entry, .id = mk_stanza_uid(sent), .with = with };
	struct mk_stanza *kept = mk_stanza_new(MK_MESSAGE, NULL, owner, owner);
	struct mk_elem *e = mk_elem_add(mk_stanza_root(kept), "archived", MK_NS_ARCHIVED);
	struct mk_elem *message = mk_elem_add_copy(e, mk_stanza_elem(sent));
	struct mk_ev_stanza by = { .from = owner, .to = owner, .stanza = kept };

	mk_stanza_set_uid(kept, entry.id);
	if (with.n != 0)
		mk_elem_set_str(e, "with", with);
	mk_elem_set(message, "to", NULL);
	if (add != NULL)
		add(arg, message);
	entry.message = message;
	if (ev != NULL) {
		by.stanza = mk_ev_keep(ev, kept);
	} else {
		mk_elem_add(mk_stanza_root(kept), "store", NS_HINTS);
		mk_stanza_keep(kept);
	}
	svc_append(i, &by, owner, &entry);
	mk_stanza_unref(&kept);
}

void svc_append_sent(struct mk_inst *i, const struct mk_ev_stanza *ev, const struct mk_jid *owner,
	const struct mk_stanza *sent, struct mk_str with, void (*add)(void *arg, struct mk_elem *message),
	void *arg)
{
	const struct mam_conf *c = mk_inst_conf(i);

	if (is_wanted_content(i, mk_stanza_elem(sent)) && room_prefs_want(i, owner, mk_stanza_from(sent))) {
		append(i, ev, owner, sent, with, add, arg);
		if (c->search)
			correct_in_room(i, owner, sent, with);
	}
	retract_in_room(i, owner, sent, with);
}

bool svc_append_again(struct mk_inst *i, const struct mk_ev_stanza *ev, struct mk_archive_entry *out)
{
	const struct mk_elem *e = mk_elem_child(mk_stanza_elem(ev->stanza), "archived", MK_NS_ARCHIVED);

	*out = (struct mk_archive_entry){ .size = sizeof *out, .id = mk_stanza_uid(ev->stanza) };
	if (e == NULL || !mk_jid_eq(ev->from, ev->to))
		return false;
	out->with = mk_strz(mk_elem_attr(e, "with"));
	out->message = mk_elem_child(e, "message", NULL);
	if (out->message != NULL)
		svc_append(i, ev, ev->to, out);
	if (out->message != NULL && mk_retraction_target(out->message, NULL) != NULL) {
		const struct mk_retraction r = { .owner = ev->to, .message = out->message, .uid = out->id,
			.author = out->with };

		mk_retraction_note(ev, &r);
		mk_retraction_postpone(ev, &r, MK_IN_ARCHIVE);
	}
	return out->message != NULL;
}
