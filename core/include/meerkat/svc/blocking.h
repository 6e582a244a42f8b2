/*
 * meerkat/svc/blocking.h - "svc:blocking/1": whether one address may reach another
 *
 * Stanzas from clients and to accounts are checked automatically, before other plugins see them.
 * This service is for plugins that send on a user's behalf: presence to contacts, events of
 * personal nodes. Functions take the instance that mk_service_get gave.
 *
 * A service that acts on one user for another one (adds her to a room, subscribes her to a node, shows her
 * data) sends no stanza between the two. It calls mk_blocking_check first.
 */
#ifndef MK_SVC_BLOCKING_H
#define MK_SVC_BLOCKING_H

#include <meerkat/plugin.h>

MK_BEGIN_DECLS

/* The kinds of traffic of XEP-0016 2.1. Directions are relative to the account that owns the lists. */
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
	 * At the home of e, from memory: whether the user's lists let `what` pass between the
	 * account and other. Uses the list of session s, or the account's if s is NULL. Also true
	 * if the lists are not loaded yet; the first stanza from or to the user loads them.
	 */
	bool (*allows)(struct mk_inst *i, const struct mk_entity *e, const struct mk_session *s,
		const struct mk_jid *other, enum mk_blocking_what what);
	/* Like allows(), but in a job, and for an account on any node. Returns 1 (allowed), 0,
	 * -MK_EAGAIN or -MK_EIO. */
	int (*check)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account,
		const struct mk_jid *other, enum mk_blocking_what what);
	/* At the home of the account, which may be offline; from memory. 1, 0, or -MK_EAGAIN:
	 * only check() can tell. */
	int (*knows)(struct mk_inst *i, const struct mk_jid *account, const struct mk_jid *other,
		enum mk_blocking_what what);
	/* On workers and in jobs: false if the account is known to have no lists. */
	bool (*has_lists)(struct mk_inst *i, const struct mk_jid *account);
	/* As check() for each of n addresses, with one read of the lists. 0, -MK_EAGAIN or -MK_EIO. */
	int (*check_many)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account,
		const struct mk_jid *const *others, uint32_t n, enum mk_blocking_what what,
		bool *allowed_out);
};

struct mk_blocking_giver_ { const struct mk_blocking_svc *svc; struct mk_inst *inst; };

static inline bool mk_blocking_take_(struct mk_inst *giver, const void *fns, void *arg)
{
	struct mk_blocking_giver_ *g = (struct mk_blocking_giver_ *)arg;

	g->svc = (const struct mk_blocking_svc *)fns;
	g->inst = giver;
	return false;
}

/* The service of the account's own host type. svc is NULL if the account blocks nobody. */
static inline struct mk_blocking_giver_ mk_blocking_find_(struct mk_inst *i, const struct mk_jid *account)
{
	struct mk_blocking_giver_ g = { NULL, NULL };

	if (mk_jid_local(account).n != 0 && mk_domain_type(account) != NULL)
		mk_service_each(i, mk_jid_domain(account), "blocking", 1, mk_blocking_take_, &g);
	if (g.svc != NULL && !g.svc->has_lists(g.inst, account))
		g.svc = NULL;
	return g;
}

/* On workers and in jobs: false if mk_blocking_check would allow everybody, so that the caller
 * needs no job. i is the caller's own instance. */
static inline bool mk_blocking_needs_check(struct mk_inst *i, const struct mk_jid *account)
{
	return mk_blocking_find_(i, account).svc != NULL;
}

/*
 * In a job: whether the lists of account let `what` pass between it and other. 1, 0, -MK_EAGAIN
 * or -MK_EIO. i is the caller's own instance. account may be any address: one that is not an account of
 * this server, or whose host type does not run the service, allows everybody.
 */
static inline int mk_blocking_check(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account,
	const struct mk_jid *other, enum mk_blocking_what what)
{
	struct mk_blocking_giver_ g = mk_blocking_find_(i, account);
	struct mk_jid *bare;
	int r;

	if (g.svc == NULL)
		return 1;
	bare = mk_jid_to_bare(account);
	r = g.svc->check(g.inst, st, bare, other, what);
	mk_jid_unref(&bare);
	return r;
}

/* The same for n addresses, with one read of the lists. After an error, none is allowed.
 * Returns 0, or that error. */
static inline int mk_blocking_check_many(struct mk_inst *i, struct mk_store *st,
	const struct mk_jid *account, const struct mk_jid *const *others, uint32_t n,
	enum mk_blocking_what what, bool *allowed_out)
{
	struct mk_blocking_giver_ g = mk_blocking_find_(i, account);
	struct mk_jid *bare;
	int r = 0;

	if (g.svc != NULL) {
		bare = mk_jid_to_bare(account);
		r = g.svc->check_many(g.inst, st, bare, others, n, what, allowed_out);
		mk_jid_unref(&bare);
	}
	for (uint32_t k = 0; k < n && (g.svc == NULL || r < 0); k++)
		allowed_out[k] = g.svc == NULL;
	return r < 0 ? r : 0;
}

MK_END_DECLS
#endif
