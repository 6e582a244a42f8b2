/*
 * muc/undecided.h - whom a room of an earlier release admits
 */
#ifndef MUC_UNDECIDED_H
#define MUC_UNDECIDED_H

#include "loaded.h"

/* who takes part in a room of that domain, so an undecided room stays open to such users. */
void undecided_note(struct config *c, struct mk_str domain, const struct mk_jid *who);
/* In jobs: 0, -MK_EAGAIN or -MK_EIO. The first notes the archive's senders, the second the members too. */
int undecided_read_archive(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
	struct config *c);
int undecided_load(struct mk_inst *i, struct mk_store *st, struct loaded *l);
/* r has come from storage or another process. Notes its occupants and members, and has the result stored. */
void undecided_open(struct room *r);
/* MK_NEXT, unless ev is the room's own request to store it. */
enum mk_verdict undecided_message(struct room *r, struct mk_ev_stanza *ev);

#endif
