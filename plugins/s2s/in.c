/*
 * s2s/in.c - streams that other servers open to us
 *
 * A stream may send only from domains that it has authenticated: by its certificate, or by a
 * dialback key that the domain itself confirms. One stream may authenticate many domains. A stream
 * without a handshake (XEP-0361) authenticates each domain when it first sends from it.
 */
#include "in.h"
#include "../lib/text/text.h"
#include "workarounds.h"

#include <meerkat/check.h>
#include <search.h>
#include <stdio.h>

#define PROVE_MS 60000                 /* the time limit for authentication */
#define PAIRS_MAX 1000                 /* of a stream                       */
#define ASKED_MAX 10                   /* keys of a stream that domains are asked about at once */
#define KEY_BYTES_MAX 1000
#define END_MS 5000                    /* for the other server's end of a stream */
#define LOGIN_MS 2000                  /* an upgrade waits so long for a login, */
#define FIRST_MS 250                   /* and so long for what the server sends right behind it */
#define QUIET_MS 200                   /* without a stanza: a good moment to end a stream, */
#define BUSY_MS 1500                   /* which an upgrade awaits so long   */
#define CATCH_UP_MAX 20                /* tries to acknowledge all before our end of the stream */

uint32_t ins_slot;

static int compare(const void *a, const void *b)
{
	return strcmp(((const struct in *)a)->id, ((const struct in *)b)->id);
}

/* ---- the end ------------------------------------------------------------------------- */

static void forget_header(struct in *n)
{
	mk_jid_unref(&n->from);
	mk_jid_unref(&n->to);
}

static void forget_pairs(struct in *n)
{
	struct question *q;

	while ((q = n->first) != NULL) {
		n->first = q->next;
		question_free(q);
	}
	n->end = &n->first;
	pairs_clear(&n->pairs);
}

const struct tally *in_tally(const struct in *n, uint32_t *handled)
{
	*handled = n->handled;
	return n->is_resumable && !n->has_ended ? n->tally : NULL;
}

/* Detaches our sending side. Call it before the stream is freed. */
static void write_no_more(struct in *n)
{
	struct out *o = n->out;
	uint32_t handled;
	const struct tally *t = in_tally(n, &handled);

	n->out = NULL;
	if (o != NULL)
		out_leave(o, t != NULL ? tally_id(t) : NULL);
}

static void in_free(struct in *n)
{
	struct ins *all = mk_worker_slot(ins_slot);

	tdelete(n, &all->tree, compare);
	mk_timer_stop(&n->timer);
	if (n->has_proved)
		mk_metric_add(n->inst, M_IN, -1);
	if (n->tally != NULL)
		tally_end(&n->tally, n->handled);
	forget_pairs(n);
	forget_header(n);
	mk_free(n);
}

static void close_in(struct in *n, const char *condition, const char *text)
{
	write_no_more(n);
	mk_xmlstream_close(n->x, condition, text);
	in_free(n);
}

void in_end(struct in *n)
{
	n->out = NULL;
	close_in(n, NULL, NULL);
}

/* Tells the operator. from NULL: nobody knows whose stream it is. */
static void note_refusal(const struct in *n, const struct mk_jid *from, const char *condition,
	const char *text)
{
	mk_log(n->inst, MK_INFO, "a server's stream was refused", "domain=%s address=%s condition=%s "
		"reason=\"%s\"", from != NULL ? mk_jid_full(from) : "",
		mk_link_remote(mk_xmlstream_link(n->x)), condition, text);
	if (from != NULL) {
		struct record *r = record_get(mk_jid_full(from));
		record_begin(r, FROM_IT);
		record_say(r, FROM_IT, "A stream from %s was refused: %s.",
			mk_link_remote(mk_xmlstream_link(n->x)), text);
		record_put(&r);
	}
}

/* Whether the other server can't log in because of its certificate. */
static bool lacks_certificate(const struct in *n)
{
	return !n->has_proved && n->from != NULL && n->certificate_fault != NULL && !n->is_certified &&
	       (n->lacks_dialback ||
	        settings_require(n->inst, mk_jid_domain(n->from)) == REQUIRE_CERTIFICATE);
}

static const char *with_fault(const char *text, const char *fault)
{
	return mk_arena_printf(mk_turn_arena(), "%s" ITS_CERTIFICATE "%s", text, fault);
}

static void refuse(struct in *n, const struct mk_jid *from, const char *condition, const char *text)
{
	if (lacks_certificate(n) && strcmp(condition, "policy-violation") != 0)
		text = with_fault(text, n->certificate_fault);
	mk_metric_add(n->inst, M_REFUSED, 1);
	note_refusal(n, from, condition, text);
	close_in(n, condition, text);
}

static void too_late(struct mk_inst *, void *data)
{
	struct in *n = data;

	n->timer = NULL;
	refuse(n, n->from, "connection-timeout", "it has proved no domain in time");
}

/* ---- who it speaks for --------------------------------------------------------------- */

/* RFC 6120 4.6.1 */
static void ping(struct mk_inst *i, void *data)
{
	const struct settings *c = mk_inst_conf(i);
	struct in *n = data;

	mk_link_send(mk_xmlstream_link(n->x), " ", 1);
	n->timer = mk_timer_start(i, c->ping, ping, n);
}

/* This server may write to p->from by this stream, too (XEP-0288). */
static void write_too(struct in *n, const struct pair *p)
{
	if (n->is_both && n->out == NULL && n->finishing == 0 && mk_jid_eq(p->from, n->from))
		n->out = out_over(n->inst, n, n->x, n->from, p->to);
}

