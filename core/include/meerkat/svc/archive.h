/*
 * meerkat/svc/archive.h - "svc:archive/1": archives of rooms and other owners
 *
 * mam keeps an archive (XEP-0313) for each account by itself. A plugin whose
 * entities have archives too (a room) appends to them and answers queries by this
 * service. An owner is a bare JID of an account or of a claimed host (claim.h), with
 * whose domain its archive goes. Entries are in the order of their ids, which are
 * mk_stanza_uid()s: they carry the time, and the same id again is the same entry.
 * (In a cluster, query() returns a row that was written late behind the earlier ones.)
 * Functions take the instance that mk_service_get gave.
 */
#ifndef MK_SVC_ARCHIVE_H
#define MK_SVC_ARCHIVE_H

#include <meerkat/plugin.h>

MK_BEGIN_DECLS

/* The features that MongooseIM lists for an archive of rooms, in its order. */
#define MK_ARCHIVE_MONGOOSEIM_FEATURES "urn:esl:message-retract-by-stanza-id:0", "urn:xmpp:mam:1", \
	"urn:xmpp:mam:2", "urn:xmpp:mam:2#extended", "urn:xmpp:message-retract:0", \
	"urn:xmpp:message-retract:0#tombstone"

struct mk_archive_entry {
	uint32_t size;
	int64_t id;                    /* mk_stanza_uid, and the stanza-id given */
	struct mk_str with;            /* address by which 'with' finds it: of a
	                                * room's message, its author's; bare or
	                                * full; n 0 = none                      */
	const struct mk_elem *message; /* <message/> as it is to be forwarded: a
	                                * room's has no 'to', and is from the
	                                * occupant; NULL when read: it is gone  */
};

/*
 * Changes what one who asks gets to see of an entry, e.g. takes out an author's
 * real address; in a job, for each result. arg is query()'s.
 */
typedef void mk_archive_view_fn(void *arg, int64_t id, struct mk_elem *message);

struct mk_archive_query {
	uint32_t size;
	const struct mk_jid *owner;    /* borrowed until query() returns        */
	bool hides_with;               /* 'with' is refused with <forbidden/>: who
	                                * asks may not know the authors         */
	mk_archive_view_fn *view;      /* or NULL                               */
	void *arg;                     /* of mk_iq_arena(r), or one that lives
	                                * as long as the instance that asks     */
};

/* Which entries. */
struct mk_archive_range {
	uint32_t size;
	int64_t after, before;         /* ids, exclusive; 0 = no bound          */
	const struct mk_jid *with;     /* only messages exchanged with this bare address; NULL: all */
	uint32_t limit;                /* <= 1000                               */
	bool is_forward;               /* the first ones, not the last ones     */
};

struct mk_archive_place { const struct mk_jid *owner; int64_t id; };

struct mk_archive_svc {
	uint32_t size;

	/* ---- inline, any worker ---- */

	/*
	 * Appends by write-behind (mk_append: it can't fail). ev: the stanza that
	 * it came with, whose journal record lives until the entry is durable; or
	 * NULL. Everything is copied.
	 */
	void (*append)(struct mk_inst *i, const struct mk_ev_stanza *ev,
		const struct mk_jid *owner, const struct mk_archive_entry *entry);
	/*
	 * From the handler of an IQ to the owner: answers <query/> (get: the form;
	 * set: results, then <fin/>) and <metadata/> of urn:xmpp:mam:2 (or :1), MK_IQ_UNORDERED
	 * and not held. Whether the asker may ask is the caller's to decide. What the
	 * handler returns. Results come from the owner.
	 */
	enum mk_verdict (*query)(struct mk_inst *i, struct mk_iq_req *r,
		const struct mk_archive_query *q);

	/* ---- in jobs: 0 or -MK_EAGAIN, -MK_EIO ---- */

