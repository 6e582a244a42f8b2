/*
 * oauthbearer/message.c - what a client says first in SASL OAUTHBEARER
 *
 * gs2-header ^A key=value ^A ... ^A, in which gs2-header is "n,a=AUTHZID,".
 */
#include "message.h"

#include <strings.h>

#include "../../plugins/lib/text/text.h"

#define SEPARATOR '\x01'

/* saslname (RFC 5801 4): a comma is =2C, an equals sign =3D. */
static bool unescape(struct mk_arena *a, struct mk_str s, struct mk_str *out)
{
	char *b = mk_arena_alloc(a, s.n + 1);
	size_t n = 0;

	for (size_t i = 0; i < s.n; i++) {
		if (s.p[i] != '=') {
			b[n++] = s.p[i];
			continue;
		}
		if (s.n - i < 3 || (memcmp(s.p + i, "=2C", 3) != 0 && memcmp(s.p + i, "=3D", 3) != 0))
			return false;
		b[n++] = s.p[i + 2] == 'C' ? ',' : '=';
		i += 2;
	}
	*out = (struct mk_str){ b, n };
	return true;
}

/* "Bearer TOKEN" (RFC 6750 2.1), or nothing. */
static bool bearer(struct mk_str value, struct mk_str *token)
{
	static const char scheme[] = "Bearer ";
	size_t n = sizeof scheme - 1;

	*token = MK_STR_NONE;
	if (value.n == 0)
		return true;
	if (value.n < n - 1 || strncasecmp(value.p, scheme, value.n < n ? n - 1 : n) != 0)
		return false;
	if (value.n > n)
		*token = (struct mk_str){ value.p + n, value.n - n };
	return true;
}

bool message_read(struct mk_arena *a, struct mk_str data, struct message *out)
{
	struct mk_str flag, authzid, rest, pair;
	bool has_auth = false, is_whole = false;

	*out = (struct message){ MK_STR_NONE, MK_STR_NONE };
	/* No binding: the mechanism has none. */
	if (!take_until(&data, ',', &flag) || flag.n != 1 || (*flag.p != 'n' && *flag.p != 'y') ||
	    !take_until(&data, ',', &authzid) || !take_until(&data, SEPARATOR, &rest) || rest.n != 0)
		return false;
	if (authzid.n != 0 && (authzid.n < 3 || memcmp(authzid.p, "a=", 2) != 0 ||
	    !unescape(a, (struct mk_str){ authzid.p + 2, authzid.n - 2 }, &out->authzid)))
		return false;
	while (take_until(&data, SEPARATOR, &pair)) {
		struct mk_str key;
		is_whole = pair.n == 0;
		if (is_whole)
			break;
		if (!take_until(&pair, '=', &key))
			return false;
		if (!mk_str_eqz(key, "auth"))
			continue;              /* host, port and what is to come    */
		if (has_auth || !bearer(pair, &out->token))
			return false;
		has_auth = true;
	}
	return has_auth && is_whole && data.n == 0;
}
