/*
 * adapter/message_replicas.c - a replica of each live record of the journal
 *
 * A record is live while its message waits for the recipient, for another node, or for its archive rows to be
 * written. The journal reports a position as durable only when the backup node has confirmed the records up
 * to it. So a message is on two nodes before a client or a peer gets its acknowledgement.
 *
 * On a busy node, changes for which nobody waits leave with the next new record, or in a batch. Those
 * are stages, ends, and the records of stanzas that their sending node still keeps. The record of a stanza
 * that a client still keeps leaves at the next group commit.
 *
 * An item belongs to the worker that wrote the record, or to worker 0 if the writer shares its links
 * (channel/batching.h) and the replica can wait. Other threads change its atomic fields, and post.
 */
#include "cluster/adapter/replicas.h"

#include "cluster/adapter/spool.h"
#include "cluster/channel/batching.h"
#include "cluster/channel/channel.h"
#include "cluster/node/proof.h"
#include "cluster/replica/tail.h"
#include "domain/domain.h"
#include "store/journal.h"
#include "store/journal_marks.h"
#include "store/journal_delay.h"
#include "base/ban.h"

/* Most records end within this time of their recipient's acknowledgement, which then needs no frame. */
#define RECEIVED_MS 1000

struct message {
	_Atomic uint32_t refs;         /* of the record, of the owner, and of each posted update */
	_Atomic uint8_t stage;
	_Atomic bool is_retired;
	_Atomic mk_usec received_at;
	_Atomic uint32_t blocked;      /* the number of its struct blocked_change */
	struct mk_worker *owner, *writer;
	bool is_shared;                /* its changes do not wake the owner     */
	enum { AT_ONCE, AT_COMMIT, LATER } leaves;
	/* The rest is the owner's. */
	struct mk_list node;           /* in here.all                           */
	struct mk_list changed;        /* in here.changed or here.received      */
	struct mk_list unconfirmed;    /* in here.unconfirmed                   */
	struct mk_replica_wait wait;
	struct blocked_change *blocks; /* until it is confirmed                 */
	struct mk_replica *replica;    /* NULL until it is sent                 */
	int64_t position;
	uint8_t sent_stage;
	bool is_copy, has_ended;
	bool needs_drop;               /* it has ended, and no failover may replay it */
	struct mk_tail tail;           /* what follows bytes in a copy          */
	size_t n;
	char bytes[];                  /* n bytes, and room for the stage       */
};

/*
 * A worker has changed an item that it does not own, after it wrote a record of its own that may replace the
 * item. The two travel on different links, so the change stays here until that record is confirmed.
 */
struct blocked_change { struct blocked_change *next; struct message *message; };

/* The records of other workers that worker 0 sends together. */
struct batch {
	struct mk_replica_wait wait;
	int64_t last[];                /* for each worker, its last position; or 0 */
};

static struct mk_replica_set *set;
static bool is_enabled, may_group_commits;
static _Atomic bool has_stopped;
static _Thread_local struct {
	struct mk_list all;
	struct mk_list changed;        /* the backup node lacks a change        */
	struct mk_list unconfirmed;    /* by position                           */
	struct mk_list received;       /* it lacks only MK_STAGE_RECEIVED; by time */
	struct mk_wtimer received_timer;
	struct mk_task send, send_batched, send_at_commit, on_wait;
	struct mk_buf handed_over;     /* of int64_t: unconfirmed positions whose items worker 0 owns */
	int64_t hurried;               /* worker 0 was asked to send the positions up to this one */
	struct batch *batch;           /* not sent yet; or NULL                 */
	int backup;                    /* the peer that got the last new record */
	uint64_t last_key;
} here;

static void unref(struct message *m)
{
	if (atomic_fetch_sub(&m->refs, 1) != 1)
		return;
	mk_shared_unref(&m->tail.record);
	mk_free(m);
}

/* The caller frees it. */
static struct mk_buf whole_record(const struct message *m)
{
	struct mk_buf b = { 0 };

	mk_buf_need(&b, m->n + m->tail.n + 1);
	mk_buf_add(&b, m->bytes, m->n);
	mk_tail_write(&b, m->tail);
	return b;
}

