/*
 * component/sasl.c - a component that logs in by SASL, and has several addresses (XEP-0225)
 *
 * The one mechanism is PLAIN, under TLS: the server has the secret in clear anyway.
 */
#include "component.h"

#include <string.h>

#define NS_BIND "urn:xmpp:component:0"
#define NS_SASL "urn:ietf:params:xml:ns:xmpp-sasl"
#define NS_STANZAS "urn:ietf:params:xml:ns:xmpp-stanzas"
#define NS_TLS "urn:ietf:params:xml:ns:xmpp-tls"
#define TOLD_MAX 2048                  /* bytes of credentials                  */

static struct mk_elem *new(const char *name, const char *xmlns)
{
	return mk_elem_new(mk_turn_arena(), name, xmlns);
}

void sasl_open(struct conn *c, const struct mk_xmlstream_header *h)
{
	struct mk_xmlstream_header mine = { .size = sizeof mine, .from = h->to, .to = h->from, .id = c->id,
		.version = "1.0" };
	struct mk_elem *f = new("features", "http://etherx.jabber.org/streams");

	mk_token(c->id, sizeof c->id, 16);
	mk_xmlstream_open(c->stream, &mine);
	if (!mk_link_is_encrypted(mk_xmlstream_link(c->stream)))
		mk_elem_add(mk_elem_add(f, "starttls", NS_TLS), "required", NULL);
	else if (!c->is_proved)
		mk_elem_add_text(mk_elem_add(f, "mechanisms", NS_SASL), "mechanism", NULL, MK_STR("PLAIN"));
	else
		mk_elem_add(mk_elem_add(f, "bind", NS_BIND), "required", NULL);
	mk_xmlstream_write(c->stream, f);
}

/* ---- logging in -------------------------------------------------------------------- */

/* told: base64 of "[AUTHZID]\0DOMAIN\0SECRET" (RFC 4616). */
static bool is_right(struct conn *c, struct mk_str told)
{
	char *text, *name, *secret, *end;
	struct host_settings s;
	int n;

	if (told.n > TOLD_MAX)
		return false;
	text = mk_arena_alloc(mk_turn_arena(), 3 * (told.n / 4) + 2);
	n = mk_base64_decode(text, told.p, told.n);
	name = n > 0 ? memchr(text, '\0', (size_t)n) : NULL;
	if (name == NULL || (secret = memchr(name + 1, '\0', (size_t)(text + n - name - 1))) == NULL)
		return false;
	name++;
	secret++;
	end = text + n;
	mk_jid_unref(&c->host);
	return mk_jid_parsez(name, &c->host) == 0 && conn_settings(c, c->host, &s) &&
	       (text[0] == '\0' || strcmp(text, name) == 0) && strlen(s.secret) == (size_t)(end - secret) &&
	       mk_equal_ct(s.secret, secret, strlen(s.secret));
}

static void log_in(struct conn *c, const struct mk_elem *e)
{
	struct mk_elem *failure;

	if (!mk_elem_is(e, "auth", NS_SASL)) {
		conn_refuse(c, "not-authorized", "it has not logged in");
	} else if (!mk_streq(mk_elem_attr(e, "mechanism"), "PLAIN")) {
		failure = new("failure", NS_SASL);
		mk_elem_add(failure, "invalid-mechanism", NULL);
		mk_xmlstream_write(c->stream, failure);
	} else if (conn_may_prove(c, "PLAIN", is_right(c, mk_elem_text(e)))) {
		mk_xmlstream_write(c->stream, new("success", NS_SASL));
		mk_xmlstream_restart(c->stream);
	} else {
		failure = new("failure", NS_SASL);
		mk_elem_add(failure, "not-authorized", NULL);
		mk_xmlstream_write(c->stream, failure);
		conn_refuse(c, "not-authorized", "wrong secret");
	}
}

/* ---- addresses --------------------------------------------------------------------- */

/* A component may bind any address that has the same secret. */
static const char *bind(struct conn *c, const struct mk_jid *host)
{
	struct host_settings own, s;
	int r;

	if (!conn_settings(c, host, &s) ||
	    !conn_settings(c, c->host, &own) || strcmp(own.secret, s.secret) != 0)
		return "not-allowed";
	r = conn_bind(c, host, &s);
	return r == 0 ? NULL : r == -MK_EEXIST ? "conflict" : "not-allowed";
}

static void on_request(struct conn *c, const struct mk_elem *iq)
{
	const struct mk_elem *q = mk_elem_first(iq);
	bool binds = q != NULL && mk_elem_is(q, "bind", NS_BIND);
	struct mk_elem *answer = new("iq", NULL), *error;
	const char *condition = "bad-request";
	struct mk_jid *host = NULL;

	if (mk_streq(mk_elem_attr(iq, "type"), "result") || mk_streq(mk_elem_attr(iq, "type"), "error"))
		return;
	if ((binds || (q != NULL && mk_elem_is(q, "unbind", NS_BIND))) &&
	    mk_jid_parse(mk_elem_child_text(q, "hostname", NULL), &host) == 0 &&
	    mk_str_eqz(mk_jid_domain(host), mk_jid_full(host)))
		condition = binds ? bind(c, host) : conn_unbind(c, host, "") < 0 ? "item-not-found" : NULL;
	mk_elem_set(answer, "id", mk_elem_attr(iq, "id"));
	mk_elem_set(answer, "type", condition != NULL ? "error" : "result");
	if (condition != NULL) {
		error = mk_elem_add(answer, "error", NULL);
		mk_elem_set(error, "type", strcmp(condition, "bad-request") == 0 ? "modify" : "cancel");
		mk_elem_add(error, condition, NS_STANZAS);
	} else if (binds) {
		mk_elem_add_text(mk_elem_add(answer, "bind", NS_BIND), "hostname", NULL,
			mk_jid_domain(host));
	}
	mk_jid_unref(&host);
	mk_xmlstream_write(c->stream, answer);
}

void sasl_element(struct conn *c, const struct mk_elem *e)
{
	if (mk_link_is_encrypted(mk_xmlstream_link(c->stream))) {
		if (!c->is_proved)
			log_in(c, e);
		else
			on_request(c, e);
	} else if (mk_elem_is(e, "starttls", NS_TLS)) {
		mk_xmlstream_write(c->stream, new("proceed", NS_TLS));
		if (mk_xmlstream_start_tls(c->stream, NULL, NULL) < 0)
			conn_refuse(c, "internal-server-error", "the listener has no TLS");
	} else {
		conn_refuse(c, "policy-violation", "TLS is needed");
	}
}
