/*
 * web-page/login-provider.c - tells a page whether its domain has an identity provider. Runs on workers.
 */
#include "../first-giver/first_giver.h"
#include "login-provider.h"

void login_provider_send(const struct mk_http *h, struct mk_http_req *r)
{
	struct mk_jid *domain = h->domain(r);
	struct mk_inst *giver;
	const struct login_provider_svc *provider = domain != NULL
		? service_at(mk_jid_domain(domain), LOGIN_PROVIDER, &giver)
		: NULL;
	struct mk_str json = provider != NULL ? provider->describe(giver, h->arena(r), domain)
					      : MK_STR("null");

	mk_jid_unref(&domain);
	h->set(r, "Content-Type", "application/json");
	h->set(r, "Cache-Control", "no-store");
	h->write(r, json);
	h->answer(r);
}
