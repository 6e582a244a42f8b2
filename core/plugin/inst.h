/*
 * plugin/inst.h - modules, instances, and what instances register
 *
 * A module is a loaded .so; an instance is it on one host type (or, for
 * global plugins, on the pseudo type "*"). Instances register into lists of
 * their own (main thread, in start()); after each start or stop the host
 * type's dispatch is built anew from them and published (plugin/dispatch.h).
 */
#ifndef MK_PLUGIN_INST_H
#define MK_PLUGIN_INST_H

#include <stdatomic.h>
#include <meerkat/plugin.h>
#include <meerkat/auth.h>
#include <meerkat/step.h>
#include "base/list.h"
#include "base/registration.h"
#include "conf/config.h"
#include "loop/job.h"

#define MK_INST_MAGIC 0x696e7374u
struct mk_host_type;

struct mk_module {
	const struct mk_plugin *plugin;
	char *path;
	void *handle;                  /* dlopen's; never closed                */
	struct mk_file_id { uint64_t dev, ino; int64_t mtime; } file;
	struct mk_list node;           /* in mk_modules                         */
	struct mk_list insts;          /* of mk_inst.module_node                */
	bool loaded;                   /* load() succeeded                      */
	uint8_t skip_bit;              /* of its own, once a handler has MK_M_SKIPS;
	                                * 0: there was none left                */
	struct mk_loaded *before;      /* the code before a reopening, or NULL  */
	/* session/step.c: of each hook, of claims and of IQs; 0: not yet        */
	_Atomic uint32_t handler_metrics[MK_HOOK_COUNT + 1];
};

enum mk_inst_state { MK_INST_STARTING, MK_INST_RUNNING, MK_INST_STOPPING, MK_INST_STOPPED };

struct mk_reg_hook { struct mk_list node; uint16_t hook; int prio; uint32_t match;
	mk_any_fn *fn; enum mk_run run; uint8_t skip_bit; /* with MK_M_SKIPS */ };
struct mk_reg_iq { struct mk_list node; struct mk_iq iq; };
struct mk_reg_divert { struct mk_list node; mk_iq_divert_fn *fn; };
struct mk_reg_nonza { struct mk_list node; const char *xmlns, *name; uint32_t states;
	mk_nonza_fn *fn; };
struct mk_reg_feature { struct mk_list node; uint32_t states; mk_feature_fn *fn; };
struct mk_reg_inline { struct mk_list node; struct mk_inline_request r; };
/* kind: 'f'eature (a), 'i'dentity (a category, b type, c name), 'x' extend */
struct mk_reg_disco { struct mk_list node; char kind; uint32_t where; bool items;
	char *a, *b, *c; mk_disco_fn *fn; };
struct mk_reg_claim { struct mk_list node; struct mk_claim claim; char host[]; };
struct mk_reg_service { struct mk_list node; const char *name; unsigned version;
	const void *fns; };
struct mk_reg_step { struct mk_list node; mk_step_wants_fn *wants; mk_step_fn *fn; };
struct mk_reg_mech { struct mk_list node; const struct mk_mech *mech; };
struct mk_reg_source { struct mk_list node; const struct mk_source *source; };
bool mk_source_is_internal(const struct mk_source *s);
/* Whether any other source was ever added. The function, if set, is called then, on the main thread. */
extern _Atomic bool mk_has_outside_sources;
extern void (*mk_on_first_outside_source)(void);
/* The beginning of a cache of cache/cache.c. */
struct mk_reg_cache { struct mk_list node; void (*fini)(struct mk_reg_cache *c); };
struct mk_reg_every;                   /* plugin/timer.c                    */

struct mk_inst {
	uint32_t magic;
	_Atomic int state;             /* enum mk_inst_state                    */
	struct mk_module *module;
	struct mk_host_type *type;
	_Atomic(const void *) conf;
	struct mk_arena *conf_arena;   /* of conf                               */
	void *data;
	struct mk_pool *pool;          /* where its jobs run                    */
	bool has_own_pool;             /* mk_job_threads                        */
	bool is_outdated;              /* it has registered too short a struct  */
	uint32_t guests;               /* calls from other pools (account/)     */
	bool guests_wait_in_vain;      /* likewise                              */
	_Atomic uint32_t busy;         /* jobs and parked events inside it      */
	_Atomic mk_usec deadline;      /* set when it stops: mk_inst_deadline   */
	_Atomic uint32_t refs;         /* dispatches that name it, and 1 until it has stopped */
	uint32_t *metric_ids;          /* by index                              */
	_Atomic(struct mk_charges *) charges;  /* plugin/charges.c, or NULL     */
	struct mk_list module_node, type_node;
	struct mk_list hooks, iqs, diverts, nonzas, features, inlines, discos, services,
		steps, claims, mechs, sources, caches, everies;
};

extern struct mk_list mk_modules;      /* main thread                       */

/* Loads NAME from the plugin directories: trust (S-18), then magic, ABI, size,
 * build, name, missing symbols; each refusal its own line in d. Loading twice
 * gives the same module; one that has no instance and whose file has changed is
 * reopened. */
int  mk_module_open(const char *name, const struct mk_conf_list *dirs,
                    struct mk_diag *d, struct mk_module **out);
