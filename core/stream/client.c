/*
 * stream/client.c - handles a client's stream header and elements
 *
 * Runs on the stream's worker. A stanza goes on to its session's chain.
 */
#include "stream/stream.h"

#include "base/metric.h"
#include "loop/worker.h"
#include "plugin/workaround.h"
#include "store/store.h"
#include "stream/carry.h"
#include "stream/mongooseim.h"
#include "store/admission.h"
#include "base/ban.h"

#define HUNG_UP_USEC (300 * INT64_C(1000000))  /* how long a departed client's input waits for room */

static char *keep(const char *z) { return z != NULL && *z != '\0' ? mk_strdup(z) : NULL; }

/* "1.0", or what comes after it: the lower of both counts (RFC 6120 4.7.5). */
static bool version_is_known(const char *v)
{
	const char *dot = v != NULL ? strchr(v, '.') : NULL;
	int64_t major, minor;

	return dot != NULL &&
	       mk_parse_int((struct mk_str){ v, (size_t)(dot - v) }, 1, 999999, &major) == 0 &&
	       mk_parse_int(mk_strz(dot + 1), 0, 999999, &minor) == 0;
}

void mk_client_opened(struct mk_stream *st, const struct mk_stream_header *h)
{
	struct mk_domain *d = NULL;
	struct mk_jid *to = NULL;

	st->login->stepped = mk_self->now;
	st->login->speaks_xmpp |= h->is_stream;
	mk_free(st->login->from);
	st->login->from = NULL;
	if (h->to != NULL && mk_jid_parsez(h->to, &to) == 0 && to->local_n == 0 && mk_jid_is_bare(to))
		d = mk_domain_of(to);
	if (to != NULL)
		mk_jid_unref(&to);
	if (st->domain == NULL || d != NULL)
		st->domain = d;
	if (h->from != NULL && strlen(h->from) < 3072 && st->jid == NULL)
		st->login->from = keep(h->from);
	if (!h->is_stream || strcmp(h->xmlns, MK_NS_CLIENT) != 0) {
		mk_stream_fail(st, "invalid-namespace", NULL);
		return;
	}
	if (!version_is_known(h->version) ||
	    (mk_stream_workaround_at(st, MK_WA_STRICT_STREAMS) && strcmp(h->version, "1.0") != 0)) {
		mk_stream_fail(st, "unsupported-version", NULL);
		return;
	}
	if (d == NULL) {
		mk_stream_fail(st, "host-unknown", h->to == NULL ? "the header has no 'to'"
			: mk_arena_printf(&mk_self->turn, "%s is not a domain of this server", h->to));
		return;
	}
	/* A stream restart must not change the domain (S-04). */
	if (st->jid != NULL && !mk_str_eq(mk_jid_domain(st->jid), mk_jid_domain(d->jid))) {
		mk_stream_fail(st, "not-authorized", NULL);
		return;
	}
	/* A user in 'from' must be of this domain (XEP-0388 2.1). Anything else is ignored, as it grants
	 * nothing: Net::XMPP writes its host name there. */
	if (h->from != NULL && !atomic_load(&d->type->strips_from)) {
		struct mk_jid *from = NULL;
		bool ok = mk_jid_parsez(h->from, &from) < 0 || from->local_n == 0 ||
			(st->jid != NULL && mk_stream_workaround_at(st, MK_WA_STRICT_STREAMS)
				? mk_jid_bare_eq(from, st->jid)
				: mk_str_eq(mk_jid_domain(from), mk_jid_domain(d->jid)));
		if (from != NULL)
			mk_jid_unref(&from);
		if (!ok) {
			mk_stream_fail(st, "invalid-from", NULL);
			return;
		}
	}
	mk_stream_told_set(st, MK_TOLD_LANG, h->lang != NULL && strlen(h->lang) < 64 ? h->lang : NULL);
	mk_stream_told_set(st, MK_TOLD_SEED, h->seed);
	mk_stream_send_header(st);
	if (st->link != NULL && st->link->see_other_uri != NULL && st->jid == NULL) {
		mk_stream_redirect_uri(st, st->link->see_other_uri);
		return;
	}
	st->phase = st->jid != NULL ? MK_PHASE_AUTHED : MK_PHASE_OPEN;
	mk_stream_send_features(st);
}

