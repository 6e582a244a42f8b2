/*
 * ldap-profiles/profile.c - puts a directory's fields into a vCard (XEP-0054), and takes them out
 */
#include "profile.h"

#include <meerkat/hash.h>

#include "../lib/text/encode.h"

#define NS "vcard-temp"

#define PLACE(id, key, dflt, audience, outer, inner, words) { key, outer, inner, audience },
static const struct place {
	const char *key, *outer, *inner;
	enum audience audience;
} places[] = { PROFILE_FIELDS(PLACE) };

struct mk_str profile_write(struct mk_arena *a, const struct profile *p)
{
	struct mk_elem *e = mk_elem_new(a, "profile", NS);

	mk_elem_set_int(e, "photo", p->photo);
	for (int f = 0; f < FIELDS; f++)
		if (p->field[f].n != 0)
			mk_elem_add_text(e, places[f].key, NULL, p->field[f]);
	if (p->emails.n != 0)
		mk_elem_add_text(e, "emails", NULL, p->emails);
	return mk_elem_write(a, e);
}

struct profile profile_read(struct mk_arena *a, struct mk_str text)
{
	struct profile p = { 0 };
	struct mk_elem *e;

	if (mk_elem_read(a, text, &e) < 0 ||
	    mk_parse_int(mk_strz(mk_elem_attr(e, "photo")), 0, INT64_MAX, &p.photo) < 0)
		return p;
	for (int f = 0; f < FIELDS; f++)
		p.field[f] = mk_elem_child_text(e, places[f].key, NULL);
	p.emails = mk_elem_child_text(e, "emails", NULL);
	return p;
}

struct mk_elem *vcard_copy(struct mk_arena *a, const struct mk_elem *vcard)
{
	return vcard != NULL ? mk_elem_copy(a, vcard) : mk_elem_new(a, "vCard", NS);
}

/* ---- fields ----------------------------------------------------------------------------------- */

/* People have several numbers and addresses. The directory has those at work, and they keep the others. */
static bool is_for_work(const struct place *at) { return at->audience == PRIVATE && at->inner != NULL; }

static bool is_outer(const struct mk_elem *e, const struct place *at)
{
	return mk_elem_is(e, at->outer, NS) && (!is_for_work(at) || mk_elem_child(e, "WORK", NS) != NULL);
}

static bool is_named(const struct mk_elem *e, void *name) { return mk_elem_is(e, name, NS); }

/* Whether the field is there once, with this value. Of two names, a client might show either. */
static bool has_only(const struct mk_elem *vcard, const struct place *at, struct mk_str value)
{
	struct mk_str found = MK_STR_NONE;
	unsigned n = 0;

	for (const struct mk_elem *e = mk_elem_first(vcard); e != NULL; e = mk_elem_next(e)) {
		if (!is_outer(e, at))
			continue;
		if (at->inner == NULL && n++ == 0)
			found = mk_elem_text(e);
		for (const struct mk_elem *c = mk_elem_first(e); c != NULL; c = mk_elem_next(c))
			if (at->inner != NULL && mk_elem_is(c, at->inner, NS) && n++ == 0)
				found = mk_elem_text(c);
	}
	return n == 1 && mk_str_eq(found, value);
}

/* An empty value removes the field. */
static void replace(struct mk_elem *vcard, const struct place *at, struct mk_str value)
{
	struct mk_elem *first = NULL;

	if (at->inner == NULL) {
		mk_elem_remove_if(vcard, is_named, (void *)at->outer);
		if (value.n != 0)
			mk_elem_add_text(vcard, at->outer, NULL, value);
		return;
	}
	for (struct mk_elem *e = mk_elem_first(vcard); e != NULL; e = mk_elem_next(e))
		if (is_outer(e, at)) {
			mk_elem_remove_if(e, is_named, (void *)at->inner);
			first = first != NULL ? first : e;
		}
	if (first == NULL) {
		first = mk_elem_add(vcard, at->outer, NULL);
		if (is_for_work(at))
			mk_elem_add(first, "WORK", NULL);
	}
	if (value.n != 0)
		mk_elem_add_text(first, at->inner, NULL, value);
	else if (mk_elem_first(first) == NULL)
		mk_elem_remove(vcard, first);
}

bool profile_apply(const struct profile *p, enum audience audience, struct mk_elem *vcard)
{
	bool has_changed = false;

	for (int f = 0; f < FIELDS; f++)
		if (places[f].audience == audience && p->field[f].n != 0 &&
		    !has_only(vcard, &places[f], p->field[f])) {
			replace(vcard, &places[f], p->field[f]);
			has_changed = true;
		}
	return has_changed;
}

bool profile_withdraw(const struct profile *old, const struct profile *now, struct mk_elem *vcard)
{
	bool has_changed = now->photo == 0 && old->photo == photo_digest(photo_of(vcard)) &&
		photo_apply(NULL, vcard);

	for (int f = 0; f < FIELDS; f++)
		if (places[f].audience == PUBLIC && old->field[f].n != 0 && now->field[f].n == 0 &&
		    has_only(vcard, &places[f], old->field[f])) {
			replace(vcard, &places[f], MK_STR_NONE);
			has_changed = true;
		}
	return has_changed;
}

/* ---- photos ----------------------------------------------------------------------------------- */

struct mk_elem *photo_new(struct mk_arena *a, struct mk_str bytes)
{
	static const char *const types[][2] = { { "\xff\xd8\xff", "image/jpeg" }, { "\x89PNG", "image/png" },
		{ "GIF8", "image/gif" } };

	for (size_t k = 0; k < sizeof types / sizeof *types; k++) {
		if (bytes.n < 4 || memcmp(bytes.p, types[k][0], strlen(types[k][0])) != 0)
			continue;
		struct mk_elem *photo = mk_elem_new(a, "PHOTO", NS);

		mk_elem_add_text(photo, "TYPE", NULL, mk_strz(types[k][1]));
		mk_elem_add_text(photo, "BINVAL", NULL, base64_str(a, bytes.p, bytes.n));
		return photo;
	}
	return NULL;
}

const struct mk_elem *photo_of(const struct mk_elem *vcard)
{
	return vcard != NULL ? mk_elem_child(vcard, "PHOTO", NS) : NULL;
}

static struct mk_str base64_of(const struct mk_elem *photo)
{
	return photo != NULL ? mk_elem_child_text(photo, "BINVAL", NS) : MK_STR_NONE;
}

int64_t photo_digest(const struct mk_elem *photo)
{
	return photo != NULL ? (int64_t)(mk_fnv64(MK_FNV64_INIT, base64_of(photo)) >> 2) + 1 : 0;
}

bool photo_apply(const struct mk_elem *photo, struct mk_elem *vcard)
{
	bool differs = !mk_str_eq(base64_of(photo), base64_of(photo_of(vcard)));

	differs |= mk_elem_remove_if(vcard, is_named, (void *)"PHOTO") > 1;
	if (photo != NULL)
		mk_elem_add_copy(vcard, photo);
	return differs;
}
