/*
 * store/journal.h - stanzas this node has taken responsibility for
 *
 * All workers append to one segment. The records of a turn are appended by one write, before the turn's
 * output is sent. From then on they survive the death of the process, and that of the machine after a
 * group fdatasync. A record is retired when the stanza's last reference goes;
 * a segment with no live record is reused. At start, live records are handed
 * back in order; damaged ones are reported and skipped. An fdatasync error is never
 * retried on the same file: its live records are written anew elsewhere.
 */
#ifndef MK_STORE_JOURNAL_H
#define MK_STORE_JOURNAL_H

#include "loop/worker.h"
#include "xml/stanza.h"

enum mk_durability { MK_DURABLE_ASYNC, MK_DURABLE_WAL, MK_DURABLE_COMMIT };

struct mk_journal_conf {
	const char *dir;               /* made if missing, mode 0700            */
	int64_t segment_bytes;         /* 16 MB; less if 2 exceed max_bytes     */
	int64_t max_bytes;             /* all segments; beyond: mk_journal_full */
	int64_t sync_ms;               /* longest wait for company              */
	unsigned workers;
	bool is_lent;                  /* its owner may take it back: until mk_journal_own,
	                                * no file is moved or removed           */
	int64_t ack_delay_ms;          /* mk_journal_wait_for_ack               */
	bool has_reserve;              /* for a full disk, in a file beside dir */
};
/* When the journal in dir was last written to (ms since 1970); 0: never. Before it is
 * opened. */
int64_t mk_journal_written(const char *dir);
/* Reads what is there. -MK_EINVAL (max_bytes too small), -MK_ECONFLICT (another
 * process has the directory), -MK_EVERSION, -MK_EIO. Files without a valid head
 * are set aside as *.bad. Main thread, before workers write; the number of
 * workers may have changed since. */
int  mk_journal_open(const struct mk_journal_conf *c, struct mk_diag *d);
/* Gives each live record, oldest first, once per uid and 'to', as an open stanza
 * (uid, time and flag MK_STANZA_REPLAYED set, its record adopted), to be routed
 * by fn, which takes it. Returns 0. Main thread, once after open. */
int  mk_journal_replay(void (*fn)(void *arg, struct mk_stanza *s), void *arg);
/* Syncs and closes, after freeze and after the workers have stopped. Live
 * records stay for the next start. Stanzas may outlive it. */
void mk_journal_close(void);

/* From now on dropping stanzas retires nothing, and no wait ends any more: for
 * an orderly stop. What was written before is synced when it returns, and
 * mk_journal_synced says so. Before the workers stop. */
void mk_journal_freeze(void);
bool mk_journal_is_frozen(void);
/*
 * For a process that takes over from this one: as mk_journal_freeze, and the directory is its, which
 * opens it and reads what is there. Nothing is written until mk_journal_take_back, which is possible as long
 * as it has retired nothing: it has ended, and left files. Then all that is live here is written
 * anew. -MK_EIO: not all of it could be, -MK_ECONFLICT: the other one still has it. Main thread, while
 * workers are hushed and nobody waits (mk_journal_is_waited_for).
 */
void mk_journal_own(void);
void mk_journal_lend(void);
int  mk_journal_take_back(void);
bool mk_journal_is_waited_for(void);
bool mk_journal_is_open(void);
/* Push back: the journal is in the last segment that max_bytes allows. Any thread. */
bool mk_journal_full(void);
/*
 * Writes s (sealed) and ties the record to it; its position (grows, > 0) on
 * this worker. A stanza has one record: if it, or what it is an edited copy of,
 * has it already, a position that is durable when that is. -MK_ELIMIT (full, or
 * longer than a segment), -MK_EIO (no file can be made, or a failed sync
 * couldn't be made up for), -MK_ECLOSED. Worker threads; no system call but
 * when a segment ends and no spare is there.
 */
int64_t mk_journal_write(struct mk_stanza *s);
/* Whether s can't be written even to an empty journal. Worker threads. */
bool mk_journal_is_too_long(const struct mk_stanza *s);
/* The same as mk_journal_write, but s gets a record of its own even if it is a copy of one that has a
 * record. It is flushed. */
int64_t mk_journal_write_own(struct mk_stanza *s);
/*
 * The same for a copy of `old` with another uid, which goes to the recipient in its place. After a crash of
 * the machine, old is replayed as MK_STAGE_FINISHED if the copy had reached the disk, and otherwise not.
 */
