/*
 * admin/commands.c - runs a command on other nodes, and the commands that other nodes send
 *
 * The table of commands declares where each one runs (enum mk_cmd_place): here, on the home node of the
 * account or room that it names, or on all nodes (merge.c joins their answers).
 *
 * Commands from peers have their own threads and never ask another node, so nodes can't wait for each other
 * in a cycle.
 */
#include "cluster/admin/admin.h"

#include <stdio.h>
#include <unistd.h>
#include <meerkat/carry.h>
#include <meerkat/log.h>
#include "account/rights.h"
#include "cache/cache.h"
#include "loop/job.h"
#include "loop/worker.h"
#include "route/nodes.h"
#include "session/erased.h"
#include "cluster/settings/settings.h"
#include "base/ban.h"

#define LIMIT_ALL     mk_nodes_timeout(10000)  /* ms */
#define LIMIT_HOME    mk_nodes_timeout(120000)
#define LIMIT_LOST    mk_nodes_timeout(10000)  /* for a new home node after a loss */
#define REFRESH_AGAIN 1000             /* ms, while storage is unavailable */

/* ---- sending a command, from a job --------------------------------------------- */

/* Runs the command on the home node of about, or on all nodes if that is NULL. Free with results_free. */
static struct mk_admin_result *ask_nodes(const char *command, const json_t *args,
	const struct mk_cmd_asker *asker,
	const struct mk_jid *about, size_t *n_out)
{
	json_t *o = json_pack("{s:s, s:O, s:o?}", "command", command, "args", args,
		"asker", mk_asker_write(asker));
	char *text = json_dumps(o, JSON_COMPACT);
	const struct mk_cluster_msg m = { .size = sizeof m, .version = 1, .name = "command",
		.node = about != NULL ? MK_CLUSTER_HOME : MK_CLUSTER_ALL, .about = about,
		.bytes = mk_strz(text) };
	struct mk_node_replies r = mk_nodes_ask(&m, about != NULL ? LIMIT_HOME : LIMIT_ALL);
	struct mk_admin_result *t = mk_alloc((r.n + 1) * sizeof *t);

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

static void results_free(struct mk_admin_result *t, size_t n)
{
	for (size_t k = 0; k < n; k++)
		json_decref(t[k].answer);
	mk_free(t);
}

void mk_admin_broadcast(struct mk_cmd *c, const char *command, json_t *args)
{
	size_t n;
	struct mk_admin_result *t = ask_nodes(command, args, mk_cmd_asked_by(c), NULL, &n);

	for (size_t k = 0; k < n; k++)
		if (!mk_admin_result_is_ok(&t[k]))
			mk_buf_printf(&c->warning, "%snode %s: %s", c->warning.n != 0 ? "\n" : "", t[k].node,
				mk_admin_result_error(&t[k]));
	results_free(t, n);
	json_decref(args);
}

/* ---- where a command runs ------------------------------------------------------------------ */

/* Commands with files or passwords are never sent to another node. */
static enum mk_cmd_place place_of(const struct mk_command *c)
{
	for (const struct mk_arg *a = c->args; a != NULL && a->name != NULL; a++)
		if (mk_arg_type(a) == MK_ARG_FILE || mk_arg_type(a) == MK_ARG_FILE_NEW ||
		    mk_arg_type(a) == MK_ARG_SECRET)
			return MK_CMD_HERE;
	return (enum mk_cmd_place)(mk_cmd_place(c) & MK_CMD_NODES);
}

/* The first address among the arguments, if another node is its home. */
static struct mk_jid *remote_address(const struct mk_command *c, const json_t *args)
{
	for (const struct mk_arg *a = c->args; a != NULL && a->name != NULL; a++) {
		const char *text = json_string_value(json_object_get(args, a->name));
		struct mk_jid *j = NULL;

		if (!mk_arg_is_address(a) || text == NULL)
			continue;
		/* Every node serves the local domains. */
		if (mk_jid_parsez(text, &j) == 0 && (mk_jid_local(j).n != 0 || !mk_claim_is_here(j)) &&
		    mk_cluster_home(j) != MK_CLUSTER_HERE)
			return j;
		mk_jid_unref(&j);
		return NULL;
	}
	return NULL;
}

bool mk_admin_is_remote(const struct mk_command *c, const json_t *args, struct mk_jid **about_out)
{
	enum mk_cmd_place place = place_of(c);

	*about_out = place == MK_CMD_HOME ? remote_address(c, args) : NULL;
	return place == MK_CMD_ALL || *about_out != NULL;
}

/* Runs the command on the home node. If that is lost, a read-only command is repeated until this node
 * knows the successor. Other commands are not, because they may have run. */
static struct mk_admin_result *ask_home(const struct mk_command *c, const json_t *args,
	const struct mk_cmd_asker *asker,
	const struct mk_jid *about, size_t *n)
{
	const bool reads = c->rest != NULL && strncmp(c->rest, "GET ", 4) == 0;
	const mk_usec until = mk_now_usec() + LIMIT_LOST * INT64_C(1000);

	for (;;) {
		struct mk_admin_result *t = ask_nodes(c->name, args, asker, about, n);

		if (!reads || *n == 0 || t[0].err != -MK_ECLOSED || mk_now_usec() > until)
			return t;
		results_free(t, *n);
		usleep(50 * 1000);
	}
}

json_t *mk_admin_run_remote(const struct mk_command *c, const json_t *args, const struct mk_cmd_asker *asker,
	struct mk_jid *about)
{
	struct mk_admin_result *t;
	json_t *answer;
	size_t n;

	t = about != NULL ? ask_home(c, args, asker, about, &n) : ask_nodes(c->name, args, asker, NULL, &n);
	if (n == 0)
		answer = mk_cmd_refused("try-again", "the server is stopping");
	else if (about != NULL && t[0].err < 0)
		answer = json_pack("{s:b, s:o, s:s}", "ok", 0, "error",
			json_sprintf("node %s, where %s is: %s", t[0].node, mk_jid_full(about),
				mk_admin_result_error(&t[0])),
			"code", "try-again");
	else
		answer = about != NULL ? json_incref(t[0].answer)
			: mk_admin_merge(c, args, t, n);
	results_free(t, n);
	mk_jid_unref(&about);
	return answer;
}

/* ---- commands from peers ------------------------------------------------------- */

static struct mk_pool *pool;           /* NULL: this node stops */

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
	struct mk_caller from = { .file = -1, .connection = -1, .is_node = true };
	json_t *answer;
	char *text;
	size_t n;

	/* The node that was asked has checked the asker's rights. This one needs them for mk_cmd_asked_by. */
	mk_asker_read(json_object_get(r->what, "asker"), &from.asker, jids);
	answer = mk_cmd_run(name, json_object_get(r->what, "args"), &from, thread_data);
	text = json_dumps(answer, JSON_COMPACT);
	n = strlen(text);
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

static void on_command(struct mk_inst *, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	json_t *what = json_loadb(m->bytes.p, m->bytes.n, JSON_REJECT_DUPLICATES, NULL);
	struct request *r;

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
static struct mk_wtimer again;         /* worker 0's */

static _Atomic mk_usec last_missed;

mk_usec mk_admin_last_missed(void) { return atomic_load(&last_missed); }

static void refresh_again(struct mk_wtimer *)
{
	mk_admin_refresh_soon();
}

static void retry_refresh(struct mk_msg *m)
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

		m->fn = retry_refresh;
		mk_worker_post(mk_worker(0), m);
	}
	json_decref(answer);
	json_decref(r->what);
	mk_free(r);
}

