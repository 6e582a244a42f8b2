/*
 * pep.c - users tell all their contacts what they hear (XEP-0163, XEP-0118)
 *
 * Session k is of group k / (N + 1): the first of a group publishes, the N others are its contacts, and
 * all want to hear of it. Contacts subscribe to the publisher's presence first. Then each publisher
 * publishes one item, and who gets it is its audience.
 *
 * Closed loop: a publisher has W items under way, and publishes another one whenever its whole audience has
 * had one. An item has in its id a mark of this run, the time of its sending and its group. Loop's thread.
 */
#include "bench.h"
#include "stamp.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define DRAIN_NS (5 * NS_PER_S)
#define MARK_LEN 9                      /* 'm' and eight digits              */
#define WHO_LEN 8
#define ID_LEN (MARK_LEN + STAMP_LEN + WHO_LEN)

#define NS_INFO "http://jabber.org/protocol/disco#info"
#define NODE "http://jabber.org/protocol/tune"
/* What a client can do, and its hash (XEP-0115 5). */
#define INFO "<identity category='client' type='pc'/><feature var='" NODE "+notify'/>"
#define VER "3pKpoiE4LWxMW6d4/GYSlYS+Wd8="

enum phase { LOGIN, REST, BEFRIEND, AUDIENCE, WARMUP, MEASURE, DRAIN };

struct pep {
	enum phase phase;
	uint32_t started;               /* logins                            */
	uint32_t asked;                 /* contacts that have subscribed     */
	uint32_t groups;
	uint32_t *audience;             /* by group: who gets an item        */
	uint32_t *heard;                /* of the items under way            */
	uint64_t phase_end;
	uint64_t begin;
	uint64_t end;
	uint64_t published;             /* in all phases                     */
	uint64_t expected;              /* notifications, of what was published */
	uint64_t notified;
	uint64_t counted;               /* of them while measuring           */
	uint64_t items;                 /* published while measuring         */
	int64_t cpu_us;
	struct hist latency;
	char mark[MARK_LEN + 1];
};

static void pep_start(struct bench *b)
{
	struct pep *m = bench_zeroed(1, sizeof(*m));

	b->state = m;
	m->groups = b->o.publishers;
	m->audience = bench_zeroed(m->groups, sizeof(*m->audience));
	m->heard = bench_zeroed(m->groups, sizeof(*m->heard));
	snprintf(m->mark, sizeof(m->mark), "m%08x",
	         (unsigned int)(b->now ^ (uint64_t)getpid() << 20));
}

static uint32_t group_of(const struct bench *b, const struct conn *c)
{
	return (uint32_t)(c - b->conns) / (b->o.contacts + 1);
}

static struct conn *publisher(struct bench *b, uint32_t group)
{
	return &b->conns[(size_t)group * (b->o.contacts + 1)];
}

/* ---- items ---- */

static void item_build(struct bench *b, struct conn *c)
{
	struct pep *m = b->state;
	size_t cap = b->o.bytes + 512;
	int n, body;

	c->message = bench_grow(c->message, cap);
	n = snprintf(c->message, cap, "<iq type='set' id='p'><pubsub xmlns='http://jabber.org/protocol/"
	             "pubsub'><publish node='" NODE "'><item id='%s", m->mark);
	c->stamp_at = (uint32_t)n;
	body = snprintf(c->message + n, cap - (size_t)n, "%0*d%08x'><tune xmlns='" NODE "'><title>",
	                STAMP_LEN, 0, group_of(b, c)) + n;
	for (uint32_t i = 0; i < b->o.bytes; i++)
		c->message[(uint32_t)body + i] = (char)('a' + i % 26);
	n = body + (int)b->o.bytes;
	c->message_len = (uint32_t)(n + snprintf(c->message + n, cap - (size_t)n,
	                                         "</title></tune></item></publish></pubsub></iq>"));
}

static void item_send(struct bench *b, struct conn *c)
{
	struct pep *m = b->state;

	stamp_write(c->message + c->stamp_at, STAMP_LEN, b->now);
	conn_put(b, c, c->message, c->message_len);
	m->published++;
	m->expected += m->audience[group_of(b, c)];
	if (m->phase == MEASURE)
		m->items++;
}

/* The others of the group are other sessions: what they cause is sent in the next turn. */
static void publish_due(struct bench *b, struct pep *m)
{
	for (uint32_t g = 0; g < m->groups; g++) {
		struct conn *c = publisher(b, g);

		if (m->audience[g] == 0 || m->heard[g] < m->audience[g] || c->state != CONN_READY)
			continue;
		b->now = bench_clock();
		for (; m->heard[g] >= m->audience[g]; m->heard[g] -= m->audience[g])
			item_send(b, c);
		conn_flush(b, c);
	}
}

