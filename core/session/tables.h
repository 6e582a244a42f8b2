/*
 * session/tables.h - what a worker keeps for sessions
 */
#ifndef MK_SESSION_TABLES_H
#define MK_SESSION_TABLES_H

#include "base/map.h"
#include "loop/worker.h"

struct mk_entity;
struct mk_tables {
	struct mk_map entities;        /* by bare JID                           */
	uint32_t sessions, peak_sessions;
	struct mk_list committing;     /* session/commit.c: sessions that wait  */
	struct mk_msg commit_msg;
	_Atomic bool commit_posted;    /* any thread                            */
	struct mk_list keeping;        /* session/commit.c: in the journal, not on disk */
	struct mk_task keeping_task;
	bool is_keeping;               /* keeping_task waits for the journal    */
	bool is_closing;               /* all sessions are about to end, and need no presence */
	uint64_t soon[4];              /* session/entity.c: hashes, the last one first */
};
static inline struct mk_tables *mk_tables(void) { return mk_self->core; }

/* Something for the entity of that hash, if there is one here, comes in this turn:
 * what delivery needs is fetched into the caches, a step at each of the next calls. */
void mk_entity_soon(uint64_t bare_hash);

#endif
