/*
 * graphql - MongooseIM's GraphQL API
 *
 *	POST /api/graphql   {"query": "{ account { countUsers(domain: \"example.org\") } }"}
 *	200                 {"data": {"account": {"countUsers": 3}}}
 *	GET /api/graphql/sse?query=subscription...      a stream of events (events.c)
 *
 * This file reads requests, and sends answers and refusals. A request waits at its connection while its
 * commands run, and holds no thread of this plugin.
 */
#include "graphql.h"
#include "../lib/json-members/json_members.h"
#include "../lib/kept-logins/kept_logins.h"
#include "../lib/static-file/static-file.h"
#include "json.h"
#include "../lib/sse/sse.h"
#include "workarounds.h"

#include <meerkat/check.h>
#include <meerkat/fair.h>
#include <meerkat/rate.h>
#include <strings.h>

#define PATH "/api/graphql"
#define SSE  PATH "/sse"

enum { BODY = 1 << 20, WORDS = 20000, GUESTS_ANSWER = 2 << 20, GUESTS_PER_MINUTE = 30 };

static struct mk_rate *introspections; /* of guests, by address                 */

static const struct mk_conf_item type_items[] = {
	MK_CONF_LST(struct type_settings, not_loaded, "", "blocklist|roster",
		"Categories that answer deps_not_loaded, as others do without their plugin. Suspensions and "
		"rosters stay in force."),
	{ 0 }
};
static const struct mk_conf_schema type_schema = MK_CONF_SCHEMA(struct type_settings, type_items);

