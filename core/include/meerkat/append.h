/*
 * meerkat/append.h - looking at write-behind rows at the time they are written. Since 1.62
 *
 * A row of mk_append is written up to storage.append_wait later, or much later if the database is
 * unavailable. Other nodes may have written in between. A plugin that depends on the order of rows
 * can check for that here.
 */
#ifndef MK_APPEND_H
#define MK_APPEND_H

#include <meerkat/store.h>

MK_BEGIN_DECLS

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

/* In a job or a mk_append_watch_fn: inserts n rows of any partitions of t in one transaction. A key that is
 * there already is left as it is. */
MK_API enum mk_store_status mk_insert_many(struct mk_store *st, const struct mk_table *t,
	const struct mk_value *const *rows, uint32_t n);

MK_END_DECLS
#endif
