/*
 * xml/plain.c - elements that are written as nearly all are, without libxml2
 *
 * One pass over the bytes does what takes the scanner and libxml2 one each: it finds
 * names, values and text, checks them, and copies them into the tree. What is unusual,
 * wrong or not all there is given up, and the other two look at it from the beginning:
 * what they refuse is never taken here (parse_fuzz.c compares them).
 *
 * A message costs a sixth of what it costs the other two.
 */
#include "xml/plain.h"

#include "base/bytes.h"
#include "xml/known.h"
#include "xml/parse.h"
#include "base/ban.h"

#define MOST_ATTRS 16                  /* as each is compared with the others   */
#define MOST_NAME 1000                 /* bytes                                 */
#define MOST_SOURCE 4096               /* bytes: what is longer is rare, and would take
                                        * its memory twice                      */

struct source {
	const uint8_t *at, *end;
	struct mk_arena *arena;
	const struct mk_scan_limits *lim;
	bool has_references;           /* the last text or value                */
};

static inline void skip_space(struct source *s)
{
	while (s->at < s->end && mk_xml_is(*s->at, MK_XC_SPACE))
		s->at++;
}

/* Whether the next byte is c, which is then behind us. */
static inline bool take(struct source *s, uint8_t c)
{
	if (s->at == s->end || *s->at != c)
		return false;
	s->at++;
	return true;
}

/* One that is not known, and so not known to be right. */
static const char *keep_name(struct mk_arena *a, const char *p, size_t n)
{
	if (n == 0 || n > MOST_NAME || !mk_xml_is((uint8_t)*p, MK_XC_START))
		return NULL;
	for (size_t k = 0; k < n; k++)
		if (!mk_xml_is((uint8_t)p[k], MK_XC_ASCII_NAME))
			return NULL;
	return mk_arena_strndup(a, p, n);
}

/* A name of ASCII without a prefix. */
MK_EXPANDED bool take_name(struct source *s, const char **name, uint32_t *n_out)
{
	const char *begin = (const char *)s->at;
	size_t n;

	s->at = mk_xml_name_end(s->at, s->end);
	n = (size_t)((const char *)s->at - begin);
	*n_out = (uint32_t)n;
	*name = mk_known(begin, n);
	if (*name == NULL || n == 0)
		*name = keep_name(s->arena, begin, n);
	return *name != NULL;
}

/* Behind the characters beyond ASCII that q begins with; NULL: one is wrong. */
static const uint8_t *skip_multi(const uint8_t *q, const uint8_t *end)
{
	struct mk_utf8 u;

	q = mk_utf8_skip(q, end);
	if (q == end || *q < 0x80)
		return q;
	if (mk_utf8_begin(&u, *q++) != MK_UTF8_OK)
		return NULL;
	while (u.need > 0)
		if (q == end || mk_utf8_next(&u, *q++) != MK_UTF8_OK)
			return NULL;
	return q;
}

/* What the reference at *p stands for; behind it. 0: a number, or none that is known. */
static char refers_to(const char **p, const char *end)
{
	static const struct { const char *name; uint8_t n; char c; } all[] = {
		{ "&apos;", 6, '\'' }, { "&amp;", 5, '&' }, { "&lt;", 4, '<' }, { "&gt;", 4, '>' },
		{ "&quot;", 6, '"' }
	};

	for (size_t k = 0; k < sizeof all / sizeof *all; k++)
		if (end - *p >= all[k].n && memcmp(*p, all[k].name, all[k].n) == 0) {
			*p += all[k].n;
			return all[k].c;
		}
	return 0;
}

/* Copies what has references; where the copy ends, or NULL. */
static char *copy_referring(char *out, const char *p, const char *end)
{
	while (p < end) {
		const char *ref = memchr(p, '&', (size_t)(end - p));
		size_t n = (size_t)((ref != NULL ? ref : end) - p);
		memcpy(out, p, n);
		out += n;
		p += n;
		if (ref != NULL && (*out++ = refers_to(&p, end)) == '\0')
			return NULL;
	}
	return out;
}

/* Text (quote is '<') or a value up to its end, which is left where it is; it is copied
 * behind an object of so many bytes. NULL: left to libxml2. */
