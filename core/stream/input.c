/*
 * stream/input.c - bytes that came in: scanned, parsed, handed on as elements
 *
 * Runs on the stream's worker. Input is scanned where it lies (the worker's
 * read buffer); only an element that is not complete yet is copied aside. What
 * came before login may hold a password, so it is wiped wherever it was.
 */
#include "stream/stream.h"

#include <meerkat/backlog.h>
#include "base/cluster_ops.h"
#include "domain/traffic.h"
#include "loop/budget.h"
#include "loop/cause.h"
#include "plugin/workaround.h"
#include "session/ending.h"
#include "store/journal.h"
#include "stream/carry.h"
#include "stream/mongooseim.h"
#include "xml/plain.h"
#include "base/ban.h"

/* So many bytes of an element, or so much fan-out, add 1 to its cost (share.h). */
#define BYTES_PER_COST 1024
#define FAN_OUT_PER_COST 8

#define LAST_ACK_USEC 1000000          /* how long a closed stream waits for the disk */
#define LAST_ACK_EXACT_USEC 20000      /* how long it polls with an exact timer, of which few may run */
#define LAST_ACK_POLL_MS 2

static _Thread_local struct mk_parser *parser;

void mk_input_worker_init(void) { parser = mk_parser_new(); }
struct mk_parser *mk_input_parser(void) { return parser; }

void mk_input_worker_fini(void)
{
	mk_shares_worker_fini();
	mk_parser_free(&parser);
}

/* ---- turns, and the end ---------------------------------------------------------------------- */

struct later { struct mk_task task; struct mk_stream *stream; };

/* fn runs as a task; the stream stays until then. */
static struct mk_task *later(struct mk_stream *st, void (*fn)(struct mk_task *t))
{
	struct later *l = mk_alloc(sizeof *l);

	l->stream = st;
	l->task.run = fn;
	st->busy++;
	return &l->task;
}

static struct mk_stream *now(struct mk_task *t)
{
	struct later *l = MK_CONTAINER(t, struct later, task);
	struct mk_stream *st = l->stream;

	mk_free(l);
	return st;
}

static void next_turn(struct mk_task *t)
{
	struct mk_stream *st = now(t);

	mk_stream_unblock(st);
	mk_stream_leave(st);
}

void mk_stream_unblock_soon(struct mk_stream *st)
{
	mk_worker_run(later(st, next_turn));
}

static void next_part(struct mk_share *s)
{
	struct mk_stream *st = MK_CONTAINER(s, struct mk_stream, share);

	mk_stream_unblock(st);
	mk_stream_leave(st);
}

/* What is left of its input waits until others have had their turn. */
static void wait_for_turn(struct mk_stream *st)
{
	if (mk_stream_is_deaf(st))
		return;
	mk_stream_block(st);
	st->busy++;
	mk_share_wait(&st->share, st->jid->bare_hash, next_part);
}

static void end_now(struct mk_stream *st)
{
	if (st->session != NULL && st->session->stream == st)
		mk_session_leaves(st->session);
	if (st->phase != MK_PHASE_CLOSED) {
		if (st->flags & MK_ST_HEADER_SENT)
			mk_stream_say_end(st);
		mk_stream_shut(st, MK_CLOSE_BY_CLIENT);
	}
	mk_stream_leave(st);
}

static bool owes_ack(const struct mk_stream *st)
{
	return st->session != NULL && (st->session->flags & MK_SES_WANT_DURABLE);
}

struct ending { struct mk_wtimer timer; struct mk_stream *stream; mk_usec since; };

static void await_ack(struct mk_wtimer *t)
{
	struct ending *e = MK_CONTAINER(t, struct ending, timer);
	const mk_usec waited = mk_self->now - e->since;

	if (owes_ack(e->stream) && waited < LAST_ACK_USEC) {
		mk_journal_end_ack_delay();
		if (waited < LAST_ACK_EXACT_USEC)
			mk_wtimer_start_exact(t, LAST_ACK_POLL_MS, await_ack);
		else
			mk_wtimer_start(t, LAST_ACK_POLL_MS, await_ack);
		return;
	}
	end_now(e->stream);
	mk_free(e);
}

