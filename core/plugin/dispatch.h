/*
 * plugin/dispatch.h - who is called for what, per host type, as a snapshot
 *
 * Built by the main thread from the instances' lists (and those of global
 * instances), immutable, counted: workers read the pointer each time, a parked
 * event keeps a reference with its place in the chain.
 */
#ifndef MK_PLUGIN_DISPATCH_H
#define MK_PLUGIN_DISPATCH_H

#include "plugin/inst.h"
#include "base/map.h"

/* Bits of the hooks whose event is a struct mk_ev_stanza. */
#define MK_HOOK_BIT_IF_STANZA(n, name, ev) | _Generic((ev *)0, struct mk_ev_stanza *: 1u << (n), default: 0u)
#define MK_STANZA_HOOKS (0u MK_HOOKS(MK_HOOK_BIT_IF_STANZA, MK_HOOK_BIT_IF_STANZA))
_Static_assert(MK_HOOK_COUNT <= 32, "sets of hooks are bits of a uint32_t");

struct mk_handler {
	struct mk_inst *inst;
	mk_any_fn *fn;
	const char *plugin;            /* its name                              */
	int prio;
	uint8_t run;                   /* enum mk_run                           */
};
struct mk_chain { const struct mk_handler *h; uint32_t n; };

#define MK_MATCH_BITS 7
#define MK_IQ_KINDS (MK_IQ_HOST | MK_IQ_ACCOUNT | MK_IQ_SERVICE | MK_IQ_ROOM | MK_IQ_SERVICES)
struct mk_iq_entry {
	struct mk_map_node node;       /* by xmlns                              */
	struct mk_inst *inst;
	const struct mk_iq *iq;
	struct mk_iq_entry *next;      /* same xmlns                            */
};
struct mk_claim_entry {
	struct mk_inst *inst;
	const struct mk_reg_claim *r;
	struct mk_handler h;           /* r->claim.stanza, as a chain of one    */
};
struct mk_dispatch {
	_Atomic uint32_t refs;
	struct mk_chain chain[MK_HOOK_COUNT][MK_MATCH_BITS];   /* [hook][bit]   */
	/* The same without handlers that have MK_M_SKIPS, and the bits of their modules. */
	struct mk_chain brief[MK_HOOK_COUNT][MK_MATCH_BITS];
	uint8_t skip_bits;
	uint32_t hooks;                /* bits of those that have a handler     */
	struct mk_map iqs;
	struct mk_str *secrets;        /* xmlns of those that are MK_IQ_SECRET  */
	struct { struct mk_inst *inst; mk_iq_divert_fn *fn; } *diverts;
	struct { struct mk_inst *inst; const struct mk_reg_nonza *r; } *nonzas;
	struct { struct mk_inst *inst; const struct mk_reg_feature *r; } *features;
	struct { struct mk_inst *inst; const struct mk_reg_inline *r; } *inlines;
	struct { struct mk_inst *inst; const struct mk_reg_disco *r; } *discos;
	struct { struct mk_inst *inst; const struct mk_reg_service *r; } *services;
	struct { struct mk_inst *inst; const struct mk_reg_step *r; } *steps;
	struct mk_claim_entry *claims;
	struct { struct mk_inst *inst; const struct mk_mech *m; } *mechs; /* strongest first */
	struct { struct mk_inst *inst; const struct mk_source *s; } *sources; /* auth: order */
	struct mk_inst **insts;        /* all, with the global ones             */
	uint32_t inst_count;
	uint32_t divert_count, nonza_count, feature_count, inline_count, disco_count, service_count,
		step_count, claim_count, mech_count, source_count, secret_count;
	struct mk_arena *arena;
};

/* What somebody wants to know of handlers that run; 0: nothing. So all who want to look at it share one
 * test on a stanza's way. */
enum mk_watching {
	MK_WATCHING_MEASURE = 1,       /* how long some of them take: server.measure */
	MK_WATCHING_TOP = 2,           /* for `meerkatctl top`                  */
	MK_WATCHING_STEPS = 4,         /* mk_steps_watch                        */
	MK_WATCHING_TRACE = 8,         /* `meerkatctl trace`                    */
};
extern _Atomic uint32_t mk_watching;

/* Whether any host type has a handler of the hook. If not, nobody need look for the host type. */
extern _Atomic uint32_t mk_hooks_used;
static inline bool mk_hook_is_used(enum mk_hook hook)
{
	return atomic_load_explicit(&mk_hooks_used, memory_order_relaxed) >> hook & 1;
}

#define MK_WORKAROUNDS_MAX 512         /* different names in one process        */

struct mk_host_type {
	char *name;                    /* "*" = global instances                */
	_Atomic(struct mk_dispatch *) dispatch;
	struct mk_list insts;          /* of mk_inst.type_node; main thread     */
	struct mk_list node;           /* in mk_host_types                      */
	/* settings, replaced on reload (int-sized: read any time) */
	_Atomic int durability, resource_conflict;
	_Atomic int64_t max_resources;
	_Atomic bool emulates_mongooseim, hides_session, strips_from;
	struct mk_conf_list auth, mechanisms;  /* main thread; copied to dispatch */
	struct mk_conf_list workarounds_off;   /* main thread                   */
	_Atomic bool workarounds[MK_WORKAROUNDS_MAX];  /* plugin/workaround.h   */
};
extern struct mk_list mk_host_types;   /* main thread                       */
extern struct mk_host_type *mk_global_type;

struct mk_host_type *mk_host_type_get(const char *name);       /* or NULL   */
struct mk_host_type *mk_host_type_add(const char *name);

/* Borrowed until the callback ends. */
static inline const struct mk_dispatch *mk_dispatch(const struct mk_host_type *t)
{
	return atomic_load_explicit(&((struct mk_host_type *)t)->dispatch, memory_order_acquire);
}
/* That of the global plugins alone. Borrowed likewise. */
const struct mk_dispatch *mk_dispatch_global(void);
/* Calls the handlers of a hook that has only inline ones, and no verdict. Workers only. */
void mk_dispatch_notify(const struct mk_dispatch *d, enum mk_hook hook, const void *ev);
/* For an entity that the modules with these bits skip. */
static inline const struct mk_chain *mk_dispatch_chain(const struct mk_dispatch *d, unsigned hook,
	unsigned bit, unsigned skipped)
{
	return (d->skip_bits & ~skipped) == 0 ? &d->brief[hook][bit] : &d->chain[hook][bit];
}
/* Whether XML that begins an element, and need not be all of it, is of an IQ that
 * may hold a secret (MK_IQ_SECRET), as clients write them. */
bool mk_dispatch_is_secret(const struct mk_dispatch *d, const char *xml, size_t n);
struct mk_dispatch *mk_dispatch_ref(const struct mk_dispatch *d);
void mk_dispatch_unref(struct mk_dispatch **d);
/* Builds and publishes; for the global type: of every type. Refuses two IQ or
 * nonza handlers for one thing (-MK_EEXIST, both named in d): the old one
 * stays. Main thread. */
int  mk_dispatch_build(struct mk_host_type *t, struct mk_diag *d);

/* get/set, kind: one of MK_IQ_KINDS; owner: whose claim it is (MK_IQ_SERVICE,
 * MK_IQ_ROOM), else NULL. NULL if nobody. */
const struct mk_iq_entry *mk_dispatch_iq(const struct mk_dispatch *d,
	const char *xmlns, const char *name, uint32_t kind, bool is_set,
	const struct mk_inst *owner);

#endif
