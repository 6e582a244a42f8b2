/*
 * receipts.c - the keys of the latest durable stanzas from a region, by which a repetition is recognized
 *
 * At each moment a key is in one of three places. First it is a note in the journal record of its stanza.
 * When that is durable, it goes into a record of keys, which stays until a row of the table has them. A key
 * is thus never durable without its stanza, which would make the repetition that could save it look stale.
 */
#include "transit.h"

#include <meerkat/array.h>
#include <meerkat/cursor.h>
#include <meerkat/table_home.h>

enum {
	REMEMBERED = 250000,           /* at least so many keys                 */
	ROWS_MAX = 1024,
	ROW_BYTES = 8192,              /* a row is written again until it has so much */
	WRITE_MS = 2000,
	RECORDS_MAX = 20000,           /* while the database is away            */
	UNWRITTEN_BYTES_MAX = 1 << 20,
};
enum { COL_HOST, COL_REGION, COL_ID, COL_KEYS };

static const struct mk_column columns[] = {
	{ "host", MK_TEXT, MK_COL_PARTITION },
	{ "region", MK_INT, MK_COL_PARTITION },
	{ "id", MK_INT, MK_COL_SORT },
	{ "hashes", MK_BLOB, 0 },
	{ 0 }
};
const struct mk_table receipts_table = {
	.size = sizeof receipts_table, .version = 1, .name = "region_receipts", .columns = columns,
	.traits = MK_HOME_REGION,
	.needs = MK_NEEDS(0), .addresses = MK_ADDRESSES({ "hashes", MK_ADDRESS_NONE, NULL }),
};

/* Open addressing; 0 is a free place. */
struct key_set { uint64_t *v; uint32_t n, size; };
struct full_row { int64_t id; size_t keys; };

struct receipts {
	struct key_set newer, older;
	bool is_loaded, is_busy;
	mk_usec next_job;
	int64_t row_id;
	struct mk_buf row;             /* the keys of the newest row            */
	struct mk_stanza **records;    /* with the keys that the table lacks    */
	uint32_t records_n;
	struct full_row full[ROWS_MAX + 1];    /* oldest first                  */
	uint32_t full_n;
	size_t full_keys;
};

/* ---- in memory ---------------------------------------------------------------------------- */

static uint64_t *place_of(const struct key_set *s, uint64_t key)
{
	uint32_t at = (uint32_t)mk_hash_bytes(&key, sizeof key) & (s->size - 1);

	while (s->v[at] != 0 && s->v[at] != key)
		at = (at + 1) & (s->size - 1);
	return &s->v[at];
}

static bool set_has(const struct key_set *s, uint64_t key) { return s->n != 0 && *place_of(s, key) != 0; }

static void set_grow(struct key_set *s)
{
	struct key_set old = *s;

	s->size = old.size != 0 ? 2 * old.size : 256;
	s->v = mk_alloc(s->size * sizeof *s->v);
	for (uint32_t k = 0; k < old.size; k++)
		if (old.v[k] != 0)
			*place_of(s, old.v[k]) = old.v[k];
	mk_free(old.v);
}

static void remember(struct receipts *r, uint64_t key)
{
	uint64_t *place;

	if (r->newer.n == REMEMBERED) {
		mk_free(r->older.v);
		r->older = r->newer;
		r->newer = (struct key_set){ 0 };
	}
	if (2 * r->newer.n >= r->newer.size)
		set_grow(&r->newer);
	place = place_of(&r->newer, key);
	r->newer.n += *place == 0 && key != 0;
	*place = key;
}

static void remember_all(struct receipts *r, struct mk_str keys)
{
	for (struct reader in = reader_of(keys); in.n >= sizeof(uint64_t);)
		remember(r, get_u64(&in));
}

bool receipts_have(const struct peer *p, uint64_t key)
{
	return set_has(&p->receipts->newer, key) || set_has(&p->receipts->older, key);
}

/* ---- in the journal ------------------------------------------------------------------------- */

int receipts_add(struct peer *p, struct mk_stanza *s, uint64_t key, struct mk_pin **pin_out)
{
	unsigned char bytes[sizeof key];
	char note[16];
	int err;

	for (size_t k = 0; k < sizeof key; k++)
		bytes[k] = (unsigned char)(key >> (56 - 8 * k));
	mk_base64_encode(note, bytes, sizeof bytes);
	err = mk_stanza_keep_noted(s, p->address, note, pin_out);
	if (err == 0)
		remember(p->receipts, key);
	return err;
}

/* Takes record. */
static void hold(struct peer *p, struct mk_stanza *record, struct mk_str keys)
{
	struct receipts *r = p->receipts;

	MK_PUSH(r->records, r->records_n) = mk_ev_keep(NULL, record);
	put_bytes(&r->row, (struct mk_str){ keys.p, keys.n - keys.n % sizeof(uint64_t) });
	peer_wake(p);
}

void receipts_keep(struct peer *p, struct mk_str keys)
{
	if (keys.n == 0)
		return;
	hold(p, record_new(p->address, "note", MK_NS_RELAY, keys), keys);
	/* Another worker may retire the records of the stanzas before this turn ends. */
	mk_keep_flush();
}

void receipts_restore(struct peer *p, struct mk_stanza *record, const struct mk_elem *note)
{
	struct mk_str keys = record_bytes(note);

	remember_all(p->receipts, keys);
	hold(p, mk_stanza_ref(record), keys);
}

