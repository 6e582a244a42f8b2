/*
 * markers/portable.c - imports and compares markers
 *
 * <markers/> has children such as <displayed jid='...' id='...' thread='...' stamp='...'/>. In an account,
 * jid is the recipient, and in a room the sender. A marker keeps its time, so a newer one here still counts.
 */
#include "markers.h"

#include <meerkat/status.h>
#include <meerkat/svc/portable.h>

static bool import_marker(struct mk_inst *i, const struct mk_jid *from, const struct mk_jid *to,
	const struct mk_elem *e, bool is_trial)
{
	const bool is_room = mk_domain_type(to) == NULL && mk_claim_domain(to).n != 0;
	const struct side side = { .domain = is_room ? mk_claim_domain(to) : mk_jid_domain(from),
		.to = mk_jid_bare(to),
		.thread = mk_strz(mk_elem_attr(e, "thread")) };
	struct marker m = { mk_jid_bare(from), mk_strz(mk_elem_name(e)), mk_strz(mk_elem_attr(e, "id")), 0 };
	int64_t ms;

	if (m.marked.n > TEXT_MAX || side.thread.n > TEXT_MAX ||
		mk_time_parse(mk_strz(mk_elem_attr(e, "stamp")), &ms) < 0)
		return false;
	/* The source's clock may have been ahead. */
	m.id = mk_uid_since(ms < mk_wall_ms() ? ms : mk_wall_ms());
	if (!is_trial)
		marker_append(i, NULL, &side, &m);
	return true;
}

static int import(struct mk_inst *i, struct mk_store *, const struct mk_jid *owner,
	const struct mk_elem *all, struct mk_portable *p)
{
	const bool is_room = mk_claim_domain(owner).n != 0;

	for (const struct mk_elem *e = mk_elem_first(all); e != NULL; e = mk_elem_next(e)) {
		struct mk_jid *other = NULL;

		if (mk_jid_parse(mk_strz(mk_elem_attr(e, "jid")), &other) == 0 &&
			import_marker(i, is_room ? other : owner, is_room ? owner : other, e,
				mk_portable_is_trial(p)))
			mk_portable_took(p, 1);
		else
			mk_portable_left(p, 1, "they are malformed");
		mk_jid_unref(&other);
	}
	return 0;
}

/* An export has no markers. */
static int write(struct mk_inst *, struct mk_store *st, const struct mk_jid *owner, struct mk_portable *p)
{
	struct mk_elem *all = mk_elem_new(mk_store_arena(st), "markers", NS_SMART);
	const int r = mk_portable_is_compared(p) ? mk_store_code(markers_list(st, owner, all)) : 0;

	if (r == 0 && mk_elem_first(all) != NULL)
		mk_portable_put(p, all);
	return r;
}

static int remove_markers(struct mk_inst *, struct mk_store *st, const struct mk_jid *owner,
	const struct mk_elem *all, struct mk_portable *p)
{
	int r = 0;

	for (const struct mk_elem *e = mk_elem_first(all); e != NULL && r == 0; e = mk_elem_next(e)) {
		if (!mk_portable_is_trial(p))
			r = mk_store_failure(marker_delete_listed(st, owner, e));
		mk_portable_took(p, 1);
	}
	return r;
}

static int discard(struct mk_inst *, struct mk_store *st, const struct mk_jid *room, struct mk_portable *)
{
	return mk_store_code(markers_delete(st, mk_claim_domain(room), mk_jid_bare(room), MK_STR_NONE));
}

int portable_start(struct mk_inst *i)
{
	static const struct mk_portable_takes takes[] = { { "markers", NS_SMART, 1 }, { 0 } };
	static const struct mk_portable_svc part = { .size = sizeof part,
		.what = "read markers",
		.takes = takes,
		.read = import,
		.of_rooms = true,
		.write = write,
		.write_room = write,
		.remove = remove_markers,
		.discard = discard,
		.tables = "marker:user" };

	return mk_service_offer(i, "portable", 1, &part);
}
