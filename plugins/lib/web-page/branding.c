/*
 * web-page/branding.c - branding.json, which lib/branding.js shows. Runs on workers.
 */
#include "web-page.h"

#include <meerkat/svc/branding.h>

static void put_text(struct mk_json *o, const char *key, const char *text)
{
	if (text != NULL)
		mk_json_put(o, key, mk_json_new_text(mk_strz(text)));
}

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

	put_text(o, "name", b.name);
	put_text(o, "logo", b.logo_url);
	put_text(o, "contact", b.contact);
	put_text(o, "contact_url", b.contact_url);
	put_text(o, "terms", b.terms_url);
	put_text(o, "privacy", b.privacy_url);
	h->set(r, "Content-Type", "application/json");
	h->set(r, "Cache-Control", "no-cache");
	h->write(r, mk_json_write(h->arena(r), o));
	mk_json_free(&o);
	mk_jid_unref(&j);
	h->answer(r);
}
