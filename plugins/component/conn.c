/*
 * component/conn.c - connections of components
 *
 * A connection belongs to the worker that accepted it. Stanzas for it come from all workers. TCP
 * tells which of them the other machine has. The others go to another connection of the component
 * when this one ends, or back to their senders.
 */
#include "component.h"

#include <meerkat/array.h>
#include <meerkat/descriptors.h>
#include <meerkat/login.h>
#include <meerkat/memory.h>

#include <string.h>

#define KEEPALIVE_S 15                 /* a dead connection keeps its successor out */
#define NS_STANZAS "urn:ietf:params:xml:ns:xmpp-stanzas"
#define TIME_TO_PROVE 30000            /* ms                                    */
#define WINDOW 131072u                 /* bytes that wait in the connection at most, so that
                                        * limits.output does not end it         */
#define LOOK_BYTES 32768               /* written, until that is looked at      */
#define LOOK_STANZAS 200               /* passed, until those are freed that the other machine has */
#define LOOK_MS 500

struct conn *conn_ref(struct conn *c)
{
	atomic_fetch_add(&c->refs, 1);
	return c;
}

void conn_unref(struct conn **cp)
{
	struct conn *c = *cp;

	*cp = NULL;
	if (atomic_fetch_sub(&c->refs, 1) > 1)
		return;
	mk_jid_unref(&c->host);
	mk_free(c->bound);             /* end() has emptied it                  */
	mk_free(c->pattern);
	mk_free(c);
}

static void parcel_free(struct parcel *p)
{
	conn_unref(&p->conn);
	mk_stanza_unref_queued(&p->stanza);
	mk_jid_unref(&p->to);
	mk_free(p);
}

/* ---- to the component -------------------------------------------------------------- */

/* Frees the stanzas that TCP has acknowledged. */
static void drop_taken(struct conn *c)
{
	uint64_t taken = mk_link_taken(mk_xmlstream_link(c->stream));

	while (c->unsent != c->waiting && c->unsent->sent <= taken) {
		struct parcel *p = c->unsent;
		c->unsent = p->next;
		parcel_free(p);
	}
	if (c->unsent == NULL)
		c->unsent_end = &c->unsent;
	c->passed = 0;
}

static void look(struct mk_inst *i, void *data);

static void look_later(struct conn *c)
{
	if (c->unsent != NULL && c->look == NULL)
		c->look = mk_timer_start(c->inst, LOOK_MS, look, c);
}

static void look(struct mk_inst *, void *data)
{
	struct conn *c = data;

	c->look = NULL;
	drop_taken(c);
	look_later(c);
}

static void pass(struct conn *c, struct parcel *p)
{
	struct mk_link *l = mk_xmlstream_link(c->stream);

	mk_xmlstream_send(c->stream, p->stanza, p->to);
	mk_metric_add(c->inst, M_SENT, 1);
	c->written += mk_stanza_bytes(p->stanza);
	p->sent = mk_link_sent(l);
	if (c->written > LOOK_BYTES) {
		c->written = 0;
		c->is_full = mk_link_unsent(l) >= WINDOW;
	}
}

/* The connection has taken all that it was given. */
static void on_drained(struct mk_xmlstream *x)
{
	struct conn *c = mk_xmlstream_data(x);

	c->is_full = false;
	drop_taken(c);
	for (; c->waiting != NULL && !c->is_full; c->waiting = c->waiting->next) {
		c->waiting_bytes -= mk_stanza_bytes(c->waiting->stanza);
		pass(c, c->waiting);
	}
}

/* Reroutes a stanza that p->conn can't take. */
static void redirect(struct mk_inst *i, struct parcel *p)
{
	hosts_send(i, p->stanza, mk_stanza_from(p->stanza), p->to);
	parcel_free(p);
}

void conn_deliver(struct mk_inst *i, void *parcel)
{
	const struct settings *s = mk_inst_conf(i);
	struct parcel *p = parcel;
	struct conn *c = p->conn;
	size_t n = mk_stanza_bytes(p->stanza);
	bool fits = c->waiting_bytes + n <= (size_t)s->queue && c->waiting_bytes <= mk_memory_allowance(n);

	if (c->stream == NULL) {
		redirect(i, p);
		return;
	}
	if (fits && order_holds(p))
		return;
	if (c->waiting == NULL && !c->is_full) {
		pass(c, p);
	} else if (fits) {
		c->waiting_bytes += n;
		if (c->waiting == NULL)
			c->waiting = p;
	} else {
		mk_metric_add(i, M_RETURNED, 1);
		mk_send_error(p->stanza, p->to, MK_ERR_RESOURCE_CONSTRAINT,
			"Too much waits for the component.");
		parcel_free(p);
		return;
	}
	p->next = NULL;
	*c->unsent_end = p;
	c->unsent_end = &p->next;
	order_note_sent(c, p->stanza);
	if (++c->passed >= LOOK_STANZAS)
		drop_taken(c);
	look_later(c);
}

