/*
 * xml/document.c - an XML document of any length, an element at a time
 */
#include <meerkat/document.h>

#include <errno.h>
#include <stdio.h>

#include "xml/parse.h"
#include "xml/scan.h"
#include "base/assert.h"
#include "base/ban.h"

#define PIECE    (64u << 10)           /* read at a time                        */
#define TAG_MAX  (64u << 10)
#define DEPTH    16                    /* elements that are entered             */
#define CHILDREN 65536                 /* of one that is read as a whole, as mk_elem_read takes it */

/* An element that was entered. */
struct level {
	struct mk_str name;            /* as its end tag has it                 */
	char *xmlns;                   /* the namespace of children that name none */
	char *seed;                    /* declarations of prefixes as a start tag; NULL: there are none */
	bool is_own;                   /* xmlns and seed are not those of the level above */
	bool is_empty;                 /* <name/>                               */
};
struct mk_document {
	ssize_t (*read)(void *arg, void *p, size_t n);
	void *arg;
	struct mk_buf in;
	size_t at;                     /* bytes consumed                        */
	size_t tag;                    /* bytes of the start tag at `at` that was shown; 0: none was */
	bool is_over, has_root;
	unsigned long line;
	uint64_t used;
	struct mk_parser *parser;
	struct level level[DEPTH + 1]; /* the first is the document             */
	unsigned depth;
	struct mk_buf error;
};

struct mk_document *mk_document_new(ssize_t (*read)(void *arg, void *p, size_t n), void *arg)
{
	struct mk_document *d = mk_alloc(sizeof *d);

	d->read = read;
	d->arg = arg;
	d->line = 1;
	d->parser = mk_parser_new();
	d->level[0].xmlns = mk_strdup("");
	d->level[0].is_own = true;
	return d;
}

static void level_end(struct level *l)
{
	if (l->is_own) {
		mk_free(l->xmlns);
		mk_free(l->seed);
	}
	mk_free((char *)l->name.p);
	*l = (struct level){ 0 };
}

void mk_document_free(struct mk_document **dp)
{
	struct mk_document *d = *dp;

	*dp = NULL;
	if (d == NULL)
		return;
	for (unsigned k = 0; k <= d->depth; k++)
		level_end(&d->level[k]);
	mk_parser_free(&d->parser);
	/* There may be passwords in it. */
	if (d->in.p != NULL)
		explicit_bzero(d->in.p, d->in.cap);
	mk_buf_free(&d->in);
	mk_buf_free(&d->error);
	mk_free(d);
}

uint64_t mk_document_used(const struct mk_document *d) { return d->used; }
const char *mk_document_error(struct mk_document *d) { return mk_buf_z(&d->error); }

int mk_document_refuse(struct mk_document *d, const char *fmt, ...)
{
	va_list ap;

	mk_buf_clear(&d->error);
	mk_buf_printf(&d->error, "line %lu: ", d->line);
	va_start(ap, fmt);
	mk_buf_vprintf(&d->error, fmt, ap);
	va_end(ap);
	return -MK_EXML;
}

static bool is_space(char c) { return c == ' ' || c == '\t' || c == '\r' || c == '\n'; }

/* ---- bytes ----------------------------------------------------------------------------------- */

static void use(struct mk_document *d, size_t n)
{
	const char *p = d->in.p + d->at, *end = p + n;

	while (p < end && (p = memchr(p, '\n', (size_t)(end - p))) != NULL) {
		d->line++;
		p++;
	}
	d->at += n;
	d->used += n;
}

static size_t left(const struct mk_document *d) { return d->in.n - d->at; }

/* Appends more input to the buffer. Returns 1, or 0 at the end of the document. */
static int fill(struct mk_document *d)
{
	ssize_t n;

	if (d->is_over)
		return 0;
	if (d->at > 0 && (d->at == d->in.n || d->at >= PIECE)) {
		memmove(d->in.p, d->in.p + d->at, left(d));
		d->in.n -= d->at;
		d->at = 0;
	}
	n = d->read(d->arg, mk_buf_need(&d->in, PIECE), PIECE);
	if (n < 0) {
		mk_document_refuse(d, "it can't be read: %s", strerror(errno));
		return -MK_EIO;
	}
	d->in.n += (size_t)n;
	d->is_over = n == 0;
	return n > 0;
}

