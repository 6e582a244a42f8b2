/*
 * posh/posh.c - asks the web server of a domain for its certificates (RFC 7711)
 *
 * Offers "svc:posh/1". The plugin `names` resolves each host, the HTTP client asks it. What was
 * found is remembered as long as its owner allows.
 */
#include "posh.h"

#include <meerkat/check.h>
#include <meerkat/cache.h>
#include <meerkat/svc/http-client.h>

#define REDIRECTS_MAX 5                /* RFC 7711 10: at most 10            */
#define ADDRESSES_MAX 8
#define CACHE "answers"
#define REMEMBERED_S 86400             /* at most                           */
#define FAILURE_S 60

struct settings { const char *trusted; int64_t timeout; };

/* ---- what is known --------------------------------------------------------------------- */

struct known {
	struct mk_arena *arena;
	struct mk_posh_answer answer;
};

static void known_free(void *data)
{
	struct mk_arena *arena = ((struct known *)data)->arena;

	mk_arena_free(&arena);
}

/* A copy in an arena of its own. */
static struct known *copy(const struct mk_posh_answer *from)
{
	struct mk_arena *a = mk_arena_new();
	struct known *k = mk_arena_alloc(a, sizeof *k);
	struct mk_names_tlsa *list = mk_arena_alloc(a, (from->n + 1) * sizeof *list);

	k->arena = a;
	k->answer = (struct mk_posh_answer){ mk_arena_strdup(a, from->why), from->n, list };
	for (uint32_t i = 0; i < from->n; i++) {
		list[i] = from->certificate[i];
		list[i].data.p = mk_arena_strndup(a, list[i].data.p, list[i].data.n);
	}
	return k;
}

static void *known_copy(void *k) { return copy(&((const struct known *)k)->answer); }

static void remember(struct mk_inst *i, const char *url, const struct mk_posh_answer *answer, int64_t seconds)
{
	struct known *k = copy(answer);
	struct mk_str key = mk_strz(url);

	/* Nothing invalidates an answer, so the ticket need not be from before the request. */
	if (!mk_cache_put_for(i, CACHE, key, k, mk_arena_bytes(k->arena), mk_cache_ticket(i, CACHE, key),
	                      1000 * (seconds < REMEMBERED_S ? seconds : REMEMBERED_S)))
		known_free(k);
}

/* ---- asking --------------------------------------------------------------------------- */

struct search {
	struct mk_inst *inst;
	struct mk_arena *arena;
	struct mk_wait *wait;          /* who asked                             */
	const char *key;
	const char *url;               /* that is asked now                     */
	unsigned redirects;
	bool is_referred;              /* by a document                         */
	int64_t expires;
};

static void finish(struct search *s, const struct mk_posh_answer *answer, int64_t seconds)
{
	struct mk_arena *arena = s->arena;

	remember(s->inst, s->key, answer, seconds);
	mk_wait_end(&s->wait, copy(answer));
	mk_arena_free(&arena);
}

static void fail(struct search *s, const char *why)
{
	const struct mk_posh_answer answer = { .why = mk_arena_printf(s->arena, "%s: %s.", s->url,
		why) };

	finish(s, &answer, FAILURE_S);
}

static void ask(struct mk_inst *i, struct search *s, const char *url);

static void read_document(struct mk_inst *i, struct search *s, struct mk_str text)
{
	struct document d;
	const char *wrong = document_read(s->arena, text, &d);

	if (wrong != NULL) {
		fail(s, mk_arena_printf(s->arena, "the document %s", wrong));
		return;
	}
	/* The shorter time counts (RFC 7711 6). */
	if (!s->is_referred || d.expires < s->expires)
		s->expires = d.expires;
	if (d.url == NULL) {
		const struct mk_posh_answer answer = { mk_arena_printf(s->arena,
			"%s names certificates.", s->url), d.n, d.certificate };
		finish(s, &answer, s->expires);
	} else if (s->is_referred) {
		fail(s, "the document leads on to another one");
	} else {
		s->is_referred = true;
		ask(i, s, d.url);
	}
}

static void on_response(struct mk_inst *i, const struct mk_http_client_response *res, void *data)
{
	struct search *s = data;

	if (res->error < 0)
		fail(s, res->reason);
	else if (res->location != NULL && ++s->redirects > REDIRECTS_MAX)
		fail(s, "there are too many redirects");
	else if (res->location != NULL)
		ask(i, s, res->location);
	else if (res->status != 200)
		fail(s, mk_arena_printf(s->arena, "the answer is %d", res->status));
	else
		read_document(i, s, res->body);
}

