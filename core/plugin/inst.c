/*
 * plugin/inst.c - starting and stopping instances; what they register
 *
 * Main thread, but for mk_inst_enter/leave and the accessors. Registration
 * happens in start() only: afterwards the lists are what dispatch was built
 * from and do not change until the instance stops.
 */
#include "plugin/inst.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include <meerkat/gauge.h>
#include "base/metric.h"
#include "loop/slices.h"
#include "plugin/async.h"
#include "plugin/descriptor.h"
#include "plugin/dispatch.h"
#include "plugin/drop.h"
#include "plugin/services.h"
#include "store/store.h"
#include "base/ban.h"

struct mk_list mk_modules = { &mk_modules, &mk_modules };

struct mk_module *mk_module_find(const char *name)
{
	MK_LIST_EACH(n, &mk_modules) {
		struct mk_module *m = MK_CONTAINER(n, struct mk_module, node);
		if (strcmp(m->plugin->name, name) == 0)
			return m;
	}
	return NULL;
}

struct mk_module *mk_module_static(const struct mk_plugin *p)
{
	struct mk_module *m = mk_alloc(sizeof *m);

	m->plugin = p;
	m->path = mk_strdup("(built in)");
	mk_list_init(&m->insts);
	mk_list_push(&mk_modules, &m->node);
	if (p->load == NULL || p->load(m) == 0)
		m->loaded = true;
	return m;
}

/* ---- registering ------------------------------------------------------------ */

bool mk_inst_may_call(struct mk_inst *i, const char *call)
{
	MK_CHECK(i, MK_INST_MAGIC);
	if (atomic_load(&i->state) == MK_INST_STARTING)
		return true;
	mk_registration_refuse(i, -MK_EINVAL, call, "a plugin may register handlers only in start()");
	return false;
}

/* An entity has eight bits for this; the handlers of further plugins are never left out. */
static uint8_t skip_bit_new(void)
{
	static unsigned n;

	return n < 8 ? (uint8_t)(1u << n++) : 0;
}

/* The rule that these arguments break, or NULL. */
static const char *hook_fault(uint16_t hook, uint32_t match, mk_any_fn *fn, enum mk_run run)
{
	const uint32_t may_store = 1u << MK_HOOK_stanza_in | 1u << MK_HOOK_stanza_deliver |
		1u << MK_HOOK_stanza_failed | 1u << MK_HOOK_session_open |
		1u << MK_HOOK_session_close | 1u << MK_HOOK_account_removed |
		1u << MK_HOOK_password_changed | 1u << MK_HOOK_stanza_service | 1u << MK_HOOK_s2s_in |
		1u << MK_HOOK_s2s_out | 1u << MK_HOOK_account_created;

	if (run == MK_STORED && !(may_store & 1u << hook))
		return "this hook is inline only; use the function without _stored";
	if (run == MK_INLINE && (hook == MK_HOOK_password_changed || hook == MK_HOOK_account_created))
		return "this hook is stored only; use the function with _stored";
	if ((match & MK_M_ALL) == 0)
		return "match needs a kind of stanza, such as MK_M_MESSAGE, or MK_M_ALL";
	return fn == NULL ? "fn is required" : NULL;
}

#define HOOK_NAME(n, name, ev) [n] = #name,

int mk_hook_add(struct mk_inst *i, uint16_t hook, int prio, uint32_t match,
                mk_any_fn *fn, enum mk_run run)
{
	static const char *const names[MK_HOOK_COUNT] = { MK_HOOKS(HOOK_NAME, HOOK_NAME) };
	const char *fault;
	char call[64];

	if (hook == 0 || hook >= MK_HOOK_COUNT)
		return MK_REGISTRATION_INVALID(i, "this server has no hook of that number");
	snprintf(call, sizeof call, "mk_on_%s%s", names[hook], run == MK_STORED ? "_stored" : "");
	if (!mk_inst_may_call(i, call))
		return -MK_EINVAL;
	if ((fault = hook_fault(hook, match, fn, run)) != NULL)
		return mk_registration_refuse(i, -MK_EINVAL, call, fault);
	struct mk_reg_hook *r = mk_alloc(sizeof *r);
	r->hook = hook;
	r->prio = prio;
	r->match = match & MK_M_ALL;
	if (match & MK_M_SKIPS) {
		if (i->module->skip_bit == 0)
			i->module->skip_bit = skip_bit_new();
		r->skip_bit = i->module->skip_bit;
	}
	r->fn = fn;
	r->run = run;
	mk_list_push(&i->hooks, &r->node);
	return 0;
}

