/*
 * domain/traffic.c - metrics of clients' stanzas per host type
 *
 * The first stanza of each second notes the total so far. The count of the last minute follows from these
 * notes, so it needs no timer.
 */
#include "domain/traffic.h"

#include <meerkat/plugin.h>
#include <pthread.h>
#include <stdatomic.h>

#include "base/metric.h"
#include "base/ban.h"

enum { WINDOW_S = 60 };

struct flow {
	uint32_t sizes, last_minute;   /* ids of metrics                        */
	_Atomic int64_t noted_s;
	struct note { int64_t expires_s, total; } notes[WINDOW_S];     /* under the lock */
};

struct traffic {
	struct traffic *next;
	char *type;
	struct flow flows[MK_TRAFFIC_OUT + 1];
};

static _Atomic(struct traffic *) all;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

static struct traffic *find(const char *type)
{
	struct traffic *t = atomic_load(&all);

	while (t != NULL && strcmp(t->type, type) != 0)
		t = t->next;
	return t;
}

static void update_last_minute(void *arg)
{
	const struct flow *f = arg;
	int64_t now_s = mk_now_usec() / 1000000, total = mk_metric_value(f->sizes), before = total;

	pthread_mutex_lock(&lock);
	for (const struct note *n = f->notes; n < f->notes + WINDOW_S; n++)
		if (n->expires_s > now_s && n->total < before)
			before = n->total;
	pthread_mutex_unlock(&lock);
	mk_metric_set(f->last_minute, total - before);
}

static void flow_init(struct flow *f, const char *type, const char *direction)
{
	struct mk_buf labels = { 0 };

	mk_metric_label(&labels, "type", mk_strz(type));
	mk_metric_label(&labels, "direction", mk_strz(direction));
	f->sizes = mk_metric_id("meerkat_traffic_bytes",
		"Sizes of stanzas from and to clients, with compatibility: mongooseim.", MK_HISTOGRAM,
		mk_buf_z(&labels));
	f->last_minute = mk_metric_id("meerkat_traffic_recent_stanzas",
		"Stanzas from and to clients in the last minute, with compatibility: mongooseim.", MK_GAUGE,
		mk_buf_z(&labels));
	mk_buf_free(&labels);
	mk_metric_on_read(update_last_minute, f);
}

void mk_traffic_add_type(const char *type)
{
	struct traffic *t;

	if (find(type) != NULL)
		return;
	t = mk_alloc(sizeof *t);
	t->type = mk_strdup(type);
	flow_init(&t->flows[MK_TRAFFIC_IN], type, "in");
	flow_init(&t->flows[MK_TRAFFIC_OUT], type, "out");
	t->next = atomic_load(&all);
	atomic_store(&all, t);
}

static void note_total(struct flow *f, int64_t now_s)
{
	const struct note note = { now_s + WINDOW_S, mk_metric_value(f->sizes) };

	pthread_mutex_lock(&lock);
	if (atomic_load(&f->noted_s) < now_s) {
		f->notes[now_s % WINDOW_S] = note;
		atomic_store(&f->noted_s, now_s);
	}
	pthread_mutex_unlock(&lock);
}

void mk_traffic_count(const char *type, enum mk_traffic_direction direction, size_t bytes, mk_usec now)
{
	struct traffic *t = find(type);

	if (t == NULL)
		return;
	if (atomic_load(&t->flows[direction].noted_s) < now / 1000000)
		note_total(&t->flows[direction], now / 1000000);
	mk_metric_see(t->flows[direction].sizes, (int64_t)bytes);
}
