/*
 * stream/xmlstream.c - XML streams with other servers and components (meerkat/xmlstream.h)
 *
 * A stream owns its link. It is freed when it is over, no callback is inside it (busy), and it does not wait
 * for its next turn.
 *
 * Content comes and goes in jabber:client. Elements that declare no namespace are read as if the
 * header had declared that one, and written without a declaration; only one that does declare the
 * stream's own has to be renamed.
 */
#include <meerkat/xmlstream.h>
#include "stream/stream.h"

#include "loop/worker.h"
#include "xml/known.h"
#include "xml/pack.h"
#include "xml/plain.h"
#include "xml/refusal.h"
#include "xml/delay.h"
#include <meerkat/memory.h>
#include "session/parcel.h"
#include "store/admission.h"
#include "base/ban.h"

#define TAG_BYTES 8192                 /* longest start tag of a skipped element that is read */
#define SKIP_BYTES (64u << 20)         /* a longer element ends the stream      */
#define WRAP_DEPTH 16                  /* levels that a server may put around a client's stanza */
#define PEER_ELEMENTS 65536            /* as many as mk_elem_read takes from storage */

struct mk_xmlstream {
	struct mk_link *link;
	const struct mk_xmlstream_ops *ops;
	void *data;
	const char *content;           /* its namespace: the one copy, if it is known */
	char *own_content;             /* else ours                             */
	char *seed;                    /* of the other side's header, or NULL   */
	char *error;                   /* the peer's stream error condition     */
	char *error_text;              /* with it, or NULL                      */
	uint32_t allowed;              /* bytes of an element; 0: as for clients */
	char *skipped;                 /* start tag of the element that is being skipped, or NULL */
	struct mk_scan scan;
	struct mk_buf partial;         /* input that is not handled yet         */
	size_t scanned;                /* bytes of it that the scanner has seen */
	struct mk_stanza *coming;      /* holds the element that is handed over */
	struct mk_elem *element;
	struct mk_worker *home;        /* the worker that it is about to move to */
	void (*arrived)(struct mk_xmlstream *x);
	struct mk_share share;
	struct mk_shaper stanzas;      /* rate 0: no limit                      */
	struct mk_wtimer timer;        /* until its rate allows the next stanza */
	int64_t too_fast;              /* µs, by the stanza that is handed over */
	bool is_held;                  /* it waits for that timer, or for its turn */
	bool waits_for_turn;
	uint64_t payer;                /* of its last stanza (mk_payer_of), or 0 */
	bool lacks_room;               /* for more messages (store/admission.h) */
	bool is_heard_out;             /* its link is over: nothing can wait    */
	bool is_open;                  /* we have sent a header                 */
	bool has_header;               /* the other side has                    */
	bool implies_headers;
	bool has_begun_tls;            /* by the element that is handed over    */
	bool is_finished;              /* we have closed it                     */
	bool has_ended;                /* the other side has                    */
	bool is_busy, is_over;
};

/* ---- the end ---------------------------------------------------------------------------- */

static void leave(struct mk_xmlstream *x)
{
	x->is_busy = false;
	if (!x->is_over)
		return;
	mk_wtimer_stop(&x->timer);
	if (x->waits_for_turn)
		return;
	mk_buf_free(&x->partial);
	mk_free(x->own_content);
	mk_free(x->seed);
	mk_free(x->error);
	mk_free(x->error_text);
	mk_free(x->skipped);
	mk_free(x);
}

static const struct mk_xmlstream_header no_header = { .size = sizeof no_header };

static void write_error(struct mk_xmlstream *x, const char *condition, const char *text)
{
	struct mk_elem *e = mk_elem_new(&mk_self->turn, "error", MK_NS_STREAM);

	if (!x->is_open)
		mk_xmlstream_open(x, &no_header);
	mk_elem_add(e, condition, MK_NS_STREAMS);
	if (text != NULL)
		mk_elem_add_text(e, "text", MK_NS_STREAMS, mk_strz(text));
	mk_xmlstream_write(x, e);
}