static const struct mk_conf_item items[] = {
	MK_CONF_I(struct settings, depth, "20", "4..100", "How deep fields may be nested."),
	MK_CONF_I(struct settings, aliases, "50", "0..10000",
		"How many fields of a document may have another name, and so be asked for more than once."),
	MK_CONF_I(struct settings, fields, "1000", "10..10000",
		"How many fields a document may ask for, counted with its fragments in their places."),
	MK_CONF_BYTES(struct settings, max_answer, "16MB", "1MB..1GB",
		"The largest answer to an account or a domain's administrator. Each value counts up to 128 "
		"bytes more than its text. The rows that one operation reads have the same limit."),
	MK_CONF_BYTES(struct settings, max_admin_answer, "256MB", "1MB..1GB",
		"The same for administrators of the whole server."),
	SSE_MAX_STREAMS(struct settings),
	/* Watchers of steps can register only in start(). */
	MK_CONF_FIELD(struct settings, traffic, bool, MK_CONF_BOOL, 0, "no", NULL,
		"Whether administrators of the server may watch all stanzas (subscribeForTraffic). Then each "
		"stanza takes a little longer, also while nobody does."),
	MK_CONF_LST(struct settings, allowed_categories, "", MK_HTTP_CATEGORIES,
		"Categories of operations that may be used over HTTP. Empty: all."),
	MK_CONF_B(struct settings, refuse_duplicates, "no",
		"With graphql.answers too, addDomain fails for a domain that exists with that host type, as "
		"in MongooseIM 6.8."),
	MK_CONF_B(struct settings, keep_logins, "no",
		"changeUserPassword leaves the account its sessions, tokens and push notifications, as in "
		"MongooseIM. It then locks nobody out. So does a password that `import --sync` brings. "
		"A user's changePassword leaves her the sessions and push notifications."),
	MK_CONF_FIELD(struct settings, export_folder, const char *, MK_CONF_FILE, MK_CONF_RELOAD, NULL, NULL,
		"A folder besides the data directory in which retrievePersonalData may create files."),
	MK_CONF_ENTRIES(struct settings, host_types, &type_schema, "Settings for single host types."),
	MK_CONF_FIELD(struct settings, graphiql, const char *, MK_CONF_FILE, MK_CONF_RELOAD,
		"/usr/local/lib/node_modules", NULL,
		"Folder with the npm packages graphiql (version 3), react and react-dom (version 18). If "
		"they are there, browsers get GraphiQL at /api/graphql."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct settings, items);

/* ---- answers ---------------------------------------------------------------------------- */

static void say(struct run *x, int status, struct mk_str body)
{
	if (x->on_answer != NULL) {
		x->on_answer(x, status, body);
		return;
	}
	x->http->status(x->req, status);
	x->http->set(x->req, "Content-Type", "application/json");
	x->http->set(x->req, "Cache-Control", "no-store");
	x->http->write(x->req, body);
	x->http->answer(x->req);
}

static struct mk_str error_text(struct mk_arena *a, const struct problem *p, bool has_path)
{
	struct mk_json *o = mk_json_object(), *all = mk_json_array(), *e = mk_json_object(),
		*more = mk_json_object(), *path = mk_json_array();
	const struct trail *names[200];
	size_t n = 0;

	mk_json_put(more, "code", mk_json_new_text(mk_strz(p->code)));
	mk_json_put(e, "extensions", more);
	for (const struct trail *t = p->trail; t != NULL && n < sizeof names / sizeof *names; t = t->up)
		names[n++] = t;
	while (n > 0)
		mk_json_put(path, NULL, mk_json_new_text(mk_strz(names[--n]->name)));
	if (has_path)
		mk_json_put(e, "path", path);
	else
		mk_json_free(&path);
	mk_json_put(e, "message", mk_json_new_text(mk_strz(p->message)));
	mk_json_put(all, NULL, e);
	mk_json_put(o, "errors", all);
	return json_finish(a, &o);
}

static void refuse(struct run *x, int status, const char *code, const char *message)
{
	say(x, status, error_text(x->r.arena, &(struct problem){ code, message, NULL }, false));
}

void run_refuse(struct run *x, int status, const char *code, const char *message)
{
	refuse(x, status, code, message);
}

/* Formats refusals by the http plugin, such as a wrong password or an oversized body. */
static void refused(const struct mk_http *h, struct mk_http_req *r, int status)
{
	const struct problem p = status == 401
		? (struct problem){ "wrong_credentials", "The password or token was not accepted", NULL }
		: status == 403
		? (struct problem){ "no_permissions", "That is not for you, or not without TLS", NULL }
		: status == 413 ? (struct problem){ "too_complex", "The request is too long", NULL }
		: status == 429 ? (struct problem){ "try_again", "There were too many wrong passwords", NULL }
		: (struct problem){ "internal_server_error", "The request can't be answered now", NULL };

	h->set(r, "Content-Type", "application/json");
	h->write(r, error_text(h->arena(r), &p, false));
}

static void write_job(struct mk_inst *, struct mk_store *, void *data)
{
	write_answer(data);
}

/* Whether all that was asked for are messages that the server can't take now, so a repeat doubles nothing. */
static bool lacked_room(const struct run *x)
{
	for (const struct call *c = x->first; c != NULL; c = c->next)
		for (const struct part *p = c->part; p != NULL; p = p->next)
			if (p->told == NULL || !p->told->lacks_room)
				return false;
	return x->first != NULL && x->first->part != NULL;
}

static void written(struct mk_inst *, void *data)
{
	struct run *x = data;

	write_end(x);
	if (x->answer.n != 0)
		say(x, lacked_room(x) ? 503 : 200, x->answer);
	else if (x->r.problem.code != NULL)
		say(x, x->is_short ? 503 : 400, error_text(x->r.arena, &x->r.problem, true));
	else
		refuse(x, 503, "internal_server_error", "The server is stopping");
}

/* Deferred until the core has freed the last command's answer. The run shares values with that answer, and
 * jansson does not order a value's deletion after its use by another thread. */
static void start_writing(struct mk_inst *i, void *data)
{
	struct run *x = data;

	mk_job_for(i, x->asker.account, write_job, written, x);
}

/* Whether the last step of the subscription's single field has failed. */
static bool has_failed(const struct run *x)
{
	const struct told *t = x->first->part->told;

	return t != NULL && t->code != NULL;
}

void run_done(struct run *x, bool is_stopping)
{
	if (is_stopping)
		written(x->inst, x);
	else if (x->is_stream && x->r.problem.code == NULL && !has_failed(x))
		events_begin(x);
	else
		mk_worker_ask(x->inst, mk_worker_here(), start_writing, x);
}

/* ---- requests --------------------------------------------------------------------------- */

enum side { BY_ASKER, ADMINS, USERS, STREAM = 4 };

/* Identifies the caller and chooses the schema. False if the caller may not use that schema. */
static bool take_asker(struct run *x, enum side side)
{
	const struct mk_cmd_asker *asker = x->http->asker(x->req);

	x->me = x->http->account(x->req);
	x->is_known = asker != NULL;
	x->is_for_users = side == USERS || (side == BY_ASKER && asker != NULL && asker->account != NULL);
	x->r.schema = x->is_for_users ? &table_user : &table_admin;
	if (asker == NULL)
		return true;
	x->asker = *asker;
	if (!x->is_for_users)
		return asker->account == NULL;
	/* In the user schema, an administrator acts only as an ordinary account. */
	x->asker.domain = NULL;
	x->asker.account = x->me;
	return x->me != NULL;
}

/* Reads the variables from the body or the query string: an object, or a string that contains one. */
static bool take_variables(struct run *x, const struct mk_json *is, const char *text,
	const struct gql_value **out)
{
	struct mk_json *read = NULL;

	if (mk_json_type_of(is) == MK_JSON_TEXT)
		text = mk_json_text(is, "");
	if (text != NULL && *text != '\0' && mk_json_read(mk_strz(text), NULL, &read) < 0)
		return false;
	if (read != NULL || mk_json_type_of(is) != MK_JSON_NONE)
		*out = value_of_json(x->r.arena, read != NULL ? read : is);
	mk_json_free(&read);
	return *out == NULL || (*out)->kind == GQL_OBJECT || (*out)->kind == GQL_NULL;
}

static void check_kind(struct run *x)
{
	enum gql_defined kind = x->r.operation->kind;
	const char *why = x->is_stream != (kind == GQL_SUBSCRIPTION)
		? "Subscriptions are for " SSE ", and nothing else is"
		: kind == GQL_MUTATION && !x->may_change
		? "Changes need the method POST" : NULL;

	if (why != NULL)
		x->r.problem = (struct problem){ "unsupported_operation", why, NULL };
}

bool run_disables(const struct run *x, const char *category)
{
	if (x->http != NULL && !x->http->allows(x->req, category))
		return true;
	for (uint32_t k = 0; k < x->allowed.n; k++)
		if (mk_streq(x->allowed.v[k], category))
			return false;
	return x->allowed.n != 0;
}

/* Introspection is the only costly thing that needs no login. False: the request has been refused. */
static bool admit_guest(struct run *x)
{
	const struct gql_definition *root = x->r.schema->root[x->r.operation->kind];
	const struct mk_link *link = x->http != NULL ? x->http->link(x->req) : NULL;
	unsigned schemas = 0, types = 0;
	char key[MK_RATE_KEY];

	for (const struct chosen *c = request_choose(&x->r, root, NULL); c != NULL; c = c->next) {
		schemas += mk_streq(c->field->name, "__schema");
		types += mk_streq(c->field->name, "__type");
	}
	if (schemas > 1) {
		refuse(x, 400, "too_complex", "Without a login, a document may ask for __schema only once");
		return false;
	}
	if (schemas + types == 0 || link == NULL)
		return true;
	mk_rate_key_of_address(key, mk_link_remote(link));
	if (mk_rate_take(introspections, key, GUESTS_PER_MINUTE, 60000, mk_now_usec() / 1000))
		return true;
	refuse(x, 429, "try_again", "There was too much introspection without a login");
	return false;
}

void run_document(struct run *x, const char *query, const char *name, const struct gql_value *variables)
{
	const struct settings *s = mk_inst_conf(x->inst);
	const struct mk_jid *own = x->is_for_users ? x->me : x->asker.domain;
	struct gql_error e = { 0 };

	x->r.emulates = own != NULL ? mk_domain_workaround(own, &wa_documents)
		: mk_any_type_workaround(&wa_documents);
	x->r.depth_max = x->is_trusted ? 100 : (uint32_t)s->depth;
	x->r.aliases_max = x->is_trusted ? 10000 : (uint32_t)s->aliases;
	x->r.fields_max = x->is_trusted ? 10000 : (uint32_t)s->fields;
	x->size = (uint64_t)(!x->is_known ? GUESTS_ANSWER
		: x->asker.account != NULL || x->asker.domain != NULL ? s->max_answer : s->max_admin_answer);
	x->r.document = gql_parse(x->r.arena, mk_strz(query), &(struct gql_limits){ 100, WORDS }, &e);
	if (x->r.document == NULL)
		x->r.problem = (struct problem){ e.is_word ? "scanner_error" : "parser_error",
			mk_arena_printf(x->r.arena, "Syntax error in line %u: %s", e.line, e.why), NULL };
	else if (request_check(&x->r, name, variables != NULL ? variables->first : NULL))
		check_kind(x);
	if (x->r.problem.code == NULL && !x->is_known && !admit_guest(x))
		return;
	if (x->r.problem.code == NULL && run_plan(x) && (!x->is_stream || events_check(x)))
		run_start(x);
	else
		say(x, x->is_refused ? 401 : 400, error_text(x->r.arena, &x->r.problem, true));
}

static bool is_json(struct run *x)
{
	const char *type = x->http->header(x->req, "Content-Type");

	/* Against CSRF: browsers send this type cross-site only after a preflight request. */
	return type != NULL && strncasecmp(type, "application/json", 16) == 0;
}

static struct run *run_new(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r)
{
	const struct settings *s = mk_inst_conf(i);
	struct run *x = mk_arena_alloc(h->arena(r), sizeof *x);
	const char **allowed = mk_arena_alloc(h->arena(r), (s->allowed_categories.n + 1) * sizeof *allowed);

	/* A reload may replace the settings while the request runs. */
	for (uint32_t k = 0; k < s->allowed_categories.n; k++)
		allowed[k] = mk_arena_strdup(h->arena(r), s->allowed_categories.v[k]);
	*x = (struct run){ .r.arena = h->arena(r), .inst = i, .http = h, .req = r,
		.max_streams = s->max_streams, .has_traffic = s->traffic,
		.may_change = h->method(r) == MK_HTTP_POST, .allowed = { allowed, s->allowed_categories.n } };
	return x;
}

static bool wants_page(const struct run *x)
{
	const char *accept = x->http->header(x->req, "Accept");

	return !x->is_stream && x->http->method(x->req) != MK_HTTP_POST && accept != NULL &&
		strstr(accept, "text/html") != NULL;
}

/* side: with STREAM, for a subscription. */
static void on_request(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r, int side)
{
	struct run *x = run_new(i, h, r);
	const struct gql_value *variables = NULL;
	const char *query, *name;
	struct mk_json *o = NULL;
	bool is_post = h->method(r) == MK_HTTP_POST;

	x->is_stream = (side & STREAM) != 0;
	if (!take_asker(x, (enum side)(side & ~STREAM))) {
		refuse(x, 401, "wrong_credentials", "This login belongs to the other schema");
		return;
	}
	if (is_post && !is_json(x)) {
		refuse(x, 415, "invalid_content_type", "The request must be of type application/json");
		return;
	}
	if (is_post && (mk_json_read(h->body(r), NULL, &o) < 0 || mk_json_type_of(o) != MK_JSON_OBJECT)) {
		mk_json_free(&o);
		refuse(x, 400, "invalid_json_body", "The body must be a JSON object");
		return;
	}
	query = is_post ? mk_json_text(mk_json_get(o, "query"), NULL) : h->param(r, "query");
	name = is_post ? mk_json_text(mk_json_get(o, "operationName"), NULL) : h->param(r, "operationName");
	if (query == NULL && wants_page(x))
		page_show(x);
	else if (query == NULL)
		refuse(x, 400, "no_query_supplied", "The request needs a string named query");
	else if (!take_variables(x, mk_json_get(o, "variables"), is_post ? NULL : h->param(r, "variables"),
		 &variables))
		refuse(x, 400, "variables_invalid_json", "variables must be a JSON object");
	else
		run_document(x, query, name != NULL && *name != '\0' ? name : NULL, variables);
	mk_json_free(&o);
}

static void for_all(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r)
{
	on_request(i, h, r, BY_ASKER);
}
static void for_admins(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r)
{
	on_request(i, h, r, ADMINS);
}
static void for_users(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r)
{
	on_request(i, h, r, USERS);
}

static void stream_for_all(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r)
{
	on_request(i, h, r, BY_ASKER | STREAM);
}
static void stream_for_admins(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r)
{
	on_request(i, h, r, ADMINS | STREAM);
}
static void stream_for_users(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r)
{
	on_request(i, h, r, USERS | STREAM);
}

static void for_admin_rest(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r)
{
	struct run *x = run_new(i, h, r);

	admin_rest(x, take_asker(x, ADMINS));
}

/* ---- the plugin ------------------------------------------------------------------------- */

static void on_taken(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r)
{
	if (!traffic_taken(*h->own(r)))
		sse_stream.sent(i, h, r);
}

static void on_lost(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r)
{
	if (!traffic_lost(*h->own(r)))
		sse_stream.lost(i, h, r);
}
static const struct mk_http_stream stream = { sizeof stream, NULL, on_taken, on_lost };

#define FLAGS (MK_HTTP_GUESTS | MK_HTTP_USERS_AT_HOME | MK_HTTP_ALWAYS_ADMITTED)
/* A listener that names one of the others in its `routes` has only that schema, as MongooseIM's have. */
#define ROUTE(id, handler) { .methods = MK_HTTP_GET | MK_HTTP_POST, .flags = FLAGS, .name = (id), \
	.path = PATH, .auth = MK_HTTP_ACCOUNT, .body_max = BODY, .fn = (handler), .refused = refused }
