/*
 * inbox/retract.c - what a retraction does to a last message that it does not follow as a new one
 *
 * That is a moderation, a retraction with a hint against storage, or one that this plugin has missed.
 */
#include "inbox.h"

#include <meerkat/content.h>

struct mk_str bare_attr(const struct mk_elem *message, const char *name)
{
	const char *address = mk_elem_attr(message, name);

	return (struct mk_str){ address, address != NULL ? strcspn(address, "/") : 0 };
}

static bool is_groupchat(const struct mk_elem *message)
{
	return mk_streq(mk_elem_attr(message, "type"), "groupchat");
}

struct mk_str author_of(const struct mk_elem *message)
{
	const struct mk_elem *occupant = mk_elem_child(message, "occupant-id", "urn:xmpp:occupant-id:0");

	if (!is_groupchat(message))
		return bare_attr(message, "from");
	return mk_strz(occupant != NULL ? mk_elem_attr(occupant, "id") : mk_elem_attr(message, "from"));
}

static bool is_covered(const struct mk_retraction *r, const struct mk_elem *last, int64_t last_id)
{
	/* XEP-0425: only the room itself announces a moderation. */
	if (is_groupchat(r->message) &&
	    mk_str_eq(bare_attr(r->message, "from"), mk_strz(mk_elem_attr(r->message, "from"))))
		return is_marked(last, mk_retraction_target(r->message, NULL));
	if (last_id >= r->uid || !mk_retraction_is_enabled(r))
		return false;
	/* The original is not known here, so a correction may be a version of any message by its author. */
	if (mk_elem_child(last, "replace", NS_CORRECT) != NULL)
		return mk_str_eq(author_of(last), author_of(r->message));
	return mk_retraction_select(r, &(struct mk_retractable){ .message = last, .uid = last_id }, 1);
}

void retract_last(struct mk_arena *a, const struct mk_jid *account, struct entry *e, struct mk_str retraction,
	int64_t uid)
{
	struct mk_elem *message, *last;

	if (mk_elem_read(a, retraction, &message) < 0 || mk_retraction_target(message, NULL) == NULL ||
	    mk_elem_read(a, e->message, &last) < 0 ||
	    !is_covered(&(struct mk_retraction){ .owner = account, .message = message, .uid = uid }, last,
			e->id))
		return;
	if (mk_message_archiving(message) == MK_ARCHIVING_FORBIDDEN) {
		mk_retraction_strip(last, mk_elem_attr(message, "id"), uid);
		e->message = mk_elem_write(a, last);
	} else {
		e->message = retraction;
	}
}