static void say_end(struct mk_xmlstream *x, const char *condition, const char *text)
{
	const struct mk_acceptor *c = x->link->acceptor;
	bool is_hidden = c != NULL && c->hide_service && !x->has_header && !x->is_open;

	if (condition != NULL && !x->is_finished && !is_hidden)
		write_error(x, condition, text);
	if (x->is_open)
		mk_link_send(x->link, "</stream:stream>", 16);
}

void mk_xmlstream_finish(struct mk_xmlstream *x)
{
	mk_assert(!x->is_over);
	say_end(x, NULL, NULL);
	x->is_open = false;
	x->is_finished = true;
}

void mk_xmlstream_close(struct mk_xmlstream *x, const char *condition, const char *text)
{
	mk_assert(!x->is_over);
	say_end(x, condition, text);
	x->is_over = true;
	mk_link_close(x->link);
	if (!x->is_busy)
		leave(x);
}

/* Like mk_xmlstream_close, but also calls the plugin's `closed`. Only while busy. */
static void end(struct mk_xmlstream *x, enum mk_link_end why, const char *condition, const char *text)
{
	const char *error = condition != NULL ? condition : x->error;

	mk_xmlstream_close(x, condition, text);
	x->ops->closed(x, why, error != NULL ? error : "");
}

static void on_closed(struct mk_link *l, enum mk_link_end why)
{
	struct mk_xmlstream *x = mk_link_data(l);

	if (why == MK_LINK_STOPPED)
		say_end(x, "system-shutdown", NULL);
	x->is_over = true;
	x->ops->closed(x, why, x->error != NULL ? x->error
		: why == MK_LINK_ERROR ? mk_link_error(l) : "");
	leave(x);
}

/* ---- in ----------------------------------------------------------------------------------- */

/* The header's declarations as a seed for the parser, with jabber:client as the default. */
static char *seed_of(const struct mk_stream_header *h)
{
	static const char declares[] = " xmlns='";
	struct mk_buf b = { NULL, 0, 0 };
	const char *at, *rest;

	if (h->seed == NULL || (at = strstr(h->seed, declares)) == NULL)
		return NULL;
	at += sizeof declares - 1;
	rest = strchr(at, '\'');
	mk_buf_add(&b, h->seed, (size_t)(at - h->seed));
	MK_BUF_LIT(&b, MK_NS_CLIENT);
	mk_buf_addz(&b, rest);
	return mk_buf_z(&b);
}

static void on_header(struct mk_xmlstream *x, const char *p, size_t n)
{
	struct mk_stream_header h;

	if (mk_parse_header(&mk_self->turn, p, n, &h) < 0) {
		end(x, MK_LINK_ERROR, "not-well-formed", NULL);
	} else if (!h.is_stream || strcmp(h.xmlns, x->content) != 0) {
		end(x, MK_LINK_ERROR, "invalid-namespace", NULL);
	} else {
		const struct mk_xmlstream_header told = { sizeof told, h.from, h.to, h.id, h.version,
			h.seed != NULL && strstr(h.seed, "='" MK_NS_DIALBACK "'") != NULL, h.is_subdomain };
		mk_free(x->seed);
		x->seed = seed_of(&h);
		x->has_header = true;
		x->ops->opened(x, &told);
	}
}

static bool is_content(const struct mk_xmlstream *x, const char *xmlns)
{
	return xmlns == x->content || (x->own_content != NULL && mk_streq(xmlns, x->content));
}

/* Moves elements that declare the stream's content namespace to jabber:client. */
static void rename_content(const struct mk_xmlstream *x, struct mk_elem *top)
{
	struct mk_elem *e = top;

	for (;;) {
		if (e->name != NULL && is_content(x, e->xmlns)) {
			mk_elem_touch(e);
			e->xmlns = MK_NS_CLIENT;
		}
		if (e->first != NULL) {
			e = e->first;
			continue;
		}
		while (e != top && e->next == NULL)
			e = e->parent;
		if (e == top)
			return;
		e = e->next;
	}
}