/* ---- holding back acknowledgements ----------------------------------------------------- */

static void update_hold(void)
{
	struct mk_list *own = mk_list_first(&here.unconfirmed);
	int64_t first = own != NULL ? MK_CONTAINER(own, struct message, unconfirmed)->position : 0;
	const int64_t *others = (const int64_t *)here.handed_over.p;

	if (here.handed_over.n != 0 && (first == 0 || others[0] < first))
		first = others[0];
	mk_journal_hold(first, first != 0 ? &here.on_wait : NULL);
}

static void notify_owner(struct message *m);

static struct message *unconfirmed_before(const struct mk_list *n)
{
	return n->prev != &here.unconfirmed ? MK_CONTAINER(n->prev, struct message, unconfirmed) : NULL;
}

/* Call before this thread changes m. */
static void block_change(struct message *m)
{
	struct message *last;
	struct blocked_change *c;

	if (!m->is_shared || mk_self == m->owner || here.unconfirmed.next == NULL)
		return;
	last = unconfirmed_before(&here.unconfirmed);
	if (last == NULL)
		return;
	c = mk_alloc(sizeof *c);
	*c = (struct blocked_change){ last->blocks, m };
	last->blocks = c;
	atomic_fetch_add(&m->refs, 1);
	atomic_fetch_add(&m->blocked, 1);
}

/* The changes that m blocks go on waiting if an earlier record is still unconfirmed. */
static void unblock_changes(struct message *m)
{
	struct message *earlier = unconfirmed_before(&m->unconfirmed);

	while (m->blocks != NULL) {
		struct blocked_change *c = m->blocks;

		m->blocks = c->next;
		if (earlier != NULL) {
			c->next = earlier->blocks;
			earlier->blocks = c;
			continue;
		}
		atomic_fetch_sub(&c->message->blocked, 1);
		notify_owner(c->message);
		unref(c->message);
		mk_free(c);
	}
}

static void stop_holding(struct message *m)
{
	if (!mk_list_linked(&m->unconfirmed))
		return;
	unblock_changes(m);
	mk_list_remove(&m->wait.task.node);
	mk_list_remove(&m->unconfirmed);
	update_hold();
}

static void on_confirmed(struct mk_task *t) { stop_holding(MK_CONTAINER(t, struct message, wait.task)); }

struct confirmation { struct mk_msg msg; int64_t position; };

static void on_handed_over_confirmed(struct mk_msg *msg)
{
	struct confirmation *c = MK_CONTAINER(msg, struct confirmation, msg);
	int64_t *all = (int64_t *)here.handed_over.p;
	const size_t n = here.handed_over.n / sizeof *all;
	size_t k = 0;

	while (k < n && all[k] <= c->position)
		k++;
	mk_free(c);
	if (k == 0)
		return;
	memmove(all, all + k, (n - k) * sizeof *all);
	here.handed_over.n -= k * sizeof *all;
	update_hold();
}

static void on_batch_confirmed(struct mk_task *t)
{
	struct batch *b = MK_CONTAINER(t, struct batch, wait.task);

	for (unsigned k = 0; k < mk_worker_count && !atomic_load(&has_stopped); k++) {
		struct confirmation *c;

		if (b->last[k] == 0)
			continue;
		c = mk_alloc(sizeof *c);
		*c = (struct confirmation){ { NULL, on_handed_over_confirmed }, b->last[k] };
		mk_worker_post_batched(mk_worker(k), &c->msg);
	}
	mk_free(b);
}

static void add_to_batch(const struct message *m)
{
	if (here.batch == NULL) {
		here.batch = mk_alloc(sizeof *here.batch + mk_worker_count * sizeof here.batch->last[0]);
		here.batch->wait.task.run = on_batch_confirmed;
	}
	here.batch->last[m->writer->index] = m->position;
}

/* The confirmation covers earlier positions too. So it waits even if all records of the batch have ended. */
static void end_batch(void)
{
	struct batch *b = here.batch;

	here.batch = NULL;
	if (b != NULL && (atomic_load(&has_stopped) || !mk_replicas_wait(here.backup, &b->wait)))
		on_batch_confirmed(&b->wait.task);
}

