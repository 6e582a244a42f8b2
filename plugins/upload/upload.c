/*
 * upload - HTTP File Upload (XEP-0363): the plugin, and slots
 *
 * A client asks the service for a slot and gets two addresses on a listener of kind http: one to send
 * a file to, once and soon, and one where others get it. Slots need no memory, as what they say is
 * signed (link.h). put.c and get.c handle the requests, store.c has the files.
 */
#include "upload.h"
#include "../lib/text/encode.h"
#include "workarounds.h"

#include <meerkat/svc/self-service.h>
#include <meerkat/removal.h>
#include <meerkat/auth.h>
#include <meerkat/retention.h>
#include <meerkat/server.h>
#include <meerkat/svc/upload.h>
#include <meerkat/svc/http-url.h>
#include <meerkat/url.h>
#include <stdio.h>

#define NS         "urn:xmpp:http:upload:0"
#define NS_PURPOSE "urn:xmpp:http:upload:purpose:0"

static const struct mk_conf_item items[] = {
	{ "host", MK_CONF_STRING, 0, offsetof(struct upload_conf, host), "upload.@HOST@", MK_SYNTAX_DOMAIN,
		"Address of the service; @HOST@ is the domain.", NULL },
	MK_CONF_STR(struct upload_conf, name, "HTTP File Upload", "Name of the service."),
	MK_CONF_STR(struct upload_conf, url, NULL,
		"Where clients reach a listener of kind http; @HOST@ is the domain. Not set: the "
		"address of that listener."),
	MK_CONF_B(struct upload_conf, direct, "no",
		"Clients send and fetch files at the bucket of the plugin s3, and not at url."),
	{ "dir", MK_CONF_FILE, 0, offsetof(struct upload_conf, dir), NULL, NULL,
		"Folder of the files. Nodes of a cluster may share it. Not set: upload in data_dir.", NULL },
	MK_CONF_BYTES(struct upload_conf, max_size, "100MB", "1..", "Largest file."),
	MK_CONF_BYTES(struct upload_conf, max_profile, "1MB", "0..",
		"Largest file for a profile: an avatar, for example. Such files do not expire. 0: none are "
		"accepted."),
	MK_CONF_LST(struct upload_conf, types, NULL, NULL,
		"Types of files that are accepted, such as image/png, or image/*. Empty: all."),
	MK_CONF_BYTES(struct upload_conf, per_day, "1GB", "0..",
		"What an account may upload within 24 hours. 0: no limit."),
	MK_CONF_BYTES(struct upload_conf, quota, "10GB", "0..",
		"What an account may have on the server. 0: no limit."),
	MK_CONF_BYTES(struct upload_conf, total_quota, "0", "0..",
		"What all accounts and components of the host type may have together. 0: no limit."),
	MK_CONF_BYTES(struct upload_conf, keep_free, NULL, "1..",
		"Space that uploads leave free on their disk. Not set: 5% of the disk, at most 256MB."),
	MK_CONF_B(struct upload_conf, components, "yes",
		"Whether components of this server, such as gateways, get slots."),
	MK_CONF_BYTES(struct upload_conf, component_per_day, "10GB", "0..",
		"What a component may upload within 24 hours, for all its users. 0: no limit."),
	MK_CONF_BYTES(struct upload_conf, component_quota, "100GB", "0..",
		"What a component may have on the server. 0: no limit."),
	MK_CONF_B(struct upload_conf, affects_ready, "yes",
		"Whether /ready says 503 while uploads fail. A lack of space never counts."),
	MK_CONF_I(struct upload_conf, files_per_day, "2000", "0..",
		"How many files an account may upload within 24 hours. 0: no limit."),
	MK_CONF_I(struct upload_conf, max_files, "100000", "0..",
		"How many files an account may have on the server. 0: no limit."),
	MK_CONF_MS(struct upload_conf, slot_timeout, "5m", "1s..1d",
		"Time within which an upload must begin."),
	MK_CONF_KEEP(struct upload_conf, keep, MK_CONF_DURATION,
		MK_CONF_ZERO_KEEPS_ALL | MK_CONF_MAY_BE_UNSET, NULL, "0|1s..",
		"How long a file stays. 0: for ever. Not set: as long as messages, but at least 30 days."),
	{ "old_paths", MK_CONF_LIST, 0, offsetof(struct upload_conf, old_paths), "/file_share, /upload", NULL,
		"Paths below which an earlier server offered the files that were imported from it.", NULL },
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct upload_conf, items);

