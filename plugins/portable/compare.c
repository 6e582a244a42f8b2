/*
 * portable/compare.c - an account at the source, at the last import, and here
 *
 * Every import notes the items of the source for the baseline. `import verify` names those that differ from
 * what the plugins write. --sync leaves in the document only what has changed at the source and not here, and
 * removes what is gone there. On the thread that has a piece of the account.
 */
#include "import.h"

#include <meerkat/map.h>
#include <meerkat/svc/groups.h>

#include "items.h"

#define OF_UNKNOWN "left as they are: the source lacks them, but it is not known which one has brought them"
#define OF_OTHER   "a database of another name has brought them; if it is this one, see --source"

/* An item on all sides. A digest of 0: that side does not have it. */
struct record {
	struct mk_map_node node;       /* its hash is the key                   */
	struct record *next, *next_gone;
	uint64_t digest[SIDES];
	const struct record *named;    /* what it refers to here, or NULL       */
	uint32_t count[SIDES];         /* of the items with this key            */
	bool is_known_here;            /* also an option without a value, and what contains items */
	bool is_of_same_kind;          /* the OTHER source                      */
	bool is_conflict;              /* --sync has not settled it             */
};

/* What a plugin has written. */
struct written { struct written *next; const struct mk_portable_svc *part; struct mk_elem *all; };

/* An item that a new one has displaced. what and result are for the report. */
struct displaced { struct displaced *next; const struct record *record; const char *what, *result; };

struct comparison {
	struct mk_arena *arena;
	struct mk_map records;
	struct record *first, **end;
	struct written *written;
	struct displaced *displaced;
	struct baseline base;
	size_t section;                /* of this source in base; SIZE_MAX: none */
	bool has_base, has_members, has_imported_member;
	bool takes_over;               /* --update, of a room that no import has made */
};

/* A walk over the items of one part. */
struct pass {
	struct storing *t;
	const struct mk_portable_svc *part;
	struct mk_elem *e;
	struct record *gone;           /* those that are to be removed from e   */
	bool is_compared, is_left, has_gone_member;
	uint32_t compared, not_compared, unknown;
};

static bool is_any(const struct mk_map_node *, const void *, size_t)
{
	return true;
}

static struct record *record_get(struct comparison *c, uint64_t key)
{
	struct mk_map_node *n = mk_map_find(&c->records, key, NULL, 0);
	struct record *r = n != NULL ? MK_CONTAINER(n, struct record, node)
		: mk_arena_alloc(c->arena, sizeof *r);

	if (n == NULL) {
		mk_map_insert(&c->records, &r->node, key);
		*c->end = r;
		c->end = &r->next;
	}
	return r;
}

/* Items with one key, such as equal messages, are told apart by their sequence. */
static struct record *record_of(struct comparison *c, const struct item *item, enum side side)
{
	struct record *r = record_get(c, item->key);
	uint32_t before = r->count[side]++;

	if (before != 0)
		r = record_get(c, mk_fnv64_step(item->key, 256 + before));
	r->digest[side] = item->digest;
	return r;
}

uint64_t *compare_digests(const struct account *a, uint64_t key)
{
	return record_get(a->comparison, key)->digest;
}

/* What a change is measured against. Only BASE allows a removal. */
static uint64_t imported(const struct record *r)
{
	return r->digest[r->digest[BASE] != 0 ? BASE : r->digest[UNKNOWN] != 0 ? UNKNOWN : OTHER];
}

/* A default list that has been edited here must stay in force. */
static bool is_changed_here(const struct record *r)
{
	const struct record *list = r->named;

	return r->digest[HERE] != imported(r) ||
		(list != NULL && list->digest[HERE] != imported(list) &&
			list->digest[HERE] != list->digest[SOURCE]);
}

static struct baseline_key baseline_key(const struct account *a)
{
	return (struct baseline_key){ a->domain, a->user, import_is_addition(a) };
}

