/*
 * graphql/condition.c - what must be true before an operation runs: @plugin, @domain, @account, @service
 *
 * They only choose the code of a failure. Rights are checked by run_plan and by each command.
 */
#include "graphql.h"
#include "workarounds.h"

#include <meerkat/running.h>

/* A text, the first of a list, or the `jid` of an object. */
static const char *address_in(const struct gql_value *v)
{
	if (v != NULL && v->kind == GQL_LIST)
		v = v->first;
	if (v != NULL && v->kind == GQL_OBJECT)
		v = value_named(v->first, "jid");
	return v != NULL && v->kind != GQL_NULL ? v->text.p : NULL;
}

static const char *subject_of(const struct run *x, const struct call *c)
{
	/* What else a user names belongs to other people. */
	enum { FOR_USERS = 2 };
	static const char *const names[] = { "room", "mucDomain", "domain", "user", "userA", "caller", "from",
		"contacts", "owner" };
	size_t n = x->is_for_users ? FOR_USERS : sizeof names / sizeof *names;
	const char *found = NULL;

	for (size_t k = 0; k < n && found == NULL; k++)
		found = address_in(value_named(c->args, names[k]));
	return found == NULL && x->is_for_users && x->me != NULL ? mk_jid_full(x->me) : found;
}

void condition_prepare(const struct run *x, struct call *c)
{
	const struct mk_jid *own = x->is_for_users ? x->me : x->asker.domain;
	struct mk_jid *j = NULL, *above = NULL;

	c->subject = subject_of(x, c);
	if (c->subject != NULL && mk_jid_parsez(c->subject, &j) == 0 && mk_domain_type(j) != NULL)
		own = j;
	else if (j != NULL && mk_claim_domain(j).n != 0 && mk_jid_parse(mk_claim_domain(j), &above) == 0)
		own = above;
	c->workarounds = 0;
	for (struct mk_workaround *const *w = workarounds; *w != NULL; w++)
		if (own != NULL ? mk_domain_workaround(own, *w) : mk_any_type_workaround(*w))
			c->workarounds |= 1u << (w - workarounds);
	mk_jid_unref(&j);
	mk_jid_unref(&above);
}

bool call_workaround(const struct call *c, const struct mk_workaround *w)
{
	for (unsigned k = 0; workarounds[k] != NULL; k++)
		if (workarounds[k] == w)
			return (c->workarounds >> k & 1) != 0;
	return false;
}

/* example.org of room@conference.example.org, or NULL. */
static struct mk_jid *parent_of(const struct mk_jid *j)
{
	struct mk_str name = mk_jid_domain(j);
	const char *dot = memchr(name.p, '.', name.n);
	struct mk_jid *parent = NULL;

	return dot != NULL && mk_jid_parse((struct mk_str){ dot + 1, name.n - (size_t)(dot + 1 - name.p) },
		&parent) == 0 ? parent : NULL;
}

static bool is_without(const char *plugin, const struct mk_jid *j)
{
	return j != NULL && mk_domain_type(j) != NULL && !mk_plugin_runs_for(plugin, j);
}

static bool checks_itself(const struct call *c, const char *plugin)
{
	const struct gql_directive *d = directive_named(c->operation->directives, "plugin");

	return d != NULL && mk_str_eqz(value_named(d->args, "name")->text, plugin);
}

static bool is_switched_off(const struct run *x, const struct call *c)
{
	const struct settings *s = mk_inst_conf(x->inst);
	struct mk_jid *j = NULL;
	bool is_off = false;

	if (c->group == NULL || c->subject == NULL || mk_jid_parsez(c->subject, &j) < 0)
		return false;
	for (uint32_t k = 0; k < s->host_types.n; k++) {
		const struct type_settings *t = s->host_types.v[k].values;

		if (mk_streq(s->host_types.v[k].name, mk_domain_type(j)))
			for (uint32_t n = 0; n < t->not_loaded.n; n++)
				is_off |= mk_streq(t->not_loaded.v[n], c->group->field->name);
	}
	mk_jid_unref(&j);
	return is_off;
}

bool condition_lacks_plugin(const struct run *x, const struct call *c)
{
	const struct gql_directive *d = table_common(c->group, "plugin");
	const char *plugin = d != NULL ? value_named(d->args, "name")->text.p : NULL;
	struct mk_jid *j = NULL, *parent = NULL;
	bool lacks;

	if (is_switched_off(x, c))
		return true;
	if (plugin == NULL || checks_itself(c, plugin) ||
	    c->subject == NULL || mk_jid_parsez(c->subject, &j) < 0)
		return false;
	/* A plugin that does not run claims no service. For a user, it may be another server's. */
	if (directive_named(c->operation->directives, "service") != NULL && !mk_claim_is_here(j) &&
	    (call_workaround(c, &wa_answers) || !x->is_for_users))
		parent = parent_of(j);
	lacks = is_without(plugin, j) || is_without(plugin, parent);
	mk_jid_unref(&j);
	mk_jid_unref(&parent);
	return lacks;
}

bool condition_holds(const struct run *x, const struct gql_directive *step, const char *address)
{
	struct mk_jid *j = NULL;
	bool holds;

	if (address == NULL || mk_jid_parsez(address, &j) < 0)
		return false;
	if (strcmp(step->name, "plugin") == 0)
		holds = !is_without(value_named(step->args, "name")->text.p, j);
	else if (strcmp(step->name, "service") == 0)
		holds = mk_claim_domain(j).n != 0 ||
			(value_named(step->args, "elsewhere") != NULL && !call_workaround(x->now, &wa_rooms));
	else
		holds = mk_domain_type(j) != NULL &&
			(strcmp(step->name, "domain") == 0 || mk_jid_local(j).n != 0);
	mk_jid_unref(&j);
	return holds;
}

void condition_fail(struct run *x, struct told *t, const char *address)
{
	static const struct { const char *step, *code, *message; } failures[] = {
		{ "plugin", "deps_not_loaded", "The plugin for this operation is not enabled for" },
		{ "domain", "domain_not_found", "This server does not serve" },
		{ "service", "muc_server_not_found", "This server has no room service for" },
		{ "account", "user_not_found", "There is no account" } };
	const struct gql_value *code = value_named(t->step->args, "code");
	size_t k = 0;

	while (k + 1 < sizeof failures / sizeof *failures && strcmp(failures[k].step, t->step->name) != 0)
		k++;
	t->code = code != NULL ? code->text.p : failures[k].code;
	t->error = mk_arena_printf(x->r.arena, "%s %s", failures[k].message, address != NULL ? address : "");
}
