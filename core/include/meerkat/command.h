/*
 * meerkat/command.h - commands for operators
 *
 * A command is data, so that meerkatctl, its completion and its manual, and
 * other front ends are made from one list. It runs in a job.
 */
#ifndef MK_COMMAND_H
#define MK_COMMAND_H

#include <meerkat/json.h>
#include <meerkat/store.h>

MK_BEGIN_DECLS

struct mk_cmd;                 /* one call of a command                    */

enum mk_arg_type { MK_ARG_TEXT = 1, MK_ARG_INT, MK_ARG_JID, MK_ARG_DOMAIN,
	MK_ARG_SECRET /* asked for on a terminal, never shown */, MK_ARG_FLAG,
	MK_ARG_WORDS /* the last: all that follows, as one text of lines; '-'
	              * reads it from standard input and may call the command
	              * several times, with a part each */,
	/* A file of the caller's, which he opens: mk_cmd_file. At most one. */
	MK_ARG_FILE /* to read */,
	MK_ARG_FILE_NEW /* to write: gets its name when the command has succeeded */,
	/* With MK_ARG_JID or MK_ARG_DOMAIN: it may be anybody's (enum mk_cmd_who). */
	MK_ARG_ANYBODY = 0x100,
	/* What people say to each other. The log does not have it. */
	MK_ARG_PRIVATE = 0x200 };
struct mk_arg {
	const char *name;              /* "--json"-style flags without dashes   */
	uint16_t type;
	bool optional;
	const char *doc;
};
/* What an argument can be: one of words, and nothing else is taken; or, to be offered by a
 * shell, what the rows of another command have under a key. */
struct mk_arg_values {
	const char *arg;               /* its name                              */
	const char *words;             /* "both|to|from", or NULL               */
	const char *command, *key;     /* "plugin list", "plugin"; or NULL      */
};
/* On which node of a cluster a command runs. */
enum mk_cmd_place {
	/* At the home of the first JID or domain among its arguments, if that is an account, a room or a
	 * domain elsewhere; otherwise on the node that was asked. */
	MK_CMD_HOME = 0,
	MK_CMD_HERE,                   /* on the node that was asked            */
	/* On all of them, and the answers become one: a list of all rows, each with its node, or one row
	 * with the sums. Who did not answer is named. */
	MK_CMD_ALL,
};
/*
 * Who may run a command beside the administrators of the whole server. All ways to run one
 * check it.
 *
 * The first two are for people who may only touch what is theirs: the first JID or domain among the
 * arguments has to be, and so has each other one that is an address of this server. Those that are
 * MK_ARG_ANYBODY do not count.
 */
enum mk_cmd_who {
	/* Administrators of a domain: it, its accounts and its rooms are theirs. */
	MK_CMD_FOR_DOMAIN = 1,
	/* Any account: its own address is its own. */
	MK_CMD_FOR_ACCOUNT = 2,
	/* Likewise, but not with a token: for what would give its thief the account. */
	MK_CMD_FOR_OWNER = 4,
	/* Everybody who has logged in. */
	MK_CMD_FOR_ALL = 8,
	/* Nobody with a token, not even administrators of the whole server. */
	MK_CMD_NO_TOKEN = 16,
};
/*
 * Beside MK_CMD_FOR_ACCOUNT or MK_CMD_FOR_ALL: also a limited web session (svc/http.h). Scripts
 * in the web chat can read that, so the command must not delete data or touch passwords and tokens.
 */
#define MK_CMD_FOR_LIMITED 0x100u
/* mk_cmd_asker.commands of such a session, and the error for the account's other commands. */
#define MK_CMD_LIMITED "(limited)"
#define MK_CMD_NOT_FOR_LIMITED "that needs the password or the provider again"
struct mk_command {
	uint32_t size;
	const char *name;              /* words; a plugin's begin with its name */
	const char *doc;
	const struct mk_arg *args;     /* ends with name == NULL; may be NULL   */
	/* 0, or -MK_E... after mk_cmd_fail. i is NULL for the core's own. */
	int (*run)(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st);
	const struct mk_arg_values *values;    /* ends with arg == NULL; may be NULL */
	uint32_t place;                /* enum mk_cmd_place                     */
	uint32_t who;                  /* enum mk_cmd_who                       */
	/*
	 * How HTTP names it, below /api/v1: "PUT /accounts/{jid}/password". {NAME} stands for
	 * an argument. GET says that the command changes nothing. One that shows something, or changes it
	 * if more arguments are given, has two: "GET /log/level; PUT /log/level"; by GET it takes only the
	 * arguments in the path. NULL: "POST /commands/NAME"; it may change something.
	 */
	const char *rest;
	/*
	 * The fields of its answer, for OpenAPI: "count:int" for one record, "[jid, online:bool]"
	 * for a list of rows. A field is text unless int, bool, list or object follows it; any may be missing
	 * or null. "*" stands for fields whose names depend on the data. NULL: none are declared.
	 */
	const char *result;
};

