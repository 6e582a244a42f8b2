/*
 * offline/keep.c - storing messages for offline users
 *
 * The first message for somebody takes a job, which finds out whether there is such a user,
 * and how much is stored. Then the user is known for a minute, and messages are appended
 * behind the journal (mk_append), without a job: thousands share one transaction. A row is
 * stored under its stanza's uid, so a replay of the journal stores it once.
 *
 * Where there is an archive (svc:archive/1) that has the message anyway, it is only marked
 * there as waiting, mostly when it was appended.
 */
#include <stdatomic.h>

#include <meerkat/address_state.h>
#include <meerkat/rights.h>
#include <meerkat/append.h>
#include <meerkat/async.h>
#include <meerkat/batched.h>
#include <meerkat/compact.h>
#include <meerkat/placement.h>
#include <meerkat/reconcile.h>

#include "offline.h"
#include "workarounds.h"

static const struct mk_column columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "user", MK_TEXT, MK_COL_PARTITION },
	{ "uid", MK_INT, MK_COL_SORT },
	{ "time", MK_INT, 0 },         /* ms since 1970                         */
	{ "stanza", MK_TEXT, 0 },      /* <message/>                            */
	{ 0 }
};
const struct mk_table offline_message = {
	.size = sizeof offline_message, .version = 1, .name = "offline_message",
	.columns = columns, .flags = MK_TABLE_OWNED, .traits = MK_TRAIT_INDEPENDENT_OWNERS,
	.needs = MK_NEEDS(0), .duplicates = MK_DUPLICATES_OVERWRITE, .feature = "offline",
	.addresses = MK_ADDRESSES({ "stanza", MK_ADDRESS_KEPT, "a message that waits for another user" }),
};

/* ---- users that are known -------------------------------------------------------- */

#define KNOWN      4096                /* per worker                            */
#define KNOWN_USEC (60 * 1000000)
#define FULL_USEC  (1 * 1000000)       /* then it is counted again              */

struct known_one {
	struct mk_jid *account;        /* ref                                   */
	uint64_t mark;                 /* of the last row that was appended     */
	mk_usec until;                 /* 0: only mark holds                    */
	struct used have;              /* or more than there is                 */
	uint32_t epoch;
	uint8_t full;                  /* a bit for each share that was counted as full */
	bool has_logged;               /* that a room's message was left out    */
};
struct known {
	struct known_one *one;
	uint64_t mark;                 /* of those that had to make room        */
};
static uint32_t known_slot;
static _Atomic uint32_t epoch;         /* an account went: nobody is known      */

static void known_fini(void *data)
{
	struct known *k = data;

	for (uint32_t n = 0; k->one != NULL && n < KNOWN; n++)
		mk_jid_unref(&k->one[n].account);
	mk_free(k->one);
}

int keep_load(struct mk_module *m)
{
	const struct mk_slot slot = { .size = sizeof slot,
		.scope = MK_SLOT_WORKER | MK_SLOT_REBUILT, .bytes = sizeof(struct known),
		.fini = known_fini };

	return mk_slot_register(m, &slot, &known_slot);
}

static struct known_one *known_place(struct known *k, const struct mk_jid *account)
{
	if (k->one == NULL)
		k->one = mk_alloc_sparse(KNOWN * sizeof *k->one);
	/* The lowest bits have chosen the worker. */
	return &k->one[(mk_jid_hash(account) >> 20) % KNOWN];
}

static struct known_one *known_find(const struct mk_jid *account)
{
	struct known_one *o = known_place(mk_worker_slot(known_slot), account);

	return o->account != NULL && mk_jid_bare_eq(o->account, account) ? o : NULL;
}

static struct known_one *known_make(const struct mk_jid *account)
{
	struct known *k = mk_worker_slot(known_slot);
	struct known_one *o = known_place(k, account);

	if (o->account != NULL && !mk_jid_bare_eq(o->account, account)) {
		if (o->mark > k->mark)
			k->mark = o->mark;
		mk_jid_unref(&o->account);
		*o = (struct known_one){ 0 };
	}
	if (o->account == NULL)
		o->account = mk_jid_to_bare(account);
	return o;
}

static bool is_known(const struct known_one *o)
{
	return o != NULL && o->until > mk_now_usec() && o->epoch == atomic_load(&epoch);
}

