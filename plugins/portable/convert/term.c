/*
 * convert/term.c - parses Erlang terms: as text, in the external format, or as JSON
 *
 * Terms are never evaluated. Maps, and objects of JSON, are lists of pairs here.
 */
#include "convert.h"

#include <ctype.h>
#include <unistr.h>
#include <zlib.h>
#include <meerkat/escape.h>
#include <meerkat/json.h>

#include "base/ban.h"

#define DEPTH     200
#define MOST      (64u << 20)          /* bytes of one that is compressed       */

struct reader { const char *p, *end; struct mk_arena *arena; };

static struct term *term_new(struct mk_arena *a, enum term_type type)
{
	struct term *t = mk_arena_alloc(a, sizeof *t);

	t->type = type;
	t->text = "";
	return t;
}

static struct term *text_new(struct mk_arena *a, enum term_type type, const char *p, size_t n)
{
	struct term *t = term_new(a, type);

	t->text = mk_arena_strndup(a, p, n);
	t->n = n;
	return t;
}

/* ---- as text --------------------------------------------------------------------------------- */

static void skip(struct reader *r)
{
	while (r->p < r->end && (isspace((unsigned char)*r->p) || *r->p == '%')) {
		if (*r->p == '%')
			while (r->p < r->end && *r->p != '\n')
				r->p++;
		else
			r->p++;
	}
}

static bool take(struct reader *r, const char *word)
{
	size_t n = strlen(word);

	skip(r);
	if ((size_t)(r->end - r->p) < n || memcmp(r->p, word, n) != 0)
		return false;
	r->p += n;
	return true;
}

/* The text may be a mapped file, which has no NUL for strtol to stop at. Returns 0 if there is no digit. */
static uint64_t read_digits(struct reader *r, unsigned base)
{
	uint64_t n = 0;

	for (; r->p < r->end; r->p++) {
		unsigned digit = (unsigned)mk_hex_digit(*r->p);

		if (digit >= base)
			break;
		n = n <= ((uint64_t)INT64_MAX - digit) / base ? n * base + digit : INT64_MAX;
	}
	return n;
}

static bool take_one_of(struct reader *r, const char *bytes)
{
	if (r->p == r->end || *r->p == '\0' || strchr(bytes, *r->p) == NULL)
		return false;
	r->p++;
	return true;
}

static void add_utf8(struct mk_buf *b, unsigned long c)
{
	const bool is_character = c < 0xd800 || (c > 0xdfff && c <= 0x10ffff);

	b->n += (size_t)u8_uctomb((uint8_t *)mk_buf_need(b, 4), is_character ? (ucs4_t)c : 0xfffd, 4);
}

/* Decodes the escape after a backslash. */
static void add_escaped(struct reader *r, struct mk_buf *b)
{
	static const char letters[] = "bdefnrstv", codes[] = "\b\177\033\f\n\r \t\v";
	char c = *r->p++;
	const char *l = c != '\0' ? strchr(letters, c) : NULL;

	if (c == 'x' && take_one_of(r, "{")) {
		add_utf8(b, read_digits(r, 16));
		take_one_of(r, "}");
	} else if (c >= '0' && c <= '7') {
		unsigned code = (unsigned)(c - '0');
		for (int k = 0; k < 2 && r->p < r->end && *r->p >= '0' && *r->p <= '7'; k++)
			code = code * 8 + (unsigned)(*r->p++ - '0');
		mk_buf_addc(b, (char)code);
	} else {
		mk_buf_addc(b, l != NULL ? codes[l - letters] : c);
	}
}

/* Reads up to the closing quote; the opening one is already consumed. */
static bool read_quoted(struct reader *r, char quote, struct mk_buf *b)
{
	while (r->p < r->end && *r->p != quote) {
		char c = *r->p++;
		if (c != '\\')
			mk_buf_addc(b, c);
		else if (r->p < r->end)
			add_escaped(r, b);
	}
	if (r->p == r->end)
		return false;
	r->p++;
	return true;
}

