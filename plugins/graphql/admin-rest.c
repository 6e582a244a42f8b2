/*
 * graphql/admin-rest.c - MongooseIM's admin REST API (up to version 6.5)
 *
 * As in MongooseIM, each resource does what an operation of GraphQL does, so it runs that operation: rights,
 * checks and limits are the same. This file only translates arguments, results and error codes. A request
 * stays on the worker of its connection.
 */
#include "json.h"
#include "operation.h"
#include "../lib/extra-fields/extra_fields.h"

#include <meerkat/running.h>
#include <strings.h>

enum { PARAMETERS = 4, ARGUMENTS = 5 };

struct rest {
	struct run *x;
	const struct resource *resource;
	struct { struct mk_str name; const char *value; } parameter[PARAMETERS];       /* of the path */
	size_t n;
	struct mk_json *body, *variables;      /* until the operation starts    */
	const char *used;              /* the names that were looked up in body */
	bool wants_no_rows;
};

struct resource {
	uint32_t method;
	/* Below /api/. {name} is a segment, {name?} one that may be missing, {name*} all the rest. */
	const char *path;
	const char *category, *command;
	/* "variable=text": {name} in the text stands for a part of the path, or else a string of the body. */
	const char *args[ARGUMENTS];
	/* Adds further variables; false: it answers by itself. May be NULL. */
	bool (*prepare)(struct rest *r);
	/* Answers with the operation's result. NULL: 204. */
	void (*respond)(struct rest *r, const struct mk_json *result);
	/* An error code whose status differs from that of `statuses`. */
	struct status { const char *code; int status; } exception;
};

/* ---- answers ------------------------------------------------------------------------------ */

static void respond_with(struct rest *r, int status, const char *type, struct mk_str body)
{
	const struct mk_http *h = r->x->http;
	struct mk_http_req *req = r->x->req;

	if (status < 300)
		extra_fields_warn(h, req, r->body, r->used);
	mk_json_free(&r->body);
	mk_json_free(&r->variables);
	h->status(req, status);
	if (type != NULL)
		h->set(req, "Content-Type", type);
	h->set(req, "Cache-Control", "no-store");
	h->write(req, body);
	h->answer(req);
}

/* Takes value. */
static void respond_json(struct rest *r, int status, struct mk_json *value)
{
	struct mk_str text = mk_json_write(r->x->r.arena, value);

	mk_json_free(&value);
	respond_with(r, status, "application/json", text);
}

static struct mk_json *string(const char *z) { return mk_json_new_text(mk_strz(z)); }

static const char *text_in(const struct mk_json *o, const char *key)
{
	return mk_json_text(mk_json_get(o, key), "");
}

/* The body of an error is a JSON string. */
static bool fail(struct rest *r, int status, const char *message)
{
	respond_json(r, status, string(message));
	return false;
}

static int status_of(const struct rest *r, const char *code)
{
	static const struct status statuses[] = { { "user_not_exist", 404 }, { "user_does_not_exist", 404 },
		{ "no_session", 404 }, { "deps_not_loaded", 404 }, { "exists", 403 },
		{ "already_exists", 403 }, { "cannot_register", 403 }, { "not_allowed", 403 },
		{ "not_room_member", 403 }, { "no_permissions", 403 }, { "category_disabled", 403 },
		{ "limit", 403 }, { "try_again", 503 }, { "internal_server_error", 503 }, { "failed", 500 },
		{ "io", 500 }, { "unknown_domain", 404 }, { "limit_per_domain_exceeded", 403 } };

	if (mk_streq(code, r->resource->exception.code))
		return r->resource->exception.status;
	for (size_t k = 0; k < sizeof statuses / sizeof *statuses; k++)
		if (mk_streq(code, statuses[k].code))
			return statuses[k].status;
	return strstr(code, "not_found") != NULL ? 404 : 400;
}

static void on_answer(struct run *x, int status, struct mk_str body)
{
	struct rest *r = x->caller;
	const struct resource *resource = r->resource;
	struct mk_json *answer = NULL;
	const struct mk_json *error;

	mk_json_read(body, NULL, &answer);
	error = mk_json_at(mk_json_get(answer, "errors"), 0);
	if (answer == NULL)
		fail(r, 500, "The result of the operation can't be read");
	else if (error != NULL)
		fail(r, status == 503 ? 503 : status_of(r, text_in(mk_json_get(error, "extensions"), "code")),
			text_in(error, "message"));
	else if (resource->respond != NULL)
		resource->respond(r, mk_json_get(mk_json_get(mk_json_get(answer, "data"), resource->category),
			resource->command));
	else
		respond_with(r, 204, NULL, MK_STR_NONE);
	mk_json_free(&answer);
}

