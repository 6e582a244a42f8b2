/*
 * meerkat/svc/amp.h - "svc:amp/1": the sender's rules for a message that is not delivered (XEP-0079)
 *
 * This is the service MK_BOUNCE under its older names. New code uses meerkat/bounce.h.
 */
#ifndef MK_SVC_AMP_H
#define MK_SVC_AMP_H

#include <meerkat/plugin.h>

MK_BEGIN_DECLS

#define MK_NS_AMP "http://jabber.org/protocol/amp"

struct mk_amp_svc {
	uint32_t size;
	/* Applies the first rule with deliver='none', if message has one. True: the sender gets no other
	 * error. Wherever mk_send may be called. */
	bool (*undelivered)(struct mk_inst *i, const struct mk_stanza *message, const struct mk_jid *to);
};

MK_END_DECLS
#endif