/* ---- the owner's side ------------------------------------------------------------------ */

static void write_message(struct mk_inst *, struct mk_replica *r, void *message, bool is_full)
{
	struct message *m = message;
	uint8_t stage = atomic_load(&m->stage);

	if (atomic_load(&m->blocked) != 0)
		stage = m->sent_stage;
	m->bytes[m->n] = (char)stage;
	if (is_full && m->tail.n != 0) {
		struct mk_buf b = whole_record(m);

		mk_buf_add(&b, &stage, 1);
		mk_replicas_put(r, (struct mk_str){ b.p, b.n });
		mk_buf_free(&b);
	} else if (is_full) {
		mk_replicas_put(r, (struct mk_str){ m->bytes, m->n + 1 });
	} else if (stage != m->sent_stage) {
		mk_replicas_append(r, (struct mk_str){ m->bytes + m->n, 1 });
	}
	m->sent_stage = stage;
}

static void send_new(struct message *m)
{
	uint64_t key = ++here.last_key * mk_worker_count + mk_self->index;

	m->replica = mk_replicas_open(set, NULL, (struct mk_str){ (const char *)&key, sizeof key }, m);
	if (m->is_copy)
		mk_replicas_set_batched(m->replica);
	mk_replicas_flush(m->replica);
	m->wait.task.run = on_confirmed;
	if (mk_replicas_backup(m->replica) >= 0)
		here.backup = mk_replicas_backup(m->replica);
	if (mk_list_linked(&m->unconfirmed) && !mk_replicas_wait(mk_replicas_backup(m->replica), &m->wait))
		stop_holding(m);
}

static void send_stage(struct message *m)
{
	mk_replicas_changed(m->replica);
	mk_replicas_flush(m->replica);
}

static void send_end(struct message *m)
{
	if (m->replica != NULL && !m->needs_drop && (atomic_load(&m->stage) & MK_STAGE_RECEIVED))
		send_stage(m);
	if (m->replica != NULL && m->needs_drop)
		mk_replicas_drop(m->replica);
	else if (m->replica != NULL)
		mk_replicas_release(m->replica);
	mk_list_remove(&m->node);
	unref(m);
}

/* Not before the end of the loop iteration, so that records which are retired by then cost no frame. */
static void send_changes(struct mk_task *)
{
	struct mk_list *n;

	mk_list_remove(&here.send.node);
	mk_list_remove(&here.send_batched.node);
	mk_list_remove(&here.send_at_commit.node);
	while ((n = mk_list_pop(&here.changed)) != NULL) {
		struct message *m = MK_CONTAINER(n, struct message, changed);

		if (m->has_ended)
			send_end(m);
		else if (m->replica == NULL)
			send_new(m);
		else
			send_stage(m);
	}
	end_batch();
}

static void send_now(struct mk_msg *msg)
{
	mk_free(msg);
	if (here.all.next != NULL)
		send_changes(NULL);
}

/* Somebody needs this worker's records to be durable before the next group commit. */
static void on_wait(struct mk_task *t)
{
	const int64_t *all = (const int64_t *)here.handed_over.p;
	const size_t n = here.handed_over.n / sizeof *all;
	struct mk_msg *msg;

	send_changes(t);
	if (n == 0 || all[n - 1] == here.hurried)
		return;
	here.hurried = all[n - 1];
	msg = mk_alloc(sizeof *msg);
	msg->fn = send_now;
	mk_worker_post(mk_worker(0), msg);
}

static void send_received(struct mk_wtimer *t)
{
	MK_LIST_EACH(n, &here.received) {
		struct message *m = MK_CONTAINER(n, struct message, changed);

		if (mk_self->now - atomic_load(&m->received_at) < RECEIVED_MS * INT64_C(1000)) {
			mk_wtimer_start(t, RECEIVED_MS / 2, send_received);
			return;
		}
		mk_list_remove(n);
		send_stage(m);
	}
}