uint64_t keep_mark(const struct mk_jid *account)
{
	const struct known_one *o = known_find(account);
	const struct known *k = mk_worker_slot(known_slot);

	return o != NULL && o->mark > k->mark ? o->mark : k->mark;
}

void keep_fewer(const struct mk_jid *account)
{
	struct known_one *o = known_find(account);

	if (o != NULL) {
		o->until = 0;
		o->has_logged = false;
	}
}

void keep_forget_account(struct mk_inst *, const struct mk_jid *)
{
	atomic_fetch_add(&epoch, 1);
}

/* ---- rows ------------------------------------------------------------------------ */

bool is_for_later(const struct mk_stanza *s)
{
	return mk_stanza_type(s) != MK_TYPE_HEADLINE && mk_stanza_outlives_session(s);
}

static enum share share_of(const struct mk_stanza *s, const struct mk_jid *to)
{
	if (mk_stanza_type(s) == MK_TYPE_GROUPCHAT)
		return share_of_stored(mk_stanza_elem(s), to);
	return mk_stanza_class(s) == MK_MESSAGE_PAYLOAD ? SHARE_PAYLOADS : SHARE_PERSONAL;
}

static struct mk_str stanza_text(struct mk_arena *a, const struct mk_stanza *s,
	const struct mk_jid *to)
{
	const struct mk_elem *root = mk_stanza_elem(s);
	struct mk_elem *copy;

	if (mk_streq(mk_elem_attr(root, "to"), mk_jid_full(to)))
		return mk_elem_write(a, root);
	copy = mk_elem_copy(a, root);
	mk_elem_set(copy, "to", mk_jid_full(to));
	return mk_elem_write(a, copy);
}

static void row_make(struct mk_value row[COLUMNS], struct mk_arena *a, const struct mk_stanza *s,
	const struct mk_jid *to)
{
	row[0] = mk_text(mk_jid_domain(to));
	row[1] = mk_text(mk_jid_local(to));
	row[COL_UID] = mk_int(mk_stanza_uid(s));
	row[COL_TIME] = mk_int(mk_stanza_time(s));
	row[COL_STANZA] = mk_text(stanza_text(a, s, to));
}

/* Inline. The journal has the message until its row is written, whoever sent it. */
static enum mk_verdict append(struct mk_inst *i, struct mk_ev_stanza *ev, struct known_one *o)
{
	struct mk_value row[COLUMNS];

	row_make(row, mk_turn_arena(), ev->stanza, ev->to);
	mk_stanza_keep(ev->stanza);
	mk_append(i, ev, &offline_message, row);
	o->mark = mk_append_mark(&offline_message);
	used_add(&o->have, mk_value_str(&row[COL_STANZA]).n, share_of(ev->stanza, ev->to));
	mk_metric_add(i, STORED, 1);
	return MK_DONE;
}

int keep_put(struct mk_inst *, struct mk_store *st, const struct mk_jid *account, int64_t uid,
	const struct mk_elem *message)
{
	const struct mk_value row[COLUMNS] = { mk_text(mk_jid_domain(account)),
		mk_text(mk_jid_local(account)), mk_int(uid), mk_int(mk_uid_time(uid)),
		mk_text(mk_elem_write(mk_store_arena(st), message)) };
	enum mk_store_status s = mk_put(st, &offline_message, row, MK_ANY);

	return s == MK_STORE_OK ? 0 : -MK_EAGAIN;
}

/* Job: what is stored, counted up to the limit. */
static enum mk_store_status count(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account,
	uint64_t mark, uint32_t personal, struct used *have)
{
	enum mk_store_status s = mk_append_wait(st, &offline_message, mark);

	return s != MK_STORE_OK ? s : limit_measure(i, st, account, personal, have);
}

/* ---- one message ----------------------------------------------------------------- */

enum answer { NOT_ASKED, ARCHIVED, KEPT, ROOM, NO_ROOM, NO_USER, REPORT_NO_USER, AWAY };
struct question {
	enum answer answer;
	enum mk_store_status status;   /* of AWAY                               */
	uint64_t mark;
	struct used have;
	size_t bytes;                  /* of the message, if they are limited   */
	uint32_t epoch;                /* when it was asked                     */
	bool is_behind;                /* a delivery: there is such a user      */
	bool may_wait;                 /* in the archive                        */
	enum share share;
};

static enum answer away(struct question *q, enum mk_store_status status)
{
	q->status = status;
	return AWAY;
}

