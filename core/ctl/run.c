/*
 * ctl/run.c - finds a command and runs it, for the control socket and for plugins
 *
 * In jobs of a pool of our own: commands wait for the main thread, which may itself wait for
 * jobs of the storage pools (a plugin that stops).
 */
#include "ctl/ctl.h"

#include <poll.h>
#include <stdlib.h>
#include <meerkat/carry.h>
#include <meerkat/move.h>
#include <meerkat/jid.h>
#include <meerkat/json.h>
#include <meerkat/pool.h>
#include <meerkat/removal.h>
#include "account/rights.h"
#include "backup/paths.h"
#include "base/cluster_ops.h"
#include "ctl/cmd.h"
#include "ctl/regions.h"
#include "ctl/server.h"
#include "domain/carrier.h"
#include "domain/domain.h"
#include "loop/budget.h"
#include "loop/cause.h"
#include "loop/job.h"
#include "plugin/async.h"
#include "plugin/dispatch.h"
#include "route/nodes.h"
#include "store/reserve.h"
#include "route/limits.h"
#include "store/store.h"
#include "loop/pause.h"
#include "loop/waiting.h"
#include "ctl/json_numbers.h"
#include "base/ban.h"

#define THREADS 8                      /* commands at work at a time            */
#define FOR_NODES 2                    /* the same of other nodes               */
#define FOR_REGIONS 4                  /* and of other regions                  */
#define REGION_JOBS 16                 /* mk_region_job                         */

struct mk_pool *mk_cmd_pool;
const struct mk_server *mk_server;

/* ---- the table of commands ---------------------------------------------------------- */

void mk_commands_each(bool (*fn)(void *arg, const struct mk_command *c,
	const struct mk_module *m), void *arg)
{
	for (const struct mk_command *const *const *file = mk_core_commands; *file != NULL; file++)
		for (const struct mk_command *const *c = *file; *c != NULL; c++)
			if (!fn(arg, *c, NULL))
				return;
	MK_LIST_EACH(n, &mk_modules) {
		const struct mk_module *m = MK_CONTAINER(n, struct mk_module, node);
		if (mk_list_empty(&m->insts) && !mk_server->is_description)
			continue;
		for (const struct mk_command *const *c = m->plugin->commands; c != NULL && *c != NULL; c++)
			if (!fn(arg, *c, m))
				return;
	}
}

/* ---- finding one, from a job ---------------------------------------------------------- */

struct search {
	const char *name;
	const json_t *args;
	const struct mk_command *command;
	struct mk_inst *inst;          /* entered, of a plugin's command        */
	bool is_plugins;
};

/* The domain of the first JID or domain among the arguments, of a room that of its service. None: n 0.
 * jid_out: what holds its text; unref. */
static struct mk_str domain_of(const struct mk_command *c, const json_t *args, struct mk_jid **jid_out)
{
	*jid_out = NULL;
	for (const struct mk_arg *a = c->args; a != NULL && a->name != NULL; a++) {
		const char *text = json_string_value(json_object_get(args, a->name));
		struct mk_str of;

		if (!mk_arg_is_address(a) || text == NULL || mk_jid_parsez(text, jid_out) < 0)
			continue;
		of = mk_claim_domain(*jid_out);
		return of.n != 0 ? of : mk_jid_domain(*jid_out);
	}
	return MK_STR_NONE;
}

/* The host type of the command's domain, or NULL. */
static const struct mk_host_type *type_of(const struct mk_command *c, const json_t *args)
{
	struct mk_jid *j;
	struct mk_str name = domain_of(c, args, &j);
	const struct mk_domain *d = name.n != 0 ? mk_domain_find_any(name.p, name.n) : NULL;

	mk_jid_unref(&j);
	return d != NULL ? d->type : NULL;
}

static bool match(void *arg, const struct mk_command *c, const struct mk_module *m)
{
	struct search *s = arg;
	const struct mk_host_type *t;

	if (strcmp(c->name, s->name) != 0)
		return true;
	s->command = c;
	if (m == NULL)
		return false;
	s->is_plugins = true;
	t = type_of(c, s->args);
	MK_LIST_EACH(n, &m->insts) {
		struct mk_inst *i = MK_CONTAINER(n, struct mk_inst, module_node);
		if ((t == NULL || i->type == t || i->type == mk_global_type) && mk_inst_enter(i)) {
			s->inst = i;
			break;
		}
	}
	return false;
}

