/*
 * muc/slot.c - the slot in which an entity keeps its room
 *
 * All parts have state in a room, so its end and its way to another process begin here.
 */
#include "requests.h"

enum { PACKED_VERSION = 3 };

/* The room is closed, or the plugin stops. If a job still reads the room, it is freed when that is back. */
static void slot_fini(void *data)
{
	struct room *r = *(struct room **)data;

	if (r == NULL)
		return;
	*(struct room **)data = NULL;
	room_detach(r);
	mk_timer_stop(&r->idle);
	mk_timer_stop(&r->cooling);
	listing_remove(r);
	mk_metric_add(r->inst, ROOMS, -1);
	absence_end(r);
	if (!cluster_close(r) && r->seats_n != 0 && !mk_inst_is_reloaded(r->inst))
		room_tell_stop(r);
	for (uint32_t k = 0; r->arriving != 0; k++)
		arrival_end(r->seats[k]);
	mk_timer_stop(&r->alone);
	mk_timer_stop(&r->unlocking);
	mk_timer_stop(&r->deciding);
	r->is_gone = true;
	if (r->changing == 0)
		room_free(r);
}

static int slot_pack(struct mk_inst *, const struct mk_entity *, const struct mk_session *, const void *data,
	struct mk_pack *p)
{
	return room_pack(*(struct room *const *)data, p);
}

static int slot_unpack(struct mk_inst *i, struct mk_entity *e, struct mk_session *, void *,
	struct mk_unpack *u, uint32_t version)
{
	if (version < PACKED_VERSION)
		return -MK_EVERSION;
	room_unpack(i, e, u);
	return 0;
}

int room_load_slots(struct mk_module *m)
{
	static const struct mk_slot slot = { .size = sizeof slot,
		.scope = MK_SLOT_ENTITY | MK_SLOT_KEEPS,
		.bytes = sizeof(struct room *),
		.fini = slot_fini,
		.name = "room",
		.version = PACKED_VERSION,
		.pack = slot_pack,
		.unpack = slot_unpack };
	const int err = mk_slot_register(m, &slot, &room_slot);

	return err < 0 ? err : selfping_load(m);
}
