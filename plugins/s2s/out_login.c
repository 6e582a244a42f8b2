/*
 * s2s/out_login.c - both sides of an outgoing stream prove their domains
 *
 * After TLS, the server's certificate is checked. We log in by our certificate (SASL EXTERNAL) or by dialback
 * keys, which also let further domains of either side use the stream. Where both operators have agreed on
 * it, there is no handshake but that of TLS (XEP-0361).
 */
#include "out.h"

#include <stdio.h>

#include "../lib/text/encode.h"

void login_cancel_posh(struct out *o)
{
	if (o->posh_lookup != NULL)
		o->posh_lookup->out = NULL;
	o->posh_lookup = NULL;
}

void login_reset(struct out *o)
{
	struct question *q;

	for (struct route *t = o->routes; t != NULL; t = t->beside) {
		/* The request to share the stream may be why the server ended it. */
		t->remote->stands_alone |= t->is_guest && t->is_asked && !t->is_open;
		t->is_guest = t->is_asked = t->is_open = false;
	}
	while ((q = o->asked) != NULL) {
		o->asked = q->next;
		q->next = o->remote->questions;
		o->remote->questions = q;
	}
}

void login_note_own_dns(const struct out *o)
{
	if (o->own_dns != NULL)
		SAY(o, "%s", o->own_dns);
}

bool login_awaits_dialback(const struct out *o)
{
	return o->phase == TALKS && !o->has_worked && o->routes != NULL && o->routes->is_asked;
}

void login_send_header(struct out *o)
{
	const struct mk_xmlstream_header h = { .size = sizeof h, .from = mk_jid_full(o->from),
		.to = mk_jid_full(o->remote->jid), .version = "1.0", .has_dialback = true };

	mk_xmlstream_open(o->x, &h);
}

static void own_dns_told(struct mk_inst *, const struct mk_names_answer *a, void *data)
{
	struct out *o = ((struct lookup *)data)->out;

	mk_free(data);
	if (o == NULL)
		return;
	o->own_lookup = NULL;
	if (a->status == MK_NAMES_FOUND)
		o->own_dns = mk_strdup(mk_arena_printf(mk_turn_arena(), OWN_DNS "leads to %s, port %u.",
			a->place[0]->address, a->place[0]->port));
	else if (a->status == MK_NAMES_NO_DOMAIN || a->status == MK_NAMES_NO_SERVICE)
		o->own_dns = mk_strdup(mk_arena_printf(mk_turn_arena(), OWN_DNS "leads nowhere: %s", a->why));
}

/* For `s2s why`, in case that dialback fails. Not where the settings replace DNS. */
static void look_up_ours(struct out *o)
{
	const struct mk_names_svc *svc;
	struct mk_inst *names;

	if (o->places.answer == NULL || o->own_dns != NULL || o->own_lookup != NULL ||
	    (svc = mk_service_get(inst(o), "names", 1, &names)) == NULL)
		return;
	o->own_lookup = mk_alloc(sizeof *o->own_lookup);
	o->own_lookup->out = o;
	svc->find(names, inst(o), mk_jid_domain(o->from), "_xmpps-server/" SERVICE, own_dns_told,
		o->own_lookup);
}

static void ask_for(struct out *o, struct route *t)
{
	const struct mk_jid *to = t->remote->jid;
	struct mk_elem *e = dialback_new("result", mk_jid_full(t->from), mk_jid_full(to), NULL, NULL);
	char key[KEY_SIZE], secrets[MK_SIGNING_KEYS][KEY_SIZE];

	dialback_secrets(inst(o), secrets);
	key_make(secrets[0], mk_jid_domain(to), mk_jid_domain(t->from), o->id, key);
	mk_elem_text_add(e, mk_strz(key));
	mk_xmlstream_write(o->x, e);
	if (!o->has_worked && !t->is_guest && mk_jid_eq(t->from, o->from))
		SAY(o, KEY_SENT);
	t->is_asked = true;
}

static void ask_about(struct out *o, struct question *q)
{
	struct mk_elem *e = dialback_new("verify", mk_jid_full(q->to), mk_jid_full(q->from), q->id, NULL);

	mk_elem_text_add(e, mk_strz(q->key));
	mk_xmlstream_write(o->x, e);
	q->next = o->asked;
	o->asked = q;
}

