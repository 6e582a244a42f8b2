/*
 * ctl/commands/backup.c - all that the server keeps, into a file and back
 */
#include "ctl/commands/commands.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>
#include <meerkat/array.h>
#include <meerkat/export.h>
#include <meerkat/svc/node-data.h>

#include "base/cluster_ops.h"
#include "base/file.h"
#include "base/metric.h"
#include "base/version.h"
#include "ctl/ctl.h"
#include "domain/domain.h"
#include "restore/plan.h"
#include "backup/backup.h"
#include "backup/paths.h"
#include "base/ban.h"

/* ---- files that belong to a backup ------------------------------------------------------ */

static bool add_certificate(struct mk_domain *d, void *arg)
{
	mk_paths_add(arg, d->certificate);
	mk_paths_add(arg, d->key);
	return true;
}

/* Of the domains that were added at run time. */
static void add_certificates(void *arg) { mk_domain_each(add_certificate, arg); }

static void tell_paths(struct mk_cmd *c, const struct mk_paths *l, bool are_copied)
{
	const char *title = "Keep these files and folders with the backup, which does not contain them:\n";

	for (size_t k = 0; k < l->n; k++)
		if (!are_copied || mk_backup_use_of(l->v[k]) == MK_BACKUP_NAME_ONLY) {
			mk_cmd_text(c, "%s  %s\n", title, l->v[k]);
			title = "";
		}
}

/* ---- backup -------------------------------------------------------------------------------- */

struct backup_job {
	struct mk_cmd *cmd;
	struct mk_store *st;
	const struct mk_backup_files *more;
	struct mk_buf *missing;
	const struct mk_host_type **types;     /* those that have a domain      */
	size_t n;
};

static bool go_on(void *job, uint64_t)
{
	return mk_cmd_goes_on(((struct backup_job *)job)->cmd);
}

static bool ask_plugin(struct mk_inst *giver, const void *fns, void *arg)
{
	const struct mk_node_data_svc *svc = fns;
	struct backup_job *job = arg;
	const char *text = NULL;

	if (job->more != NULL && svc->save != NULL)
		text = svc->save(giver, job->st, job->more);
	else if (job->more == NULL && svc->missing != NULL)
		text = svc->missing(giver, job->st);
	if (text != NULL)
		mk_buf_printf(job->missing, "%s\n", text);
	return true;
}

static bool note_type(struct mk_domain *domain, void *arg)
{
	struct backup_job *job = arg;

	for (size_t k = 0; k < job->n; k++)
		if (job->types[k] == domain->type)
			return true;
	MK_PUSH(job->types, job->n) = domain->type;
	return true;
}

static void ask_plugins(void *arg, const struct mk_backup_files *more, struct mk_buf *lines)
{
	struct backup_job *job = arg;

	*job = (struct backup_job){ .cmd = job->cmd, .st = job->st, .more = more, .missing = lines };
	mk_domain_each(note_type, job);
	for (size_t k = 0; k < job->n; k++)
		mk_service_each_of_type(job->types[k], MK_NODE_DATA, 1, ask_plugin, job);
	mk_free(job->types);
}

static json_t *names_of(const char *lines)
{
	json_t *a = json_array();

	for (const char *end; (end = strchr(lines, '\n')) != NULL; lines = end + 1)
		json_array_append_new(a, json_stringn(lines, (size_t)(end - lines)));
	return a;
}

static void tell(json_t *o, const struct mk_backup_sum *s)
{
	char when[40];
	time_t t = (time_t)(s->created_ms / 1000);
	struct tm tm;

	strftime(when, sizeof when, "%Y-%m-%dT%H:%M:%SZ", gmtime_r(&t, &tm));
	json_object_set_new(o, "created", json_string(when));
	json_object_set_new(o, "server", json_string(s->version));
	json_object_set_new(o, "tables", json_integer((json_int_t)s->tables));
	json_object_set_new(o, "rows", json_integer((json_int_t)s->rows));
	json_object_set_new(o, "stanzas", json_integer((json_int_t)s->stanzas));
	if (s->has_files)
		json_object_set_new(o, "files", json_integer((json_int_t)s->files));
	json_object_set_new(o, "bytes", json_integer((json_int_t)s->bytes));
	json_object_set_new(o, "one_moment", json_boolean(s->is_one_moment));
	json_object_set_new(o, "left_out", names_of(s->left_out));
	json_object_set_new(o, "lost", names_of(s->lost));
}