int mk_iq_handle(struct mk_inst *i, const struct mk_iq *iq)
{
	if (!mk_inst_may_register(i))
		return -MK_EINVAL;
	if (iq->size <= offsetof(struct mk_iq, fn) || iq->xmlns == NULL)
		return MK_REGISTRATION_INVALID(i, "size and xmlns are required");
	if ((iq->fn == NULL) == (iq->stored_fn == NULL))
		return MK_REGISTRATION_INVALID(i, "exactly one of fn and stored_fn is required");
	if (!(iq->flags & (MK_IQ_GET | MK_IQ_SET)))
		return MK_REGISTRATION_INVALID(i, "flags need MK_IQ_GET or MK_IQ_SET");
	if (!(iq->flags & MK_IQ_KINDS))
		return MK_REGISTRATION_INVALID(i, "flags need a target, such as MK_IQ_HOST or MK_IQ_ACCOUNT");
	struct mk_reg_iq *r = mk_alloc(sizeof *r);
	memcpy(&r->iq, iq, iq->size < sizeof r->iq ? iq->size : sizeof r->iq);
	mk_list_push(&i->iqs, &r->node);
	return 0;
}

int mk_iq_divert(struct mk_inst *i, mk_iq_divert_fn *fn)
{
	if (!mk_inst_may_register(i))
		return -MK_EINVAL;
	if (fn == NULL)
		return MK_REGISTRATION_INVALID(i, "fn is required");
	struct mk_reg_divert *r = mk_alloc(sizeof *r);
	r->fn = fn;
	mk_list_push(&i->diverts, &r->node);
	return 0;
}

int mk_nonza_handle(struct mk_inst *i, const char *xmlns, const char *name,
	uint32_t states, mk_nonza_fn *fn)
{
	if (!mk_inst_may_register(i))
		return -MK_EINVAL;
	if (xmlns == NULL || name == NULL || fn == NULL || states == 0)
		return MK_REGISTRATION_INVALID(i, "xmlns, name, states and fn are required");
	struct mk_reg_nonza *r = mk_alloc(sizeof *r);
	r->xmlns = xmlns;
	r->name = name;
	r->states = states;
	r->fn = fn;
	mk_list_push(&i->nonzas, &r->node);
	return 0;
}

int mk_stream_feature(struct mk_inst *i, uint32_t states, mk_feature_fn *fn)
{
	if (!mk_inst_may_register(i))
		return -MK_EINVAL;
	if (fn == NULL || states == 0)
		return MK_REGISTRATION_INVALID(i, "states and fn are required");
	struct mk_reg_feature *r = mk_alloc(sizeof *r);
	r->states = states;
	r->fn = fn;
	mk_list_push(&i->features, &r->node);
	return 0;
}

int mk_inline_handle(struct mk_inst *i, const struct mk_inline_request *q)
{
	if (!mk_inst_may_register(i))
		return -MK_EINVAL;
	if (q->size <= offsetof(struct mk_inline_request, fn) || q->xmlns == NULL || q->fn == NULL)
		return MK_REGISTRATION_INVALID(i, "size, xmlns and fn are required");
	if (!(q->where & (MK_INLINE_SASL2 | MK_INLINE_BIND2)))
		return MK_REGISTRATION_INVALID(i, "where needs MK_INLINE_SASL2 or MK_INLINE_BIND2");
	struct mk_reg_inline *r = mk_alloc(sizeof *r);
	memcpy(&r->r, q, q->size < sizeof r->r ? q->size : sizeof r->r);
	mk_list_push(&i->inlines, &r->node);
	return 0;
}