static void open_route(struct out *o, struct route *t)
{
	t->is_open = true;
	if (!o->has_worked) {
		o->has_worked = true;
		line_leave(&o->turn, o->remote->all);
		mk_metric_add(inst(o), M_OUT, 1);
		stream_start_idle_timer(o);
		if (o->is_zero || (o->offers.dialback_errors && is_encrypted(o) && !o->remote->stands_alone))
			share_begin(&o->share, o, places_current(o));
		places_clear(o);
		o->is_ready = acks_begin(&o->acks, inst(o), o->x, o->offers.acks);
		if (o->is_ready)
			stream_resend(o);
	}
	record_set(t->remote->record, STATE_OPEN);
	t->remote->failures = 0;
	t->remote->retry_at = 0;
	route_flush(t);
}

void login_open_routes(struct out *o, const struct route *end)
{
	struct route *t = o->routes, *next;

	for (; t != end; t = next) {
		next = t->beside;
		if (t->is_open || t->is_asked || (t->remote != o->remote && !t->is_guest))
			continue;
		if (o->is_zero || (o->has_logged_in && !t->is_guest && mk_jid_eq(t->from, o->from))) {
			bool is_first = !o->has_worked;
			open_route(o, t);
			/* stream_resend has seen to the others, and next may be gone. */
			if (is_first && o->is_ready)
				return;
		} else if (o->offers.dialback) {
			ask_for(o, t);
		} else {
			route_part(t, true);
		}
	}
}

void out_work_latest(struct out *o)
{
	if (o->phase == TALKS)
		login_open_routes(o, o->routes->beside);
}

void out_work(struct out *o)
{
	struct question *q;

	connect_refuse_questions(o);
	if (out_is_in_line(o) && out_is_urgent(o))
		line_go_first(&o->turn, o->remote->all);
	if (o->phase != TALKS)
		return;
	login_open_routes(o, NULL);
	while (o->offers.dialback && (q = remote_question(o->remote)) != NULL)
		ask_about(o, q);
}

/* Whether anybody uses it, or is about to. */
static bool is_of_use(const struct out *o) { return o->routes != NULL || o->asked != NULL; }

static void talk(struct out *o)
{
	o->phase = TALKS;
	o->used = mk_now_usec();
	if (o->routes == NULL) {
		remote_back(o->remote, o, acks_give_up(&o->acks));
		routes_part(o);
	}
	out_work(o);
	if (!is_of_use(o))
		out_close(o);
}

static void begin_at_once(struct out *o);

void login_on_header(struct mk_xmlstream *x, const struct mk_xmlstream_header *h)
{
	struct out *o = mk_xmlstream_data(x);

	if (o->id == NULL && mk_link_reached(mk_xmlstream_link(x)) > 0)
		SAY(o, "%s answers.", mk_link_remote(mk_xmlstream_link(x)));
	mk_free(o->id);
	o->id = mk_strdup(h->id != NULL ? h->id : "");
	o->offers.dialback = h->has_dialback;
	if (o->routes != NULL)
		look_up_ours(o);
	/* A server of before RFC 3920: no features come. */
	if (h->version != NULL)
		return;
	if (o->is_zero)
		begin_at_once(o);
	else if (settings_require(inst(o), domain_of(o)) != REQUIRE_NONE && !is_encrypted(o))
		connect_next(o, MK_ERR_REMOTE_SERVER_TIMEOUT, "The server offers no TLS.");
	else if (!o->offers.dialback)
		connect_next(o, MK_ERR_REMOTE_SERVER_TIMEOUT, "The server offers no way to log in.");
	else
		talk(o);
}

static void write_word(struct out *o, const char *name, const char *xmlns)
{
	mk_xmlstream_write(o->x, mk_elem_new(mk_turn_arena(), name, xmlns));
}

/* Whether the server's certificate proves that it has r, which DNS or settings place there. */
static bool has_certificate_of(const struct out *o, const struct remote *r,
	const struct mk_names_place *p, const char **why_out)
{
	const struct mk_link_proof proof = { .size = sizeof proof, .tls = s2s_of(inst(o))->tls,
		.domain = mk_jid_full(r->jid), .service = SERVICE,
		.host = p->is_proved ? p->host : NULL, .tlsa = p->tlsa, .tlsa_n = p->tlsa_n };

	return mk_link_proves(mk_xmlstream_link(o->x), &proof, why_out) == 0;
}

/* A domain that publishes TLSA records wants them enforced (RFC 7673 6). */
static bool needs_certificate(const struct remote *r, const struct mk_names_place *p)
{
	return settings_require(r->inst, mk_jid_domain(r->jid)) == REQUIRE_CERTIFICATE || p->tlsa_n != 0;
}