/* Runs on the main thread, which owns modules and instances. */
static void find_plugins(void *arg)
{
	struct search *s = arg;
	mk_commands_each(match, s);
}

/* Returns NULL, or an error text. The core's commands are found without the main thread. */
static const char *find(struct search *s)
{
	for (const struct mk_command *const *const *file = mk_core_commands; *file != NULL; file++)
		for (const struct mk_command *const *c = *file; *c != NULL; c++)
			if (strcmp((*c)->name, s->name) == 0) {
				s->command = *c;
				return NULL;
			}
	if (!mk_server->call(find_plugins, s))
		return "the server is stopping";
	if (s->command == NULL)
		return "there is no such command";
	return s->is_plugins && s->inst == NULL ? "the plugin does not run there" : NULL;
}

/* ---- running it ---------------------------------------------------------------------- */

json_t *mk_cmd_refused(const char *code, const char *text)
{
	return json_pack("{s:b, s:s, s:s}", "ok", 0, "error", text, "code", code);
}

/* Passwords don't stay in freed memory (S-21). */
static void wipe_secrets(const struct mk_command *c, const json_t *args)
{
	for (const struct mk_arg *a = c->args; a != NULL && a->name != NULL; a++) {
		json_t *v = json_object_get(args, a->name);
		if (mk_arg_type(a) == MK_ARG_SECRET && json_is_string(v))
			explicit_bzero((char *)(uintptr_t)json_string_value(v),
				json_string_length(v));
	}
}

/* Also before another node or region is asked, because the plugin may be stopped during that wait. */
static void leave_plugin(struct search *s)
{
	if (s->inst != NULL)
		mk_inst_leave(s->inst);
	s->inst = NULL;
}

/* A change would be lost. The commands that move it are the exception. */
static int refuse_if_moving(struct mk_cmd *c)
{
	if (mk_cmd_only_reads(c->command, c->args) || strncmp(c->command->name, "region ", 7) == 0)
		return 0;
	for (const struct mk_arg *a = c->command->args; a != NULL && a->name != NULL; a++) {
		const struct mk_jid *j = a->type == MK_ARG_JID ? mk_cmd_arg_jid(c, a->name) : NULL;

		if (j != NULL && mk_account_is_moving(j))
			return mk_cmd_fail(c, -MK_EAGAIN, "%s is moving to another region; try again later",
				mk_jid_full(j));
	}
	return 0;
}

/* A user can't hand in more with a command than with a stanza. */
static int refuse_if_too_large(struct mk_cmd *c)
{
	const char *key;
	json_t *v;
	int64_t bytes = 0;

	if (c->asker->account == NULL)
		return 0;
	json_object_foreach((json_t *)c->args, key, v)
		bytes += (int64_t)json_string_length(v);
	return bytes <= mk_stanza_limit_bytes() ? 0 : mk_cmd_fail(c, -MK_ELIMIT,
		"the arguments are larger than limits.stanza allows (%lld bytes)",
		(long long)mk_stanza_limit_bytes());
}

/* A command that deletes has to work when storage is full. */
static int run_command(const struct search *s, struct mk_cmd *c, struct mk_store *st)
{
	const char *route = mk_cmd_rest(s->command);

	if (refuse_if_too_large(c) < 0)
		return c->err;
	if (st == NULL || route == NULL || strncmp(route, "DELETE ", 7) != 0)
		return s->command->run(s->inst, c, st);
	mk_reserve_begin_command(s->command->name);
	int r = s->command->run(s->inst, c, st);
	mk_reserve_end();
	return r;
}

/* A change is not left half done merely because its caller has hung up. */
static bool is_cancelled(const void *cmd)
{
	const struct mk_cmd *c = cmd;
	struct pollfd caller = { .fd = c->connection };

	return mk_ctl_is_stopping() || mk_inst_is_overdue(c->inst) ||
	       (caller.fd >= 0 && mk_cmd_only_reads(c->command, c->args) && poll(&caller, 1, 0) > 0);
}

#define REMOVAL_WARNINGS_MAX 20

