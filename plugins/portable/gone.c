/*
 * portable/gone.c - addresses that an earlier import had, and that the source no longer has
 *
 * closing.c decides what becomes of accounts and rooms.
 * An outside user or a service is in a document only as long as it has data, so it loses what it had. Eight
 * bytes are kept for each address of the document. On the thread that reads it.
 */
#include "import.h"

#include <meerkat/activity.h>
#include <meerkat/hash.h>
#include <stdlib.h>

#include "../lib/text/order.h"

static uint64_t addition_hash(const struct mk_jid *user) { return ~mk_hash_str(mk_jid_bare(user)); }

static void add_hash(struct seen *s, uint64_t hash)
{
	mk_buf_add(&s->hashes, &hash, sizeof hash);
}

void gone_note(struct seen *s, const struct account *a)
{
	const uint64_t host = mk_hash_str(mk_jid_domain(a->user));

	add_hash(s, import_is_addition(a) ? addition_hash(a->user) : mk_hash_str(mk_jid_bare(a->user)));
	if (!import_is_addition(a) && s->last_host != host)
		add_hash(s, s->last_host = host);
	domains_add(&s->domains, a->domain);
}

static bool has_hash(const struct seen *s, uint64_t hash)
{
	return s->hashes.n != 0 &&
		bsearch(&hash, s->hashes.p, s->hashes.n / sizeof hash, sizeof hash, order_uint64) != NULL;
}

static bool has(const struct seen *s, struct mk_str text) { return has_hash(s, mk_hash_str(text)); }

/* Where the source lists accounts, the converter leaves out the data of all other users. */
static int visit_addition(const struct mk_jid *user, void *arg)
{
	struct importing *x = arg;
	struct mk_jid *service = NULL;
	int r = 0;

	if (mk_jid_parse(mk_jid_local(user), &service) == 0 &&
	    mk_str_eq(mk_claim_domain(service), mk_jid_domain(x->domain)))
		r = has_hash(&x->seen, addition_hash(service)) ? 0 : import_absent(x, service, x->domain);
	else if (mk_claim_domain(user).n == 0 && !has(&x->seen, mk_jid_domain(user)))
		r = has_hash(&x->seen, addition_hash(user)) ? 0 : import_absent(x, user, x->domain);
	mk_jid_unref(&service);
	return r;
}

static int compare_absent(struct importing *x, struct mk_jid *domain)
{
	const bool is_disabled = tenant_of(&x->disabled, domain) != NULL;
	int r = 0;

	if (!x->has_named_source || x->unread != NULL ||
	    (x->c->only != NULL && !mk_jid_eq(x->c->only, domain)))
		return 0;
	if (is_disabled && (r = tenant_enable(x, domain, true)) < 0)
		return r;
	x->domain = domain;
	r = baseline_each_addition(x->st, domain, &x->source, visit_addition, x);
	x->domain = NULL;
	const int settled = x->n != 0 ? import_settle(x) : 0;
	const int closed = is_disabled ? tenant_enable(x, domain, false) : 0;

	return r < 0 ? r : settled < 0 ? settled : closed;
}

/* The imported accounts and rooms of a domain, by is_room. */
struct roll {
	struct importing *x;
	const struct mk_jid *domain;
	struct mk_buf gone[2];         /* to be closed: addresses, each with a 0 behind it */
	uint64_t gone_n[2];
	uint64_t n[2];
};

static int note_gone(struct roll *c, const struct mk_jid *user, bool is_room)
{
	struct importing *x = c->x;
	int r = 0;

	if (source_has_lost(x, is_room ? "rooms" : "accounts"))
		return 0;
	if (is_room) {
		r = parts_find_room(x->st, c->domain, user);
	} else {
		enum mk_auth_answer answer = mk_account_exists(x->st, user);
		r = answer == MK_AUTH_LATER ? -MK_EAGAIN : answer != MK_AUTH_UNKNOWN;
	}
	c->n[is_room] += r > 0;
	c->gone_n[is_room] += r > 0;
	if (r > 0 && x->c->differs != NULL)
		compare_report(x, user, is_room ? "rooms" : "accounts", NULL, "only here");
	else if (r > 0 && (x->c->closes_gone || !is_room))
		mk_buf_add(&c->gone[is_room], mk_jid_full(user), strlen(mk_jid_full(user)) + 1);
	else if (r > 0)
		tally_add(&x->tally, is_room ? "rooms" : "accounts", IMPORT_GONE, 1, user);
	return r == -MK_EAGAIN || r == -MK_EIO ? r : 0;
}

