/*
 * ctl/nodes.c - commands that run on other nodes of the cluster
 *
 * A command is asked for on one node. Where it runs is declared in the table (enum mk_cmd_place):
 * here, at the home of the account or room that it names, or on all nodes, whose answers become
 * one.
 *
 * What other nodes ask for has threads of its own, and asks nobody else: so nodes can't wait for
 * each other in a circle.
 */
#include "ctl/nodes.h"

#include <stdio.h>
#include <unistd.h>
#include <meerkat/log.h>
#include "account/rights.h"
#include "base/cluster_ops.h"
#include "loop/job.h"
#include "loop/worker.h"
#include "route/nodes.h"
#include "base/ban.h"

#define LIMIT_ALL  10000               /* ms                                    */
#define LIMIT_HOME 120000
#define LIMIT_LOST 10000               /* until another node is the home of what a lost one had */
#define REFRESH_AGAIN 1000             /* if storage was away                   */

/* ---- asking, from a job ---------------------------------------------------------------- */

struct told { char node[MK_CLUSTER_NAME]; int err; json_t *answer; };

/* The node that was asked has checked the asker's rights. The one that runs the command still needs them,
 * for mk_cmd_asked_by. */
static json_t *asker_write(const struct mk_cmd_asker *a)
{
	return json_pack("{s:s?, s:s?, s:s?, s:s?, s:b, s:b}",
		"domain", a->domain != NULL ? mk_jid_full(a->domain) : NULL,
		"account", a->account != NULL ? mk_jid_full(a->account) : NULL,
		"name", a->is_token ? NULL : a->name, "commands", a->commands,
		"is_token", a->is_token, "only_reads", a->only_reads);
}

/* Strings are borrowed from o. The caller unrefs both jids. */
static struct mk_cmd_asker asker_read(const json_t *o, struct mk_jid *jids[2])
{
	const char *domain = json_string_value(json_object_get(o, "domain"));
	const char *account = json_string_value(json_object_get(o, "account"));

	if (domain != NULL)
		mk_jid_parsez(domain, &jids[0]);
	if (account != NULL)
		mk_jid_parsez(account, &jids[1]);
	return (struct mk_cmd_asker){ .size = sizeof(struct mk_cmd_asker),
		.domain = jids[0], .account = jids[1],
		.name = json_string_value(json_object_get(o, "name")),
		.commands = json_string_value(json_object_get(o, "commands")),
		.is_token = json_is_true(json_object_get(o, "is_token")),
		.only_reads = json_is_true(json_object_get(o, "only_reads")) };
}

/* What nodes answer; free_told. about: its home is asked; NULL: all are. */
static struct told *ask_nodes(const char *command, const json_t *args, const struct mk_cmd_asker *asker,
	const struct mk_jid *about, size_t *n_out)
{
	json_t *o = json_pack("{s:s, s:O, s:o?}", "command", command, "args", args,
		"asker", asker_write(asker));
	char *text = json_dumps(o, JSON_COMPACT);
	const struct mk_cluster_msg m = { .size = sizeof m, .version = 1, .name = "command",
		.node = about != NULL ? MK_CLUSTER_HOME : MK_CLUSTER_ALL, .about = about,
		.bytes = mk_strz(text) };
	struct mk_node_replies r = mk_nodes_ask(&m, about != NULL ? LIMIT_HOME : LIMIT_ALL);
	struct told *t = mk_alloc((r.n + 1) * sizeof *t);

	free(text);
	json_decref(o);
	for (size_t k = 0; k < r.n; k++) {
		memcpy(t[k].node, r.v[k].node, sizeof t[k].node);
		t[k].err = r.v[k].err;
		if (r.v[k].text != NULL)
			t[k].answer = json_loads(r.v[k].text, JSON_REJECT_DUPLICATES, NULL);
		if (t[k].err == 0 && !json_is_object(t[k].answer))
			t[k].err = -MK_EINVAL;
	}
	*n_out = r.n;
	mk_node_replies_fini(&r);
	return t;
}

