/*
 * meerkat/tombstone.h - erased and retracted messages stay so
 *
 * An erasure, a purge and a retraction each leave a tombstone in storage. The core checks them before it
 * delivers a message that is replayed or given back, and before a node of a cluster writes an overdue row of
 * an OWNED table. A plugin needs this header only if it keeps copies of messages in another way.
 *
 * An owner is an account or a room. Its resource is ignored.
 */
#ifndef MK_TOMBSTONE_H
#define MK_TOMBSTONE_H

#include <meerkat/append.h>
#include <meerkat/store.h>

MK_BEGIN_DECLS

/* In a job, before an archive loses its messages with ids up to `until` (INT64_MAX: up to now). peer: only
 * those exchanged with this address, or NULL. 0 or -MK_EAGAIN. */
MK_API int mk_tombstone_purge(struct mk_store *st, const struct mk_jid *owner, const struct mk_jid *peer,
	int64_t until);
/* In stanza_recovered and stanza_deliver: the account's archive was purged of this replayed message. */
MK_API bool mk_ev_is_purged(const struct mk_ev_stanza *ev);
/* In a job at the account's home node, before the messages that wait for it are deleted. Those that its
 * sessions have are not covered. A replay passes only the handlers below MK_PRIO_ROUTE, as a message that is
 * taken (mk_ev_is_taken). 0 or -MK_EAGAIN. */
MK_API int mk_tombstone_purge_offline(struct mk_store *st, const struct mk_jid *account);
/* The same for the messages with ids up to `until` from this bare address (n 0: from anybody). With an
 * address, those that sessions have are covered too. */
MK_API int mk_tombstone_purge_offline_until(struct mk_store *st, const struct mk_jid *account,
	struct mk_str peer, int64_t until);
/* In a job: whether a purge covers the owner's message with this bare peer and this id. 1, 0 or
 * -MK_EAGAIN. */
MK_API int mk_tombstone_is_purged(struct mk_store *st, const struct mk_jid *owner, struct mk_str peer,
	int64_t uid);
/* In an mk_append_watch_fn: the row is overdue, and such a purge covers its message. */
MK_API bool mk_appended_is_purged_offline(const struct mk_appended *row);
/* False if this node knows without a lookup that it has missed no erasure or purge of s. Any thread. */
MK_API bool mk_tombstones_may_cover(const struct mk_jid *owner, const struct mk_stanza *s);
/* In a job, for n sealed messages that are about to be stored for the owner, oldest first. Each that was
 * erased, or purged from offline storage, is released and set to NULL. Each that was retracted is replaced by
 * a copy without content. 0, or -MK_EAGAIN: nothing was changed. */
MK_API int mk_tombstones_apply(struct mk_store *st, const struct mk_jid *owner, struct mk_stanza **messages,
	uint32_t n);
/* In a job: the id up to which the owner's data is erased, if that includes `uid`; otherwise 0, or
 * -MK_EAGAIN. It looks only for erasures that were made while this process ran. */
MK_API int64_t mk_tombstone_erased_since(struct mk_store *st, const struct mk_jid *owner, int64_t uid);
/*
 * As mk_append, for a row whose values are made when it is written, which is up to storage.append_wait later:
 * what comes in between can become part of it, instead of rows of its own. uid: the mk_stanza_uid of the
 * message that it is made from, or 0. The row is left out if its owner was erased after that message.
 *
 * fill is called once, when the row is taken to be written; values may point into data, and from then on none
 * of it may change. free is called when the row is durable. Both run on the thread that writes, also after i
 * has stopped, and must not wait. They use nothing but data, which holds its own references to stanzas.
 * bytes: the memory of data, which counts for storage.append_memory.
 */
MK_API void mk_append_late_for(struct mk_inst *i, int64_t uid, const struct mk_table *t, size_t bytes,
	void (*fill)(void *data, struct mk_value *row), void (*free)(void *data), void *data);

/* ---- retractions (XEP-0424, XEP-0425); any thread -------------------------------------------- */

/* The id that a <message/> retracts, or NULL. xmlns_out may be NULL, and gets the namespace of <retract/>. */
MK_API const char *mk_retraction_target(const struct mk_elem *message, const char **xmlns_out);

struct mk_retraction {
	const struct mk_jid *owner;    /* whose copies are meant                */
	const struct mk_elem *message; /* has a mk_retraction_target            */
	int64_t uid;                   /* of that message                       */
	struct mk_str author;          /* for a room: the sender's real bare address; n 0: a moderator */
	struct mk_str domain;          /* set by mk_retractions_catch_up: that of the owner's rows */
};

/* False if the owner's archive is set to keep retracted messages. */
MK_API bool mk_retraction_is_enabled(const struct mk_retraction *r);

struct mk_retractable { const struct mk_elem *message; int64_t uid; bool is_retracted; };
/* Among n messages, oldest first, marks the one that r names and its other versions (XEP-0308). A message
 * may be NULL. Returns whether there was one. */
MK_API bool mk_retraction_select(const struct mk_retraction *r, struct mk_retractable *v, uint32_t n);
/* In a job: among n messages that are imported for the owner, oldest first, marks those that were
 * retracted here. A message may be NULL. If its id is lost, uid is mk_uid_at of its time. 0 or -MK_EAGAIN. */
MK_API int mk_tombstones_select_retracted(struct mk_store *st, const struct mk_jid *owner,
	struct mk_retractable *v, uint32_t n);
/* A copy of a message with only the addresses and ids that mk_retraction_select needs. */
MK_API struct mk_elem *mk_retraction_outline(struct mk_arena *a, const struct mk_elem *message);
/* In a room: the id of the message that r names, or 0 if r names it in another way. */
MK_API int64_t mk_retraction_target_uid(const struct mk_retraction *r);
/* Replaces the content of a message by <retracted/>. by_id and by_uid are of the retraction; by_id may be
 * NULL. */
MK_API void mk_retraction_strip(struct mk_elem *message, const char *by_id, int64_t by_uid);

/* Appends the tombstone, and postpones r for the services below that do not run. The core does that for
 * accounts, and a room's plugin for the room. ev may be NULL. */
MK_API void mk_retraction_note(const struct mk_ev_stanza *ev, const struct mk_retraction *r);
/* Appends a tombstone for the corrections of a message that the owner has found to be retracted. */
MK_API void mk_retraction_note_version(struct mk_str owner, const struct mk_elem *message, int64_t by_uid);

/* The services that store messages. */
enum mk_message_store { MK_IN_ARCHIVE, MK_IN_INBOX, MK_IN_OFFLINE };
/* Appends r for mk_retractions_catch_up, because it can't be carried out now. ev may be NULL. */
MK_API void mk_retraction_postpone(const struct mk_ev_stanza *ev, const struct mk_retraction *r,
	enum mk_message_store where);
/* In a job, before messages are read and every few seconds: calls fn for each postponed retraction, of any
 * host type. Storage is read only if there may be one. OK or RETRY; within fn it is OK at once.
 * The archive also gets each mk_tombstone_purge without a peer that it has missed, with a NULL message.
 * The inbox also gets changes of membership (svc/inbox.h). */
typedef enum mk_store_status mk_retraction_fn(struct mk_store *st, const struct mk_retraction *r);
MK_API enum mk_store_status mk_retractions_catch_up(struct mk_store *st, enum mk_message_store where,
	mk_retraction_fn *fn);

MK_END_DECLS
#endif