void compare_report(struct importing *x, const struct mk_jid *user, const char *what, const char *item,
	const char *result)
{
	pthread_mutex_lock(&x->lock);
	x->c->differs(x->c->arg, user, what, item, result);
	pthread_mutex_unlock(&x->lock);
}

static void report(const struct pass *p, const struct item *item, const char *result)
{
	compare_report(p->t->x, p->t->a->user, p->part->what, item_name(mk_store_arena(p->t->st), item),
		result);
}

/* ---- what is here --------------------------------------------------------------------------- */

typedef int write_fn(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	struct mk_portable *p);

static write_fn *writer_of(const struct account *a, const struct mk_portable_svc *s)
{
	if (s->compare != NULL)
		return NULL;
	return !a->is_claimed ? s->write : s->write_room;
}

static uint32_t cut_of(const struct mk_portable_svc *s, const struct mk_elem *e)
{
	uint32_t cut = 0;

	import_takes(s, e, &cut);
	return cut;
}

static bool note_here(const struct item *item, void *arg)
{
	struct comparison *c = arg;
	struct record *r = record_of(c, item, HERE);

	r->is_known_here = record_get(c, item->parent)->is_known_here = true;
	if (item->refers_to != 0)
		r->named = record_get(c, item->refers_to);
	if (item->flags & ITEM_MEMBER) {
		c->has_members = true;
		c->has_imported_member |= imported(r) != 0;
	}
	return true;
}

static bool read_here(struct mk_inst *i, const struct mk_portable_svc *s, void *arg)
{
	struct storing *t = arg;
	struct comparison *c = t->a->comparison;
	write_fn *fn = import_owns(t->a, i, s) ? writer_of(t->a, s) : NULL;
	struct written *w;

	if (fn == NULL)
		return true;
	w = mk_arena_alloc(c->arena, sizeof *w);
	t->result = -MK_EAGAIN;
	for (int k = 0; import_retries(t->result, k); k++) {
		struct mk_portable p = HANDLE(.arena = c->arena, .is_sync = t->x->c->sync,
			.into = mk_elem_new(c->arena, "user", NS_PIE));
		*w = (struct written){ c->written, s, p.into };
		do {
			t->result = fn(i, t->st, t->a->user, &p);
			mk_store_job_end(t->st);
		} while (t->result > 0);
	}
	if (t->result < 0)
		return false;
	c->written = w;
	for (struct mk_elem *e = mk_elem_first(w->all); e != NULL; e = mk_elem_next(e))
		items_filter(e, cut_of(s, e), t->a->user, note_here, c);
	return true;
}

static const struct written *written_by(const struct comparison *c, const struct mk_portable_svc *s)
{
	const struct written *w = c->written;

	while (w != NULL && w->part != s)
		w = w->next;
	return w;
}

static int load_baseline(struct storing *t, struct baseline_key key, struct baseline *out)
{
	int r = -MK_EAGAIN;

	for (int k = 0; import_retries(r, k); k++) {
		r = baseline_read(t->st, key, out);
		mk_store_job_end(t->st);
	}
	return r;
}

static void note_section(struct storing *t, const struct baseline *b, size_t section, enum side side)
{
	uint64_t key, digest;
	struct source from = { 0 };
	size_t k = 0, end = 0;

	baseline_section(b, section, &from, &k, &end);
	for (; k < end && baseline_item(b, k, &key, &digest); k++) {
		struct record *r = record_get(t->a->comparison, key);

		r->digest[side] = digest;
		r->is_of_same_kind |= side == OTHER && from.kind == t->x->source.kind;
	}
}

static int read_base(struct storing *t)
{
	struct comparison *c = t->a->comparison;
	const int r = load_baseline(t, baseline_key(t->a), &c->base);
	struct source from;
	size_t first, end;

	c->has_base = r > 0;
	c->section = source_find_section(t->x, t->a, &c->base);
	for (size_t k = 0; baseline_section(&c->base, k, &from, &first, &end); k++)
		note_section(t, &c->base, k, k == c->section ? BASE : from.id == 0 ? UNKNOWN : OTHER);
	return r < 0 ? r : 0;
}

