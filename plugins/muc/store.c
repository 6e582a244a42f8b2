/*
 * muc/store.c - writes what has changed of a room, and erases a room; in jobs
 */
#include "tables.h"

#include <meerkat/reads.h>
#include <meerkat/status.h>
#include <meerkat/svc/rooms.h>

enum { MOST_WRITES = 9000 };
enum { TABLES = 4, FEW_AFFILS = 8, ERASE_WRITES = TOMBSTONE_ROWS + TABLES + FEW_AFFILS };

struct batch { struct mk_write *w; uint32_t n, size; struct mk_arena *arena; };

static struct mk_value *batch_row(struct batch *b, uint32_t op, const struct mk_table *t,
	uint32_t columns)
{
	struct mk_value *row = mk_arena_alloc(b->arena, columns * sizeof *row);

	b->w[b->n++] = (struct mk_write){ op, t, row, MK_ANY };
	return row;
}

static void batch_affil(struct batch *b, const struct room *r, const struct mk_jid *jid,
	uint8_t affil, const char *nick, const char *reason, int64_t password_id)
{
	bool is_row = needs_entry((enum affil)affil, nick, reason);
	struct mk_value *v = batch_row(b, is_row ? MK_WRITE_PUT : MK_WRITE_DELETE, &affil_table,
		A_COLUMNS);

	affil_row(v, r, jid, affil, nick, reason, password_id);
}

static void batch_vcard(struct batch *b, const struct room *r, const char *vcard,
	const char *avatar)
{
	struct mk_value *v = batch_row(b, vcard != NULL ? MK_WRITE_PUT : MK_WRITE_DELETE,
		&vcard_table, V_COLUMNS);

	v[V_DOMAIN] = mk_text(r->domain);
	v[V_ROOM] = mk_textz(mk_jid_full(r->jid));
	v[V_VCARD] = mk_textz(vcard != NULL ? vcard : "");
	v[V_AVATAR] = mk_textz(avatar != NULL ? avatar : "");
}

/*
 * Deletes the rows that there are, in one write with the n that w has, unless the room has many affiliations.
 * The room's own row is first: what is left over belongs to nobody, and goes when one of that name is made.
 */
static int delete_rows(struct mk_store *st, const struct mk_jid *jid, struct mk_write w[ERASE_WRITES],
	uint32_t n)
{
	struct mk_str room = mk_strz(mk_jid_full(jid));
	const struct mk_value key[2] = { mk_text(mk_claim_domain(jid)), mk_text(room) };
	const struct mk_value after[2] = { mk_text(room), mk_textz("") };
	const struct mk_value before[2] = { mk_text(key_behind(mk_store_arena(st), room)),
		mk_textz("") };
	struct mk_range range = { .size = sizeof range, .after = after, .before = before,
		.limit = FEW_AFFILS };
	struct mk_read reads[TABLES] = { { .op = MK_READ_GET, .table = &room_table, .key = key },
		{ .op = MK_READ_GET, .table = &vcard_table, .key = key },
		{ .op = MK_READ_GET, .table = &activity_table, .key = key },
		{ .op = MK_READ_QUERY, .table = &affil_table, .key = key, .range = &range } };
	enum mk_store_status s = mk_read_many(st, reads, TABLES);
	const bool has_many = reads[TABLES - 1].rows.more;

	for (const struct mk_read *r = reads; r < reads + TABLES - has_many && s == MK_STORE_OK; r++)
		for (uint32_t k = 0; k < r->rows.n; k++)
			w[n++] = (struct mk_write){ MK_WRITE_DELETE, r->table, r->rows.row[k].v, MK_ANY };
	if (s == MK_STORE_OK)
		s = mk_write_each(st, w, n, NULL);
	range.limit = 0;
	if (s == MK_STORE_OK && has_many)
		s = mk_delete_range(st, &affil_table, key, &range, NULL);
	return mk_store_failure(s);
}

/* What other plugins have of a room. */
static int erase_elsewhere(struct mk_inst *i, struct mk_store *st, const struct mk_jid *jid,
	bool keeps_archive)
{
	int err = mk_room_data_erase(i, st, jid);

	if (err < 0 || keeps_archive)
		return err;
	watch_gone(i, st, jid);
	return archive_erase(i, st, jid);
}

