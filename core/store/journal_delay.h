/*
 * store/journal_delay.h - what a node of a cluster needs to know to delay replicas along with the sync
 *
 * Worker threads.
 */
#ifndef MK_STORE_JOURNAL_DELAY_H
#define MK_STORE_JOURNAL_DELAY_H

#include "loop/worker.h"
#include "xml/stanza.h"

#define MK_SHORT_ACK_DELAY_USEC 50000

/* As mk_journal_write, for a stanza that its sender keeps until the record is durable. */
int64_t mk_journal_write_for_ack(struct mk_stanza *s);
/* True while that function writes. */
bool mk_journal_writes_for_ack(void);
/* False while some client of this node waits for each acknowledgement, or if ack_delay is shorter than
 * MK_SHORT_ACK_DELAY_USEC. */
bool mk_journal_acks_may_wait(void);
/* The time between group commits: MK_SHORT_ACK_DELAY_USEC, or while many clients send, two or four times that
 * if ack_delay allows it. */
mk_usec mk_journal_commit_period(void);
/* As mk_journal_wait, but it asks for no sync. Somebody has to call mk_journal_commit for that. */
void mk_journal_wait_for_commit(int64_t position, struct mk_task *t);
/* Starts a sync of what all workers have written. */
void mk_journal_commit(void);

#endif