static void mark_proved(struct in *n)
{
	const struct settings *c = mk_inst_conf(n->inst);

	n->has_proved = true;
	n->since = mk_now_usec();
	mk_metric_add(n->inst, M_IN, 1);
	mk_timer_stop(&n->timer);
	n->timer = mk_timer_start(n->inst, c->ping, ping, n);
	mk_link_authenticated(mk_xmlstream_link(n->x));
}

void in_adopt(struct in *n)
{
	struct ins *all = mk_worker_slot(ins_slot);

	tsearch(n, &all->tree, compare);
	mark_proved(n);
}

static void prove(struct in *n, struct pair *p, const char *how)
{
	p->is_proved = true;
	remote_is_up(n->inst, p->from);
	record_in(p->record, 1);
	record_begin(p->record, FROM_IT);
	record_say(p->record, FROM_IT, "Its server at %s has proved the domain by %s, and writes to %s.",
		mk_link_remote(mk_xmlstream_link(n->x)), how, mk_jid_full(p->to));
	/* After a SASL login, this waits until the peer has restarted the stream (see offer). */
	if (!n->has_logged_in)
		write_too(n, p);
	if (!n->has_proved)
		mark_proved(n);
}

/* Checks the peer's certificate for domain, as mk_link_proves does. place: the domain's DNS result, or
 * NULL. */
static int look_at_certificate(const struct in *n, const struct mk_jid *domain,
	const struct mk_names_place *place, const char **why_out)
{
	struct mk_link_proof p = { .size = sizeof p, .tls = s2s_of(n->inst)->tls,
		.domain = mk_jid_full(domain), .service = "_xmpp-server" };

	if (place != NULL) {
		p.host = place->is_proved ? place->host : NULL;
		p.tlsa = place->tlsa;
		p.tlsa_n = place->tlsa_n;
	}
	return mk_link_proves(mk_xmlstream_link(n->x), &p, why_out);
}

static bool has_certificate_of(const struct in *n, const struct mk_jid *domain)
{
	return (n->is_certified && mk_jid_eq(domain, n->from)) ||
	       look_at_certificate(n, domain, NULL, NULL) == 0;
}

/* ---- opening ------------------------------------------------------------------------- */

static bool is_encrypted(const struct in *n) { return mk_link_is_encrypted(mk_xmlstream_link(n->x)); }

static void offer(struct in *n)
{
	struct mk_elem *f = mk_elem_new(mk_turn_arena(), "features", NS_STREAM);
	enum require needs = n->from != NULL ? settings_require(n->inst, mk_jid_domain(n->from))
	                                     : REQUIRE_DIALBACK;

	if (!is_encrypted(n) && mk_link_listener_has_tls(mk_xmlstream_link(n->x))) {
		struct mk_elem *tls = mk_elem_add(f, "starttls", NS_TLS);
		if (needs != REQUIRE_NONE)
			mk_elem_add(tls, "required", NULL);
	} else if (!n->has_logged_in && n->is_certified) {
		mk_elem_add_text(mk_elem_add(f, "mechanisms", NS_SASL), "mechanism", NULL,
			MK_STR("EXTERNAL"));
	}
	if (is_encrypted(n) || needs == REQUIRE_NONE) {
		mk_elem_add(mk_elem_add(f, "dialback", NS_DIALBACK_FEATURE), "errors", NULL);
		/* No features follow dialback, so this comes before it. */
		mk_elem_add(f, "sm", NS_SM);
	}
	if (!n->has_proved)
		mk_elem_add(f, "bidi", NS_BIDI_FEATURE);
	mk_elem_add_text(mk_elem_add(f, "limits", NS_LIMITS), "max-bytes", NULL,
		mk_strz(mk_arena_printf(mk_turn_arena(), "%u", n->max_bytes)));
	mk_xmlstream_write(n->x, f);
	if (n->has_logged_in)
		write_too(n, n->pairs.first);
}

static struct in *find(const char *id)
{
	struct ins *all = mk_worker_slot(ins_slot);
	struct in key;
	void *at;

	snprintf(key.id, sizeof key.id, "%s", id);
	at = tfind(&key, &all->tree, compare);
	return at != NULL ? *(struct in **)at : NULL;
}

static void web_server_told(struct mk_inst *i, const struct mk_posh_answer *a, void *data)
{
	struct in *n = find(data);

	mk_free(data);
	if (n == NULL || n->from == NULL)
		return;
	n->is_certified = posh_proves(i, mk_xmlstream_link(n->x), n->from, a);
	if (n->is_certified)
		credit_give_back(mk_link_remote(mk_xmlstream_link(n->x)));
	offer(n);
}

/* Starts a POSH lookup (RFC 7711) if a certificate is required. False if none was started. */
static bool ask_web_server(const struct in *n)
{
	struct mk_inst *posh;
	const struct mk_posh_svc *svc = mk_service_get(n->inst, "posh", 1, &posh);

	if (svc == NULL || settings_require(n->inst, mk_jid_domain(n->from)) != REQUIRE_CERTIFICATE ||
	    !credit_take(mk_link_remote(mk_xmlstream_link(n->x))))
		return false;
	svc->find(posh, n->inst, mk_jid_domain(n->from), "xmpp-server", web_server_told, mk_strdup(n->id));
	return true;
}

static void records_told(struct mk_inst *, const struct mk_names_answer *a, void *data)
{
	struct in *n = find(data);
	bool has_records = false;

	mk_free(data);
	if (n == NULL || n->from == NULL)
		return;
	for (uint32_t k = 0; k < a->n && !n->is_certified; k++) {
		has_records |= a->place[k]->tlsa_n != 0;
		n->is_certified = a->place[k]->tlsa_n != 0 &&
			look_at_certificate(n, n->from, a->place[k], &n->certificate_fault) == 0;
	}
	if (has_records || !ask_web_server(n))
		offer(n);
}