/* ---- results ------------------------------------------------------------------------------ */

static void as_it_is(struct rest *r, const struct mk_json *result)
{
	respond_json(r, 200, mk_json_share(result));
}

static void add_encoded(struct mk_buf *t, const char *z)
{
	for (; *z != '\0'; z++)
		mk_buf_printf(t,
			*z > ' ' && *z < 0x7f && strchr("\"#%<>?[\\]^`{|}", *z) == NULL ? "%c" : "%%%02X",
			(unsigned char)*z);
}

static void created(struct rest *r, const char *name, const char *body)
{
	const struct mk_http *h = r->x->http;
	struct mk_buf url = { 0 };

	mk_buf_printf(&url, "%s://%s", h->is_encrypted(r->x->req) ? "https" : "http",
		h->authority(r->x->req));
	add_encoded(&url, h->path(r->x->req));
	mk_buf_printf(&url, "%s", url.p[url.n - 1] == '/' ? "" : "/");
	add_encoded(&url, name);
	h->set(r->x->req, "Location", text_finish(&url, r->x->r.arena).p);
	respond_with(r, 201, "text/plain; charset=utf-8", mk_strz(body));
}

static const char *local_part(struct rest *r, const char *jid)
{
	return mk_arena_strndup(r->x->r.arena, jid, strcspn(jid, "@"));
}

static void user_created(struct rest *r, const struct mk_json *result)
{
	created(r, local_part(r, text_in(result, "jid")), text_in(result, "message"));
}

static void room_created(struct rest *r, const struct mk_json *result)
{
	const char *name = local_part(r, text_in(result, "jid"));

	created(r, name, name);
}

static void light_room_created(struct rest *r, const struct mk_json *result)
{
	created(r, text_in(result, "jid"), text_in(result, "jid"));
}

static void sessions(struct rest *r, const struct mk_json *result)
{
	struct mk_json *all = mk_json_array();

	for (size_t k = 0; k < mk_json_count(result); k++)
		mk_json_put(all, NULL, string(text_in(mk_json_at(result, k), "user")));
	respond_json(r, 200, all);
}

static struct mk_json *lower_case(struct rest *r, const char *word)
{
	char *z = mk_arena_strdup(r->x->r.arena, word);

	for (char *p = z; *p != '\0'; p++)
		*p |= 0x20;
	return string(z);
}

static void contacts(struct rest *r, const struct mk_json *result)
{
	struct mk_json *all = mk_json_array();

	for (size_t k = 0; k < mk_json_count(result); k++) {
		const struct mk_json *contact = mk_json_at(result, k);
		struct mk_json *o = mk_json_object();

		mk_json_put(o, "jid", string(text_in(contact, "jid")));
		mk_json_put(o, "subscription", lower_case(r, text_in(contact, "subscription")));
		mk_json_put(o, "ask", lower_case(r, text_in(contact, "ask")));
		mk_json_put(all, NULL, o);
	}
	respond_json(r, 200, all);
}

static void messages(struct rest *r, const struct mk_json *result)
{
	const struct mk_json *entries = r->wants_no_rows ? NULL : mk_json_get(result, "stanzas");
	struct mk_json *all = mk_json_array();

	for (size_t k = 0; k < mk_json_count(entries); k++) {
		const struct mk_json *entry = mk_json_at(entries, k);
		struct mk_json *o = mk_json_object();
		struct mk_arena *a = mk_arena_new();
		struct mk_elem *m = NULL;
		int64_t ms = 0;

		mk_time_parse(mk_strz(text_in(entry, "timestamp")), &ms);
		mk_json_put(o, "sender", string(text_in(entry, "sender")));
		mk_json_put(o, "timestamp", mk_json_new_int((ms + 500) / 1000));
		if (mk_elem_read(a, mk_strz(text_in(entry, "stanza")), &m) == 0) {
			mk_json_put(o, "message_id", string(mk_elem_attr(m, "id")));
			mk_json_put(o, "body", mk_json_new_text(mk_elem_child_text(m, "body", NULL)));
		}
		mk_json_put(all, NULL, o);
		mk_arena_free(&a);
	}
	respond_json(r, 200, all);
}

/* ---- arguments ---------------------------------------------------------------------------- */

static const char *given_text(struct rest *r, const char *name)
{
	for (size_t k = 0; k < r->n; k++)
		if (mk_str_eqz(r->parameter[k].name, name))
			return r->parameter[k].value;
	r->used = mk_arena_printf(r->x->r.arena, "%s %s", name, r->used);
	return mk_json_text(mk_json_get(r->body, name), NULL);
}