static void host_told(struct mk_inst *i, const struct mk_names_answer *a, void *data)
{
	const struct settings *c = mk_inst_conf(i);
	struct search *s = data;
	const char *list = "";

	if (a->status != MK_NAMES_FOUND) {
		fail(s, "its host has no address");
		return;
	}
	for (uint32_t k = 0; k < a->n && k < ADDRESSES_MAX; k++) {
		const char *address = a->place[k]->address;
		bool is_six = strchr(address, ':') != NULL;
		list = mk_arena_printf(s->arena, "%s%s%s%s%s", list, k != 0 ? "," : "", is_six ? "[" : "",
			address, is_six ? "]" : "");
	}
	/* Federation also works inside a private network. Failures are remembered here, so no circuit
	 * breaker is needed. */
	const struct mk_http_client_request q = { .size = sizeof q, .url = s->url, .addresses = list,
		.flags = MK_HTTP_CLIENT_ALLOW_PRIVATE | MK_HTTP_CLIENT_NO_BREAKER, .share = s->key,
		.max_response_bytes = DOCUMENT_MAX, .timeout_ms = c->timeout, .ca_file = c->trusted };
	mk_http_client_send(i, &q, on_response, s);
}

static void ask(struct mk_inst *i, struct search *s, const char *url)
{
	struct mk_inst *names;
	const struct mk_names_svc *svc = mk_service_get(i, "names", 1, &names);
	struct mk_url u;

	s->url = mk_arena_strdup(s->arena, url);
	if (mk_url_parse(s->url, &u) < 0 || !u.is_https)
		fail(s, "this is no HTTPS URL");
	else if (svc == NULL)
		fail(s, "the plugin names does not run");
	else
		svc->find(names, i, u.host, "https", host_told, s);
}

/* ---- the service ------------------------------------------------------------------------ */

struct caller {
	void (*done)(struct mk_inst *asker, const struct mk_posh_answer *a, void *data);
	void *data;
};

static void told(struct mk_inst *asker, void *answer, void *data)
{
	static const struct mk_posh_answer stopped = { .why = "Who asked stops." };
	const struct known *k = answer;
	struct caller c = *(struct caller *)data;

	mk_free(data);
	c.done(asker, k != NULL ? &k->answer : &stopped, c.data);
}

static void find(struct mk_inst *i, struct mk_inst *asker, struct mk_str domain, const char *service,
	void (*done)(struct mk_inst *asker, const struct mk_posh_answer *a, void *data), void *data)
{
	static const struct mk_posh_answer no_name = { .why = "No web server can have such a name." };
	struct caller *c = mk_alloc(sizeof *c);
	struct mk_wait *w = mk_wait_begin(asker, told, c, known_free);
	struct mk_arena *a;
	void *k;
	struct search *s;
	char ascii[254];
	const char *url;

	*c = (struct caller){ done, data };
	if (mk_domain_ascii(domain, ascii) <= 0) {
		mk_wait_end(&w, copy(&no_name));
		return;
	}
	a = mk_arena_new();
	url = mk_arena_printf(a, "https://%s/.well-known/posh/%s.json", ascii, service);
	if (mk_cache_get(i, CACHE, mk_strz(url), &k)) {
		mk_wait_end(&w, k);
		mk_arena_free(&a);
		return;
	}
	mk_metric_add(i, 0, 1);
	s = mk_arena_alloc(a, sizeof *s);
	s->arena = a;
	s->wait = w;
	s->inst = i;
	s->key = url;
	ask(i, s, url);
}

/* ---- life ------------------------------------------------------------------------------ */

static const struct mk_conf_item items[] = {
	MK_CONF_FIELD(struct settings, trusted, const char *, MK_CONF_FILE, 0, NULL, "shared",
		"File with the certificates of those who may sign web servers' (PEM). Not set: those that "
		"the system trusts."),
	MK_CONF_MS(struct settings, timeout, "5s", "100ms..1m", "Time for each request."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct settings, items);

static int start(struct mk_inst *i)
{
	static const struct mk_posh_svc svc = { .size = sizeof svc, .find = find };
	static const struct mk_cache_spec cache = { .size = sizeof cache, .name = CACHE,
		.flags = MK_CACHE_SHARED, .max_bytes = 16 << 20, .max_entries = 10000,
		.free = known_free, .copy = known_copy };
	int r = mk_cache_add(i, &cache);

	return r < 0 ? r : mk_service_offer(i, "posh", 1, &svc);
}

static const struct mk_metric requests = { sizeof requests, MK_COUNTER, "searches_total",
	"Domains whose web servers were asked." };
static const struct mk_metric *const metrics[] = { &requests, NULL };
static const char *const needs[] = { "svc:names/1", MK_HTTP_CLIENT, NULL };
static const char *const gives[] = { "svc:posh/1", NULL };

static void requirements(struct mk_requirements *r, const void *)
{
	mk_require_plugin(r, "s2s", "no certificate is ever looked up");
}

static const struct mk_checks checks = { .size = sizeof checks, .requirements = requirements };

MK_PLUGIN(posh, "posh", .flags = MK_PLUGIN_GLOBAL, .version = "1.0",
	.summary = "Asks the web servers of other domains for their certificates.",
	.license = "BSD-2-Clause", .needs = needs, .gives = gives, .conf = &schema, .metrics = metrics,
	.start = start,
	.checks = &checks)
