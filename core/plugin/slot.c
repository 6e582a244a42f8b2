/*
 * plugin/slot.c - plugins' data on core objects: who has which slot
 *
 * An object has one pointer: NULL until a slot is asked for. Then it points to that
 * slot's data, and its lowest bits, which are 0 in what malloc gives, are the number of the
 * slot plus one. With a second slot it points to an array { count, pointer, pointer, ... },
 * which grows when a slot with a higher number is asked for.
 */
#include "plugin/inst.h"

#include "base/log.h"
#include "loop/worker.h"
#include "base/ban.h"

#define SLOTS_MAX 64
#define REBUILT_SINCE 60               /* the minor version that has MK_SLOT_REBUILT */
struct slot_kind {
	uint32_t bytes;
	void (*fini)(void *);
	struct mk_module *module;
	bool orphan, keeps, is_rebuilt;
	struct mk_slot packing;        /* name NULL: it is not packed           */
};
/* Written by the main thread at load; an index is handed out after its entry
 * is complete. */
static struct slot_kind kinds[4][SLOTS_MAX];
static _Atomic uint32_t kind_count[4];

int mk_slot_register(struct mk_module *m, const struct mk_slot *s, uint32_t *slot_out)
{
	bool keeps = (s->scope & MK_SLOT_KEEPS) != 0;
	uint32_t scope = s->scope & ~(uint32_t)(MK_SLOT_KEEPS | MK_SLOT_REBUILT);

	if (scope < MK_SLOT_SESSION || scope > MK_SLOT_WORKER)
		return MK_REGISTRATION_INVALID(NULL,
			"scope must be MK_SLOT_SESSION, MK_SLOT_ENTITY or MK_SLOT_WORKER");
	if (s->bytes == 0)
		return MK_REGISTRATION_INVALID(NULL, "bytes must be above 0");
	if (keeps && scope != MK_SLOT_ENTITY)
		return MK_REGISTRATION_INVALID(NULL, "MK_SLOT_KEEPS needs MK_SLOT_ENTITY");
	struct slot_kind kind = { s->bytes, s->fini, m, false, keeps,
		(s->scope & MK_SLOT_REBUILT) != 0, { 0 } };
	if (s->pack != NULL) {
		if (s->unpack == NULL || s->name == NULL)
			return MK_REGISTRATION_INVALID(NULL, "pack needs unpack and name");
		kind.packing = *s;
	} else if (!kind.is_rebuilt && m->plugin->abi_minor >= REBUILT_SINCE) {
		mk_log(NULL, MK_WARN,
			"a slot has neither pack nor MK_SLOT_REBUILT, so an upgrade loses its state",
			"plugin=%s scope=%s slot=%s", m->plugin->name,
			scope == MK_SLOT_SESSION ? "session" : scope == MK_SLOT_ENTITY ? "entity" : "worker",
			s->name != NULL ? s->name : "unnamed");
	}
	uint32_t n = atomic_load(&kind_count[scope]);
	/* A plugin loaded anew takes its old places again: what was in them ended
	 * when its instances stopped. */
	for (uint32_t i = 0; i < n; i++)
		if (kinds[scope][i].module == m && kinds[scope][i].orphan) {
			kinds[scope][i] = kind;
			*slot_out = i;
			return 0;
		}
	if (n == SLOTS_MAX)
		return mk_registration_refuse(NULL, -MK_ELIMIT, __func__,
			"all slots of this scope are taken");
	kinds[scope][n] = kind;
	atomic_store(&kind_count[scope], n + 1);
	*slot_out = n;
	return 0;
}

#define BITS (_Alignof(max_align_t) - 1)

/* The number of the only slot plus one; 0: none, or an array. */
static inline uint32_t alone(const void *slots) { return (uint32_t)((uintptr_t)slots & BITS); }

void *mk_slots_peek(void *slots, uint32_t slot)
{
	uint32_t one = alone(slots);
	void **v = slots;

	if (one != 0)
		return slot + 1 == one ? (char *)slots - one : NULL;
	return v != NULL && slot < (uintptr_t)v[0] ? v[slot + 1] : NULL;
}