static void free_told(struct told *t, size_t n)
{
	for (size_t k = 0; k < n; k++)
		json_decref(t[k].answer);
	mk_free(t);
}

/* ---- many answers are one --------------------------------------------------------------- */

static const char *why(const struct told *t)
{
	const char *error = json_string_value(json_object_get(t->answer, "error"));

	return t->err == -MK_ETIMEOUT ? "it did not answer in time" :
		t->err == -MK_ECLOSED ? "it can't be reached" :
		t->err == -MK_ELIMIT ? "its answer is too long; ask for less" :
		t->err < 0 ? "it has another version" : error != NULL ? error : "it failed";
}

static bool is_ok(const struct told *t)
{
	return t->err == 0 && json_is_true(json_object_get(t->answer, "ok"));
}

/* On that node there was nothing to do it with. */
static bool is_nothing(const struct told *t)
{
	const char *code = json_string_value(json_object_get(t->answer, "code"));

	return t->err == 0 && mk_streq(code, "not-found");
}

static void add_numbers(json_t *to, const json_t *from)
{
	const char *key;
	json_t *v;

	json_object_foreach((json_t *)from, key, v) {
		json_t *old = json_object_get(to, key);

		if (json_is_integer(old) && json_is_integer(v))
			json_integer_set(old, json_integer_value(old) + json_integer_value(v));
	}
}

static void add_rows(json_t *all, const struct told *t)
{
	json_t *rows = json_object_get(t->answer, "rows"), *to = json_object_get(all, "rows"), *row;
	size_t k;

	if (rows == NULL)
		return;
	if (json_is_true(json_object_get(t->answer, "record")) && to != NULL) {
		add_numbers(json_array_get(to, 0), json_array_get(rows, 0));
		return;
	}
	if (to == NULL)
		json_object_set_new(all, "rows", to = json_array());
	json_array_foreach(rows, k, row) {
		if (!json_is_true(json_object_get(t->answer, "record")))
			json_object_set_new(row, "node", json_string(t->node));
		else
			json_object_set_new(all, "record", json_true());
		json_array_append(to, row);
	}
}

/* What all say the same is said once. */
static void add_text(struct mk_buf *b, const struct told *t)
{
	const char *text = json_string_value(json_object_get(t->answer, "text"));

	if (text != NULL && (b->n == 0 || strstr(mk_buf_z(b), text) == NULL))
		mk_buf_addz(b, text);
}

static size_t limit_of(const json_t *args)
{
	const json_t *limit = json_object_get(args, "limit");
	int64_t n = json_integer_value(limit);

	if (json_is_string(limit))
		mk_parse_int(mk_strz(json_string_value(limit)), 1, INT64_MAX, &n);
	return n > 0 ? (size_t)n : SIZE_MAX;
}

/* The first value of a row (mk_cmd_row_sorted). */
static const char *key_of(const json_t *row)
{
	const char *key = json_string_value(json_object_iter_value(json_object_iter((json_t *)row)));

	return key != NULL ? key : "";
}

static int by_key(const void *a, const void *b)
{
	return strcmp(key_of(*(json_t *const *)a), key_of(*(json_t *const *)b));
}

/* Sorts rows, and drops those behind `last`, unless that is NULL. */
static void sort_rows(json_t *rows, const char *last)
{
	size_t n = json_array_size(rows);
	json_t **v = mk_alloc((n + 1) * sizeof(json_t *));

	for (size_t k = 0; k < n; k++)
		v[k] = json_incref(json_array_get(rows, k));
	qsort(v, n, sizeof(json_t *), by_key);
	json_array_clear(rows);
	for (size_t k = 0; k < n; k++) {
		if (last == NULL || strcmp(key_of(v[k]), last) <= 0)
			json_array_append(rows, v[k]);
		json_decref(v[k]);
	}
	mk_free(v);
}

