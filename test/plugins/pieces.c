/* For test_http_routes.py: bodies that come and go in pieces. */
#include <string.h>

#include <meerkat/svc/http.h>

static void begin(struct mk_inst *, const struct mk_http *h, struct mk_http_req *r)
{
	h->set(r, "Content-Type", "application/octet-stream");
	h->begin(r, -1);
}

static void gone(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r)
{
	mk_log(i, MK_NOTICE, "client is gone", "path=%s", h->path(r));
	h->answer(r);
}

/* ---- /pieces/echo: what comes goes back at once, as fast as the client takes it ---------- */

static void echo(struct mk_inst *, const struct mk_http *h, struct mk_http_req *r,
	struct mk_str piece)
{
	if (piece.n == 0)
		h->answer(r);
	else if (!h->send(r, piece))
		h->hold(r, true);
}
static void go_on(struct mk_inst *, const struct mk_http *h, struct mk_http_req *r)
{
	h->hold(r, false);
}
static const struct mk_http_stream echoes = { sizeof echoes, echo, go_on, gone };

/* ---- /pieces/count: how many bytes came; "stop" in front refuses the rest ---------------- */

static void no_begin(struct mk_inst *, const struct mk_http *, struct mk_http_req *)
{
}
static void count(struct mk_inst *, const struct mk_http *h, struct mk_http_req *r,
	struct mk_str piece)
{
	size_t *n = (size_t *)h->own(r);

	if (*n == 0 && piece.n >= 4 && memcmp(piece.p, "stop", 4) == 0) {
		h->status(r, 403);
		h->answer(r);
		return;
	}
	*n += piece.n;
	if (piece.n != 0)
		return;
	h->write(r, mk_strz(mk_arena_printf(h->arena(r), "%zu", *n)));
	h->answer(r);
}
static const struct mk_http_stream counts = { sizeof counts, count, NULL, gone };

/* ---- /pieces/much?N: N bytes, of known length ---------------------------------------------- */

static void more(struct mk_inst *, const struct mk_http *h, struct mk_http_req *r)
{
	static const char zeros[16384];
	int64_t *left = (int64_t *)h->own(r);

	while (*left > 0) {
		struct mk_str piece = { zeros, *left < (int64_t)sizeof zeros ? (size_t)*left : sizeof zeros };
		*left -= (int64_t)piece.n;
		if (!h->send(r, piece))
			return;
	}
	h->answer(r);
}
static void much(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r)
{
	int64_t n = 0;

	mk_parse_int(mk_strz(h->query(r)), 0, INT64_C(1) << 40, &n);
	*(int64_t *)h->own(r) = n;
	h->begin(r, n);
	more(i, h, r);
}
static const struct mk_http_stream muches = { sizeof muches, NULL, more, gone };

static const struct mk_http_route table[] = {
	{ .methods = MK_HTTP_POST, .name = "pieces", .path = "/pieces/echo", .fn = begin,
	  .stream = &echoes },
	{ .methods = MK_HTTP_PUT, .name = "pieces", .path = "/pieces/count", .body_max = 5000000,
	  .fn = no_begin, .stream = &counts },
	{ .methods = MK_HTTP_GET, .name = "pieces", .path = "/pieces/much", .fn = much,
	  .stream = &muches },
};
static const struct mk_http_routes routes = MK_HTTP_ROUTES(table);

static int start(struct mk_inst *i)
{
	return mk_service_offer(i, "http-routes", 1, &routes);
}

static const char *const needs[] = { "http", NULL };

MK_PLUGIN(pieces, "pieces", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0",
	.license = "BSD-2-Clause", .summary = "Bodies in pieces, for tests.", .needs = needs,
	.start = start)
