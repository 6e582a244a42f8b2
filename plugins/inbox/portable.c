/*
 * inbox/portable.c - conversations that come from another server, or go there
 *
 * <inbox/> has a <result jid= unread= box= [muted-until=]/> for each, with the last message in <forwarded/>.
 */
#include "inbox.h"

#include <meerkat/hash.h>
#include <meerkat/status.h>
#include <meerkat/svc/portable.h>

enum { PAGE = 100, LONGEST_BOX = 64 };

/* ---- writing ------------------------------------------------------------------------------------- */

struct place { bool is_open; int64_t after; };

static void put_entry(struct mk_arena *a, const struct entry *e, struct mk_portable *p)
{
	struct mk_elem *result = mk_elem_new(a, "result", NS_INBOX);
	char until[32];

	mk_elem_set_str(result, "jid", e->with);
	mk_elem_set_int(result, "unread", e->unread);
	mk_elem_set_str(result, "box", e->box);
	/* That a muting has run out since the import is no change that was made here. */
	if (e->muted > (mk_portable_is_sync(p) ? 0 : mk_wall_ms())) {
		mk_time_format(until, e->muted);
		mk_elem_set(result, "muted-until", until);
	}
	message_add(result, e);
	mk_portable_put(p, result);
}

static int write(struct mk_inst *, struct mk_store *st, const struct mk_jid *user, struct mk_portable *p)
{
	struct place *at = mk_portable_state(p, sizeof *at);
	const struct range r = { .after = at->is_open ? at->after : INT64_MIN, .before = INT64_MAX,
		.box = "all", .limit = PAGE };
	enum mk_store_status s = at->is_open ? MK_STORE_OK : settle(st, user, NULL, NULL, NULL, NULL);
	struct entry *e = NULL;
	uint32_t n = 0;
	bool more = false;

	if (s == MK_STORE_OK)
		s = entries_read(st, user, &r, &e, &n, &more);
	if (s != MK_STORE_OK)
		return s == MK_STORE_CONFLICT ? -MK_EAGAIN : mk_store_code(s);
	if (n != 0 && !at->is_open) {
		mk_portable_open(p, mk_elem_new(mk_store_arena(st), "inbox", NS_INBOX));
		at->is_open = true;
	}
	for (uint32_t k = 0; k < n; k++) {
		put_entry(mk_store_arena(st), &e[k], p);
		at->after = e[k].id;
	}
	if (more && n != 0)
		return 1;
	if (at->is_open)
		mk_portable_close(p);
	return 0;
}

/* ---- reading ------------------------------------------------------------------------------------- */

/* The same for each import. Ids begin with 2020, so older conversations share its first half hour, in
 * their order. */
static int64_t id_of(struct mk_str with, int64_t ms)
{
	uint64_t hash = mk_fnv64(MK_FNV64_INIT, with);

	hash ^= hash >> 32;
	if (mk_uid_at(ms) == 0)
		return (ms / 1000 << 12) + (int64_t)(hash & 0xfff);
	return mk_uid_at(ms) + (int64_t)(hash & 0x3fffff);
}

/* false: it is no conversation. */
static bool read_entry(struct mk_arena *a, const struct mk_elem *result, struct entry *e,
	struct mk_retractable *last)
{
	const struct mk_elem *forwarded = mk_elem_child(result, "forwarded", NS_FORWARD);
	const struct mk_elem *message = forwarded != NULL ? mk_elem_child(forwarded, "message", NULL) : NULL;
	const char *until = mk_elem_attr(result, "muted-until");
	struct mk_jid *with = NULL;
	int64_t ms;

