/*
 * mam/purged.c - the last id that a purge or room_retention has deleted from an archive
 *
 * A repeated import leaves out the messages up to it. A replay does, too, because a purge by an earlier
 * version has left no tombstone (meerkat/tombstone.h).
 */
#include <stdatomic.h>

#include "mam.h"

#define PLACES     4096
#define VALID_USEC (10 * INT64_C(1000000))     /* at most; another node may purge */

enum { DOMAIN, USER, LAST };
static const struct mk_column columns[] = {
	[DOMAIN] = { "domain", MK_TEXT, MK_COL_PARTITION },
	[USER] = { "user", MK_TEXT, MK_COL_PARTITION },
	[LAST] = { "last", MK_INT, 0 },
	{ 0 }
};
const struct mk_table archive_purged = { .size = sizeof archive_purged, .version = 1,
	.name = "archive_purged", .columns = columns, .flags = MK_TABLE_OWNED,
	.needs = MK_NEEDS(0), .feature = "archive" };

/* Owners that were found without a row, so that a replay takes no job for each of their messages. */
static _Atomic uint64_t unpurged[PLACES];

static _Atomic uint64_t *place_of(struct owner o) { return &unpurged[owner_hash(o) % PLACES]; }

static uint64_t value_of(struct owner o) { return owner_hash(o) + (uint64_t)(mk_now_usec() / VALID_USEC); }

enum mk_store_status purged_last(struct mk_store *st, struct owner o, int64_t *last_out)
{
	const struct mk_value key[] = { mk_text(o.domain), mk_text(o.user) };
	struct mk_row row;
	enum mk_store_status s = mk_get(st, &archive_purged, key, &row);

	*last_out = s == MK_STORE_OK ? row.v[LAST].as.i : INT64_MIN;
	return s;
}

enum mk_store_status purged_note(struct mk_store *st, struct owner o, int64_t id)
{
	const struct mk_value row[] = { mk_text(o.domain), mk_text(o.user), mk_int(id) };
	int64_t last;
	enum mk_store_status s = purged_last(st, o, &last);

	if (s <= MK_STORE_NOTFOUND && id > last)
		s = mk_put(st, &archive_purged, row, MK_ANY);
	atomic_store(place_of(o), 0);
	return s;
}

bool purged_may_have(const struct mk_ev_stanza *ev, struct owner o)
{
	return mk_ev_is_replay(ev) && atomic_load(place_of(o)) != value_of(o);
}

int purged_has(struct mk_store *st, const struct mk_ev_stanza *ev, struct owner o)
{
	int64_t last = INT64_MIN;
	enum mk_store_status s = purged_may_have(ev, o) ? purged_last(st, o, &last) : MK_STORE_OK;

	if (s == MK_STORE_NOTFOUND)
		atomic_store(place_of(o), value_of(o));
	return s > MK_STORE_NOTFOUND ? -MK_EAGAIN : mk_stanza_uid(ev->stanza) <= last;
}
