/*
 * meerkat/svc/presence.h - "svc:presence/1": the current presence of sessions, for other plugins
 */
#ifndef MK_SVC_PRESENCE_H
#define MK_SVC_PRESENCE_H

#include <meerkat/plugin.h>

MK_BEGIN_DECLS

struct mk_presence_svc {
	uint32_t size;
	/* The presence that s has now, from its full JID and without 'to': a reference; NULL if it has
	 * none. At the home of s. */
	struct mk_stanza *(*last)(struct mk_inst *i, const struct mk_session *s);
	/* Broadcasts st as the new presence of s, as if its client had sent it. st is from
	 * the full JID, has no 'to', and is borrowed. The session keeps its priority. Does nothing if s
	 * is not available. At the home of s. */
	void (*tell)(struct mk_inst *i, struct mk_session *s, struct mk_stanza *st);
	/* Sends unavailable presence to those recipients of the directed presence of s (RFC
	 * 6121 4.6), such as rooms, for which is() returns true. */
	void (*leave)(struct mk_inst *i, struct mk_session *s,
		bool (*is)(const struct mk_jid *to, void *arg), void *arg);
	/* Whether the client of s has sent initial presence with at least this priority,
	 * which failed because storage was unavailable and will be repeated. At the home of s. */
	bool (*is_pending)(struct mk_inst *i, const struct mk_session *s, int min_priority);
	/* Address number k, from 0, of those that have the directed presence of s; borrowed. NULL
	 * after the last one. At the home of s. */
	const struct mk_jid *(*directed)(struct mk_inst *i, const struct mk_session *s, uint32_t k);
};

/* is_pending for an open session; false without the service. */
static inline bool mk_presence_is_pending(struct mk_inst *i, const struct mk_session *s, int min_priority)
{
	struct mk_inst *giver;
	const struct mk_presence_svc *svc = (const struct mk_presence_svc *)mk_service_get(i, "presence", 1,
		&giver);

	return svc != NULL && mk_session_is_open(s) && svc->is_pending(giver, s, min_priority);
}

MK_END_DECLS
#endif
