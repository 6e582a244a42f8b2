/*
 * http-client/address.h - which IP addresses are public
 */
#ifndef HTTP_CLIENT_ADDRESS_H
#define HTTP_CLIENT_ADDRESS_H

#include <stdbool.h>
#include <sys/socket.h>

/* False for loopback, private, link-local, multicast and reserved ranges, also when an IPv6 address
 * embeds one of IPv4. */
bool address_is_public(const struct sockaddr *address);

#endif
