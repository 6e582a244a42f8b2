/*
 * send.c - spans on their way to the collector
 *
 * Each worker gathers its own for a second, and a job sends them. While the collector is away, the same
 * request is tried again, and what comes meanwhile is gathered, as far as there is room.
 */
#include "otel.h"

#include <stdlib.h>

#include "../lib/http-client/web.h"

#define GATHER_MS  1000
#define SPANS_MAX  2048                /* of a worker, in a request             */
#define TRIES      6                   /* after 1, 2, 4, 8, 16 s                */
#define ANSWER_MAX (64 * 1024)

enum result { TAKEN, AGAIN, REFUSED };
struct parcel {
	struct mk_json *spans;         /* NULL: body is made                    */
	char *body;
	size_t body_n;
	int64_t n, lost;
	unsigned tries;
	enum result result;
};
struct outbox {
	struct mk_json *spans;         /* gathered; NULL: none                  */
	int64_t n;
	struct parcel *parcel;         /* waits to be tried again               */
	bool is_due;                   /* a timer, or a job, goes on            */
};

uint32_t outbox_at;

static void parcel_free(struct parcel *p)
{
	if (p == NULL)
		return;
	mk_json_free(&p->spans);
	mk_free(p->body);
	mk_free(p);
}

static void outbox_fini(void *data)
{
	struct outbox *o = data;

	mk_json_free(&o->spans);
	parcel_free(o->parcel);
}

const struct mk_slot outbox_slot = { .size = sizeof(struct mk_slot),
	.scope = MK_SLOT_WORKER | MK_SLOT_REBUILT, .bytes = sizeof(struct outbox), .fini = outbox_fini };

/* ---- in a job -------------------------------------------------------------------------- */

/* It may have taken only some of them. */
static int64_t rejected(struct mk_str answer)
{
	struct mk_json *o = NULL;
	const struct mk_json *n;
	int64_t lost;

	if (answer.n == 0 || mk_json_read(answer, NULL, &o) < 0)
		return 0;
	n = mk_json_get(mk_json_get(o, "partialSuccess"), "rejectedSpans");
	lost = mk_json_type_of(n) == MK_JSON_TEXT ? strtoll(mk_json_text(n, "0"), NULL, 10)
		: mk_json_int(n, 0);
	mk_json_free(&o);
	return lost;
}

/* OTLP 1.x, "OTLP/HTTP Response": these say that it may go well later. */
static bool may_go_well(long status)
{
	return status == 0 || status == 429 || (status >= 502 && status <= 504);
}

static void post(struct mk_inst *i, struct mk_store *st, void *data)
{
	const struct settings *c = mk_inst_conf(i);
	const struct web_conf how = { .ca_file = c->trusted, .timeout = c->timeout };
	const char *const headers[] = { c->header, NULL };
	struct mk_arena *a = mk_store_arena(st);
	struct parcel *p = data;
	struct web_call call = { .url = c->url, .type = "application/json", .answer_max = ANSWER_MAX,
		.headers = headers };
	struct mk_str text;

	if (p->spans != NULL) {
		text = spans_request(a, p->spans, c->service);
		p->spans = NULL;
		p->body = mk_strndup(text.p, text.n);
		p->body_n = text.n;
	}
	call.body = (struct mk_str){ p->body, p->body_n };
	if (web_ask(mk_inst_data(i), &how, a, &call) < 0)
		call.status = 0;
	p->tries++;
	p->result = call.status >= 200 && call.status < 300 ? TAKEN
		: may_go_well(call.status) ? AGAIN : REFUSED;
	p->lost = p->result == TAKEN ? rejected(call.answer) : p->n;
	if (p->lost > p->n || p->lost < 0)
		p->lost = p->n;
	/* A query may have a key in it. */
	if (p->lost != 0 && (p->result != AGAIN || p->tries == 1))
		mk_log(i, MK_WARN, "the collector does not take traces", "url=%.*s status=%ld why=%s",
			(int)strcspn(c->url, "?"), c->url, call.status, call.why != NULL ? call.why : "");
}

/* ---- on the worker ----------------------------------------------------------------------- */

static void go_on(struct mk_inst *i, void *data);

static void posted(struct mk_inst *i, void *data)
{
	struct outbox *o = mk_worker_slot(outbox_at);
	struct parcel *p = data;

	o->is_due = false;
	if (p->result == AGAIN && p->tries < TRIES) {
		o->parcel = p;
		o->is_due = true;
		mk_timer_start(i, GATHER_MS << (p->tries - 1), go_on, NULL);
		return;
	}
	mk_metric_add(i, SENT, p->n - p->lost);
	mk_metric_add(i, LOST, p->lost);
	parcel_free(p);
	if (o->n > 0) {
		o->is_due = true;
		mk_timer_start(i, GATHER_MS, go_on, NULL);
	}
}

static void go_on(struct mk_inst *i, void *data)
{
	struct outbox *o = mk_worker_slot(outbox_at);
	struct parcel *p = o->parcel;

	(void)data;
	o->parcel = NULL;
	if (p == NULL) {
		p = mk_alloc(sizeof *p);
		p->spans = o->spans;
		p->n = o->n;
		o->spans = NULL;
		o->n = 0;
	}
	mk_job(i, post, posted, p);
}

void outbox_add(struct mk_inst *i, struct mk_json *span)
{
	struct outbox *o = mk_worker_slot(outbox_at);

	if (o->n == SPANS_MAX) {
		mk_json_free(&span);
		mk_metric_add(i, LOST, 1);
		return;
	}
	if (o->spans == NULL)
		o->spans = mk_json_array();
	mk_json_put(o->spans, NULL, span);
	o->n++;
	if (!o->is_due) {
		o->is_due = true;
		mk_timer_start(i, GATHER_MS, go_on, NULL);
	}
}
