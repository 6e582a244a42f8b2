/*
 * lease/inner.h - the state of the protocol, for the files that implement lease.h
 *
 * lease.c     grants, and the end of this process's lease
 * fence.c     which members are excluded, and when their leases have certainly ended
 * row.c       reads and changes the view in the database
 * message.c   what nodes send to each other, and what an upgrade or a restart hands on
 */
#ifndef MK_CLUSTER_LEASE_INNER_H
#define MK_CLUSTER_LEASE_INNER_H

#include "cluster/lease/lease.h"

#define MS INT64_C(1000)
/* These five grow with the timeout factor. */
#define LEASE_LENGTH   (2000 * MS)
#define ASK_INTERVAL   (250 * MS)
#define FRESH_TIME     (1000 * MS)     /* for which a peer's message counts as its present opinion */
#define ROW_INTERVAL   (1000 * MS)
#define OUTAGE_TIME    (4000 * MS)     /* between two reads that succeed        */
/* Caps takeover_wait where it need not outlast a failover of the database. */
#define SHORT_WAIT     (30000 * MS)

/* Besides the final flags of view.h, a message says this about a member. */
enum {
	REPORT_LOST = 16,              /* the sender can't reach it, and has no promise to it */
	REPORT_EXPIRED = 32,           /* the sender has excluded it, and has no promise to it */
};

struct report { uint64_t process; unsigned flags; };

/* Another process: a member, or one that has a link. Times are of this process's clock, unless noted. */
struct peer {
	char name[MK_NODE_NAME_MAX + 1];
	uint64_t process;
	mk_usec known_at, heard_at;    /* heard_at 0: never                     */
	mk_usec back_at;               /* when its last long silence ended; 0: it had none */
	/* The grant that this process has given to it. */
	mk_usec its_request;           /* by its clock                          */
	mk_usec granted_at, promised_until;    /* granted_at includes earlier processes of this node */
	/* The grant that it has given to this process. */
	mk_usec asked_at, lease_until;
	/* From its last message. */
	uint64_t epoch;
	struct report *reports;
	uint32_t reports_n;
	bool needs_message;
	/* While it is in the view. */
	mk_usec lost_at;               /* 0: it is not lost                     */
	mk_usec gone_at;               /* when this process learnt that it is gone */
	mk_usec unconfirmed_since;     /* the database has not extended its lease since; 0: it may still */
	mk_usec successor_asked_at;    /* its node has since promised not to take over */
	bool is_fenced;
	bool has_stopped;
};

struct mk_lease {
	struct mk_lease_conf conf;
	char name[MK_NODE_NAME_MAX + 1];
	mk_usec started;
	struct mk_lease_memory memory;
	mk_usec promised_at;           /* not to take over                      */
	mk_usec all_promised_at;
	struct mk_view view;           /* with all final flags that this process knows */
	struct peer *peers[2 * MK_NODES_MAX];
	uint32_t peers_n;
	bool was_member, is_over;
	uint64_t changes;

	mk_usec length, length_since;  /* of the leases that it asks for        */
	mk_usec next_request;
	uint64_t reported;             /* a hash of what the last messages said */
	mk_usec granted_until;         /* by a majority                         */
	mk_usec confirmed_at;          /* no minority had begun to take over by then */
	mk_usec end;
	mk_usec voter_since;
	mk_usec paused_at;             /* 0: it has a lease                     */

	struct {
		struct mk_view stored, next;
		uint64_t version;
		bool is_known;         /* the last access has read it           */
		bool is_busy, is_writing, is_probing;
		bool needs_touch;
		bool is_own;           /* this process has made the last change */
		bool needs_wait_change;
		bool is_trusted;       /* the operator has said that no other member runs */
		mk_usec began, read_began;     /* the present access; the last one that has read it */
		mk_usec unchanged_since;
		mk_usec confirmed_at;  /* it has changed since, and has kept this process */
		mk_usec refused_at;    /* an access that began then could read it, but not write */
		mk_usec first_probe, last_probe;       /* of an unbroken series; 0: none */
		mk_usec back_at;       /* when an outage of the database ended; 0: it had none */
		mk_usec next_read, next_write;
	} row;
};

static inline mk_usec scaled(const struct mk_lease *l, mk_usec time) { return time * l->conf.timeout_factor; }
/* The longest that `time` on another clock can take on this one, plus time for the last step there. */
static inline mk_usec with_margin(mk_usec time) { return time + time / 50 + 100 * MS; }
static inline mk_usec later_of(mk_usec a, mk_usec b) { return a > b ? a : b; }
static inline mk_usec earlier_of(mk_usec a, mk_usec b) { return a < b ? a : b; }

#define EACH_MEMBER(m, v) for (const struct mk_view_member *m = (v)->member; m < (v)->member + (v)->n; m++)

/* lease.c */
/* NULL if the process is unknown, or is this one. Every other member of the view has a peer. */
struct peer *mk_lease_peer(const struct mk_lease *l, uint64_t process);
/* NULL if there is no room. */
struct peer *mk_lease_add_peer(struct mk_lease *l, const char *name, uint64_t process, mk_usec now);
/* This process's entry, or NULL. */
const struct mk_view_member *mk_lease_self(const struct mk_lease *l);
/* True if this process is a member that may serve once it has grants. */
bool mk_lease_is_voter(const struct mk_lease *l);
bool mk_lease_is_fresh(const struct mk_lease *l, const struct peer *p, mk_usec now);
/* The members that count for a majority. */
uint32_t mk_lease_electorate(const struct mk_lease *l);
/* Adds final flags to a member of the view. Other processes are ignored. */
void mk_lease_flag(struct mk_lease *l, uint64_t process, unsigned flags, mk_usec now);
/* Makes v the view, and keeps the final flags of the members that stay. */
void mk_lease_adopt(struct mk_lease *l, const struct mk_view *v, mk_usec now);
/* The peer asks for a lease of this length, and has granted this process's request of asked_at. */
void mk_lease_grant(struct mk_lease *l, struct peer *p, mk_usec its_request, mk_usec length, mk_usec asked_at,
	mk_usec now);

/* fence.c */
/* What this process tells others about a member. */
unsigned mk_fence_report(const struct mk_lease *l, const struct mk_view_member *m, mk_usec now);
unsigned mk_fence_reported_by(const struct peer *p, uint64_t process);
/* Excludes and fences the members for which that needs no database. */
void mk_fence_run(struct mk_lease *l, mk_usec now);
/* True if m is lost, and a conditional write may exclude it. */
bool mk_fence_may_exclude(const struct mk_lease *l, const struct mk_view_member *m, mk_usec now);
/* True if m is excluded, and a conditional write may remove it from the view. */
bool mk_fence_may_remove(const struct mk_lease *l, const struct mk_view_member *m, mk_usec now);
/* True if this node is not a member, and reaches none. */
bool mk_fence_is_lone_newcomer(const struct mk_lease *l);
/* How long a minority waits before it takes over; 0: for ever. */
mk_usec mk_fence_wait(const struct mk_lease *l);

/* row.c */
void mk_row_run(struct mk_lease *l, mk_usec now);

/* message.c */
/* Sends the messages that are due. */
void mk_lease_send(struct mk_lease *l, mk_usec now);

#endif