/* Without the acknowledgement that it has asked for, the client would send its last messages again. */
static void end_after_ack(struct mk_task *t)
{
	struct mk_stream *st = now(t);
	struct ending *e;

	if (!owes_ack(st)) {
		end_now(st);
		return;
	}
	mk_stream_block(st);
	e = mk_alloc(sizeof *e);
	e->stream = st;
	e->since = mk_self->now;
	await_ack(&e->timer);
}

static void run_soon(void *task) { mk_worker_run(task); }

/* The client has closed the stream. End it from the run queue, after the answers to its earlier
 * requests. */
static void said_end(struct mk_stream *st)
{
	struct mk_task *end = later(st, end_after_ack);

	st->flags |= MK_ST_PEER_CLOSED;
	if (st->session != NULL && mk_session_has_pending_input(st->session))
		mk_session_after_input(st->session, MK_ENDING_CLIENT_MS, run_soon, end);
	else
		mk_worker_run(end);
}

/* Stream management is no exception: a client that has gone for good sends nothing again. */
static bool must_finish_input(const struct mk_stream *st)
{
	if (st->flags & (MK_ST_PEER_CLOSED | MK_ST_ENTRY))
		return false;
	return st->phase == MK_PHASE_FRONT || st->phase == MK_PHASE_BOUND;
}

/* The input keeps its usual pace, so this runs again whenever the stream is unblocked. */
void mk_stream_hung_up(struct mk_stream *st)
{
	st->flags |= MK_ST_LOST;
	if (must_finish_input(st)) {
		if (st->session != NULL && !mk_session_has_acks(st->session))
			mk_session_pause(st->session, true);
		mk_conn_hear_out(st->conn);
	}
	if (!must_finish_input(st) || !(st->flags & MK_ST_BLOCKED) ||
	    (st->session != NULL && !mk_session_has_unread_input(st->session)))
		mk_stream_shut(st, MK_CLOSE_LOST);
}

static void finish_input(struct mk_task *t)
{
	struct mk_stream *st = now(t);

	mk_stream_hung_up(st);
	mk_stream_leave(st);
}

/* ---- headers, elements, ends --------------------------------------------------------------- */

static void on_header(struct mk_stream *st, const char *p, size_t n)
{
	struct mk_stream_header h;

	if (mk_parse_header(&mk_self->turn, p, n, &h) < 0)
		mk_stream_fail(st, "not-well-formed", NULL);
	else
		mk_client_opened(st, &h);
}

/* A stream begins anew where negotiation says so, nowhere else (RFC 6120 4.3.3). */
static void second_header(struct mk_stream *st)
{
	mk_stream_fail(st, "policy-violation", "the stream is open already");
}

bool mk_input_begins_stream(const char *p, size_t n)
{
	const char *end, *name = p + 1, *colon;

	if (n < 2)
		return false;
	for (end = name; end < p + n && mk_xml_is((unsigned char)*end, MK_XC_NAME); end++)
		;
	if (end == p + n)
		return false;
	colon = memchr(name, ':', (size_t)(end - name));
	if (colon != NULL)
		name = colon + 1;
	if (end - name != 6 || memcmp(name, "stream", 6) != 0)
		return false;
	/* Without a prefix, the element may be of another namespace. */
	return colon != NULL || memmem(end, (size_t)(p + n - end), MK_NS_STREAM,
		sizeof MK_NS_STREAM - 1) != NULL;
}

/* <open/> is what the header is elsewhere (RFC 7395 3.4). */
static void on_open(struct mk_stream *st, const struct mk_elem *e)
{
	struct mk_stream_header h = { .is_stream = true, .prefix = "", .xmlns = MK_NS_CLIENT,
		.to = mk_elem_attr(e, "to"), .from = mk_elem_attr(e, "from"),
		.version = mk_elem_attr(e, "version"), .lang = mk_elem_attr(e, "xml:lang") };

	mk_client_opened(st, &h);
}

/* <open/> and <close/> of a stream whose elements stand alone, and what is there
 * instead of the former; false: another element, where one may be. */
