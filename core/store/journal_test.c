/*
 * store/journal_test.c - what was written is there again, whatever happens
 *
 * Real workers, a directory of its own per test, small segments. What dies is
 * a child process, by SIGKILL; what a machine loses is made by hand in copies
 * of a file.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>
#include "base/log.h"
#include "base/uid.h"
#include "conf/node.h"
#include "store/crc32c.h"
#include "store/journal_inner.h"
#include "store/segment.h"

#define WAIT_FOR(c)                                                           \
	do {                                                                  \
		mk_usec until_ = mk_now_usec() + 30000000;                    \
		bool is_so_;                                                  \
		while (!(is_so_ = (c)) && mk_now_usec() < until_)             \
			usleep(50);                                           \
		assert_true(is_so_);                                          \
	} while (0)

enum { MOST = 1 << 17 };               /* stanzas in one test               */

/* ---- tools --------------------------------------------------------------------- */

static char dir[64];
static struct mk_jid *from_jid, *to_jid;

static void quiet(const char *line, size_t n)
{
	(void)line;
	(void)n;
}

static void dir_empty(void)
{
	DIR *d = opendir(dir);
	struct dirent *e;

	while (d != NULL && (e = readdir(d)) != NULL)
		if (e->d_name[0] != '.')
			unlinkat(dirfd(d), e->d_name, 0);
	if (d != NULL)
		closedir(d);
}

static unsigned dir_files(const char *ending)
{
	DIR *d = opendir(dir);
	struct dirent *e;
	unsigned n = 0;

	while (d != NULL && (e = readdir(d)) != NULL) {
		size_t len = strlen(e->d_name), k = strlen(ending);

		n += e->d_name[0] != '.' && len >= k && strcmp(e->d_name + len - k, ending) == 0;
	}
	if (d != NULL)
		closedir(d);
	return n;
}

static int setup(void **state)
{
	(void)state;
	snprintf(dir, sizeof(dir), "./journal-test-XXXXXX");
	assert_non_null(mkdtemp(dir));
	mk_log_capture(quiet);
	mk_journal_fdatasync = fdatasync;
	mk_journal_pwrite = pwrite;
	assert_int_equal(mk_jid_parsez("juliet@example.com/balcony", &from_jid), 0);
	assert_int_equal(mk_jid_parsez("romeo@example.net", &to_jid), 0);
	return 0;
}

static int teardown(void **state)
{
	(void)state;
	mk_jid_unref(&from_jid);
	mk_jid_unref(&to_jid);
	mk_log_capture(NULL);
	dir_empty();
	return rmdir(dir);
}

static int try_open(unsigned workers, int64_t segment, int64_t max, int64_t sync_ms)
{
	struct mk_journal_conf c = { dir, segment, max, sync_ms, workers, false, 0, false };

	return mk_journal_open(&c, NULL);
}

static void open_with(unsigned workers, int64_t segment, int64_t max, int64_t sync_ms)
{
	assert_int_equal(try_open(workers, segment, max, sync_ms), 0);
}

struct on {
	unsigned index;
	void (*fn)(void *arg);
	void *arg;
};
static void on_one(struct mk_worker *w, void *arg)
{
	struct on *o = arg;

	if (w->index == o->index)
		o->fn(o->arg);
}
/* fn(arg) on that worker; waits for it. */
static void on_worker(unsigned index, void (*fn)(void *arg), void *arg)
{
	struct on o = { index, fn, arg };

	mk_workers_call(on_one, &o);
}

static void body_make(char *out, unsigned number, unsigned size)
{
	for (unsigned i = 0; i < size; i++)
		out[i] = "abcdefghijklmnopqrstuvwxyz <&'\">"[(number * 7 + i * (1 + number % 5)) % 32];
}

static unsigned size_of(unsigned number) { return 40 + number * 37 % 400; }

static struct mk_stanza *stanza_make(unsigned number)
{
	struct mk_stanza *s = mk_stanza_new(MK_MESSAGE, "chat", from_jid, to_jid);
	char id[16], body[512];

	snprintf(id, sizeof(id), "%u", number);
	body_make(body, number, size_of(number));
	mk_stanza_set_id(s, id);
	mk_elem_add_text(s->root, "body", NULL, (struct mk_str){ body, size_of(number) });
	s->time_ms = 1700000000000 + number;
	mk_stanza_seal(s);
	return s;
}

/* Its number, all of it being as it was made; asserts otherwise. */
static unsigned stanza_check(const struct mk_stanza *s)
{
	unsigned number = (unsigned)strtoul(mk_stanza_id(s), NULL, 10);
	char body[512];

	body_make(body, number, size_of(number));
	assert_true(mk_str_eq(mk_elem_child_text(s->root, "body", NULL),
	                      (struct mk_str){ body, size_of(number) }));
	assert_true(mk_jid_eq(s->from, from_jid));
	assert_true(mk_jid_eq(s->to, to_jid));
	assert_int_equal(s->time_ms, 1700000000000 + number);
	assert_int_equal(s->type, MK_TYPE_CHAT);
	assert_true(s->uid != 0 && s->journal != NULL);
	assert_int_equal(s->flags & (MK_STANZA_REPLAYED | MK_STANZA_SEALED), MK_STANZA_REPLAYED);
	return number;
}

/* Of one test. */
static struct mk_stanza *held[MOST];
static uint8_t seen[MOST];
static unsigned seen_n;
static int64_t last_uid;
static bool keep_seen;

static void on_replay(void *arg, struct mk_stanza *s)
{
	unsigned number = stanza_check(s);

	(void)arg;
	assert_true(s->uid > last_uid);
	last_uid = s->uid;
	assert_true(number < MOST && !seen[number]);
	seen[number] = 1;
	seen_n++;
	if (keep_seen)
		held[number] = s;
	else
		mk_stanza_unref(&s);
}

static unsigned replay(bool keep)
{
	memset(seen, 0, sizeof(seen));
	seen_n = 0;
	last_uid = 0;
	keep_seen = keep;
	assert_int_equal(mk_journal_replay(on_replay, NULL), 0);
	return seen_n;
}

/* What would be handed back, which stays. */
static unsigned look(unsigned workers)
{
	unsigned n;

	open_with(workers, 16384, 1 << 20, 0);
	mk_journal_freeze();
	n = replay(false);
	mk_journal_close();
	return n;
}

struct range {
	unsigned from, to;
	int64_t last;                  /* position, or the error that ended it  */
	unsigned done;
};
static void write_range(void *arg)
{
	struct range *r = arg;

	for (unsigned i = r->from; i < r->to; i++) {
		struct mk_stanza *s = stanza_make(i);
		int64_t position = mk_journal_write(s);

		if (position < 0) {
			mk_stanza_unref(&s);
			r->last = position;
			return;
		}
		assert_true(position > r->last);
		r->last = position;
		held[i] = s;
		r->done++;
	}
}

static void drop_range(unsigned from, unsigned to, unsigned step)
{
	for (unsigned i = from; i < to; i += step)
		if (held[i] != NULL)
			mk_stanza_unref(&held[i]);
}

struct task {
	struct mk_task t;
	int64_t position;
	int64_t synced_then;
	_Atomic bool done;
};
static void task_run(struct mk_task *t)
{
	struct task *x = MK_CONTAINER(t, struct task, t);

	x->synced_then = mk_journal_synced(MK_DURABLE_WAL);
	atomic_store(&x->done, true);
}
static void task_wait(void *arg)
{
	struct task *x = arg;

	x->t.run = task_run;
	mk_journal_wait(x->position, &x->t);
}
static void task_wait_newest(void *arg)
{
	struct task *x = arg;

	x->position = mk_journal_synced(MK_DURABLE_ASYNC);
	task_wait(x);
}
static struct task task_for(int64_t position) { return (struct task){ .position = position }; }

/* ---- checksums -------------------------------------------------------------------- */

static void test_crc32c_is_that_of_rfc_3720(void **state)
{
	unsigned char b[32];

	(void)state;
	memset(b, 0, 32);
	assert_int_equal(mk_crc32c(0, b, 32), 0x8a9136aa);
	assert_int_equal(mk_crc32c_table(0, b, 32), 0x8a9136aa);
	memset(b, 0xff, 32);
	assert_int_equal(mk_crc32c(0, b, 32), 0x62a8ab43);
	for (int i = 0; i < 32; i++)
		b[i] = (unsigned char)i;
	assert_int_equal(mk_crc32c(0, b, 32), 0x46dd794e);
	for (int i = 0; i < 32; i++)
		b[i] = (unsigned char)(31 - i);
	assert_int_equal(mk_crc32c(0, b, 32), 0x113fdb5c);
	assert_int_equal(mk_crc32c(0, "123456789", 9), 0xe3069283);
	for (size_t n = 0; n <= 32; n++)
		for (size_t cut = 0; cut <= n; cut++)
			assert_int_equal(mk_crc32c(mk_crc32c(7, b, cut), b + cut, n - cut),
			                 mk_crc32c_table(7, b, n));
}

/* ---- writing and reading back -------------------------------------------------------- */

static void test_what_was_not_retired_comes_back(void **state)
{
	struct range r = { 0, 200, 0, 0 };

	(void)state;
	assert_int_equal(mk_workers_start(2, NULL, NULL), 0);
	open_with(2, 16384, 1 << 20, 1);
	assert_int_equal(replay(false), 0);
	on_worker(0, write_range, &r);
	assert_int_equal(r.done, 200);
	drop_range(0, 200, 2);
	mk_journal_freeze();
	drop_range(0, 200, 1);
	mk_workers_stop();
	mk_journal_close();

	for (unsigned round = 0; round < 2; round++) {
		assert_int_equal(look(1), 100);
		for (unsigned i = 0; i < 200; i++)
			assert_int_equal(seen[i], i % 2);
	}
	/* Let go by whom they were given to, they are gone. */
	open_with(3, 8192, 1 << 20, 1);
	assert_int_equal(replay(true), 100);
	drop_range(0, 100, 1);
	mk_journal_freeze();
	drop_range(100, 200, 1);
	mk_journal_close();
	assert_int_equal(look(1), 50);
	open_with(3, 8192, 1 << 20, 1);
	assert_int_equal(replay(false), 50);
	mk_journal_close();
	assert_int_equal(dir_files(""), 0);
}

/* It is read in steps, as far as there are records. */
static void test_a_large_file_comes_back_whole(void **state)
{
	struct range r = { 0, 1500, 0, 0 };

	(void)state;
	assert_int_equal(mk_workers_start(1, NULL, NULL), 0);
	open_with(1, 1 << 20, 8 << 20, 1);
	assert_int_equal(replay(false), 0);
	on_worker(0, write_range, &r);
	assert_int_equal(r.done, 1500);
	mk_journal_freeze();
	drop_range(0, 1500, 1);
	mk_workers_stop();
	mk_journal_close();
	assert_int_equal(look(1), 1500);
}

static void test_a_wait_ends_when_it_is_durable(void **state)
{
	struct range r = { 0, 10, 0, 0 };
	struct mk_journal_stats st;

	(void)state;
	assert_int_equal(mk_workers_start(1, NULL, NULL), 0);
	open_with(1, 16384, 1 << 20, 2);
	for (unsigned round = 0; round < 20; round++) {
		struct task now, old;

		r.from = round * 10;
		r.to = r.from + 10;
		on_worker(0, write_range, &r);
		now = task_for(r.last);
		old = task_for(1);
		on_worker(0, task_wait, &now);
		on_worker(0, task_wait, &old);
		WAIT_FOR(atomic_load(&now.done) && atomic_load(&old.done));
		assert_true(now.synced_then >= r.last);
	}
	mk_journal_stats(&st);
	assert_int_equal(st.records, 200);
	assert_int_equal(st.live, 200);
	assert_int_equal(st.errors, 0);
	assert_true(st.syncs > 0);
	drop_range(0, 200, 1);
	mk_journal_stats(&st);
	assert_int_equal(st.live, 0);
	mk_journal_freeze();
	mk_workers_stop();
	mk_journal_close();
	assert_int_equal(look(1), 0);
}

