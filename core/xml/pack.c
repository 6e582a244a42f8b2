/*
 * xml/pack.c - see pack.h
 *
 * Numbers are zigzag varints. Strings are their length plus one, or 0 for none, and their bytes.
 * A part has its length in front, in four bytes.
 */
#include "xml/pack.h"

#include <unistd.h>

#include <meerkat/array.h>

#include "base/assert.h"
#include "xml/moved.h"
#include "base/ban.h"

/* ---- writing ------------------------------------------------------------------- */

struct mk_pack *mk_pack_new(bool with_streams)
{
	struct mk_pack *p = mk_alloc(sizeof *p);

	p->with_streams = with_streams;
	return p;
}

struct mk_pack *mk_pack_new_local(void)
{
	struct mk_pack *p = mk_pack_new(false);

	p->is_local = true;
	return p;
}

static void wipe(struct mk_pack *p)
{
	if (p->p != NULL)
		explicit_bzero(p->p, p->size);
	mk_free(p->p);
}

bool mk_pack_is_for_upgrade(const struct mk_pack *p) { return p->with_streams || p->is_local; }

void mk_pack_free(struct mk_pack **pp)
{
	struct mk_pack *p = *pp;

	*pp = NULL;
	if (p == NULL)
		return;
	wipe(p);
	mk_pack_clear(p);
	mk_free(p->stanzas);
	mk_free(p->fds);
	mk_free(p);
}

void mk_pack_clear(struct mk_pack *p)
{
	p->n = 0;
	p->fds_n = 0;
	while (p->stanzas_n > 0)
		mk_stanza_unref(&p->stanzas[--p->stanzas_n]);
}

/* realloc would leave keys behind in the freed memory. */
static char *room(struct mk_pack *p, size_t more)
{
	if (p->size - p->n < more) {
		size_t size = p->size + p->size / 2 + more + 512;
		char *grown = mk_alloc(size);
		if (p->n > 0)
			memcpy(grown, p->p, p->n);
		wipe(p);
		p->p = grown;
		p->size = size;
	}
	return p->p + p->n;
}

static void add_number(struct mk_pack *p, uint64_t v)
{
	char *to = room(p, 10);

	for (; v > 0x7f; v >>= 7, p->n++)
		*to++ = (char)(v | 0x80);
	*to = (char)v;
	p->n++;
}

void mk_pack_int(struct mk_pack *p, int64_t v)
{
	add_number(p, (uint64_t)v << 1 ^ (v < 0 ? UINT64_MAX : 0));
}

void mk_pack_str(struct mk_pack *p, struct mk_str s)
{
	add_number(p, s.p != NULL ? (uint64_t)s.n + 1 : 0);
	if (s.p == NULL)
		return;
	memcpy(room(p, s.n), s.p, s.n);
	p->n += s.n;
}

void mk_pack_usec(struct mk_pack *p, mk_usec at)
{
	mk_pack_int(p, at != 0 ? mk_wall_ms() * 1000 + (at - mk_now_usec()) : 0);
}

void mk_pack_jid(struct mk_pack *p, const struct mk_jid *j)
{
	mk_pack_str(p, j != NULL ? mk_strz(mk_jid_full(j)) : MK_STR_NONE);
}

void mk_pack_elem(struct mk_pack *p, const struct mk_elem *e)
{
	struct mk_arena *a = e != NULL ? mk_arena_new() : NULL;

	mk_pack_str(p, e != NULL ? mk_elem_write(a, e) : MK_STR_NONE);
	mk_arena_free(&a);
}

void mk_pack_stanza(struct mk_pack *p, const struct mk_stanza *s)
{
	struct mk_arena *a;

	mk_pack_int(p, s != NULL ? mk_stanza_uid(s) : 0);
	if (s == NULL)
		return;
	if (p->is_local) {
		MK_GROW(p->stanzas, p->stanzas_n + 1);
		mk_pack_int(p, p->stanzas_n);
		p->stanzas[p->stanzas_n++] = mk_stanza_ref(s);
		return;
	}
	mk_pack_int(p, mk_stanza_time(s));
	mk_pack_int(p, mk_stanza_is_renamed(s));
	a = mk_arena_new();
	mk_pack_str(p, mk_stanza_is_compact(s) ? mk_stanza_write(a, s) : mk_elem_write(a, s->root));
	mk_arena_free(&a);
}

#define PART_HEAD 4

size_t mk_pack_part(struct mk_pack *p)
{
	room(p, PART_HEAD);
	p->n += PART_HEAD;
	return p->n;
}

void mk_pack_part_end(struct mk_pack *p, size_t part)
{
	uint32_t n = (uint32_t)(p->n - part);

	mk_assert(part >= PART_HEAD && part <= p->n && p->n - part <= UINT32_MAX);
	for (int i = 0; i < PART_HEAD; i++)
		p->p[part - PART_HEAD + (size_t)i] = (char)(n >> 8 * i);
}

void mk_pack_part_drop(struct mk_pack *p, size_t part)
{
	mk_assert(part >= PART_HEAD && part <= p->n);
	p->n = part - PART_HEAD;
}

void mk_pack_fd(struct mk_pack *p, int fd)
{
	MK_GROW(p->fds, p->fds_n + 1);
	mk_pack_int(p, p->fds_n);
	p->fds[p->fds_n++] = fd;
}

