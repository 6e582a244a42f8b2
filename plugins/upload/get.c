/*
 * upload/get.c - serves downloads
 *
 * Jobs read it piece by piece; the next one when the client has taken the last. If only other nodes of
 * the cluster have the bytes, they are asked for each piece instead. An external store is read in
 * larger pieces, as each request to it takes time and may cost money. All but the jobs runs on the
 * connection's worker.
 */
#include "upload.h"

#include <meerkat/domains.h>
#include <stdatomic.h>
#include <stdio.h>

#include "../lib/cluster-nodes/cluster_nodes.h"
#include "../lib/text/encode.h"

#define READ_AHEAD (INT64_C(8) << 20)  /* a piece from outside, at most     */
#define READ_AHEAD_ALL (INT64_C(64) << 20)

/* Bytes in the pieces of all downloads that are larger than UPLOAD_PIECE. */
static _Atomic int64_t read_ahead;

struct get {
	struct mk_inst *inst;
	const struct mk_http *h;
	struct mk_http_req *r;
	const char *old_path;          /* of an imported file, or NULL          */
	const char *domain;            /* with old_path: known when it is found */
	int64_t id;
	struct upload_file file;
	struct upload_bytes bytes;     /* nowhere: another node has it          */
	int named, node;               /* the one in the row; the one to ask    */
	bool may_be_elsewhere;         /* on a node that does not answer        */
	int64_t from, at, end;         /* of the bytes wanted                   */
	enum upload_range range;
	char *piece;
	size_t room, n, sent;          /* its size; bytes in it; of them, sent  */
	int status;                    /* 0: not even looked for                */
	bool is_busy, is_lost, has_begun;
};

/* ---- jobs ------------------------------------------------------------------------------ */

/* Anybody can begin downloads and let them wait. So each takes at most a quarter of what is left of
 * READ_AHEAD_ALL, and many downloads get pieces of the usual size. */
static void piece_new(struct get *g)
{
	int64_t wanted = g->h->method(g->r) == MK_HTTP_HEAD ? 1 : g->end - g->at;
	int64_t room = g->bytes.outside != NULL ? (READ_AHEAD_ALL - atomic_load(&read_ahead)) / 4 : 0;

	room = room > READ_AHEAD ? READ_AHEAD : room < (int64_t)UPLOAD_PIECE ? (int64_t)UPLOAD_PIECE : room;
	g->room = (size_t)(wanted < room ? wanted : room);
	if (g->room > UPLOAD_PIECE)
		atomic_fetch_add(&read_ahead, (int64_t)g->room);
	g->piece = mk_alloc(g->room);
}

static void piece_free(struct get *g)
{
	if (g->room > UPLOAD_PIECE)
		atomic_fetch_sub(&read_ahead, (int64_t)g->room);
	mk_free(g->piece);
}

static size_t piece_max(const struct get *g)
{
	return g->end - g->at < (int64_t)g->room ? (size_t)(g->end - g->at) : g->room;
}

static void read_piece(struct mk_inst *i, struct mk_store *, void *data)
{
	struct get *g = data;

	upload_read(i, &g->bytes, g->piece, piece_max(g), g->at, &g->n);
}

static bool is_here(const struct get *g)
{
	return g->bytes.fd >= 0 || g->bytes.outside != NULL;
}

/* The file has a row but no bytes: the folder or the store has lost it, or was not restored. */
static void missing(struct get *g)
{
	mk_log(g->inst, MK_ERROR, "an uploaded file is missing", "domain=%s user=%s file=%016llx", g->domain,
		g->file.user, (unsigned long long)g->id);
	g->status = 404;
}

/* No node has sent the piece. */
static void give_up(struct get *g)
{
	if (!g->may_be_elsewhere) {
		missing(g);
		return;
	}
	mk_log(g->inst, MK_WARN, "the node that has an uploaded file is away", "node=%s file=%016llx",
		g->file.node, (unsigned long long)g->id);
	g->status = 503;
}

