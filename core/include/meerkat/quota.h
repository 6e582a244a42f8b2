/*
 * meerkat/quota.h - limits on how much one account may store
 *
 * A plugin declares a quota as data and registers it in start(). `meerkatctl account usage` then shows it.
 * The core keeps no counters: usage is measured from the plugin's stored data. So it is correct after a
 * restart, a restore, on every node of a cluster, and after the account was removed.
 *
 *	static const struct mk_quota notes = { .size = sizeof notes, .name = "notes", .what = "notes",
 *		.count_setting = "max_notes", .bytes_setting = "max_bytes", .table = &note_table };
 *
 *	r = mk_quota_check(i, st, &notes, mk_iq_to(req), 1, text.n);
 *	if (r == -MK_ELIMIT)
 *		mk_quota_refuse_iq(i, &notes, req);
 */
#ifndef MK_QUOTA_H
#define MK_QUOTA_H

#include <meerkat/iq.h>
#include <meerkat/store.h>

MK_BEGIN_DECLS

/* A number of items and their size. -1: not measured, or, as a limit, unlimited. */
struct mk_quota_amount { int64_t count, bytes; };

enum mk_quota_flag {
	/* A setting of 0 allows nothing. Without this flag, 0 means unlimited. */
	MK_QUOTA_ZERO_FORBIDS = 1,
};
struct mk_quota {
	uint32_t size, flags;
	const char *name;              /* unique in the plugin: "devices"       */
	const char *what;              /* for people, plural: "push devices"    */
	/* The keys of the plugin's settings that hold the limits: an MK_CONF_INT and an MK_CONF_SIZE. NULL:
	 * there is no such limit. A reload takes effect at once. */
	const char *count_setting, *bytes_setting;
	/*
	 * One of these two tells what an account uses.
	 *
	 * table    is MK_TABLE_OWNED, with the partition (domain, user). Each row is an item. Bytes are those
	 *          of its TEXT and BLOB columns outside the partition, and are measured only if there is a
	 *          bytes_setting, as that reads all rows.
	 * measure  runs in a job. Both numbers of *out are -1 at first; it sets at least those that have a
	 *          setting. Returns 0, -MK_EAGAIN or -MK_EIO.
	 */
	const struct mk_table *table;
	int (*measure)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account,
		struct mk_quota_amount *out);
	/* enum mk_stanza_error, if a specification prescribes the condition. 0: resource-constraint. */
	uint16_t error;
};
/* From start(). q must live as long as the plugin. -MK_EINVAL, with the reason in the log, if q is
 * incomplete, names a setting that the plugin lacks, or has the name of another quota of i. */
MK_API int mk_quota_add(struct mk_inst *i, const struct mk_quota *q);
/* The limits as they are configured now. Any thread. */
MK_API struct mk_quota_amount mk_quota_limit(const struct mk_inst *i, const struct mk_quota *q);

/*
 * Whether the account (bare) may store count more items and bytes more bytes. Only a number above 0 is
 * compared with its limit, so an account that is over a lowered limit can still replace and delete.
 * Returns 0, -MK_ELIMIT, -MK_EAGAIN or -MK_EIO. Jobs only.
 *
 * The answer holds until the caller writes if the account is held meanwhile, as in the job of a request or
 * a stanza to it, and nothing else adds items. Otherwise use mk_quota_store.
 */
MK_API MK_MUST_USE int mk_quota_check(struct mk_inst *i, struct mk_store *st, const struct mk_quota *q,
	const struct mk_jid *account, int64_t count, int64_t bytes);
/* The same for a plugin that knows the usage already, from a counter of its own. 0 or -MK_ELIMIT. Any
 * thread. */
MK_API MK_MUST_USE int mk_quota_fits(struct mk_inst *i, const struct mk_quota *q, struct mk_quota_amount used,
	int64_t count, int64_t bytes);

/*
 * Checks and writes, for items that several jobs may add at the same time: commands, HTTP requests, rooms.
 * On one node these calls run one after the other for each account and quota. If other nodes add items too,
 * give undo: usage is then measured again after the write, and the write is undone if the limit is exceeded.
 * Two nodes that compete for the last place may both be refused, but the limit holds.
 *
 * Returns what mk_quota_check or write returned. write and undo must not call this function. Jobs only.
 */
struct mk_quota_write {
	uint32_t size;
	int64_t count, bytes;          /* what write adds                       */
	int (*write)(struct mk_store *st, void *arg);  /* 0 or -MK_E...         */
	void (*undo)(struct mk_store *st, void *arg);  /* may be NULL           */
	void *arg;
};
MK_API int mk_quota_store(struct mk_inst *i, struct mk_store *st, const struct mk_quota *q,
	const struct mk_jid *account, const struct mk_quota_write *w);

/* ---- the error ------------------------------------------------------------------------ */

static inline uint16_t mk_quota_error(const struct mk_quota *q)
{
	return q->error != 0 ? q->error : (uint16_t)MK_ERR_RESOURCE_CONSTRAINT;
}
/* "Quota exceeded: the limit for push devices is 20". Returns out. Any thread. */
#define MK_QUOTA_TEXT 200
MK_API const char *mk_quota_text(const struct mk_inst *i, const struct mk_quota *q, char out[MK_QUOTA_TEXT]);
/* Answers a request with that condition and text. */
static inline void mk_quota_refuse_iq(const struct mk_inst *i, const struct mk_quota *q, struct mk_iq_req *r)
{
	mk_iq_error(r, mk_quota_error(q),
		mk_quota_text(i, q, (char *)mk_arena_alloc(mk_iq_arena(r), MK_QUOTA_TEXT)));
}
/* The same for a handler of a stanza, which returns this (mk_ev_refuse). */
static inline enum mk_verdict mk_quota_refuse(const struct mk_inst *i, const struct mk_quota *q,
	struct mk_ev_stanza *ev)
{
	char text[MK_QUOTA_TEXT];

	return mk_ev_refuse(ev, mk_quota_error(q), mk_quota_text(i, q, text));
}

MK_END_DECLS
#endif
