/*
 * lease/lease.h - decides until when this process may serve, and when it may take over from another one
 *
 * README.md has the protocol. This code has no clock and does no I/O: the caller passes the time, carries the
 * messages, and reads and writes the view's row. One thread. A "process" is the epoch of a struct mk_who.
 */
#ifndef MK_CLUSTER_LEASE_LEASE_H
#define MK_CLUSTER_LEASE_LEASE_H

#include "cluster/lease/view.h"

/* What a node keeps on its disk for its next process. */
struct mk_lease_memory {
	uint64_t process;              /* the last one that became a member; 0: none did */
	uint64_t epoch;                /* the highest that it has seen          */
	bool has_left;
	uint64_t takeover_epoch;       /* the last in which it tried to take over without a majority */
};

struct mk_lease_conf {
	const char *name;              /* of this node; copied                  */
	uint64_t process;
	struct mk_lease_memory before; /* the process that it names must have exited */
	int64_t timeout_factor;
	mk_usec extra_time;            /* added to the length of a lease        */
	mk_usec takeover_wait;

	void *arg;
	/* Sends a message to the node of this name, or drops it. */
	void (*send)(void *arg, const char *name, struct mk_str message);
	/* True if the failure detector has not given up on that process. */
	bool (*is_reachable)(void *arg, const char *name, uint64_t process);
	/*
	 * Unless next is NULL, writes it if the row still has this version (0: if there is no row). Then
	 * reads the row, and calls mk_lease_stored, but not before this function has returned.
	 */
	void (*access_row)(void *arg, const struct mk_view *next, uint64_t version);
};

struct mk_lease;
struct mk_lease *mk_lease_new(const struct mk_lease_conf *c, mk_usec now);
void mk_lease_free(struct mk_lease **l);
/* This process has not been a member yet, and has taken another number (mk_mesh_conf.renewed). */
void mk_lease_rename(struct mk_lease *l, uint64_t process);
/* The settings have changed. */
void mk_lease_configure(struct mk_lease *l, mk_usec extra_time, mk_usec takeover_wait, mk_usec now);

/* ---- for access_row ---- */

/* What has to be on the disk before the access begins. */
const struct mk_lease_memory *mk_lease_memory(const struct mk_lease *l);
/* True if the access is also to write some other row, to show that the database takes writes. */
bool mk_lease_needs_probe(const struct mk_lease *l);

/* ---- events. Call mk_lease_run soon after each. ---- */

/* A link to a process that speaks this protocol is open. */
void mk_lease_linked(struct mk_lease *l, const char *name, uint64_t process, mk_usec now);
/* Returns false if the message is malformed. */
bool mk_lease_receive(struct mk_lease *l, const char *name, uint64_t process, struct mk_str message,
	mk_usec now);
struct mk_lease_row {
	bool is_written, is_read;
	bool is_probed;                /* see mk_lease_needs_probe              */
	const struct mk_view *view;    /* NULL: there is no row                 */
	uint64_t version;
};
void mk_lease_stored(struct mk_lease *l, const struct mk_lease_row *row, mk_usec now);
/* This process has stopped serving for good, and tells the others at once. flags: LEFT or EXITED. */
void mk_lease_give_back(struct mk_lease *l, unsigned flags, mk_usec now);
/* The operator states that the members which this process can't reach are off. Appends their names. */
void mk_lease_declare_off(struct mk_lease *l, struct mk_buf *names);
/* Asks for the next grants now, a little early, so that the requests can share a packet with other frames. */
void mk_lease_ask(struct mk_lease *l, mk_usec now);
/* Runs timers and takes decisions. Call it every 50 ms, or every 250 ms while all members are heard. */
void mk_lease_run(struct mk_lease *l, mk_usec now);

/* ---- results, as of the last mk_lease_run ---- */

/* This process may serve before that time. */
mk_usec mk_lease_end(const struct mk_lease *l);
/* From that time on, newcomers may have taken over, so this process must not use the row's database. */
mk_usec mk_lease_storage_end(const struct mk_lease *l);
/* When the nodes of all excluded members had last promised not to take over; 0: never. */
mk_usec mk_lease_all_promised_at(const struct mk_lease *l);
/* True if this process was excluded, or has been paused for too long. Only a new one can be a member. */
bool mk_lease_is_over(const struct mk_lease *l);
/* True if it is over because the others have excluded this process. */
bool mk_lease_was_excluded(const struct mk_lease *l);
/* True if that process is in the view, and may still serve. */
bool mk_lease_is_member(const struct mk_lease *l, uint64_t process);
/* True if that process has given its lease back in an orderly stop. */
bool mk_lease_has_stopped(const struct mk_lease *l, uint64_t process);
const struct mk_view *mk_lease_view(const struct mk_lease *l);
/* Rises when the view or the result of mk_lease_is_member changes. */
uint64_t mk_lease_changes(const struct mk_lease *l);

/* ---- the promise of a node that is back, but no member yet, to begin its takeover_wait anew ---- */

/* On that node. Fills in what the members need to know. Until it has a lease object, its disk tells that. */
bool mk_lease_may_promise(const struct mk_lease *l, struct mk_lease_memory *out);
/* Call it after a member has asked, and before the answer is sent. */
void mk_lease_note_promise(struct mk_lease *l, mk_usec at);
/* On a member: true if it should ask that node. */
bool mk_lease_wants_promise(const struct mk_lease *l, const char *name, const struct mk_lease_memory *its,
	mk_usec now);
/* That node has answered the question of asked_at. */
void mk_lease_take_promise(struct mk_lease *l, const char *name, const struct mk_lease_memory *its,
	mk_usec asked_at);

/* ---- restart after a long pause: the very next process, on the same clock, continues the wait ---- */

void mk_lease_pack_wait(const struct mk_lease *l, struct mk_buf *b);
/* For a lease that has not run yet. With empty or malformed bytes, its wait begins anew. */
void mk_lease_unpack_wait(struct mk_lease *l, struct mk_str bytes, mk_usec now);

/* ---- upgrade: the new program continues as the same process, on the same clock ---- */

void mk_lease_pack(const struct mk_lease *l, struct mk_buf *b);
/* For a lease that has not run yet. Returns false if the bytes are malformed. */
bool mk_lease_unpack(struct mk_lease *l, struct mk_str bytes, mk_usec now);

#endif
