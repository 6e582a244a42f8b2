/*
 * adapter/session_replicas.c - a replica of each account whose sessions can be resumed
 *
 * When such a session changes, its account is packed and put. Output to the client waits until the backup
 * node has confirmed that. So the backup node either knows all that the client has seen, or has no replica:
 * an account that can't be packed for BUSY_USEC withdraws its replica. One snapshot of an account is
 * unconfirmed at a time, and the next one has all that changed meanwhile.
 *
 * A message from the client waits, too, until the backup node knows the message's id (session_ids.h).
 */
#include "cluster/adapter/replicas.h"

#include <meerkat/backoff.h>

#include "cluster/adapter/session_ids.h"
#include "session/pack.h"
#include "stream/stream.h"
#include "base/ban.h"

#define SNAPSHOT_MAX (1u << 20)        /* bytes; a larger account has no replica */
#define BYTES_PER_MS 10000             /* of the snapshots of one account       */
#define RETRY_MIN 10                   /* ms until an incomplete snapshot is made again */
#define RETRY_MAX 1000
#define BUSY_USEC 100000               /* output waits so long for a job that prevents packing */
#define BUSY_POLL_MS 2

struct account {
	struct mk_map_node node;
	struct mk_jid *jid;
	struct mk_replica *replica;
	struct mk_task task;
	struct mk_wtimer timer, busy;
	mk_usec busy_since;            /* when packing began to fail; or 0      */
	struct mk_replica_wait snapshot, input;
	struct mk_entity *held;        /* while input is waited for             */
	bool is_unconfirmed;           /* the last snapshot                     */
	bool has_changed;              /* since the last snapshot               */
	bool is_pausing;               /* the timer runs, and changes wait for it */
	bool is_incomplete;            /* the last snapshot lacks something     */
	uint32_t bytes, retry_ms;      /* of the last snapshot; the last pause before a retry */
	struct mk_session_ids ids;
};

static struct mk_replica_set *set;
static bool is_enabled;
static _Thread_local struct { struct mk_map all; bool has_ended; } here;

bool mk_adapter_replicates_sessions(void) { return is_enabled; }

static bool is_of(const struct mk_map_node *n, const void *jid, size_t)
{
	return mk_jid_bare_eq(MK_CONTAINER(n, struct account, node)->jid, jid);
}

static struct account *find(const struct mk_jid *jid)
{
	struct mk_map_node *n;

	if (here.all.eq == NULL)
		mk_map_init(&here.all, is_of);
	n = mk_map_find(&here.all, jid->bare_hash >> 8, jid, 0);
	return n != NULL ? MK_CONTAINER(n, struct account, node) : NULL;
}

static void make_snapshot(struct mk_task *t);
static void on_snapshot_confirmed(struct mk_task *t);
static void on_input_confirmed(struct mk_task *t);

static struct account *account_of(const struct mk_jid *jid)
{
	struct account *a = find(jid);

	if (a != NULL)
		return a;
	a = mk_alloc(sizeof *a);
	a->jid = mk_jid_to_bare(jid);
	a->replica = mk_replicas_open(set, a->jid, MK_STR_NONE, a);
	a->task.run = make_snapshot;
	a->snapshot.task.run = on_snapshot_confirmed;
	a->input.task.run = on_input_confirmed;
	mk_map_insert(&here.all, &a->node, jid->bare_hash >> 8);
	return a;
}

static void account_free(struct account *a)
{
	struct mk_entity *held = a->held;

	mk_map_remove(&here.all, &a->node);
	mk_replicas_drop(a->replica);
	mk_list_remove(&a->task.node);
	mk_list_remove(&a->snapshot.task.node);
	mk_list_remove(&a->input.task.node);
	mk_wtimer_stop(&a->timer);
	mk_wtimer_stop_exact(&a->busy);
	mk_session_ids_fini(&a->ids);
	mk_jid_unref(&a->jid);
	mk_free(a);
	if (held != NULL)
		mk_entity_release(held);
}

/* ---- snapshots ------------------------------------------------------------------------- */

static void snapshot_soon(struct account *a)
{
	a->has_changed = true;
	if (!a->is_unconfirmed && !a->is_pausing)
		mk_worker_at_turn_end(&a->task);
}

static void on_pause_end(struct mk_wtimer *t)
{
	struct account *a = MK_CONTAINER(t, struct account, timer);

	a->is_pausing = false;
	if (a->has_changed || a->is_incomplete)
		snapshot_soon(a);
}

/* False: none of the account's sessions can be resumed any more. */
static bool each_stream(const struct account *a, void (*fn)(struct mk_stream *st))
{
	struct mk_entity *e = mk_entity_find(a->jid);
	bool has_any = false;

	if (e == NULL)
		return false;
	mk_entity_keep(e);
	for (struct mk_session *s = e->sessions, *next; s != NULL; s = next) {
		next = s->next;
		has_any |= (s->flags & MK_SES_COPIED) != 0;
		if (s->stream != NULL)
			fn(s->stream);
	}
	mk_entity_unkeep(e);
	return has_any;
}

static void on_snapshot_confirmed(struct mk_task *t)
{
	struct account *a = MK_CONTAINER(t, struct account, snapshot.task);
	uint32_t pause_ms = a->bytes / BYTES_PER_MS;

	a->is_unconfirmed = false;
	/* A session that ended meanwhile may have output left, which the next snapshot releases. */
	if (!each_stream(a, mk_withheld_release) && !a->has_changed) {
		account_free(a);
		return;
	}
	a->retry_ms = a->is_incomplete ? (uint32_t)mk_backoff_next(RETRY_MIN, RETRY_MAX, a->retry_ms) : 0;
	a->is_pausing = pause_ms != 0;
	if (a->is_pausing || a->is_incomplete)
		mk_wtimer_start(&a->timer, a->is_pausing ? pause_ms : a->retry_ms, on_pause_end);
	if (a->is_pausing)
		mk_list_remove(&a->task.node);
	else if (a->has_changed)
		snapshot_soon(a);
}