/* Makes one page of the pages of all nodes. It must end where the first of theirs ends. */
static void cut_page(json_t *all, const struct told *t, size_t n, size_t limit, bool is_sorted)
{
	json_t *rows = json_object_get(all, "rows");
	bool has_more = json_array_size(rows) > limit;
	const char *last = NULL;

	for (size_t k = 0; k < n; k++) {
		const char *next = json_string_value(json_object_get(t[k].answer, "next"));

		has_more |= json_is_true(json_object_get(t[k].answer, "more"));
		if (next != NULL && (last == NULL || strcmp(next, last) < 0))
			last = next;
	}
	if (is_sorted)
		sort_rows(rows, last);
	while (json_array_size(rows) > limit)
		json_array_remove(rows, json_array_size(rows) - 1);
	if (has_more)
		json_object_set_new(all, "more", json_true());
	if (has_more && is_sorted && json_array_size(rows) != 0)
		json_object_set_new(all, "next",
			json_string(key_of(json_array_get(rows, json_array_size(rows) - 1))));
}

static bool has_cursor(const struct mk_command *c)
{
	const struct mk_arg *a = c->args;

	while (a != NULL && a->name != NULL && strcmp(a->name, "after") != 0)
		a++;
	return a != NULL && a->name != NULL;
}

static json_t *one_answer(const struct told *t, size_t n, size_t limit, bool is_sorted)
{
	struct mk_buf text = { 0 }, missing = { 0 };
	json_t *all = json_pack("{s:b}", "ok", 1);
	const struct told *failed = NULL;
	size_t done = 0;

	for (size_t k = 0; k < n; k++) {
		if (is_ok(&t[k])) {
			done++;
			add_rows(all, &t[k]);
			add_text(&text, &t[k]);
			continue;
		}
		if (failed == NULL || is_nothing(failed))
			failed = &t[k];
		if (!is_nothing(&t[k]))
			mk_buf_printf(&missing, "%snode %s: %s", missing.n != 0 ? "\n" : "", t[k].node,
				why(&t[k]));
	}
	if (done == 0 && failed != NULL) {
		json_decref(all);
		all = failed->err == 0 ? json_incref(failed->answer)
			: mk_cmd_refused("try-again", why(failed));
	} else {
		cut_page(all, t, n, limit, is_sorted);
		/* One that found nothing says so, but others found something. */
		if (text.n != 0 && json_array_size(json_object_get(all, "rows")) == 0)
			json_object_set_new(all, "text", mk_text_json(text.p, text.n));
		if (missing.n != 0)
			json_object_set_new(all, "warning", mk_text_json(missing.p, missing.n));
	}
	mk_buf_free(&text);
	mk_buf_free(&missing);
	return all;
}

void mk_cmd_tell_nodes(struct mk_cmd *c, const char *command, json_t *args)
{
	struct told *t = NULL;
	size_t n = 0;

	if (mk_cluster != NULL)
		t = ask_nodes(command, args, mk_cmd_asked_by(c), NULL, &n);
	for (size_t k = 0; k < n; k++)
		if (!is_ok(&t[k]))
			mk_buf_printf(&c->warning, "%snode %s: %s", c->warning.n != 0 ? "\n" : "", t[k].node,
				why(&t[k]));
	free_told(t, n);
	json_decref(args);
}

bool mk_cmd_warn_of_lost(struct mk_cmd *c, const struct mk_jid *who)
{
	struct mk_buf names = { 0 };
	bool is_any;

	if (mk_cluster != NULL)
		mk_cluster->node_name_lost(&names);
	is_any = names.n != 0;
	if (is_any)
		mk_buf_printf(&c->warning, "%snode %s can't be reached: sessions of %s there end when it is "
			"back", c->warning.n != 0 ? "\n" : "", mk_buf_z(&names), mk_jid_full(who));
	mk_buf_free(&names);
	return is_any;
}

/* ---- where a command runs ------------------------------------------------------------------ */

/* Files and passwords don't travel. */
static enum mk_cmd_place place_of(const struct mk_command *c)
{
	for (const struct mk_arg *a = c->args; a != NULL && a->name != NULL; a++)
		if (mk_arg_type(a) == MK_ARG_FILE || mk_arg_type(a) == MK_ARG_FILE_NEW ||
		    mk_arg_type(a) == MK_ARG_SECRET)
			return MK_CMD_HERE;
	return c->size > offsetof(struct mk_command, place) ? (enum mk_cmd_place)c->place : MK_CMD_HOME;
}