/* Starts a DANE lookup (RFC 7712 5.1), which can vouch for a certificate that no CA has signed. False
 * if there is no resolver. */
static bool ask_for_records(const struct in *n)
{
	struct mk_inst *names;
	const struct mk_names_svc *svc = mk_service_get(n->inst, "names", 1, &names);

	if (svc != NULL)
		svc->find(names, n->inst, mk_jid_domain(n->from), "_xmpps-server/_xmpp-server", records_told,
			mk_strdup(n->id));
	return svc != NULL;
}

static void answer_header(struct in *n, const struct mk_xmlstream_header *theirs)
{
	const struct mk_xmlstream_header h = { .size = sizeof h, .from = theirs->to, .to = theirs->from,
		.id = n->id, .version = theirs->version != NULL ? "1.0" : NULL, .has_dialback = true };

	mk_xmlstream_open(n->x, &h);
}

static void on_opened(struct mk_xmlstream *x, const struct mk_xmlstream_header *h)
{
	struct in *n = mk_xmlstream_data(x);
	struct mk_jid *from = domain_read(h->from), *to = domain_read(h->to);
	int proof = -MK_ENOENT;

	answer_header(n, h);
	/* An authenticated peer can't change its identity (S-04). */
	if (n->has_logged_in && (from == NULL || !mk_jid_eq(from, n->from))) {
		mk_jid_unref(&from);
		mk_jid_unref(&to);
		refuse(n, n->from, "invalid-from", "it has logged in as another domain");
		return;
	}
	forget_header(n);
	n->from = from;
	n->to = to;
	n->lacks_dialback = !h->has_dialback;
	if (!n->has_logged_in) {
		if (from != NULL && is_encrypted(n))
			proof = look_at_certificate(n, from, NULL, &n->certificate_fault);
		n->is_certified = proof == 0;
	}
	if (h->to != NULL && (to == NULL || !mk_claim_is_here(to)))
		refuse(n, from, "host-unknown", "it asks for a domain that is not here");
	else if (to == NULL && mk_any_type_workaround(&wa_strict_header))
		refuse(n, from, "improper-addressing", "its header names no domain of this server");
	else if (to != NULL && !mk_streq(h->version, "1.0") && mk_domain_workaround(to, &wa_strict_header))
		refuse(n, from, "invalid-xml", "its stream is not of version 1.0");
	else if (from != NULL && mk_claim_is_here(from))
		refuse(n, NULL, "invalid-from", "it says that it is this server");
	else if (from != NULL && to != NULL && !may_talk(n->inst, to, mk_jid_domain(from)))
		refuse(n, from, "policy-violation", "this server does not talk with it");
	else if (h->version != NULL && (proof != -MK_EAUTH || !ask_for_records(n)))
		offer(n);
}

/* ---- logging in (XEP-0178 3) --------------------------------------------------------- */

static void fail_login(struct in *n, const char *condition)
{
	struct mk_elem *e = mk_elem_new(mk_turn_arena(), "failure", NS_SASL);

	mk_elem_add(e, condition, NULL);
	mk_xmlstream_write(n->x, e);
}

/* The domain that it asks to be, as a new reference. NULL: it may not be that. */
static struct mk_jid *identity_of(const struct in *n, struct mk_str text)
{
	char *name = mk_arena_alloc(mk_turn_arena(), 3 * (text.n / 4) + 1);
	struct mk_jid *j;
	int r;

	if (text.n == 0 || mk_str_eqz(text, "="))
		return mk_jid_ref(n->from);
	r = mk_base64_decode(name, text.p, text.n);
	if (r < 0 || (j = domain_read(mk_arena_strndup(mk_turn_arena(), name, (size_t)r))) == NULL)
		return NULL;
	/* MongooseIM accepts any domain of the certificate. It must pass the checks of the header's. */
	if (mk_jid_eq(j, n->from) ||
	    (mk_domain_workaround(n->to, &wa_second_domain) && !mk_claim_is_here(j) &&
	    may_talk(n->inst, n->to, mk_jid_domain(j)) && has_certificate_of(n, j)))
		return j;
	mk_jid_unref(&j);
	return NULL;
}

static void on_auth(struct in *n, const struct mk_elem *e)
{
	struct mk_jid *asked;

	if (n->has_logged_in || !is_encrypted(n)) {
		refuse(n, n->from, "policy-violation", "authentication is not possible now");
	} else if (!mk_streq(mk_elem_attr(e, "mechanism"), "EXTERNAL")) {
		fail_login(n, "invalid-mechanism");
	} else if (!n->is_certified || n->to == NULL || (asked = identity_of(n, mk_elem_text(e))) == NULL) {
		fail_login(n, "not-authorized");
	} else {
		mk_xmlstream_write(n->x, mk_elem_new(mk_turn_arena(), "success", NS_SASL));
		n->has_logged_in = true;
		if (!mk_jid_eq(asked, n->from) &&
		    pairs_find(&n->pairs, mk_jid_domain(asked), mk_jid_domain(n->to)) == NULL)
			prove(n, pairs_add(&n->pairs, asked, n->to), "its certificate");
		mk_jid_unref(&asked);
		prove(n, pairs_add(&n->pairs, n->from, n->to), "its certificate");
		mk_xmlstream_restart(n->x);
	}
}

/* ---- dialback ------------------------------------------------------------------------ */

/* The dialback key, trimmed: many servers put it on a line of its own. */
static struct mk_str key_of(const struct mk_elem *e)
{
	return str_trimmed(mk_elem_text(e));
}