#define METRIC(id, name, help) static const struct mk_metric id = \
	{ sizeof(struct mk_metric), MK_COUNTER, name, help }
METRIC(m_slots, "slots_total", "Slots that clients got.");
METRIC(m_refused, "refused_total", "Requests for a slot that were refused.");
METRIC(m_uploaded, "uploaded_total", "Files that were uploaded.");
METRIC(m_uploaded_bytes, "uploaded_bytes_total", "Their size.");
METRIC(m_failed, "failed_total", "Uploads that were refused or not finished.");
METRIC(m_downloaded, "downloaded_total", "Requests for a file that were answered.");
METRIC(m_downloaded_bytes, "downloaded_bytes_total", "Bytes of files that were sent.");
METRIC(m_removed, "removed_total", "Files that were removed.");
static const struct mk_metric *const metrics[] = { [SLOTS] = &m_slots, [REFUSED] = &m_refused,
	[UPLOADED] = &m_uploaded, [UPLOADED_BYTES] = &m_uploaded_bytes, [FAILED] = &m_failed,
	[DOWNLOADED] = &m_downloaded, [DOWNLOADED_BYTES] = &m_downloaded_bytes, [REMOVED] = &m_removed,
	NULL };

/* Derived each time, as it changes when the server joins other regions. */
const uint8_t *upload_secret(void)
{
	static _Thread_local uint8_t secret[UPLOAD_SECRET];

	mk_server_key("upload", secret);
	return secret;
}

/* ---- what a slot is for ------------------------------------------------------------------- */

static enum mk_verdict refuse(struct mk_inst *i, struct mk_iq_req *r, uint16_t error,
	const struct mk_elem *detail, const char *text)
{
	mk_metric_add(i, REFUSED, 1);
	mk_iq_error_with(r, error, detail, text);
	return MK_DONE;
}

static enum mk_verdict too_large(struct mk_inst *i, struct mk_iq_req *r, int64_t max)
{
	struct mk_arena *a = mk_iq_arena(r);
	struct mk_elem *e = mk_elem_new(a, "file-too-large", NS);
	const char *digits = mk_arena_printf(a, "%lld", (long long)max);

	mk_elem_add_text(e, "max-file-size", NULL, mk_strz(digits));
	return refuse(i, r, MK_ERR_NOT_ACCEPTABLE, e,
		mk_arena_printf(a, "File too large. The maximum file size is %s bytes", digits));
}

/* XEP-0363 6: finds a file's expiry and size limit by its purpose. False if that is unsupported. */
static bool purpose(struct mk_inst *i, const struct mk_elem *request, int64_t *expires_out, int64_t *max_out)
{
	const struct upload_conf *c = mk_inst_conf(i);
	const struct mk_elem *e = mk_elem_child(request, NULL, NS_PURPOSE);
	int64_t now = mk_wall_ms(), before;

	*max_out = c->max_size;
	*expires_out = upload_expiry(i);
	if (e == NULL || mk_elem_is(e, "message", NULL))
		return true;
	if (mk_elem_is(e, "profile", NULL) && c->max_profile != 0) {
		*max_out = c->max_profile < c->max_size ? c->max_profile : c->max_size;
		*expires_out = 0;
		return true;
	}
	if (!mk_elem_is(e, "ephemeral", NULL) ||
	    mk_time_parse(mk_strz(mk_elem_attr(e, "expire-before")), &before) < 0 || before <= now)
		return false;
	if (*expires_out == 0 || before < *expires_out)
		*expires_out = before;
	return true;
}

const char *upload_base_url(struct mk_inst *i, struct mk_arena *a, struct mk_str domain)
{
	const struct upload_conf *c = mk_inst_conf(i);

	return mk_url_for_domain(a, mk_http_base_url(i, a, c->url, "upload", "https://@HOST@:5281"), domain);
}

