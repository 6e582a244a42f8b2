/*
 * opensearch/text.c - writing JSON
 *
 * Requests are written as text, not built as trees, because a bulk request has thousands of documents.
 */
#include "inner.h"

#include <stdarg.h>
#include <stdio.h>

void text_fini(struct text *t)
{
	mk_free(t->p);
	*t = (struct text){ 0 };
}

char *text_room(struct text *t, size_t n)
{
	if (t->n + n >= t->room) {
		t->room = 2 * t->room + n + 1024;
		t->p = mk_realloc(t->p, t->room);
	}
	return t->p + t->n;
}

static void text_bytes(struct text *t, const char *p, size_t n)
{
	if (n != 0)
		memcpy(text_room(t, n), p, n);
	t->n += n;
}

void text_add(struct text *t, const char *literal)
{
	text_bytes(t, literal, strlen(literal));
}

void text_printf(struct text *t, const char *fmt, ...)
{
	for (size_t room = 256;;) {
		va_list args;
		va_start(args, fmt);
		size_t n = (size_t)vsnprintf(text_room(t, room), room, fmt, args);
		va_end(args);
		if (n < room) {
			t->n += n;
			return;
		}
		room = n + 1;
	}
}

void text_string(struct text *t, struct mk_str s)
{
	size_t done = 0;

	text_add(t, "\"");
	for (size_t k = 0; k < s.n; k++) {
		unsigned char c = (unsigned char)s.p[k];
		if (c >= ' ' && c != '"' && c != '\\')
			continue;
		text_bytes(t, s.p + done, k - done);
		if (c < ' ')
			text_printf(t, "\\u%04x", c);
		else
			text_add(t, c == '"' ? "\\\"" : "\\\\");
		done = k + 1;
	}
	if (done < s.n)
		text_bytes(t, s.p + done, s.n - done);
	text_add(t, "\"");
}

void text_value(struct text *t, const struct mk_value *v)
{
	if (v->type == MK_INT) {
		text_printf(t, "%lld", (long long)v->as.i);
	} else if (v->type == MK_TEXT) {
		text_string(t, mk_value_str(v));
	} else if (v->type == MK_BLOB) {
		text_add(t, "\"");
		char *room = text_room(t, v->as.b.n / 3 * 4 + 5);
		t->n += mk_base64_encode(room, v->as.b.p, v->as.b.n);
		text_add(t, "\"");
	} else {
		text_add(t, "null");
	}
}
