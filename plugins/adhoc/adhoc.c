/*
 * adhoc - Ad-Hoc Commands (XEP-0050): lists what plugins offer (svc/adhoc.h), and runs it
 *
 * A command that is being executed is a run: what the client has submitted so far, in an arena, in a
 * slot of its session, which it ends with. While a step of it is in a job, the request has it.
 * Commands are looked up anew for each step: who offered one may have stopped.
 */
#include <stdio.h>

#include <meerkat/credential.h>
#include <meerkat/form.h>
#include <meerkat/svc/adhoc.h>
#include <meerkat/workaround.h>

#include "../lib/sessions/sessions.h"

#define NS "http://jabber.org/protocol/commands"

enum {
	RUNS = 4,                      /* of a session; then the oldest goes    */
	STAGES = 16,
	BYTES = 64 << 10,              /* submitted in a run: its arena only grows */
	PREV = 4,                      /* beside enum mk_adhoc_action           */
};

struct adhoc_conf { bool list_node; };
static const struct mk_conf_item settings[] = {
	MK_CONF_B(struct adhoc_conf, list_node, "no",
		"List the node of commands among the items of the server and of a user's own account."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct adhoc_conf, settings);

enum { COMPLETED, FAILED };
static const struct mk_metric metric_completed = { sizeof(struct mk_metric), MK_COUNTER,
	"completed_total", "Commands that were run." };
static const struct mk_metric metric_failed = { sizeof(struct mk_metric), MK_COUNTER,
	"failed_total", "Steps of commands that were answered with an error." };
static const struct mk_metric *const metrics[] = { &metric_completed, &metric_failed, NULL };

struct run {
	struct run *next;              /* older                                 */
	struct mk_arena *arena;        /* it lives in it                        */
	uint32_t n;                    /* in its id                             */
	const char *node;
	struct mk_jid *to;             /* ref                                   */
	unsigned stage;                /* whose form the client has             */
	size_t bytes;                  /* submitted                             */
	uint32_t actions;              /* it may take there; 0: it has none yet */
	const struct mk_elem *form[STAGES];    /* as submitted                  */
};
struct asker {                         /* slot of a session                     */
	char salt[32];
	uint32_t given;                /* ids                                   */
	struct run *runs;
};
static uint32_t asker_slot;

/* What a command of the server answered. */
struct told { struct mk_json *answer; struct told *next; };

struct mk_adhoc_call {
	struct mk_iq_req *r;
	struct mk_store *store;        /* in the job                            */
	struct mk_session *session;    /* ref                                   */
	struct run *run;               /* ours meanwhile                        */
	uint32_t where;                /* enum mk_adhoc_where                   */
	unsigned stage;                /* that is asked for                     */
	bool is_last;
	struct mk_elem *command;       /* the answer                            */
	uint32_t actions;              /* that it allows                        */
	uint16_t error;
	const char *text;
	int err;                       /* run()'s                               */
	const char *ask;               /* a command of the server to run first  */
	struct mk_jid *ask_domain;     /* ref, or NULL                          */
	struct mk_json *ask_args;
	bool asks_as_user;
	struct told *told, **told_end;
};

static struct mk_workaround wa_ping = MK_WORKAROUND("adhoc.ping", 0,
	"The server has the command `ping`, and announces commands to every user.");
static struct mk_workaround wa_early_form = MK_WORKAROUND("adhoc.early-form", 0,
	"A command of a service takes its form with the first request.");
static struct mk_workaround *const workarounds[] = { &wa_ping, &wa_early_form, NULL };

static void run_free(struct run *run)
{
	struct mk_arena *a = run->arena;

	mk_jid_unref(&run->to);
	mk_arena_free(&a);
}

static void asker_fini(void *data)
{
	struct asker *a = data;

	while (a->runs != NULL) {
		struct run *next = a->runs->next;
		run_free(a->runs);
		a->runs = next;
	}
}

/* ---- what a command does with a call --------------------------------------------------------- */

static const struct mk_jid *call_from(const struct mk_adhoc_call *c) { return mk_iq_from(c->r); }
static const struct mk_jid *call_to(const struct mk_adhoc_call *c) { return mk_iq_to(c->r); }
static struct mk_arena *call_arena(struct mk_adhoc_call *c) { return mk_iq_arena(c->r); }
static unsigned call_stage(const struct mk_adhoc_call *c) { return c->stage; }
static bool call_is_last(const struct mk_adhoc_call *c) { return c->is_last; }
static struct mk_elem *call_command(struct mk_adhoc_call *c) { return c->command; }
static void call_go_on(struct mk_adhoc_call *c, uint32_t actions) { c->actions = actions; }

static struct mk_str call_value(const struct mk_adhoc_call *c, const char *var, uint32_t n)
{
	/* Of the last form that has the field. */
	for (unsigned k = c->stage + 1; k-- > 0;)
		if (k < STAGES && c->run->form[k] != NULL && mk_form_field(c->run->form[k], var) != NULL)
			return mk_form_value(c->run->form[k], var, n);
	return MK_STR_NONE;
}

static struct mk_elem *call_form(struct mk_adhoc_call *c, const char *title, const char *instructions)
{
	struct mk_elem *x = mk_form_add(c->command, "form", NULL);

	mk_elem_add_text(x, "title", NULL, mk_strz(title));
	if (instructions != NULL)
		mk_elem_add_text(x, "instructions", NULL, mk_strz(instructions));
	return x;
}

static void call_note(struct mk_adhoc_call *c, enum mk_adhoc_note type, const char *text)
{
	static const char *const types[] = { "info", "warn", "error" };

	mk_elem_set(mk_elem_add_text(c->command, "note", NULL, mk_strz(text)), "type", types[type]);
}

static int call_fail(struct mk_adhoc_call *c, uint16_t error, const char *text)
{
	c->error = error;
	c->text = text != NULL ? mk_arena_strdup(mk_iq_arena(c->r), text) : NULL;
	return 0;
}

static int call_ask(struct mk_adhoc_call *c, const struct mk_jid *domain, const char *command,
	struct mk_json *args)
{
	c->ask = mk_arena_strdup(mk_iq_arena(c->r), command);
	c->ask_domain = domain != NULL ? mk_jid_ref(domain) : NULL;
	c->ask_args = args;
	c->asks_as_user = false;
	return 0;
}

static int call_ask_as_user(struct mk_adhoc_call *c, const char *command, struct mk_json *args)
{
	int r = call_ask(c, NULL, command, args);

	c->asks_as_user = true;
	return r;
}

static const struct mk_json *call_told(const struct mk_adhoc_call *c, uint32_t n)
{
	const struct told *t = c->told;

	while (t != NULL && n-- > 0)
		t = t->next;
	return t != NULL ? t->answer : NULL;
}

static const struct mk_adhoc calls = { .size = sizeof calls, .from = call_from, .to = call_to,
	.arena = call_arena, .stage = call_stage, .is_last = call_is_last, .value = call_value,
	.form = call_form, .field = mk_form_add_field, .go_on = call_go_on, .note = call_note,
	.command = call_command, .fail = call_fail, .ask = call_ask, .told = call_told,
	.ask_as_user = call_ask_as_user };

/* ---- whose commands there are ------------------------------------------------------------------ */

struct walk {
	uint32_t where;
	const struct mk_jid *about, *asker;
	/* Of one of them; false: enough. */
	bool (*fn)(struct walk *w, struct mk_inst *giver, const struct mk_adhoc_command *k, bool may);
	const char *node;              /* that is looked for                    */
	void *arg;
	int64_t credential;            /* of the asker's session                */
};

static struct mk_str domain_of(const struct walk *w)
{
	return w->where == MK_ADHOC_SERVICE ? mk_claim_domain(w->about) : mk_jid_domain(w->about);
}

static int64_t credential_of(const struct mk_jid *asker)
{
	const struct mk_entity *e = mk_entity_find(asker);
	const struct mk_session *s = e != NULL ? mk_entity_session(e, mk_jid_resource(asker)) : NULL;

	return s != NULL ? mk_session_credential(s) : 0;
}

static bool needs_own_password(const struct walk *w, const struct mk_adhoc_command *k)
{
	return w->credential != 0 && (k->where & ~(uint32_t)MK_ADHOC_DELETES) == MK_ADHOC_HOST &&
		k->may != NULL;
}

static bool walk_table(struct mk_inst *giver, const void *fns, void *arg)
{
	const struct mk_adhoc_commands *v = fns;
	struct walk *w = arg;
	/* A domain's users, an account's owner. */
	bool is_theirs = w->where == MK_ADHOC_ACCOUNT ? mk_jid_bare_eq(w->about, w->asker)
		: mk_str_eq(domain_of(w), mk_jid_domain(w->asker));

	if (w->where == MK_ADHOC_SERVICE && !mk_claim_is_of(giver, w->about))
		return true;

	for (uint32_t n = 0; n < v->n; n++) {
		/* Of another plugin, whose struct may be older and shorter. */
		struct mk_adhoc_command k = { 0 };
		memcpy(&k, (const char *)v->v + (size_t)n * v->command_size,
			v->command_size < sizeof k ? v->command_size : sizeof k);
		if ((k.where & w->where) && !w->fn(w, giver, &k,
			is_theirs && !needs_own_password(w, &k) && (k.may == NULL || k.may(giver, w->asker))))
			return false;
	}
	return true;
}

static int run_ping(struct mk_inst *i, const struct mk_adhoc *h, struct mk_adhoc_call *c, struct mk_store *st)
{
	(void)i, (void)st;
	h->note(c, MK_ADHOC_INFO, "Pong");
	return 0;
}

static void walk(struct mk_inst *i, struct walk *w)
{
	static const struct mk_adhoc_command ping[] = { { MK_ADHOC_HOST, "ping", "Ping", NULL, run_ping } };
	static const struct mk_adhoc_commands of_mongooseim = MK_ADHOC_COMMANDS(ping);

	if (mk_workaround(i, &wa_ping) && !walk_table(i, &of_mongooseim, w))
		return;
	mk_service_each(i, domain_of(w), "adhoc-commands", 1, walk_table, w);
}

/* ---- disco (2.1, 2.2) ---------------------------------------------------------------------------- */

static void feature(struct mk_elem *query, const char *var)
{
	mk_elem_set(mk_elem_add(query, "feature", NULL), "var", var);
}

static void identity(struct mk_elem *query, const char *type, const char *name)
{
	struct mk_elem *e = mk_elem_add(query, "identity", NULL);

	mk_elem_set(e, "category", "automation");
	mk_elem_set(e, "type", type);
	mk_elem_set(e, "name", name);
}

static bool list_one(struct walk *w, struct mk_inst *giver, const struct mk_adhoc_command *k, bool may)
{
	struct mk_elem *item;

	(void)giver;
	if (!may)
		return true;
	item = mk_elem_add(w->arg, "item", NULL);
	mk_elem_set(item, "jid", mk_jid_full(w->about));
	mk_elem_set(item, "node", k->node);
	mk_elem_set(item, "name", k->name);
	return true;
}

static bool tell_one(struct walk *w, struct mk_inst *giver, const struct mk_adhoc_command *k, bool may)
{
	(void)giver;
	if (!may || (w->node != NULL && !mk_streq(w->node, k->node)))
		return true;
	if (w->node != NULL) {
		identity(w->arg, "command-node", k->name);
		feature(w->arg, NS);
		feature(w->arg, MK_NS_FORM);
	} else {
		feature(w->arg, NS);
	}
	return false;
}

static void items(struct mk_inst *i, uint32_t where, const struct mk_jid *about, const char *node,
	const struct mk_jid *asker, struct mk_elem *query)
{
	struct walk w = { .where = where, .about = about, .asker = asker, .fn = list_one, .arg = query,
		.credential = credential_of(asker) };
	const struct adhoc_conf *c = mk_inst_conf(i);

	if (mk_streq(node, NS))
		walk(i, &w);
	else if (node == NULL && c->list_node && where != MK_ADHOC_SERVICE)
		list_one(&w, i, &(struct mk_adhoc_command){ .node = NS, .name = "Commands" },
			where == MK_ADHOC_HOST || mk_jid_bare_eq(about, asker));
}

/* Of the entity; of the node of commands; of one. */
static void info(struct mk_inst *i, uint32_t where, const struct mk_jid *about, const char *node,
	const struct mk_jid *asker, struct mk_elem *query)
{
	struct walk w = { .where = where, .about = about, .asker = asker, .fn = tell_one, .arg = query,
		.node = node, .credential = credential_of(asker) };

	if (mk_streq(node, NS)) {
		identity(query, "command-list", "Commands");
		w.node = NULL;
	}
	/* MongooseIM announces the feature even to a user without commands. */
	if (w.node == NULL && where != MK_ADHOC_SERVICE && mk_workaround(i, &wa_ping))
		feature(query, NS);
	else
		walk(i, &w);
}

#define DISCO(name, fn, where)                                             \
	static void name(struct mk_inst *i, const struct mk_jid *about, const char *node, \
		const struct mk_jid *asker, struct mk_elem *query)                 \
	{ fn(i, where, about, node, asker, query); }
DISCO(host_items, items, MK_ADHOC_HOST)
DISCO(host_info, info, MK_ADHOC_HOST)
DISCO(service_items, items, MK_ADHOC_SERVICE)
DISCO(service_info, info, MK_ADHOC_SERVICE)
DISCO(account_items, items, MK_ADHOC_ACCOUNT)
DISCO(account_info, info, MK_ADHOC_ACCOUNT)

/* ---- running one (2.4) ------------------------------------------------------------------------------ */

/* An error of section 4.4, or, condition NULL, another. */
static void refuse(struct mk_inst *i, struct mk_iq_req *r, uint16_t error, const char *condition,
	const char *text)
{
	mk_metric_add(i, FAILED, 1);
	mk_iq_error_with(r, error,
		condition != NULL ? mk_elem_new(mk_iq_arena(r), condition, NS) : NULL, text);
}

static struct mk_elem *answer(struct mk_adhoc_call *c, const char *status)
{
	const struct asker *a = mk_session_slot(c->session, asker_slot);

	mk_elem_set(c->command, "node", c->run->node);
	mk_elem_setf(c->command, "sessionid", "%u-%s", c->run->n, a->salt);
	mk_elem_set(c->command, "status", status);
	/* 3.6: the only language we know. */
	mk_elem_set(c->command, "xml:lang", "en");
	return c->command;
}

/* The call is over, and its run goes back to its session, or, if that is over or the run has no form to go
 * on from, to nowhere. */
static void give_back(struct mk_adhoc_call *c)
{
	struct asker *a;
	struct run **last;
	int n = 0;

	for (struct told *t = c->told; t != NULL; t = t->next)
		mk_json_free(&t->answer);
	if (c->run->actions == 0 || !mk_session_is_open(c->session)) {
		run_free(c->run);
	} else {
		a = mk_session_slot(c->session, asker_slot);
		c->run->next = a->runs;
		a->runs = c->run;
		for (last = &a->runs; *last != NULL && n < RUNS; last = &(*last)->next)
			n++;
		if (*last != NULL) {
			run_free(*last);
			*last = NULL;
		}
	}
	mk_session_unref(&c->session);
}

static bool run_it(struct walk *w, struct mk_inst *giver, const struct mk_adhoc_command *k, bool may)
{
	struct mk_adhoc_call *c = w->arg;

	if (!mk_streq(k->node, w->node))
		return true;
	int is_app = k->where & MK_ADHOC_DELETES ? mk_credential_is_of_app(c->store, w->asker, w->credential)
		: 1;
	if (is_app < 0) {
		c->error = MK_ERR_NONE;
		c->err = is_app;
		return false;
	}
	may = may && is_app;
	c->error = may ? MK_ERR_NONE : MK_ERR_FORBIDDEN;
	if (needs_own_password(w, k) || !is_app)
		c->text = MK_CREDENTIAL_FORBIDDEN;
	if (may)
		c->err = k->run(giver, &calls, c, c->store);
	return false;
}

static int work(struct mk_inst *i, struct mk_iq_req *r, struct mk_store *st)
{
	struct mk_adhoc_call *c = *mk_iq_data(r);
	struct walk w = { .where = c->where, .about = mk_iq_to(r), .asker = mk_iq_from(r), .fn = run_it,
		.node = c->run->node, .arg = c, .credential = mk_iq_credential(r) };

	c->store = st;
	c->error = MK_ERR_ITEM_NOT_FOUND;
	walk(i, &w);
	return c->err;
}

static void add_actions(struct mk_adhoc_call *c)
{
	/* Made first, so that it stands first. */
	struct mk_elem *e = mk_elem_first(c->command);

	if (c->stage > 0)
		mk_elem_add(e, "prev", NULL);
	if (c->actions & MK_ADHOC_NEXT)
		mk_elem_add(e, "next", NULL);
	if (c->actions & MK_ADHOC_COMPLETE)
		mk_elem_add(e, "complete", NULL);
	mk_elem_set(e, "execute", c->actions & MK_ADHOC_NEXT ? "next" : "complete");
}

static void done(struct mk_inst *i, struct mk_iq_req *r, int err);

/* As the control socket says it. */
static struct mk_json *answer_of(const struct mk_cmd_told *told)
{
	const struct { const char *key, *text; } texts[] = { { "error", told->error }, { "code", told->code },
		{ "text", told->text }, { "warning", told->warning }, { "next", told->next } };
	struct mk_json *o = mk_json_object(), *rows;

	mk_json_put(o, "ok", mk_json_new_bool(told->code == NULL));
	for (size_t k = 0; k < sizeof texts / sizeof *texts; k++)
		if (texts[k].text != NULL)
			mk_json_put(o, texts[k].key, mk_json_new_text(mk_strz(texts[k].text)));
	if (told->rows.n != 0 && mk_json_read(told->rows, NULL, &rows) == 0)
		mk_json_put(o, "rows", rows);
	if (told->has_more)
		mk_json_put(o, "more", mk_json_new_bool(true));
	if (told->is_record)
		mk_json_put(o, "record", mk_json_new_bool(true));
	return o;
}

static uint16_t error_of(const char *code)
{
	return mk_streq(code, "not-allowed") ? MK_ERR_FORBIDDEN
		: mk_streq(code, "invalid") ? MK_ERR_BAD_REQUEST
		: mk_streq(code, "not-found") ? MK_ERR_ITEM_NOT_FOUND
		: mk_streq(code, "limit") ? MK_ERR_RESOURCE_CONSTRAINT : MK_ERR_INTERNAL_SERVER_ERROR;
}

/* The command goes on in another job. */
static void on_told(struct mk_inst *i, const struct mk_cmd_told *told, void *data)
{
	struct mk_adhoc_call *c = data;
	struct mk_arena *a = mk_iq_arena(c->r);
	struct told *t = mk_arena_alloc(a, sizeof *t);

	if (told == NULL) {
		struct mk_iq_req *r = c->r;

		give_back(c);
		mk_iq_error(r, MK_ERR_SERVICE_UNAVAILABLE, NULL);
		return;
	}
	if (c->asks_as_user && told->code != NULL) {
		call_fail(c, error_of(told->code), told->error);
		done(i, c->r, 0);
		return;
	}
	t->answer = answer_of(told);
	*c->told_end = t;
	c->told_end = &t->next;
	mk_iq_job_then(c->r, work, done);
}

static void ask(struct mk_inst *i, struct mk_adhoc_call *c)
{
	/* The rows become one stanza. */
	static const struct mk_cmd_bounds bounds = { .size = sizeof bounds, .memory = 4 << 20 };
	const char *command = c->ask;
	struct mk_jid *domain = c->ask_domain;
	struct mk_jid *account = c->asks_as_user ? mk_jid_to_bare(mk_iq_from(c->r)) : NULL;

	c->ask = NULL;
	c->ask_domain = NULL;
	mk_command_ask_within(i,
		&(struct mk_cmd_asker){ .size = sizeof(struct mk_cmd_asker), .domain = domain,
		.account = account, .name = mk_jid_full(mk_iq_from(c->r)) },
		&bounds, command, c->ask_args, on_told, c);
	mk_jid_unref(&domain);
	mk_jid_unref(&account);
}

static void done(struct mk_inst *i, struct mk_iq_req *r, int err)
{
	struct mk_adhoc_call *c = *mk_iq_data(r);
	uint16_t error = c->error;

	if (c->ask != NULL) {
		ask(i, c);
		return;
	}
	if (err < 0) {
		give_back(c);
		return;
	}
	if (error == MK_ERR_NONE && c->actions != 0 && c->stage == STAGES) {
		mk_log(i, MK_ERROR, "command has too many forms", "node=%s", c->run->node);
		error = MK_ERR_INTERNAL_SERVER_ERROR;
	}
	if (error != MK_ERR_NONE) {
		const char *text = c->text;
		give_back(c);
		refuse(i, r, error, error == MK_ERR_BAD_REQUEST ? "bad-payload" : NULL, text);
		return;
	}
	answer(c, c->actions != 0 ? "executing" : "completed");
	if (c->actions != 0)
		add_actions(c);
	else
		mk_elem_remove(c->command, mk_elem_first(c->command));
	if (c->actions == 0)
		mk_metric_add(i, COMPLETED, 1);
	c->run->stage = c->stage;
	c->run->actions = c->actions;
	give_back(c);
	mk_iq_result(r, c->command);
}

static struct run *run_new(struct asker *a, struct mk_iq_req *r, const char *node)
{
	struct mk_arena *arena = mk_arena_new();
	struct run *run = mk_arena_alloc(arena, sizeof *run);

	if (a->given == 0)
		mk_token(a->salt, sizeof a->salt, 16);
	run->arena = arena;
	run->n = ++a->given;
	run->node = mk_arena_strdup(arena, node);
	run->to = mk_jid_ref(mk_iq_to(r));
	return run;
}

/* Takes the one of this id; NULL: *is_over tells whether there was one. */
static struct run *run_take(struct asker *a, struct mk_iq_req *r, const char *id, const char *node,
	bool *is_over)
{
	const char *dash = strchr(id, '-');
	int64_t n = 0;

	*is_over = false;
	if (dash == NULL || a->given == 0 || strcmp(dash + 1, a->salt) != 0 ||
	    mk_parse_int((struct mk_str){ id, (size_t)(dash - id) }, 1, a->given, &n) < 0)
		return NULL;
	for (struct run **at = &a->runs; *at != NULL; at = &(*at)->next) {
		struct run *run = *at;
		if (run->n != n)
			continue;
		if (!mk_streq(run->node, node) || !mk_jid_eq(run->to, mk_iq_to(r)))
			return NULL;
		*at = run->next;
		return run;
	}
	*is_over = true;
	return NULL;
}

/* What the client wants of the stage that it has: 0, or a condition. */
static const char *step(struct mk_adhoc_call *c, uint32_t action)
{
	struct run *run = c->run;
	const struct mk_elem *x = mk_elem_child(mk_iq_payload(c->r), "x", MK_NS_FORM);
	const char *type = x != NULL ? mk_elem_attr(x, "type") : NULL;

	if (action == 0)                       /* execute (3.4)                 */
		action = run->actions & MK_ADHOC_NEXT ? MK_ADHOC_NEXT : MK_ADHOC_COMPLETE;
	if (action == PREV ? run->stage == 0 : !(run->actions & action))
		return "bad-action";
	/* 3.5.1: what a form says that is called off counts. */
	if (x != NULL && !mk_streq(type, "submit") && !mk_streq(type, "cancel"))
		return "bad-payload";
	if (x != NULL) {
		run->bytes += mk_elem_write(mk_turn_arena(), x).n;
		if (run->bytes > BYTES)
			return "bad-payload";
		run->form[run->stage] = mk_elem_copy(run->arena, x);
	}
	if (action == PREV) {
		c->stage = run->stage - 1;
		return NULL;
	}
	if (x == NULL)
		return "bad-payload";
	c->stage = run->stage + 1;
	c->is_last = action == MK_ADHOC_COMPLETE;
	return NULL;
}

/* MongooseIM's services take a form with the first request. NULL, or a condition. */
static const char *take_early_form(struct mk_inst *i, struct mk_adhoc_call *c)
{
	const struct mk_elem *x = mk_elem_child(mk_iq_payload(c->r), "x", MK_NS_FORM);

	if (x == NULL || c->where != MK_ADHOC_SERVICE || !mk_workaround(i, &wa_early_form))
		return NULL;
	c->run->bytes = mk_elem_write(mk_turn_arena(), x).n;
	if (!mk_streq(mk_elem_attr(x, "type"), "submit") || c->run->bytes > BYTES)
		return "bad-payload";
	c->run->form[0] = mk_elem_copy(c->run->arena, x);
	return NULL;
}

static int action_of(const char *name)
{
	static const struct { const char *name; int action; } actions[] = { { "execute", 0 },
		{ "next", MK_ADHOC_NEXT }, { "complete", MK_ADHOC_COMPLETE }, { "prev", PREV },
		{ "cancel", PREV + 1 } };

	for (size_t k = 0; k < sizeof actions / sizeof *actions; k++)
		if (name == NULL || strcmp(name, actions[k].name) == 0)
			return actions[k].action;
	return -1;
}

/* A service has no sessions: the asker's is at home here, too. */
static struct mk_session *session_of(const struct mk_iq_req *r, uint32_t where)
{
	return where == MK_ADHOC_SERVICE ? session_of_client(mk_iq_from(r)) : mk_iq_session(r);
}

static enum mk_verdict on_command(struct mk_inst *i, struct mk_iq_req *r, uint32_t where)
{
	const struct mk_elem *e = mk_iq_payload(r);
	const char *node = mk_elem_attr(e, "node"), *id = mk_elem_attr(e, "sessionid"), *condition;
	int action = action_of(mk_elem_attr(e, "action"));
	struct mk_session *s = session_of(r, where);
	struct mk_adhoc_call *c;
	struct asker *a;
	bool is_over = false;

	if (s == NULL || node == NULL || action < 0) {
		refuse(i, r, s == NULL ? MK_ERR_FORBIDDEN : MK_ERR_BAD_REQUEST,
			s != NULL && node != NULL ? "malformed-action" : NULL, NULL);
		return MK_DONE;
	}
	a = mk_session_slot(s, asker_slot);
	c = mk_arena_alloc(mk_iq_arena(r), sizeof *c);
	c->r = r;
	c->where = where;
	c->told_end = &c->told;
	if (id == NULL && action != 0) {
		refuse(i, r, MK_ERR_BAD_REQUEST, "bad-action", NULL);
		return MK_DONE;
	}
	c->run = id == NULL ? run_new(a, r, node) : run_take(a, r, id, node, &is_over);
	if (c->run == NULL) {
		refuse(i, r, is_over ? MK_ERR_NOT_ALLOWED : MK_ERR_BAD_REQUEST,
			is_over ? "session-expired" : "bad-sessionid", NULL);
		return MK_DONE;
	}
	c->session = mk_session_ref(s);
	c->command = mk_elem_new(mk_iq_arena(r), "command", NS);
	if (action > PREV) {
		answer(c, "canceled");
		c->run->actions = 0;
		give_back(c);
		mk_iq_result(r, c->command);
		return MK_DONE;
	}
	condition = id != NULL ? step(c, (uint32_t)action) : take_early_form(i, c);
	if (condition != NULL) {
		give_back(c);
		refuse(i, r, MK_ERR_BAD_REQUEST, condition, NULL);
		return MK_DONE;
	}
	mk_elem_add(c->command, "actions", NULL);
	*mk_iq_data(r) = c;
	return mk_iq_job_then(r, work, done);
}

static enum mk_verdict on_host(struct mk_inst *i, struct mk_iq_req *r)
{
	return on_command(i, r, MK_ADHOC_HOST);
}

static enum mk_verdict on_service(struct mk_inst *i, struct mk_iq_req *r)
{
	return on_command(i, r, MK_ADHOC_SERVICE);
}

static enum mk_verdict on_account(struct mk_inst *i, struct mk_iq_req *r)
{
	return on_command(i, r, MK_ADHOC_ACCOUNT);
}

/* ---- to another process ---------------------------------------------------------------------------- */

static int asker_pack(struct mk_inst *i, const struct mk_entity *e, const struct mk_session *s,
	const void *data, struct mk_pack *p)
{
	const struct asker *a = data;
	uint32_t n = 0;

	(void)i;
	(void)e;
	(void)s;
	for (const struct run *run = a->runs; run != NULL; run = run->next)
		n++;
	mk_pack_str(p, mk_strz(a->salt));
	mk_pack_int(p, a->given);
	mk_pack_int(p, n);
	for (const struct run *run = a->runs; run != NULL; run = run->next) {
		mk_pack_int(p, run->n);
		mk_pack_str(p, mk_strz(run->node));
		mk_pack_jid(p, run->to);
		mk_pack_int(p, run->stage);
		mk_pack_int(p, (int64_t)run->bytes);
		mk_pack_int(p, run->actions);
		for (unsigned k = 0; k < STAGES; k++)
			mk_pack_elem(p, run->form[k]);
	}
	return 0;
}

static struct run *run_read(struct mk_unpack *u)
{
	struct mk_arena *a = mk_arena_new();
	struct run *run = mk_arena_alloc(a, sizeof *run);
	struct mk_str node;

	run->arena = a;
	run->n = (uint32_t)mk_unpack_int(u, 0, UINT32_MAX);
	node = mk_unpack_str(u);
	run->node = mk_arena_strndup(a, node.n > 0 ? node.p : "", node.n);
	run->to = mk_unpack_jid(u);
	run->stage = (unsigned)mk_unpack_int(u, 0, STAGES - 1);
	run->bytes = (size_t)mk_unpack_int(u, 0, BYTES);
	run->actions = (uint32_t)mk_unpack_int(u, 0, UINT32_MAX);
	for (unsigned k = 0; k < STAGES; k++)
		run->form[k] = mk_unpack_elem(u, a);
	if (run->to == NULL)
		mk_unpack_fail(u);
	return run;
}

static int asker_unpack(struct mk_inst *i, struct mk_entity *e, struct mk_session *s, void *data,
	struct mk_unpack *u, uint32_t version)
{
	struct asker *a = data;
	struct run **last = &a->runs;
	struct mk_str salt = mk_unpack_str(u);

	(void)i;
	(void)e;
	(void)s;
	(void)version;
	if (salt.n < sizeof a->salt)
		memcpy(a->salt, salt.n > 0 ? salt.p : "", salt.n);
	else
		mk_unpack_fail(u);
	a->given = (uint32_t)mk_unpack_int(u, 0, UINT32_MAX);
	for (uint32_t n = mk_unpack_count(u); n > 0 && mk_unpack_ok(u); n--) {
		*last = run_read(u);
		last = &(*last)->next;
	}
	return 0;
}

/* ---- life --------------------------------------------------------------------------------------- */

static int load(struct mk_module *m)
{
	static const struct mk_slot slot = { .size = sizeof slot, .scope = MK_SLOT_SESSION,
		.bytes = sizeof(struct asker), .fini = asker_fini, .name = "runs", .version = 1,
		.pack = asker_pack, .unpack = asker_unpack };

	return mk_slot_register(m, &slot, &asker_slot);
}

static int start(struct mk_inst *i)
{
	static const struct mk_iq host = { .size = sizeof host, .flags = MK_IQ_SET | MK_IQ_HOST,
		.xmlns = NS, .name = "command", .fn = on_host };
	static const struct mk_iq service = { .size = sizeof service, .flags = MK_IQ_SET | MK_IQ_SERVICES,
		.xmlns = NS, .name = "command", .fn = on_service };
	static const struct mk_iq account = { .size = sizeof account, .flags = MK_IQ_SET | MK_IQ_ACCOUNT,
		.xmlns = NS, .name = "command", .fn = on_account };
	int r;

	if ((r = mk_iq_handle(i, &host)) < 0 || (r = mk_iq_handle(i, &account)) < 0 ||
	    (r = mk_iq_handle(i, &service)) < 0 ||
	    (r = mk_disco_extend(i, MK_DISCO_SERVICE, true, service_items)) < 0 ||
	    (r = mk_disco_extend(i, MK_DISCO_SERVICE, false, service_info)) < 0 ||
	    (r = mk_disco_extend(i, MK_DISCO_HOST, true, host_items)) < 0 ||
	    (r = mk_disco_extend(i, MK_DISCO_HOST, false, host_info)) < 0 ||
	    (r = mk_disco_extend(i, MK_DISCO_ACCOUNT, true, account_items)) < 0)
		return r;
	return mk_disco_extend(i, MK_DISCO_ACCOUNT, false, account_info);
}

MK_PLUGIN(adhoc, "adhoc", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0", .license = "BSD-2-Clause",
	.summary = "Lists and runs commands of other plugins for users (XEP-0050).",
	.workarounds = workarounds,
	.conf = &schema, .metrics = metrics, .load = load, .start = start)
