/*
 * names/loop.c - a thread with a libevent loop, on which libunbound asks the DNS servers
 *
 * Lookups belong to this thread. Workers put what they ask into a list. All who ask the same
 * meanwhile share one lookup. Nothing is asked from within an answer of libunbound, which would use
 * its buffers again: lookups go on in an event of their own.
 */
#include "names.h"

#include <event2/event.h>
#include <event2/event_struct.h>
#include <meerkat/map.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unbound.h>
#include <unbound-event.h>
#include <unistd.h>

#define WAITING_MAX 20000              /* lookups that wait for others to end   */

/* A caller that waits for a lookup. */
struct request { struct request *next; struct mk_wait *wait; char key[]; };

/* A lookup in the loop. */
struct place {
	struct mk_map_item by_key;
	struct mk_list node;           /* in waiting, or in ready               */
	struct loop *loop;
	struct lookup *lookup;
	struct request *requests;
	struct event timer;
	mk_usec began;
	struct timeval half;           /* of its time                           */
	bool is_running, is_ready, is_halfway, is_late;
};

struct loop {
	struct mk_inst *inst;
	pthread_t thread;
	struct event_base *base;
	struct event *woken, *going_on;
	int wake_fd;
	/* the thread's own */
	struct resolver *resolver;
	struct mk_map places;
	struct mk_list waiting, ready;
	unsigned waiting_n;
	int64_t running;
	bool is_asking;                /* an answer now comes from the cache    */
	/* any thread */
	atomic_bool has_late_queries;  /* the current resolver may still repeat them */
	atomic_bool has_answers;       /* from the network, since loop_refresh  */
	/* under lock */
	pthread_mutex_t lock;
	struct request *asked, **asked_end;
	struct resolver *next_resolver;
	uint64_t stamp;                /* of the newest resolver                */
	bool stops;
};

static struct place *place_pop(struct mk_list *list)
{
	struct mk_list *n = mk_list_pop(list);

	return n != NULL ? MK_CONTAINER(n, struct place, node) : NULL;
}

/* ---- answers ----------------------------------------------------------------------- */

/* Takes all of r; borrows a. */
static void answer_all(struct request *r, const struct mk_names_answer *a)
{
	while (r != NULL) {
		struct request *next = r->next;
		mk_wait_end(&r->wait, (void *)answer_keep(a));
		mk_free(r);
		r = next;
	}
}

static void refuse(struct request *r, enum mk_names_status status, const char *why)
{
	struct mk_arena *arena;
	struct mk_names_answer *a = answer_new(&arena);
	const struct mk_names_answer *mine = a;

	a->status = status;
	a->why = why;
	answer_all(r, a);
	answer_free(&mine);
}

static void place_free(struct place *p)
{
	event_del(&p->timer);
	mk_map_remove(&p->loop->places, &p->by_key.node);
	lookup_free(&p->lookup);
	mk_free(p);
}

static void begin_next(struct loop *l);

static void go_on(struct place *p)
{
	struct loop *l = p->loop;
	const struct mk_names_answer *a;

	/* libunbound answers from its cache synchronously, which must not schedule this again. */
	lookup_step(p->lookup);
	p->is_ready = false;
	if ((a = p->lookup->answer) == NULL)
		return;
	mk_metric_add(l->inst, M_LOOKUPS, 1);
	if (a->status == MK_NAMES_NO_ANSWER || a->status == MK_NAMES_FORGED)
		mk_metric_add(l->inst, M_FAILED, 1);
	mk_metric_observe(l->inst, M_SECONDS, mk_now_usec() - p->began);
	mk_log(l->inst, MK_DEBUG, "looked up", "domain=%s why=%s", p->lookup->domain, a->why);
	answer_all(p->requests, a);
	answer_free(&a);
	l->running -= p->is_running;
	place_free(p);
}

static void on_ready(evutil_socket_t, short, void *arg)
{
	struct loop *l = arg;
	struct place *p;

	while ((p = place_pop(&l->ready)) != NULL)
		go_on(p);
	begin_next(l);
}

static void make_ready(struct place *p)
{
	if (p->is_ready)
		return;
	p->is_ready = true;
	mk_list_push(&p->loop->ready, &p->node);
	event_active(p->loop->going_on, EV_TIMEOUT, 0);
}

/* ---- questions --------------------------------------------------------------------- */

static void on_answer(void *arg, int rcode, void *packet, int n, int security, char *why, int)
{
	struct query *q = arg;
	struct lookup *l = q->lookup;
	int r;

	if (rcode == 0 && !l->place->loop->is_asking)
		l->place->loop->has_answers = true;
	q->is_proved = security == 2;
	r = rcode == 0 && packet != NULL ? records_read(l->arena, packet, (size_t)n, q->type, &q->found)
	                                 : -MK_EIO;
	q->outcome = r == -MK_ENOENT ? NO_NAME : r < 0 ? FAILED : q->found.n > 0 ? FOUND : NONE;
	q->lacks_proof = security == 1 && (q->outcome == NO_NAME || q->outcome == NONE);
	if (security == 1 && !lookup_believes(q)) {
		q->outcome = FORGED;
		q->why = mk_arena_strdup(l->arena, why != NULL ? why : "the signatures are wrong");
	}
	if (q->outcome != FOUND)
		q->found.n = 0;
	if (--l->open == 0)
		make_ready(l->place);
}

