/*
 * node/lease_row.c - see lease_row.h
 *
 * The row has a thread of its own, so that it never queues behind users' jobs, which wait during a pause.
 * The file has a line: a hash of the cluster's id, the process, the epoch, and 1 if that process has left.
 * A second line has the epoch of the last takeover.
 */
#include "cluster/node/lease_row.h"

#include <stdlib.h>
#include <meerkat/full.h>
#include <meerkat/log.h>
#include "cluster/node/id.h"
#include "cluster/node/local.h"
#include "store/store.h"
#include "base/ban.h"

#define SCOPE      "*view"
#define NUMBER     (-1)                /* the row whose name is the view as text */
#define PROBE      (-2)                /* the row that newcomers write while they wait */
#define MARK_TRIES 8                   /* other nodes may be stopping, too      */

static struct {
	struct mk_pool *pool;
	char *data_dir;
	pthread_mutex_t lock;          /* held while the file is written        */
	struct mk_lease_memory written;
	_Atomic bool has_failed;       /* the last access                       */
} here = { .lock = PTHREAD_MUTEX_INITIALIZER };

/* ---- the file ------------------------------------------------------------------------ */

static unsigned long long cluster_hash(void) { return mk_node_hash(MK_STR(SCOPE)); }

uint64_t mk_lease_row_recall(const char *data_dir, struct mk_lease_memory *out)
{
	struct mk_diag ignored = { 0 };
	char *text = NULL, *at;
	uint64_t hash = 0;

	*out = (struct mk_lease_memory){ 0 };
	if (mk_node_read_file(data_dir, MK_NODE_LEASE, &text, &(size_t){ 0 }, &ignored) == 0) {
		hash = strtoull(text, &at, 10);
		out->process = strtoull(at, &at, 10);
		out->epoch = strtoull(at, &at, 10);
		out->has_left = strtoull(at, &at, 10) != 0;
		out->takeover_epoch = strtoull(at, NULL, 10);
		if (*at != '\n' || out->epoch > INT64_MAX / 4)
			*out = (struct mk_lease_memory){ 0 };
	}
	free(text);
	mk_diag_fini(&ignored);
	return hash;
}

bool mk_lease_row_remember(const struct mk_lease_memory *m)
{
	struct mk_diag d = { 0 };
	struct mk_buf line = { 0 };
	int r = 0;

	pthread_mutex_lock(&here.lock);
	/* A job that was queued before the stop must not undo its note. */
	if (!(here.written.has_left && here.written.process == m->process) &&
	    (m->process != here.written.process || m->epoch != here.written.epoch || m->has_left ||
	     m->takeover_epoch != here.written.takeover_epoch)) {
		mk_buf_printf(&line, "%llu %llu %llu %d\n", cluster_hash(), (unsigned long long)m->process,
			(unsigned long long)m->epoch, m->has_left);
		mk_buf_printf(&line, "%llu\n", (unsigned long long)m->takeover_epoch);
		r = mk_node_write_file(here.data_dir, MK_NODE_LEASE, line.p, line.n, &d);
		here.written = *m;
	}
	pthread_mutex_unlock(&here.lock);
	if (r < 0)
		mk_log(NULL, MK_WARN, "the cluster's epoch can't be saved, so the next start may take longer",
			"reason=%s", mk_diag_text(&d));
	mk_buf_free(&line);
	mk_diag_fini(&d);
	return r == 0;
}

/* ---- the row ------------------------------------------------------------------------- */

static enum mk_store_status write_row(struct mk_store *st, const struct mk_view *v, uint64_t expect)
{
	struct mk_buf text = { 0 };
	enum mk_store_status s;

	mk_view_write(&text, v);
	mk_reserve_begin();
	s = mk_put(st, &mk_node_id_table, (struct mk_value[]){ mk_textz(SCOPE), mk_int(NUMBER),
		mk_text((struct mk_str){ text.p, text.n }) }, expect);
	mk_reserve_end();
	mk_buf_free(&text);
	return s;
}

static bool takes_writes(struct mk_store *st)
{
	const struct mk_value row[] = { mk_textz(SCOPE), mk_int(PROBE), mk_textz(mk_local.name) };
	enum mk_store_status s;

	mk_reserve_begin();
	s = mk_put(st, &mk_node_id_table, row, MK_ANY);
	mk_reserve_end();
	return s == MK_STORE_OK;
}

/* A damaged row counts as one that the database has lost. */
static struct mk_lease_row read_row(struct mk_store *st, struct mk_view *v)
{
	struct mk_row row;
	enum mk_store_status s = mk_get(st, &mk_node_id_table,
		(struct mk_value[]){ mk_textz(SCOPE), mk_int(NUMBER) }, &row);