/* One source may have an account, and another one additions to it. */
static int read_other_base(struct storing *t)
{
	struct baseline_key key = baseline_key(t->a);
	struct baseline b = { 0 };
	struct source from;
	size_t first, end;

	key.is_addition = !key.is_addition;
	const int r = t->a->is_service ? 0 : load_baseline(t, key, &b);

	for (size_t k = 0; baseline_section(&b, k, &from, &first, &end); k++)
		if (from.id != t->x->source.id && (from.id != 0 || !key.is_addition))
			note_section(t, &b, k, OTHER);
	baseline_fini(&b);
	return r < 0 ? r : 0;
}

/* A room's baseline outlasts the room, so another one may have taken its name. */
static bool was_imported(const struct comparison *c)
{
	return c->has_base && (!c->has_members || c->has_imported_member);
}

int compare_has_baseline(struct storing *t)
{
	struct baseline base = { 0 };
	const int r = load_baseline(t, baseline_key(t->a), &base);

	baseline_fini(&base);
	return r;
}

int compare_pass_over(struct storing *t)
{
	const int r = compare_has_baseline(t);

	if (r < 0)
		return r;
	tally_add(&t->x->tally, import_kind(t->a), r > 0 ? "left out: they are here already" : NOT_IMPORTED,
		1, t->a->user);
	return 0;
}

int compare_begin(struct storing *t)
{
	const struct portable_conf *conf = t->x->c;
	struct account *a = t->a;
	struct comparison *c = a->comparison = mk_alloc(sizeof *c);

	c->arena = mk_arena_new();
	c->end = &c->first;
	c->section = SIZE_MAX;
	mk_map_init(&c->records, is_any);
	if (a->state != IS_HERE)
		return 0;
	t->result = read_base(t);
	/* Without a comparison, only what an import brings for the first time is known to be here. */
	a->may_differ = !conf->sync && (conf->update || c->section != SIZE_MAX);
	if (t->result == 0 && import_compares(t->x, a))
		t->result = read_other_base(t);
	bool may_sync = conf->sync && (c->has_base || import_is_addition(a));
	bool updates_room = conf->update && a->is_claimed && !import_is_addition(a);
	if (t->result == 0 && (conf->differs != NULL || may_sync || updates_room))
		parts_each(a->domain, read_here, t);
	c->takes_over = updates_room && !was_imported(c);
	if (t->result == 0 && conf->sync && !import_is_addition(a) && !was_imported(c)) {
		a->state = IS_REFUSED;
		tally_add(&t->x->tally, import_kind(a), NOT_IMPORTED, 1, a->user);
	}
	return t->result;
}

void compare_free(struct comparison **cp)
{
	struct comparison *c = *cp;

	if (c == NULL)
		return;
	mk_map_fini(&c->records);
	baseline_fini(&c->base);
	mk_arena_free(&c->arena);
	mk_free(c);
	*cp = NULL;
}

/* ---- what the source has -------------------------------------------------------------------- */

static bool note_item(const struct item *item, void *arg)
{
	if (item->digest != 0)
		record_of(((struct pass *)arg)->t->a->comparison, item, SOURCE);
	return true;
}

static bool is_unknown_option(struct comparison *c, const struct item *item, const struct record *r)
{
	return (item->flags & ITEM_OPTION) && !r->is_known_here && item->e != item->top &&
		record_get(c, item->parent)->is_known_here;
}

static bool verify_item(const struct item *item, void *arg)
{
	struct pass *p = arg;
	struct comparison *c = p->t->a->comparison;
	const struct record *r = item->digest != 0 ? record_of(c, item, SOURCE) : NULL;

	if (r == NULL)
		return true;
	if (!p->is_compared) {
		p->not_compared++;
	} else if (is_unknown_option(c, item, r)) {
		p->unknown++;
	} else {
		p->compared++;
		if (r->digest[HERE] != item->digest)
			report(p, item, r->is_known_here ? "different" : "missing");
	}
	return true;
}

