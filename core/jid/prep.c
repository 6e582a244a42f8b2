/*
 * jid/prep.c - preparing the parts of an address
 *
 * Any thread. Nearly all addresses are ASCII: for those a table says what the
 * profile would say, and no library is asked. The test compares both for every
 * ASCII character.
 */
#include "jid/prep.h"

#include <meerkat/jid.h>

#include <arpa/inet.h>
#include <stdatomic.h>

#include "jid/idna.h"
#include "jid/profile.h"
#include "base/ban.h"

#define DNS_NAME_MAX 253               /* characters (RFC 1035 2.3.4) */

enum {
	IN_LOCAL = 1,                  /* allowed in a localpart                */
	IN_LABEL = 2,                  /* letter, digit, hyphen                 */
	IN_RESOURCE = 4,
};
#define L IN_LOCAL
#define A (IN_LOCAL | IN_LABEL | IN_RESOURCE)
#define B (IN_LOCAL | IN_RESOURCE)
#define R IN_RESOURCE
static const uint8_t ascii[128] = {
	0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0,
	0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0,
	/*  !  "  #  $  %  &  '  (  )  *  +  ,  -  .  / */
	R, B, R, B, B, B, R, R, B, B, B, B, B, A, B, R,
	A, A, A, A, A, A, A, A, A, A, R, B, R, B, R, B,
	R, A, A, A, A, A, A, A, A, A, A, A, A, A, A, A,
	A, A, A, A, A, A, A, A, A, A, A, B, B, B, B, B,
	B, A, A, A, A, A, A, A, A, A, A, A, A, A, A, A,
	A, A, A, A, A, A, A, A, A, A, A, B, B, B, B, 0,
};
#undef L
#undef A
#undef B
#undef R

static inline char lower(char c)
{
	return c >= 'A' && c <= 'Z' ? (char)(c + 32) : c;
}

/* The ASCII way: n, or -MK_EJID, or 0 if s is not all ASCII. */
static int plain(struct mk_str s, uint8_t allowed, bool fold, char *out)
{
	uint8_t all = 0, ok = allowed;

	for (size_t i = 0; i < s.n; i++)
		all |= (uint8_t)s.p[i];
	if (all & 0x80)
		return 0;
	if (s.n > MK_JID_PART_MAX)
		return -MK_EJID;
	for (size_t i = 0; i < s.n; i++) {
		ok &= ascii[(uint8_t)s.p[i]];
		out[i] = fold ? lower(s.p[i]) : s.p[i];
	}
	return ok ? (int)s.n : -MK_EJID;
}

int mk_prep_local(struct mk_str s, char *out)
{
	if (s.n == 0 || s.n > MK_PREP_RAW_MAX)
		return -MK_EJID;
	int r = plain(s, IN_LOCAL, true, out);
	if (r != 0)
		return r;
	r = mk_prep_profile(s, stringprep_xmpp_nodeprep, STRINGPREP_NO_UNASSIGNED, out);
	if (r > 0)
		return r;
	/* Nodeprep refuses an Arabic or Hebrew name that ends with a digit. RFC 7622
	 * 3.3.1 allows it: its rule is that of host names. */
	r = mk_prep_profile(s, stringprep_xmpp_nodeprep,
		STRINGPREP_NO_UNASSIGNED | STRINGPREP_NO_BIDI, out);
	return r > 0 && mk_idna_direction_ok((struct mk_str){ out, (size_t)r }) ? r : -MK_EJID;
}

int mk_prep_resource(struct mk_str s, char *out)
{
	if (s.n == 0 || s.n > MK_PREP_RAW_MAX)
		return -MK_EJID;
	int r = plain(s, IN_RESOURCE, false, out);
	/* Code points that came after Unicode 3.2, and Arabic or Hebrew beside Latin letters,
	 * digits and emoji, are what people put into nicknames: RFC 7622 3.4 allows them. */
	return r != 0 ? r : mk_prep_profile(s, stringprep_xmpp_resourceprep, STRINGPREP_NO_BIDI, out);
}

/* ---- domainpart ------------------------------------------------------------- */

static int prep_ipv6(struct mk_str s, char *out)
{
	char text[INET6_ADDRSTRLEN];
	struct in6_addr addr;

	if (s.n < 4 || s.n - 2 >= sizeof text || s.p[s.n - 1] != ']')
		return -MK_EJID;
	memcpy(text, s.p + 1, s.n - 2);
	text[s.n - 2] = '\0';
	if (strlen(text) != s.n - 2 || inet_pton(AF_INET6, text, &addr) != 1 ||
	    inet_ntop(AF_INET6, &addr, text, sizeof text) == NULL)
		return -MK_EJID;
	size_t n = strlen(text);
	out[0] = '[';
	memcpy(out + 1, text, n);
	out[n + 1] = ']';
	return (int)n + 2;
}

/* Bytes of a label separator at p: '.', U+3002, U+FF0E, U+FF61 (RFC 3490
 * 3.1); 0 if there is none. */
static size_t dot_at(const char *p, size_t n)
{
	if (p[0] == '.')
		return 1;
	if (n >= 3 && (memcmp(p, "\xe3\x80\x82", 3) == 0 || memcmp(p, "\xef\xbc\x8e", 3) == 0 ||
	               memcmp(p, "\xef\xbd\xa1", 3) == 0))
		return 3;
	return 0;
}

enum { UNDECIDED, REFUSED, ALLOWED };
static _Atomic int underscores;

void mk_prep_decide_underscores(bool are_allowed)
{
	int before = UNDECIDED;

	atomic_compare_exchange_strong(&underscores, &before, are_allowed ? ALLOWED : REFUSED);
}