/* Looks at the server's certificate. False: it has to prove its domain, and does not. */
static bool judge(struct out *o)
{
	const struct mk_names_place *p = places_current(o);
	const char *why = NULL;
	char name[MK_LINK_NAME];

	if (has_certificate_of(o, o->remote, p, &why)) {
		SAY(o, "TLS: the server's certificate is right.");
		return true;
	}
	SAY(o, "TLS: the server's certificate proves nothing: %s.%s", why,
		needs_certificate(o->remote, p) ? "" : " " NOT_NEEDED);
	if (!needs_certificate(o->remote, p))
		return true;
	if (p->is_direct && p->tlsa_n == 0 &&
	    mk_link_peer_name(mk_xmlstream_link(o->x), s2s_of(inst(o))->tls, name, NULL) == 0)
		SAY(o, OTHER_DOMAIN "%s.", name);
	return false;
}

static bool offers_external(const struct mk_elem *features)
{
	const struct mk_elem *m = mk_elem_child(features, "mechanisms", NS_SASL);

	for (m = m != NULL ? mk_elem_first(m) : NULL; m != NULL; m = mk_elem_next(m))
		if (mk_elem_is(m, "mechanism", NS_SASL) && mk_str_eqz(mk_elem_text(m), "EXTERNAL"))
			return true;
	return false;
}

/* XEP-0178 3, step 10: some servers want to read the domain here, too. */
static void log_in(struct out *o)
{
	struct mk_elem *e = mk_elem_new(mk_turn_arena(), "auth", NS_SASL);
	struct mk_str from = mk_jid_domain(o->from);

	mk_elem_set(e, "mechanism", "EXTERNAL");
	mk_elem_text_add(e, base64_str(mk_turn_arena(), from.p, from.n));
	mk_xmlstream_write(o->x, e);
	o->phase = LOGS_IN;
}

static void go_by_dialback(struct out *o)
{
	if (o->offers.dialback)
		talk(o);
	else
		connect_next(o, MK_ERR_REMOTE_SERVER_TIMEOUT, o->was_refused
			? "The server does not take this server's certificate, and has no dialback."
			: "The server offers no way to log in.");
}

/* XEP-0288 2.2: before anybody logs in. */
static void offer_both_ways(struct out *o)
{
	if (o->is_bidi || !o->offers.bidi)
		return;
	/* The drain may be over, and then nobody would read what the peer writes. */
	if (o->remote->all->stage == MK_DRAIN_UPGRADE && !out_can_resume(o))
		return;
	write_word(o, "bidi", NS_BIDI);
	o->is_bidi = true;
}

/* Authenticates our domain, once the server is sufficiently authenticated. */
static void prove_ours(struct out *o)
{
	bool has_stanzas = o->routes != NULL;

	if (has_stanzas)
		offer_both_ways(o);
	if (has_stanzas && o->offers.external)
		log_in(o);
	else
		go_by_dialback(o);
}

static void give_up_certificate(struct out *o)
{
	connect_next(o, MK_ERR_REMOTE_SERVER_TIMEOUT,
		"The server has to prove its domain by a certificate.");
}

/* XEP-0361: the server may answer by this stream. */
static void begin_at_once(struct out *o)
{
	if (is_encrypted(o) && !judge(o)) {
		give_up_certificate(o);
		return;
	}
	SAY(o, "The stream has no handshake, as the settings say.");
	o->is_bidi = true;
	talk(o);
}

static void web_server_told(struct mk_inst *i, const struct mk_posh_answer *a, void *data)
{
	struct out *o = ((struct lookup *)data)->out;

	mk_free(data);
	if (o == NULL)
		return;
	o->posh_lookup = NULL;
	SAY(o, "POSH: %s", a->why);
	if (posh_proves(i, mk_xmlstream_link(o->x), o->remote->jid, a))
		prove_ours(o);
	else
		give_up_certificate(o);
}

/* Starts a POSH lookup (RFC 7711), unless there are TLSA records. False if none was started. */
static bool ask_web_server(struct out *o)
{
	struct mk_inst *posh;
	const struct mk_posh_svc *svc = mk_service_get(inst(o), "posh", 1, &posh);

	if (svc == NULL || places_current(o)->tlsa_n != 0)
		return false;
	o->posh_lookup = mk_alloc(sizeof *o->posh_lookup);
	o->posh_lookup->out = o;
	svc->find(posh, inst(o), domain_of(o), "xmpp-server", web_server_told, o->posh_lookup);
	return true;
}