static bool begins(struct mk_document *d, const char *what, size_t n)
{
	while (left(d) < n && fill(d) > 0)
		;
	return left(d) >= n && memcmp(d->in.p + d->at, what, n) == 0;
}
#define BEGINS(d, lit) begins((d), "" lit, sizeof(lit) - 1)

/* Consumes the input up to and including the string `what`. */
static int skip_to(struct mk_document *d, const char *what)
{
	size_t n = strlen(what), seen = 0;
	const char *found = NULL;

	while ((found = memmem(d->in.p + d->at + seen, left(d) - seen, what, n)) == NULL) {
		seen = left(d) >= n ? left(d) - n + 1 : 0;
		use(d, seen);
		seen = 0;
		int r = fill(d);
		if (r <= 0)
			return r < 0 ? r : mk_document_refuse(d, "the document ends before %s", what);
	}
	use(d, (size_t)(found - (d->in.p + d->at)) + n);
	return 0;
}

/* ---- start tags ------------------------------------------------------------------------------ */

/* The length of the tag at p, from '<' to '>'; 0 if it is incomplete. */
static size_t tag_length(const char *p, size_t n)
{
	char quote = '\0';

	for (size_t k = 0; k < n; k++) {
		if (quote != '\0')
			quote = p[k] == quote ? '\0' : quote;
		else if (p[k] == '"' || p[k] == '\'')
			quote = p[k];
		else if (p[k] == '>')
			return k + 1;
	}
	return 0;
}

/* Parses the complete element in p. */
static int parse(struct mk_document *d, struct mk_arena *a, const char *p, size_t n, struct mk_elem **out)
{
	const struct level *l = &d->level[d->depth];
	size_t ns_n = strlen(l->xmlns);
	const char *known = mk_known(l->xmlns, ns_n);

	/* Elements point to their namespace, so it must live in their arena. */
	if (known == NULL)
		known = mk_arena_strndup(a, l->xmlns, ns_n);
	return mk_parse_elem(d->parser, known, l->seed, a, p, n, out);
}

static const struct mk_scan_limits limits = { UINT32_MAX, 256, 256, UINT32_MAX };

static int scan_failed(struct mk_document *d, enum mk_scan_result r)
{
	return mk_document_refuse(d, r == MK_SCAN_RESTRICTED
		? "a comment, a processing instruction or an entity stands within data"
		: r == MK_SCAN_ENCODING ? "these bytes are no UTF-8; save it as UTF-8"
		: r == MK_SCAN_LIMIT ? "too many elements within each other, or attributes"
			: "this is no well-formed XML");
}

/* The tag as an element without content. */
static int show(struct mk_document *d, struct mk_arena *a, struct mk_elem **out)
{
	const char *tag = d->in.p + d->at;
	bool is_empty = tag[d->tag - 2] == '/';
	size_t n = d->tag + !is_empty, used;
	char *whole = mk_arena_raw(a, n + 1);
	struct mk_scan s;

	memcpy(whole, tag, d->tag - 1);
	if (!is_empty)
		whole[d->tag - 1] = '/';
	whole[n - 1] = '>';
	whole[n] = '\0';
	mk_scan_init_at(&s, true);
	enum mk_scan_result r = mk_scan_feed(&s, &limits, whole, n, &used);
	if (r != MK_SCAN_ELEMENT || used != n)
		return scan_failed(d, r);
	return parse(d, a, whole, n, out) == 0 ? 1
		: mk_document_refuse(d, "this start tag is not well-formed");
}

static int end_tag(struct mk_document *d)
{
	struct level *l = &d->level[d->depth];
	const char *p;
	size_t n, name;

	while ((n = tag_length(d->in.p + d->at, left(d))) == 0) {
		int r = fill(d);
		if (r <= 0)
			return r < 0 ? r : mk_document_refuse(d, "the document ends within an end tag");
	}
	p = d->in.p + d->at;
	for (name = n - 1; name > 2 && is_space(p[name - 1]); name--)
		;
	if (d->depth == 0 || name != l->name.n + 2 || memcmp(p + 2, l->name.p, l->name.n) != 0)
		return mk_document_refuse(d, "this end tag belongs to no start tag");
	use(d, n);
	level_end(l);
	d->depth--;
	return 0;
}