static int disco_add(struct mk_inst *i, const char *call, char kind, uint32_t where, bool items,
	const char *a, const char *b, const char *c, mk_disco_fn *fn)
{
	if (!mk_inst_may_call(i, call))
		return -MK_EINVAL;
	if (!(where & (MK_DISCO_HOST | MK_DISCO_ACCOUNT | MK_DISCO_SERVICE)))
		return mk_registration_refuse(i, -MK_EINVAL, call,
			"where needs MK_DISCO_HOST, MK_DISCO_ACCOUNT or MK_DISCO_SERVICE");
	struct mk_reg_disco *r = mk_alloc(sizeof *r);
	r->kind = kind;
	r->where = where;
	r->items = items;
	r->a = a != NULL ? mk_strdup(a) : NULL;
	r->b = b != NULL ? mk_strdup(b) : NULL;
	r->c = c != NULL ? mk_strdup(c) : NULL;
	r->fn = fn;
	mk_list_push(&i->discos, &r->node);
	return 0;
}
int mk_disco_feature(struct mk_inst *i, uint32_t where, const char *var)
{
	if (var == NULL)
		return MK_REGISTRATION_INVALID(i, "var is required");
	return disco_add(i, __func__, 'f', where, false, var, NULL, NULL, NULL);
}
int mk_disco_identity(struct mk_inst *i, uint32_t where, const char *category,
	const char *type, const char *name)
{
	return disco_add(i, __func__, 'i', where, false, category, type, name, NULL);
}
int mk_disco_extend(struct mk_inst *i, uint32_t where, bool items, mk_disco_fn *fn)
{
	if (fn == NULL)
		return MK_REGISTRATION_INVALID(i, "fn is required");
	return disco_add(i, __func__, 'x', where, items, NULL, NULL, NULL, fn);
}

/* The start fails even if the plugin ignores the error, for it may be a guard that nobody would ask. */
static int refuse_outdated(struct mk_inst *i, const char *call)
{
	i->is_outdated = true;
	return mk_registration_refuse(i, -MK_EVERSION, call, MK_DESCRIPTOR_TOO_SMALL);
}

int mk_service_offer(struct mk_inst *i, const char *name, unsigned version, const void *fns)
{
	if (!mk_inst_may_register(i))
		return -MK_EINVAL;
	if (name == NULL || fns == NULL)
		return MK_REGISTRATION_INVALID(i, "name and fns are required");
	if ((fns = mk_descriptor_service(name, version, fns)) == NULL)
		return refuse_outdated(i, __func__);
	struct mk_reg_service *r = mk_alloc(sizeof *r);
	r->name = name;
	r->version = version;
	r->fns = fns;
	mk_list_push(&i->services, &r->node);
	return 0;
}

int mk_steps_watch(struct mk_inst *i, mk_step_wants_fn *wants, mk_step_fn *fn)
{
	if (!mk_inst_may_register(i))
		return -MK_EINVAL;
	if (wants == NULL || fn == NULL)
		return MK_REGISTRATION_INVALID(i, "wants and fn are required");
	struct mk_reg_step *r = mk_alloc(sizeof *r);
	r->wants = wants;
	r->fn = fn;
	mk_list_push(&i->steps, &r->node);
	return 0;
}

int mk_mech_add(struct mk_inst *i, const struct mk_mech *m)
{
	if (!mk_inst_may_register(i))
		return -MK_EINVAL;
	if (m->name == NULL || m->step == NULL)
		return MK_REGISTRATION_INVALID(i, "name and step are required");
	struct mk_reg_mech *r = mk_alloc(sizeof *r);
	r->mech = m;
	mk_list_push(&i->mechs, &r->node);
	return 0;
}

int mk_job_threads(struct mk_inst *i, unsigned threads)
{
	if (!mk_inst_may_register(i))
		return -MK_EINVAL;
	if (threads == 0)
		return MK_REGISTRATION_INVALID(i, "threads must be above 0");
	if (i->has_own_pool)
		return mk_registration_refuse(i, -MK_EEXIST, __func__, "the plugin has its threads already");
	i->pool = mk_store_pool_new(i->module->plugin->name, threads);
	i->has_own_pool = true;
	return 0;
}

_Atomic bool mk_has_outside_sources;
void (*mk_on_first_outside_source)(void);

bool mk_source_is_internal(const struct mk_source *s) { return s->flags & MK_SOURCE_INTERNAL; }

