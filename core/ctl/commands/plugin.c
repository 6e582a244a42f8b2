/*
 * ctl/commands/plugin.c - plugins, their settings and their handlers
 */
#include "ctl/commands/commands.h"

#include <meerkat/transport.h>
#include <stdio.h>

#include "account/rights.h"
#include "base/cluster_ops.h"
#include "conf/show.h"
#include "domain/domain.h"
#include "plugin/workaround.h"
#include "session/trace.h"
#include "stream/stream.h"
#include "base/ban.h"

/* Tells the cluster that our plugins may now differ from the other nodes'. After a success, d has
 * warnings. Returns r. */
static int changed(struct mk_cmd *c, struct mk_diag *d, int r)
{
	if (r == 0 && d->text.n != 0)
		mk_buf_add(&c->warning, d->text.p, d->text.n - 1);
	if (mk_cluster != NULL)
		mk_cluster->admin_plugins_changed();
	return r;
}
static int do_start(struct mk_cmd *c, struct mk_diag *d)
{
	return changed(c, d, mk_server->plugin_start(mk_cmd_arg(c, "name"), mk_cmd_arg(c, "type"), d));
}
static int do_stop(struct mk_cmd *c, struct mk_diag *d)
{
	return changed(c, d, mk_server->plugin_stop(mk_cmd_arg(c, "name"), mk_cmd_arg(c, "type"), d));
}
static int do_reload(struct mk_cmd *c, struct mk_diag *d)
{
	return changed(c, d, mk_server->plugin_reload(mk_cmd_arg(c, "name"), d));
}
static int do_list(struct mk_cmd *c, struct mk_diag *)
{
	static const char *const states[] = { "starting", "running", "stopping", "stopped" };

	MK_LIST_EACH(n, &mk_modules) {
		struct mk_module *m = MK_CONTAINER(n, struct mk_module, node);
		bool any = false;
		MK_LIST_EACH(k, &m->insts) {
			struct mk_inst *i = MK_CONTAINER(k, struct mk_inst, module_node);
			any = true;
			mk_cmd_row(c);
			mk_cmd_str(c, "plugin", m->plugin->name);
			mk_cmd_str(c, "type", i->type->name);
			mk_cmd_str(c, "state", states[atomic_load(&i->state)]);
			mk_cmd_str(c, "version", m->plugin->version);
			mk_cmd_str(c, "summary", m->plugin->summary);
			mk_cmd_str(c, "file", m->path);
		}
		if (any)
			continue;
		mk_cmd_row(c);
		mk_cmd_str(c, "plugin", m->plugin->name);
		mk_cmd_str(c, "type", "");
		mk_cmd_str(c, "state", "loaded");
		mk_cmd_str(c, "version", m->plugin->version);
		mk_cmd_str(c, "summary", m->plugin->summary);
		mk_cmd_str(c, "file", m->path);
	}
	return 0;
}

static const struct mk_arg args_plugin[] = {
	{ "name", MK_ARG_TEXT, false, "the plugin" },
	{ "type", MK_ARG_TEXT, true, "only on this host type" }, { 0 }
};
static const struct mk_arg args_plugin_only[] = {
	{ "name", MK_ARG_TEXT, false, "the plugin" }, { 0 }
};
static const struct mk_arg_values values_plugin[] = {
	{ "name", NULL, "plugin list", "plugin" }, { "type", NULL, "domain list", "type" }, { 0 }
};
COMMAND(plugin_list, "plugin list", "GET /plugins",
	"Lists the loaded plugins, and the host types on which they "
	"run.", NULL, .result = "[plugin, type, state, version, summary, file]")
{
	UNUSED;
	return mk_cmd_on_main(c, do_list);
}
COMMAND_OF(plugin_start, "plugin start", "POST /plugins/{name}/start",
	"Starts a plugin on the running server.", args_plugin,
	values_plugin)
{
	UNUSED;
	return mk_cmd_on_main(c, do_start);
}
COMMAND_OF(plugin_stop, "plugin stop", "POST /plugins/{name}/stop",
	"Stops a plugin on the running server.", args_plugin,
	values_plugin)
{
	UNUSED;
	int r = mk_cmd_on_main(c, do_stop);

	mk_rights_check_all();         /* as after a reload that removes it     */
	return r;
}
COMMAND_OF(plugin_reload, "plugin reload", "POST /plugins/{name}/reload",
	"Loads a plugin's file again. Sessions and rooms keep their state.",
	args_plugin_only, values_plugin)
{
	UNUSED;
	return mk_cmd_on_main(c, do_reload);
}

