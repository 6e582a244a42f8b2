/*
 * adapter/spool.c - the files of the folder `spool`, and the thread that writes them (spool.h)
 */
#include "cluster/adapter/spool.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <meerkat/io.h>

#include "base/file.h"
#include "base/log.h"
#include "cluster/node/id.h"
#include "cluster/node/node.h"
#include "cluster/wire/field.h"
#include "store/crc32c.h"
#include "store/store.h"
#include "base/ban.h"

#define WAIT_USEC 5000000

static struct {
	char *folder;
	char database[20];                    /* with a dash on each side */
	struct mk_pool *pool;                 /* never freed, because its thread may hang in the disk */
	_Atomic uint64_t submitted, finished; /* jobs */
} here;

int mk_spool_open(const char *data_dir, struct mk_diag *d)
{
	struct mk_store *st = mk_store_new();
	struct mk_buf folder = { 0 };
	const char *restore = mk_node_note_get(st, MK_RESTORE_SCOPE, "", NULL);
	int r = restore != NULL ? 0 : -MK_EAGAIN;

	/* The hash also depends on the cluster's id. */
	if (r == 0)
		snprintf(here.database, sizeof here.database, "-%014llx-",
			(unsigned long long)mk_node_hash(mk_strz(restore)));
	mk_store_job_end(st);
	mk_store_free(&st);
	if (r < 0) {
		mk_diag_add(d, "table %s can't be read", mk_node_id_table.name);
		return r;
	}
	mk_buf_printf(&folder, "%s/spool", data_dir);
	here.folder = mk_buf_z(&folder);
	here.pool = mk_pool_new("spool", 1, NULL, NULL, NULL);
	return 0;
}

/* ---- the thread ---------------------------------------------------------------------------- */

struct counted {
	struct mk_job job;
	struct mk_job *inner;
};

static void run_counted(struct mk_job *j, void *thread_data)
{
	struct counted *c = MK_CONTAINER(j, struct counted, job);

	c->inner->run(c->inner, thread_data);
	mk_free(c);
	here.finished++;
}

void mk_spool_submit(struct mk_job *j)
{
	struct counted *c = mk_alloc(sizeof *c);

	c->job.run = run_counted;
	c->inner = j;
	here.submitted++;
	mk_pool_submit(here.pool, &c->job);
}

void mk_spool_wait(void)
{
	mk_usec until = mk_now_usec() + WAIT_USEC;
	uint64_t wanted = here.submitted;

	while (here.finished < wanted && mk_now_usec() < until)
		poll(NULL, 0, 1);
	if (here.finished < wanted)
		mk_log(NULL, MK_ERROR, "the disk is too slow, so copies of messages may not be saved",
			"dir=%s", here.folder);
}

struct removal {
	struct mk_job job;
	char *path;
};

static void run_removal(struct mk_job *j, void *)
{
	struct removal *r = MK_CONTAINER(j, struct removal, job);

	if (unlink(r->path) < 0 && errno != ENOENT)
		mk_log(NULL, MK_WARN, "copies of messages can't be deleted, so these may come again",
			"file=%s reason=%s", r->path, strerror(errno));
	mk_free(r->path);
	mk_free(r);
}

void mk_spool_remove(const char *path)
{
	struct removal *r = mk_alloc(sizeof *r);

	r->job.run = run_removal;
	r->path = mk_strdup(path);
	if (mk_in_pool(here.pool))
		run_removal(&r->job, NULL);
	else
		mk_spool_submit(&r->job);
}

/* ---- names --------------------------------------------------------------------------------- */

int mk_spool_make_folder(void)
{
	return mk_folder_make(here.folder, 0700);
}

char *mk_spool_path(const char *kind, const char *rest)
{
	struct mk_buf path = { 0 };

	mk_buf_printf(&path, "%s/%s%s%s", here.folder, kind, here.database, rest);
	return mk_buf_z(&path);
}

static void remove_foreign(const char *name)
{
	struct mk_buf path = { 0 };

	mk_buf_printf(&path, "%s/%s", here.folder, name);
	mk_log(NULL, MK_NOTICE,
		"copies of messages are deleted, because the database was restored or replaced", "file=%s",
		mk_buf_z(&path));
	mk_spool_remove(path.p);
	mk_buf_free(&path);
}

void mk_spool_each(const char *kind, void (*fn)(const char *rest))
{
	struct dirent **list = NULL;
	int n = scandir(here.folder, &list, NULL, alphasort);
	size_t kind_n = strlen(kind), database_n = strlen(here.database);

	if (n < 0 && errno != ENOENT)
		mk_log(NULL, MK_ERROR, "saved copies of messages can't be read", "file=%s reason=%s",
			here.folder, strerror(errno));
	for (int k = 0; k < n; k++) {
		const char *name = list[k]->d_name;
		bool is_of_kind = strncmp(name, kind, kind_n) == 0;

		if (is_of_kind && strncmp(name + kind_n, here.database, database_n) == 0)
			fn(name + kind_n + database_n);
		else if (is_of_kind)
			remove_foreign(name);
		free(list[k]);
	}
	free(list);
}

/* ---- records ------------------------------------------------------------------------------- */

/* It does not start at 0, so that the zeros which a power cut leaves are no records. */
static uint32_t checksum(struct mk_str bytes)
{
	return mk_crc32c(1, bytes.p, bytes.n);
}

void mk_spool_add_record(struct mk_buf *records, struct mk_str bytes)
{
	mk_field_add_str(records, bytes);
	mk_field_add_int(records, checksum(bytes));
}

bool mk_spool_next_record(struct mk_str *records, struct mk_str *out)
{
	if (records->n == 0)
		return false;
	struct mk_fields f = mk_fields_of(*records);

	*out = mk_field_str(&f, UINT32_MAX);
	if (out->n == 0 || mk_field_int(&f, UINT32_MAX) != checksum(*out) || f.is_bad)
		return false;
	*records = (struct mk_str){ (const char *)f.p, (size_t)(f.end - f.p) };
	return true;
}

bool mk_spool_read(const char *path, struct mk_buf *records)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
	int n = fd >= 0 ? mk_buf_read(records, fd) : errno == ENOENT ? 0 : -1;

	if (n < 0)
		mk_log(NULL, MK_ERROR, "saved copies of messages can't be read", "file=%s reason=%s", path,
			strerror(errno));
	if (fd >= 0)
		close(fd);
	struct mk_str rest = { records->p, records->n }, record;

	while (mk_spool_next_record(&rest, &record))
		continue;
	if (n == 0 && rest.n != 0)
		mk_log(NULL, MK_ERROR, "a file with copies of messages is damaged, and its rest is skipped",
			"file=%s bytes=%zu", path, rest.n);
	records->n -= rest.n;
	return n == 0;
}