	/* The newest entries with ids below before (0 = no bound), at most limit
	 * (<= 1000), oldest first; they live until fn returns. How many. */
	int (*recent)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *owner,
		int64_t before, uint32_t limit,
		void (*fn)(void *arg, const struct mk_archive_entry *entry), void *arg);
	/* Lives in the job's arena. -MK_ENOENT. */
	int (*get)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *owner,
		int64_t id, struct mk_archive_entry *out);
	/* Puts message, a tombstone (XEP-0424, XEP-0425), in the place of what the
	 * entry held; also of its other versions (XEP-0308). -MK_ENOENT. */
	int (*replace)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *owner,
		int64_t id, const struct mk_elem *message);
	/* All of it: the room is no more. */
	int (*erase)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *owner);

	/*
	 * ---- messages of accounts that wait for their delivery (XEP-0160) ----
	 *
	 * They are not stored a second time: the archive knows which of its entries wait.
	 */

	/* At the account's home, of a stanza that came through stanza_deliver: it was
	 * appended as one that waits, as nobody was there. True once; else, see wait(). Only
	 * where somebody delivers such messages ("svc:offline/1") they are marked so. */
	bool (*is_waiting)(struct mk_inst *i, const struct mk_jid *account, int64_t id);
	/* In a job that holds the account: from now on it waits. -MK_ENOENT: it is not
	 * in the archive. */
	int (*wait)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account,
		int64_t id);
	/* In a job that holds the account: those that wait, at most limit (<= 1000), oldest
	 * first; how many. after: 0, or the last id of the page before, which was
	 * delivered(). What came to wait since then is among them, if it is older, too. */
	int (*waiting)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account,
		int64_t after, uint32_t limit, void (*fn)(void *arg, const struct mk_archive_entry *entry),
		void *arg);
	/* In a job: these, a page of waiting(), in its order, wait no longer; nothing else
	 * that came to wait meanwhile is touched. */
	int (*delivered)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account,
		const int64_t *id, uint32_t n);
	/* In a job: how many wait; and an end to the waiting of the first limit of
	 * them (they stay in the archive), *n_out of which there were. */
	int (*waiting_count)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account,
		uint64_t *n_out);
	int (*waiting_drop)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account,
		uint32_t limit, uint64_t *n_out);
	/* wait() for n ids (<= 1000) at once; found[k]: id[k] is in the archive, and
	 * waits from now on. 0, -MK_EAGAIN or -MK_EIO. */
	int (*wait_all)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account,
		const int64_t *id, uint32_t n, bool *found);

	/* ---- inline: what a room sends to all ---- */

	/*
	 * append() of `sent`, by its mk_stanza_uid and without its 'to'; with as in the entry. The
	 * journal has it until it is durable. ev: the message of which it was made, whose sender
	 * then hears that it is safe (mk_ev_keep); or NULL. add may be NULL; it puts into the
	 * archive's copy what not all may see.
	 */
	void (*append_sent)(struct mk_inst *i, const struct mk_ev_stanza *ev, const struct mk_jid *owner,
		const struct mk_stanza *sent, struct mk_str with,
		void (*add)(void *arg, struct mk_elem *message), void *arg);
	/* After a crash the journal hands it back as a message from the owner to itself, with a
	 * child of MK_NS_ARCHIVED. If there is such an owner still, this appends it again; what it
	 * was lives as long as ev. false: it is no such message. */
	bool (*append_again)(struct mk_inst *i, const struct mk_ev_stanza *ev,
		struct mk_archive_entry *out);
	/* In a job: as recent(), for any range. Also of accounts. */
	int (*range)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *owner,
		const struct mk_archive_range *r, void (*fn)(void *arg, const struct mk_archive_entry *entry),
		void *arg);
	/*
	 * Inline, in stanza_deliver after MK_PRIO_COPY or in stanza_failed: wait() for the
	 * message of ev by write-behind, so that many share a transaction. -MK_ENOENT: the message is not
	 * in the archive. -MK_EAGAIN: only wait() can tell.
	 */
	int (*wait_inline)(struct mk_inst *i, const struct mk_ev_stanza *ev);
	/* Any thread: for how many milliseconds entries are kept; 0: for ever. A plugin that
	 * stores copies of messages should not keep them longer. */
	int64_t (*retention)(struct mk_inst *i);
	/* In a job that holds the account: announces the reads of waiting() with the same
	 * arguments, so that they share a round trip with the caller's own (mk_read_ahead). */
	void (*waiting_ahead)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account,
		int64_t after, uint32_t limit);
	/* In a job: the id of the entry that a client names by this stanza-id. An imported entry
	 * is known to clients by the id that its former server gave. -MK_ENOENT; get() may say so, too. */
	int (*find)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *owner, const char *id,
		int64_t *id_out);

	/* ---- at a room's home: its preferences, with `compatibility: mongooseim` ---- */

	/* As query(), for <prefs/> (XEP-0441). erase() removes them. */
	enum mk_verdict (*prefs)(struct mk_inst *i, struct mk_iq_req *r);
	/* append_sent() follows them only while they are in memory. MK_NEXT: those of ev->to are, or do
	 * not apply. Otherwise the handler returns the verdict, and `then` runs after a job, without data. */
	enum mk_verdict (*load_prefs)(struct mk_inst *i, struct mk_ev_stanza *ev, mk_ev_done_fn *then);
	/* Any thread: false if the operator wants retracted messages to be kept. */
	bool (*retracts)(struct mk_inst *i);
	/* Any thread: whether the oldest entries of a large archive are deleted, or will be. */
	bool (*has_quota)(struct mk_inst *i);
	/* Any thread: true if this message is to get no <stanza-id/>. The archive leaves it out,
	 * and apps would take its id for one that they can continue from. */
	bool (*wants_no_id)(struct mk_inst *i, const struct mk_elem *message);
	/* Any thread: as retention(), for this account or room, once no lower value waits. */
	int64_t (*configured_retention)(struct mk_inst *i, const struct mk_jid *owner);
	/*
	 * In a job: range() forward, but in the order of query(), so that a reader who continues
	 * from its last entry misses no late one. Ids then need not ascend, and after a failover entries
	 * can come again.
	 */
	int (*following)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *owner,
		const struct mk_archive_range *r, void (*fn)(void *arg, const struct mk_archive_entry *entry),
		void *arg);
	/* Any thread: whether an account's archive also gets the messages of rooms. NULL: it may. */
	bool (*keeps_groupchat)(struct mk_inst *i);
	/* In a job: range() of the entries that have all words of `text`. -MK_ENOENT: searching is off.
	 * -MK_EINVAL: the text has no word. May be NULL, like the next. */
	int (*search)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *owner,
		const struct mk_archive_range *r, const char *text,
		void (*fn)(void *arg, const struct mk_archive_entry *entry), void *arg);
	/* In a job: get() for n entries that were read before, of rooms and of the accounts of one domain.
	 * out[k] stays as it is if there is no such entry, or its owner is NULL. */
	int (*get_many)(struct mk_inst *i, struct mk_store *st, const struct mk_archive_place *places,
		uint32_t n, struct mk_archive_entry *out);
};
#define MK_NS_ARCHIVED "urn:meerkat:muc:archived"

/* Version 1. For a plugin that has copies of what its rooms have archived. */
#define MK_ARCHIVE_WATCH "archive-watch"
struct mk_archive_watch_svc {
	uint32_t size;
	/* In a job: these entries of a room, which may be another plugin's, were purged or retracted. */
	void (*removed)(struct mk_inst *i, const struct mk_jid *room, const int64_t *ids, uint32_t n);
};

MK_END_DECLS
#endif
