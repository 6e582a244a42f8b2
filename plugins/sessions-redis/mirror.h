/*
 * sessions-redis/mirror.h - inside of the plugin that mirrors sessions into Redis
 *
 * Workers add changes to a queue, and one thread writes them. Whenever a change may have been lost, that
 * thread takes a new epoch, writes a snapshot of all sessions, and removes the entries of older epochs.
 */
#ifndef SESSIONS_REDIS_MIRROR_H
#define SESSIONS_REDIS_MIRROR_H

#include "../lib/redis-client/master.h"

struct settings {
	struct redis_target redis;
	const char *prefix, *node;
	int64_t lease, expire, max_queue;
};

enum { CHANGES, SNAPSHOTS, OVERFLOWS, FAILURES, REMOVED, IN_SYNC };

/* States of a session that are no priority. */
enum { UNAVAILABLE = 128, ENDED = 129 };

struct change {
	struct mk_jid *jid;            /* ref                                   */
	int64_t since_ms;
	int state;                     /* its priority, UNAVAILABLE or ENDED    */
};
/* Zeroed: empty. */
struct changes { struct change *v; size_t n; };
void changes_add(struct changes *l, const struct mk_session *s, int state);
void changes_clear(struct changes *l);

/* ---- writer.c: the queue, and the thread that empties it. Any thread. ---------------------- */

struct writer;
/* NULL: the thread can't be started. */
struct writer *writer_start(struct mk_inst *i, const struct settings *c);
/* Removes this node's entries, unless an upgrade has taken over, and frees w. Blocks. */
void writer_stop(struct writer *w);
/* Copies c. */
void writer_configure(struct writer *w, const struct settings *c);
/* On the session's worker. */
void writer_note(struct writer *w, const struct mk_session *s, int state);
void writer_node_lost(struct writer *w, const char *name);
/* Nothing is written during an upgrade: the new process replaces this one's entries. */
void writer_set_upgrading(struct writer *w, bool is_upgrading);
/* True if the thread waits for a snapshot. Changes are queued from now on, and the caller must give it
 * all sessions with writer_snapshot_end, which takes them. */
bool writer_snapshot_begin(struct writer *w);
void writer_snapshot_end(struct writer *w, struct changes *all);

/* ---- keys.c: operations in Redis, each one call of a script. The writer's thread only. ------ */

#define BATCH     256                  /* sessions in one call                  */
#define NODE_NAME 256

struct keys {
	struct redis_client redis;     /* after a failure, redis.error tells why */
	const struct settings *conf;
	char script[48];               /* its SHA-1                             */
	char node[NODE_NAME], epoch[17];
};

/* All return 0 or more, or a negative code after which the connection can only be closed. */
int keys_connect(struct keys *k);
/* Takes the node's lease with a new epoch. All the following but keys_scan fail if the lease is lost. */
int keys_begin_epoch(struct keys *k);
int keys_write(struct keys *k, const struct change *c, size_t n);
/* Renews the lease. dead_out: a node that has entries but no lease, or "". */
int keys_heartbeat(struct keys *k, char dead_out[NODE_NAME]);
/* Ends the lease of a node, which may be this one. */
int keys_revoke(struct keys *k, const char *node);

/* A walk over the entries of a node. It removes those that are not of the epoch in the node's lease, and
 * renews the expiry of the others. */
struct scan { char node[NODE_NAME], cursor[24]; };     /* node "": there is none */
void scan_begin(struct scan *s, const char *node);
/* One step; returns how many it removed. The last step clears s->node. */
int keys_scan(struct keys *k, struct scan *s);

#endif