static void write_twice(void *arg)
{
	int64_t *p = arg;
	struct mk_stanza *s = stanza_make(1);
	struct mk_stanza *copy = mk_stanza_ref(s);

	p[0] = mk_journal_write(s);
	p[1] = mk_journal_write(s);
	p[2] = mk_journal_synced(MK_DURABLE_ASYNC);
	/* An edited copy leaves the record to its original. */
	mk_stanza_edit(&copy);
	mk_elem_set(copy->root, "id", "2");
	mk_stanza_unref(&s);
	held[0] = copy;
}
static void wait_and_take_back(void *arg)
{
	struct task *two = arg;
	struct mk_stanza *s = stanza_make(0);

	two[0].position = two[1].position = mk_journal_write(s);
	task_wait(&two[0]);
	task_wait(&two[1]);
	mk_journal_unwait(&two[0].t);
	mk_stanza_unref(&s);
}

static void test_a_wait_can_be_taken_back(void **state)
{
	struct task two[2] = { 0 };

	(void)state;
	assert_int_equal(mk_workers_start(1, NULL, NULL), 0);
	open_with(1, 16384, 32 * 16384, 0);
	on_worker(0, wait_and_take_back, two);
	WAIT_FOR(atomic_load(&two[1].done));
	assert_false(atomic_load(&two[0].done));
	mk_journal_freeze();
	mk_workers_stop();
	mk_journal_close();
}

static void test_a_stanza_has_one_record(void **state)
{
	int64_t p[3];
	struct mk_journal_stats st;

	(void)state;
	assert_int_equal(mk_workers_start(1, NULL, NULL), 0);
	open_with(1, 16384, 1 << 20, 2);
	on_worker(0, write_twice, p);
	assert_true(p[0] > 0 && p[1] > p[0] && p[2] == p[1]);
	mk_journal_stats(&st);
	assert_int_equal(st.live, 1);
	mk_stanza_unref(&held[0]);
	mk_journal_stats(&st);
	assert_int_equal(st.live, 0);
	mk_journal_freeze();
	mk_workers_stop();
	mk_journal_close();
}

static void write_copies(void *arg)
{
	struct mk_stanza *s = stanza_make(1), *other = mk_stanza_ref(s), *same = mk_stanza_ref(s);
	struct mk_stanza *made = mk_stanza_new(MK_MESSAGE, NULL, to_jid, to_jid);

	(void)arg;
	/* What a room makes of a message has the same id. */
	mk_stanza_set_id(made, "1");
	mk_stanza_set_uid(made, mk_stanza_uid(s));
	mk_stanza_seal(made);
	assert_true(mk_journal_write(made) > 0);
	/* To somebody else, and then to the same address once more. */
	mk_stanza_edit(&other);
	mk_stanza_set_to(other, from_jid);
	mk_stanza_seal(other);
	assert_true(mk_journal_write(other) > 0);
	mk_stanza_edit(&same);
	mk_elem_set(same->root, "id", "2");
	mk_stanza_seal(same);
	assert_true(mk_journal_write(same) > 0);
	assert_true(mk_journal_write(s) > 0);
	held[0] = other;
	held[1] = same;
	held[2] = s;
	held[3] = made;
}
static void on_copy(void *arg, struct mk_stanza *s)
{
	int *n = arg;

	n[0] += mk_jid_eq(s->to, to_jid) && mk_jid_eq(s->from, from_jid);
	n[2] += mk_jid_eq(s->from, to_jid);
	n[1] += mk_jid_eq(s->to, from_jid);
	/* The newest of those to one address. */
	assert_string_equal(mk_stanza_id(s), "1");
	mk_stanza_unref(&s);
}
static void test_copies_to_others_are_kept_for_each(void **state)
{
	int n[3] = { 0, 0, 0 };

	(void)state;
	assert_int_equal(mk_workers_start(1, NULL, NULL), 0);
	open_with(1, 16384, 1 << 20, 2);
	on_worker(0, write_copies, NULL);
	mk_journal_freeze();
	drop_range(0, 4, 1);
	mk_workers_stop();
	mk_journal_close();
	open_with(1, 16384, 1 << 20, 2);
	assert_int_equal(mk_journal_replay(on_copy, n), 0);
	mk_journal_close();
	assert_int_equal(n[0], 1);
	assert_int_equal(n[1], 1);
	assert_int_equal(n[2], 1);
}

/* Joined, the first pair of addresses is a prefix of the second. */
static void write_with_similar_addresses(void *arg)
{
	static const char *const pairs[][2] = { { "room@example.com/a", "aa@example.co" },
		{ "room@example.com/aa", "a@example.com" } };
	int64_t uid = mk_uid();

	(void)arg;
	for (unsigned i = 0; i < 2; i++) {
		struct mk_jid *from, *to;

		assert_int_equal(mk_jid_parsez(pairs[i][0], &from), 0);
		assert_int_equal(mk_jid_parsez(pairs[i][1], &to), 0);
		held[i] = mk_stanza_new(MK_MESSAGE, NULL, from, to);
		mk_stanza_set_uid(held[i], uid);
		mk_stanza_seal(held[i]);
		assert_true(mk_journal_write(held[i]) > 0);
		mk_jid_unref(&from);
		mk_jid_unref(&to);
	}
}

static void test_records_with_similar_addresses_are_no_duplicates(void **state)
{
	struct mk_journal_stats st;

	(void)state;
	assert_int_equal(mk_workers_start(1, NULL, NULL), 0);
	open_with(1, 16384, 1 << 20, 0);
	on_worker(0, write_with_similar_addresses, NULL);
	mk_journal_freeze();
	drop_range(0, 2, 1);
	mk_workers_stop();
	mk_journal_close();
	open_with(1, 16384, 1 << 20, 0);
	mk_journal_stats(&st);
	mk_journal_close();
	assert_int_equal(st.live, 2);
}

static struct mk_journal_release release;
static _Atomic bool is_released;

static void on_release(struct mk_task *t)
{
	(void)t;
	is_released = true;
}

static void write_and_hold(void *range)
{
	struct range *r = range;

	release.task.run = on_release;
	write_range(r);
	assert_false(mk_journal_wait_for_release(&release));
	mk_journal_hold(r->last, NULL);
	assert_true(mk_journal_wait_for_release(&release));
}

static void hold_from(void *position) { mk_journal_hold(*(int64_t *)position, NULL); }

static void test_a_task_waits_for_release_only_while_records_are_held(void **state)
{
	struct range r = { .to = 1 };

	(void)state;
	assert_int_equal(mk_workers_start(1, NULL, NULL), 0);
	open_with(1, 16384, 1 << 20, 0);
	on_worker(0, write_and_hold, &r);
	on_worker(0, hold_from, &r.last);
	assert_false(is_released);
	on_worker(0, hold_from, &(int64_t){ r.last + 1 });
	WAIT_FOR(is_released);
	mk_journal_freeze();
	drop_range(0, 1, 1);
	mk_workers_stop();
	mk_journal_close();
}

static void test_another_number_of_workers_reads_all(void **state)
{
	unsigned total = 0;

	(void)state;
	for (unsigned workers = 4; workers >= 1; workers--) {
		assert_int_equal(mk_workers_start(workers, NULL, NULL), 0);
		open_with(workers, 8192 << workers, 1 << 22, 1);
		assert_int_equal(replay(true), total);
		for (unsigned w = 0; w < workers; w++) {
			struct range r = { total, total + 50, 0, 0 };

			on_worker(w, write_range, &r);
			assert_int_equal(r.done, 50);
			total += 50;
		}
		mk_journal_freeze();
		drop_range(0, total, 1);
		mk_workers_stop();
		mk_journal_close();
	}
	assert_int_equal(look(2), total);
}

static void test_a_directory_is_one_process_s(void **state)
{
	int status, pipe_fd[2];
	pid_t child;
	char c = 0;

	(void)state;
	assert_int_equal(pipe(pipe_fd), 0);
	child = fork();
	if (child == 0) {
		if (read(pipe_fd[0], &c, 1) != 1)
			_exit(2);
		_exit(try_open(1, 16384, 1 << 20, 1) == -MK_ECONFLICT ? 0 : 1);
	}
	open_with(1, 16384, 1 << 20, 1);
	assert_int_equal(write(pipe_fd[1], &c, 1), 1);
	assert_int_equal(waitpid(child, &status, 0), child);
	assert_int_equal(status, 0);
	close(pipe_fd[0]);
	close(pipe_fd[1]);
	mk_journal_close();
	/* Too small for two segments; odd sizes are made to fit. */
	assert_int_equal(try_open(4, 16384, 8191, 1), -MK_EINVAL);
	open_with(4, 1 << 20, 100000, 1);
	mk_journal_close();
}

/* The other process has read everything, and removed what held nothing, when it ends. */
static void test_a_lent_journal_can_be_taken_back(void **state)
{
	struct range r = { 0, 200, 0, 0 }, later = { 200, 300, 0, 0 };
	int status, pipe_fd[2];
	pid_t child;
	char c = 0;

	(void)state;
	assert_int_equal(pipe(pipe_fd), 0);
	child = fork();
	if (child == 0) {
		if (read(pipe_fd[0], &c, 1) != 1)
			_exit(2);
		_exit(mk_journal_open(&(struct mk_journal_conf){ dir, 16384, 1 << 20, 1, 3, true, 0, false }, NULL) == 0 &&
		      replay(true) == 100 ? 0 : 1);
	}
	assert_int_equal(mk_workers_start(2, NULL, NULL), 0);
	open_with(2, 16384, 1 << 20, 1);
	replay(false);
	on_worker(0, write_range, &r);
	assert_int_equal(r.done, 200);
	drop_range(0, 200, 2);
	mk_workers_hush(true);
	WAIT_FOR(mk_workers_are_quiet() && !mk_journal_is_waited_for());
	mk_journal_lend();
	assert_int_equal(write(pipe_fd[1], &c, 1), 1);
	assert_int_equal(waitpid(child, &status, 0), child);
	assert_int_equal(status, 0);
	assert_int_equal(mk_journal_take_back(), 0);
	mk_workers_hush(false);
	on_worker(0, write_range, &later);
	assert_int_equal(later.done, 100);
	drop_range(1, 100, 2);
	mk_journal_freeze();
	drop_range(0, 300, 1);
	mk_workers_stop();
	mk_journal_close();
	assert_int_equal(look(1), 150);
	for (unsigned i = 0; i < 300; i++)
		assert_int_equal(seen[i], i >= 200 || (i >= 100 && i % 2 == 1));
	close(pipe_fd[0]);
	close(pipe_fd[1]);
}

static void on_replay_of_stage(void *arg, struct mk_stanza *s)
{
	assert_int_equal(mk_stanza_stage(s), stanza_check(s) % 8);
	++*(unsigned *)arg;
	mk_stanza_unref(&s);
}

