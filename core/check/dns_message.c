/*
 * check/dns_message.c - writes DNS queries and reads their answers
 */
#include "check/dns.h"

#include <arpa/inet.h>
#include <ctype.h>
#include "base/ban.h"

#define NAME_BYTES   254
#define LABEL_BYTES  63
#define POINTERS_MAX 32
#define RECORD_HEAD  10                /* type, class, TTL, length              */
#define MALFORMED    "the resolver's answer is malformed"

enum { NO_ERROR = 0, SERVER_FAILURE = 2, NO_SUCH_NAME = 3 };

struct message { const uint8_t *p; size_t n; };

static uint16_t get16(const uint8_t *p)
{
	return (uint16_t)(p[0] << 8 | p[1]);
}

size_t mk_dns_write_query(const char *name, enum mk_dns_type type, uint8_t out[MK_DNS_QUERY_MAX])
{
	size_t at = MK_DNS_HEADER;

	if (strlen(name) >= NAME_BYTES)
		return 0;
	memset(out, 0, MK_DNS_QUERY_MAX);
	mk_random(out, 2);
	out[2] = 1;                    /* recursion desired                     */
	out[5] = 1;                    /* one question                          */
	while (*name != '\0') {
		size_t n = strcspn(name, ".");

		if (n == 0 || n > LABEL_BYTES)
			return 0;
		out[at] = (uint8_t)n;
		memcpy(out + at + 1, name, n);
		at += n + 1;
		name += n + (name[n] == '.');
	}
	out[at + 1] = (uint8_t)(type >> 8);
	out[at + 2] = (uint8_t)type;
	out[at + 4] = 1;               /* class IN                              */
	return at + 5;
}

static char host_char(uint8_t c)
{
	return (char)(c < 128 && (isalnum(c) || c == '-' || c == '_') ? tolower(c) : '?');
}

/* Returns the offset behind the name, or 0. */
static size_t read_name(const struct message *m, size_t at, char out[NAME_BYTES])
{
	size_t end = 0, used = 0;
	unsigned pointers = 0;

	while (at < m->n && m->p[at] != 0) {
		size_t n = m->p[at];

		if (n >= 0xc0 && at + 1 < m->n && pointers++ < POINTERS_MAX) {
			end = end != 0 ? end : at + 2;
			at = get16(m->p + at) & 0x3fffU;
			continue;
		}
		if (n > LABEL_BYTES || at + n >= m->n || used + n + 1 >= NAME_BYTES)
			return 0;
		if (used != 0)
			out[used++] = '.';
		for (at++; n > 0; n--)
			out[used++] = host_char(m->p[at++]);
	}
	out[used] = '\0';
	if (at >= m->n)
		return 0;
	return end != 0 ? end : at + 1;
}

/* RFC 8659 4.1, 4.2. Returns the tag. A malformed issuer gets a '?', and so matches no CA. */
static const char *read_caa(struct mk_arena *a, const uint8_t *p, size_t n, char issuer[NAME_BYTES])
{
	const uint8_t *value = p + 2 + p[1], *end = value;
	char *tag = mk_arena_alloc(a, p[1] + 1U);
	size_t used = 0;

	for (size_t i = 0; i < p[1]; i++)
		tag[i] = host_char(p[2 + i]);
	while (end < p + n && *end != ';')
		end++;
	while (value < end && isblank(*value))
		value++;
	while (value < end && isblank(end[-1]))
		end--;
	for (; value < end && used < NAME_BYTES - 1; value++)
		issuer[used++] = (char)(*value == '.' ? '.' : host_char(*value));
	issuer[used] = '\0';
	return tag;
}

static struct mk_dns_record *read_data(struct mk_arena *a, const struct message *m, size_t at, size_t n,
	enum mk_dns_type type)
{
	struct mk_dns_record *r = mk_arena_alloc(a, sizeof *r);
	const uint8_t *p = m->p + at;
	char host[NAME_BYTES] = "";

	if ((type == MK_DNS_A && n == 4) || (type == MK_DNS_AAAA && n == 16))
		inet_ntop(n == 4 ? AF_INET : AF_INET6, p, host, sizeof host);
	else if (type == MK_DNS_SRV && n > 6 && read_name(m, at + 6, host) == at + n)
		r->port = get16(p + 4);
	else if (type == MK_DNS_TLSA && n > 3)
		r->tlsa = (struct mk_names_tlsa){ p[0], p[1], p[2],
			{ memcpy(mk_arena_alloc(a, n), p + 3, n - 3), n - 3 } };
	else if (type == MK_DNS_CAA && n > 2 && p[1] <= n - 2)
		r->tag = read_caa(a, p, n, host);
	else
		return NULL;
	r->host = mk_arena_strdup(a, host);
	return r;
}

static const char *read_records(struct mk_arena *a, const struct message *m, enum mk_dns_type type,
	struct mk_dns_answer *answer)
{
	struct mk_dns_record **tail = &answer->records;
	char name[NAME_BYTES];
	size_t at = read_name(m, MK_DNS_HEADER, name);

	if (at == 0 || get16(m->p + 4) != 1)
		return MALFORMED;
	at += 4;
	for (unsigned left = get16(m->p + 6); left > 0; left--) {
		size_t n;

		at = read_name(m, at, name);
		if (at == 0 || at + RECORD_HEAD > m->n)
			return MALFORMED;
		n = get16(m->p + at + 8);
		if (at + RECORD_HEAD + n > m->n)
			return MALFORMED;
		answer->is_alias |= get16(m->p + at) == MK_DNS_CNAME;
		if (get16(m->p + at) == type) {
			*tail = read_data(a, m, at + RECORD_HEAD, n, type);
			if (*tail == NULL)
				return MALFORMED;
			tail = &(*tail)->next;
		}
		at += RECORD_HEAD + n;
	}
	return NULL;
}

struct mk_dns_answer mk_dns_read_answer(struct mk_arena *a, const uint8_t *p, size_t n, enum mk_dns_type type)
{
	struct mk_dns_answer answer = { 0 };

	if (n < MK_DNS_HEADER)
		answer.error = MALFORMED;
	else if ((p[3] & 0x0f) == NO_ERROR)
		answer.error = read_records(a, &(struct message){ p, n }, type, &answer);
	else if ((p[3] & 0x0f) == SERVER_FAILURE)
		answer.error = "SERVFAIL (the zone's servers are down, or its DNSSEC signatures are wrong)";
	else if ((p[3] & 0x0f) != NO_SUCH_NAME)
		answer.error = "the resolver refuses the query";
	if (answer.error != NULL)
		answer.records = NULL;
	return answer;
}
