/*
 * inbox/entries.c - an account's conversations in storage
 *
 * Rows are in the order of the conversations' last messages, as clients list them; a new message
 * moves its conversation. Deltas (news.c) are stored separately until somebody reads the
 * conversations, or there are many: then settle() merges them, in one transaction for each page of
 * deltas. The row of inbox_owner changes with each, so of two jobs at the same account, whichever
 * nodes they are on, one must retry.
 */
#include <meerkat/append.h>
#include <meerkat/batched.h>
#include <meerkat/cursor.h>
#include <meerkat/update.h>

#include "inbox.h"

#define PAGE  200                      /* news in a transaction                 */

#define OWNER { "domain", MK_TEXT, MK_COL_PARTITION }, { "user", MK_TEXT, MK_COL_PARTITION }

static const struct mk_column news_columns[] = { OWNER,
	{ "id", MK_INT, MK_COL_SORT },         /* mk_stanza_uid of the first    */
	{ "peer", MK_TEXT, 0 },
	{ "flags", MK_INT, 0 },                /* enum news_flag                */
	{ "unread", MK_INT, 0 },               /* the increment                 */
	{ "last", MK_INT, 0 },                 /* id of the last message        */
	{ "marked", MK_TEXT, MK_COL_NULL },    /* the id in the user's marker   */
	{ "message", MK_TEXT, MK_COL_NULL },   /* the last one                  */
	{ "usec", MK_INT, MK_COL_NULL },       /* entry.usec; since version 2   */
	{ 0 }
};
const struct mk_table inbox_news = { .size = sizeof inbox_news, .version = 2, .name = "inbox_news",
	.columns = news_columns, .flags = MK_TABLE_OWNED, .traits = MK_TRAIT_INDEPENDENT_OWNERS,
	.needs = MK_NEEDS(MK_NEED_BATCH), .group = "inbox", .feature = "inbox",
	.addresses = MK_ADDRESSES(
		{ "peer message", MK_ADDRESS_KEPT, "another user's inbox" },
		{ "marked", MK_ADDRESS_NONE, NULL }) };

static const struct mk_column entry_columns[] = { OWNER,
	{ "id", MK_INT, MK_COL_SORT },         /* of the last message           */
	{ "peer", MK_TEXT, MK_COL_INDEX },
	{ "box", MK_TEXT, MK_COL_FILTER },
	{ "is_unread", MK_INT, MK_COL_FILTER },        /* 0, 1                  */
	{ "unread", MK_INT, 0 },
	{ "muted", MK_INT, 0 },                /* until, ms since 1970          */
	{ "message", MK_TEXT, 0 },
	{ "usec", MK_INT, MK_COL_NULL },       /* since version 2               */
	{ "read_id", MK_INT, MK_COL_NULL },    /* entry.position; since version 3 */
	{ "newest", MK_INT, MK_COL_NULL },     /* since version 3               */
	{ "earlier_read_id", MK_INT, MK_COL_NULL },    /* entry.earlier_position; since version 3 */
	{ 0 }
};
enum { ID = 2, WITH, BOX, IS_UNREAD, UNREAD, MUTED, MESSAGE, USEC, POSITION, NEWEST, EARLIER, COLUMNS };
const struct mk_table inbox_entry = { .size = sizeof inbox_entry, .version = 3,
	.name = "inbox_entry", .columns = entry_columns, .flags = MK_TABLE_OWNED,
	.needs = MK_NEEDS(MK_NEED_BATCH | MK_NEED_CONDITIONS), .group = "inbox", .feature = "inbox",
	.addresses = MK_ADDRESSES(
		{ "peer message", MK_ADDRESS_KEPT, "another user's inbox" },
		{ "box", MK_ADDRESS_NONE, NULL }) };
/* Binned conversations have their own table, since it is emptied by age. */
const struct mk_table inbox_bin = { .size = sizeof inbox_bin, .version = 3, .name = "inbox_bin",
	.columns = entry_columns, .flags = MK_TABLE_OWNED | MK_TABLE_TIME,
	.needs = MK_NEEDS(MK_NEED_BATCH | MK_NEED_CONDITIONS), .group = "inbox", .feature = "inbox",
	.addresses = MK_ADDRESSES(
		{ "peer message", MK_ADDRESS_KEPT, "another user's inbox" },
		{ "box", MK_ADDRESS_NONE, NULL }) };

