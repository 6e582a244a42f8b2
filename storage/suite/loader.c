/*
 * suite/loader.c - meerkat-storage-suite: runs the suite on a backend that is loaded from its file
 *
 * The backend's settings come from the command line, and are read by its schema as the server reads them.
 */
#include "suite.h"

#include <ctype.h>
#include <dlfcn.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "conf/config.h"
#include "conf/yaml.h"

#define PROGRAM "meerkat-storage-suite"

static const struct mk_plugin *plugin;
static const char *settings = "";
static struct mk_arena *arena;         /* of all settings; lives until the end  */

static _Noreturn void refuse(const char *what, const char *why)
{
	fprintf(stderr, PROGRAM ": %s: %s\n", what, why);
	exit(2);
}

static const char *replace(const char *text, const char *mark, const char *value)
{
	const char *done = "", *at;

	for (; (at = strstr(text, mark)) != NULL; text = at + strlen(mark))
		done = mk_arena_printf(arena, "%s%.*s%s", done, (int)(at - text), text, value);
	return mk_arena_printf(arena, "%s%s", done, text);
}

/* "/tmp/mk-suite-Ab1/other" becomes "tmp_mk_suite_ab1_other". */
static const char *name_of(const char *dir)
{
	char *name = mk_arena_strdup(arena, dir + 1);

	for (char *p = name; *p != '\0'; p++)
		*p = isalnum((unsigned char)*p) ? (char)tolower((unsigned char)*p) : '_';
	return name;
}

static const void *conf(const char *dir)
{
	const char *text = replace(replace(settings, "@DIR@", dir), "@NAME@", name_of(dir));
	struct mk_diag d = { 0 };
	struct mk_node *node;
	void *values;

	if (mk_yaml_parse("SETTINGS", mk_strz(text), arena, &d, &node) < 0 ||
	    mk_conf_check_plugin(plugin, node, plugin->name, arena, &d, &values) < 0)
		refuse("the settings are refused", mk_buf_z(&d.text));
	mk_diag_fini(&d);
	return values;
}

static void load(const char *file)
{
	/* Without a slash, dlopen would search the library path. */
	void *handle = dlopen(strchr(file, '/') != NULL ? file : mk_arena_printf(arena, "./%s", file), RTLD_NOW);
	mk_plugin_entry_fn *entry;

	if (handle == NULL)
		refuse("the backend can't be loaded", dlerror());
	*(void **)&entry = dlsym(handle, "mk_plugin_entry");
	plugin = entry != NULL ? entry(MK_ABI_MAJOR) : NULL;
	if (plugin == NULL || plugin->magic != MK_PLUGIN_MAGIC)
		refuse(file, "it is no plugin of Meerkat");
	if (plugin->abi_major != MK_ABI_MAJOR || plugin->abi_minor > MK_ABI_MINOR)
		refuse(file, "it was built for another version of the plugin interface");
	if (plugin->backend == NULL)
		refuse(file, "the plugin is no storage backend");
}

static void init(int argc, char **argv)
{
	if (argc < 2 || argc > 3 || argv[1][0] == '-') {
		fputs("usage: " PROGRAM " [--only PATTERNS] [--except PATTERNS] PLUGIN.so [SETTINGS]\n"
			"SETTINGS are YAML. @DIR@ stands for an empty folder, @NAME@ for a unique word.\n", stderr);
		exit(2);
	}
	arena = mk_arena_new();
	load(argv[1]);
	if (argc == 3)
		settings = argv[2];
	/* Wrong settings are reported before the first test makes its folder. */
	conf("/tmp");
}

static const struct mk_plugin *loaded(uint32_t)
{
	return plugin;
}

const struct suite_target suite_target = { .entry = loaded, .conf = conf, .init = init };
