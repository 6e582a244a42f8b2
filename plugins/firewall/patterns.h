/*
 * firewall/patterns.h - the regular expressions of one rule, for the parts of both addresses (PCRE2)
 *
 * Immutable once built, so any thread may match.
 */
#ifndef FIREWALL_PATTERNS_H
#define FIREWALL_PATTERNS_H

#include <meerkat/plugin.h>

/* User, domain and resource of the sender, and then of the recipient. */
enum { PARTS = 6 };

struct patterns;
enum outcome { DIFFERS, MATCHES, UNDECIDED /* a pattern has reached a limit, and none differs */ };

/*
 * A text may be NULL, and *out is NULL if all are. Returns NULL, or what is wrong, in a.
 * Either way *out has to be freed.
 */
const char *patterns_new(struct mk_arena *a, const char *const texts[PARTS], struct patterns **out);
void patterns_free(struct patterns **p);
/* Each pattern must be found in its part, and groups of the same name must capture the same text. */
enum outcome patterns_match(const struct patterns *p, const struct mk_str parts[PARTS]);

#endif