/* Up to the next tag of an element. 1: a start tag; 2: an end tag; 0: the document is over. */
static int to_tag(struct mk_document *d)
{
	int r = 0;

	while (r == 0) {
		size_t n = 0;
		while (n < left(d) && is_space(d->in.p[d->at + n]))
			n++;
		use(d, n);
		if (left(d) == 0) {
			r = fill(d);
			if (r <= 0)
				return r;
			r = 0;
		} else if (d->used == 0 && BEGINS(d, "\xef\xbb\xbf")) {
			use(d, 3);
		} else if (BEGINS(d, "<!--")) {
			r = skip_to(d, "-->");
		} else if (BEGINS(d, "<?")) {
			r = skip_to(d, "?>");
		} else if (BEGINS(d, "<!")) {
			r = mk_document_refuse(d, "it has a DTD or a CDATA section where none may be");
		} else if (BEGINS(d, "</")) {
			r = 2;
		} else if (d->in.p[d->at] == '<' && !BEGINS(d, "<\0")) {
			r = 1;
		} else {
			r = mk_document_refuse(d, d->has_root ? "there is text between elements"
				: "this is no XML in UTF-8; unpack it, or save it as UTF-8");
		}
	}
	return r;
}

int mk_document_next(struct mk_document *d, struct mk_arena *a, struct mk_elem **out)
{
	struct level *l = &d->level[d->depth];
	int r = 0;

	if (d->tag != 0) {
		r = mk_document_read(d, NULL, NULL);
		r = r == -MK_ELIMIT ? 0 : r;
	}
	if (r < 0)
		return r;
	if (l->is_empty) {
		level_end(l);
		d->depth--;
		return 0;
	}
	r = to_tag(d);
	if (r < 0)
		return r;
	if (r == 0)
		return d->depth == 0 && d->has_root ? 0
			: mk_document_refuse(d, d->has_root ? "the document ends in the middle"
				: "there is no XML in it");
	if (r == 2)
		return end_tag(d);
	if (d->depth == 0 && d->has_root)
		return mk_document_refuse(d, "something stands behind the end of the document");
	while ((d->tag = tag_length(d->in.p + d->at, left(d))) == 0) {
		if (left(d) > TAG_MAX)
			return mk_document_refuse(d, "this start tag is too long");
		r = fill(d);
		if (r <= 0)
			return r < 0 ? r : mk_document_refuse(d, "the document ends within a start tag");
	}
	d->has_root = true;
	r = d->tag > 2 ? show(d, a, out) : mk_document_refuse(d, "this is no well-formed XML");
	if (r < 0)
		d->tag = 0;
	return r;
}

/* ---- namespaces of what is entered ------------------------------------------------------------ */

/* Calls fn for each declaration of a tag, which is well-formed: the attribute's name, and its value with
 * the quotes. */
static void each_declaration(struct mk_str tag,
	void (*fn)(void *arg, struct mk_str name, struct mk_str value), void *arg)
{
	const char *p = tag.p + 1, *end = tag.p + tag.n;

	while (p < end && !is_space(*p) && *p != '>' && *p != '/')
		p++;
	while (p < end) {
		while (p < end && is_space(*p))
			p++;
		const char *name = p;
		while (p < end && *p != '=' && *p != '>' && !is_space(*p))
			p++;
		struct mk_str n = { name, (size_t)(p - name) };
		while (p < end && *p != '"' && *p != '\'' && *p != '>')
			p++;
		if (p >= end || *p == '>')
			return;
		const char *close = memchr(p + 1, *p, (size_t)(end - p - 1));
		if (close == NULL)
			return;
		if (n.n >= 5 && memcmp(n.p, "xmlns", 5) == 0 && (n.n == 5 || n.p[5] == ':'))
			fn(arg, n, (struct mk_str){ p, (size_t)(close + 1 - p) });
		p = close + 1;
	}
}

struct declared { struct mk_str name, value; bool is_found; struct mk_buf *seed; struct mk_str own; };

static void is_that(void *arg, struct mk_str name, struct mk_str value)
{
	struct declared *d = arg;

	if (mk_str_eq(name, d->name)) {
		d->is_found = true;
		d->value = value;
	}
}

static struct declared find_declaration(struct mk_str tag, struct mk_str name)
{
	struct declared d = { .name = name };

	each_declaration(tag, is_that, &d);
	return d;
}

/* Inherits a namespace declaration from the parent, unless the tag (own, may be empty) redeclares it. */
static void add_declaration(void *arg, struct mk_str name, struct mk_str value)
{
	struct declared *d = arg;

	if (name.n == 5 || (d->own.n != 0 && find_declaration(d->own, name).is_found))
		return;
	mk_buf_addc(d->seed, ' ');
	mk_buf_add(d->seed, name.p, name.n);
	mk_buf_addc(d->seed, '=');
	mk_buf_add(d->seed, value.p, value.n);
	d->is_found = true;
}

