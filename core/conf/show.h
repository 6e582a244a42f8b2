/*
 * conf/show.h - the settings that a plugin runs with, as text
 */
#ifndef MK_CONF_SHOW_H
#define MK_CONF_SHOW_H

#include "conf/node.h"
#include <meerkat/conf.h>

struct mk_conf_shower {
	const struct mk_node *root;    /* of the configuration: it tells which values are secret */
	const char *plugin;
	/* value is NULL if it is not set, and "(hidden)" if it may contain a secret. */
	void (*fn)(void *arg, const char *key, const char *value, const struct mk_conf_item *item);
	void *arg;
};
/* Calls s->fn for each setting in `values`, a struct that was filled by the schema. Any thread. */
void mk_conf_show(const struct mk_conf_shower *s, const struct mk_conf_schema *schema, const void *values);
/* Appends a number, duration or size as an operator would write it. */
void mk_conf_show_number(struct mk_buf *b, const struct mk_conf_item *item, int64_t value);

#endif
