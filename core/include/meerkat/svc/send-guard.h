/*
 * meerkat/svc/send-guard.h - applies a filter of stanzas to what a user does over HTTP
 *
 * Her messages and presence pass stanza_in on every way in. Her IQs through an API don't, and some commands
 * read or change a room without any stanza of hers. So a plugin that restricts whom she reaches offers this
 * service.
 */
#ifndef MK_SVC_SEND_GUARD_H
#define MK_SVC_SEND_GUARD_H

#include <meerkat/plugin.h>

MK_BEGIN_DECLS

/* Version 1, offered by a global plugin, or by one of the user's host type. */
#define MK_SEND_GUARD "send-guard"
struct mk_send_guard_svc {
	uint32_t size;
	/*
	 * Whether none of the user's stanzas would reach a room of this server. From memory, on any thread.
	 * The core then refuses her commands that name it in an argument "room", or by MK_CMD_FOR_ROOM_OWNER.
	 */
	bool (*stops_all)(struct mk_inst *i, const struct mk_jid *user, const struct mk_jid *room);
	/* The enum mk_stanza_error for an IQ that has both addresses, or 0 if it may pass. On any worker. */
	uint16_t (*refusal)(struct mk_inst *i, const struct mk_stanza *iq);
};

struct mk_send_guard_call_ {
	const struct mk_stanza *iq;
	uint16_t error;
};

static inline bool mk_send_guard_ask_(struct mk_inst *giver, const void *fns, void *arg)
{
	struct mk_send_guard_call_ *call = (struct mk_send_guard_call_ *)arg;

	call->error = ((const struct mk_send_guard_svc *)fns)->refusal(giver, call->iq);
	return call->error == 0;
}

/* For a plugin that is about to send an IQ at a user's own request: the first refusal, or 0. Workers only. */
static inline uint16_t mk_send_guard_refusal(struct mk_inst *i, const struct mk_stanza *iq)
{
	struct mk_send_guard_call_ call = { iq, 0 };

	mk_service_each(i, mk_jid_domain(mk_stanza_from(iq)), MK_SEND_GUARD, 1, mk_send_guard_ask_, &call);
	return call.error;
}

MK_END_DECLS
#endif
