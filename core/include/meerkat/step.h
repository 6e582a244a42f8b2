/*
 * meerkat/step.h - tracing the processing of a stanza
 *
 * A step is what happens with a stanza in one place: all handlers of a hook that run for it, the handler
 * of a claimed address, or a request's handler. A message from one user to another has three steps:
 * stanza_in at its sender's home, stanza_deliver at its recipient's, which may be on another node, and
 * stanza_out for each client that gets it.
 *
 * All steps of a stanza have the same mk_stanza_uid, on all nodes. So a plugin that samples by uid
 * gets complete traces.
 */
#ifndef MK_STEP_H
#define MK_STEP_H

#include <meerkat/hook.h>

MK_BEGIN_DECLS

struct mk_step {
	uint32_t size;
	uint16_t verdict;              /* enum mk_verdict                       */
	const char *name;              /* "stanza_in" and so on; "claim", "iq"  */
	/* The plugin whose handler has ended, or NULL for the whole step, which is reported after its
	 * handlers. */
	const char *plugin;
	uint64_t id;                   /* the same for a step and its handlers; another one for each step
	                                * of this process                       */
	/* The start, since 1970, and the duration, including waits such as for a job. In nanoseconds. */
	int64_t began_ns, took_ns;
	const struct mk_stanza *stanza;
	const struct mk_jid *from, *to;        /* from may be NULL              */
};

/* Whether to trace s. Called several times per stanza, and must give the same answer each time. */
typedef bool mk_step_wants_fn(struct mk_inst *i, const struct mk_stanza *s);
typedef void mk_step_fn(struct mk_inst *i, const struct mk_step *step);
/*
 * From start(): fn is told of each step on i's host type (of all, if i is global) whose stanza is wanted,
 * when it has ended. Both run on the worker where the step does, and must be quick. fn may neither send
 * nor change anything of the stanza; all that it gets is borrowed.
 */
MK_API int mk_steps_watch(struct mk_inst *i, mk_step_wants_fn *wants, mk_step_fn *fn);

MK_END_DECLS
#endif