static void deliver_posted(struct mk_inst *i, void *parcel)
{
	((struct parcel *)parcel)->conn->posted--;
	conn_deliver(i, parcel);
}

/* Delivers p in a later loop iteration. */
static void post(struct parcel *p)
{
	struct conn *c = p->conn;
	bool is_here = c->worker == mk_worker_here();

	if (is_here)
		c->posted++;
	mk_worker_ask(c->inst, c->worker, is_here ? deliver_posted : conn_deliver, p);
}

void conn_send(struct parcel *p)
{
	struct conn *c = p->conn;

	if (c->worker == mk_worker_here() && c->posted == 0 && c->stream != NULL)
		conn_deliver(c->inst, p);
	else
		post(p);
}

void conn_tell(struct conn *c, struct mk_stanza **s)
{
	struct parcel *p = mk_alloc(sizeof *p);

	p->conn = conn_ref(c);
	p->stanza = mk_stanza_ref_queued(*s);
	p->to = mk_jid_ref(mk_stanza_to(*s));
	mk_stanza_unref(s);
	post(p);
}

/* ---- its addresses ----------------------------------------------------------------- */

/* NULL: a reload has removed it. */
static const struct listener_settings *listener_of(const struct conn *c)
{
	return mk_link_conf_now(mk_xmlstream_link(c->stream));
}

bool conn_settings(const struct conn *c, const struct mk_jid *host, struct host_settings *out)
{
	return settings_of(c->inst, listener_of(c), host, out);
}

static bool is_at(const struct conn *c, const struct bound *b, const struct mk_jid *j)
{
	struct mk_str d = mk_jid_domain(j);

	if (b->label_n == 0)
		return mk_str_eqz(d, b->address);
	return d.n > b->label_n && d.p[b->label_n] == '.' && memcmp(d.p, b->address, b->label_n) == 0 &&
	       mk_claim_is_of(c->inst, j) && hosts_has(b->address, j);
}

static uint32_t place_of(const struct conn *c, const struct mk_jid *j)
{
	uint32_t k = 0;

	while (k < c->bound_n && !is_at(c, &c->bound[k], j))
		k++;
	return k;
}

int conn_bind(struct conn *c, const struct mk_jid *host, const struct host_settings *s)
{
	int r = place_of(c, host) < c->bound_n ? -MK_EEXIST : hosts_add(c, host, s);

	if (r < 0)
		return r;
	MK_PUSH(c->bound, c->bound_n) = (struct bound){ mk_strdup(s->address), settings_label(s->address),
		mk_jid_ref(host), mk_strdup(delegation_text(s)) };
	health_note(host, NULL);
	mk_log(c->inst, MK_INFO, "component connected", "host=%s address=%s", s->address,
		mk_link_remote(mk_xmlstream_link(c->stream)));
	privilege_tell(c, host, s);
	if (s->delegate.n > 0)
		delegation_begin(c, host, s);
	watch_begin(c, host, s);
	return 0;
}

/* XEP-0355 8: announces changed delegations. */
static void renew(struct conn *c, struct bound *b)
{
	struct host_settings s;
	const char *delegated;

	if (!conn_settings(c, b->host, &s))
		return;
	delegated = delegation_text(&s);
	if (strcmp(b->delegated, delegated) == 0)
		return;
	mk_free(b->delegated);
	b->delegated = mk_strdup(delegated);
	delegation_begin(c, b->host, &s);
}

void conn_renew(struct mk_inst *i, void *data)
{
	struct renewal *r = data;

	if (mk_inst_conf(i) == r->old) {
		mk_worker_ask(i, r->conn->worker, conn_renew, r);
		return;
	}
	for (uint32_t k = 0; r->conn->stream != NULL && k < r->conn->bound_n; k++)
		renew(r->conn, &r->conn->bound[k]);
	conn_unref(&r->conn);
	mk_free(r);
}

static void unbind(struct conn *c, uint32_t k, const char *why)
{
	char *address = c->bound[k].address;

	hosts_remove(c, address);
	mk_log(c->inst, MK_INFO, "component disconnected", "host=%s error=%s", address, why);
	mk_free(address);
	mk_jid_unref(&c->bound[k].host);
	mk_free(c->bound[k].delegated);
	c->bound[k] = c->bound[--c->bound_n];
}

int conn_unbind(struct conn *c, const struct mk_jid *host, const char *why)
{
	uint32_t k = place_of(c, host);

	if (k == c->bound_n)
		return -MK_ENOENT;
	unbind(c, k, why);
	return 0;
}