static bool postpones_received(struct message *m)
{
	if (m->replica == NULL || mk_list_linked(&m->changed) ||
	    atomic_load(&m->stage) != (m->sent_stage | MK_STAGE_RECEIVED))
		return false;
	mk_list_push(&here.received, &m->changed);
	if (!mk_wtimer_is_running(&here.received_timer))
		mk_wtimer_start(&here.received_timer, RECEIVED_MS, send_received);
	return true;
}

static void init_worker(void)
{
	if (here.all.next != NULL)
		return;
	mk_list_init(&here.all);
	mk_list_init(&here.changed);
	mk_list_init(&here.unconfirmed);
	mk_list_init(&here.received);
	here.send.run = here.send_batched.run = here.send_at_commit.run = send_changes;
	here.on_wait.run = on_wait;
	here.backup = MK_NODE_NONE;
}

static void open_message(struct message *m)
{
	init_worker();
	atomic_fetch_add(&m->refs, 1);
	mk_list_push(&here.all, &m->node);
	if (m->position == 0)
		return;
	if (m->writer != m->owner) {
		add_to_batch(m);
	} else {
		mk_list_push(&here.unconfirmed, &m->unconfirmed);
		update_hold();
	}
}

static void update(struct message *m)
{
	bool is_new = !mk_list_linked(&m->node), is_retired;

	if (m->has_ended)
		return;
	is_retired = atomic_load(&m->is_retired) && atomic_load(&m->blocked) == 0;
	m->has_ended = is_retired || atomic_load(&has_stopped);
	/* A writer that has handed the item over waits for the end of its batch. */
	if (m->has_ended && is_new && (m->writer == m->owner || atomic_load(&has_stopped)))
		return;
	if (is_new)
		open_message(m);
	if (m->has_ended) {
		/* A frozen journal keeps its records for the next start, and so does the backup node. */
		m->needs_drop = is_retired && !mk_journal_is_frozen();
		stop_holding(m);
	} else if (postpones_received(m)) {
		return;
	}
	/* A change goes behind the new records, because one of those may be what replaces m. */
	if (m->replica != NULL)
		mk_list_remove(&m->changed);
	if (!mk_list_linked(&m->changed))
		mk_list_push(&here.changed, &m->changed);
	if (is_new ? m->leaves == LATER : m->is_shared || mk_batching_is_on())
		mk_batching_defer(&here.send_batched, MK_BATCH_LATER);
	else if (is_new && m->leaves == AT_COMMIT)
		mk_batching_defer(&here.send_at_commit, MK_BATCH_COMMIT);
	else
		mk_worker_at_turn_end(&here.send);
}

struct posted { struct mk_msg msg; struct message *message; };

static void update_posted(struct mk_msg *msg)
{
	struct posted *p = MK_CONTAINER(msg, struct posted, msg);

	update(p->message);
	unref(p->message);
	mk_free(p);
}

/* Any thread that has a reference. when applies if the item is shared. */
static void notify_owner_by(struct message *m, enum mk_batching_time when)
{
	struct posted *p;

	if (!is_enabled)
		return;
	if (mk_self == m->owner) {
		/* A writer's items must be opened in their order, so leave that to the writer's message. */
		if (m->writer == m->owner || mk_list_linked(&m->node))
			update(m);
	} else if (!atomic_load(&has_stopped)) {
		p = mk_alloc(sizeof *p);
		*p = (struct posted){ { NULL, update_posted }, m };
		atomic_fetch_add(&m->refs, 1);
		if (m->is_shared)
			mk_batching_post(&p->msg, when);
		else
			mk_worker_post(m->owner, &p->msg);
	}
}

static void notify_owner(struct message *m) { notify_owner_by(m, MK_BATCH_LATER); }

/* ---- what the journal reports ------------------------------------------------------------ */

/* MUC Light journals a copy of a message for each member. */
static bool is_copy_for_member(const struct mk_stanza *s)
{
	return s->type == MK_TYPE_GROUPCHAT && s->from != NULL && s->to != NULL && mk_jid_is_bare(s->to) &&
	       !mk_jid_bare_eq(s->from, s->to) && mk_domain_of(s->from) == NULL;
}

