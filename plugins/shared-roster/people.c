/*
 * shared-roster/people.c - people and their groups, as one reading of the directory found them
 */
#include "people.h"

#include <meerkat/array.h>
#include <meerkat/hash.h>
#include <stdatomic.h>
#include <stdlib.h>

struct person {
	const char *id, *local, *name;
	uint32_t *groups, groups_n;    /* places in people.group                */
	uint32_t seen;                 /* the last group that counted him       */
};
struct group {
	const char *id, *name;
	const struct people_member *members;
	uint32_t members_n;
	uint32_t *people, people_n;    /* places in people.person               */
	uint32_t unknown;
	uint32_t seen;                 /* the last group that looked into it    */
	uint64_t digest;               /* of its name, and its members'         */
	bool is_too_large;
};
/* The person or group that has this id. */
struct entry { const char *id; struct person *person; struct group *group; };

struct people {
	struct mk_arena *arena;        /* holds this struct                     */
	_Atomic uint32_t refs;
	struct person *person;         /* by localpart, each once               */
	struct group *group;           /* by name                               */
	struct entry *entry;           /* by id; while it is built              */
	uint32_t persons, groups, entries;
	bool sees_all;
	uint64_t digest;               /* of all groups                         */
};

struct people *people_new(void)
{
	struct mk_arena *a = mk_arena_new();
	struct people *p = mk_arena_alloc(a, sizeof *p);

	p->arena = a;
	p->refs = 1;
	return p;
}

struct people *people_ref(struct people *p)
{
	atomic_fetch_add(&p->refs, 1);
	return p;
}

void people_unref(struct people **pp)
{
	struct people *p = *pp;
	struct mk_arena *a;

	*pp = NULL;
	if (p == NULL || atomic_fetch_sub(&p->refs, 1) != 1)
		return;
	a = p->arena;
	mk_free(p->person);
	mk_free(p->group);
	mk_arena_free(&a);
}

struct mk_arena *people_arena(struct people *p) { return p->arena; }

/* ---- building ------------------------------------------------------------------------- */

void people_add(struct people *p, const char *id, const char *local, const char *name)
{
	MK_PUSH(p->person, p->persons) = (struct person){ .id = id, .local = local, .name = name };
}

void people_group(struct people *p, const char *id, const char *name, const struct people_member *members,
	uint32_t n)
{
	MK_PUSH(p->group, p->groups) =
		(struct group){ .id = id, .name = name, .members = members, .members_n = n };
}

static int by_local(const void *pa, const void *pb)
{
	const struct person *a = pa, *b = pb;
	int r = strcmp(a->local, b->local);

	return r != 0 ? r : strcmp(a->id, b->id);
}
static int by_name(const void *pa, const void *pb)
{
	const struct group *a = pa, *b = pb;
	int r = strcmp(a->name, b->name);

	return r != 0 ? r : strcmp(a->id, b->id);
}
static int by_id(const void *a, const void *b)
{
	return strcmp(((const struct entry *)a)->id, ((const struct entry *)b)->id);
}

/* Two entries can have one name: the one with the first id stays. */
static void persons_sort(struct people *p)
{
	uint32_t n = 0;

	if (p->persons != 0)
		qsort(p->person, p->persons, sizeof *p->person, by_local);
	for (uint32_t k = 0; k < p->persons; k++)
		if (n == 0 || strcmp(p->person[n - 1].local, p->person[k].local) != 0)
			p->person[n++] = p->person[k];
	p->persons = n;
}

static void entries_sort(struct people *p)
{
	p->entry = mk_arena_alloc(p->arena, (p->persons + p->groups + 1) * sizeof *p->entry);
	for (uint32_t k = 0; k < p->persons; k++)
		p->entry[p->entries++] = (struct entry){ p->person[k].id, &p->person[k], NULL };
	for (uint32_t k = 0; k < p->groups; k++)
		p->entry[p->entries++] = (struct entry){ p->group[k].id, NULL, &p->group[k] };
	if (p->entries != 0)
		qsort(p->entry, p->entries, sizeof *p->entry, by_id);
}

