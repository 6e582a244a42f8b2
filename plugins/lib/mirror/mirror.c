/*
 * lib/mirror/mirror.c - decides when a plugin reads its tables again
 */
#include "mirror.h"

#include <meerkat/rights.h>
#include <meerkat/start.h>
#include <pthread.h>
#include <stdatomic.h>

#define NAME "mirror"
enum { RETRY_MS = 2000 };

/* Held during a read, so that older rows never replace newer ones. */
static pthread_mutex_t reading = PTHREAD_MUTEX_INITIALIZER;
static _Atomic mk_usec next_retry;
static _Atomic bool is_unread;         /* the read at a start has failed        */

struct request { char *key; int result; };

int mirror_refresh(struct mk_inst *i, struct mk_store *st, const char *key)
{
	int r;

	pthread_mutex_lock(&reading);
	r = mirror_read(i, st, key);
	pthread_mutex_unlock(&reading);
	return r;
}

static void work(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct request *q = data;

	q->result = mirror_refresh(i, st, q->key);
}

static void retry(struct mk_inst *i, void *data);

static void done(struct mk_inst *i, void *data)
{
	struct request *q = data;

	/* A retry reads everything, so one is enough for all failures until then. */
	if (q->result < 0 && mk_now_usec() >= next_retry) {
		next_retry = mk_now_usec() + (mk_usec)RETRY_MS * 1000;
		mk_timer_start(i, RETRY_MS, retry, NULL);
	}
	mk_free(q->key);
	mk_free(q);
}

/* Is called on each worker. */
static void read_soon(struct mk_inst *i, struct mk_str key)
{
	struct request *q;

	if (mk_worker_here() != 0)
		return;
	q = mk_alloc(sizeof *q);
	q->key = mk_strndup(key.n != 0 ? key.p : "", key.n);
	mk_job(i, work, done, q);
}

static void retry(struct mk_inst *i, void *data)
{
	(void)data;
	next_retry = 0;
	read_soon(i, MK_STR_NONE);
}

static void on_rights_changed(struct mk_inst *i, const struct mk_rights_change *c)
{
	/* A domain's rows may have been erased. */
	if (c->who == NULL || (c->reason == MK_CHANGE_OTHER && mk_jid_local(c->who).n == 0))
		read_soon(i, MK_STR_NONE);
}

int mirror_changed(struct mk_inst *i, struct mk_store *st, const char *key)
{
	char node[MK_CLUSTER_NAME];
	int r = mirror_refresh(i, st, key);

	mk_cluster_name(MK_CLUSTER_HERE, node);
	if (r < 0 || node[0] != '\0')
		mk_cluster_forget(i, NAME, mk_strz(key));
	return r;
}

static int read_at_start(struct mk_inst *i, struct mk_store *st, void *data)
{
	(void)data;
	return mirror_refresh(i, st, "");
}

static void catch_up(struct mk_inst *i, struct mk_store *st)
{
	if (!atomic_exchange(&is_unread, false))
		return;
	if (mirror_refresh(i, st, "") < 0)
		is_unread = true;
	else
		mk_log(i, MK_NOTICE, "the plugin has read its tables", NULL);
}

int mirror_start(struct mk_inst *i)
{
	static const struct mk_rights_watcher watcher = { sizeof watcher, on_rights_changed, NULL };
	int r = mk_rights_watch(i, &watcher);

	if (r == 0)
		r = mk_cluster_cache(i, NAME, read_soon);
	if (r < 0 || mk_start_job(i, read_at_start, NULL) == 0)
		return r;
	mk_log(i, MK_WARN, "the plugin cannot read its tables yet", "retry_ms=%d", RETRY_MS);
	is_unread = true;
	return mk_every(i, RETRY_MS, catch_up);
}
