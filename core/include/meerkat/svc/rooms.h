/*
 * meerkat/svc/rooms.h - services between chat rooms and other plugins
 *
 * A room's stanzas reach only its current occupants. A plugin that stores something for every
 * member, or needs a message's real author, uses these services.
 */
#ifndef MK_SVC_ROOMS_H
#define MK_SVC_ROOMS_H

#include <meerkat/plugin.h>
#include <meerkat/removal.h>

MK_BEGIN_DECLS

/* "rooms/1": by offering it, a plugin declares that the addresses it claims (claim.h) are rooms, and
 * that their resources are occupants. */
struct mk_rooms_svc { uint32_t size; };

/* A message that a room has broadcast. All fields are borrowed. */
struct mk_room_message {
	uint32_t size;
	const struct mk_jid *room, *author;    /* author: the real JID          */
	struct mk_stanza *stanza;              /* as broadcast, without 'to'    */
	/* Calls fn for each user who belongs to the room, whether he is there or not. */
	void (*members)(const struct mk_room_message *m,
		void (*fn)(void *arg, const struct mk_jid *member), void *arg);
	/* Whether this member is currently in the room. */
	bool (*is_there)(const struct mk_room_message *m, const struct mk_jid *member);
};

/* "room-watch/1": offer it to be notified by the rooms of the same host type. i is the watcher's
 * instance. */
struct mk_room_watch_svc {
	uint32_t size;
	/* Called at the room's home after a message was broadcast. */
	void (*said)(struct mk_inst *i, const struct mk_room_message *m);
	/* Called in a job when the room has ceased to exist. May be NULL. */
	void (*gone)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room);
};

/*
 * "room-notices/1": for plugins that act for each member of a room, present or not. If one of
 * them wants it, a room sends a notice to the bare address of its members on the same host type: a groupchat
 * message as the occupants get it, with one more child, <notice xmlns=MK_NS_ROOM_NOTICE/>. The member's
 * guards (block lists) apply to it. No client or archive gets it, only the hook message_accepted.
 *
 * With MK_ROOM_ALL_MEMBERS, the notices of an acknowledged message come again after a crash, if a plugin
 * still held a reference to one of them.
 */
enum mk_room_audience {
	MK_ROOM_NOBODY, MK_ROOM_ABSENT_MEMBERS, MK_ROOM_ALL_MEMBERS,
	MK_ROOM_OTHER_MEMBERS,         /* all but the author                    */
};
struct mk_room_notices_svc {
	uint32_t size;
	/* At the room's home, for each message to all, and each moderation. A plugin also sees the notices
	 * that another one has asked for. */
	enum mk_room_audience (*wants)(struct mk_inst *i, const struct mk_stanza *s, uint32_t members);
};

/* The attribute 'role' of <notice/>; its attribute 'members' is as in wants(). A
 * non-anonymous room names the author in 'from'. */
enum mk_room_notice {
	MK_ROOM_NOTICE_NONE,           /* the message is no notice              */
	MK_ROOM_NOTICE_AUTHOR,         /* the member wrote it                   */
	MK_ROOM_NOTICE_PRESENT,        /* a client of the member is in the room */
	MK_ROOM_NOTICE_ABSENT,
};
#define MK_NS_ROOM_NOTICE "urn:meerkat:room-notice:0"

static inline enum mk_room_notice mk_room_notice_of(const struct mk_ev_stanza *ev)
{
	const struct mk_elem *e;
	int64_t role;

	if (mk_stanza_type(ev->stanza) != MK_TYPE_GROUPCHAT || !mk_jid_is_bare(ev->to) || ev->from == NULL ||
	    mk_domain_type(ev->from) != NULL || !mk_claim_is_here(ev->from) ||
	    mk_claim_writes_to_accounts(ev->from))
		return MK_ROOM_NOTICE_NONE;
	e = mk_elem_child(mk_stanza_elem(ev->stanza), "notice", MK_NS_ROOM_NOTICE);
	return e != NULL && mk_parse_int(mk_strz(mk_elem_attr(e, "role")), MK_ROOM_NOTICE_AUTHOR,
		MK_ROOM_NOTICE_ABSENT, &role) == 0 ? (enum mk_room_notice)role : MK_ROOM_NOTICE_NONE;
}