struct settings { struct mk_cmd *c; const char *where; };
static void one_setting(void *arg, const char *key, const char *type, const char *dflt,
	const char *range, const char *doc)
{
	const struct settings *s = arg;
	char name[128];

	snprintf(name, sizeof name, "%s%s", s->where, key);
	mk_cmd_row(s->c);
	mk_cmd_str(s->c, "setting", name);
	mk_cmd_str(s->c, "type", type);
	mk_cmd_str(s->c, "default", dflt);
	mk_cmd_str(s->c, "allowed", range);
	mk_cmd_str(s->c, "doc", doc);
}

static int do_settings(struct mk_cmd *c, struct mk_diag *d)
{
	struct settings s = { c, "" };
	struct mk_module *m;
	int r = mk_server->module(mk_cmd_arg(c, "name"), &m, d);

	if (r < 0)
		return r;
	const struct mk_transport *t = mk_plugin_transport(m->plugin);
	if (m->plugin->conf != NULL)
		mk_conf_each(m->plugin->conf, one_setting, &s);
	s.where = "listeners[].";
	if (t != NULL && t->conf != NULL)
		mk_conf_each(t->conf, one_setting, &s);
	if (m->plugin->conf == NULL && (t == NULL || t->conf == NULL))
		mk_cmd_none(c, "it has no settings");
	return 0;
}
COMMAND_OF(plugin_settings, "plugin settings", "GET /plugins/{name}/settings",
	"Lists a plugin's settings: type, default, allowed values, meaning.", args_plugin_only,
	values_plugin, .result = "[setting, type, default, allowed, doc]")
{
	UNUSED;
	return mk_cmd_on_main(c, do_settings);
}

static void one_value(void *arg, const char *key, const char *value, const struct mk_conf_item *item)
{
	const struct settings *s = arg;

	mk_cmd_row(s->c);
	mk_cmd_str(s->c, "type", s->where);
	mk_cmd_str(s->c, "setting", key);
	mk_cmd_str(s->c, "value", value);
	mk_cmd_str(s->c, "default", item->dflt);
	mk_cmd_str(s->c, "doc", item->doc);
}

static int do_values(struct mk_cmd *c, struct mk_diag *d)
{
	const char *name = mk_cmd_arg(c, "name"), *type = mk_cmd_arg(c, "type");
	struct settings s = { c, NULL };
	const struct mk_conf_shower shower = { mk_server->config()->root, name, one_value, &s };

	MK_LIST_EACH(n, &mk_modules) {
		struct mk_module *m = MK_CONTAINER(n, struct mk_module, node);

		MK_LIST_EACH(k, &m->insts) {
			const struct mk_inst *i = MK_CONTAINER(k, struct mk_inst, module_node);

			if (!mk_streq(m->plugin->name, name) || atomic_load(&i->state) != MK_INST_RUNNING ||
			    (type != NULL && i->type != mk_global_type && !mk_streq(i->type->name, type)))
				continue;
			s.where = i->type->name;
			if (m->plugin->conf != NULL && mk_inst_conf(i) != NULL)
				mk_conf_show(&shower, m->plugin->conf, mk_inst_conf(i));
		}
	}
	if (s.where == NULL)
		mk_diag_add(d, "plugin '%s' does not run%s", name, type != NULL ? " on that host type" : "");
	return s.where != NULL ? 0 : -MK_ENOENT;
}
COMMAND_OF(plugin_values, "plugin values", "GET /plugins/{name}/values",
	"Lists the settings that a plugin runs with on this node. Possible secrets are hidden.", args_plugin,
	values_plugin, .result = "[type, setting, value, default, doc]")
{
	UNUSED;
	return mk_cmd_on_main(c, do_values);
}

