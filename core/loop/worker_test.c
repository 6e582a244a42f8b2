/*
 * loop/worker_test.c - mailboxes, turns, stopping, the watchdog
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <poll.h>
#include <sched.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <unistd.h>
#include "base/assert.h"
#include "base/log.h"
#include "base/memory.h"
#include "loop/watchdog.h"
#include "loop/worker.h"

/* Waits for a condition that another thread makes true. */
#define WAIT_FOR(c)                                                           \
	do {                                                                  \
		mk_usec until_ = mk_now_usec() + 20000000;                    \
		bool is_so_;                                                  \
		while (!(is_so_ = (c)) && mk_now_usec() < until_)             \
			sched_yield();                                        \
		assert_true(is_so_);                                          \
	} while (0)

enum { PRODUCERS = 4, MESSAGES = 20000 };

struct note {
	struct mk_msg m;
	int who, i;
};
static struct mk_mailbox box;

static void *produce(void *arg)
{
	int who = *(int *)arg;

	for (int i = 0; i < MESSAGES; i++) {
		struct note *n = calloc(1, sizeof(*n));

		n->who = who;
		n->i = i;
		mk_mailbox_put(&box, &n->m);
	}
	return NULL;
}

static bool is_readable(int fd, int ms)
{
	struct pollfd p = { .fd = fd, .events = POLLIN };

	return poll(&p, 1, ms) == 1;
}

/* A kick costs both sides a system call. */
static void test_only_who_waits_is_kicked(void **state)
{
	struct mk_msg m[2] = { { NULL, NULL }, { NULL, NULL } };

	(void)state;
	assert_int_equal(mk_mailbox_init(&box), 0);
	mk_mailbox_put(&box, &m[0]);
	assert_true(is_readable(box.kick_fd, 0));      /* nobody said otherwise */
	mk_mailbox_unkick(&box);
	assert_ptr_equal(mk_mailbox_take(&box), &m[0]);
	mk_mailbox_unwatch(&box);
	mk_mailbox_put(&box, &m[0]);
	assert_false(is_readable(box.kick_fd, 0));
	assert_false(mk_mailbox_watch(&box));
	assert_ptr_equal(mk_mailbox_take(&box), &m[0]);
	assert_true(mk_mailbox_watch(&box));
	mk_mailbox_put(&box, &m[1]);
	assert_true(is_readable(box.kick_fd, 0));
	assert_ptr_equal(mk_mailbox_take(&box), &m[1]);
	mk_mailbox_fini(&box);
}

static void test_an_owner_is_idle_only_while_it_waits_without_messages(void **state)
{
	struct mk_msg m = { NULL, NULL };

	(void)state;
	assert_int_equal(mk_mailbox_init(&box), 0);
	assert_true(mk_mailbox_watch(&box));
	assert_true(mk_mailbox_is_idle(&box));
	mk_mailbox_add(&box, &m);
	assert_false(mk_mailbox_is_idle(&box));
	mk_mailbox_unwatch(&box);
	assert_ptr_equal(mk_mailbox_take(&box), &m);
	assert_false(mk_mailbox_is_idle(&box));
	mk_mailbox_fini(&box);
}

static void test_a_mailbox_keeps_each_senders_order(void **state)
{
	pthread_t t[PRODUCERS];
	int who[PRODUCERS], next[PRODUCERS] = { 0 }, got = 0;

	(void)state;
	assert_int_equal(mk_mailbox_init(&box), 0);
	assert_null(mk_mailbox_take(&box));
	assert_false(is_readable(box.kick_fd, 0));
	for (int i = 0; i < PRODUCERS; i++) {
		who[i] = i;
		assert_int_equal(pthread_create(&t[i], NULL, produce, &who[i]), 0);
	}
	while (got < PRODUCERS * MESSAGES) {
		if (mk_mailbox_watch(&box))
			assert_true(is_readable(box.kick_fd, 20000));  /* no lost kick  */
		mk_mailbox_unwatch(&box);
		mk_mailbox_unkick(&box);
		for (struct mk_msg *m = mk_mailbox_take(&box), *after; m != NULL; m = after) {
			struct note *n = MK_CONTAINER(m, struct note, m);

			after = m->next;
			assert_int_equal(n->i, next[n->who]++);
			free(n);
			got++;
		}
	}
	for (int i = 0; i < PRODUCERS; i++)
		pthread_join(t[i], NULL);
	assert_null(mk_mailbox_take(&box));
	mk_mailbox_fini(&box);
}

