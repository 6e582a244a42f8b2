/*
 * portable/marks.c - how much of each account and room is stored, so that --sync reads only the rest
 *
 * meerkat-convert chooses the marks of archives and the digests of all other data, and gives them their
 * meaning (convert/marks.h). A digest is written last of all, and only if nothing differs from the source.
 * It counts as long as the rows here have the digest that they had then (local.c). A row that is lost only
 * makes the next sync compare all of that account again.
 */
#include "import.h"

#include <meerkat/cursor.h>
#include <stdio.h>

#include "../lib/text/encode.h"

#define SOURCE_MAX 64
#define SEND_BYTES (64u << 10)

enum { DOMAIN, USER, SOURCE_ID, MARK, DIGEST, LOCAL_DIGEST, COLUMNS };
static const struct mk_column columns[] = {
	[DOMAIN] = { "domain", MK_TEXT, MK_COL_PARTITION },
	[USER] = { "user", MK_TEXT, MK_COL_PARTITION }, /* or the address of a room */
	[SOURCE_ID] = { "source", MK_TEXT, MK_COL_SORT },
	[MARK] = { "mark", MK_INT, 0 }, /* or 0 */
	[DIGEST] = { "digest", MK_TEXT, MK_COL_NULL },
	[LOCAL_DIGEST] = { "local_digest", MK_INT, MK_COL_NULL },
	{ 0 },
};
const struct mk_table marks_table = {
	.size = sizeof marks_table,
	.version = 2,
	.name = "import_marks",
	.columns = columns,
	.flags = MK_TABLE_OWNED,
	.needs = MK_NEEDS(0),
	.addresses = MK_ADDRESSES({ "source digest", MK_ADDRESS_NONE, NULL }),
};

/* ---- before the document ---- */

/* For the digests of accounts with a plain password. It must not be stored beside them. */
static uint8_t secret[16];

static void make_secret(void)
{
	mk_random(secret, sizeof secret);
}

/* The rows with a digest wait here, to be checked together. */
struct sending {
	struct importing *x;
	int fd;
	bool has_reader;
	struct mk_buf lines;
	size_t n;
	struct local_digest now[ACCOUNTS];
	struct stored {
		char source[SOURCE_MAX + 1], digest[MK_PORTABLE_DIGEST_DIGITS + 1];
		int64_t mark;
		uint64_t local_digest;
	} rows[ACCOUNTS];
};

static void send_line(struct sending *s, const struct mk_jid *domain, const struct local_digest *d,
	const struct stored *row, bool is_unchanged)
{
	MK_SCRATCH(s->x->st);

	/* An account's mark is erased with it, but a room's outlasts the room. */
	if (is_unchanged ||
		(row->mark != 0 && (!d->is_room || parts_find_room(s->x->st, domain, d->address) > 0)))
		mk_buf_printf(&s->lines, "%s %lld:%s %s\n", row->source, (long long)row->mark,
			is_unchanged ? row->digest : "", mk_jid_full(d->address));
	if (s->lines.n >= SEND_BYTES && export_write(s->fd, &s->lines) != 0)
		s->has_reader = false;
}

static void send_waiting(struct sending *s, const struct mk_jid *domain)
{
	const bool is_known = local_digests(s->x, domain, s->now, s->n);

	for (size_t k = 0; k < s->n; k++) {
		send_line(s, domain, &s->now[k], &s->rows[k],
			is_known && s->now[k].sum == s->rows[k].local_digest);
		mk_jid_unref(&s->now[k].address);
	}
	s->n = 0;
}

static void copy_text(char *to, size_t size, const struct mk_value *v)
{
	const struct mk_str text = mk_value_str(v);

	snprintf(to, size, "%.*s", (int)text.n, text.n != 0 ? text.p : "");
}

static void send_row(struct sending *s, const struct mk_jid *domain, const struct mk_value *v)
{
	const struct mk_str user = mk_value_str(&v[USER]);
	struct local_digest *d = &s->now[s->n];
	struct stored *row = &s->rows[s->n];

	*d = (struct local_digest){ .is_room = user.n != 0 && memchr(user.p, '@', user.n) != NULL };
	if (user.n == 0 ||
		(d->is_room ? mk_jid_parse(user, &d->address)
			    : mk_jid_make(user, mk_jid_domain(domain), MK_STR_NONE, &d->address)) < 0)
		return;
	copy_text(row->source, sizeof row->source, &v[SOURCE_ID]);
	copy_text(row->digest, sizeof row->digest, &v[DIGEST]);
	row->mark = v[MARK].as.i;
	row->local_digest = v[LOCAL_DIGEST].type == MK_INT ? (uint64_t)v[LOCAL_DIGEST].as.i : 0;
	if (row->local_digest == 0 || import_is_passed_over(s->x, d->address, domain)) {
		send_line(s, domain, d, row, false);
		mk_jid_unref(&d->address);
	} else if (++s->n == ACCOUNTS) {
		send_waiting(s, domain);
	}
}

