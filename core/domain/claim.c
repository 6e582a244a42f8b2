/*
 * domain/claim.c - finds the plugin that claims an address
 *
 * Nothing is kept per domain: conference.example.org is looked up among the claims of the host type
 * of example.org, so that a service for 100,000 domains costs a row in one dispatch. Any thread.
 */
#include <stdio.h>
#include <meerkat/auth.h>
#include <meerkat/buf.h>
#include <meerkat/claim.h>
#include <meerkat/compatibility.h>
#include "base/assert.h"
#include "domain/claim.h"
#include "plugin/workaround.h"
#include "base/ban.h"

#define HOST_SUFFIX ".@HOST@"

size_t mk_claim_label(const char *host)
{
	size_t n = strlen(host), suffix = sizeof HOST_SUFFIX - 1;

	return n > suffix && strcmp(host + n - suffix, HOST_SUFFIX) == 0 ? n - suffix : 0;
}

int mk_claim_host_prepare(const char *host, char out[MK_CLAIM_HOST_MAX])
{
	struct mk_jid *j = NULL;
	size_t n = mk_claim_label(host);
	int r = -MK_EJID;

	if (n == 0 || mk_jid_parse((struct mk_str){ host, n }, &j) < 0)
		return r;
	if (mk_jid_local(j).n == 0 && mk_jid_is_bare(j)) {
		snprintf(out, MK_CLAIM_HOST_MAX, "%s%s", mk_jid_full(j), HOST_SUFFIX);
		r = 0;
	}
	mk_jid_unref(&j);
	return r;
}

bool mk_claim_host_ok(const char *host)
{
	char prepared[MK_CLAIM_HOST_MAX];

	return mk_claim_host_prepare(host, prepared) == 0;
}

struct mk_reg_claim *mk_claim_copy(const struct mk_claim *c, const char *host)
{
	const char *name = c->name;
	const char *type = c->host_type;
	size_t n = strlen(host) + 1, name_n = name != NULL ? strlen(name) + 1 : 0;
	size_t type_n = type != NULL ? strlen(type) + 1 : 0;
	struct mk_reg_claim *r = mk_alloc(sizeof *r + n + name_n + type_n);

	memcpy(&r->claim, c, c->size < sizeof r->claim ? c->size : sizeof r->claim);
	if (r->claim.stanza == NULL || (r->claim.load == NULL) != (r->claim.needs_load == NULL) ||
	    (r->claim.load == NULL) != (r->claim.loaded == NULL)) {
		mk_free(r);
		return NULL;
	}
	memcpy(r->host, host, n);
	r->claim.host = r->host;
	if (name != NULL)
		r->claim.name = memcpy(r->host + n, name, name_n);
	if (type != NULL)
		r->claim.host_type = memcpy(r->host + n + name_n, type, type_n);
	return r;
}

int mk_claim_add(struct mk_inst *i, const struct mk_claim *c)
{
	char host[MK_CLAIM_HOST_MAX];
	struct mk_reg_claim *r;

	if (!mk_inst_may_register(i))
		return -MK_EINVAL;
	if (c->host == NULL || mk_claim_host_prepare(c->host, host) < 0)
		return MK_REGISTRATION_INVALID(i, "host must have the form LABEL.@HOST@");
	if ((r = mk_claim_copy(c, host)) == NULL)
		return MK_REGISTRATION_INVALID(i,
			"size and stanza are required; needs_load, load and loaded go together");
	mk_list_push(&i->claims, &r->node);
	mk_known_services_add(mk_strz(host));
	return 0;
}

int mk_claim_address(const char *host, struct mk_str domain, struct mk_jid **out)
{
	char name[1024];
	int n = snprintf(name, sizeof name, "%.*s.%.*s", (int)mk_claim_label(host), host,
		(int)(domain.n < sizeof name ? domain.n : sizeof name), domain.p);

	if (n < 0 || (size_t)n >= sizeof name)
		return -MK_EJID;
	return mk_jid_parse((struct mk_str){ name, (size_t)n }, out);
}

/* Iterates over the parent domains of name, longest first. next is NULL for the first. */
static struct mk_str parent_after(struct mk_str name, const char *next)
{
	const char *end = name.p + name.n, *from = next != NULL ? next : name.p;
	const char *dot = memchr(from, '.', (size_t)(end - from));

	if (dot == NULL)
		return MK_STR_NONE;
	return (struct mk_str){ dot + 1, (size_t)(end - dot - 1) };
}

/* Looks among the claims below each parent domain. *is_below is set if j has such a parent here. */
static enum mk_claimed below_a_domain(const struct mk_jid *j, struct mk_claim_at *out, bool *is_below)
{
	struct mk_str name = mk_jid_domain(j), parent = parent_after(name, NULL);

	for (; parent.n != 0; parent = parent_after(name, parent.p)) {
		struct mk_domain *d = mk_domain_find_any(parent.p, parent.n);
		if (d == NULL)
			continue;
		*is_below = true;
		const struct mk_dispatch *x = mk_dispatch(d->type);
		size_t label = (size_t)(parent.p - name.p - 1);
		for (uint32_t k = 0; k < x->claim_count; k++) {
			const struct mk_claim_entry *c = &x->claims[k];
			if (mk_claim_label(c->r->claim.host) == label &&
			    memcmp(c->r->claim.host, name.p, label) == 0) {
				*out = (struct mk_claim_at){ .claim = c, .dispatch = x, .domain = d };
				return atomic_load(&d->enabled) ? MK_CLAIMED : MK_CLAIMED_OFF;
			}
		}
		enum mk_claimed r = mk_claim_below((struct mk_str){ name.p, label }, d, out);
		if (r != MK_CLAIMED_NOT)
			return r;
	}
	return MK_CLAIMED_NOT;
}