static void warn_of_loss(struct mk_buf *warning, const struct mk_backup_sum *s)
{
	for (const char *line = s->lost, *end; (end = strchr(line, '\n')) != NULL; line = end + 1)
		mk_buf_printf(warning, "%s%s%.*s", warning->n != 0 ? "; " : "",
			line == s->lost ? "the backup can be restored, but lacks " : "",
			(int)(end - line), line);
}

static void tell_cmd(struct mk_cmd *c, const struct mk_backup_sum *s)
{
	json_t *o = json_object(), *v;
	const char *key;

	tell(o, s);
	json_object_foreach(o, key, v)
		mk_cmd_json(c, key, json_incref(v));
	json_decref(o);
	if (!s->is_one_moment)
		mk_cmd_text(c, "The backup may contain parts of later changes, because a storage backend "
			"can't show its tables as of one moment:\n%s", s->no_snapshot);
	if (*s->left_out != '\0')
		mk_cmd_text(c, "These tables are not in the backup, because their plugins were "
			"not available:\n%s", s->left_out);
}

static int fail_if_incomplete(struct mk_cmd *c, const struct mk_backup_sum *s)
{
	struct mk_buf why = { 0 };

	warn_of_loss(&why, s);
	int r = why.n != 0 ? mk_cmd_incomplete(c, mk_buf_z(&why)) : 0;

	mk_buf_free(&why);
	return r;
}

/* For the health checks and alerts, which count only complete backups. */
static void record_backup(const char *data_dir, int64_t created_ms)
{
	static _Atomic uint32_t metric;
	struct mk_buf path = { 0 };

	if (metric == 0)
		metric = mk_metric_id("meerkat_backup_last_success_seconds",
			"When the last backup was made (seconds since 1970).", MK_GAUGE, NULL);
	mk_metric_set(metric, created_ms / 1000);
	mk_buf_printf(&path, "%s/" MK_BACKUP_STAMP, data_dir);
	if (mk_file_replace(mk_buf_z(&path), "", 0) < 0)
		mk_log(NULL, MK_WARN, "the time of the backup can't be recorded", "file=%s error=%s", path.p,
			strerror(errno));
	mk_buf_free(&path);
}

int mk_cmd_backup(struct mk_cmd *c, struct mk_store *st, int fd)
{
	static pthread_mutex_t one = PTHREAD_MUTEX_INITIALIZER;
	const struct mk_config *config = mk_server->config();
	struct mk_paths belong = { 0 };
	struct backup_job job = { .cmd = c, .st = st };
	struct mk_backup_conf b = { .data_dir = config->data_dir, .version = mk_version,
		.config = mk_cmd_flag(c, "all") ? config->path : NULL, .go_on = go_on, .arg = &job,
		.ask_plugins = ask_plugins };
	struct mk_backup_sum sum;
	struct mk_diag d = { 0 };

	if (pthread_mutex_trylock(&one) != 0)
		return mk_cmd_fail(c, -MK_ECONFLICT, "another backup is being made");
	mk_paths_add_config(&belong, config);
	mk_server->call(add_certificates, &belong);
	mk_paths_finish(&belong);
	b.belong = belong.v;
	int r = mk_backup_write(fd, &b, &sum, &d);
	if (r < 0) {
		mk_cmd_fail(c, r, "%s", mk_diag_text(&d));
		mk_log(NULL, MK_ERROR, "a backup failed", "reason=%s", mk_diag_text(&d));
	} else {
		snprintf(sum.version, sizeof sum.version, "%s", mk_version);
		tell_paths(c, &belong, sum.has_files);
		tell_cmd(c, &sum);
		if ((r = fail_if_incomplete(c, &sum)) == 0)
			record_backup(config->data_dir, sum.created_ms);
		mk_log(NULL, MK_NOTICE, "a backup was made", "rows=%llu stanzas=%llu bytes=%llu seconds=%lld",
			(unsigned long long)sum.rows, (unsigned long long)sum.stanzas,
			(unsigned long long)sum.bytes, (long long)(mk_wall_ms() - sum.created_ms) / 1000);
	}
	pthread_mutex_unlock(&one);
	mk_paths_free(&belong);
	mk_diag_fini(&d);
	return r;
}

