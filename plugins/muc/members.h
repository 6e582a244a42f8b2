/*
 * muc/members.h - lets other plugins give and take membership
 */
#ifndef MUC_MEMBERS_H
#define MUC_MEMBERS_H

#include <meerkat/types.h>

struct room;

/* At the room's home: fills in the answer to the operator's question <standing/>. */
void members_answer(struct room *r, const struct mk_elem *question, struct mk_elem *answer);
int members_start(struct mk_inst *i);

#endif
