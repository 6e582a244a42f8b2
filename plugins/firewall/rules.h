/*
 * firewall/rules.h - the rules as configured, and compiled for matching
 */
#ifndef FIREWALL_RULES_H
#define FIREWALL_RULES_H

#include <meerkat/plugin.h>

#include "patterns.h"
#include "phrases.h"

/* Each list of words is in the order of its enum. */
#define DIRECTIONS "from-client|from-remote|from-component|to-account|to-service|to-remote"
enum direction { FROM_CLIENT, FROM_REMOTE, FROM_COMPONENT, TO_ACCOUNT, TO_SERVICE, TO_REMOTE };
#define ACTIONS "pass|drop|bounce|limit|log"
enum action { PASS, DROP, BOUNCE, LIMIT, LOG };
#define SCOPES "sender|domain|recipient|rule"
enum scope { PER_SENDER, PER_DOMAIN, PER_RECIPIENT, PER_RULE };
#define DOMAIN_KINDS "domain|service|component|other"
enum domain_kind { OWN_DOMAIN, SERVICE, COMPONENT, OTHER_DOMAIN };
#define KINDS "message|presence|iq"
#define TYPES "available|error|chat|groupchat|headline|normal|unavailable|probe|subscribe|subscribed|" \
	"unsubscribe|unsubscribed|get|set|result"

struct rule_conf {
	struct mk_conf_list direction, from, to, kind, type, payload, text;
	struct mk_conf_list from_host_type, to_host_type, to_domain_kind;
	const char *from_user, *from_domain, *from_resource, *to_user, *to_domain, *to_resource;
	int action, per;
	int64_t rate, period;
	const char *error, *message;
	bool log, invitations;
};
struct settings { struct mk_conf_map rules; struct mk_conf_list deny_logins; };

struct addresses { uint32_t n; struct address_pattern *v; };

struct rule {
	const char *name, *message;
	uint32_t directions, kinds, types, to_domain_kinds;    /* bit masks     */
	struct addresses from, to;
	struct mk_conf_list from_host_types, to_host_types;
	struct patterns *patterns;     /* or NULL                               */
	struct payload_pattern *payloads;
	uint32_t payloads_n;
	bool has_text, logs, judges_inviters;
	bool has_only_addresses;       /* no condition on the stanza itself     */
	enum action action;
	enum scope per;
	int64_t rate, period_ms;
	uint16_t error;
	_Atomic int64_t matched, stopped;      /* any thread; the rest is immutable */
};

struct rules {
	struct mk_arena *arena;
	const char *error;             /* if not NULL, the rules must not be used */
	uint32_t n, directions;
	struct rule *v;
	struct phrases *phrases;
};

/* A stanza on its way through the rules. Its text is searched once, when a rule first needs that. */
struct candidate {
	struct mk_inst *inst;
	const struct mk_stanza *stanza;
	const struct mk_jid *from, *to;
	enum direction direction;
	bool is_searched;
	const struct rule *undecided;  /* the last one whose patterns reached a limit, or NULL */
	struct rule_set with_phrase;
};

/* ---- compile.c ---- */

/* The result does not point into c. */
struct rules *rules_compile(const struct settings *c);
void rules_free(struct rules **r);

/* ---- match.c ---- */

struct address_pattern {
	enum { DOMAIN_EXACT, DOMAIN_BELOW, DOMAIN_ANY, DOMAIN_LOCAL, DOMAIN_REMOTE } scope;
	struct mk_str domain;
	const char *local, *resource;  /* with wildcards; NULL: any, or none    */
};
struct payload_pattern { const char *xmlns, *name; /* NULL: any */ };

bool is_component(struct mk_inst *i, const struct mk_jid *j);
bool rule_matches(const struct rules *rules, uint32_t index, struct candidate *c);
/* Whether the rules stop every stanza between the addresses of c in that direction. c needs no stanza. */
bool rules_stop_all(const struct rules *rules, enum direction direction, struct candidate *c);

#endif
