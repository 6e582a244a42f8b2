/*
 * account/erasers.c - see erasers.h
 */
#include "account/erasers.h"

#include <meerkat/array.h>
#include <meerkat/map.h>
#include <pthread.h>

#include "account/rights.h"
#include "base/registration.h"
#include "domain/domain.h"
#include "base/ban.h"

/* Entries stay for the life of the process. */
static struct entry { struct mk_eraser eraser; struct mk_inst *inst; } *entries;
static size_t entry_n;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

/* ---- an instance's handlers ---------------------------------------------------------------- */

int mk_removal_handle(struct mk_inst *i, const struct mk_removal_handler *h)
{
	if (h == NULL || h->size < sizeof *h || h->reasons >= 2 * MK_REMOVAL_FINISHED ||
	    (h->reasons != 0) != (h->erase != NULL))
		return MK_REGISTRATION_INVALID(i, "size is required, and erase goes with known reasons");
	return mk_service_offer(i, MK_REMOVAL, 2, h);
}

static bool is_offer(const struct mk_reg_service *s, const char *name, unsigned version)
{
	return s->version == version && mk_streq(s->name, name);
}

static uint32_t reasons_of(const struct mk_reg_service *s)
{
	if (is_offer(s, MK_REMOVAL, 2))
		return ((const struct mk_removal_handler *)s->fns)->reasons;
	return is_offer(s, MK_REMOVAL, 1) ? MK_REMOVAL_ACCOUNT : 0;
}

static bool is_revoker(const struct mk_reg_service *s)
{
	return is_offer(s, MK_RIGHTS_WATCHER, 1) &&
		((const struct mk_rights_watcher *)s->fns)->revoke != NULL;
}

static bool is_removal_hook(const struct mk_reg_hook *h)
{
	return h->hook == MK_HOOK_account_removed && h->run == MK_STORED;
}

static void find_handlers(struct mk_inst *i, struct mk_eraser *e)
{
	MK_LIST_EACH(n, &i->hooks)
		e->handles_removal |= is_removal_hook(MK_CONTAINER(n, struct mk_reg_hook, node));
	MK_LIST_EACH(n, &i->services) {
		const struct mk_reg_service *s = MK_CONTAINER(n, struct mk_reg_service, node);

		e->handles_removal |= is_revoker(s) ||
			(reasons_of(s) & (MK_REMOVAL_ACCOUNT | MK_REMOVAL_SEARCH));
		e->handles_data |= (reasons_of(s) & MK_REMOVAL_DATA) != 0;
	}
}

static bool is_own(const struct mk_inst *i, const struct mk_jid *user)
{
	const struct mk_domain *d = mk_domain_find_any(mk_jid_domain(user).p, mk_jid_domain(user).n);

	return d != NULL && (i->type == d->type || i->type == mk_global_type);
}

/* Returns 0 or the last error. */
static int tell(struct mk_inst *i, struct mk_store *st, enum mk_removal_reason reason,
	const struct mk_jid *user, const struct mk_map *names)
{
	const struct mk_removal what = { sizeof what, reason, user, names, user != NULL && is_own(i, user) };
	int result = 0;

	MK_LIST_EACH(n, &i->services) {
		const struct mk_reg_service *s = MK_CONTAINER(n, struct mk_reg_service, node);
		int r;

		if (!(reasons_of(s) & reason))
			continue;
		if (s->version == 2)
			r = ((const struct mk_removal_handler *)s->fns)->erase(i, st, &what);
		else
			r = ((const struct mk_removal_svc *)s->fns)->removed(i, st, user);
		if (r < 0)
			result = r;
	}
	return result;
}

/* What account/admin.c calls before the handlers of a removal. False: a watcher has failed. */
static bool call_watchers_and_hooks(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user)
{
	const struct mk_rights_change change = { sizeof change, MK_CHANGE_REMOVED, user };
	bool ok = true;

	MK_LIST_EACH(n, &i->services) {
		const struct mk_reg_service *s = MK_CONTAINER(n, struct mk_reg_service, node);

		if (is_revoker(s))
			ok &= ((const struct mk_rights_watcher *)s->fns)->revoke(i, st, &change) >= 0;
	}
	MK_LIST_EACH(n, &i->hooks) {
		const struct mk_reg_hook *h = MK_CONTAINER(n, struct mk_reg_hook, node);

		if (is_removal_hook(h) && is_own(i, user))
			((mk_account_removed_stored_fn *)h->fn)(i, &(struct mk_ev_account){ user }, st);
	}
	return ok;
}

/* ---- the list ------------------------------------------------------------------------------ */

static struct entry *find(const char *name)
{
	for (size_t k = 0; k < entry_n; k++)
		if (mk_streq(entries[k].eraser.name, name))
			return &entries[k];
	return NULL;
}

void mk_eraser_started(struct mk_inst *i)
{
	struct mk_eraser e = { .plugin = i->module->plugin, .started = mk_now_usec(), .is_running = true };
	struct mk_buf name = { 0 };
	struct entry *x;

	find_handlers(i, &e);
	mk_buf_printf(&name, "%s/%s", e.plugin->name, i->type->name);
	pthread_mutex_lock(&lock);
	x = find(mk_buf_z(&name));
	e.name = x != NULL ? x->eraser.name : mk_strdup(mk_buf_z(&name));
	if (x == NULL) {
		x = &MK_PUSH(entries, entry_n);
	}
	*x = (struct entry){ e, i };
	pthread_mutex_unlock(&lock);
	mk_buf_free(&name);
}

