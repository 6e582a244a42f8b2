/*
 * http-api/spool.c - answers that are too large for memory are sent in pieces
 *
 * The core has written their rows to a temporary file (meerkat/command.h). A job reads one piece, the
 * worker sends it, and the next one is read when the connection has taken it.
 */
#include "http-api.h"

struct sending {
	const struct mk_http_stream *callbacks;        /* first, as in an event stream */
	struct call c;
	struct mk_cmd_spool *spool;
	struct mk_str tail;
	char *piece;
	int n;                         /* bytes in piece, or -MK_E...           */
	bool is_reading, is_lost;
};

static void read_job(struct mk_inst *, struct mk_store *, void *data)
{
	struct sending *s = data;

	s->n = mk_cmd_spool_read(s->spool, s->piece, API_PIECE);
}

static void free_job(struct mk_inst *, struct mk_store *, void *data)
{
	mk_cmd_spool_free(&((struct sending *)data)->spool);
}

/* If less was sent than announced, the http plugin closes the connection. */
static void freed(struct mk_inst *, void *data)
{
	struct sending *s = data;

	mk_cmd_spool_free(&s->spool);
	s->c.http->answer(s->c.r);
}

static void finish(struct mk_inst *i, struct sending *s)
{
	*s->c.http->own(s->c.r) = NULL;
	mk_job(i, free_job, freed, s);
}

static void read_next(struct mk_inst *i, struct sending *s);

static void send_piece(struct mk_inst *i, void *data)
{
	struct sending *s = data;
	bool is_taken = false;

	if (s->n >= 0 && !s->is_lost)
		is_taken = s->c.http->send(s->c.r,
			s->n > 0 ? (struct mk_str){ s->piece, (size_t)s->n } : s->tail);
	s->is_reading = false;
	if (s->n <= 0 || s->is_lost)
		finish(i, s);
	else if (is_taken)
		read_next(i, s);
}

static void read_next(struct mk_inst *i, struct sending *s)
{
	s->is_reading = true;
	/* The job does not run if the plugin stops. */
	s->n = -MK_ECLOSED;
	mk_job(i, read_job, send_piece, s);
}

static void on_sent(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r)
{
	struct sending *s = *h->own(r);

	if (!s->is_reading)
		read_next(i, s);
}

static void on_lost(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r)
{
	struct sending *s = *h->own(r);

	s->is_lost = true;
	if (!s->is_reading)
		finish(i, s);
}

static const struct mk_http_stream spooled = { sizeof spooled, NULL, on_sent, on_lost };

/* The request may be another plugin's by now (meerkat/svc/event-stream.h). */
static const struct mk_http_stream *callbacks_of(const struct mk_http *h, struct mk_http_req *r)
{
	return *h->own(r) != NULL ? *(const struct mk_http_stream **)*h->own(r) : NULL;
}

static void pass_sent(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r)
{
	if (callbacks_of(h, r) != NULL)
		callbacks_of(h, r)->sent(i, h, r);
}

static void pass_lost(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r)
{
	if (callbacks_of(h, r) != NULL)
		callbacks_of(h, r)->lost(i, h, r);
}

const struct mk_http_stream api_stream = { sizeof api_stream, NULL, pass_sent, pass_lost };

void api_answer_rows(struct mk_inst *i, const struct call *c, struct mk_str head,
	const struct mk_cmd_told *told, struct mk_str tail)
{
	const struct mk_http *h = c->http;
	struct sending *s;

	if (*told->spool == NULL) {
		h->write(c->r, head);
		h->write(c->r, told->rows);
		api_answer(c, 200, API_JSON, tail);
		return;
	}
	s = mk_arena_alloc(c->arena, sizeof *s);
	*s = (struct sending){ &spooled, .c = *c, .spool = *told->spool, .tail = tail,
		.piece = mk_arena_alloc(c->arena, API_PIECE), .is_lost = h->link(c->r) == NULL };
	*told->spool = NULL;
	*h->own(c->r) = s;
	h->set(c->r, "Content-Type", API_JSON);
	h->set(c->r, "Cache-Control", "no-store");
	s->is_reading = true;
	h->begin(c->r, (int64_t)(head.n + mk_cmd_spool_left(s->spool) + tail.n));
	h->send(c->r, head);
	read_next(i, s);
}
