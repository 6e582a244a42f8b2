/*
 * pubsub/crossing.h - a client gets an item once if it is published just as the client asks for last items
 *
 * Such an item comes to the client's home twice: as an event and as a last item, in either order. The ids of
 * both messages name the publication, so the second one can be dropped there.
 */
#ifndef PUBSUB_CROSSING_H
#define PUBSUB_CROSSING_H

#include <meerkat/plugin.h>

/* How long the two messages may be apart. */
enum { CROSSING_MS = 60000 };
enum crossing_kind { CROSSING_EVENT = 'e', CROSSING_LAST = 'l' };

int crossing_load(struct mk_module *m);
/* Changes the id of a new message about the item with that seq. Any thread. */
void crossing_mark(struct mk_stanza *message, enum crossing_kind kind, const char *node, int64_t seq);
/* For a message that is to arrive even if it repeats an item. */
void crossing_unmark(struct mk_stanza *message);

/* The rest runs at the client's home. */

/* Whether s has had the item of this event as a last item. awaits_last: s has just asked, or will. */
bool crossing_repeats_last(struct mk_inst *i, struct mk_session *s, const struct mk_ev_stanza *ev,
	const char *node, bool awaits_last);
/* Whether ev is a last item for a client that has had the event of that item, or of a later one. */
bool crossing_repeats_event(struct mk_inst *i, const struct mk_ev_stanza *ev);
/* s asks a new contact for last items, and is to get them whatever it has had of that contact. */
void crossing_expect(struct mk_inst *i, struct mk_session *s, const struct mk_jid *contact);
/* s wants other nodes now, and is to get all last items again. */
void crossing_forget(struct mk_session *s);

#endif
