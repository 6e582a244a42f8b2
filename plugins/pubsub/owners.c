/*
 * pubsub/owners.c - owners manage subscriptions and affiliations (XEP-0060 8.8, 8.9); in jobs
 *
 * The whole request is validated first, so one invalid entry leaves everything unchanged.
 */
#include "pubsub.h"

enum { SUBSCRIBERS = 5000 /* in one answer */, MOST_CHANGES = 1000 };

/* ---- subscriptions --------------------------------------------------------------------------- */

int subscribers_get(struct call *c, const struct mk_elem *e, struct mk_elem *answer)
{
	struct mk_rsm rsm = { .size = sizeof rsm };
	struct mk_elem *list;
	struct node n;
	struct sub *subs;
	const char *after = NULL;
	uint32_t count = 0, limit = SUBSCRIBERS;
	int err = node_own(c, mk_elem_attr(e, "node"), &n);

	if (err == 0 && mk_rsm_read(c->request, &rsm) != 0)
		return refuse(c, MK_ERR_BAD_REQUEST, NULL, NULL);
	if (rsm.is_given && rsm.max > 0 && rsm.max < SUBSCRIBERS)
		limit = (uint32_t)rsm.max;
	if (rsm.after.n != 0)
		after = mk_arena_strndup(c->arena, rsm.after.p, rsm.after.n);
	if (err == 0)
		err = subs_read(c, n.name, &after, limit, &subs, &count);
	if (err < 0)
		return err;
	list = mk_elem_add(answer, "subscriptions", NULL);
	mk_elem_set(list, "node", n.name);
	for (uint32_t k = 0; k < count; k++)
		if (!subs[k].is_pending)
			mk_elem_set(sub_elem(list, &subs[k], NULL), "node", NULL);
	if ((after != NULL || rsm.is_given) && count > 0)
		mk_rsm_write(answer, mk_strz(subs[0].jid), mk_strz(subs[count - 1].jid), -1, -1);
	return 0;
}

/* subid NULL: all subscriptions of the address. */
struct sub_change { const char *jid, *state, *subid; };

static int read_sub_changes(struct call *c, const struct mk_elem *e, struct sub_change *v, uint32_t *n_out)
{
	struct mk_jid *jid;

	for (const struct mk_elem *s = mk_elem_first(e); s != NULL; s = mk_elem_next(s)) {
		const char *state = mk_elem_attr(s, "subscription"), *text = mk_elem_attr(s, "jid");
		if (*n_out == MOST_CHANGES)
			return refuse(c, MK_ERR_NOT_ACCEPTABLE, NULL, NULL);
		if (!mk_elem_is(s, "subscription", NS_OWNER) || text == NULL || mk_jid_parsez(text, &jid) < 0)
			return refuse(c, MK_ERR_BAD_REQUEST, NULL, NULL);
		if (state != NULL)         /* else: stays as it is                  */
			v[(*n_out)++] = (struct sub_change){
				mk_arena_strdup(c->arena, mk_jid_full(jid)), state,
				mk_elem_attr(s, "subid") };
		mk_jid_unref(&jid);
		if (state != NULL && !mk_streq(state, "none") && !mk_streq(state, "subscribed") &&
		    !mk_streq(state, "pending"))
			return refuse(c, MK_ERR_NOT_ACCEPTABLE, NULL, NULL);
	}
	return 0;
}

/* A new subscription has no id yet. */
static int set_state(struct call *c, const struct node *n, struct sub *s, const char *state)
{
	bool ends = strcmp(state, "none") == 0, was_pending = s->is_pending;
	const enum origin origin = s->origin;
	char subid[40];
	int err;

	s->is_pending = strcmp(state, "pending") == 0;
	/* To approve a request is not to add a subscriber. */
	if (s->subid == NULL || (sub_origin(c, s) == ORIGIN_OWNER &&
	    (!was_pending || n->config.access != ACCESS_AUTHORIZE)))
		s->origin = sub_origin(c, s);
	if (s->subid != NULL ? !ends && s->is_pending == was_pending : ends)
		return ends || s->origin == origin ? 0 : sub_put(c, s);
	if (s->subid == NULL) {
		mk_token(subid, sizeof subid, 16);
		s->subid = mk_arena_strdup(c->arena, subid);
	}
	err = ends ? sub_delete(c, s) : sub_keep(c, n, s);
	if (err == 0)
		event_subscription(c, n, s, state, false);
	return err;
}

