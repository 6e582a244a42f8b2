/*
 * roster/renew.c - reads a roster again, and tells clients and contacts the difference
 *
 * That is needed when another plugin gives other contacts, or when another node has changed the
 * roster. The roster is read anew while the user's entity is held, and compared with what memory
 * has. Each difference is told like a change of the user's own. As the contact's roster changes at
 * another time, both sides send their presence and ask for the other's: the later one gets an
 * answer.
 */
#include "roster.h"

#include <meerkat/async.h>
#include <meerkat/cache.h>
#include <meerkat/reconcile.h>

struct line { struct line *next; const struct mk_roster_item *item; struct mk_str request; };
struct renewal {
	struct mk_arena *arena;        /* holds this struct                     */
	struct mk_jid *user;           /* ref                                   */
	struct mk_roster *roster;      /* NULL: it could not be read            */
	struct line *first, *last;
	const char **only;             /* of a partial renewal: roster has no other contacts */
	uint32_t only_n;
	struct roster_state state;     /* of a partial renewal                  */
};

static struct line *add_line(struct renewal *r, const struct mk_roster_item *item)
{
	struct line *l = mk_arena_alloc(r->arena, sizeof *l);

	l->item = item;
	*(r->last != NULL ? &r->last->next : &r->first) = l;
	return r->last = l;
}

static void keep(const struct mk_roster_item *item, void *arg)
{
	struct renewal *r = arg;
	struct line *l = add_line(r, roster_item_keep(r->arena, item));

	roster_set_item(r->roster, item);
	if (item->request.n != 0)
		l->request = (struct mk_str){ mk_arena_strndup(r->arena, item->request.p, item->request.n),
			item->request.n };
}

static void work(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct renewal *r = data;
	struct roster_state s;

	if (roster_state_get(st, r->user, &s) < 0)
		return;
	r->roster = roster_new(&s);
	if (roster_items_all(i, st, r->user, s.row != MK_NEW, UINT32_MAX, keep, r) < 0)
		roster_free(&r->roster);
}

/* ---- telling ----------------------------------------------------------------------------- */

/* A subscription request that the user's clients have not seen. */
static void show_request(const struct mk_entity *e, struct mk_str xml)
{
	struct mk_elem *elem = NULL;
	struct mk_stanza *st = NULL;

	if (mk_elem_read(mk_turn_arena(), xml, &elem) < 0 || mk_stanza_from_elem(elem, &st) < 0)
		return;
	for (struct mk_session *s = mk_entity_sessions(e); s != NULL; s = mk_session_next(s))
		if (mk_session_is_open(s) && mk_session_is_available(s))
			mk_session_send(s, st);
	mk_stanza_unref(&st);
}

struct comparing {
	struct mk_inst *inst;
	const struct mk_entity *entity;
	const struct renewal *r;
	int64_t version;               /* for all pushes but the last; -1: they have none */
	struct mk_roster_change *held; /* told when it is known whether it is the last */
};

/* Only the last push has the new version, so a client that misses some is not taken for up to date. */
static void tell_held(struct comparing *c, bool is_last)
{
	if (c->held == NULL)
		return;
	c->held->version = is_last && c->version >= 0 ? roster_version(c->r->roster) : c->version;
	roster_effects(c->inst, c->entity, c->held);
	roster_change_free(&c->held);
}

/* item NULL: the contact is gone. */
static void tell(struct comparing *c, const struct mk_jid *contact, uint32_t had,
	const struct mk_roster_item *item)
{
	tell_held(c, false);
	c->held = roster_change_new(c->r->user, contact);
	c->held->old_flags = had;
	c->held->is_push = c->held->needs_probe = true;
	if (item != NULL) {
		c->held->flags = item->flags;
		c->held->name = item->name;
		c->held->groups = item->groups;
		c->held->groups_n = item->groups_n;
	}
}

static void tell_gone(const struct mk_jid *contact, uint32_t had, void *arg)
{
	struct comparing *c = arg;

	if (had & ~roster_find(c->r->roster, mk_jid_bare(contact)) & MK_ROSTER_LISTED)
		tell(c, contact, had, NULL);
}