static bool on_frame(struct mk_stream *st, const struct mk_elem *e)
{
	if (mk_elem_is(e, "close", MK_NS_FRAMING)) {
		/* RFC 7395 3.6: answered even if there was no <open/>. */
		st->flags |= MK_ST_HEADER_SENT;
		said_end(st);
	} else if (mk_elem_is(e, "open", MK_NS_FRAMING)) {
		if (st->phase == MK_PHASE_HEADER)
			on_open(st, e);
		else
			second_header(st);
	} else if (mk_streq(mk_elem_xmlns(e), MK_NS_FRAMING) && st->phase != MK_PHASE_HEADER) {
		mk_stream_fail(st, "unsupported-stanza-type", NULL);
	} else if (*mk_elem_xmlns(e) == '\0') {
		mk_stream_fail(st, "invalid-namespace", NULL);
	} else if (mk_elem_is(e, "open", NULL) || mk_elem_is(e, "close", NULL) ||
	           mk_elem_is(e, NULL, MK_NS_STREAM)) {
		/* A header that isn't in its own namespace (RFC 7395 3.3.2). */
		mk_stream_fail(st, "invalid-namespace", NULL);
	} else if (st->phase == MK_PHASE_HEADER) {
		mk_stream_fail(st, "not-authorized", NULL);
	} else {
		return false;
	}
	return true;
}

/* Before login, an element may hold a password, so it is wiped. */
static void on_early_element(struct mk_stream *st, const char *p, size_t n)
{
	struct mk_arena *a = mk_arena_new();
	struct mk_elem *e;

	st->login->stepped = mk_self->now;
	if (mk_parse_secret(MK_NS_CLIENT, mk_stream_seed(st), a, p, n, &e) < 0)
		mk_stream_fail(st, "not-well-formed", NULL);
	else if (!mk_stream_is_framed(st) || !on_frame(st, e))
		mk_client_nonza(st, e);
	mk_arena_wipe(a);
	mk_arena_free(&a);
}

/* Parses a stanza with a secret after login (MK_IQ_SECRET), and wipes its input. */
static int parse_secret(struct mk_stream *st, struct mk_stanza *s, const char *p, size_t n,
	struct mk_elem **e)
{
	int r;

	s->flags |= MK_STANZA_SECRET;
	st->flags |= MK_ST_SECRET;
	r = mk_parse_secret(MK_NS_CLIENT, mk_stream_seed(st), s->arena, p, n, e);
	explicit_bzero((char *)p, n);
	return r;
}

/* s, if there is one, has e in its arena, and is taken. bytes: of e as it came. */
static void on_read(struct mk_stream *st, struct mk_stanza *s, struct mk_elem *e, size_t bytes)
{
	uint64_t previous = mk_cause_swap(st->jid->bare_hash);
	bool was_bound = st->phase == MK_PHASE_BOUND;
	unsigned made = mk_fan_out, cost = 1;
	struct mk_given given;

	if (s == NULL || mk_stanza_adopt(s, e, &given) < 0) {
		if (!mk_stream_is_framed(st) || !on_frame(st, e))
			mk_client_nonza(st, e);
		if (s != NULL)
			mk_stanza_unref(&s);
	} else if (was_bound) {
		/* Hold a reference, since sending an answer may end the session. */
		struct mk_session *ses = mk_session_ref(st->session);
		if (MK_UNLIKELY(mk_stream_workaround_at(st, MK_WA_TRAFFIC_METRICS)))
			mk_traffic_count(st->domain->type->name, MK_TRAFFIC_IN, bytes, mk_self->now);
		mk_client_stanza(st, ses, s, &given);
		cost = MK_STANZA_COST;
		mk_session_unref(&ses);
	} else if (!mk_bind_iq(st, s)) {
		mk_stanza_unref(&s);
		mk_stream_fail(st, "not-authorized", NULL);
	}
	mk_budget_charge_fan_out(mk_cause, mk_fan_out - made);
	cost += (mk_fan_out - made) / FAN_OUT_PER_COST;
	if (was_bound && st->phase == MK_PHASE_BOUND &&
	    mk_share_is_used(&st->share, mk_cause, cost + bytes / BYTES_PER_COST))
		wait_for_turn(st);
	mk_cause_swap(previous);
}