/*
 * Leaves out new subscriptions of users who block the owner. An owner can use up only half of another user's
 * `max_subscriptions`, so that the user can still subscribe to other nodes.
 */
static int check_new_subs(struct call *c, const struct node *n, struct sub_change *v, uint32_t *count)
{
	const struct pubsub_conf *conf = mk_inst_conf(c->inst);
	uint32_t kept = 0;

	for (uint32_t k = 0; k < *count; k++) {
		struct mk_str user = { v[k].jid, strcspn(v[k].jid, "/") };
		uint32_t there = 0, all = 0;
		struct sub *subs;
		int err = subs_at(c, n->name, v[k].jid, &subs, &there), accepts = 1;

		if (err == 0 && there == 0 && !mk_streq(v[k].state, "none") &&
		    !mk_str_eq(user, mk_jid_bare(c->by))) {
			accepts = accepts_asker(c, v[k].jid);
			if (accepts == 1 && !c->at.is_account && !is_admin(c))
				err = subs_of(c, NULL, user, &subs, &all);
			/* One request can name many resources of a user. */
			for (uint32_t m = 0; accepts == 1 && !c->at.is_account && m < kept; m++)
				all += mk_str_eq(user, (struct mk_str){ v[m].jid, strcspn(v[m].jid, "/") });
		}
		if (err < 0 || accepts < 0)
			return err < 0 ? err : accepts;
		if (all >= (conf->max_subscriptions + 1) / 2 && !is_admin(c))
			return refuse(c, MK_ERR_POLICY_VIOLATION, "too-many-subscriptions", NULL);
		if (accepts == 1)
			v[kept++] = v[k];
	}
	*count = kept;
	return 0;
}

static int change_sub(struct call *c, const struct node *n, const struct sub_change *change)
{
	struct sub *subs = NULL;
	uint32_t count = 0;
	int err = subs_at(c, n->name, change->jid, &subs, &count);

	if (err == 0 && count == 0)
		return set_state(c, n, &(struct sub){ .node = n->name, .jid = change->jid }, change->state);
	for (uint32_t k = 0; err == 0 && k < count; k++)
		if (change->subid == NULL || strcmp(change->subid, subs[k].subid) == 0)
			err = set_state(c, n, &subs[k], change->state);
	return err;
}

/* Refuses a subscription that would get no events. */
static int check_effect(struct call *c, const struct node *n, const char *jid)
{
	enum sub_right *right;
	int err = subs_judge(c, n, &(struct sub){ .jid = jid, .origin = ORIGIN_OWNER }, 1, &right);

	return err == 0 && *right < SUB_UNDECIDED ? refuse(c, MK_ERR_NOT_ACCEPTABLE, NULL, NULL) : err;
}

int subscribers_set(struct call *c, const struct mk_elem *e, struct mk_elem *)
{
	struct sub_change *changes = mk_arena_alloc(c->arena, MOST_CHANGES * sizeof *changes);
	uint32_t count = 0;
	struct node n;
	int err = node_own(c, mk_elem_attr(e, "node"), &n);

	if (err == 0)
		err = read_sub_changes(c, e, changes, &count);
	for (uint32_t k = 0; err == 0 && k < count; k++)
		if (mk_streq(changes[k].state, "subscribed") && !mk_workaround(c->inst, &wa_errors))
			err = check_effect(c, &n, changes[k].jid);
	if (err == 0)
		err = check_new_subs(c, &n, changes, &count);
	for (uint32_t k = 0; err == 0 && k < count; k++)
		err = change_sub(c, &n, &changes[k]);
	return err;
}

/* ---- affiliations ---------------------------------------------------------------------------- */

/* Reads all affiliations of a node, including the implicit owner: the account or the creator. */
static int affiliates(struct call *c, const struct node *n, struct affiliate **out, uint32_t *n_out)
{
	const char *by_right = c->at.is_account ? mk_jid_full(c->at.jid) : n->creator;
	struct affiliate *rows, *all;
	uint32_t count = 0, k = 0;
	int err = affils_read(c, n->name, NULL, &rows, &count);

	if (err < 0)
		return err;
	all = mk_arena_alloc(c->arena, (count + 1) * sizeof *all);
	while (k < count && !mk_streq(rows[k].jid, by_right))
		k++;
	*n_out = 0;
	if (k == count && by_right != NULL)
		all[(*n_out)++] = (struct affiliate){ n->name, by_right, AFFIL_OWNER };
	for (k = 0; k < count; k++)
		all[(*n_out)++] = rows[k];
	*out = all;
	return 0;
}

