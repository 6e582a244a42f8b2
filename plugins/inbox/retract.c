/*
 * inbox/retract.c - what a retraction does to the last message
 *
 * With inbox.counts, only a moderation, a retraction with a hint against storage, or one that this plugin has
 * missed comes here. Any other one is a new message there.
 */
#include "inbox.h"

#include <meerkat/content.h>

struct mk_str bare_text(struct mk_str address)
{
	const char *slash = address.n != 0 ? memchr(address.p, '/', address.n) : NULL;

	return (struct mk_str){ address.p, slash != NULL ? (size_t)(slash - address.p) : address.n };
}

struct mk_str bare_attr(const struct mk_elem *message, const char *name)
{
	return bare_text(mk_strz(mk_elem_attr(message, name)));
}

bool is_gone(const struct mk_elem *message)
{
	return mk_elem_first(message) == NULL || (mk_elem_child(message, "retracted", NULL) != NULL &&
		!mk_message_contains(message, MK_CONTENT_SHOWN));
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

/* Marking as unread puts the position just before the last message, even her own. */
bool is_last_own(const struct mk_jid *account, const struct entry *e, const struct mk_elem *last)
{
	const char *from = mk_elem_attr(last, "from"), *slash = from != NULL ? strchr(from, '/') : NULL;
	const struct mk_str author = is_groupchat(last) && slash != NULL ? mk_strz(slash + 1)
		: bare_attr(last, "from");

	return mk_str_eq(author, mk_jid_bare(account)) && e->position != e->id - 1;
}

bool retraction_covers(const struct mk_jid *account, const struct mk_elem *retraction, int64_t uid,
	const struct mk_elem *message, int64_t id)
{
	const struct mk_retraction r = { .owner = account, .message = retraction, .uid = uid };
	const char *target = mk_retraction_target(retraction, NULL);

	if (target == NULL)
		return false;
	/* XEP-0425: only the room itself announces a moderation. */
	if (is_groupchat(retraction) &&
	    mk_str_eqz(bare_attr(retraction, "from"), mk_elem_attr(retraction, "from")))
		return is_marked(message, target);
	if (id >= uid || !mk_retraction_is_enabled(&r))
		return false;
	if (mk_elem_child(message, "earlier", NS_EARLIER) != NULL && is_marked(message, target))
		return mk_str_eq(author_of(message), author_of(retraction));
	return mk_retraction_select(&r, &(struct mk_retractable){ .message = message, .uid = id }, 1);
}

/* The original of a correction is not known here, so it may be any message by its author. */
static bool may_cover(const struct mk_retraction *r, const struct mk_elem *last, int64_t id)
{
	return mk_elem_child(last, "replace", NS_CORRECT) != NULL && id < r->uid &&
		mk_retraction_target(r->message, NULL) != NULL && mk_retraction_is_enabled(r) &&
		mk_str_eq(author_of(last), author_of(r->message));
}

void retract_last(struct mk_arena *a, const struct mk_jid *account, struct entry *e, struct mk_str retraction,
	int64_t uid)
{
	struct mk_elem *message, *last;

	if (retraction.n == 0 || mk_elem_read(a, retraction, &message) < 0 ||
	    mk_elem_read(a, e->message, &last) < 0 || is_gone(last))
		return;
	const struct mk_retraction r = { .owner = account, .message = message, .uid = uid };
	const bool is_exactly = counts_exactly(account);

	if (!retraction_covers(account, message, uid, last, e->id) && !may_cover(&r, last, e->id))
		return;
	e->unread -= is_exactly && e->unread != 0 && !is_last_own(account, e, last);
	if (is_exactly || mk_message_archiving(message) == MK_ARCHIVING_FORBIDDEN) {
		mk_retraction_strip(last, mk_elem_attr(message, "id"), uid);
		e->message = mk_elem_write(a, last);
	} else {
		e->message = retraction;
	}
}