const char *upload_url(struct mk_inst *i, struct mk_arena *a, const char *domain, int64_t id,
	const char *name)
{
	const char *base = upload_base_url(i, a, mk_strz(domain));
	char key[UPLOAD_KEY];

	upload_key_write(upload_secret(), domain, id, key);
	return mk_arena_printf(a, "%s" UPLOAD_PATH "%s/%s/%s", base, url_encode(a, domain), key,
		url_encode(a, name));
}

void upload_addresses(struct mk_inst *i, struct mk_arena *a, const struct upload_slot *s,
	const char **put_out, const char **get_out)
{
	uint8_t keys[MK_SIGNING_KEYS][UPLOAD_SECRET];

	mk_server_signing_keys("upload", keys);
	*get_out = upload_url(i, a, s->domain, s->id, s->name);
	*put_out = mk_arena_printf(a, "%s?%s", *get_out, upload_slot_write(a, keys[0], s));
	mk_metric_add(i, SLOTS, 1);
}

static void answer(struct mk_iq_req *r, const char *put, const char *get)
{
	struct mk_elem *slot = mk_elem_new(mk_iq_arena(r), "slot", NS);

	mk_elem_set(mk_elem_add(slot, "put", NULL), "url", put);
	mk_elem_set(mk_elem_add(slot, "get", NULL), "url", get);
	mk_iq_result(r, slot);
}

static void grant(struct mk_inst *i, struct mk_iq_req *r, const struct upload_slot *s)
{
	const char *put, *get;

	upload_addresses(i, mk_iq_arena(r), s, &put, &get);
	answer(r, put, get);
}

static int grant_direct(struct mk_inst *i, struct mk_iq_req *r, struct mk_store *st,
	const struct upload_slot *s)
{
	const char *put, *get;
	int err = upload_direct_slot(i, st, s, &put, &get);

	if (err == 0)
		answer(r, put, get);
	else if (err == -MK_ELIMIT)
		refuse(i, r, MK_ERR_RESOURCE_CONSTRAINT, NULL, "Another upload has just used up the quota");
	else if (err == UPLOAD_NO_ROOM)
		refuse(i, r, MK_ERR_RESOURCE_CONSTRAINT, NULL, UPLOAD_NO_ROOM_TEXT);
	return err == -MK_ELIMIT || err == UPLOAD_NO_ROOM ? 0 : err;
}

/* 7: a temporary error, with the time when the first of today's files is from yesterday. */
static int check_use(struct mk_inst *i, struct mk_iq_req *r, struct mk_store *st)
{
	const struct upload_slot *s = *mk_iq_data(r);
	const struct mk_quota *exceeded;
	struct mk_elem *retry = NULL;
	struct upload_use use;
	char stamp[32];

	if (upload_used_for_slot(i, st, s, &use) < 0)
		return -MK_EIO;
	upload_direct_confirm(i, st, s->domain, &use);
	exceeded = upload_excess(i, &use, s->size);
	if (exceeded == NULL && upload_check_space(i, st, s->size) < 0) {
		refuse(i, r, MK_ERR_RESOURCE_CONSTRAINT, NULL, UPLOAD_NO_ROOM_TEXT);
		return 0;
	}
	if (exceeded == NULL && ((const struct upload_conf *)mk_inst_conf(i))->direct)
		return grant_direct(i, r, st, s);
	if (exceeded == NULL) {
		grant(i, r, s);
		return 0;
	}
	if ((exceeded == &upload_day_quota || exceeded == &upload_component_day_quota) &&
	    use.day_bytes != 0) {
		mk_time_format(stamp, use.day_first_ms + 24 * 3600 * 1000LL);
		retry = mk_elem_new(mk_iq_arena(r), "retry", NS);
		mk_elem_set(retry, "stamp", stamp);
	}
	refuse(i, r, mk_quota_error(exceeded), retry,
		mk_quota_text(i, exceeded, mk_arena_alloc(mk_iq_arena(r), MK_QUOTA_TEXT)));
	return 0;
}

/* The user of a slot that `from` asks for at the service of domain; NULL: it gets none. */
static const char *user_of(const struct upload_conf *c, struct mk_arena *a, const struct mk_jid *from,
	struct mk_str domain)
{
	struct mk_str local = mk_jid_local(from), own = mk_jid_domain(from);

