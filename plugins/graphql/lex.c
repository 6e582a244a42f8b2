/*
 * graphql/lex.c - splits a document into tokens
 *
 * Pure: it uses only an arena and bytes. parse.c has already rejected invalid UTF-8.
 */
#include <meerkat/escape.h>

#include "lex.h"

#include <unistr.h>

static bool is_digit(char c) { return c >= '0' && c <= '9'; }
static bool begins_name(char c) { return ((c | 0x20) >= 'a' && (c | 0x20) <= 'z') || c == '_'; }
static bool is_blank(char c) { return c == ' ' || c == '\t'; }

static bool follows(const struct lexer *x, const char *z)
{
	size_t n = strlen(z);

	return (size_t)(x->end - x->p) >= n && memcmp(x->p, z, n) == 0;
}

static int bad(struct lexer *x, const char *why)
{
	x->why = why;
	return x->kind = LEX_BAD;
}

/* White space, commas, comments. */
static void skip(struct lexer *x)
{
	for (; x->p < x->end; x->p++)
		if (*x->p == '\n' || (*x->p == '\r' && (x->p + 1 == x->end || x->p[1] != '\n')))
			x->line++;
		else if (*x->p == '#')
			while (x->p + 1 < x->end && x->p[1] != '\n' && x->p[1] != '\r')
				x->p++;
		else if (follows(x, "\xEF\xBB\xBF"))
			x->p += 2;
		else if (!is_blank(*x->p) && *x->p != ',' && *x->p != '\r')
			return;
}

/* ---- numbers ---------------------------------------------------------------------------- */

static bool digits(struct lexer *x)
{
	const char *from = x->p;

	while (x->p < x->end && is_digit(*x->p))
		x->p++;
	return x->p > from;
}

static int number(struct lexer *x)
{
	const char *first;

	x->kind = LEX_INT;
	if (*x->p == '-')
		x->p++;
	first = x->p;
	if (!digits(x) || (*first == '0' && x->p > first + 1))
		return bad(x, "a number can't be read");
	if (x->p < x->end && *x->p == '.') {
		x->kind = LEX_FLOAT;
		x->p++;
		if (!digits(x))
			return bad(x, "a number can't be read");
	}
	if (x->p < x->end && (*x->p | 0x20) == 'e') {
		x->kind = LEX_FLOAT;
		x->p++;
		if (x->p < x->end && (*x->p == '+' || *x->p == '-'))
			x->p++;
		if (!digits(x))
			return bad(x, "a number can't be read");
	}
	return x->p < x->end && (*x->p == '.' || begins_name(*x->p)) ? bad(x, "a number can't be read")
		: x->kind;
}

/* ---- strings ---------------------------------------------------------------------------- */

/* Parses the four hex digits after \u; -1 if they are invalid. */
static int32_t unit(const struct lexer *x, const char *p)
{
	return x->end - p < 4 ? -1 : (int32_t)mk_hex_number(p, 4);
}

static size_t put_utf8(char *out, uint32_t c) { return (size_t)u8_uctomb((uint8_t *)out, c, 4); }

/* Decodes the escape after a backslash, and advances x->p past it. Returns the bytes written, or 0 if
 * it is invalid. */
static size_t escape(struct lexer *x, char *out)
{
	static const char from[] = "\"\\/bfnrt", to[] = "\"\\/\b\f\n\r\t";
	const char *at = x->p < x->end && *x->p != '\0' ? strchr(from, *x->p) : NULL;
	int32_t c, low;

	if (at != NULL) {
		*out = to[at - from];
		x->p++;
		return 1;
	}
	if (x->p >= x->end || *x->p != 'u' || (c = unit(x, x->p + 1)) <= 0)
		return 0;
	x->p += 5;
	if (c < 0xD800 || c > 0xDFFF)
		return put_utf8(out, (uint32_t)c);
	/* Characters beyond U+FFFF are two escapes. */
	if (c > 0xDBFF || !follows(x, "\\u") || (low = unit(x, x->p + 2)) < 0xDC00 || low > 0xDFFF)
		return 0;
	x->p += 6;
	return put_utf8(out, 0x10000 + (((uint32_t)c - 0xD800) << 10) + ((uint32_t)low - 0xDC00));
}

