/*
 * ctl/client/tool.h - the parts of meerkatctl among themselves
 *
 * The table of commands is the answer to the command `commands`: an array of
 * {"name", "doc", "args": [{"name", "type", "optional", "doc", "values"}]}.
 */
#ifndef MK_CTL_CLIENT_TOOL_H
#define MK_CTL_CLIENT_TOOL_H

#include <jansson.h>
#include <stdbool.h>
#include <stdio.h>
#include <sys/types.h>

/* ---- meerkatctl.c ------------------------------------------------------------------- */

enum { EXIT_FAILED = 1, EXIT_USAGE = 2, EXIT_NO_SERVER = 3 };

/* Returns 0, or an exit status after printing an error (unless is_quiet). */
int connect_server(const char *path, bool is_quiet);
/* The server's answer, or that of the meerkatd that describes its commands. Takes args. */
json_t *ask(const char *command, json_t *args);
/* Prints the answer, and returns the exit status. */
int show(const json_t *answer, bool as_json);
/* The next line of standard input, with any system's line ending; NULL: there is none. free() it. */
char *next_line(void);
/* The same, not shown while it is typed. `name` is the question. */
char *ask_secret(const char *name);
/* Parses the arguments that follow a command. Returns NULL after printing an error. *from_stdin is set
 * to the name of a word-list argument that must be read from standard input. */
json_t *parse_args(const json_t *command, int argc, char **argv, const char **from_stdin);
/* Runs the meerkatd beside this program, or where it is installed, with `what` and an argument (may be
 * NULL) on a configuration (may be NULL). Its status. */
int run_meerkatd(const char *what, const char *argument, const char *config);
/* The same; returns its output without the last line end, or NULL after a message. free() it. */
char *read_meerkatd(const char *what, const char *argument, const char *config);
/* The answer of the installed meerkatd to `commands`, which has those of all installed plugins. NULL if it
 * can't be compared with the server's. */
json_t *ask_installed_commands(void);
/* The control socket that a configuration (NULL: the installed one) names, or NULL after a message. */
char *socket_of(const char *file);

/* The path of a program beside this one, or where it is installed. */
bool beside(const char *name, char *path, size_t size);
/* Tells the user errno, as the reason why such a program did not start. Returns -1. */
pid_t not_started(const char *name);

/* ---- help.c --------------------------------------------------------------------------- */

void print_everyday_commands(void);
/* On a terminal, says that `backup list` has written a file. It can't be refused: scripts may rely on it. */
void question_backup_name(const json_t *table, const char *file);
/* Says that the table has no such command, and which one may be meant. The status to end with. */
int no_command(const json_t *table, int argc, char **argv);

/* ---- import.c ------------------------------------------------------------------------- */

/* Turns "import [verify] PATH ..." into "account import - ..." or "account verify - ...", and standard input
 * into what meerkat-convert makes of PATH. words has room for one more. The process that converts, or -1
 * after a message. */
pid_t import_begin(char **words, int *n);
/* The status to end with after `account verify`. */
int verify_status(const json_t *answer);
/* The same after `account import`. */
int import_status(const json_t *answer);
/* What to tell for this error of the server. */
const char *import_error(const char *error);
/* Asks for reports of progress, if the command has them and the caller has not said how often. */
void progress_ask(const json_t *command, json_t *args);
/* Settles whether the server talks to the converter of import_begin, which waits for that. */
void marks_ask(const json_t *command, json_t *args);
/* False if the line from the server (may be NULL) is no such report. */
bool progress_show(const json_t *answer);

/* ---- findings.c ----------------------------------------------------------------------- */

/* These return the status to end with. config NULL: the installed one, if knows_config. */
int show_findings(const json_t *answer, bool as_json);
int check_without_server(const char *config, bool knows_config, bool as_json);

/* ---- escape.c ------------------------------------------------------------------------- */

/* Control characters become \n, \x1b or \u009b. Text of several lines keeps its line ends and tabs. */
enum escape_mode { ESCAPE_CELL, ESCAPE_TEXT, ESCAPE_JSON };
void put_escaped(FILE *f, const char *text, enum escape_mode mode);
/* To standard output, with the flags of json_dumps. It reads back as the same value. */
void put_json(const json_t *value, size_t flags);
/* Escapes all strings within value, in place. */
void escape_cells(json_t *value);

