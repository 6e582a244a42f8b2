/*
 * antispam/rooms.c - rooms ask whether somebody is blocked or on block lists, and may add a member
 *
 * At the rooms' homes. Lookups are cached, so that a conversation costs no storage call. When a
 * list changes, all of it is forgotten on all nodes.
 */
#include <meerkat/cache.h>
#include <meerkat/region.h>
#include <meerkat/svc/room-invitations.h>
#include <meerkat/svc/rooms.h>

#include "antispam.h"

#define CACHE "rtbl"

/* The cache has this for a sender who is refused, and a negative entry for one who may come in. */
static char listed;

static bool is_concerned(const struct antispam_conf *c, const struct mk_jid *room)
{
	for (uint32_t k = 0; k < c->rooms.n; k++)
		if (strcmp(c->rooms.v[k], "all") == 0 || mk_str_eqz(mk_jid_domain(room), c->rooms.v[k]) ||
		    mk_str_eqz(mk_jid_bare(room), c->rooms.v[k]))
			return true;
	return false;
}

static int knows(struct mk_inst *i, const struct mk_jid *room, const struct mk_jid *who)
{
	const struct antispam_conf *c = mk_inst_conf(i);
	void *known;

	if (!is_concerned(c, room))
		return 1;
	if (antispam_is_blocked(c, who))
		return 0;
	if (c->rtbl.n == 0)
		return 1;
	return mk_cache_get(i, CACHE, mk_jid_bare(who), &known) ? known != &listed : -MK_EAGAIN;
}

static int look(struct mk_inst *i, struct mk_store *st, const struct mk_jid *, const struct mk_jid *who)
{
	const struct antispam_conf *c = mk_inst_conf(i);
	uint64_t ticket = mk_cache_ticket(i, CACHE, mk_jid_bare(who));
	int lists = rtbl_count(i, st, who), may = lists < c->rtbl_threshold;

	if (lists < 0)
		return lists;
	mk_cache_put(i, CACHE, mk_jid_bare(who), may ? NULL : &listed, 0, ticket);
	return may;
}

void rooms_forget(struct mk_inst *i) { mk_cache_forget(i, CACHE, MK_STR_NONE); }

/* ---- adding a member ------------------------------------------------------------------------- */

static int knows_adder(struct mk_inst *i, const struct mk_room_addition *a)
{
	const struct antispam_conf *c = mk_inst_conf(i);

	if (antispam_is_blocked(c, a->by))
		return 0;
	/* The contacts of a user of another region are not stored here. */
	return (c->messages == ALLOW && c->rtbl.n == 0) || antispam_is_exempt(a->by) ||
	       mk_region_is_remote(a->user) ? 1 : -MK_EAGAIN;
}

static int check_adder(struct mk_inst *i, struct mk_store *st, const struct mk_room_addition *a)
{
	const struct antispam_conf *c = mk_inst_conf(i);
	int r = knows_adder(i, a);

	if (r >= 0)
		return r;
	r = known_read(i, st, a->user, a->by);
	if (r != 0)
		return r;
	if (c->messages != ALLOW)
		return a->has_invitation && c->messages != REFUSE ? MK_MEMBER_HELD : 0;
	r = rtbl_count(i, st, a->by);
	return r < 0 ? r : r < c->rtbl_threshold;
}

int rooms_start(struct mk_inst *i)
{
	static const struct mk_room_guard_svc svc = { .size = sizeof svc, .knows = knows, .look = look };
	static const struct mk_member_guard_svc members = { sizeof members, knows_adder, check_adder };
	static const struct mk_table *const cached[] = { &rtbl_table, NULL };
	static const struct mk_cache_spec cache = { .size = sizeof cache, .name = CACHE,
		.flags = MK_CACHE_SHARED | MK_CACHE_FORGET_ALL, .max_bytes = 1 << 20, .tables = cached };
	int r = mk_cache_add(i, &cache);

	if (r >= 0)
		r = mk_service_offer(i, MK_MEMBER_GUARD, 1, &members);
	return r < 0 ? r : mk_service_offer(i, "room-guard", 1, &svc);
}
