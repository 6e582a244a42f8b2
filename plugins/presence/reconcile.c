/*
 * presence/reconcile.c - presence that was missed while nodes could not reach each other
 *
 * An account that was cut off sends each online contact's home a digest: the contact's clients that it has
 * seen, with a hash of their presence. That home sends ordinary presence for each difference, and answers
 * with a digest of its own. So clients get only what they lack, in order with live presence.
 *
 * Other servers and regions get no digests. Contacts there are probed, and get the account's presence again.
 *
 * A digest is lines of text: flags and the sender's bare address, then a hash and a resource for each client.
 */
#include <stdio.h>
#include <stdlib.h>

#include <meerkat/reconcile.h>
#include <meerkat/region.h>

#include "seen.h"

#define DIGEST "digest"
enum { VERSION = 1, NUMBER_BYTES = 9 /* eight hex digits and a space */ };
enum { WANTS_REPLY = 1, IS_SUBSCRIBED = 2 };

/* ---- sending a digest ----------------------------------------------------------------- */

struct digest { char *p; size_t n; };

static void add_line(struct digest *d, uint32_t number, struct mk_str text)
{
	size_t n = NUMBER_BYTES + text.n + 1;

	d->p = mk_realloc(d->p, d->n + n + 1);
	snprintf(d->p + d->n, n + 1, "%08x %.*s\n", (unsigned)number, (int)text.n, text.p);
	d->n += n;
}

/* Tells the home of `other` what e has seen of it. */
static void send_digest(struct mk_inst *i, const struct mk_entity *e, const struct mk_jid *other,
	uint32_t flags)
{
	struct mk_jid *bare = mk_jid_to_bare(other);
	bool is_open = mk_cluster_is_open(bare);
	bool is_lost = !is_open && mk_cluster_was_at(bare, MK_CLUSTER_ALL);
	const struct seen_client *c;
	struct digest d = { 0 };
	size_t head;

	add_line(&d, flags | (has_flag(i, e, bare, MK_ROSTER_TO) ? IS_SUBSCRIBED : 0),
		mk_jid_bare(mk_entity_jid(e)));
	head = d.n;
	for (uint32_t at = 0; (c = seen_next(seen_peek(e), bare, &at)) != NULL;)
		if (c->state != HIDDEN)
			add_line(&d, c->is_unconfirmed ? 0 : c->hash, mk_jid_resource(c->jid));
	/* The clients of a node that is still lost have their grace period (lost.c). */
	if (is_open || (d.n > head && !is_lost))
		mk_cluster_tell(i, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg),
			.version = VERSION, .name = DIGEST, .node = MK_CLUSTER_HOME, .about = bare,
			.bytes = { d.p, d.n } });
	mk_free(d.p);
	mk_jid_unref(&bare);
}

/* ---- answering one -------------------------------------------------------------------- */

static bool next_line(struct mk_str *rest, uint32_t *number_out, struct mk_str *text_out)
{
	const char *end = rest->n != 0 ? memchr(rest->p, '\n', rest->n) : NULL;

	if (end == NULL || end - rest->p < NUMBER_BYTES || rest->p[NUMBER_BYTES - 1] != ' ')
		return false;
	*number_out = (uint32_t)strtoul(mk_arena_strndup(mk_turn_arena(), rest->p, NUMBER_BYTES), NULL, 16);
	*text_out = (struct mk_str){ rest->p + NUMBER_BYTES, (size_t)(end - rest->p) - NUMBER_BYTES };
	*rest = (struct mk_str){ end + 1, rest->n - (size_t)(end + 1 - rest->p) };
	return true;
}

/* The hash that a digest has for a session, or -1 if it does not list it. */
static int64_t listed_hash(struct mk_str clients, const struct mk_session *s)
{
	struct mk_str resource;
	uint32_t hash;

	while (next_line(&clients, &hash, &resource))
		if (mk_str_eq(resource, mk_jid_resource(mk_session_jid(s))))
			return hash;
	return -1;
}

