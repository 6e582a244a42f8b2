/*
 * store/tombstone.h - the table of what was erased, purged and retracted (meerkat/tombstone.h)
 *
 * A tombstone covers an owner's messages with ids up to its own. Rows are sorted by that id and never change,
 * so one short range has all that can concern a message. An owner is a bare address or a domain. Rows have
 * only hashes of addresses.
 */
#ifndef MK_STORE_TOMBSTONE_H
#define MK_STORE_TOMBSTONE_H

#include <meerkat/map.h>
#include "xml/retraction.h"

#define MK_TOMBSTONE_DAYS 30           /* those of erasures stay for ever       */

extern const struct mk_table mk_tombstone_table;

/* The id by which erasures apply to s. A message that was read from storage counts from then on: an import
 * may have stored it with an old id after an erasure. */
static inline int64_t mk_stanza_since(const struct mk_stanza *s)
{
	int64_t uid = mk_stanza_uid(s), made = mk_uid_at(s->time_ms);

	return uid > made ? uid : made;
}

/* A node has just made this id. Any thread. */
void mk_tombstones_note_clock(int64_t uid);
/* At the start: a node has stored this id, and may have made further ones for so long. */
void mk_tombstones_note_stored_clock(int64_t uid, int64_t further_ms);
/* The time of a new id on the node with the fastest clock. It does not raise this node's ids. */
int64_t mk_fastest_clock_ms(void);
/* An id that is not below any that a node has made so far, even if that node can't be asked. Later ids of
 * this node are higher. */
int64_t mk_tombstone_now(void);

/* At the start: makes new ids higher than all stored tombstones. 0 or -MK_EAGAIN. */
int mk_tombstones_load(struct mk_store *st);

/* In jobs; 0 or -MK_EAGAIN. peer.n 0: the whole archive. */
int mk_tombstone_put_erased(struct mk_store *st, struct mk_str owner, int64_t until);
int mk_tombstone_put_purged(struct mk_store *st, struct mk_str owner, struct mk_str peer, int64_t until);
int mk_tombstone_put_purged_offline(struct mk_store *st, struct mk_str owner, struct mk_str peer,
	int64_t until);
int mk_tombstones_delete(struct mk_store *st, struct mk_str owner);
/* By write-behind; any thread. ev and by_id may be NULL. Returns the highest id that it covers. */
int64_t mk_tombstone_append_retracted(const struct mk_ev_stanza *ev, struct mk_str owner, const char *key,
	const char *by_id, int64_t by_uid);
/* In a job: deletes those that are too old, and stores up to which id. */
void mk_tombstones_expire(struct mk_store *st);

/* From now on, fn gets a copy of each tombstone that this process writes, on any thread. */
void mk_tombstones_watch(void (*fn)(struct mk_str copy));
/* In a job: stores such a copy. 0 or -MK_EAGAIN. */
int mk_tombstone_put_copy(struct mk_store *st, struct mk_str copy);

/* Tombstones in memory. Zeroed: none. One thread at a time. */
struct mk_tombstones {
	struct mk_map by_subject;
	struct mk_arena *arena;
	int64_t expired;               /* messages up to this id can't be checked */
};
/* Adds those of the owner and its domain that cover ids from `since` on. owner.n 0: everybody's. 0 or
 * -MK_EAGAIN. */
int mk_tombstones_read(struct mk_tombstones *t, struct mk_store *st, struct mk_str owner,
	struct mk_str domain, int64_t since);
void mk_tombstones_fini(struct mk_tombstones *t);

/* The highest id that is covered, or 0. */
int64_t mk_tombstones_erased(const struct mk_tombstones *t, struct mk_str owner, struct mk_str domain);
int64_t mk_tombstones_purged(const struct mk_tombstones *t, struct mk_str owner, struct mk_str peer);
int64_t mk_tombstones_purged_offline(const struct mk_tombstones *t, struct mk_str owner, struct mk_str peer);
/* If the message was retracted: a copy in a without content. Its corrections are then retracted, too. */
struct mk_elem *mk_tombstones_strip(struct mk_tombstones *t, struct mk_arena *a, struct mk_str owner,
	const struct mk_elem *message, int64_t uid);

#endif
