/*
 * directory/directory.c - see directory.h
 *
 * The table has 4096 parts, chosen by the first bits of the fingerprint. Each part is an ordered hash table
 * with linear probing: an entry sits at its ideal slot or to the right of it, sorted by fingerprint. A lookup
 * therefore ends at the first gap or larger fingerprint, and a full part grows on its own, within
 * microseconds.
 *
 * Parts of one size lie side by side in a slab, which is one mapping. So a large table can use huge pages,
 * and a lookup has one cache miss: an 8-byte locator finds the part, and the cells that it may need are
 * prefetched together. When a part leaves a slab, the slab's last part fills the hole.
 *
 * The locator is also a sequence lock. A reader loads it before and after a lookup, and retries if it is odd
 * or has changed. A slab is unmapped once no reader can be in it (mk_quiesce).
 */
#include <stdatomic.h>
#include <string.h>
#include <sys/mman.h>
#include "base/assert.h"
#include "cluster/directory/directory.h"
#include "loop/worker.h"
#include "base/ban.h"

#define PARTS     MK_DIRECTORY_PARTS
#define CAP_MIN   4u
#define FULL      88u                  /* percent: then a part grows by an eighth */
#define EMPTY     30u                  /* percent: then it shrinks          */
#define SLABS     140                  /* each for parts an eighth larger than the previous one */
#define HALF      6                    /* this many slabs down, parts have half the size */
#define HUGE_PAGE (2u << 20)
#define HUGE_MIN  (64u << 20)          /* a smaller slab would waste too much of its last huge page */
#define PAGE      (64u << 10)          /* the largest ordinary page size of any machine */

/* account << 8 | priority + 128; resource | owner << 32 | flags << 44 | 1 << 63. All zero: a gap. */
struct cell { _Atomic uint64_t a, b; };

struct mapping { char *p; size_t bytes; };

struct slab {
	struct cell *_Atomic cells;    /* has room for all parts; NULL if the slab is empty */
	uint32_t cap;                  /* ideal slots of a part; overflow cells follow */
	uint32_t n;                    /* parts                                 */
	uint16_t *part;                /* the part at each index */
	struct mapping *mapping;
};

struct mk_directory {
	/*
	 * For each part: slab << 56 | index in the slab << 40 | version. Slab 0 means no cells. The version
	 * is odd while the part is being changed.
	 */
	_Atomic uint64_t locator[PARTS];
	struct slab slab[SLABS];
	_Atomic bool is_visible[MK_OWNERS];
	uint32_t entries[PARTS];
	size_t count;
};
#define VERSION_MASK ((UINT64_C(1) << 40) - 1)

/* The writer's view of a part, valid until the next resize. */
struct part { uint32_t number, slab, cap; struct cell *cells; };

#define GET(x)    atomic_load_explicit(&(x), memory_order_acquire)
#define SET(x, v) atomic_store_explicit(&(x), (v), memory_order_release)

/* Entries that were pushed to the right need room after the last ideal slot. Up to some thousands of
 * accounts, most parts have a single entry, so the smallest part has no such room and grows instead. */
static uint32_t cells_of(uint32_t cap) { return cap == CAP_MIN ? cap : cap + cap / 64 + 12; }

static uint32_t ideal_slot(uint64_t a, uint32_t cap)
{
	return (uint32_t)(((a >> 20 & UINT32_MAX) * cap) >> 32);
}

static uint32_t slab_at(uint64_t locator) { return (uint32_t)(locator >> 56); }
static uint32_t index_at(uint64_t locator) { return locator >> 40 & UINT16_MAX; }
static size_t bytes_of(const struct slab *r) { return cells_of(r->cap) * sizeof(struct cell); }

static struct cell *cells_at(const struct slab *r, uint32_t index)
{
	struct cell *all = GET(r->cells);

	return all != NULL ? all + (size_t)index * cells_of(r->cap) : NULL;
}

static struct part part_at(const struct mk_directory *d, uint64_t number)
{
	uint64_t locator = GET(d->locator[number]);
	const struct slab *r = &d->slab[slab_at(locator)];

	return (struct part){ (uint32_t)number, slab_at(locator), r->cap, cells_at(r, index_at(locator)) };
}