	*e = (struct entry){ .box = mk_strz(mk_elem_attr(result, "box")) };
	if (message == NULL || mk_delay_find(forwarded, MK_STR_NONE, &ms) < 0 || ms <= 0 ||
	    e->box.n == 0 || e->box.n > LONGEST_BOX ||
	    mk_parse_int(mk_strz(mk_elem_attr(result, "unread")), 0, INT32_MAX, &e->unread) < 0 ||
	    (until != NULL && mk_time_parse(mk_strz(until), &e->muted) < 0) ||
	    mk_jid_parse(mk_strz(mk_elem_attr(result, "jid")), &with) < 0)
		return false;
	e->with = mk_strz(mk_arena_strdup(a, mk_jid_full(with)));
	/* A time in the future would hide the messages that come until then. */
	e->id = id_of(e->with, ms < mk_wall_ms() ? ms : mk_wall_ms() - 1);
	e->message = mk_elem_write(a, message);
	*last = (struct mk_retractable){ .message = message, .uid = mk_uid_at(ms) };
	mk_jid_unref(&with);
	return true;
}

/* A conversation whose last message was retracted here is imported without that text. */
static int strip_retracted(struct mk_store *st, const struct mk_jid *user, struct entry *e,
	struct mk_retractable *last, uint32_t n)
{
	int r = mk_tombstones_select_retracted(st, user, last, n);

	for (uint32_t k = 0; r == 0 && k < n; k++)
		if (last[k].is_retracted) {
			struct mk_elem *message = mk_elem_copy(mk_store_arena(st), last[k].message);

			mk_retraction_strip(message, NULL, e[k].id);
			e[k].message = mk_elem_write(mk_store_arena(st), message);
		}
	return r;
}

static int read(struct mk_inst *, struct mk_store *st, const struct mk_jid *user,
	const struct mk_elem *inbox, struct mk_portable *p)
{
	struct entry *page = mk_arena_alloc(mk_store_arena(st), PAGE * sizeof *page);
	const struct mk_elem *e = mk_elem_first(inbox);
	bool is_trial = mk_portable_is_trial(p);
	enum mk_store_status s = is_trial || mk_portable_is_new(p) ? MK_STORE_OK
		: settle(st, user, NULL, NULL, NULL, NULL);

	while (s == MK_STORE_OK && e != NULL) {
		struct mk_retractable last[PAGE];
		uint32_t n = 0, kept = 0;

		for (; e != NULL && n < PAGE; e = mk_elem_next(e)) {
			if (read_entry(mk_store_arena(st), e, &page[n], &last[n]))
				n++;
			else
				mk_portable_left(p, 1, "they lack an address, a box, a time or a message");
		}
		if (n != 0 && strip_retracted(st, user, page, last, n) < 0)
			return -MK_EAGAIN;
		if (n != 0 && !is_trial)
			s = entries_import(st, user, page, n, &kept);
		mk_portable_took(p, n - kept);
		mk_portable_left(p, kept, "they have a later message here");
	}
	return s == MK_STORE_CONFLICT ? -MK_EAGAIN : mk_store_code(s);
}

static int remove_entries(struct mk_inst *, struct mk_store *st, const struct mk_jid *user,
	const struct mk_elem *inbox, struct mk_portable *p)
{
	struct entry *page = mk_arena_alloc(mk_store_arena(st), PAGE * sizeof *page);
	const struct mk_elem *e = mk_elem_first(inbox);
	enum mk_store_status s = MK_STORE_OK;

	while (s == MK_STORE_OK && e != NULL) {
		uint32_t n = 0, kept = 0;

		for (; e != NULL && n < PAGE; e = mk_elem_next(e))
			if (read_entry(mk_store_arena(st), e, &page[n], &(struct mk_retractable){ 0 }))
				page[n++].message = MK_STR_NONE;
		if (n != 0 && !mk_portable_is_trial(p))
			s = entries_import(st, user, page, n, &kept);
		mk_portable_took(p, n - kept);
		mk_portable_left(p, kept, "they have a later message here");
	}
	return s == MK_STORE_CONFLICT ? -MK_EAGAIN : mk_store_code(s);
}

int portable_start(struct mk_inst *i)
{
	static const struct mk_portable_takes takes[] = { { "inbox", NS_INBOX, 1 }, { 0 } };
	static const struct mk_portable_svc svc = { .size = sizeof svc, .what = "conversations of inboxes",
		.takes = takes, .write = write, .read = read, .remove = remove_entries,
		.tables = "inbox_entry inbox_news" };

	return mk_service_offer(i, "portable", 1, &svc);
}
