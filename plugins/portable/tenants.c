/*
 * portable/tenants.c - imports dynamic domains, and the passwords of their administrators
 *
 * A document has <domain jid='...' type='...' disabled='true'/> before its hosts, with the keys of the
 * password as children. As with suspensions, no import leaves a disabled domain enabled, and none disables a
 * domain again that was enabled here; the domain's baseline tells that. On the reading thread.
 */
#include "import.h"

#include <meerkat/document.h>
#include <meerkat/domains.h>

struct change {
	struct mk_store *st;
	struct mk_domain_info to;
	int result;
};

static bool tell_watcher(struct mk_inst *i, const void *fns, void *change)
{
	struct change *c = change;

	c->result = ((const struct mk_domain_watch_svc *)fns)->changed(i, c->st, &c->to, 1);
	return c->result == 0;
}

/* Returns NULL, or the reason of a failure. */
static const char *apply(struct importing *x, const struct mk_jid *domain, const char *type, bool is_enabled)
{
	struct change c = { x->st,
		{ mk_jid_full(domain), type, is_enabled ? MK_DOMAIN_ENABLED : MK_DOMAIN_DISABLED }, 0 };
	const char *why = NULL;

	if (mk_domains_apply(x->st, &c.to, &why) < 0)
		return why;
	if (is_enabled && mk_domain_type(domain) != NULL)
		c.to.type = mk_domain_type(domain);
	mk_service_each(x->c->inst, MK_STR_NONE, MK_DOMAIN_WATCH, 1, tell_watcher, &c);
	return c.result < 0 ? mk_strerror(-c.result) : NULL;
}

static struct baseline_key key_of(const struct mk_jid *domain)
{
	return (struct baseline_key){ domain, domain, true };
}

/* In such an order that the repetition of an interrupted import disables the domain. */
int tenant_enable(struct importing *x, const struct mk_jid *domain, bool is_enabled)
{
	const struct baseline now = { .is_suspended = !is_enabled };
	const char *type = mk_domain_type(domain), *why = NULL;

	if (!is_enabled && type != NULL)
		why = apply(x, domain, type, false);
	if (why == NULL && baseline_write(x->st, key_of(domain), &now) < 0)
		why = "storage does not answer";
	if (why == NULL && is_enabled)
		why = apply(x, domain, "", true);
	if (why != NULL)
		explain(x->error, "%s may be enabled until the import is repeated: %s", mk_jid_full(domain),
			why);
	return why != NULL ? -MK_EIO : 0;
}

const struct mk_jid *tenant_of(const struct domains *l, const struct mk_jid *host)
{
	if (host == NULL || mk_domain_type(host) != NULL)
		return NULL;
	const struct mk_jid *found = domains_get(l, mk_jid_domain(host));
	const char *dot = strchr(mk_jid_full(host), '.');

	return found != NULL || dot == NULL ? found : domains_get(l, mk_strz(dot + 1));
}

struct password {
	struct importing *x;
	const struct mk_jid *domain;
	struct mk_elem *e;
	int result;
};

static bool store_password(struct mk_inst *i, const struct mk_portable_svc *s, void *password)
{
	struct password *w = password;
	struct mk_portable p = HANDLE(.user = w->domain, .is_trial = w->x->c->is_trial);
	uint32_t cut;

	if (s->read == NULL || !import_takes(s, w->e, &cut))
		return true;
	w->result = s->read(i, w->x->st, w->domain, w->e, &p);
	if (w->x->c->differs == NULL)
		parts_count(&p, s->what, &w->x->tally);
	else if (p.took + p.lefts != 0)
		compare_report(w->x, w->domain, s->what, NULL, "different");
	return false;
}

static int read_password(struct importing *x, struct mk_arena *a, const struct mk_jid *domain,
	const struct mk_elem *e)
{
	struct password w = { x, domain, mk_elem_new(a, "password", MK_NS_PORTABLE_DOMAIN), -MK_ENOENT };
	uint8_t *keys = mk_arena_alloc(a, MK_SCRAM_KEYS_MAX);
	size_t n = 0;

	for (const struct mk_elem *c = mk_elem_first(e); c != NULL; c = mk_elem_next(c))
		if (credentials_read(c, keys, &n) != NULL)
			tally_add(&x->tally, "passwords of domains", "left out: they can't be read", 1,
				domain);
	char *text = mk_arena_alloc(a, 2 * n + 4);

	mk_elem_text_add(w.e, (struct mk_str){ text, mk_base64_encode(text, keys, n) });
	parts_each(domain, store_password, &w);
	if (w.result != -MK_ENOENT)
		return w.result;
	tally_add(&x->tally, "passwords of domains",
		"left out: enable the plugin admin for their domain, and import again", n != 0, domain);
	return 0;
}

