/*
 * stream/output.c - writes a stream's header, features, elements and errors
 *
 * Runs on the stream's worker. Output is sent at the end of the loop iteration. Presence and room
 * broadcasts may be delayed by a few more iterations (net/README.md).
 */
#include "stream/stream.h"

#include <meerkat/memory.h>
#include "base/cluster_ops.h"
#include "base/metric.h"
#include "domain/traffic.h"
#include "loop/gather.h"
#include "loop/worker.h"
#include "plugin/workaround.h"
#include "session/backlog.h"
#include "stream/carry.h"
#include "stream/mongooseim.h"
#include "xml/refusal.h"
#include "base/ban.h"

void mk_stream_writez(struct mk_stream *st, const char *xml)
{
	mk_stream_put(st, xml, strlen(xml));
}

void mk_stream_say_end(struct mk_stream *st)
{
	mk_stream_writez(st, mk_stream_is_framed(st) ? "<close xmlns='" MK_NS_FRAMING "'/>"
		: "</stream:stream>");
	mk_stream_let_all_out(st);
}

void mk_stream_write(struct mk_stream *st, const struct mk_elem *e)
{
	struct mk_buf *b = &mk_self->scratch;

	MK_CHECK(st, MK_STREAM_MAGIC);
	if (st->phase == MK_PHASE_CLOSED)
		return;
	if (mk_stream_workaround_at(st, MK_WA_ERROR_CODES) && mk_streq(mk_elem_attr(e, "type"), "error")) {
		const struct mk_elem *coded = mk_mongooseim_error(e);

		e = coded != NULL ? coded : e;
	}
	mk_buf_clear(b);
	mk_elem_render(b, e, mk_stream_outer_ns(st));
	mk_stream_put(st, b->p, b->n);
}

void mk_stream_soon(const struct mk_stream *st)
{
	/* Includes the connection that follows the stream in memory. A link's stream has none, but
	 * checking that would cost what this saves. */
	mk_prefetch(&st->jid, sizeof(struct mk_tcp_stream) - offsetof(struct mk_stream, jid));
}

void mk_stream_make_room(struct mk_stream *st, size_t n)
{
	if (st->conn->out.limit != 0 && n > mk_stream_mark_bytes(st))
		st->conn->out.limit = n < UINT32_MAX / 8 ? (uint32_t)n * 4 : UINT32_MAX / 2;
}

bool mk_stream_is_congested(struct mk_stream *st)
{
	const uint32_t mark = mk_stream_mark_bytes(st);
	uint64_t waiting = st->conn->out.bytes, withheld = mk_stream_withheld(st);

	if (st->link != NULL && st->link->is_apart) {
		waiting = st->link->framing->unsent(st->link);
		if (waiting < mk_apart_fresh(st->link))
			waiting = mk_apart_fresh(st->link);
	} else if (waiting + withheld > mark) {
		waiting = mk_conn_unsent(st->conn);
	}
	return waiting + withheld > mark;
}

void mk_stream_drained(struct mk_stream *st)
{
	if (st->session != NULL)
		mk_backlog_wake(st->session);
	else if (st->phase == MK_PHASE_FRONT)
		mk_relayed_conn_drained(st);
}

void mk_stream_set_away(struct mk_stream *st, bool is_away)
{
	MK_CHECK(st, MK_STREAM_MAGIC);
	if (st->session != NULL)
		st->session->flags = (st->session->flags & ~MK_SES_AWAY) | (is_away ? MK_SES_AWAY : 0);
	if (st->phase == MK_PHASE_FRONT)
		mk_relayed_conn_set_away(st, is_away);
	else if (st->session != NULL && !mk_session_has_acks(st->session))
		mk_session_pause(st->session, is_away);
}

void mk_link_set_retryable(struct mk_link *l, bool is_retryable)
{
	MK_CHECK(l, MK_LINK_MAGIC);
	l->conn.is_retryable = is_retryable;
}

static __attribute__((noinline)) void check_congestion(struct mk_stream *st)
{
	st->conn->is_retryable = st->session != NULL && (st->session->flags & MK_SES_ACKS);
	if (st->session != NULL && !(st->session->flags & MK_SES_BACKLOG) && mk_stream_is_congested(st))
		mk_backlog_begin(st->session);
}

