/*
 * proxy65/socks5.h - the server's side of the SOCKS5 handshake (RFC 1928), as XEP-0065 6.3.2 uses it
 *
 * Pure functions. The only destination is the hash of a bytestream, so the proxy never connects anywhere.
 */
#ifndef PROXY65_SOCKS5_H
#define PROXY65_SOCKS5_H

#include <meerkat/types.h>

enum { SOCKS5_HASH = 40 };             /* SHA-1 in hexadecimal digits           */

enum socks5_state { SOCKS5_GREETING, SOCKS5_REQUEST, SOCKS5_DONE, SOCKS5_FAILED };

/* Starts zeroed. */
struct socks5 {
	enum socks5_state state;
	uint16_t n;
	uint8_t message[2 + UINT8_MAX];
	char hash[SOCKS5_HASH];        /* with SOCKS5_DONE; in lower case       */
};

/* Takes the next byte, before SOCKS5_DONE or SOCKS5_FAILED. Returns what to send, which is mostly nothing. */
struct mk_str socks5_feed(struct socks5 *s, uint8_t byte);
/* With SOCKS5_DONE: the reply to the request, borrowed from s. */
struct mk_str socks5_reply(struct socks5 *s, bool is_granted);

#endif
