/*
 * node/heartbeat.c - see heartbeat.h
 *
 * A node counts as running if the version of its row changes while we watch. So neither a wrong clock nor
 * the rows in a copy of the database can mislead. Heartbeats run as jobs of the storage backend, on the
 * connections that it has anyway.
 */
#include "cluster/node/heartbeat.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>
#include <meerkat/log.h>
#include "cluster/node/id.h"
#include "cluster/node/inner.h"
#include "cluster/node/pipe.h"
#include "cluster/node/state.h"
#include "store/shared.h"
#include "store/tombstone.h"
#include "store/notes.h"
#include "base/ban.h"

#define SCOPE       "*heartbeat"       /* number: -1 - the node's id; name: "PERIOD_MS NODE" */
#define CLOCK_SCOPE "*clock"           /* the same, with name: "PERIOD_MS UID" */
#define MISSED      3                  /* heartbeats, after which a node counts as stopped */
#define PERIOD_MAX  20000              /* ms, as the setting allows */
#define POLL_MS     200
#define CONNECT_MS  1000

/* ---- writing ------------------------------------------------------------------------ */

static struct {
	int64_t number, period_ms;     /* number 0: this server is not a node */
	char text[MK_NODE_NAME_MAX + 24];
	struct mk_wtimer timer;        /* worker 0 */
	pthread_mutex_t lock;          /* held while writing, so that no heartbeat follows the deletion */
	_Atomic bool is_running, is_queued, has_failed;
} own = { .lock = PTHREAD_MUTEX_INITIALIZER };

/* further_ms: for how long the node may make ids before it writes the row again. */
static enum mk_store_status put_clock(struct mk_store *st, int64_t further_ms)
{
	const char *text = mk_arena_printf(mk_store_arena(st), "%lld %lld", (long long)further_ms,
		(long long)mk_uid());
	const struct mk_value row[] = { mk_textz(CLOCK_SCOPE), mk_int(own.number), mk_textz(text) };

	return mk_put(st, &mk_node_id_table, row, MK_ANY);
}

static enum mk_store_status put_own(struct mk_store *st)
{
	const struct mk_value row[] = { mk_textz(SCOPE), mk_int(own.number), mk_textz(own.text) };

	return mk_put(st, &mk_node_id_table, row, MK_ANY);
}

static enum mk_store_status delete_row(struct mk_store *st, int64_t number)
{
	return mk_delete(st, &mk_node_id_table, (struct mk_value[]){ mk_textz(SCOPE), mk_int(number) });
}

static void run_beat(struct mk_job *j, void *st)
{
	pthread_mutex_lock(&own.lock);
	if (own.is_running)
		own.has_failed = put_own(st) != MK_STORE_OK;
	if (own.is_running && !own.has_failed)
		put_clock(st, own.period_ms);
	pthread_mutex_unlock(&own.lock);
	mk_store_job_end(st);
	mk_free(j);
	own.is_queued = false;
}

static void run_delete(struct mk_job *j, void *st)
{
	pthread_mutex_lock(&own.lock);
	/* Don't delay the stop while storage is unavailable. */
	if (!own.has_failed && delete_row(st, own.number) == MK_STORE_OK)
		put_clock(st, 1);
	pthread_mutex_unlock(&own.lock);
	mk_store_job_end(st);
	mk_free(j);
}

static void submit(void (*run)(struct mk_job *j, void *st))
{
	static const struct mk_table *const tables[] = { &mk_node_id_table, NULL };
	struct mk_job *j = mk_alloc(sizeof(*j));

	j->run = run;
	mk_pool_submit(mk_store_pool(tables), j);
}

static void on_timer(struct mk_wtimer *t)
{
	if (!own.is_running)
		return;
	if (!atomic_exchange(&own.is_queued, true))
		submit(run_beat);
	mk_wtimer_start(t, own.period_ms, on_timer);
}

static void start_timer(struct mk_worker *w, void *)
{
	if (w->index == 0)
		mk_wtimer_start(&own.timer, own.period_ms, on_timer);
}

static bool load_clocks(struct mk_store *st);

int mk_heartbeat_start(struct mk_store *st, const struct mk_config_cluster *c, int node_id)
{
	own.number = -1 - node_id;
	own.period_ms = c->storage_heartbeat;
	snprintf(own.text, sizeof(own.text), "%lld %s", (long long)own.period_ms, c->name);
	if (put_own(st) != MK_STORE_OK || !load_clocks(st))
		return -MK_EAGAIN;
	put_clock(st, own.period_ms);  /* if it fails, the next heartbeat repeats it */
	own.is_running = true;
	mk_workers_call(start_timer, NULL);
	return 0;
}

void mk_heartbeat_stop(bool is_replaced)
{
	if (atomic_exchange(&own.is_running, false) && !is_replaced)
		submit(run_delete);
}

