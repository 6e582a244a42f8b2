/*
 * web-page/login-provider.c - tells a page whether its domain has an identity provider. Runs on workers.
 */
#include "login-provider.h"

struct search {
	struct mk_arena *arena;
	struct mk_jid *domain;
	struct mk_str json;
};

static bool describe(struct mk_inst *giver, const void *fns, void *arg)
{
	const struct login_provider_svc *provider = fns;
	struct search *x = arg;

	x->json = provider->describe(giver, x->arena, x->domain);
	return false;
}

void login_provider_send(const struct mk_http *h, struct mk_http_req *r)
{
	struct search x = { .arena = h->arena(r), .json = MK_STR("null") };

	x.domain = h->domain(r);
	if (x.domain != NULL)
		mk_service_each(NULL, mk_jid_domain(x.domain), LOGIN_PROVIDER, 1, describe, &x);
	mk_jid_unref(&x.domain);
	h->set(r, "Content-Type", "application/json");
	h->set(r, "Cache-Control", "no-store");
	h->write(r, x.json);
	h->answer(r);
}
