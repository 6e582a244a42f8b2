/*
 * main/losses.h - which clients an upgrade disconnects, and why
 *
 * Main thread, which asks each worker in turn.
 */
#ifndef MK_MAIN_LOSSES_H
#define MK_MAIN_LOSSES_H

#include "base/buf.h"

enum mk_loss {
	MK_LOSS_LOGIN, MK_LOSS_TLS, MK_LOSS_TRANSPORT, MK_LOSS_NODE, MK_LOSS_BUSY,
	MK_LOSS_REGION, MK_LOSS_LINK, MK_LOSS_COUNT
};
struct mk_losses {
	int64_t clients[MK_LOSS_COUNT];
	int64_t can_resume;            /* of those, by XEP-0198                 */
	int64_t rooms;                 /* entities whose MK_SLOT_KEEPS slot is dropped */
	const char *link_plugin;       /* one that causes MK_LOSS_LINK          */
	const char *room_plugin;       /* one whose rooms are dropped           */
};

/*
 * is_packed: the workers are paused and everything has been packed, so the result is exact. Otherwise
 * it is a forecast, which leaves out sessions that are only busy now. with_far: clients that are
 * shared with another node are handed over.
 */
void mk_losses_count(bool is_packed, bool with_far, struct mk_losses *out);
int64_t mk_losses_clients(const struct mk_losses *l);
/* Appends the reasons with their counts, in one line; nothing if there is no loss. */
void mk_losses_describe(const struct mk_losses *l, struct mk_buf *out);

#endif