int mk_source_add(struct mk_inst *i, const struct mk_source *s)
{
	if (!mk_inst_may_register(i))
		return -MK_EINVAL;
	if ((s = mk_descriptor_source(s)) == NULL)
		return refuse_outdated(i, __func__);
	if (s->name == NULL || s->exists == NULL)
		return MK_REGISTRATION_INVALID(i, "name and exists are required");
	struct mk_reg_source *r = mk_alloc(sizeof *r);
	r->source = s;
	mk_list_push(&i->sources, &r->node);
	if (!mk_source_is_internal(s) && !atomic_exchange(&mk_has_outside_sources, true) &&
	    mk_on_first_outside_source != NULL)
		mk_on_first_outside_source();
	unsigned threads = s->threads != NULL ? s->threads(i) : 0;
	if (threads > 0 && !i->has_own_pool)
		return mk_job_threads(i, threads);
	return 0;
}

const void *mk_service_get(struct mk_inst *i, const char *name, unsigned version,
	struct mk_inst **inst_out)
{
	const struct mk_dispatch *d = mk_dispatch(i->type);

	MK_EACH_SERVICE(k, d, name, version) {
		*inst_out = d->services[k].inst;
		return d->services[k].r->fns;
	}
	return NULL;
}

/* ---- disco ------------------------------------------------------------------- */

static int by_text(const void *a, const void *b)
{
	return strcmp(*(const char *const *)a, *(const char *const *)b);
}

/* Of a service, i tells only if it is its own, or if i has none. */
static bool is_told(const struct mk_inst *i, const struct mk_reg_disco *r, uint32_t where,
	const struct mk_jid *about)
{
	return (r->where & where) && (where != MK_DISCO_SERVICE || mk_list_empty(&i->claims) ||
		mk_claim_is_of(i, about));
}

/* The services of a domain that have a name. */
static void add_services(const struct mk_dispatch *d, const struct mk_jid *domain,
	struct mk_elem *query)
{
	for (uint32_t k = 0; k < d->claim_count; k++) {
		const struct mk_claim *c = &d->claims[k].r->claim;
		struct mk_elem *item;
		struct mk_jid *j;
		if (c->name == NULL || mk_claim_address(c->host, mk_jid_domain(domain), &j) < 0)
			continue;
		item = mk_elem_add(query, "item", NULL);
		mk_elem_set(item, "jid", mk_jid_full(j));
		mk_elem_set(item, "name", c->name);
		mk_jid_unref(&j);
	}
}

void mk_disco_fill(struct mk_inst *i, uint32_t where, bool items,
	const struct mk_jid *about, const char *node, const struct mk_jid *asker,
	struct mk_elem *query)
{
	const struct mk_dispatch *d = mk_dispatch(i->type);
	struct mk_arena *a = mk_arena_new();
	const char **vars = mk_arena_alloc(a, (d->disco_count + 1) * sizeof *vars);
	uint32_t n = 0;

	for (uint32_t x = 0; x < d->disco_count && !items && node == NULL; x++) {
		const struct mk_reg_disco *r = d->discos[x].r;
		if (!is_told(d->discos[x].inst, r, where, about))
			continue;
		if (r->kind == 'i') {
			struct mk_elem *e = mk_elem_add(query, "identity", NULL);
			mk_elem_set(e, "category", r->a);
			mk_elem_set(e, "type", r->b);
			mk_elem_set(e, "name", r->c);
		} else if (r->kind == 'f') {
			vars[n++] = r->a;
		}
	}
	qsort(vars, n, sizeof *vars, by_text);
	for (uint32_t x = 0; x < n; x++)
		if (x == 0 || strcmp(vars[x], vars[x - 1]) != 0)
			mk_elem_set(mk_elem_add(query, "feature", NULL), "var", vars[x]);
	for (uint32_t x = 0; x < d->disco_count; x++) {
		const struct mk_reg_disco *r = d->discos[x].r;
		if (r->kind == 'x' && r->items == items && is_told(d->discos[x].inst, r, where, about))
			r->fn(d->discos[x].inst, about, node, asker, query);
	}
	if (where == MK_DISCO_HOST && items && node == NULL)
		add_services(d, about, query);
	mk_arena_free(&a);
}