/* Reads the strings and bytes after "<<". */
static bool read_binary(struct reader *r, struct mk_buf *b)
{
	while (!take(r, ">>")) {
		if (take(r, "\"")) {
			if (!read_quoted(r, '"', b))
				return false;
			take(r, "/utf8");
		} else if (r->p < r->end && isdigit((unsigned char)*r->p)) {
			mk_buf_addc(b, (char)read_digits(r, 10));
		} else if (!take(r, ",")) {
			return false;
		}
	}
	return true;
}

static struct term *read_term(struct reader *r, int depth);

/* A list, a tuple or a map until `end`; "=>" stands between the two of a pair. */
static struct term *read_many(struct reader *r, enum term_type type, const char *end, int depth)
{
	struct term *t = term_new(r->arena, type), **last = &t->first, *one, *value;

	while (!take(r, end)) {
		if ((one = read_term(r, depth - 1)) == NULL)
			return NULL;
		if (take(r, "=>")) {
			if ((value = read_term(r, depth - 1)) == NULL)
				return NULL;
			one->next = value;
			struct term *pair = term_new(r->arena, TERM_TUPLE);
			pair->first = one;
			pair->n = 2;
			one = pair;
		}
		*last = one;
		last = &one->next;
		t->n++;
		if (!take(r, ",") && !take(r, "|") && r->p < r->end && *r->p != *end)
			return NULL;
	}
	return t;
}

static struct term *read_number(struct reader *r)
{
	struct term *t = term_new(r->arena, TERM_NUMBER);
	const bool is_negative = take_one_of(r, "-");
	const char *digits = r->p;

	t->number = (int64_t)read_digits(r, 10) * (is_negative ? -1 : 1);
	if (r->p == digits)
		return NULL;
	if (r->end - r->p > 1 && *r->p == '.' && isdigit((unsigned char)r->p[1])) {
		r->p++;
		read_digits(r, 10);
		if (take_one_of(r, "eE")) {
			take_one_of(r, "+-");
			read_digits(r, 10);
		}
	}
	return t;
}

static struct term *read_one(struct reader *r, int depth)
{
	struct mk_buf b = { 0 };
	struct term *t = NULL;
	const char *from;
	bool is_atom;

	skip(r);
	from = r->p;
	if (r->p == r->end || depth == 0)
		return NULL;
	if (take(r, "{"))
		return read_many(r, TERM_TUPLE, "}", depth);
	if (take(r, "["))
		return read_many(r, TERM_LIST, "]", depth);
	if (take(r, "#{"))
		return read_many(r, TERM_LIST, "}", depth);
	if (isdigit((unsigned char)*r->p) || *r->p == '-')
		return read_number(r);
	if (isalpha((unsigned char)*r->p)) {
		while (r->p < r->end && (isalnum((unsigned char)*r->p) || *r->p == '_' || *r->p == '@'))
			r->p++;
		return text_new(r->arena, TERM_ATOM, from, (size_t)(r->p - from));
	}
	/* Processes, functions and references: nothing that is stored needs them. */
	if ((*r->p == '#' || *r->p == '<') && (r->end - r->p < 2 || r->p[1] != '<')) {
		while (r->p < r->end && *r->p != '>')
			r->p++;
		return take(r, ">") ? text_new(r->arena, TERM_ATOM, "", 0) : NULL;
	}
	is_atom = *r->p == '\'';
	if (take(r, "<<") ? read_binary(r, &b) : take(r, "\"") ? read_quoted(r, '"', &b)
		: take(r, "'") && read_quoted(r, '\'', &b))
		t = text_new(r->arena, is_atom ? TERM_ATOM : TERM_TEXT, b.p != NULL ? b.p : "", b.n);
	mk_buf_free(&b);
	return t;
}

static struct term *read_term(struct reader *r, int depth)
{
	const char *from;
	struct term *t;

	skip(r);
	from = r->p;
	t = read_one(r, depth);
	if (t != NULL)
		t->source = (struct mk_str){ from, (size_t)(r->p - from) };
	return t;
}

