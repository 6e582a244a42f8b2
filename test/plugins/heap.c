/*
 * plugins/heap.c - the command `heap`, which tells how much memory the allocator has taken
 *
 * A simulation hides the kernel's figures, which differ from run to run. These follow from the seed.
 */
#include <malloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <meerkat/plugin.h>

/* The report has each arena, and then the sums. */
static int64_t last_size(const char *report, const char *element)
{
	const char *last = NULL;

	for (const char *p = report; (p = strstr(p, element)) != NULL; p++)
		last = p;
	last = last != NULL ? strstr(last, "size=\"") : NULL;
	return last != NULL ? strtoll(last + strlen("size=\""), NULL, 10) : 0;
}

static int run(struct mk_inst *, struct mk_cmd *c, struct mk_store *)
{
	char *report = NULL;
	size_t n = 0;
	FILE *f = open_memstream(&report, &n);

	if (f == NULL)
		return mk_cmd_fail(c, -MK_EAGAIN, "no memory for the report");
	malloc_info(0, f);
	fclose(f);
	mk_cmd_row(c);
	mk_cmd_int(c, "peak_of_arenas", last_size(report, "<system type=\"max\""));
	mk_cmd_int(c, "mapped", last_size(report, "<total type=\"mmap\""));
	free(report);
	return 0;
}

static const struct mk_command heap_command = {
	.size = sizeof heap_command,
	.name = "heap",
	.doc = "Shows the most bytes that the allocator's arenas have had, and those of large blocks now.",
	.run = run,
	.place = MK_CMD_HERE,
};
static const struct mk_command *const commands[] = { &heap_command, NULL };

MK_PLUGIN(heap, "heap", .flags = MK_PLUGIN_GLOBAL, .version = "1.0", .summary = "Measures the heap.",
	.license = "BSD-2-Clause", .commands = commands)