/* For the operators of both servers; NULL: the condition says enough. */
static const char *explain(const struct in *n, const struct mk_jid *from, const char *condition)
{
	const char *fault = "it has shown none";

	if (strcmp(condition, "remote-server-not-found") == 0)
		return "its dialback key can't be checked: the domain has no server, by DNS";
	if (strcmp(condition, "remote-server-timeout") == 0)
		return "its dialback key can't be checked: no connection to the domain's server";
	if (strcmp(condition, "not-authorized") != 0)
		return NULL;
	if (n->from != NULL && mk_jid_eq(from, n->from) && n->certificate_fault != NULL)
		fault = n->certificate_fault;
	else if (is_encrypted(n))
		look_at_certificate(n, from, NULL, &fault);
	return with_fault("dialback is not enough", fault);
}

static void answer(struct in *n, const struct mk_jid *from, const struct mk_jid *to,
	const char *condition)
{
	bool is_answer = strcmp(condition, "valid") == 0 || strcmp(condition, "invalid") == 0;
	const char *text = explain(n, from, condition);
	struct mk_elem *e = is_answer
		? dialback_new("result", mk_jid_full(to), mk_jid_full(from), NULL, condition)
		: dialback_error("result", mk_jid_full(to), mk_jid_full(from), NULL, condition);

	if (text != NULL) {
		note_refusal(n, from, condition, text);
		mk_elem_add_text(mk_elem_child(e, "error", NULL), "text", NS_STANZAS, mk_strz(text));
	}
	mk_xmlstream_write(n->x, e);
}

/* Applies the result of a dialback verification. May end n. */
static void settle(struct in *n, const struct question *q, const char *condition)
{
	struct pair *p = pairs_find(&n->pairs, mk_jid_domain(q->from), mk_jid_domain(q->to));

	if (p == NULL || p->is_proved)
		return;
	/* The stream's other domains must be able to continue (XEP-0220 2.2.1). */
	if (n->has_proved && strcmp(condition, "invalid") == 0)
		condition = "forbidden";
	answer(n, q->from, q->to, condition);
	if (strcmp(condition, "valid") == 0) {
		prove(n, p, "dialback");
	} else if (strcmp(condition, "invalid") == 0) {
		refuse(n, q->from, "not-authorized", "the domain does not know its dialback key");
	} else {
		pairs_remove(&n->pairs, p);
	}
}

/* Asks domains about the keys that wait, a few at a time. */
static void ask_next(struct in *n)
{
	struct question *q;

	while (n->asked_n < ASKED_MAX && (q = n->first) != NULL) {
		n->first = q->next;
		if (n->first == NULL)
			n->end = &n->first;
		if (credit_take(mk_link_remote(mk_xmlstream_link(n->x)))) {
			n->asked_n++;
			remote_ask(n->inst, q);
			continue;
		}
		mk_metric_add(n->inst, M_UNASKED, 1);
		settle(n, q, "resource-constraint");
		question_free(q);
	}
}

static void ask_domain(struct in *n, const struct mk_jid *from, const struct mk_jid *to,
	struct mk_str key)
{
	struct question *q = mk_alloc(sizeof *q);

	q->from = mk_jid_ref(from);
	q->to = mk_jid_ref(to);
	q->id = mk_strdup(n->id);
	q->key = mk_strndup(key.p, key.n);
	q->worker = mk_worker_here();
	*n->end = q;
	n->end = &q->next;
	ask_next(n);
}

/* The condition to answer with at once, or NULL: the domain will be asked. */
static const char *judge_key(struct in *n, const struct mk_jid *from, const struct mk_jid *to,
	struct mk_str key)
{
	enum require needs = settings_require(n->inst, mk_jid_domain(from));

	if (!mk_claim_is_here(to))
		return "item-not-found";
	if (mk_claim_is_here(from) || key.n > KEY_BYTES_MAX)
		return "not-acceptable";
	if (!may_talk(n->inst, to, mk_jid_domain(from)) || (needs != REQUIRE_NONE && !is_encrypted(n)))
		return "policy-violation";
	if (n->pairs.n >= PAIRS_MAX)
		return "resource-constraint";
	if (is_encrypted(n) && has_certificate_of(n, from))
		return "valid";
	/* A server that has no handshake can't be asked. */
	return needs == REQUIRE_CERTIFICATE || settings_zero(n->inst, mk_jid_domain(from)) ? "not-authorized"
	                                                                                   : NULL;
}

/* Handles a dialback key, with which the peer asks to send as `from` (XEP-0220 2.2.1). */
static void on_key(struct in *n, const struct mk_elem *e, const struct mk_jid *from,
	const struct mk_jid *to)
{
	struct pair *p = pairs_find(&n->pairs, mk_jid_domain(from), mk_jid_domain(to));
	const char *condition = p != NULL && p->is_proved ? "valid"
		: judge_key(n, from, to, key_of(e));

	if (p == NULL && (condition == NULL || strcmp(condition, "valid") == 0))
		p = pairs_add(&n->pairs, from, to);
	else if (p != NULL && condition == NULL)
		return;                /* its verification is pending           */
	if (condition == NULL) {
		ask_domain(n, from, to, key_of(e));
		return;
	}
	if (strcmp(condition, "valid") == 0 && !p->is_proved)
		prove(n, p, "its certificate");
	answer(n, from, to, condition);
}

void question_answered(struct mk_inst *, void *data)
{
	struct question *q = data;
	struct in *n = find(q->id);

	if (n != NULL) {
		n->asked_n--;
		if (strcmp(q->condition, "valid") == 0)
			credit_give_back(mk_link_remote(mk_xmlstream_link(n->x)));
		settle(n, q, q->condition);
		n = find(q->id);
	}
	if (n != NULL)
		ask_next(n);
	question_free(q);
}

