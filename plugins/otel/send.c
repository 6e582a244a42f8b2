/*
 * send.c - spans on their way to the collector
 *
 * Each worker gathers its own for a second, and then sends them. While the collector is
 * unavailable, the HTTP client retries the request, and what comes meanwhile is gathered, as far as
 * there is room.
 */
#include "otel.h"

#include <stdlib.h>

#include <meerkat/svc/http-client.h>

#define GATHER_MS  1000
#define SPANS_MAX  2048                /* of a worker, in a request             */
#define RETRIES    5                   /* after up to 1, 2, 4, 8, 16 s          */
#define ANSWER_MAX (64 * 1024)

struct batch {
	struct mk_json *spans;         /* NULL once body is made                */
	int64_t n;
	struct mk_arena *arena;        /* of body                               */
	struct mk_str body;
};
struct outbox {
	struct mk_json *spans;         /* gathered; NULL: none                  */
	int64_t n;
	bool is_due;                   /* a timer or a batch is pending         */
};

uint32_t outbox_at;

static void outbox_fini(void *data)
{
	struct outbox *o = data;

	mk_json_free(&o->spans);
}

const struct mk_slot outbox_slot = { .size = sizeof(struct mk_slot),
	.scope = MK_SLOT_WORKER | MK_SLOT_REBUILT, .bytes = sizeof(struct outbox), .fini = outbox_fini };

/* The number of spans that the collector has rejected in a partial success. */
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

static void go_on(struct mk_inst *i, void *data);

static void posted(struct mk_inst *i, const struct mk_http_client_response *res, void *data)
{
	const struct settings *c = mk_inst_conf(i);
	struct outbox *o = mk_worker_slot(outbox_at);
	struct batch *b = data;
	bool is_taken = res->error == 0 && res->status >= 200 && res->status < 300;
	int64_t lost = is_taken ? rejected(res->body) : b->n;

	if (lost > b->n || lost < 0)
		lost = b->n;
	/* Don't log the URL's query, which may contain a secret. */
	if (lost != 0)
		mk_log(i, MK_WARN, "the collector does not take traces", "url=%.*s status=%d why=%s",
			(int)strcspn(c->url, "?"), c->url, res->status, res->reason);
	mk_metric_add(i, SENT, b->n - lost);
	mk_metric_add(i, LOST, lost);
	mk_free(b);
	o->is_due = o->n > 0;
	if (o->is_due)
		mk_timer_start(i, GATHER_MS, go_on, NULL);
}

/* In a job, because it takes a while. */
static void serialise(struct mk_inst *i, struct mk_store *, void *data)
{
	const struct settings *c = mk_inst_conf(i);
	struct batch *b = data;

	b->body = spans_request(b->arena, b->spans, c->service);
	b->spans = NULL;
}

static void post(struct mk_inst *i, void *data)
{
	const struct settings *c = mk_inst_conf(i);
	const char *const headers[] = { c->header, NULL };
	struct batch *b = data;
	struct mk_arena *a = b->arena;
	const struct mk_http_client_request q = { .size = sizeof q, .url = c->url, .headers = headers,
		.flags = MK_HTTP_CLIENT_ALLOW_PRIVATE | MK_HTTP_CLIENT_NO_BREAKER,
		.content_type = "application/json", .body = b->body, .max_response_bytes = ANSWER_MAX,
		.timeout_ms = MK_HTTP_CLIENT_NO_TIMEOUT, .attempt_timeout_ms = c->timeout,
		.retries = RETRIES, .retry_delay_ms = GATHER_MS, .ca_file = c->trusted };

	/* The job is skipped if the plugin stops. The request is then not sent either. */
	mk_json_free(&b->spans);
	mk_http_client_send(i, &q, posted, b);
	mk_arena_free(&a);
}

static void go_on(struct mk_inst *i, void *)
{
	struct outbox *o = mk_worker_slot(outbox_at);
	struct batch *b = mk_alloc(sizeof *b);

	*b = (struct batch){ .spans = o->spans, .n = o->n, .arena = mk_arena_new() };
	o->spans = NULL;
	o->n = 0;
	mk_job(i, serialise, post, b);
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
