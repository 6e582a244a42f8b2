/*
 * adapter/shortage.h - a node that is short of room has its peers slow their senders down
 *
 * Links between nodes are always read. So a node that gets stanzas while its write-behind is short of room
 * tells all peers, until it has room again. They pace their senders meanwhile (store/pace.h). Nodes of an
 * older release ignore that.
 */
#ifndef MK_CLUSTER_ADAPTER_SHORTAGE_H
#define MK_CLUSTER_ADAPTER_SHORTAGE_H

#include <stdbool.h>

/* Main thread, before there are plugins. */
void mk_shortage_begin(void);
/* After a peer's stanza, if mk_admission_applies. Workers. */
void mk_shortage_check(void);
/* Whether that peer has reported MK_SHORTAGE_MAX. Any thread. */
bool mk_shortage_is_severe(int peer);

#endif