void mk_eraser_stops(const struct mk_inst *i)
{
	pthread_mutex_lock(&lock);
	for (size_t k = 0; k < entry_n; k++)
		if (entries[k].inst == i) {
			entries[k].inst = NULL;
			entries[k].eraser.is_running = false;
		}
	pthread_mutex_unlock(&lock);
}

const struct mk_eraser *mk_erasers(struct mk_arena *a)
{
	struct mk_eraser *all;

	pthread_mutex_lock(&lock);
	all = mk_arena_alloc(a, (entry_n + 1) * sizeof *all);
	for (size_t k = 0; k < entry_n; k++)
		all[k] = entries[k].eraser;
	pthread_mutex_unlock(&lock);
	return all;
}

bool mk_eraser_handles(const struct mk_eraser *e, enum mk_erasure kind)
{
	return kind == MK_ERASURE_REMOVAL ? e->handles_removal : kind == MK_ERASURE_DATA && e->handles_data;
}

bool mk_eraser_defers_sweep(const struct mk_eraser *all, const struct mk_eraser *e)
{
	for (; all->plugin != NULL; all++)
		if (all->is_running && mk_streq(all->plugin->name, e->plugin->name))
			return false;
	return e->handles_removal;
}

/* ---- erasing ------------------------------------------------------------------------------- */

/* Enters the first running instance from entry *next on. NULL: there is none. */
static struct mk_inst *enter_next(size_t *next)
{
	struct mk_inst *i = NULL;

	pthread_mutex_lock(&lock);
	for (; i == NULL && *next < entry_n; ++*next)
		if (entries[*next].inst != NULL && mk_inst_enter(entries[*next].inst))
			i = entries[*next].inst;
	pthread_mutex_unlock(&lock);
	return i;
}

/* Global instances come first: the plugin region notes a removal before others change anything. */
static int tell_all(struct mk_store *st, enum mk_removal_reason reason, const struct mk_jid *user,
	const struct mk_map *names)
{
	struct mk_inst *i;
	int result = 0;

	for (int global = 1; global >= 0; global--)
		for (size_t next = 0; (i = enter_next(&next)) != NULL; mk_inst_leave(i)) {
			int r = (i->type == mk_global_type) == global ? tell(i, st, reason, user, names) : 0;

			if (r < 0)
				result = -MK_EIO;
			if (r < 0 && reason == MK_REMOVAL_ACCOUNT)
				mk_log(i, MK_WARN,
					"data of a removed account is left; remove the account again",
					"user=%s reason=%s", mk_jid_full(user), mk_strerror(-r));
			if (r < 0 && reason == MK_REMOVAL_DATA)
				mk_log(i, MK_WARN, "data of a user is left; repeat the erasure",
					"user=%s reason=%s", mk_jid_full(user), mk_strerror(-r));
		}
	return result;
}

int mk_erasers_tell(struct mk_store *st, const struct mk_jid *user, enum mk_removal_reason reason)
{
	return tell_all(st, reason, user, NULL);
}

int mk_removal_missed(struct mk_store *st, const struct mk_map *names)
{
	return tell_all(st, MK_REMOVAL_SEARCH, NULL, names);
}

int mk_eraser_catch_up(const struct mk_eraser *e, struct mk_store *st, const struct mk_jid *user,
	enum mk_erasure kind)
{
	const bool is_removal = kind == MK_ERASURE_REMOVAL;
	struct mk_map_item name = { 0 };
	struct mk_map names = { 0 };
	const struct entry *x;
	struct mk_inst *i;
	bool ok;

	pthread_mutex_lock(&lock);
	x = find(e->name);
	i = x != NULL && x->inst != NULL && mk_inst_enter(x->inst) ? x->inst : NULL;
	pthread_mutex_unlock(&lock);
	if (i == NULL)
		return -MK_ENOENT;
	ok = !is_removal || call_watchers_and_hooks(i, st, user);
	ok &= tell(i, st, is_removal ? MK_REMOVAL_ACCOUNT : MK_REMOVAL_DATA, user, NULL) == 0;
	mk_map_add(&names, &name, mk_jid_bare(user));
	ok &= tell(i, st, MK_REMOVAL_SEARCH, NULL, &names) == 0;
	mk_map_remove(&names, &name.node);
	mk_map_fini(&names);
	mk_inst_leave(i);
	return ok ? 0 : -MK_EIO;
}

int mk_eraser_sweep(const struct mk_eraser *e, struct mk_store *st, const struct mk_jid *user, uint64_t *rows)
{
	int r = 0;

	/* A handler may take the address out of a longer text later, and wants to keep the rest. */
	for (const struct mk_table *const *t = e->plugin->tables; t != NULL && *t != NULL; t++)
		if (mk_store_sweep(st, *t, user, !e->handles_removal, rows) < 0)
			r = -MK_EIO;
	return r;
}

int mk_erasers_sweep(struct mk_store *st, const struct mk_jid *user, uint64_t *rows)
{
	const struct mk_eraser *all = mk_erasers(mk_store_arena(st));
	int r = 0;

	for (const struct mk_eraser *e = all; e->plugin != NULL; e++) {
		const struct mk_eraser *first = all;

		while (first->plugin != e->plugin)
			first++;
		if (first == e && !mk_eraser_defers_sweep(all, e) && mk_eraser_sweep(e, st, user, rows) < 0)
			r = -MK_EIO;
	}
	return r;
}
