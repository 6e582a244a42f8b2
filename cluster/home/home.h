/*
 * home/home.h - decides which node is the home of an account, a room or a remote domain
 *
 * An address that is open on some node has an entry in the directory. One that is open nowhere belongs to its
 * default owner: one of the ready nodes, chosen by a hash, so that all nodes choose the same. A node that
 * wants to open an address sends an ownership request to the default owner, which grants it or names the
 * present home. So each address has one home node as long as the nodes agree on membership. If they did not,
 * and two nodes own the same address, the one that had it first keeps it.
 *
 * "account" here is the fingerprint of any such address. A peer is a number below MK_NODES_MAX that the
 * caller assigns to another node's name.
 *
 * This code opens no connections. The caller passes it the mesh's events, as it does for directory/share.h.
 */
#ifndef MK_CLUSTER_HOME_HOME_H
#define MK_CLUSTER_HOME_HOME_H

#include "cluster/directory/share.h"

#define MK_HOME_HERE (-1)              /* instead of a peer: this node      */
#define MK_HOME_NONE (-2)

struct mk_homes_conf {
	struct mk_env *env;                    /* for the clock */
	struct mk_directory *directory;
	struct mk_share *share;                /* must outlive the homes */
	const char *name;                      /* of this node                */
	/* The wall clock, in seconds since 1970. Used only to decide which node had an account first. */
	uint32_t clock;
	uint32_t timeout_factor;                     /* real seconds per second of the env; 0 means 1 */
	/* After an upgrade, the number of peers that the previous process knew. 0 if unknown. */
	int others;

	/* Callbacks. None may call mk_homes_free. */
	void *arg;
	/*
	 * Sends a frame to the peer. Returns false if the link is full; the caller flushes once it has room.
	 */
	bool (*send)(void *arg, int peer, const struct mk_control *c);
	/*
	 * The answer to mk_homes_acquire, possibly before that returns. If home is MK_HOME_HERE, the
	 * directory already shows it.
	 */
	void (*answered)(void *arg, void *context, int home);
	/*
	 * Another node is about to own the account, and mk_homes_find already names it on both nodes. Finish
	 * the work in progress for the account, flush its writes, then call mk_homes_settled. The other node
	 * waits at most 3 s for that.
	 */
	void (*settle)(void *arg, uint64_t account, uint64_t ticket);
	/*
	 * Another node owns the account too, and keeps it. Close all that is open of it here, then call
	 * mk_homes_release. Called once.
	 */
	void (*lost)(void *arg, uint64_t account);
	/* The set of default owners has changed. May be NULL. */
	void (*moved)(void *arg);
	/*
	 * Returns true if another node is handing the account to this one, so that requests of third nodes
	 * must be retried. May be NULL.
	 */
	bool (*is_expected)(void *arg, uint64_t account);
};

struct mk_homes;
struct mk_homes *mk_homes_new(const struct mk_homes_conf *c);
void mk_homes_free(struct mk_homes **h);               /* pending requests get no answer */

/* ---- the thread that writes the directory -------------------------------------- */

/*
 * Requests ownership of the account. `answered` is called once with this context: normally within
 * milliseconds, and always within 10 s after the lease of a lost peer. If the answer is a peer, that peer
 * owned the account a moment ago; if it no longer does, it requests the account itself.
 */
void mk_homes_acquire(struct mk_homes *h, uint64_t account, void *context);
/*
 * The account's default owner before nodes joined in the last ten seconds, which may still be storing its
 * messages: a peer or MK_HOME_HERE. MK_HOME_NONE if that node is still the default owner.
 */
int mk_homes_former_owner(const struct mk_homes *h, uint64_t account);
/* Gives up an account that is closed here, and whose writes are flushed. */
void mk_homes_release(struct mk_homes *h, uint64_t account);
void mk_homes_settled(struct mk_homes *h, uint64_t ticket);
/* Takes an account without a request: it is inherited in an upgrade, or taken over from a lost node. */
void mk_homes_adopt(struct mk_homes *h, uint64_t account);
/* This node stops being a default owner. */
void mk_homes_retire(struct mk_homes *h);
/* It becomes one again, as a new process does. */
void mk_homes_end_retirement(struct mk_homes *h);

/* Events of the mesh. Pass each to the share first. */
void mk_homes_changed(struct mk_homes *h, int peer, const struct mk_member *m);
void mk_homes_linked(struct mk_homes *h, int peer);
void mk_homes_unlinked(struct mk_homes *h, int peer);
void mk_homes_receive(struct mk_homes *h, int peer, const struct mk_control *c);
/*
 * Runs timeouts, and sends what the links have room for. Call it before mk_share_flush, after each loop
 * iteration, so that requests are batched, and again at the time that it returns.
 */
mk_usec mk_homes_flush(struct mk_homes *h, mk_usec now);

/* ---- any thread that is registered with mk_quiesce ------------------------------ */

/*
 * Returns the node where the account is open, or else its default owner (*is_open_out is false): a peer or
 * MK_HOME_HERE. Nodes may disagree on it for some milliseconds.
 */
int mk_homes_look_for(const struct mk_homes *h, uint64_t account, bool *is_open_out);
/* True if that peer owned the account when it became unreachable, and still is. Below 0 means any peer. */
bool mk_homes_was_at(const struct mk_homes *h, uint64_t account, int peer);
/* Returns the next home node if the present one were lost: a peer, MK_HOME_HERE, or MK_HOME_NONE. */
int mk_homes_successor(const struct mk_homes *h, uint64_t account);
/* 0 unless this node owns the account or is being granted it. Otherwise a positive number, which changes when
 * this node gives the account up, and now and then with another account. */
int64_t mk_homes_tenure(const struct mk_homes *h, uint64_t account);
/* True if this node acts as a default owner, which requires the complete directory. Any thread at all. */
bool mk_homes_is_ready(const struct mk_homes *h);
/* The same of a peer, or of MK_HOME_HERE. */
bool mk_homes_is_default_owner(const struct mk_homes *h, int peer);
/* True if this node owns the account, even if it is about to lose it in a conflict. */
bool mk_homes_has(const struct mk_homes *h, uint64_t account);
static inline int mk_homes_find(const struct mk_homes *h, uint64_t account)
{
	bool is_open;

	return mk_homes_look_for(h, account, &is_open);
}

#endif
