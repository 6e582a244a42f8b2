/*
 * login-bans/network.h - IP networks as keys. Pure functions.
 */
#ifndef LOGIN_BANS_NETWORK_H
#define LOGIN_BANS_NETWORK_H

#include <meerkat/types.h>

enum { NETWORK_BITS = 128, NETWORK_TEXT = 64 };

/* IPv4 is mapped into IPv6. The bits behind the prefix are 0. */
struct network { uint8_t bytes[16], bits; };

/* ADDRESS or ADDRESS/BITS. */
bool network_parse(struct mk_str text, struct network *out);
/* Returns out. */
const char *network_format(const struct network *n, char out[NETWORK_TEXT]);
bool network_is_ipv4(const struct network *n);
/* Loopback, link-local, and the ranges that the internet does not route. */
bool network_is_private(const struct network *n);
struct network network_prefix(const struct network *n, unsigned bits);
bool network_contains(const struct network *outer, const struct network *inner);

#endif
