/*
 * s2s/record.c - the connection history of remote domains, for operators
 *
 * There is a record for each domain that has streams, queued stanzas or dialback verifications, and
 * for the most recently unused ones. One lock protects them all. It is taken on changes of state,
 * not for each stanza.
 */
#include "s2s.h"

#include <pthread.h>
#include <search.h>
#include <stdarg.h>
#include <stdio.h>
#include <meerkat/utf8.h>

#define TRAIL_MAX 2048
#define QUOTE_MAX 400                  /* bytes of another server's text    */

struct record {
	struct kept kept;
	char *domain;
	char *trail[SIDES];            /* sentences, a line each; NULL = none   */
	int64_t since_ms[SIDES];
	enum record_state state;
	_Atomic bool was_reached;
	int in;
	_Atomic int waits;
	int refs;
};

static void record_free(void *data)
{
	struct record *r = data;

	mk_free(r->domain);
	for (int side = 0; side < SIDES; side++)
		mk_free(r->trail[side]);
	mk_free(r);
}

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct shelf records = { .max = 1000, .free = record_free };

static struct record *find(const char *domain)
{
	return (struct record *)shelf_find(&records, domain);
}

struct record *record_get(const char *domain)
{
	struct record *r;

	pthread_mutex_lock(&lock);
	r = find(domain);
	if (r == NULL) {
		r = mk_alloc(sizeof *r);
		r->kept.name = r->domain = mk_strdup(domain);
		shelf_add(&records, &r->kept);
	} else if (r->refs == 0) {
		shelf_take(&records, &r->kept);
	}
	r->refs++;
	pthread_mutex_unlock(&lock);
	return r;
}

void record_put(struct record **rp)
{
	struct record *r = *rp;

	*rp = NULL;
	pthread_mutex_lock(&lock);
	if (--r->refs == 0)
		shelf_leave(&records, &r->kept);
	pthread_mutex_unlock(&lock);
}

void record_begin(struct record *r, enum record_side side)
{
	pthread_mutex_lock(&lock);
	mk_free(r->trail[side]);
	r->trail[side] = NULL;
	r->since_ms[side] = mk_wall_ms();
	pthread_mutex_unlock(&lock);
}

void record_say(struct record *r, enum record_side side, const char *fmt, ...)
{
	char line[512];
	size_t had, n;
	va_list ap;

	va_start(ap, fmt);
	/* The analyzer takes no notice of va_start. NOLINTNEXTLINE(clang-analyzer-valist*) */
	vsnprintf(line, sizeof line, fmt, ap);
	va_end(ap);
	n = strlen(line);
	pthread_mutex_lock(&lock);
	had = r->trail[side] != NULL ? strlen(r->trail[side]) : 0;
	if (had == 0)
		r->since_ms[side] = mk_wall_ms();
	/* The last lines explain a failure, so the first ones make room. */
	while (r->trail[side] != NULL && had + n >= TRAIL_MAX) {
		size_t first = strcspn(r->trail[side], "\n") + 1;
		had -= first;
		memmove(r->trail[side], r->trail[side] + first, had + 1);
	}
	r->trail[side] = mk_realloc(r->trail[side], had + n + 2);
	memcpy(r->trail[side] + had, line, n);
	memcpy(r->trail[side] + had + n, "\n", 2);
	pthread_mutex_unlock(&lock);
}

void record_quote(struct record *r, enum record_side side, struct mk_str text)
{
	char line[QUOTE_MAX + 1];
	size_t n = mk_utf8_cut(text, QUOTE_MAX).n;

	if (n == 0)
		return;
	for (size_t k = 0; k < n; k++)
		line[k] = (char)((unsigned char)text.p[k] < ' ' || text.p[k] == 0x7f ? ' ' : text.p[k]);
	line[n] = '\0';
	record_say(r, side, PEER_SAYS "\"%s%s\"", line, n < text.n ? "..." : "");
}

void record_set(struct record *r, enum record_state state)
{
	pthread_mutex_lock(&lock);
	r->state = state;
	if (state == STATE_OPEN)
		r->was_reached = true;
	pthread_mutex_unlock(&lock);
}

bool record_was_reached(const struct record *r) { return r->was_reached; }

void record_in(struct record *r, int more)
{
	pthread_mutex_lock(&lock);
	r->in += more;
	pthread_mutex_unlock(&lock);
}

void record_waits(struct record *r, int more) { r->waits += more; }

struct each { told_fn *fn; void *arg; int n; };

static void tell(const struct record *r, struct each *x)
{
	struct told t = { .domain = r->domain, .state = r->state, .in = r->in, .waits = r->waits };

	for (int side = 0; side < SIDES; side++) {
		t.trail[side] = r->trail[side];
		t.since_ms[side] = r->since_ms[side];
	}
	x->fn(&t, x->arg);
	x->n++;
}

static void visit(const void *node, VISIT which, void *arg)
{
	if (which == postorder || which == leaf)
		tell(*(struct record *const *)node, arg);
}

int records_each(const char *domain, told_fn *fn, void *arg)
{
	struct each x = { fn, arg, 0 };
	const struct record *r;

	pthread_mutex_lock(&lock);
	if (domain == NULL)
		twalk_r(records.tree, visit, &x);
	else if ((r = find(domain)) != NULL)
		tell(r, &x);
	pthread_mutex_unlock(&lock);
	return x.n;
}

void records_free(void)
{
	pthread_mutex_lock(&lock);
	shelf_clear(&records);
	pthread_mutex_unlock(&lock);
}
