/*
 * ctl/commands/commands.h - what the files of the core's commands share
 *
 * A file for each noun. A command runs in a job of ctl/'s own pool. What belongs
 * to the main thread is done there (mk_cmd_on_main), what belongs to workers by
 * mk_workers_call, which copies what the command needs.
 */
#ifndef MK_CTL_COMMANDS_H
#define MK_CTL_COMMANDS_H

#include <meerkat/jid.h>
#include "ctl/cmd.h"
#include "ctl/server.h"

/* route: as HTTP names it (meerkat/command.h). COMMAND_OF: with what its arguments can be. COMMAND_AT: with
 * its place in a cluster. DOMAIN_COMMAND: also for the administrators of the domain. COMMAND_FOR: for
 * whom else (enum mk_cmd_who). Further members may follow by name: .result = "count:int". */
#define COMMAND(id, words, route, text, arg_list, ...)                         \
	COMMAND_OF(id, words, route, text, arg_list, NULL, __VA_ARGS__)
#define COMMAND_OF(...) COMMAND_AT(MK_CMD_HERE, __VA_ARGS__)
#define COMMAND_AT(...) COMMAND_FOR(0, __VA_ARGS__)
#define DOMAIN_COMMAND(where, id, words, route, text, arg_list, ...)           \
	COMMAND_FOR(MK_CMD_FOR_DOMAIN, where, id, words, route, text, arg_list, NULL, __VA_ARGS__)
#define COMMAND_FOR(whom, where, id, words, route, text, arg_list, value_list, ...) \
	static int run_##id(struct mk_inst *, struct mk_cmd *, struct mk_store *); \
	static const struct mk_command command_##id = { .size = sizeof(struct mk_command), \
		.name = words, .doc = text, .args = arg_list, .run = run_##id,             \
		.values = value_list, .place = where, .who = whom, .rest = route, __VA_ARGS__ }; \
	static int run_##id(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
#define UNUSED (void)i, (void)c, (void)st

/* The commands of each file; NULL-terminated. */
extern const struct mk_command *const mk_commands_person[];
extern const struct mk_command *const mk_commands_server[], *const mk_commands_log[],
	*const mk_commands_certificate[], *const mk_commands_account[],
	*const mk_commands_session[], *const mk_commands_domain[], *const mk_commands_descriptors[],
	*const mk_commands_plugin[], *const mk_commands_storage[], *const mk_commands_backup[],
	*const mk_commands_scram_keys[], *const mk_commands_top[],
	*const mk_commands_quarantine[], *const mk_commands_retention[];

/* Arguments that several commands have: `jid`, an account; `domain`. */
extern const struct mk_arg mk_args_account[], mk_args_domain[];

/* Runs fn on the main thread. Its return value is the command's result, and what it adds to d the
 * reason of a failure. */
int  mk_cmd_on_main(struct mk_cmd *c, int (*fn)(struct mk_cmd *c, struct mk_diag *d));
/* Fail the command with a standard message, and return the error code. */
int  mk_cmd_stopping(struct mk_cmd *c);
int  mk_cmd_no_domain(struct mk_cmd *c, const struct mk_jid *domain);
/* The argument `limit`, or a failure. */
int  mk_cmd_limit(struct mk_cmd *c);

/* Erases all data of a domain that is not served, and its accounts' rights in other domains. Adds the number
 * of rows to *rows_out. */
int  mk_cmd_drop_domain(struct mk_store *st, struct mk_str domain, uint64_t *rows_out);

/* For `dry-run`: counts the rows of an account or a domain, as "rows:int, tables". A failure is told. */
int  mk_cmd_show_rows(struct mk_cmd *c, struct mk_store *st, const struct mk_jid *owner);

/* Tells the watchers (meerkat/domains.h) how these domains are now. names: separated by white space. 0, or a
 * failure that is told to c. */
int  mk_cmd_report_domains(struct mk_cmd *c, struct mk_store *st, const char *names);

extern const struct mk_command *const mk_commands_backups[];
/* Writes a backup to fd, with files if c has the flag `all`, and gives c its summary or its failure. */
int  mk_cmd_backup(struct mk_cmd *c, struct mk_store *st, int fd);

/* Sessions, and streams before login, of all workers. */
struct mk_open { int64_t sessions, preauth; };
struct mk_open mk_count_open(void);
/* Ends the sessions of jid (of a bare one, all of the user's), also on nodes that come back later; how many
 * ended here. */
int64_t mk_kick(struct mk_cmd *c, struct mk_store *st, const struct mk_jid *jid, const char *why);

#endif
