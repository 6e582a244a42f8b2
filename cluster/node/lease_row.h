/*
 * node/lease_row.h - where the lease protocol keeps its data: the view's row, and a file on this node's disk
 */
#ifndef MK_CLUSTER_NODE_LEASE_ROW_H
#define MK_CLUSTER_NODE_LEASE_ROW_H

#include <meerkat/store.h>
#include "cluster/lease/lease.h"

/* Reads the file; one that is missing, damaged or from another cluster gives zeroes. Main thread. */
void mk_lease_row_open(const char *data_dir, struct mk_lease_memory *out);
/* Only reads the file, of whatever cluster. Returns the hash of that cluster's id. */
uint64_t mk_lease_row_recall(const char *data_dir, struct mk_lease_memory *out);
/* Waits for the access that is running. Main thread, after the control thread has ended. */
void mk_lease_row_close(void);
/*
 * As mk_lease_conf.access_row, in a job. It first writes l's memory to the file if need be. done runs
 * on the control thread, unless that has ended. Control thread.
 */
void mk_lease_row_access(const struct mk_lease *l, const struct mk_view *next, uint64_t version,
	void (*done)(const struct mk_lease_row *row));
/* True if the last access could not read the row. Any thread. */
bool mk_lease_row_has_failed(void);
/* Writes the file; false if that fails. Any thread that may block. */
bool mk_lease_row_remember(const struct mk_lease_memory *memory);
/* Marks a process as gone in the row, in a job. The last node to stop has no peer that would. */
void mk_lease_row_mark_gone(uint64_t process, unsigned flags);
/* Runs another job on the row's thread, which goes on during a pause. Control thread. */
struct mk_job;
void mk_lease_row_submit(struct mk_job *j);
/* After a restore, for which all nodes have stopped: empties the view. */
enum mk_store_status mk_lease_row_reset(struct mk_store *st);
/* True if storage answers that no node has ever written the view. Blocks. */
bool mk_lease_row_is_missing(struct mk_store *st);

#endif
