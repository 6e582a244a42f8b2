/*
 * meerkat/move.h - an account moves to another region, with its data
 *
 * The rows of OWNED tables go along by themselves. Rows that mk_table.user finds stay where they are, because
 * most of them belong to a room or a service. A plugin that keeps an account's own data in a table that is
 * not OWNED says so with mk_move_table_add, or with MK_HOME_ACCOUNT (meerkat/table_home.h).
 *
 * In both regions, each node then empties all caches (meerkat/cache.h, mk_cluster_cache) and calls `forget`
 * (removal.h) and the inline handlers of account_removed. Nothing else of a removal happens.
 */
#ifndef MK_MOVE_H
#define MK_MOVE_H

#include <meerkat/store.h>

MK_BEGIN_DECLS

struct mk_move_table {
	uint32_t size;
	const struct mk_table *table;
	/*
	 * The column that has the account's bare address: the first SORT column, or an INDEX column. The
	 * table's partition is the account's domain. NULL: is_own decides alone, for each row of the table.
	 */
	const char *column;
	bool is_local_part;            /* the column has only that              */
	/* May be NULL. In a job: 1 if this row is the account's, 0 if it stays, or -MK_E... */
	int (*is_own)(struct mk_store *st, const struct mk_value *row, const struct mk_jid *user);
};
/* From start(). t is not copied. Tables are erased in the order in which they were added. -MK_EINVAL: there
 * is no such column; -MK_ELIMIT: there are 64 such tables already. */
MK_API int mk_move_table_add(const struct mk_move_table *t);

/* Whether this node holds the account's stanzas back. It can't log in then, and its rows must not be changed.
 * Any thread. */
MK_API bool mk_account_is_moving(const struct mk_jid *j);

/* ---- for the plugin that connects regions. In jobs, or in mk_start_job. ---------------- */

/*
 * From now on, stanzas that this node routes to the account wait, in memory and in the journal. Requests get
 * an error after 10 s, at the next call for the same account. -MK_ECONFLICT: another account is held. This
 * outlasts a stop of the plugin. Calls of this and of mk_move_release must not overlap.
 */
MK_API int mk_move_hold(const struct mk_jid *user);
/* Routes the stanzas that wait, in their order, and ends the hold. Returns their number. */
MK_API uint32_t mk_move_release(void);
/* The account that is held, as a new reference, or NULL. Any thread. */
MK_API struct mk_jid *mk_move_held(void);

/* On each node of the old region, while all hold the account: ends its sessions, and waits until everything
 * that was on its way to it is in storage. -MK_EAGAIN: that takes too long. */
MK_API int mk_move_settle(const struct mk_jid *user);
/* On each node, after the account's rows have come or gone. -MK_EAGAIN: storage fails. */
MK_API int mk_move_forget(struct mk_store *st, const struct mk_jid *user);

/* Calls fn for each of the account's own rows, secret ones too, and with what it shares with another row
 * (mk_table.link). The row and all that fn puts into st's arena last until it returns. Returns 0, fn's error,
 * or -MK_EIO. */
typedef int mk_move_row_fn(void *arg, const struct mk_table *t, const struct mk_row *row);
MK_API int mk_move_read(struct mk_store *st, const struct mk_jid *user, mk_move_row_fn *fn, void *arg);
/* Stores up to 10,000 such rows of one table, each with that many values. -MK_ENOENT: no plugin here has the
 * table; -MK_EVERSION: it has other columns; -MK_EINVAL: a row is not the account's; -MK_EIO. */
MK_API int mk_move_write(struct mk_store *st, const struct mk_jid *user, struct mk_str table,
	uint32_t columns, const struct mk_value *const *rows, uint32_t n);
/* Erases the rows that mk_move_read finds. Others' rows that lead to them take over what they need. */
MK_API int mk_move_erase(struct mk_store *st, const struct mk_jid *user);
/* Calls fn for each account that the credential sources list, in all domains, until it returns an error. It
 * empties st's arena. */
MK_API int mk_move_each_account(struct mk_store *st,
	int (*fn)(void *arg, struct mk_store *st, const struct mk_jid *user), void *arg);

MK_END_DECLS
#endif