/* Tells of the items that are new or have changed. */
static void tell_lines(struct comparing *c)
{
	const struct mk_roster *old = roster_of(c->entity);
	const struct roster_conf *conf = mk_inst_conf(c->inst);
	const enum roster_more more = roster_more(c->inst, c->r->user);
	const bool has_ver = conf->versioning && more == ROSTER_MORE_FOR_NOW;
	const bool may_share = c->version < 0 && !roster_is_watched(c->inst, c->r->user);
	const bool wants_pushes = roster_wants_pushes(c->inst, c->entity);
	uint32_t next = 0, n = 0;

	for (const struct line *l = c->r->first; l != NULL; l = l->next, n++) {
		const struct roster_known known = roster_compare(old, l->item, &next);
		const uint32_t had = known.flags, has = l->item->flags;
		const bool is_changed = ((had ^ has) & ~(uint32_t)MK_ROSTER_PENDING) ||
			l->item->version > roster_version(old);
		/* The groups that other plugins give change without a new version. */
		const bool is_regrouped = more != ROSTER_MORE_NONE && known.has_other_groups;
		struct mk_jid *contact = NULL;

		if (has & ~had & MK_ROSTER_PENDING)
			show_request(c->entity, l->request);
		if (!(has & MK_ROSTER_LISTED) || (!is_changed && !is_regrouped))
			continue;
		if (is_changed || !may_share) {
			if (mk_jid_parsez(l->item->contact, &contact) == 0)
				tell(c, contact, had, l->item);
			mk_jid_unref(&contact);
		} else if (wants_pushes) {
			roster_push_send(c->inst, c->entity, shared_push(c->inst, l->item, has_ver));
		}
	}
	mk_metric_add(c->inst, RENEWED, n);
	tell_held(c, true);
}

static void compare(struct mk_inst *i, struct mk_entity *e, struct renewal *r)
{
	int64_t old = roster_version(roster_of(e));
	struct comparing c = { i, e, r, old != roster_version(r->roster) ? old : -1, NULL };

	roster_each_unlisted(roster_of(e), r->roster, tell_gone, &c);
	tell_lines(&c);
	roster_replace(e, &r->roster);
}

/* ---- renewing ---------------------------------------------------------------------------- */

static struct renewal *renewal_new(const struct mk_entity *e)
{
	struct mk_arena *a = mk_arena_new();
	struct renewal *r = mk_arena_alloc(a, sizeof *r);

	r->arena = a;
	r->user = mk_jid_ref(mk_entity_jid(e));
	return r;
}

static void renewal_free(struct renewal *r)
{
	struct mk_arena *a = r->arena;

	roster_free(&r->roster);
	mk_jid_unref(&r->user);
	mk_arena_free(&a);
}

/* Takes r. -MK_EAGAIN: the roster could not be read. */
static int finish(struct mk_inst *i, struct mk_entity *e, struct renewal *r)
{
	int err = r->roster != NULL ? 0 : -MK_EAGAIN;

	/* Without a roster in memory there is nothing to compare with. A node keeps this one for later. */
	if (err == 0 && roster_of(e) != NULL)
		compare(i, e, r);
	else if (mk_reconcile_is_active())
		roster_attach(i, e, &r->roster);
	renewal_free(r);
	return err;
}

void roster_renew_from(struct mk_inst *i, struct mk_entity *e, struct mk_roster **fresh,
	const struct roster_line *items)
{
	struct renewal *r = renewal_new(e);

	r->roster = *fresh;
	*fresh = NULL;
	for (; items != NULL; items = items->next)
		add_line(r, items->i);
	finish(i, e, r);
}

/* After a failure, a job finds out when the roster can be read again. The account does not wait for it. */
struct outage { struct mk_jid *user; bool is_over; };

static void ignore(const struct mk_roster_item *, void *) { }

static bool outage_probe(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct outage *o = data;
	struct roster_state s;

	o->is_over = roster_state_get(st, o->user, &s) >= 0 &&
		roster_items_all(i, st, o->user, s.row != MK_NEW, UINT32_MAX, ignore, NULL) >= 0;
	return o->is_over;
}

static void renew_again(struct mk_inst *i, struct mk_entity *e, const struct mk_jid *, void *)
{
	if (e != NULL && (roster_of(e) != NULL || mk_entity_sessions(e) != NULL))
		roster_renew(i, e);
}

static void outage_end(struct mk_inst *i, void *data)
{
	struct outage *o = data;

	if (o->is_over)
		mk_entity_post(i, o->user, renew_again, NULL, NULL);
	mk_jid_unref(&o->user);
	mk_free(o);
}

static void done(struct mk_inst *i, void *data)
{
	struct mk_entity *e = mk_entity_find(((struct renewal *)data)->user);

	if (finish(i, e, data) < 0) {
		struct outage *o = mk_alloc(sizeof *o);

		o->user = mk_jid_ref(mk_entity_jid(e));
		mk_job_retried(i, outage_probe, outage_end, o);
	}
	mk_entity_release(e);
}

