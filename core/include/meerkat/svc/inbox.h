/*
 * meerkat/svc/inbox.h - "svc:inbox/1": what is unread in a user's conversations
 */
#ifndef MK_SVC_INBOX_H
#define MK_SVC_INBOX_H

#include <meerkat/plugin.h>

MK_BEGIN_DECLS

struct mk_inbox_state {
	uint32_t size;
	int64_t unread;
	int64_t muted;                 /* muted until this time (ms since 1970); 0: not muted */
	int64_t latest;                /* mk_stanza_uid of the newest message that counts */
};

/* Borrowed for the call. */
struct mk_inbox_entry {
	uint32_t size;
	struct mk_inbox_state state;
	struct mk_str with;            /* an address; that of a room's occupant has a resource */
	const struct mk_elem *last;    /* the <message/>, or NULL               */
	bool is_archived;
};

struct mk_inbox_svc {
	uint32_t size;
	/* In a job: reads the state of the account's conversation with an address, including all
	 * messages received so far. All fields are 0 if there is none. Returns 0, -MK_EAGAIN or
	 * -MK_EIO. i: as mk_service_get gave it. */
	int (*state)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account,
		const struct mk_jid *with, struct mk_inbox_state *out);
	/* In a job: whether the account has muted the conversation that an incoming message
	 * belongs to. Cheaper than state(): it writes nothing. 1, 0, -MK_EAGAIN or -MK_EIO. */
	int (*is_muted)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account,
		const struct mk_stanza *message);
	/* In a job: as state(), but `unread` counts all conversations outside the bin. */
	int (*total)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account,
		const struct mk_jid *with, struct mk_inbox_state *out);
	/* In a job: calls fn for the conversations outside the bin, the newest first, until it
	 * returns false. before: only those with a lower `latest`; 0: all. 0, -MK_EAGAIN or -MK_EIO. */
	int (*each)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account, int64_t before,
		bool only_unread, bool (*fn)(void *arg, const struct mk_inbox_entry *e), void *arg);
	/* In a job at her home node: `with` has refused her message with this id, so what it has marked as
	 * read is unread again. Earlier refusals must be in her archive, as errors. May be NULL. */
	int (*refused)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account,
		const struct mk_jid *with, const char *id);
};

/* Any thread: storage has inboxes, but no plugin keeps those of this account's or room's host
 * type. The core then postpones (tombstone.h) the retractions that accounts get, so rooms must still send
 * those to their members. It does the same with each message that has an mk_light_affiliation. */
MK_API bool mk_inbox_is_off(const struct mk_jid *owner);

#define MK_NS_LIGHT_AFFILIATIONS "urn:xmpp:muclight:0#affiliations"

/* The user's new affiliation in a <message/> from a MUC Light room, or NULL. */
static inline const char *mk_light_affiliation(const struct mk_elem *message, const struct mk_jid *user)
{
	const struct mk_elem *x = mk_elem_child(message, "x", MK_NS_LIGHT_AFFILIATIONS);

	for (const struct mk_elem *u = x != NULL ? mk_elem_first(x) : NULL; u != NULL; u = mk_elem_next(u))
		if (mk_elem_is(u, "user", MK_NS_LIGHT_AFFILIATIONS) &&
		    mk_str_eq(mk_elem_text(u), mk_jid_bare(user)))
			return mk_elem_attr(u, "affiliation");
	return NULL;
}

MK_END_DECLS
#endif
