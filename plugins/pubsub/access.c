/*
 * pubsub/access.c - decides who may read a node; in jobs
 *
 * Every request and every event gets its answer from look_up() and the rules in model.c. It reads only the
 * facts that matter for the node's access model.
 */
#include "pubsub.h"

#include <meerkat/region.h>
#include <meerkat/svc/blocking.h>
#include <meerkat/svc/roster.h>
#include <stdlib.h>

#include "../lib/text/order.h"

bool call_begin(struct call *c, struct mk_inst *i, struct mk_store *st, const struct mk_jid *jid,
	const struct mk_jid *by)
{
	bool is_account = mk_jid_local(jid).n != 0;

	*c = (struct call){ .inst = i, .st = st, .arena = mk_store_arena(st), .by = by,
		.at = { jid, is_account ? mk_jid_domain(jid) : mk_claim_domain(jid), mk_jid_local(jid),
			is_account } };
	return mk_jid_is_bare(jid) && c->at.domain.n != 0 &&
	       (is_account ? mk_domain_type(jid) != NULL : mk_claim_is_of(i, jid));
}

static bool is_listed_admin(struct call *c, struct mk_str bare)
{
	const struct pubsub_conf *conf = mk_inst_conf(c->inst);

	for (uint32_t k = 0; !c->at.is_account && k < conf->admins.n; k++)
		if (mk_str_eqz(bare, conf->admins.v[k]))
			return true;
	return false;
}

bool is_admin(struct call *c) { return c->by != NULL && is_listed_admin(c, mk_jid_bare(c->by)); }

/* Whether she is an owner whatever is stored. */
static bool owns_all(struct call *c, struct mk_str bare)
{
	return c->at.is_account ? mk_str_eq(bare, mk_jid_bare(c->at.jid)) : is_listed_admin(c, bare);
}

static enum affil default_affil(const struct node *n, struct mk_str bare)
{
	return n->creator != NULL && mk_str_eqz(bare, n->creator) ? AFFIL_OWNER : AFFIL_NONE;
}

int accepts_asker(struct call *c, const char *jid)
{
	struct mk_jid *user;
	int r;

	if (c->by == NULL || mk_jid_parsez(jid, &user) < 0)
		return 1;
	r = mk_blocking_check(c->inst, c->st, user, c->by, MK_BLOCKING_MESSAGE_IN);
	mk_jid_unref(&user);
	return r;
}

int affil_of(struct call *c, const struct node *n, struct mk_str bare, enum affil *out)
{
	int err;

	*out = AFFIL_OWNER;
	if (c->at.is_account && mk_str_eq(bare, mk_jid_bare(c->at.jid)))
		return 0;
	err = affil_get(c, n->name, bare, out);
	if (err != -MK_ENOENT)
		return err;
	*out = default_affil(n, bare);
	return 0;
}

/* The account whose roster decides who may read the node, as a reference. NULL if it is gone or elsewhere. */
static struct mk_jid *roster_owner(struct call *c, const struct node *n)
{
	struct mk_jid *owner;

	if (c->at.is_account)
		return mk_jid_ref(c->at.jid);
	if (n->creator == NULL || mk_jid_parsez(n->creator, &owner) < 0)
		return NULL;
	/* Another host type's rosters are not for this instance to read. */
	if (!mk_streq(mk_domain_type(owner), mk_inst_type(c->inst)) || mk_region_is_remote(owner))
		mk_jid_unref(&owner);
	return owner;
}

static bool note_incomplete(struct mk_inst *giver, const void *fns, void *who)
{
	const struct mk_roster_more_svc *svc = fns;

	if (svc->is_incomplete != NULL)
		((struct who *)who)->is_roster_incomplete |= svc->is_incomplete(giver);
	return true;
}

static bool is_by_roster(const struct node *n)
{
	return n->config.access == ACCESS_PRESENCE || n->config.access == ACCESS_ROSTER;
}