static const struct mk_column owner_columns[] = { OWNER,
	{ "settled", MK_INT, 0 },              /* ms since 1970                 */
	{ 0 }
};
const struct mk_table inbox_owner = { .size = sizeof inbox_owner, .version = 1,
	.name = "inbox_owner", .columns = owner_columns, .flags = MK_TABLE_OWNED,
	.needs = MK_NEEDS(MK_NEED_BATCH | MK_NEED_CONDITIONS), .group = "inbox", .feature = "inbox" };

/* ---- one conversation --------------------------------------------------------------- */

static int64_t int_or_zero(const struct mk_value *v) { return v->type == MK_INT ? v->as.i : 0; }

struct mk_jid *account_of(const struct mk_value *row)
{
	struct mk_jid *j = NULL;

	mk_jid_make(mk_value_str(&row[1]), mk_value_str(&row[0]), MK_STR_NONE, &j);
	return j;
}

static void advance(int64_t *id, int64_t to) { *id = to > *id ? to : *id; }

static void read_all(struct entry *e)
{
	e->unread = 0;
	advance(&e->position, e->id);
}

void row_read(const struct mk_value *v, struct entry *e)
{
	*e = (struct entry){ .id = v[ID].as.i, .with = mk_value_str(&v[WITH]),
		.box = mk_value_str(&v[BOX]), .message = mk_value_str(&v[MESSAGE]),
		.unread = v[UNREAD].as.i, .muted = v[MUTED].as.i, .usec = int_or_zero(&v[USEC]),
		.position = int_or_zero(&v[POSITION]), .newest = int_or_zero(&v[NEWEST]),
		.earlier_position = int_or_zero(&v[EARLIER]) };
	/* Imports and older nodes write neither. */
	advance(&e->newest, e->id);
	if (e->unread == 0)
		read_all(e);
}

static void row_write(const struct mk_jid *account, const struct entry *e, struct mk_value *v)
{
	v[0] = mk_text(mk_jid_domain(account));
	v[1] = mk_text(mk_jid_local(account));
	v[ID] = mk_int(e->id);
	v[WITH] = mk_text(e->with);
	v[BOX] = mk_text(e->box);
	v[IS_UNREAD] = mk_int(e->unread != 0);
	v[UNREAD] = mk_int(e->unread);
	v[MUTED] = mk_int(e->muted);
	v[MESSAGE] = mk_text(e->message);
	v[USEC] = mk_int(e->usec);
	v[POSITION] = mk_int(e->position);
	v[NEWEST] = mk_int(e->newest);
	v[EARLIER] = mk_int(e->earlier_position);
}

static const struct mk_table *table_of(const struct entry *e)
{
	return mk_str_eqz(e->box, "bin") ? &inbox_bin : &inbox_entry;
}

enum mk_store_status entry_find(struct mk_store *st, const struct mk_jid *account,
	struct mk_str with, struct entry *out)
{
	struct mk_value partition[] = { mk_text(mk_jid_domain(account)), mk_text(mk_jid_local(account)) };
	struct mk_value equals[COLUMNS] = { [WITH] = mk_text(with) };
	struct mk_range r = { .size = sizeof r, .equals = equals, .limit = 1 };
	struct mk_rows rows = { 0 };
	enum mk_store_status s = mk_query(st, &inbox_entry, partition, &r, &rows);

	if (s == MK_STORE_OK && rows.n == 0)
		s = mk_query(st, &inbox_bin, partition, &r, &rows);
	if (s != MK_STORE_OK || rows.n == 0)
		return s != MK_STORE_OK ? s : MK_STORE_NOTFOUND;
	row_read(rows.row[0].v, out);
	return s;
}

/* ---- entering news -------------------------------------------------------------------- */

struct talk {
	struct entry was, is;          /* message.n 0: there is no such conversation */
	struct doubts doubts;          /* those that remain are stored as a delta */
	bool has_replays;
	bool is_changed, has_left;     /* the archive                           */
};

struct work {
	struct mk_store *st;
	const struct mk_jid *account;
	struct talk *talks;
	uint32_t n;
};

/* The conversation, as it is so far. */
static enum mk_store_status talk_get(struct work *w, struct mk_str with, struct talk **out)
{
	struct talk *t;
	enum mk_store_status s;

	for (uint32_t k = 0; k < w->n; k++)
		if (mk_str_eq(w->talks[k].is.with, with)) {
			*out = &w->talks[k];
			return MK_STORE_OK;
		}
	*out = t = &w->talks[w->n];
	s = entry_find(w->st, w->account, with, &t->was);
	if (s != MK_STORE_OK && s != MK_STORE_NOTFOUND)
		return s;
	w->n++;
	t->is = t->was;
	t->is.with = with;
	return MK_STORE_OK;
}