/* ---- life --------------------------------------------------------------------- */

static void list_free(struct mk_list *l, size_t node_offset, void (*fini)(void *))
{
	struct mk_list *n;
	while ((n = mk_list_pop(l)) != NULL) {
		void *r = (char *)n - node_offset;
		if (fini != NULL)
			fini(r);
		mk_free(r);
	}
}
static void disco_fini(void *p)
{
	struct mk_reg_disco *r = p;
	mk_free(r->a);
	mk_free(r->b);
	mk_free(r->c);
}

static void cache_fini(void *p) { ((struct mk_reg_cache *)p)->fini(p); }

static void registrations_free(struct mk_inst *i)
{
	list_free(&i->caches, offsetof(struct mk_reg_cache, node), cache_fini);
	list_free(&i->hooks, offsetof(struct mk_reg_hook, node), NULL);
	list_free(&i->iqs, offsetof(struct mk_reg_iq, node), NULL);
	list_free(&i->diverts, offsetof(struct mk_reg_divert, node), NULL);
	list_free(&i->nonzas, offsetof(struct mk_reg_nonza, node), NULL);
	list_free(&i->features, offsetof(struct mk_reg_feature, node), NULL);
	list_free(&i->inlines, offsetof(struct mk_reg_inline, node), NULL);
	list_free(&i->discos, offsetof(struct mk_reg_disco, node), disco_fini);
	list_free(&i->claims, offsetof(struct mk_reg_claim, node), NULL);
	list_free(&i->services, offsetof(struct mk_reg_service, node), NULL);
	list_free(&i->steps, offsetof(struct mk_reg_step, node), NULL);
	list_free(&i->mechs, offsetof(struct mk_reg_mech, node), NULL);
	list_free(&i->sources, offsetof(struct mk_reg_source, node), NULL);
}

static uint32_t metric_id(const struct mk_plugin *p, const struct mk_metric *m, const char *key,
	const char *value)
{
	struct mk_buf name = { 0 }, label = { 0 };
	uint32_t id;

	mk_buf_printf(&name, "meerkat_%s_%s", p->name, m->name);
	mk_metric_label(&label, key, mk_strz(value));
	for (char *c = mk_buf_z(&name); *c != '\0'; c++)
		if (*c == '-')
			*c = '_';
	id = mk_metric_id(mk_buf_z(&name), m->help, (int)m->kind, mk_buf_z(&label));
	mk_buf_free(&name);
	mk_buf_free(&label);
	return id;
}

static struct mk_pool *pool_of_new;

void mk_insts_use_pool(struct mk_pool *pool) { pool_of_new = pool; }

static struct mk_inst *inst_new(struct mk_module *m, struct mk_host_type *t)
{
	struct mk_inst *i = mk_alloc(sizeof *i);
	struct mk_list *lists[] = { &i->hooks, &i->iqs, &i->diverts, &i->nonzas, &i->features,
		&i->inlines, &i->discos, &i->services, &i->steps, &i->claims, &i->mechs, &i->sources,
		&i->caches, &i->everies };
	uint32_t n = 0;

	i->magic = MK_INST_MAGIC;
	atomic_init(&i->refs, 1);
	i->module = m;
	i->type = t;
	for (size_t x = 0; x < sizeof lists / sizeof *lists; x++)
		mk_list_init(lists[x]);
	i->pool = pool_of_new != NULL ? pool_of_new : mk_store_pool(m->plugin->tables);
	for (; m->plugin->metrics != NULL && m->plugin->metrics[n] != NULL; n++)
		;
	i->metric_ids = mk_alloc((n + 1) * sizeof *i->metric_ids);
	for (uint32_t x = 0; x < n; x++)
		i->metric_ids[x] = metric_id(m->plugin, m->plugin->metrics[x], "type", t->name);
	return i;
}

static void inst_free(struct mk_inst *i)
{
	registrations_free(i);
	mk_list_remove(&i->type_node);
	mk_list_remove(&i->module_node);
	struct mk_arena *a = i->conf_arena;
	if (a != NULL)
		mk_arena_free(&a);
	mk_charges_release(i);
	mk_free(i->metric_ids);
	i->magic = 0;
	mk_free(i);
}

