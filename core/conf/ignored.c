/*
 * conf/ignored.c - files in conf.d/ that are not read
 */
#include "conf/ignored.h"

#include <dirent.h>
#include <fnmatch.h>
#include <stdlib.h>
#include "base/ban.h"

static int may_hold_settings(const struct dirent *e)
{
	static const char *const exempt[] = { "*.yml", ".*", "*~", "#*#", "README*", "*.bak", "*.old",
		"*.orig", "*.disabled", "*.example", "*.dpkg-*", "*.ucf-*", "*.rpm*" };

	for (size_t i = 0; i < sizeof exempt / sizeof exempt[0]; i++)
		if (fnmatch(exempt[i], e->d_name, 0) == 0)
			return 0;
	return 1;
}

static bool has_component(const char *path, const char *name)
{
	size_t n = strlen(name);

	for (const char *at = strstr(path, name); at != NULL; at = strstr(at + 1, name))
		if ((at == path || at[-1] == '/') && (at[n] == '\0' || at[n] == '/'))
			return true;
	return false;
}

/* Whether a setting comes from the file or folder, or has it in its path. */
static bool is_used(const struct mk_node *root, const char *name)
{
	const struct mk_node *n = root;

	while (n != NULL) {
		const char *included = n->file != NULL ? strstr(n->file, "conf.d/") : NULL;

		if ((included != NULL && has_component(included, name)) ||
		    (n->text != NULL && has_component(n->text, name)))
			return true;
		if (n->first != NULL) {
			n = n->first;
			continue;
		}
		while (n != NULL && n->next == NULL)
			n = n->parent;
		n = n != NULL ? n->next : NULL;
	}
	return false;
}

void mk_config_each_ignored(const struct mk_config *c, void (*fn)(void *arg, const char *path), void *arg)
{
	const char *slash = strrchr(c->path, '/');
	struct mk_arena *arena = mk_arena_new();
	const char *folder = mk_arena_printf(arena, "%.*sconf.d",
		slash != NULL ? (int)(slash - c->path) + 1 : 0, c->path);
	struct dirent **entries = NULL;
	int n = scandir(folder, &entries, may_hold_settings, alphasort);

	for (int i = 0; i < n; i++) {
		if (!is_used(c->root, entries[i]->d_name))
			fn(arg, mk_arena_printf(arena, "%s/%s", folder, entries[i]->d_name));
		free(entries[i]);
	}
	free(entries);
	mk_arena_free(&arena);
}