static _Atomic int inits, finis, hits;

static void on_init(struct mk_worker *w)
{
	assert_ptr_equal(w, mk_self);
	assert_true(w->now > 0);
	inits++;
}

static void on_fini(struct mk_worker *w)
{
	assert_ptr_equal(w, mk_self);
	finis++;
}

static void see(struct mk_worker *w, void *arg)
{
	unsigned *seen = arg;

	assert_ptr_equal(w, mk_self);
	assert_ptr_equal(w, mk_worker(w->index));
	assert_int_equal(w->index, *seen);
	(*seen)++;
}

static void never_fires(struct mk_wtimer *t)
{
	(void)t;
	fail();
}

static void start_own_timer(struct mk_worker *w)
{
	static _Thread_local struct mk_wtimer timer;

	(void)w;
	mk_wtimer_start(&timer, 3600 * 1000, never_fires);
}

/* The C library keeps the memory of a few ended threads, and unmaps that of the others. */
static void test_a_timer_in_a_workers_own_memory_may_run_at_the_stop(void **state)
{
	(void)state;
	assert_int_equal(mk_workers_start(24, start_own_timer, NULL), 0);
	mk_workers_stop();
}

static void test_start_call_stop(void **state)
{
	unsigned seen;

	(void)state;
	for (int round = 0; round < 3; round++) {
		inits = finis = 0;
		seen = 0;
		assert_int_equal(mk_workers_start(3, on_init, on_fini), 0);
		assert_int_equal(inits, 3);
		assert_int_equal(mk_worker_count, 3);
		mk_workers_call(see, &seen);
		assert_int_equal(seen, 3);
		mk_workers_stop();
		assert_int_equal(finis, 3);
		assert_int_equal(mk_worker_count, 0);
		mk_workers_stop();
	}
}

/* The order of things in a turn, as letters. */
static char trace[32];
static _Atomic size_t trace_n;
static struct mk_task task_a, task_b, at_end;
static struct note one, two;

static void letter(char c)
{
	trace[trace_n] = c;
	trace_n++;
}

static void run_b(struct mk_task *t) { (void)t; letter('b'); }

static void run_a(struct mk_task *t)
{
	letter('a');
	if (trace_n < 8)
		mk_worker_run(&task_b);                /* still in this turn    */
	assert_false(mk_list_linked(&t->node));
}

static void run_end(struct mk_task *t)
{
	letter('e');
	if (trace_n < 8) {
		mk_worker_at_turn_end(t);              /* in the next turn      */
		mk_worker_run(&task_a);
	}
}

static void on_one(struct mk_msg *m)
{
	(void)m;
	letter('1');
	mk_worker_at_turn_end(&at_end);
	mk_worker_at_turn_end(&at_end);
	mk_worker_run(&task_a);
	mk_worker_run(&task_a);
	mk_worker_post(mk_self, &two.m);
}

static void on_two(struct mk_msg *m)
{
	(void)m;
	letter('2');
}

static void test_a_turn_has_an_order(void **state)
{
	(void)state;
	task_a.run = run_a;
	task_b.run = run_b;
	at_end.run = run_end;
	one.m.fn = on_one;
	two.m.fn = on_two;
	assert_int_equal(mk_workers_start(1, NULL, NULL), 0);
	mk_worker_post(mk_worker(0), &one.m);
	WAIT_FOR(trace_n >= 8);
	mk_workers_stop();
	/* A message, tasks, the end; then what those two asked for. */
	assert_memory_equal(trace, "1abe2abe", 8);
	assert_int_equal(trace_n, 8);
}

/* A task that always queues itself again must not starve the mailbox. */
static struct mk_task endless;
static _Atomic bool enough;
static uint64_t rounds;

static void run_endless(struct mk_task *t)
{
	rounds++;
	if (!enough)
		mk_worker_run(t);
}

static void start_endless(struct mk_worker *w, void *arg)
{
	(void)w;
	(void)arg;
	endless.run = run_endless;
	mk_worker_run(&endless);
}

