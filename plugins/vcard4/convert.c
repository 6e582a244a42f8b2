/*
 * vcard4/convert.c - the properties of vCards, old and new
 *
 * Two tables name what is the same on both sides: properties with one value, and parts of properties
 * that have several. What is left (telephones, positions, addresses of XMPP) has a function each.
 */
#include "convert.h"

#include <meerkat/map.h>

#include "../lib/text/text.h"

/* ---- properties with one value ----------------------------------------------------------------------- */

static const struct { const char *temp, *part, *four, *value; } simple[] = {
	{ "FN", NULL, "fn", "text" }, { "NICKNAME", NULL, "nickname", "text" },
	{ "BDAY", NULL, "bday", "date" }, { "TZ", NULL, "tz", "text" }, { "TITLE", NULL, "title", "text" },
	{ "ROLE", NULL, "role", "text" }, { "ORG", "ORGNAME", "org", "text" }, { "URL", NULL, "url", "uri" },
	{ "UID", NULL, "uid", "text" }, { "REV", NULL, "rev", "timestamp" },
	{ "PRODID", NULL, "prodid", "text" }, { "CATEGORIES", "KEYWORD", "categories", "text" },
	{ "KEY", "CRED", "key", "text" }, { "PHOTO", "EXTVAL", "photo", "uri" },
	{ "LOGO", "EXTVAL", "logo", "uri" }, { "SOUND", "EXTVAL", "sound", "uri" },
	{ "EMAIL", "USERID", "email", "text" }, { "NOTE", NULL, "note", "text" },
	{ "DESC", NULL, "note", "text" },      /* the way back: the last one counts */
};
enum { SIMPLE = sizeof simple / sizeof *simple };

/* ---- parts ----------------------------------------------------------------------- */

struct part { const char *temp, *four; };
static const struct part name[] = { { "FAMILY", "surname" }, { "GIVEN", "given" },
	{ "MIDDLE", "additional" }, { "PREFIX", "prefix" }, { "SUFFIX", "suffix" }, { NULL, NULL } };
static const struct part address[] = { { "POBOX", "pobox" }, { "EXTADD", "ext" }, { "STREET", "street" },
	{ "LOCALITY", "locality" }, { "REGION", "region" }, { "PCODE", "code" }, { "CTRY", "country" },
	{ NULL, NULL } };
/* The types of addresses, telephones and the like; others are gone in vCard 4 (XEP-0292 8.3). */
static const struct part types[] = { { "WORK", "work" }, { "HOME", "home" }, { "VOICE", "voice" },
	{ "FAX", "fax" }, { "PAGER", "pager" }, { "CELL", "cell" }, { "VIDEO", "video" }, { "TEXT", "text" },
	{ NULL, NULL } };

static void parts_to_4(struct mk_elem *to, const struct mk_elem *from, const struct part *parts)
{
	for (; parts->temp != NULL; parts++)
		if (mk_elem_child(from, parts->temp, NULL) != NULL)
			mk_elem_add_text(to, parts->four, NULL, mk_elem_child_text(from, parts->temp, NULL));
}

static void parts_to_temp(struct mk_elem *to, const struct mk_elem *from, const struct part *parts)
{
	for (; parts->temp != NULL; parts++)
		if (mk_elem_child(from, parts->four, NULL) != NULL)
			mk_elem_add_text(to, parts->temp, NULL, mk_elem_child_text(from, parts->four, NULL));
}

/* <WORK/><PREF/> ... as <parameters/>; none if there are none. */
static void types_to_4(struct mk_elem *to, const struct mk_elem *from)
{
	struct mk_elem *parameters = NULL, *type = NULL;

	for (const struct part *t = types; t->temp != NULL; t++) {
		if (mk_elem_child(from, t->temp, NULL) == NULL)
			continue;
		if (type == NULL) {
			parameters = mk_elem_add(to, "parameters", NULL);
			type = mk_elem_add(parameters, "type", NULL);
		}
		mk_elem_add_text(type, "text", NULL, mk_strz(t->four));
	}
	if (mk_elem_child(from, "PREF", NULL) == NULL)
		return;
	if (parameters == NULL)
		parameters = mk_elem_add(to, "parameters", NULL);
	mk_elem_add_text(mk_elem_add(parameters, "pref", NULL), "integer", NULL, MK_STR("1"));
}