void mk_inst_ref(struct mk_inst *i) { atomic_fetch_add(&i->refs, 1); }

void mk_inst_unref(struct mk_inst *i)
{
	if (atomic_fetch_sub(&i->refs, 1) == 1)
		inst_free(i);
}

static void inst_gone(void *p) { mk_inst_unref(p); }

/* Nobody is inside, so there is nothing queued. */
static void own_pool_free(struct mk_inst *i)
{
	struct mk_pool *own = i->pool;

	if (!i->has_own_pool)
		return;
	i->pool = mk_store_pool(i->module->plugin->tables);
	i->has_own_pool = false;
	mk_pool_free(&own);
}

struct worker_call { struct mk_inst *i; int err; };

static void call_worker_start(struct mk_worker *w, void *arg)
{
	struct worker_call *c = arg;
	(void)w;
	if (c->err == 0)
		c->err = c->i->module->plugin->worker_start(c->i);
}

static _Atomic(void (*)(struct mk_inst *i)) ends[MK_ENDINGS] = {
	[MK_ENDS_WORKER_SLOTS] = mk_worker_slots_drop, [MK_ENDS_TIMERS] = mk_timers_drop,
	[MK_ENDS_WAITS] = mk_waits_drop };

void mk_inst_ends(enum mk_ending which, void (*fn)(struct mk_inst *i))
{
	atomic_store(&ends[which], fn);
}

bool mk_inst_may_keep_sessions(const struct mk_inst *i)
{
	MK_LIST_EACH(n, &i->hooks)
		if (MK_CONTAINER(n, struct mk_reg_hook, node)->hook == MK_HOOK_session_lost)
			return true;
	return false;
}

/* An ending that has a lot to visit sets mk_call_cursor, and the next call goes on with it. */
static void call_drop(struct mk_worker *w, void *arg)
{
	static _Thread_local int ending;
	const struct worker_call *c = arg;

	(void)w;
	mk_retries_hurry(c->i);
	mk_dropped_inst = c->i;
	while (ending < MK_ENDINGS) {
		void (*fn)(struct mk_inst *) = atomic_load(&ends[ending]);
		if (fn != NULL)
			fn(c->i);
		if (*mk_call_cursor() != 0)
			return;
		ending++;
	}
	ending = 0;
	mk_dropped_inst = NULL;
}

static void call_drop_timers(struct mk_worker *w, void *inst)
{
	(void)w;
	mk_timers_drop(inst);
	mk_dropped_inst = *mk_call_cursor() != 0 ? inst : NULL;
}

static void call_worker_stop(struct mk_worker *w, void *arg)
{
	const struct worker_call *c = arg;

	call_drop(w, arg);
	if (*mk_call_cursor() == 0 && c->i->module->plugin->worker_stop != NULL)
		c->i->module->plugin->worker_stop(c->i);
}

/* Returns how long it took, which grows with the number of sessions. */
static mk_usec timed_call(void (*fn)(struct mk_worker *w, void *arg), struct worker_call *c)
{
	const mk_usec began = mk_now_usec();

	mk_workers_call(fn, c);
	return mk_now_usec() - began;
}

static bool wind_down(struct mk_inst *i, int64_t wait_ms);

const char *const mk_deleted_services[] = { "account-erasure", "account-erasure-missed",
	"account-removal-end", "account-removal-missed", NULL };

/* mk_service_offer does not refuse them itself, because a plugin may ignore its result. */
static int refuse_deleted_services(const struct mk_inst *i, struct mk_diag *d)
{
	MK_LIST_EACH(n, &i->services)
		for (const char *const *name = mk_deleted_services; *name != NULL; name++)
			if (mk_streq(MK_CONTAINER(n, struct mk_reg_service, node)->name, *name)) {
				mk_diag_add(d, MK_DELETED_SERVICE, i->module->path, *name);
				return -MK_EVERSION;
			}
	return 0;
}

int mk_inst_start(struct mk_module *m, struct mk_host_type *type, const void *values,
	struct mk_arena *arena, struct mk_diag *d, struct mk_inst **out)
{
	const struct mk_plugin *p = m->plugin;
	struct mk_inst *i = inst_new(m, type);
	int r = 0;