static void on_starttls(struct mk_stream *st)
{
	if (st->acceptor->tls == NULL || mk_stream_is_encrypted(st)) {
		mk_stream_writez(st, "<failure xmlns='" MK_NS_TLS "'/>");
		mk_stream_say_end(st);
		mk_stream_shut(st, MK_CLOSE_LOST);
		return;
	}
	mk_stream_writez(st, "<proceed xmlns='" MK_NS_TLS "'/>");
	mk_conn_flush(st->conn);
	st->phase = MK_PHASE_TLS;
}

/* Everything of the clear stream is forgotten (RFC 6120 5.4.3.3, S-04). */
void mk_client_begin_tls(struct mk_stream *st)
{
	const char *domain = st->domain != NULL ? mk_domain_name_today(st->domain) : NULL;

	mk_sasl_drop(st);
	mk_entry_drop(st);
	st->login->request_region = 0;
	mk_free(st->login->from);
	st->login->from = NULL;
	mk_free(st->told);
	st->told = NULL;
	st->flags &= (uint16_t)~MK_ST_HEADER_SENT;
	if (mk_conn_start_tls_for(st->conn, st->acceptor->tls, domain) < 0)
		mk_stream_shut(st, MK_CLOSE_LOST);
}

void mk_client_secured(struct mk_stream *st)
{
	if (st->phase == MK_PHASE_TLS) {
		st->phase = MK_PHASE_HEADER;
		st->domain = NULL;
	}
}

static const struct mk_reg_nonza *nonza(struct mk_stream *st, const struct mk_elem *e,
	struct mk_inst **inst)
{
	if (st->domain == NULL)
		return NULL;
	const struct mk_dispatch *d = mk_dispatch(st->domain->type);
	for (uint32_t i = 0; i < d->nonza_count; i++)
		if (mk_elem_is(e, d->nonzas[i].r->name, d->nonzas[i].r->xmlns)) {
			*inst = d->nonzas[i].inst;
			return d->nonzas[i].r;
		}
	return NULL;
}

/* An element that is no stanza, or one before bind. */
void mk_client_nonza(struct mk_stream *st, const struct mk_elem *e)
{
	struct mk_inst *inst;
	const struct mk_reg_nonza *r;
	uint32_t state = mk_stream_state(st);

	if (st->session != NULL)
		mk_session_changed(st->session);
	if (mk_elem_is(e, "starttls", MK_NS_TLS)) {
		if (state == MK_STREAM_OPEN)
			on_starttls(st);
		else
			mk_stream_fail(st, "unsupported-stanza-type", NULL);
		return;
	}
	bool tls_first = st->acceptor->tls_mode == MK_TLS_STARTTLS_REQUIRED &&
	                 !mk_stream_is_encrypted(st);
	if (!tls_first && mk_sasl_element(st, e))
		return;
	/* No other element is accepted during a SASL exchange (XEP-0388 2.4). */
	r = tls_first || (st->login != NULL && st->login->sasl != NULL) ? NULL : nonza(st, e, &inst);
	if (r != NULL && (r->states & state)) {
		if (state == MK_STREAM_OPEN && mk_elem_is(e, "iq", MK_NS_CLIENT) && mk_entry_request(st, e))
			return;
		r->fn(inst, st, e);
		mk_stream_after_handler(st);
		return;
	}
	/* Many clients send these without checking for support (XEP-0352). */
	if (state == MK_STREAM_BOUND && (mk_elem_is(e, "active", MK_NS_CSI) ||
	                                 mk_elem_is(e, "inactive", MK_NS_CSI)))
		return;
	if (mk_streq(e->xmlns, MK_NS_SASL) || mk_streq(e->xmlns, MK_NS_SASL2))
		mk_stream_fail(st,
			tls_first && mk_stream_workaround_at(st, MK_WA_STREAM_ERRORS) ? "encryption-required"
			: "policy-violation", "authentication is not possible now");
	else if (mk_elem_is(e, "stream", MK_NS_STREAM))
		mk_stream_fail(st, "policy-violation", "the stream is open already");
	else if (state != MK_STREAM_OPEN && mk_stream_workaround_at(st, MK_WA_UNKNOWN_ELEMENTS))
		mk_mongooseim_unknown(st, e);
	else if (st->login != NULL && st->login->sasl2 != NULL &&
	         mk_stream_workaround_at(st, MK_WA_STREAM_ERRORS))
		mk_stream_fail(st, "invalid-namespace", NULL);
	else if (state != MK_STREAM_BOUND)
		mk_stream_fail(st, "not-authorized", NULL);
	else
		mk_stream_fail(st, "unsupported-stanza-type", NULL);
}