static void stop_endless(struct mk_worker *w, void *arg)
{
	(void)w;
	(void)arg;
	enough = true;
}

static void test_busy_tasks_let_messages_in(void **state)
{
	(void)state;
	assert_int_equal(mk_workers_start(1, NULL, NULL), 0);
	mk_workers_call(start_endless, NULL);
	mk_workers_call(stop_endless, NULL);
	mk_workers_stop();
	assert_true(rounds > 0);
}

/* Copies of a message, each of which leaves a write for the end of its turn. */
enum { COPIES = 5000 };
static struct copy { struct mk_task task, write; uint64_t turn; int place; } copies[COPIES];
static _Atomic int copies_written;

static void write_copy(struct mk_task *t)
{
	struct copy *c = MK_CONTAINER(t, struct copy, write);

	assert_int_equal(c->turn, mk_self->turns);
	c->place = copies_written;
	copies_written++;
}

static void run_copy(struct mk_task *t)
{
	struct copy *c = MK_CONTAINER(t, struct copy, task);

	c->turn = mk_self->turns;
	mk_worker_at_turn_end(&c->write);
}

static void send_copies(struct mk_worker *, void *n)
{
	copies_written = 0;
	for (int k = 0; k < *(int *)n; k++) {
		copies[k] = (struct copy){ .task.run = run_copy, .write.run = write_copy };
		mk_worker_run(&copies[k].task);
	}
}

static int most_copies_in_a_turn(int n)
{
	int most = 0;

	mk_workers_call(send_copies, &n);
	WAIT_FOR(copies_written == n);
	for (int k = 0, first = 0; k < n; k++) {
		assert_int_equal(copies[k].place, k);
		first = copies[k].turn == copies[first].turn ? first : k;
		most = k - first >= most ? k - first + 1 : most;
	}
	return most;
}

static void test_a_turn_writes_to_few_unless_the_worker_stays_behind(void **state)
{
	(void)state;
	assert_int_equal(mk_workers_start(1, NULL, NULL), 0);
	assert_in_range(most_copies_in_a_turn(1000), 2, 64);
	assert_in_range(most_copies_in_a_turn(COPIES), 1000, COPIES);
	assert_in_range(most_copies_in_a_turn(1000), 2, 64);
	mk_workers_stop();
}

struct turn_seen { uint64_t turns; size_t bytes; };

static void use_turn(struct mk_worker *w, void *arg)
{
	struct turn_seen *s = arg;

	s->turns = w->turns;
	s->bytes = mk_arena_bytes(&w->turn);
	memset(mk_arena_alloc(&w->turn, 100000), 1, 100000);
}

static void test_turn_memory_ends_with_the_turn(void **state)
{
	struct turn_seen a, b;

	(void)state;
	assert_int_equal(mk_workers_start(1, NULL, NULL), 0);
	mk_workers_call(use_turn, &a);
	mk_workers_call(use_turn, &b);
	mk_workers_stop();
	assert_true(b.turns > a.turns);
	assert_true(a.bytes <= MK_ARENA_CHUNK && b.bytes <= MK_ARENA_CHUNK);
}

/* Messages that go round the workers, still under way when they stop. */
struct traveller {
	struct mk_msg m;
	int left;
};

static void travel(struct mk_msg *m)
{
	struct traveller *t = MK_CONTAINER(m, struct traveller, m);

	if (t->left-- == 0) {
		hits++;
		free(t);
		return;
	}
	mk_worker_post(mk_worker((mk_self->index + 1) % mk_worker_count), m);
}

static void test_what_was_posted_before_the_stop_is_run(void **state)
{
	(void)state;
	assert_int_equal(mk_workers_start(3, NULL, NULL), 0);
	hits = 0;
	for (int i = 0; i < 300; i++) {
		struct traveller *t = calloc(1, sizeof(*t));

		t->m.fn = travel;
		t->left = 2;
		mk_worker_post(mk_worker((unsigned)i % 3), &t->m);
	}
	mk_workers_stop();
	assert_int_equal(hits, 300);
}

/* The clock of a turn that begins with an event, without mailbox or timer. */
static int pipe_fd[2];
static struct mk_watch pipe_watch;
static mk_usec event_now;
static _Atomic bool event_seen;

