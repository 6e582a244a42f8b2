/*
 * ctl/commands/log.c - how much is logged, where, and what came last
 */
#include "ctl/commands/commands.h"

#include <stdio.h>
#include "base/log.h"
#include "base/recent.h"
#include "base/ban.h"

static const struct mk_arg args_level[] = {
	{ "level", MK_ARG_TEXT, true, "error, warn, notice, info or debug; all is like debug, and the "
		"others log only crashes and commands" }, { 0 }
};
static const struct mk_arg_values values_level[] = {
	{ "level", "error|warn|notice|info|debug|all|critical|alert|emergency|none", NULL, NULL }, { 0 }
};
COMMAND_OF(log_level, "log level", "GET /log/level; PUT /log/level",
	"Shows the level of the log, or changes it until the next reload.", args_level, values_level,
	.result = "level")
{
	const char *wish = mk_cmd_arg(c, "level");

	UNUSED;
	if (wish != NULL)
		return mk_log_set_threshold(wish);
	mk_cmd_str(c, "level", mk_log_threshold());
	return 0;
}

struct search { const char *about; int64_t n, skip, before, limit; struct mk_cmd *c; };

static bool is_wanted(const struct search *s, uint64_t number, struct mk_str line)
{
	return number < (uint64_t)s->before &&
		(s->about == NULL || memmem(line.p, line.n, s->about, strlen(s->about)) != NULL);
}

static void count_line(void *arg, uint64_t number, struct mk_str line)
{
	struct search *s = arg;

	s->n += is_wanted(s, number, line);
}

static void show_line(void *arg, uint64_t number, struct mk_str line)
{
	struct search *s = arg;
	char next[24];

	if (!is_wanted(s, number, line) || --s->skip >= 0)
		return;
	/* The oldest line of a page that leaves older ones out. */
	if (s->skip == -1 && s->n > s->limit) {
		snprintf(next, sizeof next, "%llu", (unsigned long long)number);
		mk_cmd_more(s->c, next);
	}
	mk_cmd_row(s->c);
	mk_cmd_int(s->c, "number", (int64_t)number);
	mk_cmd_json(s->c, "line", mk_text_json(line.p, line.n));
}

static const struct mk_arg args_show[] = {
	{ "about", MK_ARG_TEXT, true, "only lines that contain this: an address, for example" },
	{ "since", MK_ARG_INT, true, "only those that came after the line with this number" },
	{ "limit", MK_ARG_INT, true, "at most so many, the newest (100)" },
	{ "after", MK_ARG_TEXT, true, "for the next page: only those that are older than this line" }, { 0 }
};
COMMAND(log_show, "log show", "GET /log",
	"Shows the last lines of the log. The server keeps 256 KB of them in memory.", args_show,
	.result = "[number:int, line]")
{
	int64_t since = mk_cmd_arg_int(c, "since", 0), limit = mk_cmd_arg_int(c, "limit", 100);
	struct search s = { mk_cmd_arg(c, "about"), 0, 0, INT64_MAX, limit, c };
	const char *after = mk_cmd_arg(c, "after");

	UNUSED;
	if (since < 0 || limit < 1)
		return mk_cmd_fail(c, -MK_EINVAL, "'since' and 'limit' are numbers from 0 and from 1");
	if (after != NULL && mk_parse_int(mk_strz(after), 0, INT64_MAX, &s.before) < 0)
		return mk_cmd_fail(c, -MK_EINVAL, "'after' is the number of a line");
	mk_recent_each((uint64_t)since, count_line, &s);
	if (s.n == 0)
		mk_cmd_none(c, "there is no such line");
	s.skip = s.n - limit;
	mk_recent_each((uint64_t)since, show_line, &s);
	return 0;
}

static void reopen_main(void *)
{
	mk_server->reopen_log();
}
COMMAND(log_reopen, "log reopen", "POST /log/reopen", "Opens the log file again after a rotation.", NULL)
{
	UNUSED;
	return mk_server->call(reopen_main, NULL) ? 0 : mk_cmd_stopping(c);
}

const struct mk_command *const mk_commands_log[] = {
	&command_log_level, &command_log_show, &command_log_reopen, NULL
};
