/*
 * adapter/message_replicas.c - a replica of each live record of the journal
 *
 * A record is live while its message waits for the recipient, for another node, or for its archive rows to be
 * written. The journal reports a position as durable only when the backup node has confirmed the records up
 * to it. So a message is on two nodes before a client or a peer gets its acknowledgement.
 *
 * On a busy worker, changes for which nobody waits leave with the next new record, or at the next tick. Those
 * are stages, ends, and the records of stanzas that their sending node still keeps. The record of a stanza
 * that a client still keeps leaves at the next group commit.
 *
 * An item belongs to the worker that wrote the record. Other threads change its atomic fields, and post.
 */
#include "cluster/adapter/replicas.h"

#include "cluster/adapter/spool.h"
#include "cluster/channel/batching.h"
#include "cluster/channel/channel.h"
#include "cluster/node/proof.h"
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
	struct mk_worker *owner;
	/* The rest is the owner's. */
	struct mk_list node;           /* in here.all                           */
	struct mk_list changed;        /* in here.changed or here.received      */
	struct mk_list unconfirmed;    /* in here.unconfirmed                   */
	struct mk_replica_wait wait;
	struct mk_replica *replica;    /* NULL until it is sent                 */
	int64_t position;
	mk_usec received_at;
	uint8_t sent_stage;
	bool is_copy, has_ended;
	bool needs_drop;               /* it has ended, and no failover may replay it */
	size_t n;
	char bytes[];                  /* n bytes, and room for the stage       */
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
	struct mk_task send, send_batched, send_at_commit;
	uint64_t last_key;
} here;

static void unref(struct message *m)
{
	if (atomic_fetch_sub(&m->refs, 1) == 1)
		mk_free(m);
}

/* ---- holding back acknowledgements ----------------------------------------------------- */

static void update_hold(void)
{
	struct mk_list *first = mk_list_first(&here.unconfirmed);

	if (first != NULL)
		mk_journal_hold(MK_CONTAINER(first, struct message, unconfirmed)->position, &here.send);
	else
		mk_journal_hold(0, NULL);
}

static void stop_holding(struct message *m)
{
	if (!mk_list_linked(&m->unconfirmed))
		return;
	mk_list_remove(&m->wait.task.node);
	mk_list_remove(&m->unconfirmed);
	update_hold();
}

static void on_confirmed(struct mk_task *t) { stop_holding(MK_CONTAINER(t, struct message, wait.task)); }

/* ---- the owner's side ------------------------------------------------------------------ */