static void types_to_temp(struct mk_elem *to, const struct mk_elem *from)
{
	const struct mk_elem *parameters = mk_elem_child(from, "parameters", NULL);
	const struct mk_elem *type = parameters != NULL ? mk_elem_child(parameters, "type", NULL) : NULL;

	for (const struct mk_elem *e = type != NULL ? mk_elem_first(type) : NULL; e != NULL;
	     e = mk_elem_next(e))
		for (const struct part *t = types; t->temp != NULL; t++)
			if (mk_str_eqz(mk_elem_text(e), t->four))
				mk_elem_add(to, t->temp, NULL);
	if (parameters != NULL && mk_elem_child(parameters, "pref", NULL) != NULL)
		mk_elem_add(to, "PREF", NULL);
}

/* ---- from the old to the new ----------------------------------------------------- */

static void add_uri(struct mk_elem *to, struct mk_arena *a, const char *scheme, struct mk_str s)
{
	const struct mk_str first = mk_strz(scheme);
	char *uri = mk_arena_alloc(a, first.n + s.n + 1);
	size_t n = first.n;

	memcpy(uri, first.p, first.n);
	for (size_t k = 0; k < s.n; k++)
		if (s.p[k] != ' ')                     /* RFC 3966 has no blanks        */
			uri[n++] = s.p[k];
	mk_elem_add_text(to, "uri", NULL, (struct mk_str){ uri, n });
}

static void simple_to_4(struct mk_elem *to, const struct mk_elem *e)
{
	for (int k = 0; k < SIMPLE; k++) {
		struct mk_str text;
		struct mk_elem *p;
		if (!mk_elem_is(e, simple[k].temp, NULL))
			continue;
		text = str_trimmed(simple[k].part != NULL ? mk_elem_child_text(e, simple[k].part, NULL)
			: mk_elem_text(e));
		if (text.n == 0 && mk_elem_is(e, "EMAIL", NULL))       /* some clients leave out <USERID/> */
			text = str_trimmed(mk_elem_text(e));
		if (text.n == 0)
			return;
		p = mk_elem_add(to, simple[k].four, NULL);
		types_to_4(p, e);
		mk_elem_add_text(p, simple[k].value, NULL, text);
		return;
	}
}

/* Appends the counterpart of e, if it has one, to v. */
static void property_to_4(struct mk_arena *a, struct mk_elem *v, const struct mk_elem *e)
{
	struct mk_elem *p;
	struct mk_str text;

	if (mk_elem_is(e, "N", NULL)) {
		parts_to_4(mk_elem_add(v, "n", NULL), e, name);
	} else if (mk_elem_is(e, "ADR", NULL)) {
		p = mk_elem_add(v, "adr", NULL);
		types_to_4(p, e);
		parts_to_4(p, e, address);
	} else if (mk_elem_is(e, "TEL", NULL)) {
		text = str_trimmed(mk_elem_child_text(e, "NUMBER", NULL));
		if (text.n == 0)               /* some clients leave out <NUMBER/>      */
			text = str_trimmed(mk_elem_text(e));
		if (text.n == 0)
			return;
		p = mk_elem_add(v, "tel", NULL);
		types_to_4(p, e);
		add_uri(p, a, "tel:", text);
	} else if (mk_elem_is(e, "JABBERID", NULL)) {
		text = str_trimmed(mk_elem_text(e));
		if (text.n != 0)
			add_uri(mk_elem_add(v, "impp", NULL), a, "xmpp:", text);
	} else if (mk_elem_is(e, "GEO", NULL)) {
		struct mk_str lat = str_trimmed(mk_elem_child_text(e, "LAT", NULL)),
			lon = str_trimmed(mk_elem_child_text(e, "LON", NULL));
		if (lat.n != 0 && lon.n != 0)
			mk_elem_add_text(mk_elem_add(v, "geo", NULL), "uri", NULL,
				mk_strz(mk_arena_printf(a, "geo:%.*s,%.*s", (int)lat.n, lat.p,
					(int)lon.n, lon.p)));
	} else {
		simple_to_4(v, e);
	}
}

