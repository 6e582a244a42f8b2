/*
 * plugin/drop.h - the state of a stopping instance, which workers drop in slices (loop/slices.h)
 */
#ifndef MK_PLUGIN_DROP_H
#define MK_PLUGIN_DROP_H

#include "plugin/inst.h"

/* The instance whose state this worker is dropping, or NULL. Its timers no longer fire. */
extern _Thread_local const struct mk_inst *mk_dropped_inst;

/* Whether i may keep sessions that have lost their connections. Its state is then dropped in one piece,
 * because messages to such a session would be lost between the slices. */
bool mk_inst_may_keep_sessions(const struct mk_inst *i);

#endif