/* The value of an attribute as text. */
static char *unescaped(struct mk_str quoted)
{
	struct mk_arena *a = mk_arena_new();
	struct mk_parser *p = mk_parser_new();
	struct mk_buf b = { 0 };
	struct mk_elem *e;
	char *text;

	MK_BUF_LIT(&b, "<x a=");
	mk_buf_add(&b, quoted.p, quoted.n);
	MK_BUF_LIT(&b, "/>");
	text = mk_strdup(mk_parse_elem(p, "", NULL, a, b.p, b.n, &e) == 0 ? mk_elem_attr(e, "a") : "");
	mk_buf_free(&b);
	mk_parser_free(&p);
	mk_arena_free(&a);
	return text;
}

void mk_document_enter(struct mk_document *d)
{
	const struct level *above = &d->level[d->depth];
	struct level *l = &d->level[d->depth + 1];
	struct mk_str tag = { d->in.p + d->at, d->tag };
	struct declared xmlns = find_declaration(tag, MK_STR("xmlns"));
	struct mk_buf seed = { 0 };
	struct declared more = { .seed = &seed };
	size_t n = 1;

	mk_assert(d->tag != 0 && d->depth < DEPTH);
	MK_BUF_LIT(&seed, "<seed");
	each_declaration(tag, add_declaration, &more);
	while (!is_space(tag.p[n]) && tag.p[n] != '>' && tag.p[n] != '/')
		n++;
	*l = (struct level){ .name = { mk_strndup(tag.p + 1, n - 1), n - 1 },
		.is_empty = tag.p[tag.n - 2] == '/', .xmlns = above->xmlns, .seed = above->seed };
	if (xmlns.is_found || more.is_found) {
		l->is_own = true;
		l->xmlns = xmlns.is_found ? unescaped(xmlns.value) : mk_strdup(above->xmlns);
		more.own = tag;
		if (above->seed != NULL)
			each_declaration(mk_strz(above->seed), add_declaration, &more);
		if (more.is_found) {
			MK_BUF_LIT(&seed, " xmlns='");
			mk_escape_attr(&seed, l->xmlns, strlen(l->xmlns));
			MK_BUF_LIT(&seed, "'>");
			l->seed = mk_strdup(mk_buf_z(&seed));
		} else {
			l->seed = NULL;
		}
	}
	mk_buf_free(&seed);
	use(d, d->tag);
	d->tag = 0;
	d->depth++;
}

/* ---- whole elements --------------------------------------------------------------------------- */

static bool has_too_many(const struct mk_elem *e, size_t bytes)
{
	const struct mk_elem *x;
	struct mk_walk w;
	size_t n = 0;

	if (bytes < 4 * CHILDREN)      /* "<a/>"                                */
		return false;
	mk_walk_begin(&w, e);
	while (mk_walk_next(&w, &x))
		n += x != NULL && x->name != NULL;
	mk_walk_end(&w);
	return n >= CHILDREN;
}

int mk_document_read(struct mk_document *d, struct mk_arena *a, struct mk_elem **out)
{
	enum mk_scan_result r = MK_SCAN_MORE;
	bool is_kept = a != NULL;
	size_t n = 0, used;
	struct mk_scan s;
	int e = 0;

	d->tag = 0;
	mk_scan_init_at(&s, true);
	while (r == MK_SCAN_MORE) {
		if (n == left(d) && (e = fill(d)) <= 0)
			return e < 0 ? e : mk_document_refuse(d, "the document ends in the middle");
		r = mk_scan_feed(&s, &limits, d->in.p + d->at + n, left(d) - n, &used);
		n += used;
		if (r != MK_SCAN_MORE && r != MK_SCAN_ELEMENT) {
			use(d, n);
			return scan_failed(d, r);
		}
		if (n > MK_DOCUMENT_ELEM || !is_kept) {
			is_kept = false;
			use(d, n);
			n = 0;
		}
	}
	if (!is_kept)
		return -MK_ELIMIT;
	e = parse(d, a, d->in.p + d->at, n, out);
	if (e == 0 && has_too_many(*out, n))
		e = -MK_ELIMIT;
	use(d, n);
	return e == -MK_EXML ? -MK_EINVAL : e;
}
