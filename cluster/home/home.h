/*
 * home/home.h - which node is the home of an account, a room or a remote domain
 *
 * What is open somewhere has an entry in the directory. What is open nowhere belongs to its
 * registrar: one of the nodes that are ready, chosen by a hash, so that all choose the same. A node
 * that wants to open something asks the registrar, which says who has it, or lets it. So there is
 * one home for each, as long as the nodes agree on who is there. If they did not, and two have
 * the same, the one that had it first keeps it.
 *
 * An account here is the fingerprint of any of these, as in the directory. Another node is a peer: a
 * number below MK_NODES_MAX, which the caller chose for its name, and keeps.
 *
 * It opens no connection: who does calls it beside directory/share.h, with the same news.
 */
#ifndef MK_CLUSTER_HOME_HOME_H
#define MK_CLUSTER_HOME_HOME_H

#include "cluster/directory/share.h"

#define MK_HOME_HERE (-1)              /* instead of a peer: this node      */
#define MK_HOME_NONE (-2)

struct mk_homes_conf {
	struct mk_env *env;                    /* for time                    */
	struct mk_directory *directory;
	struct mk_share *share;                /* lives longer                */
	const char *name;                      /* of this node                */
	/* The wall clock, in seconds since 1970. It only decides who had something first. */
	uint32_t clock;
	uint32_t timeout_factor;                     /* so many seconds pass in one of the env's; 0: 1 */
	/* So many others are there already: an earlier process knew them. 0: nobody can tell. */
	int others;

	/* None of these may call mk_homes_free. */
	void *arg;
	/* To that peer. False: there is no room on the link now. Once there is, mk_homes_flush is
	 * called. */
	bool (*send)(void *arg, int peer, const struct mk_control *c);
	/* Who is the home. MK_HOME_HERE: the directory says so already. It may come before
	 * mk_homes_acquire returns. */
	void (*answered)(void *arg, void *ask, int home);
	/* Another node is to get the account. mk_homes_find names that node already, here and
	 * there. What is under way for the account here has to end, and what it stored to be written;
	 * then mk_homes_settled. If that takes more than 3 s, the other node does not wait for it. */
	void (*settle)(void *arg, uint64_t account, uint64_t ticket);
	/* Another node has it, too, and keeps it: all that is open of it here has to end, then
	 * mk_homes_release. It is told once. */
	void (*lost)(void *arg, uint64_t account);
	/* The nodes that can be registrars are others than before. May be NULL. */
	void (*moved)(void *arg);
	/* This node is about to claim the account, which another one hands to it: others have to ask
	 * again. May be NULL. */
	bool (*is_expected)(void *arg, uint64_t account);
};

struct mk_homes;
struct mk_homes *mk_homes_new(const struct mk_homes_conf *c);
void mk_homes_free(struct mk_homes **h);               /* claims get no answer any more */

/* ---- the thread that writes the directory -------------------------------------- */

/* This node wants to open the account. `answered` is called once, with this ask: within
 * milliseconds if all is well, within 10 s if nothing is. If another peer is named, it had the
 * account a moment ago; should it have none, it claims it itself. */
void mk_homes_acquire(struct mk_homes *h, uint64_t account, void *ask);
/* Nothing of it is open here any more, and all that it stored is written. A claim that comes
 * after this is a new one. */
void mk_homes_release(struct mk_homes *h, uint64_t account);
void mk_homes_settled(struct mk_homes *h, uint64_t ticket);
/* It is open here already, since an earlier process of this node. */
void mk_homes_adopt(struct mk_homes *h, uint64_t account);
/* This node is a registrar no more: what is open nowhere belongs to others. */
void mk_homes_retire(struct mk_homes *h);

/* What the mesh tells: after the same was told to the share. */
void mk_homes_changed(struct mk_homes *h, int peer, const struct mk_member *m);
void mk_homes_linked(struct mk_homes *h, int peer);
void mk_homes_unlinked(struct mk_homes *h, int peer);
void mk_homes_heard(struct mk_homes *h, int peer, const struct mk_control *c);
/* Sends what there is room for. To be called before mk_share_flush, at the end of a turn in which
 * anything happened, so that many claims travel together, and at the time that it returned. */
mk_usec mk_homes_flush(struct mk_homes *h, mk_usec now);

/* ---- any thread that mk_quiesce knows ------------------------------------------- */

/* Where it is open, or else its registrar (*is_open_out is false): a peer or MK_HOME_HERE. The nodes may
 * differ on it for some milliseconds. */
int mk_homes_look_for(const struct mk_homes *h, uint64_t account, bool *is_open_out);
/* Whether that peer had it when it was lost, and is neither back nor forgotten; below 0: any peer. */
bool mk_homes_was_at(const struct mk_homes *h, uint64_t account, int peer);
/* Where it would be opened if its home were gone: a peer, MK_HOME_HERE, or MK_HOME_NONE. */
int mk_homes_successor(const struct mk_homes *h, uint64_t account);
/* Whether this node is a registrar: it knows all that the others have open. Also for threads that
 * mk_quiesce does not know. */
bool mk_homes_is_ready(const struct mk_homes *h);
/* Whether this node has it, even if another one has it, too, and keeps it. */
bool mk_homes_has(const struct mk_homes *h, uint64_t account);
static inline int mk_homes_find(const struct mk_homes *h, uint64_t account)
{
	bool is_open;

	return mk_homes_look_for(h, account, &is_open);
}

#endif