/*
 * "room-guard/1": offer it to decide who may enter the rooms of its host type, and
 * speak in them. A room's members are exempt.
 */
struct mk_room_guard_svc {
	uint32_t size;
	/* From memory, at the room's home, for each message: 1 allows the user, 0 refuses, and
	 * -MK_EAGAIN has look() decide. Addresses may have resources. */
	int (*knows)(struct mk_inst *i, const struct mk_jid *room, const struct mk_jid *who);
	/* In a job: 1 (allowed), 0, -MK_EAGAIN or -MK_EIO. After an error, the user is allowed. */
	int (*look)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
		const struct mk_jid *who);
};

/* "room-readers/1": offered by plugins that host rooms, to decide who may read their archives. */
struct mk_room_readers_svc {
	uint32_t size;
	/*
	 * In a job: returns 1 if the user may read the archive, else 0; -MK_ENOENT if the room does
	 * not exist or is hidden from the user; -MK_EAGAIN, -MK_EIO. *hides_out: the user must not
	 * see the <x/> of MK_NS_ROOM_AUTHOR in the entries, which has the author's real JID.
	 */
	int (*may_read)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
		const struct mk_jid *who, bool *hides_out);
	void (*reserved)(void);        /* NULL                                  */
	/* In a job; may be NULL. The name that the room was given, in the job's arena. Empty if
	 * it has none, is another plugin's, or can't be read. */
	struct mk_str (*name)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room);
};
#define MK_NS_ROOM_AUTHOR "http://jabber.org/protocol/muc#user"

/*
 * "room-posts/1": other plugins can post to the stored rooms of the plugin that offers it. At the
 * room's home, they send it an IQ set from the room's own address (mk_iq_ask), with
 * <post xmlns=MK_NS_ROOM_POST nick='NAME'>TEXT</post>. The answer is a result, item-not-found, or
 * not-acceptable if the text is too long.
 */
#define MK_NS_ROOM_POST "urn:meerkat:room-post:0"
struct mk_room_posts_svc {
	uint32_t size;
	/* In a job, for an address that i claims: 1, 0, or an error of storage. */
	int (*is_stored)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room);
};

/* For the room: an open message with the content of <post/>. */
static inline struct mk_stanza *mk_room_post_message(const struct mk_elem *post, const struct mk_jid *from,
	const struct mk_jid *to)
{
	struct mk_stanza *s = mk_stanza_new(MK_MESSAGE, "groupchat", from, to);
	char id[32];

	mk_token(id, sizeof id, 16);
	mk_stanza_set_id(s, id);
	mk_elem_add_text(mk_stanza_root(s), "body", NULL, mk_elem_text(post));
	mk_elem_add_text(mk_stanza_root(s), "nick", "http://jabber.org/protocol/nick",
		mk_strz(mk_elem_attr(post, "nick")));
	return s;
}

/* "room-data/1": for data that a later room of the same address must never inherit. */
struct mk_room_data_svc {
	uint32_t size;
	/* In a job, when a room leaves storage, and again before a new one enters it. An error keeps the new
	 * room from being stored. For the time while the plugin is off, see mk_removal_track. */
	int (*erase)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room);
};

struct mk_room_data_call_ { struct mk_store *st; const struct mk_jid *room; int error; };

static inline bool mk_room_data_erase_(struct mk_inst *i, const void *fns, void *arg)
{
	struct mk_room_data_call_ *call = (struct mk_room_data_call_ *)arg;

	call->error = ((const struct mk_room_data_svc *)fns)->erase(i, call->st, call->room);
	return call->error == 0;
}

/* For the room's plugin: calls each of them. 0, or the first error. */
static inline int mk_room_data_erase(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room)
{
	struct mk_room_data_call_ call = { st, room, 0 };

	mk_service_each(i, mk_claim_domain(room), "room-data", 1, mk_room_data_erase_, &call);
	return call.error < 0 ? call.error : mk_removal_mark_tracked(st, room);
}

MK_END_DECLS
#endif
