/*
 * http/forwarded.h - the addresses in X-Forwarded-For and Forwarded (RFC 7239)
 *
 * Each proxy appends the address that connected to it, and the client chooses all that comes before. So
 * the list is read from its end, and nothing further left can change how an entry is understood. Pure
 * functions, for any thread.
 */
#ifndef HTTP_FORWARDED_H
#define HTTP_FORWARDED_H

#include <meerkat/types.h>
#include <netinet/in.h>

struct http_hop {
	char address[INET6_ADDRSTRLEN];        /* "": unknown, obfuscated or malformed */
	uint16_t port;                         /* 0: not given                  */
};

/* Removes the last entry from *list; false if there is none. has_parameters: the syntax of Forwarded,
 * instead of a list of addresses. */
bool http_hop_pop(struct mk_str *list, bool has_parameters, struct http_hop *out);

#endif
