/*
 * anonymous/guests.h - erases what a guest has left, even if the server missed the end of the visit
 */
#ifndef ANONYMOUS_GUESTS_H
#define ANONYMOUS_GUESTS_H

#include <meerkat/plugin.h>

extern const struct mk_table guests;

/* In jobs, for a bare address that no credential source is known to have. */
void guest_arrived(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user);
void guest_left(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user);

int guests_start(struct mk_inst *i);

#endif
