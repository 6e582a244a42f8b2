/*
 * http-api/domains.c - domains as MongooseIM's REST API had them, up to version 6.5
 *
 *	PUT    /api/domains/{domain}  {"host_type": "people"}
 *	PATCH  /api/domains/{domain}  {"enabled": false}
 *	GET    /api/domains/{domain}
 *	DELETE /api/domains/{domain}  {"host_type": "people"}
 *
 * A request may name no host type, and a domain that does not exist. So the answers are exactly those of
 * MongooseIM if any host type has the workaround http-api.domains.
 */
#include "http-api.h"
#include "../lib/json-members/json_members.h"
#include "workarounds.h"
#include "../lib/extra-fields/extra_fields.h"

#include <stdio.h>

#define PREFIX "/api/domains/"
#define NOT_THERE "This server has no such domain"
#define IS_STATIC "Only a change of the configuration file can alter this domain"

struct work {
	struct call c;
	const char *domain, *type;
	bool is_mongooseim;
	int success;                   /* the status of a change that was made  */
};

static void say(const struct work *w, int status, const char *text)
{
	struct mk_json *string;

	if (text == NULL || !w->is_mongooseim) {
		api_answer(&w->c, status, text != NULL ? "text/plain; charset=utf-8" : NULL, mk_strz(text));
		return;
	}
	string = mk_json_new_text(mk_strz(text));
	api_answer(&w->c, status, API_JSON, json_finish(w->c.arena, &string));
}

static void ask(struct mk_inst *i, struct work *w, const char *command, const char *key, const char *value,
	void (*done)(struct mk_inst *i, const struct mk_cmd_told *told, void *data))
{
	struct mk_json *args = mk_json_object();

	if (strcmp(command, "domain list") != 0)
		json_put_text(args, "domain", w->domain);
	if (key != NULL)
		json_put_text(args, key, value);
	mk_command_ask(i, w->c.http->asker(w->c.r), command, args, done, w);
}

/* True if the command succeeded. Otherwise sends the error response. */
static bool is_done(const struct work *w, const struct mk_cmd_told *told)
{
	if (told != NULL && told->code == NULL)
		return true;
	if (told == NULL)
		say(w, 503, "The server is stopping");
	else if (strcmp(told->code, "not-found") == 0)
		say(w, 404, NOT_THERE);
	else if (strcmp(told->code, "jid") == 0)
		say(w, 400, "That is not a domain name");
	else
		say(w, api_status(told->code, told->error), told->error);
	return false;
}

/* What `domain info` says; the row lives in *answer. */
static const struct mk_json *info_of(const struct mk_cmd_told *told, struct mk_json **answer)
{
	*answer = NULL;
	return mk_json_read(told->rows, NULL, answer) == 0 ? mk_json_at(*answer, 0) : NULL;
}

static bool is_static(const struct mk_json *info) { return mk_json_bool(mk_json_get(info, "static"), false); }

static bool is_of_type(const struct mk_json *info, const char *type)
{
	return strcmp(json_text_at(info, "type"), type) == 0;
}

/* ---- GET ------------------------------------------------------------------------------ */

static void on_info(struct mk_inst *, const struct mk_cmd_told *told, void *data)
{
	const struct work *w = data;
	const struct mk_json *info;
	struct mk_json *answer, *o;
	bool enabled;

	if (!is_done(w, told))
		return;
	info = info_of(told, &answer);
	if (is_static(info)) {
		say(w, 403, IS_STATIC);
	} else {
		enabled = mk_json_bool(mk_json_get(info, "enabled"), false);
		o = mk_json_object();
		json_put_text(o, "host_type", json_text_at(info, "type"));
		if (!w->is_mongooseim)
			mk_json_put(o, "enabled", mk_json_new_bool(enabled));
		json_put_text(o, "status", enabled ? "enabled" : "disabled");
		api_answer(&w->c, 200, API_JSON, json_finish(w->c.arena, &o));
	}
	mk_json_free(&answer);
}

/* ---- PUT ------------------------------------------------------------------------------ */

/* The domain exists already, which is fine if it has the same host type. */
static void on_same(struct mk_inst *, const struct mk_cmd_told *told, void *data)
{
	const struct work *w = data;
	const struct mk_json *info;
	struct mk_json *answer;

	if (!is_done(w, told))
		return;
	info = info_of(told, &answer);
	if (is_static(info))
		say(w, 403, IS_STATIC);
	else if (is_of_type(info, w->type))
		say(w, 204, NULL);
	else
		say(w, 409, "The domain exists with another host type");
	mk_json_free(&answer);
}