static bool is_there(const struct entry *e) { return e->message.n != 0; }

static bool is_last_message(struct mk_arena *a, const struct entry *e, const char *id)
{
	struct mk_elem *message;

	return mk_elem_read(a, e->message, &message) == 0 && is_marked(message, id);
}

static bool has_message(const struct work *w, const struct entry *e)
{
	struct mk_elem *last;

	return is_there(e) && mk_elem_read(mk_store_arena(w->st), e->message, &last) == 0 &&
	       kind_of(last, w->account) >= ENTRY_CORRECTION;
}

static void doubt(const struct work *w, struct talk *t, int64_t id)
{
	if (counts_exactly(w->account))
		t->doubts.id = id;
}

/* The marker with the uid `id` names the entry `target`. A room's and an archive's ids are uids. */
static void mark(const struct work *w, struct talk *t, struct mk_str target, int64_t id)
{
	struct mk_arena *a = mk_store_arena(w->st);
	struct entry *e = &t->is;
	struct marker *m;
	int64_t uid;

	if (target.n != 0)
		e->earlier_position = 0;
	if (e->unread == 0 || target.n == 0)
		return;
	m = mk_arena_alloc(a, sizeof *m);
	*m = (struct marker){ mk_arena_strndup(a, target.p, target.n), id, t->doubts.markers };
	if (counts_exactly(w->account) && mk_parse_int(target, 1, id, &uid) == 0)
		advance(&e->position, uid);
	if (e->position >= e->id || is_last_message(a, e, m->target)) {
		read_all(e);
	} else {
		t->doubts.markers = m;
		doubt(w, t, id);
	}
}

/* v is a correction or a retraction, or has the doubts of an earlier merge. */
static void amend(const struct work *w, struct talk *t, const struct mk_value *v)
{
	struct mk_arena *a = mk_store_arena(w->st);
	const struct mk_str message = mk_value_str(&v[NEWS_MESSAGE]);
	const int64_t flags = v[NEWS_FLAGS].as.i, id = v[NEWS_ID].as.i;
	struct entry *e = &t->is;

	if (flags & NEWS_IS_CORRECTION) {
		if (id > e->newest && correct_last(a, e, message, id))
			e->newest = id;
		return;
	}
	if (flags & NEWS_IS_DOUBT && v[NEWS_READ].type != 0)
		mark(w, t, mk_value_str(&v[NEWS_READ]), id);
	/* A tombstone does not tell whether its message has moved the position. */
	e->earlier_position = 0;
	retract_last(a, w->account, e, message, v[NEWS_LAST].as.i);
	if (message.n != 0) {
		t->doubts.retraction = message;
		t->doubts.retraction_id = v[NEWS_LAST].as.i;
	}
	if (e->unread != 0 || !has_message(w, e))
		doubt(w, t, id);
}

/* Whether v was merged before. A retraction does no harm the second time, but an older node may have made it
 * the last message. */
static bool is_repeat(const struct entry *e, const struct mk_value *v)
{
	const int64_t flags = v[NEWS_FLAGS].as.i, last = v[NEWS_LAST].as.i;

	if ((flags & (NEWS_IS_MODERATION | NEWS_IS_CORRECTION)) == NEWS_IS_MODERATION)
		return last == e->id && !(flags & NEWS_IS_DOUBT);
	/* The journal also replays deltas that were merged before the crash. */
	if (flags & NEWS_IS_AGAIN && v[NEWS_ID].as.i <= e->newest)
		return true;
	/* Another node may write a delta after it was merged here: it repeats a write whose answer was lost,
	 * or its row comes later than the replay of the same message. */
	return v[NEWS_MESSAGE].type != 0 && (last == e->id || last == e->newest);
}