/* Whether the sender learns that a name has no account: 1, 0 or an error. Silence looks like a stored message
 * (S-16, RFC 6121 8.5.1). */
static int reports_no_user(struct mk_inst *i, struct mk_store *st, const struct mk_jid *from,
	const struct mk_jid *to)
{
	const struct offline_conf *c = mk_inst_conf(i);
	int reports = mk_workaround(i, &wa_unknown_account);

	if (reports == 0 && c->report_removed) {
		struct mk_jid *user = mk_jid_to_bare(to);

		reports = mk_account_removed_since(st, user, 0);
		mk_jid_unref(&user);
	}
	/* A guest of the domain has no account, and is a stranger. */
	if (reports == 0 && c->report_unknown && from != NULL &&
	    mk_str_eq(mk_jid_domain(from), mk_jid_domain(to)))
		reports = mk_region_address_has_owner(st, from);
	return reports;
}

int keep_no_account(struct mk_inst *i, struct mk_store *st, const struct mk_jid *name,
	const struct mk_elem *message)
{
	const char *from = mk_elem_attr(message, "from");
	struct mk_jid *sender;

	if (mk_streq(mk_elem_attr(message, "type"), "groupchat") || from == NULL ||
	    mk_jid_parsez(from, &sender) < 0)
		return 0;
	const int reports = reports_no_user(i, st, sender, name);

	if (reports > 0)
		undelivered_return(sender, name, mk_elem_attr(message, "id"), MK_OFFLINE_NO_ACCOUNT);
	mk_jid_unref(&sender);
	return reports < 0 ? -MK_EAGAIN : 0;
}

static enum answer ask(struct mk_inst *i, struct mk_ev_stanza *ev, struct mk_store *st,
	struct question *q)
{
	struct mk_inst *inst;
	const struct mk_archive_svc *svc = mk_service_get(i, "archive", 1, &inst);
	int r = svc != NULL && q->may_wait ? svc->wait(inst, st, ev->to, mk_stanza_uid(ev->stanza))
		: -MK_ENOENT;
	struct mk_value key[] = { mk_text(mk_jid_domain(ev->to)), mk_text(mk_jid_local(ev->to)),
		mk_int(mk_stanza_uid(ev->stanza)) };
	enum mk_store_status s;
	struct mk_row old;

	if (r == 0)
		return ARCHIVED;
	if (r != -MK_ENOENT && !q->is_behind)
		return away(q, r == -MK_EAGAIN ? MK_STORE_RETRY : MK_STORE_UNCERTAIN);
	switch (q->is_behind ? MK_ADDRESS_IS_ACCOUNT : mk_address_state(st, ev->to)) {
	case MK_ADDRESS_IS_ACCOUNT:
	case MK_ADDRESS_IS_HIDDEN:
	case MK_ADDRESS_IS_DISABLED:
		break;
	case MK_ADDRESS_IS_GUEST:
	case MK_ADDRESS_IS_LOST:
		return REPORT_NO_USER; /* nothing else tells its contacts that it is gone */
	case MK_ADDRESS_IS_UNUSED:
		r = reports_no_user(i, st, ev->from, ev->to);
		return r < 0 ? away(q, MK_STORE_RETRY) : r > 0 ? REPORT_NO_USER : NO_USER;
	case MK_ADDRESS_IS_UNDECIDED:
		return away(q, MK_STORE_RETRY);
	}
	s = count(i, st, ev->to, q->mark, q->share != SHARE_ROOMS, &q->have);
	if (s != MK_STORE_OK)
		return away(q, s);
	if (limit_has_room(i, q->have, q->bytes, q->share))
		return ROOM;
	/* A message replayed from the journal may be stored already, and then needs no room. */
	s = mk_get(st, &offline_message, key, &old);
	return s == MK_STORE_OK ? KEPT : s == MK_STORE_NOTFOUND ? NO_ROOM : away(q, s);
}

static void look(struct mk_inst *i, struct mk_ev_stanza *ev, struct mk_store *st, void *data)
{
	struct question *q = data;

	q->answer = ask(i, ev, st, q);
}

/* A room ignores errors. Its message counts as accepted, so that the member's inbox and devices learn of it,
 * and his app can fetch it from the room's archive. */
