/*
 * offline/offline.h - what the files of this plugin share
 *
 * keep.c stores messages, offline.c delivers them, limit.c limits them.
 * commands.c is for operators, portable.c for servers that accounts come from or go to.
 */
#ifndef OFFLINE_H
#define OFFLINE_H

#include <meerkat/auth.h>
#include <meerkat/content.h>
#include <meerkat/copies.h>
#include <meerkat/plugin.h>
#include <meerkat/refusal.h>
#include <meerkat/retention.h>
#include <meerkat/svc/archive.h>
#include <meerkat/svc/offline.h>
#include <meerkat/svc/sm.h>
#include <meerkat/tombstone.h>

#define NS_DELAY "urn:xmpp:delay"
/* An attribute of a stored message that an import has brought. It never leaves the table. */
#define IMPORTED "meerkat-imported"

struct offline_conf {
	int64_t max_messages, max_waiting, max_size;
	int when_full;
	bool merge_markers, groupchat, report_removed, report_unknown;
};

enum { STORED, DELIVERED, FULL, NOBODY, FAILED, EXPIRED, MERGED, SKIPPED };

extern const struct mk_table offline_message;
extern const struct mk_command *const offline_commands[];      /* commands.c */
enum { COL_UID = 2, COL_TIME, COL_STANZA, COLUMNS };

/* Whether the message's type and payload are worth storing. */
bool is_for_later(const struct mk_stanza *s);

/* offline.c: whether a message stored at that time has a limited lifetime, which has passed. */
bool is_expired(struct mk_elem *e, int64_t uid, int64_t time);
/* offline.c: whether s takes messages to the bare address. */
bool may_get(const struct mk_session *s);
/* offline.c: the message of ev is about to be stored. If a session could take it but for its full backlog,
 * that session gets it when its client has read. */
void deliver_later(struct mk_inst *i, const struct mk_ev_stanza *ev);

/* Handlers: of a message that nobody took, and of one that must not overtake a delivery. */
enum mk_verdict keep_failed(struct mk_inst *i, struct mk_ev_stanza *ev);
enum mk_verdict keep_behind(struct mk_inst *i, struct mk_ev_stanza *ev);
void keep_forget_account(struct mk_inst *i, const struct mk_jid *user);

/* Many messages of one account: made from what mk_offline_svc.store gets, then started. */
struct batch;
struct batch *batch_new(struct mk_inst *i, struct mk_entity *e, const struct mk_offline_item *items,
	uint32_t n);
void batch_start(struct batch *b);
/* mk_offline_svc.put */
int keep_put(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account, int64_t uid,
	const struct mk_elem *message);
/* mk_offline_svc.no_account */
int keep_no_account(struct mk_inst *i, struct mk_store *st, const struct mk_jid *name,
	const struct mk_elem *message);

/* On the account's worker: what a reader of its rows has to wait for (mk_append_wait). */
uint64_t keep_mark(const struct mk_jid *account);
/* Some of the account's messages are stored no longer. */
void keep_fewer(const struct mk_jid *account);
int  keep_load(struct mk_module *m);
/* In jobs: the service for archives with messages that wait, or NULL. */
const struct mk_archive_svc *archive_of(struct mk_inst *i, struct mk_inst **giver);
int  portable_start(struct mk_inst *i);

/* empty.c */
void empty_note(struct mk_entity *e);
bool empty_is_noted(const struct mk_entity *e);
void empty_forget(const struct mk_jid *account);
int  empty_start(struct mk_inst *i);
int  empty_load(struct mk_module *m);

/* limit.c: the parts of a user's queue, which are counted apart. A change of the user's own membership in
 * a room is personal. */
enum share { SHARE_PERSONAL, SHARE_ROOMS, SHARE_PAYLOADS, SHARES };
enum share share_of_stored(const struct mk_elem *message, const struct mk_jid *user);
/* The messages of one user in offline_message. Their bytes are 0 unless they are limited.
 * known: how many of them are known to be of each share. */
struct used { uint64_t messages, bytes; uint32_t known[SHARES]; };
static inline void used_add(struct used *u, size_t bytes, enum share share)
{
	u->messages++;
	u->bytes += bytes;
	u->known[share]++;
}
/* How many may be of that share. */
static inline uint64_t used_by(struct used u, enum share share)
{
	return u.messages + u.known[share] - u.known[SHARE_PERSONAL] - u.known[SHARE_ROOMS] -
	       u.known[SHARE_PAYLOADS];
}
/* Any thread: max_size, or the backend's limit if that is lower; 0: none. */
uint64_t limit_bytes(const struct mk_inst *i);
/* Any thread: whether one more message, of so many bytes, may be stored. */
bool limit_has_room(const struct mk_inst *i, struct used u, size_t bytes, enum share share);
/* In jobs: counts as exactly as it takes to decide on room traffic, and on `personal` other messages. */
enum mk_store_status limit_measure(const struct mk_inst *i, struct mk_store *st, const struct mk_jid *account,
	uint32_t personal, struct used *out);
/* limit.c, on the account's worker: some of its messages were delivered. */
void limit_fewer(const struct mk_jid *account);
/* There too. Rooms may use half of max_waiting; then their messages count as not archived. */
bool limit_may_wait_in_archive(const struct mk_ev_stanza *ev);
int  limit_load(struct mk_module *m);
int  limit_start(struct mk_inst *i);

/* markers.c: releases each of the messages, oldest first and possibly NULL, that is only a chat marker and
 * is followed by a newer one. Returns their number. */
uint32_t markers_merge(struct mk_arena *a, struct mk_stanza **messages, uint32_t n);

/* retract.c: the message of ev may retract a stored one, and may not come to stanza_failed. */
void retract_later(const struct mk_ev_stanza *ev);
/* retract.c, in a job: before rows are read. */
enum mk_store_status retract_catch_up(struct mk_store *st);
mk_retraction_fn retract_stored;
int  retract_start(struct mk_inst *i);

/* undelivered.c, in jobs: the error for an accepted message. id may be NULL. */
void undelivered_return(const struct mk_jid *sender, const struct mk_jid *recipient, const char *id,
	const char *text);
/* mk_offline_svc.expired; i may be NULL. */
void undelivered_expired(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account, int64_t uid,
	const struct mk_elem *message);
void undelivered_load(void);

extern const struct mk_copy_holder offline_holder;             /* copies.c */

#endif