static bool lacks_roster(struct call *c, const struct node *n)
{
	struct mk_jid *owner = is_by_roster(n) ? roster_owner(c, n) : NULL;
	bool lacks = is_by_roster(n) && owner == NULL;

	mk_jid_unref(&owner);
	return lacks;
}

static int look_at_roster(struct call *c, const struct node *n, struct mk_str bare, struct who *w)
{
	struct mk_jid *asker;

	if (mk_jid_parse(bare, &asker) < 0)
		return 0;
	struct mk_jid *owner = roster_owner(c, n);
	struct mk_roster_item item = { .flags = 0 };
	struct mk_inst *ri;
	const struct mk_roster_svc *r = mk_service_get(c->inst, "roster", 1, &ri);
	int err = 0;

	w->is_roster_incomplete = r == NULL && owner != NULL;
	if (r != NULL && owner != NULL) {
		/* First, because the missing contacts may arrive meanwhile. */
		mk_service_each(c->inst, mk_jid_domain(owner), "roster-more", 1, note_incomplete, w);
		err = r->get(ri, c->st, owner, asker, &item);
	}
	if (err == -MK_ENOENT)
		err = 0;
	w->sees_presence = (item.flags & MK_ROSTER_FROM) != 0 ||
		(owner != NULL && mk_jid_eq(owner, asker));
	for (uint32_t k = 0; w->sees_presence && k < item.groups_n; k++)
		for (uint32_t g = 0; g < n->config.groups.n; g++)
			w->in_group |= strcmp(item.groups[k], n->config.groups.v[g]) == 0;
	mk_jid_unref(&owner);
	mk_jid_unref(&asker);
	return err;
}

/* Completes w, which has her affiliation, from the roster and from approved subscriptions of hers. */
static int look_up(struct call *c, const struct node *n, struct mk_str bare, const struct sub *subs,
	uint32_t count, struct who *w)
{
	int err = w->affil == AFFIL_NONE && is_by_roster(n) ? look_at_roster(c, n, bare, w) : 0;

	w->is_subscribed = count != 0;
	for (const struct sub *s = subs; !c->at.is_account && count-- > 0; s++) {
		bool is_roster_gone = lacks_roster(c, n);

		/* An owner may have added one of unknown origin. Where a roster decides, it may as well be a
		 * former contact's. */
		w->is_granted |= s->origin == ORIGIN_OWNER ||
			(s->origin == ORIGIN_UNKNOWN && (!is_by_roster(n) || is_roster_gone));
		/* The roster admitted her when it was last asked. */
		if (s->origin == ORIGIN_SUBSCRIBER && is_roster_gone)
			w->sees_presence = w->in_group = true;
	}
	return err;
}

static int who_is(struct call *c, const struct node *n, const struct mk_jid *jid, enum way way, struct who *w)
{
	struct sub *subs = NULL;
	uint32_t count = 0, approved = 0;

	*w = (struct who){ .affil = AFFIL_OWNER };
	if (jid == NULL || owns_all(c, mk_jid_bare(jid)))
		return 0;
	int err = affil_of(c, n, mk_jid_bare(jid), &w->affil);

	if (err == 0 && w->affil < AFFIL_PUBLISHER &&
	    (n->config.access == ACCESS_AUTHORIZE || n->config.publishers == PUBLISH_BY_SUBSCRIBERS ||
	     (way == BY_EVENT && !c->at.is_account) || lacks_roster(c, n)))
		err = subs_of(c, n->name, mk_jid_bare(jid), &subs, &count);
	for (uint32_t k = 0; k < count; k++)
		if (!subs[k].is_pending)
			subs[approved++] = subs[k];
	return err < 0 ? err : look_up(c, n, mk_jid_bare(jid), subs, approved, w);
}

int who_asks(struct call *c, const struct node *n, struct who *w)
{
	return who_is(c, n, c->by, BY_REQUEST, w);
}

int may_read(struct call *c, const struct node *n, const struct mk_jid *reader, enum way way)
{
	struct who w;
	int err = who_is(c, n, reader, way, &w);
	const struct refusal *no = (way == BY_EVENT ? who_may_hear : who_may_read)(&n->config, &w);

	return err == 0 && no != NULL ? refuse_as(c, no) : err;
}

