/*
 * main/last_run.c - see last_run.h
 *
 * The file has a line for each file with settings. If such a file, other than the main one, sets a host
 * type's retention, a further line is "retention TYPE MS FILE". That line is needed only until the database
 * has this node's values (retention/delay.h). A line "service HOST" names a service that a plugin has
 * offered. first_domain.c has lines of its own.
 */
#include "main/last_run.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/file.h"
#include "base/log.h"
#include "conf/value.h"
#include "conf/yaml.h"
#include "domain/claim.h"
#include "main/first_domain.h"
#include "main/retention_clock.h"
#include "retention/delay.h"
#include "store/copy.h"
#include "store/inner.h"
#include "store/journal.h"
#include "base/ban.h"

#define FILE_MAX (16 << 20)
#define SERVICE  "service "

static const char *path_of(const struct mk_config *c, struct mk_arena *a)
{
	return mk_arena_printf(a, "%s/" MK_LAST_RUN_FILE, c->data_dir);
}

/* NULL if there is none. */
const char *mk_last_run_text(const struct mk_config *c, struct mk_arena *a)
{
	int fd = open(path_of(c, a), O_RDONLY | O_CLOEXEC);
	size_t n = 0;

	if (fd < 0)
		return NULL;
	char *text = mk_file_bytes(fd, FILE_MAX, &n);
	const char *record = text != NULL && *text == '\n' ? mk_arena_strdup(a, text) : NULL;

	free(text);
	close(fd);
	return record;
}

static bool has_line(const char *record, const char *line, struct mk_arena *a)
{
	return strstr(record, mk_arena_printf(a, "\n%s\n", line)) != NULL;
}

static const struct mk_node *next_in_tree(const struct mk_node *n)
{
	if (n->first != NULL)
		return n->first;
	while (n != NULL && n->next == NULL)
		n = n->parent;
	return n != NULL ? n->next : NULL;
}

/* The archive's setting, or NULL. For ever is INT64_MAX. */
static const struct mk_node *retention_of(const struct mk_config_type *t, int64_t *ms)
{
	const struct mk_node *n = NULL;

	for (size_t i = 0; n == NULL && i < t->plugin_count; i++)
		n = mk_node_get(t->plugins[i].node, "retention");
	if (n == NULL || n->text == NULL || n->file == NULL ||
	    mk_conf_number(MK_CONF_DURATION, mk_strz(n->text), ms) < 0)
		return NULL;
	if (*ms == 0)
		*ms = INT64_MAX;
	return n;
}

static bool has_file(const struct mk_config *c, const char *path)
{
	for (const struct mk_conf_file *f = c->files; f != NULL; f = f->next)
		if (mk_streq(f->path, path))
			return true;
	return false;
}

/* The file that gave the host type a longer retention in the last run, or NULL. */
static const char *file_with_longer(const struct mk_config_type *t, const char *record, struct mk_arena *a)
{
	const char *prefix = mk_arena_printf(a, "\nretention %s ", t->name), *line = strstr(record, prefix);
	int64_t ms = 0;
	char *rest;

	if (line == NULL || retention_of(t, &ms) == NULL || strtoll(line + strlen(prefix), &rest, 10) <= ms ||
	    *rest != ' ')
		return NULL;
	return mk_arena_strndup(a, rest + 1, strcspn(rest + 1, "\n"));
}

/* Without the file that has overridden it, the shipped retention would apply. */
static int check_retention(const struct mk_config *c, const struct mk_config_type *t, const char *record,
	struct mk_arena *a, struct mk_diag *d)
{
	const char *file = file_with_longer(t, record, a);
	int64_t ms = 0;
	const struct mk_node *n = retention_of(t, &ms);

	if (file == NULL || n == NULL || !mk_streq(n->file, c->path) || has_file(c, file))
		return 0;
	mk_diag_add(d, "%s: the file is missing, and had a longer retention for host type %s, so messages "
		"older than %s would be deleted. Restore it. If you want that deletion, remove %s",
		file, t->name, n->text, path_of(c, a));
	return -MK_EINVAL;
}