/* ---- from the component ------------------------------------------------------------ */

/* Answers with a stanza error and keeps the stream open, since a component serves many users. */
static void answer_error(struct mk_xmlstream *x, const struct mk_elem *e, const char *condition,
	const char *text)
{
	const char *type = mk_elem_attr(e, "type");
	struct mk_elem *answer, *error;

	if (mk_streq(type, "error") || mk_streq(type, "result"))
		return;
	answer = mk_elem_new(mk_turn_arena(), mk_elem_name(e), mk_elem_xmlns(e));
	mk_elem_set(answer, "type", "error");
	mk_elem_set(answer, "id", mk_elem_attr(e, "id"));
	mk_elem_set(answer, "from", mk_elem_attr(e, "to"));
	mk_elem_set(answer, "to", mk_elem_attr(e, "from"));
	error = mk_elem_add(answer, "error", "jabber:client");
	mk_elem_set(error, "type", "modify");
	mk_elem_add(error, condition, NS_STANZAS);
	mk_elem_add_text(error, "text", NS_STANZAS, mk_strz(text));
	mk_xmlstream_write(x, answer);
}

static void answer_bad(struct mk_xmlstream *x, const struct mk_elem *e, const char *text)
{
	answer_error(x, e, "bad-request", text);
}

/* The answer to an IQ is lost: the entity that waits for it gets an error in its place. */
static void fail_request(const struct conn *c, const struct mk_elem *tag, const char *text)
{
	const char *sender = mk_elem_attr(tag, "from"), *recipient = mk_elem_attr(tag, "to");
	struct mk_jid *from = NULL, *to = NULL;

	if (sender != NULL && recipient != NULL && mk_jid_parsez(sender, &from) == 0 &&
	    mk_jid_parsez(recipient, &to) == 0 && place_of(c, from) < c->bound_n) {
		struct mk_stanza *s = mk_stanza_new(MK_IQ, "error", from, to);
		struct mk_elem *error = mk_elem_add(mk_stanza_root(s), "error", NULL);

		mk_stanza_set_id(s, mk_elem_attr(tag, "id"));
		mk_elem_set(error, "type", "modify");
		mk_elem_add(error, "policy-violation", NS_STANZAS);
		mk_elem_add_text(error, "text", NS_STANZAS, mk_strz(text));
		mk_send(&s);
	}
	mk_jid_unref(&from);
	mk_jid_unref(&to);
}

static void on_skipped(struct mk_xmlstream *x, const struct mk_elem *tag, const char *why)
{
	struct conn *c = mk_xmlstream_data(x);
	const char *text = mk_arena_printf(mk_turn_arena(), "The stanza was rejected: %s.", why);

	mk_metric_add(c->inst, M_RECEIVED, 1);
	mk_log(c->inst, MK_INFO, "a component's stanza was rejected", "host=%s reason=%s",
		c->host != NULL ? mk_jid_full(c->host) : "", why);
	if (tag == NULL)
		return;
	if (mk_elem_is(tag, "iq", NULL) && mk_streq(mk_elem_attr(tag, "type"), "result") &&
	    mk_elem_attr(tag, "id") != NULL)
		fail_request(c, tag, text);
	else
		answer_error(x, tag, "policy-violation", text);
}

static void on_stanza(struct conn *c, const struct mk_elem *e)
{
	struct mk_stanza *s;
	int r = mk_xmlstream_stanza(c->stream, &s);

	mk_metric_add(c->inst, M_RECEIVED, 1);
	if (r < 0) {
		answer_bad(c->stream, e, r == -MK_EJID ? "An address is malformed." : "This is no stanza.");
		return;
	}
	if (mk_stanza_from(s) == NULL || mk_stanza_to(s) == NULL) {
		answer_bad(c->stream, e, "Both 'from' and 'to' are needed.");
	} else if (place_of(c, mk_stanza_from(s)) == c->bound_n) {
		const struct listener_settings *l = listener_of(c);

		/* Without the privileges of the component whose address this may be. */
		if (l != NULL && !l->check_from) {
			mk_send(&s);
			return;
		}
		answer_bad(c->stream, e, "'from' is not an address of this component.");
	} else if (!privilege_takes(c, s)) {
		mk_send(&s);
		return;
	}
	mk_stanza_unref(&s);
}

/* ---- who it is --------------------------------------------------------------------- */

static void end(struct conn *c, const char *error)
{
	struct parcel *p = c->unsent;

	c->stream = NULL;
	c->unsent = c->waiting = NULL;
	mk_timer_stop(&c->late);
	mk_timer_stop(&c->look);
	if (c->is_proved)
		mk_metric_add(c->inst, M_OPEN, -1);
	while (c->bound_n > 0)
		unbind(c, 0, error);
	while (p != NULL) {
		struct parcel *next = p->next;
		redirect(c->inst, p);
		p = next;
	}
	order_end(c);
	conn_unref(&c);
}

