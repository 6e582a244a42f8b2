/*
 * adapter/spool.h - the folder `spool`: messages that this node keeps on its disk outside the journal
 *
 * A file is a series of records, each with its length and a checksum. Its name is "KIND-DATABASE-REST".
 * DATABASE changes with each restore, and files with another one are deleted at the start.
 */
#ifndef MK_CLUSTER_ADAPTER_SPOOL_H
#define MK_CLUSTER_ADAPTER_SPOOL_H

#include <meerkat/store.h>
#include "conf/config.h"
#include "loop/job.h"

/* ---- spool.c. Functions that use the disk block. ---------------------------------------- */

/* Main thread, after mk_node_open. 0, or -MK_EAGAIN after a line in d. */
int mk_spool_open(const char *data_dir, struct mk_diag *d);
/* Runs j, which has no `done`, on the one thread that writes the files. Any thread. */
void mk_spool_submit(struct mk_job *j);
/* Waits for the jobs that were submitted so far, but not for a disk that hangs. Not for workers. */
void mk_spool_wait(void);
/* Deletes a file on that thread. Any thread. */
void mk_spool_remove(const char *path);

/* 0, or -1 with errno. */
int mk_spool_make_folder(void);
/* The caller frees the result. */
char *mk_spool_path(const char *kind, const char *rest);
/* Calls fn for the files of that kind, in the order of their names. */
void mk_spool_each(const char *kind, void (*fn)(const char *rest));
void mk_spool_add_record(struct mk_buf *records, struct mk_str bytes);
/* Takes the first record from the start of *records. False: there is no whole one. */
bool mk_spool_next_record(struct mk_str *records, struct mk_str *out);
/* Fills the empty buffer with the records before the first damaged one. False: it can't be read now. Both are
 * logged. A missing file has no records. */
bool mk_spool_read(const char *path, struct mk_buf *records);

/* ---- spool_review.c: decides once a second what is replayed or deleted -------------------- */

/* Main thread. The timer starts later: after the journal's replay, or when an upgrade is over. */
int mk_spool_review_open(const struct mk_config *c, struct mk_diag *d);
void mk_spool_review_start(void);
/* Right before the journal's replay. It waits for a few seconds at most until the messages are routed. */
void mk_spool_review_first(void);
void mk_spool_review_stop(void);

/* ---- saved_replicas.c -------------------------------------------------------------------- */

/* Main thread: before the journal is opened, and when no other process uses the folder. */
void mk_saved_replicas_open(const char *data_dir);
void mk_saved_replicas_load(void);
/* Control thread. */
void mk_saved_replicas_peer_heard(int peer, bool is_heard);
void mk_saved_replicas_peer_down(int peer);
/* The failover from that process has put its messages into the journal here. Any thread. */
void mk_saved_replicas_release(uint64_t process);
/* For a process that ends without a lease: begins to save all replicas. Any thread. */
void mk_saved_replicas_save_all(void);
/* For an orderly stop: the same for the replicas whose owner does not answer. Main thread. */
void mk_saved_replicas_save_unanswered(void);
/* One thread at a time calls these two; the second one blocks. */
bool mk_saved_replicas_need_review(void);
void mk_saved_replicas_review(struct mk_store *st);

/* ---- kept_records.c ---------------------------------------------------------------------- */

/* As for the replicas. */
void mk_kept_records_open(int64_t journal_max);
void mk_kept_records_load(void);
bool mk_kept_records_need_review(void);
void mk_kept_records_review(struct mk_store *st);
/* A record is retired while mk_proof_doubts_host. replica: from mk_message_replica_encode. Any thread. */
void mk_kept_records_add(struct mk_str replica, uint8_t stage);
/* Begins to sync what was added. Any thread. */
void mk_kept_records_sync(void);

#endif
