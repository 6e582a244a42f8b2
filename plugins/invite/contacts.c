/*
 * invite/contacts.c - makes contacts of those who were invited (XEP-0379)
 *
 * A request with a valid token is approved for the user before presence sees it (RFC 6121 3.4), and the
 * user asks for the other direction. Any other token is the business of the user's clients.
 */
#include <meerkat/svc/roster.h>

#include "invite.h"

/* ---- of who has made an account --------------------------------------------------------------- */

static int both(struct mk_roster_item *item, void *)
{
	item->flags = (item->flags & ~(uint32_t)(MK_ROSTER_ASK | MK_ROSTER_PENDING)) | MK_ROSTER_TO |
	              MK_ROSTER_FROM;
	item->request = MK_STR_NONE;
	return MK_ROSTER_PUSH;
}

/* The contacts are stored even if a group gives them too, so that they outlast the group. */
void contacts_make(struct mk_inst *i, struct mk_store *st, const struct mk_jid *a,
	const struct mk_jid *b)
{
	struct mk_inst *ri;
	const struct mk_roster_svc *r = mk_service_get(i, "roster", 1, &ri);
	int err = r != NULL ? r->change_stored(ri, st, a, b, both, NULL) : -MK_ENOENT;

	if (err >= 0)
		err = r->change_stored(ri, st, b, a, both, NULL);
	if (err < 0)
		mk_log(i, MK_WARN, "an invited user could not be added as a contact", "user=%s contact=%s",
			mk_jid_full(a), mk_jid_full(b));
}

/* ---- requests with a token ---------------------------------------------------------------------- */

struct request {
	struct mk_jid *user, *contact; /* bare; refs                            */
	char *token;
	struct mk_roster_change *change;
	bool is_approved;
	bool has_failed;               /* the token could not be checked        */
};

static int approve(struct mk_roster_item *item, void *)
{
	item->flags |= MK_ROSTER_APPROVED;
	if (!(item->flags & MK_ROSTER_TO))
		item->flags |= MK_ROSTER_ASK;
	return MK_ROSTER_WRITE;
}

static void request_work(struct mk_inst *i, struct mk_ev_stanza *, struct mk_store *st, void *data)
{
	struct request *q = data;
	struct mk_str domain = mk_jid_domain(q->user);
	struct mk_inst *ri;
	const struct mk_roster_svc *r = mk_service_get(i, "roster", 1, &ri);
	struct invite v;
	int err = r != NULL ? invite_find(i, st, domain, q->token, &v) : -MK_ENOENT;

	if (err == 0)
		err = (v.flags & INVITE_CONTACT) && mk_streq(v.inviter, mk_jid_full(q->user))
			? invite_use(st, domain, q->token, -1) : -MK_ENOENT;
	q->has_failed = err == -MK_EAGAIN || err == -MK_EIO;
	if (err < 0)
		return;
	q->is_approved = r->change(ri, st, q->user, q->contact, approve, NULL, &q->change) >= 0;
	if (!q->is_approved)
		invite_use(st, domain, q->token, 1);
	else if (v.uses == 1)
		invite_delete(st, domain, q->token);
}

static void request_free(void *data)
{
	struct request *q = data;

	mk_jid_unref(&q->user);
	mk_jid_unref(&q->contact);
	mk_free(q->token);
	mk_free(q);
}

/* Asks for the reverse subscription, after the request has been answered. */
static void ask_back(struct mk_inst *, struct mk_entity *, const struct mk_jid *user, void *data)
{
	const struct request *q = data;
	struct mk_stanza *s = mk_stanza_new(MK_PRESENCE, "subscribe", user, q->contact);

	mk_send(&s);
	request_free(data);
}

static enum mk_verdict request_done(struct mk_inst *i, struct mk_ev_stanza *ev, void *data)
{
	struct request *q = data;
	struct mk_inst *ri;
	const struct mk_roster_svc *r = mk_service_get(i, "roster", 1, &ri);

	if (q->has_failed) {
		request_free(q);
		return mk_ev_refuse(ev, MK_ERR_RESOURCE_CONSTRAINT, "The invitation can't be checked now.");
	}
	if (!q->is_approved || r == NULL) {
		request_free(q);
		return MK_NEXT;
	}
	r->apply(ri, mk_entity_find(ev->to), &q->change);
	mk_log(i, MK_INFO, "a request with an invitation was approved", "user=%s contact=%s",
		mk_jid_full(q->user), mk_jid_full(q->contact));
	mk_entity_post(i, q->user, ask_back, q, request_free);
	return MK_NEXT;
}

static enum mk_verdict on_request(struct mk_inst *, struct mk_ev_stanza *ev)
{
	const struct mk_elem *preauth = mk_elem_child(mk_stanza_elem(ev->stanza), "preauth", NS_PARS);
	const char *token = preauth != NULL ? mk_elem_attr(preauth, "token") : NULL;
	struct request *q;

	if (token == NULL || strlen(token) >= INVITE_TOKEN || ev->from == NULL ||
	    mk_stanza_type(ev->stanza) != MK_TYPE_SUBSCRIBE || mk_jid_bare_eq(ev->from, ev->to))
		return MK_NEXT;
	q = mk_alloc(sizeof *q);
	q->user = mk_jid_to_bare(ev->to);
	q->contact = mk_jid_to_bare(ev->from);
	q->token = mk_strdup(token);
	return mk_ev_job_then(ev, request_work, request_done, q);
}

int contacts_start(struct mk_inst *i)
{
	/* Runs before antispam, since an invited person is not a stranger. */
	return mk_on_stanza_deliver(i, MK_PRIO_GUARD + 5, MK_M_SUBSCRIPTION, on_request);
}