/* With MongooseIM's code, and without the mark of a refusal. False: s needs neither, and is not rendered. */
static __attribute__((noinline)) bool render_error(const struct mk_stream *st, struct mk_buf *b,
	const struct mk_stanza *s, const struct mk_jid *to)
{
	struct mk_elem *e = mk_stream_workaround_at(st, MK_WA_ERROR_CODES)
		? mk_mongooseim_error(mk_stanza_elem(s)) : NULL;

	if (e == NULL && mk_stanza_is_refusal(s))
		e = mk_elem_copy(&mk_self->turn, mk_stanza_elem(s));
	if (e == NULL)
		return false;
	mk_refusal_unmark(e);
	if (to != NULL)
		mk_elem_set(e, "to", mk_jid_full(to));
	mk_elem_render(b, e, mk_stream_outer_ns(st));
	return true;
}

void mk_stream_send_stanza(struct mk_stream *st, struct mk_stanza *s, const struct mk_jid *to)
{
	struct mk_buf *b = &mk_self->scratch;

	if (st->phase == MK_PHASE_CLOSED)
		return;
	mk_metric_bump(mk_stream_metrics.out[s->kind], 1);
	mk_buf_clear(b);
	if (MK_LIKELY(s->type != MK_TYPE_ERROR) || !render_error(st, b, s, to)) {
		if (mk_stream_is_framed(st))
			mk_stanza_render_alone(b, s, to);
		else
			mk_stanza_render(b, s, to);
	}
	if (MK_UNLIKELY(mk_stream_workaround_at(st, MK_WA_TRAFFIC_METRICS)))
		mk_traffic_count(st->domain->type->name, MK_TRAFFIC_OUT, b->n, mk_self->now);
	/* A message that is stored leaves at once: from here on the journal may forget it. */
	if (s->kind == MK_IQ || mk_sealed_is_durable(s)) {
		mk_stream_put(st, b->p, b->n);
	} else {
		mk_conn_may_wait(st->conn, true);
		mk_may_gather = s->kind == MK_PRESENCE && mk_gather_count();
		mk_stream_put(st, b->p, b->n);
		mk_may_gather = false;
		mk_conn_may_wait(st->conn, false);
	}
	if (MK_UNLIKELY(st->conn->out.bytes > mk_stream_mark_bytes(st) || st->link != NULL ||
	                (st->flags & MK_ST_WITHHELD)))
		check_congestion(st);
}

void mk_stream_send_header(struct mk_stream *st)
{
	struct mk_buf *b = &mk_self->scratch;
	char id[40];

	mk_token(id, sizeof id, 16);
	mk_buf_clear(b);
	if (!mk_stream_is_framed(st))
		MK_BUF_LIT(b, "<?xml version='1.0'?><stream:stream xmlns='" MK_NS_CLIENT
			"' xmlns:stream='" MK_NS_STREAM "' version='1.0' xml:lang='en' id='");
	else
		MK_BUF_LIT(b, "<open xmlns='" MK_NS_FRAMING "' version='1.0' xml:lang='en' id='");
	mk_buf_addz(b, id);
	mk_buf_addc(b, '\'');
	if (st->domain != NULL) {
		MK_BUF_LIT(b, " from='");
		mk_escape_attr(b, mk_jid_full(st->domain->jid), st->domain->jid->full_n);
		mk_buf_addc(b, '\'');
	}
	/* RFC 6120 4.7.2: to whom, once we know; before, what it said itself. */
	const char *to = st->jid != NULL ? mk_jid_full(st->jid)
	               : st->login != NULL ? st->login->from : NULL;
	if (to != NULL) {
		MK_BUF_LIT(b, " to='");
		mk_escape_attr(b, to, strlen(to));
		mk_buf_addc(b, '\'');
	}
	mk_buf_addz(b, mk_stream_is_framed(st) ? "/>" : ">");
	mk_stream_put(st, b->p, b->n);
	st->flags |= MK_ST_HEADER_SENT;
}

static void open_tag(const struct mk_stream *st, struct mk_buf *b, const char *name)
{
	MK_BUF_LIT(b, "<stream:");
	mk_buf_addz(b, name);
	if (mk_stream_is_framed(st))
		MK_BUF_LIT(b, " xmlns:stream='" MK_NS_STREAM "'");
	mk_buf_addc(b, '>');
}

