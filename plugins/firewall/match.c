/*
 * firewall/match.c - whether a rule matches a stanza
 *
 * Nothing backtracks: the time for one pattern is linear in the size of what it is compared with.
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
	    !(r->types & 1U << type) || !address_matches(&r->from, c->from) ||
	    !address_matches(&r->to, c->to) || !payload_matches(r, s))
		return false;
	if (r->has_text && !c->is_searched) {
		search(rules->phrases, mk_stanza_elem(s), false, &c->with_phrase);
		c->is_searched = true;
	}
	return !r->has_text || rule_set_has(&c->with_phrase, index);
}

bool rules_stop_all(const struct rules *rules, enum direction direction, const struct mk_jid *from,
	const struct mk_jid *to)
{
	for (const struct rule *r = rules->v; r < rules->v + rules->n; r++) {
		if (!(r->directions & 1U << direction) || !address_matches(&r->from, from) ||
		    !address_matches(&r->to, to))
			continue;
		if (r->action == PASS)
			return false;
		if (r->has_only_addresses && (r->action == DROP || r->action == BOUNCE))
			return true;
	}
	return false;
}