	if (mk_str_eq(domain, own))
		return local.n != 0 ? mk_arena_strndup(a, local.p, local.n) : NULL;
	/* A component can make up addresses, so all of them share its quota. */
	if (c->components && mk_domain_type(from) == NULL && mk_claim_is_here(from))
		return mk_arena_printf(a, "%c%.*s", UPLOAD_COMPONENT, (int)own.n, own.p);
	return NULL;
}

static enum mk_verdict on_request(struct mk_inst *i, struct mk_iq_req *r)
{
	const struct upload_conf *c = mk_inst_conf(i);
	const struct mk_elem *e = mk_iq_payload(r);
	const char *name = mk_elem_attr(e, "filename"), *type = mk_elem_attr(e, "content-type");
	struct mk_str domain = mk_claim_domain(mk_iq_to(r));
	struct mk_arena *a = mk_iq_arena(r);
	const char *user = user_of(c, a, mk_iq_from(r), domain);
	int64_t size, max, expires;
	struct upload_slot *s;

	if (user == NULL)
		return refuse(i, r, MK_ERR_FORBIDDEN, NULL, "Only users of this server may upload files");
	if (name == NULL || *name == '\0' || mk_elem_attr(e, "size") == NULL ||
	    mk_parse_int(mk_strz(mk_elem_attr(e, "size")), 1, INT64_MAX / 4, &size) < 0)
		return refuse(i, r, MK_ERR_BAD_REQUEST, NULL, "filename and size are required");
	if (type != NULL && *type != '\0' && !upload_type_ok(type))
		return refuse(i, r, MK_ERR_BAD_REQUEST, NULL, "content-type is no media type");
	if (!purpose(i, e, &expires, &max))
		return refuse(i, r, MK_ERR_NOT_ACCEPTABLE, NULL, "Files for this purpose are not accepted");
	if (size > max)
		return too_large(i, r, max);
	if (!upload_type_is(type != NULL ? type : "", c->types.v, c->types.n))
		return refuse(i, r, MK_ERR_NOT_ACCEPTABLE, NULL, "Files of this type are not accepted");
	s = mk_arena_alloc(a, sizeof *s);
	*s = (struct upload_slot){ .id = mk_uid(), .domain = mk_arena_strndup(a, domain.p, domain.n),
		.user = user, .name = upload_name_clean(a, name),
		.type = type != NULL ? type : "", .size = size, .until_ms = mk_wall_ms() + c->slot_timeout,
		.expires_ms = expires, .is_for_profile = mk_elem_child(e, "profile", NS_PURPOSE) != NULL };
	if (*user != UPLOAD_COMPONENT && c->per_day == 0 && c->quota == 0 && c->files_per_day == 0 &&
	    c->max_files == 0 && c->total_quota == 0 && !c->direct) {
		grant(i, r, s);
		return MK_DONE;
	}
	*mk_iq_data(r) = s;
	return mk_iq_job(r, check_use);
}

/* ---- service discovery ------------------------------------------------------------------------ */

static void disco_form(struct mk_inst *i, const struct mk_jid *, const char *node,
	const struct mk_jid *, struct mk_elem *query)
{
	const struct upload_conf *c = mk_inst_conf(i);
	char size[24];

	if (node != NULL)
		return;
	snprintf(size, sizeof size, "%lld", (long long)c->max_size);
	mk_form_add_field(mk_form_add(query, "result", NS), "max-file-size", "text-single", NULL, size);
}

/* ---- the plugin ----------------------------------------------------------------------------------- */

/* XEP-0363 demands HTTPS. Browsers take loopback as equally secure, and no certificate can be had for it. */
static bool is_secure(const char *url)
{
	struct mk_url parts;

	if (strncmp(url, "https://", 8) == 0)
		return url[8] != '\0';
	return mk_url_parse(url, &parts) == 0 && parts.is_loopback && !parts.has_userinfo;
}

