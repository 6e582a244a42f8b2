/*
 * graphql/cli.c - the command `graphql run`: a command line of mongooseimctl
 *
 * meerkatctl passes the words on as they are, since only the server has the schema. The command's job reads
 * them, hands the document to a worker, and waits for the answer.
 */
#include "json.h"
#include "operation.h"

#include <meerkat/carry.h>
#include <pthread.h>
#include <stdatomic.h>

enum { STATUS_OK, STATUS_ERROR, STATUS_USAGE };        /* of mongooseimctl */
/* The operations' own commands need threads of the pool in which these jobs wait. */
enum { WAITING_MAX = 3 };

/* ---- running a document ------------------------------------------------------------------- */

struct waiter {
	pthread_mutex_t lock;
	pthread_cond_t done;
	bool is_done;
	struct mk_arena *arena;        /* the worker's until is_done            */
	const char *document;
	const struct gql_value *variables;
	struct mk_str answer;          /* n 0: the plugin stops                 */
};

static void wake(void *data)
{
	struct waiter *w = data;

	pthread_mutex_lock(&w->lock);
	w->is_done = true;
	pthread_cond_signal(&w->done);
	pthread_mutex_unlock(&w->lock);
}

static void on_answer(struct run *x, int status, struct mk_str body)
{
	struct waiter *w = x->caller;

	if (status != 503)
		w->answer = body;
	wake(w);
}

static void on_worker(struct mk_inst *i, struct mk_entity *, const struct mk_jid *, void *data)
{
	struct waiter *w = data;
	struct run *x = mk_arena_alloc(w->arena, sizeof *x);

	*x = (struct run){ .r.arena = w->arena, .r.schema = &table_admin, .inst = i, .is_known = true,
		.asker = { .size = sizeof x->asker, .name = "graphql run" }, .may_change = true,
		.is_trusted = true, .on_answer = on_answer, .caller = w };
	run_document(x, w->document, NULL, w->variables);
}

static int answer(struct mk_cmd *c, int status, bool is_json, const char *output)
{
	mk_cmd_row(c);
	mk_cmd_int(c, "status", status);
	mk_cmd_bool(c, "is_json", is_json);
	mk_cmd_str(c, "output", output);
	return 0;
}

static int execute(struct mk_inst *i, struct mk_cmd *c, struct mk_arena *a, const char *document,
	const struct mk_json *variables)
{
	static _Atomic unsigned waiting;
	struct waiter w = { PTHREAD_MUTEX_INITIALIZER, PTHREAD_COND_INITIALIZER, .arena = a,
		.document = document, .variables = variables != NULL ? value_of_json(a, variables) : NULL };
	struct mk_jid *anywhere = NULL;

	if (atomic_fetch_add(&waiting, 1) >= WAITING_MAX) {
		atomic_fetch_sub(&waiting, 1);
		return mk_cmd_fail(c, -MK_EAGAIN, "%d such commands are running already", WAITING_MAX);
	}
	/* Any worker will do, and an address chooses one. */
	mk_jid_parsez("graphql.invalid", &anywhere);
	mk_entity_post(i, anywhere, on_worker, &w, wake);
	mk_jid_unref(&anywhere);
	pthread_mutex_lock(&w.lock);
	while (!w.is_done)
		pthread_cond_wait(&w.done, &w.lock);
	pthread_mutex_unlock(&w.lock);
	pthread_cond_destroy(&w.done);
	pthread_mutex_destroy(&w.lock);
	atomic_fetch_sub(&waiting, 1);
	if (w.answer.n == 0)
		return mk_cmd_fail(c, -MK_ECLOSED, "the plugin stopped before the operation had finished");
	/* Errors come first. mk_json_read would refuse the NULs of a token. */
	const char *output = mk_arena_strndup(a, w.answer.p, w.answer.n);
	const bool has_failed = strncmp(output, "{\"errors\":", strlen("{\"errors\":")) == 0;

	return answer(c, has_failed ? STATUS_ERROR : STATUS_OK, true, output);
}