/* Taking the journal back moves all records. Half of the stages are noted before that, half after it. */
static void test_a_stage_follows_its_record(void **state)
{
	struct range r = { 0, 64, 0, 0 };
	unsigned n = 0;

	(void)state;
	assert_int_equal(mk_workers_start(2, NULL, NULL), 0);
	open_with(2, 16384, 1 << 20, 1);
	replay(false);
	on_worker(0, write_range, &r);
	for (unsigned i = 0; i < 32; i++)
		mk_journal_set_stage(held[i], (uint8_t)(i % 8));
	mk_workers_hush(true);
	WAIT_FOR(mk_workers_are_quiet() && !mk_journal_is_waited_for());
	mk_journal_lend();
	assert_int_equal(mk_journal_take_back(), 0);
	mk_workers_hush(false);
	/* Until the first segment is dropped: its memory is zeros then. */
	WAIT_FOR(atomic_load((mk_mark *)held[0]->journal) == MK_MARK_NONE);
	for (unsigned i = 32; i < 64; i++)
		mk_journal_set_stage(held[i], (uint8_t)(i % 8));
	mk_journal_freeze();
	drop_range(0, 64, 1);
	mk_workers_stop();
	mk_journal_close();
	open_with(1, 16384, 1 << 20, 0);
	assert_int_equal(mk_journal_replay(on_replay_of_stage, &n), 0);
	assert_int_equal(n, 64);
	mk_journal_close();
}

static void on_replay_after_removal(void *arg, struct mk_stanza *s)
{
	unsigned number = stanza_check(s);

	assert_int_equal(mk_stanza_stage(s), number < 16 ? MK_STAGE_RECIPIENT_ONLY | MK_STAGE_FINISHED :
		number < 32 ? MK_STAGE_RECIPIENT_ONLY | MK_STAGE_ACCEPTED : MK_STAGE_ACCEPTED);
	++*(unsigned *)arg;
	mk_stanza_unref(&s);
}

static void forget_account(const char *address, unsigned last_number)
{
	struct mk_jid *user;

	assert_int_equal(mk_jid_parsez(address, &user), 0);
	mk_journal_forget_account(user, 1700000000000 + last_number);
	mk_jid_unref(&user);
}

/* A later stage does not clear the sender's mark, and a prefix of an address is another account. */
static void test_records_of_a_removed_account_are_marked(void **state)
{
	struct range r = { 0, 64, 0, 0 };
	unsigned n = 0;

	(void)state;
	assert_int_equal(mk_workers_start(2, NULL, NULL), 0);
	open_with(2, 16384, 1 << 20, 1);
	replay(false);
	on_worker(0, write_range, &r);
	forget_account("juliet@example.com", 31);
	for (unsigned i = 0; i < 64; i++)
		mk_journal_set_stage(held[i], MK_STAGE_ACCEPTED);
	forget_account("romeo@example.net", 15);
	forget_account("juliet@example.co", 63);
	mk_journal_freeze();
	drop_range(0, 64, 1);
	mk_workers_stop();
	mk_journal_close();
	open_with(1, 16384, 1 << 20, 0);
	assert_int_equal(mk_journal_replay(on_replay_after_removal, &n), 0);
	assert_int_equal(n, 64);
	mk_journal_close();
}

/* ---- after a crash of the machine ------------------------------------------------------ */

/* Replays the journal as if the machine had crashed, or not: the file `clock` has another boot id then. */
static void set_machine_crashed(bool has_crashed)
{
	char path[128];
	int fd;

	snprintf(path, sizeof(path), "%s/clock", dir);
	assert_int_equal(mk_uid_open(path, 0), 0);
	if (has_crashed) {
		fd = open(path, O_WRONLY);
		assert_int_equal(pwrite(fd, "another", 7, 32), 7);
		/* As in a server's first run, the last id has not reached the disk. */
		assert_int_equal(pwrite(fd, &(int64_t){ 0 }, 8, 16), 8);
		close(fd);
		assert_int_equal(mk_uid_open(path, 0), 0);
	}
	assert_int_equal(mk_uid_machine_crashed(), has_crashed);
	unlink(path);
}

static void note_stage(void *arg, struct mk_stanza *s)
{
	uint8_t *stages = arg;

	stages[stanza_check(s)] = mk_stanza_stage(s);
	mk_stanza_unref(&s);
}

/* Ends the journal, and tells the stages of stanzas 0 and 1 after a crash; UINT8_MAX: not replayed. */
static void crash_and_expect(bool loses_marks, uint8_t first, uint8_t second)
{
	uint8_t stages[] = { UINT8_MAX, UINT8_MAX };

	mk_journal_freeze();
	for (unsigned i = 0; loses_marks && i < 2; i++)
		atomic_store((mk_mark *)held[i]->journal, MK_MARK_NONE);
	drop_range(0, 2, 1);
	mk_workers_stop();
	mk_journal_close();
	set_machine_crashed(true);
	open_with(1, 16384, 1 << 20, 0);
	assert_int_equal(mk_journal_replay(note_stage, stages), 0);
	mk_journal_close();
	set_machine_crashed(false);
	assert_int_equal(stages[0], first);
	assert_int_equal(stages[1], second);
}

static void write_replacement(void *arg)
{
	(void)arg;
	held[1] = stanza_make(1);
	held[1]->stage = MK_STAGE_ACCEPTED | MK_STAGE_RECIPIENT_ONLY;
	assert_true(mk_journal_replace(held[0], held[1]) > 0);
}

/* Stanza 0 is written on one worker, and replaced by stanza 1 on the other. */
static void write_and_replace(void)
{
	assert_int_equal(mk_workers_start(2, NULL, NULL), 0);
	open_with(2, 16384, 1 << 20, 0);
	replay(false);
	on_worker(0, write_range, &(struct range){ .to = 1 });
	on_worker(1, write_replacement, NULL);
}

static void test_a_replaced_record_is_found_by_its_copy(void **state)
{
	(void)state;
	write_and_replace();
	WAIT_FOR(atomic_load((mk_mark *)held[0]->journal) != MK_MARK_LIVE);
	crash_and_expect(true, MK_STAGE_FINISHED, MK_STAGE_ACCEPTED | MK_STAGE_RECIPIENT_ONLY);
}

static void test_a_replaced_record_stays_finished_when_its_copy_is_gone(void **state)
{
	mk_mark *copy;

	(void)state;
	write_and_replace();
	copy = held[1]->journal;
	mk_stanza_unref(&held[1]);
	WAIT_FOR(atomic_load(copy) == MK_MARK_RETIRED);
	crash_and_expect(false, MK_STAGE_FINISHED, UINT8_MAX);
}

static void test_rows_wait_until_the_copy_is_synced(void **state)
{
	struct mk_journal_stats before, after;

	(void)state;
	assert_int_equal(mk_workers_start(2, NULL, NULL), 0);
	assert_int_equal(mk_journal_open(&(struct mk_journal_conf){ .dir = dir, .workers = 2,
		.segment_bytes = 16384, .max_bytes = 1 << 20, .ack_delay_ms = 3600000 }, NULL), 0);
	replay(false);
	on_worker(0, write_range, &(struct range){ .to = 1 });
	on_worker(1, write_replacement, NULL);
	mk_journal_stats(&before);
	mk_journal_await_copies();
	WAIT_FOR((mk_journal_stats(&after), after.syncs >= before.syncs + 1));
	/* The original's mark is set after that round, and would wait a quarter of an hour for the next. */
	mk_journal_wake(&mk_journal.wants_round);
	WAIT_FOR((mk_journal_stats(&after), after.syncs >= before.syncs + 2));
	crash_and_expect(true, MK_STAGE_FINISHED, MK_STAGE_ACCEPTED | MK_STAGE_RECIPIENT_ONLY);
}

static void test_a_stage_stays_unknown_after_a_crash_and_a_kill(void **state)
{
	uint8_t stages[] = { UINT8_MAX, UINT8_MAX };

	(void)state;
	assert_int_equal(mk_workers_start(1, NULL, NULL), 0);
	open_with(1, 16384, 1 << 20, 0);
	replay(false);
	on_worker(0, write_range, &(struct range){ .to = 2 });
	mk_journal_set_stage(held[0], MK_STAGE_ROUTED);
	mk_journal_set_stage(held[1], MK_STAGE_ACCEPTED);
	mk_journal_freeze();
	drop_range(0, 2, 1);
	mk_workers_stop();
	mk_journal_close();
	set_machine_crashed(true);
	open_with(1, 16384, 1 << 20, 0);
	mk_journal_close();
	set_machine_crashed(false);
	open_with(1, 16384, 1 << 20, 0);
	assert_int_equal(mk_journal_replay(note_stage, stages), 0);
	mk_journal_close();
	assert_int_equal(stages[0], MK_STAGE_UNKNOWN);
	assert_int_equal(stages[1], MK_STAGE_ACCEPTED);
}

static void test_a_start_syncs_the_files_that_it_finds(void **state)
{
	struct mk_journal_stats st;

	(void)state;
	assert_int_equal(mk_workers_start(1, NULL, NULL), 0);
	open_with(1, 16384, 1 << 20, 0);
	replay(false);
	on_worker(0, write_range, &(struct range){ .to = 2 });
	mk_journal_freeze();
	drop_range(0, 2, 1);
	mk_workers_stop();
	mk_journal_close();
	open_with(1, 16384, 1 << 20, 0);
	mk_journal_stats(&st);
	mk_journal_close();
	assert_int_equal(st.live, 2);
	assert_int_equal(st.syncs, 1);
}

static void test_a_removed_account_gets_nothing_after_a_crash(void **state)
{
	(void)state;
	assert_int_equal(mk_workers_start(2, NULL, NULL), 0);
	open_with(2, 16384, 1 << 20, 0);
	replay(false);
	on_worker(0, write_range, &(struct range){ .to = 2 });
	forget_account("romeo@example.net", 0);
	/* This may have been a refusal whose error message is lost. */
	mk_journal_set_stage(held[1], MK_STAGE_FINISHED);
	crash_and_expect(false, MK_STAGE_FINISHED, MK_STAGE_UNKNOWN);
}

static void test_the_marks_of_a_removed_account_are_synced(void **state)
{
	struct mk_journal_stats before, after;
	struct task synced = task_for(0);

	(void)state;
	assert_int_equal(mk_workers_start(1, NULL, NULL), 0);
	open_with(1, 16384, 1 << 20, 0);
	on_worker(0, write_range, &(struct range){ .to = 1 });
	on_worker(0, task_wait_newest, &synced);
	WAIT_FOR(atomic_load(&synced.done));
	mk_journal_stats(&before);
	forget_account("romeo@example.net", 0);
	mk_journal_freeze();
	mk_journal_stats(&after);
	drop_range(0, 1, 1);
	mk_workers_stop();
	mk_journal_close();
	assert_true(after.syncs > before.syncs);
}

/* Stanza 0 was accepted by no account. Stanza 1 may have a copy that has not reached the disk. */
static void test_settling_keeps_a_replay_that_is_still_needed(void **state)
{
	(void)state;
	assert_int_equal(mk_workers_start(1, NULL, NULL), 0);
	open_with(1, 16384, 1 << 20, 0);
	on_worker(0, write_range, &(struct range){ .to = 2 });
	mk_stanza_settle(&(struct mk_stanza_record){ .journal = held[0]->journal }, true);
	mk_journal_set_stage(held[1], MK_STAGE_FINISHED);
	mk_stanza_settle(&(struct mk_stanza_record){ .journal = held[1]->journal }, false);
	crash_and_expect(false, MK_STAGE_UNKNOWN, MK_STAGE_UNKNOWN);
}

/* ---- segments come and go ------------------------------------------------------------ */