	if (s != MK_STORE_OK)
		return (struct mk_lease_row){ .is_read = s == MK_STORE_NOTFOUND };
	return (struct mk_lease_row){ .is_read = true, .version = row.version,
		.view = mk_view_read(mk_value_str(&row.v[2]), v) ? v : NULL };
}

enum mk_store_status mk_lease_row_reset(struct mk_store *st)
{
	struct mk_view *empty = mk_alloc(sizeof *empty);
	enum mk_store_status s = write_row(st, empty, MK_ANY);

	mk_free(empty);
	return s;
}

bool mk_lease_row_is_missing(struct mk_store *st)
{
	const struct mk_value key[] = { mk_textz(SCOPE), mk_int(NUMBER) };

	return mk_get(st, &mk_node_id_table, key, &(struct mk_row){ 0 }) == MK_STORE_NOTFOUND;
}

struct access {
	struct mk_job job;
	struct mk_msg msg;
	struct mk_lease_memory memory;
	bool writes, probes;
	uint64_t version;
	struct mk_view view;           /* the one to write, and then the one that was read */
	struct mk_lease_row row;
	void (*done)(const struct mk_lease_row *row);
};

static void end_access(struct mk_msg *m)
{
	struct access *a = MK_CONTAINER(m, struct access, msg);

	a->done(&a->row);
	mk_free(a);
}

static void run_access(struct mk_job *j, void *st)
{
	struct access *a = MK_CONTAINER(j, struct access, job);
	bool is_written;

	mk_lease_row_remember(&a->memory);
	mk_store_ignore_pause(st);
	is_written = a->writes &&
		write_row(st, &a->view, a->version != 0 ? a->version : MK_NEW) == MK_STORE_OK;
	a->row = read_row(st, &a->view);
	a->row.is_written = is_written;
	a->row.is_probed = a->probes && a->row.is_read && takes_writes(st);
	here.has_failed = !a->row.is_read;
	mk_store_job_end(st);
	a->msg.fn = end_access;
	if (!mk_node_post(&a->msg))
		mk_free(a);
}

void mk_lease_row_access(const struct mk_lease *l, const struct mk_view *next, uint64_t version,
	void (*done)(const struct mk_lease_row *row))
{
	struct access *a = mk_alloc(sizeof *a);

	a->job.run = run_access;
	a->memory = *mk_lease_memory(l);
	a->probes = mk_lease_needs_probe(l);
	a->writes = next != NULL;
	if (next != NULL)
		a->view = *next;
	a->version = version;
	a->done = done;
	mk_pool_submit(here.pool, &a->job);
}

bool mk_lease_row_has_failed(void) { return here.has_failed; }

void mk_lease_row_submit(struct mk_job *j) { mk_pool_submit(here.pool, j); }

struct mark { struct mk_job job; uint64_t process; unsigned flags; struct mk_view view; };

static void run_mark(struct mk_job *j, void *st)
{
	struct mark *m = MK_CONTAINER(j, struct mark, job);

	mk_store_ignore_pause(st);
	/* Don't delay the stop while storage is unavailable. */
	for (int tries = 0; tries < MARK_TRIES && !here.has_failed; tries++) {
		struct mk_lease_row row = read_row(st, &m->view);
		int k = row.view != NULL ? mk_view_find(row.view, m->process) : -1;

		if (k < 0)
			break;
		m->view.member[k].flags |= m->flags | MK_VIEW_EXCLUDED;
		if (write_row(st, &m->view, row.version) != MK_STORE_CONFLICT)
			break;
	}
	mk_store_job_end(st);
	mk_free(m);
}

void mk_lease_row_mark_gone(uint64_t process, unsigned flags)
{
	struct mark *m = mk_alloc(sizeof *m);

	m->job.run = run_mark;
	m->process = process;
	m->flags = flags;
	mk_pool_submit(here.pool, &m->job);
}

void mk_lease_row_open(const char *data_dir, struct mk_lease_memory *out)
{
	here.data_dir = mk_strdup(data_dir);
	here.pool = mk_store_pool_new("lease", 1);
	mk_store_set_lease_table(&mk_node_id_table);
	if (mk_lease_row_recall(data_dir, out) != cluster_hash())
		*out = (struct mk_lease_memory){ 0 };
	here.written = *out;
}

void mk_lease_row_close(void)
{
	if (here.pool != NULL)
		mk_pool_free(&here.pool);
	mk_free(here.data_dir);
	here.data_dir = NULL;
}