void loop_query(struct query *q)
{
	struct place *p = q->lookup->place;

	q->lookup->open++;
	q->lookup->is_by_stub = p->loop->resolver->is_local;
	p->loop->is_asking = true;
	if (p->is_late ||
	    ub_resolve_event(p->loop->resolver->ub, q->name, (int)q->type, 1, q, on_answer, &q->id) != 0) {
		q->outcome = FAILED;
		q->lookup->open--;
	}
	p->loop->is_asking = false;
}

/* Open queries count as failed: all of them, or only those for SRV records. */
static void cancel(struct place *p, bool only_srv)
{
	for (struct query *q = p->lookup->asked; q != NULL; q = q->next) {
		if (q->outcome != ASKED || (only_srv && q->type != RR_SRV))
			continue;
		ub_cancel(p->loop->resolver->ub, q->id);
		q->outcome = FAILED;
		p->lookup->open--;
	}
}

/* SRV records get half of the time, so that the domain's own address can still be looked up. At the end,
 * what is known may be enough. */
static void on_late(evutil_socket_t, short, void *arg)
{
	struct place *p = arg;

	p->loop->has_late_queries = true;
	if (!p->is_halfway) {
		p->is_halfway = true;
		evtimer_add(&p->timer, &p->half);
		cancel(p, true);
		if (p->is_running && p->lookup->open == 0)
			make_ready(p);
		return;
	}
	p->is_late = true;
	if (!p->is_running) {
		mk_list_remove(&p->node);
		p->loop->waiting_n--;
	}
	cancel(p, false);
	make_ready(p);
}

static void begin_next(struct loop *l)
{
	struct place *p;

	while (l->running < l->resolver->max_lookups && (p = place_pop(&l->waiting)) != NULL) {
		l->waiting_n--;
		p->is_running = true;
		l->running++;
		make_ready(p);
	}
}

/* ---- who asks ---------------------------------------------------------------------- */

static void take(struct loop *l, struct request *r)
{
	struct place *p = MK_MAP_GET(&l->places, mk_strz(r->key), struct place, by_key);

	r->next = p != NULL ? p->requests : NULL;
	if (p != NULL) {
		p->requests = r;
		return;
	}
	if (l->waiting_n >= WAITING_MAX) {
		refuse(r, MK_NAMES_NO_ANSWER, "Too many names are looked up at once.");
		return;
	}
	p = mk_alloc(sizeof *p);
	p->loop = l;
	p->lookup = lookup_new(r->key);
	p->lookup->place = p;
	p->requests = r;
	p->began = mk_now_usec();
	mk_map_add(&l->places, &p->by_key, mk_strz(p->lookup->key));
	evtimer_assign(&p->timer, l->base, on_late, p);
	p->half = (struct timeval){ l->resolver->timeout / 2000, l->resolver->timeout % 2000 * 500 };
	evtimer_add(&p->timer, &p->half);
	mk_list_push(&l->waiting, &p->node);
	l->waiting_n++;
}

/* arg: the resolver that has its open queries. */
static bool ask_again(struct mk_map_node *n, void *arg)
{
	struct place *p = MK_CONTAINER(n, struct place, by_key.node);
	const struct resolver *old = arg;

	for (struct query *q = p->lookup->asked; q != NULL; q = q->next) {
		if (q->outcome != ASKED)
			continue;
		ub_cancel(old->ub, q->id);
		p->lookup->open--;
		loop_query(q);
	}
	if (p->is_running && p->lookup->open == 0)
		make_ready(p);
	return true;
}

static void replace_resolver(struct loop *l, struct resolver *next)
{
	struct resolver *old = l->resolver;

	l->resolver = next;
	l->has_late_queries = false;
	mk_map_each(&l->places, ask_again, old);
	resolver_free(&old);
}

static void on_woken(evutil_socket_t fd, short, void *arg)
{
	struct loop *l = arg;
	struct resolver *next_resolver;
	struct request *r;
	uint64_t n;
	bool stops;

	(void)!read(fd, &n, sizeof n);
	pthread_mutex_lock(&l->lock);
	r = l->asked;
	l->asked = NULL;
	l->asked_end = &l->asked;
	stops = l->stops;
	next_resolver = l->next_resolver;
	l->next_resolver = NULL;
	pthread_mutex_unlock(&l->lock);
	if (next_resolver != NULL)
		replace_resolver(l, next_resolver);
	while (r != NULL) {
		struct request *next = r->next;
		take(l, r);
		r = next;
	}
	if (stops)
		event_base_loopbreak(l->base);
	else
		begin_next(l);
}