/* Sets a variable as `args` of a resource says; false: it has answered. */
static bool set_variable(struct rest *r, const char *rule)
{
	struct mk_arena *a = r->x->r.arena;
	const char *p = strchr(rule, '=') + 1;
	const char *variable = mk_arena_strndup(a, rule, (size_t)(p - 1 - rule));
	struct mk_buf t = { 0 };

	while (*p != '\0') {
		size_t n = strcspn(p, *p == '{' ? "}" : "{");
		const char *name = mk_arena_strndup(a, p + 1, n - 1);

		if (*p != '{') {
			mk_buf_add(&t, p, n);
		} else if (given_text(r, name) != NULL) {
			mk_buf_addz(&t, given_text(r, name));
		} else {
			mk_buf_free(&t);
			return fail(r, 400, mk_arena_printf(a, "The request needs a string '%s'", name));
		}
		p += n + (*p == '{');
	}
	mk_json_put(r->variables, variable, string(text_finish(&t, a).p));
	return true;
}

static bool choose_action(struct rest *r, const char *const pairs[2][2])
{
	for (size_t k = 0; k < 2; k++)
		if (mk_streq(given_text(r, "action"), pairs[k][0])) {
			mk_json_put(r->variables, "action", string(pairs[k][1]));
			return true;
		}
	return fail(r, 400, mk_arena_printf(r->x->r.arena, "'action' must be %s or %s", pairs[0][0],
		pairs[1][0]));
}

static bool one_way(struct rest *r)
{
	static const char *const pairs[2][2] = { { "subscribe", "INVITE" }, { "subscribed", "ACCEPT" } };

	return choose_action(r, pairs);
}

static bool both_ways(struct rest *r)
{
	static const char *const pairs[2][2] = { { "connect", "CONNECT" }, { "disconnect", "DISCONNECT" } };

	return choose_action(r, pairs);
}

static bool has_password(struct rest *r)
{
	return *text_in(r->variables, "password") != '\0' || fail(r, 403, "The password is empty");
}

static bool days(struct rest *r)
{
	int64_t n;

	if (mk_parse_int(mk_strz(given_text(r, "days")), 0, INT32_MAX, &n) < 0)
		return fail(r, 400, "The days must be a number from 0 on");
	if (n != 0)
		mk_json_put(r->variables, "days", mk_json_new_int(n));
	return true;
}

static bool archive_page(struct rest *r)
{
	const struct mk_http *h = r->x->http;
	const char *limit = h->param(r->x->req, "limit"), *before = h->param(r->x->req, "before");
	int64_t n = 100, seconds = 0;
	char time[32];

	if (given_text(r, "owner") == NULL)
		return fail(r, 404, "The path needs the owner of the archive");
	for (const char *p = h->query(r->x->req); *p != '\0'; p += strcspn(p, "&"), p += *p == '&')
		if (strncmp(p, "limit=", 6) != 0 && strncmp(p, "before=", 7) != 0)
			return fail(r, 400, "The query takes only limit and before");
	if ((limit != NULL && mk_parse_int(mk_strz(limit), 0, INT32_MAX, &n) < 0) ||
	    (before != NULL && mk_parse_int(mk_strz(before), 0, INT64_C(1) << 37, &seconds) < 0))
		return fail(r, 400, "limit and before (seconds since 1970) are numbers");
	r->wants_no_rows = n == 0;
	mk_json_put(r->variables, "limit", mk_json_new_int(n != 0 ? n : 1));
	mk_time_format(time, seconds * 1000);
	if (before != NULL)
		mk_json_put(r->variables, "before", string(time));
	return set_variable(r, "caller={owner}") &&
		(given_text(r, "with") == NULL || set_variable(r, "with={with}"));
}

/* The path names a domain, and not its service for rooms. */
static bool muc_room(struct rest *r)
{
	struct mk_jid *domain = NULL, *service = NULL;
	bool exists = mk_jid_parsez(given_text(r, "domain"), &domain) == 0 &&
		mk_domain_type(domain) != NULL && mk_plugin_service("muc", domain, &service) == 0;

	mk_jid_unref(&domain);
	if (!exists)
		return fail(r, 404, "This domain has no service for chat rooms");
	r->parameter[r->n].name = MK_STR("service");
	r->parameter[r->n++].value = mk_arena_strdup(r->x->r.arena, mk_jid_full(service));
	mk_jid_unref(&service);
	return set_variable(r, "room={name}@{service}");
}