static void enter_message(const struct work *w, struct talk *t, const struct mk_value *v)
{
	const int64_t flags = v[NEWS_FLAGS].as.i, id = v[NEWS_LAST].as.i;
	struct entry *e = &t->is;

	if (!is_there(e)) {
		advance(&e->position, v[NEWS_ID].as.i - 1);
		if (!(flags & NEWS_IS_BINNED))
			e->box = MK_STR("inbox");
	}
	advance(&e->newest, id);
	if (!(flags & NEWS_IS_NOTICE) && mk_str_eqz(e->box, "archive")) {
		e->box = MK_STR("inbox");
		t->has_left = true;
	}
	/* She has joined a room, which may have messages. */
	if (flags & NEWS_IS_DOUBT)
		doubt(w, t, v[NEWS_ID].as.i);
	if (id > e->id && (!(flags & NEWS_IS_NOTICE) || flags & NEWS_IS_DOUBT || !has_message(w, e))) {
		e->id = id;
		e->usec = int_or_zero(&v[NEWS_USEC]);
		e->message = mk_value_str(&v[NEWS_MESSAGE]);
	}
}

/* Whether she has deleted the conversation, and with it the message that a correction names. */
static bool was_purged(const struct work *w, const struct entry *e)
{
	return counts_exactly(w->account) &&
	       mk_tombstone_is_purged(w->st, w->account, bare_text(e->with), 1) > 0;
}

static void enter(struct work *w, struct talk *t, const struct mk_value *v)
{
	const int64_t flags = v[NEWS_FLAGS].as.i;
	const struct mk_str read = v[NEWS_READ].type != 0 ? mk_value_str(&v[NEWS_READ]) : MK_STR_NONE;
	struct entry *e = &t->is;
	int64_t reset;

	if (is_repeat(e, v))
		return;
	t->is_changed = true;
	t->has_replays |= (flags & NEWS_IS_AGAIN) != 0;
	if (flags & NEWS_IS_CORRECTION && !is_there(e) && !was_purged(w, e)) {
		/* Clients show it as a new message. The user's own has NEWS_IS_RESET. */
		e->unread = 1;
	} else if (flags & NEWS_IS_MODERATION) {
		if (is_there(e))
			amend(w, t, v);
		return;
	}
	if (flags & NEWS_IS_OVER || (flags & NEWS_IS_BACK && mk_str_eqz(e->box, "bin")))
		*e = (struct entry){ .with = e->with };
	if (flags & NEWS_IS_RESET) {
		/* Her messages in a row may all be refused. The delta may also have the other side's. */
		if (e->unread != 0 || e->earlier_position == 0)
			e->earlier_position = is_there(e) ? e->position : v[NEWS_ID].as.i - 1;
		read_all(e);
		if (mk_parse_int(read, 1, v[NEWS_LAST].as.i, &reset) == 0)
			advance(&e->position, reset);
	} else if (is_there(e)) {
		mark(w, t, read, v[NEWS_ID].as.i);
	}
	e->unread += v[NEWS_UNREAD].as.i;
	if (flags & NEWS_IS_BINNED && (is_there(e) || v[NEWS_MESSAGE].type != 0))
		e->box = MK_STR("bin");
	if (v[NEWS_MESSAGE].type != 0)
		enter_message(w, t, v);
	if (e->unread == 0)
		read_all(e);
}

static void fulfil(struct talk *t, const struct wish *w)
{
	struct entry *e = &t->is;

	t->is_changed = true;
	if (w->box != NULL)
		e->box = mk_strz(w->box);
	if (w->read >= 0)
		e->earlier_position = 0;
	if (w->read == 1) {
		read_all(e);
	} else if (w->read == 0 && e->unread == 0) {
		e->unread = 1;
		e->position = e->id - 1;
	}
	if (w->muted >= 0)
		e->muted = w->muted;
}

/* is_lazy: whoever reads the conversation next may do it. may_remain: doubts can be stored. */
static enum mk_store_status clear_doubts(const struct work *w, struct talk *t, bool is_lazy, bool may_remain)
{
	const struct marker *markers = t->doubts.markers;
	int r = 0;

	if (t->doubts.id != 0 && is_there(&t->is))
		r = is_lazy && may_remain && (markers == NULL || markers->next == NULL)
			? 1 : recount(w->st, w->account, &t->is, &t->doubts);
	if (r == 0 || !may_remain)
		t->doubts.id = 0;
	return r < 0 && !may_remain ? MK_STORE_RETRY : MK_STORE_OK;
}

