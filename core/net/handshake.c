/*
 * net/handshake.c - schedules TLS handshakes
 */
#include "net/handshake.h"

#include <unistd.h>
#include "loop/job.h"
#include "base/ban.h"

#define SHAKE_USEC 100                 /* of a turn                         */
#define ASIDE_MAX 2                    /* steps of a worker at the threads; others stand in line */

static _Atomic int64_t handshakes_max = 10000;

static _Thread_local struct {
	struct mk_list line;           /* bytes are there to go on with         */
	struct mk_list servers;        /* the same, of those that go on aside   */
	struct mk_list begun;          /* wait for their peer, longest first    */
	uint32_t line_n, begun_n, aside_n;     /* line_n: in both lines         */
	uint64_t turn;                 /* in which ...                          */
	mk_usec spent;                 /* ... so much was                       */
	struct mk_task task;           /* run NULL: nothing was here yet        */
} shakes;

void mk_handshakes_limit(int64_t n)
{
	atomic_store_explicit(&handshakes_max, n, memory_order_relaxed);
}

static uint32_t most_here(void)
{
	int64_t n = atomic_load_explicit(&handshakes_max, memory_order_relaxed) / mk_worker_count;

	return n > 0 ? (uint32_t)n : 1;
}

static struct mk_conn *first_of(struct mk_list *list)
{
	struct mk_list *n = mk_list_first(list);

	return n != NULL ? MK_CONTAINER(n, struct mk_tls_place, node)->owner : NULL;
}

static void line_run(struct mk_task *t);

static void lists_init(void)
{
	if (shakes.task.run != NULL)
		return;
	mk_list_init(&shakes.line);
	mk_list_init(&shakes.servers);
	mk_list_init(&shakes.begun);
	shakes.task.run = line_run;
}

static bool turn_has_time(void)
{
	uint64_t turn = atomic_load_explicit(&mk_self->turns, memory_order_relaxed);

	lists_init();
	if (shakes.turn != turn) {
		shakes.turn = turn;
		shakes.spent = 0;
	}
	return shakes.spent < SHAKE_USEC;
}

static void line_run(struct mk_task *t)
{
	struct mk_conn *c;

	while (shakes.aside_n < ASIDE_MAX && (c = first_of(&shakes.servers)) != NULL)
		mk_conn_go_on(c);
	while (turn_has_time() && (c = first_of(&shakes.line)) != NULL)
		mk_conn_go_on(c);
	if (!mk_list_empty(&shakes.line))
		mk_worker_at_turn_end(t);
}

bool mk_handshake_may(const struct mk_conn *c)
{
	lists_init();
	if (!mk_tls_judges_later(c->tls))
		return turn_has_time() && mk_list_empty(&shakes.line);
	return mk_tls_has_joined(c->tls) || (shakes.aside_n < ASIDE_MAX && mk_list_empty(&shakes.servers));
}

void mk_handshake_spent(mk_usec usec) { shakes.spent += usec; }

bool mk_handshake_line_up(struct mk_conn *c, bool has_begun)
{
	struct mk_tls_place *p = mk_tls_place(c->tls);
	struct mk_list *line = mk_tls_judges_later(c->tls) ? &shakes.servers : &shakes.line;

	p->owner = c;
	/* Outgoing handshakes don't go first: many of them would starve all others. */
	if (has_begun && !mk_tls_has_joined(c->tls))
		mk_list_unshift(line, &p->node);
	else
		mk_list_push(line, &p->node);
	mk_worker_at_turn_end(&shakes.task);
	return ++shakes.line_n <= most_here() || has_begun;
}

struct mk_conn *mk_handshake_wait(struct mk_conn *c)
{
	struct mk_tls_place *p = mk_tls_place(c->tls);

	lists_init();
	p->owner = c;
	mk_list_push(&shakes.begun, &p->node);
	return ++shakes.begun_n > most_here() ? first_of(&shakes.begun) : NULL;
}

bool mk_handshake_leave(struct mk_conn *c, bool is_in_line)
{
	struct mk_tls_place *p = c->tls != NULL ? mk_tls_place(c->tls) : NULL;

	if (p == NULL || !mk_list_linked(&p->node))
		return false;
	mk_list_remove(&p->node);
	if (is_in_line)
		shakes.line_n--;
	else
		shakes.begun_n--;
	return true;
}

/* ---- aside ------------------------------------------------------------------------- */

struct mk_aside {
	struct mk_job job;
	struct mk_conn *conn;          /* NULL if it is gone; worker only       */
	struct mk_tls *tls;
	int fd;
	enum mk_tls_result result;
};

static struct mk_pool *pool;
static pthread_mutex_t pool_lock = PTHREAD_MUTEX_INITIALIZER;

static void aside_run(struct mk_job *j, void *)
{
	struct mk_aside *a = MK_CONTAINER(j, struct mk_aside, job);

	a->result = mk_tls_handshake(a->tls);
	mk_tls_leave(a->tls);
}

static void aside_done(struct mk_job *j)
{
	struct mk_aside *a = MK_CONTAINER(j, struct mk_aside, job);

	shakes.aside_n--;
	if (!mk_list_empty(&shakes.servers))
		mk_worker_at_turn_end(&shakes.task);
	if (a->conn != NULL) {
		a->conn->tls = a->tls;
		mk_conn_came_back(a->conn, a->result);
	} else {
		mk_tls_free(&a->tls);
		close(a->fd);
	}
	mk_free(a);
}

struct mk_aside *mk_handshake_aside(struct mk_conn *c)
{
	struct mk_aside *a = mk_alloc(sizeof *a);

	*a = (struct mk_aside){ .job = { .run = aside_run, .done = aside_done }, .conn = c, .tls = c->tls,
		.fd = c->watch.fd };
	lists_init();
	shakes.aside_n++;
	mk_tls_keep(c->tls);
	c->tls = NULL;
	pthread_mutex_lock(&pool_lock);
	if (pool == NULL)
		pool = mk_pool_new("tls", mk_worker_count, NULL, NULL, NULL);
	pthread_mutex_unlock(&pool_lock);
	mk_pool_submit(pool, &a->job);
	return a;
}

void mk_handshake_forsake(struct mk_aside *a) { a->conn = NULL; }

void mk_handshakes_stop(void) { mk_pool_free(&pool); }