int64_t mk_journal_replace(struct mk_stanza *old, struct mk_stanza *copy);
/* Blocks until those copies are synced, or for a second if the disk fails. Write-behind calls it before a
 * batch: if a copy's row outlived its record, the old record's replay would archive the message again. */
void mk_journal_await_copies(void);
/* Writes this worker's new records to the file now. The worker does that by itself before any output and at
 * the end of the turn, so this is only for telling another thread that they survive the process. */
void mk_journal_flush(void);
/*
 * Notes an enum mk_stage in the record of s itself, if it has one. A replay gives it back. The note
 * survives the process, but is not synced: after a crash of the machine only MK_STAGE_ACCEPTED and
 * MK_STAGE_RECIPIENT_ONLY count, which can't be out of date. Any thread that holds s.
 */
void mk_journal_set_stage(const struct mk_stanza *s, uint8_t stage);
/*
 * For a removed account, so that a replay gives the next owner of the name nothing: the records that
 * it sent become MK_STAGE_RECIPIENT_ONLY, and those addressed to it MK_STAGE_FINISHED. Stanzas
 * newer than until_ms are left alone, as they may be the next owner's. Reads every live record
 * and waits for a running sync, so it is not for worker threads.
 */
void mk_journal_forget_account(const struct mk_jid *user, int64_t until_ms);
/* The same for an account that moves away, after its rows were written. Messages that it has not accepted yet
 * are left alone. */
void mk_journal_settle_account(const struct mk_jid *user);
/* What is durable on this worker: positions <= it. In async mode the last
 * written one. Commit is as wal: what waits for a database besides is the session's
 * affair (session/commit.h). */
int64_t mk_journal_synced(enum mk_durability mode);
/* Asks for it; t runs on this worker after mk_journal_synced(WAL) >= position;
 * at the end of this turn's queue if it is that already. Belongs to the caller;
 * it must not be in use elsewhere meanwhile. */
void mk_journal_wait(int64_t position, struct mk_task *t);
/*
 * The same for a client's acknowledgement, which holds up no delivery. The sync may come up to ack_delay_ms
 * later, so that more messages share it: each sync costs a block on the disk, and more CPU than a message.
 */
void mk_journal_wait_for_ack(int64_t position, struct mk_task *t);
/* If acknowledgements are being delayed, their sync starts now. */
void mk_journal_end_ack_delay(void);
/* No acknowledgement is delayed now, or for a short while. Worker threads. */
void mk_journal_hurry(void);
/*
 * A client wants an acknowledgement, and got its previous one at this time. If that was just now, twice in a
 * row, it probably sends only when it has one, so the journal hurries. Among many senders that happens by
 * chance, so then it takes four times. The caller keeps the count in *in_a_row. Worker threads.
 */
void mk_journal_ack_wanted(mk_usec previous_ack, uint8_t *in_a_row);
/* On this worker, positions from this one on do not count as durable, until the next call; 0: all count. A
 * node of a cluster holds back the records that its backup node has not confirmed yet. on_wait, unless
 * NULL, runs at the end of each turn in which somebody begins to wait for one of them. */
void mk_journal_hold(int64_t position, struct mk_task *on_wait);
/* task runs when nothing that this worker has written by now is held any more. False: nothing is, and it does
 * not run. The other fields are the journal's. */
struct mk_journal_release { struct mk_task task; int64_t position; };
bool mk_journal_wait_for_release(struct mk_journal_release *r);
/* t does not run, if it waits so, or is about to run. The same worker. */
void mk_journal_unwait(struct mk_task *t);
/* For how long the journal's thread has been in one call to the disk, or 0. Any thread. */
int64_t mk_journal_blocked_ms(void);
/* The same, or for how long its syncs have been failing, if that is longer. */
int64_t mk_journal_stalled_ms(void);
/* While it is on, a written record counts as durable unless mk_journal_hold holds it. It is for a node that
 * hands its accounts over because its disk has failed. Not for workers. */
void mk_journal_skip_syncs(bool skips);
struct mk_journal_stats { uint64_t records, live, bytes, segments, syncs, errors; };
/* Any thread. */
void mk_journal_stats(struct mk_journal_stats *out);

#endif
