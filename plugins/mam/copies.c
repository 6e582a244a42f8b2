/*
 * mam/copies.c - the archive's part of mk_copies_delete. In jobs.
 *
 * Retention is the exception: keep.c applies it in steps, and then calls the other holders.
 */
#include "moved.h"

#include <meerkat/cache.h>

#define GATHERED_MAX 1000
#define GATHERED_BYTES (512 << 10)

/* Those of a page that say something yet: moved to its front; how many. */
static uint32_t unsaid(struct box_page *page, bool spares_own)
{
	uint32_t n = 0;

	for (uint32_t k = 0; k < page->n; k++)
		if ((page->e[k].is_shared || page->e[k].xml.n != 0) &&
		    !(spares_own && (page->e[k].flags & BOX_OUT)))
			page->e[n++] = page->e[k];
	return n;
}

/* Their words go, and with them what there was to deliver. */
static enum mk_store_status blank(struct mk_store *st, struct owner o, const struct entry *e,
	uint32_t n)
{
	struct mk_arena *a = mk_store_arena(st);
	struct mk_value (*key)[3] = mk_arena_alloc(a, n * sizeof *key);
	struct mk_write *w = mk_arena_alloc(a, n * sizeof *w);
	const struct mk_value **keys = mk_arena_alloc(a, n * sizeof *keys);
	struct mk_row *found = mk_arena_alloc(a, n * sizeof *found);
	uint32_t waiting = 0;

	for (uint32_t k = 0; k < n; k++) {
		key[k][0] = mk_text(o.domain);
		key[k][1] = mk_text(o.user);
		key[k][2] = mk_int(e[k].id);
		keys[k] = key[k];
	}
	/* Cassandra would keep a mark for each missing row, in a partition that every login reads. */
	enum mk_store_status s = see_appended_to(st, o, &archive_waiting);
	if (s == MK_STORE_OK)
		s = mk_get_many(st, &archive_waiting, keys, n, found);
	for (uint32_t k = 0; s == MK_STORE_OK && k < n; k++)
		if (found[k].v != NULL)
			w[waiting++] = (struct mk_write){ MK_WRITE_DELETE, &archive_waiting, key[k], MK_ANY };
	if (waiting != 0)
		s = mk_batch(st, w, waiting, NULL);
	return s == MK_STORE_OK ? box_blank(st, o, e, n) : s;
}

struct purging {
	struct mk_store *st;
	const struct mk_deletion *d;
	struct owner owner;
	bool is_noted;
	uint64_t *removed;
	int64_t last;
	enum mk_store_status status;
	/* A conversation is read day by day, so its entries are gathered, and then emptied together. */
	struct mk_arena *arena;
	struct entry *gathered;
	uint32_t n;
};

static bool remove_entries(struct purging *p, const struct entry *e, uint32_t n)
{
	const bool has_peer = p->d->peer.n != 0;

	/* A full backend takes no note, but must still delete. */
	p->is_noted = has_peer || purged_note(p->st, p->owner, p->last) == MK_STORE_OK;
	p->status = (has_peer ? blank : box_delete)(p->st, p->owner, e, n);
	if (p->status != MK_STORE_OK)
		return false;
	report_removed(p->st, p->owner, e, n);
	*p->removed += n;
	return true;
}

static bool remove_gathered(struct purging *p)
{
	MK_SCRATCH(p->st);
	const bool is_done = p->n == 0 || remove_entries(p, p->gathered, p->n);

	p->n = 0;
	mk_arena_free(&p->arena);
	return is_done;
}

static bool gather(struct purging *p, const struct entry *e, uint32_t n)
{
	if (p->n + n > GATHERED_MAX)
		return remove_gathered(p) && remove_entries(p, e, n);
	if (p->arena == NULL) {
		p->arena = mk_arena_new();
		p->gathered = mk_arena_alloc(p->arena, GATHERED_MAX * sizeof *p->gathered);
	}
	for (uint32_t k = 0; k < n; k++)
		p->gathered[p->n++] = entry_copy(p->arena, &e[k]);
	return mk_arena_bytes(p->arena) < GATHERED_BYTES || remove_gathered(p);
}

static bool purge_part(void *arg, struct box_page *part)
{
	struct purging *p = arg;
	const bool has_peer = p->d->peer.n != 0;

	p->last = part->e[part->n - 1].id;
	/* An archive has no holes (XEP-0313 3.2), so messages in its middle lose only their content. */
	uint32_t n = has_peer ? unsaid(part, p->d->reason == MK_DELETE_SENT) : part->n;
	if (n != 0 && !p->d->is_dry_run)
		return (has_peer ? gather : remove_entries)(p, part->e, n);
	*p->removed += n;
	return true;
}

enum mk_store_status purge_box(struct mk_store *st, struct owner o, const struct mk_deletion *d, uint64_t *n)
{
	const struct box_range r = { .after = INT64_MIN, .before = d->until + (d->until != INT64_MAX),
		.with = d->peer };
	struct purging p = { .st = st, .d = d, .owner = o, .is_noted = true, .removed = n };
	enum mk_store_status s = box_each_part(st, o, &r, purge_part, &p);

	remove_gathered(&p);
	if (s == MK_STORE_OK)
		s = p.status;
	if (s != MK_STORE_OK || d->is_dry_run || d->peer.n != 0)
		return s;
	if (!p.is_noted && purged_note(st, o, p.last) != MK_STORE_OK)
		mk_log(NULL, MK_WARN, "a purge could not be noted, so an import may bring its messages back",
			"owner=%s", mk_jid_full(d->owner));
	s = days_delete_of(st, o, r.before != INT64_MAX ? r.before : mk_uid());
	if (s == MK_STORE_OK)
		s = runs_delete(st, o, r.before);
	return s == MK_STORE_OK ? moved_delete(st, o, r.before) : s;
}

static int remove_copies(struct mk_inst *, struct mk_store *st, const struct mk_deletion *d, uint64_t *n)
{
	return mk_store_failure(d->retraction != NULL ? retract_missed(st, d->retraction)
		: purge_box(st, owner_of(d->owner), d, n));
}

const struct mk_copy_holder archive_holder = { sizeof archive_holder,
	MK_DELETE_PURGED | MK_DELETE_RETRACTED_ABSENT, remove_copies, "archive" };
