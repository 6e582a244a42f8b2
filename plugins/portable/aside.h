/*
 * portable/aside.h - copies of accounts and rooms that a sync has taken away from their addresses
 *
 * A copy is what an export would have, without uploaded files. Only the commands `aside ...` read it.
 * Retention, purges and erasures delete from it what they would from the original. Jobs.
 */
#ifndef MK_PORTABLE_ASIDE_H
#define MK_PORTABLE_ASIDE_H

#include <meerkat/plugin.h>

/* The reason of the suspension under which an account is copied and erased. */
#define ASIDE_SUSPENSION "an import is setting this account's data aside"

/* A former holder's copy has no keys, since they would replace the present holder's in an import. */
enum aside_reason { ASIDE_NEW_HOLDER, ASIDE_GONE };

/* A copy. Its id is the mk_uid of when it was begun. */
enum { COPY_DOMAIN, COPY_ADDRESS, COPY_ID, COPY_STATE, COPY_REASON, COPY_COLUMNS };
/* These numbers are stored. With COPIED, the original may still be there. */
enum copy_state { COPY_BEGUN, COPY_COPIED, COPY_FINISHED };

/* Its items have the same first three columns. The time is an mk_uid for a message, and NO_MESSAGE for the
 * rest. An item's XML stands between the start tags of OPENING and the end tags of CLOSING. */
enum { ITEM_TIME = COPY_ID + 1, ITEM_NUMBER, ITEM_OPENING, ITEM_CLOSING, ITEM_XML, ITEM_COLUMNS };
#define NO_MESSAGE INT64_MAX

extern const struct mk_table aside_table, aside_item_table;
extern const struct mk_command aside_list_command, aside_export_command, aside_erase_command;

/* Those that return a number: 0, or an error of storage, after which they can be repeated. */

/* ---- aside_move.c ---- */

int aside_move_start(struct mk_inst *i);
/* Copies the account or room, and erases its own data. Others' rosters, rooms and archives do not change, and
 * nobody is notified. domain: whose plugins have it. -MK_EPERM: the room's plugin can't erase it. */
int aside_move(struct mk_inst *i, struct mk_store *st, const struct mk_jid *domain,
	const struct mk_jid *address, enum aside_reason why);
/* Asks the room's plugin. 1 if people are in the room, 0, or an error as above. */
int aside_is_occupied(struct mk_store *st, const struct mk_jid *domain, const struct mk_jid *room);

/* ---- aside.c ---- */

int aside_start(struct mk_inst *i);
/* Calls fn with each copy of the address, oldest first, and returns its first result other than 0. */
typedef int aside_fn(struct mk_store *st, const struct mk_value *copy, void *arg);
int aside_each(struct mk_store *st, const struct mk_jid *address, aside_fn *fn, void *arg);
int aside_delete(struct mk_store *st, const struct mk_value *copy);
/* 1 if a copy of the account has the keys of this digest (census.h). */
int aside_has_keys(struct mk_store *st, const struct mk_jid *user, int64_t keys);
/* 1 if aside_move was interrupted while it erased the original. */
int aside_is_interrupted(struct mk_store *st, const struct mk_jid *address);

#endif