/* <stream:error/>: the other side closes the stream next. */
static void on_error(struct mk_xmlstream *x, const struct mk_elem *e)
{
	const struct mk_elem *condition = mk_elem_child(e, NULL, MK_NS_STREAMS);
	struct mk_str text = mk_elem_child_text(e, "text", MK_NS_STREAMS);

	mk_free(x->error);
	x->error = mk_strdup(condition != NULL ? mk_elem_name(condition) : "undefined-condition");
	mk_free(x->error_text);
	x->error_text = text.n != 0 ? mk_strndup(text.p, text.n) : mk_strdup("");
}

const char *mk_xmlstream_error_text(const struct mk_xmlstream *x) { return x->error_text; }

/* ---- limits, and elements that exceed them ---------------------------------------------------- */

static struct mk_scan_limits limits_of(const struct mk_xmlstream *x)
{
	const struct mk_config_limits *c = mk_limits();
	struct mk_scan_limits l = { (uint32_t)c->stanza_bytes, (uint16_t)c->depth, (uint16_t)c->attrs,
		(uint32_t)c->elements };

	if (x->skipped != NULL)
		return (struct mk_scan_limits){ SKIP_BYTES, UINT16_MAX, UINT16_MAX, UINT32_MAX };
	if (x->allowed == 0 || x->link->is_idle)
		return l;
	l.bytes = l.bytes > x->allowed ? l.bytes : x->allowed;
	l.elements = l.elements > PEER_ELEMENTS ? l.elements : PEER_ELEMENTS;
	l.depth = l.depth + WRAP_DEPTH <= 256 ? (uint16_t)(l.depth + WRAP_DEPTH) : l.depth;
	return l;
}

uint32_t mk_xmlstream_allow(struct mk_xmlstream *x, uint32_t bytes)
{
	struct mk_out *out = &x->link->conn.out;
	uint32_t least = (uint32_t)mk_limits()->stanza_bytes;

	x->allowed = bytes > least ? bytes : least;
	/* One such element, behind some that wait, must not overflow the output. */
	if (out->limit != 0 && out->limit < 2 * x->allowed)
		out->limit = 2 * x->allowed;
	return x->allowed;
}

static bool may_skip(const struct mk_xmlstream *x)
{
	return x->ops->skipped != NULL && x->has_header && !x->link->is_idle && x->skipped == NULL;
}

/* The start tag that p begins with, as an empty element; "" if it is too long or incomplete. */
static char *copy_tag(const char *p, size_t n)
{
	struct mk_buf b = { NULL, 0, 0 };
	char quote = 0;

	for (size_t k = 1; k < n && k < TAG_BYTES; k++) {
		if (quote != 0) {
			quote = p[k] == quote ? 0 : quote;
		} else if (p[k] == '\'' || p[k] == '"') {
			quote = p[k];
		} else if (p[k] == '>' || p[k] == '/') {
			mk_buf_add(&b, p, k);
			MK_BUF_LIT(&b, "/>");
			return mk_buf_z(&b);
		}
	}
	return mk_strdup("");
}

/* The element that x->skipped begins has ended. */
static void end_skipping(struct mk_xmlstream *x, const char *why)
{
	struct mk_elem *tag = NULL;

	if (x->skipped[0] != '\0' && mk_parse_elem(mk_input_parser(), MK_NS_CLIENT, x->seed, &mk_self->turn,
	                                           x->skipped, strlen(x->skipped), &tag) == 0)
		rename_content(x, tag);
	else
		tag = NULL;
	mk_free(x->skipped);
	x->skipped = NULL;
	x->too_fast = mk_shaper_take(&x->stanzas, 1, mk_self->now);
	if (why == NULL)
		why = mk_arena_printf(&mk_self->turn, "it exceeds the limit of %u bytes, or a limit on its "
			"elements, attributes or depth", limits_of(x).bytes);
	x->ops->skipped(x, tag, why);
}

/* ---- elements ------------------------------------------------------------------------------- */

