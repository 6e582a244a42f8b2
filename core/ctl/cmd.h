/*
 * ctl/cmd.h - one call of a command: arguments in, rows out
 */
#ifndef MK_CTL_CMD_H
#define MK_CTL_CMD_H

#include <jansson.h>
#include <meerkat/app_command.h>
#include "base/buf.h"

/* Where the rows go for a caller who wants them as text. */
struct mk_cmd_output {
	struct mk_buf rows;
	uint64_t memory;               /* as in struct mk_cmd_bounds; 0: no bound */
	bool may_spool;
	const struct mk_jid *owner;    /* whose spools are counted, or NULL; borrowed */
	struct mk_cmd_spool *spool;    /* if not NULL, it has all rows when the command has ended */
};

struct mk_cmd {
	const struct mk_command *command;
	const json_t *args;            /* object; borrowed                      */
	json_t *rows;                  /* array, NULL until the first           */
	json_t *row;                   /* the last of rows; borrowed            */
	struct mk_buf *into;           /* gets the rows as text, and rows stays empty; or NULL */
	struct mk_cmd_output *output;  /* of into, or NULL                      */
	struct mk_cmd_page *page;      /* mk_cmd_row_sorted                     */
	uint32_t rows_n;
	bool has_more;                 /* mk_cmd_more                           */
	bool is_record;                /* values without mk_cmd_row: one thing,
	                                * not a list that happens to have one   */
	struct mk_buf text, error, warning, next;
	struct mk_jid *jids[8];        /* parsed arguments, refs                */
	const char *jid_names[8];
	unsigned jid_n;
	int err;
	int file;                      /* that the caller has opened, or -1     */
	int connection;                /* the caller's, or -1; borrowed         */
	const struct mk_cmd_asker *asker;      /* borrowed; NULL: the server itself */
	const struct mk_inst *inst;    /* of a plugin's command, else NULL      */
	mk_usec looked;                /* when mk_cmd_goes_on last said yes     */
	bool is_incomplete;            /* mk_cmd_incomplete                     */
	bool is_taken;                 /* mk_cmd_take_over                      */
	bool is_from_node;             /* mk_caller.is_node                     */
	bool is_from_region;           /* another one has passed it on          */
	json_t *passed_on;             /* another region's answer: mk_cmd_pass_on */
	struct mk_cmd_deferred *deferred;      /* mk_cmd_defer                  */
};
/* Checks args (borrowed until the end) against the command's; an error is in
 * c->error, and c is to be ended all the same. */
int  mk_cmd_begin(struct mk_cmd *c, const struct mk_command *command, const json_t *args);
/* enum mk_arg_type, without what else is said of its address. */
static inline enum mk_arg_type mk_arg_type(const struct mk_arg *a)
{
	return (enum mk_arg_type)(a->type & 0xff);
}
static inline bool mk_arg_is_address(const struct mk_arg *a)
{
	return mk_arg_type(a) == MK_ARG_JID || mk_arg_type(a) == MK_ARG_DOMAIN;
}
/* What an argument of command can be, or NULL. */
const struct mk_arg_values *mk_cmd_values(const struct mk_command *command, const char *arg);
/* The answer object; ends c:
 *   {"ok":true, "text":"...", "rows":[{...}], "record":true}    as far as given
 *   {"ok":true, "rows":[{...}], "more":true, "next":"..."}      a list that is not whole
 *   {"ok":false, "error":"...", "code":"not-found"}             (no rows)
 *   {"ok":false, "error":"...", "code":"failed", "incomplete":true, "rows":[{...}]}    */
json_t *mk_cmd_end(struct mk_cmd *c);
/* What is no UTF-8 becomes '?'. */
json_t *mk_text_json(const char *p, size_t n);
/* A command that only looks at what workers have. look adds a slice of that (session/walk.h). So
 * it needs no job for who asks on a worker. */
struct mk_look { const struct mk_command *command; void (*look)(struct mk_cmd *c, uint32_t *cursor); };
extern const struct mk_look mk_looks[];        /* ends with command == NULL             */