static void on_pipe(struct mk_watch *w, unsigned events)
{
	char c;

	assert_int_equal(events, MK_WATCH_IN);
	assert_int_equal(read(w->fd, &c, 1), 1);
	event_now = mk_self->now;
	assert_true(mk_self->busy_since == mk_self->now);
	event_seen = true;
}

static const struct mk_watch_ops pipe_ops = { .event = on_pipe };

static void watch_pipe(struct mk_worker *w, void *arg)
{
	(void)w;
	if (arg != NULL)
		mk_watch_init(&pipe_watch, pipe_fd[0], &pipe_ops);
	mk_watch_set(&pipe_watch, arg != NULL ? MK_WATCH_IN : 0);
}

/* Each event leaves a task; so many events at once that they are several turns. */
enum { EVENTS = 3 * MK_WATCH_BATCH + 1 };
static struct ready {
	struct mk_task task, end;
	struct mk_watch watch;
} ready[EVENTS];
static _Atomic unsigned came, ran, ended, behind;

static void task_ran(struct mk_task *t)
{
	(void)t;
	if (came - ++ran > behind)
		behind = came - ran;
}

static void turn_ended(struct mk_task *t)
{
	(void)t;
	ended++;
}

static void on_ready(struct mk_watch *w, unsigned events)
{
	(void)events;
	came++;
	mk_worker_run(&MK_CONTAINER(w, struct ready, watch)->task);
	mk_worker_at_turn_end(&ready[0].end);
	mk_watch_set(w, 0);
	close(w->fd);
}
static const struct mk_watch_ops ready_ops = { .event = on_ready };

static void all_at_once(struct mk_worker *w, void *arg)
{
	(void)w;
	(void)arg;
	for (unsigned i = 0; i < EVENTS; i++) {
		mk_list_init(&ready[i].task.node);
		ready[i].task.run = task_ran;
		mk_watch_init(&ready[i].watch, eventfd(1, EFD_CLOEXEC), &ready_ops);
		mk_watch_set(&ready[i].watch, MK_WATCH_IN);
	}
	mk_list_init(&ready[0].end.node);
	ready[0].end.run = turn_ended;
}

static void test_many_events_are_several_turns(void **state)
{
	(void)state;
	assert_int_equal(mk_workers_start(1, NULL, NULL), 0);
	mk_workers_call(all_at_once, NULL);
	WAIT_FOR(ran == EVENTS && ended == 4);
	mk_workers_stop();
	assert_int_equal(came, EVENTS);
	assert_in_range(behind, 1, MK_WATCH_BATCH - 1);
	assert_int_equal(ended, 4);
}

/* The first of two that came together stops the other: it isn't called. */
static struct mk_watch pair[2];
static unsigned pair_calls;

static void on_pair(struct mk_watch *w, unsigned events)
{
	(void)events;
	pair_calls++;
	for (unsigned i = 0; i < 2; i++) {
		mk_watch_set(&pair[i], 0);
		close(pair[i].fd);
	}
	(void)w;
}
static const struct mk_watch_ops pair_ops = { .event = on_pair };

static void watch_pair(struct mk_worker *w, void *arg)
{
	(void)w;
	(void)arg;
	for (unsigned i = 0; i < 2; i++) {
		mk_watch_init(&pair[i], eventfd(1, EFD_CLOEXEC), &pair_ops);
		mk_watch_set(&pair[i], MK_WATCH_IN);
	}
}

static void nothing(struct mk_worker *w, void *arg)
{
	(void)w;
	(void)arg;
}

static void test_what_is_stopped_is_not_called(void **state)
{
	(void)state;
	pair_calls = 0;
	assert_int_equal(mk_workers_start(1, NULL, NULL), 0);
	mk_workers_call(watch_pair, NULL);
	for (int i = 0; i < 3; i++)
		mk_workers_call(nothing, NULL);
	mk_workers_stop();
	assert_int_equal(pair_calls, 1);
}