/* Neither our folder nor the store outside has the file, but another node may. */
static void find_node(struct get *g, bool has_store)
{
	char here[MK_CLUSTER_NAME];

	mk_cluster_name(MK_CLUSTER_HERE, here);
	g->node = g->named = other_node_named(g->file.node);
	if (g->node != MK_CLUSTER_NONE)
		return;
	g->may_be_elsewhere = !has_store && *here != '\0' && strcmp(here, g->file.node) != 0;
	if ((g->node = upload_next_source(g->named, g->named)) == MK_CLUSTER_NONE)
		give_up(g);
}

/* Reads the first piece, or finds the node that has it. */
static void open_file(struct get *g)
{
	int r = upload_open(g->inst, g->h->arena(g->r), g->domain, g->file.user, g->id, &g->bytes);

	piece_new(g);
	if (r == 0)
		r = upload_read(g->inst, &g->bytes, g->piece, piece_max(g), g->at, &g->n);
	if (r == -MK_ENOENT) {
		find_node(g, g->bytes.outside != NULL);
		upload_close(&g->bytes);
	} else if (r < 0) {
		g->status = 503;
	}
}

static int find_file(struct get *g, struct mk_store *st)
{
	struct mk_arena *a = g->h->arena(g->r);
	int r;

	if (g->old_path == NULL)
		return upload_find(st, a, g->domain, g->id, &g->file);
	r = upload_import_find(st, a, g->h->host(g->r), g->old_path, &g->file);
	g->domain = g->file.domain;
	g->id = g->file.id;
	return r;
}

/* The links of a domain that was removed with its data kept still work. */
static bool is_disabled(struct mk_store *st, const char *domain)
{
	struct mk_domain_info *all = NULL;
	struct mk_jid *j = NULL;
	uint32_t n = 0;

	if (mk_jid_parsez(domain, &j) == 0 && mk_domain_type(j) == NULL)
		n = mk_domains_list(mk_store_arena(st), &all);
	mk_jid_unref(&j);
	for (uint32_t k = 0; k < n; k++)
		if (mk_streq(all[k].name, domain))
			return all[k].state == MK_DOMAIN_DISABLED;
	return false;
}

/* Where the file is, and which part of it is wanted. */
static void look(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct get *g = data;
	const char *etag = g->h->header(g->r, "If-None-Match"), *same = g->h->header(g->r, "If-Range");
	const char *range = g->h->header(g->r, "Range");
	char own[24];
	int r = find_file(g, st);

	if (r == 0 && (!g->file.is_whole || is_disabled(st, g->domain) ||
	    (g->file.expires_ms != 0 && g->file.expires_ms <= mk_wall_ms())))
		r = -MK_ENOENT;
	if (r < 0) {
		g->status = r == -MK_ENOENT ? 404 : 503;
		return;
	}
	if (g->old_path != NULL && !upload_has_domain(i, g->domain)) {
		g->status = 307;
		return;
	}
	snprintf(own, sizeof own, "\"%016llx\"", (unsigned long long)g->id);
	if (etag != NULL && (strcmp(etag, "*") == 0 || strstr(etag, own) != NULL)) {
		g->status = 304;
		return;
	}
	if (g->h->method(g->r) != MK_HTTP_GET || (same != NULL && strcmp(same, own) != 0))
		range = NULL;
	g->range = upload_range_read(range, g->file.size, &g->from, &g->end);
	g->status = g->range == UPLOAD_PART ? 206 : g->range == UPLOAD_OUTSIDE ? 416 : 200;
	g->at = g->from;
	g->end += g->from;
	if (g->status != 416)
		open_file(g);
}

/* ---- the answer --------------------------------------------------------------------------- */

static void end(struct get *g)
{
	const struct mk_http *h = g->h;
	struct mk_http_req *r = g->r;

	mk_metric_add(g->inst, DOWNLOADED_BYTES, g->at - g->from);
	upload_close(&g->bytes);
	piece_free(g);
	mk_free(g);
	h->answer(r);
}

static void next(struct get *g);
static void respond(struct get *g);