/* Dispatches the element that was just read. */
static void take_element(struct mk_xmlstream *x)
{
	rename_content(x, x->element);
	if (mk_elem_is(x->element, "error", MK_NS_STREAM))
		on_error(x, x->element);
	else
		x->ops->element(x, x->element);
	if (x->coming != NULL)
		mk_stanza_unref(&x->coming);
}

/* The fast path, for a complete element in the usual syntax. Returns its size, or 0 if p begins with
 * anything else. */
static size_t read_plain(struct mk_xmlstream *x, const struct mk_scan_limits *lim, const char *p, size_t n)
{
	size_t used;

	if (!x->has_header || x->skipped != NULL)
		return 0;
	x->coming = mk_stanza_alloc();
	x->element = mk_plain_read(x->coming->arena, MK_NS_CLIENT, lim, p, n, &used);
	if (x->element != NULL)
		return used;
	mk_stanza_unref(&x->coming);
	return 0;
}

static void on_element(struct mk_xmlstream *x, const char *p, size_t n)
{
	if (!x->has_header) {
		end(x, MK_LINK_ERROR, "invalid-namespace", NULL);
		return;
	}
	if (x->skipped != NULL) {
		end_skipping(x, NULL);
		return;
	}
	x->coming = mk_stanza_alloc();
	if (mk_parse_elem(mk_input_parser(), MK_NS_CLIENT, x->seed, x->coming->arena, p, n,
	                  &x->element) >= 0) {
		take_element(x);
		return;
	}
	mk_stanza_unref(&x->coming);
	if (may_skip(x)) {
		x->skipped = copy_tag(p, n);
		end_skipping(x, "it is not well-formed");
	} else {
		end(x, MK_LINK_ERROR, "not-well-formed", NULL);
	}
}

static int read_address(const struct mk_attr *a, struct mk_jid **out)
{
	*out = NULL;
	return a != NULL ? mk_jid_parse((struct mk_str){ a->value, a->value_n }, out) : 0;
}

static int read_addresses(struct mk_stanza *s, struct mk_given *given)
{
	struct mk_jid *from, *to = NULL;
	int r = read_address(given->from, &from);

	if (r == 0)
		r = read_address(given->to, &to);
	if (r == 0 && from != NULL)
		mk_stanza_put_from(s, given, from);
	if (r == 0 && to != NULL)
		mk_stanza_put_to(s, given, to);
	mk_jid_unref(&from);
	mk_jid_unref(&to);
	return r;
}

/* Messages that have not reached their recipients have no rows yet, so admission does not see them. */
static bool is_far_ahead(void) { return mk_parcels_weight() >= mk_memory_limit() / 16; }

int mk_xmlstream_stanza(struct mk_xmlstream *x, struct mk_stanza **out)
{
	struct mk_given given;
	int r;

	mk_assert(x->coming != NULL);
	x->too_fast = mk_shaper_take(&x->stanzas, 1, mk_self->now);
	r = mk_stanza_adopt(x->coming, x->element, &given);
	if (r == 0)
		r = read_addresses(x->coming, &given);
	if (r < 0)
		return r;
	mk_refusal_distrust(&x->coming);
	mk_delay_distrust(&x->coming);
	if (x->coming->kind == MK_MESSAGE) {
		const size_t bytes = mk_stanza_bytes(x->coming);

		x->lacks_room = (bytes >= MK_PARCEL_LARGE && is_far_ahead()) ||
			(mk_admission_applies() && !mk_admission_may_go_on((uintptr_t)x, bytes, true));
	}
	if (MK_UNLIKELY(mk_admission_has_many_waiting) &&
	    (x->coming->kind == MK_MESSAGE || x->coming->type == MK_TYPE_SET)) {
		x->payer = mk_payer_of(x->coming->from);
		x->lacks_room |= mk_admission_is_ahead(x->payer);
	}
	*out = x->coming;
	x->coming = NULL;
	return 0;
}

static void on_end(struct mk_xmlstream *x)
{
	x->has_ended = true;
	if (x->ops->ending == NULL || !x->is_open || x->ops->ending(x))
		end(x, x->error != NULL ? MK_LINK_ERROR : MK_LINK_EOF, NULL, NULL);
}