static enum mk_verdict skip(struct mk_inst *i, const struct mk_ev_stanza *ev, struct known_one *o)
{
	mk_metric_add(i, SKIPPED, 1);
	if (!o->has_logged)
		mk_log(i, MK_NOTICE, "too many messages wait for a user, so those of rooms are left out",
			"user=%s", mk_jid_full(ev->to));
	o->has_logged = true;
	return MK_DONE;
}

static enum mk_verdict refuse_full(struct mk_inst *i, struct mk_ev_stanza *ev, struct known_one *o,
	bool is_behind)
{
	const struct offline_conf *c = mk_inst_conf(i);

	if (mk_stanza_type(ev->stanza) == MK_TYPE_GROUPCHAT)
		return is_behind ? MK_NEXT : skip(i, ev, o);
	mk_metric_add(i, FULL, 1);
	if (mk_stanza_is_refusal(ev->stanza))
		mk_log(i, MK_WARN, "offline storage is full, so a user is not told of a refused message",
			"user=%s", mk_jid_full(ev->to));
	/* XEP-0160 2, 3 name the first; clients of other servers know the second. */
	ev->error = c->when_full == 0 ? MK_ERR_SERVICE_UNAVAILABLE : MK_ERR_RESOURCE_CONSTRAINT;
	return MK_FAIL;
}

/* A row that had to be written before it was known whether its user exists. sender: NULL if no error
 * may answer it. */
struct unchecked { struct mk_jid *user, *sender; char *id; int64_t uid; };
#define UNCHECKED_MAX 10000            /* then messages that can be returned are */
static _Atomic uint32_t unchecked_count;

static bool unchecked_work(struct mk_inst *i, struct mk_store *st, void *data)
{
	const struct unchecked *u = data;
	const struct mk_value key[] = { mk_text(mk_jid_domain(u->user)), mk_text(mk_jid_local(u->user)),
		mk_int(u->uid) };
	const int has_owner = mk_address_has_owner(st, u->user);

	/* The data of a domain that is no longer served stays. */
	if (has_owner != 0 || mk_domain_type(u->user) == NULL)
		return has_owner >= 0;
	const int reports = u->sender != NULL ? reports_no_user(i, st, u->sender, u->user) : 0;

	if (reports < 0 ||
	    mk_append_wait(st, &offline_message, mk_append_mark(&offline_message)) != MK_STORE_OK ||
	    mk_delete(st, &offline_message, key) > MK_STORE_NOTFOUND)
		return false;
	if (reports > 0)
		undelivered_return(u->sender, u->user, u->id, MK_OFFLINE_NO_ACCOUNT);
	return true;
}

static void unchecked_free(struct mk_inst *, void *data)
{
	struct unchecked *u = data;

	unchecked_count--;
	mk_jid_unref(&u->user);
	mk_jid_unref(&u->sender);
	mk_free(u->id);
	mk_free(u);
}

static enum mk_verdict append_unchecked(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	struct unchecked *u = mk_alloc(sizeof *u);
	enum mk_verdict v = append(i, ev, known_make(ev->to));
	const enum mk_stanza_type type = mk_stanza_type(ev->stanza);
	const char *id = mk_stanza_id(ev->stanza);

	*u = (struct unchecked){ .user = mk_jid_to_bare(ev->to), .uid = mk_stanza_uid(ev->stanza) };
	if (ev->from != NULL && type != MK_TYPE_GROUPCHAT && type != MK_TYPE_ERROR) {
		u->sender = mk_jid_ref(ev->from);
		u->id = id != NULL ? mk_strdup(id) : NULL;
	}
	unchecked_count++;
	mk_job_retried(i, unchecked_work, unchecked_free, u);
	return v;
}

/* In a cluster, storage may fail for this node alone, while the user logs in at another. */
static bool may_await_storage(const struct mk_inst *i, const struct mk_jid *to, const struct question *q)
{
	return mk_reconcile_is_active() && unchecked_count < UNCHECKED_MAX &&
		limit_has_room(i, known_make(to)->have, q->bytes, q->share);
}

static enum mk_verdict keep(struct mk_inst *i, struct mk_ev_stanza *ev, bool is_behind);

static enum mk_verdict looked(struct mk_inst *i, struct mk_ev_stanza *ev, void *data)
{
	struct question q = *(struct question *)data;
	struct known_one *o;