MK_EXPANDED void *take_chars(struct source *s, char quote, size_t object, uint32_t *n_out)
{
	const uint8_t *begin = s->at, *q = begin;
	const char third = quote == '<' ? '>' : '<';
	char *o, *out, *end;
	size_t n;

	s->has_references = false;
	for (;;) {
		q = mk_xml_skip(q, s->end, quote, '&', third);
		if (q == s->end)
			return NULL;
		if (*q == (uint8_t)quote)
			break;
		if (*q >= 0x80) {
			if ((q = skip_multi(q, s->end)) == NULL)
				return NULL;
		} else if (*q == '&') {
			s->has_references = true;
			q++;
		} else if (quote == '<' && (*q == '\n' || *q == '\t' ||
		           (*q == '>' && !(q - begin >= 2 && q[-1] == ']' && q[-2] == ']')))) {
			q++;
		} else {
			return NULL;           /* white space that is to be changed, or wrong */
		}
	}
	n = (size_t)(q - begin);       /* less than lim->bytes, so it fits 32 bits */
	if (n >= UINT32_MAX)
		__builtin_unreachable();
	s->at = q;
	o = mk_arena_raw(s->arena, object + n + 1);
	out = o + object;
	end = out + n;
	if (!s->has_references)
		mk_copy_short(out, (const char *)begin, n);
	else if ((end = copy_referring(out, (const char *)begin, (const char *)q)) == NULL)
		return NULL;
	*end = '\0';
	*n_out = (uint32_t)(end - out);
	return o;
}

/* The declaration of e's namespace. */
static bool declare(struct mk_elem *e, const char *xmlns, size_t n)
{
	const char *known = mk_known(xmlns, n);

	if (e->xmlns != NULL || n > MK_NS_MAX || (known == NULL && mk_ns_is_reserved(xmlns)))
		return false;
	e->xmlns = known != NULL ? known : xmlns;
	return true;
}

/* Puts a behind e's other attributes, of which none may have its name. */
static inline bool add_attr(struct mk_elem *e, struct mk_attr *a)
{
	struct mk_attr **end = &e->attrs;

	for (unsigned k = 0; *end != NULL; end = &(*end)->next, k++)
		if (k == MOST_ATTRS || ((*end)->name_n == a->name_n && mk_streq((*end)->name, a->name)))
			return false;
	*end = a;
	return true;
}

/* An attribute, or the declaration of e's namespace. */
static inline bool take_attr(struct source *s, struct mk_elem *e)
{
	const char *name;
	uint32_t name_n, n;
	struct mk_attr *a;
	char quote;

	if (*s->at == 'x' && s->end - s->at > 8 && memcmp(s->at, "xml:lang", 8) == 0) {
		name = "xml:lang";
		name_n = 8;
		s->at += 8;
	} else if (!take_name(s, &name, &name_n)) {
		return false;
	}
	if (!take(s, '=') || s->at == s->end)
		return false;
	quote = (char)*s->at++;
	if ((quote != '\'' && quote != '"') || (a = take_chars(s, quote, sizeof *a, &n)) == NULL)
		return false;
	s->at++;
	*a = (struct mk_attr){ .name = name, .name_n = name_n, .value = (char *)(a + 1), .value_n = n,
		.is_plain = !s->has_references && (quote == '\'' || memchr(a + 1, '\'', n) == NULL) };
	return name_n == 5 && memcmp(name, "xmlns", 5) == 0 ? declare(e, a->value, n) : add_attr(e, a);
}

/* A start tag, from behind '<'. */
static inline struct mk_elem *take_start(struct source *s, bool *is_empty)
{
	struct mk_elem *e = mk_arena_raw(s->arena, sizeof *e);
	bool is_behind_space = false;
	unsigned attrs = 0;

	*e = (struct mk_elem){ .arena = s->arena };
	if (!take_name(s, &e->name, &e->name_n))
		return NULL;
	while (s->at < s->end) {
		uint8_t c = *s->at;
		if (mk_xml_is(c, MK_XC_SPACE)) {
			is_behind_space = true;
			s->at++;
		} else if (c == '>' || c == '/') {
			*is_empty = c == '/';
			s->at++;
			return c == '>' || take(s, '>') ? e : NULL;
		} else if (is_behind_space && attrs++ < s->lim->attrs && take_attr(s, e)) {
			is_behind_space = false;
		} else {
			break;
		}
	}
	return NULL;
}

/* An end tag, from behind "</". */
static inline bool take_end(struct source *s, const struct mk_elem *e)
{
	if ((size_t)(s->end - s->at) <= e->name_n || !mk_bytes_eq(s->at, e->name, e->name_n))
		return false;
	s->at += e->name_n;
	if (*s->at != '>')
		skip_space(s);
	return take(s, '>');
}

static inline bool take_text(struct source *s, struct mk_elem *e)
{
	uint32_t n;
	struct mk_elem *t = take_chars(s, '<', sizeof *t, &n);

	if (t == NULL)
		return false;
	*t = (struct mk_elem){ .arena = s->arena, .text = (char *)(t + 1), .text_n = n };
	mk_elem_append(e, t);
	e->text_n++;                   /* how many there are, until it ends     */
	return true;
}

