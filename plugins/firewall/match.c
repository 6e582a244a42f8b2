/*
 * firewall/match.c - whether a rule matches a stanza
 *
 * Nothing here backtracks: the time for one address or phrase is linear in the size of what it is compared
 * with. patterns.c bounds the regular expressions.
 */
#include "rules.h"

static bool has_suffix(struct mk_str s, struct mk_str suffix)
{
	return s.n >= suffix.n && memcmp(s.p + s.n - suffix.n, suffix.p, suffix.n) == 0;
}

static bool wildcard_matches(const char *pattern, struct mk_str s)
{
	const char *star;

	if (pattern == NULL || s.n == 0)
		return pattern == NULL;
	if (strchr(pattern, '*') == NULL)
		return mk_str_eqz(s, pattern);
	for (bool is_first = true; (star = strchr(pattern, '*')) != NULL; is_first = false) {
		size_t n = (size_t)(star - pattern);
		const char *at = memmem(s.p, is_first && n < s.n ? n : s.n, pattern, n);

		if (at == NULL)
			return false;
		s = (struct mk_str){ at + n, s.n - (size_t)(at + n - s.p) };
		pattern = star + 1;
	}
	return has_suffix(s, mk_strz(pattern));
}

static bool domain_matches(const struct address_pattern *p, const struct mk_jid *j)
{
	struct mk_str domain = mk_jid_domain(j);

	switch (p->scope) {
	case DOMAIN_EXACT:
		return mk_str_eq(domain, p->domain);
	case DOMAIN_BELOW:
		return domain.n > p->domain.n && has_suffix(domain, p->domain) &&
			domain.p[domain.n - p->domain.n - 1] == '.';
	case DOMAIN_ANY:
		return true;
	default:
		return mk_claim_is_here(j) == (p->scope == DOMAIN_LOCAL);
	}
}

static bool address_matches(const struct addresses *list, const struct mk_jid *j)
{
	for (uint32_t k = 0; k < list->n; k++)
		if (domain_matches(&list->v[k], j) && wildcard_matches(list->v[k].local, mk_jid_local(j)) &&
		    wildcard_matches(list->v[k].resource, mk_jid_resource(j)))
			return true;
	return list->n == 0;
}

bool is_component(struct mk_inst *i, const struct mk_jid *j)
{
	struct mk_inst *component;

	return mk_service_get(i, "components", 1, &component) != NULL && mk_claim_is_of(component, j);
}

static enum domain_kind domain_kind_of(struct mk_inst *i, const struct mk_jid *j)
{
	return mk_domain_type(j) != NULL ? OWN_DOMAIN : !mk_claim_is_here(j) ? OTHER_DOMAIN
		: is_component(i, j) ? COMPONENT : SERVICE;
}

/* A service has the host type of its domain. */
static bool host_type_matches(const struct mk_conf_list *list, struct mk_inst *i, const struct mk_jid *j)
{
	struct mk_jid *domain = NULL;
	const char *type;

	if (list->n == 0)
		return true;
	if (domain_kind_of(i, j) == SERVICE && mk_jid_parse(mk_claim_domain(j), &domain) == 0)
		j = domain;
	type = mk_domain_type(j);
	mk_jid_unref(&domain);
	for (uint32_t k = 0; k < list->n; k++)
		if (mk_streq(list->v[k], type))
			return true;
	return false;
}

/* If a pattern reaches its limit, no rule lets the stanza pass for it, and every other rule applies. */
static bool patterns_hold(const struct rule *r, struct candidate *c)
{
	const struct mk_str parts[PARTS] = { mk_jid_local(c->from), mk_jid_domain(c->from),
		mk_jid_resource(c->from), mk_jid_local(c->to), mk_jid_domain(c->to), mk_jid_resource(c->to) };
	const enum outcome outcome = patterns_match(r->patterns, parts);

	if (outcome == UNDECIDED)
		c->undecided = r;
	return outcome == MATCHES || (outcome == UNDECIDED && r->action != PASS);
}

static bool addresses_match(const struct rule *r, struct candidate *c)
{
	return address_matches(&r->from, c->from) && address_matches(&r->to, c->to) &&
		host_type_matches(&r->from_host_types, c->inst, c->from) &&
		host_type_matches(&r->to_host_types, c->inst, c->to) &&
		(r->to_domain_kinds == UINT32_MAX ||
		 (r->to_domain_kinds & 1U << domain_kind_of(c->inst, c->to))) &&
		(r->patterns == NULL || patterns_hold(r, c));
}

static bool payload_matches(const struct rule *r, const struct mk_stanza *s)
{
	for (uint32_t k = 0; k < r->payloads_n; k++)
		if (mk_elem_child(mk_stanza_elem(s), r->payloads[k].name, r->payloads[k].xmlns) != NULL)
			return true;
	return r->payloads_n == 0;
}

/* Only text that people read: keys and images in base64 would contain short phrases by chance. */
static bool is_readable(const struct mk_elem *e)
{
	const char *name = mk_elem_name(e);

	return mk_streq(name, "body") || mk_streq(name, "subject") || mk_streq(name, "status") ||
		mk_streq(name, "reason");
}

/* limits.depth bounds the recursion. */
static void search(const struct phrases *p, const struct mk_elem *e, bool is_text, struct rule_set *found)
{
	if (is_text)
		phrases_search(p, mk_elem_text(e), found);
	phrases_search(p, mk_strz(mk_elem_attr(e, "reason")), found);  /* XEP-0249 */
	for (const struct mk_elem *c = mk_elem_first(e); c != NULL; c = mk_elem_next(c))
		search(p, c, is_text || is_readable(c), found);
}

bool rule_matches(const struct rules *rules, uint32_t index, struct candidate *c)
{
	const struct rule *r = &rules->v[index];
	const struct mk_stanza *s = c->stanza;
	enum mk_stanza_type type = mk_stanza_type(s);

	if (type == MK_TYPE_NONE && mk_stanza_kind(s) == MK_MESSAGE)
		type = MK_TYPE_NORMAL;
	if (!(r->directions & 1U << c->direction) || !(r->kinds & 1U << (mk_stanza_kind(s) - MK_MESSAGE)) ||
	    !(r->types & 1U << type) || !payload_matches(r, s) || !addresses_match(r, c))
		return false;
	if (r->has_text && !c->is_searched) {
		search(rules->phrases, mk_stanza_elem(s), false, &c->with_phrase);
		c->is_searched = true;
	}
	return !r->has_text || rule_set_has(&c->with_phrase, index);
}

bool rules_stop_all(const struct rules *rules, enum direction direction, struct candidate *c)
{
	for (const struct rule *r = rules->v; r < rules->v + rules->n; r++) {
		if (!(r->directions & 1U << direction) || !addresses_match(r, c))
			continue;
		if (r->action == PASS)
			return false;
		if (r->has_only_addresses && (r->action == DROP || r->action == BOUNCE))
			return true;
	}
	return false;
}