static void on_added(struct mk_inst *i, const struct mk_cmd_told *told, void *data)
{
	struct work *w = data;

	if (told != NULL && told->code != NULL && strcmp(told->code, "exists") == 0)
		ask(i, w, "domain info", NULL, NULL, on_same);
	else if (told != NULL && told->code != NULL && strcmp(told->code, "not-found") == 0)
		say(w, 403, "There is no such host type");
	else if (is_done(w, told))
		say(w, 204, NULL);
}

/* ---- PATCH, DELETE -------------------------------------------------------------------- */

static void on_changed(struct mk_inst *, const struct mk_cmd_told *told, void *data)
{
	const struct work *w = data;
	const struct mk_cmd_asker *asker = w->c.http->asker(w->c.r);
	bool is_refused = told != NULL && told->code != NULL && strcmp(told->code, "not-allowed") == 0;

	/* A caller with full rights is refused only if the domain is static. */
	if (is_refused && asker->domain == NULL && asker->account == NULL && !asker->only_reads &&
	    asker->commands == NULL)
		say(w, 403, IS_STATIC);
	else if (is_done(w, told))
		say(w, w->success, NULL);
}

static void on_type(struct mk_inst *, const struct mk_cmd_told *told, void *data)
{
	say(data, 403, told != NULL && told->code != NULL ? "There is no such host type"
		: "The domain has another host type");
}

/* MongooseIM reports an unknown host type before an unknown domain. */
static void on_type_of_missing(struct mk_inst *, const struct mk_cmd_told *told, void *data)
{
	if (told != NULL && mk_streq(told->code, "not-found"))
		say(data, 403, "There is no such host type");
	else
		say(data, 404, NOT_THERE);
}

static void on_found(struct mk_inst *i, const struct mk_cmd_told *told, void *data)
{
	struct work *w = data;
	const struct mk_json *info;
	struct mk_json *answer;

	if (w->is_mongooseim && told != NULL && mk_streq(told->code, "not-found")) {
		ask(i, w, "domain list", "type", w->type, on_type_of_missing);
		return;
	}
	if (!is_done(w, told))
		return;
	info = info_of(told, &answer);
	if (is_static(info))
		say(w, 403, IS_STATIC);
	else if (is_of_type(info, w->type))
		ask(i, w, "domain remove", NULL, NULL, on_changed);
	else
		ask(i, w, "domain list", "type", w->type, on_type);
	mk_json_free(&answer);
}

/* ---- requests --------------------------------------------------------------------------- */

static void change(struct mk_inst *i, struct work *w, uint32_t method, const struct mk_json *body)
{
	const struct mk_json *enabled = mk_json_get(body, "enabled");
	const char *type = json_optional_at(body, "host_type");

	extra_fields_warn(w->c.http, w->c.r, body, method == MK_HTTP_PATCH ? "enabled"
		: method == MK_HTTP_PUT ? "host_type" : "host_type request");
	w->success = w->is_mongooseim && method == MK_HTTP_DELETE &&
		mk_json_bool(mk_json_get(body, "request"), false) ? 202 : 204;
	if (method == MK_HTTP_PATCH && mk_json_type_of(enabled) != MK_JSON_BOOL) {
		say(w, 400, "The body needs 'enabled'");
	} else if (method == MK_HTTP_PATCH) {
		ask(i, w, mk_json_bool(enabled, true) ? "domain enable" : "domain disable", NULL, NULL,
			on_changed);
	} else if (type == NULL) {
		say(w, 400, "The body needs 'host_type'");
	} else {
		w->type = mk_arena_strdup(w->c.arena, type);
		if (method == MK_HTTP_PUT)
			ask(i, w, "domain add", "type", w->type, on_added);
		else
			ask(i, w, "domain info", NULL, NULL, on_found);
	}
}

void on_domain(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r)
{
	struct work *w = mk_arena_alloc(h->arena(r), sizeof *w);
	uint32_t method = h->method(r);
	struct mk_json *body = NULL;

	w->c = (struct call){ h, r, h->arena(r) };
	w->is_mongooseim = mk_any_type_workaround(&wa_domains);
	w->domain = h->path(r) + strlen(PREFIX);
	if (method == MK_HTTP_GET || method == MK_HTTP_HEAD)
		ask(i, w, "domain info", NULL, NULL, on_info);
	else if (mk_json_read(h->body(r), NULL, &body) < 0 || mk_json_type_of(body) != MK_JSON_OBJECT)
		say(w, 400, "The body must be a JSON object");
	else
		change(i, w, method, body);
	mk_json_free(&body);
}