/* Sends a piece that was read. An empty one means that the file has shrunk, or its node is gone. */
static void push(struct get *g)
{
	bool takes = true;

	if (g->is_lost || g->n == 0) {
		end(g);
		return;
	}
	while (takes && g->sent < g->n) {
		size_t n = g->n - g->sent < UPLOAD_PIECE ? g->n - g->sent : UPLOAD_PIECE;
		takes = g->h->send(g->r, (struct mk_str){ g->piece + g->sent, n });
		g->sent += n;
		g->at += (int64_t)n;
	}
	if (g->at == g->end)
		end(g);
	else if (takes)
		next(g);
}

static void has_read(struct mk_inst *, void *data)
{
	struct get *g = data;

	g->is_busy = false;
	push(g);
}

static void has_come(struct mk_inst *, const struct mk_cluster_reply *replies, size_t n, void *data)
{
	struct get *g = data;

	g->is_busy = false;
	g->n = 0;
	if (replies != NULL && n == 1 && replies->err == 0 && replies->bytes.n <= piece_max(g)) {
		g->n = replies->bytes.n;
		if (g->n != 0)
			memcpy(g->piece, replies->bytes.p, g->n);
	}
	if (g->n == 0) {
		g->may_be_elsewhere |= replies == NULL || n != 1 || replies->err != -MK_ENOENT;
		g->node = upload_next_source(g->named, g->node);
		if (replies != NULL && !g->is_lost && g->node != MK_CLUSTER_NONE) {
			next(g);
			return;
		}
		give_up(g);
	}
	if (g->has_begun)
		push(g);
	else
		respond(g);
}

struct mk_jid *upload_read_request(struct mk_arena *a, const struct upload_file *f, int node, int64_t at,
	size_t max, struct mk_cluster_msg *out)
{
	const bool is_account = *f->user != '\0' && *f->user != UPLOAD_COMPONENT;
	const char *address = is_account ? mk_arena_printf(a, "%s@%s", f->user, f->domain) : f->domain;
	struct mk_jid *owner;

	if (mk_jid_parsez(address, &owner) < 0)
		return NULL;
	*out = (struct mk_cluster_msg){ .size = sizeof *out, .version = 1, .name = "read", .node = node,
		.about = owner, .bytes = mk_strz(mk_arena_printf(a, "%lld %lld %zu%s", (long long)f->id,
			(long long)at, max, is_account ? "" : f->user)) };
	return owner;
}

static void next(struct get *g)
{
	g->is_busy = true;
	g->n = g->sent = 0;
	if (is_here(g)) {
		mk_job(g->inst, read_piece, has_read, g);
		return;
	}
	struct mk_cluster_msg m;
	struct mk_jid *owner = upload_read_request(mk_turn_arena(), &g->file, g->node, g->at,
		piece_max(g) < UPLOAD_PIECE ? piece_max(g) : UPLOAD_PIECE, &m);

	if (owner == NULL)
		has_come(g->inst, NULL, 0, g);
	else
		mk_cluster_ask(g->inst, &m, UPLOAD_FAR_MS, has_come, g);
	mk_jid_unref(&owner);
}

/* Our pages trust the scripts and style sheets of their origin, and a browser loads even an attachment as
 * one. With nosniff, it does so only if the type has one of these words. */
static const char *served_type(struct mk_arena *a, const char *type)
{
	static const char *const words[] = { "javascript", "ecmascript", "jscript", "livescript", "/css" };

	for (size_t k = 0; k < sizeof words / sizeof *words; k++)
		if (strcasestr(type, words[k]) != NULL)
			return "application/octet-stream";
	return upload_type_field(a, type);
}