/* How the children of e were written, until end, is copied; until now they borrow it. */
static inline void keep_sources(struct mk_elem *e, const uint8_t *end)
{
	const struct mk_elem *first = mk_elem_first(e);
	const char *begin, *copy = NULL;
	size_t n;

	if (first == NULL)
		return;
	begin = first->source;
	n = (size_t)((const char *)end - begin);
	if (n <= MOST_SOURCE)
		copy = memcpy(mk_arena_raw(e->arena, n), begin, n);
	for (struct mk_elem *c = e->first; c != NULL; c = c->next)
		if (c->name != NULL)
			c->source = copy != NULL ? copy + (c->source - begin) : NULL;
}

struct mk_elem *mk_plain_read(struct mk_arena *a, const char *xmlns,
	const struct mk_scan_limits *lim, const char *bytes, size_t n, size_t *used)
{
	struct source s = { (const uint8_t *)bytes, (const uint8_t *)bytes, a, lim, false };
	struct mk_elem *at = NULL, *e;
	uint32_t elements = 0, depth = 0;
	bool is_over;

	s.end += n < lim->bytes ? n : lim->bytes;
	do {
		if (at != NULL && s.at < s.end && *s.at != '<' && !take_text(&s, at))
			return NULL;
		if (!take(&s, '<'))
			return NULL;
		if (at != NULL && take(&s, '/')) {
			if (at->parent == NULL)
				keep_sources(at, s.at - 2);
			if (!take_end(&s, at))
				return NULL;
			e = at;
			if (e->text_n > 1)
				mk_elem_text_join(e);
			else
				e->text_n = 0;
			is_over = true;
		} else {
			const char *begin = (const char *)s.at - 1;
			if (elements++ == lim->elements || depth++ == lim->depth ||
			    (e = take_start(&s, &is_over)) == NULL)
				return NULL;
			if (e->xmlns == NULL)
				e->xmlns = at != NULL ? at->xmlns : xmlns;
			if (at != NULL)
				mk_elem_append(at, e);
			if (depth == 2)
				e->source = begin;
		}
		if (is_over && depth == 2)
			e->source_n = (uint32_t)((const char *)s.at - e->source);
		at = is_over ? e->parent : e;
		depth -= is_over;
	} while (at != NULL);
	*used = (size_t)(s.at - (const uint8_t *)bytes);
	return e;
}

/* ---- headers ------------------------------------------------------------------- */

/* name='value', of ASCII that stands for itself. */
static bool take_pair(struct source *s, struct mk_str *name, struct mk_str *value)
{
	const uint8_t *begin = s->at, *end;

	while (s->at < s->end && mk_xml_is(*s->at, MK_XC_ASCII_NAME))
		s->at++;
	*name = (struct mk_str){ (const char *)begin, (size_t)(s->at - begin) };
	if (s->end - s->at < 2 || s->at[0] != '=' || (s->at[1] != '\'' && s->at[1] != '"'))
		return false;
	begin = s->at + 2;
	end = memchr(begin, s->at[1], (size_t)(s->end - begin));
	for (const uint8_t *p = begin; end != NULL && p < end; p++)
		if (*p < ' ' || *p >= 0x7f || *p == '&' || *p == '<')
			return false;
	if (end == NULL)
		return false;
	*value = (struct mk_str){ (const char *)begin, (size_t)(end - begin) };
	s->at = end + 1;
	return true;
}

bool mk_plain_header(struct mk_arena *a, const char *bytes, size_t n,
	struct mk_stream_header *out)
{
	static const char root[] = "<stream:stream", ns[] = "http://etherx.jabber.org/streams";
	struct mk_stream_header h = { .is_stream = true, .prefix = "stream" };
	const struct { const char *name, **at; } known[] = { { "xmlns", &h.xmlns }, { "to", &h.to },
		{ "from", &h.from }, { "id", &h.id }, { "version", &h.version }, { "xml:lang", &h.lang } };
	struct source s = { (const uint8_t *)bytes + sizeof root - 1, (const uint8_t *)bytes + n, a, NULL,
		false };
	bool has_stream = false;

	if (n < sizeof root || memcmp(bytes, root, sizeof root - 1) != 0)
		return false;
	for (;;) {
		struct mk_str name, value;
		const uint8_t *before = s.at;
		skip_space(&s);
		if (take(&s, '>'))
			break;
		if (s.at == before || !take_pair(&s, &name, &value))
			return false;
		if (mk_str_eqz(name, "xmlns:stream") && mk_str_eqz(value, ns) && !has_stream) {
			has_stream = true;
			continue;
		}
		size_t k = 0;
		while (k < sizeof known / sizeof *known && !mk_str_eqz(name, known[k].name))
			k++;
		if (k == sizeof known / sizeof *known || *known[k].at != NULL)
			return false;
		*known[k].at = mk_arena_strndup(a, value.p, value.n);
	}
	/* Of other namespaces libxml2 knows what may be declared. */
	if (s.at != s.end || !has_stream || h.xmlns == NULL || strncmp(h.xmlns, "jabber:", 7) != 0)
		return false;
	*out = h;
	return true;
}