static int do_hooks(struct mk_cmd *c, struct mk_diag *d)
{
#define HOOK_NAME(n, name, ev) [n] = #name,
	static const char *const hooks[MK_HOOK_COUNT] = { MK_HOOKS(HOOK_NAME, HOOK_NAME) };
	static const char *const bits[MK_MATCH_BITS] = { "message", "presence", "subscription",
		"probe", "iq", "answer", "error" };
	const char *type = mk_cmd_arg(c, "type");
	bool found = false;

	MK_LIST_EACH(n, &mk_host_types) {
		struct mk_host_type *t = MK_CONTAINER(n, struct mk_host_type, node);
		if (t == mk_global_type || (type != NULL && strcmp(type, t->name) != 0))
			continue;
		found = true;
		const struct mk_dispatch *table = mk_dispatch(t);
		for (int h = 1; h < MK_HOOK_COUNT; h++)
			for (int b = 0; b < MK_MATCH_BITS; b++)
				for (uint32_t k = 0; k < table->chain[h][b].n; k++) {
					const struct mk_handler *e = &table->chain[h][b].h[k];
					bool stanzas = MK_STANZA_HOOKS >> h & 1;
					if (!stanzas && b > 0)
						continue;
					mk_cmd_row(c);
					mk_cmd_str(c, "type", t->name);
					mk_cmd_str(c, "hook", hooks[h]);
					mk_cmd_str(c, "stanzas", stanzas ? bits[b] : "");
					mk_cmd_int(c, "priority", e->prio);
					mk_cmd_str(c, "plugin", e->inst->module->plugin->name);
					mk_cmd_str(c, "runs", e->run == MK_STORED ? "stored" : "inline");
				}
	}
	if (!found && type != NULL) {
		mk_diag_add(d, "there is no host type '%s'", type);
		return -MK_ENOENT;
	}
	return 0;
}
static const struct mk_arg args_hooks[] = {
	{ "type", MK_ARG_TEXT, true, "only this host type" }, { 0 }
};
COMMAND_OF(hooks, "hooks", "GET /hooks",
	"Lists the handlers of all plugins, in the order in which they run.", args_hooks,
	values_plugin, .result = "[type, hook, stanzas, priority:int, plugin, runs]")
{
	UNUSED;
	return mk_cmd_on_main(c, do_hooks);
}

static void one_workaround(void *arg, const struct mk_workaround *w, size_t index)
{
	struct mk_cmd *c = arg;
	struct mk_buf types = { 0 };

	MK_LIST_EACH(n, &mk_host_types) {
		const struct mk_host_type *t = MK_CONTAINER(n, struct mk_host_type, node);

		if (mk_type_workaround(t, index))
			mk_buf_printf(&types, "%s%s", types.n != 0 ? "," : "", t->name);
	}
	mk_cmd_row(c);
	mk_cmd_str(c, "name", w->name);
	mk_cmd_bool(c, "weakens", (w->flags & MK_WEAKENS) != 0);
	mk_cmd_str(c, "types", mk_buf_z(&types));
	mk_cmd_str(c, "doc", w->doc);
	mk_cmd_bool(c, "for_apps", (w->flags & MK_FOR_APPS) != 0);
	mk_buf_free(&types);
}

static int do_workarounds(struct mk_cmd *c, struct mk_diag *)
{
	mk_workarounds_each(one_workaround, c);
	return 0;
}
COMMAND(workarounds, "workarounds", "GET /workarounds",
	"Lists the workarounds of the core and the loaded plugins: whether each weakens a protection, and "
	"the host types for which it is on.", NULL,
	.result = "[name, weakens:bool, types, doc, for_apps:bool]")
{
	UNUSED;
	return mk_cmd_on_main(c, do_workarounds);
}

static const struct mk_arg args_trace[] = {
	{ "jid", MK_ARG_JID, true, "whose stanzas" },
	{ "off", MK_ARG_FLAG, true, "ends it" }, { 0 }
};
COMMAND_AT(MK_CMD_ALL, trace, "trace", "POST /trace",
	"Logs what each handler decides about a user's stanzas.",
	args_trace, NULL)
{
	const struct mk_jid *j = mk_cmd_arg_jid(c, "jid");

	UNUSED;
	if (mk_cmd_flag(c, "off")) {
		mk_trace_set(NULL);
		return 0;
	}
	if (j == NULL)
		return mk_cmd_fail(c, -MK_EINVAL, "give the JID of the user, or --off");
	mk_trace_set(mk_jid_full(j));
	mk_cmd_text(c, "tracing %s; the lines are in the log\n", mk_jid_full(j));
	return 0;
}

const struct mk_command *const mk_commands_plugin[] = {
	&command_plugin_list, &command_plugin_start, &command_plugin_stop,
	&command_plugin_reload, &command_plugin_settings, &command_plugin_values,
	&command_hooks, &command_workarounds, &command_trace, NULL
};
