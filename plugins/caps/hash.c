/*
 * caps/hash.c - what is hashed of an answer of service discovery, and its digest
 */
#include "hash.h"

#include <gnutls/crypto.h>
#include <gnutls/gnutls.h>
#include <stdlib.h>

#include "../lib/text/text.h"

/* ---- sorted texts ----------------------------------------------------------------- */

struct piece { struct mk_str key, text; };
struct pieces { struct mk_arena *a; struct piece *v; uint32_t n, size; };

static void add(struct pieces *p, const char *key, struct mk_str text)
{
	if (p->n == p->size) {
		struct piece *old = p->v;
		p->size = p->size * 2 + 8;
		p->v = mk_arena_alloc(p->a, p->size * sizeof *p->v);
		if (p->n != 0)
			memcpy(p->v, old, p->n * sizeof *old);
	}
	p->v[p->n++] = (struct piece){ mk_strz(key), text };
}

static void add_text(struct pieces *p, const char *text) { add(p, text, mk_strz(text)); }

/* i;octet (RFC 4790 9.3). */
static int by_key(const void *a, const void *b)
{
	const struct mk_str x = ((const struct piece *)a)->key, y = ((const struct piece *)b)->key;
	int r = memcmp(x.p, y.p, x.n < y.n ? x.n : y.n);

	return r != 0 ? r : (x.n > y.n) - (x.n < y.n);
}

static void sort(struct pieces *p)
{
	if (p->n > 1)
		qsort(p->v, p->n, sizeof *p->v, by_key);
}

static bool has_twins(const struct pieces *sorted)
{
	for (uint32_t k = 1; k < sorted->n; k++)
		if (mk_str_eq(sorted->v[k].key, sorted->v[k - 1].key))
			return true;
	return false;
}

/* Concatenates the pieces, followed by `end`. */
static struct mk_str join(const struct pieces *p, const char *end)
{
	const struct mk_str last = mk_strz(end);
	size_t n = last.n, at = 0;
	char *out;

	for (uint32_t k = 0; k < p->n; k++)
		n += p->v[k].text.n;
	out = mk_arena_alloc(p->a, n + 1);
	for (uint32_t k = 0; k < p->n; k++) {
		memcpy(out + at, p->v[k].text.p, p->v[k].text.n);
		at += p->v[k].text.n;
	}
	memcpy(out + at, last.p, last.n);
	return (struct mk_str){ out, n };
}

static const char *attr(const struct mk_elem *e, const char *name)
{
	const char *z = mk_elem_attr(e, name);
	return z != NULL ? z : "";
}

static const char *lang_of(const struct mk_elem *identity, const struct mk_elem *query, const char *lang)
{
	const char *own = mk_elem_attr(identity, "xml:lang");

	if (own == NULL && lang != NULL)
		own = mk_elem_attr(query, "xml:lang");
	return own != NULL ? own : lang != NULL ? lang : "";
}

/* The one value of a hidden FORM_TYPE (XEP-0068); NULL: x has none. */
static const char *form_type(struct mk_arena *a, const struct mk_elem *x)
{
	const struct mk_elem *f = mk_form_field(x, "FORM_TYPE");
	const struct mk_elem *value = f != NULL ? mk_elem_child(f, "value", MK_NS_FORM) : NULL;

	return value != NULL && mk_streq(mk_elem_attr(f, "type"), "hidden")
		? str_text(a, mk_elem_text(value)) : NULL;
}

/* ---- XEP-0115 5.1 ------------------------------------------------------------------- */

static bool has_one_type(const struct mk_elem *x, const char *type)
{
	struct mk_str v;

	for (uint32_t k = 0; (v = mk_form_value(x, "FORM_TYPE", k)).p != NULL; k++)
		if (!mk_str_eqz(v, type))
			return false;
	return true;
}

static struct mk_str form_1(struct mk_arena *a, const struct mk_elem *x, const char *type)
{
	struct pieces fields = { .a = a };

	for (const struct mk_elem *f = mk_elem_first(x); f != NULL; f = mk_elem_next(f)) {
		struct pieces values = { .a = a };
		const char *var = attr(f, "var");
		if (!mk_elem_is(f, "field", MK_NS_FORM) || strcmp(var, "FORM_TYPE") == 0)
			continue;
		for (const struct mk_elem *v = mk_elem_first(f); v != NULL; v = mk_elem_next(v)) {
			const char *z = str_text(a, mk_elem_text(v));
			if (mk_elem_is(v, "value", MK_NS_FORM))
				add(&values, z, mk_strz(mk_arena_printf(a, "%s<", z)));
		}
		sort(&values);
		add(&fields, var, mk_strz(mk_arena_printf(a, "%s<%s", var, join(&values, "").p)));
	}
	sort(&fields);
	return mk_strz(mk_arena_printf(a, "%s<%s", type, join(&fields, "").p));
}

static int text_1(struct mk_arena *a, const struct mk_elem *query, const char *lang,
	struct mk_str *out)
{
	struct pieces identities = { .a = a }, features = { .a = a }, forms = { .a = a },
		all = { .a = a };