static void test_now_is_fresh_in_an_event(void **state)
{
	(void)state;
	assert_int_equal(pipe(pipe_fd), 0);
	assert_int_equal(mk_workers_start(1, NULL, NULL), 0);
	mk_workers_call(watch_pipe, pipe_fd);
	WAIT_FOR(atomic_load(&mk_worker(0)->busy_since) == 0);
	usleep(300000);                                /* makes a stale now old */
	mk_usec written = mk_now_usec();
	assert_int_equal(write(pipe_fd[1], "x", 1), 1);
	WAIT_FOR(event_seen);
	mk_workers_call(watch_pipe, NULL);
	mk_workers_stop();
	assert_in_range(event_now, written, mk_now_usec());
	close(pipe_fd[0]);
	close(pipe_fd[1]);
}

static struct mk_watch late[2];
static struct mk_wtimer first_timer;
static _Atomic int second_seen;

static void not_needed(struct mk_watch *w, unsigned step) { (void)w, (void)step; }

static void on_second(struct mk_watch *w, unsigned events)
{
	(void)events;
	assert_ptr_equal(w, &late[1]);
	mk_watch_set(w, 0);
	second_seen++;
}

static void stop_the_first(struct mk_wtimer *t)
{
	(void)t;
	mk_watch_set(&late[0], 0);
}

/* Both have something to say, and the timer is due, when the next turn begins. */
static void be_late(struct mk_worker *w, void *fd)
{
	static const struct mk_watch_ops ops = { .event = on_second, .soon = not_needed };

	(void)w;
	for (int i = 0; i < 2; i++) {
		mk_watch_init(&late[i], ((int *)fd)[i], &ops);
		mk_watch_set(&late[i], MK_WATCH_IN);
	}
	mk_wtimer_start(&first_timer, 1, stop_the_first);
	usleep(300000);
}

static void test_a_timer_may_stop_what_is_about_to_be_called(void **state)
{
	int fd[2] = { eventfd(1, EFD_NONBLOCK), eventfd(1, EFD_NONBLOCK) };

	(void)state;
	assert_int_equal(mk_workers_start(1, NULL, NULL), 0);
	mk_workers_call(be_late, fd);
	WAIT_FOR(second_seen == 1);
	mk_workers_stop();
	close(fd[0]);
	close(fd[1]);
}

static char said[512];
static _Atomic int said_n;
static _Atomic bool may_go_on;

static void keep_line(const char *line, size_t n)
{
	if (strstr(line, "hangs") == NULL)
		return;
	memcpy(said, line, n < sizeof(said) ? n + 1 : sizeof(said) - 1);
	said_n++;
}

static void get_stuck(struct mk_msg *m)
{
	(void)m;
	atomic_store(&mk_self->doing, "slowpoke");
	while (!may_go_on)
		sched_yield();
	atomic_store(&mk_self->doing, NULL);
}

static void test_the_watchdog_names_who_is_stuck_once(void **state)
{
	struct mk_msg m = { .fn = get_stuck };

	(void)state;
	mk_log_capture(keep_line);
	assert_int_equal(mk_workers_start(2, NULL, NULL), 0);
	mk_worker_post(mk_worker(1), &m);
	/* It watches this turn only: on a busy machine any other may take 50 ms, too. */
	WAIT_FOR(atomic_load(&mk_worker(1)->doing) != NULL);
	WAIT_FOR(atomic_load(&mk_worker(0)->busy_since) == 0);
	mk_watchdog_start(50);
	WAIT_FOR(said_n > 0);
	usleep(350000);                                /* time to say it again  */
	mk_watchdog_stop();
	may_go_on = true;
	mk_workers_stop();
	mk_log_capture(NULL);
	assert_int_equal(said_n, 1);
	assert_non_null(strstr(said, "worker=1 "));
	assert_non_null(strstr(said, "doing=slowpoke"));
}

/* The hang begins after the watchdog has gone to sleep, and with each of two starts. */
static void test_a_sleeping_watchdog_notices_a_hang(void **state)
{
	struct mk_msg m = { .fn = get_stuck };

	(void)state;
	mk_log_capture(keep_line);
	assert_int_equal(mk_workers_start(1, NULL, NULL), 0);
	for (int k = 0; k < 2; k++) {
		may_go_on = false;
		mk_watchdog_start(50);
		usleep(120000);
		WAIT_FOR(atomic_load(&mk_watchdog_sleeps));
		said_n = 0;
		mk_worker_post(mk_worker(0), &m);
		WAIT_FOR(said_n > 0 && atomic_load(&mk_worker(0)->doing) != NULL);
		may_go_on = true;
		WAIT_FOR(atomic_load(&mk_worker(0)->busy_since) == 0);
		mk_watchdog_stop();
	}
	mk_workers_stop();
	mk_log_capture(NULL);
}

