/*
 * check/address.h - IP addresses as text, and those of this machine
 *
 * The service's sandbox forbids netlink, so getifaddrs is of no use.
 */
#ifndef MK_CHECK_ADDRESS_H
#define MK_CHECK_ADDRESS_H

#include <meerkat/probe.h>

bool mk_address_is_literal(const char *text);
bool mk_address_is_loopback(const char *text);
bool mk_address_is_among(const char *text, const struct mk_conf_list *prefixes);
/* Whether an interface of this machine has it. */
bool mk_address_is_local(const char *text);
/* The host of "HOST", "HOST:PORT" or "[IPv6]:PORT". *port changes if text has one. */
const char *mk_address_split(struct mk_arena *a, const char *text, uint16_t *port);
/* This machine's IPv4 address, a public one if it has any; or NULL. */
const char *mk_address_own_v4(struct mk_arena *a);
/* Its public, lasting IPv6 address, or NULL. */
const char *mk_address_own_v6(struct mk_arena *a);

#endif