static struct person *person_find(const struct people *p, struct mk_str local)
{
	uint32_t low = 0, high = p->persons;

	while (low < high) {
		uint32_t mid = low + (high - low) / 2;
		const char *at = p->person[mid].local;
		int r = strncmp(at, local.p, local.n);
		if (r == 0 && at[local.n] == '\0')
			return &p->person[mid];
		if (r < 0)
			low = mid + 1;
		else
			high = mid;
	}
	return NULL;
}

static struct entry find(const struct people *p, const struct people_member *m)
{
	const struct entry key = { .id = m->text };
	const struct entry *e;

	if (!m->is_id)
		return (struct entry){ .person = person_find(p, mk_strz(m->text)) };
	e = p->entries != 0 ? bsearch(&key, p->entry, p->entries, sizeof key, by_id) : NULL;
	return e != NULL ? *e : (struct entry){ 0 };
}

/* Everybody in g, and in the groups in it: groups may be members of each other. */
static void members_find(struct people *p, struct group *g, uint32_t most)
{
	struct group **open = mk_alloc((p->groups + 1) * sizeof *open);
	uint32_t n = 0, mark = (uint32_t)(g - p->group) + 1;

	g->people = mk_alloc((most + 1) * sizeof *g->people);
	g->seen = mark;
	open[n++] = g;
	while (n > 0 && !g->is_too_large) {
		const struct group *from = open[--n];
		for (uint32_t k = 0; k < from->members_n; k++) {
			struct entry e = find(p, &from->members[k]);
			if (e.group != NULL && e.group->seen != mark) {
				e.group->seen = mark;
				open[n++] = e.group;
			} else if (e.person != NULL && e.person->seen != mark) {
				e.person->seen = mark;
				g->is_too_large = g->people_n == most;
				if (g->is_too_large)
					break;
				g->people[g->people_n++] = (uint32_t)(e.person - p->person);
			}
			g->unknown += e.group == NULL && e.person == NULL;
		}
	}
	mk_free(open);
}

static int by_place(const void *a, const void *b)
{
	uint32_t x = *(const uint32_t *)a, y = *(const uint32_t *)b;

	return x < y ? -1 : x > y;
}

/* FNV-1a, including the terminating NUL. */
static uint64_t digest(uint64_t h, const char *text) { return mk_fnv64_step(mk_fnv64(h, mk_strz(text)), 0); }

static void members_keep(struct people *p, struct group *g)
{
	uint32_t *kept = mk_arena_alloc(p->arena, (g->people_n + 1) * sizeof *kept);

	if (g->is_too_large)
		g->people_n = 0;
	if (g->people_n != 0)
		qsort(g->people, g->people_n, sizeof *kept, by_place);
	memcpy(kept, g->people, g->people_n * sizeof *kept);
	mk_free(g->people);
	g->people = kept;
	g->digest = digest(MK_FNV64_INIT, g->name);
	for (uint32_t k = 0; k < g->people_n; k++) {
		struct person *x = &p->person[kept[k]];
		x->groups_n++;
		g->digest = digest(digest(g->digest, x->local), x->name);
	}
	p->digest = mk_fnv64_step(p->digest, g->digest);
}

void people_end(struct people *p, bool sees_all, uint32_t most)
{
	p->sees_all = sees_all;
	persons_sort(p);
	if (p->groups != 0)
		qsort(p->group, p->groups, sizeof *p->group, by_name);
	entries_sort(p);
	for (uint32_t k = 0; k < p->groups; k++) {
		members_find(p, &p->group[k], most);
		members_keep(p, &p->group[k]);
	}
	for (uint32_t k = 0; k < p->persons; k++) {
		struct person *x = &p->person[k];
		x->groups = mk_arena_alloc(p->arena, (x->groups_n + 1) * sizeof *x->groups);
		x->groups_n = 0;
	}
	for (uint32_t k = 0; k < p->groups; k++)
		for (uint32_t m = 0; m < p->group[k].people_n; m++) {
			struct person *x = &p->person[p->group[k].people[m]];
			x->groups[x->groups_n++] = k;
		}
	p->entry = NULL;
	p->entries = 0;
}