static void on_element(struct mk_stream *st, const char *p, size_t n)
{
	struct mk_stanza *s = NULL;
	struct mk_elem *e;
	int r;

	/* <x/> where <stream> is due */
	if (st->phase == MK_PHASE_HEADER && !mk_stream_is_framed(st)) {
		mk_stream_fail(st, "invalid-namespace", NULL);
		return;
	}
	if (st->jid == NULL) {
		on_early_element(st, p, n);
		return;
	}
	/* Most elements are stanzas of a bound stream: parse into their arena. */
	if (st->phase == MK_PHASE_BOUND || st->phase == MK_PHASE_AUTHED)
		s = mk_stanza_alloc();
	if (s != NULL && mk_dispatch_is_secret(mk_dispatch(st->domain->type), p, n))
		r = parse_secret(st, s, p, n, &e);
	else
		r = mk_parse_elem(parser, MK_NS_CLIENT, mk_stream_seed(st),
			s != NULL ? s->arena : &mk_self->turn, p, n, &e);
	if (r < 0) {
		if (s != NULL)
			mk_stanza_unref(&s);
		mk_stream_fail(st, "not-well-formed", NULL);
		return;
	}
	on_read(st, s, e, n);
}

/* Nearly all that a session sends is all there and written in the usual way: that is checked
 * and read in one pass, into an arena of *s. How many bytes; 0: p begins with something else. */
static size_t read_plain(struct mk_stream *st, const struct mk_scan_limits *lim, const char *p,
	size_t n, struct mk_stanza **s, struct mk_elem **e)
{
	size_t used;

	if (st->phase != MK_PHASE_BOUND || mk_dispatch_is_secret(mk_dispatch(st->domain->type), p, n))
		return 0;
	*s = mk_stanza_alloc();
	*e = mk_plain_read((*s)->arena, MK_NS_CLIENT, lim, p, n, &used);
	if (*e != NULL)
		return used;
	mk_stanza_unref(s);
	return 0;
}

/* p: "</" ... ">" */
static void on_end(struct mk_stream *st, const char *p, size_t n)
{
	const char *name = p + 2, *end = p + n - 1, *colon;

	while (end > name && (end[-1] == ' ' || end[-1] == '\t' || end[-1] == '\n' || end[-1] == '\r'))
		end--;
	colon = end > name ? memchr(name, ':', (size_t)(end - name)) : NULL;
	if (colon != NULL)
		name = colon + 1;
	if (end - name != 6 || memcmp(name, "stream", 6) != 0) {
		mk_stream_fail(st, "not-well-formed", NULL);
		return;
	}
	said_end(st);
}

/* ---- bytes ------------------------------------------------------------------------------- */

static void scan_limits(const struct mk_stream *st, struct mk_scan_limits *out)
{
	const struct mk_config_limits *l = mk_limits();

	if (st->jid != NULL)
		*out = (struct mk_scan_limits){ (uint32_t)l->stanza_bytes, (uint16_t)l->depth,
			(uint16_t)l->attrs, (uint32_t)l->elements };
	else
		*out = (struct mk_scan_limits){ (uint32_t)l->preauth_stanza_bytes,
			(uint16_t)l->preauth_depth, (uint16_t)l->preauth_attrs,
			(uint32_t)l->preauth_elements };
	if (out->bytes > l->stanza_bytes)
		out->bytes = (uint32_t)l->stanza_bytes;
}

const char *mk_input_refusal(const struct mk_scan *s, enum mk_scan_result r, const char **text_out)
{
	*text_out = NULL;
	switch (r) {
	case MK_SCAN_RESTRICTED:
		return "restricted-xml";
	case MK_SCAN_ENCODING:
		return mk_scan_is_foreign(s) ? "unsupported-encoding" : "not-well-formed";
	case MK_SCAN_LIMIT:
		*text_out = "the element exceeds a limit";
		return "policy-violation";
	default:
		return "not-well-formed";
	}
}

static void refused(struct mk_stream *st, const struct mk_scan *scan, enum mk_scan_result r)
{
	const char *text, *condition = mk_input_refusal(scan, r, &text);

	/* To MongooseIM, a header that is too large or no UTF-8 is bad XML. */
	if ((r == MK_SCAN_LIMIT || r == MK_SCAN_ENCODING) && st->domain == NULL &&
	    mk_any_type_workaround(&mk_core_workarounds[MK_WA_STREAM_ERRORS]))
		condition = "not-well-formed";
	mk_stream_fail(st, condition, text);
}

