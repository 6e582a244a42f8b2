/*
 * directory/share.h - replicates each node's directory entries to all other nodes
 *
 * A node numbers its changes and keeps the latest in a log. A follower asks for all changes after the last
 * number that it has. If those are no longer in the log, it first gets a snapshot, while changes continue.
 * Each entry has a single writer, so nothing is merged, and a join blocks nobody.
 *
 * This code opens no connections. The caller reports data links, and member/ reports which nodes are alive.
 */
#ifndef MK_CLUSTER_DIRECTORY_SHARE_H
#define MK_CLUSTER_DIRECTORY_SHARE_H

#include "cluster/directory/directory.h"
#include "cluster/member/member.h"

struct mk_share_conf {
	struct mk_directory *directory;        /* other writers must use mk_share_owner */
	uint32_t log_size;             /* changes kept for followers; a power of two */
	void *arg;
	/* Sends to that node. Returns false if the link is full; the caller flushes once it has room. */
	bool (*send)(void *arg, const char *to, const struct mk_control *c);
	/* An entry of any node for that account is changed; with NULL, for any account. May be NULL. */
	void (*changed)(void *arg, const uint64_t *account);
};

struct mk_share;
struct mk_share *mk_share_new(const struct mk_share_conf *c);
void mk_share_free(struct mk_share **s);

/*
 * Add, change or remove an entry of this node. p->owner is ignored. The next mk_share_flush sends the change.
 */
void mk_share_put(struct mk_share *s, const struct mk_place *p);
void mk_share_remove(struct mk_share *s, const struct mk_place *p);

/* Reports a new data link to that process. */
void mk_share_linked(struct mk_share *s, const char *name, uint64_t epoch);
void mk_share_unlinked(struct mk_share *s, const char *name);
/* Reports a member's new state: its entries are shown, hidden or dropped accordingly. */
void mk_share_changed(struct mk_share *s, const struct mk_member *m);
void mk_share_receive(struct mk_share *s, const char *from, const struct mk_control *c);
/*
 * Sends what the links have room for, and sweeps some dropped entries. Call it within a few milliseconds of a
 * change, and several times a second.
 */
void mk_share_flush(struct mk_share *s, mk_usec now);

/* Callbacks about the entries of other nodes. */
struct mk_share_watch {
	void *arg;
	/* The node's entries have this owner, and are about to become visible. */
	void (*shown)(void *arg, const char *name, uint16_t owner);
	/* A visible entry of another node was added or changed. */
	void (*appeared)(void *arg, const struct mk_place *p);
};
void mk_share_watch(struct mk_share *s, const struct mk_share_watch *w);       /* one watcher only */
/*
 * Returns a visible owner for local entries, which are not replicated. The caller puts them into the
 * directory and removes them itself.
 */
uint16_t mk_share_owner(struct mk_share *s);

/* Write and read cells in their wire format. */
void mk_cells_add(struct mk_buf *b, struct mk_cell c);
struct mk_cell mk_cells_at(struct mk_str cells, size_t k);

/* True if this node has a complete set of that node's entries. */
bool mk_share_is_complete(const struct mk_share *s, const char *name);

#endif