static const struct mk_value *doubts_row(const struct work *w, const struct talk *t)
{
	struct mk_value *v = mk_arena_alloc(mk_store_arena(w->st), NEWS_COLUMNS * sizeof *v);

	v[0] = mk_text(mk_jid_domain(w->account));
	v[1] = mk_text(mk_jid_local(w->account));
	v[NEWS_ID] = mk_int(t->doubts.id);
	v[NEWS_WITH] = mk_text(t->is.with);
	v[NEWS_FLAGS] = mk_int(NEWS_IS_MODERATION | NEWS_IS_DOUBT);
	v[NEWS_UNREAD] = mk_int(0);
	v[NEWS_LAST] = mk_int(t->doubts.retraction.n != 0 ? t->doubts.retraction_id : t->doubts.id);
	v[NEWS_READ] = mk_textz(t->doubts.markers != NULL ? t->doubts.markers->target : "");
	v[NEWS_MESSAGE] = mk_text(t->doubts.retraction.n != 0 ? t->doubts.retraction : MK_STR(""));
	return v;
}

static bool is_overwritten(const struct work *w, const struct mk_value *delta)
{
	for (uint32_t k = 0; k < w->n; k++)
		if (w->talks[k].doubts.id == delta[NEWS_ID].as.i)
			return true;
	return false;
}

/* One batch, in the job's arena. The deltas are its last rows: the merged ones, then new ones. */
static struct mk_write *writes_of(const struct work *w, const struct mk_rows *news,
	const struct mk_row *owner, uint32_t *n_out)
{
	struct mk_arena *a = mk_store_arena(w->st);
	struct mk_value (*row)[COLUMNS] = mk_arena_alloc(a, (2 * w->n + 1) * sizeof *row);
	struct mk_write *x = mk_arena_alloc(a, (3 * w->n + news->n + 1) * sizeof *x);
	struct mk_value *mine = row[0];
	uint32_t n = 0, m = 1;

	mine[0] = mk_text(mk_jid_domain(w->account));
	mine[1] = mk_text(mk_jid_local(w->account));
	mine[2] = mk_int(mk_wall_ms());
	x[n++] = (struct mk_write){ MK_WRITE_PUT, &inbox_owner, mine,
		owner->v != NULL ? owner->version : MK_NEW };
	for (uint32_t k = 0; k < w->n; k++) {
		const struct talk *t = &w->talks[k];
		if (!t->is_changed)
			continue;
		if (is_there(&t->was) && (!is_there(&t->is) || t->was.id != t->is.id ||
		    table_of(&t->was) != table_of(&t->is))) {
			row_write(w->account, &t->was, row[m]);
			x[n++] = (struct mk_write){ MK_WRITE_DELETE, table_of(&t->was), row[m++], MK_ANY };
		}
		if (is_there(&t->is)) {
			row_write(w->account, &t->is, row[m]);
			x[n++] = (struct mk_write){ MK_WRITE_PUT, table_of(&t->is), row[m++], MK_ANY };
		}
	}
	for (uint32_t k = 0; k < news->n; k++)
		if (!is_overwritten(w, news->row[k].v))
			x[n++] = (struct mk_write){ MK_WRITE_DELETE, &inbox_news, news->row[k].v, MK_ANY };
	for (const struct talk *t = w->talks; t < w->talks + w->n; t++)
		if (t->doubts.id != 0)
			x[n++] = (struct mk_write){ MK_WRITE_PUT, &inbox_news, doubts_row(w, t), MK_ANY };
	*n_out = n;
	return x;
}

/* Writes atomically. CONFLICT: another job has changed the inbox first. */
static enum mk_store_status write_all(const struct work *w, const struct mk_row *owner)
{
	uint32_t n;
	const struct mk_write *x = writes_of(w, &(struct mk_rows){ 0 }, owner, &n);

	return mk_batch(w->st, x, n, NULL);
}

/* An erasure empties one table after the other, so it misses what the batch x has moved between them
 * meanwhile. */
static enum mk_store_status drop_erased(struct mk_store *st, const struct mk_jid *account,
	const struct mk_write *x, uint32_t n)
{
	uint32_t first_delta = n;

	while (x[first_delta - 1].table == &inbox_news)
		first_delta--;
	const int64_t until = first_delta != n
		? mk_tombstone_erased_since(st, account, x[first_delta].row[NEWS_ID].as.i) : 0;
	enum mk_store_status s = until < 0 ? MK_STORE_RETRY : MK_STORE_OK;

	for (uint32_t k = 1; until > 0 && s <= MK_STORE_NOTFOUND && k < n; k++)
		if (x[k].op == MK_WRITE_PUT && x[k].row[ID].as.i <= until)
			s = mk_delete(st, x[k].table, x[k].row);
	return s == MK_STORE_NOTFOUND ? MK_STORE_OK : s;
}