/* Whether 'from' is the client's own address (RFC 6120 8.1.2.1). */
/* RFC 6120 8.1.2.1 overrides `from`. Converse names a new resource there after it has resumed a session. */
static bool is_own(const struct mk_stream *st, const char *from)
{
	const struct mk_jid *own = st->session->jid;
	struct mk_jid *j = NULL;
	bool ok;

	if (strcmp(from, mk_jid_full(own)) == 0)
		return true;
	ok = mk_jid_parsez(from, &j) == 0 && mk_jid_bare_eq(j, own) &&
	     (mk_jid_eq(j, own) || mk_jid_is_bare(j) || !mk_stream_workaround_at(st, MK_WA_STRICT_STREAMS));
	if (j != NULL)
		mk_jid_unref(&j);
	return ok;
}

static void shaped_over(struct mk_wtimer *t)
{
	struct mk_stream *st = MK_CONTAINER(t, struct mk_pace, timer)->stream;

	mk_stream_timer_again(st);
	mk_stream_unblock(st);
}

/* The entity's queue, or write-behind's, is full: look again until there is room. */
static void queue_due(struct mk_wtimer *t)
{
	struct mk_stream *st = MK_CONTAINER(t, struct mk_pace, timer)->stream;

	if (st->session->entity->queue_n <= MK_QUEUE_MAX / 2 &&
	    mk_admission_may_resume(st->session->jid->bare_hash)) {
		shaped_over(t);
	} else if ((st->flags & MK_ST_LOST) && (st->session->flags & MK_SES_RESUMABLE)) {
		/* The client sends the rest again when it resumes. */
		mk_stream_shut(st, MK_CLOSE_LOST);
	} else if ((st->flags & MK_ST_LOST) && mk_self->now - st->last_in >= HUNG_UP_USEC) {
		mk_log(NULL, MK_WARN, "a departed client's input is dropped, as storage is too far behind",
			"jid=%s", mk_jid_full(st->session->jid));
		mk_stream_shut(st, MK_CLOSE_LOST);
	} else {
		mk_stream_timer_start(st, MK_ADMISSION_POLL_MS, queue_due);
	}
}

static void wait_for_queue(struct mk_stream *st)
{
	mk_stream_block(st);
	mk_stream_timer_start(st, MK_ADMISSION_POLL_MS, queue_due);
}

/* Whether the resource of typed reads otherwise in j. */
static bool is_renamed(const char *typed, const struct mk_jid *j)
{
	const char *resource;

	if (mk_jid_is_bare(j) || strcmp(typed, mk_jid_full(j)) == 0)
		return false;
	resource = strchr(typed, '/');
	return resource != NULL && !mk_str_eqz(mk_jid_resource(j), resource + 1);
}