/* The address of that account to which s has sent directed presence, or NULL. */
static const struct mk_jid *directed_to(const struct mk_session *s, const struct mk_jid *account)
{
	const struct presence *p = presence_peek(s);

	for (uint32_t k = 0; p != NULL && k < names_count(p->directed); k++)
		if (mk_jid_bare_eq(p->directed->v[k], account))
			return p->directed->v[k];
	return NULL;
}

void reconcile_send_again(const struct mk_session *s, const struct mk_jid *to)
{
	struct mk_stanza *st = presence_last(s);

	if (st == NULL)
		st = mk_stanza_new(MK_PRESENCE, NULL, mk_session_jid(s), NULL);
	mk_send_to(st, to);
	mk_stanza_unref(&st);
}

static bool is_visible(struct mk_inst *i, const struct mk_session *s, const struct mk_jid *contact)
{
	const struct presence *p = presence_peek(s);
	struct veil veil = veil_of(i, s, MK_BLOCKING_PRESENCE_OUT);

	return p != NULL && mk_session_is_available(s) && !names_has(p->stopped, contact) &&
	       has_flag(i, mk_session_entity(s), contact, MK_ROSTER_FROM) && veil_lets(&veil, contact);
}

/* Then nobody knows whether a contact may see s. */
static bool is_roster_missing(struct mk_inst *i, const struct mk_session *s)
{
	struct mk_inst *ri;
	const struct mk_roster_svc *r = rosters(i, &ri);

	return mk_session_is_available(s) &&
	       (r == NULL || r->flags(ri, mk_session_entity(s), mk_session_jid(s)) < 0);
}

static void correct(struct mk_inst *i, const struct mk_session *s, const struct mk_jid *asker, uint32_t flags,
	int64_t hash)
{
	const struct mk_jid *directed = directed_to(s, asker);
	bool is_contact = (flags & IS_SUBSCRIBED) && is_visible(i, s, asker);
	struct mk_stanza *last = is_contact && directed == NULL ? presence_last(s) : NULL;

	if (directed != NULL && hash < 0)
		reconcile_send_again(s, is_contact ? asker : directed);
	else if (last != NULL && seen_hash(last) != hash)
		mk_send_to(last, asker);
	else if (directed == NULL && !is_contact && hash >= 0 && !is_roster_missing(i, s))
		presence_send(mk_session_jid(s), "unavailable", asker);
	mk_stanza_unref(&last);
}

/* Sends unavailable presence for the listed clients that have no session. */
static void correct_gone(const struct mk_entity *e, const struct mk_jid *user, const struct mk_jid *asker,
	struct mk_str clients)
{
	struct mk_str resource;
	uint32_t hash;

	while (next_line(&clients, &hash, &resource)) {
		struct mk_jid *client = NULL;

		if ((e == NULL || mk_entity_session(e, resource) == NULL) &&
		    mk_jid_make(mk_jid_local(user), mk_jid_domain(user), resource, &client) == 0)
			presence_send(client, "unavailable", asker);
		mk_jid_unref(&client);
	}
}

static void on_digest(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *e,
	struct mk_cluster_question *q)
{
	struct mk_str clients = m->bytes, sender;
	struct mk_jid *asker = NULL;
	uint32_t flags;

	if (q != NULL)
		mk_cluster_answer(&q, 0, MK_STR_NONE);
	if (m->about == NULL || !next_line(&clients, &flags, &sender) || mk_jid_parse(sender, &asker) < 0)
		return;
	correct_gone(e, m->about, asker, clients);
	for (struct mk_session *s = e != NULL ? mk_entity_sessions(e) : NULL; s != NULL;
	     s = mk_session_next(s))
		if (mk_session_is_open(s))
			correct(i, s, asker, flags, listed_hash(clients, s));
	if ((flags & WANTS_REPLY) && e != NULL && mk_entity_sessions(e) != NULL)
		send_digest(i, e, asker, 0);
	mk_jid_unref(&asker);
}

/* ---- the event ------------------------------------------------------------------------ */

