/*
 * ctl/regions.h - in which region a command runs (meerkat/carry.h)
 *
 * In jobs. Without other regions none of this does anything.
 */
#ifndef MK_CTL_REGIONS_H
#define MK_CTL_REGIONS_H

#include "ctl/cmd.h"

/* The other region that has to run c, or 0. */
unsigned mk_cmd_region(const struct mk_command *c, const json_t *args, const struct mk_cmd_asker *asker);
/* Runs c there. It may block for minutes, so the job must be inside no plugin. */
json_t *mk_cmd_run_in_region(unsigned region, const struct mk_command *c, const json_t *args,
	const struct mk_cmd_asker *asker, struct mk_store *st);
/* c has run here. Runs it in the other regions, too, or warns in answer that it has covered only this one.
 * It blocks likewise. */
void mk_cmd_cover_regions(const struct mk_command *c, const json_t *args, const struct mk_cmd_asker *asker,
	json_t *answer, struct mk_store *st);
/* Why another region may not have c run here, or NULL. */
const char *mk_cmd_region_refusal(const struct mk_command *c, const json_t *args,
	const struct mk_cmd_asker *asker);

/* Runs the commands of other regions, so that regions can't wait for each other in a cycle. */
extern struct mk_pool *mk_cmd_regions_pool;

#endif
