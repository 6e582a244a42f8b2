/*
 * muc/absence.c - ends a client's absence, also when it leaves; absent.c begins one
 */
#include "protocol.h"

void absence_end(struct room *r)
{
	if (r->absence == NULL)
		return;
	mk_timer_stop(&r->absence->over);
	mk_timer_stop(&r->absence->look);
	mk_free(r->absence);
	r->absence = NULL;
}

void absent_gone(struct room *r, struct seat *s)
{
	if (!s->is_absent)
		return;
	s->is_absent = s->is_denied = false;
	replica_client(r, s->occupant);
	/* r->absence is NULL while the room is being closed. */
	if (r->absence != NULL && --r->absence->n == 0)
		absence_end(r);
}