	mk_free(data);
	empty_forget(ev->to);                  /* a delivery may have read meanwhile    */
	switch (q.answer) {
	case NOT_ASKED:                        /* the plugin stops                      */
		return MK_NEXT;
	case ARCHIVED:
		mk_metric_add(i, STORED, 1);
		return MK_DONE;
	case KEPT:
		return MK_DONE;
	case REPORT_NO_USER:
	case NO_USER:
		mk_metric_add(i, NOBODY, 1);
		if (q.answer == REPORT_NO_USER && mk_stanza_type(ev->stanza) != MK_TYPE_GROUPCHAT)
			return mk_ev_refuse(ev, MK_ERR_SERVICE_UNAVAILABLE, MK_OFFLINE_NO_ACCOUNT);
		return MK_DROP;
	case AWAY:
		if (q.is_behind)
			return MK_NEXT;        /* better out of order than not at all   */
		/* An error would reach nobody: a room ignores it, and the sender of a replayed or
		 * redelivered message may be gone. So the row waits for the database, even if it exceeds the
		 * limit. So it does for a connected user, who may already have a carbon copy. */
		if (mk_stanza_type(ev->stanza) == MK_TYPE_GROUPCHAT || mk_ev_is_replay(ev) ||
		    mk_ev_is_redelivery(ev) || mk_stanza_is_refusal(ev->stanza) ||
		    (ev->entity != NULL && mk_entity_sessions(ev->entity) != NULL) ||
		    may_await_storage(i, ev->to, &q))
			return append_unchecked(i, ev);
		mk_metric_add(i, FAILED, 1);
		mk_log(i, MK_WARN, "a message could not be stored", "user=%s status=%d", mk_jid_full(ev->to),
			(int)q.status);
		ev->error = mk_store_error(q.status);
		return MK_FAIL;
	case ROOM:
	case NO_ROOM:
		break;
	}
	/* An account was removed meanwhile: it may be this one. */
	if (q.epoch != atomic_load(&epoch))
		return keep(i, ev, q.is_behind);
	o = known_make(ev->to);
	o->have = q.have;
	o->epoch = q.epoch;
	o->full = q.answer == NO_ROOM ? (uint8_t)(1U << q.share | 1U << SHARE_ROOMS) : 0;
	o->until = mk_now_usec() + (q.answer == NO_ROOM ? FULL_USEC : KNOWN_USEC);
	return q.answer == NO_ROOM ? refuse_full(i, ev, o, q.is_behind) : append(i, ev, o);
}

/* As wait_inline of the archive, also if there is none. */
static int wait_in_archive(struct mk_inst *i, const struct mk_ev_stanza *ev)
{
	struct mk_inst *inst;
	const struct mk_archive_svc *svc = mk_service_get(i, "archive", 1, &inst);

	if (svc == NULL)
		return -MK_ENOENT;
	return svc->wait_inline != NULL ? svc->wait_inline(inst, ev) : -MK_EAGAIN;
}

static enum mk_verdict keep(struct mk_inst *i, struct mk_ev_stanza *ev, bool is_behind)
{
	struct known_one *o = known_find(ev->to);
	int r = limit_may_wait_in_archive(ev) ? wait_in_archive(i, ev) : -MK_ENOENT;
	struct question *q;

	if (r == 0) {
		mk_metric_add(i, STORED, 1);
		return MK_DONE;
	}
	size_t bytes = limit_bytes(i) != 0 ? stanza_text(mk_turn_arena(), ev->stanza, ev->to).n : 0;
	enum share share = share_of(ev->stanza, ev->to);
	if (r == -MK_ENOENT && is_known(o)) {
		if (limit_has_room(i, o->have, bytes, share))
			return append(i, ev, o);
		if (o->full & 1U << share)
			return refuse_full(i, ev, o, is_behind);
	}
	q = mk_alloc(sizeof *q);
	q->bytes = bytes;
	q->may_wait = r != -MK_ENOENT;
	q->share = share;
	q->is_behind = is_behind;
	q->epoch = atomic_load(&epoch);
	q->mark = keep_mark(ev->to);
	return mk_ev_job_batched(ev, look, looked, q);
}

enum mk_verdict keep_behind(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	empty_forget(ev->to);
	mk_reconcile_when_stored(ev->to);
	return keep(i, ev, true);
}

