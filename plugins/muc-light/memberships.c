/*
 * muc-light/memberships.c - a user's rooms and their members, for other plugins. In jobs
 */
#include "light.h"

#include <meerkat/svc/memberships.h>

static int rooms(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, struct mk_str **out,
	uint32_t *n_out)
{
	const struct light_conf *c = mk_inst_conf(i);
	struct mk_jid *service = NULL;
	int err = mk_claim_address(c->host, mk_jid_domain(user), &service);

	if (err == 0)
		err = rooms_of(st, service, user, out, n_out);
	mk_jid_unref(&service);
	return err;
}

static int members(struct mk_inst *, struct mk_store *st, const struct mk_jid *user,
	const struct mk_str *names, uint32_t n, uint32_t max_members,
	void (*fn)(void *arg, struct mk_str member), void *arg)
{
	return occupants_each(st, mk_jid_domain(user), names, n, max_members, fn, arg);
}

int memberships_start(struct mk_inst *i)
{
	static const struct mk_memberships_svc svc = { sizeof svc, rooms, members };

	return mk_service_offer(i, MK_MEMBERSHIPS, 1, &svc);
}
