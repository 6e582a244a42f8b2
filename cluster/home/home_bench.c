/*
 * home/home_bench.c - CPU time of ownership requests and of lookups
 *
 *	home_bench [ACCOUNTS [NODES]]
 *
 * Two nodes request accounts from each other; the time is that of both. Then one of them looks up accounts,
 * as if there were more nodes.
 */
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include "cluster/home/home.h"
#include "cluster/sim/dice.h"

#define TOGETHER 100                   /* requests in one batch */

struct node {
	struct mk_directory *directory;
	struct mk_share *share;
	struct mk_homes *homes;
	struct mk_buf out;
	size_t frames, taken;
};

static struct node node[2];
static mk_usec now;

static mk_usec env_now(struct mk_env *)
{
	return now;
}

static const struct mk_env_ops ops = { .now = env_now };
static struct mk_env env = { .ops = &ops };

static bool send_to(void *arg, int, const struct mk_control *c)
{
	struct node *n = arg;

	mk_control_write(&n->out, c);
	n->frames++;
	return true;
}

static bool share_to(void *arg, const char *, const struct mk_control *c)
{
	return send_to(arg, 0, c);
}

static void on_answered(void *arg, void *, int home)
{
	((struct node *)arg)->taken += home == MK_HOME_HERE;
}

static void on_settle(void *arg, uint64_t, uint64_t ticket)
{
	mk_homes_settled(((struct node *)arg)->homes, ticket);
}

/* Both nodes flush, and receive each other's frames. */
static void turn(void)
{
	static struct mk_control c;

	now += 1000;
	for (int k = 0; k < 2; k++) {
		struct node *n = &node[k], *other = &node[1 - k];
		struct mk_frame f;

		mk_homes_flush(n->homes, now);
		mk_share_flush(n->share, now);
		for (size_t at = 0; at < n->out.n; at += MK_FRAME_HEAD + f.body.n) {
			mk_frame_read(n->out.p + at, n->out.n - at, MK_FRAME_CONTROL_MAX, &f);
			mk_control_read(&f, &c);
			mk_share_receive(other->share, k == 0 ? "a" : "b", &c);
			mk_homes_receive(other->homes, k, &c);
		}
		mk_buf_clear(&n->out);
	}
}

static void begin(void)
{
	for (int k = 0; k < 2; k++) {
		struct node *n = &node[k];

		n->directory = mk_directory_new();
		n->share = mk_share_new(&(struct mk_share_conf){ .directory = n->directory,
			.log_size = 1024, .arg = n, .send = share_to });
		n->homes = mk_homes_new(&(struct mk_homes_conf){ .env = &env, .directory = n->directory,
			.share = n->share, .name = k == 0 ? "a" : "b", .arg = n, .send = send_to,
			.answered = on_answered, .settle = on_settle });
	}
	for (int k = 0; k < 2; k++) {
		struct mk_member other = { .name = { (char)('b' - k) }, .epoch = 1 };

		mk_share_changed(node[k].share, &other);
		mk_homes_changed(node[k].homes, 1 - k, &other);
		mk_share_linked(node[k].share, other.name, 1);
		mk_homes_linked(node[k].homes, 1 - k);
	}
	for (int k = 0; k < 1000; k++)
		turn();
}

/* CPU time of this thread, so that other load does not count. */
static double cpu_ns(void)
{
	struct timespec t;

	clock_gettime(CLOCK_THREAD_CPUTIME_ID, &t);
	return (double)t.tv_sec * 1e9 + (double)t.tv_nsec;
}

static void acquire_all(size_t n)
{
	struct mk_dice dice = { 1 };
	size_t frames = node[0].frames + node[1].frames;
	double begun = cpu_ns();

	for (size_t k = 0; k < n; k++) {
		mk_homes_acquire(node[k % 2].homes, mk_dice_u64(&dice) >> 8, NULL);
		if (k % TOGETHER == 0)
			turn();
	}
	for (int k = 0; k < 10; k++)
		turn();
	printf("ownership request: %.0f ns, %.2f frames, %zu got\n", (cpu_ns() - begun) / (double)n,
		(double)(node[0].frames + node[1].frames - frames) / (double)n,
		node[0].taken + node[1].taken);
}

static void find_all(uint64_t seed, size_t n, const char *what)
{
	struct mk_dice dice = { seed };
	double begun = cpu_ns();
	size_t here = 0;

	for (size_t k = 0; k < n; k++)
		here += mk_homes_find(node[0].homes, mk_dice_u64(&dice) >> 8) == MK_HOME_HERE;
	printf("find %s: %.0f ns, %.0f%% here\n", what, (cpu_ns() - begun) / (double)n,
		100.0 * (double)here / (double)n);
}

int main(int argc, char **argv)
{
	static const struct mk_control ready = { .type = MK_FRAME_OWNER_RES, .is_ready = 1 };
	size_t n = argc > 1 ? strtoull(argv[1], NULL, 10) : 1000000;
	int nodes = argc > 2 ? (int)strtol(argv[2], NULL, 10) : 10;

	begin();
	acquire_all(n);
	for (int k = 2; k < nodes; k++) {
		struct mk_member m = { .epoch = 1 };

		snprintf(m.name, sizeof(m.name), "node-%d", k);
		mk_homes_changed(node[0].homes, k, &m);
		mk_homes_linked(node[0].homes, k);
		mk_homes_receive(node[0].homes, k, &ready);
	}
	find_all(1, n, "what is open");
	find_all(2, n, "what is not");
	for (int k = 0; k < 2; k++) {
		mk_homes_free(&node[k].homes);
		mk_share_free(&node[k].share);
		mk_directory_free(&node[k].directory);
		mk_buf_free(&node[k].out);
	}
	return 0;
}
