/*
 * store/admission.c - see admission.h and meerkat/admission.h
 */
#include "store/admission.h"

#include <meerkat/admission.h>

#include "base/metric.h"
#include "loop/cause.h"
#include "store/inner.h"
#include "store/lag.h"
#include "base/ban.h"

#define QUEUE_USEC 800000 /* of work that may wait behind a batch */
#define ROWS_MIN 256
#define TELLING_USEC 100000  /* a shorter batch may have shown only the cost of its round trips */
#define STALLED_USEC 5000000 /* after a batch has taken so long, the database counts as away */
/* Messages of a sender in a round. A refusal is worse than a pause, so it comes later. */
#define STREAM_MESSAGES 32
#define REQUEST_MESSAGES 256
#define BUCKET_BITS 12
#define SHARE_PARTS 16 /* a sender's share is this part of the queue */
#define SHARE_MAX (1 << 20)
#define ROWS_PER_MESSAGE 4
#define SMALL_SHARE (16 << 10) /* once the stanzas for held entities weigh as much as a full queue */
#define HELD_UNIT 256          /* bytes; with it, their size and their place fit into 32 bits */
/* Shortages. That of a long queue is its lag, between these. */
#define CROWDED_MS 100
#define LONG_MS 1000
#define FULL_MS 5000
#define AFTER_LONG_USEC 10000000

_Atomic bool mk_admission_has_long_queue, mk_admission_has_many_waiting;
static _Atomic uint32_t round_number;
/* The round in the high half, and its messages in the low one. Senders who share a bucket share its count,
 * and a race only loses a few messages from it. */
static _Atomic uint64_t buckets[1 << BUCKET_BITS];

/* What a sender has added since the queue became crowded. Another sender may take over the place. */
struct added {
	_Atomic uint64_t owner; /* the sender plus crowded_times */
	_Atomic int64_t bytes, at_login;
};
static struct added added[1 << BUCKET_BITS];
static _Atomic uint32_t crowded_times;
/* What has been admitted since the reserve was used up. */
static _Atomic int64_t beyond_reserve;

/* Bytes that wait in fan-outs, and for held entities. Senders with the same place share their count. */
static _Atomic int64_t expected, held;
static struct waiting {
	_Atomic int64_t bytes, at_login;
} waiting[1 << BUCKET_BITS];

static size_t place_of(uint64_t sender)
{
	return sender * UINT64_C(0x9e3779b97f4a7c15) >> (64 - BUCKET_BITS);
}

static int64_t share_bytes(void)
{
	const int64_t part = mk_append_limit() / SHARE_PARTS;

	return part < SHARE_MAX ? part : SHARE_MAX;
}

/* ---- stanzas that have no rows yet ----------------------------------------------------------- */

static bool has_many_waiting(void)
{
	return expected + held > mk_append_limit() / 2;
}

static void add_waiting(_Atomic int64_t *total, size_t place, int64_t bytes)
{
	struct waiting *w = &waiting[place];
	const int64_t own = w->bytes += bytes;

	if (own < w->at_login)
		w->at_login = own;
	*total += bytes;
	/* The next call corrects the result of a race. */
	if (mk_admission_has_many_waiting != has_many_waiting())
		mk_admission_has_many_waiting = has_many_waiting();
}

void mk_admission_expect(uint64_t sender, int64_t bytes)
{
	add_waiting(&expected, place_of(sender), bytes);
}

uint32_t mk_admission_note_held(uint64_t sender, size_t bytes)
{
	const uint32_t most = UINT32_MAX >> BUCKET_BITS;
	const uint32_t units = bytes / HELD_UNIT < most ? (uint32_t)(bytes / HELD_UNIT) + 1 : most;

	add_waiting(&held, place_of(sender), (int64_t)units * HELD_UNIT);
	return units << BUCKET_BITS | (uint32_t)place_of(sender);
}

void mk_admission_note_released(uint32_t note)
{
	add_waiting(&held, note % (1 << BUCKET_BITS), -(int64_t)(note >> BUCKET_BITS) * HELD_UNIT);
}

static bool is_ahead(uint64_t sender, bool is_message)
{
	const struct waiting *w = &waiting[place_of(sender)];

	return has_many_waiting() &&
		w->bytes - (is_message ? 0 : w->at_login) >=
		(held < mk_append_limit() ? share_bytes() : SMALL_SHARE);
}

bool mk_admission_is_ahead(uint64_t sender)
{
	return is_ahead(sender, true);
}

/* ---- shares of a crowded queue --------------------------------------------------------------- */

void mk_admission_note_crowded(void)
{
	crowded_times++;
}

static struct added *added_by(uint64_t sender)
{
	struct added *a = &added[place_of(sender)];
	const uint64_t owner = sender + crowded_times;

