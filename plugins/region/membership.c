/*
 * membership.c - who this region is and which others exist, as it is stored and sent
 */
#include "membership.h"

#include <arpa/inet.h>
#include <stdio.h>

#define FORMAT 1
#define LOWER "abcdefghijklmnopqrstuvwxyz"
#define UPPER "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
#define DIGITS "0123456789"
/* Far from an overflow, whatever is added to it. */
#define STAMP_MAX (INT64_MAX / 2)

struct membership *membership_new(void)
{
	return mk_alloc(sizeof(struct membership));
}

void membership_free(struct membership **m)
{
	if (*m != NULL)
		explicit_bzero(*m, offsetof(struct membership, member));
	mk_free(*m);
	*m = NULL;
}

/* ---- names and addresses -------------------------------------------------------------- */

static bool consists_of(struct mk_str s, const char *allowed)
{
	for (size_t k = 0; k < s.n; k++)
		if (s.p[k] == '\0' || strchr(allowed, s.p[k]) == NULL)
			return false;
	return s.n > 0;
}

bool name_is_valid(struct mk_str name)
{
	return name.n < REGION_NAME && consists_of(name, LOWER DIGITS "-") && name.p[0] >= 'a';
}

static bool copy(struct mk_str s, char *out, size_t size)
{
	if (s.n >= size)
		return false;
	memcpy(out, s.p, s.n);
	out[s.n] = '\0';
	return true;
}

static bool copy_ipv6(struct mk_str s, char out[HOST_MAX])
{
	struct in6_addr parsed;

	return consists_of(s, "abcdefABCDEF" DIGITS ":.") && copy(s, out, HOST_MAX) &&
		inet_pton(AF_INET6, out, &parsed) == 1;
}

static bool copy_host(struct mk_str s, char out[HOST_MAX])
{
	if (s.n > 2 && s.p[0] == '[' && s.p[s.n - 1] == ']')
		return copy_ipv6((struct mk_str){ s.p + 1, s.n - 2 }, out);
	return consists_of(s, LOWER UPPER DIGITS "._-") && copy(s, out, HOST_MAX);
}

static bool address_parse(struct mk_str s, struct address *out)
{
	const char *colon = memrchr(s.p, ':', s.n);
	int64_t port;
	size_t host_n;

	out->port = REGION_PORT;
	if (copy_host(s, out->host) || copy_ipv6(s, out->host))
		return true;
	if (colon == NULL)
		return false;
	host_n = (size_t)(colon - s.p);
	if (mk_parse_int((struct mk_str){ colon + 1, s.n - host_n - 1 }, 1, UINT16_MAX, &port) < 0)
		return false;
	out->port = (uint16_t)port;
	return copy_host((struct mk_str){ s.p, host_n }, out->host);
}

bool address_next(struct mk_str *list, struct address *out)
{
	struct mk_str first = { list->p, 0 };
	size_t taken;

	if (list->n == 0)
		return false;
	while (first.n < list->n && first.p[first.n] != ',' && first.p[first.n] != '\n')
		first.n++;
	taken = first.n < list->n ? first.n + 1 : first.n;
	*list = (struct mk_str){ list->p + taken, list->n - taken };
	return address_parse(first, out);
}

bool addresses_format(struct mk_str list, char out[ADDRESSES_MAX + 1])
{
	struct address a;
	size_t n = 0;

	do {
		if (!address_next(&list, &a))
			return false;
		n += (size_t)snprintf(out + n, ADDRESSES_MAX + 1 - n,
			strchr(a.host, ':') != NULL ? "%s[%s]:%u" : "%s%s:%u", n > 0 ? "," : "", a.host,
			(unsigned)a.port);
	} while (n <= ADDRESSES_MAX && list.n > 0);
	return n <= ADDRESSES_MAX;
}

void subject_format(char out[HOST_MAX], region_id number, int64_t generation)
{
	snprintf(out, HOST_MAX, "%lld.%u." REGION_HOST, (long long)generation, (unsigned)number);
}

bool subject_parse(const char *subject, region_id *number_out, int64_t *generation_out)
{
	struct mk_str generation = { subject, strcspn(subject, ".") }, number;
	int64_t n;

	if (subject[generation.n] == '\0')
		return false;
	number.p = subject + generation.n + 1;
	number.n = strcspn(number.p, ".");
	if (!mk_streq(number.p + number.n, "." REGION_HOST) || mk_parse_int(number, 1, REGION_MAX, &n) < 0 ||
	    mk_parse_int(generation, 1, STAMP_MAX, generation_out) < 0)
		return false;
	*number_out = (region_id)n;
	return true;
}

/* ---- as bytes ------------------------------------------------------------------------- */

static int64_t get_stamp(struct reader *r)
{
	uint64_t v = get_u64(r);

	r->is_bad |= v == 0 || v > STAMP_MAX;
	return r->is_bad ? 0 : (int64_t)v;
}

static region_id get_number(struct reader *r)
{
	region_id number = get_u8(r);

	r->is_bad |= number == REGION_NONE || number > REGION_MAX;
	return r->is_bad ? REGION_NONE : number;
}

