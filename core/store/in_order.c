/*
 * store/in_order.c - answers a job's reads about one address after the other from pages of whole tables
 *
 * A row may move from one table to another while the job runs, and a reader finds it only if it looks at the
 * tables in the right order. So pages are numbered as they are read, and within a visit, which lasts from one
 * mk_read_in_order to the next, an older page never answers after a newer one or after a call of the backend.
 */
#include "store/in_order.h"

#include <meerkat/array.h>
#include <meerkat/hash.h>
#include <meerkat/read_in_order.h>

#include "store/domain_counts.h"
#include "store/page.h"
#include "base/ban.h"

#define ROWS_MIN 16
#define ROWS_MAX 2000
#define PAGE_BYTES (512 << 10)
#define PAGE_USEC 1000000       /* an older page is read again */
#define OWNER_BITS (1024 << 10) /* of the hashes of a table's owners */
#define FEW_DOMAINS 8           /* beyond them, it pays to find out which others are empty */
#define PRESENT UINT64_MAX      /* as the number of a page */

struct page {
	const struct mk_table_info *info;
	struct mk_arena *arena; /* NULL: nothing was read */
	struct mk_str from;     /* it has the rows whose second column is greater */
	struct mk_rows rows;
	uint32_t next_limit;
	uint64_t number, visit; /* visit: the last one that has used it */
	mk_usec read_at;
	uint8_t *owners; /* a bit for the hash of each value of mk_table.user, or NULL */
	uint64_t owners_number;
	bool has_failed;
};

struct order {
	struct mk_jid *address;
	struct mk_str name; /* of address: neither it nor later ones have rows with a lower second column */
	struct mk_buf domain;
	uint64_t visit, pages_read;
	uint64_t seen; /* the number of the newest page that this visit has used */
	struct page *page;
	size_t n;
};

static _Thread_local struct order *order;
static _Thread_local unsigned domains_begun;

static int compare_text(struct mk_str a, struct mk_str b)
{
	const size_t n = a.n < b.n ? a.n : b.n;
	const int r = n != 0 ? memcmp(a.p, b.p, n) : 0;

	return r != 0 ? r : (a.n > b.n) - (a.n < b.n);
}

static int compare(const struct mk_value *a, const struct mk_value *b, uint32_t n)
{
	int r = 0;

	for (uint32_t k = 0; k < n && r == 0; k++)
		r = a[k].type == MK_INT ? (a[k].as.i > b[k].as.i) - (a[k].as.i < b[k].as.i)
					: compare_text(mk_value_str(&a[k]), mk_value_str(&b[k]));
	return r;
}

static struct mk_str domain_of(const struct order *o)
{
	return (struct mk_str){ o->domain.p, o->domain.n };
}

static struct mk_str owner_at(const struct page *p, uint32_t k)
{
	return mk_value_str(&p->rows.row[k].v[1]);
}

/* ---- reading pages ------------------------------------------------------------------------- */

bool mk_backend_scans_cheaply(const struct mk_store_backend *b)
{
	return (b->caps & MK_CAP_KEY_ORDER) && mk_backend_has_snapshots(b->be);
}

void mk_key_fill(const struct mk_table_info *i, struct mk_value *key, uint32_t first)
{
	for (uint32_t c = first; c < i->keys; c++) {
		const uint16_t type = i->table->columns[c].type;

		key[c] = type == MK_INT ? mk_int(0) : type == MK_TEXT ? mk_textz("") : mk_blob("", 0);
	}
}

/* Unlike mk_scan, it does not make the backend write its deferred rows, which are newer than the job. */
static bool scan(struct mk_store *st, struct page *p, const struct mk_value *after, uint32_t limit,
	struct mk_arena *a, struct mk_rows *out)
{
	struct mk_store_backend *b = p->info->backend;
	enum mk_store_status s = MK_STORE_RETRY;
	mk_usec began;
	struct mk_backend_conn *conn = mk_store_enter(st, b, &began);

