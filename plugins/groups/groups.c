/*
 * groups - groups of accounts, whose members are each other's contacts and join the group's rooms
 *
 * A group of everybody has a row for each member, like any other. An account joins it when it is created,
 * or else at its next login: a directory does not announce its new accounts.
 */
#include <meerkat/cursor.h>
#include <meerkat/check.h>
#include <meerkat/region.h>
#include <meerkat/rights.h>
#include <stdatomic.h>

#include "../lib/first-giver/first_giver.h"
#include "groups.h"

#define NS_GROUPS "urn:meerkat:groups"

static const struct mk_conf_item items[] = {
	MK_CONF_I(struct groups_conf, max_groups, "1000", "1..10000",
		"Largest number of groups of a domain."),
	MK_CONF_I(struct groups_conf, max_members, "1000", "1..100000",
		"Largest number of members of a group. Each of them gets the presence of all others."),
	MK_CONF_I(struct groups_conf, max_rooms, "100", "0..1000", "Largest number of rooms of a group."),
	MK_CONF_B(struct groups_conf, admin_as_owner, "no",
		"If a group's room has no owner, a member who administers the whole server becomes its owner "
		"at her next login."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct groups_conf, items);

/* ---- rosters --------------------------------------------------------------------------------- */

enum { PUSH_DELAY_MS = 50 };           /* a series of changes renews each roster only a few times */
static _Atomic(struct mk_inst *) pusher;       /* the instance that has a push pending, or NULL */

struct renewing { struct mk_entity *entity; const struct addresses *only; /* NULL: all contacts */ };

/*
 * One change renews the rosters of all members. All at once would fill the job queue, and can take memory by
 * the square of their number. So a few chains share the list, and each waits for one roster at a time.
 * If many accounts have changed, each may be sent as many contacts. Fewer chains keep a worker's turn short.
 */
enum { CHAINS = 8, CHAINS_FOR_MANY = 2, MANY = 250 };
struct round { struct mk_arena *arena; struct changed changed; uint32_t n; _Atomic uint32_t next, chains; };

static const char *user_at(const struct round *r, uint32_t k)
{
	const struct addresses first = r->changed.accounts;

	return k < first.n ? first.v[k] : r->changed.others.v[k - first.n];
}

static void end_chain(void *round)
{
	struct round *r = round;
	struct mk_arena *a = r->arena;

	if (--r->chains != 0)
		return;
	/* If the instance has stopped, the next one does the rest. */
	for (uint32_t k = r->next; k < r->n; k++)
		index_mark_changed(user_at(r, k));
	mk_arena_free(&a);
}

static mk_post_fn renew_all, renew_changed;

static void renew_next(struct mk_inst *i, struct mk_entity *, const struct mk_jid *, void *round)
{
	struct round *r = round;
	struct mk_jid *user = NULL;
	uint32_t k = r->next++;

	while (k < r->n && mk_jid_parsez(user_at(r, k), &user) < 0)
		k = r->next++;
	if (k == r->n) {
		pusher = NULL;
		groups_push_soon(i);
	}
	if (user != NULL)
		mk_entity_post(i, user, k < r->changed.accounts.n ? renew_all : renew_changed, r, end_chain);
	else
		end_chain(r);
	mk_jid_unref(&user);
}

/* The roster holds the account meanwhile, so what is posted here runs after the renewal. */
static void renew(struct mk_inst *i, struct renewing x, const struct mk_jid *user, struct round *round)
{
	struct mk_inst *giver;
	const struct mk_roster_svc *roster =
		x.entity != NULL ? service_at(mk_jid_domain(user), "roster", &giver) : NULL;

	if (roster != NULL && x.only != NULL)
		roster->renew_contacts(giver, x.entity, x.only->v, x.only->n);
	else if (roster != NULL)
		roster->renew(giver, x.entity);
	mk_entity_post(i, user, renew_next, round, end_chain);
}

static void renew_all(struct mk_inst *i, struct mk_entity *e, const struct mk_jid *user, void *round)
{
	renew(i, (struct renewing){ e, NULL }, user, round);
}

static void renew_changed(struct mk_inst *i, struct mk_entity *e, const struct mk_jid *user, void *round)
{
	struct round *r = round;

	renew(i, (struct renewing){ e, &r->changed.accounts }, user, r);
}

static void push(struct mk_inst *i, void *)
{
	struct mk_arena *a = mk_arena_new();
	struct round *r = mk_arena_alloc(a, sizeof *r);

	r->arena = a;
	r->changed = index_take_changed(a);
	r->n = r->changed.accounts.n + r->changed.others.n;
	const uint32_t chains = r->changed.accounts.n < MANY ? CHAINS : CHAINS_FOR_MANY;

	r->chains = chains;
	for (uint32_t k = 0; k < chains; k++)
		renew_next(i, NULL, NULL, r);
}

static void on_push_message(struct mk_inst *i, const struct mk_cluster_msg *, struct mk_entity *,
	struct mk_cluster_question *)
{
	mk_timer_start(i, PUSH_DELAY_MS, push, NULL);
}

void groups_push_soon(struct mk_inst *i)
{
	const struct mk_cluster_msg m = { .size = sizeof m, .version = 1, .name = "push",
		.node = MK_CLUSTER_HERE };

	/* An instance that is still starting gets no message; worker_start pushes for it. */
	if (mk_inst_data(i) != NULL && index_has_changed() && atomic_exchange(&pusher, i) != i)
		mk_cluster_tell(i, &m);
}

static int worker_start(struct mk_inst *i)
{
	if (mk_worker_here() == 0 && index_has_changed())
		mk_timer_start(i, PUSH_DELAY_MS, push, NULL);
	return 0;
}

static bool wants(struct mk_inst *)
{
	return true;
}

static bool covers(struct mk_inst *, const struct mk_jid *user)
{
	return index_is_member_of_any(user);
}

/* ---- accounts -------------------------------------------------------------------------------- */

static void join_everybody(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user)
{
	struct groups all = index_list_for(mk_store_arena(st), user);

	for (uint32_t k = 0; k < all.n; k++) {
		const struct group *g = &all.v[k];
		int r = (g->flags & GROUP_EVERYBODY) && !index_has_member(g->id, mk_jid_bare(user))
			? group_set_member(i, st, g->id, mk_jid_full(user), true) : 0;

		if (r < 0)
			mk_log(i, MK_WARN, "an account could not join the group of everybody",
				"user=%s group=%s reason=%s", mk_jid_full(user), g->id.name, mk_strerror(-r));
	}
}

uint64_t groups_left_out(struct mk_inst *i, struct mk_store *st, const struct group *g)
{
	const struct groups_conf *conf = mk_inst_conf(i);
	const uint64_t places = g->members.n > conf->max_members ? g->members.n : (uint64_t)conf->max_members;
	uint64_t accounts = 0;

	return (g->flags & GROUP_EVERYBODY) && mk_account_count(st, g->id.domain, &accounts) == 0 &&
		accounts > places ? accounts - places : 0;
}

static void on_created(struct mk_inst *i, const struct mk_ev_account *ev, struct mk_store *st)
{
	join_everybody(i, st, ev->jid);
}

/* Another region cancels a removed account's subscriptions by stanzas. Those arrive before this region hears
 * of the removal, and have no effect between members. */
static int cancel_subscriptions(struct mk_store *st, struct group_id id, const struct mk_jid *removed)
{
	struct mk_inst *giver;
	const struct mk_roster_svc *roster = service_at(id.domain, "roster", &giver);
	struct group group = { 0 };
	int r = 0;

	if (roster == NULL || !mk_region_is_remote(removed) ||
		!index_get(mk_store_arena(st), id, true, &group))
		return 0;
	for (uint32_t k = 0; k < group.members.n && r == 0; k++) {
		MK_SCRATCH(st);
		struct mk_jid *member = NULL;

		if (mk_jid_parsez(group.members.v[k], &member) == 0 && !mk_region_is_remote(member))
			r = roster->cancel(giver, st, member, removed);
		mk_jid_unref(&member);
	}
	return r;
}

/* This runs before the roster ends the account's own subscriptions, which it can't do between members. Each
 * region hears of a removal, so each changes only its own rows. */
static int on_revoke(struct mk_inst *i, struct mk_store *st, const struct mk_rights_change *c)
{
	struct groups all;
	const char *address;
	int r = 0;

	if (c->reason != MK_CHANGE_REMOVED || mk_jid_local(c->who).n == 0)
		return 0;
	all = index_list_for(mk_store_arena(st), c->who);
	address = mk_jid_full(c->who);
	for (uint32_t k = 0; k < all.n && r == 0; k++)
		if (index_has_member(all.v[k].id, mk_jid_bare(c->who)) &&
		    (r = cancel_subscriptions(st, all.v[k].id, c->who)) == 0)
			r = table_change(i, st, &(struct change){ .kind = CHANGE_REMOVE_MEMBERS,
				.id = all.v[k].id, .addresses = { &address, 1 } });
	return r;
}

static void login_work(struct mk_inst *i, struct mk_store *st, void *user)
{
	enum mk_auth_answer exists = mk_account_exists(st, user);

	/* An anonymous user has no account. */
	if (exists == MK_AUTH_UNKNOWN || exists == MK_AUTH_LATER)
		return;
	join_everybody(i, st, user);
	rooms_update(i, st, user);
}

static void login_done(struct mk_inst *, void *data)
{
	struct mk_jid *user = data;

	mk_entity_release(mk_entity_find(user));
	mk_jid_unref(&user);
}

/* The client's first stanzas wait, so that it finds its bookmarks and may enter the rooms. */
static void on_login(struct mk_inst *i, const struct mk_ev_session *ev)
{
	const struct mk_jid *user = mk_entity_jid(ev->entity);
	struct groups all = index_list_for(mk_turn_arena(), user);

	for (uint32_t k = 0; k < all.n; k++)
		if (all.v[k].rooms.n != 0 || !index_has_member(all.v[k].id, mk_jid_bare(user))) {
			mk_entity_hold(ev->entity);
			mk_job(i, login_work, login_done, mk_jid_ref(user));
			return;
		}
}

/* ---- for the web chat ------------------------------------------------------------------------ */

/* Names a group that would give somebody a room back. It looks only among the asker's own groups. */
static enum mk_verdict on_membership(struct mk_inst *, struct mk_iq_req *q)
{
	const struct mk_elem *asked = mk_iq_payload(q);
	struct mk_jid *room = NULL, *user = NULL;
	enum mk_verdict v = MK_FAIL;

	if (mk_jid_parse(mk_strz(mk_elem_attr(asked, "room")), &room) == 0 &&
	    mk_jid_parse(mk_strz(mk_elem_attr(asked, "jid")), &user) == 0) {
		struct mk_elem *answer = mk_elem_new(mk_iq_arena(q), "membership", NS_GROUPS);
		struct groups own = index_list_for(mk_iq_arena(q), mk_iq_from(q));

		for (uint32_t k = 0; k < own.n; k++)
			if (addresses_have(own.v[k].rooms, mk_jid_bare(room)) &&
			    index_has_member(own.v[k].id, mk_jid_bare(user)))
				mk_elem_set(answer, "group", own.v[k].title);
		mk_iq_result(q, answer);
		v = MK_DONE;
	}
	mk_jid_unref(&room);
	mk_jid_unref(&user);
	return v;
}

/* ---- svc:groups/1 ---------------------------------------------------------------------------- */

static int64_t service_created(struct mk_inst *, struct mk_str domain, const char *group)
{
	struct mk_arena *a = mk_arena_new();
	struct group g = { .created = 0 };

	index_get(a, (struct group_id){ domain, group }, false, &g);
	mk_arena_free(&a);
	return g.created;
}

static void added_done(struct mk_inst *, void *data)
{
	struct mk_jid *user = data;

	mk_jid_unref(&user);
}

static void on_added(struct mk_inst *i, struct mk_entity *, const struct mk_jid *user, void *)
{
	mk_job(i, login_work, added_done, mk_jid_ref(user));
}

/* The caller's thread must not wait for rooms, so a job on this plugin's threads gives them. */
static int service_add(struct mk_inst *i, struct mk_store *st, const char *group, const struct mk_jid *user)
{
	const struct group_id id = { mk_jid_domain(user), group };
	int r = group_name_is_valid(group) ? group_refresh(st, id) : -MK_ENOENT;

	if (r >= 0)
		r = group_set_member(i, st, id, mk_jid_full(user), true);
	if (r >= 0)
		mk_entity_post(i, user, on_added, NULL, NULL);
	return r;
}

/* ---- the plugin ------------------------------------------------------------------------------ */

static void requirements(struct mk_requirements *r, const void *)
{
	mk_require_plugin(r, "roster", "the members of a group do not see each other");
}

static void domain_health(struct mk_inst *i, struct mk_check *c, const struct mk_jid *domain,
	struct mk_store *st)
{
	const struct groups_conf *conf = mk_inst_conf(i);
	struct groups all = index_list(mk_store_arena(st), mk_jid_domain(domain));
	struct mk_inst *giver;

	for (uint32_t k = 0; k < all.n; k++) {
		const unsigned long long left_out = groups_left_out(i, st, &all.v[k]);

		if (left_out != 0)
			mk_check_report(c, MK_CHECK_WARNING, "groups", mk_jid_full(domain),
				"raise 'max_members' of the plugin groups; 'group left-out' lists them",
				"the group '%s' is full; accounts that are left out: %llu", all.v[k].id.name,
				left_out);
		else if (all.v[k].members.n >= conf->max_members)
			mk_check_report(c, MK_CHECK_WARNING, "groups", mk_jid_full(domain),
				"raise 'max_members' of the plugin groups", "the group '%s' is full",
				all.v[k].id.name);
		if (all.v[k].rooms.n != 0 && mk_service_get(i, "bookmarks", 1, &giver) == NULL)
			mk_check_report(c, MK_CHECK_WARNING, "groups", mk_jid_full(domain),
				"enable the plugin bookmarks",
				"clients do not learn of the rooms of the group '%s'", all.v[k].id.name);
	}
}

static int start(struct mk_inst *i)
{
	static const struct mk_roster_more_svc contacts = { .size = sizeof contacts, .wants = wants,
		.contacts = index_contacts, .covers = covers, .allows_naming = true };
	static const struct mk_groups_svc service = { sizeof service, service_created, service_add,
		rooms_has_given };
	static const struct mk_rights_watcher watcher = { sizeof watcher, NULL, on_revoke };
	static const struct mk_iq membership = { .size = sizeof membership, .xmlns = NS_GROUPS,
		.name = "membership", .fn = on_membership, .flags = MK_IQ_GET | MK_IQ_ACCOUNT };
	int r;

	if ((r = mk_job_threads(i, 4)) < 0 ||
	    (r = mk_service_offer(i, "roster-more", 1, &contacts)) < 0 ||
	    (r = mk_service_offer(i, "groups", 1, &service)) < 0 ||
	    (r = mk_rights_watch(i, &watcher)) < 0 || (r = mk_iq_handle(i, &membership)) < 0 ||
	    (r = mk_cluster_handle(i, "push", 1, on_push_message)) < 0 ||
	    (r = mk_on_account_created_stored(i, MK_PRIO_COPY, on_created)) < 0 ||
	    (r = mk_on_session_open(i, MK_PRIO_LAST + 20, on_login)) < 0 ||
	    (r = rooms_start(i)) < 0 || (r = portable_start(i)) < 0 ||
	    (r = regions_start(i)) < 0 || (r = table_start(i)) < 0)
		return r;
	mk_inst_set_data(i, i);        /* it has started                        */
	return 0;
}

static void stop(struct mk_inst *i) { atomic_compare_exchange_strong(&pusher, &i, NULL); }

static void unload(struct mk_module *)
{
	index_clear();
}

static const struct mk_table *const tables[] = { &group_table, &member_table, &room_table, &given_table,
	NULL };
static const struct mk_checks checks = { .size = sizeof checks, .requirements = requirements,
	.domain_health = domain_health };
static const char *const needs[] = { "?svc:roster/1", NULL };
static const char *const gives[] = { "svc:groups/1", NULL };

MK_PLUGIN(groups, "groups", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0", .license = "BSD-2-Clause",
	.summary = "Groups of accounts, whose members see each other and join the group's rooms.",
	.needs = needs, .gives = gives, .conf = &schema, .tables = tables, .commands = groups_commands,
	.checks = &checks, .unload = unload, .start = start, .worker_start = worker_start, .stop = stop)