static void test_empty_segments_are_used_again(void **state)
{
	struct mk_journal_stats st;
	mk_usec until = mk_now_usec() + 30000000;

	(void)state;
	assert_int_equal(mk_workers_start(1, NULL, NULL), 0);
	open_with(1, 16384, 8 * 16384, 1);
	do {
		struct range r = { 0, 20, 0, 0 };

		on_worker(0, write_range, &r);
		/* Faster than the house is kept, one is refused. */
		assert_true(r.last > 0 || r.last == -MK_ELIMIT);
		drop_range(0, 20, 1);
		mk_journal_stats(&st);
	} while (st.records < 10000 && mk_now_usec() < until);
	mk_journal_stats(&st);
	assert_true(st.records >= 10000);
	assert_true(st.bytes <= 8 * 16384);
	WAIT_FOR((mk_journal_stats(&st), st.live == 0));
	mk_journal_freeze();
	mk_workers_stop();
	mk_journal_close();
	assert_int_equal(dir_files(""), 0);
}

/* False: the journal has refused the first record. */
static bool starts_to_write(struct range *r)
{
	r->last = 0;
	on_worker(0, write_range, r);
	return r->done != 0;
}

static void test_a_full_journal_refuses_and_recovers(void **state)
{
	struct range r = { 0, 0, 0, 0 }, again = { 0, 10, 0, 0 };
	unsigned all;

	(void)state;
	assert_int_equal(mk_workers_start(1, NULL, NULL), 0);
	open_with(1, 16384, 6 * 16384, 1);
	/* In steps, as life does it. It says that it is full before it refuses for
	 * good; before that, only who is faster than the house is kept. */
	while (!mk_journal_full() || r.last >= 0) {
		r.last = 0;
		r.from = r.done;
		r.to = r.from + 10;
		on_worker(0, write_range, &r);
		assert_true(r.last >= 0 || r.last == -MK_ELIMIT);
	}
	assert_true(r.done > 4 * 16384 / 600 && r.done < 6 * 16384 / 150);
	all = r.done;
	again.from = all;
	again.to = all + 10;
	on_worker(0, write_range, &again);
	assert_int_equal(again.last, -MK_ELIMIT);
	drop_range(0, all / 2, 1);
	WAIT_FOR(!mk_journal_full());
	/* The worker gets its next segment a moment later. */
	WAIT_FOR(starts_to_write(&again));
	assert_int_equal(again.done, 10);
	mk_journal_freeze();
	drop_range(0, all + 10, 1);
	mk_workers_stop();
	mk_journal_close();
	assert_int_equal(look(1), all - all / 2 + 10);
}

static void write_big(void *arg)
{
	struct mk_stanza *s = mk_stanza_new(MK_MESSAGE, "chat", from_jid, to_jid);
	static char text[5000];
	int64_t *p = arg;

	memset(text, 'x', sizeof(text));
	mk_elem_add_text(s->root, "body", NULL, (struct mk_str){ text, sizeof(text) });
	mk_stanza_seal(s);
	p[0] = mk_journal_write(s);
	mk_stanza_unref(&s);
}
static void test_what_no_segment_can_hold_is_refused(void **state)
{
	int64_t p;

	(void)state;
	assert_int_equal(mk_workers_start(1, NULL, NULL), 0);
	open_with(1, 4096, 1 << 20, 1);
	on_worker(0, write_big, &p);
	assert_int_equal(p, -MK_ELIMIT);
	mk_journal_freeze();
	mk_workers_stop();
	mk_journal_close();
}

static void test_few_stanzas_do_not_hold_many_files(void **state)
{
	struct mk_journal_stats st;
	mk_usec until = mk_now_usec() + 60000000;
	unsigned next = 0;

	(void)state;
	assert_int_equal(mk_workers_start(2, NULL, NULL), 0);
	open_with(2, 16384, 24 * 16384, 0);
	while (next < 20000 && mk_now_usec() < until) {
		struct range r = { next, next + 50, 0, 0 };

		on_worker(next / 50 % 2, write_range, &r);
		assert_true(r.last > 0 || r.last == -MK_ELIMIT);
		/* One of a hundred stays. */
		for (unsigned i = next; i < next + r.done; i++)
			if (i % 100 != 0)
				mk_stanza_unref(&held[i]);
		next += r.done;
	}
	assert_true(next >= 20000);
	mk_journal_stats(&st);
	assert_true(st.bytes <= 28 * 16384);
	/* What is just being moved counts twice. */
	WAIT_FOR((mk_journal_stats(&st), st.live) == (next + 99) / 100);
	/* Those that were moved, twice perhaps, are retired where they are. */
	drop_range(0, next, 200);
	mk_journal_freeze();
	unsigned left = 0;

	for (unsigned i = 0; i < next; i++)
		left += held[i] != NULL;
	drop_range(0, next, 1);
	mk_workers_stop();
	mk_journal_close();
	assert_int_equal(look(1), left);
	for (unsigned i = 0; i < next; i++)
		assert_true(!seen[i] || i % 200 == 100);
}

static _Atomic bool is_mover_slow;

int __real_mk_journal_make_room(size_t bytes, int64_t limit);
int __wrap_mk_journal_make_room(size_t bytes, int64_t limit);

/* Only the mover calls it from another file. */
int __wrap_mk_journal_make_room(size_t bytes, int64_t limit)
{
	int err = __real_mk_journal_make_room(bytes, limit);

	if (bytes != 0 && atomic_load(&is_mover_slow))
		nanosleep(&(struct timespec){ .tv_nsec = 3000000 }, NULL);
	return err;
}

/* If they filled the files that the mover has begun above the limit, no file could be freed any more. */
static void test_workers_leave_a_slow_mover_its_room(void **state)
{
	atomic_store(&is_mover_slow, true);
	test_few_stanzas_do_not_hold_many_files(state);
	atomic_store(&is_mover_slow, false);
}

/* ---- disks that fail -------------------------------------------------------------------- */

static _Atomic int fail_next, fail_all, failed, synced_again;
static _Atomic unsigned long long bad[4096];

/* A file's number is in its name, and never used again, as inodes are. */
static unsigned long long file_number(int fd)
{
	char link[64], path[256];
	ssize_t n;

	snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
	n = readlink(link, path, sizeof(path) - 1);
	assert_true(n > 0);
	path[n] = '\0';
	return strtoull(strrchr(path, '-') + 1, NULL, 10);
}

static int failing_sync(int fd)
{
	unsigned long long number = file_number(fd);
	int n = atomic_load(&failed);

	for (int i = 0; i < n && i < 4096; i++)
		if (atomic_load(&bad[i]) == number)
			atomic_fetch_add(&synced_again, 1);
	if (atomic_load(&fail_all) || atomic_load(&fail_next) > 0) {
		if (!atomic_load(&fail_all))
			atomic_fetch_sub(&fail_next, 1);
		if (n < 4096)
			atomic_store(&bad[n], number);
		atomic_store(&failed, n + 1);
		errno = EIO;
		return -1;
	}
	return 0;
}

static void fail_reset(void)
{
	atomic_store(&fail_next, 0);
	atomic_store(&fail_all, 0);
	atomic_store(&failed, 0);
	atomic_store(&synced_again, 0);
	mk_journal_fdatasync = failing_sync;
}

/* The lock makes one round answer both the move and the wait. */
static void move_and_wait(void *task)
{
	struct mk_segment *old = atomic_load(&mk_journal.current);

	pthread_mutex_lock(&mk_journal.round);
	assert_int_equal(mk_journal_next_segment(INT64_MAX), 0);
	assert_int_equal(mk_journal_move(old, INT64_MAX), 0);
	atomic_store(&fail_next, 1);
	task_wait_newest(task);
	pthread_mutex_unlock(&mk_journal.round);
}

static void test_a_wait_ends_after_a_failed_sync_of_a_moved_file(void **state)
{
	struct range r = { 0, 30, 0, 0 };
	struct task t = task_for(0);

	(void)state;
	fail_reset();
	assert_int_equal(mk_workers_start(1, NULL, NULL), 0);
	open_with(1, 1 << 17, 1 << 20, 0);
	on_worker(0, write_range, &r);
	on_worker(0, move_and_wait, &t);
	WAIT_FOR(atomic_load(&t.done));
	assert_int_equal(atomic_load(&failed), 1);
	mk_journal_freeze();
	drop_range(0, 30, 1);
	mk_workers_stop();
	mk_journal_close();
	assert_int_equal(look(1), 30);
}

static void test_a_failed_sync_is_not_tried_again_elsewhere_it_is(void **state)
{
	struct range r = { 0, 30, 0, 0 };
	struct mk_journal_stats st;
	struct task t;

	(void)state;
	fail_reset();
	assert_int_equal(mk_workers_start(1, NULL, NULL), 0);
	open_with(1, 1 << 17, 1 << 20, 0);
	on_worker(0, write_range, &r);
	drop_range(0, 30, 3);
	atomic_store(&fail_next, 1);
	t = task_for(r.last);
	on_worker(0, task_wait, &t);
	WAIT_FOR(atomic_load(&t.done));
	assert_int_equal(atomic_load(&failed), 1);
	mk_journal_stats(&st);
	assert_int_equal(st.errors, 1);
	assert_int_equal(st.live, 20);
	/* The file goes once the copies are safe. */
	WAIT_FOR(dir_files(".mkj") == 1);
	r.from = 30;
	r.to = 60;
	on_worker(0, write_range, &r);
	drop_range(30, 60, 3);
	/* Retired where they are now. */
	drop_range(1, 30, 3);
	mk_journal_freeze();
	drop_range(0, 60, 1);
	mk_workers_stop();
	mk_journal_close();
	assert_int_equal(atomic_load(&synced_again), 0);
	assert_int_equal(look(1), 30);
	for (unsigned i = 0; i < 60; i++)
		assert_int_equal(seen[i], i < 30 ? i % 3 == 2 : i % 3 != 0);
}

static void test_nothing_is_durable_while_the_disk_fails(void **state)
{
	struct range r = { 0, 30, 0, 0 };
	struct mk_journal_stats st;
	struct task t;

	(void)state;
	fail_reset();
	assert_int_equal(mk_workers_start(1, NULL, NULL), 0);
	open_with(1, 16384, 8 * 16384, 0);
	on_worker(0, write_range, &r);
	atomic_store(&fail_all, 1);
	t = task_for(r.last);
	on_worker(0, task_wait, &t);
	WAIT_FOR(atomic_load(&failed) >= 3);
	assert_false(atomic_load(&t.done));
	WAIT_FOR((mk_journal_stats(&st), st.errors >= 3));
	atomic_store(&fail_all, 0);
	WAIT_FOR(atomic_load(&t.done));
	assert_int_equal(atomic_load(&synced_again), 0);
	mk_journal_freeze();
	drop_range(0, 30, 1);
	mk_workers_stop();
	mk_journal_close();
	assert_int_equal(look(1), 30);
}

/* Each failure takes a new file, and those that are given up must not use up the limit. */
static void test_a_small_journal_recovers_after_many_failed_syncs(void **state)
{
	struct range r = { 0, 20, 0, 0 };
	struct mk_journal_stats st;
	struct task t;

	(void)state;
	fail_reset();
	assert_int_equal(mk_workers_start(1, NULL, NULL), 0);
	open_with(1, 16384, 2 * 16384, 0);
	on_worker(0, write_range, &r);
	t = task_for(r.last);
	on_worker(0, task_wait, &t);
	WAIT_FOR(atomic_load(&t.done));
	r = (struct range){ 20, 21, 0, 0 };
	on_worker(0, write_range, &r);
	atomic_store(&fail_all, 1);
	t = task_for(r.last);
	on_worker(0, task_wait, &t);
	WAIT_FOR(atomic_load(&failed) >= 5);
	/* Only the first file has the acknowledged records for certain. */
	assert_int_equal(dir_files("w0-000000000002.mkj"), 1);
	WAIT_FOR((mk_journal_stats(&st), st.bytes <= 3 * 16384));
	atomic_store(&fail_all, 0);
	WAIT_FOR(atomic_load(&t.done));
	mk_journal_freeze();
	drop_range(0, 21, 1);
	mk_workers_stop();
	mk_journal_close();
	assert_int_equal(look(1), 21);
}

