/*
 * quarantine/poison.h - keeps handlers away from poison messages: those that have crashed the server
 *
 * While any is known, each message is compared with them before each chain of handlers. That covers replay,
 * failover, offline storage and clients that send it again. The list is in memory, so it works without the
 * database; a table keeps it for later starts and for other nodes.
 */
#ifndef MK_SESSION_POISON_H
#define MK_SESSION_POISON_H

#include <meerkat/store.h>
#include "quarantine/crashes.h"

extern const struct mk_table mk_poison_table;

/* Main thread, with storage open, before the first stanza. */
void mk_poison_start(void);
/* Another node or an earlier process has crashed on this message. Any thread. */
void mk_poison_add(uint64_t message, struct mk_str plugin);
/* Lets the message pass again, on all nodes. 0 or -MK_EAGAIN. Jobs. */
int mk_poison_remove(struct mk_store *st, uint64_t message);

#endif
