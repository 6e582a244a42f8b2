/*
 * client-api - messages, rooms and contacts over HTTP, for apps that speak no XMPP
 *
 * Paths and bodies are those of MongooseIM's client REST API (up to version 6.5). The caller is an
 * account, and gets what its XMPP clients get: requests become stanzas from its bare address.
 */
#include "client-api.h"
#include "../lib/json-members/json_members.h"
#include "workarounds.h"
#include "../lib/extra-fields/extra_fields.h"

#include <meerkat/check.h>
#include <strings.h>

static const struct mk_conf_item items[] = {
	MK_CONF_STR_AS(struct client_conf, rooms, "muclight.@HOST@", MK_SYNTAX_DOMAIN,
		"Address of the service for rooms (plugin muc-light); @HOST@ is the account's domain."),
	SSE_MAX_STREAMS(struct client_conf),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct client_conf, items);

static int check(const struct mk_conf_view *v, struct mk_diag *d)
{
	const struct client_conf *c = mk_conf_view_values(v);

	if (mk_claim_host_ok(c->rooms))
		return 0;
	mk_conf_refuse(v, d, "rooms", "expected LABEL.@HOST@");
	return -MK_EINVAL;
}

/* ---- answers ------------------------------------------------------------------------------ */

static void say(struct ask *a, int status, const char *type, struct mk_str text)
{
	mk_json_free(&a->body);
	mk_jid_unref(&a->other);
	a->http->status(a->req, status);
	if (type != NULL)
		a->http->set(a->req, "Content-Type", type);
	a->http->set(a->req, "Cache-Control", "no-store");
	a->http->write(a->req, text);
	a->http->answer(a->req);
}

void say_nothing(struct ask *a, int status) { say(a, status, NULL, MK_STR_NONE); }

void say_text(struct ask *a, int status, const char *text)
{
	if (a->is_mongooseim)
		say_json(a, status, mk_json_new_text(mk_strz(text)));
	else
		say(a, status, "text/plain; charset=utf-8", mk_strz(text));
}

void say_json_text(struct ask *a, int status, struct mk_str json)
{
	say(a, status, "application/json", json);
}

void say_json(struct ask *a, int status, struct mk_json *o)
{
	say_json_text(a, status, json_finish(a->arena, &o));
}

void say_id(struct ask *a, int status, const char *id)
{
	struct mk_json *o = mk_json_object();

	mk_json_put(o, "id", mk_json_new_text(mk_strz(id)));
	say_json(a, status, o);
}

void ask_exists(struct ask *a, const char *command, const char *key,
	void (*done)(struct mk_inst *i, const struct mk_cmd_told *told, void *data))
{
	struct mk_json *args = mk_json_object();

	mk_json_put(args, key, mk_json_new_text(mk_jid_bare(a->other)));
	mk_command_ask(a->inst, &(struct mk_cmd_asker){ .size = sizeof(struct mk_cmd_asker),
		.name = mk_jid_full(a->me) }, command, args, done, a);
}

static void on_room_info(struct mk_inst *, const struct mk_cmd_told *told, void *data)
{
	if (told != NULL && told->code == NULL)
		say_text(data, 403, "You are not a member of this room");
	else if (told != NULL && mk_streq(told->code, "not-found"))
		say_text(data, 404, "There is no such room");
	else
		say_text(data, 503, "The room can't be read now");
}

void say_error(struct ask *a, uint16_t error)
{
	static const struct { uint16_t error; int status; } all[] = { { MK_ERR_BAD_REQUEST, 400 },
		{ MK_ERR_JID_MALFORMED, 400 }, { MK_ERR_NOT_ACCEPTABLE, 400 }, { MK_ERR_ITEM_NOT_FOUND, 404 },
		{ MK_ERR_REMOTE_SERVER_NOT_FOUND, 404 }, { MK_ERR_CONFLICT, 409 },
		{ MK_ERR_INTERNAL_SERVER_ERROR, 503 }, { MK_ERR_RESOURCE_CONSTRAINT, 503 },
		{ MK_ERR_REMOTE_SERVER_TIMEOUT, 503 }, { MK_ERR_SERVICE_UNAVAILABLE, 503 } };
	int status = 403;

	/* A room answers strangers as if it did not exist. MongooseIM's API does not. */
	if (a->is_about_room && error == MK_ERR_ITEM_NOT_FOUND &&
	    mk_domain_workaround(a->me, &wa_existence)) {
		ask_exists(a, "muc-light info", "room", on_room_info);
		return;
	}
	for (size_t k = 0; k < sizeof all / sizeof *all; k++)
		if (all[k].error == error && !(a->is_mongooseim && error == MK_ERR_CONFLICT))
			status = all[k].status;
	say_text(a, status, a->error_text != NULL ? a->error_text
		: a->is_mongooseim && status == 403 ? "You may not do that" : "");
}

void say_done(struct ask *a, uint16_t error, const struct mk_elem *)
{
	if (error == 0)
		say_nothing(a, 204);
	else
		say_error(a, error);
}