/* XEP-0478. Before the login, a server may announce a lower limit that holds only until then. */
static void read_limits(struct out *o, const struct mk_elem *features)
{
	const struct settings *c = mk_inst_conf(inst(o));
	const struct mk_elem *limits = mk_elem_child(features, "limits", NS_LIMITS);
	int64_t n;

	if (limits != NULL && mk_parse_int(mk_elem_child_text(limits, "max-bytes", NS_LIMITS), SAFE_BYTES,
	                                   UINT32_MAX, &n) == 0 &&
	    (o->has_logged_in || n > c->max_stanza_out))
		o->max_bytes = (uint32_t)n;
}

static void on_features(struct out *o, const struct mk_elem *e)
{
	const struct mk_elem *dialback = mk_elem_child(e, "dialback", NS_DIALBACK_FEATURE);

	o->offers.dialback |= dialback != NULL;
	o->offers.dialback_errors |= dialback != NULL && mk_elem_child(dialback, "errors", NULL) != NULL;
	o->offers.acks = mk_elem_child(e, "sm", NS_SM) != NULL;
	o->offers.bidi = mk_elem_child(e, "bidi", NS_BIDI_FEATURE) != NULL;
	o->offers.external = offers_external(e);
	read_limits(o, e);
	if (o->has_logged_in) {
		talk(o);
	} else if (is_encrypted(o)) {
		if (judge(o))
			prove_ours(o);
		else if (!ask_web_server(o))
			give_up_certificate(o);
	} else if (mk_elem_child(e, "starttls", NS_TLS) != NULL) {
		write_word(o, "starttls", NS_TLS);
	} else if (settings_require(inst(o), domain_of(o)) != REQUIRE_NONE) {
		connect_next(o, MK_ERR_REMOTE_SERVER_TIMEOUT, "The server offers no TLS.");
	} else {
		go_by_dialback(o);
	}
}

static void on_sasl(struct out *o, const struct mk_elem *e)
{
	if (o->phase != LOGS_IN) {
		connect_next(o, MK_ERR_REMOTE_SERVER_TIMEOUT, "The server breaks the protocol.");
	} else if (mk_elem_is(e, "success", NULL)) {
		SAY(o, "The server takes this server's certificate.");
		o->has_logged_in = true;
		o->phase = CONNECTS;
		mk_xmlstream_restart(o->x);
		login_send_header(o);
	} else {
		const struct mk_elem *condition = mk_elem_first(e);
		SAY(o, "The server refuses this server's certificate: %s.",
			condition != NULL ? mk_elem_name(condition) : "it does not say why");
		record_quote(o->remote->record, TO_IT, mk_elem_child_text(e, "text", NULL));
		o->was_refused = true;
		o->phase = CONNECTS;
		go_by_dialback(o);
	}
}

bool out_takes_domain(const struct out *o, const struct remote *r, const struct mk_names_place *place)
{
	return o->phase == TALKS && o->is_ready && !o->has_enough && o->remote != r &&
	       o->is_zero == settings_zero(r->inst, mk_jid_domain(r->jid)) &&
	       (is_encrypted(o) || !place->is_direct) &&
	       (!needs_certificate(r, place) || has_certificate_of(o, r, place, NULL));
}

static struct route *asked_route(struct out *o, const struct mk_elem *e)
{
	struct mk_jid *from = domain_read(mk_elem_attr(e, "from"));
	struct mk_jid *to = domain_read(mk_elem_attr(e, "to"));
	struct route *t = from != NULL && to != NULL ? route_find(o, to, from) : NULL;

	if (t != NULL && (!t->is_asked || t->is_open))
		t = NULL;
	mk_jid_unref(&from);
	mk_jid_unref(&to);
	return t;
}

static const char *condition_of(const struct mk_elem *e)
{
	const struct mk_elem *error = mk_elem_child(e, "error", NULL);
	const struct mk_elem *c = error != NULL ? mk_elem_child(error, NULL, NS_STANZAS) : NULL;

	return c != NULL ? mk_elem_name(c) : "it does not say why";
}

static struct mk_str text_of(const struct mk_elem *e)
{
	const struct mk_elem *error = mk_elem_child(e, "error", NULL);

	return error != NULL ? mk_elem_child_text(error, "text", NULL) : MK_STR_NONE;
}