	if (a->owner != owner && atomic_exchange(&a->owner, owner) != owner)
		a->bytes = a->at_login = 0;
	return a;
}

void mk_admission_charge(uint64_t sender, size_t bytes)
{
	if (sender != 0 && mk_append_is_crowded())
		added_by(sender)->bytes += mk_append_weight(bytes);
}

void mk_admission_note_login(uint64_t account)
{
	struct waiting *w = &waiting[place_of(account)];

	w->at_login = w->bytes;
	if (mk_append_is_crowded()) {
		struct added *a = added_by(account);

		a->at_login = a->bytes;
	}
}

/* Messages that were under way when the queue became full may use up the reserve. Those who have stayed
 * within their shares still get as much room. */
static bool take_reserve(size_t bytes)
{
	if (mk_append_has_reserve()) {
		beyond_reserve = 0;
		return true;
	}
	if (beyond_reserve >= mk_append_limit() / 4)
		return false;
	beyond_reserve += ROWS_PER_MESSAGE * mk_append_weight(bytes);
	return true;
}

static bool is_within_share(uint64_t sender, size_t bytes, bool is_message)
{
	const struct added *a = added_by(sender);
	const int64_t share = share_bytes();

	return is_message ? a->bytes + (int64_t)bytes < share && take_reserve(bytes)
			  : a->bytes - a->at_login < share;
}

uint64_t mk_charge_to(uint64_t sender)
{
	return mk_cause_swap(sender);
}

/* ---- rounds of a long queue ------------------------------------------------------------------ */

static bool is_long(const struct mk_store_backend *b)
{
	return b->queue->rows > b->queue->long_at;
}

static bool is_taking_rows(const struct mk_store_backend *b)
{
	const mk_usec since = b->queue->batch_since;

	return b->open_until == 0 && (since == 0 || mk_now_usec() - since < STALLED_USEC);
}

bool mk_admission_takes_rows(void)
{
	for (unsigned k = 0; k < mk_store_backend_count(); k++) {
		const struct mk_store_backend *b = mk_store_backend_at(k);

		if (!is_taking_rows(b) || b->is_read_only || b->is_full)
			return false;
	}
	return true;
}

static bool is_rationed(void)
{
	for (unsigned k = 0; mk_admission_has_long_queue && k < mk_store_backend_count(); k++)
		if (is_long(mk_store_backend_at(k)) && is_taking_rows(mk_store_backend_at(k)))
			return true;
	return false;
}

/* Adds to the sender's messages, if they are rationed. True: they have not reached `most`. */
static bool is_within(uint64_t sender, uint32_t more, uint32_t most)
{
	if (!is_rationed())
		return true;
	_Atomic uint64_t *bucket = &buckets[place_of(sender)];
	const uint64_t seen = *bucket, now = round_number;
	const uint32_t count = (seen >> 32 == now ? (uint32_t)seen : 0) + more;

	if (more != 0)
		*bucket = now << 32 | count;
	return count < most;
}

/* ---- decisions ------------------------------------------------------------------------------- */

static bool is_booked_up(void)
{
	return mk_append_is_crowded() && mk_append_queued_bytes() + expected >= mk_append_limit();
}

static bool has_room(uint64_t sender, size_t bytes, bool is_message, uint32_t most)
{
	const bool has_for_all = mk_append_has_room(bytes) && !is_booked_up();
	const bool has = !is_ahead(sender, is_message) &&
		(has_for_all || is_within_share(sender, bytes, is_message)) &&
		(!is_message || (is_within(sender, 1, most) && mk_pace_allows(sender)));

	/* A stream's message is handled in any case. */
	if (is_message && (has || most == STREAM_MESSAGES))
		mk_pace_charge(sender, bytes, most);
	if (!has)
		mk_metric_bump(mk_append_metric_held_back, 1);
	else if (is_message && sender != mk_cause) /* or else its rows are charged */
		mk_admission_charge(sender, ROWS_PER_MESSAGE * (size_t)mk_append_weight(bytes));
	return has;
}

bool mk_admission_may_go_on(uint64_t sender, size_t bytes, bool is_message)
{
	return has_room(sender, bytes, is_message, STREAM_MESSAGES);
}

bool mk_admission_may_resume(uint64_t sender)
{
	return !mk_append_full() && !is_booked_up() && is_within(sender, 0, STREAM_MESSAGES) &&
		mk_pace_allows(sender) && !is_ahead(sender, true);
}

static int64_t shortage_of(const struct mk_store_backend *b)
{
	static _Atomic mk_usec long_until;
	const int64_t lag_ms = mk_lag_of(b) / 1000;

	if (b->conns == NULL || !is_taking_rows(b))
		return 0;
	if (is_long(b)) {
		long_until = mk_now_usec() + AFTER_LONG_USEC;
		return lag_ms < LONG_MS ? LONG_MS : lag_ms < FULL_MS ? lag_ms : FULL_MS;
	}
	/* A sender who has waited would bring all messages at once, and gets twice the database's speed. */
	return mk_now_usec() < long_until ? STREAM_MESSAGES * QUEUE_USEC / 2000 / b->queue->timely_rows : 0;
}