static void handle(struct mk_xmlstream *x, enum mk_scan_result r, const char *p, size_t n)
{
	const char *condition, *text;

	switch (r) {
	case MK_SCAN_SPACE:
		break;
	case MK_SCAN_HEADER:
		on_header(x, p, n);
		break;
	case MK_SCAN_ELEMENT:
		on_element(x, p, n);
		break;
	case MK_SCAN_END:
		on_end(x);
		break;
	default:
		condition = mk_input_refusal(&x->scan, r, &text);
		end(x, MK_LINK_ERROR, condition, text);
	}
}

static void at_home(struct mk_link *l)
{
	struct mk_xmlstream *x = mk_link_data(l);

	x->is_busy = true;
	x->arrived(x);
	leave(x);
}

/* Returns false if the stream stays on this worker, as when its plugin stops. unread: the input after
 * the last element. */
static bool go_home(struct mk_xmlstream *x, const char *unread, size_t n)
{
	struct mk_worker *home = x->home;

	x->home = NULL;
	if (home != mk_self && !x->is_heard_out && mk_link_move(x->link, home, at_home, unread, n))
		return true;
	x->arrived(x);
	return false;
}

static void take_input(struct mk_xmlstream *x, const char *p, size_t n);

static void go_on(struct mk_xmlstream *x)
{
	x->is_held = false;
	mk_link_pause_for(x->link, MK_PAUSED_BY_STREAM, false);
	take_input(x, "", 0);
}

static void rate_allows(struct mk_wtimer *t)
{
	struct mk_xmlstream *x = MK_CONTAINER(t, struct mk_xmlstream, timer);

	x->lacks_room = x->lacks_room && (!mk_admission_may_resume((uintptr_t)x) || is_far_ahead() ||
		(x->payer != 0 && mk_admission_is_ahead(x->payer)));
	if (x->lacks_room)
		mk_wtimer_start(t, MK_ADMISSION_POLL_MS, rate_allows);
	else
		go_on(x);
}

static void next_part(struct mk_share *s)
{
	struct mk_xmlstream *x = MK_CONTAINER(s, struct mk_xmlstream, share);

	x->waits_for_turn = false;
	if (x->is_over)
		leave(x);
	else
		go_on(x);
}

/* After an element: pauses the stream if it exceeds its rate, has to wait for storage, or has used its share
 * of the loop iteration. */
static void hold_if_due(struct mk_xmlstream *x, bool has_more)
{
	if (x->too_fast > 0) {
		mk_wtimer_start(&x->timer, x->too_fast / 1000 + 1, rate_allows);
		x->too_fast = 0;
	} else if (x->lacks_room) {
		mk_wtimer_start(&x->timer, MK_ADMISSION_POLL_MS, rate_allows);
	} else if (mk_share_is_used(&x->share, 0, MK_STANZA_COST) && has_more) {
		x->waits_for_turn = true;
		mk_share_wait(&x->share, 0, next_part);
	} else {
		return;
	}
	x->is_held = true;
	mk_link_pause_for(x->link, MK_PAUSED_BY_STREAM, true);
}

