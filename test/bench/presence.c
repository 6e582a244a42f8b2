/*
 * presence.c - friends come and go, and all the others see it (RFC 6121 4, XEP-0115)
 *
 * Everybody is a contact of everybody who comes and goes: those are the first K sessions, the others stay.
 * The last one is the witness. When it has seen somebody go, he comes again, and the other way round. Each
 * presence that anybody gets counts. Servers know what the clients can do, since they ask when the clients
 * log in. Loop's thread.
 */
#include "bench.h"

#include <stdio.h>
#include <string.h>

#define NS_INFO "http://jabber.org/protocol/disco#info"
/* What a client can do, and its hash (XEP-0115 5). */
#define INFO "<identity category='client' type='pc'/><feature var='" NS_INFO "'/>"
#define VER "UILP9LTA6SmJFFUVN92ufbJ+4dc="

enum phase { LOGIN, REST, BEFRIEND, SETTLE, WARMUP, MEASURE };

struct visitor {
	bool is_away;
	bool is_due;                    /* the witness has seen the last turn */
	uint64_t turned;
};

struct presence {
	enum phase phase;
	uint32_t started;               /* logins                            */
	uint32_t asked;                 /* sessions that have subscribed     */
	struct visitor *visitors;       /* by slot                           */
	uint64_t phase_end;
	uint64_t begin;
	uint64_t end;
	uint64_t counted;               /* presences while measuring         */
	uint64_t turns;
	int64_t cpu_us;
	struct hist latency;            /* until the witness has seen it     */
};

static void presence_start(struct bench *b)
{
	struct presence *m = bench_zeroed(1, sizeof(*m));

	b->state = m;
	m->visitors = bench_zeroed(b->o.churn, sizeof(*m->visitors));
}

static void available_send(struct bench *b, struct conn *c)
{
	conn_puts(b, c, "<presence><c xmlns='http://jabber.org/protocol/caps' hash='sha-1' "
	          "node='urn:meerkat-bench' ver='" VER "'/></presence>");
}

/* ---- contacts ---- */

static void subscription_send(struct bench *b, struct conn *c, const char *type, const char *to, size_t len)
{
	char s[512];

	snprintf(s, sizeof(s), "<presence type='%s' to='%.*s'/>", type, (int)len, to);
	conn_puts(b, c, s);
}

/* Subscribes one session in a turn; true when all have. */
static bool befriend(struct bench *b, struct presence *m)
{
	struct conn *c = &b->conns[m->asked];

	for (uint32_t k = 0; k < b->o.churn && c->state == CONN_READY; k++) {
		const struct conn *to = &b->conns[k];

		if (to != c && to->state == CONN_READY)
			subscription_send(b, c, "subscribe", to->jid, strcspn(to->jid, "/"));
	}
	conn_flush(b, c);
	return ++m->asked == b->n_conns;
}

static bool is_of_type(const char *s, size_t len, const char *type)
{
	struct token_attr a;

	return token_attr_find(s, len, "type", &a) && a.value_len == strlen(type) &&
	       memcmp(a.value, type, a.value_len) == 0;
}

/* Who is asked asks back. */
static void take_subscription(struct bench *b, struct conn *c, const char *s, size_t len)
{
	struct token_attr from;

	if (!is_of_type(s, len, "subscribe") || !token_attr_find(s, len, "from", &from))
		return;
	subscription_send(b, c, "subscribed", from.value, from.value_len);
	if (c < b->conns + b->o.churn)
		subscription_send(b, c, "subscribe", from.value, from.value_len);
}

/* ---- coming and going ---- */

/* The visitors are other sessions than the witness: what it causes is sent in the next turn. */
static void turn_due(struct bench *b, struct presence *m)
{
	for (uint32_t k = 0; k < b->o.churn; k++) {
		struct visitor *v = &m->visitors[k];
		struct conn *c = &b->conns[k];

		if (!v->is_due || c->state != CONN_READY)
			continue;
		v->is_due = false;
		v->is_away = !v->is_away;
		v->turned = b->now = bench_clock();
		m->turns += m->phase == MEASURE;
		if (v->is_away)
			conn_puts(b, c, "<presence type='unavailable'/>");
		else
			available_send(b, c);
		conn_flush(b, c);
	}
}

static void take_presence(struct bench *b, const struct conn *c, const char *s, size_t len)
{
	struct presence *m = b->state;
	struct token_attr from;

	m->counted += m->phase == MEASURE;
	if (c != &b->conns[b->n_conns - 1] || !token_attr_find(s, len, "from", &from))
		return;
	for (uint32_t k = 0; k < b->o.churn; k++) {
		const char *jid = b->conns[k].jid;
		struct visitor *v = &m->visitors[k];

		if (!jid || strlen(jid) != from.value_len || memcmp(jid, from.value, from.value_len) != 0)
			continue;
		if (is_of_type(s, len, "unavailable") != v->is_away || v->is_due)
			return;
		v->is_due = true;
		if (m->phase == MEASURE)
			hist_add(&m->latency, b->now - v->turned);
		return;
	}
}

/* The server asks what a client can do. */
static void take_iq(struct bench *b, struct conn *c, const char *s, size_t len)
{
	struct token_attr from, id;
	char answer[1024];

	if (is_of_type(s, len, "error"))
		bench_error(b, BENCH_E_MESSAGE, c, s, len);
	if (!is_of_type(s, len, "get") || !token_attr_find(s, len, "id", &id) ||
	    !token_attr_find(s, len, "from", &from) || !memmem(s, len, NS_INFO, strlen(NS_INFO)))
		return;
	snprintf(answer, sizeof(answer), "<iq type='result' id='%.*s' to='%.*s'><query xmlns='" NS_INFO "'>"
	         INFO "</query></iq>", (int)id.value_len, id.value, (int)from.value_len, from.value);
	conn_puts(b, c, answer);
}