static bool light_service(struct rest *r)
{
	struct mk_jid *service = NULL;
	bool exists = mk_jid_parsez(given_text(r, "domain"), &service) == 0 &&
		mk_claim_domain(service).n != 0;

	mk_jid_unref(&service);
	return exists || fail(r, 404, "There is no service for MUC Light at this address");
}

static void on_said(struct mk_inst *, const struct mk_cmd_told *told, void *data)
{
	if (told == NULL)
		fail(data, 503, "The server is stopping");
	else if (told->code == NULL)
		respond_with(data, 204, NULL, MK_STR_NONE);
	else
		fail(data, mk_streq(told->code, "not-found") ? 404 : mk_streq(told->code, "try-again") ? 503
			: mk_streq(told->code, "conflict") || mk_streq(told->code, "not-allowed") ? 403 : 400,
			told->error);
}

/* The operation wants a full address. For a bare one, its command finds the client that is in the room. */
static bool muc_message(struct rest *r)
{
	struct mk_json *args;

	if (!muc_room(r))
		return false;
	if (strchr(text_in(r->variables, "from"), '/') != NULL || run_disables(r->x, "muc"))
		return true;
	args = mk_json_object();
	mk_json_put(args, "user", string(text_in(r->variables, "from")));
	mk_json_put(args, "room", string(text_in(r->variables, "room")));
	mk_json_put(args, "text", string(text_in(r->variables, "body")));
	mk_command_ask(r->x->inst, &r->x->asker, "muc say", args, on_said, r);
	return false;
}

#define GET MK_HTTP_GET
#define POST MK_HTTP_POST
#define PUT MK_HTTP_PUT
#define DELETE MK_HTTP_DELETE
#define USER "user={username}@{domain}"
#define LIGHT_ROOM "room={id}@{domain}"
#define NEW_LIGHT_ROOM "mucDomain={domain}", "owner={owner}", "name={name}", "subject={subject}"
#define LIGHT .prepare = light_service, .exception = { "user_not_found", 400 }
static const struct resource resources[] = {
	{ GET, "users/{domain}/{username?}", "account", "listUsers", { "domain={domain}" },
	  .respond = as_it_is },
	{ POST, "users/{domain}", "account", "registerUser",
	  { "domain={domain}", "username={username}", "password={password}" }, .prepare = has_password,
	  .respond = user_created },
	{ PUT, "users/{domain}/{username?}", "account", "changeUserPassword",
	  .args = { USER, "newPassword={newpass}" } },
	{ DELETE, "users/{domain}/{username?}", "account", "removeUser", .args = { USER } },
	{ GET, "sessions/{domain}", "session", "listSessions", { "domain={domain}" }, .respond = sessions },
	{ DELETE, "sessions/{domain}/{username?}/{resource*}", "session", "kickUserSession",
	  .args = { USER "/{resource}" } },
	{ GET, "messages/{owner?}/{with*}", "stanza", "getLastMessages", .prepare = archive_page,
	  .respond = messages },
	{ POST, "messages", "stanza", "sendMessage", .args = { "from={caller}", "to={to}", "body={body}" } },
	{ POST, "stanzas", "stanza", "sendStanza", .args = { "stanza={stanza}" } },
	{ GET, "contacts/{user}", "roster", "listContacts", { "user={user}" }, .respond = contacts },
	{ POST, "contacts/{user}", "roster", "addContact", .args = { "user={user}", "contact={jid}" } },
	{ PUT, "contacts/{user}/{contact?}", "roster", "subscription", { "user={user}", "contact={contact}" },
	  .prepare = one_way },
	{ PUT, "contacts/{user}/{contact}/manage", "roster", "setMutualSubscription",
	  { "userA={user}", "userB={contact}" }, .prepare = both_ways },
	{ DELETE, "contacts/{user}/{contact?}", "roster", "deleteContact",
	  .args = { "user={user}", "contact={contact}" } },
	{ POST, "mucs/{domain}", "muc", "createInstantRoom", { "owner={owner}", "nick={nick}" },
	  .prepare = muc_room, .respond = room_created },
	{ POST, "mucs/{domain}/{name}/participants", "muc", "inviteUser",
	  { "sender={sender}", "recipient={recipient}", "reason={reason}" }, .prepare = muc_room },
	{ POST, "mucs/{domain}/{name}/messages", "muc", "sendMessageToRoom", { "from={from}", "body={body}" },
	  .prepare = muc_message },
	{ DELETE, "mucs/{domain}/{name}/{nick}", "muc", "kickUser", { "nick={nick}" }, .prepare = muc_room },
	{ POST, "muc-lights/{domain}", "muc_light", "createRoom", { NEW_LIGHT_ROOM },
	  .respond = light_room_created, LIGHT },
	{ PUT, "muc-lights/{domain}", "muc_light", "createRoom", { NEW_LIGHT_ROOM, "id={id}" },
	  .respond = light_room_created, LIGHT },
	{ POST, "muc-lights/{domain}/{id}/participants", "muc_light", "inviteUser",
	  { LIGHT_ROOM, "sender={sender}", "recipient={recipient}" }, LIGHT },
	{ POST, "muc-lights/{domain}/{id}/messages", "muc_light", "sendMessageToRoom",
	  { LIGHT_ROOM, "from={from}", "body={body}" }, LIGHT },
	{ DELETE, "muc-lights/{domain}/{id}/management", "muc_light", "deleteRoom", { LIGHT_ROOM }, LIGHT },
	{ DELETE, "inbox/{type}/{days}/bin", "inbox", "flushGlobalBin", { "hostType={type}" },
	  .prepare = days, .respond = as_it_is },
	{ DELETE, "inbox/{domain}/{username}/{days}/bin", "inbox", "flushUserBin", { USER }, .prepare = days,
	  .respond = as_it_is },
};