/* Between elements the scanner only has to know whether a header is due: what came before
 * may have changed that. */
static void scan_on(const struct mk_stream *st, struct mk_scan *scan)
{
	bool is_open = st->phase != MK_PHASE_HEADER;

	if (mk_scan_has_header(scan) != is_open)
		mk_scan_init_at(scan, is_open);
}

/* Handles all complete elements, and returns the number of bytes left over. The scanner has seen
 * *scanned of those, and its state is in scan. */
static size_t handle(struct mk_stream *st, const char *p, size_t n, struct mk_scan *scan,
	size_t *scanned)
{
	size_t start = 0, pos = *scanned;
	struct mk_stanza *s;
	struct mk_elem *e;

	st->flags |= MK_ST_HANDLING;
	while (pos < n && !mk_stream_is_deaf(st)) {
		struct mk_scan_limits lim;
		size_t used = 0;
		scan_limits(st, &lim);
		if (pos == start && (used = read_plain(st, &lim, p + pos, n - pos, &s, &e)) != 0) {
			on_read(st, s, e, used);
			start = pos += used;
			continue;
		}
		if (pos == start)
			scan_on(st, scan);
		enum mk_scan_result r = mk_scan_feed(scan, &lim, p + pos, n - pos, &used);
		pos += used;
		switch (r) {
		case MK_SCAN_MORE:
			if (st->phase != MK_PHASE_HEADER && mk_input_begins_stream(p + start, n - start))
				second_header(st);
			*scanned = pos - start;
			st->flags &= (uint16_t)~MK_ST_HANDLING;
			return st->phase == MK_PHASE_CLOSED ? 0 : n - start;
		case MK_SCAN_SPACE:
			break;
		case MK_SCAN_HEADER:
			on_header(st, p + start, pos - start);
			break;
		case MK_SCAN_ELEMENT:
			on_element(st, p + start, pos - start);
			if (st->phase == MK_PHASE_TLS) {
				/* Nothing may follow <starttls/> in the clear, not even white space
				 * (RFC 6120 5.3.3). But some clients send white space, which is
				 * harmless. */
				while (pos < n && mk_xml_is((unsigned char)p[pos], MK_XC_SPACE))
					pos++;
				if (pos != n)
					mk_stream_shut(st, MK_CLOSE_LOST);
				else
					mk_client_begin_tls(st);
				st->flags &= (uint16_t)~MK_ST_HANDLING;
				return 0;
			}
			break;
		case MK_SCAN_END:
			on_end(st, p + start, pos - start);
			break;
		default:
			refused(st, scan, r);
			break;
		}
		start = pos;
	}
	*scanned = 0;
	st->flags &= (uint16_t)~MK_ST_HANDLING;
	return st->phase == MK_PHASE_CLOSED ? 0 : n - start;
}

/* Like mk_buf_add, but wipes the old buffer when secret input makes it grow. */
static void partial_add(struct mk_stream *st, const char *p, size_t n)
{
	struct mk_buf *b = &st->partial->buf, more = { NULL, 0, 0 };

	if ((st->flags & MK_ST_SECRET) && b->n > 0 && b->cap - b->n <= n) {
		mk_buf_need(&more, b->n + n);
		mk_buf_add(&more, b->p, b->n);
		explicit_bzero(b->p, b->cap);
		mk_buf_free(b);
		*b = more;
	}
	mk_buf_add(b, p, n);
}

void mk_input_free(struct mk_stream *st)
{
	struct mk_partial *left = st->partial;

	if (left == NULL)
		return;
	if (st->flags & MK_ST_SECRET)
		explicit_bzero(left->buf.p, left->buf.cap);
	mk_buf_free(&left->buf);
	mk_free(left);
	st->partial = NULL;
}