/* ---- in the table --------------------------------------------------------------------------- */

struct job {
	struct peer *peer;
	region_id from;
	bool is_done;
	struct mk_buf bytes;           /* the row to write; or the id and the keys of each row read */
	int64_t id, oldest_id;
	uint32_t records_n;
};

static void add_full(struct receipts *r, int64_t id, size_t bytes)
{
	r->full[r->full_n++] = (struct full_row){ id, bytes / sizeof(uint64_t) };
	r->full_keys += bytes / sizeof(uint64_t);
	while (r->full_n > ROWS_MAX || r->full_keys - r->full[0].keys >= REMEMBERED) {
		r->full_keys -= r->full[0].keys;
		memmove(r->full, r->full + 1, --r->full_n * sizeof *r->full);
	}
}

static void read_rows(struct mk_inst *, struct mk_store *st, void *data)
{
	struct job *j = data;
	const struct mk_value partition[] = { mk_textz(REGION_HOST), mk_int(j->from) };
	struct mk_value after = mk_int(0);
	struct mk_cursor c = { .table = &receipts_table, .partition = partition, .after = &after };

	MK_EACH_ROW(row, st, &c) {
		put_u64(&j->bytes, (uint64_t)row->v[COL_ID].as.i);
		put_str(&j->bytes, mk_value_str(&row->v[COL_KEYS]));
	}
	j->is_done = c.status == MK_STORE_OK;
}

static void take_rows(struct receipts *r, const struct job *j)
{
	for (struct reader in = reader_of(writer_str(&j->bytes)); in.n != 0;) {
		int64_t id = (int64_t)get_u64(&in);
		struct mk_str keys = get_str(&in, in.n);

		mk_uid_seen(id);
		remember_all(r, keys);
		add_full(r, id, keys.n);
	}
	r->is_loaded = true;
	r->row_id = mk_uid();
}

static void write_row(struct mk_inst *, struct mk_store *st, void *data)
{
	struct job *j = data;
	const struct mk_value row[] = { mk_textz(REGION_HOST), mk_int(j->from), mk_int(j->id),
		mk_blob(j->bytes.p, j->bytes.n) };
	const struct mk_value oldest = mk_int(j->oldest_id);
	const struct mk_range expired = { .size = sizeof expired, .before = &oldest };
	uint64_t count;

	j->is_done = mk_put(st, &receipts_table, row, MK_ANY) == MK_STORE_OK;
	/* After a failure, the next full row makes up for it. */
	if (j->is_done && j->bytes.n >= ROW_BYTES && j->oldest_id != 0)
		(void)mk_delete_range(st, &receipts_table, row, &expired, &count);
}

static void row_is_written(struct receipts *r, const struct job *j)
{
	for (uint32_t k = 0; k < j->records_n; k++)
		mk_stanza_unref(&r->records[k]);
	r->records_n -= j->records_n;
	memmove(r->records, r->records + j->records_n, r->records_n * sizeof(struct mk_stanza *));
	if (j->bytes.n < ROW_BYTES)
		return;
	add_full(r, j->id, j->bytes.n);
	r->row.n -= j->bytes.n;
	memmove(r->row.p, r->row.p + j->bytes.n, r->row.n);
	r->row_id = mk_uid();
}

static void job_done(struct mk_inst *, void *data)
{
	struct job *j = data;
	struct peer *p = j->peer;

	if (peer_unref(p)) {
		p->receipts->is_busy = false;
		p->receipts->next_job = mk_now_usec() + WRITE_MS * INT64_C(1000);
		if (j->is_done && j->id != 0)
			row_is_written(p->receipts, j);
		else if (j->is_done)
			take_rows(p->receipts, j);
		inbound_run(p);
	}
	mk_buf_free(&j->bytes);
	mk_free(j);
}

bool receipts_tick(struct peer *p)
{
	struct receipts *r = p->receipts;
	struct job *j;

	if (receipts_are_stored(p) && r->is_loaded)
		return false;
	if (r->is_busy || !p->is_settled || (mk_now_usec() < r->next_job && !p->is_stopping))
		return true;
	j = mk_alloc(sizeof *j);
	*j = (struct job){ .peer = peer_ref(p), .from = p->id, .id = r->row_id, .records_n = r->records_n,
		.oldest_id = r->full_n != 0 ? r->full[0].id : 0 };
	if (r->is_loaded)
		put_bytes(&j->bytes, writer_str(&r->row));
	r->is_busy = true;
	mk_job(region_inst, r->is_loaded ? write_row : read_rows, job_done, j);
	return true;
}

bool receipts_are_ready(const struct peer *p)
{
	const struct receipts *r = p->receipts;

	return r->is_loaded && r->records_n < RECORDS_MAX && r->row.n < UNWRITTEN_BYTES_MAX;
}

bool receipts_are_stored(const struct peer *p) { return p->receipts->records_n == 0; }

void receipts_open(struct peer *p) { p->receipts = mk_alloc(sizeof *p->receipts); }

void receipts_close(struct peer *p)
{
	struct receipts *r = p->receipts;

	for (uint32_t k = 0; k < r->records_n; k++)
		peer_hand_on(p, &r->records[k]);
	mk_free(r->records);
	mk_free(r->newer.v);
	mk_free(r->older.v);
	mk_buf_free(&r->row);
	mk_free(r);
}