/* ---- requests ----------------------------------------------------------------------------- */

/* Fills r->parameter. A slash at the end of path does not count. */
static bool fits(struct rest *r, const char *pattern, const char *path)
{
	r->n = 0;
	while (*pattern != '\0') {
		size_t n = strcspn(pattern, "/"), given = strcspn(path, "/");

		if (*pattern == '{') {
			bool is_optional = pattern[n - 2] == '?' || pattern[n - 2] == '*';

			given = pattern[n - 2] == '*' ? strlen(path) : given;
			if (given == 0 && !is_optional)
				return false;
			r->parameter[r->n].name = (struct mk_str){ pattern + 1, n - 2 - is_optional };
			r->parameter[r->n++].value = given != 0 ? mk_arena_strndup(r->x->r.arena, path, given)
				: NULL;
		} else if (n != given || strncmp(pattern, path, n) != 0) {
			return false;
		}
		pattern += n + (pattern[n] == '/');
		path += given + (path[given] == '/');
	}
	return *path == '\0';
}

static bool read_body(struct rest *r)
{
	const struct mk_http *h = r->x->http;
	const char *type = h->header(r->x->req, "Content-Type");

	/* A browser asks before it lets another site's page send this type. */
	if (type == NULL || strncasecmp(type, "application/json", 16) != 0)
		return fail(r, 415, "The request must be of type application/json");
	if (mk_json_read(h->body(r->x->req), NULL, &r->body) < 0 ||
	    mk_json_type_of(r->body) != MK_JSON_OBJECT)
		return fail(r, 400, "The body must be a JSON object");
	return true;
}

static void start(struct rest *r)
{
	const struct resource *resource = r->resource;
	struct mk_arena *a = r->x->r.arena;
	const struct gql_value *variables;
	struct operation o;

	if ((resource->method == POST || resource->method == PUT) && !read_body(r))
		return;
	r->variables = mk_json_object();
	for (size_t k = 0; k < ARGUMENTS && resource->args[k] != NULL; k++)
		if (!set_variable(r, resource->args[k]))
			return;
	if (resource->prepare != NULL && !resource->prepare(r))
		return;
	if (!operation_find(resource->category, resource->command, &o)) {
		fail(r, 500, "The schema lacks this operation");
		return;
	}
	variables = value_of_json(a, r->variables);
	r->x->on_answer = on_answer;
	r->x->caller = r;
	r->x->may_change = r->x->is_trusted = true;
	run_document(r->x, operation_document(a, &o), NULL, variables);
}

void admin_rest(struct run *x, bool is_administrator)
{
	struct rest *r = mk_arena_alloc(x->r.arena, sizeof *r);
	uint32_t method = x->http->method(x->req) == MK_HTTP_HEAD ? GET : x->http->method(x->req);

	r->x = x;
	r->used = "";
	if (!is_administrator) {
		fail(r, 403, "This API is for administrators");
		return;
	}
	for (size_t k = 0; k < sizeof resources / sizeof *resources; k++)
		if (resources[k].method == method &&
		    fits(r, resources[k].path, x->http->path(x->req) + strlen("/api/"))) {
			r->resource = &resources[k];
			start(r);
			return;
		}
	fail(r, 404, "There is no such resource for this method");
}
