/*
 * conf/node.c - looking into the tree, and messages about it
 *
 * No state. A message is built into the caller's mk_diag, which belongs to one
 * thread.
 */
#include "conf/node.h"

#include <ctype.h>
#include <stdlib.h>
#include <meerkat/conf.h>
#include "base/distance.h"
#include "base/ban.h"

const struct mk_node *mk_node_get(const struct mk_node *map, const char *key)
{
	if (map == NULL || map->kind != MK_NODE_MAP)
		return NULL;
	for (const struct mk_node *n = map->first; n != NULL; n = n->next)
		if (strcmp(n->key, key) == 0)
			return n;
	return NULL;
}

struct ranked { const struct mk_node *node; size_t place; };

static int by_key(const void *a, const void *b)
{
	const struct ranked *x = a, *y = b;
	int c = strcmp(x->node->key, y->node->key);

	if (c != 0)
		return c;
	return x->place < y->place ? -1 : x->place > y->place;
}

const struct mk_node **mk_node_sorted(const struct mk_node *map, size_t *n_out)
{
	const struct mk_node **v;
	struct ranked *r;
	size_t n = 0, i = 0;

	if (map != NULL && map->kind == MK_NODE_MAP)
		for (const struct mk_node *c = map->first; c != NULL; c = c->next)
			n++;
	r = mk_alloc((n + 1) * sizeof *r);
	v = mk_alloc((n + 1) * sizeof *v);
	if (n != 0) {
		for (const struct mk_node *c = map->first; c != NULL; c = c->next, i++)
			r[i] = (struct ranked){ c, i };
		qsort(r, n, sizeof *r, by_key);
	}
	for (i = 0; i < n; i++)
		v[i] = r[i].node;
	mk_free(r);
	*n_out = n;
	return v;
}

const struct mk_node *mk_node_find(const struct mk_node *const *sorted, size_t n,
	const char *key)
{
	size_t lo = 0, hi = n;

	while (lo < hi) {
		size_t mid = lo + (hi - lo) / 2;
		int c = strcmp(sorted[mid]->key, key);
		if (c == 0)
			return sorted[mid];
		if (c < 0)
			lo = mid + 1;
		else
			hi = mid;
	}
	return NULL;
}

/* ---- messages ---------------------------------------------------------------- */

const struct mk_lookalike *mk_lookalike(const char *p, size_t n)
{
	static const struct mk_lookalike all[] = {
		{ "\xc2\xa0", "a no-break space (U+00A0); type an ordinary one", true },
		{ "\xe2\x80\xaf", "a narrow no-break space (U+202F); type an ordinary one", true },
		{ "\xe2\x80\x8b", "an invisible space (U+200B); delete it", true },
		{ "\xe2\x80\x82", "a wide space (U+2002); type an ordinary one", true },
		{ "\xe2\x80\x83", "a wide space (U+2003); type an ordinary one", true },
		{ "\xe3\x80\x80", "a wide space (U+3000); type an ordinary one", true },
		{ "\xe2\x80\x93", "a dash (U+2013); type '-'", false },
		{ "\xe2\x80\x94", "a dash (U+2014); type '-'", false },
		{ "\xef\xbc\x9a", "a wide colon (U+FF1A); type ':'", false },
		{ "\xe2\x80\x9c", "a typographic quote (U+201C); type '\"'", false },
		{ "\xe2\x80\x9d", "a typographic quote (U+201D); type '\"'", false },
		{ "\xe2\x80\x9e", "a typographic quote (U+201E); type '\"'", false },
		{ "\xe2\x80\x98", "a typographic quote (U+2018); type \"'\"", false },
		{ "\xe2\x80\x99", "a typographic quote (U+2019); type \"'\"", false },
	};

	if (n == 0 || (unsigned char)*p < 0x80)
		return NULL;
	for (size_t i = 0; i < sizeof all / sizeof *all; i++)
		if (strlen(all[i].bytes) <= n && memcmp(p, all[i].bytes, strlen(all[i].bytes)) == 0)
			return &all[i];
	return NULL;
}