/* Another server asks whether a key is ours (XEP-0220 2.2.2). */
static void on_question(struct in *n, const struct mk_elem *e, const struct mk_jid *from,
	const struct mk_jid *to)
{
	const char *id = mk_elem_attr(e, "id");
	char secrets[MK_SIGNING_KEYS][KEY_SIZE];
	bool is_ours = false;

	n->has_asked = true;
	if (id == NULL) {
		refuse(n, from, "improper-addressing", "its question about a key has no id");
		return;
	}
	if (!mk_claim_is_here(to)) {
		mk_xmlstream_write(n->x, dialback_error("verify", mk_jid_full(to), mk_jid_full(from), id,
			"item-not-found"));
		return;
	}
	for (unsigned k = dialback_secrets(n->inst, secrets); k-- > 0;)
		is_ours |= key_is(secrets[k], mk_jid_domain(from), mk_jid_domain(to), id, key_of(e));
	mk_xmlstream_write(n->x, dialback_new("verify", mk_jid_full(to), mk_jid_full(from), id,
		is_ours ? "valid" : "invalid"));
}

static void on_dialback(struct in *n, const struct mk_elem *e)
{
	struct mk_jid *from = domain_read(mk_elem_attr(e, "from"));
	struct mk_jid *to = domain_read(mk_elem_attr(e, "to"));

	if (from == NULL || to == NULL)
		refuse(n, n->from, "improper-addressing", "its dialback lacks a domain");
	else if (mk_elem_attr(e, "type") != NULL)
		/* An answer, which belongs on streams that we open (S-05). */
		mk_metric_add(n->inst, M_REFUSED, 1);
	else if (mk_elem_is(e, "result", NULL))
		on_key(n, e, from, to);
	else if (mk_elem_is(e, "verify", NULL))
		on_question(n, e, from, to);
	mk_jid_unref(&from);
	mk_jid_unref(&to);
}

/* ---- this server writes by it, too (XEP-0288) ------------------------------------------ */

bool in_knows(const struct in *n, const struct mk_jid *ours)
{
	const struct pair *p = n->pairs.first;

	while (p != NULL && !(p->is_proved && !p->is_implied && mk_jid_eq(p->from, n->from) &&
	                      mk_jid_eq(p->to, ours)))
		p = p->next;
	return p != NULL || n->is_zero;
}

static void take_stanza(struct in *n, struct mk_stanza *s);

static void at_home(struct mk_xmlstream *x)
{
	struct ins *all = mk_worker_slot(ins_slot);
	struct in *n = mk_xmlstream_data(x);
	struct mk_stanza *s = n->carried;

	n->timer = mk_timer_start(n->inst, PROVE_MS, too_late, n);
	tsearch(n, &all->tree, compare);
	n->carried = NULL;
	if (s != NULL)
		take_stanza(n, s);
}

/* Moves the stream to the remote domain's home worker, which sends our stanzas to that domain. */
static void go_home(struct in *n)
{
	struct ins *all = mk_worker_slot(ins_slot);

	n->is_both = true;
	tdelete(n, &all->tree, compare);
	mk_timer_stop(&n->timer);
	mk_xmlstream_go_home(n->x, n->from, at_home);
}

static void write_both_ways(struct in *n)
{
	/* The request comes before TLS or after authentication has begun, or the peer has not named its
	 * domain. */
	if (n->is_both || n->from == NULL || n->has_proved || n->pairs.first != NULL ||
	    (!is_encrypted(n) && settings_require(n->inst, mk_jid_domain(n->from)) != REQUIRE_NONE))
		return;
	go_home(n);
}

/* ---- stanzas ------------------------------------------------------------------------- */

static bool has_proved(const struct in *n, struct mk_str from)
{
	const struct pair *p = n->pairs.first;

	while (p != NULL && !(p->is_proved && mk_str_eq(mk_jid_domain(p->from), from)))
		p = p->next;
	return p != NULL;
}

/* Returns what authenticates `from` for a recipient domain that the peer has not named, or NULL. */
static const char *implied_proof(const struct in *n, const struct mk_jid *from)
{
	/* Only the sender needs authentication, so it may write to our other domains too. */
	if (has_proved(n, mk_jid_domain(from)))
		return "an earlier proof";
	return n->is_zero ? zero_proof(n->inst, mk_xmlstream_link(n->x), from) : NULL;
}

/* Whether the peer may send between these addresses. If not, the stream is closed. */
static bool may_write(struct in *n, const struct mk_jid *from, const struct mk_jid *to)
{
	const struct pair *p = pairs_find(&n->pairs, mk_jid_domain(from), mk_jid_domain(to));
	const char *proof = p == NULL ? implied_proof(n, from) : NULL;
	struct mk_jid *domain;

	if (proof != NULL && mk_claim_is_here(to) && n->pairs.n < PAIRS_MAX) {
		struct mk_jid *sender = mk_jid_to_domain(from);
		domain = mk_jid_to_domain(to);
		prove(n, pairs_add(&n->pairs, sender, domain), proof);
		mk_jid_unref(&sender);
		mk_jid_unref(&domain);
		n->pairs.first->is_implied = true;
		p = n->pairs.first;
	}
	if (p != NULL && p->is_proved && may_talk(n->inst, to, mk_jid_domain(from)))
		return true;
	if (implied_proof(n, from) == NULL)
		refuse(n, n->from, "invalid-from", "it writes for a domain that it has not proved");
	else if (!mk_claim_is_here(to))
		refuse(n, n->from, "host-unknown", "it writes to a domain that is not here");
	else
		refuse(n, n->from, "policy-violation", "this server does not talk with it");
	return false;
}

/* A stanza that can't be acknowledged any more is left to the other server, if that will send it again, or
 * if this one stops. Else it counts until the other server has closed the stream, too (RFC 6120 4.4). */
