/*
 * session/erased.h - writes tombstones for addresses, and knows which messages they may cover
 *
 * Storage has the facts (store/tombstone.h). Memory only has upper bounds of their ids, so that an ordinary
 * message needs no lookup. Any thread, unless it takes a store.
 */
#ifndef MK_SESSION_ERASED_H
#define MK_SESSION_ERASED_H

#include "store/tombstone.h"

/* Before all data of an account or a domain is erased, and its sessions end. 0 or -MK_EAGAIN. */
int mk_erased_mark(struct mk_store *st, const struct mk_jid *who);
/* The tombstone of mk_tombstone_purge. */
int mk_erased_mark_purged(struct mk_store *st, const struct mk_jid *owner, struct mk_str peer, int64_t until);
/* The id of the last such erasure of the address or its domain; 0: none. 0 or -MK_EAGAIN. */
int mk_erased_until(struct mk_store *st, const struct mk_jid *who, int64_t *uid_out);
/* The domain with whose data that of an account or a room goes. */
struct mk_str mk_owner_domain(const struct mk_jid *owner);

/* No erasure has a higher id. */
extern _Atomic int64_t mk_erased_newest;
bool mk_may_be_erased(const struct mk_jid *owner, int64_t since);
bool mk_may_be_purged(int64_t since);
bool mk_may_be_retracted(const struct mk_jid *owner, int64_t since);
void mk_erased_note_retraction(const struct mk_jid *owner, int64_t until);
/* This process may not have heard of the tombstones so far. */
void mk_erased_note_missed(void);

/* On a node of a cluster, before it meets the others. Main thread. */
void mk_erased_cluster_start(void);
void mk_erased_worker_fini(void);

#endif
