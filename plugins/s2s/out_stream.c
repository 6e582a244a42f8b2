/*
 * s2s/out_stream.c - sends and receives stanzas on an outgoing stream, and handles the stream's events
 */
#include "out.h"

#include <stdio.h>

#define FULL_BYTES 262144              /* unsent: the rest waits            */
#define LOOK_BYTES 65536               /* sent since the last look at that  */
#define TOO_LARGE_MS 600000            /* a size that has ended a stream is not tried for so long */

static void idle(struct mk_inst *i, void *data);

void stream_start_idle_timer(struct out *o)
{
	const struct settings *c = mk_inst_conf(inst(o));
	int64_t left = c->idle_timeout - (mk_now_usec() - o->used) / 1000;

	mk_timer_stop(&o->timer);
	o->timer = mk_timer_start(inst(o), left <= 0 ? 0 : left < c->ping ? left : c->ping, idle, o);
}

static void idle(struct mk_inst *i, void *data)
{
	const struct settings *c = mk_inst_conf(i);
	struct out *o = data;

	o->timer = NULL;
	if (mk_now_usec() - o->used < c->idle_timeout * 1000) {
		mk_link_send(mk_xmlstream_link(o->x), " ", 1);
		stream_start_idle_timer(o);
		return;
	}
	SAY(o, "Nobody has used the stream for a while: it was closed.");
	out_close(o);
}

/* The largest stanza that the server takes, as far as we know. */
static size_t max_bytes(const struct out *o)
{
	const struct remote *r = o->remote;
	size_t max = o->max_bytes != 0 ? o->max_bytes
		: (size_t)((const struct settings *)mk_inst_conf(inst(o)))->max_stanza_out;

	if (r->too_large != 0 && r->too_large <= max && mk_now_usec() < r->too_large_until)
		return r->too_large - 1;
	return max;
}

bool out_send(struct out *o, struct waiting *w)
{
	size_t memory = mk_stanza_bytes(w->stanza), max = max_bytes(o), size;

	if (o->is_full || !o->is_ready || acks_is_full(&o->acks) ||
	    (o->remote->all->stage == MK_DRAIN_UPGRADE && !out_can_resume(o)))
		return false;
	/* If this one ends the stream, those before it are acknowledged, and not sent twice. */
	if (memory > SAFE_BYTES && o->acks.counts)
		acks_flush(&o->acks);
	size = mk_xmlstream_send_within(o->x, w->stanza, w->to, max);
	if (size > max) {
		reject_outgoing(inst(o), w, mk_arena_printf(mk_turn_arena(),
			"it has %zu bytes, which is too large for the other server (at most %zu)",
			size, max));
		return true;
	}
	w->size = (uint32_t)size;
	mk_metric_add(inst(o), M_SENT, 1);
	o->used = mk_now_usec();
	o->sent += memory;
	acks_put(&o->acks, w);
	if (o->sent > LOOK_BYTES) {
		o->sent = 0;
		o->is_full = mk_link_unsent(mk_xmlstream_link(o->x)) > FULL_BYTES;
	}
	return true;
}

void out_drained(struct out *o)
{
	o->is_full = false;
	routes_flush(o);
}

static void on_drained(struct mk_xmlstream *x) { out_drained(mk_xmlstream_data(x)); }

void stream_resend(struct out *o)
{
	o->broke = 0;
	remote_back(o->remote, o, acks_take(&o->acks));
	routes_part(o);
	out_work(o);
	routes_flush(o);
}

/* Whether the server may write from and to these by this stream (XEP-0288 2.2). */
static bool may_write(const struct out *o, const struct mk_jid *from, const struct mk_jid *to)
{
	const struct route *t;

	if (from == NULL || to == NULL || !may_talk(inst(o), to, mk_jid_domain(from)))
		return false;
	t = route_find(o, to, from);
	if (t != NULL && t->is_open)
		return true;
	return o->is_zero && mk_claim_is_here(to) && (mk_str_eq(mk_jid_domain(from), domain_of(o)) ||
	       zero_proof(inst(o), mk_xmlstream_link(o->x), from) != NULL);
}