static void wake(const struct loop *l)
{
	uint64_t one = 1;

	(void)!write(l->wake_fd, &one, sizeof one);
}

void loop_ask(struct loop *l, const char *service, const char *domain, struct mk_wait *w)
{
	size_t service_n = strlen(service), n = strlen(domain) + 1;
	struct request *r = mk_alloc(sizeof *r + service_n + 1 + n);
	bool is_first;

	memcpy(r->key, service, service_n);
	r->key[service_n] = ' ';
	memcpy(r->key + service_n + 1, domain, n);
	r->wait = w;
	pthread_mutex_lock(&l->lock);
	is_first = l->asked == NULL;
	*l->asked_end = r;
	l->asked_end = &r->next;
	pthread_mutex_unlock(&l->lock);
	if (is_first)
		wake(l);
}

int loop_renew(struct loop *l, const struct settings *s)
{
	uint64_t stamp = resolver_stamp(s);
	struct resolver *r = resolver_new(l->inst, s, l->base), *unused;

	if (r == NULL)
		return -MK_EINVAL;
	pthread_mutex_lock(&l->lock);
	unused = l->next_resolver;
	l->next_resolver = r;
	l->stamp = stamp;
	pthread_mutex_unlock(&l->lock);
	resolver_free(&unused);
	wake(l);
	return 0;
}

/*
 * libunbound goes on repeating a cancelled query, and blames each timeout on the resolver, even if only one
 * domain's servers are dead. After 12 seconds without any answer it begins to refuse all queries, for
 * minutes. None of its options prevents that, but a new context does. A busy server keeps its cache.
 */
void loop_refresh(struct loop *l, const struct settings *s)
{
	bool is_stalled = !atomic_exchange(&l->has_answers, false) && l->has_late_queries;
	uint64_t stamp;

	pthread_mutex_lock(&l->lock);
	stamp = l->stamp;
	pthread_mutex_unlock(&l->lock);
	if (is_stalled || stamp != resolver_stamp(s))
		loop_renew(l, s);
}

/* ---- start and stop ---------------------------------------------------------------- */

static bool give_up(struct mk_map_node *n, void *)
{
	struct place *p = MK_CONTAINER(n, struct place, by_key.node);

	refuse(p->requests, MK_NAMES_STOPPED, "The server stops to look up names.");
	place_free(p);
	return true;
}

static void *run(void *arg)
{
	struct loop *l = arg;

	event_base_dispatch(l->base);
	/* No callbacks run for its pending queries. */
	resolver_free(&l->resolver);
	mk_map_each(&l->places, give_up, NULL);
	mk_map_fini(&l->places);
	return NULL;
}

static void loop_free(struct loop *l)
{
	resolver_free(&l->resolver);
	resolver_free(&l->next_resolver);
	if (l->woken != NULL)
		event_free(l->woken);
	if (l->going_on != NULL)
		event_free(l->going_on);
	if (l->base != NULL)
		event_base_free(l->base);
	if (l->wake_fd >= 0)
		close(l->wake_fd);
	pthread_mutex_destroy(&l->lock);
	mk_free(l);
}

/* Signals are for the main thread. */
static int thread_start(struct loop *l)
{
	sigset_t all, before;
	int r;

	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	r = pthread_create(&l->thread, NULL, run, l);
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	if (r == 0)
		pthread_setname_np(l->thread, "names");
	return r == 0 ? 0 : -MK_EIO;
}

int loop_start(struct mk_inst *i, const struct settings *s, struct loop **out)
{
	struct loop *l = mk_alloc(sizeof *l);
	int r = -MK_EIO;

	l->inst = i;
	mk_list_init(&l->waiting);
	mk_list_init(&l->ready);
	l->asked_end = &l->asked;
	pthread_mutex_init(&l->lock, NULL);
	l->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	l->base = event_base_new();
	if (l->wake_fd < 0 || l->base == NULL)
		goto fail;
	l->woken = event_new(l->base, l->wake_fd, EV_READ | EV_PERSIST, on_woken, l);
	l->going_on = event_new(l->base, -1, 0, on_ready, l);
	if (l->woken == NULL || l->going_on == NULL || event_add(l->woken, NULL) < 0)
		goto fail;
	l->stamp = resolver_stamp(s);
	l->resolver = resolver_new(i, s, l->base);
	r = l->resolver != NULL ? thread_start(l) : -MK_EINVAL;
	if (r < 0)
		goto fail;
	*out = l;
	return 0;
fail:
	loop_free(l);
	return r;
}

void loop_stop(struct loop **lp)
{
	struct loop *l = *lp;

	*lp = NULL;
	pthread_mutex_lock(&l->lock);
	l->stops = true;
	pthread_mutex_unlock(&l->lock);
	wake(l);
	pthread_join(l->thread, NULL);
	loop_free(l);
}