enum mk_store_status mk_heartbeat_clear(struct mk_store *st)
{
	const struct mk_value partition = mk_textz(SCOPE), clocks = mk_textz(CLOCK_SCOPE);
	enum mk_store_status s = mk_delete_range(st, &mk_node_id_table, &partition, NULL, &(uint64_t){ 0 });

	return s > MK_STORE_NOTFOUND ? s
		: mk_delete_range(st, &mk_node_id_table, &clocks, NULL, &(uint64_t){ 0 });
}

/* ---- watching the rows of other nodes -------------------------------------------------- */

static int in_use(struct mk_diag *d, struct mk_str node)
{
	mk_diag_add(d, "node %.*s of a cluster is running on this database", (int)node.n, node.p);
	return -MK_ECONFLICT;
}

static int unavailable(struct mk_diag *d)
{
	mk_diag_add(d, "storage can't tell whether nodes of a cluster use it");
	return -MK_EAGAIN;
}

static bool read_rows(struct mk_store *st, const char *scope, struct mk_rows *out)
{
	const struct mk_range range = { .size = sizeof(range), .limit = MK_NODE_IDS };
	const struct mk_value partition = mk_textz(scope);

	*out = (struct mk_rows){ 0 };
	return mk_query(st, &mk_node_id_table, &partition, &range, out) <= MK_STORE_NOTFOUND;
}

static int64_t number_of(const struct mk_row *row) { return row->v[1].as.i; }

static int64_t parse_row(const struct mk_row *row, struct mk_str *name_out)
{
	struct mk_str text = mk_value_str(&row->v[2]);
	const char *space = text.n != 0 ? memchr(text.p, ' ', text.n) : NULL;
	size_t n = space != NULL ? (size_t)(space - text.p) : 0;
	int64_t period_ms;

	*name_out = space != NULL ? (struct mk_str){ space + 1, text.n - n - 1 } : text;
	return mk_parse_int((struct mk_str){ text.p, n }, 1, PERIOD_MAX, &period_ms) == 0 ? period_ms :
		PERIOD_MAX;
}

static bool load_clocks(struct mk_store *st)
{
	struct mk_rows rows;

	if (!read_rows(st, CLOCK_SCOPE, &rows))
		return false;
	for (uint32_t k = 0; k < rows.n; k++) {
		struct mk_str text;
		int64_t further_ms = parse_row(&rows.row[k], &text), uid;

		if (number_of(&rows.row[k]) != own.number && mk_parse_int(text, 1, INT64_MAX, &uid) == 0)
			mk_tombstones_note_stored_clock(uid, further_ms);
	}
	return true;
}

/* The one among rows that belongs to the same node as row, or NULL. */
static const struct mk_row *row_of_node(const struct mk_rows *rows, const struct mk_row *row)
{
	for (uint32_t k = 0; k < rows->n; k++)
		if (number_of(&rows->row[k]) == number_of(row))
			return &rows->row[k];
	return NULL;
}

/* Which heartbeats to watch, and the error for a node that turns out to be running. */
struct watch {
	bool (*read)(struct mk_store *st, struct mk_rows *out);
	int (*found)(struct mk_diag *d, struct mk_str node);
};

/* How long the nodes that still have rows must stay silent, in ms; 0 if there are none. */
static int64_t compare(const struct watch *w, const struct mk_rows *before, const struct mk_rows *now,
	struct mk_diag *d)
{
	int64_t wait_ms = 0;

	for (uint32_t k = 0; k < now->n; k++) {
		const struct mk_row *former = row_of_node(before, &now->row[k]);
		struct mk_str name;
		int64_t silence_ms = MISSED * parse_row(&now->row[k], &name);

		if (number_of(&now->row[k]) == own.number)
			continue;
		if (former == NULL || former->version != now->row[k].version)
			return w->found(d, name);
		wait_ms = silence_ms > wait_ms ? silence_ms : wait_ms;
	}
	return wait_ms;
}

static int watch_rows(struct mk_store *st, const struct watch *w, struct mk_diag *d)
{
	struct mk_rows before, now;
	int64_t wait_ms;

	if (!w->read(st, &before))
		return unavailable(d);
	wait_ms = compare(w, &before, &before, d);
	if (wait_ms > 0)
		mk_log(NULL, MK_NOTICE, "waiting to see whether nodes of a cluster still use the database",
			"at_most_ms=%lld", (long long)wait_ms);
	for (int64_t waited_ms = 0; waited_ms < wait_ms; waited_ms += POLL_MS) {
		poll(NULL, 0, POLL_MS);
		wait_ms = w->read(st, &now) ? compare(w, &before, &now, d) : unavailable(d);
	}
	/* These nodes have crashed. The next check need not wait for them. */
	for (uint32_t k = 0; wait_ms > 0 && k < before.n; k++)
		if (number_of(&before.row[k]) != own.number)
			delete_row(st, number_of(&before.row[k]));
	return wait_ms < 0 ? (int)wait_ms : 0;
}

