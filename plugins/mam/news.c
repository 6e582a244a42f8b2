/*
 * mam/news.c - which of many archives have new entries, or given words (meerkat/svc/memberships.h). In jobs
 */
#include <meerkat/batched.h>
#include <meerkat/reads.h>
#include <meerkat/svc/memberships.h>
#include <meerkat/words.h>

#include "mam.h"

#define FIRST_ROOMS 8 /* their hits may spare reading the older ones of the others */
#define FURTHER_ROOMS 128

static int have_newer(struct mk_inst *, struct mk_store *st, const struct mk_jid *const *owners, uint32_t n,
	int64_t after, bool *out)
{
	const struct mk_value low = mk_int(after);
	const struct mk_range first = { .size = sizeof first, .after = &low, .limit = 1 };
	struct mk_read *reads = mk_arena_alloc(mk_store_arena(st), (n + 1) * sizeof *reads);
	struct mk_value(*keys)[2] = mk_arena_alloc(mk_store_arena(st), (n + 1) * sizeof *keys);
	enum mk_store_status s = MK_STORE_OK;

	for (uint32_t k = 0; k < n && s == MK_STORE_OK; k++) {
		const struct owner o = owner_of(owners[k]);

		keys[k][0] = mk_text(o.domain);
		keys[k][1] = mk_text(o.user);
		reads[k] = (struct mk_read){ MK_READ_COUNT, &archive_box, keys[k], .range = &first };
		s = see_appended_to(st, o, &archive_box);
	}
	if (s == MK_STORE_OK)
		s = mk_read_many(st, reads, n);
	for (uint32_t k = 0; k < n && s == MK_STORE_OK; k++)
		out[k] = reads[k].count != 0;
	return mk_store_code(s);
}

struct search {
	struct mk_store *st;
	const struct mk_jid *const *rooms;
	struct mk_range range;
	struct mk_archive_place *hits; /* the newest first, with space for one more than the limit */
	uint32_t n;
};

static int search_room(void *search, uint32_t k)
{
	struct search *x = search;
	MK_SCRATCH(x->st);
	const struct owner o = owner_of(x->rooms[k]);
	const struct mk_value partition[] = { mk_text(o.domain), mk_text(o.user) };
	struct mk_rows rows = { 0 };
	enum mk_store_status s = see_appended(x->st, o);

	if (s == MK_STORE_OK)
		s = see_appended_to(x->st, o, &archive_text);
	if (s == MK_STORE_OK)
		s = mk_query(x->st, &archive_text, partition, &x->range, &rows);
	for (uint32_t m = 0; s == MK_STORE_OK && m < rows.n; m++) {
		const int64_t id = rows.row[m].v[2].as.i;
		uint32_t at = x->n;

		for (; at > 0 && x->hits[at - 1].id < id; at--)
			x->hits[at] = x->hits[at - 1];
		x->hits[at] = (struct mk_archive_place){ x->rooms[k], id };
		x->n += x->n < x->range.limit;
	}
	return s == MK_STORE_INVALID ? -MK_EINVAL : mk_store_code(s);
}

static int search(struct mk_inst *i, struct mk_store *st, const struct mk_jid *const *rooms, uint32_t n,
	const struct mk_archive_range *r, const char *text,
	void (*fn)(void *arg, const struct mk_archive_entry *entry), void *arg)
{
	struct mk_arena *a = mk_store_arena(st);
	struct mk_value after = mk_int(r->after), before = mk_int(r->before != 0 ? r->before : INT64_MAX);
	struct search x = { st, rooms,
		{ sizeof x.range, &after, &before, NULL, mk_words_to_find(a, mk_strz(text)).p, r->limit,
			true },
		mk_arena_alloc(a, (r->limit + 1) * sizeof *x.hits), 0 };
	struct mk_archive_entry *entries = mk_arena_alloc(a, (r->limit + 1) * sizeof *entries);
	int err = ((const struct mam_conf *)mk_inst_conf(i))->search ? 0 : -MK_ENOENT;

	for (uint32_t some = FIRST_ROOMS; err == 0 && n != 0 && r->limit != 0; some = FURTHER_ROOMS) {
		some = some < n ? some : n;
		err = mk_each_batched(st, x.rooms, some, search_room, &x);
		x.rooms += some;
		n -= some;
		if (x.n == r->limit)
			after = mk_int(x.hits[x.n - 1].id);
	}
	for (uint32_t k = 0; k < x.n; k++)
		entries[k] = (struct mk_archive_entry){ .size = sizeof *entries, .id = x.hits[k].id };
	if (err == 0)
		err = svc_get_many(i, st, x.hits, x.n, entries);
	for (uint32_t k = 0; err == 0 && k < x.n; k++)
		fn(arg, &entries[k]);
	return err < 0 ? err : (int)x.n;
}

int news_start(struct mk_inst *i)
{
	static const struct mk_archive_news_svc svc = { sizeof svc, have_newer, search };

	return mk_service_offer(i, MK_ARCHIVE_NEWS, 1, &svc);
}