/* Whether the other side takes stanzas of one of our domains (XEP-0220 2.1.1). */
static void on_result(struct out *o, const struct mk_elem *e)
{
	const char *type = mk_elem_attr(e, "type");
	struct route *t = asked_route(o, e);
	char why[256];

	if (type == NULL && o->is_bidi) {
		/* Another domain of the server wants to write by this stream, too (XEP-0288 2.2). It can
		 * open its own. */
		mk_xmlstream_write(o->x, dialback_error("result", mk_elem_attr(e, "to"),
			mk_elem_attr(e, "from"), NULL, "resource-constraint"));
		return;
	}

	/* An unsolicited answer proves nothing (S-05). */
	if (t == NULL || type == NULL) {
		mk_metric_add(inst(o), M_REFUSED, 1);
		return;
	}
	if (strcmp(type, "valid") == 0) {
		record_say(t->remote->record, TO_IT, "Dialback: the server believes that this one is %s.",
			mk_jid_full(t->from));
		open_route(o, t);
		return;
	}
	if (o->has_worked && strcmp(condition_of(e), "resource-constraint") == 0) {
		o->has_enough = true;  /* it may take t on another one (2.5)    */
		route_part(t, false);
		return;
	}
	if (t->is_guest) {
		t->remote->stands_alone = true;
		route_part(t, false);
		return;
	}
	/* The server may demand the domain's certificate, which only a stream of its own can show. */
	if (!mk_jid_eq(t->from, o->from) && strcmp(condition_of(e), "not-authorized") == 0) {
		route_part(t, true);
		return;
	}
	if (strcmp(type, "invalid") == 0)
		snprintf(why, sizeof why, "Dialback: the server was told that this one is not %s.",
			mk_jid_full(t->from));
	else
		snprintf(why, sizeof why, "Dialback: the server refuses %s: %s.", mk_jid_full(t->from),
			condition_of(e));
	SAY(o, "%s", why);
	record_quote(o->remote->record, TO_IT, text_of(e));
	if (mk_jid_eq(t->from, o->from) && (strcmp(type, "invalid") == 0 ||
	    strncmp(condition_of(e), "remote-", 7) == 0 || strcmp(condition_of(e), "item-not-found") == 0))
		login_note_own_dns(o);
	route_refuse(t, strcmp(type, "invalid") == 0 ? MK_ERR_INTERNAL_SERVER_ERROR
		: MK_ERR_REMOTE_SERVER_TIMEOUT, why);
	if (!is_of_use(o)) {
		out_disconnect(o);
		out_end(o, MK_ERR_REMOTE_SERVER_TIMEOUT, why);
	} else {
		mk_log(inst(o), MK_INFO, "connection to another server failed", "domain=%s reason=%s",
			mk_jid_full(o->remote->jid), why);
	}
}

/* Handles the domain's verdict on a dialback key that we received (XEP-0220 2.1.2). */
static void on_verify(struct out *o, const struct mk_elem *e)
{
	const char *type = mk_elem_attr(e, "type"), *id = mk_elem_attr(e, "id");
	struct mk_jid *from = domain_read(mk_elem_attr(e, "from"));
	struct mk_jid *to = domain_read(mk_elem_attr(e, "to"));
	struct question **at = &o->asked, *q;

	while ((q = *at) != NULL && (from == NULL || to == NULL || !mk_streq(q->id, id) ||
	                             !mk_jid_eq(q->from, from) || !mk_jid_eq(q->to, to)))
		at = &q->next;
	mk_jid_unref(&from);
	mk_jid_unref(&to);
	if (q == NULL || type == NULL) {
		mk_metric_add(inst(o), M_REFUSED, 1);
		return;
	}
	*at = q->next;
	question_back(inst(o), q, strcmp(type, "valid") == 0 ? "valid"
		: strcmp(type, "invalid") == 0 ? "invalid" : "remote-server-not-found");
	if (!is_of_use(o))
		out_close(o);
}

bool login_takes(struct out *o, const struct mk_elem *e)
{
	if (mk_elem_is(e, "features", NS_STREAM) && o->phase == CONNECTS) {
		on_features(o, e);
	} else if (mk_elem_is(e, "proceed", NS_TLS) && !is_encrypted(o)) {
		if (mk_xmlstream_start_tls(o->x, s2s_of(inst(o))->tls, mk_jid_full(o->remote->jid)) == 0)
			login_send_header(o);
	} else if (mk_elem_is(e, "failure", NS_TLS)) {
		connect_next(o, MK_ERR_REMOTE_SERVER_TIMEOUT, "The server can't do TLS now.");
	} else if (mk_elem_is(e, "success", NS_SASL) || mk_elem_is(e, "failure", NS_SASL)) {
		on_sasl(o, e);
	} else if (mk_elem_is(e, "result", NS_DIALBACK)) {
		on_result(o, e);
	} else if (mk_elem_is(e, "verify", NS_DIALBACK)) {
		on_verify(o, e);
	} else {
		return false;
	}
	return true;
}