static _Thread_local struct running { struct mk_cmd *cmd; unsigned warnings; } running;

/* Over HTTP, a warning would turn status 204 into 200, and might tell of another domain. */
void mk_removal_warn(const char *line)
{
	if (running.cmd == NULL || running.cmd->connection < 0 || running.warnings > REMOVAL_WARNINGS_MAX)
		return;
	mk_cmd_warn(running.cmd, "%s",
		running.warnings++ < REMOVAL_WARNINGS_MAX ? line : "the log has further warnings");
}

/* To a command, damage looks like an outage. But waiting does not help, so its words for one are replaced. */
static void name_damage(struct mk_cmd *c, const char *advice)
{
	const char *const outage[] = { "storage does not answer", "storage does not answer now",
		mk_strerror(MK_EAGAIN) };
	const char *separator = c->error.n != 0 ? "; " : "";

	if ((c->err != -MK_EAGAIN && c->err != -MK_EIO) || c->is_incomplete || c->asker->account != NULL)
		return;
	if (c->error.n != 0 && c->error.p[c->error.n - 1] == '\n')
		c->error.n--;
	for (size_t k = 0; k < sizeof outage / sizeof *outage; k++) {
		const size_t n = strlen(outage[k]);

		if (c->error.n >= n && memcmp(c->error.p + c->error.n - n, outage[k], n) == 0) {
			c->error.n -= n;
			separator = "";
		}
	}
	mk_buf_printf(&c->error, "%sthe database is damaged; %s", separator, advice);
}

/* A deferred answer may have its rows as text. */
static json_t *with_parsed_rows(json_t *answer)
{
	const char *text = json_string_value(json_object_get(answer, "rows"));

	if (text != NULL)
		json_object_set_new(answer, "rows", json_loads(text, 0, NULL));
	return answer;
}

/* st is NULL on a worker. */
static json_t *run_here(const struct search *s, const struct mk_caller *from, struct mk_store *st)
{
	struct mk_cmd c;
	int r = mk_cmd_begin(&c, s->command, s->args);

	c.inst = s->inst;
	c.file = from->file;
	c.connection = from->connection;
	c.asker = &from->asker;
	c.is_from_node = from->is_node;
	c.is_from_region = from->is_region;
	/* Only a job may write a spool. */
	c.output = st == NULL && from->output != NULL && from->output->may_spool ? NULL : from->output;
	c.into = from->output != NULL ? &from->output->rows : NULL;
	if (r == 0 && refuse_if_moving(&c) == 0) {
		unsigned broadcasts = mk_rights_broadcast_count();
		const struct mk_cancel outer = mk_cancel;
		const struct running outer_command = running;

		mk_cancel = (struct mk_cancel){ is_cancelled, &c };
		running = (struct running){ .cmd = &c };
		mk_damage_advice = NULL;
		r = run_command(s, &c, st);
		running = outer_command;
		mk_cancel = outer;
		if (r < 0 && c.err == 0)
			c.err = r;
		if (mk_damage_advice != NULL)
			name_damage(&c, mk_damage_advice);
		/* When the caller has the answer, no node may still use the old password or right. */
		if (mk_cluster != NULL && mk_rights_broadcast_count() != broadcasts)
			mk_cluster->barrier_wait(&c.warning);
	}
	bool is_taken = c.is_taken;
	json_t *o = mk_cmd_end(&c);
	if (is_taken || c.passed_on != NULL) {
		json_decref(o);
		o = is_taken ? json_null() : c.passed_on;
	}
	if (st != NULL)
		mk_store_job_end(st);
	if (c.deferred == NULL)
		return o;
	json_decref(o);
	if (from->pending == NULL)
		return with_parsed_rows(mk_cmd_deferred_wait(c.deferred));
	*from->pending = (struct mk_cmd_pending){ c.deferred, s->command, s->inst };
	return NULL;
}

#define PAUSE_WAIT_USEC 2000000

static _Atomic bool allows_status;

void mk_commands_allow_status(void) { allows_status = true; }

