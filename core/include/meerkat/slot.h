/*
 * meerkat/slot.h - a plugin's own data on core objects; timers; other workers; services
 */
#ifndef MK_SLOT_H
#define MK_SLOT_H

#include <meerkat/pack.h>
#include <meerkat/session.h>

MK_BEGIN_DECLS

enum mk_slot_scope {
	MK_SLOT_SESSION = 1, MK_SLOT_ENTITY, MK_SLOT_WORKER,
	MK_SLOT_KEEPS = 0x100,         /* with ENTITY: one that has it
	                                * stays open until it is cleared: the state
	                                * of what has no sessions (a room). The core
	                                * clears it when the domain is disabled or
	                                * removed                               */
	MK_SLOT_REBUILT = 0x200,       /* with any scope: the slot needs
	                                * no pack, because the plugin rebuilds it on
	                                * demand, as it does a cache. `meerkatd --check`
	                                * reports a slot that has neither       */
};
/* Memory is made, zeroed, when it is first asked for; a session without it
 * pays a pointer at most. */
struct mk_slot {
	uint32_t size, scope, bytes;
	void (*fini)(void *data);      /* on the owner's worker; may be NULL    */
	/*
	 * How the data goes to another process with its session or entity (meerkat/pack.h).
	 * pack NULL: it does not, and there the slot is as if nobody had asked for it. That is right
	 * for what is read anew when it is needed, such as a copy of stored rows: say so with
	 * MK_SLOT_REBUILT.
	 *
	 * Both run on the owner's home worker; s is NULL for an entity's slot. pack changes nothing,
	 * as the session may stay after all. It returns 0, or -MK_EAGAIN: a job is at work, and it
	 * will be asked again. unpack gets data as mk_session_slot or mk_entity_slot makes it, and the
	 * version that was packed. All sessions of e exist by then, with their presence, but none is
	 * served yet: nothing may be sent. No hook has run for them. It returns 0, or an error, after
	 * which the slot is cleared and the session ends.
	 *
	 * A worker's slot can be packed for an upgrade, too. Then e and s are NULL, i is any
	 * instance of the plugin, and pack must return 0. unpack runs on the worker with the same number,
	 * which is home to the same accounts. If the number of workers changes, every new worker unpacks
	 * what each old one wrote, so unpack has to add to data.
	 */
	const char *name;              /* of the slot, unique in the plugin     */
	uint32_t version;              /* of what pack writes: 1, 2 ...         */
	int (*pack)(struct mk_inst *i, const struct mk_entity *e, const struct mk_session *s,
	            const void *data, struct mk_pack *p);
	int (*unpack)(struct mk_inst *i, struct mk_entity *e, struct mk_session *s, void *data,
	              struct mk_unpack *u, uint32_t version);
};
/* From load() only. *slot_out is the same for every host type. */
MK_API int   mk_slot_register(struct mk_module *m, const struct mk_slot *s,
                              uint32_t *slot_out);
MK_API void *mk_session_slot(struct mk_session *s, uint32_t slot);
MK_API void *mk_entity_slot(struct mk_entity *e, uint32_t slot);
MK_API void *mk_worker_slot(uint32_t slot);                 /* this worker's */
/* The same, but NULL where nobody asked yet. */
MK_API void *mk_session_slot_peek(const struct mk_session *s, uint32_t slot);
MK_API void *mk_entity_slot_peek(const struct mk_entity *e, uint32_t slot);
/* Ends it: fini, and the memory is given back. With MK_SLOT_KEEPS the entity may
 * end here, unless an event or request of it is being handled. */
MK_API void mk_session_slot_clear(struct mk_session *s, uint32_t slot);
MK_API void mk_entity_slot_clear(struct mk_entity *e, uint32_t slot);
/* An entity with no session stays open while it is kept. */
MK_API void mk_entity_keep(struct mk_entity *e);
MK_API void mk_entity_unkeep(struct mk_entity *e);

/* ---- timers ------------------------------------------------------------------- */

struct mk_timer;
typedef void mk_timer_fn(struct mk_inst *i, void *data);
/* Runs fn once on this worker after delay_ms (coarse: up to 100 ms late). The
 * core stops the timers of an instance that stops, without calling fn. */
MK_API struct mk_timer *mk_timer_start(struct mk_inst *i, int64_t delay_ms,
	mk_timer_fn *fn, void *data);
