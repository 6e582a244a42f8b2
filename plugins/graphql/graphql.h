/*
 * graphql/graphql.h - a request on its way through the plugin
 *
 * graphql.c reads it and sends the answer, run.c runs the commands that it needs, one after the
 * other, and write.c makes the answer from their results, by the shapes of operations.graphql
 * (shape.c).
 */
#ifndef GRAPHQL_GRAPHQL_H
#define GRAPHQL_GRAPHQL_H

#include <meerkat/buf.h>
#include <meerkat/step.h>
#include <meerkat/svc/http.h>
#include "../lib/as-account/as-account.h"
#include "check.h"

struct type_settings { struct mk_conf_list not_loaded; };
struct settings {
	int64_t depth, aliases, fields, max_answer, max_admin_answer, max_streams;
	bool traffic, refuse_duplicates, keep_logins;
	struct mk_conf_list allowed_categories;
	struct mk_conf_map host_types;
	const char *graphiql, *export_folder;
};

/* The result of one command. */
struct told {
	struct told *next;             /* the one before it                     */
	const struct gql_directive *step;      /* @run, of operations.graphql   */
	struct mk_str rows;            /* run_keep_rows                         */
	bool is_answer;                /* of a command or stanza, even without rows */
	bool is_open;                  /* the step goes on, with:               */
	const char *cursor;            /* its next page, or NULL                */
	size_t done;                   /* the value of `for` at this index      */
	bool has_more;                 /* only the first page was read          */
	struct mk_json *json;          /* rows, parsed on demand */
	const char *text;
	const char *code, *error;      /* why it was not done; NULL: it was     */
	bool is_missing;               /* no running plugin has the command     */
	bool lacks_room;               /* its message was refused for now       */
};

/* One run of an operation. An operation that takes a list has one part per item. */
struct part {
	struct part *next;
	const struct gql_value *item;  /* or NULL                               */
	struct told *told;             /* the last one first                    */
	const struct gql_value *result;        /* of the step that ended it, or NULL */
};

/* A field that is an operation. */
struct call {
	struct call *next;
	struct chosen *group, *chosen; /* "account", or NULL; "countUsers"      */
	const struct gql_selection *operation; /* in operations.graphql; NULL: it is left out */
	const struct gql_value *args;
	const char *subject;           /* the address that it is about, or NULL */
	uint32_t workarounds;          /* a bit for each that is on for that address */
	struct part *part;
	/* while it runs */
	struct part *now;
	const struct gql_directive *step;
	size_t begin, end;             /* of its value in run.values, once it is written */
	bool is_void;                  /* that is null, which its type does not allow */
};

struct run {
	struct request r;
	struct mk_inst *inst;
	const struct mk_http *http;
	struct mk_http_req *req;
	struct mk_cmd_asker asker;     /* who asks; of what follows, too        */
	const struct mk_jid *me;       /* an account, or NULL                   */
	bool is_known, is_for_users;   /* has logged in; by the schema of users */
	bool is_stream;                /* a subscription                        */
	int64_t max_streams;           /* of an account, by the settings        */
	bool has_traffic;              /* by the settings                       */
	struct call *first, *now, *unwritten;
	struct mk_arena *scratch;      /* of one step, or of writing one call   */
	bool is_refused;               /* access denied; see r.problem          */
	bool lacks_value;              /* the call being written has null in a non-null field */
	struct mk_json *errors;
	struct mk_buf values;          /* of the calls that are written, as JSON */
	/* Bytes. `size` bounds the rows that are held at a time, and also the answer. */
	uint64_t size, held, read, written;
	uint64_t charged;              /* to the memory budget                  */
	bool is_short;                 /* the budget had no room; see r.problem */
	bool is_written;               /* the job has run                       */
	struct mk_str answer;
	bool may_change;               /* mutations are allowed                 */
	bool is_trusted;               /* depth, aliases and fields are not bounded */
	struct mk_conf_list allowed;   /* categories, in the arena; n 0: all    */
	/* Gets the answer in place of the HTTP client, once; or NULL. With it, http and req may be NULL. */
	void (*on_answer)(struct run *x, int status, struct mk_str body);
	void *caller;
};

/* ---- graphql.c, and who brings documents to it ------------------------------------------ */

/* Checks a document, runs it and answers. name: of its operation, or NULL. On a worker. */
void run_document(struct run *x, const char *query, const char *name, const struct gql_value *variables);
/* Whether allowed_categories, of the plugin or the listener, excludes this field of the root. */
bool run_disables(const struct run *x, const char *category);

/* admin-rest.c: answers x's request. */
void admin_rest(struct run *x, bool is_administrator);
/* cli.c */
extern const struct mk_command *const cli_commands[];
/* page.c: answers with GraphiQL's page, or with one of its files. */
#define PAGE_FILES "/api/graphql/graphiql/"
void page_show(struct run *x);
void page_file(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r);

/* ---- table.c: schemas, and what operations do ------------------------------------------- */

int table_start(struct mk_inst *i);
void table_stop(void);
extern struct schema table_admin, table_user;
/* kind: GQL_QUERY...; group: "account", or "root". NULL: it is left out. */
const struct gql_selection *table_operation(bool is_for_users, enum gql_defined kind, const char *group,
	const char *name);
/* A directive that a group has for all of its operations, in both schemas; or NULL. */
const struct gql_directive *table_common(const struct chosen *group, const char *directive);
/* The argument of that name of the first step that has one, or NULL. */
const struct gql_value *table_setting(const struct gql_selection *operation, const char *name);