#define EVENTS(id, handler) { .methods = MK_HTTP_GET, .flags = FLAGS, .name = (id), .path = SSE, \
	.auth = MK_HTTP_ACCOUNT, .fn = (handler), .stream = &stream, .refused = refused }
#define FILES(id) { .methods = MK_HTTP_GET, .name = (id), .path = PAGE_FILES, .fn = page_file, \
	.flags = MK_HTTP_WHOLE_BODY, .stream = &static_file_stream }
/* The plugin client-api has messages and contacts, too. */
#define REST(at, which) { .methods = (which), .flags = MK_HTTP_YIELDS | MK_HTTP_ALWAYS_ADMITTED, \
	.name = "admin-rest", .path = "/api/" at, .auth = MK_HTTP_TOKEN, .body_max = BODY, \
	.fn = for_admin_rest }
#define ALL (MK_HTTP_GET | MK_HTTP_POST | MK_HTTP_PUT | MK_HTTP_DELETE)
static const struct mk_http_route route[] = { ROUTE("graphql", for_all), ROUTE("graphql-admin", for_admins),
	ROUTE("graphql-user", for_users), EVENTS("graphql", stream_for_all),
	EVENTS("graphql-admin", stream_for_admins), EVENTS("graphql-user", stream_for_users),
	FILES("graphql"), FILES("graphql-admin"), FILES("graphql-user"),
	REST("users/", ALL), REST("sessions/", MK_HTTP_GET | MK_HTTP_DELETE),
	REST("messages", MK_HTTP_GET | MK_HTTP_POST), REST("messages/", MK_HTTP_GET | MK_HTTP_POST),
	REST("stanzas", MK_HTTP_POST), REST("contacts/", ALL), REST("mucs/", MK_HTTP_POST | MK_HTTP_DELETE),
	REST("muc-lights/", ALL & ~MK_HTTP_GET), REST("inbox/", MK_HTTP_DELETE) };
