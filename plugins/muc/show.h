/*
 * muc/show.h - how presence.c and join.c have show.c build a presence
 */
#ifndef MUC_SHOW_H
#define MUC_SHOW_H

#include "protocol.h"

/* How one is to be built. */
struct shown {
	const struct occupant *occupant;
	const struct seat *seat;       /* whose payload and address */
	const struct mk_elem *payload; /* instead of the seat's kept one */
	const char *type, *id;
	const struct mk_stanza *answers; /* what the seat's client sent, or NULL */
	enum role role;
	const struct why *why;
	int codes[8];    /* in front of why's; ended by 0 */
	int64_t version; /* of the affiliations, to who asked */
};

void shown_add_code(struct shown *p, int code);
struct mk_stanza *presence_build(const struct room *r, const struct shown *p, bool with_jid);
/* For the occupant herself, with status 110. */
struct mk_stanza *presence_build_own(const struct room *r, struct shown p);
/* Adds the codes of both lists to x, sorted. Each list ends with 0, and b may be NULL. */
void presence_add_codes(struct mk_elem *x, const int *a, const int *b, bool is_descending);
/* Copies the children of from that are not forged. */
void presence_add_payload(struct mk_elem *root, struct mk_arena *a, const struct mk_jid *room,
	const struct mk_elem *from);

#endif