/* XEP-0363 11.1: what somebody uploaded can't run in a browser, nor pass for a page of this host. */
static void describe(struct get *g)
{
	const struct mk_http *h = g->h;
	struct mk_http_req *r = g->r;
	struct mk_arena *a = h->arena(r);

	h->set(r, "ETag", mk_arena_printf(a, "\"%016llx\"", (unsigned long long)g->id));
	h->set(r, "Cache-Control", "private, max-age=604800, immutable");
	h->set(r, "Accept-Ranges", "bytes");
	h->set(r, "Access-Control-Expose-Headers", "Accept-Ranges, Content-Disposition, Content-Range, ETag");
	h->set(r, "Content-Security-Policy", "default-src 'none'; frame-ancestors 'none'; sandbox");
	h->set(r, "Cross-Origin-Resource-Policy", "cross-origin");
	h->set(r, "Referrer-Policy", "no-referrer");
	if (g->status == 304)
		return;
	if (g->range != UPLOAD_ALL)
		h->set(r, "Content-Range", g->range == UPLOAD_OUTSIDE
			? mk_arena_printf(a, "bytes */%lld", (long long)g->file.size)
			: mk_arena_printf(a, "bytes %lld-%lld/%lld", (long long)g->from,
				(long long)g->end - 1, (long long)g->file.size));
	if (g->status == 416)
		return;
	h->set(r, "Content-Type", served_type(a, g->file.type));
	h->set(r, "Content-Disposition", mk_arena_printf(a, "%s; filename*=UTF-8''%s",
		upload_type_is_shown(g->file.type) ? "inline" : "attachment",
		url_encode(a, g->file.name)));
}

/* Another host type may keep its files elsewhere. The file's own address leads to that one's instance. */
static void set_location(struct get *g)
{
	struct mk_arena *a = g->h->arena(g->r);
	char key[UPLOAD_KEY];

	upload_key_write(upload_secret(), g->domain, g->id, key);
	g->h->set(g->r, "Location", mk_arena_printf(a, UPLOAD_PATH "%s/%s/%s", url_encode(a, g->domain),
		key, url_encode(a, g->file.name)));
}

/* The first piece is here, if there is to be one. */
static void respond(struct get *g)
{
	const struct mk_http *h = g->h;

	h->status(g->r, g->status);
	if (g->status == 307)
		set_location(g);
	if (g->status == 307 || g->status == 404 || g->status == 503) {
		h->set(g->r, "Cache-Control", "no-store");
		end(g);
		return;
	}
	mk_metric_add(g->inst, DOWNLOADED, 1);
	describe(g);
	if (g->status == 304 || g->status == 416) {
		end(g);
		return;
	}
	h->begin(g->r, g->end - g->from);
	g->has_begun = true;
	if (h->method(g->r) == MK_HTTP_HEAD)
		end(g);
	else
		push(g);
}

static void found(struct mk_inst *, void *data)
{
	struct get *g = data;

	g->is_busy = false;
	if (g->status == 0)
		g->status = 503;               /* the plugin stops                  */
	if ((g->status == 200 || g->status == 206) && !is_here(g))
		next(g);
	else
		respond(g);
}

/* ---- what http calls -------------------------------------------------------------------------- */

static void on_sent(struct mk_inst *, const struct mk_http *h, struct mk_http_req *r)
{
	struct get *g = *h->own(r);

	if (g->is_busy)
		return;
	if (g->sent < g->n)
		push(g);
	else
		next(g);
}

static void on_lost(struct mk_inst *, const struct mk_http *h, struct mk_http_req *r)
{
	struct get *g = *h->own(r);

	g->is_lost = true;
	if (!g->is_busy)
		end(g);
}

const struct mk_http_stream upload_get_stream = { .size = sizeof upload_get_stream, .sent = on_sent,
	.lost = on_lost };

void upload_get(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r)
{
	const char *path = h->path(r), *domain = NULL, *name;
	struct get *g;
	int64_t id = 0;
	bool is_own = strncmp(path, UPLOAD_PATH, strlen(UPLOAD_PATH)) == 0 &&
		upload_path_read(h->arena(r), upload_secret(), path + strlen(UPLOAD_PATH), &domain, &id,
			&name) == 0;
	const char *old_path = is_own ? NULL : upload_import_path(i, path);

	if (!is_own && old_path == NULL) {
		h->status(r, 404);
		h->answer(r);
		return;
	}
	g = mk_alloc(sizeof *g);
	*g = (struct get){ .inst = i, .h = h, .r = r, .domain = domain, .id = id, .bytes = UPLOAD_NOWHERE,
		.old_path = old_path, .is_busy = true };
	*h->own(r) = g;
	mk_job(i, look, found, g);
}

/* ---- for other nodes ------------------------------------------------------------------------------ */