static void presence_stanza(struct bench *b, struct conn *c, const char *s, size_t len)
{
	struct presence *m = b->state;

	if (m->phase == SETTLE)                 /* until nothing has come for a while */
		m->phase_end = b->now + (uint64_t)(b->o.settle * 1e9);
	if (s[1] == 'i')
		take_iq(b, c, s, len);
	else if (s[1] == 'p' && m->phase >= WARMUP)
		take_presence(b, c, s, len);
	else if (s[1] == 'p')
		take_subscription(b, c, s, len);
}

/* ---- phases ---- */

static uint64_t start_logins(struct bench *b, struct presence *m)
{
	while (m->started < b->n_conns && b->n_login < b->o.concurrency) {
		conn_open(b, &b->conns[m->started], m->started);
		m->started++;
	}
	if (m->started < b->n_conns || b->n_login > 0)
		return NEVER;
	m->phase = REST;
	m->phase_end = b->now + (uint64_t)(b->o.settle * 1e9);
	return m->phase_end;
}

static void measure_end(struct bench *b, struct presence *m)
{
	m->end = b->now;
	m->cpu_us = bench_server_cpu(b) - m->cpu_us;
	b->is_done = true;
}

static void phase_next(struct bench *b, struct presence *m)
{
	m->phase++;
	m->phase_end = NEVER;
	if (m->phase == WARMUP) {
		m->phase_end = b->now + (uint64_t)(b->o.warmup * 1e9);
		for (uint32_t k = 0; k < b->o.churn; k++)
			m->visitors[k].is_due = true;
	} else if (m->phase == MEASURE) {
		m->begin = b->now;
		m->cpu_us = bench_server_cpu(b);
		if (!b->o.messages)
			m->phase_end = b->now + (uint64_t)(b->o.seconds * 1e9);
	}
}

static uint64_t presence_tick(struct bench *b)
{
	struct presence *m = b->state;

	if (m->phase == LOGIN)
		return start_logins(b, m);
	if (m->phase == BEFRIEND) {
		if (!befriend(b, m))
			return b->now;
		m->phase = SETTLE;
		m->phase_end = b->now + (uint64_t)(b->o.settle * 1e9);
	}
	if (m->phase == MEASURE && (b->now >= m->phase_end || b->n_live == 0 ||
	                            (b->o.messages && m->counted >= b->o.messages))) {
		measure_end(b, m);
		return b->now;
	}
	if (b->now >= m->phase_end)
		phase_next(b, m);
	if (m->phase >= WARMUP)
		turn_due(b, m);
	return m->phase == BEFRIEND ? b->now : m->phase_end;
}

static void presence_ready(struct bench *b, struct conn *c)
{
	available_send(b, c);
}

static void presence_closed(struct bench *, struct conn *, bool, bool)
{
}

static void presence_stop(struct bench *b)
{
	struct presence *m = b->state;

	if (m->phase == MEASURE && !m->end)
		measure_end(b, m);
}

static void presence_progress(struct bench *b, char *out, size_t cap)
{
	static const char *const name[] = {
		[LOGIN] = "logging in", [REST] = "settling", [BEFRIEND] = "becoming contacts",
		[SETTLE] = "settling", [WARMUP] = "warming up", [MEASURE] = "measuring",
	};
	struct presence *m = b->state;

	snprintf(out, cap, "%s: %u sessions, %llu presences", name[m->phase], b->n_live,
	         (unsigned long long)m->counted);
}

static void presence_report(struct bench *b, struct report *r)
{
	struct presence *m = b->state;
	double wall = (double)(m->end - m->begin) / 1e9;

	report_number(r, "contacts", "contacts of each who comes and goes", b->o.contacts, 0, "");
	if (m->end <= m->begin)
		return;
	report_number(r, "wall_s", "time measured", wall, 3, "s");
	report_number(r, "turns", "times that somebody came or went", (double)m->turns, 0, "");
	report_number(r, "presences", "presences delivered", (double)m->counted, 0, "");
	report_number(r, "presences_per_s", "presences per second", (double)m->counted / wall, 0, "/s");
	report_number(r, "latency_p50_us", "latency p50",
	              (double)hist_quantile(&m->latency, 0.5) / 1e3, 1, "us");
	report_number(r, "latency_p99_us", "latency p99",
	              (double)hist_quantile(&m->latency, 0.99) / 1e3, 1, "us");
	if (!b->o.n_server_pid || m->cpu_us <= 0 || m->counted == 0)
		return;
	report_number(r, "cpu_s", "server CPU", (double)m->cpu_us / 1e6, 3, "s");
	report_number(r, "cpu_share", "server CPU per second", (double)m->cpu_us / 1e6 / wall, 3, "");
	report_number(r, "presences_per_cpu_s", "presences per server CPU second",
	              (double)m->counted * 1e6 / (double)m->cpu_us, 0, "/s");
}

const struct mode presence_mode = {
	.name = "presence",
	.start = presence_start,
	.tick = presence_tick,
	.ready = presence_ready,
	.stanza = presence_stanza,
	.closed = presence_closed,
	.stop = presence_stop,
	.progress = presence_progress,
	.report = presence_report,
};
