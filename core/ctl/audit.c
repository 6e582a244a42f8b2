/*
 * ctl/audit.c - the log line that tells who has changed what
 *
 * Besides the arguments that are declared as secret or private, it leaves out those that are named like a
 * secret, and such fields within the others. Runs in the command's job.
 */
#include "ctl/cmd.h"

#include <meerkat/audit.h>
#include "base/redact.h"
#include "base/ban.h"

static bool is_secret(const struct mk_arg *a, const char *code)
{
	/* A list that was refused may have a password under a misspelt name. */
	if (mk_arg_type(a) == MK_ARG_WORDS && mk_streq(code, "invalid"))
		return true;
	return mk_arg_type(a) == MK_ARG_SECRET || (a->type & MK_ARG_PRIVATE) ||
		(mk_arg_type(a) != MK_ARG_FLAG && mk_is_secret_name(mk_strz(a->name)));
}

static void add_text(struct mk_buf *line, const char *text)
{
	struct mk_buf value = { 0 };

	/* A caller may send the contents of a key file in place of its path. */
	mk_buf_addz(&value, strstr(text, "PRIVATE KEY-----") != NULL ? MK_HIDDEN : text);
	mk_redact_urls(&value, MK_HIDE_PATHS);
	mk_redact_values(&value);
	mk_buf_printf(line, "=%.200s", mk_buf_z(&value));
	mk_buf_free(&value);
}

void mk_cmd_audit(const struct mk_inst *i, const struct mk_command *command, const json_t *args,
	const struct mk_cmd_asker *asker, const json_t *answer)
{
	const char *code = json_string_value(json_object_get(answer, "code"));
	struct mk_buf line = { 0 };

	if (mk_cmd_only_reads(command, args) ||
	    (asker->account != NULL && (mk_cmd_who(command) & MK_CMD_UNLOGGED_FOR_ACCOUNT)))
		return;
	for (const struct mk_arg *a = command->args; a != NULL && a->name != NULL; a++) {
		const json_t *v = json_object_get(args, a->name);

		if (v == NULL || is_secret(a, code))
			continue;
		mk_buf_printf(&line, "%s%s", line.n != 0 ? " " : "", a->name);
		if (json_is_string(v))
			add_text(&line, json_string_value(v));
		else if (json_is_integer(v))
			mk_buf_printf(&line, "=%lld", (long long)json_integer_value(v));
	}
	mk_audit(i, "command", "command=%s by=%s from=%s result=%s args=%s", command->name,
		asker->name != NULL ? asker->name : "server", asker->address != NULL ? asker->address : "",
		code != NULL ? code : "done", mk_buf_z(&line));
	mk_buf_free(&line);
}
