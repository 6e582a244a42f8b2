/*
 * mam/news.c - which of many archives have new entries (meerkat/svc/memberships.h). In jobs
 */
#include <meerkat/reads.h>
#include <meerkat/svc/memberships.h>

#include "mam.h"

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
		reads[k] = (struct mk_read){ MK_READ_QUERY, &archive_box, keys[k], .range = &first };
		s = see_appended_to(st, o, &archive_box);
	}
	if (s == MK_STORE_OK)
		s = mk_read_many(st, reads, n);
	for (uint32_t k = 0; k < n && s == MK_STORE_OK; k++)
		out[k] = reads[k].rows.n != 0;
	return mk_store_code(s);
}

int news_start(struct mk_inst *i)
{
	static const struct mk_archive_news_svc svc = { sizeof svc, have_newer };

	return mk_service_offer(i, MK_ARCHIVE_NEWS, 1, &svc);
}