static int check(const struct mk_conf_view *v, struct mk_diag *d)
{
	const struct upload_conf *c = mk_conf_view_values(v);
	int r = 0;

	if (!mk_claim_host_ok(c->host)) {
		mk_conf_refuse(v, d, "host", "expected LABEL.@HOST@");
		r = -MK_EINVAL;
	}
	if (c->url != NULL && (!is_secure(c->url) || c->url[strlen(c->url) - 1] == '/')) {
		mk_conf_refuse(v, d, "url",
			"expected https://NAME or http://localhost, without a slash at its end");
		r = -MK_EINVAL;
	}
	for (uint32_t i = 0; i < c->types.n; i++)
		if (!upload_type_ok(c->types.v[i])) {
			mk_conf_refuse(v, d, "types", "'%.70s' is no type such as image/png or image/*",
				c->types.v[i]);
			r = -MK_EINVAL;
		}
	for (uint32_t i = 0; i < c->old_paths.n; i++)
		if (!mk_http_path_ok(c->old_paths.v[i])) {
			mk_conf_refuse(v, d, "old_paths", "%s", MK_HTTP_PATH_WANTED);
			r = -MK_EINVAL;
		}
	return r;
}

/* After `storage erase` this node's files are gone at once, so that the next backup lacks them. */
static int on_removal(struct mk_inst *i, struct mk_store *st, const struct mk_removal *removal)
{
	const unsigned steps = UPLOAD_BY_ROWS | (removal->reason == MK_REMOVAL_DATA ? UPLOAD_BY_NAMES : 0);
	const char *type = mk_domain_type(removal->user);
	int r;

	if (type != NULL && !mk_streq(type, mk_inst_type(i)))
		return 0;
	r = upload_remove_user(i, st, removal->user, steps);
	upload_forget(i, removal->user);
	return r;
}

/* The service handles only IQ requests. */
static enum mk_verdict on_stanza(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	/* MongooseIM has this one answer for every request of type set. */
	if (mk_stanza_type(ev->stanza) != MK_TYPE_SET || !mk_workaround(i, &wa_requests))
		return MK_NEXT;
	ev->error = MK_ERR_NOT_ALLOWED;
	return MK_FAIL;
}

/* `url` may name any host, also a domain of another host type. */
#define ROUTE_FLAGS (MK_HTTP_ALL_ORIGINS | MK_HTTP_DOMAIN_IN_PATH | MK_HTTP_ALWAYS_ADMITTED)
static const struct mk_http_route table[] = {
	{ .methods = MK_HTTP_GET, .flags = ROUTE_FLAGS, .name = "upload", .path = UPLOAD_PATH,
	  .fn = upload_get, .stream = &upload_get_stream },
	{ .methods = MK_HTTP_PUT, .flags = ROUTE_FLAGS, .name = "upload", .path = UPLOAD_PATH,
	  .fn = upload_put, .stream = &upload_put_stream },
};

/* The table, and a route for each of `old_paths`. */
static int offer_routes(struct mk_inst *i, struct mk_arena *a)
{
	const struct upload_conf *c = mk_inst_conf(i);
	struct mk_http_route *v = mk_arena_alloc(a, sizeof table + c->old_paths.n * sizeof *v);
	struct mk_http_routes *routes = mk_arena_alloc(a, sizeof *routes);

	*routes = (struct mk_http_routes)MK_HTTP_ROUTES(table);
	routes->v = memcpy(v, table, sizeof table);
	for (uint32_t k = 0; k < c->old_paths.n; k++)
		v[routes->n++] = (struct mk_http_route){ .methods = MK_HTTP_GET, .name = "upload",
			.flags = MK_HTTP_ALL_ORIGINS | MK_HTTP_ANY_HOST, .fn = upload_get,
			.path = mk_arena_printf(a, "%s/", c->old_paths.v[k]), .stream = &upload_get_stream };
	return mk_service_offer(i, "http-routes", 1, routes);
}

static const char *url_setting(struct mk_inst *i)
{
	const struct upload_conf *c = mk_inst_conf(i);

	return c->url != NULL ? c->url : "";
}

