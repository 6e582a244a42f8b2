/*
 * meerkat/generation.h - for a backend that fails over: which host has the current data
 *
 * The generation is a counter in the database that the backend raises at each change of host. A former
 * primary that comes back has a lower one. The server keeps the highest one in its data folder.
 *
 * conf is as given to db_open. `database` names the database without its hosts; each name has a generation
 * of its own. The functions block. For one backend, only one thread at a time may call them.
 */
#ifndef MK_GENERATION_H
#define MK_GENERATION_H

#include <meerkat/types.h>

MK_BEGIN_DECLS

/* The layout never changes. */
struct mk_generation {
	int64_t number;                /* 0: none                               */
	char host[256];                /* as in the settings                    */
	char server[64];               /* tells apart the servers behind one host; may be "" */
};

/* Zeroes *out if nothing is saved. */
MK_API void mk_generation_load(const void *conf, const char *database, struct mk_generation *out);
/* The backend uses this host now, which ends a refusal. A failure is logged. */
MK_API void mk_generation_save(const void *conf, const char *database, const struct mk_generation *g);

enum mk_outdated {
	MK_OUTDATED_REFUSED,
	MK_OUTDATED_INSPECTED,         /* a restore only examines it: use it, but raise and save nothing */
	MK_OUTDATED_ACCEPTED,          /* by a restore, or by `storage accept-host` after a refusal */
};
/* Asks what to do if the best host that answers has a lower generation than the saved one. */
MK_API enum mk_outdated mk_generation_outdated(const void *conf, const char *database, const char *host);

enum mk_host_comparison {
	MK_HOST_CURRENT,
	MK_HOST_UNSURE,                /* another host does not answer          */
	MK_HOST_BEHIND,                /* another host has a higher generation  */
};
/*
 * For a database with several hosts. compare(db) judges the host in use; a node of a cluster restarts if that
 * is behind. It runs on a thread of its own, and may block.
 */
MK_API void mk_generation_watch(void *db, enum mk_host_comparison (*compare)(void *db));
/* Waits for a call that is running. db need not be watched. */
MK_API void mk_generation_unwatch(void *db);

MK_END_DECLS
#endif
