/*
 * stream/carry_login.c - SASL for an account whose home is another region (carry.h)
 *
 * A mechanism runs at the entry until it has named the account. The home then begins the exchange anew with
 * the same data, so mechanisms know nothing of regions. That is impossible if the name only follows from
 * several steps (GSSAPI), or if no name is claimed (ANONYMOUS). Then the entry finishes the exchange, and the
 * home takes its word.
 */
#include "stream/carry.h"

#include "loop/worker.h"
#include "stream/sasl.h"
#include "base/ban.h"

/* ---- what the entry knows of an attempt ----------------------------------------------- */

static struct mk_str encoded(struct mk_arena *a, struct mk_str bytes)
{
	char *text = mk_arena_alloc(a, 4 * ((bytes.n + 2) / 3) + 1);

	return (struct mk_str){ text, mk_base64_encode(text, bytes.p, bytes.n) };
}

/* p is NULL if there is no such text, or it is damaged. */
static struct mk_str decoded(struct mk_arena *a, struct mk_str text)
{
	char *bytes = mk_arena_alloc(a, 3 * (text.n / 4) + 1);
	int n = text.n != 0 ? mk_base64_decode(bytes, text.p, text.n) : -1;

	return n > 0 ? (struct mk_str){ bytes, (size_t)n } : MK_STR_NONE;
}

static void add_bytes(struct mk_elem *e, const char *name, struct mk_str bytes)
{
	if (bytes.n != 0)
		mk_elem_add_text(e, name, NULL, encoded(e->arena, bytes));
}

static struct mk_elem *attempt_of(const struct mk_stream *st, const struct mk_sasl *x)
{
	struct mk_elem *e = mk_elem_new(x->arena, "attempt", "");

	mk_elem_set(e, "tls", mk_sasl_has_tls(st) ? "1" : NULL);
	mk_elem_set(e, "binding-offered", x->binding_offered ? "1" : NULL);
	add_bytes(e, "offer", x->offer);
	add_bytes(e, "exporter", x->exporter);
	add_bytes(e, "end-point", x->end_point);
	for (const struct mk_str *der = x->certificates; der != NULL && der->n != 0; der++)
		add_bytes(e, "certificate", *der);
	return e;
}

bool mk_attempt_has_tls(const struct mk_stream *st)
{
	return mk_home_attempt(st) != NULL && mk_elem_attr(mk_home_attempt(st), "tls") != NULL;
}

bool mk_attempt_has_certificate(const struct mk_stream *st)
{
	return mk_home_attempt(st) != NULL && mk_elem_child(mk_home_attempt(st), "certificate", NULL) != NULL;
}

void mk_attempt_read(const struct mk_stream *st, struct mk_sasl *x)
{
	const struct mk_elem *e = mk_home_attempt(st), *c;
	size_t n = 0;

	if (e == NULL)
		return;
	x->binding_offered = mk_elem_attr(e, "binding-offered") != NULL;
	x->offer = decoded(x->arena, mk_elem_child_text(e, "offer", NULL));
	x->exporter = decoded(x->arena, mk_elem_child_text(e, "exporter", NULL));
	x->end_point = decoded(x->arena, mk_elem_child_text(e, "end-point", NULL));
	for (c = mk_elem_first(e); c != NULL; c = mk_elem_next(c))
		n++;
	x->certificates = mk_arena_alloc(x->arena, (n + 1) * sizeof *x->certificates);
	for (n = 0, c = mk_elem_first(e); c != NULL; c = mk_elem_next(c))
		if (mk_elem_is(c, "certificate", NULL))
			x->certificates[n++] = decoded(x->arena, mk_elem_text(c));
}

/* ---- the entry ------------------------------------------------------------------------ */

/* An element that begins the exchange with the data of its last step. In x's arena, which is wiped. */
static struct mk_elem *restart_of(const struct mk_sasl *x)
{
	struct mk_str data = encoded(x->arena, x->data);
	struct mk_elem *parent = mk_elem_new(x->arena, "login", ""), *e;

	if (x->sasl2) {
		e = mk_sasl_add_request(parent, x->request);
		if (x->has_data)
			mk_elem_add_text(e, "initial-response", NULL, data);
	} else {
		e = mk_elem_add_text(parent, "auth", MK_NS_SASL,
			x->has_data && data.n == 0 ? MK_STR("=") : data);
	}
	mk_elem_set(e, "mechanism", x->mech->name);
	return e;
}

static struct mk_elem *verified(const struct mk_stream *st, const struct mk_sasl *x)
{
	struct mk_elem *e = mk_elem_new(x->arena, "verified", "");

	mk_sasl_hand_over(st, e);
	return e;
}

bool mk_carry_login(struct mk_stream *st, bool is_verified)
{
	struct mk_sasl *x = st->login->sasl;
	const struct mk_jid *account = is_verified ? x->user : x->named;
	const bool can_restart = x->named != NULL && x->steps_with_data <= 1;
	unsigned region;

	if (account == NULL)
		return false;
	if (mk_stream_is_carried(st) &&
	    (mk_home_account(st) == NULL || !mk_jid_eq(account, mk_home_account(st)))) {
		mk_sasl_refuse(st, "invalid-authzid", NULL);
		return true;
	}
	if (!(can_restart || is_verified) || (region = mk_region_of(account)) == 0)
		return false;
	x->is_carried = true;
	if (!mk_entry_login(st, region, account, attempt_of(st, x),
	                    can_restart ? MK_CARRY_ELEMENT : MK_CARRY_VERIFIED,
	                    can_restart ? restart_of(x) : verified(st, x)))
		mk_sasl_home_is_unreachable(st);
	return true;
}

void mk_sasl_home_is_unreachable(struct mk_stream *st)
{
	mk_sasl_refuse(st, "temporary-auth-failure", "the account's home region can't be reached");
}

/* ---- the home ------------------------------------------------------------------------- */

bool mk_carry_redirect(struct mk_stream *st)
{
	/* A client over WebSocket or BOSH would need a URI. */
	const struct mk_carrier *carrier = mk_stream_is_carried(st) && !mk_stream_is_framed(st)
		? mk_carrier(NULL) : NULL;
	const char *address = carrier != NULL ? carrier->redirect() : NULL;

	if (address != NULL)
		mk_stream_redirect(st, mk_stream_usable_address(st, address));
	return address != NULL;
}