/* A stanza that can't be acknowledged any more is left to the server, which sends it again or tells its
 * sender. But during an upgrade, only a server that resumes streams would send it again. */
static bool is_too_late(const struct out *o)
{
	return o->acks.is_enabled && (o->remote->all->is_stopping ||
	                              (o->is_finished && (!o->is_drained || o->acks.id != NULL)));
}

static void on_skipped(struct mk_xmlstream *x, const struct mk_elem *tag, const char *why)
{
	struct out *o = mk_xmlstream_data(x);
	struct rejected r;

	if (!o->has_worked) {
		connect_next(o, MK_ERR_REMOTE_SERVER_TIMEOUT, "The server breaks the protocol.");
		return;
	}
	if (is_too_late(o))
		return;
	if (tag == NULL || mk_elem_is(tag, NULL, NS_CLIENT))
		o->acks.handled += o->acks.is_enabled;
	if (rejected_read(&r, tag) && o->is_bidi && may_write(o, r.from, r.to))
		reject_incoming(inst(o), &r, why);
	else
		mk_metric_add(inst(o), M_REFUSED, 1);
	rejected_free(&r);
}

static void on_stanza(struct out *o, const struct mk_elem *e)
{
	struct mk_stanza *s;
	int r = mk_xmlstream_stanza(o->x, &s);

	if (r == -MK_EJID) {
		on_skipped(o->x, e, "an address is malformed");
		return;
	}
	if (r < 0) {
		mk_metric_add(inst(o), M_REFUSED, 1);
		return;
	}
	if (!may_write(o, mk_stanza_from(s), mk_stanza_to(s))) {
		mk_stanza_unref(&s);
		mk_metric_add(inst(o), M_REFUSED, 1);
		mk_xmlstream_write(o->x, stream_error("invalid-from"));
		out_break(o, "The server writes for a domain that it has not proved, or to one that it may "
			"not write to.");
		return;
	}
	if (is_too_late(o)) {
		mk_stanza_unref(&s);
		return;
	}
	mk_metric_add(inst(o), M_RECEIVED, 1);
	o->used = mk_now_usec();
	acks_got(&o->acks, &s);
}

/* XEP-0198 */
void out_count(struct out *o, const struct mk_elem *e)
{
	uint32_t had = o->acks.n;

	switch (acks_element(&o->acks, e)) {
	case ACKS_NOTHING:
		break;
	case ACKS_FEWER:
		if (o->phase != ENDS) {
			routes_flush(o);
		} else if (o->acks.n < had) {
			out_await_end(o);
			out_finish(o);
		}
		break;
	case ACKS_READY:
		o->is_ready = true;
		stream_resend(o);
		break;
	case ACKS_WRONG:
		acks_refuse(&o->acks, mk_elem_attr(e, "h"));
		out_break(o, "The server has acknowledged more than it got.");
		break;
	}
}

static void on_element(struct mk_xmlstream *x, const struct mk_elem *e)
{
	struct out *o = mk_xmlstream_data(x);

	if (o->is_zero || (o->is_bidi && o->has_worked && mk_elem_is(e, NULL, NS_CLIENT))) {
		on_stanza(o, e);       /* nearly all are stanzas                */
	} else if (login_takes(o, e)) {
		return;
	} else if (mk_elem_is(e, NULL, NS_SM) && o->has_worked) {
		out_count(o, e);
	} else if (o->is_bidi && o->has_worked) {
		on_stanza(o, e);
	} else {
		/* Stanzas come by streams that the other side opens. */
		mk_metric_add(inst(o), M_REFUSED, 1);
	}
}