	if (conn != NULL) {
		const struct mk_arena *const of_cursor = mk_page_read_into(a);

		s = b->be->scan(conn, p->info->table, domain_of(order), after, limit, a, out);
		mk_page_read_into(of_cursor);
		s = mk_store_leave(st, b, MK_OP_SCAN, began, s);
	}
	/* The fault may be in rows that the job does not need. Its own reads will tell. */
	p->has_failed = s != MK_STORE_OK || (out->more && out->n == 0);
	return !p->has_failed;
}

/* As many rows as would take PAGE_BYTES, if they are like these. */
static uint32_t rows_that_fit(const struct mk_rows *rows, const struct mk_arena *a, uint64_t wanted)
{
	const uint64_t fit = (uint64_t)PAGE_BYTES * rows->n / (mk_arena_bytes(a) + 1);
	const uint64_t n = fit < wanted ? fit : wanted;

	return n < ROWS_MIN ? ROWS_MIN : n > ROWS_MAX ? ROWS_MAX : (uint32_t)n;
}

/* Valid UTF-8 that sorts shortly before name, which is not empty. */
static struct mk_str text_before(struct mk_arena *a, struct mk_str name)
{
	const uint8_t last = (uint8_t)name.p[name.n - 1];
	size_t n = name.n - 1;

	if (last != 0x80)
		return mk_strz(mk_arena_printf(a, "%.*s%c\xf4\x8f\xbf\xbd", (int)n, name.p, last - 1));
	while (((uint8_t)name.p[n] & 0xc0) == 0x80)
		n--;
	return (struct mk_str){ mk_arena_strndup(a, name.p, n), n };
}

static bool read_page(struct mk_store *st, struct page *p)
{
	struct mk_value key[MK_COLUMNS_MAX] = { mk_text(domain_of(order)) };
	uint32_t whole;

	if (p->arena != NULL)
		mk_arena_free(&p->arena);
	p->arena = mk_arena_new();
	p->from = text_before(p->arena, order->name);
	key[1] = mk_text(p->from);
	mk_key_fill(p->info, key, 2);
	if (!scan(st, p, key, p->next_limit, p->arena, &p->rows))
		return false;
	/* The last owner's rows are of no use if there may be more, so pages of long archives stay short. */
	for (whole = p->rows.n; p->rows.more && whole != 0; whole--)
		if (!mk_str_eq(owner_at(p, whole - 1), owner_at(p, p->rows.n - 1)))
			break;
	p->next_limit = rows_that_fit(&p->rows, p->arena, 4 * (uint64_t)whole);
	p->number = ++order->pages_read;
	p->read_at = mk_now_usec();
	return true;
}

static bool has_all_of(const struct page *p, struct mk_str owner)
{
	return p->arena != NULL && compare_text(owner, p->from) > 0 &&
		(!p->rows.more || compare_text(owner, owner_at(p, p->rows.n - 1)) < 0);
}

static uint32_t owner_bit(struct mk_str owner)
{
	return (uint32_t)(mk_hash_str(owner) % OWNER_BITS);
}

static bool read_owners(struct mk_store *st, struct page *p, uint32_t column)
{
	struct mk_arena *last = mk_arena_new();
	struct mk_rows rows = { .more = true };
	uint32_t limit = 8 * ROWS_MIN;

	p->owners = mk_alloc(OWNER_BITS / 8);
	p->owners_number = ++order->pages_read;
	while (rows.more && !p->has_failed) {
		struct mk_arena *a = mk_arena_new();

		if (scan(st, p, rows.n != 0 ? rows.row[rows.n - 1].v : NULL, limit, a, &rows)) {
			for (uint32_t k = 0; k < rows.n; k++) {
				const uint32_t bit = owner_bit(mk_value_str(&rows.row[k].v[column]));

				p->owners[bit / 8] |= (uint8_t)(1U << bit % 8);
			}
			limit = rows_that_fit(&rows, a, ROWS_MAX);
		}
		mk_arena_free(&last);
		last = a;
	}
	mk_arena_free(&last);
	return !p->has_failed;
}