	i->conf_arena = arena;
	atomic_store(&i->conf, values);
	mk_list_push(&type->insts, &i->type_node);
	mk_list_push(&m->insts, &i->module_node);
	mk_registration_reset();
	if (p->start != NULL && (r = p->start(i)) < 0) {
		mk_diag_add(d, "plugin '%s' did not start on host type '%s': %s", p->name,
			type->name, mk_registration_strerror(r));
		goto fail;
	}
	if (p->worker_start != NULL) {
		struct worker_call c = { i, 0 };
		mk_workers_call(call_worker_start, &c);
		if ((r = c.err) < 0) {
			mk_diag_add(d, "plugin '%s' did not start on a worker: %s", p->name,
				mk_strerror(-r));
			goto stop;
		}
	}
	if (i->is_outdated) {
		mk_diag_add(d, "plugin '%s' did not start on host type '%s': " MK_DESCRIPTOR_TOO_SMALL,
			p->name, type->name);
		r = -MK_EVERSION;
		goto stop;
	}
	if ((r = refuse_deleted_services(i, d)) < 0 || (r = mk_dispatch_build(type, d)) < 0)
		goto stop;
	atomic_store(&i->state, MK_INST_RUNNING);
	mk_everies_start(i);
	*out = i;
	return 0;
stop:
	wind_down(i, MK_STOP_WAIT_MS);
fail:
	atomic_store(&i->state, MK_INST_STOPPED);
	mk_everies_stop(i);
	mk_list_remove(&i->type_node);
	mk_list_remove(&i->module_node);
	mk_dispatch_build(type, NULL);
	struct worker_call left = { i, 0 };
	mk_workers_call(call_drop, &left);
	/* A global one was in the dispatch of some host types before another's
	 * refused it: somebody may have seen it there. */
	if (atomic_load(&i->busy) == 0) {
		own_pool_free(i);
		mk_quiesce(inst_gone, i);
	}
	return r;
}

bool mk_inst_enter(struct mk_inst *i)
{
	atomic_fetch_add(&i->busy, 1);
	if (atomic_load(&i->state) <= MK_INST_RUNNING)
		return true;
	atomic_fetch_sub(&i->busy, 1);
	return false;
}

void mk_inst_leave(struct mk_inst *i)
{
	mk_assert(atomic_fetch_sub(&i->busy, 1) > 0);
}

/* false: somebody is still inside. */
static bool wait_until_left(const struct mk_inst *i, mk_usec until)
{
	while (atomic_load(&i->busy) != 0) {
		struct timespec t = { 0, 1000000 };
		if (mk_now_usec() >= until)
			return false;
		nanosleep(&t, NULL);
	}
	return true;
}

/* Ends all that could still call the instance, and then calls its stop(). False: a job has not returned. */
static bool wind_down(struct mk_inst *i, int64_t wait_ms)
{
	mk_usec until = mk_now_usec() + wait_ms * 1000;

	atomic_store(&i->deadline, mk_now_usec() + MK_STOP_GRACE_USEC);
	atomic_store(&i->state, MK_INST_STOPPING);
	mk_everies_stop(i);
	mk_dispatch_build(i->type, NULL);
	struct worker_call c = { i, 0 };
	until += timed_call(call_worker_stop, &c);
	if (!wait_until_left(i, until))
		mk_log(i, MK_WARN, "a plugin still works while it stops", "calls=%u",
			atomic_load(&i->busy));
	/* Jobs that came back meanwhile may have started timers, asked, or left a
	 * request for later. */
	until += timed_call(call_drop, &c);
	/* Who did not return in time still uses what stop() would free. That memory, and
	 * the instance's, then stay, as the code does. */
	bool is_left = wait_until_left(i, until);
	/* The callbacks of that last round may have started timers, too. */
	mk_workers_call(call_drop_timers, i);
	if (is_left && i->module->plugin->stop != NULL)
		i->module->plugin->stop(i);
	return is_left;
}