static int send_domain(struct sending *s, const struct mk_jid *domain)
{
	struct mk_cursor c = { .table = &marks_table, .domain = mk_jid_domain(domain) };

	MK_EACH_ROW(row, s->x->st, &c) {
		send_row(s, domain, row->v);
		if (!s->has_reader)
			break;
	}
	send_waiting(s, domain);
	return mk_store_code(c.status);
}

/* If meerkat-convert has ended, reading the document tells that. */
int marks_send(struct importing *x, int fd)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;
	struct domains all = x->c->sync || x->c->differs != NULL ? domains_find(NULL) : (struct domains){ 0 };
	struct sending *s = mk_alloc(sizeof *s);
	int r = 0;

	s->x = x;
	s->fd = fd;
	s->has_reader = true;
	pthread_once(&once, make_secret);
	mk_buf_printf(&s->lines, "secret %s -\n", hex_text(mk_store_arena(x->st), secret, sizeof secret));
	for (size_t k = 0; r == 0 && s->has_reader && k < all.n; k++)
		r = send_domain(s, all.v[k]);
	mk_buf_addc(&s->lines, '\n');
	if (r == 0)
		export_write(fd, &s->lines);
	else
		explain(x->error, "storage does not answer");
	mk_buf_free(&s->lines);
	mk_free(s);
	domains_free(&all);
	return r;
}

/* ---- an account or a room ---- */

static bool is_word(const char *text, size_t longest)
{
	return text != NULL && *text != '\0' && strlen(text) <= longest && strpbrk(text, " \n") == NULL;
}

bool marks_read(struct account *a, const struct mk_elem *e)
{
	const char *source = mk_elem_attr(e, "source"), *digest = mk_elem_attr(e, "value");

	if (!is_word(source, SOURCE_MAX))
		return false;
	if (mk_elem_is(e, "digest", MK_PORTABLE_NS_ACCOUNT) && is_word(digest, MK_PORTABLE_DIGEST_DIGITS))
		a->digest = digest;
	else if (!mk_elem_is(e, "mark", MK_PORTABLE_NS_ACCOUNT) ||
		mk_parse_int(mk_strz(mk_elem_attr(e, "after")), 0, INT64_MAX, &a->mark.after) < 0 ||
		mk_parse_int(mk_strz(mk_elem_attr(e, "at")), 1, INT64_MAX, &a->mark.at) < 0)
		return false;
	a->mark.source = source;
	return true;
}

static bool equals_source(const struct importing *x, const struct account *a)
{
	return a->digest != NULL && a->is_finished && !a->may_differ && !a->is_service &&
		marks_are_due(x, a) && !tally_has_left(&x->tally, a->user);
}

/* A host may have rooms of several domains. */
void marks_digest_pending(struct importing *x)
{
	struct local_digest *all = mk_alloc(ACCOUNTS * sizeof *all);
	struct account **whose = mk_alloc(ACCOUNTS * sizeof *whose);

	for (uint32_t next = 0; next < x->n;) {
		const struct mk_jid *domain = x->account[next]->domain;
		size_t n = 0;

		for (; next < x->n && mk_jid_eq(x->account[next]->domain, domain); next++) {
			struct account *a = x->account[next];

			if (!equals_source(x, a))
				continue;
			all[n] = (struct local_digest){ .address = a->user, .is_room = a->is_claimed };
			whose[n++] = a;
		}
		if (!local_digests(x, domain, all, n))
			continue;
		/* Nothing tells when another credential source has changed a password. */
		for (size_t k = 0; k < n; k++)
			if (all[k].has_keys || whose[k]->must_exist || whose[k]->is_claimed)
				whose[k]->local_digest = all[k].sum;
	}
	mk_free(whose);
	mk_free(all);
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
	row[DIGEST] = a->local_digest != 0 ? mk_textz(a->digest) : mk_absent();
	row[LOCAL_DIGEST] = a->local_digest != 0 ? mk_int((int64_t)a->local_digest) : mk_absent();
	for (int k = 0; import_retries(r, k); k++) {
		r = is_complete = has_older_rows(st, a, row);
		if (is_complete == 0)
			r = mk_store_code(mk_delete(st, &marks_table, row));
		else if (is_complete > 0 && (a->mark.at != a->mark.after || a->local_digest != 0))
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