/* ---- from the new to the old ----------------------------------------------------- */

/* The value of a property, whatever its type. */
static struct mk_str value_of(const struct mk_elem *p)
{
	for (const struct mk_elem *e = mk_elem_first(p); e != NULL; e = mk_elem_next(e))
		if (!mk_elem_is(e, "parameters", NULL))
			return str_trimmed(mk_elem_text(e));
	return MK_STR_NONE;
}

static struct mk_str without(struct mk_str s, const char *scheme)
{
	size_t n = strlen(scheme);

	return s.n > n && memcmp(s.p, scheme, n) == 0 ? (struct mk_str){ s.p + n, s.n - n } : s;
}

static void simple_to_temp(struct mk_elem *to, const struct mk_elem *p)
{
	struct mk_str text = value_of(p);

	for (int k = SIMPLE - 1; k >= 0; k--) {
		struct mk_elem *e;
		if (!mk_elem_is(p, simple[k].four, NULL))
			continue;
		if (text.n == 0 || (mk_streq(simple[k].part, "EXTVAL") && without(text, "data:").n != text.n))
			return;
		if (simple[k].part == NULL) {
			mk_elem_add_text(to, simple[k].temp, NULL, text);
			return;
		}
		e = mk_elem_add(to, simple[k].temp, NULL);
		types_to_temp(e, p);
		mk_elem_add_text(e, simple[k].part, NULL, text);
		return;
	}
}

static void geo_to_temp(struct mk_elem *to, const struct mk_elem *p)
{
	struct mk_str s = without(value_of(p), "geo:");
	const char *comma = s.n != 0 ? memchr(s.p, ',', s.n) : NULL;
	size_t n = comma != NULL ? (size_t)(comma - s.p) : 0, m;
	struct mk_elem *e;

	if (n == 0)
		return;
	for (m = 0; n + 1 + m < s.n && strchr(",;", comma[1 + m]) == NULL;)    /* RFC 5870 */
		m++;
	e = mk_elem_add(to, "GEO", NULL);
	mk_elem_add_text(e, "LAT", NULL, (struct mk_str){ s.p, n });
	mk_elem_add_text(e, "LON", NULL, (struct mk_str){ comma + 1, m });
}

/* Appends the counterpart of p, if it has one, to v. */
static void property_to_temp(struct mk_elem *v, const struct mk_elem *p)
{
	struct mk_elem *e;

	if (mk_elem_is(p, "n", NULL)) {
		parts_to_temp(mk_elem_add(v, "N", NULL), p, name);
	} else if (mk_elem_is(p, "adr", NULL)) {
		e = mk_elem_add(v, "ADR", NULL);
		types_to_temp(e, p);
		parts_to_temp(e, p, address);
	} else if (mk_elem_is(p, "tel", NULL)) {
		e = mk_elem_add(v, "TEL", NULL);
		types_to_temp(e, p);
		mk_elem_add_text(e, "NUMBER", NULL, without(value_of(p), "tel:"));
	} else if (mk_elem_is(p, "impp", NULL)) {
		struct mk_str uri = value_of(p), jid = without(uri, "xmpp:");
		if (jid.n != uri.n)                    /* others are no Jabber ids      */
			mk_elem_add_text(v, "JABBERID", NULL, jid);
	} else if (mk_elem_is(p, "geo", NULL)) {
		geo_to_temp(v, p);
	} else {
		simple_to_temp(v, p);
	}
}