/* The message counts as accepted, as in skip(). A client that only reads slowly still gets it. */
static bool is_left_to_room(const struct mk_inst *i, const struct mk_ev_stanza *ev)
{
	if (((const struct offline_conf *)mk_inst_conf(i))->groupchat ||
	    mk_stanza_type(ev->stanza) != MK_TYPE_GROUPCHAT || !is_for_later(ev->stanza))
		return false;
	const struct mk_session *s = ev->entity != NULL ? mk_entity_sessions(ev->entity) : NULL;

	while (s != NULL && !may_get(s))
		s = mk_session_next(s);
	return s == NULL;
}

enum mk_verdict keep_failed(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	struct mk_inst *inst;
	const struct mk_archive_svc *svc;

	if (mk_ev_is_taken(ev))
		return MK_NEXT;
	if (is_left_to_room(i, ev))
		return MK_DONE;
	if (is_for_later(ev->stanza)) {
		empty_forget(ev->to);
		mk_reconcile_when_stored(ev->to);
		deliver_later(i, ev);
		svc = mk_service_get(i, "archive", 1, &inst);
		if (svc == NULL || !svc->is_waiting(inst, ev->to, mk_stanza_uid(ev->stanza)))
			return keep(i, ev, false);
		mk_metric_add(i, STORED, 1);
		return MK_DONE;
	}
	return mk_stanza_class(ev->stanza) == MK_MESSAGE_CHAT_STATE ? MK_DROP : MK_NEXT;
}

/* ---- many at once ------------------------------------------------------------------ */

#define STEP 500

struct batch_one { struct mk_stanza *stanza; struct mk_jid *to; bool is_kept; };
struct batch {
	struct mk_inst *inst;
	struct mk_entity *entity;      /* held                                  */
	struct mk_jid *account;        /* ref                                   */
	uint64_t mark;
	bool had_room;                 /* before its first row                  */
	bool ignores_count;            /* max_messages does not apply           */
	uint32_t n;
	struct batch_one one[];        /* refs; the journal has them meanwhile  */
};

struct batch *batch_new(struct mk_inst *i, struct mk_entity *e, const struct mk_offline_item *items,
	uint32_t n)
{
	struct batch *b = mk_alloc(sizeof *b + n * sizeof b->one[0]);

	b->inst = i;
	b->entity = e;
	b->account = mk_jid_ref(mk_entity_jid(e));
	b->n = n;
	for (uint32_t k = 0; k < n; k++) {
		b->one[k].stanza = mk_stanza_ref(items[k].stanza);
		b->one[k].to = mk_jid_ref(items[k].to);
	}
	return b;
}

/* In a job: marks the messages that are in the archive as waiting there. */
static void step_archive(struct mk_inst *i, struct mk_store *st, struct batch *b,
	struct batch_one *one, uint32_t n)
{
	struct mk_inst *inst;
	const struct mk_archive_svc *svc = mk_service_get(i, "archive", 1, &inst);
	int64_t ids[STEP];
	bool found[STEP] = { false };
	uint32_t m = 0;

	for (uint32_t k = 0; k < n; k++)
		if (!one[k].is_kept)
			ids[m++] = mk_stanza_uid(one[k].stanza);
	if (svc == NULL || m == 0 || svc->wait_all(inst, st, b->account, ids, m, found) != 0)
		return;
	for (uint32_t k = 0, x = 0; k < n; k++)
		if (!one[k].is_kept)
			one[k].is_kept = found[x++];
}

/* Job: an erased message becomes NULL, and counts as kept. False: none of them may be stored now. */
static bool step_tombstones(struct mk_store *st, const struct batch *b, struct batch_one *one, uint32_t n)
{
	struct mk_stanza *messages[STEP];

	for (uint32_t k = 0; k < n; k++)
		messages[k] = one[k].stanza;
	/* A message may have reached the session while its account was being removed. */
	if (mk_address_has_owner(st, b->account) <= 0 ||
	    mk_tombstones_apply(st, b->account, messages, n) < 0)
		return false;
	for (uint32_t k = 0; k < n; k++) {
		one[k].stanza = messages[k];
		one[k].is_kept |= messages[k] == NULL;
	}
	return true;
}