/* Whether a single stanza may be the reason for this stream error. */
static bool is_about_stanza(const char *condition)
{
	static const char *const all[] = { "bad-format", "improper-addressing", "invalid-from", "invalid-xml",
		"not-well-formed", "policy-violation", "restricted-xml", "unsupported-encoding",
		"unsupported-stanza-type" };

	for (size_t k = 0; k < sizeof all / sizeof *all; k++)
		if (strcmp(condition, all[k]) == 0)
			return true;
	return false;
}

/* False: no stanza in flight is large. */
static bool blame_largest(struct out *o)
{
	uint32_t size = acks_suspect(&o->acks);

	if (size == 0)
		return false;
	o->remote->too_large = size;
	o->remote->too_large_until = mk_now_usec() + TOO_LARGE_MS * INT64_C(1000);
	o->acks.tries = 0;
	return true;
}

/* Sending everything again would end the next stream, too. So the stanza has to be found: it is the largest
 * one, or else the one that ends a stream when it is alone in flight. */
void out_blame(struct out *o, const char *condition, const char *text)
{
	struct acks *a = &o->acks;
	struct remote *r = o->remote;

	if (a->n == 0 || a->x == NULL || a->resumes || !is_about_stanza(condition))
		return;
	if (strcmp(condition, "policy-violation") == 0 && blame_largest(o))
		return;
	if (a->counts && a->singly != 0 && a->n == 1) {
		reject_outgoing(inst(o), acks_give_up(a), mk_arena_printf(mk_turn_arena(),
			"the other server ends the stream over it (%s)", condition));
		record_quote(r->record, REJECTED, mk_strz(text));
		a->singly--;
		a->tries = 0;
	} else if (a->counts) {
		a->singly = a->n;
	}
}

static void on_closed(struct mk_xmlstream *x, enum mk_link_end why, const char *error)
{
	struct out *o = mk_xmlstream_data(x);
	const char *quote = mk_xmlstream_error_text(x);
	char text[256];

	if (quote != NULL && o->has_worked)
		out_blame(o, error, quote);
	/* A server that closes with the rest of a large stanza unread resets the connection, and its stream
	 * error is lost. */
	else if (why == MK_LINK_ERROR && o->has_worked && !o->acks.resumes && o->acks.tries >= TRIES_MAX - 1)
		blame_largest(o);
	acks_lost(&o->acks);
	o->places.left = places_remaining(o);
	o->places.now = 0;
	o->x = NULL;
	if (why == MK_LINK_STOPPED) {
		o->is_stopped = true;
		out_end(o, MK_ERR_REMOTE_SERVER_TIMEOUT, "this server stops");
		return;
	}
	snprintf(text, sizeof text, "%s: %s.", o->id == NULL ? "No stream" : "The stream ended",
		*error != '\0' ? error
		: why == MK_LINK_SLOW ? "the server takes nothing" : "the server closed it");
	if (!o->has_worked) {
		connect_next_quoting(o, strcmp(error, "host-unknown") == 0 ? MK_ERR_REMOTE_SERVER_NOT_FOUND
			: MK_ERR_REMOTE_SERVER_TIMEOUT, text, quote != NULL ? mk_strz(quote) : MK_STR_NONE);
		return;
	}
	SAY(o, "%s", text);
	if (quote != NULL)
		record_quote(o->remote->record, TO_IT, mk_strz(quote));
	out_reconnect(o);
}

/* What the server has not acknowledged has gone to the new program, which resumes the stream. */
static bool on_parting(struct mk_xmlstream *x)
{
	struct out *o = mk_xmlstream_data(x);

	if (out_is_packed(o) && (o->acks.id != NULL || mk_link_unsent(mk_xmlstream_link(x)) != 0))
		return false;
	acks_last(&o->acks);
	return true;
}

const struct mk_xmlstream_ops stream_ops = { .size = sizeof stream_ops, .opened = login_on_header,
	.element = on_element, .closed = on_closed, .drained = on_drained, .parting = on_parting,
	.skipped = on_skipped };
