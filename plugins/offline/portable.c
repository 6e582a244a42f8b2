/*
 * offline/portable.c - waiting messages that come from another server, or go there (XEP-0227 4.5)
 */
#include "offline.h"

#include <meerkat/cursor.h>
#include <meerkat/form.h>
#include <meerkat/svc/portable.h>

#include "../lib/elements/elements.h"

#define NS_PIE "urn:xmpp:pie:0"
#define PAGE   200

/* ---- writing: first those that the archive has, then those of the table ------------------------- */

struct place { bool is_open, is_archive_done; int64_t after; };

static void begin(struct mk_store *st, struct mk_portable *p, struct place *at)
{
	if (!at->is_open)
		mk_portable_open(p, mk_elem_new(mk_store_arena(st), "offline-messages", NS_PIE));
	at->is_open = true;
}

/* As it would be delivered: with the time when it came (XEP-0203). */
static void put(struct mk_store *st, const struct mk_jid *user, struct mk_portable *p, struct place *at,
	const struct mk_elem *message, int64_t wall_ms)
{
	struct mk_elem *copy = mk_elem_copy(mk_store_arena(st), message);
	int64_t there;

	begin(st, p, at);
	mk_elem_set(copy, IMPORTED, NULL);
	if (mk_delay_find(copy, MK_STR_NONE, &there) < 0)
		mk_delay_add(copy, mk_jid_domain(user), wall_ms);
	mk_portable_put(p, copy);
}

struct archived { struct mk_store *st; const struct mk_jid *user; struct mk_portable *p; struct place *at; };

static void one_archived(void *arg, const struct mk_archive_entry *e)
{
	const struct archived *x = arg;

	if (e->message != NULL)
		put(x->st, x->user, x->p, x->at, e->message, mk_uid_time(e->id));
	x->at->after = e->id;
}

static int write_archived(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	struct mk_portable *p, struct place *at)
{
	struct archived x = { st, user, p, at };
	struct mk_inst *giver;
	const struct mk_archive_svc *svc = archive_of(i, &giver);
	uint64_t n = 0;
	int r = svc != NULL && at->after == 0 ? svc->waiting_count(giver, st, user, &n) : 0;

	if (r == 0 && svc != NULL && (n != 0 || at->after != 0))
		r = svc->waiting(giver, st, user, at->after, PAGE, one_archived, &x);
	if (r < PAGE) {
		at->is_archive_done = true;
		at->after = 0;
	}
	return r < 0 ? r : 1;
}

static int write(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, struct mk_portable *p)
{
	struct mk_value partition[] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)) };
	struct place *at = mk_portable_state(p, sizeof *at);
	struct mk_value after = mk_int(at->after);
	struct mk_cursor c = { .table = &offline_message, .partition = partition, .after = &after };
	uint32_t n = 0;

	if (!at->is_archive_done)
		return write_archived(i, st, user, p, at);
	MK_EACH_ROW(row, st, &c) {
		struct mk_elem *e;
		if (mk_elem_read(mk_store_arena(st), mk_value_str(&row->v[COL_STANZA]), &e) == 0)
			put(st, user, p, at, e, row->v[COL_TIME].as.i);
		at->after = row->v[COL_UID].as.i;
		if (++n == PAGE)
			return 1;
	}
	if (at->is_open)
		mk_portable_close(p);
	return mk_store_code(c.status);
}

/* ---- reading -------------------------------------------------------------------------------------- */

/* Extracts the time and removes our <delay/>, which is added again at delivery. */
static void take_delay(struct mk_elem *message, const struct mk_jid *user, int64_t *wall_ms)
{
	*wall_ms = mk_wall_ms();
	mk_delay_find(message, MK_STR_NONE, wall_ms);
	for (struct mk_elem *c = mk_elem_first(message), *next; c != NULL; c = next) {
		const char *from = mk_elem_attr(c, "from");
		next = mk_elem_next(c);
		if (mk_elem_is(c, "delay", MK_NS_DELAY) &&
		    (from == NULL || mk_str_eqz(mk_jid_domain(user), from)))
			mk_elem_remove(message, c);
	}
}

/* The n children of e, with the retracted ones marked. NULL: storage does not answer. */
static const struct mk_retractable *check_retracted(struct mk_store *st, const struct mk_jid *user,
	const struct mk_elem *e, uint32_t n)
{
	struct mk_retractable *v = mk_arena_alloc(mk_store_arena(st), (n + 1) * sizeof *v), *next = v;

	for (const struct mk_elem *m = mk_elem_first(e); m != NULL; m = mk_elem_next(m)) {
		int64_t wall_ms = mk_wall_ms();

		mk_delay_find(m, MK_STR_NONE, &wall_ms);
		*next++ = (struct mk_retractable){ .message = m, .uid = mk_uid_at(wall_ms) };
	}
	return mk_tombstones_select_retracted(st, user, v, n) == 0 ? v : NULL;
}