/* s is ASCII, and not empty. */
static int prep_ascii_label(struct mk_str s, char *out)
{
	if (s.n > MK_LABEL_MAX || s.p[0] == '-' || s.p[s.n - 1] == '-')
		return -MK_EJID;
	for (size_t i = 0; i < s.n; i++) {
		if (s.p[i] == '_' ? underscores != ALLOWED : !(ascii[(uint8_t)s.p[i]] & IN_LABEL))
			return -MK_EJID;
		out[i] = lower(s.p[i]);
	}
	return (int)s.n;
}

typedef int label_fn(struct mk_str s, char *out);

/* Each label: what is plain here, all else by fn. */
static int prep_labels(struct mk_str s, label_fn *fn, char *out)
{
	char label[MK_JID_PART_MAX];
	size_t n = 0;

	for (size_t i = 0; i < s.n;) {
		size_t k = i, dot = 0;
		bool plain_label;
		int r;

		while (k < s.n && (dot = dot_at(s.p + k, s.n - k)) == 0)
			k++;
		struct mk_str part = { s.p + i, k - i };
		if (part.n == 0)
			return -MK_EJID;
		plain_label = !(part.n >= 4 && part.p[2] == '-' && part.p[3] == '-');
		for (size_t j = 0; j < part.n; j++)
			plain_label &= (uint8_t)part.p[j] < 0x80;
		r = plain_label ? prep_ascii_label(part, label) : fn(part, label);
		if (r <= 0)
			return -MK_EJID;
		if (n + (n > 0) + (size_t)r > MK_JID_PART_MAX)
			return -MK_EJID;
		if (n > 0)
			out[n++] = '.';
		memcpy(out + n, label, (size_t)r);
		n += (size_t)r;
		i = k + dot;
	}
	return n > 0 ? (int)n : -MK_EJID;
}

int mk_prep_domain_ascii(struct mk_str s, char *out)
{
	if (s.n == 0 || s.n > MK_JID_PART_MAX)
		return -MK_EJID;
	if (s.p[0] == '[') {
		memcpy(out, s.p, s.n);
		return (int)s.n;
	}
	return prep_labels(s, mk_idna_a_label, out);
}

int mk_domain_ascii(struct mk_str domain, char out[DNS_NAME_MAX + 1])
{
	char text[MK_JID_PART_MAX];
	int r = mk_prep_domain_ascii(domain, text);

	if (r <= 0 || r > DNS_NAME_MAX)
		return -MK_EJID;
	memcpy(out, text, (size_t)r);
	out[r] = '\0';
	return r;
}

/* ---- names of before IDNA2008 ----------------------------------------------- */

static _Atomic(mk_prep_former_fn *) is_former;

void mk_prep_set_former(mk_prep_former_fn *fn)
{
	atomic_store(&is_former, fn);
}

int mk_prep_former_domain(struct mk_str s, unsigned which, char *out)
{
	char ascii[MK_JID_PART_MAX];
	int r;

	if (which == 0)                /* typed as it is                    */
		return prep_labels(s, mk_idna_label_2003, out);
	r = prep_labels(s, mk_idna_a_label, which == 1 ? ascii : out);
	if (r > 0 && which == 1)       /* typed as DNS has it               */
		r = prep_labels((struct mk_str){ ascii, (size_t)r }, mk_idna_label_2003, out);
	return r;
}

/* The n bytes at out, or in their place the form under which the domain is known. */
static int or_former(char *out, int n)
{
	mk_prep_former_fn *fn = atomic_load_explicit(&is_former, memory_order_acquire);
	char text[MK_JID_PART_MAX];

	for (unsigned k = 0; fn != NULL && k < MK_PREP_FORMER_MAX; k++) {
		int r = mk_prep_former_domain((struct mk_str){ out, (size_t)n }, k, text);
		if (r > 0 && fn((struct mk_str){ text, (size_t)r })) {
			memcpy(out, text, (size_t)r);
			return r;
		}
	}
	return n;
}

/* is_plain_out: no label of it can have a former form. */
static int prep_domain(struct mk_str s, char *out, bool *is_plain_out)
{
	size_t i, label = 0;
	bool ok = true;

	*is_plain_out = true;
	if (s.n == 0 || s.n > MK_PREP_RAW_MAX)
		return -MK_EJID;
	if (s.p[0] == '[')
		return prep_ipv6(s, out);
	/* Plain host names in one go; anything unusual, wrong or not, is left to
	 * the thorough way. */
	size_t n = s.n - (s.p[s.n - 1] == '.');
	for (i = 0; i < n && i < MK_JID_PART_MAX && ok; i++) {
		uint8_t c = (uint8_t)s.p[i];
		if (c == '.') {
			ok = i - label <= MK_LABEL_MAX && mk_idna_is_ldh(s.p + label, i - label);
			label = i + 1;
		} else {
			ok = c < 0x80 && ascii[c] & IN_LABEL &&
			     !(c == '-' && i - label == 3 && s.p[i - 1] == '-');
		}
		out[i] = lower((char)c);
	}
	if (ok && i == n && n - label <= MK_LABEL_MAX && mk_idna_is_ldh(s.p + label, n - label))
		return (int)n;
	*is_plain_out = false;
	return prep_labels(s, mk_idna_label, out);
}

int mk_prep_domain(struct mk_str s, char *out)
{
	bool is_plain;
	int r = prep_domain(s, out, &is_plain);

	return is_plain || r < 0 ? r : or_former(out, r);
}

int mk_prep_domain_name(struct mk_str s, char *out)
{
	bool is_plain;

	return prep_domain(s, out, &is_plain);
}
