/*
 * bookmarks/convert.c - bookmarks between XEP-0048 and XEP-0402
 */
#include "convert.h"

static bool is_on(const char *autojoin)
{
	bool on = false;

	return autojoin != NULL && mk_form_bool(mk_strz(autojoin), &on) == 0 && on;
}

/* Sets what both formats have, from one <conference/> in the other. The other children of `to` follow. */
static void overlay(struct mk_arena *a, struct mk_elem *to, const struct mk_elem *from)
{
	static const char *const parts[] = { "nick", "password" };
	struct mk_elem *others = mk_elem_new(a, "others", NULL), *e;
	const char *xmlns = mk_elem_xmlns(to);

	while ((e = mk_elem_first(to)) != NULL) {
		mk_elem_remove(to, e);
		if (!mk_elem_is(e, parts[0], xmlns) && !mk_elem_is(e, parts[1], xmlns))
			mk_elem_adopt(others, e);
	}
	mk_elem_set(to, "name", mk_elem_attr(from, "name"));
	mk_elem_set(to, "autojoin", is_on(mk_elem_attr(from, "autojoin")) ? "true" : NULL);
	for (size_t k = 0; k < sizeof parts / sizeof *parts; k++)
		if (mk_elem_child(from, parts[k], mk_elem_xmlns(from)) != NULL)
			mk_elem_add_text(to, parts[k], NULL,
				mk_elem_child_text(from, parts[k], mk_elem_xmlns(from)));
	while ((e = mk_elem_first(others)) != NULL) {
		mk_elem_remove(others, e);
		mk_elem_adopt(to, e);
	}
}

struct mk_elem *convert_new(struct mk_arena *a, const struct mk_elem *old, const struct mk_elem *before)
{
	struct mk_elem *e = before != NULL ? mk_elem_copy(a, before) : mk_elem_new(a, "conference", NS_NEW);

	overlay(a, e, old);
	return e;
}

bool convert_same(const struct mk_elem *a, const struct mk_elem *b)
{
	return mk_streq(mk_elem_attr(a, "name"), mk_elem_attr(b, "name")) &&
	       is_on(mk_elem_attr(a, "autojoin")) == is_on(mk_elem_attr(b, "autojoin")) &&
	       mk_str_eq(mk_elem_child_text(a, "nick", NULL), mk_elem_child_text(b, "nick", NULL)) &&
	       mk_str_eq(mk_elem_child_text(a, "password", NULL), mk_elem_child_text(b, "password", NULL));
}

const char *convert_room(struct mk_arena *a, const struct mk_elem *old)
{
	const char *jid = mk_elem_attr(old, "jid");
	struct mk_jid *j = NULL;
	const char *room = NULL;

	if (jid != NULL && mk_jid_parsez(jid, &j) == 0 && mk_jid_local(j).n != 0)
		room = mk_arena_strndup(a, mk_jid_bare(j).p, mk_jid_bare(j).n);
	mk_jid_unref(&j);
	return room;
}

const char *convert_key(struct mk_arena *a, const char *jid)
{
	struct mk_jid *j = NULL;
	const char *key = jid != NULL ? jid : "";

	if (mk_jid_parsez(key, &j) == 0)
		key = mk_arena_strndup(a, mk_jid_bare(j).p, mk_jid_bare(j).n);
	mk_jid_unref(&j);
	return key;
}

/* ---- editing <storage/> ---------------------------------------------------------------- */

struct entry { struct mk_map_item item; struct mk_elem *conference; };

static void index_room(struct storage *s, struct mk_elem *conference)
{
	struct mk_str key = mk_strz(convert_key(s->arena, mk_elem_attr(conference, "jid")));
	struct entry *entry = MK_MAP_GET(&s->rooms, key, struct entry, item);

	if (entry == NULL) {
		entry = mk_arena_alloc(s->arena, sizeof *entry);
		mk_map_add(&s->rooms, &entry->item, key);
	}
	entry->conference = conference;        /* of several for one room, the last one counts */
}

void storage_init(struct storage *s, struct mk_arena *a, const struct mk_elem *e)
{
	*s = (struct storage){ .arena = a,
		.elem = e != NULL ? mk_elem_copy(a, e) : mk_elem_new(a, "storage", NS_OLD) };
	for (struct mk_elem *c = mk_elem_first(s->elem); c != NULL; c = mk_elem_next(c))
		if (mk_elem_is(c, "conference", NS_OLD))
			index_room(s, c);
}

void storage_fini(struct storage *s) { mk_map_fini(&s->rooms); }

struct mk_elem *storage_find(const struct storage *s, const char *room)
{
	const struct entry *entry = MK_MAP_GET(&s->rooms, mk_strz(room), struct entry, item);

	return entry != NULL ? entry->conference : NULL;
}

void storage_add(struct storage *s, const struct mk_elem *old)
{
	index_room(s, mk_elem_add_copy(s->elem, old));
}

void storage_set(struct storage *s, const struct bookmark *b)
{
	struct mk_elem *e = storage_find(s, b->room);

	if (e == NULL) {
		e = mk_elem_add(s->elem, "conference", NULL);
		mk_elem_set(e, "jid", b->room);
		index_room(s, e);
	}
	overlay(s->arena, e, b->conference);
}

void storage_remove(struct storage *s, const char *room)
{
	struct mk_elem *next;

	storage_fini(s);
	for (struct mk_elem *c = mk_elem_first(s->elem); c != NULL; c = next) {
		next = mk_elem_next(c);
		if (!mk_elem_is(c, "conference", NS_OLD))
			continue;
		if (room == NULL || mk_streq(convert_key(s->arena, mk_elem_attr(c, "jid")), room))
			mk_elem_remove(s->elem, c);
		else
			index_room(s, c);
	}
}
