/*
 * session/reload.h - carries one plugin's slots over its reload, with the pack functions of an upgrade
 *
 * The main thread calls these functions. Except for the last one, the workers are paused.
 */
#ifndef MK_SESSION_RELOAD_H
#define MK_SESSION_RELOAD_H

#include "plugin/inst.h"

struct mk_reload {
	const struct mk_module *module;
	/* What the last mk_reload_try found: */
	_Atomic unsigned busy_sessions, busy_entities; /* pack returned an error */
	_Atomic unsigned unpackable;                   /* sessions with state that has no pack  */
	/* What the reload has cost: */
	_Atomic unsigned sessions_ended, rooms_closed;
};

/* Packs the slots on trial, and changes nothing. */
void mk_reload_try(struct mk_reload *r);
/* Ends the sessions that a trial finds busy or unpackable, while the plugin can still handle that. */
void mk_reload_end_unfit(struct mk_reload *r);
/* Packs the slots. Stanzas for their owners wait until mk_reload_unpack, which has to follow. */
void mk_reload_pack(struct mk_reload *r);
/* Gives the slots to the instances that run now. A session ends if its slots can't be restored. */
void mk_reload_unpack(struct mk_reload *r);

/* The sessions that would lose state if i stopped. */
unsigned mk_sessions_with_state(const struct mk_inst *i);

#endif