/* Decides when the replica of a record that this worker has just written leaves, and who sends it. */
static void choose_owner(struct message *m)
{
	m->owner = m->writer = mk_self != NULL ? mk_self : mk_worker(0);
	if (mk_self == NULL || !is_enabled || atomic_load(&has_stopped))
		return;
	if (mk_channel_record_may_wait())
		m->leaves = LATER;
	else if (may_group_commits && mk_journal_writes_for_ack() && mk_batching_groups_commits())
		m->leaves = AT_COMMIT;
	m->is_shared = m->leaves != AT_ONCE && mk_batching_shares();
	if (!m->is_shared || mk_self->index == 0)
		return;
	m->owner = mk_worker(0);
	/* One frame puts the replica, and one drops it. */
	mk_batching_count_load(2);
	init_worker();
	mk_buf_add(&here.handed_over, &m->position, sizeof m->position);
	update_hold();
}

void mk_adapter_message_journaled(struct mk_stanza *s, int64_t position)
{
	struct mk_buf own = { 0 }, *b = mk_self != NULL ? &mk_self->scratch : &own;
	struct message *m;

	/* The node counts as busy, and shares syncs, as if it sent the frames that put and drop a replica. */
	for (int k = 0; k < 2 && !is_enabled && mk_self != NULL; k++)
		mk_batching_count_frame();
	if (!is_enabled && !mk_proof_doubts_host())
		return;
	mk_buf_clear(b);
	mk_message_replica_encode(b, s);
	const bool is_copy = is_copy_for_member(s);
	const struct mk_tail tail = is_copy ? mk_tail_of((struct mk_str){ b->p, b->n })
		: (struct mk_tail){ 0 };

	m = mk_alloc(sizeof *m + b->n - tail.n + 1);
	atomic_init(&m->refs, 1);
	atomic_init(&m->stage, mk_stanza_stage(s));
	m->sent_stage = mk_stanza_stage(s);
	m->position = position;
	m->is_copy = is_copy;
	m->tail = tail;
	m->n = b->n - tail.n;
	memcpy(m->bytes, b->p, m->n);
	mk_buf_free(&own);
	choose_owner(m);
	atomic_store(&s->replica, m);
	notify_owner_by(m, m->leaves == AT_COMMIT ? MK_BATCH_COMMIT : MK_BATCH_LATER);
}

void mk_adapter_message_advanced(void *replica, uint8_t stage)
{
	struct message *m = replica;
	uint8_t before = atomic_load(&m->stage);

	stage = mk_stage_changed(before, stage);
	if (stage == before)
		return;
	block_change(m);
	if (stage & ~before & MK_STAGE_RECEIVED)
		atomic_store(&m->received_at, mk_self != NULL ? mk_self->now : mk_now_usec());
	atomic_store(&m->stage, stage);
	notify_owner(m);
}

void mk_adapter_message_retired(void *replica)
{
	struct message *m = replica;

	if (MK_UNLIKELY(mk_proof_doubts_host()) && !mk_journal_is_frozen()) {
		struct mk_buf b = whole_record(m);

		mk_kept_records_add((struct mk_str){ b.p, b.n }, atomic_load(&m->stage));
		mk_buf_free(&b);
	}
	block_change(m);
	atomic_store(&m->is_retired, true);
	notify_owner(m);
	unref(m);
}

void mk_message_replicas_init(bool is_on, bool has_session_replicas)
{
	static struct mk_replica_ops ops = { .size = sizeof ops, .version = 1, .name = "journal",
		.write = write_message };

	is_enabled = is_on;
	/* The replica of a session must not be ahead of its messages, and costs a packet anyway. */
	may_group_commits = !has_session_replicas;
	set = mk_message_failover_init(&ops);
}

void mk_message_replicas_worker_end(void)
{
	atomic_store(&has_stopped, true);
	if (here.all.next == NULL)
		return;
	MK_LIST_EACH(n, &here.all)
		update(MK_CONTAINER(n, struct message, node));
	mk_wtimer_stop(&here.received_timer);
	send_changes(NULL);
	mk_buf_free(&here.handed_over);
	update_hold();
}