/* A service whose last room is gone is not in the document, nor a tenant whose last account is. */
static int visit(const struct mk_jid *user, void *roll)
{
	struct roll *c = roll;
	const bool is_room = mk_claim_domain(user).n != 0;
	int r = has(&c->x->seen, mk_jid_domain(user));

	if (has(&c->x->seen, mk_jid_bare(user))) {
		c->n[is_room]++;
		return 0;
	}
	if (r == 0 && (is_room || domains_get(&c->x->tenants, mk_jid_domain(c->domain)) != NULL))
		r = closing_is_own(c->x, c->domain, user);
	return r > 0 ? note_gone(c, user, is_room) : r;
}

/* only: the one address to look at, or NULL. */
static int report_domain(struct importing *x, const struct mk_jid *domain, const struct mk_jid *only)
{
	struct roll c = { .x = x, .domain = domain };
	int r = only != NULL ? note_gone(&c, only, mk_claim_domain(only).n != 0)
		: baseline_each(x->st, domain, visit, &c);

	for (int k = 0; k < 2; k++) {
		for (size_t at = 0; r == 0 && at < c.gone[k].n; at += strlen(c.gone[k].p + at) + 1)
			r = closing_address(x, domain, c.gone[k].p + at, c.gone_n[k], c.n[k]);
		mk_buf_free(&c.gone[k]);
	}
	return r;
}

static int report_address(struct importing *x, const struct mk_jid *address)
{
	struct mk_jid *domain = import_claim_domain(address);
	int r = domain != NULL ? 0 : mk_jid_parse(mk_jid_domain(address), &domain);

	if (r == 0)
		r = report_domain(x, domain, address);
	mk_jid_unref(&domain);
	return r;
}

#define EMPTIED "they are empty at the source, but have been used here"

/* The source lists these domains, so it has lost all that they had. That is also how a moved tenant looks. */
static int add_empty_tenants(struct importing *x)
{
	int r = 0;

	for (size_t k = 0; r >= 0 && k < x->tenants.n; k++) {
		const struct mk_jid *domain = x->tenants.v[k];

		if (mk_domain_type(domain) == NULL ||
			domains_get(&x->seen.domains, mk_jid_domain(domain)) != NULL)
			continue;
		if ((r = mk_account_was_used(x->st, domain)) == 0)
			domains_add(&x->seen.domains, domain);
		tally_add(&x->tally, "domains",
			x->c->sync ? "left as they are: " EMPTIED : "not compared: " EMPTIED, r > 0, domain);
		mk_store_job_end(x->st);
	}
	return r < 0 ? r : 0;
}

int gone_report(struct importing *x)
{
	const bool is_of_one = x->c->only != NULL && mk_jid_local(x->c->only).n != 0;
	struct seen *s = &x->seen;
	int r = 0;

	if (is_of_one && x->begun == 0 && x->c->closes_gone)
		r = report_address(x, x->c->only);
	if (r == 0 && !is_of_one && (x->c->sync || x->c->differs != NULL))
		r = add_empty_tenants(x);
	if (s->hashes.n != 0)
		qsort(s->hashes.p, s->hashes.n / sizeof(uint64_t), sizeof(uint64_t), order_uint64);
	for (size_t k = 0; r == 0 && !is_of_one && k < s->domains.n; k++)
		if ((r = compare_absent(x, s->domains.v[k])) == 0)
			r = report_domain(x, s->domains.v[k], NULL);
	if (r < 0 && x->error->n == 0)
		explain(x->error, "storage does not answer");
	return r;
}

void gone_fini(struct seen *s)
{
	mk_buf_free(&s->hashes);
	domains_free(&s->domains);
}