/* Who called. */
struct mk_caller {
	int file, connection;          /* as in struct mk_cmd                   */
	bool is_node;                  /* another node: it runs here, wherever its place is */
	bool is_region;                /* another region: it runs in this one   */
	struct mk_cmd_asker asker;
	struct mk_cmd_output *output;  /* gets the rows as text, or NULL        */
	bool *is_missing;              /* set if no plugin that runs has the command; or NULL */
	struct mk_cmd_pending *pending;        /* or NULL: wait for a deferred answer */
};

/* ---- deferred.c -------------------------------------------------------------------------- */

/* What mk_cmd_run leaves to its caller when it returns NULL: the audit line, and leaving the plugin. */
struct mk_cmd_pending {
	struct mk_cmd_deferred *deferred;
	const struct mk_command *command;
	struct mk_inst *inst;
};
/* One of the two, once. receive takes the answer, and runs on any thread, perhaps at once. */
void mk_cmd_deferred_then(struct mk_cmd_deferred *d, void (*receive)(void *arg, json_t *answer), void *arg);
json_t *mk_cmd_deferred_wait(struct mk_cmd_deferred *d);

/* ---- page.c, spool.c ------------------------------------------------------------------- */

/* Turns what mk_cmd_row_sorted has collected into rows. */
void mk_cmd_page_end(struct mk_cmd *c);
/* Between rows and behind the last one: applies the bound of c->output. A failure is told to c. */
void mk_cmd_output_check(struct mk_cmd *c, bool is_end);
void mk_cmd_output_fini(struct mk_cmd_output *o);

/* ---- audit.c ----------------------------------------------------------------------------- */

/* Logs a command that changes something, without its secrets. */
void mk_cmd_audit(const struct mk_inst *i, const struct mk_command *command, const json_t *args,
	const struct mk_cmd_asker *asker, const json_t *answer);

/* ---- result.c ---------------------------------------------------------------------------- */

/* {"record": {"count": "int"}, "items": {"jid": "text"}}; JSON's null if the command declares no fields. */
json_t *mk_cmd_describe_result(const struct mk_command *command);

/* ---- rights.c: who may ----------------------------------------------------------------- */

/* Its place, enum mk_cmd_who, and how HTTP names it; also of an older plugin's command. */
uint32_t mk_cmd_place(const struct mk_command *command);
uint32_t mk_cmd_who(const struct mk_command *command);
const char *mk_cmd_rest(const struct mk_command *command);
/* Whether it changes nothing, with these arguments. */
bool mk_cmd_only_reads(const struct mk_command *command, const json_t *args);
/* Why the caller may not run it with these arguments; NULL: he may. Any thread. */
const char *mk_cmd_refusal(const struct mk_command *command, const json_t *args,
	const struct mk_cmd_asker *asker);

/* An asker for another node or region. */
json_t *mk_asker_write(const struct mk_cmd_asker *a);
/* Strings are borrowed from o. The caller unrefs both jids. False: o is no asker. */
bool mk_asker_read(const json_t *o, struct mk_cmd_asker *out, struct mk_jid *jids[2]);

/* ---- run.c ------------------------------------------------------------------------------- */

/* Finds the command and runs it with args (an object; secrets in it are wiped), in a job of
 * mk_cmd_pool: the answer; null: somebody else gives it (mk_cmd_take_over). from: NULL for others
 * than the control socket and other nodes. */
json_t *mk_cmd_run(const char *name, const json_t *args, const struct mk_caller *from,
	struct mk_store *st);
extern struct mk_pool *mk_cmd_pool;
/* The answer to what is no command. */
json_t *mk_cmd_refused(const char *code, const char *text);
/* The caller's connection, on which somebody else will answer this command (a line of JSON)
 * and which he closes then. -1: there is none. */
int  mk_cmd_take_over(struct mk_cmd *c);
/* A value of any shape, for the core's own commands; takes v. */
void mk_cmd_json(struct mk_cmd *c, const char *key, json_t *v);

/* The core's commands: a list for each noun. All lists end with NULL. */
extern const struct mk_command *const *mk_core_commands[];
/* One more, of what is linked to the core: before main() begins. */
void mk_commands_add(const struct mk_command *const *list);

/* The refusal of what a token may not do to an administrator. */
#define MK_CMD_NEEDS_PASSWORD "for an administrator's account, that needs a password instead of a token"

#endif