int term_next(struct mk_arena *a, const char **p, const char *end, struct term **next)
{
	struct reader r = { *p, end, a };

	skip(&r);
	if (r.p == r.end)
		return 0;
	*next = read_term(&r, DEPTH);
	if (*next == NULL || !take(&r, "."))
		return -1;
	*p = r.p;
	return 1;
}

/* ---- the external format (erlang:term_to_binary) ------------------------------------------------ */

static bool has(const struct reader *r, size_t n) { return (size_t)(r->end - r->p) >= n; }

/* Reads a big-endian number of n bytes; 0 past the end. */
static uint64_t bytes(struct reader *r, unsigned n)
{
	uint64_t v = 0;

	for (; n > 0 && r->p < r->end; n--)
		v = v << 8 | (unsigned char)*r->p++;
	return v;
}

static struct term *decode(struct reader *r, int depth);

static struct term *decode_many(struct reader *r, enum term_type type, uint64_t n, bool has_tail, int depth)
{
	struct term *t = term_new(r->arena, type), **last = &t->first;

	for (uint64_t k = 0; k < n; k++) {
		struct term *one = decode(r, depth - 1);
		if (one == NULL)
			return NULL;
		*last = one;
		last = &one->next;
		t->n++;
	}
	return !has_tail || decode(r, depth - 1) != NULL ? t : NULL;
}

static struct term *decode_map(struct reader *r, uint64_t n, int depth)
{
	struct term *t = term_new(r->arena, TERM_LIST), **last = &t->first;

	for (uint64_t k = 0; k < n; k++) {
		struct term *pair = decode_many(r, TERM_TUPLE, 2, false, depth);
		if (pair == NULL)
			return NULL;
		*last = pair;
		last = &pair->next;
		t->n++;
	}
	return t;
}

static struct term *decode_text(struct reader *r, enum term_type type, uint64_t n)
{
	if (!has(r, n))
		return NULL;
	r->p += n;
	return text_new(r->arena, type, r->p - n, n);
}

static struct term *decode_number(struct reader *r, int tag)
{
	struct term *t = term_new(r->arena, TERM_NUMBER);
	uint64_t n;
	bool is_negative;

	if (tag == 97) {
		t->number = (int64_t)bytes(r, 1);
	} else if (tag == 98) {
		t->number = (int32_t)bytes(r, 4);
	} else if (tag == 70) {
		bytes(r, 8);                   /* a fraction, which nothing needs       */
	} else {
		n = bytes(r, 1);
		is_negative = bytes(r, 1) != 0;
		if (!has(r, n))
			return NULL;
		for (uint64_t k = 0; k < n; k++)
			t->number |= k < 8 ? (int64_t)((uint64_t)(unsigned char)r->p[k] << 8 * k) : 0;
		r->p += n;
		t->number = is_negative ? (int64_t)-(uint64_t)t->number : t->number;
	}
	return t;
}

static struct term *decode(struct reader *r, int depth)
{
	int tag = has(r, 1) && depth > 0 ? (int)bytes(r, 1) : -1;

	switch (tag) {
	case 70: case 97: case 98: case 110: return decode_number(r, tag);
	case 100: case 118: return decode_text(r, TERM_ATOM, bytes(r, 2));
	case 115: case 119: return decode_text(r, TERM_ATOM, bytes(r, 1));
	case 104: return decode_many(r, TERM_TUPLE, bytes(r, 1), false, depth);
	case 105: return decode_many(r, TERM_TUPLE, bytes(r, 4), false, depth);
	case 106: return term_new(r->arena, TERM_LIST);
	case 107: return decode_text(r, TERM_TEXT, bytes(r, 2));
	case 108: return decode_many(r, TERM_LIST, bytes(r, 4), true, depth);
	case 109: return decode_text(r, TERM_TEXT, bytes(r, 4));
	case 116: return decode_map(r, bytes(r, 4), depth);
	default: return NULL;
	}
}