/* ---- reading ------------------------------------------------------------------- */

bool mk_unpack_ok(const struct mk_unpack *u) { return !u->has_failed; }
void mk_unpack_fail(struct mk_unpack *u) { u->has_failed = true; }

static size_t left(const struct mk_unpack *u) { return (size_t)(u->end - u->p); }

static uint64_t take_number(struct mk_unpack *u)
{
	uint64_t v = 0;

	for (unsigned shift = 0; shift < 64 && u->p < u->end && !u->has_failed; shift += 7) {
		uint8_t b = (uint8_t)*u->p++;
		if (shift == 63 && b > 1)
			break;
		v |= (uint64_t)(b & 0x7f) << shift;
		if (b < 0x80)
			return v;
	}
	u->has_failed = true;
	return 0;
}

int64_t mk_unpack_int(struct mk_unpack *u, int64_t min, int64_t max)
{
	uint64_t z = take_number(u);
	int64_t v = (int64_t)(z >> 1 ^ (z & 1 ? UINT64_MAX : 0));

	if (v < min || v > max)
		u->has_failed = true;
	return u->has_failed ? min : v;
}

uint32_t mk_unpack_count(struct mk_unpack *u)
{
	int64_t n = mk_unpack_int(u, 0, UINT32_MAX);

	if ((uint64_t)n > left(u))
		u->has_failed = true;
	return u->has_failed ? 0 : (uint32_t)n;
}

struct mk_str mk_unpack_str(struct mk_unpack *u)
{
	uint64_t n = take_number(u);
	struct mk_str s = MK_STR_NONE;

	if (n > 0 && n - 1 > left(u))
		u->has_failed = true;
	if (n == 0 || u->has_failed)
		return s;
	s = (struct mk_str){ u->p, (size_t)n - 1 };
	u->p += s.n;
	return s;
}

mk_usec mk_unpack_usec(struct mk_unpack *u)
{
	/* Within a century of today, so that nobody's sums overflow. */
	const int64_t most = INT64_C(100) * 366 * 86400 * 1000000;
	int64_t wall = mk_unpack_int(u, INT64_MIN, INT64_MAX), now = mk_wall_ms() * 1000;

	if (wall == 0 || u->has_failed)
		return 0;
	if (wall < now - most || wall > now + most) {
		u->has_failed = true;
		return 0;
	}
	return mk_now_usec() + (wall - now);
}

struct mk_jid *mk_unpack_jid(struct mk_unpack *u)
{
	struct mk_str s = mk_unpack_str(u);
	struct mk_jid *j = NULL;

	if (s.p != NULL && mk_jid_parse(s, &j) < 0)
		u->has_failed = true;
	return j;
}

struct mk_elem *mk_unpack_elem(struct mk_unpack *u, struct mk_arena *a)
{
	struct mk_str s = mk_unpack_str(u);
	struct mk_elem *e = NULL;

	if (s.p != NULL && mk_elem_read(a, s, &e) < 0)
		u->has_failed = true;
	return e;
}

struct mk_stanza *mk_unpack_stanza(struct mk_unpack *u)
{
	int64_t uid = mk_unpack_int(u, 0, INT64_MAX), time_ms;
	struct mk_stanza *s;
	struct mk_str xml;
	bool is_renamed;

	if (uid == 0)
		return NULL;
	if (u->local != NULL) {
		int64_t k = mk_unpack_int(u, 0, (int64_t)u->local->stanzas_n - 1);

		if (u->has_failed)
			return NULL;
		mk_stanza_seal(u->local->stanzas[k]);
		return mk_stanza_ref(u->local->stanzas[k]);
	}
	time_ms = mk_unpack_int(u, INT64_MIN, INT64_MAX);
	is_renamed = mk_unpack_int(u, 0, 1);
	xml = mk_unpack_str(u);
	s = u->has_failed ? NULL : mk_moved_stanza(uid, time_ms, is_renamed, xml);
	if (s == NULL)
		u->has_failed = true;
	return s;
}

struct mk_unpack mk_unpack_part(struct mk_unpack *u)
{
	struct mk_unpack part = *u;
	uint32_t n = 0;

	if (left(u) < PART_HEAD) {
		u->has_failed = true;
	} else {
		for (int i = 0; i < PART_HEAD; i++)
			n |= (uint32_t)(uint8_t)u->p[i] << 8 * i;
		if (n > left(u) - PART_HEAD)
			u->has_failed = true;
	}
	if (u->has_failed) {
		part.has_failed = true;
		part.end = part.p;
		return part;
	}
	part.p = u->p + PART_HEAD;
	part.end = u->p = part.p + n;
	return part;
}

int mk_unpack_fd(struct mk_unpack *u)
{
	int64_t at = mk_unpack_int(u, 0, UINT32_MAX);
	int fd = -1;

	if (!u->has_failed && at < u->fds_n) {
		fd = u->fds[at];
		u->fds[at] = -1;
	}
	if (fd < 0)
		u->has_failed = true;
	return fd;
}

void mk_unpack_close(const struct mk_unpack *u)
{
	for (uint32_t k = 0; k < u->fds_n; k++)
		if (u->fds[k] >= 0)
			close(u->fds[k]);
}