static int start(struct mk_inst *i)
{
	const struct upload_conf *c = mk_inst_conf(i);
	const struct mk_claim claim = { .size = sizeof claim, .host = c->host, .stanza = on_stanza,
		.name = c->name };
	static const struct mk_iq request = { sizeof request, MK_IQ_GET | MK_IQ_SERVICE, NS, "request",
		on_request, NULL };
	static const struct mk_removal_handler removal = { .size = sizeof removal,
		.reasons = MK_REMOVAL_ACCOUNT | MK_REMOVAL_DATA, .erase = on_removal };
	static const struct mk_upload_svc service = { sizeof service, url_setting, upload_message_deleted };
	int r;

	if ((r = mk_claim_add(i, &claim)) < 0 ||
	    (r = mk_iq_handle(i, &request)) < 0 ||
	    (r = mk_disco_identity(i, MK_DISCO_SERVICE, "store", "file", c->name)) < 0 ||
	    (r = mk_disco_feature(i, MK_DISCO_SERVICE, NS)) < 0 ||
	    (r = mk_disco_feature(i, MK_DISCO_SERVICE, NS_PURPOSE "#message")) < 0 ||
	    (r = mk_disco_feature(i, MK_DISCO_SERVICE, NS_PURPOSE "#profile")) < 0 ||
	    (r = mk_disco_feature(i, MK_DISCO_SERVICE, NS_PURPOSE "#ephemeral")) < 0 ||
	    (r = mk_disco_extend(i, MK_DISCO_SERVICE, false, disco_form)) < 0 ||
	    (r = mk_on_stanza_in(i, MK_PRIO_LAST - 1, MK_M_MESSAGE, upload_on_message)) < 0 ||
	    (r = mk_on_stanza_recovered(i, MK_PRIO_COPY - 1, MK_M_MESSAGE, upload_on_message)) < 0 ||
	    (r = mk_removal_handle(i, &removal)) < 0 ||
	    (r = mk_service_offer(i, MK_GUESTS, 1, &upload_guests)) < 0 ||
	    (r = mk_service_offer(i, "upload", 1, &service)) < 0 ||
	    (r = mk_quota_add(i, &upload_quota)) < 0 ||
	    (r = mk_quota_add(i, &upload_day_quota)) < 0 ||
	    (r = mk_job_threads(i, 4)) < 0 ||
	    (r = upload_clean_start(i)) < 0 ||
	    (r = upload_far_start(i)) < 0 ||
	    (r = upload_peers_start(i)) < 0 ||
	    (r = upload_nodes_start(i)) < 0 ||
	    (r = upload_moved_start(i)) < 0 ||
	    (r = upload_menu_start(i)) < 0 ||
	    (r = upload_import_start(i)) < 0)
		return r;
	struct mk_arena *a = mk_arena_new();
	struct upload_own *own = mk_arena_alloc(a, sizeof *own);
	if ((r = offer_routes(i, a)) < 0) {
		mk_arena_free(&a);
		return r;
	}
	own->arena = a;
	pthread_mutex_init(&own->lock, NULL);
	/* By the clock, so that a server that restarts often still reaches all parts. */
	own->next_part = (unsigned)(mk_wall_ms() / UPLOAD_CLEAN_MS);
	upload_peers_init(&own->peers);
	mk_inst_set_data(i, own);
	upload_fault_start(i);
	return 0;
}

static void stop(struct mk_inst *i)
{
	struct upload_own *own = mk_inst_data(i);
	struct mk_arena *a = own->arena;

	upload_fault_stop(i);
	upload_peers_fini(&own->peers);
	pthread_mutex_destroy(&own->lock);
	mk_arena_free(&a);
}

static const struct mk_table *const tables[] = { &upload_table, &upload_reset_table, &upload_moved_table,
	&upload_removal_table, &upload_owner_table, &upload_deleted_table, &upload_lowered_table,
	&upload_kept_table, &upload_mixed_table, NULL };
static const char *const gives[] = { MK_GIVES_ACCOUNT_FEATURE("files"), NULL };
static const char *const needs[] = { "http", "?svc:files/1", NULL };

MK_PLUGIN(upload, "upload", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0",
	.summary = "Files for messages and profiles, over HTTP (XEP-0363).", .license = "BSD-2-Clause",
	.needs = needs, .gives = gives, .conf = &schema, .tables = tables, .metrics = metrics,
	.workarounds = workarounds,
	.commands = upload_commands, .check = check, .start = start, .stop = stop,
	.checks = &upload_checks)