static void file_cut(int dir_fd, const char *name, off_t bytes)
{
	int fd = openat(dir_fd, name, O_RDWR);

	assert_int_equal(ftruncate(fd, bytes), 0);
	close(fd);
}

static _Atomic int writes, writes_to_fail;

/* A failing write stores half of its bytes. */
static ssize_t counted_pwrite(int fd, const void *p, size_t n, off_t offset)
{
	atomic_fetch_add(&writes, 1);
	if (atomic_load(&writes_to_fail) == 0)
		return pwrite(fd, p, n, offset);
	if (atomic_fetch_sub(&writes_to_fail, 1) > 1)
		return pwrite(fd, p, n / 2, offset);
	errno = ENOSPC;
	return -1;
}

static _Atomic bool is_copy_written;

static ssize_t hanging_pwrite(int fd, const void *p, size_t n, off_t offset)
{
	ssize_t written = pwrite(fd, p, n, offset);

	if (atomic_load(&failed) == 0 || memmem(p, n, "juliet", 6) == NULL)
		return written;
	atomic_store(&is_copy_written, true);
	for (;;)
		pause();
}

static void retire_during_a_move_and_die(void)
{
	struct range r = { 0, 30, 0, 0 };
	struct task t;

	alarm(60);
	fail_reset();
	mk_journal_pwrite = hanging_pwrite;
	mk_workers_start(1, NULL, NULL);
	if (try_open(1, 1 << 17, 1 << 20, 0) < 0)
		_exit(1);
	on_worker(0, write_range, &r);
	atomic_store(&fail_next, 1);
	t = task_for(r.last);
	on_worker(0, task_wait, &t);
	while (!atomic_load(&is_copy_written))
		usleep(1000);
	drop_range(0, 30, 3);
	raise(SIGKILL);
}

static void test_a_record_retired_during_its_move_stays_retired(void **state)
{
	pid_t child = fork();
	int status;

	(void)state;
	if (child == 0)
		retire_during_a_move_and_die();
	assert_int_equal(waitpid(child, &status, 0), child);
	assert_true(WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL);
	assert_int_equal(look(1), 20);
	for (unsigned i = 0; i < 30; i++)
		assert_int_equal(seen[i], i % 3 != 0);
}

static void test_records_of_a_failed_write_go_to_another_file(void **state)
{
	struct range r = { 0, 30, 0, 0 };
	struct mk_journal_stats st;
	struct task t;

	(void)state;
	mk_journal_pwrite = counted_pwrite;
	assert_int_equal(mk_workers_start(1, NULL, NULL), 0);
	open_with(1, 1 << 17, 1 << 20, 0);
	for (unsigned step = 0; step < 3; step++) {
		atomic_store(&writes_to_fail, step == 1 ? 2 : 0);
		r = (struct range){ step * 30, step * 30 + 30, r.last, 0 };
		on_worker(0, write_range, &r);
		assert_int_equal(r.done, 30);
		t = task_for(r.last);
		on_worker(0, task_wait, &t);
		WAIT_FOR(atomic_load(&t.done));
	}
	mk_journal_stats(&st);
	assert_int_equal(st.errors, 1);
	assert_int_equal(st.live, 90);
	drop_range(0, 90, 2);
	mk_journal_freeze();
	drop_range(0, 90, 1);
	mk_workers_stop();
	mk_journal_close();
	assert_int_equal(look(1), 45);
}

/* The first write of copies fails. */
static ssize_t failing_copy_pwrite(int fd, const void *p, size_t n, off_t offset)
{
	if (atomic_load(&failed) == 0 || memmem(p, n, "juliet", 6) == NULL ||
	    atomic_exchange(&writes_to_fail, 0) == 0)
		return pwrite(fd, p, n, offset);
	errno = EIO;
	return -1;
}

static void test_a_failed_copy_is_tried_again(void **state)
{
	struct range r = { 0, 30, 0, 0 };
	struct task t;

	(void)state;
	fail_reset();
	mk_journal_pwrite = failing_copy_pwrite;
	atomic_store(&writes_to_fail, 1);
	assert_int_equal(mk_workers_start(1, NULL, NULL), 0);
	open_with(1, 1 << 17, 1 << 20, 0);
	on_worker(0, write_range, &r);
	atomic_store(&fail_next, 1);
	t = task_for(r.last);
	on_worker(0, task_wait, &t);
	WAIT_FOR(atomic_load(&t.done));
	assert_int_equal(atomic_load(&writes_to_fail), 0);
	mk_journal_freeze();
	drop_range(0, 30, 1);
	mk_workers_stop();
	mk_journal_close();
	assert_int_equal(look(1), 30);
}

static void write_then_output(void *arg)
{
	struct range r = { 1, 21, 0, 0 };
	mk_mark *old = held[0]->journal;
	int *seen_then = arg;

	atomic_store(&writes, 0);
	write_range(&r);
	mk_stanza_unref(&held[0]);
	seen_then[0] = atomic_load(&writes);
	seen_then[1] = atomic_load(old);
	mk_worker_prepare_output();
	seen_then[2] = atomic_load(&writes);
	seen_then[3] = atomic_load(old);
}

/* A new record may replace one that is retired in the same turn, so that one stays live until the write. */
static void test_a_turn_takes_one_write(void **state)
{
	struct range r = { 0, 1, 0, 0 };
	int seen_then[4];

	(void)state;
	mk_journal_pwrite = counted_pwrite;
	assert_int_equal(mk_workers_start(1, NULL, NULL), 0);
	open_with(1, 1 << 17, 1 << 20, 0);
	on_worker(0, write_range, &r);
	on_worker(0, write_then_output, seen_then);
	assert_int_equal(seen_then[0], 0);
	assert_int_equal(seen_then[1], MK_MARK_LIVE);
	assert_int_equal(seen_then[2], 1);
	assert_int_equal(seen_then[3], MK_MARK_RETIRED);
	mk_journal_freeze();
	drop_range(0, 21, 1);
	mk_workers_stop();
	mk_journal_close();
	assert_int_equal(look(1), 20);
}

static void ack_wait(void *arg)
{
	struct task *x = arg;

	x->t.run = task_run;
	mk_journal_ack_wanted(mk_self->now - INT64_C(7200000000), &(uint8_t){ 1 });
	mk_journal_wait_for_ack(x->position, &x->t);
}
static void ask_again_at_once(void *was_prompt) { mk_journal_ack_wanted(mk_self->now, was_prompt); }

/* The delay is an hour, so only the client that twice asks again at once can cause the sync. */
static void test_acknowledgements_share_a_sync(void **state)
{
	struct mk_journal_conf c = { dir, 1 << 17, 1 << 20, 0, 1, false, 3600000, false };
	struct mk_journal_stats st;
	struct task t[10];
	uint8_t was_prompt = 0;

	(void)state;
	assert_int_equal(mk_workers_start(1, NULL, NULL), 0);
	assert_int_equal(mk_journal_open(&c, NULL), 0);
	on_worker(0, ask_again_at_once, &was_prompt);
	for (unsigned i = 0; i < 10; i++) {
		struct range r = { i, i + 1, 0, 0 };

		on_worker(0, write_range, &r);
		t[i] = task_for(r.last);
		on_worker(0, ack_wait, &t[i]);
	}
	mk_journal_stats(&st);
	assert_int_equal(st.syncs, 0);
	on_worker(0, ask_again_at_once, &was_prompt);
	WAIT_FOR(atomic_load(&t[9].done));
	mk_journal_stats(&st);
	assert_int_equal(st.syncs, 1);
	mk_journal_freeze();
	drop_range(0, 10, 1);
	mk_workers_stop();
	mk_journal_close();
}

static void test_an_upgrade_does_not_wait_for_the_delay(void **state)
{
	struct mk_journal_conf c = { dir, 1 << 17, 1 << 20, 0, 1, false, 3600000, false };
	struct range r = { 0, 1, 0, 0 };
	struct task t;

	(void)state;
	assert_int_equal(mk_workers_start(1, NULL, NULL), 0);
	assert_int_equal(mk_journal_open(&c, NULL), 0);
	on_worker(0, write_range, &r);
	t = task_for(r.last);
	on_worker(0, ack_wait, &t);
	WAIT_FOR(!mk_journal_is_waited_for() && atomic_load(&t.done));
	mk_journal_freeze();
	drop_range(0, 1, 1);
	mk_workers_stop();
	mk_journal_close();
}

/* A store into a page of marks that the file has no place for raises SIGBUS. */
static void test_a_mark_without_a_place_on_disk(void **state)
{
	struct range r = { 0, 400, 0, 0 };
	struct mk_journal_stats st;
	struct dirent *e;
	struct task t;
	DIR *d;

	(void)state;
	assert_int_equal(mk_workers_start(1, NULL, NULL), 0);
	open_with(1, 1 << 18, 2 << 20, 0);
	d = opendir(dir);
	while ((e = readdir(d)) != NULL)
		if (e->d_name[0] == 'w')
			file_cut(dirfd(d), e->d_name, 0);
	closedir(d);
	on_worker(0, write_range, &r);
	assert_int_equal(r.done, 400);
	t = task_for(r.last);
	on_worker(0, task_wait, &t);
	WAIT_FOR(atomic_load(&t.done));
	mk_journal_stats(&st);
	assert_int_equal(st.errors, 1);
	assert_int_equal(st.live, 400);
	drop_range(0, 400, 2);
	mk_journal_freeze();
	drop_range(0, 400, 1);
	mk_workers_stop();
	mk_journal_close();
	assert_int_equal(look(1), 200);
}

__attribute__((format(printf, 1, 2))) static bool run(const char *format, ...)
{
	char command[300];
	va_list args;
	int status = -1;
	pid_t child;

	va_start(args, format);
	vsnprintf(command, sizeof command, format, args);
	va_end(args);
	child = fork();
	if (child == 0) {
		execl("/bin/sh", "sh", "-c", command, (char *)NULL);
		_exit(127);
	}
	return waitpid(child, &status, 0) == child && status == 0;
}

/* btrfs writes each change to a new place, which a full disk has not. */
static void test_a_full_btrfs(void **state)
{
	struct range r = { 0, 300, 0, 0 };
	unsigned before;

	(void)state;
	/* It mounts a file system, so it is a heavy test. With ThreadSanitizer it hangs. */
	if (!mk_streq(getenv("CI_FULL"), "1") || getenv("TSAN_OPTIONS") != NULL || geteuid() != 0 ||
	    !run("truncate -s 160M %s.img && mkfs.btrfs -q -M %s.img >/dev/null 2>&1 && "
		"mount -o loop %s.img %s >/dev/null 2>&1", dir, dir, dir, dir)) {
		skip();
	}
	assert_int_equal(mk_workers_start(1, NULL, NULL), 0);
	open_with(1, 1 << 20, 16 << 20, 0);
	on_worker(0, write_range, &r);
	assert_int_equal(r.done, 300);
	assert_false(run("dd if=/dev/zero of=%s/fill bs=64k status=none 2>/dev/null || "
		"{ sync -f %s; dd if=/dev/zero of=%s/fill2 bs=4k status=none 2>/dev/null; }",
		dir, dir, dir));
	/* Marks find no place, and new records none either. */
	drop_range(0, 300, 3);
	r = (struct range){ 300, 5000, r.last, 0 };
	on_worker(0, write_range, &r);
	before = r.done;
	if (before < 4700)
		assert_int_equal(r.last, -MK_EIO);
	assert_true(run("rm -f %s/fill %s/fill2 && sync -f %s", dir, dir, dir));
	for (int tries = 0; tries < 300 && r.done == before; tries++) {
		struct timespec ms = { 0, 100 * 1000000 };
		nanosleep(&ms, NULL);
		r = (struct range){ 300 + before, 6000, 0, before };
		on_worker(0, write_range, &r);
	}
	assert_int_equal(r.done, 5700);
	mk_journal_freeze();
	drop_range(0, 6000, 1);
	mk_workers_stop();
	mk_journal_close();
	/* Those that were let go on the full disk may come again. */
	assert_in_range(look(1), 5900, 6000);
	for (unsigned i = 0; i < 6000; i++)
		assert_true(seen[i] || (i < 300 && i % 3 == 0));
}

