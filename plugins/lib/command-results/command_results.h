/*
 * command-results/command_results.h - what the commands of many plugins answer
 */
#ifndef COMMAND_RESULTS_H
#define COMMAND_RESULTS_H

#include <meerkat/command.h>

static inline int cmd_storage_error(struct mk_cmd *c, int err)
{
	return mk_cmd_fail(c, err, "storage does not answer");
}

static inline int cmd_no_storage(struct mk_cmd *c)
{
	return cmd_storage_error(c, -MK_EAGAIN);
}

/* A column with a time, or with null if there is none. */
static inline void cmd_time_if(struct mk_cmd *c, const char *key, bool has_time, int64_t wall_ms)
{
	char stamp[32];

	if (has_time)
		mk_time_format(stamp, wall_ms);
	mk_cmd_str(c, key, has_time ? stamp : NULL);
}

static inline void cmd_time(struct mk_cmd *c, const char *key, int64_t wall_ms)
{
	cmd_time_if(c, key, true, wall_ms);
}

/* 0 stands for no time. */
static inline void cmd_optional_time(struct mk_cmd *c, const char *key, int64_t wall_ms)
{
	cmd_time_if(c, key, wall_ms != 0, wall_ms);
}

#endif