int mk_last_run_check_settings(const struct mk_config *c, struct mk_diag *d)
{
	struct mk_arena *a = mk_arena_new();
	const char *record = mk_last_run_text(c, a);
	int r = 0;

	for (const struct mk_conf_file *f = c->files; record != NULL && f != NULL; f = f->next)
		if (f->bytes == 0 && has_line(record, f->path, a)) {
			mk_diag_add(d, "%s: the file is empty, and was not before. Restore its settings, or "
				"remove it if you do not want them", f->path);
			r = -MK_EINVAL;
		}
	for (size_t i = 0; record != NULL && !mk_delays_are_stored() && i < c->type_count; i++)
		if (check_retention(c, &c->types[i], record, a, d) < 0)
			r = -MK_EINVAL;
	mk_arena_free(&a);
	return r;
}

static bool is_empty(const struct mk_table_info *t)
{
	return t != NULL && (t->backend->caps & MK_CAP_DURABLE) && mk_copy_has_rows(t, t->backend, NULL) == 0;
}

int mk_last_run_check_storage(const struct mk_config *c, struct mk_diag *d)
{
	struct mk_arena *a = mk_arena_new();
	const bool has_run = mk_last_run_text(c, a) != NULL;
	struct mk_journal_stats journal;

	mk_arena_free(&a);
	mk_journal_stats(&journal);
	/* Each run stores the retention clock. The backup of an older version has only the accounts. */
	if (!has_run || journal.live == 0 || !is_empty(mk_table_named(mk_retention_table.name)) ||
	    !is_empty(mk_table_named("account")))
		return 0;
	mk_diag_add(d, "the database is empty, so the undelivered messages of the last run would be lost. "
		"Go back to the former database, which 'storage copy' can move, or restore a backup. To "
		"begin without any data, remove %s/journal", c->data_dir);
	return -MK_ECONFLICT;
}

void mk_last_run_load_services(const struct mk_config *c)
{
	struct mk_arena *a = mk_arena_new();
	const char *at = mk_last_run_text(c, a);

	while (at != NULL && (at = strstr(at, "\n" SERVICE)) != NULL) {
		at += strlen("\n" SERVICE);
		mk_known_services_add((struct mk_str){ at, strcspn(at, "\n") });
	}
	mk_arena_free(&a);
}

static void add_service(void *text, const char *host) { mk_buf_printf(text, SERVICE "%s\n", host); }

void mk_last_run_record(const struct mk_config *c)
{
	struct mk_arena *a = mk_arena_new();
	struct mk_buf text = { 0 };
	const char *file = NULL;

	mk_buf_addz(&text, "\n");
	for (const struct mk_node *n = c->root; n != NULL; n = next_in_tree(n)) {
		if (n->file != NULL && !mk_streq(n->file, file))
			mk_buf_printf(&text, "%s\n", n->file);
		file = n->file;
	}
	for (size_t i = 0; !mk_delays_are_stored() && i < c->type_count; i++) {
		int64_t ms = 0;
		const struct mk_node *n = retention_of(&c->types[i], &ms);

		if (n != NULL && !mk_streq(n->file, c->path))
			mk_buf_printf(&text, "retention %s %lld %s\n", c->types[i].name, (long long)ms,
				n->file);
	}
	mk_known_services_each(add_service, &text);
	mk_first_domains_write(&text);
	const char *path = path_of(c, a);

	if (!mk_streq(mk_buf_z(&text), mk_last_run_text(c, a)) &&
	    mk_file_replace(path, text.p, text.n) < 0) {
		mk_log(NULL, MK_WARN, "the next start can't compare its settings with the present ones",
			"file=%s error=%s", path, strerror(errno));
		unlink(path);
	}
	mk_buf_free(&text);
	mk_arena_free(&a);
}