/* These need neither storage nor plugins. */
static bool works_in_any_wait(const char *name)
{
	static const char *const names[] = { "stop", "commands", "metrics", "cluster status",
		"cluster takeover", "storage accept-host" };

	for (size_t k = 0; k < sizeof names / sizeof *names; k++)
		if (mk_streq(name, names[k]))
			return true;
	/* Scripts repeat `status` until it succeeds, and then expect storage to work. */
	return mk_streq(name, "status") &&
		(!mk_server_is_starting() || (allows_status && mk_waiting_cause() != MK_WAITING_STORAGE));
}

static void do_nothing(void *) { }

/* A short wait of the server only delays a command. Those from peers wait for as long as a pause lasts. */
static enum mk_waiting await_server(const struct mk_caller *from)
{
	if (!mk_pause_wait(from->is_node ? INT64_MAX : mk_now_usec() + PAUSE_WAIT_USEC))
		return MK_WAITING_LEASE;
	if (from->connection < 0 || from->is_node || !mk_server_is_starting())
		return MK_WAITING_NONE;
	/* This returns when the start is complete, or has to wait again. */
	mk_server->call(do_nothing, NULL);
	return mk_waiting_cause();
}

/* NULL if the command can run. */
static json_t *refuse_while_waiting(const char *name, const struct mk_caller *from)
{
	enum mk_waiting cause = works_in_any_wait(name) ? MK_WAITING_NONE : await_server(from);
	struct mk_buf why = { 0 };
	json_t *o;

	if (!mk_waiting_stops_work(cause) || mk_streq(name, "check") || mk_streq(name, "check status") ||
	    (cause == MK_WAITING_JOIN && (mk_streq(name, "restart") || mk_streq(name, "cluster join"))))
		return NULL;
	mk_waiting_describe(cause, &why);
	mk_buf_printf(&why, "; %s", mk_waiting_advice(cause));
	o = mk_cmd_refused(cause == MK_WAITING_JOIN ? "failed" : "try-again", mk_buf_z(&why));
	mk_buf_free(&why);
	return o;
}

static json_t *run_in_this_region(struct search *s, const struct mk_caller *from, struct mk_store *st)
{
	struct mk_jid *about;

	if (mk_cluster == NULL || !mk_cluster->admin_is_remote(s->command, s->args, &about))
		return run_here(s, from, st);
	leave_plugin(s);
	return mk_cluster->admin_run_remote(s->command, s->args, &from->asker, about);
}

static json_t *run_in_its_place(struct search *s, const struct mk_caller *from, struct mk_store *st)
{
	const char *why = mk_cmd_refusal(s->command, s->args, &from->asker);
	unsigned region;

	if (why != NULL)
		return mk_cmd_refused("not-allowed", why);
	if (from->is_region && (why = mk_cmd_region_refusal(s->command, s->args, &from->asker)) != NULL)
		return mk_cmd_refused("try-again", why);
	if (from->is_region || (region = mk_cmd_region(s->command, s->args, &from->asker)) == 0)
		return run_in_this_region(s, from, st);
	leave_plugin(s);
	return mk_cmd_run_in_region(region, s->command, s->args, &from->asker, st);
}

json_t *mk_cmd_run(const char *name, const json_t *args, const struct mk_caller *from,
	struct mk_store *st)
{
	struct search s = { .name = name, .args = args };
	const char *why;
	json_t *o;

	if ((o = refuse_while_waiting(name, from)) != NULL)
		return o;
	if ((why = find(&s)) != NULL) {
		if (from->is_missing != NULL)
			*from->is_missing = true;
		return mk_cmd_refused(s.command != NULL ? "failed" : "not-found", why);
	}
	o = from->is_node ? run_here(&s, from, st) : run_in_its_place(&s, from, st);
	if (from->pending != NULL && from->pending->deferred != NULL)
		return NULL;
	if (!from->is_node)
		mk_cmd_audit(s.inst, s.command, args, &from->asker, o);
	leave_plugin(&s);
	if (!from->is_node && !from->is_region)
		mk_cmd_cover_regions(s.command, args, &from->asker, o, st);
	wipe_secrets(s.command, args);
	return o;
}

/* ---- for plugins --------------------------------------------------------------------- */