void mk_admin_refresh_soon(void)
{
	struct request *r;

	if (pool == NULL || atomic_exchange(&refreshes_soon, true))
		return;
	r = mk_alloc(sizeof *r);
	r->what = json_object();
	r->job.run = refresh;
	mk_pool_submit(pool, &r->job);
}

/* A peer reports that this node may have missed its invalidations. */
static void on_changes(struct mk_inst *, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *)
{
	int64_t id;

	/* Ids that the peer stored are compared with this node's clock, so catch up with them. */
	if (mk_parse_int(m->bytes, 1, INT64_MAX, &id) == 0)
		mk_uid_seen(id);
	atomic_store(&last_missed, mk_now_usec());
	mk_nodes_missed();
	mk_table_caches_missed(true);
	mk_admin_refresh_soon();
}

/* The peer gets every invalidation from now on. It must read from storage what changed before, or while it
 * was unreachable. */
static void on_node(struct mk_inst *, enum mk_cluster_event what, int node)
{
	char id[24];

	/* It may have written a row, and not told of that any more. Lazy caches would be unusable until
	 * they are read, although the database may be gone too. They wait for the peer's return. */
	if (mk_worker_here() == 0 && what == MK_CLUSTER_LOST)
		mk_table_caches_missed(false);
	snprintf(id, sizeof id, "%lld", (long long)mk_uid());
	if (mk_worker_here() == 0 && (what == MK_CLUSTER_UP || what == MK_CLUSTER_MISSED))
		mk_cluster_tell(NULL, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg),
			.version = 1, .name = "changes", .node = node, .bytes = mk_strz(id) });
}

void mk_admin_start(struct mk_pool *threads)
{
	pool = threads;
	mk_cluster_handle(NULL, "command", 1, on_command);
	mk_cluster_handle(NULL, "changes", 1, on_changes);
	mk_cluster_watch(NULL, on_node);
	mk_rights_cluster_start();
	mk_erased_cluster_start();
	mk_admin_credentials_start();
	mk_admin_plugins_start();
	mk_settings_start(pool);
}

void mk_admin_stop(void)
{
	mk_settings_stop();
	mk_pool_free(&pool);
	mk_admin_plugins_stop();
}
