/*
 * portable/marks.c - how far each archive of an SQL source is stored, so that --sync reads only the rest
 *
 * meerkat-convert chooses the marks and gives them their meaning (convert/marks.h). A mark that is lost only
 * makes it read the whole archive again.
 */
#include "import.h"

#include <meerkat/cursor.h>

#define SOURCE_MAX 64
#define SEND_BYTES (64u << 10)

enum { DOMAIN, USER, SOURCE_ID, MARK, COLUMNS };
static const struct mk_column columns[] = {
	[DOMAIN] = { "domain", MK_TEXT, MK_COL_PARTITION },
	[USER] = { "user", MK_TEXT, MK_COL_PARTITION }, /* or the address of a room */
	[SOURCE_ID] = { "source", MK_TEXT, MK_COL_SORT },
	[MARK] = { "mark", MK_INT, 0 },
	{ 0 },
};
const struct mk_table marks_table = {
	.size = sizeof marks_table,
	.version = 1,
	.name = "import_marks",
	.columns = columns,
	.flags = MK_TABLE_OWNED,
	.needs = MK_NEEDS(0),
	.addresses = MK_ADDRESSES({ "source", MK_ADDRESS_NONE, NULL }),
};

/* ---- before the document ---- */

/* An account's mark is erased with it, but a room's outlasts the room. */
static bool room_exists(struct mk_store *st, const struct mk_jid *domain, struct mk_str address)
{
	struct mk_jid *room = NULL;
	const bool exists = mk_jid_parse(address, &room) == 0 && parts_find_room(st, domain, room) > 0;

	mk_jid_unref(&room);
	return exists;
}

static int send_domain(struct mk_store *st, int fd, const struct mk_jid *domain, struct mk_buf *lines)
{
	struct mk_cursor c = { .table = &marks_table, .domain = mk_jid_domain(domain) };

	MK_EACH_ROW(row, st, &c) {
		const struct mk_str user = mk_value_str(&row->v[USER]),
				    source = mk_value_str(&row->v[SOURCE_ID]);
		const bool is_room = user.n != 0 && memchr(user.p, '@', user.n) != NULL;

		if (is_room && !room_exists(st, domain, user))
			continue;
		mk_buf_printf(lines, "%.*s %lld %.*s%s%s\n", (int)source.n, source.p,
			(long long)row->v[MARK].as.i, (int)user.n, user.p, is_room ? "" : "@",
			is_room ? "" : mk_jid_full(domain));
		if (lines->n >= SEND_BYTES && export_write(fd, lines) != 0)
			return 0;
	}
	return mk_store_code(c.status);
}

/* If meerkat-convert has ended, reading the document tells that. */
int marks_send(struct importing *x, int fd)
{
	struct domains all = x->c->sync || x->c->differs != NULL ? domains_find(NULL) : (struct domains){ 0 };
	struct mk_buf lines = { 0 };
	int r = 0;

	for (size_t k = 0; r == 0 && k < all.n; k++)
		r = send_domain(x->st, fd, all.v[k], &lines);
	mk_buf_addc(&lines, '\n');
	if (r == 0)
		export_write(fd, &lines);
	else
		explain(x->error, "storage does not answer");
	mk_buf_free(&lines);
	domains_free(&all);
	return r;
}

/* ---- an account or a room ---- */

bool marks_read(struct account *a, const struct mk_elem *e)
{
	const char *source = mk_elem_attr(e, "source");

	if (!mk_elem_is(e, "mark", MK_PORTABLE_NS_ACCOUNT) || source == NULL || *source == '\0' ||
		strlen(source) > SOURCE_MAX || strpbrk(source, " \n") != NULL ||
		mk_parse_int(mk_strz(mk_elem_attr(e, "after")), 0, INT64_MAX, &a->mark.after) < 0 ||
		mk_parse_int(mk_strz(mk_elem_attr(e, "at")), 1, INT64_MAX, &a->mark.at) < 0)
		return false;
	a->mark.source = source;
	return true;
}

void marks_refuse(const struct storing *t)
{
	if (t->e != NULL && mk_elem_is(t->e, "archive", NS_PIE "#mam"))
		t->a->mark.is_refused = true;
}

static void key_make(struct mk_value *row, const struct account *a)
{
	row[DOMAIN] = mk_text(mk_jid_domain(a->domain));
	row[USER] = mk_text(a->is_claimed ? mk_jid_bare(a->user) : mk_jid_local(a->user));
	row[SOURCE_ID] = mk_textz(a->mark.source);
}

/* 1 if the rows that the document lacks are here, else 0; or a failure of storage. The account may have been
 * removed since its mark was sent. */
static int has_older_rows(struct mk_store *st, const struct account *a, const struct mk_value *key)
{
	struct mk_row row;

	if (a->mark.after == 0 || a->state == IS_NEW)
		return a->mark.after == 0;
	const enum mk_store_status s = mk_get(st, &marks_table, key, &row);

	return s == MK_STORE_OK ? row.v[MARK].as.i >= a->mark.after : s == MK_STORE_NOTFOUND ? 0 : -MK_EAGAIN;
}

int marks_remember(struct importing *x, struct mk_store *st, struct account *a)
{
	struct mk_value row[COLUMNS];
	int r = -MK_EAGAIN, is_complete = 0;

	key_make(row, a);
	row[MARK] = mk_int(a->mark.at);
	for (int k = 0; import_retries(r, k); k++) {
		r = is_complete = has_older_rows(st, a, row);
		if (is_complete == 0)
			r = mk_store_code(mk_delete(st, &marks_table, row));
		else if (is_complete > 0 && a->mark.at != a->mark.after)
			r = mk_store_code(mk_put(st, &marks_table, row, MK_ANY));
		mk_store_job_end(st);
	}
	if (is_complete == 0)
		tally_add(&x->tally, "archives",
			"left out: their older messages, because they were removed here "
			"during the sync; repeat it",
			1, a->user);
	return r == -MK_EAGAIN || r == -MK_EIO ? r : 0;
}

bool marks_are_due(const struct importing *x, const struct account *a)
{
	return a->mark.source != NULL && !a->mark.is_refused && !x->c->is_trial &&
		(a->is_claimed || a->is_made || a->state == IS_HERE);
}
