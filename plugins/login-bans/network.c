/*
 * login-bans/network.c - IP networks as keys
 */
#include "network.h"

#include <arpa/inet.h>
#include <stdio.h>

static const struct network ipv4 = { { [10] = 0xff, [11] = 0xff }, 96 };

struct network network_prefix(const struct network *n, unsigned bits)
{
	struct network prefix = { .bits = (uint8_t)bits };

	memcpy(prefix.bytes, n->bytes, bits / 8);
	if (bits % 8 != 0)
		prefix.bytes[bits / 8] = (uint8_t)(n->bytes[bits / 8] & (0xff00U >> bits % 8));
	return prefix;
}

bool network_contains(const struct network *outer, const struct network *inner)
{
	struct network prefix = network_prefix(inner, outer->bits);

	return outer->bits <= inner->bits && memcmp(prefix.bytes, outer->bytes, sizeof prefix.bytes) == 0;
}

bool network_is_ipv4(const struct network *n) { return network_contains(&ipv4, n); }

#define IPV4(a, b, bits) { { [10] = 0xff, [11] = 0xff, (a), (b) }, 96 + (bits) }

/* RFC 6890 2.2.2 and 2.2.3. */
bool network_is_private(const struct network *n)
{
	static const struct network ranges[] = { IPV4(10, 0, 8), IPV4(100, 64, 10), IPV4(127, 0, 8),
		IPV4(169, 254, 16), IPV4(172, 16, 12), IPV4(192, 168, 16), { { [15] = 1 }, NETWORK_BITS },
		{ { 0xfc }, 7 }, { { 0xfe, 0x80 }, 10 } };

	for (size_t k = 0; k < sizeof ranges / sizeof *ranges; k++)
		if (network_contains(&ranges[k], n))
			return true;
	return false;
}

bool network_parse(struct mk_str text, struct network *out)
{
	char address[NETWORK_TEXT] = "", *length = address;
	struct network n = ipv4;
	int64_t bits;

	if (text.n == 0 || text.n >= sizeof address)
		return false;
	memcpy(address, text.p, text.n);
	strsep(&length, "/");
	if (inet_pton(AF_INET, address, n.bytes + ipv4.bits / 8) != 1) {
		if (inet_pton(AF_INET6, address, n.bytes) != 1)
			return false;
		n.bits = 0;
	}
	bits = NETWORK_BITS - n.bits;
	if (length != NULL && mk_parse_int(mk_strz(length), 0, bits, &bits) < 0)
		return false;
	*out = network_prefix(&n, n.bits + (unsigned)bits);
	return true;
}

const char *network_format(const struct network *n, char out[NETWORK_TEXT])
{
	int mapped = network_is_ipv4(n) ? ipv4.bits : 0;

	inet_ntop(mapped != 0 ? AF_INET : AF_INET6, n->bytes + mapped / 8, out, NETWORK_TEXT);
	if (n->bits != NETWORK_BITS)
		snprintf(out + strlen(out), NETWORK_TEXT - strlen(out), "/%d", n->bits - mapped);
	return out;
}