static void add_affiliate(struct mk_elem *list, const struct affiliate *a)
{
	struct mk_elem *e = mk_elem_add(list, "affiliation", NULL);

	mk_elem_set(e, "jid", a->jid);
	mk_elem_set(e, "affiliation", affil_name(a->affil));
}

int affiliates_get(struct call *c, const struct mk_elem *e, struct mk_elem *answer)
{
	struct affiliate *all = NULL;
	struct mk_elem *list;
	uint32_t count = 0;
	struct node n;
	int err = node_own(c, mk_elem_attr(e, "node"), &n);

	if (err == 0)
		err = affiliates(c, &n, &all, &count);
	if (err < 0)
		return err;
	list = mk_elem_add(answer, "affiliations", NULL);
	mk_elem_set(list, "node", n.name);
	for (uint32_t k = 0; k < count; k++)
		if (all[k].affil != AFFIL_NONE)
			add_affiliate(list, &all[k]);
	return 0;
}

/* 8.9.2: each address once, and somebody stays an owner. */
static int read_affil_changes(struct call *c, const struct node *n, const struct mk_elem *e,
	struct affiliate *v, uint32_t *n_out)
{
	struct mk_jid *jid;

	for (const struct mk_elem *s = mk_elem_first(e); s != NULL; s = mk_elem_next(s)) {
		const char *text = mk_elem_attr(s, "jid"), *state = mk_elem_attr(s, "affiliation");
		struct affiliate *to = &v[*n_out];
		if (*n_out == MOST_CHANGES)
			return refuse(c, MK_ERR_NOT_ACCEPTABLE, NULL, NULL);
		if (!mk_elem_is(s, "affiliation", NS_OWNER) || text == NULL || mk_jid_parsez(text, &jid) < 0)
			return refuse(c, MK_ERR_BAD_REQUEST, NULL, NULL);
		to->node = n->name;
		to->jid = mk_arena_strndup(c->arena, mk_jid_bare(jid).p, mk_jid_bare(jid).n);
		mk_jid_unref(&jid);
		if (state == NULL)
			continue;
		if (affil_parse(state, &to->affil) < 0)
			return refuse(c, MK_ERR_NOT_ACCEPTABLE, NULL, NULL);
		for (uint32_t k = 0; k < *n_out; k++)
			if (strcmp(v[k].jid, to->jid) == 0)
				return refuse(c, MK_ERR_BAD_REQUEST, NULL, NULL);
		++*n_out;
	}
	return 0;
}

/* Leaves out the rights for users who block the owner. The owner can still ban them, or take rights away. */
static int drop_blocking(struct call *c, const struct affiliate *all, uint32_t all_n, struct affiliate *v,
	uint32_t *count)
{
	uint32_t kept = 0;

	for (uint32_t k = 0; k < *count; k++) {
		enum affil now = AFFIL_NONE;
		int accepts;

		for (uint32_t m = 0; m < all_n; m++)
			if (all[m].affil > AFFIL_NONE && strcmp(all[m].jid, v[k].jid) == 0)
				now = all[m].affil;
		accepts = v[k].affil > now ? accepts_asker(c, v[k].jid) : 1;
		if (accepts < 0)
			return accepts;
		if (accepts == 1)
			v[kept++] = v[k];
	}
	*count = kept;
	return 0;
}

static bool keeps_an_owner(const struct affiliate *all, uint32_t n, const struct affiliate *changes,
	uint32_t changes_n)
{
	for (uint32_t k = 0; k < changes_n; k++)
		if (changes[k].affil == AFFIL_OWNER)
			return true;
	for (uint32_t k = 0; k < n; k++) {
		uint32_t at = 0;
		while (at < changes_n && strcmp(changes[at].jid, all[k].jid) != 0)
			at++;
		if (all[k].affil == AFFIL_OWNER && at == changes_n)
			return true;
	}
	return false;
}

/* 8.7: a new affiliation approves pending subscriptions, or ends all of them if it bars subscribing. */
static int settle_subs(struct call *c, const struct node *n, const struct affiliate *a)
{
	enum sub_right *rights = NULL;
	struct sub *subs;
	uint32_t count = 0;
	int err = subs_of(c, n->name, mk_strz(a->jid), &subs, &count);

	if (err == 0)
		err = subs_judge(c, n, subs, count, &rights);
	for (uint32_t k = 0; err == 0 && k < count; k++)
		if (a->affil == AFFIL_OUTCAST || a->affil == AFFIL_PUBLISH_ONLY)
			err = set_state(c, n, &subs[k], "none");
		else if (subs[k].is_pending)
			err = a->affil != AFFIL_NONE ? set_state(c, n, &subs[k], "subscribed") : 0;
		else if (rights[k] != SUB_READS && rights[k] != SUB_UNDECIDED)
			err = sub_revoke(c, n, &subs[k]);
	return err;
}

