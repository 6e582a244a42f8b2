/*
 * session/delivered.h - the delivery record: the messages that an address has got lately
 *
 * A message keeps its mk_stanza_uid on every path: routing, the journal and its replicas, offline storage and
 * carbon copies. So a set of uids for each recipient recognizes a repeat, whichever way it comes.
 *
 * The record of a full address belongs to its session. It ends with the session, and is packed with it for an
 * upgrade, a drain or a replica. Other addresses have a record only for mk_send_once. A record is freed when
 * its last entry expires, so an idle session has none. All functions run on the address's home worker.
 */
#ifndef MK_SESSION_DELIVERED_H
#define MK_SESSION_DELIVERED_H

#include "session/session.h"

/* How long an entry stays at least. A failover repeats a message within seconds, but another session of the
 * account gives it back only when that one can no longer be resumed. */
#define MK_DELIVERED_SHORT_S 60
#define MK_DELIVERED_LONG_S  900
/* A replay waits for storage, so an entry stays up to this much longer during an outage. */
#define MK_DELIVERED_OUTAGE_S 3600
/* A record keeps at least so many messages, those with the highest uids, and at most twice as many. */
#define MK_DELIVERED_KEPT    16384

/* Records that mk_send_once has routed st to that address. Returns true if it had done so before. */
bool mk_delivered_once(const struct mk_jid *to, const struct mk_stanza *st);

/* Whether the message st is a repeat that s must not get. is_again: it may have been delivered before,
 * because it was given back or stored, or is a copy. */
bool mk_delivered_has(const struct mk_session *s, const struct mk_stanza *st, bool is_again);
/* s has accepted the message st. */
void mk_delivered_add(const struct mk_session *s, const struct mk_stanza *st, bool is_again);
/* The message st has passed stanza_out, so it is in each later replica of s, or was written. */
void mk_delivered_queued(const struct mk_session *s, const struct mk_stanza *st);
/* s has not got the message st after all, so it may come again. */
void mk_delivered_undo(const struct mk_session *s, const struct mk_stanza *st);
/* s ends. */
void mk_delivered_end(const struct mk_session *s);

/* A node is lost. Its messages may be replayed late, so recent entries stay for the long time. Any thread. */
void mk_delivered_node_lost(void);
/* When that last happened, to the second; 0: never. */
mk_usec mk_delivered_node_lost_at(void);

/* False: it has written an empty record. */
bool mk_delivered_pack(const struct mk_session *s, struct mk_pack *p);
void mk_delivered_unpack(const struct mk_session *s, struct mk_unpack *u);
void mk_delivered_worker_fini(void);

#endif