struct account { struct mk_inst *inst; struct mk_entity *entity; };

static void reconcile_federated(const struct account *a, const struct mk_jid *contact, uint32_t flags)
{
	for (struct mk_session *s = mk_entity_sessions(a->entity); s != NULL; s = mk_session_next(s))
		if (is_visible(a->inst, s, contact))
			reconcile_send_again(s, contact);
	if (flags & MK_ROSTER_TO)
		seen_probe(a->inst, a->entity, contact);
}

static bool is_in_cluster(const struct mk_jid *j)
{
	return mk_domain_type(j) != NULL && !mk_region_is_remote(j);
}

static void reconcile_contact(const struct mk_jid *contact, uint32_t flags, void *arg)
{
	const struct account *a = arg;

	if (is_in_cluster(contact))
		send_digest(a->inst, a->entity, contact, WANTS_REPLY);
	else
		reconcile_federated(a, contact, flags);
}

/* Clients of accounts that are not contacts, or no longer. */
static void reconcile_others(struct mk_inst *i, struct mk_entity *e)
{
	const struct seen *s = seen_peek(e);

	for (uint32_t k = 0; s != NULL && k < s->n; k++) {
		const struct mk_jid *jid = s->v[k].jid;
		bool is_first = k == 0 || !mk_jid_bare_eq(jid, s->v[k - 1].jid);

		if (s->v[k].kind == FEDERATED_CONTACT && !has_flag(i, e, jid, MK_ROSTER_TO))
			presence_send(jid, "unavailable", s->user);
		else if (is_first && s->v[k].kind != OTHER_REGION &&
		         !has_flag(i, e, jid, MK_ROSTER_TO | MK_ROSTER_FROM))
			send_digest(i, e, jid, 0);
	}
}

/* may_have_failed_over: another node may have told other servers that s is unavailable (failover.c). */
static void reconcile_directed(struct mk_inst *i, const struct mk_session *s, bool may_have_failed_over)
{
	const struct presence *p = presence_peek(s);

	for (uint32_t k = 0; p != NULL && k < names_count(p->directed); k++) {
		const struct mk_jid *to = p->directed->v[k];

		if (is_in_cluster(to))
			send_digest(i, mk_session_entity(s), to, WANTS_REPLY);
		else if (may_have_failed_over && !is_service(to) && !is_visible(i, s, to))
			reconcile_send_again(s, to);
	}
}

static int run(struct mk_inst *i, struct mk_reconcile *r)
{
	const struct presence_conf *conf = mk_inst_conf(i);
	bool is_cut_off = r->causes & MK_RECONCILE_CUT_OFF;
	struct mk_inst *ri;
	const struct mk_roster_svc *roster = rosters(i, &ri);

	if (r->causes & MK_RECONCILE_REGIONS)
		regions_reconcile(i, r);
	if (!(r->causes & (MK_RECONCILE_CUT_OFF | MK_RECONCILE_NODE_BACK)))
		return 0;
	/* Only the sender knows of directed presence that never arrived, so both sides of a fault look. */
	for (struct mk_session *s = mk_entity_sessions(r->entity); s != NULL; s = mk_session_next(s))
		reconcile_directed(i, s, is_cut_off && mk_wall_ms() - r->since_ms >= conf->grace);
	if (is_cut_off && roster != NULL && mk_entity_sessions(r->entity) != NULL) {
		roster->each(ri, r->entity, MK_ROSTER_TO | MK_ROSTER_FROM, reconcile_contact,
			&(struct account){ i, r->entity });
		reconcile_others(i, r->entity);
	}
	return 0;
}

int reconcile_start(struct mk_inst *i)
{
	static const struct mk_reconcile_ops ops = { sizeof ops,
		MK_RECONCILE_CUT_OFF | MK_RECONCILE_NODE_BACK | MK_RECONCILE_REGIONS,
		MK_RECONCILE_STATE, run };
	int r = mk_cluster_handle(i, DIGEST, VERSION, on_digest);

	return r < 0 ? r : mk_reconcile_register(i, &ops);
}
