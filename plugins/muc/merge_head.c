/*
 * muc/merge_head.c - merges two versions of a temporary room's configuration, affiliations and subject
 *
 * A three-way merge of what store_pack writes: a setting or an affiliation that only one side has changed
 * keeps that change. If both have changed it, or the common ancestor is unknown, a ban counts, and otherwise
 * the other side's value.
 */
#include "room.h"

enum version { BASE, OURS, THEIRS, VERSIONS };

static bool is_same(const struct mk_elem *a, const struct mk_elem *b, const char *attribute)
{
	return mk_streq(mk_elem_attr(a, attribute), mk_elem_attr(b, attribute));
}

static int64_t number_of(const struct mk_elem *e, const char *attribute)
{
	int64_t n;

	return mk_parse_int(mk_strz(mk_elem_attr(e, attribute)), 0, INT64_MAX, &n) == 0 ? n : 0;
}

/* ---- settings and subject ------------------------------------------------------------ */

static void merge_setting(struct mk_elem *out, struct mk_elem *const head[VERSIONS], const char *name)
{
	bool is_ours = head[BASE] != NULL && is_same(head[THEIRS], head[BASE], name);

	mk_elem_set(out, name, mk_elem_attr(head[is_ours ? OURS : THEIRS], name));
}

static void merge_settings(struct mk_elem *out, struct mk_elem *const head[VERSIONS])
{
	static const char *const others[] = { STORE_PACK_EXTRAS, NULL };
	static const char *const subject[] = { "subject", "subject_nick", "subject_id", "subject_time",
		NULL };
	bool is_ours_later = number_of(head[OURS], "subject_time") > number_of(head[THEIRS], "subject_time");

	for (const struct mk_column *c = store_pack_columns(); c->name != NULL; c++)
		merge_setting(out, head, c->name);
	for (const char *const *name = others; *name != NULL; name++)
		merge_setting(out, head, *name);
	for (const char *const *name = subject; *name != NULL; name++)
		mk_elem_set(out, *name, mk_elem_attr(head[is_ours_later ? OURS : THEIRS], *name));
	mk_elem_set_int(out, "affiliations", mav_new_version());
}

/* ---- affiliations -------------------------------------------------------------------- */

struct user { struct mk_map_item item; const struct mk_elem *row[VERSIONS]; };

static bool is_same_row(const struct mk_elem *a, const struct mk_elem *b)
{
	if (a == NULL || b == NULL)
		return a == b;
	return is_same(a, b, "affiliation") && is_same(a, b, "nick") && is_same(a, b, "reason");
}

/* NULL: the user has no affiliation. */
static const struct mk_elem *merged_row(const struct user *u, bool has_base)
{
	if (has_base && is_same_row(u->row[THEIRS], u->row[BASE]))
		return u->row[OURS];
	if (has_base && is_same_row(u->row[OURS], u->row[BASE]))
		return u->row[THEIRS];
	if (u->row[OURS] != NULL && (int)number_of(u->row[OURS], "affiliation") == AFFIL_OUTCAST)
		return u->row[OURS];
	return u->row[THEIRS];
}

static void add_rows(struct mk_arena *a, struct mk_map *users, const struct mk_elem *head, enum version v)
{
	for (const struct mk_elem *row = mk_elem_first(head); row != NULL; row = mk_elem_next(row)) {
		struct mk_str jid = mk_strz(mk_elem_attr(row, "jid"));
		struct user *u;

		if (jid.n == 0)
			continue;
		u = MK_MAP_GET(users, jid, struct user, item);
		if (u == NULL) {
			u = mk_arena_alloc(a, sizeof *u);
			mk_map_add(users, &u->item, jid);
		}
		u->row[v] = row;
	}
}

static void merge_affiliations(struct mk_arena *a, struct mk_elem *out, struct mk_elem *const head[VERSIONS])
{
	struct mk_map users = { 0 };

	for (enum version v = BASE; v < VERSIONS; v++)
		if (head[v] != NULL)
			add_rows(a, &users, head[v], v);
	MK_MAP_EACH(n, &users) {
		const struct user *u = MK_CONTAINER(n, struct user, item.node);
		const struct mk_elem *row = merged_row(u, head[BASE] != NULL);

		if (row != NULL)
			mk_elem_add_copy(out, row);
	}
	mk_map_fini(&users);
}

/* ---- the whole head ------------------------------------------------------------------ */

static struct mk_elem *parse(struct mk_arena *a, struct mk_str text)
{
	struct mk_elem *e;

	return text.n != 0 && mk_elem_read(a, text, &e) == 0 ? e : NULL;
}

const char *merged_head(const struct room *r, const struct copy *c)
{
	struct mk_arena *a = mk_turn_arena();
	/* The room that was opened from a replica last has the closer ancestor. */
	const char *base = c->base != NULL && (r->cluster->base == NULL || c->since > r->cluster->since)
		? c->base : r->cluster->base;
	struct mk_elem *const head[VERSIONS] = { [BASE] = parse(a, mk_strz(base)),
		[OURS] = parse(a, store_pack(a, r)), [THEIRS] = parse(a, mk_strz(c->head)) };
	struct mk_elem *out = mk_elem_new(a, "room", NULL);
	struct mk_str text;

	/* With another secret it is another room, which somebody created at this address during the split. */
	if (head[OURS] == NULL || head[THEIRS] == NULL || !is_same(head[OURS], head[THEIRS], "secret"))
		return NULL;
	merge_settings(out, head);
	merge_affiliations(a, out, head);
	text = mk_elem_write(a, out);
	return mk_arena_strndup(a, text.p, text.n);
}