static void keep_partial(struct mk_stream *st, const char *p, size_t n,
	const struct mk_scan *scan, size_t scanned)
{
	struct mk_buf *b;

	if (n == 0) {
		mk_input_free(st);
		/* No input from before login remains, so wiping can stop. */
		if (st->jid != NULL)
			st->flags &= (uint16_t)~MK_ST_SECRET;
		return;
	}
	if (st->partial == NULL)
		st->partial = mk_alloc(sizeof *st->partial);
	b = &st->partial->buf;
	if (b->cap != 0 && p >= b->p && p <= b->p + b->n) {
		memmove(b->p, p, n);
		if (st->flags & MK_ST_SECRET)
			explicit_bzero(b->p + n, b->n - n);
		b->n = n;
	} else {
		mk_buf_clear(b);
		mk_buf_add(b, p, n);
	}
	st->partial->scanned = (uint32_t)scanned;
	st->partial->scan = *scan;
	if (st->jid != NULL && mk_dispatch_is_secret(mk_dispatch(st->domain->type), b->p, b->n))
		st->flags |= MK_ST_SECRET;
}

void mk_input_data(struct mk_stream *st, const char *p, size_t n)
{
	struct mk_str came = { p, n };
	bool secret = st->flags & MK_ST_SECRET;
	size_t left = n, scanned = 0;
	struct mk_scan scan;

	if (MK_UNLIKELY(st->phase >= MK_PHASE_CLOSED)) {
		if (st->phase == MK_PHASE_FRONT)
			mk_relayed_conn_input(st, p, n);
		if (secret)
			explicit_bzero((char *)came.p, came.n);
		return;
	}
	st->last_in = mk_self->now;
	st->busy++;
	if (st->partial != NULL) {
		partial_add(st, p, n);
		p = st->partial->buf.p;
		left = n = st->partial->buf.n;
		scanned = st->partial->scanned;
		scan = st->partial->scan;
		/* Otherwise all streams of a busy account could complete a large stanza at the same time. */
		if (st->phase == MK_PHASE_BOUND && mk_share_is_in_parts(st->jid->bare_hash))
			wait_for_turn(st);
	} else {
		mk_scan_init_at(&scan, st->phase != MK_PHASE_HEADER);
	}
	if (!mk_stream_is_deaf(st))
		left = handle(st, p, n, &scan, &scanned);
	secret |= st->flags & MK_ST_SECRET;
	keep_partial(st, p + (n - left), left, &scan, scanned);
	if (secret || (st->flags & MK_ST_SECRET))
		explicit_bzero((char *)came.p, came.n);
	mk_stream_leave(st);
}

void mk_stream_block(struct mk_stream *st)
{
	if (st->flags & MK_ST_BLOCKED)
		return;
	st->flags |= MK_ST_BLOCKED;
	mk_conn_pause(st->conn);
}

void mk_stream_unblock(struct mk_stream *st)
{
	if (!(st->flags & MK_ST_BLOCKED) || st->phase == MK_PHASE_CLOSED)
		return;
	st->flags &= (uint16_t)~MK_ST_BLOCKED;
	if (st->flags & MK_ST_HANDLING) {
		/* Blocked and unblocked within one element: the loop goes on. */
		mk_conn_resume(st->conn);
		return;
	}
	st->busy++;
	if (st->partial != NULL) {
		const struct mk_buf *b = &st->partial->buf;
		struct mk_scan scan = st->partial->scan;
		size_t scanned = st->partial->scanned, left = handle(st, b->p, b->n, &scan, &scanned);
		keep_partial(st, b->p + (b->n - left), left, &scan, scanned);
	}
	if (st->link != NULL) {
		if (st->link->is_apart)
			mk_apart_used(st->link);
		st->link->framing->resume(st->link);
	}
	if (!mk_stream_is_deaf(st))
		mk_conn_resume(st->conn);
	if (MK_UNLIKELY(st->flags & MK_ST_LOST))
		mk_worker_run(later(st, finish_input));
	mk_stream_leave(st);
}

/* ---- messages of a link -------------------------------------------------------------------- */

bool mk_stream_takes(const struct mk_stream *st)
{
	MK_CHECK(st, MK_STREAM_MAGIC);
	return !mk_stream_is_deaf(st);
}

uint32_t mk_stream_message_max(const struct mk_stream *st)
{
	struct mk_scan_limits lim;

	MK_CHECK(st, MK_STREAM_MAGIC);
	scan_limits(st, &lim);
	return lim.bytes;
}