static uint64_t a_of(const struct mk_place *p)
{
	mk_assert(p->account >> 56 == 0 && p->owner < MK_OWNERS && p->flags >> 19 == 0);
	return p->account << 8 | (uint8_t)(p->priority + 128);
}

static uint64_t b_of(const struct mk_place *p)
{
	return p->resource | (uint64_t)p->owner << 32 | (uint64_t)p->flags << 44 | UINT64_C(1) << 63;
}

static struct mk_place place_of(uint64_t a, uint64_t b)
{
	return (struct mk_place){ .account = a >> 8, .priority = (int8_t)((int)(a & 255) - 128),
		.resource = (uint32_t)b, .owner = b >> 32 & (MK_OWNERS - 1),
		.flags = b >> 44 & ((1u << 19) - 1) };
}

struct mk_cell mk_place_pack(const struct mk_place *p)
{
	return (struct mk_cell){ a_of(p), b_of(p) & ~((uint64_t)(MK_OWNERS - 1) << 32) };
}

struct mk_place mk_place_unpack(struct mk_cell c, uint16_t owner)
{
	struct mk_place p = place_of(c.a, c.b);

	p.owner = owner;
	return p;
}

/* ---- slabs ---------------------------------------------------------------------- */

static size_t page_of(const struct slab *r) { return bytes_of(r) >= HUGE_MIN / PARTS ? HUGE_PAGE : PAGE; }
static size_t rounded(size_t n, size_t page) { return (n + page - 1) / page * page; }

/* Reserves address space only; pages take memory when they are used. */
static void slab_open(struct slab *r)
{
	size_t page = page_of(r), bytes = rounded(PARTS * bytes_of(r), page);
	char *p = mmap(NULL, bytes + page, PROT_READ | PROT_WRITE,
		MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE,
		-1, 0);

	mk_assert(p != MAP_FAILED);    /* out of memory                         */
	r->mapping = mk_alloc(sizeof(*r->mapping));
	*r->mapping = (struct mapping){ p, bytes + page };
	r->part = mk_alloc(PARTS * sizeof(*r->part));
	p += rounded((uintptr_t)p, page) - (uintptr_t)p;
	madvise(p, bytes, page == HUGE_PAGE ? MADV_HUGEPAGE : MADV_NOHUGEPAGE);
	SET(r->cells, (struct cell *)(void *)p);
}

static void unmap(void *mapping)
{
	struct mapping *m = mapping;

	munmap(m->p, m->bytes);
	mk_free(m);
}

/* Returns the memory after the slab's last part to the system. */
static void slab_trim(struct slab *r)
{
	char *all = (char *)GET(r->cells);
	size_t from = rounded(r->n * bytes_of(r), page_of(r));
	size_t to = rounded((r->n + 1) * bytes_of(r), page_of(r));

	if (r->n == 0) {
		SET(r->cells, NULL);
		mk_free(r->part);
		mk_quiesce(unmap, r->mapping);
	} else if (from < to) {
		madvise(all + from, to - from, MADV_DONTNEED);
	}
}

/* ---- life cycle ----------------------------------------------------------------- */

struct mk_directory *mk_directory_new(void)
{
	struct mk_directory *d = mk_alloc(sizeof(*d));

	for (uint32_t k = 1, cap = CAP_MIN; k < SLABS; k++, cap += cap / 8 + 1)
		d->slab[k].cap = cap;
	return d;
}

void mk_directory_free(struct mk_directory **d)
{
	if (*d == NULL)
		return;
	for (struct slab *r = (*d)->slab; r < (*d)->slab + SLABS; r++) {
		if (GET(r->cells) == NULL)
			continue;
		mk_free(r->part);
		unmap(r->mapping);
	}
	mk_free(*d);
	*d = NULL;
}

size_t mk_directory_count(const struct mk_directory *d) { return d->count; }

void mk_directory_show(struct mk_directory *d, uint16_t owner, bool is_visible)
{
	mk_assert(owner < MK_OWNERS);
	SET(d->is_visible[owner], is_visible);
}

/* ---- changing a part ----------------------------------------------------------- */

/* Call before and after each change. */
static void bump_version(struct mk_directory *d, uint32_t number)
{
	uint64_t locator = GET(d->locator[number]);

	SET(d->locator[number], (locator & ~VERSION_MASK) | ((locator + 1) & VERSION_MASK));
}