static bool read_heartbeats(struct mk_store *st, struct mk_rows *out) { return read_rows(st, SCOPE, out); }

/* The versions that know no leases write a heartbeat, but no clock. */
static bool read_without_clock(struct mk_store *st, struct mk_rows *out)
{
	struct mk_rows all, clocks;
	uint32_t n = 0;

	if (!read_heartbeats(st, &all) || !read_rows(st, CLOCK_SCOPE, &clocks))
		return false;
	struct mk_row *found = mk_arena_alloc(mk_store_arena(st), (all.n + 1) * sizeof *found);

	for (uint32_t k = 0; k < all.n; k++)
		if (row_of_node(&clocks, &all.row[k]) == NULL)
			found[n++] = all.row[k];
	*out = (struct mk_rows){ found, n, false };
	return true;
}

static int outdated(struct mk_diag *d, struct mk_str node)
{
	mk_diag_add(d, "node %.*s " MK_NODE_OUTDATED, (int)node.n, node.p);
	return -MK_EVERSION;
}

int mk_heartbeat_check_versions(struct mk_store *st, struct mk_diag *d)
{
	return watch_rows(st, &(struct watch){ read_without_clock, outdated }, d);
}

/* ---- nodes whose heartbeats go to another database -------------------------------------- */

static bool connects(const struct sockaddr_storage *a)
{
	struct pollfd p = { socket(a->ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0), POLLOUT, 0 };
	bool is_connected = p.fd >= 0 &&
		(connect(p.fd, (const struct sockaddr *)a, sizeof(*a)) == 0 || errno == EINPROGRESS) &&
		poll(&p, 1, CONNECT_MS) == 1 && p.revents == POLLOUT;

	if (p.fd >= 0)
		close(p.fd);
	return is_connected;
}

static bool is_listening(const char *address)
{
	struct lookup l = { 0 };

	if (mk_lookup_parse(address, &l))
		mk_lookup_run(&l, 0);
	for (int k = 0; k < l.found_n; k++)
		if (connects(&l.found[k]))
			return true;
	return false;
}

/* After a switch to an unfinished copy, the other nodes still write their heartbeats into its source. */
static bool reads_copied_rows(struct mk_store *st)
{
	const struct mk_table_info *t = mk_table_find(&mk_node_id_table);
	struct mk_diag ignored = { 0 };
	struct mk_note *n = NULL;
	bool is_copy = mk_notes_read(mk_store_arena(st), &n, &ignored) < 0;

	for (; n != NULL && !is_copy; n = n->next)
		is_copy = n->kind == MK_NOTE_TARGET && n->about == t->backend &&
			mk_streq(n->table, mk_node_id_table.name);
	mk_diag_fini(&ignored);
	return is_copy;
}

/* A former node still has the addresses of its peers. */
static int probe_former_peers(const char *data_dir, struct mk_diag *d)
{
	char *path = mk_node_path(data_dir, MK_NODE_STATE);
	struct mk_node_state state = { 0 };
	struct mk_diag ignored = { 0 };
	int r = 0;

	mk_node_state_read(path, &state, &ignored);
	for (size_t k = 0; k < state.n && r == 0; k++)
		if (is_listening(state.address[k]))
			r = in_use(d, mk_strz(state.address[k]));
	mk_node_state_free(&state);
	mk_diag_fini(&ignored);
	mk_free(path);
	return r;
}

static int check_members(struct mk_diag *d)
{
	struct mk_node_view v = { 0 };
	int r = 0;

	mk_node_look(&v);
	for (size_t k = 0; k < v.n && r == 0; k++)
		if (!v.node[k].is_here && v.node[k].state <= MK_MEMBER_SUSPECT)
			r = in_use(d, mk_strz(v.node[k].name));
	mk_free(v.node);
	return r;
}

int mk_node_check_alone(const struct mk_config *c, struct mk_diag *d)
{
	struct mk_store *st;
	int r = check_members(d);

	if (r < 0 || !mk_node_table_exists())
		return r;
	if ((r = mk_node_table_declare(d)) < 0)
		return r;
	st = mk_store_new();
	r = watch_rows(st, &(struct watch){ read_heartbeats, in_use }, d);
	if (r == 0 && own.number == 0 && c->cluster.name != NULL && mk_stores_are_shared(NULL) &&
	    reads_copied_rows(st))
		r = probe_former_peers(c->data_dir, d);
	mk_store_job_end(st);
	mk_store_free(&st);
	return r;
}