static bool sync_item(const struct item *item, void *arg)
{
	struct pass *p = arg;
	struct account *a = p->t->a;
	struct record *r = item->digest != 0 ? record_of(a->comparison, item, SOURCE) : NULL;

	if (r == NULL || r->digest[HERE] == item->digest)
		return false;
	if (imported(r) == item->digest) {
		a->may_differ |= p->is_compared && !is_unknown_option(a->comparison, item, r);
		return false;
	}
	bool is_default = (item->flags & ITEM_OPTION) && (imported(r) == 0 || !r->is_known_here);
	r->is_conflict = p->is_compared && is_changed_here(r) && !is_default;
	if (r->is_conflict)
		tally_add(&p->t->x->tally, p->part->what, IMPORT_CONFLICT, 1, a->user);
	a->has_changes |= !r->is_conflict;
	return !r->is_conflict;
}

/* A call of mk_portable_svc.compare. */
struct comparing { struct mk_portable p; const struct pass *pass; };

static void part_differs(struct mk_portable *p, const char *item, bool is_missing)
{
	const struct pass *pass = MK_CONTAINER(p, struct comparing, p)->pass;

	compare_report(pass->t->x, p->user, pass->part->what, item, is_missing ? "missing" : "different");
}

static void verify_by_plugin(struct mk_inst *i, struct pass *p)
{
	struct storing *t = p->t;
	const struct last_uid last = t->a->last;

	t->result = -MK_EAGAIN;
	for (int k = 0; import_retries(t->result, k); k++) {
		struct comparing c = { HANDLE(.user = t->a->user, .is_trial = true, .last = &t->a->last,
			.differs = part_differs), p };
		t->a->last = last;
		t->result = p->part->compare(i, t->st, t->a->user, p->e, &c.p);
		if (t->result == 0)
			parts_count_as(&c.p, p->part->what, "compared", &t->x->tally);
		mk_store_job_end(t->st);
	}
}

static bool pass_part(struct mk_inst *i, const struct mk_portable_svc *s, void *arg)
{
	struct pass *p = arg;
	const struct account *a = p->t->a;
	const struct portable_conf *conf = p->t->x->c;
	uint32_t cut;

	if (!import_takes(s, p->e, &cut) || !import_owns(a, i, s))
		return true;
	p->part = s;
	p->is_compared = written_by(a->comparison, s) != NULL;
	if (s->compare != NULL && conf->differs != NULL)
		verify_by_plugin(i, p);
	else if (s->compare == NULL && conf->sync && a->state == IS_HERE)
		p->is_left = items_filter(p->e, cut, a->user, sync_item, p);
	else if (s->compare == NULL)
		items_filter(p->e, cut, a->user, conf->differs != NULL ? verify_item : note_item, p);
	return false;
}

static bool is_dropped(const struct mk_elem *e, void *arg)
{
	struct storing *t = arg;
	struct pass p = { .t = t, .e = (struct mk_elem *)(uintptr_t)e, .is_left = true };
	struct tally *tally = &t->x->tally;

	if (t->result == 0)
		parts_each(t->a->domain, pass_part, &p);
	if (p.part == NULL)
		return false;
	tally_add(tally, p.part->what, "compared", p.compared, NULL);
	if (p.not_compared != 0)
		tally_add(tally, p.part->what, mk_arena_printf(mk_store_arena(t->st), "not compared: %s",
			p.part->why_not_compared != NULL ? p.part->why_not_compared
			: "their plugin can't write them"), p.not_compared, t->a->user);
	tally_add(tally, p.part->what, "not compared: this server has no such options", p.unknown,
		t->a->user);
	mk_store_job_end(t->st);
	return t->x->c->differs != NULL || !p.is_left;
}

void compare_elements(struct storing *t, struct mk_elem *all)
{
	mk_elem_remove_if(all, is_dropped, t);
}

