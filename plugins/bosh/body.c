/*
 * bosh/body.c - parses the <body/> wrapper of requests (XEP-0124 6)
 *
 * Only its start tag is parsed here. What is in it goes to the stream as it came.
 */
#include "bosh.h"

#include <string.h>

#include "../lib/text/text.h"

#define RID_MAX ((int64_t)1 << 53)     /* XEP-0124 14.1                    */

static bool is_space(char c) { return c == ' ' || c == '\t' || c == '\n' || c == '\r'; }

/* Skips white space and an XML declaration. */
static struct mk_str begin_of(struct mk_str s)
{
	for (int k = 0; k < 2; k++) {
		while (s.n > 0 && is_space(*s.p))
			s.p++, s.n--;
		if (k > 0 || s.n < 6 || memcmp(s.p, "<?xml", 5) != 0 || !is_space(s.p[5]))
			break;
		const char *end = memchr(s.p, '>', s.n);
		if (end == NULL)
			break;
		s.n -= (size_t)(end + 1 - s.p);
		s.p = end + 1;
	}
	return s;
}

/* The start tag, or n 0. */
static struct mk_str start_tag(struct mk_str s)
{
	char quote = '\0';

	for (size_t i = 0; i < s.n; i++) {
		if (quote != '\0') {
			if (s.p[i] == quote)
				quote = '\0';
		} else if (s.p[i] == '"' || s.p[i] == '\'') {
			quote = s.p[i];
		} else if (s.p[i] == '>') {
			return (struct mk_str){ s.p, i + 1 };
		}
	}
	return MK_STR_NONE;
}

size_t body_element_size(struct mk_str text)
{
	const char *at = text.p, *end = text.p + text.n;
	int depth = 0;

	while ((at = memchr(at, '<', (size_t)(end - at))) != NULL) {
		struct mk_str tag = start_tag((struct mk_str){ at, (size_t)(end - at) });

		if (tag.n == 0)
			break;
		at += tag.n;
		depth += tag.p[1] == '/' ? -1 : at[-2] != '/';
		if (depth <= 0)
			return (size_t)(at - text.p);
	}
	return text.n;
}

/* Cuts the end tag, which has to be that of tag, off s. */
static bool cut_end_tag(struct mk_str *s, struct mk_str tag)
{
	size_t name_n = 1;

	while (!is_space(tag.p[name_n]) && tag.p[name_n] != '>')
		name_n++;
	while (s->n > 0 && is_space(s->p[s->n - 1]))
		s->n--;
	if (s->n == 0 || s->p[--s->n] != '>')
		return false;
	while (s->n > 0 && is_space(s->p[s->n - 1]))
		s->n--;
	/* "</" and the name; name_n counts the start tag's '<'. */
	if (s->n < name_n + 1 || memcmp(s->p + s->n - name_n + 1, tag.p + 1, name_n - 1) != 0 ||
	    memcmp(s->p + s->n - name_n - 1, "</", 2) != 0)
		return false;
	s->n -= name_n + 1;
	return true;
}

static int64_t number(const struct mk_elem *e, const char *name)
{
	const char *value = mk_elem_attr(e, name);
	int64_t n;

	return value != NULL && mk_parse_int(mk_strz(value), 0, RID_MAX - 1, &n) == 0 ? n : -1;
}

int body_read(struct mk_arena *a, struct mk_str text, struct body *out)
{
	struct mk_str at = begin_of(text), tag = start_tag(at), payload = MK_STR_NONE;
	const struct mk_elem *e;
	struct mk_elem *read;
	char *alone;

	if (tag.n < 3)
		return -MK_EXML;
	alone = mk_arena_alloc(a, tag.n + 2);
	memcpy(alone, tag.p, tag.n);
	payload = (struct mk_str){ tag.p + tag.n, at.n - tag.n };
	if (tag.p[tag.n - 2] != '/') {
		memcpy(alone + tag.n - 1, "/>", 2);
		if (!cut_end_tag(&payload, tag))
			return -MK_EXML;
	} else {
		while (payload.n > 0 && is_space(payload.p[payload.n - 1]))
			payload.n--;
		if (payload.n > 0)
			return -MK_EXML;
	}
	if (mk_elem_read(a, mk_strz(alone), &read) < 0 || !mk_elem_is(read, "body", NS_BOSH))
		return -MK_EXML;
	e = read;
	*out = (struct body){ .rid = number(e, "rid"), .wait = number(e, "wait"),
		.hold = number(e, "hold"), .pause = number(e, "pause"), .ack = number(e, "ack"),
		.sid = mk_elem_attr(e, "sid"), .to = mk_elem_attr(e, "to"),
		.from = mk_elem_attr(e, "from"), .lang = mk_elem_attr(e, "xml:lang"),
		.content = mk_elem_attr(e, "content"), .ver = mk_elem_attr(e, "ver"),
		.key = mk_elem_attr(e, "key"), .newkey = mk_elem_attr(e, "newkey"),
		.terminates = mk_streq(mk_elem_attr(e, "type"), "terminate"),
		.restarts = attr_is_true(mk_elem_attr_ns(e, "restart", "urn:xmpp:xbosh")),
		.payload = payload };
	return out->rid > 0 ? 0 : -MK_EXML;
}
