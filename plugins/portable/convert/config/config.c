/*
 * config/config.c - a meerkat.yml from an ejabberd.yml, a mongooseim.toml or a prosody.cfg.lua
 */
#include <errno.h>
#include <stdlib.h>

#include "base/file.h"
#include "result.h"
#include "../convert.h"
#include "base/ban.h"

static const char *folder_of(const char *path)
{
	const char *slash = strrchr(path, '/');
	char *real = realpath(slash != NULL ? format("%.*s/", (int)(slash - path), path) : ".", NULL);
	const char *folder = format("%s", real != NULL ? real : ".");

	free(real);
	return folder;
}

/* By the name, which may go on ("mongooseim.toml.old"), or else by a line that only one server has. */
static struct node *read_source(const char *path, const char *source)
{
	const char *slash = strrchr(path, '/'), *name = slash != NULL ? slash + 1 : path;
	const char *lines = format("\n%s", source);
	bool is_yaml = strstr(name, ".yml") != NULL || strstr(name, ".yaml") != NULL;
	struct node *root;

	if (strstr(name, ".toml") != NULL || (!is_yaml && strstr(lines, "\n[general]") != NULL)) {
		root = toml_read(path, source);
		read_mongooseim(root);
	} else if (strstr(name, ".lua") != NULL || (!is_yaml && strstr(lines, "\nVirtualHost") != NULL)) {
		root = prosody_cfg_read(path, source, files_included);
		read_prosody(root);
	} else {
		root = yaml_read(path, source);
		read_ejabberd(root, path);
	}
	return root;
}

void convert_config(const char *path)
{
	const char *source;
	struct node *root;

	tree_begin();
	report_begin();
	source = file_text(path);
	if (source == NULL)
		refuse(path, 0, mk_file_error(errno));
	result_begin(folder_of(path));
	root = read_source(path, source);
	if (result.hosts == NULL)
		note(SUPPLY, "a domain: the file names none that can be read");
	listeners_finish();
	EACH_HOST(h)
		logins_finish(h);
	report_rest(root);
	result_write(path);
	tree_end();
}