void say_sent(struct ask *a, uint16_t error, const struct mk_elem *)
{
	if (error == 0)
		say_id(a, 200, a->id);
	else
		say_error(a, error);
}

/* ---- requests -------------------------------------------------------------------------------- */

const char *body_text(const struct ask *a, const char *key)
{
	return mk_json_text(mk_json_get(a->body, key), NULL);
}

int64_t query_int(const struct ask *a, const char *key, int64_t dflt)
{
	const char *p = a->http->query(a->req);
	size_t n = strlen(key);

	for (; *p != '\0'; p += strcspn(p, "&"), p += *p == '&')
		if (strncmp(p, key, n) == 0 && p[n] == '=' &&
		    mk_parse_int((struct mk_str){ p + n + 1, strcspn(p + n + 1, "&") }, 0, INT64_MAX / 4,
			&dflt) < 0)
			return -1;
	return dflt;
}

enum what { NOBODY, PERSON, ROOM };
struct resource {
	const char *path;              /* {} stands for a segment               */
	uint32_t method;
	enum what what;                /* is the first {}                       */
	const char *fields;            /* of its body; NULL: it has none        */
	void (*fn)(struct ask *a);
};
static const struct resource resources[] = {
	{ "messages", MK_HTTP_POST, NOBODY, "to body", messages_send },
	{ "messages", MK_HTTP_GET, NOBODY, NULL, messages_list },
	{ "messages/{}", MK_HTTP_GET, PERSON, NULL, messages_list },
	{ "rooms", MK_HTTP_POST, NOBODY, "name subject", rooms_create },
	{ "rooms", MK_HTTP_GET, NOBODY, NULL, rooms_list },
	{ "rooms/{}", MK_HTTP_GET, ROOM, NULL, room_show },
	{ "rooms/{}", MK_HTTP_PUT, ROOM, "name subject", room_create },
	{ "rooms/{}/config", MK_HTTP_PUT, ROOM, "name subject", room_config },
	{ "rooms/{}/users", MK_HTTP_POST, ROOM, "user", room_add },
	{ "rooms/{}/users/{}", MK_HTTP_DELETE, ROOM, NULL, room_remove },
	{ "rooms/{}/messages", MK_HTTP_POST, ROOM, "body chat_marker markable", room_say },
	{ "rooms/{}/messages", MK_HTTP_GET, ROOM, NULL, room_messages },
	{ "contacts", MK_HTTP_GET, NOBODY, NULL, contacts_list },
	{ "contacts", MK_HTTP_POST, NOBODY, "jid", contacts_add },
	{ "contacts", MK_HTTP_DELETE, NOBODY, "to_delete", contacts_remove },
	{ "contacts/{}", MK_HTTP_PUT, PERSON, "action", contact_change },
	{ "contacts/{}", MK_HTTP_DELETE, PERSON, NULL, contact_remove },
};
/* MongooseIM has these, but only to refuse them. */
static const struct { const char *path; uint32_t method; int status; const char *why; } incomplete[] = {
	{ "rooms", MK_HTTP_PUT, 400, "The path needs the id of the room" },
	{ "rooms/{}/users", MK_HTTP_DELETE, 400, "The path needs the address of the user" },
	{ "contacts", MK_HTTP_PUT, 400, "The path needs the address of the contact" },
	{ "contacts/{}", MK_HTTP_GET, 404, "Only the whole list of contacts can be read" },
};

/* seg: what {} stands for. A slash at the end of path does not count. */
static bool fits(const char *pattern, const char *path, struct mk_str seg[2])
{
	int n = 0;

	while (*pattern != '\0') {
		if (*pattern == '{') {
			seg[n] = (struct mk_str){ path, strcspn(path, "/") };
			if (seg[n].n == 0)
				return false;
			path += seg[n++].n;
			pattern += 2;
		} else if (*pattern++ != *path++) {
			return false;
		}
	}
	return *path == '\0' || strcmp(path, "/") == 0;
}

/* "656c6f" or "656c6f@muclight.example.org" */
static bool find_room(struct ask *a, struct mk_str id)
{
	const struct client_conf *c = mk_inst_conf(a->inst);
	const char *at = id.n != 0 && id.p != NULL ? memchr(id.p, '@', id.n) : NULL;
	struct mk_str local = { id.p, at != NULL ? (size_t)(at - id.p) : id.n };
	struct mk_jid *service, *given = NULL;
	bool is;

	if (mk_claim_address(c->rooms, mk_jid_domain(a->me), &service) < 0)
		return false;
	is = mk_jid_make(local, mk_jid_domain(service), MK_STR_NONE, &a->other) == 0 &&
		(at == NULL || (mk_jid_parse(id, &given) == 0 && mk_jid_eq(given, a->other)));
	mk_jid_unref(&service);
	mk_jid_unref(&given);
	return is;
}

/* Tokens that are limited to commands can't use this API. */
static bool may(const struct ask *a, uint32_t method)
{
	const struct mk_cmd_asker *asker = a->http->asker(a->req);

	return a->me != NULL && asker->commands == NULL && (!asker->only_reads || method == MK_HTTP_GET);
}