const char *mk_lookalike_in(struct mk_str text)
{
	for (size_t i = 0; i < text.n; i++) {
		const struct mk_lookalike *l = mk_lookalike(text.p + i, text.n - i);
		if (l != NULL)
			return l->what;
	}
	return NULL;
}

static bool begin(struct mk_diag *d)
{
	if (d == NULL)
		return false;
	d->count++;
	if (d->count == MK_DIAG_MAX + 1)
		mk_buf_addz(&d->text, "... and more\n");
	return d->count <= MK_DIAG_MAX;
}

static void place(struct mk_diag *d, const struct mk_node *n)
{
	if (n != NULL)
		mk_buf_printf(&d->text, "%s:%d:%d: ", n->file, n->line, n->column);
}

void mk_diag_add(struct mk_diag *d, const char *fmt, ...)
{
	va_list ap;

	if (!begin(d))
		return;
	va_start(ap, fmt);
	mk_buf_vprintf(&d->text, fmt, ap);
	va_end(ap);
	mk_buf_addc(&d->text, '\n');
}

void mk_diag_at(struct mk_diag *d, const struct mk_node *n, const char *fmt, ...)
{
	va_list ap;

	if (!begin(d))
		return;
	place(d, n);
	va_start(ap, fmt);
	mk_buf_vprintf(&d->text, fmt, ap);
	va_end(ap);
	mk_buf_addc(&d->text, '\n');
}

void mk_diag_vsetting(struct mk_diag *d, const struct mk_node *n, const char *where,
	const char *key, const char *fmt, va_list ap)
{
	if (!begin(d))
		return;
	place(d, n);
	mk_buf_printf(&d->text, "setting '%s%s%s': ", where,
	              *where != '\0' && key != NULL ? "." : "", key != NULL ? key : "");
	size_t from = d->text.n;
	mk_buf_vprintf(&d->text, fmt, ap);
	/* The value that the message quotes would look right. */
	const char *lookalike = mk_lookalike_in((struct mk_str){ d->text.p + from, d->text.n - from });
	if (lookalike == NULL && n != NULL && n->kind == MK_NODE_SCALAR && !n->is_secret)
		lookalike = mk_lookalike_in(mk_strz(n->text));
	if (lookalike != NULL)
		mk_buf_printf(&d->text, " (it contains %s)", lookalike);
	mk_buf_addc(&d->text, '\n');
}

void mk_diag_setting(struct mk_diag *d, const struct mk_node *n, const char *where,
	const char *key, const char *fmt, ...)
{
	va_list ap;

	va_start(ap, fmt);
	mk_diag_vsetting(d, n, where, key, fmt, ap);
	va_end(ap);
}

const char *mk_diag_text(struct mk_diag *d)
{
	return mk_buf_z(&d->text);
}

void mk_diag_fini(struct mk_diag *d)
{
	mk_buf_free(&d->text);
	d->count = 0;
}

/* ---- the nearest spelling ------------------------------------------------------ */

const char *mk_nearest(const char *w, const char *const *words)
{
	size_t n = strlen(w);
	unsigned limit = n <= 3 ? 1 : n / 3 > 2 ? (unsigned)(n / 3) : 2;
	const char *best = NULL;

	if (n == 0 || n > MK_DISTANCE_WORD_MAX)
		return NULL;
	for (; *words != NULL; words++) {
		size_t m = strlen(*words);
		unsigned k;
		if (m == 0 || m > MK_DISTANCE_WORD_MAX)
			continue;
		k = mk_distance(w, n, *words, m);
		if (k <= limit && (best == NULL || k < limit)) {
			best = *words;
			if (k == 0)
				break;
			limit = k;
		}
	}
	return best;
}