static void copy(struct cell *to, struct cell *from)
{
	SET(to->a, GET(from->a));
	SET(to->b, GET(from->b));
}

static void clear(struct cell *c)
{
	SET(c->b, 0);
	SET(c->a, 0);
}

/* Publishes the new position of a part's cells. */
static void set_locator(struct mk_directory *d, uint32_t number, uint32_t slab, uint32_t index)
{
	d->slab[slab].part[index] = (uint16_t)number;
	SET(d->locator[number], (uint64_t)slab << 56 | (uint64_t)index << 40 |
		((GET(d->locator[number]) + 2) & VERSION_MASK));
}

/* A part has left this position. A reader that is still there retries, as the locator has changed. */
static void fill_hole(struct mk_directory *d, uint64_t locator)
{
	struct slab *r = &d->slab[slab_at(locator)];
	struct cell *hole = cells_at(r, index_at(locator)), *last = cells_at(r, --r->n);

	if (hole != last) {
		for (uint32_t k = 0, n = cells_of(r->cap); k < n; k++)
			copy(&hole[k], &last[k]);
		set_locator(d, r->part[r->n], slab_at(locator), index_at(locator));
	}
	slab_trim(r);
}

/* Copies the part into cells, which have cap ideal slots. Returns false if the entries overflow. */
static bool rehash(const struct part *p, struct cell *cells, uint32_t cap)
{
	uint32_t next = 0, n = cells_of(cap), old_n = p->cells != NULL ? cells_of(p->cap) : 0;

	for (uint32_t k = 0; k < n; k++)
		clear(&cells[k]);
	for (uint32_t k = 0; k < old_n; k++) {
		uint32_t ideal = ideal_slot(GET(p->cells[k].a), cap);

		if (GET(p->cells[k].b) == 0)
			continue;
		next = next > ideal ? next : ideal;
		if (next == n)
			return false;
		copy(&cells[next++], &p->cells[k]);
	}
	return true;
}

/* Moves the part to another slab. Returns false if it does not fit there. */
static bool resize(struct mk_directory *d, struct part *p, uint32_t slab)
{
	uint64_t locator = GET(d->locator[p->number]);
	struct slab *r = &d->slab[slab];

	mk_assert(slab < SLABS);
	if (r->n == 0)
		slab_open(r);
	if (!rehash(p, cells_at(r, r->n), r->cap)) {
		slab_trim(r);
		return false;
	}
	set_locator(d, p->number, slab, r->n++);
	if (p->cells != NULL)
		fill_hole(d, locator);
	*p = part_at(d, p->number);
	return true;
}

static void grow(struct mk_directory *d, struct part *p)
{
	for (uint32_t slab = p->slab + 1; !resize(d, p, slab);)
		slab++;
}

/* Returns the first cell that is a gap, or has the same or a larger fingerprint. */
static uint32_t seek(struct part *p, uint64_t a)
{
	struct cell *cells = p->cells;
	uint32_t k, n = cells_of(p->cap);

	for (k = ideal_slot(a, p->cap); k < n && GET(cells[k].b) != 0 && GET(cells[k].a) >> 8 < a >> 8;)
		k++;
	return k;
}

/* Returns the cell with the same account, resource and owner, or NULL. */
static struct cell *cell_of(struct part *p, uint64_t a, uint64_t b)
{
	const uint64_t same = (UINT64_C(1) << 44) - 1;         /* resource and owner */
	struct cell *cells = p->cells;

	if (cells == NULL)
		return NULL;
	for (uint32_t k = seek(p, a), n = cells_of(p->cap); k < n; k++) {
		if (GET(cells[k].b) == 0 || GET(cells[k].a) >> 8 != a >> 8)
			return NULL;
		if ((GET(cells[k].b) & same) == (b & same))
			return &cells[k];
	}
	return NULL;
}