struct term *term_decode(struct mk_arena *a, const char *p, size_t n)
{
	struct reader r = { p, p + n, a };
	struct term *t = NULL;
	char *all;
	uLongf size;

	if (bytes(&r, 1) != 131)
		return NULL;
	if (!has(&r, 1) || *r.p != 80)
		return decode(&r, DEPTH);
	r.p++;
	size = (uLongf)bytes(&r, 4);
	if (size > MOST)
		return NULL;
	all = mk_alloc(size + 1);
	if (uncompress((Bytef *)all, &size, (const Bytef *)r.p, (uLong)(r.end - r.p)) == Z_OK)
		t = decode(&(struct reader){ all, all + size, a }, DEPTH);
	mk_free(all);
	return t;
}

/* ---- JSON ------------------------------------------------------------------------------------------ */

struct object { struct mk_arena *a; struct term **last; };

static struct term *of_json(struct mk_arena *a, const struct mk_json *j);

static bool add_member(void *arg, const char *key, const struct mk_json *value)
{
	struct object *o = arg;
	struct term *pair = term_new(o->a, TERM_TUPLE);

	pair->n = 2;
	pair->first = text_new(o->a, TERM_TEXT, key, strlen(key));
	pair->first->next = of_json(o->a, value);
	*o->last = pair;
	o->last = &pair->next;
	return true;
}

static struct term *of_json(struct mk_arena *a, const struct mk_json *j)
{
	struct term *t = term_new(a, TERM_LIST), **last = &t->first;
	const char *text;

	switch (mk_json_type_of(j)) {
	case MK_JSON_OBJECT:
		mk_json_each(j, add_member, &(struct object){ a, &t->first });
		return t;
	case MK_JSON_ARRAY:
		for (size_t k = 0; k < mk_json_count(j); k++, last = &(*last)->next)
			*last = of_json(a, mk_json_at(j, k));
		return t;
	case MK_JSON_BOOL:
		text = mk_json_bool(j, false) ? "true" : "false";
		return text_new(a, TERM_ATOM, text, strlen(text));
	case MK_JSON_INT:
		t->type = TERM_NUMBER;
		t->number = mk_json_int(j, 0);
		return t;
	default:
		text = mk_json_text(j, "");
		return text_new(a, TERM_TEXT, text, strlen(text));
	}
}

struct term *term_options(struct mk_arena *a, const char *text)
{
	struct reader r = { text, text + strlen(text), a };
	struct mk_json *j = NULL;
	struct term *t = NULL;

	if (*text != '{')
		return read_term(&r, DEPTH);
	if (mk_json_read(mk_strz(text), NULL, &j) == 0)
		t = of_json(a, j);
	mk_json_free(&j);
	return t;
}

/* ---- looking at them --------------------------------------------------------------------------------- */

const struct term *term_at(const struct term *t, unsigned k)
{
	const struct term *one = t != NULL ? t->first : NULL;

	for (; one != NULL && k > 0; k--)
		one = one->next;
	return one;
}

const struct term *term_get(const struct term *pairs, const char *name)
{
	const struct term *pair = term_at(pairs, 0);

	while (pair != NULL && !(pair->first != NULL && strcmp(pair->first->text, name) == 0))
		pair = pair->next;
	return pair != NULL ? pair->first->next : NULL;
}

const char *term_text(struct mk_arena *a, const struct term *t)
{
	return t == NULL ? "" : t->type == TERM_NUMBER ? mk_arena_printf(a, "%lld", (long long)t->number)
		: t->text;
}

const char *term_jid(struct mk_arena *a, const struct term *t)
{
	unsigned k = t != NULL && t->n > 3 ? 1 : 0;            /* {jid, User, Server, Resource, ...} */
	const char *user = term_text(a, term_at(t, k)), *host = term_text(a, term_at(t, k + 1)),
		*resource = term_text(a, term_at(t, k + 2));

	return mk_arena_printf(a, "%s%s%s%s%s", user, *user != '\0' ? "@" : "", host,
		*resource != '\0' ? "/" : "", resource);
}

