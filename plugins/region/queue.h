/*
 * queue.h - the stanzas that go to other regions, and those that come from there
 */
#ifndef REGION_QUEUE_H
#define REGION_QUEUE_H

#include <meerkat/region.h>

#include "region.h"

extern const struct mk_table queue_table, receipts_table;

int queue_load(struct mk_module *m);
int queue_start(struct mk_inst *i);
void queue_worker_start(struct mk_inst *i);
void queue_worker_stop(void);

/* What the other region has not acknowledged yet. */
struct queue_backlog {
	int64_t stanzas, bytes;
	int64_t lag_ms;                /* age of the oldest; 0 if there is none */
};
/* Any thread. In a cluster one node has the queue, and the others report zeros. */
void queue_backlog(region_id to, struct queue_backlog *out);
/* For struct mk_regions. */
struct mk_region_link queue_link(const struct mk_jid *region);

/*
 * In a job of any plugin. Returns 0 once every stanza that any node has routed to that region before this
 * call is in the journal there, and has been given to routing. Its recipient's handlers may not have run yet.
 * -MK_ETIMEOUT: not within limit_ms; -MK_EAGAIN: the region is unreachable, a node was lost, or the plugin
 * stops.
 */
int queue_flush(region_id to, int64_t limit_ms);

#endif
