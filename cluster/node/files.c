/*
 * node/files.c - the folder with this node's files
 */
#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>
#include "base/file.h"
#include "cluster/node/inner.h"
#include "base/ban.h"

#define FILE_MAX 262144

char *mk_node_path(const char *data_dir, const char *name)
{
	struct mk_buf b = { 0 };

	mk_buf_printf(&b, "%s/cluster/%s", data_dir, name);
	return mk_buf_z(&b);
}

int mk_node_make_folder(const char *data_dir)
{
	struct mk_buf path = { 0 };
	int r;

	mk_buf_printf(&path, "%s/cluster", data_dir);
	r = mk_folder_make(mk_buf_z(&path), 0700);
	mk_buf_free(&path);
	return r;
}

static int fault(struct mk_diag *d, const char *path, const char *why)
{
	mk_diag_add(d, "%s: %s", path, why);
	return -MK_EIO;
}

int mk_node_read_file(const char *data_dir, const char *name, char **out, size_t *n_out, struct mk_diag *d)
{
	char *path = mk_node_path(data_dir, name);
	int fd = open(path, O_RDONLY | O_CLOEXEC), r = 0;

	if (fd < 0 && errno == ENOENT)
		r = -MK_ENOENT;
	else if (fd < 0 || (*out = mk_file_secret(fd, FILE_MAX, n_out)) == NULL)
		r = fault(d, path, mk_file_error(errno));
	if (fd >= 0)
		close(fd);
	mk_free(path);
	return r;
}

int mk_node_write_file(const char *data_dir, const char *name, const void *p, size_t n, struct mk_diag *d)
{
	char *path = mk_node_path(data_dir, name);
	int r = mk_node_make_folder(data_dir) == 0 && mk_file_replace(path, p, n) == 0 ? 0 :
		fault(d, path, strerror(errno));

	mk_free(path);
	return r;
}

void mk_node_remove_file(const char *data_dir, const char *name)
{
	char *path = mk_node_path(data_dir, name);

	unlink(path);
	mk_free(path);
}

void mk_node_wipe(struct mk_buf *b)
{
	if (b->p != NULL)
		explicit_bzero(b->p, b->cap);
	mk_buf_free(b);
}
