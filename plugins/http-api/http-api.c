/*
 * http-api - the commands of meerkatctl over HTTP
 *
 *	POST /api/account/register    {"jid": "alice@example.org", "password": "..."}
 *	200                           {"ok": true}
 *
 * This file has that endpoint, whose answers are those of the control socket. rest.c has resources
 * below /api/v1, and domains.c MongooseIM's API for domains. Who may do what is declared by each
 * command, and checked by the core. A request waits at its connection, and holds no thread of this
 * plugin.
 */
#include "http-api.h"
#include "../lib/json-members/json_members.h"
#include "workarounds.h"

#include <meerkat/check.h>
#include <meerkat/app_command.h>
#include <meerkat/svc/self-service.h>
#include <strings.h>

#define PATH "/api/"

struct settings { bool accounts; };

static const struct mk_conf_item items[] = {
	/* The routes declare whose passwords they accept, so a change needs a restart. */
	MK_CONF_FIELD(struct settings, accounts, bool, MK_CONF_BOOL, 0, "no", NULL,
		"Accounts can log in with their passwords, for what is theirs or what they administer "
		"(plugin admin). Otherwise only the listener's administrator and tokens are let in."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct settings, items);

/* ---- answers --------------------------------------------------------------------------- */

struct call *call_new(const struct mk_http *h, struct mk_http_req *r)
{
	struct call *c = mk_arena_alloc(h->arena(r), sizeof *c);

	*c = (struct call){ h, r, h->arena(r) };
	return c;
}

int api_status(const char *code, const char *error)
{
	static const struct { const char *code; int status; } codes[] = { { "invalid", 400 },
		{ "jid", 400 }, { "not-found", 404 }, { "exists", 409 }, { "conflict", 409 },
		{ "auth", 403 }, { "not-allowed", 403 }, { "limit", 413 }, { "try-again", 503 } };

	/* The code `limit` is also that of sizes. */
	if (mk_streq(error, MK_SELF_TOO_MANY_CHANGES) || mk_streq(error, MK_CMD_TOO_MANY_REQUESTS))
		return 429;
	for (size_t k = 0; k < sizeof codes / sizeof *codes; k++)
		if (strcmp(code, codes[k].code) == 0)
			return codes[k].status;
	return 500;
}

void api_answer(const struct call *c, int status, const char *type, struct mk_str body)
{
	c->http->status(c->r, status);
	if (type != NULL)
		c->http->set(c->r, "Content-Type", type);
	c->http->set(c->r, "Cache-Control", "no-store");
	c->http->write(c->r, body);
	c->http->answer(c->r);
}

/* Against CSRF: browsers send this type cross-site only after a preflight request. */
bool api_is_json(const struct call *c)
{
	const char *type = c->http->header(c->r, "Content-Type");

	return type != NULL && strncasecmp(type, API_JSON, strlen(API_JSON)) == 0;
}

void api_ask(struct mk_inst *i, const struct call *c, const char *name, struct mk_json *args,
	void (*done)(struct mk_inst *i, const struct mk_cmd_told *told, void *data), void *data)
{
	static const struct mk_cmd_bounds bounds = { sizeof bounds, true, API_PIECE };

	mk_command_ask_within(i, c->http->asker(c->r), &bounds, name, args, done, data);
}

/* ---- as the control socket answers --------------------------------------------------------- */

static void on_told(struct mk_inst *i, const struct mk_cmd_told *told, void *data)
{
	const struct call *c = data;
	struct mk_json *o;
	struct mk_str head;

	if (told == NULL) {
		api_answer(c, 503, API_JSON, MK_STR_NONE);
		return;
	}
	o = mk_json_object();
	mk_json_put(o, "ok", mk_json_new_bool(told->code == NULL));
	json_put_optional(o, "error", told->error);
	json_put_optional(o, "code", told->code);
	json_put_optional(o, "text", told->text);
	json_put_optional(o, "warning", told->warning);
	json_put_optional(o, "next", told->next);
	if (told->has_more)
		mk_json_put(o, "more", mk_json_new_bool(true));
	if (told->is_record)
		mk_json_put(o, "record", mk_json_new_bool(true));
	head = json_finish(c->arena, &o);
	/* The rows go in front of the last brace. */
	if (api_has_rows(told))
		api_answer_rows(i, c, mk_strz(mk_arena_printf(c->arena, "%.*s,\"rows\":", (int)head.n - 1,
			head.p)), told, MK_STR("}"));
	else
		api_answer(c, told->code == NULL ? 200 : api_status(told->code, told->error), API_JSON, head);
}

static void refuse(const struct call *c, int status, const char *why)
{
	struct mk_json *o = mk_json_object();

	mk_json_put(o, "ok", mk_json_new_bool(false));
	json_put_optional(o, "error", why);
	json_put_optional(o, "code", "invalid");
	api_answer(c, status, API_JSON, json_finish(c->arena, &o));
}

static void on_request(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r)
{
	struct call *c = call_new(h, r);
	char *name = mk_arena_strdup(c->arena, h->path(r) + strlen(PATH));
	struct mk_json *args = NULL;
	struct mk_str body = h->body(r);

	if (!api_is_json(c)) {
		refuse(c, 415, "the request must be of type " API_JSON);
		return;
	}
	const char *why = body.n != 0 ? api_read_object(c->arena, body, &args) : NULL;

	if (why != NULL) {
		refuse(c, 400, why);
		return;
	}
	for (char *slash = name; (slash = strchr(slash, '/')) != NULL; )
		*slash = ' ';
	api_ask(i, c, name, args, on_told, c);
}

/* ---- the plugin -------------------------------------------------------------------------------- */

#define ROUTES(who) {                                                          \
	{ .methods = MK_HTTP_GET | MK_HTTP_POST | MK_HTTP_PUT | MK_HTTP_PATCH | MK_HTTP_DELETE, \
	  .flags = MK_HTTP_PROBLEMS | MK_HTTP_WHOLE_BODY | MK_HTTP_SESSIONS | MK_HTTP_LIMITED_SESSIONS | \
		MK_HTTP_ALWAYS_ADMITTED, .name = "api", \
	  .path = API_V1 "/", .auth = (who), .body_max = 1 << 20, .fn = on_rest, .stream = &api_stream }, \
	{ .methods = MK_HTTP_POST | MK_HTTP_DELETE, \
	  .flags = MK_HTTP_PROBLEMS | MK_HTTP_SESSIONS | MK_HTTP_SHORT_NAMES | MK_HTTP_ALWAYS_ADMITTED, \
	  .name = "api", .path = API_V1 "/login", .auth = (who), .body_max = 1024, .stored_fn = on_login }, \
	{ .methods = MK_HTTP_GET | MK_HTTP_PUT | MK_HTTP_PATCH | MK_HTTP_DELETE,   \
	  .flags = MK_HTTP_ALWAYS_ADMITTED, \
	  .name = "api", .path = "/api/domains/", .auth = (who), .body_max = 64 << 10, .fn = on_domain }, \
	{ .methods = MK_HTTP_POST, .name = "api", .path = PATH, .auth = (who), .body_max = 64 << 10, \
	  .flags = MK_HTTP_WHOLE_BODY | MK_HTTP_CATCH_ALL | MK_HTTP_ALWAYS_ADMITTED, \
	  .fn = on_request, .stream = &api_stream } }
