/*
 * store/admission.h - decides, for every way in, whether write-behind has room for a sender
 *
 * The queue can be short of memory (store.h), or long: a database server would need about a second for the
 * rows that wait behind its present batch. Readers wait for those rows. So while it is long, each sender may
 * add only a few messages in a round, which lasts until the rows from before that round are written.
 * The queue of a database that takes no rows does not count as long.
 *
 * From half of its limit on the queue is crowded, and what each sender adds is counted. Those who stay within
 * a small share may use a reserve beyond the limit.
 *
 * Stanzas that wait for a held entity, for another worker or in a fan-out have no rows yet. They are counted
 * by themselves, and whoever has more than a share of them waits while there are many.
 *
 * A sender is any number, such as the hash of an account. Any thread, unless a function says otherwise.
 */
#ifndef MK_STORE_ADMISSION_H
#define MK_STORE_ADMISSION_H

#include "store/pace.h"
#include "store/store.h"

/* How often a stream that waits asks mk_admission_may_resume. */
#define MK_ADMISSION_POLL_MS 100

extern _Atomic bool mk_admission_has_long_queue, mk_admission_has_many_waiting;
extern uint32_t mk_append_metric_held_back;

/* Usually false, and then there is room for everybody. */
static inline bool mk_admission_applies(void)
{
	return atomic_load_explicit(&mk_admission_has_long_queue, memory_order_relaxed) ||
		atomic_load_explicit(&mk_admission_has_many_waiting, memory_order_relaxed) ||
		atomic_load_explicit(&mk_pace_until, memory_order_relaxed) != 0 || mk_append_is_crowded();
}

/* A stream has brought a stanza of so many bytes. False: it must not be read for now. */
bool mk_admission_may_go_on(uint64_t sender, size_t bytes, bool is_message);
bool mk_admission_may_resume(uint64_t sender);
/* mk_admission_shortage, but of this node alone. */
uint32_t mk_admission_own_shortage(void);
/* False while a database is away, refuses rows, or hangs. */
bool mk_admission_takes_rows(void);
/* What the account has added so far does not hold up the requests of its new stream. */
void mk_admission_note_login(uint64_t account);
void mk_admission_charge(uint64_t sender, size_t bytes);
/* Adds to the bytes of copies that wait in fan-outs. They count as part of a crowded queue. */
void mk_admission_expect(uint64_t sender, int64_t bytes);
/* Counts a stanza while it waits for a held entity. The result is for mk_admission_note_released. */
uint32_t mk_admission_note_held(uint64_t sender, size_t bytes);
void mk_admission_note_released(uint32_t note);
/* Whether too many of the sender's stanzas wait in those two ways. */
bool mk_admission_is_ahead(uint64_t sender);
/* mk_admit_input for a copy of a fan-out. It stops earlier, because many copies are under way at once. */
bool mk_admit_copy(uint64_t sender, size_t bytes);

/* ---- from append.c --------------------------------------------------------------------------- */

/* In bytes. */
int64_t mk_append_limit(void);
/* The part of that limit which a row takes. A small one counts by the limit on rows. */
int64_t mk_append_weight(size_t bytes);
bool mk_append_has_reserve(void);

/* ---- for append.c ---------------------------------------------------------------------------- */

struct mk_store_backend;

/* Whether the queues hold twice what mk_append_full allows. */
bool mk_append_is_overfull(void);

/* Before the backend's writing thread starts. */
void mk_admission_open(struct mk_store_backend *b);
void mk_admission_note_crowded(void);
/* A row was added to a queue that is long. */
void mk_admission_note_long(struct mk_store_backend *b);

/* The rest is for the writing thread. */
/* aside: the queued rows for which no reader waits, such as postponed ones. */
void mk_admission_batch_begins(struct mk_store_backend *b, int64_t rows, int64_t aside);
void mk_admission_batch_failed(struct mk_store_backend *b);
/* After its rows have left the queue. */
void mk_admission_batch_ended(struct mk_store_backend *b, int64_t rows, int64_t aside);

#endif
