/*
 * http-client/address.c - which IP addresses are public
 */
#include "address.h"

#include <netinet/in.h>
#include <stdint.h>
#include <string.h>

/* IANA's registry of special addresses: what is not reachable by everybody. */
static bool is_public_4(uint32_t ip)
{
	static const struct { uint32_t ip; unsigned bits; } others[] = {
		{ 0x00000000, 8 }, { 0x0a000000, 8 }, { 0x64400000, 10 }, { 0x7f000000, 8 },
		{ 0xa9fe0000, 16 }, { 0xac100000, 12 }, { 0xc0000000, 24 }, { 0xc0000200, 24 },
		{ 0xc0a80000, 16 }, { 0xc6120000, 15 }, { 0xc6336400, 24 }, { 0xcb007100, 24 },
		{ 0xe0000000, 3 },
	};

	for (size_t i = 0; i < sizeof others / sizeof *others; i++)
		if ((ip ^ others[i].ip) >> (32 - others[i].bits) == 0)
			return false;
	return true;
}

static uint32_t part(const uint8_t *p)
{
	return (uint32_t)p[0] << 24 | (uint32_t)p[1] << 16 | (uint32_t)p[2] << 8 | p[3];
}

bool address_is_public(const struct sockaddr *address)
{
	static const uint8_t mapped[12] = { [10] = 0xff, [11] = 0xff }, nat64[12] = { 0, 0x64, 0xff, 0x9b };

	if (address->sa_family == AF_INET) {
		const struct sockaddr_in *four = (const void *)address;
		return is_public_4(ntohl(four->sin_addr.s_addr));
	}
	if (address->sa_family != AF_INET6)
		return false;
	const uint8_t *ip = ((const struct sockaddr_in6 *)(const void *)address)->sin6_addr.s6_addr;
	if (memcmp(ip, mapped, 12) == 0 || memcmp(ip, nat64, 12) == 0)
		return is_public_4(part(ip + 12));
	if (part(ip) >> 16 == 0x2002)          /* 6to4                              */
		return is_public_4(part(ip + 2));
	return ip[0] >> 5 == 1 && part(ip) != 0x20010db8 && part(ip) >> 9 != 0x20010000 >> 9;
}
