/*
 * node/data.c - see data.h
 */
#include "cluster/node/data.h"

#include <meerkat/array.h>
#include <meerkat/svc/node-data.h>
#include "base/log.h"
#include "domain/domain.h"
#include "plugin/dispatch.h"
#include "store/store.h"
#include "base/ban.h"

struct node_data {
	struct mk_cmd *cmd;
	struct mk_store *st;
	struct mk_host_type **types; /* those that have a domain */
	size_t n;
	const char *last; /* warning */
};

static bool note_type(struct mk_domain *domain, void *arg)
{
	struct node_data *d = arg;
	struct mk_host_type *type = domain->type;

	for (size_t k = 0; k < d->n; k++)
		if (d->types[k] == type)
			return true;
	if (!domain->is_removed)
		MK_PUSH(d->types, d->n) = type;
	return true;
}

static bool ask_plugin(struct mk_inst *giver, const void *fns, void *arg)
{
	struct node_data *d = arg;
	const char *text = ((const struct mk_node_data_svc *)fns)->warning(giver, d->st);

	if (text == NULL || (d->last != NULL && mk_streq(text, d->last)))
		return true;
	d->last = mk_arena_strdup(mk_store_arena(d->st), text);
	mk_cmd_warn(d->cmd, "%s", text);
	/* Nobody reads the answer of a pod's hook. */
	mk_log(giver, MK_NOTICE, "a drain does not move all data", "advice=%s", text);
	return true;
}

bool mk_node_data_warn(struct mk_cmd *c, struct mk_store *st)
{
	struct node_data d = { .cmd = c, .st = st };

	mk_domain_each(note_type, &d);
	for (size_t k = 0; k < d.n; k++)
		mk_service_each_of_type(d.types[k], MK_NODE_DATA, 1, ask_plugin, &d);
	mk_free(d.types);
	return d.last != NULL;
}
