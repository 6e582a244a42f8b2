#include "service.h"

#include <meerkat/auth.h>
#include <strings.h>

#include "../lib/text/encode.h"

bool service_is_same(const struct service *a, const struct service *b)
{
	return strcmp(a->type, b->type) == 0 && strcasecmp(a->host, b->host) == 0 && a->port == b->port &&
	       mk_streq(a->transport, b->transport);
}

bool service_is_equal(const struct service *a, const struct service *b)
{
	return service_is_same(a, b) && mk_streq(a->name, b->name) && mk_streq(a->username, b->username) &&
	       mk_streq(a->password, b->password) && mk_streq(a->secret, b->secret);
}

void service_credentials(struct mk_arena *a, const char *secret, const char *user, int64_t expires_s,
	const char **username_out, const char **password_out)
{
	const char *name = mk_arena_printf(a, "%lld:%s", (long long)expires_s, user);
	size_t n = mk_hash_len(MK_SHA1);
	uint8_t mac[64];

	mk_hmac(MK_SHA1, secret, strlen(secret), name, strlen(name), mac);
	*username_out = name;
	*password_out = base64_str(a, mac, n).p;
}