void mk_stream_lost(struct mk_stream *st)
{
	MK_CHECK(st, MK_STREAM_MAGIC);
	mk_stream_shut(st, MK_CLOSE_LOST);
}

/* Where the element begins in a message that the scanner let through. */
static size_t element_begin(const char *p, size_t n)
{
	const char *from = p[1] == '?' ? memchr(p, '>', n) : p;

	return (size_t)((const char *)memchr(from, '<', n - (size_t)(from - p)) - p);
}

void mk_stream_message(struct mk_stream *st, const char *p, size_t n)
{
	struct mk_scan_limits lim;
	struct mk_scan scan;
	enum mk_scan_result r = MK_SCAN_MORE;
	size_t used = 0, before;
	struct mk_stanza *s = NULL;
	struct mk_elem *e;
	bool was_secret;

	MK_CHECK(st, MK_STREAM_MAGIC);
	mk_assert(st->link != NULL);
	if (mk_stream_is_deaf(st))
		return;
	if (MK_UNLIKELY(st->phase == MK_PHASE_FRONT)) {
		mk_relayed_conn_input(st, p, n);
		return;
	}
	was_secret = st->flags & MK_ST_SECRET;
	st->busy++;
	st->flags |= MK_ST_HANDLING;
	scan_limits(st, &lim);
	mk_scan_init(&scan, true);
	/* An XML document (RFC 7395 3.3.3): one element; a declaration may stand before
	 * it, white space behind it. */
	while (n > 1 && mk_xml_is((unsigned char)p[n - 1], MK_XC_SPACE))
		n--;
	if (n != 0 && read_plain(st, &lim, p, n, &s, &e) != n) {
		if (s != NULL)
			mk_stanza_unref(&s);
		r = mk_scan_feed(&scan, &lim, p, n, &used);
	}
	if (s != NULL) {
		on_read(st, s, e, n);
	} else if (r == MK_SCAN_ELEMENT && used == n) {
		before = element_begin(p, n);
		on_element(st, p + before, n - before);
	} else if (r == MK_SCAN_ELEMENT || r == MK_SCAN_SPACE) {
		mk_stream_fail(st, "bad-format", "a message is one element");
	} else {
		refused(st, &scan, r);
	}
	st->flags &= (uint16_t)~MK_ST_HANDLING;
	/* No input remains from before login or from the previous secret, so wiping can stop. */
	if (st->jid != NULL && was_secret)
		st->flags &= (uint16_t)~MK_ST_SECRET;
	mk_stream_leave(st);
}

size_t mk_stream_messages(struct mk_stream *st, const char *p, size_t n)
{
	bool was_secret = st->flags & MK_ST_SECRET;
	size_t at = 0;

	MK_CHECK(st, MK_STREAM_MAGIC);
	mk_assert(st->link != NULL);
	if (st->link->is_apart)
		mk_apart_used(st->link);
	st->last_in = mk_self->now;
	st->busy++;
	st->flags |= MK_ST_HANDLING;
	while (at < n && !mk_stream_is_deaf(st)) {
		struct mk_scan_limits lim;
		struct mk_scan scan;
		size_t used = 0;
		scan_limits(st, &lim);
		mk_scan_init(&scan, true);
		enum mk_scan_result r = mk_scan_feed(&scan, &lim, p + at, n - at, &used);
		if (r == MK_SCAN_ELEMENT && p[at + 1] == '?')
			r = MK_SCAN_RESTRICTED;
		if (r == MK_SCAN_ELEMENT && MK_UNLIKELY(st->phase == MK_PHASE_FRONT))
			mk_relayed_conn_input(st, p + at, used);
		else if (r == MK_SCAN_ELEMENT)
			on_element(st, p + at, used);
		else if (r != MK_SCAN_SPACE)
			refused(st, &scan, r);
		at += used;
	}
	st->flags &= (uint16_t)~MK_ST_HANDLING;
	if (MK_UNLIKELY(st->flags & MK_ST_ENTRY) && st->phase == MK_PHASE_FRONT)
		mk_entry_request_ended(st);
	else if (st->jid != NULL && was_secret)
		st->flags &= (uint16_t)~MK_ST_SECRET;
	mk_stream_leave(st);
	return at;
}