/* The first address among the arguments, if another node is its home. */
static struct mk_jid *far_address(const struct mk_command *c, const json_t *args)
{
	for (const struct mk_arg *a = c->args; a != NULL && a->name != NULL; a++) {
		const char *text = json_string_value(json_object_get(args, a->name));
		struct mk_jid *j = NULL;

		if (!mk_arg_is_address(a) || text == NULL)
			continue;
		/* A domain of this server is everywhere. */
		if (mk_jid_parsez(text, &j) == 0 && (mk_jid_local(j).n != 0 || !mk_claim_is_here(j)) &&
		    mk_cluster_home(j) != MK_CLUSTER_HERE)
			return j;
		mk_jid_unref(&j);
		return NULL;
	}
	return NULL;
}

bool mk_cmd_is_elsewhere(const struct mk_command *c, const json_t *args, struct mk_jid **about_out)
{
	enum mk_cmd_place place = mk_cluster != NULL ? place_of(c) : MK_CMD_HERE;

	*about_out = place == MK_CMD_HOME ? far_address(c, args) : NULL;
	return place == MK_CMD_ALL || *about_out != NULL;
}

/* The home's answer. If its node is lost, another becomes the home, but this one may not know that yet.
 * What only reads is asked for again then; anything else may have been done. */
static struct told *ask_home(const struct mk_command *c, const json_t *args, const struct mk_cmd_asker *asker,
	const struct mk_jid *about, size_t *n)
{
	const bool reads = c->rest != NULL && strncmp(c->rest, "GET ", 4) == 0;
	const mk_usec until = mk_now_usec() + LIMIT_LOST * INT64_C(1000);

	for (;;) {
		struct told *t = ask_nodes(c->name, args, asker, about, n);

		if (!reads || *n == 0 || t[0].err != -MK_ECLOSED || mk_now_usec() > until)
			return t;
		free_told(t, *n);
		usleep(50 * 1000);
	}
}

json_t *mk_cmd_elsewhere(const struct mk_command *c, const json_t *args, const struct mk_cmd_asker *asker,
	struct mk_jid *about)
{
	struct told *t;
	json_t *answer;
	size_t n;

	t = about != NULL ? ask_home(c, args, asker, about, &n) : ask_nodes(c->name, args, asker, NULL, &n);
	if (n == 0)
		answer = mk_cmd_refused("try-again", "the server is stopping");
	else if (about != NULL && t[0].err < 0)
		answer = json_pack("{s:b, s:o, s:s}", "ok", 0, "error",
			json_sprintf("node %s, where %s is: %s", t[0].node, mk_jid_full(about), why(&t[0])),
			"code", "try-again");
	else
		answer = about != NULL ? json_incref(t[0].answer)
			: one_answer(t, n, limit_of(args), has_cursor(c));
	free_told(t, n);
	mk_jid_unref(&about);
	return answer;
}

/* ---- what other nodes ask for ----------------------------------------------------------------- */

static struct mk_pool *pool;           /* NULL: this node stops                 */
static void refresh_soon(void);

struct request {
	struct mk_job job;
	struct mk_cluster_question *question;
	json_t *what;
};

static void run(struct mk_job *j, void *thread_data)
{
	struct request *r = MK_CONTAINER(j, struct request, job);
	const char *name = json_string_value(json_object_get(r->what, "command"));
	struct mk_jid *jids[2] = { NULL, NULL };
	const struct mk_caller from = { .file = -1, .connection = -1, .is_node = true,
		.asker = asker_read(json_object_get(r->what, "asker"), jids) };
	json_t *answer = mk_cmd_run(name, json_object_get(r->what, "args"), &from, thread_data);
	char *text = json_dumps(answer, JSON_COMPACT);
	size_t n = strlen(text);

	if (n <= MK_CLUSTER_BYTES)
		mk_cluster_answer(&r->question, 0, (struct mk_str){ text, n });
	else
		mk_cluster_answer(&r->question, -MK_ELIMIT, MK_STR_NONE);
	mk_jid_unref(&jids[0]);
	mk_jid_unref(&jids[1]);
	free(text);
	json_decref(answer);
	json_decref(r->what);
	mk_free(r);
}