/* MongooseIM takes type='available' for no type, and answers an IQ without an id with an empty one. */
static __attribute__((noinline)) void repair(const struct mk_stream *st, struct mk_stanza *s)
{
	if (!mk_stream_workaround_at(st, MK_WA_LENIENT_STANZAS))
		return;
	if (s->kind == MK_IQ && s->id == NULL) {
		mk_stanza_set_id(s, "");
	} else if (s->kind == MK_PRESENCE && mk_streq(mk_elem_attr(s->root, "type"), "available")) {
		mk_elem_set(s->root, "type", NULL);
		s->flags &= (uint8_t)~MK_STANZA_BAD_TYPE;
	}
}

void mk_client_stanza(struct mk_stream *st, struct mk_session *ses, struct mk_stanza *s,
	struct mk_given *given)
{
	const char *to_text = given->to != NULL ? given->to->value : NULL;
	struct mk_jid *to = NULL;

	mk_metric_bump(mk_stream_metrics.in[s->kind], 1);
	if (MK_UNLIKELY(st->conn->is_newcomer) && s->kind == MK_MESSAGE)
		st->conn->is_newcomer = false;
	if (MK_UNLIKELY(st->flags & MK_ST_AWAITS_SESSION))
		mk_mongooseim_session_begins(st);
	if (given->from != NULL && !is_own(st, given->from->value) &&
	    !atomic_load(&st->domain->type->strips_from)) {
		mk_stanza_unref(&s);
		mk_stream_fail(st, "invalid-from", NULL);
		return;
	}
	mk_stanza_put_from(s, given, ses->jid);
	if (st->told != NULL && s->lang == NULL && mk_stream_told(st, MK_TOLD_LANG) != NULL)
		mk_stanza_put_lang(s, given, mk_stream_told(st, MK_TOLD_LANG));
	if (to_text != NULL) {
		if (mk_jid_parse((struct mk_str){ to_text, given->to->value_n }, &to) < 0) {
			struct mk_stanza *e = mk_stanza_error(s, MK_ERR_JID_MALFORMED, NULL);
			mk_session_in_answered(ses);
			if (e != NULL) {
				/* The error is from the intended recipient, as the client spelled it
				 * (RFC 6120 8.3.2). */
				mk_elem_set(mk_stanza_root(e), "from", to_text);
				mk_session_deliver(ses, e, NULL);
				mk_stanza_unref(&e);
			}
			mk_stanza_unref(&s);
			return;
		}
		if (is_renamed(to_text, to))
			s->flags |= MK_STANZA_RENAMED;
		s->to_as_written = to_text;
		mk_stanza_put_to(s, given, to);
		mk_jid_unref(&to);
	}
	if (s->kind != MK_MESSAGE && ((s->flags & MK_STANZA_BAD_TYPE) || (s->kind == MK_IQ && s->id == NULL)))
		repair(st, s);
	/* RFC 6120 8.2.3: type is required and one of four; RFC 6121 4.7.1. */
	if (s->kind != MK_MESSAGE && (s->flags & MK_STANZA_BAD_TYPE)) {
		struct mk_stanza *e = mk_stanza_error(s, MK_ERR_BAD_REQUEST, NULL);
		mk_session_in_answered(ses);
		if (e != NULL) {
			mk_session_deliver(ses, e, NULL);
			mk_stanza_unref(&e);
		}
		mk_stanza_unref(&s);
		return;
	}
	if (s->kind == MK_IQ && mk_session_iq(ses, s)) {
		mk_session_in_answered(ses);
		mk_stanza_unref(&s);
		return;
	}
	if (!mk_session_in(ses, s) && st->phase == MK_PHASE_BOUND)
		wait_for_queue(st);
	else if (st->pace != NULL && st->pace->stanzas.rate != 0 && st->phase == MK_PHASE_BOUND) {
		int64_t wait = mk_shaper_take(&st->pace->stanzas, 1, mk_now_usec());
		if (wait > 0) {
			mk_stream_block(st);
			mk_stream_timer_start(st, wait / 1000 + 1, shaped_over);
		}
	}
}
