/*
 * offline/markers.c - leaves out stored chat markers (XEP-0333) that a later one has made obsolete
 *
 * Runs in the job that reads a page. Keeps no state.
 */
#include "offline.h"

#include <meerkat/map.h>

#define NS_MARKERS "urn:xmpp:chat-markers:0"

/* NULL unless one marker is all that the message says. */
static const struct mk_elem *only_marker(const struct mk_stanza *s)
{
	const struct mk_elem *marker = NULL;

	for (const struct mk_elem *e = mk_elem_first(mk_stanza_elem(s)); e != NULL; e = mk_elem_next(e)) {
		if (marker == NULL && mk_elem_is(e, NULL, NS_MARKERS) && mk_elem_attr(e, "id") != NULL)
			marker = e;
		else if (!mk_content_is_metadata(e))
			return NULL;
	}
	return marker;
}

/* Kind, sender and thread, or NULL if s is no marker. The resource counts: in a room it is the sender. */
static const char *key_of(struct mk_arena *a, const struct mk_stanza *s)
{
	const struct mk_elem *marker = only_marker(s);
	struct mk_str thread = mk_elem_child_text(mk_stanza_elem(s), "thread", NULL);

	if (marker == NULL || mk_stanza_from(s) == NULL)
		return NULL;
	return mk_arena_printf(a, "%s\n%s\n%.*s", mk_elem_name(marker), mk_jid_full(mk_stanza_from(s)),
		(int)thread.n, thread.n != 0 ? thread.p : "");
}

uint32_t markers_merge(struct mk_arena *a, struct mk_stanza **messages, uint32_t n)
{
	struct mk_map later = { 0 };
	uint32_t merged = 0;

	while (n-- > 0) {
		const char *key = messages[n] != NULL ? key_of(a, messages[n]) : NULL;

		if (key == NULL)
			continue;
		if (mk_map_get(&later, mk_strz(key)) == NULL) {
			mk_map_add(&later, mk_arena_alloc(a, sizeof(struct mk_map_item)), mk_strz(key));
		} else {
			mk_stanza_unref(&messages[n]);
			merged++;
		}
	}
	mk_map_fini(&later);
	return merged;
}
