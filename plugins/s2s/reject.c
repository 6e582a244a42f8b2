/*
 * s2s/reject.c - single stanzas that can't pass, in either direction
 *
 * A stream carries the stanzas of many people, so one that is too large or malformed does not end it. Its
 * sender gets an error. If it is the answer to an IQ, the entity that waits for it gets the error instead.
 */
#include "remote.h"

#include <meerkat/relay.h>

static void report(struct mk_inst *i, const struct mk_jid *address, const char *what, const char *why)
{
	struct mk_jid *domain = mk_jid_to_domain(address);
	struct record *r = record_get(mk_jid_full(domain));

	mk_log(i, MK_INFO, "a stanza between servers was rejected", "domain=%s direction=%s reason=%s",
		mk_jid_full(domain), what, why);
	record_begin(r, REJECTED);
	record_say(r, REJECTED, "An %s stanza was rejected: %s.", what, why);
	record_put(&r);
	mk_jid_unref(&domain);
}

static struct mk_stanza *error_new(enum mk_stanza_kind kind, const struct mk_jid *from,
	const struct mk_jid *to, const char *id, const char *condition, const char *why)
{
	struct mk_stanza *s = mk_stanza_new(kind, "error", from, to);
	struct mk_elem *e = mk_elem_add(mk_stanza_root(s), "error", NULL);

	if (id != NULL)
		mk_stanza_set_id(s, id);
	mk_elem_set(e, "type", "modify");
	mk_elem_add(e, condition, NS_STANZAS);
	mk_elem_add_text(e, "text", NS_STANZAS, mk_strz(why));
	return s;
}

/* policy-violation is none of the errors for which rooms remove an occupant. */
void reject_outgoing(struct mk_inst *i, struct waiting *w, const char *why)
{
	struct mk_stanza *s = w->stanza;

	mk_metric_add(i, M_RETURNED, 1);
	report(i, w->to, "outgoing", why);
	if (mk_stanza_type(s) == MK_TYPE_RESULT) {
		s = error_new(MK_IQ, mk_stanza_from(s), w->to, mk_stanza_id(s), "policy-violation", why);
		mk_send(&s);
	} else {
		mk_send_error(s, w->to, MK_ERR_POLICY_VIOLATION, why);
	}
	waiting_free(w);
}

/* ---- incoming -------------------------------------------------------------------------- */

static enum mk_stanza_kind kind_of(const struct mk_elem *e)
{
	return mk_elem_is(e, "message", NS_CLIENT) ? MK_MESSAGE
	     : mk_elem_is(e, "presence", NS_CLIENT) ? MK_PRESENCE
	     : mk_elem_is(e, "iq", NS_CLIENT) ? MK_IQ : 0;
}

/* The address in text. If that is malformed, its domain, and *is_whole_out is false. NULL: neither. */
static struct mk_jid *read_address(const char *text, bool *is_whole_out)
{
	struct mk_jid *j = NULL;
	const char *at;
	char *bare;

	*is_whole_out = text != NULL && mk_jid_parsez(text, &j) == 0;
	if (text == NULL || *is_whole_out)
		return j;
	bare = mk_arena_strndup(mk_turn_arena(), text, strcspn(text, "/"));
	at = strrchr(bare, '@');
	return domain_read(at != NULL ? at + 1 : bare);
}

bool rejected_read(struct rejected *r, const struct mk_elem *e)
{
	*r = (struct rejected){ .element = e };
	if (e == NULL || kind_of(e) == 0)
		return false;
	r->from = read_address(mk_elem_attr(e, "from"), &r->is_from_whole);
	r->to = read_address(mk_elem_attr(e, "to"), &r->is_to_whole);
	if (r->from != NULL && r->to != NULL)
		return true;
	rejected_free(r);
	return false;
}

void rejected_free(struct rejected *r)
{
	mk_jid_unref(&r->from);
	mk_jid_unref(&r->to);
}

void reject_incoming(struct mk_inst *i, const struct rejected *r, const char *why)
{
	const char *type = mk_elem_attr(r->element, "type"), *id = mk_elem_attr(r->element, "id");
	enum mk_stanza_kind kind = kind_of(r->element);
	struct mk_stanza *s;

	mk_metric_add(i, M_REFUSED, 1);
	report(i, r->from, "incoming", why);
	/* No stanza can be addressed to a malformed sender. */
	if (!r->is_from_whole)
		return;
	if (!mk_streq(type, "error") && !mk_streq(type, "result")) {
		s = error_new(kind, r->to, r->from, id, r->is_to_whole ? "policy-violation" : "jid-malformed",
			why);
		mk_send(&s);
	} else if (kind == MK_IQ && r->is_to_whole) {
		s = error_new(kind, r->from, r->to, id, "policy-violation", why);
		mk_send_incoming(&s);
	}
}

void take_incoming_kept(struct mk_stanza **s)
{
	if (mk_stanza_try_keep(*s) == 0 || mk_stanza_type(*s) == MK_TYPE_ERROR) {
		mk_send_incoming(s);
		return;
	}
	mk_send_error(*s, mk_stanza_to(*s), MK_ERR_RESOURCE_CONSTRAINT, NULL);
	mk_stanza_unref(s);
}