bool mk_claim_find(const struct mk_jid *j, struct mk_claim_at *out)
{
	uint32_t grew = atomic_load_explicit(&mk_domains_grew, memory_order_acquire);
	struct mk_str name = mk_jid_domain(j);
	bool is_below = false;
	enum mk_claimed r;

	if (mk_domain_is_far(name.p, name.n))
		return mk_claim_elsewhere(out);
	r = mk_claim_named(j, out);
	if (r == MK_CLAIMED_NOT)
		r = below_a_domain(j, out, &is_below);
	if (r != MK_CLAIMED_NOT)
		return r == MK_CLAIMED;
	/* A domain that is disabled here is nowhere else. Nor is one that is reserved. */
	if (mk_domain_find_any(name.p, name.n) != NULL || mk_claim_is_reserved(j))
		return false;
	if (!is_below)
		mk_domain_found_far(name.p, name.n, grew);
	return mk_claim_elsewhere(out);
}

bool mk_claim_may_return(const struct mk_jid *j)
{
	const struct mk_str name = mk_jid_domain(j);

	return !mk_claim_is_here(j) && (mk_domain_find_any(name.p, name.n) != NULL ||
	       (mk_claim_parent(j) != NULL && mk_known_services_have(name)) || mk_claim_is_reserved(j) ||
	       mk_claim_elsewhere_has_ended());
}

bool mk_claim_any(const struct mk_jid *j, struct mk_claim_at *out)
{
	struct mk_domain *d = mk_domain_of(j);

	return d != NULL ? mk_claim_find_user(j, d, out) : mk_claim_find(j, out);
}

bool mk_claim_is_of(const struct mk_inst *i, const struct mk_jid *j)
{
	struct mk_claim_at at;

	return mk_claim_any(j, &at) && at.claim->inst == i;
}

bool mk_claim_is_here(const struct mk_jid *j)
{
	struct mk_claim_at at;

	return mk_domain_of(j) != NULL || (mk_claim_find(j, &at) && !at.is_elsewhere) ||
	       mk_claim_far_find(j) != MK_CLAIMED_NOWHERE;
}

bool mk_claim_writes_to_accounts(const struct mk_jid *from)
{
	struct mk_claim_at at;

	return mk_domain_of(from) == NULL && mk_claim_find(from, &at) &&
	       at.claim->r->claim.writes_to_accounts;
}

bool mk_room_writes_to_account(const struct mk_jid *from, const struct mk_jid *to)
{
	return mk_claim_writes_to_accounts(from) ||
	       (mk_jid_is_bare(to) && mk_jid_local(from).n != 0 &&
	        mk_domain_workaround_at(to, MK_WA_REMOTE_LIGHT_ROOMS) && !mk_claim_is_here(from));
}

struct mk_domain *mk_claim_parent(const struct mk_jid *j)
{
	struct mk_str name = mk_jid_domain(j), parent = parent_after(name, NULL);
	struct mk_domain *d = NULL;

	for (; d == NULL && parent.n != 0; parent = parent_after(name, parent.p))
		d = mk_domain_find_any(parent.p, parent.n);
	return d;
}

const struct mk_dispatch *mk_dispatch_of_address(const struct mk_jid *j)
{
	struct mk_str name = mk_jid_domain(j);
	const struct mk_domain *d = mk_domain_find_any(name.p, name.n);

	if (d == NULL)
		d = mk_claim_parent(j);
	return d != NULL ? mk_dispatch(d->type) : mk_dispatch_global();
}

/* The enabled domain of an address that is claimed on another node, or NULL. */
static struct mk_domain *far_domain(const struct mk_jid *j)
{
	struct mk_domain *d;

	if (mk_claim_far_find(j) == MK_CLAIMED_NOWHERE)
		return NULL;
	d = mk_domain_of(j);
	if (d == NULL)
		d = mk_claim_parent(j);
	return d != NULL && atomic_load(&d->enabled) ? d : NULL;
}

struct mk_str mk_claim_domain(const struct mk_jid *j)
{
	struct mk_claim_at at;
	struct mk_domain *d = mk_claim_any(j, &at) ? at.domain : NULL;

	if (d == NULL && (d = far_domain(j)) == NULL)
		return MK_STR_NONE;
	/* Return the matching suffix of j's own name. */
	struct mk_str name = mk_jid_domain(j);
	size_t n = d->jid->full_n;
	return (struct mk_str){ name.p + name.n - n, n };
}

struct mk_jid *mk_claim_entity(const struct mk_jid *service, struct mk_str name)
{
	struct mk_str host = mk_jid_domain(service);
	struct mk_jid *j = NULL;
	uint8_t hash[32];
	char text[40 + 1 + 1024], *p = text;

	/* 160 bits: nobody finds two names with one entity. */
	mk_hash_digest(MK_SHA256, name.p, name.n, hash);
	p += mk_hex_encode(p, hash, 20);
	*p++ = '@';
	mk_assert(host.n < 1024);
	memcpy(p, host.p, host.n);
	mk_assert(mk_jid_parse((struct mk_str){ text, 41 + host.n }, &j) == 0);
	return j;
}