/* For tests: a plugin linked into the program. */
struct mk_module *mk_module_static(const struct mk_plugin *p);
struct mk_module *mk_module_find(const char *name);
/* The module's file was replaced (by rename: a file that is changed in place
 * changes the code that runs): loads the new one beside the old code. m has no
 * instance. What is refused, told in d, leaves m as it was, with its load()
 * called anew if unload() was (m->loaded false: and that failed). */
int  mk_module_reopen(struct mk_module *m, struct mk_diag *d);
/* Undoes a mk_module_reopen that succeeded, as the new code does not start. m has no
 * instance. m->loaded false: load() of the old code failed now, told in d. */
void mk_module_return(struct mk_module *m, struct mk_diag *d);

/* Nothing calls these services, so a plugin that offers one would leave a removed account's data. The list
 * ends with NULL. The message takes the plugin's path and the name. */
extern const char *const mk_deleted_services[];
#define MK_DELETED_SERVICE "%s: it offers '%s', which this server does not call, so it would not erase " \
	"an account's data; change it to use mk_removal_handle (meerkat/removal.h)"

/*
 * Starts plugin m on type with checked settings (values, of arena, taken).
 * Dispatch is rebuilt. On failure nothing is left. Main thread.
 */
int  mk_inst_start(struct mk_module *m, struct mk_host_type *type, const void *values,
	struct mk_arena *arena, struct mk_diag *d, struct mk_inst **out);
/* Withdraws, waits until nobody is inside (at most wait_ms), stops, frees. */
void mk_inst_stop(struct mk_inst **i, int64_t wait_ms);
int  mk_inst_reload(struct mk_inst *i, const void *values, struct mk_arena *arena,
	struct mk_diag *d);
/* what: a word of a plugin's needs, without '?'. */
bool mk_plugin_gives(const struct mk_plugin *p, const char *what);
/* The plugin that the server starts by itself to meet that need, or NULL. */
const char *mk_plugin_on_demand(const char *need);
/* Names in the order in which they must start; -MK_EINVAL names what is
 * missing, or the cycle. */
int  mk_plugins_order(struct mk_module *const *m, size_t n, struct mk_module **out,
	struct mk_diag *d);

/* Whether i is in its start(); else the log says that the public function `call` came too late. */
bool mk_inst_may_call(struct mk_inst *i, const char *call);
#define mk_inst_may_register(i) mk_inst_may_call((i), __func__)
/* Of a dispatch: a parked event may look at the instance long after its stop. Any thread. */
void mk_inst_ref(struct mk_inst *i);
void mk_inst_unref(struct mk_inst *i);
/* Enter before a call that may outlive the turn (job, parked event): false if
 * the instance is no longer running. */
bool mk_inst_enter(struct mk_inst *i);
void mk_inst_leave(struct mk_inst *i);

/*
 * What ends with an instance: runs on each worker when i stops, and once more when nobody
 * is inside i any longer, in this order. Each part of the core brings its own before
 * instances start.
 */
enum mk_ending {
	MK_ENDS_CLAIMS, MK_ENDS_LINKS, MK_ENDS_SLOTS, MK_ENDS_WORKER_SLOTS,
	MK_ENDS_TIMERS,                /* what ends a slot may stop its timers  */
	MK_ENDS_MESSAGES,              /* who waits for an answer may have a request to answer */
	MK_ENDS_REQUESTS, MK_ENDS_WAITS, MK_ENDS_SESSIONS, MK_ENDS_REPLICAS, MK_ENDS_CERTIFICATES,
	MK_ENDINGS
};
void mk_inst_ends(enum mk_ending which, void (*fn)(struct mk_inst *i));

/* plugin/slot.c: slots of an object. */
void  mk_slots_end(void **slots, enum mk_slot_scope scope);
void *mk_slots_get(void **slots, enum mk_slot_scope scope, uint32_t slot);
void *mk_slots_peek(void *slots, uint32_t slot);
void  mk_slots_clear(void **slots, enum mk_slot_scope scope, uint32_t slot);
/* Clears those of m's. */
void  mk_slots_clear_of(void **slots, enum mk_slot_scope scope, const struct mk_module *m);
uint32_t mk_slot_count(enum mk_slot_scope scope);
/* Whose it is, and how many bytes it has. */
const struct mk_module *mk_slot_module(enum mk_slot_scope scope, uint32_t slot, size_t *bytes);
bool  mk_slot_is_of(enum mk_slot_scope scope, uint32_t slot, const struct mk_module *m);
bool  mk_slot_keeps(uint32_t slot);            /* an entity's: MK_SLOT_KEEPS */
/* How a slot is packed, and whose it is; NULL: it is not. */
const struct mk_slot *mk_slot_packing(enum mk_slot_scope scope, uint32_t slot,
	const struct mk_module **owner);
bool  mk_slot_is_rebuilt(enum mk_slot_scope scope, uint32_t slot);     /* MK_SLOT_REBUILT */
void  mk_worker_slots_drop(struct mk_inst *i);
/* m registers its slots anew: they get the places they had. */
void  mk_slots_orphan(struct mk_module *m);

/* plugin/charges.c: i is about to be freed. */
void mk_charges_release(struct mk_inst *i);
/* plugin/timer.c: stops the timers of i on this worker. */
void mk_timers_drop(struct mk_inst *i);
/* plugin/wait.c: tells those who wait on this worker for i that nothing will come. */
void mk_waits_drop(struct mk_inst *i);
void mk_everies_start(struct mk_inst *i);
void mk_everies_stop(struct mk_inst *i);

#endif