/* ---- help --------------------------------------------------------------------------------- */

static void list_item(struct mk_buf *t, const char *name, const char *about)
{
	about = about != NULL ? about + strspn(about, " \t\n") : "";
	mk_buf_printf(t, "  %-26s %.*s\n", name, (int)strcspn(about, "\n"), about);
}

static void list_categories(struct mk_buf *t)
{
	mk_buf_printf(t, "Usage: mongooseimctl CATEGORY COMMAND [--NAME VALUE]...\n\nCategories:\n");
	for (enum gql_defined kind = GQL_QUERY; kind <= GQL_SUBSCRIPTION; kind++)
		for (const struct gql_item *f = table_admin.root[kind]->items; f != NULL; f = f->next) {
			enum gql_defined first = GQL_QUERY;

			while (first <= kind && operation_category(first, f->name) == NULL)
				first++;
			if (first == kind)
				list_item(t, f->name, f->description);
		}
	mk_buf_printf(t, "\nWithout a category:\n");
	list_item(t, "graphql DOCUMENT", "Runs a GraphQL query or mutation.");
	list_item(t, "status, stop, restart", "As in meerkatctl.");
	list_item(t, "started, stopped", "Wait until the server runs, or has ended.");
	mk_buf_printf(t, "\nA category alone lists its commands.\n");
}

static void list_commands(struct mk_buf *t, const char *category)
{
	mk_buf_printf(t, "Usage: mongooseimctl %s COMMAND [--NAME VALUE]...\n\nCommands:\n", category);
	for (enum gql_defined kind = GQL_QUERY; kind <= GQL_SUBSCRIPTION; kind++)
		for (const struct gql_item *f = operation_commands(operation_category(kind, category));
		     f != NULL; f = f->next)
			list_item(t, f->name, f->description);
	mk_buf_printf(t, "\n--help after a command lists its arguments.\n");
}

static void list_arguments(struct mk_arena *a, struct mk_buf *t, const struct operation *o)
{
	mk_buf_printf(t, "Usage: mongooseimctl %s %s [--NAME VALUE]...\n\nArguments and their types:\n",
		o->category->name, o->command->name);
	for (const struct gql_item *arg = o->command->args; arg != NULL; arg = arg->next)
		list_item(t, arg->name, gql_type_text(a, arg->type));
	mk_buf_printf(t, "\n! marks what is required. Write lists and input objects as JSON.\n");
}

/* ---- the command line --------------------------------------------------------------------- */

static const char *word(const struct mk_json *words, size_t k)
{
	return mk_json_text(mk_json_at(words, k), NULL);
}

/* NULL: text is no value of this type. */
static struct mk_json *read_value(const struct gql_type *type, const char *text)
{
	const struct gql_definition *inner = schema_inner(&table_admin, type);
	struct mk_json *value = NULL;
	int64_t n;

	if (type->of != NULL || inner->kind == GQL_INPUT || mk_streq(inner->name, "Boolean"))
		return mk_json_read(mk_strz(text), NULL, &value) == 0 ? value : NULL;
	if (mk_streq(inner->name, "Int") || mk_streq(inner->name, "PosInt") ||
	    mk_streq(inner->name, "NonNegInt"))
		return mk_parse_int(mk_strz(text), INT64_MIN, INT64_MAX, &n) == 0 ? mk_json_new_int(n) : NULL;
	return mk_json_new_text(mk_strz(text));
}

/* False: t says what is wrong. */
static bool read_arguments(struct mk_buf *t, const struct operation *o, const struct mk_json *words,
	struct mk_json *variables)
{
	for (size_t k = 2; word(words, k) != NULL; k += 2) {
		const char *name = word(words, k), *text = word(words, k + 1);
		const struct gql_item *arg;
		struct mk_json *value;

		if (strncmp(name, "--", 2) != 0 || text == NULL) {
			mk_buf_printf(t, "Each argument needs the form --NAME VALUE.\n");
			return false;
		}
		arg = item_named(o->command->args, name + 2);
		value = arg != NULL ? read_value(arg->type, text) : NULL;
		if (value == NULL) {
			mk_buf_printf(t, arg == NULL ? "Unknown argument: %s\n" : "Invalid value for %s\n",
				name);
			return false;
		}
		mk_json_put(variables, arg->name, value);
	}
	for (const struct gql_item *arg = o->command->args; arg != NULL; arg = arg->next)
		if (arg->type->is_needed && mk_json_get(variables, arg->name) == NULL)
			mk_buf_printf(t, "Missing argument: --%s\n", arg->name);
	return t->n == 0;
}