static int teardown_btrfs(void **state)
{
	run("umount %s 2>/dev/null || umount -l %s 2>/dev/null; rm -f %s.img", dir, dir, dir);
	return teardown(state);
}

/* Everything at once: two workers write, other threads let go, syncs fail, files
 * are moved. */
static pthread_mutex_t bag_lock = PTHREAD_MUTEX_INITIALIZER;
static struct mk_stanza *bag[512];
static unsigned bag_n;
static _Atomic bool bag_closed;
static _Atomic unsigned bag_in, bag_out;

static void *bag_empty(void *arg)
{
	unsigned turn = 0;

	(void)arg;
	for (;;) {
		struct mk_stanza *s = NULL;
		bool end = atomic_load(&bag_closed);

		pthread_mutex_lock(&bag_lock);
		/* Some stay in for long. */
		if (bag_n > 64 || (end && bag_n > 0)) {
			unsigned i = turn++ * 31 % bag_n;

			s = bag[i];
			bag[i] = bag[--bag_n];
		}
		pthread_mutex_unlock(&bag_lock);
		if (s != NULL) {
			mk_stanza_unref(&s);
			atomic_fetch_add(&bag_out, 1);
		} else if (end) {
			return NULL;
		} else {
			sched_yield();
		}
	}
}

static void bag_fill(void *arg)
{
	unsigned *next = arg;

	for (unsigned i = 0; i < 40; i++) {
		struct mk_stanza *s = stanza_make((*next)++);
		int64_t position = mk_journal_write(s);

		/* A disk that fails has no room, for a moment. */
		if (position < 0) {
			assert_true(position == -MK_EIO || position == -MK_ELIMIT);
			mk_stanza_unref(&s);
			continue;
		}
		pthread_mutex_lock(&bag_lock);
		if (bag_n < 512) {
			bag[bag_n++] = s;
			s = NULL;
		}
		pthread_mutex_unlock(&bag_lock);
		if (s != NULL)
			mk_stanza_unref(&s);
		else
			atomic_fetch_add(&bag_in, 1);
	}
}

static void test_letting_go_and_moving_at_once(void **state)
{
	pthread_t t[2];
	struct mk_journal_stats st;
	unsigned next = 0;

	(void)state;
	fail_reset();
	atomic_store(&bag_closed, false);
	assert_int_equal(mk_workers_start(2, NULL, NULL), 0);
	open_with(2, 16384, 32 * 16384, 0);
	for (unsigned i = 0; i < 2; i++)
		assert_int_equal(pthread_create(&t[i], NULL, bag_empty, NULL), 0);
	for (unsigned round = 0; round < 300; round++) {
		struct task task = task_for(0);

		on_worker(round % 2, bag_fill, &next);
		if (round % 20 == 10)
			atomic_store(&fail_next, 1);
		on_worker(round % 2, task_wait_newest, &task);
		WAIT_FOR(atomic_load(&task.done));
	}
	atomic_store(&bag_closed, true);
	for (unsigned i = 0; i < 2; i++)
		pthread_join(t[i], NULL);
	assert_int_equal(atomic_load(&bag_in), atomic_load(&bag_out));
	/* A segment that is just being moved counts as one more. */
	WAIT_FOR((mk_journal_stats(&st), st.live == 0));
	assert_true(st.errors > 0);
	mk_journal_freeze();
	mk_workers_stop();
	mk_journal_close();
	assert_int_equal(atomic_load(&synced_again), 0);
	assert_int_equal(look(1), 0);
}

/* ---- many workers ------------------------------------------------------------------- */

enum { MANY = 16 };

static void test_one_file_and_one_sync_serve_all_workers(void **state)
{
	struct mk_journal_conf c = { dir, 1 << 17, 1 << 24, 0, MANY, false, 3600000, false };
	struct mk_journal_stats st;
	struct task t[MANY];

	(void)state;
	assert_int_equal(mk_workers_start(MANY, NULL, NULL), 0);
	assert_int_equal(mk_journal_open(&c, NULL), 0);
	for (unsigned i = 0; i < MANY; i++) {
		struct range r = { i, i + 1, 0, 0 };

		on_worker(i, write_range, &r);
		t[i] = task_for(r.last);
		on_worker(i, ack_wait, &t[i]);
	}
	mk_journal_end_ack_delay();
	for (unsigned i = 0; i < MANY; i++)
		WAIT_FOR(atomic_load(&t[i].done));
	mk_journal_stats(&st);
	mk_journal_freeze();
	drop_range(0, MANY, 1);
	mk_workers_stop();
	mk_journal_close();
	assert_int_equal(st.syncs, 1);
	assert_int_equal(st.bytes, 1 << 17);
	assert_int_equal(look(3), MANY);
}

static void note_if_all_is_durable(void *is_so)
{
	*(bool *)is_so = mk_journal_synced(MK_DURABLE_ASYNC) <= mk_journal_synced(MK_DURABLE_WAL);
}

static ssize_t failing_pwrite(int fd, const void *p, size_t n, off_t offset)
{
	errno = EIO;
	return atomic_load(&fail_all) ? -1 : pwrite(fd, p, n, offset);
}

/* Offline storage deletes its rows once all that the worker has written is durable. */
static void test_a_worker_that_is_refused_waits_for_the_disk_too(void **state)
{
	struct range r = { 1, 2, 0, 0 };
	struct task t = task_for(0);
	bool is_durable;

	(void)state;
	fail_reset();
	mk_journal_pwrite = failing_pwrite;
	assert_int_equal(mk_workers_start(2, NULL, NULL), 0);
	open_with(2, 16384, 1 << 20, 0);
	atomic_store(&fail_all, 1);
	on_worker(0, write_range, &(struct range){ .to = 1 });
	WAIT_FOR(atomic_load(&mk_journal.is_stuck));
	on_worker(1, write_range, &r);
	assert_int_equal(r.last, -MK_EIO);
	on_worker(1, note_if_all_is_durable, &is_durable);
	assert_false(is_durable);
	on_worker(1, task_wait_newest, &t);
	atomic_store(&fail_all, 0);
	WAIT_FOR(atomic_load(&t.done));
	mk_journal_freeze();
	drop_range(0, 1, 1);
	mk_workers_stop();
	mk_journal_close();
	assert_int_equal(look(1), 1);
}

/* It writes a range on a worker and waits for it, without involving the other workers. */
struct order {
	struct mk_msg m;
	struct range r;
	struct task t;
};
static void on_order(struct mk_msg *m)
{
	struct order *o = MK_CONTAINER(m, struct order, m);

	write_range(&o->r);
	mk_journal_flush();
	task_wait_newest(&o->t);
}
static void order_post(struct order *o, unsigned worker, unsigned from, unsigned to)
{
	*o = (struct order){ .m.fn = on_order, .r = { from, to, 0, 0 } };
	mk_worker_post(mk_worker(worker), &o->m);
}

static _Atomic bool may_stall, is_stalled;

/* Worker 0 loses its CPU just before it writes. */
static ssize_t stalling_pwrite(int fd, const void *p, size_t n, off_t offset)
{
	while (mk_self != NULL && mk_self->index == 0 && atomic_load(&may_stall)) {
		atomic_store(&is_stalled, true);
		usleep(100);
	}
	return pwrite(fd, p, n, offset);
}

static void stall_with_record(struct order *o, unsigned number)
{
	atomic_store(&is_stalled, false);
	atomic_store(&may_stall, true);
	order_post(o, 0, number, number + 1);
	WAIT_FOR(atomic_load(&is_stalled));
}

static void count_record(void *arg, uint32_t offset, uint8_t mark, const struct mk_record_data *d)
{
	(void)offset, (void)mark;
	*(unsigned *)arg += d != NULL;
}

/* As a start would find it after a crash. */
static void assert_current_file_has(unsigned live)
{
	struct mk_segment *g = atomic_load(&mk_journal.current);
	struct mk_segment_scan scan;
	unsigned n = 0;

	assert_int_equal(mk_segment_scan_head(g->fd, g->bytes, &scan), 0);
	assert_int_equal(mk_segment_scan(g->fd, g->bytes, &scan, count_record, &n), 0);
	assert_int_equal(n, live);
	assert_false(scan.gaps != 0 || scan.has_torn_tail || scan.has_damaged_head);
}

static void start_a_new_segment(void)
{
	assert_int_equal(mk_journal_next_segment(INT64_MAX), 0);
}

/* The journal goes on in the file that was current, which held a few blocks of retired records. */
static void use_the_file_again(void)
{
	struct mk_segment *g = atomic_load(&mk_journal.current);

	on_worker(1, write_range, &(struct range){ .to = 40 });
	start_a_new_segment();
	atomic_store(&mk_journal.has_asked, true);
	pthread_mutex_lock(&mk_journal.round);
	drop_range(0, 40, 1);
	pthread_mutex_unlock(&mk_journal.round);
	WAIT_FOR(atomic_load(&mk_journal.spare) != NULL);
	start_a_new_segment();
	assert_ptr_equal(atomic_load(&mk_journal.current), g);
}

static bool can_clear_files(void)
{
	char path[128];
	bool can;
	int fd;

	snprintf(path, sizeof(path), "%s/probe", dir);
	fd = open(path, O_RDWR | O_CREAT, 0600);
	can = fallocate(fd, FALLOC_FL_ZERO_RANGE, 0, 4096) == 0;
	close(fd);
	unlink(path);
	return can;
}

static void test_a_stalled_worker_holds_no_other_up_and_leaves_no_gap(void **state)
{
	struct order stalled, other;

	(void)state;
	mk_journal_pwrite = stalling_pwrite;
	assert_int_equal(mk_workers_start(MANY, NULL, NULL), 0);
	for (int is_reused = 0; is_reused < 2; is_reused++) {
		open_with(MANY, 1 << 18, 2 << 18, 0);
		if (is_reused)
			use_the_file_again();
		/* Workers take turns there if the file system can't clear a file. */
		if (!is_reused || can_clear_files())
			stall_with_record(&stalled, 0);
		else
			order_post(&stalled, 0, 0, 1);
		order_post(&other, 1, 1, 20);
		WAIT_FOR(atomic_load(&other.t.done));
		WAIT_FOR(atomic_load(&may_stall) || atomic_load(&stalled.t.done));
		assert_current_file_has(20);
		atomic_store(&may_stall, false);
		WAIT_FOR(atomic_load(&stalled.t.done));
		assert_current_file_has(20);
		drop_range(0, 20, 1);
		mk_journal_freeze();
		/* The workers outlive this journal, so they first take what it has posted. */
		on_worker(0, write_range, &(struct range){ 0 });
		mk_journal_close();
	}
	mk_workers_stop();
}