uint32_t mk_admission_own_shortage(void)
{
	int64_t worst = mk_append_is_crowded() || held > mk_append_limit() / 2 ? CROWDED_MS : 0;

	if (mk_append_full() || held > mk_append_limit())
		return mk_append_is_overfull() ? MK_SHORTAGE_MAX : FULL_MS;
	for (unsigned k = 0; k < mk_store_backend_count(); k++) {
		const int64_t ms = shortage_of(mk_store_backend_at(k));

		worst = ms > worst ? ms : worst;
	}
	return (uint32_t)worst;
}

uint32_t mk_admission_shortage(void)
{
	const uint32_t own = mk_admission_own_shortage(), of_peers = mk_pace_of_all();

	return own > of_peers ? own : of_peers;
}

bool mk_admit_input(uint64_t sender, size_t bytes, bool is_message)
{
	return !mk_admission_applies() || has_room(sender, bytes, is_message, REQUEST_MESSAGES);
}

bool mk_admit_copy(uint64_t sender, size_t bytes)
{
	/* Its rows may be those of another node. */
	const uint32_t of_peers = mk_pace_until != 0 ? mk_pace_of_all() : 0;

	if (of_peers == MK_SHORTAGE_MAX || (of_peers != 0 && !mk_pace_allows(sender)) ||
		(mk_append_is_crowded() && !is_within_share(sender, bytes, true)) ||
		!is_within(sender, 1, REQUEST_MESSAGES))
		return false;
	if (of_peers != 0)
		mk_pace_charge(sender, bytes, REQUEST_MESSAGES);
	mk_admission_charge(sender, bytes);
	return true;
}

bool mk_storage_is_behind(void)
{
	return mk_append_is_crowded();
}

/* ---- what a database takes in that time ------------------------------------------------------ */

static void set_long_at(struct mk_store_backend *b, int64_t rows)
{
	bool has_long = false;

	b->queue->long_at = rows;
	for (unsigned k = 0; k < mk_store_backend_count(); k++)
		has_long |= is_long(mk_store_backend_at(k));
	if (mk_admission_has_long_queue != has_long)
		mk_admission_has_long_queue = has_long;
}

void mk_admission_open(struct mk_store_backend *b)
{
	b->queue->timely_rows = ROWS_MIN;
	b->queue->round_end = 0;
	b->queue->batch_since = b->queue->long_since = 0;
	/* A local database gains by long queues, and stream/share.c keeps them short for its readers. */
	b->queue->long_at = b->conns != NULL ? ROWS_MIN : INT64_MAX;
}

void mk_admission_note_long(struct mk_store_backend *b)
{
	if (!b->queue->was_long)
		b->queue->was_long = true;
	if (!mk_admission_has_long_queue)
		mk_admission_has_long_queue = true;
}

void mk_admission_batch_begins(struct mk_store_backend *b, int64_t rows, int64_t aside)
{
	if (b->conns == NULL || rows == 0)
		return;
	b->queue->batch_since = mk_now_usec();
	set_long_at(b, b->queue->timely_rows + rows + aside);
}

void mk_admission_batch_failed(struct mk_store_backend *b)
{
	b->queue->long_since = 0;
	set_long_at(b, INT64_MAX);
}

static void end_round(struct mk_store_backend *b, bool is_empty)
{
	struct mk_append_queue *q = b->queue;
	const bool was_long = atomic_exchange(&q->was_long, false) || is_long(b);

	if (!was_long || is_empty)
		q->long_since = 0;
	else if (q->long_since == 0)
		q->long_since = mk_now_usec();
	/* The rounds of a backend that keeps up would be too short for one that does not. */
	if (was_long) {
		q->round_end = q->last;
		round_number++;
	}
}

void mk_admission_batch_ended(struct mk_store_backend *b, int64_t rows, int64_t aside)
{
	struct mk_append_queue *q = b->queue;

	if (q->batch_since == 0)
		return;
	const mk_usec took = mk_now_usec() - q->batch_since;
	const int64_t timely = rows * QUEUE_USEC / (took > 100 ? took : 100);

	if (timely > q->timely_rows || took >= TELLING_USEC)
		q->timely_rows = timely;
	else
		q->timely_rows -= (q->timely_rows - timely) / 8;
	if (q->timely_rows < ROWS_MIN)
		q->timely_rows = ROWS_MIN;
	if (b->append_durable >= q->round_end)
		end_round(b, q->rows <= aside);
	q->batch_since = 0;
	set_long_at(b, q->timely_rows + aside);
}
