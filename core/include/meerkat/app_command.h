/*
 * meerkat/app_command.h - for commands that apps call at a high rate, with JSON in and out
 */
#ifndef MK_APP_COMMAND_H
#define MK_APP_COMMAND_H

#include <meerkat/command.h>

MK_BEGIN_DECLS

/*
 * Further types of struct mk_arg. The body of an HTTP request has them as JSON. mk_cmd_arg gives their
 * text, which the command has to parse and check, since other callers pass it as it was typed.
 */
#define MK_ARG_OBJECT (MK_ARG_FILE_NEW + 1)
#define MK_ARG_LIST (MK_ARG_FILE_NEW + 2)
/* Beside a type: an empty text removes the stored value, and null in the body of a request stands for it. */
#define MK_ARG_REMOVABLE 0x400

/* Where and why mk_json_read refuses this text, as "line 1, column 7: ...", in a. NULL if it does not. */
MK_API const char *mk_json_fault(struct mk_arena *a, struct mk_str text);

/* For mk_command.who: the log has no line when an account runs the command for itself. */
#define MK_CMD_UNLOGGED_FOR_ACCOUNT 0x10000u
/*
 * Likewise, for a command with the place MK_CMD_HERE: when an account asks by mk_command_ask or its like,
 * `run` may be called on that worker, which saves a job. st is NULL then, and `run` must not block.
 */
#define MK_CMD_INLINE_FOR_ACCOUNT 0x20000u

/* With the code "limit", this error is HTTP's status 429. */
#define MK_CMD_TOO_MANY_REQUESTS "too many requests for this account; try again later"

/*
 * Lets a command answer after its `run` has returned 0, so that no thread waits for what it has started.
 * That holds for mk_command_ask and its like, on the node that was asked; for other callers a thread waits.
 * Whatever `run` itself has answered is discarded.
 *
 * A stop of the plugin waits for the answer, so give one in any case.
 */
struct mk_cmd_deferred;
MK_API struct mk_cmd_deferred *mk_cmd_defer(struct mk_cmd *c);
/* Once, from any thread. Takes answer, which is as mk_command_run gives it, and clears *d. It may also have
 * "record": true for rows that are one thing, or "more": true and "next" (mk_cmd_more). "rows" may be
 * a string that holds the array, as mk_json_write gives it. A caller who wants text then gets it unread. */
MK_API void mk_cmd_answer(struct mk_cmd_deferred **d, struct mk_json *answer);

MK_END_DECLS
#endif