bool mk_directory_put(struct mk_directory *d, const struct mk_place *place, struct mk_place *was)
{
	uint64_t a = a_of(place), b = b_of(place);
	struct part part = part_at(d, a >> 52), *p = &part;
	struct cell *c = cell_of(p, a, b);
	uint32_t k, gap;

	if (c != NULL) {
		*was = place_of(GET(c->a), GET(c->b));
		bump_version(d, p->number);
		SET(c->a, a);
		SET(c->b, b);
		bump_version(d, p->number);
		return true;
	}
	if (d->entries[p->number] >= (uint64_t)p->cap * FULL / 100)
		grow(d, p);
	for (;;) {
		c = p->cells;
		k = gap = seek(p, a);
		while (gap < cells_of(p->cap) && GET(c[gap].b) != 0)
			gap++;
		if (gap < cells_of(p->cap))
			break;
		grow(d, p);
	}
	bump_version(d, p->number);
	for (; gap > k; gap--)
		copy(&c[gap], &c[gap - 1]);
	SET(c[k].a, a);
	SET(c[k].b, b);
	bump_version(d, p->number);
	d->entries[p->number]++;
	d->count++;
	return false;
}

/* Following entries that are to the right of their ideal slots move left. */
static void remove_cell(struct mk_directory *d, struct part *p, struct cell *c)
{
	struct cell *cells = p->cells;
	uint32_t k = (uint32_t)(c - cells) + 1, cap = p->cap;

	bump_version(d, p->number);
	for (; k < cells_of(cap) && GET(cells[k].b) != 0 && ideal_slot(GET(cells[k].a), cap) < k; k++)
		copy(&cells[k - 1], &cells[k]);
	clear(&cells[k - 1]);
	bump_version(d, p->number);
	d->entries[p->number]--;
	d->count--;
}

static void shrink(struct mk_directory *d, struct part *p)
{
	if (p->slab > 1 && d->entries[p->number] < (uint64_t)p->cap * EMPTY / 100)
		resize(d, p, p->slab > HALF ? p->slab - HALF : 1);
}

bool mk_directory_remove(struct mk_directory *d, const struct mk_place *place, struct mk_place *was)
{
	struct part part = part_at(d, a_of(place) >> 52), *p = &part;
	struct cell *c = cell_of(p, a_of(place), b_of(place));

	if (c == NULL)
		return false;
	*was = place_of(GET(c->a), GET(c->b));
	remove_cell(d, p, c);
	shrink(d, p);
	return true;
}

bool mk_directory_part(struct mk_directory *d, uint32_t *part,
                       bool (*fn)(const struct mk_place *p, void *arg), void *arg)
{
	struct part it = part_at(d, *part), *p = &it;
	struct cell *cells = p->cells;

	for (uint32_t k = 0; cells != NULL && k < cells_of(p->cap);) {
		struct mk_place place = place_of(GET(cells[k].a), GET(cells[k].b));

		/* After a removal, the next entry has moved into this cell. */
		if (GET(cells[k].b) == 0 || fn(&place, arg))
			k++;
		else
			remove_cell(d, p, &cells[k]);
	}
	if (cells != NULL)
		shrink(d, p);
	return ++*part < PARTS;
}

/* ---- lookups -------------------------------------------------------------------- */

static inline int find(const struct mk_directory *d, uint64_t account, bool is_visible,
	struct mk_place *out, int max)
{
	uint64_t a = account << 8, locator, cell_a, cell_b;
	int n;

	do {
		const struct slab *r;
		const struct cell *c, *end;

		n = 0;
		locator = GET(d->locator[a >> 52]);
		r = &d->slab[slab_at(locator)];
		c = cells_at(r, index_at(locator));
		if (c == NULL)
			continue;
		end = c + cells_of(r->cap);
		c += ideal_slot(a, r->cap);
		/* Most lookups end within three cache lines. The slab's mapping extends that far. */
		__builtin_prefetch(c + 4);
		__builtin_prefetch(c + 8);
		__builtin_prefetch(c + 12);
		for (; c < end && n < max; c++) {
			cell_a = GET(c->a);
			cell_b = GET(c->b);
			if (cell_b == 0 || cell_a >> 8 > account)
				break;
			if (cell_a >> 8 == account &&
			    GET(d->is_visible[cell_b >> 32 & (MK_OWNERS - 1)]) == is_visible)
				out[n++] = place_of(cell_a, cell_b);
		}
	} while (locator % 2 != 0 || GET(d->locator[a >> 52]) != locator);
	return n;
}

int mk_directory_find(const struct mk_directory *d, uint64_t account, struct mk_place *out, int max)
{
	return find(d, account, true, out, max);
}

int mk_directory_find_hidden(const struct mk_directory *d, uint64_t account, struct mk_place *out,
	int max)
{
	return find(d, account, false, out, max);
}