static int string(struct lexer *x)
{
	/* An escape is longer than what it stands for. */
	const char *close = ++x->p;
	char *out;
	size_t n = 0;

	while (close < x->end && *close != '"' && *close != '\n' && *close != '\r')
		close += *close == '\\' && close + 1 < x->end ? 2 : 1;
	if (close >= x->end || *close != '"')
		return bad(x, "a string has no end");
	out = mk_arena_alloc(x->arena, (size_t)(close - x->p) + 1);
	while (x->p < close) {
		size_t more = 1;

		if (*x->p != '\\') {
			if ((unsigned char)*x->p < 0x20 && *x->p != '\t')
				return bad(x, "a string has a control character");
			out[n] = *x->p++;
		} else {
			x->p++;
			if ((more = escape(x, out + n)) == 0)
				return bad(x, "a string has an unknown escape");
		}
		n += more;
	}
	x->p++;
	x->text = (struct mk_str){ out, n };
	return x->kind = LEX_TEXT;
}

/* Returns the next line of a block string, and advances *p past it. */
static struct mk_str line_of(const char **p, const char *end)
{
	struct mk_str line = { *p, 0 };

	while (*p < end && **p != '\n' && **p != '\r')
		++*p;
	line.n = (size_t)(*p - line.p);
	*p += end - *p >= 2 && (*p)[0] == '\r' && (*p)[1] == '\n' ? 2 : 1;
	return line;
}

static size_t indent_of(struct mk_str line)
{
	size_t n = 0;

	while (n < line.n && is_blank(line.p[n]))
		n++;
	return n;
}

/* BlockStringValue (2.9.4): without the indent that all lines have, and without blank lines around it. */
static struct mk_str block_value(struct mk_arena *a, struct mk_str raw)
{
	const char *end = raw.p + raw.n, *p = raw.p;
	char *out = mk_arena_alloc(a, raw.n + 1);
	size_t common = SIZE_MAX, n = 0, last = 0;
	bool is_first = true, has_text = false;

	line_of(&p, end);
	while (p <= end) {
		struct mk_str line = line_of(&p, end);
		size_t indent = indent_of(line);

		if (indent < line.n && indent < common)
			common = indent;
	}
	for (p = raw.p; p <= end; is_first = false) {
		struct mk_str line = line_of(&p, end);
		size_t cut = is_first ? 0 : common < line.n ? common : line.n;
		bool is_empty = indent_of(line) == line.n;

		if (is_empty && !has_text)
			continue;
		if (has_text)
			out[n++] = '\n';
		has_text = true;
		memcpy(out + n, line.p + cut, line.n - cut);
		n += line.n - cut;
		if (!is_empty)
			last = n;
	}
	out[last] = '\0';
	return (struct mk_str){ out, last };
}

static int block(struct lexer *x)
{
	const char *close = x->p += 3;
	char *raw;
	size_t n = 0;

	while (x->end - close >= 3 && memcmp(close, "\"\"\"", 3) != 0)
		close += x->end - close >= 4 && memcmp(close, "\\\"\"\"", 4) == 0 ? 4 : 1;
	if (x->end - close < 3)
		return bad(x, "a string has no end");
	raw = mk_arena_alloc(x->arena, (size_t)(close - x->p) + 1);
	for (; x->p < close; x->p++) {
		if (close - x->p >= 4 && memcmp(x->p, "\\\"\"\"", 4) == 0) {
			memset(raw + n, '"', 3);
			n += 3;
			x->p += 3;
			continue;
		}
		if ((unsigned char)*x->p < 0x20 && !is_blank(*x->p) && *x->p != '\n' && *x->p != '\r')
			return bad(x, "a string has a control character");
		x->line += *x->p == '\n' || (*x->p == '\r' && x->p[1] != '\n');
		raw[n++] = *x->p;
	}
	x->p += 3;
	x->text = block_value(x->arena, (struct mk_str){ raw, n });
	return x->kind = LEX_TEXT;
}

/* ---- words ------------------------------------------------------------------------------ */

static int word(struct lexer *x)
{
	char c = *x->p;

	if (begins_name(c)) {
		while (x->p < x->end && (begins_name(*x->p) || is_digit(*x->p)))
			x->p++;
		return x->kind = LEX_NAME;
	}
	if (is_digit(c) || c == '-')
		return number(x);
	if (c == '"')
		return follows(x, "\"\"\"") ? block(x) : string(x);
	if (follows(x, "...")) {
		x->p += 3;
		return x->kind = '.';
	}
	if (c == '\0' || strchr("!$&():=@[]{|}", c) == NULL)
		return bad(x, "a character has no meaning here");
	x->p++;
	return x->kind = (unsigned char)c;
}

int lex_next(struct lexer *x)
{
	int kind;

	skip(x);
	x->at = x->line;
	x->word = (struct mk_str){ x->p, 0 };
	if (x->p == x->end)
		return x->kind = LEX_END;
	kind = word(x);
	x->word.n = (size_t)(x->p - x->word.p);
	return kind;
}
