/*
 * main/describe.c - what meerkatctl and the manual can know without a server
 *
 * meerkatd --describe loads all plugins that are installed and starts none. Then it answers
 * requests on standard input like the control socket does (ctl/ctl.c), but only for commands
 * that need nothing that runs: the table of all commands, the settings of plugins, and their columns.
 * It also runs `cluster ca`, `cluster join`, `cluster recover` and `backups create`, for which it opens
 * storage (offline.c).
 * meerkatd --settings prints settings as lines.
 */
#include "main/inside.h"

#include <meerkat/transport.h>
#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/log.h"
#include "conf/node.h"
#include "ctl/cmd.h"
#include "ctl/server.h"
#include "domain/domain.h"
#include "store/replicated.h"
#include "store/store.h"
#include "stream/stream.h"
#include "base/ban.h"

static const char *const answered[] = { "commands", "plugin settings", "storage addresses",
	"storage tables", "workarounds", NULL };
static const char *const with_storage[] = { "cluster ca", "cluster join", "cluster recover",
	"backups create", NULL };
static const char *const with_settings[] = { "storage accept-host", NULL };
static struct mk_conf_list dirs;

static bool call_here(void (*fn)(void *arg), void *arg)
{
	fn(arg);
	return true;
}

static int module_of(const char *name, struct mk_module **out, struct mk_diag *d)
{
	return mk_module_open(name, &dirs, d, out);
}

static const struct mk_server nothing_runs = { .call = call_here, .module = module_of,
	.config = mk_app_config, .tables = mk_app_tables_each, .is_description = true };

void mk_app_load_installed(const struct mk_conf_list *folders)
{
	dirs = *folders;
	mk_log_set_level(MK_ERROR);
	if (mk_global_type == NULL)
		mk_host_type_add("*");
	mk_server = &nothing_runs;
	for (uint32_t i = 0; i < dirs.n; i++) {
		DIR *dir = opendir(dirs.v[i]);
		const struct dirent *e;
		while (dir != NULL && (e = readdir(dir)) != NULL) {
			size_t n = strlen(e->d_name);
			struct mk_diag why = { 0 };
			struct mk_module *m;
			if (n <= 3 || strcmp(e->d_name + n - 3, ".so") != 0)
				continue;
			/* Plugins that can't be loaded are skipped. */
			char *name = mk_strndup(e->d_name, n - 3);
			mk_module_open(name, &dirs, &why, &m);
			mk_diag_fini(&why);
			mk_free(name);
		}
		if (dir != NULL)
			closedir(dir);
	}
}

static bool is_among(const char *const *names, const char *name)
{
	for (const char *const *z = names; *z != NULL; z++)
		if (strcmp(*z, name) == 0)
			return true;
	return false;
}

static void run_with_storage(struct mk_cmd *call, const char *conf_path)
{
	struct mk_diag d = { 0 };
	int r;

	if (mk_streq(call->command->name, "cluster recover"))
		mk_replicated_recover();
	r = mk_offline_open(conf_path, &d);
	if (r < 0) {
		mk_cmd_fail(call, r, "%s", mk_diag_text(&d));
	} else {
		struct mk_store *st = mk_store_new();

		if (mk_streq(call->command->name, "backups create") && mk_cmd_flag(call, "all") &&
		    mk_offline_start_uploads(st, &d) < 0)
			mk_cmd_warn(call, "missing uploads are not noticed: %s", mk_diag_text(&d));
		call->command->run(NULL, call, st);
		mk_store_job_end(st);
		mk_store_free(&st);
	}
	mk_diag_fini(&d);
}

static void run_with_settings(struct mk_cmd *call, const char *conf_path)
{
	struct mk_config *before = mk_app.config, *c = NULL;
	struct mk_diag d = { 0 };
	int r = mk_config_read(conf_path, &d, &c);

	if (r < 0) {
		mk_cmd_fail(call, r, "%s", mk_diag_text(&d));
	} else {
		mk_app.config = c;
		call->command->run(NULL, call, NULL);
		mk_app.config = before;
		mk_config_free(&c);
	}
	mk_diag_fini(&d);
}