/* Where an array has the pointer of slot. */
static void **cell(void **slots, uint32_t slot)
{
	uint32_t one = alone(*slots);
	void **v = one == 0 ? *slots : NULL, **grown;
	uint32_t have = v != NULL ? (uint32_t)(uintptr_t)v[0] : one;

	if (v == NULL || slot >= have) {
		uint32_t n = slot < have ? have : slot + 1;
		grown = mk_alloc((n + 1) * sizeof *grown);
		for (uint32_t i = 0; v != NULL && i < have; i++)
			grown[i + 1] = v[i + 1];
		if (one != 0)
			grown[one] = (char *)*slots - one;
		grown[0] = (void *)(uintptr_t)n;
		mk_free(v);
		*slots = v = grown;
	}
	return &v[slot + 1];
}

void *mk_slots_get(void **slots, enum mk_slot_scope scope, uint32_t slot)
{
	void *data = mk_slots_peek(*slots, slot);

	if (data != NULL)
		return data;
	mk_assert(slot < atomic_load(&kind_count[scope]));
	data = mk_alloc(kinds[scope][slot].bytes);
	if (*slots == NULL && slot < BITS)
		*slots = (char *)data + slot + 1;
	else
		*cell(slots, slot) = data;
	return data;
}

void mk_slots_clear(void **slots, enum mk_slot_scope scope, uint32_t slot)
{
	void *data = mk_slots_peek(*slots, slot);

	if (data == NULL)
		return;
	if (alone(*slots) != 0)
		*slots = NULL;
	else
		*cell(slots, slot) = NULL;
	if (kinds[scope][slot].fini != NULL)
		kinds[scope][slot].fini(data);
	mk_free(data);
}

void mk_slots_end(void **slots, enum mk_slot_scope scope)
{
	for (uint32_t i = 0; *slots != NULL && i < atomic_load(&kind_count[scope]); i++)
		mk_slots_clear(slots, scope, i);
	mk_free(*slots);
	*slots = NULL;
}

void mk_slots_orphan(struct mk_module *m)
{
	for (int scope = MK_SLOT_SESSION; scope <= MK_SLOT_WORKER; scope++)
		for (uint32_t i = 0; i < atomic_load(&kind_count[scope]); i++)
			if (kinds[scope][i].module == m)
				kinds[scope][i].orphan = true;
}

uint32_t mk_slot_count(enum mk_slot_scope scope) { return atomic_load(&kind_count[scope]); }

bool mk_slot_is_of(enum mk_slot_scope scope, uint32_t slot, const struct mk_module *m)
{
	return kinds[scope][slot].module == m;
}

const struct mk_module *mk_slot_module(enum mk_slot_scope scope, uint32_t slot, size_t *bytes)
{
	*bytes = kinds[scope][slot].bytes;
	return kinds[scope][slot].module;
}

const struct mk_slot *mk_slot_packing(enum mk_slot_scope scope, uint32_t slot,
	const struct mk_module **owner)
{
	const struct slot_kind *k = &kinds[scope][slot];

	*owner = k->module;
	return k->packing.name != NULL && !k->orphan ? &k->packing : NULL;
}

bool mk_slot_is_rebuilt(enum mk_slot_scope scope, uint32_t slot) { return kinds[scope][slot].is_rebuilt; }

bool mk_slot_keeps(uint32_t slot) { return kinds[MK_SLOT_ENTITY][slot].keeps; }

void mk_slots_clear_of(void **slots, enum mk_slot_scope scope, const struct mk_module *m)
{
	for (uint32_t i = 0; i < atomic_load(&kind_count[scope]); i++)
		if (kinds[scope][i].module == m)
			mk_slots_clear(slots, scope, i);
}

void mk_worker_slots_drop(struct mk_inst *i)
{
	if (i->module->insts.next == &i->module_node && i->module->insts.prev == &i->module_node)
		mk_slots_clear_of(&mk_self->slots, MK_SLOT_WORKER, i->module);
}

void *mk_worker_slot(uint32_t slot)
{
	mk_assert(mk_self != NULL);
	return mk_slots_get(&mk_self->slots, MK_SLOT_WORKER, slot);
}