/* ---- answering ----------------------------------------------------------------------------- */

static bool is_selected(const struct mk_table_info *i, const struct mk_read *r, const struct mk_value *v)
{
	const struct mk_range *g = r->range;

	if (r->op == MK_READ_GET)
		return mk_values_equal(v, r->key, i->keys);
	if (!mk_values_equal(v, r->key, i->parts) ||
		(g->after != NULL && compare(v + i->parts, g->after, i->keys - i->parts) <= 0) ||
		(g->before != NULL && compare(v + i->parts, g->before, i->keys - i->parts) >= 0))
		return false;
	for (uint32_t c = 0; g->equals != NULL && c < i->columns; c++)
		if (g->equals[c].type != 0 && !mk_values_equal(&v[c], &g->equals[c], 1))
			return false;
	return true;
}

/* The index of the first row that is not before the owner's, or with is_after the first one behind them. */
static uint32_t bound(const struct page *p, struct mk_str owner, bool is_after)
{
	uint32_t low = 0, high = p->rows.n;

	while (low < high) {
		const uint32_t middle = low + (high - low) / 2;

		if (compare_text(owner_at(p, middle), owner) < (is_after ? 1 : 0))
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

/* The greatest second column that r can find, which for a range may lie just behind the owner. */
static struct mk_str last_owner(const struct mk_table_info *i, const struct mk_read *r)
{
	return mk_value_str(r->op != MK_READ_GET && i->parts == 1 ? r->range->before : &r->key[1]);
}

static void select_rows(struct mk_store *st, const struct page *p, struct mk_str owner, struct mk_read *r)
{
	const uint32_t first = bound(p, owner, false), n = bound(p, last_owner(p->info, r), true) - first;
	const uint32_t limit = r->op == MK_READ_GET ? 1 : r->range->limit != 0 ? r->range->limit : n;
	const bool is_backward = r->op != MK_READ_GET && r->range->backward;
	struct mk_row *out = mk_arena_alloc(st->arena, (n < limit ? n : limit) * sizeof *out + 1);

	r->rows = (struct mk_rows){ .row = out };
	for (uint32_t k = 0; k < n && !r->rows.more; k++) {
		const struct mk_row *row = &p->rows.row[first + (is_backward ? n - 1 - k : k)];

		if (!is_selected(p->info, r, row->v))
			continue;
		r->rows.more = r->rows.n == limit;
		if (!r->rows.more)
			out[r->rows.n++] = (struct mk_row){ mk_values_copy(st->arena, row->v, row->n), row->n,
				row->version };
	}
	r->count = r->rows.n;
	mk_rows_seen(p->info, &r->rows);
}

static bool answer_by_key(struct mk_store *st, struct page *p, struct mk_str owner, struct mk_read *r)
{
	const bool is_of_use = has_all_of(p, order->name) && p->number >= order->seen &&
		mk_now_usec() - p->read_at <= PAGE_USEC;

	/* One visit reads a table once at most, or two tables that it asks in turn would never be kept. */
	if (!is_of_use && p->visit != order->visit && !read_page(st, p))
		return false;
	p->visit = order->visit;
	if (!has_all_of(p, owner) || !has_all_of(p, last_owner(p->info, r)))
		return false;
	select_rows(st, p, owner, r);
	return true;
}

static bool has_no_rows(struct mk_store *st, struct page *p, uint32_t column)
{
	const uint32_t bit = owner_bit(mk_jid_bare(order->address));

	return (p->owners != NULL || read_owners(st, p, column)) && !(p->owners[bit / 8] >> bit % 8 & 1);
}

/* The least second column that r can find, if that names the address. */
static struct mk_str owner_in_key(const struct mk_table_info *i, const struct mk_read *r)
{
	const struct mk_value *v = &r->key[1];

	if (r->op != MK_READ_GET && i->parts == 1) {
		v = r->range->after;
		if (v == NULL || r->range->before == NULL || compare(v, r->range->before, 1) > 0)
			return MK_STR_NONE;
	}
	const struct mk_str owner = mk_value_str(v);
	const bool is_named = mk_str_eq(owner, order->name) || mk_str_eq(owner, mk_jid_bare(order->address));

	return v->type == MK_TEXT && is_named ? owner : MK_STR_NONE;
}

/* The column mk_table.user, if r filters it for the address; otherwise 0. */
static uint32_t owner_in_filter(const struct mk_table_info *i, const struct mk_read *r)
{
	const struct mk_value *equals = r->op != MK_READ_GET ? r->range->equals : NULL;

	for (uint32_t c = 1; equals != NULL && c < i->columns; c++)
		if (mk_streq(i->table->columns[c].name, mk_table_user(i->table)) &&
			mk_str_eq(mk_value_str(&equals[c]), mk_jid_bare(order->address)))
			return c;
	return 0;
}

static struct page *page_of(const struct mk_table_info *i)
{
	for (size_t k = 0; k < order->n; k++)
		if (order->page[k].info == i)
			return &order->page[k];
	MK_PUSH(order->page, order->n) = (struct page){ .info = i, .next_limit = 4 * ROWS_MIN };
	return &order->page[order->n - 1];
}

/* The number of the page that has answered r, or PRESENT. */
static uint64_t answer(struct mk_store *st, const struct mk_table_info *i, struct mk_read *r)
{
	if (i->keys < 2 || !mk_backend_scans_cheaply(i->backend) ||
		!mk_str_eq(mk_value_str(r->key), domain_of(order)) ||
		(r->op != MK_READ_GET && r->range->search != NULL))
		return PRESENT;
	r->rows = (struct mk_rows){ 0 };
	r->count = 0;
	if (mk_jid_local(order->address).n == 0 && order->seen == 0 && mk_domain_is_empty(st, i, r->key))
		return 0;
	const struct mk_str owner = owner_in_key(i, r);
	struct page *p = page_of(i);

	if (p->has_failed)
		return PRESENT;
	if (owner.n != 0)
		return answer_by_key(st, p, owner, r) ? p->number : PRESENT;
	const uint32_t column = owner_in_filter(i, r);

	return column != 0 && has_no_rows(st, p, column) ? p->owners_number : PRESENT;
}

bool mk_in_order_answers(struct mk_store *st, const struct mk_table_info *i, struct mk_read *r)
{
	if (order == NULL || order->seen == PRESENT)
		return false;
	const uint64_t seen = order->seen, number = answer(st, i, r);

	order->seen = number >= seen ? number : PRESENT;
	return order->seen != PRESENT;
}

void mk_in_order_note_call(void)
{
	if (order != NULL)
		order->seen = PRESENT;
}

static void end_order(void)
{
	for (size_t k = 0; k < order->n; k++) {
		if (order->page[k].arena != NULL)
			mk_arena_free(&order->page[k].arena);
		mk_free(order->page[k].owners);
	}
	mk_free(order->page);
	mk_buf_free(&order->domain);
	mk_jid_unref(&order->address);
	mk_free(order);
	order = NULL;
}

void mk_read_in_order(struct mk_store *st, struct mk_str domain, const struct mk_jid *address)
{
	MK_CHECK(st, MK_STORE_MAGIC);
	if (order != NULL && (address == NULL || !mk_str_eq(domain, domain_of(order))))
		end_order();
	if (address == NULL) {
		mk_domain_counts_end();
		domains_begun = 0;
		return;
	}
	if (order == NULL) {
		if (++domains_begun > FEW_DOMAINS)
			mk_domain_counts_begin();
		order = mk_alloc(sizeof *order);
		mk_buf_add(&order->domain, domain.p, domain.n);
	}
	const bool is_account = mk_jid_local(address).n != 0 && mk_str_eq(mk_jid_domain(address), domain);

	mk_jid_unref(&order->address);
	order->address = mk_jid_ref(address);
	order->name = is_account ? mk_jid_local(address) : mk_jid_bare(address);
	order->visit++;
	order->seen = 0;
}