/* ---- condition.c ------------------------------------------------------------------------ */

/* Sets c->subject and c->workarounds. */
void condition_prepare(const struct run *x, struct call *c);
/* Whether w was on for the subject of c when the call began. */
bool call_workaround(const struct call *c, const struct mk_workaround *w);
/* Whether the plugin that the group of c needs is known not to run, or the group is in not_loaded. */
bool condition_lacks_plugin(const struct run *x, const struct call *c);
/* Of a step that is no @run. address: its argument `at`. False: it fails. */
bool condition_holds(const struct run *x, const struct gql_directive *step, const char *address);
/* Gives t the code and message of its step's failure. */
void condition_fail(struct run *x, struct told *t, const char *address);

/* ---- run.c ------------------------------------------------------------------------------ */

/* Plans the calls and checks the caller's rights. If it returns false, x->r.problem has the reason. */
bool run_plan(struct run *x);
/* Runs the plan, then calls run_done on the same worker. */
void run_start(struct run *x);
/* graphql.c: answers with one error. */
void run_refuse(struct run *x, int status, const char *code, const char *message);
/* graphql.c; is_stopping: the plugin stops. */
void run_done(struct run *x, bool is_stopping);
/* For ask.c: run_told returns the current step's result, to be filled in. run_on continues with the
 * next step. */
struct told *run_told(struct run *x);
void run_on(struct run *x);
/* The partial result of the current step if that is not finished, or NULL. */
struct told *run_in_pages(const struct run *x);
/* Whether the step that runs goes on after a failure with this code. */
bool run_tolerates(struct run *x, const char *code);
/* Adds a copy of rows, a JSON array, to those of t. */
void run_keep_rows(struct run *x, struct told *t, struct mk_str rows);
/* Empties x->scratch. */
void run_clear_scratch(struct run *x);

/* ---- events.c --------------------------------------------------------------------------- */

/* Whether there can be a stream of what the checked document x asks for; false: x->r.problem says why. */
bool events_check(struct run *x);
/* Answers with the event stream, once all commands have run. */
void events_begin(struct run *x);

/* What one event tells: the fields that the document asked for. */
struct form;
typedef struct mk_json *form_value_fn(struct mk_arena *a, const char *name, const void *about);
struct mk_str form_event(const struct form *f, struct mk_arena *a, int64_t id, form_value_fn *fn,
	const void *about);
void form_free(struct form **f);

/* ---- traffic.c -------------------------------------------------------------------------- */

int traffic_start(struct mk_inst *i);
/* Answers x with a stream of all stanzas. Takes form. */
void traffic_open(struct run *x, struct form *form);
/* The callbacks of struct mk_http_stream, given the request's `own`. False if that is not a traffic
 * stream. */
bool traffic_taken(void *own);
bool traffic_lost(void *own);
void traffic_worker_stop(void);

/* ---- ask.c ------------------------------------------------------------------------------------- */

/* Attributes of a stanza. Except for `from`, NULL keeps what the XML has. */
struct envelope { const char *type, *id, *from, *to; };
/* Sends xml as the account e->from; then calls run_on. */
void ask_begin(struct run *x, const char *xml, const struct envelope *e);

/* ---- export.c --------------------------------------------------------------------------- */

/* Writes rows, which stay valid meanwhile, into a new ZIP file of this name; then calls run_on. */
void export_begin(struct run *x, const char *name, struct mk_str rows);
/* export-csv.c: one of MongooseIM's files, in a, and its static name. n 0: no row belongs into it. */
enum { EXPORT_CSV_FILES = 13 };
struct mk_str export_csv(struct mk_arena *a, const struct mk_json *rows, unsigned index,
	const char **name_out);

/* ---- shape.c ---------------------------------------------------------------------------- */

struct scope {
	struct run *run;
	const struct call *call;
	struct part *part;
	struct mk_str row;             /* in a list, as JSON; or n 0            */
};
/* What a value of operations.graphql stands for: $NAME is a member of a row, an argument, or the asker.
 * For the caller to free. */
struct mk_json *shape(const struct scope *s, const struct gql_value *v);
/* Whether v stands for a list with v->first for each row; for an object with v's members. */
bool shape_is_each_row(const struct scope *s, const struct gql_value *v);
bool shape_is_object(const struct gql_value *v);
/* The rows of such a list, in its order, and then one with n 0. In the run's scratch. */
const struct mk_str *shape_each_row(const struct scope *s);
/* The rows that $_rows stands for, as text. */
struct mk_str shape_rows(const struct part *p);
/* XML: a text, in which what $NAME stands for is escaped, or a list of such; other values are XML already. */
const char *shape_xml(const struct scope *s, const struct gql_value *v);

/* ---- write.c, meta.c -------------------------------------------------------------------- */

/* In a job: takes what the answer needs from the calls that have finished, and frees their rows. */
void write_finished(struct run *x);
/* In a job: builds x->answer. */
void write_answer(struct run *x);
/* Frees what is not in the arena. */
void write_end(struct run *x);
/* Of introspection: the field c of the schema or of the root. NULL: null. */
struct mk_json *meta_schema(struct run *x, struct chosen *c);
struct mk_json *meta_type(struct run *x, struct chosen *c);
/* Counts one more value, with so many bytes of name and text; false: the answer is too long. */
bool write_one(struct run *x, size_t bytes);
/* Charges the rows and values that x holds to the memory budget. Sets r.problem if that has no room. */
void write_charge(struct run *x);

#endif