void compare_note_time(const struct account *a, int64_t wall_ms)
{
	uint64_t *first = &record_get(a->comparison, FIRST_MESSAGE)->digest[SOURCE];
	uint64_t *last = &record_get(a->comparison, LAST_MESSAGE)->digest[SOURCE];
	const uint64_t time = wall_ms > 0 ? (uint64_t)wall_ms : 1;

	if (*first == 0 || time < *first)
		*first = time;
	if (time > *last)
		*last = time;
}

void compare_keep_times(const struct account *a)
{
	for (uint64_t key = FIRST_MESSAGE; key <= LAST_MESSAGE; key++)
		if (record_get(a->comparison, key)->digest[BASE] != 0)
			compare_note_time(a, (int64_t)record_get(a->comparison, key)->digest[BASE]);
}

bool compare_had_time(const struct account *a, int64_t wall_ms)
{
	const uint64_t time = wall_ms > 0 ? (uint64_t)wall_ms : 1;

	return time >= imported(record_get(a->comparison, FIRST_MESSAGE)) &&
		time <= imported(record_get(a->comparison, LAST_MESSAGE));
}

/* ---- what new items have displaced ---------------------------------------------------------- */

struct displacing { const struct mk_portable *p; const char *why; };

static bool note_displaced(const struct item *item, void *arg)
{
	const struct displacing *x = arg;
	struct comparison *c = x->p->comparison;
	struct displaced *d = mk_arena_alloc(c->arena, sizeof *d);

	*d = (struct displaced){ c->displaced, record_get(c, item->key),
		mk_arena_strdup(c->arena, x->p->part->what),
		mk_arena_printf(c->arena, "left out: %s", x->why) };
	c->displaced = d;
	return true;
}

void compare_displaced(struct mk_portable *p, struct mk_elem *e, const char *why)
{
	items_filter(e, cut_of(p->part, e), p->user, note_displaced, &(struct displacing){ p, why });
}

/* Only after the last piece is it known which of them --sync would have removed anyway. */
static void report_displaced(const struct storing *t)
{
	for (const struct displaced *d = t->a->comparison->displaced; d != NULL; d = d->next) {
		const uint64_t *digest = d->record->digest;

		if (digest[SOURCE] != 0 || digest[BASE] == 0 || digest[BASE] != digest[HERE])
			tally_add(&t->x->tally, d->what, d->result, 1, t->a->user);
	}
}

/* ---- what only this server has -------------------------------------------------------------- */

static bool is_lacking(const struct pass *p, const struct mk_elem *e)
{
	/* A room's own elements come from the table of rooms. */
	return p->part->make == NULL &&
		(source_lacks(p->t->x, mk_elem_name(e)) || source_lacks(p->t->x, mk_elem_xmlns(e)));
}

static void count_kept(const struct pass *p, const char *why)
{
	const struct storing *t = p->t;

	tally_add(&t->x->tally, p->part->what, mk_arena_printf(mk_store_arena(t->st), "%s: %s",
		t->x->c->sync ? "left as they are" : "not compared", why), 1, t->a->user);
}

/* Keeps the items that --sync has to remove. */
static bool is_gone(const struct item *item, void *arg)
{
	struct pass *p = arg;
	struct storing *t = p->t;
	struct record *r = record_of(t->a->comparison, item, HERE_AGAIN);

	if (item->digest == 0 || r->digest[SOURCE] != 0)
		return false;
	if (r->digest[OTHER] != 0) {
		if (r->is_of_same_kind)
			count_kept(p, OF_OTHER);
		return false;
	}
	if (imported(r) != 0 && is_lacking(p, item->top)) {
		r->is_conflict = true;
		if (r->digest[BASE] != 0)
			count_kept(p, "the source lacks their table");
		return false;
	}
	const bool is_difference = imported(r) != 0 || ((item->flags & ITEM_EXACT) && !t->a->must_exist);

	if (t->x->c->differs != NULL) {
		if (is_difference)
			report(p, item, "only here");
		return false;
	}
	if (r->digest[BASE] == 0) {
		t->a->may_differ |= is_difference;
		tally_add(&t->x->tally, p->part->what, OF_UNKNOWN, r->digest[UNKNOWN] != 0, t->a->user);
		return false;
	}
	r->is_conflict = is_changed_here(r) || p->part->remove == NULL;
	if (p->part->why_kept != NULL)
		count_kept(p, p->part->why_kept);
	else if (r->is_conflict)
		tally_add(&t->x->tally, p->part->what, IMPORT_GONE, 1, t->a->user);
	r->next_gone = p->gone;
	p->gone = r;
	p->has_gone_member |= (item->flags & ITEM_MEMBER) != 0;
	return !r->is_conflict;
}