static const struct mk_arg args_backup[] = {
	{ "file", MK_ARG_FILE_NEW, false, "the file to write; - for standard output" },
	{ "all", MK_ARG_FLAG, true,
		"include the configuration, certificates, secrets, uploads and the rest of the data folder" },
	{ 0 }
};
COMMAND(backup, "backup", NULL, "Writes all that is stored into one file, while the server runs.",
	args_backup,
	.result = "created, server, tables:int, rows:int, stanzas:int, files:int, bytes:int, "
		"one_moment:bool, left_out:list, lost:list")
{
	int fd = mk_cmd_file(c);

	UNUSED;
	return fd < 0 ? fd : mk_cmd_backup(c, st, fd);
}

static const struct mk_arg args_file[] = {
	{ "file", MK_ARG_FILE, false, "a backup" }, { 0 }
};
COMMAND(backup_check, "backup check", NULL, "Reads a backup and tells what it contains. It changes "
	"nothing.",
	args_file,
	.result = "created, server, tables:int, rows:int, stanzas:int, files:int, bytes:int, "
		"one_moment:bool, left_out:list, lost:list")
{
	struct mk_backup_sum sum;
	struct mk_diag d = { 0 };
	int fd = mk_cmd_file(c);

	UNUSED;
	if (fd < 0)
		return fd;
	int r = mk_backup_check(fd, &sum, &d);
	if (r < 0) {
		mk_cmd_fail(c, r, "%s", mk_diag_text(&d));
	} else {
		if (*sum.belong != '\0')
			mk_cmd_text(c, "These files and folders %s:\n%s",
				sum.has_files ? "were copied into it" : "belonged to it", sum.belong);
		if (sum.belong_more != 0)
			mk_cmd_text(c, "and %llu more\n", (unsigned long long)sum.belong_more);
		tell_cmd(c, &sum);
		r = fail_if_incomplete(c, &sum);
	}
	mk_diag_fini(&d);
	return r;
}

/* ---- restore --------------------------------------------------------------------------------- */

static void add_warning(json_t *answer, const struct mk_backup_sum *s, const char *lines)
{
	struct mk_buf all = { 0 }, missing = { 0 }, path = { 0 };

	for (const char *line = s->belong, *end; (end = strchr(line, '\n')) != NULL; line = end + 1) {
		mk_buf_clear(&path);
		mk_buf_add(&path, line, (size_t)(end - line));
		if (access(mk_buf_z(&path), F_OK) < 0 && errno == ENOENT)
			mk_buf_printf(&missing, "%s %s", missing.n != 0 ? "," :
				"these belonged to the backup's server, and are not in the same place here:",
				mk_buf_z(&path));
	}
	mk_buf_addz(&all, lines);
	if (*s->left_out != '\0')
		mk_buf_printf(&all, "the backup lacks these tables of plugins that were off:\n%s",
			s->left_out);
	warn_of_loss(&missing, s);
	if (missing.n != 0)
		mk_buf_printf(&all, "%s\n", mk_buf_z(&missing));
	if (s->is_of_region)
		mk_buf_addz(&all, "this is the backup of a region. To put it into service, run 'meerkatctl "
			"region listen' and 'meerkatctl region replace' before clients connect\n");
	if (all.n != 0)
		json_object_set_new(answer, "warning", json_stringn(all.p, all.n - 1));
	mk_buf_free(&all);
	mk_buf_free(&missing);
	mk_buf_free(&path);
}

char *mk_ctl_restored(const struct mk_backup_sum *s, const char *lines)
{
	json_t *o, *row = json_object();

	if (s != NULL) {
		tell(row, s);
		o = json_pack("{s:b, s:[O], s:b}", "ok", 1, "rows", row, "record", 1);
		add_warning(o, s, lines);
	} else {
		size_t n = strlen(lines);

		n -= n != 0 && lines[n - 1] == '\n';
		o = json_pack("{s:b, s:s%, s:s}", "ok", 0, "error", lines, n, "code", "failed");
	}
	char *text = json_dumps(o, JSON_COMPACT), *line = mk_strdup(text != NULL ? text : "{}");
	free(text);
	json_decref(row);
	json_decref(o);
	return line;
}