/* Job: the others are stored here, as far as there is room. False: the write has failed. */
static bool step_rows(struct mk_inst *i, struct mk_store *st, struct batch_one *one, uint32_t n,
	bool ignores_count, struct used *have)
{
	struct used then = *have;
	struct mk_arena *a = mk_store_arena(st);
	struct mk_value (*row)[COLUMNS] = mk_arena_alloc(a, n * sizeof *row);
	struct mk_write *w = mk_arena_alloc(a, n * sizeof *w);
	uint32_t m = 0;

	for (uint32_t k = 0; k < n; k++) {
		if (one[k].is_kept || !is_for_later(one[k].stanza))
			continue;
		enum share share = share_of(one[k].stanza, one[k].to);
		if (!limit_has_room(i, then, 0, share))
			continue;
		row_make(row[m], a, one[k].stanza, one[k].to);
		size_t bytes = mk_value_str(&row[m][COL_STANZA]).n;
		if (!limit_has_room(i, then, bytes, share))
			continue;
		used_add(&then, bytes, share);
		if (ignores_count)
			then = (struct used){ .bytes = then.bytes };
		w[m] = (struct mk_write){ MK_WRITE_PUT, &offline_message, row[m], MK_ANY };
		m++;
	}
	if (m != 0 && mk_write_each(st, w, m, NULL) != MK_STORE_OK)
		return false;
	for (uint32_t k = 0, x = 0; k < n && x < m; k++)
		if (!one[k].is_kept && mk_stanza_uid(one[k].stanza) == row[x][COL_UID].as.i) {
			one[k].is_kept = true;
			x++;
		}
	*have = then;
	return true;
}

static void batch_store(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct batch *b = data;
	struct used have = { .messages = UINT64_MAX };
	uint32_t n, left;

	for (uint32_t at = 0; at < b->n; at += n) {
		/* Usually the archive has them all, and no tombstones need to be read. */
		bool checks_first = mk_tombstones_may_cover(b->account, b->one[at].stanza);

		n = b->n - at < STEP ? b->n - at : STEP;
		if (checks_first && !step_tombstones(st, b, &b->one[at], n))
			return;
		step_archive(i, st, b, &b->one[at], n);
		left = n;
		for (uint32_t k = 0; k < n; k++)
			left -= b->one[at + k].is_kept;
		if (left == 0)
			continue;
		if (have.messages == UINT64_MAX &&
		    count(i, st, b->account, b->mark, b->n - at, &have) != MK_STORE_OK)
			return;
		if (!checks_first && !step_tombstones(st, b, &b->one[at], n))
			return;
		if (b->ignores_count)
			have = (struct used){ .bytes = have.bytes };
		b->had_room |= limit_has_room(i, (struct used){ .messages = have.messages,
			.bytes = have.bytes }, 0, SHARE_PERSONAL);
		if (!step_rows(i, st, &b->one[at], n, b->ignores_count, &have)) {
			b->had_room = false;   /* a new session would wait for a second try too */
			return;
		}
	}
}

static bool is_connected(const struct mk_entity *e)
{
	struct mk_session *s = mk_entity_sessions(e);

	while (s != NULL && mk_session_stream(s) == NULL)
		s = mk_session_next(s);
	return s != NULL;
}

static void batch_stored(struct mk_inst *i, void *data)
{
	struct batch *b = data;
	struct mk_entity *e = b->entity;
	/* The user is back, and about to fetch them. Storage exceeds max_messages by one queue at most. */
	bool tries_again = b->had_room && !b->ignores_count && is_connected(e);
	uint32_t left = 0;

	keep_fewer(b->account);                /* the cached counts are stale           */
	empty_forget(b->account);              /* a delivery may have read meanwhile    */
	for (uint32_t k = 0; k < b->n; k++) {
		struct batch_one *o = &b->one[k];
		if (!o->is_kept && tries_again) {
			b->one[left++] = *o;
			continue;
		}
		if (o->is_kept)
			mk_metric_add(i, STORED, o->stanza != NULL);
		else
			mk_redeliver(o->stanza, o->to);
		mk_stanza_unref(&o->stanza);
		mk_jid_unref(&o->to);
	}
	if (left != 0) {
		b->n = left;
		b->ignores_count = true;
		mk_job(i, batch_store, batch_stored, b);
		return;
	}
	mk_jid_unref(&b->account);
	mk_free(b);
	mk_entity_release(e);
}

void batch_start(struct batch *b)
{
	b->mark = keep_mark(b->account);
	empty_forget(b->account);
	mk_reconcile_when_stored(b->account);
	mk_entity_hold(b->entity);
	mk_job(b->inst, batch_store, batch_stored, b);
}