static const struct mk_http_routes routes = MK_HTTP_ROUTES(route);

static bool keeps_logins(struct mk_inst *i)
{
	return ((const struct settings *)mk_inst_conf(i))->keep_logins;
}

static int start(struct mk_inst *i)
{
	static const struct kept_logins_svc kept = { .size = sizeof kept, .are_kept = keeps_logins };
	int r = table_start(i);

	if (r == 0)
		r = as_account_start(i);
	if (r == 0)
		r = sse_start(i);
	if (r == 0)
		r = static_file_start(i);
	if (r == 0 && ((const struct settings *)mk_inst_conf(i))->traffic)
		r = traffic_start(i);
	if (r == 0)
		r = mk_service_offer(i, "http-routes", 1, &routes);
	if (r == 0)
		r = mk_service_offer(i, KEPT_LOGINS, 1, &kept);
	if (r == 0)
		introspections = mk_rate_new();
	return r;
}

static void stop(struct mk_inst *)
{
	watch_stop();
	table_stop();
	mk_rate_free(&introspections);
}

static void worker_stop(struct mk_inst *i)
{
	traffic_worker_stop();
	sse_worker_stop(i);
}

static const char *const needs[] = { "http", "?api-token", NULL };

static void requirements(struct mk_requirements *r, const void *conf)
{
	const struct settings *s = conf;

	if (s->allowed_categories.n != 0 && mk_require_plugin(r, "http-api", NULL) &&
	    mk_require_route(r, "api", NULL))
		mk_require_warn(r, "allowed_categories",
			"turn http-api off, or move the setting to listeners whose 'routes' lack api",
			"'allowed_categories' does not limit the route 'api'");
	if (!mk_require_route(r, "graphql-admin", NULL) && !mk_require_route(r, "graphql-user", NULL) &&
	    !mk_require_route(r, "admin-rest", NULL))
		mk_require_route(r, "graphql", "only meerkatctl can run queries");
}

static const struct mk_checks checks = { .size = sizeof checks, .requirements = requirements };

MK_PLUGIN(graphql, "graphql", .flags = MK_PLUGIN_GLOBAL, .version = "1.0",
	.summary = "MongooseIM's GraphQL API.", .license = "BSD-2-Clause",
	.workarounds = workarounds,
	.needs = needs, .conf = &schema, .start = start, .stop = stop,
	.worker_stop = worker_stop, .commands = cli_commands, .checks = &checks)
