/*
 * web-page/branding.c - branding.json, which lib/branding.js shows. Runs on workers.
 */
#include "web-page.h"

#include <meerkat/svc/branding.h>

#include "../json-members/json_members.h"

/* The domain in the query, or else that of the host name. A reference, or NULL. */
static struct mk_jid *domain_of(const struct mk_http *h, struct mk_http_req *r)
{
	const char *named = h->param(r, "domain");
	struct mk_jid *j;

	if (named != NULL && mk_jid_parsez(named, &j) == 0)
		return j;
	return h->domain(r);
}

void web_page_send_branding(const struct mk_http *h, struct mk_http_req *r)
{
	struct mk_jid *j = domain_of(h, r);
	const struct mk_branding b = mk_branding_of(h->arena(r), j != NULL ? mk_jid_domain(j) : MK_STR(""));
	struct mk_json *o = mk_json_object();

	json_put_optional(o, "name", b.name);
	json_put_optional(o, "logo", b.logo_url);
	json_put_optional(o, "contact", b.contact);
	json_put_optional(o, "contact_url", b.contact_url);
	json_put_optional(o, "terms", b.terms_url);
	json_put_optional(o, "privacy", b.privacy_url);
	h->set(r, "Content-Type", "application/json");
	h->set(r, "Cache-Control", "no-cache");
	h->write(r, json_finish(h->arena(r), &o));
	mk_jid_unref(&j);
	h->answer(r);
}