/* Arguments by name; NULL, 0 or false when left out. JIDs and domains are normalised, also as text. */
MK_API const char *mk_cmd_arg(const struct mk_cmd *c, const char *name);
MK_API int64_t mk_cmd_arg_int(const struct mk_cmd *c, const char *name, int64_t dflt);
MK_API const struct mk_jid *mk_cmd_arg_jid(const struct mk_cmd *c, const char *name);
MK_API bool mk_cmd_flag(const struct mk_cmd *c, const char *name);
/* The JID of an account of this server; NULL after a failure that is told. */
MK_API const struct mk_jid *mk_cmd_arg_account(struct mk_cmd *c, const char *name,
	struct mk_store *st);
/* Of MK_ARG_FILE...: its descriptor, which is closed after the command; it may be a pipe.
 * -MK_EINVAL after mk_cmd_fail: this front end gives none. A command without such an argument
 * may ask too, and does not fail by that. */
MK_API int mk_cmd_file(struct mk_cmd *c);
/* Appends all text of fd, at most max bytes, to out (buf.h). A byte-order mark is skipped, and text
 * that is not UTF-8 is refused. 0, or -MK_EINVAL after mk_cmd_fail with the file's name. */
struct mk_buf;
MK_API int mk_cmd_read_text(struct mk_cmd *c, int fd, const char *name, size_t max, struct mk_buf *out);

/* For long commands. False: give up, because the caller has left, or the plugin or the server
 * stops. It is cheap, since it really looks only once a second. */
MK_API bool mk_cmd_goes_on(struct mk_cmd *c);
/* Sends a short line at once, if the caller is on the control socket. Older callers don't expect that, so do
 * it only as often as an integer argument `progress` asks for, in seconds; meerkatctl fills that in. */
MK_API void mk_cmd_progress(struct mk_cmd *c, const char *text);

/* The answer is a list of rows with named values (a table, or JSON). */
MK_API void mk_cmd_row(struct mk_cmd *c);                /* begins a row     */
MK_API void mk_cmd_str(struct mk_cmd *c, const char *key, const char *value);
MK_API void mk_cmd_int(struct mk_cmd *c, const char *key, int64_t value);
MK_API void mk_cmd_bool(struct mk_cmd *c, const char *key, bool value);
/*
 * A list is whole, or says that it is not: after its last row, call this if there are more.
 * next: what the argument `after` needs for the next page; copied. NULL if there is no cursor, as with a
 * command that removes what it lists.
 */
MK_API void mk_cmd_more(struct mk_cmd *c, const char *next);
/*
 * In place of mk_cmd_row, for things that are found in any order. The answer has the `limit`
 * rows with the lowest keys behind the argument `after`, in the order of bytes, and says whether there are
 * more. False: this row is not among them, so give it no values. key must be the row's first value, by
 * which the pages of a cluster's nodes are merged.
 */
MK_API bool mk_cmd_row_sorted(struct mk_cmd *c, const char *key, uint32_t limit);
/* In place of any row, an empty list with the reason for people. */
MK_API void mk_cmd_none(struct mk_cmd *c, const char *why);
/* Or plain text, shown as it is. */
MK_API void mk_cmd_text(struct mk_cmd *c, const char *fmt, ...)
	__attribute__((format(printf, 2, 3)));