struct asked {
	struct mk_job job;
	struct mk_wait *wait;
	struct mk_arena *arena;        /* holds this struct                     */
	const char *name;
	struct mk_cmd_asker asker;
	json_t *args, *answer;
	struct mk_cmd_output output;   /* for told                              */
	bool is_missing;
	struct mk_cmd_pending pending;
	const struct mk_look *look;    /* without a job, and then:              */
	struct mk_cmd cmd;
	uint32_t cursor;
	unsigned looked;               /* workers                               */
	void (*done)(struct mk_inst *i, const struct mk_json *answer, void *data);
	void (*told)(struct mk_inst *i, const struct mk_cmd_told *told, void *data);   /* or this */
	void *data;
};

static void take_answer(struct asked *a, json_t *answer)
{
	json_t *rows = json_object_get(answer, "rows");
	struct mk_cmd c;
	char *text;

	a->answer = a->told == NULL ? with_parsed_rows(answer) : answer;
	if (a->told == NULL || rows == NULL)
		return;
	/* They came from other nodes, another region, or a deferred answer. */
	text = json_is_string(rows) ? NULL : mk_json_dumps(rows, JSON_COMPACT);
	mk_buf_addz(&a->output.rows,
		json_is_string(rows) ? json_string_value(rows) : text != NULL ? text : "[]");
	free(text);
	c = (struct mk_cmd){ .output = &a->output };
	/* Only a job may write a spool. */
	if (!a->output.may_spool || (mk_in_job() && !json_is_true(json_object_get(a->answer, "record"))))
		mk_cmd_output_check(&c, true);
	if (c.err != 0) {
		json_decref(a->answer);
		a->answer = mk_cmd_end(&c);
	}
}

static struct mk_caller caller_of(struct asked *a)
{
	return (struct mk_caller){ .file = -1, .connection = -1, .asker = a->asker,
		.output = a->told != NULL ? &a->output : NULL, .is_missing = &a->is_missing,
		.pending = &a->pending };
}

static void asked_run(struct mk_job *j, void *thread_data)
{
	struct asked *a = MK_CONTAINER(j, struct asked, job);
	const struct mk_caller from = caller_of(a);

	take_answer(a, mk_cmd_run(a->name, a->args, &from, thread_data));
}

static void asked_answered(void *asked, json_t *answer)
{
	struct asked *a = asked;

	mk_cmd_audit(a->pending.inst, a->pending.command, a->args, &a->asker, answer);
	wipe_secrets(a->pending.command, a->args);
	mk_inst_leave(a->pending.inst);
	take_answer(a, answer);
	mk_wait_end(&a->wait, a);
}

static void asked_done(struct mk_job *j)
{
	struct asked *a = MK_CONTAINER(j, struct asked, job);

	if (a->pending.deferred != NULL)
		mk_cmd_deferred_then(a->pending.deferred, asked_answered, a);
	else
		mk_wait_end(&a->wait, a);
}

static const char *text_of(const json_t *answer, const char *key)
{
	return json_string_value(json_object_get(answer, key));
}

/* An instance that asked does not wait for its commands: one of them may be to stop it. */
static void asked_tell(struct mk_inst *i, void *answer, void *data)
{
	struct asked *a = data;
	const json_t *o = answer != NULL ? a->answer : NULL;
	bool is_done = text_of(o, "code") == NULL;

	if (a->told == NULL)
		a->done(i, (const struct mk_json *)o, a->data);
	else if (o == NULL)
		a->told(i, NULL, a->data);
	else
		a->told(i, &(struct mk_cmd_told){ .size = sizeof(struct mk_cmd_told),
			.code = text_of(o, "code"), .error = text_of(o, "error"),
			.text = text_of(o, "text"), .warning = text_of(o, "warning"),
			.rows = { a->output.rows.p, is_done ? a->output.rows.n : 0 },
			.spool = is_done && a->output.may_spool ? &a->output.spool : NULL,
			.has_more = json_is_true(json_object_get(o, "more")), .next = text_of(o, "next"),
			.is_record = json_is_true(json_object_get(o, "record")),
			.is_missing = a->is_missing }, a->data);
}

static void asked_free(void *p)
{
	struct asked *a = p;
	struct mk_arena *arena = a->arena;
	struct mk_jid *domain = (struct mk_jid *)(uintptr_t)a->asker.domain;
	struct mk_jid *account = (struct mk_jid *)(uintptr_t)a->asker.account;

	json_decref(a->answer);
	json_decref(a->args);
	mk_cmd_output_fini(&a->output);
	mk_jid_unref(&domain);
	mk_jid_unref(&account);
	mk_arena_free(&arena);
}