static int change_affil(struct call *c, const struct node *n, const struct affiliate *a)
{
	struct mk_stanza *s;
	struct mk_elem *e;
	struct mk_jid *jid;
	int err = a->affil == AFFIL_NONE && !mk_streq(a->jid, n->creator)
		? affil_delete(c, n->name, a->jid) : affil_put(c, n->name, a->jid, a->affil);

	if (err == 0)
		err = settle_subs(c, n, a);
	if (err < 0 || mk_workaround(c->inst, &wa_notices) || accepts_asker(c, a->jid) != 1 ||
	    mk_jid_parsez(a->jid, &jid) < 0)
		return err;
	s = mk_stanza_new(MK_MESSAGE, "headline", c->at.jid, jid);     /* 8.9.4 */
	e = mk_elem_add(mk_elem_add(mk_stanza_root(s), "pubsub", NS_PUBSUB), "affiliations", NULL);
	mk_elem_set(e, "node", n->name);
	e = mk_elem_add(e, "affiliation", NULL);
	mk_elem_set(e, "jid", a->jid);
	mk_elem_set(e, "affiliation", affil_name(a->affil));
	mk_send(&s);
	mk_jid_unref(&jid);
	return 0;
}

/* 8.9.2.4: the error lists the owners, who stay. */
static int refuse_ownerless(struct call *c, const struct node *n, const struct affiliate *all,
	uint32_t count)
{
	struct mk_elem *pubsub = mk_elem_new(c->arena, "pubsub", NS_OWNER);
	struct mk_elem *list = mk_elem_add(pubsub, "affiliations", NULL);

	mk_elem_set(list, "node", n->name);
	for (uint32_t k = 0; k < count; k++)
		if (all[k].affil == AFFIL_OWNER)
			add_affiliate(list, &all[k]);
	if (mk_workaround(c->inst, &wa_errors))
		c->error_payload = pubsub;
	return refuse(c, MK_ERR_NOT_ACCEPTABLE, NULL, NULL);
}

/* A node that has too many already may still change or remove them. */
static bool is_too_many(struct call *c, const struct affiliate *all, uint32_t n,
	const struct affiliate *changes, uint32_t changes_n)
{
	const struct pubsub_conf *conf = mk_inst_conf(c->inst);
	int64_t then = n;

	if (then + changes_n <= conf->max_affiliations)
		return false;
	for (uint32_t k = 0; k < changes_n; k++) {
		uint32_t at = 0;

		while (at < n && strcmp(all[at].jid, changes[k].jid) != 0)
			at++;
		then += (changes[k].affil != AFFIL_NONE) - (at < n);
	}
	return then > n && then > conf->max_affiliations;
}

int affiliates_set(struct call *c, const struct mk_elem *e, struct mk_elem *)
{
	struct affiliate *changes = mk_arena_alloc(c->arena, (MOST_CHANGES + 1) * sizeof *changes);
	struct affiliate *all = NULL;
	uint32_t count = 0, there = 0;
	struct node n;
	int err = node_own(c, mk_elem_attr(e, "node"), &n);

	if (err == 0)
		err = read_affil_changes(c, &n, e, changes, &count);
	if (err == 0)
		err = affiliates(c, &n, &all, &there);
	if (err == 0)
		err = drop_blocking(c, all, there, changes, &count);
	for (uint32_t k = 0; err == 0 && c->at.is_account && k < count; k++)
		if (mk_str_eqz(mk_jid_bare(c->at.jid), changes[k].jid))    /* it stays the owner */
			err = refuse(c, MK_ERR_NOT_ACCEPTABLE, NULL, NULL);
	if (err < 0)
		return err;
	if (!c->at.is_account && !keeps_an_owner(all, there, changes, count))
		return refuse_ownerless(c, &n, all, there);
	if (is_too_many(c, all, there, changes, count))
		return refuse(c, MK_ERR_RESOURCE_CONSTRAINT, NULL, NULL);
	for (uint32_t k = 0; err == 0 && k < count; k++)
		err = change_affil(c, &n, &changes[k]);
	return err;
}
