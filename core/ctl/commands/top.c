/*
 * ctl/commands/top.c - who keeps the server busy
 *
 * Workers measure only on request, for one second. Concurrent requests share that measurement.
 */
#include "ctl/commands/commands.h"

#include <pthread.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/map.h"
#include "base/thread.h"
#include "loop/worker.h"
#include "session/busy.h"
#include "session/step.h"
#include "stream/stream.h"
#include "base/ban.h"

#define SECOND 1000000
#define WEIGH_USEC 10000               /* of a worker's time, to find out who has how much memory */

struct row {
	struct mk_map_node node;       /* by kind and name                      */
	enum mk_busy_kind kind;
	struct mk_busy_sum sum;
	char name[];
};
struct rows { struct mk_map map; struct row **all; size_t n; };

static struct {
	pthread_mutex_t lock;
	pthread_cond_t ended;
	bool is_looking;
	uint64_t seconds;              /* seconds measured so far               */
	struct rows last;
} here = { .lock = PTHREAD_MUTEX_INITIALIZER, .ended = PTHREAD_COND_INITIALIZER };

static const char *const kinds[] = { "user", "room", "domain", "plugin" };

/* ---- a second of work -------------------------------------------------------------------- */

struct key { enum mk_busy_kind kind; struct mk_str name; };

static bool row_eq(const struct mk_map_node *n, const void *key, size_t)
{
	const struct row *r = MK_CONTAINER(n, struct row, node);
	const struct key *k = key;

	return r->kind == k->kind && mk_str_eqz(k->name, r->name);
}

static void add(void *arg, enum mk_busy_kind kind, struct mk_str name, const struct mk_busy_sum *sum)
{
	struct rows *rows = arg;
	const struct key key = { kind, name };
	uint64_t hash = mk_hash_bytes(name.p, name.n) + (uint64_t)kind;
	struct mk_map_node *n = mk_map_find(&rows->map, hash, &key, 0);
	struct row *r = n != NULL ? MK_CONTAINER(n, struct row, node) : NULL;

	if (r == NULL) {
		r = mk_alloc(sizeof *r + name.n + 1);
		r->kind = kind;
		memcpy(r->name, name.p, name.n);
		mk_map_insert(&rows->map, &r->node, hash);
	}
	r->sum.cpu_ns += sum->cpu_ns;
	r->sum.stanzas += sum->stanzas;
	r->sum.bytes += sum->bytes;
}

static void take(struct mk_worker *, void *arg)
{
	mk_busy_take(WEIGH_USEC, add, arg);
}

static bool gather(struct mk_map_node *n, void *arg)
{
	struct rows *rows = arg;

	rows->all[rows->n++] = MK_CONTAINER(n, struct row, node);
	return true;
}

static void look(struct rows *rows)
{
	mk_usec since = mk_now_usec(), took;

	mk_map_init(&rows->map, row_eq);
	mk_steps_top(true);
	atomic_store(&mk_conn_meter, &mk_stream_meter);
	usleep(SECOND);
	atomic_store(&mk_conn_meter, NULL);
	mk_steps_top(false);
	took = mk_now_usec() - since;
	mk_workers_call(take, rows);
	rows->all = mk_alloc((rows->map.count + 1) * sizeof *rows->all);
	mk_map_each(&rows->map, gather, rows);
	/* A busy machine may have slept for longer. */
	for (size_t k = 0; k < rows->n; k++) {
		struct mk_busy_sum *s = &rows->all[k]->sum;
		s->cpu_ns = s->cpu_ns * SECOND / took;
		s->stanzas = (s->stanzas * SECOND + took / 2) / took;
	}
}

static void rows_free(struct rows *rows)
{
	for (size_t k = 0; k < rows->n; k++)
		mk_free(rows->all[k]);
	mk_free(rows->all);
	mk_map_fini(&rows->map);
	*rows = (struct rows){ .n = 0 };
}

/* ---- showing it ---------------------------------------------------------------------------- */

enum by { BY_CPU, BY_MEMORY, BY_STANZAS };

static int64_t figure(const struct row *r, enum by by)
{
	return by == BY_MEMORY ? r->sum.bytes : by == BY_STANZAS ? r->sum.stanzas : r->sum.cpu_ns;
}

static int order(const void *a, const void *b, void *by)
{
	const struct row *x = *(struct row *const *)a, *y = *(struct row *const *)b;
	int64_t fx = figure(x, *(enum by *)by), fy = figure(y, *(enum by *)by);

	if (x->kind != y->kind)
		return x->kind < y->kind ? -1 : 1;
	return fx != fy ? (fx > fy ? -1 : 1) : strcmp(x->name, y->name);
}

static void tell(struct mk_cmd *c, const struct rows *rows, enum by by, int64_t count)
{
	int64_t told[MK_BUSY_KINDS] = { 0 };

	qsort_r(rows->all, rows->n, sizeof *rows->all, order, &by);
	for (size_t k = 0; k < rows->n; k++) {
		const struct row *r = rows->all[k];
		if (told[r->kind]++ >= count)
			continue;
		mk_cmd_row(c);
		mk_cmd_str(c, "kind", kinds[r->kind]);
		mk_cmd_str(c, "name", r->name);
		mk_cmd_int(c, "cpu_usec", r->sum.cpu_ns / 1000);
		mk_cmd_int(c, "memory_bytes", r->sum.bytes);
		mk_cmd_int(c, "stanzas", r->sum.stanzas);
	}
}

static const struct mk_arg args_top[] = {
	{ "by", MK_ARG_TEXT, true, "what the order goes by: cpu, memory or stanzas (cpu)" },
	{ "count", MK_ARG_INT, true, "lines of each kind, from each node (10)" }, { 0 }
};
static const struct mk_arg_values values_top[] = { { .arg = "by", .words = "cpu|memory|stanzas" }, { 0 } };

COMMAND_AT(MK_CMD_ALL, top, "top", "GET /top",
	"Shows the busiest users, rooms, domains and plugins: what each takes in a second.", args_top,
	values_top, .result = "[kind, name, cpu_usec:int, memory_bytes:int, stanzas:int]")
{
	const char *word = mk_cmd_arg(c, "by");
	enum by by = word == NULL || *word == 'c' ? BY_CPU : *word == 'm' ? BY_MEMORY : BY_STANZAS;
	int64_t count = mk_cmd_arg_int(c, "count", 10);
	uint64_t second;

	UNUSED;
	if (count < 1 || count > 1000)
		return mk_cmd_fail(c, -MK_EINVAL, "'count' is a number from 1 to 1000");
	pthread_mutex_lock(&here.lock);
	if (!here.is_looking) {
		struct rows rows = { .n = 0 };
		here.is_looking = true;
		pthread_mutex_unlock(&here.lock);
		look(&rows);
		pthread_mutex_lock(&here.lock);
		rows_free(&here.last);
		here.last = rows;
		here.is_looking = false;
		here.seconds++;
		pthread_cond_broadcast(&here.ended);
	} else {
		for (second = here.seconds; second == here.seconds; )
			pthread_cond_wait(&here.ended, &here.lock);
	}
	tell(c, &here.last, by, count);
	pthread_mutex_unlock(&here.lock);
	if (c->rows_n == 0)
		mk_cmd_none(c, "nobody has done anything");
	return 0;
}

const struct mk_command *const mk_commands_top[] = { &command_top, NULL };