static void test_a_late_write_does_not_reach_the_next_use_of_its_file(void **state)
{
	struct order stalled, other;
	struct mk_segment *g;

	(void)state;
	mk_journal_pwrite = stalling_pwrite;
	assert_int_equal(mk_workers_start(MANY, NULL, NULL), 0);
	open_with(MANY, 1 << 18, 2 << 18, 0);
	g = atomic_load(&mk_journal.current);
	stall_with_record(&stalled, 0);
	order_post(&other, 1, 1, 2);
	WAIT_FOR(atomic_load(&other.t.done));
	start_a_new_segment();
	atomic_store(&mk_journal.has_asked, true);
	drop_range(0, 2, 1);
	WAIT_FOR(mk_journal_blocked_ms() > 50 || atomic_load(&mk_journal.spare) != NULL);
	atomic_store(&may_stall, false);
	WAIT_FOR(atomic_load(&stalled.t.done) && atomic_load(&mk_journal.spare) != NULL);
	start_a_new_segment();
	assert_ptr_equal(atomic_load(&mk_journal.current), g);
	assert_current_file_has(0);
	mk_journal_freeze();
	mk_workers_stop();
	mk_journal_close();
}

enum { PER_TURN = 8, KEPT_EVERY = 61 };

struct turn {
	unsigned first;                /* the number of its first stanza        */
	bool is_written[MANY * PER_TURN];
};

static void write_and_keep_some(struct mk_worker *w, void *arg)
{
	struct turn *turn = arg;

	for (unsigned k = w->index * PER_TURN; k < (w->index + 1) * PER_TURN; k++) {
		unsigned i = turn->first + k;
		struct mk_stanza *s;
		int64_t position;

		if (turn->is_written[k])
			continue;
		s = stanza_make(i);
		position = mk_journal_write(s);
		assert_true(position > 0 || position == -MK_EIO || position == -MK_ELIMIT);
		turn->is_written[k] = position > 0;
		if (position > 0 && i % KEPT_EVERY == 0)
			held[i] = s;
		else
			mk_stanza_unref(&s);
		if (i % 3 == 0)
			mk_journal_flush();
	}
}

/* The journal refuses records while the workers are ahead of the disk, so they repeat those. */
static bool try_turn(struct turn *turn)
{
	mk_workers_call_together(write_and_keep_some, turn);
	return memchr(turn->is_written, false, sizeof(turn->is_written)) == NULL;
}

/* Files are filled, reused, moved and given up under the workers' hands. */
static void test_all_workers_write_while_syncs_fail_and_records_move(void **state)
{
	enum { TURNS = 150, ALL = TURNS * MANY * PER_TURN };
	struct mk_journal_stats st;

	(void)state;
	fail_reset();
	assert_int_equal(mk_workers_start(MANY, NULL, NULL), 0);
	open_with(MANY, 32768, 32 * 32768, 0);
	for (unsigned round = 0; round < TURNS; round++) {
		struct turn turn = { .first = round * MANY * PER_TURN };
		struct task task = task_for(0);

		if (round % 20 == 10)
			atomic_store(&fail_next, 1);
		on_worker(round % MANY, task_wait_newest, &task);
		WAIT_FOR(try_turn(&turn));
		WAIT_FOR(atomic_load(&task.done));
	}
	mk_journal_stats(&st);
	atomic_store(&fail_next, 0);
	mk_journal_freeze();
	drop_range(0, ALL, 1);
	mk_workers_stop();
	mk_journal_close();
	assert_true(st.errors > 0);
	assert_int_equal(atomic_load(&synced_again), 0);
	look(2);
	for (unsigned i = 0; i < ALL; i++)
		assert_int_equal(seen[i], i % KEPT_EVERY == 0);
}

/* ---- machines that stop ------------------------------------------------------------ */

static int no_sync(int fd)
{
	(void)fd;
	return 0;
}

enum { IMAGE = 16384, IN_IMAGE = 5 };
static _Alignas(8) char image[IMAGE];
static uint32_t image_at[IN_IMAGE + 1];        /* offset of each record, and the end */

/* Without its padding. */
static uint32_t record_end(unsigned i)
{
	return image_at[i] + sizeof(struct mk_record) + ((struct mk_record *)(image + image_at[i]))->len;
}

/* A file with IN_IMAGE records. */
static void image_make(void)
{
	struct range r = { 0, IN_IMAGE, 0, 0 };
	char path[128];
	DIR *d;
	struct dirent *e;
	int fd = -1;

	mk_journal_fdatasync = no_sync;
	assert_int_equal(mk_workers_start(1, NULL, NULL), 0);
	open_with(1, IMAGE, 1 << 20, 0);
	on_worker(0, write_range, &r);
	mk_journal_freeze();
	for (unsigned i = 0; i < IN_IMAGE; i++)
		image_at[i] = mk_records_begin(IMAGE) +
			(uint32_t)((char *)held[i]->journal - (char *)held[0]->journal) * MK_RECORD_ALIGN;
	drop_range(0, IN_IMAGE, 1);
	mk_workers_stop();
	mk_journal_close();
	assert_int_equal(dir_files(".mkj"), 1);
	d = opendir(dir);
	while ((e = readdir(d)) != NULL)
		if (strstr(e->d_name, ".mkj") != NULL) {
			snprintf(path, sizeof(path), "%s/%.48s", dir, e->d_name);
			fd = open(path, O_RDONLY);
		}
	closedir(d);
	assert_true(fd >= 0);
	assert_int_equal(read(fd, image, IMAGE), IMAGE);
	close(fd);
	image_at[IN_IMAGE] = record_end(IN_IMAGE - 1);
}

/* These bytes are the only file. */
static void file_put(const char *bytes, size_t n)
{
	char path[128];
	int fd;

	dir_empty();
	snprintf(path, sizeof(path), "%s/w0-000000000001.mkj", dir);
	fd = open(path, O_WRONLY | O_CREAT | O_TRUNC, 0600);
	assert_true(fd >= 0);
	assert_int_equal(write(fd, bytes, n), n);
	close(fd);
}

static uint64_t errors_at_start;

/* Starts from these bytes; how many records come back, all as they were. */
static unsigned start_from(const char *bytes, size_t n)
{
	struct mk_journal_stats st;
	unsigned count;

	file_put(bytes, n);
	open_with(1, 4096, 1 << 20, 0);
	count = replay(false);
	mk_journal_stats(&st);
	errors_at_start = st.errors;
	mk_journal_close();
	return count;
}

static void test_only_a_damaged_mark_counts_as_an_error(void **state)
{
	(void)state;
	image_make();
	assert_int_equal(start_from(image, IMAGE), IN_IMAGE);
	assert_int_equal(errors_at_start, 0);
	image[mk_mark_offset(image_at[0])] ^= 1;
	assert_int_equal(start_from(image, IMAGE), IN_IMAGE);
	assert_int_equal(errors_at_start, 1);
}

static void test_a_file_shorter_than_a_header_counts_as_unused(void **state)
{
	(void)state;
	image_make();
	assert_int_equal(start_from(image, 20), 0);
	assert_int_equal(errors_at_start, 0);
	assert_int_equal(dir_files(""), 0);
}

static int image_open(int flags)
{
	char path[128];
	int fd;

	file_put(image, IMAGE);
	snprintf(path, sizeof(path), "%s/w0-000000000001.mkj", dir);
	fd = open(path, flags);
	assert_true(fd >= 0);
	return fd;
}

/* A start skips a damaged record, but must fail if it can't read one. */
static void test_a_read_error_is_not_taken_for_damage(void **state)
{
	struct mk_segment_reader reader = { .end = mk_records_end(IMAGE) };
	struct mk_record_data d;

	(void)state;
	image_make();
	reader.fd = image_open(O_WRONLY);
	assert_int_equal(mk_segment_read_at(&reader, image_at[0], &d), -MK_EIO);
	mk_buf_free(&reader.window);
	close(reader.fd);
}

static void test_a_file_whose_marks_can_not_be_mapped_is_refused(void **state)
{
	static struct mk_segments all;
	int fd;

	(void)state;
	image_make();
	fd = image_open(O_RDONLY);
	assert_int_equal(mk_segments_open(&all, dir, IMAGE, 1 << 20, 1, NULL), 0);
	assert_null(mk_segment_adopt(&all, "w0-000000000001.mkj", fd, IMAGE));
	mk_segments_close(&all);
	assert_int_equal(dir_files(".mkj"), 1);
}

static void test_a_torn_tail_is_left_out(void **state)
{
	static char torn[IMAGE];

	(void)state;
	image_make();
	assert_int_equal(start_from(image, IMAGE), IN_IMAGE);
	for (uint32_t at = image_at[IN_IMAGE - 1]; at <= image_at[IN_IMAGE]; at++) {
		bool whole = at == image_at[IN_IMAGE];

		/* The rest is what was there before: nothing, or anything, or the
		 * file ends. */
		for (int fill = 0; fill < 3; fill++) {
			memcpy(torn, image, IMAGE);
			memset(torn + at, fill == 0 ? 0 : 0xa5, IMAGE - at);
			unsigned n = start_from(torn, fill == 2 ? at : IMAGE);

			/* Zeros may be just what was lost: the record's own end. */
			if (!whole && fill == 0 && n == IN_IMAGE)
				assert_memory_equal(torn, image, image_at[IN_IMAGE]);
			else
				assert_int_equal(n, IN_IMAGE - !whole);
			for (unsigned i = 0; i < n; i++)
				assert_true(seen[i]);
		}
	}
}

static bool is_within(uint32_t at, uint32_t from, size_t n) { return at >= from && at - from < n; }

/* Of headers, marks and records, each byte in turn. */
static void test_a_flipped_bit_is_reported_and_costs_one_record_at_most(void **state)
{
	static char flipped[IMAGE];
	unsigned bit = 0;

	(void)state;
	image_make();
	for (uint32_t at = 0; at < IMAGE; at = at == image_at[IN_IMAGE] + 64 ? mk_records_end(IMAGE) : at + 1) {
		bool matters = is_within(at, 0, sizeof(struct mk_segment_head)) ||
			is_within(at, mk_records_end(IMAGE), sizeof(struct mk_segment_head));

		bit = (bit + 3) % 8;
		memcpy(flipped, image, IMAGE);
		flipped[at] ^= (char)(1 << bit);
		start_from(flipped, IMAGE);
		for (unsigned i = 0; i < IN_IMAGE; i++) {
			bool is_hit = is_within(at, image_at[i], record_end(i) - image_at[i]) &&
				at != image_at[i] + offsetof(struct mk_record, v1_mark);

			assert_int_equal(seen[i], !is_hit);
			matters |= is_hit || at == mk_mark_offset(image_at[i]);
		}
		assert_true(errors_at_start > 0 || !matters);
	}
}

/* Zeros look like the end of the records, but the marks say that more follow. */
static void test_a_lost_sector_costs_only_its_records(void **state)
{
	static char damaged[IMAGE];

	(void)state;
	image_make();
	for (uint32_t at = 0; at < image_at[IN_IMAGE]; at += 512) {
		bool has_marks = is_within(mk_mark_offset(image_at[0]), at, 512);

		memcpy(damaged, image, IMAGE);
		memset(damaged + at, 0, 512);
		start_from(damaged, IMAGE);
		for (unsigned i = 0; i < IN_IMAGE; i++)
			assert_int_equal(seen[i], has_marks || record_end(i) <= at || image_at[i] >= at + 512);
	}
}

/* A power cut has kept the mark but not the copy. Taking the journal back moves the record again. */
static void test_a_record_whose_copy_was_lost_is_moved_again(void **state)
{
	(void)state;
	image_make();
	image[mk_mark_offset(image_at[2])] = MK_MARK_MOVED;
	file_put(image, IMAGE);
	open_with(1, IMAGE, 1 << 20, 0);
	assert_int_equal(replay(true), IN_IMAGE);
	mk_journal_lend();
	assert_int_equal(mk_journal_take_back(), 0);
	WAIT_FOR(dir_files("w0-000000000001.mkj") == 0);
	mk_journal_freeze();
	drop_range(0, IN_IMAGE, 1);
	mk_journal_close();
	assert_int_equal(look(1), IN_IMAGE);
}

