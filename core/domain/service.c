/*
 * domain/service.c - what plugins ask about the domain of an address
 */
#include <meerkat/compatibility.h>
#include <meerkat/domains.h>
#include <meerkat/retention.h>
#include <stdio.h>

#include "domain/claim.h"
#include "plugin/inst.h"

#include "plugin/services.h"
#include "plugin/workaround.h"
#include "store/cursor.h"
#include "store/inner.h"
#include "jid/prep.h"
#include "conf/fill.h"
#include "base/ban.h"

const char *mk_domain_type(const struct mk_jid *j)
{
	const struct mk_domain *d = mk_domain_of(j);

	return d != NULL ? d->type->name : NULL;
}

bool mk_domain_workaround_at(const struct mk_jid *j, size_t index)
{
	const struct mk_domain *d = mk_domain_of(j);

	return d != NULL && mk_type_workaround(d->type, index);
}

struct services { const char *domain; void (*fn)(void *arg, const char *host); void *arg; };

static void report_service(void *arg, struct mk_str label)
{
	const struct services *s = arg;
	char host[2 * MK_CLAIM_HOST_MAX];

	snprintf(host, sizeof host, "%.*s.%s", (int)label.n, label.p, s->domain);
	s->fn(s->arg, host);
}

void mk_domain_services_each(const struct mk_jid *domain, void (*fn)(void *arg, const char *host), void *arg)
{
	const struct mk_domain *d = mk_domain_of(domain);
	struct services s = { mk_jid_full(domain), fn, arg };
	const struct mk_dispatch *x;

	if (d == NULL)
		return;
	x = mk_dispatch(d->type);
	for (uint32_t k = 0; k < x->claim_count; k++) {
		const char *host = x->claims[k].r->claim.host;

		report_service(&s, (struct mk_str){ host, mk_claim_label(host) });
	}
	mk_claims_reserved_below(d, report_service, &s);
}

static bool is_of_type(void *type, struct mk_str domain)
{
	const struct mk_domain *d = mk_domain_find(domain.p, domain.n);

	return d != NULL && d->type == type;
}

_Atomic bool mk_domains_need_check;

bool mk_domain_keeps_all(struct mk_str domain)
{
	const struct mk_domain *d = mk_domains_need_check ? mk_domain_find_any(domain.p, domain.n) : NULL;

	return d != NULL && (d->checked_type != d->type || d->is_paused);
}

static bool may_delete_content(void *type, struct mk_str domain)
{
	return is_of_type(type, domain) && !mk_domain_keeps_all(domain);
}

enum mk_store_status mk_expire_older(struct mk_inst *i, struct mk_store *st, const struct mk_table *t,
	int64_t age_ms)
{
	struct mk_expiry e = { .size = sizeof e, .wanted = is_of_type, .arg = i->type, .more = true,
		.before = mk_retention_uid(age_ms) };
	enum mk_store_status s = MK_STORE_OK;
	struct mk_arena *key = NULL;

	if (mk_conf_next_deleting(i->module->plugin->conf, NULL) != NULL)
		e.wanted = may_delete_content;
	while (s == MK_STORE_OK && e.more) {
		MK_SCRATCH(st);
		struct mk_arena *last = key;

		if ((s = mk_is_cancelled() ? MK_STORE_RETRY : mk_expire(st, t, &e)) != MK_STORE_OK)
			break;
		key = mk_arena_new();
		e.after = mk_values_copy(key, e.after, mk_table_find(t)->parts);
		mk_arena_free(&last);
	}
	mk_arena_free(&key);
	return s;
}

/* The name may come from an HTTP request, in its xn-- form. */
static const struct mk_domain *domain_in_any_spelling(struct mk_str name)
{
	const struct mk_domain *d = mk_domain_find(name.p, name.n);
	char normal[MK_JID_PART_MAX];
	int n = d == NULL ? mk_prep_domain(name, normal) : 0;

	return n > 0 ? mk_domain_find(normal, (size_t)n) : d;
}

void mk_service_each(struct mk_inst *, struct mk_str domain, const char *name,
	unsigned version, bool (*fn)(struct mk_inst *giver, const void *fns, void *arg), void *arg)
{
	const struct mk_domain *dom = domain.n != 0 ? domain_in_any_spelling(domain) : NULL;
	const struct mk_dispatch *d = mk_dispatch(dom != NULL ? dom->type : mk_global_type);

	MK_EACH_SERVICE(k, d, name, version)
		if (!fn(d->services[k].inst, d->services[k].r->fns, arg))
			return;
}

void mk_service_each_stored(struct mk_str domain, const char *name, unsigned version,
	bool (*fn)(struct mk_inst *giver, const void *fns, void *arg), void *arg)
{
	const struct mk_domain *dom = mk_domain_find_any(domain.p, domain.n);

	mk_service_each_of_type(dom != NULL ? dom->type : mk_global_type, name, version, fn, arg);
}

void mk_service_each_of_type(const struct mk_host_type *t, const char *name, unsigned version,
	bool (*fn)(struct mk_inst *giver, const void *fns, void *arg), void *arg)
{
	const struct mk_dispatch *d = mk_dispatch(t);

	MK_EACH_SERVICE(k, d, name, version) {
		struct mk_inst *giver = d->services[k].inst;

		if (!mk_inst_enter(giver))
			continue;
		const bool goes_on = fn(giver, d->services[k].r->fns, arg);

		mk_inst_leave(giver);
		if (!goes_on)
			return;
	}
}