static json_t *answer(const char *line, const char *conf_path)
{
	json_t *o = json_loads(line, JSON_REJECT_DUPLICATES, NULL), *result = NULL;
	const char *name = json_string_value(json_object_get(o, "command"));

	for (const struct mk_command *const *const *file = mk_core_commands; *file != NULL; file++)
		for (const struct mk_command *const *c = *file; *c != NULL; c++) {
			struct mk_cmd call;
			if (name == NULL || strcmp((*c)->name, name) != 0 ||
			    !(is_among(answered, name) || is_among(with_storage, name) ||
			      is_among(with_settings, name)))
				continue;
			bool is_begun = mk_cmd_begin(&call, *c, json_object_get(o, "args")) == 0;
			if (is_begun && is_among(with_storage, name))
				run_with_storage(&call, conf_path);
			else if (is_begun && is_among(with_settings, name))
				run_with_settings(&call, conf_path);
			else if (is_begun)
				(*c)->run(NULL, &call, NULL);
			result = mk_cmd_end(&call);
		}
	json_decref(o);
	return result != NULL ? result : json_pack("{s:b, s:s, s:s}", "ok", 0, "error",
		"no server runs that could do it", "code", "failed");
}

int mk_app_describe(const char *conf_path)
{
	struct mk_config *c = NULL;
	struct mk_diag d = { 0 };
	char *line = NULL;
	size_t cap = 0;

	/* A user who may not read the configuration still learns what is installed. */
	mk_config_read(conf_path, &d, &c);
	mk_diag_fini(&d);
	mk_app_load_installed(mk_plugin_dirs(c != NULL ? c : &(struct mk_config){ 0 }));
	while (getline(&line, &cap, stdin) > 0) {
		json_t *o = answer(line, conf_path);
		json_dumpf(o, stdout, JSON_COMPACT);
		json_decref(o);
		putchar('\n');
		if (fflush(stdout) != 0)
			break;
	}
	free(line);
	mk_offline_close();
	if (c != NULL)
		mk_config_free(&c);
	return 0;
}

/* ---- for the manual ------------------------------------------------------------------ */

static int plugin_settings(const char *file, struct mk_buf *out, struct mk_diag *d)
{
	char *dir = mk_strdup(file), *slash = strrchr(dir, '/'), *name = slash != NULL ? slash + 1 : dir;
	const char *const in[] = { slash != NULL ? dir : "." };
	const struct mk_conf_list where = { in, 1 };
	const struct mk_transport *t;
	struct mk_module *m;
	size_t n = strlen(name);
	int r;

	if (slash != NULL)
		*slash = '\0';
	if (n > 3 && strcmp(name + n - 3, ".so") == 0)
		name[n - 3] = '\0';
	r = mk_module_open(name, &where, d, &m);
	mk_free(dir);
	if (r < 0)
		return r;
	mk_buf_printf(out, "%s\n", m->plugin->summary);
	if (m->plugin->conf != NULL)
		mk_conf_describe(m->plugin->conf, "", out);
	if ((t = mk_plugin_transport(m->plugin)) != NULL && t->conf != NULL)
		mk_conf_describe(t->conf, "listeners[]", out);
	return 0;
}

int mk_app_print_settings(const char *plugin_file)
{
	struct mk_buf b = { 0 };
	struct mk_diag d = { 0 };
	int r = 0;

	if (plugin_file == NULL)
		mk_config_describe(&b);
	else if ((r = plugin_settings(plugin_file, &b, &d)) < 0)
		fprintf(stderr, "%s", mk_buf_z(&d.text));
	if (b.n != 0)
		fwrite(b.p, 1, b.n, stdout);
	mk_buf_free(&b);
	mk_diag_fini(&d);
	return r < 0;
}
