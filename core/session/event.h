/*
 * session/event.h - runs a part of a chain of handlers. The rest of event.c is in session.h.
 */
#ifndef MK_SESSION_EVENT_H
#define MK_SESSION_EVENT_H

#include "session/session.h"

/* mk_event_run for a stanza, without the handlers whose priority is below prio. */
void mk_event_run_from(struct mk_event *e, const struct mk_dispatch *d, int prio);
/* The same with only those handlers. */
void mk_event_run_below(struct mk_event *e, const struct mk_dispatch *d, int prio);
/* The same with those whose priority is at least `from`, and less than `below`. */
void mk_event_run_between(struct mk_event *e, const struct mk_dispatch *d, int from, int below);

/* Usually NULL. It sees each message before its handlers; any verdict but MK_NEXT ends the event. */
typedef enum mk_verdict mk_event_gate_fn(struct mk_event *e);
extern _Atomic(mk_event_gate_fn *) mk_event_gate;

/* The events of this worker that wait in the middle of their chain. */
extern _Thread_local unsigned mk_events_parked;

#endif