/* A ball that goes to and fro between two workers. */
struct ball { struct mk_msg m; int left; };

static void hit(struct mk_msg *m)
{
	struct ball *b = MK_CONTAINER(m, struct ball, m);

	if (--b->left > 0)
		mk_worker_post(mk_worker(1 - mk_self->index), m);
}

static struct mk_watch outside;
static struct mk_wtimer soon;
static _Atomic int heard;

static void on_outside(struct mk_watch *w, unsigned events)
{
	eventfd_t n;

	(void)events;
	assert_int_equal(eventfd_read(w->fd, &n), 0);
	heard++;
}

static void on_soon(struct mk_wtimer *t)
{
	(void)t;
	heard++;
}

static void listen_outside(struct mk_worker *w, void *fd)
{
	static const struct mk_watch_ops ops = { .event = on_outside };

	if (w->index != 0)
		return;
	mk_watch_init(&outside, *(int *)fd, &ops);
	mk_watch_set(&outside, MK_WATCH_IN);
	mk_wtimer_start(&soon, 1, on_soon);
}

static void listen_no_more(struct mk_worker *w, void *arg)
{
	(void)arg;
	if (w->index == 0)
		mk_watch_set(&outside, 0);
}

static void test_hushed_workers_only_end_what_they_do(void **state)
{
	struct ball ball = { .m.fn = hit, .left = 100000 };
	int fd = eventfd(0, EFD_NONBLOCK);

	(void)state;
	heard = 0;
	assert_int_equal(mk_workers_start(2, NULL, NULL), 0);
	mk_workers_hush(true);
	mk_workers_call(listen_outside, &fd);
	assert_int_equal(eventfd_write(fd, 1), 0);
	mk_worker_post(mk_worker(0), &ball.m);
	WAIT_FOR(mk_workers_are_quiet());
	assert_int_equal(ball.left, 0);
	assert_int_equal(heard, 0);
	mk_workers_hush(false);
	WAIT_FOR(heard == 2);
	mk_workers_call(listen_no_more, NULL);
	mk_workers_stop();
	close(fd);
}

static void stop_the_next_timer(struct mk_worker *w, void *wait_ms)
{
	struct mk_wtimer first = { 0 }, second = { 0 };

	w->now = (mk_usec)64 * MK_TICK_USEC;   /* the wheel has just come round     */
	mk_wtimer_start(&first, 200, on_soon);
	mk_wtimer_start(&second, 900, on_soon);
	mk_wtimer_stop(&first);
	*(int *)wait_ms = mk_wheel_wait(&w->wheel, w->now);
	mk_wtimer_stop(&second);
}

static void test_a_stopped_timer_wakes_nobody(void **state)
{
	int wait_ms = 0;

	(void)state;
	assert_int_equal(mk_workers_start(1, NULL, NULL), 0);
	mk_workers_call(stop_the_next_timer, &wait_ms);
	mk_workers_stop();
	assert_int_equal(wait_ms, 900);
}

static struct mk_watch parting;
static _Atomic int parted;

static void on_parting(struct mk_watch *w, unsigned events)
{
	eventfd_t n;

	(void)events;
	assert_int_equal(eventfd_read(w->fd, &n), 0);
	parted++;
}

static bool yes(const struct mk_watch *w) { return w == &parting; }

static void listen_to_parting(struct mk_worker *w, void *fd)
{
	static const struct mk_watch_ops ops = { .event = on_parting, .is_last = yes };

	if (w->index != 0)
		return;
	mk_watch_init(&parting, *(int *)fd, &ops);
	mk_watch_set(&parting, MK_WATCH_IN);
}

static void listen_no_more_to_parting(struct mk_worker *w, void *arg)
{
	(void)arg;
	if (w->index == 0)
		mk_watch_set(&parting, 0);
}