static bool is_too_late(const struct in *n)
{
	return n->tally != NULL && ((n->finishing != 0 && n->is_resumable) || drain_is_stopping());
}

/* Takes s, which has both addresses. */
static void take_stanza(struct in *n, struct mk_stanza *s)
{
	if (!may_write(n, mk_stanza_from(s), mk_stanza_to(s)) || is_too_late(n)) {
		mk_stanza_unref(&s);
		return;
	}
	mk_metric_add(n->inst, M_RECEIVED, 1);
	if (n->tally != NULL) {
		n->handled++;
		take_incoming_kept(&s);
	} else {
		mk_send_incoming(&s);
	}
}

/* False: the stanza names no domains that could be checked. n may be over afterwards. */
static bool reject(struct in *n, const struct mk_elem *e, const char *why)
{
	struct rejected r;

	if (!n->has_proved || !rejected_read(&r, e))
		return false;
	if (may_write(n, r.from, r.to) && !is_too_late(n)) {
		n->handled += n->tally != NULL;
		reject_incoming(n->inst, &r, why);
	}
	rejected_free(&r);
	return true;
}

static void on_skipped(struct mk_xmlstream *x, const struct mk_elem *tag, const char *why)
{
	struct in *n = mk_xmlstream_data(x);

	if (!reject(n, tag, why))
		refuse(n, n->from, "policy-violation",
			mk_arena_printf(mk_turn_arena(), "an element can't be read: %s", why));
}

static void on_stanza(struct in *n, const struct mk_elem *e)
{
	struct mk_stanza *s;
	int r = mk_xmlstream_stanza(n->x, &s);

	if (r == -MK_EINVAL) {
		refuse(n, n->from, "unsupported-stanza-type", "it sends what is no stanza");
	} else if (r < 0) {
		if (!reject(n, e, "an address is malformed"))
			refuse(n, n->from, "improper-addressing", "an address of a stanza is malformed");
	} else if (mk_stanza_from(s) == NULL || mk_stanza_to(s) == NULL) {
		mk_stanza_unref(&s);
		refuse(n, n->from, "improper-addressing", "a stanza lacks an address");
	} else if (n->is_zero && n->from == NULL) {
		n->from = mk_jid_to_domain(mk_stanza_from(s));
		n->carried = s;
		go_home(n);
	} else {
		take_stanza(n, s);
	}
}

/* ---- acknowledgements (XEP-0198) ------------------------------------------------------- */

static void acknowledge(struct in *n)
{
	struct mk_elem *e = mk_elem_new(mk_turn_arena(), "a", NS_SM);

	mk_elem_set_int(e, "h", n->kept);
	mk_xmlstream_write(n->x, e);
}

struct request { char stream[STREAM_ID_SIZE]; uint32_t handled; };

static void is_kept(struct mk_inst *, bool is_kept, void *data)
{
	struct request *r = data;
	struct in *n = find(r->stream);

	if (n != NULL && is_kept) {
		if ((int32_t)(r->handled - n->kept) > 0)
			n->kept = r->handled;
		acknowledge(n);
		if (n->is_ending && n->kept == n->handled)
			close_in(n, NULL, NULL);
		else if (n->finishing != 0)
			in_finish(n);
	}
	mk_free(r);
}

/* Stanzas are acknowledged only when they are as durable as those acknowledged to clients. */
static void on_request(struct in *n)
{
	struct request *r;

	if (n->kept == n->handled) {
		acknowledge(n);
		return;
	}
	r = mk_alloc(sizeof *r);
	memcpy(r->stream, n->id, sizeof r->stream);
	r->handled = n->handled;
	mk_kept_then(n->inst, n->pairs.n == 1 ? n->pairs.first->to : NULL, is_kept, r);
}

void in_answer_request(struct in *n) { on_request(n); }

static void ended_too_late(struct mk_inst *, void *data)
{
	struct in *n = data;

	n->timer = NULL;
	close_in(n, NULL, NULL);
}

/* Prosody returns what is not acknowledged at the end of a stream to its senders, and a room removes the
 * recipient then. So the last acknowledgement and the end leave together, when nothing else has come. */
void in_finish(struct in *n)
{
	if (n->is_finished || n->has_ended)
		return;
	if (n->finishing++ == 0) {
		mk_timer_stop(&n->timer);
		n->timer = mk_timer_start(n->inst, END_MS, ended_too_late, n);
	}
	if (drain_is_stopping())       /* the journal was synced after the last one */
		n->kept = n->handled;
	if (n->kept != n->handled && n->finishing < CATCH_UP_MAX) {
		on_request(n);
		return;
	}
	if (n->tally != NULL)
		acknowledge(n);
	if (drain_stage() != MK_DRAIN_NONE)
		mk_xmlstream_write(n->x, stream_error("system-shutdown"));
	mk_xmlstream_finish(n->x);
	n->is_finished = true;
}

/* No stanza should cross our end of the stream (see in_finish). That is least likely in a pause or, if the
 * flow is steady, right behind a stanza. */
static bool is_good_moment(struct in *n)
{
	mk_usec now = mk_now_usec();
	bool has_changed = n->seen != n->handled;

	if (n->tally == NULL)
		return true;
	if (n->watched == 0)
		n->watched = n->active = now;
	if (has_changed)
		n->active = now;
	n->seen = n->handled;
	return now - n->active >= QUIET_MS * INT64_C(1000) ||
	       (has_changed && now - n->watched >= BUSY_MS * INT64_C(1000));
}

