/*
 * stanza-id - Unique and Stable Stanza IDs (XEP-0359)
 *
 * Runs at the sender's home for what an account sends and at the recipient's for
 * what it gets, before anybody copies or stores it. Keeps no state: the id is
 * what the core knows the stanza by, in the journal too, so that it is the same
 * wherever a copy of it turns up; it grows with time, so that an archive can use
 * it as its key.
 */
#include <meerkat/compact.h>
#include <meerkat/content.h>
#include <meerkat/plugin.h>
#include <meerkat/sid.h>

#define NS "urn:xmpp:sid:0"

enum hide { HIDE_NONE, HIDE_CHAT, HIDE_GROUPCHAT, HIDE_ALL };
struct stanza_id_conf { int hide; };

static const struct mk_conf_item items[] = {
	MK_CONF_FIELD(struct stanza_id_conf, hide, int, MK_CONF_ENUM, 0, "none", "none|chat|groupchat|all",
		"Messages that clients get without this server's ids: those of type groupchat, all others "
		"(chat), or both. Clients then can't match them with the archive. Forwarded copies keep "
		"their ids."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct stanza_id_conf, items);

enum { ADDED, STRIPPED };
static const struct mk_metric metric_added = { sizeof(struct mk_metric), MK_COUNTER,
	"added_total", "Messages that were given an id." };
static const struct mk_metric metric_stripped = { sizeof(struct mk_metric), MK_COUNTER,
	"stripped_total", "Forged ids that were removed, because only this server may set them." };
static const struct mk_metric *const metrics[] = { &metric_added, &metric_stripped, NULL };

/* Whose ids are looked at, and who sent the message. */
struct claim { const struct mk_jid *account, *from; };

/* Whether an id claims to be from the account (a bare JID, or one of its full ones) or
 * its server, however that is written. */
static bool is_forged(const struct mk_elem *c, void *arg)
{
	const struct claim *claim = arg;
	const struct mk_jid *account = claim->account, *from = claim->from;
	struct mk_jid *j = NULL;
	const char *by;
	bool is_own;

	if (!mk_elem_is(c, "stanza-id", NS) || (by = mk_elem_attr(c, "by")) == NULL)
		return false;
	/* A room's own id, in each message to each occupant: no address to parse. */
	if (from != NULL && mk_jid_local(from).n != 0 && mk_str_eqz(mk_jid_bare(from), by) &&
	    !mk_jid_bare_eq(from, account))
		return false;
	if (mk_jid_parsez(by, &j) < 0)
		return false;
	is_own = mk_jid_is_bare(j) && (mk_jid_bare_eq(j, account) ||
	         (mk_jid_local(j).n == 0 && mk_str_eq(mk_jid_domain(j), mk_jid_domain(account))));
	mk_jid_unref(&j);
	return is_own;
}

/* XEP-0359 3, rule 2: all of them, even if none is added (S-06). */
static void strip(struct mk_inst *i, struct mk_ev_stanza *ev, const struct mk_jid *account)
{
	struct claim claim = { account, ev->from };
	const struct mk_elem *c = mk_stanza_child(ev->stanza, "stanza-id", NS);
	struct mk_jid *own;
	unsigned n;

	while (c != NULL && !is_forged(c, &claim))
		c = mk_elem_next(c);
	if (c == NULL)
		return;
	own = mk_jid_ref(account);     /* an edit may move what it is of        */
	claim = (struct claim){ own, NULL };
	n = mk_ev_strip_if(ev, is_forged, &claim);
	mk_jid_unref(&own);
	if (n != 0)
		mk_metric_add(i, STRIPPED, n);
}

static bool is_local(const struct mk_elem *c, void *arg)
{
	(void)arg;
	return mk_stanza_id_is_local(c);
}

/*
 * Removes ids in the name of any address of this server, and of the recipient. This can't be left to
 * the recipient's side: the sender's archive, inbox and carbon copies are made before it runs, and the
 * recipient's archive shares the sender's row.
 */
static enum mk_verdict on_in(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	unsigned n;

	if (mk_elem_child(mk_stanza_elem(ev->stanza), "stanza-id", NS) == NULL)
		return MK_NEXT;
	n = mk_ev_strip_if(ev, is_local, NULL);
	if (n != 0)
		mk_metric_add(i, STRIPPED, n);
	if (mk_domain_type(ev->to) == NULL)
		strip(i, ev, ev->to);
	return MK_NEXT;
}

static enum mk_verdict on_deliver(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	/* It has the id it was given the first time. */
	if (mk_ev_is_redelivery(ev))
		return MK_NEXT;
	strip(i, ev, ev->to);
	/* What rooms send has an id of the user's if it is in his archive: that one gives it. */
	if (mk_stanza_type(ev->stanza) == MK_TYPE_GROUPCHAT || !mk_stanza_is_conversation(ev->stanza))
		return MK_NEXT;
	mk_ev_add_id(ev, ev->to, mk_stanza_uid(ev->stanza));
	mk_metric_add(i, ADDED, 1);
	return MK_NEXT;
}

/* The id is removed only here, because the inbox, markers and retractions look for it. */
static enum mk_verdict on_out(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	const struct stanza_id_conf *c = mk_inst_conf(i);

	if (c->hide == HIDE_ALL ||
	    c->hide == (mk_stanza_type(ev->stanza) == MK_TYPE_GROUPCHAT ? HIDE_GROUPCHAT : HIDE_CHAT))
		mk_ev_strip_if(ev, is_local, NULL);
	return MK_NEXT;
}

static int start(struct mk_inst *i)
{
	const struct stanza_id_conf *c = mk_inst_conf(i);
	int r = mk_on_stanza_in(i, MK_PRIO_REWRITE, MK_M_MESSAGE | MK_M_ERROR, on_in);

	/* A journal record may have been written after the recipient's id was added. */
	if (r == 0)
		r = mk_on_stanza_recovered(i, MK_PRIO_REWRITE, MK_M_MESSAGE, on_in);
	if (r == 0)
		r = mk_on_stanza_deliver(i, MK_PRIO_REWRITE, MK_M_MESSAGE | MK_M_ERROR, on_deliver);
	if (r == 0 && c->hide != HIDE_NONE)
		r = mk_on_stanza_out(i, MK_PRIO_REWRITE, MK_M_MESSAGE, on_out);
	if (r == 0)
		r = mk_disco_feature(i, MK_DISCO_HOST | MK_DISCO_ACCOUNT, NS);
	return r;
}

MK_PLUGIN(stanza_id, "stanza-id", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0",
	.license = "BSD-2-Clause", .summary = "Gives messages unique ids (XEP-0359).",
	.conf = &schema, .metrics = metrics, .start = start)