static int run_operation(struct mk_inst *i, struct mk_cmd *c, struct mk_arena *a, struct mk_buf *t,
	const struct operation *o, const struct mk_json *words)
{
	bool wants_help = mk_json_count(words) == 3 && mk_streq(word(words, 2), "--help");
	struct mk_json *variables = mk_json_object();
	int r;

	if (!wants_help && read_arguments(t, o, words, variables)) {
		r = execute(i, c, a, operation_document(a, o), variables);
	} else {
		list_arguments(a, t, o);
		r = answer(c, wants_help ? STATUS_OK : STATUS_ERROR, false, mk_buf_z(t));
	}
	mk_json_free(&variables);
	return r;
}

static int run_words(struct mk_inst *i, struct mk_cmd *c, struct mk_arena *a, struct mk_buf *t,
	const struct mk_json *words)
{
	const char *category = word(words, 0), *command = word(words, 1);
	struct operation o;

	if (category == NULL) {
		list_categories(t);
		return answer(c, STATUS_USAGE, false, mk_buf_z(t));
	}
	if (mk_streq(category, "graphql"))
		return command != NULL && mk_json_count(words) == 2 ? execute(i, c, a, command, NULL)
			: answer(c, STATUS_ERROR, false, "Usage: mongooseimctl graphql DOCUMENT\n");
	if (operation_category(GQL_QUERY, category) == NULL &&
	    operation_category(GQL_MUTATION, category) == NULL) {
		mk_buf_printf(t, "Unknown category: %s\n", category);
		list_categories(t);
		return answer(c, STATUS_ERROR, false, mk_buf_z(t));
	}
	if (command != NULL && operation_find(category, command, &o))
		return run_operation(i, c, a, t, &o, words);
	if (command != NULL)
		mk_buf_printf(t, "Unknown command: %s\n", command);
	list_commands(t, category);
	return answer(c, command != NULL ? STATUS_ERROR : STATUS_OK, false, mk_buf_z(t));
}

static int run(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	struct mk_json *words = NULL;
	bool is_valid = mk_json_read(mk_strz(mk_cmd_arg(c, "words")), NULL, &words) == 0 &&
		mk_json_type_of(words) == MK_JSON_ARRAY;
	struct mk_buf t = { 0 };
	int r;

	for (size_t k = 0; is_valid && k < mk_json_count(words); k++)
		is_valid = word(words, k) != NULL;
	r = is_valid ? run_words(i, c, mk_store_arena(st), &t, words)
		: mk_cmd_fail(c, -MK_EINVAL, "'words' must be a JSON array of strings");
	mk_json_free(&words);
	mk_buf_free(&t);
	return r;
}

/* The words may contain passwords, so the log has only the commands that the operation runs. */
static const struct mk_arg args[] = { { "words", MK_ARG_TEXT | MK_ARG_PRIVATE, false,
	"the command line, as a JSON array" }, { 0 } };
/* The operation runs with all rights, whatever a token is limited to. */
static const struct mk_command command = { .size = sizeof command, .name = "graphql run",
	.doc = "Runs a command line of mongooseimctl. 'meerkatctl mongooseim' is the way to call it.",
	.args = args, .run = run, .place = MK_CMD_HERE | MK_CMD_THIS_REGION, .who = MK_CMD_NO_TOKEN,
	.rest = "POST /graphql-commands", .result = "[status:int, is_json:bool, output]" };
const struct mk_command *const cli_commands[] = { &command, NULL };