static void merge_written(struct mk_store *st, const struct mk_write *x, uint32_t n, enum mk_store_status s,
	void *arg)
{
	struct merge *m = arg;

	m->status = s == MK_STORE_OK ? drop_erased(st, m->account, x, n) : s;
}

/* later: as for settle_later, or NULL. */
static enum mk_store_status write_merge(const struct work *w, const struct mk_rows *news,
	const struct mk_row *owner, struct merge *later)
{
	struct merge now = { .account = w->account };
	uint32_t n;
	const struct mk_write *x = writes_of(w, news, owner, &n);

	if (later != NULL)
		mk_batch_later(w->st, x, n, merge_written, later);
	else
		merge_written(w->st, x, n, mk_batch(w->st, x, n, NULL), &now);
	return now.status;
}

/* The arguments of settle() and settle_later(). Results are copied to `kept`, which outlasts the pages. */
struct settling {
	const struct mk_jid *account;
	const struct wish *wish;
	struct entry *out, **left;
	uint32_t *left_n;
	struct merge *later;
	struct mk_arena *kept;
	bool more;
};

static struct entry entry_copy(struct mk_arena *a, struct entry e, struct mk_str message)
{
	e.with = mk_str_copy(a, e.with);
	e.box = mk_str_copy(a, e.box);
	e.message = mk_str_copy(a, message);
	return e;
}

/* Adds those that left the archive to *left, without their messages. */
static void tell_left(const struct work *w, const struct settling *x)
{
	uint32_t n = 0;

	for (uint32_t k = 0; k < w->n; k++)
		n += w->talks[k].has_left;
	if (x->left == NULL || n == 0)
		return;
	struct entry *all = mk_arena_alloc(x->kept, (*x->left_n + n) * sizeof *all);

	if (*x->left_n != 0)
		memcpy(all, *x->left, *x->left_n * sizeof *all);
	for (uint32_t k = 0; k < w->n; k++)
		if (w->talks[k].has_left)
			all[(*x->left_n)++] = entry_copy(x->kept, w->talks[k].is, MK_STR_NONE);
	*x->left = all;
}

/* Merges one page of deltas and, after the last page, applies the requested change. */
static enum mk_store_status merge_page(struct mk_store *st, struct settling *x, const struct mk_row *owner,
	const struct mk_rows *news)
{
	const struct wish *wish = news->more ? NULL : x->wish;
	/* A room's retraction makes all its members merge. The archive may still lack a missed one. */
	const bool is_lazy = x->later != NULL ? !x->later->must_recount : wish != NULL && wish->delta != NULL;
	struct work w = { .st = st, .account = x->account };
	enum mk_store_status s = MK_STORE_OK;
	struct talk *t = NULL, *wished = NULL;
	bool has_entered = false;

	x->more = news->more;
	w.talks = mk_arena_alloc(mk_store_arena(st), (news->n + 1) * sizeof *w.talks);
	for (uint32_t k = 0; s == MK_STORE_OK && k < news->n; k++) {
		s = talk_get(&w, mk_value_str(&news->row[k].v[NEWS_WITH]), &t);
		if (s == MK_STORE_OK)
			enter(&w, t, news->row[k].v);
	}
	if (s == MK_STORE_OK && wish != NULL && (s = talk_get(&w, wish->with, &wished)) == MK_STORE_OK &&
	    is_there(&wished->is)) {
		has_entered = wish->delta != NULL;
		if (has_entered)
			enter(&w, wished, wish->delta);
		if (wish->displayed != NULL)
			mark(&w, wished, mk_strz(wish->displayed), mk_uid());
	}
	for (t = w.talks; s == MK_STORE_OK && t < w.talks + w.n; t++) {
		s = clear_doubts(&w, t, is_lazy, !news->more);
		if (s == MK_STORE_OK && is_there(&t->is) && t->is.id != t->was.id)
			s = entry_check_purged(st, x->account, &t->is, t->has_replays);
	}
	const bool is_missing = wished != NULL && !has_entered && !is_there(&wished->is);

	if (s == MK_STORE_OK && wished != NULL && !is_missing && wish->refused != NULL &&
	    refusal_apply(st, x->account, &wished->is, wish->refused) < 0)
		s = MK_STORE_RETRY;
	if (s == MK_STORE_OK && wished != NULL && !is_missing) {
		fulfil(wished, wish);
		*x->out = entry_copy(x->kept, wished->is, wished->is.message);
	}
	if (s == MK_STORE_OK && (news->n != 0 || (wished != NULL && !is_missing)))
		s = write_merge(&w, news, owner, news->more ? NULL : x->later);
	if (s == MK_STORE_OK)
		tell_left(&w, x);
	return s == MK_STORE_OK && is_missing ? MK_STORE_NOTFOUND : s;
}