/* ---- which properties say the same ----------------------------------------------- */

static bool has_text(const struct mk_elem *e)
{
	for (const struct mk_elem *c = mk_elem_first(e); c != NULL; c = mk_elem_next(c))
		if (str_trimmed(mk_elem_text(c)).n != 0)
			return true;
	return str_trimmed(mk_elem_text(e)).n != 0;
}

/* <AGENT/> holds a whole vCard and <CLASS/> an empty element. The others have text at most one level down. */
static bool is_blank(const struct mk_elem *e)
{
	return !has_text(e) && !mk_elem_is(e, "AGENT", NULL) && !mk_elem_is(e, "CLASS", NULL);
}

/* The property of vCard 4 for one of XEP-0054; NULL if there is none, or if it is blank. */
static const struct mk_elem *counterpart(struct mk_arena *a, const struct mk_elem *e)
{
	struct mk_elem *v;

	if (!has_text(e))
		return NULL;
	v = mk_elem_new(a, "vcard", NS_4);
	property_to_4(a, v, e);
	return mk_elem_first(v);
}

/* What both formats can say of a property of either one, as text. n 0: nothing. */
static struct mk_str key_of(struct mk_arena *a, const struct mk_elem *e)
{
	struct mk_elem *temp = mk_elem_new(a, "vCard", NS_TEMP);

	if (!mk_elem_is(e, NULL, NS_4))
		e = counterpart(a, e);
	if (e != NULL)
		property_to_temp(temp, e);
	e = mk_elem_first(temp) != NULL ? counterpart(a, mk_elem_first(temp)) : NULL;
	return e != NULL ? mk_elem_write(a, e) : MK_STR_NONE;
}

struct entry { struct mk_map_item item; const struct mk_elem *property; };

static void index_add(struct mk_arena *a, struct mk_map *m, struct mk_str key, const struct mk_elem *e)
{
	struct entry *entry;

	if (key.n == 0 || mk_map_get(m, key) != NULL)
		return;
	entry = mk_arena_alloc(a, sizeof *entry);
	entry->property = e;
	mk_map_add(m, &entry->item, key);
}

static const struct mk_elem *first(const struct mk_elem *vcard)
{
	return vcard != NULL ? mk_elem_first(vcard) : NULL;
}

/* The properties of a vCard of either format (or NULL) by their keys; for mk_map_fini. */
static struct mk_map index_of(struct mk_arena *a, const struct mk_elem *vcard)
{
	struct mk_map m = { 0 };

	for (const struct mk_elem *e = first(vcard); e != NULL; e = mk_elem_next(e))
		index_add(a, &m, key_of(a, e), e);
	return m;
}

static bool has(const struct mk_map *m, struct mk_str key)
{
	return key.n != 0 && mk_map_get(m, key) != NULL;
}

/* ---- whole vCards ---------------------------------------------------------------- */

struct mk_elem *convert_to_4(struct mk_arena *a, const struct mk_elem *temp)
{
	struct mk_elem *v = mk_elem_new(a, "vcard", NS_4);

	for (const struct mk_elem *e = mk_elem_first(temp); e != NULL; e = mk_elem_next(e))
		if (has_text(e))
			property_to_4(a, v, e);
	return v;
}

/* A new value replaces these (RFC 6350 6), and is added beside the others. */
static bool is_single(const struct mk_elem *p)
{
	static const char *const single[] = { "fn", "n", "bday", "uid", "rev", "prodid" };

	for (size_t k = 0; k < sizeof single / sizeof *single; k++)
		if (mk_elem_is(p, single[k], NULL))
			return true;
	return false;
}