static void run(struct ask *a, const struct resource *r, const struct mk_str seg[2])
{
	struct mk_str body = a->http->body(a->req);
	const char *type = a->http->header(a->req, "Content-Type");

	a->is_about_room = r->what == ROOM;
	if (seg[1].n != 0)
		a->name = mk_arena_strndup(a->arena, seg[1].p, seg[1].n);
	if (!may(a, r->method)) {
		say_text(a, 403, "Only an account can do that, with its password or a token of its own");
	} else if (r->what == PERSON && mk_jid_parse(seg[0], &a->other) < 0) {
		if (a->is_mongooseim)
			say_text(a, 400, "The path has no valid address");
		else
			say_nothing(a, 404);
	} else if (r->what == ROOM && !find_room(a, seg[0])) {
		say_text(a, 400, a->is_mongooseim ? "The path has no valid room id" : "invalid_room_id");
	} else if (r->what == ROOM && a->is_mongooseim && !mk_claim_is_here(a->other)) {
		say_text(a, 404, "This domain has no service for MUC Light");
	} else if (r->fields != NULL && r->method == MK_HTTP_POST &&
	           (type == NULL || strncasecmp(type, "application/json", 16) != 0)) {
		/* Against CSRF: browsers send this type cross-site only after a preflight request. */
		say_text(a, 415, "The request must be of type application/json");
	} else if (r->fields != NULL && (mk_json_read(body, NULL, &a->body) < 0 ||
	           mk_json_type_of(a->body) != MK_JSON_OBJECT)) {
		say_text(a, 400, "The body must be a JSON object");
	} else {
		extra_fields_warn(a->http, a->req, a->body, r->fields);
		r->fn(a);
	}
}

static void on_request(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r)
{
	struct ask *a = mk_arena_alloc(h->arena(r), sizeof *a);
	uint32_t method = h->method(r) == MK_HTTP_HEAD ? MK_HTTP_GET : h->method(r);
	const char *path = h->path(r) + strlen("/api/");
	bool is_there = false;

	*a = (struct ask){ .inst = i, .http = h, .req = r, .arena = h->arena(r), .me = h->account(r),
		.worker = mk_worker_here() };
	a->is_mongooseim = a->me != NULL && mk_domain_workaround(a->me, &wa_answers);
	for (size_t k = 0; k < sizeof resources / sizeof *resources; k++) {
		struct mk_str seg[2] = { MK_STR_NONE, MK_STR_NONE };

		if (!fits(resources[k].path, path, seg))
			continue;
		is_there = true;
		if (resources[k].method == method) {
			run(a, &resources[k], seg);
			return;
		}
	}
	for (size_t k = 0; a->is_mongooseim && k < sizeof incomplete / sizeof *incomplete; k++) {
		struct mk_str seg[2];

		if (incomplete[k].method == method && fits(incomplete[k].path, path, seg)) {
			say_text(a, incomplete[k].status, incomplete[k].why);
			return;
		}
	}
	say_nothing(a, is_there ? 405 : 404);
}

/* ---- the plugin -------------------------------------------------------------------------------- */

#define ALL (MK_HTTP_GET | MK_HTTP_POST | MK_HTTP_PUT | MK_HTTP_DELETE)
#define ROUTE(p) { .methods = ALL, .name = "client-api", .path = "/api/" p, .auth = MK_HTTP_ACCOUNT, \
	.flags = MK_HTTP_AT_HOME | MK_HTTP_ALWAYS_ADMITTED, .body_max = 256 << 10, .fn = on_request }
static const struct mk_http_route route[] = {
	ROUTE("messages"), ROUTE("messages/"), ROUTE("rooms"), ROUTE("rooms/"), ROUTE("contacts"),
	ROUTE("contacts/"),
	{ .methods = MK_HTTP_GET, .name = "client-api", .path = "/api/sse", .auth = MK_HTTP_ACCOUNT,
	  .flags = MK_HTTP_AT_HOME, .fn = events_open, .stream = &sse_stream },
};
static const struct mk_http_routes routes = MK_HTTP_ROUTES(route);

static int start(struct mk_inst *i)
{
	int r = mk_service_offer(i, "http-routes", 1, &routes);

	if (r == 0)
		r = as_account_start(i);
	return r < 0 ? r : sse_start(i);
}

static void stop(struct mk_inst *)
{
	watch_stop();
}

static const char *const needs[] = { "http", "?api-token", NULL };

static void requirements(struct mk_requirements *r, const void *)
{
	mk_require_route(r, "client-api", "no app can use the API");
}

static const struct mk_checks checks = { .size = sizeof checks, .requirements = requirements };

MK_PLUGIN(client_api, "client-api", .flags = MK_PLUGIN_GLOBAL, .version = "1.0",
	.summary = "Messages, rooms and contacts over HTTP, for apps.", .license = "BSD-2-Clause",
	.workarounds = workarounds,
	.needs = needs, .conf = &schema, .check = check, .start = start, .stop = stop,
	.worker_stop = sse_worker_stop, .checks = &checks)