static void write_message(struct mk_inst *i, struct mk_replica *r, void *message, bool is_full)
{
	struct message *m = message;
	uint8_t stage = atomic_load(&m->stage);

	(void)i;
	m->bytes[m->n] = (char)stage;
	if (is_full)
		mk_replicas_put(r, (struct mk_str){ m->bytes, m->n + 1 });
	else if (stage != m->sent_stage)
		mk_replicas_append(r, (struct mk_str){ m->bytes + m->n, 1 });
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
	if (m->position != 0 && !mk_replicas_wait(mk_replicas_backup(m->replica), &m->wait))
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
static void send_changes(struct mk_task *t)
{
	struct mk_list *n;

	(void)t;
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
}

static void send_received(struct mk_wtimer *t)
{
	MK_LIST_EACH(n, &here.received) {
		struct message *m = MK_CONTAINER(n, struct message, changed);

		if (mk_self->now - m->received_at < RECEIVED_MS * INT64_C(1000)) {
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
	m->received_at = mk_self->now;
	mk_list_push(&here.received, &m->changed);
	if (!mk_wtimer_is_running(&here.received_timer))
		mk_wtimer_start(&here.received_timer, RECEIVED_MS, send_received);
	return true;
}

static void open_message(struct message *m)
{
	if (here.all.next == NULL) {
		mk_list_init(&here.all);
		mk_list_init(&here.changed);
		mk_list_init(&here.unconfirmed);
		mk_list_init(&here.received);
		here.send.run = here.send_batched.run = here.send_at_commit.run = send_changes;
	}
	atomic_fetch_add(&m->refs, 1);
	mk_list_push(&here.all, &m->node);
	if (m->position == 0)
		return;
	mk_list_push(&here.unconfirmed, &m->unconfirmed);
	update_hold();
}

static void update(struct message *m)
{
	bool is_new = !mk_list_linked(&m->node);

	if (m->has_ended)
		return;
	m->has_ended = atomic_load(&m->is_retired) || atomic_load(&has_stopped);
	if (m->has_ended && is_new)
		return;
	if (m->has_ended) {
		/* A frozen journal keeps its records for the next start, and so does the backup node. */
		m->needs_drop = atomic_load(&m->is_retired) && !mk_journal_is_frozen();
		stop_holding(m);
	} else if (is_new) {
		open_message(m);
	} else if (postpones_received(m)) {
		return;
	}
	/* A change goes behind the new records, because one of those may be what replaces m. */
	if (m->replica != NULL)
		mk_list_remove(&m->changed);
	if (!mk_list_linked(&m->changed))
		mk_list_push(&here.changed, &m->changed);
	if (is_new ? mk_channel_record_may_wait() : mk_batching_is_on())
		mk_batching_defer(&here.send_batched);
	else if (is_new && may_group_commits && mk_journal_writes_for_ack() && mk_batching_groups_commits())
		mk_batching_at_commit(&here.send_at_commit);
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

/* Any thread that has a reference. */
static void notify_owner(struct message *m)
{
	struct posted *p;

	if (!is_enabled)
		return;
	if (mk_self == m->owner) {
		update(m);
	} else if (!atomic_load(&has_stopped)) {
		p = mk_alloc(sizeof *p);
		*p = (struct posted){ { NULL, update_posted }, m };
		atomic_fetch_add(&m->refs, 1);
		mk_worker_post(m->owner, &p->msg);
	}
}

/* ---- what the journal reports ------------------------------------------------------------ */

/* MUC Light journals a copy of a message for each member. */
static bool is_copy_for_member(const struct mk_stanza *s)
{
	return s->type == MK_TYPE_GROUPCHAT && s->from != NULL && s->to != NULL && mk_jid_is_bare(s->to) &&
	       !mk_jid_bare_eq(s->from, s->to) && mk_domain_of(s->from) == NULL;
}

void mk_adapter_message_journaled(struct mk_stanza *s, int64_t position)
{
	struct mk_buf own = { 0 }, *b = mk_self != NULL ? &mk_self->scratch : &own;
	struct message *m;

	if (!is_enabled && !mk_proof_doubts_host())
		return;
	mk_buf_clear(b);
	mk_message_replica_encode(b, s);
	m = mk_alloc(sizeof *m + b->n + 1);
	atomic_init(&m->refs, 1);
	atomic_init(&m->stage, mk_stanza_stage(s));
	m->owner = mk_self != NULL ? mk_self : mk_worker(0);
	m->position = position;
	m->is_copy = is_copy_for_member(s);
	m->n = b->n;
	memcpy(m->bytes, b->p, b->n);
	mk_buf_free(&own);
	atomic_store(&s->replica, m);
	notify_owner(m);
}

void mk_adapter_message_advanced(void *replica, uint8_t stage)
{
	struct message *m = replica;
	uint8_t before = atomic_load(&m->stage);

	stage = mk_stage_changed(before, stage);
	if (stage == before)
		return;
	atomic_store(&m->stage, stage);
	notify_owner(m);
}

void mk_adapter_message_retired(void *replica)
{
	struct message *m = replica;

	if (MK_UNLIKELY(mk_proof_doubts_host()) && !mk_journal_is_frozen())
		mk_kept_records_add((struct mk_str){ m->bytes, m->n }, atomic_load(&m->stage));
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
}