/* Another process goes on with all others: nothing may be taken from them. */
static void test_the_last_workers_hear_only_what_is_being_closed(void **state)
{
	int fd = eventfd(0, EFD_NONBLOCK), last = eventfd(0, EFD_NONBLOCK);
	eventfd_t n = 0;

	(void)state;
	heard = parted = 0;
	assert_int_equal(mk_workers_start(2, NULL, NULL), 0);
	mk_workers_hush(true);
	mk_workers_call(listen_outside, &fd);
	mk_workers_call(listen_to_parting, &last);
	assert_int_equal(eventfd_write(fd, 1), 0);
	mk_workers_hear_last();
	for (int i = 1; i <= 20; i++) {
		assert_int_equal(eventfd_write(last, 1), 0);
		WAIT_FOR(parted == i);
		usleep(10000);                         /* the timer's           */
	}
	assert_int_equal(heard, 0);
	assert_int_equal(eventfd_read(fd, &n), 0);
	assert_int_equal(n, 1);
	mk_workers_call(listen_no_more_to_parting, NULL);
	mk_workers_stop();
	close(fd);
	close(last);
}

static _Atomic unsigned met;

static void meet(struct mk_worker *w, void *arg)
{
	mk_usec until = mk_now_usec() + 10000000;

	(void)w;
	(void)arg;
	met++;
	while (met < 3 && mk_now_usec() < until)
		sched_yield();
	assert_int_equal(met, 3);
}

static void test_workers_can_be_called_together(void **state)
{
	(void)state;
	assert_int_equal(mk_workers_start(3, NULL, NULL), 0);
	mk_workers_call_together(meet, NULL);
	assert_int_equal(met, 3);
	mk_workers_stop();
}

static _Atomic bool is_prepared;
static _Atomic int posts_seen, posts_early;

static void prepare(void)
{
	/* Time for the other worker to run what it has got too early. */
	poll(NULL, 0, 50);
	is_prepared = true;
}

static void see_post(struct mk_msg *m)
{
	if (!is_prepared || MK_CONTAINER(m, struct note, m)->i != posts_seen)
		posts_early++;
	posts_seen++;
}

static void post_before_and_after_output(struct mk_worker *w, void *arg)
{
	struct note *notes = arg;

	if (w->index != 0)
		return;
	mk_worker_before_output(prepare);
	mk_worker_post(mk_worker(1), &notes[0].m);
	mk_worker_post(mk_worker(1), &notes[1].m);
	mk_worker_prepare_output();
	mk_worker_post(mk_worker(1), &notes[2].m);
	/* Nothing is written to a socket after this one, so the end of the turn sends it. */
	mk_worker_before_output(prepare);
	mk_worker_post(mk_worker(1), &notes[3].m);
}

static void test_posts_wait_for_what_precedes_output(void **state)
{
	struct note notes[4];

	(void)state;
	for (int i = 0; i < 4; i++)
		notes[i] = (struct note){ .m.fn = see_post, .i = i };
	assert_int_equal(mk_workers_start(2, NULL, NULL), 0);
	mk_workers_call_together(post_before_and_after_output, notes);
	WAIT_FOR(posts_seen == 4);
	mk_workers_stop();
	assert_int_equal(posts_early, 0);
}

static _Atomic bool is_behind;

static void stay_behind(struct mk_task *t)
{
	if (is_behind)
		mk_worker_run(t);
}

static void on_endless_input(struct mk_watch *w, unsigned events)
{
	(void)w, (void)events;
	heard++;
}

static void read_or_fall_behind(struct mk_worker *w, void *fd)
{
	static const struct mk_watch_ops ops = { .event = on_endless_input };
	static struct mk_task task = { .run = stay_behind };

	if (w->index == 0) {
		mk_watch_init(&outside, *(int *)fd, &ops);
		mk_watch_set(&outside, MK_WATCH_IN);
	} else {
		mk_worker_run(&task);
	}
}

static void await_turns(unsigned worker, unsigned n)
{
	uint64_t goal = mk_worker(worker)->turns + n;

	WAIT_FOR(mk_worker(worker)->turns >= goal);
}

