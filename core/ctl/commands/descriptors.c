/*
 * ctl/commands/descriptors.c - what the file descriptors are used for
 */
#include "ctl/commands/commands.h"

#include <stdlib.h>

#include "net/consumers.h"
#include "net/descriptors.h"
#include "base/ban.h"

static void count_worker(struct mk_worker *, void *counts)
{
	mk_consumers_count(counts);
}

static int largest_first(const void *a, const void *b)
{
	const struct mk_consumer_count *x = *(void *const *)a, *y = *(void *const *)b;

	if (x->sockets != y->sockets)
		return x->sockets > y->sockets ? -1 : 1;
	return x->kind != y->kind ? (int)x->kind - (int)y->kind : strcmp(x->name, y->name);
}

static void add_row(struct mk_cmd *c, const char *kind, const char *name, int64_t descriptors)
{
	mk_cmd_row(c);
	mk_cmd_str(c, "kind", kind);
	mk_cmd_str(c, "name", name);
	mk_cmd_int(c, "descriptors", descriptors > 0 ? descriptors : 0);
}

static void add_totals(struct mk_cmd *c, int64_t connections)
{
	struct mk_descriptor_bounds b = mk_descriptor_bounds();
	int64_t all = mk_descriptors_open();

	add_row(c, "total", "limit", b.limit);
	add_row(c, "total", "connections", connections);
	add_row(c, "total", "other", all - connections);
	add_row(c, "total", "free", b.accept - all);
	add_row(c, "total", "reserved", b.limit - (all > b.accept ? all : b.accept));
}

static const struct mk_arg args_descriptors[] = {
	{ "count", MK_ARG_INT, true, "consumers to show from each node (10)" }, { 0 }
};

COMMAND_AT(MK_CMD_ALL, descriptors, "descriptors", "GET /descriptors",
	"Shows how many file descriptors are left, and who has the most connections.", args_descriptors, NULL,
	.result = "[kind, name, descriptors:int]")
{
	int64_t most = mk_cmd_arg_int(c, "count", 10), connections = 0;
	struct mk_consumer_count **all;
	struct mk_map counts = { 0 };
	size_t n = 0;

	UNUSED;
	if (most < 1 || most > 1000)
		return mk_cmd_fail(c, -MK_EINVAL, "'count' is a number from 1 to 1000");
	mk_workers_call(count_worker, &counts);
	all = mk_alloc((counts.count + 1) * sizeof *all);
	MK_MAP_EACH(node, &counts) {
		all[n] = MK_CONTAINER(node, struct mk_consumer_count, node);
		connections += all[n++]->sockets;
	}
	qsort(all, n, sizeof *all, largest_first);
	add_totals(c, connections);
	for (size_t k = 0; k < n && k < (size_t)most; k++)
		add_row(c, mk_consumer_kind_name(all[k]->kind), all[k]->name, all[k]->sockets);
	mk_free(all);
	mk_consumers_free(&counts);
	return 0;
}

const struct mk_command *const mk_commands_descriptors[] = { &command_descriptors, NULL };