/* Adds nothing if the account can't have a replica now. -MK_EAGAIN: a job prevents it. */
static int encode(struct account *a, struct mk_buf *out)
{
	const struct mk_entity *e = mk_entity_find(a->jid);
	struct mk_pack *p = mk_pack_new(false);
	int r = e != NULL && mk_node_successor_of(a->jid) >= 0 ? mk_entity_copy(e, p, &a->is_incomplete)
		: -MK_ENOENT;
	bool is_usable = r == 0 && p->n <= SNAPSHOT_MAX;

	if (is_usable)
		mk_field_add_str(out, (struct mk_str){ p->p, p->n });
	mk_session_ids_encode(&a->ids, e, out);
	if (!is_usable)
		mk_buf_clear(out);
	a->bytes = p->n < SNAPSHOT_MAX ? (uint32_t)p->n : SNAPSHOT_MAX;
	a->is_incomplete |= r == -MK_EAGAIN;
	mk_pack_free(&p);
	return r;
}

static void on_busy_poll(struct mk_wtimer *t) { snapshot_soon(MK_CONTAINER(t, struct account, busy)); }

/* Most jobs are short. While the client sees nothing new, the last replica stays valid. */
static bool waits_for_job(struct account *a, bool is_busy)
{
	mk_wtimer_stop_exact(&a->busy);
	if (!is_busy)
		a->busy_since = 0;
	else if (a->busy_since == 0)
		a->busy_since = mk_self->now;
	if (!is_busy || mk_replicas_backup(a->replica) < 0 || mk_self->now - a->busy_since >= BUSY_USEC)
		return false;
	mk_wtimer_start_exact(&a->busy, BUSY_POLL_MS, on_busy_poll);
	return true;
}

static void make_snapshot(struct mk_task *t)
{
	struct account *a = MK_CONTAINER(t, struct account, task);
	int peer = mk_replicas_backup(a->replica);
	struct mk_buf b = { 0 };

	mk_wtimer_stop(&a->timer);
	a->has_changed = a->is_incomplete = false;
	if (waits_for_job(a, encode(a, &b) == -MK_EAGAIN)) {
		mk_buf_free(&b);
		return;
	}
	each_stream(a, mk_withheld_mark);
	if (b.n != 0)
		mk_replicas_put(a->replica, (struct mk_str){ b.p, b.n });
	else
		mk_replicas_withdraw(a->replica);
	mk_buf_free(&b);
	if (mk_replicas_backup(a->replica) >= 0)
		peer = mk_replicas_backup(a->replica);
	a->is_unconfirmed = mk_replicas_wait(peer, &a->snapshot);
	if (!a->is_unconfirmed)
		on_snapshot_confirmed(&a->snapshot.task);
}

static void write_account(struct mk_inst *, struct mk_replica *, void *account, bool is_full)
{
	if (is_full)
		snapshot_soon(account);
}

/* ---- what the core reports --------------------------------------------------------------- */

void mk_adapter_session_changed(struct mk_session *s)
{
	if (!here.has_ended)
		snapshot_soon(account_of(s->jid));
}

static void on_input_confirmed(struct mk_task *t)
{
	struct account *a = MK_CONTAINER(t, struct account, input.task);
	struct mk_entity *e = a->held;

	a->held = NULL;
	mk_entity_release(e);
}

void mk_adapter_session_received(struct mk_session *s, struct mk_stanza *st)
{
	struct account *a = st->kind == MK_MESSAGE ? find(s->jid) : NULL;
	struct mk_buf b = { 0 };

	if (a == NULL)
		return;
	mk_session_ids_received(&a->ids, s, st, &b);
	if (b.n == 0)
		return;
	mk_replicas_append(a->replica, (struct mk_str){ b.p, b.n });
	mk_buf_free(&b);
	/* If earlier messages wait, they now wait for this confirmation. */
	mk_list_remove(&a->input.task.node);
	if (!mk_replicas_wait(mk_replicas_backup(a->replica), &a->input)) {
		if (a->held != NULL)
			mk_worker_run(&a->input.task);
	} else if (a->held == NULL) {
		a->held = s->entity;
		mk_entity_hold(a->held);
	}
}

/* ---- failover ---------------------------------------------------------------------------- */

void mk_session_replicas_restore(struct mk_entity *e, struct mk_str replica)
{
	struct mk_fields f;
	struct account *a;
	struct mk_str packed;

	if (here.has_ended || e->sessions != NULL || replica.n == 0)
		return;
	a = account_of(e->jid);
	f = mk_fields_of(replica);
	packed = mk_field_str(&f, SNAPSHOT_MAX);
	mk_session_ids_decode(&a->ids, &f);
	if (!f.is_bad)
		mk_entity_inherit(e, packed);
	snapshot_soon(a);
	mk_entity_go_on(e);
}

/* ---- life cycle ---------------------------------------------------------------------------- */

void mk_session_replicas_init(bool is_on)
{
	static struct mk_replica_ops ops = { .size = sizeof ops, .version = 1, .name = "sessions",
		.write = write_account };

	is_enabled = is_on;
	set = mk_session_failover_init(is_on ? &ops : NULL);
}

static bool end_account(struct mk_map_node *n, void *)
{
	account_free(MK_CONTAINER(n, struct account, node));
	return true;
}

void mk_session_replicas_worker_end(void)
{
	here.has_ended = true;
	mk_map_each(&here.all, end_account, NULL);
	mk_map_fini(&here.all);
}