static enum sub_right right_of(struct call *c, const struct node *n, const struct sub *s, const struct who *w)
{
	if (who_may_read(&n->config, w) == NULL && (w->affil != AFFIL_NONE || !lacks_roster(c, n)))
		return SUB_READS;
	if (who_may_hear(&n->config, w) == NULL)
		return s->origin == ORIGIN_OWNER ? SUB_GRANTED : SUB_INHERITED;
	if (w->is_roster_incomplete)
		return SUB_UNDECIDED;
	/* XEP-0163 7.1: a former contact has lost the subscription. */
	if (c->at.is_account || (s->origin == ORIGIN_SUBSCRIBER && is_by_roster(n)))
		return SUB_LAPSED;
	return SUB_WITHHELD;
}

int subs_judge(struct call *c, const struct node *n, const struct sub *subs, uint32_t count,
	enum sub_right **out)
{
	enum affil *affils = mk_arena_alloc(c->arena, (count + 1) * sizeof *affils);

	*out = mk_arena_alloc(c->arena, (count + 1) * sizeof **out);
	for (uint32_t k = 0; k < count; k++)
		affils[k] = default_affil(n, sub_user(&subs[k]));
	int err = n->has_no_affils ? 0 : affils_of_subs(c, n->name, subs, count, affils);

	for (uint32_t k = 0; err == 0 && k < count; k++) {
		struct mk_str user = sub_user(&subs[k]);
		struct who w = { .affil = owns_all(c, user) ? AFFIL_OWNER : affils[k] };

		err = look_up(c, n, user, &subs[k], 1, &w);
		(*out)[k] = right_of(c, n, &subs[k], &w);
	}
	return err;
}

int barred_read(struct call *c, const struct node *n, struct mk_arena *a, struct texts *out)
{
	struct affiliate *all = NULL;
	uint32_t count = 0;
	int err = n->has_no_affils ? 0 : affils_read(c, n->name, NULL, &all, &count);

	*out = (struct texts){ 0 };
	if (err < 0 || count == 0)
		return err;
	const char **v = mk_arena_alloc(a, count * sizeof *v);

	for (uint32_t k = 0; k < count; k++) {
		const struct who contact = { .affil = all[k].affil, .sees_presence = true, .in_group = true };

		if (who_may_hear(&n->config, &contact) != NULL && !owns_all(c, mk_strz(all[k].jid)))
			v[out->n++] = mk_arena_strdup(a, all[k].jid);
	}
	qsort(v, out->n, sizeof *v, order_texts);
	out->v = v;
	return 0;
}

bool barred_has(const struct texts *barred, const struct mk_jid *contact)
{
	const char *address = mk_jid_full(contact);

	return barred->n != 0 &&
		bsearch(&address, barred->v, barred->n, sizeof *barred->v, order_texts) != NULL;
}

int node_find(struct call *c, const char *name, struct node *out)
{
	int err;

	if (name == NULL || *name == '\0')
		return refuse(c, MK_ERR_BAD_REQUEST, "nodeid-required", NULL);
	err = node_get(c, name, out);
	return err == -MK_ENOENT ? refuse(c, MK_ERR_ITEM_NOT_FOUND, NULL, NULL) : err;
}

int node_own(struct call *c, const char *name, struct node *out)
{
	struct who w;
	int err = node_find(c, name, out);

	if (err == REFUSED && c->refusal.error == MK_ERR_ITEM_NOT_FOUND &&
	    mk_workaround(c->inst, &wa_errors) && c->at.is_account &&
	    c->by != NULL && !mk_jid_bare_eq(c->by, c->at.jid))
		return refuse(c, MK_ERR_FORBIDDEN, NULL, NULL);
	if (err == 0)
		err = who_asks(c, out, &w);
	if (err == 0 && w.affil != AFFIL_OWNER)
		return refuse(c, MK_ERR_FORBIDDEN, NULL, NULL);
	return err;
}