struct far {
	struct mk_cluster_question *question;
	struct mk_jid *owner;
	char *component;               /* the user, if owner is only its domain */
	int64_t id, at, n;
};

static void far_read(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct far *f = data;
	struct mk_arena *a = mk_store_arena(st);
	struct mk_str domain = mk_jid_domain(f->owner);
	struct mk_str user = f->component != NULL ? mk_strz(f->component) : mk_jid_local(f->owner);
	char *p = mk_alloc((size_t)f->n + 1);
	struct upload_bytes b = UPLOAD_NOWHERE;
	size_t n = 0;
	int r = upload_open(i, a, mk_arena_strndup(a, domain.p, domain.n),
		user.n != 0 ? mk_arena_strndup(a, user.p, user.n) : "", f->id, &b);

	if (r == 0)
		r = upload_read(i, &b, p, (size_t)f->n, f->at, &n);
	upload_close(&b);
	mk_cluster_answer(&f->question, r, r == 0 ? (struct mk_str){ p, n } : MK_STR_NONE);
	mk_free(p);
}

static void far_done(struct mk_inst *, void *data)
{
	struct far *f = data;

	if (f->question != NULL)
		mk_cluster_answer(&f->question, -MK_ECLOSED, MK_STR_NONE);
	mk_jid_unref(&f->owner);
	mk_free(f->component);
	mk_free(f);
}

/* "ID AT N", all of them decimal. */
static bool far_parse(struct mk_str s, struct far *f)
{
	const char *a = memchr(s.p, ' ', s.n), *end = s.p + s.n;
	const char *b = a != NULL ? memchr(a + 1, ' ', (size_t)(end - a - 1)) : NULL;

	return b != NULL &&
	       mk_parse_int((struct mk_str){ s.p, (size_t)(a - s.p) }, INT64_MIN, INT64_MAX,
		       &f->id) == 0 &&
	       mk_parse_int((struct mk_str){ a + 1, (size_t)(b - a - 1) }, 0, INT64_MAX, &f->at) == 0 &&
	       mk_parse_int((struct mk_str){ b + 1, (size_t)(end - b - 1) }, 0, UPLOAD_PIECE, &f->n) == 0;
}

static void on_read(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	struct far f = { .question = q }, *job;
	/* The user of a component's file follows the numbers. */
	const char *component = m->bytes.n != 0 ? memchr(m->bytes.p, UPLOAD_COMPONENT, m->bytes.n) : NULL;
	struct mk_str numbers = { m->bytes.p,
		component != NULL ? (size_t)(component - m->bytes.p) : m->bytes.n };

	if (q == NULL)
		return;
	if (m->about == NULL || numbers.n == 0 || !far_parse(numbers, &f)) {
		mk_cluster_answer(&q, -MK_EINVAL, MK_STR_NONE);
		return;
	}
	job = mk_alloc(sizeof *job);
	*job = f;
	job->owner = mk_jid_ref(m->about);
	if (component != NULL)
		job->component = mk_strndup(component, m->bytes.n - numbers.n);
	mk_job_in(i, upload_peers(i)->answering.pool, far_read, far_done, job);
}

static void far_forget(struct mk_inst *i, struct mk_store *st, void *data)
{
	upload_remove_user(i, st, data, UPLOAD_BY_NAMES);
}

static void far_forgot(struct mk_inst *, void *data)
{
	struct mk_jid *user = data;

	mk_jid_unref(&user);
}

static void on_forget(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	if (q != NULL)
		mk_cluster_answer(&q, 0, MK_STR_NONE);
	if (m->about != NULL)
		mk_job(i, far_forget, far_forgot, mk_jid_ref(m->about));
}

void upload_forget(struct mk_inst *i, const struct mk_jid *user)
{
	const struct mk_cluster_msg m = { .size = sizeof m, .version = 1, .name = "forget",
		.node = MK_CLUSTER_ALL, .about = user };

	mk_cluster_tell(i, &m);
}

int upload_far_start(struct mk_inst *i)
{
	int r = is_in_cluster() ? mk_cluster_handle(i, "read", 1, on_read) : 0;

	return r < 0 ? r : mk_cluster_handle(i, "forget", 1, on_forget);
}
