/*
 * meerkat/copies.h - deletes a message from every place that has its text
 *
 * Retention, a purge, a retraction and an erasure all call mk_copies_delete. A plugin that stores messages
 * registers with mk_copies_hold, and so takes part in each of them.
 */
#ifndef MK_COPIES_H
#define MK_COPIES_H

#include <meerkat/command.h>
#include <meerkat/cursor.h>
#include <meerkat/retention.h>
#include <meerkat/tombstone.h>

MK_BEGIN_DECLS

enum mk_deletion_reason {
	/* All messages up to `until` in the domains of a host type. */
	MK_DELETE_EXPIRED = 1,
	/* The owner's messages up to `until`. For a room, also the copies that it has sent to accounts. */
	MK_DELETE_PURGED = 2,
	/* The owner has sent or received `retraction`, so the stanza hooks have seen it already. */
	MK_DELETE_RETRACTED = 4,
	/* `retraction` is from a room that the owner has left, so no stanza hook sees it. */
	MK_DELETE_RETRACTED_ABSENT = 8,
	/* All of an account. The core has erased its rows in OWNED tables, and by mk_table.user. */
	MK_DELETE_ERASED = 16,
	/* What `peer` has sent up to `until`, but not the answers to him; see mk_sent_deletion. */
	MK_DELETE_SENT = 32,
};

struct mk_deletion {
	uint32_t size, reason;
	const struct mk_jid *owner;    /* an account or a room; NULL for EXPIRED and SENT */
	struct mk_inst *inst;          /* EXPIRED: any instance of the host type; otherwise NULL */
	/* PURGED: only messages exchanged with this bare address, or in a room written by it. n 0: all. */
	struct mk_str peer;
	int64_t until;                 /* the highest id; INT64_MAX: up to now  */
	const struct mk_retraction *retraction;
	bool is_dry_run;               /* PURGED and SENT: only count           */
};

/* A deletion with MK_DELETE_SENT is always part of this, so pass it on by its address. */
struct mk_sent_deletion {
	struct mk_deletion deletion;
	struct mk_str domain;          /* of the recipients; n 0: all           */
};

struct mk_deleted { uint64_t archived, others; };

/*
 * In a job; for a purge at the owner's home node. It leaves the tombstones of a purge, and keeps the deletion
 * for each service of enum mk_message_store that is off. out may be NULL. If one holder fails, the others
 * still run, and the result is -MK_EAGAIN. The call can then be repeated.
 */
MK_API int mk_copies_delete(struct mk_store *st, const struct mk_deletion *d, struct mk_deleted *out);

/* The purge of a room searches the copies of all accounts. This carries out n such purges with one search.
 * The rooms are of one host type, and none is a dry run or has the `until` INT64_MAX. It reorders them. */
MK_API int mk_copies_purge_rooms(struct mk_store *st, struct mk_deletion *rooms, size_t n);

/* In a job, after mk_append_flush_all: a deletion with MK_DELETE_SENT, except in archives. Each holder that
 * runs in any host type is called once. Adds the number of copies to *n. 0 or -MK_EAGAIN. */
MK_API int mk_copies_delete_sent(struct mk_store *st, const struct mk_sent_deletion *sent, uint64_t *n);

/* The `until` for "up to now" of a purge that is carried out later. All nodes go on with higher ids. */
MK_API int64_t mk_deletion_now(void);

struct mk_copy_holder {
	uint32_t size, reasons;        /* those for which it is called          */
	/* In a job: adds the number of copies to *n, and returns 0 or an error. */
	int (*remove)(struct mk_inst *i, struct mk_store *st, const struct mk_deletion *d, uint64_t *n);
	/* The name of its service, if enum mk_message_store has that; otherwise NULL. When such a holder
	 * catches up with a purge, i is NULL. Except for the archive, it may get one deletion for several
	 * rooms, so it must ask mk_deletion_covers about each copy. */
	const char *service;
};
/* From start(). h must be static. */
MK_API int mk_copies_hold(struct mk_inst *i, const struct mk_copy_holder *h);

/* ---- for holders, in jobs -------------------------------------------------------------------- */

/* A stored message: the domain of the account that has it, the other side's address, and its id. */
struct mk_stored_copy { struct mk_str domain, peer; int64_t uid; bool is_groupchat; };
/* Whether retention or a purge covers it: 1, 0 or -MK_EAGAIN. If d's owner is an account, the caller selects
 * that account's copies. */
MK_API int mk_deletion_covers(struct mk_store *st, const struct mk_deletion *d,
	const struct mk_stored_copy *c);
MK_API bool mk_deletion_is_of_room(const struct mk_deletion *d);
/* For retention or a purge, and an OWNED table that is sorted by ids: calls fn for each page of the rows that
 * d may cover, until it fails. A page has the rows of one account. 0 or an error. */
MK_API int mk_deletion_each_page(struct mk_store *st, const struct mk_deletion *d, const struct mk_table *t,
	int (*fn)(struct mk_store *st, const struct mk_deletion *d, const struct mk_rows *page, uint64_t *n),
	uint64_t *n);

/* mk_service_each_stored for the host type that d concerns. */
MK_API void mk_deletion_each_service(const struct mk_deletion *d, const char *name,
	bool (*fn)(struct mk_inst *giver, const void *fns, void *arg), void *arg);

/* ---- retractions ----------------------------------------------------------------------------- */

/* Any thread: stores r until mk_copies_catch_up. mk_retraction_note includes this. ev may be NULL. */
MK_API void mk_copies_retract(const struct mk_ev_stanza *ev, const struct mk_retraction *r);
/* In a job of each holder that takes retractions, every few seconds: calls mk_copies_delete for those. */
MK_API void mk_copies_catch_up(struct mk_store *st);
/* Any thread: an account that may have copies of a room's messages is no longer a member. For 90 days, the
 * room's retractions still reach those copies. */
MK_API void mk_copies_member_left(const struct mk_jid *room, const struct mk_jid *account);

/* ---- for commands that delete ---------------------------------------------------------------- */

#define MK_ARG_DRY_RUN { "dry-run", MK_ARG_FLAG, true, "only count what would be removed" }

/* Call it once: it also tells the caller what the answer means. */
static inline bool mk_cmd_is_dry_run(struct mk_cmd *c)
{
	if (mk_cmd_flag(c, "dry-run"))
		mk_cmd_warn(c, "nothing was removed; this is what would be");
	return mk_cmd_flag(c, "dry-run");
}

/* mk_retention_uid, with a warning if the system clock would give another result. */
static inline int64_t mk_cmd_older_than(struct mk_cmd *c, int64_t days)
{
	const int64_t hour_ms = 3600000, behind = (mk_wall_ms() - mk_retention_ms()) / hour_ms;

	if (behind > 0)
		mk_cmd_warn(c, "after a leap of the clock or a long stop, ages count from %lld hours ago; "
			"repeat the command in a day", (long long)behind);
	return mk_retention_uid(days * 24 * hour_ms);
}

MK_END_DECLS
#endif