static int read(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, const struct mk_elem *e,
	struct mk_portable *p)
{
	const struct offline_conf *c = mk_inst_conf(i);
	struct mk_value partition[] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)) };
	struct mk_arena *a = mk_store_arena(st);
	struct mk_value (*row)[COLUMNS];
	struct mk_write *w;
	uint32_t n = count_children(e), took = 0;
	struct used have = { 0 };
	enum mk_store_status s = mk_portable_is_new(p) ? MK_STORE_OK : limit_measure(i, st, user, UINT32_MAX,
		&have);

	row = mk_arena_alloc(a, (n + 1) * sizeof *row);
	w = mk_arena_alloc(a, (n + 1) * sizeof *w);
	const struct mk_retractable *checked = check_retracted(st, user, e, n);
	if (checked == NULL)
		return -MK_EAGAIN;
	for (uint32_t k = 0; k < n; k++) {
		const struct mk_elem *m = checked[k].message;
		struct mk_elem *copy = mk_elem_copy(a, m);
		const char *id = mk_elem_attr(m, "id"), *from = mk_elem_attr(m, "from");
		int64_t wall_ms;
		if (!mk_elem_is(m, "message", "jabber:client") || from == NULL) {
			mk_portable_left(p, 1, "this is not a message with a sender");
			continue;
		}
		if (checked[k].is_retracted) {
			mk_portable_left(p, 1, "they were retracted here");
			continue;
		}
		enum share share = share_of_stored(m, user);
		if (used_by(have, share) >= (uint64_t)c->max_messages) {
			mk_portable_left(p, 1, "too many wait for one user (max_messages)");
			continue;
		}
		take_delay(copy, user, &wall_ms);
		if (mk_elem_attr(copy, "to") == NULL)
			mk_elem_set_str(copy, "to", mk_jid_bare(user));
		mk_elem_set(copy, IMPORTED, "1");
		struct mk_str text = mk_elem_write(a, copy);
		if (limit_bytes(i) != 0 && have.bytes + text.n > limit_bytes(i)) {
			mk_portable_left(p, 1, "those of one user are too large together (max_size)");
			continue;
		}
		used_add(&have, text.n, share);
		row[took][0] = partition[0];
		row[took][1] = partition[1];
		row[took][COL_UID] = mk_int(mk_portable_uid(p, wall_ms,
			mk_strz(mk_arena_printf(a, "%s %s", from, id != NULL ? id : ""))));
		row[took][COL_TIME] = mk_int(wall_ms);
		row[took][COL_STANZA] = mk_text(text);
		w[took] = (struct mk_write){ MK_WRITE_PUT, &offline_message, row[took], MK_ANY };
		took++;
	}
	if ((s == MK_STORE_OK || s == MK_STORE_NOTFOUND) && !mk_portable_is_trial(p))
		s = mk_write_each(st, w, took, NULL);
	if (s != MK_STORE_OK && s != MK_STORE_NOTFOUND)
		return mk_store_code(s);
	mk_portable_took(p, took);
	return 0;
}

/* ---- removing those that the source has delivered meanwhile ----------------------------------------- */

/* What the message is, apart from its time. */
static struct mk_str text_of(struct mk_arena *a, const struct mk_jid *user, const struct mk_elem *message)
{
	struct mk_elem *copy = mk_elem_new(a, "message", "jabber:client");
	static const char *const kept[] = { "from", "id", "type" };
	int64_t wall_ms;

	for (size_t k = 0; k < sizeof kept / sizeof *kept; k++)
		mk_elem_set(copy, kept[k], mk_elem_attr(message, kept[k]));
	for (const struct mk_elem *c = mk_elem_first(message); c != NULL; c = mk_elem_next(c))
		mk_elem_add_copy(copy, c);
	take_delay(copy, user, &wall_ms);
	return mk_elem_write(a, copy);
}

/* Whether text is among the first *n, from which it is then taken. */
static bool take_text(struct mk_str *v, uint32_t *n, struct mk_str text)
{
	for (uint32_t k = 0; k < *n; k++)
		if (mk_str_eq(v[k], text)) {
			v[k] = v[--*n];
			return true;
		}
	return false;
}

static int remove_messages(struct mk_inst *, struct mk_store *st, const struct mk_jid *user,
	const struct mk_elem *e, struct mk_portable *p)
{
	struct mk_value partition[] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)) };
	struct mk_cursor c = { .table = &offline_message, .partition = partition };
	struct mk_arena *a = mk_store_arena(st);
	enum mk_store_status s = MK_STORE_OK;
	struct mk_str *gone;
	uint32_t n = count_children(e);

	gone = mk_arena_alloc(a, (n + 1) * sizeof *gone);
	n = 0;
	for (const struct mk_elem *m = mk_elem_first(e); m != NULL; m = mk_elem_next(m))
		gone[n++] = text_of(a, user, m);
	MK_EACH_PAGE(page, st, &c) {
		struct mk_arena *of_page = mk_store_arena(st);
		struct mk_write *w = mk_arena_alloc(of_page, page->n * sizeof *w);
		uint32_t found = 0;

		for (uint32_t k = 0; k < page->n; k++) {
			struct mk_elem *m;
			if (mk_elem_read(of_page, mk_value_str(&page->row[k].v[COL_STANZA]), &m) == 0 &&
			    take_text(gone, &n, text_of(of_page, user, m)))
				w[found++] = (struct mk_write){ MK_WRITE_DELETE, &offline_message,
					page->row[k].v, MK_ANY };
		}
		if (!mk_portable_is_trial(p))
			s = mk_write_each(st, w, found, NULL);
		mk_portable_took(p, found);
		if (s != MK_STORE_OK || n == 0)
			return mk_store_failure(s);
	}
	return mk_store_code(c.status);
}

int portable_start(struct mk_inst *i)
{
	static const struct mk_portable_takes takes[] = { { "offline-messages", NS_PIE, 1 }, { 0 } };
	static const struct mk_portable_svc svc = { .size = sizeof svc, .what = "waiting messages",
		.takes = takes, .write = write, .read = read, .remove = remove_messages,
		.tables = "offline_message archive_waiting archive_cursor" };

	return mk_service_offer(i, "portable", 1, &svc);
}
