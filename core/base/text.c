/*
 * base/text.c - bytes as text: base64, numbers, UTF-8, names of errors
 *
 * Any thread; no state.
 */
#include <limits.h>
#include <nettle/base64.h>
#include "base/assert.h"
#include <meerkat/types.h>
#include "base/ban.h"

const char *mk_strerror(int err)
{
	switch (err < 0 ? -err : err) {
	case 0: return "no error";
	case MK_EINVAL: return "invalid";
	case MK_ENOENT: return "no such thing";
	case MK_EEXIST: return "exists already";
	case MK_ECONFLICT: return "held by somebody else";
	case MK_ELIMIT: return "limit reached";
	case MK_EJID: return "not a JID";
	case MK_EXML: return "not well-formed";
	case MK_EAUTH: return "wrong credentials";
	case MK_EPERM: return "not allowed";
	case MK_EAGAIN: return "not now, try again";
	case MK_EIO: return "input or output failed";
	case MK_ECLOSED: return "the other side is gone";
	case MK_EVERSION: return "made for another version";
	case MK_ETIMEOUT: return "took too long";
	default: return "unknown error";
	}
}

bool mk_equal_ct(const void *a, const void *b, size_t n)
{
	const volatile unsigned char *x = a, *y = b;
	unsigned char diff = 0;

	for (size_t i = 0; i < n; i++)
		diff |= x[i] ^ y[i];
	return diff == 0;
}

size_t mk_base64_encode(char *out, const void *p, size_t n)
{
	base64_encode_raw(out, n, p);
	out[BASE64_ENCODE_RAW_LENGTH(n)] = '\0';
	return BASE64_ENCODE_RAW_LENGTH(n);
}

size_t mk_percent_encode(char *out, struct mk_str s, const char *also)
{
	static const char digits[] = "0123456789ABCDEF";
	char *o = out;

	for (size_t i = 0; i < s.n; i++) {
		unsigned char c = (unsigned char)s.p[i];

		if ((c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
		    (c != '\0' && (strchr("-._~", c) != NULL || strchr(also, c) != NULL))) {
			*o++ = (char)c;
		} else {
			*o++ = '%';
			*o++ = digits[c >> 4];
			*o++ = digits[c & 15];
		}
	}
	*o = '\0';
	return (size_t)(o - out);
}

/* Of the n bytes, `digits` must be digits or padding. nettle skips all white space and takes "A===", but
 * then the result is too short for that number. */
static int decode(void *out, const char *p, size_t n, size_t digits)
{
	struct base64_decode_ctx c;
	size_t out_n = digits / 4 * 3;

	if (digits % 4 != 0 || digits > INT_MAX)
		return -MK_EINVAL;
	base64_decode_init(&c);
	if (!base64_decode_update(&c, &out_n, out, n, p) || !base64_decode_final(&c))
		return -MK_EINVAL;
	return BASE64_ENCODE_RAW_LENGTH(out_n) == digits ? (int)out_n : -MK_EINVAL;
}

int mk_base64_decode(void *out, const char *p, size_t n) { return decode(out, p, n, n); }

int mk_base64_decode_lines(void *out, const char *p, size_t n)
{
	size_t digits = n;

	for (size_t i = 0; i < n; i++)
		digits -= p[i] == ' ' || p[i] == '\t' || p[i] == '\r' || p[i] == '\n';
	return decode(out, p, n, digits);
}

int mk_parse_int(struct mk_str s, int64_t min, int64_t max, int64_t *out)
{
	bool negative = false;
	uint64_t v = 0, limit;
	size_t i = 0;
	int64_t r;

	if (s.n > 0 && s.p[0] == '-' && min < 0) {
		negative = true;
		i = 1;
	}
	if (i == s.n)
		return -MK_EINVAL;
	limit = negative ? (uint64_t)INT64_MAX + 1 : INT64_MAX;
	for (; i < s.n; i++) {
		unsigned d = (unsigned)(unsigned char)s.p[i] - '0';

		if (d > 9 || v > (limit - d) / 10)
			return -MK_EINVAL;
		v = v * 10 + d;
	}
	/* -(2^63) has no positive counterpart. */
	r = !negative ? (int64_t)v : v == 0 ? 0 : -(int64_t)(v - 1) - 1;
	if (r < min || r > max)
		return -MK_EINVAL;
	*out = r;
	return 0;
}

/* Whether all is ASCII, as most is. The last bytes may be looked at twice. */
static bool is_ascii(const char *p, size_t n)
{
	uint64_t a, b, high = 0;

	if (n < 8) {
		for (size_t i = 0; i < n; i++)
			high |= (unsigned char)p[i];
		return (high & 0x80) == 0;
	}
	for (size_t i = 0; i + 16 <= n; i += 16) {
		memcpy(&a, p + i, 8);
		memcpy(&b, p + i + 8, 8);
		high |= a | b;
	}
	memcpy(&a, p + n - 8, 8);
	memcpy(&b, p + (n < 16 ? 0 : n - 16), 8);
	high |= a | b;
	return (high & UINT64_C(0x8080808080808080)) == 0;
}

/* RFC 3629 4: no overlong forms, no surrogates, nothing above U+10FFFF. Not libunistring's u8_check, which
 * reads ASCII byte by byte, and would slow down long messages. */
bool mk_utf8_valid(const char *p, size_t n)
{
	const unsigned char *s = (const unsigned char *)p, *end;
	uint64_t eight;

	if (is_ascii(p, n))                    /* p may be NULL if n is 0   */
		return true;
	for (end = s + n; s != end;) {
		if (end - s >= 8) {
			memcpy(&eight, s, 8);
			if ((eight & UINT64_C(0x8080808080808080)) == 0) {
				s += 8;
				continue;
			}
		}
		if (s[0] < 0x80) {
			s++;
		} else if (s[0] < 0xe0) {
			if (s[0] < 0xc2 || end - s < 2 || (s[1] & 0xc0) != 0x80)
				return false;
			s += 2;
		} else if (s[0] < 0xf0) {
			if (end - s < 3 || (s[1] & 0xc0) != 0x80 || (s[2] & 0xc0) != 0x80 ||
			    (s[0] == 0xe0 && s[1] < 0xa0) || (s[0] == 0xed && s[1] > 0x9f))
				return false;
			s += 3;
		} else {
			if (s[0] > 0xf4 || end - s < 4 || (s[1] & 0xc0) != 0x80 ||
			    (s[2] & 0xc0) != 0x80 || (s[3] & 0xc0) != 0x80 ||
			    (s[0] == 0xf0 && s[1] < 0x90) || (s[0] == 0xf4 && s[1] > 0x8f))
				return false;
			s += 4;
		}
	}
	return true;
}