static void get_pem(struct reader *r, char out[PEM_MAX])
{
	copy(get_text(r, PEM_MAX - 1), out, PEM_MAX);
}

static void get_secret(struct reader *r, uint8_t out[MK_SERVER_SECRET])
{
	struct mk_str secret = get_bytes(r, MK_SERVER_SECRET);

	memcpy(out, secret.p, secret.n);
}

static void put_signing(struct mk_buf *w, const struct signing *s)
{
	put_u64(w, (uint64_t)s->version);
	put_u8(w, s->stage);
	put_bytes(w, (struct mk_str){ (const char *)s->current, MK_SERVER_SECRET });
	put_bytes(w, (struct mk_str){ (const char *)s->other, MK_SERVER_SECRET });
}

static void get_signing(struct reader *r, struct signing *s)
{
	s->version = get_stamp(r);
	s->stage = get_u8(r);
	r->is_bad |= s->stage > SIGNING_CHANGED;
	get_secret(r, s->current);
	get_secret(r, s->other);
}

/* Each member is a string of its own, so that it can get more fields. The primary's may have the secrets. */
void membership_put_members(struct mk_buf *w, const struct membership *m)
{
	struct mk_buf one = { 0 };
	uint8_t count = 0;

	for (region_id k = 1; k <= REGION_MAX; k++)
		count += m->member[k].generation != 0;
	put_u8(w, count);
	for (region_id k = 1; k <= REGION_MAX; k++) {
		const struct member *x = &m->member[k];
		if (x->generation == 0)
			continue;
		one.n = 0;
		put_u8(&one, k);
		put_u64(&one, (uint64_t)x->generation);
		put_u64(&one, (uint64_t)x->version);
		put_str(&one, mk_strz(x->name));
		put_str(&one, mk_strz(x->addresses));
		if (k == REGION_PRIMARY && m->signing.version != 0)
			put_signing(&one, &m->signing);
		put_str(w, writer_str(&one));
	}
	mk_buf_free_secret(&one);
}

static bool get_member(struct reader *r, struct membership *m)
{
	struct member *x = &m->member[get_number(r)];
	struct mk_str name;

	x->generation = get_stamp(r);
	x->version = get_stamp(r);
	name = get_text(r, REGION_NAME - 1);
	if (!name_is_valid(name) || !copy(name, x->name, REGION_NAME) ||
	    !addresses_format(get_text(r, ADDRESSES_MAX), x->addresses))
		return false;
	if (x == &m->member[REGION_PRIMARY] && r->n != 0)
		get_signing(r, &m->signing);
	return !r->is_bad;
}

bool membership_get_members(struct reader *r, struct membership *m)
{
	for (uint8_t count = get_u8(r); count > 0 && !r->is_bad; count--) {
		struct reader one = reader_of(get_str(r, r->n));
		r->is_bad |= !get_member(&one, m);
	}
	return !r->is_bad;
}

void membership_put(struct mk_buf *w, const struct membership *m)
{
	const struct identity *own = &m->own;

	put_u8(w, FORMAT);
	membership_put_members(w, m);
	put_u8(w, own->number);
	put_u64(w, (uint64_t)own->generation);
	put_str(w, mk_strz(own->ca));
	put_str(w, mk_strz(own->ca_key));
	put_str(w, mk_strz(own->certificate));
	put_str(w, mk_strz(own->key));
	put_bytes(w, (struct mk_str){ (const char *)own->secret, MK_SERVER_SECRET });
}

bool membership_get(struct reader *r, struct membership *m)
{
	struct identity *own = &m->own;

	if (get_u8(r) != FORMAT || !membership_get_members(r, m))
		return false;
	own->number = get_number(r);
	own->generation = get_stamp(r);
	get_pem(r, own->ca);
	get_pem(r, own->ca_key);
	get_pem(r, own->certificate);
	get_pem(r, own->key);
	get_secret(r, own->secret);
	return !r->is_bad && m->member[own->number].generation != 0 &&
		m->member[REGION_PRIMARY].generation != 0;
}

/* ---- the members ---------------------------------------------------------------------- */

int64_t later_than(int64_t stamp)
{
	int64_t now = mk_wall_ms();

	return now > stamp ? now : stamp + 1;
}

bool membership_merge(struct membership *into, const struct membership *from)
{
	bool has_changed = from->signing.version > into->signing.version;

	if (has_changed)
		into->signing = from->signing;
	for (region_id k = 1; k <= REGION_MAX; k++) {
		struct member *old = &into->member[k];
		const struct member *x = &from->member[k];
		int64_t generation = x->generation > old->generation ? x->generation : old->generation;

		has_changed |= generation != old->generation || x->version > old->version;
		if (x->version > old->version)
			*old = *x;
		old->generation = generation;
	}
	return has_changed;
}

region_id membership_find(const struct membership *m, struct mk_str name)
{
	for (region_id k = 1; k <= REGION_MAX; k++)
		if (m->member[k].generation != 0 && m->member[k].generation < GENERATION_REMOVED &&
		    mk_str_eqz(name, m->member[k].name))
			return k;
	return REGION_NONE;
}
