/*
 * offline/limit.c - limits the messages that are stored for a user, and those that wait in the archive
 *
 * Room traffic is stored only while the queue is below max_messages and half of its bytes. Personal
 * messages and apps' payloads each have max_messages to themselves, so a queue holds at most thrice that.
 *
 * max_waiting is applied at the user's home, before the archive sees the message. At the limit, the oldest
 * ones stop waiting, and stay in the archive. A job counts what waits; then the worker counts along, and asks
 * again when its number is old or reaches the limit. Its number may be too high, because it does not see
 * deliveries.
 */
#include <meerkat/batched.h>
#include <meerkat/compact.h>
#include <meerkat/cursor.h>
#include <meerkat/quota.h>
#include <meerkat/svc/inbox.h>

#include "offline.h"

#include <meerkat/append.h>
#include <meerkat/delivery.h>

#define PLACES     16384               /* per worker                            */
#define VALID_USEC (10 * 60 * INT64_C(1000000))
#define RETRY_USEC INT64_C(1000000)    /* after storage has failed              */
#define DROP_PARTS 100                 /* of max_waiting, so that not each message needs a count */

/* ---- stored messages ---------------------------------------------------------------------- */

uint64_t limit_bytes(const struct mk_inst *i)
{
	const struct offline_conf *c = mk_inst_conf(i);
	uint64_t own = (uint64_t)c->max_size, of_backend = mk_partition_bytes(&offline_message);

	return own != 0 && (of_backend == 0 || own < of_backend) ? own : of_backend;
}

enum share share_of_stored(const struct mk_elem *message, const struct mk_jid *user)
{
	if (mk_streq(mk_elem_attr(message, "type"), "groupchat"))
		return mk_light_affiliation(message, user) == NULL ? SHARE_ROOMS : SHARE_PERSONAL;
	return mk_stored_message_class(message) == MK_MESSAGE_PAYLOAD ? SHARE_PAYLOADS : SHARE_PERSONAL;
}

bool limit_has_room(const struct mk_inst *i, struct used u, size_t bytes, enum share share)
{
	const struct offline_conf *c = mk_inst_conf(i);
	uint64_t most = limit_bytes(i);

	return (share == SHARE_ROOMS ? u.messages : used_by(u, share)) < (uint64_t)c->max_messages &&
	       (most == 0 || u.bytes + bytes <= (share == SHARE_PERSONAL ? most : most / 2));
}

enum mk_store_status limit_measure(const struct mk_inst *i, struct mk_store *st, const struct mk_jid *account,
	uint32_t personal, struct used *out)
{
	const uint64_t most = (uint64_t)((const struct offline_conf *)mk_inst_conf(i))->max_messages;
	struct mk_value partition[] = { mk_text(mk_jid_domain(account)), mk_text(mk_jid_local(account)) };
	struct mk_range range = { .size = sizeof range, .limit = most <= 10000 ? (uint32_t)most : 0 };
	/* Riak, which limits a partition's size, reads all rows for each page. */
	struct mk_cursor c = { .table = &offline_message, .partition = partition, .must_finish = true,
		.first_page = mk_partition_bytes(&offline_message) != 0 ? 10000 : 100 };

	*out = (struct used){ 0 };
	if (limit_bytes(i) == 0) {
		c.status = mk_count_rows(st, &offline_message, partition, &range, &out->messages);
		if (c.status != MK_STORE_OK || personal == 0 || out->messages + personal <= most)
			return c.status;
		out->messages = 0;
	}
	MK_EACH_ROW(row, st, &c) {
		struct mk_str text = mk_value_str(&row->v[COL_STANZA]);
		struct mk_elem *e;

		out->messages++;
		out->bytes += text.n;
		if (personal != 0 && mk_elem_read(mk_store_arena(st), text, &e) == 0)
			out->known[share_of_stored(e, account)]++;
	}
	return c.status;
}

static int measure_stored(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account,
	struct mk_quota_amount *out)
{
	struct used u;
	enum mk_store_status s = limit_measure(i, st, account, 1, &u);

	*out = (struct mk_quota_amount){ (int64_t)u.messages, limit_bytes(i) != 0 ? (int64_t)u.bytes : -1 };
	return mk_store_failure(s);
}

static const struct mk_quota stored = { .size = sizeof stored, .name = "messages",
	.what = "offline messages", .count_setting = "max_messages", .bytes_setting = "max_size",
	.measure = measure_stored };

/* ---- messages that wait in the archive ---------------------------------------------------- */

static int measure_waiting(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account,
	struct mk_quota_amount *out)
{
	struct mk_inst *archive;
	const struct mk_archive_svc *svc = archive_of(i, &archive);
	uint64_t n = 0;
	int r = svc != NULL ? svc->waiting_count(archive, st, account, &n) : 0;

	out->count = (int64_t)n;
	return r;
}

static const struct mk_quota waiting = { .size = sizeof waiting, .name = "waiting",
	.what = "undelivered messages in the archive", .count_setting = "max_waiting",
	.measure = measure_waiting };

struct place {
	uint64_t account;              /* mk_jid_hash                           */
	int64_t count;
	mk_usec until;
	bool is_half_full;             /* by the job's count                    */
};
struct table { struct place *places; };
static uint32_t table_slot;

