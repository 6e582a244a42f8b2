/*
 * conf/syntax.h - settings that hold domains, addresses, hosts or origins (MK_SYNTAX_*)
 */
#ifndef MK_CONF_SYNTAX_H
#define MK_CONF_SYNTAX_H

#include <meerkat/conf.h>
#include "conf/node.h"

bool mk_conf_has_syntax(const struct mk_conf_item *it);
/* The normal form of text, in a. It is a plain copy if text is invalid, or if the setting has no syntax. */
const char *mk_conf_normal(const struct mk_conf_item *it, const char *text, struct mk_arena *a);

struct mk_conf_faults {
	void (*fn)(void *arg, const struct mk_node *at, const char *text, const char *advice);
	void *arg;
	struct mk_arena *arena;
};
/* Reports the invalid and the repeated names among values, which were filled from node. */
void mk_conf_find_faults(const struct mk_conf_faults *f, const struct mk_conf_schema *schema,
	const void *values, const struct mk_node *node, const char *where);

#endif
