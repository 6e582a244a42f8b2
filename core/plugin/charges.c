/*
 * plugin/charges.c - what each instance has charged to the memory budget, so that its end releases the rest
 *
 * Each worker has a cache line of counters, and all other threads share one more.
 */
#include "base/assert.h"
#include "base/memory.h"
#include "plugin/inst.h"
#include "base/ban.h"

struct row { _Atomic int64_t bytes[MK_MEMORY_USES]; char padding[64]; };
struct mk_charges { unsigned workers; char padding[64]; struct row rows[]; };

/* Most plugins never charge, so the first charge allocates them. */
static struct mk_charges *charges_of(struct mk_inst *i)
{
	struct mk_charges *found = i->charges, *made;

	if (MK_LIKELY(found != NULL))
		return found;
	made = mk_alloc(sizeof *made + (mk_worker_count + 1) * sizeof made->rows[0]);
	made->workers = mk_worker_count;
	if (atomic_compare_exchange_strong(&i->charges, &found, made))
		return made;
	mk_free(made);
	return found;
}

void mk_memory_charge(struct mk_inst *i, enum mk_memory_use use, int64_t bytes)
{
	struct mk_charges *c;

	MK_CHECK(i, MK_INST_MAGIC);
	mk_assert((unsigned)use <= MK_MEMORY_LOGINS);
	c = charges_of(i);
	c->rows[mk_self != NULL && mk_self->index < c->workers ? mk_self->index + 1 : 0].bytes[use] += bytes;
	mk_memory_count(use, bytes);
}

void mk_charges_release(struct mk_inst *i)
{
	struct mk_charges *c = i->charges;

	for (unsigned use = 0; c != NULL && use < MK_MEMORY_USES; use++) {
		int64_t left = 0;

		for (unsigned k = 0; k <= c->workers; k++)
			left += c->rows[k].bytes[use];
		mk_memory_count(use, -left);
	}
	mk_free(c);
}