static int may_restore(struct mk_cmd *c, struct mk_store *st, int fd, struct mk_backup_sum *sum)
{
	struct mk_diag d = { 0 };
	int r = mk_backup_check(fd, sum, &d);

	if (r < 0)
		mk_cmd_fail(c, r, "%s", mk_diag_text(&d));
	else if ((r = mk_cluster_linked->node_check_alone(mk_server->config(), &d)) < 0)
		mk_cmd_fail(c, r, "%sa restore replaces the data of all nodes, so stop all others first",
			mk_buf_z(&d.text));
	else if ((!mk_cmd_flag(c, "force") && (r = mk_backup_check_empty(st, &d)) < 0) ||
	         (r = mk_backup_check_space(mk_server->config()->data_dir, 0, &d)) < 0)
		mk_cmd_fail(c, r == -MK_EEXIST ? -MK_ECONFLICT : r, "%s", mk_diag_text(&d));
	mk_diag_fini(&d);
	return r;
}

/* Whether the server would start again. A restore of files brings its own settings. */
static int check_settings(struct mk_cmd *, struct mk_diag *d)
{
	struct mk_buf draft = { 0 };

	mk_buf_printf(&draft, "%s." MK_BACKUP_PLAN MK_PLAN_DRAFT, mk_server->config()->path);
	bool is_restoring = access(mk_buf_z(&draft), F_OK) == 0;
	mk_buf_free(&draft);
	return is_restoring ? 0 : mk_server->reload(MK_RELOAD_DRY_RUN | MK_RELOAD_FORCED, d, NULL, NULL);
}

/* Takes file, which is -1 for a restart alone. */
static int begin_anew(struct mk_cmd *c, int file)
{
	struct mk_diag d = { 0 };
	int answer_to = mk_cmd_take_over(c), r = mk_server->restore(file, answer_to, &d);

	if (r < 0) {
		c->is_taken = false;
		if (answer_to >= 0)
			close(answer_to);
		if (file >= 0)
			close(file);
		mk_cmd_fail(c, r, "nothing was changed: %s", mk_diag_text(&d));
	}
	mk_diag_fini(&d);
	return r;
}

static const struct mk_arg args_restore[] = {
	{ "file", MK_ARG_FILE, false, "a backup; it may come from any storage backend" },
	{ "force", MK_ARG_FLAG, true, "replace everything that this server stores" },
	{ "rows-only", MK_ARG_FLAG, true, "keep the present files and settings; add only missing uploads" },
	{ "dry-run", MK_ARG_FLAG, true, "only tell whether this server would accept it" }, { 0 }
};
COMMAND(restore, "restore", NULL, "Fills an empty server from a backup. A running one restarts for that.",
	args_restore,
	.result = "created, server, tables:int, rows:int, stanzas:int, files:int, bytes:int, "
		"one_moment:bool, left_out:list, lost:list, config")
{
	struct mk_backup_sum sum;
	int fd = mk_cmd_file(c), r;

	UNUSED;
	if (fd < 0)
		return fd;
	if ((r = may_restore(c, st, fd, &sum)) < 0)
		return r;
	if (mk_cmd_flag(c, "dry-run")) {
		char *config = mk_path_absolute(mk_server->config()->path);
		tell_cmd(c, &sum);
		warn_of_loss(&c->warning, &sum);
		mk_cmd_json(c, "config", json_string(config));
		mk_free(config);
		return 0;
	}
	if (sum.has_files && !mk_cmd_flag(c, "rows-only"))
		return mk_cmd_fail(c, -MK_EINVAL, "this backup contains files, which only meerkatctl "
			"restores; --rows-only takes only the uploads");
	if ((r = mk_cmd_on_main(c, check_settings)) < 0)
		return r;
	fd = fcntl(fd, F_DUPFD_CLOEXEC, 3);
	return fd >= 0 ? begin_anew(c, fd) : mk_cmd_fail(c, -MK_ELIMIT, "no file descriptor is left");
}

COMMAND(restart, "restart", "POST /restart",
	"Stops the server and starts it again. All clients are disconnected.", NULL)
{
	int r = mk_cmd_on_main(c, check_settings);

	UNUSED;
	return r < 0 ? r : begin_anew(c, -1);
}

const struct mk_command *const mk_commands_backup[] = {
	&command_backup, &command_backup_check, &command_restore, &command_restart, NULL
};