struct mk_elem *convert_changes(struct mk_arena *a, const struct mk_elem *four, const struct mk_elem *before,
	const struct mk_elem *temp)
{
	struct mk_map was = index_of(a, before), is = index_of(a, temp), there = index_of(a, four);
	struct mk_map replaced = { 0 };
	struct mk_elem *v = mk_elem_new(a, "vcard", NS_4), *added = mk_elem_new(a, "vcard", NS_4);
	bool has_changed = false;

	for (const struct mk_elem *e = mk_elem_first(temp); e != NULL; e = mk_elem_next(e)) {
		struct mk_str key = key_of(a, e);
		if (key.n != 0 && !has(&was, key) && !has(&there, key))
			property_to_4(a, added, e);
	}
	for (const struct mk_elem *p = mk_elem_first(added); p != NULL; p = mk_elem_next(p))
		if (is_single(p))
			index_add(a, &replaced, mk_strz(mk_elem_name(p)), p);
	for (const struct mk_elem *p = mk_elem_first(four); p != NULL; p = mk_elem_next(p)) {
		struct mk_str key = key_of(a, p);
		if (!has(&is, key) && (has(&was, key) || has(&replaced, mk_strz(mk_elem_name(p)))))
			has_changed = true;
		else
			mk_elem_add_copy(v, p);
	}
	for (const struct mk_elem *p = mk_elem_first(added); p != NULL; p = mk_elem_next(p))
		mk_elem_add_copy(v, p);
	mk_map_fini(&was);
	mk_map_fini(&is);
	mk_map_fini(&there);
	mk_map_fini(&replaced);
	return has_changed || mk_elem_first(added) != NULL ? v : NULL;
}

struct mk_elem *convert_to_temp(struct mk_arena *a, const struct mk_elem *four,
	const struct mk_elem *before)
{
	struct mk_elem *v = mk_elem_new(a, "vCard", NS_TEMP);
	struct mk_map was = index_of(a, before);

	for (const struct mk_elem *p = first(four); p != NULL; p = mk_elem_next(p)) {
		struct mk_str key = key_of(a, p);
		struct entry *same = key.n != 0 ? MK_MAP_GET(&was, key, struct entry, item) : NULL;

		if (same != NULL) {
			mk_elem_add_copy(v, same->property);
			mk_map_remove(&was, &same->item.node);
		} else if (key.n != 0) {
			property_to_temp(v, p);
		}
	}
	mk_map_fini(&was);
	for (const struct mk_elem *e = first(before); e != NULL; e = mk_elem_next(e))
		if (counterpart(a, e) == NULL && !is_blank(e))
			mk_elem_add_copy(v, e);
	return v;
}

struct mk_elem *convert_without_kinds(struct mk_arena *a, const struct mk_elem *temp,
	const struct mk_elem *four)
{
	struct mk_elem *v = mk_elem_new(a, "vCard", NS_TEMP);
	struct mk_map kinds = { 0 };

	for (const struct mk_elem *p = mk_elem_first(four); p != NULL; p = mk_elem_next(p))
		index_add(a, &kinds, mk_strz(mk_elem_name(p)), p);
	for (const struct mk_elem *e = mk_elem_first(temp); e != NULL; e = mk_elem_next(e)) {
		const struct mk_elem *p = counterpart(a, e);
		if (p == NULL || !has(&kinds, mk_strz(mk_elem_name(p))))
			mk_elem_add_copy(v, e);
	}
	mk_map_fini(&kinds);
	return v;
}

struct mk_elem *convert_intersect(struct mk_arena *a, const struct mk_elem *temp, const struct mk_elem *four)
{
	struct mk_elem *v = mk_elem_new(a, "vCard", NS_TEMP);
	struct mk_map there = index_of(a, four);

	for (const struct mk_elem *e = mk_elem_first(temp); e != NULL; e = mk_elem_next(e))
		if (counterpart(a, e) == NULL || has(&there, key_of(a, e)))
			mk_elem_add_copy(v, e);
	mk_map_fini(&there);
	return v;
}
