/*
 * inbox/correct.c - a correction (XEP-0308) replaces the content of the last message if it is about that one
 *
 * The message keeps its ids and its time. A marker or a retraction may name any version, so the stored one
 * lists the ids of the corrections, in children that clients never get.
 */
#include "inbox.h"

enum { MAX_EARLIER_IDS = 64 };         /* those of the latest corrections       */

static void add_id(struct mk_elem *to, const char *id, unsigned *count)
{
	if (id != NULL && (*count)++ < MAX_EARLIER_IDS)
		mk_elem_set(mk_elem_add(to, "earlier", NS_EARLIER), "id", id);
}

static void add_ids(struct mk_elem *to, const struct mk_elem *from, const char *xmlns, unsigned *count)
{
	for (const struct mk_elem *c = mk_elem_first(from); c != NULL; c = mk_elem_next(c))
		if (mk_streq(mk_elem_xmlns(c), xmlns))
			add_id(to, mk_elem_attr(c, "id"), count);
}

/* Whether the child says which message this is. */
static bool is_identity(const struct mk_elem *child, void *)
{
	return mk_streq(mk_elem_xmlns(child), NS_SID) || mk_elem_is(child, "replace", NS_CORRECT);
}

void earlier_ids_remove(struct mk_elem *message)
{
	struct mk_elem *next;

	for (struct mk_elem *c = mk_elem_first(message); c != NULL; c = next) {
		next = mk_elem_next(c);
		if (mk_elem_is(c, "earlier", NS_EARLIER))
			mk_elem_remove(message, c);
	}
}

bool correct_last(struct mk_arena *a, struct entry *e, struct mk_str correction, int64_t uid)
{
	struct mk_elem *message, *last;
	const struct mk_elem *replace;
	unsigned count = 0;

	if (mk_elem_read(a, correction, &message) < 0 ||
	    (replace = mk_elem_child(message, "replace", NS_CORRECT)) == NULL ||
	    mk_elem_attr(replace, "id") == NULL || mk_elem_read(a, e->message, &last) < 0 ||
	    !is_marked(last, mk_elem_attr(replace, "id")) || is_gone(last) ||
	    !mk_str_eq(author_of(last), author_of(message)))
		return false;
	earlier_ids_remove(message);
	add_id(message, mk_elem_attr(message, "id"), &count);
	add_id(message, mk_arena_printf(a, "%lld", (long long)uid), &count);
	add_ids(message, message, NS_SID, &count);
	add_ids(message, last, NS_EARLIER, &count);
	mk_elem_remove_if(message, is_identity, NULL);
	mk_elem_set(message, "id", mk_elem_attr(last, "id"));
	for (const struct mk_elem *c = mk_elem_first(last); c != NULL; c = mk_elem_next(c))
		if (is_identity(c, NULL))
			mk_elem_add_copy(message, c);
	e->message = mk_elem_write(a, message);
	return true;
}