/* Processes the buffered partial input, followed by these bytes. */
static void take_input(struct mk_xmlstream *x, const char *p, size_t n)
{
	size_t start = 0, pos = 0;

	if (x->has_ended)
		return;
	if (x->partial.n != 0) {
		pos = x->scanned;
		mk_buf_add(&x->partial, p, n);
		p = x->partial.p;
		n = x->partial.n;
	}
	x->is_busy = true;
	while (pos < n && !x->is_over && !x->has_ended && !x->is_held) {
		const struct mk_scan_limits limits = limits_of(x);
		size_t used = pos == start ? read_plain(x, &limits, p + pos, n - pos) : 0;
		if (used != 0) {
			pos += used;
			take_element(x);
		} else {
			enum mk_scan_result r = mk_scan_feed(&x->scan, &limits, p + pos, n - pos, &used);
			pos += used;
			if (r == MK_SCAN_LIMIT && may_skip(x)) {
				/* Scan it again from its start, only to find its end. */
				x->skipped = copy_tag(p + start, n - start);
				mk_scan_init_at(&x->scan, true);
				pos = start;
				continue;
			}
			if (r == MK_SCAN_MORE) {
				if (x->skipped != NULL)
					start = pos;
				else if (x->has_header && mk_input_begins_stream(p + start, n - start))
					end(x, MK_LINK_ERROR, "policy-violation", "the stream is "
						"open already");
				break;
			}
			handle(x, r, p + start, pos - start);
		}
		if (x->has_begun_tls && !x->is_over) {
			while (pos < n && mk_xml_is((unsigned char)p[pos], MK_XC_SPACE))
				pos++;
			if (pos != n)
				end(x, MK_LINK_ERROR, NULL, NULL);
		}
		x->has_begun_tls = false;
		if (x->home != NULL && !x->is_over && go_home(x, p + pos, n - pos))
			n = pos;
		else if (!x->is_over && !x->is_heard_out)
			hold_if_due(x, pos < n);
		start = pos;
	}
	if (!x->is_over && start == n) {
		mk_buf_free(&x->partial);
	} else if (!x->is_over && x->partial.n != 0) {
		memmove(x->partial.p, p + start, n - start);
		x->partial.n = n - start;
	} else if (!x->is_over) {
		mk_buf_add(&x->partial, p + start, n - start);
	}
	x->scanned = pos - start;
	leave(x);
}

static void on_data(struct mk_link *l, const char *p, size_t n) { take_input(mk_link_data(l), p, n); }

static void on_drained(struct mk_link *l)
{
	struct mk_xmlstream *x = mk_link_data(l);

	if (x->ops->drained == NULL)
		return;
	x->is_busy = true;
	x->ops->drained(x);
	leave(x);
}

static const struct mk_link_ops link_ops = {
	.size = sizeof link_ops, .data = on_data, .closed = on_closed, .drained = on_drained
};

static struct mk_xmlstream *stream_of(const struct mk_link *l)
{
	return l->ops == &link_ops ? l->data : NULL;
}

void mk_xmlstream_reached(struct mk_link *l)
{
	struct mk_xmlstream *x = stream_of(l);

	if (x == NULL || !x->implies_headers || l->acceptor != NULL)
		return;
	x->is_busy = true;
	x->ops->opened(x, &no_header);
	leave(x);
}

void mk_xmlstream_hear_out(struct mk_link *l)
{
	struct mk_xmlstream *x = stream_of(l);

	if (x == NULL || !x->is_held)
		return;
	x->is_heard_out = true;
	go_on(x);
}

void mk_xmlstream_part(struct mk_link *l)
{
	struct mk_xmlstream *x = stream_of(l);

	if (x == NULL)
		return;
	if (x->ops->parting != NULL && !x->ops->parting(x)) {
		/* The new process may be using the connection and its TLS keys. */
		x->is_open = false;
		x->is_finished = true;
		return;
	}
	say_end(x, "system-shutdown", NULL);
	mk_link_close(l);
}

/* ---- out ------------------------------------------------------------------------------------ */

static void add_attr(struct mk_buf *b, const char *name, const char *value)
{
	if (value == NULL)
		return;
	mk_buf_printf(b, " %s='", name);
	mk_escape_attr(b, value, strlen(value));
	mk_buf_addc(b, '\'');
}

void mk_xmlstream_open(struct mk_xmlstream *x, const struct mk_xmlstream_header *h)
{
	struct mk_buf *b = &mk_self->scratch;

	mk_buf_clear(b);
	MK_BUF_LIT(b, "<?xml version='1.0'?><stream:stream xmlns:stream='" MK_NS_STREAM "'");
	add_attr(b, "xmlns", x->content);
	if (h->has_dialback)
		add_attr(b, "xmlns:db", MK_NS_DIALBACK);
	add_attr(b, "from", h->from);
	add_attr(b, "to", h->to);
	add_attr(b, "id", h->id);
	add_attr(b, "version", h->version);
	mk_buf_addc(b, '>');
	mk_link_send(x->link, b->p, b->n);
	x->is_open = true;
}

