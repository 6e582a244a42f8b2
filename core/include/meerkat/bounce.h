/*
 * meerkat/bounce.h - answering for a message that is not delivered
 *
 * Before the core returns a message with an error, it asks the plugins that offer this service:
 *
 *	static const struct mk_bounce_svc bounce = { sizeof bounce, undelivered };
 *	mk_service_offer(i, MK_BOUNCE, 1, &bounce);
 */
#ifndef MK_BOUNCE_H
#define MK_BOUNCE_H

#include <meerkat/plugin.h>

MK_BEGIN_DECLS

/* The service was first published for one plugin (svc/amp.h). Built plugins offer it under this name. */
#define MK_BOUNCE "amp"

struct mk_bounce_svc {
	uint32_t size;
	/* May send notices. True: the sender gets no error, and no further plugin is asked. Runs wherever
	 * mk_send may be called. */
	bool (*undelivered)(struct mk_inst *i, const struct mk_stanza *message, const struct mk_jid *to);
};

struct mk_bounce_walk_ { const struct mk_stanza *message; const struct mk_jid *to; bool is_settled; };
static inline bool mk_bounce_ask_(struct mk_inst *giver, const void *fns, void *arg)
{
	struct mk_bounce_walk_ *w = (struct mk_bounce_walk_ *)arg;

	w->is_settled = ((const struct mk_bounce_svc *)fns)->undelivered(giver, w->message, w->to);
	return !w->is_settled;
}
/* Asks the plugins of the recipient's domain, or of the sender's if that is no domain of this server. True:
 * one of them has replaced the error. A plugin calls this for a message that it drops without an error. */
static inline bool mk_bounce_announce(const struct mk_stanza *message, const struct mk_jid *to)
{
	const struct mk_jid *local = mk_domain_type(to) != NULL ? to : mk_stanza_from(message);
	struct mk_bounce_walk_ w = { message, to, false };

	if (local != NULL)
		mk_service_each(NULL, mk_jid_domain(local), MK_BOUNCE, 1, mk_bounce_ask_, &w);
	return w.is_settled;
}

/* mk_send for an open error about a message that was accepted earlier, and is no longer in the journal. For a
 * user of this server it is a refusal (refusal.h), and so waits for her. Takes *error. Workers and jobs. */
MK_API void mk_send_late_refusal(struct mk_stanza **error);

/* The attribute 'to' as a client wrote it, before normalisation; borrowed. NULL if it wrote none, or if s
 * comes from a plugin, storage, another node or another server. */
MK_API const char *mk_stanza_to_as_written(const struct mk_stanza *s);

MK_END_DECLS
#endif