/* A cursor ends its page early if the messages are large. */
static enum mk_store_status settle_page(struct mk_store *st, struct settling *x)
{
	MK_SCRATCH(st);
	struct mk_value partition[] = { mk_text(mk_jid_domain(x->account)),
		mk_text(mk_jid_local(x->account)) };
	struct mk_cursor c = { .table = &inbox_news, .partition = partition, .first_page = PAGE,
		.before = x->wish != NULL && x->wish->delta != NULL ? &x->wish->delta[NEWS_ID] : NULL };
	struct mk_row owner = { 0 };
	/* The owner's row comes first: what is read after it can't be older. */
	const enum mk_store_status s = mk_get(st, &inbox_owner, partition, &owner);

	if (s == MK_STORE_NOTFOUND)
		owner.v = NULL;
	else if (s != MK_STORE_OK)
		return s;
	MK_EACH_PAGE(news, st, &c)
		return merge_page(st, x, &owner, news);
	return c.status != MK_STORE_OK ? c.status : merge_page(st, x, &owner, &(struct mk_rows){ 0 });
}

static enum mk_store_status settle_pages(struct mk_store *st, struct settling x)
{
	enum mk_store_status s = mk_append_wait(st, &inbox_news, news_mark(x.account));

	if (s == MK_STORE_OK)
		s = missed_catch_up(st);
	x.kept = mk_store_arena(st);
	for (x.more = true; s == MK_STORE_OK && x.more;)
		MK_UPDATE(&inbox_owner, mk_jid_bare(x.account), MK_STR_NONE, s == MK_STORE_CONFLICT)
			s = settle_page(st, &x);
	return s;
}

enum mk_store_status settle(struct mk_store *st, const struct mk_jid *account,
	const struct wish *w, struct entry *out, struct entry **left, uint32_t *left_n)
{
	return settle_pages(st, (struct settling){ .account = account, .wish = w, .out = out, .left = left,
		.left_n = left_n });
}

enum mk_store_status settle_later(struct mk_store *st, struct merge *m, struct entry **left, uint32_t *left_n)
{
	return settle_pages(st, (struct settling){ .account = m->account, .left = left, .left_n = left_n,
		.later = m });
}

enum mk_store_status entries_import(struct mk_store *st, const struct mk_jid *account,
	const struct entry *e, uint32_t n, uint32_t *kept_out)
{
	struct mk_value partition[] = { mk_text(mk_jid_domain(account)), mk_text(mk_jid_local(account)) };
	struct work w = { .st = st, .account = account };
	struct mk_row owner = { 0 };
	enum mk_store_status s = mk_get(st, &inbox_owner, partition, &owner);
	struct talk *t;

	if (s == MK_STORE_NOTFOUND) {
		owner.v = NULL;
		s = MK_STORE_OK;
	}
	w.talks = mk_arena_alloc(mk_store_arena(st), (n + 1) * sizeof *w.talks);
	for (uint32_t k = 0; s == MK_STORE_OK && k < n; k++) {
		s = talk_get(&w, e[k].with, &t);
		if (s == MK_STORE_OK && mk_uid_wall_ms(t->is.id) > mk_uid_wall_ms(e[k].id)) {
			(*kept_out)++;
		} else if (s == MK_STORE_OK) {
			t->is = e[k];
			t->is_changed = true;
		}
	}
	return s == MK_STORE_OK ? write_all(&w, &owner) : s;
}