bool in_drain(struct in *n)
{
	bool is_upgrade = drain_stage() == MK_DRAIN_UPGRADE;
	int64_t age_ms = (mk_now_usec() - n->since) / 1000;

	/* A server whose login fails returns all that it has queued for us. */
	if (!n->has_proved)
		return !is_upgrade || age_ms > LOGIN_MS || (n->has_asked && n->pairs.first == NULL);
	if (is_upgrade && n->is_resumable && n->finishing == 0)
		return true;
	if (is_upgrade && in_can_hand_over(n))
		return in_is_handed_over(n);
	/* With n->out, out_drain finishes the stream when our stanzas are acknowledged. */
	if (n->out == NULL && n->finishing == 0 &&
	    (!is_upgrade || (is_good_moment(n) && age_ms > FIRST_MS && n->asked_n == 0)))
		in_finish(n);
	return false;
}

static void refuse_counting(struct in *n, const char *condition)
{
	struct mk_elem *e = mk_elem_new(mk_turn_arena(), "failed", NS_SM);

	mk_elem_add(e, condition, NS_STANZAS);
	mk_xmlstream_write(n->x, e);
}

static void on_enable(struct in *n, const struct mk_elem *request)
{
	const char *resume = mk_elem_attr(request, "resume");
	const struct pair *p = n->pairs.first;
	struct mk_elem *e;

	while (p != NULL && !p->is_proved)
		p = p->next;
	if (p == NULL || n->tally != NULL) {
		refuse_counting(n, "unexpected-request");
		return;
	}
	n->tally = tally_new(p->from, n->id, &n->handled);
	if (n->out != NULL)
		out_counts(n->out, 0);
	e = mk_elem_new(mk_turn_arena(), "enabled", NS_SM);
	if (mk_streq(resume, "true") || mk_streq(resume, "1")) {
		n->is_resumable = true;
		mk_elem_set(e, "id", tally_id(n->tally));
		mk_elem_set(e, "resume", "true");
		mk_elem_set_int(e, "max", RESUME_S);
	}
	mk_xmlstream_write(n->x, e);
}

/* A resumption request, which goes to the old stream's worker and back. */
struct resumption {
	char id[TALLY_ID_SIZE];
	uint32_t handled;              /* of our stanzas                        */
	char stream[STREAM_ID_SIZE], old[STREAM_ID_SIZE];
	unsigned worker;               /* of stream                             */
	bool is_kept;
};

static void resume(struct mk_inst *, void *data)
{
	struct resumption *r = data;
	struct in *n = find(r->stream);

	if (n != NULL && n->tally == NULL) {
		n->tally = r->is_kept ? tally_resume(r->id, n->id, &n->handled) : NULL;
		if (n->tally == NULL) {
			refuse_counting(n, "item-not-found");
		} else {
			struct mk_elem *e = mk_elem_new(mk_turn_arena(), "resumed", NS_SM);
			n->kept = n->handled;
			n->is_resumable = true;
			mk_elem_set_int(e, "h", n->handled);
			mk_elem_set(e, "previd", r->id);
			mk_xmlstream_write(n->x, e);
			if (n->out != NULL)
				out_resumed(n->out, r->id, r->handled);
		}
	}
	mk_free(r);
}

static void old_is_kept(struct mk_inst *i, bool is_kept, void *data)
{
	struct resumption *r = data;

	r->is_kept = is_kept;
	mk_worker_ask(i, r->worker, resume, r);
}

static void end_old(struct mk_inst *i, void *data)
{
	const struct resumption *r = data;
	struct in *n = find(r->old);

	if (n != NULL && n->tally != NULL && strcmp(tally_id(n->tally), r->id) == 0)
		close_in(n, "conflict", "the stream was resumed by another one");
	mk_kept_then(i, NULL, old_is_kept, data);
}

static void on_resume(struct in *n, const struct mk_elem *request)
{
	const char *id = mk_elem_attr(request, "previd"), *h = mk_elem_attr(request, "h");
	struct resumption *r;
	int64_t handled = 0;
	struct mk_jid *from;
	unsigned worker;
	bool is_its;

	if (!n->has_proved || n->tally != NULL || id == NULL) {
		refuse_counting(n, "unexpected-request");
		return;
	}
	r = mk_alloc(sizeof *r);
	if (!tally_find(id, &from, r->old, &worker)) {
		mk_free(r);
		refuse_counting(n, "item-not-found");
		return;
	}
	is_its = has_proved(n, mk_jid_domain(from));
	mk_jid_unref(&from);
	if (!is_its) {
		mk_free(r);
		refuse_counting(n, "item-not-found");
		return;
	}
	memcpy(r->id, id, strlen(id) + 1);
	memcpy(r->stream, n->id, sizeof r->stream);
	if (h != NULL && mk_parse_int(mk_strz(h), 0, UINT32_MAX, &handled) == 0)
		r->handled = (uint32_t)handled;
	r->worker = mk_worker_here();
	mk_worker_ask(n->inst, worker, end_old, r);
}

static void on_counting(struct in *n, const struct mk_elem *e)
{
	if (mk_elem_is(e, "enable", NULL))
		on_enable(n, e);
	else if (mk_elem_is(e, "resume", NULL))
		on_resume(n, e);
	else if (mk_elem_is(e, "r", NULL) && n->tally != NULL)
		on_request(n);
	else if (mk_elem_is(e, "a", NULL) && n->out != NULL)
		out_count(n->out, e);
}

/* ---- events -------------------------------------------------------------------------- */

static void begin_tls(struct in *n)
{
	const char *domain = n->to != NULL ? mk_arena_strdup(mk_turn_arena(), mk_jid_full(n->to)) : NULL;

	if (is_encrypted(n) || n->has_proved) {
		refuse(n, n->from, "unsupported-stanza-type", "it is too late for TLS");
		return;
	}
	mk_xmlstream_write(n->x, mk_elem_new(mk_turn_arena(), "proceed", NS_TLS));
	/* Discard everything that was received before TLS (S-04). */
	forget_header(n);
	forget_pairs(n);
	n->is_both = false;
	if (mk_xmlstream_start_tls(n->x, NULL, domain) == -MK_EINVAL)
		close_in(n, "internal-server-error", "this listener has no TLS");
	else
		mk_link_will_judge(mk_xmlstream_link(n->x), s2s_of(n->inst)->tls);
}