/* ---- asking ---------------------------------------------------------------------------- */

/* A membership, as indexes of the person and the group. */
struct place { uint32_t person, group; };

static int by_person(const void *pa, const void *pb)
{
	const struct place *a = pa, *b = pb;

	if (a->person != b->person)
		return a->person < b->person ? -1 : 1;
	return a->group < b->group ? -1 : a->group > b->group;
}

static bool has_group(const struct person *x, uint32_t group)
{
	for (uint32_t k = 0; k < x->groups_n; k++)
		if (x->groups[k] == group)
			return true;
	return false;
}

/* Lists the people whom `who` sees in one group. */
static uint32_t see(const struct people *p, const struct person *who, const struct person *only,
	uint32_t group, struct place *out)
{
	const struct group *g = &p->group[group];
	uint32_t n = 0;

	if (only != NULL) {
		if (has_group(only, group))
			out[n++] = (struct place){ (uint32_t)(only - p->person), group };
		return n;
	}
	for (uint32_t k = 0; k < g->people_n; k++)
		if (&p->person[g->people[k]] != who)
			out[n++] = (struct place){ g->people[k], group };
	return n;
}

/* v is sorted by person. Groups with the same name are shown as one. */
static uint32_t tell(const struct people *p, struct mk_arena *a, const struct place *v, uint32_t n,
	struct people_contact *out)
{
	const char **groups = mk_arena_alloc(a, (n + 1) * sizeof *groups);
	uint32_t told = 0;

	for (uint32_t k = 0; k < n; k++) {
		const struct person *x = &p->person[v[k].person];
		const char *name = p->group[v[k].group].name;
		struct people_contact *c = told != 0 ? &out[told - 1] : NULL;
		if (c == NULL || c->local != x->local) {
			c = &out[told++];
			*c = (struct people_contact){ x->local, x->name, groups, 0 };
		}
		if (c->groups_n == 0 || strcmp(c->groups[c->groups_n - 1], name) != 0) {
			*groups++ = name;
			c->groups_n++;
		}
	}
	return told;
}

uint32_t people_contacts(const struct people *p, struct mk_arena *a, struct mk_str user,
	const struct mk_str *contact, struct people_contact **out)
{
	const struct person *who = person_find(p, user), *only = NULL;
	uint32_t groups = who == NULL || who->groups_n == 0 ? 0 : p->sees_all ? p->groups : who->groups_n;
	size_t room = 1;
	uint32_t n = 0;
	struct place *v;

	if (contact != NULL) {
		only = person_find(p, *contact);
		if (only == NULL || only == who)
			return 0;
	}
	for (uint32_t k = 0; k < groups; k++)
		room += only != NULL ? 1 : p->group[p->sees_all ? k : who->groups[k]].people_n;
	v = mk_arena_alloc(a, room * sizeof *v);
	for (uint32_t k = 0; k < groups; k++)
		n += see(p, who, only, p->sees_all ? k : who->groups[k], v + n);
	if (n == 0)
		return 0;
	qsort(v, n, sizeof *v, by_person);
	*out = mk_arena_alloc(a, n * sizeof **out);
	return tell(p, a, v, n, *out);
}

uint64_t people_view(const struct people *p, struct mk_str user)
{
	const struct person *who = person_find(p, user);
	uint64_t view = 1;

	if (who == NULL || who->groups_n == 0)
		return 0;
	if (p->sees_all)
		return p->digest | 1;
	for (uint32_t k = 0; k < who->groups_n; k++)
		view = mk_fnv64_step(view, p->group[who->groups[k]].digest);
	return view | 1;
}

bool people_line(const struct people *p, uint32_t at, struct people_line *out)
{
	if (at >= p->groups)
		return false;
	*out = (struct people_line){ p->group[at].name, p->group[at].people_n, p->group[at].unknown,
		p->group[at].is_too_large };
	return true;
}