/* ---- without a job ---- */

static const struct mk_look *look_of(const char *name)
{
	const struct mk_look *l = mk_looks;

	while (l->command != NULL && strcmp(l->command->name, name) != 0)
		l++;
	return l->command != NULL && mk_cluster == NULL && mk_region_others() == 0 ? l : NULL;
}

static bool is_short_page(const json_t *args)
{
	return mk_cmd_arg_int(&(struct mk_cmd){ .args = args }, "limit", 0) <= 1000;
}

static void looked(struct asked *a, json_t *answer)
{
	a->answer = answer;
	mk_wait_end(&a->wait, a);
}

/* Slice by slice, and from one worker to the next. */
static void look_here(struct mk_msg *m)
{
	struct asked *a = MK_CONTAINER(m, struct asked, job.msg);

	a->look->look(&a->cmd, &a->cursor);
	if (a->cmd.err != 0 || (a->cursor == 0 && ++a->looked == mk_worker_count)) {
		looked(a, mk_cmd_end(&a->cmd));
		return;
	}
	m->fn = look_here;
	mk_worker_post(a->cursor != 0 ? mk_self : mk_worker((mk_self->index + 1) % mk_worker_count), m);
}

static void look_begin(struct asked *a)
{
	const char *why = mk_cmd_refusal(a->look->command, a->args, &a->asker);

	if (why != NULL) {
		looked(a, mk_cmd_refused("not-allowed", why));
	} else if (mk_cmd_begin(&a->cmd, a->look->command, a->args) < 0) {
		looked(a, mk_cmd_end(&a->cmd));
	} else {
		a->cmd.asker = &a->asker;
		a->cmd.into = &a->output.rows;
		a->cmd.output = a->output.may_spool ? NULL : &a->output;
		look_here(&a->job.msg);
	}
}

/* Among the plugins of the account's own host type, so without the main thread. */
static bool find_inline(struct search *s, const struct mk_jid *account)
{
	const struct mk_domain *domain = mk_domain_of(account);
	const struct mk_dispatch *d = domain != NULL ? mk_dispatch(domain->type) : NULL;

	for (uint32_t k = 0; d != NULL && k < d->inst_count; k++) {
		const struct mk_command *const *c = d->insts[k]->module->plugin->commands;

		for (; c != NULL && *c != NULL; c++) {
			if (!(mk_cmd_who(*c) & MK_CMD_INLINE_FOR_ACCOUNT) || !mk_streq((*c)->name, s->name))
				continue;
			s->command = *c;
			s->inst = d->insts[k];
			return true;
		}
	}
	return false;
}

/* False: it is left to a job, which also waits, paces and refuses where that is due. */
static bool run_inline(struct asked *a)
{
	const struct mk_jid *account = a->asker.account;
	struct search s = { .name = a->name, .args = a->args };
	const struct mk_caller from = caller_of(a);
	const mk_usec began = mk_now_usec();

	if (account == NULL || !mk_jid_is_bare(account) || mk_region_others() != 0 ||
	    mk_is_paused_at(began) || mk_budget_is_paced(mk_cause, began) || !find_inline(&s, account) ||
	    mk_cmd_place(s.command) != MK_CMD_HERE || mk_cmd_refusal(s.command, s.args, &a->asker) != NULL ||
	    !mk_inst_enter(s.inst))
		return false;
	json_t *answer = run_here(&s, &from, NULL);

	mk_budget_charge(mk_cause, mk_now_usec() - began);
	if (answer == NULL) {
		asked_done(&a->job);
	} else {
		a->pending = (struct mk_cmd_pending){ .command = s.command, .inst = s.inst };
		asked_answered(a, answer);
	}
	return true;
}

static const char *copy(struct mk_arena *a, const char *z)
{
	return z != NULL ? mk_arena_strdup(a, z) : NULL;
}