static void test_a_file_without_a_valid_header_is_kept(void **state)
{
	(void)state;
	image_make();
	image[20] ^= 1;
	image[mk_records_end(IMAGE) + 20] ^= 1;
	assert_int_equal(start_from(image, IMAGE), 0);
	assert_int_equal(errors_at_start, 1);
	assert_int_equal(dir_files(".bad"), 1);
}

static void set_version(char *file, uint32_t version)
{
	struct mk_segment_head *h = (struct mk_segment_head *)file;

	h->version = version;
	h->crc = mk_crc32c(0, file + 8, 36);
}

/* Record 1 is retired and record 2 damaged. The file stays while the old process may take it back. */
static void test_a_file_of_version_1_is_converted(void **state)
{
	static _Alignas(8) char old[IMAGE];
	struct mk_journal_conf lent = { dir, 4096, 1 << 20, 0, 1, true, 0, false };
	uint32_t at = MK_SEGMENT_HEAD;

	(void)state;
	image_make();
	memcpy(old, image, MK_SEGMENT_HEAD);
	set_version(old, 1);
	for (unsigned i = 0; i < IN_IMAGE; i++) {
		struct mk_record *r = memcpy(old + at, image + image_at[i], record_end(i) - image_at[i]);

		r->v1_mark = i == 1 ? MK_MARK_RETIRED : 0;
		r->payload[50] ^= i == 2;
		at += (record_end(i) - image_at[i] + 7) & ~7u;
	}
	file_put(old, IMAGE);
	assert_int_equal(mk_journal_open(&lent, NULL), 0);
	assert_int_equal(replay(true), 3);
	assert_true(seen[0] && seen[3] && seen[4]);
	assert_int_equal(dir_files("w0-000000000001.mkj"), 1);
	mk_journal_own();
	WAIT_FOR(dir_files("w0-000000000001.mkj") == 0);
	drop_range(0, 1, 1);
	mk_journal_freeze();
	drop_range(0, IN_IMAGE, 1);
	mk_journal_close();
	assert_int_equal(look(1), 2);
}

static void test_another_version_is_refused(void **state)
{
	struct mk_journal_conf c = { dir, 4096, 1 << 20, 0, 1, false, 0, false };

	(void)state;
	image_make();
	set_version(image, MK_SEGMENT_VERSION + 1);
	file_put(image, IMAGE);
	assert_int_equal(mk_journal_open(&c, NULL), -MK_EVERSION);
	assert_int_equal(dir_files(".mkj"), 1);
}

/* ---- processes that die -------------------------------------------------------------- */

enum { ROUNDS = 200, CHILD_STANZAS = 40000, CHILD_WORKERS = 8 };
enum { NONE, WRITTEN, RETIRING, RETIRED };
static _Atomic uint8_t *fate;          /* shared with the child             */
static _Atomic uint32_t *begun;

struct post { struct mk_msg m; struct mk_stanza *s; unsigned number; };
static void drop_there(struct mk_msg *m)
{
	struct post *p = MK_CONTAINER(m, struct post, m);

	mk_stanza_unref(&p->s);
	mk_worker_prepare_output();
	atomic_store(&fate[p->number], RETIRED);
	free(p);
}

struct child {
	struct mk_task t;
	unsigned from, next, seed;
	struct mk_stanza *ring[64];
	unsigned number[64];
};
static struct child children[CHILD_WORKERS];

static void child_write(struct mk_task *t)
{
	struct child *c = MK_CONTAINER(t, struct child, t);
	unsigned written[20], n = 0;

	for (unsigned i = 0; i < 20 && c->next < c->from + CHILD_STANZAS / mk_worker_count; i++) {
		unsigned slot = (c->seed = c->seed * 1103515245 + 12345) >> 16 & 63;
		struct mk_stanza *s = stanza_make(c->next);

		if (c->ring[slot] != NULL) {
			struct post *p = calloc(1, sizeof(*p));

			p->m.fn = drop_there;
			p->s = c->ring[slot];
			p->number = c->number[slot];
			atomic_store(&fate[p->number], RETIRING);
			mk_worker_post(mk_worker((c->seed >> 24) % mk_worker_count), &p->m);
			c->ring[slot] = NULL;
		}
		if (mk_journal_write(s) > 0) {
			written[n++] = c->next;
			c->ring[slot] = s;
			c->number[slot] = c->next;
		} else {
			mk_stanza_unref(&s);
		}
		c->next++;
	}
	/* What a client would be told. */
	mk_worker_prepare_output();
	for (unsigned i = 0; i < n; i++)
		atomic_compare_exchange_strong(&fate[written[i]], &(uint8_t){ NONE }, WRITTEN);
	atomic_store(begun, 1);
	mk_worker_at_turn_end(&c->t);
}

static void child_begin(struct mk_worker *w, void *seed)
{
	struct child *c = &children[w->index];

	c->seed = *(unsigned *)seed + w->index;
	c->from = c->next = mk_self->index * (CHILD_STANZAS / mk_worker_count);
	c->t.run = child_write;
	child_write(&c->t);
}

static void child_run(unsigned seed, unsigned workers)
{
	mk_workers_start(workers, NULL, NULL);
	if (try_open(workers, 16384, (int64_t)workers * 8 * 16384, 1) < 0)
		_exit(1);
	mk_workers_call_together(child_begin, &seed);
	for (;;)
		pause();
}

static void test_what_was_written_survives_kill(void **state)
{
	unsigned seed = (unsigned)getpid(), total = 0;

	(void)state;
	fate = mmap(NULL, CHILD_STANZAS + 64, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS,
	            -1, 0);
	assert_true(fate != MAP_FAILED);
	begun = (_Atomic uint32_t *)(fate + CHILD_STANZAS);
	for (unsigned round = 0; round < ROUNDS; round++) {
		struct timespec moment = { 0, (long)((seed = seed * 1103515245 + 12345) >> 8) % 20000000 };
		pid_t child;
		int status;

		memset((void *)fate, 0, CHILD_STANZAS + 64);
		child = fork();
		if (child == 0)
			child_run(seed, round % 2 == 0 ? 2 : CHILD_WORKERS);
		WAIT_FOR(atomic_load(begun) != 0);
		nanosleep(&moment, NULL);      /* any moment will do            */
		kill(child, SIGKILL);
		assert_int_equal(waitpid(child, &status, 0), child);
		assert_true(WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL);
		open_with(1 + round % 3, 16384, 1 << 20, 1);
		total += replay(false);
		for (unsigned i = 0; i < CHILD_STANZAS; i++) {
			uint8_t f = atomic_load(&fate[i]);

			if (f == WRITTEN)
				assert_true(seen[i]);
			else if (f == RETIRED)
				assert_false(seen[i]);
		}
		mk_journal_close();
		assert_int_equal(dir_files(""), 0);
	}
	assert_true(total > ROUNDS * 10);
	munmap((void *)fate, CHILD_STANZAS + 64);
}

static void touch(const char *path, int64_t ms)
{
	struct timespec t = { ms / 1000, ms % 1000 * 1000000 }, both[2] = { t, t };

	assert_int_equal(utimensat(AT_FDCWD, path, both, 0), 0);
}

/* An orderly stop may leave no file: then the directory's own time tells. */
static void test_files_tell_when_they_were_written(void **state)
{
	char file[sizeof dir + 32];
	int fd;

	(void)state;
	assert_int_equal(mk_journal_written("/nowhere"), 0);
	touch(dir, 1700000000123);
	assert_int_equal(mk_journal_written(dir), 1700000000123);
	snprintf(file, sizeof file, "%s/w0-000000000001.mkj", dir);
	fd = open(file, O_CREAT | O_WRONLY, 0600);
	assert_true(fd >= 0);
	close(fd);
	touch(file, 1700000005000);
	touch(dir, 1700000000123);
	assert_int_equal(mk_journal_written(dir), 1700000005000);
}

int main(void)
{
#define T(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_crc32c_is_that_of_rfc_3720),
		T(test_files_tell_when_they_were_written),
		T(test_what_was_not_retired_comes_back),
		T(test_a_large_file_comes_back_whole),
		T(test_a_wait_ends_when_it_is_durable),
		T(test_a_turn_takes_one_write),
		T(test_acknowledgements_share_a_sync),
		T(test_an_upgrade_does_not_wait_for_the_delay),
		T(test_a_wait_can_be_taken_back),
		T(test_a_stanza_has_one_record),
		T(test_copies_to_others_are_kept_for_each),
		T(test_records_with_similar_addresses_are_no_duplicates),
		T(test_a_task_waits_for_release_only_while_records_are_held),
		T(test_another_number_of_workers_reads_all),
		T(test_a_directory_is_one_process_s),
		T(test_a_lent_journal_can_be_taken_back),
		T(test_a_stage_follows_its_record),
		T(test_records_of_a_removed_account_are_marked),
		T(test_a_replaced_record_is_found_by_its_copy),
		T(test_a_replaced_record_stays_finished_when_its_copy_is_gone),
		T(test_rows_wait_until_the_copy_is_synced),
		T(test_a_stage_stays_unknown_after_a_crash_and_a_kill),
		T(test_a_start_syncs_the_files_that_it_finds),
		T(test_a_removed_account_gets_nothing_after_a_crash),
		T(test_the_marks_of_a_removed_account_are_synced),
		T(test_settling_keeps_a_replay_that_is_still_needed),
		T(test_only_a_damaged_mark_counts_as_an_error),
		T(test_a_file_shorter_than_a_header_counts_as_unused),
		T(test_a_read_error_is_not_taken_for_damage),
		T(test_a_file_whose_marks_can_not_be_mapped_is_refused),
		T(test_empty_segments_are_used_again),
		T(test_a_full_journal_refuses_and_recovers),
		T(test_what_no_segment_can_hold_is_refused),
		T(test_few_stanzas_do_not_hold_many_files),
		T(test_workers_leave_a_slow_mover_its_room),
		T(test_a_wait_ends_after_a_failed_sync_of_a_moved_file),
		T(test_a_failed_sync_is_not_tried_again_elsewhere_it_is),
		T(test_nothing_is_durable_while_the_disk_fails),
		T(test_a_small_journal_recovers_after_many_failed_syncs),
		T(test_records_of_a_failed_write_go_to_another_file),
		T(test_a_failed_copy_is_tried_again),
		T(test_a_mark_without_a_place_on_disk),
		cmocka_unit_test_setup_teardown(test_a_full_btrfs, setup, teardown_btrfs),
		T(test_letting_go_and_moving_at_once),
		T(test_one_file_and_one_sync_serve_all_workers),
		T(test_a_worker_that_is_refused_waits_for_the_disk_too),
		T(test_a_stalled_worker_holds_no_other_up_and_leaves_no_gap),
		T(test_a_late_write_does_not_reach_the_next_use_of_its_file),
		T(test_all_workers_write_while_syncs_fail_and_records_move),
		T(test_a_record_retired_during_its_move_stays_retired),
		T(test_a_torn_tail_is_left_out),
		T(test_a_flipped_bit_is_reported_and_costs_one_record_at_most),
		T(test_a_lost_sector_costs_only_its_records),
		T(test_a_record_whose_copy_was_lost_is_moved_again),
		T(test_a_file_without_a_valid_header_is_kept),
		T(test_a_file_of_version_1_is_converted),
		T(test_another_version_is_refused),
		T(test_what_was_written_survives_kill),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
