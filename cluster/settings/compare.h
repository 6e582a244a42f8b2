/*
 * settings/compare.h - finds the differences between the nodes' lists of digests
 */
#ifndef MK_CLUSTER_SETTINGS_COMPARE_H
#define MK_CLUSTER_SETTINGS_COMPARE_H

#include <meerkat/cluster.h>
#include <meerkat/conf.h>

struct mk_node_settings {
	char node[MK_CLUSTER_NAME];
	char *list; /* as in digests.h */
};

struct mk_difference {
	struct mk_difference *next;
	const char *setting;
	const char *nodes; /* "one value on a, b; another on c" */
};

/*
 * Returns the differences, allocated in a, except for the settings and sections that may_differ names. If
 * there are very many, a last one counts the rest. It sorts nodes, and overwrites their lists. Jobs only.
 */
struct mk_difference *mk_settings_compare(struct mk_node_settings *nodes, size_t n,
	const struct mk_conf_list *may_differ, struct mk_arena *a);

#endif