static struct asked *asked_new(const struct mk_cmd_asker *asker, const char *name, struct mk_json *args,
	void *data)
{
	struct mk_arena *arena = mk_arena_new();
	struct asked *a = mk_arena_alloc(arena, sizeof *a);

	a->arena = arena;
	a->name = mk_arena_strdup(arena, name);
	a->asker = (struct mk_cmd_asker){ .size = sizeof a->asker,
		.domain = asker->domain != NULL ? mk_jid_ref(asker->domain) : NULL,
		.account = asker->account != NULL ? mk_jid_ref(asker->account) : NULL,
		.name = copy(arena, asker->name), .address = copy(arena, asker->address),
		.is_token = asker->is_token, .only_reads = asker->only_reads,
		.commands = copy(arena, asker->commands) };
	a->args = args != NULL ? (json_t *)args : json_object();
	a->data = data;
	a->job.run = asked_run;
	a->job.done = asked_done;
	return a;
}

static void asked_begin(struct mk_inst *i, struct asked *a)
{
	uint64_t previous = mk_cause_swap(a->asker.account != NULL ? a->asker.account->bare_hash : mk_cause);

	a->wait = mk_wait_begin(i, asked_tell, a, asked_free);
	if (!run_inline(a))
		mk_pool_submit_new(mk_cmd_pool, &a->job);
	mk_cause_swap(previous);
}

void mk_command_ask_within(struct mk_inst *i, const struct mk_cmd_asker *asker,
	const struct mk_cmd_bounds *bounds, const char *name, struct mk_json *args,
	void (*done)(struct mk_inst *i, const struct mk_cmd_told *told, void *data), void *data)
{
	struct asked *a = asked_new(asker, name, args, data);

	a->told = done;
	a->output = (struct mk_cmd_output){ .memory = bounds->memory, .may_spool = bounds->may_spool,
		.owner = a->asker.account != NULL ? a->asker.account : a->asker.domain };
	/* Long pages are sorted, and perhaps written to a spool, by a job. */
	a->look = is_short_page(a->args) ? look_of(name) : NULL;
	if (a->look == NULL) {
		asked_begin(i, a);
		return;
	}
	a->wait = mk_wait_begin(i, asked_tell, a, asked_free);
	look_begin(a);
}

void mk_command_ask(struct mk_inst *i, const struct mk_cmd_asker *asker, const char *name,
	struct mk_json *args, void (*done)(struct mk_inst *i, const struct mk_cmd_told *told, void *data),
	void *data)
{
	static const struct mk_cmd_bounds none = { .size = sizeof none };

	mk_command_ask_within(i, asker, &none, name, args, done, data);
}

void mk_command_run_for(struct mk_inst *i, const struct mk_jid *domain, const char *name,
	struct mk_json *args, void (*done)(struct mk_inst *i, const struct mk_json *answer, void *data),
	void *data)
{
	struct asked *a = asked_new(&(struct mk_cmd_asker){ .domain = domain, .name = mk_inst_plugin(i) },
		name, args, data);

	a->done = done;
	asked_begin(i, a);
}

void mk_command_run(struct mk_inst *i, const char *name, struct mk_json *args,
	void (*done)(struct mk_inst *i, const struct mk_json *answer, void *data), void *data)
{
	mk_command_run_for(i, NULL, name, args, done, data);
}

/* ---- start and stop -------------------------------------------------------------------- */

static void *job_thread_init(void *)
{
	return mk_store_new();
}
static void job_thread_fini(void *data)
{
	struct mk_store *st = data;
	mk_store_free(&st);
	mk_jid_thread_end();
}

void mk_commands_start(const struct mk_server *server)
{
	mk_server = server;
	mk_cmd_pool = mk_pool_new("ctl", THREADS, job_thread_init, job_thread_fini, NULL);
	mk_cmd_regions_pool = mk_pool_new("ctl-regions", FOR_REGIONS, job_thread_init, job_thread_fini, NULL);
	mk_region_jobs = mk_job_pool_new("region-queries", REGION_JOBS);
	mk_ctl_metrics();
}

void mk_commands_serve_nodes(void)
{
	mk_cluster->admin_start(mk_pool_new("ctl-nodes", FOR_NODES, job_thread_init, job_thread_fini, NULL));
}

void mk_commands_stop(void)
{
	mk_pool_free(&mk_cmd_pool);
	mk_pool_free(&mk_cmd_regions_pool);
	mk_job_pool_free(&mk_region_jobs);
}