void mk_xmlstream_write(struct mk_xmlstream *x, const struct mk_elem *e)
{
	struct mk_buf *b = &mk_self->scratch;

	if (x->is_over || x->is_finished)
		return;
	mk_buf_clear(b);
	mk_elem_render(b, e, MK_NS_CLIENT);
	mk_link_send(x->link, b->p, b->n);
}

size_t mk_xmlstream_send_within(struct mk_xmlstream *x, struct mk_stanza *s, const struct mk_jid *to,
	size_t max)
{
	struct mk_buf *b = &mk_self->scratch;
	size_t n;

	mk_stanza_seal(s);
	mk_buf_clear(b);
	mk_stanza_render(b, s, to);
	n = b->n;
	if (n <= max && !x->is_over && !x->is_finished)
		mk_link_send(x->link, b->p, n);
	return n;
}

void mk_xmlstream_send(struct mk_xmlstream *x, struct mk_stanza *s, const struct mk_jid *to)
{
	mk_xmlstream_send_within(x, s, to, SIZE_MAX);
}

/* ---- its life -------------------------------------------------------------------------------- */

/* Outgoing connections get the same input rate limits as incoming ones. */
static void shape(const struct mk_inst *i, struct mk_xmlstream *x)
{
	struct mk_link *l = x->link;
	struct mk_config_shaper r = l->acceptor != NULL ? mk_acceptor_rates(l->acceptor)
	                                                : mk_acceptor_rates_of(i);

	mk_shaper_init(&x->stanzas, (uint32_t)r.peer_stanza_rate, (uint32_t)r.peer_stanza_burst);
	if (l->acceptor == NULL && r.byte_rate != 0)
		mk_conn_limit(&l->conn, (uint32_t)r.byte_rate, (uint32_t)r.byte_burst);
}

struct mk_xmlstream *mk_xmlstream_over(struct mk_inst *i, struct mk_link *l, const char *content,
	const struct mk_xmlstream_ops *f, void *data)
{
	struct mk_xmlstream *x = mk_alloc(sizeof *x);

	x->link = l;
	x->content = mk_known(content, strlen(content));
	if (x->content == NULL)
		x->content = x->own_content = mk_strdup(content);
	x->ops = f;
	x->data = data;
	mk_scan_init(&x->scan, false);
	mk_link_give(l, i, &link_ops, x);
	shape(i, x);
	return x;
}

void *mk_xmlstream_data(const struct mk_xmlstream *x) { return x->data; }
struct mk_link *mk_xmlstream_link(const struct mk_xmlstream *x) { return x->link; }

void mk_xmlstream_imply_headers(struct mk_xmlstream *x)
{
	x->implies_headers = x->is_open = x->has_header = true;
	mk_scan_init_at(&x->scan, true);
}

void mk_xmlstream_restart(struct mk_xmlstream *x)
{
	x->is_open = x->has_header = false;
	mk_scan_init(&x->scan, false);
}

int mk_xmlstream_start_tls(struct mk_xmlstream *x, const struct mk_link_tls *tls, const char *name)
{
	int r = mk_link_start_tls(x->link, tls, name);

	if (r < 0)
		return r;
	mk_xmlstream_restart(x);
	x->has_begun_tls = true;
	return 0;
}

void mk_xmlstream_go_home(struct mk_xmlstream *x, const struct mk_jid *bare,
	void (*arrived)(struct mk_xmlstream *x))
{
	mk_assert(x->is_busy);
	x->home = mk_home_of(bare);
	x->arrived = arrived;
}

/* ---- to the new process of an upgrade ----------------------------------------------------------- */

int mk_xmlstream_make_accepted(struct mk_xmlstream *x, const struct mk_xmlstream_ops *f, void *data)
{
	int r = mk_link_count_as_accepted(x->link);

	if (r == 0) {
		x->ops = f;
		x->data = data;
	}
	return r;
}