/* Keeps the members and groups that the source's room lacks. They would get its archive. Bans stay. */
static bool is_outsider(const struct item *item, void *arg)
{
	const struct pass *p = arg;

	return record_of(p->t->a->comparison, item, HERE_AGAIN)->digest[SOURCE] == 0 &&
		((item->flags & ITEM_MEMBER) || mk_elem_is(item->top, "groups", MK_NS_PORTABLE_GROUPS)) &&
		!mk_streq(mk_elem_attr(item->e, "affiliation"), "outcast");
}

static bool is_gone_unwritten(const struct item *item, void *arg)
{
	const struct pass *p = arg;
	struct record *r = record_get(p->t->a->comparison, item->key);

	if (imported(r) == 0 || r->digest[SOURCE] != 0 || r->digest[OTHER] != 0)
		return false;
	r->is_conflict = is_lacking(p, item->top);
	return !r->is_conflict;
}

/* For a part that is not written: each element that it takes, empty. */
static struct mk_elem *empty_elements(struct mk_arena *a, const struct mk_portable_svc *s)
{
	struct mk_elem *all = mk_elem_new(a, "user", NS_PIE);

	for (const struct mk_portable_takes *t = s->takes; t != NULL && t->name != NULL; t++)
		mk_elem_add(all, t->name, t->xmlns);
	return all;
}

static void remove_after_make(struct account *a, const struct mk_elem *e)
{
	if (a->outsiders == NULL)
		a->outsiders = mk_elem_new(a->arena, "room", MK_NS_PORTABLE_ROOM);
	mk_elem_add_copy(a->outsiders, e);
}

static bool remove_gone(struct mk_inst *i, const struct mk_portable_svc *s, void *arg)
{
	struct storing *t = arg;
	const struct written *w = written_by(t->a->comparison, s);
	bool is_trial = t->x->c->is_trial, takes_over = t->a->comparison->takes_over;

	if (w == NULL && (takes_over || s->remove == NULL || !import_owns(t->a, i, s)))
		return true;
	struct mk_elem *all = w != NULL ? w->all : empty_elements(t->a->comparison->arena, s);

	for (struct mk_elem *e = mk_elem_first(all); e != NULL && t->result == 0; e = mk_elem_next(e)) {
		struct pass pass = { .t = t, .part = s };

		if (!items_filter(e, cut_of(s, e), t->a->user,
			w == NULL ? is_gone_unwritten : takes_over ? is_outsider : is_gone, &pass) ||
		    s->remove == NULL || t->x->c->differs != NULL)
			continue;
		if (takes_over && s->make != NULL) {
			remove_after_make(t->a, e);
			continue;
		}
		t->result = -MK_EAGAIN;
		for (int k = 0; import_retries(t->result, k); k++) {
			struct mk_portable p = HANDLE(.user = t->a->user, .is_trial = is_trial,
				.is_sync = true);
			t->result = s->remove(i, t->st, t->a->user, e, &p);
			/* A room's last member can go when the new ones have come. */
			if (t->result == 0 && p.lefts != 0 && s->make != NULL && pass.has_gone_member &&
			    mk_elem_first(t->a->room) != NULL) {
				remove_after_make(t->a, e);
				p.lefts = 0;
			}
			if (t->result == 0)
				parts_count_as(&p, s->what, is_trial ? "would be removed" : "removed",
					&t->x->tally);
			t->a->has_changes |= p.took != 0;
			for (struct record *r = pass.gone; p.lefts != 0 && r != NULL; r = r->next_gone)
				r->is_conflict = true;
			mk_store_job_end(t->st);
		}
		if (t->result == -MK_EINVAL) {
			tally_add(&t->x->tally, s->what, IMPORT_GONE, 1, t->a->user);
			t->result = 0;
		}
	}
	mk_store_job_end(t->st);
	return t->result == 0;
}