	for (const struct mk_elem *c = mk_elem_first(query); c != NULL; c = mk_elem_next(c)) {
		if (mk_elem_is(c, "identity", NS_INFO)) {
			const char *category = attr(c, "category"), *type = attr(c, "type"),
				*l = lang_of(c, query, lang), *name = attr(c, "name");
			add(&identities, mk_arena_printf(a, "%s\1%s\1%s\1%s", category, type, l, name),
				mk_strz(mk_arena_printf(a, "%s/%s/%s/%s<", category, type, l, name)));
		} else if (mk_elem_is(c, "feature", NS_INFO)) {
			add(&features, attr(c, "var"), mk_strz(mk_arena_printf(a, "%s<", attr(c, "var"))));
		} else if (mk_elem_is(c, "x", MK_NS_FORM)) {
			const char *type = form_type(a, c);
			if (type == NULL)
				continue;
			if (!has_one_type(c, type))
				return -MK_EINVAL;
			add(&forms, type, form_1(a, c, type));
		}
	}
	sort(&identities);
	sort(&features);
	sort(&forms);
	if (has_twins(&identities) || has_twins(&features) || has_twins(&forms))
		return -MK_EINVAL;
	add(&all, "", join(&identities, ""));
	add(&all, "", join(&features, ""));
	add(&all, "", join(&forms, ""));
	*out = join(&all, "");
	return 0;
}

/* ---- XEP-0390 4.1 ------------------------------------------------------------------- */

/* The separators can't be in XML. */
static int form_2(struct mk_arena *a, const struct mk_elem *x, struct pieces *forms)
{
	struct pieces fields = { .a = a };

	if (form_type(a, x) == NULL)
		return -MK_EINVAL;
	for (const struct mk_elem *f = mk_elem_first(x); f != NULL; f = mk_elem_next(f)) {
		struct pieces values = { .a = a };
		if (mk_elem_is(f, "reported", MK_NS_FORM) || mk_elem_is(f, "item", MK_NS_FORM))
			return -MK_EINVAL;
		if (!mk_elem_is(f, "field", MK_NS_FORM))
			continue;
		for (const struct mk_elem *v = mk_elem_first(f); v != NULL; v = mk_elem_next(v))
			if (mk_elem_is(v, "value", MK_NS_FORM))
				add_text(&values, mk_arena_printf(a, "%s\x1f", str_text(a, mk_elem_text(v))));
		sort(&values);
		add_text(&fields, mk_arena_printf(a, "%s\x1f%s\x1e", attr(f, "var"), join(&values, "").p));
	}
	sort(&fields);
	add_text(forms, join(&fields, "\x1d").p);
	return 0;
}

static int text_2(struct mk_arena *a, const struct mk_elem *query, const char *lang,
	struct mk_str *out)
{
	struct pieces identities = { .a = a }, features = { .a = a }, forms = { .a = a },
		all = { .a = a };

	for (const struct mk_elem *c = mk_elem_first(query); c != NULL; c = mk_elem_next(c)) {
		if (mk_elem_is(c, "identity", NS_INFO))
			add_text(&identities, mk_arena_printf(a, "%s\x1f%s\x1f%s\x1f%s\x1f\x1e",
				attr(c, "category"), attr(c, "type"), lang_of(c, query, lang),
				attr(c, "name")));
		else if (mk_elem_is(c, "feature", NS_INFO))
			add_text(&features, mk_arena_printf(a, "%s\x1f", attr(c, "var")));
		else if (!mk_elem_is(c, "x", MK_NS_FORM) || form_2(a, c, &forms) < 0)
			return -MK_EINVAL;
	}
	sort(&identities);
	sort(&features);
	sort(&forms);
	add(&all, "", join(&features, "\x1c"));
	add(&all, "", join(&identities, "\x1c"));
	add(&all, "", join(&forms, "\x1c"));
	*out = join(&all, "");
	return 0;
}

int hash_text(struct mk_arena *a, int version, const struct mk_elem *query, const char *lang,
	struct mk_str *out)
{
	return (version == 1 ? text_1 : text_2)(a, query, lang, out);
}

/* ---- digests -------------------------------------------------------------------------- */

/* Names: XEP-0300 and, for XEP-0115, IANA's, which are the same. */
static const struct { const char *name; gnutls_digest_algorithm_t id; } algos[] = {
	{ "sha-1", GNUTLS_DIG_SHA1 }, { "sha-224", GNUTLS_DIG_SHA224 },
	{ "sha-256", GNUTLS_DIG_SHA256 }, { "sha-384", GNUTLS_DIG_SHA384 },
	{ "sha-512", GNUTLS_DIG_SHA512 }, { "sha3-256", GNUTLS_DIG_SHA3_256 },
	{ "sha3-512", GNUTLS_DIG_SHA3_512 },
};

static gnutls_digest_algorithm_t find(struct mk_str name)
{
	for (size_t k = 0; k < sizeof algos / sizeof *algos; k++)
		if (mk_str_eqz(name, algos[k].name))
			return algos[k].id;
	return GNUTLS_DIG_UNKNOWN;
}

bool hash_is_known(struct mk_str algo) { return find(algo) != GNUTLS_DIG_UNKNOWN; }

int hash_digest(struct mk_str algo, struct mk_str text, char out[CAPS_DIGEST])
{
	gnutls_digest_algorithm_t id = find(algo);
	unsigned char digest[64];

	if (id == GNUTLS_DIG_UNKNOWN || gnutls_hash_fast(id, text.p, text.n, digest) < 0)
		return -MK_ENOENT;
	mk_base64_encode(out, digest, gnutls_hash_get_len(id));
	return 0;
}
