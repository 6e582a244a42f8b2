/*
 * ctl/client/setup_files.c - meerkatctl setup: reads the configuration's outline, and writes files
 */
#include "ctl/client/setup.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include "base/file.h"

#define FILE_MAX (1 << 20)

int outline_read(struct setup *s)
{
	char *text = read_meerkatd("--outline", setup_arg(s, "domain"), s->config), *rest = text, *value;

	if (text == NULL)
		return EXIT_FAILED;
	json_decref(s->outline);
	s->outline = json_object();
	while ((value = strsep(&rest, "\n")) != NULL) {
		const char *key = strsep(&value, " ");

		if (value == NULL)
			continue;
		if (json_object_get(s->outline, key) == NULL)
			json_object_set_new(s->outline, key, json_array());
		json_array_append_new(json_object_get(s->outline, key), json_string_nocheck(value));
	}
	free(text);
	return 0;
}

int outline_limit_plugins(struct setup *s, const char *config)
{
	struct setup base = { .config = config, .args = s->args };
	json_t *plugins = json_object_get(s->outline, "plugin");
	int r = outline_read(&base);

	for (size_t i = json_array_size(plugins); r == 0 && i-- > 0;)
		if (!outline_has(&base, "plugin", outline_at(s, "plugin", i)) &&
		    !outline_has(&base, "elsewhere", outline_at(s, "plugin", i)))
			json_array_remove(plugins, i);
	json_decref(base.outline);
	return r;
}

const char *outline_at(const struct setup *s, const char *key, size_t i)
{
	return json_string_value(json_array_get(json_object_get(s->outline, key), i));
}

bool outline_has(const struct setup *s, const char *key, const char *value)
{
	const char *each;

	for (size_t i = 0; (each = outline_at(s, key, i)) != NULL; i++)
		if (strcmp(each, value) == 0)
			return true;
	return false;
}

bool outline_has_listener(const struct setup *s, const char *kind, int port)
{
	const char *each;
	char *end;

	for (size_t i = 0; (each = outline_at(s, "listener", i)) != NULL; i++)
		if ((strtol(each, &end, 10) == port || port == 0) &&
		    (kind == NULL || strcmp(end + 1, kind) == 0))
			return true;
	return false;
}

FILE *setup_buffer(char **text, size_t *n)
{
	FILE *f = open_memstream(text, n);

	if (f == NULL) {
		perror("meerkatctl");
		exit(EXIT_FAILED);
	}
	return f;
}

char *setup_read(const char *path)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	char *text = fd >= 0 ? mk_file_text(fd, FILE_MAX, &(size_t){ 0 }) : NULL;

	/* Callers would take the file for a missing one, and replace it. */
	if (text == NULL && errno == EILSEQ) {
		fprintf(stderr, "meerkatctl: %s: %s\n", path, mk_file_error(errno));
		exit(EXIT_FAILED);
	}
	if (fd >= 0)
		close(fd);
	return text;
}

int setup_write(const char *path, const char *text)
{
	char copy[PATH_MAX];
	mode_t mask = umask(022);
	int r = 0;

	snprintf(copy, sizeof copy, "%s", path);
	if (mk_folder_make(dirname(copy), 0755) < 0 || mk_file_replace(path, text, strlen(text)) < 0 ||
	    chmod(path, 0644) < 0) {
		fprintf(stderr, "meerkatctl: %s can't be written: %s%s\n", path, strerror(errno),
			errno == EACCES ? "; run this as root" : "");
		r = EXIT_FAILED;
	}
	umask(mask);
	return r;
}

const char *setup_path(const struct setup *s, enum setup_file file, char path[PATH_MAX])
{
	static const char *const names[] = {
		[SETUP_KIND] = "setup", [SETUP_ACME] = "acme", [SETUP_TURN] = "turn",
		[SETUP_LOGINS] = "logins", [SETUP_ARCHIVE] = "archive"
	};
	const char *folder = outline_at(s, "folder", 0);

	/* A part's name sorts after that of the kind, which it overrides. */
	if (file >= SETUP_FIRST_PART)
		snprintf(path, PATH_MAX, "%s/conf.d/00-setup_%s.yml", folder, access_name(file));
	else
		snprintf(path, PATH_MAX, "%s/conf.d/00-%s.yml", folder, names[file]);
	return path;
}

bool setup_exists(const struct setup *s, enum setup_file file)
{
	char path[PATH_MAX];

	return access(setup_path(s, file, path), F_OK) == 0;
}

char *setup_recorded(const struct setup *s, enum setup_file file, const char *option)
{
	char path[PATH_MAX], start[64], *text = setup_read(setup_path(s, file, path));
	int n = snprintf(start, sizeof start, "# --%s ", option);
	const char *line = text != NULL ? strstr(text, start) : NULL;
	char *value = line != NULL ? strndup(line + n, strcspn(line + n, "\n")) : NULL;

	free(text);
	return value;
}

bool setup_undo(struct setup *s)
{
	char path[PATH_MAX];
	bool any = false;

	fflush(stdout);
	if (*s->new_secret != '\0')
		unlink(s->new_secret);
	for (enum setup_file file = 0; file < SETUP_FILES; file++)
		if (s->is_new[file] && unlink(setup_path(s, file, path)) == 0) {
			fprintf(stderr, "meerkatctl: %s is removed again\n", path);
			s->is_new[file] = false;
			any = true;
		}
	return any;
}
