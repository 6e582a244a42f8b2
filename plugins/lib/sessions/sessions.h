/*
 * sessions/sessions.h - sessions and their presence
 */
#ifndef LIB_SESSIONS_H
#define LIB_SESSIONS_H

#include <meerkat/compatibility.h>
#include <meerkat/delivery.h>
#include <meerkat/jid.h>
#include <meerkat/send.h>
#include <meerkat/session.h>

static inline bool session_is_online(const struct mk_session *s)
{
	return mk_session_is_open(s) && mk_session_is_available(s);
}

/* Whether a message to the bare address would go to s now. */
static inline bool session_takes_messages(const struct mk_session *s)
{
	return mk_session_is_open(s) && mk_session_is_reachable(s) && mk_session_priority(s) >= 0 &&
		!mk_session_is_dormant(s);
}

/* Whether the test holds for one of the sessions of e, which may be NULL. */
static inline bool any_session(const struct mk_entity *e, bool (*test)(const struct mk_session *s))
{
	for (struct mk_session *s = e != NULL ? mk_entity_sessions(e) : NULL; s != NULL;
		s = mk_session_next(s))
		if (test(s))
			return true;
	return false;
}

/* NULL if the client has no session, or its home is elsewhere. */
static inline struct mk_session *session_of_client(const struct mk_jid *client)
{
	struct mk_jid *bare = mk_jid_to_bare(client);
	struct mk_entity *e = mk_entity_find(bare);

	mk_jid_unref(&bare);
	return e != NULL ? mk_entity_session(e, mk_jid_resource(client)) : NULL;
}

/* Release the reference that a timer, a job or a post had as its data. */
static inline void drop_session(void *data)
{
	struct mk_session *s = data;

	mk_session_unref(&s);
}

static inline void drop_jid(void *data)
{
	struct mk_jid *j = data;

	mk_jid_unref(&j);
}

/* Sends a presence without children. */
static inline void presence_send(const struct mk_jid *from, const char *type, const struct mk_jid *to)
{
	struct mk_stanza *s = mk_stanza_new(MK_PRESENCE, type, from, to);

	mk_send(&s);
}

#endif
