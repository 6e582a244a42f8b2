/*
 * meerkat/svc/branding.h - a domain's name, logo, contact and legal links, for web pages
 */
#ifndef MK_SVC_BRANDING_H
#define MK_SVC_BRANDING_H

#include <meerkat/plugin.h>

MK_BEGIN_DECLS

/* Plain text, which a page has to escape. What is not set is NULL. The layout never changes. */
struct mk_branding {
	const char *name;
	const char *logo_url;          /* a path on this server                 */
	const char *contact;           /* whom users can ask for help           */
	const char *contact_url;       /* if the contact is an address          */
	const char *terms_url, *privacy_url;
};

/* The service "branding", version 1, of a global plugin. Call it through mk_branding_of. */
struct mk_branding_svc {
	uint32_t size;
	void (*get)(struct mk_inst *i, struct mk_arena *a, struct mk_str domain, struct mk_branding *out);
};

struct mk_branding_search_ { struct mk_arena *arena; struct mk_str domain; struct mk_branding found; };
static inline bool mk_branding_ask_(struct mk_inst *giver, const void *fns, void *arg)
{
	struct mk_branding_search_ *s = (struct mk_branding_search_ *)arg;

	((const struct mk_branding_svc *)fns)->get(giver, s->arena, s->domain, &s->found);
	return false;
}
/* The strings are in a. An empty or unknown domain gets the server's defaults. Workers and jobs. */
static inline struct mk_branding mk_branding_of(struct mk_arena *a, struct mk_str domain)
{
	struct mk_branding_search_ s = { a, domain, { NULL, NULL, NULL, NULL, NULL, NULL } };

	mk_service_each_stored(mk_strz(""), "branding", 1, mk_branding_ask_, &s);
	return s.found;
}

MK_END_DECLS
#endif
