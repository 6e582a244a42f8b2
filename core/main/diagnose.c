/*
 * main/diagnose.c - see diagnose.h
 *
 * Ports, the disk and the configuration are examined anew. Storage is not opened, since that would create or
 * migrate it; its faults, and all others, are known from the last start.
 */
#include "main/diagnose.h"

#include <errno.h>
#include <fcntl.h>
#include <jansson.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>
#include "base/log.h"
#include "base/redact.h"
#include "check/checks.h"
#include "main/app.h"
#include "base/ban.h"

#define START_ERROR "%s/start-error"
#define ERROR_MAX   2048
#define START       "run 'systemctl start meerkat'"

void mk_start_error_save(const char *data_dir, const char *why)
{
	struct mk_buf path = { 0 }, text = { 0 };
	struct stat st;
	int fd;

	/* A file of another user would stop the next start. */
	if (*why == '\0' || stat(data_dir, &st) < 0 || st.st_uid != geteuid())
		return;
	mk_buf_printf(&path, START_ERROR, data_dir);
	mk_buf_addz(&text, why);
	mk_redact_urls(&text, MK_KEEP_PATHS);
	fd = open(mk_buf_z(&path), O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0600);
	if (fd >= 0) {
		(void)!write(fd, text.p, text.n);      /* a full disk is found without it */
		close(fd);
	}
	mk_buf_free(&text);
	mk_buf_free(&path);
}

void mk_start_error_clear(const char *data_dir)
{
	struct mk_buf path = { 0 };

	mk_buf_printf(&path, START_ERROR, data_dir);
	unlink(mk_buf_z(&path));
	mk_buf_free(&path);
}

static const char *one_line(struct mk_check *c, const char *text)
{
	char *rest = mk_arena_strdup(c->arena, text);
	const char *all = "", *line;

	while ((line = strsep(&rest, "\n")) != NULL)
		if (*line != '\0')
			all = mk_arena_printf(c->arena, "%s%s%s", all, *all != '\0' ? "; " : "", line);
	return all;
}

static void report_last_start(struct mk_check *c)
{
	int fd = open(mk_arena_printf(c->arena, START_ERROR, c->config->data_dir),
		O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
	char why[ERROR_MAX + 1] = "", when[32];
	struct stat st;

	if (fd < 0)
		return;
	/* The ports have just been tried, so their error is repaired. */
	if (fstat(fd, &st) == 0 && read(fd, why, ERROR_MAX) > 0 &&
	    !(strstr(why, ", port ") != NULL && strstr(why, strerror(EADDRINUSE)) != NULL)) {
		mk_time_format(when, st.st_mtime * INT64_C(1000));
		mk_check_report(c, MK_CHECK_ERROR, "server", "meerkatd", "repair that, and " START,
			"is not running; it could not start on %.10s at %.5s UTC: %s", when, when + 11,
			one_line(c, why));
	}
	close(fd);
}

static bool has_error(const struct mk_check *c)
{
	for (const struct mk_finding *f = c->first; f != NULL; f = f->next)
		if (f->status == MK_CHECK_ERROR)
			return true;
	return false;
}

static void check_data_folder(struct mk_check *c)
{
	struct stat st;

	if (stat(c->config->data_dir, &st) == 0 && st.st_uid == geteuid())
		mk_check_data_folder(c, c->config->data_dir);
	if (!has_error(c))
		report_last_start(c);
	if (!has_error(c) && access(c->config->control_socket, F_OK) == 0)
		mk_check_report(c, MK_CHECK_ERROR, "server", "meerkatd",
			START "; 'journalctl -u meerkat' shows a crash or a lack of memory",
			"is not running; it was killed, or has crashed");
}

static int print_errors(struct mk_check *c)
{
	json_t *rows = json_array();
	int r;

	for (const struct mk_finding *f = c->first; f != NULL; f = f->next)
		if (f->status == MK_CHECK_ERROR)
			json_array_append_new(rows, json_pack("{s:s, s:s, s:s, s:s, s:s}", "check", f->check,
				"subject", f->subject, "status", "error",
				"finding", mk_finding_text(c->arena, f), "advice", f->advice));
	r = json_dumpf(rows, stdout, JSON_COMPACT);
	json_decref(rows);
	return r < 0 || puts("") < 0;
}

int mk_diagnose_print(const char *conf_path)
{
	struct mk_check *c = mk_check_new();
	struct mk_config *config = NULL;
	struct mk_diag d = { 0 };
	int r;

	mk_log_set_level(MK_ERROR);
	r = mk_config_read(conf_path, &d, &config);
	c->config = config;
	/* Before mk_app_check gives up root, which sees whose a port is. */
	for (size_t i = 0; r == 0 && i < config->listener_count; i++)
		mk_check_port_fails(c, &config->listeners[i]);
	if (r < 0 || mk_app_check(conf_path, &d) < 0)
		mk_check_report(c, MK_CHECK_ERROR, "config", conf_path, "correct that, and " START,
			"stops the start: %s", one_line(c, mk_diag_text(&d)));
	else
		check_data_folder(c);
	r = print_errors(c);
	mk_diag_fini(&d);
	mk_check_free(&c);
	if (config != NULL)
		mk_config_free(&config);
	return r;
}
