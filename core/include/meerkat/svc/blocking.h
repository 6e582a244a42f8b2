/*
 * meerkat/svc/blocking.h - "svc:blocking/1": whether one address may reach another; since 1.38
 *
 * What comes from clients, and what comes for an account, is checked by itself, before other plugins
 * see it. This service is for who sends something in a user's name: presence to contacts, events of
 * personal nodes. Functions take the instance that mk_service_get gave.
 */
#ifndef MK_SVC_BLOCKING_H
#define MK_SVC_BLOCKING_H

#include <meerkat/plugin.h>

MK_BEGIN_DECLS

/* As XEP-0016 2.1 tells them apart, seen from the account whose lists are asked. */
enum mk_blocking_what {
	MK_BLOCKING_MESSAGE_IN = 1,
	MK_BLOCKING_IQ_IN = 2,
	MK_BLOCKING_PRESENCE_IN = 4,   /* available, unavailable                */
	MK_BLOCKING_PRESENCE_OUT = 8,  /* the same; and events like it          */
	MK_BLOCKING_OTHER = 16,        /* subscriptions, and all else that the user sends */
};

struct mk_blocking_svc {
	uint32_t size;
	/*
	 * At the home of e, from memory: whether the user's lists let `what` pass between the account and
	 * other. s: the list of that session counts; NULL: that of the account. Also true if the lists
	 * are not in memory yet: they are as soon as a stanza came from the user, or for him.
	 */
	bool (*allows)(struct mk_inst *i, const struct mk_entity *e, const struct mk_session *s,
		const struct mk_jid *other, enum mk_blocking_what what);
	/* In a job, for an account that may have its home elsewhere: 1, 0, -MK_EAGAIN or -MK_EIO. */
	int (*check)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account,
		const struct mk_jid *other, enum mk_blocking_what what);
	/* Since 1.60, at the home of the account, which may be offline; from memory. 1, 0, or -MK_EAGAIN:
	 * only check() can tell. */
	int (*knows)(struct mk_inst *i, const struct mk_jid *account, const struct mk_jid *other,
		enum mk_blocking_what what);
};

MK_END_DECLS
#endif
