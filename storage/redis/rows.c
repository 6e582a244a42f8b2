/*
 * redis/rows.c - values as bytes
 */
#include "inner.h"

#include <endian.h>
#include <stdio.h>

#include <meerkat/array.h>

void word_byte(struct words *w, unsigned char c)
{
	mk_buf_add(&w->bytes, &c, 1);
}

static void number(struct words *w, uint64_t n)
{
	n = htobe64(n);
	mk_buf_add(&w->bytes, &n, sizeof n);
}

void word_end(struct words *w)
{
	MK_PUSH(w->end, w->count) = w->bytes.n;
}

void words_fini(struct words *w)
{
	mk_buf_free(&w->bytes);
	mk_free(w->end);
	memset(w, 0, sizeof *w);
}

void word_add(struct words *w, const void *p, size_t n)
{
	mk_buf_add(&w->bytes, p, n);
	word_end(w);
}

void word_text(struct words *w, const char *z)
{
	word_add(w, z, strlen(z));
}

void word_int(struct words *w, int64_t n)
{
	char text[24];

	snprintf(text, sizeof text, "%lld", (long long)n);
	word_text(w, text);
}

/* Text ends in 0 1, and a 0 inside is 0 255: so what is longer comes later. */
void word_key(struct words *w, const char *mark, const struct mk_value *v, uint32_t n)
{
	mk_buf_add(&w->bytes, mark, strlen(mark));
	for (uint32_t i = 0; i < n; i++) {
		if (v[i].type == MK_INT) {
			number(w, (uint64_t)v[i].as.i ^ UINT64_C(1) << 63);
			continue;
		}
		const char *p = v[i].as.b.p, *end = p + v[i].as.b.n, *zero;
		for (; p < end && (zero = memchr(p, '\0', (size_t)(end - p))) != NULL; p = zero + 1) {
			mk_buf_add(&w->bytes, p, (size_t)(zero + 1 - p));
			word_byte(w, 255);
		}
		mk_buf_add(&w->bytes, p, (size_t)(end - p));
		mk_buf_add(&w->bytes, "\0\1", 2);
	}
	word_end(w);
}

static void column(struct words *w, const struct mk_value *v)
{
	word_byte(w, v->type);
	if (v->type == MK_INT) {
		number(w, (uint64_t)v->as.i);
	} else if (v->type != 0) {
		uint32_t n = htobe32((uint32_t)v->as.b.n);
		mk_buf_add(&w->bytes, &n, sizeof n);
		mk_buf_add(&w->bytes, v->as.b.p, v->as.b.n);
	}
}

void word_value(struct words *w, const struct mk_value *v)
{
	column(w, v);
	word_end(w);
}

void word_row(struct words *w, const struct mk_value *row, uint32_t n, uint64_t version)
{
	number(w, version);
	word_byte(w, (unsigned char)n);
	for (uint32_t i = 0; i < n; i++)
		column(w, &row[i]);
	word_end(w);
}

static uint64_t number_at(const char *p)
{
	uint64_t n;

	memcpy(&n, p, sizeof n);
	return be64toh(n);
}

/* Reads a value; what is behind it, or NULL. */
static const char *value_read(const char *p, const char *end, struct mk_arena *a, struct mk_value *out)
{
	uint32_t n;

	if (p == end)
		return NULL;
	*out = mk_absent();
	switch (*p++) {
	case 0:
		return p;
	case MK_INT:
		if (end - p < 8)
			return NULL;
		*out = mk_int((int64_t)number_at(p));
		return p + 8;
	case MK_TEXT:
	case MK_BLOB:
		if (end - p < 4)
			return NULL;
		out->type = (uint8_t)p[-1];
		memcpy(&n, p, sizeof n);
		n = be32toh(n);
		p += sizeof n;
		if ((size_t)(end - p) < n)
			return NULL;
		out->as.b.p = mk_arena_strndup(a, p, n);
		out->as.b.n = n;
		return p + n;
	}
	return NULL;
}

bool row_read(const struct mk_table *t, const redisReply *r, struct mk_arena *a, struct mk_row *out)
{
	uint32_t n = 0;

	if (r->type != REDIS_REPLY_STRING || r->len < 9)
		return false;
	while (t->columns[n].name != NULL)
		n++;
	const char *p = r->str + 9, *end = r->str + r->len;
	uint32_t have = (unsigned char)r->str[8];
	struct mk_value *v = mk_arena_alloc(a, n * sizeof *v);
	for (uint32_t i = 0; i < n; i++) {
		v[i] = mk_absent();            /* added since                   */
		if (i < have && (p = value_read(p, end, a, &v[i])) == NULL)
			return false;
	}
	out->v = v;
	out->n = n;
	out->version = number_at(r->str);
	return true;
}
