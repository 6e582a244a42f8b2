/*
 * mam/moved.h - the order of an archive in a cluster (cluster/FAILOVER.md)
 *
 * Ids don't change in a cluster, so a row can arrive after one with a higher id. Such a row is moved: an
 * entry in archive_moved puts it behind all rows that were there before it. All other rows are in the order
 * of their ids. late.c writes the entries, moved.c reads by them, nodes.c watches the other nodes.
 */
#ifndef MAM_MOVED_H
#define MAM_MOVED_H

#include "mam.h"

/* Of a row that was not moved: (id, 0). Of a moved one: the id that it follows, and its entry's key. */
struct position { int64_t base, seq; };

struct move {
	int64_t id;
	struct position at;
	bool is_exact;                 /* no client can have got the id before the row was moved */
	bool is_missing;               /* the row was looked for, and is not there */
};

/* ---- nodes.c ------------------------------------------------------------------- */

extern const struct mk_table archive_writers;
/* Set when the plugin starts. A single server moves nothing. */
extern _Atomic bool is_clustered;

int nodes_start(struct mk_inst *i);
/* Notes an id that is being archived. True: another node may have archived higher ones before. Any thread. */
bool nodes_id_is_old(struct mk_inst *i, int64_t id);
/* False if no other node can have been the archive's home since that id was made. Any thread. */
bool nodes_may_have_shared(struct mk_arena *a, struct owner o, int64_t id);
/* Whether a node was lost or came back lately, and may be writing to the same archives. Any thread. */
bool nodes_fail_over(void);

/* ---- late.c -------------------------------------------------------------------- */

/* mk_append for a row of archive_box, which is moved if it is late. */
void late_append(struct mk_inst *i, const struct mk_ev_stanza *ev, uint64_t owner, const struct mk_value *row,
	const struct entry *e);
/* A client is being given this id from the archive. Any thread. */
void late_note_read(struct owner o, int64_t id);
/*
 * In a job: moves those of n waiting messages that were stored during a fault behind the last message that
 * was delivered. ids ascend; is_all: no more wait. *moved_out: there were some.
 */
enum mk_store_status late_move_waiting(struct mk_store *st, struct owner o, const int64_t *ids, uint32_t n,
	bool is_all, bool *moved_out);

/* ---- moved.c: in jobs ---------------------------------------------------------- */

extern const struct mk_table archive_moved;

/* The row of archive_moved for a move, in the job's arena. Raises m's seq, which is 0 or the
 * archive's highest one. */
const struct mk_value *moved_row(struct mk_store *st, struct owner o, struct move *m);
/* Entries with ids below before were deleted from the archive. */
enum mk_store_status moved_delete(struct mk_store *st, struct owner o, int64_t before);

/* The moves of one archive, in the job's arena. Zeroed: there are none. */
struct moves {
	struct move *by_id, **by_position;
	uint32_t n;
	int64_t newest;                /* seq                                   */
};
/* Reads at least those that concern ids above after. */
enum mk_store_status moves_read(struct mk_store *st, struct owner o, int64_t after, struct moves *out);
/* Whether a move leads into, out of, or across the ids from low to high. */
bool moves_touch(const struct moves *m, int64_t low, int64_t high);
/* NULL: the row was not moved. */
struct move *moves_find(const struct moves *m, int64_t id);
struct position position_of(const struct moves *m, int64_t id);
int position_compare(struct position a, struct position b);
/*
 * Calls fn with the moves above after, and again as long as a row was moved meanwhile: reading takes several
 * statements, and a page that lacks a row in its middle would make the client skip it.
 */
enum mk_store_status moves_with(struct mk_store *st, struct owner o, int64_t after,
	enum mk_store_status (*fn)(struct mk_store *st, struct moves *m, void *arg), void *arg);

/* A part of an archive between two positions, both exclusive. */
struct window {
	struct position after, before;
	const struct move *resumed;    /* see window_after; or NULL             */
};
#define WINDOW_ALL ((struct window){ { INT64_MIN, 0 }, { INT64_MAX, 0 }, NULL })
/*
 * Narrows w to what follows a message. If the reader may have got the id by live delivery before the row was
 * moved, the window begins at the id's old position: the reader may lack the rows between the two.
 */
void window_after(struct window *w, const struct moves *m, struct owner o, const struct mk_jid *reader,
	int64_t id);
void window_before(struct window *w, const struct moves *m, int64_t id);
bool window_has(const struct window *w, const struct moves *m, int64_t id);
/* r, narrowed to the ids that w has if nothing is moved. */
struct box_range window_range(const struct window *w, const struct box_range *r);
/* The reader gets this message in a page, so for that reader window_after continues at its new position. */
void moves_note_served(const struct moves *m, struct owner o, const struct mk_jid *reader, int64_t id);

/* box_each within a window, in the order of positions. Only fn ends it early; r has no limit. */
enum mk_store_status window_each(struct mk_store *st, struct owner o, struct moves *m,
	const struct box_range *r, struct window w, entry_fn *fn, void *arg);
/* Corrects *count, which is that of window_range(), for the rows that were moved into or out of w. */
enum mk_store_status window_recount(struct mk_store *st, struct owner o, struct moves *m,
	const struct box_range *r, const struct window *w, uint64_t *count);

/* Announces the reads of moved_ends (mk_read_ahead). */
void moved_ends_ahead(struct mk_store *st, struct owner o);
/* Corrects ends that were read in the order of ids. */
enum mk_store_status moved_ends(struct mk_store *st, struct owner o, struct ends *ends);

#endif
