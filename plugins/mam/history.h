/*
 * mam/history.h - users and room owners delete their history, or keep it for a shorter time
 *
 * An owner is the bare address of an account or a room. A peer is a bare address, or empty for the whole
 * archive. Functions with a store run in jobs at the owner's home node, and return 0 or an error of storage.
 */
#ifndef MAM_HISTORY_H
#define MAM_HISTORY_H

#include "mam.h"

#include <meerkat/svc/portable.h>

#define HISTORY_DAY_MS INT64_C(86400000)
enum { DELETIONS_MAX = 100, RETENTIONS_MAX = 200 }; /* of one archive */
enum { DAYS_MAX = 36500 };

/* ---- deletions.c ---- */

extern const struct mk_table archive_deletions;
int deletions_start(struct mk_inst *i);
/* From a periodic job: starts the job of deletions and retention, if it has work. */
void deletions_poll(struct mk_inst *i);
/* The table may have new rows. Any thread. */
void deletions_expect(struct mk_inst *i);
/* Deletes the messages up to `until` (INT64_MAX: up to now). 1: the deletion is stored, and finishes by
 * itself. -MK_ELIMIT: too many are unfinished. */
int deletion_request(struct mk_inst *i, struct mk_store *st, const struct mk_jid *owner, struct mk_str peer,
	int64_t until);
int deletions_each(struct mk_store *st, const struct mk_jid *owner,
	void (*fn)(void *arg, struct mk_str peer, int64_t until), void *arg);
/* Carries out the stored deletions, if there may be any. */
void deletions_finish(struct mk_inst *i, struct mk_store *st);
/* Carries out a purge to its end, without storing it. */
int deletion_run(struct mk_store *st, const struct mk_deletion *d, struct mk_deleted *out);
/* The owner of a row of either table, as a new reference; NULL if i does not serve it in this region. */
struct mk_jid *served_owner(struct mk_inst *i, struct mk_store *st, const struct mk_value *row);
/* Whether this node may change the owner's archive now. */
bool is_at_home(const struct mk_jid *owner);

/* ---- room_purges.c ---- */

/* For mk_copies_purge_rooms. */
struct room_purges {
	struct mk_deletion *v;
	size_t n;
};
enum { ROOM_PURGES_MAX = 20000 }; /* for one search */
/* The cheap part of a purge, which leaves the members' copies. Adds the number of messages to *n. */
int room_purge_archive(struct mk_inst *i, struct mk_store *st, const struct mk_deletion *d, uint64_t *n);
void room_purges_add(struct room_purges *p, const struct mk_deletion *d);
void room_purges_clear(struct room_purges *p);

/* ---- retention.c ---- */

extern const struct mk_table archive_retention;
extern const struct mk_portable_svc retention_portable;
/* days 0 removes the setting. -MK_ELIMIT: the archive has too many. */
int retention_set(struct mk_inst *i, struct mk_store *st, const struct mk_jid *owner, struct mk_str peer,
	int64_t days);
int retention_each(struct mk_store *st, const struct mk_jid *owner,
	void (*fn)(void *arg, struct mk_str peer, int64_t days), void *arg);
/* Applies all settings. sweeps_rooms: also to the copies that accounts have of rooms' messages. */
int retention_apply(struct mk_inst *i, struct mk_store *st, bool sweeps_rooms);

/* ---- history_commands.c, history_menu.c, sender.c ---- */

extern const struct mk_command command_conversations, command_owned, command_delete, command_deletions,
	command_retention, command_keep, command_purge_sender;
int history_menu_start(struct mk_inst *i);

#endif