/* A worker that reads less does so ten times a second, so WAIT_FOR would give up before UNLIMITED. */
static void test_all_read_less_while_memory_is_short_and_one_is_behind(void **state)
{
	enum { UNLIMITED = 1000, REST_USEC = 100000 };
	int fd = eventfd(1, EFD_NONBLOCK);
	mk_usec began;

	(void)state;
	is_behind = true;
	mk_memory_set_limits(INT64_MAX, INT64_MAX);
	assert_int_equal(mk_workers_start(2, NULL, NULL), 0);
	mk_workers_call(read_or_fall_behind, &fd);
	await_turns(1, 2);
	heard = 0;
	WAIT_FOR(heard >= UNLIMITED);

	mk_workers_hush(true);         /* so that none measures with the old limit */
	mk_memory_set_limits(4096, INT64_MAX);
	mk_workers_hush(false);
	await_turns(1, 2);
	await_turns(0, 2);
	began = mk_now_usec();
	heard = 0;
	WAIT_FOR(heard >= 4);
	assert_true(mk_now_usec() - began >= REST_USEC);       /* on a slow machine, too */

	is_behind = false;
	WAIT_FOR(heard >= UNLIMITED);
	mk_workers_call(listen_no_more, NULL);
	mk_workers_stop();
	mk_memory_set_limits(INT64_MAX, INT64_MAX);
	close(fd);
}

static struct mk_msg broadcast[41];

static void count_hit(struct mk_msg *m)
{
	(void)m;
	hits++;
}

/* Gives the other worker the time to fall asleep after each post. */
static void post_broadcast(struct mk_worker *w, void *ends_with_plain_post)
{
	struct mk_worker *other = mk_worker(0);

	if (w == other)
		return;
	for (int i = 0; i < 40; i++) {
		WAIT_FOR(other->mailbox.is_watched);
		usleep(100);
		mk_worker_post_batched(other, &broadcast[i]);
	}
	if (*(bool *)ends_with_plain_post) {
		mk_worker_post(other, &broadcast[40]);
		WAIT_FOR(hits == 41);
	}
}

static void test_a_broadcast_wakes_a_worker_once_and_holds_up_no_other_post(void **state)
{
	(void)state;
	for (int i = 0; i < 41; i++)
		broadcast[i].fn = count_hit;
	for (int plain = 0; plain < 2; plain++) {
		eventfd_t kicks = 0;

		hits = 0;
		assert_int_equal(mk_workers_start(2, NULL, NULL), 0);
		mk_workers_call(post_broadcast, &(bool){ plain });
		WAIT_FOR(hits == 40 + plain);
		assert_int_equal(eventfd_read(mk_worker(0)->mailbox.kick_fd, &kicks), 0);
		mk_workers_stop();
		assert_in_range(kicks, 1, 2);          /* mk_workers_call may have needed one */
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_only_who_waits_is_kicked),
		cmocka_unit_test(test_an_owner_is_idle_only_while_it_waits_without_messages),
		cmocka_unit_test(test_a_mailbox_keeps_each_senders_order),
		cmocka_unit_test(test_start_call_stop),
		cmocka_unit_test(test_a_timer_in_a_workers_own_memory_may_run_at_the_stop),
		cmocka_unit_test(test_a_broadcast_wakes_a_worker_once_and_holds_up_no_other_post),
		cmocka_unit_test(test_a_turn_has_an_order),
		cmocka_unit_test(test_many_events_are_several_turns),
		cmocka_unit_test(test_busy_tasks_let_messages_in),
		cmocka_unit_test(test_a_turn_writes_to_few_unless_the_worker_stays_behind),
		cmocka_unit_test(test_turn_memory_ends_with_the_turn),
		cmocka_unit_test(test_what_was_posted_before_the_stop_is_run),
		cmocka_unit_test(test_what_is_stopped_is_not_called),
		cmocka_unit_test(test_a_stopped_timer_wakes_nobody),
		cmocka_unit_test(test_now_is_fresh_in_an_event),
		cmocka_unit_test(test_a_timer_may_stop_what_is_about_to_be_called),
		cmocka_unit_test(test_the_watchdog_names_who_is_stuck_once),
		cmocka_unit_test(test_a_sleeping_watchdog_notices_a_hang),
		cmocka_unit_test(test_hushed_workers_only_end_what_they_do),
		cmocka_unit_test(test_the_last_workers_hear_only_what_is_being_closed),
		cmocka_unit_test(test_workers_can_be_called_together),
		cmocka_unit_test(test_posts_wait_for_what_precedes_output),
		cmocka_unit_test(test_all_read_less_while_memory_is_short_and_one_is_behind),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