/* ---- setup.c -------------------------------------------------------------------------- */

/* The command's description, in the format of the table of commands. */
json_t *setup_command(void);
/* path: of the control socket; NULL: the one that the configuration names. The status to end with. */
int setup(const char *path, const char *config, int argc, char **argv);
/* Without systemd, as in a container: the configuration of the server at that socket, or NULL. free() it. */
char *setup_running_config(const char *socket);

/* ---- webchat.c ------------------------------------------------------------------------ */

/* The command's description, in the format of the table of commands. */
json_t *webchat_command(void);
/* folder NULL: the default of the plugin webchat. */
bool webchat_is_installed(const char *folder);
/* These two return the status to end with. archive NULL: it is downloaded. */
int webchat_install(const char *archive, const char *folder);
int webchat_run(int argc, char **argv);

/* ---- restore.c ------------------------------------------------------------------------ */

/* Whether the file is a backup that was made with --all. */
bool restore_has_files(const char *path);
/* The arguments of a command line `restore ...`, read without a server; NULL if it is anything else. */
json_t *restore_args(int argc, char **argv);
/* These return the status to end with. args: of the command `restore`, whose file is open. */
int restore_with_files(json_t *args, const char *socket, bool as_json);
/* config, socket: as named by -c and -s, or NULL. */
int restore_without_server(json_t *args, const char *config, const char *socket, bool as_json);

/* ---- join.c --------------------------------------------------------------------------- */

/* Runs `cluster join` and writes its settings. Returns the status to end with. */
int join_cluster(json_t *args, bool as_json);
/* Whether this command enables the plugin region, if that does not run yet. */
bool sets_up_region(const char *noun, const char *verb);
/* These two return 0, or the status to end with after a message. command: "plugin start", "plugin stop". */
int ask_region_plugin(const char *command, bool as_json);
/* Checks such a command by a dry run, and adds the plugin's listener if it has none. */
int prepare_region(const char *command, json_t *args, bool as_json);

/* ---- mongooseim.c --------------------------------------------------------------------- */

/* Runs a command line of mongooseimctl on the control socket at path. The status to end with. */
int mongooseim(const char *path, int argc, char **argv);

/* ---- top.c: `top`, live ------------------------------------------------------------- */

/* The argument that only this program knows, as in the table of commands. */
json_t *top_once(void);
/* Runs until the user quits, and returns the exit status. */
int top(json_t *args);

/* ---- remote.c: a server on another machine ----------------------------------------- */

/* token_file NULL: $MEERKAT_TOKEN; ca: certificates to trust, NULL: the system's. All are borrowed until
 * remote_close. False after a message. */
bool remote_open(const char *url, const char *token_file, const char *ca);
bool remote_is_open(void);
void remote_close(void);
/* As ask; NULL: *why tells why there is no answer. */
json_t *remote_ask(const char *command, const json_t *args, const char **why);

/* ---- table.c: finding in the table of commands --------------------------------------- */

/* The string member of o with this key, or "". */
const char *field(const json_t *o, const char *key);
bool is_type(const json_t *argument, const char *type);
bool is_optional(const json_t *argument);
/* Whether it is only given as --NAME, never by its place. */
bool is_named(const json_t *argument);
/* An array; of no length if the command takes nothing. */
const json_t *arguments(const json_t *command);
/* Finds the command whose name is the longest prefix of argv. *words is the length of that prefix. */
const json_t *find(const json_t *table, int argc, char **argv, int *words);
const json_t *argument(const json_t *command, const char *name, size_t n);
/* The next positional argument after those in `have`. */
const json_t *next_argument(const json_t *command, const json_t *have);

/* ---- complete.c ------------------------------------------------------------------------ */

/* Prints the completions of the last word of argv, one per line. Only with_addresses are accounts and rooms
 * among them. */
void complete(const json_t *table, int argc, char **argv, bool with_addresses);
/* Prints the script for a shell, which calls `meerkatctl complete` by the words of `self`.
 * false: no such shell. */
bool completion(const char *shell, const char *self);

#endif