int store_erase(struct mk_inst *i, struct mk_store *st, const struct mk_jid *jid, bool keeps_archive)
{
	struct mk_write w[ERASE_WRITES];
	int err = delete_rows(st, jid, w, 0);

	return err < 0 ? err : erase_elsewhere(i, st, jid, keeps_archive);
}

int store_destroy(struct mk_store *st, const struct room *r, const struct room_change *c)
{
	struct mk_write w[ERASE_WRITES];
	const int n = tombstone_prepare(r->inst, st, r->jid, c->by, c->venue, c->reason, w);
	int err = n < 0 ? n : mk_tombstone_purge(st, r->jid, NULL, INT64_MAX);

	if (err == 0)
		err = delete_rows(st, r->jid, w, (uint32_t)n);
	return err < 0 ? err : erase_elsewhere(r->inst, st, r->jid, false);
}

int store_erase_leftover(struct mk_inst *i, struct mk_store *st, const struct mk_jid *jid, bool keeps_archive)
{
	int err = store_erase(i, st, jid, true);

	if (err < 0 || keeps_archive)
		return err;
	watch_gone(i, st, jid);
	return archive_erase_leftover(i, st, jid);
}

/* What the room's row has after c; see mav_hash. */
static int64_t stored_version(const struct room *r, const struct room_change *c)
{
	int64_t version = r->affil_version, hashes = 0;

	EACH_AFFIL(e, r)
		hashes ^= mav_hash(e->jid, (enum affil)e->affil);
	for (const struct affil_change *f = c->affils; f != NULL; f = f->next) {
		const struct affil_change *later = f->next;

		while (later != NULL && !mk_jid_eq(later->jid, f->jid))
			later = later->next;
		if (later == NULL)
			hashes ^= mav_hash(f->jid, f->was) ^ mav_hash(f->jid, f->affil);
		version = f->until;
	}
	return version ^ hashes;
}

int store_write(struct mk_store *st, const struct room *r, const struct room_change *c)
{
	struct batch b = { .arena = mk_store_arena(st), .size = r->affils.count + 3 };
	struct mk_value *row;
	enum mk_store_status s;

	for (const struct affil_change *f = c->affils; f != NULL; f = f->next)
		b.size++;
	b.w = mk_arena_alloc(b.arena, b.size * sizeof *b.w);
	if (!r->is_stored)
		EACH_AFFIL(e, r)
			batch_affil(&b, r, e->jid, e->affil, e->nick, e->reason, e->password_id);
	for (const struct affil_change *f = c->affils; f != NULL; f = f->next)
		batch_affil(&b, r, f->jid, f->affil, f->nick, f->reason, f->password_id);
	const struct affil_entry *e = c->confirms_password ? room_affil_entry(r, c->by) : NULL;

	if (e != NULL && mk_jid_bare_eq(e->jid, c->by))
		batch_affil(&b, r, e->jid, e->affil, e->nick, e->reason, r->conf.password_id);
	if (c->sets_vcard || (!r->is_stored && r->vcard != NULL))
		batch_vcard(&b, r, c->sets_vcard ? c->vcard : r->vcard,
			c->sets_vcard ? c->avatar : r->avatar);
	if (!r->is_stored || c->conf != NULL || c->affils != NULL || c->sets_subject ||
	    c->sets_hats) {
		row = batch_row(&b, MK_WRITE_PUT, &room_table, R_COLUMNS);
		room_row(b.arena, row, r, c->conf != NULL ? c->conf : &r->conf);
		if (c->sets_subject) {
			row[R_SUBJECT] = text_or_none(c->subject);
			row[R_SUBJECT_NICK] = text_or_none(c->subject_nick);
			row[R_SUBJECT_ID] = text_or_none(c->subject_id);
			row[R_SUBJECT_TIME] = mk_int(c->time_ms);
		}
		if (c->sets_hats)
			row[R_HATS] = c->hats.n != 0 ? mk_text(c->hats) : mk_absent();
		row[R_VERSION] = mk_int(stored_version(r, c));
	}
	/* The room's own row is last: a room is there when all of it is. */
	for (uint32_t at = 0; at < b.n; at += MOST_WRITES) {
		uint32_t n = b.n - at < MOST_WRITES ? b.n - at : MOST_WRITES;
		s = mk_batch(st, b.w + at, n, NULL);
		if (s != MK_STORE_OK)
			return mk_store_code(s);
	}
	return 0;
}
