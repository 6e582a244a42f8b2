/*
 * firewall/phrases.h - finds any number of phrases in a text, in one pass and ignoring case (Aho-Corasick)
 *
 * Immutable once built, so any thread may search.
 */
#ifndef FIREWALL_PHRASES_H
#define FIREWALL_PHRASES_H

#include <meerkat/conf.h>

enum { MAX_RULES = 256, MAX_PHRASE_BYTES = 32768 };

struct rule_set { uint64_t bits[MAX_RULES / 64]; };

static inline bool rule_set_has(const struct rule_set *s, uint32_t rule)
{
	return s->bits[rule / 64] >> rule % 64 & 1;
}

/* by_rule[k] has the phrases of rule k. All of them together have at most MAX_PHRASE_BYTES. */
struct phrases *phrases_new(const struct mk_conf_list *by_rule, uint32_t rules);
void phrases_free(struct phrases **p);
/* Adds the rules of which a phrase occurs in text. */
void phrases_search(const struct phrases *p, struct mk_str text, struct rule_set *found);

#endif
