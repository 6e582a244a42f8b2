/*
 * domain/placement.c - passes the calls of meerkat/placement.h to the plugins that offer its services
 */
#include <meerkat/placement.h>

#include <meerkat/jid.h>

#include "domain/region.h"
#include "plugin/dispatch.h"
#include "plugin/inst.h"
#include "base/ban.h"

/* NULL if the plugin does not run. */
static const struct mk_placement *placement(struct mk_inst **inst_out)
{
	const struct mk_dispatch *d = mk_dispatch_global();

	for (uint32_t k = 0; k < d->service_count; k++) {
		const struct mk_reg_service *r = d->services[k].r;

		if (r->version == 1 && strcmp(r->name, MK_PLACEMENT) == 0) {
			*inst_out = d->services[k].inst;
			return r->fns;
		}
	}
	return NULL;
}

unsigned mk_region_of_domain(struct mk_str domain)
{
	struct mk_inst *i;
	const struct mk_placement *p = placement(&i);

	return p != NULL ? p->of_domain(domain) : 0;
}

int mk_region_place_room(struct mk_store *st, const struct mk_jid *room, const struct mk_jid *creator)
{
	struct mk_inst *i;
	const struct mk_placement *p = placement(&i);
	int r;

	if (p == NULL)
		return 0;
	if (!mk_inst_enter(i))
		return -MK_EAGAIN;
	r = p->place_room(st, room, creator);
	mk_inst_leave(i);
	return r;
}

int mk_region_check_name(struct mk_store *st, const struct mk_jid *user)
{
	struct mk_inst *i;
	const struct mk_placement *p = placement(&i);
	int r;

	if (p == NULL)
		return 0;
	if (!mk_inst_enter(i))
		return -MK_EAGAIN;
	r = p->check_name(st, user);
	mk_inst_leave(i);
	return r;
}

bool mk_region_has_lost(struct mk_store *st, const struct mk_jid *user)
{
	struct mk_inst *i;
	const struct mk_placement *p = placement(&i);
	bool is_lost;

	if (p == NULL || p->has_lost == NULL || !mk_inst_enter(i))
		return false;
	is_lost = p->has_lost(st, user);
	mk_inst_leave(i);
	return is_lost;
}

int mk_region_was_removed(struct mk_store *st, const struct mk_jid *user, int64_t since_ms)
{
	struct mk_inst *i;
	const struct mk_placement *p = placement(&i);
	int r;

	if (p == NULL || p->was_removed == NULL)
		return 0;
	if (!mk_inst_enter(i))
		return -MK_EAGAIN;
	r = p->was_removed(st, user, since_ms);
	mk_inst_leave(i);
	return r;
}

int mk_region_give_up_lost(struct mk_store *st, const struct mk_jid *user)
{
	struct mk_inst *i;
	const struct mk_placement *p = placement(&i);
	int r;

	if (p == NULL || p->give_up_lost == NULL)
		return 0;
	if (!mk_inst_enter(i))
		return -MK_EAGAIN;
	r = p->give_up_lost(st, user);
	mk_inst_leave(i);
	return r;
}

struct preparation { struct mk_store *st; const struct mk_jid *user; int result; };

static bool prepare_with(struct mk_inst *giver, const void *fns, void *preparation)
{
	struct preparation *p = preparation;

	p->result = -MK_ECLOSED;
	if (mk_inst_enter(giver)) {
		p->result = ((const struct mk_move_prepare_svc *)fns)->prepare(giver, p->st, p->user);
		mk_inst_leave(giver);
	}
	return p->result == 0;
}

int mk_move_prepare(struct mk_store *st, const struct mk_jid *user)
{
	struct preparation p = { st, user, 0 };

	mk_service_each(NULL, mk_jid_domain(user), MK_MOVE_PREPARE, 1, prepare_with, &p);
	return p.result;
}