static void take_event(struct bench *b, struct conn *c, const char *s, size_t len)
{
	struct pep *m = b->state;
	const char *id = memmem(s, len, m->mark, MARK_LEN);
	uint64_t sent, group;

	if (!id || (size_t)(s + len - id) < ID_LEN || !stamp_read(id + MARK_LEN, STAMP_LEN, &sent) ||
	    !stamp_read(id + MARK_LEN + STAMP_LEN, WHO_LEN, &group) || group != group_of(b, c))
		return;                         /* the last item of another run      */
	if (m->phase == AUDIENCE) {
		m->audience[group]++;
		return;
	}
	m->notified++;
	m->heard[group]++;
	if (m->phase == MEASURE) {
		m->counted++;
		hist_add(&m->latency, b->now - sent);
	}
}

/* ---- contacts ---- */

static void take_presence(struct bench *b, struct conn *c, const char *s, size_t len)
{
	struct token_attr type, from;
	char answer[512];

	if (!token_attr_find(s, len, "type", &type) || !token_attr_find(s, len, "from", &from) ||
	    type.value_len != 9 || memcmp(type.value, "subscribe", 9) != 0)
		return;
	snprintf(answer, sizeof(answer), "<presence type='subscribed' to='%.*s'/>", (int)from.value_len,
	         from.value);
	conn_puts(b, c, answer);
}

/* The server asks what a client can do. */
static void take_iq(struct bench *b, struct conn *c, const char *s, size_t len)
{
	struct token_attr type, from, id;
	char answer[1024];

	if (!token_attr_find(s, len, "type", &type) || !token_attr_find(s, len, "id", &id))
		return;
	if (type.value_len == 5 && memcmp(type.value, "error", 5) == 0)
		bench_error(b, BENCH_E_MESSAGE, c, s, len);
	if (type.value_len != 3 || memcmp(type.value, "get", 3) != 0 ||
	    !token_attr_find(s, len, "from", &from) || !memmem(s, len, NS_INFO, strlen(NS_INFO)))
		return;
	snprintf(answer, sizeof(answer), "<iq type='result' id='%.*s' to='%.*s'><query xmlns='" NS_INFO "'>"
	         INFO "</query></iq>", (int)id.value_len, id.value, (int)from.value_len, from.value);
	conn_puts(b, c, answer);
}

static void pep_stanza(struct bench *b, struct conn *c, const char *s, size_t len)
{
	struct pep *m = b->state;

	/* These phases end when nothing has come for a while: a slow server takes longer. */
	if ((m->phase == BEFRIEND && m->phase_end != NEVER) || m->phase == AUDIENCE)
		m->phase_end = b->now + (uint64_t)(b->o.settle * 1e9);
	if (s[1] == 'm')
		take_event(b, c, s, len);
	else if (s[1] == 'p')
		take_presence(b, c, s, len);
	else
		take_iq(b, c, s, len);
}

static void pep_ready(struct bench *b, struct conn *c)
{
	conn_puts(b, c, "<presence><c xmlns='http://jabber.org/protocol/caps' hash='sha-1' "
	          "node='urn:meerkat-bench' ver='" VER "'/></presence>");
}

/* Subscribes as many as may be under way in a turn; true when all have. */
static bool befriend(struct bench *b, struct pep *m)
{
	for (uint32_t k = 0; k < b->o.concurrency && m->asked < b->n_conns; k++, m->asked++) {
		struct conn *c = &b->conns[m->asked], *to = publisher(b, group_of(b, c));
		char s[512];

		if (c == to || c->state != CONN_READY || to->state != CONN_READY)
			continue;
		snprintf(s, sizeof(s), "<presence type='subscribe' to='%.*s'/>", (int)strcspn(to->jid, "/"),
		         to->jid);
		conn_puts(b, c, s);
		conn_flush(b, c);
	}
	return m->asked == b->n_conns;
}

/* ---- phases ---- */

static void phase_enter(struct bench *b, struct pep *m, enum phase p, double seconds)
{
	m->phase = p;
	m->phase_end = b->now + (uint64_t)(seconds * 1e9);
}

static uint64_t start_logins(struct bench *b, struct pep *m)
{
	while (m->started < b->n_conns && b->n_login < b->o.concurrency) {
		conn_open(b, &b->conns[m->started], m->started);
		m->started++;
	}
	if (m->started < b->n_conns || b->n_login > 0)
		return NEVER;
	phase_enter(b, m, REST, b->o.settle);
	return m->phase_end;
}

static void find_audience(struct bench *b, struct pep *m)
{
	phase_enter(b, m, AUDIENCE, b->o.settle);
	for (uint32_t g = 0; g < m->groups; g++) {
		struct conn *c = publisher(b, g);

		if (c->state != CONN_READY)
			continue;
		item_build(b, c);
		item_send(b, c);
		conn_flush(b, c);
	}
}

