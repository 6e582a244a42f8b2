/*
 * web-page/login-provider.h - the service by which a plugin puts its button on the pages' login forms
 */
#ifndef WEB_PAGE_LOGIN_PROVIDER_H
#define WEB_PAGE_LOGIN_PROVIDER_H

#include <meerkat/svc/http.h>

#define LOGIN_PROVIDER "login-provider"

struct login_provider_svc {
	uint32_t size;
	/* Returns JSON for lib/providers.js, in a: {"label": TEXT, "login": URL, "finish": URL}. Workers. */
	struct mk_str (*describe)(struct mk_inst *i, struct mk_arena *a, const struct mk_jid *domain);
};

/* Answers with that JSON for the visitor's domain, or with null. */
void login_provider_send(const struct mk_http *h, struct mk_http_req *r);

#endif
