/* control.c - system calls of the simulator's own, by which tests cause faults (mk/sim.py) */
#include "library.h"

enum { BEGIN = 0x5100, SET_MACHINE, SET_CUT, SET_CLOCK, SET_DELAY, BREAK_DISK, REPAIR_DISK, SKIP };

#define BEGIN_STEP (10 * SECOND)

static bool is_machine(long k) { return k >= 0 && k < MAX_MACHINES; }

long control_call(struct call *c)
{
	long *a = c->a, before = ME->machine;

	switch (c->nr) {
	case BEGIN:
		world_seed();
		world->now += BEGIN_STEP - world->now % BEGIN_STEP;
		ME->cpu = 0;
		if (world->is_tracing)
			SYS(ftruncate, TRACE_FD, 0);
		return 0;
	case SET_MACHINE:                      /* of this thread, and of all that it starts */
		if (!is_machine(a[0]))
			return -EINVAL;
		ME->machine = a[0];
		return before;
	case SET_CUT:
		if (!is_machine(a[0]) || !is_machine(a[1]))
			return -EINVAL;
		world->is_cut[a[0]][a[1]] = a[2];
		return 0;
	case SET_CLOCK:
		if (!is_machine(a[0]))
			return -EINVAL;
		world->clock_offsets[a[0]] = a[1];
		return 0;
	case SKIP:
		if (a[0] < 0)
			return -EINVAL;
		world->now += a[0];
		world->skipped += a[0];
		world->limit = earlier(world->gdb_at, END_OF_TIME);
		return 0;
	case SET_DELAY:
		if (a[0] <= 0 || a[0] >= PORTS || a[1] < 0)
			return -EINVAL;
		world->ports[a[0]].is_delayed = true;
		world->ports[a[0]].max_delay = a[1];
		return 0;
	case BREAK_DISK:
		return disk_break((const char *)a[0], a[1], a[2]);
	case REPAIR_DISK:
		return disk_repair((const char *)a[0]);
	}
	return UNHANDLED;
}
