/*
 * meerkat/drain.h - finishing with other servers and components before an upgrade or a stop
 *
 * A plugin that needs round trips to end its connections without a loss offers a struct mk_drain in
 * start(): mk_service_offer(i, MK_DRAIN, 1, &drain). Workers, timers and all plugins run during a drain.
 */
#ifndef MK_DRAIN_H
#define MK_DRAIN_H

#include <meerkat/types.h>

MK_BEGIN_DECLS

#define MK_DRAIN "drain"

/*
 * An upgrade has the stage UPGRADE, and NONE if it fails. A stop of the server has FLUSH to CLOSE, in this
 * order. A stop of only this plugin has CLOSE. In UPGRADE and CLOSE the plugin's listeners accept nothing:
 * new connections wait in the kernel.
 */
enum mk_drain_stage {
	MK_DRAIN_NONE,                 /* serve as before                       */
	MK_DRAIN_UPGRADE,              /* end what the new process can't continue */
	MK_DRAIN_FLUSH,                /* clients are no longer read: send what is queued */
	MK_DRAIN_SAVE,                 /* last chance for mk_stanza_keep; called once. Stanzas that are in
	                                * the journal after this stage are routed again at the next start */
	MK_DRAIN_FAREWELL,             /* sessions have ended: send the last stanzas */
	MK_DRAIN_CLOSE,                /* close connections, and read until the peers have, too */
};

struct mk_drain {
	uint32_t size;
	/*
	 * Does what the stage needs on this worker, and returns true if nothing is left to wait for. It is
	 * called on every worker, every few milliseconds, until all calls of one round return true or the
	 * stage has run out of time. Return true for a stage that you don't know.
	 */
	bool (*step)(struct mk_inst *i, enum mk_drain_stage stage);
	/* May be NULL; any thread. True while work is under way that an upgrade must not cancel. The upgrade
	 * then keeps the workers paused for up to three seconds, so that no new work begins. */
	bool (*is_busy)(struct mk_inst *i);
};

/* Whether i or the server is stopping. If not, mk_inst_deadline is that of an upgrade or a reload, which can
 * wait or fail instead. Any thread, while a job of i is unfinished. */
MK_API bool mk_inst_is_ending(const struct mk_inst *i);

MK_END_DECLS
#endif