static void begin(struct bench *b, struct pep *m)
{
	uint64_t all = 0;

	phase_enter(b, m, WARMUP, b->o.warmup);
	for (uint32_t g = 0; g < m->groups; g++) {
		m->heard[g] = b->o.window * m->audience[g];
		all += m->audience[g];
	}
	b->is_done = all == 0;                  /* the server tells nobody           */
}

static void measure_end(struct bench *b, struct pep *m)
{
	m->end = b->now;
	m->cpu_us = bench_server_cpu(b) - m->cpu_us;
	m->phase = DRAIN;
	m->phase_end = b->now + DRAIN_NS;
}

static void phase_next(struct bench *b, struct pep *m)
{
	switch (m->phase) {
	case REST:
		m->phase = BEFRIEND;
		m->phase_end = NEVER;
		break;
	case BEFRIEND:
		find_audience(b, m);
		break;
	case AUDIENCE:
		begin(b, m);
		break;
	case WARMUP:
		m->phase = MEASURE;
		m->begin = b->now;
		m->phase_end = b->o.messages ? NEVER : b->now + (uint64_t)(b->o.seconds * 1e9);
		m->cpu_us = bench_server_cpu(b);
		break;
	case MEASURE:
		measure_end(b, m);
		break;
	default:
		b->is_done = true;
	}
}

static uint64_t pep_tick(struct bench *b)
{
	struct pep *m = b->state;

	if (m->phase == LOGIN)
		return start_logins(b, m);
	if (b->now >= m->phase_end)
		phase_next(b, m);
	if (m->phase == BEFRIEND && m->phase_end == NEVER) {
		if (!befriend(b, m))
			return b->now;
		m->phase_end = b->now + (uint64_t)(b->o.settle * 1e9);
	}
	if (m->phase == MEASURE && ((b->o.messages && m->counted >= b->o.messages) || b->n_live == 0))
		measure_end(b, m);
	if (m->phase == WARMUP || m->phase == MEASURE)
		publish_due(b, m);
	if (m->phase == DRAIN && m->notified >= m->expected)
		b->is_done = true;
	return m->phase_end;
}

static void pep_closed(struct bench *, struct conn *, bool, bool)
{
}

static void pep_stop(struct bench *b)
{
	struct pep *m = b->state;

	if (m->phase == MEASURE)
		measure_end(b, m);
}

static void pep_progress(struct bench *b, char *out, size_t cap)
{
	static const char *const name[] = {
		[LOGIN] = "logging in", [REST] = "settling", [BEFRIEND] = "becoming contacts",
		[AUDIENCE] = "counting the audience", [WARMUP] = "warming up", [MEASURE] = "measuring",
		[DRAIN] = "draining",
	};
	struct pep *m = b->state;

	snprintf(out, cap, "%s: %u sessions, %llu notifications", name[m->phase], b->n_live,
	         (unsigned long long)m->counted);
}

static void pep_report(struct bench *b, struct report *r)
{
	struct pep *m = b->state;
	double wall = (double)(m->end - m->begin) / 1e9;
	uint64_t audience = 0;

	for (uint32_t g = 0; g < m->groups; g++)
		audience += m->audience[g];
	report_number(r, "publishers", "publishers", m->groups, 0, "");
	report_number(r, "audience", "clients that hear of one's item", (double)audience / m->groups, 1, "");
	if (m->end <= m->begin)
		return;
	report_number(r, "wall_s", "time measured", wall, 3, "s");
	report_number(r, "items", "items published", (double)m->items, 0, "");
	report_number(r, "notifications", "notifications", (double)m->counted, 0, "");
	report_number(r, "notifications_per_s", "notifications per second", (double)m->counted / wall, 0,
	              "/s");
	report_number(r, "latency_p50_us", "latency p50",
	              (double)hist_quantile(&m->latency, 0.5) / 1e3, 1, "us");
	report_number(r, "latency_p99_us", "latency p99",
	              (double)hist_quantile(&m->latency, 0.99) / 1e3, 1, "us");
	report_number(r, "lost", "notifications that did not come",
	              m->expected > m->notified ? (double)(m->expected - m->notified) : 0, 0, "");
	if (!b->o.n_server_pid || m->cpu_us <= 0 || m->counted == 0)
		return;
	report_number(r, "cpu_s", "server CPU", (double)m->cpu_us / 1e6, 3, "s");
	report_number(r, "cpu_share", "server CPU per second", (double)m->cpu_us / 1e6 / wall, 3, "");
	report_number(r, "notifications_per_cpu_s", "notifications per server CPU second",
	              (double)m->counted * 1e6 / (double)m->cpu_us, 0, "/s");
}

const struct mode pep_mode = {
	.name = "pep",
	.start = pep_start,
	.tick = pep_tick,
	.ready = pep_ready,
	.stanza = pep_stanza,
	.closed = pep_closed,
	.stop = pep_stop,
	.progress = pep_progress,
	.report = pep_report,
};
