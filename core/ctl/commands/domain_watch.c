/*
 * ctl/commands/domain_watch.c - reports changes of dynamic domains, and repeats them (meerkat/domains.h)
 *
 * Runs in jobs.
 */
#include "ctl/commands/commands.h"

#include <meerkat/domains.h>
#include <meerkat/slot.h>

#include "domain/domain.h"
#include "plugin/inst.h"
#include "base/ban.h"

#define SPACE " \t\r\n"

static _Thread_local bool is_applying;

struct list { struct mk_arena *arena; struct mk_domain_info *v; uint32_t n, room; };

static void add(struct list *l, struct mk_domain_info info)
{
	if (l->n == l->room) {
		struct mk_domain_info *old = l->v;

		l->room = 2 * l->room + 8;
		l->v = mk_arena_alloc(l->arena, l->room * sizeof *l->v);
		if (old != NULL)
			memcpy(l->v, old, l->n * sizeof *old);
	}
	l->v[l->n++] = info;
}

/* Domains and host types are never freed. */
static bool add_if_dynamic(struct mk_domain *d, void *list)
{
	if (!d->is_static)
		add(list, (struct mk_domain_info){ mk_jid_full(d->jid), atomic_load(&d->type)->name,
			atomic_load(&d->enabled) ? MK_DOMAIN_ENABLED : MK_DOMAIN_DISABLED });
	return true;
}

uint32_t mk_domains_list(struct mk_arena *a, struct mk_domain_info **out)
{
	struct list l = { .arena = a };

	mk_domain_each(add_if_dynamic, &l);
	*out = l.v;
	return l.n;
}

bool mk_domain_is_disabled(const struct mk_jid *j)
{
	const struct mk_str name = mk_jid_domain(j);
	const struct mk_domain *d = mk_domain_find_any(name.p, name.n);

	return d != NULL && !d->enabled;
}

struct each { bool (*fn)(const struct mk_jid *domain, void *arg); void *arg; };

static bool call_if_enabled(struct mk_domain *d, void *arg)
{
	const struct each *e = arg;

	return !d->enabled || e->fn(d->jid, e->arg);
}

void mk_domains_each(bool (*fn)(const struct mk_jid *domain, void *arg), void *arg)
{
	mk_domain_each(call_if_enabled, &(struct each){ fn, arg });
}

/* ---- reporting ------------------------------------------------------------------------- */

struct report { struct mk_cmd *c; struct mk_store *st; const char *names; int result; };

static void add_named(struct list *l, const struct mk_cmd *c, struct mk_str word)
{
	struct mk_jid *j = NULL;
	struct mk_domain *d;

	if (mk_jid_parse(word, &j) < 0)
		return;
	d = mk_domain_find_any(mk_jid_domain(j).p, mk_jid_domain(j).n);
	if (d != NULL)
		add_if_dynamic(d, l);
	else if (mk_streq(c->command->name, "domain remove"))
		add(l, (struct mk_domain_info){ mk_arena_strdup(l->arena, mk_jid_full(j)), "",
			mk_cmd_flag(c, "keep-data") ? MK_DOMAIN_REMOVED : MK_DOMAIN_ERASED });
	mk_jid_unref(&j);
}

static bool tell_watcher(struct mk_inst *i, const void *fns, void *report)
{
	const struct mk_domain_watch_svc *watcher = fns;
	struct report *r = report;
	struct list l = { .arena = mk_arena_new() };

	for (const char *p = r->names; *(p += strspn(p, SPACE)) != '\0'; p += strcspn(p, SPACE))
		add_named(&l, r->c, (struct mk_str){ p, strcspn(p, SPACE) });
	if (l.n != 0 && mk_inst_enter(i)) {
		r->result = watcher->changed(i, r->st, l.v, l.n);
		mk_inst_leave(i);
	}
	if (r->result < 0)
		mk_cmd_fail(r->c, r->result, "the change is made here, but plugin %s failed to note it: %s",
			mk_inst_plugin(i), mk_strerror(-r->result));
	mk_arena_free(&l.arena);
	return r->result == 0;
}

int mk_cmd_report_domains(struct mk_cmd *c, struct mk_store *st, const char *names)
{
	struct report r = { c, st, names, 0 };

	if (!is_applying)
		mk_service_each(NULL, MK_STR_NONE, MK_DOMAIN_WATCH, 1, tell_watcher, &r);
	return r.result;
}

/* ---- repeating ------------------------------------------------------------------------- */

/* Takes args. */
static int run(struct mk_store *st, const char *command, json_t *args, const char **why_out)
{
	const struct mk_caller from = { .file = -1, .connection = -1, .is_node = true,
		.asker.size = sizeof from.asker };
	json_t *answer;
	const char *error;

	is_applying = true;
	answer = mk_cmd_run(command, args, &from, st);
	is_applying = false;
	error = json_string_value(json_object_get(answer, "error"));
	if (error != NULL)
		*why_out = mk_arena_strdup(mk_store_arena(st), error);
	json_decref(answer);
	json_decref(args);
	return error != NULL ? -MK_EIO : 0;
}

int mk_domains_apply(struct mk_store *st, const struct mk_domain_info *to, const char **why_out)
{
	const struct mk_domain *d = mk_domain_find_any(to->name, strlen(to->name));
	bool is_enabled = d == NULL || atomic_load(&d->enabled);

	if (d != NULL && d->is_static)
		return 0;
	if (to->state >= MK_DOMAIN_REMOVED)
		return d == NULL ? 0 : run(st, "domain remove", json_pack("{s:s, s:b}", "domain", to->name,
			"keep-data", to->state == MK_DOMAIN_REMOVED), why_out);
	if (d == NULL &&
	    run(st, "domain add", json_pack("{s:s, s:s}", "domain", to->name, "type", to->type), why_out) < 0)
		return -MK_EIO;
	if (is_enabled == (to->state == MK_DOMAIN_ENABLED))
		return 0;
	return run(st, is_enabled ? "domain disable" : "domain enable",
		json_pack("{s:s}", "domain", to->name), why_out);
}
