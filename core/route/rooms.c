/*
 * route/rooms.c - the hooks room_entered and room_left, which plugins with rooms raise
 *
 * On the caller's worker. Holds no state.
 */
#include "domain/claim.h"

#include "loop/worker.h"
#include "base/ban.h"

static void raise_hook(enum mk_hook hook, const struct mk_ev_room *given)
{
	struct mk_ev_room ev = { 0 };

	if (!mk_hook_is_used(hook))
		return;
	mk_assert(mk_self != NULL);
	memcpy(&ev, given, given->size < sizeof ev ? given->size : sizeof ev);
	ev.size = sizeof ev;
	mk_dispatch_notify(mk_dispatch_of_address(ev.room), hook, &ev);
}

void mk_raise_room_entered(const struct mk_ev_room *ev) { raise_hook(MK_HOOK_room_entered, ev); }

void mk_raise_room_left(const struct mk_ev_room *ev) { raise_hook(MK_HOOK_room_left, ev); }