static void on_element(struct mk_xmlstream *x, const struct mk_elem *e)
{
	struct in *n = mk_xmlstream_data(x);

	if (n->is_zero || (n->has_proved && mk_elem_is(e, NULL, NS_CLIENT)))
		on_stanza(n, e);       /* nearly all are stanzas                */
	else if (mk_elem_is(e, NULL, NS_DIALBACK))
		on_dialback(n, e);
	else if (mk_elem_is(e, "starttls", NS_TLS))
		begin_tls(n);
	else if (mk_elem_is(e, "auth", NS_SASL))
		on_auth(n, e);
	else if (mk_elem_is(e, NULL, NS_SM))
		on_counting(n, e);
	else if (mk_elem_is(e, "bidi", NS_BIDI))
		write_both_ways(n);
	else if (!n->has_proved)
		refuse(n, n->from, "not-authorized", "it has proved no domain yet");
	else
		on_stanza(n, e);
}

/* For `s2s why`, if the stream has ended badly. quote: as mk_xmlstream_error_text. */
static void note_end(const struct in *n, const char *error, const char *quote)
{
	bool is_refused = lacks_certificate(n) && !n->has_asked;
	struct record *r;

	if (n->from == NULL || (!is_refused && *error == '\0'))
		return;
	if (is_refused)
		note_refusal(n, n->from, "not-authorized",
			with_fault("it had no way to log in", n->certificate_fault));
	r = record_get(mk_jid_full(n->from));
	if (*error != '\0')
		record_say(r, FROM_IT, "Its stream ended: %s.", error);
	if (quote != NULL)
		record_quote(r, FROM_IT, mk_strz(quote));
	record_put(&r);
}

/* Many servers hang up without a word if our certificate lacks the name that they have asked for. */
static void note_missing_name(const struct in *n)
{
	if (n->has_proved || n->has_asked || n->from == NULL || n->to == NULL ||
	    mk_check_has_certificate(mk_jid_full(n->to)))
		return;
	mk_log(n->inst, MK_WARN, "another server gave up, probably because no certificate here has the name "
		"that it asked for; see 'meerkatctl check'", "name=%s domain=%s address=%s",
		mk_jid_full(n->to), mk_jid_full(n->from), mk_link_remote(mk_xmlstream_link(n->x)));
}

static void on_closed(struct mk_xmlstream *x, enum mk_link_end why, const char *error)
{
	struct in *n = mk_xmlstream_data(x);
	const char *quote = mk_xmlstream_error_text(x);

	if (why != MK_LINK_STOPPED) {
		note_end(n, error, quote);
		note_missing_name(n);
	}
	if (n->out != NULL && quote != NULL)
		out_blame(n->out, error, quote);
	if (n->out != NULL && why == MK_LINK_STOPPED)
		out_leave_for_good(n->out);
	else
		write_no_more(n);
	in_free(n);
}

/* XEP-0198 4: send a final acknowledgement, so that the peer resends nothing. */
static bool on_ending(struct mk_xmlstream *x)
{
	struct in *n = mk_xmlstream_data(x);

	n->has_ended = true;
	if (n->out != NULL)
		out_pause(n->out);
	if (n->tally == NULL)
		return true;
	n->is_ending = n->kept != n->handled;
	on_request(n);
	return !n->is_ending;
}

static void on_drained(struct mk_xmlstream *x)
{
	const struct in *n = mk_xmlstream_data(x);

	if (n->out != NULL)
		out_drained(n->out);
}

/* At an upgrade, all received stanzas are durable. Those that we sent on this stream have gone to the
 * new process, if the peer can resume the stream there. */
static bool on_parting(struct mk_xmlstream *x)
{
	struct in *n = mk_xmlstream_data(x);
	uint32_t handled;

	if (in_is_handed_over(n))
		return false;
	if (n->out != NULL && out_is_packed(n->out) && in_tally(n, &handled) != NULL)
		return false;
	n->kept = n->handled;
	if (n->tally != NULL)
		acknowledge(n);
	return true;
}

const struct mk_xmlstream_ops in_stream_ops = { .size = sizeof in_stream_ops, .opened = on_opened,
	.element = on_element, .closed = on_closed, .drained = on_drained, .ending = on_ending,
	.parting = on_parting, .skipped = on_skipped, .pack = in_pack, .unpack = in_unpack,
	.continued = in_continued };

void in_accepted(struct mk_inst *i, struct mk_link *l)
{
	struct ins *all = mk_worker_slot(ins_slot);
	const struct listener_settings *c = mk_link_conf(l);
	struct in *n = mk_alloc(sizeof *n);

	mk_token(n->id, sizeof n->id, 20);
	n->end = &n->first;
	n->inst = i;
	n->x = mk_xmlstream_over(i, l, "jabber:server", &in_stream_ops, n);
	n->max_bytes = mk_xmlstream_allow(n->x,
		(uint32_t)((const struct settings *)mk_inst_conf(i))->max_stanza_in);
	n->since = mk_now_usec();
	n->is_zero = c->zero_handshake;
	if (n->is_zero)
		mk_xmlstream_imply_headers(n->x);
	mk_link_will_judge(l, s2s_of(i)->tls);
	n->timer = mk_timer_start(i, PROVE_MS, too_late, n);
	tsearch(n, &all->tree, compare);
}