/* ---- elements: {xmlel, Name, Attributes, Children} and {xmlcdata, Text} ------------------------------ */

static bool is_record(const struct term *t, const char *name)
{
	return t != NULL && t->first != NULL && t->first->next != NULL && strcmp(t->first->text, name) == 0;
}

static bool has_prefix(const struct term *t)
{
	if (!is_record(t, "xmlel"))
		return false;
	for (const struct term *x = term_at(term_at(t, 2), 0); x != NULL; x = x->next)
		if (x->first != NULL && strchr(x->first->text, ':') != NULL &&
		    strcmp(x->first->text, "xml:lang") != 0)
			return true;
	for (const struct term *x = term_at(term_at(t, 3), 0); x != NULL; x = x->next)
		if (has_prefix(x))
			return true;
	return strchr(t->first->next->text, ':') != NULL;
}

/* xmlns: of the element if it names none, or NULL. */
static void write_elem(struct mk_buf *b, const struct term *t, const char *xmlns)
{
	const struct term *name = t->first->next;

	mk_buf_printf(b, "<%s", name->text);
	if (xmlns != NULL && term_get(name->next, "xmlns") == NULL)
		mk_buf_printf(b, " xmlns='%s'", xmlns);
	for (const struct term *x = term_at(name->next, 0); x != NULL; x = x->next)
		if (x->first != NULL && x->first->next != NULL) {
			mk_buf_printf(b, " %s='", x->first->text);
			mk_escape_attr(b, x->first->next->text, strlen(x->first->next->text));
			mk_buf_addc(b, '\'');
		}
	mk_buf_addc(b, '>');
	for (const struct term *x = term_at(term_at(t, 3), 0); x != NULL; x = x->next)
		if (is_record(x, "xmlcdata"))
			mk_escape_attr(b, x->first->next->text, strlen(x->first->next->text));
		else if (is_record(x, "xmlel"))
			write_elem(b, x, NULL);
	mk_buf_printf(b, "</%s>", name->text);
}

static struct mk_elem *build_elem(struct mk_arena *a, const struct term *t, struct mk_elem *parent,
	const char *xmlns)
{
	const struct term *attrs = term_at(t, 2), *own = term_get(attrs, "xmlns");
	const char *name = term_text(a, term_at(t, 1));
	struct mk_elem *e;

	if (!is_record(t, "xmlel") || !name_ok(name))
		return NULL;
	e = parent != NULL ? mk_elem_add(parent, name, own != NULL ? own->text : NULL)
		: mk_elem_new(a, name, own != NULL ? own->text : xmlns);
	for (const struct term *x = term_at(attrs, 0); x != NULL; x = x->next)
		if (x->first != NULL && x->first->next != NULL && strcmp(x->first->text, "xmlns") != 0 &&
		    (name_ok(x->first->text) || strcmp(x->first->text, "xml:lang") == 0))
			mk_elem_set(e, x->first->text, x->first->next->text);
	for (const struct term *x = term_at(term_at(t, 3), 0); x != NULL; x = x->next)
		if (is_record(x, "xmlcdata"))
			mk_elem_text_add(e, mk_strz(x->first->next->text));
		else
			build_elem(a, x, e, NULL);
	return e;
}

/* Only the parser resolves prefixes, so an element that has one goes through its text. */
struct mk_elem *term_elem(struct mk_arena *a, const struct term *t, const char *xmlns)
{
	struct mk_buf text = { 0 };
	struct mk_elem *e = NULL;

	if (has_prefix(t)) {
		write_elem(&text, t, xmlns);
		if (mk_elem_read(a, mk_strz(mk_arena_strdup(a, mk_buf_z(&text))), &e) < 0)
			out_left("sets of attributes and elements whose prefixes are not declared");
		mk_buf_free(&text);
	}
	return e != NULL ? e : build_elem(a, t, NULL, xmlns);
}