/* The same, but late by about a millisecond only. For spreading work over time; a worker
 * should have few of these, as starting one takes a step for each. */
MK_API struct mk_timer *mk_timer_start_exact(struct mk_inst *i, int32_t delay_ms,
	mk_timer_fn *fn, void *data);
/* Of a timer that has not run, also if the core has stopped it; clears *t. NULL is fine. */
MK_API void mk_timer_stop(struct mk_timer **t);
/* Milliseconds until it runs, 0 if it is due. */
MK_API int64_t mk_timer_left(const struct mk_timer *t);

/* From start(): fn in a job every period_ms, never twice at once. */
MK_API int mk_every(struct mk_inst *i, int64_t period_ms,
	void (*fn)(struct mk_inst *i, struct mk_store *st));
/* Runs fn in a job soon; then done (may be NULL) on this worker. data is the
 * caller's; both run, or, if i stops first, only done. Workers only. */
MK_API void mk_job(struct mk_inst *i,
	void (*fn)(struct mk_inst *i, struct mk_store *st, void *data),
	void (*done)(struct mk_inst *i, void *data), void *data);

/*
 * From start(): all jobs of i run on threads of their own, at most so many at a
 * time. For a plugin that waits for other servers (a push service, a web hook): other plugins'
 * jobs never wait behind its own. Threads start when they are needed; each that uses storage
 * has a connection of its own to the database. -MK_EINVAL: not in start(), threads is 0;
 * -MK_EEXIST: i has them already.
 */
MK_API int mk_job_threads(struct mk_inst *i, unsigned threads);

/* ---- other workers ---------------------------------------------------------------- */

/* The number of this worker. */
MK_API unsigned mk_worker_here(void);
/*
 * Runs fn on a worker, which may be this one, soon; those that one worker asked for run in that
 * order. data is the caller's. fn also runs if i stops, before its stop(), but possibly after its
 * slots have ended: so data must not point into one. Workers only, within a call of i.
 */
MK_API void mk_worker_ask(struct mk_inst *i, unsigned worker,
	void (*fn)(struct mk_inst *i, void *data), void *data);

/* ---- threads that are no workers -------------------------------------------------- */

/*
 * i waits for something that another thread will tell: one that a library has, for example. done runs
 * on this worker, once: with the answer that mk_wait_end got, or with NULL if i stops first, before its
 * worker_stop. Workers only.
 */
struct mk_wait;
MK_API struct mk_wait *mk_wait_begin(struct mk_inst *i,
	void (*done)(struct mk_inst *i, void *answer, void *data), void *data,
	void (*free)(void *answer));
/* Has to be called once for each, from any thread; done runs later. Takes answer, which free gets on
 * the worker, after done, or if nobody waits any longer. Clears *w. */
MK_API void mk_wait_end(struct mk_wait **w, void *answer);

/* ---- services: what plugins do for each other ----------------------------------- */

/*
 * From start(): offers fns, a struct of functions that begins with uint32_t
 * size, under name and version; its users list "svc:name/version" in needs.
 */
MK_API int mk_service_offer(struct mk_inst *i, const char *name, unsigned version,
	const void *fns);
/* In the same host type; NULL if nobody offers it (or no longer). *inst_out is
 * what the functions take. Valid until the callback returns. */
MK_API const void *mk_service_get(struct mk_inst *i, const char *name,
	unsigned version, struct mk_inst **inst_out);

/*
 * Calls fn for each that is offered under this name by the plugins of the host
 * type of domain (n 0: none), and by global ones, until it returns false; what
 * others give to i this way: routes, for example. Valid as above.
 */
MK_API void mk_service_each(struct mk_inst *i, struct mk_str domain, const char *name,
	unsigned version, bool (*fn)(struct mk_inst *giver, const void *fns, void *arg),
	void *arg);
/* The same for a job that works on a domain's stored data. The domain may be disabled. A plugin
 * that is stopping is skipped, and a stop that begins during fn waits for it. */
MK_API void mk_service_each_stored(struct mk_str domain, const char *name, unsigned version,
	bool (*fn)(struct mk_inst *giver, const void *fns, void *arg), void *arg);

/* The plugin's own data of an instance, set in start(). */
MK_API void  mk_inst_set_data(struct mk_inst *i, void *data);
MK_API void *mk_inst_data(const struct mk_inst *i);

MK_END_DECLS
#endif