void roster_renew(struct mk_inst *i, struct mk_entity *e)
{
	mk_entity_hold(e);
	mk_job(i, work, done, renewal_new(e));
}

/* ---- renewing a few contacts --------------------------------------------------------------- */

enum { PARTIAL_MAX = 32 };             /* contacts; each costs a read           */

static void partial_work(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct renewal *r = data;
	int err = 0;

	r->roster = roster_new(&r->state);
	for (uint32_t k = 0; k < r->only_n && (err == 0 || err == -MK_ENOENT); k++) {
		struct mk_jid *contact = NULL;
		struct mk_roster_item item;

		if ((err = mk_jid_parsez(r->only[k], &contact)) == 0 &&
		    (err = roster_get_all(i, st, r->user, contact, &item)) == 0)
			keep(&item, r);
		mk_jid_unref(&contact);
	}
	/* The state is read last, so it counts each write that the items show. */
	if ((err < 0 && err != -MK_ENOENT) || roster_state_get(st, r->user, &r->state) < 0)
		roster_free(&r->roster);
}

static void partial_compare(struct mk_inst *i, struct mk_entity *e, const struct renewal *r)
{
	struct comparing c = { i, e, r, -1, NULL };

	for (uint32_t k = 0; k < r->only_n; k++) {
		struct mk_jid *contact = NULL;

		if (mk_jid_parsez(r->only[k], &contact) == 0)
			tell_gone(contact, roster_find(roster_of(e), mk_jid_bare(contact)), &c);
		if (roster_find(r->roster, mk_strz(r->only[k])) == 0)
			roster_replace_item(e, &(struct mk_roster_item){ .contact = r->only[k] });
		mk_jid_unref(&contact);
	}
	tell_lines(&c);
	for (const struct line *l = r->first; l != NULL; l = l->next)
		roster_replace_item(e, l->item);
}

/* A full renewal takes over after a failure, and if memory has missed a write. */
static void partial_done(struct mk_inst *i, void *data)
{
	struct renewal *r = data;
	struct mk_entity *e = mk_entity_find(r->user);

	if (r->roster != NULL && roster_of(e) != NULL && roster_is_at(roster_of(e), &r->state))
		partial_compare(i, e, r);
	else
		mk_entity_post(i, r->user, renew_again, NULL, NULL);
	renewal_free(r);
	mk_entity_release(e);
}

void roster_renew_contacts(struct mk_inst *i, struct mk_entity *e, const char *const *contacts, uint32_t n)
{
	struct renewal *r;

	if (n > PARTIAL_MAX || roster_of(e) == NULL) {
		roster_renew(i, e);
		return;
	}
	r = renewal_new(e);
	r->only = mk_arena_alloc(r->arena, (n + 1) * sizeof *r->only);
	for (; r->only_n < n; r->only_n++)
		r->only[r->only_n] = mk_arena_strdup(r->arena, contacts[r->only_n]);
	mk_entity_hold(e);
	mk_job(i, partial_work, partial_done, r);
}

/* ---- after messages were dropped ----------------------------------------------------------- */

static int reconciled(struct mk_inst *i, struct mk_reconcile *r, void *data)
{
	return finish(i, r->entity, data);
}

static int reconcile(struct mk_inst *, struct mk_reconcile *r)
{
	if (mk_entity_sessions(r->entity) == NULL)
		return 0;
	return mk_reconcile_job(r, work, reconciled, renewal_new(r->entity));
}

/* After a write that brings no change with it. For writes that were missed, there is reconcile. */
static void on_written(struct mk_inst *i, struct mk_entity *e, bool is_named)
{
	if (is_named)
		mk_entity_post(i, mk_entity_jid(e), renew_again, NULL, NULL);
}

int roster_reconcile_start(struct mk_inst *i)
{
	static const struct mk_table *const cached[] = { &roster_table, &roster_version_table, NULL };
	static const struct mk_cache_spec cache = { .size = sizeof cache, .flags = MK_CACHE_AT_HOME,
		.name = "rosters", .tables = cached, .entity_forgotten = on_written };
	static const struct mk_reconcile_ops ops = { sizeof ops, MK_RECONCILE_DROPPED,
		MK_RECONCILE_RULES, reconcile };
	int r = mk_cache_add(i, &cache);

	roster_set_renew(mk_reconcile_is_active() ? roster_renew : NULL);
	return r < 0 ? r : mk_reconcile_register(i, &ops);
}