void mk_inst_stop(struct mk_inst **ip, int64_t wait_ms)
{
	struct mk_inst *i = *ip;

	*ip = NULL;
	MK_CHECK(i, MK_INST_MAGIC);
	bool is_left = wind_down(i, wait_ms);
	atomic_store(&i->state, MK_INST_STOPPED);
	mk_list_remove(&i->type_node);
	mk_list_remove(&i->module_node);
	if (is_left) {
		own_pool_free(i);
		mk_quiesce(inst_gone, i);
	}
}

static void old_conf_free(void *p)
{
	struct mk_arena *a = p;
	mk_arena_free(&a);
}

int mk_inst_reload(struct mk_inst *i, const void *values, struct mk_arena *arena,
	struct mk_diag *d)
{
	const struct mk_plugin *p = i->module->plugin;
	int r;

	if (p->reload != NULL && (r = p->reload(i, values, d)) < 0)
		return r;
	struct mk_arena *old = i->conf_arena;
	atomic_store_explicit(&i->conf, values, memory_order_release);
	i->conf_arena = arena;
	if (old != NULL)
		mk_quiesce(old_conf_free, old);
	return 0;
}

/* ---- accessors ---------------------------------------------------------------- */

const void *mk_inst_conf(const struct mk_inst *i)
{
	return atomic_load_explicit(&((struct mk_inst *)i)->conf, memory_order_acquire);
}
const char *mk_inst_type(const struct mk_inst *i) { return i->type->name; }
const char *mk_inst_plugin(const struct mk_inst *i) { return i->module->plugin->name; }
void mk_inst_set_data(struct mk_inst *i, void *data) { i->data = data; }
void *mk_inst_data(const struct mk_inst *i) { return i->data; }

void mk_metric_add(struct mk_inst *i, uint32_t index, int64_t n)
{
	mk_metric_bump(i->metric_ids[index], n);
}
void mk_metric_observe(struct mk_inst *i, uint32_t index, int64_t value)
{
	mk_metric_see(i->metric_ids[index], value);
}
void mk_gauge_set(struct mk_inst *i, const struct mk_metric *m, const char *key, const char *value, int64_t n)
{
	mk_metric_set(metric_id(i->module->plugin, m, key, value), n);
}

/* ---- order --------------------------------------------------------------------- */

bool mk_plugin_gives(const struct mk_plugin *p, const char *what)
{
	if (strncmp(what, "svc:", 4) != 0)
		return strcmp(p->name, what) == 0;
	for (const char *const *g = p->gives; g != NULL && *g != NULL; g++)
		if (strcmp(*g, what) == 0)
			return true;
	return false;
}

int mk_plugins_order(struct mk_module *const *m, size_t n, struct mk_module **out,
	struct mk_diag *d)
{
	bool *done = mk_alloc(n + 1);
	size_t k = 0;
	int err = 0;

	for (size_t x = 0; x < n; x++)
		for (const char *const *w = m[x]->plugin->needs; w != NULL && *w != NULL; w++) {
			bool found = **w == '?' || mk_plugin_on_demand(*w) != NULL;
			for (size_t y = 0; y < n && !found; y++)
				found = mk_plugin_gives(m[y]->plugin, *w);
			if (!found) {
				mk_diag_add(d, "plugin '%s' needs '%s', which no enabled plugin "
					"provides",
					m[x]->plugin->name, *w);
				err = -MK_EINVAL;
			}
		}
	while (err == 0 && k < n) {
		size_t before = k;
		for (size_t x = 0; x < n; x++) {
			bool ready = !done[x];
			for (const char *const *w = m[x]->plugin->needs;
			     ready && w != NULL && *w != NULL; w++)
				for (size_t y = 0; y < n && ready; y++)
					if (y != x && !done[y] && mk_plugin_gives(m[y]->plugin,
					                                          *w + (**w == '?')))
						ready = false;
			if (ready) {
				out[k++] = m[x];
				done[x] = true;
			}
		}
		if (k == before) {
			for (size_t x = 0; x < n; x++)
				if (!done[x])
					mk_diag_add(d, "plugin '%s' needs other plugins that need "
						"it",
						m[x]->plugin->name);
			err = -MK_EINVAL;
		}
	}
	mk_free(done);
	return err;
}