/* The stream features that plugins add, or NULL. */
static struct mk_elem *features_of_plugins(struct mk_stream *st, uint32_t state)
{
	const struct mk_dispatch *d = mk_dispatch(st->domain->type);
	struct mk_elem *f = NULL;

	for (uint32_t i = 0; i < d->feature_count; i++) {
		if (!(d->features[i].r->states & state))
			continue;
		if (f == NULL)
			f = mk_elem_new(&mk_self->turn, "features", MK_NS_STREAM);
		d->features[i].r->fn(d->features[i].inst, st, f);
	}
	return f;
}

void mk_stream_send_features(struct mk_stream *st)
{
	const uint8_t mode = st->acceptor->tls_mode;
	const uint32_t state = mk_stream_state(st);
	const bool has_tls = state == MK_STREAM_OPEN && !mk_stream_is_encrypted(st) &&
		st->acceptor->tls != NULL && (mode == MK_TLS_STARTTLS || mode == MK_TLS_STARTTLS_REQUIRED);
	const bool tls_first = has_tls && mode == MK_TLS_STARTTLS_REQUIRED;
	const struct mk_elem *more = tls_first ? NULL : features_of_plugins(st, state);
	struct mk_buf *b = &mk_self->scratch;

	mk_buf_clear(b);
	/* The stream's own prefix, which the header declared, if there is one. */
	open_tag(st, b, "features");
	if (tls_first)
		MK_BUF_LIT(b, "<starttls xmlns='" MK_NS_TLS "'><required/></starttls>");
	else if (has_tls)
		MK_BUF_LIT(b, "<starttls xmlns='" MK_NS_TLS "'/>");
	if (state == MK_STREAM_OPEN && !tls_first)
		mk_sasl_features(st, b);
	else if (state == MK_STREAM_AUTHED)
		mk_bind_features(st, b);
	for (const struct mk_elem *c = more != NULL ? mk_elem_first(more) : NULL; c != NULL;
	     c = mk_elem_next(c))
		mk_elem_render(b, c, mk_stream_outer_ns(st));
	MK_BUF_LIT(b, "</stream:features>");
	mk_stream_put(st, b->p, b->n);
}

static bool is_hidden(const struct mk_stream *st)
{
	return st->link == NULL && st->domain == NULL && st->login != NULL && !st->login->speaks_xmpp &&
	       st->acceptor->hide_service;
}

void mk_stream_send_error(struct mk_stream *st, const char *condition, const char *text,
	const char *content, const struct mk_elem *detail)
{
	struct mk_buf *b = &mk_self->scratch;

	if (st->phase == MK_PHASE_CLOSED || st->phase == MK_PHASE_TLS || is_hidden(st))
		return;
	if (!(st->flags & MK_ST_HEADER_SENT))
		mk_stream_send_header(st);
	/* The name of RFC 3920. */
	if (strcmp(condition, "not-well-formed") == 0 &&
	    (st->domain != NULL ? mk_stream_workaround_at(st, MK_WA_STREAM_ERRORS)
	     : mk_any_type_workaround(&mk_core_workarounds[MK_WA_STREAM_ERRORS])))
		condition = "xml-not-well-formed";
	mk_buf_clear(b);
	open_tag(st, b, "error");
	mk_buf_addc(b, '<');
	mk_buf_addz(b, condition);
	MK_BUF_LIT(b, " xmlns='" MK_NS_STREAMS "'>");
	if (content != NULL)
		mk_escape_text(b, content, strlen(content));
	MK_BUF_LIT(b, "</");
	mk_buf_addz(b, condition);
	mk_buf_addc(b, '>');
	if (detail != NULL)
		mk_elem_render(b, detail, mk_stream_outer_ns(st));
	if (text != NULL) {
		MK_BUF_LIT(b, "<text xml:lang='en' xmlns='" MK_NS_STREAMS "'>");
		mk_escape_text(b, text, strlen(text));
		MK_BUF_LIT(b, "</text>");
	}
	MK_BUF_LIT(b, "</stream:error>");
	mk_stream_put(st, b->p, b->n);
	mk_stream_say_end(st);
	mk_metric_bump(mk_stream_metrics.errors, 1);
}