static void table_fini(void *data) { mk_free(((struct table *)data)->places); }

static struct place *place_of(const struct mk_jid *account)
{
	struct table *t = mk_worker_slot(table_slot);
	uint64_t hash = mk_jid_hash(account);

	if (t->places == NULL)
		t->places = mk_alloc_sparse(PLACES * sizeof *t->places);
	return &t->places[(hash >> 32 ^ hash) % PLACES];
}

void limit_fewer(const struct mk_jid *account)
{
	const struct table *t = mk_worker_slot(table_slot);
	struct place *p = t->places != NULL ? place_of(account) : NULL;

	if (p != NULL && p->is_half_full)
		p->until = 0;
}

bool limit_may_wait_in_archive(const struct mk_ev_stanza *ev)
{
	const struct place *p = mk_stanza_type(ev->stanza) == MK_TYPE_GROUPCHAT ? place_of(ev->to) : NULL;

	if (mk_stanza_class(ev->stanza) == MK_MESSAGE_PAYLOAD)
		return false;
	return p == NULL || p->account != mk_jid_hash(ev->to) || !p->is_half_full;
}

static enum mk_verdict admit(const struct mk_ev_stanza *ev, struct place *p)
{
	p->count += limit_may_wait_in_archive(ev);
	return MK_NEXT;
}

static void count_work(struct mk_inst *i, struct mk_ev_stanza *ev, struct mk_store *st, void *data)
{
	const int64_t most = ((const struct offline_conf *)mk_inst_conf(i))->max_waiting;
	struct mk_inst *archive;
	const struct mk_archive_svc *svc = archive_of(i, &archive);
	uint64_t count, dropped = 0;

	if (svc == NULL || svc->waiting_count(archive, st, ev->to, &count) < 0)
		return;
	const int64_t excess = (int64_t)count + 1 - most;

	if (excess > 0 && mk_stanza_type(ev->stanza) != MK_TYPE_GROUPCHAT &&
	    svc->waiting_drop(archive, st, ev->to, (uint32_t)(excess + most / DROP_PARTS), &dropped) < 0)
		return;
	*(int64_t *)data = (int64_t)(count - dropped);
}

static enum mk_verdict count_done(struct mk_inst *i, struct mk_ev_stanza *ev, void *data)
{
	int64_t count = *(int64_t *)data;
	struct place *p = place_of(ev->to);

	mk_free(data);
	/* Without storage the message is let in: the journal keeps it. */
	*p = (struct place){ .account = mk_jid_hash(ev->to), .count = count < 0 ? 0 : count };
	p->is_half_full = 2 * p->count >= ((const struct offline_conf *)mk_inst_conf(i))->max_waiting;
	p->until = mk_now_usec() + (count < 0 ? RETRY_USEC : VALID_USEC);
	return admit(ev, p);
}

static bool has_recipient(const struct mk_ev_stanza *ev)
{
	for (struct mk_session *s = ev->entity != NULL ? mk_entity_sessions(ev->entity) : NULL; s != NULL;
	     s = mk_session_next(s))
		if ((may_get(s) || mk_jid_eq(mk_session_jid(s), ev->to)) && !mk_session_is_dormant(s))
			return true;
	return false;
}

static __attribute__((noinline)) enum mk_verdict check_room(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	const struct offline_conf *c = mk_inst_conf(i);
	struct mk_inst *archive;
	const struct mk_archive_svc *svc;
	struct place *p;
	int64_t *count;

	/* A message that comes again may be waiting already. */
	if (!is_for_later(ev->stanza) || mk_ev_is_redelivery(ev) || mk_ev_is_replay(ev) ||
	    mk_stanza_class(ev->stanza) == MK_MESSAGE_PAYLOAD || (svc = archive_of(i, &archive)) == NULL)
		return MK_NEXT;
	if (mk_stanza_type(ev->stanza) == MK_TYPE_GROUPCHAT && svc->keeps_groupchat != NULL &&
	    !svc->keeps_groupchat(archive))
		return MK_NEXT;
	p = place_of(ev->to);
	if (p->account == mk_jid_hash(ev->to) && p->until > mk_now_usec() &&
	    (mk_stanza_type(ev->stanza) == MK_TYPE_GROUPCHAT
	     ? p->is_half_full || 2 * p->count < c->max_waiting : p->count < c->max_waiting))
		return admit(ev, p);
	count = mk_alloc(sizeof *count);
	*count = -1;
	return mk_ev_job_batched(ev, count_work, count_done, count);
}

static enum mk_verdict on_message(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	return !mk_stanza_storable(ev->stanza) || has_recipient(ev) ? MK_NEXT : check_room(i, ev);
}

int limit_load(struct mk_module *m)
{
	static const struct mk_slot slot = { .size = sizeof slot, .scope = MK_SLOT_WORKER | MK_SLOT_REBUILT,
		.bytes = sizeof(struct table), .fini = table_fini };

	return mk_slot_register(m, &slot, &table_slot);
}

int limit_start(struct mk_inst *i)
{
	int r = mk_quota_add(i, &stored);

	if (r == 0)
		r = mk_quota_add(i, &waiting);
	return r < 0 ? r : mk_on_stanza_deliver(i, MK_PRIO_REWRITE - 10, MK_M_MESSAGE, on_message);
}