/*
 * Runs a command as meerkatctl does; whether somebody may ask for it is the
 * caller's to decide. args: an object, an argument by each name; taken; NULL = none. done, on
 * this worker, gets {"ok": true, "rows": [...], "text": "..."}, as far as there are any, or
 * {"ok": false, "error": "...", "code": "..."}; also "warning": "...", if a
 * node of the cluster is missing in it; borrowed; or NULL, if i stops first (the
 * command runs on). Workers only.
 */
MK_API void mk_command_run(struct mk_inst *i, const char *name, struct mk_json *args,
	void (*done)(struct mk_inst *i, const struct mk_json *answer, void *data), void *data);
/* The same for an administrator of only this domain. The answer to what is not theirs to
 * do (enum mk_cmd_who) has the code "not-allowed". domain NULL: of the whole server. */
MK_API void mk_command_run_for(struct mk_inst *i, const struct mk_jid *domain, const char *name,
	struct mk_json *args, void (*done)(struct mk_inst *i, const struct mk_json *answer, void *data),
	void *data);
/* Who asks for a command. All strings may be NULL. */
struct mk_cmd_asker {
	uint32_t size;
	/* One of them, or none: an administrator of the whole server. */
	const struct mk_jid *domain;   /* administers only this                 */
	const struct mk_jid *account;  /* a user, bare                          */
	const char *name, *address;    /* for the log: "alice@example.org", "192.0.2.1" */
	bool is_token;                 /* has shown a token, no password        */
	/* What a token may be limited to: */
	bool only_reads;               /* commands that change nothing          */
	const char *commands;          /* these: "message send, account"; with their first word, all that
	                                * begin so                              */
};
struct mk_cmd_spool;           /* rows in a temporary file                 */
/* The answer. */
struct mk_cmd_told {
	uint32_t size;
	const char *code, *error;      /* why it was not done; NULL: it was     */
	const char *text, *warning;    /* as above; may be NULL                 */
	struct mk_str rows;            /* a JSON array as text; n 0: there is none */
	bool is_record;                /* rows has one, which is a thing and no list */
	bool is_missing;               /* no plugin that runs has the command */
	bool has_more;                 /* the list is not whole (mk_cmd_more)   */
	const char *next;              /* its cursor, or NULL                   */
	/* Only with may_spool, else NULL. If *spool is not NULL, it has the text in place of rows. The
	 * callback takes it by clearing *spool. */
	struct mk_cmd_spool **spool;
};
/*
 * mk_command_run for anybody; what asker may not do is answered with the code
 * "not-allowed". asker is copied. The answer is text, ready to be sent, which is much faster for long
 * lists. told is borrowed; NULL: i stops first. Workers only.
 */
MK_API void mk_command_ask(struct mk_inst *i, const struct mk_cmd_asker *asker, const char *name,
	struct mk_json *args, void (*done)(struct mk_inst *i, const struct mk_cmd_told *told, void *data),
	void *data);
/* mk_command_ask with a bound on the memory that the rows take. */
struct mk_cmd_bounds {
	uint32_t size;
	/* What becomes of rows whose text exceeds `memory` bytes. False: the answer has the code "limit".
	 * True: they go to a spool; an asker who has four spools already gets "try-again". */
	bool may_spool;
	uint64_t memory;
};
MK_API void mk_command_ask_within(struct mk_inst *i, const struct mk_cmd_asker *asker,
	const struct mk_cmd_bounds *bounds, const char *name, struct mk_json *args,
	void (*done)(struct mk_inst *i, const struct mk_cmd_told *told, void *data), void *data);
/* Bytes that have not been read yet. */
MK_API uint64_t mk_cmd_spool_left(const struct mk_cmd_spool *s);
/* Reads on; the number of bytes, 0 at the end, or -MK_EIO. Jobs only. */
MK_API int mk_cmd_spool_read(struct mk_cmd_spool *s, char *to, uint32_t room);
/* Clears *s; NULL is fine. Removing a large file may take a while, so prefer a job. */
MK_API void mk_cmd_spool_free(struct mk_cmd_spool **s);
/* Adds a line to the answer's warning. */
MK_API void mk_cmd_warn(struct mk_cmd *c, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
/* One line for the person; returns err. */
MK_API int mk_cmd_fail(struct mk_cmd *c, int err, const char *fmt, ...)
	__attribute__((format(printf, 3, 4)));

MK_END_DECLS
#endif
