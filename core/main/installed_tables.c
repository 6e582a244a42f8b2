/*
 * main/installed_tables.c - passes the declarations of all installed plugins from a child to the server
 *
 * Each is written as in a backup, followed by its needs. An empty one ends the list.
 */
#include "main/installed_tables.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/wait.h>
#include <unistd.h>

#include <meerkat/io.h>

#include "backup/row.h"
#include "base/log.h"
#include "main/inside.h"
#include "base/ban.h"

#define LIMIT_S 60 /* for a plugin that hangs while it is loaded */

static void put_table(void *out, const struct mk_table *t, const char *)
{
	struct mk_table_info info;
	struct mk_buf declaration = { 0 };

	mk_table_measure(t, &info);
	const bool has_needs = (info.needs & MK_NEED_EXPLICIT) != 0;
	mk_backup_put_table(&declaration, &info);
	mk_put_bytes(out, (struct mk_str){ declaration.p, declaration.n });
	mk_put_u32(out, has_needs ? t->needs : 0);
	mk_put_u32(out, mk_table_duplicates(t));
	mk_put_bytes(out, mk_strz(has_needs ? t->group : NULL));
	mk_put_bytes(out, mk_strz(mk_table_feature(t)));
	mk_buf_free(&declaration);
}

int mk_installed_tables_print(const struct mk_conf_list *folders)
{
	struct mk_buf out = { 0 };

	alarm(LIMIT_S);
	mk_app_load_installed(folders);
	mk_app_tables_each(put_table, &out);
	mk_put_u32(&out, 0);
	const bool ok = fwrite(out.p, 1, out.n, stdout) == out.n && fflush(stdout) == 0;
	mk_buf_free(&out);
	return !ok;
}

/* Returns 0 or an errno. */
static int run_child(struct mk_arena *a, struct mk_buf *out)
{
	const struct mk_conf_list *folders = mk_plugin_dirs(mk_app_config());
	const char **argv = mk_arena_alloc(a, (folders->n + 3) * sizeof *argv);
	int output;

	argv[0] = mk_program_path();
	argv[1] = "--tables";
	for (uint32_t k = 0; k < folders->n; k++)
		argv[k + 2] = folders->v[k];
	const pid_t pid = mk_spawn_reading(argv, &output);

	if (pid < 0)
		return errno;
	const int error = mk_buf_read(out, output) < 0 ? errno : 0;

	close(output);
	waitpid(pid, NULL, 0);
	return error;
}

static bool take_tables(struct mk_str from, struct mk_arena *a, mk_installed_table_fn *fn, void *arg)
{
	struct mk_str declaration, group, feature;
	uint32_t needs, duplicates;

	while (mk_take_bytes(&from, &declaration)) {
		if (declaration.n == 0)
			return true;
		if (!mk_take_u32(&from, &needs) || !mk_take_u32(&from, &duplicates) ||
			!mk_take_bytes(&from, &group) || !mk_take_bytes(&from, &feature))
			break;
		struct mk_table *t = mk_backup_take_table(declaration, a);
		if (t == NULL)
			continue;
		t->needs = needs;
		t->duplicates = duplicates;
		t->group = group.n != 0 ? mk_arena_strndup(a, group.p, group.n) : NULL;
		t->feature = feature.n != 0 ? mk_arena_strndup(a, feature.p, feature.n) : NULL;
		if (mk_table_needs_fault(t) == NULL)
			fn(arg, t);
	}
	return false;
}

bool mk_installed_tables_read(struct mk_arena *a, mk_installed_table_fn *fn, void *arg)
{
	struct mk_buf out = { 0 };
	const int error = run_child(a, &out);
	const bool ok = take_tables((struct mk_str){ out.p, out.n }, a, fn, arg);

	if (!ok)
		mk_log(NULL, MK_ERROR, "the installed plugins can't be examined", "program=%s reason=%s",
			mk_program_path(), error != 0 ? strerror(error) : "its answer is incomplete");
	mk_buf_free(&out);
	return ok;
}
