/*
 * meerkat/append.h - when write-behind rows are written: looking at them then, deferring them
 *
 * A row of mk_append is written up to storage.append_wait later, or much later if the database is
 * unavailable. Other nodes may have written in between. A plugin that depends on the order of rows
 * can check for that here.
 */
#ifndef MK_APPEND_H
#define MK_APPEND_H

#include <meerkat/store.h>

MK_BEGIN_DECLS

/*
 * For mk_table.traits. A backend's appended rows become durable in their order. With this trait,
 * a row keeps that order only among the rows of its owner in the tables that have it, and after the row that
 * it links to. The first two PARTITION columns name the owner. The row may overtake any other but a
 * tombstone, so a busy server can write through several connections. mk_append_wait and flushes still cover
 * all earlier rows.
 *
 * A linking row may be stored as mk_table_link.take makes it. The functions of the table's late rows may run
 * on several threads at once, while a mk_append_watch_fn stays on one. No column may be UNIQUE.
 */
#define MK_TRAIT_INDEPENDENT_OWNERS UINT64_C(0x10000)
/* For mk_backend.caps, with MK_CAP_SHARED: several connections append faster than one. */
#define MK_CAP_PARALLEL_APPEND 0x2000u

struct mk_appended {
	const struct mk_value *row;
	void *data;                    /* the row's copy; may be changed        */
};

enum mk_append_stage {
	MK_APPEND_UNWRITTEN,           /* before an attempt; no earlier one has written anything */
	MK_APPEND_UNCERTAIN,           /* before an attempt; an earlier one may have written the rows */
	MK_APPEND_WRITTEN,
};

/*
 * Called with the rows of a batch that were appended with this function, in their order: before each attempt
 * to write the batch, and after one that succeeded. If it returns RETRY or UNCERTAIN, the
 * batch is attempted again, and the journal keeps its stanzas.
 *
 * It runs on the thread that writes, also after the instance has stopped, and all later rows wait for it. It
 * may use st as a job does, but must not call mk_append_wait.
 */
typedef enum mk_store_status mk_append_watch_fn(struct mk_store *st, const struct mk_appended *rows,
	uint32_t n, enum mk_append_stage stage);

/* mk_append for a row that fn is to see. `bytes` of data are copied with the row. */
MK_API void mk_append_watched(struct mk_inst *i, const struct mk_ev_stanza *ev, const struct mk_table *t,
	const struct mk_value *row, mk_append_watch_fn *fn, const void *data, size_t bytes);

/* In a job or a mk_append_watch_fn: inserts n rows of any partitions of t. A key that is there already is
 * left as it is, unless t declares MK_DUPLICATES_OVERWRITE. Only a backend with transactions writes all rows
 * or none; with another, repeat the call after UNCERTAIN. */
MK_API enum mk_store_status mk_insert_many(struct mk_store *st, const struct mk_table *t,
	const struct mk_value *const *rows, uint32_t n);

/* The bytes of values that t's backend allows in one partition; 0: any number. A row beyond that
 * may be lost, so count them, and refuse the stanza instead of appending its row. Any thread. */
MK_API uint64_t mk_partition_bytes(const struct mk_table *t);

/* What a replay after a crash has to repeat, so that a deferred row is appended again. */
enum mk_replay {
	MK_REPLAY_NONE,                /* no replay would append it, so it is not deferred */
	MK_REPLAY_SENDER,              /* stanza_recovered                      */
	MK_REPLAY_RECIPIENT,           /* stanza_deliver, with a check of mk_ev_replays_rows_only */
	MK_REPLAY_DELIVERY,            /* all: without the row the message does not count as delivered */
};

/*
 * mk_append for a row that may stay in the journal for storage.archive_wait, so that it is
 * written together with later rows of its partition. That saves most of the writes to a table with many
 * partitions. The caller checks first that the journal has the message (mk_ev_is_journaled).
 *
 * After mk_append_wait every call sees the row as usual, because a call that reads or writes a partition
 * first waits until its deferred rows are written. A scan or a deletion waits for all deferred rows. The
 * rows of a partition are written in their order, but other rows may overtake them.
 *
 * In a cluster, and with a database server, it is the same as mk_append.
 */
MK_API void mk_append_deferred(struct mk_inst *i, const struct mk_ev_stanza *ev, const struct mk_table *t,
	const struct mk_value *row, enum mk_replay replay);

MK_END_DECLS
#endif