static void on_command(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *e,
	struct mk_cluster_question *q)
{
	json_t *what = json_loadb(m->bytes.p, m->bytes.n, JSON_REJECT_DUPLICATES, NULL);
	struct request *r;

	(void)i, (void)e;
	if (q == NULL || pool == NULL || !json_is_string(json_object_get(what, "command")) ||
	    !json_is_object(json_object_get(what, "args"))) {
		json_decref(what);
		if (q != NULL)
			mk_cluster_answer(&q, pool == NULL ? -MK_ECLOSED : -MK_EINVAL, MK_STR_NONE);
		return;
	}
	r = mk_alloc(sizeof *r);
	r->question = q;
	r->what = what;
	r->job.run = run;
	mk_pool_submit(pool, &r->job);
}

static _Atomic bool refreshes_soon;
static struct mk_wtimer again;         /* worker 0's                            */

static void refresh_again(struct mk_wtimer *t)
{
	(void)t;
	refresh_soon();
}

static void storage_is_away(struct mk_msg *m)
{
	mk_free(m);
	mk_wtimer_stop(&again);
	mk_wtimer_start(&again, REFRESH_AGAIN, refresh_again);
}

static void refresh(struct mk_job *j, void *thread_data)
{
	struct request *r = MK_CONTAINER(j, struct request, job);
	json_t *answer;

	atomic_store(&refreshes_soon, false);
	answer = mk_cmd_run("domain refresh", r->what,
		&(struct mk_caller){ .file = -1, .connection = -1, .is_node = true }, thread_data);
	if (mk_streq(json_string_value(json_object_get(answer, "code")), "try-again")) {
		struct mk_msg *m = mk_alloc(sizeof *m);

		m->fn = storage_is_away;
		mk_worker_post(mk_worker(0), m);
	}
	json_decref(answer);
	json_decref(r->what);
	mk_free(r);
}

static void refresh_soon(void)
{
	struct request *r;

	if (pool == NULL || atomic_exchange(&refreshes_soon, true))
		return;
	r = mk_alloc(sizeof *r);
	r->what = json_object();
	r->job.run = refresh;
	mk_pool_submit(pool, &r->job);
}

/* What another node has changed before it could tell this one. */
static void on_changes(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *e,
	struct mk_cluster_question *q)
{
	int64_t id;

	(void)i, (void)e, (void)q;
	/* What was noted there is compared with clocks here. */
	if (mk_parse_int(m->bytes, 1, INT64_MAX, &id) == 0)
		mk_uid_seen(id);
	mk_nodes_missed();
	refresh_soon();
}

/* From now on it hears of each change. What was changed since it has read storage, or while it was
 * away, it has to look for. */
static void on_node(struct mk_inst *i, enum mk_cluster_event what, int node)
{
	char id[24];

	(void)i;
	snprintf(id, sizeof id, "%lld", (long long)mk_uid());
	if (mk_worker_here() == 0 && (what == MK_CLUSTER_UP || what == MK_CLUSTER_MISSED))
		mk_cluster_tell(NULL, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg),
			.version = 1, .name = "changes", .node = node, .bytes = mk_strz(id) });
}

void mk_cmd_nodes_start(struct mk_pool *threads)
{
	pool = threads;
	mk_cluster_handle(NULL, "command", 1, on_command);
	mk_cluster_handle(NULL, "changes", 1, on_changes);
	mk_cluster_watch(NULL, on_node);
	mk_rights_cluster_start();
	mk_alike_start();
}

void mk_cmd_nodes_stop(void)
{
	mk_pool_free(&pool);
	mk_alike_stop();
}
