/*
 * http/ready.c - the faults that other plugins report to /ready (struct mk_http_ready_svc)
 *
 * Plugins are added and removed on the main thread, and asked on workers. The lock is held while one is
 * asked, so its stop() cannot finish meanwhile.
 */
#include "http.h"

#include <meerkat/list.h>
#include <pthread.h>

struct reporter {
	struct mk_list node;
	struct mk_inst *inst;
	const char *(*fault)(struct mk_inst *i);
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct mk_list reporters = { &reporters, &reporters };

static void reporter_add(struct mk_inst *i, const char *(*fault)(struct mk_inst *i))
{
	struct reporter *r = mk_alloc(sizeof *r);

	r->inst = i;
	r->fault = fault;
	pthread_mutex_lock(&lock);
	mk_list_push(&reporters, &r->node);
	pthread_mutex_unlock(&lock);
}

static void reporter_remove(struct mk_inst *i)
{
	pthread_mutex_lock(&lock);
	MK_LIST_EACH(n, &reporters) {
		struct reporter *r = MK_CONTAINER(n, struct reporter, node);

		if (r->inst == i) {
			mk_list_remove(n);
			mk_free(r);
			break;
		}
	}
	pthread_mutex_unlock(&lock);
}

const struct mk_http_ready_svc http_ready_svc = { .size = sizeof http_ready_svc, .add = reporter_add,
	.remove = reporter_remove };

const char *http_fault(void)
{
	const char *first = NULL;

	pthread_mutex_lock(&lock);
	MK_LIST_EACH(n, &reporters) {
		const struct reporter *r = MK_CONTAINER(n, struct reporter, node);
		const char *fault = r->fault(r->inst);

		if (first == NULL)
			first = fault;
	}
	pthread_mutex_unlock(&lock);
	return first;
}