static enum mk_store_status forget_once(struct mk_store *st, const struct mk_jid *account,
	const struct mk_deletion *d, const struct affected *v, uint32_t n, uint64_t *count)
{
	MK_SCRATCH(st);
	const struct mk_value key[] = { mk_text(mk_jid_domain(account)), mk_text(mk_jid_local(account)) };
	struct work w = { st, account, mk_arena_alloc(mk_store_arena(st), n * sizeof *w.talks), 0 };
	struct mk_row owner = { 0 };
	enum mk_store_status s = mk_get(st, &inbox_owner, key, &owner);
	uint32_t changed = 0, doubted = 0;
	struct talk *t;

	if (s == MK_STORE_NOTFOUND)
		owner.v = NULL;
	/* Each is read again after the owner's row, since it may have a new message by now. */
	for (uint32_t k = 0; s <= MK_STORE_NOTFOUND && k < n; k++) {
		s = talk_get(&w, v[k].e.with, &t);
		if (s == MK_STORE_OK && v[k].loses_last && t->is.id == v[k].e.id) {
			const int r = d->reason == MK_DELETE_SENT ? entry_forget_sender(st, account, &t->is)
				: entry_forget(mk_store_arena(st), account, d, &t->is);

			s = r < 0 ? MK_STORE_RETRY : s;
			t->is_changed = r > 0;
			changed += t->is_changed;
		}
		if (s == MK_STORE_OK && v[k].needs_recount && is_there(&t->is)) {
			t->doubts.id = mk_uid();
			doubted++;
		}
	}
	if (s == MK_STORE_OK && changed + doubted != 0 && !d->is_dry_run)
		s = write_all(&w, &owner);
	if (s == MK_STORE_OK)
		*count += changed;
	return s;
}

enum mk_store_status entries_forget(struct mk_store *st, const struct mk_jid *account,
	const struct mk_deletion *d, const struct affected *v, uint32_t n, uint64_t *count)
{
	enum mk_store_status s = MK_STORE_CONFLICT;

	MK_UPDATE(&inbox_owner, mk_jid_bare(account), MK_STR_NONE, s == MK_STORE_CONFLICT)
		s = forget_once(st, account, d, v, n, count);
	return s;
}

/* ---- reading -------------------------------------------------------------------------- */

/* What one table has of a range. */
struct part {
	struct entry *v;
	uint32_t n;
	bool more;
};

static enum mk_store_status table_read(struct mk_store *st, const struct mk_table *t,
	const struct mk_jid *account, const struct range *r, struct part *out)
{
	struct mk_value partition[] = { mk_text(mk_jid_domain(account)), mk_text(mk_jid_local(account)) };
	struct mk_value after = mk_int(r->after), before = mk_int(r->before), equals[COLUMNS] = { 0 };
	struct mk_cursor c = { .table = t, .partition = partition,
		.after = r->after != INT64_MIN ? &after : NULL,
		.before = r->before != INT64_MAX ? &before : NULL,
		.first_page = r->limit, .backward = r->backward, .must_finish = true };
	struct mk_arena *a = mk_store_arena(st);

	if (r->box != NULL && !mk_streq(r->box, "all"))
		equals[BOX] = mk_textz(r->box);
	if (r->is_unread)
		equals[IS_UNREAD] = mk_int(1);
	if (equals[BOX].type != 0 || r->is_unread)
		c.equals = equals;
	out->v = mk_arena_alloc(a, r->limit * sizeof *out->v);
	MK_EACH_PAGE(page, st, &c) {
		uint32_t k = 0;

		for (struct entry e; k < page->n && out->n < r->limit; k++) {
			row_read(page->row[k].v, &e);
			out->v[out->n++] = entry_copy(a, e, e.message);
		}
		out->more = page->more || k < page->n;
		if (out->n == r->limit || !r->is_whole)
			break;
	}
	return c.status;
}

enum mk_store_status entries_read(struct mk_store *st, const struct mk_jid *account,
	const struct range *r, struct entry **out, uint32_t *n_out, bool *more)
{
	struct part parts[2] = { { 0 }, { 0 } };       /* of the bin, too: only if asked for */
	uint32_t n = 0;
	enum mk_store_status s = MK_STORE_OK;

	if (!mk_streq(r->box, "bin"))
		s = table_read(st, &inbox_entry, account, r, &parts[0]);
	if (s == MK_STORE_OK && (mk_streq(r->box, "bin") || mk_streq(r->box, "all")))
		s = table_read(st, &inbox_bin, account, r, &parts[1]);
	if (s != MK_STORE_OK)
		return s;
	*out = mk_arena_alloc(mk_store_arena(st), (parts[0].n + parts[1].n + 1) * sizeof **out);
	while (n < r->limit && parts[0].n + parts[1].n != 0) {
		struct part *p = &parts[parts[0].n == 0];

		if (parts[0].n != 0 && parts[1].n != 0)
			p = &parts[(parts[1].v->id < parts[0].v->id) != r->backward];
		(*out)[n++] = *p->v++;
		/* Its next rows may come before the other table's. */
		if (--p->n == 0 && p->more)
			break;
	}
	*n_out = n;
	*more = parts[0].more || parts[1].more || parts[0].n + parts[1].n != 0;
	return s;
}