void conn_refuse(struct conn *c, const char *condition, const char *text)
{
	struct mk_link *l = mk_xmlstream_link(c->stream);

	mk_metric_add(c->inst, M_REFUSED, 1);
	if (c->host != NULL)
		health_note(c->host, text);
	mk_log(c->inst, MK_WARN, "component refused", "host=%s address=%s error=%s reason=%s",
		c->host != NULL ? mk_jid_full(c->host) : "", mk_link_remote(l), condition, text);
	drop_taken(c);
	mk_xmlstream_close(c->stream, condition, text);
	end(c, condition);
}

static void on_late(struct mk_inst *, void *data)
{
	struct conn *c = data;

	c->late = NULL;
	conn_refuse(c, "connection-timeout", "it has not said who it is in time");
}

bool conn_may_prove(struct conn *c, const char *mechanism, bool is_right)
{
	struct mk_link *l = mk_xmlstream_link(c->stream);
	const char *name = c->host != NULL ? mk_jid_full(c->host) : NULL;

	if (mk_link_guess_wait(l) > 0 || mk_login_wait(mk_link_remote(l), mechanism, name) > 0)
		return false;
	if (!is_right) {
		mk_link_guessed_wrong(l);
		mk_log(c->inst, MK_INFO, "component authentication failed", "remote=%s", mk_link_remote(l));
		mk_raise_login_failed(&(struct mk_ev_login){ .size = sizeof(struct mk_ev_login),
			.reason = MK_LOGIN_CREDENTIALS, .name = name,
			.protocol = "component", .mechanism = mechanism, .address = mk_link_remote(l),
			.condition = "not-authorized" });
		return false;
	}
	mk_login_succeeded(mk_link_remote(l), mechanism, name);
	c->is_proved = true;
	mk_timer_stop(&c->late);
	mk_link_authenticated(l);
	mk_link_set_keepalive(l, KEEPALIVE_S);
	mk_link_set_consumer(l, c->host);
	mk_metric_add(c->inst, M_OPEN, 1);
	mk_metric_add(c->inst, M_ACCEPTED, 1);
	return true;
}

static enum login login_of(const struct mk_xmlstream *x)
{
	const struct listener_settings *s = mk_link_conf(mk_xmlstream_link(x));

	return (enum login)s->login;
}

static void on_opened(struct mk_xmlstream *x, const struct mk_xmlstream_header *h)
{
	if (login_of(x) == LOGIN_SASL)
		sasl_open(mk_xmlstream_data(x), h);
	else
		handshake_open(mk_xmlstream_data(x), h);
}

static void on_element(struct mk_xmlstream *x, const struct mk_elem *e)
{
	struct conn *c = mk_xmlstream_data(x);

	if (login_of(x) == LOGIN_SASL &&
	    (!c->is_proved || (mk_elem_is(e, "iq", NULL) && mk_elem_attr(e, "to") == NULL)))
		sasl_element(c, e);
	else if (c->is_proved)
		on_stanza(c, e);
	else
		handshake_element(c, e);
}

/* ---- its life ---------------------------------------------------------------------- */

void conn_displace(struct mk_inst *, void *conn)
{
	struct conn *c = conn;

	if (c->stream != NULL) {
		drop_taken(c);
		mk_xmlstream_close(c->stream, "conflict", "another connection has its address");
		end(c, "conflict");
	}
	conn_unref(&c);
}

static void on_closed(struct mk_xmlstream *x, enum mk_link_end why, const char *error)
{
	struct conn *c = mk_xmlstream_data(x);

	drop_taken(c);
	end(c, why == MK_LINK_SLOW ? "too slow" : error);
}

void conn_accept(struct mk_inst *i, struct mk_link *l)
{
	static const struct mk_xmlstream_ops ops = { .size = sizeof ops, .opened = on_opened,
		.element = on_element, .closed = on_closed, .drained = on_drained, .skipped = on_skipped };
	const struct listener_settings *s = mk_link_conf(l);
	struct conn *c = mk_alloc(sizeof *c);

	c->refs = 1;
	c->inst = i;
	c->worker = mk_worker_here();
	c->unsent_end = &c->unsent;
	c->late = mk_timer_start(i, TIME_TO_PROVE, on_late, c);
	c->stream = mk_xmlstream_over(i, l, s->login == LOGIN_SASL ? "jabber:client" : NS_ACCEPT, &ops, c);
	mk_xmlstream_allow(c->stream, (uint32_t)((const struct settings *)mk_inst_conf(i))->max_stanza);
}
