/*
 * http-api/table.c - maps HTTP routes to commands
 *
 * The table is built from the output of the command `commands`, which gives each one's route. It is
 * immutable, reference-counted and shared by the workers. A request for an unknown route has it
 * rebuilt, since the plugins may have changed.
 */
#include "http-api.h"

#include <pthread.h>
#include <stdatomic.h>

#define TOO_YOUNG 1000000              /* usec: the minimum time between rebuilds */

struct counted {
	struct table t;                /* first                                 */
	_Atomic uint32_t refs;
	mk_usec since;
	struct mk_json *commands;
	struct mk_arena *arena;        /* holds this struct                     */
};
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct counted *current;

static void release(struct counted *c)
{
	struct mk_arena *a;

	if (c == NULL || atomic_fetch_sub(&c->refs, 1) != 1)
		return;
	a = c->arena;
	mk_json_free(&c->commands);
	mk_arena_free(&a);
}

static struct counted *hold(void)
{
	struct counted *c;

	pthread_mutex_lock(&lock);
	c = current;
	if (c != NULL)
		atomic_fetch_add(&c->refs, 1);
	pthread_mutex_unlock(&lock);
	return c;
}

static void replace(struct counted *with)
{
	struct counted *old;

	pthread_mutex_lock(&lock);
	old = current;
	current = with;
	pthread_mutex_unlock(&lock);
	release(old);
}

static struct counted *counted_of(const struct table *t)
{
	return (struct counted *)(uintptr_t)t;
}

const struct table *table_ref(const struct table *t)
{
	atomic_fetch_add(&counted_of(t)->refs, 1);
	return t;
}

void table_unref(const struct table *t)
{
	release(counted_of(t));
}

void table_forget(void) { replace(NULL); }

/* ---- making it -------------------------------------------------------------------------- */

const char *command_name(const struct mk_json *command)
{
	return mk_json_text(mk_json_get(command, "name"), "");
}

const struct mk_json *command_arg(const struct mk_json *command, const char *name)
{
	const struct mk_json *args = mk_json_get(command, "args");

	for (size_t k = 0; k < mk_json_count(args); k++)
		if (strcmp(mk_json_text(mk_json_get(mk_json_at(args, k), "name"), ""), name) == 0)
			return mk_json_at(args, k);
	return NULL;
}

bool arg_is(const struct mk_json *arg, const char *type)
{
	return strcmp(mk_json_text(mk_json_get(arg, "type"), ""), type) == 0;
}

bool arg_has_fields(const struct mk_json *arg)
{
	return arg_is(arg, "words") && mk_streq(mk_json_text(mk_json_get(arg, "name"), ""), "fields");
}

static uint32_t method_of(struct mk_str name)
{
	static const struct { const char *name; uint32_t method; } all[] = { { "GET", MK_HTTP_GET },
		{ "POST", MK_HTTP_POST }, { "PUT", MK_HTTP_PUT }, { "PATCH", MK_HTTP_PATCH },
		{ "DELETE", MK_HTTP_DELETE } };

	for (size_t k = 0; k < sizeof all / sizeof *all; k++)
		if (mk_str_eqz(name, all[k].name))
			return all[k].method;
	return 0;
}

static void add_route(struct counted *c, const struct mk_json *command, struct mk_str text,
	bool is_one_of_two)
{
	struct route *r = &c->t.route[c->t.n];
	size_t method = 0;
	char *path;

	while (method < text.n && text.p[method] != ' ')
		method++;
	*r = (struct route){ .method = method_of((struct mk_str){ text.p, method }), .command = command };
	if (r->method == 0 || method + 2 > text.n || text.p[method + 1] != '/')
		return;
	r->path = path = mk_arena_strndup(c->arena, text.p + method + 1, text.n - method - 1);
	r->takes_path_only = is_one_of_two && r->method == MK_HTTP_GET;
	for (const char *p = path; *p == '/' && r->n < SEGMENTS; p += r->segment[r->n++].n)
		r->segment[r->n] = (struct mk_str){ p + 1, strcspn(p + 1, "/") }, p++;
	c->t.n++;
}

/* Files are on the machine of whoever runs meerkatctl. */
static bool needs_file(const struct mk_json *command)
{
	const struct mk_json *args = mk_json_get(command, "args");

	for (size_t k = 0; k < mk_json_count(args); k++)
		if (arg_is(mk_json_at(args, k), "file") || arg_is(mk_json_at(args, k), "new-file"))
			return true;
	return false;
}

/* "GET /log/level; PUT /log/level" */
static void add_command(struct counted *c, const struct mk_json *command)
{
	const char *rest = mk_json_text(mk_json_get(command, "rest"), NULL);
	bool is_two;

	if (needs_file(command))
		return;
	if (rest == NULL) {
		char *own = mk_arena_printf(c->arena, "POST /commands/%s", command_name(command));

		for (char *p = own + strlen("POST "); (p = strchr(p, ' ')) != NULL; )
			*p = '/';
		rest = own;
	}
	is_two = strchr(rest, ';') != NULL;
	for (; *rest != '\0'; rest += *rest == ';') {
		rest += strspn(rest, " ");
		add_route(c, command, (struct mk_str){ rest, strcspn(rest, ";") }, is_two);
		rest += strcspn(rest, ";");
	}
}

/* Takes commands. */
static struct counted *counted_new(struct mk_json *commands)
{
	struct mk_arena *a = mk_arena_new();
	struct counted *c = mk_arena_alloc(a, sizeof *c);
	const struct mk_json *rows = mk_json_get(commands, "rows");

	c->arena = a;
	c->commands = commands;
	atomic_init(&c->refs, 1);
	c->since = mk_now_usec();
	c->t.route = mk_arena_alloc(a, (2 * mk_json_count(rows) + 1) * sizeof *c->t.route);
	for (size_t k = 0; k < mk_json_count(rows); k++)
		add_command(c, mk_json_at(rows, k));
	return c;
}

/* ---- using it ----------------------------------------------------------------------------- */

struct wait { table_fn *fn; void *data; struct mk_json *commands; };

static void use_commands(struct mk_inst *i, void *data)
{
	struct wait *w = data;
	struct counted *c = w->commands != NULL ? counted_new(w->commands) : NULL;

	if (c != NULL)
		replace(c);
	c = hold();
	w->fn(i, c != NULL ? &c->t : NULL, w->data);
	release(c);
	mk_free(w);
}

/* Other workers get the answer only after the core has dropped its reference: jansson does not order that. */
static void on_commands(struct mk_inst *i, const struct mk_json *answer, void *data)
{
	((struct wait *)data)->commands = mk_json_share(answer);
	if (answer != NULL)
		mk_worker_ask(i, mk_worker_here(), use_commands, data);
	else
		use_commands(i, data);
}

void table_with(struct mk_inst *i, bool is_new, table_fn *fn, void *data)
{
	struct counted *c = hold();
	struct wait *w;

	if (c != NULL && (!is_new || mk_now_usec() - c->since < TOO_YOUNG)) {
		fn(i, &c->t, data);
		release(c);
		return;
	}
	release(c);
	w = mk_alloc(sizeof *w);
	*w = (struct wait){ fn, data, NULL };
	mk_command_run(i, "commands", NULL, on_commands, w);
}