bool mk_xmlstream_can_pack(const struct mk_xmlstream *x)
{
	/* The beginning of a skipped element is gone, so the new process could not find its end. */
	return !x->is_over && !x->is_finished && !x->has_ended && x->error == NULL && x->skipped == NULL &&
	       mk_link_can_pack(x->link);
}

void mk_xmlstream_pack(struct mk_xmlstream *x, const struct mk_jid *home, struct mk_pack *p)
{
	size_t part = mk_pack_part(p);

	mk_assert(mk_xmlstream_can_pack(x) && x->ops->pack != NULL);
	mk_pack_int(p, mk_self->index);
	mk_pack_jid(p, home);
	mk_link_pack(x->link, p);
	mk_pack_int(p, x->is_open);
	mk_pack_int(p, x->has_header);
	mk_pack_int(p, x->implies_headers);
	mk_pack_int(p, x->allowed);
	mk_pack_str(p, mk_strz(x->seed));
	mk_pack_str(p, (struct mk_str){ x->partial.p, x->partial.n });
	x->ops->pack(x, p);
	mk_pack_part_end(p, part);
}

/* If the number of workers has changed, each of them reads every stream, and exactly one takes it. */
static bool is_for_this_worker(struct mk_unpack *u)
{
	unsigned worker = (unsigned)mk_unpack_int(u, 0, UINT16_MAX);
	struct mk_jid *home = mk_unpack_jid(u);
	bool is_here = home != NULL ? mk_home_of(home) == mk_self
	                            : worker % mk_worker_count == mk_self->index;

	mk_jid_unref(&home);
	return is_here;
}

/* The scanner's state is not packed: it reads the unhandled input again. */
static void unpack_state(struct mk_xmlstream *x, struct mk_unpack *u)
{
	struct mk_str seed, input;
	uint32_t allowed;

	x->is_open = mk_unpack_int(u, 0, 1) != 0;
	x->has_header = mk_unpack_int(u, 0, 1) != 0;
	x->implies_headers = mk_unpack_int(u, 0, 1) != 0;
	allowed = (uint32_t)mk_unpack_int(u, 0, UINT32_MAX);
	if (allowed != 0)
		mk_xmlstream_allow(x, allowed);
	seed = mk_unpack_str(u);
	if (seed.p != NULL)
		x->seed = mk_strndup(seed.p, seed.n);
	input = mk_unpack_str(u);
	if (input.n != 0)
		mk_buf_add(&x->partial, input.p, input.n);
	mk_scan_init_at(&x->scan, x->has_header);
}

/* Timers don't run before the old process has committed the upgrade. */
static void start_unpacked(struct mk_wtimer *t)
{
	struct mk_xmlstream *x = MK_CONTAINER(t, struct mk_xmlstream, timer);

	mk_conn_start(&x->link->conn);
	mk_conn_flush(&x->link->conn);
	x->is_busy = true;
	x->ops->continued(x);
	take_input(x, "", 0);
}

int mk_xmlstream_unpack(struct mk_inst *i, struct mk_unpack *all, const char *content,
	const struct mk_xmlstream_ops *f, uint32_t version)
{
	struct mk_unpack u = mk_unpack_part(all);
	struct mk_xmlstream *x;
	struct mk_link *l;

	if (!is_for_this_worker(&u))
		return mk_unpack_ok(&u) ? 0 : -MK_EINVAL;
	l = mk_link_unpack(&u);
	if (l == NULL)
		return -MK_EINVAL;
	x = mk_xmlstream_over(i, l, content, f, NULL);
	mk_assert(x->ops->continued != NULL);
	unpack_state(x, &u);
	if (mk_unpack_ok(&u))
		x->data = f->unpack(i, x, &u, version);
	if (x->data == NULL) {
		/* Nothing may be written: the old process goes on with it if the upgrade fails. */
		mk_conn_fail(&l->conn, MK_CONN_ERROR);
		mk_xmlstream_close(x, NULL, NULL);
		return -MK_EINVAL;
	}
	mk_wtimer_start(&x->timer, 0, start_unpacked);
	return 0;
}