static const struct mk_http_route closed[] = ROUTES(MK_HTTP_TOKEN), open_to_accounts[] =
	ROUTES(MK_HTTP_ACCOUNT);
static const struct mk_http_routes routes = MK_HTTP_ROUTES(closed), more_routes =
	MK_HTTP_ROUTES(open_to_accounts);

static int start(struct mk_inst *i)
{
	const struct settings *s = mk_inst_conf(i);

	return mk_service_offer(i, "http-routes", 1, s->accounts ? &more_routes : &routes);
}

static void stop(struct mk_inst *)
{
	table_forget();
}

static const char *const needs[] = { "http", "?api-token", NULL };

static void requirements(struct mk_requirements *r, const void *conf)
{
	const struct settings *s = conf;

	mk_require_route(r, "api", "the API can't be called");
	mk_require_route_without(r, "api", "allowed_categories");
	if (!s->accounts && mk_require_plugin(r, "account-page", NULL))
		mk_require_warn(r, "accounts", "set 'accounts: yes'",
			"users can't log in to the account page");
}

static const struct mk_checks checks = { .size = sizeof checks, .requirements = requirements };

MK_PLUGIN(http_api, "http-api", .flags = MK_PLUGIN_GLOBAL, .version = "2.0",
	.summary = "The commands of meerkatctl over HTTP.", .license = "BSD-2-Clause",
	.workarounds = workarounds,
	.needs = needs, .conf = &schema, .start = start, .stop = stop, .checks = &checks)