/* Whether nothing tells that the document has all that its source adds to the account. */
static bool is_partial(const struct storing *t) { return t->a->must_exist && !t->x->has_named_source; }

void compare_remove_gone(struct storing *t)
{
	if (t->a->room != NULL)
		compare_elements(t, t->a->room);
	if (t->result == 0 && (import_compares(t->x, t->a) || t->a->comparison->takes_over) &&
	    !is_partial(t) && !t->a->is_damaged)
		parts_each(t->a->domain, remove_gone, t);
}

/* ---- the end of an account ------------------------------------------------------------------ */

/* What was not settled stays as it was, so that it is named again. Only a sync settles what is gone. */
static void add_own_section(const struct storing *t)
{
	const struct comparison *c = t->a->comparison;
	const bool keeps_gone = is_partial(t) || t->a->is_damaged || (!t->x->c->sync && !c->takes_over);

	baseline_begin_section(&t->a->baseline, is_partial(t) ? (struct source){ 0 } : t->x->source);
	for (const struct record *r = c->first; r != NULL; r = r->next) {
		const bool stays = r->is_conflict || (r->digest[SOURCE] == 0 && keeps_gone);
		const uint64_t digest = r->digest[stays ? BASE : SOURCE];

		if (digest != 0)
			baseline_add(&t->a->baseline, r->node.hash, digest);
	}
}

/* An item of unknown origin belongs to the first source that has it again. */
static void make_baseline(const struct storing *t)
{
	struct comparison *c = t->a->comparison;
	uint64_t key, digest;
	struct source from;
	size_t k, end;

	for (size_t s = 0; !c->takes_over && baseline_section(&c->base, s, &from, &k, &end); s++) {
		if (s == c->section) {
			add_own_section(t);
			continue;
		}
		baseline_begin_section(&t->a->baseline, from);
		for (; k < end && baseline_item(&c->base, k, &key, &digest); k++) {
			const struct record *r = record_get(c, key);

			if (from.id != 0 || r->digest[SOURCE] == 0 || r->is_conflict)
				baseline_add(&t->a->baseline, key, digest);
		}
	}
	if (c->takes_over || c->section == SIZE_MAX)
		add_own_section(t);
}

int compare_end(struct storing *t)
{
	const struct portable_conf *conf = t->x->c;
	struct account *a = t->a;
	const struct comparison *c = a->comparison;

	report_displaced(t);
	a->baseline.is_suspended = a->suspended != NULL;
	key_digests((struct mk_str){ (const char *)a->keys, a->keys_n }, &a->baseline.keys);
	if (t->result == 0 && !a->is_claimed)
		t->result = compare_login(t, &c->base);
	make_baseline(t);
	a->has_new_baseline = !conf->is_trial && (!c->has_base || !baseline_eq(&a->baseline, &c->base));
	/* It is durable before the account is made. */
	if (a->state == IS_NEW && !a->is_claimed && a->has_new_baseline && t->result == 0) {
		baseline_append(baseline_key(a), &a->baseline);
		a->has_new_baseline = false;
	}
	return t->result;
}

int compare_remember(struct mk_store *st, struct account *a)
{
	struct mk_str keys;
	int r = -MK_EAGAIN;

	for (int k = 0; import_retries(r, k); k++) {
		/* A plain password is known by the keys that were made of it. */
		bool is_plain = a->password != NULL && a->keys_n == 0;
		r = is_plain ? mk_account_keys(st, a->user, &keys) : 0;
		if (r == 0 && is_plain)
			key_digests(keys, &a->baseline.keys);
		if (r == 0)
			r = baseline_write(st, baseline_key(a), &a->baseline);
		mk_store_job_end(st);
	}
	return r;
}
