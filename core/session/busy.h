/*
 * session/busy.h - measures the workers' load by address and plugin, while `meerkatctl top` runs
 *
 * Each worker counts for itself: time and stanzas of each address, and time of each plugin.
 */
#ifndef MK_SESSION_BUSY_H
#define MK_SESSION_BUSY_H

#include "session/session.h"

/* Call these around work done for `who` (bare or full; NULL: not counted). Nested work is charged to
 * the outermost address. */
void mk_busy_begin(const struct mk_jid *who);
void mk_busy_end(void);
/* Counts a stanza from or to the address that is being measured. */
void mk_busy_stanza(void);
/* Counts one that is sent in the name of `who` without a client. */
void mk_busy_sent_by(const struct mk_jid *who);
/* A handler has ended. */
void mk_busy_plugin(const struct mk_module *m, int64_t ns);

enum mk_busy_kind { MK_BUSY_USER, MK_BUSY_ROOM, MK_BUSY_DOMAIN, MK_BUSY_PLUGIN, MK_BUSY_KINDS };
struct mk_busy_sum { int64_t cpu_ns, stanzas, bytes; };
/*
 * Ends the counting on this worker: add gets what it has counted; a plugin's stanzas are the calls of its
 * handlers. bytes is the memory that is kept for those who were busy, the busiest first, as far as that is
 * found out within budget.
 */
void mk_busy_take(mk_usec budget, void (*add)(void *arg, enum mk_busy_kind kind, struct mk_str name,
	const struct mk_busy_sum *sum), void *arg);

/* pack.c: estimates the memory that each plugin holds in the slots of e and its sessions, including
 * what they point to. p is scratch space. */
void mk_entity_weigh(const struct mk_entity *e, struct mk_pack *p,
	void (*add)(void *arg, const struct mk_module *m, size_t bytes), void *arg);

#endif
