/*
 * account/erasers.h - the instances that this process has started, and their part in erasing an account
 */
#ifndef MK_ACCOUNT_ERASERS_H
#define MK_ACCOUNT_ERASERS_H

#include <meerkat/removal.h>

#include "plugin/inst.h"
#include "store/erase.h"

struct mk_eraser {
	const struct mk_plugin *plugin;
	const char *name;              /* "PLUGIN/HOST-TYPE"                    */
	mk_usec started;
	bool is_running, handles_removal, handles_data;
};

/* Main thread: after an instance has started, and before it stops. */
void mk_eraser_started(struct mk_inst *i);
void mk_eraser_stops(const struct mk_inst *i);

/* A copy of the list in a, which ends with a NULL plugin. Any thread. */
const struct mk_eraser *mk_erasers(struct mk_arena *a);
bool mk_eraser_handles(const struct mk_eraser *e, enum mk_erasure kind);
/* Whether e's plugin runs nowhere, and has handlers that must see its rows before a sweep. */
bool mk_eraser_defers_sweep(const struct mk_eraser *all, const struct mk_eraser *e);

/* ---- in jobs; 0 or -MK_EIO ---- */

/* Calls the handlers of all running instances, also after one has failed. */
int mk_erasers_tell(struct mk_store *st, const struct mk_jid *user, enum mk_removal_reason reason);
/* Makes the calls for stored data that the instance has missed. -MK_ENOENT: it does not run. */
int mk_eraser_catch_up(const struct mk_eraser *e, struct mk_store *st, const struct mk_jid *user,
	enum mk_erasure kind);
/* mk_store_sweep for the tables of e's plugin. */
int mk_eraser_sweep(const struct mk_eraser *e, struct mk_store *st, const struct mk_jid *user,
	uint64_t *rows);
/* The same for all plugins that don't defer it. */
int mk_erasers_sweep(struct mk_store *st, const struct mk_jid *user, uint64_t *rows);

#endif