static int disable(struct importing *x, const struct mk_jid *domain)
{
	struct baseline base = { 0 };
	int r = baseline_read(x->st, key_of(domain), &base);
	const bool was_disabled = base.is_suspended;

	baseline_fini(&base);
	if (r < 0)
		return r;
	if (mk_domain_type(domain) != NULL && x->c->differs != NULL) {
		compare_report(x, domain, "domains", "disabled", "different");
	} else if (mk_domain_type(domain) != NULL && was_disabled) {
		tally_add(&x->tally, "domains", "left as they are: they were enabled here", 1, domain);
	} else {
		tally_add(&x->tally, "domains", x->c->is_trial ? "would be disabled" : "disabled",
			mk_domain_type(domain) != NULL, domain);
		domains_add(&x->disabled, domain);
		return x->c->is_trial ? 0 : tenant_enable(x, domain, false);
	}
	return 0;
}

/* Whether the configuration does not name it. Others can't be disabled. */
static bool is_dynamic(const struct mk_jid *domain)
{
	struct mk_arena *a = mk_arena_new();
	struct mk_domain_info *all;
	bool is = false;

	for (uint32_t n = mk_domains_list(a, &all); n > 0 && !is; n--)
		is = mk_streq(all[n - 1].name, mk_jid_full(domain));
	mk_arena_free(&a);
	return is;
}

int tenant_read_disabled(struct importing *x, const struct mk_jid *domain)
{
	if (x->c->senders || domains_get(&x->disabled, mk_jid_domain(domain)) != NULL ||
		(x->c->only != NULL && !mk_str_eq(mk_jid_domain(x->c->only), mk_jid_domain(domain))))
		return 0;
	if (!is_dynamic(domain)) {
		tally_add(&x->tally, "domains", "left enabled: they were disabled, but are static here",
			mk_domain_type(domain) != NULL, domain);
		return 0;
	}
	const int r = disable(x, domain);

	if (r < 0 && x->error->n == 0)
		explain(x->error, "storage does not answer");
	return r;
}

/* Whether the domain exists afterwards. */
static bool add(struct importing *x, struct mk_arena *a, const struct mk_jid *domain, const char *type)
{
	const char *why = "the source has only their passwords";

	if (x->c->differs != NULL) {
		compare_report(x, domain, "domains", NULL, "missing");
		return false;
	}
	if (type != NULL && x->c->is_trial) {
		tally_add(&x->tally, "domains", "would be stored", 1, NULL);
		domains_add(&x->planned, domain);
		return false;
	}
	if (type != NULL)
		why = apply(x, domain, type, true);
	tally_add(&x->tally, "domains", why == NULL ? "stored" : mk_arena_printf(a, "left out: %s", why), 1,
		domain);
	return why == NULL;
}

static int import_domain(struct importing *x, struct mk_arena *a, const struct mk_jid *domain,
	const struct mk_elem *e)
{
	int r;

	if (mk_domain_type(domain) == NULL && !mk_domain_is_disabled(domain) &&
	    !add(x, a, domain, mk_elem_attr(e, "type")))
		return 0;
	if ((r = closing_read_domain(x, domain)) > 0) {
		domains_add(&x->skipped, domain);
		return 0;
	}
	holder_read_domain(x, domain, e);
	if (r == 0)
		r = read_password(x, a, domain, e);
	if (r == 0 && mk_streq(mk_elem_attr(e, "disabled"), "true"))
		r = disable(x, domain);
	if (r < 0 && x->error->n == 0)
		explain(x->error, "storage does not answer");
	return r;
}

int tenant_read(struct importing *x)
{
	struct mk_arena *a = mk_arena_new();
	struct mk_jid *domain = NULL;
	struct mk_elem *e;
	int r = mk_document_read(x->doc, a, &e);

	if (r == 0 && mk_jid_make(MK_STR_NONE, mk_strz(mk_elem_attr(e, "jid")), MK_STR_NONE, &domain) < 0)
		tally_add(&x->tally, "domains", "left out: their names can't be those of addresses", 1, NULL);
	else if (r == 0 &&
		(x->c->only == NULL || mk_str_eq(mk_jid_domain(x->c->only), mk_jid_domain(domain))))
		r = import_domain(x, a, domain, e);
	else if (r == 0 && mk_domain_is_disabled(domain))
		domains_add(&x->skipped, domain);
	mk_store_job_end(x->st);
	mk_jid_unref(&domain);
	mk_arena_wipe(a);
	mk_arena_free(&a);
	return r;
}
