/*
 * directory/share.h - each node tells all others where its sessions are
 *
 * A node numbers what it changes. Others ask for all that comes after the last number that they
 * have. If that is too long ago, they get a copy first, while life goes on. Only one process
 * writes about its sessions, so nothing has to be merged, and nobody waits for a join.
 *
 * It opens no connection: who does tells it which processes have a link for data with this one,
 * and member/ tells which of them are alive.
 */
#ifndef MK_CLUSTER_DIRECTORY_SHARE_H
#define MK_CLUSTER_DIRECTORY_SHARE_H

#include "cluster/directory/directory.h"
#include "cluster/member/member.h"

struct mk_share_conf {
	struct mk_directory *directory;        /* others write only as mk_share_owner */
	uint32_t log_size;                   /* changes, for who comes back; a power of two */
	void *arg;
	/* To that node. False: there is no room on the link now. Once there is, mk_share_flush
	 * is called. */
	bool (*send)(void *arg, const char *to, const struct mk_control *c);
};

struct mk_share;
struct mk_share *mk_share_new(const struct mk_share_conf *c);
void mk_share_free(struct mk_share **s);

/* A session of this node is there, has another priority or other flags, or has ended. The
 * owner in p is not read. Others hear of it at the next mk_share_flush. */
void mk_share_put(struct mk_share *s, const struct mk_place *p);
void mk_share_remove(struct mk_share *s, const struct mk_place *p);

/* That process has a new link for data with this one. */
void mk_share_linked(struct mk_share *s, const char *name, uint64_t epoch);
void mk_share_unlinked(struct mk_share *s, const char *name);
/* It is alive, hidden or forgotten. */
void mk_share_changed(struct mk_share *s, const struct mk_member *m);
void mk_share_heard(struct mk_share *s, const char *from, const struct mk_control *c);
/* Sends what there is room for, and takes away some of what nobody needs any more. To be called
 * a few milliseconds after a change, so that many travel together, and several times a second. */
void mk_share_flush(struct mk_share *s, mk_usec now);

/* For who acts on what other nodes tell. */
struct mk_share_watch {
	void *arg;
	/* All entries of that node are the owner's, and are about to be visible. */
	void (*shown)(void *arg, const char *name, uint16_t owner);
	/* It has one more, or has changed one, and that is visible. */
	void (*appeared)(void *arg, const struct mk_place *p);
};
void mk_share_watch(struct mk_share *s, const struct mk_share_watch *w);       /* once */
/* A visible owner for entries that no other node is told. The caller puts and removes them in the
 * directory itself. */
uint16_t mk_share_owner(struct mk_share *s);

/* Cells as frames have them. */
void mk_cells_add(struct mk_buf *b, struct mk_cell c);
struct mk_cell mk_cells_at(struct mk_str cells, size_t k);

/* Whether this node knows all that a process had told when it was last heard. */
bool mk_share_is_complete(const struct mk_share *s, const char *name);

#endif
